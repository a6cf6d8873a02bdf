//! Erasures in words, for the audit trail. The trail outlasts an erasure, so no description names a data subject.

use meridian_access::description::{Describe, Description};

use crate::protection::ProtectTenant;
use crate::request::{EraseSubject, FinishErasure, StoreSubject};
use crate::shred::{CancelShred, ConfirmShred, DeleteKeys, RequestShred, ShredTenant};

impl Describe for ProtectTenant {
    fn describe(&self) -> Description {
        Description::new(if self.is_protected {
            "protect the tenant"
        } else {
            "end the protection of the tenant"
        })
    }
}

impl Describe for StoreSubject {
    fn describe(&self) -> Description {
        Description::new("store the key of a data subject")
    }
}

impl Describe for EraseSubject {
    fn describe(&self) -> Description {
        Description::new("erase a data subject")
    }
}

impl Describe for FinishErasure {
    fn describe(&self) -> Description {
        let Self { number, .. } = self;
        Description::new(format!("finish the erasure {number}"))
    }
}

impl Describe for RequestShred {
    fn describe(&self) -> Description {
        Description::new("request the erasure of the tenant")
    }
}

impl Describe for ConfirmShred {
    fn describe(&self) -> Description {
        Description::new("confirm the erasure of the tenant")
    }
}

impl Describe for CancelShred {
    fn describe(&self) -> Description {
        Description::new("cancel the erasure of the tenant")
    }
}

impl Describe for ShredTenant {
    fn describe(&self) -> Description {
        Description::new("erase the tenant")
    }
}

impl Describe for DeleteKeys {
    fn describe(&self) -> Description {
        let Self { space, .. } = self;
        Description::new(format!("delete the rows of the erased tenant in the space {space}"))
    }
}
