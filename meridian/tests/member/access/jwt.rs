//! JWTs over real sockets: used directly or exchanged for a session, and rejected after their issuer was removed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_client::{Client, Options};
use meridian_domain::access::change::AccessChange;
use meridian_domain::access::principal::Subject;
use meridian_domain::access::role::Assignment;
use meridian_domain::access::trust::{Algorithm, Issuer, Trust};
use meridian_domain::intent::Intent;
use meridian_member::authn::home_tenants::CHECK_EVERY;
use meridian_member::authn::unix_ms;
use meridian_proto::authpb::permission::Type;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_proto::v3lockpb::LockRequest;
use meridian_proto::v3lockpb::lock_client::LockClient;
use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tonic::{Code, Request};

use super::credentials::change;
use super::permissions::TestWatch;
use super::{
    SecuredMember, enable_authentication, log_in, log_in_as, with, with_under, within_timeout,
};
use crate::requests::{assert_refused, get, put};

const BAD_TOKEN: &str = "etcdserver: invalid auth token";
const DENIED: &str = "etcdserver: permission denied";

/// An issuer with a key, and an HTTP server for its JWK set.
pub struct Authority {
    pub url: String,
    key: Arc<Mutex<Ed25519KeyPair>>,
    request_count: Arc<AtomicUsize>,
}

fn b64(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// The id of a key: the encoded public key.
fn kid(key: &Ed25519KeyPair) -> String {
    b64(key.public_key())
}

fn key_set(key: &Ed25519KeyPair) -> String {
    let x = kid(key);
    json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": x, "x": x}]}).to_string()
}

impl Authority {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        let key = Arc::new(Mutex::new(Ed25519KeyPair::generate().unwrap()));
        let request_count = Arc::new(AtomicUsize::new(0));
        let (member, count) = (Arc::clone(&key), Arc::clone(&request_count));
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                count.fetch_add(1, Ordering::SeqCst);
                let mut request = [0; 2048];
                let _ = stream.read(&mut request).await;
                let body = key_set(&member.lock());
                let length = body.len();
                let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{body}");
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        });
        Self { url, key, request_count }
    }

    pub fn issuer(&self) -> Issuer {
        Issuer {
            name: "idp".into(),
            issuer: "https://idp.example".into(),
            audiences: vec!["meridian".into()],
            algorithms: vec![Algorithm::EdDsa],
            keys_url: self.url.as_str().into(),
            groups_claim: "groups".into(),
            ..Issuer::default()
        }
    }

    fn issue_token(&self, name: &str, groups: &[&str], lasts_s: u64) -> String {
        self.issue_token_as("https://idp.example", name, groups, lasts_s)
    }

    fn issue_token_as(&self, issuer: &str, name: &str, groups: &[&str], lasts_s: u64) -> String {
        let now = unix_ms() / 1000;
        self.sign(&json!({
            "iss": issuer, "aud": "meridian", "sub": name, "groups": groups,
            "nbf": now - 1, "exp": now + lasts_s,
        }))
    }

    /// The JWK set.
    pub fn keys(&self) -> String {
        key_set(&self.key.lock())
    }

    /// Signs any claims.
    pub fn sign(&self, claims: &serde_json::Value) -> String {
        let key = self.key.lock();
        let header = json!({"alg": "EdDSA", "kid": kid(&key)});
        let text = format!("{}.{}", b64(header.to_string()), b64(claims.to_string()));
        let signature = key.sign(text.as_bytes());
        format!("{text}.{}", b64(signature.as_ref()))
    }
}

fn bearer<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {token}").parse().unwrap();
    request.metadata_mut().insert("authorization", value);
    request
}

pub fn trust(issuers: Vec<Issuer>) -> AccessChange {
    AccessChange::TrustSet(Trust { issuers, ..Trust::default() })
}

