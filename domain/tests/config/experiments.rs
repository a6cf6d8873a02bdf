//! Experiments: the phases with their changes of the rule, and counting.

#![allow(clippy::float_cmp, reason = "whole numbers")]

use std::ops::Range;

use meridian_domain::access::Principal;
use meridian_domain::access::reach::GuardOptions;
use meridian_domain::change::ChangeOperation;
use meridian_domain::change::guard::enforce;
use meridian_domain::change::set::{ChangeSet, Edit, Scope};
use meridian_domain::experiment::collect::{
    Action, BatchId, Delivery, Entry, Event, EventKind, Fact, Measured, Outcome,
};
use meridian_domain::experiment::ledger::erasure::UnitKey;
use meridian_domain::experiment::report::Report;
use meridian_domain::experiment::warning::Warning;
use meridian_domain::experiment::{
    ChangeExperiment, Correction, CountEvents, Definition, ExperimentName, Goal, HaltExperiment,
    Metric, MetricKind, Operation, Phase, ReadExperiment, TrackedExperiments, Violations, rows,
};
use meridian_domain::flags::{Context, Definitions, FlagSet};
use meridian_domain::intent::{FeatureWrite, Intent};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::level;
use meridian_domain::pending::{self};
use meridian_domain::query::{Call, Read as _};
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::SubjectId;
use meridian_domain::subject::{EraseSubject, Erased, ListErasures, StoreSubject};
use meridian_domain::time::{DAY_MS, HOUR_MS, rfc3339};
use meridian_domain::txn::{Op, Txn};

use super::limits::is_exact;
use super::{
    ConfigFixture, Environment, When, change_id, code, content, environment, json, layer, path,
    query,
};

const FLAGS: &str = r#"{"flags":{"basket":{
    "variants":{"on":true,"off":false},"default":"off",
    "rules":[{"name":"staff","serve":"on"},{"name":"test","enabled":false,"split":[["on",25],["off",50],["on",25]]}]
}}}"#;

fn name() -> ExperimentName {
    "shop/basket".parse().unwrap()
}

fn definition() -> Definition {
    Definition {
        environment: Environment::new("prod").unwrap(),
        flag: "basket".into(),
        rule: "test".into(),
        control: "off".into(),
        hypothesis: "".into(),
        metrics: vec![Metric {
            name: "purchase".into(),
            event: "purchase".into(),
            kind: MetricKind::Conversion,
            goal: Goal::Increase,
            is_guardrail: true,
            covariate: None,
        }],
        alpha: 0.05,
        tuning: 5_000.0,
        correction: Correction::Holm,
        bypasses_approval: false,
    }
}

const HALVES: &str = r#"{"name":"test","split":[["off",50],["on",50]]}"#;

fn rules_in_prod(rules: &str) -> Edit {
    path("shop/flags@environment/prod", "/flags/basket/rules", &format!("[{rules}]"))
}

/// Creates these rules and an experiment with the guardrail `errors`.
fn launch(rules: &str) -> Operation {
    let mut definition = definition();
    definition.metrics[0].is_guardrail = false;
    definition.metrics.push(Metric {
        name: "errors".into(),
        event: "error".into(),
        kind: MetricKind::Sum,
        goal: Goal::Decrease,
        is_guardrail: true,
        covariate: None,
    });
    Operation::Launch { definition, edits: vec![rules_in_prod(rules)] }
}

fn user(number: u32) -> Context {
    Context::new(&format!("user-{number}"))
}

fn exposed(user: u64, arm: u8) -> Entry {
    let fact = Fact::Exposed { earlier: vec![] };
    Entry::Identified {
        unit: (user << 46) | user,
        arm: Some(arm),
        later_split: None,
        at_s: 1_000,
        fact,
    }
}

/// A purchase for 10, whose context has nothing but the user.
fn bought(user: u64, id: u64, at_s: u32) -> Entry {
    let action = Action { numerators: 0b11, denominators: 0, value: 10.0 };
    Entry::Identified {
        unit: (user << 46) | user,
        arm: None,
        later_split: None,
        at_s,
        fact: Fact::Acted { id: Some(id), action },
    }
}

