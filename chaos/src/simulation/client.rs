//! Clients of registers: writes, reads and compare-and-set operations on a few keys. Each client uses one member after
//! another.
//!
//! The workload is the same as in `workload/registers.rs`, which runs against real processes. The operations are
//! recorded in the same format and checked with the same invariants. Half of the operations have a request id. If a put
//! with a request id is not answered, it is sent again with the same id through another member.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_domain::command::Applied;
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::{Delete, Put, Range};
use meridian_domain::stamp::RequestId;
use meridian_domain::txn::{Compare, Op, OpReply, Operand, Relation, Txn, TxnReply};
use meridian_simulated::random::SeededRng;
use meridian_simulated::world;

use super::member::ServingMember;
use super::record::{Record, TENANTS};
use super::request_error::RequestError;
use super::requests;
use crate::history::{Operation, OperationKind, Outcome, SerializableRead};
use crate::invariant::tenants;

/// The number of registers in use at the same time.
const REGISTERS: u64 = 4;
/// The number of operations after which a client moves on to the next generation of registers.
const GENERATION: u64 = 40;
/// The timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of responses per million that are lost.
const LOST_RESPONSES_PER_MILLION: u64 = 5_000;

/// The settings of a client.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    pub number: usize,
    /// The index of its tenant in [`TENANTS`].
    pub tenant: usize,
    /// The maximum pause between two operations.
    pub think_time: Duration,
}

impl Client {
    pub fn tenant_name(&self) -> &'static str {
        TENANTS.get(self.tenant).copied().unwrap_or_default()
    }
}

/// An operation on a register, as it is sent to a member.
struct Request {
    tenant: &'static str,
    key: Bytes,
    kind: OperationKind,
    id: Option<String>,
}

/// Runs a client of registers until the run is done.
pub async fn run(record: Arc<Record>, client: Client, mut rng: SeededRng) {
    let Client { number, think_time, .. } = client;
    let tenant = client.tenant_name();
    let prefix = tenants::value_prefix(client.tenant);
    let mut member = number;
    let mut last_seen: Option<Bytes> = None;
    let mut n = 0_u64;
    while let Some(permit) = record.permits.acquire().await {
        let pause = rng.below(think_time.as_micros() as u64);
        tokio::time::sleep(Duration::from_micros(pause)).await;
        let Some(serving) = record.serving(member) else {
            member += 1;
            tokio::time::sleep(Duration::from_millis(5)).await;
            continue;
        };
        if rng.below(8) == 0 {
            member += 1;
        }
        n += 1;
        let generation = n / GENERATION;
        let key = Bytes::from(format!("r/{generation}/{}", rng.below(REGISTERS)));
        let size = if rng.below(12) == 0 { 4096 } else { 8 };
        let new = Bytes::from(format!("{prefix}{number}-{n:0size$}"));
        if rng.below(12) == 0 {
            read_serializable(&record, &serving, client, key).await;
            continue;
        }
        if rng.below(40) == 0 {
            put_or_delete(&serving, tenant, &mut rng).await;
            continue;
        }
        let kind = choose_kind(&mut rng, last_seen.as_ref(), new);
        // Clients of the other tenant use the same request ids. These must have no effect in this tenant.
        let id_number = number - 3 * client.tenant.min(number / 3);
        let request = Request {
            tenant,
            key,
            kind,
            id: (rng.below(2) == 0).then(|| format!("{id_number}-{n}")),
        };
        let started = world::current().now();
        let mut outcome = execute(&serving, &mut rng, &request).await;
        if outcome.is_none() {
            member += 1;
            if let (Some(_), OperationKind::Write(_), Some(other)) =
                (&request.id, &request.kind, record.serving(member))
            {
                outcome = execute(&other, &mut rng, &request).await;
            }
        }
        let ended = world::current().now();
        let Request { key, kind, .. } = request;
        if let Some(outcome) = &outcome {
            permit.consume();
            last_seen = kind.value_after(outcome);
        }
        world::current().record(2, &[number as u64, n, u64::from(outcome.is_some())], || {
            format!("client {number} via m{}: {key:?} {kind:?} -> {outcome:?}", serving.number)
        });
        let operation = Operation { client: number, key, kind, outcome, started, ended };
        record.update_log(client.tenant, |log| log.operations.push(operation));
    }
}

fn choose_kind(rng: &mut SeededRng, last_seen: Option<&Bytes>, new: Bytes) -> OperationKind {
    match rng.below(10) {
        0..=3 => OperationKind::Write(new),
        4..=7 => OperationKind::Read,
        _ => OperationKind::CompareAndSet { expected: last_seen.cloned(), new },
    }
}

