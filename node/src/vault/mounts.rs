//! The mounts of the KV engine. `secret` shows all secrets; the settings can add others, also for the secrets below a prefix.

use serde_json::{Value as Json, json};

/// The usual name of the engine.
const SECRET: &str = "secret";

/// A path at which clients find the engine.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mount {
    /// Without slashes at its ends.
    pub name: String,
    /// The beginning of the names of its secrets; may be empty.
    prefix: String,
}

/// All mounts, the longest names first.
#[derive(Debug)]
pub(super) struct Mounts(Vec<Mount>);

impl Mounts {
    /// Reads entries of the form `MOUNT` or `MOUNT=PREFIX`.
    pub fn new(settings: &[String]) -> Self {
        let mut all: Vec<Mount> = vec![];
        for entry in settings.iter().map(String::as_str).chain([SECRET]) {
            let (name, prefix) = entry.split_once('=').unwrap_or((entry, ""));
            let [name, prefix] =
                [name, prefix].map(|text| text.trim().trim_matches('/').to_owned());
            if !name.is_empty() && all.iter().all(|known| known.name != name) {
                all.push(Mount { name, prefix });
            }
        }
        all.sort_by_key(|mount| std::cmp::Reverse(mount.name.len()));
        Self(all)
    }

    pub fn each(&self) -> impl Iterator<Item = &Mount> {
        self.0.iter()
    }

    /// The mount with which a path begins, and the rest of the path.
    pub fn find<'p>(&self, path: &'p str) -> Option<(&Mount, &'p str)> {
        self.0.iter().find_map(|mount| match path.strip_prefix(mount.name.as_str())? {
            "" => Some((mount, "")),
            rest => Some((mount, rest.strip_prefix('/')?)),
        })
    }
}

impl Mount {
    /// The path of an object of this mount among all secrets.
    pub fn object_path(&self, path: &str) -> String {
        format!("{}/{}", self.prefix, path.trim_matches('/')).trim_matches('/').to_owned()
    }

    /// How clients recognise the engine.
    pub fn description(&self) -> Json {
        json!({
            "type": "kv",
            "path": format!("{}/", self.name),
            "description": "secrets of Meridian",
            "options": {"version": "2"},
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_mount_applies() {
        let mounts = Mounts::new(&["kv".to_owned(), "kv/team/ = team".to_owned()]);
        let object = |path| mounts.find(path).map(|(mount, rest)| mount.object_path(rest));
        assert_eq!(object("secret/shop/db/").as_deref(), Some("shop/db"));
        assert_eq!(object("kv/teams").as_deref(), Some("teams"));
        assert_eq!(object("kv/team/db").as_deref(), Some("team/db"));
        assert_eq!(object("kv/team").as_deref(), Some("team"));
        assert_eq!(object("secrets/db"), None);
    }
}
