//! Removes one user from the ledgers of all experiments.
//!
//! The sums stay, because they identify nobody. If the user returns, they count as a new unit.

use std::fmt;

use meridian_core::codec::StoredRow as _;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Compare, Op};
use meridian_core::view::View;

use super::units::Units;
use super::{HELD, Held};
use crate::collect::{Action, unit_hash};
use crate::rejection::ExperimentRejection;
use crate::rows::{self, Counts, Page, Run, Table};

/// What takes the place of a held event, because the position in a ring follows from its length.
const ERASED: Held =
    Held { unit: 0, at_s: 0, action: Action { numerators: 0, denominators: 0, value: 0.0 } };

/// The text that identifies a unit in events. It is personal data, and is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct UnitKey(pub Box<str>);

impl fmt::Debug for UnitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UnitKey(..)")
    }
}

/// The part of a transaction that removes a unit.
#[derive(Default)]
pub struct Removal {
    pub guards: Vec<Compare>,
    pub ops: Vec<Op>,
    /// The number of experiments that knew the unit.
    pub experiments: u64,
}

/// Plans the removal of the exposure, the conversions and the held events of a unit.
pub fn remove(view: &dyn View, key: &UnitKey) -> Result<Removal, Rejection> {
    let mut removal = Removal::default();
    for stored in rows::read_all(view, None)? {
        let (name, experiment, run) = (&stored.name, &stored.experiment, stored.run());
        let hash = unit_hash(name, experiment, &key.0);
        let mut units = Units::new(view, run);
        units.remove(hash)?;
        let ops = [units.puts(), without_held_events(view, run, hash)?].concat();
        if ops.is_empty() {
            continue;
        }

        // Writing the tally makes a concurrent count stale, which could bring the unit back.
        let Counts { tally, unchanged, .. } = rows::read_counts(view, name, experiment)?;
        removal.ops.extend(ops);
        removal.ops.push(Table::Tally.put(run, 0, &tally));
        removal.guards.extend(unchanged);
        removal.guards.push(rows::experiment_unchanged(name, stored.revision));
        removal.experiments += 1;
    }
    Ok(removal)
}

fn without_held_events(view: &dyn View, run: Run<'_>, hash: u64) -> Result<Vec<Op>, Rejection> {
    let mut ops = vec![];
    for row in HELD.table.encoded(view, run)? {
        let Page(events) =
            Page::<Held>::decode(&row.value).ok_or(ExperimentRejection::Unreadable)?;
        if events.iter().any(|held| held.unit == hash) {
            let kept = events.into_iter().map(|held| if held.unit == hash { ERASED } else { held });
            ops.push(Space::EXPERIMENT.put(row.key, Page(kept.collect()).encode()));
        }
    }
    Ok(ops)
}
