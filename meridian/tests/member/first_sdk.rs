//! Programs that were written for the first release of the client crate must compile and work.
//!
//! The functions below are such a program. They use every public item of that release under its name of that time. Most types
//! are written out, and values that programs construct have all their fields, so the compiler finds removed items, changed
//! types and new fields. If this file no longer compiles, repair the crate and not this file.

#![allow(deprecated, reason = "the program uses the former names")]
#![allow(clippy::large_futures, reason = "the program is long and runs once")]

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt, TryStreamExt as _};
use http::{Request, Response};
use meridian_client::access::{
    AccessRole, Algorithm, Assignment, AuditedReads, Binding, Can, Conditions, Effect, Explained,
    Grant as AccessGrant, Granted, HeldRole, Issue, Issued, Issuer, Network,
    Policy as AccessPolicy, Proof, Proofs, ReadAudit, Role, Scope, Subject, TokenFacts,
    Trust as AccessTrust, UserFacts, Verb, Verbs, Whoami, Window,
};
use meridian_client::audit::verify::{self, Trust, Unverified, Verified};
use meridian_client::audit::{
    Checkpoint, Entry, Export, Grown, Page, Piece, Proven, Search, Standing, Tail, VerifierKey,
};
use meridian_client::config::live::{
    FEEDS_MAX, FOLLOWERS_MAX, Notice, Opening, Rejected, State, Status,
};
use meridian_client::config::{ConfigWatch, Configuration, Document, Live, Seen, api};
use meridian_client::layers::{
    Adaptive, BackOff, Balance, BoxError, Breaker, BreakerLayer, BreakerState, By, Catalogued,
    CircuitBreaker, Concurrency, ConcurrencyLayer, ConcurrencyLimit, ConsistentHash, Descriptor,
    Failover, Http, Instance, Instances, KeyedBy, LbPolicy, LeastRequest, LoadBalancing, Locality,
    Meaning, OutlierDetection, Parameters, Principal, Protocol, Rate, RateLimit, RateLimitLayer,
    Retry, RetryBudget, RetryLayer, Retrying, Shed, SlowStart, Span, TenantOf, Timed, TimeoutLayer,
    Timeouts, TokenBucket, Trouble, WindowType,
};
use meridian_client::{
    Alarm, AlarmKind, Changes, Chunk, Client, Compact, Compare, CompareNumber, CompareValue,
    Delete, Deleted, Election, Error, Event, Found, Get, Grant, HashKv, KeepAlive, KeyValue, Keys,
    Kind, Leadership, Lease, LeaseStatus, Lock, LockBuilder, Member, MemberStatus, Membership,
    MeridianStatus, Observe, Op, OpAnswer, Opened, Options, Order, Pages, Policy, Prefer, Put,
    Quota, Range, Result, Retention, SharesStatus, Snapshot, SortBy, Tenant, Tls, Txn, TxnAnswer,
    Usage, Watch, WatchBuilder, Written,
};
use serde::Deserialize;
use tower::{Layer as _, ServiceExt as _};

use crate::access::within_timeout;
use crate::test_member::TestMember;

const MINUTE: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread")]
async fn a_program_for_the_first_release_works() {
    let member = TestMember::start().await;
    let connect = |name| Client::connect([member.authority()], options(name));
    let client = connect("ann").await.unwrap();
    let reviewer = connect("bob").await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let program = async {
        keys(&client).await?;
        watches(&client).await?;
        leases(&client).await?;
        locks_and_elections(&client).await?;
        cluster(&client).await?;
        tenants(&client).await?;
        configuration(&client, &reviewer).await?;
        live_values(&client, folder.path()).await?;
        access(&client).await?;
        audit(&client).await?;
        break_glass(&client).await
    };
    program.await.unwrap();
    member.stop().await;
}

fn options(name: &str) -> Options {
    let tls = Tls {
        ca: b"certificates".to_vec(),
        identity: Some((vec![], vec![])),
        server_name: Some("member-1".into()),
    };
    assert!(format!("{tls:?}").contains("member-1"));
    Options {
        tenant: Some("default".into()),
        tls: None,
        token: None,
        filtered: false,
        acting_as: Some(name.into()),
        user_agent: Some("first".into()),
        connections: 1,
        connect_timeout: MINUTE,
        timeout: MINUTE,
        attempt_timeout: MINUTE,
        retry: Policy {
            attempts_max: 3,
            pause_first: Duration::from_millis(10),
            pause_max: Duration::from_secs(1),
        },
        request_ids: true,
        prefer: Prefer::Leader,
        probe_interval: None,
        keepalive_interval: MINUTE,
        keepalive_timeout: MINUTE,
        watch_streams: 1,
        watch_buffer: 4,
    }
}

