//! A copy of the data of a cluster: a state, and the log entries after it. Reading it changes nothing.
//!
//! ```text
//!   data directory   the newest intact state, of the version store or a snapshot, and all entries that the member has flushed, also uncommitted ones
//!   backup           a snapshot without entries, also one in etcd's format
//!   archive          a full backup, and all committed entries after it: see [`super::archived`]
//! ```
//!
//! Everything is verified, by the same code as at the start of a member, and [`ClusterCopy::problem`]
//! says what is missing.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use meridian_archive::{Lineage, Origin};
use meridian_cli::failure::Failure;
use meridian_domain::epoch::Epoch;
use meridian_domain::revision::LogId;
use meridian_member::directory::{Directory, Identity};
use meridian_member::keyring::stopped::unlock;
use meridian_raft::offline::{self, Summary};
use meridian_server::run::recovery::missing_data;
use meridian_storage::audit::{Parts, parts_dir};
use meridian_storage::disk::ReadOnlyDisk;
use meridian_storage::fault::Fault;
use meridian_storage::history::{self, History};
use meridian_storage::import;
use meridian_storage::machine::{self, Machine, epoch_of, membership_of};
use meridian_storage::row::Rows;
use meridian_storage::seal::Seal;
use meridian_storage::snapshot::{self, SnapshotRows};
use meridian_storage::stored_state::{self, Newest, SnapshotDirectory};
use meridian_storage::wal::offline::OfflineLog;
use zeroize::Zeroizing;

use super::general;
use crate::archive::{Source, replay};
use crate::audit_parts::{self, NewParts};
use crate::new_cluster::{NewCluster, epoch_of_revision};
use crate::snapshot::etcd;
use crate::source_settings::SourceSettings;

/// An opened copy. The data directory of a member stays locked until it is dropped.
pub(super) struct ClusterCopy {
    pub path: PathBuf,
    /// The member of a data directory; `None` for a backup and an archive.
    pub member: Option<Identity>,
    pub cluster: u64,
    pub epoch: u64,
    /// The last entry.
    pub last: LogId,
    /// The latest time of a write, in milliseconds since 1970-01-01T00:00:00Z; zero if there is none.
    pub last_write_ms: u64,
    /// The last membership, as Raft encodes it.
    pub membership: Bytes,
    /// Why writes may be missing that the member had acknowledged.
    pub problem: Option<String>,
    /// The damaged files that were not needed.
    pub damage: Vec<String>,
    /// The properties of a file in etcd's format, which names no cluster, entry or time.
    pub etcd: Option<import::Inspection>,
    pub data: Data,
    /// The lock of a data directory, unless the caller holds it.
    #[expect(dead_code, reason = "held for its lock")]
    pub directory: Option<Directory>,
}

/// Where the data of a copy is.
pub(super) enum Data {
    Files {
        state: Option<Box<dyn Rows>>,
        /// The log, if it has entries after the state.
        log: Option<Box<OfflineLog>>,
        audit_parts: Parts,
    },
    Archive(Box<Source>),
}

/// A state that was verified.
struct State {
    rows: Box<dyn Rows>,
    membership: Option<Bytes>,
    last_write_ms: u64,
}

impl State {
    fn of_snapshot(rows: SnapshotRows) -> Self {
        Self {
            membership: rows.membership(),
            last_write_ms: rows.last_write_ms(),
            rows: Box::new(rows),
        }
    }

    fn of_history(mut rows: Box<dyn Rows>) -> Result<Self, Fault> {
        let mut last_write_ms = 0;
        rows.versions(&mut |_, version| {
            last_write_ms = version.stamp_ms.max(last_write_ms);
            Ok(())
        })?;
        Ok(Self { membership: membership_of(&rows.facts()?)?, last_write_ms, rows })
    }
}

/// Opens the data directory of a stopped member. If it is encrypted, `key_file` opens it (empty: the file beside it), or a
/// passphrase or shares that `ask` returns.
pub(super) fn open_data_dir(
    path: &Path,
    key_file: &str,
    ask: &mut dyn FnMut(&str) -> Option<Zeroizing<String>>,
) -> Result<ClusterCopy, Failure> {
    if !path.is_dir() {
        let text = format!("directory {} does not exist", path.display());
        return Err(Failure::not_found(text));
    }
    let mut directory = Directory::open_stopped(path).map_err(|error| general(&error))?;
    let identity = directory.identity().map_err(|error| general(&error))?;
    let Some((identity, ids)) = identity.and_then(|found| found.ids().map(|ids| (found, ids)))
    else {
        let text = format!("{} is not the data directory of a member", path.display());
        return Err(Failure::general(text));
    };
    unlock(&mut directory, ids, key_file, ask).map_err(|error| {
        Failure::general(format!(
            "{error}; name the key file of the member with --encryption-key-file"
        ))
    })?;
    let opened = read_unlocked(&directory, identity, ids.cluster)?;
    Ok(ClusterCopy { directory: Some(directory), ..opened })
}

