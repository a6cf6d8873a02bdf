//! The state of a run, which is replicated.

use bytes::Bytes;
use meridian_configuration::change::set::ChangeSet;
use meridian_configuration::row::sized;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::KeyRange;
use meridian_core::time::MINUTE_MS;

/// The retries of a step that must not be given up.
pub const TRIES_UNLIMITED: u32 = u32::MAX;

const DAY_MINUTES: u64 = 24 * 60;

/// What is executed. Its number is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Runbook,
    Chaos,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Runbook => "runbook",
            Self::Chaos => "chaos",
        }
    }
}

/// A run. Times are in milliseconds since 1970; zero: not yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub kind: Kind,
    /// The document, as `application/document@environment`.
    pub source: Box<str>,
    /// The procedure or experiment in the document.
    pub name: Box<str>,
    /// Who started it. Changes have this author.
    pub author: Box<str>,
    /// The incident to which it belongs.
    pub incident: Option<u32>,
    pub started_ms: u64,
    pub ended_ms: u64,
    /// Why the remaining steps are skipped; empty: they are not.
    pub stopped: Box<str>,
    pub steps: Vec<Step>,
}

/// A step with its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub id: Box<str>,
    /// What happens and why, for people.
    pub description: Box<str>,
    pub work: Work,
    /// The number of people who must approve it first.
    pub approvals: u32,
    /// How long requests and checks may take, with all retries.
    pub timeout_ms: u64,
    pub retries: u32,
    pub on_failure: OnFailure,
    /// Positions of steps without which it is skipped.
    pub depends_on: Vec<u32>,
    /// The position of a step whose effect this one ends. It is executed if, and only if, that step has begun.
    pub undoes: Option<u32>,
    pub state: StepState,
}

/// What a step does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// A person does it and confirms it. The text is a command to copy; it may be empty.
    Person { command: Box<str> },
    /// A change of configuration. Its name is replaced by that of the step.
    Change(ChangeSet),
    /// Reverts the change of the step that it [undoes](Step::undoes).
    Revert,
    /// A signed request to an endpoint from the settings of the members.
    Call {
        endpoint: Box<str>,
        /// `run`, `start` or `stop`.
        action: Box<str>,
        /// The definition of the step or experiment, as JSON.
        definition: Box<str>,
    },
    /// Checks conditions.
    Check {
        conditions: Vec<Condition>,
        /// Zero: wait until all conditions hold. Otherwise they must hold for this time, or the step fails.
        hold_ms: u64,
        /// When the step may be done.
        window: Option<Window>,
    },
}

/// A condition on the result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// An expression for Prometheus.
    pub query: Box<str>,
    /// Whether the query must have a result. Otherwise it must have none.
    pub expects_result: bool,
    /// How long it may be violated.
    pub for_ms: u64,
}

/// A time of the week, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Bit 0 is Monday.
    pub weekdays: u8,
    /// The first and the last minute of the day.
    pub from: u32,
    pub until: u32,
}

impl Window {
    pub fn contains(self, at_ms: u64) -> bool {
        let minutes = at_ms / MINUTE_MS;
        let minute = (minutes % DAY_MINUTES) as u32;
        // 1970-01-01 was a Thursday.
        let weekday = (minutes / DAY_MINUTES + 3) % 7;
        self.weekdays & (1 << weekday) != 0 && (self.from..=self.until).contains(&minute)
    }
}

/// What happens after the last failure of a step. Its number is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnFailure {
    /// The run stops.
    #[default]
    Abort,
    Continue,
    /// The run stops, and its changes are reverted.
    Rollback,
}

/// How far a step is. Its number is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Waiting,
    Active,
    Done,
    Failed,
    Skipped,
}

impl Phase {
    pub fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Active => "active",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        }
    }
}

/// The part of a step that changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepState {
    pub phase: Phase,
    /// The people who have approved it.
    pub approved_by: Vec<Box<str>>,
    pub began_ms: u64,
    pub ended_ms: u64,
    /// The number of failures.
    pub failures: u32,
    /// When the leader continues.
    pub next_ms: u64,
    /// Whether its change was submitted. In an active step, it waits for approvals or the end of a
    /// freeze window.
    pub is_proposed: bool,
    /// Since when it waits for something, or conditions are violated.
    pub troubled_ms: u64,
    /// Since when each condition is violated; zero: it holds. Empty if all hold, and before level 3.
    pub violated_ms: Vec<u64>,
    /// Who confirmed it; empty: the leader executed it.
    pub confirmed_by: Box<str>,
    /// A comment of a person or the leader.
    pub note: Box<str>,
}

impl StepState {
    /// Since when a condition is violated.
    pub(crate) fn violated_since_ms(&self, condition: usize) -> Option<u64> {
        if self.violated_ms.is_empty() {
            return Some(self.troubled_ms).filter(|since_ms| *since_ms > 0);
        }
        self.violated_ms.get(condition).copied().filter(|since_ms| *since_ms > 0)
    }
}

impl Run {
    pub fn has_ended(&self) -> bool {
        self.ended_ms > 0
    }

    /// The position of the step that is next or active.
    pub fn current(&self) -> Option<usize> {
        let is_open = |step: &Step| matches!(step.state.phase, Phase::Waiting | Phase::Active);
        self.steps.iter().position(is_open)
    }

    /// How it ended, or that it runs.
    pub fn outcome(&self) -> &'static str {
        let failed = |step: &Step| step.state.phase == Phase::Failed;
        match (self.has_ended(), self.stopped.is_empty()) {
            (false, true) => "running",
            (false, false) => "stopping",
            (true, false) => "stopped",
            (true, true) if self.steps.iter().any(failed) => "failed",
            (true, true) => "done",
        }
    }
}

