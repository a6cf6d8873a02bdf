//! Halts: while automation is halted, nothing changes a tenant without the request of a user.
//!
//! ```text
//!   row `ht`   the tenant is halted            row `hc`   the cluster is halted; each tenant has a copy
//!
//!   plan of an automatic write   rejected if one of the rows exists
//!   its transaction              compares that none of them exists
//! ```
//!
//! The comparison is part of the log entry. A write that was planned before the halt and arrives after it therefore has no
//! effect: after the revision of the row, no automatic write is applied. The copies exist because a transaction can only
//! compare rows of its own tenant. `hc` of the tenant `default` is the original; members check it first, so that tenants
//! without a copy, such as new ones, are halted as well.
//!
//! A resumed halt stays as a row. Scheduled changes that became due before its end are not applied any more without a
//! person: nobody expects them hours later, all at once.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Read, Required};
use meridian_configuration::change::WaitingChange;
use meridian_configuration::change::plan::author;
use meridian_configuration::change::set::ChangeSet;
use meridian_configuration::name::ChangeId;
use meridian_configuration::paths::any_key;
use meridian_configuration::query::AllWaiting;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::level;
use meridian_core::limits::REASON_BYTES_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::permission::on_call;
use crate::rejection::IncidentRejection;
use crate::rows::ROWS;

/// The finished halts that are kept.
const PAST_MAX: usize = 100;

/// What is halted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One tenant.
    Tenant,
    /// All tenants, and the placement of members.
    Cluster,
}

/// A halt that nobody has ended yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Halt {
    pub author: Box<str>,
    /// In milliseconds since 1970, like all times here.
    pub since_ms: u64,
    pub reason: Box<str>,
}

/// A finished halt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastHalt {
    pub scope: Scope,
    pub halt: Halt,
    pub until_ms: u64,
    pub resumed_by: Box<str>,
    pub resume_reason: Box<str>,
}

/// Halts a tenant, or the cluster if it is sent to the tenant `default`. Does nothing if it is halted already.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetHalt {
    pub scope: Scope,
    pub reason: Box<str>,
}

/// Ends a halt. Needs a reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resume {
    pub scope: Scope,
    pub reason: Box<str>,
}

/// Makes the copy in a tenant equal to the halt of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyHalt {
    pub halt: Option<Halt>,
    /// The last finished halt of the cluster, for tenants whose copy is removed.
    pub last: Option<PastHalt>,
}

/// Reads the halts of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadHalts;

/// The answer to [`ReadHalts`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Halts {
    pub tenant: Option<Halt>,
    pub cluster: Option<Halt>,
    /// Oldest first.
    pub past: Vec<PastHalt>,
    /// The scheduled changes that the leader does not apply any more, because they became due before the end of a halt.
    pub missed: Vec<MissedChange>,
}

/// See [`Halts::missed`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedChange {
    pub id: ChangeId,
    pub author: Box<str>,
    pub due_ms: u64,
}

impl Scope {
    pub fn name(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Cluster => "cluster",
        }
    }

    fn key(self) -> Bytes {
        Bytes::from_static(match self {
            Self::Tenant => b"ht",
            Self::Cluster => b"hc",
        })
    }

    /// The permission for setting and ending a halt.
    fn permission(self, caller: Option<&Caller>) -> Requirements {
        match self {
            Self::Tenant => on_call(caller, "halt"),
            Self::Cluster => {
                Requirements::from_iter([Requirement::new(Verb::ClusterAlarm, Target::Cluster)])
            }
        }
    }
}

impl Halt {
    /// A row that this version cannot read halts as well.
    fn of_row(row: &[u8]) -> Self {
        Self::decode(row).unwrap_or_else(|| Self {
            author: "".into(),
            since_ms: 0,
            reason: "a newer version has halted it".into(),
        })
    }
}

encoding! {
    struct Halt { author, since_ms, reason }
    struct PastHalt { scope, halt, until_ms, resumed_by, resume_reason }
    enum Scope { 0 => Tenant, 1 => Cluster }
}

impl StoredRow for Halt {}
impl StoredRow for PastHalt {}

