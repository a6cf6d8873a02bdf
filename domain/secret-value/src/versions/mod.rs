//! The versions of a secret and their labels.
//!
//! ```text
//!                 put           stage        promote        rollback(1)
//!   version 1     PREVIOUS      PREVIOUS                    CURRENT
//!   version 2     CURRENT       CURRENT      PREVIOUS
//!   version 3                   PENDING      CURRENT        PREVIOUS
//! ```
//!
//! Applications read CURRENT. A rotation stages the new credential as PENDING before it changes the target, and
//! promotes it afterwards. PREVIOUS stays valid for a grace period. All labels move in one edit, so there is no moment
//! without CURRENT.
//!
//! Deleted versions are kept for some days, without labels and unreadable, until they are restored or purged. A new version of a
//! deleted secret has the next number, and does not make the deleted ones readable again.
//!
//! Each function plans an [`Edit`] from the present row, without I/O, clock or keys.

use bytes::Bytes;
use meridian_core::codec::{Encoding, Reader, Writer};

use crate::{Class, KeyNumber, SealedVersion, VersionId};

const FORMAT: u8 = 1;
/// The format of a row with deleted versions.
const FORMAT_DELETED: u8 = 2;

/// The maximum number of versions of a secret. After that, the oldest one without a label is deleted with each new one.
pub const VERSIONS_MAX: usize = 32;

/// A stored version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// From 1, never reused.
    pub number: u32,
    pub id: VersionId,
    pub class: Class,
    /// The key with which the version is sealed.
    pub key: KeyNumber,
    pub created_unix_ms: u64,
}

/// A role of a version. Each is given to one version at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Label {
    /// What readers receive.
    Current,
    /// The next CURRENT, during a rotation.
    Pending,
    /// The last CURRENT.
    Previous,
}

/// Selects a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector {
    Label(Label),
    Number(u32),
}

/// Why a change of versions is not possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VersionRejection {
    /// There is no such version.
    #[error("the secret has no version {0}: it was never created, or deleted after newer ones")]
    NoSuchVersion(u32),
    /// No version has the label.
    #[error("no version of the secret has the label {0}")]
    NoSuchLabel(Label),
    /// Another rotation is not finished.
    #[error("version {0} is pending: finish or cancel its rotation first")]
    PendingExists(u32),
    /// The version is not the pending one.
    #[error("version {0} is not pending: another rotation replaced it")]
    NotPending(u32),
    /// The version is the current one already.
    #[error("version {0} is the current one already")]
    IsCurrent(u32),
    /// The version was deleted and can be restored.
    #[error("version {0} was deleted")]
    Deleted(u32),
    /// There are no deleted versions.
    #[error("the secret has no deleted versions: it was not deleted, or too long ago")]
    NothingDeleted,
    /// A secret keeps its class.
    #[error("the secret has another class: delete it first, or use another name")]
    OtherClass,
    /// All numbers are used.
    #[error("the secret has no number left for another version")]
    NoNumberLeft,
}

impl std::fmt::Display for Label {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Current => "CURRENT",
            Self::Pending => "PENDING",
            Self::Previous => "PREVIOUS",
        })
    }
}

/// The planned change of a secret. All rows change in one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The new row of the secret.
    pub versions: Versions,
    /// The number whose row receives the sealed value, if the change has one.
    pub written: Option<u32>,
    /// The numbers whose rows are deleted.
    pub deleted: Vec<u32>,
}

/// Versions that were deleted, and can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Deletion {
    at_unix_ms: u64,
    /// The last deleted number. Later versions were stored after the deletion.
    last: u32,
    /// The labels before the deletion.
    current: Option<u32>,
    previous: Option<u32>,
}

/// The row of a secret: its versions and their labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// Ascending by number.
    all: Vec<Version>,
    /// The highest number that was ever used.
    last: u32,
    current: Option<u32>,
    pending: Option<u32>,
    previous: Option<u32>,
    deletion: Option<Deletion>,
}

impl Versions {
    /// All stored versions, ascending by number. Some or all of them may be deleted.
    pub fn all(&self) -> &[Version] {
        &self.all
    }

    /// The versions that are not deleted, ascending by number.
    pub fn present(&self) -> &[Version] {
        self.all.split_at_checked(self.deleted().len()).map_or(&[], |(_, present)| present)
    }

    /// The deleted versions that can be restored, ascending by number.
    pub fn deleted(&self) -> &[Version] {
        let last = self.deletion.map_or(0, |deletion| deletion.last);
        let count = self.all.partition_point(|version| version.number <= last);
        self.all.get(..count).unwrap_or_default()
    }

