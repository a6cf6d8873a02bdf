//! Notifications within this member that something changed in a range of keys.
//!
//! They use the tenant's watch hub like the stream of a client, but never read history: the owner reads the current
//! state itself, so a notification only must not be missed.
//!
//! Changes of access rules are notified, too, so that the owner checks the permission of its caller again.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use meridian_member::authn::{Requester, unix_ms};
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;
use meridian_storage::watch::{EventOptions, Filters, Session, Step, Watch};
use meridian_store::key::{KeyRange, Space};
use meridian_store::rejection::Rejection;

use crate::service::etcd::lock_queue::LockQueue;

/// Maximum size of a batch of events, in bytes. Their content is not used.
const BATCH_BYTES: usize = 64 << 10;
/// Maximum time between checks of expiry times, because the system clock may be changed.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// Notifies about changes in a range of keys, without their content.
pub struct ChangeNotifier {
    lock_queue: LockQueue,
    tenant: Arc<Tenant>,
    space: Space,
    range: KeyRange,
    filters: Filters,
    session: Session,
    /// The rules revision, and the number of ended doubts about it, at the last notification.
    rules: (u64, u64),
}

impl ChangeNotifier {
    /// Notifies about changes of raw keys. No change after this returns is missed.
    pub fn open(
        lock_queue: &LockQueue,
        tenant: &Arc<Tenant>,
        range: KeyRange,
        filters: Filters,
    ) -> Self {
        Self::open_space(lock_queue, tenant, Space::RAW, range, filters)
    }

    /// Like [`ChangeNotifier::open`], for another space.
    pub fn open_space(
        lock_queue: &LockQueue,
        tenant: &Arc<Tenant>,
        space: Space,
        range: KeyRange,
        filters: Filters,
    ) -> Self {
        let session = begin(lock_queue, tenant, space, &range, filters);
        Self {
            lock_queue: lock_queue.clone(),
            tenant: Arc::clone(tenant),
            space,
            range,
            filters,
            session,
            rules: rules(lock_queue, tenant),
        }
    }

    /// Notifies only about access rules. It still counts as a watch in the usage of the tenant.
    pub fn for_rules(lock_queue: &LockQueue, tenant: &Arc<Tenant>) -> Self {
        // The keys of all rows begin with a letter.
        let unused = KeyRange::single(Bytes::from_static(b"-"));
        Self::open_space(lock_queue, tenant, Space::CONFIG, unused, Filters::default())
    }

    /// Waits until something may have changed since the last call.
    pub async fn next(&mut self) -> Result<(), RequestError> {
        let fell_behind = poll_fn(|cx| {
            self.session.collect(cx.waker(), 0);
            // All sessions are woken when the rules change, and when a doubt about them ends.
            let now = rules(&self.lock_queue, &self.tenant);
            if std::mem::replace(&mut self.rules, now) != now {
                return Poll::Ready(Ok(false));
            }
            if self.session.hub().is_closed() {
                let name = self.tenant.record().name.to_string();
                return Poll::Ready(Err(Rejection::TenantNotFound { name }));
            }
            match self.session.next(BATCH_BYTES) {
                Step::Idle => Poll::Pending,
                Step::Yield | Step::Batch(_) => Poll::Ready(Ok(false)),
                Step::ReadHistory { .. } => Poll::Ready(Ok(true)),
            }
        })
        .await;
        if fell_behind? {
            // The missed events are not needed: a new session starts, and the owner reads the current state.
            self.session =
                begin(&self.lock_queue, &self.tenant, self.space, &self.range, self.filters);
        }
        Ok(())
    }

    /// Like [`ChangeNotifier::next`], but also returns when credentials or permissions of the caller expire.
    pub async fn next_for_caller(&mut self, requester: &Requester) -> Result<(), RequestError> {
        let authn = &self.lock_queue.pipeline.authn;
        let until_ms = authn.until_ms(&self.tenant.view(), requester);
        let Some(until_ms) = until_ms else {
            return self.next().await;
        };
        let remaining = time_until_expiry(until_ms).min(EXPIRY_CHECK_INTERVAL);
        tokio::select! {
            changed = self.next() => changed,
            () = tokio::time::sleep(remaining) => Ok(()),
        }
    }

    /// Whether this member may have outdated access rules. Then nothing may be sent to clients.
    /// Fails if they have expired.
    pub fn has_outdated_rules(&self) -> Result<bool, RequestError> {
        self.lock_queue.pipeline.has_outdated_rules(&self.tenant)
    }
}

/// How long a stream waits for the end of its permissions. It is never zero, because a stream cannot
/// check them while the rules are in doubt, and would then spin.
pub fn time_until_expiry(until_ms: u64) -> Duration {
    Duration::from_millis(until_ms.saturating_sub(unix_ms()).max(20))
}

/// The state of the access rules whose changes are notified. Constant while there are no rules.
fn rules(lock_queue: &LockQueue, tenant: &Tenant) -> (u64, u64) {
    let rules = tenant.root().rules_revision();
    let open = lock_queue.pipeline.authn.is_certainly_disabled(rules);
    let doubts = lock_queue.pipeline.assurance.doubts();
    (rules, if open { 0 } else { doubts })
}

fn begin(
    lock_queue: &LockQueue,
    tenant: &Arc<Tenant>,
    space: Space,
    range: &KeyRange,
    filters: Filters,
) -> Session {
    lock_queue.watches.ensure_dispatcher(tenant.hub());
    let mut session = Session::open(Arc::clone(tenant.hub()));
    let watch = Watch {
        id: 0,
        space,
        range: range.clone(),
        start: 0,
        seen: 0,
        filters,
        form: EventOptions { prev: false, keys_only: true },
        notes: 0,
    };
    // Always succeeds without a limit. The limit was already checked for the call that waits.
    let _added = session.add(&watch, 0);
    session
}
