//! The ledger decides which events count. It is written in one transaction with the sums.
//!
//! ```text
//!   exposure --> new unit? --> units ---------------------> sums
//!                                |  releases                 ^
//!                                v                           | exposed: the variant of the unit
//!                           held events <-- not exposed -- event <-- new id? <-- ids
//! ```
//!
//! A unit counts once, for the variant of its first exposure, and converts once for each metric.
//! An event can overtake its exposure if different programs report them, so recent events of
//! unknown units are held. A unit is new only once, so no event is released twice.

mod ring;
mod units;

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::codec::little_endian;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;
use meridian_core::{encoding, level};

use self::ring::Ring;
use self::units::{Unit, Units};
use crate::collect::{Action, Batch, Delivery, Entry, Fact, Observation, Outcome, Part};
use crate::definition::MetricKind;
use crate::rows::{self, Counts, Page, StoredExperiment, Table};
use crate::statistics::groups::GROUPS;
use crate::sums::Tally;

const IDS: Ring = Ring { table: Table::Ids, rows: 4_096, records_per_row: 64 };
const HELD: Ring = Ring { table: Table::Held, rows: 2_048, records_per_row: 32 };
/// How long an event may precede its exposure, because the clocks of programs differ.
const CLOCK_TOLERANCE_S: u32 = 60;
/// A write of this size takes no further delivery.
const WRITE_BYTES: usize = 384 * 1024;
const JOURNAL_ROWS_MAX: u16 = 64;
/// More batches and observations need about as much space as the sums.
const JOURNAL_RECORDS_MAX: usize = 128;

/// An event of a unit without an exposure.
#[derive(Clone, Copy)]
struct Held {
    unit: u64,
    at_s: u32,
    action: Action,
}

encoding! {
    struct Held { unit, at_s, action }
    struct Action { numerators, denominators, value as little_endian }
}

/// The state of an experiment during one write.
struct Ledger<'a> {
    view: &'a dyn View,
    stored: &'a StoredExperiment,
    counts: Counts,
    units: Units<'a>,
    /// The ids in the deliveries that are not recorded yet.
    unseen_ids: BTreeSet<[u8; 8]>,
    /// The held events of the new units that the deliveries expose.
    releasable: BTreeMap<u64, Vec<Held>>,
    new_ids: Vec<[u8; 8]>,
    new_held: Vec<Held>,
    /// Those of the current delivery.
    observations: Vec<Observation>,
    batches: Vec<Batch>,
}

/// Counts as many deliveries as fit into a write, at least one. Returns their outcomes.
pub(crate) fn count(
    view: &dyn View,
    stored: &StoredExperiment,
    deliveries: &[Delivery],
) -> Result<(Txn, Vec<Vec<Outcome>>), Rejection> {
    let mut ledger = Ledger {
        view,
        stored,
        counts: rows::read_counts(view, &stored.name, &stored.experiment)?,
        units: Units::new(view, &stored.name),
        unseen_ids: BTreeSet::new(),
        releasable: BTreeMap::new(),
        new_ids: vec![],
        new_held: vec![],
        observations: vec![],
        batches: vec![],
    };
    ledger.search_rings(deliveries)?;

    let mut outcomes = vec![];
    for delivery in deliveries {
        outcomes.push(ledger.deliver(delivery)?);
        let appended = size_of_val(&*ledger.new_ids) + size_of_val(&*ledger.new_held);
        if ledger.units.changed_bytes + appended >= WRITE_BYTES {
            break;
        }
    }
    Ok((ledger.into_txn()?, outcomes))
}

