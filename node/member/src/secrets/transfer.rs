//! Changes that promote, copy or rename: their transfers become ordinary edits, and copied secrets are opened to be sealed again.
//!
//! The member reads these values with its own rights. They never leave it in the clear, and the read of the transfers has checked
//! that the copies do not expose them.

use bytes::Bytes;
use meridian_domain::change::set::Edit;
use meridian_domain::change::transfer::{ExpandTransfers, Expansion};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Selector, VALUE_BYTES_MAX};
use meridian_domain::view::ClusterView as _;
use meridian_domain::{level, limits};
use meridian_proto::api::{transfer, v1};

use super::change::ReceivedChange;
use crate::pipeline::{Consistency, Pipeline};
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};

/// The maximum size of all values that one change copies, in bytes.
const COPIED_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;

/// What happens with a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It is only planned, which needs no values of secrets.
    Plan,
    Write,
}

impl Pipeline {
    /// Parses the change of a request. Also returns the warnings about its files and transfers.
    pub async fn receive_change(
        &self,
        ctx: &RequestContext,
        mut set: Option<v1::ChangeSet>,
        purpose: Purpose,
    ) -> Result<(ReceivedChange, Vec<String>), RequestError> {
        let transfers = set.as_mut().map(transfer::take).transpose()?.unwrap_or_default();
        let mut change = ReceivedChange::read(set.as_ref(), &ctx.generated_change_id()?)?;
        let mut warnings = Vec::from_iter(self.warning_about_files(&change));
        if transfers.is_empty() {
            return Ok((change, warnings));
        }
        let read = ExpandTransfers(transfers);
        let expansion = self.read(ctx, &read, Consistency::Linearizable).await?.content;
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
        warnings.extend(expansion.warnings);
        Ok((change, warnings))
    }

    /// During an upgrade, a file loses everything but its values.
    fn warning_about_files(&self, change: &ReceivedChange) -> Option<String> {
        let is_file = |edit: &Edit| matches!(edit, Edit::SetContent { source: Some(_), .. });
        let is_lost = self.store.cluster().level() < level::LAYER_SOURCES
            && change.set.edits.iter().any(is_file);
        is_lost.then(|| {
            "comments and the order of members are not stored until `meridian upgrade finish`; write the file again afterwards".into()
        })
    }

    async fn copied_values(
        &self,
        ctx: &RequestContext,
        expansion: &Expansion,
    ) -> Result<Vec<Bytes>, RequestError> {
        let system = self.system_context(ctx.tenant.clone());
        let (mut values, mut size) = (vec![], 0);
        for (name, version) in &expansion.copied {
            let read = ReadValue { name: name.clone(), selector: Selector::Number(version.number) };
            let stored = self.read(&system, &read, Consistency::Serializable).await?.content;
            if stored.secret.name != *name || stored.secret.version.id != version.id {
                return Err(EtcdError::Contended { tenant: ctx.tenant.to_string() }.into());
            }
            let (_, value) = self.open_stored(ctx, stored).await?;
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
