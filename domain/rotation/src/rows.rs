//! The rows of rotations, in [`Space::ROTATION`].
//!
//! ```text
//!   x <application> 0 <name> 0 <environment>     the rotation of a secret, under the key of the secret
//!   t <target>                                   the secret that has an exclusive target, as text
//!   a <name>                                     a short-lived account; see crate::account
//! ```

use bytes::Bytes;
use meridian_configuration::key::Key;
use meridian_configuration::name::SecretName;
use meridian_configuration::secret::rows::versions;
use meridian_configuration::secret::{Label, Versions};
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op};
use meridian_core::view::View;

use crate::cause::Cause;
use crate::policy::{Alphabet, Policy, Rotator};
use crate::rejection::RotationRejection;
use crate::state::{Awaited, Holders, Phase, Problem, Revocation, Rotation, Run};
use crate::transition::Labels;

/// A stored rotation with the labels of its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRotation {
    pub secret: SecretName,
    pub rotation: Rotation,
    pub labels: Labels,
    /// The revision of the row.
    pub revision: Revision,
    /// The revision of the versions of the secret; zero if it does not exist.
    pub secret_revision: Revision,
}

pub(crate) const ROWS: Space = Space::ROTATION;

fn all() -> KeyRange {
    KeyRange::prefix(Bytes::from_static(b"x"))
}

fn rotation_key(secret: &SecretName) -> Bytes {
    Key::Secret(secret.clone()).encode()
}

fn target_key(target: &str) -> Bytes {
    [b"t", target.as_bytes()].concat().into()
}

/// The labelled versions of a secret.
fn labels(versions: &Versions) -> Labels {
    Labels {
        current: versions.labelled(Label::Current),
        pending: versions.labelled(Label::Pending),
        previous: versions.labelled(Label::Previous),
    }
}

fn stored(view: &dyn View, row: &KeyValue) -> Result<StoredRotation, Rejection> {
    let Some(Key::Secret(secret)) = Key::decode(&row.key) else {
        return Err(RotationRejection::Unreadable.into());
    };
    let rotation = Rotation::decode(&row.value).ok_or(RotationRejection::Unreadable)?;
    let (versions, secret_revision) = versions(view, &secret)?;
    Ok(StoredRotation {
        secret,
        rotation,
        labels: labels(&versions),
        revision: row.mod_revision,
        secret_revision,
    })
}

/// Reads the rotation of a secret.
pub fn read(view: &dyn View, secret: &SecretName) -> Result<Option<StoredRotation>, Rejection> {
    let found = ROWS.row(view, rotation_key(secret))?;
    found.map(|row| stored(view, &row)).transpose()
}

/// Reads all rotations that `is_wanted`, ordered by secret.
pub fn read_all(
    view: &dyn View,
    is_wanted: impl Fn(&Rotation) -> bool,
) -> Result<Vec<StoredRotation>, Rejection> {
    let mut found = vec![];
    for row in ROWS.rows(view, all())? {
        // An unreadable row must not hide the others.
        if Rotation::decode(&row.value).is_some_and(|rotation| is_wanted(&rotation)) {
            found.push(stored(view, &row)?);
        }
    }
    Ok(found)
}

/// The number of rotations.
pub(crate) fn count(view: &dyn View) -> Result<usize, Rejection> {
    ROWS.count(view, all())
}

/// The secret that has an exclusive target, with the revision of the row.
pub fn owner(view: &dyn View, target: &str) -> Result<Option<(String, Revision)>, Rejection> {
    let found = ROWS.row(view, target_key(target))?;
    Ok(found.map(|row| (String::from_utf8_lossy(&row.value).into_owned(), row.mod_revision)))
}

/// Holds if the rotation of a secret has this revision; zero: if there is none.
pub(crate) fn rotation_unchanged(secret: &SecretName, revision: Revision) -> Compare {
    ROWS.unchanged(rotation_key(secret), revision)
}

/// Holds if a target has this owner.
pub(crate) fn target_unchanged(target: &str, revision: Revision) -> Compare {
    ROWS.unchanged(target_key(target), revision)
}

