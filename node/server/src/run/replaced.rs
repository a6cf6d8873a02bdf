//! A member whose cluster was replaced by another one stops, and never serves its data again.
//!
//! [`meridian_raft::replacement`] explains how it learns this. The file `replaced` in the data directory remembers it.
//! Otherwise the member would serve clients after each restart until it reaches the new cluster. With `--join`, its next start sets
//! its files aside and joins the new cluster; without, it does not start again.

use std::path::Path;
use std::{fs, io};

use meridian_member::directory::{Directory, exchange};
use meridian_member::settings::Settings;
use meridian_private_file as private_file;

use crate::run::Failure;

/// The file with the name of the new cluster.
const FILE: &str = "replaced";

/// The file with the peer URLs of the lost cluster, one on each line. The new cluster has at least one of them.
const PEERS: &str = "former-peers";

/// Keeps the peer URLs of the lost cluster for the next start. Blocks.
pub fn remember_peers(data_dir: &Path, urls: &[String]) {
    if let Err(error) = private_file::replace(&data_dir.join(PEERS), urls.join("\n").as_bytes()) {
        tracing::warn!(%error, "could not remember the members of the lost cluster; only those in `join` are asked");
    }
}

/// The URLs of [`remember_peers`]; empty if this member has had no cluster before. Blocks.
pub fn former_peers(data_dir: &Path) -> Vec<String> {
    let text = fs::read_to_string(data_dir.join(PEERS)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Reports the entries up to `logged` that the new cluster lacks. It has those up to `kept`, if
/// that is known. `meridian status` repeats the report while the old files exist. Blocks.
pub fn report_missing_writes(data_dir: &Path, logged: u64, kept: Option<u64>) {
    let description = match kept {
        Some(kept) if logged <= kept => return,
        Some(kept) => format!(
            "the recovered cluster lacks the log entries {} to {logged} of the old one, which may be acknowledged writes",
            kept + 1
        ),
        None => format!(
            "the old cluster reached log entry {logged}; if `meridian recover` named an earlier one, acknowledged writes may be missing"
        ),
    };
    tracing::error!("{description}");
    if let Err(error) = exchange::note_missing_writes(data_dir, &description) {
        tracing::warn!(%error, "could not note the missing writes in the data directory");
    }
}

/// The cluster that has replaced that of a data directory, for people. Blocks.
pub fn successor(data_dir: &Path) -> Result<Option<String>, Failure> {
    let path = data_dir.join(FILE);
    match fs::read_to_string(&path) {
        Ok(by) => Ok(Some(by)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::Directory(format!("reading {}: {error}", path.display()))),
    }
}

/// If the cluster of this data directory was replaced, makes the directory new, or fails if the member cannot join. Blocks.
pub fn check(directory: &Directory, settings: &Settings) -> Result<(), Failure> {
    let Some(by) = successor(directory.path())? else {
        return Ok(());
    };
    if settings.cluster.join.is_empty() {
        return Err(failure(&directory.path().join(FILE), &by));
    }
    let peers = former_peers(directory.path());
    let files = exchange::set_aside(directory, settings)?;
    remember_peers(directory.path(), &peers);
    tracing::warn!(
        files = %files.display(),
        "the cluster of this member was replaced by {by}; it keeps its old files, and joins the new cluster"
    );
    Ok(())
}

/// Remembers that a cluster has replaced that of this member, and returns why this member stops. Blocks.
pub fn remember(data_dir: &Path, settings: &Settings, cluster: u64, epoch: u64) -> Failure {
    let path = data_dir.join(FILE);
    let by = format!("cluster {cluster:x} in epoch {epoch}");
    if let Err(error) = private_file::replace(&path, by.as_bytes()) {
        tracing::warn!(%error, "could not remember that the cluster was replaced; the next start finds it out again");
    }
    if settings.cluster.join.is_empty() {
        return failure(&path, &by);
    }
    // After this exit code, systemd starts the member again.
    Failure::Start(format!(
        "the cluster of this member was lost and replaced by {by}. Its next start keeps its old files, and joins the new cluster"
    ))
}

fn failure(path: &Path, by: &str) -> Failure {
    Failure::Expelled(format!(
        "the cluster of this member was lost and replaced by {by}, so it serves no clients any more. To use this host again, start \
         it with the peer URLs of the new cluster in --join. If the old cluster is the right one, stop the \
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
        let (directory, settings) = (Directory::open(dir.path()).unwrap(), Settings::default());
        assert!(check(&directory, &settings).is_ok());
        let first = remember(dir.path(), &settings, 0xab, 3);
        assert_eq!(first.code(), 5);
        let again = check(&directory, &settings).unwrap_err();
        assert_eq!(again.to_string(), first.to_string());
        assert!(again.to_string().contains("cluster ab in epoch 3"));
        fs::remove_file(dir.path().join(FILE)).unwrap();
        assert!(check(&directory, &settings).is_ok());
    }
}
