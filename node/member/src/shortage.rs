//! The quotas that are almost used up, and what fills them. Versions that give way do not count.
//!
//! A search visits the rows of a tenant only near a quota, and again when its size has changed by
//! a hundredth.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::Unbounded;

use meridian_storage::mvcc::Keyspace;
use meridian_storage::mvcc::tree::Filter;
use meridian_storage::store::{Store, Tenant};
use meridian_store::key::Space;
use meridian_store::limits::PUT_OVERHEAD_BYTES;
use meridian_store::name::{TenantId, TenantName};

use crate::admission::quota::{TenantSpace, exceeded_share, reserve};
use crate::admission::refusals::Refusals;
use crate::old_versions::{Rule, Sizes};
use crate::settings::Settings;

/// A full store stops all tenants, so its warning comes earlier.
pub const STORE_PERCENT: u32 = 80;
pub const TENANT_PERCENT: u32 = 90;

/// A quota that is almost used up.
#[derive(Clone, Debug)]
pub struct Shortage {
    pub limit: Limit,
    /// The value of that limit, in bytes or keys.
    pub quota: u64,
    pub used_percent: u32,
    /// The owner of the quota; for the store, its largest tenant.
    pub tenant: TenantName,
    /// The largest part of that tenant.
    pub content: Content,
    /// How much of the quota this part uses.
    pub content_percent: u32,
    /// What removes the old versions of that tenant.
    pub rule: Rule,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Limit {
    Store,
    /// The part of a nearly full store that a tenant may use. Only reported when it refuses writes.
    Share,
    TenantBytes,
    TenantKeys,
}

/// A kind of data with a remedy of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Content {
    OldVersions,
    Keys,
    History,
    WaitingChanges,
    Configuration,
    Secrets,
    Segments,
    Access,
    Records,
}

impl Content {
    fn of_row(space: Space, key: &[u8]) -> Self {
        match (space, key.first()) {
            (Space::CONFIG, Some(b'h' | b'i')) => Self::History,
            (Space::CONFIG, Some(b'p')) => Self::WaitingChanges,
            (Space::CONFIG, Some(b'x')) | (Space::SECRET, _) => Self::Secrets,
            (Space::CONFIG, _) => Self::Configuration,
            (Space::SEGMENT, _) => Self::Segments,
            (Space::ACCESS | Space::CREDENTIALS, _) => Self::Access,
            _ => Self::Records,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::OldVersions => "old versions",
            Self::Keys => "keys",
            Self::History => "the history of changes",
            Self::WaitingChanges => "waiting changes",
            Self::Configuration => "configuration and flags",
            Self::Secrets => "secrets",
            Self::Segments => "segments",
            Self::Access => "users, roles and tokens",
            Self::Records => "records of experiments, alerts and other features",
        }
    }

    /// What turns the data into old versions.
    fn removal(self) -> Option<&'static str> {
        Some(match self {
            Self::OldVersions => return None,
            Self::Keys => "delete keys",
            Self::History => "shorten the history with `meridian config keep`",
            Self::WaitingChanges => "withdraw changes that `meridian change list` shows",
            Self::Configuration => "remove unused documents and flags",
            Self::Secrets => "destroy unused secrets",
            Self::Segments => "remove unused segments",
            Self::Access => "remove unused users and tokens",
            Self::Records => "remove experiments that have ended",
        })
    }
}

impl Shortage {
    /// The remedy. It names no tenant.
    pub fn next_step(&self) -> String {
        let quota = match self.limit {
            Limit::Store | Limit::Share => "--quota-backend-bytes",
            Limit::TenantBytes | Limit::TenantKeys => "the quota with `meridian tenant quota`",
        };
        let compact = "remove old versions with `meridian kv compact`";
        let remedy = match (self.content.removal(), self.rule) {
            (Some(removal), Rule::Space) => removal.to_owned(),
            (Some(removal), _) => format!("{removal}, then {compact}"),
            (None, Rule::Space) => "write any key, so that the old versions can be dropped".into(),
            (None, Rule::ClusterRetention) => {
                format!("start members with --auto-compaction-by-space, or {compact}")
            }
            (None, Rule::OwnRetention) => {
                format!("shorten the retention with `meridian tenant quota`, or {compact}")
            }
        };
        format!("{remedy}; or raise {quota}")
    }
}

