//! Changes that promote, copy or rename: their transfers become ordinary edits, and copied secrets are opened to be sealed again.
//!
//! The member reads these values with its own rights. They never leave it in the clear, and the read of the transfers has checked
//! that the copies do not expose them.

use bytes::Bytes;
use meridian_domain::change::transfer::{ExpandTransfers, Expansion};
use meridian_domain::command::{Applied, Verdict};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::limits;
use meridian_domain::rejection::Basis;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Selector, VALUE_BYTES_MAX};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};

use super::{Changes, Purpose, ReceivedChange};
use crate::secrets::Secrets;

/// The maximum size of all values that one change copies, in bytes.
const COPIED_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;

impl Changes<'_> {
    /// Adds the edits for `transfers` to a change. Returns the warnings about them.
    pub(super) async fn expand_transfers(
        self,
        ctx: &RequestContext,
        change: &mut ReceivedChange,
        transfers: ExpandTransfers,
        purpose: Purpose,
    ) -> Result<Vec<String>, RequestError> {
        let expansion = match self.pipeline.read(ctx, &transfers, Consistency::Linearizable).await {
            // After a renaming whose answer was lost, its source no longer exists.
            Err(RequestError::Rejection(rejection))
                if purpose == Purpose::Write && rejection.basis() == Basis::State =>
            {
                change.earlier = Some(self.earlier_result(ctx).await.ok_or(rejection)?);
                return Ok(vec![]);
            }
            read => read?.content,
        };
        if purpose == Purpose::Write {
            change.values.extend(self.copied_values(ctx, &expansion).await?);
        }

        // An emergency needs a reason of its own. Approvers of a secret see its origin only here.
        let has_reason = !change.set.reason.is_empty();
        let is_described =
            if has_reason { !expansion.copied.is_empty() } else { !change.set.break_glass };
        if is_described {
            change.set.reason = reason(&expansion.summaries, &change.set.reason).into();
        }

        change.set.edits.extend(expansion.edits);
        Ok(expansion.warnings)
    }

    /// The result of an applied write with the same request id.
    async fn earlier_result(self, ctx: &RequestContext) -> Option<Applied> {
        let (owner, id) = (self.pipeline.known_tenant(ctx).ok()?.id(), ctx.request_id.clone()?);
        let receipt = self.pipeline.replica.earlier_receipt(owner, id, ctx.deadline).await?;
        let Verdict::Applied(reply) = receipt.verdict else { return None };
        Some(Applied { log_id: receipt.log_id, revision: receipt.revision, reply })
    }

    async fn copied_values(
        self,
        ctx: &RequestContext,
        expansion: &Expansion,
    ) -> Result<Vec<Bytes>, RequestError> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let (mut values, mut size) = (vec![], 0);
        for (name, version) in &expansion.copied {
            let read = ReadValue { name: name.clone(), selector: Selector::Number(version.number) };
            let stored =
                self.pipeline.read(&system, &read, Consistency::Serializable).await?.content;
            if stored.secret.name != *name || stored.secret.version.id != version.id {
                return Err(EtcdError::Contended { tenant: ctx.tenant.to_string() }.into());
            }
            let (_, value) = Secrets::new(self.pipeline).open_stored(ctx, stored).await?;
            size += value.expose().len();
            if size > COPIED_BYTES_MAX {
                let what = "the copied values of secrets".into();
                return Err(ConfigRejection::TooLarge {
                    what,
                    size,
                    unit: "bytes",
                    limit: COPIED_BYTES_MAX,
                }
                .into());
            }
            values.push(Bytes::copy_from_slice(value.expose()));
        }
        Ok(values)
    }
}

/// The transfers in words and the author's reason, as far as they fit.
fn reason(summaries: &[String], own: &str) -> String {
    let mut text = summaries.join("; ");
    if !own.is_empty() {
        text.extend([": ", own]);
    }
    text.truncate(text.floor_char_boundary(limits::REASON_BYTES_MAX));
    text
}
