//! Personal values, their erasure, and the certificates about it.

use std::time::Duration;

use meridian_client::audit::VerifierKey;
use meridian_client::config::api;
use meridian_client::subject::verify;
use meridian_client::{Client, Error, Options, Quota, Retention};
use meridian_proto::etcdserverpb::AuthRoleAddRequest;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use serde_json::json;

use crate::access::within_timeout;
use crate::test_member::TestMember;

pub async fn connect(member: &TestMember, tenant: &str) -> Client {
    connect_as(member, tenant, None).await
}

/// Connects as a person. While authentication is disabled, the name is believed.
async fn connect_as(member: &TestMember, tenant: &str, name: Option<&str>) -> Client {
    let options = Options {
        tenant: Some(tenant.into()),
        acting_as: name.map(Into::into),
        ..Options::default()
    };
    Client::connect([member.authority()], options).await.unwrap()
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
    result.unwrap_err().code().unwrap_or_default().to_owned()
}

/// Creates the application `shop` with a document.
async fn document(client: &Client, name: &str, body: serde_json::Value) {
    let application = api::Edit::SetApplication(api::SetApplication {
        name: "shop".into(),
        state: Some(api::ApplicationState::default()),
        ..Default::default()
    });
    let content = api::Edit::SetContent(api::SetContent {
        layer: Some(api::ConfigLayer {
            application: "shop".into(),
            document: name.into(),
            place: "defaults".into(),
        }),
        body: body.to_string().into(),
        format: "json".into(),
        ..Default::default()
    });
    let edits = [application, content].map(|edit| api::ConfigEdit { edit: Some(edit) });
    let set = api::ChangeSet { edits: edits.into(), ..Default::default() };
    let request = api::CommitChangeRequest { change: Some(set) };
    client.change_commit(request).await.unwrap();
}

