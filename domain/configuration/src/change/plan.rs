//! Planning a change: all steps in order, for dry runs and for commits.

use std::sync::Arc;

use meridian_access::authorize::authorize;
use meridian_access::environments;
use meridian_access::permissions::keys;
use meridian_access::principal::Principal;
use meridian_access::reach::Exception;
use meridian_access::request::Call;
use meridian_core::key::{KeyRange, Space};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Relation, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::binding::rows::KeyBindingState;
use crate::change::draft::{self, inherited_lists, masks, revert, rollback, secret};
use crate::change::guard::approvals::{self, Tally};
use crate::change::guard::prepared_write::PreparedWrite;
use crate::change::guard::protection::{self, Restrictions};
use crate::change::guard::{self, Claim, exception_uses, scope};
use crate::change::history::directory_owners::{superseded, takeovers};
use crate::change::history::record::{self, changed_rows};
use crate::change::history::{self, ChangedRow, Record, applied_files, layer_states};
use crate::change::impact::{
    AFFECTED_VALUES_MAX, Effect, Impact, MaySee, ViolationSource, credentials, impact,
    impact_with_notes, variables,
};
use crate::change::permissions::ownership;
use crate::change::permissions::persons::{check_author, check_rebase, own_approval};
use crate::change::permissions::reauthorization::{self, Mandate};
use crate::change::set::ChangeSet;
use crate::change::switches::{kill_switch, needless_stop};
use crate::change::waiting::reapply::SamePath;
use crate::change::waiting::timeline::Overlaps;
use crate::change::waiting::{
    self, overdue_steps, planned_revert, review, rule_intention, scheduled_end, timeline,
    uncovered_values,
};
use crate::change::{Approval, ChangeOperation, ConfigIntent, WaitingChange};
use crate::key::{Key, KeySelector};
use crate::name::{ChangeId, Environment};
use crate::paths::{effective_path, path};
use crate::reader::{DecodedRow, Draft, RowReader, Rows};
use crate::rejection::ConfigRejection;
use crate::row::{EnvironmentState, Row, RowState, WriteStamp};
use crate::segment;
use crate::validation::raw_keys;

pub use crate::change::permissions::persons::{author, check_approver};

/// The result of a dry run.
#[derive(Debug)]
pub struct DryRun {
    /// The hash of the edits.
    pub hash: String,
    /// The rows that would change, with their states before and after.
    pub items: Vec<ChangedRow>,
    /// The affected documents.
    pub impact: Impact,
    /// The required approvals and open freeze windows.
    pub restrictions: Restrictions,
    /// The approvals that a waiting change has.
    pub tally: Tally,
    /// The reached environments, protected and frozen ones first.
    pub environments: Vec<ReachedEnvironment>,
}

/// An environment that a change reaches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReachedEnvironment {
    pub name: Environment,
    /// The numbers of approvals that it demands, and that count for it.
    pub needed: u32,
    pub given: u32,
    pub is_frozen: bool,
    /// Whether it demands approvals, and one by the caller would not count.
    pub is_approval_denied: bool,
}

impl DryRun {
    /// The same result for a change that has taken effect. It needs nothing any more.
    pub(crate) fn of_applied(items: Vec<ChangedRow>, impact: Impact) -> Self {
        let names = impact.reached.iter().flatten().cloned();
        let each = names.map(|name| ReachedEnvironment {
            name,
            needed: 0,
            given: 0,
            is_frozen: false,
            is_approval_denied: false,
        });
        Self {
            hash: String::new(),
            items,
            restrictions: Restrictions::default(),
            tally: Tally::default(),
            environments: each.collect(),
            impact,
        }
    }
}

