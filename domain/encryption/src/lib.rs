//! Encryption: the replicated rows about the keys of the cluster.
//!
//! ```text
//!   row `keyring`            the slots that open the root key of the cluster      changed by operators
//!   row `keyring-rotation`   storage keys from before this time are replaced      changed by operators
//!   row `keyring-users`      with which slot each member opens its keyring        changed by members
//! ```
//!
//! The rows are in [`Space::CLUSTER`](meridian_core::key::Space::CLUSTER) of the tenant `default`. They contain no secrets: the
//! root key in the slots is encrypted. This crate knows of the slots only their version.
//!
//! Deliberately absent: keys, and whether new slots are valid. The member that receives a request checks that, and every
//! member verifies slots before it uses them.

mod rejection;
mod request;
mod rows;

pub use rejection::EncryptionRejection;
pub use request::{GiveUpSlots, ReadSharedKeyring, ReplaceSlots, RotateStorageKeys, SetSlotUsers};
pub use rows::{SharedKeyring, SlotUser, root_key};
