//! The encoding of a rollout.

use meridian_configuration::name::ChangeId;
use meridian_core::codec::{Encoding, Reader, Writer, big_endian};
use meridian_core::encoding;

use super::{DocumentPlace, StoredRollout, Transition};
use crate::audience::Audience;
use crate::baseline::{Baseline, Sample};
use crate::error_test::{Cohort, ErrorTest};
use crate::losses::{Cause, Loss, Losses};
use crate::plan::{Analysis, Gate, Plan, Source, Step};
use crate::seats::Seats;
use crate::state::{AbortReason, PauseReason, Rollout, Roster, Stage, Status};
use crate::work::{Pace, Work};

/// What precedes the seats. At level 6, two numbers of instances are here, which are never both
/// zero.
const WITH_SEATS: (u64, u64) = (0, 0);

encoding! {
    struct DocumentPlace { application, document, environment }
    struct Transition { at_ms, by, stage, status }
    struct Rollout {
        plan, stage, status, since_ms, switch_ms, pinned, crashed, waits_for, test, requests, errors;
        name, seats, roster, baseline
    }
    struct Seats(fingerprints);
    struct Roster { size, filled_ms, is_prolonged, peak, losses }
    struct Losses {
        selected, successors, failed, others, others_failed, first_ms, last_ms, others_last_ms,
        streak, stalled, others_stalled, named
    }
    struct Loss { instance, cause }
    enum Cause { 0 => Ended, 1 => Restarted, 2 => Failed, 3 => Stalled }
    struct Baseline { usual, control, samples }
    struct Sample { id, requests, work, with_old, with_new }
    struct Work { usual, behind, expected as big_endian, is_accounted_for }
    struct Pace { requests, ms }
    struct Cohort { requests, errors }
    struct Plan {
        steps, is_synchronised, bake_ms, deadline_ms, false_alarms as big_endian, requests_min, errors_min, analyses
    }
    struct Step { audience, hold_ms, gate }
    struct Audience { weight, regions, labels, instances }
    enum Gate { 0 => Open, 1 => Resume, 2 => Approval }
    struct Analysis { name, source, interval_ms, failures_max }
    enum Source { 0 => Prometheus { endpoint, query, condition }, 1 => Webhook { endpoint } }
}

