//! Restoring the state of a cluster at a point.
//!
//! ```text
//!   full backup --> machine <-- entries after it, up to the target
//!                     |
//!                     '-- state hash, compared with every one that the cluster recorded
//! ```
//!
//! The machine is that of a member, but nothing else of a member runs: no network, no background work. Entries are
//! downloaded and decrypted while earlier ones are applied.

use std::path::Path;
use std::sync::Arc;

use meridian_archive::ArchiveError;
use meridian_archive::full::{Full, download};
use meridian_archive::log::{Entries, LogReader, Point, Until, first_entry};
use meridian_cli::archive::TenantRevision;
use meridian_cli::failure::Failure;
use meridian_cli::out::size;
use meridian_cli::recover::time;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::revision::{LogId, Revision};
use meridian_raft::offline;
use meridian_storage::disk::{Disk, EncryptedDisk, OsDisk};
use meridian_storage::fault::Fault;
use meridian_storage::history::{self, History};
use meridian_storage::machine::{self, Machine};
use meridian_storage::seal::Seal;
use meridian_storage::snapshot::{self, SnapshotFile};
use meridian_storage::store::Digest;
use tokio::sync::mpsc;

use super::{Source, Target, block_on, failure};

/// The number of segments that are read ahead. They have up to about 1 MiB each, or 8 MiB before version 0.5.0.
const SEGMENTS_AHEAD: usize = 4;

/// How many keys are checked for compacted versions after each segment.
const RECLAIM_KEYS: usize = 10_000;

/// A restored state.
pub(crate) struct Replayed {
    pub machine: Machine,
    /// The older versions of the machine.
    pub history: History,
    /// The full backup with which the restore began.
    pub full: Point,
    /// The last entry that the state contains.
    pub last: Point,
    /// The index of the next archived entry and the time by which it was committed; `None` if there is none.
    pub next: Option<(u64, u64)>,
    /// The number of state hashes that were compared.
    pub hashes: u64,
    /// Why a newer full backup was not used. Nothing is missing: the log continues the older one, too.
    pub damage: Option<String>,
}

/// A downloaded full backup, with which a restore begins.
struct Base<'a> {
    full: &'a Full,
    file: SnapshotFile,
    damage: Option<String>,
}

/// Restores the state at the point of `source`. `scratch` is created, and its files are encrypted with `seal`; the caller removes
/// it after the machine.
pub(crate) fn replay(
    source: &Source,
    scratch: &Path,
    seal: &Arc<dyn Seal>,
) -> Result<Replayed, Failure> {
    let target = &source.target;
    block_on(|| async {
        let base = download_base(source, target, scratch, seal).await?;
        let damage = base.damage.clone();
        let replayed = replay_after(base, source, target, scratch, seal).await;
        replayed.map_err(|failure| match &damage {
            Some(damage) => failure.within(damage),
            None => failure,
        })
    })
}

