//! Signals: conditions that the cluster knows without a query.
//!
//! | signal | tenant | condition |
//! |---|---|---|
//! | metrics of the leader ([`METRICS`]) | `default` | a value is above its limit |
//! | writes ([`writability`]) | `default` | writes through the leader fail, or a tenant has used its share |
//! | members | `default` | a member does not answer, or reports an error |
//! | jobs ([`meridian_member::jobs`]) | `default` | a background job of a member keeps failing |
//! | certificates | `default` | one of a member expires soon |
//! | growth | `default` | the quota or the disk of the leader is full within 30 days |
//! | quotas | that of the quota; `default` for the store | 90 % are used; 80 % of the store |
//! | budgets ([`super::budget`]) | that of the budget, and `default` | a part of it is used |
//! | service levels ([`super::service_level`]) | that of the objective | errors use up the budget, or nothing is measured |
//! | pending work ([`super::pending`]) | that of the work | a piece is stuck, or has ended because of a problem |
//! | controls ([`super::control`]) | that of the controls | a compliance control fails |
//! | owners ([`super::ownership`]) | that of the work | the owner of a rotation, a guardrail or a stored query has left |
//! | drift ([`super::drift`]) | that of the instances | instances use other content than the declared one |
//!
//! They are collected by the leader, which first waits until instances and members have reported to it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::alert::alert::{ActiveCondition, Delays, Source};
use meridian_domain::alert::documents::CLUSTER_APPLICATION;
use meridian_domain::alert::step::Observation;
use meridian_domain::alert::{Id, Scope};
use meridian_domain::backup::BackupState;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::pending::schedule;
use meridian_domain::time::{DAY_MS, MINUTE_MS};
use meridian_domain::view::ClusterView as _;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::shortage::{Limit, STORE_PERCENT, Shortage, TENANT_PERCENT};
use meridian_member::writability::{self, Problem};
use meridian_proto::api::v1::{ClusterOverviewRequest, MemberOverview};
use meridian_server::background::growth;
use meridian_server::service::cluster::LocalStatus;
use meridian_server::service::overview;
use prometheus::proto::MetricFamily;

use super::evaluation::UNANSWERED;
use super::{Shared, budget, control, drift, ownership, pending, service_level};

/// A new leader first waits, because members and instances need time to connect to it.
const START_DELAY: Duration = Duration::from_secs(20);
const INTERVAL: Duration = Duration::from_secs(5);
/// The number of rounds after which all members are asked again.
const ROUNDS: usize = 6;

const SECOND_MS: u64 = 1_000;
/// How long before its end a certificate is reported, and how long before it is urgent.
const EXPIRES_SOON_MS: u64 = 14 * DAY_MS;
const EXPIRES_NOW_MS: u64 = 3 * DAY_MS;

const WRITES: Id = Id(*b"writes..........");
const MEMBERS: Id = Id(*b"members.........");
const CERTIFICATES: Id = Id(*b"certificates....");
const JOBS: Id = Id(*b"jobs............");
const GROWTH: Id = Id(*b"growth..........");
const QUOTAS: Id = Id(*b"quotas..........");
const BUDGETS: Id = Id(*b"budgets.........");
const CONTROLS: Id = Id(*b"controls........");
const DRIFT: Id = Id(*b"drift...........");
const OWNERS: Id = Id(*b"owners..........");
const SERVICE_LEVELS: Id = Id(*b"service-levels..");
const MEASUREMENTS: Id = Id(*b"measurements....");

/// A condition for a metric of this process.
struct MetricSignal {
    id: Id,
    alert: &'static str,
    metric: &'static str,
    /// The condition is true above this value.
    limit: f64,
    for_ms: u64,
    /// The label of the metric that distinguishes several alerts; empty: there is one alert for all series.
    label: &'static str,
    summary: &'static str,
    /// What to do.
    description: &'static str,
}

