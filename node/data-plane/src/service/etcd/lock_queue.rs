//! The shared implementation of locks and elections: a queue of keys below a name.
//!
//! ```text
//!   <name>/<lease, hexadecimal>     created at revision r
//!
//!   r7  r9  r12  r15        the key with the lowest create_revision holds the lock, or is the leader
//!   ^first    ^waits for the deletion of the key directly before it
//! ```
//!
//! Calls wait on the watch hub of the tenant, without polling. If a waiting call is dropped, for example because the
//! client disconnected, its key is removed from the queue ([`EntryGuard`]).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_member::authn::Requester;
use meridian_member::context::grpc_timeout;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_raft::Unavailable;
use meridian_storage::store::Tenant;
use meridian_storage::watch::Filters;
use meridian_store::access::Action;
use meridian_store::intent::Intent;
use meridian_store::key::{KeyRange, Space};
use meridian_store::kv::{Delete, KeyValue, LeaseId, Order, Put, Range, Target};
use meridian_store::query;
use meridian_store::revision::Revision;
use meridian_store::stamp::RequestId;
use meridian_store::txn::{Compare, Op, OpReply, Operand, Txn, TxnReply};
use meridian_store::view::View;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Request;

use crate::service::etcd::lease::random_id;
use crate::service::etcd::notifier::ChangeNotifier;
use crate::service::etcd::watch::Watches;

/// The TTL in seconds of a lease that is created for requests without one, as in etcd. It is not renewed.
const LEASE_TTL_SECONDS: i64 = 60;
/// Timeout for removing a key from the queue.
const REMOVAL: Duration = Duration::from_secs(10);

/// The shared state of locks and elections.
#[derive(Clone)]
pub struct LockQueue {
    /// Executes the requests.
    pub pipeline: Arc<Pipeline>,
    /// Runs the dispatchers of watch hubs.
    pub watches: Watches<Arc<Pipeline>>,
    /// Cancelled when the member stops, which ends all waiting calls.
    pub stop: CancellationToken,
}

/// A call with its caller and deadline.
pub struct QueueCall<'a> {
    lock_queue: &'a LockQueue,
    ctx: RequestContext,
    request_id: Option<RequestId>,
    deadline: Option<Instant>,
}

/// A key in the queue.
pub struct QueueEntry {
    pub key: Bytes,
    /// The revision at which the key was created.
    pub create_revision: Revision,
    /// The existing key, if this call did not create it.
    pub before: Option<KeyValue>,
    /// The revision after the transaction.
    pub revision: Revision,
}

impl LockQueue {
    /// Starts a call.
    pub fn start_call<T>(&self, request: &Request<T>) -> Result<QueueCall<'_>, RequestError> {
        let mut ctx = self.pipeline.context(request)?;
        self.pipeline.authenticate_for_stream(&mut ctx);
        let timeout = request.metadata().as_ref().get("grpc-timeout");
        let timeout = timeout.and_then(|value| grpc_timeout(value.as_bytes()));
        let request_id = ctx.request_id.take();
        let deadline = timeout.map(|timeout| Instant::now() + timeout);
        Ok(QueueCall { lock_queue: self, ctx, request_id, deadline })
    }
}

