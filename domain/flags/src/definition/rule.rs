//! The definition of a rule: a condition, the share of units it applies to, and what it serves.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use super::{Condition, Part, Timestamp, present};
use crate::context::TARGETING_KEY;
use crate::hashing::Hashing;

/// A rule, complete or as a change of the rule with the same name in a lower layer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct RuleDefinition {
    /// Unique in the flag.
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// A disabled rule is skipped. The default is `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Without a condition, the rule applies to every context.
    #[serde(rename = "if", skip_serializing_if = "Option::is_none")]
    pub condition: Option<Condition>,

    /// The share of units to which the rule applies. A unit that is included stays included if the share grows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<Percent>,
    /// A share that changes over time; zero before the first step. Excludes `percent`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ramp: Option<Vec<RampStep>>,
    /// The attribute that identifies a unit. The default is the targeting key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Text that is hashed with the unit. The default is the name of the flag. Rules with the same seed include the same
    /// units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<String>,

    /// One variant for all. Excludes `split` and `logic`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serve: Option<String>,
    /// Variants with weights. A variant can occur several times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub split: Option<Vec<Part>>,
    /// A JSON logic expression in flagd's dialect whose result is the name of a variant, or `null` for the default one.
    #[serde(deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logic: Option<Value>,
}

/// Whether a name has the form `rule-NUMBER`. The console and imports give such names to rules that
/// nobody has named, because every rule needs an identifier.
pub fn is_generated_rule_name(name: &str) -> bool {
    name.strip_prefix("rule-").is_some_and(|number| {
        !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit())
    })
}

impl RuleDefinition {
    pub(crate) fn is_enabled(&self) -> bool {
        self.enabled.unwrap_or(true)
    }

    /// The attribute that identifies a unit.
    pub(crate) fn unit_attribute(&self) -> &str {
        self.by.as_deref().unwrap_or(TARGETING_KEY)
    }

    /// The seed of the split.
    pub(crate) fn split_seed<'r>(&'r self, flag: &'r str) -> &'r str {
        self.seed.as_deref().unwrap_or(flag)
    }

    /// The seed for the share of units to which the rule applies. It differs from that of the split: otherwise, the
    /// included units would all get the first variants. The rules of other systems have the same seed for both: Unleash
    /// hashes differently for both, and GrowthBook's rules have only one of them.
    pub(crate) fn exposure_seed(&self, flag: &str, hashing: Hashing) -> String {
        let seed = self.split_seed(flag);
        match hashing {
            Hashing::Unleash => seed.to_owned(),
            Hashing::GrowthBookV1 | Hashing::GrowthBookV2 if self.split.is_none() => {
                seed.to_owned()
            }
            _ => format!("{seed}/exposure/"),
        }
    }

    /// The seed and the parts of a split that gives the same units the variant of this rule as its present share does. `rest` is the
    /// variant of all others. None if there is no such split: the rule has none or several variants, or its hash function
    /// distinguishes shares from splits.
    pub fn share_as_split(
        &self,
        flag: &str,
        hashing: Hashing,
        rest: &str,
        now_s: i64,
    ) -> Option<(String, Vec<Part>)> {
        let included = self.serve.clone()?;
        let share = match (&self.percent, &self.ramp) {
            (Some(percent), _) => percent.thousandths,
            (None, Some(steps)) => {
                let begun = steps.iter().rev().find(|step| step.at.unix_s <= now_s);
                begun.map_or(0, |step| step.percent.thousandths)
            }
            (None, None) => return None,
        };
        if hashing == Hashing::Unleash || self.split.is_some() {
            return None;
        }
        let whole = Percent::WHOLE.thousandths;
        let parts = [(included, share), (rest.to_owned(), whole.saturating_sub(share))];
        Some((self.exposure_seed(flag, hashing), parts.map(Part::from).into()))
    }

    /// Whether the result depends on the hash of a unit.
    pub(crate) fn hashes_units(&self) -> bool {
        self.split.is_some() || self.percent.is_some() || self.ramp.is_some()
    }
}

/// From this time on, the rule applies to this share of the units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RampStep {
    pub at: Timestamp,
    pub percent: Percent,
}

/// A percentage with up to three decimals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "Number")]
pub struct Percent {
    /// In thousandths of a percent: 0 to 100,000.
    pub thousandths: u32,
}

impl Percent {
    pub const WHOLE: Self = Self { thousandths: 100_000 };
}

impl TryFrom<f64> for Percent {
    type Error = &'static str;

    fn try_from(percent: f64) -> Result<Self, Self::Error> {
        let thousandths = (percent * 1_000.0).round();
        if !(0.0..=100_000.0).contains(&thousandths) {
            return Err("a percentage is a number from 0 to 100");
        }
        if (thousandths / 1_000.0 - percent).abs() > 1e-9 {
            return Err("a percentage has at most three decimals");
        }
        Ok(Self { thousandths: thousandths as u32 })
    }
}

impl From<Percent> for Number {
    fn from(percent: Percent) -> Self {
        let whole = Self::from(percent.thousandths / 1_000);
        if percent.thousandths.is_multiple_of(1_000) {
            return whole;
        }
        Self::from_f64(f64::from(percent.thousandths) / 1_000.0).unwrap_or(whole)
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} %", Number::from(*self))
    }
}
