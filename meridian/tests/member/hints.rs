//! Only members judge: author and approver get the same hints over gRPC, HTTP and the command line.

use meridian_domain::limits::CHANGE_EDITS_MAX;
use meridian_proto::api::v1;
use meridian_proto::api::v1::access_service_client::AccessServiceClient;
use meridian_proto::api::v1::change_service_client::ChangeServiceClient;
use serde_json::{Value, json};

use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::access::{SecuredMember, with};
use crate::rest::send_request;

/// Kind, text and command of each hint.
type Hints = Vec<[String; 3]>;

fn of_json(hints: &Value) -> Hints {
    let text = |hint: &Value, field| hint[field].as_str().unwrap_or_default().to_owned();
    let all = hints.as_array().into_iter().flatten();
    all.map(|hint| ["kind", "text", "command"].map(|field| text(hint, field))).collect()
}

fn of_messages(hints: Vec<v1::EffectHint>) -> Hints {
    hints.into_iter().map(|hint| [hint.kind, hint.text, hint.command]).collect()
}

/// The JSON that a command prints before its notes.
async fn command(secured: &SecuredMember, session: &str, line: &str) -> Value {
    let (succeeded, output) = run(secured, session, &format!("{line} -o json")).await;
    assert!(succeeded, "{line}: {output}");
    serde_json::Deserializer::from_str(&output).into_iter().next().unwrap().unwrap()
}

async fn http(secured: &SecuredMember, session: &str, request: &str, body: &str) -> Value {
    let headers = [&format!("Authorization: Bearer {session}"), "Content-Type: application/json"];
    let response = send_request(&secured.member.authority(), request, &headers, body).await;
    assert_eq!(response.status, 200, "{request}: {}", response.body);
    serde_json::from_str(&response.body).unwrap()
}

/// The hints in the plan of a waiting change, which all three ways must agree on.
async fn planned(secured: &SecuredMember, session: &str, change: &str) -> Hints {
    let request = v1::PlanChangeRequest {
        change: Some(v1::plan_change_request::Change::Waiting(change.into())),
    };
    let mut changes = ChangeServiceClient::new(secured.member.channel().await);
    let plan = changes.plan(with(session, request)).await.unwrap().into_inner();
    let hints = of_messages(plan.description.unwrap().hints);

    let answer = http(secured, session, &format!("GET /v1/waiting/{change}"), "").await;
    assert_eq!(of_json(&answer["description"]["hints"]), hints, "HTTP");
    let printed = command(secured, session, &format!("change plan {change}")).await;
    assert_eq!(of_json(&printed["description"]["hints"]), hints, "the command line");
    hints
}

fn file(suffix: &str, text: &str) -> tempfile::NamedTempFile {
    let file = tempfile::Builder::new().suffix(suffix).tempfile().unwrap();
    std::fs::write(&file, text).unwrap();
    file
}

