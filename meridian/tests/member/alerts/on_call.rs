//! The work of a person on call, with the permissions that the manual names.

use std::time::Duration;

use axum::http::StatusCode;
use serde_json::json;

use super::Test;
use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::access::within_timeout;
use crate::requests::get;

impl Test {
    /// Stores a policy and a runbook for `prod`, and returns the session of the person on call.
    async fn on_call(&self) -> String {
        let policy = json!([
            {"level": "SEV1", "mitigateWithin": "1h", "postmortem": true, "freezeChanges": true},
            {"level": "SEV2", "mitigateWithin": "2h", "freezeChanges": true},
            {"level": "SEV3", "mitigateWithin": "9h"},
        ]);
        let change =
            json!({"application": "shop", "document": "limits", "path": "/max", "value": 55});
        let shift = json!({"id": "shift", "changes": [change]});
        let procedures = json!([
            {"id": "fix", "steps": [shift]},
            {"id": "try", "steps": [shift, {"id": "look", "onFailure": "rollback"}]},
        ]);
        let setup = [
            "env create prod",
            "env create dev",
            "config set shop/limits /max 1 --env prod",
            &format!("config set shop/policy /severities {policy} --env prod"),
            &format!("config set shop/recovery /procedures {procedures}"),
            "access role put duty",
            "access grant add duty write,read_meta --config --path incident",
            "access grant add duty write,read_meta --config --path runbook",
            "access role put freezer",
            "access grant add freezer write,delete,bypass --config --glob freeze/emergency*",
        ];
        run_all(&self.secured, &setup).await;
        join(&self.secured, "ada", &["meridian:on-call/shop", "duty", "freezer"]).await
    }

