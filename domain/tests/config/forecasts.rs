//! Forecasts yield to edits of their value, by every route. Only rows are used, as by a new leader.

use meridian_domain::access::reach::GuardOptions;
use meridian_domain::change::guard::enforce;
use meridian_domain::config::name::FreezeName;
use meridian_domain::forecast::decision::{SUSPENSION_MS, Suspension};
use meridian_domain::forecast::history::SLOT_MS;
use meridian_domain::forecast::present::change_id as forecast_change;
use meridian_domain::forecast::request::{
    ChangeGrant, FindProblems, FollowForecast, ShowForecast, StoreState,
};
use meridian_domain::forecast::{ForecastName, History, KnownForecast};
use meridian_domain::intent::FeatureWrite;
use meridian_domain::level::{APPROVED_FORECASTS, OPERATING_RECORDS};
use meridian_domain::txn::Txn;

use super::*;

const SCALING: &str = r#"{"mode":"ForecastAndScale","limits":{"minReplicas":2,"maxReplicas":60},
    "metricSpecifications":[{"predefinedMetricPair":"Custom","query":"load","targetValue":100}]}"#;
const OWN: &str = "shop/compute-scaling@environment/prod";
const PARENT: &str = "shop/compute-scaling@environment/base";
const DEFAULTS: &str = "shop/compute-scaling@defaults";

fn name() -> ForecastName {
    "shop@prod".parse().unwrap()
}

fn replicas(at: &str, value: &str) -> Edit {
    path(at, "/minReplicas", value)
}

/// A forecast of `shop@prod` that wants four replicas, after some edits.
fn granted(edits: Vec<Edit>) -> ConfigFixture {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = OPERATING_RECORDS;
    fixture
        .commit("ann", vec![content("shop/predictive-scaling@environment/prod", SCALING)])
        .unwrap();
    fixture.commit("ann", edits).unwrap();
    fixture.grant();
    fixture.round();
    fixture
}

impl ConfigFixture {
    fn grant(&mut self) {
        self.tenant.now_ms += 1_000;
        let grant = ChangeGrant { name: name(), bounds: Some((2, 60, false)) };
        assert!(self.tenant.write("as:ann", Intent::feature(grant)).unwrap());
    }

    fn forecast(&self) -> KnownForecast {
        self.read(&ShowForecast(name())).unwrap().known
    }

    fn plan_as_leader(&self, write: &impl FeatureWrite) -> Result<Txn, Rejection> {
        write.plan(self.tenant.call(&Principal::System))
    }

    fn plan_value(&self, value: i64) -> Result<Txn, Rejection> {
        let change = forecast_change(self.tenant.now_ms).unwrap();
        self.plan_as_leader(&FollowForecast { name: name(), value, change, reason: "load".into() })
    }

    /// Does what the leader does, and returns the value afterwards.
    fn round(&mut self) -> i64 {
        self.tenant.now_ms += 10_000;
        let (mut forecast, now_ms) = (self.forecast(), self.tenant.now_ms);
        let samples: Vec<_> = (1..=600).map(|slot| (now_ms - slot * SLOT_MS, 400.0)).collect();
        forecast.renew(Ok(History::new(&samples, forecast.scaling.zone)), now_ms);
        forecast.observe(now_ms);
        let store =
            StoreState { name: name(), state: forecast.state.clone(), revision: forecast.revision };
        assert!(self.tenant.apply(&self.plan_as_leader(&store).unwrap()));
        if let Some(value) = forecast.next_value(now_ms).filter(|_| self.obstacle().is_empty()) {
            assert!(self.tenant.apply(&self.plan_value(value).unwrap()));
        }
        self.forecast().present.unwrap().value
    }

    /// Why the forecast is blocked; empty if it is not. Its alert has the same text.
    fn obstacle(&self) -> String {
        let shown = self.read(&ShowForecast(name())).unwrap().obstacle;
        let blocked = FindProblems.answer(self.tenant.call(&Principal::System)).unwrap().blocked;
        assert_eq!(blocked.first().map(|(_, why)| why), shown.as_ref());
        shown.unwrap_or_default()
    }

    /// Grants a range up to `max`, as a waiting change if `propose` names one.
    fn grant_up_to(&mut self, max: i64, propose: Option<&str>) -> Result<(), Rejection> {
        self.tenant.now_ms += 1_000;
        let grant = ChangeGrant { name: name(), bounds: Some((2, max, false)) };
        let guard = GuardOptions { propose, ..GuardOptions::default() };
        let call = Call { claimed_name: "ann", guard, ..self.tenant.call(&Principal::Anonymous) };
        let txn = enforce(call, grant.reach(call.view), grant.plan(call)?)?;
        assert!(self.tenant.apply(&txn));
        Ok(())
    }

    fn approve_and_apply(&mut self, id: &str) {
        let change = change_id(id);
        let hash = self.plan(&change).hash.into();
        self.operation("bob", ChangeOperation::Approve { change: change.clone(), hash }).unwrap();
        self.operation("ann", ChangeOperation::Apply { change }).unwrap();
    }

