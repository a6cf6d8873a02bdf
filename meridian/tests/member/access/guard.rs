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
                "no for environment \"prod\", where you do not have bypass",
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
        (editor, &*format!("secret put shop/pw --env dev {value}"), "ok version 1 (new) in dev\n"),
        (both, &format!("secret put shop/pw {value}"), "ok version 1 (new) in prod\n"),
        (approver, "config history --limit 1 -o json", "ok \"exception\":\"secret-replacement\""),
    ];
    expect(&secured, &steps).await;
    let [id] = &*open_exceptions(&secured, approver).await else { panic!("not one exception") };
    let review = &*format!("change review {id} -m seen");
    let steps = [
        (editor, review, "no permission denied"),
        (both, review, "no author"),
        (editor, &format!("config set shop/limits /max 2 --env dev --propose={id}"), "no exists"),
        (approver, &format!("change show {id} -o table"), "ok secret shop/pw: version 1 (new)"),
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
            "version 1 of shop/pw@prod → version 1 of shop/pw",
            "for-tests",
        ),
        ("secret restore shop/pw --env prod", "→ version 1 of shop/pw@prod", "for-customers"),
        (&put, "→ version 2 in prod", "the-next"),
        ("secret rollback shop/pw --env prod", "→ version 1 in prod", "for-customers"),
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
        (root, &format!("secret put shop/pw {live}"), "ok  in dev\n"),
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
        (on_call, &set("enabled false --env prod"), "ok flag pay stays enabled in prod-eu"),
        (&approver, last, "ok \"exception\":\"kill-switch\""),
        (
            on_call,
            "flag off shop/pay --env prod --break-glass -m x",
            "ok `meridian flag off shop/pay --env prod-eu`",
        ),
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
    run("--as ann tenant allow-swap a empty --propose=swap").await.ok();
    let plan = run("--tenant a change plan swap -o json").await.json();
    assert!(plan["description"].to_string().contains("removes the protected environment prod"));
    for line in ["--tenant a --as bob change approve swap", "--tenant a change apply swap"] {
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

#[tokio::test(flavor = "multi_thread")]
async fn protection_is_added_alone_and_removed_with_approvals() {
    let (secured, editor, approver) = team().await;
    let (editor, approver) = (&*editor, &*approver);
    run_all(&secured, &["env create base", "env create live --parent base"]).await;
    let window = |name: &str, place: &str, from: u8, until: u8| {
        format!(
            "freeze set {name}{place} --from 2099-12-{from}T00:00:00Z --until 2099-12-{until}T00:00:00Z"
        )
    };
    let steps = [
        (editor, &*window("xmas", " --env prod", 24, 27), "ok"),
        (editor, &window("xmas", " --env prod", 23, 28), "ok"),
        (editor, &window("xmas", " --env prod", 24, 28), "no approval"),
        (editor, &window("xmas", " --env prod", 23, 27), "no approval"),
        (editor, &window("xmas", " --env prod", 10, 15), "no approval"),
        (editor, &window("xmas", " --env dev", 23, 28), "no approval"),
        (editor, &window("xmas", "", 23, 28), "ok"),
        (editor, &window("xmas", " --env dev", 23, 28), "no approval"),
        (editor, "freeze delete xmas", "no approval"),
        (editor, "freeze delete xmas --propose=thaw", "ok"),
        (approver, "change plan thaw", "ok - 2099-12-23T00:00:00.000Z"),
        (approver, "change approve thaw", "ok"),
        (editor, "change apply thaw", "ok"),
        (editor, &window("own", " --env dev", 24, 27), "ok"),
        (editor, "freeze delete own", "ok"),
        (editor, "freeze set past --env prod --from 2001-01-01 --until 2001-01-02", "ok"),
        (editor, "freeze delete past", "ok"),
        // A protected child keeps what it gets from a parent without protection.
        (editor, "env change live --approvals 1", "ok"),
        (editor, &window("above", " --env base", 24, 27), "ok"),
        (editor, "freeze delete above", "no approval"),
        (editor, "env change base --refuse secret-replacement", "ok"),
        (editor, "env change base --refuse none", "no approval"),
        (editor, "env change base --approvals 1", "no approval"),
        // Also in an open window.
        (editor, "freeze set now --env prod --for 1h", "ok"),
        (editor, "freeze set now --env prod --from 2001-01-01 --until 2099-01-01", "ok"),
        (editor, "env change prod --approvals 2", "ok"),
        (editor, "env change prod --approvals 1", "no approval"),
        (editor, "env change prod --approvals 3 --profile other", "no approval"),
        (editor, "env change prod --accept-reviews-of program:ci", "no approval"),
    ];
    expect(&secured, &steps).await;
    assert!(open_exceptions(&secured, approver).await.is_empty());
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_binding_protects_a_document_that_has_no_content_yet() {
    let (secured, editor, _) = team().await;
    let folder = tempfile::tempdir().unwrap();
    let put = format!("schema put cart {}", file(&folder, "cart.json", r#"{"type": "object"}"#));
    let steps = [
        (&*editor, &*put, "ok"),
        (&editor, "schema bind cart shop/cart", "ok"),
        (&editor, "schema unbind shop/cart", "no approval"),
        (&editor, "schema bind cart shop/limits", "no approval"),
        (&editor, "schema bind cart shop/limits --env dev", "ok"),
        (&editor, "schema unbind shop/limits --env dev", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

/// A text in the JSON output of a command.
async fn field(secured: &SecuredMember, session: &str, line: &str, pointer: &str) -> String {
    let (succeeded, output) = run(secured, session, &format!("{line} -o json")).await;
    assert!(succeeded, "{line}: {output}");
    let mut documents =
        serde_json::Deserializer::from_str(&output).into_iter::<serde_json::Value>();
    documents.next().unwrap().unwrap().pointer(pointer).unwrap().as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_hash_names_an_effect() {
    let (secured, editor, approver) = team().await;
    let (editor, approver) = (&*editor, &*approver);
    let hashes = async || {
        let listed = field(&secured, approver, "change list", "/changes/0/hash").await;
        for pointer in ["/hash", "/effect_hash"] {
            assert_eq!(field(&secured, approver, "change plan late", pointer).await, listed);
        }
        listed
    };
    // prod has its own value.
    let propose = "config set shop/limits /max 999 --propose=late";
    let harmless = field(&secured, editor, propose, "/hash").await;
    assert_eq!(hashes().await, harmless);
    let unset = "config unset shop/limits /max --env prod --propose=unset";
    let hash = field(&secured, editor, unset, "/hash").await;
    let stale = &*format!("change approve late --hash {harmless}");
    let steps = [
        (approver, &*format!("change approve unset --hash {hash}"), "ok"),
        (editor, "change apply unset", "ok"),
        (approver, stale, "no its effect was modified"),
        (editor, "change rebase late", "ok"),
        (approver, stale, "no its effect was modified"),
    ];
    expect(&secured, &steps).await;
    let present = hashes().await;
    let (_, plan) = run(&secured, approver, "change plan late").await;
    assert_eq!(plan.matches("hash").count(), 1, "{plan}");
    let steps = [
        (editor, "config set shop/limits /max 5 --env dev", "ok"),
        (approver, &*format!("change approve late --hash {present}"), "ok"),
        (editor, "change apply late", "ok"),
        (approver, "change show late", "ok approved by user:ap"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approver_learns_what_the_approval_does() {
    let (secured, editor, approver) = team().await;
    let (editor, approver) = (&*editor, &*approver);
    let second = &*join(&secured, "se", &["meridian:approver"]).await;
    let local = "meridian:approver --config --path defaults";
    let local = &*join(&secured, "lo", &[local]).await;
    let set = "config set shop/limits /max 2 --env prod";
    let steps = [
        (editor, "config set shop/limits /new 1 --propose=wide", "ok"),
        (local, "change approve wide", "ok your approval of change wide does not count for prod"),
        (approver, "change plan wide", "ok approving does not apply it"),
        (approver, "change approve wide -o table", "ok + /new 1\nchange wide approved\n"),
        (editor, "env change prod --approvals 2", "ok"),
        (editor, &format!("{set} --propose=auto --apply-when-approved -m sale --ticket T-7"), "ok"),
        (
            approver,
            "change plan auto",
            "ok reason: sale\nticket: T-7\nthe last approval applies it",
        ),
        (approver, "change approve auto", "ok it takes effect as soon as"),
        (second, "change approve auto", "ok has taken effect at revision"),
        (editor, "config get shop/limits --env prod", "ok max: 2"),
        (editor, "change create later --set shop/limits#/a=1 --not-before 2h", "ok"),
        (approver, "change plan later", "ok it is applied at its time"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_transfer_names_its_target() {
    let secured = start().await;
    let editor = &*join(&secured, "ed", &["meridian:editor --config --path environment/dev"]).await;
    let team = &*join(&secured, "te", &["meridian:editor/shop"]).await;
    run_all(&secured, &["app create mail"]).await;
    let id = field(&secured, editor, "config set shop/limits /max 2 --env dev", "/id").await;
    let steps = [
        (editor, &*format!("change promote {id} --to prod"), "no environment/prod/shop/limits"),
        (team, "config rename shop/limits mail/limits", "no environment/dev/mail/limits"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_review_elsewhere_covers_no_secrets() {
    let (secured, _, approver) = team().await;
    let (approver, root) = (&*approver, &*secured.root);
    let issue = "access token issue program:ci --role meridian:editor --ttl 1h";
    let job = &*field(&secured, root, issue, "/secret").await;
    let folder = tempfile::tempdir().unwrap();
    let steps = [
        (root, "env change prod --accept-reviews-of program:ci --propose=ci", "ok"),
        (approver, "change approve ci", "ok"),
        (root, "change apply ci", "ok"),
        (root, &*format!("export {}/conf", folder.path().display()), "ok"),
    ];
    expect(&secured, &steps).await;
    let mut number = 1;
    // Each commit has another value in the document of prod, and each secret another one, too.
    let mut apply = |environment: &str| {
        number += 1;
        let (at, value) = (folder.path(), folder.path().join("value"));
        let document = at.join("conf/documents/shop/limits/environment/prod.yaml");
        std::fs::write(document, format!("max: {number}\n")).unwrap();
        std::fs::write(&value, format!("password-{number}")).unwrap();
        format!(
            "apply -f {}/conf --reviewed-at https://git.example/pull/8 --commit 0a1b2c4 --secret shop/pw@{environment}={}",
            at.display(),
            value.display()
        )
    };
    let last = "config history --limit 1 -o json";
    expect(&secured, &[(job, &apply("dev"), "ok"), (root, last, "ok reviewed-elsewhere")]).await;
    assert!(open_exceptions(&secured, approver).await.is_empty());
    let steps = [
        (job, &*apply("prod"), "ok"),
        (root, last, "ok \"exception\":\"secret-replacement\""),
        (root, last, "ok files reviewed as commit 0a1b2c4"),
        (root, "env change prod --refuse secret-replacement", "ok"),
    ];
    expect(&secured, &steps).await;
    assert_eq!(open_exceptions(&secured, approver).await.len(), 1);
    expect(&secured, &[(job, &apply("prod"), "no approval")]).await;
    expect(&secured, &[(job, &apply("dev"), "ok")]).await;
    secured.member.stop().await;
}
