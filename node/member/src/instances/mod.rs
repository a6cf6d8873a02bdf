//! The registry of instances: the last report of each instance that reports to this member.
//!
//! ```text
//!   tenant -> APPLICATION/INSTANCE/WHO -> the encoded report, its number and its age
//! ```
//!
//! The authenticated name is part of the key, so a caller can only replace its own reports. An instance that reports to
//! another member leaves its old report behind; the number of a report tells which one is newer
//! (`service::instances::collect`). This state is neither replicated nor stored: after a restart it is complete
//! again when all instances have reported, at the latest after a minute.
//!
//! Limits: [`INSTANCES_MAX`] and [`BYTES_MAX`] for all tenants together. If the registry is full, the tenant that uses the most
//! of it loses instances for each new one of another tenant, and its own new instances are rejected. Reports are dropped after
//! [`KEPT_FOR`].

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::ops::Bound;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_domain::drift::DriftRejection;
use meridian_domain::name::TenantId;
use parking_lot::Mutex;

/// The maximum number of instances on one member.
pub const INSTANCES_MAX: usize = 100_000;

/// The maximum memory for reports on one member, in bytes. Reports usually have 100 to 200 bytes.
const BYTES_MAX: usize = 64 * 1024 * 1024;

/// What an instance counts in addition to its report when tenants are compared, in bytes: so many small reports use as much of the
/// registry as a few large ones.
const ENTRY_BYTES: usize = BYTES_MAX / INSTANCES_MAX;

/// How long the last report of an instance is kept. An instance that has disappeared is visible for this time.
const KEPT_FOR: Duration = Duration::from_mins(15);

/// How often expired reports are removed.
const CLEANING_INTERVAL: Duration = Duration::from_mins(1);

/// The last report of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Increases with each report of the instance.
    pub number: u64,
    pub received: Instant,
    /// The source address, if known.
    pub address: Option<IpAddr>,
    /// An encoded `meridian.v1.ReportInstanceRequest`.
    pub report: Bytes,
}

type Entries = BTreeMap<Box<str>, Entry>;

pub struct Registry {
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
        Self { content: Mutex::default(), instances_max }
    }

    /// Stores a report, unless the registry has a newer one. Returns the number of the tenant's instances on this member.
    pub fn store(
        &self,
        tenant: TenantId,
        key: &str,
        entry: Entry,
    ) -> Result<usize, DriftRejection> {
        let mut content = self.content.lock();
        let now = entry.received;
        let is_due = |cleaned| now.saturating_duration_since(cleaned) > CLEANING_INTERVAL;
        if content.cleaned.is_none_or(is_due) {
            content.remove_expired(now);
        }
        let known = content.get(tenant, key).map(|known| (known.number, known.used(key)));
        if known.is_none_or(|(number, _)| number < entry.number) {
            let growth = entry.used(key).saturating_sub(known.map_or(0, |(_, used)| used));
            if growth > 0 {
                content.make_room(tenant, growth, known.is_none(), self.instances_max)?;
            }
            content.insert(tenant, key, entry);
        }
        let own = content.tenants.get(&tenant);
        Ok(own.map_or(0, |own| own.entries.len()))
    }

    /// The last report of an instance.
    pub fn last(&self, tenant: TenantId, key: &str) -> Option<Bytes> {
        self.content.lock().get(tenant, key).map(|known| known.report.clone())
    }

    /// Removes an instance, unless it has sent a newer report.
    pub fn remove(&self, tenant: TenantId, key: &str, number: u64) {
        let mut content = self.content.lock();
        let known = content.get(tenant, key);
        if known.is_some_and(|known| known.number < number) {
            content.remove(tenant, key);
        }
    }

    /// The instances of a tenant whose keys begin with `prefix` and are greater than `after`, sorted by key. The flag says
    /// whether others follow.
    pub fn page(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: &str,
        limit: usize,
        now: Instant,
    ) -> (Vec<(Box<str>, Entry)>, bool) {
        let content = self.content.lock();
        let Some(TenantInstances { entries, .. }) = content.tenants.get(&tenant) else {
            return (vec![], false);
        };
        let start = if after >= prefix { Bound::Excluded(after) } else { Bound::Included(prefix) };
        let range = entries.range::<str, _>((start, Bound::Unbounded));
        let selected = range.take_while(|(key, _)| key.starts_with(prefix));
        let mut live = selected.filter(|(_, entry)| !entry.is_expired(now));
        let found = live.by_ref().take(limit);
        let found = found.map(|(key, entry)| (key.clone(), entry.clone())).collect();
        (found, live.next().is_some())
    }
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
    fn get(&self, tenant: TenantId, key: &str) -> Option<&Entry> {
        self.tenants.get(&tenant)?.entries.get(key)
    }

    fn insert(&mut self, tenant: TenantId, key: &str, entry: Entry) {
        self.remove(tenant, key);
        self.count += 1;
        self.bytes += entry.bytes(key);
        let own = self.tenants.entry(tenant).or_default();
        own.used += entry.used(key);
        own.entries.insert(key.into(), entry);
    }

    fn remove(&mut self, tenant: TenantId, key: &str) {
        let Some(own) = self.tenants.get_mut(&tenant) else {
            return;
        };
        if let Some(entry) = own.entries.remove(key) {
            self.count -= 1;
            self.bytes -= entry.bytes(key);
            own.used -= entry.used(key);
        }
        if own.entries.is_empty() {
            self.tenants.remove(&tenant);
        }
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
            own.used = own.entries.iter().map(|(key, entry)| entry.used(key)).sum();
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
        Entry { number, received, address: None, report: Bytes::from_static(b"report") }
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
        (found.into_iter().map(|(key, _)| key.into()).collect(), more)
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
        registry.remove(TenantId(1), "a/2/x", 1);
        assert_eq!(keys(&registry, 1, "", "", 9).0, ["a/2/x"]);
        registry.remove(TenantId(1), "a/2/x", 2);
        let content = registry.content.lock();
        assert_eq!((content.count, content.bytes, content.tenants.len()), (0, 0, 0));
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
