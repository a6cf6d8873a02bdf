//! Queues of contenders under a prefix, the common part of locks and elections.
//!
//! ```text
//! <name>/<lease in hex>   created at r41   <- the holder: the lowest create revision
//! <name>/<lease in hex>   created at r45   <- waits for the deletion of the key before it
//! <name>/<lease in hex>   created at r46   <- waits for the deletion of r45's key
//! ```
//!
//! The layout is etcd's, so contenders of other clients and of the server's Lock and Election services use the same
//! queue. The create revision is the fencing token. It grows from holder to holder, so a resource that rejects lower
//! tokens than it has seen is protected from a holder that was paused and does not know yet that it lost its place.

use std::time::Duration;

use bytes::Bytes;
use meridian_runtime::task;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::keys::Keys;
use crate::kv::{Compare, Delete, Order, Put, Range, SortBy};
use crate::lease::{KeepAlive, Lease};

/// How often a step with an unknown outcome is repeated. All steps are idempotent.
const REPEATS_MAX: usize = 5;

/// The pause before a holder looks at its key again after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const KEY_DELETED: &str = "the key was deleted: its lease ended, or a client deleted it";

/// A contender: a key in the queue and the lease that keeps it there.
#[derive(Debug)]
pub(crate) struct Contender {
    client: Client,
    operation: &'static str,
    prefix: Vec<u8>,
    key: Bytes,
    create_revision: i64,
    keep_alive: KeepAlive,
    /// Whether the lease was created for this contender and is revoked with it.
    owns_lease: bool,
    /// Whether the key may still be in the queue.
    may_be_queued: bool,
    /// Cancelled when the key of a holder is deleted.
    deleted: CancellationToken,
    /// Ends the task that notices this.
    watching: Option<DropGuard>,
}

impl Contender {
    /// Adds a key with `value` to the queue `name` and keeps its lease alive.
    pub(crate) async fn join(
        client: &Client,
        operation: &'static str,
        name: &[u8],
        value: &[u8],
        lease: &Lease,
        owns_lease: bool,
    ) -> Result<Self> {
        let keep_alive = lease.keep_alive();
        let prefix = [name, b"/"].concat();
        let lease = lease.id();
        let mut key = prefix.clone();
        key.extend_from_slice(format!("{lease:x}").as_bytes());
        let mut contender = Self {
            client: client.clone(),
            operation,
            prefix,
            key: key.clone().into(),
            create_revision: 0,
            keep_alive,
            owns_lease,
            may_be_queued: true,
            deleted: CancellationToken::new(),
            watching: None,
        };
        let mut repeats = 0;
        let answer = loop {
            let attempt = client
                .txn()
                .when(Compare::missing(key.clone()))
                .then(Put::new(key.clone(), value).lease(lease))
                .otherwise(Range::of(key.clone()));
            match attempt.await {
                Ok(answer) => break answer,
                // Repeating is safe because the key is the same.
                Err(error) if error.outcome_unknown() && repeats < REPEATS_MAX => repeats += 1,
                Err(error) => return Err(error),
            }
        };
        let own = answer.range(0).and_then(|found| found.kvs.first());
        contender.create_revision = match (answer.succeeded, own) {
            (true, _) => answer.revision,
            (false, Some(own)) => own.create_revision,
            (false, None) => return Err(contender.lost("the key was deleted while it was created")),
        };
        Ok(contender)
    }

    /// Returns the key just before this contender and the revision of the read, or `None` if this contender is the
    /// first.
    async fn predecessor(&self) -> Result<Option<(Bytes, i64)>> {
        let before = Range::of(Keys::prefix(self.prefix.clone()))
            .create_revisions(0, self.create_revision - 1)
            .sort(SortBy::CreateRevision, Order::Descending)
            .limit(1)
            .keys_only();
        let own = Range::of(Vec::from(self.key.clone())).keys_only();
        let answer = self.client.txn().then(before).then(own).await?;
        let own = answer.range(1).and_then(|found| found.kvs.first());
        if own.is_none_or(|own| own.create_revision != self.create_revision) {
            return Err(self.lost(KEY_DELETED));
        }
        let before = answer.range(0).and_then(|found| found.kvs.first());
        Ok(before.map(|before| (before.key.clone(), answer.revision)))
    }

    /// Whether this contender is the first in the queue.
    pub(crate) async fn is_first(&self) -> Result<bool> {
        Ok(self.predecessor().await?.is_none())
    }

