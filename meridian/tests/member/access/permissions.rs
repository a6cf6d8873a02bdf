//! Permissions, and the effect of their revocation on sessions and open streams.

use meridian_proto::api::v1::change_service_client::ChangeServiceClient;
use meridian_proto::api::v1::config_edit::Edit;
use meridian_proto::api::v1::config_service_client::ConfigServiceClient;
use meridian_proto::api::v1::{
    ApplicationState, ChangeSet, CommitChangeRequest, ConfigEdit, ConfigLayer, SetApplication,
    SetPath, WatchConfigRequest, WatchConfigResponse,
};
use meridian_proto::authpb::permission::Type;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_proto::etcdserverpb::request_op::Request as Op;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest, PutRequest, RequestOp,
    TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Streaming};

use super::{SecuredMember, grant, log_in_as, with, with_under, within_timeout};
use crate::requests::{assert_refused, get, put};

const DENIED: &str = "etcdserver: permission denied";
const BAD_TOKEN: &str = "etcdserver: invalid auth token";

pub struct TestWatch {
    requests: mpsc::Sender<WatchRequest>,
    answers: Streaming<WatchResponse>,
}

impl TestWatch {
    pub async fn open(secured: &SecuredMember, token: &str) -> Self {
        let (say, receiver) = mpsc::channel(4);
        let mut client = WatchClient::new(secured.member.channel().await);
        let request = with(token, ReceiverStream::new(receiver));
        let answers = client.watch(request).await.unwrap().into_inner();
        Self { requests: say, answers }
    }

    pub async fn create(&mut self, key: &str, end: &str) -> WatchResponse {
        let create = WatchCreateRequest {
            key: key.to_owned().into(),
            range_end: end.to_owned().into(),
            ..WatchCreateRequest::default()
        };
        let union = Some(RequestUnion::CreateRequest(create));
        let request = WatchRequest { request_union: union };
        self.requests.send(request).await.unwrap();
        self.next().await
    }

