//! Rotation of a credential while the member is killed at every step, or restored.

mod database;
mod instances;
mod roles;
mod sequences;

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::live::member::{Member, TIMEOUT, wait_until};

/// A service that accepts credentials, and can become silent after a step.
struct Service {
    url: String,
    state: Arc<Mutex<State>>,
    silent: Receiver<()>,
}

#[derive(Default)]
struct State {
    accepted: BTreeSet<String>,
    /// The step after which the service does not answer any more.
    silent_after: Option<&'static str>,
    last_step: String,
}

impl Service {
    fn start() -> Self {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/credentials", socket.local_addr().unwrap());
        let (became_silent, silent) = sync_channel(16);
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            // The member waits for an answer as long as its connection is open.
            let mut unanswered = vec![];
            for stream in socket.incoming().map_while(Result::ok) {
                unanswered.extend(answer(stream, &shared, &became_silent));
            }
        });
        Self { url, state, silent }
    }

    fn accepts(&self, value: &str) -> bool {
        self.state.lock().unwrap().accepted.contains(value)
    }

    fn be_silent_after(&self, step: Option<&'static str>) {
        self.state.lock().unwrap().silent_after = step;
    }
}

/// Executes a step. Returns the connection if there is no answer.
fn answer(
    mut stream: TcpStream,
    state: &Mutex<State>,
    became_silent: &SyncSender<()>,
) -> Option<TcpStream> {
    let request = read_request(&mut stream)?;
    let mut state = state.lock().unwrap();
    let step = request["step"].as_str().unwrap();
    let value = || request["value"].as_str().unwrap().to_owned();
    let mut status = "204 No Content";
    match step {
        "set" => {
            state.accepted.insert(value());
        }
        "retire" => {
            state.accepted.remove(&value());
        }
        "test" if !state.accepted.contains(&value()) => status = "409 Conflict",
        _ => {}
    }
    // The current value is tested before a new one is set, too.
    let is_of_new_value = step != "test" || state.last_step == "set";
    step.clone_into(&mut state.last_step);
    if state.silent_after == Some(step) && is_of_new_value {
        became_silent.send(()).unwrap();
        return Some(stream);
    }
    let response = format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n");
    // The member may have been killed.
    let _ = stream.write_all(response.as_bytes());
    None
}

fn read_request(stream: &mut TcpStream) -> Option<Value> {
    let mut read = vec![];
    let mut chunk = [0; 4096];
    loop {
        let length = stream.read(&mut chunk).ok().filter(|length| *length > 0)?;
        read.extend_from_slice(&chunk[..length]);
        let text = String::from_utf8_lossy(&read);
        // The body is complete when it is valid JSON.
        if let Some((_, body)) = text.split_once("\r\n\r\n")
            && let Ok(request) = serde_json::from_str(body)
        {
            return Some(request);
        }
    }
}

fn current(member: &Member) -> String {
    let mut value = String::new();
    wait_until("the secret can be read", || {
        let (succeeded, output) = member.run("secret get shop/token");
        output.trim().clone_into(&mut value);
        succeeded
    });
    value
}

fn member_with_target(service: &Service) -> Member {
    let mut member = Member::start_with(&["--encryption"]);
    member.kill();
    let path = |name: &str| member.dir.path().join(name);
    let (config, key) = (path("meridian.toml"), path("webhook-secret"));
    std::fs::write(&key, "shared with the service").unwrap();
    std::fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    let target = format!(
        "[[rotation.targets]]\nname = \"billing\"\nwebhook = {{ url = \"{}\", secret-file = '{}' }}\n",
        service.url,
        key.display()
    );
    std::fs::write(&config, target).unwrap();
    member.flags.push("--config".into());
    member.flags.push(config.display().to_string());
    member.spawn();
    member
}

