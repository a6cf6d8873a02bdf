//! The texts of the files that are no layers: the lists of environments, applications and bindings, and schemas.
//!
//! The cluster has only the values of these objects. `apply` stores the texts beside its digests, and `export` starts from them, as it
//! does from the files of an existing directory.

use std::path::Path;

use bytes::Bytes;
use meridian_client::config::api;
use meridian_domain::change::history::applied_files::AppliedFile;
use meridian_domain::config::source::Source;

use super::base::Recorded;
use super::tree::{FORMATS, LISTS, Tree, existing_files};
use crate::failure::Failure;

/// Of a longer file, only the values are stored.
const BYTES_MAX: usize = 256 << 10;

fn stems(tree: &Tree) -> impl Iterator<Item = String> {
    let lists = LISTS.map(String::from);
    lists.into_iter().chain(tree.schemas.keys().map(|name| format!("schemas/{name}")))
}

fn encode(file: &Path) -> Option<Bytes> {
    let (extension, text) =
        (file.extension()?.to_str()?, crate::terminal::input::read(file, BYTES_MAX as u64).ok()?);
    Some(AppliedFile::state_of_text(extension, &text))
}

fn decode(bytes: &[u8]) -> Option<Source> {
    AppliedFile::text_in(bytes)
        .filter(|file| FORMATS.contains(&file.extension()) && file.read().is_ok())
}

/// The texts in which a directory differs from what it applied last.
pub(super) fn changed(folder: &Path, files: &Tree, recorded: &Recorded) -> Vec<api::AppliedFile> {
    let mut known = recorded.texts.clone();
    known.retain(|_, text| AppliedFile::text_in(text).is_some());
    let mut found = vec![];
    for stem in stems(files) {
        let object = AppliedFile::key_of_text(&stem);
        let Some(text) = existing_files(folder, &stem).first().and_then(|it| encode(it)) else {
            continue;
        };
        if known.remove(&object).as_ref() != Some(&text) {
            found.push((object, text));
        }
    }
    found.extend(known.into_keys().map(|object| (object, Bytes::new())));
    found
        .into_iter()
        .map(|(object, digest)| api::AppliedFile { object, digest, revision: 0 })
        .collect()
}

/// Writes the stored texts that a directory lacks. They can have earlier values, which the export then replaces.
pub(super) fn restore(folder: &Path, current: &Tree, recorded: &Recorded) -> Result<(), Failure> {
    for stem in stems(current).filter(|stem| existing_files(folder, stem).is_empty()) {
        let stored = recorded.texts.get(&AppliedFile::key_of_text(&stem));
        let Some(file) = stored.and_then(|text| decode(text)) else { continue };
        let path = folder.join(format!("{stem}.{}", file.extension()));
        std::fs::create_dir_all(path.parent().unwrap_or(folder))
            .and_then(|()| std::fs::write(&path, file.bytes()))
            .map_err(|error| Failure::io(&format!("cannot write {}", path.display()), &error))?;
    }
    Ok(())
}
