//! A file of OCSF events, one JSON object per line.
//!
//! The leader writes it on its own host, so after changes of leadership, the files of all members together contain all
//! records. It is created with mode 0600 because it contains the names of keys. When it reaches the configured size or
//! age, it is renamed to `<path>.<unix seconds>`. Old files are deleted only if the settings limit their number.
//!
//! Other programs may rename, truncate or delete the file or its folder at any time. Records are delivered only when they are in
//! the file at the path, so the open file is compared with the path before and after each batch.

use std::fs::{self, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use meridian_member::settings::audit as settings;
use meridian_runtime::clock::unix_time;
use meridian_runtime::task;

use super::{Batch, DeliveryError};
use crate::audit::ocsf;

/// How far from the end of a file its last complete line is searched. Longer than any line.
const TAIL_BYTES: u64 = 16 << 20;

/// How often a batch is written if the file is replaced each time.
const ATTEMPTS_MAX: usize = 3;

/// The file sink.
pub struct File {
    settings: settings::File,
    open: Option<Open>,
}

struct Open {
    file: fs::File,
    bytes: u64,
    since: SystemTime,
}

impl File {
    /// Creates the sink. The file is opened with the first batch.
    pub fn new(settings: settings::File) -> Self {
        Self { settings, open: None }
    }

    /// Appends a batch and flushes it. Afterwards it is in the file at the path.
    pub async fn deliver(&mut self, batch: &Batch) -> Result<(), DeliveryError> {
        let mut lines = Vec::new();
        for placed in batch.positioned_records() {
            // Serializing events cannot fail: they consist of text and numbers.
            let _ = serde_json::to_writer(&mut lines, &ocsf::event(&placed));
            lines.push(b'\n');
        }
        let settings = self.settings.clone();
        let open = self.open.take();
        // In a blocking task, because the disk may be slow.
        let written = task::spawn_blocking(move || append(&settings, open, &lines));
        let open = written.await.map_err(|error| DeliveryError::Unusable(error.to_string()))??;
        self.open = Some(open);
        Ok(())
    }
}

fn append(
    settings: &settings::File,
    open: Option<Open>,
    lines: &[u8],
) -> Result<Open, DeliveryError> {
    let path = Path::new(&settings.path);
    let mut open = open;
    for _ in 0..ATTEMPTS_MAX {
        let present = open.take().filter(|open| open.length_at(path) == Some(open.bytes));
        let written = append_once(settings, present, lines)?;
        // The file may have been renamed or deleted meanwhile. Duplicates have the same uid.
        if written.length_at(path) >= Some(written.bytes) {
            return Ok(written);
        }
    }
    let text = format!("{} is replaced again and again", path.display());
    Err(DeliveryError::Unusable(text))
}

impl Open {
    /// The length of the file at the path; none if it is not this one any more. Devices have no length.
    fn length_at(&self, path: &Path) -> Option<u64> {
        let (own, there) = (self.file.metadata().ok()?, fs::metadata(path).ok()?);
        let is_same = (own.dev(), own.ino()) == (there.dev(), there.ino());
        is_same.then(|| if there.is_file() { there.len() } else { u64::MAX })
    }
}

fn append_once(
    settings: &settings::File,
    open: Option<Open>,
    lines: &[u8],
) -> Result<Open, DeliveryError> {
    let path = Path::new(&settings.path);
    let mut open = match open {
        Some(open) => open,
        None => open_at(path)?,
    };
    let age = settings::duration(&settings.rotate_age).unwrap_or(Duration::MAX);
    let is_old = open.since.elapsed().is_ok_and(|elapsed| elapsed >= age);
    let is_large = open.bytes + lines.len() as u64 > settings.rotate_bytes;
    if open.bytes > 0 && (is_old || is_large) {
        rotate(path, settings.keep)?;
        open = open_at(path)?;
    }
    let operation = || format!("write {}", path.display());
    // A partially written batch is removed, because the next attempt writes it again completely.
    let outcome = open.file.write_all(lines).and_then(|()| open.file.sync_data());
    if let Err(error) = outcome {
        let _ = open.file.set_len(open.bytes);
        return Err(DeliveryError::io(operation())(error));
    }
    open.bytes += lines.len() as u64;
    Ok(open)
}

/// Opens a file for appending after its last complete line.
fn open_at(path: &Path) -> Result<Open, DeliveryError> {
    let io = |what: &str| DeliveryError::io(format!("{what} {}", path.display()));
    let mut file = OpenOptions::new()
        .read(true)
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
        .map_err(io("open"))?;
    let metadata = file.metadata().map_err(io("read the metadata of"))?;
    let length = metadata.len();
    let from = length.saturating_sub(TAIL_BYTES);
    file.seek(SeekFrom::Start(from)).map_err(io("read"))?;
    let mut tail = Vec::new();
    file.read_to_end(&mut tail).map_err(io("read"))?;
    // The last line may be incomplete after a power failure. Its record will be delivered again.
    let last_newline = tail.iter().rposition(|byte| *byte == b'\n');
    let bytes = from + last_newline.map_or(0, |at| at as u64 + 1);
    if bytes < length && (last_newline.is_some() || from == 0) {
        file.set_len(bytes).map_err(io("truncate"))?;
    }
    if length == 0 {
        // Otherwise a new file can disappear after a power failure.
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let folder = fs::File::open(folder.unwrap_or(Path::new(".")));
        folder.and_then(|folder| folder.sync_all()).map_err(io("flush the folder of"))?;
    }
    let since = metadata.created().or_else(|_| metadata.modified());
    Ok(Open { file, bytes, since: since.unwrap_or_else(|_| SystemTime::now()) })
}

fn rotate(path: &Path, keep: usize) -> Result<(), DeliveryError> {
    let io = |what: &str| DeliveryError::io(format!("{what} {}", path.display()));
    let now = unix_time().as_secs();
    let rotated = |seconds: u64| {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".{seconds}"));
        PathBuf::from(name)
    };
    let mut seconds = now;
    while rotated(seconds).exists() {
        seconds += 1;
    }
    fs::rename(path, rotated(seconds)).map_err(io("rotate"))?;
    if keep > 0 {
        let mut rotated_files = rotated_files(path).map_err(io("list the rotated files of"))?;
        rotated_files.sort();
        let excess = rotated_files.len().saturating_sub(keep);
        for (_, old) in rotated_files.into_iter().take(excess) {
            fs::remove_file(&old).map_err(io("delete a rotated file of"))?;
        }
    }
    Ok(())
}

