//! The example workflow and the rules of the manual, with a local repository. Only GitHub itself is imitated: its JWTs and `gh`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use axum::routing::get;
use axum::{Json, Router};
use meridian_domain::config::format::Format;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;
use meridian_node::authn::unix_ms;
use serde_json::json;
use tokio::process::Command;

use super::configuration::run_all;
use super::jwt::Authority;
use super::team::{expect, join, start};
use super::{SecuredMember, within_timeout};

const WORKFLOW: &str = include_str!("../../../../client/examples/pull-requests/meridian.yml");
const MANUAL: &str = include_str!("../../../../docs/pull-requests.md");
const JOB: &str = "group:github|apply:acme/conf";
const PULL_REQUEST: &str = "https://git.example/acme/conf/pull/7";

/// The script of a step.
fn script(step: usize) -> String {
    let workflow = Format::Yaml.read(WORKFLOW.as_bytes()).unwrap();
    let at = Pointer::parse(&format!("/jobs/meridian/steps/{step}/run")).unwrap();
    let Some(Value::Text(text)) = workflow.at(&at) else { panic!("no step {step}") };
    text.to_string()
}

struct Repository {
    secured: SecuredMember,
    folder: tempfile::TempDir,
    /// Returns the JWT for the event in its path.
    token_url: String,
}

impl Repository {
    async fn start() -> Self {
        let (secured, authority) = (start().await, Authority::start().await);
        let folder = tempfile::tempdir().unwrap();
        let (_, trust) = MANUAL.split_once("```toml\n").unwrap();
        let keys = format!("[\"EdDSA\"]\nkeys_url = \"{}\"", authority.url);
        let trust = trust.split("```").next().unwrap().replace("[\"RS256\"]", &keys);
        let file = folder.path().join("trust.toml");
        std::fs::write(&file, trust).unwrap();
        let rules = [
            &*format!("access trust set --file {}", file.display()),
            "access bind add group:github|plan:acme/conf meridian:reader",
            &format!("access bind add {JOB} meridian:editor"),
            &format!("export {}/work/conf", folder.path().display()),
        ];
        run_all(&secured, &rules).await;
        let mut router = Router::new();
        for (event, reference) in
            [("push", "refs/heads/main"), ("pull_request", "refs/pull/7/merge")]
        {
            let value = authority.sign(&json!({
                "iss": "https://token.actions.githubusercontent.com", "aud": "meridian", "sub": format!("repo:acme@65/conf@74:{event}"),
                "repository": "acme/conf", "repository_owner_id": "65", "ref": reference, "event_name": event, 
                "iat": unix_ms() / 1000, "exp": unix_ms() / 1000 + 600,
            }));
            let answer = move || std::future::ready(Json(json!({"value": value})));
            router = router.route(&format!("/{event}"), get(answer));
        }
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let token_url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let gh = folder.path().join("gh");
        let answers = format!(
            "#!/bin/sh\nif [ \"$1\" = api ]; then echo {PULL_REQUEST}; else cat \"$5\"; fi\n"
        );
        std::fs::write(&gh, answers).unwrap();
        std::fs::set_permissions(&gh, std::fs::Permissions::from_mode(0o755)).unwrap();
        let repository = Self { secured, folder, token_url };
        let init = "git init -q --bare ../origin && git init -q -b main && git remote add origin ../origin";
        assert!(repository.job("push", init).await.0);
        repository
    }

