//! Signing in to the console with an identity provider, and the ways in which such sign-ins are forged.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_domain::access::change::AccessChange;
use meridian_domain::access::principal::Subject;
use meridian_domain::access::role::Assignment;
use meridian_domain::access::trust::Issuer;
use meridian_member::authn::unix_ms;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::{Browser, first_session};
use crate::access::credentials::change;
use crate::access::jwt::{Authority, trust};
use crate::access::{enable_authentication, log_in};
use crate::rest::send_request;
use crate::test_member::TestMember;

const CLIENT: &str = "console";

/// The parameters of a URL or form.
fn parameters(text: &str) -> HashMap<String, String> {
    let query = text.split_once('?').map_or(text, |(_, query)| query);
    let uri: http::Uri = format!("/?{query}").parse().unwrap();
    let axum::extract::Query(found) = axum::extract::Query::try_from_uri(&uri).unwrap();
    found
}

/// An identity provider. It returns an ID token only for the expected code with the right verifier.
struct Provider {
    url: String,
    keys: Authority,
    /// The parameters with which the browser was sent to it.
    sign_in: Mutex<HashMap<String, String>>,
    /// Claims that replace those of the ID token.
    forged: Mutex<Value>,
    /// The response of the UserInfo endpoint.
    user_info: Mutex<(u16, Value)>,
}

/// Whether the body of a request has arrived.
fn is_complete(request: &[u8]) -> bool {
    let text = String::from_utf8_lossy(request);
    let Some((head, body)) = text.split_once("\r\n\r\n") else {
        return false;
    };
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    body.len() >= length.map_or(0, |length| length.parse().unwrap())
}

impl Provider {
    async fn start() -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = Arc::new(Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            keys: Authority::start().await,
            sign_in: Mutex::default(),
            forged: Mutex::new(json!({})),
            user_info: Mutex::new((200, json!({"sub": "ann"}))),
        });
        let serving = Arc::clone(&provider);
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; 16 << 10];
                let mut length = stream.read(&mut request).await.unwrap();
                // The body may come later than the head.
                while !is_complete(&request[..length]) {
                    length += stream.read(&mut request[length..]).await.unwrap();
                }
                let text = String::from_utf8_lossy(&request[..length]).into_owned();
                let (status, body) = serving.answer(&text);
                let length = body.len();
                let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n");
                let _ = stream.write_all((head + &body).as_bytes()).await;
            }
        });
        provider
    }

    fn answer(&self, request: &str) -> (u16, String) {
        let url = &self.url;
        if request.starts_with("GET /.well-known/openid-configuration ") {
            let document = json!({
                "issuer": url, "jwks_uri": self.keys.url,
                "authorization_endpoint": format!("{url}/authorize"), "token_endpoint": format!("{url}/token"),
                "userinfo_endpoint": format!("{url}/me"),
            });
            return (200, document.to_string());
        }
        if request.starts_with("GET /me ") {
            let (status, claims) = self.user_info.lock().clone();
            let has_token = request.contains("authorization: Bearer access\r\n");
            return (if has_token { status } else { 401 }, claims.to_string());
        }
        let form = parameters(request.split("\r\n\r\n").nth(1).unwrap());
        let sign_in = self.sign_in.lock().clone();
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&form["code_verifier"]));
        let is_valid = request.starts_with("POST /token ")
            && form["code"] == "good"
            && form["redirect_uri"] == sign_in["redirect_uri"]
            && challenge == sign_in["code_challenge"];
        if !is_valid {
            return (400, r#"{"error":"invalid_grant"}"#.into());
        }
        let now = unix_ms() / 1000;
        let mut claims = json!({
            "iss": url, "aud": CLIENT, "sub": "ann", "nonce": sign_in["nonce"], "iat": now, "exp": now + 60,
        });
        let forged = self.forged.lock().clone();
        claims.as_object_mut().unwrap().extend(forged.as_object().unwrap().clone());
        (200, json!({"id_token": self.keys.sign(&claims), "access_token": "access"}).to_string())
    }
}

