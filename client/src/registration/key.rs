//! The requests about a registered key. Each write has a condition, so that it never changes the key of another process.

use bytes::Bytes;
use meridian_core::kv::KeyValue;

use super::leases::Leases;
use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::keys::Keys;
use crate::kv::{Compare, Delete, Put, Range};

/// Who has a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    This { lease: i64 },
    Other,
}

/// A key as this program wants it.
pub(super) struct Claim<'c> {
    pub(super) client: &'c Client,
    pub(super) leases: &'c Leases,
    pub(super) key: &'c Bytes,
    pub(super) value: &'c Bytes,
    pub(super) lease: i64,
}

impl Claim<'_> {
    /// The owner of a version of the key. `None` if the key has to be written.
    pub(super) fn owner_of(&self, found: &KeyValue) -> Option<Owner> {
        if found.lease == self.lease && found.value == *self.value {
            return Some(Owner::This { lease: self.lease });
        }
        (found.lease != 0 && !self.leases.is_own(found.lease)).then_some(Owner::Other)
    }

    /// Writes the key unless it has an owner. Returns the owner at a revision.
    pub(super) async fn write(&self) -> Result<(Owner, i64)> {
        let key = || Keys::one(self.key.clone());
        // Zero is the lease of an absent key, too. The second attempt is for a key of this client with another lease or value.
        let mut expected = 0;
        for _ in 0..2 {
            let put = Put::new(self.key.clone(), self.value.clone()).lease(self.lease);
            let txn = self.client.txn().when(Compare::lease(key()).equals(expected));
            let answer = txn.then(put).otherwise(Range::of(key())).await?;
            if answer.succeeded {
                return Ok((Owner::This { lease: self.lease }, answer.revision));
            }
            let found = answer.range(0).and_then(|found| found.kvs.first());
            if let Some(owner) = found.and_then(|found| self.owner_of(found)) {
                return Ok((owner, answer.revision));
            }
            expected = found.map_or(0, |found| found.lease);
        }
        Err(Error::of(Kind::Busy, super::OPERATION, "the key changed while it was written"))
    }

    /// Whether the permission to read the key is missing, which conditions need.
    pub(super) async fn is_unreadable(&self) -> Result<bool> {
        match self.client.get(self.key.clone()).await {
            Err(error) if *error.kind() == Kind::Denied => Ok(true),
            found => found.map(|_| false),
        }
    }

    /// Writes the key whoever has it, for a program that may not read it.
    pub(super) async fn overwrite(&self) -> Result<Owner> {
        self.client.put(self.key.clone(), self.value.clone()).lease(self.lease).await?;
        Ok(Owner::This { lease: self.lease })
    }
}

/// Deletes a key if it has this lease.
pub(super) async fn delete(client: &Client, key: &Bytes, lease: i64) -> Result<()> {
    let key = || Keys::one(key.clone());
    client.txn().when(Compare::lease(key()).equals(lease)).then(Delete::of(key())).await.map(drop)
}
