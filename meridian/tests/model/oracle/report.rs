//! The compliance report, as an auditor gets it: it lists what has changed in `prod` and its children, and each exception.

use serde_json::Value;

use super::Violation;
use super::verdict::Interval;
use super::view::{Difference, Object, PRODUCTION};
use crate::api::{list, number, text};
use crate::tenant::TAGGED;

/// Compares the report with the new records of the history, and with what programs have noticed.
pub fn check(
    interval: &Interval<'_>,
    records: &[&Value],
    differences: &[Difference],
) -> Result<Option<&'static str>, Violation> {
    let is_tagged = |name: &&str| {
        let views = [interval.before, interval.after];
        let mut views = views.iter().filter(|view| view.environments.contains_key(*name));
        views.all(|view| view.lineage(name).iter().any(|name| TAGGED.contains(&name.as_str())))
    };
    // Programs do not see the range of a forecast, but each of its steps.
    let seen = differences.iter().filter(|difference| difference.spot.object != Object::Range);
    let environments = seen.map(|difference| difference.spot.environment.as_str());
    let environments: Vec<&str> = environments.filter(is_tagged).collect();
    // Otherwise, an exception may belong to an environment without a tagged ancestor.
    let is_in_scope =
        PRODUCTION.iter().all(is_tagged) || records.len() == 1 && !environments.is_empty();
    let exceptions: Vec<_> =
        records.iter().filter(|record| is_in_scope && record["exception"].is_string()).collect();
    if exceptions.is_empty() && environments.is_empty() {
        return Ok(None);
    }
    let report = interval.tenant.report();
    let is_new = |change: &&Value| number(&change["revision"]) > interval.before.revision;
    let changes: Vec<&Value> = list(&report["changes"]).iter().filter(is_new).collect();
    for name in environments.iter().copied() {
        if !changes.iter().any(|change| list(&change["environments"]).contains(&name.into())) {
            return Err(Violation::new("a change is not in the report", name));
        }
    }
    for record in &exceptions {
        let is_same = |change: &&Value| {
            ["id", "exception"].iter().all(|field| change[field] == record[field])
        };
        if !changes.iter().any(is_same) {
            return Err(Violation::new("an exception is not in the report", text(&record["id"])));
        }
    }
    let mut results = list(&report["results"]).iter();
    if let Some(failed) = results.find(|result| result["status"] == "fail") {
        return Err(Violation::new("the report misses a record", &failed["failures"]));
    }
    Ok(Some(match (exceptions.is_empty(), environments.contains(&"prod")) {
        (false, _) => "reported exception",
        (true, true) => "reported change",
        (true, false) => "reported change of a child",
    }))
}
