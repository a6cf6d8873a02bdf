//! What the users of a flag get, judged by its definition. "Enabled" is the switch of a flag; "on" and "off" are variants.

use std::collections::BTreeSet;

use meridian_flags::definition::{FlagDefinition, Percent, RuleDefinition};

use super::listed;
use crate::format::json;
use crate::value::Value;

/// Stands for a variant that a definition does not name.
const UNNAMED: &str = "the program's default";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Served {
    /// The variant of all users.
    Everybody(String),
    /// Who gets something else than the rest, in words: `on for 25 %`.
    Some(String),
}

/// `None` if the value is no valid definition.
pub(super) fn definition(flag: &Value) -> Option<FlagDefinition> {
    serde_json::from_str(&json::write(flag)).ok()
}

/// The variant of a disabled flag.
pub(super) fn off_variant(flag: &FlagDefinition) -> &str {
    flag.off.as_ref().and_then(Option::as_deref).unwrap_or(UNNAMED)
}

impl Served {
    pub(super) fn of(flag: &FlagDefinition) -> Self {
        if !flag.is_on() {
            return Self::Everybody(off_variant(flag).into());
        }
        let mut rest = flag.default.as_ref().and_then(Option::as_deref).unwrap_or(UNNAMED);
        let mut others: BTreeSet<&str> =
            flag.users.values().flatten().map(String::as_str).collect();
        others.extend(flag.requires.iter().flatten().map(|_| off_variant(flag)));
        let (has_exceptions, mut limited) = (!others.is_empty(), vec![]);
        for rule in flag.rules.iter().filter(|rule| can_apply(rule)) {
            let variants = variants(flag, rule);
            if let ([only], true) = (variants.as_slice(), decides_for_all(rule)) {
                rest = only;
                break;
            }
            others.extend(variants);
            limited.push(rule);
            if decides_for_all(rule) {
                break;
            }
        }
        others.remove(rest);
        let names = listed(&Vec::from_iter(&others));
        match limited.as_slice() {
            _ if others.is_empty() => Self::Everybody(rest.into()),
            [RuleDefinition { condition: None, serve: Some(_), percent: Some(share), .. }]
                if !has_exceptions =>
            {
                Self::Some(format!("{names} for {} %", f64::from(share.thousandths) / 1000.0))
            }
            _ => Self::Some(format!("{names} for some users")),
        }
    }

    pub(super) fn words(&self) -> &str {
        let (Self::Everybody(words) | Self::Some(words)) = self;
        words
    }
}

fn can_apply(rule: &RuleDefinition) -> bool {
    rule.enabled != Some(false) && rule.percent.is_none_or(|share| share.thousandths > 0)
}

fn decides_for_all(rule: &RuleDefinition) -> bool {
    let is_limited = rule.condition.is_some() || rule.ramp.is_some() || rule.logic.is_some();
    !is_limited && rule.percent.is_none_or(|share| share == Percent::WHOLE)
}

/// The variants that a rule can serve.
fn variants<'f>(flag: &'f FlagDefinition, rule: &'f RuleDefinition) -> Vec<&'f str> {
    let found: BTreeSet<&str> = match (&rule.serve, &rule.split) {
        (Some(variant), _) => [variant.as_str()].into(),
        (None, Some(parts)) => {
            parts.iter().filter(|part| part.weight > 0).map(|part| part.name.as_str()).collect()
        }
        (None, None) => flag.variants.keys().map(String::as_str).collect(),
    };
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn everybody_gets_a_variant_only_if_nobody_can_get_another() {
        for (fields, expected) in [
            (r#""rules":[]"#, "off"),
            (r#""rules":[{"serve":"on","percent":100}]"#, "on"),
            (r#""rules":[{"serve":"on"}],"killed":true"#, "off"),
            (r#""rules":[{"serve":"on","percent":0},{"serve":"on","enabled":false}]"#, "off"),
            (r#""rules":[{"serve":"off"},{"serve":"on"}]"#, "off"),
            (r#""rules":[{"serve":"on","percent":2.5}]"#, "on for 2.5 %"),
            (r#""rules":[{"split":[["on",1],["off",0]]}]"#, "on"),
            (r#""rules":[{"split":[["on",1],["off",1]]}]"#, "on for some users"),
            (
                r#""rules":[{"serve":"off","if":{"segment":"s"}},{"serve":"on"}]"#,
                "off for some users",
            ),
            (
                r#""rules":[{"serve":"on"}],"requires":[{"flag":"f","variants":[]}]"#,
                "off for some users",
            ),
            (r#""users":{"ann":"on"}"#, "on for some users"),
        ] {
            let flag = format!(r#"{{"default":"off","off":"off",{fields}}}"#);
            assert_eq!(
                Served::of(&serde_json::from_str(&flag).unwrap()).words(),
                expected,
                "{fields}"
            );
        }
    }
}
