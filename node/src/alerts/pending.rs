//! Stuck work as signals: each piece has one alert, which belongs to its application.

use meridian_domain::access::Principal;
use meridian_domain::alert::alert::{ActiveCondition, Delays, Source};
use meridian_domain::alert::documents::CLUSTER_APPLICATION;
use meridian_domain::alert::step::Observation;
use meridian_domain::alert::{Id, Scope};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::name::TenantId;
use meridian_domain::pending::{self, Alert, Kind, Piece, Trouble};
use meridian_domain::query::Call;
use meridian_domain::time::MINUTE_MS;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::threads::block_in_place;

/// The kinds whose troubles follow from their rows. Those of scheduled changes need their plans.
pub const LIGHT_KINDS: [Kind; 5] =
    [Kind::Rollout, Kind::Experiment, Kind::Forecast, Kind::Rotation, Kind::Run];

/// Alerts of one kind of work with the same delay.
pub struct Signal {
    pub id: Id,
    kind: Kind,
    alerts: &'static [Alert],
    for_ms: u64,
}

const fn signal(id: [u8; 16], kind: Kind, alerts: &'static [Alert], minutes: u64) -> Signal {
    Signal { id: Id(id), kind, alerts, for_ms: minutes * MINUTE_MS }
}

/// The ids are stored with the alerts.
pub const SIGNALS: [Signal; 10] = [
    signal(*b"schedule-stuck..", Kind::Schedule, &[Alert::ScheduledChangeStuck], 1),
    signal(*b"rollouts........", Kind::Rollout, &[Alert::RolloutPaused, Alert::RolloutAborted], 0),
    signal(*b"guardrails......", Kind::Experiment, &[Alert::ExperimentStopped], 0),
    signal(*b"guardrails-stuck", Kind::Experiment, &[Alert::ExperimentNotStopped], 1),
    signal(
        *b"forecasts.......",
        Kind::Forecast,
        &[Alert::ForecastBlocked, Alert::ForecastDisabled],
        0,
    ),
    signal(*b"rotation-stuck..", Kind::Rotation, &[Alert::RotationNeedsOperator], 1),
    signal(*b"rotation-late...", Kind::Rotation, &[Alert::RotationOverdue], 15),
    signal(*b"rotation-paused.", Kind::Rotation, &[Alert::RotationPaused], 60),
    signal(*b"runs............", Kind::Run, &[Alert::RunNotUndone], 0),
    signal(*b"runs-blocked....", Kind::Run, &[Alert::RunBlocked], 5),
];

/// The observations of some kinds in a tenant. A kind that cannot be read has none, so its alerts
/// stay as they are.
pub fn observations(pipeline: &Pipeline, tenant: TenantId, kinds: &[Kind]) -> Vec<Observation> {
    let Some(tenant) = pipeline.store.tenant(tenant) else { return vec![] };
    let view = tenant.view();
    let is_used = |space: Space| space.count(&view, KeyRange::all()).map_or(true, |rows| rows > 0);
    let may_have_work = is_used(Space::CONFIG) || is_used(Space::ROTATION);

    let observe = || {
        let call = Call::new(&view, &Principal::System, unix_ms());
        let each = kinds.iter().filter_map(|kind| {
            let stuck = may_have_work.then(|| pending::list(call, *kind, pending::Scope::Stuck));
            Some(of_kind(*kind, &stuck.transpose().ok()?.unwrap_or_default()))
        });
        each.flatten().collect::<Vec<_>>()
    };
    // The other function needs a thread, and there can be thousands of tenants.
    if may_have_work { block_in_place(observe) } else { observe() }
}

fn of_kind(kind: Kind, stuck: &[Piece]) -> Vec<Observation> {
    let each = SIGNALS.iter().filter(|signal| signal.kind == kind).map(|signal| {
        let conditions = stuck.iter().filter_map(|piece| {
            let trouble = piece.trouble.as_ref().filter(|it| signal.alerts.contains(&it.alert))?;
            Some(condition(piece, trouble))
        });
        Observation {
            source: Source::Cluster(signal.id),
            delays: Delays { for_ms: signal.for_ms, keep_firing_ms: 0 },
            conditions: conditions.collect(),
        }
    });
    each.collect()
}

fn condition(piece: &Piece, Trouble { alert, summary, description }: &Trouble) -> ActiveCondition {
    let application = piece.application.as_ref().map_or(CLUSTER_APPLICATION, |name| name.as_str());
    let environment = piece.environment.as_ref().map_or("", |name| name.as_str());
    let mut labels = vec![
        ("alertname", alert.name()),
        ("severity", "warning"),
        ("application", application),
        ("environment", environment),
    ];
    match piece.kind {
        // Its application and environment are its name.
        Kind::Forecast => {}
        Kind::Schedule | Kind::Rollout => labels.push(("change", &piece.name)),
        Kind::Experiment | Kind::Rotation | Kind::Run => {
            labels.push((piece.kind.name(), &piece.name));
        }
    }

    let scope = Scope { application: application.into(), environment: environment.into() };
    let texts = [("summary", summary.as_str()), ("description", description.as_str())];
    ActiveCondition::of(scope, &labels, &texts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_alert_has_one_signal() {
        for alert in Alert::ALL {
            let signals = SIGNALS.iter().filter(|signal| signal.alerts.contains(alert));
            assert_eq!(signals.count(), 1, "{alert:?}");
        }
    }
}
