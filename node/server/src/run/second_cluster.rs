//! A member of a cluster that was founded on the hosts of an earlier one stops, and keeps its data.
//!
//! [`meridian_raft::seniority`] explains how it learns this. A file remembers it, because the
//! earlier cluster stops calling once it has replaced the member. Both clusters may have writes that
//! somebody needs, so only an operator decides which one continues.

use std::path::Path;
use std::{fs, io};

use meridian_member::pipeline::{Phase, joining};
use meridian_private_file as private_file;
use meridian_raft::Start;

use crate::run::Failure;

/// The file with the id of the earlier cluster.
const FILE: &str = "second-cluster";

/// Fails if the member of this data directory has given way to an earlier cluster. Blocks.
pub fn check(data_dir: &Path) -> Result<(), Failure> {
    let path = data_dir.join(FILE);
    match fs::read_to_string(&path) {
        Ok(earlier) => Err(failure(data_dir, &earlier)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Failure::Directory(format!("reading {}: {error}", path.display()))),
    }
}

/// Remembers the earlier cluster, and returns why this member stops. Blocks.
pub fn remember(data_dir: &Path, earlier: u64) -> Failure {
    let earlier = format!("{earlier:x}");
    // A member that has never served has nothing to keep: see `unused`.
    if joining::phase_of(data_dir, &Start::Join, false) == Phase::Complete
        && let Err(error) = private_file::replace(&data_dir.join(FILE), earlier.as_bytes())
    {
        tracing::warn!(%error, "could not remember the earlier cluster; the next start may serve clients again");
    }
    failure(data_dir, &earlier)
}

fn failure(data_dir: &Path, earlier: &str) -> Failure {
    Failure::Expelled(format!(
        "this member belongs to a second cluster, founded on hosts of the earlier cluster {earlier}. \
         It serves no clients, and keeps its data. To join the earlier cluster, move all files out \
         of {}, and start it with the peer URLs of that cluster in --join. If the new cluster is the \
         right one, stop the members of the earlier one, delete {}, and start this member again",
        data_dir.display(),
        data_dir.join(FILE).display()
    ))
}
