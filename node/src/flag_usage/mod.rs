//! The usage of feature flags: reports of programs, and what all members have counted together.
//!
//! ```text
//!   Report   permission to read the definitions -> counts of this member
//!   List     stored row + batches of all members that are not in it + later evaluations
//!   plan     members --how many of your recent users?--> the plan of a change        [`effect`]
//! ```

pub mod effect;
pub mod merge;
mod routes;
mod wire;

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use meridian_data_plane::members::ask_members;
use meridian_data_plane::service::Answer;
use meridian_delivery::Programs;
use meridian_delivery::flag_usage::{ASK_EFFECT, ASK_USAGE, FlagUsage};
use meridian_domain::flag_usage::{CheckUsageReport, Counts, ReadUsage, Usage};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_proto::api::v1::flag_usage_service_server::{
    FlagUsageService, FlagUsageServiceServer,
};
use meridian_proto::api::v1::{
    ListFlagUsageRequest, ListFlagUsageResponse, ReportFlagUsageRequest, ReportFlagUsageResponse,
};
use meridian_proto::peer;
use meridian_server::add_service;
use meridian_server::feature::Setup;
use tokio::time::Instant;
use tonic::{Request, Response};

use crate::Feature;

/// When programs report again, in seconds.
const REPORT_INTERVAL_SECONDS: u32 = 60;
/// Timeout for the answers of other members.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, programs: &Arc<Programs>) {
    let service =
        FlagUsages { pipeline: member.pipeline(), usage: Arc::clone(&programs.flag_usage) };
    add_service!(member, FlagUsageServiceServer::new(service));
    member.spawn(merge::store(member.pipeline()));

    let (usage, id) = (Arc::clone(&programs.flag_usage), member.pipeline.ids.member);
    member.add_member_method(ASK_USAGE, move |body, _| ready(usage.answer_usage(id, body)));
    let (usage, store) = (Arc::clone(&programs.flag_usage), member.pipeline.store.clone());
    member.add_member_method(ASK_EFFECT, move |body, _| ready(usage.answer_effect(body, &store)));
}

pub struct FlagUsages {
    pipeline: Arc<Pipeline>,
    usage: Arc<FlagUsage>,
}

#[meridian_macros::async_service]
impl FlagUsageService for FlagUsages {
    async fn report(
        &self,
        request: Request<ReportFlagUsageRequest>,
    ) -> Answer<ReportFlagUsageResponse> {
        let pipeline = &self.pipeline;
        let ctx = pipeline.context(&request)?;
        let request = request.into_inner();
        let name = wire::set_name(&request.application, &request.environment)?;
        let check = CheckUsageReport(name.clone());
        pipeline.read(&ctx, &check, Consistency::Serializable).await?;
        let tenant = pipeline.known_tenant(&ctx)?;
        let counts = wire::counts(&request, unix_ms());
        self.usage.report(tenant.id(), name, &counts);
        Ok(Response::new(ReportFlagUsageResponse { interval_seconds: REPORT_INTERVAL_SECONDS }))
    }

    async fn list(&self, request: Request<ListFlagUsageRequest>) -> Answer<ListFlagUsageResponse> {
        let pipeline = &self.pipeline;
        let ctx = pipeline.context(&request)?;
        let request = request.into_inner();
        let name = wire::set_name(&request.application, &request.environment)?;
        let tenant = pipeline.tenant(&ctx).await?;
        let set = peer::FlagUsageSet {
            tenant: tenant.id().0,
            application: request.application,
            environment: request.environment,
            ..peer::FlagUsageSet::default()
        };
        // The permission is checked before other members are asked. The row is read after their answers: a batch that is
        // stored meanwhile is then in the row, as its number shows.
        let read = ReadUsage(name);
        pipeline.read(&ctx, &read, Consistency::Serializable).await?;
        let question = peer::FlagUsageQuestion { stored: vec![], only: Some(set) };
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let answers = ask_members(pipeline, ASK_USAGE, &question, deadline).await;
        let stored = pipeline.read(&ctx, &read, Consistency::Linearizable).await?;
        let mut usage = stored.content;
        let mut unheard = vec![];
        for (member, answer) in answers {
            match answer {
                Some(answer) => add(&mut usage, &answer),
                None => unheard.push(member),
            }
        }
        Ok(Response::new(wire::write_usage(&usage, unheard)))
    }
}

/// Adds the evaluations of a member that are not stored yet.
fn add(usage: &mut Usage, answer: &peer::FlagUsageAnswer) {
    let id = answer.batch.unwrap_or_default();
    let is_stored = usage.has_merged(answer.member, id.incarnation, id.number);
    let batch = answer.sets.iter().filter(|_| !is_stored);
    for set in batch.chain(&answer.later) {
        let counts = Counts::decode(&set.counts, set.first_unix_ms);
        if let Some(counts) = counts.filter(|counts| !counts.is_empty()) {
            usage.add(&counts, unix_ms());
        }
    }
}
