//! A rotation of PostgreSQL roles takes away no login that is in use, and every other one.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::json;

use super::database::{Database, SECRET};
use crate::live::member::wait_until;

/// One server for all parts, because starting it takes seconds.
#[test]
#[ignore = "with tools: PostgreSQL"]
fn a_rotation_follows_the_roles_of_current_values() {
    let database = Database::start();
    nothing_in_use_is_taken_over(&database);
    an_edit_does_not_save_the_old_password(&database);
    a_copy_holds_up_the_revocation(&database);
    an_instance_holds_up_only_a_routine_revocation(&database);
    assert!(database.works(&database.owner));
}

fn refusal(database: &Database, line: &str) -> String {
    let (succeeded, output) = database.member.run(line);
    assert!(!succeeded, "{line}: {output}");
    output
}

/// Rotates. Returns the value before and after that.
fn rotate(database: &Database) -> (String, String) {
    let before = database.value(SECRET);
    database.member.run_ok(&format!("rotation run {SECRET} --wait 1m"));
    let after = database.value(SECRET);
    assert!(after != before && database.works(&after) && database.works(&before));
    (before, after)
}

fn nothing_in_use_is_taken_over(database: &Database) {
    let Database { member, server, .. } = database;
    let set = |secret: &str| format!("rotation set {secret} --target orders");
    assert!(refusal(database, &set("shop/db")).contains("add --env prod"));

    server.sql("ALTER ROLE orders_a LOGIN PASSWORD 'second'");
    let in_use = server.url("orders_a", "second");
    assert!(refusal(database, &set(SECRET)).contains("--take-over"));

    // No confirmation covers a role that a current value has, also an inherited one.
    assert!(database.put(SECRET, &in_use));
    for secret in ["shop/db@prod-eu", "shop/db@staging", "shop/other"] {
        let refusal = refusal(database, &format!("{} --take-over", set(secret)));
        assert!(refusal.contains("shop/db@prod logs in with the role orders_a"), "{refusal}");
    }
    assert!(database.works(&in_use));

    member.run_ok(&format!("secret rollback {SECRET}"));
    member.run_ok(&format!("{} --take-over", set(SECRET)));
    let (_, first) = rotate(database);
    assert!(first.contains("//orders_a:") && first.ends_with("?connect_timeout=30"));
    assert!(!database.works(&in_use));
    database.set_grace("0s");
    database.wait_until_idle();
}

fn an_edit_does_not_save_the_old_password(database: &Database) {
    database.set_grace("1h");
    let (old, new) = rotate(database);
    assert!(database.put(SECRET, &format!("{new}&application_name=shop")));
    database.set_grace("0s");
    database.wait_until_idle();
    assert!(!database.works(&old) && database.works(&database.value(SECRET)));

    // Version 3 is the old value, and version 4 the new one before its edit.
    let refusal = refusal(database, &format!("secret rollback {SECRET} 3"));
    assert!(refusal.contains("does not accept it any more"), "{refusal}");
    for secret in [SECRET, "shop/reports@staging"] {
        let edited = format!("{old}&application_name=reports");
        let refusal = database.member.run_with_input(&format!("secret put {secret}"), &edited).1;
        assert!(refusal.contains("does not accept it any more"), "{refusal}");
    }
    database.member.run_ok(&format!("secret rollback {SECRET} 4"));
    assert_eq!(database.value(SECRET), new);
}

fn a_copy_holds_up_the_revocation(database: &Database) {
    database.set_grace("1h");
    let (old, _) = rotate(database);
    assert!(database.put("shop/reports@staging", &old));
    database.set_grace("0s");
    database.wait_for_problem("shop/reports@staging logs in with the role orders_b");
    assert!(database.works(&old));

    // Without the password, a value protects nothing.
    assert!(database.put("shop/reports@staging", &database.server.url("orders_b", "guessed")));
    database.wait_until_idle();
    assert!(!database.works(&old));
    let refusal = refusal(database, "secret rollback shop/reports@staging");
    assert!(refusal.contains("does not accept it any more"), "{refusal}");
}

/// Reports like an agent whose command for a reload has failed, or like one that ends.
fn report(database: &Database, has_failed: bool) {
    let failed =
        json!({"document": "pool", "target": {"environment": "prod-eu"}, "status": "failed"});
    let body = json!({"documents": Vec::from_iter(has_failed.then_some(failed))}).to_string();
    let authority = database.member.client.strip_prefix("http://").unwrap();
    let mut stream = TcpStream::connect(authority).unwrap();
    let request = format!(
        "PUT /v1/applications/shop/instances/web-1 HTTP/1.1\r\nHost: {authority}\r\n\
         Connection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

fn an_instance_holds_up_only_a_routine_revocation(database: &Database) {
    let member = &database.member;
    member.set("shop/pool", "prod", r#"{"url": "${secret:shop/db}"}"#);
    report(database, true);
    database.set_grace("1s");
    let (old, leaked) = rotate(database);
    database.wait_for_problem("1 instance without the new one (shop/web-1)");
    assert!(database.works(&old));

    let answer = member.run_ok(&format!("rotation run {SECRET} --end-connections=1s --wait 1m"));
    assert!(answer.contains("never changes the login of the target's `owner`"), "{answer}");
    assert!(!database.works(&old) && !database.works(&leaked));

    // The next deployment replaces the instance.
    let (old, _) = rotate(database);
    database.wait_for_problem("shop/web-1");
    report(database, false);
    wait_until("the old password ends", || {
        member.run(&format!("rotation resolve {SECRET}"));
        !database.works(&old)
    });
}
