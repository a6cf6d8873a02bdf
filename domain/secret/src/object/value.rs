//! The value of a key that a read of its object has returned.

use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::change::guard::joined_writes::proposed_state;
use meridian_configuration::name::Environment;
use meridian_configuration::secret::resolve::AppliedSecret;
use meridian_configuration::secret::{SecretRejection, rows};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::view::View;

use crate::read::{StoredValue, reveal_permission};

/// Reads exactly one version, which may be deleted, overridden or only proposed. It must come from
/// an answer of [`super::ReadObject`], which decides whether the caller may see such a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadKey {
    pub secret: AppliedSecret,
    /// The environment of the reader, on which the permission depends.
    pub environment: Option<Environment>,
}

impl Read for ReadKey {
    type Answer = StoredValue;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let here = self.secret.name.at(self.environment.clone());
        Ok(Requirements::from_iter([reveal_permission(&here)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<StoredValue, Rejection> {
        let proposed = proposed_state(call)?;
        let view = proposed.as_ref().map_or(call.view, |state| state as &dyn View);
        let name = self.secret.name.clone();
        let (versions, _) = rows::versions(view, &name)?;
        match versions.all().iter().find(|version| version.id == self.secret.version.id) {
            Some(version) => {
                StoredValue::of(view, AppliedSecret { name, version: version.clone() })
            }
            None => Err(SecretRejection::NotFound { name: name.to_string() }.into()),
        }
    }

    /// The member records every read of a value.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}
