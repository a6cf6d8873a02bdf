//! Facts from other features, at the revision of a view, and from the settings of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::keys::stored_tenant_keys;
use meridian_domain::access::{Principal, document};
use meridian_domain::alert::alert::{Alert, Source};
use meridian_domain::alert::documents::{CLUSTER_APPLICATION, Documents};
use meridian_domain::alert::table::Tables;
use meridian_domain::backup::BackupState;
use meridian_domain::compliance::Day;
use meridian_domain::compliance::collect::access_rules;
use meridian_domain::compliance::control::CREDENTIAL_DAYS;
use meridian_domain::compliance::facts::{
    Access, Backup, CUSTODY, DataKey, DataKeyState, Erasure, Facts, FiringAlert, Sink, Slot,
};
use meridian_domain::incident::request::ListIncidents;
use meridian_domain::name::TenantId;
use meridian_domain::query::{Call, Read as _};
use meridian_domain::rejection::Rejection;
use meridian_domain::rotation::rows::read_all;
use meridian_domain::subject::Erased;
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::record::newest;
use meridian_domain::view::{ClusterView as _, View};
use meridian_keyring::SlotTable;
use meridian_keyring::slot::Method;
use meridian_keyring::tenant::{KeyState, Purpose};
use meridian_member::authn::unix_ms;
use meridian_member::host::Host;
use meridian_member::logins::Logins;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::audit::Kind;
use meridian_member::status::RequestError;
use meridian_proto::record::audit::decode;
use meridian_server::background::encryption::shared_keyring;
use meridian_storage::store::Tenant;

use super::Collector;

/// How long a receiver may lack a record, in milliseconds.
const SINK_LAG_MS: u64 = 5 * 60 * 1_000;
/// How far back incidents are listed, in days.
const INCIDENT_DAYS: u32 = 365;
/// The maximum number of erasures.
const ERASURES_MAX: usize = 1_000;
/// The person who holds the token of the first administrator.
const FIRST_ADMINISTRATOR: &str = "program:first administrator";

/// The number of data subjects; none if the keys are not available.
pub(super) async fn subjects(pipeline: &Pipeline, tenant: &Tenant) -> Option<usize> {
    let ctx = pipeline.system_context(tenant.record().name.clone());
    Secrets::new(pipeline).subjects(&ctx).await.ok().map(|subjects| subjects.len())
}

pub(super) fn add(
    collector: &Collector,
    tenant: &Arc<Tenant>,
    view: &dyn View,
    facts: &mut Facts,
) -> Result<(), RequestError> {
    let pipeline = &*collector.pipeline;
    let today = facts.today;
    facts.keys = stored_tenant_keys(tenant)?
        .map(|(keys, _)| keys.data_keys().iter().map(data_key).collect());
    facts.is_protected = is_protected(view)?;
    facts.access.password_chars_min = Logins::new(pipeline).password_chars_min(tenant)?;
    add_rotations(view, facts)?;
    let default = pipeline.store.tenant(TenantId::DEFAULT);
    let cluster = default.as_ref().map(Tenant::view);
    let outside = &mut facts.outside;
    outside.has_first_token = tenant.id() == TenantId::DEFAULT && has_first_token(&facts.access);
    outside.plain_connections = plain_connections(pipeline, view)?;
    outside.alerts = alerts(view, |_| true)?;
    outside.has_receivers = has_receivers(view)?;
    outside.incidents = incidents(view, today)?;
    outside.erasures = erasures(view)?;
    if let Some(cluster) = &cluster {
        outside.backup = backup(collector, cluster)?;
        if BackupState::of(cluster)?.setting.location.contains("endpoint=http:") {
            outside.plain_connections.push("the storage of backups".into());
        }
        if tenant.id() != TenantId::DEFAULT {
            // Alerts about the cluster are among those of the tenant `default`.
            outside.alerts.extend(alerts(cluster, is_about_cluster)?);
            outside.has_receivers |= has_receivers(cluster)?;
            let rules = access_rules(cluster, today)?;
            outside.cluster_custodians = custodians(&rules);
            outside.has_first_token = has_first_token(&rules);
        }
    }
    outside.slots = slots(pipeline);
    outside.sinks = sinks(pipeline, tenant)?;
    let settings = &pipeline.settings;
    outside.audit_kept_days = settings
        .audit
        .keep_bodies()
        .map(|kept| u32::try_from(kept.as_secs() / 86_400).unwrap_or(u32::MAX));
    outside.lost_journals = meridian_server::audit::journals::lost(pipeline).len();
    Ok(())
}

