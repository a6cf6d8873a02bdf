//! Runs: sorted batches of facts and tombstones, merged like the files of an LSM tree.
//!
//! There are many small facts: each request id, and each counter of every batch. One value in the backend for each would need
//! much memory. Therefore the facts of each batch are written as one sorted *run*, and runs are merged. In a merge, the newer
//! run wins. Runs are only read at the start and by merges, so they may pile up: a run is merged when the newer ones together
//! are several times as large ([`kept_count`]). So there are a few dozen runs at most, and a fact is rewritten only a few times.
//!
//! ```text
//!   run 3 (large) | run 7 | run 8 | ... | run 12 (newest)      runs 8 to 12 >= 5 times run 7: all six become run 12
//! ```
//!
//! A run is split into chunks, one value each. A chunk contains entries, ascending by key: `key length, key, 0`
//! (removed) or `key length, key, 1, value length, value`, with numbers encoded as in `packed.rs`. The first byte of an
//! entry's key is its kind:
//!
//! ```text
//!  0  a fact; the rest is its key
//!  1  a tombstone: the version at tenant (4) revision (8) sub (4) was dropped, but its block still contains it
//!  2  a tombstone: tenant (4) was removed, but some of its blocks still exist
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use meridian_core::name::TenantId;

use super::envelope::{self, CONTENT_BYTES};
use super::packed::{Memory, Unpacker, put_bytes};
use crate::backend::Backend;
use crate::fault::Fault;
use crate::row::RowPosition;

const FACT: u8 = 0;
const DROPPED: u8 = 1;
const REMOVED: u8 = 2;

/// A run is merged when the newer runs together are this many times as large.
const MERGE_RATIO: usize = 5;

/// Entries by key; `None` removes the key.
pub type Entries = BTreeMap<Bytes, Option<Bytes>>;

/// A run stored in the backend.
#[derive(Clone, Debug)]
pub struct Run {
    /// Its number; newer runs have higher numbers.
    pub id: u64,
    /// The hash of each chunk for the table of contents, in order.
    pub chunks: Vec<u64>,
    /// Its size, in bytes.
    pub bytes: usize,
}

/// The number of the next run.
pub fn next_id(runs: &[Run]) -> u64 {
    runs.last().map_or(1, |run| run.id.saturating_add(1))
}

/// How many of the oldest runs stay as they are when `new_bytes` of entries are written. The others
/// are merged with these entries.
pub fn kept_count(runs: &[Run], new_bytes: usize) -> usize {
    let (mut kept, mut newer_bytes) = (runs.len(), new_bytes);
    for (position, run) in runs.iter().enumerate().rev() {
        // Only a merge with the oldest run frees the space of removed facts, so it must not wait as long.
        let ratio = if position == 0 { 1 } else { MERGE_RATIO };
        if newer_bytes >= run.bytes.saturating_mul(ratio) {
            kept = position;
        }
        newer_bytes = newer_bytes.saturating_add(run.bytes);
    }
    kept
}

/// The entry key of a fact.
pub fn fact_key(key: &[u8]) -> Bytes {
    [&[FACT], key].concat().into()
}

/// The entry key of the tombstone of a version.
pub fn dropped_key(tenant: TenantId, at: RowPosition) -> Bytes {
    let mut key = Vec::with_capacity(17);
    key.push(DROPPED);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&at.revision.to_be_bytes());
    key.extend_from_slice(&at.sub.to_be_bytes());
    key.into()
}

/// The entry key of the tombstone of a tenant.
pub fn removed_key(tenant: TenantId) -> Bytes {
    let [a, b, c, d] = tenant.0.to_be_bytes();
    Bytes::copy_from_slice(&[REMOVED, a, b, c, d])
}

/// A parsed entry key.
#[derive(Debug, PartialEq, Eq)]
pub enum EntryKey {
    /// A fact with this key.
    Fact(Bytes),
    /// The tombstone of a version.
    Dropped(TenantId, RowPosition),
    /// The tombstone of a tenant.
    Removed(TenantId),
}

/// Parses an entry key; `None` if it is invalid.
pub fn parse_entry_key(key: &Bytes) -> Option<EntryKey> {
    let (kind, rest) = key.split_first()?;
    match *kind {
        FACT => Some(EntryKey::Fact(key.slice(1..))),
        REMOVED => Some(EntryKey::Removed(TenantId(u32::from_be_bytes(rest.try_into().ok()?)))),
        DROPPED => {
            let (tenant, rest) = rest.split_first_chunk::<4>()?;
            let (revision, rest) = rest.split_first_chunk::<8>()?;
            let sub = u32::from_be_bytes(rest.try_into().ok()?);
            let at = RowPosition { revision: i64::from_be_bytes(*revision), sub };
            Some(EntryKey::Dropped(TenantId(u32::from_be_bytes(*tenant)), at))
        }
        _ => None,
    }
}

