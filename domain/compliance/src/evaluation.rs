//! What the continuous evaluation stores: the controls that fail, their spans, and that it has run on a day.

use std::collections::BTreeMap;

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::codec::{Encoding, Reader, StoredRow, Writer};
use meridian_core::encoding;
use meridian_core::key::KeyRange;
use meridian_core::kv::Delete;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;

use crate::check::Status;
use crate::control::CATALOGUE;
use crate::day::Day;
use crate::record::{self, DailyRun, FailedControls, ROWS, RUNS_KEPT_DAYS, Records};
use crate::report::Report;
use crate::span::{self, EVALUATION, Span, Spans, Trouble, Troubles};

/// The maximum number of places that a failure names.
const PLACES_MAX: usize = 100;

/// Stores the result of an evaluation: which controls fail, and once a day how many. Only the cluster does this.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreRun {
    pub day: Day,
    pub run: DailyRun,
    pub failed: FailedControls,
    /// By control. None below [`level::CONTROL_PERIODS`].
    pub troubles: Option<BTreeMap<u8, Troubles>>,
}

encoding! {
    struct StoreRun { day, run, failed, troubles as if_present }
}

/// Leaders of earlier versions cannot read a further field, not even an empty one.
mod if_present {
    use super::{Encoding, Reader, Writer};

    #[expect(clippy::ref_option, reason = "`encoding!` passes the field")]
    pub fn write<T: Encoding>(value: &Option<T>, row: &mut Writer) {
        if let Some(value) = value {
            value.write(row);
        }
    }

    #[expect(clippy::option_option, reason = "the outer one says whether it is readable")]
    pub fn read<T: Encoding>(row: &mut Reader<'_>) -> Option<Option<T>> {
        if row.is_at_end() { Some(None) } else { T::read(row).map(Some) }
    }
}

/// A member that does not lead sends it to the leader.
impl StoredRow for StoreRun {}

impl StoreRun {
    pub fn new(report: &Report, level: u32) -> Self {
        let number = |status| u32::try_from(report.count(status)).unwrap_or(u32::MAX);
        let mut failed = FailedControls::default();
        for result in report.results.iter().filter(|result| result.status_now == Some(Status::Fail))
        {
            let places = failed.0.entry(result.control.number).or_default();
            if places.len() < PLACES_MAX {
                places.push(result.environment.clone());
            }
        }
        let run = DailyRun {
            passed: number(Status::Pass),
            failed: number(Status::Fail),
            open: number(Status::NeedsAttestation),
            revision: report.revision,
        };
        let mut troubles: BTreeMap<u8, Troubles> = BTreeMap::new();
        for result in &report.results {
            let found = result.trouble.clone().map(|it| (result.environment.clone(), it));
            troubles.entry(result.control.number).or_default().extend(found);
        }
        let troubles = (level >= level::CONTROL_PERIODS).then_some(troubles);
        Self { day: report.today, run, failed, troubles }
    }

    /// Says that the controls cannot be evaluated.
    pub fn without_result(day: Day) -> Self {
        let trouble: Troubles = [("".into(), (Trouble::Incomplete, "".into()))].into();
        Self { day, troubles: Some([(EVALUATION, trouble)].into()), ..Self::default() }
    }

    fn has_result(&self) -> bool {
        self.troubles.as_ref().is_none_or(|troubles| !troubles.contains_key(&EVALUATION))
    }

    /// Whether there is something to store: the first result of a day, other troubles than before, or a clock that was wrong.
    pub fn is_new(&self, view: &dyn View) -> Result<bool, Rejection> {
        let has_news = self.has_result()
            && (ROWS.row(view, record::run_key(self.day))?.is_none()
                || record::failed_controls(view)? != self.failed
                || ROWS.count(view, self.future())? > 0);
        Ok(has_news || !self.span_ops(view, self.day.start_ms())?.is_empty())
    }

    /// Writes the spans that change.
    fn span_ops(&self, view: &dyn View, now_ms: u64) -> Result<Vec<Op>, Rejection> {
        let troubles =
            self.troubles.as_ref().filter(|_| view.cluster().level() >= level::CONTROL_PERIODS);
        let Some(troubles) = troubles else { return Ok(vec![]) };
        let (stored, mut ops) = (span::read(view)?, vec![]);
        let controls = CATALOGUE.iter().map(|control| control.number).filter(|_| self.has_result());
        for control in controls.chain([EVALUATION]) {
            let before = stored.get(&control).cloned().unwrap_or_default();
            let mut spans = before.clone();
            if control == EVALUATION {
                self.add_unevaluated(view, &mut spans)?;
            }
            spans.update(troubles.get(&control).cloned().unwrap_or_default(), now_ms);
            ops.extend((spans != before).then(|| ROWS.put(span::key(control), spans.encode())));
        }
        Ok(ops)
    }

    /// Adds the time before the first evaluation, or the days since the last one.
    fn add_unevaluated(&self, view: &dyn View, Spans(spans): &mut Spans) -> Result<(), Rejection> {
        if spans.is_empty() {
            spans.push(Span::unevaluated(0, None));
        } else if self.has_result() && ROWS.row(view, record::run_key(self.day))?.is_none() {
            let next = Records::read(view)?.runs.keys().next_back().map(|last| last.plus(1));
            let missed = next.filter(|next| *next < self.day);
            spans.extend(
                missed.map(|day| Span::unevaluated(day.start_ms(), Some(self.day.start_ms()))),
            );
        }
        Ok(())
    }

    /// The results of the future are those of a wrong clock. Protections would take the last one for the present day. Clocks of
    /// members may differ a little, so the next day can have begun for one of them.
    fn future(&self) -> KeyRange {
        KeyRange { start: record::run_key(self.day.plus(2)), ..record::runs() }
    }
}

impl LeaderWrite for StoreRun {
    fn describe(&self) -> Description {
        let Self { day, .. } = self;
        Description::new(format!("store the results of the compliance controls of {day}"))
    }

    /// It only records what was found.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::OPERATING_RECORDS)?;
        if !self.is_new(view)? {
            return Ok(Txn::default());
        }
        let present = ROWS.row(view, record::failed_key())?.map_or(0, |row| row.mod_revision);
        let guards = vec![ROWS.unchanged(record::failed_key(), present)];
        let mut ops = self.span_ops(view, call.now_ms)?;
        if !self.has_result() {
            return Ok(Txn::guarded(guards, ops));
        }
        ops.push(ROWS.put(record::failed_key(), self.failed.encode()));
        if ROWS.count(view, self.future())? > 0 {
            ops.push(Op::Delete(Delete { space: ROWS, range: self.future(), prev_kv: false }));
        }
        let today = record::run_key(self.day);
        if ROWS.row(view, today.clone())?.is_none() {
            ops.push(ROWS.put(today, self.run.encode()));
            let runs = Records::read(view)?.runs;
            let old = runs.keys().filter(|day| self.day.since(**day) > RUNS_KEPT_DAYS);
            ops.extend(old.map(|day| ROWS.delete(record::run_key(*day))));
        }
        Ok(Txn::guarded(guards, ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
