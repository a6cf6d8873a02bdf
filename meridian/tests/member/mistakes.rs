//! Mistakes of users are rejected with their reason, before they replace something that works.

use serde_json::json;

use crate::access::SecuredMember;
use crate::access::configuration::run_all;
use crate::access::team::{expect, join};
use crate::rest::send_request;

#[tokio::test(flavor = "multi_thread")]
async fn limits_are_named_in_their_errors() {
    let secured = SecuredMember::start().await;
    let root = &*secured.root;
    run_all(&secured, &["env create e1"]).await;
    for level in 2..=16 {
        run_all(&secured, &[&format!("env create e{level} --parent e{}", level - 1)]).await;
    }
    let steps = [
        (root, "env create e17 --parent e16", "no would have more than 16 levels of inheritance"),
        (root, "env change e1 --parent e2", "no would inherit from itself"),
    ];
    expect(&secured, &steps).await;
    let headers = ["Content-Type: application/json", &format!("Authorization: Bearer {root}")];
    let body = json!({"questions": vec![json!({"verb": "read"}); 257]}).to_string();
    let response =
        send_request(&secured.member.authority(), "POST /v1/access/can-many", &headers, &body)
            .await;
    assert!(
        response.body.contains("questions in one request, the limit is 256"),
        "{}",
        response.body
    );
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn common_mistakes_are_answered_with_the_right_command() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let root = &*secured.root;
    let setup = [
        "app create shop",
        "config set shop/app /a 1",
        "flag create shop/pay",
        "flag rollout shop/pay 50",
    ];
    run_all(&secured, &setup).await;

    let steps = [
        (root, "config set billing/app /a 1", "no this is the tenant `default`"),
        (root, "config get shop/app --env prod", "no this is the tenant `default`"),
        (root, "lease grant 30s", "ok TTL(30s)"),
        (root, "lease grant 2m", "ok TTL(120s)"),
        (root, "lease grant 45", "ok TTL(45s)"),
        (root, "lease grant 1500ms", "no a whole number of seconds"),
        (root, "lease grant 0", "no a whole number of seconds"),
        (root, "lease grant 1000y", "no the maximum is"),
        (root, "lock job --ttl 1m -- true", "ok"),
        (root, "kv restore a --to 1h", "no lists revisions with their times"),
        (root, "kv diff a --from 0", "no expected a revision"),
        (root, "config rollback --to yesterday", "no write \"24h ago\""),
        (root, "config rollback --to 2026-01-31", "no write 2026-01-31T00:00"),
        (root, "config get shop/app --at 2026-01-31", "no write 2026-01-31T00:00"),
        (root, "config get shop/app --at 2h", "no write \"2h ago\""),
        (root, "label set yesterday", "ok"),
        (root, "config set shop/app /a 2", "ok"),
        (root, "config rollback --to yesterday", "ok /a: 2 → 1"),
        (root, "config set shop/app /b {a:1}", "ok stored as text, because it is not valid JSON"),
        (root, "change create --set shop/app#/c=[1,", "ok because it is not valid JSON"),
        (root, "change create --set shop/app#/d=", "ok the value for /d is empty"),
        (root, "secret put shop/new", "ok the new secret has an empty value"),
        (root, "flag evaluate shop/pay", "ok add --targeting-key"),
        (root, "kv get shop/app", "no `meridian config get APPLICATION/DOCUMENT`"),
        (root, "kv get a --env prod", "no keys have no environments"),
        (root, "kv put a 1 --env prod", "no keys have no environments"),
        (root, "kv del a --env prod", "no keys have no environments"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

/// Commands have an empty standard input here.
#[tokio::test(flavor = "multi_thread")]
async fn empty_input_replaces_nothing_without_an_option() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let root = &*secured.root;
    let setup = [
        "env create prod",
        "app create shop",
        "secret put shop/pw",
        "secret rotate shop/pw",
        "config set shop/app /a 1",
        "kv put k v",
    ];
    run_all(&secured, &setup).await;
    let empty = "no the input is empty";
    let steps = [
        (root, "secret put shop/pw", empty),
        (root, "secret put shop/pw --exact --file -", empty),
        (root, "secret put shop/pw --env prod", empty),
        (root, "change create --secret shop/pw=-", empty),
        (root, "config set shop/app --file -", empty),
        (root, "config set shop/app --file - --format text", empty),
        (root, "config set shop/app --file - --propose=later", empty),
        (root, "kv put k", empty),
        (root, "access trust set --file -", empty),
        (root, "config get shop/app", "ok a: 1"),
        (root, "kv get k", "ok v"),
        (root, "secret put shop/pw --allow-empty", "ok version 3 is current"),
        (root, "config set shop/app --file - --allow-empty", "ok"),
        (root, "secret put shop/new", "ok version 1 is current"),
        (root, "config set shop/new --file -", "ok"),
        (root, "kv put new", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_for_alerts_that_cannot_be_read_does_not_replace_one_that_works() {
    let secured = SecuredMember::start().await;
    let root = &*secured.root;
    let schedule = json!({"id": "primary", "time_zone": "Europe/Berlin", "start": "2026-01-05T09:00:00", "users": ["ada"]});
    let step = json!({"targets": [{"type": "schedule_reference", "id": "primary"}]});
    let rule = json!({"alert": "Down", "expr": "up==0", "severity": "critical"});
    let setup = [
        "env create prod",
        "app create shop",
        // Each document is incomplete after its first step.
        &format!("config set shop/escalation /schedules {}", json!([schedule])),
        &format!("config set shop/escalation /escalation_rules {}", json!([step])),
        &format!(
            "config set shop/notification-channels /receivers {}",
            json!([{"name": "ada", "type": "email"}])
        ),
        "config set shop/notification-channels /route/receiver ada",
        &format!(
            "config set shop/alert-thresholds /groups {}",
            json!([{"name": "all", "rules": [rule]}])
        ),
    ];
    run_all(&secured, &setup).await;
    let steps = [
        (root, "config set shop/escalation /schedules/0/start Monday", "no `start` is not a time"),
        (
            root,
            "config set shop/escalation /schedules/0/start Monday --dry-run",
            "no `start` is not a time",
        ),
        (root, "config set shop/escalation /schedules/0/users ada,grace", "no expected a sequence"),
        (root, "config set shop/escalation /schedules/0/time_zone Berlin", "no is not a time zone"),
        (
            root,
            "config set shop/escalation /escalation_rules/0/escalation_delay_in_minutes \"5\"",
            "no invalid type",
        ),
        (
            root,
            "config set shop/escalation /escalation_rules/0/targets/0/id other",
            "no the schedule other does not exist",
        ),
        (
            root,
            "config set shop/escalation /schedules [] --env prod",
            "no the schedule primary does not exist",
        ),
        (
            root,
            "config unset shop/escalation /escalation_rules",
            "no missing field `escalation_rules`",
        ),
        (
            root,
            "config set shop/notification-channels /route/receiver bob",
            "no the receiver bob does not exist",
        ),
        (
            root,
            "config set shop/alert-thresholds /groups/0/rules/0/for soon",
            "no expected a duration",
        ),
        (root, "alert on-call", "ok ada"),
        (root, "config unset shop/escalation", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

/// The command line takes layers, paths, names and permissions from the details of an error.
#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_file_of_a_mistake_and_the_role_for_a_permission() {
    let secured = SecuredMember::start().await;
    let root = &*secured.root;
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, content: &str| {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    let schema = file("valid.json", r#"{"properties": {"größe": {"maximum": 5}}}"#);
    let setup = [
        "app create shop",
        &format!("schema put limits --file {schema}"),
        "schema bind limits shop/limits",
    ];
    run_all(&secured, &setup).await;
    let values = file("values.yaml", "a: 1\ngröße: 6\n");
    let invalid = file("schemas-only/schemas/broken.json", "{\n\"pattern\": \"(\"}");
    let layer = file("unknown/documents/shop/limits/environment/qa.yaml", "a: 1\n");
    let plan = |folder: &str| format!("plan -f {}", dir.path().join(folder).display());
    let zoe = &*join(&secured, "zoe", &[]).await;
    let steps = [
        (
            root,
            &*format!("config set shop/limits --file {values}"),
            &*format!("no (from {values}, line 2)"),
        ),
        (root, &format!("schema put broken --file {invalid}"), &format!("no {invalid}, line 2: ")),
        (root, &plan("schemas-only"), &format!("no {invalid}, line 2: ")),
        (root, &plan("unknown"), &format!("no {layer}: ")),
        (zoe, "audit tail", "no give the role meridian:auditor"),
        (zoe, "keys rotate", "no meridian:cluster-key-custodian --cluster"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}