/// Encodes ascending entries into the chunks of a run.
pub struct RunWriter {
    run: Run,
    content: Vec<u8>,
    rows: Vec<(Bytes, Bytes)>,
}

impl RunWriter {
    /// An empty run.
    pub fn new(id: u64) -> Self {
        let run = Run { id, chunks: Vec::new(), bytes: 0 };
        Self { run, content: Vec::new(), rows: Vec::new() }
    }

    /// Adds an entry. Its key must be greater than all previous keys.
    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) {
        let bytes = entry_bytes(key, value);
        if !self.content.is_empty() && self.content.len() + bytes > CONTENT_BYTES {
            self.close();
        }
        put_bytes(&mut self.content, key);
        match value {
            None => self.content.push(0),
            Some(value) => {
                self.content.push(1);
                put_bytes(&mut self.content, value);
            }
        }
    }

    fn close(&mut self) {
        let key = envelope::run_key(self.run.id, self.rows.len() as u32);
        let value = envelope::wrap(&key, &std::mem::take(&mut self.content));
        self.run.chunks.push(envelope::row_hash(&key, &value));
        self.run.bytes += value.len();
        self.rows.push((key, value));
    }

    /// Returns the run and the keys and values of its chunks for the backend, or `None` if it is empty.
    pub fn finish(mut self) -> Option<(Run, Vec<(Bytes, Bytes)>)> {
        if !self.content.is_empty() {
            self.close();
        }
        (!self.rows.is_empty()).then_some((self.run, self.rows))
    }
}

/// The maximum size of an encoded entry, in bytes.
pub fn entry_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    key.len() + value.map_or(0, <[u8]>::len) + 11
}

/// The key and the value of an entry; `None` if the key is removed.
type Entry = (Bytes, Option<Bytes>);

/// Reads a run from the backend, with one chunk in memory at a time.
pub struct Reader<'a> {
    backend: &'a dyn Backend,
    dir: &'a Path,
    run: Run,
    next_chunk: usize,
    entries: std::vec::IntoIter<Entry>,
}

impl<'a> Reader<'a> {
    /// Starts at the first entry.
    pub fn new(backend: &'a dyn Backend, dir: &'a Path, run: Run) -> Self {
        Self { backend, dir, run, next_chunk: 0, entries: Vec::new().into_iter() }
    }

    fn next(&mut self) -> Result<Option<Entry>, Fault> {
        loop {
            if let Some(entry) = self.entries.next() {
                return Ok(Some(entry));
            }
            if self.next_chunk == self.run.chunks.len() {
                return Ok(None);
            }
            let key = envelope::run_key(self.run.id, self.next_chunk as u32);
            let Some(value) = self.backend.get(&key)? else {
                return Err(Fault::damaged(self.dir, "a chunk of a run is missing"));
            };
            let mut entries = Vec::new();
            read(self.dir, &key, &value, Memory::Shared, &mut |key, value| {
                entries.push((key, value));
            })?;
            self.entries = entries.into_iter();
            self.next_chunk += 1;
        }
    }
}

/// Merges runs, oldest first, and the entries in `newest` into one run; for equal keys the newest entry wins. If
/// `bottom` is set, no older run remains from which a removal would have to hide a key, and removals are omitted.
pub fn merge(
    mut older: Vec<Reader<'_>>,
    newest: Entries,
    bottom: bool,
    into: &mut RunWriter,
) -> Result<(), Fault> {
    let mut newest = newest.into_iter();
    let mut heads: Vec<Option<Entry>> =
        older.iter_mut().map(Reader::next).collect::<Result<_, _>>()?;
    let mut newest_head = newest.next();
    loop {
        let keys = heads.iter().chain([&newest_head]).flatten().map(|(key, _)| key);
        let Some(least) = keys.min().cloned() else {
            return Ok(());
        };
        let is_least = |head: &mut Entry| head.0 == least;
        let mut winner = None;
        for (run, head) in older.iter_mut().zip(&mut heads) {
            if let Some(entry) = head.take_if(is_least) {
                winner = Some(entry);
                *head = run.next()?;
            }
        }
        if let Some(entry) = newest_head.take_if(is_least) {
            winner = Some(entry);
            newest_head = newest.next();
        }
        if let Some((key, value)) = winner.filter(|(_, value)| value.is_some() || !bottom) {
            into.push(&key, value.as_deref());
        }
    }
}

