//! The requests about rollouts, with the permissions that they need.
//!
//! ```text
//!   start, resume, finish    the same as for applying the change
//!   pause, abort             the same, but without `bypass` if the change breaks the glass
//!   approve                  `approve` on the documents of the change
//!   show, list               `read_meta` on the documents of the change
//! ```
//!
//! Approvals, freeze windows, schemas and conflicts are judged at the start like for a commit, and again when the change is
//! committed at the end; approvals also in between. An abort checks nothing but the permission, and needs no space in the store.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::{Caller, Principal};
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Read, Required};
use meridian_configuration::change::description::diff::{Difference, diff, state_as_value};
use meridian_configuration::change::history::ChangedRow;
use meridian_configuration::change::impact::{Effect, impact};
use meridian_configuration::change::permissions::outbound::endpoint_permission;
use meridian_configuration::change::permissions::persons::shared_person;
use meridian_configuration::change::plan::{apply_rolled_out, author, read_waiting};
use meridian_configuration::change::{WaitingChange, draft, switches};
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::layer::{Layer, Place};
use meridian_configuration::name::ChangeId;
use meridian_configuration::paths::{any_key, layer_path, path};
use meridian_configuration::permissions::ApplyPermissions;
use meridian_configuration::reader::{Draft, RowReader, Rows as _};
use meridian_configuration::rejection::ConfigRejection;
use meridian_configuration::visibility::Visibility;
use meridian_core::key::{KeyRange, Space};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirements, system_only};
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::error_test::Cohort;
use crate::evidence::Obstacle;
use crate::observation::obstacle;
use crate::plan::{Plan, Source};
use crate::rejection::RolloutRejection;
use crate::rows::{
    ACTIVE_MAX, DOCUMENTS_MAX, DocumentPlace, ENDED_KEPT, StoredRollout, active, delete, ended,
    find, find_active, has_room_for,
};
use crate::standing::{lapse, missing_approval};
use crate::state::{Rollout, Status};

/// How long a repeated decision counts as the same one, in milliseconds.
const REPEATED_MS: u64 = 60_000;

/// Starts the rollout of a waiting change.
#[derive(Clone, Debug, PartialEq)]
pub struct StartRollout {
    pub change: ChangeId,
    pub plan: Plan,
    /// See [`crate::baseline::Baseline::usual`].
    pub usual: Cohort,
}

/// The documents that the rollout of a waiting change would have. Only for the cluster itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutDocuments(pub ChangeId);

/// The decision of a person about a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Pause,
    /// Continues a paused rollout.
    Resume,
    /// Approves the next step.
    Approve,
    /// All instances use the committed values again.
    Abort,
    /// Commits the change now, without the remaining steps.
    Finish,
}

/// Changes an active rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRollout {
    pub change: ChangeId,
    pub operation: Operation,
    /// The time of the last transition that the caller has seen, or else that had happened when a decision about the next step
    /// arrived. If the rollout has gone on since then, the decision is rejected. `None`: it is about the present state.
    pub follows_ms: Option<u64>,
}

/// Stores the next state that the leader has computed. If it is completed, the change is committed as well.
#[derive(Clone, Debug, PartialEq)]
pub struct AdvanceRollout {
    pub change: ChangeId,
    /// The revision of the rollout from which the next state follows.
    pub revision: Revision,
    pub next: Rollout,
}

/// Gives the committed values to an instance that crashes repeatedly with the new ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExcludeInstance {
    pub change: ChangeId,
    pub instance: Box<str>,
}

/// Reads a rollout: the active one of a change, or else the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadRollout(pub ChangeId);

/// Lists the rollouts that the caller may see: the active ones, ordered by change, then the ended ones, latest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListRollouts {
    pub with_ended: bool,
    /// The state at this revision; zero: the present one.
    pub at: Revision,
}

/// Lists the active rollouts. Only for the cluster itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ActiveRollouts;

