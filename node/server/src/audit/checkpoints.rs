//! Checkpoints that this member has seen. Before it signs a new checkpoint, it compares the tree with them.
//!
//! The log contains the newest checkpoint of each tree. Each member also stores earlier ones here, so that an export
//! and `meridian audit verify` have several points to compare with. Their number is limited to [`PER_TREE_MAX`] per tree
//! and [`TOTAL_MAX`] overall. Above the limit, every second one of the older half is removed, so that the rest reaches back
//! to the beginning, with increasing gaps.
//!
//! ```text
//!   <data-dir>/audit-heads     one JSON object per line: {"v":1,"tenant":1,"note":"..."}, appended and flushed;
//!                              rewritten when more than half of the lines are obsolete
//! ```
//!
//! An invalid line, such as the incomplete last line after a crash, is skipped: the log contains the newest checkpoint
//! anyway. Nothing is appended to an incomplete line; the file is rewritten instead.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use meridian_private_file as private_file;
use meridian_store::audit::checkpoint::Checkpoint;
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// File name in the data directory.
pub const FILE: &str = "audit-heads";

/// Maximum number of checkpoints per tree.
pub const PER_TREE_MAX: usize = 1_024;

/// Maximum number of checkpoints overall. With many trees the limit per tree decreases, to 16 at least.
pub const TOTAL_MAX: usize = 65_536;

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Line {
    v: u32,
    tenant: u32,
    note: String,
}

/// The stored checkpoints. The lock is held while a line is flushed; only requests for checkpoints wait for it.
#[derive(Debug)]
pub struct CheckpointStore {
    path: PathBuf,
    stored: Mutex<StoredCheckpoints>,
}

#[derive(Debug, Default)]
struct StoredCheckpoints {
    /// By tenant, then by size of the tree.
    notes: BTreeMap<TenantId, BTreeMap<u64, String>>,
    /// Number of lines in the file.
    lines: usize,
    /// The file is incomplete or ends within a line, because of a failed write or a power failure.
    is_incomplete: bool,
}

impl CheckpointStore {
    /// Loads the checkpoints from a data directory. If the file cannot be read, the member starts without them.
    pub fn open(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let mut stored = StoredCheckpoints::default();
        match std::fs::read(&path) {
            Ok(lines) => stored.read(&lines),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(%error, "cannot read the stored checkpoints"),
        }
        let stored = Mutex::new(stored);
        Self { path, stored }
    }

    /// Stores signed checkpoints. They are on disk when this returns. All of them share one flush.
    pub fn store(&self, notes: &[(TenantId, u64, String)]) -> io::Result<()> {
        let mut stored = self.stored.lock();
        let (mut lines, mut count) = (String::new(), 0);
        for (tenant, size, note) in notes {
            let checkpoints = stored.notes.entry(*tenant).or_default();
            if checkpoints.get(size).is_some_and(|known| known == note) {
                continue;
            }
            checkpoints.insert(*size, note.clone());
            lines.push_str(&line(*tenant, note));
            count += 1;
            let limit = (TOTAL_MAX / stored.notes.len().max(1)).clamp(16, PER_TREE_MAX);
            if let Some(checkpoints) = stored.notes.get_mut(tenant) {
                thin(checkpoints, limit);
            }
        }
        if count == 0 && !stored.is_incomplete {
            return Ok(());
        }
        let all: usize = stored.notes.values().map(BTreeMap::len).sum();
        if stored.is_incomplete || stored.lines > 2 * all + 1_024 {
            self.rewrite(&stored)?;
            stored.lines = all;
            stored.is_incomplete = false;
            return Ok(());
        }
        stored.is_incomplete = true;
        let mut file = OpenOptions::new().create(true).append(true).open(&self.path)?;
        file.write_all(lines.as_bytes())?;
        file.sync_data()?;
        stored.is_incomplete = false;
        stored.lines += count;
        Ok(())
    }

    /// Returns the newest checkpoint of a tree.
    pub fn newest(&self, tenant: TenantId) -> Option<Checkpoint> {
        let stored = self.stored.lock();
        let (_, note) = stored.notes.get(&tenant)?.last_key_value()?;
        Checkpoint::parse(note).map(|(checkpoint, _)| checkpoint)
    }

