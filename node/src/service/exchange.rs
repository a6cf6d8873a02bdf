//! The exchange of two tenants with its guard and its records; see [`meridian_domain::change::guard::exchange`].

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::change::guard::Passage;
use meridian_domain::change::guard::exchange::{self, ExchangeStep, RecordExchange};
use meridian_domain::change::guard::exchange_stops;
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::{SubjectRejection, origin};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::secrets::Secrets;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::threads::at_low_priority;
use meridian_storage::store::Tenant;
use tokio::time::Instant;

use super::subject::origins;

/// How often the write of a record is repeated after a temporary failure, and the pause before that.
const RETRIES_MAX: usize = 4;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Rejects the exchange of a tenant that is protected against its deletion: the other tenant could be deleted with its data.
pub fn check_unprotected(tenants: [&Arc<Tenant>; 2]) -> Result<(), Rejection> {
    for tenant in tenants {
        if is_protected(&tenant.view())? {
            let tenant = tenant.record().name.as_str().into();
            return Err(SubjectRejection::ExchangeProtected { tenant }.into());
        }
    }
    Ok(())
}

/// Rejects an exchange that gives a tenant the data of an earlier one with its name, unless it has
/// agreed. Backups are selected by name, so the operator may have taken one for the other.
pub fn check_predecessors([first, second]: [&Arc<Tenant>; 2]) -> Result<(), Rejection> {
    for (own, other) in [(first, second), (second, first)] {
        let (view, other_name) = (own.view(), other.record().name.clone());
        if origin::has_predecessor(&other.view(), &view)?
            && !exchange::is_agreed(&view, &other_name, unix_ms())?
        {
            let (tenant, other) = (own.record().name.to_string(), other_name.to_string());
            return Err(SubjectRejection::Predecessor { tenant, other }.into());
        }
    }
    Ok(())
}

/// Runs an exchange that includes the configuration. The caller has its permission.
pub async fn with_configuration(
    pipeline: &Arc<Pipeline>,
    ctx: &RequestContext,
    [first, second]: [&Arc<Tenant>; 2],
    swap: Intent,
) -> Result<(), RequestError> {
    let rules = pipeline.known_tenant(ctx)?.view();
    let principal = pipeline.authn.principal(&rules, &ctx.requester)?;
    let author = meridian_domain::change::plan::author(ctx.call(&rules, &principal))?;
    let (change, at_ms) = (ctx.generated_change_id()?, unix_ms());

    // Neither tenant gets a record unless both may be exchanged.
    let (mut sides, mut secrets) = (vec![], vec![]);
    for (own, other) in [(first, second), (second, first)] {
        let other_name = other.record().name.clone();
        let passage = exchange::check(&own.view(), &other_name, at_ms)?;
        let lacking = at_low_priority(|| Secrets::new(pipeline).for_exchange(&other.view(), own))?;
        secrets.push((pipeline.system_context(own.record().name.clone()), lacking));

        let record = RecordExchange {
            other: other_name,
            change: change.clone(),
            author: author.clone(),
            at_ms,
            reason: ctx.reason.clone(),
            step: ExchangeStep::Before,
        };
        sides.push(Side { own: Arc::clone(own), passage, record });
    }

    origins::exchange(pipeline, [first, second]).await?;
    for side in sides.iter().filter(|side| !side.passage.bypassed.is_empty()) {
        side.write(pipeline, side.record.clone()).await?;
    }
    for (side, other) in sides.iter().zip([second, first]) {
        let stops = exchange_stops::lacking(&side.own.view(), &other.view())?;
        if !stops.is_empty() {
            side.write(pipeline, side.record.with_stops(stops)?).await?;
        }
    }
    for (receiver, lacking) in secrets {
        for secret in lacking {
            pipeline.write(&receiver, Intent::feature(secret)).await?;
        }
    }

    // The records must follow the exchange also if the caller stops waiting.
    let (pipeline, mut ctx) = (Arc::clone(pipeline), ctx.clone());
    if ctx.deadline > Instant::now() {
        ctx.callers_deadline = None;
        ctx.restart(pipeline.settings.request_timeout());
    }
    let finished = tokio::spawn(async move {
        pipeline.write(&ctx, swap).await?;
        add_to_histories(&pipeline, &sides).await;
        Ok::<_, RequestError>(())
    });
    finished.await?
}

/// One tenant of an exchange.
struct Side {
    own: Arc<Tenant>,
    /// The decision of its guard before the exchange.
    passage: Passage,
    record: RecordExchange,
}

impl Side {
    async fn write(&self, pipeline: &Pipeline, record: RecordExchange) -> Result<(), RequestError> {
        let ctx = pipeline.system_context(self.own.record().name.clone());
        pipeline.write(&ctx, Intent::feature(record)).await.map(drop)
    }

    /// Outlasts a change of the leader. A record is stored only once, however often it is sent.
    async fn write_with_retries(
        &self,
        pipeline: &Pipeline,
        record: RecordExchange,
    ) -> Result<(), RequestError> {
        for _ in 0..RETRIES_MAX {
            match self.write(pipeline, record.clone()).await {
                Err(
                    RequestError::Unavailable(_) | RequestError::Etcd(EtcdError::Contended { .. }),
                ) => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
        self.write(pipeline, record).await
    }

    /// The tenants are exchanged. An error would let the caller run the command again, and undo it.
    fn log_gap(&self, error: &RequestError) {
        let tenant = self.own.record().name.clone();
        tracing::error!(%tenant, %error, "the history lacks content of an exchange, so only `meridian tenant swap` undoes it");
    }
}

/// Each tenant now has the rows that the other one had. A comparison before the write would be
/// reversed for a repeated request, whose first attempt has exchanged the tenants.
async fn add_to_histories(pipeline: &Pipeline, sides: &[Side]) {
    let mut writes = vec![];
    {
        // Both views are taken at once, because later changes do not belong to the exchange.
        let views: Vec<_> = sides.iter().map(|side| side.own.view()).collect();
        for (side, (after, before)) in sides.iter().zip(views.iter().zip(views.iter().rev())) {
            let rows = at_low_priority(|| exchange::changed_rows(before, after));
            match rows.and_then(|rows| side.record.after(rows, &side.passage)) {
                Ok(records) => writes.extend(records.into_iter().map(|record| (side, record))),
                Err(rejection) => side.log_gap(&rejection.into()),
            }
        }
    }

    for (side, record) in writes {
        for attempt in [record.clone(), record.without_rows()] {
            match side.write_with_retries(pipeline, attempt).await {
                Ok(()) => break,
                Err(error) => side.log_gap(&error),
            }
        }
    }
}
