//! A cluster without a network: a state machine, its log and its snapshots.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_archive::clock::find;
use meridian_archive::encryption::Identity;
use meridian_archive::full::{Source, download, upload};
use meridian_archive::log::{Batch, CommitTimes, LogReader, LogWriter, Progress, Until, Writer};
use meridian_archive::{Archive, ArchiveError, Catalog, Keys, Lineage, Store};
use meridian_audit::record::Origin;
use meridian_core::command::{AdminCommand, Command, Guards, Proposal};
use meridian_core::key::Space;
use meridian_core::kv::Put;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use meridian_core::stamp::Stamp;
use meridian_core::txn::{Op, Txn};
use meridian_record::proposal;
use meridian_storage::audit::Reference;
use meridian_storage::disk::{Disk, FaultyDisk};
use meridian_storage::history::{self, History};
use meridian_storage::machine::{Machine, Settings};
use meridian_storage::snapshot::{self, SnapshotFile};
use meridian_storage::store::Digest;
use meridian_storage::wal::{Entry, Kind};
use object_store::ObjectStore;

pub const LINEAGE: Lineage = Lineage { cluster: 0x7f3a, epoch: 0 };

/// The key pair of all tests.
pub const PRIVATE_KEY: &str =
    "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";

/// The bytes before the record of a write in the log: see `raft/src/type_config.rs`.
const ENVELOPE_BYTES: usize = 16;

const START_MS: u64 = 1_800_000_000_000;

pub fn keys() -> Keys {
    let identity: Identity = PRIVATE_KEY.parse().unwrap();
    Keys {
        recipients: vec![identity.recipient().clone()],
        identities: vec![identity],
        ..Keys::default()
    }
}

pub fn archive(objects: Arc<dyn ObjectStore>) -> Archive {
    Archive::new(Store::new(objects, ""), LINEAGE, keys())
}

pub fn writer(member: u64, appointment: u64) -> Writer {
    Writer { member, appointment }
}

pub struct Cluster {
    machine: Machine,
    /// Entry `i` has index `i + 1`.
    pub log: Vec<Entry>,
    /// The state hash after each entry.
    pub digests: Vec<Digest>,
    pub times: CommitTimes,
    pub now_ms: u64,
    /// By how much the clock of the leader is wrong.
    pub skew_ms: i64,
    pub disk: Arc<dyn Disk>,
}

impl Cluster {
    /// A cluster whose log has one blank entry.
    pub fn new() -> Self {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let mut cluster = Self {
            machine: Machine::new(history, Settings::default()),
            log: vec![],
            digests: vec![],
            times: CommitTimes::default(),
            now_ms: START_MS,
            skew_ms: 0,
            disk: Arc::new(FaultyDisk::new()),
        };
        let disk = Arc::clone(&cluster.disk);
        cluster.machine.store().audit_parts().attach(disk, "/audit-parts".into()).unwrap();
        cluster.commit(Kind::Blank, Bytes::new());
        cluster
    }

    /// Commits writes. A second passes after every fifth one.
    pub fn write(&mut self, count: usize) {
        for _ in 0..count {
            let number = self.log.len();
            let put = Put {
                space: Space::RAW,
                key: format!("key-{}", number % 17).into(),
                value: Some(format!("value-{number}").repeat(10).into()),
                lease: Some(0),
                prev_kv: false,
            };
            let record = proposal::encode(&Proposal {
                tenant: TenantId::DEFAULT,
                request_id: None,
                actor: "anonymous".into(),
                stamp: Stamp { unix_ms: 1 },
                guards: Guards::default(),
                command: Command::Txn(Txn::single(Op::Put(put))),
            });
            let payload = [&[0; ENVELOPE_BYTES], &record[..]].concat();
            self.commit(Kind::Normal, payload.into());
        }
    }

    pub fn administer(&mut self, command: AdminCommand) {
        let proposal = Proposal {
            tenant: TenantId::DEFAULT,
            request_id: None,
            actor: "anonymous".into(),
            stamp: Stamp { unix_ms: 1 },
            guards: Guards::default(),
            command: Command::Admin(command),
        };
        let record = proposal::encode_with_origin(&proposal, &Origin::default());
        self.commit(Kind::Normal, [&[0; ENVELOPE_BYTES], &record[..]].concat().into());
    }

    /// Seals and prunes the trail of the tenant, as a member does in the background.
    pub fn seal(&mut self) -> Reference {
        let store = self.machine.store();
        let (parts, pin) = (store.audit_parts(), store.history().pin());
        let mut frozen = self.machine.freeze();
        frozen.seal(parts, &pin).unwrap();
        self.machine.release_sealed(&frozen);
        self.machine.publish();

        let reference = store.tenant(TenantId::DEFAULT).unwrap().audit().reference().unwrap();
        for id in parts.unpruned(&reference) {
            parts.prune(id, reference.oldest_body).unwrap();
        }
        reference
    }

