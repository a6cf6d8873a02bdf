//! The numbers of instances in one observation, and the comparison of the selected ones with the
//! others.

/// The living instances that follow documents of the change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InstanceCounts {
    /// Those that the stage holds.
    pub selected: u64,
    /// Those of them that use the new values.
    pub applied: u64,
    /// Those that have used the new values for the whole stage, and kept working.
    pub steady: u64,
    /// Those that use the new values, but have not reported for the whole stage yet.
    pub waiting: u64,
    /// Those that have restarted or replaced another one, and not run for long enough since then.
    pub restarted: u64,
    /// Those that have used the new values for less than a minute.
    pub fresh: u64,
    /// Those that serve far fewer requests than before.
    pub faltering: u64,
    /// Those that keep the new values ready for a synchronised switch, or use them already.
    pub prepared: u64,
    /// Those that rejected the new values, or cannot use them.
    pub rejected: u64,
    /// Those that count towards the percentage of the step, but need no seat.
    pub unseated: u64,
    /// The names of which the step selects its percentage.
    pub eligible: u64,
    /// The eligible instances that are selected, or have run for so long that they are no surplus
    /// of a deployment.
    pub established: u64,
    /// All instances that are not selected.
    pub others: u64,
    /// Those of them that the percentage could have selected as well; without a percentage, all.
    pub comparable: u64,
    /// Comparable instances that have started in this stage, and those that falter.
    pub others_restarted: u64,
    pub others_faltering: u64,
}

impl InstanceCounts {
    /// Whether so many instances have not reported for the whole stage that the others are no
    /// evidence for them.
    pub fn are_waiting(&self) -> bool {
        self.waiting * 20 > self.selected
    }

    /// Whether instances restart because of the new values, and have to prove that they run with
    /// them.
    pub fn are_restarting(&self) -> bool {
        is_conspicuous((self.restarted, self.selected), (self.others_restarted, self.comparable))
    }

    /// Whether instances do less work because of the new values.
    pub fn are_faltering(&self) -> bool {
        self.faltering > 0 && self.steady == 0
            || is_conspicuous(
                (self.faltering, self.selected),
                (self.others_faltering, self.comparable),
            )
    }
}

/// Whether something happens to more than one in twenty of the selected instances, and to more
/// than twice the share of the others if there are any. Each pair is a part and its whole.
pub(crate) fn is_conspicuous(selected: (u64, u64), others: (u64, u64)) -> bool {
    selected.0 * 20 > selected.1
        && (others.1 == 0 || selected.0 * others.1 > 2 * others.0 * selected.1)
}
