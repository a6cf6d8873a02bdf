//! The drift service: compares environments, and the configuration with a directory.

mod routes;
mod wire;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_delivery::Programs;
use meridian_domain::config::name::ChangeId;
use meridian_domain::drift::documents::EditDrift;
use meridian_domain::query::LongRead;
use meridian_member::pipeline::Pipeline;
use meridian_proto::api::change;
use meridian_proto::api::v1::drift_service_server::{DriftService, DriftServiceServer};
use meridian_proto::api::v1::{
    CompareEditsRequest, CompareEditsResponse, CompareEnvironmentsRequest,
    CompareEnvironmentsResponse,
};
use meridian_server::add_service;
use meridian_server::feature::Setup;
use tonic::{Request, Response};

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, DriftServiceServer::new(Drift::new(member.pipeline())));
}

pub struct Drift {
    pipeline: Arc<Pipeline>,
}

impl Drift {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }
}

#[meridian_macros::async_service]
impl DriftService for Drift {
    async fn environments(
        &self,
        request: Request<CompareEnvironmentsRequest>,
    ) -> Answer<CompareEnvironmentsResponse> {
        let query = wire::environments(request.get_ref())?;
        let found = self.pipeline.read_for(&request, LongRead(&query)).await?;
        let report = Some(wire::report(&found));
        Ok(Response::new(CompareEnvironmentsResponse { report }))
    }

    async fn edits(&self, request: Request<CompareEditsRequest>) -> Answer<CompareEditsResponse> {
        // The name of the change, which is never stored.
        let id = ChangeId::new("drift")?;
        let set = change::read_change_set(request.get_ref().change.as_ref(), &id);
        let query = EditDrift { set: set? };
        let found = self.pipeline.read_for(&request, LongRead(&query)).await?;
        let report = Some(wire::report(&found));
        Ok(Response::new(CompareEditsResponse { report }))
    }
}
