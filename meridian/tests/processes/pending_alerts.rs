//! Time in which no member runs does not count towards the `for` of an alert.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener};
use std::time::{Duration, Instant};

use crate::live::member::{Member, wait_until};

const RULES: &str = "groups: [{name: g, interval: 1s, rules: [{alert: Slow, expr: up, for: 8s}]}]";
const FOR: Duration = Duration::from_secs(8);
const ANSWER: &str = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"1"]}}"#;

/// A server for which every condition is true.
fn start_metrics() -> String {
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in socket.incoming().map_while(Result::ok) {
            // The member may have been killed.
            let _ = stream.read_exact(&mut [0]);
            let _ = write!(stream, "HTTP/1.1 200 OK\r\n\r\n{ANSWER}");
            let _ = stream.shutdown(Shutdown::Write);
            let _ = stream.read_to_end(&mut vec![]);
        }
    });
    url
}

#[test]
fn a_pending_alert_waits_again_after_an_outage() {
    let dir = tempfile::tempdir().unwrap();
    let [settings, rules] =
        ["node.toml", "rules.yaml"].map(|name| dir.path().join(name).display().to_string());
    let endpoint = format!("name = 'prometheus'\nkind = 'prometheus'\nurl = '{}'", start_metrics());
    std::fs::write(&settings, format!("[[endpoints]]\n{endpoint}")).unwrap();
    std::fs::write(&rules, RULES).unwrap();
    let mut member = Member::start_with(&["--config", &settings]);
    wait_until("the application exists", || member.run("app create shop").0);
    member.run_ok(&format!("config set shop/alert-thresholds --file {rules}"));

    let has = |member: &Member, state: &str| {
        member.run("alert list").1.lines().any(|line| line.contains("Slow") && line.contains(state))
    };
    wait_until("the alert is pending", || has(&member, "pending"));
    member.kill();
    std::thread::sleep(FOR);

    let restarted = Instant::now();
    member.spawn();
    wait_until("the alert fires", || has(&member, "firing"));
    assert!(restarted.elapsed() >= FOR);
}