    /// Runs a script as a job does. Returns whether it succeeded, and its output.
    async fn job(&self, event: &str, script: &str) -> (bool, String) {
        let folder = self.folder.path();
        let programs = Path::new(env!("CARGO_BIN_EXE_meridian")).parent().unwrap();
        let path = format!(
            "{}:{}:{}",
            folder.display(),
            programs.display(),
            std::env::var("PATH").unwrap()
        );
        let script = format!("GITHUB_SHA=$(git rev-parse -q --verify HEAD || true)\n{script}");
        let mut command = Command::new("bash");
        command
            .args(["-e", "-c", &script])
            .current_dir(folder.join("work"))
            .env_clear()
            .kill_on_drop(true);
        command.envs([
            ("HOME", folder),
            ("RUNNER_TEMP", folder),
            ("GITHUB_STEP_SUMMARY", &folder.join("summary")),
        ]);
        command.envs([
            ("PATH", &*path),
            ("MERIDIAN_ENDPOINTS", &self.secured.member.authority()),
            ("ACTIONS_ID_TOKEN_REQUEST_URL", &format!("{}/{event}?version=2", self.token_url)),
            ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "of-the-job"),
            ("GITHUB_ACTIONS", "true"),
            ("GITHUB_REPOSITORY", "acme/conf"),
            ("GITHUB_HEAD_REF", "sale"),
        ]);
        let output = within_timeout(command.output()).await.unwrap();
        (
            output.status.success(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    }

    /// Runs a script, and compares its result as [`expect`] does.
    async fn expect(&self, event: &str, script: &str, expected: &str) {
        let (succeeded, output) = self.job(event, script).await;
        let (result, text) = expected.split_once(' ').unwrap_or((expected, ""));
        assert!(succeeded == (result == "ok") && output.contains(text), "{expected}: {output}");
    }

    async fn merge(&self, file: &str, text: &str) {
        std::fs::write(self.folder.path().join("work/conf").join(file), text).unwrap();
        let push = "git add -A; git -c user.name=ann -c user.email=ann@example.com commit -qm 'More items'; git push -q origin main";
        self.expect("push", push, "ok").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: git"]
async fn a_merge_changes_production_if_it_accepts_the_reviews_of_the_job() {
    const PROD: &str = "documents/shop/limits/environment/prod.yaml";
    let repository = Repository::start().await;
    let (secured, plan, apply) = (&repository.secured, script(1), script(2));
    let root = &*secured.root;
    repository.merge(PROD, "max: 2\n").await;
    repository.expect("pull_request", &plan, "ok needs 1 approval").await;
    repository.expect("push", &apply, "no approval").await;

    let declare = format!("env change prod --accept-reviews-of {JOB}");
    let (editor, approver) = (
        join(secured, "ed", &["meridian:editor"]).await,
        join(secured, "ap", &["meridian:approver"]).await,
    );
    let claim = format!(
        "apply -f {}/work/conf --reviewed-at {PULL_REQUEST} --commit 0a1b2c3",
        repository.folder.path().display()
    );
    let steps = [
        (root, &*declare, "no approval"),
        (root, "env change prod --accept-reviews-of user:ed --propose", "no program:NAME"),
        (root, &format!("{declare} --propose=declare"), "ok"),
        (&approver, "change approve declare", "ok"),
        (root, "change apply declare", "ok"),
        (&editor, &claim, "no approval"),
    ];
    expect(secured, &steps).await;
    repository.expect("pull_request", &apply, "no permission denied").await;
    repository.expect("push", "meridian apply -f conf", "no approval").await;
    repository.expect("push", &apply, "ok 1 edit").await;
    repository.expect("push", &apply, "ok no differences").await;
    let record = "meridian -o json config history shop/limits | tr -d ' \\n' | grep -F \"commit${GITHUB_SHA}at\" | grep -F reviewed-elsewhere";
    repository.expect("push", record, &format!("ok {PULL_REQUEST}")).await;
    repository.expect("push", "test -z \"$(meridian -o simple change exceptions)\"", "ok").await;

    repository.merge(PROD, "max: 3\n").await;
    repository.expect("push", &apply, "ok 1 edit").await;
    repository
        .expect(
            "push",
            &format!("git checkout -q HEAD~1\ntrap 'git checkout -q main' EXIT\n{apply}"),
            "ok newer configuration",
        )
        .await;
    repository.merge("environments.yaml", "dev: {}\nprod: {}\n").await;
    repository.expect("push", &apply, "no approval").await;
    repository.merge("environments.yaml", "dev: {}\nprod: {approvals: 1}\n").await;
    repository.merge(PROD, "max: 4\n").await;
    run_all(secured, &["freeze now --env prod --reason outage"]).await;
    repository.expect("push", &apply, "no frozen").await;
    expect(secured, &[(root, "config get shop/limits --env prod", "ok max: 3")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_binding_that_is_removed_from_the_file_disappears() {
    let (secured, folder) = (start().await, tempfile::tempdir().unwrap());
    let (file, root) = (folder.path().join("rules.json"), &*secured.root);
    let editor = join(&secured, "ed", &["meridian:editor"]).await;
    let apply = format!("access apply -f {}", file.display());
    let write = |groups: &[&str]| {
        let each = groups.iter().map(|name| json!({"subject": format!("group:idp|{name}"), "roles": [{"role": "meridian:reader"}]}));
        std::fs::write(&file, json!({"bindings": each.collect::<Vec<_>>()}).to_string()).unwrap();
    };
    write(&["shop", "former"]);
    run_all(&secured, &[&apply]).await;
    write(&["shop"]);
    let steps = [
        (root, &*apply, "ok"),
        (root, "access bind list", "ok former"),
        (root, &format!("{apply} --prune"), "ok group:idp|former: removed"),
        (root, "access bind list", "ok idp|shop"),
        (&editor, "config set shop/limits /max 2 --env dev", "ok"),
    ];
    expect(&secured, &steps).await;
    assert!(
        !super::configuration::run(&secured, root, "access bind list").await.1.contains("former")
    );
}
