//! Credentials and personal data in ordinary configuration: warnings, and values that are stored as secrets instead.
//!
//! The rejection of credentials is part of the plan of a change, so no interface can skip it. Storing them as secrets needs the
//! keys of the tenant, so the member that receives the change does it first. The secrets are part of the same change: they take
//! effect when it does, after its approvals.

use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::change::impact::credentials::{
    CredentialFound, credentials, in_comments, replace, secret_name, value,
};
use meridian_domain::change::set::Edit;
use meridian_domain::change::set::secret::SecretEdit;
use meridian_domain::config::reader::RowReader;
use meridian_domain::config::value::Value;
use meridian_domain::secret::detection::DetectionMode;
use meridian_domain::secret::{MASK, reference};
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

use super::ReceivedChange;

/// The maximum number of warnings in one response.
const WARNINGS_MAX: usize = 20;

impl ReceivedChange {
    /// Makes credentials in the change secrets of the same change, if the setting of the environment requires it. Returns warnings
    /// about them and about other credentials.
    pub fn extract_credentials(
        &mut self,
        tenant: &Arc<Tenant>,
    ) -> Result<Vec<String>, RequestError> {
        let found = {
            let view = tenant.view();
            credentials(&RowReader::of(&view), &self.set.edits)?
        };
        let mut warnings = vec![];
        for credential in &found {
            let warning = match credential.mode {
                DetectionMode::Warn => Some(format!(
                    "{} at {} looks like {}; store it with `meridian secret put{}`",
                    credential.pointer,
                    credential.layer,
                    credential.credential,
                    if credential.credential.can_be_intended() { " --subject NAME" } else { "" }
                )),
                DetectionMode::Seal => self.extract(credential),
                DetectionMode::Off | DetectionMode::Reject => None,
            };
            if warnings.len() < WARNINGS_MAX {
                warnings.extend(warning);
            }
        }
        let view = tenant.view();
        let comments = in_comments(&RowReader::of(&view), &self.set)?;
        let comments = comments.iter().filter(|found| !found.is_rejected).map(|found| {
            let (line, file, credential) = (found.line, &found.file, &found.credential);
            format!("the comment in line {line} of {file} looks like {credential}, and is stored")
        });
        warnings.extend(comments.take(WARNINGS_MAX.saturating_sub(warnings.len())));
        Ok(warnings)
    }

    /// Replaces a credential by a reference to a secret. Credentials for all applications have no name as a secret; the plan of
    /// the change rejects them.
    fn extract(&mut self, found: &CredentialFound) -> Option<String> {
        let name = secret_name(&found.layer, &found.pointer)?;
        let Some(Value::Text(text)) = value(&self.set.edits, found) else {
            return None;
        };
        // As a new secret, a mask would pass the check of the plan.
        if text.contains(MASK) {
            return None;
        }
        // Programs would get the references in a secret as text. The plan rejects the value instead.
        if text.contains("${ref:") || reference::has_reference(text) {
            return None;
        }
        self.values.push(Bytes::copy_from_slice(text.as_bytes()));
        let reference = Value::text(&reference::write(&name.at(None).to_string()));
        replace(&mut self.set.edits, found, reference);
        let warning = format!(
            "{} at {} looked like {} and is stored as the secret {name}",
            found.pointer, found.layer, found.credential
        );
        self.set.edits.push(Edit::SetSecret(SecretEdit {
            name,
            expected: None,
            value: None,
            keys: 0,
        }));
        Some(warning)
    }
}
