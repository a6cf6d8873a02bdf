//! The registry of instances: the last report of each process that reports to this member.
//!
//! ```text
//!   tenant -> APPLICATION/INSTANCE/WHO -> process -> the encoded report, its number and its age
//! ```
//!
//! The authenticated name is part of the key, so a caller can only replace its own reports. An instance that reports to
//! another member leaves its old report behind; the number of a report tells which one is newer
//! (`service::instances::collect`). This state is neither replicated nor stored: after a restart it is complete
//! again when all instances have reported, at the latest after a minute.
//!
//! A process that is killed cannot remove its report. Its stream ends, however, which [`connections`] knows.
//!
//! Limits: [`INSTANCES_MAX`] and [`BYTES_MAX`] for all tenants together. If the registry is full, the tenant that uses the most
//! of it loses instances for each new one of another tenant, and its own new instances are rejected. Reports are dropped after
//! [`KEPT_FOR`].

pub mod connections;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_domain::drift::DriftRejection;
use meridian_domain::drift::state::SILENT_AFTER_MS;
use meridian_domain::name::TenantId;
use parking_lot::Mutex;

use self::connections::Connections;

/// The maximum number of instances on one member. Each process counts.
pub const INSTANCES_MAX: usize = 100_000;

/// The maximum number of processes of an instance on one member. A further one replaces the one with the oldest report.
pub const PROCESSES_MAX: usize = 256;

/// The maximum memory for reports on one member, in bytes. Reports usually have 100 to 200 bytes.
const BYTES_MAX: usize = 64 * 1024 * 1024;

/// What an instance counts in addition to its report when tenants are compared, in bytes: so many small reports use as much of the
/// registry as a few large ones.
const ENTRY_BYTES: usize = BYTES_MAX / INSTANCES_MAX;

/// How long the last report of an instance is kept. An instance that has disappeared is visible for this time.
const KEPT_FOR: Duration = Duration::from_mins(15);

/// How often expired reports are removed.
const CLEANING_INTERVAL: Duration = Duration::from_mins(1);

/// The last report of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The random number of the process; zero if the instance names none.
    pub process: u64,
    /// Whether the report has no documents: the process has ended.
    pub is_last: bool,
    /// Increases with each report of the instance.
    pub number: u64,
    pub received: Instant,
    /// The source address, if known.
    pub address: Option<IpAddr>,
    /// An encoded `meridian.v1.ReportInstanceRequest`.
    pub report: Bytes,
}

/// The key of an instance, and the number of one of its processes.
pub type ProcessKey = (Box<str>, u64);

type Entries = BTreeMap<ProcessKey, Entry>;

pub struct Registry {
    pub connections: Connections,
    content: Mutex<Content>,
    instances_max: usize,
}

/// The instances of a tenant.
#[derive(Default)]
struct TenantInstances {
    entries: Entries,
    /// The part of the registry that it uses, in bytes: see [`ENTRY_BYTES`].
    used: usize,
}

#[derive(Default)]
struct Content {
    tenants: HashMap<TenantId, TenantInstances>,
    count: usize,
    bytes: usize,
    cleaned: Option<Instant>,
}

impl Default for Registry {
    fn default() -> Self {
        Self::with_limit(INSTANCES_MAX)
    }
}

impl Registry {
    fn with_limit(instances_max: usize) -> Self {
        Self { connections: Connections::default(), content: Mutex::default(), instances_max }
    }

    /// Stores a report, unless the registry has a newer one. Returns the number of the tenant's processes on this member.
    pub fn store(
        &self,
        tenant: TenantId,
        key: &str,
        entry: Entry,
    ) -> Result<usize, DriftRejection> {
        self.store_beside_others(tenant, key, entry, false)
    }

    /// Like [`Registry::store`]. `others_run`: the instance has further processes, which may report
    /// to other members or start later, so a last report is kept.
    pub fn store_beside_others(
        &self,
        tenant: TenantId,
        key: &str,
        entry: Entry,
        others_run: bool,
    ) -> Result<usize, DriftRejection> {
        let mut content = self.content.lock();
        let now = entry.received;
        let is_due = |cleaned| now.saturating_duration_since(cleaned) > CLEANING_INTERVAL;
        if content.cleaned.is_none_or(is_due) {
            content.remove_expired(now);
        }
        let place = (Box::from(key), entry.process);
        let known = content.get(tenant, &place).map(|known| (known.number, known.used(key)));
        if known.is_none_or(|(number, _)| number < entry.number) {
            let has_others = content.remove_ended(tenant, key, &entry, others_run) || others_run;
            if entry.is_last && !has_others {
                content.remove(tenant, &place);
            } else {
                // A last report stays while other processes have one: it tells a planned end from a crash, and hides killed ones.
                let growth = entry.used(key).saturating_sub(known.map_or(0, |(_, used)| used));
                if growth > 0 {
                    content.make_room(tenant, growth, known.is_none(), self.instances_max)?;
                }
                content.insert(tenant, place, entry);
            }
        }
        let own = content.tenants.get(&tenant);
        Ok(own.map_or(0, |own| own.entries.len()))
    }

