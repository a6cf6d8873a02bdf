//! The rows of experiments, in [`Space::EXPERIMENT`].
//!
//! ```text
//!   x <application> 0 <name>     the definition and the state
//!   s <application> 0 <name>     the sums, and the last batch of each sender
//!   s <application> 0 <name> 0 <start:8> <table> <number:2>     a row of a `Table`
//! ```
//!
//! The sums have kilobytes, which each write would add to the log. Small writes therefore append
//! their batches to a journal, which a later write adds to the sums.
//!
//! The store keeps no history of the `s` rows, so they must not be read at earlier revisions.

use bytes::Bytes;
use meridian_configuration::name::Application;
use meridian_core::codec::{Encoding, Reader, StoredRow, Writer, little_endian};
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand};
use meridian_core::view::View;

use crate::collect::{Batch, BatchId, Observation, Part};
use crate::definition::{Correction, Definition, ExperimentName, Goal, Metric, MetricKind};
use crate::rejection::ExperimentRejection;
use crate::state::{Arm, Assignment, Cause, Experiment, Phase};
use crate::statistics::groups::GROUPS;
use crate::statistics::quantile::{Histogram, SECTIONS};
use crate::sums::{ArmSums, GroupSums, MetricSums, Sums, Tally};

const EXPERIMENT: u8 = b'x';
const SUMS: u8 = Space::EXPERIMENT_SUMS;
const ROWS: Space = Space::EXPERIMENT;

/// A stored experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredExperiment {
    pub name: ExperimentName,
    pub experiment: Experiment,
    /// The revision of the row.
    pub revision: Revision,
}

fn key(letter: u8, name: &ExperimentName) -> Bytes {
    let application = name.application.as_str().as_bytes();
    [&[letter], application, &[0], name.name().as_bytes()].concat().into()
}

/// The owner of tables. Older members remove an experiment without its tables, so the time of the
/// start separates them from those of a later experiment with the same name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run<'a> {
    name: &'a ExperimentName,
    started_ms: u64,
}

impl<'a> Run<'a> {
    pub fn new(name: &'a ExperimentName, experiment: &Experiment) -> Self {
        Self { name, started_ms: experiment.started_ms }
    }
}

impl StoredExperiment {
    pub(crate) fn run(&self) -> Run<'_> {
        Run::new(&self.name, &self.experiment)
    }
}

/// The further rows of an experiment. The letters are stored.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum Table {
    Assignment = b'a',
    /// The hashes of the later splits, each with a [cohort](crate::sums::Sums::cohorts).
    Cohorts = b'c',
    Held = b'h',
    Ids = b'i',
    Journal = b'j',
    Permission = b'p',
    Tally = b't',
    Units = b'u',
}

impl Table {
    fn prefix(self, run: Run<'_>) -> Bytes {
        [&key(SUMS, run.name)[..], &[0], &run.started_ms.to_be_bytes(), &[self as u8]]
            .concat()
            .into()
    }

    fn key(self, run: Run<'_>, number: u16) -> Bytes {
        [&self.prefix(run)[..], &number.to_be_bytes()].concat().into()
    }

    pub fn get<T: StoredRow>(
        self,
        view: &dyn View,
        run: Run<'_>,
        number: u16,
    ) -> Result<Option<T>, Rejection> {
        ROWS.row(view, self.key(run, number))?.as_ref().map(decode).transpose()
    }

    /// All rows in the order of their numbers.
    pub fn all<T: StoredRow>(self, view: &dyn View, run: Run<'_>) -> Result<Vec<T>, Rejection> {
        self.encoded(view, run)?.iter().map(decode).collect()
    }

    pub fn encoded(self, view: &dyn View, run: Run<'_>) -> Result<Vec<KeyValue>, Rejection> {
        ROWS.rows(view, KeyRange::prefix(self.prefix(run)))
    }

    pub fn put(self, run: Run<'_>, number: u16, row: &impl StoredRow) -> Op {
        ROWS.put(self.key(run, number), row.encode())
    }
}

/// A row that is a list.
pub(crate) struct Page<T>(pub Vec<T>);

impl<T: Encoding> Encoding for Page<T> {
    fn write(&self, row: &mut Writer) {
        self.0.write(row);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        Vec::read(row).map(Self)
    }
}

impl<T: Encoding> StoredRow for Page<T> {}

