//! The digest of a document that contains secrets.
//!
//! The text of such a document is masked, so its digest is the same for every version of a secret. An instance with an old
//! password has to differ from the others, therefore the versions are part of the digest that it reports.

use meridian_configuration::secret::resolve::DocumentSecrets;

use crate::report::ContentDigest;

/// The digest of a document with these secrets, from that of its masked text.
pub fn digest_with_secrets(masked: ContentDigest, secrets: &DocumentSecrets) -> ContentDigest {
    let mut text = masked.to_string().into_bytes();
    for secret in &secrets.secrets {
        text.extend_from_slice(&secret.version.id.0);
    }
    ContentDigest::of(&text)
}
