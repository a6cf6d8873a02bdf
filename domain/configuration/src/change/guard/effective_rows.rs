//! Which rows decide what environments get. Only a write that has passed the guard may change them.
//!
//! The matches are exhaustive, so that a new space or kind of row does not compile without a decision. A key that this version does
//! not know has an effect.

use meridian_core::key::{KeyRange, RangeEnd, Space, SpaceKind};
use meridian_core::txn::{Op, Txn};

use crate::key::{RowKind, SecretRowKind};

/// Which writes of a kind of row have an effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effective {
    Never,
    OnRemoval,
    Always,
}

/// Whether a transaction can change a row that decides what environments get, or remove history.
pub(super) fn has_effect(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        // Without a value, it is the branch with which a guarded transaction fails.
        Op::Put(put) => put.value.is_some() && of_row(put.space, &put.key) == Effective::Always,
        Op::Delete(delete) => of_row(delete.space, deciding_key(&delete.range)) != Effective::Never,
        Op::Txn(inner) => has_effect(inner),
        Op::Range(_) => false,
    })
}

/// A key that stands for all rows of a range. It is empty, and so of no known kind, if they can be of several kinds.
fn deciding_key(range: &KeyRange) -> &[u8] {
    let is_of_one_kind = match (&range.end, range.start.first()) {
        (RangeEnd::Single, _) => true,
        (RangeEnd::Before(end), Some(letter)) => end[..] <= [letter.saturating_add(1)][..],
        (RangeEnd::Before(_) | RangeEnd::Open, _) => false,
    };
    if is_of_one_kind { &range.start } else { &[] }
}

fn of_row(space: Space, key: &[u8]) -> Effective {
    let Some(space) = space.kind() else { return Effective::Always };
    match space {
        SpaceKind::Config => RowKind::of(key).map_or(Effective::Always, of_configuration),
        SpaceKind::Secret => SecretRowKind::of(key).map_or(Effective::Always, of_secrets),
        SpaceKind::Rotation if key.first() == Some(&Space::ROTATION_ACCOUNTS) => Effective::Never,
        SpaceKind::Forecast if key.first() == Some(&Space::FORECAST_STATES) => Effective::Never,
        SpaceKind::Rotation | SpaceKind::Forecast => Effective::Always,
        // These belong to no environment, and have permissions of their own.
        SpaceKind::Raw
        | SpaceKind::Access
        | SpaceKind::Credentials
        | SpaceKind::Cluster
        // Stored keys never change. They take effect when a change of the flags refers to them.
        | SpaceKind::Segment
        // Work that these rows start changes environments only with changes, which pass the guard.
        | SpaceKind::Incident
        | SpaceKind::Experiment
        // Measurements and records.
        | SpaceKind::Alert
        | SpaceKind::Owner
        | SpaceKind::Subject
        | SpaceKind::FlagUsage
        | SpaceKind::Compliance
        | SpaceKind::ServiceLevel
        | SpaceKind::Usage => Effective::Never,
    }
}

fn of_configuration(kind: RowKind) -> Effective {
    match kind {
        RowKind::Application
        | RowKind::Binding
        | RowKind::Content
        | RowKind::Detection
        | RowKind::Environment
        | RowKind::Exchange
        | RowKind::Freeze
        | RowKind::Label
        | RowKind::PastSteps
        | RowKind::RawBinding
        | RowKind::Reference
        | RowKind::Refusals
        | RowKind::Retention
        | RowKind::Schema
        | RowKind::SchemaVersion
        | RowKind::Secret
        | RowKind::Switch
        | RowKind::Setting => Effective::Always,
        RowKind::History | RowKind::LayerState => Effective::OnRemoval,
        // These describe changes. A rollout only distributes one that the guard lets pass.
        RowKind::Applied
        | RowKind::Waiting
        | RowKind::Withdrawal
        | RowKind::Rollout
        | RowKind::EndedRollout
        | RowKind::OpenException
        | RowKind::ReviewedException => Effective::Never,
    }
}

fn of_secrets(kind: SecretRowKind) -> Effective {
    match kind {
        SecretRowKind::Value | SecretRowKind::Object => Effective::Always,
        // A new row has the same keys, or more.
        SecretRowKind::TenantKeys => Effective::OnRemoval,
        // Apart from an erasure, these are only removed when no key can decrypt them any more.
        SecretRowKind::DestroyedKeys
        | SecretRowKind::SubjectKey
        | SecretRowKind::SubjectSecret
        // It only describes the past.
        | SecretRowKind::Removal
        // These belong to no environment, and have permissions of their own.
        | SecretRowKind::Mask
        | SecretRowKind::Token => Effective::Never,
    }
}
