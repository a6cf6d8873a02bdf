//! Logins of etcd's clients, which send no metadata of Meridian and never log in again.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use tonic::{Request, Status};

use super::configuration::run_all;
use super::team::expect;
use super::{SecuredMember, enable_authentication, log_in, log_in_as, password, user, with};
use crate::requests::{get, put};

const FAILED: &str = "etcdserver: authentication failed, invalid user ID or password";

async fn authenticate(
    secured: &SecuredMember,
    name: &str,
    password: &str,
) -> Result<String, Status> {
    let login = pb::AuthenticateRequest { name: name.into(), password: password.into() };
    Ok(secured.auth().await.authenticate(login).await?.into_inner().token)
}

/// Creates the tenant `acme`, whose key `tenant` differs from that of `default`. Returns the
/// session of its root.
async fn add_acme(secured: &SecuredMember) -> String {
    run_all(secured, &["tenant create acme", "kv put tenant default"]).await;
    let mut auth = secured.auth().await;
    enable_authentication(&mut auth, "acme").await;
    let root = log_in(&mut auth, "acme", "root").await.unwrap();
    secured.member.kv().await.put(with(&root, put("tenant", "acme"))).await.unwrap();
    root
}

async fn tenant_of(secured: &SecuredMember, session: &str) -> Result<String, Status> {
    let found = secured.member.kv().await.range(with(session, get("tenant"))).await?.into_inner();
    Ok(found.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.value)).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_token_may_be_sent_twice() {
    let secured = SecuredMember::start().await;
    let mut kv = secured.member.kv().await;
    let twice = |second: &str| {
        let mut request: Request<_> = with(&secured.root, put("k", "1"));
        request.metadata_mut().append("token", second.parse().unwrap());
        request
    };

    kv.put(twice(&secured.root)).await.unwrap();
    let status = kv.put(twice(&secured.log_in("alice").await)).await.unwrap_err();
    assert_eq!(status.message(), "etcdserver: invalid auth token");
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_name_selects_its_tenant() {
    let secured = SecuredMember::start().await;
    let root = add_acme(&secured).await;
    let session = authenticate(&secured, "root@acme", &password("root")).await.unwrap();
    assert_eq!(tenant_of(&secured, &session).await.unwrap(), "acme");

    // A client that logs in again also sends its previous session.
    let login = pb::AuthenticateRequest { name: "root@acme".into(), password: password("root") };
    let again = secured.auth().await.authenticate(with(&session, login)).await.unwrap();
    assert_eq!(tenant_of(&secured, &again.into_inner().token).await.unwrap(), "acme");

    // No error shows which tenants and users exist.
    run_all(&secured, &["tenant create open"]).await;
    for name in ["root@acme", "alice@acme", "root@absent", "root@open", "@acme", "root@"] {
        let status = authenticate(&secured, name, &password("alice")).await.unwrap_err();
        assert_eq!(status.message(), FAILED, "{name}");
    }
    let mut auth = secured.auth().await;
    let named = log_in_as(&mut auth, "default", "root@acme", &password("root")).await;
    assert_eq!(named.unwrap_err().message(), FAILED);

    let change = pb::AuthUserChangePasswordRequest {
        name: "root".into(),
        password: "another password".into(),
        ..Default::default()
    };
    auth.user_change_password(with(&root, change)).await.unwrap();
    assert!(tenant_of(&secured, &session).await.is_err());
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_with_two_meanings_keeps_both_logins() {
    let secured = SecuredMember::start().await;
    let mut auth = secured.auth().await;
    auth.user_add(with(&secured.root, user("root@acme"))).await.unwrap();
    run_all(&secured, &["access bind add root@acme root"]).await;
    let (own, other) = (password("root@acme"), password("root"));
    authenticate(&secured, "root@acme", &own).await.unwrap();

    let root = add_acme(&secured).await;
    for (password, tenant) in [(&own, "default"), (&other, "acme")] {
        let session = authenticate(&secured, "root@acme", password).await.unwrap();
        assert_eq!(tenant_of(&secured, &session).await.unwrap(), tenant);
    }

    // Neither the lock nor the policy of one tenant affects the user of the other.
    run_all(&secured, &["access policy set --lock-after 1"]).await;
    log_in_as(&mut auth, "default", "root@acme", "wrong").await.unwrap_err();
    log_in_as(&mut auth, "default", "root@acme", &own).await.unwrap_err();
    let session = authenticate(&secured, "root@acme", &other).await.unwrap();
    expect(
        &secured,
        &[(&session, "kv get tenant", "ok acme"), (&root, "kv get tenant", "ok acme")],
    )
    .await;
    secured.member.stop().await;
}

/// Uses a session until it fails, for at most `patience`. Returns whether it has failed.
async fn ends_while_used(secured: &SecuredMember, session: &str, patience: Duration) -> bool {
    let began = Instant::now();
    while began.elapsed() < patience {
        if tenant_of(secured, session).await.is_err() {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    false
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_lasts_while_it_is_used_unless_its_age_is_limited() {
    let unlimited = async {
        let secured = SecuredMember::with(&[("auth-token-ttl", "10")]).await;
        let (idle, used) = (secured.log_in("alice").await, secured.log_in("root").await);
        assert!(!ends_while_used(&secured, &used, Duration::from_secs(11)).await);

        // New rules make the member verify the session again, after its signed end.
        expect(&secured, &[(&used, "access role put other", "ok")]).await;
        tenant_of(&secured, &used).await.unwrap();
        let status = tenant_of(&secured, &idle).await.unwrap_err();
        assert_eq!(status.message(), "etcdserver: invalid auth token");
        secured.member.stop().await;
    };
    let limited = async {
        let secured = SecuredMember::with(&[("max-login-age", "10s")]).await;
        assert!(ends_while_used(&secured, &secured.root, Duration::from_mins(1)).await);
        secured.member.stop().await;
    };
    tokio::join!(Box::pin(unlimited), Box::pin(limited));
}