async fn keys(client: &Client) -> Result<()> {
    let first: Written = client.put("first/a", "1").prev_kv().await?;
    let first = first.revision;
    let put: Put<Client> = client.put("first/a", "2").prev_kv().ignore_lease();
    let KeyValue { key, value, create_revision, mod_revision, version, lease } =
        put.await?.prev_kv.expect("the key existed");
    assert_eq!([key, value], ["first/a", "1"]);
    let numbers = [create_revision, mod_revision, version, lease];
    assert_eq!(numbers, [first, first, 1, 0]);
    let get: Get = client.get("first/a").revision(first).serializable();
    assert_eq!(get.await?.expect("the key existed").value, "1");

    let last = client.put("first/b", "b").await?.revision;
    let range: Range<Client> = client.range(Keys::range("first/a", "first/c")).serializable();
    let Found { revision, kvs, count, more } =
        range.limit(1).sort(SortBy::Key, Order::Descending).await?;
    assert_eq!((&*kvs[0].key, count, more), (&b"first/b"[..], 2, true));
    let changed = client.range(Keys::prefix("first/")).revision(revision);
    let changed = changed.mod_revisions(last, last).create_revisions(last, last);
    assert_eq!(changed.keys_only().await?.kvs.len(), 1);
    for by in [SortBy::Version, SortBy::CreateRevision, SortBy::ModRevision, SortBy::Value] {
        let sorted = client.range(Keys::all()).sort(by, Order::Ascending);
        assert_eq!(sorted.count_only().await?.count, 2);
    }
    let mut pages: Pages = client.pages(Keys::from_key("first/")).size(1).keys_only();
    assert_eq!(pages.next().await?.map(|page| page.len()), Some(1));
    let at = pages.at();
    let rest: Vec<Vec<KeyValue>> = pages.revision(at).into_stream().try_collect().await?;
    assert_eq!(rest.len(), 1);

    let (value, version): (CompareValue, CompareNumber) =
        (Compare::value("first/a"), Compare::version("first/a"));
    let conditions = [
        Compare::exists("first/a"),
        Compare::missing("first/none"),
        value.equals("2"),
        value.differs("1"),
        value.above("1"),
        value.below("3"),
        version.equals(2),
        version.differs(1),
        version.above(1),
        version.below(3),
        Compare::create_revision("first/a").equals(first),
        Compare::mod_revision("first/a").above(first),
        Compare::lease("first/a").equals(0),
    ];
    let nested: Txn = Txn::new().then(Range::of(Keys::one("first/a")));
    let operations: [Op; 4] = [
        Put::new("first/c", "3").prev_kv().into(),
        Delete::of("first/none").prev_kv().into(),
        Range::of("first/c").into(),
        nested.into(),
    ];
    let txn: Txn<Client> = conditions.into_iter().fold(client.txn(), Txn::when);
    let txn = operations.into_iter().fold(txn, Txn::then);
    let answer: TxnAnswer = txn.otherwise(Put::new("first/a", "").ignore_value()).await?;
    assert!(answer.succeeded && answer.revision > last);
    assert_eq!(answer.range(2).map(|found: &Found| found.count), Some(1));
    let kinds = answer.answers.iter().map(|answer| match answer {
        OpAnswer::Put(Written { .. }) => "put",
        OpAnswer::Delete(Deleted { .. }) => "delete",
        OpAnswer::Range(Found { .. }) => "range",
        OpAnswer::Txn(TxnAnswer { .. }) => "transaction",
    });
    let expected = ["put", "delete", "range", "transaction"];
    assert_eq!(kinds.collect::<Vec<_>>(), expected);

    let delete: Delete<Client> = client.delete(Keys::prefix("first/")).prev_kv();
    let Deleted { revision, count, prev_kvs } = delete.await?;
    assert_eq!((count, prev_kvs.len()), (3, 3));
    let compact: Compact = client.compact(revision).physical();
    compact.await?;
    errors(&client.get("first/a").revision(first).await.unwrap_err());
    Ok(())
}

fn errors(error: &Error) {
    assert!(matches!(error.kind(), Kind::Compacted { compacted: None | Some(1..) }));
    let others = [
        Kind::Misuse,
        Kind::Refused,
        Kind::NotFound,
        Kind::AlreadyExists,
        Kind::FutureRevision,
        Kind::QuotaExceeded,
        Kind::Busy,
        Kind::Denied,
        Kind::Unauthenticated,
        Kind::Unsupported,
        Kind::Unavailable,
        Kind::TimedOut,
        Kind::AlreadyApplied,
        Kind::Lost,
        Kind::Damaged,
        Kind::NotAccepted,
        Kind::Internal,
    ];
    assert!(!others.contains(error.kind()));
    assert!(!error.is_retryable() && !error.outcome_unknown());
    assert!(!error.operation().is_empty() && error.to_string().contains(error.message()));
    let details: [Option<&str>; 3] = [error.code(), error.endpoint(), error.hint()];
    assert!(details[0].is_some() && details[1].is_some(), "{details:?}");
    let status: Option<&tonic::Status> = error.status();
    assert_eq!(status.map(tonic::Status::code), Some(tonic::Code::OutOfRange));
}

async fn watches(client: &Client) -> Result<()> {
    let first = client.put("watched/a", "1").await?.revision;
    client.delete("watched/a").await?;
    let watch: WatchBuilder = client.watch(Keys::prefix("watched/")).start_revision(first);
    let mut watch: Watch = watch.prev_kv().progress().await?;
    assert_eq!(watch.start_revision(), first);
    for expected in ["put", "delete"] {
        let event = watch.next_event().await.expect("the watch is open")?;
        assert_eq!(event.key(), "watched/a");
        assert!(event.revision() >= first);
        let kind = match event {
            Event::Put { kv, prev_kv } => {
                assert_eq!((&*kv.value, prev_kv), (&b"1"[..], None));
                "put"
            }
            Event::Delete { key, mod_revision, prev_kv } => {
                assert!(key == "watched/a" && mod_revision > first && prev_kv.is_some());
                "delete"
            }
        };
        assert_eq!(kind, expected);
    }
    let written = client.put("watched/b", "2").await?.revision;
    let Changes { events, revision } = watch.next().await.expect("the watch is open")?;
    assert!(events.len() == 1 && revision >= written);
    client.put("watched/c", "3").await?;
    // As a stream.
    let next: Option<Result<Changes>> = StreamExt::next(&mut watch).await;
    assert_eq!(next.expect("the watch is open")?.events.len(), 1);
    watch.request_progress();
    let silent: Watch = client.watch("watched/a").no_put().no_delete().await?;
    assert!(silent.start_revision() > written);
    Ok(())
}

async fn leases(client: &Client) -> Result<()> {
    let grant: Grant = client.grant(MINUTE).id(7_001);
    let lease: Lease = grant.await?;
    client.put("leased", "1").lease(lease.id()).await?;
    assert!(client.leases().await?.contains(&7_001));
    let LeaseStatus { granted, remaining, keys } = client.lease(7_001).status(true).await?;
    assert_eq!((granted, remaining.is_some()), (lease.ttl(), true));
    assert_eq!(keys, ["leased"]);
    assert_eq!(lease.renew().await?, granted);
    let keep_alive: KeepAlive = lease.keep_alive();
    assert_eq!(keep_alive.lease().id(), 7_001);
    assert!(keep_alive.is_lost().is_none() && keep_alive.lost().now_or_never().is_none());
    lease.revoke().await?;
    assert_eq!(client.get("leased").await?, None);
    Ok(())
}

