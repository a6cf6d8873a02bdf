//! Documents that Meridian itself reads: their fields have a fixed meaning.
//!
//! ```text
//!   alert-thresholds, notification-channels, escalation,    recognised by their name
//!   sla-targets, predictive-scaling, tenant-cost-allocation
//!   plans of rollouts, runbooks, chaos experiments,         recognised by a bound schema,
//!   policies for incidents                                  or by the command that uses them
//! ```
//!
//! An unknown field has no effect, so a misspelt condition protects nothing. A change that adds one
//! to a recognised document is rejected. Readers report the unknown fields of stored documents, and
//! no rollout or chaos experiment starts with a misspelt one.
//!
//! The schemas are those of the catalogue. Only their fields are checked here: the [reader](super::readers) of a document checks the values that it
//! needs, so a document can be shorter than the complete schema demands. A [binding](crate::binding) checks everything.

use std::collections::BTreeSet;

use meridian_core::rejection::Rejection;
use meridian_schema::fields::{UnknownField, ignored_fields, unknown_fields};
use serde_json::Value as Json;

use super::{origin, readers};
use crate::binding::rows::CATALOGUE;
use crate::binding::{BoundSchema, compile_catalogue, plain_json};
use crate::layer::Target;
use crate::name::Document;
use crate::rejection::Violation;
use crate::resolve::Effective;
use crate::value::Value;

pub use crate::purpose::Purpose;

impl Purpose {
    /// The fields of a document that have no effect.
    pub fn unknown_fields(self, document: &Value) -> Result<Vec<UnknownField>, Rejection> {
        match plain_json::from_value(document) {
            Ok(document) => self.unknown_in(&document),
            // The reader of the document rejects the number.
            Err(_) => Ok(vec![]),
        }
    }

    /// The first unknown field whose name is close to that of a known one.
    pub fn misspelt_field(self, document: &Value) -> Result<Option<UnknownField>, Rejection> {
        Ok(self.unknown_fields(document)?.into_iter().find(|field| field.is_misspelt))
    }

    /// The same as [`Self::unknown_fields`] for plain JSON.
    pub fn unknown_in(self, document: &Json) -> Result<Vec<UnknownField>, Rejection> {
        let compiled = compile_catalogue(self.schema())?;
        let mut found = unknown_fields(&compiled.schema, document);
        if matches!(self, Self::Runbooks | Self::ChaosExperiments) {
            found.retain(|field| field.is_misspelt || !is_for_tool(document, &field.path));
        }
        Ok(found)
    }

    /// The pointers of the fields that a change sets although Meridian ignores them.
    pub fn new_ignored_fields(self, before: Option<&Value>, after: &Value) -> Vec<String> {
        let (Ok(compiled), Ok(after)) =
            (compile_catalogue(self.schema()), plain_json::from_value(after))
        else {
            return vec![];
        };
        let before = before.and_then(|it| plain_json::from_value(it).ok()).unwrap_or_default();
        let mut found = ignored_fields(&compiled.schema, &after);
        found.retain(|path| before.pointer(path) != after.pointer(path));
        found
    }

    /// Whether a document has only the name of ours, and none of its fields. Programs of tenants could use these names when
    /// Meridian did not read the documents yet.
    fn is_foreign(self, document: &Value) -> Result<bool, Rejection> {
        let is_new =
            matches!(self, Self::ServiceLevels | Self::PredictiveScaling | Self::CostAllocation);
        let Some(fields) = document.as_object().filter(|_| is_new) else {
            return Ok(false);
        };
        let unknown = self.unknown_fields(document)?;
        let own =
            unknown.iter().filter(|field| !field.is_misspelt && field.path.rfind('/') == Some(0));
        Ok(own.count() == fields.len())
    }

    /// The unknown fields that a change adds to a document.
    pub fn new_unknown_fields(
        self,
        before: Option<&Value>,
        after: &Value,
    ) -> Result<Vec<UnknownField>, Rejection> {
        let mut found = self.unknown_fields(after)?;
        if let Some(before) = before.filter(|_| !found.is_empty()) {
            // By name and not by place: an element that is added to a list moves the others.
            let known = self.unknown_fields(before)?;
            let known: BTreeSet<&str> = known.iter().map(|field| &*field.message).collect();
            found.retain(|field| !known.contains(&*field.message));
        }
        Ok(found)
    }
}

/// Whether a field is part of a step or experiment that a tool of the tenant receives completely. It may have more fields.
fn is_for_tool(document: &Json, path: &str) -> bool {
    let mut above = path;
    while let Some((parent, _)) = above.rsplit_once('/') {
        let object = document.pointer(parent);
        if object.is_some_and(|object| object.get("endpoint").is_some()) {
            return true;
        }
        above = parent;
    }
    false
}

