//! The features of a member, and the list that adds them to [the store](meridian_server).
//!
//! Each module has everything that one feature does on a member: its service, its background tasks, and its answers to other
//! members. Its function `install` adds these, and is the place to start reading. The rules of a feature are pure, and are in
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
use meridian_server::feature::{Features, Setup};

/// The features of the shipped program. A member without one of them would skip its checks.
pub fn features(programs: Arc<Programs>) -> Features {
    let observer = Arc::clone(&programs.request_counts);
    Features {
        extensions: Extensions { checks: CHECKS, observer: Some(observer) },
        install: Box::new(move |member| install(member, &programs)),
    }
}

/// The modules are private, so the compiler reports an `install` that is missing here.
fn install(member: &mut Setup, programs: &Arc<Programs>) {
    member.hooks.details = DETAILS;

    delivery::install(member, programs);
    rest::install(member);
    changes::install(member);
    secret::install(member);
    vault::install(member);
    rotation::install(member);
    flags::install(member);
    flag_usage::install(member, programs);
    segment::install(member);
    experiment::install(member);
    rollout::install(member);
    drift::install(member);
    alerts::install(member);
    incident::install(member);
    runs::install(member);
    service_level::install(member, programs);
    forecast::install(member);
    cost::install(member);
    subject::install(member);
    tenant_transfer::install(member);
    compliance::install(member);
    console::install(member);
}