impl QueueCall<'_> {
    /// The context for one request of the call. Its deadline is the request timeout, or the end of the call if that is
    /// earlier.
    fn step(&self) -> RequestContext {
        let own = Instant::now() + self.lock_queue.pipeline.settings.request_timeout();
        RequestContext {
            deadline: self.deadline.map_or(own, |callers| callers.min(own)),
            callers_deadline: self.deadline,
            ..self.ctx.clone()
        }
    }

    /// Returns the lease of the caller, or creates one if it is zero.
    pub async fn lease(&mut self, lease: LeaseId) -> Result<LeaseId, RequestError> {
        if lease != 0 {
            return Ok(lease);
        }
        // A repeated call gets another lease, so its write is different and must not be deduplicated.
        self.request_id = None;
        let intent = Intent::LeaseGrant {
            id: random_id(),
            ttl_seconds: LEASE_TTL_SECONDS,
            ttl_seconds_min: self.lock_queue.pipeline.settings.lease_ttl_seconds_min(),
        };
        let applied = self.lock_queue.pipeline.write(&self.step(), intent).await?;
        let (id, _): (LeaseId, i64) = applied.reply_as()?;
        Ok(id)
    }

    /// Adds a key for the lease to the queue, unless it exists already.
    pub async fn join(
        &mut self,
        name: &[u8],
        lease: LeaseId,
        value: Bytes,
    ) -> Result<QueueEntry, RequestError> {
        // The position in the queue reveals information about other keys.
        let tenant = self.tenant().await?;
        self.check_read_permission(&tenant, name).await?;
        let key = entry_key(name, lease);
        let put = Put {
            space: Space::RAW,
            key: key.clone(),
            value: Some(value),
            lease: Some(lease),
            prev_kv: false,
        };
        let look = Range::of(Space::RAW, KeyRange::single(key.clone()));
        let txn = Txn {
            compares: vec![created_at(&key, 0)],
            success: vec![Op::Put(put)],
            failure: vec![Op::Range(look)],
        };
        let request_id = self.request_id.take();
        let (reply, revision) = self.write(txn, request_id).await?;
        let before = read_key(reply);
        let create_revision = before.as_ref().map_or(revision, |kv| kv.create_revision);
        Ok(QueueEntry { key, create_revision, before, revision })
    }

    /// Waits until the key is the first of the queue. Returns the revision at which that was confirmed, or `None` if it
    /// did not have to wait. If the call fails or is dropped, the key is removed. If the key disappeared, for example
    /// with its lease, the error is `missing_error`.
    pub async fn wait(
        &self,
        name: &[u8],
        entry: &QueueEntry,
        missing_error: EtcdError,
    ) -> Result<Option<Revision>, RequestError> {
        let tenant = self.tenant().await?;
        let Some(mut before) = previous(&tenant, name, entry.create_revision)? else {
            return Ok(None);
        };
        let guard = EntryGuard::new(self, entry);
        loop {
            let range = KeyRange::single(before.key.clone());
            let filters = Filters { no_put: true, no_delete: false };
            let mut notifier = ChangeNotifier::open(self.lock_queue, &tenant, range, filters);
            loop {
                let current = first(&tenant, &before.key)?;
                if current.is_none_or(|kv| kv.create_revision != before.create_revision) {
                    break;
                }
                self.until(notifier.next_for_caller(&self.ctx.requester)).await??;
                // Ends the wait if the caller's permission or credentials are no longer valid.
                self.check_read_permission(&tenant, name).await?;
            }
            match previous(&tenant, name, entry.create_revision)? {
                Some(next) => before = next,
                None => break,
            }
        }
        // Until this read succeeds the client has no response, so the key must still be removed if it fails.
        let (key, read_at) = self.get(&entry.key).await?;
        guard.keep();
        if key.is_none_or(|kv| kv.create_revision != entry.create_revision) {
            return Err(missing_error.into());
        }
        Ok(Some(read_at))
    }

    /// Checks the permission to read the whole queue.
    async fn check_read_permission(
        &self,
        tenant: &Arc<Tenant>,
        name: &[u8],
    ) -> Result<(), RequestError> {
        let query = query::Range(first_query(name));
        let look = Action::Read(&query);
        let pipeline = &self.lock_queue.pipeline;
        pipeline.permit(&self.step(), tenant, look).await
    }

    /// The caller.
    pub fn requester(&self) -> &Requester {
        &self.ctx.requester
    }

    /// Reads a key linearizably. Also returns the revision of the read.
    async fn get(&self, key: &Bytes) -> Result<(Option<KeyValue>, Revision), RequestError> {
        self.read(Range::of(Space::RAW, KeyRange::single(key.clone()))).await
    }

    /// Reads the first key of the queue linearizably. Also returns the revision of the read.
    pub async fn first(&self, name: &[u8]) -> Result<(Option<KeyValue>, Revision), RequestError> {
        self.read(first_query(name)).await
    }

    /// Changes a key if it was created at `create_revision`, otherwise returns `None`.
    pub async fn change(
        &self,
        key: &Bytes,
        create_revision: Revision,
        op: Op,
    ) -> Result<Option<Revision>, RequestError> {
        let compares = vec![created_at(key, create_revision)];
        let txn = Txn { compares, success: vec![op], failure: vec![] };
        let (reply, revision) = self.write(txn, self.request_id.clone()).await?;
        Ok(reply.succeeded.then_some(revision))
    }

    /// Deletes a key unconditionally.
    pub async fn delete(&self, key: Bytes) -> Result<Revision, RequestError> {
        let range = KeyRange::single(key);
        let delete = Delete { space: Space::RAW, range, prev_kv: false };
        let ctx = RequestContext { request_id: self.request_id.clone(), ..self.step() };
        let receipt = self.lock_queue.pipeline.write(&ctx, Intent::Delete(delete)).await?;
        Ok(receipt.revision)
    }

    pub async fn tenant(&self) -> Result<Arc<Tenant>, RequestError> {
        self.lock_queue.pipeline.tenant(&self.step()).await
    }

    async fn write(
        &self,
        txn: Txn,
        request_id: Option<RequestId>,
    ) -> Result<(TxnReply, Revision), RequestError> {
        let ctx = RequestContext { request_id, ..self.step() };
        let applied = self.lock_queue.pipeline.write(&ctx, Intent::Txn(txn)).await?;
        let revision = applied.revision;
        Ok((applied.reply_as()?, revision))
    }

    async fn read(&self, range: Range) -> Result<(Option<KeyValue>, Revision), RequestError> {
        let ctx = self.step();
        let answer = self
            .lock_queue
            .pipeline
            .read(&ctx, &query::Range(range), Consistency::Linearizable)
            .await?;
        Ok((answer.content.kvs.into_iter().next(), answer.revision))
    }

    /// Waits for a future, but not longer than until the deadline of the call or the stop of the member.
    async fn until<T>(&self, future: impl Future<Output = T>) -> Result<T, RequestError> {
        let too_late = async {
            match self.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            done = future => Ok(done),
            () = too_late => Err(EtcdError::DeadlineExceeded.into()),
            () = self.lock_queue.stop.cancelled() => Err(Unavailable::Stopped.into()),
        }
    }
}

