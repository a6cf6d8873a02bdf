//! Files of documents and schemas that were deleted in the cluster.
//!
//! An earlier `meridian export` has written them, and the next `meridian apply` would create the objects again. The history of the
//! configuration tells them from files that were never applied:
//!
//! | object in the history | file | result |
//! |---|---|---|
//! | never existed | | it stays: it is new, or from another tenant |
//! | deleted | as exported or applied | it is removed |
//! | deleted | [edited](super::local_edits) | it stays, and is named |

use std::collections::BTreeSet;
use std::path::Path;

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::key::Key;
use meridian_domain::config::name::SchemaName;

use super::state::ConfigObject;
use super::tree::{Tree, api_layer};
use crate::failure::Failure;

/// Files of deleted objects.
#[derive(Debug, Default)]
pub(super) struct OutdatedFiles {
    pub(super) removed: Vec<String>,
    pub(super) kept: Vec<String>,
}

/// Removes the files of a directory whose objects were deleted in the cluster.
pub(super) async fn remove(
    client: &Client,
    current: &Tree,
    written: &Tree,
    edited: &BTreeSet<ConfigObject>,
) -> Result<OutdatedFiles, Failure> {
    let mut found = OutdatedFiles::default();
    for (key, file) in &written.files {
        if current.documents.contains_key(key) {
            continue;
        }
        let (application, document, _) = key.clone();
        let request = api::ChangeHistoryRequest {
            application,
            document,
            ..api::ChangeHistoryRequest::default()
        };
        let layer = api_layer(key);
        let is_it = |item: &api::ChangeItem| item.layer.as_ref() == Some(&layer);
        if has_existed(client, request, &is_it).await? {
            found.add(file, edited.contains(&ConfigObject::Document(key.clone())))?;
        }
    }
    for (name, file) in &written.schema_files {
        if current.schemas.contains_key(name) {
            continue;
        }
        let is_it = |item: &api::ChangeItem| is_version_of(item, name);
        let request = api::ChangeHistoryRequest::default();
        if has_existed(client, request, &is_it).await? {
            found.add(file, edited.contains(&ConfigObject::Schema(name.clone())))?;
        }
    }
    Ok(found)
}

/// Whether an item of the history is a version of a schema. No member sends this as a field, so the description of the item is compared with
/// the one that members give to that row.
fn is_version_of(item: &api::ChangeItem, schema: &str) -> bool {
    let version = item.what.rsplit('/').next().and_then(|version| version.parse().ok());
    let row = SchemaName::new(schema).ok().zip(version);
    row.is_some_and(|(name, version)| Key::SchemaVersion(name, version).to_string() == item.what)
}

impl OutdatedFiles {
    fn add(&mut self, file: &Path, is_edited: bool) -> Result<(), Failure> {
        let shown = file.display().to_string();
        if is_edited {
            self.kept.push(shown);
            return Ok(());
        }
        std::fs::remove_file(file)
            .map_err(|error| Failure::io(&format!("cannot remove {shown}"), &error))?;
        // Removes the folders that are empty now; others cannot be removed.
        for folder in file.ancestors().skip(1).take(3) {
            if std::fs::remove_dir(folder).is_err() {
                break;
            }
        }
        self.removed.push(shown);
        Ok(())
    }
}

async fn has_existed(
    client: &Client,
    request: api::ChangeHistoryRequest,
    is_it: &dyn Fn(&api::ChangeItem) -> bool,
) -> Result<bool, Failure> {
    let changes = client.change_history(request).await?.changes;
    Ok(changes.iter().any(|change| change.items.iter().any(is_it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_a_schema_are_found_by_the_descriptions_of_released_members() {
        for (what, expected) in [
            ("schema limits/2", true),
            ("schema limits", false),
            ("schema limits-v2/2", false),
            ("schema of limits/2 at defaults", false),
        ] {
            let item = api::ChangeItem { what: what.into(), ..api::ChangeItem::default() };
            assert_eq!(is_version_of(&item, "limits"), expected, "{what}");
        }
    }
}
