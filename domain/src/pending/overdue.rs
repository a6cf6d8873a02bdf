//! Finds the [overdue work](meridian_store::overdue) of all features.

use meridian_access::request::{Call, Read};
use meridian_core::rejection::Rejection;
use meridian_rotation::rows as rotations;
use meridian_secret::destroyed_keys::ReadDestroyedKeys;
use meridian_secret::read::ListDeleted;
use meridian_secret::write::DELETED_MS;
use meridian_store::overdue::Overdue;
use meridian_subject::scheduled;

use super::{Due, KINDS, Scope, list, schedule};

const ROTATIONS: &str = "rotations (`meridian rotation list`)";
const PURGES: &str = "the final removal of deleted secrets (`meridian secret list --deleted`)";
const SHREDS: &str = "the shredding of a tenant (`meridian tenant shred NAME --status`)";

/// What the leader would do at once in a tenant.
pub fn find_overdue(call: Call<'_>) -> Result<Vec<Overdue>, Rejection> {
    let (view, now_ms) = (call.view, call.now_ms);
    let mut found = vec![];
    for &kind in KINDS {
        let Some(title) = kind.overdue else { continue };
        for piece in list(call, kind, Scope::All)? {
            let is_overdue = match piece.due {
                Due::Held => false,
                Due::Ongoing => true,
                Due::At(_) | Due::WhenApproved => schedule::is_due(call, &piece)?,
            };
            found.extend(is_overdue.then_some(Overdue { kind: title, name: piece.name }));
        }
    }
    let due = rotations::read_all(view, |rotation| rotation.is_due(now_ms))?;
    found.extend(due.iter().map(|it| Overdue { kind: ROTATIONS, name: it.secret.to_string() }));

    let has_expired = |at_ms: u64| at_ms.saturating_add(DELETED_MS) <= now_ms;
    for secret in ListDeleted::default().answer(call)? {
        if secret.versions.deleted_unix_ms().is_some_and(has_expired) {
            found.push(Overdue { kind: PURGES, name: secret.name.to_string() });
        }
    }
    if ReadDestroyedKeys.answer(call)?.is_some_and(has_expired) {
        found.push(Overdue { kind: PURGES, name: "the destroyed keys".into() });
    }
    if scheduled::read(view)?.0.is_some_and(|shred| shred.is_due(now_ms)) {
        found.push(Overdue { kind: SHREDS, name: view.tenant().name.to_string() });
    }
    Ok(found)
}
