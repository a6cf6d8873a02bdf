//! The release that has stored a rule. It decides what the rule means where earlier releases
//! differed from Prometheus:
//!
//! ```text
//!                               Present                      Earlier
//!   no `for`                    fires at once                waits five minutes
//!   `for` has passed            fires at the next interval   fires at once
//!   `interval: 0s`              one minute                   one second
//!   `$labels` in annotations    those of the series          also those of the rule
//!   series with equal labels    the evaluation fails         one alert
//!   no `limit`                  no limit                     100
//!   more series than `limit`    the alerts end               the alerts stay
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use crate::label::Id;

/// Stands for all rules that a layer takes from other documents.
const REFERENCED: Id = Id([0; 16]);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    #[default]
    Present,
    Earlier,
}

/// The origins of rules, by their [`names`].
#[derive(Clone, Debug, Default)]
pub struct Origins(pub BTreeMap<Id, Origin>);

impl Origins {
    pub(crate) fn of(&self, group: &str, alert: &str) -> Origin {
        let own = self.0.get(&Id::of([group, alert]));
        own.or_else(|| self.0.get(&REFERENCED)).copied().unwrap_or_default()
    }
}

/// The rules in the content of a layer, each as the id of its group's name and its own.
pub fn names(content: &Json) -> BTreeSet<Id> {
    let mut found = BTreeSet::new();
    for group in elements(content, "groups") {
        for rule in elements(group, "rules") {
            let name = literal(group, "name").zip(literal(rule, "alert"));
            found.insert(name.map_or(REFERENCED, |(group, alert)| Id::of([group, alert])));
        }
    }
    found
}

/// The list in a field. A reference instead of the list or its parent counts as one element.
fn elements<'j>(parent: &'j Json, field: &str) -> &'j [Json] {
    match parent.get(field) {
        Some(Json::Array(list)) => list,
        Some(other) => std::slice::from_ref(other),
        None if parent.is_string() => std::slice::from_ref(parent),
        None => &[],
    }
}

fn literal<'j>(parent: &'j Json, field: &str) -> Option<&'j str> {
    parent.get(field)?.as_str().filter(|text| !text.contains("${"))
}