/// The metrics that are valid on the leader.
const METRICS: &[MetricSignal] = &[
    MetricSignal {
        id: Id(*b"backup-lag......"),
        alert: "BackupLags",
        metric: "meridian_backup_archive_lag_seconds",
        limit: 60.0,
        for_ms: 2 * MINUTE_MS,
        label: "",
        summary: "The newest writes have not been backed up",
        description: "`meridian backup status` names the problem.",
    },
    MetricSignal {
        id: Id(*b"backup-full....."),
        alert: "NoFullBackup",
        metric: "meridian_backup_full_age_seconds",
        limit: 172_800.0,
        for_ms: 60 * MINUTE_MS,
        label: "",
        summary: "The newest full backup is older than two days",
        description: "`meridian backup status` names the problem; `meridian backup now` tries again.",
    },
    MetricSignal {
        id: Id(*b"backup-verified."),
        alert: "BackupNotVerified",
        metric: "meridian_backup_verified_age_seconds",
        limit: 172_800.0,
        for_ms: 60 * MINUTE_MS,
        label: "",
        summary: "No backup was verified for two days",
        description: "`meridian backup status` names the problem; `meridian backup verify` tries again.",
    },
    MetricSignal {
        id: Id(*b"audit-no-key...."),
        alert: "AuditSigningKeyMissing",
        metric: "meridian_audit_signing_key_missing",
        limit: 0.0,
        for_ms: MINUTE_MS,
        label: "",
        summary: "The leader has no key to sign checkpoints of the audit trail",
        description: "Put the key back where `--audit-key-file` says, or move the leadership to a member with a key.",
    },
    MetricSignal {
        id: Id(*b"audit-unsigned.."),
        alert: "AuditUnsigned",
        metric: "meridian_audit_unsigned_seconds",
        limit: 300.0,
        for_ms: MINUTE_MS,
        label: "",
        summary: "Records of the audit trail have no signed checkpoint",
        description: "The log of the leader has the reason.",
    },
    MetricSignal {
        id: Id(*b"placement......."),
        alert: "PlacementUnmet",
        metric: "meridian_placement_unmet",
        limit: 0.0,
        for_ms: 10 * MINUTE_MS,
        label: "",
        summary: "A region has fewer members than the placement policy says",
        description: "`meridian placement show` names the region.",
    },
    MetricSignal {
        id: Id(*b"audit-sink-lag.."),
        alert: "AuditSinkLags",
        metric: "meridian_audit_sink_lag_seconds",
        limit: 30.0,
        for_ms: 10 * SECOND_MS,
        label: "sink",
        summary: "An audit sink does not accept records",
        description: "Records wait and nothing is lost. `meridian audit gaps` and the log of the leader have the reason.",
    },
];

/// The signals of all tenants. Empty until they were collected for the first time.
#[derive(Default)]
pub struct Signals {
    tenants: HashMap<TenantName, Arc<Vec<Observation>>>,
}

/// The signals of a tenant.
pub struct TenantSignals {
    pub observations: Arc<Vec<Observation>>,
    /// The ids of all signals of this version.
    pub known: BTreeSet<Id>,
}

impl Signals {
    pub fn of(&self, tenant: &TenantName) -> TenantSignals {
        let metrics = METRICS.iter().map(|signal| signal.id);
        let work = pending::signals();
        let others = [
            WRITES,
            MEMBERS,
            CERTIFICATES,
            JOBS,
            GROWTH,
            QUOTAS,
            BUDGETS,
            CONTROLS,
            DRIFT,
            OWNERS,
            SERVICE_LEVELS,
            MEASUREMENTS,
            UNANSWERED,
        ];
        TenantSignals {
            observations: self.tenants.get(tenant).cloned().unwrap_or_default(),
            known: metrics.chain(work).chain(others).collect(),
        }
    }

