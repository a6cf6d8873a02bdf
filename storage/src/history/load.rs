//! Opening a store, and loading its rows into the machine.
//!
//! Opening reads the table of contents and the runs. The blocks are scanned once, later: when the machine loads the
//! rows, or at the first use of the history, whichever comes first. This scan builds the index and verifies the
//! checksum of the table of contents.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use parking_lot::Mutex;

use super::block::Block;
use super::contents::Contents;
use super::envelope::{self, BLOCK, CONTENTS, RUN};
use super::index::{BlockInfo, BlockKey, Index};
use super::location::{Location, Slot};
use super::packed::Memory;
use super::purge::Purges;
use super::run::{self, Entries, EntryKey, Run};
use super::state::Shared;
use crate::backend::{Backend, Step};
use crate::fault::Fault;
use crate::row::{RowPosition, Rows, Version};

/// An opened backend with its table of contents and runs.
pub struct Opened {
    pub backend: Arc<dyn Backend>,
    pub contents: Contents,
    pub runs: Vec<Run>,
    /// `None` if the store is empty.
    pub loaded_runs: Option<Arc<LoadedRuns>>,
    pub purges: Purges,
}

/// The content of the runs: tombstones for the scan of the blocks, and facts for the machine.
pub struct LoadedRuns {
    contents: Contents,
    facts: Mutex<Vec<(Bytes, Bytes)>>,
    /// Sorted, so that obsolete tombstones are removed in the same order everywhere.
    dropped: BTreeSet<(TenantId, RowPosition)>,
    removed: BTreeSet<TenantId>,
}

/// Opens the store at a location. A damaged store is moved aside and replaced by an empty one.
pub fn open(location: &Location) -> Result<(Opened, Slot), Fault> {
    let try_open = || -> Result<(Opened, Slot), Fault> {
        let (backend, slot) = location.open()?;
        Ok((read_backend(backend, location.path())?, slot))
    };
    match try_open() {
        // The log and the last snapshot have the same content.
        Err(why) if why.is_damage() => {
            location.move_aside(None, &why)?;
        }
        other => return other,
    }
    try_open()
}

/// Reads the table of contents and the runs of a backend.
pub fn read_backend(backend: Arc<dyn Backend>, dir: &Path) -> Result<Opened, Fault> {
    let Some(value) = backend.get(CONTENTS)? else {
        let mut is_empty = true;
        backend.scan(b"", b"", &mut |_, _| {
            is_empty = false;
            Ok(Step::Stop)
        })?;
        if !is_empty {
            return Err(Fault::damaged(dir, "the table of contents is missing"));
        }
        return Ok(Opened {
            backend,
            contents: Contents::default(),
            runs: Vec::new(),
            loaded_runs: None,
            purges: Purges::default(),
        });
    };
    let contents = Contents::unwrap(dir, &value)?;
    let (runs, entries) = read_runs(backend.as_ref(), dir)?;
    if runs.iter().map(|run| run.chunks.len() as u64).sum::<u64>() != contents.chunks {
        let what = "a chunk of a run is missing or obsolete";
        return Err(Fault::damaged(dir, what));
    }
    let mut loaded = LoadedRuns {
        contents,
        facts: Mutex::default(),
        dropped: BTreeSet::new(),
        removed: BTreeSet::new(),
    };
    let facts = loaded.facts.get_mut();
    for (key, value) in entries {
        let Some(value) = value else { continue };
        match run::parse_entry_key(&key) {
            Some(EntryKey::Fact(key)) => facts.push((key, value)),
            Some(EntryKey::Dropped(tenant, at)) => _ = loaded.dropped.insert((tenant, at)),
            Some(EntryKey::Removed(tenant)) => _ = loaded.removed.insert(tenant),
            None => return Err(Fault::damaged(dir, "an entry of a run has an invalid key")),
        }
    }
    let purges = Purges::read(backend.as_ref(), dir)?;
    Ok(Opened { backend, contents, runs, loaded_runs: Some(Arc::new(loaded)), purges })
}

/// Reads all runs, oldest first; for equal keys the newest entry wins.
fn read_runs(backend: &dyn Backend, dir: &Path) -> Result<(Vec<Run>, Entries), Fault> {
    let mut runs: Vec<Run> = Vec::new();
    let mut entries = Entries::new();
    backend.scan(RUN, b"", &mut |key, value| {
        let Some((id, chunk)) = envelope::parse_run_key(key) else {
            return Err(Fault::damaged(dir, "a key is not the key of a chunk"));
        };
        if runs.last().is_none_or(|run| run.id != id) {
            runs.push(Run { id, chunks: Vec::new(), bytes: 0 });
        }
        if let Some(run) = runs.last_mut() {
            if run.chunks.len() != chunk as usize {
                return Err(Fault::damaged(dir, "a chunk of a run is missing"));
            }
            run.chunks.push(envelope::row_hash(key, &value));
            run.bytes += value.len();
        }
        run::read(dir, key, &value, Memory::Own, &mut |key, value| {
            entries.insert(key, value);
        })?;
        Ok(Step::Next)
    })?;
    Ok((runs, entries))
}

