//! Jobs and pods log in by the claims of their JWTs: rules of issuers, their keys, and explanations.

use std::io::{Read as _, Write as _};
use std::sync::Arc;

use meridian_member::authn::unix_ms;
use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::configuration::{run, run_all};
use super::credentials::change;
use super::jwt::{Authority, trust};
use super::team::expect;
use super::{SecuredMember, within_timeout};
use crate::tls;

const ISSUER: &str = "[[issuers]]\nname = 'idp'\nissuer = 'https://idp.example'\naudiences = ['meridian']\nalgorithms = ['EdDSA']\n";

/// A JWT of the issuer with these further claims.
fn sign(authority: &Authority, more: &Value) -> String {
    let now = unix_ms() / 1000;
    let mut claims = json!({"iss": "https://idp.example", "aud": "meridian", "sub": "job", "iat": now, "exp": now + 600});
    claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    authority.sign(&claims)
}

/// Runs a command as root, with a file of this content as its last argument.
async fn with_file(
    secured: &SecuredMember,
    dir: &TempDir,
    line: &str,
    content: &str,
) -> (bool, String) {
    let file = dir.path().join("input");
    std::fs::write(&file, content).unwrap();
    run(secured, &secured.root, &format!("{line} {}", file.display())).await
}

/// A server that answers each request with the status and body that `answer` returns for its head. Returns its address.
fn serve(
    tls: Option<&tls::Authority>,
    answer: impl Fn(&str) -> (u16, String) + Send + 'static,
) -> String {
    let config = tls.map(tls::issue).map(|(certificate, key)| {
        let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        Arc::new(
            rustls::ServerConfig::builder_with_provider(
                rustls::crypto::aws_lc_rs::default_provider().into(),
            )
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .unwrap(),
        )
    });
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let respond = move |request: &[u8]| {
        let (status, body) = answer(&String::from_utf8_lossy(request));
        format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    };
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let mut head = [0; 4096];
            // A client that does not trust the certificate closes the connection.
            let _ = if let Some(config) = &config {
                let connection = rustls::ServerConnection::new(Arc::clone(config)).unwrap();
                let mut stream = rustls::StreamOwned::new(connection, socket);
                stream
                    .read(&mut head)
                    .and_then(|length| stream.write_all(respond(&head[..length]).as_bytes()))
            } else {
                socket
                    .read(&mut head)
                    .and_then(|length| socket.write_all(respond(&head[..length]).as_bytes()))
            };
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_has_the_roles_that_its_claims_earn() {
    let (secured, authority, dir) =
        (SecuredMember::start().await, Authority::start().await, tempfile::tempdir().unwrap());
    let root = &*secured.root;
    let steps = [
        (root, "access bind add jwt:nobody|job r", "ok the tenant does not trust its issuer"),
        (root, "access bind remove jwt:nobody|job r", "ok"),
    ];
    expect(&secured, &steps).await;
    let rules = |owner: u32| {
        format!(
            "{ISSUER}keys_url = '{}'\nrequire = {{ owner_id = {owner} }}\n\
             group_rules = [{{ group = 'plan:{{repository}}' }}, \
             {{ group = 'apply:{{repository}}', when = {{ ref = 'refs/heads/main', event = ['push', 'workflow_*'] }} }}]",
            authority.url
        )
    };
    let (succeeded, output) =
        with_file(&secured, &dir, "access trust set --file", &rules(65)).await;
    assert!(succeeded, "{output}");
    let job = |owner: &str, reference: &str, event: &str| {
        sign(
            &authority,
            &json!({"owner_id": owner, "repository": "acme/conf", "ref": reference, "event": event}),
        )
    };
    let (main, foreign) =
        (job("65", "refs/heads/main", "push"), job("650", "refs/heads/main", "push"));
    let (pull, target) = (
        job("65", "refs/pull/1/merge", "pull_request"),
        job("65", "refs/heads/main", "pull_request_target"),
    );
    let steps = [
        (root, "app create shop", "ok"),
        (root, "access bind add group:idp|plan:acme/conf meridian:reader", "ok"),
        (root, "access bind add group:idp|apply:acme/conf meridian:editor", "ok"),
        (root, "access bind add jwt:nobody|job r", "no trusted issuer"),
        (root, "access bind add group:leads r", "no trusted issuer"),
        (root, "access bind add jwt:idp|repo:acme/* r", "no no wildcard"),
        (&main, "config set shop/limits /max 1", "ok"),
        (&pull, "config get shop/limits", "ok"),
        (&pull, "config set shop/limits /max 2", "no permission denied"),
        (&target, "config set shop/limits /max 2", "no permission denied"),
        (&foreign, "member list", "no explain-token"),
    ];
    expect(&secured, &steps).await;

    for (jwt, expected) in [
        (main.clone(), "group:idp|apply:acme/conf has meridian:editor"),
        (foreign.clone(), "the claim owner_id is \"650\", and `require` asks for [\"65\"]"),
        (sign(&authority, &json!({"aud": "other"})), "the claim aud is \"other\""),
        (
            sign(&authority, &json!({"iss": "https://other.example"})),
            "the tenant trusts [\"https://idp.example\"]",
        ),
        (sign(&authority, &json!({"iat": 1, "exp": 2})), "has expired"),
        (sign(&Authority::start().await, &json!({})), "it has no key"),
        ("text".into(), "this is no JWT"),
    ] {
        let (is_accepted, output) = with_file(&secured, &dir, "access explain-token", &jwt).await;
        assert!(output.contains(expected) && is_accepted == (jwt == main), "{expected}: {output}");
    }

    // The rules survive an export, and a client that does not know them.
    let (_, exported) = run(&secured, root, "access export").await;
    assert!(with_file(&secured, &dir, "access apply --file", &exported).await.0);
    let (_, shown) = run(&secured, root, "access trust show").await;
    assert!(shown.contains("workflow_*"), "{shown}");
    change(&secured.member, root, trust(vec![authority.issuer()])).await;
    expect(&secured, &[(&foreign, "member list", "no"), (&main, "member list", "ok")]).await;
    fetches_its_jwt_in_github_actions(&secured, main.clone()).await;

    // A session ends with the rules that have accepted its JWT.
    let session =
        super::log_in_as(&mut secured.auth().await, "default", "job", &main).await.unwrap();
    let stricter = format!("groups_claim = 'groups'\n{}", rules(66).replace(ISSUER, ""));
    assert!(
        with_file(&secured, &dir, "access trust set --file", &format!("{ISSUER}{stricter}"))
            .await
            .0
    );
    expect(&secured, &[(&session, "member list", "no"), (&main, "member list", "no")]).await;
}

async fn fetches_its_jwt_in_github_actions(secured: &SecuredMember, jwt: String) {
    let address = serve(None, move |head| {
        let is_expected = head.starts_with("GET /token?v=2&audience=meridian ")
            && head.contains("Bearer of-the-job");
        (if is_expected { 200 } else { 403 }, json!({"value": jwt}).to_string())
    });
    for (audience, expected) in [("", "jwt:idp|job"), ("other", "status 403")] {
        let output = tokio::process::Command::new(test_support::program())
            .args(["access", "whoami", "--endpoints", &secured.member.authority()])
            .env_clear()
            .env("ACTIONS_ID_TOKEN_REQUEST_URL", format!("http://{address}/token?v=2"))
            .env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "of-the-job")
            .env("MERIDIAN_JWT_AUDIENCE", audience)
            .output();
        let output = within_timeout(output).await.unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains(expected), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_kubernetes_and_from_hosts_with_a_private_authority() {
    let (issuer, dir, authority) =
        (Authority::start().await, tempfile::tempdir().unwrap(), tls::authority());
    std::fs::write(dir.path().join("ca.crt"), authority.pem()).unwrap();
    std::fs::write(dir.path().join("token"), "of-the-member\n").unwrap();
    let (keys, with_token) = (issuer.keys(), Arc::new(Mutex::new(vec![])));
    let seen = Arc::clone(&with_token);
    let address = serve(Some(&authority), move |head| {
        let (path, has_token) =
            (head.split(' ').nth(1).unwrap_or_default(), head.contains("Bearer of-the-member"));
        seen.lock().extend(has_token.then(|| path.to_owned()));
        (if has_token || path == "/public" { 200 } else { 403 }, keys.clone())
    });
    let server = format!("https://{address}");
    let flags = [
        ("jwt-kubernetes-url", &*server),
        ("jwt-service-account-dir", dir.path().to_str().unwrap()),
    ];
    let secured = SecuredMember::with(&flags).await;
    let rule = "group_rules = [{ group = 'namespace:{kubernetes.io.namespace}' }]";
    for (path, more, expected) in [
        ("/public", "", "cannot be used"),
        ("/private", "ca_file = 'ca.crt'", "status 403"),
        ("/public", "ca_file = 'token'", "must contain certificates"),
        ("/public", "ca_file = 'ca.crt'", "replaced"),
        ("/openid/v1/jwks", "require = { kubernetes.io.namespace = 'shop' }", "in quotes"),
        ("/openid/v1/jwks", rule, "replaced"),
    ] {
        let file = format!("{ISSUER}keys_url = '{server}{path}'\n{more}");
        let (_, output) = with_file(&secured, &dir, "access trust set --file", &file).await;
        assert!(output.contains(expected), "{path} {more}: {output}");
    }
    assert_eq!(*with_token.lock(), ["/openid/v1/jwks"]);

    run_all(&secured, &["access bind add group:idp|namespace:shop meridian:reader"]).await;
    // The default token of a pod is valid for a year, and replaced within an hour.
    let now = unix_ms() / 1000;
    let pod = |replaced_by: u64| {
        let pod = json!({"namespace": "shop", "warnafter": replaced_by});
        sign(&issuer, &json!({"iat": now - 1_000, "exp": now + 365 * 86_400, "kubernetes.io": pod}))
    };
    let (fresh, old) = (pod(now + 2_600), pod(now - 500));
    // The replacement also counts if the policy would allow the whole lifetime.
    let replaced = json!({"namespace": "shop", "warnafter": now - 500});
    let replaced =
        sign(&issuer, &json!({"iat": now - 1_000, "exp": now + 600, "kubernetes.io": replaced}));
    expect(&secured, &[(&replaced, "access whoami", "no")]).await;
    expect(
        &secured,
        &[(&fresh, "access whoami", "ok meridian:reader"), (&old, "access whoami", "no")],
    )
    .await;
}