impl Ledger<'_> {
    /// Reads each ring at most once for all deliveries.
    fn search_rings(&mut self, deliveries: &[Delivery]) -> Result<(), Rejection> {
        for entry in deliveries.iter().flat_map(|delivery| &delivery.entries) {
            let Entry::Identified { unit, fact, .. } = entry else { continue };
            match fact {
                Fact::Acted { id, .. } => self.unseen_ids.extend(id.map(u64::to_le_bytes)),
                Fact::Exposed { .. } if self.units.get(*unit)?.is_none() => {
                    self.releasable.insert(*unit, vec![]);
                }
                Fact::Exposed { .. } | Fact::Paused => {}
            }
        }

        if !self.unseen_ids.is_empty() {
            for id in IDS.read::<[u8; 8]>(self.view, &self.stored.name)? {
                self.unseen_ids.remove(&id);
            }
        }
        if !self.releasable.is_empty() {
            for held in HELD.read::<Held>(self.view, &self.stored.name)? {
                self.releasable.entry(held.unit).and_modify(|events| events.push(held));
            }
        }
        Ok(())
    }

    fn deliver(&mut self, delivery: &Delivery) -> Result<Vec<Outcome>, Rejection> {
        if self.counts.sums.contains(delivery.id) {
            return Ok(vec![Outcome::Duplicate; delivery.entries.len()]);
        }
        let before = self.counts.tally;
        let outcomes = delivery.entries.iter().map(|entry| self.enter(entry));
        let outcomes = outcomes.collect::<Result<_, _>>()?;

        // The exposures of returning users change nothing, and need no space.
        if !self.observations.is_empty() || self.counts.tally != before {
            let batch =
                Batch { id: delivery.id, observations: std::mem::take(&mut self.observations) };
            self.counts.sums.add(&batch);
            self.batches.push(batch);
        }
        Ok(outcomes)
    }

    fn enter(&mut self, entry: &Entry) -> Result<Outcome, Rejection> {
        let tally = &mut self.counts.tally;
        let &Entry::Identified { unit: hash, arm, at_s, ref fact } = entry else {
            tally.anonymous += u64::from(*entry == Entry::Anonymous);
            tally.contradicted += u64::from(*entry == Entry::Contradicted);
            return Ok(Outcome::Unassigned);
        };
        if let Fact::Acted { id: Some(id), .. } = fact {
            if !self.unseen_ids.remove(&id.to_le_bytes()) {
                return Ok(Outcome::Duplicate);
            }
            self.new_ids.push(id.to_le_bytes());
            tally.ids += 1;
        }

        let Some(mut unit) = self.units.get(hash)? else {
            return self.enter_unknown(hash, arm, at_s, fact);
        };
        if !unit.is_moved && arm.is_some_and(|arm| arm != unit.arm) {
            unit.is_moved = true;
            tally.moved += 1;
        }

        let outcome = match fact {
            Fact::Exposed { .. } => {
                unit.exposed_s = unit.exposed_s.min(at_s);
                Outcome::Duplicate
            }
            Fact::Acted { action, .. } => self.act(hash, &mut unit, at_s, *action),
            Fact::Paused => Outcome::Unassigned,
        };
        self.units.set(hash, unit)?;
        Ok(outcome)
    }

    /// Enters a fact about a unit without an earlier exposure.
    fn enter_unknown(
        &mut self,
        hash: u64,
        arm: Option<u8>,
        at_s: u32,
        fact: &Fact,
    ) -> Result<Outcome, Rejection> {
        if self.counts.tally.units >= Tally::UNITS_MAX {
            return Ok(Outcome::Unassigned);
        }
        if let Fact::Acted { action, .. } = *fact {
            let held = Held { unit: hash, at_s, action };
            self.releasable.entry(hash).and_modify(|events| events.push(held));
            self.new_held.push(held);
            self.counts.tally.held += 1;
        }
        let (Fact::Exposed { earlier }, Some(arm)) = (fact, arm) else {
            return Ok(Outcome::Unassigned);
        };

        self.counts.tally.units += 1;
        self.observe(hash, arm, Part::Unit, 1.0);
        for (metric, value) in earlier {
            self.observe(hash, arm, Part::Earlier(*metric), *value);
        }

        let mut unit = Unit { arm, exposed_s: at_s, conversions: 0, is_moved: false };
        for held in self.releasable.remove(&hash).unwrap_or_default() {
            let outcome = self.act(hash, &mut unit, held.at_s, held.action);
            self.counts.tally.released += u64::from(outcome != Outcome::Late);
        }
        self.units.set(hash, unit)?;
        Ok(Outcome::Counted)
    }

    /// Adds an event of an exposed unit to the metrics that measure it.
    fn act(&mut self, hash: u64, unit: &mut Unit, at_s: u32, action: Action) -> Outcome {
        if at_s.saturating_add(CLOCK_TOLERANCE_S) < unit.exposed_s {
            return Outcome::Late;
        }

        let before = self.observations.len();
        for (metric, at) in self.stored.experiment.definition.metrics.iter().zip(0_u8..) {
            let bit = 1_u32 << at;
            if action.denominators & bit != 0 {
                self.observe(hash, unit.arm, Part::Denominator(at), action.value);
            }
            if action.numerators & bit == 0 || unit.conversions & bit != 0 {
                continue;
            }
            let (part, value) = match metric.kind {
                MetricKind::Conversion => {
                    unit.conversions |= bit;
                    (Part::Total(at), 1.0)
                }
                MetricKind::Sum | MetricKind::Ratio { .. } => (Part::Total(at), action.value),
                MetricKind::Quantile { .. } => (Part::Value(at), action.value),
            };
            self.observe(hash, unit.arm, part, value);
        }
        if self.observations.len() > before { Outcome::Counted } else { Outcome::Duplicate }
    }

    fn observe(&mut self, hash: u64, arm: u8, part: Part, value: f64) {
        let group = (hash % GROUPS as u64) as u8;
        self.observations.push(Observation { arm, group, part, value });
        self.counts.tally.moved_in_sums = self.counts.tally.moved;
    }

    fn into_txn(self) -> Result<Txn, Rejection> {
        let (view, name) = (self.view, &self.stored.name);
        let Counts { sums, mut tally, mut unchanged } = self.counts;
        let mut ops = self.units.puts();
        if ops.is_empty() && self.batches.is_empty() {
            return Ok(Txn::default());
        }
        ops.extend(IDS.append(view, name, self.new_ids, tally.ids)?);
        ops.extend(HELD.append(view, name, self.new_held, tally.held)?);

        // Older members read the sums without the journal.
        let has_journal = view.cluster().level() >= level::LAYER_DIFFERENCES;
        let records: usize = self.batches.iter().map(|batch| 1 + batch.observations.len()).sum();
        if has_journal && tally.journal_rows < JOURNAL_ROWS_MAX && records <= JOURNAL_RECORDS_MAX {
            ops.push(Table::Journal.put(name, tally.journal_rows, &Page(self.batches)));
            tally.journal_rows += 1;
        } else {
            ops.push(rows::put_sums(name, &sums));
            tally.journal_rows = 0;
        }

        ops.push(Table::Tally.put(name, 0, &tally));
        unchanged.push(rows::experiment_unchanged(name, self.stored.revision));
        Ok(Txn::guarded(unchanged, ops))
    }
}
