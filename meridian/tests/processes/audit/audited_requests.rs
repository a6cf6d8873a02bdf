//! Every read of an audited key is on the trail, independent of the request; changes of members and snapshots are on
//! the trail of the cluster.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_domain::audit::record::{AuditAction, Outcome, Record};
use meridian_domain::key::Space;
use meridian_proto::api::v1;
use meridian_proto::api::v1::access_service_client::AccessServiceClient;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use meridian_proto::etcdserverpb::cluster_client::ClusterClient;
use meridian_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_proto::etcdserverpb::request_op::Request as Op;
use meridian_proto::record::audit;
use tonic::transport::Channel;
use tonic::{Code, Request};

use crate::audit::storm::{log_in, retry_until_done, trail_of, user, wait_for_trails, with};
use crate::healing::processes::{Processes, TIMEOUT};

/// Enables authentication. Returns a connection and the sessions of `root` and of `eve`, who may only read audit
/// trails.
async fn start_with_authentication(cluster: &Processes) -> (Channel, String, String) {
    let channel = cluster.channel(0);
    let auth = AuthClient::new(channel.clone());
    user(&auth, "", "root", "root").await;
    user(&auth, "", "eve", "meridian:auditor").await;
    let role = pb::AuthUserGrantRoleRequest {
        user: "eve".into(),
        role: "meridian:cluster-auditor".into(),
    };
    auth.clone().user_grant_role(role).await.unwrap();
    let enable = pb::AuthEnableRequest {};
    auth.clone().auth_enable(enable).await.unwrap();
    let root = log_in(&channel, "root").await;
    let eve = log_in(&channel, "eve").await;
    wait_for_trails(std::slice::from_ref(&channel), &eve).await;
    (channel, root, eve)
}

