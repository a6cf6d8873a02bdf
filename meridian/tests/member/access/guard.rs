//! Routes to a protected environment other than an edit of its layer, and the exceptions.

use super::SecuredMember;
use super::configuration::{run, run_all};
use super::team::{expect, join, start};
use crate::command_line::{run as run_without_login, run_with_input};
use crate::test_member::TestMember;

/// A team with a protected `prod`: the sessions of an editor and of an approver.
async fn team() -> (SecuredMember, String, String) {
    let secured = start().await;
    let editor = join(&secured, "ed", &["meridian:editor"]).await;
    let approver = join(&secured, "ap", &["meridian:approver"]).await;
    (secured, editor, approver)
}

/// The option for a file with this content.
fn file(folder: &tempfile::TempDir, name: &str, content: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, content).unwrap();
    format!("--file {}", path.display())
}

/// The names of the changes that wait for a review.
async fn open_exceptions(secured: &SecuredMember, session: &str) -> Vec<String> {
    let (succeeded, output) = run(secured, session, "change exceptions -o simple").await;
    assert!(succeeded, "{output}");
    output.lines().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denial_for_an_environment_holds_for_every_layer_that_reaches_it() {
    let (secured, editor, approver) = team().await;
    let furnish = [
        "access role put no-prod",
        "access grant add no-prod approve,bypass --config --path environment/prod --deny",
    ];
    run_all(&secured, &furnish).await;
    let lead = &*join(&secured, "lead", &["meridian:approver", "no-prod"]).await;
    let on_call = &*join(&secured, "oc", &["meridian:on-call", "no-prod"]).await;
    for (number, place) in
        ["--region eu", "--labels tier=canary", "--reason defaults"].iter().enumerate()
    {
        let set = format!("config set shop/limits /new{number} 7 {place}");
        let steps = [
            (
                on_call,
                &*format!(
                    "{set} --break-glass --ticket t{}",
                    if number < 2 { " -m x" } else { "" }
                ),
                "no denied bypass",
            ),
            (&editor, &format!("{set} --propose=c{number}"), "ok"),
            (lead, &format!("change approve c{number}"), "ok"),
            (lead, &format!("change plan c{number}"), "ok does not count for environment prod"),
            (&editor, &format!("change apply c{number}"), "no approval"),
            (&approver, &format!("change approve c{number}"), "ok"),
            (&editor, &format!("change apply c{number}"), "ok"),
        ];
        expect(&secured, &steps).await;
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_is_for_the_effect_that_its_approver_has_seen() {
    let (secured, editor, approver) = team().await;
    let (editor, approver) = (&*editor, &*approver);
    let steps = [
        // prod has its own value, so the approver sees that nothing changes there.
        (editor, "config set shop/limits /max 999 --propose=late", "ok"),
        (approver, "change plan late", "ok shop/limits /max stays 1 in dev"),
        (approver, "change approve late", "ok"),
        (editor, "config unset shop/limits /max --env prod --propose=unset", "ok"),
        (approver, "change approve unset", "ok"),
        (editor, "change apply unset", "ok"),
        (editor, "change apply late", "no approval"),
        (approver, "change plan late", "ok has seen another effect"),
        (approver, "change approve late", "ok"),
        (editor, "change apply late", "ok"),
        (approver, "change show late -o table", "ok shop/limits environment prod\n"),
        (editor, "config get shop/limits --env prod", "ok max: 999"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_and_new_children_of_a_protected_environment_need_its_approvals() {
    let (secured, editor, approver) = team().await;
    let (editor, approver, root) = (&*editor, &*approver, &*secured.root);
    let steps = [
        (editor, "config keep --changes 1", "no permission denied"),
        (editor, "config keep --changes 1 --propose=keep", "no permission denied"),
        (root, "config keep --changes 50", "no approval"),
        (root, "config keep --changes 50 --propose=keep", "ok"),
        (approver, "change approve keep", "ok"),
        (root, "change apply keep", "ok"),
        (root, "config keep --changes 500", "ok"),
        // It only gets what prod has.
        (editor, "env create prod-eu --parent prod", "ok"),
        (editor, "env create prod-us --parent prod --profile own", "no approval"),
        (editor, "env change dev --parent prod", "no approval"),
    ];
    expect(&secured, &steps).await;
    let folder = tempfile::tempdir().unwrap();
    let files = folder.path().join("conf");
    run_all(&secured, &[&format!("export {}", files.display())]).await;
    let environments = files.join("environments.yaml");
    let known = std::fs::read_to_string(&environments).unwrap();
    std::fs::write(&environments, known + "prod-us: {parent: prod}\n").unwrap();
    std::fs::write(files.join("documents/shop/limits/environment/prod-us.yaml"), "max: 555\n")
        .unwrap();
    expect(&secured, &[(editor, &format!("apply -f {}", files.display()), "no approval")]).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_secret_is_an_exception_that_waits_for_a_review() {
    let (secured, editor, approver) = team().await;
    let (editor, approver) = (&*editor, &*approver);
    let both = &*join(&secured, "bo", &["meridian:editor", "meridian:approver"]).await;
    let folder = tempfile::tempdir().unwrap();
    let value = file(&folder, "value", "s3cret");
    let steps = [
        (editor, &*format!("secret put shop/pw --env dev {value}"), "ok get it now: dev"),
        (both, &format!("secret put shop/pw {value}"), "ok get it now: prod"),
        (approver, "config history --limit 1 -o json", "ok \"exception\":\"secret-replacement\""),
    ];
    expect(&secured, &steps).await;
    let [id] = &*open_exceptions(&secured, approver).await else { panic!("not one exception") };
    let review = &*format!("change review {id} -m seen");
    let steps = [
        (editor, review, "no permission denied"),
        (both, review, "no author"),
        (editor, &format!("config set shop/limits /max 2 --env dev --propose={id}"), "no exists"),
        (
            approver,
            &format!("change show {id} -o table"),
            "ok secret shop/pw: no value -> version 1",
        ),
        (approver, review, "ok"),
        (approver, review, "ok"),
        (approver, "config history --limit 1 -o json", "ok \"text\":\"seen\""),
    ];
    expect(&secured, &steps).await;
    assert!(open_exceptions(&secured, approver).await.is_empty());
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_writes_of_secrets_need_approvals_and_can_be_proposed() {
    let (secured, _, approver) = team().await;
    let (approver, root) = (&*approver, &*secured.root);
    let folder = tempfile::tempdir().unwrap();
    let (test, live) = (file(&folder, "test", "for-tests"), file(&folder, "live", "for-customers"));
    let furnish = [
        &*format!("secret put shop/pw {test}"),
        &format!("secret put shop/pw --env prod {live}"),
        "secret detection reject --env prod",
        "env change prod --refuse secret-replacement --propose=refuse",
    ];
    run_all(&secured, &furnish).await;
    expect(
        &secured,
        &[(approver, "change approve refuse", "ok"), (root, "change apply refuse", "ok")],
    )
    .await;
    let put = format!("secret put shop/pw --env prod {}", file(&folder, "next", "the-next"));
    let writes = [
        (
            "secret delete shop/pw --env prod --yes",
            "version 1 of shop/pw@prod -> version 1 of shop/pw",
            "for-tests",
        ),
        ("secret restore shop/pw --env prod", "-> version 1 of shop/pw@prod", "for-customers"),
        (&put, "-> version 2 of shop/pw@prod", "the-next"),
        ("secret rollback shop/pw --env prod", "-> version 1 of shop/pw@prod", "for-customers"),
        ("secret detection off --env prod", "/mode \"reject\" -> \"off\"", "for-customers"),
        ("rotation set shop/pw --env prod --every 30d", "+ /every \"2592000 s\"", "for-customers"),
        ("rotation remove shop/pw --env prod", "- /every", "for-customers"),
    ];
    for (number, (write, shown, value)) in writes.into_iter().enumerate() {
        let steps = [
            (root, write, "no approval"),
            (root, &format!("{write} --break-glass -m x"), "no permission denied"),
            (root, &format!("{write} --propose=w{number}"), "ok is waiting"),
            (root, &format!("change apply w{number}"), "no approval"),
            (approver, &format!("change plan w{number}"), &format!("ok {shown}")),
            (approver, &format!("change approve w{number}"), "ok"),
            (root, &format!("change apply w{number}"), "ok"),
            (root, "secret get shop/pw --env prod", &format!("ok {value}")),
        ];
        expect(&secured, &steps).await;
    }
    let on_call = &*join(&secured, "oc", &["meridian:on-call"]).await;
    let steps = [
        (root, "secret delete shop/pw --env prod --propose=stale", "ok"),
        (approver, "change approve stale", "ok"),
        (on_call, &*format!("{put} --break-glass -m leaked"), "ok"),
        (root, "change apply stale", "no since the proposal"),
        (approver, "change list", "ok stale"),
        // prod has its own value.
        (root, &format!("secret put shop/pw {live}"), "ok get it now: dev"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_switch_is_recorded_as_one_and_names_where_the_flag_stays_on() {
    let (secured, _, approver) = team().await;
    let on_call = &*join(&secured, "oc", &["meridian:on-call"]).await;
    run_all(&secured, &["env create prod-eu --parent prod"]).await;
    let set = |what: &str| format!("config set shop/flags /flags/pay/{what} --break-glass -m x");
    let last = "config history --limit 1 -o json";
    let steps = [
        (on_call, "flag create shop pay --break-glass -m x", "ok"),
        (on_call, &set("enabled true --env prod-eu"), "ok"),
        (&approver, last, "ok \"exception\":\"emergency-change\""),
        (on_call, &set("enabled false --env prod"), "ok flag pay stays on in prod-eu"),
        (&approver, last, "ok \"exception\":\"kill-switch\""),
        (&approver, "change review --all kill-switch", "ok is reviewed"),
    ];
    expect(&secured, &steps).await;
    assert_eq!(open_exceptions(&secured, &approver).await.len(), 2);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exchange_needs_the_agreement_of_a_protected_tenant_and_is_in_its_history() {
    let member = TestMember::start().await;
    let run = async |line: &str| run_without_login(&member, line).await;
    let rejects = async |line: &str, code: &str| {
        let output = format!("{:?}", run(&format!("{line} -o json")).await);
        assert!(output.contains(code), "{line}: {output}");
    };
    for line in [
        "tenant create a",
        "tenant create empty",
        "--tenant a env create prod",
        "--tenant a app create shop",
        "--tenant a config set shop/limits /max 1",
        "--tenant a env change prod --approvals 1",
        "tenant protect a",
    ] {
        run(line).await.ok();
    }
    rejects("tenant swap a empty --key-prefix k", "TENANT_PROTECTED").await;
    run("tenant protect a --off").await.ok();
    rejects("tenant swap a empty", "TENANT_SWAP_NOT_AGREED").await;
    rejects("tenant swap empty a --configuration", "TENANT_SWAP_NOT_AGREED").await;
    rejects("tenant allow-swap a empty", "APPROVAL_NEEDED").await;
    for line in [
        "--as ann tenant allow-swap a empty --propose=swap",
        "--tenant a --as bob change approve swap",
        "--tenant a change apply swap",
    ] {
        run(line).await.ok();
    }
    rejects("tenant swap a default", "TENANT_SWAP_NOT_AGREED").await;
    run("--as eve tenant swap a empty").await.ok();
    let history = run("--tenant a config history --limit 1 -o json").await.json();
    let record = &history["changes"][0];
    assert_eq!(
        (&record["author"], &record["exception"]),
        (&"as:eve".into(), &"tenant-exchange".into())
    );
    let shown =
        run(&format!("--tenant a change show {} -o table", record["id"].as_str().unwrap())).await;
    assert!(shown.ok().contains("shop/limits environment prod\n  - /max 1"), "{shown:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_names_what_it_removes_and_where_it_does_not_arrive() {
    let member = TestMember::start().await;
    for line in [
        "env create prod",
        "app create shop",
        "flag create shop pay",
        "flag rollout shop pay 10 --env prod",
    ] {
        run_without_login(&member, line).await.ok();
    }
    let set = "config set shop/app --file - --format yaml";
    for (line, input, note) in [
        (set, "debug: no\ntls: {cert: a, verify: true}\n", "line 1: no"),
        (
            &format!("{set} --env prod"),
            "password:\n",
            "/password has no value at environment/prod and removes nothing",
        ),
        (
            &format!("{set} --env prod"),
            "tls:\n#  verify: false\n",
            "loses the inherited /tls/cert, /tls/verify in prod",
        ),
        (
            "flag rule shop pay staff --attribute team=qa --serve on",
            "",
            "flag pay keeps its rules in prod",
        ),
    ] {
        let output = run_with_input(&member, line, input).await;
        output.ok();
        assert!(format!("{output:?}").contains(note), "{line}: {output:?}");
    }
    // The effect of a change does not depend on the versions of keys.
    let id = run_without_login(&member, "config set shop/app /port 2 -o json").await.json()["id"]
        .clone();
    let later =
        run_without_login(&member, "config set shop/app /port 3 --env prod -o json").await.json();
    let show = format!("change show {} -o json", id.as_str().unwrap());
    let had = run_without_login(&member, &show).await.json()["effect"]["effects"].clone();
    assert_eq!(had[1]["environment"], "prod");
    run_without_login(&member, &format!("kv compact {}", later["revision"])).await.ok();
    assert_eq!(run_without_login(&member, &show).await.json()["effect"]["effects"], had);
    member.stop().await;
}
