//! Instances as a signal: those that use other content than the declared one, and those that have stopped to report.
//!
//! There is one alert for each document and environment, whatever the number of instances. A change is no drift: instances have
//! a minute to use new content, and the condition must be true for several minutes. An instance that falls silent keeps its drift,
//! because an outage is no repair.
//!
//! Silent instances are only an alert if most instances of an application are silent. Otherwise each replaced container would cause one:
//! nobody says goodbye for it. Members forget silent instances after a while. If nobody is left then, the alert continues for a day,
//! because an outage of a whole application must not look like a repair.

use std::collections::{BTreeMap, BTreeSet};

use meridian_delivery::service::instances::collect::{self, PAGE_MAX};
use meridian_domain::alert::alert::{ActiveCondition, Alert};
use meridian_domain::alert::{FiringAlerts, Id, Scope};
use meridian_domain::drift::DocumentState;
use meridian_domain::drift::instances::{ComparedDocument, InstanceStates};
use meridian_domain::tenant::TenantRecord;
use meridian_domain::time::DAY_MS;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_proto::peer;

/// The maximum number of pages of instances that are examined.
const PAGES_MAX: usize = 20;

/// The maximum number of instances that a summary names.
const NAMES_MAX: usize = 5;

/// The alert about silent instances.
const SILENT: &str = "InstancesSilent";

/// How long this alert fires after the members have forgotten all instances, in milliseconds since it began to fire.
const REMEMBERED_MS: u64 = DAY_MS;

/// An application and an environment, which may be empty.
type Place = (Box<str>, Box<str>);

/// What instances have reported.
#[derive(Default)]
struct Counts {
    /// The number of instances with drift, and of all, by place and document.
    documents: BTreeMap<(Place, Box<str>), (usize, usize)>,
    /// The silent instances and all others, by place.
    instances: BTreeMap<Place, (BTreeSet<Box<str>>, BTreeSet<Box<str>>)>,
}

/// The conditions of a tenant; `None` if a member did not answer. `signal` is the source of their alerts.
pub async fn conditions(
    pipeline: &Pipeline,
    tenant: &TenantRecord,
    signal: Id,
) -> Option<Vec<ActiveCondition>> {
    let mut question = peer::InstanceQuestion {
        tenant: tenant.id.0,
        prefix: String::new(),
        after: String::new(),
        limit: PAGE_MAX,
    };
    let mut counts = Counts::default();
    for _ in 0..PAGES_MAX {
        let page = collect::page(pipeline, &question).await;
        if !page.unheard.is_empty() {
            return None;
        }
        if !page.instances.is_empty() {
            count(pipeline, tenant, &page.instances, &mut counts).await?;
        }
        match page.next {
            Some(next) => question.after = next,
            None => break,
        }
    }
    let ctx = pipeline.system_context(tenant.name.clone());
    let read = FiringAlerts(signal);
    let firing = pipeline.read(&ctx, &read, Consistency::Serializable);
    let firing = firing.await.ok()?.content;
    let forgotten = counts.forgotten(&firing, unix_ms());
    Some(counts.conditions().into_iter().chain(forgotten).collect())
}

async fn count(
    pipeline: &Pipeline,
    tenant: &TenantRecord,
    instances: &[collect::Instance],
    counts: &mut Counts,
) -> Option<()> {
    let states =
        InstanceStates { reports: instances.iter().map(|instance| &instance.known).collect() };
    let ctx = pipeline.system_context(tenant.name.clone());
    let compared = pipeline.read(&ctx, &states, Consistency::Serializable);
    let compared = compared.await.ok()?.content;
    for (instance, documents) in instances.iter().zip(compared) {
        let report = &instance.known.report;
        for (reported, compared) in report.documents.iter().zip(documents) {
            let Some(compared) = compared else { continue };
            let environment = reported.target.environment.as_ref();
            let environment = environment.map_or("", |name| name.as_str());
            let place = (report.application.as_str().into(), environment.into());
            counts.add(place, reported.document.as_str(), report.instance.as_str(), &compared);
        }
    }
    Some(())
}

impl Counts {
    fn add(&mut self, place: Place, document: &str, instance: &str, compared: &ComparedDocument) {
        let is_excepted = compared.exception.is_some();
        let is_silent = compared.state == DocumentState::Silent;
        let (silent, others) = self.instances.entry(place.clone()).or_default();
        let group = if is_silent && !is_excepted { silent } else { others };
        group.insert(instance.into());
        let (drifted, all) = self.documents.entry((place, document.into())).or_default();
        *all += 1;
        *drifted += usize::from(compared.last_state.is_drift() && !is_excepted);
    }

    /// The conditions of firing alerts about applications of which no instance is known any more.
    fn forgotten(&self, firing: &[Alert], now_ms: u64) -> Vec<ActiveCondition> {
        let forgotten = firing.iter().filter(|alert| {
            let Scope { application, environment } = &alert.scope;
            let is_recent = alert.fired_ms().is_some_and(|at_ms| now_ms < at_ms + REMEMBERED_MS);
            let is_known = self.instances.contains_key(&(application.clone(), environment.clone()));
            alert.name() == SILENT && is_recent && !is_known
        });
        forgotten.map(Alert::condition).collect()
    }