/// Waits until a trail is complete, and returns its records.
async fn records(
    channel: &Channel,
    eve: &str,
    cluster: bool,
    complete: impl Fn(&[Record]) -> Result<(), String>,
) -> Vec<Record> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let request = v1::AuditTailRequest { cluster, ..v1::AuditTailRequest::default() };
        let entries = trail_of(channel, eve, request).await.unwrap();
        let records: Vec<Record> =
            entries.iter().map(|(_, bytes)| audit::decode(bytes).unwrap()).collect();
        match complete(&records) {
            Ok(()) => return records,
            Err(missing) => assert!(Instant::now() < deadline, "missing on the trail: {missing}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn range(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..pb::RangeRequest::default() }
}

/// Reads keys with every kind of request, and returns these keys.
async fn read_keys(channel: &Channel, root: &str) -> BTreeSet<Bytes> {
    let mut kv = KvClient::new(channel.clone());
    kv.range(with(root, range("m/plain"))).await.unwrap();
    let mut filtered = with(root, range("m/filtered"));
    let enabled = "true".parse().unwrap();
    filtered.metadata_mut().insert("meridian-filter", enabled);
    kv.range(filtered).await.unwrap();
    let put = |key: &str, prev_kv| pb::PutRequest {
        key: key.to_owned().into(),
        prev_kv,
        ..pb::PutRequest::default()
    };
    kv.put(with(root, put("m/replaced", true))).await.unwrap();
    let delete = pb::DeleteRangeRequest {
        key: "m/deleted".into(),
        prev_kv: true,
        ..pb::DeleteRangeRequest::default()
    };
    kv.delete_range(with(root, delete)).await.unwrap();
    let op = |request| pb::RequestOp { request: Some(request) };
    let guess = pb::Compare {
        key: "m/guessed".into(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Value.into(),
        target_union: Some(TargetUnion::Value("secret".into())),
        ..pb::Compare::default()
    };
    let txn = pb::TxnRequest {
        compare: vec![guess],
        success: vec![],
        failure: vec![
            op(Op::RequestPut(put("m/written", false))),
            op(Op::RequestRange(range("m/beside a write"))),
        ],
    };
    kv.txn(with(root, txn)).await.unwrap();
    let mut keys = BTreeSet::from([
        "m/plain".into(),
        "m/filtered".into(),
        "m/replaced".into(),
        "m/deleted".into(),
        "m/guessed".into(),
        "m/beside a write".into(),
    ]);
    // More than the number of denials that are recorded individually.
    for number in 0..150 {
        let key = format!("m/often/{number}");
        kv.range(with(root, range(&key))).await.unwrap();
        keys.insert(key.into());
    }
    keys
}

#[tokio::test(flavor = "multi_thread")]
async fn every_read_of_an_audited_key_is_on_the_trail() {
    let cluster = Processes::start(1);
    let (channel, root, eve) = start_with_authentication(&cluster).await;
    let mut access = AccessServiceClient::new(channel.clone());
    let current = access.get_policy(with(&root, v1::GetPolicyRequest {}));
    let mut policy = current.await.unwrap().into_inner().policy.unwrap();
    let everything = v1::Scope { of: Some(v1::scope::Of::Tenant(true)), ..v1::Scope::default() };
    policy.audited_reads =
        vec![v1::AuditedReads { scope: Some(everything), detail: v1::ReadAudit::Full.into() }];
    let policy = Some(policy);
    let set = with(&root, v1::SetPolicyRequest { policy });
    access.set_policy(set).await.unwrap();

    let keys = read_keys(&channel, &root).await;
    let meridian =
        |arguments: &[&str]| cluster.meridian(0, &[&["--token", &root][..], arguments].concat());
    meridian(&["app", "create", "checkout"]);
    meridian(&["config", "set", "checkout/limits", "/max", "1"]);
    meridian(&["config", "get", "checkout/limits"]);
    let copy = with(&root, pb::SnapshotRequest {});
    let mut copy =
        MaintenanceClient::new(channel.clone()).snapshot(copy).await.unwrap().into_inner();
    while copy.message().await.unwrap().is_some() {}

    records(&channel, &eve, false, |records| {
        let reads = records.iter().filter(|record| record.deed == AuditAction::Read);
        let rows = reads.flat_map(|record| &record.rows);
        let seen: BTreeSet<(Space, Bytes)> = rows.map(|row| (row.space, row.key.clone())).collect();
        let mut expected: BTreeSet<(Space, Bytes)> =
            keys.iter().map(|key| (Space::RAW, key.clone())).collect();
        // The snapshot and the configuration document.
        expected.insert((Space::RAW, Bytes::new()));
        expected.insert((Space::CONFIG, "defaults/checkout/limits".into()));
        let missing: Vec<_> = expected.difference(&seen).collect();
        if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_changes_and_snapshots_are_on_the_trail_of_the_cluster() {
    let cluster = Processes::start(1);
    let (channel, root, eve) = start_with_authentication(&cluster).await;
    let mut cluster = ClusterClient::new(channel.clone());
    let add = pb::MemberAddRequest {
        peer_ur_ls: vec!["http://127.0.0.1:9".into()],
        is_learner: true,
        ..Default::default()
    };
    retry_until_done(|| {
        let (mut cluster, add) = (cluster.clone(), with(&root, add.clone()));
        async move { cluster.member_add(add).await.map(drop) }
    })
    .await;
    let remove = pb::MemberRemoveRequest { id: 7 };
    let rejected = cluster.member_remove(with(&root, remove)).await;
    assert_eq!(rejected.unwrap_err().code(), Code::NotFound);
    let mut copy: Request<_> = with(&root, pb::SnapshotRequest {});
    let format = "meridian".parse().unwrap();
    copy.metadata_mut().insert("meridian-snapshot-format", format);
    let mut maintenance = MaintenanceClient::new(channel.clone());
    maintenance.snapshot(copy).await.unwrap();

    let records_found = records(&channel, &eve, true, |records| {
        let copied = |record: &&Record| &*record.object == "a snapshot of everything";
        let last = records.iter().find(copied).map(drop);
        last.ok_or_else(|| "the snapshot".into())
    })
    .await;
    let by_root = |begins: &str| -> Vec<&Outcome> {
        let matching = records_found
            .iter()
            .filter(|record| &*record.actor == "user:root" && record.object.starts_with(begins));
        matching.map(|record| &record.outcome).collect()
    };
    assert!(by_root("add ").contains(&&Outcome::Done));
    let error = by_root("remove 7");
    assert!(matches!(&error[..], [Outcome::Done, Outcome::Refused { .. }]), "{error:?}");
}
