//! Counters of wrong passwords, to limit password guessing.
//!
//! ```text
//!   user and address     several in a row lock the pair for some time; other addresses are not affected
//!   tenant and address   a burst is allowed, then one per second, regardless of the user
//! ```
//!
//! For the lock, a wrong password counts once, however often it is repeated. A service that still has the old password after a
//! change would otherwise lock out all others behind the same gateway. Repetitions guess nothing.
//!
//! Tenants are counted separately, so an attack on one does not lock out users of another behind the same gateway. A
//! user is locked only for one address; otherwise, strangers could lock out any user. IPv6 addresses are counted by
//! their first 64 bits, which is the network of one customer. Unknown users are counted like others.
//!
//! A change of the user, such as a new password, begins a new counter. The generation of the user is replicated, so this
//! ends the lock on all members.
//!
//! Each member has its own counters, in memory. The tables hold at most [`PAIRS_MAX`] and [`ADDRESSES_MAX`] entries in
//! two generations: when the newer one is full, the older one is dropped. So memory and time per attempt stay constant
//! during an attack with many users and addresses.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::{Duration, Instant};

use meridian_store::access::grant::Address;
use meridian_store::name::TenantId;
use parking_lot::Mutex;

/// Maximum number of counted pairs of user and address.
pub const PAIRS_MAX: usize = 65_536;
/// Maximum number of counted addresses.
pub const ADDRESSES_MAX: usize = 65_536;
/// Number of wrong passwords that an address may send at once.
pub const ADDRESS_BURST: u32 = 100;
/// Interval after which an address may send another one.
pub const ADDRESS_EVERY: Duration = Duration::from_secs(1);

/// Number of different wrong passwords that are recognised when they are repeated.
const PASSWORDS_KEPT: usize = 4;

/// A login attempt.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    /// The tenant.
    pub tenant: TenantId,
    /// The user name, whether the user exists or not.
    pub user: &'a str,
    /// The generation of the user; zero if the user does not exist.
    pub generation: u64,
    /// The client address.
    pub from: Option<Address>,
}

/// When a pair of user and address is locked.
#[derive(Clone, Copy, Debug)]
pub struct Lock {
    /// Number of consecutive failures that lock the pair. Zero disables the lock.
    pub after: u32,
    /// Duration of the lock.
    pub span: Duration,
}

/// The counters of a member.
#[derive(Default)]
pub struct Failures {
    names: RandomState,
    counters: Mutex<Counters>,
}

#[derive(Default)]
struct Counters {
    pairs: Table<PAIRS_MAX>,
    addresses: Table<ADDRESSES_MAX>,
}

/// A table with at most `CAPACITY` entries. When it is full, the older half is dropped.
#[derive(Default)]
struct Table<const CAPACITY: usize> {
    newer: HashMap<u64, Row>,
    older: HashMap<u64, Row>,
}

#[derive(Clone, Copy)]
struct Row {
    count: u32,
    last: Instant,
    /// Keyed hashes of the last counted passwords, the newest first. Only pairs of user and address have any.
    passwords: [Option<u64>; PASSWORDS_KEPT],
}

impl<const CAPACITY: usize> Table<CAPACITY> {
    fn get(&self, key: u64) -> Option<Row> {
        self.newer.get(&key).or_else(|| self.older.get(&key)).copied()
    }

    fn remove(&mut self, key: u64) {
        self.newer.remove(&key);
        self.older.remove(&key);
    }

    /// Returns the entry of a key, and creates it if necessary.
    fn entry(&mut self, key: u64, now: Instant) -> &mut Row {
        let previous = self.older.remove(&key);
        if self.newer.len() >= CAPACITY / 2 && !self.newer.contains_key(&key) {
            self.older = std::mem::take(&mut self.newer);
        }
        let new = Row { count: 0, last: now, passwords: [None; PASSWORDS_KEPT] };
        self.newer.entry(key).or_insert(previous.unwrap_or(new))
    }
}

impl Failures {
    /// Returns how long the user or address must wait, or `None` if the attempt is allowed.
    pub fn wait(&self, attempt: Attempt<'_>, lock: Lock, now: Instant) -> Option<Duration> {
        let (pair, address) = self.keys(attempt);
        let mut counters = self.counters.lock();
        if let Some(row) = counters.pairs.get(pair) {
            // Compares durations, because `last + span` can overflow: a tenant may configure any duration.
            let passed = now.saturating_duration_since(row.last);
            let remaining = lock.span.saturating_sub(passed);
            if remaining.is_zero() {
                counters.pairs.remove(pair);
            } else if lock.after > 0 && row.count >= lock.after {
                return Some(remaining);
            }
        }
        let row = counters.addresses.get(address)?;
        let recovered = now.saturating_duration_since(row.last).as_secs() / ADDRESS_EVERY.as_secs();
        let remaining = u64::from(row.count).saturating_sub(recovered);
        (remaining >= u64::from(ADDRESS_BURST)).then_some(ADDRESS_EVERY)
    }

    /// Counts a wrong password. One of the last few counts only for the address.
    pub fn record_password(&self, attempt: Attempt<'_>, password: &str, now: Instant) {
        self.count(attempt, Some(self.hash(&password)), now);
    }

    /// Counts a wrong secret.
    pub fn record(&self, attempt: Attempt<'_>, now: Instant) {
        self.count(attempt, None, now);
    }