    /// The last report of a process.
    pub fn last(&self, tenant: TenantId, key: &str, process: u64) -> Option<Bytes> {
        self.content.lock().get(tenant, &(key.into(), process)).map(|known| known.report.clone())
    }

    /// The processes of a tenant whose keys begin with `prefix` and are greater than `after`, sorted by key. The flag says
    /// whether others follow.
    pub fn page(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: &str,
        limit: usize,
        now: Instant,
    ) -> (Vec<(ProcessKey, Entry)>, bool) {
        let content = self.content.lock();
        let Some(TenantInstances { entries, .. }) = content.tenants.get(&tenant) else {
            return (vec![], false);
        };
        page(entries, prefix, after, limit, |entry| !entry.is_expired(now))
    }
}

/// A page with `limit` processes, or more to complete the last instance. The flag says whether others follow.
fn page<T: Clone>(
    all: &BTreeMap<ProcessKey, T>,
    prefix: &str,
    after: &str,
    limit: usize,
    is_wanted: impl Fn(&T) -> bool,
) -> (Vec<(ProcessKey, T)>, bool) {
    let range = all.range((Box::<str>::from(after.max(prefix)), 0)..);
    let selected = range.take_while(|((key, _), _)| key.starts_with(prefix));
    let mut found: Vec<(ProcessKey, T)> = vec![];
    for (place, value) in selected.filter(|((key, _), value)| **key != *after && is_wanted(value)) {
        if found.len() >= limit && found.last().is_none_or(|((key, _), _)| *key != place.0) {
            return (found, true);
        }
        found.push((place.clone(), value.clone()));
    }
    (found, false)
}

impl Entry {
    fn is_expired(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.received) > KEPT_FOR
    }

    fn bytes(&self, key: &str) -> usize {
        key.len() + self.report.len()
    }

    /// See [`TenantInstances::used`].
    fn used(&self, key: &str) -> usize {
        self.bytes(key) + ENTRY_BYTES
    }
}

impl Content {
    fn get(&self, tenant: TenantId, place: &ProcessKey) -> Option<&Entry> {
        self.tenants.get(&tenant)?.entries.get(place)
    }

    fn insert(&mut self, tenant: TenantId, place: ProcessKey, entry: Entry) {
        self.remove(tenant, &place);
        self.count += 1;
        self.bytes += entry.bytes(&place.0);
        let own = self.tenants.entry(tenant).or_default();
        own.used += entry.used(&place.0);
        own.entries.insert(place, entry);
    }

    fn remove(&mut self, tenant: TenantId, place: &ProcessKey) {
        let Some(own) = self.tenants.get_mut(&tenant) else {
            return;
        };
        if let Some(entry) = own.entries.remove(place) {
            self.count -= 1;
            self.bytes -= entry.bytes(&place.0);
            own.used -= entry.used(&place.0);
        }
        if own.entries.is_empty() {
            self.tenants.remove(&tenant);
        }
    }

    /// Removes the other processes of an instance that a new report makes irrelevant. Returns whether some remain.
    fn remove_ended(&mut self, tenant: TenantId, key: &str, new: &Entry, others_run: bool) -> bool {
        let Some(own) = self.tenants.get(&tenant) else {
            return false;
        };
        let all = own.entries.range((Box::<str>::from(key), 0)..=(key.into(), u64::MAX));
        let mut others: Vec<&Entry> =
            all.map(|(_, other)| other).filter(|other| other.process != new.process).collect();
        others.sort_by_key(|other| std::cmp::Reverse(other.received));
        let silent_after = Duration::from_millis(SILENT_AFTER_MS);
        let have_all_ended = new.is_last && !others_run && others.iter().all(|other| other.is_last);
        let is_ended = |at: usize, other: &Entry| {
            at + 1 >= PROCESSES_MAX
                || have_all_ended
                || new.received.saturating_duration_since(other.received) > silent_after
        };
        let ended = others.iter().enumerate().filter(|(at, other)| is_ended(*at, other));
        let ended: Vec<u64> = ended.map(|(_, other)| other.process).collect();
        let remain = others.len() > ended.len();
        for process in ended {
            self.remove(tenant, &(key.into(), process));
        }
        remain
    }

