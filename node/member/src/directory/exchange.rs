//! Exchanges the content of a data directory in place, and keeps the old files. The directory itself can be a mount point.
//!
//! ```text
//!   <data-dir>/recovery/   the files of a new member, if there is one   --.
//!   <data-dir>/            the files of the old member   --.           <--'
//!   <data-dir>/lost-<cluster>/                          <--'
//! ```
//!
//! A separate directory of the log gets the same two folders, so nothing is copied between file systems.
//!
//! The first step replaces the file `identity` with the list of all steps, and the last one replaces that list with the new
//! identity. Each step can be repeated, and [`Directory::open`] performs the remaining ones. So after a crash the directory has
//! either the old or the new content. Earlier versions cannot read the list as an identity, and do not start.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, symlink};
use std::path::{Path, PathBuf};

use meridian_private_file::{Unfinished, folder_of};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::owner::hand_over;
use super::{Directory, DirectoryError, FORMAT, IDENTITY_BYTES_MAX, io_error};

/// The folder in which the files of a new member are prepared.
pub const STAGE: &str = "recovery";
/// The file with the words of `meridian recover --once`.
pub const USED_WORDS: &str = "recoveries";
/// The beginning of the name of a folder with old files.
pub(super) const KEPT_PREFIX: &str = "lost-";

const IDENTITY: &str = "identity";
const MISSING_WRITES: &str = "missing-writes";
const LOG: &str = "wal";
/// What belongs to the directory, and not to its member.
const STAYING: [&str; 6] = ["LOCK", "lost+found", "encryption.key", IDENTITY, STAGE, USED_WORDS];
/// What another member could not read.
const MOVING: [&str; 6] = ["audit", "audit-parts", "history", "keyring", "snapshots", LOG];
/// How often the files of one cluster can be set aside in a directory.
const KEPT_MAX: usize = 1_000;

/// The steps of an exchange.
#[derive(Debug, Serialize, Deserialize)]
pub struct Exchange {
    /// The name of the folder for the old files.
    kept: String,
    /// The old file `identity`.
    identity: Option<String>,
    /// The names of the old files and folders.
    old: Vec<String>,
    /// The names of those in [`STAGE`], without its identity; empty if there is no new member.
    new: Vec<String>,
    /// The directory that contains the folder of the log, if that is not the data directory.
    log_dir: Option<PathBuf>,
}

/// The file `identity` during an exchange.
#[derive(Serialize, Deserialize)]
struct InProgress {
    format: u32,
    exchange: Exchange,
}

impl Exchange {
    /// Lists the files of the member of a directory. Those whose paths are anywhere in `named`, such as the settings, stay.
    /// `wal_dir` is where a new log belongs; empty: where the old one is. Changes nothing.
    pub fn plan(
        directory: &Directory,
        named: &impl Serialize,
        wal_dir: &str,
    ) -> Result<Self, DirectoryError> {
        let path = directory.path();
        let failed = io_error("reading", path);
        let root = fs::canonicalize(path).map_err(&failed)?;
        let mut paths = vec![];
        collect_paths(
            &serde_json::to_value(named).map_err(|error| failed(error.into()))?,
            &mut paths,
        );
        let resolve =
            |file: &PathBuf| Some(fs::canonicalize(folder_of(file)).ok()?.join(file.file_name()?));
        let named: Vec<PathBuf> = paths.iter().filter_map(resolve).collect();
        let mut old = names(path).map_err(&failed)?;
        old.retain(|name| {
            let is_named = named.iter().any(|file| file.starts_with(root.join(name)));
            let stays = STAYING.contains(&name.as_str()) || name.starts_with(KEPT_PREFIX);
            MOVING.contains(&name.as_str()) || !(stays || is_named)
        });
        let device = fs::metadata(path).map_err(&failed)?.dev();
        for name in &old {
            let found = fs::symlink_metadata(path.join(name)).map_err(&failed)?;
            if found.is_dir() && found.dev() != device {
                let what = "it is a mount point; mount it elsewhere, and name a log with --wal-dir";
                return Err(io_error("moving", &path.join(name))(io::Error::other(what)));
            }
        }
        let log_dir = if wal_dir.is_empty() {
            let log = fs::canonicalize(directory.wal()).ok().filter(|log| log.ends_with(LOG));
            log.map(|log| folder_of(&log).to_owned())
        } else {
            fs::canonicalize(wal_dir).or_else(|_| std::path::absolute(wal_dir)).ok()
        };
        let log_dir = log_dir.filter(|dir| *dir != root);
        let cluster = directory.identity().ok().flatten().and_then(|known| known.ids());
        let cluster = cluster.map_or_else(|| "data".into(), |ids| format!("{:x}", ids.cluster));
        let first = format!("{KEPT_PREFIX}{cluster}");
        let later = (2..KEPT_MAX).map(|number| format!("{first}-{number}"));
        let is_free = |name: &String| {
            !exists(&path.join(name)) && log_dir.iter().all(|dir| !exists(&dir.join(name)))
        };
        let kept = std::iter::once(first.clone()).chain(later).find(is_free);
        let kept = kept.ok_or_else(|| failed(io::Error::other("delete its folders lost-*")))?;
        let identity = read_identity(path).ok();
        let identity = identity.map(|text| String::from_utf8_lossy(&text).into_owned());
        Ok(Self { kept, identity, old, new: vec![], log_dir })
    }

