//! Writing snapshots: of a frozen machine and a pinned history, or of any rows.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};

use super::frame::{
    CHUNK_BYTES, FORMAT, FORMAT_WITHOUT_PARTS, FORMAT_WITHOUT_TRAILS, FrameWriter,
    Head as FileHead, Kind, has_prefixes,
};
use super::{PARTIAL, SnapshotFile, file_name};
use crate::audit::Head;
use crate::disk::{Disk, File, if_present};
use crate::fault::Fault;
use crate::history::Pin;
use crate::history::packed::{Packer, put_bytes, put_number};
use crate::machine::{self, Frozen};
use crate::mvcc::Keyspace;
use crate::mvcc::compact::first_retained;
use crate::row::{RowPosition, Rows, Series, Version};

pub(super) const FACT: u8 = 1;
pub(super) const TENANT: u8 = 2;
pub(super) const VERSION: u8 = 3;

/// Distinguishes the names of files that are written at the same time. They may have the same position.
static WRITTEN: AtomicU64 = AtomicU64::new(0);

/// The state that a snapshot contains, at one applied position.
pub trait SnapshotState {
    /// The applied position.
    fn applied(&self) -> LogId;
    /// The membership, as encoded by Raft.
    fn membership(&self) -> Option<Bytes>;
    /// All facts, sorted by key.
    fn facts(&self) -> &[(Bytes, Bytes)];
    /// The numbers of all series of rows ([`Series`]), ascending, each with its last revision. For versions this is the
    /// revision of the tenant.
    fn tenants(&self) -> Vec<(TenantId, Revision)>;
    /// Whether a row belongs to the state. A pure function of the state: the progress of compaction has no influence.
    fn retains(&self, tenant: TenantId, space: Space, key: &[u8], at: RowPosition) -> bool;
    /// The number of rows of a series that belong to the state.
    fn retained(&self, tenant: TenantId) -> u64;
}

impl SnapshotState for Frozen {
    fn applied(&self) -> LogId {
        self.applied
    }

    fn membership(&self) -> Option<Bytes> {
        self.membership.clone()
    }

    fn facts(&self) -> &[(Bytes, Bytes)] {
        &self.facts
    }

    fn tenants(&self) -> Vec<(TenantId, Revision)> {
        let versions = self.tenants.iter();
        let versions = versions.map(|(id, keyspace)| (*id, keyspace.revision()));
        let non_empty = || self.trails.iter().filter(|(_, head)| head.tree.size() > 0);
        let bodies = non_empty().map(|(id, head)| {
            let last = head.tree.size() as Revision - 1;
            (Series::Bodies.of(*id), last)
        });
        let tiles = non_empty().map(|(id, head)| {
            let records = head.tree.size() as Revision;
            (Series::Tiles.of(*id), records)
        });
        versions.chain(bodies).chain(tiles).collect()
    }

    fn retains(&self, number: TenantId, space: Space, key: &[u8], at: RowPosition) -> bool {
        match Series::split(number) {
            Some((Series::Versions, tenant)) => {
                keyspace(self, tenant).is_some_and(|keyspace| keyspace.retains(space, key, at))
            }
            Some((Series::Bodies, tenant)) => {
                self.trail(tenant).is_some_and(|head| at.revision as u64 >= head.first_row())
            }
            Some((Series::Tiles, tenant)) => {
                self.trail(tenant).is_some_and(|head| head.needs_tile(at))
            }
            None => false,
        }
    }

    fn retained(&self, number: TenantId) -> u64 {
        let tenant = match Series::split(number) {
            Some((Series::Versions, tenant)) => tenant,
            Some((Series::Bodies, tenant)) => {
                let bodies = |head: &Head| head.tree.size().saturating_sub(head.first_row());
                return self.trail(tenant).map_or(0, bodies);
            }
            Some((Series::Tiles, tenant)) => {
                return self.trail(tenant).map_or(0, Head::needed_tiles);
            }
            None => return 0,
        };
        let Some(keyspace) = keyspace(self, tenant) else {
            return 0;
        };
        let slots = keyspace.spaces().flat_map(|(_, slots)| slots.iter());
        slots
            .filter_map(|slot| {
                let first = first_retained(slot, keyspace.compacted())?;
                let past = slot.past().iter().filter(|past| past.at() >= first).count();
                Some(past as u64 + u64::from(slot.newest().at() >= first))
            })
            .sum()
    }
}

