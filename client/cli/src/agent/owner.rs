//! Users and groups by name, from the files of the system. Those of a directory service must be given as numbers.

use std::path::Path;

/// The files with the names of users and groups. Both begin each line with `NAME:PASSWORD:ID`.
const USERS: &str = "/etc/passwd";
const GROUPS: &str = "/etc/group";

/// The id of a user, given as a name or a number.
pub(super) fn user(name: &str) -> Result<u32, String> {
    id("user", name, Path::new(USERS))
}

/// The id of a group, given as a name or a number.
pub(super) fn group(name: &str) -> Result<u32, String> {
    id("group", name, Path::new(GROUPS))
}

fn id(what: &str, name: &str, file: &Path) -> Result<u32, String> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let text = crate::terminal::input::read_to_string(file)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    find(&text, name).ok_or_else(|| {
        format!("the {what} {name:?} is not in {}; a number works, too", file.display())
    })
}

fn find(text: &str, name: &str) -> Option<u32> {
    text.lines().find_map(|line| {
        let mut parts = line.split(':');
        let is_meant = parts.next() == Some(name);
        parts.nth(1).filter(|_| is_meant)?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_are_ids() {
        let text = "root:x:0:0:root:/root:/bin/sh\n\nbroken\nwww-data:x:33:33::/:\n";
        assert_eq!(find(text, "root"), Some(0));
        assert_eq!(find(text, "www-data"), Some(33));
        for missing in ["www", "x", "", "broken"] {
            assert_eq!(find(text, missing), None, "{missing:?}");
        }
        assert_eq!(user("1234"), Ok(1234));
        assert_eq!(user("root"), Ok(0));
        assert_eq!(group("root"), Ok(0));
        assert!(user("nobody-with-this-name").is_err_and(|error| error.contains("/etc/passwd")));
    }
}
