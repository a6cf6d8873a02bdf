//! Logins and writes of Vault's clients.

use meridian_member::authn::unix_ms;
use serde_json::{Value, json};

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::credentials::change;
use crate::access::jwt::{Authority, trust};
use crate::access::team::{expect, join};
use crate::rest::send_request;

/// A client with a token and further headers.
struct Client<'c> {
    secured: &'c SecuredMember,
    token: &'c str,
    headers: &'c [&'c str],
}

impl<'c> Client<'c> {
    fn root(secured: &'c SecuredMember) -> Self {
        Self { secured, token: &secured.root, headers: &[] }
    }

    async fn send(&self, request: &str, body: &str) -> (u16, Value) {
        let token = format!("X-Vault-Token: {}", self.token);
        let headers = [&[token.as_str()], self.headers].concat();
        let response =
            send_request(&self.secured.member.authority(), request, &headers, body).await;
        (response.status, serde_json::from_str(&response.body).unwrap_or_default())
    }

    /// Sends requests, each with its body, the expected status and a part of the answer.
    async fn expect(&self, steps: &[(&str, &str, u16, &str)]) {
        for (request, body, expected, part) in steps {
            let (status, answer) = self.send(request, body).await;
            assert!(
                status == *expected && answer.to_string().contains(part),
                "{request} {body}: {status} {answer}"
            );
        }
    }
}

