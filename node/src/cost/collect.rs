//! The leader adds what all members have counted to the rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::members::ask_members;
use meridian_domain::codec::StoredRow as _;
use meridian_domain::cost::closed::{RemoveBills, due};
use meridian_domain::cost::request::{BudgetBasis, close};
use meridian_domain::cost::rows::{PACK_TENANTS, packs};
use meridian_domain::cost::{
    Batch, BudgetState, MergeUsage, Month, PinPrices, Report, Sample, StoreBudgets,
};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::view::View as _;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::metering::ASK_TENANT_USAGE;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_proto::peer;
use meridian_raft::Unavailable;
use meridian_server::leader;
use prost::Message as _;
use tokio::sync::Mutex;
use tokio::time::Instant;

const JOB: Job = Job::new(
    "costs",
    "usage or bills of tenants are not stored, or budgets are not checked",
    "check the price list, and the quota of the tenant `default`",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(30));

/// The peer method that asks the leader to store the usage of all members: an empty message to [`peer::StoreUsageAnswer`].
pub const ASK_STORE: u16 = 65;

/// How often usage is stored.
const INTERVAL: Duration = Duration::from_mins(10);
/// How often the leader looks whether prices or budgets have changed: a higher budget must not wait for the next usage.
const PRICES_INTERVAL: Duration = Duration::from_secs(5);
/// The pause before the first time, so that members find a new leader.
const FIRST_PAUSE: Duration = Duration::from_secs(30);
/// The number of hours whose usage is written at once. After a day without a leader, the rows of all hours would not fit into a write.
const HOURS_PER_WRITE: usize = 8;
/// Timeout for the answers of the members.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Collects the usage of all members, while this one is the leader.
pub struct Collector {
    pipeline: Arc<Pipeline>,
    last: Mutex<Collection>,
}

/// The last collection.
#[derive(Default)]
struct Collection {
    began: Option<Instant>,
    /// The batches that are stored, so that members can forget them.
    stored: Vec<peer::TenantUsageBatch>,
    silent: Vec<String>,
    /// The revision of the tenant `default` at which budgets were compared, and what the result depends on.
    compared: Option<(i64, BudgetBasis)>,
}

/// Divides batches into parts with few hours. Their order stays: a process numbers its batches. There is at least one part.
fn parts(batches: impl Iterator<Item = Batch>) -> Vec<Arc<[Batch]>> {
    let (mut parts, mut part, mut hours) = (vec![], vec![], BTreeSet::new());
    for batch in batches {
        if hours.len() == HOURS_PER_WRITE && !hours.contains(&batch.hour) {
            parts.push(std::mem::take(&mut part).into());
            hours.clear();
        }
        hours.insert(batch.hour);
        part.push(batch);
    }
    parts.push(part.into());
    parts
}

