//! Data that disappears. A rule about errors or latency has no result if nothing is measured any more, as if all were well.
//!
//! ```text
//!   rule with              has data while                     has lost it if there is none and
//!   `service_level`        there are requests                 there were at least `requests` of them within an hour
//!   `expects`              this query has a result            (always)
//! ```
//!
//! Traffic that ends slowly, for example at night, is therefore no outage. While a rule has no data, its alerts do not end, because
//! nobody knows whether the problem is solved. If the data has disappeared, that is an alert of its own.

use crate::label::{ALERT_NAME, Id, LabelSet};
use crate::template::expand;

/// The name of the alerts.
const NO_DATA: &str = "NoData";
/// The label with the name of the rule.
const RULE: &str = "rule";
/// The annotation of the rule that this alert has, too.
const RUNBOOK: &str = "runbook_url";
/// The time without a request after which the data of a service level is missing.
pub(crate) const RECENT: &str = "5m";

/// The question whether a rule has data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataRule {
    /// Identifies the question in its alert.
    pub id: Id,
    /// A PromQL expression. Its value is zero while there is data, and higher if it has disappeared. Without a value, there is none,
    /// but nobody expects it either.
    pub expression: Box<str>,
    /// The labels and texts of the alert about missing data.
    pub labels: LabelSet,
    pub annotations: LabelSet,
}

/// The answer to a [`DataRule`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataState {
    Present,
    Missing,
    Disappeared,
}

impl DataState {
    /// `value` is that of the expression.
    pub fn of(value: Option<f64>) -> Self {
        match value {
            None => Self::Missing,
            Some(value) if value > 0.0 => Self::Disappeared,
            Some(_) => Self::Present,
        }
    }
}

/// The expression for a query that always has a result.
pub(crate) fn expects(query: &str) -> String {
    format!("count({query}) * 0 or vector(1)")
}

impl DataRule {
    /// `labels` and `annotations` are those of the rule with this id.
    pub(crate) fn new(
        rule: Id,
        expression: String,
        labels: &LabelSet,
        annotations: &LabelSet,
    ) -> Self {
        let name = labels.get(ALERT_NAME).map_or("", |name| name);
        let summary = format!("Nothing is measured for the alert {name} any more");
        let description = "The service gets no requests, or the metric has disappeared. Until the data is back, the alert can neither begin nor end.";
        let mut texts = LabelSet::from([
            ("summary".into(), summary.into()),
            ("description".into(), description.into()),
        ]);
        texts.extend(annotations.get(RUNBOOK).map(|url| (RUNBOOK.into(), url.clone())));
        // Templates have nothing to refer to.
        let own =
            labels.iter().map(|(name, text)| (name.clone(), expand(text, &LabelSet::new(), "")));
        let mut own: LabelSet = own.filter(|(_, text)| !text.is_empty()).collect();
        own.insert(RULE.into(), name.into());
        own.insert(ALERT_NAME.into(), NO_DATA.into());
        let id = Id::of([NO_DATA, &rule.to_string()]);
        Self { id, expression: expression.into(), labels: own, annotations: texts }
    }
}