    fn conditions(self) -> Vec<ActiveCondition> {
        let drifted = self.documents.into_iter().filter(|(_, (drifted, _))| *drifted > 0);
        let drifted = drifted
            .map(|((place, document), (drifted, all))| drift(&place, &document, drifted, all));
        let silent = self.instances.into_iter();
        let silent = silent.filter(|(_, (silent, others))| silent.len() > others.len());
        let silent = silent.map(|(place, (silent, others))| silence(&place, &silent, others.len()));
        drifted.chain(silent).collect()
    }
}

fn condition(
    (application, environment): &Place,
    alert: &str,
    document: &str,
    summary: &str,
    description: &str,
) -> ActiveCondition {
    let labels: [(&str, &str); 5] = [
        ("alertname", alert),
        ("severity", "warning"),
        ("application", application),
        ("environment", environment),
        ("document", document),
    ];
    let texts = [("summary", summary), ("description", description)];
    let scope = Scope { application: application.clone(), environment: environment.clone() };
    ActiveCondition::of(scope, &labels, &texts)
}

fn drift(place: &Place, document: &str, drifted: usize, all: usize) -> ActiveCondition {
    let summary = format!("{drifted} of {all} instances do not use the declared {document}");
    let hint = "`meridian drift` lists the instances and the reasons.";
    condition(place, "ConfigurationDrift", document, &summary, hint)
}

fn silence(place: &Place, silent: &BTreeSet<Box<str>>, others: usize) -> ActiveCondition {
    let names = silent.iter().take(NAMES_MAX).map(|name| &**name).collect::<Vec<_>>();
    let more = silent.len().saturating_sub(NAMES_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let all = silent.len() + others;
    let summary = format!(
        "{} of {all} instances have stopped to report what they use: {}{more}",
        silent.len(),
        names.join(", ")
    );
    let hint = "Their programs have ended, cannot reach a member, or have credentials that are no longer valid. \
        They get no new configuration. `meridian instances list` shows their last report.";
    condition(place, SILENT, "", &summary, hint)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::alert::alert::{Delays, Source, after_true};

    use super::*;

    #[test]
    fn an_application_of_which_nobody_is_left_stays_silent_for_a_day() {
        let place = |name: &str| (name.into(), "prod".into());
        let names = BTreeSet::from(["web-1".into()]);
        let delays = Delays { for_ms: 0, keep_firing_ms: 0 };
        let source = Source::Cluster(Id::default());
        let fire = |condition| after_true(None, source, condition, delays, 1_000);
        let firing = [
            fire(silence(&place("shop"), &names, 0)),
            // Somebody reports again, or has replaced the instances.
            fire(silence(&place("search"), &names, 0)),
            fire(drift(&place("shop"), "limits", 1, 1)),
        ];
        let mut counts = Counts::default();
        counts.instances.entry(place("search")).or_default();
        let found = counts.forgotten(&firing, 1_000 + REMEMBERED_MS - 1);
        assert_eq!(found, [firing.first().unwrap().condition()]);
        assert!(counts.forgotten(&firing, 1_000 + REMEMBERED_MS).is_empty());
    }

    #[test]
    fn an_outage_of_instances_is_no_repair() {
        use DocumentState::{Current, Outdated, Silent};
        for (instances, expected) in [
            (&[(Current, Current), (Current, Current)][..], &[][..]),
            (&[(Outdated, Outdated), (Current, Current)], &["1 of 2 instances do not use"]),
            // It was outdated when it fell silent.
            (&[(Silent, Outdated), (Current, Current)], &["1 of 2 instances do not use"]),
            // A container was replaced.
            (&[(Silent, Current), (Current, Current)], &[]),
            (
                &[(Silent, Current), (Silent, Current), (Current, Current)],
                &["2 of 3 instances have stopped to report what they use: web-0, web-1"],
            ),
            (
                &[(Silent, Outdated)],
                &["1 of 1 instances do not use", "1 of 1 instances have stopped"],
            ),
        ] {
            let mut counts = Counts::default();
            for (number, (state, last_state)) in instances.iter().enumerate() {
                let compared = ComparedDocument {
                    state: *state,
                    last_state: *last_state,
                    is_in_rollout: false,
                    declared_revision: 1,
                    exception: None,
                };
                let place = ("shop".into(), "prod".into());
                counts.add(place, "limits", &format!("web-{number}"), &compared);
            }
            let found = counts.conditions();
            let summaries = found.iter().filter_map(|found| found.annotations.get("summary"));
            let summaries: Vec<&str> = summaries.map(|summary| &**summary).collect();
            assert_eq!(summaries.len(), expected.len(), "{summaries:?}");
            assert!(
                summaries.iter().zip(expected).all(|(summary, start)| summary.starts_with(start))
            );
        }
    }
}