fn decode<T: StoredRow>(row: &KeyValue) -> Result<T, Rejection> {
    Ok(T::decode(&row.value).ok_or(ExperimentRejection::Unreadable)?)
}

fn name_of(key: &[u8]) -> Option<ExperimentName> {
    let text = std::str::from_utf8(key.get(1..)?).ok()?;
    let (application, name) = text.split_once('\0')?;
    format!("{application}/{name}").parse().ok()
}

fn stored(row: &KeyValue) -> Result<StoredExperiment, ExperimentRejection> {
    let experiment = Experiment::decode(&row.value);
    let found = name_of(&row.key).zip(experiment);
    let (name, experiment) = found.ok_or(ExperimentRejection::Unreadable)?;
    Ok(StoredExperiment { name, experiment, revision: row.mod_revision })
}

/// Reads an experiment.
pub fn read(view: &dyn View, name: &ExperimentName) -> Result<Option<StoredExperiment>, Rejection> {
    let found = ROWS.row(view, key(EXPERIMENT, name))?;
    Ok(found.as_ref().map(stored).transpose()?)
}

/// Reads the experiments of an application, or all, ordered by name.
pub fn read_all(
    view: &dyn View,
    application: Option<&Application>,
) -> Result<Vec<StoredExperiment>, Rejection> {
    let prefix = match application {
        Some(application) => [&[EXPERIMENT], application.as_str().as_bytes(), &[0]].concat(),
        None => vec![EXPERIMENT],
    };
    let rows = ROWS.rows(view, KeyRange::prefix(prefix.into()))?;
    // An unreadable row must not hide the others.
    Ok(rows.iter().filter_map(|row| stored(row).ok()).collect())
}

/// The other experiments with the same rule.
pub(crate) fn read_others_of_rule(
    view: &dyn View,
    name: &ExperimentName,
    definition: &Definition,
) -> Result<Vec<StoredExperiment>, Rejection> {
    let mut found = read_all(view, Some(&name.application))?;
    found.retain(|other| {
        let Definition { environment, flag, rule, .. } = &other.experiment.definition;
        other.name != *name
            && (environment, flag, rule)
                == (&definition.environment, &definition.flag, &definition.rule)
    });
    Ok(found)
}

/// The number of experiments.
pub(crate) fn count(view: &dyn View) -> Result<usize, Rejection> {
    ROWS.count(view, KeyRange::prefix(vec![EXPERIMENT].into()))
}

/// The counted events of an experiment.
pub(crate) struct Counts {
    /// Including the journal.
    pub sums: Sums,
    pub tally: Tally,
    /// Hold until more events are counted.
    pub unchanged: Vec<Compare>,
}

pub(crate) fn read_counts(
    view: &dyn View,
    name: &ExperimentName,
    experiment: &Experiment,
) -> Result<Counts, Rejection> {
    let (run, mut unchanged) = (Run::new(name, experiment), vec![]);
    let mut guarded = |key: Bytes| {
        let row = ROWS.row(view, key.clone())?;
        // Many writes of events have the same revision.
        let version = Operand::Version(row.as_ref().map_or(0, |row| row.version));
        unchanged.push(Compare::equal(ROWS, KeyRange::single(key), version));
        Ok::<_, Rejection>(row)
    };
    let mut sums = match guarded(key(SUMS, name))? {
        Some(row) => decode(&row)?,
        None => Sums::new(experiment.arms.len(), experiment.definition.metrics.len()),
    };
    let tally = match guarded(Table::Tally.key(run, 0))? {
        Some(row) => decode(&row)?,
        None => Tally::default(),
    };

    let journal = Table::Journal.all::<Page<Batch>>(view, run)?;
    for batch in journal.iter().take(tally.journal_rows.into()).flat_map(|page| &page.0) {
        sums.add(batch);
    }
    Ok(Counts { sums, tally, unchanged })
}

/// Holds if the experiment has this revision; zero: if there is none.
pub(crate) fn experiment_unchanged(name: &ExperimentName, revision: Revision) -> Compare {
    ROWS.unchanged(key(EXPERIMENT, name), revision)
}

pub(crate) fn put_experiment(name: &ExperimentName, experiment: &Experiment) -> Op {
    ROWS.put(key(EXPERIMENT, name), experiment.encode())
}

