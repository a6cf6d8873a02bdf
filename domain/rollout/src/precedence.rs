//! A person's write wins over a rollout, even if it restates the committed value.
//!
//! Another value is a conflict of the waiting change, which the leader finds. The same value
//! changes no row, so its write aborts the rollout itself, in the same transaction.
//!
//! Only an edit that names its path counts. A whole file also has the values that its author did
//! not think about, and writing back what was read must change nothing.

use std::any::Any;

use meridian_access::principal::Principal;
use meridian_access::request::{Call, FeatureWrite};
use meridian_configuration::change::diff::diff;
use meridian_configuration::change::plan::{author, read_waiting};
use meridian_configuration::change::set::{ChangeSet, Edit};
use meridian_configuration::change::{ChangeOperation, ConfigIntent, draft};
use meridian_configuration::key::Key;
use meridian_configuration::pointer::Pointer;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::stop::Switch;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::request::replace;
use crate::rows::{StoredRollout, active};
use crate::state::{AbortReason, Rollout, Status};

/// Adds the aborts that a write causes to its transaction.
pub fn overrule(call: Call<'_>, write: &dyn FeatureWrite, txn: &mut Txn) -> Result<(), Rejection> {
    // The crate of changes cannot know the features that are built on it.
    let Some(ConfigIntent { operation }) = (write as &dyn Any).downcast_ref() else {
        return Ok(());
    };
    let overruled = match operation {
        _ if *call.principal == Principal::System => return Ok(()),
        ChangeOperation::Commit(set) => restated(call.view, set),
        ChangeOperation::Apply { change } => {
            restated(call.view, &read_waiting(&RowReader::of(call.view), change)?.set)
        }
        _ => return Ok(()),
    };

    for stored in overruled {
        let status = Status::Aborted(AbortReason::Overtaken);
        let aborted = Rollout { status, ..stored.rollout.clone() };
        let abort = replace(call, stored, aborted, &author(call)?)?;
        let Txn { compares, success, .. } = std::mem::take(txn);
        *txn = Txn::guarded([compares, abort.compares].concat(), [success, abort.success].concat());
    }
    Ok(())
}

/// The active rollouts that change a value which these edits set to what its layer has. A damaged
/// row must not prevent a write, so errors give none.
pub fn restated(view: &dyn View, set: &ChangeSet) -> Vec<StoredRollout> {
    let reader = RowReader::of(view);
    let named = set.edits.iter().filter_map(|edit| match edit {
        // Switches of flags have stops instead.
        Edit::SetPath { layer, pointer, value } if Switch::at(layer, pointer).is_none() => {
            Some((Key::Content(layer.clone()), pointer, value))
        }
        _ => None,
    });
    let mut named = named.peekable();
    let mut rollouts = named.peek().and_then(|_| active(&reader).ok()).unwrap_or_default();
    rollouts.retain(|stored| stored.change != set.id);
    if rollouts.is_empty() {
        return rollouts;
    }

    let restated = named.filter(|(key, pointer, value)| {
        let content = reader.get(key).ok().flatten().and_then(|held| held.content().ok());
        content.is_some_and(|content| content.at(pointer) == Some(*value))
    });
    let paths: Vec<(Key, &Pointer)> = restated.map(|(key, pointer, _)| (key, pointer)).collect();
    rollouts.retain(|it| !paths.is_empty() && changes_any(&reader, it, &paths).unwrap_or(false));
    rollouts
}

fn changes_any(
    reader: &RowReader<'_>,
    stored: &StoredRollout,
    paths: &[(Key, &Pointer)],
) -> Result<bool, Rejection> {
    let draft = draft::of_waiting(reader, &stored.change)?;
    for (key, pointer) in paths {
        let before = reader.get(key)?.map(|held| held.content()).transpose()?;
        let after = draft.get(key)?.map(|held| held.content()).transpose()?;
        let [before, after] = [&before, &after].map(|side| side.as_ref()?.at(pointer));
        if !diff(before, after).is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