/// Plans a write of configuration that is already authorized.
pub fn plan(call: Call<'_>, intent: &ConfigIntent) -> Result<Txn, Rejection> {
    let Call { view, principal, now_ms, .. } = call;
    let caller = author(call)?;
    let reader = RowReader::of(view);
    let may_see = |source: ViolationSource<'_>| may_see(view, principal, source);
    match &intent.operation {
        ChangeOperation::Commit(set) => {
            let narrow = principal.caller().and_then(|it| kill_switch::required(set, &it.rights));
            let by = CommitContext {
                author: &caller,
                applied_by: "",
                principal,
                mandate: None,
                exception: narrow.map_or(Exception::EmergencyChange, |_| Exception::KillSwitch),
                now_ms,
                may_see: &may_see,
            };
            Ok(commit(&reader, &applied_files::permitted(set, principal, Verb::Write), &by, None)?
                .txn)
        }
        ChangeOperation::Propose(set) => {
            check_no_rollout(&reader, &set.id)?;
            let set = applied_files::permitted(set, principal, Verb::Propose);
            propose(&reader, &caller, now_ms, &set, Proposal::New(principal), &may_see)
        }
        ChangeOperation::Rebase { change } => {
            check_no_rollout(&reader, change)?;
            let (held, waiting) = read_waiting_row(&reader, change)?;
            check_rebase(view, &held, &waiting, &caller)?;
            let set = waiting::rebased(&reader, &waiting)?;
            propose(&reader, &caller, now_ms, &set, Proposal::Rebased, &may_see)
        }
        ChangeOperation::Approve { change, hash } => {
            approve(&reader, principal, &caller, now_ms, change, hash)
        }
        ChangeOperation::Apply { change } => {
            check_no_rollout(&reader, change)?;
            if *principal == Principal::System {
                let (held, waiting) = read_waiting_row(&reader, change)?;
                reauthorization::check_author(view, &held, &waiting, now_ms)?;
            }
            Ok(apply(&reader, change, principal, &caller, now_ms, &may_see)?.txn)
        }
        ChangeOperation::Withdraw { change } => withdraw(call, change),
    }
}

/// Plans the removal of a waiting change.
pub fn withdraw(call: Call<'_>, change: &ChangeId) -> Result<Txn, Rejection> {
    let Call { view, now_ms, .. } = call;
    let reader = RowReader::of(view);
    check_no_rollout(&reader, change)?;
    read_waiting(&reader, change)?;
    let ops = withdrawals(view, std::slice::from_ref(change), &author(call)?, now_ms);
    conditional_txn(&reader, ops, &[])
}

pub(super) fn withdrawals(
    view: &dyn View,
    changes: &[ChangeId],
    caller: &str,
    now_ms: u64,
) -> Vec<Op> {
    if changes.is_empty() {
        return vec![];
    }

    // A revert that remains has nothing to undo, and raises an alert at its time.
    let reverts = planned_revert::of_starts(&RowReader::of(view), changes).unwrap_or_default();
    let all = changes.iter().chain(reverts.iter().map(|it| &it.set.id));
    let mut ops: Vec<Op> = all.map(|it| delete(&Key::Waiting(it.clone()))).collect();
    if view.cluster().level() >= level::WITHDRAWAL_MESSAGES {
        let stamps = changes.iter().take(1).map(|it| stamp(caller, now_ms, it)).collect();
        ops.push(put(&Key::Withdrawal, &Row::new(bytes::Bytes::new(), stamps)));
    }
    ops
}

/// Plans the end of a rollout: applies its change, with the same checks as without a rollout.
pub fn apply_rolled_out(
    call: Call<'_>,
    change: &ChangeId,
    applied_by: &str,
) -> Result<PlannedCommit, Rejection> {
    let Call { view, principal, now_ms, .. } = call;
    let may_see = |source: ViolationSource<'_>| may_see(view, principal, source);
    apply(&RowReader::of(view), change, principal, applied_by, now_ms, &may_see)
}

fn apply(
    reader: &RowReader<'_>,
    change: &ChangeId,
    principal: &Principal,
    caller: &str,
    now_ms: u64,
    may_see: MaySee<'_>,
) -> Result<PlannedCommit, Rejection> {
    let (held, waiting) = read_waiting_row(reader, change)?;
    if now_ms < waiting.set.not_before_ms {
        return Err(not_yet(&waiting.set, now_ms));
    }
    // A person may apply a step whose time is over.
    if caller == Principal::System.name() {
        overdue_steps::check(reader, &waiting, now_ms)?;
    }

    let mut planned =
        commit_waiting(reader, (&held, &waiting), principal, caller, now_ms, may_see)?;
    overdue_steps::end_earlier(reader, &waiting, now_ms, &mut planned.txn)?;
    Ok(planned)
}