encoding! {
    struct Run { kind, source, name, author, stopped, incident, started_ms, ended_ms, steps as steps }
    enum Kind { 0 => Runbook, 1 => Chaos }
    struct Step {
        id, description, work, approvals, timeout_ms, retries, on_failure, depends_on, undoes, state
    }
    enum Work {
        0 => Person { command },
        1 => Change(set as sized),
        2 => Revert,
        3 => Call { endpoint, action, definition },
        4 => Check { conditions, hold_ms, window },
    }
    struct Condition { query, expects_result, for_ms }
    struct Window { weekdays, from, until }
    enum OnFailure { 0 => Abort, 1 => Continue, 2 => Rollback }
    struct StepState {
        phase, approved_by, began_ms, ended_ms, failures, next_ms, is_proposed, troubled_ms, confirmed_by, note;
        violated_ms
    }
    enum Phase { 0 => Waiting, 1 => Active, 2 => Done, 3 => Failed, 4 => Skipped }
}

impl StoredRow for Run {}

/// The steps, and then the times of violated conditions by the position of their step. Versions before 0.1.1 cannot read these times,
/// so they are omitted if there are none.
mod steps {
    use meridian_core::codec::{Encoding as _, Reader, Writer};

    use super::Step;

    pub fn write(steps: &[Step], row: &mut Writer) {
        row.list(steps, |row, step| step.write(row));
        let violated = steps.iter().map(|step| step.state.violated_ms.clone());
        let violated = (0..).zip(violated).filter(|(_, times)| !times.is_empty());
        let violated: Vec<(u32, Vec<u64>)> = violated.collect();
        if !violated.is_empty() {
            violated.write(row);
        }
    }

    pub fn read(row: &mut Reader<'_>) -> Option<Vec<Step>> {
        let mut steps = Vec::<Step>::read(row)?;
        if row.is_at_end() {
            return Some(steps);
        }
        let violated = Vec::<(u32, Vec<u64>)>::read(row)?;
        let is_canonical = !violated.is_empty() && violated.is_sorted_by(|a, b| a.0 < b.0);
        for (at, times) in violated {
            let step = steps.get_mut(at as usize).filter(|_| !times.is_empty())?;
            step.state.violated_ms = times;
        }
        is_canonical.then_some(steps)
    }
}

/// The key of the number of the last run.
pub(crate) fn counter_key() -> Bytes {
    Bytes::from_static(b"m")
}

pub(crate) fn run_key(number: u32) -> Bytes {
    [b"r", &number.to_be_bytes()[..]].concat().into()
}

pub(crate) fn runs() -> KeyRange {
    KeyRange::prefix(Bytes::from_static(b"r"))
}

/// The number in the key of a run.
pub(crate) fn number_of(key: &[u8]) -> Option<u32> {
    let number = key.strip_prefix(b"r")?.try_into().ok()?;
    Some(u32::from_be_bytes(number))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_row_has_the_format_of_version_1() {
        let run = Run {
            kind: Kind::Chaos,
            source: "ops/chaos".into(),
            name: "slow".into(),
            author: "user:ann".into(),
            incident: Some(7),
            started_ms: 1_000,
            ended_ms: 0,
            stopped: "".into(),
            steps: vec![Step {
                id: "start".into(),
                description: "x".into(),
                work: Work::Call {
                    endpoint: "mesh".into(),
                    action: "start".into(),
                    definition: "{}".into(),
                },
                approvals: 1,
                timeout_ms: 600,
                retries: 2,
                on_failure: OnFailure::Continue,
                depends_on: vec![0],
                undoes: None,
                state: StepState {
                    phase: Phase::Active,
                    approved_by: vec!["bob".into()],
                    began_ms: 1_001,
                    next_ms: 1_002,
                    note: "n".into(),
                    ..StepState::default()
                },
            }],
        };
        let frozen = b"\x01\x01\x09ops/chaos\x04slow\x08user:ann\0\x01\x07\xe8\x07\0\x01\
            \x05start\x01x\x03\x04mesh\x05start\x02{}\x01\xd8\x04\x02\x01\x01\0\0\
            \x01\x01\x03bob\xe9\x07\0\0\xea\x07\0\0\0\x01n";
        assert_eq!(run.encode(), &frozen[..]);
        assert_eq!(Run::decode(frozen), Some(run.clone()));
        let mut violated = run;
        violated.steps.first_mut().unwrap().state.violated_ms = vec![0, 300];
        let frozen = [&frozen[..], b"\x01\0\x02\0\xac\x02"].concat();
        assert_eq!(violated.encode(), frozen);
        assert_eq!(Run::decode(&frozen), Some(violated));
    }

    #[test]
    fn a_window_is_in_utc() {
        let window = Window { weekdays: 0b1, from: 9 * 60, until: 15 * 60 };
        // 2026-12-21 is a Monday.
        let monday_ms = 1_797_811_200_000;
        let hour_ms = 60 * MINUTE_MS;
        assert!(!window.contains(monday_ms + 9 * hour_ms - 1));
        assert!(window.contains(monday_ms + 9 * hour_ms));
        assert!(window.contains(monday_ms + 15 * hour_ms));
        assert!(!window.contains(monday_ms + 15 * hour_ms + MINUTE_MS));
        assert!(!window.contains(monday_ms + 33 * hour_ms));
    }

    proptest! {
        #[test]
        fn any_row_is_decoded_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..80)) {
            if let Some(run) = Run::decode(&bytes) {
                prop_assert_eq!(run.encode(), bytes);
            }
        }
    }
}