pub(crate) fn put_sums(name: &ExperimentName, sums: &Sums) -> Op {
    ROWS.put(key(SUMS, name), sums.encode())
}

pub(crate) fn delete_all(name: &ExperimentName) -> Vec<Op> {
    let tables = KeyRange::prefix([&key(SUMS, name)[..], &[0]].concat().into());
    vec![ROWS.delete(key(EXPERIMENT, name)), ROWS.delete(key(SUMS, name)), Op::delete(ROWS, tables)]
}

encoding! {
    struct Experiment { definition, arms, unit, phase, created_ms, started_ms, ended_ms, cause, decision }
    struct Definition {
        environment, flag, rule, control, hypothesis, metrics, alpha as little_endian, tuning as little_endian,
        correction, bypasses_approval
    }
    struct Metric { name, event, kind, goal, is_guardrail, covariate }
    enum MetricKind { 0 => Conversion, 1 => Sum, 2 => Ratio { denominator }, 3 => Quantile { thousandths } }
    enum Goal { 0 => Increase, 1 => Decrease }
    enum Correction { 0 => Holm, 1 => BenjaminiHochberg, 2 => None }
    struct Arm { variant, weight }
    enum Phase { 0 => Draft, 1 => Running, 2 => Stopped, 3 => Decided }
    enum Cause { 0 => User, 1 => Guardrail { metric, variant } }

    struct Sums { arms, senders }
    struct ArmSums { units, metrics }
    struct MetricSums { total, denominator, earlier, values }

    struct Assignment { fingerprint, has_ended_reassigned, values, has_ended_with_other_values }
    struct Tally { journal_rows, units, assumed, moved, moved_in_sums, ids, held, released, anonymous, contradicted, invalid }
    struct Batch { id, observations }
    struct Observation { arm, group, part, value as little_endian }
}

impl StoredRow for Experiment {}
impl StoredRow for Sums {}
impl StoredRow for Assignment {}
impl StoredRow for Tally {}

impl Encoding for Part {
    fn write(&self, row: &mut Writer) {
        row.fixed_bytes(&match *self {
            Self::Unit => [0, 0],
            Self::Total(metric) => [1, metric],
            Self::Denominator(metric) => [2, metric],
            Self::Earlier(metric) => [3, metric],
            Self::Value(metric) => [4, metric],
        });
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        match row.fixed_bytes::<2>()? {
            [0, 0] => Some(Self::Unit),
            [1, metric] => Some(Self::Total(metric)),
            [2, metric] => Some(Self::Denominator(metric)),
            [3, metric] => Some(Self::Earlier(metric)),
            [4, metric] => Some(Self::Value(metric)),
            _ => None,
        }
    }
}

/// The number of the sender is random, so it needs all of its bytes.
impl Encoding for BatchId {
    fn write(&self, row: &mut Writer) {
        row.fixed_bytes(&self.sender.to_le_bytes());
        row.number(self.number);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        Some(Self { sender: u64::from_le_bytes(row.fixed_bytes()?), number: row.number()? })
    }
}

/// Most sums are small whole numbers, which need few bytes: twice the number. Others follow the number 1.
impl Encoding for GroupSums {
    fn write(&self, row: &mut Writer) {
        const WHOLE_MAX: f64 = 9_007_199_254_740_992.0;
        row.list(&self.0, |row, value| {
            if value.fract() == 0.0 && (0.0..WHOLE_MAX).contains(value) {
                row.number(*value as u64 * 2);
            } else {
                row.number(1);
                little_endian::write(value, row);
            }
        });
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let sums = row.list(|row| match row.number()? {
            1 => little_endian::read(row),
            twice if twice.is_multiple_of(2) => Some((twice / 2) as f64),
            _ => None,
        })?;
        (sums.is_empty() || sums.len() == GROUPS).then_some(Self(sums))
    }
}

