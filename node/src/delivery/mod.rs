//! Serves documents, secrets and flags to programs, and tells other members about these programs.

mod routes;

use std::future::ready;
use std::sync::Arc;

use meridian_delivery::audience::starts::ASK_START;
use meridian_delivery::routes::Services;
use meridian_delivery::service::audience::ask;
use meridian_delivery::service::instances::collect;
use meridian_delivery::{DeliveryState, Programs};
use meridian_server::feature::Setup;

use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, programs: &Arc<Programs>) {
    let services = Services::new(DeliveryState {
        pipeline: member.pipeline(),
        programs: Arc::clone(programs),
        lock_queue: member.data_plane.lock_queue().clone(),
        stop: member.stop.clone(),
    });
    member.add_grpc(|routes| services.add_grpc(routes));
    member.add_http(move |callers, paths| {
        let (router, shortcut) = services.http(callers);
        paths.add_api(router);
        paths.shortcut = Some(shortcut);
    });

    let audience = Arc::clone(&programs.audience);
    member.add_member_method(ask::ASK_AUDIENCE, move |body, _| ready(ask::answer(&audience, body)));
    let audience = Arc::clone(&programs.audience);
    member.add_member_method(ASK_START, move |body, _| ready(audience.starts.answer(body)));
    let instances = Arc::clone(&programs.instances);
    member.add_member_method(collect::ASK_INSTANCES, move |body, _| {
        ready(collect::answer(&instances, body))
    });
}
