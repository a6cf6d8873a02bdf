//! The swap of two tenants: compares them, and writes one step as one log entry.
//!
//! ```text
//!   few differences    configuration and keys
//!   many               configuration | 200 keys | 200 keys | ..      each with the position
//! ```
//!
//! The entry has a conditional transaction for each tenant, with all that belongs to the step: record,
//! exception, stops, secrets, sets of segment keys, origins and position. If a guard fails, the
//! step is planned again.

mod before_level_7;
pub mod effect;

use std::sync::Arc;

use bytes::Bytes;
use meridian_documents::secrets::Secrets;
use meridian_domain::access::Principal;
use meridian_domain::change::draft::swap;
use meridian_domain::change::guard::exchange::is_agreed;
use meridian_domain::command::AdminCommand;
use meridian_domain::config::row::WriteStamp;
use meridian_domain::config::validation::swapped_keys;
use meridian_domain::intent::{FeatureWrite as _, Intent};
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_domain::level;
use meridian_domain::name::TenantId;
use meridian_domain::query::Call;
use meridian_domain::rejection::Rejection;
use meridian_domain::segment::copy_sets;
use meridian_domain::subject::origin::{self, AddOrigins};
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::unfinished::{self, SwapPosition};
use meridian_domain::subject::{SubjectRejection, scheduled};
use meridian_domain::swap::SwapRejection;
use meridian_domain::txn::{Txn, is_conflict};
use meridian_domain::view::View;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::threads::at_low_priority;
use meridian_proto::api::v1::{SwapStep, SwapTenantsRequest};
use meridian_storage::mvcc::exchange::{Work, first_beyond};
use meridian_storage::store::Tenant;
use meridian_storage::store::view::TenantView;

use crate::segment::write_bytes_max;
use crate::tenant_transfer::wire;

/// How often a step is planned while others change the configuration of its tenants.
const PLANS_MAX: usize = 16;

type Ranges = Vec<(Space, KeyRange)>;

/// A request for a swap. The caller has its permission.
pub struct Swap<'r> {
    pub pipeline: &'r Arc<Pipeline>,
    pub request: &'r SwapTenantsRequest,
    pub tenants: [Arc<Tenant>; 2],
    /// The operator, and the name of the records.
    pub stamp: WriteStamp,
}

/// What one log entry swaps, and the position that it leaves.
struct Step {
    ranges: Ranges,
    /// The ranges whose swap must leave raw keys valid. The first step checks the whole swap.
    validated: Ranges,
    position: Option<SwapPosition>,
}

/// What one tenant gets with a step.
struct Side {
    txn: Txn,
    /// If there are any, they must be written first, and the step must be planned again.
    staging: Vec<Intent>,
}

impl From<swap::Side> for Side {
    fn from(side: swap::Side) -> Self {
        Self { txn: side.txn, staging: side.staging.into_iter().map(Intent::feature).collect() }
    }
}