    /// When versions were deleted last, in milliseconds since 1970-01-01T00:00:00Z.
    pub fn deleted_unix_ms(&self) -> Option<u64> {
        self.deletion.map(|deletion| deletion.at_unix_ms)
    }

    /// Whether the secret was deleted, and has no version since then.
    pub fn is_deleted(&self) -> bool {
        self.deletion.is_some() && self.present().is_empty()
    }

    /// The number of the version with a label.
    pub fn labelled(&self, label: Label) -> Option<u32> {
        match label {
            Label::Current => self.current,
            Label::Pending => self.pending,
            Label::Previous => self.previous,
        }
    }

    /// Finds a version that is not deleted.
    pub fn readable(&self, selector: Selector) -> Result<&Version, VersionRejection> {
        let found = self.find(selector)?;
        let is_deleted = self.deletion.is_some_and(|deletion| found.number <= deletion.last);
        if is_deleted { Err(VersionRejection::Deleted(found.number)) } else { Ok(found) }
    }

    /// Finds a stored version, also a deleted one.
    pub fn find(&self, selector: Selector) -> Result<&Version, VersionRejection> {
        let number = match selector {
            Selector::Number(number) => number,
            Selector::Label(label) => {
                self.labelled(label).ok_or(VersionRejection::NoSuchLabel(label))?
            }
        };
        let found = self.all.iter().find(|other| other.number == number);
        found.ok_or(VersionRejection::NoSuchVersion(number))
    }

    /// Adds a version and makes it CURRENT. A pending version stays pending.
    pub fn put(&self, new: &SealedVersion, now_unix_ms: u64) -> Result<Edit, VersionRejection> {
        let mut next = self.clone();
        let number = next.add(new, now_unix_ms)?;
        next.make_current(number);
        Ok(self.edit(next, Some(number)))
    }

    /// Adds a version as PENDING.
    pub fn stage(&self, new: &SealedVersion, now_unix_ms: u64) -> Result<Edit, VersionRejection> {
        if let Some(pending) = self.pending {
            return Err(VersionRejection::PendingExists(pending));
        }
        let mut next = self.clone();
        let number = next.add(new, now_unix_ms)?;
        next.pending = Some(number);
        Ok(self.edit(next, Some(number)))
    }

    /// Makes the pending version CURRENT.
    pub fn promote(&self, number: u32) -> Result<Edit, VersionRejection> {
        self.check_pending(number)?;
        let mut next = self.clone();
        next.make_current(number);
        Ok(self.edit(next, None))
    }

    /// Deletes the pending version.
    pub fn discard(&self, number: u32) -> Result<Edit, VersionRejection> {
        self.check_pending(number)?;
        let mut next = self.clone();
        next.pending = None;
        next.all.retain(|version| version.number != number);
        Ok(self.edit(next, None))
    }

    /// Makes an older version CURRENT again.
    pub fn rollback(&self, number: u32) -> Result<Edit, VersionRejection> {
        self.readable(Selector::Number(number))?;
        if self.current == Some(number) {
            return Err(VersionRejection::IsCurrent(number));
        }
        if self.pending == Some(number) {
            return Err(VersionRejection::PendingExists(number));
        }
        let mut next = self.clone();
        next.make_current(number);
        Ok(self.edit(next, None))
    }

    /// Removes the label CURRENT: the secret has no value until a version becomes CURRENT again.
    pub fn retract(&self) -> Result<Edit, VersionRejection> {
        let label = Label::Current;
        self.current.ok_or(VersionRejection::NoSuchLabel(label))?;
        let mut next = self.clone();
        next.previous = next.current.take();
        Ok(self.edit(next, None))
    }

    /// Removes the label PREVIOUS at the end of the grace period.
    pub fn expire_previous(&self) -> Result<Edit, VersionRejection> {
        let label = Label::Previous;
        self.previous.ok_or(VersionRejection::NoSuchLabel(label))?;
        let mut next = self.clone();
        next.previous = None;
        Ok(self.edit(next, None))
    }

    /// Replaces the sealed value of a version by the same value with another key.
    pub fn reseal(&self, number: u32, new: &SealedVersion) -> Result<Edit, VersionRejection> {
        let mut next = self.clone();
        let is_version = |version: &&mut Version| version.number == number && version.id == new.id;
        let version = next.all.iter_mut().find(is_version);
        version.ok_or(VersionRejection::NoSuchVersion(number))?.key = new.key;
        Ok(self.edit(next, Some(number)))
    }

