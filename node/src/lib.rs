//! The features of a member, and the list that adds them to [the store](meridian_server).
//!
//! Each module has everything that one feature does on a member: its service, the conversions of its messages (`wire`), its
//! REST routes, its background tasks, and its answers to other members. Its constant `FEATURE` is the place to start reading.
//! The rules of a feature are pure, and are in
//! the crate of the same name below `domain`.
//!
//! [`dev`] is no feature: it runs a local cluster.

pub mod dev;

mod alerts;
mod changes;
mod compliance;
mod console;
mod cost;
mod delivery;
mod drift;
mod experiment;
mod flag_usage;
mod flags;
mod forecast;
mod incident;
mod rest;
mod rollout;
mod rotation;
mod runs;
mod secret;
mod segment;
mod service_level;
mod subject;
mod tenant_transfer;
mod vault;

use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_domain::checks::CHECKS;
use meridian_domain::details::DETAILS;
use meridian_member::pipeline::Extensions;
use meridian_rest::route::Route;
use meridian_server::feature::{Features, Setup};

/// What a module adds to a member.
struct Feature {
    /// Adds its gRPC services, background tasks and hooks.
    install: fn(&mut Setup, &Arc<Programs>),
    /// The REST routes to its services.
    routes: &'static [Route],
}

/// In the order of their installation. The modules are private, so the compiler reports one that is missing here.
const FEATURES: &[Feature] = &[
    delivery::FEATURE,
    rest::FEATURE,
    changes::FEATURE,
    secret::FEATURE,
    vault::FEATURE,
    rotation::FEATURE,
    flags::FEATURE,
    flag_usage::FEATURE,
    segment::FEATURE,
    experiment::FEATURE,
    rollout::FEATURE,
    drift::FEATURE,
    alerts::FEATURE,
    incident::FEATURE,
    runs::FEATURE,
    service_level::FEATURE,
    forecast::FEATURE,
    cost::FEATURE,
    subject::FEATURE,
    tenant_transfer::FEATURE,
    compliance::FEATURE,
    console::FEATURE,
];

/// The features of the shipped program. A member without one of them would skip its checks.
pub fn features(programs: Arc<Programs>) -> Features {
    let observer = Arc::clone(&programs.request_counts);
    Features {
        extensions: Extensions { checks: CHECKS, observer: Some(observer) },
        install: Box::new(move |member| {
            member.hooks.details = DETAILS;
            for feature in FEATURES {
                (feature.install)(member, &programs);
            }
        }),
    }
}

/// All routes of the REST API below `/v1`.
pub fn routes() -> impl Iterator<Item = &'static Route> {
    FEATURES.iter().flat_map(|feature| feature.routes)
}