impl PastHalt {
    fn key(&self) -> Bytes {
        let scope = [self.scope as u8];
        [b"p", &self.until_ms.to_be_bytes()[..], &scope].concat().into()
    }
}

/// The range of the rows of both scopes.
fn halts() -> KeyRange {
    KeyRange::prefix(Bytes::from_static(b"h"))
}

fn past_range() -> KeyRange {
    KeyRange::prefix(Bytes::from_static(b"p"))
}

/// Reads the halt of a scope. In the tenant `default`, that of the cluster is the original.
pub fn current(view: &dyn View, scope: Scope) -> Result<Option<Halt>, Rejection> {
    let found = ROWS.row(view, scope.key())?;
    Ok(found.map(|row| Halt::of_row(&row.value)))
}

/// Reads the finished halts, oldest first.
pub fn past(view: &dyn View) -> Result<Vec<PastHalt>, Rejection> {
    past_at(view, 0)
}

/// Reads the halts that existed at a revision: those that were in effect, and the finished ones.
pub(crate) fn all_at(
    view: &dyn View,
    at: Revision,
) -> Result<(Vec<(Scope, Halt)>, Vec<PastHalt>), Rejection> {
    let mut current = vec![];
    for scope in [Scope::Tenant, Scope::Cluster] {
        let found = ROWS.rows_at(view, KeyRange::single(scope.key()), at)?;
        current.extend(found.iter().map(|row| (scope, Halt::of_row(&row.value))));
    }
    Ok((current, past_at(view, at)?))
}

fn past_at(view: &dyn View, at: Revision) -> Result<Vec<PastHalt>, Rejection> {
    let found = ROWS.rows_at(view, past_range(), at)?;
    // Rows of newer versions are omitted: they only inform.
    Ok(found.iter().filter_map(|row| PastHalt::decode(&row.value)).collect())
}

/// Rejects automation if a tenant is halted.
pub fn check(view: &dyn View) -> Result<(), Rejection> {
    let found = ROWS.rows(view, halts())?;
    match found.first() {
        Some(row) => Err(rejection(&Halt::of_row(&row.value))),
        None => Ok(()),
    }
}

/// The rejection of an automatic write.
pub fn rejection(halt: &Halt) -> Rejection {
    IncidentRejection::Halted {
        author: meridian_core::actor::name(&halt.author),
        reason: halt.reason.to_string(),
    }
    .into()
}

/// Adds the condition to an automatic write that the tenant is not halted when it is applied.
pub fn guard(txn: &mut Txn) {
    if txn.success.is_empty() && txn.failure.is_empty() {
        return;
    }
    if txn.failure.is_empty() {
        // Otherwise the transaction would succeed without its effect.
        txn.failure = Txn::guarded(vec![], vec![]).failure;
    }
    txn.compares.push(Compare::equal(Space::INCIDENT, halts(), Operand::Mod(0)));
}