/// Reads a data directory whose keys are open. The caller keeps it locked.
pub(super) fn read_unlocked(
    directory: &Directory,
    identity: Identity,
    cluster: u64,
) -> Result<ClusterCopy, Failure> {
    let missing = missing_data(directory.path());
    let missing = missing.map_err(|error| Failure::io("cannot read the data", &error))?;
    let opened = read_data_dir(directory, cluster).map_err(|fault| general(&fault))?;
    Ok(ClusterCopy {
        problem: missing.map(str::to_owned).or(opened.problem),
        member: Some(identity),
        ..opened
    })
}

/// Opens a file of `meridian snapshot save`.
pub(super) fn open_backup(path: &Path) -> Result<ClusterCopy, Failure> {
    let disk = ReadOnlyDisk::new();
    let failed = |fault: Fault| {
        if fault.is_not_found() {
            Failure::not_found(format!("file {} does not exist", path.display()))
        } else {
            Failure::general(fault.to_string())
        }
    };
    if import::is_etcd(&disk, path).map_err(failed)? {
        let text = format!("{} is a snapshot of etcd, and cannot be compared", path.display());
        let hint = "to restore it, use `meridian recover --snapshot`";
        return Err(Failure::general(text).hint(hint));
    }
    let rows = snapshot::open(&disk, path).map_err(failed)?;
    let cluster = rows.cluster();
    let parts = audit_parts::beside(path).map_err(failed)?;
    assemble(path, cluster, Some(State::of_snapshot(rows)), None, parts).map_err(failed)
}

/// Opens a file of `meridian snapshot save` or `etcdctl snapshot save`.
pub(super) fn open_snapshot(path: &Path, skip_hash_check: bool) -> Result<ClusterCopy, Failure> {
    let Some(inspection) = etcd::inspect(path)? else {
        return open_backup(path);
    };
    etcd::check_hash(path, inspection.checksum, skip_hash_check)?;
    etcd::warn(path, &inspection);

    let rows = import::open(&ReadOnlyDisk::new(), path).map_err(|fault| general(&fault))?;
    Ok(ClusterCopy {
        path: path.to_owned(),
        member: None,
        cluster: 0,
        epoch: epoch_of_revision(inspection.revision),
        last: rows.applied(),
        last_write_ms: 0,
        membership: Bytes::new(),
        problem: None,
        damage: vec![],
        etcd: Some(inspection),
        data: Data::Files { state: Some(Box::new(rows)), log: None, audit_parts: Parts::default() },
        directory: None,
    })
}

fn read_data_dir(directory: &Directory, cluster: u64) -> Result<ClusterCopy, Fault> {
    let disk = ReadOnlyDisk::new();
    let mut damage = vec![];
    let history =
        History::read_stopped(Arc::new(disk.clone()), &directory.history(), directory.seal());
    let history = history.unwrap_or_else(|fault| {
        damage.push(fault.to_string());
        None
    });
    let (decrypting, path) = (directory.disk(disk.clone()), directory.snapshots());
    let snapshots = SnapshotDirectory { disk: &*decrypting, path: &path };
    let Newest { source, damaged } =
        stored_state::newest(history, snapshots, LogId::default(), State::of_history)?;
    damage.extend(damaged.iter().map(|(_, fault)| fault.to_string()));
    let state = source.map(|source| match source {
        stored_state::Source::History(state) => state,
        stored_state::Source::Snapshot(rows) => State::of_snapshot(rows),
    });
    let applied = state.as_ref().map(|state| state.rows.applied()).unwrap_or_default();
    let log = match OfflineLog::open(&disk, directory.seal(), &directory.wal(), applied) {
        Err(fault) if fault.is_not_found() => None,
        log => log?,
    };
    let mut problem = match &log {
        None => Some("the log is missing".to_owned()),
        Some(log) => log.loss().map(|loss| loss.to_string()),
    };
    if let Some(problem) = &mut problem {
        // With an intact state, less of the log would be needed.
        damage.drain(..).for_each(|damage| *problem = format!("{problem}; {damage}"));
    } else if let Some(first) = log.as_ref().and_then(|log| log.report().damage.first()) {
        damage.push(format!(
            "{} is damaged at byte {}: {}",
            first.path.display(),
            first.offset,
            first.what
        ));
    }
    let log = log.filter(|log| log.last() != applied);
    let parts = Parts::open(decrypting, parts_dir(&path))?;
    let copy = assemble(directory.path(), cluster, state, log, parts).map_err(|fault| {
        match (fault, &problem) {
            (Fault::Inconsistent { what }, Some(problem)) => {
                Fault::Inconsistent { what: format!("{what}: {problem}") }
            }
            (fault, _) => fault,
        }
    })?;
    Ok(ClusterCopy { problem, damage, ..copy })
}

