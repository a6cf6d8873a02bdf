//! Halts, incidents and runs, with leaders that stop at any moment.

use std::collections::BTreeMap;

use meridian_domain::access::principal::Caller;
use meridian_domain::access::reach::Reach;
use meridian_domain::access::required::{Requirement, Requirements, Target};
use meridian_domain::access::verb::Verb;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::Command;
use meridian_domain::incident::freeze::EmergencyFreeze;
use meridian_domain::incident::halt::{ReadHalts, Resume, Scope as HaltScope, SetHalt};
use meridian_domain::incident::request::{
    IncidentChanges, OpenIncident, ReadIncident, UpdateIncident,
};
use meridian_domain::incident::run::request::{
    AdvanceRun, ConfirmStep, Confirmation, ReadRun, StartRun, StopRun, StoredRun,
};
use meridian_domain::incident::run::{Answer, Kind, Next, Phase, Transition, judge, next};
use meridian_domain::incident::state::{Severity, Status};
use meridian_domain::incident::timeline::{EventSource, ReadTimeline};
use meridian_domain::intent::{Description, FeatureWrite};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::{Put, Range, compare};
use meridian_domain::plan::plan;
use meridian_domain::query::Call;
use meridian_domain::txn::{Op, Txn};
use meridian_domain::view::View;
use meridian_domain::{level, pending};

use super::*;

/// An automatic write of any feature.
#[derive(Debug)]
struct Automatic;

impl FeatureWrite for Automatic {
    fn describe(&self) -> Description {
        Description::new("do something")
    }

    fn required_permissions(
        &self,
        _: &dyn View,
        _: Option<&Caller>,
    ) -> Result<Requirements, Rejection> {
        let system = Requirement::new(Verb::Write, Target::SystemOnly);
        Ok(Requirements::from_iter([system]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn plan(&self, _: Call<'_>) -> Result<Txn, Rejection> {
        let put = Op::Put(Put {
            space: Space::ALERT,
            key: "k".into(),
            value: Some("v".into()),
            lease: Some(0),
            prev_kv: false,
        });
        Ok(Txn::guarded(vec![], vec![put]))
    }
}

/// A write as it is in the log: planned, and not applied yet.
pub(super) fn planned(
    tenant: &TestTenant,
    write: impl FeatureWrite + 'static,
) -> Result<Txn, Rejection> {
    match plan(&CHECKS, tenant.call(&Principal::System), Intent::feature(write))?.command {
        Command::Txn(txn) => Ok(txn),
        other => panic!("{other:?}"),
    }
}

/// Whether a transaction takes its first branch.
pub(super) fn holds(tenant: &TestTenant, txn: &Txn) -> bool {
    txn.compares.iter().all(|compared| {
        let reply = tenant.range(&Range::of(compared.space, compared.range.clone()));
        compare::holds(compared, &reply.unwrap().kvs)
    })
}

fn halt() -> Intent {
    Intent::feature(SetHalt { scope: HaltScope::Tenant, reason: "outage".into() })
}

fn resume() -> Intent {
    Intent::feature(Resume { scope: HaltScope::Tenant, reason: "fixed".into() })
}

#[test]
fn no_automatic_write_is_applied_after_a_halt() {
    test_halts(500);
}

#[test]
#[ignore = "needs about 20 seconds in a debug build; .ci/release runs it"]
fn no_automatic_write_is_applied_after_a_halt_in_10_000_runs() {
    test_halts(10_000);
}

/// Plans automatic writes, halts them and applies them, in a random order in each run.
fn test_halts(runs: usize) {
    let mut random: u64 = 1;
    let mut below = move |end: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 33) % end
    };
    let (mut applied, mut prevented) = (0, 0);
    for _ in 0..runs {
        let mut tenant = TestTenant::empty();
        tenant.level = level::NEWEST;
        let (mut log, mut is_halted) = (vec![], false);
        for _ in 0..12 {
            match below(8) {
                0 if !is_halted => {
                    assert!(tenant.write("as:ann", halt()).unwrap());
                    is_halted = true;
                }
                1..4 => match planned(&tenant, Automatic) {
                    Ok(txn) => log.push(txn),
                    Err(rejection) => assert!(is_halted && rejection.code() == "HALTED"),
                },
                _ if !log.is_empty() => {
                    let txn = log.remove(below(log.len() as u64) as usize);
                    let takes_effect = holds(&tenant, &txn);
                    assert_eq!(takes_effect, !is_halted);
                    if takes_effect {
                        tenant.apply(&txn);
                        applied += 1;
                    } else {
                        prevented += 1;
                    }
                }
                _ => {}
            }
        }
    }
    assert!(applied > runs && prevented > runs / 3, "{applied} {prevented}");
}

impl ConfigFixture {
    /// The sample data, and an application `ops` with a document.
    fn with_document(name: &str, text: &str) -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = level::NEWEST;
        let edits = vec![application("ops"), content(&format!("ops/{name}@defaults"), text)];
        fixture.commit("ann", edits).unwrap();
        fixture
    }