    fn suspension(&self) -> Option<Suspension> {
        self.forecast().suspension(self.tenant.now_ms)
    }
}

/// Edits before the grant, and a later one that makes the value 50.
fn routes() -> Vec<(Vec<Edit>, Edit)> {
    let other = "shop/compute-scaling@environment/dev";
    let reference = replicas(DEFAULTS, r#""${ref:shop/limits#/floor}""#);
    let floor = |value| path("shop/limits@defaults", "/floor", value);
    vec![
        (vec![replicas(OWN, "4")], replicas(OWN, "50")),
        (vec![replicas(OWN, "2")], replicas(OWN, "50")),
        (vec![replicas(PARENT, "4")], replicas(PARENT, "50")),
        (vec![replicas(DEFAULTS, "4")], replicas(DEFAULTS, "50")),
        (vec![replicas(DEFAULTS, "50"), replicas(OWN, "2")], content(OWN, r#"{"maxReplicas":70}"#)),
        (vec![replicas(DEFAULTS, "4"), replicas(other, "50")], environment("prod", "dev", 0)),
        (vec![floor("4"), reference], floor("50")),
    ]
}

#[test]
fn an_edit_by_any_route_suspends_the_forecast_and_is_its_base_afterwards() {
    for (route, (before, edit)) in routes().into_iter().enumerate() {
        let mut fixture = granted(before);
        assert_eq!((fixture.round(), fixture.suspension()), (4, None), "route {route}");
        fixture.commit("ann", vec![edit]).unwrap();
        assert!(matches!(fixture.suspension(), Some(Suspension::Edited { .. })), "route {route}");
        let values = [0, SUSPENSION_MS - 60_000, 60_000, 3_000_000, 600_000].map(|pause_ms| {
            fixture.tenant.now_ms += pause_ms;
            fixture.round()
        });
        assert_eq!(values, [50, 50, 45, 45, 41], "route {route}");
    }
}

#[test]
fn an_edit_wins_against_a_write_that_was_decided_or_planned_before() {
    for (route, (before, edit)) in routes().into_iter().enumerate() {
        let mut fixture = granted(before);
        let KnownForecast { mut state, revision, .. } = fixture.forecast();
        state.plan.fill(9);
        let store = StoreState { name: name(), state, revision };
        assert!(fixture.tenant.apply(&fixture.plan_as_leader(&store).unwrap()));
        fixture.tenant.now_ms += 1;
        let planned = Txn { failure: vec![], ..fixture.plan_value(9).unwrap() };
        fixture.commit("ann", vec![edit]).unwrap();
        assert!(!fixture.tenant.apply(&planned), "route {route}");
        assert!(fixture.plan_value(9).is_err() && fixture.plan_as_leader(&store).is_err());
        assert_eq!(fixture.round(), 50, "route {route}");
    }
}

#[test]
fn a_grant_ends_a_suspension_and_other_edits_begin_none() {
    let mut fixture = granted(vec![replicas(OWN, "2")]);
    fixture.commit("ann", vec![path(OWN, "/maxReplicas", "70")]).unwrap();
    fixture.commit("ann", vec![replicas("shop/compute-scaling@environment/dev", "9")]).unwrap();
    assert_eq!(fixture.suspension(), None);
    fixture.commit("ann", vec![replicas(DEFAULTS, "50")]).unwrap();
    assert!(matches!(fixture.suspension(), Some(Suspension::Overridden { .. })));
    fixture.commit("ann", vec![replicas(OWN, "2")]).unwrap();
    assert_eq!(fixture.round(), 2);
    fixture.grant();
    assert_eq!((fixture.suspension(), fixture.round()), (None, 4));
}

#[test]
fn a_write_of_the_present_value_suspends_the_forecast() {
    let mut fixture = granted(vec![replicas(OWN, "2")]);
    assert_eq!((fixture.round(), fixture.suspension()), (4, None));
    fixture.commit("ann", vec![replicas(OWN, "4")]).unwrap();
    fixture.round();
    assert!(matches!(fixture.suspension(), Some(Suspension::Edited { .. })));
    fixture.tenant.now_ms += SUSPENSION_MS;
    assert_eq!(fixture.suspension(), None);
}

#[test]
fn a_repeated_write_of_a_steered_value_stores_nothing() {
    // The first write restates the value of the forecast, or changes it.
    for value in ["4", "7"] {
        let mut fixture = granted(vec![replicas(OWN, "2")]);
        assert_eq!(fixture.round(), 4);
        let write = |pause_ms: u64| {
            fixture.tenant.now_ms += pause_ms;
            let before = fixture.tenant.call(&Principal::System).view.revision();
            fixture.commit("ann", vec![replicas(OWN, value)]).unwrap();
            let after = fixture.tenant.call(&Principal::System).view.revision();
            fixture.round();
            after > before
        };
        // A later write extends the suspension.
        let has_stored = [1_000, 1_000, SUSPENSION_MS / 2].map(write);
        assert_eq!(has_stored, [true, false, true], "{value}");
    }
}

#[test]
fn a_scheduled_change_wins_over_the_steps_since_its_proposal() {
    let mut fixture = granted(vec![replicas(OWN, "20")]);
    fixture.schedule_in(2, "sale", vec![replicas(OWN, "28")]);
    let hints = fixture.work_near(&change_id("sale"));
    assert!(
        hints.concat().contains("shop@prod steers shop/compute-scaling /minReplicas"),
        "{hints:?}"
    );
    assert_eq!(fixture.work_on("shop/compute-scaling", "prod"), ["sale", "shop@prod"]);

    let before = fixture.round();
    fixture.tenant.now_ms += SUSPENSION_MS / 2;
    assert!(fixture.round() < before);
    assert_eq!(fixture.apply_an_hour_later("sale"), "accepted");
    assert_eq!(fixture.round(), 28);
    assert!(matches!(fixture.suspension(), Some(Suspension::Edited { .. })));
}

/// A forecast that wants four replicas, has two, and no grant.
fn without_grant() -> ConfigFixture {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = APPROVED_FORECASTS;
    let scaling = content("shop/predictive-scaling@environment/prod", SCALING);
    fixture.commit("ann", vec![scaling, replicas(OWN, "2")]).unwrap();
    fixture
}

#[test]
fn a_range_needs_the_approvals_of_the_environments_that_inherit_the_value() {
    for (name, parent, expected) in [
        ("base", "", "APPROVAL_NEEDED"),
        ("prod", "base", "APPROVAL_NEEDED"),
        ("prod-eu", "prod", "APPROVAL_NEEDED"),
        ("dev", "base", "accepted"),
    ] {
        let mut fixture = without_grant();
        fixture.commit("ann", vec![environment(name, parent, 1)]).unwrap();
        assert_eq!(code(fixture.grant_up_to(3, None)), expected, "{name}");
        if expected != "accepted" {
            fixture.grant_up_to(3, Some("range")).unwrap();
            // The leader stores the state while the change waits.
            assert_eq!(fixture.round(), 2, "{name}");
            fixture.approve_and_apply("range");
            let again = [3, 4, 2].map(|max| code(fixture.grant_up_to(max, None)));
            assert_eq!(again, ["accepted", expected, expected], "{name}");
        }
        assert_eq!(code(fixture.plan_value(4)), "FORECAST_NOT_GRANTED", "{name}");
        assert_eq!(fixture.round(), 3, "{name}");
    }
}

#[test]
fn a_range_that_nobody_has_approved_blocks_the_forecast() {
    // Granted before the protection, or by an earlier release.
    for is_earlier in [false, true] {
        let mut fixture = without_grant();
        if is_earlier {
            fixture.tenant.level = APPROVED_FORECASTS - 1;
            fixture.protect(1);
        }
        fixture.grant_up_to(60, None).unwrap();
        fixture.tenant.level = APPROVED_FORECASTS;
        if !is_earlier {
            fixture.protect(1);
        }
        assert_eq!(fixture.round(), 2);
        let command = "`meridian forecast grant shop --env prod --min 2 --max 60 --propose=NAME`";
        assert!(fixture.obstacle().contains(command), "{}", fixture.obstacle());
        assert_eq!(code(fixture.plan_value(4)), "APPROVAL_NEEDED");
        assert_eq!(code(fixture.grant_up_to(60, None)), "APPROVAL_NEEDED");
        fixture.grant_up_to(60, Some("range")).unwrap();
        fixture.approve_and_apply("range");
        assert_eq!((fixture.round(), fixture.obstacle()), (4, String::new()));
    }
}

#[test]
fn an_approved_range_passes_neither_a_freeze_nor_further_approvals() {
    let (from_ms, until_ms) = (NOW_MS, NOW_MS + SUSPENSION_MS);
    let state = FreezeState { environment: None, from_ms, until_ms, reason: "sale".into() };
    for (edit, expected) in [
        (Edit::SetFreeze { name: FreezeName::new("sale").unwrap(), state }, "frozen by \"sale\""),
        (environment("prod", "base", 2), "not approved for prod"),
        (environment("prod-eu", "prod", 1), "not approved for prod"),
        (content(OWN, r#"{"minReplicas":"two"}"#), "is no integer"),
    ] {
        let mut fixture = without_grant();
        fixture.protect(1);
        fixture.round();
        fixture.grant_up_to(60, Some("range")).unwrap();
        fixture.approve_and_apply("range");
        assert_eq!(code(fixture.plan_value(4)), "accepted");
        fixture.break_glass("ann", vec![edit]).unwrap();
        assert!(fixture.obstacle().contains(expected), "{expected}: {}", fixture.obstacle());
        assert!(fixture.plan_value(4).is_err(), "{expected}");
    }
}
