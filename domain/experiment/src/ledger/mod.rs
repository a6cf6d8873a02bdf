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
//!
//! While the split differs from that at the start, only guardrails count. Known units keep their first
//! variant, and new ones join the [cohort](crate::sums::Sums::cohorts) of that split.
//!
//! Earlier versions have counted exposures without a ledger. In their experiments, the event of an
//! unknown unit counts for the variant of its context, because its exposure may never be repeated.

pub mod erasure;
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
use crate::sums::COHORT_ARMS_MAX;

const IDS: Ring = Ring { table: Table::Ids, rows: 4_096, records_per_row: 64 };
const HELD: Ring = Ring { table: Table::Held, rows: 2_048, records_per_row: 32 };
/// How long an event may precede its exposure, because the clocks of programs differ.
const CLOCK_TOLERANCE_S: u32 = 60;
/// A write of this size takes no further delivery.
const WRITE_BYTES: usize = 384 * 1024;
/// Members below this level read the sums without the journal. They ignore the other tables.
const JOURNAL_LEVEL: u32 = 6;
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
    has_unrecorded_units: bool,
    units: Units<'a>,
    /// The ids in the deliveries that are not recorded yet.
    unseen_ids: BTreeSet<u64>,
    /// The held events of the new units that the deliveries expose.
    releasable: BTreeMap<u64, Vec<Held>>,
    new_ids: Vec<[u8; 8]>,
    new_held: Vec<Held>,
    /// The hashes of the splits of later cohorts, if this write has added one.
    new_cohorts: Option<Vec<u64>>,
    /// That of the current entry.
    later_split: Option<u64>,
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
    let counts = rows::read_counts(view, &stored.name, &stored.experiment)?;
    let mut ledger = Ledger {
        view,
        stored,
        has_unrecorded_units: counts.tally.unrecorded(&counts.sums) > 0,
        counts,
        units: Units::new(view, stored.run()),
        unseen_ids: BTreeSet::new(),
        releasable: BTreeMap::new(),
        new_ids: vec![],
        new_held: vec![],
        new_cohorts: None,
        later_split: None,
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
                Fact::Acted { id, .. } => self.unseen_ids.extend(*id),
                Fact::Exposed { .. } if self.units.get(*unit)?.is_none() => {
                    self.releasable.insert(*unit, vec![]);
                }
                Fact::Exposed { .. } | Fact::Paused => {}
            }
        }

        if !self.unseen_ids.is_empty() {
            self.remove_recorded_ids()?;
        }
        if !self.releasable.is_empty() {
            for held in HELD.read::<Held>(self.view, self.stored.run())? {
                self.releasable.entry(held.unit).and_modify(|events| events.push(held));
            }
        }
        Ok(())
    }

    /// Almost every write visits all recorded ids. So their pages are not decoded, and two bytes
    /// rule out most ids without a search.
    fn remove_recorded_ids(&mut self) -> Result<(), Rejection> {
        let mut candidates = vec![false; 1 << u16::BITS];
        for id in &self.unseen_ids {
            if let Some(is_candidate) = candidates.get_mut(usize::from(*id as u16)) {
                *is_candidate = true;
            }
        }

        for page in IDS.table.encoded(self.view, self.stored.run())? {
            // The version and the length of a page are shorter than an id.
            let (_, ids) = page.value.as_rchunks::<8>();
            for id in ids {
                let id = u64::from_le_bytes(*id);
                if matches!(candidates.get(usize::from(id as u16)), Some(true)) {
                    self.unseen_ids.remove(&id);
                }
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
        let (variants, tally) = (self.variants(), &mut self.counts.tally);
        let &Entry::Identified { unit: hash, arm, later_split, at_s, ref fact } = entry else {
            tally.anonymous += u64::from(*entry == Entry::Anonymous);
            tally.contradicted += u64::from(*entry == Entry::Contradicted);
            tally.invalid += u64::from(*entry == Entry::Invalid);
            return Ok(Outcome::Unassigned);
        };
        self.later_split = later_split;
        if let Fact::Acted { id: Some(id), .. } = fact {
            if !self.unseen_ids.remove(id) {
                return Ok(Outcome::Duplicate);
            }
            self.new_ids.push(id.to_le_bytes());
            tally.ids += 1;
        }

        let Some(mut unit) = self.units.get(hash)? else {
            return self.enter_unknown(hash, arm, at_s, fact);
        };
        if !unit.is_moved && unit.arm < variants && arm.is_some_and(|arm| arm != unit.arm) {
            unit.is_moved = true;
            tally.moved += 1;
        }

        let outcome = match fact {
            Fact::Exposed { earlier } if unit.exposed_s == 0 => {
                tally.assumed = tally.assumed.saturating_sub(1);
                unit.exposed_s = at_s;
                self.expose(hash, unit.arm, earlier);
                Outcome::Counted
            }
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
        if self.counts.tally.is_full() {
            return Ok(Outcome::Unassigned);
        }
        if let Fact::Acted { action, .. } = *fact {
            if let Some(arm) =
                arm.filter(|_| self.has_unrecorded_units && self.later_split.is_none())
            {
                let mut unit = Unit { arm, exposed_s: 0, conversions: 0, is_moved: false };
                let outcome = self.act(hash, &mut unit, at_s, action);
                self.counts.tally.assumed += 1;
                self.units.set(hash, unit)?;
                return Ok(outcome);
            }

            let held = Held { unit: hash, at_s, action };
            self.releasable.entry(hash).and_modify(|events| events.push(held));
            self.new_held.push(held);
            self.counts.tally.held += 1;
        }
        let (Fact::Exposed { earlier }, Some(arm)) = (fact, arm) else {
            return Ok(Outcome::Unassigned);
        };
        let Some(arm) = self.cohort()?.map(|cohort| cohort * self.variants() + arm) else {
            return Ok(Outcome::Unassigned);
        };

        self.expose(hash, arm, earlier);
        let mut unit = Unit { arm, exposed_s: at_s, conversions: 0, is_moved: false };
        for held in self.releasable.remove(&hash).unwrap_or_default() {
            let outcome = self.act(hash, &mut unit, held.at_s, held.action);
            self.counts.tally.released += u64::from(outcome != Outcome::Late);
        }
        self.units.set(hash, unit)?;
        Ok(Outcome::Counted)
    }

    fn variants(&self) -> u8 {
        self.stored.experiment.arms.len() as u8
    }

    /// The number of the cohort that a new unit joins; none if there is no room for another one.
    fn cohort(&mut self) -> Result<Option<u8>, Rejection> {
        let Some(split) = self.later_split else { return Ok(Some(0)) };
        let mut splits = match &self.new_cohorts {
            Some(splits) => splits.clone(),
            None => {
                let stored = Table::Cohorts.get::<Page<u64>>(self.view, self.stored.run(), 0)?;
                stored.map(|page| page.0).unwrap_or_default()
            }
        };
        if let Some(at) = splits.iter().position(|known| *known == split) {
            return Ok(Some(at as u8 + 1));
        }

        splits.push(split);
        let cohort = splits.len();
        let has_room = (cohort + 1) * usize::from(self.variants()) <= COHORT_ARMS_MAX;
        if !has_room || self.view.cluster().level() < level::EXPERIMENT_CHANGES {
            return Ok(None);
        }
        self.new_cohorts = Some(splits);
        Ok(Some(cohort as u8))
    }

    /// Whether the present entry of a unit with this variant counts for guardrails alone.
    fn is_only_guarded(&self, arm: u8) -> bool {
        self.later_split.is_some() || arm >= self.variants()
    }

    fn expose(&mut self, hash: u64, arm: u8, earlier: &[(u8, f64)]) {
        self.counts.tally.units += 1;
        self.observe(hash, arm, Part::Unit, 1.0);
        for (metric, value) in earlier {
            self.observe(hash, arm, Part::Earlier(*metric), *value);
        }
    }

    /// Adds an event of an exposed unit to the metrics that measure it.
    fn act(&mut self, hash: u64, unit: &mut Unit, at_s: u32, action: Action) -> Outcome {
        if at_s.saturating_add(CLOCK_TOLERANCE_S) < unit.exposed_s {
            return Outcome::Late;
        }

        let before = self.observations.len();
        for (metric, at) in self.stored.experiment.definition.metrics.iter().zip(0_u8..) {
            if !metric.is_guardrail && self.is_only_guarded(unit.arm) {
                continue;
            }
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
        if !self.is_only_guarded(arm) {
            self.counts.tally.moved_in_sums = self.counts.tally.moved;
        }
    }

    fn into_txn(self) -> Result<Txn, Rejection> {
        let (view, name, run) = (self.view, &self.stored.name, self.stored.run());
        let Counts { sums, mut tally, mut unchanged } = self.counts;
        let mut ops = self.units.puts();
        if ops.is_empty() && self.batches.is_empty() {
            return Ok(Txn::default());
        }
        ops.extend(self.new_cohorts.map(|splits| Table::Cohorts.put(run, 0, &Page(splits))));
        ops.extend(IDS.append(view, run, self.new_ids, tally.ids)?);
        ops.extend(HELD.append(view, run, self.new_held, tally.held)?);

        let has_journal = view.cluster().level() >= JOURNAL_LEVEL;
        let records: usize = self.batches.iter().map(|batch| 1 + batch.observations.len()).sum();
        if has_journal && tally.journal_rows < JOURNAL_ROWS_MAX && records <= JOURNAL_RECORDS_MAX {
            ops.push(Table::Journal.put(run, tally.journal_rows, &Page(self.batches)));
            tally.journal_rows += 1;
        } else {
            ops.push(rows::put_sums(name, &sums));
            tally.journal_rows = 0;
        }

        ops.push(Table::Tally.put(run, 0, &tally));
        unchanged.push(rows::experiment_unchanged(name, self.stored.revision));
        Ok(Txn::guarded(unchanged, ops))
    }
}