impl Swap<'_> {
    /// Writes the step that the request asks for, unless an earlier attempt of it has done so.
    pub async fn run(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        let mut ctx = ctx.clone();
        for _ in 0..PLANS_MAX {
            // In this order, views without a receipt are from before that attempt.
            let views = self.views();
            if self.is_applied(&ctx).await {
                return Ok(());
            }
            let Some((ranges, sides)) = at_low_priority(|| self.plan(&views, &ctx.reason))? else {
                return Ok(());
            };

            let [first, second] = sides;
            if !(first.staging.is_empty() && second.staging.is_empty()) {
                for (tenant, side) in self.tenants.iter().zip([first, second]) {
                    for write in side.staging {
                        write_in(self.pipeline, tenant, write).await?;
                    }
                }
                ctx.restart(self.pipeline.settings.request_timeout());
                continue;
            }

            ctx.restart(self.pipeline.settings.request_timeout());
            let [view, _] = &views;
            let txns = [first.txn, second.txn];
            if view.cluster().level() < level::ATOMIC_SWAPS {
                return before_level_7::write(self, ctx, self.intent(ranges, None), txns).await;
            }
            match self.pipeline.write(&ctx, self.intent(ranges, Some(Box::new(txns)))).await {
                Err(RequestError::Rejection(rejection)) if is_conflict(&rejection) => {}
                written => return written.map(drop),
            }
        }
        Err(EtcdError::Contended { tenant: self.request.name.clone() }.into())
    }

    /// The stored position of this swap.
    pub fn position(&self) -> Result<Option<SwapPosition>, Rejection> {
        let [first, second] = self.views();
        unfinished::position([&first, &second], &wire::swap_selection(self.request))
    }

    /// The first key after the part that a caller who divides the swap should send first.
    pub fn division(&self) -> Result<Option<Bytes>, Rejection> {
        let (views, ranges) = (self.views(), wire::swap_ranges(self.request));
        match at_low_priority(|| beyond(&Work::PART, &views, &ranges)) {
            None => Ok(None),
            Some((Space::RAW, key)) => Ok(Some(key)),
            Some(_) => Err(SwapRejection::TooLarge.into()),
        }
    }

    fn views(&self) -> [TenantView; 2] {
        self.tenants.each_ref().map(Tenant::view)
    }

    async fn is_applied(&self, ctx: &RequestContext) -> bool {
        let Some(id) = ctx.request_id.clone() else { return false };
        self.pipeline.replica.earlier_receipt(TenantId::SYSTEM, id, ctx.deadline).await.is_some()
    }

    fn intent(&self, ranges: Ranges, txns: Option<Box<[Txn; 2]>>) -> Intent {
        let [first, second] = self.tenants.each_ref().map(|tenant| tenant.record().name.clone());
        Intent::Admin(AdminCommand::TenantSwap { first, second, ranges, txns })
    }

    /// The ranges of the next step, and what each tenant gets with them. `None`: nothing is left.
    fn plan(
        &self,
        views: &[TenantView; 2],
        reason: &str,
    ) -> Result<Option<(Ranges, [Side; 2])>, RequestError> {
        let Some(Step { ranges, validated, position }) = self.next_step(views)? else {
            return Ok(None);
        };
        let [first, second] = views;
        let pairs = [(first, second), (second, first)];
        if !ranges.is_empty() {
            pairs.iter().try_for_each(|(own, other)| check(*own, *other, self.stamp.at_ms))?;
        }

        let has_configuration = ranges.iter().any(|(space, _)| *space != Space::RAW);
        let mut sides = if has_configuration {
            swap::plan([first, second], &self.stamp, reason)?.map(Side::from)
        } else {
            [(); 2].map(|()| Side { txn: Txn::guarded(vec![], vec![]), staging: vec![] })
        };

        let preconditions = swapped_keys::check([first, second], &validated)?;
        for (side, preconditions) in sides.iter_mut().zip(preconditions) {
            side.txn.compares.extend(preconditions);
        }

        for ((Side { txn, staging }, tenant), (own, other)) in
            sides.iter_mut().zip(&self.tenants).zip(pairs)
        {
            if has_configuration {
                let secrets = Secrets::new(self.pipeline).for_exchange(other, tenant)?;
                let values = secrets.into_iter().flat_map(|it| it.rows).filter(|it| it.is_sealed);
                txn.success.extend(values.map(|row| Space::SECRET.put(row.key, row.value)));

                let bytes_max = write_bytes_max(self.pipeline);
                let chunks = copy_sets([own, other], txn, self.stamp.at_ms, bytes_max)?;
                staging.extend(chunks.into_iter().map(Intent::feature));
            }

            let call = Call::new(own, &Principal::System, self.stamp.at_ms);
            let origins = AddOrigins(origin::present(other)?).plan(call)?;
            txn.compares.extend(origins.compares.into_iter().chain(unfinished::guards(own)?));
            txn.success.extend(origins.success);
            txn.success.push(unfinished::set_position(other, position.as_ref()));
        }
        Ok(Some((ranges, sides)))
    }

    fn next_step(&self, views: &[TenantView; 2]) -> Result<Option<Step>, Rejection> {
        let ([first, second], step) = (views, self.request.step());
        let stored = unfinished::position([first, second], &wire::swap_selection(self.request))?;
        let next_key = stored.as_ref().and_then(|position| position.next_key.clone());

        match (step, stored, next_key) {
            (SwapStep::Begin | SwapStep::Continue, Some(position), Some(start)) => {
                let mut selected = wire::swap_ranges(self.request);
                let Some((Space::RAW, keys)) = selected.pop() else { return Ok(None) };
                let (ranges, next_key) = first_part(views, KeyRange { start, ..keys });

                // Keys that follow their bindings need no check.
                let validated = if selected.is_empty() { ranges.clone() } else { vec![] };
                let position = Some(SwapPosition { next_key, ..position });
                Ok(Some(Step { ranges, validated, position }))
            }
            (SwapStep::Acknowledge, Some(_), _) => {
                unfinished::check_finished(first)?;
                Ok(Some(Step { ranges: vec![], validated: vec![], position: None }))
            }
            (SwapStep::Unspecified, ..) | (SwapStep::Begin, None, _) => {
                self.first_step(views).map(Some)
            }
            (SwapStep::Begin, Some(_), None) => {
                unfinished::check_unchanged([first, second], &wire::swap_ranges(self.request))?;
                Ok(None)
            }
            (SwapStep::Continue | SwapStep::Acknowledge, ..) => Ok(None),
        }
    }

    /// Everything if it fits, and otherwise the configuration or the first keys.
    fn first_step(&self, views: &[TenantView; 2]) -> Result<Step, Rejection> {
        let [first, second] = views;
        if first.tenant().id == second.tenant().id {
            return Err(SwapRejection::SameTenant { name: first.tenant().name.clone() }.into());
        }
        unfinished::check_finished(first)?;
        unfinished::check_finished(second)?;

        let has_position = self.request.step() == SwapStep::Begin
            && first.cluster().level() >= level::ATOMIC_SWAPS;
        let mut ranges = wire::swap_ranges(self.request);
        let (ranges, next_key) = match beyond(&Work::STEP_MAX, views, &ranges) {
            None => (ranges, None),
            Some((Space::RAW, _)) if has_position => match ranges.pop() {
                Some((_, keys)) if ranges.is_empty() => first_part(views, keys),
                keys => (ranges, keys.map(|(_, keys)| keys.start)),
            },
            Some(_) => return Err(SwapRejection::TooLarge.into()),
        };

        let (change, selection) = (self.stamp.change.clone(), wire::swap_selection(self.request));
        let position = has_position.then_some(SwapPosition { change, selection, next_key });
        Ok(Step { ranges, validated: wire::swap_ranges(self.request), position })
    }
}

