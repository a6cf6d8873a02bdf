//! Downloads: written to a temporary file, flushed, and then renamed.

use std::io;
use std::path::{Path, PathBuf};

use meridian_private_file::Unfinished;
use meridian_runtime::task;
use tokio::fs::File;
use tokio::io::AsyncWriteExt as _;

use crate::failure::Failure;
use crate::terminal::link;

/// An unfinished download. The temporary file is removed if this is dropped before [`Download::finish`].
pub(crate) struct Download {
    path: PathBuf,
    unfinished: Unfinished,
    /// The same file, for writing without blocking.
    file: File,
}

impl Download {
    /// Begins a download to `path`, or to the file that it links to. Only the owner can read the file, because it contains keys and
    /// values.
    pub(crate) async fn begin(path: &Path) -> Result<Self, Failure> {
        let path = link::target(path).map_err(failed("replace", path))?;
        let destination = path.clone();
        let begun = task::spawn_blocking(move || Unfinished::begin(&destination)).await;
        let unfinished =
            begun.map_err(io::Error::from).flatten().map_err(failed("create", &path))?;
        let file = unfinished.file().try_clone().map_err(failed("create", &path))?.into();
        Ok(Self { path, unfinished, file })
    }

    /// Appends bytes.
    pub(crate) async fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let written = self.file.write_all(bytes).await;
        written.map_err(failed("write", &self.path))
    }

    /// Flushes the file and renames it.
    pub(crate) async fn finish(mut self) -> Result<(), Failure> {
        self.file.flush().await.map_err(failed("write", &self.path))?;
        self.unfinished.replace().map_err(failed("write", &self.path))
    }
}

fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    let path = path.display().to_string();
    move |error| Failure::io(&format!("cannot {what} {path}"), &error)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[tokio::test]
    async fn a_file_is_private_and_appears_only_when_complete() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("saved");
        let mut given_up = Download::begin(&path).await.unwrap();
        given_up.write(b"half").await.unwrap();
        drop(given_up);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);

        // Left by an earlier download, and readable by everybody.
        std::fs::write(dir.path().join(".saved.7.new"), "old").unwrap();
        let mut download = Download::begin(&path).await.unwrap();
        download.write(b"whole").await.unwrap();
        assert!(!path.exists());
        download.finish().await.unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"whole");
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
