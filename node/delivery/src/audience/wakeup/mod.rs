//! Wakes only the streams that a write of configuration concerns.
//!
//! ```text
//!   stream: read on a view -> subscribe to the rows that were read -> wait
//!                                          |                           ^
//!   one task per tenant: written keys -> subscriptions ----------------'
//! ```
//!
//! A subscription ends when it wakes its streams, because the write may have changed which rows
//! matter. So a stream subscribes at each check. A wake-up may be needless, but is never missed.
//!
//! Deliberately absent: changes of access rules, of which the watch hub tells each stream.

mod subscriptions;

use std::collections::{BTreeSet, HashMap};
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;

use meridian_domain::config::key::{RowKind, SecretRowKind};
use meridian_domain::config::reader::{ReadSet, RowReader};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::name::TenantId;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::rows::active;
use meridian_runtime::task;
use meridian_storage::store::Tenant;
use meridian_storage::watch::{Batch, EventOptions, Filters, Session, Step, Watch};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

pub use self::subscriptions::Subject;
use self::subscriptions::Subscriptions;

/// The maximum size of the events that are routed before other tasks run, in bytes.
const BATCH_BYTES: usize = 64 << 10;
const CONFIG_WATCH: i64 = 0;
const TENANT_KEYS_WATCH: i64 = 1;

/// The routers of all tenants that have streams.
#[derive(Default)]
pub struct Wakeups {
    routers: Mutex<HashMap<TenantId, Weak<Router>>>,
}

/// The subscriptions of one stream, which end on drop.
pub struct Listener {
    router: Arc<Router>,
    number: u64,
    notify: Arc<Notify>,
}

struct Router {
    tenant: Arc<Tenant>,
    subscriptions: Mutex<Subscriptions>,
    wakeups: AtomicU64,
    _task: DropGuard,
}

impl Wakeups {
    /// Adds a stream. It must take its first view afterwards, and the hub of the tenant needs a
    /// dispatcher.
    pub fn listen(&self, tenant: &Arc<Tenant>) -> Listener {
        let mut routers = self.routers.lock();
        let known = routers.get(&tenant.id()).and_then(Weak::upgrade);
        let known = known.filter(|router| Arc::ptr_eq(&router.tenant, tenant));
        let router = known.unwrap_or_else(|| {
            let router = Router::start(tenant);
            routers.retain(|_, router| router.strong_count() > 0);
            routers.insert(tenant.id(), Arc::downgrade(&router));
            router
        });
        drop(routers);

        let notify = Arc::<Notify>::default();
        let number = router.subscriptions.lock().add_stream(Arc::clone(&notify));
        Listener { router, number, notify }
    }

    /// How often streams were woken, in all tenants that still have some.
    pub fn count(&self) -> u64 {
        let routers = self.routers.lock();
        let each = routers.values().filter_map(Weak::upgrade);
        each.map(|router| router.wakeups.load(Ordering::Relaxed)).sum()
    }
}

impl Listener {
    /// Wakes the stream when rows of a subject change after the revision at which they were read.
    pub fn subscribe(&self, subject: Subject, reads: &Arc<ReadSet>, revision: Revision) {
        self.router.subscriptions.lock().add(self.number, subject, Some(reads), revision);
    }

    /// Wakes the stream at any write of configuration after a revision.
    pub fn subscribe_to_all(&self, revision: Revision) {
        self.router.subscriptions.lock().add(self.number, Subject::All, None, revision);
    }

    /// Waits until a subscription has ended since the last call. Cancel-safe.
    pub async fn woken(&self) {
        self.notify.notified().await;
        self.router.wakeups.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.router.subscriptions.lock().remove_stream(self.number);
    }
}

impl Router {
    fn start(tenant: &Arc<Tenant>) -> Arc<Self> {
        let stop = CancellationToken::new();
        let router = Arc::new(Self {
            tenant: Arc::clone(tenant),
            subscriptions: Mutex::default(),
            wakeups: AtomicU64::new(0),
            _task: stop.clone().drop_guard(),
        });
        let routing = route_writes(Arc::downgrade(&router), open_session(tenant));
        task::spawn(async move {
            stop.run_until_cancelled(routing).await;
        });
        router
    }

    fn route(&self, batch: &Batch<'_>) {
        let revision = batch.events().last().map_or(0, |event| event.revision());

        // Destroying the keys of the tenant erases its secrets without changing their rows.
        if batch.id == TENANT_KEYS_WATCH {
            self.subscriptions.lock().wake_subjects(|_| true, revision);
            return;
        }

        let keys: BTreeSet<&[u8]> = batch.events().map(|event| event.key()).collect();
        self.subscriptions.lock().wake_readers(&keys, revision);

        // Streams that know of their rollout subscribe to all writes, so only its start matters.
        if keys.iter().any(|key| RowKind::of(key) == Some(RowKind::Rollout)) {
            let view = self.tenant.view();
            let rollouts = active(&RowReader::of(&view)).ok().filter(|_| view.fault().is_none());
            let is_concerned = |subject: &Subject| match (subject, &rollouts) {
                (Subject::Document(topic), Some(rollouts)) => rollouts
                    .iter()
                    .any(|it| it.contains(&topic.application, &topic.document, &topic.target)),
                _ => rollouts.is_none(),
            };
            self.subscriptions.lock().wake_subjects(is_concerned, revision);
        }
    }
}

async fn route_writes(router: Weak<Router>, mut session: Session) {
    loop {
        let step = poll_fn(|cx| {
            // Without the router, this task is being cancelled.
            let Some(router) = router.upgrade() else { return Poll::Pending };
            session.collect(cx.waker(), 0);
            match session.next(BATCH_BYTES) {
                Step::Idle => return Poll::Pending,
                Step::Yield => {}
                Step::Batch(batch) => router.route(&batch),
                // The missed writes are not needed, because streams read the current state.
                Step::ReadHistory { .. } => {
                    session = open_session(&router.tenant);
                    router.subscriptions.lock().wake_subjects(|_| true, session.hub().revision());
                }
            }
            Poll::Ready(())
        });
        step.await;
        tokio::task::yield_now().await;
    }
}

fn open_session(tenant: &Tenant) -> Session {
    let mut session = Session::open_internal(Arc::clone(tenant.hub()));
    let tenant_keys = KeyRange::single(SecretRowKind::TenantKeys.prefix());
    for (id, space, range) in [
        (CONFIG_WATCH, Space::CONFIG, KeyRange::all()),
        (TENANT_KEYS_WATCH, Space::SECRET, tenant_keys),
    ] {
        let watch = Watch {
            id,
            space,
            range,
            start: 0,
            seen: 0,
            filters: Filters::default(),
            form: EventOptions { prev: false, keys_only: true },
            notes: 0,
        };
        // Always succeeds without a limit.
        let _added = session.add(&watch, 0);
    }
    session
}