/// Fails if the leader could not apply a due change now, apart from later steps.
pub(super) fn check_applicable(
    reader: &RowReader<'_>,
    change: &ChangeId,
    now_ms: u64,
) -> Result<(), Rejection> {
    let (held, waiting) = read_waiting_row(reader, change)?;
    reauthorization::check_author(reader.view(), &held, &waiting, now_ms)?;
    let leader = &Principal::System;
    commit_waiting(reader, (&held, &waiting), leader, leader.name(), now_ms, &|_| false).map(drop)
}

fn commit_waiting(
    reader: &RowReader<'_>,
    (held, waiting): (&DecodedRow, &WaitingChange),
    principal: &Principal,
    caller: &str,
    now_ms: u64,
    may_see: MaySee<'_>,
) -> Result<PlannedCommit, Rejection> {
    // A comment also writes the row.
    revert::check_labels(reader, &waiting.set, held.written_at())?;
    let by = CommitContext {
        author: &waiting.author,
        applied_by: caller,
        principal,
        mandate: None,
        exception: Exception::EmergencyChange,
        now_ms,
        may_see,
    };
    commit(reader, &waiting.set, &by, Some((held, waiting)))
}

/// Returns an error if instances already use the change, because only its rollout may replace or end it.
fn check_no_rollout(reader: &RowReader<'_>, change: &ChangeId) -> Result<(), Rejection> {
    if reader.get(&Key::Rollout(change.clone()))?.is_none() {
        return Ok(());
    }
    Err(ConfigRejection::ChangeState {
        id: change.to_string(),
        state: "being rolled out: finish or abort its rollout first",
    }
    .into())
}

/// Plans a proposal for a person, such as the author of a running runbook, with their present permissions.
pub fn propose_for(
    view: &dyn View,
    mandate: Mandate<'_>,
    now_ms: u64,
    set: &ChangeSet,
) -> Result<Txn, Rejection> {
    mandate.check_change(view, set, now_ms)?;
    propose(&RowReader::of(view), mandate.author, now_ms, set, Proposal::ForPerson, &|_| false)
}

/// Plans a commit for a person, with their present permissions. Breaking the glass needs their permission `bypass`.
pub fn commit_for(
    view: &dyn View,
    mandate: Mandate<'_>,
    now_ms: u64,
    set: &ChangeSet,
) -> Result<Txn, Rejection> {
    mandate.check_change(view, set, now_ms)?;
    commit_by_system(view, mandate.author, Some(mandate), Exception::EmergencyChange, now_ms, set)
}

/// Plans a step of a forecast for the person who has granted it. The caller has checked that it is within an approved range.
pub fn scale_for(
    view: &dyn View,
    mandate: Mandate<'_>,
    now_ms: u64,
    step: &ChangeSet,
) -> Result<Txn, Rejection> {
    mandate.check_change(view, step, now_ms)?;
    let set = ChangeSet { break_glass: true, ..step.clone() };
    commit_by_system(view, mandate.author, Some(mandate), Exception::ForecastScaling, now_ms, &set)
}

/// Plans the revert of a fault that a chaos experiment has injected. It is the only work that needs no permission of its author: a
/// fault must not stay because somebody has left.
pub fn end_fault_for(
    view: &dyn View,
    author: &str,
    now_ms: u64,
    revert: &ChangeSet,
) -> Result<Txn, Rejection> {
    let set = ChangeSet { break_glass: true, ..revert.clone() };
    commit_by_system(view, author, None, Exception::ChaosRollback, now_ms, &set)
}

/// Plans the change with which the leader stops a harmful experiment. The caller has checked that
/// its start has permitted this.
pub fn stop_experiment(view: &dyn View, now_ms: u64, set: &ChangeSet) -> Result<Txn, Rejection> {
    let (leader, set) = (Principal::System.name(), ChangeSet { break_glass: true, ..set.clone() });
    commit_by_system(view, leader, None, Exception::ExperimentGuardrail, now_ms, &set)
}

fn commit_by_system(
    view: &dyn View,
    author: &str,
    mandate: Option<Mandate<'_>>,
    exception: Exception,
    now_ms: u64,
    set: &ChangeSet,
) -> Result<Txn, Rejection> {
    let by = CommitContext {
        author,
        applied_by: Principal::System.name(),
        principal: &Principal::System,
        mandate,
        exception,
        now_ms,
        may_see: &|_| false,
    };
    Ok(commit(&RowReader::of(view), set, &by, None)?.txn)
}