/// The largest part of each tenant with a shortage, and the tenant's size at that time.
#[derive(Debug, Default)]
pub struct Search(HashMap<(TenantId, Limit), (u64, (Content, u64))>);

impl Search {
    /// Finds the shortage of the store, and then those of the fullest tenants. Blocks.
    pub fn run(
        &mut self,
        store: &Store,
        settings: &Settings,
        store_quota: Option<u64>,
        refusals: &Refusals,
    ) -> Vec<Shortage> {
        let known = std::mem::take(&mut self.0);
        let lasting = |tenant: &Tenant| Sizes::of_tenant(settings, tenant).lasting;
        let mut describe = |tenant: &Tenant, limit: Limit, used: u64, quota: u64| {
            let (root, bytes) = (tenant.root(), lasting(tenant));
            let (key, size) = ((tenant.id(), limit), bytes + root.usage().bytes);
            let recent = known.get(&key).filter(|(then, _)| then.abs_diff(size) <= size / 100);
            let measured =
                recent.copied().unwrap_or_else(|| (size, largest_part(&root, bytes, limit)));
            self.0.insert(key, measured);

            let (_, (content, amount)) = measured;
            Shortage {
                limit,
                quota,
                used_percent: percent(used, quota),
                tenant: root.record().name.clone(),
                content,
                content_percent: percent(amount, quota),
                rule: Rule::of(settings, root.record()),
            }
        };

        let (tenants, mut found) = (store.tenants(), vec![]);
        for tenant in &tenants {
            let root = tenant.root();
            let quota = root.record().quota;
            let limits = [
                (Limit::TenantBytes, lasting(tenant), quota.bytes),
                (Limit::TenantKeys, root.usage().keys, quota.keys),
            ];
            let near = limits
                .into_iter()
                .find(|(_, used, quota)| percent(*used, *quota) >= TENANT_PERCENT);
            found.extend(near.map(|(limit, used, quota)| describe(tenant, limit, used, quota)));
        }
        found.sort_by_key(|shortage| Reverse(shortage.used_percent));

        let used = Sizes::of_store(settings, store).lasting;
        let quota = store_quota.unwrap_or(0);
        let (free, refused) = (quota.saturating_sub(used), refusals.recent());
        for tenant in tenants.iter().filter(|_| quota > 0) {
            let root = tenant.root();
            let last = refused.get(&tenant.id()).filter(|it| it.revision == root.revision());

            // A write that is larger than the reserve says nothing about the store.
            let cost = last.map_or(PUT_OVERHEAD_BYTES, |it| it.cost.min(reserve(quota)));
            let space = TenantSpace { stored: lasting(tenant), ..TenantSpace::of(&root) };
            let share = exceeded_share(space, tenants.len(), cost, quota, free);
            found.extend(share.map(|share| describe(tenant, Limit::Share, space.stored, share)));
        }

        if percent(used, quota) >= STORE_PERCENT
            && let Some(largest) = tenants.iter().max_by_key(|it| lasting(it))
        {
            found.insert(0, describe(largest, Limit::Store, used, quota));
        }
        found
    }
}

/// Zero if there is no quota.
fn percent(used: u64, quota: u64) -> u32 {
    used.saturating_mul(100).checked_div(quota).map_or(0, |it| it.try_into().unwrap_or(u32::MAX))
}

/// The largest part of a tenant, with its bytes or its number of keys.
fn largest_part(root: &Keyspace, lasting_bytes: u64, limit: Limit) -> (Content, u64) {
    let counts_keys = limit == Limit::TenantKeys;
    let mut parts = BTreeMap::<Content, u64>::new();
    for (space, slots) in root.spaces().filter(|(space, _)| *space != Space::RAW) {
        for slot in slots.ascend(Unbounded, Unbounded, Filter::Counted) {
            let cell = slot.newest();
            let amount = if counts_keys { 1 } else { cell.cost() };
            *parts.entry(Content::of_row(space, cell.key())).or_default() += amount;
        }
    }

    // Raw keys can be millions, so they are the remainder.
    let live = if counts_keys { root.usage().keys } else { root.usage().bytes };
    parts.insert(Content::Keys, live.saturating_sub(parts.values().sum()));
    if !counts_keys {
        parts.insert(Content::OldVersions, lasting_bytes.saturating_sub(live));
    }
    parts.into_iter().max_by_key(|(_, amount)| *amount).unwrap_or((Content::Keys, 0))
}
