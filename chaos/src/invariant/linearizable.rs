//! Every register is linearizable. This check uses only the requests and responses of clients, and no revisions.
//!
//! A register is linearizable if its operations have an order that agrees with their start and end times and explains
//! all responses. [`order::search`] looks for such an order.
//!
//! An operation with an unknown outcome may have taken effect at any time after it began, or never. Every written value
//! is unique in the run, so reads show which of these operations took effect. If a client saw the value, the operation
//! took effect at some time after it began. Otherwise the operation does not constrain the order and is omitted.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;

use crate::history::{Operation, OperationKind, Time};
use crate::invariant::order::{self, Span};
use crate::invariant::{VIOLATIONS_MAX, Violations};

/// Checks every register. A register with too many possible orders counts as a violation.
pub fn check(operations: &[Operation]) -> Violations {
    let mut registers: BTreeMap<&Bytes, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        registers.entry(&operation.key).or_default().push(operation);
    }
    let mut violations = vec![];
    for (key, operations) in registers {
        match search(&constraining_steps(&operations)) {
            Some(true) => {}
            Some(false) => violations.push(format!(
                "the {} operations on {key:?} have no order that explains their results",
                operations.len()
            )),
            None => violations.push(format!("{key:?} has too many possible orders to check")),
        }
        if violations.len() >= VIOLATIONS_MAX {
            break;
        }
    }
    violations
}

/// An operation as a step from one value of a register to the next.
#[derive(Clone, Debug)]
struct Step {
    started: Time,
    ended: Time,
    /// The value that the register must have before the operation. `None` allows any value; `Some(None)` requires that
    /// there is no value.
    must_be: Option<Option<Bytes>>,
    /// The value that the register cannot have before the operation, because a compare-and-set with it failed.
    must_not_be: Option<Option<Bytes>>,
    /// The value that the operation writes; `None` if it writes nothing.
    writes: Option<Bytes>,
}

/// The steps of all operations that constrain the order.
fn constraining_steps(operations: &[&Operation]) -> Vec<Step> {
    let seen = observed_values(operations);
    let steps = operations.iter().filter_map(|operation| step(operation, &seen));
    steps.collect()
}

/// The values that the register certainly had: those in responses, and those that other operations prove.
fn observed_values<'a>(operations: &[&'a Operation]) -> HashSet<&'a Bytes> {
    let mut seen: HashSet<&Bytes> = HashSet::new();
    for operation in operations {
        if let Some(outcome) = &operation.outcome {
            seen.extend(&outcome.found);
            if let (OperationKind::CompareAndSet { expected: Some(expected), .. }, true) =
                (&operation.kind, outcome.set)
            {
                seen.insert(expected);
            }
        }
    }
    // If the value of a compare-and-set with an unknown outcome was seen, the operation took effect. Then it also saw
    // its expected value, which may prove that another such operation took effect. So repeat until nothing is added.
    loop {
        let before = seen.len();
        for operation in operations {
            if let (None, OperationKind::CompareAndSet { expected: Some(expected), new }) =
                (&operation.outcome, &operation.kind)
                && seen.contains(new)
            {
                seen.insert(expected);
            }
        }
        if seen.len() == before {
            return seen;
        }
    }
}

fn step(operation: &Operation, seen: &HashSet<&Bytes>) -> Option<Step> {
    let (started, mut ended) = (operation.started, operation.ended);
    let (must_be, must_not_be, writes) = match (&operation.kind, &operation.outcome) {
        (OperationKind::Read, Some(outcome)) => (Some(outcome.found.clone()), None, None),
        (OperationKind::Read, None) => return None,
        (OperationKind::Write(value), Some(_)) => (None, None, Some(value.clone())),
        (OperationKind::CompareAndSet { expected, new }, Some(outcome)) if outcome.set => {
            (Some(expected.clone()), None, Some(new.clone()))
        }
        (OperationKind::CompareAndSet { expected, .. }, Some(outcome)) => {
            (Some(outcome.found.clone()), Some(expected.clone()), None)
        }
        (OperationKind::Write(value), None) => {
            ended = Time::MAX;
            (None, None, seen.contains(value).then(|| value.clone()))
        }
        (OperationKind::CompareAndSet { expected, new }, None) => {
            ended = Time::MAX;
            (Some(expected.clone()), None, seen.contains(new).then(|| new.clone()))
        }
    };
    if ended == Time::MAX && writes.is_none() {
        return None;
    }
    Some(Step { started, ended, must_be, must_not_be, writes })
}

/// Whether the steps have an order that explains all responses; `None` if the search would take too long.
fn search(steps: &[Step]) -> Option<bool> {
    order::search(&spans(steps), None, |i, value: &Option<Bytes>| after(steps, i, value.as_ref()))
}

