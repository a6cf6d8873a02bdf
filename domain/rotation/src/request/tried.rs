//! A rollback or a new value with a credential of a rotation, after a member has checked it.
//!
//! The leader writes the rotation before each call that ends a credential. So the result of that
//! attempt holds as long as the rotation has not changed.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{AnsweredWrite, Call, FeatureWrite, Required};
use meridian_configuration::name::SecretName;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;
use meridian_core::view::View;
use meridian_secret::write::SecretWrite;

use crate::rejection::RotationRejection;
use crate::rows;

/// A write that takes effect only if a rotation has not changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TriedWrite {
    pub write: SecretWrite,
    /// The secret with the rotation. It is another one if the value is a copy.
    pub rotated: SecretName,
    /// The revision of the rotation before the attempt.
    pub rotation: Revision,
}

impl FeatureWrite for TriedWrite {
    fn describe(&self) -> Description {
        self.write.describe()
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        self.write.required_permissions(view, caller)
    }

    fn stop_reserve(&self, view: &dyn View) -> Option<u64> {
        self.write.stop_reserve(view)
    }

    fn reach(&self, view: &dyn View) -> Reach {
        self.write.reach(view)
    }

    fn is_allowed_for_system(&self) -> bool {
        self.write.is_allowed_for_system()
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let secret = &self.rotated;
        if rows::read(call.view, secret)?.is_none_or(|stored| stored.revision != self.rotation) {
            return Err(RotationRejection::Moved { secret: secret.to_string() }.into());
        }
        let mut txn = self.write.plan(call)?;
        txn.compares.push(rows::rotation_unchanged(secret, self.rotation));
        Ok(txn)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl AnsweredWrite for TriedWrite {
    type Answer = u32;

    fn answer_at(&self, view: &dyn View, revision: Revision) -> Result<u32, Rejection> {
        self.write.answer_at(view, revision)
    }
}
