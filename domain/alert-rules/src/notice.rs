//! Where a valid rule does not mean what it means in Prometheus.
//!
//! Such a rule still calls people, so a write accepts it. Plans and `alert list` show the notices.

use std::collections::BTreeSet;

use crate::thresholds::Rule;
use crate::{events, template};

/// The notices about the rules of one document, each with the name of its rule.
pub fn of(rules: &[Rule]) -> Vec<(&str, String)> {
    let (mut found, mut seen) = (vec![], BTreeSet::new());
    for rule in rules {
        let mut add = |text: &str| found.push((&*rule.name, text.to_owned()));
        for text in &rule.notices {
            add(text);
        }

        let mut texts = rule.labels.values().chain(rule.annotations.values());
        if let Some(unknown) = texts.find_map(|text| template::unknown(text)) {
            add(&format!("`{{{{ {unknown} }}}}` is not supported, and stays in the text"));
        }
        if ["ALERTS", "ALERTS_FOR_STATE"].iter().any(|name| events::uses(&rule.expression, name)) {
            add(
                "the series ALERTS has only the alerts of Prometheus; use `inhibit_rules` for those of Meridian",
            );
        }
        if !seen.insert(&rule.labels) {
            add(
                "another rule has the same name and labels, so equal series share one alert, which either rule can end; add a label that tells them apart",
            );
        }
    }
    found
}
