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
    /// Both for the document with sorted members, which instances keep if they received it before layers had an order.
    sorted: [ContentDigest; 2],
}

impl Content {
    pub fn of(value: &Value, secrets: Option<&DocumentSecrets>) -> Self {
        let digests = |value: &Value| {
            // The text that clients receive and hash.
            let text = Format::Json.write(value).unwrap_or_default();
            let masked = ContentDigest::of(text.as_bytes());
            [secrets.map_or(masked, |secrets| crate::digest_with_secrets(masked, secrets)), masked]
        };
        let [digest, masked] = digests(value);
        let sorted = value.sorted();
        let sorted = if sorted.is_identical(value) { [digest, masked] } else { digests(&sorted) };
        Self { digest, masked, sorted }
    }

    /// Whether an instance that reports this digest uses the content.
    pub fn is(&self, reported: ContentDigest) -> bool {
        self.digest == reported || self.masked == reported || self.sorted.contains(&reported)
    }
}