    fn feature(&mut self, write: impl FeatureWrite + 'static) -> Result<(), Rejection> {
        let written = self.tenant.write("as:ann", Intent::feature(write))?;
        assert!(written, "the write was stale");
        Ok(())
    }

    fn start(&mut self, kind: Kind, document: &str, name: &str) -> Result<(), Rejection> {
        let mut source: meridian_domain::incident::Source = format!("ops/{document}").parse()?;
        source.environment = Some(Environment::new("prod")?);
        self.feature(StartRun { kind, source, name: name.into(), incident: None })
    }

    fn stored_run(&self) -> StoredRun {
        self.read(&ReadRun(1)).unwrap()
    }

    fn advance(&mut self, stored: &StoredRun, transition: Transition) -> Result<(), Rejection> {
        let advance = AdvanceRun { run: 1, transition, revision: stored.revision };
        let written = self.tenant.write("system", Intent::feature(advance))?;
        assert!(written, "the write was stale");
        Ok(())
    }

    /// What the leader does next. Requests succeed, and conditions have the same answer.
    fn next(&self, answer: Answer, calls: &mut Vec<u32>) -> (StoredRun, Option<Transition>) {
        let stored = self.stored_run();
        let halts = self.read(&ReadHalts).unwrap();
        let transition = match next(&stored.run, halts.tenant.is_some(), self.tenant.now_ms) {
            Next::Wait => None,
            Next::Commit(transition) => Some(transition),
            Next::Call(step) => {
                calls.push(step);
                Some(Transition::Done { step })
            }
            Next::Check(at) => {
                let answers = [answer; 4];
                let step = &stored.run.steps[at as usize];
                judge(at, step, &answers, self.tenant.now_ms)
            }
        };
        (stored, transition)
    }

    /// Works as the leader until the run waits for longer than a minute.
    fn lead(&mut self, answer: Answer) {
        for _ in 0..60 {
            match self.next(answer, &mut vec![]) {
                (stored, Some(transition)) => self.advance(&stored, transition).unwrap(),
                (_, None) => self.tenant.now_ms += 1_000,
            }
        }
    }

    /// How often each change of the run was applied.
    fn applied(&self) -> BTreeMap<String, usize> {
        let mut applied = BTreeMap::new();
        for entry in self.read(&query::History::default()).unwrap() {
            let name = entry.change.to_string();
            if name.starts_with("run-") {
                *applied.entry(name).or_default() += 1;
            }
        }
        applied
    }
}