fn beyond(
    limit: &Work,
    [first, second]: &[TenantView; 2],
    ranges: &[(Space, KeyRange)],
) -> Option<(Space, Bytes)> {
    first_beyond(limit, first.keyspace(), second.keyspace(), ranges)
}

/// The first part of some raw keys, and the key after it.
fn first_part(views: &[TenantView; 2], keys: KeyRange) -> (Ranges, Option<Bytes>) {
    let next_key = beyond(&Work::PART, views, &[(Space::RAW, keys.clone())]).map(|(_, key)| key);
    let end = next_key.clone().map_or(keys.end, RangeEnd::Before);
    (vec![(Space::RAW, KeyRange { start: keys.start, end })], next_key)
}

/// Checks that a tenant may give its data away, and get that of `other`.
fn check(own: &dyn View, other: &dyn View, now_ms: u64) -> Result<(), Rejection> {
    let (name, other_name) = (&own.tenant().name, &other.tenant().name);

    // The confirmation of a deletion does not cover the data of the other tenant.
    if let (Some(scheduled), _) = scheduled::read(own)? {
        return Err(SubjectRejection::ShredRequested { author: scheduled.author }.into());
    }
    // The other tenant could be deleted with its data.
    if is_protected(own)? {
        return Err(SubjectRejection::ExchangeProtected { tenant: name.as_str().into() }.into());
    }
    // Backups are selected by name, so the operator may have taken one tenant for the other.
    if origin::has_predecessor(other, own)? && !is_agreed(own, other_name, now_ms)? {
        let (tenant, other) = (name.to_string(), other_name.to_string());
        return Err(SubjectRejection::Predecessor { tenant, other }.into());
    }
    Ok(())
}

/// Writes into one of the tenants, as the cluster.
async fn write_in(
    pipeline: &Pipeline,
    tenant: &Tenant,
    intent: Intent,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(tenant.record().name.clone());
    pipeline.write(&ctx, intent).await.map(drop)
}
