//! Reports of instances: which documents they use, and which ones they have rejected.

use meridian_configuration::layer::Target;
use meridian_configuration::name::{Application, Document};
use meridian_core::revision::Revision;
pub use meridian_instance::{
    ContentDigest, DOCUMENTS_MAX, InstanceName, NAME_BYTES_MAX, PLACE_BYTES_MAX, SECRETS_DOCUMENT,
};

use crate::rejection::DriftRejection;

/// The `place` in the last report of `meridian run` after its command has failed.
pub const EXITED_PLACE: &str = "command exited";

/// The state of a document, as an instance reports it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReportedStatus {
    /// It uses the newest content that it has received.
    #[default]
    Applied,
    /// It has rejected newer content, and uses the last valid one.
    Rejected,
    /// It has accepted the content but cannot use it: a file cannot be written, or a command failed.
    Failed,
    /// The file with the content was edited on the host.
    Edited,
}

impl ReportedStatus {
    const ALL: [Self; 4] = [Self::Applied, Self::Rejected, Self::Failed, Self::Edited];

    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Rejected => "rejected",
            Self::Failed => "failed",
            Self::Edited => "edited",
        }
    }

    /// Returns the status with this name; an empty name means `applied`.
    pub fn named(name: &str) -> Result<Self, DriftRejection> {
        if name.is_empty() {
            return Ok(Self::Applied);
        }
        let found = Self::ALL.into_iter().find(|status| status.name() == name);
        found.ok_or_else(|| DriftRejection::Invalid {
            what: "the status of a document is applied, rejected, failed or edited".into(),
        })
    }
}

/// A document that an instance uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedDocument {
    pub document: Document,
    /// The target for which the document was resolved.
    pub target: Target,
    pub status: ReportedStatus,
    /// The revision of the content in use; zero if there is none.
    pub revision: Revision,
    /// The content in use. Without it, only revisions are compared.
    pub digest: Option<ContentDigest>,
    /// The revision of the content that the program has rejected, or cannot use; zero if there is none.
    pub rejected_revision: Revision,
    /// The revision of the content that the instance keeps ready for a synchronised switch; zero if there is none.
    pub prepared_revision: Revision,
    /// Where the problem is: a path in the document, or a file. It contains no values.
    pub place: Box<str>,
    /// The time since which the status is the same, in milliseconds since 1970-01-01T00:00:00Z; zero if unknown.
    pub since_ms: u64,
}

impl ReportedDocument {
    /// The revision of the secrets in use, if this is the entry [`SECRETS_DOCUMENT`].
    pub fn secrets_revision(&self) -> Option<Revision> {
        let is_for_secrets = self.document.as_str() == SECRETS_DOCUMENT && self.revision == 0;
        is_for_secrets.then_some(self.prepared_revision)
    }

    /// The document that the instance has read. `None` for all secrets of the application.
    pub fn source(&self) -> Option<Document> {
        match self.secrets_revision() {
            Some(_) => Document::new(self.place.strip_prefix('/')?).ok(),
            None => Some(self.document.clone()),
        }
    }
}

/// All documents of an application that an instance uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceReport {
    pub application: Application,
    pub instance: InstanceName,
    pub documents: Vec<ReportedDocument>,
    /// The number of requests since the start of the program; zero if it does not count them.
    pub requests: u64,
    /// Those of them that failed.
    pub errors: u64,
    /// Whether it uses the values of a rollout before they are committed.
    pub takes_part: bool,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn host_names_become_names_of_instances() {
        for (host, name) in [
            ("web-1", "web-1"),
            ("web_1.example.com", "web_1.example.com"),
            ("Ann's Laptop", "Ann-s-Laptop"),
            ("-x", "x"),
        ] {
            assert_eq!(InstanceName::of_host(host).unwrap().as_str(), name);
        }
        assert!(InstanceName::of_host("--").is_none());
        let long = "x".repeat(300);
        let name = InstanceName::of_host(&long).unwrap();
        assert_eq!(name.as_str().len(), NAME_BYTES_MAX);
        for bad in ["", "a/b", "a b", ".a", "ä", long.as_str()] {
            assert!(InstanceName::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_digest_is_the_beginning_of_a_sha_256() {
        // printf '{}' | sha256sum
        let whole = "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";
        let digest = ContentDigest::of(b"{}");
        assert_eq!(ContentDigest::parse(whole).unwrap(), digest);
        assert_eq!(digest.to_string(), whole[..32]);
        assert_eq!(ContentDigest::parse(&whole[..32]).unwrap(), digest);
        for bad in ["", "44136f", &whole[..31], &format!("{whole}0"), &"ä".repeat(16)] {
            assert!(ContentDigest::parse(bad).is_err(), "{bad}");
        }
    }
}
