//! Reading keys.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::kv_methods;
use meridian_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use meridian_core::kv::KeyValue;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::keys::Keys;
use crate::kv::{key_value, revision_of};

/// A read of a key range. Linearizable by default.
#[derive(Clone, Debug)]
#[must_use = "a range is sent by awaiting it, or as an operation of a transaction"]
pub struct Range<C = ()> {
    pub(crate) request: wire::RangeRequest,
    staleness_max: Option<Duration>,
    page_bytes: Option<usize>,
    client: C,
}

/// Sort order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Lowest first.
    Ascending,
    /// Highest first.
    Descending,
}

/// The sort criterion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SortBy {
    /// The key.
    Key,
    /// The number of writes since the key was created.
    Version,
    /// The revision at which the key was created.
    CreateRevision,
    /// The revision of the last write.
    ModRevision,
    /// The value.
    Value,
}

impl Range {
    /// Creates a read as an operation of a transaction.
    pub fn of(keys: impl Into<Keys>) -> Self {
        Self::bound(&keys.into(), ())
    }
}

impl<C> Range<C> {
    pub(crate) fn bound(keys: &Keys, client: C) -> Self {
        let (key, range_end) = keys.to_wire();
        Self {
            request: wire::RangeRequest { key, range_end, ..Default::default() },
            staleness_max: None,
            page_bytes: None,
            client,
        }
    }

    /// Reads at an earlier revision. Zero selects the current one.
    pub fn revision(mut self, revision: i64) -> Self {
        self.request.revision = revision;
        self
    }

    /// Returns at most `limit` keys. Zero means no limit.
    pub fn limit(mut self, limit: i64) -> Self {
        self.request.limit = limit;
        self
    }

    /// Sorts the result, before the limit applies.
    pub fn sort(mut self, by: SortBy, order: Order) -> Self {
        let target = match by {
            SortBy::Key => SortTarget::Key,
            SortBy::Version => SortTarget::Version,
            SortBy::CreateRevision => SortTarget::Create,
            SortBy::ModRevision => SortTarget::Mod,
            SortBy::Value => SortTarget::Value,
        };
        let order = match order {
            Order::Ascending => SortOrder::Ascend,
            Order::Descending => SortOrder::Descend,
        };
        self.request.sort_target = target.into();
        self.request.sort_order = order.into();
        self
    }

    /// Returns keys without values.
    pub fn keys_only(mut self) -> Self {
        self.request.keys_only = true;
        self
    }

    /// Returns only the number of keys.
    pub fn count_only(mut self) -> Self {
        self.request.count_only = true;
        self
    }

    /// Reads the local state of the member. It may be slightly outdated, but is available without a leader.
    pub fn serializable(mut self) -> Self {
        self.request.serializable = true;
        self
    }

    /// Like [`Range::serializable`], but the result may lack only writes of the last `age`. If the member does not know
    /// whether it has all earlier ones, it asks the leader. Members of older versions and of etcd always do. Has no effect in
    /// a transaction.
    pub fn max_staleness(mut self, age: Duration) -> Self {
        self.staleness_max = Some(age);
        self
    }

    /// Returns only keys whose last write was between these revisions, both inclusive. Zero means no limit.
    pub fn mod_revisions(mut self, lowest: i64, highest: i64) -> Self {
        self.request.min_mod_revision = lowest;
        self.request.max_mod_revision = highest;
        self
    }

    /// Returns only keys that were created between these revisions, both inclusive. Zero means no limit.
    pub fn create_revisions(mut self, lowest: i64, highest: i64) -> Self {
        self.request.min_create_revision = lowest;
        self.request.max_create_revision = highest;
        self
    }
}

/// The result of a [`Range`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeResult {
    /// The current revision of the store at the time of the read, even if an earlier revision was read.
    pub revision: i64,
    /// The keys with their values, up to the limit.
    pub kvs: Vec<KeyValue>,
    /// Whether there are more keys than the limit.
    pub more: bool,
    /// The number of keys in the range, regardless of the limit.
    pub count: i64,
}

impl RangeResult {
    pub(crate) fn from_wire(answer: wire::RangeResponse) -> Self {
        Self {
            revision: revision_of(answer.header.as_ref()),
            kvs: answer.kvs.into_iter().map(key_value).collect(),
            more: answer.more,
            count: answer.count,
        }
    }
}

impl Range<Client> {
    /// Lets the member end the result at this size of its keys and values, and set `more`.
    pub(super) fn page_bytes(mut self, bytes: usize) -> Self {
        self.page_bytes = Some(bytes);
        self
    }

    /// Sends the read. Also returns the maximum age of the data: every write that was acknowledged longer ago is included.
    /// `None` if the read was linearizable, or if the member does not know the age.
    pub async fn with_staleness(self) -> Result<(RangeResult, Option<Duration>)> {
        let Self { mut request, staleness_max, page_bytes, client } = self;
        let is_local = request.serializable || staleness_max.is_some();
        // Members that do not know the maximum staleness then answer with current data.
        request.serializable &= staleness_max.is_none();
        let call = Call::hedged_read("range").page_bytes(page_bytes).staleness_max(staleness_max);
        let answer = client.call_encoded(&call, kv_methods::RANGE.encode(request.clone())).await?;
        let staleness = answer.staleness;
        let answer = answer.decode(&call, &kv_methods::RANGE)?;
        let is_old = client.note_revision(answer.header.as_ref());
        if !is_old || !is_local {
            return Ok((RangeResult::from_wire(answer), staleness));
        }
        // The client has already seen a newer state at another member. This member catches up before it answers.
        let request = wire::RangeRequest { serializable: false, ..request };
        let newer = client.call(call.staleness_max(None), request, kv_methods::RANGE).await?;
        Ok((RangeResult::from_wire(newer), None))
    }
}

impl IntoFuture for Range<Client> {
    type Output = Result<RangeResult>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.with_staleness().await?.0) })
    }
}

/// A read of one key.
#[derive(Clone, Debug)]
#[must_use = "a get is sent by awaiting it"]
pub struct Get(Range<Client>);

impl Get {
    pub(crate) fn new(range: Range<Client>) -> Self {
        Self(range)
    }

    /// Reads at an earlier revision. Zero selects the current one.
    pub fn revision(self, revision: i64) -> Self {
        Self(self.0.revision(revision))
    }

    /// Reads the local state of the member. It may be slightly outdated, but is available without a leader.
    pub fn serializable(self) -> Self {
        Self(self.0.serializable())
    }

    /// Like [`Get::serializable`], but the result may lack only writes of the last `age`: see [`Range::max_staleness`].
    pub fn max_staleness(self, age: Duration) -> Self {
        Self(self.0.max_staleness(age))
    }
}

impl IntoFuture for Get {
    type Output = Result<Option<KeyValue>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.0.await?.kvs.pop()) })
    }
}