async fn start() -> SecuredMember {
    SecuredMember::with(&[("encryption", "true"), ("vault-mounts", "kv,team/kv=team")]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_is_written_as_a_whole_and_has_versions() {
    let secured = start().await;
    let client = Client::root(&secured);
    let (put, get) = ("PUT /v1/secret/data/shop/db", "GET /vault/secret/data/shop/db");
    let metadata = "GET /v1/kv/metadata/shop/db";
    let steps = [
        ("PATCH /v1/secret/data/shop/db", r#"{"data":{"a":"b"}}"#, 404, ""),
        (
            put,
            r#"{"options":{"cas":0},"data":{"user":"app","port":5432,"tls":{"on":true}}}"#,
            200,
            r#""version":1"#,
        ),
        (
            put,
            r#"{"options":{"cas":0},"data":{"user":"x"}}"#,
            400,
            "did not match the current version",
        ),
        (get, "", 200, r#"{"port":5432,"tls":{"on":true},"user":"app"}"#),
        ("PATCH /v1/secret/data/shop/db", r#"{"data":{"tls":{"ca":"c"}}}"#, 200, r#""version":2"#),
        (get, "", 200, r#"{"port":5432,"tls":{"ca":"c","on":true},"user":"app"}"#),
        ("GET /v1/secret/data/shop/db?version=1", "", 200, r#""tls":{"on":true}"#),
        (put, r#"{"cas":0,"options":{"cas":2},"data":{"user":"new"}}"#, 200, r#""version":3"#),
        (get, "", 200, r#""data":{"user":"new"}"#),
        (
            "GET /v1/secret/data/shop/db?version=1",
            "",
            200,
            r#"{"port":5432,"tls":{"on":true},"user":"app"}"#,
        ),
        ("GET /v1/secret/subkeys/shop/db?version=1", "", 200, r#""tls":{"on":null}"#),
        (put, r#"{"user":"x"}"#, 400, "no data"),
        (
            "POST /v1/secret/metadata/shop/db",
            r#"{"cas_required":true,"custom_metadata":{"by":"me"}}"#,
            204,
            "",
        ),
        (put, r#"{"data":{"user":"x"}}"#, 400, "required for this call"),
        (metadata, "", 200, r#""current_version":3,"custom_metadata":{"by":"me"}"#),
        ("PUT /v1/team/kv/data/db", r#"{"data":{"key":"k"}}"#, 200, ""),
        ("LIST /v1/secret/metadata", "", 200, r#"["shop/","team/"]"#),
    ];
    client.expect(&steps).await;
    assert_eq!(
        run(&secured, &secured.root, "secret get team/db/key").await,
        (true, "k".to_owned())
    );

    // A write in another way is not overwritten unnoticed.
    run_all(&secured, &["secret rotate shop/db/user"]).await;
    let steps = [
        (put, r#"{"options":{"cas":3},"data":{"user":"x"}}"#, 400, "did not match"),
        (get, "", 200, r#""version":5"#),
        ("DELETE /v1/secret/data/shop/db", "", 204, ""),
        ("DELETE /v1/secret/data/shop/db", "", 204, ""),
        (get, "", 404, r#""version":5"#),
        ("GET /v1/secret/data/shop/db?version=1", "", 200, r#""user":"app""#),
        ("POST /v1/secret/undelete/shop/db", r#"{"versions":[5]}"#, 204, ""),
        (get, "", 200, r#""version":5"#),
        (put, r#"{"options":{"cas":5},"data":{}}"#, 200, r#""version":6"#),
        (get, "", 200, r#""data":{}"#),
        ("DELETE /v1/secret/metadata/shop/db", "", 204, ""),
        (metadata, "", 404, r#""errors":[]"#),
        ("DELETE /v1/secret/data/shop/never", "", 204, ""),
        ("LIST /v1/secret/metadata/shop", "", 404, ""),
    ];
    client.expect(&steps).await;
    writers_and_readers_see_whole_objects(&client).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn explicit_values_are_stored_and_inherited_ones_are_named_in_warnings() {
    let secured = start().await;
    run_all(
        &secured,
        &["env create prod", "access grant add r write --config --path secret/environment/prod"],
    )
    .await;
    let root = Client::root(&secured);
    let prod = Client { headers: &["X-Vault-Namespace: prod"], ..root };
    let (put, get) = ("PUT /v1/secret/data/shop/db", "GET /v1/secret/data/shop/db");
    root.expect(&[(put, r#"{"data":{"pw":"old","debug":1}}"#, 200, r#""warnings":null"#)]).await;
    prod.expect(&[(put, r#"{"data":{"debug":1},"options":{"cas":2}}"#, 200, "their changes: pw")])
        .await;
    let version = async || prod.send(get, "").await.1["data"]["metadata"]["version"].as_u64();
    let first = version().await;
    let new = r#"{"data":{"pw":"new","debug":0}}"#;
    root.expect(&[(put, new, 200, "prod keeps its own values of: debug")]).await;
    prod.expect(&[(get, "", 200, r#"{"debug":1,"pw":"new"}"#)]).await;
    assert!(version().await > first);

    // A writer who may not reveal the password does not learn that a guess was right.
    let alice = secured.log_in("alice").await;
    Client { token: &alice, ..prod }.expect(&[(put, new, 200, r#""warnings":null"#)]).await;
    prod.expect(&[(get, "", 200, r#""warnings":null"#)]).await;
    let own = version().await;
    let both = "their changes: debug, pw";
    prod.expect(&[("DELETE /v1/secret/data/shop/db", "", 200, both), (get, "", 200, both)]).await;
    assert!(version().await > own);

    // The version before the first write, and the one with the new shared password.
    let steps = [
        ("GET /v1/secret/data/shop/db?version=2", "", 200, r#"{"debug":1,"pw":"old"}"#),
        ("GET /v1/secret/data/shop/db?version=5", "", 200, r#"{"debug":1,"pw":"new"}"#),
        (put, new, 200, "no longer inherits: debug, pw"),
    ];
    prod.expect(&steps).await;

    let other = join(&secured, "bob", &["meridian:secret-reader/pay"]).await;
    let steps = [
        (get, "", 403, ""),
        ("GET /v1/secret/data/shop/none", "", 403, ""),
        ("GET /v1/secret/data/pay/none", "", 404, ""),
    ];
    Client { token: &other, ..prod }.expect(&steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_keeps_its_type_and_its_deletion_when_the_command_line_changes_it() {
    let secured = start().await;
    let root = Client::root(&secured);
    let (put, get) = ("PUT /v1/secret/data/shop/db", "GET /v1/secret/data/shop/db");
    root.expect(&[(put, r#"{"data":{"port":5432}}"#, 200, "")]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    for (value, expected) in [("5433", r#"{"port":5433}"#), ("1e3", r#"{"port":"1e3"}"#)] {
        std::fs::write(&file, value).unwrap();
        run_all(&secured, &[&format!("secret put shop/db/port --file {}", file.path().display())])
            .await;
        root.expect(&[(get, "", 200, expected)]).await;
    }
    run_all(&secured, &["secret delete shop/db/port"]).await;
    let first = "GET /v1/secret/data/shop/db?version=1";
    root.expect(&[(put, r#"{"data":{"a":"1"}}"#, 200, ""), (first, "", 400, "secret restore")])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_no_name_reaches_other_readers_under_the_announced_name() {
    let secured = start().await;
    let root = Client::root(&secured);
    let (put, get) = ("PUT /v1/secret/data/shop/db", "GET /v1/secret/data/shop/db");
    let steps = [
        (put, r#"{"data":{"a:b":"1","a/b":2,"a_b":"3"}}"#, 200, "shop/db/a_b_6783a31e"),
        (put, r#"{"data":{"a_b_6783a31e":"1"}}"#, 400, "the same secret"),
        ("PATCH /v1/secret/data/shop/db", r#"{"data":{"a/b":null}}"#, 200, ""),
        (get, "", 200, r#"{"a:b":"1","a_b":"3"}"#),
        ("GET /v1/secret/data/shop/db?version=1", "", 200, r#""a/b":2"#),
    ];
    root.expect(&steps).await;
    assert_eq!(
        run(&secured, &secured.root, "secret get shop/db/a_b_6783a31e").await,
        (true, "1".to_owned())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_of_one_author_join_a_proposal_and_remove_its_approvals() {
    let secured = start().await;
    run_all(
        &secured,
        &[
            "env create prod",
            "access grant add r reveal,write,delete --config --path secret/environment/prod",
        ],
    )
    .await;
    let (alice, bob) =
        (secured.log_in("alice").await, join(&secured, "bob", &["meridian:approver"]).await);
    let prod = Client { headers: &["X-Vault-Namespace: prod"], ..Client::root(&secured) };
    let author = Client { headers: &["X-Vault-Namespace: prod", "meridian-propose: t"], ..prod };
    let (put, get, new) =
        ("PUT /v1/secret/data/shop/a", "GET /v1/secret/data/shop/a", r#"{"data":{"k":"new"}}"#);
    prod.expect(&[("PUT /v1/secret/data/shop/old", new, 200, "")]).await;
    run_all(&secured, &["env change prod --approvals 1"]).await;

    let (metadata, owner) =
        ("POST /v1/secret/metadata/shop/a", r#"{"custom_metadata":{"by":"me"}}"#);
    let first = [
        (put, new, 202, ""),
        (metadata, owner, 202, ""),
        (metadata, owner, 204, ""),
        (get, "", 200, "proposed writes"),
    ];
    let second = [
        ("PUT /v1/secret/data/shop/b", new, 202, ""),
        ("DELETE /v1/secret/data/shop/old", "", 202, ""),
    ];
    tokio::join!(author.expect(&first), author.expect(&second));
    prod.expect(&[(get, "", 404, "")]).await;
    Client { token: &alice, ..author }
        .expect(&[(get, "", 404, ""), (put, new, 400, "another author")])
        .await;

    // The command line joins, too. Its second attempt replaces the first.
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "value").unwrap();
    let command =
        format!("secret put shop/c/k --env prod --propose=t --file {}", file.path().display());
    expect(&secured, &[(&bob, "change approve t", "ok")]).await;
    run_all(&secured, &[&command, &command]).await;
    let (is_applied, why) = run(&secured, &secured.root, "change apply t").await;
    assert!(!is_applied && why.contains("approval"), "{why}");
    expect(&secured, &[(&bob, "change approve t", "ok"), (&secured.root, "change apply t", "ok")])
        .await;

    let steps = [
        (get, "", 200, r#"{"k":"new"}"#),
        (get, "", 200, r#"{"by":"me"}"#),
        ("GET /v1/secret/data/shop/b", "", 200, r#"{"k":"new"}"#),
        ("GET /v1/secret/data/shop/c", "", 200, r#""version":1"#),
        ("GET /v1/secret/data/shop/old", "", 404, ""),
    ];
    prod.expect(&steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_reveals_no_other_values_and_loses_no_write_silently() {
    let secured = start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "value").unwrap();
    let put = |name: &str| format!("secret put {name} --file {}", file.path().display());
    let furnish = [
        "env create prod",
        "app create shop",
        "access grant add r reveal,write,delete --config --path secret/environment/prod",
        &put("shop/a/k"),
        &put("shop/a/k@prod"),
        &put("shop/b/k@prod"),
        "secret delete shop/b/k --env prod",
        "env change prod --approvals 1",
        "config set shop/limits /a 1 --propose=c",
    ];
    run_all(&secured, &furnish).await;
    let alice = secured.log_in("alice").await;
    let headers = &["X-Vault-Namespace: prod", "meridian-propose: t"];
    let author = Client { secured: &secured, token: &alice, headers };
    expect(&secured, &[(&alice, "secret restore shop/b/k --env prod --propose=t", "ok")]).await;
    let steps = [
        ("DELETE /v1/secret/data/shop/a", "", 202, ""),
        ("GET /v1/secret/data/shop/a", "", 403, ""),
        ("GET /v1/secret/data/shop/b", "", 400, "deleted values"),
    ];
    author.expect(&steps).await;

    run_all(&secured, &["secret rotate shop/a/k --env prod"]).await;
    author
        .expect(&[("PUT /v1/secret/data/shop/c", r#"{"data":{"k":"1"}}"#, 400, "withdraw it")])
        .await;
    for (command, is_accepted, part) in [
        ("secret rotate shop/a/k --propose=c", false, "cannot join"),
        ("config set shop/limits /b 1 --propose=c -o json", true, "drops 1 of its edits"),
    ] {
        let found = run(&secured, &secured.root, command).await;
        assert!(found.0 == is_accepted && found.1.contains(part), "{command}: {found:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_writers_read_an_overridden_shared_value_and_only_if_it_has_applied() {
    let secured = start().await;
    let grant =
        |verbs| format!("access grant add r {verbs} --config --path secret/environment/prod");
    run_all(&secured, &["env create prod", &grant("reveal")]).await;
    let (root, alice) = (Client::root(&secured), secured.log_in("alice").await);
    let prod = Client { headers: &["X-Vault-Namespace: prod"], ..root };
    let program = Client { token: &alice, ..prod };
    let (put, own) = ("PUT /v1/secret/data/shop/a", r#"{"data":{"k":"own"}}"#);
    let version = |number| format!("GET /v1/secret/data/shop/a?version={number}");

    root.expect(&[(put, r#"{"data":{"k":"first"}}"#, 200, "")]).await;
    prod.expect(&[(put, own, 200, "")]).await;
    program.expect(&[(&version(1), "", 403, "")]).await;
    run_all(&secured, &[&grant("reveal,write,delete")]).await;
    program.expect(&[(&version(1), "", 200, "first")]).await;

    // The shared value applies only between the two writes of one change.
    root.expect(&[(put, r#"{"data":{"k":"second"}}"#, 200, "")]).await;
    let author = Client { headers: &["X-Vault-Namespace: prod", "meridian-propose: t"], ..program };
    author.expect(&[(put, r#"{"data":{}}"#, 202, ""), (put, own, 202, "")]).await;
    run_all(&secured, &["change apply t"]).await;
    prod.expect(&[(&version(3), "", 404, "")]).await;
    program.expect(&[(&version(3), "", 404, ""), (&version(1), "", 200, "first")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_values_do_not_replace_proposed_metadata_with_a_conflict() {
    let secured = start().await;
    let root = Client::root(&secured);
    let author = Client { headers: &["meridian-propose: t"], ..root };
    let (put, data) = ("PUT /v1/secret/data/shop/a", r#"{"data":{"k":"1"}}"#);
    let metadata = ("POST /v1/secret/metadata/shop/a", r#"{"max_versions":3}"#, 202, "");

    author.expect(&[metadata]).await;
    root.expect(&[(put, data, 200, "")]).await;
    author.expect(&[(put, data, 400, "repeat the command"), metadata, (put, data, 202, "")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn taking_back_a_write_warns_about_the_state_of_terraform() {
    let secured = start().await;
    let (root, other) = (&*secured.root, &*join(&secured, "bob", &["meridian:approver"]).await);
    let client = Client::root(&secured);
    let author = Client { headers: &["meridian-propose: t"], ..client };
    let (put, changed) = ("PUT /v1/secret/data/shop/a", r#"{"data":{"k":"2"}}"#);
    let warning = "ok if Terraform has made this change";
    client.expect(&[(put, r#"{"data":{"k":"1"}}"#, 200, "")]).await;

    author.expect(&[(put, changed, 202, "")]).await;
    let steps = [(other, "change decline t -m no", warning), (root, "change withdraw t", warning)];
    expect(&secured, &steps).await;

    author.expect(&[(put, changed, 202, "")]).await;
    expect(&secured, &[(root, "change apply t", "ok"), (root, "change revert t", warning)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_between_the_writes_of_a_change_cannot_be_brought_back() {
    let secured = start().await;
    let root = Client::root(&secured);
    for (name, values, command) in [
        ("corrected", &[Some("typo"), Some("new")][..], "rollback"),
        ("replaced", &[Some("typo"), None, Some("new")], "rollback"),
        ("deleted", &[Some("typo"), None], "restore"),
    ] {
        let [put, delete, get] =
            ["PUT", "DELETE", "GET"].map(|method| format!("{method} /v1/secret/data/shop/{name}"));
        root.expect(&[(&put, r#"{"data":{"k":"live"}}"#, 200, "")]).await;

        let header = format!("meridian-propose: {name}");
        let author = Client { headers: &[&header], ..root };
        for value in values {
            let request = if value.is_some() { &put } else { &delete };
            author.expect(&[(request, &json!({"data": {"k": value}}).to_string(), 202, "")]).await;
        }

        run_all(&secured, &[&format!("change apply {name}")]).await;
        root.expect(&[
            (&format!("{get}?version=1"), "", 200, "live"),
            (&format!("{get}?version=2"), "", 404, ""),
        ])
        .await;
        run_all(&secured, &[&format!("secret {command} shop/{name}/k")]).await;
        root.expect(&[(&get, "", 200, "live")]).await;
    }
}

/// Writers add one to a pair of keys with `cas`, while they read it.
async fn writers_and_readers_see_whole_objects(client: &Client<'_>) {
    let (put, get) = ("PUT /v1/secret/data/shop/pair", "GET /v1/secret/data/shop/pair");
    client.expect(&[(put, r#"{"data":{"a":0,"b":0}}"#, 200, "")]).await;
    let count = async || {
        let mut written = 0_u64;
        for _ in 0..8 {
            let (_, answer) = client.send(get, "").await;
            let (data, version) = (&answer["data"]["data"], &answer["data"]["metadata"]["version"]);
            assert_eq!(data["a"], data["b"], "{answer}");
            let next = data["a"].as_u64().unwrap() + 1;
            let body = json!({"options": {"cas": version}, "data": {"a": next, "b": next}});
            written += u64::from(client.send(put, &body.to_string()).await.0 == 200);
        }
        written
    };
    let (first, second, third) = tokio::join!(count(), count(), count());
    assert_eq!(client.send(get, "").await.1["data"]["data"]["a"], first + second + third);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_need_the_permissions_and_approvals_of_every_change() {
    let secured = start().await;
    let furnish = [
        "env create prod",
        "access grant add r reveal,write --config --path secret/environment/prod/shop",
    ];
    run_all(&secured, &furnish).await;
    let (alice, approver) =
        (secured.log_in("alice").await, join(&secured, "bob", &["meridian:approver"]).await);
    let root = Client::root(&secured);
    let writer = Client { token: &alice, headers: &["X-Vault-Namespace: prod"], ..root };
    let (put, get) = ("PUT /v1/secret/data/shop/db", "GET /v1/secret/data/shop/db");
    let steps = [
        (put, r#"{"data":{"a":"1","b":"1"}}"#, 200, ""),
        (put, r#"{"data":{"a":"2"}}"#, 403, "delete"),
        ("DELETE /v1/secret/data/shop/db", "", 403, ""),
        ("PUT /v1/secret/data/other/db", r#"{"data":{"a":"1"}}"#, 403, ""),
        ("PUT /v1/secret/metadata/other/db", "{}", 403, ""),
    ];
    writer.expect(&steps).await;
    let both = r#"{"data":{"a":"3","b":"3"}}"#;
    Client { headers: &["X-Vault-Namespace: prdo"], ..root }
        .expect(&[(put, both, 400, "environment")])
        .await;

    run_all(&secured, &["env change prod --approvals 1"]).await;
    writer.expect(&[(put, both, 400, "meridian-propose")]).await;
    // Without a namespace, the write would reach the environment, too.
    root.expect(&[("PUT /v1/secret/data/shop/all", both, 400, "meridian-propose")]).await;
    let proposer = Client { headers: &["X-Vault-Namespace: prod", "meridian-propose: db"], ..root };
    proposer.expect(&[(put, both, 202, "waits for approvals")]).await;
    writer.expect(&[(get, "", 200, r#"{"a":"1","b":"1"}"#)]).await;
    expect(
        &secured,
        &[(&approver, "change approve db", "ok"), (&secured.root, "change apply db", "ok")],
    )
    .await;
    writer
        .expect(&[(get, "", 200, r#"{"a":"3","b":"3"}"#), (get, "", 200, r#""version":2"#)])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_needs_the_approvals_of_its_environment_and_waits_for_its_freeze() {
    let secured = start().await;
    run_all(&secured, &["app create shop", "env create prod", "env create dev"]).await;
    let approver = &*join(&secured, "bob", &["meridian:approver"]).await;
    let root = Client::root(&secured);
    let prod = Client { headers: &["X-Vault-Namespace: prod"], ..root };
    let (post, get) = ("POST /v1/secret/metadata/shop/db", "GET /v1/secret/metadata/shop/db");
    let (owner, cas) = (r#"{"custom_metadata":{"owner":"ann"}}"#, r#"{"cas_required":true}"#);
    prod.expect(&[("PUT /v1/secret/data/shop/db", r#"{"data":{"a":"1"}}"#, 200, "")]).await;
    prod.expect(&[("POST /v1/secret/metadata/shop/empty", cas, 204, "")]).await;
    run_all(&secured, &["env change prod --approvals 1"]).await;
    let steps = [
        (post, owner, 400, "approval"),
        (post, cas, 400, "approval"),
        ("POST /v1/secret/metadata/shop", cas, 400, "approval"),
        ("DELETE /v1/secret/metadata/shop/empty", "", 400, "approval"),
        ("PUT /v1/secret/data/shop/new", r#"{"data":{}}"#, 400, "approval"),
        // Programs such as Terraform repeat what is stored.
        ("POST /v1/secret/metadata/shop/empty", cas, 204, ""),
    ];
    prod.expect(&steps).await;
    let proposer = Client { headers: &["X-Vault-Namespace: prod", "meridian-propose: m"], ..root };
    proposer.expect(&[(post, owner, 202, "waits for approvals")]).await;
    let steps = [
        (approver, "change plan m", "ok metadata of shop/db@prod\n  ~ /custom_metadata"),
        (approver, "change approve m", "ok"),
        (&secured.root, "change apply m", "ok"),
    ];
    expect(&secured, &steps).await;
    prod.expect(&[(get, "", 200, r#""owner":"ann""#)]).await;
    let dev = Client { headers: &["X-Vault-Namespace: dev"], ..root };
    dev.expect(&[(post, owner, 204, ""), ("POST /v1/secret/metadata/shop", cas, 204, "")]).await;
    run_all(&secured, &["freeze now --env dev --reason outage"]).await;
    dev.expect(&[(post, cas, 400, "frozen")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_returns_a_verified_jwt_as_the_token() {
    let (secured, authority) = (SecuredMember::start().await, Authority::start().await);
    change(&secured.member, &secured.root, trust(vec![authority.issuer()])).await;
    run_all(&secured, &["access bind add jwt:idp|pod r"]).await;
    let now = unix_ms() / 1000;
    let jwt = |audience: &str| {
        authority.sign(&json!({"iss": "https://idp.example", "aud": audience, "sub": "pod", "iat": now, "exp": now + 600}))
    };
    let (valid, foreign) = (jwt("meridian"), jwt("other"));
    let login = |jwt: &str| json!({"role": "shop", "jwt": jwt}).to_string();
    // A token from an earlier login does not count.
    let root = Client::root(&secured);
    let (status, answer) = root.send("PUT /v1/auth/kubernetes/login", &login(&valid)).await;
    let auth = &answer["auth"];
    assert_eq!(
        (status, &auth["client_token"], &auth["policies"]),
        (200, &json!(valid), &json!(["r"]))
    );
    assert!(
        (500..=660).contains(&auth["lease_duration"].as_u64().unwrap())
            && auth["renewable"] == true
    );
    root.expect(&[("POST /vault/auth/eu/jwt/login", &login(&foreign), 403, "explain-token")]).await;
    root.expect(&[("POST /v1/auth/approle/login", r#"{"role_id":"a"}"#, 400, "jwt")]).await;
    let (create, lookup) = ("POST /v1/auth/token/create", "GET /v1/auth/token/lookup-self");
    let revoke = "POST /v1/auth/token/revoke-self";
    let steps = [
        (lookup, "", 200, r#""type":"service""#),
        ("POST /v1/auth/token/renew-self", "", 200, r#""renewable":true"#),
        (create, r#"{"ttl":"1200s"}"#, 200, "the same token"),
        (create, r#"{"policies":["less"]}"#, 400, "cannot have policies"),
        (revoke, "", 204, ""),
    ];
    Client { token: &valid, ..root }.expect(&steps).await;

    let (_, issued) =
        run(&secured, &secured.root, "access token issue ci --role r --ttl 1d -o json").await;
    let issued: Value = serde_json::from_str(&issued).unwrap();
    let parent = Client { token: issued["secret"].as_str().unwrap(), ..root };
    let (_, created) = parent.send(create, r#"{"ttl":"20m"}"#).await;
    assert!(
        (1_100..=1_200).contains(&created["auth"]["lease_duration"].as_u64().unwrap()),
        "{created}"
    );
    let child = Client { token: created["auth"]["client_token"].as_str().unwrap(), ..root };
    child
        .expect(&[(create, r#"{"ttl":"9h"}"#, 200, "the same token"), (revoke, "", 204, "")])
        .await;
    parent
        .expect(&[(lookup, "", 200, "service"), (revoke, "", 204, ""), (lookup, "", 403, "")])
        .await;
    child.expect(&[(lookup, "", 403, "")]).await;
}