/// The unknown fields that a change adds to an effective document, or else the problems of its reader. `name` is the one for people.
pub fn check(
    bound: &[BoundSchema],
    document: &Document,
    name: &str,
    target: &Target,
    before: Option<&Effective>,
    after: &Effective,
    exists: readers::Exists<'_>,
) -> Result<Vec<Violation>, Rejection> {
    let unknown = check_fields(bound, document, name, target, before, after)?;
    // A misspelt field is also a missing one for the reader.
    Ok(if unknown.is_empty() {
        readers::check(document, name, target, before, after, exists)
    } else {
        unknown
    })
}

fn check_fields(
    bound: &[BoundSchema],
    document: &Document,
    name: &str,
    target: &Target,
    before: Option<&Effective>,
    after: &Effective,
) -> Result<Vec<Violation>, Rejection> {
    let Some(purpose) = Purpose::of_name(document) else {
        return Ok(vec![]);
    };
    let schema = purpose.schema();
    if bound.iter().any(|it| it.compiled.name.strip_prefix(CATALOGUE) == Some(schema)) {
        return Ok(vec![]);
    }
    let before = before.map(|before| &*before.value);
    let found = purpose.new_unknown_fields(before, &after.value)?;
    if !found.is_empty() && purpose.is_foreign(&after.value)? {
        return Ok(vec![]);
    }
    let violations = found.into_iter().map(|field| Violation {
        document: name.to_owned(),
        target: target.to_string(),
        layer: origin(after, &field.path),
        path: field.path.into(),
        rule: format!("{} (schema {CATALOGUE}{schema})", field.message),
        value: String::new(),
    });
    Ok(violations.collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::format::Format;

    fn yaml(text: &str) -> Value {
        Format::Yaml.read(text.as_bytes()).unwrap()
    }

    #[test]
    fn documents_are_recognised_by_name_or_schema() {
        let named = |name| Purpose::of(&Document::new(name).unwrap(), &[]);
        assert_eq!(named("escalation"), Some(Purpose::Escalation));
        assert_eq!(named("alert-thresholds"), Some(Purpose::AlertRules));
        assert_eq!(named("canary"), None);

        let bound = |noun| Purpose::of_schema(&compile_catalogue(noun).unwrap());
        for noun in ["canary", "recovery-procedures", "chaos-experiments", "incident-response"] {
            assert_eq!(bound(noun).unwrap().schema(), noun);
        }
        assert_eq!(bound("retry"), None);
    }

    #[test]
    fn a_tool_of_the_tenant_can_have_fields_of_its_own() {
        for (step, unknown) in [
            ("{id: a, ticket: 7}", 1),
            ("{id: a, endpoint: operator, ticket: 7, cloud: {zone: a}}", 0),
            ("{id: a, endpoint: operator, onfailures: rollback}", 1),
        ] {
            let document = yaml(&format!("procedures: [{{id: b, steps: [{step}]}}]"));
            let found = Purpose::Runbooks.unknown_fields(&document).unwrap();
            assert_eq!(found.len(), unknown, "{step}: {found:?}");
        }
    }

    #[test]
    fn documents_of_programs_can_have_the_names_of_later_features() {
        for (purpose, text, is_foreign) in [
            (Purpose::ServiceLevels, "{gold: {uptime: 99.9}}", true),
            (Purpose::ServiceLevels, "{gold: {uptime: 99.9}, objectives: []}", false),
            (Purpose::ServiceLevels, "{gold: {uptime: 99.9}, objectivs: []}", false),
            (Purpose::CostAllocation, "{team: a}", true),
            (Purpose::Escalation, "{gold: 1}", false),
        ] {
            assert_eq!(purpose.is_foreign(&yaml(text)).unwrap(), is_foreign, "{text}");
        }
    }

    #[test]
    fn a_change_can_leave_unknown_fields_but_not_add_one() {
        let old = yaml("{steps: [{setWeight: 1, region: [eu]}], bakes: 1m}");
        let add = |after: &str, before: Option<&Value>| {
            let found = Purpose::RolloutPlan.new_unknown_fields(before, &yaml(after)).unwrap();
            found.iter().map(|field| field.path.to_string()).collect::<Vec<_>>()
        };
        let moved = "{steps: [{setWeight: 0}, {setWeight: 1, region: [eu]}], bakes: 2m}";
        assert_eq!(add(moved, Some(&old)), Vec::<String>::new());
        assert_eq!(add(moved, None), ["/bakes", "/steps/1/region"]);
        let more = "{steps: [{setWeight: 1, label: {a: b}}], bakes: 1m}";
        assert_eq!(add(more, Some(&old)), ["/steps/0/label"]);
    }
}
