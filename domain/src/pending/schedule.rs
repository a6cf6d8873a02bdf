//! Scheduled changes as pending work, including those that are applied as soon as they are approved.

use meridian_access::request::{Call, FeatureWrite as _, Read as _};
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::change::permissions::reauthorization::of_approvers;
use meridian_configuration::change::plan::read_waiting;
use meridian_configuration::change::set::ChangeSet;
use meridian_configuration::change::waiting::problems::{self, Blocker};
use meridian_configuration::change::waiting::review::blocking_objection;
use meridian_configuration::change::waiting::{planned_revert, scheduled_file};
use meridian_configuration::change::{ChangeOperation, ConfigIntent, WaitingChange};
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::name::ChangeId;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::rejection::ConfigRejection;
use meridian_core::rejection::Rejection;
use meridian_core::time::MINUTE_MS;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_incident::halt::{Halts, ReadHalts};

use super::{Alert, Due, Kind, Piece, Scope, Trouble, experiment};

pub const STUCK: Alert = Alert::new("ScheduledChangeStuck", b"schedule-stuck..", 1);

pub static KIND: Kind = Kind {
    name: "schedule",
    alerts: &[STUCK],
    label: Some("change"),
    pieces,
    title: "the waiting change",
    is_listed: |visibility, _, key| visibility.allows_row(Verb::ReadMeta, key),
    secret_verb: Verb::ReadMeta,
    makes: |name, change| change.as_str() == name,
    effect: None,
    without_owner: |Piece { name, .. }| {
        format!(
            "will not take effect by itself; when it is due, somebody else has to run `meridian \
             change apply {name}`"
        )
    },
    overdue: Some("scheduled changes (`meridian change list`)"),
    restate: None,
};

/// The maximum number of waiting changes that are decoded for a write.
const DECODED_MAX: usize = 200;
/// The maximum number of changes that are planned to find out whether they take effect.
pub(super) const PLANNED_MAX: usize = 50;
/// The maximum number of changes whose files are compared with the history for the hints of a write.
const EXACT_MAX: usize = 10;
/// The maximum number of affected values of a change that is planned for the hints of a write.
const HINT_VALUES_MAX: usize = 10_000;
/// The time in which the leader applies a due change that nothing rejects.
const DELAY_MS_MAX: u64 = MINUTE_MS;

/// Whether a rejection with this code only means that a change which is applied when approved waits
/// for the people who decide about it.
pub fn awaits_people(set: &ChangeSet, code: &str) -> bool {
    set.not_before_ms == ChangeSet::WHEN_APPROVED
        && matches!(code, "APPROVAL_NEEDED" | "CHANGE_DECLINED")
}

fn pieces(call: Call<'_>, scope: Scope<'_>) -> Result<Vec<Piece>, Rejection> {
    let reader = RowReader::of(call.view);
    let mut all = scheduled(&reader, scope)?;
    // Those with a time are first, because most of the others only wait for approvals.
    all.sort_by_key(|waiting| waiting.set.scheduled_ms().unwrap_or(u64::MAX));

    let mut halts = None;
    if scope.is_stuck() {
        all.retain(|waiting| waiting.set.not_before_ms <= call.now_ms);
        let found = (!all.is_empty()).then(|| ReadHalts.answer(call)).transpose()?;
        // During a halt, nothing is expected to take effect.
        halts = found.filter(|halts| halts.tenant.is_none() && halts.cluster.is_none());
    }

    let mut found = vec![];
    for (position, waiting) in all.iter().enumerate() {
        let id = &waiting.set.id;
        let is_near = matches!(scope, Scope::Near(_)) && position < EXACT_MAX;
        let is_wanted = |layer: &_| scope.includes(layer);
        let exact =
            is_near.then(|| scheduled_file::touched(&reader, waiting, is_wanted).ok()).flatten();
        let touched = exact.unwrap_or_else(|| Touched::of_waiting(&reader, waiting));
        let trouble = match &halts {
            Some(halts) => trouble(call, waiting, &touched, halts, position < PLANNED_MAX)?,
            None => None,
        };
        let is_declined = blocking_objection(call.view, waiting)?.is_some();
        let due = match waiting.set.scheduled_ms() {
            _ if is_declined => Due::Held,
            Some(at_ms) => Due::At(at_ms),
            None => Due::WhenApproved,
        };

        let piece = Piece::new(&KIND, id, touched, format!("meridian change plan {id}"));
        found.push(Piece { owner: Some(waiting.author.clone()), due, trouble, ..piece });
    }
    Ok(found)
}

/// Whether a change will not take effect by itself.
pub(super) fn needs_person(call: Call<'_>, piece: &Piece) -> Result<bool, Rejection> {
    let (call, id) = (call.by_system(), ChangeId::new(&piece.name)?);
    let waiting = read_waiting(&RowReader::of(call.view), &id)?;
    Ok(ReadHalts.answer(call)?.has_missed(&waiting)
        || problems::blocker(call, &id, problems::TALLIED_VALUES_MAX)?.is_some())
}

/// What blocks a change. Fails if its plan is too much work for the hints of a write.
pub(super) fn blocker(call: Call<'_>, piece: &Piece) -> Result<Option<Blocker>, Rejection> {
    problems::blocker(call.by_system(), &ChangeId::new(&piece.name)?, HINT_VALUES_MAX)
}