/// Reads the current state of one member, without a quorum.
async fn read_serializable(record: &Record, serving: &ServingMember, client: Client, key: Bytes) {
    let range = KeyRange::single(key);
    let read = requests::read_locally(serving.clone(), client.tenant_name(), range);
    let read = serving.host.spawn(read);
    let read = tokio::time::timeout(REQUEST_TIMEOUT, read).await;
    if let Ok(Ok(Ok((revision, complete_until)))) = read {
        let read = SerializableRead {
            client: client.number,
            member: serving.number,
            incarnation: serving.incarnation,
            revision,
            complete_until,
        };
        record.update_log(client.tenant, |log| log.serializable_reads.push(read));
    }
}

/// Writes or deletes a key that is not a register. Registers are never deleted, so each value that is read identifies the
/// write that it came from.
async fn put_or_delete(serving: &ServingMember, tenant: &'static str, rng: &mut SeededRng) {
    let key = Bytes::from(format!("d/{}", rng.below(8)));
    let intent = if rng.below(2) == 0 {
        Intent::Delete(Delete { space: Space::RAW, range: KeyRange::single(key), prev_kv: false })
    } else {
        Intent::Put(put(&key, &Bytes::new()))
    };
    let write = requests::write(serving.clone(), tenant, intent, None);
    let _ = run_request(serving, rng, write).await;
}

/// Runs a request on a member. Returns `None` if there is no successful response; it is then unknown whether the
/// request took effect.
pub async fn run_request<T: Send + 'static>(
    serving: &ServingMember,
    rng: &mut SeededRng,
    request: impl Future<Output = Result<T, RequestError>> + Send + 'static,
) -> Option<T> {
    let task = serving.host.spawn(request);
    let response = tokio::time::timeout(REQUEST_TIMEOUT, task).await;
    if rng.chance_per_million(LOST_RESPONSES_PER_MILLION) {
        return None;
    }
    response.ok()?.ok()?.ok()
}

/// Executes an operation on a member. Returns `None` if its outcome is unknown.
async fn execute(
    serving: &ServingMember,
    rng: &mut SeededRng,
    request: &Request,
) -> Option<Outcome> {
    let (tenant, key) = (request.tenant, &request.key);
    let id = request.id.clone();
    let request_id = id.and_then(|id| RequestId::new(Bytes::from(id)).ok());
    match &request.kind {
        OperationKind::Read => {
            let range = KeyRange::single(key.clone());
            let read = requests::read(serving.clone(), tenant, range, true);
            let (revision, found) = run_request(serving, rng, read).await?;
            Some(Outcome {
                revision,
                found: found.into_iter().next().map(|kv| kv.value),
                set: false,
            })
        }
        OperationKind::Write(value) => {
            let intent = Intent::Put(put(key, value));
            let write = requests::write(serving.clone(), tenant, intent, request_id);
            let receipt = run_request(serving, rng, write).await?;
            Some(Outcome { revision: receipt.revision, found: None, set: true })
        }
        OperationKind::CompareAndSet { expected, new } => {
            let intent = Intent::Txn(compare_and_set(key, expected.as_ref(), new));
            let write = requests::write(serving.clone(), tenant, intent, request_id);
            compare_and_set_outcome(run_request(serving, rng, write).await?)
        }
    }
}

fn compare_and_set_outcome(applied: Applied) -> Option<Outcome> {
    let revision = applied.revision;
    let reply: TxnReply = applied.reply_as().ok()?;
    let found = reply.replies.into_iter().find_map(|reply| match reply {
        OpReply::Range { reply, .. } => reply.kvs.into_iter().next(),
        _ => None,
    });
    Some(Outcome { revision, found: found.map(|kv| kv.value), set: reply.succeeded })
}

/// Creates a put without a lease.
pub fn put(key: &Bytes, value: &Bytes) -> Put {
    Put {
        space: Space::RAW,
        key: key.clone(),
        value: Some(value.clone()),
        lease: Some(0),
        prev_kv: false,
    }
}

fn compare_and_set(key: &Bytes, expected: Option<&Bytes>, new: &Bytes) -> Txn {
    let compare = Compare {
        space: Space::RAW,
        range: KeyRange::single(key.clone()),
        relation: Relation::Equal,
        operand: match expected {
            Some(value) => Operand::Value(value.clone()),
            None => Operand::Create(0),
        },
    };
    Txn {
        compares: vec![compare],
        success: vec![Op::Put(put(key, new))],
        failure: vec![Op::Range(Range::of(Space::RAW, KeyRange::single(key.clone())))],
    }
}
