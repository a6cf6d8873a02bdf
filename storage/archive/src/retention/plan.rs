//! The retention plan: which objects are deleted. A pure function of the content of the archive.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use chrono::{DateTime, Datelike as _, NaiveDate};

use super::Policy;
use crate::hash::ObjectHash;

/// A day in milliseconds. Parts are deleted this long after their manifest, or after they were written if there is
/// none. Files of the log are deleted this long after they were joined.
pub(super) const DAY_MS: u64 = 24 * 3_600_000;

/// The number of days for which the log is kept in addition: the current one has only begun, and a restore that began
/// yesterday may still read.
pub(super) const LOG_DAYS_MORE: usize = 2;

/// A full backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredFull {
    /// Its log index.
    pub index: u64,
    /// The leader's time.
    pub time_ms: u64,
    /// Whether it was verified.
    pub verified: bool,
    /// When its manifest was written, by the clock of the storage.
    pub modified_ms: u64,
    pub parts: Vec<ObjectHash>,
}

/// A file of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoredLog {
    /// The index of its first entry.
    pub first: u64,
    /// The index of its last entry, for joined copies.
    pub last: Option<u64>,
    /// When it was written, by the clock of the storage.
    pub modified_ms: u64,
}

/// Everything that exists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Full backups, by log index.
    pub fulls: Vec<StoredFull>,
    /// Full backups whose manifest was moved to `removed/`.
    pub removed: Vec<StoredFull>,
    /// Files of the log, in any order.
    pub log: Vec<StoredLog>,
    /// Parts of full backups, with the time when they were written.
    pub data: Vec<(ObjectHash, u64)>,
    /// Whether a manifest cannot be read. Then it is unknown which parts are needed, and none is deleted.
    pub has_unreadable: bool,
}

impl Inventory {
    /// The time by which ages are measured: an object is old only by both clocks, that of the
    /// storage and the local one.
    pub(super) fn now_ms(&self, local_ms: u64) -> u64 {
        let newest = self.data.iter().map(|(_, modified_ms)| *modified_ms);
        let newest = newest.chain(self.log.iter().map(|file| file.modified_ms));
        newest.max().unwrap_or(0).min(local_ms)
    }
}

/// What to delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The log indexes of full backups whose manifest is moved to `removed/`.
    pub remove: Vec<u64>,
    /// The log indexes of manifests in `removed/` that are deleted.
    pub forget: Vec<u64>,
    pub log: Vec<StoredLog>,
    pub data: Vec<ObjectHash>,
}

/// Plans what to delete at `now_ms`, the local time.
pub fn plan(inventory: &Inventory, policy: &Policy, now_ms: u64) -> Plan {
    let window = window_start(&inventory.log, policy);
    let base = inventory.fulls.iter().rfind(|full| full.index < window);
    let mut kept = kept(&inventory.fulls, policy);
    kept.extend(base.map(|base| base.index));
    // Each of them can be the only base of the points behind it: the first one of an archive, or after a gap in the log.
    let later = inventory.fulls.iter().filter(|full| full.index >= window);
    kept.extend(later.map(|full| full.index));
    let fulls = inventory.fulls.iter().map(|full| full.index);
    let now_ms = inventory.now_ms(now_ms);
    let is_old = |modified_ms: u64| now_ms.saturating_sub(modified_ms) > DAY_MS;
    let (forgotten, waiting): (Vec<_>, Vec<_>) =
        inventory.removed.iter().partition(|full| is_old(full.modified_ms));
    let named = inventory.fulls.iter().chain(waiting);
    let needed: HashSet<_> = named.flat_map(|full| &full.parts).collect();
    let data = inventory.data.iter().filter(|(hash, modified_ms)| {
        is_old(*modified_ms) && !needed.contains(hash) && !inventory.has_unreadable
    });
    Plan {
        remove: fulls.filter(|index| !kept.contains(index)).collect(),
        forget: forgotten.iter().map(|full| full.index).collect(),
        log: old_log(&inventory.log, base.map_or(0, |base| base.index), &is_old),
        data: data.map(|(hash, _)| *hash).collect(),
    }
}

