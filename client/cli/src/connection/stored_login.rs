//! The sessions of `meridian login`, in a file that only its owner can read. Each is used only for the addresses that it came from.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use meridian_runtime::clock::unix_ms;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// The maximum number of stored logins.
const LOGINS_MAX: usize = 32;

/// A session with the cluster to which it belongs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredLogin {
    /// URLs of members, with a scheme and without a path.
    pub endpoints: Vec<String>,
    /// The absolute path of their certificate authority.
    pub cacert: Option<PathBuf>,
    pub tenant: String,
    pub token: String,
    pub ends_unix_ms: u64,
}

impl std::fmt::Debug for StoredLogin {
    /// Omits the session.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredLogin").field("endpoints", &self.endpoints).finish_non_exhaustive()
    }
}

impl StoredLogin {
    pub fn has_ended(&self) -> bool {
        unix_ms() >= self.ends_unix_ms
    }

    /// The stored URLs for these endpoints; `None` if one of them is not known to belong to the cluster.
    pub fn urls_of(&self, endpoints: &[String]) -> Option<Vec<String>> {
        let stored = |endpoint: &String| {
            let given = endpoint.trim_end_matches('/').to_ascii_lowercase();
            let is_same = |url: &&String| {
                **url == given || url.split_once("://").is_some_and(|(_, address)| address == given)
            };
            self.endpoints.iter().find(is_same).cloned()
        };
        endpoints.iter().map(stored).collect()
    }
}

/// The newest login for these endpoints, or for any, preferably to this tenant.
pub(crate) fn choose<'l>(
    all: &'l [StoredLogin],
    endpoints: Option<&[String]>,
    tenant: Option<&str>,
) -> Option<&'l StoredLogin> {
    // Without endpoints, the tenant must not select another cluster than that of the newest login.
    let endpoints = endpoints.or_else(|| all.first().map(|newest| newest.endpoints.as_slice()))?;
    let mut matching = all.iter().filter(|login| login.urls_of(endpoints).is_some());
    matching.clone().find(|login| Some(login.tenant.as_str()) == tenant).or_else(|| matching.next())
}

/// The path of the file; `None` if the user has no home folder.
fn path() -> Option<PathBuf> {
    let folder =
        |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|one| one.is_absolute());
    let state = folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")))?;
    Some(state.join("meridian/logins.json"))
}

/// All stored logins, the newest first.
pub(crate) fn read() -> Vec<StoredLogin> {
    let Some((path, Ok(text))) = path().map(|path| (path.clone(), std::fs::read(path))) else {
        return vec![];
    };
    serde_json::from_slice(&text).unwrap_or_else(|_| {
        note!("meridian: {} is damaged; `meridian login` replaces it", path.display());
        vec![]
    })
}

/// Replaces the stored logins.
pub(crate) fn write(all: &[StoredLogin]) -> Result<(), Failure> {
    let path = path().ok_or_else(|| {
        Failure::general("there is no folder for the session").hint("set HOME or XDG_STATE_HOME")
    })?;
    let store = || -> io::Result<()> {
        if all.is_empty() {
            return std::fs::remove_file(&path);
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(meridian_private_file::folder_of(&path))?;
        let text = serde_json::to_vec_pretty(all.get(..LOGINS_MAX).unwrap_or(all))?;
        meridian_private_file::replace(&path, &text)
    };
    store().map_err(|error| Failure::io(&format!("cannot write {}", path.display()), &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_chosen_only_for_its_own_addresses() {
        let login = |token: &str, tenant: &str, urls: &str| StoredLogin {
            endpoints: urls.split(',').map(str::to_owned).collect(),
            cacert: None,
            tenant: tenant.into(),
            token: token.into(),
            ends_unix_ms: 0,
        };
        let all = [
            login("new", "default", "https://a:1,https://b:1"),
            login("shop", "shop", "https://a:1,https://b:1"),
            login("other", "team", "https://c:1"),
        ];
        for (endpoints, tenant, expected) in [
            (None, None, Some("new")),
            (None, Some("shop"), Some("shop")),
            (None, Some("team"), Some("new")),
            (Some("https://B:1/"), None, Some("new")),
            (Some("c:1"), None, Some("other")),
            (Some("http://a:1"), None, None),
            (Some("https://a:10"), None, None),
            (Some("https://a:1,https://c:1"), None, None),
        ] {
            let given: Option<Vec<String>> =
                endpoints.map(|list: &str| list.split(',').map(str::to_owned).collect());
            let found = choose(&all, given.as_deref(), tenant).map(|login| login.token.as_str());
            assert_eq!(found, expected, "{endpoints:?} {tenant:?}");
        }
    }
}