    fn commit(&mut self, kind: Kind, payload: Bytes) {
        let index = self.log.len() as u64 + 1;
        // The leader changes now and then.
        let term = 1 + index / 40;
        let entry = Entry { log_id: LogId { term, index }, kind, payload };
        apply(&mut self.machine, &entry);
        self.digests.push(self.machine.digest());
        self.log.push(entry);
        if index.is_multiple_of(5) {
            self.now_ms += 1_000;
        }
        self.times.record(index, self.clock_ms());
    }

    fn clock_ms(&self) -> u64 {
        self.now_ms.saturating_add_signed(self.skew_ms)
    }

    /// The last entry.
    pub fn last(&self) -> u64 {
        self.log.len() as u64
    }

    /// Up to `max` entries after `index`, as batches.
    pub fn batches(&self, index: u64, max: usize) -> Vec<Batch> {
        let entries = self.log.iter().skip(index as usize).take(max).cloned();
        self.times.cut(entries.collect(), &self.digests)
    }

    /// Creates a snapshot of the current state.
    pub fn snapshot(&self) -> SnapshotFile {
        let pin = self.machine.store().history().pin();
        let (dir, frozen) = (Path::new("/snapshots"), self.machine.freeze());
        let disk = self.disk.as_ref();
        snapshot::write(disk, dir, LINEAGE.cluster, &frozen, &pin).unwrap()
    }

    /// Archives the whole log, in files of up to `max` entries.
    pub async fn archive_log(&self, log: &mut LogWriter, max: usize) -> Result<(), ArchiveError> {
        while log.tail().last.index < self.last() {
            let batches = self.batches(log.tail().last.index, max);
            let before = log.tail().last.index;
            let progress = log.append(batches).await?;
            assert!(progress == Progress::Overtaken || log.tail().last.index > before);
        }
        Ok(())
    }

    /// Archives a full backup of the current state.
    pub async fn archive_full(
        &self,
        archive: &Archive,
        log: &LogWriter,
    ) -> Result<u64, ArchiveError> {
        let source = Source {
            disk: Arc::clone(&self.disk),
            snapshot: self.snapshot(),
            audit_parts: self.machine.store().audit_parts().clone(),
            time_ms: log.tail().point().time_ms,
            created_ms: self.clock_ms(),
            origin: None,
            version: "0.1.0".into(),
            log: log.tail().clone(),
        };
        let full = upload(archive, source).await?;
        Ok(full.manifest.applied.index)
    }
}

/// Applies an entry as a member does.
pub fn apply(machine: &mut Machine, entry: &Entry) {
    match entry.kind {
        Kind::Blank => machine.advance(entry.log_id),
        Kind::Normal => drop(machine.apply(entry.log_id, &entry.payload.slice(ENVELOPE_BYTES..))),
        Kind::Membership => machine.set_membership(entry.log_id, entry.payload.clone()),
    }
    machine.publish();
    assert!(machine.fault().is_none());
}

/// Restores an archive into a new machine, comparing all state hashes on the way. Returns the last one.
pub async fn restore(archive: &Archive, until: Until) -> Result<Digest, ArchiveError> {
    restore_at(archive, until, u64::MAX).await
}

/// Restores an archive at the time `now_ms`.
pub async fn restore_at(
    archive: &Archive,
    until: Until,
    now_ms: u64,
) -> Result<Digest, ArchiveError> {
    let catalog = Catalog::load(archive).await?;
    let until = find(archive, &catalog, until, now_ms).await?;
    let full = catalog.base(until)?;
    let disk: Arc<dyn Disk> = Arc::new(FaultyDisk::new());
    let dir = Path::new("/restored").to_owned();
    let file = download(archive, full, Arc::clone(&disk), dir).await?;
    let mut rows = snapshot::open(disk.as_ref(), &file.path)?;
    let history = History::in_memory(history::Settings::default())?;
    history.reset(&mut rows)?;
    let mut machine = Machine::load(&mut rows, history, Settings::default())?;
    let contents = full.contents(archive.keys())?;
    assert_eq!(machine.digest().hash, contents.state_hash);
    let anchor = full.manifest.log.tail();
    let mut log = LogReader::open(archive, file.applied.index, anchor, until).await?;
    while let Some(found) = log.next().await? {
        for entry in &found.entries {
            apply(&mut machine, entry);
            let stated = found.digests.iter().find(|at| at.applied == entry.log_id);
            assert!(stated.is_none_or(|stated| *stated == machine.digest()));
        }
    }
    Ok(machine.digest())
}