/// Finds the keyspace of a tenant; the keyspaces are sorted.
fn keyspace(frozen: &Frozen, tenant: TenantId) -> Option<&Keyspace> {
    let found = frozen.tenants.binary_search_by_key(&tenant, |(id, _)| *id).ok()?;
    frozen.tenants.get(found).map(|(_, keyspace)| keyspace.as_ref())
}

/// The oldest format that can hold a state, so that members of different versions write identical
/// files until all of them can read a newer one.
fn format_of(facts: &[(Bytes, Bytes)]) -> u32 {
    if machine::part_references(facts).is_ok_and(|references| !references.is_empty()) {
        FORMAT
    } else if facts.iter().any(|(key, _)| machine::is_audit_fact(key)) {
        FORMAT_WITHOUT_PARTS
    } else {
        FORMAT_WITHOUT_TRAILS
    }
}

/// Writes the snapshot of a state into `dir` and makes it durable. Blocks; entries are applied meanwhile.
///
/// `pin` must have been created before the machine was frozen. Returns [`Fault::Inconsistent`] if the history lacks a
/// version that belongs to the state: then no snapshot is written, and the replica must stop. Returns [`Fault::Replaced`] if
/// another snapshot was installed meanwhile.
pub fn write(
    disk: &dyn Disk,
    dir: &Path,
    cluster: u64,
    content: &dyn SnapshotState,
    pin: &Pin,
) -> Result<SnapshotFile, Fault> {
    let applied = content.applied();
    let head = FileHead { cluster, applied, membership: content.membership() };
    let format = format_of(content.facts());
    let mut writer = Writer::begin(disk, dir, &head, format)?;
    for (key, value) in content.facts() {
        writer.fact(key, value)?;
    }
    for (tenant, revision) in content.tenants() {
        let before = writer.versions;
        pin.versions(tenant, revision, &mut |row| {
            if content.retains(tenant, row.space, &row.key, row.at) {
                writer.version(tenant, row)
            } else {
                Ok(())
            }
        })?;
        let (found, expected) = (writer.versions - before, content.retained(tenant));
        if found != expected {
            let what = format!(
                "the history has {found} versions of tenant {tenant}, the index {expected}"
            );
            return Err(Fault::Inconsistent { what });
        }
    }
    writer.finish(applied)
}

/// Writes a snapshot of any rows: for restore, with the modified rows of another snapshot.
pub fn write_rows(
    disk: &dyn Disk,
    dir: &Path,
    cluster: u64,
    membership: Option<Bytes>,
    rows: &mut dyn Rows,
) -> Result<SnapshotFile, Fault> {
    Writer::with_rows(disk, dir, cluster, membership, rows)?.finish(rows.applied())
}

/// As [`write_rows`], into a file without a name, which needs disk space until it is closed.
pub(super) fn write_unnamed(
    disk: &dyn Disk,
    dir: &Path,
    cluster: u64,
    membership: Option<Bytes>,
    rows: &mut dyn Rows,
) -> Result<Arc<dyn File>, Fault> {
    let mut writer = Writer::with_rows(disk, dir, cluster, membership, rows)?;
    let file = writer.write_end().and_then(|_| disk.open(&writer.partial));
    disk.remove(&writer.partial)?;
    file
}

/// A snapshot that is being written. If it is dropped before it is finished, its file is deleted.
struct Writer<'a> {
    disk: &'a dyn Disk,
    dir: PathBuf,
    partial: PathBuf,
    frames: Option<FrameWriter>,
    chunk: Packer,
    /// The tenant of the last tenant record in the open chunk.
    chunk_tenant: Option<TenantId>,
    last: Option<(TenantId, RowPosition)>,
    last_fact: Option<Bytes>,
    facts: u64,
    versions: u64,
}

