//! Which members should lead: those whose disks have space, whose clocks agree with the majority,
//! and which are not on probation ([`crate::progress`]).

use std::sync::Arc;

use crate::clocks::Clocks;
use crate::pressure::DiskPressure;
use crate::progress::Tracker;

/// Knows the members that should not lead. Clones share their state.
#[derive(Clone)]
pub struct Suitability {
    pub pressure: Arc<DiskPressure>,
    pub clocks: Arc<Clocks>,
    pub tracker: Arc<Tracker>,
}

impl Suitability {
    /// Whether this member knows no reason why another one should not lead.
    pub fn of(&self, member: u64) -> bool {
        let hindered = self.tracker.reporting(|report| report.is_unfit || report.is_disk_stalled);
        !hindered.contains(&member)
            && !self.pressure.full_members().contains(&member)
            && !self.clocks.is_wrong(member)
    }
}