/// Returns the rotated files with their times in Unix seconds.
fn rotated_files(path: &Path) -> std::io::Result<Vec<(u64, PathBuf)>> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut files = vec![];
    for entry in fs::read_dir(folder.unwrap_or(Path::new(".")))? {
        let entry = entry?;
        let other = entry.file_name();
        let other = other.to_string_lossy();
        let seconds = other
            .strip_prefix(&*name)
            .and_then(|rest| rest.strip_prefix('.'))
            .and_then(|rest| rest.parse().ok());
        if let Some(seconds) = seconds {
            files.push((seconds, entry.path()));
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn settings(path: &Path, keep: usize) -> settings::File {
        settings::File {
            path: path.display().to_string(),
            rotate_bytes: 1 << 16,
            rotate_age: "24h".into(),
            keep,
        }
    }

    #[test]
    fn an_incomplete_line_is_removed_and_the_file_is_private() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.jsonl");
        append(&settings(&path, 0), None, b"one\ntwo\n").unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let mut file = OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(b"tor").unwrap();
        append(&settings(&path, 0), None, b"three\n").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"one\ntwo\nthree\n");
    }

    /// What other programs do with a file: logrotate with and without `copytruncate`, people who clean up, and a new volume.
    #[test]
    fn records_are_in_the_file_at_the_path_after_other_programs_have_changed_it() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("log");
        let path = folder.join("audit.jsonl");
        let moved = dir.path().join("moved");
        let changes: [&dyn Fn(); 5] = [
            &|| fs::rename(&path, folder.join("audit.jsonl.1")).unwrap(),
            &|| fs::remove_file(&path).unwrap(),
            &|| drop(fs::File::create(&path).unwrap()),
            &|| {
                fs::rename(&folder, &moved).unwrap();
                fs::create_dir(&folder).unwrap();
            },
            &|| {
                fs::remove_file(&path).unwrap();
                fs::write(&path, "another file\n").unwrap();
            },
        ];
        fs::create_dir(&folder).unwrap();
        let mut open = Some(append(&settings(&path, 0), None, b"first\n").unwrap());
        for (number, change) in changes.into_iter().enumerate() {
            change();
            let line = format!("line {number}\n");
            open = Some(append(&settings(&path, 0), open, line.as_bytes()).unwrap());
            let content = fs::read_to_string(&path).unwrap();
            assert!(content.ends_with(&line) && !content.contains("first"), "{content}");
        }
    }

    #[test]
    fn a_missing_or_replaced_folder_is_an_error_until_it_is_back() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("log");
        let path = folder.join("audit.jsonl");
        assert!(append(&settings(&path, 0), None, b"one\n").is_err());
        fs::create_dir(&folder).unwrap();
        let open = append(&settings(&path, 0), None, b"one\n").unwrap();
        fs::remove_dir_all(&folder).unwrap();
        fs::write(&folder, "").unwrap();
        assert!(append(&settings(&path, 0), Some(open), b"two\n").is_err());
        fs::remove_file(&folder).unwrap();
        fs::create_dir_all(&path).unwrap();
        assert!(append(&settings(&path, 0), None, b"two\n").is_err(), "a folder at the path");
        fs::remove_dir(&path).unwrap();
        append(&settings(&path, 0), None, b"two\n").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two\n");
    }

    #[test]
    fn large_files_are_rotated_and_old_ones_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.jsonl");
        let line = [vec![b'x'; 40_000], vec![b'\n']].concat();
        let mut open = None;
        for _ in 0..5 {
            open = Some(append(&settings(&path, 2), open, &line).unwrap());
        }
        assert_eq!(rotated_files(&path).unwrap().len(), 2);
        assert_eq!(fs::metadata(&path).unwrap().len(), 40_001);
    }
}
