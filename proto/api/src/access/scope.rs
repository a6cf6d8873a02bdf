//! Conversions of scopes and networks.

use std::net::{IpAddr, Ipv6Addr};

use bytes::Bytes;
use meridian_access::grant::{Address, Network};
use meridian_access::scope::{CLUSTER_WIDE, Scope, TENANT_WIDE};
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::rejection::Rejection;

use super::malformed;
use crate::v1;
use crate::v1::scope::Of;

/// Converts a scope from its message; `None` if it is empty.
pub fn scope_of(scope: Option<v1::Scope>) -> Result<Option<Scope>, Rejection> {
    let Some(v1::Scope { of, space }) = scope else {
        return Ok(None);
    };
    let space = space_of(&space)?;
    let Some(of) = of else {
        return Ok(None);
    };
    Ok(Some(match of {
        Of::Tenant(true) => Scope::Tenant,
        Of::Cluster(true) => Scope::Cluster,
        Of::Tenant(false) | Of::Cluster(false) => return Ok(None),
        Of::Key(key) => Scope::Keys { space, range: KeyRange::single(key) },
        Of::Range(v1::KeySpan { start, end }) => {
            let end = if end.is_empty() { RangeEnd::Open } else { RangeEnd::Before(end) };
            let range = KeyRange { start, end };
            Scope::Keys { space, range }
        }
        Of::Prefix(prefix) => Scope::Prefix { space, prefix },
        Of::Path(path) => Scope::Path { space, path },
        Of::Glob(pattern) => Scope::Glob { space, pattern },
    }))
}

/// Converts a scope to its message.
pub fn scope(scope: &Scope) -> v1::Scope {
    let (of, space) = match scope {
        Scope::Tenant => (Of::Tenant(true), Space::RAW),
        Scope::Cluster => (Of::Cluster(true), Space::RAW),
        Scope::Keys { space, range } => {
            let start = range.start.clone();
            let of = match &range.end {
                RangeEnd::Single => Of::Key(start),
                RangeEnd::Before(end) => Of::Range(v1::KeySpan { start, end: end.clone() }),
                RangeEnd::Open => Of::Range(v1::KeySpan { start, end: Bytes::new() }),
            };
            (of, *space)
        }
        Scope::Prefix { space, prefix } => (Of::Prefix(prefix.clone()), *space),
        Scope::Path { space, path } => (Of::Path(path.clone()), *space),
        Scope::Glob { space, pattern } => (Of::Glob(pattern.clone()), *space),
    };
    let space = if space == Space::RAW { String::new() } else { space.to_string() };
    v1::Scope { of: Some(of), space }
}

/// The space with this name; `raw` for an empty name. Spaces of rules and credentials are rejected, because grants on
/// keys do not apply there, and so are the pseudo-spaces for a whole tenant or cluster, which contain no keys.
fn space_of(name: &str) -> Result<Space, Rejection> {
    if name.is_empty() {
        return Ok(Space::RAW);
    }
    let closed = [Space::ACCESS, Space::CREDENTIALS, TENANT_WIDE, CLUSTER_WIDE];
    let space = Space::named(name).filter(|space| !closed.contains(space));
    space.ok_or_else(|| malformed("space of keys", name))
}

/// Parses networks.
pub fn networks_of(texts: &[String]) -> Result<Vec<Network>, Rejection> {
    texts.iter().map(|text| network_of(text)).collect()
}

/// Formats networks.
pub fn networks(networks: &[Network]) -> Vec<String> {
    networks.iter().map(network).collect()
}

/// Parses a network: `10.0.0.0/8`, `2001:db8::/32`, or a single address. The bits after the prefix must be zero,
/// because `10.1.2.3/8` may be a mistake.
pub fn network_of(text: &str) -> Result<Network, Rejection> {
    let invalid = || malformed("network such as 10.0.0.0/8", text);
    let (address, bits) = match text.split_once('/') {
        Some((address, bits)) => {
            let plain = !bits.is_empty() && bits.bytes().all(|byte| byte.is_ascii_digit());
            let bits = bits.parse::<u8>().ok().filter(|_| plain);
            (address, Some(bits.ok_or_else(invalid)?))
        }
        None => (text, None),
    };
    let (address, mapped_bits, bits_max) = match address.parse::<IpAddr>().map_err(|_| invalid())? {
        IpAddr::V4(ip) => (Address::v4(ip.octets()), 96, 32),
        IpAddr::V6(ip) => (Address(ip.octets()), 0, 128),
    };
    let bits = bits.unwrap_or(bits_max);
    if bits > bits_max {
        return Err(invalid());
    }
    let network = Network { address, bits: mapped_bits + bits };
    let prefix_bits = u32::from(network.bits);
    let host_bits = u128::from_be_bytes(address.0).checked_shl(prefix_bits).unwrap_or(0);
    if host_bits != 0 {
        let prefix = u128::from_be_bytes(address.0) ^ (host_bits >> prefix_bits);
        let suggested = Network { address: Address(prefix.to_be_bytes()), ..network };
        return Err(Rejection::AccessNetwork {
            given: text.chars().take(80).collect(),
            network: self::network(&suggested).into(),
        });
    }
    Ok(network)
}

/// Formats a network.
pub fn network(network: &Network) -> String {
    let ip = Ipv6Addr::from(network.address.0);
    match (ip.to_ipv4_mapped(), network.bits.checked_sub(96)) {
        (Some(ip), Some(bits)) => format!("{ip}/{bits}"),
        _ => format!("{ip}/{}", network.bits),
    }
}
