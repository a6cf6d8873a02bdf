//! The read and the writes of the rows, with their permissions.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Read, Required};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::rejection::EncryptionRejection;
use crate::rows::{self, SharedKeyring, SlotUser};

/// Reads [`SharedKeyring`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadSharedKeyring {
    /// Whether the caller will change the slots. Then the permission for that is needed already.
    pub for_change: bool,
}

/// Replaces the slots of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceSlots {
    /// The encoded slot table.
    pub slots: Bytes,
    /// The version of the table from which this one was made; none if the cluster had no slots.
    pub replaces: Option<u64>,
    /// Replaces what is known about the members that use the slots; empty: it stays as it is.
    pub users: Vec<SlotUser>,
}

/// Says with which slots members open their keyrings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetSlotUsers {
    pub users: Vec<SlotUser>,
}

/// Gives up the slots of the cluster, because all their secrets are lost. Without new slots, the cluster has no keys, as before its
/// first start with encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GiveUpSlots {
    /// The version of the slot table that is given up.
    pub version: u64,
    /// The new slot table; none if a member publishes it later.
    pub slots: Option<Bytes>,
    /// The members that use the new slots.
    pub users: Vec<SlotUser>,
}

/// Requests that every member replaces its storage keys from before this time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RotateStorageKeys {
    pub unix_ms: u64,
}

fn only(verb: Verb) -> Requirements {
    Requirements::from_iter([Requirement::new(verb, Target::Cluster)])
}

impl Read for ReadSharedKeyring {
    type Answer = SharedKeyring;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(if self.for_change { Verb::KeysSlot } else { Verb::ClusterRead }))
    }

    fn answer(&self, call: Call<'_>) -> Result<SharedKeyring, Rejection> {
        SharedKeyring::of(call.view)
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

impl FeatureWrite for ReplaceSlots {
    fn describe(&self) -> Description {
        Description::new("replace the slots of the keyring")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(Verb::KeysSlot))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    /// The first leader shares its slots, and members add slots for their key files.
    fn is_allowed_for_system(&self) -> bool {
        true
    }

    /// Without the slots, members could not open their files.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (before, row_version) = rows::read_slots(call.view)?;
        let version = |slots: &Bytes| {
            let version = rows::version_of(slots);
            version.ok_or(EncryptionRejection::Unreadable)
        };
        let before = before.as_ref().map(version).transpose()?;
        if before != self.replaces {
            return Err(EncryptionRejection::Changed.into());
        }
        if before >= Some(version(&self.slots)?) {
            let what = "new slots must have a higher version than the present ones".into();
            return Err(EncryptionRejection::Invalid { what }.into());
        }
        let mut txn = rows::write_slots(row_version, &self.slots);
        if !self.users.is_empty() {
            let (_, row_version) = rows::read_users(call.view)?;
            let users = rows::write_users(row_version, &self.users);
            txn.compares.extend(users.compares);
            txn.success.extend(users.success);
        }
        Ok(txn)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for SetSlotUsers {
    fn describe(&self) -> Description {
        Description::new("record which members use the keyring")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(Verb::KeysSlot))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    /// It only describes what the member has done.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (_, row_version) = rows::read_users(call.view)?;
        Ok(rows::write_users(row_version, &self.users))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for GiveUpSlots {
    fn describe(&self) -> Description {
        let Self { version, .. } = self;
        Description::new(format!("give up version {version} of the slots of the keyring"))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter(
            [Verb::KeysSlot, Verb::KeysShred].map(|verb| Requirement::new(verb, Target::Cluster)),
        ))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (slots, row_version) = rows::read_slots(call.view)?;
        if slots.as_deref().and_then(rows::version_of) != Some(self.version) {
            return Err(EncryptionRejection::Changed.into());
        }
        let (_, users_version) = rows::read_users(call.view)?;
        let mut txn = rows::write_users(users_version, &self.users);
        let slots = match &self.slots {
            Some(slots) => rows::write_slots(row_version, slots),
            None => rows::delete_slots(row_version),
        };
        txn.compares.extend(slots.compares);
        txn.success.extend(slots.success);
        Ok(txn)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for RotateStorageKeys {
    fn describe(&self) -> Description {
        Description::new("rotate the storage keys")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(Verb::KeysRotate))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (before, version) = rows::read_rotation(call.view)?;
        Ok(rows::write_rotation(version, self.unix_ms.max(before)))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
