//! Incidents and halts of automation: their service, with the alerts and the timeline of an incident.

mod alerts;
mod service;
mod timeline;

use meridian_proto::api::v1::incident_service_server::IncidentServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;

pub fn install(member: &mut Setup) {
    add_service!(member, IncidentServiceServer::new(service::Incidents::new(member.pipeline())));
}