async fn locks_and_elections(client: &Client) -> Result<()> {
    let lease = client.grant(MINUTE).await?;
    let lock: LockBuilder = client.lock("first/lock").lease(lease);
    let lock: Lock = lock.acquire().await?;
    let second: Option<Lock> = client.lock("first/lock").ttl(MINUTE).try_acquire().await?;
    assert!(second.is_none());
    assert!(lock.token() > 0 && !lock.key().is_empty());
    assert!(lock.is_lost().is_none() && lock.lost().now_or_never().is_none());
    let guarded = client.txn().when(lock.held()).then(Put::new("guarded", "1"));
    assert!(guarded.await?.succeeded);
    lock.unlock().await?;

    let election: Election = client.election("first/election").ttl(MINUTE);
    let mut observe: Observe = election.observe();
    let leadership: Leadership = election.campaign("ann").await?;
    assert_eq!(observe.next().await?.value, "ann");
    leadership.proclaim("ann!").await?;
    let leader: Option<KeyValue> = election.leader().await?;
    assert_eq!(leader.expect("there is a leader").value, "ann!");
    assert!(leadership.token() > 0 && !leadership.key().is_empty());
    assert!(leadership.is_lost().is_none() && leadership.lost().now_or_never().is_none());
    let guarded = client.txn().when(leadership.held()).then(Put::new("guarded", "2"));
    assert!(guarded.await?.succeeded);
    leadership.resign().await
}

async fn cluster(client: &Client) -> Result<()> {
    let endpoint: String = client.endpoints().remove(0);
    let status: MemberStatus = client.status(&endpoint).await?;
    assert!(status.is_leader() && !status.is_learner && status.errors.is_empty());
    assert!(status.raft_index >= status.raft_applied_index && status.raft_term > 0);
    assert!(status.db_size >= 0 && status.db_size_in_use >= 0 && !status.version.is_empty());
    assert_eq!(status.leader_id, status.member_id);
    let statuses: Vec<(String, Result<MemberStatus>)> = client.statuses().await;
    assert!(statuses[0].1.as_ref().is_ok_and(|member| member.revision >= status.revision));
    let MeridianStatus { version, name, region, zone, disk_bytes, memory_bytes, uptime, digest } =
        client.meridian_status(&endpoint).await?.expect("the member runs Meridian");
    let text = format!(
        "{version} {name} {region} {zone} {disk_bytes} {memory_bytes} {uptime:?} {digest:?}"
    );
    assert!(text.starts_with(env!("CARGO_PKG_VERSION")), "{text}");

    let HashKv { hash, hash_revision, compact_revision } = client.hash_kv(&endpoint, 0).await?;
    assert!(hash_revision > compact_revision, "{hash}");
    let alarms: Vec<Alarm> = client.alarms().await?;
    assert_eq!(alarms, []);
    for kind in [AlarmKind::NoSpace, AlarmKind::Corrupt] {
        let member_id = status.member_id;
        client.disarm(Alarm { member_id, kind }).await?;
        let name = match kind {
            AlarmKind::NoSpace => "NOSPACE",
            AlarmKind::Corrupt => "CORRUPT",
        };
        assert_eq!(kind.to_string(), name);
    }
    client.defragment(&endpoint).await?;
    let mut snapshot: Snapshot = client.snapshot(&endpoint).await?;
    let mut size = 0;
    while let Some(Chunk { bytes, remaining, version }) = snapshot.next().await? {
        size += bytes.len();
        assert!(!bytes.is_empty() || remaining == 0, "{version}");
    }
    assert!(size > 0);

    let Membership { cluster_id, added, members } = client.members().await?;
    assert_eq!((cluster_id, added), (status.cluster_id, None));
    let [Member { id, name, peer_urls, client_urls, is_learner }] = &members[..] else {
        panic!("{members:?}");
    };
    assert!(!is_learner && !client_urls.is_empty(), "{name}");
    client.move_leader(*id).await?;
    let rejected: [Result<Membership>; 4] = [
        client.member_add(vec![], true).await,
        client.member_update(1, peer_urls.clone()).await,
        client.member_promote(1).await,
        client.member_remove(1).await,
    ];
    assert!(rejected.iter().all(Result::is_err), "{rejected:?}");

    let lazy: Client = Client::lazy([&endpoint], options("ann"))?;
    let same: Client = lazy.with_endpoints(client.endpoints())?;
    assert_eq!(same.members().await?.members, members);
    let leader: Option<String> = same.leader_endpoint();
    assert!(leader.is_none_or(|leader| leader == endpoint));
    Ok(())
}

