//! The policy and the executed steps as rows in [`Space::CLUSTER`] of the tenant `default`.
//!
//! ```text
//!   placement         the policy, and whether the controller is paused
//!   placement-steps   the last steps, oldest first
//! ```
//!
//! The steps are replicated, so that a new leader knows how much of the hourly budget its predecessors used. They are also
//! the only record of past steps in clusters without an audit trail.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_core::codec::{Reader, Writer};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::rejection::Rejection;
use meridian_core::text::first_bytes;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::view::View;

use crate::policy::rejection::PlacementRejection;
use crate::policy::{FailureDomain, Policy, UncheckedPolicy};

const POLICY_KEY: &[u8] = b"placement";
const STEPS_KEY: &[u8] = b"placement-steps";
/// The version of both rows.
const VERSION: u8 = 1;
/// The maximum number of recorded steps.
const STEPS_MAX: usize = 100;
/// The maximum length of each text of a step, in bytes.
const TEXT_BYTES_MAX: usize = 400;

/// The placement policy of a cluster, as it is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    pub policy: Policy,
    /// Whether an operator has paused the controller.
    pub paused: bool,
}

/// A step that a leader executed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepRecord {
    /// When it ended, in milliseconds since 1970, by the clock of the leader.
    pub unix_ms: u64,
    /// The member that executed it.
    pub leader: u64,
    pub step: Box<str>,
    pub reason: Box<str>,
    /// Whether it moved leadership and not votes.
    pub is_transfer: bool,
    /// Why it failed; none if it succeeded.
    pub error: Option<Box<str>>,
}

impl Placement {
    /// Reads the policy; none if it was never set.
    pub fn read(view: &dyn View) -> Result<Option<Self>, Rejection> {
        let Some(row) = row(view, POLICY_KEY)? else {
            return Ok(None);
        };
        let placement = Self::decode(&row.value).ok_or(PlacementRejection::Unreadable)?;
        Ok(Some(placement))
    }

    /// The transaction that replaces the policy in `view`. It fails if the policy has changed since.
    pub(crate) fn write(&self, view: &dyn View) -> Result<Txn, Rejection> {
        replace(view, POLICY_KEY, self.encode())
    }

    fn encode(&self) -> Bytes {
        let policy = self.policy.as_unchecked();
        let mut row = Writer::of(VERSION);
        row.byte(match policy.survive {
            FailureDomain::Member => 0,
            FailureDomain::Zone => 1,
            FailureDomain::Region => 2,
        });
        row.list(&policy.leader, |row, region| row.text(region));
        for counts in [&policy.voters, &policy.learners] {
            let counts: Vec<(&String, &u32)> = counts.iter().collect();
            row.list(&counts, |row, (region, count)| {
                row.text(region);
                row.number(u64::from(**count));
            });
        }
        for seconds in [policy.replace_after_seconds, policy.calm_seconds] {
            row.option(seconds, |row, seconds| row.number(u64::from(seconds)));
        }
        row.flag(self.paused);
        row.finish()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut row = Reader::of(bytes).filter(|row| row.version() == VERSION)?;
        let survive = match row.byte()? {
            0 => FailureDomain::Member,
            1 => FailureDomain::Zone,
            2 => FailureDomain::Region,
            _ => return None,
        };
        let leader = row.list(|row| row.text().map(String::from))?;
        let policy = UncheckedPolicy {
            survive,
            leader,
            voters: counts(&mut row)?,
            learners: counts(&mut row)?,
            replace_after_seconds: row.option(Reader::number_u32)?,
            calm_seconds: row.option(Reader::number_u32)?,
        };
        let paused = row.flag()?;
        let policy = Policy::try_from(policy).ok()?;
        row.is_at_end().then_some(Self { policy, paused })
    }
}

fn counts(row: &mut Reader<'_>) -> Option<BTreeMap<String, u32>> {
    let counts = row.list(|row| Some((String::from(row.text()?), row.number_u32()?)))?;
    Some(counts.into_iter().collect())
}

impl StepRecord {
    /// Reads the recorded steps, oldest first.
    pub fn read_all(view: &dyn View) -> Result<Vec<Self>, Rejection> {
        let Some(row) = row(view, STEPS_KEY)? else {
            return Ok(vec![]);
        };
        Ok(Self::decode_all(&row.value).ok_or(PlacementRejection::Unreadable)?)
    }

