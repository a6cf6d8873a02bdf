//! Secrets: their service, and their keys.

mod key_holder;
mod routes;
mod service;
mod wire;

use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_proto::api::v1::secret_service_server::SecretServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, SecretServiceServer::new(service::SecretApi::new(member.pipeline())));
    member.hooks.key_holder =
        Some(Arc::new(key_holder::TenantKeys { pipeline: member.pipeline() }));
}