async fn tenants(client: &Client) -> Result<()> {
    let quota = Quota { bytes: 1 << 20, keys: 100, requests_per_second: 1_000, watchers: 10 };
    let retention = Retention { revisions: 1_000, seconds: 3_600 };
    let created: Tenant = client.tenant_create("first", quota, retention).await?;
    assert_eq!((created.quota, created.retention), (quota, retention));
    let administered = client.tenant_create_for("second", quota, retention, "cn:ann");
    assert!(administered.await?.id > created.id);
    assert_eq!(client.tenants().await?.len(), 3);
    let changed = client.tenant_change("first", Some(Quota::default()), None);
    assert_eq!(changed.await?.quota, Quota::default());
    let shown = client.tenant_show("first").await?;
    let Usage { keys, bytes } = shown.usage;
    assert!(shown.name == "first" && keys == 0 && bytes < quota.bytes);
    assert!(shown.created <= SystemTime::now() + MINUTE);
    assert!(shown.revision > shown.compacted_revision);
    client.tenant_delete("first").await?;
    client.tenant_delete("second").await
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
struct Limits {
    max: u32,
}

fn parse(body: &[u8]) -> serde_json::Result<Limits> {
    serde_json::from_slice(body)
}

fn layer(place: &str) -> Option<api::ConfigLayer> {
    Some(api::ConfigLayer {
        application: "shop".into(),
        document: "limits".into(),
        place: place.into(),
    })
}

fn target() -> Option<api::ConfigTarget> {
    Some(api::ConfigTarget {
        environment: "prod".into(),
        region: "eu".into(),
        labels: [("tier".into(), "gold".into())].into(),
    })
}

fn set_max(value: &str) -> api::Edit {
    api::Edit::SetPath(api::SetPath {
        layer: layer("environment/prod"),
        path: "/max".into(),
        value: value.into(),
    })
}

fn change(id: &str, edits: impl IntoIterator<Item = api::Edit>) -> Option<api::ChangeSet> {
    let edits = edits.into_iter();
    Some(api::ChangeSet {
        id: id.into(),
        edits: edits.map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
        reason: "a test".into(),
        ticket: String::new(),
        not_before_unix_ms: 0,
        break_glass: false,
    })
}

/// Edits that create an application with a document and its schema.
fn create_shop() -> [api::Edit; 6] {
    [
        api::Edit::SetEnvironment(api::SetEnvironment {
            name: "prod".into(),
            state: Some(api::EnvironmentState {
                parent: String::new(),
                profiles: vec![],
                approvals: 0,
                description: "customers".into(),
            }),
            base: None,
        }),
        api::Edit::SetApplication(api::SetApplication {
            name: "shop".into(),
            state: Some(api::ApplicationState { profiles: vec![], description: "sells".into() }),
            base: None,
        }),
        api::Edit::PutSchema(api::PutSchema {
            name: "limits".into(),
            body: r#"{"type": "object", "properties": {"max": {"type": "integer"}}}"#.into(),
            format: "json".into(),
            compatibility: Some(api::SchemaCompatibility {
                mode: "backward".into(),
                transitive: false,
            }),
            base: None,
        }),
        api::Edit::SetContent(api::SetContent {
            layer: layer("defaults"),
            body: r#"{"max": 1}"#.into(),
            format: "json".into(),
            base: None,
        }),
        api::Edit::BindSchema(api::BindSchema {
            layer: layer("defaults"),
            schema: "limits".into(),
            base: None,
        }),
        set_max("2"),
    ]
}

/// The other edits. They are only constructed.
fn other_edits() -> [api::Edit; 14] {
    let keys = || api::RawKeys { key: "first/".into(), prefix: true };
    [
        api::Edit::UnsetPath(api::UnsetPath { layer: layer("defaults"), path: "/max".into() }),
        api::Edit::RemoveContent(api::RemoveContent { layer: layer("defaults"), base: Some(1) }),
        api::Edit::RemoveEnvironment("prod".into()),
        api::Edit::RemoveApplication("shop".into()),
        api::Edit::SetFreeze(api::SetFreeze {
            name: "holidays".into(),
            state: Some(api::FreezeState {
                environment: "prod".into(),
                from_unix_ms: 1,
                until_unix_ms: 2,
                reason: "nobody works".into(),
            }),
        }),
        api::Edit::RemoveFreeze("holidays".into()),
        api::Edit::RemoveLabel("before".into()),
        api::Edit::Revert("create".into()),
        api::Edit::Restore(api::Restore {
            revision: 1,
            application: "shop".into(),
            unix_ms: 0,
            label: String::new(),
        }),
        api::Edit::RemoveSchema("limits".into()),
        api::Edit::UnbindSchema(layer("defaults").unwrap()),
        api::Edit::BindKeys(api::BindKeys {
            keys: Some(keys()),
            schema: "limits".into(),
            format: "json".into(),
        }),
        api::Edit::UnbindKeys(keys()),
        api::Edit::KeepHistory(api::KeepHistory { changes: 100, age_ms: 0 }),
    ]
}

async fn configuration(client: &Client, reviewer: &Client) -> Result<()> {
    let planned: api::PlanChangeResponse = client
        .change_plan(api::PlanChangeRequest {
            change: change("create", create_shop()).map(api::Planned::Set),
        })
        .await?;
    assert!(planned.violations.is_empty() && !planned.items.is_empty());
    let created: api::CommitChangeResponse = client
        .change_commit(api::CommitChangeRequest { change: change("create", create_shop()) })
        .await?;
    let label =
        api::Edit::SetLabel(api::SetLabel { name: "before".into(), revision: created.revision });
    let change_set = change("label", [label]);
    client.change_commit(api::CommitChangeRequest { change: change_set }).await?;
    assert!(!other_edits().contains(&set_max("2")));

    let proposed: api::ProposeChangeResponse = client
        .change_propose(api::ProposeChangeRequest { change: change("raise", [set_max("3")]) })
        .await?;
    let id = proposed.id;
    let waiting: api::ListWaitingResponse =
        client.change_waiting(api::ListWaitingRequest {}).await?;
    assert_eq!(waiting.changes[0].id, id);
    let rebased = client.change_rebase(api::RebaseChangeRequest { id: id.clone() });
    let api::RebaseChangeResponse {} = rebased.await?;
    let plan = client
        .change_plan(api::PlanChangeRequest { change: Some(api::Planned::Waiting(id.clone())) });
    let approval = api::ApproveChangeRequest { id: id.clone(), hash: plan.await?.hash };
    let api::ApproveChangeResponse {} = reviewer.change_approve(approval).await?;
    let applied: api::ApplyChangeResponse =
        client.change_apply(api::ApplyChangeRequest { id }).await?;
    assert!(applied.revision > created.revision);
    assert_eq!([applied; 2], [api::ApplyChangeResponse { revision: applied.revision }; 2]);
    let withdrawn = api::ProposeChangeRequest { change: change("lower", [set_max("0")]) };
    let id = client.change_propose(withdrawn).await?.id;
    let withdrawn = client.change_withdraw(api::WithdrawChangeRequest { id });
    let api::WithdrawChangeResponse {} = withdrawn.await?;
    let history: api::ChangeHistoryResponse = client
        .change_history(api::ChangeHistoryRequest {
            application: "shop".into(),
            document: "limits".into(),
            limit: 10,
            id: String::new(),
        })
        .await?;
    assert_eq!(history.changes.len(), 2);
    stored_configuration(client, created.revision).await
}

/// Reads what [`configuration`] has written. `created` is the revision of the first change.
async fn stored_configuration(client: &Client, created: i64) -> Result<()> {
    let found: api::GetConfigResponse = client
        .config_get(api::GetConfigRequest {
            application: "shop".into(),
            document: "limits".into(),
            target: target(),
            when: Some(api::ConfigWhen { when: Some(api::When::Label("before".into())) }),
            format: "json".into(),
            explain: true,
            serializable: false,
        })
        .await?;
    assert_eq!((found.leaves.len(), found.layers.len()), (1, 2));
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now = api::When::UnixMs(now.unwrap().as_millis() as u64);
    for when in [api::When::Revision(created), now] {
        let content: api::GetContentResponse = client
            .config_content(api::GetContentRequest {
                layer: layer("defaults"),
                when: Some(api::ConfigWhen { when: Some(when) }),
                format: "json".into(),
            })
            .await?;
        assert_eq!(content.stamp.expect("the layer was written").change, "create");
    }
    let application = "shop".into();
    let documents: api::ListDocumentsResponse =
        client.config_documents(api::ListDocumentsRequest { application }).await?;
    let environments: api::ListEnvironmentsResponse =
        client.config_environments(api::ListEnvironmentsRequest {}).await?;
    let applications: api::ListApplicationsResponse =
        client.config_applications(api::ListApplicationsRequest {}).await?;
    let freezes: api::ListFreezesResponse =
        client.config_freezes(api::ListFreezesRequest {}).await?;
    let labels: api::ListLabelsResponse = client.config_labels(api::ListLabelsRequest {}).await?;
    let counts = [
        documents.layers.len(),
        environments.environments.len(),
        applications.applications.len(),
        freezes.freezes.len(),
        labels.labels.len(),
    ];
    assert_eq!(counts, [2, 1, 1, 0, 1]);

    let schemas: api::ListSchemasResponse =
        client.schema_list(api::ListSchemasRequest { catalogue: true }).await?;
    assert!(schemas.schemas.len() == 1 && !schemas.catalogue.is_empty());
    let schema = "limits".to_owned();
    let source: api::GetSchemaResponse =
        client.schema_get(api::GetSchemaRequest { schema: schema.clone() }).await?;
    assert!(!source.body.is_empty());
    let bindings: api::ListBoundResponse = client.schema_bindings(api::ListBoundRequest {}).await?;
    let bound = bindings.bindings[0].bound.clone();
    assert!(matches!(bound, Some(api::Bound::Layer(of)) if of.document == "limits"));
    for by in [api::By::Schema(schema), api::By::Text(r#"{"type": "string"}"#.into())] {
        let checked: api::CheckSchemaResponse = client
            .schema_check(api::CheckSchemaRequest {
                by: Some(by),
                body: r#"{"max": "many"}"#.into(),
                format: "json".into(),
            })
            .await?;
        assert_eq!(checked.violations.len(), 1);
    }
    // Parts of the responses above.
    assert_ne!(
        size_of::<(
            api::CatalogueSchema,
            api::ChangeApproval,
            api::ChangeDifference,
            api::ChangeEffect,
            api::ChangeInstance,
            api::ChangeItem,
            api::ChangeViolation,
            api::ConfigLeaf,
            api::ConfigSaid,
            api::ConfigStamp,
            api::DoneChange,
            api::ListedApplication,
            api::ListedBinding,
            api::ListedEnvironment,
            api::ListedSchema,
            api::WaitingChange,
        )>(),
        0
    );
    Ok(())
}

fn describe(notice: &Notice) -> String {
    match notice {
        Notice::Swapped { revision } => format!("revision {revision}"),
        Notice::Rejected(Rejected { revision, path, why }) => {
            format!("rejected {revision}: {path}: {why}")
        }
        Notice::Connected => "connected".into(),
        Notice::Disconnected(error) => format!("disconnected: {error}"),
        Notice::Cache(problem) => format!("cache: {problem}"),
        Notice::Restored { read_revision } => format!("restored at {read_revision}"),
        _ => "other".into(),
    }
}

async fn live_values(client: &Client, folder: &std::path::Path) -> Result<()> {
    let shop: Configuration = client.config("shop").environment("prod").region("eu");
    let shop = shop.label("tier", "gold").cache(folder.join("cache"));
    let document: Document = shop.document("limits");
    assert_eq!(document.get::<Limits>().await?, Limits { max: 3 });
    let check = |limits: &Limits| {
        if limits.max < 100 { Ok(()) } else { Err("too high") }
    };
    let opening: Opening<Limits> = document.clone().live::<Limits>().check(check);
    let live: Live<Limits> = opening
        .or(Limits { max: 1 })
        .on_notice(|notice| assert!(!describe(notice).is_empty()))
        .patience(MINUTE)
        .of_cluster(client.members().await?.cluster_id)
        .await?;
    let seen: Seen<Limits> = live.get();
    assert_eq!((seen.max, live.swaps()), (3, 0));
    let mut watch: ConfigWatch = client.config_watch(api::WatchConfigRequest {
        application: "shop".into(),
        document: "limits".into(),
        target: target(),
        format: "json".into(),
        known_revision: seen.revision(),
        known_sum: 0,
    });
    let change = change("live", [set_max("4")]);
    client.change_commit(api::CommitChangeRequest { change }).await?;
    let changed: Seen<Limits> = within_timeout(live.changed()).await;
    assert!(changed.max == 4 && changed.revision() > seen.revision());
    let next: api::WatchConfigResponse = within_timeout(watch.next()).await?;
    assert_eq!((next.revision, watch.restores()), (changed.revision(), 0));
    within_timeout(live.kept()).await;

    let status: Status = live.status();
    assert!(status.since <= SystemTime::now() + MINUTE);
    assert!(status.trouble.is_none() && status.rejected.is_none() && status.rejections == 0);
    assert_eq!(status.cache_trouble, None);
    assert!(status.read_revision >= status.revision);
    let others = [State::Stale, State::FromCache, State::FromDefault];
    assert!(status.state == State::Connected && !others.contains(&status.state));
    let other = live.state_other_than(State::Connected);
    assert!(other.now_or_never().is_none());

    assert_eq!(document.live_by(parse).await?.get().max, 4);
    let retry: Opening<Retry> = shop.document("retry").parameters::<Retry>();
    assert_eq!(*retry.or_default().await?.get(), Retry::default());
    let local = Live::local(Limits { max: 1 });
    assert!(local.set_local(Limits { max: 2 }) && local.get().max == 2);
    assert_eq!([FEEDS_MAX, FOLLOWERS_MAX], [4_096, 1_024]);
    Ok(())
}

async fn access(client: &Client) -> Result<()> {
    let conditions = Conditions {
        networks: vec![],
        proofs: Proofs::of(&[Proof::Password, Proof::Token]),
        window: Window { not_before_ms: 0, not_after_ms: 0 },
    };
    assert!(conditions.proofs.admits(Proof::Token) && !conditions.proofs.admits(Proof::Jwt));
    assert_eq!(conditions.window.holds(Some(1)), Some(true));
    let granted = Granted {
        effect: Effect::Allow,
        verbs: Verbs::ETCD_READ.and(Verbs::of(&[Verb::Read])),
        scope: Scope::Tenant,
        conditions,
    };
    assert!(granted.verbs.meets(Verbs::ETCD_READ));
    client.access_role_put("reader", &[], std::slice::from_ref(&granted)).await?;
    let denied = Granted { effect: Effect::Deny, ..granted.clone() };
    client.access_grant_add("reader", denied).await?;
    let AccessRole { role, shipped } = client.access_role("reader").await?;
    let Role { name, parents, grants, next_grant } = role;
    assert_eq!((&*name, parents.len(), shipped), ("reader", 0, None));
    let first: AccessGrant = granted.numbered(grants[0].number);
    assert_eq!(first, grants[0]);
    assert!(next_grant > grants[1].number);
    client.access_grant_remove("reader", grants[1].number).await?;
    assert!(client.access_roles().await?.len() > 1);

    let group = Subject::Group("corp|ops".into());
    let assignment =
        Assignment { role: "reader".into(), scope: Scope::Tenant, window: Window::default() };
    client.access_bind(&group, &assignment).await?;
    let bindings: Vec<Binding> = client.access_bindings().await?;
    let expected = Binding { subject: group.clone(), roles: vec![assignment] };
    assert_eq!(bindings, [expected]);
    client.access_unbind(&group, "reader", Some(&Scope::Tenant)).await?;

    client.access_user_create("eve", None).await?;
    client.access_password_set("eve", Some("a long password")).await?;
    client.access_user_disable("eve", true).await?;
    let users: Vec<UserFacts> = client.access_users().await?;
    assert!(users[0].disabled && users[0].has_password && users[0].roles.is_empty());
    let own = client.access_password_change("a long password", "another password");
    assert!(own.await.is_err(), "the caller has no password");
    client.access_user_delete(&users[0].name).await?;

    let issue = Issue {
        holder: "a pipeline".into(),
        roles: vec![Assignment::of("reader")],
        ttl_seconds: 60,
        networks: Vec::<Network>::new(),
        bound_to: None,
    };
    let issued: Issued = client.access_token_issue(&issue).await?;
    assert!(!format!("{issued:?}").contains(&issued.secret));
    let tokens: Vec<TokenFacts> = client.access_tokens().await?;
    assert_eq!(tokens, [issued.token]);
    client.access_token_revoke(&tokens[0].id).await?;
    client.access_role_delete("reader").await?;
    rules(client).await
}

/// Policy, trust and the permissions of callers.
async fn rules(client: &Client) -> Result<()> {
    let before: AccessPolicy = client.access_policy().await?;
    let policy = AccessPolicy {
        proofs: Proofs::default(),
        networks: vec![],
        password_chars_min: before.password_chars_min + 1,
        lock_after: before.lock_after,
        lock_seconds: before.lock_seconds,
        token_ttl_seconds_max: before.token_ttl_seconds_max,
        token_binding: false,
        audited: vec![AuditedReads { scope: Scope::Tenant, detail: ReadAudit::Off }],
        regions: vec![],
    };
    client.access_policy_set(&policy).await?;
    assert_eq!(client.access_policy().await?, policy);
    let issuer = Issuer {
        name: "corp".into(),
        issuer: "https://login.example.com".into(),
        audiences: vec!["shop".into()],
        algorithms: vec![Algorithm::Rs256, Algorithm::Es256, Algorithm::EdDsa],
        keys_url: "".into(),
        groups_claim: "groups".into(),
        keys: "".into(),
        name_claim: "".into(),
        skew_seconds: 60,
    };
    assert_eq!(&*issuer.vouched("ann"), "corp|ann");
    let trust = AccessTrust {
        domains: vec!["example.com".into()],
        dns_names: true,
        common_names: false,
        issuers: vec![],
    };
    client.access_trust_set(&trust).await?;
    assert_eq!(client.access_trust().await?, trust);
    assert!(trust.holds("spiffe://example.com/shop"));

    let can = Can {
        subject: Some(Subject::Certificate("dns:shop.example.com".into())),
        groups: vec![],
        verb: Verb::Read,
        scope: Some(Scope::Tenant),
        at_unix_ms: None,
        from: None,
    };
    let Explained { allowed, enforced, grant, through, why } = client.access_can(&can).await?;
    assert!(allowed && !enforced && grant.is_none() && through.is_none(), "{why}");
    let whoami: Whoami = client.access_whoami().await?;
    assert!(whoami.tenant == "default" && !whoami.authenticated, "{whoami:?}");
    let roles: Vec<HeldRole> = whoami.roles;
    assert!(roles.is_empty() && whoami.groups.is_empty() && whoami.until_unix_ms.is_none());
    Ok(())
}

async fn audit(client: &Client) -> Result<()> {
    // A new cluster supports the trail a moment after it is ready.
    let begun = async {
        while client.audit_checkpoints(0, false).await?.size < 2 {
            client.access_role_put("audited", &[], &[]).await?;
            client.access_role_delete("audited").await?;
        }
        Ok::<_, Error>(())
    };
    within_timeout(begun).await?;
    let Standing { origin, size, root, oldest, checkpoints, keys } =
        client.audit_checkpoints(0, false).await?;
    assert!(oldest == 0 && !origin.is_empty());
    assert!(checkpoints.iter().all(|note| Checkpoint::parse(note).is_some()));
    assert!(keys.iter().all(|key| VerifierKey::parse(key).is_some()));
    let Page { entries, cursor, done, size: searched, oldest: _ } = client
        .audit_search(&Search {
            cursor: 0,
            limit: 1,
            actor: String::new(),
            deed: String::new(),
            key_prefix: Bytes::new(),
            result: 0,
            since_unix_ms: 0,
            until_unix_ms: 0,
            min_revision: 0,
            max_revision: 0,
            cluster: false,
        })
        .await?;
    assert!(entries.len() == 1 && cursor > 0 && !done && searched >= size);
    let Entry { index, bytes, record } = &entries[0];
    assert!(*index == 0 && !bytes.is_empty() && !record.deed.name().is_empty());

    let first: Proven = client.audit_prove(0, 1, false).await?;
    assert!(first.check(&first.root));
    let grown: Grown = client.audit_grown(1, size, false).await?;
    assert!(grown.root == root && grown.check(&first.root));
    let mut tail: Tail = client.audit_tail(0, 0, false, false);
    let mut records = 0;
    while tail.next().await?.is_some() {
        records += 1;
    }
    assert!(records >= size && tail.size() >= size);

    let mut export: Export = client.audit_export(0, size, false).await?;
    let mut file = vec![];
    while let Some(Piece { bytes, records, records_total }) = export.next().await? {
        assert!(records <= records_total);
        file.extend_from_slice(&bytes);
    }
    let trust = Trust { keys: vec![], checkpoints: vec![] };
    let verified: Verified = verify::file(&*file, &trust, &mut |_, _| {}).unwrap();
    assert_eq!((verified.records, verified.root), (size, root));
    let damaged = verify::file(&file[..file.len() / 2], &trust, &mut |_, _| {}).unwrap_err();
    let kind = match damaged {
        Unverified::Damaged(_) => "damaged".to_owned(),
        Unverified::Misfit(_) => "other records".to_owned(),
        Unverified::Key { text } => text,
        Unverified::Checkpoint { at } => format!("checkpoint at {at}"),
        Unverified::Signature { size } => format!("signature at {size}"),
        Unverified::Stranger { size } => format!("unknown signer at {size}"),
        Unverified::Outside { size } => format!("other checkpoint at {size}"),
        Unverified::Elsewhere { expected, found } => format!("{found}, not {expected}"),
    };
    assert_eq!(kind, "damaged");
    assert!(!verify::holds(&[7; 32], b"text", &[7; 64]));
    assert_eq!(client.audit_prune(0, false).await?, 0);
    assert!(client.audit_gaps(false).await?.size >= size);
    Ok(())
}

async fn break_glass(client: &Client) -> Result<()> {
    let shares: Vec<String> = client.break_glass_make(2, 3).await?;
    let SharesStatus { needed, made, generation } = client.break_glass_status().await?;
    assert_eq!((needed, made, generation), (2, 3, 1));
    let opened = client.break_glass_open(shares[1..].to_vec(), "a drill");
    let Opened { token, expires } = opened.await?;
    assert!(!token.is_empty() && expires > SystemTime::now());
    Ok(())
}

/// A protocol of the program, with the required functions only.
#[derive(Clone)]
struct Plain;

impl Protocol<Request<()>, Response<()>> for Plain {
    fn meaning(&self, result: std::result::Result<&Response<()>, &BoxError>) -> Meaning {
        Meaning {
            status: result.ok().map(|response| response.status().as_u16()),
            trouble: result.err().map(|_| Trouble::Other),
        }
    }

    fn copy(&self, request: &Request<()>) -> Option<Request<()>> {
        Some(request.clone())
    }

    fn is_idempotent(&self, _: &Request<()>) -> bool {
        true
    }
}

const SECOND: Span = Span(Duration::from_secs(1));
const LONG: Span = Span(MINUTE);

fn rate_limit() -> RateLimit {
    RateLimit {
        token_bucket: TokenBucket { max_tokens: 100, tokens_per_fill: 100, fill_interval: SECOND },
        filter_enabled_percent: 100.0,
        filter_enforced_percent: 100.0,
        status: 429,
        key: KeyedBy::Principal,
        header: None,
        max_keys: 10,
        descriptors: vec![Descriptor {
            path: "/slow".into(),
            method: Some("GET".into()),
            max_tokens: 1,
            tokens_per_fill: 1,
        }],
    }
}

fn concurrency_limit() -> ConcurrencyLimit {
    ConcurrencyLimit {
        max_concurrent_calls: 7,
        max_wait_duration: LONG,
        max_queued: 10,
        adaptive: Adaptive {
            enabled: false,
            min_concurrency: 1,
            max_concurrency_limit: 10,
            sample_aggregate_percentile: 90.0,
            concurrency_update_interval: SECOND,
            min_rtt_calc_interval: LONG,
        },
    }
}

fn timeouts() -> Timeouts {
    Timeouts {
        connect_timeout: LONG,
        tls_handshake_timeout: LONG,
        request_timeout: LONG,
        per_try_timeout: Some(LONG),
        idle_timeout: LONG,
        stream_idle_timeout: LONG,
        max_stream_duration: LONG,
        drain_timeout: LONG,
        shutdown_timeout: LONG,
        propagate_deadline: true,
    }
}

fn circuit_breaker() -> CircuitBreaker {
    CircuitBreaker {
        failure_rate_threshold: 50.0,
        slow_call_rate_threshold: 100.0,
        slow_call_duration_threshold: LONG,
        sliding_window_type: WindowType::CountBased,
        sliding_window_size: 100,
        minimum_number_of_calls: 100,
        wait_duration_in_open_state: LONG,
        permitted_number_of_calls_in_half_open_state: 10,
        max_wait_duration_in_half_open_state: LONG,
        automatic_transition_from_open_to_half_open_enabled: false,
        record_statuses: vec![500],
        ignore_statuses: vec![404],
    }
}

fn retry() -> Retry {
    Retry {
        num_retries: 2,
        per_try_timeout: LONG,
        retry_on: vec!["5xx".into()],
        retriable_status_codes: vec![409],
        retry_back_off: BackOff { base_interval: SECOND, max_interval: LONG, multiplier: 2.0 },
        retry_budget: RetryBudget { budget_percent: 20.0, min_retry_concurrency: 3 },
        idempotent_only: true,
        respect_retry_after: true,
    }
}

fn load_balancing() -> LoadBalancing {
    LoadBalancing {
        lb_policy: LbPolicy::RingHash,
        least_request_lb_config: LeastRequest { choice_count: 2, active_request_bias: 1.0 },
        consistent_hash: Some(ConsistentHash {
            http_header_name: Some("x-user".into()),
            http_cookie: None,
            use_source_ip: false,
            minimum_ring_size: 1_024,
        }),
        slow_start: SlowStart { window: SECOND, aggression: 1.0, min_weight_percent: 10.0 },
        outlier_detection: OutlierDetection {
            consecutive_5xx_errors: 5,
            interval: SECOND,
            base_ejection_time: SECOND,
            max_ejection_time: LONG,
            max_ejection_percent: 10.0,
            min_health_percent: 50.0,
        },
        locality_lb_setting: Locality {
            enabled: true,
            failover: vec![Failover { from: "eu".into(), to: "us".into() }],
        },
        panic_threshold_percent: 50.0,
    }
}

#[tokio::test]
async fn layers_of_a_program_for_the_first_release_work() {
    let service =
        tower::service_fn(|_: Request<()>| async { Ok::<_, BoxError>(Response::new(())) });
    let instances = Instances::new([Instance::new("a", service).in_region("eu")]);
    instances.set(["a", "b"].map(|name| Instance::new(name, service)));
    assert_eq!(instances.names(), ["a", "b"]);
    let balance = Balance::new(Live::local(load_balancing()), Http, instances);
    let balance: Balance<_, Http> = balance.near("eu");
    let per_try: Timed<_, Plain> =
        TimeoutLayer::per_try(Live::local(timeouts()), Plain).layer(balance);
    let retrying: Retrying<_, Http> = RetryLayer::new(Live::local(retry()), Http).layer(per_try);
    let breakers = BreakerLayer::new(Live::local(circuit_breaker()), Http);
    let breaker: Breaker<_, Http> = breakers.layer(retrying);
    let timed: Timed<_, Http> = TimeoutLayer::new(Live::local(timeouts()), Http).layer(breaker);
    let limits = ConcurrencyLayer::new(Live::local(concurrency_limit()));
    let limited: Concurrency<_> = limits.layer(timed);
    let rate: Rate<_, Http> = RateLimitLayer::new(Live::local(rate_limit()), Http).layer(limited);

    let mut request = Request::new(());
    request.extensions_mut().insert(Principal("ann".into()));
    request.extensions_mut().insert(TenantOf("shop".into()));
    request.headers_mut().insert("x-user", "ann".parse().unwrap());
    let who = |by: By<'_>| Protocol::<Request<()>, Response<()>>::who(&Http, &request, by);
    let who =
        [By::Principal, By::Tenant, By::Header("x-user"), By::Address, By::Cookie("id")].map(who);
    let [principal, tenant, header, address, cookie] = who.each_ref().map(Option::as_deref);
    assert_eq!([principal, tenant, header], [Some("ann"), Some("shop"), Some("ann")]);
    assert_eq!([address, cookie], [None, None]);
    let response = rate.oneshot(request).await.unwrap();
    assert!(response.status().is_success());
    assert_eq!((limits.limit(), limits.load()), (7, (0, 0)));
    let state = match breakers.state() {
        BreakerState::Closed => "closed",
        BreakerState::Open => "open",
        BreakerState::HalfOpen => "half open",
    };
    assert_eq!(state, "closed");

    let retry_after = Duration::from_secs(1);
    for shed in [
        Shed::CircuitOpen { retry_after },
        Shed::Elapsed { after: MINUTE },
        Shed::NoInstances,
        Shed::RateLimited { retry_after, status: 429 },
        Shed::TooManyCalls { running: 1, waiting: 1 },
        Shed::TurnTooLate { waited: MINUTE },
    ] {
        let error = BoxError::from(shed);
        let status = Shed::of(error.as_ref()).map(Shed::status);
        assert!(status.is_some_and(|status| status >= 400), "{error}");
    }
    assert_eq!([Retry::NOUN, Timeouts::NOUN], ["retry", "timeout"]);

    // The remaining variants.
    let policies =
        [LbPolicy::RoundRobin, LbPolicy::LeastRequest, LbPolicy::Random, LbPolicy::Maglev];
    assert!(!policies.contains(&load_balancing().lb_policy));
    let keys = [KeyedBy::None, KeyedBy::ClientAddress, KeyedBy::Tenant, KeyedBy::Header];
    assert!(!keys.contains(&rate_limit().key));
    assert_ne!(circuit_breaker().sliding_window_type, WindowType::TimeBased);
    let troubles = [
        Trouble::ConnectFailure,
        Trouble::Reset,
        Trouble::RefusedStream,
        Trouble::Cancelled,
        Trouble::DeadlineExceeded,
        Trouble::ResourceExhausted,
        Trouble::Unavailable,
        Trouble::Shed,
    ];
    let failed = Plain.meaning(Err(&BoxError::from("failed")));
    assert!(failed.trouble.is_some_and(|trouble| !troubles.contains(&trouble)));
}
