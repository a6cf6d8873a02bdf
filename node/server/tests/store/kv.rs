//! The KV service over real sockets: behaviour that etcd's clients rely on.

use meridian_store_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_store_proto::etcdserverpb::request_op::Request as Op;
use meridian_store_proto::etcdserverpb::response_op::Response as OpResponse;
use meridian_store_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest,
};
use tonic::codec::CompressionEncoding;
use tonic::{Code, Request};

use crate::requests::{assert_refused, bytes, get, op, prefix, put, under, version_is};
use crate::test_member::TestMember;

#[tokio::test(flavor = "multi_thread")]
async fn each_write_increments_the_revision_and_is_read() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let first = kv.put(put("k", "1")).await.unwrap().into_inner();
    let header = first.header.unwrap();
    assert_eq!(header.revision, 2);
    assert!(header.cluster_id != 0 && header.member_id != 0 && header.raft_term != 0);
    let second = PutRequest { prev_kv: true, ..put("k", "2") };
    let second = kv.put(second).await.unwrap().into_inner();
    assert_eq!(second.prev_kv.unwrap().value, bytes("1"));

    let read = kv.range(get("k")).await.unwrap().into_inner();
    assert_eq!((read.count, read.more, read.header.unwrap().revision), (1, false, 3));
    let kv_read = &read.kvs[0];
    assert_eq!((kv_read.create_revision, kv_read.mod_revision, kv_read.version), (2, 3, 2));
    let old = RangeRequest { revision: 2, ..get("k") };
    let old = kv.range(old).await.unwrap().into_inner();
    assert_eq!((old.kvs[0].value.clone(), old.header.unwrap().revision), (bytes("1"), 3));

    let nothing = DeleteRangeRequest { key: bytes("x"), ..DeleteRangeRequest::default() };
    let nothing = kv.delete_range(nothing).await.unwrap().into_inner();
    assert_eq!((nothing.deleted, nothing.header.unwrap().revision), (0, 3));
    let deleted =
        DeleteRangeRequest { key: bytes("k"), prev_kv: true, ..DeleteRangeRequest::default() };
    let deleted = kv.delete_range(deleted).await.unwrap().into_inner();
    assert_eq!(
        (deleted.deleted, deleted.prev_kvs.len(), deleted.header.unwrap().revision),
        (1, 1, 4)
    );
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ranges_are_limited_ordered_and_counted_as_in_etcd() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    for key in ["a1", "a2", "a3", "b"] {
        kv.put(put(key, key)).await.unwrap();
    }
    let limited = RangeRequest { limit: 2, ..prefix("a", "b") };
    let limited = kv.range(limited).await.unwrap().into_inner();
    assert_eq!((limited.kvs.len(), limited.more, limited.count), (2, true, 3));
    let counted = RangeRequest { count_only: true, ..prefix("a", "\0") };
    let counted = kv.range(counted).await.unwrap().into_inner();
    assert_eq!((counted.kvs.len(), counted.count), (0, 4));
    let newest = RangeRequest { sort_order: 2, sort_target: 3, limit: 1, ..prefix("a", "\0") };
    let newest = kv.range(newest).await.unwrap().into_inner();
    assert_eq!((newest.kvs[0].key.clone(), newest.more), (bytes("b"), true));
    let names = RangeRequest { keys_only: true, serializable: true, ..prefix("a", "b") };
    let names = kv.range(names).await.unwrap().into_inner();
    assert!(names.kvs.iter().all(|kv| kv.value.is_empty()));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_compares_and_changes_at_once() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let create = |value| TxnRequest {
        compare: vec![version_is("lock", 0)],
        success: vec![op(Op::RequestPut(put("lock", value)))],
        failure: vec![op(Op::RequestRange(get("lock")))],
    };
    let won = kv.txn(create("me")).await.unwrap().into_inner();
    assert_eq!((won.succeeded, won.header.unwrap().revision), (true, 2));
    let lost = kv.txn(create("you")).await.unwrap().into_inner();
    assert_eq!((lost.succeeded, lost.header.unwrap().revision), (false, 2));
    let Some(OpResponse::ResponseRange(found)) = &lost.responses[0].response else {
        unreachable!("the request was a range")
    };
    assert_eq!(found.kvs[0].value, bytes("me"));

    let nested = TxnRequest {
        success: vec![
            op(Op::RequestTxn(TxnRequest {
                success: vec![op(Op::RequestPut(put("n", "1")))],
                ..TxnRequest::default()
            })),
            op(Op::RequestRange(get("n"))),
        ],
        ..TxnRequest::default()
    };
    let nested = kv.txn(nested).await.unwrap().into_inner();
    let Some(OpResponse::ResponseRange(found)) = &nested.responses[1].response else {
        unreachable!("the request was a range")
    };
    assert_eq!((found.count, found.header.unwrap().revision), (1, 3));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_are_rejected_with_etcds_errors() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let no_key = kv.put(put("", "v")).await.unwrap_err();
    assert_refused(&no_key, Code::InvalidArgument, "etcdserver: key is not provided");
    let no_lease = PutRequest { lease: 77, ..put("k", "v") };
    let no_lease = kv.put(no_lease).await.unwrap_err();
    assert_refused(&no_lease, Code::NotFound, "etcdserver: requested lease not found");
    let missing = PutRequest { ignore_value: true, ..put("k", "") };
    let missing = kv.put(missing).await.unwrap_err();
    assert_refused(&missing, Code::InvalidArgument, "etcdserver: key not found");
    let future = RangeRequest { revision: 99, ..get("k") };
    let future = kv.range(future).await.unwrap_err();
    assert_refused(
        &future,
        Code::OutOfRange,
        "etcdserver: mvcc: required revision is a future revision",
    );
    let sort = RangeRequest { sort_order: 9, ..get("k") };
    let sort = kv.range(sort).await.unwrap_err();
    assert_refused(&sort, Code::InvalidArgument, "etcdserver: invalid sort option");
    let twice = TxnRequest {
        success: vec![op(Op::RequestPut(put("k", "1"))), op(Op::RequestPut(put("k", "2")))],
        ..TxnRequest::default()
    };
    let twice = kv.txn(twice).await.unwrap_err();
    assert_refused(&twice, Code::InvalidArgument, "etcdserver: duplicate key given in txn request");
    let many = TxnRequest {
        success: (0..129).map(|n| op(Op::RequestPut(put(&n.to_string(), "")))).collect(),
        ..TxnRequest::default()
    };
    let many = kv.txn(many).await.unwrap_err();
    assert_refused(&many, Code::InvalidArgument, "etcdserver: too many operations in txn request");

    let large = kv.put(put("k", &"x".repeat(1_572_864))).await.unwrap_err();
    assert_refused(&large, Code::InvalidArgument, "etcdserver: request is too large");
    let huge = kv.put(put("k", &"x".repeat(3 << 20))).await.unwrap_err();
    assert_eq!(huge.code(), Code::ResourceExhausted);
    let text = huge.message();
    assert!(text.starts_with("grpc: received message larger than max (31457"), "{text}");
    assert!(text.ends_with(" vs. 2097152)"), "{text}");

    let read = kv.range(get("k")).await.unwrap().into_inner();
    assert_eq!(
        (read.count, read.header.unwrap().revision),
        (0, 1),
        "a rejected request changed the store"
    );
    // The largest value that etcd accepts for this key, to the byte.
    kv.put(put("k", &"x".repeat(1_572_839))).await.unwrap();
    kv.put(put("k", &"x".repeat(1_572_840))).await.unwrap_err();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_revisions_are_rejected() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    for value in ["1", "2", "3"] {
        kv.put(put("k", value)).await.unwrap();
    }
    let compact = |revision| CompactionRequest { revision, physical: true };
    kv.compact(compact(3)).await.unwrap();
    let at = |revision| RangeRequest { revision, ..get("k") };
    assert_eq!(kv.range(at(3)).await.unwrap().into_inner().kvs[0].value, bytes("2"));
    let text = "etcdserver: mvcc: required revision has been compacted";
    assert_refused(&kv.range(at(2)).await.unwrap_err(), Code::OutOfRange, text);
    assert_refused(&kv.compact(compact(3)).await.unwrap_err(), Code::OutOfRange, text);
    let future = kv.compact(compact(99)).await.unwrap_err();
    assert_refused(
        &future,
        Code::OutOfRange,
        "etcdserver: mvcc: required revision is a future revision",
    );
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_a_range_holds_one_revision_and_counts_at_the_end() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    for n in 0..57 {
        kv.put(put(&format!("k{n:03}"), "v")).await.unwrap();
    }
    let mut stream = kv.range_stream(prefix("k", "l")).await.unwrap().into_inner();
    let mut keys = vec![];
    let mut chunks = vec![];
    while let Some(chunk) = stream.message().await.unwrap() {
        if chunks.is_empty() {
            kv.put(put("k000", "later")).await.unwrap();
        }
        let chunk = chunk.range_response.unwrap();
        keys.extend(chunk.kvs.iter().map(|kv| kv.key.clone()));
        chunks.push(chunk);
    }
    let mut sorted = keys.clone();
    sorted.sort();
    sorted.dedup();
    assert_eq!((keys.len(), &sorted), (57, &keys));
    assert_eq!(chunks[0].kvs.len(), 10);
    let (last, earlier) = chunks.split_last().unwrap();
    assert!(earlier.iter().all(|chunk| chunk.header.is_none() && chunk.count == 0));
    assert_eq!((last.count, last.header.unwrap().revision), (57, 58));
    // Without an order, the field decides, as in a usual answer.
    for (key, value) in [("s1", "8"), ("s2", "7"), ("s3", "6")] {
        kv.put(put(key, value)).await.unwrap();
    }
    let by_value = RangeRequest { sort_target: 4, ..prefix("s", "t") };
    let mut stream = kv.range_stream(by_value).await.unwrap().into_inner();
    let found = stream.message().await.unwrap().unwrap().range_response.unwrap();
    let found: Vec<_> = found.kvs.iter().map(|kv| kv.key.clone()).collect();
    assert_eq!(found, [bytes("s3"), bytes("s2"), bytes("s1")]);
    let sorted = RangeRequest { sort_order: 2, ..prefix("k", "l") };
    let error = kv.range_stream(sorted).await.unwrap_err();
    assert_eq!(error.message(), "RangeStream does not support custom sort orders");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_with_a_request_id_is_applied_once() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let named = || {
        let mut request = Request::new(put("k", "v"));
        request.metadata_mut().insert("meridian-request-id", "once".parse().unwrap());
        request
    };
    let first = kv.put(named()).await.unwrap().into_inner().header.unwrap();
    let second = kv.put(named()).await.unwrap().into_inner().header.unwrap();
    assert_eq!((first.revision, second.revision), (2, 2));
    let read = kv.range(get("k")).await.unwrap().into_inner();
    assert_eq!(read.kvs[0].version, 1);
    let member = member.restart().await;
    let mut kv = member.kv().await;
    let third = kv.put(named()).await.unwrap().into_inner().header.unwrap();
    assert_eq!(third.revision, 2);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn written_entries_exist_after_a_restart() {
    let mut member = TestMember::start().await;
    for round in 0..3 {
        let mut kv = member.kv().await;
        for n in 0..20 {
            kv.put(put(&format!("k{n}"), &round.to_string())).await.unwrap();
        }
        member = member.restart().await;
    }
    let mut kv = member.kv().await;
    let read = kv.range(prefix("k", "l")).await.unwrap().into_inner();
    assert_eq!((read.count, read.header.unwrap().revision), (20, 61));
    assert!(read.kvs.iter().all(|kv| kv.value == bytes("2") && kv.version == 3));
    let old = RangeRequest { revision: 21, ..prefix("k", "l") };
    let old = kv.range(old).await.unwrap().into_inner();
    assert!(old.kvs.iter().all(|kv| kv.value == bytes("0")));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_metadata_is_rejected() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let mut request = Request::new(get("k"));
    let not_text = tonic::metadata::AsciiMetadataValue::try_from(&b"\xff\xfe"[..]).unwrap();
    request.metadata_mut().insert("client-api-version", not_text);
    let error = kv.range(request).await.unwrap_err();
    assert_refused(&error, Code::InvalidArgument, "etcdserver: invalid client api version");
    let error = kv.range(under("No-Tenant", get("k"))).await.unwrap_err();
    assert_eq!(error.code(), Code::InvalidArgument);
    let mut request = Request::new(put("k", "v"));
    request.metadata_mut().insert("meridian-request-id", "x".repeat(129).parse().unwrap());
    assert_eq!(kv.put(request).await.unwrap_err().code(), Code::InvalidArgument);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compressed_requests_are_limited_by_their_decompressed_size() {
    let member = TestMember::start().await;
    let kv = member.kv().await;
    let mut kv = kv.send_compressed(CompressionEncoding::Gzip);
    kv.put(put("k", "compressed")).await.unwrap();
    let read = kv.range(get("k")).await.unwrap().into_inner();
    assert_eq!(read.kvs[0].value, bytes("compressed"));
    // Three million zeroes are compressed to three kilobytes.
    let large =
        PutRequest { key: bytes("k"), value: vec![0; 3_000_000].into(), ..PutRequest::default() };
    let error = kv.put(large).await.unwrap_err();
    assert_refused(
        &error,
        Code::ResourceExhausted,
        "grpc: received message after decompression larger than max 2097152",
    );
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn larger_values_are_allowed_by_settings_and_survive_snapshots_and_restarts() {
    let flags = [("max-request-bytes", "10485760"), ("max-txn-ops", "1000")];
    let member = TestMember::with(&flags).await;
    let mut kv = member.kv().await;
    let of_bytes = |bytes: usize| PutRequest {
        key: "large".into(),
        value: vec![7; bytes].into(),
        ..PutRequest::default()
    };
    // 6 MiB is the maximum, independent of the flag.
    let error = kv.put(of_bytes(6_300_000)).await.unwrap_err();
    assert_refused(&error, Code::InvalidArgument, "etcdserver: request is too large");
    kv.put(of_bytes(6_290_000)).await.unwrap();
    let many = |count: i32| TxnRequest {
        success: (0..count).map(|n| op(Op::RequestPut(put(&format!("k{n}"), "v")))).collect(),
        ..TxnRequest::default()
    };
    kv.txn(many(1000)).await.unwrap();
    let error = kv.txn(many(1001)).await.unwrap_err();
    assert_refused(&error, Code::InvalidArgument, "etcdserver: too many operations in txn request");
    member.server().pipeline.replica.snapshot().await.unwrap();
    let member = member.restart().await;
    let mut kv = member.kv().await.max_decoding_message_size(64 << 20);
    let read = kv.range(get("large")).await.unwrap().into_inner();
    assert_eq!(read.kvs[0].value.len(), 6_290_000);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_that_reuses_an_id_has_its_full_ttl() {
    let member = TestMember::start().await;
    let mut leases = LeaseClient::new(member.channel().await);
    for ttl in [100, 1_000] {
        let grant = LeaseGrantRequest { ttl, id: 7 };
        leases.lease_grant(grant).await.unwrap();
        // The leader tracks the expiry of a lease from its first renewal on.
        let renewals = tokio_stream::iter([LeaseKeepAliveRequest { id: 7 }]);
        let mut renewed = leases.lease_keep_alive(renewals).await.unwrap();
        let renewed = renewed.get_mut().message().await.unwrap();
        assert_eq!(renewed.unwrap().ttl, ttl);
        let revoke = LeaseRevokeRequest { id: 7 };
        leases.lease_revoke(revoke).await.unwrap();
    }
    let grant = LeaseGrantRequest { ttl: 5_000, id: 7 };
    leases.lease_grant(grant).await.unwrap();
    let left = LeaseTimeToLiveRequest { id: 7, keys: false };
    let left = leases.lease_time_to_live(left).await.unwrap();
    let left = left.into_inner().ttl;
    assert!((4_900..=5_000).contains(&left), "{left} s left of 5000");
    member.stop().await;
}
