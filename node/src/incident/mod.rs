//! Incidents and halts of automation: their service, with the alerts and the timeline of an incident.

mod alerts;
mod routes;
mod service;
mod timeline;
pub(crate) mod wire;

use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_proto::api::v1::incident_service_server::IncidentServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, IncidentServiceServer::new(service::Incidents::new(member.pipeline())));
}
