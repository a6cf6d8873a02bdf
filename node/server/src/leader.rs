//! Work that only the leader does, in rounds.
//!
//! ```text
//!   is this member the leader, and the cluster not muted? --> round: look at all tenants, start tasks for what is due
//!      ^                                                                   |
//!      '--------------------------------- pause ---------------------------'
//! ```
//!
//! A round ends with the leadership, where it waits next: it reads no further tenant and proposes nothing more. What a leader knows
//! between two rounds is lost as well, together with its tasks. The next leader continues from the replicated state. In a muted
//! cluster ([`meridian_store::epoch`]) nobody works, because the original may still do the same.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_raft::status::MemberState;
use meridian_raft::tick::sleep_about;
use meridian_storage::store::Tenant;
use meridian_store::level;
use meridian_store::limits::TENANTS_MAX;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::query::Read;
use meridian_store::revision::Revision;
use meridian_store::view::ClusterView as _;
use tokio::sync::watch;
use tokio_util::task::JoinMap;

const JOB: Job = Job::new(
    "due-work",
    "the leader cannot read which work of a tenant is due",
    "check the disk of this member, and that all members have the same version",
)
.of_leader()
.about_tenants();

/// What a leader knows between two rounds. Dropping it must abort the tasks that it has started.
pub trait LeaderWork: Send {
    /// The level that the cluster needs for this work.
    const LEVEL: u32 = level::FIRST;
    /// How often a member that does not act looks whether it has to. Its first round then begins at once.
    const FIRST_PAUSE: Duration = Duration::from_secs(1);

    /// Does what is due. Returns the pause until the next round. Like a task of this member, it can end wherever it waits.
    fn round(&mut self) -> impl Future<Output = Duration> + Send;
}

/// Works while this member acts for the cluster. Runs until the task is aborted.
pub async fn work<W: LeaderWork>(
    pipeline: Arc<Pipeline>,
    begin: impl Fn(&Arc<Pipeline>) -> W + Send + Sync,
) {
    loop {
        sleep_about(W::FIRST_PAUSE).await;
        // Boxed, because the state of some rounds is large.
        let rounds = Box::pin(async {
            let mut work = begin(&pipeline);
            loop {
                let pause = work.round().await;
                tokio::time::sleep(pause).await;
            }
        });
        while_active::<()>(&pipeline, W::LEVEL, rounds).await;
    }
}

/// Does something for the cluster. `None` if this member does not act for it, or not until the end.
pub async fn while_active<T>(
    pipeline: &Pipeline,
    level: u32,
    work: impl Future<Output = T>,
) -> Option<T> {
    let is_active = || is_active(pipeline, level);
    in_one_term(pipeline.leadership.clone(), is_active, work).await
}

/// Each time the work continues after a pause, this looks first whether it may.
async fn in_one_term<T>(
    mut leadership: watch::Receiver<MemberState>,
    is_active: impl Fn() -> bool,
    work: impl Future<Output = T>,
) -> Option<T> {
    let term = leadership.borrow_and_update().term;
    let mut work = pin!(work);
    while is_active() && leadership.borrow_and_update().term == term {
        tokio::select! {
            biased;
            changed = leadership.changed() => changed.ok()?,
            done = &mut work => return Some(done),
        }
    }
    None
}

/// Whether this member acts for the cluster now: it is the leader, and the cluster is not muted and has reached a level.
/// After a restore, it also waits for the [check of overdue work](crate::background::overdue).
pub fn is_active(pipeline: &Pipeline, level: u32) -> bool {
    let cluster = pipeline.store.cluster();
    pipeline.leadership.borrow().is_leader
        && !cluster.is_muted()
        && !pipeline.has_unchecked_work.load(Ordering::Relaxed)
        && cluster.level() >= level
}

/// What a tenant has to do, in the state of this member. Nothing if that cannot be read now: the next round tries again.
pub async fn due<R: Read>(pipeline: &Pipeline, tenant: &TenantName, read: &R) -> R::Answer
where
    R::Answer: Default,
{
    read_due(pipeline, tenant, read).await.unwrap_or_default()
}

async fn read_due<R: Read>(
    pipeline: &Pipeline,
    tenant: &TenantName,
    read: &R,
) -> Option<R::Answer> {
    let ctx = pipeline.system_context(tenant.clone());
    let answer = pipeline.read(&ctx, read, Consistency::Serializable).await;
    let kind = std::any::type_name::<R>().rsplit("::").next().unwrap_or_default();
    pipeline.record_job(&JOB, &format!("{tenant} ({kind})"), &answer);
    Some(answer.ok()?.content)
}

/// The tenants that had nothing to do, each with its revision. Only a write can change that, so they are not read again before: a
/// leader looks at thousands of tenants each second. For reads whose answer depends on nothing but the rows of the tenant.
#[derive(Default)]
pub struct IdleTenants(HashMap<TenantId, Revision>);

impl IdleTenants {
    /// What a tenant has to do; see [`due`].
    pub async fn due<T, R>(&mut self, pipeline: &Pipeline, tenant: &Tenant, read: &R) -> Vec<T>
    where
        R: Read<Answer = Vec<T>>,
    {
        // Taken before the answer, which is therefore at least as new.
        let (id, revision) = (tenant.id(), tenant.root().revision());
        if self.0.get(&id) == Some(&revision) {
            return vec![];
        }
        let found = read_due(pipeline, &tenant.record().name, read).await;
        if found.as_ref().is_some_and(Vec::is_empty) {
            if self.0.len() > TENANTS_MAX {
                // Many of them were deleted.
                self.0.clear();
            }
            self.0.insert(id, revision);
        }
        found.unwrap_or_default()
    }
}

/// Removes the tasks that have finished, and returns their results. A task that panicked or was aborted has none.
pub fn finished<K, V>(tasks: &mut JoinMap<K, V>) -> Vec<(K, Option<V>)>
where
    K: Debug + Eq + Hash,
    V: 'static,
{
    let mut finished = vec![];
    while let Some((key, result)) = tasks.try_join_next() {
        if let Err(error) = &result
            && error.is_panic()
        {
            tracing::error!(task = ?key, %error, "a task has stopped unexpectedly");
        }
        finished.push((key, result.ok()));
    }
    finished
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use parking_lot::Mutex;
    use tokio::task::yield_now;

    use super::*;

    /// A round that waits for a write of each tenant. The leadership changes while it waits for the second.
    async fn written(change: impl Fn(&mut MemberState)) -> (Vec<u32>, Option<()>) {
        let state = MemberState { term: 3, is_leader: true, ..MemberState::default() };
        let (sender, leadership) = watch::channel(state);
        let written = Mutex::new(vec![]);
        let round = async {
            for tenant in 1..=4 {
                written.lock().push(tenant);
                if tenant == 2 {
                    sender.send_modify(&change);
                }
                yield_now().await;
            }
        };
        let is_active = || sender.borrow().is_leader;
        let result = in_one_term(leadership, is_active, round).await;
        (written.into_inner(), result)
    }

    #[tokio::test]
    async fn a_round_ends_with_the_leadership() {
        let all = vec![1, 2, 3, 4];
        let other = |state: &mut MemberState| state.membership_index += 1;
        assert_eq!(written(other).await, (all, Some(())), "the same leader with other members");
        assert_eq!(written(|state| state.is_leader = false).await, (vec![1, 2], None));
        // Another member was the leader in between.
        assert_eq!(written(|state| state.term += 2).await, (vec![1, 2], None));
    }
}
