//! The task of a registered key: one loop from the first attempt on.
//!
//! ```text
//!   wait for a lease --> write the key unless it has an owner --> watch it
//!     ^                                                             |
//!     '---- it is absent, the lease was replaced, or a failure -----'
//! ```
//!
//! Without the permission `watch`, the key is checked once in its time to live. Without `read`, it is written for each new lease,
//! and has a lease of its own: revoking that is the only way to remove the key and never that of another process.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_core::kv::KeyValue;
use tokio::sync::watch;

use super::key::{self, Claim, Owner};
use super::leases::RenewedLease;
use super::{Progress, Registry, Wish};
use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::keys::Keys;
use crate::retry::{EndedStreams, requested_pause};
use crate::watch::Event;

/// The shortest time between two checks of a key that cannot be watched.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);

struct KeyTask {
    client: Client,
    registry: Arc<Registry>,
    key: Bytes,
    progress: watch::Sender<Progress>,
    /// The leases on which the key can be. There are several while it moves to another one.
    leases: Vec<Arc<RenewedLease>>,
    /// The lease with which the key was written last. Zero if there is none, or another process has the key.
    written: i64,
    /// The lease of a write that may still be applied. Zero if there is none.
    unsettled: i64,
    /// Whether the log says that another process has the key.
    is_known_as_taken: bool,
}

/// Fulfils the wishes for a key until it is removed.
pub(super) async fn run(
    client: Client,
    key: Bytes,
    mut wishes: watch::Receiver<Wish>,
    progress: watch::Sender<Progress>,
) {
    let registry = client.shared(|_| Registry::default());
    let mut task = KeyTask {
        client,
        registry,
        key,
        progress,
        leases: vec![],
        written: 0,
        unsettled: 0,
        is_known_as_taken: false,
    };
    loop {
        let Wish { number, content, .. } = wishes.borrow_and_update().clone();
        if let Some((value, ttl)) = content {
            tokio::select! {
                () = task.keep(number, &value, ttl) => {}
                // The registry has a sender.
                _ = wishes.changed() => {}
            }
            continue;
        }
        let trouble = task.remove().await.err();
        task.progress.send_replace(Progress { number, owner: None, trouble });
        if task.registry.forget(&task.key, &wishes) {
            return;
        }
    }
}

impl KeyTask {
    /// Keeps the key present. Never returns.
    async fn keep(&mut self, number: u64, value: &Bytes, ttl: Duration) {
        let mut lease = self.registry.leases.shared(&self.client, ttl);
        let (mut is_private, mut failures) = (false, EndedStreams::default());
        loop {
            let generation = self.client.pool().epoch.generation();
            let trouble = match self.write(&lease, value, is_private).await {
                Ok(Written::Unreadable) => {
                    (lease, is_private) = (self.registry.leases.private(&self.client, ttl), true);
                    continue;
                }
                Ok(Written::At { id, owner, revision }) => {
                    failures.note_answer();
                    self.report_owner(number, owner, &lease);
                    tokio::select! {
                        () = self.watch(self.claim(value, id), owner, revision, ttl) => {}
                        () = lease.replaced(id) => {}
                        () = self.client.pool().epoch.changed_since(generation) => {}
                    }
                    None
                }
                Err(error) => Some(error),
            };
            failures.note_end();
            let is_permanent = trouble.as_ref().is_some_and(Error::is_permanent);
            let pause = failures.pause(&self.client.inner().options.retry, is_permanent)
                + requested_pause(trouble.as_ref().and_then(Error::status));
            let next = Progress { number, owner: None, trouble: trouble.clone() };
            let before = self.progress.send_replace(next);
            // `register` returns the first error, and the lease logs its own.
            let is_news = before.number == number && before.trouble.is_none() && lease.id() != 0;
            if let Some(error) = trouble.filter(|_| is_permanent && is_news) {
                tracing::warn!(key = %self.name(), %error, "a registered key cannot be written");
            }
            tokio::time::sleep(pause).await;
        }
    }

    fn name(&self) -> impl std::fmt::Display {
        self.key.escape_ascii()
    }

    fn claim<'c>(&'c self, value: &'c Bytes, lease: i64) -> Claim<'c> {
        let leases = &self.registry.leases;
        Claim { client: &self.client, leases, key: &self.key, value, lease }
    }