/// Verifies a chunk and passes its entries to `each`. `memory` selects whether they are copied.
pub fn read(
    dir: &Path,
    key: &[u8],
    value: &Bytes,
    memory: Memory,
    each: &mut dyn FnMut(Bytes, Option<Bytes>),
) -> Result<(), Fault> {
    let content = envelope::unwrap(dir, key, value)?;
    let malformed = |what: &str| Fault::damaged(dir, what);
    let mut rest = Unpacker::new(content, memory);
    while !rest.is_empty() {
        let key = rest.bytes().map_err(malformed)?;
        let value = match rest.byte().map_err(malformed)? {
            0 => None,
            1 => Some(rest.bytes().map_err(malformed)?),
            _ => return Err(malformed("an entry has an invalid flag")),
        };
        each(key, value);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::backend::memory;

    fn written(backend: &memory::Memory, id: u64, entries: &Entries) -> Run {
        let mut packing = RunWriter::new(id);
        for (key, value) in entries {
            packing.push(key, value.as_deref());
        }
        let (run, rows) = packing.finish().unwrap();
        backend.write(rows.into_iter().map(|(key, value)| (key, Some(value))).collect()).unwrap();
        run
    }

    fn reader(backend: &memory::Memory, run: Run) -> Reader<'_> {
        Reader::new(backend, Path::new("x"), run)
    }

    #[test]
    fn a_run_is_cut_into_chunks_and_read_back() {
        let entries: Entries = (0..2000u32)
            .map(|n| {
                let value = (n % 3 != 0).then(|| Bytes::from(vec![n as u8; (n % 50) as usize]));
                (fact_key(&n.to_be_bytes()), value)
            })
            .collect();
        let backend = memory::Memory::new();
        let run = written(&backend, 9, &entries);
        assert!(run.chunks.len() > 3);
        let mut reader = reader(&backend, run);
        for entry in entries {
            assert_eq!(reader.next().unwrap(), Some(entry));
        }
        assert_eq!(reader.next().unwrap(), None);
    }

    #[test]
    fn of_equal_keys_the_newest_wins() {
        let entries = |rows: &[(&'static str, Option<&'static str>)]| -> Entries {
            rows.iter().map(|(key, value)| (Bytes::from(*key), value.map(Bytes::from))).collect()
        };
        let backend = memory::Memory::new();
        let old = entries(&[("a", Some("1")), ("b", Some("1")), ("c", Some("1")), ("e", None)]);
        let new = entries(&[("b", None), ("c", Some("2"))]);
        let runs = [written(&backend, 1, &old), written(&backend, 2, &new)];
        for bottom in [false, true] {
            let readers = runs.clone().map(|run| reader(&backend, run)).into();
            let top = entries(&[("c", None), ("d", Some("3"))]);
            let mut packing = RunWriter::new(3);
            merge(readers, top, bottom, &mut packing).unwrap();
            let (_, rows) = packing.finish().unwrap();
            let mut found = Entries::new();
            for (key, value) in &rows {
                read(Path::new("x"), key, value, Memory::Own, &mut |key, value| {
                    found.insert(key, value);
                })
                .unwrap();
            }
            let mut wanted = entries(&[
                ("a", Some("1")),
                ("b", None),
                ("c", None),
                ("d", Some("3")),
                ("e", None),
            ]);
            wanted.retain(|_, value| value.is_some() || !bottom);
            assert_eq!(found, wanted);
        }
    }

    #[test]
    fn runs_stay_few_and_are_seldom_rewritten() {
        const BATCHES: usize = 10_000;
        let (mut runs, mut written, mut most) = (Vec::<Run>::new(), 0, 0);
        for _ in 0..BATCHES {
            let merged = runs.split_off(kept_count(&runs, 1));
            let bytes = 1 + merged.iter().map(|run| run.bytes).sum::<usize>();
            runs.push(Run { id: next_id(&runs), chunks: Vec::new(), bytes });
            (written, most) = (written + bytes, most.max(runs.len()));

            let newer: usize = runs.iter().skip(1).map(|run| run.bytes).sum();
            assert!(newer < runs.first().unwrap().bytes);
        }
        assert!(most <= 40, "{most} runs");
        assert!(written <= 8 * BATCHES, "each entry was written {} times", written / BATCHES);
    }

    #[test]
    fn entry_keys_are_parsed() {
        let at = RowPosition { revision: 77, sub: 3 };
        let tenant = TenantId(5);
        assert_eq!(parse_entry_key(&fact_key(b"abc")), Some(EntryKey::Fact("abc".into())));
        assert_eq!(parse_entry_key(&dropped_key(tenant, at)), Some(EntryKey::Dropped(tenant, at)));
        assert_eq!(parse_entry_key(&removed_key(tenant)), Some(EntryKey::Removed(tenant)));
        assert_eq!(parse_entry_key(&Bytes::from_static(b"\x01abc")), None);
        assert_eq!(parse_entry_key(&Bytes::new()), None);
    }
}