fn data_key(key: &meridian_keyring::tenant::DataKey) -> DataKey {
    DataKey {
        number: key.number.0,
        purpose: match key.purpose {
            Purpose::Fingerprint => "fingerprints",
            Purpose::Secret => "secrets",
            Purpose::Pan => "card numbers",
            Purpose::Personal => "personal data",
        },
        state: match key.state {
            KeyState::Pending => DataKeyState::Pending,
            KeyState::Active => DataKeyState::Active,
            KeyState::DecryptOnly => DataKeyState::DecryptOnly,
            KeyState::Retired => DataKeyState::Retired,
        },
        created: Day::of(key.created_unix_ms),
        changed: Day::of(key.changed_unix_ms),
    }
}

/// Adds the problems of rotations to their secrets.
fn add_rotations(view: &dyn View, facts: &mut Facts) -> Result<(), Rejection> {
    let today_ms = facts.today.start_ms();
    let mut secrets: BTreeMap<_, _> =
        facts.secrets.iter_mut().map(|one| (&*one.id, &mut one.rotation_problem)).collect();
    for stored in read_all(view, |_| true)? {
        let rotation = &stored.rotation;
        let days = rotation.policy.interval_seconds.map(|seconds| seconds / 86_400);
        let problems = [
            (rotation.needs_operator(), "has a rotation that keeps failing"),
            (rotation.is_paused, "has a rotation that is paused"),
            (rotation.overdue_since_ms(today_ms).is_some(), "has a rotation that is overdue"),
            (days.is_none_or(|days| days > CREDENTIAL_DAYS), "is not rotated at least once a year"),
        ];
        if let Some(problem) = secrets.get_mut(&*stored.secret.to_string()) {
            **problem = problems.into_iter().find_map(|(is_wrong, text)| is_wrong.then_some(text));
        }
    }
    Ok(())
}

/// Whether an alert of the tenant `default` is about the cluster itself. The others are about its own services, or about another tenant.
fn is_about_cluster(alert: &Alert) -> bool {
    matches!(alert.source, Source::Cluster(_))
        && *alert.scope.application == *CLUSTER_APPLICATION
        && alert.label("tenant").is_empty()
        && alert.name() != "TenantNearQuota"
}

fn alerts(
    view: &dyn View,
    is_included: impl Fn(&Alert) -> bool,
) -> Result<Vec<FiringAlert>, Rejection> {
    let tables = Tables::read(view)?;
    let firing = tables.alerts.iter();
    let firing = firing.filter(|(_, alert)| alert.is_firing() && is_included(alert));
    let firing = firing.map(|(id, alert)| FiringAlert {
        id: id.to_string().into(),
        name: alert.name().into(),
        environment: alert.scope.environment.clone(),
        since: Day::of(alert.fired_ms().unwrap_or_default()),
        is_acknowledged: alert.acknowledgement.is_some(),
    });
    // An alert about a control must not be the reason why it fails.
    Ok(firing
        .filter(|alert| !matches!(&*alert.name, "ControlFails" | "ControlIncomplete"))
        .collect())
}

fn has_receivers(view: &dyn View) -> Result<bool, Rejection> {
    let documents = Documents::read(view, [])?;
    Ok(documents.scopes.values().any(|each| each.channels.is_some()))
}

