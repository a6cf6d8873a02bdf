//! Files that root creates in the data directory of a service user.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;

/// Data directories have fewer levels.
const DEPTH_MAX: usize = 8;

/// Gives `path` and everything of root below it to the owner of the data directory, if this process runs as root. Symbolic links are not
/// followed. Blocks.
pub fn hand_over(data_dir: &Path, path: &Path) -> io::Result<()> {
    let owner = fs::metadata(data_dir)?;
    if !rustix::process::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }
    change(path, &owner, DEPTH_MAX)
}

/// A folder comes after its content, so that its new owner cannot replace anything in it meanwhile.
fn change(path: &Path, owner: &fs::Metadata, depth: usize) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() && depth > 0 {
        for entry in fs::read_dir(path)? {
            change(&entry?.path(), owner, depth - 1)?;
        }
    }
    if found.uid() == 0 { lchown(path, Some(owner.uid()), Some(owner.gid())) } else { Ok(()) }
}
