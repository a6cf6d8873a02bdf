//! Stuck work as signals: each piece has one alert, which belongs to its application.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::access::Principal;
use meridian_domain::alert::alert::{ActiveCondition, Delays, Source};
use meridian_domain::alert::documents::CLUSTER_APPLICATION;
use meridian_domain::alert::step::Observation;
use meridian_domain::alert::{Id, Scope};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::name::TenantId;
use meridian_domain::pending::{self, KINDS, Kind, Piece, Trouble};
use meridian_domain::query::Call;
use meridian_domain::time::MINUTE_MS;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::threads::block_in_place;

/// The ids of the signals of all kinds.
pub fn signals() -> BTreeSet<Id> {
    KINDS.iter().flat_map(|kind| kind.alerts).map(|alert| Id(alert.signal)).collect()
}

/// The kinds whose troubles follow from their rows. Those of scheduled changes need their plans.
pub fn light_kinds() -> Vec<&'static Kind> {
    KINDS.iter().copied().filter(|kind| **kind != pending::schedule::KIND).collect()
}

/// The observations of some kinds in a tenant. A kind that cannot be read has none, so its alerts
/// stay as they are.
pub fn observations(
    pipeline: &Pipeline,
    tenant: TenantId,
    kinds: &[&'static Kind],
) -> Vec<Observation> {
    let Some(tenant) = pipeline.store.tenant(tenant) else { return vec![] };
    let view = tenant.view();
    let is_used = |space: Space| space.count(&view, KeyRange::all()).map_or(true, |rows| rows > 0);
    let may_have_work = is_used(Space::CONFIG) || is_used(Space::ROTATION);

    let observe = || {
        let call = Call::new(&view, &Principal::System, unix_ms());
        let each = kinds.iter().filter_map(|kind| {
            let stuck = may_have_work.then(|| pending::list(call, kind, pending::Scope::Stuck));
            Some(of_kind(kind, &stuck.transpose().ok()?.unwrap_or_default()))
        });
        each.flatten().collect::<Vec<_>>()
    };
    // The other function needs a thread, and there can be thousands of tenants.
    if may_have_work { block_in_place(observe) } else { observe() }
}

fn of_kind(kind: &Kind, stuck: &[Piece]) -> Vec<Observation> {
    let signals: BTreeMap<_, _> =
        kind.alerts.iter().map(|it| (it.signal, it.delay_minutes)).collect();
    let each = signals.into_iter().map(|(signal, minutes)| {
        let conditions = stuck.iter().filter_map(|piece| {
            let trouble = piece.trouble.as_ref().filter(|it| it.alert.signal == signal)?;
            Some(condition(piece, trouble))
        });
        Observation {
            source: Source::Cluster(Id(signal)),
            delays: Delays { for_ms: minutes * MINUTE_MS, keep_firing_ms: 0 },
            conditions: conditions.collect(),
        }
    });
    each.collect()
}

fn condition(piece: &Piece, Trouble { alert, summary, description }: &Trouble) -> ActiveCondition {
    let application = piece.application.as_ref().map_or(CLUSTER_APPLICATION, |name| name.as_str());
    let environment = piece.environment.as_ref().map_or("", |name| name.as_str());
    let mut labels = vec![
        ("alertname", alert.name),
        ("severity", "warning"),
        ("application", application),
        ("environment", environment),
    ];
    labels.extend(piece.kind.label.map(|label| (label, piece.name.as_str())));

    let scope = Scope { application: application.into(), environment: environment.into() };
    let texts = [("summary", summary.as_str()), ("description", description.as_str())];
    ActiveCondition::of(scope, &labels, &texts)
}