/// Checks the text that a user gives for a halt.
fn check_reason(reason: &str) -> Result<(), IncidentRejection> {
    if reason.len() > REASON_BYTES_MAX {
        return Err(IncidentRejection::invalid(format!(
            "a reason has at most {REASON_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Stores a finished halt, and removes the oldest ones above the limit.
fn finish(view: &dyn View, past: &PastHalt) -> Result<Vec<Op>, Rejection> {
    let mut ops = vec![ROWS.put(past.key(), past.encode())];
    let known: Vec<KeyValue> = ROWS.rows(view, past_range())?;
    let oldest = known.len().saturating_sub(PAST_MAX - 1);
    let oldest = known.into_iter().take(oldest);
    ops.extend(oldest.map(|row| ROWS.delete(row.key)));
    Ok(ops)
}

impl FeatureWrite for SetHalt {
    fn describe(&self) -> Description {
        Description::new(format!("halt the automation of the {}", self.scope.name()))
            .because(&self.reason)
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(self.scope.permission(caller))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(level::INCIDENTS)?;
        check_reason(&self.reason)?;
        if current(call.view, self.scope)?.is_some() {
            return Ok(Txn::default());
        }
        let halt =
            Halt { author: author(call)?, since_ms: call.now_ms, reason: self.reason.clone() };
        let key = self.scope.key();
        let guards = vec![ROWS.unchanged(key.clone(), 0)];
        Ok(Txn::guarded(guards, vec![ROWS.put(key, halt.encode())]))
    }

    fn is_stop(&self) -> bool {
        true
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for Resume {
    fn describe(&self) -> Description {
        Description::new(format!("resume the automation of the {}", self.scope.name()))
            .because(&self.reason)
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(self.scope.permission(caller))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        check_reason(&self.reason)?;
        if self.reason.trim().is_empty() {
            return Err(IncidentRejection::invalid("resuming needs a reason".into()).into());
        }
        let key = self.scope.key();
        let Some(row) = ROWS.row(call.view, key.clone())? else {
            let scope = self.scope.name();
            return Err(IncidentRejection::NotHalted { scope }.into());
        };
        let past = PastHalt {
            scope: self.scope,
            halt: Halt::of_row(&row.value),
            until_ms: call.now_ms,
            resumed_by: author(call)?,
            resume_reason: self.reason.clone(),
        };
        let guards = vec![ROWS.unchanged(key.clone(), row.mod_revision)];
        let mut ops = vec![ROWS.delete(key)];
        ops.extend(finish(call.view, &past)?);
        Ok(Txn::guarded(guards, ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl LeaderWrite for CopyHalt {
    const VERB: Verb = Verb::ClusterAlarm;

    fn describe(&self) -> Description {
        match &self.halt {
            Some(halt) => Description::new("follow the halt of the cluster").because(&halt.reason),
            None => Description::new("follow the end of the halt of the cluster"),
        }
    }

    /// It completes the request of a user, who has the permission in the tenant `default`.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let key = Scope::Cluster.key();
        let row = ROWS.row(call.view, key.clone())?;
        let copy = row.as_ref().map(|row| Halt::of_row(&row.value));
        if copy == self.halt {
            return Ok(Txn::default());
        }
        let revision = row.map_or(0, |row| row.mod_revision);
        let guards = vec![ROWS.unchanged(key.clone(), revision)];
        let ops = match &self.halt {
            Some(halt) => vec![ROWS.put(key, halt.encode())],
            None => {
                let mut ops = vec![ROWS.delete(key)];
                if let Some(last) = &self.last {
                    ops.extend(finish(call.view, last)?);
                }
                ops
            }
        };
        Ok(Txn::guarded(guards, ops))
    }

    fn is_stop(&self) -> bool {
        self.halt.is_some()
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl Read for ReadHalts {
    type Answer = Halts;

    /// Everybody who may see any configuration may see why it does not change.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Halts, Rejection> {
        let view = call.view;
        let mut halts = Halts {
            tenant: current(view, Scope::Tenant)?,
            cluster: current(view, Scope::Cluster)?,
            past: past(view)?,
            missed: vec![],
        };
        if !halts.past.is_empty() {
            let waiting = AllWaiting.answer(call)?;
            let missed = waiting.iter().filter(|change| halts.has_missed(change));
            halts.missed = missed
                .map(|change| MissedChange {
                    id: change.set.id.clone(),
                    author: change.author.clone(),
                    due_ms: change.set.scheduled_ms().unwrap_or(change.at_ms),
                })
                .collect();
        }
        Ok(halts)
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        ROWS.count(view, past_range()).is_ok_and(|count| count > 0)
    }
}

impl Halts {
    /// Whether a scheduled change became due before the end of a halt. If it is proposed again, it is applied.
    pub fn has_missed(&self, change: &WaitingChange) -> bool {
        let last = self.past.iter().map(|past| past.until_ms).max();
        let due_ms = match change.set.not_before_ms {
            // It became due with its proposal, and again with each approval.
            ChangeSet::WHEN_APPROVED => {
                change.approvals.last().map_or(change.at_ms, |last| last.at_ms)
            }
            at_ms => at_ms,
        };
        last.is_some_and(|until_ms| due_ms > 0 && due_ms < until_ms && change.at_ms < until_ms)
    }
}