    /// Whether something is wrong in a tenant.
    pub fn has_conditions(&self, tenant: &TenantName) -> bool {
        let observations = self.tenants.get(tenant);
        let mut observations = observations.iter().flat_map(|all| all.iter());
        observations.any(|observation| !observation.conditions.is_empty())
    }
}

/// Information that all members have to answer for, or that is costly. It is collected again every [`ROUNDS`] rounds.
#[derive(Default)]
struct ClusterSurvey {
    members: Vec<MemberOverview>,
    drift: HashMap<TenantName, Vec<ActiveCondition>>,
    orphans: HashMap<TenantName, Vec<ActiveCondition>>,
    schedules: HashMap<TenantName, Vec<Observation>>,
}

impl ClusterSurvey {
    async fn collect(shared: &Shared, status: &LocalStatus) -> Self {
        let request = ClusterOverviewRequest::default();
        let members = overview::collect(status, request, false).await.members;
        let mut drift = HashMap::new();
        // Instances report to all members. Without one of them, nothing is known about drift.
        if members.iter().all(|member| member.answered) {
            let tenants = shared.pipeline.store.cluster().tenants();
            for (record, _) in tenants.into_iter().filter(|(_, usage)| usage.keys > 0) {
                let conditions = drift::conditions(&shared.pipeline, &record, DRIFT).await;
                drift.extend(conditions.map(|conditions| (record.name, conditions)));
            }
        }
        let tenants = shared.pipeline.store.cluster().tenants().into_iter();
        let orphans = tenants.filter_map(|(record, _)| {
            Some((record.name, ownership::conditions(&shared.pipeline, record.id)?))
        });
        let tenants = shared.pipeline.store.cluster().tenants().into_iter();
        let schedules = tenants.map(|(record, _)| {
            (record.name, pending::observations(&shared.pipeline, record.id, &[&schedule::KIND]))
        });
        Self { members, drift, orphans: orphans.collect(), schedules: schedules.collect() }
    }
}

/// Whether a tenant has configuration. Without it, there is nothing to read.
fn is_configured(pipeline: &Pipeline, tenant: TenantId) -> bool {
    let Some(tenant) = pipeline.store.tenant(tenant) else {
        return false;
    };
    Space::CONFIG.count(&tenant.view(), KeyRange::all()).map_or(true, |rows| rows > 0)
}