fn incidents(view: &dyn View, today: Day) -> Result<Vec<u32>, Rejection> {
    let all = ListIncidents { all: true }.answer(Call::new(view, &Principal::System, unix_ms()))?;
    let is_recent = |started_ms| today.since(Day::of(started_ms)) <= INCIDENT_DAYS;
    let recent = all.iter().filter(|stored| is_recent(stored.incident.started_ms));
    Ok(recent.map(|stored| stored.number).collect())
}

fn erasures(view: &dyn View) -> Result<Vec<Erasure>, Rejection> {
    let all = newest(view, ERASURES_MAX)?.into_iter().map(|stored| stored.erasure);
    let of_subjects = all.filter(|erasure| erasure.what != Erased::Tenant);
    let each = of_subjects.map(|erasure| Erasure {
        number: erasure.number,
        begun: Day::of(erasure.erased_ms),
        is_finished: erasure.end.is_some(),
    });
    Ok(each.collect())
}

fn backup(collector: &Collector, cluster: &dyn View) -> Result<Option<Backup>, Rejection> {
    let setting = BackupState::of(cluster)?.setting;
    if setting.location.is_empty() {
        return Ok(None);
    }
    let progress = collector.backups.reported_state().progress.unwrap_or_default();
    let day = |unix_ms: u64| (unix_ms > 0).then(|| Day::of(unix_ms));
    let query = setting.location.split_once('?').map_or("", |(_, query)| query);
    let region = query.split('&').find_map(|part| part.strip_prefix("region="));
    // For another server, the region is only a part of the signature.
    let region = region.filter(|_| !query.contains("endpoint="));
    Ok(Some(Backup {
        region: region.unwrap_or_default().into(),
        is_paused: setting.is_paused,
        full: day(progress.full_unix_ms),
        verified: day(progress.verified_unix_ms),
    }))
}

/// Who has permissions on the keys of the cluster, by the rules of the tenant `default`.
fn custodians(rules: &Access) -> BTreeSet<Box<str>> {
    let people = rules.people(|powers| powers.on_cluster.intersects(CUSTODY));
    people.into_iter().map(|name| format!("{name} of the cluster").into()).collect()
}

fn has_first_token(rules: &Access) -> bool {
    rules.enabled().any(|one| *one.actor.person == *FIRST_ADMINISTRATOR)
}

/// The audit sinks that get the records of a tenant, with their addresses; empty for files.
fn sinks_of<'p>(
    pipeline: &'p Pipeline,
    tenant: &'p str,
) -> impl Iterator<Item = (&'p str, &'p str)> {
    let sinks = pipeline.settings.audit.sinks.iter();
    let own = sinks.filter(move |sink| {
        sink.tenants.is_empty() || sink.tenants.iter().any(|name| name == tenant)
    });
    own.map(|sink| match &sink.kind {
        Kind::File(_) => (&*sink.name, ""),
        Kind::Syslog(syslog) => (&*sink.name, &*syslog.address),
        Kind::Webhook(webhook) => (&*sink.name, &*webhook.url),
    })
}

/// The services of a tenant that members reach without TLS. Their addresses are the business of the operators.
fn plain_connections(pipeline: &Pipeline, view: &dyn View) -> Result<Vec<Box<str>>, Rejection> {
    let (tenant, issuers) = (view.tenant().name.as_str(), document::trust(view)?.issuers);
    let endpoints = pipeline.settings.endpoints.iter().filter(|one| one.is_for(tenant));
    let all = sinks_of(pipeline, tenant).map(|(name, url)| ("audit sink", name, url));
    let all = all.chain(endpoints.map(|one| ("endpoint", &*one.name, &*one.url)));
    let all =
        all.chain(issuers.iter().map(|one| ("identity provider", &*one.name, &*one.keys_url)));
    let is_plain =
        |url: &str| ["http://", "tcp://", "udp://"].iter().any(|scheme| url.starts_with(scheme));
    let plain = all.filter(|(.., urls)| urls.split_whitespace().any(is_plain));
    Ok(plain.map(|(kind, name, _)| format!("the {kind} {name}").into()).collect())
}