/// A runbook with ten steps: changes and requests.
fn ten_steps() -> String {
    let step = |at: usize| match at % 2 {
        0 => format!(
            r#"{{"id":"s{at}","changes":[{{"application":"shop","document":"limits","path":"/max","value":{at}}}]}}"#
        ),
        _ => format!(r#"{{"id":"s{at}","endpoint":"mesh"}}"#),
    };
    let steps: Vec<String> = (0..10).map(step).collect();
    format!(r#"{{"procedures":[{{"id":"lost-region","steps":[{}]}}]}}"#, steps.join(","))
}

#[test]
fn each_step_happens_once_when_the_leader_stops_at_any_moment() {
    let mut stops = 0;
    for stop_at in 0.. {
        let mut fixture = ConfigFixture::with_document("recovery", &ten_steps());
        fixture.start(Kind::Runbook, "recovery", "lost-region").unwrap();
        let (mut calls, mut late, mut has_stopped) = (vec![], None, false);
        for action in 0.. {
            let (stored, transition) = fixture.next(Answer::Result, &mut calls);
            let Some(transition) = transition else {
                break;
            };
            if action == stop_at {
                // It has done everything except the write, which arrives after those of its successor.
                late = Some((stored, transition));
                has_stopped = true;
                continue;
            }
            fixture.advance(&stored, transition).unwrap();
            if let Some((stored, transition)) = late.take() {
                let refused = fixture.advance(&stored, transition);
                assert_eq!(code(refused), "INCIDENT_MOVED");
            }
        }
        let run = fixture.stored_run().run;
        assert_eq!(run.outcome(), "done", "{run:?}");
        let expected: BTreeMap<String, usize> =
            [1, 3, 5, 7, 9].map(|step| (format!("run-1-{step}"), 1)).into();
        assert_eq!(fixture.applied(), expected);
        assert_eq!(
            fixture.get("shop/limits", "prod").unwrap(),
            r#"{"max":8,"retry":{"times":3,"wait":50},"unit":"ms"}"#
        );
        // A request is repeated only if its result was lost.
        let repeated = calls.len() - 5;
        calls.dedup();
        assert_eq!(calls, [1, 3, 5, 7, 9]);
        assert!(repeated <= 1);
        if !has_stopped {
            break;
        }
        stops += 1;
    }
    assert!(stops >= 25, "{stops}");
}

#[test]
fn nobody_else_can_take_the_names_of_the_changes_of_a_run() {
    let mut fixture = ConfigFixture::with_document("recovery", &ten_steps());
    let named = |name: &str, value: &str| {
        let edits = vec![path("shop/limits@defaults", "/other", value)];
        ChangeSet::new(change_id(name), edits)
    };
    // The next runs would be 1 and 2.
    fixture.operation("eve", ChangeOperation::Commit(named("run-1-3", "1"))).unwrap();
    fixture.operation("eve", ChangeOperation::Propose(named("run-2-10", "2"))).unwrap();
    fixture.start(Kind::Runbook, "recovery", "lost-region").unwrap();
    assert_eq!(code(fixture.read(&ReadRun(1))), "NO_SUCH_RUN");
    assert_eq!(code(fixture.read(&ReadRun(2))), "NO_SUCH_RUN");
    let number = 3;
    for name in ["run-3-1", "run-3-5"] {
        let commit = fixture.operation("eve", ChangeOperation::Commit(named(name, "3")));
        assert_eq!(code(commit), "NAME_OF_RUN");
        let propose = fixture.operation("eve", ChangeOperation::Propose(named(name, "3")));
        assert_eq!(code(propose), "NAME_OF_RUN");
    }
    // Other names are free, such as those of runs that do not exist.
    for (name, value) in [("run-4-1", "4"), ("run-03-1", "5"), ("run-3", "6"), ("run-3-x", "7")] {
        fixture.operation("eve", ChangeOperation::Commit(named(name, value))).unwrap();
    }
    loop {
        let stored = fixture.read(&ReadRun(number)).unwrap();
        let transition = match next(&stored.run, false, fixture.tenant.now_ms) {
            Next::Commit(transition) => transition,
            Next::Call(step) => Transition::Done { step },
            Next::Wait | Next::Check(_) => break,
        };
        let revision = stored.revision;
        let advance = AdvanceRun { run: number, transition, revision };
        assert!(fixture.tenant.write("system", Intent::feature(advance)).unwrap());
    }
    assert_eq!(fixture.read(&ReadRun(number)).unwrap().run.outcome(), "done");
    fixture.operation("eve", ChangeOperation::Commit(named("run-3-20", "8"))).unwrap();
}

#[test]
fn a_name_taken_while_a_run_starts_makes_the_start_stale() {
    let source: meridian_domain::incident::Source = "ops/recovery".parse().unwrap();
    let start =
        StartRun { kind: Kind::Runbook, source, name: "lost-region".into(), incident: None };
    let operations = [ChangeOperation::Commit, ChangeOperation::Propose];
    for operation in operations {
        let mut fixture = ConfigFixture::with_document("recovery", &ten_steps());
        let intent = || Intent::feature(start.clone());
        let planned_start =
            match plan(&CHECKS, fixture.tenant.call(&Principal::Anonymous), intent()).unwrap() {
                meridian_domain::plan::Plan { command: Command::Txn(txn), .. } => txn,
                other => panic!("{other:?}"),
            };
        let edits = vec![path("shop/limits@defaults", "/other", "1")];
        let set = ChangeSet::new(change_id("run-1-1"), edits);
        let taking = Intent::feature(ConfigIntent { operation: operation(set) });
        let taken = match plan(&CHECKS, fixture.tenant.call(&Principal::Anonymous), taking)
            .unwrap()
            .command
        {
            Command::Txn(txn) => txn,
            other => panic!("{other:?}"),
        };
        assert!(holds(&fixture.tenant, &planned_start) && holds(&fixture.tenant, &taken));
        let mut other = ConfigFixture::with_document("recovery", &ten_steps());
        fixture.tenant.apply(&taken);
        assert!(!holds(&fixture.tenant, &planned_start));
        // The other order.
        other.tenant.apply(&planned_start);
        assert!(!holds(&other.tenant, &taken));
    }
}

const EXPERIMENT: &str = r#"{"hypothesis":"h","environments":["prod"],"approvers":0,
    "window":{"weekdays":["mon","tue","wed","thu","fri","sat","sun"],"start":"00:00","end":"23:59"},
    "abortConditions":[{"query":"errors > 1","for":"0s"}],
    "experiments":[{"name":"slow","duration":"10m","endpoint":"mesh",
        "changes":[{"application":"shop","document":"limits","path":"/retry/wait","value":9999}]}]}"#;

/// Starts the experiment and returns when the fault is active.
fn active_experiment() -> ConfigFixture {
    let mut fixture = ConfigFixture::with_document("chaos", EXPERIMENT);
    fixture.start(Kind::Chaos, "chaos", "slow").unwrap();
    fixture.lead(Answer::NoResult);
    assert!(fixture.get("shop/limits", "prod").unwrap().contains("9999"));
    assert_eq!(code(fixture.start(Kind::Chaos, "chaos", "slow")), "INCIDENT_TOO_MANY");
    fixture
}

fn phase(fixture: &ConfigFixture, id: &str) -> Phase {
    let run = fixture.stored_run().run;
    let step = run.steps.iter().find(|step| &*step.id == id);
    step.unwrap().state.phase
}

#[test]
fn an_experiment_ends_after_its_time() {
    let mut fixture = active_experiment();
    fixture.tenant.now_ms += 10 * 60 * 1_000;
    fixture.lead(Answer::NoResult);
    assert!(!fixture.get("shop/limits", "prod").unwrap().contains("9999"));
    assert_eq!(fixture.stored_run().run.outcome(), "done");
}

#[test]
fn a_violated_condition_a_halt_and_a_user_end_a_fault_at_once() {
    for cause in ["condition", "halt", "user"] {
        let mut fixture = active_experiment();
        // It must not be possible to keep the fault with a freeze.
        let freeze = EmergencyFreeze {
            change: change_id("freeze"),
            environment: None,
            seconds: 3_600,
            reason: "outage".into(),
        };
        fixture.feature(freeze).unwrap();
        let edit = path("shop/limits@defaults", "/a", "1");
        assert_eq!(code(fixture.commit("bob", vec![edit])), "FROZEN");
        let answer = match cause {
            "condition" => Answer::Result,
            "halt" => {
                assert!(fixture.tenant.write("as:ann", halt()).unwrap());
                Answer::NoResult
            }
            _ => {
                let stop = StopRun { run: 1, reason: "enough".into() };
                fixture.feature(stop).unwrap();
                Answer::NoResult
            }
        };
        fixture.lead(answer);
        assert!(!fixture.get("shop/limits", "prod").unwrap().contains("9999"), "{cause}");
        assert_eq!(phase(&fixture, "stop"), Phase::Done, "{cause}");
        assert!(!fixture.stored_run().run.stopped.is_empty());
    }
}

#[test]
fn an_experiment_does_not_start_while_the_system_is_not_steady() {
    let mut fixture = ConfigFixture::with_document("chaos", EXPERIMENT);
    fixture.start(Kind::Chaos, "chaos", "slow").unwrap();
    for _ in 0..10 {
        fixture.lead(Answer::Unknown);
    }
    let run = fixture.stored_run().run;
    assert_eq!((run.outcome(), fixture.applied().len()), ("stopped", 0));
    assert_eq!(phase(&fixture, "start"), Phase::Skipped);
    assert_eq!(phase(&fixture, "stop"), Phase::Skipped);
}

#[test]
fn a_query_judges_only_samples_from_after_the_change() {
    for (query, wait_ms) in [("up", 30_000), ("rate(a[1m]) > rate(a[1d])", 90_000)] {
        for (answer, expected, timeout_ms) in
            [(Answer::Result, Phase::Done, 0), (Answer::NoResult, Phase::Failed, 3_000)]
        {
            let text = r#"{"procedures":[{"id":"p","steps":[
                {"id":"a","changes":[{"application":"shop","document":"limits","path":"/max","value":5}]},
                {"id":"b","query":"QUERY","timeout":"3s"}]}]}"#;
            let mut fixture =
                ConfigFixture::with_document("recovery", &text.replace("QUERY", query));
            fixture.start(Kind::Runbook, "recovery", "p").unwrap();
            fixture.lead(answer);
            fixture.lead(answer);

            let steps = fixture.stored_run().run.steps;
            let after_ms = steps[1].state.ended_ms - steps[0].state.ended_ms;
            assert_eq!((steps[1].state.phase, after_ms), (expected, wait_ms + timeout_ms));
        }
    }
}