/// The first entry that must be restorable at any point.
///
/// Days are counted by the times of the files, which are wrong if the clock was. A time that is followed by an earlier one
/// was too late, or the other one too early. So both are tried, and more is kept.
fn window_start(log: &[StoredLog], policy: &Policy) -> u64 {
    let mut files = log.to_vec();
    files.sort_unstable();
    let days = policy.log_days as usize + LOG_DAYS_MORE;
    let firsts = || files.iter().map(|file| file.first);
    let mut highest = 0;
    let rising = files.iter().map(|file| {
        highest = file.modified_ms.max(highest);
        highest
    });
    let rising: Vec<_> = rising.zip(firsts()).collect();
    let mut lowest = u64::MAX;
    let falling = files.iter().rev().map(|file| {
        lowest = file.modified_ms.min(lowest);
        lowest
    });
    let mut falling: Vec<_> = falling.zip(firsts().rev()).collect();
    falling.reverse();
    first_of_last_days(&rising, days).min(first_of_last_days(&falling, days))
}

/// The first entry of the last `days` with files. `files` are times, which never fall, and first entries.
fn first_of_last_days(files: &[(u64, u64)], days: usize) -> u64 {
    let (mut found, mut current, mut first) = (0, None, 0);
    for (time_ms, entry) in files.iter().rev() {
        let day = Some(time_ms / DAY_MS);
        found += usize::from(day != current);
        if found > days {
            break;
        }
        (current, first) = (day, *entry);
    }
    first
}

/// The full backups that the policy keeps.
fn kept(fulls: &[StoredFull], policy: &Policy) -> BTreeSet<u64> {
    let newest = fulls.last();
    let verified = fulls.iter().rfind(|full| full.verified);
    let mut kept: BTreeSet<u64> = newest.iter().chain(&verified).map(|f| f.index).collect();
    kept.extend(last_of_each(fulls, policy.daily as usize, &|full| day(full).num_days_from_ce()));
    kept.extend(last_of_each(fulls, policy.weekly as usize, &|full| day(full).iso_week()));
    kept.extend(last_of_each(fulls, policy.monthly as usize, &|full| {
        (day(full).year(), day(full).month())
    }));
    kept.extend(last_of_each(fulls, policy.yearly as usize, &|full| day(full).year()));
    kept
}

/// The last full backup of each of the newest periods that have one.
fn last_of_each<P: Ord>(
    fulls: &[StoredFull],
    periods: usize,
    period: &dyn Fn(&StoredFull) -> P,
) -> Vec<u64> {
    // A later backup replaces an earlier one of the same period.
    let last: BTreeMap<P, u64> = fulls.iter().map(|f| (period(f), f.index)).collect();
    last.into_values().rev().take(periods).collect()
}

/// The day of a backup, by the leader's time in UTC.
fn day(full: &StoredFull) -> NaiveDate {
    let time = i64::try_from(full.time_ms).ok();
    let time = time.and_then(DateTime::from_timestamp_millis);
    time.unwrap_or_default().date_naive()
}

/// The files with entries up to `base` only, and those that were joined long enough ago.
fn old_log(log: &[StoredLog], base: u64, is_old: &dyn Fn(u64) -> bool) -> Vec<StoredLog> {
    let firsts: BTreeSet<u64> = log.iter().map(|file| file.first).collect();
    // For each copy, the last entry that is in it or in a copy that begins earlier.
    let mut copied: BTreeMap<u64, u64> = BTreeMap::new();
    let mut end = 0;
    let mut copies: Vec<_> = log.iter().filter(|file| is_old(file.modified_ms)).collect();
    copies.sort_unstable();
    for (first, last) in copies.iter().filter_map(|file| Some((file.first, file.last?))) {
        end = last.max(end);
        copied.insert(first, end);
    }
    let is_copied = |first: u64| {
        let before = copied.range(..=first).next_back();
        before.is_some_and(|(_, end)| first <= *end)
    };
    let is_obsolete = |file: &&StoredLog| match file.last {
        Some(last) => last <= base,
        None => {
            let next = firsts.range(file.first.saturating_add(1)..).next();
            let ends_before = next.is_some_and(|next| *next <= base.saturating_add(1));
            ends_before || is_copied(file.first)
        }
    };
    log.iter().filter(is_obsolete).copied().collect()
}

#[cfg(test)]
mod tests;
