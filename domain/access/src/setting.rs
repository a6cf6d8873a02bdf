//! Requests for small settings of the cluster or a tenant, such as a policy. They have a fixed permission, are cheap, and
//! do not reveal values of other keys, so their other properties follow from these.

use std::fmt::Debug;

use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::description::Describe;
use crate::principal::Caller;
use crate::reach::Reach;
use crate::request::{Call, FeatureWrite, Read, Required};

/// A read of a setting. Implements [`Read`].
pub trait SettingRead: Debug + Send + Sync {
    type Value: Send;

    /// The required permission.
    fn permission(&self) -> (Verb, Target);

    /// Reads the setting.
    fn read(&self, view: &dyn View) -> Result<Self::Value, Rejection>;
}

/// A write of a setting. Implements [`FeatureWrite`].
pub trait SettingWrite: Describe + Debug + Send + Sync {
    /// The required permission.
    fn permission(&self) -> (Verb, Target);

    /// Whether the cluster itself may do this. It needs no permission.
    fn is_allowed_for_cluster(&self) -> bool {
        self.permission().1 == Target::SystemOnly
    }

    /// The transaction that writes the setting. See [`FeatureWrite::plan`].
    fn write(&self, call: Call<'_>) -> Result<Txn, Rejection>;
}

fn single((verb, target): (Verb, Target)) -> Requirements {
    Requirements::from_iter([Requirement::new(verb, target)])
}

impl<R: SettingRead> Read for R {
    type Answer = R::Value;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(single(self.permission()))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        self.read(call.view)
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

impl<W: SettingWrite> FeatureWrite for W {
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(single(self.permission()))
    }

    /// No program reads a setting.
    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        self.is_allowed_for_cluster()
    }

    /// The cluster only records what it has done.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        self.write(call)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
