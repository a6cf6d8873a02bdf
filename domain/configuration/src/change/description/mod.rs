//! The one description of what a write does. Plans, answers of writes, the history, messages and reports all show it.
//!
//! ```text
//!   changed rows --.                         .--> statements   "flag shop/pay: on → off in prod (disabled)"
//!                  +--> [`Selection`] -------+
//!   their impact --'    what a reader sees   '--> hints        "shop/setings is new; did you mean settings, which exists?"
//! ```
//!
//! | module | content |
//! |---|---|
//! | `detail` | how much a reader may learn |
//! | `selection` | the parts for one reader; one statement for all environments in which the same happens |
//! | `rows` | every kind of row |
//! | `values` | documents and their values |
//! | `flags`, `served` | flags, rules and segments; what users get |
//! | `sentence` | one sentence for an edit of a flag and its result |
//! | `access` | who can read more or less |
//! | `hints` | likely mistakes |
//! | `pinned_flags` | what programs on a label get when a stop is lifted |
//! | `replacements` | edits that replace or hide more than their author may know |
//! | `schemas` | keywords that check nothing |
//! | `terraform` | changes that Terraform's state still includes |
//! | `rollbacks` | what still differs for readers after a rollback or a revert |
//! | `rollouts` | the rollouts that outlast a rollback or a swap |
//! | `labels` | the secrets that pinned programs lack |
//! | `variables` | the environment variables that a write breaks |
//! | `touches` | the values that a write touches, for the hints about pending work |
//! | `freezes`, `frozen_ramps` | scheduled changes and steps of ramps whose time lies within a freeze window |
//! | `schedules` | what scheduled changes do to one another's values |
//! | `stops` | the flags that stay stopped |
//! | `limited_stops` | stops that miss an environment, are not recorded, or need a further role |
//! | `swaps` | what a tenant loses or gets back in a swap |
//! | [`plan_notes`] | where an edit does not arrive, and what becomes empty |
//! | [`diff`], [`diff_lines`], `rule_words` | the comparison of two values, and how people read it |
//! | [`sensitive`] | the values that no description contains |
//!
//! A description is derived when it is read, and is never stored. It is short: the complete differences are beside it.
//!
//! Deliberately absent: values of secrets, [sensitive values](self::sensitive), and free texts of settings, such as the reason of a freeze.

mod access;
mod detail;
pub mod diff;
pub mod diff_lines;
mod flags;
mod freezes;
mod frozen_ramps;
mod hints;
mod labels;
mod limited_stops;
mod pinned_flags;
pub mod plan_notes;
mod replacements;
mod rollbacks;
mod rows;
pub(super) mod rule_words;
mod schedules;
mod schemas;
mod selection;
pub mod sensitive;
mod sentence;
mod served;
mod stops;
mod terraform;
mod touches;
mod values;
mod variables;

pub(crate) mod rollouts;
pub(crate) mod swaps;

use meridian_core::text::counted;

pub use self::access::AccessFact;
pub use self::detail::Detail;
pub use self::schedules::of_withdrawn;
pub use self::selection::Selection;
pub use self::served::still_off;
pub use self::terraform::of_abandoned;

use crate::change::impact::touched::Touched;
use crate::name::{Application, Environment};

/// The maximum number of statements of a description.
const STATEMENTS_MAX: usize = 100;
/// The maximum number of names in a sentence.
const NAMED_MAX: usize = 8;

/// What a write changes, where and for whom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EffectDescription {
    /// Settings are first, so that no limit cuts off a change of protection. Secrets, flags and values follow.
    pub statements: Vec<Statement>,
    pub hints: Vec<Hint>,
    /// The number of documents, secrets and settings that have further statements.
    pub omitted: usize,
    /// Whether the write also changes something that the reader may not see.
    pub has_hidden: bool,
    /// For the hints about pending work, which this crate does not know. Set together with `hints`.
    pub touched: Touched,
}

impl EffectDescription {
    /// Up to `limit` sentences, one for each edit, and one about the rest.
    pub fn sentences(&self, limit: usize) -> Vec<String> {
        let all = self.statements.iter().filter(|statement| statement.fact.role == Role::Main);
        let first = all.clone().take(limit).map(|statement| statement.text.clone());
        let more = all.count().saturating_sub(limit) + self.omitted;
        let bound = if self.omitted > 0 { "at least " } else { "" };
        first.chain((more > 0).then(|| format!("and {bound}{more} more"))).collect()
    }
}

/// A fact, with the places where it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    pub fact: Fact,
    pub environments: Vec<Environment>,
    /// The region and labels to which it is limited, or the place of a layer; usually empty.
    pub scope: String,
    /// The complete sentence.
    pub text: String,
}

/// What happens to one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    pub subject: Subject,
    pub action: Action,
    pub application: Option<Application>,
    pub name: String,
    /// A JSON pointer, a rule or a property; empty for the whole object.
    pub part: String,
    /// The states for people. Empty if there is none, it is long or sensitive, or the reader may not see it.
    pub before: String,
    pub after: String,
    /// The number in `before`, if a secret gets another version of its own.
    pub version_before: Option<u32>,
    pub role: Role,
    /// The sentence before and after its places.
    head: String,
    tail: String,
}

