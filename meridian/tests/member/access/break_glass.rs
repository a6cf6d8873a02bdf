//! Break-glass shares, the first administrator, and production mode.

use meridian_proto::api::v1 as api;
use meridian_proto::api::v1::break_glass_service_client::BreakGlassServiceClient;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use tonic::transport::Endpoint;
use tonic::{Code, Request};

use super::{SecuredMember, with};
use crate::requests::{assert_refused, get, put};
use crate::test_member::TestMember;
use crate::tls;

const EMPTY: &str = "etcdserver: user name is empty";

fn open(shares: &[String], reason: &str) -> api::OpenRequest {
    api::OpenRequest { shares: shares.to_vec(), reason: reason.into() }
}

#[tokio::test(flavor = "multi_thread")]
async fn enough_break_glass_shares_grant_full_access_until_they_are_replaced() {
    let secured = SecuredMember::start().await;
    let mut glass = BreakGlassServiceClient::new(secured.member.channel().await);
    let make = |needed, made| api::MakeSharesRequest { needed, made };
    let alice = secured.log_in("alice").await;
    for who in [with(&alice, make(2, 3)), Request::new(make(2, 3))] {
        assert!(glass.make_shares(who).await.is_err());
    }
    let none = glass.show_shares(with(&secured.root, api::ShowSharesRequest {})).await;
    assert_eq!(none.unwrap().into_inner().made, 0);
    let made = glass.make_shares(with(&secured.root, make(2, 3))).await;
    let shares = made.unwrap().into_inner().shares;
    assert_eq!(shares.len(), 3);

    let error = glass.open(open(&shares[..1], "drill")).await.unwrap_err();
    assert!(error.message().contains("2 shares are required"), "{error:?}");
    let error = glass.open(open(&shares[..2], " ")).await.unwrap_err();
    assert_eq!(error.code(), Code::InvalidArgument);
    let opened = glass.open(open(&shares[1..], "drill")).await.unwrap().into_inner();
    let mut kv = secured.member.kv().await;
    kv.put(with(&opened.token, put("anything", "v"))).await.unwrap();
    let again = glass.make_shares(with(&opened.token, make(2, 2))).await;
    let again = again.unwrap().into_inner().shares;
    // New shares invalidate the old ones and the tokens that were created with them.
    let error = kv.put(with(&opened.token, put("anything", "v"))).await.unwrap_err();
    assert_eq!(error.code(), Code::Unauthenticated);
    // Wrong shares do not lock out valid ones.
    for _ in 0..12 {
        assert!(glass.open(open(&shares[..2], "drill")).await.is_err());
    }
    assert!(glass.open(open(&again, "drill")).await.is_ok());
    let log = secured.member.http("GET", "/metrics").await.1;
    assert!(log.contains("meridian_node_break_glass_total{outcome=\"opened\"}"));
}

/// A member in production mode, with certificates on both ports.
async fn production(dir: &std::path::Path, authority: &tls::Authority) -> TestMember {
    tls::write(dir, &tls::issue(authority));
    let path = |name: &str| dir.join(name).display().to_string();
    std::fs::write(dir.join("ca.pem"), authority.pem()).unwrap();
    let (cert, key, ca) = (path("cert.pem"), path("key.pem"), path("ca.pem"));
    let flags = [
        ("mode", "production"),
        ("listen-peer-urls", "https://127.0.0.1:0"),
        ("peer-cert-file", cert.as_str()),
        ("peer-key-file", key.as_str()),
        ("peer-trusted-ca-file", ca.as_str()),
    ];
    tls::serve(dir, &flags).await
}

#[tokio::test(flavor = "multi_thread")]
async fn production_mode_requires_authentication_and_issues_a_token_to_the_first_administrator() {
    let (authority, dir) = (tls::authority(), tempfile::tempdir().unwrap());
    let member = production(dir.path(), &authority).await;
    let url = format!("https://{}", member.authority());
    let endpoint = Endpoint::from_shared(url).unwrap().tls_config(tls::client(&authority));
    let channel = endpoint.unwrap().connect().await.unwrap();
    let mut kv = KvClient::new(channel.clone());
    let mut auth = AuthClient::new(channel.clone());
    let error = kv.range(get("a")).await.unwrap_err();
    assert_refused(&error, Code::InvalidArgument, EMPTY);

    let file = member.server().data_dir().join("bootstrap-token");
    // Without waiting: the member is ready.
    let token = std::fs::read_to_string(&file).unwrap().trim().to_owned();
    let mode = std::os::unix::fs::PermissionsExt::mode(&file.metadata().unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    kv.put(with(&token, put("a", "v"))).await.unwrap();
    let error = auth.auth_disable(with(&token, pb::AuthDisableRequest {})).await;
    assert_eq!(error.unwrap_err().code(), Code::FailedPrecondition);
    // The default policy applies, although none is stored.
    let weak = |password: &str| {
        let (name, password) = ("weak".into(), password.into());
        with(&token, pb::AuthUserAddRequest { name, password, ..Default::default() })
    };
    let error = auth.user_add(weak("elevenchars")).await.unwrap_err();
    assert!(error.message().contains("12"), "{error}");
    auth.user_add(weak("twelve-chars")).await.unwrap();

    // A new tenant requires authentication from the start, and the administrator of the default tenant has no access to
    // it.
    let mut tenants = api::tenant_service_client::TenantServiceClient::new(channel.clone());
    let create = api::CreateTenantRequest { name: "other".into(), ..Default::default() };
    tenants.create(with(&token, create)).await.unwrap();
    for token in ["", &token] {
        let mut request = Request::new(put("a", "v"));
        if !token.is_empty() {
            request = with(token, put("a", "v"));
        }
        let name = "other".parse().unwrap();
        request.metadata_mut().insert("meridian-tenant", name);
        assert!(kv.put(request).await.is_err(), "{token:?}");
    }
    // A request that names an administrator completes the tenant once; a second one is rejected.
    let named = || api::CreateTenantRequest {
        name: "other".into(),
        administrator: "spiffe://prod.example/team/ann".into(),
        ..Default::default()
    };
    tenants.create(with(&token, named())).await.unwrap();
    let again = tenants.create(with(&token, named())).await.unwrap_err();
    assert_eq!(again.code(), Code::AlreadyExists);
    member.stop().await;
}
