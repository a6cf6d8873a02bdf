//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::request::{GiveUpSlots, ReplaceSlots, RotateStorageKeys, SetSlotUsers};

impl Describe for ReplaceSlots {
    fn describe(&self) -> Description {
        Description::new("replace the slots of the keyring")
    }
}

impl Describe for SetSlotUsers {
    fn describe(&self) -> Description {
        Description::new("record which members use the keyring")
    }
}

impl Describe for GiveUpSlots {
    fn describe(&self) -> Description {
        let Self { version, .. } = self;
        Description::new(format!("give up version {version} of the slots of the keyring"))
    }
}

impl Describe for RotateStorageKeys {
    fn describe(&self) -> Description {
        Description::new("rotate the storage keys")
    }
}
