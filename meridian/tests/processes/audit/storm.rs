//! The audit trail contains every acknowledged operation. Clients write while their permission is revoked and granted
//! again and members are killed; afterwards the responses are compared with the trail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use meridian_domain::audit::record::{AuditAction, Outcome, Record};
use meridian_proto::api::v1;
use meridian_proto::api::v1::audit_service_client::AuditServiceClient;
use meridian_proto::authpb::{Permission, permission::Type};
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::record::audit;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::cluster::members::until;
use crate::healing::processes::{Processes, TIMEOUT};

const WRITERS: usize = 4;
const KILLS: usize = 3;
const CANARY: &str = "canary-3f8e71";

/// The results of writes that clients received, by key.
#[derive(Default)]
struct WriteResults {
    acknowledged: BTreeMap<String, i64>,
    rejected: BTreeSet<String>,
    unknown: BTreeSet<String>,
}

pub fn with<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    if !token.is_empty() {
        let metadata = request.metadata_mut();
        metadata.insert("token", token.parse().unwrap());
        metadata.insert("meridian-reason", "storm".parse().unwrap());
    }
    request
}

/// Repeats a request until it succeeds or was already done by an earlier attempt.
pub async fn retry_until_done<F>(mut request: impl FnMut() -> F)
where
    F: Future<Output = Result<(), Status>>,
{
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let error = match request().await {
            Ok(()) => return,
            Err(status) => status,
        };
        let done = ["already exists", "already granted", "is not granted"];
        if done.iter().any(|text| error.message().contains(text)) {
            return;
        }
        assert!(Instant::now() < deadline, "{error:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn add_user(name: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest {
        name: name.into(),
        password: format!("{name}'s password"),
        ..Default::default()
    }
}

