//! A program uses the keys of a second tenant with its token and the permissions of the manual.

use meridian_proto::etcdserverpb as pb;
use serde_json::Value;

use super::configuration::{run, run_all};
use super::team::{expect, join};
use super::{SecuredMember, enable_authentication, log_in, log_in_as, with};

/// Returns the session of root in the tenant `acme`, and a token with these grants.
async fn program(secured: &SecuredMember, grants: &[&str]) -> (String, String) {
    run_all(secured, &["tenant create acme"]).await;
    let mut auth = secured.auth().await;
    enable_authentication(&mut auth, "acme").await;
    let root = log_in(&mut auth, "acme", "root").await.unwrap();

    expect(secured, &[(&root, "access role put svc", "ok")]).await;
    for grant in grants {
        expect(secured, &[(&root, &format!("access grant add svc {grant}"), "ok")]).await;
    }
    let (_, issued) =
        run(secured, &root, "access token issue svc --role svc --ttl 1h -o json").await;
    let issued: Value = serde_json::from_str(issued.lines().next().unwrap()).unwrap();
    (root, issued["secret"].as_str().unwrap().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn etcds_login_takes_a_token_as_the_password_and_reaches_its_tenant() {
    let secured = SecuredMember::start().await;
    let (root, token) = program(&secured, &["read,write --path svc"]).await;
    let mut auth = secured.auth().await;
    let login = pb::AuthenticateRequest { name: "any".into(), password: format!("{token}\n") };
    let session = auth.authenticate(login.clone()).await.unwrap().into_inner().token;

    let put = pb::PutRequest { key: "svc/a".into(), value: "mine".into(), ..Default::default() };
    secured.member.kv().await.put(with(&session, put)).await.unwrap();
    let steps = [(&*root, "kv get svc/a", "ok mine"), (&secured.root, "kv get svc/a", "no exist")];
    expect(&secured, &steps).await;

    // It is no password of a user, and proves nothing in another tenant or after its end.
    let failed = "etcdserver: authentication failed, invalid user ID or password";
    let elsewhere = log_in_as(&mut auth, "default", "root", &token).await.unwrap_err();
    assert_eq!(elsewhere.message(), failed);
    let id = token.split('_').nth(2).unwrap();
    expect(&secured, &[(&root, &format!("access token revoke {id}"), "ok")]).await;
    assert_eq!(auth.authenticate(login).await.unwrap_err().message(), failed);
    expect(&secured, &[(&session, "kv get svc/a", "no")]).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_need_the_permissions_of_the_same_reads_and_writes() {
    let secured = SecuredMember::start().await;
    let grants = [
        "read,watch,write --path svc",
        "delete --path svc/own",
        "read --path shared",
        "read --exact svc/hidden/card --deny",
    ];
    let (root, token) = program(&secured, &grants).await;
    let (root, token) = (&*root, &*token);
    for line in ["shared/a 1", "svc/hidden/card 1", "svc/a 1", "svc/a 2", "svc/own/a 1", "x 1"] {
        expect(&secured, &[(root, &format!("kv put {line}"), "ok")]).await;
    }

    let steps = [
        (token, "kv get svc/own/ --prefix --keys-only", "ok svc/own/a"),
        (token, "kv get svc/ --prefix --count-only --filtered", "ok 2"),
        (token, "kv get svc/ --prefix --keys-only", "no permission denied"),
        (token, "lock svc/own/job -- true", "ok"),
        (root, "kv history svc/a", "ok user:root"),
        (token, "kv history svc/a", "ok permission read_meta"),
        (token, "kv history svc/hidden/card", "no permission denied"),
        (token, "kv history x", "no permission denied"),
        (token, "kv diff svc/ --prefix --from 1", "no permission denied"),
        (token, "kv diff shared/ --prefix --from 1", "ok + 1"),
        (token, "kv restore shared/a --to 1 --dry-run", "no write"),
        (token, "kv restore svc/a --to 1 --dry-run", "no delete"),
        (token, "kv restore svc/own/ --to 1", "no add --prefix"),
        (token, "kv restore svc/a --to 4 --reason mistake", "ok restored 1 key"),
        (token, "kv restore svc/own/ --prefix --to 1", "ok restored 1 key"),
        (root, "kv history svc/own/a", "ok program:svc"),
    ];
    expect(&secured, &steps).await;
    assert!(!run(&secured, token, "kv history svc/a -o json").await.1.contains("root"));
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_of_the_audit_trail_finds_the_write_of_a_key_that_it_does_not_list() {
    let secured = SecuredMember::start().await;
    let auditor = &*join(&secured, "auditor", &["meridian:auditor"]).await;
    let puts = (10..50).map(|number| {
        let put = pb::PutRequest { key: format!("big/{number}").into(), ..Default::default() };
        pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
    });
    let txn = pb::TxnRequest { success: puts.collect(), ..Default::default() };
    secured.member.kv().await.txn(with(&secured.root, txn)).await.unwrap();
    run_all(&secured, &["kv put small 1"]).await;

    let (_, found) = run(&secured, auditor, "audit search --key-prefix big/49").await;
    assert!(found.contains("big/10") && !found.contains("small"), "{found}");
    secured.member.stop().await;
}
