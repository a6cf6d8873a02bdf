//! Clients that follow documents but do not report what they use: older versions, other clients, and commands.

use std::sync::Arc;

use meridian_data_plane::members::ask_members;
use meridian_domain::access::Action;
use meridian_domain::config::name::{Application, Document};
use meridian_domain::config::query::Effective;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_proto::api::v1::{ChangeInstance, ListInstancesResponse};
use meridian_proto::peer;
use meridian_storage::store::Tenant;
use tokio::time::Instant;

use super::Filter;
use super::collect::ANSWER_TIMEOUT;
use crate::service::audience::ask::{ASK_AUDIENCE, instance, target};

/// The maximum number of clients in a response.
const LISTED_MAX: usize = 100;

/// Adds the clients that match the filter.
pub(super) async fn add(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    tenant: &Arc<Tenant>,
    filter: &Filter,
    response: &mut ListInstancesResponse,
) {
    let documents = match (&filter.application, &filter.document) {
        (Some(application), Some(document)) => vec![format!("{application}/{document}")],
        _ => vec![],
    };
    let question = peer::AudienceQuestion { tenant: tenant.id().0, documents };
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let answers =
        ask_members::<peer::AudienceAnswer>(pipeline, ASK_AUDIENCE, &question, deadline).await;
    for (member, answer) in answers {
        // Members that do not answer are listed because of their missing instances.
        for observed in answer.into_iter().flat_map(|answer| answer.observed) {
            let (Ok(application), Ok(document), Ok(target)) = (
                Application::new(&observed.application),
                Document::new(&observed.document),
                target(&observed),
            ) else {
                continue;
            };
            let query = Effective::now(&application, &document, &target);
            let is_visible = || {
                let action = Action::Read(&query);
                pipeline.permits(tenant, &ctx.requester, action).is_ok()
            };
            let environment = target.environment.as_ref();
            if observed.count > observed.reporting
                && filter.contains(&application, &document, environment)
                && is_visible()
            {
                response.unreported_count += observed.count - observed.reporting;
                let room = LISTED_MAX.saturating_sub(response.unreported.len());
                let clients = clients(&observed, &member).take(room);
                response.unreported.extend(clients);
            }
        }
    }
}

fn clients<'o>(
    observed: &'o peer::Observed,
    member: &'o str,
) -> impl Iterator<Item = ChangeInstance> + 'o {
    let silent = observed.observers.iter();
    let silent = silent.filter(|observer| !observer.reporting);
    silent.map(move |observer| instance(observed, observer, member))
}