impl Collector {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, last: Mutex::default() }
    }

    /// Stores usage regularly, and follows changes of budgets, until the task is aborted.
    pub async fn run(self: Arc<Self>) {
        let mut next = Instant::now() + FIRST_PAUSE;
        loop {
            tokio::time::sleep(PRICES_INTERVAL).await;
            if Instant::now() >= next {
                let stored = self.store_as_leader().await;
                next = Instant::now() + if stored.is_some() { INTERVAL } else { FIRST_PAUSE };
            } else {
                let level = level::OPERATING_RECORDS;
                leader::while_active(&self.pipeline, level, self.follow_prices()).await;
            }
        }
    }

    /// `None` if this member is not the leader, or not until the end.
    async fn store_as_leader(&self) -> Option<Result<Vec<String>, Unavailable>> {
        leader::while_active(&self.pipeline, level::OPERATING_RECORDS, self.store()).await
    }

    /// Answers a member that creates a report.
    pub async fn answer(&self) -> Result<Bytes, Unavailable> {
        let silent = self.store_as_leader().await.ok_or(Unavailable::NotLeader)??;
        Ok(peer::StoreUsageAnswer { silent }.encode_to_vec().into())
    }

    /// Stores the usage of all members until now. Returns the names of those that did not answer.
    async fn store(&self) -> Result<Vec<String>, Unavailable> {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        // Everybody who has waited for a collection shares the next one.
        if last.began.is_some_and(|began| began >= asked) {
            return Ok(last.silent.clone());
        }
        let (began, began_ms) = (Some(Instant::now()), unix_ms());
        let question = peer::TenantUsageQuestion { stored: last.stored.clone() };
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let answers: Vec<(String, Option<peer::TenantUsageAnswer>)> =
            ask_members(&self.pipeline, ASK_TENANT_USAGE, &question, deadline).await;
        let silent = answers.iter().filter(|(_, answer)| answer.is_none());
        let silent: Vec<String> = silent.map(|(name, _)| name.clone()).collect();
        let encoded = answers.iter().filter_map(|(_, answer)| answer.as_ref());
        let encoded = encoded.flat_map(|answer| &answer.batches);
        // A batch of a newer version stays with its member until this one is updated.
        let parts = parts(encoded.filter_map(|batch| Batch::decode(batch)));
        for part in &parts {
            self.merge(part).await?;
        }
        let stored = parts.iter().flat_map(|part| part.iter()).map(|batch| {
            peer::TenantUsageBatch { incarnation: batch.id.incarnation, number: batch.id.number }
        });
        let compared = last.compared;
        *last = Collection { began, stored: stored.collect(), silent: silent.clone(), compared };
        self.compare_budgets(&mut last).await?;
        self.close_months(began_ms, silent.is_empty()).await?;
        Ok(silent)
    }

    /// Stores the bills of months that have ended.
    async fn close_months(&self, began_ms: u64, is_complete: bool) -> Result<(), Unavailable> {
        let Some(tenant) = self.pipeline.store.tenant(TenantId::DEFAULT) else {
            return Ok(());
        };
        for month in due(&tenant.view(), began_ms, is_complete).unwrap_or_default() {
            let writes = at_low_priority(|| close(&tenant.view(), month, began_ms));
            self.pipeline.jobs.record_for(&JOB, &format!("bill of {month}"), &writes);
            for write in writes.unwrap_or_default() {
                self.write(Intent::feature(write)).await?;
            }
        }
        self.write(Intent::feature(RemoveBills)).await
    }

    /// Compares the budgets again if their amounts, the prices or the month have changed.
    async fn follow_prices(&self) {
        let mut last = self.last.lock().await;
        // The first comparison follows the first collection.
        let (Some((revision, known)), Some(tenant)) =
            (last.compared, self.pipeline.store.tenant(TenantId::DEFAULT))
        else {
            return;
        };
        let (view, now_ms) = (tenant.view(), unix_ms());
        if view.revision() == revision && known.is_of(now_ms) {
            return;
        }
        let found = BudgetBasis::read(&view, now_ms);
        if found.is_ok_and(|found| found == known) {
            last.compared = Some((view.revision(), known));
        } else if let Err(error) = self.compare_budgets(&mut last).await {
            tracing::debug!(%error, "cannot compare the budgets yet");
        }
    }

    /// Adds batches to the rows of all packs.
    async fn merge(&self, batches: &Arc<[Batch]>) -> Result<(), Unavailable> {
        let mut samples: BTreeMap<u32, Vec<Sample>> = BTreeMap::new();
        for tenant in self.pipeline.store.tenants() {
            let (id, root) = (tenant.id().0, tenant.root());
            samples.entry(id / PACK_TENANTS).or_default().push(Sample {
                tenant: id,
                name: tenant.record().name.as_str().into(),
                bytes: root.stored_bytes(),
                keys: root.usage().keys,
                created_ms: tenant.record().created.unix_ms,
            });
        }
        let used = batches.iter().flat_map(|batch| batch.tenants.keys());
        let used: BTreeSet<u32> = used.map(|tenant| tenant / PACK_TENANTS).collect();
        for pack in used {
            samples.entry(pack).or_default();
        }
        // The rows of deleted tenants get older, too.
        if let Some(default) = self.pipeline.store.tenant(TenantId::DEFAULT) {
            for pack in packs(&default.view()).unwrap_or_default() {
                samples.entry(pack).or_default();
            }
        }
        for (pack, samples) in samples {
            let batches = Arc::clone(batches);
            let merge = MergeUsage { pack, batches, samples };
            self.write(Intent::feature(merge)).await?;
        }
        Ok(())
    }

    /// Keeps the present prices, and compares the costs of the month with the budgets.
    async fn compare_budgets(&self, last: &mut Collection) -> Result<(), Unavailable> {
        self.write(Intent::feature(PinPrices)).await?;
        let Some(tenant) = self.pipeline.store.tenant(TenantId::DEFAULT) else {
            return Ok(());
        };
        let (view, now_ms) = (tenant.view(), unix_ms());
        let basis = BudgetBasis::read(&view, now_ms).ok();
        let compared = basis.map(|basis| (view.revision(), basis));
        if basis.is_some_and(|basis| !basis.has_prices()) {
            self.write(Intent::feature(StoreBudgets(BudgetState::default()))).await?;
            last.compared = compared;
            return Ok(());
        }
        let report = at_low_priority(|| Report::of(&view, Month::at(now_ms), now_ms));
        self.pipeline.jobs.record_for(&JOB, "budgets", &report);
        let state = match &report {
            Ok(Report { allocation: Some(allocation), bill, .. }) => {
                BudgetState::of(allocation, bill)
            }
            Ok(_) => BudgetState::default(),
            // An invalid price list neither ends nor begins a limit.
            Err(rejection) => {
                let code = rejection.code();
                tracing::warn!(
                    code,
                    "the costs of tenants are not compared with budgets: {rejection}"
                );
                last.compared = compared;
                return Ok(());
            }
        };
        self.write(Intent::feature(StoreBudgets(state))).await?;
        // Only now: after a failed write, the budgets are compared again within seconds.
        last.compared = compared;
        Ok(())
    }

    /// Fails only if it can be repeated.
    async fn write(&self, intent: Intent) -> Result<(), Unavailable> {
        let Ok(name) = TenantName::new(TenantName::DEFAULT) else {
            return Ok(());
        };
        let ctx = self.pipeline.system_context(name);
        let written = self.pipeline.write(&ctx, intent).await;
        self.pipeline.record_job(&JOB, "usage", &written);
        match written {
            Ok(_) => Ok(()),
            Err(RequestError::Unavailable(unavailable)) => Err(unavailable),
            // For example a full quota. The batches stay with their members.
            Err(error) => {
                tracing::warn!(code = error.code(), "the usage of tenants is not stored");
                Err(Unavailable::OutcomeUnknown)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use meridian_domain::cost::BatchId;

    use super::*;

    #[test]
    fn a_write_has_the_usage_of_few_hours() {
        let batch = |number: u32| Batch {
            id: BatchId { incarnation: 1, number: number.into() },
            hour: number / 2,
            ..Batch::default()
        };
        let parts = parts((0..40).map(batch));
        let numbers: Vec<u64> =
            parts.iter().flat_map(|part| part.iter()).map(|it| it.id.number).collect();
        assert_eq!(numbers, (0..40).collect::<Vec<u64>>());
        assert_eq!(parts.iter().map(|part| part.len()).collect::<Vec<_>>(), [16, 16, 8]);
        assert_eq!(super::parts(std::iter::empty()).len(), 1, "samples are stored without batches");
    }
}
