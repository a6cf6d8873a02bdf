//! Rows: the encoding of configuration in the keyspace.
//!
//! ```text
//!   version 1   state as bytes   stamps [..]   blame [..]   [ 1  earlier [..] ]
//! ```
//!
//! A row is the value of one key. It has three parts:
//!
//! - The state is the configuration itself, for example an environment or the content of a layer. [`RowState`] encodes it.
//! - A stamp contains the author, time, change and revision of one write. The revision of a new write is not known
//!   before apply. Its stamp therefore contains zero, which means the revision of the row.
//! - Blame, as in `git blame`, exists for the content of layers. It contains for each leaf, in canonical order, the
//!   index of the stamp of its last write. The origin of every value is therefore known without reading history, even
//!   after a compaction.
//!
//! Equal rows have equal bytes. Decoding rejects bytes that this version would not write.

use std::collections::BTreeSet;
use std::ffi::CStr;

use bytes::Bytes;
use meridian_access::reach::Exception;
use meridian_alert_rules::label::Id;
use meridian_core::codec::{Encoding, Reader, StoredRow, Writer};
use meridian_core::encoding;
use meridian_core::revision::Revision;

use crate::format::{ParserLimits, json};
use crate::name::{ChangeId, Environment, Profile};
use crate::rejection::ConfigRejection;
use crate::value::Value;

/// The author, time, change and revision of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteStamp {
    /// In a row, zero means the revision of the row.
    pub revision: Revision,
    /// The authenticated caller or, while authentication is disabled, `as:` and the claimed name.
    pub author: Box<str>,
    /// In milliseconds since 1970-01-01T00:00:00Z, by the clock of the member that received the request.
    pub at_ms: u64,
    /// The id of the change that contained the write.
    pub change: ChangeId,
}

/// A stored row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The encoded state.
    pub state: Bytes,
    /// The stamps of writes, latest first. Only the content of a layer and a freeze window that was changed while open have more
    /// than one.
    pub stamps: Vec<WriteStamp>,
    /// For each leaf of a layer's content, an index into `stamps`. Empty if all leaves have the first stamp.
    pub blame: Vec<u32>,
    /// What an earlier release has stored in a layer: [alert rules](crate::earlier_rules), or
    /// [switches of flags](crate::change::switches::earlier_switches). `None` in rows of such a release, and
    /// in all other kinds of rows.
    pub earlier: Option<Vec<Id>>,
}

/// A changed row, with its states before and after; none if the row did not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedRow {
    pub key: Bytes,
    pub before: Option<Bytes>,
    pub after: Option<Bytes>,
}

/// A type that can be the state of a row.
pub trait RowState: Encoding {
    /// The kind of row, for error messages.
    const KIND: &'static str;

    fn encode(&self) -> Bytes {
        let mut writer = Writer::unversioned();
        self.write(&mut writer);
        writer.finish()
    }

    fn decode(bytes: &[u8]) -> Result<Self, ConfigRejection> {
        let mut reader = Reader::unversioned(bytes);
        let found = Self::read(&mut reader).filter(|_| reader.is_at_end());
        found.ok_or(ConfigRejection::Unreadable { what: Self::KIND })
    }
}

/// A state with its length. It can therefore be followed by others, although its end may depend on its length.
pub mod sized {
    use super::{Reader, RowState, Writer};

    pub fn write(state: &impl RowState, row: &mut Writer) {
        row.bytes(&state.encode());
    }

    pub fn read<S: RowState>(row: &mut Reader<'_>) -> Option<S> {
        S::decode(&row.bytes()?).ok()
    }
}

/// A text at the end of a state. Earlier versions cannot read it, so an empty one is omitted.
pub(crate) mod last_text {
    use super::{Reader, Writer};

    pub fn write(text: &str, row: &mut Writer) {
        if !text.is_empty() {
            row.text(text);
        }
    }

    pub fn read(row: &mut Reader<'_>) -> Option<Box<str>> {
        if row.is_at_end() {
            return Some("".into());
        }
        row.text().filter(|text| !text.is_empty())
    }
}

/// An optional value at the end of a row. Without it, earlier versions can read the row.
pub(crate) mod last_option {
    use super::{Encoding, Reader, Writer};

    #[expect(clippy::ref_option, reason = "`encoding!` passes a reference to the field")]
    pub fn write<T: Encoding>(value: &Option<T>, row: &mut Writer) {
        if value.is_some() {
            value.write(row);
        }
    }

