//! The interfaces of a request. Each feature defines its own reads and writes as types that implement them.
//!
//! ```text
//!   Read           required permissions --> answer, in the type that belongs to the read
//!   FeatureWrite   required permissions --> plan: a transaction --> guard
//!   LeaderWrite    a FeatureWrite that only the cluster itself may send
//!   AnsweredWrite  a FeatureWrite       --> answer, after it was applied
//! ```
//!
//! A request contains only what is requested. The caller, the time and the state are in its [`Call`].
//!
//! All methods are pure and run on the member that receives the request. Only methods with a safe default have one, so
//! a request without defined permissions does not compile, nor does a write that does not declare its effect.

use std::any::Any;
use std::fmt::Debug;

use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirements, Target, system_only};
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::description::Description;
use crate::principal::{Caller, Principal};
use crate::reach::{GuardOptions, Reach};

/// Ranges of keys, each with its space.
pub type KeyRanges = Vec<(Space, KeyRange)>;

/// The permissions that a request needs.
pub type Required = Result<Requirements, Rejection>;

/// The circumstances of a request, which the member that receives it provides.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    /// The state of the tenant.
    pub view: &'a dyn View,
    pub principal: &'a Principal,
    /// The name that the caller gives itself. It is not verified, and only used while authentication is disabled.
    /// Empty if there is none.
    pub claimed_name: &'a str,
    /// Milliseconds since 1970.
    pub now_ms: u64,
    pub guard: GuardOptions<'a>,
}

impl<'a> Call<'a> {
    /// A call without a claimed name.
    pub fn new(view: &'a dyn View, principal: &'a Principal, now_ms: u64) -> Self {
        Self { view, principal, claimed_name: "", now_ms, guard: GuardOptions::default() }
    }

    /// The same call for a request that has never used the claimed name, so that an invalid one must not reject it.
    #[must_use]
    pub fn without_claimed_name(self) -> Self {
        Self { claimed_name: "", ..self }
    }

    /// The same state and time, for what the cluster does or reads on behalf of the caller.
    #[must_use]
    pub fn by_system(self) -> Self {
        Self::new(self.view, &Principal::System, self.now_ms)
    }
}

/// A read with the type of its answer.
pub trait Read: Debug + Send + Sync {
    type Answer: Send;

    /// Returns the permissions that the read needs. Some of them may depend on the state in `view`.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required;

    /// Answers the read from the view of the call. The caller has already been authorized.
    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection>;

    /// The keys whose values the caller may have seen, for the audit journal. By default these are the keys that the
    /// read needs permission to read.
    fn revealed_keys(&self, view: &dyn View) -> Result<KeyRanges, Rejection> {
        let required = Read::required_permissions(self, view, None)?.into_iter();
        let read = required.filter(|permission| permission.verb == Verb::Read);
        let ranges = read.filter_map(|permission| match permission.target {
            Target::Keys { space, range } => Some((space, range)),
            _ => None,
        });
        Ok(ranges.collect())
    }

    /// Whether the read is cheap unless it takes a turn, like that of one key. Other reads run in their own task.
    fn is_light(&self) -> bool {
        false
    }

    /// Whether the read may need many keys or the disk. Then it does not run on a thread that serves connections.
    fn is_heavy(&self, _: &dyn View) -> bool {
        true
    }

    /// Whether a [heavy](Read::is_heavy) read may take seconds. A tenant runs a limited number of these at the same time, and others
    /// wait. [`LongRead`] is the same for a single request.
    fn takes_turn(&self, _: &dyn View) -> bool {
        false
    }
}

/// A read that [takes a turn](Read::takes_turn) if it is heavy, such as a dry run.
#[derive(Clone, Copy, Debug)]
pub struct LongRead<'r, R>(pub &'r R);

impl<R: Read> Read for LongRead<'_, R> {
    type Answer = R::Answer;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        Read::required_permissions(self.0, view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        self.0.answer(call)
    }

    fn revealed_keys(&self, view: &dyn View) -> Result<KeyRanges, Rejection> {
        Read::revealed_keys(self.0, view)
    }

    fn is_light(&self) -> bool {
        self.0.is_light()
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        self.0.is_heavy(view)
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

/// A read without the type of its answer, for the checks that are the same for all reads.
pub trait ReadRequest: Debug + Send + Sync {
    /// See [`Read::required_permissions`].
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required;

    /// See [`Read::revealed_keys`].
    fn revealed_keys(&self, view: &dyn View) -> Result<KeyRanges, Rejection>;
}

impl<R: Read> ReadRequest for R {
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        Read::required_permissions(self, view, caller)
    }

    fn revealed_keys(&self, view: &dyn View) -> Result<KeyRanges, Rejection> {
        Read::revealed_keys(self, view)
    }
}

