//! Warnings about evaluations. A program that gets its default sees no error, so a misspelt name
//! would go unnoticed. Each flag has at most one warning of each kind in a process.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::OnceLock;

use meridian_flags::{Context, Evaluation, EvaluationError, Reason};

const WARNINGS_MAX: usize = 100;

/// The hashes of the warnings so far. Reading them takes no lock.
static WARNED: [OnceLock<u64>; WARNINGS_MAX] = [const { OnceLock::new() }; WARNINGS_MAX];

#[derive(Clone, Copy, Hash)]
pub(super) enum Mistake {
    Name,
    Type,
    Key,
    Evaluation,
}

/// Warns if a result shows a mistake.
#[inline]
pub(super) fn check(
    flag: &str,
    context: &Context,
    result: &Result<Evaluation<'_>, EvaluationError>,
) {
    let is_misspelt =
        || context.get("targetingKey").is_none() && context.get("targeting_key").is_some();
    match result {
        Ok(found) if found.lacks_unit || (found.reason == Reason::Default && is_misspelt()) => {
            warn(flag, Mistake::Key);
        }
        Ok(_) => {}
        Err(EvaluationError::FlagNotFound) => warn(flag, Mistake::Name),
        Err(_) => warn(flag, Mistake::Evaluation),
    }
}

#[cold]
pub(super) fn warn(flag: &str, mistake: Mistake) {
    if !is_first(BuildHasherDefault::<DefaultHasher>::default().hash_one((flag, mistake))) {
        return;
    }

    let problem = match mistake {
        Mistake::Name => "it does not exist, so the program's default applies",
        Mistake::Type => "its value has another type, so the program's default applies",
        Mistake::Key => {
            "the context identifies no user; set `targetingKey`, or the attribute in a rule's `by`, \
             to a text or an integer"
        }
        Mistake::Evaluation => "it cannot be evaluated; `Flags::result` has the error",
    };
    tracing::warn!("flag {flag}: {problem}");
}

/// Records a warning. False if it is known, or if there is no room.
fn is_first(hash: u64) -> bool {
    for slot in &WARNED {
        if slot.set(hash).is_ok() {
            return true;
        }
        if slot.get() == Some(&hash) {
            break;
        }
    }
    false
}
