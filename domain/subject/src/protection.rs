//! The protection of a tenant against its deletion, in [`Space::SUBJECT`].
//!
//! ```text
//!   deletion-protection     exists while the tenant is protected
//! ```
//!
//! Administrators of the cluster delete tenants. The protection belongs to the tenant, so one of its own administrators has to
//! remove it first. Shredding removes it, because two people have agreed.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

const VERSION: u8 = 1;
const KEY: &[u8] = b"deletion-protection";

fn range() -> KeyRange {
    KeyRange::single(Bytes::from_static(KEY))
}

/// Whether the tenant must not be deleted.
pub fn is_protected(view: &dyn View) -> Result<bool, Rejection> {
    let found = view.range(&Range::of(Space::SUBJECT, range()))?;
    Ok(!found.kvs.is_empty())
}

pub(crate) fn remove() -> Op {
    Op::delete(Space::SUBJECT, range())
}

/// Protects the tenant, or removes the protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProtectTenant {
    pub is_protected: bool,
}

impl FeatureWrite for ProtectTenant {
    fn describe(&self) -> Description {
        Description::new(if self.is_protected {
            "protect the tenant"
        } else {
            "end the protection of the tenant"
        })
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let needed = Requirement::new(Verb::PolicyWrite, Target::Tenant);
        Ok(Requirements::from_iter([needed]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        if is_protected(call.view)? == self.is_protected {
            return Ok(Txn::default());
        }
        if !self.is_protected {
            return Ok(Txn::single(remove()));
        }
        let (key, value) = (Bytes::from_static(KEY), Bytes::from_static(&[VERSION]));
        Ok(Txn::single(Op::put(Space::SUBJECT, key, value)))
    }

    /// Tenants are deleted to make space, so a full store must not prevent their protection.
    fn is_stop(&self) -> bool {
        self.is_protected
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
