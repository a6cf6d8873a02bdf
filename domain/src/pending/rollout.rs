//! Rollouts as pending work.
//!
//! What a person has requested is no trouble. An aborted rollout is reported for an hour, unless
//! somebody has reacted: by withdrawing or applying its change, or with another rollout of one of its
//! documents.

use meridian_access::request::Call;
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::change::plan::read_waiting;
use meridian_configuration::layer::{Layer, Place};
use meridian_configuration::reader::RowReader;
use meridian_core::rejection::Rejection;
use meridian_core::time::HOUR_MS;
use meridian_core::verb::Verb;
use meridian_rollout::{AbortReason, PauseReason, Status, StoredRollout, rows};

use super::{Alert, Due, Kind, Piece, Scope, Trouble};

pub const PAUSED: Alert = Alert::new("RolloutPaused", b"rollouts........", 0);
pub const ABORTED: Alert = Alert::new("RolloutAborted", b"rollouts........", 0);

pub static KIND: Kind = Kind {
    name: "rollout",
    alerts: &[PAUSED, ABORTED],
    label: Some("change"),
    pieces,
    title: "the rollout of",
    is_listed: |visibility, _, key| visibility.allows_row(Verb::ReadMeta, key),
    secret_verb: Verb::ReadMeta,
    makes: |name, change| change.as_str() == name,
    effect: Some(|objects| format!("gives some instances another value of {objects}")),
    without_owner: |Piece { name, .. }| {
        format!("pauses until somebody else runs `meridian rollout resume {name}`")
    },
    overdue: Some("rollouts (`meridian rollout list`)"),
    restate: Some(meridian_rollout::precedence::abort),
};

const ABORT_REPORTED_MS: u64 = HOUR_MS;

fn pieces(call: Call<'_>, scope: Scope<'_>) -> Result<Vec<Piece>, Rejection> {
    let reader = RowReader::of(call.view);
    let mut all = rows::active(&reader)?;
    if scope.is_stuck() {
        all.extend(rows::ended(&reader)?);
    }

    let mut found = vec![];
    for stored in &all {
        let trouble = scope.is_stuck().then(|| trouble(stored, &all, call.now_ms)).flatten();
        let is_wanted = match scope {
            Scope::Stuck => trouble.is_some(),
            Scope::All | Scope::Near(_) => layers(stored).any(|layer| scope.includes(&layer)),
        };
        let waiting = is_wanted.then(|| read_waiting(&reader, &stored.change).ok());
        let Some(waiting) = waiting.flatten() else { continue };

        let (change, place) = (&stored.change, stored.documents.first());
        let touched = Touched::of_waiting(&reader, &waiting);
        let is_paused = matches!(stored.rollout.status, Status::Paused(_));
        found.push(Piece {
            application: place.map(|place| place.application.clone()),
            environment: place.and_then(|place| place.environment.clone()),
            owner: Some(stored.responsible.author.clone()),
            due: if is_paused { Due::Held } else { Due::Ongoing },
            trouble,
            ..Piece::new(&KIND, change, touched, format!("meridian rollout show {change}"))
        });
    }
    Ok(found)
}

fn layers(stored: &StoredRollout) -> impl Iterator<Item = Layer> {
    stored.documents.iter().map(|place| Layer {
        application: Some(place.application.clone()),
        document: place.document.clone(),
        place: place.environment.clone().map_or(Place::Defaults, Place::Environment),
    })
}

fn trouble(stored: &StoredRollout, all: &[StoredRollout], now_ms: u64) -> Option<Trouble> {
    let is_later = |other: &StoredRollout| {
        other.started_ms > stored.started_ms && !other.documents.is_disjoint(&stored.documents)
    };
    let (alert, state) = match &stored.rollout.status {
        // Some pauses end by themselves, and others were requested.
        Status::Running
        | Status::Completed
        | Status::Paused(PauseReason::Frozen | PauseReason::Requested)
        | Status::Aborted(AbortReason::Requested) => return None,
        Status::Paused(_) => (PAUSED, "waits for a person"),
        Status::Aborted(_) => {
            let is_old = stored.ended_ms.saturating_add(ABORT_REPORTED_MS) <= now_ms;
            if is_old || all.iter().any(is_later) {
                return None;
            }
            (ABORTED, "was aborted")
        }
    };
    let summary = format!("The rollout of the change {} {state}", stored.change);
    Some(Trouble::new(alert, summary, stored.rollout.explanation()))
}