pub(crate) fn put_rotation(secret: &SecretName, rotation: &Rotation) -> Op {
    ROWS.put(rotation_key(secret), rotation.encode())
}

pub(crate) fn delete_rotation(secret: &SecretName) -> Op {
    ROWS.delete(rotation_key(secret))
}

pub(crate) fn put_owner(target: &str, secret: &SecretName) -> Op {
    ROWS.put(target_key(target), secret.to_string().into())
}

pub(crate) fn delete_owner(target: &str) -> Op {
    ROWS.delete(target_key(target))
}

encoding! {
    struct Rotation {
        policy, is_paused, phase, fence, next_ms, is_requested, rotated_ms, rotations, failures, refusals, problem,
        kept_ms as kept, reason as reason, revocation as revocation,
        takes_over as takes_over, is_retiring as is_retiring, holders as holders
    }
    struct Holders { awaited, switched, revoked_before }
    struct Awaited { key, heard_ms }
    struct Revocation { grace_seconds, is_replaced }
    struct Policy { rotator, interval_seconds, at_minute, grace_seconds }
    enum Rotator {
        0 => Random { length, alphabet },
        1 => PostgreSql { target },
        2 => Certificate { target, names, valid_days },
        3 => Webhook { target },
    }
    enum Alphabet { 0 => Alphanumeric, 1 => Hexadecimal, 2 => Printable }
    enum Phase {
        0 => Idle,
        1 => Changing(run),
        2 => Restoring { run, version, grace_ms },
        3 => Grace { run, until_ms },
    }
    struct Run { new, former }
    struct Problem { cause, at_ms }
    enum Cause {
        0 => Unreachable,
        1 => Refused,
        2 => Forgotten,
        3 => NoTarget,
        4 => NotPermitted,
        5 => Unreadable,
        6 => CurrentInvalid,
        7 => Locked,
        8 => Rejected,
        9 => Tls,
        10 => LessAccess,
        11 => InUse,
        12 => Unconfirmed,
        13 => OldInstances,
    }
}

impl StoredRow for Rotation {}

/// Versions before 0.1.1 cannot read this field, so it is omitted if it is zero.
mod kept {
    use meridian_core::codec::{Reader, Writer};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "like all encodings")]
    pub fn write(kept_ms: &u64, row: &mut Writer) {
        if *kept_ms != 0 {
            row.number(*kept_ms);
        }
    }

    pub fn read(row: &mut Reader<'_>) -> Option<u64> {
        match row.clone().byte() {
            None | Some(0) => Some(0),
            Some(_) => row.number().filter(|kept_ms| *kept_ms != 0),
        }
    }
}

/// Optional fields that follow `kept_ms`. Each begins with a zero, which `kept_ms` never does, and its tag.
macro_rules! tagged {
    ($($field:ident = $tag:literal),+) => {$(
        #[allow(clippy::ref_option, clippy::option_option, reason = "like all encodings")]
        mod $field {
            use meridian_core::codec::{Encoding, Reader, Writer};

            pub fn write<T: Encoding>(field: &Option<T>, row: &mut Writer) {
                if let Some(value) = field {
                    row.fixed_bytes(&[0, $tag]);
                    value.write(row);
                }
            }

            pub fn read<T: Encoding>(row: &mut Reader<'_>) -> Option<Option<T>> {
                if row.clone().fixed_bytes() != Some([0, $tag]) {
                    return Some(None);
                }
                row.fixed_bytes::<2>()?;
                T::read(row).map(Some)
            }
        }
    )+};
}

tagged!(reason = 1, revocation = 2, holders = 5);

/// Flags among these fields. One that is set is only the zero and its tag.
macro_rules! flags {
    ($($field:ident = $tag:literal),+) => {$(
        #[allow(clippy::trivially_copy_pass_by_ref, reason = "like all encodings")]
        mod $field {
            use meridian_core::codec::{Reader, Writer};

            pub fn write(is_set: &bool, row: &mut Writer) {
                if *is_set {
                    row.fixed_bytes(&[0, $tag]);
                }
            }

            pub fn read(row: &mut Reader<'_>) -> Option<bool> {
                let is_set = row.clone().fixed_bytes() == Some([0, $tag]);
                if is_set {
                    row.fixed_bytes::<2>()?;
                }
                Some(is_set)
            }
        }
    )+};
}

