//! New keys for a cluster whose keys are lost, for example after a restore without the key file.
//!
//! ```text
//!   the encrypted keys of all tenants are deleted        nobody can open them; the next secret of a tenant creates new ones
//!   the slots are given up                               those of this member take their place
//! ```
//!
//! The slots are the last step. After an interruption the cluster is still locked, and the request can be repeated.

use meridian_keyring::Keyring;
use meridian_member::keyring::Locked;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_store::access::Action;
use meridian_store::encryption::GiveUpSlots;
use meridian_store::intent::Intent;
use meridian_store::rejection::FeatureRejection as _;
use meridian_store::view::ClusterView as _;
use meridian_store_proto::api::v1::ResetKeysResponse;

use super::{Encryption, decode_slots, precondition, used_slots};
use crate::background::encryption::own_user;

impl Encryption {
    /// Gives up the slots with this version. With version 0, it only returns what would be lost.
    pub(super) async fn give_up_slots(
        &self,
        mut ctx: RequestContext,
        version: u64,
    ) -> Result<ResetKeysResponse, RequestError> {
        let shared = self.prepare_change(&ctx).await?;
        let keyring = self.pipeline.keyring();
        match keyring.locked() {
            Some(Locked::NoSlot) => {}
            Some(other) => return Err(other.into()),
            None => {
                return Err(precondition(
                    "this member opens the keys of the cluster, so they are not lost",
                ));
            }
        }
        let table = decode_slots(&shared)?;
        let members = self.pipeline.store.cluster().members();
        let mut response = ResetKeysResponse {
            slots: used_slots(table.slots(), &shared.users, &members),
            version: table.version(),
            ..ResetKeysResponse::default()
        };
        if let Some(holder) = &self.key_holder {
            response.lost = holder.protected_data().await?;
        }
        if version == 0 {
            return Ok(response);
        }
        if version != table.version() {
            return Err(precondition("the slots were changed since the confirmation: try again"));
        }
        let own = keyring.with_own(|keyring: &Keyring| keyring.table().clone())?;
        // In production mode, the new keys need a second slot first, as those of a new cluster do.
        let is_usable = !self.pipeline.settings.is_production() || own.is_recoverable();
        let change = Intent::feature(GiveUpSlots {
            version,
            slots: is_usable.then(|| own.encode().into()),
            users: own_user(&self.pipeline).filter(|_| is_usable).into_iter().collect(),
        });
        let cluster = self.pipeline.tenant(&ctx).await?;
        self.pipeline.permit(&ctx, &cluster, Action::Write(&change)).await?;
        if let Some(holder) = &self.key_holder {
            holder.delete_all(&ctx).await?;
        }
        ctx.restart(self.pipeline.settings.request_timeout());
        response.revision = self.pipeline.write(&ctx, change).await?.revision;
        if is_usable {
            self.use_newest().await?;
        } else {
            keyring.set_locked(Some(Locked::NotRecoverable));
        }
        response.done = true;
        if let Some(locked) = keyring.locked() {
            response.locked = locked.to_string();
            response.hint = locked.hint().unwrap_or_default();
        }
        Ok(response)
    }
}