/// Makes a copy of a state and a log that continues it, or begins with the first entry.
fn assemble(
    path: &Path,
    cluster: u64,
    state: Option<State>,
    log: Option<OfflineLog>,
    audit_parts: Parts,
) -> Result<ClusterCopy, Fault> {
    let (mut rows, before, written_ms) = match state {
        Some(State { rows, membership, last_write_ms }) => (Some(rows), membership, last_write_ms),
        None => (None, None, 0),
    };
    let state = rows.as_ref().map(|rows| rows.applied()).unwrap_or_default();
    let epoch = match &mut rows {
        Some(rows) => epoch_of(&rows.facts()?)?,
        None => Epoch::default(),
    };
    let entries = match &log {
        Some(log) => offline::summarize(log, state)?,
        None => Summary::default(),
    };
    let Some(membership) = entries.membership.or(before) else {
        let what = format!("{} contains no intact data of a cluster", path.display());
        return Err(Fault::Inconsistent { what });
    };
    Ok(ClusterCopy {
        path: path.to_owned(),
        member: None,
        cluster,
        epoch: epoch.number,
        last: log.as_ref().map_or(state, OfflineLog::last),
        last_write_ms: written_ms.max(entries.last_write_ms),
        membership,
        problem: None,
        damage: vec![],
        etcd: None,
        data: Data::Files { state: rows, log: log.map(Box::new), audit_parts },
        directory: None,
    })
}

impl ClusterCopy {
    /// Whether its cluster is muted, given the value of its row of activations. False for an
    /// archive, which a cluster writes only after its activation.
    pub(super) fn is_muted(&mut self, activated: Option<&[u8]>) -> Result<bool, Fault> {
        let Data::Files { state: Some(rows), .. } = &mut self.data else { return Ok(false) };
        Ok(epoch_of(&rows.facts()?)?.is_muted(activated))
    }

    /// The name of the archive of its cluster.
    pub(super) fn lineage(&self) -> Lineage {
        Lineage { cluster: self.cluster, epoch: self.epoch }
    }

    /// The origin of a cluster that begins with this copy.
    pub(super) fn origin(&self, is_copy: bool) -> Origin {
        Origin::new(self.lineage(), self.last, is_copy)
    }

    /// Whether the copy lacks an entry that is known to be committed.
    pub(super) fn lacks(&self, committed: LogId) -> bool {
        if self.last.index < committed.index {
            return true;
        }
        // A state contains committed entries only.
        matches!(&self.data, Data::Files { log: Some(log), .. } if log.state().index < committed.index && !log.contains(committed))
    }

    pub(super) fn is_archive(&self) -> bool {
        matches!(self.data, Data::Archive(_))
    }

    /// Writes the state of the new cluster into a directory. Returns what its members need besides. `scratch` is as for
    /// [`ClusterCopy::load`].
    pub(super) fn write(
        &mut self,
        new: &NewCluster,
        directory: &Directory,
        scratch: &Path,
    ) -> Result<SourceSettings, Failure> {
        let written = if let Data::Files { state: Some(rows), log: None, .. } = &mut self.data {
            new.write_rows(&mut **rows, directory)
        } else {
            let (machine, history) = self.load(scratch, &directory.seal())?;
            new.write_machine(&machine, &history, directory)
        };
        written.map_err(|fault| general(&fault))
    }

    /// Applies all entries to the state. Its version store is in `scratch`, which the caller removes.
    pub(super) fn load(
        &mut self,
        scratch: &Path,
        seal: &Arc<dyn Seal>,
    ) -> Result<(Machine, History), Failure> {
        match &mut self.data {
            Data::Files { state, log, .. } => {
                load_files(state.as_mut(), log.as_deref(), scratch, seal)
                    .map_err(|fault| general(&fault))
            }
            Data::Archive(source) => {
                let replayed = replay(source, scratch, seal)?;
                self.membership = replayed.machine.membership().unwrap_or_default();
                Ok((replayed.machine, replayed.history))
            }
        }
    }
}

/// Gives the new member in `directory` the parts of its audit trails. The most recent copy may lack
/// some, so those of the same cluster among `others` fill its gaps.
pub(super) fn copy_audit_parts<'a>(
    best: &'a ClusterCopy,
    others: impl IntoIterator<Item = &'a ClusterCopy>,
    directory: &Directory,
) -> Result<(), Failure> {
    let parts = NewParts::of(directory)?;
    let others = others.into_iter().filter(|it| it.lineage() == best.lineage());
    for copy in std::iter::once(best).chain(others) {
        match &copy.data {
            Data::Files { audit_parts, .. } => {
                if copy.path.is_file() {
                    parts.extract(&copy.path)?;
                }
                parts.copy_from(audit_parts)?;
            }
            Data::Archive(source) => parts.download(source)?,
        }
    }
    parts.warn();
    Ok(())
}

fn load_files(
    state: Option<&mut Box<dyn Rows>>,
    log: Option<&OfflineLog>,
    scratch: &Path,
    seal: &Arc<dyn Seal>,
) -> Result<(Machine, History), Fault> {
    let (history, _) = History::open(scratch, history::Settings::temporary(), Arc::clone(seal))?;
    let settings = machine::Settings::default();
    let mut machine = match state {
        Some(rows) => {
            history.reset(&mut **rows)?;
            Machine::load(&mut **rows, history.clone(), settings)?
        }
        None => Machine::new(history.clone(), settings),
    };
    if let Some(log) = log {
        offline::replay(log, &mut machine)?;
    }
    Ok((machine, history))
}
