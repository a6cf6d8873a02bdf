//! Changes of configuration: their service, the service for schemas, and the task that applies scheduled changes.

pub mod description;
mod object_pages;
mod protections;
mod routes;
mod schedule;
mod schemas;
mod service;
mod shifts;

use std::sync::Arc;

use meridian_data_plane::bounded;
use meridian_delivery::Programs;
use meridian_domain::limits::CHANGE_MESSAGE_BYTES_MAX;
use meridian_proto::api::v1::change_service_server::ChangeServiceServer;
use meridian_proto::api::v1::schema_service_server::SchemaServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    // A change can contain several layers of the largest size.
    let changes = ChangeServiceServer::new(service::ChangeApi::new(member.pipeline()));
    let changes =
        bounded!(member.pipeline, changes).max_decoding_message_size(CHANGE_MESSAGE_BYTES_MAX);
    member.add_grpc(|routes| routes.add_service(changes));

    add_service!(member, SchemaServiceServer::new(schemas::Schemas::new(member.pipeline())));
    member.spawn(schedule::apply(member.pipeline()));
}