impl Encoding for Histogram {
    fn write(&self, row: &mut Writer) {
        row.number(self.bins.len() as u64);
        for (bin, sections) in &self.bins {
            row.fixed_bytes(&bin.to_le_bytes());
            for count in sections {
                row.number(*count);
            }
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let bins = row.list(|row| {
            let bin = i32::from_le_bytes(row.fixed_bytes()?);
            let mut sections = [0; SECTIONS];
            for count in &mut sections {
                *count = row.number()?;
            }
            Some((bin, sections))
        })?;
        Some(Self { bins: bins.into_iter().collect() })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_configuration::name::Environment;
    use meridian_core::hex::hex;
    use proptest::prelude::*;

    use super::*;

    fn experiment() -> Experiment {
        let metric = |name: &str, kind, covariate: Option<&str>| Metric {
            name: name.into(),
            event: "e".into(),
            kind,
            goal: Goal::Decrease,
            is_guardrail: true,
            covariate: covariate.map(Box::from),
        };
        let denominator = "d".into();
        Experiment {
            definition: Definition {
                environment: Environment::new("prod").unwrap(),
                flag: "flag/1".into(),
                rule: "rule".into(),
                control: "off".into(),
                hypothesis: "more sales".into(),
                metrics: vec![
                    metric("a", MetricKind::Conversion, None),
                    metric("b", MetricKind::Sum, Some("before")),
                    metric("c", MetricKind::Ratio { denominator }, None),
                    metric("d", MetricKind::Quantile { thousandths: 950 }, None),
                ],
                alpha: 0.05,
                tuning: 5_000.0,
                correction: Correction::BenjaminiHochberg,
                bypasses_approval: true,
            },
            arms: vec![Arm { variant: "off".into(), weight: 90 }],
            unit: "company".into(),
            phase: Phase::Decided,
            created_ms: 1,
            started_ms: 2,
            ended_ms: 3,
            cause: Some(Cause::Guardrail { metric: "a".into(), variant: "on".into() }),
            decision: Some("off".into()),
        }
    }

    #[test]
    fn an_experiment_is_decoded_as_it_was() {
        let experiment = experiment();
        let row = experiment.encode();
        assert_eq!(Experiment::decode(&row), Some(experiment));
        for end in 0..row.len() {
            assert_eq!(Experiment::decode(&row[..end]), None);
        }
        let newer = [&[2], &row[1..]].concat();
        assert_eq!(Experiment::decode(&newer), None);
    }

    /// Rows of these formats exist in clusters: the samples must never change.
    #[test]
    fn the_rows_have_the_format_of_version_1() {
        let mut sums = Sums::new(2, 1);
        let observed = |arm, group, part, value| Observation { arm, group, part, value };
        let observations = vec![
            observed(0, 3, Part::Unit, 1.0),
            observed(1, 0, Part::Total(0), 0.5),
            observed(1, 9, Part::Value(0), 20.0),
        ];
        sums.add(&Batch { id: BatchId { sender: 258, number: 300 }, observations });
        assert_eq!(hex(experiment().encode()), EXPERIMENT_ROW);
        assert_eq!(hex(sums.encode()), SUMS_ROW);
    }

    const EXPERIMENT_ROW: &str = "010470726f6406666c61672f310472756c65036f66660a6d6f72652073616c65730401610165000101000162016501010101066265666f7265016301650201640101000164016503b6070101009a9999999999a93f000000000088b340010101036f66665a07636f6d70616e790301020301010161026f6e01036f6666";
    const SUMS_ROW: &str = "01024000000002000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000010000000000014001000000000000e03f000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000001ad01000000000100000000000000000000000000010201000000000000ac02";

    #[test]
    fn a_key_has_the_name() {
        let name: ExperimentName = "checkout/new-basket".parse().unwrap();
        assert_eq!(name_of(&key(EXPERIMENT, &name)), Some(name));
        assert_eq!(name_of(b"x"), None);
    }

    proptest! {
        #[test]
        fn sums_are_decoded_as_they_were(
            observed in proptest::collection::vec((0..2_u8, 0..64_u8, 0..5_usize, -1e9..1e9_f64), 0..40),
        ) {
            let mut sums = Sums::new(2, 1);
            let parts = [Part::Unit, Part::Total(0), Part::Denominator(0), Part::Earlier(0), Part::Value(0)];
            for (number, (arm, group, part, value)) in observed.into_iter().enumerate() {
                let value = if number % 2 == 0 { value.round() } else { value };
                let observation = Observation { arm, group, part: parts[part], value };
                let id = BatchId { sender: number as u64 % 3, number: number as u64 + 1 };
                sums.add(&Batch { id, observations: vec![observation] });
            }
            prop_assert_eq!(Sums::decode(&sums.encode()), Some(sums));
        }
    }
}