#[test]
fn a_restored_value_that_was_revoked_is_reported_and_not_set_again() {
    let service = Service::start();
    let mut member = member_with_target(&service);
    wait_until("the rotation is accepted", || {
        member.run("rotation set shop/token --target billing").0
    });
    let leaked = current(&member);
    let backup = member.dir.path().join("backup").display().to_string();
    member.run_ok(&format!("snapshot save {backup}"));
    for _ in 0..2 {
        member.run_ok("rotation run shop/token --end-grace --wait 1m");
    }
    assert!(!service.accepts(&leaked));

    // The backup is from the grace period, in which a value that the target has lost is usually set again.
    member.restore_backup(&backup);
    wait_until("the report", || {
        member.run("status --cluster").1.contains("refuses the restored value")
    });
    member.run_ok("rotation run shop/token --end-grace --wait 1m");
    assert!(!service.accepts(&leaked) && service.accepts(&current(&member)));

    // The settings of a new host lack the target.
    member.kill();
    member.flags.truncate(1);
    member.spawn();
    wait_until("the report", || member.run("status --cluster").1.contains("billing"));
}

#[test]
fn a_killed_member_leaves_a_valid_credential_at_every_step() {
    let service = Service::start();
    let mut member = member_with_target(&service);
    let rotations = |member: &Member| {
        let shown = member.run("rotation show shop/token -o json").1;
        let shown: Value = serde_json::from_str(&shown).unwrap_or_default();
        shown["rotations"].as_u64()
    };
    wait_until("the rotation is accepted", || {
        member.run("rotation set shop/token --target billing --grace 1s").0
    });
    wait_until("the first value is current", || rotations(&member) == Some(1));
    let first = current(&member);
    assert!(service.accepts(&first));

    service.be_silent_after(Some("prepare"));
    member.run_ok("rotation run shop/token --end-grace");
    for next in [Some("set"), Some("test"), Some("retire"), None] {
        // The service has executed the step, but the member does not know it.
        service.silent.recv_timeout(TIMEOUT).unwrap();
        member.kill();
        service.be_silent_after(next);
        member.spawn();
        assert!(service.accepts(&current(&member)), "before {next:?}");
    }
    wait_until("the first value is retired", || {
        rotations(&member) == Some(2) && !service.accepts(&first)
    });
    let second = current(&member);
    assert!(second != first && service.accepts(&second));
}

#[test]
fn secret_rotate_runs_the_rotation_and_replaces_no_url() {
    let service = Service::start();
    let member = member_with_target(&service);
    let url = "postgresql://shop:first@db/orders";
    wait_until("the secret is stored", || member.run_with_input("secret put shop/db", url).0);
    assert!(member.run("secret rotate shop/db").1.contains("is a URL"));
    assert_eq!(member.run_ok("secret get shop/db"), url);

    service.state.lock().unwrap().accepted.insert("first".into());
    assert!(member.run_with_input("secret put shop/token", "first").0);
    member.run_ok("rotation set shop/token --target billing");
    assert!(member.run("secret rotate shop/token --length 64").1.contains("leave out the length"));
    let rotated: Value =
        serde_json::from_str(&member.run_ok("secret rotate shop/token -o json")).unwrap();
    assert_eq!(rotated["version"], 2);
    let second = current(&member);
    assert!(second != "first" && service.accepts(&second));

    // After a rollback, the grace period ends the new credential, which then cannot come back.
    member.run_ok("secret rollback shop/token");
    member.run_ok("rotation set shop/token --target billing --grace 0s");
    wait_until("the new credential is retired", || !service.accepts(&second));
    assert!(member.run("secret rollback shop/token 2").1.contains("does not accept it any more"));
    let refusal = member.run_with_input("secret put shop/token", &second).1;
    assert!(refusal.contains("does not accept it any more"), "{refusal}");
    assert!(current(&member) == "first" && service.accepts("first"));
}

#[test]
fn an_environment_that_inherits_a_secret_gets_its_own_first_value() {
    let member = Member::start_with(&["--encryption"]);
    member.run_ok("env create prod");
    let values = ["shop/key", "shop/key@prod"].map(|secret| {
        wait_until("the rotation is accepted", || member.run(&format!("rotation set {secret}")).0);
        wait_until("the first value is current", || {
            member.run(&format!("rotation show {secret}")).1.contains("Rotated")
        });
        member.run_ok(&format!("secret get {secret}"))
    });
    assert_ne!(values[0], values[1]);
}
