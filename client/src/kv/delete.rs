//! Deleting keys.

use futures::future::BoxFuture;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::kv_methods;
use meridian_core::kv::KeyValue;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::keys::Keys;
use crate::kv::{key_value, revision_of};

/// A deletion of keys.
#[derive(Clone, Debug)]
#[must_use = "a delete is sent by awaiting it, or as an operation of a transaction"]
pub struct Delete<C = ()> {
    pub(crate) request: wire::DeleteRangeRequest,
    client: C,
}

impl Delete {
    /// Creates a deletion as an operation of a transaction.
    pub fn of(keys: impl Into<Keys>) -> Self {
        Self::bound(&keys.into(), ())
    }
}

impl<C> Delete<C> {
    pub(crate) fn bound(keys: &Keys, client: C) -> Self {
        let (key, range_end) = keys.to_wire();
        Self { request: wire::DeleteRangeRequest { key, range_end, prev_kv: false }, client }
    }

    /// Returns the deleted versions.
    pub fn prev_kv(mut self) -> Self {
        self.request.prev_kv = true;
        self
    }
}

/// The result of a [`Delete`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteResult {
    /// The revision after the deletion.
    pub revision: i64,
    /// The number of deleted keys.
    pub count: i64,
    /// The deleted versions, if requested.
    pub prev_kvs: Vec<KeyValue>,
}

impl DeleteResult {
    pub(crate) fn from_wire(answer: wire::DeleteRangeResponse) -> Self {
        Self {
            revision: revision_of(answer.header.as_ref()),
            count: answer.deleted,
            prev_kvs: answer.prev_kvs.into_iter().map(key_value).collect(),
        }
    }
}

impl IntoFuture for Delete<Client> {
    type Output = Result<DeleteResult>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let answer =
                self.client.call(Call::write("delete"), self.request, kv_methods::DELETE_RANGE);
            let answer = answer.await?;
            self.client.note_revision(answer.header.as_ref());
            Ok(DeleteResult::from_wire(answer))
        })
    }
}
