//! The parts of audit trails: archived once, and shared by all full backups.
//!
//! ```text
//!   audit/KEYS_PART_PIECE_PIECES    a record with up to 16 MiB of a part; most parts have one
//!
//!   manifest: tenant, sealed, oldest body  +  names of the objects  -->  the parts of that backup
//! ```
//!
//! A manifest does not list its parts, so its size does not depend on the trails. Upload, restore,
//! verification and retention all derive them with [`Inventory::select`]. The tree in the snapshot
//! then proves that they are the right ones.
//!
//! `KEYS` stands for the public keys of the backup, so a restore needs no earlier private key. A
//! part is archived again after they change, and once more, as hashes, after it was pruned.
//!
//! Parts outlive the members that signed them, and may have no signature. So the signature of the
//! manifest vouches for them, through that tree. A part needs its own only before a gap.
//!
//! A part that is missing prevents neither a backup nor a restore, because the keys and values do
//! not depend on it. Verification reports it, and the next backup adds it.

mod inventory;
mod transfer;

use meridian_storage::audit::Reference;
use serde::{Deserialize, Serialize};

pub(crate) use inventory::Inventory;
pub(crate) use transfer::upload;
pub use transfer::{Scope, download, verify};

/// What a full backup needs of the parts of one trail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedTrail {
    pub tenant: u32,
    /// The number of records that are in parts.
    pub sealed: u64,
    /// The bodies before this record are pruned.
    pub oldest_body: u64,
}

impl From<&Reference> for SealedTrail {
    fn from(reference: &Reference) -> Self {
        let Reference { tenant, sealed, oldest_body } = reference;
        Self { tenant: tenant.0, sealed: sealed.size(), oldest_body: *oldest_body }
    }
}
