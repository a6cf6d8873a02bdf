//! Asks all members for the observers of documents, to show which instances a planned change would affect.
//!
//! ```text
//!   plan --documents that would change--> each member --observed targets and observers--> matched with the effects
//!                                            '-- no response in time: the member is listed in the plan
//! ```
//!
//! Limits: [`TIMEOUT`] for all members together, [`DOCUMENTS_MAX`] documents in a request (otherwise it is for all
//! documents of the tenant), [`OBSERVED_MAX`] targets and [`NAMED_MAX`] observers in a response, [`SHOWN_MAX`]
//! instances in the plan.

use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::members::ask_members;
use meridian_domain::access::Action;
use meridian_domain::change::impact::affected_instances::AffectedInstances;
use meridian_domain::config::layer::{Labels, Target};
use meridian_domain::config::name::{Application, Document, Environment, Region};
use meridian_domain::config::query::{ChangePreview, Effective};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::name::TenantId;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{ChangeInstance, PlanChangeResponse};
use meridian_proto::peer;
use meridian_raft::Unavailable;
use prost::Message;
use tokio::time::Instant;

use crate::audience::{Audience, Observed, Topic};

/// The peer method that returns the observers of a member: [`peer::AudienceQuestion`] to [`peer::AudienceAnswer`].
pub const ASK_AUDIENCE: u16 = 3;

/// Timeout for the responses of other members. It is short because the caller waits for the plan.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of documents in a request.
const DOCUMENTS_MAX: usize = 1_000;
/// Maximum number of targets in a response.
const OBSERVED_MAX: usize = 2_000;
/// Maximum number of observers in a response.
const NAMED_MAX: usize = 1_000;
/// Maximum number of instances in a plan.
const SHOWN_MAX: usize = 100;

/// Answers the request of another member.
pub fn answer(audience: &Audience, question: Bytes) -> Result<Bytes, Unavailable> {
    let question = peer::AudienceQuestion::decode(question).map_err(|_| Unavailable::NotCapable)?;
    let documents: Option<Vec<_>> = question.documents.iter().map(|name| read(name)).collect();
    let documents = documents.ok_or(Unavailable::NotCapable)?;
    let documents = (!documents.is_empty()).then_some(documents.as_slice());
    let (found, more) = audience.observed(TenantId(question.tenant), documents, OBSERVED_MAX);
    let mut room = NAMED_MAX;
    let observed = found.iter().map(|observed| {
        let shown = show(observed, room.min(SHOWN_MAX));
        room -= shown.observers.len();
        shown
    });
    let observed = observed.collect();
    Ok(peer::AudienceAnswer { observed, more }.encode_to_vec().into())
}

fn read(name: &str) -> Option<(Application, Document)> {
    let (application, document) = name.split_once('/')?;
    Some((Application::new(application).ok()?, Document::new(document).ok()?))
}

fn show(observed: &Observed, limit: usize) -> peer::Observed {
    let Topic { application, document, target, .. } = &observed.topic;
    let observers = observed.observers(limit).into_iter();
    let observers = observers.map(|observer| peer::Observer {
        who: observer.requester.into(),
        address: observer.address.map(|ip| ip.to_string()).unwrap_or_default(),
        since_unix_ms: observer.since_ms,
        reporting: observer.is_reporting,
    });
    let text = |name: Option<String>| name.unwrap_or_default();
    peer::Observed {
        application: application.to_string(),
        document: document.to_string(),
        environment: text(target.environment.as_ref().map(ToString::to_string)),
        region: text(target.region.as_ref().map(ToString::to_string)),
        labels: target.labels.to_string(),
        count: observed.count() as u64,
        observers: observers.collect(),
        reporting: observed.reporting_count() as u64,
    }
}

/// Parses the target in the response of another member.
pub fn target(observed: &peer::Observed) -> Result<Target, ConfigRejection> {
    let environment = match observed.environment.as_str() {
        "" => None,
        name => Some(Environment::new(name)?),
    };
    let region = match observed.region.as_str() {
        "" => None,
        name => Some(Region::new(name)?),
    };
    Ok(Target { environment, region, labels: Labels::parse(&observed.labels)? })
}

