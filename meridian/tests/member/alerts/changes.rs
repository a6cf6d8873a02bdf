//! Messages about changes, from the command to the webhook.

use serde_json::{Value, json};

use super::{Test, channels};
use crate::access::team::{expect, join};

impl Test {
    /// A protected `prod` with a child, and a receiver that follows it.
    async fn following_prod() -> Self {
        let test = Self::start().await;
        for line in [
            "env create prod",
            "env create eu --parent prod",
            "env create dev",
            "flag create shop pay",
        ] {
            test.run(line).await;
        }
        test.run("config set shop/limits /max 1").await;
        let mut channels = channels();
        channels["changes"] = json!([{"receiver": "team", "environments": ["prod"]}]);
        test.write(&[("notification-channels", channels)]).await;
        test
    }

    async fn write(&self, documents: &[(&str, Value)]) {
        let edits = documents.iter().map(|(document, content)| {
            let layer = json!({"application": "shop", "document": document, "place": "defaults"});
            json!({"set_content": {"layer": layer, "document": content}})
        });
        self.send("POST /v1/changes", &json!({"edits": edits.collect::<Vec<_>>()})).await;
    }

    /// The next messages, which must have these types in this order.
    async fn messages<const N: usize>(&self, types: [&str; N]) -> [Value; N] {
        self.until(|outside| outside.accepted.len() >= N).await;
        let all = std::mem::take(&mut self.outside.lock().accepted);
        let found: Vec<&str> = all.iter().map(|(_, body)| body["type"].as_str().unwrap()).collect();
        assert_eq!(found, types.map(|name| format!("change.{name}")), "{all:?}");
        std::array::from_fn(|at| all[at].1["data"].clone())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_step_of_a_change_is_one_message() {
    let test = Test::following_prod().await;
    test.run("config set shop/limits /max 9 --env dev").await;
    test.run("env change prod --approvals 1").await;
    let [protected] = test.messages(["applied"]).await;
    assert_eq!(protected["effect"][0], "prod: approvals 0 → 1");

    let approver = join(&test.secured, "ap", &["meridian:approver"]).await;
    test.run("config set shop/limits /max 2 --propose=sale -m more --ticket T-1").await;
    let [proposed] = test.messages(["proposed"]).await;
    assert_eq!((&proposed["who"], &proposed["why"]), (&json!("user:root"), &json!("more (T-1)")));
    assert_eq!(proposed["effect"], json!(["shop/limits /max: 1 → 2 in eu, prod"]));
    assert!(proposed["url"].as_str().unwrap().ends_with("/ui/#/changes?waiting=sale"));
    // All of this can happen between two checks of the leader.
    let steps = [
        (&*approver, "change comment sale -m why", "ok"),
        (&approver, "change decline sale -m later", "ok"),
        (&approver, "change approve sale", "ok"),
        (&test.secured.root, "change apply sale", "ok"),
    ];
    expect(&test.secured, &steps).await;
    let [declined, approved, applied] = test.messages(["declined", "approved", "applied"]).await;
    assert_eq!((&declined["why"], &approved["who"]), (&json!("later"), &json!("user:ap")));
    assert_eq!(applied["effect"][1], "approved by user:ap");

    let on_call = &*join(&test.secured, "oc", &["meridian:on-call"]).await;
    let steps = [
        (on_call, "config set shop/limits /max 3 --env eu --break-glass -m outage", "ok"),
        (on_call, "flag off shop pay --everywhere --break-glass -m outage", "ok"),
    ];
    expect(&test.secured, &steps).await;
    let [emergency, _] = test.messages(["emergency", "kill-switch"]).await;
    assert_eq!(emergency["environments"], json!(["eu"]));
    assert!(emergency["effect"][1].as_str().unwrap().starts_with("bypassed: 1 required approval"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_write_is_announced_only_in_a_further_environment_or_after_a_review() {
    let test = Test::following_prod().await;
    test.run("env change prod --approvals 1").await;
    let approver = join(&test.secured, "ap", &["meridian:approver"]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "value").unwrap();
    let put = |name| format!("secret put shop/{name} --propose=t --file {}", file.path().display());

    for name in ["a@dev", "a@prod", "b@prod", "c@prod"] {
        test.run(&put(name)).await;
    }
    expect(&test.secured, &[(&approver, "change approve t", "ok")]).await;
    test.run(&put("d@prod")).await;
    test.messages(["applied", "proposed", "approved", "proposed"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_says_that_an_approval_does_not_count() {
    let test = Test::following_prod().await;
    test.run("env change prod --approvals 1").await;
    test.run("config set shop/limits /max 2 --propose=wide").await;
    test.messages(["applied", "proposed"]).await;
    for (name, role, counts) in [
        ("lo", "meridian:approver --config --path defaults", false),
        ("ap", "meridian:approver", true),
    ] {
        let approver = join(&test.secured, name, &[role]).await;
        expect(&test.secured, &[(&approver, "change approve wide", "ok")]).await;
        let [approved] = test.messages(["approved"]).await;
        let warning = format!("the approval of user:{name} does not count for environment prod");
        assert_eq!(approved["effect"].to_string().contains(&warning), !counts, "{approved}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_has_no_secret_and_nothing_that_its_subscriber_may_not_read() {
    let test = Test::following_prod().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file.json");
    std::fs::write(&file, "kq8Zr2vL0pXw").unwrap();
    test.run(&format!("secret put shop/key --file {}", file.display())).await;
    let [replaced] = test.messages(["secret-replaced"]).await;
    assert_eq!(replaced["effect"], json!(["secret shop/key: version 1 (new) in eu, prod"]));

    std::fs::write(&file, r#"{"properties": {"pin": {"x-meridian-sensitive": true}}}"#).unwrap();
    test.run(&format!("schema put limits --file {}", file.display())).await;
    test.run("schema bind limits shop/limits").await;
    test.write(&[("limits", json!({"max": 1, "pin": 4711, "key": "${secret:shop/key}"}))]).await;
    for text in ["/pin: added", "schema of shop/limits"] {
        test.until(|outside| outside.accepted.iter().any(|it| it.1.to_string().contains(text)))
            .await;
    }
    let all = format!("{:?}", std::mem::take(&mut test.outside.lock().accepted));
    assert!(!all.contains("kq8Zr2vL0pXw") && !all.contains("/pin: 4711"), "{all}");

    test.run("config set shop/app /other 1").await;
    test.messages(["applied"]).await;
    // A reference is added, its source changes, and it is replaced.
    for (line, expected) in [
        ("shop/app /p ${ref:limits#/pin}", "added"),
        ("shop/limits /pin 4712", "changed"),
        ("shop/app /p 1", "changed"),
    ] {
        test.run(&format!("config set {line}")).await;
        let [applied] = test.messages(["applied"]).await;
        assert_eq!(applied["effect"][0], format!("shop/app /p: {expected} in eu, prod"));
    }

    test.run("access role put channels").await;
    test.run(
        "access grant add channels read,write --config --path defaults/shop/notification-channels",
    )
    .await;
    let stranger = join(&test.secured, "st", &["channels"]).await;
    let follow = r#"config set shop/notification-channels /changes [{"receiver":"team","events":["applied"]}]"#;
    expect(&test.secured, &[(&stranger, follow, "ok")]).await;
    test.run("config set shop/limits /max 77 --env prod").await;
    let [_, applied] = test.messages(["applied", "applied"]).await;
    assert_eq!(applied["effect"][0], "shop/limits /max: changed in eu, prod");

    // The message says why, and its advice works.
    let advice = applied["effect"][1].as_str().unwrap();
    assert!(advice.ends_with("somebody who may has to edit that list"), "{applied}");
    test.run(r#"config set shop/notification-channels /changes [{"receiver":"team"}]"#).await;
    test.run("config set shop/limits /max 78 --env prod").await;
    let [_, applied] = test.messages(["applied", "applied"]).await;
    assert_eq!(applied["effect"], json!(["shop/limits /max: 77 → 78 in eu, prod"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_about_a_proposal_hides_what_is_sensitive_before_or_after_it() {
    let test = Test::following_prod().await;
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in [
        ("schemas/deal.json", r#"{"properties": {"margin": {"x-meridian-sensitive": true}}}"#),
        ("bindings.yaml", "- {document: shop/deal, layer: defaults, schema: deal}"),
        ("documents/shop/deal/defaults.yaml", "margin: SENS-1"),
    ] {
        let file = folder.path().join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, content).unwrap();
    }
    test.run(&format!("apply -f {} --propose=first", folder.path().display())).await;
    for line in [
        "change apply first",
        "config rename shop/deal shop/contract --propose=renamed",
        "config set shop/limits /api_keys/stripe SENS-2 --propose=key",
        "config set shop/limits /passwords/orders SENS-3 --propose=password",
        "config set shop/limits /discounts/ann@example.com/percent 5 --propose=address",
    ] {
        test.run(line).await;
    }

    let types = ["proposed", "applied", "proposed", "proposed", "proposed", "proposed"];
    let all = Value::from(test.messages(types).await.to_vec()).to_string();
    assert!(!all.contains("SENS") && !all.contains("ann@"), "{all}");
    for sentence in [
        "new document shop/contract in eu, prod: 1 value",
        "shop/limits /api_keys/stripe: added",
        "shop/limits /discounts/*/percent: added",
    ] {
        assert!(all.contains(sentence), "{sentence}: {all}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_counts_those_who_gain_secrets() {
    let test = Test::following_prod().await;
    test.run("env change prod --approvals 1").await;
    join(&test.secured, "dora", &["meridian:secret-reader/shop --config --path environment/us"])
        .await;
    test.run("env create us --parent prod --propose=child").await;
    let [_, proposed] = test.messages(["applied", "proposed"]).await;
    assert_eq!(proposed["effect"][1], "1 person, group or program can now read secrets in prod");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_many_documents_and_the_end_of_a_rollout_are_one_message_each() {
    let test = Test::following_prod().await;
    let names: Vec<String> = (0..500).map(|number| format!("document-{number}")).collect();
    let documents: Vec<_> = names.iter().map(|name| (&**name, json!({"a": 1}))).collect();
    test.write(&documents).await;
    let [applied] = test.messages(["applied"]).await;
    assert_eq!(applied["effect"][10], "and at least 490 more");

    test.write(&[("plan", json!({"steps": [{"setWeight": 50}, {"pause": {}}]}))]).await;
    test.run("config set shop/limits /max 2 --env prod --propose=staged").await;
    test.run("rollout start staged --plan shop/plan").await;
    test.messages(["applied", "proposed"]).await;
    test.run("rollout abort staged").await;
    let [ended] = test.messages(["rollout-ended"]).await;
    assert!(ended["why"].as_str().unwrap().starts_with("aborted"), "{ended}");
    assert_eq!(ended["environments"], json!(["eu", "prod"]));
    let undone = "this is undone: no instance gets it any more";
    assert_eq!(ended["effect"], json!(["shop/limits /max: 1 → 2 in eu, prod", undone]));

    let incidents = r#"config set shop/notification-channels /changes [{"receiver":"on-call"}]"#;
    let misspelt = r#"config set shop/notification-channels /changes [{"receiver":"team","events":["aplied"]}]"#;
    let root = &*test.secured.root;
    let unknown = r#"config set shop/notification-channels /changes [{"receiver":"team","environments":["dev","prdo"]}]"#;
    let followed = unknown.replace(r#","prdo""#, "");
    let steps = [
        (root, incidents, "no opens incidents"),
        (root, misspelt, "no aplied"),
        (root, unknown, "no prdo"),
        // The deletion of a followed environment blocks nothing.
        (root, &followed, "ok"),
        (root, "env delete dev", "ok"),
        (root, "config set shop/notification-channels /route/group_wait 2s", "ok"),
    ];
    expect(&test.secured, &steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_names_the_new_rules_of_a_flag_without_their_conditions() {
    let test = Test::following_prod().await;
    let share = |percent| json!({"name": "rollout", "percent": percent, "serve": "on"});
    let staff =
        json!({"name": "staff", "if": {"attribute": "id", "equals": "u-17"}, "serve": "on"});
    let unnamed = json!({"name": "rule-8035", "if": staff["if"], "serve": "on"});
    for (rules, expected) in [
        (json!([share(10)]), "off → on for 10 % in eu"),
        (
            json!([staff, share(10)]),
            "on for 10 % → on for staff and 10 % in eu; rule staff added: serve on, under a condition",
        ),
        (json!([staff, share(50)]), "on for staff and 10 % → on for staff and 50 % in eu"),
        (json!([staff]), "on for staff and 50 % → on for staff in eu"),
        (
            json!([]),
            "on for staff → off in eu; rule staff removed (was: serve on, under a condition)",
        ),
        (
            json!([unnamed]),
            "off → on for some users in eu; rule added: serve on, under a condition",
        ),
    ] {
        test.run(&format!("config set shop/flags /flags/pay/rules {rules} --env eu")).await;
        let [applied] = test.messages(["applied"]).await;
        assert_eq!(applied["effect"], json!([format!("flag shop/pay: {expected}")]));
        assert!(!applied.to_string().contains("u-17"), "{applied}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_outage_of_the_receiver_the_last_message_has_the_present_state() {
    let test = Test::following_prod().await;
    test.run("flag rollout shop pay 100").await;
    test.messages(["applied"]).await;
    test.outside.lock().status = http::StatusCode::SERVICE_UNAVAILABLE;
    test.run("flag off shop pay --env eu").await;
    test.until(|outside| outside.attempts > 1).await;
    test.outside.lock().status = http::StatusCode::OK;
    test.run("flag on shop pay --env eu").await;
    let [off, on] = test.messages(["kill-switch", "applied"]).await;
    assert_eq!(off["effect"], json!(["flag shop/pay: on → off in eu (disabled)"]));
    assert_eq!(on["effect"], json!(["flag shop/pay: off → on in eu (enabled)"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_channel_hears_of_secrets_of_withdrawals_and_of_its_own_end() {
    let test = Test::following_prod().await;
    test.run("config set shop/limits /max 2").await;
    test.messages(["applied"]).await;
    let mut narrow = channels();
    narrow["changes"] = json!([{"receiver": "team", "events": ["proposed", "applied"]}]);
    narrow["receivers"][0]["type"] = "teams".into();
    test.write(&[("notification-channels", narrow)]).await;
    test.run("env change prod --approvals 1").await;
    test.run("env change prod --approvals 0 --propose=tidy").await;
    test.messages(["applied", "applied", "proposed"]).await;

    test.run("change withdraw tidy").await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "kq8Zr2vL0pXw").unwrap();
    test.run(&format!("secret put shop/key --file {}", file.path().display())).await;
    let on_call = join(&test.secured, "oc", &["meridian:on-call", "meridian:editor"]).await;
    let quiet = "config unset shop/notification-channels /changes --break-glass -m quiet";
    expect(&test.secured, &[(&on_call, quiet, "ok")]).await;
    let [withdrawn, secret, last] =
        test.messages(["withdrawn", "secret-replaced", "emergency"]).await;
    assert_eq!(
        withdrawn["effect"],
        json!(["prod: approvals 1 → 0", "proposed by user:root; it will not take effect"])
    );
    assert!(!secret.to_string().contains("bypassed"), "{secret}");
    assert_eq!(last["effect"][2], "this channel no longer follows such changes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_withdrawal_names_its_actor_and_the_effect_after_other_edits_of_the_layer() {
    let test = Test::following_prod().await;
    // All of this can happen between two checks of the leader.
    test.run("flag rollout shop pay 25 --env eu").await;
    test.run("flag rollout shop pay 50 --env eu --propose=half").await;
    test.run("flag off shop pay --env eu").await;
    test.run("change withdraw half").await;
    let [.., withdrawn] = test.messages(["applied", "proposed", "kill-switch", "withdrawn"]).await;
    assert_eq!(withdrawn["who"], "user:root");
    let expected = "flag shop/pay: rule rollout 25 % → 50 % in eu; nobody gets another variant";
    assert_eq!(withdrawn["effect"][0], expected);
}
