//! `meridian run` and `meridian agent`.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

use crate::live::member::{Member, wait_until};

/// A process that is killed when this is dropped.
pub struct Running(pub Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn shop() -> Member {
    let member = Member::start();
    member.run_ok("app create shop");
    member.run_ok("env create prod");
    member.set("shop/limits", "prod", r#"{"db": {"max-pool": 5}, "rate": 1.10}"#);
    member
}

#[test]
fn a_command_sees_a_document_and_its_exit_code_is_kept() {
    let mut member = shop();
    let cache = member.dir.path().join("cache");
    let run = |script: &str| {
        let mut command = member.command();
        command.args(["run", "shop/limits", "--env", "prod", "--prefix", "app", "--cache"]);
        command.arg(&cache).args(["--", "sh", "-c", script]);
        command.output().unwrap()
    };
    let done = run("echo $APP_DB_MAX_POOL $APP_RATE; exit 7");
    assert_eq!((done.stdout, done.status.code()), (b"5 1.10\n".to_vec(), Some(7)));
    // The cache was written before the command replaced the process.
    assert_eq!(cached_documents(&cache).len(), 1);
    let missing = member.run("run shop/nothing --env prod -- true");
    assert!(!missing.0 && missing.1.contains("shop/nothing"), "{}", missing.1);

    let mut command = member.command();
    command.args(["run", "shop/limits", "--env", "prod", "--restart-on-change", "--cache"]);
    command.arg(&cache).args(["--", "sh", "-c", "echo $DB_MAX_POOL; exec sleep 600"]);
    let mut child = Running(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "5");
    member.set("shop/limits", "prod", r#"{"db": {"max-pool": 6}, "rate": 1.10}"#);
    assert_eq!(
        lines.next().unwrap().unwrap(),
        "6",
        "the command was not restarted with the new value"
    );
    // The signal is forwarded to the command, and the exit code is that of a shell.
    let id = rustix::process::Pid::from_child(&child.0);
    rustix::process::kill_process(id, rustix::process::Signal::TERM).unwrap();
    assert_eq!(child.0.wait().unwrap().code(), Some(128 + 15));

    member.kill();
    let mut command = member.command();
    command.args(["run", "shop/limits", "--env", "prod", "--cache"]).arg(&cache);
    let done = command.args(["--", "sh", "-c", "echo $DB_MAX_POOL"]).output().unwrap();
    assert_eq!(done.stdout, b"6\n", "{}", String::from_utf8_lossy(&done.stderr));
    assert!(String::from_utf8_lossy(&done.stderr).contains("from the local cache"));
}

#[test]
fn a_command_that_cannot_start_with_new_variables_continues_with_the_old_ones() {
    let member = shop();
    // Linux passes 2 MiB to a program with the usual limit of its stack, and a document of an environment has up to 256 KiB.
    let text = "x".repeat(120_000);
    let large = |name: &str| format!(r#"{{"{name}1": "{text}", "{name}2": "{text}"}}"#);
    let mut command = member.command();
    command.args(["run", "shop/last"]);
    member.set("shop/last", "prod", r#"{"last": "old"}"#);
    for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        let document = format!("shop/{name}");
        member.set(&document, "prod", &large(name));
        command.arg(document);
    }
    command.args(["--env", "prod", "--restart-on-change", "--"]);
    command.args(["sh", "-c", "echo $LAST; exec sleep 600"]).stdout(Stdio::piped());
    let mut child = Running(command.stderr(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines();
    let mut log_lines = BufReader::new(child.0.stderr.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "old");
    member.set("shop/last", "prod", &large("last"));
    let kept = log_lines.find(|line| line.as_ref().unwrap().contains("keeps its old variables"));
    assert!(kept.is_some());
    assert_eq!(lines.next().unwrap().unwrap(), "old");
}

#[test]
fn a_shared_stream_has_one_value_for_each_flat_name() {
    let member = shop();
    member.run_ok("config set shop/limits /db.max-pool 1");
    let mut command = member.command();
    command.args("run shop --env prod --restart-on-change -- sh -c".split(' '));
    command.arg("echo $DB_MAX_POOL; exec sleep 600").stdout(Stdio::piped());
    let mut child = Running(command.spawn().unwrap());
    let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "5");

    member.run_ok("config set shop/limits /db/max-pool 6 --env prod");
    assert_eq!(lines.next().unwrap(), "6");
}

#[test]
fn a_start_after_a_slow_stop_has_the_values_of_that_moment() {
    let member = shop();
    let script = "echo $RATE; trap 'echo stopping; until test -e go; do sleep 0.1; done; \
                  exit' TERM; echo ready; sleep 600 & wait";
    let mut command = member.command();
    command.args(
        "run shop/limits --env prod --restart-on-change --grace 60s --cache cache".split(' '),
    );
    command.args(["--", "sh", "-c", script]).current_dir(member.dir.path());
    let mut child = Running(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.by_ref().take(2).collect::<Vec<_>>(), ["1.10", "ready"]);

    member.set("shop/limits", "prod", r#"{"rate": 13}"#);
    assert_eq!(lines.next().unwrap(), "stopping");
    member.set("shop/limits", "prod", r#"{"rate": 2}"#);
    wait_until("run has the correction", || {
        let cached = cached_documents(&member.dir.path().join("cache"));
        cached.iter().any(|content| content.contains("\"rate\": 2"))
    });
    fs::write(member.dir.path().join("go"), "").unwrap();
    assert_eq!(lines.next().unwrap(), "2");
}

#[test]
fn a_server_stops_its_workers_itself_unless_it_misses_the_deadline() {
    let member = shop();
    let worker = "trap 'echo worker; exit' TERM; echo ready; sleep 600 & wait";
    let server = r#"trap 'sleep 0.3; echo server; exit' TERM; sh -c "$WORKER" & wait"#;
    for (script, grace, expected) in [
        (r#"eval "$SERVER""#, "60s", ["server", "worker"]),
        // Like npm, this shell ends at once, and leaves the server behind.
        (r#"sh -c "$SERVER"; true"#, "60s", ["server", "worker"]),
        (r#"trap 'echo shell' TERM; sh -c "$WORKER"; true"#, "200ms", ["worker", "shell"]),
    ] {
        let mut command = member.command();
        command.args("run shop/limits --env prod --restart-on-change --grace".split(' '));
        command
            .args([grace, "--", "sh", "-c", script])
            .envs([("WORKER", worker), ("SERVER", server)]);
        let mut child = Running(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut lines = BufReader::new(child.0.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert_eq!(lines.next().unwrap(), "ready");

        let id = rustix::process::Pid::from_child(&child.0);
        rustix::process::kill_process(id, rustix::process::Signal::TERM).unwrap();
        assert_eq!(lines.collect::<Vec<_>>(), expected, "{script}");
    }
}

#[test]
fn files_follow_documents_and_a_template_that_fails_keeps_the_old_one() {
    let mut member = shop();
    let at = |name: &str| member.dir.path().join(name);
    let (yaml, conf, log, plan) = (at("limits.yaml"), at("web.conf"), at("log"), at("agent.toml"));
    fs::write(at("web.j2"), "pool {{ limits.db[\"max-pool\"] }};\n").unwrap();
    fs::write(
        &plan,
        format!(
            "environment = \"prod\"\ncache = {:?}\n\
             [[file]]\nto = {yaml:?}\ndocument = \"shop/limits\"\n\
             [[file]]\nto = {conf:?}\ntemplate = {:?}\ndocuments = {{ limits = \"shop/limits\" }}\n\
             mode = \"0644\"\nreload = [\"sh\", \"-c\", \"cat {} >> {}\"]\n",
            at("cache"),
            at("web.j2"),
            conf.display(),
            log.display(),
        ),
    )
    .unwrap();
    let start = |once: bool| {
        let mut command = member.command();
        command.args(["agent", "--config"]).arg(&plan);
        if once {
            command.arg("--once");
        }
        command.stderr(Stdio::piped());
        Running(command.spawn().unwrap())
    };
    let mut once = start(true);
    let mut log_lines = String::new();
    once.0.stderr.take().unwrap().read_to_string(&mut log_lines).unwrap();
    assert!(once.0.wait().unwrap().success(), "{log_lines}");
    assert_eq!(fs::read_to_string(&yaml).unwrap(), "db:\n  max-pool: 5\nrate: 1.10\n");
    assert_eq!(fs::read_to_string(&conf).unwrap(), "pool 5;\n");
    let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&yaml), mode(&conf)), (0o600, 0o644));

    let mut agent = start(false);
    let mut log_lines = BufReader::new(agent.0.stderr.take().unwrap()).lines();
    member.set("shop/limits", "prod", r#"{"db": {"max-pool": 6}, "rate": 2}"#);
    wait_until("both files are updated", || {
        fs::read_to_string(&conf).unwrap() == "pool 6;\n"
            && fs::read_to_string(&yaml).unwrap() == "db:\n  max-pool: 6\nrate: 2\n"
    });
    wait_until("the reload command ran", || {
        fs::read_to_string(&log).unwrap() == "pool 5;\npool 6;\n"
    });
    // The template uses a name that no longer exists.
    member.set("shop/limits", "prod", r#"{"db": {"pool": 7}, "rate": 2}"#);
    let failed = log_lines.find(|line| line.as_ref().unwrap().contains("the old file stays"));
    assert!(failed.unwrap().unwrap().contains("web.j2: line 1"));
    assert_eq!(fs::read_to_string(&conf).unwrap(), "pool 6;\n");
    wait_until("the other file is updated", || {
        fs::read_to_string(&yaml).unwrap().contains("pool: 7")
    });
    // The cache is written concurrently, so wait for it before the agent is killed.
    wait_until("the cache is written", || {
        let cached = cached_documents(&at("cache"));
        cached.iter().any(|content| content.contains("\"pool\": 7"))
    });
    drop(agent);

    // Without a member, the agent starts from its cache.
    fs::remove_file(&yaml).unwrap();
    member.kill();
    let mut command = member.command();
    let mut alone = Running(command.args(["agent", "--config"]).arg(&plan).spawn().unwrap());
    wait_until("the file is written from the cache", || {
        fs::read_to_string(&yaml).is_ok_and(|text| text.contains("pool: 7"))
    });
    assert!(alone.0.try_wait().unwrap().is_none());
}

#[test]
fn files_with_one_reload_change_together_or_not_at_all() {
    let member = shop();
    let at = |name: &str| member.dir.path().join(name);
    let read = |name: &str| fs::read_to_string(at(name)).unwrap_or_default();
    let change = |rate: u32, user: &str| {
        let place = "@environment/prod#";
        let edits =
            format!("--set shop/limits{place}/rate={rate} --set shop/login{place}/user={user}");
        member.run_ok(&format!("change create rate-{rate} {edits}"));
        member.run_ok(&format!("change apply rate-{rate}"));
    };
    change(1, "1");
    fs::write(at("rate.j2"), "{{ document.rate }} ").unwrap();
    fs::write(at("user.j2"), "{{ document.user + 0 }}\n").unwrap();
    let reload = "reload = ['sh', '-c', 'cat rate user >> log']";
    let files =
        [("rate", "limits", reload), ("user", "login", reload)].map(|(to, name, reload)| {
            format!(
                "[[file]]\nto = '{to}'\ntemplate = '{to}.j2'\ndocument = 'shop/{name}'\n{reload}\n"
            )
        });
    let other = "[[file]]\nto = 'other'\ntemplate = 'rate.j2'\ndocument = 'shop/limits'\n";
    fs::write(at("agent.toml"), format!("environment = 'prod'\n{}{other}", files.concat()))
        .unwrap();
    let mut command = member.command();
    command.args(["agent", "--config", "agent.toml"]).current_dir(member.dir.path());
    let mut agent = Running(command.stderr(Stdio::piped()).spawn().unwrap());
    let mut log_lines = BufReader::new(agent.0.stderr.take().unwrap()).lines();
    wait_until("the first reload", || read("log") == "1 1\n");

    change(2, "text");
    assert!(log_lines.any(|line| line.unwrap().contains("change together: rate, user")));
    wait_until("the unrelated file goes on", || read("other") == "2 ");
    assert_eq!([read("rate"), read("user")], ["1 ", "1\n"]);

    change(3, "3");
    wait_until("the second reload", || read("log").contains('3'));
    wait_until("the instance is current", || {
        !member.run_ok("instances list shop").contains("failed")
    });
    assert_eq!(read("log"), "1 1\n3 3\n");

    fs::File::create(at("large.toml")).unwrap().set_len(3 << 30).unwrap();
    let (_, refusal) = member.run(&format!("agent --config {}", at("large.toml").display()));
    assert!(refusal.contains("is larger than"), "{refusal}");
}

#[test]
fn a_command_that_fails_with_new_values_stops_their_rollout() {
    let member = shop();
    let mut command = member.command();
    command.args("run shop/limits --env prod --instance web-1 --restart-on-change --".split(' '));
    command.args(["sh", "-c", "test $RATE != 13 && exec sleep 600"]);
    let _run = Running(command.spawn().unwrap());
    let instances = || member.run_ok("instances list shop");
    wait_until("the command runs", || instances().contains("current"));

    member.run_ok("change create bad --set shop/limits@environment/prod#/rate=13");
    member.run_ok("rollout start bad --step 100%:10m");
    wait_until("the rollout names the instance", || {
        let shown = member.run_ok("rollout show bad");
        shown.contains("aborted (crashed)") && shown.contains("web-1 failed")
    });
    assert!(instances().contains("failed"));

    for line in ["change list", "change plan bad", "change apply bad"] {
        let shown = member.run_ok(&format!("{line} -o json"));
        assert!(shown.contains("its rollout was aborted"), "{line}: {shown}");
    }
}

#[test]
fn a_runbook_repairs_the_environment_of_its_incident_and_reverts_all_that_it_can() {
    let member = shop();
    let runbook = r#"{"procedures": [{"id": "p", "steps": [
        {"id": "a", "approval": true,
         "changes": [{"application": "shop", "document": "limits", "path": "/first", "value": 1}]},
        {"id": "b",
         "changes": [{"application": "shop", "document": "limits", "path": "/second", "value": 2}]},
        {"id": "c", "onFailure": "rollback"}]}]}"#;
    member.set("shop/recovery", "prod", runbook);
    member.run_ok("incident open slow --severity 2 --env prod");
    member.run_ok("runbook start shop/recovery p --incident 1 --break-glass -m urgent --as ann");
    member.run_ok("runbook approve 1 a --as bob");
    let limits = || member.run_ok("config get shop/limits --env prod");
    wait_until("both changes are applied", || limits().contains("second"));

    member.run_ok("config set shop/limits /second 77 --env prod");
    wait_until("the last step fails", || member.run("runbook failed 1 c").0);
    wait_until("the first change is reverted", || !limits().contains("first"));
    assert!(limits().contains("77"));

    let timeline = member.run_ok("incident timeline 1 -o json");
    for part in ["break-glass (urgent)", "a approved", "bob", "revert-b failed", "stopped (the"] {
        assert!(timeline.contains(part), "{part}: {timeline}");
    }
}

#[test]
fn a_reload_that_fails_with_new_values_aborts_their_rollout() {
    let member = shop();
    let (plan, file) =
        (member.dir.path().join("agent.toml"), member.dir.path().join("limits.yaml"));
    let reload = format!("! grep -q 13 {}", file.display());
    let settings = format!(
        "environment = \"prod\"\n[[file]]\nto = {file:?}\ndocument = \"shop/limits\"\n\
         reload = [\"sh\", \"-c\", {reload:?}]\n"
    );
    fs::write(&plan, settings).unwrap();
    let mut command = member.command();
    let _agent = Running(command.args(["agent", "--config"]).arg(&plan).spawn().unwrap());
    wait_until("the instance uses the content", || {
        member.run_ok("instances list shop").contains("current")
    });
    let committed = fs::read_to_string(&file).unwrap();
    member.run_ok("change create bad --set shop/limits@environment/prod#/rate=13");
    member.run_ok("rollout start bad --step 100%:0s --bake 0s");
    wait_until("the rollout is aborted", || {
        member.run_ok("rollout show bad").contains("aborted (rejected)")
    });
    wait_until("the file has the committed values", || {
        fs::read_to_string(&file).unwrap() == committed
    });
}

#[test]
fn an_agent_that_runs_once_writes_committed_values_and_leaves_no_instance() {
    let member = shop();
    let agent = |name: &str| {
        let file = member.dir.path().join(format!("{name}.yaml"));
        let plan = file.with_extension("toml");
        let settings = format!(
            "environment = \"prod\"\ninstance = {name:?}\n\
             [[file]]\nto = {file:?}\ndocument = \"shop/limits\"\n"
        );
        fs::write(&plan, settings).unwrap();
        let mut command = member.command();
        command.args(["agent", "--config"]).arg(&plan);
        (command, file)
    };
    let (mut command, followed) = agent("service");
    let _agent = Running(command.spawn().unwrap());
    wait_until("the instance uses the content", || {
        member.run_ok("instances list shop").contains("current")
    });
    let committed = fs::read_to_string(&followed).unwrap();
    member.run_ok("change create new --set shop/limits@environment/prod#/rate=13");
    member.run_ok("rollout start new --step 100%:10m");
    wait_until("the running agent has the new values", || {
        fs::read_to_string(&followed).unwrap().contains("13")
    });
    let (mut command, written) = agent("single");
    assert!(command.arg("--once").status().unwrap().success());
    assert_eq!(fs::read_to_string(&written).unwrap(), committed);
    let shown = member.run_ok("instances list shop");
    assert!(!shown.contains("single"), "{shown}");
}

#[test]
fn a_rollout_follows_the_plan_in_a_document() {
    let member = shop();
    let file = member.dir.path().join("plan.yaml");
    fs::write(&file, "steps: [{setWeight: 7}, {pause: {duration: 13m}}]\nbake: 1h\n").unwrap();
    member.run_ok(&format!("config set shop/plan --file {}", file.display()));
    member.run_ok("change create new --set shop/limits@environment/prod#/rate=13");
    member.run_ok("rollout start new --plan shop/plan");
    let shown: serde_json::Value =
        serde_json::from_str(&member.run_ok("rollout show new -o json")).unwrap();
    assert_eq!(shown["steps"][0]["percent"], 7.0, "{shown}");
    assert_eq!(shown["steps"][0]["hold_seconds"], 13 * 60, "{shown}");
}

#[test]
fn a_failed_reload_is_repeated() {
    let member = shop();
    let at = |name: &str| member.dir.path().join(name);
    let (plan, ready, reloaded) = (at("agent.toml"), at("ready"), at("told"));
    fs::write(
        &plan,
        format!(
            "environment = \"prod\"\n[[file]]\nto = {:?}\ndocument = \"shop/limits\"\n\
             reload = [\"sh\", \"-c\", \"test -e {} && touch {}\"]\n",
            at("limits.yaml"),
            ready.display(),
            reloaded.display(),
        ),
    )
    .unwrap();
    let start = || {
        let mut command = member.command();
        command.args(["agent", "--config"]).arg(&plan);
        let mut agent = Running(command.stderr(Stdio::piped()).spawn().unwrap());
        let mut log_lines = BufReader::new(agent.0.stderr.take().unwrap()).lines();
        let failed = log_lines.find(|line| line.as_ref().unwrap().contains("written, but"));
        assert!(failed.unwrap().unwrap().contains("exited with code 1"));
        // The agent needs a reader for its log.
        (agent, log_lines)
    };
    // The next agent finds the new content, and the program still has the old one.
    drop(start());
    let _agent = start();
    let shown = member.run_ok("instances list shop");
    assert!(!shown.contains("current"), "{shown}");
    fs::write(&ready, "").unwrap();
    wait_until("the reload command is repeated", || reloaded.exists());
    wait_until("the instance uses the content", || {
        member.run_ok("instances list shop").contains("current")
    });
}

#[test]
fn a_token_is_replaced_without_a_restart() {
    let member = shop();
    let at = |name: &str| member.dir.path().join(name);
    let (plan, file, token) = (at("agent.toml"), at("limits.yaml"), at("token"));
    let document = "document = \"shop/limits\"\n";
    fs::write(&plan, format!("environment = \"prod\"\n[[file]]\nto = {file:?}\n{document}"))
        .unwrap();
    fs::write(at("password"), "a long password for root").unwrap();
    let login = format!("--user root --password-file {}", at("password").display());
    member.run_ok(&format!("auth enable --password-file {}", at("password").display()));
    let issue = |name: &str| {
        let path = "--config --path environment/prod/shop";
        let issue = format!("access token issue {name} --role meridian:reader {path} --ttl 1h");
        let issued = member.run_ok(&format!("{issue} -o json {login}"));
        let issued: serde_json::Value = serde_json::from_str(&issued).unwrap();
        fs::write(&token, issued["secret"].as_str().unwrap()).unwrap();
        issued["id"].as_str().unwrap().to_owned()
    };
    let first = issue("first");
    let mut command = member.command();
    command.args(["agent", "--config"]).arg(&plan).env("MERIDIAN_TOKEN_FILE", &token);
    let mut agent = Running(command.stderr(Stdio::piped()).spawn().unwrap());
    let mut log_lines = BufReader::new(agent.0.stderr.take().unwrap()).lines();
    let mut logged = |text: &str| log_lines.any(|line| line.unwrap().contains(text));
    assert!(logged("written"));
    member.run_ok(&format!("access token revoke {first} {login}"));
    assert!(logged("the last values stay in use"), "the reason is missing");
    member.run_ok(&format!("config set shop/limits /rate 7 --env prod {login}"));
    issue("second");
    wait_until("the agent uses the new token", || {
        fs::read_to_string(&file).unwrap().contains("rate: 7")
    });
}

/// Decrypts the files in a cache folder with the key beside it.
fn cached_documents(folder: &Path) -> Vec<String> {
    let key = fs::read(folder.with_extension("key")).unwrap_or_default();
    let Ok(key) = UnboundKey::new(&AES_256_GCM, &key) else {
        return vec![];
    };
    let key = LessSafeKey::new(key);
    let files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    // A file with the extension `new` has not replaced the old one yet.
    let files = files.filter(|path| path.extension().is_some_and(|extension| extension == "last"));
    let decrypt = |path: PathBuf| {
        let bytes = fs::read(&path).unwrap_or_default();
        assert!(!bytes.windows(4).any(|part| part == b"pool"), "plain text");
        let (nonce, sealed) = bytes.get(10..)?.split_first_chunk()?;
        let name = path.file_name()?.as_encoded_bytes();
        let (nonce, mut sealed) = (Nonce::assume_unique_for_key(*nonce), sealed.to_vec());
        let content = key.open_in_place(nonce, Aad::from(name), &mut sealed).ok()?;
        Some(String::from_utf8_lossy(content).into_owned())
    };
    files.filter_map(decrypt).collect()
}
