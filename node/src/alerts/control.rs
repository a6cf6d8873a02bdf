//! Compliance controls as a signal: one alert for all controls of a tenant that fail.
//!
//! The first scope tag shows many failures at once, which are one piece of work. The label `control` names them, so that people are told
//! again when another one fails.

use meridian_domain::alert::Scope;
use meridian_domain::alert::alert::ActiveCondition;
use meridian_domain::alert::documents::CLUSTER_APPLICATION;
use meridian_domain::compliance::control::Control;
use meridian_domain::compliance::record::{FailedControls, failed_controls};
use meridian_domain::name::TenantId;

use crate::pipeline::Pipeline;

/// The maximum number of environments that a summary names.
const NAMES_MAX: usize = 5;

/// The controls of a tenant that failed at the last evaluation; `None` if they cannot be read.
pub fn conditions(pipeline: &Pipeline, tenant: TenantId) -> Option<Vec<ActiveCondition>> {
    let failed = failed_controls(&pipeline.store.tenant(tenant)?.view()).ok()?;
    Some(condition(&failed).into_iter().collect())
}

fn condition(failed: &FailedControls) -> Option<ActiveCondition> {
    let failed =
        failed.0.iter().filter_map(|(number, places)| Some((Control::numbered(*number)?, places)));
    let failed: Vec<_> = failed.collect();
    let ids: Vec<&str> = failed.iter().map(|(control, _)| control.id).collect();
    let (summary, hint) = match failed.as_slice() {
        [] => return None,
        [(control, places)] => (
            format!("The control {} fails: {}{}", control.id, control.title, named(places)),
            format!(
                "`meridian compliance show {}` has the findings. {}.",
                control.id, control.remediation
            ),
        ),
        _ => (
            format!("{} controls fail: {}", ids.len(), ids.join(", ")),
            "`meridian compliance run` has the findings.".into(),
        ),
    };
    let ids = ids.join(",");
    let labels =
        [("alertname", "ControlFails"), ("severity", "warning"), ("control", ids.as_str())];
    let texts = [("summary", summary.as_str()), ("description", hint.as_str())];
    let scope = Scope { application: CLUSTER_APPLICATION.into(), environment: "".into() };
    Some(ActiveCondition::of(scope, &labels, &texts))
}

/// The environments in parentheses, if there are any.
fn named(places: &[Box<str>]) -> String {
    let names = places.iter().filter(|name| !name.is_empty());
    let first: Vec<&str> = names.clone().map(|name| &**name).take(NAMES_MAX).collect();
    match names.count().saturating_sub(NAMES_MAX) {
        _ if first.is_empty() => String::new(),
        0 => format!(" ({})", first.join(", ")),
        more => format!(" ({} and {more} more)", first.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn only_another_control_changes_the_identity_of_the_alert() {
        let alert = |controls: &[u8], environments: usize| {
            let names: Vec<Box<str>> =
                (0..environments).map(|number| format!("e{number}").into()).collect();
            condition(&FailedControls(
                controls.iter().map(|number| (*number, names.clone())).collect(),
            ))
        };
        assert!(alert(&[], 0).is_none());
        let [first, second, third] =
            [alert(&[16], 1), alert(&[16], 7), alert(&[14, 16], 1)].map(Option::unwrap);
        assert!(first.labels == second.labels && first.labels != third.labels);
        let summary =
            |condition: &ActiveCondition| condition.annotations.get("summary").unwrap().to_string();
        assert!(summary(&first).ends_with("(e0)"));
        assert!(summary(&second).ends_with("e4 and 2 more)"));
        assert_eq!(summary(&third), "2 controls fail: C14, C16");
    }
}