/// Collects signals until the task is aborted.
pub async fn watch(shared: Arc<Shared>, status: Arc<LocalStatus>) {
    *shared.signals.lock() = Signals::default();
    tokio::time::sleep(START_DELAY).await;
    let mut survey = ClusterSurvey::default();
    for round in 0..usize::MAX {
        if round.is_multiple_of(ROUNDS) {
            survey = ClusterSurvey::collect(&shared, &status).await;
        }
        let (mut tenants, now_ms) = (HashMap::new(), unix_ms());
        let budgets = budget::read(&shared.pipeline);
        let all = shared.pipeline.store.cluster().tenants();
        for (record, usage) in all {
            let name = record.name;
            let mut observations = vec![quotas(&name, &shared.pipeline.growth.shortages.lock())];
            let budgets = budgets.as_ref().map(|state| budget::conditions(state, record.id));
            observations.extend(budgets.map(|found| observation(BUDGETS, 0, found)));
            // Without an answer, the alerts stay as they are.
            let drift = survey.drift.get(&name).cloned();
            observations.extend(drift.map(|found| observation(DRIFT, 5 * MINUTE_MS, found)));
            let orphans = survey.orphans.get(&name).cloned();
            observations.extend(orphans.map(|found| observation(OWNERS, 0, found)));
            observations.extend(survey.schedules.get(&name).cloned().unwrap_or_default());
            if usage.keys > 0 {
                let controls = control::conditions(&shared.pipeline, record.id);
                observations.extend(controls.map(|found| observation(CONTROLS, 0, found)));
                let work =
                    pending::observations(&shared.pipeline, record.id, &pending::light_kinds());
                observations.extend(work);

                let levels = if is_configured(&shared.pipeline, record.id) {
                    service_level::conditions(&shared.pipeline, &name).await
                } else {
                    Some(service_level::Conditions::default())
                };
                if let Some(service_level::Conditions { levels, measurements }) = levels {
                    observations.push(observation(SERVICE_LEVELS, 0, levels));
                    observations.push(observation(MEASUREMENTS, 5 * MINUTE_MS, measurements));
                }
            }
            if name.as_str() == TenantName::DEFAULT {
                let families = prometheus::gather();
                let backups = backups(&shared);
                let metric =
                    |signal: &MetricSignal| metric(signal, &families, pausing(signal, &backups));
                observations.extend(METRICS.iter().map(metric));
                let blockers = writability::blockers(&shared.pipeline);
                observations.push(no_writes(blockers.first(), &survey.members));
                let members = survey.members.iter().flat_map(member_conditions);
                observations.push(observation(MEMBERS, 3 * MINUTE_MS, members.collect()));
                observations.push(certificates(&survey.members, now_ms));
                observations.push(failing_jobs(&survey.members));
                observations.push(filling(&shared.pipeline));
            }
            tenants.insert(name, Arc::new(observations));
        }
        shared.signals.lock().tenants = tenants;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The state of backups, which belongs to the default tenant.
fn backups(shared: &Shared) -> BackupState {
    let tenant = shared.pipeline.store.tenant(TenantId::DEFAULT);
    tenant.and_then(|tenant| BackupState::of(&tenant.view()).ok()).unwrap_or_default()
}

fn observation(id: Id, for_ms: u64, conditions: Vec<ActiveCondition>) -> Observation {
    Observation {
        source: Source::Cluster(id),
        delays: Delays { for_ms, keep_firing_ms: 0 },
        conditions,
    }
}

/// A condition of the cluster. `own_labels` distinguish several alerts of the same name.
fn condition<'a>(
    alert: &'a str,
    severity: &'a str,
    own_labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    summary: &str,
    description: &str,
) -> ActiveCondition {
    let scope = Scope { application: CLUSTER_APPLICATION.into(), environment: "".into() };
    let labels = [("alertname", alert), ("severity", severity)];
    let labels: Vec<(&str, &str)> = labels.into_iter().chain(own_labels).collect();
    let texts = [("summary", summary), ("description", description)];
    ActiveCondition::of(scope, &labels, &texts)
}

/// The highest value of a metric of this process for each value of a label. Without a label there is one.
fn values(families: &[MetricFamily], metric: &str, label: &str) -> BTreeMap<String, f64> {
    let family = families.iter().find(|family| family.name() == metric);
    let mut values = BTreeMap::new();
    for series in family.into_iter().flat_map(MetricFamily::get_metric) {
        let own = series.get_label().iter().find(|own| own.name() == label);
        let own = own.map_or("", |own| own.value()).to_owned();
        let highest = values.entry(own).or_insert(f64::NEG_INFINITY);
        *highest = series.get_gauge().get_value().max(*highest);
    }
    values
}

/// `pausing` explains why the work behind the metric is not done, if somebody has paused it.
fn metric(signal: &MetricSignal, families: &[MetricFamily], pausing: Option<&str>) -> Observation {
    let values = values(families, signal.metric, signal.label);
    let high = values.into_iter().filter(|(_, value)| *value > signal.limit);
    let conditions = high.map(|(series, _)| {
        let label = Some((signal.label, series.as_str())).filter(|(_, series)| !series.is_empty());
        let summary = match (label, pausing) {
            (Some((_, name)), _) => format!("{}: {name}", signal.summary),
            (None, Some(pausing)) => format!("{}: {pausing}", signal.summary),
            (None, None) => signal.summary.to_owned(),
        };
        condition(signal.alert, "warning", label, &summary, signal.description)
    });
    observation(signal.id, signal.for_ms, conditions.collect())
}

/// What an alert about backups says while somebody has paused them.
fn pausing(signal: &MetricSignal, backups: &BackupState) -> Option<&'static str> {
    let is_about_backups = signal.metric.starts_with("meridian_backup_");
    (is_about_backups && backups.setting.is_paused)
        .then_some("backups are paused; continue with `meridian backup resume`")
}

