//! The number of instances that took part in a stage.
//!
//! Members keep reports only in memory, and a dead instance does not report again. After their
//! restart, the survivors would seem to be all instances. So the rollout stores the highest numbers
//! of each stage. Numbers have a fixed size, and let a new instance replace an old one.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attendance {
    pub selected: u64,
    pub others: u64,
}

impl Attendance {
    pub(crate) fn highest(self, other: Self) -> Self {
        Self { selected: self.selected.max(other.selected), others: self.others.max(other.others) }
    }

    /// The instances that no member knows any more.
    #[must_use]
    pub fn without(self, known: Self) -> Self {
        Self {
            selected: self.selected.saturating_sub(known.selected),
            others: self.others.saturating_sub(known.others),
        }
    }

    /// Whether another count lacks more than one in twenty of the selected instances.
    pub fn exceeds(self, other: Self) -> bool {
        self.without(other).selected.saturating_mul(20) > self.selected
    }

    /// Whether the share of missing instances is also more than twice that among the others.
    /// Without others, more than half must be missing: a deployment counts each instance twice.
    pub(crate) fn has_dropped_to(self, known: Self) -> bool {
        let missing = self.without(known);
        if self.others == 0 {
            return missing.selected * 2 > self.selected;
        }
        self.exceeds(known) && missing.selected * self.others > 2 * missing.others * self.selected
    }
}