    /// The folder in which the old files will be; `None` if there are none.
    pub fn kept(&self, data_dir: &Path) -> Option<PathBuf> {
        (self.identity.is_some() || !self.old.is_empty()).then(|| data_dir.join(&self.kept))
    }

    /// Opens the folder for the files of the new member. Of an earlier attempt, only the identity remains.
    pub fn stage(&self, directory: &Directory) -> Result<Directory, DirectoryError> {
        self.clear_stage(directory)?;
        Directory::open(&directory.path().join(STAGE))
    }

    /// Places the log of the new member on the file system where it will stay. The member needs its identity first.
    pub fn place_log(
        &self,
        directory: &Directory,
        stage: &Directory,
    ) -> Result<(), DirectoryError> {
        let Some(dir) = &self.log_dir else {
            return Ok(());
        };
        if !dir.exists() {
            let created = fs::create_dir_all(dir).and_then(|()| hand_over(directory.path(), dir));
            created.map_err(io_error("creating", dir))?;
        }
        stage.place_log(&dir.join(STAGE).to_string_lossy())
    }

    /// Removes the files of a new member that will not be used, except for its identity.
    pub fn clear_stage(&self, directory: &Directory) -> Result<(), DirectoryError> {
        let stage = directory.path().join(STAGE);
        let clear = || {
            self.log_dir.iter().try_for_each(|dir| remove(&dir.join(STAGE)))?;
            if !is_folder(&stage) {
                return remove(&stage);
            }
            let names = names(&stage)?;
            let mut names = names.iter().filter(|name| *name != IDENTITY);
            names.try_for_each(|name| remove(&stage.join(name)))
        };
        clear().map_err(io_error("clearing", &stage))
    }

    /// Sets the old files aside, and moves those of `stage` into their place. Without a stage, the directory is new afterwards.
    pub fn perform(
        mut self,
        directory: &Directory,
        stage: Option<Directory>,
    ) -> Result<(), DirectoryError> {
        let path = directory.path();
        let begin = || {
            if let Some(stage) = stage {
                self.adopt(path, stage.path())?;
            }
            let steps = InProgress { format: FORMAT, exchange: self };
            let steps = serde_json::to_vec_pretty(&steps)?;
            if steps.len() as u64 > IDENTITY_BYTES_MAX {
                return Err(io::Error::other("it has too many other files; move them away"));
            }
            let file = Unfinished::begin(&path.join(IDENTITY))?;
            file.file().write_all(&steps)?;
            hand_over(path, file.path())?;
            file.replace()
        };
        begin().map_err(io_error("exchanging the files of", path))?;
        finish(path)
    }

    /// Makes the complete files of a new member part of the exchange.
    fn adopt(&mut self, data_dir: &Path, stage: &Path) -> io::Result<()> {
        if let Some(dir) = &self.log_dir {
            remove(&stage.join(LOG))?;
            symlink(dir.join(LOG), stage.join(LOG))?;
            hand_over(data_dir, &dir.join(STAGE))?;
            flush(&dir.join(STAGE))?;
            flush(dir)?;
        }
        self.new = names(stage)?;
        self.new.retain(|name| !STAYING.contains(&name.as_str()));
        hand_over(data_dir, stage)?;
        flush(stage)
    }

    /// Performs the steps that are not done yet.
    fn resume(&self, path: &Path) -> io::Result<()> {
        let stage = path.join(STAGE);
        let is_name = |name: &String| Path::new(name).file_name().is_some_and(|it| it == &**name);
        let has_member = !self.new.is_empty();
        let mut names = self.old.iter().chain(&self.new).chain([&self.kept]);
        if !names.all(is_name) || has_member && !is_folder(&stage) {
            return Err(io::Error::other("the list of the files, or the new member, is damaged"));
        }
        if let Some(kept) = self.kept(path) {
            create_folder(path, &kept)?;
            if let Some(identity) = &self.identity {
                meridian_private_file::replace(&kept.join(IDENTITY), identity.as_bytes())?;
                hand_over(path, &kept.join(IDENTITY))?;
            }
            let is_old = |name: &&String| !self.new.contains(name) || exists(&stage.join(name));
            self.old.iter().filter(is_old).try_for_each(|name| transfer(name, path, &kept))?;
        }
        if let Some(dir) = &self.log_dir {
            self.exchange_log(path, dir)?;
        }
        self.new.iter().try_for_each(|name| transfer(name, &stage, path))?;
        if has_member {
            fs::rename(stage.join(IDENTITY), path.join(IDENTITY))?;
        } else {
            fs::remove_file(path.join(IDENTITY))?;
        }
        flush(path)?;
        self.log_dir.iter().try_for_each(|dir| remove(&dir.join(STAGE)))?;
        remove(&stage)
    }

