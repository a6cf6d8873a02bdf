//! The commands that `meridian dev` suggests work as they are printed, and its cluster survives their faults.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use test_support::launcher::{PATIENCE, Process, output_of, within};

/// The output of the suggested commands and of further ones. `None` if the ports were taken in between.
fn try_suggestions(options: &[&str], further: &[&str]) -> Option<String> {
    let program = test_support::program();
    let port = test_support::ports::consecutive(2);
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut member = Command::new(program)
        .args(["dev", "--port", &port.to_string()])
        .args(options)
        .envs([crate::SMALL_LOG])
        .stdout(Stdio::piped())
        .stderr(log.reopen().unwrap())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(member.stdout.take().unwrap()).lines().map(Result::unwrap);
    let ready = lines.by_ref().find(|line| line.contains("is ready"));
    let suggested = lines.by_ref().skip_while(|line| !line.starts_with("Try")).skip(2);
    let mut script: Vec<String> = suggested.take_while(|line| !line.is_empty()).collect();
    let output = (!script.is_empty()).then(|| {
        script.extend(further.iter().map(|line| format!("'{program}' {line}")));
        Command::new("sh").args(["-ec", &script.join("\n")]).output()
    });
    let id = rustix::process::Pid::from_child(&member);
    let _ = rustix::process::kill_process(id, rustix::process::Signal::TERM);
    member.wait().unwrap();
    let output = output?.unwrap();
    assert!(output.status.success(), "{output:?}");
    let log = std::fs::read_to_string(log.path()).unwrap();
    assert!(!log.contains("break-glass"), "{log}");
    let is_optimized = env!("MERIDIAN_OPT_LEVEL") != "0";
    assert_eq!(ready?.contains("cargo run --release"), !is_optimized);
    String::from_utf8(output.stdout).ok()
}

fn suggestions(options: &[&str], further: &[&str]) -> String {
    (0..5).find_map(|_| try_suggestions(options, further)).unwrap()
}

#[test]
fn the_first_steps_store_a_value_a_secret_and_a_flag() {
    let output = suggestions(&[], &["secret get shop/db", "flag list"]);
    for part in ["max_items: 50", "s3cret", "on for 25 %"] {
        assert!(output.contains(part), "{part}: {output}");
    }
}

#[test]
fn the_demo_has_something_for_every_main_screen() {
    let lists = ["change list", "alert list", "incident list", "freeze list"];
    let output = suggestions(&["--demo"], &lists);
    for part in [
        "EUR",
        "provider-key",
        "disabled",
        "basket-for-half",
        "RefundsFail",
        "Refunds fail",
        "stocktaking",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
}

#[test]
fn the_programs_of_the_demo_evaluate_its_flags() {
    let output = suggestions(&["--demo"], &["flag usage shop --env prod -o simple"]);
    let (_, usage) = output.rsplit_once("winter-sale").unwrap();
    assert!(usage.contains("new-basket") && !usage.contains("never"), "{usage}");

    let output = suggestions(&["--demo"], &["flag usage shop 2>&1"]);
    assert!(output.contains("--env NAME shows the others"), "{output}");
}

/// `meridian dev` with all its files in one folder. It gets SIGKILL when dropped.
struct Dev<'a> {
    process: Process,
    folder: &'a Path,
    port: u16,
}

impl<'a> Dev<'a> {
    fn start(folder: &'a Path, options: &str) -> Self {
        let port = test_support::ports::consecutive(40);
        let mut command = Self::command(folder, &format!("dev --port {port} {options}"));
        let mut process = Process::new(folder.join("output"));
        process.spawn(command.envs([crate::SMALL_LOG])).unwrap();
        process.wait_for_log("Ctrl-C");
        Self { process, folder, port }
    }

    fn command(folder: &Path, line: &str) -> Command {
        let mut command = Command::new(test_support::program());
        command.current_dir(folder).env("TMPDIR", folder).env("XDG_STATE_HOME", folder);
        command.args(line.split_whitespace());
        command
    }

    /// Runs a command with the member of this number as its endpoint.
    fn run(&self, member: u16, line: &str) -> Result<String, String> {
        let endpoint = format!("127.0.0.1:{}", self.port + 10 * (member - 1));
        output_of(Self::command(self.folder, line).env("MERIDIAN_ENDPOINTS", endpoint))
    }

    /// Runs `meridian dev`, and returns the number of the leader that it names.
    fn inject(&self, line: &str) -> u16 {
        let answer = self.run(1, &format!("dev {line}")).unwrap();
        answer.split_once("the leader is m").expect(&answer).1[..1].parse().unwrap()
    }

    fn refuses(&self, line: &str, reason: &str) {
        let error = self.run(1, &format!("dev {line}")).unwrap_err();
        assert!(error.contains(reason), "{line}: {error}");
    }
}

/// The number of processes whose command line names the folder.
fn processes_in(folder: &Path) -> usize {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let lines =
        processes.filter_map(|process| fs::read_to_string(process.path().join("cmdline")).ok());
    lines.filter(|line| line.contains(folder.to_str().unwrap())).count()
}

#[test]
fn the_global_cluster_survives_faults_ends_with_dev_and_returns_from_a_snapshot() {
    const GET: &str = "--tenant acme kv get limits/rps --print-value-only";
    let put = |value| format!("--tenant acme kv put limits/rps {value}");
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut dev = Dev::start(folder, "--global");
    dev.refuses("kill m9", "the members are m1, m2, m3, m4");
    dev.refuses("cut mars", "the regions are eu-west");
    dev.refuses("start", "every member runs already");
    dev.refuses("heal", "no region is cut off");

    // The region of the leader neither receives nor sends.
    let old = dev.inject("cut us-east");
    dev.refuses("cut us-east", "cut off already");
    let new =
        dev.inject(&format!("cut {}", ["eu-west", "eu-central", "eu-north"][usize::from(old) - 1]));
    assert_ne!(new, old);
    dev.run(new, &put(200)).unwrap();
    dev.run(old, "--timeout 1s kv put lost write").unwrap_err();
    for member in [old, 4] {
        assert_eq!(dev.run(member, &format!("{GET} --serializable")).unwrap(), "100\n");
    }
    dev.inject("heal");
    dev.process.wait_for_log("watcher in us-east: acme: limits/rps = 200");

    let new = dev.inject("kill leader");
    assert_eq!(processes_in(folder), 3);
    dev.run(new, &put(300)).unwrap();
    dev.process.wait_for_log("watcher in us-east: acme: limits/rps = 300");
    dev.inject("start");
    for member in 1..=4 {
        assert_eq!(dev.run(member, GET).unwrap(), "300\n");
    }

    // Another user could have put a socket into a folder that is not private.
    let sockets = folder.join(format!("meridian-dev-{}", rustix::process::geteuid().as_raw()));
    fs::set_permissions(&sockets, fs::Permissions::from_mode(0o777)).unwrap();
    dev.refuses("kill leader", "not a private folder");

    dev.run(new, "snapshot save saved").unwrap();
    assert_eq!(processes_in(folder), 4);
    drop(dev);
    within(PATIENCE, "the members end", || (processes_in(folder) == 0).then_some(()));

    let dev = Dev::start(folder, "--snapshot saved");
    assert_eq!(dev.run(1, GET).unwrap(), "300\n");
    assert!(
        dev.run(1, "secret get shop/db --env prod").unwrap().contains("example-for-production")
    );
}