impl<'a> Writer<'a> {
    fn begin(disk: &'a dyn Disk, dir: &Path, head: &FileHead, format: u32) -> Result<Self, Fault> {
        disk.create_dir_all(dir)?;
        let number = WRITTEN.fetch_add(1, Ordering::Relaxed);
        let partial = dir.join(format!("written-{number}{PARTIAL}"));
        let file = create_or_replace(disk, &partial)?;
        let chunk = Packer::new(Vec::with_capacity(CHUNK_BYTES + 4096));
        let mut writer = Self {
            disk,
            dir: dir.to_path_buf(),
            partial,
            frames: None,
            chunk: if has_prefixes(format) { chunk.with_prefixes() } else { chunk },
            chunk_tenant: None,
            last: None,
            last_fact: None,
            facts: 0,
            versions: 0,
        };
        writer.frames = Some(FrameWriter::begin(file, head, format)?);
        Ok(writer)
    }

    fn with_rows(
        disk: &'a dyn Disk,
        dir: &Path,
        cluster: u64,
        membership: Option<Bytes>,
        rows: &mut dyn Rows,
    ) -> Result<Self, Fault> {
        let head = FileHead { cluster, applied: rows.applied(), membership };
        let mut facts = rows.facts()?;
        facts.sort_unstable();
        let mut writer = Self::begin(disk, dir, &head, format_of(&facts))?;
        for (key, value) in &facts {
            writer.fact(key, value)?;
        }
        rows.versions(&mut |tenant, row| writer.version(tenant, &row))?;
        Ok(writer)
    }

    /// Adds a fact. Facts must be sorted by key and precede all versions.
    fn fact(&mut self, key: &Bytes, value: &[u8]) -> Result<(), Fault> {
        if self.last.is_some() || self.last_fact.as_ref().is_some_and(|last| last >= key) {
            return Err(Fault::Inconsistent { what: "facts are out of order".into() });
        }
        self.last_fact = Some(key.clone());
        self.facts += 1;
        let out = self.chunk.raw();
        out.push(FACT);
        put_bytes(out, key);
        put_bytes(out, value);
        self.close_if_full()
    }

    /// Adds a version. Versions must be sorted by tenant, revision and sub.
    fn version(&mut self, tenant: TenantId, row: &Version) -> Result<(), Fault> {
        if self.last.is_some_and(|last| last >= (tenant, row.at)) {
            return Err(Fault::Inconsistent { what: "versions are out of order".into() });
        }
        self.last = Some((tenant, row.at));
        self.versions += 1;
        if self.chunk_tenant != Some(tenant) {
            self.chunk_tenant = Some(tenant);
            self.chunk.forget_previous();
            self.chunk.raw().push(TENANT);
            put_number(self.chunk.raw(), u64::from(tenant.0));
        }
        self.chunk.raw().push(VERSION);
        self.chunk.push(row);
        self.close_if_full()
    }

    fn close_if_full(&mut self) -> Result<(), Fault> {
        if self.chunk.bytes().len() >= CHUNK_BYTES { self.close() } else { Ok(()) }
    }

    fn close(&mut self) -> Result<(), Fault> {
        self.chunk_tenant = None;
        if let Some(frames) = &mut self.frames
            && !self.chunk.bytes().is_empty()
        {
            frames.frame(Kind::Chunk, self.chunk.bytes())?;
        }
        self.chunk.raw().clear();
        Ok(())
    }

    /// Completes and flushes the file. Returns its size.
    fn write_end(&mut self) -> Result<u64, Fault> {
        self.close()?;
        match self.frames.take() {
            Some(frames) => Ok(frames.finish(self.facts, self.versions)?.0),
            None => Ok(0),
        }
    }

    fn finish(mut self, applied: LogId) -> Result<SnapshotFile, Fault> {
        let bytes = self.write_end()?;
        let path = self.dir.join(file_name(applied));
        self.disk.rename(&self.partial, &path)?;
        self.disk.sync_dir(&self.dir)?;
        Ok(SnapshotFile { path, applied, bytes })
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        if self.frames.take().is_some() {
            // If this fails, the next start deletes the file.
            let _ = self.disk.remove(&self.partial);
        }
    }
}

/// Creates an empty file; replaces an existing one.
pub(super) fn create_or_replace(disk: &dyn Disk, path: &Path) -> Result<Arc<dyn File>, Fault> {
    if_present(disk.remove(path))?;
    disk.create(path)
}
