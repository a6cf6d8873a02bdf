//! Several scheduled changes of one layer: the service gets what their plans have announced.

use std::collections::BTreeMap;

use meridian_domain::time::HOUR_MS;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::pending::PROD;
use super::*;

const NAMES: [&str; 3] = ["adult", "child", "bike"];

/// The values of [`NAMES`] in prod. Zero is no value, so the layer inherits 7.
type Fares = [u32; 3];

const REGULAR: Fares = [20, 10, 0];

pub(super) fn file(fares: Fares) -> Vec<Edit> {
    let own = NAMES.iter().zip(fares).filter(|(_, fare)| *fare != 0);
    let own: Vec<String> = own.map(|(name, fare)| format!(r#""{name}":{fare}"#)).collect();
    vec![content(
        PROD,
        &format!(
            r#"{{"currency":"EUR"{}}}"#,
            own.iter().flat_map(|it| [",", it]).collect::<String>()
        ),
    )]
}

/// Regular fares that need one approval.
pub(super) fn ferry() -> ConfigFixture {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![path("shop/limits@defaults", "/bike", "7")]).unwrap();
    fixture.commit("ann", file(REGULAR)).unwrap();
    fixture.protect(1);
    fixture
}

#[derive(Default)]
struct Promise {
    fares: BTreeMap<&'static str, u32>,
    will_conflict: bool,
    /// An earlier step can still end a present conflict.
    has_conflict: bool,
}

impl ConfigFixture {
    pub(super) fn fares(&self) -> Fares {
        let limits = self.get("shop/limits", "prod").unwrap();
        let limits: serde_json::Value = serde_json::from_str(&limits).unwrap();
        NAMES.map(|name| u32::try_from(limits[name].as_u64().unwrap()).unwrap())
    }

    pub(super) fn schedule_approved(
        &mut self,
        author: &str,
        hour: u64,
        id: &str,
        edits: Vec<Edit>,
    ) {
        self.schedule_by(author, hour, id, edits);
        self.approve_plan("bob", id);
    }

    pub(super) fn notes(&self, id: &str) -> Vec<String> {
        self.plan(&change_id(id)).description.hints.into_iter().map(|hint| hint.text).collect()
    }

    /// What the plan of a change says, as a person reads it.
    fn promise(&self, id: &str) -> Promise {
        let (plan, notes) = (self.plan(&change_id(id)), self.notes(id));
        let statements = plan.description.statements;
        let mut fares = BTreeMap::new();
        for name in NAMES {
            let stated = statements.iter().find(|it| it.fact.part == format!("/{name}"));
            let own = notes.iter().filter(|note| note.contains(", this change will change"));
            let noted = own.filter_map(|note| note.split_once(&format!("/{name} (")));
            let mut noted = noted.filter_map(|(_, rest)| rest.split_once(')')?.0.split_once("→ "));
            let fare = noted.next().map(|it| it.1).or(stated.map(|it| it.fact.after.as_str()));
            fares.extend(fare.map(|fare| (name, fare.parse().unwrap_or(7))));
        }

        let will_conflict = notes.iter().any(|it| it.contains("this change will have a conflict"));
        Promise { fares, will_conflict, has_conflict: !plan.conflicts.is_empty() }
    }
}

#[test]
fn a_file_in_the_middle_of_a_sale_keeps_its_approval_and_does_not_outlast_the_end() {
    for (author, is_first) in [("sam", true), ("sam", false), ("eve", true), ("eve", false)] {
        let mut fixture = ferry();
        let mut steps = vec![("sam", 1, "start", [25, 10, 0]), ("sam", 3, "end", [20, 11, 0])];
        steps.insert(if is_first { 1 } else { 2 }, (author, 2, "middle", [25, 11, 0]));
        for (author, hour, id, fares) in steps {
            fixture.schedule_approved(author, hour, id, file(fares));
        }

        for (id, fares) in [("start", [25, 10, 7]), ("middle", [25, 11, 7]), ("end", [20, 11, 7])] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{author} {is_first} {id}");
            assert_eq!(fixture.fares(), fares, "{author} {is_first} {id}");
        }
    }
}

#[test]
fn an_overdue_step_does_not_bring_back_what_a_later_step_has_ended() {
    let mut fixture = ferry();
    fixture.schedule_approved("sam", 1, "start", file([25, 10, 0]));
    fixture.schedule_approved("sam", 3, "end", file(REGULAR));
    fixture.schedule_by("eve", 2, "middle", file([25, 11, 0]));

    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    fixture.approve_plan("bob", "middle");
    assert_eq!(fixture.apply_an_hour_later("middle"), "CONFIG_MOVED");
    assert_eq!(fixture.fares(), [20, 10, 7]);
}

