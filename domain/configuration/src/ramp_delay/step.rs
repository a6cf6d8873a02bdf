//! How a step of a ramp is recognised in another version of its layer, whatever its position and notation.
//!
//! A ramp can refer to a time in another document. So there, every time counts as a step.

use std::collections::BTreeSet;

use meridian_core::encoding;
use meridian_flags::definition::Timestamp;

use super::{elements, rules};
use crate::format::json;
use crate::name::Document;
use crate::pointer::Pointer;
use crate::value::Value;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step {
    /// The path of the leaf that contains it, such as the rules of a flag.
    pub leaf: Box<str>,
    /// In seconds since 1970-01-01T00:00:00Z.
    pub at_s: u64,
    /// The name of the rule, and the share. Both are empty in other documents.
    rule: Box<str>,
    percent: Box<str>,
}

encoding! {
    struct Step { leaf, at_s, rule, percent }
}

impl Step {
    /// The steps whose times are in the content of a layer.
    pub(crate) fn all(document: &Document, content: &Value) -> BTreeSet<Self> {
        let mut found = BTreeSet::new();
        if document.as_str() == meridian_flags::DOCUMENT {
            for (flag, _, rule) in rules(content) {
                let steps = elements(rule, "ramp").iter();
                found.extend(steps.filter_map(|step| Self::of_rule(flag, rule, step)));
            }
            return found;
        }

        for (leaf, value) in content.leaves() {
            let mut open = vec![value];
            while let Some(value) = open.pop() {
                match value {
                    Value::List(list) => open.extend(list),
                    Value::Object(object) => open.extend(object.iter().map(|(_, member)| member)),
                    _ => found.extend(Self::of_time(&leaf, value)),
                }
            }
        }
        found
    }

    /// The step that has its time at this path of a layer's content.
    pub(super) fn at(document: &Document, content: &Value, time: &Pointer) -> Option<Self> {
        let above = |depth| content.at(&time.first_steps(depth));
        if document.as_str() == meridian_flags::DOCUMENT {
            let [_flags, flag, _rules, _rule, _ramp, _step, _at] = time.steps() else {
                return None;
            };
            return Self::of_rule(flag, above(4)?, above(6)?);
        }
        let depth = (0..=time.steps().len()).find(|it| above(*it).is_some_and(Value::is_leaf))?;
        Self::of_time(&time.first_steps(depth), content.at(time)?)
    }

    fn of_rule(flag: &str, rule: &Value, step: &Value) -> Option<Self> {
        let leaf = Pointer::root().child("flags").child(flag).child("rules");
        let percent = json::write(step.step("percent")?);
        Some(Self {
            rule: rule.step("name").map(json::write).unwrap_or_default().into(),
            percent: percent.parse::<f64>().map_or(percent, |number| number.to_string()).into(),
            ..Self::of_time(&leaf, step.step("at")?)?
        })
    }

    fn of_time(leaf: &Pointer, time: &Value) -> Option<Self> {
        let Value::Text(text) = time else { return None };
        let at_s = text.parse::<Timestamp>().ok()?.unix_s.try_into().ok()?;
        Some(Self { leaf: leaf.to_string().into(), at_s, rule: "".into(), percent: "".into() })
    }
}
