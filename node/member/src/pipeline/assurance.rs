//! Whether this member may use its access rules, and what it serves while it is cut off.
//!
//! ```text
//!   last confirmation     2 election timeouts      4, and no leader              --max-rules-age
//!   |------ current ------|------ in doubt --------|---- cut off, serving -------|---- expired ----
//!    local rules apply     reads and events wait    local rules apply; answers    immediate error
//!                          for a read barrier       are marked as stale
//! ```
//!
//! A member that is disconnected, was suspended or lags behind does not know about revoked
//! permissions. A heartbeat would not show this, but a read barrier does, so each member executes
//! several per second while there are rules. A member that lags behind a leader stays in doubt.
//!
//! Rules and data are in one log, so a member that is cut off has no data that is newer than its
//! rules. This also holds while it catches up after the cut, so it keeps serving meanwhile.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_raft::CurrentAt;
use meridian_raft::tick::next_tick;
use meridian_storage::store::Tenant;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::authn::Requester;
use crate::pipeline::Pipeline;
use crate::request::RequestContext;
use crate::stale;
use crate::status::{EtcdError, RequestError};

/// A shorter silence is an election or a busy machine, even with short election timeouts.
const CUT_OFF_AFTER_MIN: Duration = Duration::from_secs(2);

/// The contact of this member with its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Contact {
    /// A read barrier may succeed.
    #[default]
    Connected,
    /// Cut off, and serving with its last rules.
    Stale,
    /// Cut off, with rules that are too old.
    Expired,
}

/// What this member knows about its contact with the cluster.
#[derive(Debug, Default)]
pub struct Assurance {
    /// See [`crate::settings::Settings::max_rules_age`].
    rules_age_max: Duration,
    /// Whether the member was cut off, and has not caught up since.
    is_cut_off: AtomicBool,
    /// The result of the last check, for those who wait for a change.
    contact: watch::Sender<Contact>,
    /// The age of the data at a time of this process, according to the previous process.
    inherited_age: OnceLock<(Duration, CurrentAt)>,
    /// Whether a stream holds events back.
    is_awaited: AtomicBool,
    doubts: AtomicU64,
}

impl Assurance {
    pub(super) fn new(rules_age_max: Duration) -> Self {
        Self { rules_age_max, ..Self::default() }
    }

    /// Whether this member stops serving as soon as it is cut off.
    pub fn is_strict(&self) -> bool {
        self.rules_age_max.is_zero()
    }

    /// Increases when streams that hold events back must check the rules again.
    pub fn doubts(&self) -> u64 {
        self.doubts.load(Ordering::Acquire)
    }

    /// Sets the present age of the data with which this member has started.
    pub fn inherit_age(&self, age: Duration) {
        self.inherited_age.get_or_init(|| (age, CurrentAt::now()));
    }

    /// Waits until the contact meets a condition.
    pub async fn until(&self, condition: impl Fn(Contact) -> bool) {
        // This cannot fail, because `self` has the sender.
        let _ = self.contact.subscribe().wait_for(|contact| condition(*contact)).await;
    }
}

impl Pipeline {
    /// The maximum age of the data and the rules of this member; `None` if unknown.
    pub fn data_age(&self) -> Option<Duration> {
        self.replica.current_at().map(CurrentAt::age).or_else(|| {
            let (age, at) = self.assurance.inherited_age.get()?;
            Some(age.saturating_add(at.age()))
        })
    }

