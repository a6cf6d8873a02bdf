//! Everything about a flag except its rules and its switch.

use meridian_flags::definition::{FlagDefinition, Requirement};
use serde_json::Value;

use crate::rejection::FlagRejection;
use crate::typed::{assignment, json_or_text};

/// The fields to change, as they were typed. Others stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlagFields {
    /// `NAME=VALUE`, with the value as JSON or text.
    pub variants: Vec<String>,
    /// A variant, or `none`.
    pub default: Option<String>,
    /// A variant, or `none`.
    pub off: Option<String>,
    /// An empty text removes it.
    pub description: Option<String>,
    /// An empty text removes it.
    pub owner: Option<String>,
    pub expires: Option<String>,
    pub remove_variants: Vec<String>,
    /// `KEY=VARIANT`
    pub assign: Vec<String>,
    pub unassign: Vec<String>,
    /// `FLAG=VARIANT,..`
    pub require: Vec<String>,
    pub remove_requirements: Vec<String>,
}

/// The name of a variant, or none for the text `none`.
fn optional(name: &str) -> Option<String> {
    (name != "none").then(|| name.to_owned())
}

impl FlagFields {
    /// Fills a new flag. Without variants, it has `on` and `off`.
    pub(crate) fn create(&self, flag: &mut FlagDefinition) -> Result<(), FlagRejection> {
        if self.variants.is_empty() {
            let variants = [("on", true), ("off", false)];
            let variants = variants.map(|(name, value)| (name.to_owned(), Value::Bool(value)));
            flag.variants.extend(variants);
        }
        self.apply(flag)?;
        // Nobody gets something new without a rule.
        let usual = match self.variants.first() {
            None => Some("off".to_owned()),
            Some(first) => first.split_once('=').map(|(name, _)| name.to_owned()),
        };
        let default = flag.default.get_or_insert(usual).clone();
        flag.off.get_or_insert(default);
        Ok(())
    }

    pub(crate) fn apply(&self, flag: &mut FlagDefinition) -> Result<(), FlagRejection> {
        for variant in &self.variants {
            let (name, value) = assignment(variant, "a variant")?;
            flag.variants.insert(name.to_owned(), json_or_text(value));
        }
        for name in &self.remove_variants {
            flag.variants.remove(name);
        }
        for (new, field) in [(&self.default, &mut flag.default), (&self.off, &mut flag.off)] {
            if let Some(name) = new {
                *field = Some(optional(name));
            }
        }
        let texts = [(&self.description, &mut flag.description), (&self.owner, &mut flag.owner)];
        for (new, field) in texts {
            if let Some(text) = new {
                *field = Some(text.clone()).filter(|text| !text.is_empty());
            }
        }
        if let Some(day) = &self.expires {
            flag.expires = Some(day.parse().map_err(|why: String| FlagRejection::input(why))?);
        }
        for user in &self.assign {
            let (key, variant) = assignment(user, "a user with a variant")?;
            flag.users.insert(key.to_owned(), Some(variant.to_owned()));
        }
        for key in &self.unassign {
            flag.users.remove(key);
        }
        let mut requires = flag.requires.take().unwrap_or_default();
        requires.retain(|held| !self.remove_requirements.contains(&held.flag));
        for requirement in &self.require {
            let (name, variants) = assignment(requirement, "a flag with variants")?;
            requires.retain(|held| held.flag != name);
            requires.push(Requirement {
                flag: name.to_owned(),
                variants: variants.split(',').map(|variant| variant.trim().to_owned()).collect(),
            });
        }
        flag.requires = Some(requires).filter(|requires| !requires.is_empty());
        Ok(())
    }

    /// The number of entries in all lists.
    pub(crate) fn entries(&self) -> usize {
        let lists = [
            &self.variants,
            &self.remove_variants,
            &self.assign,
            &self.unassign,
            &self.require,
            &self.remove_requirements,
        ];
        lists.into_iter().map(Vec::len).sum()
    }
}