    /// Deletes all versions, so that they can be restored.
    pub fn delete(&self, now_unix_ms: u64) -> Edit {
        let earlier = self.deletion.map(|earlier| (earlier.current, earlier.previous));
        let (current, previous) = earlier.unwrap_or_default();
        let (current, previous) = match self.present() {
            [] => (current, previous),
            _ => (self.current, self.previous.or(current)),
        };
        let (at_unix_ms, last) = (now_unix_ms, self.last);
        let next = Self {
            all: self.all.clone(),
            last,
            deletion: Some(Deletion { at_unix_ms, last, current, previous }),
            ..Self::default()
        };
        self.edit(next, None)
    }

    /// Restores the deleted versions. They get their labels back, unless the secret has a CURRENT version again.
    pub fn restore(&self) -> Result<Edit, VersionRejection> {
        let deletion = self.deletion.ok_or(VersionRejection::NothingDeleted)?;
        let mut next = self.clone();
        next.deletion = None;
        if next.current.is_none() {
            // The oldest versions may have been replaced by new ones.
            let exists = |number: &u32| self.find(Selector::Number(*number)).is_ok();
            let is_free = |number: &u32| exists(number) && self.pending != Some(*number);
            next.current = deletion.current.filter(is_free);
            next.previous = deletion.previous.filter(is_free).or(next.previous);
        }
        Ok(self.edit(next, None))
    }

    /// Deletes the deleted versions for good.
    #[must_use]
    pub fn purge(&self) -> Edit {
        let mut next = self.clone();
        next.all = self.present().to_vec();
        next.deletion = None;
        self.edit(next, None)
    }

    /// The result of several edits of `live` that take effect at once, without the versions, labels
    /// and deletions that existed only between them.
    #[must_use]
    pub fn squashed(&self, live: &Self) -> Edit {
        let was_stored = |version: &Version| live.all.iter().any(|it| it.id == version.id);
        let kept = |label: Option<u32>| {
            label.filter(|number| self.find(Selector::Number(*number)).is_ok_and(was_stored))
        };
        let mut next = self.clone();
        next.all
            .retain(|it| was_stored(it) || [self.current, self.pending].contains(&Some(it.number)));

        let replaced = kept(live.current);
        if self.deletion.is_some() && self.deletion != live.deletion {
            if self.current.is_some() && replaced.is_some() {
                (next.deletion, next.previous) = (live.deletion, replaced);
            } else if let (Some(own), Some(direct)) =
                (&mut next.deletion, live.delete(0).versions.deletion)
            {
                (own.current, own.previous) = (kept(direct.current), kept(direct.previous));
            }
        }

        let previous = if replaced == self.current {
            kept(live.previous)
        } else {
            replaced.or(kept(self.previous))
        };
        next.previous = next
            .previous
            .and(previous)
            .filter(|number| next.readable(Selector::Number(*number)).is_ok());
        self.edit(next, None)
    }

    fn check_pending(&self, number: u32) -> Result<(), VersionRejection> {
        let is_pending = self.pending == Some(number);
        is_pending.then_some(()).ok_or(VersionRejection::NotPending(number))
    }

    fn add(&mut self, new: &SealedVersion, now_unix_ms: u64) -> Result<u32, VersionRejection> {
        let has_other_class = |all: &[Version]| all.iter().any(|other| other.class != new.class);
        if has_other_class(self.present()) {
            return Err(VersionRejection::OtherClass);
        }
        if has_other_class(self.deleted()) {
            // They cannot be restored beside the new version.
            self.all = self.present().to_vec();
            self.deletion = None;
        }
        let number = self.last.checked_add(1);
        let number = number.ok_or(VersionRejection::NoNumberLeft)?;
        self.last = number;
        self.all.push(Version {
            number,
            id: new.id,
            class: new.class,
            key: new.key,
            created_unix_ms: now_unix_ms,
        });
        Ok(number)
    }

    fn make_current(&mut self, number: u32) {
        self.pending = self.pending.filter(|pending| *pending != number);
        self.previous = self.current;
        self.current = Some(number);
    }