/// Computes the effects of a change. Violations, missing approvals and freeze windows are part of the result and not
/// errors.
pub fn dry_run(call: Call<'_>, set: &ChangeSet) -> Result<DryRun, Rejection> {
    let Call { view, principal, now_ms, .. } = call;
    set.check()?;
    rollback::check_times(&set.edits, now_ms)?;
    let reader = RowReader::of(view);
    let mut draft = Draft::over(&reader);
    let now = stamp(&author(call)?, now_ms, &set.id);
    let stored = read_waiting_row(&reader, &set.id).ok().filter(|(_, waiting)| waiting.set == *set);
    if let Some((_, waiting)) = &stored {
        // Where others have changed the same paths, the plan shows what the change would do after `rebase`.
        waiting::apply(&mut draft, waiting, SamePath::IsReplaced, &now)?;
    } else {
        draft_proposal(&mut draft, set, &now)?;
        inherited_lists::check(&draft, &set.edits)?;
    }
    let may_see = |source: ViolationSource<'_>| may_see(view, principal, source);
    let mut impact = impact_with_notes(&draft, &may_see)?;
    check_values(&draft, set, &mut impact, stored.is_none().then_some(&may_see))?;
    impact.variables = variables::broken(&draft, &impact, Some(set));
    let (hash, items) = (set.hash(), changed_rows(&draft)?);
    if set.scheduled_ms().is_some() {
        let waiting = match &stored {
            Some((_, waiting)) => waiting,
            None => &as_waiting(&reader, set, &now, &items)?,
        };
        scheduled_end::anticipate(&mut impact, &reader, waiting, &now, AFFECTED_VALUES_MAX)?;
        // The notes about other changes must not fail a plan.
        let unknown = Overlaps { is_partial: true, ..Overlaps::default() };
        impact.overlaps = timeline::overlaps(&reader, waiting).unwrap_or(unknown);
    }
    impact.uncovering = uncovered_values::find(&reader, set).unwrap_or_default();
    let restrictions = protection::restrictions(&draft, &impact, now_ms)?;
    let tally = match &stored {
        Some((held, waiting)) => Tally::of(&draft, &impact, &restrictions, held, waiting, now_ms)?,
        None => Tally::default(),
    };
    let mut environments = vec![];
    for name in impact.reached.iter().flatten() {
        let own = restrictions.of(&draft, name, now_ms)?;
        environments.push(ReachedEnvironment {
            name: name.clone(),
            needed: own.approvals.first().map_or(0, |(_, needed)| *needed),
            given: tally.count(name),
            is_frozen: !own.freezes.is_empty(),
            is_approval_denied: !own.approvals.is_empty()
                && !approvals::may_approve(&draft, &impact, principal, name)?,
        });
    }
    environments.sort_by_key(|reached| reached.needed == 0 && !reached.is_frozen);
    takeovers(view, set, &items)?;
    Ok(DryRun { hash, items, impact, restrictions, tally, environments })
}

/// The transaction of a commit, and what it does to the effective documents.
pub struct PlannedCommit {
    pub txn: Txn,
    pub effects: Vec<Effect>,
    /// The operations that record the start of a rollout and its exception. It changes what instances get before it commits.
    pub exception: Vec<Op>,
}

/// The people behind a commit, its time, and what the caller may see.
struct CommitContext<'a> {
    author: &'a str,
    applied_by: &'a str,
    principal: &'a Principal,
    mandate: Option<Mandate<'a>>,
    /// The exception that the change uses if it [breaks the glass](ChangeSet::break_glass).
    exception: Exception,
    now_ms: u64,
    may_see: MaySee<'a>,
}

/// Whether the caller may see the document or key of a violation.
fn may_see(view: &dyn View, principal: &Principal, source: ViolationSource<'_>) -> bool {
    let required = match source {
        ViolationSource::Document(application, document, target) => {
            path(Verb::Read, effective_path(application, document, target))
        }
        ViolationSource::Key(key) => {
            keys::on_range(Verb::List, Space::RAW, KeyRange::single(key.clone()))
        }
    };
    authorize(view, principal, &required).is_ok()
}

fn stamp(author: &str, at_ms: u64, change: &ChangeId) -> WriteStamp {
    WriteStamp { revision: 0, author: author.into(), at_ms, change: change.clone() }
}