/// Begins a sign-in. Returns the state that the provider must send back.
async fn begin(browser: &mut Browser, provider: &Provider) -> String {
    let begun = browser.post("/ui/session/oidc", &json!({"provider": "IdP"})).await;
    assert_eq!(begun.status, 200, "{}", begun.body);
    let location = begun.json()["location"].as_str().unwrap().to_owned();
    assert!(location.starts_with(&format!("{}/authorize?", provider.url)));
    let sign_in = parameters(&location);
    assert_eq!(sign_in["redirect_uri"], "http://test/ui/session/callback");
    assert_eq!(
        (&*sign_in["code_challenge_method"], &*sign_in["scope"]),
        ("S256", "openid profile")
    );
    let state = sign_in["state"].clone();
    *provider.sign_in.lock() = sign_in;
    state
}

/// Comes back from the provider. Returns the address of the next page.
async fn come_back(browser: &mut Browser, query: &str) -> String {
    let request = format!("GET /ui/session/callback?{query}");
    let link = ["Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate"];
    let page = browser.send(&request, &link, "").await;
    assert_eq!(page.status, 200, "{}", page.body);
    let (_, target) = page.body.split_once("0;url=").unwrap();
    target.split('"').next().unwrap().to_owned()
}

/// Entra ID sends up to 200 ids of groups.
async fn many_groups_fit_into_a_sign_in(served: &TestMember, root: &str, provider: &Provider) {
    let groups: Vec<String> =
        (0..200).map(|_| format!("{:032x}", rand::random::<u128>())).collect();
    let bound = format!("idp|{}", groups[170]);
    let subject = Subject::Group(bound.as_str().into());
    change(
        served,
        root,
        AccessChange::Assign { subject, assignment: Assignment::of("meridian:reader") },
    )
    .await;
    let mut browser = Browser::open(&served.authority());
    let state = begin(&mut browser, provider).await;
    *provider.forged.lock() = json!({"groups": groups, "email": "ann@example.com"});
    assert_eq!(come_back(&mut browser, &format!("code=good&state={state}")).await, "../");
    let session = first_session(&browser.renew().await);
    assert_eq!(session["name"], "ann@example.com");
    let bearer = format!("Authorization: Bearer {}", session["token"].as_str().unwrap());
    let me =
        send_request(&served.authority(), "POST /v1/access/whoami", &[&bearer], "").await.json();
    assert_eq!((&me["groups"], &me["display_name"]), (&json!([bound]), &session["name"]), "{me}");
}