#[test]
fn a_file_that_is_approved_after_its_end_starts_no_sale() {
    for end in [REGULAR, [20, 11, 0]] {
        let mut fixture = ferry();
        fixture.schedule_by("sam", 1, "start", file([25, end[1], 0]));
        fixture.schedule_approved("sam", 2, "end", file(end));

        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{end:?}");
        fixture.approve_plan("bob", "start");
        assert_ne!(fixture.apply_an_hour_later("start"), "accepted", "{end:?}");
        assert_eq!(fixture.fares(), [20, end[1], 7]);
    }
}

#[test]
fn files_keep_their_approvals_when_they_uncover_or_keep_an_inherited_value() {
    for (author, expected) in [("sam", [20, 11, 7]), ("eve", [20, 11, 8])] {
        let mut fixture = ferry();
        fixture.schedule_approved(author, 1, "bikes", file([20, 10, 8]));
        fixture.schedule_approved("sam", 2, "start", file([25, 10, 0]));
        fixture.schedule_approved("sam", 3, "end", file([20, 11, 0]));

        for id in ["bikes", "start", "end"] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{author} {id}");
        }
        assert_eq!(fixture.fares(), expected, "{author}");
    }
}

#[test]
fn the_approval_of_a_file_does_not_cover_a_removal_that_had_no_effect() {
    let mut fixture = ferry();
    fixture.break_glass("ann", file([20, 10, 7])).unwrap();
    fixture.schedule_approved("sam", 1, "tidy", file([21, 10, 0]));
    fixture.break_glass("eve", vec![unset("shop/limits@defaults", "/bike")]).unwrap();
    assert_eq!(fixture.apply_an_hour_later("tidy"), "APPROVAL_NEEDED");
}

#[test]
fn the_end_of_a_sale_that_began_by_hand_ignores_a_pending_change_of_a_colleague() {
    let mut fixture = ferry();
    fixture.schedule_approved("sam", 2, "end", file(REGULAR));
    fixture.schedule_by("eve", 1, "raise", vec![path(PROD, "/child", "11")]);
    fixture.break_glass("sam", vec![path(PROD, "/adult", "25")]).unwrap();

    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    fixture.approve_plan("bob", "raise");
    assert_eq!(fixture.apply_an_hour_later("raise"), "accepted");
    assert_eq!(fixture.fares(), [20, 11, 7]);
}

