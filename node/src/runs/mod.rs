//! Runbooks and chaos experiments: their service, and the task that executes their steps.

mod execution;
mod service;

use meridian_proto::api::v1::run_service_server::RunServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;

pub fn install(member: &mut Setup) {
    add_service!(member, RunServiceServer::new(service::Runs::new(member.pipeline())));
    member.spawn(execution::execute(member.pipeline()));
}
