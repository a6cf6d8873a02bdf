//! Merges the values of a file with those of the store.
//!
//! | since the file was applied last | result |
//! |---|---|
//! | only the file has changed a value | that of the file |
//! | only the store | that of the store |
//! | both, differently | a conflict |

use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;

use super::digest::Digest;

/// The file with the edits of the store, or the paths that both have edited.
pub(super) fn three_way(base: &Digest, file: &Value, store: &Value) -> Result<Value, Vec<Pointer>> {
    let (of_file, of_store) = (Digest::of(file), Digest::of(store));
    let (mut merged, mut conflicts) = (file.clone(), vec![]);
    let mut open = vec![Pointer::root()];
    while let Some(at) = open.pop() {
        let (was, wanted, found) = (base.at(&at), of_file.at(&at), of_store.at(&at));
        if wanted == found || found == was {
            continue;
        }
        match (file.at(&at), store.at(&at)) {
            (Some(Value::Object(one)), Some(Value::Object(other))) => {
                let added = other.in_order().filter(|(name, _)| one.get(name).is_none());
                let names: Vec<_> = one.in_order().chain(added).map(|(name, _)| name).collect();
                open.extend(names.into_iter().rev().map(|name| at.shared_child(name)));
            }
            _ if wanted != was => conflicts.push(at),
            (_, Some(value)) => drop(merged.set_at(&at, value.clone())),
            (_, None) => drop(merged.remove_at(&at)),
        }
    }
    if conflicts.is_empty() { Ok(merged) } else { Err(conflicts) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::config::format::json;

    use super::*;

    fn value(text: &str) -> Value {
        json::read(text.replace('\'', "\"").as_bytes()).unwrap()
    }

    fn merged(base: &Digest, file: &Value, store: &str) -> String {
        match three_way(base, file, &value(store)) {
            Ok(merged) => json::write_in_order(&merged).replace('"', "'"),
            Err(paths) => paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
        }
    }

    #[test]
    fn edits_of_different_values_both_take_effect() {
        for (base, file, store, expected) in [
            ("{'b':1,'a':1}", "{'b':2,'a':1}", "{'a':5,'b':1}", "{'b':2,'a':5}"),
            ("{'a':1,'b':1}", "{'a':1}", "{'a':1,'b':1,'z':1,'c':1}", "{'a':1,'z':1,'c':1}"),
            ("{'a':1,'b':1}", "{'a':2,'b':1}", "{'a':1}", "{'a':2}"),
            ("{'t':{'a':1}}", "{'t':{'a':1},'n':1}", "{'t':7}", "{'t':7,'n':1}"),
            ("{'a':1}", "{'a':2}", "{'a':2}", "{'a':2}"),
            ("{}", "{'t':{'a':1}}", "{'t':{'b':1}}", "{'t':{'a':1,'b':1}}"),
            ("'one'", "'one'", "'two'", "'two'"),
            // Conflicts.
            ("{'a':1,'b':[1]}", "{'a':2,'b':[1,2]}", "{'a':3,'b':[0,1]}", "/a /b"),
            ("{'t':{'a':1}}", "{}", "{'t':{'a':2}}", "/t"),
            ("{'t':{'a':1}}", "{'t':{'a':2}}", "{}", "/t"),
        ] {
            assert_eq!(merged(&Digest::of(&value(base)), &value(file), store), expected, "{file}");
        }
    }

    #[test]
    fn a_file_that_was_never_applied_replaces_no_value() {
        let file = value("{'a':1,'b':1}");
        assert_eq!(merged(&Digest::default(), &file, "{'c':1}"), "{'a':1,'b':1,'c':1}");
        assert_eq!(merged(&Digest::default(), &file, "{'b':2}"), "/b");
    }
}
