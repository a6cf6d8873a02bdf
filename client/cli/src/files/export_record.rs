//! `.meridian-export`: the state that the last export wrote to a directory.
//!
//! ```text
//!   REVISION CHANGE        the last change before it, unless the owner had applied exactly that state
//!   VALUES TEXT OBJECT     two hashes for each object
//! ```
//!
//! The hashes identify unedited files without the cluster's history, also in a directory that is only
//! exported while another one is applied. The console and earlier versions know only the first line.

use std::collections::BTreeMap;
use std::path::Path;

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::source::Source;
use meridian_domain::hex::hex;

use super::digest::{Digest, hash};
use super::state::ConfigObject;
use crate::failure::Failure;
use crate::terminal::input;

const NAME: &str = ".meridian-export";
const PURPOSE: &str = "# The state of the last export, from which Meridian knows what was edited here. Keep it with the files.";

/// The hashes of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    values: String,
    /// Of the file of a layer, without the carriage returns that Git adds on Windows.
    text: String,
}

impl Fingerprint {
    pub(super) fn of(file: Option<&Source>, digest: &Digest) -> Self {
        let text = file.map(|file| file.text().replace('\r', ""));
        Self { values: hash_of_values(digest), text: hex(hash(text.unwrap_or_default())) }
    }

    pub(super) fn has_values_of(&self, digest: &Digest) -> bool {
        self.values == hash_of_values(digest)
    }
}

fn hash_of_values(digest: &Digest) -> String {
    hex(digest.at(&Pointer::root()).unwrap_or_default())
}

#[derive(Debug, Default)]
pub(super) struct ExportRecord {
    /// The revision and the name of the change.
    pub(super) last_change: Option<(i64, String)>,
    pub(super) objects: BTreeMap<String, Fingerprint>,
}

impl ExportRecord {
    /// Missing or damaged lines are safe: their files count as edited.
    pub(super) fn read(folder: &Path) -> Self {
        let text = input::read_text(&folder.join(NAME), input::FILE_BYTES_MAX).unwrap_or_default();
        let mut record = Self::default();
        for (index, line) in text.lines().filter(|line| !line.starts_with('#')).enumerate() {
            match *line.trim().splitn(3, ' ').collect::<Vec<_>>() {
                [revision, change] if index == 0 => {
                    record.last_change = revision.parse().ok().map(|at| (at, change.to_owned()));
                }
                [values, text, object] => {
                    let hashes = Fingerprint { values: values.into(), text: text.into() };
                    record.objects.insert(object.into(), hashes);
                }
                _ => {}
            }
        }
        record
    }

    pub(super) fn write(&self, folder: &Path) -> Result<(), Failure> {
        let mut lines = vec![PURPOSE.to_owned()];
        lines.extend(self.last_change.iter().map(|(revision, id)| format!("{revision} {id}")));
        lines.extend(
            self.objects.iter().map(|(name, it)| format!("{} {} {name}", it.values, it.text)),
        );

        let path = folder.join(NAME);
        std::fs::create_dir_all(folder)
            .and_then(|()| std::fs::write(&path, lines.join("\n") + "\n"))
            .map_err(|error| Failure::io(&format!("cannot write {}", path.display()), &error))
    }

    pub(super) fn of(&self, object: &ConfigObject) -> Option<&Fingerprint> {
        self.objects.get(&object.to_string())
    }

    /// The revision of the export; zero if there was none, or if it was of another cluster.
    pub(super) async fn revision(&self, client: &Client) -> i64 {
        let Some((revision, id)) = &self.last_change else { return 0 };
        let before_revision = revision.saturating_add(1);
        let request =
            api::ChangeHistoryPageRequest { before_revision, limit: 1, ..Default::default() };
        let found =
            client.change_history_page(request).await.map(|page| page.changes).unwrap_or_default();
        let is_same = found.first().is_some_and(|it| it.id == *id && it.revision == *revision);
        if is_same { *revision } else { 0 }
    }
}