    /// Makes room for a new instance or a larger report, at the expense of the tenant that uses the most.
    fn make_room(
        &mut self,
        tenant: TenantId,
        needed: usize,
        is_new: bool,
        instances_max: usize,
    ) -> Result<(), DriftRejection> {
        while (is_new && self.count >= instances_max) || self.bytes >= BYTES_MAX {
            let largest = self.tenants.iter().max_by_key(|(_, other)| other.used);
            let own = self.tenants.get(&tenant).map_or(0, |own| own.used);
            let last = match largest {
                Some((largest, other)) if other.used > own + needed => {
                    other.entries.last_key_value().map(|(key, _)| (*largest, key.clone()))
                }
                _ => None,
            };
            let Some((largest, key)) = last else {
                return Err(DriftRejection::RegistryFull { limit: instances_max });
            };
            self.remove(largest, &key);
        }
        Ok(())
    }

    fn remove_expired(&mut self, now: Instant) {
        self.cleaned = Some(now);
        let (mut count, mut bytes) = (0, 0);
        self.tenants.retain(|_, own| {
            own.entries.retain(|_, entry| !entry.is_expired(now));
            own.used = own.entries.iter().map(|((key, _), entry)| entry.used(key)).sum();
            count += own.entries.len();
            bytes += own.used - own.entries.len() * ENTRY_BYTES;
            !own.entries.is_empty()
        });
        (self.count, self.bytes) = (count, bytes);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn entry(number: u64, received: Instant) -> Entry {
        let report = Bytes::from_static(b"report");
        Entry { process: 0, is_last: false, number, received, address: None, report }
    }

    fn keys(
        registry: &Registry,
        tenant: u32,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> (Vec<String>, bool) {
        let now = Instant::now();
        let (found, more) = registry.page(TenantId(tenant), prefix, after, limit, now);
        (found.into_iter().map(|((key, _), _)| key.into()).collect(), more)
    }

    #[test]
    fn pages_are_sorted_and_limited_to_a_prefix() {
        let registry = Registry::default();
        let now = Instant::now();
        for key in ["shop/b/x", "pay/a/x", "shop/a/y", "shop/a/x", "shopping/a/x"] {
            registry.store(TenantId(1), key, entry(1, now)).unwrap();
        }
        registry.store(TenantId(2), "shop/z/x", entry(1, now)).unwrap();
        let found = |prefix, after, limit| keys(&registry, 1, prefix, after, limit);
        let owned = |keys: &[&str]| keys.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(found("shop/", "", 2), (owned(&["shop/a/x", "shop/a/y"]), true));
        assert_eq!(found("shop/", "shop/a/y", 2), (owned(&["shop/b/x"]), false));
        assert_eq!(found("", "", 9).0.len(), 5);
        assert_eq!(found("shop/", "shop/z", 2), (vec![], false));
        assert_eq!(found("nothing/", "", 2), (vec![], false));
    }

    #[test]
    fn older_reports_are_ignored_and_old_ones_expire() {
        let registry = Registry::default();
        let start = Instant::now();
        let store = |key, number, after: Duration| {
            registry.store(TenantId(1), key, entry(number, start + after)).unwrap()
        };
        store("a/1/x", 7, Duration::ZERO);
        store("a/1/x", 6, Duration::from_mins(1));
        let later = start + KEPT_FOR + Duration::from_secs(1);
        let (found, _) = registry.page(TenantId(1), "", "", 9, later);
        assert!(found.is_empty());
        assert_eq!(store("a/2/x", 1, KEPT_FOR + Duration::from_secs(1)), 1);
        let end = |number| {
            let last = Entry { is_last: true, ..entry(number, later) };
            registry.store(TenantId(1), "a/2/x", last).unwrap()
        };
        assert_eq!(end(1), 1);
        assert_eq!(keys(&registry, 1, "", "", 9).0, ["a/2/x"]);
        assert_eq!(end(2), 0);
        let content = registry.content.lock();
        assert_eq!((content.count, content.bytes, content.tenants.len()), (0, 0, 0));
    }

    #[test]
    fn processes_have_their_own_reports_until_they_end_or_fall_silent() {
        let (registry, start) = (Registry::default(), Instant::now());
        let store = |key, process, number, is_last, seconds| {
            let received = start + Duration::from_secs(seconds);
            let entry = Entry { process, is_last, ..entry(number, received) };
            registry.store(TenantId(1), key, entry).unwrap()
        };
        assert_eq!([1, 2, 3].map(|process| store("a", process, 1, false, 0)), [1, 2, 3]);
        store("b", 0, 1, false, 0);
        // A page does not end inside an instance.
        assert_eq!(keys(&registry, 1, "", "", 1), (vec!["a".to_owned(); 3], true));
        assert_eq!(keys(&registry, 1, "", "a", 1), (vec!["b".to_owned()], false));
        assert_eq!([1, 2, 3].map(|process| store("a", process, 2, true, 1)), [4, 4, 1]);
        assert_eq!(store("b", 7, 2, false, 200), 1);
        let counts = (1..=300).map(|process| store("b", process, 3, false, 200));
        assert_eq!(counts.max(), Some(PROCESSES_MAX));
    }

    #[test]
    fn a_full_registry_takes_from_the_largest_tenant() {
        let registry = Registry::with_limit(4);
        let now = Instant::now();
        let store = |tenant, key| registry.store(TenantId(tenant), key, entry(1, now));
        for key in ["a", "b", "c", "d"] {
            store(1, key).unwrap();
        }
        assert!(matches!(store(1, "e"), Err(DriftRejection::RegistryFull { limit: 4 })));
        // Known instances can still report.
        registry.store(TenantId(1), "d", entry(2, now)).unwrap();
        store(2, "a").unwrap();
        store(2, "b").unwrap();
        assert!(store(2, "c").is_err());
        assert_eq!(keys(&registry, 1, "", "", 9).0, ["a", "b"]);
        assert_eq!(keys(&registry, 2, "", "", 9).0, ["a", "b"]);
    }

    #[test]
    fn a_tenant_with_few_large_reports_does_not_displace_many_small_ones() {
        let registry = Registry::default();
        let now = Instant::now();
        let store = |tenant, key: &str, report: Bytes| {
            let entry = Entry { report, ..entry(1, now) };
            registry.store(TenantId(tenant), key, entry).unwrap();
        };
        let small = || Bytes::from_static(b"report");
        for number in 0..9 {
            store(1, &number.to_string(), small());
        }
        let large = Bytes::from(vec![0; BYTES_MAX / 4]);
        for key in ["a", "b", "c", "d"] {
            store(2, key, large.clone());
        }
        store(3, "a", small());
        assert_eq!(keys(&registry, 1, "", "", 99).0.len(), 9);
        assert_eq!(keys(&registry, 2, "", "", 99).0, ["a", "b", "c"]);
    }

    #[test]
    #[ignore = "slow; .ci/release runs it"]
    fn a_member_keeps_up_to_100_000_instances() {
        let registry = Registry::default();
        let now = Instant::now();
        let store = |n: usize| registry.store(TenantId(1), &format!("a/{n}/x"), entry(1, now));
        for n in 1..=100_000 {
            assert_eq!(store(n).unwrap(), n);
        }
        assert!(matches!(store(100_001), Err(DriftRejection::RegistryFull { limit: 100_000 })));
    }

    #[test]
    fn a_member_keeps_up_to_64_mib_of_reports() {
        let registry = Registry::default();
        let now = Instant::now();
        // With its key of four bytes, each has 32 KiB.
        let report = Bytes::from(vec![0; (32 << 10) - 4]);
        for n in 1..=2_048_usize {
            let large = Entry { report: report.clone(), ..entry(1, now) };
            assert_eq!(registry.store(TenantId(1), &format!("{n:04}"), large).unwrap(), n);
        }
        let refused = registry.store(TenantId(1), "a", entry(1, now));
        assert!(matches!(refused, Err(DriftRejection::RegistryFull { .. })));
        // Known instances can go on reporting, but not more.
        for (number, bytes, is_stored) in
            [(2, 1 << 20, false), (3, report.len(), true), (4, 9, true)]
        {
            let next = Entry { report: Bytes::from(vec![0; bytes]), ..entry(number, now) };
            assert_eq!(registry.store(TenantId(1), "0001", next).is_ok(), is_stored, "{bytes}");
        }
    }
}
