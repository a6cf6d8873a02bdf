//! A member whose cluster was replaced by another one stops, and does not start again.
//!
//! [`meridian_raft::replacement`] explains how it learns this. The file `replaced` in the data directory remembers it.
//! Otherwise the member would serve clients after each restart until it reaches the new cluster.

use std::fs;
use std::io;
use std::path::Path;

use meridian_private_file as private_file;

use crate::run::Failure;

/// The file with the name of the new cluster.
const FILE: &str = "replaced";

/// Fails if the cluster of this data directory was replaced. Blocks.
pub fn check(data_dir: &Path) -> Result<(), Failure> {
    let path = data_dir.join(FILE);
    match fs::read_to_string(&path) {
        Ok(by) => Err(failure(&path, &by)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => {
            let text = format!("reading {}: {error}", path.display());
            Err(Failure::Directory(text))
        }
    }
}

/// Remembers that a cluster has replaced that of this member, and returns why this member stops. Blocks.
pub fn remember(data_dir: &Path, cluster: u64, epoch: u64) -> Failure {
    let path = data_dir.join(FILE);
    let by = format!("cluster {cluster:x} in epoch {epoch}");
    if let Err(error) = private_file::replace(&path, by.as_bytes()) {
        tracing::warn!(%error, "could not remember that the cluster was replaced; the next start finds it out again");
    }
    failure(&path, &by)
}

fn failure(path: &Path, by: &str) -> Failure {
    Failure::Expelled(format!(
        "the cluster of this member was lost and replaced by {by}, so it serves no clients any more. To use this host again, add \
         the member to the new cluster and start it with an empty data directory. If the old cluster is the right one, stop the \
         other one, delete {} and start this member again",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_member_of_a_replaced_cluster_does_not_start_again() {
        let dir = tempfile::tempdir().unwrap();
        assert!(check(dir.path()).is_ok());
        let first = remember(dir.path(), 0xab, 3);
        assert_eq!(first.code(), 5);
        let again = check(dir.path()).unwrap_err();
        assert_eq!(again.to_string(), first.to_string());
        assert!(again.to_string().contains("cluster ab in epoch 3"));
        fs::remove_file(dir.path().join(FILE)).unwrap();
        assert!(check(dir.path()).is_ok());
    }
}
