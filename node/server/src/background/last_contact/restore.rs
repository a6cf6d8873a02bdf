//! Decides at the start whether the recorded age applies to the state of this member.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use meridian_member::pipeline::Pipeline;
use meridian_raft::type_config::Envelope;
use meridian_storage::fault::Fault;
use meridian_storage::wal::{Entry, Kind, Wal};
use meridian_store::command::Command;
use meridian_store::key::Space;
use meridian_store::txn::{Op, Txn};
use meridian_store_proto::record::proposal;

use super::file;
use super::record::{LastContact, Moment};

/// The size of one read of the log, in bytes.
const READ_BYTES: usize = 1 << 20;

/// Why the age of the state is unknown, although it was recorded.
#[derive(Debug, thiserror::Error)]
pub enum Unusable {
    #[error(transparent)]
    File(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] Fault),
    #[error("the member may have used newer access rules than it has now")]
    OlderRules,
    #[error("the clock was set back")]
    ClockSetBack,
}

/// The present age of the state; `None` if this member has not recorded one. Blocks.
pub fn age(pipeline: &Pipeline, wal: &Wal, path: &Path) -> Result<Option<Duration>, Unusable> {
    let ids = pipeline.ids;
    let is_own = |last: &LastContact| (last.cluster, last.member) == (ids.cluster, ids.member);
    let Some(last) = file::read(path)?.filter(is_own) else {
        return Ok(None);
    };

    // The commit index is flushed lazily. After a crash, the last entries that were applied wait
    // for a leader again, and one of them may be a revocation.
    let applied = pipeline.store.applied().index;
    if applied < last.applied || has_rules_after(wal, applied.max(last.uncommitted))? {
        return Err(Unusable::OlderRules);
    }

    let Some(elapsed) = Moment::now().since(&last.at) else {
        // Otherwise the record would look recent when the clock reaches its time again.
        fs::remove_file(path)?;
        return Err(Unusable::ClockSetBack);
    };
    Ok(Some(last.age.saturating_add(elapsed)))
}

/// Whether an entry after an index changes access rules or credentials.
fn has_rules_after(wal: &Wal, mut index: u64) -> Result<bool, Fault> {
    let end = super::last_index(wal);
    while index < end {
        let entries = wal.read(index + 1, end + 1, READ_BYTES)?;
        if entries.iter().any(changes_rules) {
            return Ok(true);
        }
        index = entries.last().map_or(end, |entry| entry.log_id.index);
    }
    Ok(false)
}

fn changes_rules(entry: &Entry) -> bool {
    let envelope = Envelope::from_bytes(entry.payload.clone());
    let envelope = envelope.filter(|_| entry.kind == Kind::Normal);
    let proposal = envelope.and_then(|envelope| proposal::decode(&envelope.record()).ok());
    proposal.is_some_and(|it| match &it.command {
        Command::Txn(txn) => writes_rules(txn),
        Command::Sequence(steps) => steps.iter().any(|step| writes_rules(&step.txn)),
        _ => false,
    })
}

fn writes_rules(txn: &Txn) -> bool {
    let has_rules = |space| matches!(space, Space::ACCESS | Space::CREDENTIALS);
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        Op::Put(put) => has_rules(put.space),
        Op::Delete(delete) => has_rules(delete.space),
        Op::Txn(inner) => writes_rules(inner),
        Op::Range(_) => false,
    })
}
