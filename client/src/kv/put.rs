//! Writing one key.

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::kv_methods;
use meridian_core::kv::KeyValue;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::kv::{key_value, revision_of};

/// A write of one key.
#[derive(Clone, Debug)]
#[must_use = "a put is sent by awaiting it, or as an operation of a transaction"]
pub struct Put<C = ()> {
    pub(crate) request: wire::PutRequest,
    client: C,
}

impl Put {
    /// Creates a write as an operation of a transaction.
    pub fn new(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self::bound(key.into().into(), value.into().into(), ())
    }
}

impl<C> Put<C> {
    pub(crate) fn bound(key: Bytes, value: Bytes, client: C) -> Self {
        Self { request: wire::PutRequest { key, value, ..Default::default() }, client }
    }

    /// Attaches the key to a lease. The key is deleted when the lease ends. Zero means no lease.
    pub fn lease(mut self, lease: i64) -> Self {
        self.request.lease = lease;
        self
    }

    /// Returns the previous version of the key.
    pub fn prev_kv(mut self) -> Self {
        self.request.prev_kv = true;
        self
    }

    /// Keeps the current value. The given value must be empty, and the key must exist.
    pub fn ignore_value(mut self) -> Self {
        self.request.ignore_value = true;
        self
    }

    /// Keeps the current lease. The key must exist.
    pub fn ignore_lease(mut self) -> Self {
        self.request.ignore_lease = true;
        self
    }
}

/// The result of a [`Put`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutResult {
    /// The revision of the write.
    pub revision: i64,
    /// The previous version, if requested and if the key existed.
    pub prev_kv: Option<KeyValue>,
}

impl PutResult {
    pub(crate) fn from_wire(answer: wire::PutResponse) -> Self {
        Self {
            revision: revision_of(answer.header.as_ref()),
            prev_kv: answer.prev_kv.map(key_value),
        }
    }
}

impl IntoFuture for Put<Client> {
    type Output = Result<PutResult>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let answer = self.client.call(Call::write("put"), self.request, kv_methods::PUT);
            let answer = answer.await?;
            self.client.note_revision(answer.header.as_ref());
            Ok(PutResult::from_wire(answer))
        })
    }
}