    /// Exchanges a log that is outside of the data directory. The old files get a link to theirs.
    fn exchange_log(&self, data_dir: &Path, dir: &Path) -> io::Result<()> {
        let (kept, stage) = (dir.join(&self.kept), dir.join(STAGE));
        let has_member = !self.new.is_empty();
        if has_member && !is_folder(&stage) {
            let text = format!("{} is missing: mount its file system", stage.display());
            return Err(io::Error::other(text));
        }
        if exists(&dir.join(LOG)) && (!has_member || exists(&stage.join(LOG))) {
            create_folder(data_dir, &kept)?;
            transfer(LOG, dir, &kept)?;
        }
        let link = data_dir.join(&self.kept).join(LOG);
        if is_folder(folder_of(&link)) && !is_folder(&link) {
            remove(&link)?;
            symlink(kept.join(LOG), &link)?;
            hand_over(data_dir, &link)?;
        }
        if has_member { transfer(LOG, &stage, dir) } else { Ok(()) }
    }
}

/// Sets the files of the member of a directory aside, so that the directory is new. Returns the folder in which they are.
pub fn set_aside(
    directory: &Directory,
    settings: &impl Serialize,
) -> Result<PathBuf, DirectoryError> {
    let exchange = Exchange::plan(directory, settings, "")?;
    let kept = directory.path().join(&exchange.kept);
    exchange.perform(directory, None)?;
    Ok(kept)
}

/// Notes beside the files of a member which of its writes the cluster that replaces it lacks.
pub fn note_missing_writes(data_dir: &Path, description: &str) -> io::Result<()> {
    meridian_private_file::replace(&data_dir.join(MISSING_WRITES), description.as_bytes())
}

/// The folders with old files that have such a note, each with its note.
pub fn find_missing_writes(data_dir: &Path) -> impl Iterator<Item = (PathBuf, String)> + use<> {
    kept_folders(data_dir).into_iter().filter_map(|folder| {
        let note = fs::read_to_string(folder.join(MISSING_WRITES)).ok()?;
        Some((folder, note))
    })
}

/// The folders with the files of earlier members.
pub fn kept_folders(data_dir: &Path) -> Vec<PathBuf> {
    let names = names(data_dir).unwrap_or_default().into_iter();
    names.filter(|name| name.starts_with(KEPT_PREFIX)).map(|name| data_dir.join(name)).collect()
}

/// Whether the content of a file `identity` is the list of an exchange.
pub(super) fn is_in_progress(identity: &[u8]) -> bool {
    serde_json::from_slice::<InProgress>(identity).is_ok()
}

/// Finishes an exchange, if one has begun. The caller has locked the directory.
pub(super) fn finish(path: &Path) -> Result<(), DirectoryError> {
    // An identity that cannot be read is reported when it is needed.
    let identity = read_identity(path).unwrap_or_default();
    let Ok(InProgress { exchange, .. }) = serde_json::from_slice(&identity) else {
        return Ok(());
    };
    exchange.resume(path).map_err(io_error("finishing the recovery of", path))
}

fn read_identity(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = vec![];
    File::open(path.join(IDENTITY))?.take(IDENTITY_BYTES_MAX).read_to_end(&mut content)?;
    Ok(content)
}

/// Collects all settings that can be paths, so that a new setting needs no entry in a list.
fn collect_paths(setting: &Value, paths: &mut Vec<PathBuf>) {
    match setting {
        Value::String(text) => paths.push(text.into()),
        Value::Array(items) => items.iter().for_each(|item| collect_paths(item, paths)),
        Value::Object(table) => table.values().for_each(|item| collect_paths(item, paths)),
        _ => {}
    }
}

/// The sorted names in a folder. A member creates only names in UTF-8.
fn names(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = vec![];
    for entry in fs::read_dir(folder)? {
        names.extend(entry?.file_name().into_string());
    }
    names.sort();
    Ok(names)
}

/// Moves a file or folder durably, unless that is done.
fn transfer(name: &str, from: &Path, to: &Path) -> io::Result<()> {
    if exists(&from.join(name)) {
        fs::rename(from.join(name), to.join(name))?;
    }
    flush(to)?;
    flush(from)
}

fn create_folder(data_dir: &Path, path: &Path) -> io::Result<()> {
    if !is_folder(path) {
        fs::DirBuilder::new().mode(0o700).create(path)?;
    }
    hand_over(data_dir, path)?;
    flush(folder_of(path))
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

fn flush(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Also true for a link without a target.
fn exists(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}

/// False for a link to a folder.
fn is_folder(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_dir())
}
