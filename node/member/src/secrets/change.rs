//! Changes of configuration that set secrets.
//!
//! ```text
//!   request --> edits without values --credentials become secrets--> values sealed --> plan, log, quorum
//!          '--> values in the clear --------------------------------'
//! ```
//!
//! The values stay in this member until they are sealed. If the keys of the tenant change before the change is stored, the
//! values are sealed again.

use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::access::Action;
use meridian_domain::change::credentials::has_candidates;
use meridian_domain::change::plan::read_waiting;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::command::Applied;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::reader::RowReader;
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_proto::api::change as wire;
use meridian_proto::api::v1;
use meridian_storage::store::Tenant;

use super::{SEALS_MAX, is_other_keys};
use crate::pipeline::Pipeline;
use crate::request::RequestContext;
use crate::status::RequestError;

/// A change as this member received it.
pub struct ReceivedChange {
    pub set: ChangeSet,
    /// The values of its secrets in the clear: one for each edit that sets a secret, in order.
    pub values: Vec<Bytes>,
}

impl ReceivedChange {
    /// Parses a request. A change without an id gets `new_id`.
    pub fn read(set: Option<&v1::ChangeSet>, new_id: &ChangeId) -> Result<Self, Rejection> {
        Ok(Self { set: wire::read_change_set(set, new_id)?, values: wire::secret_values(set) })
    }
}

impl Pipeline {
    /// Commits or proposes a change. Returns the result of the write, and warnings about credentials.
    pub async fn write_change(
        &self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
        operation: fn(ChangeSet) -> ChangeOperation,
    ) -> Result<(Applied, Vec<String>), RequestError> {
        let intent =
            |set: &ChangeSet| Intent::feature(ConfigIntent { operation: operation(set.clone()) });
        let tenant = self.tenant(ctx).await?;
        let mut warnings = vec![];
        if has_candidates(&change.set) {
            // Only the author of a permitted change learns whether the stored value is the same.
            let permitted = intent(&change.set);
            self.permit(ctx, &tenant, Action::Write(&permitted)).await?;
            warnings = change.extract_credentials(&tenant)?;
        }
        let has_secrets = !change.values.is_empty();
        if has_secrets {
            // Checked before the keys of the tenant are created.
            let permitted = intent(&change.set);
            self.permit(ctx, &tenant, Action::Write(&permitted)).await?;
        }
        let mut attempts = 0;
        loop {
            self.seal_change(ctx, change).await?;
            match self.write(ctx, intent(&change.set)).await {
                Err(error) if has_secrets && attempts < SEALS_MAX && is_other_keys(&error) => {
                    attempts += 1;
                }
                written => return Ok((written?, warnings)),
            }
        }
    }

    /// Seals the values of a change with the present keys of the tenant.
    async fn seal_change(
        &self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
    ) -> Result<(), RequestError> {
        let edits = change.set.edits.iter_mut();
        let secrets = edits.filter_map(|edit| match edit {
            Edit::SetSecret(secret) => Some(secret),
            _ => None,
        });
        for (secret, value) in secrets.zip(&change.values) {
            let sealed = self.seal(ctx, &secret.name, value).await?;
            secret.value = Some(sealed.version);
            secret.keys = sealed.keys;
        }
        Ok(())
    }
}

/// The hash of the edits of a proposed change. If the request was repeated, its secrets were sealed again, but the
/// change is stored as it was the first time.
pub fn stored_hash(tenant: &Arc<Tenant>, set: &ChangeSet) -> String {
    if set.is_completed_by_proposal() {
        let view = tenant.view();
        if let Ok(waiting) = read_waiting(&RowReader::of(&view), &set.id) {
            return waiting.set.hash();
        }
    }
    set.hash()
}