/// The host in a URL.
fn host(url: &str) -> Option<Host> {
    Host::of_authority(url.split_once("://")?.1.split(['/', '?']).next()?.rsplit('@').next()?)
}

fn slots(pipeline: &Pipeline) -> Vec<Slot> {
    let shared = shared_keyring(pipeline).ok().and_then(|shared| shared.slots);
    let shared = shared.and_then(|slots| SlotTable::decode(&slots).ok());
    let own = || pipeline.keyring().with_own(|keyring| keyring.table().clone()).ok();
    let table = shared.or_else(own);
    let slots = table.iter().flat_map(SlotTable::slots);
    let each = slots.map(|slot| Slot {
        number: slot.id.0,
        method: slot.method.name().into(),
        needed: match slot.method {
            Method::Shares { needed, .. } => needed.into(),
            _ => 0,
        },
    });
    each.collect()
}

fn sinks(pipeline: &Pipeline, tenant: &Tenant) -> Result<Vec<Sink>, RequestError> {
    let (record, cluster) = (tenant.record(), pipeline.store.cluster());
    let (progress, members, trail) = (cluster.sink_progress(), cluster.members(), tenant.audit());
    let urls = members.iter().flat_map(|member| &member.client_urls);
    let urls = urls
        .chain(&pipeline.settings.peer.advertise_urls)
        .chain(&pipeline.settings.client.listen_urls);
    let own_hosts: BTreeSet<String> = urls.filter_map(|url| Some(host(url)?.name)).collect();
    let is_own = |host: &Host| {
        host.is_loopback()
            || own_hosts.contains(&host.name)
            || ["0.0.0.0", "::"].contains(&&*host.name)
    };
    let mut found = vec![];
    for (name, url) in sinks_of(pipeline, record.name.as_str()) {
        let own = progress.iter().find(|own| own.tenant == tenant.id() && *own.sink == *name);
        let accepted = own.map_or(0, |own| own.before);
        let next = trail.records(accepted, 1, usize::MAX)?;
        let waiting = next.first().and_then(|(_, bytes)| decode(bytes).ok());
        let is_late = waiting.is_some_and(|record| {
            accepted == 0 || record.stamp.unix_ms.saturating_add(SINK_LAG_MS) < unix_ms()
        });
        let is_remote = host(url).is_some_and(|host| !is_own(&host));
        found.push(Sink {
            name: name.into(),
            is_remote,
            is_confirmed: !url.starts_with("udp://"),
            is_late,
        });
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use meridian_domain::alert::alert::{Escalated, State};
    use meridian_domain::alert::{Id, Scope};

    use super::*;

    #[test]
    fn other_tenants_see_only_alerts_about_the_cluster() {
        let alert = |source, application: &str, labels: &[(&str, &str)]| Alert {
            source,
            scope: Scope { application: application.into(), environment: "".into() },
            labels: labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
            annotations: [].into(),
            value: "".into(),
            active_ms: 1,
            state: State::Firing { at_ms: 1, quiet_ms: None },
            acknowledgement: None,
            escalation: Escalated::default(),
        };
        let (cluster, rule) = (Source::Cluster(Id([0; 16])), Source::Rule(Id([0; 16])));
        let backups = [("alertname", "BackupLags")];
        let budget = [("alertname", "TenantBudgetUsed"), ("tenant", "acme")];
        assert!(is_about_cluster(&alert(cluster, CLUSTER_APPLICATION, &backups)));
        assert!(!is_about_cluster(&alert(cluster, CLUSTER_APPLICATION, &budget)));
        assert!(!is_about_cluster(&alert(cluster, "shop", &backups)), "a service of the operators");
        assert!(!is_about_cluster(&alert(rule, CLUSTER_APPLICATION, &backups)));
    }
}