impl Encoding for StoredRollout {
    fn write(&self, row: &mut Writer) {
        self.change.write(row);
        self.proposed.write(row);
        row.text(&self.started_by);
        row.number(self.started_ms);
        row.number(self.ended_ms);
        self.documents.write(row);
        self.rollout.write(row);
        self.transitions.write(row);
        if let Some(seats) = &self.rollout.seats {
            WITH_SEATS.write(row);
            seats.write(row);
            self.rollout.roster.write(row);
            self.rollout.baseline.write(row);
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let change: ChangeId = Encoding::read(row)?;
        let proposed = Encoding::read(row)?;
        let (started_by, started_ms) = (row.text()?, row.number()?);
        let mut stored = Self {
            responsible: Self::stamp(&change, &started_by, started_ms),
            change,
            proposed,
            started_by,
            started_ms,
            ended_ms: row.number()?,
            documents: Encoding::read(row)?,
            rollout: Encoding::read(row)?,
            transitions: Encoding::read(row)?,
            revision: 0,
        };
        stored.rollout.name = stored.change.as_str().into();
        if !row.is_at_end() && <(u64, u64)>::read(row)? == WITH_SEATS {
            stored.rollout.seats = Some(Encoding::read(row)?);
            stored.rollout.roster = Encoding::read(row)?;
            stored.rollout.baseline = Encoding::read(row)?;
        }
        Some(stored)
    }
}

impl Encoding for ErrorTest {
    fn write(&self, row: &mut Writer) {
        for likelihood in &self.likelihoods {
            big_endian::write(likelihood, row);
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let mut test = Self::default();
        for likelihood in &mut test.likelihoods {
            *likelihood = big_endian::read(row)?;
        }
        Some(test)
    }
}

/// Zero is the bake, other numbers count the steps from 1.
impl Encoding for Stage {
    fn write(&self, row: &mut Writer) {
        row.number(match self {
            Self::Bake => 0,
            Self::Step(step) => *step as u64 + 1,
        });
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        Some(match row.number()? {
            0 => Self::Bake,
            number => Self::Step(usize::try_from(number - 1).ok()?),
        })
    }
}

/// One number for the status and its reason. Add new ones, and never change one.
impl Encoding for Status {
    fn write(&self, row: &mut Writer) {
        let (number, text) = match self {
            Status::Running => (0, None),
            Status::Completed => (1, None),
            Status::Paused(PauseReason::Approval) => (2, None),
            Status::Paused(PauseReason::Confirmation) => (3, None),
            Status::Paused(PauseReason::Inconclusive) => (4, None),
            Status::Paused(PauseReason::Crash) => (5, None),
            Status::Paused(PauseReason::Errors) => (6, None),
            Status::Paused(PauseReason::Frozen) => (7, None),
            Status::Paused(PauseReason::Requested) => (8, None),
            Status::Paused(PauseReason::Blocked(why)) => (9, Some(why)),
            Status::Paused(PauseReason::Suspended(why)) => (10, Some(why)),
            Status::Aborted(AbortReason::Rejected) => (32, None),
            Status::Aborted(AbortReason::Crashed) => (33, None),
            Status::Aborted(AbortReason::Errors) => (34, None),
            Status::Aborted(AbortReason::Analysis(name)) => (35, Some(name)),
            Status::Aborted(AbortReason::Overtaken) => (36, None),
            Status::Aborted(AbortReason::NotPrepared) => (37, None),
            Status::Aborted(AbortReason::Requested) => (38, None),
        };
        row.byte(number);
        if let Some(text) = text {
            row.text(text);
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let (paused, aborted) = (Status::Paused, Status::Aborted);
        Some(match row.byte()? {
            0 => Status::Running,
            1 => Status::Completed,
            2 => paused(PauseReason::Approval),
            3 => paused(PauseReason::Confirmation),
            4 => paused(PauseReason::Inconclusive),
            5 => paused(PauseReason::Crash),
            6 => paused(PauseReason::Errors),
            7 => paused(PauseReason::Frozen),
            8 => paused(PauseReason::Requested),
            9 => paused(PauseReason::Blocked(row.text()?)),
            10 => paused(PauseReason::Suspended(row.text()?)),
            32 => aborted(AbortReason::Rejected),
            33 => aborted(AbortReason::Crashed),
            34 => aborted(AbortReason::Errors),
            35 => aborted(AbortReason::Analysis(row.text()?)),
            36 => aborted(AbortReason::Overtaken),
            37 => aborted(AbortReason::NotPrepared),
            38 => aborted(AbortReason::Requested),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use meridian_configuration::layer::Labels;
    use meridian_configuration::name::{Application, Document, Environment, Region};
    use meridian_configuration::row::RowState as _;
    use meridian_core::hex::hex;

    use super::*;
    use crate::condition::Condition;

    /// A rollout in which every field differs from its default.
    fn stored() -> StoredRollout {
        let step = Step {
            audience: Audience {
                weight: 100,
                regions: [Region::new("eu").unwrap()].into(),
                labels: Labels::parse("a=1").unwrap(),
                instances: ["w".into()].into(),
            },
            hold_ms: 5,
            gate: Gate::Approval,
        };
        let source = Source::Prometheus {
            endpoint: "p".into(),
            query: "q".into(),
            condition: Condition::parse("< 1").unwrap(),
        };
        let analysis = |name: &str, source| Analysis {
            name: name.into(),
            source,
            interval_ms: 1_000,
            failures_max: 2,
        };
        let webhook = Source::Webhook { endpoint: "h".into() };
        let plan = Plan {
            steps: vec![step],
            is_synchronised: true,
            bake_ms: 6,
            deadline_ms: 7,
            false_alarms: 0.5,
            requests_min: 8,
            errors_min: 9,
            analyses: vec![analysis("m", source), analysis("n", webhook)],
        };
        let status = Status::Aborted(AbortReason::Analysis("m".into()));
        StoredRollout {
            change: ChangeId::new("c").unwrap(),
            proposed: 3,
            started_by: "ann".into(),
            responsible: StoredRollout::stamp(&ChangeId::new("c").unwrap(), "ann", 1),
            started_ms: 1,
            ended_ms: 2,
            documents: [DocumentPlace {
                application: Application::new("shop").unwrap(),
                document: Document::new("limits").unwrap(),
                environment: Some(Environment::new("prod").unwrap()),
            }]
            .into(),
            rollout: Rollout {
                stage: Stage::Bake,
                status: status.clone(),
                since_ms: 10,
                switch_ms: 11,
                seats: None,
                pinned: Some("x".into()),
                crashed: ["y".into()].into(),
                waits_for: "z".into(),
                test: ErrorTest { likelihoods: [1.0, 2.0, -1.0, 0.0] },
                requests: 12,
                errors: 13,
                ..Rollout::start("c", plan, 0).unwrap()
            },
            transitions: vec![Transition {
                at_ms: 14,
                by: "system".into(),
                stage: Stage::Step(0),
                status,
            }],
            revision: 0,
        }
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_row_has_the_format_of_version_1() {
        let stored = stored();
        let encoded = stored.encode();
        assert_eq!(StoredRollout::decode(&encoded), Ok(stored));
        assert_eq!(hex(&encoded), FROZEN);
        for length in 0..encoded.len() {
            assert!(StoredRollout::decode(&encoded[..length]).is_err());
        }
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_delay_is_part_of_the_text_of_its_condition() {
        let frozen = b"\x0c< 1 after 5m";
        let condition = Condition::read(&mut Reader::unversioned(frozen)).unwrap();
        assert_eq!(condition.delay_ms(), Some(300_000));
        assert_eq!(Condition::parse("< 1").unwrap().after("5m"), Ok(condition));
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn the_numbers_of_instances_of_level_6_are_skipped() {
        let row = [&stored().encode()[..], &[3, 17]].concat();
        assert_eq!(StoredRollout::decode(&row), Ok(stored()));
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn seats_losses_and_the_baseline_follow_the_transitions() {
        let mut stored = stored();
        let losses = Losses {
            selected: 3,
            successors: 4,
            failed: 5,
            others: 6,
            others_failed: 7,
            first_ms: 8,
            last_ms: 9,
            others_last_ms: 21,
            streak: 1,
            stalled: 18,
            others_stalled: 19,
            named: vec![Loss { instance: "w".into(), cause: Cause::Stalled }],
        };
        let (pace, cohort) =
            (|n| Pace { requests: n, ms: 1 }, |n| Cohort { requests: n, errors: 2 });
        let work =
            Work { usual: pace(13), behind: pace(14), expected: 2.0, is_accounted_for: true };
        let samples =
            vec![Sample { id: 12, requests: 17, work, with_old: cohort(15), with_new: cohort(16) }];
        stored.rollout.seats = Some([[9, 9, 9, 9], [1, 2, 3, 4]].into_iter().collect());
        stored.rollout.roster =
            Roster { size: 1, filled_ms: 2, is_prolonged: true, peak: 20, losses };
        stored.rollout.baseline = Baseline { usual: cohort(10), control: cohort(11), samples };

        let end = "000008010203040909090901020114030405060708091501121301017703\
            0a020b02010c110d010e014000000000000000010f021002";
        assert_eq!(hex(stored.encode()), format!("{FROZEN}{end}"));
        assert_eq!(StoredRollout::decode(&stored.encode()), Ok(stored));
    }

    const FROZEN: &str = "01630303616e6e0102010473686f70066c696d697473010470726f6401640102657503613d3101017705020106073fe00000\
        00000000080902016d0001700171033c2031e80702016e010168e807020023016d0a0b010178010179017a3ff00000000000\
        004000000000000000bff000000000000000000000000000000c0d010e0673797374656d0123016d";
}
