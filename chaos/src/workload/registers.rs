//! Writes, linearizable reads and compare-and-set on a few keys, by clients that switch between members.
//!
//! New keys are used from time to time, so that the history of each register stays small enough for the checker. Half
//! of the writes have a request id and are sent again with the same id if there is no response: they must still take
//! effect only once.

use std::time::Duration;

use bytes::Bytes;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::request_op::Request as Op;
use meridian_proto::etcdserverpb::response_op::Response as OpResponse;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tonic::Request;
use tonic::transport::Channel;

use crate::history::{Operation, OperationKind, Outcome};
use crate::workload::{PREFIX, Shared};

/// The number of registers in use at a time.
const REGISTERS: usize = 5;
/// The number of operations after which a client moves to the next generation of registers.
const GENERATION: u64 = 60;
/// The timeout for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs one client until the run ends.
pub async fn use_registers(shared: Shared, number: usize) {
    let mut random = StdRng::seed_from_u64(shared.seed ^ (number as u64).wrapping_mul(0x9e37_79b9));
    let mut member = number;
    let mut channel: Option<Channel> = None;
    let mut last_seen: Option<Bytes> = None;
    let mut n = 0_u64;
    while !shared.is_done() {
        n += 1;
        let Some(connection) = channel.clone() else {
            channel = shared.endpoints.connect(member % shared.endpoints.len()).await.ok();
            if channel.is_none() {
                member += 1;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            continue;
        };
        let generation = n / GENERATION;
        let register = random.random_range(0..REGISTERS);
        let key = Bytes::from(format!("{PREFIX}register/{generation}/{register}"));
        let new = Bytes::from(format!("{number}-{n}"));
        let kind = match random.random_range(0..10) {
            0..=3 => OperationKind::Write(new),
            4..=7 => OperationKind::Read,
            _ => OperationKind::CompareAndSet { expected: last_seen.clone(), new },
        };
        let has_id = shared.request_ids && random.random_bool(0.5);
        let request_id = has_id.then(|| format!("{}-{number}-{n}", shared.seed));
        let started = shared.history.now();
        let mut outcome = send(&connection, &key, &kind, request_id.as_deref()).await;
        if outcome.is_none() {
            member += 1;
            channel = shared.endpoints.connect(member % shared.endpoints.len()).await.ok();
            // Sent again with the same id through another member; it must still take effect at most once.
            if let (Some(id), Some(connection), OperationKind::Write(_)) =
                (&request_id, &channel, &kind)
            {
                outcome = send(connection, &key, &kind, Some(id)).await;
            }
        }
        let ended = shared.history.now();
        if let Some(outcome) = &outcome {
            last_seen = kind.value_after(outcome);
        }
        let operation = Operation { client: number, key, kind, outcome, started, ended };
        shared.history.record(|log| log.operations.push(operation));
        tokio::time::sleep(Duration::from_millis(random.random_range(0..20))).await;
    }
}

/// Sends one operation. `None` if its outcome is unknown.
async fn send(
    channel: &Channel,
    key: &Bytes,
    kind: &OperationKind,
    request_id: Option<&str>,
) -> Option<Outcome> {
    let mut kv = KvClient::new(channel.clone());
    let response = async {
        match kind {
            OperationKind::Read => {
                let range = pb::RangeRequest { key: key.clone(), ..Default::default() };
                let response = kv.range(range).await.ok()?.into_inner();
                let found = response.kvs.into_iter().next().map(|kv| kv.value);
                Some(Outcome { revision: response.header?.revision, found, set: false })
            }
            OperationKind::Write(value) => {
                let put =
                    pb::PutRequest { key: key.clone(), value: value.clone(), ..Default::default() };
                let response = kv.put(with_request_id(put, request_id)).await.ok()?.into_inner();
                Some(Outcome { revision: response.header?.revision, found: None, set: true })
            }
            OperationKind::CompareAndSet { expected, new } => {
                let txn = compare_and_set(key, expected.as_ref(), new);
                let response = kv.txn(with_request_id(txn, request_id)).await.ok()?.into_inner();
                let found = response.responses.into_iter().find_map(|op| match op.response {
                    Some(OpResponse::ResponseRange(range)) => range.kvs.into_iter().next(),
                    _ => None,
                });
                let found = found.map(|kv| kv.value);
                Some(Outcome {
                    revision: response.header?.revision,
                    found,
                    set: response.succeeded,
                })
            }
        }
    };
    tokio::time::timeout(REQUEST_TIMEOUT, response).await.ok().flatten()
}

fn with_request_id<T>(message: T, request_id: Option<&str>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(id) = request_id.and_then(|id| id.parse().ok()) {
        request.metadata_mut().insert("meridian-request-id", id);
    }
    request
}

fn compare_and_set(key: &Bytes, expected: Option<&Bytes>, new: &Bytes) -> pb::TxnRequest {
    let (target, union) = match expected {
        Some(value) => (CompareTarget::Value, TargetUnion::Value(value.clone())),
        None => (CompareTarget::Create, TargetUnion::CreateRevision(0)),
    };
    let compare = pb::Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: key.clone(),
        target_union: Some(union),
        ..Default::default()
    };
    let put = pb::PutRequest { key: key.clone(), value: new.clone(), ..Default::default() };
    let range = pb::RangeRequest { key: key.clone(), ..Default::default() };
    pb::TxnRequest {
        compare: vec![compare],
        success: vec![pb::RequestOp { request: Some(Op::RequestPut(put)) }],
        failure: vec![pb::RequestOp { request: Some(Op::RequestRange(range)) }],
    }
}