fn commit(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    by: &CommitContext<'_>,
    waiting: Option<(&DecodedRow, &WaitingChange)>,
) -> Result<PlannedCommit, Rejection> {
    set.check()?;
    set.check_level(reader.view().cluster().level(), false)?;
    rollback::check_times(&set.edits, by.now_ms)?;
    if waiting.is_none() && by.now_ms < set.not_before_ms {
        return Err(not_yet(set, by.now_ms));
    }
    let key_preconditions = secret::key_preconditions(reader.view(), set, waiting.is_some())?;

    let now = stamp(by.author, by.now_ms, &set.id);
    let (draft, impact) = valid_draft(reader, set, waiting.map(|(_, it)| it), by.may_see, &now)?;
    let passage = match pass_guard(&draft, &impact, set, by, waiting) {
        Err(_) if waiting.is_none() && needless_stop::is_needless(&draft, &impact) == Ok(true) => {
            return Ok(PlannedCommit { txn: Txn::default(), effects: vec![], exception: vec![] });
        }
        passage => passage?,
    };

    let mut items = changed_rows(&draft)?;
    let mut ops =
        [row_ops(reader, &draft)?, layer_states::store(&draft, &mut items, &now)?].concat();
    let (mut more_preconditions, more_ops) =
        PreparedWrite::rest(&set.prepared_parts().collect::<Vec<_>>());
    ops.extend(more_ops);
    if set.prepared().is_none() {
        more_preconditions.extend(key_preconditions);
        ops.extend(secret::value_ops(reader, &draft, set)?);
    }

    let mut files = owner_ops(&draft, set, &items, by, &now)?;
    if waiting.is_none() {
        let earlier = superseded(&draft, &impact, by.principal, set, &items)?;
        files.extend(withdrawals(reader.view(), &earlier, by.author, by.now_ms));
    }
    if waiting.is_some() {
        ops.push(delete(&Key::Waiting(set.id.clone())));
    } else if reader.get(&Key::Waiting(set.id.clone()))?.is_some()
        // Otherwise reviewers would be shown the later change.
        || exception_uses::is_open(reader.view(), &set.id)?
    {
        return Err(already_exists(&set.id).into());
    }
    if items.is_empty() && waiting.is_none() && !record::continues_removal(&draft)? {
        // The configuration already has the requested state.
        let txn = if files.is_empty() { Txn::default() } else { Txn::guarded(vec![], files) };
        return Ok(PlannedCommit { txn, effects: impact.effects, exception: vec![] });
    }

    ops.extend(files);
    ops.extend(environments::changed(reader.view()).filter(|_| moves_environments(&items)));
    let has_schedule =
        waiting.is_some() && reader.view().cluster().level() >= level::SCHEDULES_IN_HISTORY;
    let record = Record {
        applied_by: if by.applied_by == by.author { "".into() } else { by.applied_by.into() },
        reason: planned_revert::recorded_reason(reader, set),
        ticket: set.ticket.clone(),
        owner: set.owner.clone(),
        not_before_ms: set.scheduled_ms().filter(|_| has_schedule).unwrap_or(0),
        reached: scope::reached(&draft, &impact)?,
        ..Record::of(by.author, &passage, items)
    };
    let used = exception_uses::put(reader.view(), &record, &passage, &now);
    let exception =
        used.into_iter().chain(waiting.and_then(|_| scope::rollout(&record, &now))).collect();
    ops.extend(record::ops(&draft, &record, &passage, &now)?);
    if impact.raw.bindings_changed {
        ops.push(Op::put(Space::ACCESS, raw_keys::marker(), set.id.as_str().to_owned().into()));
    }

    let mut txn = conditional_txn(reader, ops, &impact.raw.keys)?;
    txn.compares.extend(more_preconditions);
    segment::mark_used(&draft, by.now_ms, &mut txn)?;
    Ok(PlannedCommit { txn, effects: impact.effects, exception })
}

/// The rows after a commit, and their impact. Fails if they have violations.
fn valid_draft<'s, 'v>(
    reader: &'s RowReader<'v>,
    set: &ChangeSet,
    waiting: Option<&WaitingChange>,
    may_see: MaySee<'_>,
    now: &WriteStamp,
) -> Result<(Draft<'s, 'v>, Impact), Rejection> {
    let mut draft = Draft::over(reader);
    if let Some(waiting) = waiting {
        waiting::apply(&mut draft, waiting, SamePath::Conflicts, now)?;
    } else {
        draft::apply_edits(&mut draft, &set.edits, now)?;
        inherited_lists::check(&draft, &set.edits)?;
    }

    let mut impact = impact(&draft, may_see)?;
    check_values(&draft, set, &mut impact, waiting.is_none().then_some(may_see))?;
    if !impact.violations.is_empty() {
        return Err(ConfigRejection::Violations { all: impact.violations }.into());
    }
    Ok((draft, impact))
}

