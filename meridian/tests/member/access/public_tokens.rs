//! A public token gets the results of public flags, and learns nothing else in any way.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;

use super::configuration::{run, run_all};
use super::persons::issue;
use super::team::{expect, join};
use super::{SecuredMember, within_timeout};
use crate::console::Browser;
use crate::rest::{HttpResponse, send_request};

const ALL: &str = "POST /flags/shop/dev/ofrep/v1/evaluate/flags";
const ISSUE: &str =
    "access token issue --public --app shop --env dev --origin https://shop.example";
const ORIGIN: &str = "Origin: https://shop.example";
const ALLOWED: &str = "access-control-allow-origin";

/// Everything that the token must not learn contains the word `hidden`.
fn definitions() -> Value {
    let (variants, public) =
        (json!({"on": true, "off": false}), json!({"public": true, "team": "hidden"}));
    json!({
        "metadata": {"public": true, "plan": "hidden"},
        "segments": {"hidden-staff": {"include": ["ann", "hidden@example.com"]}},
        "flags": {
            "banner": {
                "variants": variants, "default": "off", "metadata": public, "description": "hidden",
                "requires": [{"flag": "hidden-base", "variants": ["on"]}],
                "rules": [{"name": "hidden-rule", "if": {"segment": "hidden-staff"}, "serve": "on"}],
            },
            "hidden-base": {"variants": {"on": "${secret:shop/key}", "off": ""}, "default": "on", "off": "off"},
            "hidden-key": {"variants": {"on": "k:${secret:shop/key}", "off": ""}, "default": "off", "metadata": public},
            "hidden-merger": {"variants": variants, "default": "on"},
            "hidden-text": {"variants": variants, "default": "on", "metadata": {"public": "true"}},
        },
    })
}

