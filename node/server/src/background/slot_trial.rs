//! Lets all members try a slot of a key service before it replaces the present one.
//!
//! Members share the slot, but each has its own plugin. One plugin that has a wrong key, or gets a
//! new key before the others, must not take a working slot from the other members.

use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::members::ask_members;
use meridian_keyring::SlotTable;
use meridian_keyring::slot::{Method, Slot};
use meridian_member::keyring::key_service::KeyService;
use meridian_member::keyring::open::KeySources;
use meridian_member::pipeline::Pipeline;
use meridian_raft::Unavailable;
use prost::Message as _;
use tokio::time::Instant;

/// The peer method: the planned slots as `BytesValue`, to whether the member would lose a working
/// slot as `BoolValue`.
pub const ASK_SLOT_TRIAL: u16 = 81;

/// Longer than all attempts of one call to a key service.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);

/// The names of the members that would lose a working slot. Members that do not answer are not
/// among them, because the others may need the new slot for their next start.
pub(super) async fn objectors(pipeline: &Pipeline, planned: &SlotTable) -> Vec<String> {
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let answers = ask_members::<bool>(pipeline, ASK_SLOT_TRIAL, &planned.encode(), deadline).await;
    answers.into_iter().filter(|(_, loses)| *loses == Some(true)).map(|(name, _)| name).collect()
}

/// Answers [`ASK_SLOT_TRIAL`].
pub async fn answer(pipeline: &Pipeline, body: Bytes) -> Result<Bytes, Unavailable> {
    let planned = Bytes::decode(body).ok().and_then(|slots| SlotTable::decode(&slots).ok());
    let planned = planned.ok_or(Unavailable::NotCapable)?;
    let present = pipeline.keyring().with_own(|own| own.table().slots().to_vec());
    let sources = KeySources::of(&pipeline.settings);

    let mut loses = false;
    for old in present.unwrap_or_default() {
        let new = planned.slots().iter().find(|new| new.key == old.key && new.method != old.method);
        if let Some((new, service)) = new.zip(sources.service()) {
            loses |= tokio::join!(opens(service, &old), opens(service, new)) == (true, false);
        }
    }
    Ok(loses.encode_to_vec().into())
}

async fn opens(service: &KeyService, slot: &Slot) -> bool {
    let Method::Service(encrypted) = &slot.method else { return false };
    service.decrypt(encrypted, slot.key).await.is_ok()
}