    fn count(&self, attempt: Attempt<'_>, password: Option<u64>, now: Instant) {
        let (pair, address) = self.keys(attempt);
        let mut counters = self.counters.lock();
        let row = counters.pairs.entry(pair, now);
        if password.is_none() || !row.passwords.contains(&password) {
            row.count = row.count.saturating_add(1);
            row.last = now;
            row.passwords.rotate_right(1);
            row.passwords[0] = password;
        }
        let row = counters.addresses.entry(address, now);
        let passed = now.saturating_duration_since(row.last).as_secs() / ADDRESS_EVERY.as_secs();
        let passed = u32::try_from(passed).unwrap_or(u32::MAX);
        if passed > 0 {
            row.count = row.count.saturating_sub(passed);
            row.last = now;
        }
        row.count = row.count.saturating_add(1);
    }

    /// Resets the counter of the pair after a correct password.
    pub fn reset(&self, attempt: Attempt<'_>) {
        let (pair, _) = self.keys(attempt);
        self.counters.lock().pairs.remove(pair);
    }

    /// The names are hashed with a key, so that the input of strangers is not kept in memory.
    fn keys(&self, attempt: Attempt<'_>) -> (u64, u64) {
        let Address(bytes) = attempt.from.unwrap_or(Address([0; 16]));
        let whole = u128::from_be_bytes(bytes);
        let v4 = whole >> 32 == 0xffff;
        let network = if v4 { whole } else { whole >> 64 << 64 };
        let pair = (attempt.tenant, attempt.user, attempt.generation, network);
        (self.hash(&pair), self.hash(&(attempt.tenant, network)))
    }

    fn hash(&self, value: &impl Hash) -> u64 {
        self.names.hash_one(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK: Lock = Lock { after: 10, span: Duration::from_mins(30) };

    fn attempt(user: &str, last: u8) -> Attempt<'_> {
        let from = Some(Address::v4([10, 0, 0, last]));
        Attempt { tenant: TenantId(1), user, generation: 1, from }
    }

    #[test]
    fn ten_wrong_passwords_lock_a_user_only_for_that_address() {
        let failures = Failures::default();
        let now = Instant::now();
        for _ in 0..10 {
            assert_eq!(failures.wait(attempt("alice", 1), LOCK, now), None);
            failures.record(attempt("alice", 1), now);
        }
        assert_eq!(failures.wait(attempt("alice", 1), LOCK, now), Some(LOCK.span));
        assert_eq!(failures.wait(attempt("alice", 2), LOCK, now), None);
        assert_eq!(failures.wait(attempt("bob", 1), LOCK, now), None);
        assert_eq!(failures.wait(attempt("alice", 1), LOCK, now + LOCK.span), None);
    }

    #[test]
    fn a_new_password_ends_the_lock_but_not_the_limit_of_the_address() {
        let failures = Failures::default();
        let (before, now) = (attempt("alice", 1), Instant::now());
        for _ in 0..10 {
            failures.record(before, now);
        }
        assert!(failures.wait(before, LOCK, now).is_some());
        let after = Attempt { generation: 2, ..before };
        assert_eq!(failures.wait(after, LOCK, now), None);
        for _ in 0..10 {
            failures.record(after, now);
        }
        assert!(failures.wait(after, LOCK, now).is_some());
        for generation in 3..=u64::from(ADDRESS_BURST) {
            failures.record(Attempt { generation, ..before }, now);
        }
        assert!(failures.wait(Attempt { generation: 1_000, ..before }, LOCK, now).is_some());
    }

    #[test]
    fn a_service_with_an_old_password_does_not_lock_the_user() {
        let failures = Failures::default();
        let alice = attempt("alice", 1);
        let now = Instant::now();
        for _ in 0..20 {
            failures.record_password(alice, "old", now);
            failures.record_password(alice, "older", now);
        }
        assert_eq!(failures.wait(alice, LOCK, now), None);
        for number in 0..8 {
            failures.record_password(alice, &format!("guess {number}"), now);
        }
        assert_eq!(failures.wait(alice, LOCK, now), Some(LOCK.span));
    }

    #[test]
    fn users_can_be_locked_without_a_time_limit() {
        let failures = Failures::default();
        let now = Instant::now();
        let permanent = Lock { after: 1, span: Duration::from_secs(u64::MAX) };
        failures.record(attempt("alice", 1), now);
        let later = now + Duration::from_hours(1);
        assert!(failures.wait(attempt("alice", 1), permanent, later).is_some());
    }

    #[test]
    fn a_correct_password_resets_the_counter() {
        let failures = Failures::default();
        let now = Instant::now();
        for _ in 0..9 {
            failures.record(attempt("alice", 1), now);
        }
        failures.reset(attempt("alice", 1));
        failures.record(attempt("alice", 1), now);
        assert_eq!(failures.wait(attempt("alice", 1), LOCK, now), None);
    }

    #[test]
    fn an_address_that_tries_many_users_is_slowed_down() {
        let failures = Failures::default();
        let now = Instant::now();
        for n in 0..ADDRESS_BURST {
            failures.record(attempt(&format!("user{n}"), 1), now);
        }
        assert!(failures.wait(attempt("other", 1), LOCK, now).is_some());
        assert!(failures.wait(attempt("other", 2), LOCK, now).is_none());
        let later = now + ADDRESS_EVERY;
        assert!(failures.wait(attempt("other", 1), LOCK, later).is_none());
        failures.record(attempt("other", 1), later);
        assert!(failures.wait(attempt("other", 1), LOCK, later).is_some());
    }

    #[test]
    fn tables_of_failures_are_limited_and_keep_active_callers() {
        let mut table = Table::<8>::default();
        let now = Instant::now();
        for key in 0..1_000u64 {
            table.entry(key, now).count += 1;
            table.entry(u64::MAX, now).count += 1;
            assert!(table.newer.len() + table.older.len() <= 8);
        }
        assert_eq!(table.get(u64::MAX).map(|row| row.count), Some(1_000));
        assert!(table.get(0).is_none() && table.get(999).is_some());
        table.remove(999);
        assert!(table.get(999).is_none());
    }
}
