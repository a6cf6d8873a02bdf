//! Operations on flags that a member turns into edits, over HTTP and with the command line.

use serde_json::{Value, json};

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::flags::start;
use crate::rest::{HttpResponse, send_request};

async fn request(secured: &SecuredMember, line: &str, body: &str) -> HttpResponse {
    let key = format!("Authorization: Bearer {}", secured.root);
    let headers = [&key, "Content-Type: application/json"];
    send_request(&secured.member.authority(), line, &headers, body).await
}

/// Requests the edits of an operation in `prod`.
async fn edits(secured: &SecuredMember, name: &str, mut operation: Value) -> HttpResponse {
    operation["place"] = json!("environment/prod");
    operation["name"] = json!(name);
    request(secured, "POST /v1/applications/checkout/flag-edits", &operation.to_string()).await
}

/// Applies the edits of a response as they are written.
async fn commit(secured: &SecuredMember, prepared: &HttpResponse) -> HttpResponse {
    assert_eq!(prepared.status, 200, "{}", prepared.body);
    let (edits, _) = prepared.body.rsplit_once(r#","notices":"#).unwrap();
    request(secured, "POST /v1/changes", &format!("{edits}}}")).await
}

async fn definitions(secured: &SecuredMember) -> HttpResponse {
    request(secured, "GET /v1/config/checkout/flags?environment=prod", "").await
}

async fn revision(secured: &SecuredMember) -> Value {
    let explained = request(secured, "GET /v1/config/checkout/flags/explain?limit=1", "").await;
    explained.json()["read_revision"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operation_never_removes_what_others_added_since_its_base() {
    let (secured, _) = start().await;
    let rules = json!({"rules": [{"name": "mine", "serve": "on"}]}).to_string();
    // In a lower layer, then in the same one.
    for layer in ["", " --env prod"] {
        let base = revision(&secured).await;
        let rule = format!("flag rule checkout new-basket r{} --serve off{layer}", layer.len());
        run_all(&secured, &[&rule]).await;
        for operation in [
            json!({"base": base, "replace": rules}),
            json!({"base": base, "rollout": {"percent": "10"}}),
        ] {
            let refused = edits(&secured, "new-basket", operation).await.json();
            assert_eq!(refused["code"], "CONFIG_MOVED", "{refused}");
            assert!(refused["message"].as_str().unwrap().contains("root changed it"), "{refused}");
        }
        // Another field is no conflict.
        let owner = json!({"base": base, "set": {"owner": format!("team{}", layer.len())}});
        let prepared = edits(&secured, "new-basket", owner).await;
        assert_eq!(commit(&secured, &prepared).await.status, 200);
    }
    let flag = definitions(&secured).await.json()["flags"]["new-basket"].clone();
    assert_eq!((flag["rules"].as_array().unwrap().len(), &flag["owner"]), (3, &json!("team11")));

    // A change between the request and the commit.
    let prepared = edits(&secured, "new-basket", json!({"replace": rules})).await;
    run_all(&secured, &["flag rule checkout new-basket late --serve off --env prod"]).await;
    assert_eq!(commit(&secured, &prepared).await.json()["code"], "CONFIG_MOVED");

    let base = revision(&secured).await;
    let segment =
        |keys: &str| json!({"base": base, "segment": format!(r#"{{"include": {keys}}}"#)});
    let prepared = edits(&secured, "staff", segment(r#"["ann"]"#)).await;
    assert_eq!(commit(&secured, &prepared).await.status, 200);
    assert_eq!(
        edits(&secured, "staff", segment(r#"["bob"]"#)).await.json()["code"],
        "CONFIG_MOVED"
    );
    let again = edits(&secured, "staff", segment(r#"["ann"]"#)).await;
    assert_eq!(again.json()["edits"], json!([]), "somebody else has done the same");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switch_survives_the_edits_of_others_and_leaves_no_override() {
    let (secured, _) = start().await;
    let enabled =
        async || definitions(&secured).await.json()["flags"]["new-basket"]["enabled"].clone();
    let off = edits(&secured, "new-basket", json!({"base": 1, "switch": {"on": false}})).await;
    run_all(&secured, &["flag rule checkout new-basket late --serve off --env prod"]).await;
    assert_eq!(commit(&secured, &off).await.status, 200);
    assert_eq!(enabled().await, false);

    // Two people switch it on at the same time.
    let on = edits(&secured, "new-basket", json!({"switch": {"on": true}})).await;
    for _ in 0..2 {
        assert_eq!(commit(&secured, &on).await.status, 200);
        assert_eq!(enabled().await, Value::Null);
    }
    let again = edits(&secured, "new-basket", json!({"switch": {"on": true}})).await;
    assert_eq!(again.json()["edits"], json!([]));
    run_all(&secured, &["flag off checkout new-basket"]).await;
    assert_eq!(enabled().await, false, "prod follows the defaults");
    run_all(&secured, &["flag on checkout new-basket --env prod"]).await;
    assert_eq!(enabled().await, true, "only its own switch enables it now");
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_keep_their_digits() {
    let (secured, _) = start().await;
    let variants = ["a=4611686018427387905", "b=123456789012345678901234567890", "c=2.10"];
    let prepared = edits(&secured, "limit", json!({"create": {"variants": variants}})).await;
    assert_eq!(commit(&secured, &prepared).await.status, 200);
    let rules =
        r#"{"rules": [{"name": "new", "if": {"attribute": "v", ">": 3.50}, "serve": "b"}]}"#;
    let prepared = edits(&secured, "limit", json!({"replace": rules})).await;
    assert_eq!(commit(&secured, &prepared).await.status, 200);
    run_all(&secured, &["flag rollout checkout limit 5 --variant c --env prod"]).await;
    let stored = definitions(&secured).await.body;
    for digits in ["4611686018427387905", "123456789012345678901234567890", "2.10", "3.50"] {
        assert!(stored.contains(digits), "{digits} in {stored}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_report_what_a_member_finds_in_their_arguments() {
    let (secured, _) = start().await;
    for (line, code, text) in [
        ("flag rollout checkout new-basket 101", 2, "a percentage is a number from 0 to 100"),
        ("flag set checkout colour --variant green", 2, r#""green" is not a variant"#),
        ("flag rule checkout colour none --remove", 3, r#"the flag has no rule "none""#),
        ("flag rule checkout typo a --serve on", 3, r#"there is no flag "typo""#),
        ("flag create checkout colour", 1, r#"there is already a flag "colour""#),
        (
            "flag set checkout colour --default green",
            1,
            "the definitions are invalid:\n  /flags/colour",
        ),
    ] {
        let (_, output) = run(&secured, &secured.root, &format!("{line} -o json")).await;
        let error = serde_json::from_str::<Value>(&output).unwrap()["error"].clone();
        assert_eq!(error["exit_code"], code, "{line}: {output}");
        assert!(error["message"].as_str().unwrap().starts_with(text), "{line}: {output}");
    }
    let share = "flag rollout checkout colour 10 --variant red";
    let (succeeded, output) = run(&secured, &secured.root, share).await;
    assert!(succeeded && output.contains("the share has no effect"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_a_flag_has_only_its_own_changes_and_outlives_it() {
    let (secured, _) = start().await;
    let commands = [
        "flag set checkout new-basket --owner payments --env prod",
        "flag off checkout new-basket --env prod -m incident",
        "flag set checkout colour --owner design",
        "flag remove checkout new-basket -m finished",
    ];
    run_all(&secured, &commands).await;
    let path = "GET /v1/applications/checkout/flag-history";
    let found = request(&secured, &format!("{path}?flag=new-basket"), "").await;
    assert!(!found.body.contains("colour"), "{}", found.body);
    let found = found.json();
    let [removal, switch] = [0, 1].map(|place| &found["changes"][place]["change"]);
    assert_eq!((&removal["reason"], &switch["reason"]), (&json!("finished"), &json!("incident")));
    assert_eq!(removal["items"].as_array().unwrap().len(), 2);
    assert_eq!(switch["items"][0]["differences"][0]["path"], "/flags/new-basket/enabled");
    let said = &switch["description"]["statements"][0];
    assert_eq!((&said["name"], &said["action"]), (&json!("new-basket"), &json!("disabled")));

    let earlier = format!("{path}?flag=new-basket&before={}", removal["revision"]);
    assert_eq!(&request(&secured, &earlier, "").await.json()["changes"][0]["change"], switch);
    let removed = request(&secured, path, "").await.json();
    assert_eq!(removed["changes"].as_array().unwrap().len(), 1);
    assert_eq!(removed["changes"][0]["flag"], "new-basket");

    // Layers that the caller may not read are left out.
    let grant = "access grant add r read,read_meta --config --path defaults";
    run_all(&secured, &[grant]).await;
    let alice = format!("Authorization: Bearer {}", secured.log_in("alice").await);
    let line = format!("{path}?flag=new-basket");
    let seen = send_request(&secured.member.authority(), &line, &[&alice], "").await;
    assert!(
        seen.body.contains("finished") && !seen.body.contains("environment/prod"),
        "{}",
        seen.body
    );
}
