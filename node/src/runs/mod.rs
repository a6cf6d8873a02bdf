//! Runbooks and chaos experiments: their service, and the task that executes their steps.

mod execution;
mod routes;
mod service;
mod wire;

use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_proto::api::v1::run_service_server::RunServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, RunServiceServer::new(service::Runs::new(member.pipeline())));
    member.spawn(execution::execute(member.pipeline()));
}
