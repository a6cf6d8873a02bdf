//! The content of a document that an instance should use, for comparisons with the digest in its report.

use meridian_configuration::format::Format;
use meridian_configuration::secret::resolve::DocumentSecrets;
use meridian_configuration::value::Value;

use crate::report::ContentDigest;

/// The digests of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Content {
    /// With the versions of its secrets.
    digest: ContentDigest,
    /// Of the masked text alone, which does not change with a secret. Instances report it until they have received the digest with
    /// versions: those that connected to a member of an earlier version.
    masked: ContentDigest,
}

impl Content {
    pub fn of(value: &Value, secrets: Option<&DocumentSecrets>) -> Self {
        // The text that clients receive and hash.
        let text = Format::Json.write(value).unwrap_or_default();
        let masked = ContentDigest::of(text.as_bytes());
        Self {
            digest: secrets.map_or(masked, |secrets| crate::digest_with_secrets(masked, secrets)),
            masked,
        }
    }

    /// Whether an instance that reports this digest uses the content.
    pub fn is(&self, reported: ContentDigest) -> bool {
        self.digest == reported || self.masked == reported
    }
}
