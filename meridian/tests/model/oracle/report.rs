//! The compliance report, as an auditor gets it: it lists what has changed in `prod`, and each exception.

use serde_json::Value;

use super::Violation;
use super::verdict::Interval;
use super::view::Difference;
use crate::api::{list, number, text};
use crate::tenant::TAGGED;

/// Compares the report with the new records of the history, and with what programs have noticed.
pub fn check(
    interval: &Interval<'_>,
    records: &[&Value],
    differences: &[Difference],
) -> Result<Option<&'static str>, Violation> {
    let exceptions: Vec<_> =
        records.iter().filter(|record| record["exception"].is_string()).collect();
    let environments = differences.iter().map(|difference| difference.spot.environment.as_str());
    let environments: Vec<&str> = environments.filter(|name| TAGGED.contains(name)).collect();
    if exceptions.is_empty() && environments.is_empty() {
        return Ok(None);
    }
    let report = interval.tenant.report();
    let is_new = |change: &&Value| number(&change["revision"]) > interval.before.revision;
    let changes: Vec<&Value> = list(&report["changes"]).iter().filter(is_new).collect();
    for name in environments {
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
    Ok(Some(if exceptions.is_empty() { "reported change" } else { "reported exception" }))
}
