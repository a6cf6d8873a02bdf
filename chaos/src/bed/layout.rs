//! The names and addresses of regions and hosts.
//!
//! The first region is 10.77.1.1, and its hosts are 10.77.1.11, 10.77.1.12 and so on.

use std::collections::HashSet;
use std::net::Ipv4Addr;
use std::str::FromStr;

use super::BedError;

pub(super) const OBSERVER: &str = "observer";
pub(super) const OBSERVER_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// The only range to which routes lead.
pub(super) const ALL_ADDRESSES: &str = "10.77.0.0/16";
/// The limit for regions, and for the hosts of each.
const COUNT_MAX: usize = 16;

/// A region with the names of its hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Region {
    pub name: String,
    pub hosts: Vec<String>,
}

impl FromStr for Region {
    type Err = String;

    /// Parses `NAME` or `NAME=HOST,HOST`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (name, hosts) = text.split_once('=').unwrap_or((text, ""));
        let hosts = hosts.split_terminator(',').map(parse_name).collect::<Result<_, _>>()?;
        Ok(Self { name: parse_name(name)?, hosts })
    }
}

/// Accepts names that need no quotes, neither in a shell nor in DNS.
pub(super) fn parse_name(name: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(is_plain) {
        return Ok(name.into());
    }
    Err(format!("{name:?} must begin with a letter, and consist of a-z, 0-9 and -"))
}

pub(super) fn check(regions: &[Region]) -> Result<(), BedError> {
    if regions.len() > COUNT_MAX || regions.iter().any(|region| region.hosts.len() > COUNT_MAX) {
        return Err(BedError::TooLarge(COUNT_MAX));
    }

    let mut seen = HashSet::from([OBSERVER]);
    let mut names = regions.iter().flat_map(|region| region.hosts.iter().chain([&region.name]));
    match names.find(|name| !seen.insert(name.as_str())) {
        Some(name) => Err(BedError::DuplicateName(name.clone())),
        None => Ok(()),
    }
}

/// The name by which programs reach a host or a region.
pub fn domain_name(place: &str) -> String {
    format!("{place}.test")
}

pub(super) fn region_range(region: usize) -> String {
    format!("10.77.{}.0/24", region + 1)
}

pub(super) fn region_address(region: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, region as u8 + 1, 1)
}

pub(super) fn host_address(region: usize, host: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, region as u8 + 1, host as u8 + 11)
}

/// The region to which an IPv4 packet goes.
pub(super) fn destination(packet: &[u8]) -> Option<usize> {
    match (packet.first()? >> 4, packet.get(16..19)?) {
        (4, [10, 77, region]) => usize::from(*region).checked_sub(1),
        _ => None,
    }
}
