//! The requests for alerts, with the permissions that they need.
//!
//! ```text
//!   read on alert/APPLICATION     alerts, silences, undelivered notifications, who is on call
//!   write on alert/APPLICATION    acknowledge, silence, send again, test; alerts of other programs
//! ```

mod change;
mod compare;
mod history;
mod leader;
mod read;
mod receive;

use meridian_access::decide::is_allowed;
use meridian_access::principal::Principal;
use meridian_configuration::paths::path;
use meridian_core::requirement::Requirement;
use meridian_core::verb::Verb;

pub use self::change::{
    AcknowledgeAlert, CreateSilence, EndSilence, ResendNotification, TestReceiver,
};
pub use self::compare::{CompareShifts, ComparedShift};
pub use self::history::{AlertHistory, OpenAlertHistory, PastEvent};
pub use self::leader::{AdvanceAlerts, FiringAlerts, LeaderView, ReadForLeader, is_unused};
pub use self::read::{
    AlertDetails, AlertList, ListAlerts, ListSilences, ListUndelivered, ListedAlert, ListedSilence,
    OnCall, OnCallShift, ShowAlert,
};
pub use self::receive::{
    End, ExamineAlerts, ParsedAlerts, ReceiveAlerts, ReceivedAlert, RefusedAlert, parse, parts,
};

fn on_alerts(verb: Verb, application: &str) -> Requirement {
    path(verb, format!("alert/{application}"))
}

/// Whether a caller may see the alerts of an application.
fn sees(principal: &Principal, application: &str) -> bool {
    match principal {
        Principal::Anonymous | Principal::System => true,
        Principal::Caller(caller) => {
            let required = [on_alerts(Verb::Read, application)];
            is_allowed(&caller.rights, &required)
        }
    }
}
