//! The third state of a comparison: what the directory contained when it last agreed with the cluster.
//!
//! For each object, the latest of these counts:
//!
//! - the digest that the cluster has stored when the owner applied the directory;
//! - the object itself, if a change of the owner has written it without a digest, as earlier versions do;
//! - the object at the time of an export, which `.meridian-export` names. An export writes nothing to the cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::value::Value;

use super::compare::values;
use super::digest::Digest;
use super::export_record::ExportRecord;
use super::state::{ClusterState, ConfigObject, applied_files};
use super::tree::{Tree, api_layer};
use crate::failure::Failure;

impl Tree {
    /// The digests of all objects. Only documents are compared value by value.
    pub(super) fn digests(&self) -> BTreeMap<ConfigObject, Digest> {
        fn whole(state: &impl serde::Serialize) -> Digest {
            Digest::of(&Value::text(&serde_json::to_string(state).unwrap_or_default()))
        }
        let mut all = BTreeMap::new();
        for (name, state) in &self.environments {
            all.insert(ConfigObject::Environment(name.clone()), whole(state));
        }
        for (name, state) in &self.applications {
            all.insert(ConfigObject::Application(name.clone()), whole(state));
        }
        for (name, json) in &self.schemas {
            let text = values(json).map(|it| meridian_domain::config::format::json::write(&it));
            all.insert(ConfigObject::Schema(name.clone()), whole(&text));
        }
        for (key, schema) in &self.bindings {
            all.insert(ConfigObject::Binding(key.clone()), whole(schema));
        }
        for (key, json) in &self.documents {
            let file = match self.originals.get(key) {
                Some(file) => [file.extension().as_bytes(), file.bytes()].concat(),
                None => json.clone().into_bytes(),
            };
            let digest = Digest::of(&values(json).unwrap_or_default()).with_file(&file);
            all.insert(ConfigObject::Document(key.clone()), digest);
        }
        all
    }
}

/// What the cluster has stored for an owner.
#[derive(Debug, Default)]
pub(super) struct Recorded {
    /// Each with its revision.
    digests: BTreeMap<Bytes, (Digest, i64)>,
    /// The other rows, such as the [texts of files](super::texts).
    pub(super) texts: BTreeMap<Bytes, Bytes>,
    /// Whether the cluster stores digests.
    pub(super) is_supported: bool,
    shared: BTreeMap<Bytes, api::SharedObject>,
    /// The waiting changes of the owner.
    pub(super) waiting: Vec<String>,
}

impl Recorded {
    pub(super) async fn fetch(client: &Client, owner: &str) -> Result<Self, Failure> {
        let listed = applied_files(client, owner).await?;
        let mut recorded = Self {
            is_supported: listed.supported,
            shared: listed.shared.into_iter().map(|it| (it.object.clone(), it)).collect(),
            waiting: listed.waiting,
            ..Self::default()
        };
        for file in listed.files {
            if let Some(digest) = Digest::decode(&file.digest) {
                recorded.digests.insert(file.object, (digest, file.revision));
            } else {
                recorded.texts.insert(file.object, file.digest);
            }
        }
        Ok(recorded)
    }

    pub(super) fn of(&self, object: &ConfigObject) -> Option<&(Digest, i64)> {
        self.digests.get(&object.key()?)
    }

    /// Another directory that has applied an object.
    pub(super) fn shared(&self, object: &ConfigObject) -> Option<&api::SharedObject> {
        self.shared.get(&object.key()?)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.digests.keys()
    }
}

/// The base of an object.
#[derive(Clone, Debug)]
pub(super) struct Base {
    pub(super) digest: Digest,
    /// Whether it is the digest that the cluster has.
    pub(super) is_recorded: bool,
}

/// The bases of the objects that have one. `prefix` is that of the names of the owner's changes.
pub(super) async fn find(
    client: &Client,
    exported: &ExportRecord,
    prefix: &str,
    current: &ClusterState,
    recorded: &Recorded,
) -> BTreeMap<ConfigObject, Base> {
    let (export, exported) = (exported, exported.revision(client).await);
    let mut found = BTreeMap::new();
    for (object, stored) in current.tree.digests() {
        let Some(stamp) = current.stamps.get(&object) else { continue };
        let record = recorded.of(&object);
        let recorded_at = record.map_or(0, |(_, revision)| *revision);
        let is_own = current.is_written_by(prefix, stamp) && stamp.revision > recorded_at;
        let is_exported = exported >= recorded_at.max(1);
        // The caller may be unable to find the last change of the export in the history.
        let is_as_exported =
            record.is_none() && export.of(&object).is_some_and(|it| it.has_values_of(&stored));
        let digest = if is_own || is_as_exported || is_exported && stamp.revision <= exported {
            Some(stored)
        } else if is_exported && let ConfigObject::Document(key) = &object {
            let when = Some(api::ConfigWhen { when: Some(api::When::Revision(exported)) });
            let layer = Some(api_layer(key));
            let request = api::GetContentRequest { layer, when, format: "json".into() };
            // Without the layer or its history, the export says nothing about it.
            let earlier = client.config_content(request).await.ok();
            earlier
                .and_then(|it| values(std::str::from_utf8(&it.body).ok()?))
                .map(|it| Digest::of(&it))
        } else {
            None
        };
        let base = match digest {
            Some(digest) => Some(Base { digest, is_recorded: false }),
            None => record.map(|(digest, _)| Base { digest: digest.clone(), is_recorded: true }),
        };
        found.extend(base.map(|base| (object, base)));
    }
    found
}
