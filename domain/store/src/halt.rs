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

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::codec::StoredRow;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_core::{encoding, rejections};

const ROWS: Space = Space::INCIDENT;

rejections! {
    /// Why an automatic write does not happen.
    pub enum HaltRejection {
        /// Automation is halted.
        #[error("meridian: {author} has halted automation: {reason}")]
        Halted { author: String, reason: String } => Precondition "HALTED",
            "`meridian resume` continues";
    }
}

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

/// Makes the copy in a tenant equal to the halt of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyHalt {
    pub halt: Option<Halt>,
    /// The last finished halt of the cluster, for tenants whose copy is removed.
    pub last: Option<PastHalt>,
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
pub fn all_at(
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
    HaltRejection::Halted {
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

/// Stores a finished halt, and removes the oldest ones above the limit.
fn finish(view: &dyn View, past: &PastHalt) -> Result<Vec<Op>, Rejection> {
    let mut ops = vec![ROWS.put(past.key(), past.encode())];
    let known: Vec<KeyValue> = ROWS.rows(view, past_range())?;
    let oldest = known.len().saturating_sub(PAST_MAX - 1);
    let oldest = known.into_iter().take(oldest);
    ops.extend(oldest.map(|row| ROWS.delete(row.key)));
    Ok(ops)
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

/// The transaction that begins a halt. It does nothing if the scope is halted already.
pub fn begin(view: &dyn View, scope: Scope, halt: &Halt) -> Result<Txn, Rejection> {
    if current(view, scope)?.is_some() {
        return Ok(Txn::default());
    }
    let guards = vec![ROWS.unchanged(scope.key(), 0)];
    Ok(Txn::guarded(guards, vec![ROWS.put(scope.key(), halt.encode())]))
}

/// The transaction that ends a halt, and keeps its `record`. `None` if the scope is not halted.
pub fn end(
    view: &dyn View,
    scope: Scope,
    record: impl FnOnce(Halt) -> Result<PastHalt, Rejection>,
) -> Result<Option<Txn>, Rejection> {
    let Some(row) = ROWS.row(view, scope.key())? else { return Ok(None) };
    let guards = vec![ROWS.unchanged(scope.key(), row.mod_revision)];
    let mut ops = vec![ROWS.delete(scope.key())];
    ops.extend(finish(view, &record(Halt::of_row(&row.value))?)?);
    Ok(Some(Txn::guarded(guards, ops)))
}

/// Whether any halt has ended.
pub fn has_past(view: &dyn View) -> bool {
    ROWS.count(view, past_range()).is_ok_and(|count| count > 0)
}