/// Adds the violations of the written values: credentials and masks. `author_sees` is `None` for a
/// waiting change, because what its approvers may read says nothing about its author.
fn check_values(
    draft: &Draft<'_, '_>,
    set: &ChangeSet,
    impact: &mut Impact,
    author_sees: Option<MaySee<'_>>,
) -> Result<(), Rejection> {
    let masks = masks::violations(draft, &set.edits, impact, author_sees.unwrap_or(&|_| true))?;
    // A mask also violates schemas, but it is the cause.
    impact.violations.splice(..0, masks);
    impact.violations.extend(credentials::violations(draft.stored(), set)?);
    Ok(())
}

/// Asks the guard, with the exception that the change claims.
fn pass_guard(
    draft: &Draft<'_, '_>,
    impact: &Impact,
    set: &ChangeSet,
    by: &CommitContext<'_>,
    waiting: Option<(&DecodedRow, &WaitingChange)>,
) -> Result<guard::Passage, Rejection> {
    let review = set.review.as_ref().filter(|_| !set.break_glass);
    let exception = match review {
        Some(_) => Some(Exception::ReviewedElsewhere),
        None => set.break_glass.then_some(by.exception),
    };
    let CommitContext { principal, mandate, now_ms, .. } = *by;
    let claim = Claim { principal, mandate, waiting, exception, now_ms };
    let mut passage = guard::decide(draft, impact, &claim)?;
    match (review, passage.exception) {
        (Some(review), Some(Exception::ReviewedElsewhere)) => passage.review = Some(review.clone()),
        // Its secrets still wait for a review.
        (Some(review), Some(_)) => {
            passage.bypassed.push(format!("files reviewed as {review}").into());
        }
        _ => {}
    }
    Ok(passage)
}

/// The operations that have no effect on programs: they say who has applied what.
fn owner_ops(
    draft: &Draft<'_, '_>,
    set: &ChangeSet,
    items: &[ChangedRow],
    by: &CommitContext<'_>,
    now: &WriteStamp,
) -> Result<Vec<Op>, Rejection> {
    let reader = draft.stored();
    let mut ops = applied_files::ops(set, now);
    ops.extend(ownership::of_change(draft, set, by.principal)?);
    ops.extend(takeovers(reader.view(), set, items)?);
    Ok(ops)
}

/// Whether a change alters which children the roles of an environment cover.
fn moves_environments(items: &[ChangedRow]) -> bool {
    let place = |state: &Option<bytes::Bytes>| {
        let state = EnvironmentState::decode(state.as_deref()?).ok()?;
        Some((state.parent?, state.approvals > 0))
    };
    items.iter().any(|item| {
        matches!(Key::decode(&item.key), Some(Key::Environment(_)))
            && place(&item.before) != place(&item.after)
    })
}

