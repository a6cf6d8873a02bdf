//! Reading and changing keys, transactions and compaction.
//!
//! Each method returns a builder. Await it to send the request:
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::{Compare, Keys, Put};
//!
//! client.put("a/1", "one").await?;
//! let one = client.get("a/1").await?;
//! let folder = client.range(Keys::prefix("a/")).limit(10).await?;
//! let swapped = client
//!     .txn()
//!     .when(Compare::value("a/1").equals("one"))
//!     .then(Put::new("a/1", "uno"))
//!     .await?;
//! # Ok(()) }
//! ```
//!
//! `Put::new`, `Range::of` and `Delete::of` create the same builders without a client, as operations of a transaction.

mod delete;
mod pages;
mod put;
mod range;
mod swap;
mod txn;
pub mod versions;

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_api::etcdserverpb::kv_methods;
use meridian_api::{etcdserverpb as wire, mvccpb};
use meridian_core::kv::KeyValue;

pub use delete::{Delete, DeleteResult};
pub use pages::Pages;
pub use put::{Put, PutResult};
pub use range::{Get, Order, Range, RangeResult, SortBy};
pub use swap::Swap;
pub use txn::{Compare, CompareNumber, CompareValue, Op, OpAnswer, Txn, TxnAnswer};

use crate::connect::{Call, Client};
use crate::error::{Error, Result};
use crate::keys::Keys;

impl Client {
    /// Reads one key.
    pub fn get(&self, key: impl Into<Vec<u8>>) -> Get {
        Get::new(Range::bound(&Keys::one(key), self.clone()))
    }

    /// Reads a range of keys.
    pub fn range(&self, keys: impl Into<Keys>) -> Range<Client> {
        Range::bound(&keys.into(), self.clone())
    }

    /// Reads a range of any size in pages, all at the same revision.
    pub fn pages(&self, keys: impl Into<Keys>) -> Pages {
        Pages::new(self.clone(), keys.into())
    }

    /// Writes a key.
    pub fn put(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Put<Client> {
        Put::bound(key.into().into(), Bytes::from(value.into()), self.clone())
    }

    /// Deletes keys.
    pub fn delete(&self, keys: impl Into<Keys>) -> Delete<Client> {
        Delete::bound(&keys.into(), self.clone())
    }

    /// Deletes all keys with a prefix. Unlike [`Keys::prefix`], it does not take an empty one for all keys.
    pub async fn delete_prefix(&self, prefix: impl Into<Vec<u8>>) -> Result<DeleteResult> {
        let prefix: Vec<u8> = prefix.into();
        if prefix.is_empty() {
            return Err(Error::misuse(
                "delete",
                "the prefix is empty; `Keys::all` selects all keys",
            ));
        }
        self.delete(Keys::prefix(prefix)).await
    }

    /// Begins a transaction.
    pub fn txn(&self) -> Txn<Client> {
        Txn::bound(self.clone())
    }

    /// Compacts the history: removes all versions that were replaced or deleted before `revision`.
    pub fn compact(&self, revision: i64) -> Compact {
        Compact {
            request: wire::CompactionRequest { revision, physical: false },
            client: self.clone(),
        }
    }
}

/// A compaction. Await it to send it. Returns the current revision of the store.
#[derive(Debug)]
#[must_use = "a compaction is sent by awaiting it"]
pub struct Compact {
    request: wire::CompactionRequest,
    client: Client,
}

impl Compact {
    /// Waits until the storage space is released.
    pub fn physical(mut self) -> Self {
        self.request.physical = true;
        self
    }
}

impl IntoFuture for Compact {
    type Output = Result<i64>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let call = if self.request.physical { Call::patient_write } else { Call::write };
            let answer =
                self.client.call(call("compact"), self.request, kv_methods::COMPACT).await?;
            Ok(revision_of(answer.header.as_ref()))
        })
    }
}

/// The revision of a response header. Zero if there is none.
pub(crate) fn revision_of(header: Option<&wire::ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

/// Converts a key-value pair from the wire format.
pub(crate) fn key_value(kv: mvccpb::KeyValue) -> KeyValue {
    KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: kv.lease,
    }
}
