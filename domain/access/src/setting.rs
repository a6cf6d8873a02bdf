//! Reads of small settings of the cluster or a tenant, such as a policy. They have a fixed permission, are cheap, and
//! do not reveal values of other keys, so their other properties follow from these.

use std::fmt::Debug;

use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::principal::Caller;
use crate::request::{Call, Read, Required};

/// A read of a setting. Implements [`Read`].
pub trait SettingRead: Debug + Send + Sync {
    type Value: Send;

    /// The required permission.
    fn permission(&self) -> (Verb, Target);

    /// Reads the setting.
    fn read(&self, view: &dyn View) -> Result<Self::Value, Rejection>;
}

impl<R: SettingRead> Read for R {
    type Answer = R::Value;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let (verb, target) = self.permission();
        Ok(Requirements::from_iter([Requirement::new(verb, target)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        self.read(call.view)
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}
