//! Rules of the guard, each compared with a short model over all inputs of a small domain.

use std::collections::BTreeMap;

use meridian_domain::access::reach::GuardOptions;
use meridian_domain::change::guard::exception_uses::ReviewException;
use meridian_domain::change::guard::joined_writes::proposed_state;
use meridian_domain::command::Command;
use meridian_domain::secret::write::{SecretOperation, SecretWrite};

use super::*;
use crate::{Pointer, RetentionState, code, content, layer, path};

const PROD: &str = "shop/limits@environment/prod";

/// All sequences of three choices.
fn triples<T: Copy>(choices: &[T]) -> impl Iterator<Item = [T; 3]> {
    let count = choices.len();
    (0..count.pow(3)).map(move |n| [n, n / count, n / count / count].map(|at| choices[at % count]))
}

#[test]
fn only_the_bookkeeping_of_rotations_and_forecasts_passes_without_a_declaration() {
    let tenant = TestTenant::empty();
    for (space, free) in
        [(Space::ROTATION, Space::ROTATION_ACCOUNTS), (Space::FORECAST, Space::FORECAST_STATES)]
    {
        for kind in 0..u8::MAX {
            let key = || vec![kind, b'x'].into();
            let up_to = |end| Op::delete(space, KeyRange { start: key(), end });
            for (op, is_of_one_kind) in [
                (space.put(key(), "v".into()), true),
                (space.delete(key()), true),
                (up_to(RangeEnd::Before(vec![kind + 1].into())), true),
                (up_to(RangeEnd::Before(vec![kind + 1, 0].into())), false),
                (up_to(RangeEnd::Open), false),
            ] {
                let passes = kind == free && is_of_one_kind;
                let expected = if passes { "accepted" } else { "UNDECLARED_EFFECT" };
                for reach in [Reach::Nothing, Reach::Change] {
                    let write = Intent::feature(Careless(reach, op.clone()));
                    let planned = plan(&CHECKS, tenant.call(&Principal::Anonymous), write);
                    assert_eq!(code(planned), expected, "{op:?}");
                }
            }
        }
    }
}

#[test]
fn a_hash_without_the_effect_approves_only_at_earlier_levels_or_without_protection() {
    for level in 0..=level::NEWEST {
        for at in [PROD, "shop/limits@environment/dev"] {
            let mut fixture = ConfigFixture::guarded();
            fixture.tenant.level = level;
            fixture.propose_as_ann("own", vec![path(at, "/max", "5")]);
            fixture.propose_as_ann("other", vec![path(at, "/max", "6")]);
            let [own, other] = ["own", "other"].map(|name| fixture.plan(&change_id(name)));

            for (approver, hash, counts) in [
                ("bob", own.effect_hash, true),
                ("cy", own.set.hash(), at != PROD || level < level::EFFECT_HASHES),
                ("dan", other.effect_hash, false),
                ("eve", other.set.hash(), false),
            ] {
                let approve =
                    ChangeOperation::Approve { change: change_id("own"), hash: hash.into() };
                let expected = if counts { "accepted" } else { "CHANGE_MOVED" };
                let found = code(fixture.operation(approver, approve));
                assert_eq!(found, expected, "{approver} for {at} at level {level}");
            }
        }
    }
}