impl Fact {
    fn about(subject: Subject, application: Option<&Application>, name: &str) -> Self {
        let (application, name) = (application.cloned(), name.to_owned());
        let [part, before, after, head, tail] = Default::default();
        Self {
            subject,
            action: Action::Changed,
            application,
            name,
            part,
            before,
            after,
            version_before: None,
            role: Role::Main,
            head,
            tail,
        }
    }

    /// The name as commands accept it: `shop/pay`.
    fn full_name(&self) -> String {
        format!("{}/{}", self.application.as_ref().map_or("*", Application::as_str), self.name)
    }

    fn of_part(&self, part: &str) -> Self {
        Self { part: part.to_owned(), ..self.clone() }
    }

    /// The fact about a whole object, which `label` names.
    fn whole(&self, label: &str, action: Action) -> Self {
        let head = match action {
            Action::Created => format!("new {label}"),
            _ => format!("{label} {}", action.name()),
        };
        Self { action, head, ..self.clone() }
    }

    /// The fact about a value, which `label` names. `None`: there is no value. Empty: it is not shown.
    fn transition(&self, label: &str, [before, after]: [Option<String>; 2]) -> Self {
        let action = Action::between(before.as_ref(), after.as_ref());
        let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
        let (what, tail) = match action {
            Action::Created if after.is_empty() => ("added".into(), String::new()),
            Action::Created => (format!("{after} (new)"), String::new()),
            Action::Deleted if before.is_empty() => ("removed".into(), String::new()),
            Action::Deleted => ("removed".into(), format!(" (was {before})")),
            _ if before.is_empty() || after.is_empty() => ("changed".into(), String::new()),
            _ => (format!("{before} → {after}"), String::new()),
        };
        Self { action, before, after, head: format!("{label} {what}"), tail, ..self.clone() }
    }
}

/// Something that the author of a write may not expect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hint {
    pub kind: HintKind,
    pub text: String,
    /// A command that does what the author probably wants; it may be empty.
    pub command: String,
}

/// Defines enumerations with the names that the API has for their values.
macro_rules! named {
    ($($name:ident { $($variant:ident = $text:literal,)* })*) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($variant,)*
        }

        impl $name {
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }
        }
    )*};
}

named! {
    Subject {
        Value = "value",
        Document = "document",
        Flag = "flag",
        Rule = "rule",
        Rollout = "rollout",
        Segment = "segment",
        Users = "users",
        Secret = "secret",
        Access = "access",
        Application = "application",
        Environment = "environment",
        Protection = "protection",
        Freeze = "freeze",
        Schema = "schema",
        Binding = "binding",
        Label = "label",
        Setting = "setting",
        Nothing = "nothing",
    }
    Action {
        Created = "created",
        Changed = "changed",
        Deleted = "deleted",
        Enabled = "enabled",
        Disabled = "disabled",
        Unchanged = "unchanged",
    }
    Role {
        Main = "",
        Example = "example",
        Repetition = "repetition",
    }
    HintKind {
        SimilarName = "similar-name",
        DottedName = "dotted-name",
        UnknownApplication = "unknown-application",
        OtherType = "other-type",
        RemovedParent = "removed-parent",
        Anchor = "anchor",
        EmptyContent = "empty-content",
        TextOverValues = "text-over-values",
        FixedText = "fixed-text",
        HiddenRules = "hidden-rules",
        SpoiledExperiment = "spoiled-experiment",
        UncheckedKeywords = "unchecked-keywords",
        TerraformState = "terraform-state",
        SecretsStay = "secrets-stay",
        StillDiffers = "still-differs",
        RolloutContinues = "rollout-continues",
        PinnedPrograms = "pinned-programs",
        StillOff = "still-off",
        StillDisabled = "still-off",
        Stopped = "stopped",
        IdleRule = "idle-rule",
        PartialExclusion = "partial-exclusion",
        StaysOn = "stays-on",
        OwnSwitch = "own-switch",
        LockedOut = "locked-out",
        UnknownReaders = "unknown-readers",
        Variable = "variable",
        Scheduled = "scheduled",
        PendingWork = "pending-work",
        SwapAgreement = "swap-agreement",
        NotCompared = "not-compared",
        SwitchedOn = "switched-on",
        FewerApprovals = "fewer-approvals",
        OtherValidation = "other-validation",
        SecretReturns = "secret-returns",
        SwapRefused = "swap-refused",
        Unfinished = "unfinished",
        Note = "note",
    }
}

impl Action {
    fn between<T>(before: Option<&T>, after: Option<&T>) -> Self {
        match (before, after) {
            (None, Some(_)) => Self::Created,
            (Some(_), None) => Self::Deleted,
            _ => Self::Changed,
        }
    }
}

/// The first names, and the number of the others.
fn listed(names: &[impl ToString]) -> String {
    let first: Vec<String> = names.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
