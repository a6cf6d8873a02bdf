//! Files of documents and schemas that were deleted in the cluster.
//!
//! An earlier `meridian export` has written them, and the next `meridian apply` would create the objects again. The history of the
//! configuration tells them from files that were never applied:
//!
//! | object in the history | content of the file | file |
//! |---|---|---|
//! | never existed | | stays: it is new |
//! | deleted | that of the deleted object | is removed |
//! | deleted | another one, or unknown without the permission to read it | stays, and is named |

use std::path::{Path, PathBuf};

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::key::Key;
use meridian_domain::config::name::SchemaName;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;

use super::tree::{Tree, api_layer};
use crate::config::parse_document;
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
    folder: &Path,
) -> Result<OutdatedFiles, Failure> {
    let written = match Tree::read(folder) {
        Ok(written) => written,
        Err(failure) => {
            eprintln!(
                "meridian: outdated files stay, because the directory cannot be read: {}",
                failure.message()
            );
            return Ok(OutdatedFiles::default());
        }
    };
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
        if let Some(deleted) = deleted_value(client, request, &is_it).await? {
            found.add(file, written.documents.get(key), deleted.as_ref())?;
        }
    }
    for (name, file) in &written.schema_files {
        if current.schemas.contains_key(name) {
            continue;
        }
        let is_it = |item: &api::ChangeItem| is_version_of(item, name);
        let request = api::ChangeHistoryRequest::default();
        if let Some(deleted) = deleted_value(client, request, &is_it).await? {
            found.add(file, written.schemas.get(name), deleted.as_ref())?;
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
    fn add(
        &mut self,
        file: &PathBuf,
        held: Option<&String>,
        deleted: Option<&Value>,
    ) -> Result<(), Failure> {
        let held = held.and_then(|held| parse_document(held.as_bytes(), "json").ok());
        let shown = file.display().to_string();
        let same = |one: &Value, other: &Value| {
            let (mut one, mut other) = (one.clone(), other.clone());
            // The cluster adds and removes the mark.
            one.unmark_flat_names();
            other.unmark_flat_names();
            one == other
        };
        if !held.as_ref().zip(deleted).is_some_and(|(held, deleted)| same(held, deleted)) {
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

/// The last value of a deleted object; `Some(None)` if the caller may not read it. `None`: it never existed.
async fn deleted_value(
    client: &Client,
    request: api::ChangeHistoryRequest,
    is_it: &dyn Fn(&api::ChangeItem) -> bool,
) -> Result<Option<Option<Value>>, Failure> {
    let changes = client.change_history(request).await?.changes;
    let Some(last) = changes.into_iter().find(|change| change.items.iter().any(is_it)) else {
        return Ok(None);
    };
    let request = api::ChangeHistoryRequest { id: last.id, ..api::ChangeHistoryRequest::default() };
    let detailed = client.change_history(request).await.map(|found| found.changes);
    let items = detailed.unwrap_or_default().into_iter().flat_map(|change| change.items);
    // The latest version of a schema is the last one.
    let item = items.filter(|item| is_it(item)).last();
    Ok(Some(item.and_then(|item| value_before(&item.differences))))
}

/// The value of an object before it was deleted.
fn value_before(differences: &[api::ChangeDifference]) -> Option<Value> {
    let mut value = Value::empty();
    for difference in differences {
        let before = difference.before.as_ref()?;
        let before = parse_document(before.as_bytes(), "json").ok()?;
        if !value.set_at(&Pointer::parse(&difference.path)?, before) {
            return None;
        }
    }
    Some(value)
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

    #[test]
    fn a_deleted_value_is_composed_of_its_leaves() {
        let leaf = |path: &str, before: Option<&str>| api::ChangeDifference {
            path: path.into(),
            before: before.map(Into::into),
            lines: vec![],
            after: None,
        };
        let whole = value_before(&[leaf("/a/b", Some("1.50")), leaf("/c", Some("[1,{}]"))]);
        let expected = parse_document(br#"{"a":{"b":1.50},"c":[1,{}]}"#, "json").ok();
        assert_eq!(whole, expected);
        assert_eq!(value_before(&[leaf("", Some("\"text\""))]), Some(Value::text("text")));
        // Values that the caller may not read are empty.
        assert_eq!(value_before(&[leaf("/a", Some(""))]), None);
    }
}