/// Called with every version during the scan of the blocks.
pub type VersionVisitor<'a> = &'a mut dyn FnMut(TenantId, Version) -> Result<(), Fault>;

impl Shared {
    /// Builds the index if there is none. The write lock must be held.
    pub fn ensure_index(&self) -> Result<(), Fault> {
        if self.state.lock().index.is_some() {
            return Ok(());
        }
        self.scan_blocks(None)
    }

    /// Scans all blocks: verifies them and their checksum, builds the index, and passes the versions that were not
    /// dropped to `each`. The write lock must be held.
    pub fn scan_blocks(&self, each: Option<VersionVisitor<'_>>) -> Result<(), Fault> {
        let (backend, loaded, runs) = {
            let state = self.state.lock();
            let Some(loaded) = state.loaded_runs.clone() else {
                let what = "cannot load the rows of a history that is already in use".into();
                return Err(Fault::Inconsistent { what });
            };
            (Arc::clone(&state.backend), loaded, state.runs.clone())
        };
        let built = self.build_index(backend.as_ref(), &loaded, &runs, each);
        let mut state = self.state.lock();
        match built {
            Ok((index, stale)) => {
                if state.index.is_none() {
                    state.index = Some(index);
                    state.stale_tombstones.extend(stale);
                }
                Ok(())
            }
            Err(fault) => {
                state.damaged |= fault.is_damage();
                Err(fault)
            }
        }
    }

    /// Builds the index. Also returns the keys of obsolete tombstones, whose rows no longer exist.
    fn build_index(
        &self,
        backend: &dyn Backend,
        loaded: &LoadedRuns,
        runs: &[Run],
        mut each: Option<VersionVisitor<'_>>,
    ) -> Result<(Index, Vec<Bytes>), Fault> {
        let dir = self.path();
        let mut index = Index::default();
        let mut before: Option<BlockKey> = None;
        backend.scan(BLOCK, b"", &mut |key, value| {
            let Some((tenant, first)) = envelope::parse_block_key(key) else {
                return Err(Fault::damaged(dir, "a key is not the key of a block"));
            };
            if before.is_some_and(|before| before >= (tenant, first)) {
                return Err(Fault::damaged(dir, "two blocks overlap"));
            }
            let block = Block::open(dir, key, &value)?;
            if let Some(each) = each.as_mut().filter(|_| !loaded.removed.contains(&tenant)) {
                for row in
                    block.read(dir, Memory::Own, |at| !loaded.dropped.contains(&(tenant, at)))
                {
                    each(tenant, row?)?;
                }
            }
            before = Some((tenant, block.last));
            let info = BlockInfo::new(key, &value, block.rows, block.last);
            index.insert((tenant, first), info);
            Ok(Step::Next)
        })?;
        let expected = loaded.contents;
        let found = Contents {
            next_run: expected.next_run,
            ..Contents::of(expected.applied, index.totals(), runs)
        };
        if found != expected {
            let what = "the values do not match the table of contents";
            return Err(Fault::damaged(dir, what));
        }
        let mut stale = Vec::new();
        for (tenant, at) in &loaded.dropped {
            if !index.mark_dead(*tenant, *at) {
                stale.push(run::dropped_key(*tenant, *at));
            }
        }
        for tenant in &loaded.removed {
            if !index.mark_removed(*tenant) {
                stale.push(run::removed_key(*tenant));
            }
        }
        Ok((index, stale))
    }
}

/// The rows of a history that was just opened, for the machine.
pub struct StoredRows {
    shared: Arc<Shared>,
    loaded_runs: Arc<LoadedRuns>,
}

impl StoredRows {
    /// Returns `None` if the store is empty.
    pub fn new(shared: &Arc<Shared>) -> Option<Self> {
        let loaded = shared.state.lock().loaded_runs.clone()?;
        Some(Self { shared: Arc::clone(shared), loaded_runs: loaded })
    }
}

impl Rows for StoredRows {
    fn applied(&self) -> LogId {
        self.loaded_runs.contents.applied
    }

    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        Ok(self.loaded_runs.facts.lock().clone())
    }

    fn versions(
        &mut self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let _write_lock = self.shared.write_lock.lock();
        self.shared.scan_blocks(Some(each))
    }
}

impl Drop for StoredRows {
    fn drop(&mut self) {
        // The machine has the facts now; only the tombstones are still needed, to build the index.
        self.loaded_runs.facts.lock().clear();
        let mut state = self.shared.state.lock();
        if state.index.is_some() {
            state.loaded_runs = None;
        }
    }
}