#[test]
fn a_plan_says_when_the_other_steps_are_too_large_to_compare() {
    let large = |value: u32| {
        let members: Vec<String> = (0..3_000).map(|at| format!(r#""v{at}":{value}"#)).collect();
        vec![content(PROD, &format!("{{{}}}", members.join(",")))]
    };
    let mut fixture = ferry();
    fixture.schedule_by("sam", 1, "first", large(1));
    fixture.schedule_by("sam", 2, "second", large(2));
    let notes = fixture.notes("second");
    assert!(notes.iter().any(|it| it.starts_with("further scheduled changes")), "{notes:?}");
}

#[test]
fn a_plan_names_the_scheduled_values_that_it_replaces_keeps_or_conflicts_with() {
    let mut fixture = ferry();
    fixture.schedule_by("sam", 1, "raise", file([20, 11, 0]));
    fixture.schedule_by("eve", 2, "bikes", vec![path(PROD, "/bike", "8")]);
    fixture.schedule_by("sam", 4, "start", file([25, 10, 0]));
    let layer = "shop/limits at environment/prod";
    let mut notes = fixture.notes("start");
    notes.sort();
    assert_eq!(
        notes,
        [
            format!(
                "after the waiting change raise, this change will change {layer}: /child (11 → 10)"
            ),
            format!(
                "the file of this change will not undo what the waiting change bikes sets in \
                 {layer}: /bike (8 stays, the file has no value); to change such a value, schedule \
                 it by its path"
            ),
        ]
    );

    fixture.schedule_by("eve", 3, "late", vec![path(PROD, "/adult", "22")]);
    assert_eq!(
        fixture.notes("late"),
        [format!(
            "after this change, the waiting change start will have a conflict and not change \
             {layer}: /adult (22 → 25)"
        )]
    );
}

#[test]
fn the_plans_say_when_an_end_is_due_before_its_start() {
    for edits in
        [|fare| file([fare, 10, 0]), |fare: u32| vec![path(PROD, "/adult", &fare.to_string())]]
    {
        let mut fixture = ferry();
        fixture.schedule_by("sam", 1, "start", edits(6));
        fixture.schedule_by("sam", 2, "end", edits(20));
        fixture.schedule_by("sam", 3, "start", edits(6));
        for id in ["start", "end"] {
            let notes = fixture.notes(id).join("\n");
            assert!(notes.contains("will change nothing, because it is due before"), "{notes}");
        }
    }
}

#[test]
fn an_edit_during_a_sale_is_told_of_the_file_of_its_end_only_for_the_same_value() {
    let mut fixture = ferry();
    fixture.schedule_approved("sam", 1, "start", file([6, 10, 0]));
    fixture.schedule_approved("sam", 2, "end", file(REGULAR));
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    fixture.break_glass("eve", vec![path(PROD, "/child", "11")]).unwrap();

    for (at, count) in [("/child", 0), ("/adult", 1)] {
        let set = ChangeSet::new(change_id("edit"), vec![path(PROD, at, "12")]);
        fixture.operation("eve", ChangeOperation::Propose(set)).unwrap();
        assert_eq!(fixture.work_near(&change_id("edit")).len(), count, "{at}");
    }
}

#[test]
fn notes_about_other_schedules_show_no_passwords() {
    let mut fixture = ferry();
    for (hour, id, value) in [(1, "first", r#""hunter2""#), (2, "second", r#""hunter3""#)] {
        fixture.schedule_by("sam", hour, id, vec![path(PROD, "/password", value)]);
    }
    let notes = fixture.notes("second").join("\n");
    assert!(notes.contains("/password") && !notes.contains("hunter"), "{notes}");
}

#[derive(Clone, Debug)]
struct Step {
    author: &'static str,
    fares: Fares,
    /// The index of the only fare that it sets; otherwise it is a file.
    only: Option<usize>,
    /// How many earlier steps are due before it is proposed, at most.
    proposed_after: usize,
    /// Orders the proposals of one hour.
    turn: u8,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let among = |fares: &'static [u32]| prop::sample::select(fares);
    let fares = [among(&[20, 20, 25, 28]), among(&[10, 10, 11]), among(&[0, 0, 0, 0, 8])];
    let author = prop::sample::select(&["sam", "sam", "eve"][..]);
    let proposed_after = prop::sample::select(&[0, 0, 0, 1, 2][..]);
    let step =
        (author, fares, prop::option::weighted(0.3, 0..2_usize), proposed_after, any::<u8>());
    let step = step.prop_map(|(author, fares, only, proposed_after, turn)| Step {
        author,
        fares,
        only,
        proposed_after,
        turn,
    });
    prop::collection::vec(step, 2..6)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 60,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Step `n` is due after `n + 1` hours. Each is approved when it is proposed.
    #[test]
    fn the_service_gets_what_the_plans_have_announced(steps in steps()) {
        let (mut fixture, mut announced) = (ferry(), BTreeMap::new());
        for hour in 0..steps.len() {
            let mut new: Vec<_> = steps.iter().enumerate().collect();
            new.retain(|(index, step)| step.proposed_after.min(*index) == hour);
            new.sort_by_key(|(_, step)| step.turn);
            for (index, step) in &new {
                let single = |at: usize| {
                    vec![path(PROD, &format!("/{}", NAMES[at]), &step.fares[at].to_string())]
                };
                let edits = step.only.map_or_else(|| file(step.fares), single);
                let hours = (index + 1 - hour) as u64;
                fixture.schedule_approved(step.author, hours, &format!("s{index}"), edits);
                announced.insert(*index, Promise::default());
            }
            for (index, promise) in announced.iter_mut().filter(|_| !new.is_empty()) {
                *promise = fixture.promise(&format!("s{index}"));
            }

            let (id, mut expected) = (format!("s{hour}"), fixture.fares());
            let promise = announced.remove(&hour).unwrap();
            // An approval ends if a later proposal decides whether an inherited value is uncovered.
            if steps[hour].fares[2] == 0 && steps[..hour].iter().any(|it| it.fares[2] != 0) {
                fixture.tenant.now_ms += HOUR_MS;
                fixture.approve_plan("bob", &id);
                fixture.tenant.now_ms -= HOUR_MS;
            }
            let outcome = fixture.apply_an_hour_later(&id);
            if outcome == "accepted" {
                prop_assert!(!promise.will_conflict, "{}", id);
                for (name, fare) in NAMES.iter().zip(&mut expected) {
                    *fare = promise.fares.get(name).copied().unwrap_or(*fare);
                }
            } else {
                prop_assert_eq!(outcome, "CONFIG_MOVED", "{}", id);
                prop_assert!(promise.will_conflict || promise.has_conflict, "{}", id);
            }
            prop_assert_eq!(fixture.fares(), expected, "{}", id);
        }
    }
}
