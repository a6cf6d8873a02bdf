//! The emergency freeze: a freeze window that begins now.
//!
//! It is an ordinary freeze window ([`FreezeState`]), with the same effect: changes in it need `break glass`, and so does its
//! early end. Only its start is shorter: one request without a name and times, which everybody on call may send.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_configuration::change::set::{ChangeSet, Edit};
use meridian_configuration::change::{ChangeOperation, ConfigIntent};
use meridian_configuration::key::Key;
use meridian_configuration::name::{ChangeId, Environment, FreezeName};
use meridian_configuration::ramp_delay::is_continued;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::row::FreezeState;
use meridian_core::rejection::Rejection;
use meridian_core::reserve;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::permission::on_call;
use crate::rejection::IncidentRejection;

/// The maximum number of open emergency freezes of a tenant.
const FREEZES_MAX: u32 = 100;
/// The longest emergency freeze: a week.
pub const SECONDS_MAX: u64 = 7 * 24 * 60 * 60;
/// The length if the request has none.
pub const SECONDS_DEFAULT: u64 = 4 * 60 * 60;

/// Freezes an environment with its descendants, or all, from now on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmergencyFreeze {
    /// The name of the change.
    pub change: ChangeId,
    /// `None`: all environments.
    pub environment: Option<Environment>,
    pub seconds: u64,
    pub reason: Box<str>,
}

impl EmergencyFreeze {
    /// A name that no open window has: an open one cannot be changed. An ended window for whose successor steps of ramps may wait is
    /// the last choice.
    fn window(call: Call<'_>) -> Result<FreezeName, Rejection> {
        let reader = RowReader::of(call.view);
        let mut continued = None;
        for number in 1..=FREEZES_MAX {
            let name = match number {
                1 => "emergency".to_owned(),
                number => format!("emergency-{number}"),
            };
            let name = FreezeName::new(&name)?;
            match reader.state::<FreezeState>(&Key::Freeze(name.clone()))? {
                Some(known) if call.now_ms < known.until_ms => {}
                Some(known) if is_continued(&reader, &known, call.now_ms)? => {
                    continued.get_or_insert(name);
                }
                _ => return Ok(name),
            }
        }

        let what = "emergency freezes";
        let limit = FREEZES_MAX as usize;
        continued.ok_or_else(|| IncidentRejection::TooMany { what, limit }.into())
    }
}

impl FeatureWrite for EmergencyFreeze {
    fn describe(&self) -> Description {
        Description::new("freeze changes now")
            .within(self.environment.as_ref())
            .because(&self.reason)
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(on_call(caller, "freeze/emergency"))
    }

    fn stop_reserve(&self, _: &dyn View) -> Option<u64> {
        Some(reserve::STOP_BYTES)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        if !(1..=SECONDS_MAX).contains(&self.seconds) {
            let what = "an emergency freeze lasts a second to a week".into();
            return Err(IncidentRejection::Invalid { what }.into());
        }
        let state = FreezeState {
            environment: self.environment.clone(),
            from_ms: call.now_ms,
            until_ms: call.now_ms.saturating_add(self.seconds * 1_000),
            reason: self.reason.clone(),
        };
        let name = Self::window(call)?;
        let mut set = ChangeSet::new(self.change.clone(), vec![Edit::SetFreeze { name, state }]);
        set.reason = self.reason.clone();
        let commit = ConfigIntent { operation: ChangeOperation::Commit(set) };
        commit.plan(call)
    }
}
