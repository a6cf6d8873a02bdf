//! Requests of other members that this member answers from memory.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_data_plane::service::audience::ask;
use meridian_data_plane::service::etcd::lease::{self, Lease};
use meridian_data_plane::service::instances::collect;
use meridian_member::audience::Audience;
use meridian_member::audience::starts::ASK_START;
use meridian_member::flag_usage::{ASK_EFFECT, ASK_USAGE, FlagUsage};
use meridian_member::instances::Registry;
use meridian_member::journal_closing::{self, ASK_CLOSE_JOURNAL};
use meridian_member::metering::{ASK_TENANT_USAGE, Metering};
use meridian_member::pipeline::Pipeline;
use meridian_member::request_counts::{ASK_REQUESTS, RequestCounts};
use meridian_member::status::{EtcdError, RequestError};
use meridian_raft::join::ASK_ADMISSION;
use meridian_raft::{Delegate, Unavailable};
use meridian_storage::store::Store;
use meridian_tasks::placement::Controller;
use prost::Message as _;
use tokio::time::Instant;

use crate::background::slot_trial::{self, ASK_SLOT_TRIAL};
use crate::backup::{Backups, report};
use crate::compliance;
use crate::compliance::evaluation::ASK_CONTROLS;
use crate::compliance::members::ASK_MEMBER_STATE;
use crate::cost::{ASK_STORE, Collector};
use crate::service::cluster::LocalStatus;
use crate::service::join::Admissions;
use crate::service::overview::{self, ASK_ACTIVITY, ASK_STATUS};
use crate::service::placement::ASK_PLACEMENT;
use crate::service::subject::purge::Purge;
use crate::service::subject::traces::{ASK_TRACES, Traces};

/// Dispatches requests of other members by method number.
pub struct MemberDelegate {
    pipeline: Arc<Pipeline>,
    lease: Lease,
    audience: Arc<Audience>,
    instances: Arc<Registry>,
    backups: Arc<Backups>,
    controller: Arc<Controller<Pipeline>>,
    status: Arc<LocalStatus>,
    flag_usage: Arc<FlagUsage>,
    metering: Arc<Metering>,
    request_counts: Arc<RequestCounts>,
    costs: Arc<Collector>,
    store: Store,
    /// The ID of this member.
    member: u64,
    traces: Traces,
    controls: compliance::Collector,
    admissions: Admissions,
}

impl MemberDelegate {
    /// A delegate that answers with the shared state of `pipeline` and these services.
    pub fn new(
        pipeline: &Arc<Pipeline>,
        lease: Lease,
        backups: Arc<Backups>,
        controller: Arc<Controller<Pipeline>>,
        status: Arc<LocalStatus>,
        costs: Arc<Collector>,
        purge: Arc<Purge>,
    ) -> Self {
        let controls =
            compliance::Collector { pipeline: Arc::clone(pipeline), backups: Arc::clone(&backups) };
        Self {
            pipeline: Arc::clone(pipeline),
            lease,
            controls,
            admissions: Admissions::new(Arc::clone(pipeline)),
            audience: Arc::clone(&pipeline.audience),
            instances: Arc::clone(&pipeline.instances),
            backups,
            controller,
            status,
            flag_usage: Arc::clone(&pipeline.flag_usage),
            metering: Arc::clone(&pipeline.metering),
            request_counts: Arc::clone(&pipeline.request_counts),
            costs,
            store: pipeline.store.clone(),
            member: pipeline.ids.member,
            traces: Traces { pipeline: Arc::clone(pipeline), purge },
        }
    }
}

impl Delegate for MemberDelegate {
    fn answer(
        &self,
        method: u16,
        body: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async move {
            match method {
                ASK_USAGE => self.flag_usage.answer_usage(self.member, body),
                ASK_TENANT_USAGE => self.metering.answer(body),
                ASK_STORE => self.costs.answer().await,
                ASK_EFFECT => self.flag_usage.answer_effect(body, &self.store),
                ASK_REQUESTS => self.request_counts.answer(self.member, body),
                lease::ASK_RENEW | lease::ASK_REMAINING_TIME => {
                    self.lease.answer(method, body, deadline).await.map_err(to_unavailable)
                }
                ask::ASK_AUDIENCE => ask::answer(&self.audience, body),
                collect::ASK_INSTANCES => collect::answer(&self.instances, body),
                ASK_START => self.audience.starts.answer(body),
                report::ASK_BACKUP => self.backups.answer(body),
                ASK_PLACEMENT => Ok(self.controller.answer()),
                ASK_STATUS => {
                    let status = self
                        .status
                        .read(body == overview::WITH_TENANTS)
                        .await
                        .map_err(to_unavailable)?;
                    Ok(status.encode_to_vec().into())
                }
                ASK_ACTIVITY => Ok(overview::answer_activity(&self.pipeline, body)),
                ASK_TRACES => self.traces.answer(body).await,
                ASK_MEMBER_STATE => Ok(self.controls.member_state()),
                ASK_CONTROLS => self.controls.answer(&body).await,
                ASK_ADMISSION => self.admissions.answer(body, deadline).await,
                ASK_SLOT_TRIAL => slot_trial::answer(&self.pipeline, body).await,
                ASK_CLOSE_JOURNAL => journal_closing::answer(&self.pipeline, body, deadline)
                    .await
                    .map_err(to_unavailable),
                _ => Err(Unavailable::NotCapable),
            }
        })
    }
}

/// Members return only [`Unavailable`] to each other; a rejection is part of a successful response.
fn to_unavailable(refusal: RequestError) -> Unavailable {
    match refusal {
        RequestError::Unavailable(unavailable) => unavailable,
        RequestError::Etcd(EtcdError::NotPrimaryLessor) => Unavailable::NotLeader,
        refusal => {
            tracing::debug!(code = refusal.code(), "could not answer a request of another member");
            Unavailable::OutcomeUnknown
        }
    }
}
