//! Validation of feature flags. One invalid definition would disable all flags of the document.
//!
//! A document that was invalid before the change is not checked, so that it can be repaired step by step. Neither is one that
//! already has other content than definitions. Numbers that cannot be distinguished from others are only rejected if they are new,
//! because earlier versions accepted them.

use std::sync::Arc;

use meridian_core::level;
use meridian_flags::definition::{PARTS, WITHHELD};
use meridian_flags::problem::Location;
use meridian_flags::{DOCUMENT, Definitions, FlagSet, Problems};

use crate::format::json;
use crate::layer::Target;
use crate::name::Document;
use crate::rejection::Violation;
use crate::resolve::Effective;
use crate::value::Value;

/// Checks the definitions of a change. Most environments have the same ones, so that the last valid value is remembered.
#[derive(Debug, Default)]
pub struct FlagCheck {
    valid: Option<Arc<Value>>,
    /// Whether some members would reject definitions with the newest tests.
    has_older_members: bool,
}

impl FlagCheck {
    /// The check for a cluster with this level.
    pub fn at_level(level: u32) -> Self {
        Self { valid: None, has_older_members: level < level::CONVERTING_FLAG_TESTS }
    }

    fn check_level(&self, definitions: &Definitions) -> Result<(), Problems> {
        if !self.has_older_members || !definitions.has_recent_test() {
            return Ok(());
        }
        let mut problems = Problems::default();
        let message = "the tests `some`, `asNumber`, `earlierThan` and `laterThan` need version 0.2.0 on all members; finish the \
            upgrade first";
        problems.add(&Location::ROOT, message);
        Err(problems)
    }

    pub fn check(
        &mut self,
        document: &Document,
        name: &str,
        target: &Target,
        before: Option<&Effective>,
        after: &Effective,
    ) -> Vec<Violation> {
        if document.as_str() != DOCUMENT || self.valid.as_ref() == Some(&after.value) {
            return vec![];
        }
        if before.is_some_and(|before| only_switches_off(&before.value, &after.value)) {
            return vec![];
        }

        let checked = compile(&after.value).and_then(|definitions| {
            self.check_level(&definitions)?;
            definitions.check_numbers(|| compile(&before?.value).ok())
        });
        let Err(problems) = checked else {
            self.valid = Some(Arc::clone(&after.value));
            return vec![];
        };
        if let Some(before) = before {
            let was_other = is_other_content(&before.value);
            let stays_other = was_other && is_other_content(&after.value);
            if stays_other || (!was_other && compile(&before.value).is_err()) {
                return vec![];
            }
        }
        let violations = problems.iter().map(|problem| Violation {
            document: name.to_owned(),
            target: target.to_string(),
            path: problem.pointer.clone(),
            layer: String::new(),
            rule: problem.message.clone(),
            value: String::new(),
        });
        violations.collect()
    }
}

/// Whether the only differences are existing flags that are disabled. That makes no definitions invalid.
fn only_switches_off(before: &Value, after: &Value) -> bool {
    fn all_differences(
        sides: [Option<&Value>; 2],
        holds: impl Fn(&str, [Option<&Value>; 2]) -> bool,
    ) -> bool {
        let [Some(Value::Object(old)), Some(Value::Object(new))] = sides else { return false };
        old.zip(new).all(|(name, [old, new])| old == new || holds(name, [old, new]))
    }

    let is_off = |field: &str, [_, new]: [Option<&Value>; 2]| {
        matches!(
            (field, new),
            ("enabled", Some(Value::Bool(false))) | ("killed", Some(Value::Bool(true)))
        )
    };
    all_differences([Some(before), Some(after)], |section, flags| {
        section == "flags" && all_differences(flags, |_, fields| all_differences(fields, is_off))
    })
}

fn compile(value: &Value) -> Result<Definitions, Problems> {
    if matches!(value, Value::Null) {
        return Ok(Definitions::default());
    }
    let definitions = Definitions::parse(&json::write(value))?;
    if !definitions.withheld.is_empty() {
        let mut problems = Problems::default();
        let message = "members add this field for programs without a permission; remove it";
        problems.add(&Location::ROOT.member(WITHHELD), message);
        return Err(problems);
    }
    FlagSet::compile(&definitions)?;
    Ok(definitions)
}

/// Whether the value has content and no part of definitions.
pub fn is_other_content(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Object(members) => {
            !members.is_empty() && !PARTS.iter().any(|part| members.get(part).is_some())
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn effective(definitions: &str) -> Effective {
        let value = Arc::new(json::read(definitions.as_bytes()).unwrap());
        Effective {
            template: Arc::clone(&value),
            value,
            secrets: None,
            layers: Arc::from([]),
            strategies: Arc::default(),
            revision: 1,
        }
    }

    #[test]
    fn tests_that_older_members_reject_need_their_level() {
        let after =
            effective(r#"{"segments":{"s":{"if":{"attribute":"g","some":{"equals":"a"}}}}}"#);
        let (document, target) = (Document::new(DOCUMENT).unwrap(), Target::default());
        for (level, count) in [(level::VERSION_0_1_1, 1), (level::NEWEST, 0)] {
            let found =
                FlagCheck::at_level(level).check(&document, "a/flags", &target, None, &after);
            assert_eq!(found.len(), count, "{level}");
        }
    }

    #[test]
    fn only_new_numbers_above_the_limit_are_rejected() {
        let flags = |number: &str, variant: &str| {
            let flags = r#"{"flags":{"f":{"variants":{"on":VARIANT},"rules":
                [{"name":"a","serve":"on","if":{"attribute":"id","equals":NUMBER}}]}}}"#;
            effective(&flags.replace("NUMBER", number).replace("VARIANT", variant))
        };
        let (document, target) = (Document::new(DOCUMENT).unwrap(), Target::default());
        let found = |before: Option<&Effective>, after: &Effective| {
            FlagCheck::default().check(&document, "shop/flags", &target, before, after)
        };
        let (small, large) = (flags("7", "1"), flags("1234567890123456789", "1"));
        for before in [None, Some(&small)] {
            let violations = found(before, &large);
            let paths: Vec<&str> = violations.iter().map(|violation| &*violation.path).collect();
            assert_eq!(paths, ["/flags/f/rules/0/if/equals"]);
        }
        let other_variant = flags("1234567890123456789", "2");
        assert!(found(Some(&large), &other_variant).is_empty(), "stored by an earlier version");
    }
}
