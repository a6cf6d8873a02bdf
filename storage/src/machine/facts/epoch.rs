//! The fact with the epoch of the cluster. It exists only in clusters that were restored or recovered.

use bytes::Bytes;
use meridian_core::epoch::Epoch;
use prost::Message;

use super::{EPOCH, Fact, value};

#[derive(Clone, PartialEq, Message)]
struct EpochBody {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(bool, tag = "2")]
    begins_muted: bool,
}

pub(in crate::machine) fn epoch_key() -> Bytes {
    Bytes::from_static(&[EPOCH])
}

pub(in crate::machine) fn epoch(epoch: Epoch) -> Bytes {
    value(&EpochBody { number: epoch.number, begins_muted: epoch.begins_muted })
}

pub(super) fn parse(body: &[u8]) -> Option<Fact> {
    let EpochBody { number, begins_muted } = EpochBody::decode(body).ok()?;
    Some(Fact::Epoch(Epoch { number, begins_muted }))
}
