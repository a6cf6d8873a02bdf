//! The state of a document on an instance, compared with the declared content.
//!
//! ```text
//!   report             same content as declared   other content, declared     other content, declared
//!                                                 less than 60 s ago          earlier
//!   applied            current                    updating                    outdated; updating in a rollout
//!   rejected           current                    rejected                    rejected
//!   failed, edited     as reported, whatever the content is
//!   no content         default if none is declared either; no-environment if its environment does not exist
//!   none for 150 s     silent, regardless of the last report
//! ```

use meridian_core::revision::Revision;

use crate::content::Content;
use crate::rejection::DriftRejection;
use crate::report::{ReportedDocument, ReportedStatus};

/// How long instances have time to use new content, in milliseconds. Until then they have no drift.
pub const GRACE_MS: u64 = 60_000;

/// How often an instance reports if nothing changes, in milliseconds.
pub const REPORT_INTERVAL_MS: u64 = 60_000;

/// The age of its last report from which an instance is silent, in milliseconds: two reports are missing.
pub const SILENT_AFTER_MS: u64 = 150_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DocumentState {
    Current,
    /// The program uses its own default, because the document does not exist.
    Default,
    Updating,
    Outdated,
    Rejected,
    Failed,
    Edited,
    /// The program uses its own default, because it names an environment that does not exist.
    NoEnvironment,
    Silent,
}

impl DocumentState {
    pub const ALL: [Self; 9] = [
        Self::Current,
        Self::Default,
        Self::Updating,
        Self::Outdated,
        Self::Rejected,
        Self::Failed,
        Self::Edited,
        Self::NoEnvironment,
        Self::Silent,
    ];

    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Default => "default",
            Self::Updating => "updating",
            Self::Outdated => "outdated",
            Self::Rejected => "rejected",
            Self::Failed => "failed",
            Self::Edited => "edited",
            Self::NoEnvironment => "no-environment",
            Self::Silent => "silent",
        }
    }

    pub fn named(name: &str) -> Result<Self, DriftRejection> {
        let found = Self::ALL.into_iter().find(|state| state.name() == name);
        found.ok_or_else(|| DriftRejection::Invalid {
            what: format!(
                "the state of a document is one of: {}",
                Self::ALL.map(Self::name).join(", ")
            ),
        })
    }

    /// Whether the instance differs from the declared configuration. This is not known of a silent one.
    pub const fn is_drift(self) -> bool {
        matches!(
            self,
            Self::Outdated | Self::Rejected | Self::Failed | Self::Edited | Self::NoEnvironment
        )
    }

    /// The state of a reported document.
    pub(crate) fn of(reported: &ReportedDocument, declared: &DeclaredContent) -> Self {
        let is_same = match (&declared.content, reported.digest) {
            (Some((content, _)), Some(in_use)) => content.is(in_use),
            (Some((_, revision)), None) => *revision == reported.revision,
            // The program uses its own default.
            (None, None) => reported.revision == 0,
            (None, Some(_)) => false,
        };
        match reported.status {
            ReportedStatus::Failed => Self::Failed,
            ReportedStatus::Edited => Self::Edited,
            _ if is_same && !declared.has_environment => Self::NoEnvironment,
            _ if is_same && declared.content.is_none() => Self::Default,
            _ if is_same => Self::Current,
            ReportedStatus::Rejected => Self::Rejected,
            ReportedStatus::Applied if declared.is_recent => Self::Updating,
            ReportedStatus::Applied => Self::Outdated,
        }
    }
}

/// The declared content of a document for a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeclaredContent {
    /// None if the document does not exist or cannot be resolved.
    pub(crate) content: Option<(Content, Revision)>,
    /// Whether it may have changed less than [`GRACE_MS`] ago.
    pub(crate) is_recent: bool,
    /// False if the target names an environment that does not exist.
    pub(crate) has_environment: bool,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_configuration::format::json;
    use meridian_configuration::layer::Target;
    use meridian_configuration::name::Document;

    use super::*;
    use crate::report::ContentDigest;

    /// The digest that an instance with a document reports.
    fn digest(text: &str) -> ContentDigest {
        ContentDigest::of(json::write_pretty(&json::read(text.as_bytes()).unwrap()).as_bytes())
    }

    fn state(
        status: ReportedStatus,
        in_use: Option<&str>,
        revision: Revision,
        declared: DeclaredContent,
    ) -> DocumentState {
        let reported = ReportedDocument {
            document: Document::new("limits").unwrap(),
            target: Target::default(),
            status,
            revision,
            digest: in_use.map(digest),
            rejected_revision: 0,
            prepared_revision: 0,
            place: "".into(),
            since_ms: 0,
        };
        DocumentState::of(&reported, &declared)
    }

    #[test]
    fn the_state_follows_from_status_content_and_age() {
        use DocumentState::{Current, Edited, Failed, Outdated, Rejected, Updating};
        for (status, in_use, is_recent, expected) in [
            (ReportedStatus::Applied, Some("\"new\""), false, Current),
            (ReportedStatus::Applied, Some("\"old\""), true, Updating),
            (ReportedStatus::Applied, Some("\"old\""), false, Outdated),
            // Without a digest, revisions are compared.
            (ReportedStatus::Applied, None, false, Current),
            (ReportedStatus::Rejected, Some("\"old\""), true, Rejected),
            // The rejected content was reverted.
            (ReportedStatus::Rejected, Some("\"new\""), false, Current),
            (ReportedStatus::Failed, Some("\"new\""), false, Failed),
            (ReportedStatus::Edited, Some("\"new\""), false, Edited),
        ] {
            let content = Some((Content::of(&json::read(b"\"new\"").unwrap(), None), 7));
            let found = state(
                status,
                in_use,
                7,
                DeclaredContent { content, is_recent, has_environment: true },
            );
            assert_eq!(found, expected, "{status:?} {in_use:?}");
        }
    }

    #[test]
    fn a_default_of_the_program_is_drift_only_if_its_environment_does_not_exist() {
        let missing = DeclaredContent { content: None, is_recent: false, has_environment: true };
        let applied = ReportedStatus::Applied;
        assert_eq!(state(applied, None, 0, missing), DocumentState::Default);
        assert_eq!(state(applied, Some("\"old\""), 7, missing), DocumentState::Outdated);
        let misspelt = DeclaredContent { has_environment: false, ..missing };
        assert_eq!(state(applied, None, 0, misspelt), DocumentState::NoEnvironment);
        assert!(DocumentState::NoEnvironment.is_drift() && !DocumentState::Default.is_drift());
    }
}