impl DocumentPlace {
    /// The layer whose permission path is that of the effective document.
    fn layer(&self) -> Layer {
        Layer {
            application: Some(self.application.clone()),
            document: self.document.clone(),
            place: match &self.environment {
                Some(environment) => Place::Environment(environment.clone()),
                None => Place::Defaults,
            },
        }
    }
}

/// The active rollouts that a change would abort, because it edits the same values. Only for the cluster itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OvertakenRollouts {
    /// The change, whose own rollout does not count.
    pub change: ChangeId,
    /// The rows that it changes.
    pub rows: Vec<ChangedRow>,
}

impl OvertakenRollouts {
    /// Whether a waiting change edits a value that this one edits, too.
    fn conflicts_with(
        &self,
        reader: &RowReader<'_>,
        waiting: &Draft<'_, '_>,
    ) -> Result<bool, Rejection> {
        for (bytes, held) in waiting.changed() {
            let Some(changed) = self.rows.iter().find(|row| row.key == *bytes) else {
                continue;
            };
            let key = Key::decode(bytes);
            let key = key.ok_or(ConfigRejection::Unreadable { what: "a key" })?;
            let value = |state: Option<&Bytes>| match state {
                Some(state) => state_as_value(&key, state),
                None => Ok(None),
            };
            let present = reader.get(&key)?;
            let present = value(present.as_ref().map(|held| &held.row.state))?;
            let proposed = value(held.map(|held| &held.row.state))?;
            let (before, after) = (value(changed.before.as_ref())?, value(changed.after.as_ref())?);
            let others = diff(before.as_ref(), after.as_ref());
            for Difference { pointer, .. } in diff(present.as_ref(), proposed.as_ref()) {
                let is_same = |other: &Difference| {
                    pointer.is_prefix_of(&other.pointer) || other.pointer.is_prefix_of(&pointer)
                };
                if others.iter().any(is_same) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// The row of the rollout still has this revision; zero: there is none.
fn unchanged(change: &ChangeId, revision: Revision) -> Compare {
    Compare::equal(
        Space::CONFIG,
        KeyRange::single(Key::Rollout(change.clone()).encode()),
        Operand::Mod(revision),
    )
}

/// Stores the next state of an active rollout. A completed one commits its change in the same transaction.
pub(crate) fn replace(
    call: Call<'_>,
    mut stored: StoredRollout,
    next: Rollout,
    by: &str,
) -> Result<Txn, Rejection> {
    let Call { view, now_ms, .. } = call;
    let change = stored.change.clone();
    let revision = stored.revision;
    let mut txn = if next.status == Status::Completed {
        apply_rolled_out(call, &change, by)?.txn
    } else {
        Txn::guarded(vec![], vec![])
    };
    stored.set(next, by, now_ms);
    txn.compares.push(unchanged(&change, revision));
    if matches!(stored.rollout.status, Status::Aborted(_)) && !has_room_for(view, &stored) {
        // Only the list of ended rollouts lacks it.
        txn.success.push(delete(&Key::Rollout(change)));
        return Ok(txn);
    }
    txn.success.extend(stored.store(by, now_ms));
    if stored.rollout.has_ended() {
        // Only their keys are read: a row that this version cannot read must not prevent an abort.
        let old = RowReader::of(view).peek(&RowKind::EndedRollout.prefix(), false)?;
        let excess = (old.len() + 1).saturating_sub(ENDED_KEPT);
        let expired = old.iter().take(excess).map(|(key, _)| delete(key));
        txn.success.extend(expired);
    }
    Ok(txn)
}

/// Checks that the rollout may continue in the name of the person behind it.
fn check_standing(view: &dyn View, stored: &StoredRollout, now_ms: u64) -> Result<(), Rejection> {
    match lapse(view, stored, now_ms)? {
        Some(why) => Err(RolloutRejection::Suspended { why }.into()),
        None => Ok(()),
    }
}

/// Comparisons for a write that begins a step: no freeze window is open, and none opens before the write is applied.
fn not_frozen(
    view: &dyn View,
    stored: &StoredRollout,
    now_ms: u64,
) -> Result<Vec<Compare>, Rejection> {
    let reader = RowReader::of(view);
    if obstacle(&reader, stored, now_ms)? == Some(Obstacle::Frozen) {
        return Err(RolloutRejection::Frozen.into());
    }
    Ok(reader.preconditions()?)
}

fn existing(view: &dyn View, change: &ChangeId) -> Result<StoredRollout, Rejection> {
    let reader = RowReader::of(view);
    if let Some(stored) = find_active(&reader, change)? {
        return Ok(stored);
    }
    // Tells a rollout that has ended from one that never existed.
    let change = find(&reader, change)?.change.to_string();
    Err(RolloutRejection::Ended { change }.into())
}

/// The documents whose effective values a change alters.
fn altered(effects: Vec<Effect>) -> BTreeSet<DocumentPlace> {
    // A document that the change deletes stays until the commit.
    // Programs on a label are no instances of a rollout.
    let effects = effects.into_iter().filter(|it| it.after.is_some() && it.label.is_none());
    let documents = effects.map(|effect| DocumentPlace {
        application: effect.application,
        document: effect.document,
        environment: effect.target.environment,
    });
    documents.collect()
}

impl StartRollout {
    fn documents(&self, effects: Vec<Effect>) -> Result<BTreeSet<DocumentPlace>, Rejection> {
        let documents = altered(effects);
        if documents.is_empty() {
            let change = self.change.to_string();
            return Err(RolloutRejection::NothingToRollOut { change }.into());
        }
        if documents.len() > DOCUMENTS_MAX {
            return Err(RolloutRejection::TooMany {
                what: "documents in one rollout",
                limit: DOCUMENTS_MAX,
            }
            .into());
        }
        Ok(documents)
    }

    /// Instances can use one candidate of a document at a time.
    fn check_others(
        &self,
        others: &[StoredRollout],
        documents: &BTreeSet<DocumentPlace>,
    ) -> Result<(), RolloutRejection> {
        if others.len() >= ACTIVE_MAX {
            return Err(RolloutRejection::TooMany { what: "active rollouts", limit: ACTIVE_MAX });
        }
        for other in others {
            let change = other.change.to_string();
            if other.change == self.change {
                return Err(RolloutRejection::Exists { change });
            }
            if let Some(place) = other.documents.intersection(documents).next() {
                let document = place.to_string();
                return Err(RolloutRejection::DocumentInUse { document, change });
            }
        }
        Ok(())
    }
}

impl FeatureWrite for StartRollout {
    fn describe(&self) -> Description {
        let Self { change, .. } = self;
        Description::new(format!("start the rollout of {change}"))
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let mut required = ApplyPermissions::of(view, &self.change)?.required_from(caller);
        for analysis in &self.plan.analyses {
            let (Source::Prometheus { endpoint, .. } | Source::Webhook { endpoint }) =
                &analysis.source;
            required.push(endpoint_permission(caller.map(|caller| &*caller.rights), endpoint));
        }
        Ok(required)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::CONFIGURATION)?;
        let (change, now_ms) = (&self.change, call.now_ms);
        let mut rollout = Rollout::start(change.as_str(), self.plan.clone(), now_ms)?;
        rollout.baseline.usual = self.usual;
        if view.cluster().level() < level::ROLLOUT_SEATS {
            rollout.seats = None;
        }
        if view.cluster().level() < level::DELAYED_ANALYSES {
            for analysis in &mut rollout.plan.analyses {
                if let Source::Prometheus { condition, .. } = &mut analysis.source {
                    *condition = condition.without_delay();
                }
            }
        }
        let reader = RowReader::of(view);
        let held = reader.get(&Key::Waiting(change.clone()))?;
        let held = held.ok_or_else(|| ConfigRejection::NotFound {
            what: "change",
            name: change.to_string(),
        })?;
        let waiting: WaitingChange = held.state()?;
        if waiting.set.not_before_ms != 0 {
            let change = change.to_string();
            return Err(RolloutRejection::Scheduled { change }.into());
        }
        if waiting.set.secrets().next().is_some() || waiting.set.prepared().is_some() {
            let change = change.to_string();
            return Err(RolloutRejection::Secrets { change }.into());
        }
        // Instances would get its rule before the commit, and so without its guardrails.
        if waiting.set.prepared_parts().next().is_some() {
            let what = format!(
                "change {change} also changes an experiment, so it takes effect everywhere at \
                 once; use `meridian change apply {change}`"
            );
            return Err(RolloutRejection::Invalid { what }.into());
        }
        let caller = author(call)?;
        // The same checks as for a commit. Its comparisons make sure that they still hold when the rollout starts.
        let commit = apply_rolled_out(call, change, &caller)?;
        let documents = self.documents(commit.effects)?;
        self.check_others(&active(&reader)?, &documents)?;
        let mut stored = StoredRollout {
            change: change.clone(),
            proposed: held.revision,
            started_by: caller.clone(),
            responsible: StoredRollout::stamp(change, &caller, now_ms),
            started_ms: now_ms,
            ended_ms: 0,
            documents,
            rollout,
            transitions: vec![],
            revision: 0,
        };
        stored.note(&caller, now_ms);
        let mut guards = commit.txn.compares;
        guards.extend(reader.preconditions()?);
        let mut ops = stored.store(&caller, now_ms);
        ops.extend(commit.exception);
        Ok(Txn::guarded(guards, ops))
    }
}

impl ChangeRollout {
    /// Whether the last rollout of the change was aborted already: by somebody else, or by this request, whose response was lost
    /// with the member that received it.
    fn is_aborted(&self, view: &dyn View) -> Result<bool, Rejection> {
        let reader = RowReader::of(view);
        if self.operation != Operation::Abort || find_active(&reader, &self.change)?.is_some() {
            return Ok(false);
        }
        let last = find(&reader, &self.change)?;
        Ok(matches!(last.rollout.status, Status::Aborted(_)))
    }

    /// Whether the caller has just made the same decision. Its response may have been lost with a member.
    fn is_repeated(&self, call: Call<'_>, stored: &StoredRollout, caller: &str) -> bool {
        let [.., before, last] = stored.transitions.as_slice() else {
            return false;
        };
        matches!(self.operation, Operation::Resume | Operation::Approve)
            && matches!(before.status, Status::Paused(_))
            && last.status == Status::Running
            && *last.by == *caller
            && call.now_ms.saturating_sub(last.at_ms) < REPEATED_MS
    }

    fn next(
        &self,
        call: Call<'_>,
        stored: &StoredRollout,
        caller: &str,
    ) -> Result<Rollout, Rejection> {
        let rollout = &stored.rollout;
        if self.is_repeated(call, stored, caller) {
            return Ok(rollout.clone());
        }
        let last_ms = stored.transitions.last().map(|last| last.at_ms);
        if self.follows_ms.is_some() && self.follows_ms != last_ms {
            let change = self.change.to_string();
            return Err(RolloutRejection::Moved { change }.into());
        }
        let next = match self.operation {
            Operation::Pause => rollout.pause(),
            Operation::Abort => rollout.abort(),
            Operation::Finish => rollout.finish(),
            Operation::Resume => rollout.resume(call.now_ms),
            Operation::Approve => {
                let is_known =
                    *call.principal != Principal::Anonymous || !call.claimed_name.is_empty();
                if is_known && shared_person(call.view, caller, &stored.started_by)?.is_some() {
                    return Err(RolloutRejection::OwnApproval.into());
                }
                meridian_access::person::check_human(call.view, caller)?;
                rollout.approve(call.now_ms)
            }
        };
        Ok(next?)
    }
}

impl FeatureWrite for ChangeRollout {
    fn describe(&self) -> Description {
        let verb = match self.operation {
            Operation::Pause => "pause",
            Operation::Resume => "resume",
            Operation::Approve => "approve the next step of",
            Operation::Abort => "abort",
            Operation::Finish => "finish",
        };
        Description::new(format!("{verb} the rollout of {}", self.change))
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let permissions = match self.operation {
            Operation::Approve => return on_documents(view, &self.change, Verb::Approve),
            Operation::Resume | Operation::Finish => ApplyPermissions::of(view, &self.change)?,
            Operation::Pause | Operation::Abort => ApplyPermissions::to_stop(view, &self.change)?,
        };
        Ok(permissions.required_from(caller))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        if self.is_aborted(view)? {
            // This member may not know yet that the change is being rolled out again.
            return Ok(Txn::guarded(vec![unchanged(&self.change, 0)], vec![]));
        }
        let mut stored = existing(view, &self.change)?;
        let caller = author(call)?;
        let next = self.next(call, &stored, &caller)?;
        if next == stored.rollout {
            let guards = vec![unchanged(&self.change, stored.revision)];
            return Ok(Txn::guarded(guards, vec![]));
        }
        let guards = match self.operation {
            Operation::Resume => {
                if let Some(why) = missing_approval(view, &self.change, call.now_ms)? {
                    return Err(RolloutRejection::Suspended { why }.into());
                }
                not_frozen(view, &stored, call.now_ms)?
            }
            Operation::Approve => {
                check_standing(view, &stored, call.now_ms)?;
                not_frozen(view, &stored, call.now_ms)?
            }
            Operation::Pause | Operation::Abort | Operation::Finish => vec![],
        };
        if self.operation == Operation::Resume {
            stored.responsible = StoredRollout::stamp(&self.change, &caller, call.now_ms);
        }
        let mut txn = replace(call, stored, next, &caller)?;
        txn.compares.extend(guards);
        Ok(txn)
    }

    fn is_stop(&self) -> bool {
        matches!(self.operation, Operation::Abort | Operation::Pause)
    }

    /// An abort must not wait for the plans of others.
    fn is_heavy(&self) -> bool {
        !self.is_stop()
    }
}

impl LeaderWrite for AdvanceRollout {
    const VERB: Verb = Verb::Apply;

    fn describe(&self) -> Description {
        let change = &self.change;
        match &self.next.status {
            Status::Paused(reason) => {
                Description::new(format!("keep the rollout of {change} paused"))
                    .because(reason.name())
            }
            Status::Aborted(reason) => {
                Description::new(format!("abort the rollout of {change}")).because(reason.name())
            }
            _ => Description::new(format!("advance the rollout of {change}")),
        }
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    /// While automation is halted, a rollout can still be stopped or held, but not continue.
    fn is_automation(&self, view: &dyn View) -> bool {
        !existing(view, &self.change).is_ok_and(|stored| self.next.restrains(&stored.rollout))
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let stored = existing(view, &self.change)?;
        if stored.revision != self.revision {
            let change = self.change.to_string();
            return Err(RolloutRejection::Moved { change }.into());
        }
        let (next, by) = (self.next.clone(), call.principal.name());
        // The observation from which the next state follows may be older than a change of permissions or a freeze window.
        let has_chosen = next.roster.filled_ms > stored.rollout.roster.filled_ms;
        let selects_more =
            next.selects_more_than(&stored.rollout) || has_chosen && next.status == Status::Running;
        if selects_more || next.status == Status::Completed {
            check_standing(view, &stored, call.now_ms)?;
        }
        let guards = if selects_more { not_frozen(view, &stored, call.now_ms)? } else { vec![] };
        let mut txn = replace(call, stored, next, by)?;
        txn.compares.extend(guards);
        Ok(txn)
    }

    fn is_stop(&self) -> bool {
        matches!(self.next.status, Status::Aborted(_) | Status::Paused(_))
    }

    fn is_heavy(&self) -> bool {
        !LeaderWrite::is_stop(self)
    }
}

impl LeaderWrite for ExcludeInstance {
    const VERB: Verb = Verb::Apply;

    fn describe(&self) -> Description {
        let Self { instance, change, .. } = self;
        Description::new(format!("exclude the instance {instance} from the rollout of {change}"))
    }

    /// The instance would continue to crash while automation is halted.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let stored = existing(call.view, &self.change)?;
        let next = stored.rollout.exclude(&self.instance)?;
        if next == stored.rollout {
            return Ok(Txn::default());
        }
        let by = call.principal.name();
        replace(call, stored, next, by)
    }

    fn is_stop(&self) -> bool {
        true
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Requires a verb on all documents of a rollout. Without a rollout, it is required on any key, so that callers without it
/// cannot find out which rollouts exist.
fn on_documents(view: &dyn View, change: &ChangeId, verb: Verb) -> Result<Requirements, Rejection> {
    match find(&RowReader::of(view), change) {
        Ok(stored) => {
            let documents = stored.documents.iter();
            Ok(documents.map(|place| path(verb, layer_path(&place.layer()))).collect())
        }
        Err(Rejection::Feature(_)) => Ok(Requirements::from_iter([any_key(verb)])),
        Err(rejection) => Err(rejection),
    }
}

impl Read for ReadRollout {
    type Answer = StoredRollout;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let required = on_documents(view, &self.0, Verb::ReadMeta)?;
        meridian_configuration::change::permissions::program_tokens::excluding_programs(
            view, caller, required,
        )
    }

    fn answer(&self, call: Call<'_>) -> Result<StoredRollout, Rejection> {
        find(&RowReader::of(call.view), &self.0)
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

impl Read for ListRollouts {
    type Answer = Vec<StoredRollout>;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        meridian_configuration::change::permissions::program_tokens::to_list_changes(view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredRollout>, Rejection> {
        let reader = RowReader::at(call.view, self.at);
        let mut found = active(&reader)?;
        if self.with_ended {
            found.extend(ended(&reader)?.into_iter().rev());
        }
        let visibility = Visibility::of(call.principal);
        found.retain(|stored| {
            let mut documents = stored.documents.iter();
            documents
                .all(|place| visibility.allows_row(Verb::ReadMeta, &Key::Content(place.layer())))
        });
        Ok(found)
    }
}

impl Read for RolloutDocuments {
    type Answer = BTreeSet<DocumentPlace>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let reader = RowReader::of(call.view);
        let draft = draft::of_waiting(&reader, &self.0)?;
        Ok(altered(impact(&draft, &|_| false)?.effects))
    }
}

impl Read for ActiveRollouts {
    type Answer = Vec<StoredRollout>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredRollout>, Rejection> {
        active(&RowReader::of(call.view))
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

impl Read for OvertakenRollouts {
    type Answer = Vec<ChangeId>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ChangeId>, Rejection> {
        let reader = RowReader::of(call.view);
        let mut overtaken = vec![];
        for stored in active(&reader)? {
            if stored.change == self.change {
                continue;
            }
            let waiting = match draft::of_waiting(&reader, &stored.change) {
                Ok(waiting) => waiting,
                // It is about to be aborted anyway.
                Err(Rejection::Feature(_)) => continue,
                Err(rejection) => return Err(rejection),
            };
            let edits = read_waiting(&reader, &stored.change)?.set.edits;
            if self.conflicts_with(&reader, &waiting)?
                || switches::would_lift(&reader, &edits, &self.rows)
            {
                overtaken.push(stored.change);
            }
        }
        Ok(overtaken)
    }
}