/// A write of a feature. It compiles to a transaction, so that log, storage and replication do not know the feature.
///
/// Its caller learns no values of keys from it, so the audit journal has no read to record.
pub trait FeatureWrite: Any + Debug + Send + Sync {
    /// The write in words, for the audit trail. Must be cheap, and also work for invalid requests.
    fn describe(&self) -> Description;

    /// Returns the permissions that the write needs. Some of them may depend on the state in `view`.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required;

    /// How the write can change what programs in an environment get. The guard checks this against the planned transaction, and decides
    /// approvals and freeze windows.
    fn reach(&self, view: &dyn View) -> Reach;

    /// Whether the cluster itself may do this, for example at a scheduled time. It needs no permissions.
    fn is_allowed_for_system(&self) -> bool {
        false
    }

    /// Whether this is automation if the cluster itself sends it: then it does not happen while automation is halted. It is
    /// not automation if it completes a request of a user or a step that must not stay unfinished, or keeps the data of the
    /// cluster safe.
    fn is_automation(&self, _: &dyn View) -> bool {
        true
    }

    /// Whether this only stops something. A full store and the rate limit of the tenant do not prevent it, because they can be a
    /// result of what has to be stopped. Such a write must add little data, and plan nothing if it is repeated.
    fn is_stop(&self) -> bool {
        false
    }

    /// The bytes that writes like this may add together to a full tenant, or to a full store for
    /// each tenant: see [`meridian_core::reserve`]. Only writes that end an emergency have any.
    fn stop_reserve(&self, _: &dyn View) -> Option<u64> {
        None
    }

    /// Whether this removes data. A full store does not prevent it, although it may add a record of what was removed.
    fn frees_space(&self, _: Call<'_>) -> bool {
        false
    }

    /// The reserve in a full tenant if this [frees space](Self::frees_space), in bytes.
    fn removal_reserve(&self) -> u64 {
        meridian_core::reserve::REPAIR_BYTES
    }

    /// Plans the write. The caller has already been authorized.
    ///
    /// Use [`Txn::guarded`] with a compare for everything that the plan depends on. If one of them no longer holds when
    /// the transaction is applied, the write is planned again.
    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection>;

    /// How many times as large as the limit of a request its transaction may be.
    fn growth(&self) -> usize {
        1
    }

    /// Whether planning may take long. Then it runs on its own thread with a low priority.
    fn is_heavy(&self) -> bool {
        true
    }
}

/// A write that only the cluster itself may send, usually from a task of the leader. No role
/// permits it. It implements [`FeatureWrite`], which explains the methods.
pub trait LeaderWrite: Any + Debug + Send + Sync {
    /// The verb in the denial that every other caller gets.
    const VERB: Verb = Verb::Write;

    fn describe(&self) -> Description;

    /// The default is safe: the guard rejects a transaction with an undeclared effect.
    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        true
    }

    fn is_stop(&self) -> bool {
        false
    }

    fn stop_reserve(&self, _: &dyn View) -> Option<u64> {
        None
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection>;

    fn growth(&self) -> usize {
        1
    }

    fn is_heavy(&self) -> bool {
        true
    }
}

impl<W: LeaderWrite> FeatureWrite for W {
    fn describe(&self) -> Description {
        LeaderWrite::describe(self)
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(W::VERB))
    }

    fn reach(&self, view: &dyn View) -> Reach {
        LeaderWrite::reach(self, view)
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn is_automation(&self, view: &dyn View) -> bool {
        LeaderWrite::is_automation(self, view)
    }

    fn is_stop(&self) -> bool {
        LeaderWrite::is_stop(self)
    }

    fn stop_reserve(&self, view: &dyn View) -> Option<u64> {
        LeaderWrite::stop_reserve(self, view)
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        LeaderWrite::plan(self, call)
    }

    fn growth(&self) -> usize {
        LeaderWrite::growth(self)
    }

    fn is_heavy(&self) -> bool {
        LeaderWrite::is_heavy(self)
    }
}

/// A write whose caller learns more than its revision, such as the number of what it has created.
pub trait AnsweredWrite: FeatureWrite {
    type Answer;

    /// What the write did at `revision`. The view contains that revision, and maybe later ones. The answer must not contain the
    /// value of a key.
    ///
    /// The plan cannot tell this: if a request is repeated, the plan that took effect is that of its first attempt.
    fn answer_at(&self, view: &dyn View, revision: Revision) -> Result<Self::Answer, Rejection>;
}
