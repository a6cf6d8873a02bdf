//! Requests of other members that this member answers from memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_data_plane::service::etcd::lease::{self, Lease};
use meridian_member::journal_closing::{self, ASK_CLOSE_JOURNAL};
use meridian_member::pipeline::Pipeline;
use meridian_member::status::{EtcdError, RequestError};
use meridian_raft::join::ASK_ADMISSION;
use meridian_raft::{Delegate, Unavailable};
use meridian_tasks::placement::Controller;
use prost::Message as _;
use tokio::time::Instant;

use crate::background::slot_trial::{self, ASK_SLOT_TRIAL};
use crate::backup::{Backups, report};
use crate::feature::{MemberMethod, Setup};
use crate::service::cluster::LocalStatus;
use crate::service::join::Admissions;
use crate::service::overview::{self, ASK_ACTIVITY, ASK_STATUS};
use crate::service::placement::ASK_PLACEMENT;

/// Dispatches requests of other members by method number.
pub struct MemberDelegate {
    pipeline: Arc<Pipeline>,
    lease: Lease,
    backups: Arc<Backups>,
    controller: Arc<Controller<Pipeline>>,
    status: Arc<LocalStatus>,
    admissions: Admissions,
    of_features: BTreeMap<u16, MemberMethod>,
}

impl MemberDelegate {
    /// A delegate that answers with these services, and with the methods that it takes from `setup`.
    pub fn new(setup: &mut Setup, lease: Lease, controller: Arc<Controller<Pipeline>>) -> Self {
        Self {
            pipeline: setup.pipeline(),
            lease,
            backups: Arc::clone(&setup.backups),
            controller,
            status: LocalStatus::of(setup),
            admissions: Admissions::new(setup.pipeline()),
            of_features: std::mem::take(&mut setup.member_methods),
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
                lease::ASK_RENEW | lease::ASK_REMAINING_TIME => {
                    self.lease.answer(method, body, deadline).await.map_err(to_unavailable)
                }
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
                ASK_ADMISSION => self.admissions.answer(body, deadline).await,
                ASK_SLOT_TRIAL => slot_trial::answer(&self.pipeline, body).await,
                ASK_CLOSE_JOURNAL => journal_closing::answer(&self.pipeline, body, deadline)
                    .await
                    .map_err(to_unavailable),
                _ => match self.of_features.get(&method) {
                    Some(answer) => answer(body, deadline).await,
                    None => Err(Unavailable::NotCapable),
                },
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