/// The blocker of the leader stops the writes through all members.
fn no_writes(blocker: Option<&Problem>, members: &[MemberOverview]) -> Observation {
    let of_cluster = blocker.map(|it| ("NoWrites", "The cluster", &it.cause, &it.next_step));
    let of_tenant = overview::used_share(members)
        .map(|it| ("TenantShareUsed", "A tenant", &it.cause, &it.next_step));
    let conditions = of_cluster.or(of_tenant).map(|(alert, subject, cause, next_step)| {
        let hint = format!("Cause: {cause}. Next: {next_step}.");
        condition(alert, "critical", None, &format!("{subject} accepts no writes"), &hint)
    });
    observation(WRITES, 30 * SECOND_MS, conditions.into_iter().collect())
}

fn member_conditions(member: &MemberOverview) -> Vec<ActiveCondition> {
    let name = match member.name.as_str() {
        "" => &member.id,
        name => name,
    };
    let warn = |alert: &str, summary: &str, description: &str| {
        condition(alert, "warning", Some(("member", name)), summary, description)
    };
    if !member.answered {
        let summary = format!("The member {name} does not answer");
        let hint = "One more failure may cost the quorum. Restart it, or replace it.";
        return vec![warn("MemberDown", &summary, hint)];
    }
    let mut conditions = vec![];
    if member.disk_full {
        let summary = format!("The disk of the member {name} is full");
        let hint = "It accepts no ordinary writes, and another member leads. Free space on the disk; no restart is needed.";
        conditions.push(warn("MemberDiskFull", &summary, hint));
    }
    if member.clock_differs {
        let summary = format!("The clock of the member {name} differs from the others");
        let ahead_ms = member.clock_ahead_ms.unwrap_or(0);
        let direction = if ahead_ms < 0 { "behind" } else { "ahead" };
        let seconds = ahead_ms.unsigned_abs() as f64 / 1_000.0;
        let hint = format!(
            "It is {seconds:.1} s {direction}. Synchronise it, for example with NTP. Scheduled changes and restores to a time depend on it."
        );
        conditions.push(warn("MemberClockDiffers", &summary, &hint));
    }

    // Both are in the errors as well, and so are failing jobs.
    let problem =
        member.blocker.as_ref().map(|it| format!("Cause: {}. Next: {}.", it.cause, it.next_step));
    let error = member.errors.first().filter(|_| member.errors.len() > member.failing_jobs.len());
    if let Some(text) = problem.as_ref().or(error).filter(|_| conditions.is_empty()) {
        let summary = format!("The member {name} reports a problem");
        conditions.push(warn("MemberProblem", &summary, text));
    }
    conditions
}

/// There is no delay, because members report only persistent failures.
fn failing_jobs(members: &[MemberOverview]) -> Observation {
    let conditions = members.iter().flat_map(|member| {
        member.failing_jobs.iter().map(|job| {
            let labels = [("member", member.name.as_str()), ("task", job.name.as_str())];
            let summary = format!("Member {}: {}", member.name, job.problem);
            let hint = format!("Cause: {}. Next: {}.", job.cause, job.next_step);
            condition("JobFails", "warning", labels, &summary, &hint)
        })
    });
    observation(JOBS, 0, conditions.collect())
}