    /// Returns the checkpoints of a tree with sizes `from..=to`, the smallest first.
    pub fn between(&self, tenant: TenantId, from: u64, to: u64) -> Vec<(u64, String)> {
        let stored = self.stored.lock();
        let checkpoints = stored.notes.get(&tenant);
        checkpoints
            .filter(|_| from <= to)
            .map(|checkpoints| {
                checkpoints.range(from..=to).map(|(size, note)| (*size, note.clone()))
            })
            .into_iter()
            .flatten()
            .collect()
    }

    /// Removes the checkpoints of deleted trees.
    pub fn retain(&self, exists: impl Fn(TenantId) -> bool) {
        self.stored.lock().notes.retain(|tenant, _| exists(*tenant));
    }

    fn rewrite(&self, stored: &StoredCheckpoints) -> io::Result<()> {
        let mut lines = String::new();
        for (tenant, checkpoints) in &stored.notes {
            lines.extend(checkpoints.values().map(|note| line(*tenant, note)));
        }
        private_file::replace(&self.path, lines.as_bytes())
    }
}

impl StoredCheckpoints {
    fn read(&mut self, file: &[u8]) {
        self.is_incomplete = !file.is_empty() && !file.ends_with(b"\n");
        for line in file.split(|byte| *byte == b'\n') {
            self.lines += 1;
            let Ok(Line { v: VERSION, tenant, note }) = serde_json::from_slice(line) else {
                continue;
            };
            if let Some((checkpoint, _)) = Checkpoint::parse(&note) {
                let checkpoints = self.notes.entry(TenantId(tenant)).or_default();
                checkpoints.insert(checkpoint.size, note);
                thin(checkpoints, PER_TREE_MAX);
            }
        }
    }
}

/// Removes every second checkpoint of the older half if there are more than `limit`.
fn thin(checkpoints: &mut BTreeMap<u64, String>, limit: usize) {
    if checkpoints.len() <= limit {
        return;
    }
    let older: Vec<u64> = checkpoints.keys().copied().take(limit / 2).skip(1).step_by(2).collect();
    for size in older {
        checkpoints.remove(&size);
    }
}

fn line(tenant: TenantId, note: &str) -> String {
    let line = Line { v: VERSION, tenant: tenant.0, note: note.to_owned() };
    // Serializing text and numbers cannot fail.
    let mut text = serde_json::to_string(&line).unwrap_or_default();
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const TENANT: TenantId = TenantId(1);

    fn note(size: u64) -> String {
        let checkpoint = Checkpoint { origin: "o".into(), size, root: [1; 32] };
        checkpoint.note(&[])
    }

    #[test]
    fn checkpoints_survive_a_restart_and_an_incomplete_line_is_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let heads = CheckpointStore::open(dir.path());
        for size in [3, 7, 9] {
            heads.store(&[(TENANT, size, note(size))]).unwrap();
        }
        let path = dir.path().join(FILE);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes.truncate(bytes.len() - 5);
        std::fs::write(&path, bytes).unwrap();
        let heads = CheckpointStore::open(dir.path());
        assert_eq!(heads.newest(TENANT).unwrap().size, 7);
        assert_eq!(heads.between(TENANT, 3, 7).len(), 2);
        assert_eq!(heads.between(TENANT, 8, 3), vec![]);
        assert_eq!(heads.newest(TenantId(2)), None);
        // A line after the incomplete one is valid.
        heads.store(&[(TENANT, 11, note(11))]).unwrap();
        let heads = CheckpointStore::open(dir.path());
        assert_eq!(heads.newest(TENANT).unwrap().size, 11);
    }

    #[test]
    fn the_number_of_checkpoints_is_limited_and_includes_the_first() {
        let mut of = BTreeMap::new();
        for size in 0..10_000 {
            of.insert(size, String::new());
            thin(&mut of, PER_TREE_MAX);
            assert!(of.len() <= PER_TREE_MAX);
        }
        assert_eq!(of.first_key_value().unwrap().0, &0);
        let newest: Vec<u64> = of.keys().rev().take(100).copied().collect();
        assert_eq!(newest, (9_900..10_000).rev().collect::<Vec<_>>());
    }
}