/// Adds the affected instances on all members to the response for a planned change.
pub async fn add_affected_instances(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
    answer: &mut PlanChangeResponse,
) -> Result<(), RequestError> {
    let reached = AffectedInstances::new(&planned.effects, &planned.documents);
    let mut documents: Vec<String> = reached
        .documents()
        .take(DOCUMENTS_MAX + 1)
        .map(|(application, document)| format!("{application}/{document}"))
        .collect();
    if documents.is_empty() {
        return Ok(());
    }
    if documents.len() > DOCUMENTS_MAX {
        documents.clear();
    }
    let tenant = pipeline.known_tenant(ctx)?;
    let question = peer::AudienceQuestion { tenant: tenant.id().0, documents };
    let may_read = |application: &Application, document: &Document, target: &Target| {
        let query = Effective::now(application, document, target);
        pipeline.permits(&tenant, &ctx.requester, Action::Read(&query)).is_ok()
    };
    let deadline = ctx.deadline.min(Instant::now() + TIMEOUT);
    for (member, reply) in
        ask_members::<peer::AudienceAnswer>(pipeline, ASK_AUDIENCE, &question, deadline).await
    {
        let counted =
            reply.and_then(|reply| add_instances(&reply, &member, &reached, &may_read, answer));
        if counted.is_none() {
            answer.unheard.push(member);
        }
    }
    let instances = &mut answer.instances;
    instances.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
    instances.truncate(SHOWN_MAX);
    Ok(())
}

fn sort_key(one: &ChangeInstance) -> (&str, &str, &str, &str, &str, u64) {
    (&one.application, &one.document, &one.environment, &one.region, &one.labels, one.since_unix_ms)
}

type MayRead<'m> = &'m dyn Fn(&Application, &Document, &Target) -> bool;

/// Adds the response of a member. Returns `None` if it was incomplete or partly invalid.
fn add_instances(
    reply: &peer::AudienceAnswer,
    member: &str,
    reached: &AffectedInstances<'_>,
    may_read: MayRead<'_>,
    answer: &mut PlanChangeResponse,
) -> Option<()> {
    let mut is_complete = !reply.more;
    for observed in &reply.observed {
        let (Ok(application), Ok(document), Ok(target)) = (
            Application::new(&observed.application),
            Document::new(&observed.document),
            target(observed),
        ) else {
            is_complete = false;
            continue;
        };
        if !reached.contains(&application, &document, &target) {
            continue;
        }
        answer.instances_count += observed.count;
        answer.instances_unreported += observed.count.saturating_sub(observed.reporting);
        if !may_read(&application, &document, &target) {
            continue;
        }
        let observers = observed.observers.iter();
        let instances = observers.map(|observer| instance(observed, observer, member));
        answer.instances.extend(instances);
    }
    is_complete.then_some(())
}