fn kinds(hints: &Hints) -> Vec<&str> {
    hints.iter().map(|[kind, ..]| kind.as_str()).filter(|kind| *kind != "note").collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn author_and_approver_get_the_same_hints_everywhere_and_others_none() {
    let secured = SecuredMember::start().await;
    let setup = [
        "env create prod",
        "app create shop",
        "config set shop/limits /max 1",
        "config set shop/limits /max 2 --env prod",
        "flag create shop/pay",
        "flag rule shop/pay minors --attribute age<=17 --serve off --env prod",
        "flag rule shop/pay test --split off=50,on=50 --env prod",
        "experiment create shop/trial --flag pay --env prod --rule test --control off --metric sale",
        "experiment start shop/trial",
        "access role put regional",
        "access grant add regional read,read_masked,list,propose --config --path region/eu",
        "access role put unlisted",
        "access grant add unlisted read,read_masked --whole-tenant",
    ];
    run_all(&secured, &setup).await;
    let author = &*join(&secured, "ed", &["meridian:editor"]).await;
    let approver = &*join(&secured, "otto", &["meridian:approver"]).await;
    let regional = &*join(&secured, "reg", &["regional"]).await;

    let in_region =
        r#"config set shop/flags /flags/pay/rules [{"name":"all","serve":"on"}] --region eu"#;
    let other_split = "flag rule shop/pay test --split off=10,on=90 --env prod";
    let schema = file(".json", r#"{"type": "object", "requird": ["max"]}"#);
    let misspelt = format!("schema put limits --file {}", schema.path().display());
    let edits: [(&str, &[&str]); 7] = [
        (in_region, &["spoiled-experiment", "hidden-rules"]),
        (other_split, &["spoiled-experiment"]),
        ("flag set shop/pay --description other --env prod", &[]),
        ("config set shop/limits --file - --allow-empty --env prod", &["empty-content"]),
        ("config set shop/limits --file build.rs --format text", &["text-over-values"]),
        ("config set shop/notes --file build.rs --format text", &[]),
        (&misspelt, &["unchecked-keywords"]),
    ];
    for (number, (edit, expected)) in edits.into_iter().enumerate() {
        let change = format!("c{number}");
        let answer = command(&secured, author, &format!("{edit} --propose={change}")).await;
        let told = of_json(&answer["description"]["hints"]);
        assert_eq!(kinds(&told), expected, "{edit}: {told:?}");
        assert_eq!(planned(&secured, author, &change).await, told, "{edit}");
        assert_eq!(planned(&secured, approver, &change).await, told, "{edit}");
    }

    // Neither the rules of prod nor its experiment are the business of this caller.
    let answer = command(&secured, regional, &format!("{in_region} --propose=own")).await;
    assert_eq!(of_json(&answer["description"]["hints"]), Hints::new());
    for change in ["own", "c0"] {
        assert_eq!(planned(&secured, regional, change).await, Hints::new(), "{change}");
    }
    let unlisted = &*join(&secured, "una", &["unlisted"]).await;
    assert_eq!(kinds(&planned(&secured, unlisted, "c0").await), ["hidden-rules"]);

    // The answer of a write has them, too. Its revert spoils nothing.
    let root = &*secured.root;
    let written = command(&secured, root, other_split).await;
    assert_eq!(kinds(&of_json(&written["description"]["hints"])), ["spoiled-experiment"]);
    let revert = format!("change revert {}", written["id"].as_str().unwrap());
    let repaired = command(&secured, root, &revert).await;
    assert_eq!(of_json(&repaired["description"]["hints"]), Hints::new());
}

/// The hints of assigning a role to a certificate, which all three ways must agree on.
async fn bound(secured: &SecuredMember, session: &str, name: &str, role: &str) -> Hints {
    let subject = v1::Subject { kind: v1::SubjectKind::Certificate.into(), name: name.into() };
    let assignment = v1::Assignment { role: role.into(), ..Default::default() };
    let request = v1::BindRequest { subject: Some(subject), assignment: Some(assignment) };
    let remove = format!("access bind remove certificate:{name} {role}");

    let mut access = AccessServiceClient::new(secured.member.channel().await);
    let hints = of_messages(access.bind(with(session, request)).await.unwrap().into_inner().hints);
    run_all(secured, &[&remove]).await;

    let subject = json!({"kind": "SUBJECT_KIND_CERTIFICATE", "name": name});
    let body = json!({"subject": subject, "assignment": {"role": role}}).to_string();
    let answer = http(secured, session, "POST /v1/access/bind", &body).await;
    assert_eq!(of_json(&answer["hints"]), hints, "HTTP");
    run_all(secured, &[&remove]).await;

    let add = format!("access bind add certificate:{name} {role}");
    assert_eq!(of_json(&command(secured, session, &add).await["hints"]), hints, "the command line");
    run_all(secured, &[&remove]).await;
    hints
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_access_has_the_hints_of_its_preview_for_those_who_may_read_the_rules() {
    let secured = SecuredMember::start().await;
    let trust = file(".toml", "domains = ['example.org']");
    let setup = [
        "env create prod",
        "env create preview --parent prod",
        "env change prod --approvals 1",
        &format!("access trust set --file {}", trust.path().display()),
        "access role put tester",
        "access grant add tester reveal --config --path secret/environment/preview",
        "access role put binder --parent tester",
        "access grant add binder policy.write --whole-tenant",
    ];
    run_all(&secured, &setup).await;
    let (root, binder) = (&*secured.root, &*join(&secured, "bea", &["binder"]).await);

    let preview = command(&secured, root, "access bind add certificate:job tester --dry-run").await;
    let hints = bound(&secured, root, "job", "tester").await;
    assert_eq!(kinds(&hints), ["inherited-secrets", "untrusted-subject"]);
    assert_eq!(of_json(&preview["hints"]), hints);

    let trusted = bound(&secured, root, "spiffe://example.org/job", "tester").await;
    assert_eq!(kinds(&trusted), ["inherited-secrets"]);
    assert_eq!(bound(&secured, binder, "job", "tester").await, Hints::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_names_the_limit_that_a_change_exceeds() {
    let secured = SecuredMember::start().await;
    let edit = v1::config_edit::Edit::RemoveLabel("a".into());
    let edits = vec![v1::ConfigEdit { edit: Some(edit) }; CHANGE_EDITS_MAX + 1];
    let request =
        v1::CommitChangeRequest { change: Some(v1::ChangeSet { edits, ..Default::default() }) };

    let mut changes = ChangeServiceClient::new(secured.member.channel().await);
    let status = changes.commit(with(&secured.root, request)).await.unwrap_err();
    let limit = status.metadata().get_bin("meridian-limit-bin").unwrap().to_bytes().unwrap();
    assert_eq!(limit, "change.edits");
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_explanations_and_a_departure_name_pending_work() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let in_use = [
        "env create prod",
        "app create shop",
        "config set shop/limits /max 1 --env prod",
        "flag create shop/pay",
    ];
    run_all(&secured, &in_use).await;
    let ann = &*join(&secured, "ann", &["meridian:editor", "meridian:secret-admin"]).await;
    let root = &*secured.root;

    let later = "--env prod --not-before 2099-01-01T00:00:00Z";
    let start = "experiment start shop/pay --env prod --split off=1,on=1 --control off";
    let sale = "sale is scheduled to change shop/limits /max at 2099";
    let departure = "access user disable ann --dry-run";
    let steps = [
        (ann, &*format!("config set shop/limits /max 9 --propose=sale {later}"), "ok"),
        (ann, &format!("{start} --guardrail error:decrease"), "ok"),
        (ann, "rotation set shop/key --env prod --every 30d", "ok"),
        (root, "config explain shop/limits --env prod", &format!("ok {sale}")),
        (root, "config set shop/limits /max 2 --env prod --dry-run", &format!("ok {sale}")),
        (root, "flag explain shop/pay --env prod", "ok the experiment shop/pay measures"),
        (root, departure, "ok the waiting change sale will not take effect"),
        (root, departure, "ok the experiment shop/pay keeps its guardrails"),
        (root, departure, "ok the rotation of shop/key@prod continues"),
        (root, "config set shop/limits /max 1 --env prod", &format!("ok {sale}")),
        (root, "config explain shop/limits --env prod", &format!("ok {sale}")),
        (root, "flag create shop/new", "ok"),
        (root, "flag rule shop/new staff --attribute team=qa --serve on --env prod", "ok"),
        (root, "flag rollout shop/new 20 --env prod", "ok"),
        (ann, &format!("flag rollout shop/new 50 --propose=half {later}"), "ok"),
        (ann, &format!("flag rollout shop/new 20 --dry-run {later}"), "ok no changes"),
        (root, "flag rule shop/new staff --serve on --env prod", "ok nothing changed"),
        (root, "flag rule shop/new staff --serve on --env prod", "ok half is scheduled to change"),
        (root, "flag rollout shop/new 20 --env prod", "ok half is scheduled to change"),
        (root, "flag explain shop/new --env prod", "ok half is scheduled to change"),
        (root, "access user disable ann", "ok the waiting change sale will not take effect"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_that_will_not_take_effect_waits_for_a_person() {
    let secured = SecuredMember::start().await;
    let in_use = [
        "env create prod",
        "app create shop",
        "config set shop/limits /max 1 --env prod",
        "env change prod --approvals 1",
    ];
    run_all(&secured, &in_use).await;
    let ann = &*join(&secured, "ann", &["meridian:editor"]).await;
    let bob = &*join(&secured, "bob", &["meridian:approver"]).await;
    let cat = &*join(&secured, "cat", &["meridian:approver"]).await;
    let root = &*secured.root;

    let sale =
        "config set shop/limits /max 9 --env prod --propose=sale --not-before 2099-01-01T00:00:00Z";
    let explain = "config explain shop/limits --env prod";
    let (scheduled, held) = ("ok sale is scheduled to change", "ok but waits for a person");
    let steps = [
        (ann, sale, "ok"),
        (bob, "change approve sale --yes", "ok"),
        (root, "access user disable bob --dry-run", "ok sale loses an approval"),
        (root, explain, scheduled),
        (root, "access user disable bob", "ok sale loses an approval"),
        (root, explain, held),
        (cat, "change approve sale --yes", "ok"),
        (root, explain, scheduled),
        (root, "access user disable ann", "ok"),
        (root, explain, held),
        (root, "access user enable ann", "ok"),
        (root, explain, scheduled),
        (root, "config set shop/limits /max 2 --env prod --propose=now", "ok"),
        (cat, "change approve now --yes", "ok"),
        (root, "change apply now", "ok"),
        (root, explain, held),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_over_http_has_the_missing_permission_and_the_position_as_fields() {
    let secured = SecuredMember::start().await;
    run_all(&secured, &["app create shop"]).await;
    let reader = join(&secured, "rita", &["meridian:reader"]).await;
    let details = async |session: &str, yaml: &str| {
        let layer = json!({"application": "shop", "document": "limits", "place": "defaults"});
        let body = json!({"edits": [{"set_content": {"layer": layer, "yaml": yaml}}]}).to_string();
        let headers =
            [&format!("Authorization: Bearer {session}"), "Content-Type: application/json"];
        let authority = secured.member.authority();
        let response = send_request(&authority, "POST /v1/changes", &headers, &body).await;
        serde_json::from_str::<Value>(&response.body).unwrap()["details"].take()
    };

    let missing =
        json!({"permission": ["write"], "space": ["config"], "keys": ["defaults/shop/limits"]});
    assert_eq!(details(&reader, "max: 1\n").await, missing);
    let position = details(&secured.root, "max: 1\nmax: 2\n").await;
    assert_eq!(position, json!({"line": ["2"], "column": ["1"]}));
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_work_is_named_only_to_those_who_may_list_it() {
    let secured = SecuredMember::start().await;
    let in_use = [
        "env create prod",
        "app create shop",
        "config set shop/limits /max 1 --env prod",
        "flag create shop/pay",
        "access role put values",
        "access grant add values read,write --whole-tenant",
    ];
    run_all(&secured, &in_use).await;
    let ann = &*join(&secured, "ann", &["meridian:editor"]).await;
    let later = "--propose=sale --not-before 2099-01-01T00:00:00Z";
    let work = [
        (ann, &*format!("config set shop/limits /max 9 --env prod {later}"), "ok"),
        (
            ann,
            "experiment start shop/pay --env prod --split off=1,on=1 --control off --metric m",
            "ok",
        ),
    ];
    expect(&secured, &work).await;

    let values = &*join(&secured, "val", &["values"]).await;
    let (_, issued) =
        run(&secured, &secured.root, "access token issue --app shop --env prod").await;
    let program = issued.lines().next().unwrap();
    for (line, name, hidden_from) in [
        ("config explain shop/limits --env prod", "sale", &[values, program][..]),
        ("flag explain shop/pay --env prod", "the experiment", &[values, program]),
        ("config set shop/limits /max 2 --env prod --dry-run", "sale", &[values]),
    ] {
        expect(&secured, &[(ann, line, &format!("ok {name}"))]).await;
        for session in hidden_from {
            let (succeeded, output) = run(&secured, session, line).await;
            assert!(succeeded && !output.contains(name), "{line}: {output}");
        }
    }

    let people = &*join(&secured, "hr", &["meridian:policy-admin"]).await;
    let (_, output) = run(&secured, people, "access user disable ann --dry-run").await;
    assert!(output.contains("not listed here") && !output.contains("sale"), "{output}");
    secured.member.stop().await;
}
