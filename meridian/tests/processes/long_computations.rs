//! Plans neither exhaust the memory of a member nor outlive their callers.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::live::member::{Member, wait_until};

/// Sends a change over HTTP/1.1, and returns the open connection.
fn send(member: &Member, edits: &[Value]) -> TcpStream {
    let authority = member.client.trim_start_matches("http://");
    let body = json!({"edits": edits}).to_string();
    let mut stream = TcpStream::connect(authority).unwrap();
    let head = format!(
        "POST /v1/changes HTTP/1.1\r\nHost: {authority}\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all((head + &body).as_bytes()).unwrap();
    stream
}

fn commit(member: &Member, edits: &[Value]) {
    let mut response = String::new();
    send(member, edits).read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 20"), "{response}");
}

fn content(application: &str, document: &Value) -> Value {
    let layer = json!({"application": application, "document": "shared"});
    json!({"set_content": {"layer": layer, "document": document}})
}

fn create(member: &Member, applications: usize, environments: usize) {
    let each = |kind: &'static str, count| {
        (0..count).map(move |n| json!({kind: {"name": format!("n{n}"), "state": {}}}))
    };
    let edits = each("set_application", applications).chain(each("set_environment", environments));
    commit(member, &edits.collect::<Vec<_>>());
}

#[test]
fn a_plan_ends_when_its_caller_leaves() {
    let member = Member::start();
    create(&member, 100, 40);
    // For all 4,100 documents, it needs many minutes.
    let rule = json!({"rule": "self.l.all(a, self.l.all(b, a + b >= 0))", "message": "sums"});
    let (schema, file) = (member.dir.path().join("s.json"), member.dir.path().join("d.json"));
    std::fs::write(&schema, json!({"x-meridian-rules": [rule]}).to_string()).unwrap();
    member.run_ok(&format!("schema put costly --file {}", schema.display()));
    member.run_ok("schema bind costly */shared");
    let document = json!({"l": (0..100).collect::<Vec<_>>()});
    std::fs::write(&file, document.to_string()).unwrap();
    let is_planning = || member.threads().iter().any(|name| name == "plan");

    let connection = send(&member, &[content("", &document)]);
    wait_until("the plan over HTTP/1.1 begins", is_planning);
    drop(connection);
    wait_until("it ends with its connection", || !is_planning());

    let mut command = member.command();
    command.args(["config", "set", "*/shared", "--timeout", "10m", "--file"]).arg(&file);
    let mut caller = command.stdout(Stdio::null()).spawn().unwrap();
    wait_until("the plan over gRPC begins", is_planning);
    caller.kill().unwrap();
    caller.wait().unwrap();
    wait_until("it ends with its caller", || !is_planning());
    assert!(!member.run("config get n0/shared").0);
}

#[test]
#[ignore = "needs two minutes; .ci/release runs it"]
fn a_member_with_little_memory_refuses_plans_instead_of_ending() {
    let mut member = Member::start();
    member.kill();
    member.limit("-d 1048576");
    member.spawn();
    create(&member, 100, 0);
    let members = (0..10_000).map(|n| (format!("k{n}"), json!(n)));
    commit(&member, &[content("", &Value::Object(members.collect()))]);
    // Each application has another document, so a plan needs about 100 MB.
    let own: Vec<_> = (0..100).map(|n| content(&format!("n{n}"), &json!({"own": n}))).collect();
    commit(&member, &own);
    let plan = || member.run("config set */shared /k1 0 --dry-run --timeout 2m");
    std::thread::scope(|scope| {
        let plans: Vec<_> = (0..32).map(|_| scope.spawn(plan)).collect();
        member.run_ok("config set n0/other /a 1");
        let outcomes: Vec<_> = plans.into_iter().map(|plan| plan.join().unwrap()).collect();
        assert!(outcomes.iter().any(|(is_done, _)| *is_done), "{outcomes:?}");
        for (is_done, output) in outcomes {
            assert!(is_done || output.contains("too many requests"), "{output}");
        }
    });
    // Its response would have a million differences.
    let (is_done, output) = member.run("config unset */shared --dry-run --timeout 2m");
    assert!(!is_done && output.contains("256 MiB of memory"), "{output}");
    assert!(plan().0);
}
