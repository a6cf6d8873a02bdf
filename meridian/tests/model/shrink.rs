//! Removes steps from a failed sequence as long as it fails in the same way.

use std::ops::Range;

use crate::api::Answer;
use crate::script::Step;
use crate::search::in_parallel;

pub fn is_enabled() -> bool {
    std::env::var("MODEL_SHRINK").as_deref() != Ok("no")
}

/// Tries parts of a decreasing length, down to single steps. `replay` returns the failure of
/// some steps if it is of the same kind.
pub fn shrink<Failure: Send>(
    mut best: Failure,
    steps_of: fn(&Failure) -> &[(Step, Answer)],
    replay: impl Fn(&[Step]) -> Option<Failure> + Sync,
) -> Failure {
    let without = |steps: &[Step], parts: &[Range<usize>]| {
        let is_kept = |at: &usize| !parts.iter().any(|part| part.contains(at));
        let kept: Vec<Step> =
            (0..steps.len()).filter(is_kept).map(|at| steps[at].clone()).collect();
        replay(&kept)
    };
    let mut length = steps_of(&best).len().div_ceil(8);
    loop {
        let steps: Vec<Step> = steps_of(&best).iter().map(|(step, _)| step.clone()).collect();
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