#[test]
fn a_step_waits_for_people_and_a_rollback_restores_what_was_there() {
    let text = r#"{"procedures":[{"id":"p","steps":[
        {"id":"change","approval":true,
         "changes":[{"application":"shop","document":"limits","path":"/max","value":5}]},
        {"id":"call","command":"ring","onFailure":"rollback","dependsOn":["change"]},
        {"id":"last"}]}]}"#;
    let mut fixture = ConfigFixture::with_document("recovery", text);
    let before = fixture.get("shop/limits", "prod").unwrap();
    fixture.protect(1);
    fixture.start(Kind::Runbook, "recovery", "p").unwrap();
    fixture.lead(Answer::Result);
    assert_eq!(phase(&fixture, "change"), Phase::Waiting);
    let confirm = |fixture: &mut ConfigFixture, step: &str, confirmation, name: &str| {
        let confirm = ConfirmStep { run: 1, step: step.into(), confirmation, note: "".into() };
        fixture
            .tenant
            .write(&format!("as:{name}"), Intent::feature(confirm))
            .map(|written| assert!(written))
    };
    let own = confirm(&mut fixture, "change", Confirmation::Approve, "ann");
    assert_eq!(code(own), "OWN_APPROVAL");
    confirm(&mut fixture, "change", Confirmation::Approve, "bob").unwrap();
    // The environment is protected, so the change itself needs an approval as well.
    let (stored, begin) = fixture.next(Answer::Result, &mut vec![]);
    fixture.advance(&stored, begin.unwrap()).unwrap();
    let (stored, propose) = fixture.next(Answer::Result, &mut vec![]);
    fixture.advance(&stored, propose.unwrap()).unwrap();
    let (stored, apply) = fixture.next(Answer::Result, &mut vec![]);
    let refused = fixture.advance(&stored, apply.unwrap());
    assert_eq!(code(refused), "APPROVAL_NEEDED");
    let change = change_id("run-1-1");
    let hash = fixture.plan(&change).hash.into();
    fixture.operation("bob", ChangeOperation::Approve { change, hash }).unwrap();
    fixture.lead(Answer::Result);
    assert!(fixture.get("shop/limits", "prod").unwrap().contains(r#""max":5"#));
    assert_eq!(phase(&fixture, "call"), Phase::Active);
    confirm(&mut fixture, "call", Confirmation::Failed, "ann").unwrap();
    fixture.lead(Answer::Result);
    assert_eq!(fixture.get("shop/limits", "prod").unwrap(), before);
    assert_eq!(phase(&fixture, "last"), Phase::Skipped);
    assert_eq!(fixture.stored_run().run.outcome(), "stopped");
}

#[test]
fn a_step_that_would_replace_the_write_of_a_person_waits_for_an_approval() {
    let mut fixture = ConfigFixture::with_document("recovery", &ten_steps());
    fixture.start(Kind::Runbook, "recovery", "lost-region").unwrap();
    // The path has this value already.
    fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "100")]).unwrap();
    assert_eq!(fixture.stuck(&pending::run::KIND), []);

    fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "150")]).unwrap();
    fixture.lead(Answer::Result);
    assert!(fixture.get("shop/limits", "prod").unwrap().contains(r#""max":150"#));
    let blocked = (pending::run::BLOCKED, "ops: 1".to_owned());
    assert_eq!(fixture.stuck(&pending::run::KIND), [blocked]);
    let call = fixture.tenant.call(&Principal::System);
    let runs = pending::list(call, &pending::run::KIND, pending::Scope::Stuck).unwrap();
    assert_eq!(runs[0].environment, Environment::new("prod").ok());

    let confirmation = Confirmation::Approve;
    let confirm = ConfirmStep { run: 1, step: "s0".into(), confirmation, note: "".into() };
    assert!(fixture.tenant.write("as:bob", Intent::feature(confirm)).unwrap());
    fixture.lead(Answer::Result);
    assert_eq!([phase(&fixture, "s0"), phase(&fixture, "s2")], [Phase::Done, Phase::Waiting]);
}

#[test]
fn scheduled_changes_that_became_due_during_a_halt_are_listed() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::NEWEST;
    let mut set = fixture.set(vec![path("shop/limits@defaults", "/a", "1")]);
    set.not_before_ms = fixture.tenant.now_ms + 60_000;
    let id = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    assert!(fixture.tenant.write("as:ann", halt()).unwrap());
    let halted = fixture.read(&ReadHalts).unwrap();
    assert_eq!(&*halted.tenant.unwrap().reason, "outage");
    fixture.tenant.now_ms += 120_000;
    let ended = fixture.tenant.write("as:ann", resume());
    assert!(ended.unwrap());
    let halts = fixture.read(&ReadHalts).unwrap();
    assert!(halts.tenant.is_none() && halts.past.len() == 1);
    assert_eq!(halts.missed.len(), 1);
    // Whoever proposes it again wants it.
    fixture.tenant.now_ms += 10_000;
    fixture.operation("ann", ChangeOperation::Rebase { change: id }).unwrap();
    assert!(fixture.read(&ReadHalts).unwrap().missed.is_empty());
}

