//! Removes steps from a failed sequence as long as it violates the same rule.

use std::ops::Range;

use crate::member::Member;
use crate::script::Step;
use crate::search::in_parallel;
use crate::session::{Outcome, replay};

/// Tries parts of a decreasing length, down to single steps.
pub fn shrink(member: &Member, mut best: Outcome) -> Outcome {
    let rule = best.violation.as_ref().unwrap().rule;
    let without = |steps: &[Step], parts: &[Range<usize>]| {
        let is_kept = |at: &usize| !parts.iter().any(|part| part.contains(at));
        let kept: Vec<Step> =
            (0..steps.len()).filter(is_kept).map(|at| steps[at].clone()).collect();
        let outcome = replay(member, &kept);
        outcome.violation.as_ref().is_some_and(|found| found.rule == rule).then_some(outcome)
    };
    let mut length = best.steps.len().div_ceil(8);
    loop {
        let steps: Vec<Step> = best.steps.iter().map(|(step, _)| step.clone()).collect();
        let parts: Vec<_> = (0..steps.len()).step_by(length).map(|at| at..at + length).collect();
        let tried = in_parallel(&parts, |part| without(&steps, std::slice::from_ref(part)));
        let found = parts.into_iter().zip(tried).filter_map(|(part, found)| Some((part, found?)));
        let (needless, outcomes): (Vec<_>, Vec<_>) = found.unzip();
        let Some(first) = outcomes.into_iter().next() else {
            if length == 1 {
                return best;
            }
            length = length.div_ceil(3);
            continue;
        };
        best = first;
        // Parts that are needless alone are often needless together.
        let mut removed = needless[..1].to_vec();
        if let Some(shorter) = without(&steps, &needless) {
            best = shorter;
        } else {
            for part in &needless[1..] {
                removed.push(part.clone());
                match without(&steps, &removed) {
                    Some(shorter) => best = shorter,
                    None => drop(removed.pop()),
                }
            }
        }
        length = length.div_ceil(3);
    }
}