flags!(takes_over = 3, is_retiring = 4);

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    fn sample() -> Rotation {
        let rotator = Rotator::PostgreSql { target: "orders".into() };
        Rotation {
            policy: Policy {
                rotator,
                interval_seconds: Some(86_400),
                at_minute: Some(120),
                grace_seconds: 3_600,
            },
            is_paused: false,
            phase: Phase::Restoring {
                run: Run { new: 3, former: Some(2) },
                version: 2,
                grace_ms: None,
            },
            fence: 1_000,
            next_ms: 1_001,
            is_requested: true,
            rotated_ms: 999,
            rotations: 2,
            failures: 4,
            refusals: 1,
            problem: Some(Problem { cause: Cause::Forgotten, at_ms: 998 }),
            kept_ms: 0,
            reason: None,
            revocation: None,
            takes_over: false,
            is_retiring: false,
            holders: None,
        }
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn a_row_has_the_format_of_version_1() {
        let frozen = b"\x01\x01\x06orders\x01\x80\xa3\x05\x01\x78\x90\x1c\0\x02\x03\x01\x02\x02\0\xe8\x07\xe9\x07\x01\xe7\x07\x02\x04\x01\x01\x02\xe6\x07";
        assert_eq!(sample().encode(), &frozen[..]);
        assert_eq!(Rotation::decode(frozen), Some(sample()));
        let kept = Rotation { kept_ms: 300, ..sample() };
        let frozen = [&frozen[..], b"\xac\x02"].concat();
        assert_eq!(kept.encode(), frozen);
        assert_eq!(Rotation::decode(&frozen), Some(kept));
    }

    #[test]
    fn the_fields_of_later_levels_follow_the_others() {
        let revocation = Some(Revocation { grace_seconds: 10, is_replaced: true });
        let awaited = vec![Awaited { key: "a".into(), heard_ms: 8 }];
        let holders = Holders { awaited, switched: Some(9), revoked_before: 7 };
        for (rotation, end) in [
            (Rotation { revocation, ..sample() }, &b"\0\x02\x0a\x01"[..]),
            (
                Rotation { kept_ms: 3, reason: Some("x".into()), revocation, ..sample() },
                b"\x03\0\x01\x01x\0\x02\x0a\x01",
            ),
            (Rotation { is_retiring: true, ..sample() }, b"\0\x04"),
            (Rotation { holders: Some(holders), ..sample() }, b"\0\x05\x01\x01a\x08\x01\x09\x07"),
            (
                Rotation { revocation, takes_over: true, is_retiring: true, ..sample() },
                b"\0\x02\x0a\x01\0\x03\0\x04",
            ),
        ] {
            let frozen = [&sample().encode()[..], end].concat();
            assert_eq!(rotation.encode(), frozen);
            assert_eq!(Rotation::decode(&frozen), Some(rotation));
        }
    }

    #[test]
    fn every_rotator_and_phase_is_read_as_it_was_written() {
        let (run, until_ms) = (Run { new: 1, former: None }, u64::MAX);
        let rotators = [
            Rotator::Random { length: 32, alphabet: Alphabet::Printable },
            Rotator::Certificate {
                target: "ca".into(),
                names: vec!["a.b".into(), "*.c".into()],
                valid_days: 90,
            },
            Rotator::Webhook { target: "w".into() },
        ];
        let phases = [Phase::Idle, Phase::Changing(run), Phase::Grace { run, until_ms }];
        for (rotator, phase) in rotators.into_iter().zip(phases) {
            let mut rotation = sample();
            rotation.policy.rotator = rotator;
            rotation.phase = phase;
            assert_eq!(Rotation::decode(&rotation.encode()), Some(rotation));
        }
    }

    proptest! {
        #[test]
        fn any_row_is_decoded_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..80)) {
            if let Some(rotation) = Rotation::decode(&bytes) {
                prop_assert_eq!(rotation.encode(), bytes);
            }
        }
    }
}
