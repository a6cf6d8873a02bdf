//! What the controls know about a tenant and its cluster: plain data at one revision.
//!
//! A fact that the cluster does not have is `None`, and the control that needs it asks a person. Names, numbers and days are facts; values
//! are not.

mod access;
mod content;
mod history;
mod outside;
mod secrets;
mod trail;

pub use self::access::*;
pub use self::content::*;
pub use self::history::*;
pub use self::outside::*;
pub use self::secrets::*;
pub use self::trail::*;

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::revision::Revision;

use crate::day::{Day, Period};
use crate::record::{AttestationKey, Records};
use crate::scope::Scope;
use crate::span::Spans;
use crate::tag::Tag;

/// All facts about a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The day for which ages are calculated.
    pub today: Day,
    /// The days that the report is about.
    pub period: Period,
    pub revision: Revision,
    /// The tags of the tenant.
    pub tags: BTreeSet<Tag>,
    pub scope: Scope,
    /// The environments, ordered by name.
    pub environments: Vec<Environment>,
    /// What the tenant stores that must not be stored.
    pub content: Content,
    pub history: History,
    pub access: Access,
    pub secrets: Vec<Secret>,
    /// The keys of the tenant; none if it has no secrets.
    pub keys: Option<Vec<DataKey>>,
    /// Whether administrators of the cluster cannot delete the tenant.
    pub is_protected: bool,
    pub records: Records,
    /// Why some of the attestations do not count.
    pub void_attestations: BTreeMap<AttestationKey, Box<str>>,
    /// What the continuous evaluation has recorded, by control.
    pub spans: BTreeMap<u8, Spans>,
    /// Facts that the rows of the tenant do not have.
    pub outside: Outside,
}

/// An environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    pub name: Box<str>,
    /// Its own and inherited tags, with the revision at which they were set.
    pub tags: BTreeMap<Tag, Revision>,
    /// The number of approvals that a change needs, also because of its parents.
    pub approvals: u32,
    /// The environments from which it inherits.
    pub parents: Vec<Box<str>>,
    /// If it has tags, the secrets that it gets, as indexes of [`Facts::secrets`].
    pub secrets: Vec<usize>,
    /// Layers whose last change is not in the history.
    pub unrecorded: Vec<Box<str>>,
    /// If it has personal data, the applications that get documents or secrets here.
    pub applications: BTreeSet<Box<str>>,
    /// The applications with a complete record of processing, and what the others lack.
    pub processing: BTreeMap<Box<str>, Vec<Box<str>>>,
}

impl Facts {
    /// The environments with a tag.
    pub fn tagged(&self, tag: Tag) -> impl Iterator<Item = &Environment> {
        self.environments.iter().filter(move |environment| environment.tags.contains_key(&tag))
    }

    /// Why changes of an environment can be missing, apart from the times without one of the tags.
    pub fn missing_changes(&self, environment: &str, tags: &[Tag]) -> Vec<String> {
        let tagged = self.scope.first(environment, tags);
        let mut gaps =
            tagged.map(|tagged| self.history.gaps(tagged, self.period)).unwrap_or_default();
        gaps.extend(self.outside.trail.as_ref().and_then(Trail::restore));
        gaps
    }

    /// The revision of the first tag whose controls search content; none if there is no such tag.
    pub fn searched_since(&self) -> Option<Revision> {
        let tags = self.environments.iter().flat_map(|environment| &environment.tags);
        tags.filter(|(tag, _)| **tag != Tag::FinancialReporting).map(|(_, since)| *since).min()
    }

    /// The secrets that an environment gets.
    pub fn secrets_of<'f>(
        &'f self,
        environment: &'f Environment,
    ) -> impl Iterator<Item = &'f Secret> {
        environment.secrets.iter().filter_map(|index| self.secrets.get(*index))
    }
}
