//! Merges the values of a file with those of the store.
//!
//! | since the file was applied last | result |
//! |---|---|
//! | only the file has changed a value | that of the file |
//! | only the store | that of the store |
//! | both, differently | a conflict |
//! | the store has switched a flag off | it stays off, whatever the file says |

use std::collections::BTreeSet;

use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;

use super::digest::{Digest, hash};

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

/// The switches in a layer of flags that no file may take back: `killed`, and an `enabled` that the file did not set.
pub(super) fn switches(base: &Digest, store: &Value) -> Vec<(Box<str>, Pointer)> {
    let flags = Pointer::root().child("flags");
    let all = store.at(&flags).and_then(Value::as_object).into_iter().flat_map(|all| all.iter());
    let each = all.flat_map(|(name, _)| {
        let (killed, enabled) =
            (flags.child(name).child("killed"), flags.child(name).child("enabled"));
        let is_killed = store.at(&killed) == Some(&Value::Bool(true));
        let is_disabled = store.at(&enabled) == Some(&Value::Bool(false))
            && base.at(&enabled) != Some(hash("false"));
        let found = [is_killed.then_some(killed), is_disabled.then_some(enabled)];
        found.into_iter().flatten().map(move |at| (Box::from(&**name), at))
    });
    each.collect()
}

/// Adds the switches of the store to a file. A flag that is off in any layer of its application also keeps its definition: without
/// one, programs would use the default in their code, which may be "on".
pub(super) fn keep_switches(
    file: &mut Value,
    base: &Digest,
    store: &Value,
    off: &BTreeSet<Box<str>>,
) {
    let definitions = off.iter().map(|name| Pointer::root().child("flags").child(name));
    let removed: Vec<Pointer> = definitions
        .filter(|flag| file.at(flag).is_none() && store.at(&flag.child("variants")).is_some())
        .collect();
    for at in removed.into_iter().chain(switches(base, store).into_iter().map(|(_, at)| at)) {
        if let Some(value) = store.at(&at) {
            file.set_at(&at, value.clone());
        }
    }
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

    #[test]
    fn a_switch_survives_every_file_and_blocks_none() {
        let flags = |flag: &str| match flag {
            "" => "{'flags':{}}".to_owned(),
            flag => format!("{{'flags':{{'pay':{{{flag}}}}}}}"),
        };
        for (base, file, store, expected) in [
            (
                "'variants':1",
                "'variants':2",
                "'variants':1,'killed':true",
                "'variants':2,'killed':true",
            ),
            (
                "'variants':1",
                "'variants':1,'killed':false",
                "'variants':1,'killed':true",
                "'variants':1,'killed':true",
            ),
            ("'killed':true", "'rules':1", "'killed':true", "'rules':1,'killed':true"),
            ("'rules':1", "'enabled':true", "'rules':1,'enabled':false", "'enabled':false"),
            ("'rules':1", "", "'rules':1,'enabled':false", "'enabled':false"),
            ("'variants':1", "", "'variants':1,'killed':true", "'variants':1,'killed':true"),
            // The file has disabled it, so it can also enable it.
            ("'enabled':false", "'enabled':true", "'enabled':false", "'enabled':true"),
        ] {
            let (base, mut file, store) =
                (Digest::of(&value(&flags(base))), value(&flags(file)), flags(store));
            let off = switches(&base, &value(&store)).into_iter().map(|(name, _)| name).collect();
            keep_switches(&mut file, &base, &value(&store), &off);
            assert_eq!(merged(&base, &file, &store), flags(expected), "{store}");
        }
    }
}