pub async fn log_in(channel: &Channel, name: &str) -> String {
    let request =
        pb::AuthenticateRequest { name: name.into(), password: format!("{name}'s password") };
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match AuthClient::new(channel.clone()).authenticate(request.clone()).await {
            Ok(answer) => return answer.into_inner().token,
            Err(status) => assert!(Instant::now() < deadline, "{status:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub async fn user(auth: &AuthClient<Channel>, token: &str, name: &str, role: &str) {
    retry_until_done(|| {
        let mut auth = auth.clone();
        async move { auth.user_add(with(token, add_user(name))).await.map(drop) }
    })
    .await;
    retry_until_done(|| {
        let mut auth = auth.clone();
        let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: role.into() };
        async move { auth.user_grant_role(with(token, grant)).await.map(drop) }
    })
    .await;
}

/// Grants or revokes the permission to write.
async fn permit(auth: &AuthClient<Channel>, token: &str, give: bool) {
    retry_until_done(|| {
        let mut auth = auth.clone();
        async move {
            if give {
                let perm = Permission {
                    perm_type: Type::Readwrite.into(),
                    key: "w".into(),
                    range_end: "x".into(),
                };
                let name = "writer".to_owned();
                let grant = pb::AuthRoleGrantPermissionRequest { name, perm: Some(perm) };
                auth.role_grant_permission(with(token, grant)).await.map(drop)
            } else {
                let revoke = pb::AuthRoleRevokePermissionRequest {
                    role: "writer".into(),
                    key: "w".into(),
                    range_end: "x".into(),
                };
                auth.role_revoke_permission(with(token, revoke)).await.map(drop)
            }
        }
    })
    .await;
}

async fn write(
    channels: Vec<Channel>,
    token: String,
    task: usize,
    stop: Arc<AtomicBool>,
    results: Arc<Mutex<WriteResults>>,
) {
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        number += 1;
        let key = format!("w{task}/{number:05}");
        let request =
            pb::PutRequest { key: key.clone().into(), value: CANARY.into(), ..Default::default() };
        let mut kv = KvClient::new(channels[(task + number) % channels.len()].clone());
        let answer = kv.put(with(&token, request)).await;
        let rejected = matches!(&answer, Err(status) if status.code() == Code::PermissionDenied);
        {
            let mut results = results.lock();
            match answer {
                Ok(done) => {
                    let revision = done.into_inner().header.unwrap().revision;
                    results.acknowledged.insert(key, revision);
                }
                Err(_) if rejected => _ = results.rejected.insert(key),
                Err(_) => _ = results.unknown.insert(key),
            }
        }
        // Few enough denials that no member summarizes them.
        let pause = if rejected { 100 } else { 3 };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

/// Waits for further writes that are acknowledged, or rejected if they are not permitted.
async fn more_writes(results: &Mutex<WriteResults>, is_permitted: bool) {
    let count = || {
        let results = results.lock();
        if is_permitted { results.acknowledged.len() } else { results.rejected.len() }
    };
    let wanted = count() + WRITERS * if is_permitted { 25 } else { 5 };
    until("more writes", || async { (count() >= wanted).then_some(()) }).await;
}

/// The local trail of the tenant on a member.
async fn trail(channel: &Channel, token: &str) -> Result<Vec<(u64, Vec<u8>)>, Status> {
    trail_of(channel, token, v1::AuditTailRequest::default()).await
}

/// The records for a request, as (index, encoded record).
pub async fn trail_of(
    channel: &Channel,
    token: &str,
    request: v1::AuditTailRequest,
) -> Result<Vec<(u64, Vec<u8>)>, Status> {
    let mut service = AuditServiceClient::new(channel.clone());
    let mut stream = service.tail(with(token, request)).await?.into_inner();
    let mut entries = vec![];
    while let Some(response) = stream.message().await? {
        let response = response.entries.into_iter();
        entries.extend(response.map(|entry| (entry.index, entry.record.to_vec())));
    }
    Ok(entries)
}

/// Waits until every member has a trail. A cluster begins trails after all members have published that they support
/// them.
pub async fn wait_for_trails(channels: &[Channel], token: &str) {
    let deadline = Instant::now() + TIMEOUT;
    for channel in channels {
        while !trail(channel, token).await.is_ok_and(|entries| !entries.is_empty()) {
            assert!(Instant::now() < deadline, "no trail has begun");
            // A login is recorded as soon as trails are supported.
            log_in(channel, "eve").await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Waits until all members have the same trail with all denials that clients received, and returns its records.
async fn final_trail(channels: &[Channel], token: &str, rejected: u64) -> Vec<Record> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let mut trails = vec![];
        for channel in channels {
            if let Ok(entries) = trail(channel, token).await {
                trails.push(entries);
            }
        }
        if trails.len() == channels.len() && trails.iter().all(|other| *other == trails[0]) {
            let entries = trails.swap_remove(0);
            assert!((0..).zip(&entries).all(|(number, (index, _))| number == *index));
            for (_, bytes) in &entries {
                let shows = bytes.windows(CANARY.len()).any(|part| part == CANARY.as_bytes());
                assert!(!shows, "a value is in a record");
            }
            let read = |(_, bytes): &(u64, Vec<u8>)| audit::decode(bytes).unwrap();
            let records: Vec<Record> = entries.iter().map(read).collect();
            let denials = records.iter().filter(|record| record.deed == AuditAction::Denial);
            let denied: u64 = denials.map(|record| record.more + 1).sum();
            // Summaries of frequent denials are written after one minute.
            if denied >= rejected || Instant::now() + Duration::from_secs(1) > deadline {
                assert!(
                    denied >= rejected,
                    "{denied} recorded denials for {rejected} rejected writes"
                );
                return records;
            }
        }
        assert!(Instant::now() < deadline + TIMEOUT, "the members do not agree");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_trail_is_complete_despite_revocations_and_kills() {
    let mut random = StdRng::seed_from_u64(5);
    let mut cluster = Processes::start(3);
    let channels: Vec<Channel> = (0..3).map(|at| cluster.channel(at)).collect();
    let auth = AuthClient::new(channels[0].clone());
    user(&auth, "", "root", "root").await;
    retry_until_done(|| {
        let mut auth = auth.clone();
        async move { auth.auth_enable(Request::new(pb::AuthEnableRequest {})).await.map(drop) }
    })
    .await;
    let root = log_in(&channels[0], "root").await;
    retry_until_done(|| {
        let mut auth = auth.clone();
        let add = pb::AuthRoleAddRequest { name: "writer".into() };
        let token = &root;
        async move { auth.role_add(with(token, add)).await.map(drop) }
    })
    .await;
    user(&auth, &root, "alice", "writer").await;
    user(&auth, &root, "eve", "meridian:auditor").await;
    permit(&auth, &root, true).await;
    let alice = log_in(&channels[1], "alice").await;
    let eve = log_in(&channels[2], "eve").await;
    wait_for_trails(&channels, &eve).await;

    let (stop, results) =
        (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(WriteResults::default())));
    let mut tasks = vec![];
    for task in 0..WRITERS {
        let writes =
            write(channels.clone(), alice.clone(), task, Arc::clone(&stop), Arc::clone(&results));
        tasks.push(tokio::spawn(writes));
    }
    for round in 0..KILLS {
        let at = random.random_range(0..3);
        let other = AuthClient::new(channels[(at + 1) % 3].clone());
        more_writes(&results, round % 2 == 0).await;
        permit(&other, &root, round % 2 == 1).await;
        tokio::time::sleep(Duration::from_millis(random.random_range(0..300))).await;
        cluster.kill(at);
        tokio::time::sleep(Duration::from_millis(700)).await;
        cluster.start_member(at);
    }
    permit(&auth, &root, true).await;
    more_writes(&results, true).await;
    stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await.unwrap();
    }

    let results = Arc::into_inner(results).unwrap().into_inner();
    println!(
        "{} acknowledged, {} refused, {} unknown",
        results.acknowledged.len(),
        results.rejected.len(),
        results.unknown.len()
    );
    assert!(!results.acknowledged.is_empty() && !results.rejected.is_empty());
    let records = final_trail(&channels, &eve, results.rejected.len() as u64).await;
    check_trail(&records, &results);
    let stored = keys(&channels[0], &alice).await;
    let recorded: BTreeMap<String, i64> = successful_writes(&records).into_iter().collect();
    assert_eq!(stored, recorded, "the store and the trail contain different writes");
}

/// The successful writes on the trail: key and revision.
fn successful_writes(records: &[Record]) -> Vec<(String, i64)> {
    // The leader writes, too, for example alerts about members that were killed.
    let writes = records.iter().filter(|record| {
        let is_write = record.deed == AuditAction::Txn && record.rows_count > 0;
        is_write && record.outcome == Outcome::Done && *record.actor != *"system"
    });
    let named = writes.map(|record| {
        assert_eq!((&*record.actor, &*record.origin.reason), ("user:alice", "storm"));
        assert!(record.origin.grant.starts_with("writer#"), "{}", record.origin.grant);
        let key = String::from_utf8(record.rows[0].key.to_vec()).unwrap();
        (key, record.revision)
    });
    named.collect()
}

/// Checks that every acknowledged write is on the trail once, that no rejected one took effect, and that the journals
/// of members have no gaps.
fn check_trail(records: &[Record], results: &WriteResults) {
    let done = successful_writes(records);
    let by_key: BTreeMap<&str, i64> = done.iter().map(|(key, at)| (key.as_str(), *at)).collect();
    assert_eq!(by_key.len(), done.len(), "a write is recorded twice");
    for (key, revision) in &results.acknowledged {
        assert_eq!(by_key.get(key.as_str()), Some(revision), "{key}");
    }
    for key in &results.rejected {
        assert!(!by_key.contains_key(key.as_str()), "{key} was rejected but took effect");
    }
    let mut journals: BTreeMap<(u64, u64), u64> = BTreeMap::new();
    for record in records {
        if let Some(place) = record.sequence {
            let last = journals.entry((record.origin.member, place.incarnation)).or_default();
            assert_eq!(place.number, *last + 1, "a journal has a gap");
            *last = place.number;
        }
    }
    let members: BTreeSet<u64> = journals.keys().map(|(member, _)| *member).collect();
    assert_eq!(members.len(), journals.len(), "a journal was lost: {journals:?}");
    let rules = records.iter().filter(|record| record.deed == AuditAction::Access);
    assert!(rules.count() >= KILLS, "changes of rules are missing on the trail");
    assert!(records.iter().any(|record| record.deed == AuditAction::Login));
}

/// The keys in the store with their revisions.
async fn keys(channel: &Channel, token: &str) -> BTreeMap<String, i64> {
    let range = pb::RangeRequest {
        key: "w".into(),
        range_end: "x".into(),
        keys_only: true,
        ..Default::default()
    };
    let reply = KvClient::new(channel.clone()).range(with(token, range)).await.unwrap();
    let kvs = reply.into_inner().kvs.into_iter();
    kvs.map(|kv| (String::from_utf8(kv.key.to_vec()).unwrap(), kv.mod_revision)).collect()
}
