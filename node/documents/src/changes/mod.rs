//! Changes of configuration on the member that receives them, up to the write of the pipeline.
//!
//! ```text
//!   receive   request -> edits, and the values of secrets in the clear -> transfers become edits
//!   write     credentials become secrets -> values are sealed -> pipeline: plan, log, quorum
//!             an agreement to a swap gets its effect
//! ```
//!
//! Most changes have no transfer and no secret, and are only parsed and written. The values of
//! secrets stay in this member until they are sealed.
//!
//! Deliberately absent: validation, approvals and the effect on documents, which are part of the
//! plan ([`meridian_domain::change`]).

mod agreement;
mod detection;
mod known_secrets;
mod transfer;

use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::access::Action;
use meridian_domain::change::draft::secret::unsealed;
use meridian_domain::change::guard::advice::ApproverShortage;
use meridian_domain::change::impact::credentials::has_candidates;
use meridian_domain::change::plan::read_waiting;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::transfer::ExpandTransfers;
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::command::Applied;
use meridian_domain::config::format::application_variables;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::reader::RowReader;
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::rejection::Rejection;
use meridian_domain::view::ClusterView as _;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::transfer::take as take_transfers;
use meridian_proto::api::{change as wire, v1};
use meridian_storage::store::Tenant;

use crate::context::generated_change_id;
use crate::secrets::{SEALS_MAX, Secrets, is_other_keys};

/// A change as this member received it.
pub struct ReceivedChange {
    pub set: ChangeSet,
    /// The values of its secrets in the clear: one for each edit that sets a secret, in order.
    pub values: Vec<Bytes>,
    /// The result of an earlier attempt, whose effect keeps the transfers from being read again.
    earlier: Option<Applied>,
}

impl ReceivedChange {
    /// Parses a request. A change without an id gets `new_id`.
    pub fn read(set: Option<&v1::ChangeSet>, new_id: &ChangeId) -> Result<Self, Rejection> {
        Ok(Self {
            set: wire::read_change_set(set, new_id)?,
            values: wire::secret_values(set),
            earlier: None,
        })
    }

    /// Tells a plan, which gets no values, which secrets are too long for a variable.
    pub fn mark_long_secrets(&mut self) {
        let secrets = self.set.edits.iter_mut().filter_map(|edit| match edit {
            Edit::SetSecret(secret) => Some(secret),
            _ => None,
        });
        for (secret, value) in secrets.zip(&self.values) {
            if value.len() > application_variables::BYTES_MAX {
                secret.value = Some(unsealed(value.len()));
            }
        }
    }
}

/// What happens with a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It is only planned, which needs no values of secrets.
    Plan,
    Write,
}

/// Receives and writes changes of configuration. It has no state of its own, so callers create one
/// where they need it.
#[derive(Clone, Copy)]
pub struct Changes<'a> {
    pipeline: &'a Pipeline,
}

impl<'a> Changes<'a> {
    pub fn new(pipeline: &'a Pipeline) -> Self {
        Self { pipeline }
    }

    /// Parses the change of a request. Also returns the warnings about its files, transfers
    /// and approvers.
    pub async fn receive(
        self,
        ctx: &RequestContext,
        mut set: Option<v1::ChangeSet>,
        purpose: Purpose,
    ) -> Result<(ReceivedChange, Vec<String>), RequestError> {
        let transfers = set.as_mut().map(take_transfers).transpose()?.unwrap_or_default();
        let mut change = ReceivedChange::read(set.as_ref(), &generated_change_id(ctx)?)?;
        let mut warnings = Vec::from_iter(self.warning_about_files(&change));

        if transfers.is_empty() {
            warnings.extend(Box::pin(self.merge_secrets(ctx, &mut change)).await?);
        } else {
            let transfers = ExpandTransfers(transfers);
            warnings.extend(self.expand_transfers(ctx, &mut change, transfers, purpose).await?);
        }
        warnings.extend(self.warning_about_approvers(ctx, &change.set).await);
        Ok((change, warnings))
    }

