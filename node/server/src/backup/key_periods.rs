//! The points in the backups whose secrets the present keys can open.
//!
//! ```text
//!   full backups   F-----F-----F-----F-----F-----F--->
//!   slots          aaaaaaaaaaaaaaabbbbbbbbbbbbbbbbbbb     a restore has the slots of its point
//!   periods        |--- closed --||----- opens -----|
//! ```
//!
//! Slots have a version that only increases. If two points have equal slots, so have all points
//! between them. A bisection therefore restores only the oldest backup and those around changes.

use std::collections::BTreeMap;

use meridian_archive::full::Full;
use meridian_archive::log::{Point, Until};
use meridian_archive::{Archive, ArchiveError, Catalog};
use meridian_keyring::slot::{Method, Slot};
use meridian_keyring::{Keyring, Owner, SlotTable};
use meridian_member::keyring::open::KeySources;
use meridian_member::threads::block_in_place;
use meridian_store_proto::api::v1::{BackupKeyPeriod, BackupPoint};

use super::Backups;
use super::error::BackupError;
use super::secrets::{needed, slot_table};
use super::verification::{self, Span};

/// The maximum number of periods, because they are part of each report to the leader.
const PERIODS_MAX: usize = 64;

/// The points from one full backup to the next.
struct Stretch {
    spans: Vec<Span>,
    /// The points after `spans` that cannot be read.
    unknown: Option<BackupKeyPeriod>,
}

impl Stretch {
    /// Whether the slots have not changed between this stretch and a later one.
    fn continues_in(&self, later: &Self) -> bool {
        let ends = self.spans.last().zip(later.spans.first());
        self.unknown.is_none() && ends.is_some_and(|(last, first)| last.slots == first.slots)
    }
}

/// Returns the periods, oldest first. `spans` are those of `newest`, which was just restored.
pub(super) async fn find(
    backups: &Backups,
    archive: &Archive,
    newest: &Full,
    spans: Vec<Span>,
) -> Result<Vec<BackupKeyPeriod>, BackupError> {
    let Some(present) = slot_table(&backups.pipeline.store) else {
        return Ok(vec![]);
    };
    let mut fulls = Catalog::load(archive).await?.fulls;
    fulls.retain(|full| full.manifest.applied.index < newest.manifest.applied.index);

    let mut known = BTreeMap::from([(fulls.len(), Stretch { spans, unknown: None })]);
    while let Some(at) = next_to_restore(&known)
        && let Some(full) = fulls.get(at)
    {
        let next = fulls.get(at + 1).unwrap_or(newest);
        known.insert(at, restore(backups, archive, full, next.point()).await?);
    }

    let sources = KeySources::of(&backups.pipeline.settings);
    let mut periods = vec![];
    for stretch in known.into_values() {
        for span in stretch.spans {
            append(&mut periods, try_keys(&sources, &span, &present).await);
        }
        periods.extend(stretch.unknown);
    }
    Ok(limited(periods))
}

/// The position of the next full backup of the bisection.
fn next_to_restore(known: &BTreeMap<usize, Stretch>) -> Option<usize> {
    if !known.contains_key(&0) {
        return Some(0);
    }
    known.iter().zip(known.iter().skip(1)).find_map(|((low, earlier), (high, later))| {
        (high - low > 1 && !earlier.continues_in(later)).then(|| low.midpoint(*high))
    })
}

async fn restore(
    backups: &Backups,
    archive: &Archive,
    full: &Full,
    end: Point,
) -> Result<Stretch, BackupError> {
    let (scratch, seal) = (backups.scratch(), backups.pipeline.keyring().seal());
    let (until, mut spans) = (Until::Index(end.log_id.index), vec![]);
    let restored = verification::verify(archive, full, until, &scratch, seal, &mut spans).await;

    let unknown = match restored {
        // Old full backups are kept without their log.
        Ok(_)
        | Err(BackupError::Archive(ArchiveError::Missing { .. } | ArchiveError::Gap { .. })) => {
            None
        }
        Err(error) if error.is_temporary() => return Err(error),
        Err(error) => {
            let first = spans.last().map_or(full.point(), |span| span.last);
            Some(BackupKeyPeriod { problem: error.to_string(), ..period(first, end, "unknown") })
        }
    };
    Ok(Stretch { spans, unknown })
}

/// Tries the key file and the key service of this member, as a restored member would.
async fn try_keys(sources: &KeySources, span: &Span, present: &SlotTable) -> BackupKeyPeriod {
    let in_state = |state| period(span.first, span.last, state);
    let Some(table) = &span.slots else {
        return in_state("no-keys");
    };

    let (mut untried, mut problems) = (vec![], vec![]);
    for slot in table.slots() {
        match open(sources, table, slot).await {
            Ok(true) => return BackupKeyPeriod { keys: needed([slot]), ..in_state("opens") },
            // Its secret should still exist as long as the cluster has the slot.
            Ok(false) if present.slots().iter().any(|it| it.key == slot.key) => untried.push(slot),
            Ok(false) => problems.push(format!("slot {} was removed", slot.id.0)),
            Err(problem) => problems.push(problem),
        }
    }

    problems.dedup();
    let problem = problems.join("; ");
    if untried.is_empty() {
        BackupKeyPeriod { keys: needed(table.slots()), problem, ..in_state("closed") }
    } else {
        BackupKeyPeriod { keys: needed(untried), problem, ..in_state("untried") }
    }
}

/// Opens the root key with a slot. Returns `false` if this member has no secret to try.
async fn open(sources: &KeySources, table: &SlotTable, slot: &Slot) -> Result<bool, String> {
    let key = match (&slot.method, sources.key_file(), sources.service()) {
        (Method::File, Some(file), _) if !file.is_pipe() => {
            block_in_place(|| file.read()).map_err(|error| error.to_string())?
        }
        (Method::Service(encrypted), _, Some(service)) => {
            service.decrypt(encrypted, slot.key).await.map_err(|error| error.to_string())?
        }
        _ => return Ok(false),
    };
    if !key.id().is_ok_and(|id| id == slot.key) {
        return Ok(false);
    }

    // The keyring of a member that never starts.
    let opened = Keyring::join(Owner { cluster: 0, member: 0 }, table.clone(), key, 0);
    opened.map(|_| true).map_err(|error| error.to_string())
}

fn period(first: Point, last: Point, state: &str) -> BackupKeyPeriod {
    let point = |point: Point| BackupPoint { index: point.log_id.index, unix_ms: point.time_ms };
    BackupKeyPeriod {
        first: Some(point(first)),
        last: Some(point(last)),
        state: state.into(),
        ..BackupKeyPeriod::default()
    }
}

fn append(periods: &mut Vec<BackupKeyPeriod>, next: BackupKeyPeriod) {
    match periods.last_mut() {
        Some(known) if known.state == next.state && known.keys == next.keys => {
            known.last = next.last;
        }
        _ => periods.push(next),
    }
}

/// Replaces the oldest periods by one if there are too many.
fn limited(mut periods: Vec<BackupKeyPeriod>) -> Vec<BackupKeyPeriod> {
    if periods.len() <= PERIODS_MAX {
        return periods;
    }
    let newest = periods.split_off(periods.len() - PERIODS_MAX + 1);
    let oldest = BackupKeyPeriod {
        first: periods.first().and_then(|period| period.first),
        last: periods.last().and_then(|period| period.last),
        state: "unknown".into(),
        keys: String::new(),
        problem: format!("{} older periods are not listed", periods.len()),
    };
    std::iter::once(oldest).chain(newest).collect()
}