/// Applies the log to a full backup.
async fn replay_after(
    base: Base<'_>,
    source: &Source,
    target: &Target,
    scratch: &Path,
    seal: &Arc<dyn Seal>,
) -> Result<Replayed, Failure> {
    let Base { full, file, damage } = base;
    let (machine, history) = load(source, full, &file, scratch, seal)?;
    let mut run = Run {
        machine,
        target,
        last: full.point(),
        next: None,
        hashes: 1,
        tenant: None,
        is_done: false,
    };
    run.is_done = run.is_reached();
    let (archive, start) = (&source.archive, full.manifest.applied.index);
    let anchor = full.manifest.log.tail();
    let chained = anchor.last.index;
    // A segment may continue behind an index or a revision, so these are found here.
    let until = match target {
        Target::Time(time_ms) => Until::Time(*time_ms),
        _ => Until::Newest,
    };
    let log = LogReader::open(archive, start, anchor, until).await;
    let log = log.map_err(|error| failure(&error))?;
    let (sender, mut segments) = mpsc::channel(SEGMENTS_AHEAD);
    let reading = tokio::spawn(read(log, sender));
    let mut verified = start;
    // A full backup is complete by itself: retention may have deleted the log after it. Entries are the archived ones only if the
    // chain was verified up to the end that the backup states.
    let is_valid = |last: Point, verified| last.log_id.index == start || verified >= chained;
    while let Some(segment) = segments.recv().await {
        run.apply(&segment)?;
        verified = segment.entries.last().map_or(verified, |entry| entry.log_id.index);
        if run.is_done && run.next.is_some() && is_valid(run.last, verified) {
            break;
        }
    }
    drop(segments);
    match reading.await.unwrap_or(Err(ArchiveError::Interrupted)) {
        Ok(beyond) => {
            let next = beyond.map(|beyond| (run.last.log_id.index + 1, beyond.time_ms));
            run.next = run.next.or(next);
        }
        // Entries after a complete state are not needed.
        Err(_) if run.is_done && is_valid(run.last, verified) => {}
        Err(error) => {
            let last = if is_valid(run.last, verified) { run.last } else { full.point() };
            return Err(log_failure(source, full, last, &error).await);
        }
    }
    let replayed = run.finish(full.point(), history)?;
    Ok(Replayed { damage, ..replayed })
}

/// The failure if the log after the full backup `base` can be read only up to `last`.
pub(super) async fn log_failure(
    source: &Source,
    base: &Full,
    last: Point,
    error: &ArchiveError,
) -> Failure {
    if !is_damage(error) {
        return failure(error);
    }
    if let Some(expired) = before_retention(source, base, error).await {
        return expired;
    }
    failure(error).hint(format!(
        "restore the object from another copy or version of the storage, and repeat the command\notherwise use \
         `--index {}`, which restores the state before it, of {}",
        last.log_id.index,
        time(last.time_ms)
    ))
}

/// The failure for a point between two full backups whose log has expired. Retention deletes the log from its beginning up to a full
/// backup; anything else that is missing is damage.
async fn before_retention(source: &Source, base: &Full, error: &ArchiveError) -> Option<Failure> {
    let ArchiveError::Missing { from, .. } = error else { return None };
    let begins = first_entry(&source.archive).await.ok()?.filter(|begins| begins > from)?;
    let mut fulls = source.catalog.fulls.iter().map(Full::point);
    let next = fulls.find(|full| full.log_id.index >= begins - 1)?;
    let earlier = base.point();
    let text = format!(
        "this point is before the retention of the log: only full backups are kept before {next}"
    );
    Some(Failure::general(text).hint(format!(
        "restore a later point, or the full backup before this one, of {}, with `--index {}`",
        time(earlier.time_ms),
        earlier.log_id.index
    )))
}

/// Whether an object is damaged or missing.
fn is_damage(error: &ArchiveError) -> bool {
    matches!(error, ArchiveError::Damaged { .. } | ArchiveError::Missing { .. })
}

/// Passes the segments of a log on. Returns the first point behind its end.
async fn read(
    mut log: LogReader,
    segments: mpsc::Sender<Entries>,
) -> Result<Option<Point>, ArchiveError> {
    while let Some(segment) = log.next().await? {
        if segments.send(segment).await.is_err() {
            break;
        }
    }
    Ok(log.beyond())
}

/// The full backup with which a restore begins.
fn base<'a>(source: &'a Source, target: &Target) -> Result<&'a Full, Failure> {
    let catalog = &source.catalog;
    let found = match target {
        Target::Revision(TenantRevision { tenant, revision }) => {
            let found = catalog.base_of_revision(source.archive.keys(), tenant, *revision);
            found.or_else(|error| before_creation(source, tenant)?.ok_or(error))
        }
        _ => catalog.base(target.until()),
    };
    found.map_err(|error| failure(&error))
}

