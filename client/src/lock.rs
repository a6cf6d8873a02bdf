//! Distributed locks with fencing tokens.
//!
//! A holder can lose a lock while it is paused. [`Lock::lost`] reports the loss, and each holder has a fencing token
//! that is greater than those of all earlier holders. A protected resource should reject tokens that are lower than the
//! highest one it has seen. For keys of the same store, add [`Lock::held`] to each transaction.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::Put;
//! let lock = client.lock("jobs/nightly").acquire().await?;
//! let done = client.txn().when(lock.held()).then(Put::new("jobs/last", "tonight")).await?;
//! assert!(done.succeeded);
//! lock.unlock().await?;
//! # Ok(()) }
//! ```

use std::time::Duration;

use bytes::Bytes;

use crate::connect::Client;
use crate::contender::Contender;
use crate::error::{Error, Result};
use crate::kv::Compare;
use crate::lease::Lease;

impl Client {
    /// Prepares to acquire the lock `name`. Sends nothing.
    pub fn lock(&self, name: impl Into<Vec<u8>>) -> LockBuilder {
        LockBuilder {
            client: self.clone(),
            name: name.into(),
            ttl: Duration::from_secs(10),
            lease: None,
        }
    }
}

/// A lock that is not acquired yet.
#[derive(Clone, Debug)]
#[must_use = "a lock is taken with `acquire` or `try_acquire`"]
pub struct LockBuilder {
    client: Client,
    name: Vec<u8>,
    ttl: Duration,
    lease: Option<Lease>,
}

impl LockBuilder {
    /// How long the lock remains held if the holder stops responding. The default is 10 s.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Uses an existing lease instead of a new one. The same name and lease identify the same lock.
    pub fn lease(mut self, lease: Lease) -> Self {
        self.lease = Some(lease);
        self
    }

    async fn join(&self) -> Result<Lock> {
        let owned = self.lease.is_none();
        let lease = match &self.lease {
            Some(lease) => lease.clone(),
            None => self.client.grant(self.ttl).await?,
        };
        let contender =
            Contender::join(&self.client, "lock", &self.name, b"", &lease, owned).await?;
        Ok(Lock { contender })
    }

    /// Waits for the lock. Waiting clients acquire it in the order of their requests. Dropping the future leaves the
    /// queue.
    pub async fn acquire(self) -> Result<Lock> {
        let mut lock = self.join().await?;
        lock.contender.wait().await?;
        lock.contender.hold();
        Ok(lock)
    }

    /// Acquires the lock if it is free. Otherwise returns `None`.
    pub async fn try_acquire(self) -> Result<Option<Lock>> {
        let mut lock = self.join().await?;
        if lock.contender.is_first().await? {
            lock.contender.hold();
            return Ok(Some(lock));
        }
        lock.unlock().await?;
        Ok(None)
    }
}

/// A lock that is held. Dropping it releases the lock in the background; [`Lock::unlock`] reports errors.
#[derive(Debug)]
pub struct Lock {
    contender: Contender,
}

impl Lock {
    /// The key of this holder.
    pub fn key(&self) -> &Bytes {
        self.contender.key()
    }

    /// The fencing token: greater than the tokens of all earlier holders of this lock.
    pub fn token(&self) -> i64 {
        self.contender.token()
    }

    /// The condition that the lock is still held, for transactions on the same store.
    pub fn held(&self) -> Compare {
        self.contender.queued()
    }

    /// Returns why the lock was lost, or `None` if it is held as far as this program knows.
    pub fn is_lost(&self) -> Option<Error> {
        self.contender.loss()
    }

    /// Waits until the lock is lost, because its lease is lost or its key is deleted, and returns the reason. Cancel-safe.
    pub async fn lost(&self) -> Error {
        self.contender.wait_for_loss().await
    }

    /// Releases the lock.
    pub async fn unlock(mut self) -> Result<()> {
        self.contender.leave().await
    }
}