    pub async fn next(&mut self) -> WatchResponse {
        within_timeout(self.answers.message()).await.unwrap().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_with_its_permission_and_others_continue() {
    let secured = SecuredMember::start().await;
    secured.permit(Type::Readwrite, "a", "b").await;
    secured.permit(Type::Read, "c", "d").await;
    let alice = secured.log_in("alice").await;
    let mut watching = TestWatch::open(&secured, &alice).await;
    let first = watching.create("a", "b").await;
    assert!(first.created && !first.canceled);
    let second = watching.create("c", "d").await;
    assert!(second.created && !second.canceled);
    let third = watching.create("a", "\0").await;
    assert!(third.canceled && third.watch_id == -1, "{third:?}");
    assert!(third.cancel_reason.ends_with(DENIED), "{third:?}");

    secured.forbid("a", "b").await;
    let ended = watching.next().await;
    assert!(ended.canceled, "{ended:?}");
    assert_eq!(ended.watch_id, first.watch_id);
    let reason = format!("rpc error: code = PermissionDenied desc = {DENIED}");
    assert_eq!(ended.cancel_reason, reason);

    let mut kv = secured.member.kv().await;
    kv.put(with(&secured.root, put("a", "secret"))).await.unwrap();
    kv.put(with(&secured.root, put("c", "shown"))).await.unwrap();
    let shown = watching.next().await;
    assert_eq!(shown.watch_id, second.watch_id);
    assert_eq!(shown.events[0].kv.as_ref().unwrap().value, "shown");
}

/// Sets `max` in the document `shop/limits`, which is created if it does not exist.
async fn set_max(secured: &SecuredMember, max: u32) {
    let application = Edit::SetApplication(SetApplication {
        name: "shop".into(),
        state: Some(ApplicationState::default()),
        base: None,
    });
    let value = Edit::SetPath(SetPath {
        layer: Some(ConfigLayer {
            application: "shop".into(),
            document: "limits".into(),
            ..ConfigLayer::default()
        }),
        path: "/max".into(),
        value: max.to_string(),
    });
    let edits = [application, value].map(|edit| ConfigEdit { edit: Some(edit) });
    let change = Some(ChangeSet { edits: edits.into(), ..ChangeSet::default() });
    let request = with(&secured.root, CommitChangeRequest { change });
    let mut changes = ChangeServiceClient::new(secured.member.channel().await);
    changes.commit(request).await.unwrap();
}

fn document(answer: &WatchConfigResponse) -> Value {
    serde_json::from_slice(answer.body.as_ref().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn watchers_of_a_shared_effective_document_have_separate_permissions() {
    let secured = SecuredMember::start().await;
    set_max(&secured, 1).await;
    let mut auth = secured.auth().await;
    let all = with(&secured.root, grant("alice", "root"));
    auth.user_grant_role(all).await.unwrap();
    let follow = async |token: &str| {
        let mut configuration = ConfigServiceClient::new(secured.member.channel().await);
        let request = WatchConfigRequest {
            application: "shop".into(),
            document: "limits".into(),
            ..WatchConfigRequest::default()
        };
        let answers = configuration.watch(with(token, request)).await;
        answers.map(Response::into_inner)
    };
    let mut root = follow(&secured.root).await.unwrap();
    let mut alice = follow(&secured.log_in("alice").await).await.unwrap();
    for answers in [&mut root, &mut alice] {
        let first = within_timeout(answers.message()).await.unwrap().unwrap();
        assert_eq!(document(&first), json!({"max": 1}));
    }
    // A document that is already resolved for other watchers is still subject to access control.
    let error = follow(&secured.log_in("nobody").await).await.unwrap_err();
    assert_eq!(error.code(), Code::PermissionDenied);

    let revoke = pb::AuthUserRevokeRoleRequest { name: "alice".into(), role: "root".into() };
    let revoke = with(&secured.root, revoke);
    auth.user_revoke_role(revoke).await.unwrap();
    set_max(&secured, 2).await;
    let next = within_timeout(root.message()).await.unwrap().unwrap();
    assert_eq!(document(&next), json!({"max": 2}));
    let ended = within_timeout(alice.message()).await.unwrap_err();
    assert_eq!(ended.code(), Code::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread")]
async fn anonymous_watches_end_when_authentication_is_enabled() {
    let secured = SecuredMember::start().await;
    let mut auth = secured.auth().await;
    let off = with(&secured.root, pb::AuthDisableRequest {});
    auth.auth_disable(off).await.unwrap();
    let (say, receiver) = mpsc::channel(4);
    let mut client = WatchClient::new(secured.member.channel().await);
    let request = Request::new(ReceiverStream::new(receiver));
    let answers = client.watch(request).await.unwrap().into_inner();
    let mut watching = TestWatch { requests: say, answers };
    assert!(!watching.create("a", "").await.canceled);
    auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    let ended = watching.next().await;
    assert!(ended.canceled, "{ended:?}");
    assert!(ended.cancel_reason.ends_with("etcdserver: user name is empty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_password_or_a_deleted_user_ends_sessions() {
    let secured = SecuredMember::start().await;
    secured.permit(Type::Readwrite, "a", "b").await;
    let alice = secured.log_in("alice").await;
    let mut kv = secured.member.kv().await;
    kv.put(with(&alice, put("a", "1"))).await.unwrap();
    let mut watching = TestWatch::open(&secured, &alice).await;
    assert!(!watching.create("a", "").await.canceled);

    let mut auth = secured.auth().await;
    let change = pb::AuthUserChangePasswordRequest {
        name: "alice".into(),
        password: "another password".into(),
        ..Default::default()
    };
    auth.user_change_password(with(&secured.root, change)).await.unwrap();
    let error = kv.put(with(&alice, put("a", "2"))).await.unwrap_err();
    assert_refused(&error, Code::Unauthenticated, BAD_TOKEN);
    assert!(watching.next().await.canceled);

    let again = log_in_as(&mut auth, "default", "alice", "another password").await;
    let again = again.unwrap();
    kv.put(with(&again, put("a", "3"))).await.unwrap();
    let delete = pb::AuthUserDeleteRequest { name: "alice".into() };
    auth.user_delete(with(&secured.root, delete)).await.unwrap();
    let error = kv.range(with(&again, get("a"))).await.unwrap_err();
    assert_refused(&error, Code::Unauthenticated, BAD_TOKEN);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_known_after_a_restart() {
    let mut secured = SecuredMember::start().await;
    secured.member = secured.member.restart().await;
    let mut kv = secured.member.kv().await;
    kv.put(with(&secured.root, put("a", "1"))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn operations_in_transactions_and_of_leases_need_permissions() {
    let secured = SecuredMember::start().await;
    secured.permit(Type::Write, "a", "b").await;
    secured.permit(Type::Read, "r", "s").await;
    let alice = secured.log_in("alice").await;
    let mut kv = secured.member.kv().await;
    kv.put(with(&alice, put("a", "1"))).await.unwrap();
    let op = |op| RequestOp { request: Some(op) };
    let own = || op(Op::RequestPut(put("a", "2")));
    let foreign = || op(Op::RequestPut(put("x", "2")));
    let previous = || {
        let prev_kv = PutRequest { prev_kv: true, ..put("a", "2") };
        op(Op::RequestPut(prev_kv))
    };
    let nest = |inner: RequestOp| {
        op(Op::RequestTxn(TxnRequest { failure: vec![inner], ..TxnRequest::default() }))
    };
    let txn = |ops: Vec<RequestOp>| TxnRequest { success: ops, ..TxnRequest::default() };
    kv.txn(with(&alice, txn(vec![own()]))).await.unwrap();
    for bad in [
        vec![own(), foreign()],
        vec![nest(foreign())],
        vec![nest(nest(foreign()))],
        vec![previous()],
        vec![nest(previous())],
    ] {
        let error = kv.txn(with(&alice, txn(bad))).await.unwrap_err();
        assert_refused(&error, Code::PermissionDenied, DENIED);
    }

    let mut leases = LeaseClient::new(secured.member.channel().await);
    let lease = LeaseGrantRequest { ttl: 600, id: 9 };
    leases.lease_grant(with(&secured.root, lease)).await.unwrap();
    let attached = |key: &str| PutRequest { lease: 9, ..put(key, "v") };
    kv.put(with(&secured.root, attached("x"))).await.unwrap();
    kv.put(with(&secured.root, attached("r"))).await.unwrap();
    let error = kv.put(with(&alice, attached("a"))).await.unwrap_err();
    assert_refused(&error, Code::PermissionDenied, DENIED);
    let revoke = pb::LeaseRevokeRequest { id: 9 };
    let error = leases.lease_revoke(with(&alice, revoke)).await.unwrap_err();
    assert_refused(&error, Code::PermissionDenied, DENIED);
    let look = LeaseTimeToLiveRequest { id: 9, keys: true };
    let error = leases.lease_time_to_live(with(&alice, look)).await;
    assert_refused(&error.unwrap_err(), Code::PermissionDenied, DENIED);
    let look = LeaseTimeToLiveRequest { id: 9, keys: false };
    let seen = leases.lease_time_to_live(with(&alice, look)).await;
    assert_eq!(seen.unwrap().into_inner().granted_ttl, 600);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_keys_of_a_lease_decide_and_not_those_between_them() {
    const KEYS: [(&str, bool); 6] =
        [("a", false), ("b", true), ("bz", true), ("c", false), ("d", true), ("e", false)];
    let secured = SecuredMember::start().await;
    secured.permit(Type::Readwrite, "b", "c").await;
    secured.permit(Type::Readwrite, "d", "e").await;
    let alice = secured.log_in("alice").await;
    let mut kv = secured.member.kv().await;
    let mut leases = LeaseClient::new(secured.member.channel().await);

    // The bits of a lease's id select its keys.
    for id in 1..1_i64 << KEYS.len() {
        leases.lease_grant(with(&secured.root, LeaseGrantRequest { ttl: 600, id })).await.unwrap();
        let attached = |key: &str| PutRequest { lease: id, ..put(key, "v") };
        let mut expected = Ok(());
        for (_, (key, is_hers)) in KEYS.iter().enumerate().filter(|(bit, _)| id & (1 << bit) != 0) {
            kv.put(with(&secured.root, attached(key))).await.unwrap();
            if !is_hers {
                expected = Err(Code::PermissionDenied);
            }
        }

        let written = kv.put(with(&alice, attached("b"))).await;
        assert_eq!(written.map(drop).map_err(|error| error.code()), expected, "{id:06b}");
        let revoked = leases.lease_revoke(with(&alice, pb::LeaseRevokeRequest { id })).await;
        assert_eq!(revoked.map(drop).map_err(|error| error.code()), expected, "{id:06b}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_keepalive_stream_ends_with_its_permission() {
    let secured = SecuredMember::start().await;
    secured.permit(Type::Readwrite, "a", "b").await;
    let alice = secured.log_in("alice").await;
    let mut leases = LeaseClient::new(secured.member.channel().await);
    let lease = LeaseGrantRequest { ttl: 600, id: 9 };
    leases.lease_grant(with(&alice, lease)).await.unwrap();
    let (sender, receiver) = mpsc::channel(4);
    let request = with(&alice, ReceiverStream::new(receiver));
    let answers = leases.lease_keep_alive(request).await.unwrap();
    let mut answers = answers.into_inner();
    sender.send(LeaseKeepAliveRequest { id: 9 }).await.unwrap();
    assert_eq!(within_timeout(answers.message()).await.unwrap().unwrap().ttl, 600);
    secured.forbid("a", "b").await;
    sender.send(LeaseKeepAliveRequest { id: 9 }).await.unwrap();
    let error = within_timeout(answers.message()).await.unwrap_err();
    assert_refused(&error, Code::PermissionDenied, DENIED);
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_different_wrong_passwords_lock_a_user_for_the_address_they_came_from() {
    let secured = SecuredMember::start().await;
    let mut auth = secured.auth().await;
    const FAILED: &str = "etcdserver: authentication failed, invalid user ID or password";
    // A service that still has an old password counts once.
    let repeated = std::iter::repeat_n("old".to_owned(), 3);
    let guesses = repeated.chain((1..10).map(|number| format!("guess {number}")));
    for name in ["alice", "not there"] {
        for guess in guesses.clone() {
            let failed = log_in_as(&mut auth, "default", name, &guess).await;
            assert_refused(&failed.unwrap_err(), Code::InvalidArgument, FAILED);
        }
        let locked = log_in_as(&mut auth, "default", name, "alice's password").await;
        let text = "etcdserver: too many requests";
        assert_refused(&locked.unwrap_err(), Code::ResourceExhausted, text);
    }
    secured.log_in("nobody").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_do_not_reveal_whether_another_tenant_exists() {
    let secured = SecuredMember::start().await;
    let mut kv = secured.member.kv().await;
    let alice = secured.log_in("alice").await;
    let error = kv.range(with_under(&alice, "nowhere", get("a"))).await;
    assert_refused(&error.unwrap_err(), Code::PermissionDenied, DENIED);
    let unknown = log_in_as(&mut secured.auth().await, "nowhere", "root", "x").await;
    let text = "etcdserver: authentication failed, invalid user ID or password";
    assert_refused(&unknown.unwrap_err(), Code::InvalidArgument, text);
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_only_contain_tenants_that_the_caller_may_list() {
    let secured = SecuredMember::start().await;
    let alice = secured.log_in("alice").await;
    let shows_tenants = async |token: &str| {
        let header = format!("authorization: Bearer {token}\r\n");
        let response = secured.member.http_with("GET", "/metrics", &header);
        let (status, text) = response.await;
        assert_eq!(status, 200);
        assert!(text.contains("meridian_node_tenants 1"));
        text.contains("tenant=")
    };
    assert!(shows_tenants(&secured.root).await);
    assert!(!shows_tenants(&alice).await);
    assert!(!shows_tenants("mrs_forged").await);
    let (_, text) = secured.member.http("GET", "/metrics").await;
    assert!(!text.contains("tenant="));
}