async fn with_flags() -> SecuredMember {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    run_all(&secured, &["env create prod", "env create dev", "app create shop"]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().display();
    std::fs::write(&file, "hidden").unwrap();
    run_all(&secured, &[&format!("secret put shop/key --file {path}")]).await;
    std::fs::write(&file, definitions().to_string()).unwrap();
    run_all(&secured, &[&format!("config set shop/flags --file {path}")]).await;
    secured
}

/// Issues a public token. Returns its text and its id.
async fn public_token(secured: &SecuredMember, by: &str, options: &str) -> (String, String) {
    let (succeeded, output) = run(secured, by, &format!("{ISSUE}{options} -o json")).await;
    assert!(succeeded, "{output}");
    let token: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(token["expires"], Value::Null);
    (token["secret"].as_str().unwrap().into(), token["id"].as_str().unwrap().into())
}

/// Sends a request as the page of a user, and checks that the response reveals nothing.
async fn ask(secured: &SecuredMember, token: &str, request: &str, user: &str) -> HttpResponse {
    let headers =
        [&format!("Authorization: Bearer {token}"), ORIGIN, "Content-Type: application/json"];
    let body = if user.is_empty() { json!({}) } else { json!({"context": {"targetingKey": user}}) };
    let response =
        send_request(&secured.member.authority(), request, &headers, &body.to_string()).await;
    assert!(
        request.contains("hidden") || !response.body.contains("hidden"),
        "{request}: {}",
        response.body
    );
    response
}

/// The same token with another prefix, and the checksum for it.
fn with_prefix(token: &str, prefix: &str) -> String {
    let head = format!("{prefix}{}", &token[prefix.len()..token.len() - 8]);
    format!("{head}{}", meridian_domain::hex::hex(&Sha256::digest(&head)[..4]))
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_results_of_public_flags_without_secrets_are_served() {
    let secured = with_flags().await;
    let (token, _) = public_token(&secured, &secured.root, "").await;
    for (user, value, variant) in [("ann", true, "on"), ("bob", false, "off")] {
        let result =
            json!({"key": "banner", "value": value, "variant": variant, "reason": "UNKNOWN"});
        for request in
            [ALL, "POST /ofrep/v1/evaluate/flags", "POST /flags/shop/ofrep/v1/evaluate/flags"]
        {
            assert_eq!(ask(&secured, &token, request, user).await.json()["flags"], json!([result]));
            assert_eq!(
                ask(&secured, &token, &format!("{request}/banner"), user).await.json(),
                result
            );
        }
    }
    let missing = ask(&secured, &token, &format!("{ALL}/missing"), "ann").await;
    for flag in ["hidden-base", "hidden-key", "hidden-merger", "hidden-text"] {
        let response = ask(&secured, &token, &format!("{ALL}/{flag}"), "ann").await;
        assert_eq!(
            (response.status, response.body.replace(flag, "missing")),
            (404, missing.body.clone())
        );
    }

    run_all(
        &secured,
        &["flag create shop/sale --public", "flag set shop/banner --private --env dev"],
    )
    .await;
    let all = ask(&secured, &token, ALL, "ann").await.json();
    assert_eq!(
        (all["flags"].as_array().unwrap().len(), &all["flags"][0]["key"]),
        (1, &json!("sale"))
    );

    run_all(&secured, &["flag set shop/sale --assign ann=on --region eu"]).await;
    for (region, expected) in [("eu", true), ("us", false)] {
        let result = ask(&secured, &token, &format!("{ALL}/sale?region={region}"), "ann").await;
        assert_eq!(result.json()["value"], expected, "{region}");
    }
    for (query, status) in [("labels=tier=canary", 403), ("region=a%20b", 400)] {
        assert_eq!(ask(&secured, &token, &format!("{ALL}?{query}"), "ann").await.status, status);
    }
    run_all(&secured, &["config unset shop/flags --region eu"]).await;

    run_all(&secured, &["config unset shop/flags --env dev", "config unset shop/flags"]).await;
    assert_eq!(ask(&secured, &token, ALL, "ann").await.json()["flags"], json!([]));
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_other_api_application_or_environment_accepts_it() {
    let secured = with_flags().await;
    let root = &*secured.root;
    run_all(&secured, &["env create child --parent dev", "app create bank"]).await;
    let (token, id) = public_token(&secured, root, "").await;
    for other in ["shop/prod", "shop/child", "bank/dev", "missing/dev"] {
        let request = format!("POST /flags/{other}/ofrep/v1/evaluate/flags");
        assert_eq!(ask(&secured, &token, &request, "ann").await.status, 403, "{other}");
    }

    let (ordinary, _) = issue(&secured, root, "server", "meridian:flag-client").await;
    assert_eq!(with_prefix(&ordinary, "mrd_t_"), ordinary);
    assert_eq!(ask(&secured, &with_prefix(&ordinary, "mrd_p_"), ALL, "ann").await.status, 401);
    let renamed = with_prefix(&token, "mrd_t_");
    assert_eq!(ask(&secured, &renamed, ALL, "ann").await.status, 401);
    for token in [&*token, &renamed] {
        for request in [
            "POST /flags/shop/dev/flagd.sync.v1.FlagSyncService/FetchAllFlags",
            "POST /flags/shop/dev/flagd.evaluation.v1.Service/ResolveAll",
            "POST /flags/shop/dev/explain/banner",
            "POST /flags/shop/dev/test/banner",
            "POST /v1/access/whoami",
            "POST /v3/cluster/member/list",
        ] {
            assert_eq!(ask(&secured, token, request, "").await.status, 401, "{request}");
        }
        for line in [
            "flag evaluate shop/banner --env dev",
            "config get shop/flags --env dev",
            &format!("access token revoke {id}"),
        ] {
            expect(&secured, &[(token, line, "no invalid auth token")]).await;
        }
        let mut browser = Browser::open(&secured.member.authority());
        let sign_in = browser.post("/ui/session", &json!({"token": token})).await;
        assert_eq!(sign_in.status, 401, "{}", sign_in.body);
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn origins_and_the_rate_are_limited_for_each_token() {
    let secured = with_flags().await;
    let (root, authority) = (&*secured.root, secured.member.authority());
    let (token, id) = public_token(&secured, root, "").await;
    let asks = [
        ORIGIN,
        "Access-Control-Request-Method: POST",
        "Access-Control-Request-Headers: authorization",
    ];
    let preflight = send_request(&authority, &ALL.replace("POST", "OPTIONS"), &asks, "").await;
    assert_eq!((preflight.status, &*preflight.headers[ALLOWED]), (200, "https://shop.example"));
    let elsewhere = send_request(&authority, "OPTIONS /v1/applications", &asks, "").await;
    assert!(!elsewhere.headers.contains_key(ALLOWED));

    let key = format!("X-API-Key: {token}");
    let first = ask(&secured, &token, ALL, "").await;
    let known = format!("If-None-Match: {}", first.headers["etag"]);
    let again = send_request(&authority, ALL, &[&key, ORIGIN, &known], "{}").await;
    assert_eq!((again.status, &*again.headers[ALLOWED]), (304, "https://shop.example"));
    assert_eq!(send_request(&authority, ALL, &[&key], "{}").await.status, 200);
    let events = format!("GET /flags/shop/dev/ofrep/v1/events?token={token}");
    for origin in ["https://shop.example.org", "http://shop.example", "null"] {
        for request in [ALL, &events] {
            let foreign =
                send_request(&authority, request, &[&key, &format!("Origin: {origin}")], "").await;
            assert_eq!((foreign.status, foreign.headers.get(ALLOWED)), (403, None), "{origin}");
        }
    }
    // The answer to an ordinary token stays unreadable without --cors.
    let (ordinary, _) = issue(&secured, root, "server", "meridian:flag-client").await;
    let of_server = ask(&secured, &ordinary, &format!("{ALL}/hidden-merger"), "ann").await;
    assert_eq!((of_server.status, of_server.headers.get(ALLOWED)), (200, None));

    let (slow, _) = public_token(&secured, root, " --rate-limit 1").await;
    let burst = futures::future::join_all((0..20).map(|_| ask(&secured, &slow, ALL, "ann"))).await;
    assert!(burst.iter().any(|response| response.status == 200));
    let refused = burst.iter().find(|response| response.status == 429).unwrap();
    assert!(refused.headers.contains_key("retry-after") && refused.headers.contains_key(ALLOWED));
    assert_eq!(ask(&secured, &token, ALL, "ann").await.status, 200);

    run_all(&secured, &[&format!("access token revoke {id}")]).await;
    let revoked = ask(&secured, &token, ALL, "ann").await;
    assert_eq!((revoked.status, revoked.headers.contains_key(ALLOWED)), (401, true));
    secured.member.stop().await;
}

/// The next event of a stream; `None` at its end.
async fn next_event(lines: &mut Lines<BufReader<TcpStream>>) -> Option<String> {
    within_timeout(async {
        while let Some(line) = lines.next_line().await.unwrap() {
            if line.starts_with("data:") {
                return Some(line);
            }
        }
        None
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn events_tell_only_of_changes_that_can_alter_a_public_result() {
    let secured = with_flags().await;
    let (token, id) = public_token(&secured, &secured.root, "").await;
    let all = ask(&secured, &token, ALL, "ann").await.json();
    let path = all["eventStreams"][0]["endpoint"]["requestUri"].as_str().unwrap();
    let mut stream = TcpStream::connect(secured.member.authority()).await.unwrap();
    let head =
        format!("GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{ORIGIN}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut lines = BufReader::new(stream).lines();
    let first = next_event(&mut lines).await.unwrap();

    for change in
        ["flag off shop/hidden-base --env dev", "flag set shop/hidden-merger --public --env dev"]
    {
        run_all(&secured, &[change]).await;
        assert_eq!(next_event(&mut lines).await.as_ref(), Some(&first), "{change}");
    }
    let unseen = [
        "flag off shop/hidden-text --env dev",
        "flag create shop/hidden-new",
        "config set shop/flags /flags/banner/description other",
        "config set shop/flags /metadata/plan other",
        &format!("access token revoke {id}"),
    ];
    run_all(&secured, &unseen).await;
    assert_eq!(next_event(&mut lines).await, None);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_issued_and_confirmed_like_other_tokens() {
    let secured = with_flags().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin"]).await;
    let editor = &*join(&secured, "ed", &["meridian:editor"]).await;
    run_all(
        &secured,
        &[
            "env change prod --approvals 1",
            "access policy set --second-person true --token-ttl-max 1h",
        ],
    )
    .await;
    let (token, id) = public_token(&secured, adm, "").await;
    assert_eq!(ask(&secured, &token, ALL, "ann").await.status, 403);
    let steps = [
        (editor, ISSUE, "no permission denied"),
        (adm, &format!("{ISSUE}/"), "no is no origin"),
        (adm, &format!("{ISSUE} --ttl 1h"), "no cannot be used with"),
        (adm, &format!("{ISSUE} --dry-run"), "ok the new token gains"),
        (root, &format!("access bind add token:{id} meridian:reader"), "no has a fixed role"),
        (root, &format!("access token confirm {id}"), "ok"),
        (root, "access token list", "ok never"),
        (editor, "flag set shop/hidden-merger --public --env prod", "no approval"),
        (editor, "flag set shop/hidden-merger --public --env prod --propose=open", "ok public"),
    ];
    expect(&secured, &steps).await;

    // It has no secret that its issuer could take along.
    let (_, leaving) = run(&secured, root, "access user disable adm").await;
    assert!(!leaving.contains(&id), "{leaving}");
    assert_eq!(ask(&secured, &token, ALL, "ann").await.status, 200);
    secured.member.stop().await;
}