/// Removes the key of a waiting call from the queue when it is dropped.
struct EntryGuard {
    held: Option<(LockQueue, RequestContext, Bytes, Revision)>,
}

impl EntryGuard {
    fn new(call: &QueueCall<'_>, entry: &QueueEntry) -> Self {
        let ctx = call.ctx.without_request_id();
        let lock_queue = call.lock_queue.clone();
        Self { held: Some((lock_queue, ctx, entry.key.clone(), entry.create_revision)) }
    }

    fn keep(mut self) {
        self.held = None;
    }
}

impl Drop for EntryGuard {
    fn drop(&mut self) {
        let Some((lock_queue, mut ctx, key, create_revision)) = self.held.take() else {
            return;
        };
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return;
        };
        ctx.deadline = Instant::now() + REMOVAL;
        ctx.callers_deadline = None;
        ctx.is_urgent = true;
        // Bounded: at most one task per ended call, each with a deadline.
        runtime.spawn(async move {
            let range = KeyRange::single(key.clone());
            let delete = Op::delete(Space::RAW, range);
            let compares = vec![created_at(&key, create_revision)];
            let txn = Txn { compares, success: vec![delete], failure: vec![] };
            if let Err(refusal) = lock_queue.pipeline.write(&ctx, Intent::Txn(txn)).await {
                // The key is then removed with its lease.
                tracing::debug!(
                    code = refusal.code(),
                    "could not remove a key from the queue of a lock or election"
                );
            }
        });
    }
}

/// The key for a lease in the queue of a name.
pub fn entry_key(name: &[u8], lease: LeaseId) -> Bytes {
    let mut key = name.to_vec();
    let sign = if lease < 0 { "-" } else { "" };
    key.extend_from_slice(format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes());
    key.into()
}

/// The range of all keys in the queue of a name.
pub fn queue_range(name: &[u8]) -> KeyRange {
    let mut prefix = name.to_vec();
    prefix.push(b'/');
    KeyRange::prefix(prefix.into())
}

/// The query for the first key of a queue.
fn first_query(name: &[u8]) -> Range {
    Range {
        limit: 1,
        order: Order::Ascend,
        target: Target::Create,
        ..Range::of(Space::RAW, queue_range(name))
    }
}

/// Reads the first key of a queue from local state. Also returns the revision of the read.
pub fn first_local(
    tenant: &Arc<Tenant>,
    name: &[u8],
) -> Result<(Option<KeyValue>, Revision), RequestError> {
    let view = tenant.view();
    let reply = view.range(&first_query(name))?;
    Ok((reply.kvs.into_iter().next(), view.revision()))
}

/// The key directly before the one created at `create_revision`.
fn previous(
    tenant: &Arc<Tenant>,
    name: &[u8],
    create_revision: Revision,
) -> Result<Option<KeyValue>, RequestError> {
    let mut range = Range {
        limit: 1,
        order: Order::Descend,
        target: Target::Create,
        keys_only: true,
        ..Range::of(Space::RAW, queue_range(name))
    };
    // Zero would mean no bound. No key is created before revision 2.
    range.bounds.create_max = (create_revision - 1).max(1);
    Ok(tenant.view().range(&range)?.kvs.into_iter().next())
}

fn first(tenant: &Arc<Tenant>, key: &Bytes) -> Result<Option<KeyValue>, RequestError> {
    let range = Range { keys_only: true, ..Range::of(Space::RAW, KeyRange::single(key.clone())) };
    Ok(tenant.view().range(&range)?.kvs.into_iter().next())
}

fn created_at(key: &Bytes, create_revision: Revision) -> Compare {
    Compare::equal(Space::RAW, KeyRange::single(key.clone()), Operand::Create(create_revision))
}

/// The key that a transaction read, if any.
fn read_key(reply: TxnReply) -> Option<KeyValue> {
    reply.replies.into_iter().find_map(|reply| match reply {
        OpReply::Range { reply, .. } => reply.kvs.into_iter().next(),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_a_lock_ends_with_the_lease_id_as_in_etcd() {
        assert_eq!(entry_key(b"l", 0x2040_a207_1186_4713), "l/2040a20711864713");
        assert_eq!(entry_key(b"", 10), "/a");
        assert_eq!(entry_key(b"x", -26), "x/-1a");
        assert_eq!(entry_key(b"x", i64::MIN), "x/-8000000000000000");
    }

    #[test]
    fn the_queue_of_a_lock_contains_the_keys_below_its_name() {
        assert!(queue_range(b"l").contains(b"l/1"));
        assert!(!queue_range(b"l").contains(b"l"));
        assert!(!queue_range(b"l").contains(b"lock/1"));
        assert!(queue_range(b"").contains(b"/1"));
    }
}