    /// The edit that replaces this row by another one. Deletes the oldest versions without a label beyond the limit.
    fn edit(&self, mut next: Self, written: Option<u32>) -> Edit {
        let labelled = [next.current, next.pending, next.previous];
        let surplus = next.all.len().saturating_sub(VERSIONS_MAX);
        let numbers = next.all.iter().map(|version| version.number);
        let free = numbers.filter(|number| !labelled.contains(&Some(*number)));
        let surplus: Vec<u32> = free.take(surplus).collect();
        next.all.retain(|version| !surplus.contains(&version.number));
        let before = self.all.iter().map(|version| version.number);
        let is_gone = |number: &u32| next.find(Selector::Number(*number)).is_err();
        let deleted = before.filter(is_gone).collect();
        Edit { versions: next, written, deleted }
    }

    /// The encoded row.
    pub fn encode(&self) -> Bytes {
        let format = if self.deletion.is_some() { FORMAT_DELETED } else { FORMAT };
        let mut out = Writer::of(format);
        if let Some(Deletion { at_unix_ms, last, current, previous }) = self.deletion {
            out.fixed_bytes(&at_unix_ms.to_be_bytes());
            for number in [Some(last), current, previous] {
                out.fixed_bytes(&number.unwrap_or_default().to_be_bytes());
            }
        }
        let labels = [self.current, self.pending, self.previous];
        let labels = labels.map(Option::unwrap_or_default);
        for number in [&[self.last], &labels[..], &[self.all.len() as u32]].concat() {
            out.fixed_bytes(&number.to_be_bytes());
        }
        for version in &self.all {
            out.fixed_bytes(&version.number.to_be_bytes());
            out.fixed_bytes(&version.id.0);
            out.byte(version.class.number());
            out.fixed_bytes(&version.key.0.to_be_bytes());
            out.fixed_bytes(&version.created_unix_ms.to_be_bytes());
        }
        out.finish()
    }

    /// Decodes a row. `None` if it is damaged or has a newer format.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::of(bytes)?;
        let deletion = match reader.version() {
            FORMAT => None,
            FORMAT_DELETED => Some(Deletion {
                at_unix_ms: reader.fixed_bytes().map(u64::from_be_bytes)?,
                last: number(&mut reader)?,
                current: label(&mut reader)?,
                previous: label(&mut reader)?,
            }),
            _ => return None,
        };
        let last = number(&mut reader)?;
        let (current, pending) = (label(&mut reader)?, label(&mut reader)?);
        let previous = label(&mut reader)?;
        let length = number(&mut reader)? as usize;
        if length > VERSIONS_MAX {
            return None;
        }
        let all: Option<Vec<Version>> = (0..length).map(|_| version(&mut reader)).collect();
        let all = all.filter(|_| reader.is_at_end())?;
        let row = Self { all, last, current, pending, previous, deletion };
        row.is_valid().then_some(row)
    }

    /// Numbers ascend, and each label belongs to a version of its own that is not deleted.
    fn is_valid(&self) -> bool {
        let numbers: Vec<u32> = self.all.iter().map(|version| version.number).collect();
        let labels = [self.current, self.pending, self.previous];
        let labels: Vec<u32> = labels.into_iter().flatten().collect();
        let is_single = |label: &u32| labels.iter().filter(|other| *other == label).count() == 1;
        numbers.is_sorted_by(|a, b| a < b)
            && numbers.first() != Some(&0)
            && numbers.last().is_none_or(|number| *number <= self.last)
            && labels.iter().all(|label| numbers.contains(label) && is_single(label))
            && self.deletion.is_none_or(|deletion| {
                deletion.last <= self.last && labels.iter().all(|label| *label > deletion.last)
            })
    }
}

impl Encoding for Versions {
    fn write(&self, row: &mut Writer) {
        row.fixed_bytes(&self.encode());
    }

    /// `None`, because only a whole row can be decoded: its first byte is the format.
    fn read(_: &mut Reader<'_>) -> Option<Self> {
        None
    }
}

/// A number of four bytes.
fn number(reader: &mut Reader<'_>) -> Option<u32> {
    reader.fixed_bytes().map(u32::from_be_bytes)
}

/// The number of a labelled version. Zero stands for none.
fn label(reader: &mut Reader<'_>) -> Option<Option<u32>> {
    number(reader).map(|number| (number > 0).then_some(number))
}

fn version(reader: &mut Reader<'_>) -> Option<Version> {
    Some(Version {
        number: number(reader)?,
        id: VersionId(reader.fixed_bytes()?),
        class: Class::from_number(reader.byte()?)?,
        key: KeyNumber(number(reader)?),
        created_unix_ms: reader.fixed_bytes().map(u64::from_be_bytes)?,
    })
}

#[cfg(test)]
mod tests;