    /// Writes the key unless it has an owner. `is_private`: whether no other key has the lease.
    async fn write(
        &mut self,
        lease: &Arc<RenewedLease>,
        value: &Bytes,
        is_private: bool,
    ) -> Result<Written> {
        if !self.leases.iter().any(|known| Arc::ptr_eq(known, lease)) {
            self.leases.push(Arc::clone(lease));
        }
        let id = lease.confirmed().await?;
        // Until the answer, because a new wish cancels the call.
        let unsettled = std::mem::replace(&mut self.unsettled, id);
        let claim = self.claim(value, id);
        let mut written = claim.write().await.map(|(owner, at)| (owner, Some(at)));
        let is_denied = written.as_ref().is_err_and(|error| *error.kind() == Kind::Denied);
        let is_unreadable = is_denied && claim.is_unreadable().await?;
        if is_unreadable && is_private {
            written = claim.overwrite().await.map(|owner| (owner, None));
        }
        if !written.as_ref().is_err_and(Error::outcome_unknown) {
            self.unsettled = unsettled;
        }
        match written {
            Ok((owner, revision)) => {
                self.leases.retain(|known| Arc::ptr_eq(known, lease));
                self.written = if owner == Owner::Other { 0 } else { id };
                Ok(Written::At { id, owner, revision })
            }
            Err(_) if is_unreadable && !is_private => Ok(Written::Unreadable),
            Err(error) if error.code() == Some("LEASE_NOT_FOUND") => {
                lease.abandon(id);
                Err(Error::lost(super::OPERATION, "the lease expired or was revoked"))
            }
            Err(error) => Err(error),
        }
    }

    fn report_owner(&mut self, number: u64, owner: Owner, lease: &RenewedLease) {
        let is_taken = owner == Owner::Other;
        match (std::mem::replace(&mut self.is_known_as_taken, is_taken), is_taken) {
            (false, true) => tracing::warn!(
                key = %self.name(),
                "another process has registered the key; this one writes it when it disappears"
            ),
            (true, false) => tracing::info!(key = %self.name(), "the key is registered now"),
            _ => {}
        }
        let owner = Some((owner, lease.subscribe()));
        self.progress.send_replace(Progress { number, owner, trouble: None });
    }

    /// Waits until the key may have another owner than at `revision`. Without a revision, the key cannot be read.
    async fn watch(&self, claim: Claim<'_>, owner: Owner, revision: Option<i64>, ttl: Duration) {
        let Some(revision) = revision else {
            return std::future::pending().await;
        };
        let opened = self.client.watch(Keys::one(self.key.clone())).start_revision(revision + 1);
        let is_same = |found: &KeyValue| claim.owner_of(found) == Some(owner);
        match opened.await {
            Ok(mut changes) => {
                while let Some(Ok(Event::Put { kv, .. })) = changes.next_event().await
                    && is_same(&kv)
                {}
            }
            // The permission is missing, or the tenant has too many watches.
            Err(error) if error.is_permanent() || *error.kind() == Kind::Busy => loop {
                tokio::time::sleep(ttl.max(CHECK_INTERVAL_MIN)).await;
                let found = self.client.get(self.key.clone()).await;
                if !found.is_ok_and(|found| found.as_ref().is_some_and(is_same)) {
                    return;
                }
            },
            Err(_) => {}
        }
    }

    /// Removes the key if it is that of this program. After an error, its lease is not renewed any more.
    async fn remove(&mut self) -> Result<()> {
        let mut result = Ok(());
        for lease in std::mem::take(&mut self.leases) {
            let id = lease.id();
            if id == 0 {
                continue;
            }
            let others = Arc::downgrade(&lease);
            let is_last = Arc::into_inner(lease).is_some();
            let removed = if is_last {
                self.revoke(id).await
            } else if [self.written, self.unsettled].contains(&id) {
                key::delete(&self.client, &self.key, id).await
            } else {
                continue;
            };
            // Other keys would keep this one alive.
            if let Some(lease) = others.upgrade()
                && (removed.is_err() || self.unsettled == id)
            {
                lease.abandon(id);
            }
            result = result.and(removed);
        }
        (self.written, self.is_known_as_taken) = (0, false);
        result
    }

    async fn revoke(&self, lease: i64) -> Result<()> {
        match self.client.lease(lease).revoke().await {
            Err(error) if *error.kind() != Kind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

/// The result of an attempt to write a key.
enum Written {
    /// The key has this owner, while the program has the lease `id`. The revision is unknown for a key that cannot be read.
    At { id: i64, owner: Owner, revision: Option<i64> },
    /// The key needs a lease of its own.
    Unreadable,
}