    /// Nobody could take back the protection of an environment that lacks approvers.
    async fn warning_about_approvers(
        self,
        ctx: &RequestContext,
        set: &ChangeSet,
    ) -> Option<String> {
        let demands = set.edits.iter().filter_map(|edit| match edit {
            Edit::SetEnvironment { name, state, .. } if state.approvals > 0 => {
                Some(ApproverShortage { environment: name.clone(), needed: state.approvals })
            }
            _ => None,
        });
        let highest = demands.max_by_key(|demand| demand.needed)?;
        self.pipeline.read(ctx, &highest, Consistency::Serializable).await.ok()?.content
    }

    /// During an upgrade, a file loses everything but its values.
    fn warning_about_files(self, change: &ReceivedChange) -> Option<String> {
        let is_file = |edit: &Edit| matches!(edit, Edit::SetContent { source: Some(_), .. });
        let is_lost = self.pipeline.store.cluster().level() < level::LAYER_SOURCES
            && change.set.edits.iter().any(is_file);
        is_lost.then(|| {
            "comments and the order of members are not stored until `meridian upgrade finish`; write the file again afterwards".into()
        })
    }

    /// Commits or proposes a change. Returns the result of the write, and warnings about
    /// credentials.
    pub async fn write(
        self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
        operation: fn(ChangeSet) -> ChangeOperation,
    ) -> Result<(Applied, Vec<String>), RequestError> {
        if let Some(applied) = change.earlier.take() {
            return Ok((applied, vec![]));
        }
        let intent =
            |set: &ChangeSet| Intent::feature(ConfigIntent { operation: operation(set.clone()) });
        let tenant = self.pipeline.tenant(ctx).await?;

        let mut warnings = vec![];
        if has_candidates(&change.set) {
            // Only the author of a permitted change learns whether the stored value is the same.
            let permitted = intent(&change.set);
            self.pipeline.permit(ctx, &tenant, Action::Write(&permitted)).await?;
            warnings = change.extract_credentials(&tenant)?;
        }

        Box::pin(self.reject_revealed_secrets(ctx, &change.set)).await?;

        let reverted = Box::pin(self.reverted_secrets(ctx, &change.set)).await?;
        let has_secrets = !change.values.is_empty();
        if has_secrets || !reverted.is_empty() {
            // Checked before the keys of the tenant are created or used.
            let permitted = intent(&change.set);
            self.pipeline.permit(ctx, &tenant, Action::Write(&permitted)).await?;
        }
        for secret in reverted {
            Box::pin(Secrets::new(self.pipeline).check_readable(ctx, secret)).await?;
        }

        if change.set.edits.iter().any(|edit| matches!(edit, Edit::AllowExchange { .. })) {
            // This reads two whole tenants.
            let permitted = intent(&change.set);
            self.pipeline.permit(ctx, &tenant, Action::Write(&permitted)).await?;
            self.bind_agreements(ctx, &tenant, &mut change.set).await?;
        }

        // The keys of the tenant may be rotated between sealing and the write.
        let mut attempts = 0;
        loop {
            self.seal_values(ctx, change).await?;
            match self.pipeline.write(ctx, intent(&change.set)).await {
                Err(error) if has_secrets && attempts < SEALS_MAX && is_other_keys(&error) => {
                    attempts += 1;
                }
                written => return Ok((written?, warnings)),
            }
        }
    }

    /// Seals the values of a change with the present keys of the tenant.
    async fn seal_values(
        self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
    ) -> Result<(), RequestError> {
        let edits = change.set.edits.iter_mut();
        let secrets = edits.filter_map(|edit| match edit {
            Edit::SetSecret(secret) => Some(secret),
            _ => None,
        });
        for (secret, value) in secrets.zip(&change.values) {
            let sealed = Secrets::new(self.pipeline).seal(ctx, &secret.name, value).await?;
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
