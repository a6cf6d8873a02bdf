//! What the features add to the answers of the store.

use meridian_configuration::answer::secret_heirs::holders_with_heirs;
use meridian_configuration::key::Key;
use meridian_configuration::name::SecretName;
use meridian_core::key::Space;
use meridian_core::text::readable_key;
pub use meridian_store::details::*;

use crate::pending::{find_overdue, preview_with_work};

/// The details of the shipped program.
pub const DETAILS: Details = Details {
    preview: preview_with_work,
    holders: holders_with_heirs,
    overdue: find_overdue,
    row_name: feature_row_name,
};

/// The name of a row of a feature in words, because its key has binary parts. None if the key itself is the name.
pub fn feature_row_name(space: Space, key: &[u8]) -> Option<String> {
    match space {
        Space::RAW | Space::ACCESS | Space::CREDENTIALS | Space::CLUSTER => None,
        // Records of reads contain the name of the secret and not the key of a row, which is never such a name.
        Space::SECRET if is_secret_name(key) => None,
        Space::CONFIG => Key::decode(key).map(|key| key.to_string()),
        Space::SECRET | Space::ROTATION => {
            // The kind of the row, then application, name and environment, and for some rows a number.
            let parts = key.get(1..).unwrap_or_default().split(|byte| *byte == 0);
            let parts = parts.take(3).map(readable_key);
            let parts: Vec<String> = parts.filter(|part| !part.is_empty()).collect();
            Some(format!("{space} {}", parts.join("/")))
        }
        _ => Some(space.to_string()),
    }
}

fn is_secret_name(key: &[u8]) -> bool {
    std::str::from_utf8(key).is_ok_and(|name| name.parse::<SecretName>().is_ok())
}
