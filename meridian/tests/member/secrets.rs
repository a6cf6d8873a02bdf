//! Secrets as programs, operators and attackers see them.

use std::time::Duration;

use meridian_client::config::api;
use meridian_client::config::live::State;
use meridian_client::flags::Flags;
use meridian_client::secret::{SecretMask, Tokens};
use meridian_client::{Client, Error, Kind, Options};
use meridian_proto::api::v1::config_service_client::ConfigServiceClient;
use meridian_proto::api::v1::{FollowedDocument, WatchDocumentsRequest};
use serde_json::Value;

use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;
use crate::test_member::TestMember;

const ENCRYPTED: &[(&str, &str)] = &[("encryption", "true")];

/// Issues a token with a role.
async fn token(secured: &SecuredMember, role: &str) -> String {
    let issue = format!("access token issue {role}-1 --role {role} --ttl 1d -o json");
    let (succeeded, output) = run(secured, &secured.root, &issue).await;
    assert!(succeeded, "{output}");
    let issued: Value = serde_json::from_str(&output).unwrap();
    issued["secret"].as_str().unwrap().to_owned()
}

async fn scripts_get_no_masks(secured: &SecuredMember, reader: &str) {
    for command in [
        "config get shop/database /url --env prod",
        "config get shop/database --env prod -o json",
        "config get shop/database --env prod --format env",
        "config watch shop/database --env prod -o json",
    ] {
        let (succeeded, said) = run(secured, reader, command).await;
        assert!(!succeeded && !said.contains("********"), "{command}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_interface_shows_secrets_only_to_those_who_may_reveal_them() {
    let secured = SecuredMember::with(ENCRYPTED).await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, value: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, value).unwrap();
        path.display().to_string()
    };
    let put = format!("secret put shop/db --file {}", file("one", "canary-1"));
    let document = file("doc", r#"{"url": "pg://app:${secret:shop/db}@db"}"#);
    run_all(
        &secured,
        &[
            &put,
            "env create prod",
            "app create shop",
            &format!("config set shop/database --file {document}"),
            "access role put program",
            "access grant add program read,watch --config --path environment/prod/shop",
            "access grant add program reveal --config --path secret/environment/prod/shop",
            "access role put reader",
            "access grant add reader read,watch --config --path environment/prod/shop",
        ],
    )
    .await;
    let (program, reader) = (token(&secured, "program").await, token(&secured, "reader").await);
    let authority = secured.member.authority();
    let paths = [
        "GET /v1/config/shop/database?environment=prod",
        "GET /spring/shop/prod",
        "GET /spring/shop-prod.properties",
        "GET /spring/shop/prod/main/database.json",
    ];
    // A program gets the value or an error that names the permission, and never a mask.
    let needed = "reveal on config:secret/environment/prod/shop/db";
    for path in paths {
        for (token, status, shown) in
            [(&program, 200, "pg://app:canary-1@db"), (&reader, 403, needed)]
        {
            let bearer = format!("Authorization: Bearer {token}");
            let response = send_request(&authority, path, &[&bearer], "").await;
            let body = &response.body;
            assert_eq!(response.status, status, "{path}: {body}");
            assert!(body.contains(shown) && !body.contains("********"), "{path}: {body}");
        }
    }
    let events = [&*format!("Authorization: Bearer {reader}"), "Accept: text/event-stream"];
    let refused = send_request(&authority, paths[0], &events, "").await;
    assert!(refused.status == 403 && refused.body.contains(needed), "{}", refused.body);
    // People see masks, also with the command line of 0.1.0.
    let (succeeded, shown) = run(&secured, &reader, "config get shop/database --env prod").await;
    assert!(succeeded && shown.contains("pg://app:********@db"), "{shown}");
    scripts_get_no_masks(&secured, &reader).await;
    let person = [&*format!("Authorization: Bearer {reader}"), "Meridian-Masks: true"];
    let masked = send_request(&authority, paths[0], &person, "").await;
    assert!(masked.status == 200 && masked.body.contains("********"), "{}", masked.body);
    a_program_that_loses_a_permission_keeps_its_values(&secured, &program).await;
    let masked = "config get shop/database --env prod --masked --format json";
    let (succeeded, said) = run(&secured, &secured.root, masked).await;
    assert!(succeeded && said.contains(r#""url": "********""#), "{said}");
    let hidden = [
        "config explain shop/database --env prod",
        "config layer shop/database",
        "config history shop/database",
        "secret show shop/db",
        "secret list",
    ];
    for command in hidden {
        let (succeeded, response) = run(&secured, &secured.root, command).await;
        assert!(succeeded && !response.contains("canary"), "{command}: {response}");
    }
    let (succeeded, response) = run(&secured, &program, "secret get shop/db --env prod").await;
    assert!(succeeded && response == "canary-1", "{response}");
    let masked = "secret get shop/db --env prod --masked";
    let (succeeded, response) = run(&secured, &program, masked).await;
    assert!(succeeded && response == "********", "{response}");
    for command in ["secret get shop/db --env prod", "secret show shop/db", "secret delete shop/db"]
    {
        let (succeeded, response) = run(&secured, &reader, command).await;
        assert!(!succeeded && response.contains("permission denied"), "{command}: {response}");
    }
    let (succeeded, response) = run(&secured, &secured.root, "secret delete shop/db").await;
    assert!(!succeeded && response.contains("shop/database"), "{response}");
    // Every read of the value is on the audit trail, whatever the policy says about reads.
    let auditor = token(&secured, "meridian:auditor").await;
    let audited = async {
        loop {
            let (_, response) = run(&secured, &auditor, "audit search --limit 100 -o json").await;
            assert!(!response.contains("canary"), "{response}");
            if response.contains("reveal") && response.contains("shop/db") {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    within_timeout(audited).await;
    reasons_of_changes_are_on_the_audit_trail(&secured, &auditor).await;
}

/// A live value, as `meridian run` and `meridian agent` use it.
async fn a_program_that_loses_a_permission_keeps_its_values(secured: &SecuredMember, token: &str) {
    let options = Options { token: Some(token.to_owned()), ..Options::default() };
    let client = Client::connect([secured.member.authority()], options).await.unwrap();
    let database = |client: &Client| client.config("shop").environment("prod").document("database");
    let value = database(&client).live::<Value>().await.unwrap();
    let revoke = "access grant remove program 2";
    run_all(secured, &[revoke, "config set shop/database /max 7"]).await;
    let lost = within_timeout(value.state_other_than(State::Connected)).await;
    let trouble = lost.trouble.unwrap();
    assert_eq!((lost.state, trouble.kind()), (State::Stale, &Kind::Denied));
    assert!(trouble.hint().unwrap().contains("reveal"), "{trouble:?}");
    assert_eq!(value.get()["url"], "pg://app:canary-1@db");
    let restarted = client.with_endpoints(client.endpoints()).unwrap();
    let refused = database(&restarted).live::<Value>().await.unwrap_err();
    assert_eq!(refused.kind(), &Kind::Denied);
    let changed = value.changed();
    let grant = "access grant add program reveal --config --path secret/environment/prod/shop";
    run_all(secured, &[grant]).await;
    assert_eq!(within_timeout(changed).await["max"], 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_without_a_permission_gets_all_flags_but_those_with_secrets() {
    let secured = SecuredMember::with(ENCRYPTED).await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, value: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, value).unwrap();
        path.display().to_string()
    };
    let put = |value: &str| format!("secret put shop/api-key --file {}", file("key", value));
    let definitions = r#"{"flags": {
        "api": {"variants": {"on": "key:${secret:shop/api-key}", "off": "none"}, "default": "on"},
        "basket": {"variants": {"new": "new"}, "default": "new", "requires": [{"flag": "api", "variants": ["on"]}]}
    }}"#;
    run_all(
        &secured,
        &[
            &put("canary-1"),
            "env create prod",
            "app create shop",
            &format!("config set shop/flags --file {}", file("flags", definitions)),
            "access role put program",
            "access grant add program read,watch,evaluate --config --path environment/prod/shop",
            "access grant add program reveal --config --path secret/environment/prod/shop",
            "access role put reader",
            "access grant add reader read,watch,evaluate --config --path environment/prod/shop",
        ],
    )
    .await;
    let (program, reader) = (token(&secured, "program").await, token(&secured, "reader").await);
    every_protocol_withholds_only_flags_with_secrets(&secured, &program, &reader).await;

    let open = async |token: &str| {
        let options = Options { token: Some(token.to_owned()), ..Options::default() };
        let client = Client::connect([secured.member.authority()], options).await.unwrap();
        client.flags("shop").environment("prod").await.unwrap()
    };
    let values = |flags: &Flags| [flags.string("api", "own"), flags.string("basket", "own")];
    let flags = open(&reader).await;
    assert_eq!(values(&flags), ["own", "new"]);
    let error = flags.details("api", |found| found.unwrap_err().to_string());
    assert!(error.contains("contains a secret"), "{error}");
    assert!(flags.live().get().withheld("api").unwrap().contains(NEEDED));
    let flags = open(&program).await;
    assert_eq!(values(&flags), ["key:canary-1", "new"]);
    let changed = flags.live().changed();
    run_all(&secured, &[&put("canary-2")]).await;
    within_timeout(changed).await;
    assert_eq!(values(&flags), ["key:canary-2", "new"]);
}

const NEEDED: &str = "reveal on config:secret/environment/prod/shop/api-key";

async fn every_protocol_withholds_only_flags_with_secrets(
    secured: &SecuredMember,
    program: &str,
    reader: &str,
) {
    let (basket, api) = (r#"{"flagKey": "basket"}"#, r#"{"flagKey": "api"}"#);
    // The end of the path, the body, whether a program with the permission gets the secret, and the response to one without it.
    for (path, body, has_secret, status, part) in [
        ("ofrep/v1/evaluate/flags/api", "{}", true, 400, NEEDED),
        ("ofrep/v1/evaluate/flags/basket", "{}", false, 200, r#""value":"new""#),
        ("ofrep/v1/evaluate/flags", "{}", true, 200, NEEDED),
        ("ofrep/v1/evaluate/flags", "{}", true, 200, r#""value":"new""#),
        ("flagd.evaluation.v1.Service/ResolveString", api, true, 403, NEEDED),
        ("flagd.evaluation.v1.Service/ResolveString", basket, false, 200, "new"),
        ("flagd.evaluation.v1.Service/ResolveAll", "{}", true, 200, "basket"),
        ("flagd.sync.v1.FlagSyncService/FetchAllFlags", "{}", true, 200, "basket"),
    ] {
        let send = async |token: &str| {
            let bearer = format!("Authorization: Bearer {token}");
            let headers = [&*bearer, "Content-Type: application/json"];
            let path = format!("POST /flags/shop/prod/{path}");
            send_request(&secured.member.authority(), &path, &headers, body).await
        };
        let (allowed, denied) = (send(program).await, send(reader).await);
        let shown = (allowed.status, allowed.body.contains("key:canary-1"));
        assert_eq!(shown, (200, has_secret), "{path}: {}", allowed.body);
        let shown = &denied.body;
        assert!(denied.status == status && shown.contains(part), "{path}: {shown}");
        assert!(!shown.contains("canary") && !shown.contains("********"), "{path}: {shown}");
    }
}

async fn reasons_of_changes_are_on_the_audit_trail(secured: &SecuredMember, auditor: &str) {
    let commands = [
        "config set shop/limits /max 5 -m review-7 --ticket OPS-1",
        "config set shop/limits /max 6 -m review-8 --propose=later",
        "change apply later",
    ];
    run_all(secured, &commands).await;
    let (_, records) = run(secured, auditor, "audit search --limit 1000").await;
    assert!(records.contains("review-7 (OPS-1)"), "{records}");
    assert_eq!(records.matches("review-8").count(), 2, "{records}");
    assert!(records.contains("secret shop/db"), "{records}");
}

async fn connect(member: &TestMember) -> Client {
    Client::connect([member.authority()], Options::default()).await.unwrap()
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
    result.unwrap_err().code().unwrap_or_default().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_survive_every_change_of_keys_but_their_destruction() {
    let member = TestMember::with(ENCRYPTED).await;
    let client = connect(&member).await;
    let binary = [0_u8, 0xff, b'\n'];
    let large = vec![b'x'; 1 << 20];
    for (name, value) in
        [("shop/empty", &b""[..]), ("shop/binary", &binary), ("shop/large", &large)]
    {
        client.secret_put(name, value.to_vec()).await.unwrap();
        assert_eq!(client.secret_get(name).await.unwrap().value(), value, "{name}");
    }
    let too_large = client.secret_put("shop/large", vec![0; (1 << 20) + 1]).await;
    assert_eq!(code(too_large), "SECRET_TOO_LARGE");
    assert_eq!(code(client.secret_rotate("shop/missing", 0).await), "SECRET_NOT_FOUND");
    assert_eq!(client.secret_rotate("shop/binary", 40).await.unwrap().version, 2);
    assert_eq!(client.secret_get("shop/binary").await.unwrap().value().len(), 40);
    assert_eq!(client.secret_rollback("shop/binary", 0).await.unwrap().version, 1);

    // Clients that write the same secret at the same time do not fail.
    let puts = (0..10).map(|_| client.secret_put("shop/often", "value"));
    for written in futures::future::join_all(puts).await {
        written.unwrap();
    }
    let before = client.secret_put("shop/often", "value").await.unwrap();
    let rotated = client.secret_keys_rotate().await.unwrap();
    assert!(rotated.resealed >= 15 && rotated.destroyed == 1, "{rotated:?}");
    // All versions of a secret are written together, so that clients who write it are not overtaken again and again.
    let after = client.secret_put("shop/often", "value").await.unwrap();
    let writes = after.revision - before.revision;
    assert!(writes < 11, "{writes} writes");
    assert_eq!(client.secret_get("shop/binary").await.unwrap().value(), binary);

    client.secret_keys_lock(vec![vec![7; 32].into()]).await.unwrap();
    assert_eq!(client.secret_get("shop/binary").await.unwrap().value(), binary);
    client.secret_keys_rotate().await.unwrap();
    let member = member.restart().await;
    let client = connect(&member).await;
    assert_eq!(code(client.secret_get("shop/binary").await), "SECRET_TENANT_LOCKED");
    let endpoint = client.endpoints().remove(0);
    let wrong = client.secret_keys_unlock(&endpoint, vec![8; 32].into()).await;
    assert_eq!(code(wrong), "SECRET_WRONG_KEY");
    client.secret_keys_unlock(&endpoint, vec![7; 32].into()).await.unwrap();
    assert_eq!(client.secret_get("shop/binary").await.unwrap().value(), binary);

    assert_eq!(code(client.secret_keys_destroy("other").await), "SECRET_INVALID");
    assert_eq!(client.secret_keys_destroy("default").await.unwrap(), 4);
    assert_eq!(code(client.secret_get("shop/binary").await), "SECRET_UNREADABLE");
    // New secrets get new keys, and old ones stay unreadable.
    client.secret_put("shop/new", "value").await.unwrap();
    assert_eq!(client.secret_get("shop/new").await.unwrap().value(), b"value");
    assert_eq!(code(client.secret_get("shop/binary").await), "SECRET_UNREADABLE");
    assert_eq!(code(client.secret_keys_undelete(false).await), "SECRET_KEYS_REPLACED");
    client.secret_keys_undelete(true).await.unwrap();
    client.secret_keys_unlock(&endpoint, vec![7; 32].into()).await.unwrap();
    assert_eq!(client.secret_get("shop/binary").await.unwrap().value(), binary);
    assert_eq!(code(client.secret_get("shop/new").await), "SECRET_UNREADABLE");
    client.secret_keys_purge("default").await.unwrap();
    assert_eq!(code(client.secret_keys_undelete(true).await), "SECRET_NOT_FOUND");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_whose_keys_are_destroyed_does_not_become_current_again() {
    let secured = SecuredMember::with(ENCRYPTED).await;
    let furnish = [
        "app create shop",
        "secret put shop/db --file Cargo.toml",
        "secret put shop/db --file build.rs",
        "secret put shop/gone --file Cargo.toml",
        "secret delete shop/gone",
    ];
    run_all(&secured, &furnish).await;
    let root = &*secured.root;
    let custodian = &*join(&secured, "kim", &["meridian:key-custodian"]).await;
    let reader = &*join(&secured, "re", &["meridian:reader"]).await;

    let first = r#"no version 1 of "shop/db" cannot be decrypted"#;
    let second = r#"no version 2 of "shop/db" cannot be decrypted"#;
    let steps = [
        (custodian, "secret key destroy default --yes", "ok"),
        (root, "secret rollback shop/db 1", first),
        // The new keys have the numbers of the destroyed ones.
        (root, "change create renew --secret shop/db=Cargo.toml", "ok"),
        (root, "change apply renew", "ok"),
        (root, "secret rollback shop/db", second),
        (root, "change revert renew", second),
        (root, "secret restore shop/gone", "no meridian secret put shop/gone"),
        (reader, "secret rollback shop/db 1", "no permission denied"),
        (reader, "change revert renew", "no permission denied"),
        (root, "secret get shop/db", "ok [package]"),
        // The old versions are readable again with their keys.
        (custodian, "secret key restore --replace", "ok"),
        (root, "change revert renew", "ok"),
        (root, "secret get shop/db", "ok fn main"),
        (root, "secret rollback shop/db 1", "ok"),
        (root, "secret restore shop/gone", "ok"),
        (root, "secret get shop/gone", "ok [package]"),
    ];
    expect(&secured, &steps).await;
}

/// The password in a JSON document.
fn password(document: &[u8]) -> String {
    let document: Value = serde_json::from_slice(document).unwrap();
    document["password"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_of_a_document_receive_new_versions() {
    let member = TestMember::with(ENCRYPTED).await;
    let client = connect(&member).await;
    client.secret_put("shop/db", "first").await.unwrap();
    let commit = |text: &str| {
        let edits = serde_json::from_str::<Value>(text).unwrap();
        let client = &client;
        async move {
            let edit = api::Edit::SetContent(api::SetContent {
                layer: Some(api::ConfigLayer {
                    application: "shop".into(),
                    document: "database".into(),
                    place: "defaults".into(),
                }),
                body: edits.to_string().into(),
                format: "json".into(),
                ..Default::default()
            });
            let application = api::Edit::SetApplication(api::SetApplication {
                name: "shop".into(),
                state: Some(api::ApplicationState::default()),
                ..Default::default()
            });
            let edits = [application, edit].map(|edit| api::ConfigEdit { edit: Some(edit) });
            let set = api::ChangeSet { edits: edits.into(), ..Default::default() };
            let request = api::CommitChangeRequest { change: Some(set) };
            client.change_commit(request).await
        }
    };
    commit(r#"{"password": "${secret:shop/db}"}"#).await.unwrap();
    let mut watch = client.config_watch(api::WatchConfigRequest {
        application: "shop".into(),
        document: "database".into(),
        ..Default::default()
    });
    let first = within_timeout(watch.next()).await.unwrap();
    assert_eq!(password(&first.body.unwrap()), "first");
    assert!(first.has_secrets);
    client.secret_put("shop/db", "second").await.unwrap();
    let second = within_timeout(watch.next()).await.unwrap();
    assert_eq!(password(&second.body.unwrap()), "second");
    assert_eq!(second.changed[0].path, "/password");
    // What instances report differs for each version.
    assert_ne!(second.masked_sha256, first.masked_sha256);
    // The values of other secrets do not concern the document.
    client.secret_put("shop/other", "x").await.unwrap();
    client.secret_rollback("shop/db", 1).await.unwrap();
    let third = within_timeout(watch.next()).await.unwrap();
    assert_eq!(password(&third.body.unwrap()), "first");
    assert_eq!(third.masked_sha256, first.masked_sha256);
    // A binary value is Base64, and the response says so.
    client.secret_put("shop/db", vec![0, 0xff]).await.unwrap();
    let binary = within_timeout(watch.next()).await.unwrap();
    assert_eq!(password(&binary.body.unwrap()), "AP8=");
    assert_eq!((binary.binary, third.binary), (vec!["/password".to_owned()], vec![]));

    // Credentials in ordinary configuration are reported, and stored as secrets if the setting says so.
    let warned = commit(r#"{"password": "hunter2"}"#).await.unwrap();
    assert!(warned.warnings.len() == 1 && !warned.warnings[0].contains("hunter2"), "{warned:?}");
    client.secret_detection_set("", "seal").await.unwrap();
    commit(r#"{"password": "hunter3"}"#).await.unwrap();
    let sealed = client.secret_get("shop/database/password").await.unwrap();
    assert_eq!(sealed.value(), b"hunter3");
    let stored = api::GetContentRequest {
        layer: Some(api::ConfigLayer {
            application: "shop".into(),
            document: "database".into(),
            place: "defaults".into(),
        }),
        ..Default::default()
    };
    let stored = client.config_content(stored).await.unwrap();
    assert_eq!(password(&stored.body), "${secret:shop/database/password}");
}

#[tokio::test(flavor = "multi_thread")]
async fn masks_show_a_part_and_tokens_survive_a_new_key() {
    let secured = SecuredMember::with(ENCRYPTED).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("card");
    std::fs::write(&path, "4111 1111 1111 1111").unwrap();
    run_all(
        &secured,
        &[
            "env create prod",
            &format!("secret put shop/card --file {}", path.display()),
            "access role put support",
            "access grant add support read_masked --config --path secret/environment/prod/shop",
        ],
    )
    .await;
    // Scripts are not asked, because a mistake can be undone.
    run_all(&secured, &["secret delete shop/card"]).await;
    let (_, deleted) = run(&secured, &secured.root, "secret list --deleted -o simple").await;
    assert_eq!(deleted.trim(), "shop/card");
    let (succeeded, said) =
        run(&secured, &secured.root, "secret delete shop/card --permanently").await;
    assert!(!succeeded && said.contains("--yes"), "{said}");
    run_all(&secured, &["secret restore shop/card"]).await;
    let support = token(&secured, "support").await;
    let masked = "secret get shop/card --env prod --masked";
    assert_eq!(run(&secured, &support, masked).await.1.trim(), "********");
    run_all(&secured, &["secret mask shop/card last4"]).await;
    assert_eq!(run(&secured, &support, masked).await.1.trim(), "********1111");
    for denied in ["secret get shop/card --env prod", "secret mask shop/card card-number"] {
        let (succeeded, response) = run(&secured, &support, denied).await;
        assert!(!succeeded && response.contains("permission denied"), "{denied}: {response}");
    }
    secured.member.stop().await;

    let member = TestMember::with(ENCRYPTED).await;
    let client = connect(&member).await;
    let mask =
        SecretMask { name: "shop/card".into(), is_for_tokens: true, mask: "card-number".into() };
    client.secret_mask_set(mask.clone()).await.unwrap();
    assert_eq!(client.secret_masks().await.unwrap(), [mask]);
    let values = || vec!["4111111111111111".to_owned()];
    for mode in ["random", "deterministic", "format", "encrypted"] {
        let old = client.tokenize_with_key("shop/card", mode, values()).await;
        let old = old.unwrap();
        let first = client.token_key_rotate().await.unwrap();
        let resolve = |tokens: &Tokens, masked: bool| {
            client.detokenize_with_key("shop/card", mode, tokens.clone(), masked)
        };
        assert_eq!(resolve(&old, false).await.unwrap(), values());
        assert_eq!(resolve(&old, true).await.unwrap(), ["411111********1111"]);
        let new = client.retokenize("shop/card", mode, old.clone()).await;
        let new = new.unwrap();
        assert_ne!(new.tokens, old.tokens, "{mode}");
        assert_eq!(resolve(&new, false).await.unwrap(), values());
        let in_use = client.token_key_destroy(first).await;
        assert_eq!(code(in_use), "TOKEN_KEY_IN_USE");
        if ["format", "encrypted"].contains(&mode) {
            client.token_key_destroy(old.key).await.unwrap();
            assert_eq!(code(resolve(&old, false).await), "TOKEN_KEY_NOT_FOUND");
            assert_eq!(resolve(&new, false).await.unwrap(), values());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_is_removed_from_the_history_of_changes() {
    let secured = SecuredMember::with(ENCRYPTED).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("value");
    std::fs::write(&path, "canary-password").unwrap();
    let put = format!("secret put shop/db --file {}", path.display());
    run_all(
        &secured,
        &[
            "app create shop",
            "config set shop/database /password canary-password",
            "config set shop/database /url pg://app:canary-password@db",
            "config set shop/other /password canary-password",
            "change create waiting --set shop/new#/password=canary-password",
            &put,
            "config set shop/database /password ${secret:shop/db}",
            "config set shop/database /url pg://app:${secret:shop/db}@db",
        ],
    )
    .await;
    let history = "config history shop/database -o simple";
    let (_, before) = run(&secured, &secured.root, history).await;
    assert!(before.contains("canary-password"), "{before}");
    let clean = "secret clean-history shop/db -o json";
    let (succeeded, cleaned) = run(&secured, &secured.root, clean).await;
    for place in ["shop/other", "change waiting"] {
        assert!(succeeded && cleaned.contains(place), "{cleaned}");
    }
    assert!(!cleaned.contains("canary"), "{cleaned}");
    let (_, after) = run(&secured, &secured.root, history).await;
    assert!(after.contains("${secret:shop/db}") && !after.contains("canary"), "{after}");
    let (succeeded, again) = run(&secured, &secured.root, clean).await;
    let again: Value = serde_json::from_str(&again).unwrap();
    assert!(succeeded && again["changes"] == 0, "{again}");

    // Older versions that nobody can read any more do not prevent it.
    let custodian = "access bind add alice meridian:key-custodian";
    run_all(&secured, &[custodian]).await;
    let alice = secured.log_in("alice").await;
    let (succeeded, destroyed) = run(&secured, &alice, "secret key destroy default").await;
    assert!(succeeded, "{destroyed}");
    run_all(&secured, &[&put]).await;
    let (succeeded, again) = run(&secured, &secured.root, clean).await;
    assert!(succeeded, "{again}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_was_opened_before_the_keys_gets_its_secret_without_a_further_change() {
    let member = TestMember::with(ENCRYPTED).await;
    let client = connect(&member).await;
    client.secret_put("shop/db", "s3cret").await.unwrap();
    client.secret_keys_lock(vec![vec![7; 32].into()]).await.unwrap();
    let member = member.restart().await;

    let secret = FollowedDocument {
        application: "$secret".into(),
        document: "shop/db".into(),
        ..FollowedDocument::default()
    };
    let request = WatchDocumentsRequest { documents: vec![secret], target: None };
    let mut service = ConfigServiceClient::new(member.channel().await);
    let mut stream = service.watch_documents(request).await.unwrap().into_inner();
    let mut next = async || within_timeout(stream.message()).await.unwrap().unwrap();
    let locked = next().await;
    assert_eq!(locked.state.unwrap().problem, "SECRET_TENANT_LOCKED");
    assert!(locked.message.contains("are locked"), "{}", locked.message);
    assert_eq!(next().await.state, None, "the round ends");

    let client = connect(&member).await;
    client.secret_keys_unlock(&client.endpoints()[0], vec![7; 32].into()).await.unwrap();
    assert!(next().await.state.unwrap().has_secrets);
}