    #[expect(clippy::option_option, reason = "the outer `None` means invalid bytes")]
    pub fn read<T: Encoding>(row: &mut Reader<'_>) -> Option<Option<T>> {
        if row.is_at_end() { Some(None) } else { <Option<T>>::read(row).filter(Option::is_some) }
    }
}

encoding! {
    struct Row { state, stamps, blame, earlier as last_option }
    struct WriteStamp { revision, author, at_ms, change }
    struct EnvironmentState { parent, profiles, approvals, description }
    struct ApplicationState { profiles, description }
    struct FreezeState { environment, from_ms, until_ms, reason }
    struct LabelState { revision }
    struct RetentionState { changes, age_ms }
    struct RefusalState { exceptions, accepted_program as last_text }
    struct ExchangeState { tenant, until_ms, effect as last_option }
    struct AgreedEffect { salt, own, other, arrivals }
    struct ChangedRow { key, before, after }
}

impl StoredRow for Row {}

impl Row {
    /// A row without the parts that only layers have.
    pub fn new(state: Bytes, stamps: Vec<WriteStamp>) -> Self {
        Self { state, stamps, blame: vec![], earlier: None }
    }

    pub fn encode(&self) -> Bytes {
        StoredRow::encode(self)
    }

    /// Decodes a row and checks that it can have been written.
    pub fn decode(value: &[u8]) -> Result<Self, ConfigRejection> {
        let is_valid = |row: &Self| {
            let mut blame = row.blame.iter();
            !row.stamps.is_empty() && blame.all(|index| (*index as usize) < row.stamps.len())
        };
        let found = <Self as StoredRow>::decode(value).filter(is_valid);
        found.ok_or(ConfigRejection::Unreadable { what: "a row" })
    }
}

/// Splits the state of a layer at its first zero, which JSON does not contain: into the values and their
/// [source](crate::source), if they have one.
pub fn split_content(state: &[u8]) -> (&[u8], Option<&[u8]>) {
    // This search is many times faster than one with a closure.
    match CStr::from_bytes_until_nul(state).map(CStr::to_bytes) {
        Ok(values) => (values, state.get(values.len() + 1..)),
        Err(_) => (state, None),
    }
}

/// Whether a text in the values of a layer contains `${`: only then it can refer to documents or secrets.
pub(crate) fn has_placeholder(state: &[u8]) -> bool {
    let (values, _) = split_content(state);
    values.contains(&b'$') && std::str::from_utf8(values).is_ok_and(|text| text.contains("${"))
}

impl RowState for Value {
    const KIND: &'static str = "content";

    fn decode(bytes: &[u8]) -> Result<Self, ConfigRejection> {
        json::read_within(split_content(bytes).0, ParserLimits::LARGE)
            .map_err(|_| ConfigRejection::Unreadable { what: Self::KIND })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnvironmentState {
    pub parent: Option<Environment>,
    /// The included profiles, in order.
    pub profiles: Vec<Profile>,
    /// The number of approvals by other users that a change of the environment requires. Zero means not protected.
    pub approvals: u32,
    pub description: Box<str>,
}

impl RowState for EnvironmentState {
    const KIND: &'static str = "an environment";
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApplicationState {
    /// The included profiles, in order.
    pub profiles: Vec<Profile>,
    pub description: Box<str>,
}

impl RowState for ApplicationState {
    const KIND: &'static str = "an application";
}

/// A freeze window: a period in which configuration must not be changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FreezeState {
    /// The environment, including its descendants. `None` means all environments.
    pub environment: Option<Environment>,
    /// The start, in milliseconds since 1970-01-01T00:00:00Z.
    pub from_ms: u64,
    /// The end (exclusive), in milliseconds since 1970-01-01T00:00:00Z.
    pub until_ms: u64,
    pub reason: Box<str>,
}

impl FreezeState {
    /// Whether the window that replaces this one freezes all that this one would from `now_ms` on. `None`: it is removed.
    pub fn is_kept_by(&self, next: Option<&Self>, now_ms: u64) -> bool {
        let covers = |next: &Self| {
            (next.environment.is_none() || next.environment == self.environment)
                && next.from_ms <= self.from_ms.max(now_ms)
                && next.until_ms >= self.until_ms
        };
        self.until_ms <= now_ms || next.is_some_and(covers)
    }
}

impl RowState for FreezeState {
    const KIND: &'static str = "a freeze window";
}

/// A label of a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LabelState {
    pub revision: Revision,
}

impl RowState for LabelState {
    const KIND: &'static str = "a label";
}

/// The retention limits of the configuration history. History since the oldest labelled revision is always kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionState {
    /// The maximum number of changes; zero means no limit.
    pub changes: u64,
    /// The maximum age; zero means no limit.
    pub age_ms: u64,
}

