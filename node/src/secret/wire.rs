//! Conversions between `meridian.v1.SecretService` and the domain.

use meridian_domain::actor;
use meridian_domain::secret::read::ListedSecret;
use meridian_domain::secret::write::{DELETED_MS, SealedWith, SecretOperation};
use meridian_domain::secret::{Label, SecretRejection, Selector, Version, Versions};
use meridian_proto::api::v1;

/// Selects a version by its number or, if that is zero, by its label.
pub fn selector(number: u32, label: &str) -> Result<Selector, SecretRejection> {
    if number != 0 {
        return Ok(Selector::Number(number));
    }
    let all = [Label::Current, Label::Pending, Label::Previous];
    let mut all = all.into_iter();
    let found = match label {
        "" => Some(Label::Current),
        name => all.find(|label| label.to_string() == name.to_ascii_uppercase()),
    };
    let found = found
        .ok_or_else(|| SecretRejection::UnknownLabel { label: label.chars().take(80).collect() });
    found.map(Selector::Label)
}

/// Converts a request to store a value, after the member has sealed the value.
pub fn put(request: &v1::PutSecretRequest, value: SealedWith) -> SecretOperation {
    SecretOperation::Put { value, expected: request.expected_version }
}

/// Converts a secret without its values.
pub fn secret(secret: &ListedSecret) -> v1::Secret {
    let versions = &secret.versions;
    let all = versions.present().iter();
    v1::Secret {
        name: secret.name.to_string(),
        versions: all.map(|version| write_version(versions, version)).collect(),
        changed_by: actor::credential(&secret.stamp.author),
        changed_unix_ms: secret.stamp.at_ms,
        revision: secret.revision,
    }
}

/// Converts a secret with deleted versions.
pub fn deleted(secret: &ListedSecret) -> v1::DeletedSecret {
    let versions = &secret.versions;
    let deleted_unix_ms = versions.deleted_unix_ms().unwrap_or_default();
    let all = versions.deleted().iter();
    v1::DeletedSecret {
        name: secret.name.to_string(),
        versions: all.map(|version| write_version(versions, version)).collect(),
        deleted_unix_ms,
        until_unix_ms: deleted_unix_ms.saturating_add(DELETED_MS),
    }
}

fn write_version(versions: &Versions, version: &Version) -> v1::SecretVersion {
    let mut labels = [Label::Current, Label::Pending, Label::Previous].into_iter();
    let label = labels.find(|label| versions.labelled(*label) == Some(version.number));
    v1::SecretVersion {
        number: version.number,
        created_unix_ms: version.created_unix_ms,
        label: label.map(|label| label.to_string()).unwrap_or_default(),
        key: version.key.0,
    }
}