    /// Waits until this contender is the first in the queue. Fails if its lease is lost.
    pub(crate) async fn wait(&self) -> Result<()> {
        let first = async {
            loop {
                let Some((key, seen_at)) = self.predecessor().await? else {
                    return Ok(());
                };
                let mut watch =
                    self.client.watch(Vec::from(key)).start_revision(seen_at + 1).no_put().await?;
                match watch.next_event().await {
                    // The key was deleted, or the history was compacted: check again.
                    Some(Ok(_)) | None => {}
                    Some(Err(error)) if matches!(error.kind(), Kind::Compacted { .. }) => {}
                    Some(Err(error)) => return Err(error),
                }
            }
        };
        tokio::select! {
            outcome = first => outcome,
            lost = self.keep_alive.lost() => Err(lost),
        }
    }

    /// Begins to watch the key of a contender that is the first. If somebody deletes it, the next
    /// contender takes over although the lease still runs.
    pub(crate) fn hold(&mut self) {
        let stop = CancellationToken::new();
        let deletion = deletion(self.client.clone(), self.key.to_vec(), self.create_revision);
        let (stopped, deleted) = (stop.clone(), self.deleted.clone());
        task::spawn(async move {
            if stopped.run_until_cancelled(deletion).await == Some(true) {
                deleted.cancel();
            }
        });
        self.watching = Some(stop.drop_guard());
    }

    /// Why a holder has lost its place, if it knows that it has.
    pub(crate) fn loss(&self) -> Option<Error> {
        let deleted = || self.deleted.is_cancelled().then(|| self.lost(KEY_DELETED));
        self.keep_alive.is_lost().or_else(deleted)
    }

    /// Waits until a holder loses its place. Cancel-safe.
    pub(crate) async fn wait_for_loss(&self) -> Error {
        tokio::select! {
            biased;
            lost = self.keep_alive.lost() => lost,
            () = self.deleted.cancelled() => self.lost(KEY_DELETED),
        }
    }

    /// Leaves the queue. Idempotent.
    pub(crate) async fn leave(&mut self) -> Result<()> {
        let mut repeats = 0;
        loop {
            let attempt =
                self.client.txn().when(self.queued()).then(Delete::of(Vec::from(self.key.clone())));
            match attempt.await {
                Ok(_) => break,
                Err(error) if error.outcome_unknown() && repeats < REPEATS_MAX => repeats += 1,
                Err(error) => return Err(error),
            }
        }
        self.may_be_queued = false;
        if self.owns_lease {
            // The key is deleted already. If revoking fails, the lease expires.
            let _ = self.keep_alive.lease().revoke().await;
        }
        Ok(())
    }

    /// The condition that this contender is still in the queue.
    pub(crate) fn queued(&self) -> Compare {
        Compare::create_revision(Vec::from(self.key.clone())).equals(self.create_revision)
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn key(&self) -> &Bytes {
        &self.key
    }

    pub(crate) fn token(&self) -> i64 {
        self.create_revision
    }

    pub(crate) fn keep_alive(&self) -> &KeepAlive {
        &self.keep_alive
    }

    pub(crate) fn lost(&self, reason: &str) -> Error {
        Error::lost(self.operation, reason)
    }
}

/// Waits until the key that was created at a revision is deleted. Returns false if the caller may
/// not watch it, which released programs did not need: then only the lease reports a loss.
async fn deletion(client: Client, key: Vec<u8>, create_revision: i64) -> bool {
    let check_and_wait = || async {
        let found = client.range(Keys::one(key.clone())).keys_only().await?;
        let is_there = found.kvs.iter().any(|kv| kv.create_revision == create_revision);
        if !is_there && found.revision >= create_revision {
            return Ok(true);
        }

        let mut watch =
            client.watch(key.clone()).start_revision(found.revision + 1).no_put().await?;
        Ok::<_, Error>(watch.next_event().await.transpose()?.is_some())
    };
    loop {
        match check_and_wait().await {
            Ok(true) => return true,
            Err(error) if *error.kind() == Kind::Denied => return false,
            Ok(false) | Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}

impl Drop for Contender {
    /// Deletes the key in the background, so that others need not wait until the lease expires.
    fn drop(&mut self) {
        let runtime = tokio::runtime::Handle::try_current();
        if let (true, Ok(runtime)) = (self.may_be_queued, runtime) {
            let lease = self.keep_alive.lease().clone();
            let key = Vec::from(self.key.clone());
            let owns_lease = self.owns_lease;
            let exists = match self.create_revision {
                0 => Compare::lease(key.clone()).equals(lease.id()),
                _ => self.queued(),
            };
            let client = self.client.clone();
            runtime.spawn(async move {
                // If this fails, the lease expires.
                let _ = if owns_lease {
                    lease.revoke().await.map(drop)
                } else {
                    client.txn().when(exists).then(Delete::of(key)).await.map(drop)
                };
            });
        }
    }
}