impl ConfigFixture {
    fn with_flags() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = level::CONFIGURATION;
        let flags = vec![content("shop/flags@defaults", FLAGS)];
        fixture.commit("ann", flags).unwrap();
        fixture
    }

    fn experiment(&mut self, operation: Operation) -> Result<(), Rejection> {
        self.tenant.now_ms += 1_000;
        self.changes += 1;
        let change = ChangeExperiment {
            name: name(),
            operation,
            change: change_id(&format!("e{}", self.changes)),
        };
        self.apply("as:ann", change)
    }

    fn apply(&mut self, user: &str, write: impl FeatureWrite + 'static) -> Result<(), Rejection> {
        assert!(self.tenant.write(user, Intent::feature(write))?, "stale");
        Ok(())
    }

    fn started_ms(&self) -> u64 {
        let stored = rows::read(self.tenant.call(&Principal::System).view, &name());
        stored.unwrap().unwrap().experiment.started_ms
    }

    /// Proposes an operation as the change `id`.
    fn propose_experiment(&mut self, id: &str, operation: Operation) {
        self.tenant.now_ms += 1_000;
        let write = ChangeExperiment { name: name(), operation, change: change_id("unused") };
        let guard = GuardOptions { propose: Some(id), ..GuardOptions::default() };
        let call = Call { claimed_name: "ann", guard, ..self.tenant.call(&Principal::Anonymous) };
        let txn = enforce(call, write.reach(call.view), write.plan(call).unwrap()).unwrap();
        assert!(self.tenant.apply(&txn));
    }

    fn pass(&mut self, id: &str) -> Result<(), Rejection> {
        let change = change_id(id);
        let hash = self.plan(&change).effect_hash.into();
        self.operation("bob", ChangeOperation::Approve { change: change.clone(), hash })?;
        self.operation("ann", ChangeOperation::Apply { change })
    }

    fn set_rules(&mut self, rules: &str) {
        self.break_glass("ann", vec![rules_in_prod(rules)]).unwrap();
    }

    /// Starts an experiment on these rules whose guardrail counts errors.
    fn with_guarded_rules(default: &str, rules: &str) -> Self {
        let mut fixture = Self::with_flags();
        fixture.tenant.level = level::NEWEST;
        let default = path("shop/flags@defaults", "/flags/basket/default", &format!("{default:?}"));
        fixture.commit("ann", vec![default]).unwrap();
        fixture.experiment(launch(rules)).unwrap();
        fixture
    }

    fn flag_set(&self) -> FlagSet {
        let definitions = Definitions::parse(&self.get("shop/flags", "prod").unwrap()).unwrap();
        FlagSet::compile(&definitions).unwrap()
    }

    /// For 1,000 users and one without a key: whether the flag is on, and whether the rule decides that.
    fn served(&self) -> Vec<(bool, bool)> {
        let flags = self.flag_set();
        let each = (0..1_000).map(user).chain([Context::default()]).map(|context| {
            let found = flags.evaluate("basket", &context, 0).unwrap();
            (found.value() == Some(&true.into()), found.rule == Some("test"))
        });
        each.collect()
    }

    /// Exposes users. Every tenth has an error, and if `on` is harmful, 60 % more of its users.
    fn visit(&mut self, users: Range<u32>, is_harmful: bool) {
        let (flags, now_ms, mut events) = (self.flag_set(), self.tenant.now_ms, vec![]);
        for number in users {
            let event = |kind| Event { id: "".into(), kind, at_ms: 0, context: user(number) };
            events.push(event(EventKind::Exposure { flag: "basket".into(), variant: None }));
            let is_on =
                flags.evaluate("basket", &user(number), 0).unwrap().value() == Some(&true.into());
            if number % 10 < if is_harmful && is_on { 7 } else { 1 } {
                events.push(event(EventKind::Tracked { name: "error".into(), value: 1.0 }));
            }
        }

        let stored =
            rows::read(self.tenant.call(&Principal::System).view, &name()).unwrap().unwrap();
        let measured = Measured::new(&stored.name, &stored.experiment, &flags);
        self.deliver(events.iter().filter_map(|it| it.observe(&measured, now_ms).ok()).collect());
    }

    fn is_violated(&self) -> bool {
        !Violations.answer(self.tenant.call(&Principal::System)).unwrap().is_empty()
    }

    /// Starts an experiment with the share of buyers and their revenue.
    fn with_running_experiment() -> Self {
        let (mut fixture, mut definition) = (Self::with_flags(), definition());
        fixture.tenant.level = level::NEWEST;
        let buyers = definition.metrics[0].clone();
        definition.metrics.push(Metric { name: "revenue".into(), kind: MetricKind::Sum, ..buyers });
        fixture.experiment(Operation::Create(definition)).unwrap();
        fixture.experiment(Operation::Start).unwrap();
        fixture
    }

    fn results(&self) -> Report {
        self.read(&ReadExperiment(name())).unwrap().report
    }

    fn deliver(&mut self, entries: Vec<Entry>) -> Vec<Outcome> {
        let id = BatchId { sender: 1, number: self.tenant.revision as u64 };
        let count = CountEvents::new(name(), self.started_ms(), [Delivery { id, entries }].into());
        self.apply("system", count.clone()).unwrap();
        count.take_outcomes().concat()
    }

    /// Stops the experiment like the leader.
    fn halt(&mut self) -> Result<(), Rejection> {
        self.tenant.now_ms += 1_000;
        let halt = HaltExperiment {
            name: name(),
            started_ms: self.started_ms(),
            metric: "purchase".into(),
            variant: "on".into(),
            change: change_id("halt"),
        };
        self.apply("system", halt)
    }

    fn serves_control(&self) -> bool {
        let flags = self.get("shop/flags", "prod").unwrap();
        flags.contains(r#"["off","#) && !flags.contains(r#"["on","#)
    }

    /// Whether the rule of the experiment is enabled.
    fn is_enabled(&self, environment: &str) -> bool {
        let flags = self.get("shop/flags", environment).unwrap();
        !flags.contains(r#""enabled":false"#)
    }
}

#[test]
fn an_experiment_changes_its_rule_only_in_its_environment() {
    let mut fixture = ConfigFixture::with_flags();
    assert_eq!(code(fixture.experiment(Operation::Start)), "EXPERIMENT_NOT_FOUND");
    fixture.experiment(Operation::Create(definition())).unwrap();
    assert_eq!(code(fixture.experiment(Operation::Create(definition()))), "EXPERIMENT_EXISTS");
    fixture.experiment(Operation::Start).unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    let arms = read.stored.experiment.arms.iter();
    let arms: Vec<(&str, u32)> = arms.map(|arm| (&*arm.variant, arm.weight)).collect();
    assert_eq!(arms, [("off", 50), ("on", 50)]);
    assert!(fixture.is_enabled("prod"));
    assert!(!fixture.is_enabled("dev"));

    let decide = |variant: &str| Operation::Decide { variant: variant.into(), keeps_rule: false };
    assert_eq!(code(fixture.experiment(decide("blue"))), "EXPERIMENT_NO_SUCH_VARIANT");
    assert_eq!(code(fixture.experiment(Operation::Remove)), "EXPERIMENT_PHASE");
    fixture.experiment(decide("on")).unwrap();
    let flags = fixture.get("shop/flags", "prod").unwrap();
    assert!(flags.contains(r#"{"name":"test","serve":"on"}"#), "{flags}");
    fixture.experiment(Operation::Remove).unwrap();
    assert_eq!(code(fixture.read(&ReadExperiment(name()))), "EXPERIMENT_NOT_FOUND");
}

#[test]
fn references_in_rules_stay_references() {
    let mut fixture = ConfigFixture::with_flags();
    let staff =
        r#"{"name":"staff","if":{"attribute":"country","in":"${ref:regions#/eu}"},"serve":"on"}"#;
    let edits = vec![
        content(
            "shop/regions@defaults",
            r#"{"eu":["DE","FR"],"test":{"name":"test","enabled":false,"split":[["on",1],["off",1]]}}"#,
        ),
        path(
            "shop/flags@defaults",
            "/flags/basket/rules",
            &format!(r#"[{staff},"${{ref:regions#/test}}"]"#),
        ),
    ];
    fixture.commit("ann", edits).unwrap();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let layer = layer("shop/flags@environment/prod");
    let written = fixture.read(&query::Content { layer, when: When::Now }).unwrap();
    let written = json::write(&written.value);
    assert!(written.contains(r#""in":"${ref:regions#/eu}""#), "{written}");
    // The rule that changes is written out.
    assert!(written.contains(r#""name":"test""#) && !written.contains("enabled"), "{written}");
    fixture.commit("ann", vec![path("shop/regions@defaults", "/eu", r#"["DE","IT"]"#)]).unwrap();
    assert!(fixture.get("shop/flags", "prod").unwrap().contains(r#"["DE","IT"]"#));
}

#[test]
fn a_guardrail_of_an_earlier_version_needs_the_bypass_in_a_protected_environment() {
    for bypasses_approval in [false, true] {
        let mut fixture = ConfigFixture::with_flags();
        let definition = Definition { bypasses_approval, ..definition() };
        fixture.experiment(Operation::Create(definition)).unwrap();
        fixture.experiment(Operation::Start).unwrap();
        fixture.protect(1);
        let halted = code(fixture.halt());
        let read = fixture.read(&ReadExperiment(name())).unwrap();
        let phase = read.stored.experiment.phase;
        if bypasses_approval {
            assert_eq!((halted, phase), ("accepted", Phase::Stopped));
        } else {
            assert_eq!((halted, phase), ("APPROVAL_NEEDED", Phase::Running));
        }
        assert_eq!(fixture.serves_control(), bypasses_approval);
    }
}

#[test]
fn a_guardrail_gives_the_control_to_exactly_the_users_of_its_rule() {
    let launched =
        |percent| format!(r#"{HALVES},{{"name":"rollout","percent":{percent},"serve":"on"}}"#);
    for (default, rules) in [
        ("off", launched(100)),
        ("off", launched(80)),
        ("on", r#"{"name":"test","split":[["off",90],["on",10]]}"#.into()),
        ("on", r#"{"name":"test","percent":70,"split":[["off",1],["on",1]]}"#.into()),
    ] {
        let mut fixture = ConfigFixture::with_guarded_rules(default, &rules);
        fixture.visit(0..1_500, true);
        let before = fixture.served();
        assert!(fixture.is_violated() && before.contains(&(true, true)), "{rules}");

        fixture.halt().unwrap();
        let expected: Vec<_> = before.iter().map(|(on, own)| (*on && !own, *own)).collect();
        assert_eq!(fixture.served(), expected, "{rules}");
    }
}

#[test]
fn a_stop_gives_the_control_to_exactly_the_users_of_its_rule() {
    let launch = r#"{"name":"rollout","percent":80,"serve":"on"}"#;
    for (default, later_rules, is_disabled) in [
        ("off", format!("{HALVES},{launch}"), false),
        ("off", format!(r#"{{"name":"test","serve":"off"}},{launch}"#), false),
        ("on", HALVES.into(), false),
        ("off", HALVES.into(), true),
    ] {
        let mut fixture = ConfigFixture::with_guarded_rules(default, HALVES);
        fixture.set_rules(&later_rules);
        let expected: Vec<_> = fixture.served().iter().map(|(on, own)| *on && !own).collect();

        fixture.experiment(Operation::Stop { keeps_rule: false }).unwrap();
        let served: Vec<_> = fixture.served().iter().map(|(is_on, _)| *is_on).collect();
        assert_eq!(served, expected, "{later_rules}");
        assert_eq!(fixture.is_enabled("prod"), !is_disabled, "{later_rules}");
    }
}

const NO_US: &str = r#"{"name":"no-us","if":{"attribute":"country","in":["US"]},"serve":"off"}"#;

impl ConfigFixture {
    fn set_rules_in_child(&mut self, rules: &str) {
        let rules = format!("[{rules}]");
        let edit = path("shop/flags@environment/prod-eu", "/flags/basket/rules", &rules);
        self.break_glass("ann", vec![edit]).unwrap();
    }

    /// The names of the experiments that get the events of an environment.
    fn measuring(&self, environment: &str) -> Vec<String> {
        let environment = Environment::new(environment).unwrap();
        let read = TrackedExperiments { application: name().application, environment };
        self.read(&read).unwrap().iter().map(|(name, _)| name.to_string()).collect()
    }

    fn is_on_in_child(&self) -> bool {
        let definitions = Definitions::parse(&self.get("shop/flags", "prod-eu").unwrap()).unwrap();
        let flags = FlagSet::compile(&definitions).unwrap();
        let is_on = |it| flags.evaluate("basket", &it, 0).unwrap().value() == Some(&true.into());
        (0..200).map(user).any(is_on)
    }

    fn is_child_named(&self) -> bool {
        self.results().warnings.iter().any(|it| it.to_string().contains("environments: prod-eu."))
    }
}

#[test]
fn the_events_of_a_descendant_count_while_it_shares_the_split() {
    let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
    assert_eq!(fixture.measuring("prod-eu"), ["shop/basket"]);
    for other in ["base", "dev", "unknown"] {
        assert_eq!(fixture.measuring(other), [""; 0]);
    }

    for (rules, is_counted) in [
        (NO_US.to_owned(), false),
        (r#"{"name":"test","split":[["off",10],["on",90]]}"#.into(), false),
        (r#"{"name":"test","seed":"eu","split":[["off",50],["on",50]]}"#.into(), false),
        (format!("{NO_US},{HALVES}"), true),
    ] {
        fixture.set_rules_in_child(&rules);
        assert_eq!(fixture.measuring("prod-eu").len(), usize::from(is_counted), "{rules}");
    }

    // An experiment of its own takes the events, and keeps its rule.
    let environment = Environment::new("prod-eu").unwrap();
    let definition = Definition { environment, ..definition() };
    let operation = Operation::Launch { definition, edits: vec![] };
    let own =
        ChangeExperiment { name: "shop/eu".parse().unwrap(), operation, change: change_id("eu") };
    fixture.apply("as:ann", own).unwrap();
    assert_eq!(fixture.measuring("prod-eu"), ["shop/eu"]);
    fixture.halt().unwrap();
    assert!(fixture.is_on_in_child() && !fixture.is_child_named());
}

#[test]
fn the_way_back_includes_the_copies_of_the_rule_in_descendants() {
    let decide = Operation::Decide { variant: "off".into(), keeps_rule: false };
    for operation in [None, Some(Operation::Stop { keeps_rule: false }), Some(decide)] {
        let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
        fixture.set_rules_in_child(&format!("{NO_US},{HALVES}"));
        fixture.set_rules(r#"{"name":"test","split":[["off",20],["on",80]]}"#);
        assert!(fixture.is_on_in_child());

        match operation {
            Some(operation) => fixture.experiment(operation).unwrap(),
            None => fixture.halt().unwrap(),
        }
        assert!(!fixture.is_on_in_child() && !fixture.is_child_named());
        assert!(fixture.get("shop/flags", "prod-eu").unwrap().contains("no-us"));
    }
}

#[test]
fn a_stop_does_not_leave_the_users_of_a_descendant_to_its_default() {
    let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
    let default = path("shop/flags@environment/prod-eu", "/flags/basket/default", r#""on""#);
    fixture.commit("ann", vec![default]).unwrap();
    fixture.experiment(Operation::Stop { keeps_rule: false }).unwrap();
    assert!(!fixture.is_on_in_child());
}

#[test]
fn a_copy_that_a_guardrail_cannot_reach_is_named() {
    for (rules, approvals) in [(HALVES, 1), (r#"{"name":"test","serve":"on"}"#, 0)] {
        let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
        fixture.set_rules_in_child(&format!("{NO_US},{rules}"));
        fixture.commit("ann", vec![environment("prod-eu", "prod", approvals)]).unwrap();
        fixture.halt().unwrap();
        assert!(fixture.serves_control() && fixture.is_on_in_child() && fixture.is_child_named());

        let call = fixture.tenant.call(&Principal::System);
        let stuck = pending::list(call, &pending::experiment::KIND, pending::Scope::Stuck).unwrap();
        assert!(stuck[0].trouble.as_ref().unwrap().description.contains("prod-eu"), "{stuck:?}");
    }
}

#[test]
fn a_guardrail_enables_neither_a_stopped_flag_nor_a_disabled_rule() {
    let stop = path("shop/flags@environment/prod", "/flags/basket/enabled", "false");
    let disabled = rules_in_prod(r#"{"name":"test","enabled":false,"split":[["off",1],["on",1]]}"#);
    for edit in [stop, disabled] {
        let mut fixture = ConfigFixture::with_guarded_rules("on", HALVES);
        fixture.commit("ann", vec![edit]).unwrap();
        let before = fixture.served();
        fixture.halt().unwrap();
        assert!(fixture.serves_control() && !fixture.is_enabled("prod"));
        assert_eq!(fixture.served(), before);
    }
}

#[test]
fn a_guardrail_judges_earlier_and_new_users_after_the_split_has_changed() {
    // Earlier users of the control who now get `on` hide a part of the harm, so it takes more of them.
    for users in [0..4_000, 4_000..5_000] {
        let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
        fixture.visit(0..4_000, false);
        fixture.set_rules(r#"{"name":"test","split":[["off",20],["on",80]]}"#);
        let counted = fixture.results().arms;

        // New users have had less time for errors, which must not count against either variant.
        fixture.visit(0..5_000, false);
        assert!(!fixture.is_violated());
        fixture.visit(users.clone(), true);
        assert!(fixture.is_violated(), "{users:?}");

        fixture.halt().unwrap();
        assert!(fixture.served().iter().all(|(is_on, _)| !is_on));
        let report = fixture.results();
        assert!(report.arms == counted && !report.has_mismatch(), "{report:?}");
        let later = Warning::LaterViolation { metric: "errors".into(), variant: "on".into() };
        assert_eq!(report.warnings.contains(&later), users.start > 0, "{report:?}");
    }
}

#[test]
fn an_approved_start_includes_the_rule_and_the_way_back() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.tenant.level = level::NEWEST;
    fixture.protect(1);
    assert_eq!(code(fixture.experiment(launch(HALVES))), "APPROVAL_NEEDED");
    fixture.propose_experiment("start", launch(HALVES));
    assert_eq!(code(fixture.read(&ReadExperiment(name()))), "EXPERIMENT_NOT_FOUND");
    let shown = fixture.plan(&change_id("start")).description.sentences(20).join("\n");
    for part in ["rule test", "metrics purchase", "errors=sum(error):decrease", "may serve off"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }

    // Another edit of the same layer is no conflict.
    let other = path("shop/flags@environment/prod", "/flags/basket/description", r#""new""#);
    fixture.break_glass("ann", vec![other]).unwrap();
    fixture.pass("start").unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    assert_eq!(read.stored.experiment.started_ms, fixture.tenant.now_ms);
    assert!(!read.report.warnings.contains(&Warning::BlockedGuardrails));

    // A decision that waits does not undo the guardrail unseen.
    let decide = || Operation::Decide { variant: "on".into(), keeps_rule: false };
    fixture.propose_experiment("ship", decide());
    fixture.halt().unwrap();
    assert!(fixture.serves_control());
    let apply = ChangeOperation::Apply { change: change_id("ship") };
    assert_eq!(code(fixture.operation("ann", apply)), "CHANGE_MOVED");

    fixture.propose_experiment("ship", decide());
    let shown = fixture.plan(&change_id("ship")).description.sentences(20).join("\n");
    assert!(shown.contains("on has violated the guardrail"), "{shown}");
    fixture.pass("ship").unwrap();
    assert!(fixture.served().iter().all(|(is_on, _)| *is_on));
    let revert = Edit::Revert { change: change_id("ship"), scope: Scope::Values };
    fixture.break_glass("ann", vec![revert]).unwrap();
    assert!(fixture.serves_control());
}

#[test]
fn the_team_hears_of_a_guardrail_once_and_not_of_the_step_that_it_has_ended() {
    let rule =
        |percent| format!(r#"{{"name":"test","percent":{percent},"split":[["off",1],["on",1]]}}"#);
    let mut fixture = ConfigFixture::with_guarded_rules("off", &rule(50));
    fixture.schedule_in(1, "more", vec![rules_in_prod(&rule(100))]);
    assert_eq!(fixture.work_on("shop/flags", "prod"), ["more", "shop/basket"]);
    let alert = |alert| [(alert, "shop: shop/basket".to_owned())];

    fixture.visit(0..1_000, true);
    assert_eq!(fixture.stuck(&pending::experiment::KIND), alert(pending::experiment::NOT_STOPPED));
    fixture.halt().unwrap();
    assert_eq!(fixture.apply_an_hour_later("more"), "CONFIG_MOVED");
    assert_eq!(fixture.stuck(&pending::experiment::KIND), alert(pending::experiment::STOPPED));
    assert_eq!(fixture.stuck(&pending::schedule::KIND), []);

    fixture.experiment(Operation::Decide { variant: "off".into(), keeps_rule: true }).unwrap();
    assert_eq!(fixture.stuck(&pending::experiment::KIND), []);
}

const PART: &str = r#"{"name":"test","percent":40,"split":[["off",1],["on",1]]}"#;
const LAUNCH: &str = r#"{"name":"rollout","percent":100,"serve":"on"}"#;

#[test]
fn no_earlier_change_serves_a_stopped_variant_until_it_is_confirmed() {
    let at = |place: &str, field: &str, value: &str| {
        path(&format!("shop/flags@{place}"), &format!("/flags/{field}"), value)
    };
    let other = r#"{"variants":{"on":true,"off":false},"default":"on"}"#;
    for (edit, is_held) in [
        (rules_in_prod(&format!("{PART},{LAUNCH}")), true),
        (at("environment/prod", "basket/default", r#""on""#), true),
        (at("defaults", "basket/default", r#""on""#), true),
        (at("region/eu", "basket/default", r#""on""#), true),
        (at("environment/prod-eu", "basket/rules", &format!("[{LAUNCH}]")), true),
        (rules_in_prod(&format!(r#"{PART},{{"name":"rest","serve":"off"}}"#)), false),
        (at("environment/dev", "basket/default", r#""on""#), false),
        (at("environment/prod", "basket/enabled", "false"), false),
        (at("environment/prod", "other", other), false),
    ] {
        let (mut fixture, case) =
            (ConfigFixture::with_guarded_rules("off", PART), format!("{edit:?}"));
        fixture.schedule_in(1, "launch", vec![edit]);
        fixture.halt().unwrap();
        fixture.experiment(Operation::Remove).unwrap();

        let problems = format!("{:?}", fixture.read(&query::WaitingProblems).unwrap());
        assert_eq!(problems.contains("a guardrail has stopped the variant"), is_held, "{case}");
        if is_held {
            assert_eq!(fixture.apply_an_hour_later("launch"), "CONFIG_MOVED", "{case}");
            assert!(!fixture.is_on_in_child(), "{case}");
            let change = change_id("launch");
            fixture.operation("sam", ChangeOperation::Rebase { change }).unwrap();
        }
        assert_eq!(fixture.apply_an_hour_later("launch"), "accepted", "{case}");
    }
}

#[test]
fn a_stop_is_recognised_by_its_author_and_the_reason_of_earlier_releases() {
    let reason = "the experiment shop/basket was stopped: purchase of on is worse than the control";
    for is_guardrail in [true, false] {
        // The variant spreads only long after the change has been applied.
        let mut fixture = ConfigFixture::with_guarded_rules("off", PART);
        let steps =
            format!(r#"[{{"at":"{}","percent":100}}]"#, rfc3339(fixture.tenant.now_ms + DAY_MS));
        let ramp = format!(r#"[{{"name":"ramp","serve":"on","ramp":{steps}}}]"#);
        let edit = path("shop/flags@environment/prod-eu", "/flags/basket/rules", &ramp);
        fixture.schedule_in(1, "launch", vec![edit]);

        if is_guardrail {
            fixture.halt().unwrap();
        } else {
            let edit = rules_in_prod(r#"{"name":"test","split":[["off",1],["off",1]]}"#);
            let set = ChangeSet::new(change_id("imitation"), vec![edit]);
            let set = ChangeSet { reason: reason.into(), ..set };
            fixture.operation("ann", ChangeOperation::Commit(set)).unwrap();
        }
        let problems = format!("{:?}", fixture.read(&query::WaitingProblems).unwrap());
        assert_eq!(problems.contains(reason), is_guardrail, "{problems}");
    }
}

#[test]
fn a_held_schedule_has_an_alert_once_that_of_the_guardrail_has_ended() {
    let mut fixture = ConfigFixture::with_guarded_rules("off", PART);
    fixture.schedule_in(48, "launch", vec![rules_in_prod(&format!("{PART},{LAUNCH}"))]);
    fixture.halt().unwrap();
    fixture.tenant.now_ms += 2 * DAY_MS;
    assert_eq!(
        fixture.stuck(&pending::schedule::KIND),
        [(pending::schedule::STUCK, "shop: launch".into())]
    );
}

#[test]
fn no_rule_serves_a_stopped_variant_to_more_users_as_time_passes() {
    let now_ms = ConfigFixture::with_guarded_rules("off", PART).tenant.now_ms;
    let [past, soon, later] = [0, 1, 2].map(|hours| rfc3339(now_ms + hours * HOUR_MS));
    let ramp = |serve: &str, shares: [u8; 3]| {
        let steps = [&past, &soon, &later].into_iter().zip(shares).filter(|(_, it)| *it > 0);
        let steps: Vec<_> =
            steps.map(|(at, percent)| serde_json::json!({"at": at, "percent": percent})).collect();
        serde_json::json!({"name": "ramp", "serve": serve, "ramp": steps}).to_string()
    };
    let dated = format!(r#"{{"name":"dated","if":{{"after":"{soon}"}},"serve":"on"}}"#);

    for (default, rule, falls) in [
        ("off", ramp("on", [10, 50, 100]), false),
        ("off", ramp("on", [0, 50, 100]), false),
        ("off", ramp("on", [50, 100, 10]), true),
        ("on", ramp("off", [90, 50, 10]), false),
        ("on", ramp("off", [10, 50, 90]), true),
        ("off", dated, false),
    ] {
        let rules = format!("{PART},{rule}");
        let mut fixture = ConfigFixture::with_guarded_rules(default, &rules);
        fixture.set_rules_in_child(&format!("{NO_US},{rules}"));
        let users_with_variant = |fixture: &ConfigFixture, environment, hours: u64| {
            let flags = Definitions::parse(&fixture.get("shop/flags", environment).unwrap());
            let flags = FlagSet::compile(&flags.unwrap()).unwrap();
            let at_s = i64::try_from((now_ms + hours * HOUR_MS) / 1_000).unwrap();
            let each = (0..300).map(|it| flags.evaluate("basket", &user(it), at_s).unwrap());
            each.filter(|it| it.value() == Some(&true.into()) && it.rule != Some("test")).count()
        };
        let before = users_with_variant(&fixture, "prod", 0);
        fixture.halt().unwrap();

        for environment in ["prod", "prod-eu"] {
            let [now, soon, later] =
                [0, 1, 2].map(|it| users_with_variant(&fixture, environment, it));
            assert!(now == before && soon <= now && later <= soon, "{rule}: {now} {soon} {later}");
            assert_eq!(later < now, falls, "{rule}");
        }
    }
}

#[test]
fn a_guardrail_whose_counts_are_unreadable_has_an_alert() {
    let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
    assert_eq!(fixture.stuck(&pending::experiment::KIND), []);

    let key = [&[Space::EXPERIMENT_SUMS][..], b"shop\0basket"].concat();
    let damage = Op::put(Space::EXPERIMENT, key.into(), "damaged".into());
    assert!(fixture.tenant.apply(&Txn::guarded(vec![], vec![damage])));
    let alert = (pending::experiment::NOT_STOPPED, "shop: shop/basket".into());
    assert_eq!(fixture.stuck(&pending::experiment::KIND), [alert]);

    // The command of the alert works.
    fixture.experiment(Operation::Decide { variant: "off".into(), keeps_rule: false }).unwrap();
    assert!(!fixture.is_on_in_child());
}

#[test]
fn only_approvers_permit_guardrails_to_change_a_protected_environment() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.tenant.level = level::NEWEST;
    fixture.set_rules(HALVES);
    fixture.protect(1);
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    assert!(fixture.results().warnings.contains(&Warning::BlockedGuardrails));
    assert_eq!(code(fixture.halt()), "APPROVAL_NEEDED");
    assert_eq!(code(fixture.experiment(Operation::Start)), "APPROVAL_NEEDED");

    fixture.propose_experiment("permit", Operation::Start);
    fixture.pass("permit").unwrap();
    fixture.halt().unwrap();
}

#[test]
fn only_approvers_take_the_guardrails_from_a_split_that_they_have_approved_with_them() {
    let stop = || Operation::Stop { keeps_rule: true };
    let protected = || {
        let mut fixture = ConfigFixture::with_flags();
        fixture.tenant.level = level::NEWEST;
        fixture.protect(1);
        fixture
    };
    let mut fixture = protected();
    fixture.propose_experiment("start", launch(HALVES));
    fixture.pass("start").unwrap();
    for operation in [stop(), Operation::Decide { variant: "on".into(), keeps_rule: true }] {
        assert_eq!(code(fixture.experiment(operation)), "APPROVAL_NEEDED");
    }
    fixture.propose_experiment("end", stop());
    let shown = fixture.plan(&change_id("end")).description.sentences(20).join("\n");
    assert!(shown.contains("the rule still splits"), "{shown}");
    fixture.pass("end").unwrap();

    // Scripts for earlier releases have the rule approved by itself.
    let mut fixture = protected();
    fixture.set_rules(HALVES);
    for operation in [Operation::Create(definition()), Operation::Start, stop()] {
        fixture.experiment(operation).unwrap();
    }
}

#[test]
fn a_start_needs_no_approvals_of_a_child_with_other_rules() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.tenant.level = level::NEWEST;
    let rules = path("shop/flags@environment/prod-eu", "/flags/basket/rules", "[]");
    fixture.commit("ann", vec![rules]).unwrap();
    fixture.commit("ann", vec![environment("prod-eu", "prod", 1)]).unwrap();

    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    assert!(fixture.is_enabled("prod"));
    fixture.halt().unwrap();
}

#[test]
fn guardrails_are_reported_as_blocked_by_the_protected_environments_that_a_halt_reaches() {
    for (protected, parent, has_own_rules, is_blocked) in [
        ("base", "", false, true),
        ("prod", "base", false, true),
        ("prod-eu", "prod", false, true),
        ("prod-eu", "prod", true, false),
        ("dev", "base", false, false),
    ] {
        let mut fixture = ConfigFixture::with_running_experiment();
        if has_own_rules {
            let rules = path("shop/flags@environment/prod-eu", "/flags/basket/rules", "[]");
            fixture.commit("ann", vec![rules]).unwrap();
        }
        fixture.commit("ann", vec![environment(protected, parent, 1)]).unwrap();

        let is_reported = fixture.results().warnings.contains(&Warning::BlockedGuardrails);
        assert_eq!((is_reported, fixture.halt().is_err()), (is_blocked, is_blocked), "{protected}");
    }
}

#[test]
fn an_experiment_without_its_rule_can_be_stopped() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let rules = path("shop/flags@environment/prod", "/flags/basket/rules", "[]");
    fixture.commit("ann", vec![rules]).unwrap();
    let decide = Operation::Decide { variant: "on".into(), keeps_rule: false };
    assert_eq!(code(fixture.experiment(decide)), "EXPERIMENT_RULE");
    let stop = Operation::Stop { keeps_rule: false };
    fixture.experiment(stop).unwrap();
}

#[test]
fn nothing_is_decided_while_the_split_differs_from_that_at_the_start() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let mut has_changed = |rule: &str| {
        let rules = format!(r#"[{{"name":"test",{rule}}}]"#);
        let edit = path("shop/flags@environment/prod", "/flags/basket/rules", &rules);
        fixture.commit("ann", vec![edit]).unwrap();
        let report = fixture.read(&ReadExperiment(name())).unwrap().report;
        assert!(report.has_mismatch());
        report.warnings.contains(&Warning::ChangedSplit)
    };
    assert!(has_changed(r#""split":[["off",10],["on",90]]"#));
    assert!(!has_changed(r#""split":[["on",1],["off",1]]"#));
    assert!(has_changed(r#""split":[["on",1],["off",1]],"by":"company""#));

    // A person ships the winner, which spoils nothing.
    fixture.set_rules(r#"{"name":"test","serve":"on"}"#);
    assert_eq!(fixture.results().warnings, [Warning::OneVariant]);
    assert!(!fixture.results().has_mismatch());
    assert_eq!(code(fixture.halt()), "EXPERIMENT_PHASE", "a guardrail must not undo it");
    fixture.experiment(Operation::Stop { keeps_rule: true }).unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    assert!(!read.report.has_mismatch(), "the results are those of the time before");
}

#[test]
fn a_repeated_batch_changes_nothing() {
    let mut fixture = ConfigFixture::with_flags();
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    let batch = |number| Delivery {
        id: BatchId { sender: 9, number },
        entries: (0..3)
            .map(|user| exposed(number * 3 + user, 1))
            .chain([Entry::Anonymous])
            .collect(),
    };
    let count = |started_ms, numbers: &[u64]| {
        CountEvents::new(name(), started_ms, numbers.iter().copied().map(batch).collect())
    };
    let started_ms = fixture.started_ms();
    fixture.apply("system", count(started_ms, &[1, 2])).unwrap();
    let revision = fixture.tenant.revision;
    fixture.apply("system", count(started_ms, &[2, 1])).unwrap();
    assert_eq!(fixture.tenant.revision, revision);
    fixture.apply("system", count(started_ms, &[2, 3])).unwrap();
    let read = fixture.read(&ReadExperiment(name())).unwrap();
    let units: Vec<f64> = read.report.arms.iter().map(|arm| arm.units).collect();
    assert_eq!(units, [0.0, 9.0]);
    let other = fixture.apply("system", count(started_ms + 1, &[4]));
    assert_eq!(code(other), "EXPERIMENT_NOT_FOUND");
}

#[test]
fn results_do_not_depend_on_the_order_batches_or_repetitions_of_events() {
    // Of 200 exposed users, the first 50 buy twice. 40 other buyers are never exposed.
    let exposures = (0..200).map(|user| exposed(user, (user % 2) as u8));
    let buyers = (0..50).chain(0..50).chain(200..240);
    let events: Vec<Entry> =
        exposures.chain(buyers.zip(0..).map(|(user, id)| bought(user, id, 1_000))).collect();

    // The steps have no common divisor with the number of events.
    for (step, size) in [(1, 1_000), (339, 3), (7, 1), (113, 90)] {
        let mut fixture = ConfigFixture::with_running_experiment();
        let twice = (0..2 * events.len()).map(|at| events[at * step % events.len()].clone());
        for entries in twice.collect::<Vec<_>>().chunks(size) {
            fixture.deliver(entries.to_vec());
        }

        let report = fixture.results();
        assert!(report.arms.iter().all(|arm| arm.units == 100.0), "{report:?}");
        for (metric, expected) in report.metrics.iter().zip([0.25, 5.0]) {
            let is_right = |value: &Option<f64>| (value.unwrap() - expected).abs() < 1e-9;
            assert!(metric.values.iter().all(is_right), "{step}: {metric:?}");
        }
        assert!(report.warnings.contains(&Warning::Unexposed { events: 40 }), "{report:?}");
    }
}

#[test]
fn an_experiment_of_an_earlier_version_keeps_counting() {
    // Such a version writes only the sums.
    let mut fixture = ConfigFixture::with_running_experiment();
    fixture.deliver((0..200).map(|user| exposed(user, (user % 2) as u8)).collect());
    let tables = KeyRange::prefix("sshop\0basket\0".into());
    assert!(fixture.tenant.apply(&Txn::single(Op::delete(Space::EXPERIMENT, tables))));

    let purchase = |user, id| {
        let mut entry = bought(user, id, 1_000);
        if let Entry::Identified { arm, .. } = &mut entry {
            *arm = Some((user % 2) as u8);
        }
        entry
    };
    fixture.deliver(vec![purchase(0, 1), purchase(0, 2), purchase(201, 3)]);
    let outcomes = fixture.deliver(vec![exposed(201, 1), exposed(201, 1)]);
    assert_eq!(outcomes, [Outcome::Counted, Outcome::Duplicate]);

    let report = fixture.results();
    for (metric, expected) in report.metrics.iter().zip([0.01, 0.2]) {
        assert!((metric.values[0].unwrap() - expected).abs() < 1e-9, "{metric:?}");
    }
    assert!(report.warnings.contains(&Warning::Unrecorded { units: 200 }));
    assert!(!report.has_mismatch());
}

#[test]
fn an_experiment_ignores_the_ledger_that_an_earlier_version_did_not_remove() {
    let mut fixture = ConfigFixture::with_running_experiment();
    fixture.deliver(vec![exposed(1, 0), exposed(2, 0)]);
    let rows = ["xshop\0basket", "sshop\0basket"].map(|key| Space::EXPERIMENT.delete(key.into()));
    assert!(fixture.tenant.apply(&Txn::guarded(vec![], rows.into())));

    fixture.tenant.now_ms += 1_000;
    fixture.experiment(Operation::Create(definition())).unwrap();
    fixture.experiment(Operation::Start).unwrap();
    assert_eq!(fixture.deliver(vec![exposed(1, 0)]), [Outcome::Counted]);
    assert_eq!(fixture.results().arms[0].units, 1.0);
}

#[test]
fn an_erasure_removes_the_exposure_and_the_held_events_of_its_subject() {
    let mut fixture = ConfigFixture::with_guarded_rules("off", HALVES);
    let stored = rows::read(&fixture.tenant, &name()).unwrap().unwrap();
    let (flags, now_ms) = (fixture.flag_set(), fixture.tenant.now_ms);
    let measured = Measured::new(&stored.name, &stored.experiment, &flags);
    let entry = |kind, number| {
        let event = Event { id: "".into(), kind, at_ms: 0, context: user(number) };
        event.observe(&measured, now_ms).unwrap()
    };
    let sees = |user| entry(EventKind::Exposure { flag: "basket".into(), variant: None }, user);
    let fails = |user| entry(EventKind::Tracked { name: "error".into(), value: 1.0 }, user);
    fixture.deliver(vec![sees(1), sees(2), fails(3), fails(4)]);

    for (number, experiments) in [(1, Some(1)), (3, Some(1)), (5, None)] {
        let (id, subject) = (SubjectId([number; 16]), format!("user-{number}"));
        let store = StoreSubject { id, sealed: "key".into(), replaces: 0, keys: 0 };
        assert!(fixture.tenant.write("system", Intent::feature(store)).unwrap());
        let what = Erased::subject([1; 16], &subject);
        fixture.apply("as:ann", EraseSubject { id, what, unit: UnitKey(subject.into()) }).unwrap();
        let newest = fixture.read(&ListErasures { number: None }).unwrap().remove(0).erasure;
        assert_eq!(newest.deleted.get(1).map(|it| it.count), experiments);
    }

    // User 1 is new again, and only the error of user 4 is still held.
    let outcomes = fixture.deliver(vec![sees(1), sees(2), sees(3), sees(4)]);
    assert_eq!(
        outcomes,
        [Outcome::Counted, Outcome::Duplicate, Outcome::Counted, Outcome::Counted]
    );
    let report = fixture.results();
    let means = report.metrics[1].values.iter().zip(&report.arms);
    let errors: f64 = means.map(|(mean, arm)| mean.unwrap_or(0.0) * arm.units).sum();
    assert_eq!(errors.round(), 1.0);
}

#[test]
fn events_before_the_exposure_do_not_count() {
    let mut fixture = ConfigFixture::with_running_experiment();
    let outcomes = fixture.deliver(vec![bought(1, 1, 900), exposed(1, 0), bought(1, 2, 900)]);
    assert_eq!(outcomes, [Outcome::Unassigned, Outcome::Counted, Outcome::Late]);
    assert_eq!(fixture.results().metrics[1].values[0], Some(0.0));
}

#[test]
fn moved_users_prevent_a_verdict_once_events_follow() {
    let mut fixture = ConfigFixture::with_running_experiment();
    fixture.deliver((0..200).map(|user| exposed(user, (user % 2) as u8)).collect());
    fixture.deliver((0..20).map(|user| exposed(user, 1)).collect());
    assert!(!fixture.results().has_mismatch());
    fixture.deliver(vec![bought(0, 1, 1_000)]);
    let report = fixture.results();
    assert!(report.has_mismatch() && report.warnings.contains(&Warning::ManyMoved { units: 10 }));
}

#[test]
fn the_same_shares_of_other_users_prevent_a_verdict_for_good() {
    for (rule, expected) in [
        (r#""split":[["on",1],["off",1],["off",1],["on",1]]"#, false),
        (r#""split":[["on",1],["off",2],["on",1]],"seed":"other""#, true),
        (r#""split":[["off",1],["on",1]]"#, true),
    ] {
        let mut fixture = ConfigFixture::with_running_experiment();
        let rules = format!(r#"[{{"name":"test",{rule}}}]"#);
        let edit = path("shop/flags@environment/prod", "/flags/basket/rules", &rules);
        fixture.commit("ann", vec![edit]).unwrap();
        assert_eq!(fixture.results().has_mismatch(), expected, "{rule}");
        fixture.experiment(Operation::Decide { variant: "on".into(), keeps_rule: false }).unwrap();
        assert_eq!(fixture.results().has_mismatch(), expected, "{rule}");
    }
}

#[test]
fn an_experiment_does_not_decide_the_rule_of_its_successor() {
    let mut fixture = ConfigFixture::with_running_experiment();
    fixture.halt().unwrap();
    fixture.set_rules(&format!(r#"{{"name":"staff","serve":"on"}},{HALVES}"#));
    let decide = |keeps_rule| Operation::Decide { variant: "on".into(), keeps_rule };
    let next = |operation, id| ChangeExperiment {
        name: "shop/next".parse().unwrap(),
        operation,
        change: change_id(id),
    };
    fixture.apply("as:ann", next(Operation::Create(definition()), "n1")).unwrap();
    fixture.apply("as:ann", next(Operation::Start, "n2")).unwrap();
    assert_eq!(code(fixture.experiment(decide(false))), "EXPERIMENT_RULE_IN_USE");
    fixture.apply("as:ann", next(decide(false), "n3")).unwrap();
    assert_eq!(code(fixture.experiment(decide(false))), "EXPERIMENT_PHASE");

    fixture.experiment(decide(true)).unwrap();
    let off = path("shop/flags@environment/prod", "/flags/basket/enabled", "false");
    fixture.commit("ann", vec![off]).unwrap();
    let expected = [
        Warning::FlagDisabled,
        Warning::Shadowed { rule: "staff".into() },
        Warning::HarmfulDecision { metric: "purchase".into() },
    ];
    assert_eq!(fixture.results().warnings, expected);
}

#[test]
#[ignore = "slow; .ci/release runs it"]
fn the_limits_of_experiments_can_be_reached() {
    use super::limits::is_refused;

    let mut fixture = ConfigFixture::with_flags();
    let mut change = |number: usize, operation| {
        fixture.changes += 1;
        let name = format!("a{number}/basket").parse().unwrap();
        let change = change_id(&format!("e{}", fixture.changes));
        if matches!(operation, Operation::Create(_)) {
            let flags = content(&format!("a{number}/flags@defaults"), FLAGS);
            fixture.commit("ann", vec![super::application(&format!("a{number}")), flags]).unwrap();
        }
        fixture.apply("as:ann", ChangeExperiment { name, operation, change })
    };
    let with_metrics = |count: usize| {
        let metric = |n| Metric { name: format!("m{n}").into(), ..definition().metrics[0].clone() };
        Operation::Create(Definition { metrics: (0..count).map(metric).collect(), ..definition() })
    };
    is_refused(20, change(0, with_metrics(21)));
    change(0, with_metrics(20)).unwrap();
    (1..1_000).for_each(|number| change(number, with_metrics(1)).unwrap());
    is_refused(1_000, change(1_000, with_metrics(1)));
    (0..100).for_each(|number| change(number, Operation::Start).unwrap());
    is_refused(100, change(100, Operation::Start));
}

/// Creates and starts an experiment with these numbers of variants, of metrics, and of quantiles among them.
fn start_with(variants: usize, metrics: usize, quantiles: usize) -> Result<(), Rejection> {
    let mut fixture = ConfigFixture::with_flags();
    let values: Vec<String> = (0..variants).map(|n| format!(r#""v{n}":{n}"#)).collect();
    let shares: Vec<String> = (0..variants).map(|n| format!(r#"["v{n}",1]"#)).collect();
    let (values, shares) = (values.join(","), shares.join(","));
    let rule = format!(r#"{{"name":"test","enabled":false,"split":[{shares}]}}"#);
    let flag = format!(r#"{{"variants":{{{values}}},"default":"v0","rules":[{rule}]}}"#);
    fixture.commit("ann", vec![path("shop/flags@defaults", "/flags/wide", &flag)]).unwrap();
    let metric = |n: usize| Metric {
        name: format!("m{n}").into(),
        event: "purchase".into(),
        kind: if n < quantiles {
            MetricKind::Quantile { thousandths: 950 }
        } else {
            MetricKind::Sum
        },
        goal: Goal::Increase,
        is_guardrail: false,
        covariate: None,
    };
    let metrics = (0..metrics).map(metric).collect();
    let wide = Definition { flag: "wide".into(), control: "v0".into(), metrics, ..definition() };
    fixture.experiment(Operation::Create(wide))?;
    fixture.experiment(Operation::Start)
}

#[test]
fn the_limits_of_variants_and_metrics_can_be_reached_together() {
    is_exact(20, |metrics| start_with(8, metrics, 4));
    is_exact(4, |quantiles| start_with(8, 20, quantiles));
    let rejection = start_with(9, 20, 4).unwrap_err();
    assert!(rejection.to_string().contains("more than eight variants"), "{rejection}");
}