/// Whether a change is the planned revert of a start that has taken effect.
pub(super) fn ends_running_sale(call: Call<'_>, piece: &Piece) -> bool {
    let reader = RowReader::of(call.view);
    let revert = ChangeId::new(&piece.name).ok().and_then(|id| read_waiting(&reader, &id).ok());
    let start = revert.as_ref().and_then(planned_revert::start_of);
    start.is_some_and(|start| read_waiting(&reader, start).is_err())
}

/// Whether the leader would try to apply a change now, and does not only wait for its approvals.
pub(super) fn is_due(call: Call<'_>, piece: &Piece) -> Result<bool, Rejection> {
    let (call, id) = (call.by_system(), ChangeId::new(&piece.name)?);
    let waiting = read_waiting(&RowReader::of(call.view), &id)?;
    let is_due = match waiting.set.scheduled_ms() {
        Some(at_ms) => at_ms <= call.now_ms,
        // A change that cannot be planned does not take effect either.
        None => !problems::lacks_approvals(call, &waiting.set).unwrap_or(true),
    };
    Ok(is_due && !ReadHalts.answer(call)?.has_missed(&waiting))
}

/// Whether a change needs an approval that counts now, but not in the state `after`.
pub(super) fn loses_approval(
    call: Call<'_>,
    after: &dyn View,
    piece: &Piece,
    may_plan: impl FnOnce() -> bool,
) -> Result<bool, Rejection> {
    let key = Key::Waiting(ChangeId::new(&piece.name)?);
    let Some(held) = RowReader::of(call.view).get(&key)? else { return Ok(false) };
    let waiting: WaitingChange = held.state()?;
    let (valid, _) = of_approvers(call.view, &held, &waiting, call.now_ms)?;
    let (remaining, _) = of_approvers(after, &held, &waiting, call.now_ms)?;
    if remaining.len() >= valid.len() {
        return Ok(false);
    }

    // The remaining approvals may be enough. Without a plan, the change is rather named.
    let call = Call { view: after, ..call.by_system() };
    Ok(!may_plan() || problems::lacks_approvals(call, &waiting.set).unwrap_or(true))
}

/// The waiting changes that the leader will apply.
fn scheduled(reader: &RowReader<'_>, scope: Scope<'_>) -> Result<Vec<WaitingChange>, Rejection> {
    let mut rows = reader.peek(&RowKind::Waiting.prefix(), false)?;
    if let Scope::Near(touched) = scope {
        // Decoding a change parses its contents. Its row has the names of its documents and secrets.
        let documents = touched.values.iter().map(|value| value.layer.document.as_str());
        let secrets = touched.secrets.iter().map(|name| name.key.as_str());
        let mut names: Vec<&str> = documents.chain(secrets).collect();
        names.sort_unstable();
        names.dedup();
        rows.retain(|(_, held)| names.iter().any(|name| contains(&held.row.state, name)));

        if rows.len() > DECODED_MAX {
            let what = "waiting changes of one document";
            return Err(ConfigRejection::TooMany { what, limit: DECODED_MAX }.into());
        }
    }

    let mut found = vec![];
    for (_, held) in rows {
        let waiting: WaitingChange = held.state()?;
        if waiting.set.not_before_ms != 0
            && reader.get(&Key::Rollout(waiting.set.id.clone()))?.is_none()
        {
            found.push(waiting);
        }
    }
    Ok(found)
}

fn contains(row: &[u8], name: &str) -> bool {
    row.windows(name.len().max(1)).any(|part| part == name.as_bytes())
}

/// Why a due change does not take effect.
fn trouble(
    call: Call<'_>,
    waiting: &WaitingChange,
    touched: &Touched,
    halts: &Halts,
    may_plan: bool,
) -> Result<Option<Trouble>, Rejection> {
    let (set, id) = (&waiting.set, &waiting.set.id);
    let approved_ms = waiting.approvals.last().map_or(waiting.at_ms, |last| last.at_ms);
    let is_late = set.not_before_ms.max(approved_ms).saturating_add(DELAY_MS_MAX) < call.now_ms;
    let apply = ConfigIntent { operation: ChangeOperation::Apply { change: id.clone() } };

    let why = if halts.has_missed(waiting) {
        "It became due while automation was halted, so a person has to apply it".into()
    } else {
        match may_plan.then(|| apply.plan(call)) {
            Some(Err(rejection)) if awaits_people(set, rejection.code()) => return Ok(None),
            // A guardrail has rightly ended this step of its rule, and has its own alert.
            Some(Err(rejection))
                if matches!(rejection.feature(), Some(ConfigRejection::Conflict { .. }))
                    && experiment::has_guardrail_edited(call, touched, waiting.at_ms)? =>
            {
                return Ok(None);
            }
            Some(Err(rejection)) => format!("It is rejected ({})", rejection.code()),
            Some(Ok(_)) if is_late => {
                "It is valid, so the tenant may have reached its quota".into()
            }
            None if is_late && set.scheduled_ms().is_some() => "It is overdue".into(),
            Some(Ok(_)) | None => return Ok(None),
        }
    };

    let summary = format!("The scheduled change {id} is due and cannot take effect");
    let description = format!("{why}. `meridian change plan {id}` has the details.");
    Ok(Some(Trouble::new(STUCK, summary, description)))
}
