//! A swap in a cluster whose log entries cannot have the transactions of the tenants yet.
//!
//! ```text
//!   secrets  -->  origins, keys of segments, use of the exception  -->  swap  -->  record
//! ```
//!
//! After a crash in between, people review a swap that did not happen, but never miss one that did.

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::access::reach::Reach;
use meridian_domain::config::key::RowKind;
use meridian_domain::intent::{Description, Intent, LeaderWrite};
use meridian_domain::key::Space;
use meridian_domain::query::Call;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::restore::{RestoreSecrets, SecretRow};
use meridian_domain::stamp::RequestId;
use meridian_domain::txn::{Op, Txn};
use meridian_domain::view::View;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

use super::{Swap, write_in};

/// How often the write of a record is tried, and the pause after a failure. They outlast an election.
const ATTEMPTS_MAX: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Writes `intent` with the operations of the transactions, but without their preconditions.
pub(super) async fn write(
    swap: &Swap<'_>,
    mut ctx: RequestContext,
    intent: Intent,
    txns: [Txn; 2],
) -> Result<(), RequestError> {
    let mut records = vec![];
    for (tenant, txn) in swap.tenants.iter().zip(txns) {
        let (rows, before, after) = divide(txn);
        if !rows.is_empty() {
            write_in(swap.pipeline, tenant, Intent::feature(RestoreSecrets { rows })).await?;
        }
        if !before.is_empty() {
            write_in(swap.pipeline, tenant, Intent::feature(PartOfSwap(before))).await?;
        }
        records.extend((!after.is_empty()).then(|| (Arc::clone(tenant), PartOfSwap(after))));
    }

    // The records must follow the swap also if the caller stops waiting.
    ctx.check_callers_deadline()?;
    ctx.callers_deadline = None;
    ctx.restart(swap.pipeline.settings.request_timeout());
    let (pipeline, change) = (Arc::clone(swap.pipeline), swap.stamp.change.clone());
    let finished = tokio::spawn(async move {
        let applied = pipeline.write(&ctx, intent).await?;
        let id = RequestId::new(format!("{change} {}", applied.log_id).into()).ok();
        for (tenant, record) in records {
            write_record(&pipeline, &tenant, id.as_ref(), record).await;
        }
        Ok::<_, RequestError>(())
    });
    finished.await?
}

/// The secrets, and the writes before and after the swap. Expired records wait for the next change.
fn divide(txn: Txn) -> (Vec<SecretRow>, Vec<Op>, Vec<Op>) {
    let (mut secrets, mut before, mut after) = (vec![], vec![], vec![]);
    for op in txn.success {
        let Op::Put(put) = &op else { continue };
        match (put.space, RowKind::of(&put.key)) {
            (Space::SECRET, _) | (Space::CONFIG, Some(RowKind::Secret)) => {
                let (key, value) = (put.key.clone(), put.value.clone().unwrap_or_default());
                secrets.push(SecretRow { key, value, is_sealed: put.space == Space::SECRET });
            }
            (Space::SUBJECT | Space::SEGMENT, _)
            | (Space::CONFIG, Some(RowKind::OpenException)) => before.push(op),
            (Space::ACCESS, _) | (Space::CONFIG, Some(RowKind::History)) => after.push(op),
            _ => {}
        }
    }
    (secrets, before, after)
}

/// Does not fail, because its caller would run the command again, and undo the swap.
async fn write_record(
    pipeline: &Pipeline,
    tenant: &Tenant,
    id: Option<&RequestId>,
    record: PartOfSwap,
) {
    let (tenant, intent) = (tenant.record().name.clone(), Intent::feature(record));
    for _ in 0..ATTEMPTS_MAX {
        let ctx =
            RequestContext { request_id: id.cloned(), ..pipeline.system_context(tenant.clone()) };
        let Err(error) = pipeline.write(&ctx, intent.clone()).await else { return };
        tracing::error!(%tenant, %error, "cannot record a swap; without its record, only `meridian tenant swap` undoes it");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

#[derive(Debug)]
struct PartOfSwap(Vec<Op>);

impl LeaderWrite for PartOfSwap {
    fn describe(&self) -> Description {
        Description::new("record a swap with another tenant")
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn growth(&self) -> usize {
        4
    }

    fn plan(&self, _: Call<'_>) -> Result<Txn, Rejection> {
        Ok(Txn::guarded(vec![], self.0.clone()))
    }
}
