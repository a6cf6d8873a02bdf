//! Work that is overdue in data from a backup.
//!
//! The lost cluster may have done that work already, or somebody may have withdrawn it. So the first
//! leader [halts](crate::halt) automation before it does any, and a person resumes it.
//! The same transaction [activates](meridian_core::epoch) the epoch, so later leaders do not check
//! again.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, LeaderWrite, Read, Required};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::system_only;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::halt::{self, Halt};

/// One piece of overdue work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overdue {
    /// Its kind, in the plural and with the command that lists it.
    pub kind: &'static str,
    pub name: String,
}

/// What the leader would do at once in a tenant. Only for the cluster itself.
#[derive(Clone, Copy, Debug)]
pub struct FindOverdue(pub fn(Call<'_>) -> Result<Vec<Overdue>, Rejection>);

impl Read for FindOverdue {
    type Answer = Vec<Overdue>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Overdue>, Rejection> {
        if halt::check(call.view).is_err() {
            return Ok(vec![]);
        }
        (self.0)(call)
    }
}

/// Ends the check of a restored cluster, and halts its automation if any work is overdue. It is
/// sent to the tenant `default`.
#[derive(Clone, Debug)]
pub struct HoldOverdue {
    /// The kinds of the overdue work. All tenants can read them, so they name no tenant.
    pub kinds: Vec<&'static str>,
}

impl HoldOverdue {
    fn reason(&self) -> String {
        format!(
            "the cluster was restored from a backup, and this work is overdue: {}. The log of the \
             first leader names the tenants. Cancel what is outdated, and confirm the rest with \
             `meridian resume --reason TEXT`",
            self.kinds.join(", ")
        )
    }
}

impl LeaderWrite for HoldOverdue {
    fn describe(&self) -> Description {
        if self.kinds.is_empty() {
            return Description::new("start the automation of the restored cluster");
        }
        Description::new("halt the automation of the cluster").because(&self.reason())
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_stop(&self) -> bool {
        true
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let cluster = call.view.cluster();
        let mut txn = Txn::default();
        // Below this level there is neither a halt nor scheduled work.
        if !self.kinds.is_empty() && cluster.level() >= level::INCIDENTS {
            let author = call.principal.recorded_name(call.view).into();
            let halt = Halt { author, since_ms: call.now_ms, reason: self.reason().into() };
            txn = halt::begin(call.view, halt::Scope::Cluster, &halt)?;
        }
        // Only a person activates a muted cluster.
        if !cluster.epoch().begins_muted {
            txn.success.extend(cluster.epoch().activation().success);
        }
        Ok(txn)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
