//! Registrations: a key that exists as long as this program runs, for service discovery.
//!
//! ```text
//!   grant a lease --> write the key --> renew the lease --closed--> revoke it
//!     ^                                   |
//!     '------------- it is lost ----------'
//! ```

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::lease::Lease;
use crate::retry::{EndedStreams, requested_pause};

/// Keeps a key present. Dropping it removes the key in the background; [`Registration::close`] waits for that.
#[derive(Debug)]
#[must_use = "the key is removed when the registration is dropped"]
pub struct Registration {
    task: JoinHandle<Result<()>>,
    stop: DropGuard,
}

/// What a registration writes.
struct Entry {
    client: Client,
    key: Vec<u8>,
    value: Vec<u8>,
    ttl: Duration,
}

impl Client {
    /// Writes a key with a lease that renews itself. If the lease is lost, for example in an outage, the key is written again with a
    /// new one. If the program dies, the key disappears after `ttl`.
    pub async fn register(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        ttl: Duration,
    ) -> Result<Registration> {
        let entry = Entry { client: self.clone(), key: key.into(), value: value.into(), ttl };
        let mut lease = self.grant(ttl).await?;
        entry.write(&lease).await?;
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            stopped.run_until_cancelled(entry.keep(&mut lease)).await;
            match lease.revoke().await {
                Err(error) if *error.kind() != Kind::NotFound => Err(error),
                _ => Ok(()),
            }
        });
        Ok(Registration { task, stop: stop.drop_guard() })
    }
}

impl Registration {
    /// Removes the key. After an error, it disappears when its lease expires.
    pub async fn close(self) -> Result<()> {
        let Self { task, stop } = self;
        drop(stop);
        task.await.unwrap_or_else(|_| Err(Error::lost("register", "the runtime was shut down")))
    }
}

impl Entry {
    async fn write(&self, lease: &Lease) -> Result<()> {
        self.client.put(self.key.clone(), self.value.clone()).lease(lease.id()).await.map(drop)
    }

    /// Keeps the key present. `lease` is always the latest one, so that it can be revoked at any time. Never returns.
    async fn keep(&self, lease: &mut Lease) {
        loop {
            let renewals = lease.keep_alive();
            let error = renewals.lost().await;
            tracing::warn!(%error, "the lease of a registered key was lost; the key is written again");
            let (mut failures, mut last) = (EndedStreams::default(), error);
            loop {
                failures.note_end();
                let is_permanent = matches!(last.kind(), Kind::Denied | Kind::Unauthenticated);
                let pause = failures.pause(&self.client.inner().options.retry, is_permanent);
                tokio::time::sleep(pause + requested_pause(last.status())).await;
                match self.write_again(lease).await {
                    Ok(()) => break,
                    Err(error) => last = error,
                }
            }
        }
    }

    async fn write_again(&self, lease: &mut Lease) -> Result<()> {
        *lease = self.client.grant(self.ttl).await?;
        self.write(lease).await
    }
}
