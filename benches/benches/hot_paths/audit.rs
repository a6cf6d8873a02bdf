//! Verification of audit records. The target is 300,000 records per second on one core.

use std::hint::black_box;

use criterion::{Criterion, Throughput};
use meridian_client::audit::verify::{Trust, file};
use meridian_domain::access::grant::{Address, AuthMethod};
use meridian_domain::access::verb::Verb;
use meridian_domain::audit::record::{AuditAction, Origin, Outcome, Record, Row};
use meridian_domain::audit::tree::{Tree, leaf_hash};
use meridian_domain::key::Space;
use meridian_domain::name::TenantId;
use meridian_domain::revision::LogId;
use meridian_domain::stamp::Stamp;
use meridian_proto::api::export::{Head, Writer};
use meridian_proto::record::audit::encode;

use crate::store;

const RECORDS: u64 = 50_000;

/// The record of a put with all optional fields, as in a production cluster.
fn record(index: u64) -> Record {
    Record {
        tenant: TenantId(1),
        stamp: Stamp { unix_ms: 1_700_000_000_000 + index },
        log_id: Some(LogId { term: 3, index }),
        actor: "certificate:spiffe://example.com/ns/prod/sa/checkout".into(),
        origin: Origin {
            proof: Some(AuthMethod::Certificate),
            address: Some(Address::v4([10, 0, 0, 1])),
            member: 0x9c01_23f7_0012_aa01,
            grant: "checkout-writer#3".into(),
            reason: "".into(),
            ticket: "OPS-1234".into(),
            trace: vec![7; 16].into(),
            ..Origin::default()
        },
        request_id: Some(vec![9; 16].into()),
        deed: AuditAction::Txn,
        verb: Some(Verb::Write),
        object: "".into(),
        revision: index as i64,
        rules_revision: Some(12),
        outcome: Outcome::Done,
        rows: vec![Row {
            space: Space::RAW,
            key: store::key(index),
            before: Some([1; 32]),
            after: Some([2; 32]),
        }],
        rows_count: 1,
        rows_root: None,
        sequence: None,
        more: 0,
    }
}

pub fn verifying(criterion: &mut Criterion) {
    let bodies: Vec<_> = (0..RECORDS).map(|index| encode(&record(index))).collect();
    let mut tree = Tree::default();
    for body in &bodies {
        tree.append(body);
    }
    let mut writer = Writer::begin(&Head {
        cluster: 1,
        tenant: TenantId(1),
        name: "default".into(),
        origin: "meridian/1/tenant/1".into(),
        from: 0,
        to: RECORDS,
        made_unix_ms: 0,
        root: tree.root(),
        subtrees: vec![],
    });
    for (index, body) in (0..).zip(&bodies) {
        writer.record(index, &leaf_hash(body), Some(body));
    }
    writer.end();
    let bytes = writer.take();
    let trust = Trust::default();
    let mut group = criterion.benchmark_group("audit");
    group.throughput(Throughput::Elements(RECORDS));
    group.sample_size(20);
    let mean_bytes = bodies.iter().map(bytes::Bytes::len).sum::<usize>() / bodies.len();
    group.bench_function(format!("verify, records of {mean_bytes} bytes"), |bencher| {
        bencher.iter(|| file(black_box(&bytes[..]), &trust, &mut |_, _| ()).unwrap());
    });
    group.finish();
}