fn spans(steps: &[Step]) -> Vec<Span> {
    let span = |step: &Step| Span { started: step.started, ended: step.ended };
    steps.iter().map(span).collect()
}

/// The value of the register after a step. The outer `None` means that the step contradicts the value before.
fn after(steps: &[Step], i: usize, value: Option<&Bytes>) -> Option<Option<Bytes>> {
    let step = steps.get(i)?;
    is_possible(step, value).then(|| step.writes.clone().or_else(|| value.cloned()))
}

fn is_possible(step: &Step, value: Option<&Bytes>) -> bool {
    step.must_be.as_ref().is_none_or(|must| must.as_ref() == value)
        && step.must_not_be.as_ref().is_none_or(|must_not| must_not.as_ref() != value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Outcome;

    fn operation(
        kind: OperationKind,
        started: Time,
        ended: Time,
        outcome: Option<Outcome>,
    ) -> Operation {
        Operation { client: 0, key: "k".into(), kind, outcome, started, ended }
    }

    fn write(value: &'static str, started: Time, ended: Time) -> Operation {
        let outcome = Some(Outcome { revision: 0, found: None, set: true });
        operation(OperationKind::Write(value.into()), started, ended, outcome)
    }

    fn lost_write(value: &'static str, started: Time) -> Operation {
        operation(OperationKind::Write(value.into()), started, started + 1, None)
    }

    fn read(found: Option<&'static str>, started: Time, ended: Time) -> Operation {
        let outcome = Some(Outcome { revision: 0, found: found.map(Into::into), set: false });
        operation(OperationKind::Read, started, ended, outcome)
    }

    fn cas(expected: Option<&'static str>, new: &'static str, set: bool, at: Time) -> Operation {
        let found = if set { None } else { Some("other".into()) };
        let outcome = Some(Outcome { revision: 0, found, set });
        let kind =
            OperationKind::CompareAndSet { expected: expected.map(Into::into), new: new.into() };
        operation(kind, at, at + 5, outcome)
    }

    #[test]
    fn histories_with_an_order_pass() {
        for good in [
            vec![],
            vec![read(None, 0, 1)],
            vec![write("a", 0, 10), read(None, 1, 2), read(Some("a"), 3, 4)],
            vec![write("a", 0, 10), write("b", 0, 10), read(Some("a"), 11, 12)],
            vec![lost_write("a", 0), read(None, 5, 6), read(Some("a"), 7, 8)],
            vec![lost_write("a", 0), read(None, 5, 6)],
            vec![cas(None, "a", true, 0), cas(Some("a"), "b", true, 10), read(Some("b"), 20, 21)],
        ] {
            assert_eq!(check(&good), Violations::new(), "{good:?}");
        }
    }

    #[test]
    fn histories_without_an_order_are_found() {
        for bad in [
            vec![read(Some("a"), 0, 1)],
            vec![write("a", 0, 1), read(None, 2, 3)],
            vec![write("a", 0, 1), write("b", 2, 3), read(Some("a"), 4, 5)],
            vec![write("a", 0, 10), read(Some("a"), 1, 2), read(None, 3, 4)],
            vec![lost_write("a", 10), read(Some("a"), 1, 2)],
            vec![cas(None, "a", true, 0), cas(None, "b", true, 10)],
            vec![cas(None, "a", false, 0)],
        ] {
            assert_eq!(check(&bad).len(), 1, "{bad:?}");
        }
    }

    /// The search must give the same result as trying every order of a few operations.
    #[test]
    fn the_search_agrees_with_trying_every_order() {
        use rand::rngs::StdRng;
        use rand::{RngExt, SeedableRng};
        let mut random = StdRng::seed_from_u64(1);
        let (mut good, mut bad) = (0, 0);
        for _ in 0..3_000 {
            let values = ["a", "b", "c", "d", "e"];
            let mut operations = vec![];
            for value in values {
                let started = random.random_range(0..20);
                let ended = started + random.random_range(1..12);
                operations.push(match random.random_range(0..3) {
                    0 => write(value, started, ended),
                    1 => read(None, started, ended),
                    _ => read(Some(values[random.random_range(0..5)]), started, ended),
                });
            }
            let refs: Vec<&Operation> = operations.iter().collect();
            let steps = constraining_steps(&refs);
            let apply = |i: usize, value: &Option<Bytes>| after(&steps, i, value.as_ref());
            let naive = order::search_exhaustively(&spans(&steps), &None, &apply);
            assert_eq!(search(&steps), Some(naive), "{operations:?}");
            if naive { good += 1 } else { bad += 1 }
        }
        assert!(
            good > 100 && bad > 100,
            "only {good} valid and {bad} invalid histories were generated"
        );
    }
}
