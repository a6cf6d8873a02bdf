//! The requests of the leader: one read of all rows and documents, and one write for each step.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, LeaderWrite, Read, Required};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::level;
use meridian_core::limits::PUT_OVERHEAD_BYTES;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::system_only;
use meridian_core::reserve::quota_for_row;
use meridian_core::tenant::{QuotaKind, Usage};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::alert::{Alert, Source};
use crate::documents::{KnownDocuments, Scope};
use crate::label::Id;
use crate::rejection::AlertRejection;
use crate::table::{Change, Table, Tables, transaction};

/// More rows are read on a blocking thread.
const LIGHT_ROWS_MAX: i64 = 100;

/// Reads the rows and documents of a tenant.
#[derive(Clone, Debug, Default)]
pub struct ReadForLeader {
    /// The documents that were read before. They are returned again if they are the same.
    pub known: Option<Arc<KnownDocuments>>,
    /// The scopes of alerts that only the leader knows, because there is no space for them.
    pub unstored: BTreeSet<Scope>,
}

/// The answer to [`ReadForLeader`].
#[derive(Clone, Debug)]
pub struct LeaderView {
    pub tables: Tables,
    pub documents: Arc<KnownDocuments>,
}

/// Reads the firing alerts of a signal of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FiringAlerts(pub Id);

/// Writes changed rows, if they are the same as when they were read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceAlerts {
    pub changes: Vec<Change>,
}

/// The size of a row, as the store counts it.
fn cost(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len()) as u64 + PUT_OVERHEAD_BYTES
}

/// Rejects changes for which the quota has no room. The store does the same, but the leader repeats them every second, and each
/// attempt would be in the log and in the audit trail. `before` and `after` are the changed rows.
fn check_quota(view: &dyn View, before: &Usage, after: &Usage) -> Result<(), Rejection> {
    let (tenant, usage) = (view.tenant(), view.usage());
    let quota = quota_for_row(tenant.quota, Space::ALERT, &[], view.cluster().level());
    for (kind, used, before, after, limit) in [
        (QuotaKind::Bytes, usage.bytes, before.bytes, after.bytes, quota.bytes),
        (QuotaKind::Keys, usage.keys, before.keys, after.keys, quota.keys),
    ] {
        let used = used.saturating_sub(before).saturating_add(after);
        if limit > 0 && after > before && used > limit {
            return Err(Rejection::QuotaExceeded {
                tenant: tenant.name.clone(),
                kind,
                used,
                limit,
            });
        }
    }
    Ok(())
}

/// Whether a tenant can have neither alerts nor rules, because it has no configuration. This is much faster than reading them.
pub fn is_unused(view: &dyn View) -> Result<bool, Rejection> {
    let is_empty =
        |space: Space| -> Result<bool, Rejection> { Ok(space.count(view, KeyRange::all())? == 0) };
    Ok(is_empty(Space::ALERT)? && is_empty(Space::CONFIG)?)
}

impl Read for ReadForLeader {
    type Answer = LeaderView;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<LeaderView, Rejection> {
        let view = call.view;
        let tables = Tables::read(view)?;
        let scopes = tables.alerts.iter().map(|(_, alert)| &alert.scope);
        // The secret of a notification is checked against the document, also if it has no alert, as a test.
        let waiting = tables.notifications.iter().map(|(_, notification)| notification);
        let waiting = waiting.filter(|each| !each.credential.is_empty()).map(|each| &each.scope);
        let scopes: BTreeSet<&Scope> = scopes.chain(waiting).chain(&self.unstored).collect();
        if let Some(known) = &self.known
            && scopes.iter().all(|scope| known.documents.of(scope).is_some())
            && known.is_valid_for(view)?
        {
            let documents = Arc::clone(known);
            return Ok(LeaderView { tables, documents });
        }
        let documents = Arc::new(KnownDocuments::read(view, scopes.into_iter().cloned())?);
        Ok(LeaderView { tables, documents })
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        let all =
            Range { count_only: true, ..Range::of(Space::ALERT, KeyRange::prefix(Bytes::new())) };
        self.known.is_none() || view.range(&all).is_ok_and(|found| found.count > LIGHT_ROWS_MAX)
    }
}

impl Read for FiringAlerts {
    type Answer = Vec<Alert>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Alert>, Rejection> {
        let alerts = Table::<Alert>::read(call.view)?;
        let own = alerts.iter().filter(|(_, alert)| alert.source == Source::Cluster(self.0));
        Ok(own.filter(|(_, alert)| alert.is_firing()).map(|(_, alert)| alert.clone()).collect())
    }
}

impl LeaderWrite for AdvanceAlerts {
    fn describe(&self) -> Description {
        Description::new("update alerts and notifications")
    }

    /// People need alerts most while automation is halted.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::CONFIGURATION)?;
        let (mut before, mut after) = (Usage::default(), Usage::default());
        for change in &self.changes {
            let range = Range::of(Space::ALERT, KeyRange::single(change.key.clone()));
            let found = view.range(&range)?.kvs;
            let row = found.first();
            if crate::table::RowVersion::of(row) != change.replaces {
                return Err(AlertRejection::Moved.into());
            }
            if let Some(row) = row {
                before.keys += 1;
                before.bytes += cost(&row.key, &row.value);
            }
            if let Some(value) = &change.value {
                after.keys += 1;
                after.bytes += cost(&change.key, value);
            }
        }
        check_quota(view, &before, &after)?;
        Ok(transaction(&self.changes))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