impl RowState for RetentionState {
    const KIND: &'static str = "history retention";
}

/// The exceptions that an environment and its descendants refuse.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RefusalState {
    pub exceptions: BTreeSet<Exception>,
    /// The program whose reviews count instead of approvals; empty if there is none.
    pub accepted_program: Box<str>,
}

impl RowState for RefusalState {
    const KIND: &'static str = "refused exceptions";
}

/// The agreement to swap the configuration with that of another tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExchangeState {
    pub tenant: Box<str>,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub until_ms: u64,
    /// `None` below level 7.
    pub effect: Option<AgreedEffect>,
}

impl RowState for ExchangeState {
    const KIND: &'static str = "the agreement to a swap";
}

/// Digests of what a swap does to a tenant. The default is the effect of no swap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgreedEffect {
    /// Random, and never shown. Otherwise the hash of a change would reveal when the other tenant
    /// changes, and confirm guesses of its content.
    pub salt: [u8; 16],
    /// The rows that leave, and those that replace them.
    pub own: [u8; 16],
    pub other: [u8; 16],
    /// The stops and secrets that the tenant gets, if any.
    pub arrivals: Option<[u8; 16]>,
}

/// A reference from a layer to a document. The key contains all data, so the state is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReferenceState;

impl Encoding for ReferenceState {
    fn write(&self, _: &mut Writer) {}

    fn read(_: &mut Reader<'_>) -> Option<Self> {
        Some(Self)
    }
}

impl RowState for ReferenceState {
    const KIND: &'static str = "a reference";
}

/// Adds for each leaf of `new` the number of the equal leaf in the old content. `old` is at the same path, and begins with leaf `first`.
fn add_origins(
    old: Option<&Value>,
    mut first: usize,
    new: &Value,
    origins: &mut Vec<Option<usize>>,
) {
    match (old, new) {
        (Some(old), _) if old == new => origins.extend((first..first + new.leaf_count()).map(Some)),
        (Some(Value::Object(old)), Value::Object(new)) if !new.is_empty() => {
            for (_, [old, new]) in old.zip(new) {
                if let Some(new) = new {
                    add_origins(old, first, new, origins);
                }
                first += old.map_or(0, Value::leaf_count);
            }
        }
        _ => origins.resize(origins.len() + new.leaf_count(), None),
    }
}