/// The last full backup before a tenant was created. The tenant's first revisions are only in the
/// log after it.
fn before_creation<'a>(source: &'a Source, tenant: &str) -> Result<Option<&'a Full>, ArchiveError> {
    let mut before = None;
    for full in &source.catalog.fulls {
        let contents = full.contents(source.archive.keys())?;
        if contents.tenants.iter().any(|found| found.name == tenant) {
            break;
        }
        before = Some(full);
    }
    Ok(before)
}

/// Downloads the full backup with which a restore begins. If it is damaged, an older one takes its place.
async fn download_base<'a>(
    source: &'a Source,
    target: &Target,
    scratch: &Path,
    seal: &Arc<dyn Seal>,
) -> Result<Base<'a>, Failure> {
    let disk: Arc<dyn Disk> =
        Arc::new(EncryptedDisk::new(Arc::new(OsDisk::new()), Arc::clone(seal)));
    disk.create_dir_all(scratch).map_err(fault)?;
    let last = base(source, target)?.manifest.applied.index;
    let fulls = source.catalog.fulls.iter().rev();
    let mut damage = None;
    for full in fulls.filter(|full| full.manifest.applied.index <= last) {
        check_space(disk.as_ref(), full, scratch)?;
        let dir = scratch.join("full");
        match download(&source.archive, full, Arc::clone(&disk), dir).await {
            Ok(file) => return Ok(Base { full, file, damage }),
            Err(error @ ArchiveError::Damaged { .. }) => {
                damage.get_or_insert(error.to_string());
            }
            Err(error) => return Err(failure(&error)),
        }
    }
    Err(Failure::general(damage.unwrap_or_default()))
}

/// Loads a full backup into a machine, and deletes its file.
fn load(
    source: &Source,
    full: &Full,
    file: &SnapshotFile,
    scratch: &Path,
    seal: &Arc<dyn Seal>,
) -> Result<(Machine, History), Failure> {
    let disk = EncryptedDisk::new(Arc::new(OsDisk::new()), Arc::clone(seal));
    let contents = full.contents(source.archive.keys());
    let contents = contents.map_err(|error| failure(&error))?;
    let (history, _) =
        History::open(&scratch.join("history"), history::Settings::temporary(), Arc::clone(seal))
            .map_err(fault)?;
    let mut rows = snapshot::open(&disk, &file.path).map_err(fault)?;
    history.reset(&mut rows).map_err(fault)?;
    let machine = Machine::load(&mut rows, history.clone(), machine::Settings::default());
    let machine = machine.map_err(fault)?;
    let stated = Digest { applied: full.manifest.applied, hash: contents.state_hash };
    compare(&machine, stated)?;
    // The state is in the version store now.
    disk.remove(&file.path).map_err(fault)?;
    Ok((machine, history))
}

/// Fails before anything is downloaded if the disk is too small, and says how much space is needed.
fn check_space(disk: &dyn Disk, full: &Full, scratch: &Path) -> Result<(), Failure> {
    let parts = full.manifest.parts.iter().map(|part| part.content_bytes);
    let content = parts.fold(0, u64::saturating_add);
    let (available, needed) =
        match snapshot::check_space(disk, scratch, content, history::RESERVE_BYTES) {
            Err(Fault::DiskFull { available, reserve, .. }) => (available, reserve),
            checked => return checked.map_err(fault),
        };
    let text = format!(
        "the disk of {} has {} of free space, but the restore needs {}",
        scratch.display(),
        size(available),
        size(needed)
    );
    Err(Failure::general(text).hint("use a directory on another disk"))
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn fault(fault: Fault) -> Failure {
    Failure::general(fault.to_string())
}

/// Compares the state with a hash that the cluster recorded.
fn compare(machine: &Machine, stated: Digest) -> Result<(), Failure> {
    let digest = machine.digest();
    if digest == stated {
        return Ok(());
    }
    let text = format!(
        "the state after entry {} has the hash {:016x}, but the cluster recorded {:016x} after entry {}",
        digest.applied, digest.hash, stated.hash, stated.applied
    );
    Err(Failure::general(text).hint(
        "this version of Meridian computes another state than the cluster: use the version that the cluster had, or \
         restore a point before this entry",
    ))
}

/// A restore that is running.
struct Run<'a> {
    machine: Machine,
    target: &'a Target,
    last: Point,
    next: Option<(u64, u64)>,
    hashes: u64,
    /// The tenant of the target, once it exists.
    tenant: Option<TenantId>,
    /// Whether the state is that of the target. Further entries are read to verify the chain, but not applied.
    is_done: bool,
}