/// Begins the audit trail, as soon as the member supports it.
pub async fn begin_trail(member: &TestMember, client: &Client) {
    let mut auth = AuthClient::new(member.channel().await);
    let begun = async {
        for number in 0.. {
            let name = format!("role-{number}");
            auth.role_add(AuthRoleAddRequest { name }).await.unwrap();
            if client.audit_checkpoints(0, false).await.unwrap().size > 0 {
                return;
            }
        }
    };
    within_timeout(begun).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_subject_leaves_a_certificate_and_valid_proofs() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let client = connect(&member, "default").await;
    begin_trail(&member, &client).await;
    for (name, value, subject) in [
        ("shop/phone", "555-0100", "customer 17"),
        ("shop/contact", "ann@example.com", "customer 17"),
        ("shop/other", "ben@example.com", "customer 18"),
    ] {
        client.secret_put_personal(name, value, subject).await.unwrap();
    }
    assert_eq!(client.subjects().await.unwrap(), ["customer 17", "customer 18"]);
    assert_eq!(
        client.subject_secrets("customer 17").await.unwrap(),
        ["shop/contact", "shop/phone"]
    );
    client.secret_put("shop/phone", "555-0101").await.unwrap();
    let taken = client.secret_put_personal("shop/other", "x", "customer 17").await;
    assert_eq!(code(taken), "SECRET_OTHER_SUBJECT");
    document(&client, "letter", json!({"to": "${secret:shop/contact}"})).await;
    let mut letter = client.config_watch(api::WatchConfigRequest {
        application: "shop".into(),
        document: "letter".into(),
        ..Default::default()
    });
    let mut next = async || {
        let event = within_timeout(letter.next()).await.unwrap();
        String::from_utf8(event.body.unwrap().to_vec()).unwrap()
    };
    assert!(next().await.contains("ann@example.com"));
    // The keys of the subjects survive those of the tenant.
    client.secret_keys_rotate().await.unwrap();
    let phone = client.secret_get("shop/phone").await.unwrap();
    assert_eq!(phone.value(), b"555-0101");

    let before = client.audit_checkpoints(0, false).await.unwrap();
    let erased = client.subject_erase("customer 17").await.unwrap();
    assert!(next().await.contains(r#""to": """#), "the program forgets the value");
    assert_eq!(code(client.secret_get("shop/phone").await), "SECRET_NOT_FOUND");
    assert_eq!(code(client.secret_get("shop/contact").await), "SECRET_ERASED");
    let other = client.secret_get("shop/other").await.unwrap();
    assert_eq!(other.value(), b"ben@example.com");
    assert_eq!(client.subjects().await.unwrap(), ["customer 18"]);
    assert_eq!(code(client.subject_secrets("customer 17").await), "SUBJECT_NOT_FOUND");
    assert_eq!(code(client.subject_erase("customer 19").await), "SUBJECT_NOT_FOUND");

    let after = client.audit_checkpoints(0, false).await.unwrap();
    let keys: Vec<VerifierKey> =
        after.keys.iter().map(|key| VerifierKey::parse(key).unwrap()).collect();
    let text = verify(&erased.note, &keys, Some("customer 17")).unwrap();
    assert!(verify(&erased.note, &keys, Some("customer 18")).is_err());
    for line in ["deleted: shop/contact, 1 value", "deleted: shop/phone, 2 values"] {
        assert!(text.lines().any(|found| found == line), "{text}");
    }
    assert!(!text.contains("customer") && text.contains("audit trail: "), "{text}");
    // The trail was not changed: it continues the one from before the erasure.
    let grown = client.audit_grown(before.size, after.size, false);
    assert!(grown.await.unwrap().check(&before.root));
    let first = client.audit_prove(0, after.size, false).await.unwrap();
    assert!(first.check(&after.root));

    // A repeated request finds the certificate, and the copies end when the members replace them.
    let again = client.subject_erase("customer 17").await.unwrap();
    assert_eq!(again.number, erased.number);
    let mut certificate = client.erasure_certificate(erased.number, true).await;
    let replaced = async {
        while !certificate.as_ref().unwrap().is_complete {
            tokio::time::sleep(Duration::from_millis(50)).await;
            certificate = client.erasure_certificate(erased.number, false).await;
        }
    };
    within_timeout(replaced).await;
    let note = certificate.unwrap().note;
    assert!(note.contains("copy: none that the cluster knows"), "{note}");

    // A new value gets a new key, and the document is complete again.
    client.secret_put_personal("shop/contact", "ann@example.org", "customer 17").await.unwrap();
    assert!(next().await.contains("ann@example.org"));
    let newer = client.subject_erase("customer 17").await.unwrap();
    assert_eq!(newer.number, erased.number + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn subjects_can_be_used_again_after_the_destruction_of_all_keys() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let client = connect(&member, "default").await;
    let put = async |value: &'static str| {
        let put = client.secret_put_personal("shop/contact", value, "customer 17");
        put.await.unwrap();
    };
    put("ann@example.com").await;
    document(&client, "letter", json!({"to": "${secret:shop/contact}"})).await;
    client.secret_keys_rotate().await.unwrap();
    client.secret_keys_destroy("default").await.unwrap();
    // The numbers of the new keys belong to other purposes than those of the old ones.
    client.secret_put("shop/key", "value").await.unwrap();
    client.secret_keys_rotate().await.unwrap();
    assert!(client.subjects().await.unwrap().is_empty());
    assert_eq!(code(client.secret_get("shop/contact").await), "SECRET_ERASED");

    put("ann@example.org").await;
    client.secret_keys_rotate().await.unwrap();
    let contact = client.secret_get("shop/contact").await.unwrap();
    assert_eq!(contact.value(), b"ann@example.org");
    assert_eq!(client.subjects().await.unwrap(), ["customer 17"]);
    client.subject_erase("customer 17").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shredded_tenant_is_empty_and_can_be_used_again() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let default = connect(&member, "default").await;
    default.put("k", "of another tenant").await.unwrap();
    assert_eq!(code(default.tenant_shred("default", None).await), "ERASURE_OF_DEFAULT");
    default.tenant_create("shop", Quota::default(), Retention::default()).await.unwrap();
    let ann = connect_as(&member, "shop", Some("ann")).await;
    let ben = connect_as(&member, "shop", Some("ben")).await;
    ann.put("k", "v").await.unwrap();
    ann.secret_put("shop/db", "canary").await.unwrap();
    document(&ann, "database", json!({"url": "${secret:shop/db}"})).await;
    assert_eq!(code(ann.tenant_shred("default", None).await), "ERASURE_NOT_CONFIRMED");

    // One person alone deletes nothing, and everybody sees the request.
    let three_days = Duration::from_hours(72);
    let requested = ann.tenant_shred("shop", None).await.unwrap();
    assert_eq!((requested.wait, &requested.confirmed), (three_days, &None));
    let listed = default.tenant_show("shop").await.unwrap();
    assert_eq!(listed.shred.as_ref(), Some(&requested));
    assert_eq!(code(default.tenant_swap("default", "shop").await), "SHRED_REQUESTED");
    let own = ann.tenant_shred_confirm("shop", three_days).await;
    assert_eq!(code(own), "OWN_APPROVAL");
    let confirmed = ben.tenant_shred_confirm("shop", three_days).await.unwrap();
    assert!(confirmed.0.unwrap().confirmed.is_some() && confirmed.1.is_none());
    // Nobody can delete the tenant to avoid the waiting time, or while it is protected.
    let deleted = default.tenant_delete("shop").await;
    assert_eq!(code(deleted), "SHRED_REQUESTED");
    ben.tenant_shred_cancel().await.unwrap();
    ben.tenant_protect(true).await.unwrap();
    let deleted = default.tenant_delete("shop").await;
    assert_eq!(code(deleted), "TENANT_PROTECTED");
    assert_eq!(ann.tenant_scheduled_shred().await.unwrap(), None);
    assert!(ann.get("k").await.unwrap().is_some());

    let live = ann.secret_live("shop/db").await.unwrap();
    assert_eq!(live.get().value(), b"canary");
    ann.tenant_shred("shop", Some(Duration::ZERO)).await.unwrap();
    let shredded = ben.tenant_shred_confirm("shop", Duration::ZERO).await;
    let note = shredded.unwrap().1.unwrap().note;
    for part in
        ["tenant: shop\nsubject: all data of the tenant\n", "by as:ann, confirmed by as:ben\n"]
    {
        assert!(note.contains(part), "{note}");
    }
    assert!(ann.get("k").await.unwrap().is_none());
    assert_eq!(code(ann.secret_get("shop/db").await), "SECRET_NOT_FOUND");
    assert!(default.get("k").await.unwrap().is_some());
    let forgotten = async {
        while !live.get().value().is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    within_timeout(forgotten).await;

    ann.secret_put("shop/db", "new").await.unwrap();
    document(&ann, "database", json!({"url": "${secret:shop/db}"})).await;
    let value = ann.secret_get("shop/db").await.unwrap();
    assert_eq!(value.value(), b"new");

    // After a waiting time, the leader deletes the data by itself.
    let second = Duration::from_secs(1);
    ann.tenant_shred("shop", Some(second)).await.unwrap();
    ben.tenant_shred_confirm("shop", second).await.unwrap();
    let is_missing = |error: Error| error.code() == Some("SECRET_NOT_FOUND");
    let deleted = async {
        while !ann.secret_get("shop/db").await.is_err_and(is_missing) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within_timeout(deleted).await;
    let erasures = ann.erasures().await.unwrap();
    assert!(erasures.len() == 2 && erasures.iter().all(|erasure| erasure.is_tenant));
    // The protection ended with the first deletion.
    default.tenant_delete("shop").await.unwrap();
}
