//! A file that is read at the speed that its caller chooses: for work in the background that must not delay requests.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use super::File;
use crate::fault::Fault;

/// Called with the number of bytes after each read. It waits as long as it likes, and its error ends the work.
pub type Pace = Arc<dyn Fn(usize) -> Result<(), Fault> + Send + Sync>;

pub struct PacedFile {
    pub file: Arc<dyn File>,
    pub pace: Pace,
}

impl fmt::Debug for PacedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}

impl File for PacedFile {
    fn path(&self) -> &Path {
        self.file.path()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> Result<usize, Fault> {
        let read = self.file.read_at(into, offset)?;
        (self.pace)(read).map(|()| read)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), Fault> {
        self.file.write_at(bytes, offset)
    }

    fn size(&self) -> Result<u64, Fault> {
        self.file.size()
    }

    fn truncate(&self, size: u64) -> Result<(), Fault> {
        self.file.truncate(size)
    }

    fn sync_data(&self) -> Result<(), Fault> {
        self.file.sync_data()
    }

    fn sync_all(&self) -> Result<(), Fault> {
        self.file.sync_all()
    }
}
