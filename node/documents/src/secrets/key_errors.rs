//! Explains why the keys of a tenant cannot be used.

use meridian_domain::secret::SecretRejection;
use meridian_keyring::error::{KeyringError, OpenError};
use meridian_member::status::RequestError;

/// The error for keys of a tenant that cannot be used.
pub fn keys_rejection(error: &KeyringError) -> RequestError {
    let unreadable = |why: String| SecretRejection::Unreadable {
        name: "keys of the tenant".into(),
        why: why.into(),
    };
    let rejection = match error {
        KeyringError::TenantLocked | KeyringError::NoSlotOfKey { .. } => {
            SecretRejection::TenantLocked
        }
        // Keys of another cluster look like damaged keys, or like keys whose root key is missing.
        KeyringError::Key(OpenError::Altered | OpenError::UnknownKey(_)) => unreadable(format!(
            "{error}. First check the root key with `meridian keys status`, and try another \
             member. Only as a last resort for a tenant that was moved from another cluster: \
             `meridian secret key destroy` gives up all its secrets, and each must be stored again"
        )),
        other => unreadable(other.to_string()),
    };
    rejection.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_destruction_of_unreadable_keys_is_only_the_last_resort() {
        let message = |error| keys_rejection(&KeyringError::Key(error)).to_string();
        let foreign = message(OpenError::Altered);
        let (safe, destructive) = foreign.split_once("Only as a last resort").unwrap();
        assert!(safe.contains("keys status") && !safe.contains("destroy"), "{foreign}");
        assert!(destructive.contains("moved from another cluster"), "{foreign}");

        let damaged = message(OpenError::Truncated);
        assert!(damaged.contains("backup") && !damaged.contains("destroy"), "{damaged}");
    }
}