/// A member that trusts an issuer. The group `dev` of the issuer has the role `r` with all permissions on the key `a`.
async fn start(authority: &Authority) -> SecuredMember {
    let secured = SecuredMember::start().await;
    secured.permit(Type::Readwrite, "a", "b").await;
    let (member, root) = (&secured.member, &secured.root);
    change(member, root, trust(vec![authority.issuer()])).await;
    let assign = AccessChange::Assign {
        subject: Subject::Group("idp|dev".into()),
        assignment: Assignment::of("r"),
    };
    change(member, root, assign).await;
    secured
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jwt_has_the_roles_of_its_groups_at_once_and_in_a_session() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let mut kv = secured.member.kv().await;
    let ann = authority.issue_token("ann", &["dev"], 600);
    kv.put(bearer(&ann, put("a", "v"))).await.unwrap();
    kv.put(with(&ann, put("a", "bare"))).await.unwrap();
    let error = kv.put(bearer(&ann, put("x", "v"))).await.unwrap_err();
    assert_refused(&error, Code::PermissionDenied, DENIED);
    let bob = authority.issue_token("bob", &["ops"], 600);
    let error = kv.range(bearer(&bob, get("a"))).await.unwrap_err();
    assert_refused(&error, Code::PermissionDenied, DENIED);
    // Clients that only support user names and passwords send the JWT as a password.
    let mut auth = secured.auth().await;
    let session = log_in_as(&mut auth, "default", "ann", &ann).await.unwrap();
    kv.put(with(&session, put("a", "session"))).await.unwrap();
    let other = log_in_as(&mut auth, "default", "root", &ann).await;
    assert_refused(
        &other.unwrap_err(),
        Code::InvalidArgument,
        "etcdserver: authentication failed, invalid user ID or password",
    );
    assert_eq!(
        authority.request_count.load(Ordering::SeqCst),
        1,
        "the keys were fetched more than once"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_key_ids_cause_only_one_fetch() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let mut kv = secured.member.kv().await;
    let stranger = Authority::start().await;
    for n in 0..50 {
        let forged = stranger.issue_token(&format!("ann{n}"), &["dev"], 600);
        let error = kv.range(bearer(&forged, get("a"))).await.unwrap_err();
        assert_refused(&error, Code::Unauthenticated, BAD_TOKEN);
        if n == 0 {
            // From now on, each token has a different key id.
            *stranger.key.lock() = Ed25519KeyPair::generate().unwrap();
        }
    }
    assert_eq!(authority.request_count.load(Ordering::SeqCst), 1);
    assert_eq!(
        stranger.request_count.load(Ordering::SeqCst),
        0,
        "the keys of an untrusted issuer were fetched"
    );
    let over = authority.issue_token("ann", &["dev"], 0);
    let error = kv.range(bearer(&over, get("a"))).await;
    // Clocks may differ by one minute.
    assert!(error.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_or_removed_issuer_ends_its_sessions_and_watches() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let ann = authority.issue_token("ann", &["dev"], 600);
    let mut auth = secured.auth().await;
    let session = log_in_as(&mut auth, "default", "ann", &ann).await.unwrap();
    let mut direct = TestWatch::open(&secured, &ann).await;
    assert!(!direct.create("a", "b").await.canceled);
    let mut by_session = TestWatch::open(&secured, &session).await;
    assert!(!by_session.create("a", "b").await.canceled);
    // Any change of the issuer's settings ends the sessions that were created with its tokens.
    let mut stricter = authority.issuer();
    stricter.audiences.push("more".into());
    change(&secured.member, &secured.root, trust(vec![stricter])).await;
    for watching in [&mut direct, &mut by_session] {
        let ended = watching.next().await;
        assert!(ended.canceled, "{ended:?}");
        assert!(ended.cancel_reason.ends_with(BAD_TOKEN), "{ended:?}");
    }
    let mut kv = secured.member.kv().await;
    let error = kv.range(with(&session, get("a"))).await.unwrap_err();
    assert_refused(&error, Code::Unauthenticated, BAD_TOKEN);
    kv.range(bearer(&ann, get("a"))).await.unwrap();
    change(&secured.member, &secured.root, trust(vec![])).await;
    let error = kv.range(bearer(&ann, get("a"))).await.unwrap_err();
    assert_refused(&error, Code::Unauthenticated, BAD_TOKEN);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jwt_is_only_valid_in_tenants_that_trust_its_issuer() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let mut tenants = meridian_proto::api::v1::tenant_service_client::TenantServiceClient::new(
        secured.member.channel().await,
    );
    let create =
        meridian_proto::api::v1::CreateTenantRequest { name: "other".into(), ..Default::default() };
    tenants.create(with(&secured.root, create)).await.unwrap();
    enable_authentication(&mut secured.auth().await, "other").await;
    let ann = authority.issue_token("ann", &["dev"], 600);
    let mut kv = secured.member.kv().await;
    let error = kv.range(with_under(&ann, "other", get("a"))).await;
    assert_refused(&error.unwrap_err(), Code::Unauthenticated, BAD_TOKEN);
    kv.range(with(&ann, get("a"))).await.unwrap();
    // Two different tokens in the same header are ambiguous and rejected.
    let beside = |second: &str| {
        let mut twice = bearer(&ann, get("a"));
        twice.metadata_mut().append("authorization", format!("Bearer {second}").parse().unwrap());
        twice
    };
    kv.range(beside(&ann)).await.unwrap();
    let ambiguous = kv.range(beside(&secured.root)).await.unwrap_err();
    assert_refused(&ambiguous, Code::Unauthenticated, BAD_TOKEN);
    let none = pb::AuthenticateRequest { name: "ann".into(), password: ann.replace('.', ".x") };
    assert!(secured.auth().await.authenticate(none).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_for_a_lock_ends_when_the_jwt_expires() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let punctual = Issuer { skew_seconds: 0, ..authority.issuer() };
    change(&secured.member, &secured.root, trust(vec![punctual])).await;
    let channel = secured.member.channel().await;
    let mut locks = LockClient::new(channel.clone());
    let mut leases = LeaseClient::new(channel);
    // The leases outlive the test, so no lock request ends because of its lease.
    let mut acquire = async |token: &str| {
        let grant = with(&secured.root, pb::LeaseGrantRequest { ttl: 600, id: 0 });
        let lock = LockRequest {
            name: "a".into(),
            lease: leases.lease_grant(grant).await.unwrap().into_inner().id,
        };
        within_timeout(locks.lock(with(token, lock))).await
    };
    acquire(&secured.root).await.unwrap();
    let ann = authority.issue_token("ann", &["dev"], 5);
    let expired = acquire(&ann).await.unwrap_err();
    assert_eq!(expired.message(), BAD_TOKEN);
}

/// This stream always looks at its credential after the expiry; others do when it expires during their work.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_stream_of_renewals_ends_after_its_jwt_has_expired() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let punctual = Issuer { skew_seconds: 0, ..authority.issuer() };
    change(&secured.member, &secured.root, trust(vec![punctual])).await;

    let mut leases = LeaseClient::new(secured.member.channel().await);
    let ann = authority.issue_token("ann", &["dev"], 6);
    let idle = futures::stream::pending::<pb::LeaseKeepAliveRequest>();
    let mut answers = leases.lease_keep_alive(with(&ann, idle)).await.unwrap().into_inner();
    let expired = within_timeout(answers.message()).await.unwrap_err();
    assert_eq!(expired.message(), BAD_TOKEN);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_and_an_audit_reader_continue_with_the_next_token_in_a_file() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let punctual = Issuer { skew_seconds: 0, ..authority.issuer() };
    change(&secured.member, &secured.root, trust(vec![punctual])).await;
    let subject = Subject::Group("idp|dev".into());
    let assign = AccessChange::Assign { subject, assignment: Assignment::of("meridian:auditor") };
    change(&secured.member, &secured.root, assign).await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    std::fs::write(&file, authority.issue_token("ann", &["dev"], 4)).unwrap();
    let client = Client::connect([secured.member.authority()], Options::default()).await.unwrap();
    let client = client.with_token_file(&file).unwrap();
    let mut watch = client.watch("a").await.unwrap();
    let mut tail = client.audit_tail(0, 1, true, false);
    let last = within_timeout(tail.next()).await.unwrap().unwrap().index;
    std::fs::write(&file, authority.issue_token("ann", &["dev"], 600)).unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    client.put("a", "1").await.unwrap();
    let next = within_timeout(tail.next()).await.unwrap().unwrap();
    assert_eq!(next.index, last + 1);
    let changes = within_timeout(watch.next()).await.unwrap().unwrap();
    assert_eq!(changes.events.len(), 1);
}

/// Creates the tenant `create_other_tenant`, which trusts these issuers, and returns a session of its user `root`.
async fn create_other_tenant(secured: &SecuredMember, issuers: Vec<Issuer>) -> String {
    let channel = secured.member.channel().await;
    let mut tenants =
        meridian_proto::api::v1::tenant_service_client::TenantServiceClient::new(channel);
    let create =
        meridian_proto::api::v1::CreateTenantRequest { name: "other".into(), ..Default::default() };
    tenants.create(with(&secured.root, create)).await.unwrap();
    let mut auth = secured.auth().await;
    enable_authentication(&mut auth, "other").await;
    let root = log_in(&mut auth, "other", "root").await.unwrap();
    let trusting = Intent::Access(trust(issuers));
    let pipeline = &secured.member.server().pipeline;
    let ctx = pipeline.context(&with_under(&root, "other", ())).unwrap();
    pipeline.write(&ctx, trusting).await.unwrap();
    // The list of issuers is refreshed periodically.
    tokio::time::sleep(2 * CHECK_EVERY).await;
    root
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_cannot_take_over_callers_of_default() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let root = create_other_tenant(&secured, vec![authority.issuer()]).await;
    let mut kv = secured.member.kv().await;
    kv.put(with(&secured.root, put("a", "default"))).await.unwrap();
    kv.put(with_under(&root, "other", put("a", "other"))).await.unwrap();
    let pipeline = &secured.member.server().pipeline;
    let ctx = pipeline.context(&with_under(&root, "other", ())).unwrap();
    for group in ["idp|dev", "idp|ops"] {
        let subject = Subject::Group(group.into());
        let assign = AccessChange::Assign { subject, assignment: Assignment::of("root") };
        pipeline.write(&ctx, Intent::Access(assign)).await.unwrap();
    }
    // Only `dev` has permissions in `default`.
    for (group, expected) in [("dev", "default"), ("ops", "other")] {
        let token = authority.issue_token("ann", &[group], 600);
        let found = kv.range(with(&token, get("a"))).await.unwrap().into_inner();
        assert_eq!(found.kvs[0].value, expected.as_bytes(), "{group}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_tenant_is_no_longer_the_home_of_callers() {
    use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
    use meridian_proto::api::v1::{CreateTenantRequest, DeleteTenantRequest};

    let authority = Authority::start().await;
    let secured = start(&authority).await;
    create_other_tenant(&secured, vec![authority.issuer()]).await;
    let mut kv = secured.member.kv().await;
    let token = authority.issue_token("ann", &["ops"], 600);
    // Now the member knows that the tenant trusts the issuer.
    kv.range(with(&token, get("a"))).await.unwrap_err();
    let mut tenants = TenantServiceClient::new(secured.member.channel().await);
    // The number of tenants does not show that one was deleted.
    let create = CreateTenantRequest { name: "without-rules".into(), ..Default::default() };
    tenants.create(with(&secured.root, create)).await.unwrap();
    tenants
        .delete(with(&secured.root, DeleteTenantRequest { name: "other".into() }))
        .await
        .unwrap();

    let root = create_other_tenant(&secured, vec![authority.issuer()]).await;
    kv.put(with_under(&root, "other", put("a", "other"))).await.unwrap();
    let pipeline = &secured.member.server().pipeline;
    let ctx = pipeline.context(&with_under(&root, "other", ())).unwrap();
    let subject = Subject::Group("idp|ops".into());
    let assign = AccessChange::Assign { subject, assignment: Assignment::of("root") };
    pipeline.write(&ctx, Intent::Access(assign)).await.unwrap();
    let token = authority.issue_token("bob", &["ops"], 600);
    let found = kv.range(with(&token, get("a"))).await.unwrap().into_inner();
    assert_eq!(found.kvs[0].value, "other".as_bytes());
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_issuers_of_a_tenant_do_not_delay_other_tenants() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = silent.local_addr().unwrap();
    let dead = |n| Issuer {
        name: format!("dead-{n}").into(),
        issuer: format!("https://dead-{n}.example").into(),
        keys_url: format!("http://{address}/{n}").into(),
        ..authority.issuer()
    };
    create_other_tenant(&secured, (0..20).map(dead).collect()).await;
    let mut waiting = tokio::task::JoinSet::new();
    for n in 0..20 {
        let issuer = format!("https://dead-{n}.example");
        let eve = authority.issue_token_as(&issuer, "eve", &["dev"], 600);
        let mut kv = secured.member.kv().await;
        waiting.spawn(async move { kv.range(with_under(&eve, "other", get("a"))).await });
    }
    // The requests for keys are running and never get a response.
    let connection = within_timeout(silent.accept()).await.unwrap();
    let ann = authority.issue_token("ann", &["dev"], 600);
    let mut kv = secured.member.kv().await;
    kv.range(with(&ann, get("a"))).await.unwrap();
    while let Some(error) = waiting.join_next().await {
        assert_refused(&error.unwrap().unwrap_err(), Code::Unauthenticated, BAD_TOKEN);
    }
    drop(connection);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_of_another_tenant_is_not_waited_for() {
    let authority = Authority::start().await;
    let secured = start(&authority).await;
    // Another tenant configures a URL for keys that never responds.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let keys_url = format!("http://{}/keys", silent.local_addr().unwrap());
    let issuer = Issuer { keys_url: keys_url.into(), ..authority.issuer() };
    create_other_tenant(&secured, vec![issuer]).await;

    let ann = authority.issue_token("ann", &["dev"], 600);
    let mut kv = secured.member.kv().await;
    kv.range(with_under(&ann, "default", get("a"))).await.unwrap();
    let connection = tokio::time::timeout(Duration::ZERO, silent.accept()).await;
    assert!(connection.is_err(), "the other tenant's keys were fetched");
    kv.range(with_under(&ann, "other", get("a"))).await.unwrap_err();
    within_timeout(silent.accept()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_whose_keys_may_not_be_fetched_is_rejected() {
    let secured = super::SecuredMember::with(&[("jwt-key-hosts", "idp.example")]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    for (fields, is_accepted) in [
        ("issuer = 'https://idp.example'", true),
        ("issuer = 'https://other.example'", false),
        ("issuer = 'https://other.example'\nkeys_url = 'https://idp.example/keys'", true),
        ("issuer = 'https://idp.example'\nkeys_url = 'http://127.0.0.1:1/internal'", false),
    ] {
        let trust = format!(
            "[[issuers]]\nname = 'idp'\naudiences = ['meridian']\nalgorithms = ['ES256']\n{fields}\n"
        );
        std::fs::write(&file, trust).unwrap();
        let line = format!("access trust set --skip-key-check --file {}", file.path().display());
        let (succeeded, output) = super::configuration::run(&secured, &secured.root, &line).await;
        assert_eq!(succeeded, is_accepted, "{fields}: {output}");
        assert_eq!(output.contains("--jwt-key-hosts"), !is_accepted, "{output}");
    }
    secured.member.stop().await;
}