/// Computes the stamps and the blame of a layer's new content.
///
/// `before` contains the previous row, its content and its revision. Unchanged leaves keep their stamps. New and
/// changed leaves get the stamp `now`. Old stamps without leaves are removed.
pub fn blame(
    now: WriteStamp,
    content: &Value,
    before: Option<(&Row, &Value, Revision)>,
) -> (Vec<WriteStamp>, Vec<u32>) {
    let mut stamps = vec![now];
    let Some((row, old, revision)) = before else {
        return (stamps, vec![]);
    };
    // For each stamp of the old row, its index in the new row.
    let mut kept: Vec<Option<u32>> = vec![None; row.stamps.len()];
    let mut origins = Vec::with_capacity(content.leaf_count());
    add_origins(Some(old), 0, content, &mut origins);
    let mut blame = Vec::with_capacity(origins.len());
    for found in origins {
        let stamp = found.map(|at| row.blame.get(at).copied().unwrap_or(0) as usize);
        let index = match stamp.and_then(|stamp| kept.get_mut(stamp).zip(row.stamps.get(stamp))) {
            None => 0,
            Some((Some(place), _)) => *place,
            Some((place, stamp)) => {
                let mut stamp = stamp.clone();
                if stamp.revision == 0 {
                    stamp.revision = revision;
                }
                let index = stamps.len() as u32;
                stamps.push(stamp);
                *place = Some(index);
                index
            }
        };
        blame.push(index);
    }
    if blame.iter().all(|index| *index == 0) {
        blame.clear();
    }
    (stamps, blame)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::hex::hex;

    use super::*;
    use crate::format::json::read;

    fn stamp(who: &str, revision: Revision) -> WriteStamp {
        WriteStamp {
            revision,
            author: who.into(),
            at_ms: 300,
            change: ChangeId::new("c1").unwrap(),
        }
    }

    /// Version 1. Only add lines: changing a line means that existing rows on disk can no longer be read.
    #[test]
    fn frozen_bytes_of_version_1() {
        let row = Row {
            state: read(br#"{"a":[1.10]}"#).unwrap().encode(),
            stamps: vec![stamp("ann", 0), stamp("bob", 7)],
            blame: vec![1],
            earlier: None,
        };
        let frozen = "010c7b2261223a5b312e31305d7d020003616e6eac0202633107 03626f62ac020263310101"
            .replace(' ', "");
        assert_eq!(hex(row.encode()), frozen);
        assert_eq!(Row::decode(&row.encode()).as_ref(), Ok(&row));
        let rules = Row { earlier: Some(vec![Id([7; 16])]), ..row.clone() };
        assert_eq!(hex(rules.encode()), format!("{frozen}0101{}", "07".repeat(16)));
        assert_eq!(Row::decode(&rules.encode()), Ok(rules));
        let environment = EnvironmentState {
            parent: Some(Environment::new("base").unwrap()),
            profiles: vec![Profile::new("gold").unwrap()],
            approvals: 2,
            description: "x".into(),
        };
        assert_eq!(hex(environment.encode()), "01046261736501 04676f6c64020178".replace(' ', ""));
        assert_eq!(EnvironmentState::decode(&environment.encode()).as_ref(), Ok(&environment));
        // Roles follow the parents of environments, so the crate below this one reads them, too.
        let row = Row { state: environment.encode(), ..row };
        let place = meridian_access::environments::place_in(&row.encode());
        assert_eq!(place, Some((Some("base".into()), 2)));
        let application = ApplicationState { profiles: vec![], description: "y".into() };
        assert_eq!(hex(application.encode()), "000179");
        let freeze =
            FreezeState { environment: None, from_ms: 1, until_ms: 300, reason: "z".into() };
        assert_eq!(hex(freeze.encode()), "0001ac02017a");
        assert_eq!(FreezeState::decode(&freeze.encode()), Ok(freeze));
        assert_eq!(hex(LabelState { revision: 300 }.encode()), "ac02");
        let keep = RetentionState { changes: 300, age_ms: 1 };
        assert_eq!(hex(keep.encode()), "ac0201");
        assert_eq!(RetentionState::decode(&keep.encode()), Ok(keep));
    }

    #[test]
    fn truncated_and_extended_data_is_rejected() {
        let row = Row {
            state: Bytes::from_static(b"1"),
            stamps: vec![stamp("ann", 0)],
            blame: vec![0, 0],
            earlier: None,
        };
        let whole = row.encode();
        for length in 0..whole.len() {
            assert!(Row::decode(&whole[..length]).is_err(), "{length}");
        }
        let longer = [&whole[..], &[0]].concat();
        assert!(Row::decode(&longer).is_err());
        let without_stamps = Row { blame: vec![1], ..row };
        assert!(Row::decode(&without_stamps.encode()).is_err());
    }

    #[test]
    fn an_unchanged_value_keeps_its_author_and_revision() {
        let first = read(br#"{"a":1,"b":2}"#).unwrap();
        let (stamps, shares) = blame(stamp("ann", 0), &first, None);
        assert!(shares.is_empty());
        let row = Row { state: first.encode(), stamps, blame: shares, earlier: None };
        let second = read(br#"{"a":1,"b":3,"c":4}"#).unwrap();
        let (stamps, shares) = blame(stamp("bob", 0), &second, Some((&row, &first, 5)));
        assert_eq!(shares, [1, 0, 0]);
        assert_eq!(stamps, [stamp("bob", 0), stamp("ann", 5)]);
        let row = Row { state: second.encode(), stamps, blame: shares, earlier: None };
        let third = read(br#"{"a":1,"b":3,"c":{}}"#).unwrap();
        let (stamps, shares) = blame(stamp("eve", 0), &third, Some((&row, &second, 9)));
        assert_eq!(shares, [1, 2, 0]);
        assert_eq!(stamps, [stamp("eve", 0), stamp("ann", 5), stamp("bob", 9)]);
    }
}