    /// Whether the last confirmation is older than two election timeouts, by default one second.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.replica.current_at().is_none_or(|at| at.age() > 2 * self.settings.election_timeout())
    }

    /// Whether this member has lost its cluster, and has not caught up since.
    pub fn is_cut_off(&self) -> bool {
        self.assurance.is_cut_off.load(Ordering::Acquire) && self.is_in_doubt()
    }

    /// The present contact. Not that of the last check: the machine may have been suspended since.
    pub fn contact(&self) -> Contact {
        if !self.is_cut_off() {
            return Contact::Connected;
        }

        // A member with incomplete or wrong data never serves it. Its read barriers say why.
        let state = self.leadership.borrow();
        if state.fenced || self.replica.cut_off().is_some() || !self.joining.is_complete() {
            return Contact::Connected;
        }

        match self.data_age() {
            Some(age) if age <= self.assurance.rules_age_max => Contact::Stale,
            _ if state.leader.is_some() => Contact::Connected,
            _ => Contact::Expired,
        }
    }

    /// The error of a member whose rules have expired.
    pub fn cut_off_error(&self) -> RequestError {
        EtcdError::CutOff { age: self.data_age(), age_max: self.assurance.rules_age_max }.into()
    }

    /// Whether streams must hold their events back until [`Assurance::doubts`] changes. Fails if
    /// they must end.
    pub fn has_outdated_rules(&self, tenant: &Arc<Tenant>) -> Result<bool, RequestError> {
        if self.authn.is_certainly_disabled(tenant.root().rules_revision())
            || !self.is_in_doubt()
            || !self.authn.is_enabled(&tenant.view())?
        {
            return Ok(false);
        }

        match self.contact() {
            Contact::Connected => {
                self.assurance.is_awaited.store(true, Ordering::Release);
                Ok(true)
            }
            Contact::Stale => Ok(false),
            Contact::Expired => Err(self.cut_off_error()),
        }
    }

    /// Gets the newest state that this member can have: passes a read barrier, unless the member is
    /// cut off. Then it marks the response as stale, or fails if the rules have expired.
    pub fn catch_up<'a>(
        &'a self,
        ctx: &'a RequestContext,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        // Boxed, because it would make the state of every request larger.
        Box::pin(self.barrier_unless_cut_off(ctx))
    }

    async fn barrier_unless_cut_off(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        // The cluster does its own work only with a majority.
        if matches!(ctx.requester, Requester::Cluster) {
            return self.barrier(ctx).await;
        }

        // Each further round needs a change of the contact, and the barrier has a deadline.
        let mut changes = self.assurance.contact.subscribe();
        loop {
            match self.contact() {
                Contact::Connected => {}
                Contact::Stale => {
                    stale::mark();
                    return Ok(());
                }
                Contact::Expired => return Err(self.cut_off_error()),
            }
            tokio::select! {
                biased;
                passed = self.barrier(ctx) => return passed,
                _ = changes.changed() => {}
            }
        }
    }

    /// Fails if clients of some tenant cannot read the local state, because its rules are too old.
    pub async fn check_rules(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        if self.is_in_doubt() && self.has_authentication() {
            let client = RequestContext { requester: Requester::Anonymous, ..ctx.clone() };
            self.catch_up(&client).await?;
        }
        Ok(())
    }

    /// Whether some tenant requires authentication.
    pub fn has_authentication(&self) -> bool {
        let tenants = self.store.tenants();
        tenants.iter().any(|tenant| self.authn.is_enabled(&tenant.view()).unwrap_or(true))
    }

    fn has_rules(&self) -> bool {
        self.settings.is_production()
            || self.store.tenants().iter().any(|tenant| tenant.root().rules_revision() != 0)
    }

    /// Updates the contact after `silence` without a new confirmation, and wakes those who wait.
    fn check_contact(&self, silence: Duration) {
        let assurance = &self.assurance;
        let limit = CUT_OFF_AFTER_MIN.max(4 * self.settings.election_timeout());
        if silence >= limit && self.leadership.borrow().leader.is_none() {
            assurance.is_cut_off.store(true, Ordering::Release);
        } else if self.replica.current_at().is_some_and(|at| at.age() < limit) {
            assurance.is_cut_off.store(false, Ordering::Release);
        }

        let contact = self.contact();
        let has_changed =
            assurance.contact.send_if_modified(|last| std::mem::replace(last, contact) != contact);
        if has_changed {
            self.log_contact(contact);
        }

        let is_decided = contact != Contact::Connected || !self.is_in_doubt();
        if has_changed || is_decided && assurance.is_awaited.swap(false, Ordering::AcqRel) {
            assurance.doubts.fetch_add(1, Ordering::AcqRel);
        }
    }

    fn log_contact(&self, contact: Contact) {
        match contact {
            Contact::Connected => tracing::info!("this member has contact with its cluster again"),
            Contact::Stale => {
                tracing::warn!(max_rules_age = self.settings.max_rules_age, "{}", stale::NOTICE);
            }
            Contact::Expired => tracing::warn!("{}", self.cut_off_error()),
        }
    }
}

/// Confirms the rules and checks the contact periodically. Runs until the task is dropped.
pub async fn run(pipeline: Arc<Pipeline>) {
    let election_timeout = pipeline.settings.election_timeout();
    let period = election_timeout / 4;
    let mut next_check = Instant::now();
    let mut barrier = FuturesUnordered::new();
    let (mut confirmed_at, mut silence) = (None, Duration::ZERO);

    loop {
        tokio::select! {
            biased;
            _ = barrier.next(), if !barrier.is_empty() => continue,
            () = tokio::time::sleep_until(next_check) => {}
        }
        next_check = next_tick(period).deadline();

        // Counted in checks, so that a member that was suspended first tries to reach the others.
        let before = std::mem::replace(&mut confirmed_at, pipeline.replica.current_at());
        silence = if before == confirmed_at { silence + period } else { Duration::ZERO };
        pipeline.check_contact(silence);

        // The replica usually confirms its state often enough by itself, but not for a short election timeout.
        let is_due = confirmed_at.is_none() || silence >= election_timeout / 2;
        if is_due && barrier.is_empty() && pipeline.has_rules() {
            barrier.push(pipeline.replica.read_barrier(Instant::now() + 2 * election_timeout));
        }
    }
}
