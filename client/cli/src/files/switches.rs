//! The switches of flags that no file may take back.
//!
//! `killed` is always one. `enabled: false` is one unless a change of the directory has written it: that a file contains it proves
//! nothing, because an export during an incident has it, too. The cluster knows the last write of each value, also without history.

use std::collections::{BTreeMap, BTreeSet};

use meridian_client::Client;
use meridian_domain::config::format::json;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;
use meridian_domain::flags::DOCUMENT as FLAGS;

use super::authors::last_writes;
use super::compare::values;
use super::digest::{Digest, hash};
use super::state::ClusterState;
use super::tree::LayerKey;
use crate::failure::Failure;

/// The switches of a tenant: for each layer the flags, with the field that switches them off.
#[derive(Debug, Default)]
pub(super) struct Switches(BTreeMap<LayerKey, Vec<(Box<str>, &'static str)>>);

pub(super) fn flag(name: &str) -> Pointer {
    Pointer::root().child("flags").child(name)
}

impl Switches {
    /// Finds them in the layers that `current` has. `owner` and `prefix` identify the changes of the directory.
    pub(super) async fn find(
        client: &Client,
        current: &mut ClusterState,
        owner: &str,
        prefix: &str,
    ) -> Result<Self, Failure> {
        let layers = current.tree.documents.iter().filter(|(key, _)| key.1 == FLAGS);
        let each =
            layers.map(|(key, json)| (key.clone(), of_layer(&values(json).unwrap_or_default())));
        let mut found: BTreeMap<_, _> = each.collect();
        for (key, switches) in &mut found {
            if switches.iter().all(|(_, field)| *field == "killed") {
                continue;
            }
            let mut writes = last_writes(client, &current.tree, key).await?;
            let paths = switches.iter().map(|(name, field)| flag(name).child(field).to_string());
            let writes: Vec<_> = paths.map(|path| writes.remove(&path)).collect();
            current
                .find_owned_among(
                    client,
                    owner,
                    writes.iter().flatten().map(|it| it.change.clone()).collect(),
                )
                .await;
            let mut is_own = writes
                .iter()
                .map(|it| it.as_ref().is_some_and(|it| current.is_written_by(prefix, it)));
            switches.retain(|(_, field)| is_own.next() != Some(true) || *field == "killed");
        }
        Ok(Self(found))
    }

    /// The flags of an application that are off in one of its layers.
    pub(super) fn off(&self, application: &str) -> BTreeSet<&str> {
        let layers = self.0.iter().filter(|(key, _)| key.0 == application);
        layers.flat_map(|(_, switches)| switches).map(|(name, _)| &**name).collect()
    }

    /// Adds the switches of a layer to its file, and returns the flags that the file would have switched on. A flag that is off in any
    /// layer of its application also keeps its definition: without one, programs would use the default in their code, which may be "on".
    pub(super) fn keep(&self, key: &LayerKey, file: &mut Value, store: &Value) -> BTreeSet<&str> {
        if key.1 != FLAGS {
            return BTreeSet::new();
        }
        let is_removed =
            |at: &Pointer| file.at(at).is_none() && store.at(&at.child("variants")).is_some();
        let mut kept: Vec<Pointer> =
            self.off(&key.0).into_iter().map(flag).filter(is_removed).collect();
        let mut names = BTreeSet::new();
        for (name, field) in self.0.get(key).into_iter().flatten() {
            let at = flag(name).child(field);
            if file.at(&at) != store.at(&at) {
                names.insert(&**name);
                kept.push(at);
            }
        }
        for at in kept {
            if let Some(value) = store.at(&at) {
                file.set_at(&at, value.clone());
            }
        }
        names
    }
}

/// The store as the file's edits are merged with it. `flag on` removes `enabled`, which is no conflict with a file that edits the field.
pub(super) fn without_ended(key: &LayerKey, base: &Digest, file: &Value, store: &Value) -> Value {
    let mut store = store.clone();
    let flags = file.at(&Pointer::root().child("flags")).and_then(Value::as_object);
    for (name, _) in flags.filter(|_| key.1 == FLAGS).into_iter().flat_map(|all| all.iter()) {
        let at = flag(name).child("enabled");
        let edited =
            file.at(&at).filter(|it| base.at(&at).is_some_and(|was| was != hash(json::write(it))));
        if let Some(value) = edited.filter(|_| store.at(&at).is_none()) {
            store.set_at(&at, value.clone());
        }
    }
    store
}

/// The flags that a layer switches off, each with the field that does so.
fn of_layer(layer: &Value) -> Vec<(Box<str>, &'static str)> {
    let flags = layer.at(&Pointer::root().child("flags")).and_then(Value::as_object);
    let each = flags.into_iter().flat_map(|all| all.iter()).flat_map(|(name, definition)| {
        let is_off = |(field, off): &(&str, bool)| {
            definition.at(&Pointer::root().child(field)) == Some(&Value::Bool(*off))
        };
        let fields = [("killed", true), ("enabled", false)].into_iter().filter(is_off);
        fields.map(|(field, _)| (Box::from(&**name), field)).collect::<Vec<_>>()
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::super::merge::three_way;
    use super::*;

    fn flags(flag: &str) -> Value {
        let text = match flag {
            "" => "{'flags':{}}".to_owned(),
            flag => format!("{{'flags':{{'pay':{{{flag}}}}}}}"),
        };
        json::read(text.replace('\'', "\"").as_bytes()).unwrap()
    }

    #[test]
    fn a_switch_survives_every_file_and_blocks_none() {
        let killed = "'variants':1,'killed':true";
        for (base, file, store, expected) in [
            ("'variants':1", "'variants':2", killed, "'variants':2,'killed':true"),
            ("'variants':1", "'variants':1,'killed':false", killed, killed),
            ("'killed':true", "'rules':1", "'killed':true", "'rules':1,'killed':true"),
            ("'rules':1", "'enabled':true", "'rules':1,'enabled':false", "'enabled':false"),
            ("'rules':1", "", "'rules':1,'enabled':false", "'enabled':false"),
            ("'variants':1", "", killed, killed),
            ("'enabled':false", "'enabled':true", "'enabled':false", "'enabled':false"),
        ] {
            let key: LayerKey = ("shop".into(), FLAGS.into(), "defaults".into());
            let (mut file, store) = (flags(file), flags(store));
            let switches = Switches(BTreeMap::from([(key.clone(), of_layer(&store))]));
            assert_eq!(switches.keep(&key, &mut file, &store), BTreeSet::from(["pay"]));
            let merged = three_way(&Digest::of(&flags(base)), &file, &store).unwrap();
            assert_eq!(merged, flags(expected), "{store:?}");
        }
    }
}
