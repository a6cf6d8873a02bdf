//! Tests of permissions that expire at the worst moment: directly after they were checked.

use std::sync::atomic::AtomicUsize;

use meridian_member::status::RequestError;
use meridian_storage::fault::Fault;
use meridian_store::access::Principal;
use meridian_store::command::Commit;

use super::super::source::CaughtUp;
use super::*;

/// A source whose permission holds for a number of checks.
struct Expiring {
    source: Arc<dyn Source>,
    state: Arc<Expiry>,
}

struct Expiry {
    checks_left: AtomicUsize,
    /// The time until the next expiry, after this one has passed.
    afterwards: Option<Duration>,
    timers: AtomicUsize,
}

impl Source for Expiring {
    fn may_watch(&self, _: &KeyRange, _: bool) -> Result<(), Rejection> {
        let left = &self.state.checks_left;
        let used = left.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        used.map(drop).map_err(|_| Rejection::InvalidToken)
    }

    fn permissions_expire_in(&self) -> Option<Duration> {
        self.state.timers.fetch_add(1, Ordering::SeqCst);
        match self.state.checks_left.load(Ordering::SeqCst) {
            0 => self.state.afterwards,
            _ => Some(Duration::from_millis(1)),
        }
    }

    fn rules(&self) -> u64 {
        1
    }

    fn hub(&self) -> Arc<watch::Hub> {
        self.source.hub()
    }

    fn tenant(&self) -> TenantName {
        self.source.tenant()
    }

    fn watchers_max(&self) -> u64 {
        self.source.watchers_max()
    }

    fn principal(&self) -> Result<Principal, Rejection> {
        self.source.principal()
    }

    fn wait_until_caught_up(&self) -> CaughtUp {
        self.source.wait_until_caught_up()
    }

    fn has_outdated_rules(&self) -> Result<bool, RequestError> {
        self.source.has_outdated_rules()
    }

    fn revision(&self) -> i64 {
        self.source.revision()
    }

    fn compacted(&self) -> i64 {
        self.source.compacted()
    }

    fn commits(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
        before: bool,
    ) -> Result<Vec<Commit>, Fault> {
        self.source.commits(from, to, revisions_max, bytes_max, before)
    }
}

async fn expiring_after(checks: usize, afterwards: Option<Duration>) -> (World, Arc<Expiry>) {
    let expiry = Arc::new(Expiry { checks_left: checks.into(), afterwards, timers: 0.into() });
    let state = Arc::clone(&expiry);
    let wrap_source: WrapSource =
        Arc::new(move |source| Arc::new(Expiring { source, state: Arc::clone(&state) }));
    (World::given(Given { wrap_source, ..Given::default() }).await, expiry)
}

#[tokio::test]
async fn a_permission_that_expires_directly_after_any_check_ends_its_watch() {
    for checks in 1..=4 {
        let (world, _) = expiring_after(checks, None).await;
        let mut stream = world.stream().await;
        stream.created(on("a")).await;
        assert!(stream.next().await.canceled, "after {checks} checks");
    }
}

#[tokio::test]
async fn a_stream_without_watches_does_not_check_an_expired_credential_again() {
    let (world, expiry) = expiring_after(2, Some(Duration::from_millis(1))).await;
    let mut stream = world.stream().await;
    stream.created(on("a")).await;
    assert!(stream.next().await.canceled);

    let timers = expiry.timers.load(Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(expiry.timers.load(Ordering::SeqCst), timers);
}