fn certificates(members: &[MemberOverview], now_ms: u64) -> Observation {
    let expiring = members.iter().filter_map(|member| {
        let expires_ms = member.certificate_expires_unix_ms;
        let left_ms = expires_ms.saturating_sub(now_ms);
        if expires_ms == 0 || left_ms > EXPIRES_SOON_MS {
            return None;
        }
        let severity = if left_ms > EXPIRES_NOW_MS { "warning" } else { "critical" };
        let summary =
            format!("A certificate of the member {}, or its authority, expires soon", member.name);
        let label = Some(("member", member.name.as_str()));
        let hint = "Replace the file. Members load a new certificate without a restart.";
        Some(condition("CertificateExpires", severity, label, &summary, hint))
    });
    observation(CERTIFICATES, 0, expiring.collect())
}

fn filling(pipeline: &Pipeline) -> Observation {
    let soon = pipeline.growth.full().filter(|full| full.after < growth::WARNING_TIME);
    let conditions = soon.map(|full| {
        // The figures are not in the texts, which are stored whenever they change.
        let summary = "The cluster will be full within 30 days";
        let hint = format!("`meridian status` has the day; {}.", growth::next_step(full.space));
        condition("ClusterFillsUp", "warning", None, summary, &hint)
    });
    observation(GROWTH, 60 * MINUTE_MS, conditions.into_iter().collect())
}