    /// The transaction that adds this step to those in `view`.
    pub(crate) fn append(&self, view: &dyn View) -> Result<Txn, Rejection> {
        let mut steps = Self::read_all(view)?;
        steps.push(self.clone());
        let oldest = steps.len().saturating_sub(STEPS_MAX);
        steps.drain(..oldest);
        replace(view, STEPS_KEY, Self::encode_all(&steps))
    }

    fn encode_all(steps: &[Self]) -> Bytes {
        let mut row = Writer::of(VERSION);
        row.list(steps, |row, step| {
            row.number(step.unix_ms);
            row.number(step.leader);
            row.text(first_bytes(&step.step, TEXT_BYTES_MAX));
            row.text(first_bytes(&step.reason, TEXT_BYTES_MAX));
            row.flag(step.is_transfer);
            row.option(step.error.as_deref(), |row, error| {
                row.text(first_bytes(error, TEXT_BYTES_MAX));
            });
        });
        row.finish()
    }

    fn decode_all(bytes: &[u8]) -> Option<Vec<Self>> {
        let mut row = Reader::of(bytes).filter(|row| row.version() == VERSION)?;
        let steps = row.list(|row| {
            Some(Self {
                unix_ms: row.number()?,
                leader: row.number()?,
                step: row.text()?,
                reason: row.text()?,
                is_transfer: row.flag()?,
                error: row.option(Reader::text)?,
            })
        })?;
        row.is_at_end().then_some(steps)
    }
}

fn range(key: &'static [u8]) -> KeyRange {
    KeyRange::single(Bytes::from_static(key))
}

fn row(view: &dyn View, key: &'static [u8]) -> Result<Option<KeyValue>, Rejection> {
    let found = view.range(&Range::of(Space::CLUSTER, range(key)))?;
    Ok(found.kvs.into_iter().next())
}

fn replace(view: &dyn View, key: &'static [u8], value: Bytes) -> Result<Txn, Rejection> {
    let before = row(view, key)?;
    let unchanged = Compare::equal(
        Space::CLUSTER,
        range(key),
        Operand::Version(before.map_or(0, |row| row.version)),
    );
    let put = Op::put(Space::CLUSTER, Bytes::from_static(key), value);
    Ok(Txn::guarded(vec![unchanged], vec![put]))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::hex::hex;

    use super::*;

    /// The first version of both rows. Never change these bytes: clusters contain them.
    const PLACEMENT: &str = "010201026575030461736961010265750102757301010275730101ac020001";
    const STEPS: &str = "0101e8070a0173017200010165";

    #[test]
    fn the_format_of_rows_is_unchanged() {
        let counts = |all: &[(&str, u32)]| {
            let all = all.iter().map(|(region, n)| ((*region).to_owned(), *n));
            all.collect()
        };
        let policy = UncheckedPolicy {
            survive: FailureDomain::Region,
            leader: vec!["eu".into()],
            voters: counts(&[("asia", 1), ("eu", 1), ("us", 1)]),
            learners: counts(&[("us", 1)]),
            replace_after_seconds: Some(300),
            calm_seconds: None,
        };
        let placement = Placement { policy: Policy::try_from(policy).unwrap(), paused: true };
        let bytes = placement.encode();
        assert_eq!(hex(&bytes), PLACEMENT);
        assert_eq!(Placement::decode(&bytes), Some(placement));
        let step = |error: Option<&str>| StepRecord {
            unix_ms: 1_000,
            leader: 10,
            step: "s".into(),
            reason: "r".into(),
            is_transfer: false,
            error: error.map(Into::into),
        };
        let steps = [step(Some("e"))];
        let bytes = StepRecord::encode_all(&steps);
        assert_eq!(hex(&bytes), STEPS);
        assert_eq!(StepRecord::decode_all(&bytes).unwrap(), steps);
    }

    #[test]
    fn rows_of_newer_versions_and_incomplete_rows_are_not_read() {
        let steps = StepRecord::encode_all(&[StepRecord::default()]);
        for length in 0..steps.len() {
            assert_eq!(StepRecord::decode_all(steps.get(..length).unwrap()), None);
        }
        let mut newer = steps.to_vec();
        *newer.first_mut().unwrap() = VERSION + 1;
        assert_eq!(StepRecord::decode_all(&newer), None);
        assert_eq!(Placement::decode(&newer), None);
    }
}