/// Describes an observer that a member has returned.
pub fn instance(
    observed: &peer::Observed,
    observer: &peer::Observer,
    member: &str,
) -> ChangeInstance {
    ChangeInstance {
        application: observed.application.clone(),
        document: observed.document.clone(),
        environment: observed.environment.clone(),
        region: observed.region.clone(),
        labels: observed.labels.clone(),
        who: observer.who.clone(),
        address: observer.address.clone(),
        since_unix_ms: observer.since_unix_ms,
        member: member.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use std::sync::Arc;

    use meridian_domain::change::impact::Effect;
    use meridian_domain::change::impact::affected_instances::DocumentVariants;
    use meridian_domain::config::value::Value;

    use super::*;
    use crate::audience::Observer;

    fn topic(tenant: u32, document: &str, environment: &str) -> Topic {
        Topic {
            tenant: TenantId(tenant),
            application: Application::new("shop").unwrap(),
            document: Document::new(document).unwrap(),
            target: Target {
                environment: Some(Environment::new(environment).unwrap()),
                region: Some(Region::new("eu").unwrap()),
                labels: Labels::parse("zone=a").unwrap(),
            },
        }
    }

    fn fetch_reply(audience: &Audience, tenant: u32, documents: &[&str]) -> peer::AudienceAnswer {
        let question = peer::AudienceQuestion {
            tenant,
            documents: documents.iter().map(ToString::to_string).collect(),
        };
        let reply = answer(audience, question.encode_to_vec().into()).unwrap();
        peer::AudienceAnswer::decode(reply).unwrap()
    }

    /// A change of `shop/limits` in `prod`, and nowhere else.
    fn change() -> (Vec<Effect>, DocumentVariants) {
        let Topic { application, document, target, .. } = topic(1, "limits", "prod");
        let place = (application.clone(), document.clone());
        let general = Target { environment: target.environment, ..Target::default() };
        let effect =
            Effect::new(application, document, general, None, Some(Arc::new(Value::Bool(true))));
        let variants = Arc::new(vec![(None, Labels::default())]);
        (vec![effect], DocumentVariants::from([(place, variants)]))
    }

    #[test]
    fn affected_instances_are_counted_and_only_named_with_read_permission() {
        let audience = Arc::<Audience>::default();
        let join = |topic, requester: &str| {
            let address = Some([10, 0, 0, 1].into());
            let requester = requester.into();
            let since_ms = 7;
            audience.join(topic, Observer { requester, address, since_ms, is_reporting: false })
        };
        let seats = [
            join(topic(1, "limits", "prod"), "ann"),
            join(topic(1, "limits", "dev"), "bob"),
            join(topic(1, "page", "prod"), "eve"),
            join(topic(2, "limits", "prod"), "somebody else's"),
        ];
        let (effects, documents) = change();
        let reached = AffectedInstances::new(&effects, &documents);
        for requested in [&["shop/limits"][..], &[]] {
            let reply = fetch_reply(&audience, 1, requested);
            assert_eq!(reply.observed.len(), if requested.is_empty() { 3 } else { 2 });
            let mut shown = PlanChangeResponse::default();
            add_instances(&reply, "m1", &reached, &|_, _, _| true, &mut shown).unwrap();
            assert_eq!((shown.instances_count, shown.instances_unreported), (1, 1));
            let [one] = shown.instances.as_slice() else {
                panic!("{shown:?}");
            };
            assert_eq!(
                (&*one.who, &*one.address, &*one.member, one.since_unix_ms),
                ("ann", "10.0.0.1", "m1", 7)
            );
            assert_eq!((&*one.region, &*one.labels), ("eu", "zone=a"));
            // Without the permission to read the document only the number of instances is visible.
            let mut hidden = PlanChangeResponse::default();
            add_instances(&reply, "m1", &reached, &|_, _, _| false, &mut hidden).unwrap();
            assert_eq!((hidden.instances_count, hidden.instances.len()), (1, 0));
        }
        drop(seats);
        assert!(fetch_reply(&audience, 1, &[]).observed.is_empty());
    }

    #[test]
    fn a_response_is_limited_and_reports_omissions() {
        let audience = Arc::<Audience>::default();
        let observer = |requester: String| Observer {
            requester: requester.into(),
            address: None,
            since_ms: 1,
            is_reporting: true,
        };
        let crowd = (0..SHOWN_MAX + 50).map(|n| observer(n.to_string()));
        let crowd: Vec<_> =
            crowd.map(|one| audience.join(topic(1, "limits", "prod"), one)).collect();
        let reply = fetch_reply(&audience, 1, &[]);
        assert_eq!(reply.observed[0].count, crowd.len() as u64);
        assert_eq!(reply.observed[0].reporting, crowd.len() as u64);
        assert_eq!(reply.observed[0].observers.len(), SHOWN_MAX);
        assert!(!reply.more);
        let wide: Vec<_> = (0..OBSERVED_MAX)
            .map(|n| audience.join(topic(1, "page", &format!("e{n}")), observer("ann".into())))
            .collect();
        let reply = fetch_reply(&audience, 1, &[]);
        assert_eq!((reply.observed.len(), reply.more), (OBSERVED_MAX, true));
        let named: usize = reply.observed.iter().map(|one| one.observers.len()).sum();
        assert_eq!(named, NAMED_MAX);
        assert_eq!(wide.len(), OBSERVED_MAX);
        let (effects, documents) = change();
        let reached = AffectedInstances::new(&effects, &documents);
        let mut shown = PlanChangeResponse::default();
        assert!(add_instances(&reply, "m1", &reached, &|_, _, _| true, &mut shown).is_none());
        assert!(answer(&audience, Bytes::from_static(b"\xff")).is_err());
    }
}