/// Somebody changes the value below the edited one between approval and application.
#[test]
fn an_approval_covers_the_seen_difference_and_the_value_that_a_schedule_states() {
    let edit = |at, value: Option<&str>| match value {
        Some(value) => path(at, "/n", value),
        None => Edit::UnsetPath { layer: layer(at), pointer: Pointer::parse("/n").unwrap() },
    };
    let base = |value: Option<&str>| {
        let text = value.map_or("{}".into(), |value| format!(r#"{{"n":{value}}}"#));
        content("shop/limits@environment/base", &text)
    };
    for [stated, earlier, later] in triples(&[None, Some("1"), Some("2")]) {
        for is_scheduled in [false, true] {
            let mut fixture = ConfigFixture::guarded();
            fixture.break_glass("eve", vec![base(earlier), edit(PROD, Some("1"))]).unwrap();
            let not_before_ms = if is_scheduled { fixture.tenant.now_ms + 60_000 } else { 0 };
            let edits = vec![edit(PROD, stated), path(PROD, "/max", "5")];
            let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id("step"), edits) };
            fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
            fixture.approve_plan("bob", "step");
            fixture.break_glass("eve", vec![base(later)]).unwrap();
            fixture.tenant.now_ms += 60_000;

            let difference = |below| {
                let after = stated.or(below);
                (after != Some("1") && !(is_scheduled && after == stated)).then_some(after)
            };
            let counts = difference(earlier) == difference(later);
            assert_eq!(
                code(fixture.apply_as_ann("step")),
                if counts { "accepted" } else { "APPROVAL_NEEDED" },
                "{stated:?} over {earlier:?}, then over {later:?}; scheduled: {is_scheduled}"
            );
        }
    }
}

#[test]
fn the_use_of_an_exception_stays_until_it_is_both_reviewed_and_expired() {
    for reviews in triples(&[false, true]) {
        for changes in 1..=4 {
            let mut fixture = ConfigFixture::guarded();
            let mut uses = vec![];
            for (number, is_reviewed) in reviews.into_iter().enumerate() {
                let edit = path(PROD, "/max", &number.to_string());
                let change = fixture.break_glass("ann", vec![edit]).unwrap();
                uses.push((fixture.last_change(), is_reviewed));
                if is_reviewed {
                    let review = ReviewException { change, text: "ok".into() };
                    fixture.tenant.write("as:bob", Intent::feature(review)).unwrap();
                }
            }
            let state = RetentionState { changes, age_ms: 0 };
            fixture.break_glass("ann", vec![Edit::KeepHistory { state }]).unwrap();

            let rows = RowReader::of(&fixture.tenant);
            for (age, (past, is_reviewed)) in (1..).zip(uses.into_iter().rev()) {
                let found = exception_uses::find(&rows, &past.change, past.at_ms).unwrap();
                assert_eq!(
                    found.map(|used| used.review.is_some()),
                    (!is_reviewed || age < changes).then_some(is_reviewed),
                    "age {age} of {changes}, {reviews:?}"
                );
            }
        }
    }
}

#[test]
fn writes_under_one_name_take_effect_together_after_an_approval_of_all() {
    let guard = GuardOptions { propose: Some("keys"), ..GuardOptions::default() };
    let names = ["shop/db@prod", "shop/api@prod", "pay/db@prod-eu"];
    for written in triples(&names) {
        let (mut fixture, mut model) = (ConfigFixture::guarded(), BTreeMap::new());
        for (value, name) in (1..).zip(written) {
            let operation = SecretOperation::Put { value: fixture.sealed(value), expected: None };
            let write = Intent::feature(SecretWrite { name: name.parse().unwrap(), operation });
            let by = |claimed_name| Call {
                claimed_name,
                guard,
                ..fixture.tenant.call(&Principal::Anonymous)
            };

            // Only the author sees and extends a proposal.
            assert_eq!(proposed_state(by("ann")).unwrap().is_some(), !model.is_empty());
            assert!(proposed_state(by("eve")).unwrap().is_none());
            assert_eq!(plan(&CHECKS, by("eve"), write.clone()).is_ok(), model.is_empty());

            let Command::Txn(txn) = plan(&CHECKS, by("ann"), write).unwrap().command else {
                panic!("a proposal is a transaction");
            };
            assert!(fixture.tenant.apply(&txn));
            model.insert(name, value);
            assert!(fixture.value_of(name).is_err(), "{written:?}");
            assert_eq!(code(fixture.apply_as_ann("keys")), "APPROVAL_NEEDED", "{written:?}");
            fixture.approve_plan("bob", "keys");
        }

        fixture.apply_as_ann("keys").unwrap();
        for name in names {
            assert_eq!(fixture.value_of(name).ok(), model.get(name).copied(), "{written:?}");
        }
    }
}
