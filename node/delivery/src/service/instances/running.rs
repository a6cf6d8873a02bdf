//! Adds to the plan of a change what the instances of the affected documents use now: "118 of 120 instances use revision
//! 42".

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use meridian_domain::access::Action;
use meridian_domain::change::impact::affected_instances::AffectedInstances;
use meridian_domain::config::name::{Application, Document, Environment};
use meridian_domain::config::query::ChangePreview;
use meridian_domain::drift::DocumentState;
use meridian_domain::drift::instances::{ComparedDocument, InstanceStates};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{DocumentInstances, PlanChangeResponse};
use meridian_proto::peer;

use super::collect::{self, Instance, PAGE_MAX};
use super::compare;

/// Timeout for counting, because the caller waits for the plan. After that, the plan has no counts.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

/// The instances of a document in an environment.
type Counts = BTreeMap<(Application, Document, Option<Environment>), DocumentInstances>;

/// Adds the counts. They are absent if the caller may not read any document, or if counting takes too long.
pub async fn add_running_revisions(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
    answer: &mut PlanChangeResponse,
) -> Result<(), RequestError> {
    let affected = AffectedInstances::new(&planned.effects, &planned.documents);
    let applications: BTreeSet<&Application> =
        affected.documents().map(|(application, _)| application).collect();
    let prefix = match applications.first() {
        None => return Ok(()),
        Some(application) if applications.len() == 1 => format!("{application}/"),
        Some(_) => String::new(),
    };
    let tenant = pipeline.known_tenant(ctx)?;
    let nothing = InstanceStates { reports: vec![] };
    let permitted = pipeline.permits(&tenant, &ctx.requester, Action::Read(&nothing));
    if permitted.is_err() {
        return Ok(());
    }
    let mut question = peer::InstanceQuestion {
        tenant: tenant.id().0,
        prefix,
        after: String::new(),
        limit: PAGE_MAX,
    };
    let begin = Instant::now();
    let mut counts = Counts::new();
    loop {
        let page = collect::page(pipeline, &question).await;
        for member in page.unheard {
            if !answer.unheard.contains(&member) {
                answer.unheard.push(member);
            }
        }
        let compared = compare(pipeline, ctx, &page.instances, Consistency::Serializable).await?;
        for (instance, compared) in page.instances.iter().zip(&compared) {
            count(&affected, instance, compared, &mut counts);
        }
        match page.next {
            None => break,
            Some(_) if begin.elapsed() > COUNT_TIMEOUT => return Ok(()),
            Some(next) => question.after = next,
        }
    }
    answer.running = counts.into_values().collect();
    Ok(())
}

fn count(
    affected: &AffectedInstances<'_>,
    instance: &Instance,
    compared: &[Option<ComparedDocument>],
    counts: &mut Counts,
) {
    let report = &instance.known.report;
    let application = &report.application;
    for (reported, compared) in report.documents.iter().zip(compared) {
        let (document, target) = (&reported.document, &reported.target);
        let Some(compared) = compared else { continue };
        if !affected.contains(application, document, target) {
            continue;
        }
        let environment = target.environment.clone();
        let place = (application.clone(), document.clone(), environment);
        let counted = counts.entry(place).or_insert_with(|| DocumentInstances {
            application: application.to_string(),
            document: document.to_string(),
            environment: target.environment.as_ref().map(ToString::to_string).unwrap_or_default(),
            ..DocumentInstances::default()
        });
        let number = match compared.state {
            DocumentState::Current | DocumentState::Default => &mut counted.current,
            DocumentState::Updating => &mut counted.updating,
            DocumentState::Outdated | DocumentState::NoEnvironment => &mut counted.outdated,
            DocumentState::Rejected => &mut counted.rejected,
            DocumentState::Failed => &mut counted.failed,
            DocumentState::Edited => &mut counted.edited,
            DocumentState::Silent => continue,
        };
        *number += 1;
        counted.instances += 1;
        counted.revision = counted.revision.max(compared.declared_revision);
    }
}
