//! The API of Vault, as its clients use it.

mod writes;

use std::time::Duration;

use serde_json::{Value, json};

use crate::access::configuration::{run, run_all};
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;

async fn get(secured: &SecuredMember, token: &str, request: &str) -> (u16, Value) {
    let authority = secured.member.authority();
    let headers = [&*format!("X-Vault-Token: {token}"), "X-Vault-Namespace: prod"];
    let response = send_request(&authority, request, &headers, "").await;
    (response.status, serde_json::from_str(&response.body).unwrap())
}

/// What clients ask before and after they read a secret: who, the path, a part of the answer.
const QUESTIONS: [(&str, &str, &str, &str); 12] = [
    ("root", "secret/metadata/shop?list=True", "/data/keys", r#"["db","db/"]"#),
    ("root", "secret/metadata/shop/db", "/data/current_version", "2"),
    ("root", "secret/metadata/shop/db/password", "/data/versions/1/destroyed", "false"),
    ("program", "secret/metadata/shop/db", "/data/current_version", "1"),
    ("program", "auth/token/lookup-self", "/data/policies", r#"["program"]"#),
    ("program", "auth/token/lookup-self", "/data/renewable", "false"),
    ("program", "sys/mounts", "/data/secret~1/options/version", r#""2""#),
    ("program", "sys/internal/ui/mounts/secret/shop/db", "/data/path", r#""secret/""#),
    ("", "sys/health", "/sealed", "false"),
    ("", "sys/seal-status", "/initialized", "true"),
    ("", "sys/leader", "/is_self", "true"),
    ("", "sys/init", "/initialized", "true"),
];

async fn check_questions(secured: &SecuredMember, program: &str) {
    for path in ["db?version=2", "db/password?version=1"] {
        let request = format!("GET /vault/v1/secret/data/shop/{path}");
        let (status, answer) = get(secured, &secured.root, &request).await;
        assert_eq!(status, 200, "{path}: {answer}");
    }
    for (caller, path, pointer, expected) in QUESTIONS {
        let token = match caller {
            "root" => &*secured.root,
            "program" => program,
            nobody => nobody,
        };
        let (status, answer) = get(secured, token, &format!("GET /vault/v1/{path}")).await;
        let found = answer.pointer(pointer).map(ToString::to_string);
        let found = (status, found.as_deref());
        assert_eq!(found, (200, Some(expected)), "{path}: {answer}");
        assert!(!answer.to_string().contains("canary"), "{path}");
    }
    let (_, answer) = get(secured, program, "GET /vault/v1/auth/token/lookup-self").await;
    let ttl = answer["data"]["ttl"].as_u64().unwrap();
    assert!((80_000..=86_400).contains(&ttl), "{answer}");
    // Clients of version 1 of the engine use other paths.
    let (status, answer) = get(secured, program, "GET /vault/v1/secret/shop/db").await;
    let has_warning = answer["warnings"][0].is_string();
    assert!(status == 404 && has_warning, "{answer}");
}

async fn unusual_requests_get_the_answers_of_vault(secured: &SecuredMember, program: &str) {
    let authority = secured.member.authority();
    let data = "GET /vault/v1/secret/data/shop/db/password";
    for (header, expected) in [
        // A CI job that asks for a one-time token must not get the secret.
        ("X-Vault-Wrap-TTL: 60s", 400),
        ("X-Vault-Wrap-TTL: 0", 200),
        ("X-Vault-Namespace: prdo", 400),
        ("X-Vault-Namespace: prod/", 200),
    ] {
        let headers = [&*format!("X-Vault-Token: {}", secured.root), header];
        let response = send_request(&authority, data, &headers, "").await;
        assert_eq!(response.status, expected, "{header}: {}", response.body);
        assert!(expected == 200 || !response.body.contains("canary"), "{header}");
    }
    let (status, answer) = get(secured, program, "POST /vault/v1/auth/token/renew-self").await;
    let auth = &answer["auth"];
    assert_eq!((status, &auth["renewable"]), (200, &false.into()), "{answer}");
    assert!(auth["lease_duration"].as_u64() > Some(80_000) && answer["warnings"][0].is_string());
}

async fn all_keys_of_an_object_have_one_revision(secured: &SecuredMember, file: &std::path::Path) {
    for number in 0..6 {
        std::fs::write(file, format!("canary-{number}")).unwrap();
        let file = file.display();
        let change = format!(
            "change create pair-{number} --secret shop/pair/user={file} --secret shop/pair/password={file}"
        );
        let apply = format!("change apply pair-{number}");
        let change = async { run_all(secured, &[&change, &apply]).await };
        let reads = async {
            for _ in 0..15 {
                let pair = "GET /vault/v1/secret/data/shop/pair";
                let (status, answer) = get(secured, &secured.root, pair).await;
                let data = &answer["data"]["data"];
                assert!(status == 200 || number == 0, "{answer}");
                assert_eq!(data["user"], data["password"], "{answer}");
            }
        };
        tokio::join!(change, reads);
    }
    std::fs::write(file, "canary").unwrap();
    let list = "LIST /vault/v1/secret/metadata/shop";
    assert!(
        run(secured, &secured.root, &format!("secret put shop/own --file {}", file.display()))
            .await
            .0
    );
    let (_, answer) = get(secured, &secured.root, list).await;
    assert_eq!(answer["data"]["keys"], json!(["db", "db/", "own", "pair"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_vault_read_the_secrets_that_they_may_reveal() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("value");
    std::fs::write(&file, "canary").unwrap();
    let put = |name: &str| format!("secret put {name} --file {}", file.display());
    let open = async {
        // The keys of the cluster are available a moment after its start.
        while !run(&secured, &secured.root, &put("shop/db/user")).await.0 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    within_timeout(open).await;
    run_all(
        &secured,
        &[
            "env create prod",
            &put("shop/db/password"),
            &put("shop/db/password --env prod"),
            &put("shop/db/replica/password"),
            "access role put program",
            "access grant add program reveal --config --path secret/environment/prod/shop/db/password",
            // Not of secrets.
            "access grant add program list --config --path environment/prod/shop",
        ],
    )
    .await;
    let issue = "access token issue program-1 --role program --ttl 1d -o json";
    let (_, issued) = run(&secured, &secured.root, issue).await;
    let issued: Value = serde_json::from_str(&issued).unwrap();
    let program = issued["secret"].as_str().unwrap();

    let data = "GET /vault/v1/secret/data/shop/db";
    let (status, answer) = get(&secured, &secured.root, data).await;
    let found = &answer["data"];
    assert_eq!(status, 200, "{answer}");
    let expected = json!({"user": "canary", "password": "canary"});
    assert_eq!((&found["data"], &found["metadata"]["version"]), (&expected, &2.into()));
    let (_, answer) = get(&secured, program, data).await;
    let expected = json!({"password": "canary"});
    assert_eq!(answer["data"]["data"], expected, "{answer}");
    let warning = answer["warnings"][0].as_str().unwrap_or_default();
    assert!(warning.starts_with("1 key is missing") && !warning.contains("user"), "{answer}");

    let (status, answer) =
        get(&secured, &secured.root, "LIST /vault/v1/secret/metadata/shop").await;
    let expected = json!(["db", "db/"]);
    assert_eq!((status, &answer["data"]["keys"]), (200, &expected), "{answer}");
    for (token, request, expected) in [
        (program, "GET /vault/v1/secret/data/shop/db/replica", 403),
        (program, "GET /vault/v1/secret/data/shop/unknown", 403),
        (program, "LIST /vault/v1/secret/metadata/shop", 403),
        (&*secured.root, "GET /vault/v1/secret/data/shop/unknown", 404),
        (&secured.root, "GET /vault/v1/secret/data/shop/db?version=9", 400),
        (&secured.root, "POST /vault/v1/secret/data/shop/db", 400),
        (&secured.root, "GET /vault/v1/kv/data/shop/db", 400),
        (&secured.root, "GET /v1/kv/data/shop/db", 400),
        (&secured.root, "GET /vault/sys/internal/ui/mounts/kv/shop/db", 400),
        (&secured.root, "GET /v1/secret/metadata/shop?list=maybe", 400),
        (&secured.root, "GET /vault/v1/secret/data/shop/db/password?version=2", 404),
        // A missing permission is not a missing secret, for which clients delete their copy.
        (program, "GET /vault/v1/secret/data/shop", 403),
        (program, "GET /vault/v1/secret/metadata/shop", 403),
        (program, "GET /vault/v1/secret/data/other/db", 403),
        (program, "GET /vault/v1/secret/data/shop/db/password/more", 404),
        (&secured.root, "GET /vault/v1/secret/data/other", 404),
        (&secured.root, "GET /vault/v1/secret/data/shop/db?version=x", 400),
        ("invalid", "GET /vault/v1/secret/data/shop", 403),
        ("invalid", "GET /vault/v1/secret/data/", 403),
        ("invalid", "GET /vault/v1/secret/metadata/other", 403),
        ("invalid", "LIST /vault/v1/secret/metadata/other", 403),
        ("invalid", "POST /vault/v1/auth/token/renew-self", 403),
        ("invalid", data, 403),
        ("invalid", "GET /vault/v1/auth/token/lookup-self", 403),
        ("invalid", "GET /vault/v1/sys/mounts", 403),
    ] {
        let (status, answer) = get(&secured, token, request).await;
        assert_eq!(status, expected, "{request}: {answer}");
        assert!(answer["errors"].is_array() && !answer.to_string().contains("canary"));
    }

    check_questions(&secured, program).await;
    unusual_requests_get_the_answers_of_vault(&secured, program).await;
    all_keys_of_an_object_have_one_revision(&secured, &file).await;

    // The import reads this API like that of Vault.
    let token = folder.path().join("token");
    std::fs::write(&token, &secured.root).unwrap();
    let (authority, token) = (secured.member.authority(), token.display());
    let import = format!(
        "secret import vault --address http://{authority}/vault --token-file {token} --path shop --application copy"
    );
    let (_, output) = run(&secured, &secured.root, &import).await;
    assert!(output.contains("shop/db user -> copy/shop/db/user: create"), "{output}");
    assert!(!output.contains("canary"));
    run_all(&secured, &[&format!("{import} --apply")]).await;
    let copied = run(&secured, &secured.root, "secret get copy/shop/db/replica/password").await;
    assert_eq!(copied, (true, "canary".to_owned()));
}