impl Run<'_> {
    fn apply(&mut self, segment: &Entries) -> Result<(), Failure> {
        for entry in &segment.entries {
            if self.is_done {
                let next = (entry.log_id.index, segment.time_ms);
                self.next.get_or_insert(next);
                break;
            }
            let before = self.revision_of_target();
            offline::apply(entry, &mut self.machine).map_err(fault)?;
            self.check_not_skipped(before)?;
            self.last = Point { log_id: entry.log_id, time_ms: segment.time_ms };
            let digests = segment.digests.iter();
            for stated in digests.filter(|stated| stated.applied == entry.log_id) {
                compare(&self.machine, *stated)?;
                self.hashes += 1;
            }
            self.is_done = self.is_reached();
        }
        self.machine.publish();
        self.machine.reclaim(RECLAIM_KEYS);
        Ok(())
    }

    /// Whether the state is that of an index or a revision. The reader ends at the others.
    fn is_reached(&mut self) -> bool {
        match self.target {
            Target::Newest | Target::Time(_) => false,
            Target::Index(index) => self.last.log_id.index >= *index,
            Target::Revision(TenantRevision { tenant, revision }) => {
                let current = self.revision(tenant);
                current.is_some_and(|current| current >= *revision)
            }
        }
    }

    /// The current revision of the target's tenant, if the target is a revision.
    fn revision_of_target(&mut self) -> Option<Revision> {
        let Target::Revision(TenantRevision { tenant, .. }) = self.target else { return None };
        self.revision(tenant)
    }

    /// Fails if the last entry has passed the target. Scheduled changes that were due together share an entry, as do the
    /// revisions of a large swap.
    fn check_not_skipped(&mut self, before: Option<Revision>) -> Result<(), Failure> {
        let Target::Revision(TenantRevision { tenant, revision }) = self.target else {
            return Ok(());
        };
        let Some((before, after)) = before.zip(self.revision(tenant)) else { return Ok(()) };
        if after <= *revision {
            return Ok(());
        }
        let text = format!(
            "revision {revision} of tenant {tenant} cannot be restored: one entry of the log went from revision {before} to {after}"
        );
        Err(Failure::general(text).hint(format!("restore revision {before} or {after}")))
    }

    /// The current revision of a tenant. Entries are published once per segment, so readers do not see it yet.
    fn revision(&mut self, tenant: &str) -> Option<Revision> {
        // A deleted tenant may have been created again, with another id.
        let known = self.tenant.filter(|id| self.machine.revision(*id).is_some());
        self.tenant = known.or_else(|| self.machine.find_tenant(&TenantName::new(tenant).ok()?));
        self.machine.revision(self.tenant?)
    }

    fn finish(self, full: Point, history: History) -> Result<Replayed, Failure> {
        let LogId { index: last, .. } = self.last.log_id;
        let missing = match self.target {
            Target::Index(index) if !self.is_done => Some(format!("log index {index}")),
            Target::Revision(TenantRevision { tenant, revision }) if !self.is_done => {
                Some(format!("revision {revision} of tenant {tenant}"))
            }
            _ => None,
        };
        if let Some(missing) = missing {
            let text = format!("the archive ends with log index {last}, before {missing}");
            return Err(Failure::general(text).hint("omit the option to restore the newest point"));
        }
        Ok(Replayed {
            machine: self.machine,
            history,
            full,
            last: self.last,
            next: self.next,
            hashes: self.hashes,
            damage: None,
        })
    }
}