/// The provider has only the subject in its ID tokens, or a part of the other claims.
async fn user_info_completes_the_id_token(served: &TestMember, provider: &Provider) {
    let ann =
        json!({"sub": "ann", "email": "ann@example.com", "groups": ["/sales/leads"], "nbf": 4e9});
    let unverified = json!({"email": "ceo@example.com", "email_verified": false});
    let (leads, unknown) = (json!(["idp|/sales/leads"]), json!("omitted"));
    for (signed, user_info, groups, name) in [
        (json!({}), (200, ann.clone()), &leads, "ann@example.com"),
        (json!({"groups": []}), (200, ann.clone()), &json!([]), "ann@example.com"),
        (unverified, (200, ann), &leads, ""),
        // Without an answer about this user, the denials of all groups apply.
        (json!({}), (200, json!({"sub": "bob", "groups": ["/leads"]})), &unknown, ""),
        (json!({}), (503, json!({})), &unknown, ""),
        (json!({"groups": ["/sales/leads"]}), (503, json!({})), &leads, ""),
    ] {
        let case = format!("{signed} {user_info:?}");
        let mut browser = Browser::open(&served.authority());
        let state = begin(&mut browser, provider).await;
        *provider.forged.lock() = signed;
        *provider.user_info.lock() = user_info;
        assert_eq!(come_back(&mut browser, &format!("code=good&state={state}")).await, "../");

        let session = first_session(&browser.renew().await);
        let bearer = format!("Authorization: Bearer {}", session["token"].as_str().unwrap());
        let me = send_request(&served.authority(), "POST /v1/access/whoami", &[&bearer], "").await;
        let me = me.json();
        let found = if me["groups_omitted"] == true { &unknown } else { &me["groups"] };
        assert_eq!((found, &me["display_name"]), (groups, &json!(name)), "{case}: {me}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sign_in_belongs_to_one_browser_and_one_id_token() {
    let provider = Provider::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = format!(
        "[[console.providers]]\nname = \"IdP\"\nissuer = \"{}\"\nclient-id = \"{CLIENT}\"\n",
        provider.url
    );
    std::fs::write(file.path(), settings).unwrap();
    let served = TestMember::with(&[("config", file.path().to_str().unwrap())]).await;
    let mut auth = AuthClient::new(served.channel().await);
    enable_authentication(&mut auth, "default").await;
    let root = log_in(&mut auth, "default", "root").await.unwrap();
    let issuer = Issuer {
        issuer: provider.url.as_str().into(),
        audiences: vec![CLIENT.into()],
        ..provider.keys.issuer()
    };
    change(&served, &root, trust(vec![issuer])).await;
    let authority = served.authority();

    let mut browser = Browser::open(&authority);
    let state = begin(&mut browser, &provider).await;
    let good = format!("code=good&state={state}");
    // Another page of the browser may ask for a session meanwhile.
    assert_eq!(browser.renew().await.status, 401);
    assert_eq!(come_back(&mut browser, &good).await, "../");
    let session = first_session(&browser.renew().await);
    assert_eq!(session["actor"], "jwt:idp|ann");
    // The sign-in lasts longer than the ID token, which is valid for a minute.
    let now = unix_ms();
    assert!(session["expires_unix_ms"].as_u64().unwrap() > now + 120_000);
    first_session(&browser.renew().await);

    // The same link again, also in the browser of somebody else.
    for browser in [&mut browser, &mut Browser::open(&authority)] {
        let target = come_back(browser, &good).await;
        assert_eq!(target, "../?error=OIDC_EXPIRED");
    }
    let mut browser = Browser::open(&authority);
    for (query, forged, error) in [
        ("code=good&state=guess", json!({}), "OIDC_EXPIRED"),
        ("error=access_denied&state=STATE", json!({}), "OIDC_DENIED"),
        ("code=good&iss=http://evil&state=STATE", json!({}), "OIDC_DENIED"),
        ("code=bad&state=STATE", json!({}), "OIDC_FAILED"),
        ("code=good&state=STATE", json!({"nonce": "x"}), "OIDC_REJECTED"),
        ("code=good&state=STATE", json!({"aud": "other"}), "OIDC_REJECTED"),
        ("code=good&state=STATE", json!({"iss": "http://x"}), "OIDC_REJECTED"),
        ("code=good&state=STATE", json!({"exp": 1}), "OIDC_REJECTED"),
    ] {
        let state = begin(&mut browser, &provider).await;
        *provider.forged.lock() = forged;
        let target = come_back(&mut browser, &query.replace("STATE", &state)).await;
        assert_eq!(target, format!("../?error={error}"), "{query}");
        assert_eq!(browser.renew().await.status, 401);
    }
    many_groups_fit_into_a_sign_in(&served, &root, &provider).await;
    user_info_completes_the_id_token(&served, &provider).await;
    for (prefix, status) in [("/tools/meridian", 200), ("@evil.example", 400), ("/a?b", 400)] {
        let begun =
            browser.post("/ui/session/oidc", &json!({"provider": "IdP", "prefix": prefix})).await;
        assert_eq!(begun.status, status, "{prefix}");
        let has_prefix = begun.body.contains("test%2Ftools%2Fmeridian%2Fui%2Fsession%2Fcallback");
        assert_eq!(has_prefix, status == 200, "{}", begun.body);
    }
    let unknown = json!({"provider": "other"});
    let said = browser.post("/ui/session/oidc", &unknown).await;
    assert_eq!(said.status, 404, "{}", said.body);
    served.stop().await;
}
