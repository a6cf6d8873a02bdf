//! Reading definitions of other systems, with the same variant for each user.
//!
//! ```text
//!   text --> Source --> Draft --compile--> Import { definitions, notes }
//!                         |       |
//!                         '-------'--> flags that can not be converted exactly are left out and listed
//! ```
//!
//! A flag is converted completely or not at all: a rule that is missing would give its users another variant. Each flag
//! stores the algorithm with which the other system assigns users ([`Hashing`]). What definitions cannot express in a
//! rule, such as experiments that cover only a part of the users, becomes a group with slots.
//!
//! Attributes that identify a user there (`userId`, `key`, `id`) are the targeting key here.

mod condition;
mod draft;
mod growthbook;
mod launchdarkly;
pub mod layer;
mod unleash;

use std::str::FromStr;

use serde_json::{Map, Value};

use self::draft::Draft;
use meridian_flags::definition::Definitions;
use meridian_flags::flagd;
pub use meridian_flags::flagd::Import;
use meridian_flags::hashing::Hashing;
use meridian_flags::problem::Problem;
use meridian_flags::source;

/// A system whose definitions can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Flagd,
    /// The answer of `/api/client/features`, or an export.
    Unleash,
    /// The file data source of the SDKs, the answer of `/sdk/latest-all`, or flags or segments from the REST API.
    LaunchDarkly,
    /// The answer of `/api/features/KEY`.
    GrowthBook,
}

impl Source {
    pub const ALL: [Self; 4] = [Self::Flagd, Self::Unleash, Self::LaunchDarkly, Self::GrowthBook];

    pub fn name(self) -> &'static str {
        match self {
            Self::Flagd => "flagd",
            Self::Unleash => "unleash",
            Self::LaunchDarkly => "launchdarkly",
            Self::GrowthBook => "growthbook",
        }
    }

    /// The system that writes definitions of this form.
    fn of(document: &Map<String, Value>) -> Self {
        match (document.get("features"), document.get("flags")) {
            (Some(Value::Array(_)), _) => Self::Unleash,
            (Some(_), None) => Self::GrowthBook,
            (None, None) if launchdarkly::is_rest(document) || document.contains_key("data") => {
                Self::LaunchDarkly
            }
            (_, Some(Value::Object(flags))) if flags.values().any(launchdarkly::is_flag) => {
                Self::LaunchDarkly
            }
            _ if document.contains_key("flagValues") => Self::LaunchDarkly,
            _ => Self::Flagd,
        }
    }
}

impl FromStr for Source {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|source| source.name() == name);
        found.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("`{name}` is not one of {names}")
        })
    }
}

/// Information that the definitions do not contain.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// None: from the form of the definitions.
    pub source: Option<Source>,
    /// The algorithm of the programs that evaluate flagd's definitions at present.
    pub fractional: Hashing,
    /// The environment, for flags from LaunchDarkly's REST API. They contain all of them.
    pub environment: Option<String>,
    /// The definitions of the target, to which a page of the REST API can refer.
    pub existing: Definitions,
}

/// Reads definitions.
pub fn read(text: &str, options: &Options) -> Result<Import, Problem> {
    let mut import = convert(text, options)?;
    for (name, flag) in &import.definitions.flags {
        for (variant, _) in flag.variants.iter().filter(|(_, value)| has_null(value)) {
            let message = format!(
                "flag `{name}` differs: programs get its variant `{variant}` without the members that are null"
            );
            import.notes.push(|| Problem { pointer: String::new(), position: None, message });
        }
    }
    Ok(import)
}

/// Whether a member is `null`, which in a layer removes a value instead of being one.
fn has_null(value: &Value) -> bool {
    value.as_object().is_some_and(|members| members.values().any(|it| it.is_null() || has_null(it)))
}

fn convert(text: &str, options: &Options) -> Result<Import, Problem> {
    if text.trim_start().starts_with('[') {
        let message = "this is a list, as Flagsmith writes it; only files of flagd, Unleash, \
                       LaunchDarkly and GrowthBook can be converted";
        return Err(Problem { pointer: String::new(), position: None, message: message.into() });
    }
    let document: Map<String, Value> = source::read(text, text, "")?;
    let source = options.source.unwrap_or_else(|| Source::of(&document));
    let mut draft = Draft::new(&options.existing);
    match source {
        Source::Flagd => return flagd::read(text, options.fractional),
        Source::Unleash => unleash::read(&document, &mut draft),
        Source::LaunchDarkly => {
            launchdarkly::read(&document, options.environment.as_deref(), &mut draft);
        }
        Source::GrowthBook => growthbook::read(&document, &mut draft),
    }
    Ok(draft.finish(text))
}

#[cfg(test)]
mod tests;