/// The operations that write the rows of a draft.
pub(super) fn row_ops(reader: &RowReader<'_>, draft: &Draft<'_, '_>) -> Result<Vec<Op>, Rejection> {
    let mut ops = vec![];
    for (key, held) in draft.changed() {
        let key = Key::decode(key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
        let stored = reader.get(&key)?;
        match (stored, held) {
            (Some(stored), Some(held)) if stored.row == held.row => {}
            (None, None) => {}
            (_, Some(held)) => ops.push(put(&key, &held.row)),
            (Some(_), None) => ops.push(delete(&key)),
        }
    }
    Ok(ops)
}

fn not_yet(set: &ChangeSet, now_ms: u64) -> Rejection {
    let id = set.id.to_string();
    let seconds = set.not_before_ms.saturating_sub(now_ms).div_ceil(1000);
    ConfigRejection::NotYet { id, seconds }.into()
}

fn already_exists(change: &ChangeId) -> ConfigRejection {
    ConfigRejection::Exists { what: "change", name: change.to_string() }
}

/// Reads a waiting change.
pub fn read_waiting(rows: &impl Rows, change: &ChangeId) -> Result<WaitingChange, Rejection> {
    read_waiting_row(rows, change).map(|(_, waiting)| waiting)
}

/// Reads a waiting change with its row.
pub(crate) fn read_waiting_row(
    rows: &impl Rows,
    change: &ChangeId,
) -> Result<(Arc<DecodedRow>, WaitingChange), Rejection> {
    let held = rows.get(&Key::Waiting(change.clone()))?;
    let held =
        held.ok_or_else(|| ConfigRejection::NotFound { what: "change", name: change.to_string() })?;
    let waiting = held.state()?;
    Ok((held, waiting))
}

/// The origin of a proposal.
#[derive(Clone, Copy)]
enum Proposal<'p> {
    /// By a request of this caller. It supersedes earlier changes of its directory.
    New(&'p Principal),
    /// By automation, in the name of a person.
    ForPerson,
    /// The change was waiting already.
    Rebased,
}

/// Plans a proposal. Violations reject it; missing approvals and freeze windows do not.
fn propose(
    reader: &RowReader<'_>,
    caller: &str,
    now_ms: u64,
    set: &ChangeSet,
    proposal: Proposal<'_>,
    may_see: MaySee<'_>,
) -> Result<Txn, Rejection> {
    let is_rebased = matches!(proposal, Proposal::Rebased);
    set.check()?;
    if set.edits.is_empty() {
        return Err(ConfigRejection::Incomplete { what: "edits" }.into());
    }
    set.check_level(reader.view().cluster().level(), true)?;
    rollback::check_times(&set.edits, now_ms)?;
    let set = &revert::with_revisions(reader, set)?;
    let key_preconditions = secret::key_preconditions(reader.view(), set, is_rebased)?;
    let key = Key::Waiting(set.id.clone());
    let mut remarks = vec![];
    if let Ok((held, previous)) = read_waiting_row(reader, &set.id) {
        check_author(reader.view(), &held, &previous, caller)?;
        remarks = review::of_earlier_proposal(previous, set);
    }
    if history::find_unloaded(reader, &set.id).is_ok() {
        return Err(already_exists(&set.id).into());
    }
    let mut draft = Draft::over(reader);
    let now = stamp(caller, now_ms, &set.id);
    draft_proposal(&mut draft, set, &now)?;
    if !is_rebased {
        inherited_lists::check(&draft, &set.edits)?;
    }
    let mut impact = impact(&draft, may_see)?;
    check_values(&draft, set, &mut impact, Some(may_see))?;
    if !impact.violations.is_empty() {
        let all = impact.violations;
        return Err(ConfigRejection::Violations { all }.into());
    }
    let items = changed_rows(&draft)?;
    takeovers(reader.view(), set, &items)?;
    let earlier = match proposal {
        Proposal::New(principal) => superseded(&draft, &impact, principal, set, &items)?,
        Proposal::ForPerson | Proposal::Rebased => vec![],
    };
    planned_revert::check_superseded(reader, &earlier)?;
    let intentions = rule_intention::of(&draft, set)?;
    let mut waiting =
        WaitingChange { remarks, intentions, ..as_waiting(reader, set, &now, &items)? };
    if reader.get(&key)?.is_some() {
        planned_revert::correct_start(reader, &mut waiting)?;
    }
    let row = Row::new(waiting.encode(), vec![now]);
    let mut ops = vec![put(&key, &row)];
    ops.extend(planned_revert::update_start(reader, &waiting)?);
    ops.extend(planned_revert::detach_files(reader, &waiting)?);
    let mut txn = conditional_txn(reader, ops, &[])?;
    txn.success.extend(withdrawals(reader.view(), &earlier, caller, now_ms));
    txn.compares.extend(key_preconditions);
    segment::mark_used(&draft, now_ms, &mut txn)?;
    Ok(txn)
}

/// A change as it would wait if it were proposed now. `items` are the rows that it changes.
fn as_waiting(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    now: &WriteStamp,
    items: &[ChangedRow],
) -> Result<WaitingChange, Rejection> {
    let mut bases: Vec<(bytes::Bytes, Revision)> = vec![];
    for item in items {
        let key = Key::decode(&item.key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
        bases.push((item.key.clone(), reader.get(&key)?.map_or(0, |held| held.revision)));
    }

    // The end of a sale changes no row yet, but must notice later edits of its value.
    let start = planned_revert::waiting_start(reader, set);
    let of_start = start.iter().flat_map(planned_revert::layers).filter_map(|key| Key::decode(key));
    let named = waiting::scheduled_paths(set).map(|(layer, ..)| Key::Content(layer.clone()));
    for key in named.chain(of_start) {
        if let Err(at) = bases.binary_search_by(|(known, _)| known.cmp(&key.encode())) {
            bases.insert(at, (key.encode(), reader.get(&key)?.map_or(0, |held| held.revision)));
        }
    }

    let mut waiting = WaitingChange {
        author: now.author.clone(),
        at_ms: now.at_ms,
        set: set.clone(),
        bases,
        approvals: vec![],
        remarks: vec![],
        seen: vec![],
        intentions: vec![],
        follows: vec![],
    };
    waiting.follows = match planned_revert::proposed_start(reader, set)? {
        Some(start) => vec![start],
        None => scheduled_end::followed(reader, &waiting)?,
    };
    Ok(waiting)
}

/// Applies the edits of a change that does not wait yet.
fn draft_proposal(
    draft: &mut Draft<'_, '_>,
    set: &ChangeSet,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    if let Some(start) = planned_revert::waiting_start(draft.stored(), set) {
        return planned_revert::check(draft.stored(), &start.set, set);
    }
    if let Some(revert) = planned_revert::moved_by(draft.stored(), set)? {
        return planned_revert::apply(draft, &revert, SamePath::Conflicts, now);
    }
    if scheduled_end::removes_future_values(draft.stored(), set)? {
        draft.not_before_ms = set.not_before_ms;
    }
    draft::apply_edits(draft, &set.edits, now)
}

fn approve(
    reader: &RowReader<'_>,
    principal: &Principal,
    caller: &str,
    now_ms: u64,
    change: &ChangeId,
    hash: &str,
) -> Result<Txn, Rejection> {
    let (held, mut waiting) = read_waiting_row(reader, change)?;
    let view = reader.view();
    let approver = check_approver(view, principal, &waiting.author, caller)?;
    let seen = approvals::seen_by(reader, &waiting, principal, caller, hash, now_ms)?;
    // Somebody with the name of a deleted user can approve, too.
    let (valid, _) = reauthorization::of_approvers(view, &held, &waiting, now_ms)?;
    waiting.approvals = valid;
    let approvers = waiting.approvals.iter().map(|given| &*given.approver);
    let earlier: Option<Box<str>> = own_approval(view, approvers, caller)?.map(Into::into);
    if earlier.is_some() && seen.iter().all(|seen| waiting.seen.contains(seen)) {
        return Ok(Txn::default());
    }
    waiting.approvals.retain(|approval| Some(&approval.approver) != earlier.as_ref());
    let approvals = &waiting.approvals;
    waiting.seen.retain(|seen| approvals.iter().any(|it| it.approver == seen.approver));
    waiting.seen.extend(seen);
    waiting.approvals.push(Approval { approver: caller.into(), at_ms: now_ms });
    review::settle(view, &mut waiting, &approver)?;
    let mut stamps = vec![stamp(caller, now_ms, change)];
    // They say when the change was proposed and approved by the others (`standing`).
    stamps.extend(review::dated_stamps(&held));
    let row = Row::new(waiting.encode(), stamps);
    conditional_txn(reader, vec![put(&Key::Waiting(change.clone()), &row)], &[])
}

fn put(key: &Key, row: &Row) -> Op {
    Op::put(Space::CONFIG, key.encode(), row.encode())
}

fn delete(key: &Key) -> Op {
    Op::delete(Space::CONFIG, KeyRange::single(key.encode()))
}

/// Creates the transaction of a plan. It succeeds only if no row that was read has changed, and no raw key in `raw`.
fn conditional_txn(
    reader: &RowReader<'_>,
    ops: Vec<Op>,
    raw: &[(KeySelector, KeyBindingState)],
) -> Result<Txn, Rejection> {
    let mut compares = reader.preconditions()?;
    compares.extend(raw.iter().map(|(keys, _)| Compare {
        space: Space::RAW,
        range: keys.range(),
        relation: Relation::Less,
        operand: Operand::Mod(reader.view().revision() + 1),
    }));
    Ok(Txn::guarded(compares, ops))
}
