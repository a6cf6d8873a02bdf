//! Options for scopes, time windows and conditions.

use std::ffi::OsString;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use clap::Args;
use meridian_client::access::{AuthMethod, AuthMethods, Conditions, Network, Scope, Window};
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_proto::api::access::network_of;

use crate::terminal::time;

/// A scope: keys or configuration, the tenant, or the cluster.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ScopeArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    /// Use configuration instead of keys; without a path, all configuration. Paths are
    /// environment/ENVIRONMENT/APPLICATION/DOCUMENT, defaults/APPLICATION/DOCUMENT and so on
    #[arg(long, conflicts_with_all = ["whole_tenant", "cluster"])]
    config: bool,
}

/// At most one of these options can be used.
#[derive(Clone, Debug, Default, Args)]
#[group(multiple = false)]
struct SelectionArgs {
    /// One key
    #[arg(long = "exact", value_name = "KEY")]
    key: Option<OsString>,
    /// A path and everything below it; `payments` does not include `payments-eu`
    #[arg(long, value_name = "PATH")]
    path: Option<OsString>,
    /// All keys that begin with these bytes
    #[arg(long, value_name = "BYTES")]
    prefix: Option<OsString>,
    /// All keys from FIRST up to END (exclusive)
    #[arg(long, num_args = 2, value_names = ["FIRST", "END"])]
    range: Option<Vec<OsString>>,
    /// All keys from this one on
    #[arg(long, value_name = "KEY")]
    from_key: Option<OsString>,
    /// All keys that match a pattern segment by segment; `*` does not match `/`
    #[arg(long, value_name = "PATTERN")]
    glob: Option<OsString>,
    /// All keys and the tenant itself
    #[arg(long)]
    whole_tenant: bool,
    /// The cluster itself
    #[arg(long)]
    cluster: bool,
}

fn bytes(text: &OsString) -> Bytes {
    Bytes::copy_from_slice(text.as_encoded_bytes())
}

impl ScopeArgs {
    fn space(&self) -> Space {
        if self.config { Space::CONFIG } else { Space::RAW }
    }

    /// The selected scope, if any.
    pub(super) fn scope(&self) -> Option<Scope> {
        let space = self.space();
        let selection = &self.selection;
        let keys = |start, end| Scope::Keys { space, range: KeyRange { start, end } };
        if selection.whole_tenant {
            return Some(Scope::Tenant);
        }
        if selection.cluster {
            return Some(Scope::Cluster);
        }
        if let Some(key) = &selection.key {
            return Some(keys(bytes(key), RangeEnd::Single));
        }
        if let Some(key) = &selection.from_key {
            return Some(keys(bytes(key), RangeEnd::Open));
        }
        if let Some([start, end]) = selection.range.as_deref() {
            return Some(keys(bytes(start), RangeEnd::Before(bytes(end))));
        }
        if let Some(prefix) = &selection.prefix {
            let prefix = bytes(prefix);
            return Some(Scope::Prefix { space, prefix });
        }
        if let Some(path) = &selection.path {
            let path = bytes(path);
            let path = path.strip_suffix(b"/").map_or(path.clone(), |path| path.to_vec().into());
            return Some(Scope::Path { space, path });
        }
        if let Some(pattern) = &selection.glob {
            let pattern = bytes(pattern);
            return Some(Scope::Glob { space, pattern });
        }
        self.config.then(|| keys(Bytes::new(), RangeEnd::Open))
    }
}

/// The scope to check: like [`ScopeArgs`], with a key as a positional argument.
#[derive(Clone, Debug, Args)]
pub(super) struct CheckedScopeArgs {
    /// The key; without a key or another scope, everything to which the verb can apply
    #[arg(conflicts_with_all = ["key", "path", "prefix", "range", "from_key", "glob", "whole_tenant", "cluster"])]
    on: Option<OsString>,
    #[command(flatten)]
    scope: ScopeArgs,
}

impl CheckedScopeArgs {
    pub(super) fn scope(&self) -> Option<Scope> {
        match &self.on {
            None => self.scope.scope(),
            Some(key) => {
                Some(Scope::Keys { space: self.scope.space(), range: KeyRange::single(bytes(key)) })
            }
        }
    }
}

/// The time window of a grant or an assignment.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct WindowArgs {
    /// Valid from this time on, such as 2027-01-31T08:00:00Z, or a duration from now, such as 2h
    #[arg(long, value_parser = parse_time, value_name = "WHEN")]
    not_before: Option<u64>,
    /// Valid until this time, or for this duration from now
    #[arg(long, value_parser = parse_time, value_name = "WHEN")]
    until: Option<u64>,
}

impl WindowArgs {
    pub(super) fn window(&self) -> Window {
        Window {
            not_before_ms: self.not_before.unwrap_or(0),
            not_after_ms: self.until.unwrap_or(0),
        }
    }
}

/// The conditions of a grant.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct ConditionArgs {
    #[command(flatten)]
    window: WindowArgs,
    /// Only for callers with this kind of credential: certificate, token, jwt, password or shares; can be repeated
    #[arg(long, value_parser = parse_auth_method, value_name = "PROOF")]
    proof: Vec<AuthMethod>,
    /// Only for callers from this network, for example 10.0.0.0/8; can be repeated
    #[arg(long, value_parser = parse_network, value_name = "NETWORK")]
    network: Vec<Network>,
}

impl ConditionArgs {
    pub(super) fn conditions(&self) -> Conditions {
        Conditions {
            window: self.window.window(),
            proofs: AuthMethods::of(&self.proof),
            networks: self.network.clone(),
        }
    }
}

/// Parses a network.
pub(super) fn parse_network(text: &str) -> Result<Network, String> {
    network_of(text).map_err(|error| error.to_string())
}

/// Parses a kind of credential.
pub(super) fn parse_auth_method(text: &str) -> Result<AuthMethod, String> {
    let mut known = AuthMethod::ALL.into_iter();
    known
        .find(|method| method.name() == text && *method != AuthMethod::Internal)
        .ok_or_else(|| "use certificate, token, jwt, password or shares".into())
}

/// Parses a time or a duration from now. Returns milliseconds since the Unix epoch.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let Ok(later) = humantime::parse_duration(text) else {
        return time::parse_local(text)
            .map_err(|error| format!("{error}, or a duration such as 2h"));
    };
    let at = SystemTime::now().checked_add(later);
    let since = at.and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    since
        .map(|since| since.as_millis() as u64)
        .ok_or_else(|| format!("{text} is too far in the future"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_end_in_a_slash() {
        for path in ["payments", "payments/"] {
            let selection = SelectionArgs { path: Some(path.into()), ..SelectionArgs::default() };
            let args = ScopeArgs { selection, config: false };
            let expected = Scope::Path { space: Space::RAW, path: "payments".into() };
            assert_eq!(args.scope(), Some(expected));
        }
        assert_eq!(ScopeArgs::default().scope(), None);
    }

    #[test]
    fn times_are_parsed_as_absolute_or_relative() {
        assert_eq!(parse_time("1970-01-01T00:00:01Z"), Ok(1_000));
        assert!(parse_time("90d").is_ok_and(|at| at > 1_700_000_000_000));
        assert!(parse_time("soon").is_err());
        assert_eq!(time::rfc3339_ms(1_000), "1970-01-01T00:00:01Z");
    }
}