    async fn until_printed(&self, line: &str, text: &str) {
        let wait = async {
            while !self.run(line).await.contains(text) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        within_timeout(wait).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incident_follows_its_policy_through_changes_of_severity() {
    let test = Test::start().await;
    let ada = &*test.on_call().await;
    let bob = &*join(&test.secured, "bob", &["duty"]).await;
    let steps = [
        (ada, "freeze now --env dev --reason other", "ok"),
        (ada, "incident open slow -s 3 -e prod --policy shop/policy --started 2m", "ok"),
        (ada, "config set shop/limits /max 2 --env prod", "ok"),
        (bob, "incident update 1 -s 2", "no permission denied"),
        (ada, "incident update 1 -s 2", "ok prod is frozen"),
        (ada, "config set shop/limits /max 3 --env prod", "no emergency-2"),
        (ada, "incident update 1 -s 1 --policy shop/policy", "ok"),
        (ada, "incident report 1", "ok A postmortem is required"),
        (bob, "incident update 1 -s 3", "ok"),
        (ada, "incident report 1", "ok | 9h"),
        (ada, "incident update 1 -s 5", "ok SEV5 has no targets"),
        (ada, "incident update 1 --status resolved", "ok freeze delete emergency-2"),
        (ada, "freeze delete emergency-2 --break-glass -m over", "ok"),
        // There was only one freeze, and a resolved incident starts none.
        (ada, "incident update 1 -s 1", "ok"),
        (ada, "config set shop/limits /max 3 --env prod", "ok"),
        (ada, "incident update 1 --status open", "ok prod is frozen"),
        (ada, "incident update 1 --action ask:ops@example.com --action retry@eve", "ok"),
        (ada, "incident show 1", "ok ask:ops@example.com\n[ ] 2. retry, eve"),
    ];
    expect(&test.secured, &steps).await;
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_runbook_passes_a_freeze_only_with_break_glass() {
    let test = Test::start().await;
    let ada = &*test.on_call().await;
    let bob = &*join(&test.secured, "bob", &["meridian:editor/shop", "duty"]).await;
    let start = "runbook start shop/recovery fix --env prod --incident 1";
    test.run("incident open slow -s 1 -e prod --freeze").await;
    expect(&test.secured, &[(ada, start, "ok")]).await;
    test.until_printed("runbook show 1 -o json", "config set --break-glass").await;
    let steps = [
        (ada, "runbook done 1 shift", "no only when its change is applied"),
        (ada, "config set shop/limits /max 55 --env prod --break-glass -m repair", "ok"),
    ];
    expect(&test.secured, &steps).await;
    test.until_printed("runbook show 1", "fix: done").await;

    let urgent = &*format!("{start} --break-glass -m outage");
    let reset = "config set shop/limits /max 1 --env prod --break-glass -m again";
    expect(&test.secured, &[(ada, reset, "ok"), (bob, urgent, "no bypass"), (ada, urgent, "ok")])
        .await;
    test.until_printed("runbook show 2", "fix: done").await;
    assert_eq!(test.get("/v1/config/shop/limits?environment=prod").await["max"], 55);
    assert!(test.run("change exceptions").await.contains("run-2-1"));
    let report = test.run("incident report 1").await;
    assert!(report.contains("run 2: outage"), "{report}");
    assert_eq!(report.matches("started runbook fix, run 2").count(), 1, "{report}");

    // The values are set now, so this run has nothing to revert.
    let undo = "runbook start shop/recovery try --env prod --break-glass -m outage";
    expect(&test.secured, &[(ada, undo, "ok")]).await;
    let reaches = async |step: usize, state: &str| {
        while test.get("/v1/runs/3").await["run"]["steps"][step]["state"] != state {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    within_timeout(reaches(1, "active")).await;
    test.run("runbook failed 3 look").await;
    within_timeout(reaches(2, "done")).await;
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approver_reads_and_approves_a_change_of_shifts() {
    let test = Test::start().await;
    let shifts = json!([{"id": "team", "start": "2026-01-05T09:00:00Z", "users": ["ada"]}]);
    let propose = format!("config set shop/escalation /schedules {shifts} --propose=shifts");
    run_all(&test.secured, &["config set shop/escalation /escalation_rules []", &propose]).await;
    let bob = &*join(&test.secured, "bob", &["meridian:approver"]).await;
    let steps = [(bob, "change plan shifts", "ok ada"), (bob, "change approve shifts --yes", "ok")];
    expect(&test.secured, &steps).await;
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_numbered_freeze_has_its_own_permission_path() {
    let test = Test::start().await;
    let ada = &*test.on_call().await;
    test.run("access grant add freezer delete --config --path freeze/emergency-2 --deny").await;
    let steps = [
        (ada, "freeze now --env dev --reason first", "ok"),
        (ada, "freeze now --env prod --reason second", "ok"),
        (ada, "freeze delete emergency-2 --break-glass -m over", "no permission denied"),
        (ada, "freeze delete emergency --break-glass -m over", "ok"),
    ];
    expect(&test.secured, &steps).await;
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn urgent_readers_leave_the_rate_of_kill_switches_alone() {
    let test = Test::start().await;
    let ada = &*test.on_call().await;
    let reader = join(&test.secured, "bob", &["meridian:reader"]).await;
    test.run("flag create shop/new --rollout 30").await;
    test.run("tenant quota default --requests-per-second 1").await;

    let mut kv = test.secured.member.kv().await;
    let mut is_admitted = async || {
        let mut range = tonic::Request::new(get("k"));
        range.metadata_mut().insert("token", reader.parse().unwrap());
        range.metadata_mut().insert("meridian-urgent", "true".parse().unwrap());
        !kv.range(range).await.is_err_and(|it| it.code() == tonic::Code::ResourceExhausted)
    };
    let mut admitted = 0;
    while is_admitted().await {
        admitted += 1;
        assert!(admitted < 10, "a reader has exceeded the limit");
    }
    expect(&test.secured, &[(ada, "flag off shop/new", "ok")]).await;
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeline_has_the_alerts_that_its_reader_may_see() {
    let test = Test::start().await;
    let ada = &*test.on_call().await;
    let alert = |name, application, environment| json!({"labels": {"alertname": name, "application": application, "environment": environment}});
    let mut down = alert("Down", "shop", "prod");
    test.outside.lock().status = StatusCode::GONE;
    test.send("POST /api/v2/alerts", &json!([down])).await;
    let id = test.get("/v1/alerts?application=shop").await["alerts"][0]["id"].take();
    test.run("incident open slow -s 3 -e prod").await;

    let timeline = "incident timeline 1 -o json";
    test.until_printed(timeline, "could not notify team: [FIRING] Down").await;
    test.outside.lock().status = StatusCode::OK;
    let refused = test.get("/v1/notifications").await["notifications"][0]["id"].take();
    test.run(&format!("alert resend {}", refused.as_str().unwrap())).await;
    test.until_printed(timeline, "notified team: [FIRING] Down").await;
    test.run(&format!("alert acknowledge {}", id.as_str().unwrap())).await;
    let silenced = test.run("alert silence shop alertname=Dwon --for 1h --comment typo").await;
    assert!(silenced.contains("matches no alert"), "{silenced}");
    down["endsAt"] = json!("2026-01-01T00:00:00Z");
    let alerts = json!([down, alert("Elsewhere", "shop", "dev"), alert("Lost", "shpo", "prod")]);
    test.send("POST /api/v2/alerts", &alerts).await;
    assert!(test.run("alert list").await.contains("known `application`: they notify nobody"));

    let (_, text) = run(&test.secured, ada, timeline).await;
    let events = ["prod fired", "notified team", "prod was acknowledged", "(typo)", "prod ended"];
    assert!(events.map(|event| text.find(event).expect(&text)).is_sorted(), "{text}");
    assert!(!text.contains("Elsewhere") && !text.contains("Lost"), "{text}");
    assert!(test.run(timeline).await.contains("alert Lost"));

    let revision = test.get("/v1/incidents/1/timeline").await["revision"].take();
    test.run(&format!("kv compact {revision}")).await;
    assert!(test.run(timeline).await.contains("it was compacted"));
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_keeps_the_first_response_and_entries_after_the_end() {
    let test = Test::start().await;
    let ada = &*test.on_call().await;
    let steps = [
        (ada, "incident open slow -s 1 -e prod", "ok"),
        (ada, "incident note 1 acknowledged", "ok"),
        (ada, "incident report 1", "ok | acknowledged | not yet"),
        (ada, "incident update 1 --status resolved", "ok"),
        (ada, "incident update 1 -s 3", "ok"),
        (ada, "incident note 1 afterthought", "ok"),
        (ada, "incident report 1", "ok SEV1 became SEV3"),
        (ada, "incident report 1", "ok afterthought"),
        (ada, "incident update 1 --status open", "ok"),
        (ada, "incident report 1", "ok | acknowledged | 20"),
        (ada, "incident report 1", "ok | mitigated | not yet"),
    ];
    expect(&test.secured, &steps).await;
    test.secured.member.stop().await;
}
