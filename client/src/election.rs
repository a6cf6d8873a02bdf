//! Leader elections: one leader at a time among several candidates, with a value that all clients can read.

use std::time::Duration;

use bytes::Bytes;
use meridian_core::kv::KeyValue;

use crate::connect::Client;
use crate::contender::Contender;
use crate::error::{Error, Kind, Result};
use crate::keys::Keys;
use crate::kv::{Compare, Order, Put, SortBy};
use crate::lease::Lease;
use crate::watch::Watch;

impl Client {
    /// Returns a handle for the election `name`. Sends nothing.
    pub fn election(&self, name: impl Into<Vec<u8>>) -> Election {
        Election {
            client: self.clone(),
            name: name.into(),
            ttl: Duration::from_secs(10),
            lease: None,
        }
    }
}

/// An election. Candidates campaign, one of them leads, and any client can observe.
#[derive(Clone, Debug)]
pub struct Election {
    client: Client,
    name: Vec<u8>,
    ttl: Duration,
    lease: Option<Lease>,
}

impl Election {
    /// How long a leadership lasts if the leader stops responding. The default is 10 s.
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Campaigns with an existing lease instead of a new one. The same lease identifies the same candidate.
    #[must_use]
    pub fn lease(mut self, lease: Lease) -> Self {
        self.lease = Some(lease);
        self
    }

    /// Waits until this candidate is elected. Candidates lead in the order of their requests. Dropping the future
    /// withdraws the candidacy.
    pub async fn campaign(&self, value: impl AsRef<[u8]>) -> Result<Leadership> {
        let lease = match &self.lease {
            Some(lease) => lease.clone(),
            None => self.client.grant(self.ttl).await?,
        };
        let (value, owned) = (value.as_ref(), self.lease.is_none());
        let mut contender =
            Contender::join(&self.client, "elect", &self.name, value, &lease, owned).await?;
        contender.wait().await?;
        contender.hold();
        Ok(Leadership { contender })
    }

    /// Returns the current leader: its key and value.
    pub async fn leader(&self) -> Result<Option<KeyValue>> {
        Ok(self.read().await?.0)
    }

    /// Observes the election: first the current leader, then all changes. Changes in quick succession may be combined.
    pub fn observe(&self) -> Observe {
        Observe { election: self.clone(), watch: None, last: None, is_behind: false }
    }

    fn candidates(&self) -> Keys {
        Keys::prefix([self.name.as_slice(), b"/"].concat())
    }

    /// Returns the leader and the revision of the read.
    async fn read(&self) -> Result<(Option<KeyValue>, i64)> {
        let mut candidates = self
            .client
            .range(self.candidates())
            .sort(SortBy::CreateRevision, Order::Ascending)
            .limit(1)
            .await?;
        Ok((candidates.kvs.pop(), candidates.revision))
    }
}

/// A leadership that is held. Dropping it resigns in the background.
#[derive(Debug)]
pub struct Leadership {
    contender: Contender,
}

impl Leadership {
    /// The key of this leader.
    pub fn key(&self) -> &Bytes {
        self.contender.key()
    }

    /// The fencing token: greater than the tokens of all earlier leaders of this election.
    pub fn token(&self) -> i64 {
        self.contender.token()
    }

    /// The condition that this leader still leads, for transactions on the same store.
    pub fn held(&self) -> Compare {
        self.contender.queued()
    }

    /// Announces a new value and returns the revision of the write. Fails with [`Kind::Lost`] if the leadership is
    /// lost.
    pub async fn proclaim(&self, value: impl Into<Vec<u8>>) -> Result<i64> {
        let key = Vec::from(self.contender.key().clone());
        let lease = self.contender.keep_alive().lease().id();
        let put = Put::new(key, value).lease(lease);
        let answer = self.contender.client().txn().when(self.held()).then(put).await?;
        if !answer.succeeded {
            return Err(self.contender.lost("the key of this leader no longer exists"));
        }
        Ok(answer.revision)
    }

    /// Returns why the leadership was lost, or `None` if it is held as far as this program knows.
    pub fn is_lost(&self) -> Option<Error> {
        self.contender.loss()
    }

    /// Waits until the leadership is lost, because its lease is lost or its key is deleted, and returns the reason. Cancel-safe.
    pub async fn lost(&self) -> Error {
        self.contender.wait_for_loss().await
    }

    /// Resigns.
    pub async fn resign(mut self) -> Result<()> {
        self.contender.leave().await
    }
}

/// Observes an election.
#[derive(Debug)]
pub struct Observe {
    election: Election,
    watch: Option<Watch>,
    /// Key and modification revision of the last returned leader.
    last: Option<(Bytes, i64)>,
    /// Whether something has changed since the last successful read.
    is_behind: bool,
}

impl Observe {
    /// Returns the next leader or the next value of the current leader. Waits while there is no leader.
    pub async fn next(&mut self) -> Result<KeyValue> {
        loop {
            if !self.is_behind
                && let Some(watch) = &mut self.watch
            {
                match watch.next_event().await {
                    Some(Ok(_)) => {}
                    // The history was compacted: continue with the current state.
                    Some(Err(error)) if matches!(error.kind(), Kind::Compacted { .. }) => {
                        self.watch = None;
                    }
                    Some(Err(error)) => return Err(error),
                    None => self.watch = None,
                }
            }
            // If this call ends before the state is read, the next one must not wait for another change.
            self.is_behind = true;
            let (leader, revision) = self.election.read().await?;
            if self.watch.is_none() {
                let watch = self.election.client.watch(self.election.candidates());
                self.watch = Some(watch.start_revision(revision + 1).await?);
            }
            self.is_behind = false;
            let Some(leader) = leader else { continue };
            let current = Some((leader.key.clone(), leader.mod_revision));
            if self.last != current {
                self.last = current;
                return Ok(leader);
            }
        }
    }
}
