//! What no file may take away from a flag that is off.
//!
//! A [stop](meridian_domain::config::stop) needs no protection, but its flag needs a definition: without one, programs use the
//! default in their code, which may be "on".
//!
//! Before a cluster has stops, `flag off` writes the switch into a layer, where it stays after the upgrade. Such switches are kept,
//! too. `killed` is always one. `enabled: false` is one unless a change of the directory has written it: that a file contains it proves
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

/// The flags of a tenant that are off.
#[derive(Debug, Default)]
pub(super) struct Switches {
    /// For each layer the flags, with the field that switches them off.
    in_layers: BTreeMap<LayerKey, Vec<(Box<str>, &'static str)>>,
    /// The stopped flags, after their application.
    stopped: BTreeSet<(String, String)>,
}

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

        let stops = current.tree.stops.iter();
        let stopped = stops.filter_map(|it| Some((it.layer.clone()?.application, it.flag.clone())));
        Ok(Self { in_layers: found, stopped: stopped.collect() })
    }

    /// The flags that are off somewhere, and that a layer of an application can define.
    fn off(&self, application: &str) -> BTreeSet<&str> {
        let layers = self.in_layers.iter().filter(|(key, _)| key.0 == application);
        let in_layers = layers.flat_map(|(_, switches)| switches).map(|(name, _)| &**name);
        let is_own =
            |owner: &str| owner == application || owner.is_empty() || application.is_empty();
        let stopped = self.stopped.iter().filter(|(owner, _)| is_own(owner));
        in_layers.chain(stopped.map(|(_, name)| name.as_str())).collect()
    }

    /// What stays of a layer whose file was removed, and the flags for which it does. `None`: nothing.
    pub(super) fn remainder(&self, key: &LayerKey, store: &Value) -> Option<(Value, Vec<&str>)> {
        let mut kept = Value::empty();
        let names: Vec<&str> = self.keep(key, &mut kept, store).into_iter().collect();
        if names.is_empty() {
            return None;
        }

        // The definitions can refer to segments, to groups and to other flags.
        let mut remainder = store.clone();
        remainder.set_at(&Pointer::root().child("flags"), kept.step("flags")?.clone());
        let mut others: Vec<_> = store.step("flags")?.as_object()?.iter().collect();
        others.retain(|(name, _)| !names.contains(&&**name));
        loop {
            let text = json::write(&remainder);
            let is_needed = |name: &str| {
                text.contains(&format!(r#""flag":{}"#, json::write(&Value::text(name))))
            };
            let needed: Vec<_> = others.extract_if(.., |(name, _)| is_needed(name)).collect();
            if needed.is_empty() {
                return Some((remainder, names));
            }
            for (name, definition) in needed {
                remainder.set_at(&flag(name), definition.clone());
            }
        }
    }

    /// Adds the switches of a layer to its file, and the definitions of the flags that are off anywhere. Returns the flags for which
    /// the file lacked something.
    pub(super) fn keep(&self, key: &LayerKey, file: &mut Value, store: &Value) -> BTreeSet<&str> {
        if key.1 != FLAGS {
            return BTreeSet::new();
        }
        let is_removed =
            |at: &Pointer| file.at(at).is_none() && store.at(&at.child("variants")).is_some();
        let mut names = self.off(&key.0);
        names.retain(|name| is_removed(&flag(name)));
        let mut kept: Vec<Pointer> = names.iter().copied().map(flag).collect();
        for (name, field) in self.in_layers.get(key).into_iter().flatten() {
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
            let in_layers = BTreeMap::from([(key.clone(), of_layer(&store))]);
            let switches = Switches { in_layers, ..Switches::default() };
            assert_eq!(switches.keep(&key, &mut file, &store), BTreeSet::from(["pay"]));
            let merged = three_way(&Digest::of(&flags(base)), &file, &store).unwrap();
            assert_eq!(merged, flags(expected), "{store:?}");
        }
    }
}