/// The texts have no figures, because they are stored whenever they change. They name no tenant,
/// because readers of alerts need not have the permission to list tenants.
fn quotas(tenant: &TenantName, shortages: &[Shortage]) -> Observation {
    let conditions = shortages.iter().filter_map(|shortage| {
        let (alert, owner, percent, more) = match shortage.limit {
            Limit::Store if tenant.as_str() == TenantName::DEFAULT => {
                ("StoreNearQuota", "store", STORE_PERCENT, " `meridian status` names the tenant.")
            }
            Limit::TenantBytes | Limit::TenantKeys if shortage.tenant == *tenant => {
                ("TenantNearQuota", "tenant", TENANT_PERCENT, "")
            }
            _ => return None,
        };
        let summary = format!("The {owner} uses more than {percent} % of its quota");
        let (content, next_step) = (shortage.content.name(), shortage.next_step());
        let hint = format!(
            "Writes are rejected at the limit. The largest part is {content}: {next_step}.{more}"
        );
        Some(condition(alert, "warning", None, &summary, &hint))
    });

    // Soon: above the quota, the alerts of the tenant are only in the memory of the leader.
    observation(QUOTAS, MINUTE_MS, conditions.collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_certificate_is_reported_two_weeks_before_its_end() {
        let member = |name: &str, days: u64| MemberOverview {
            name: name.into(),
            answered: true,
            certificate_expires_unix_ms: days * DAY_MS,
            ..MemberOverview::default()
        };
        let members = [
            member("without", 0),
            member("late", 100 + 15),
            member("soon", 100 + 13),
            member("now", 100 + 2),
            member("over", 99),
        ];
        let found = certificates(&members, 100 * DAY_MS).conditions;
        let severities = found.iter().map(|condition| {
            let label = |name: &str| condition.labels.get(name).map(ToString::to_string);
            (label("member"), label("severity"))
        });
        let expected = [("soon", "warning"), ("now", "critical"), ("over", "critical")];
        let expected = expected.map(|(a, b)| (Some(a.to_owned()), Some(b.to_owned())));
        assert_eq!(severities.collect::<Vec<_>>(), expected);
    }

    fn gauges(metric: &str, series: &[(&str, f64)]) -> Vec<MetricFamily> {
        let gauge = prometheus::GaugeVec::new(prometheus::Opts::new(metric, "Help."), &["sink"]);
        let gauge = gauge.unwrap();
        for (sink, value) in series {
            gauge.with_label_values(&[sink]).set(*value);
        }
        prometheus::core::Collector::collect(&gauge)
    }

    fn signal(alert: &str) -> &'static MetricSignal {
        METRICS.iter().find(|signal| signal.alert == alert).unwrap()
    }

    #[test]
    fn each_audit_sink_that_lags_has_an_alert_with_its_name_within_a_minute() {
        let signal = signal("AuditSinkLags");
        let families = gauges(signal.metric, &[("file", 31.0), ("siem", 0.0), ("archive", 900.0)]);
        let found = metric(signal, &families, None);
        let sinks = found.conditions.iter().map(|condition| {
            let sink = condition.labels.get("sink").unwrap().to_string();
            assert!(condition.annotations.get("summary").unwrap().ends_with(&sink));
            sink
        });
        assert_eq!(sinks.collect::<Vec<_>>(), ["archive", "file"]);
        let lag_ms = signal.limit as u64 * SECOND_MS;
        assert!(lag_ms + signal.for_ms + INTERVAL.as_millis() as u64 <= MINUTE_MS);
    }

    #[test]
    fn an_alert_about_backups_says_that_they_are_paused() {
        let mut backups = BackupState::default();
        for (is_paused, alert, has_reason) in [
            (false, "BackupLags", false),
            (true, "BackupLags", true),
            (true, "NoFullBackup", true),
            (true, "PlacementUnmet", false),
        ] {
            backups.setting.is_paused = is_paused;
            let signal = signal(alert);
            let families = gauges(signal.metric, &[("", 1e9)]);
            let found = metric(signal, &families, pausing(signal, &backups));
            let summary = found.conditions.first().unwrap().annotations.get("summary").unwrap();
            assert_eq!(summary.contains("paused"), has_reason, "{alert}: {summary}");
        }
    }

    #[test]
    fn each_problem_of_a_member_has_its_own_alert() {
        let member = |change: fn(&mut MemberOverview)| {
            let mut member =
                MemberOverview { name: "m1".into(), answered: true, ..MemberOverview::default() };
            change(&mut member);
            let found = member_conditions(&member);
            let names =
                found.iter().map(|found| found.labels.get("alertname").unwrap().to_string());
            let texts = found.iter().map(|found| found.annotations.get("description").unwrap());
            (names.collect::<Vec<_>>().join(" "), texts.map(|text| &**text).collect::<String>())
        };
        assert_eq!(member(|_| {}).0, "");
        assert_eq!(member(|member| member.answered = false).0, "MemberDown");
        let (names, _) = member(|member| member.errors = vec!["alarm CORRUPT".into()]);
        assert_eq!(names, "MemberProblem");
        let (names, texts) =
            member(|member| member.blocker = Some(Problem::no_leader("m1").into()));
        assert!(names == "MemberProblem" && texts.contains("no contact with a leader"), "{texts}");
        let (names, texts) = member(|member| {
            member.errors = vec!["the disk is full".into()];
            (member.disk_full, member.clock_differs) = (true, true);
            member.clock_ahead_ms = Some(-2_500);
        });
        assert_eq!(names, "MemberDiskFull MemberClockDiffers");
        assert!(texts.contains("2.5 s behind"), "{texts}");
    }

    #[test]
    fn an_alert_about_space_names_the_remedy_and_no_other_tenant() {
        let name = |name| TenantName::new(name).unwrap();
        let shortages = [Limit::Store, Limit::TenantBytes].map(|limit| Shortage {
            limit,
            quota: 1_000,
            used_percent: 95,
            tenant: name("acme"),
            content: meridian_member::shortage::Content::History,
            content_percent: 70,
            rule: meridian_member::old_versions::Rule::ClusterRetention,
        });

        assert!(quotas(&name("other"), &shortages).conditions.is_empty());
        for (tenant, alert) in [("default", "StoreNearQuota"), ("acme", "TenantNearQuota")] {
            let found = quotas(&name(tenant), &shortages).conditions;
            let text = format!("{found:?}");
            assert_eq!(found.len(), 1);
            assert!(text.contains(alert) && text.contains("config keep") && !text.contains("acme"));
        }
    }

    #[test]
    fn ids_of_signals_are_unique() {
        let known = Signals::default().of(&TenantName::new("a").unwrap()).known;
        assert_eq!(known.len(), METRICS.len() + pending::signals().len() + 13);
    }
}
