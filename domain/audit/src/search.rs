//! Search filters for audit records. All conditions that are set must match.

use bytes::Bytes;
use meridian_core::actor::Actor;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;

use crate::record::{AuditAction, Outcome, Record};

/// The conditions of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The credential or its holder, as `kind:name`, or a display name; a trailing `*` matches any suffix.
    pub actor: Option<Box<str>>,
    /// The action or the verb.
    pub action: Option<ActionOrVerb>,
    /// The prefix of an affected key. For records with many keys, only the listed ones are searched.
    pub key_prefix: Bytes,
    /// The outcome.
    pub outcome: Option<OutcomeKind>,
    /// The start time, inclusive, in milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// The end time, exclusive, in milliseconds since the Unix epoch; zero: no end.
    pub until_ms: u64,
    /// The lowest revision.
    pub min_revision: Revision,
    /// The highest revision, inclusive; zero: no end.
    pub max_revision: Revision,
}

/// An action or a verb.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionOrVerb {
    /// The recorded action.
    Action(AuditAction),
    /// The verb that was used or missing.
    Verb(Verb),
}

/// The outcome without its code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeKind {
    /// The action succeeded.
    Done,
    /// The access rules denied it.
    Denied,
    /// It was rejected for another reason.
    Rejected,
}

impl ActionOrVerb {
    /// Returns the action with this name, or else the verb. If both exist (`read`, `watch`), they have the same
    /// meaning.
    pub fn named(name: &str) -> Option<Self> {
        let action = AuditAction::ALL.into_iter().find(|action| action.name() == name);
        let verb = || Verb::named(name).map(Self::Verb);
        action.map(Self::Action).or_else(verb)
    }
}

impl From<&Outcome> for OutcomeKind {
    fn from(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::Done => Self::Done,
            Outcome::Denied { .. } => Self::Denied,
            Outcome::Refused { .. } => Self::Rejected,
        }
    }
}

impl OutcomeKind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Denied => "denied",
            Self::Rejected => "refused",
        }
    }
}

impl Filter {
    /// Whether a record matches. A large write lists only its first keys, and any of the others can be the one that is searched, so a
    /// prefix does not exclude it.
    pub fn matches(&self, record: &Record) -> bool {
        let ms = record.stamp.unix_ms;
        let in_time = ms >= self.since_ms && (self.until_ms == 0 || ms < self.until_ms);
        let revision = record.revision;
        let in_revisions = revision >= self.min_revision
            && (self.max_revision == 0 || revision <= self.max_revision);
        in_time
            && in_revisions
            && self.actor.as_deref().is_none_or(|actor| is_actor(actor, &record.actor))
            && self.action.is_none_or(|what| match what {
                ActionOrVerb::Action(action) => record.deed == action,
                ActionOrVerb::Verb(verb) => record.verb == Some(verb),
            })
            && self.outcome.is_none_or(|result| result == OutcomeKind::from(&record.outcome))
            && (self.key_prefix.is_empty()
                || record.rows_count > record.rows.len() as u64
                || record.rows.iter().any(|row| row.key.starts_with(&self.key_prefix)))
    }
}

/// Whether a pattern matches the credential, its holder or its display name.
fn is_actor(pattern: &str, actor: &str) -> bool {
    let matches = |name: &str| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    };
    let Actor { credential, person, display_name, .. } = Actor::parse(actor);
    matches(&credential) || matches(&person) || (!display_name.is_empty() && matches(&display_name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::key::Space;
    use meridian_core::name::TenantId;
    use meridian_core::stamp::Stamp;

    use super::*;
    use crate::record::{Origin, Row};

    fn record() -> Record {
        Record {
            tenant: TenantId(1),
            stamp: Stamp { unix_ms: 1_000 },
            log_id: None,
            actor: "user:alice".into(),
            origin: Origin::default(),
            request_id: None,
            deed: AuditAction::Txn,
            verb: Some(Verb::Write),
            object: "".into(),
            revision: 7,
            rules_revision: None,
            outcome: Outcome::Done,
            rows: vec![Row {
                space: Space::RAW,
                key: Bytes::from_static(b"prod/limits"),
                before: None,
                after: None,
            }],
            rows_count: 1,
            rows_root: None,
            sequence: None,
            more: 0,
        }
    }

    fn matches(change: impl FnOnce(&mut Filter)) -> bool {
        let mut filter = Filter::default();
        change(&mut filter);
        filter.matches(&record())
    }

    #[test]
    fn an_empty_filter_matches_everything() {
        assert!(matches(|_| ()));
    }

    #[test]
    fn all_conditions_of_a_search_must_match() {
        assert!(matches(|f| f.actor = Some("user:alice".into())));
        assert!(matches(|f| f.actor = Some("user:*".into())));
        assert!(!matches(|f| f.actor = Some("user:al".into())));
        assert!(matches(|f| f.action = ActionOrVerb::named("txn")));
        assert!(matches(|f| f.action = ActionOrVerb::named("write")));
        assert!(!matches(|f| f.action = ActionOrVerb::named("delete")));
        assert!(matches(|f| f.outcome = Some(OutcomeKind::Done)));
        assert!(!matches(|f| f.outcome = Some(OutcomeKind::Denied)));
        assert!(matches(|f| f.key_prefix = Bytes::from_static(b"prod/")));
        assert!(!matches(|f| f.key_prefix = Bytes::from_static(b"test/")));
        assert!(matches(|f| (f.since_ms, f.until_ms) = (1_000, 1_001)));
        assert!(!matches(|f| f.until_ms = 1_000));
        assert!(!matches(|f| f.since_ms = 1_001));
        assert!(matches(|f| (f.min_revision, f.max_revision) = (7, 7)));
        assert!(!matches(|f| f.max_revision = 6));
        assert!(!matches(|f| f.min_revision = 8));
    }

    #[test]
    fn names_of_actions_and_verbs_are_parsed() {
        assert_eq!(ActionOrVerb::named("login"), Some(ActionOrVerb::Action(AuditAction::Login)));
        let write = ActionOrVerb::Verb(Verb::PolicyWrite);
        assert_eq!(ActionOrVerb::named("policy.write"), Some(write));
        assert_eq!(ActionOrVerb::named("Login"), None);
    }
}