#[test]
fn a_policy_freezes_only_for_people_who_may_freeze() {
    let policy = r#"{"severities":[{"level":"SEV1","freezeChanges":true},{"level":"SEV2"}]}"#;
    let fixture = ConfigFixture::with_document("response", policy);
    let open = |severity, freezes| OpenIncident {
        title: "Payments fail".into(),
        severity: Severity::new(severity).unwrap(),
        environment: None,
        started_ms: 0,
        policy: Some("ops/response".parse().unwrap()),
        freezes,
        change: change_id("freeze"),
    };
    let needs_freeze = |open: OpenIncident| {
        let required = open.required_permissions(&fixture.tenant, None).unwrap();
        let range = KeyRange::single("freeze/emergency".into());
        required
            .contains(&Requirement::new(Verb::Apply, Target::Keys { space: Space::CONFIG, range }))
    };
    assert!(needs_freeze(open(1, false)));
    assert!(!needs_freeze(open(2, false)));
    assert!(needs_freeze(open(2, true)));
    assert!(!needs_freeze(OpenIncident { policy: None, ..open(1, false) }));
}

#[test]
fn an_incident_has_a_policy_a_log_and_a_timeline() {
    let policy = r#"{"severities":[{"level":"SEV1","acknowledgeWithin":"5m","mitigateWithin":"1h",
        "postmortem":true,"freezeChanges":true}]}"#;
    let mut fixture = ConfigFixture::with_document("response", policy);
    let now_ms = fixture.tenant.now_ms;
    let open = |severity| OpenIncident {
        title: "Payments fail".into(),
        severity: Severity::new(severity).unwrap(),
        environment: Some(Environment::new("prod").unwrap()),
        started_ms: now_ms,
        policy: Some("ops/response".parse().unwrap()),
        freezes: false,
        change: change_id("freeze"),
    };
    fixture.tenant.now_ms += 60_000;
    assert_eq!(code(fixture.feature(open(2))), "INCIDENT_INVALID");
    fixture.feature(open(1)).unwrap();
    let edit = path("shop/limits@environment/prod", "/a", "1");
    assert_eq!(code(fixture.commit("bob", vec![edit])), "FROZEN");
    let update = UpdateIncident {
        number: 1,
        changes: IncidentChanges {
            status: Some(Status::Acknowledged),
            note: "retries overload the database".into(),
            ..IncidentChanges::default()
        },
    };
    fixture.tenant.now_ms = now_ms + 90_000;
    assert!(fixture.tenant.write("as:bob", Intent::feature(update)).unwrap());
    let read = ReadIncident { number: 1, at: 0 };
    let stored = fixture.read(&read).unwrap();
    assert_eq!(stored.incident.acknowledged_ms, Some(now_ms + 90_000));
    assert_eq!(stored.incident.targets.acknowledge_ms, Some(300_000));
    let timeline = fixture.read(&ReadTimeline(read)).unwrap();
    let events = timeline.events.iter();
    let events: Vec<(EventSource, &str)> =
        events.map(|event| (event.source, &*event.text)).collect();
    let expected = [
        "c1: new environment base; new environment dev: parent base; new environment prod: parent base; and 7 more",
        "c2: new application ops; ops/response changed at defaults",
        "freeze: new freeze emergency of prod: from 2023-11-14T22:14:22Z until 2023-11-15T02:14:22Z (incident: Payments fail)",
        "opened as SEV1: Payments fail",
        "froze the configuration",
        "acknowledged",
        "retries overload the database",
    ];
    let texts: Vec<&str> = events.iter().map(|(_, text)| *text).collect();
    assert_eq!(texts, expected);
    assert_eq!(events[2].0, EventSource::Change);
}
