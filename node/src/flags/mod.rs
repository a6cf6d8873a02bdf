//! Operations on feature flags, their states and their history. Operations are reads: the caller submits the resulting edits as a change.

mod routes;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_delivery::Programs;
use meridian_domain::pending::WorkNearWrite;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_proto::api::flag as wire;
use meridian_proto::api::v1::flag_service_server::{FlagService, FlagServiceServer};
use meridian_proto::api::v1::{
    FlagEditsRequest, FlagEditsResponse, FlagHistoryRequest, FlagHistoryResponse,
    FlagStatesRequest, FlagStatesResponse,
};
use meridian_server::add_service;
use meridian_server::feature::Setup;
use tonic::{Request, Response};

use crate::Feature;
use crate::changes::description::pending_work;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, FlagServiceServer::new(Flags::new(member.pipeline())));
}

pub struct Flags {
    pipeline: Arc<Pipeline>,
}

impl Flags {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }
}

#[meridian_macros::async_service]
impl FlagService for Flags {
    async fn edits(&self, request: Request<FlagEditsRequest>) -> Answer<FlagEditsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let read = wire::edits(request.into_inner())?;
        let mut prepared =
            self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?.content;

        // Without edits, no write follows whose answer would list the rollouts and schedules.
        if prepared.edits.is_empty()
            && let Ok(touched) = read.touched()
        {
            let hints = pending_work(
                &self.pipeline,
                &ctx,
                &WorkNearWrite { touched, ..WorkNearWrite::default() },
            );
            let notices = hints.iter().map(|hint| format!("{}; see `{}`", hint.text, hint.command));
            prepared.notices.extend(notices);
        }
        Ok(Response::new(wire::write_edits(prepared)))
    }

    async fn states(&self, request: Request<FlagStatesRequest>) -> Answer<FlagStatesResponse> {
        let ctx = self.pipeline.context(&request)?;
        let read = wire::states(request.get_ref())?;
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?;
        Ok(Response::new(wire::write_states(found.content)))
    }

    async fn history(&self, request: Request<FlagHistoryRequest>) -> Answer<FlagHistoryResponse> {
        let ctx = self.pipeline.context(&request)?;
        let read = wire::history(request.into_inner())?;
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable).await?;
        Ok(Response::new(wire::write_history(found.content)?))
    }
}
