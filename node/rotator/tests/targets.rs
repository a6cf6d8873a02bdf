//! Rotators with a real PostgreSQL server, and with an HTTP service.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod forms;
mod managed;
mod pooler;
mod roles;
mod switch;

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use meridian_domain::rotation::{Cause, Rotator as Policy};
use meridian_notifier::targets::{Kind, PostgreSql, Target, ValueFormat, Webhook};
use meridian_rotator::{Accounts, Call, Rotator};
use test_support::postgres::{self, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use self::pooler::Pooler;

fn call(fence: u64) -> Call {
    let (tenant, secret) = ("shop".into(), "orders/db".into());
    Call { tenant, secret, fence, ends_connections: false, takes_over: true }
}

fn postgresql(server: &Server, roles: &[&str]) -> PostgreSql {
    PostgreSql {
        address: format!("localhost:{}", server.port),
        password_file: server.file("password"),
        account_role: "app".into(),
        ca_file: server.file("cert.pem"),
        ..settings(roles)
    }
}

/// The defaults, with an address that tests replace before they connect.
fn settings(roles: &[&str]) -> PostgreSql {
    let required =
        "address = 'localhost:1'\ndatabase = 'postgres'\nuser = 'meridian'\npassword-file = 'p'";
    toml::from_str(&format!("{required}\nroles = {roles:?}")).unwrap()
}

fn rotator(kind: Kind) -> Rotator {
    let policy = match kind {
        Kind::Postgresql(_) => Policy::PostgreSql { target: "t".into() },
        _ => Policy::Webhook { target: "t".into() },
    };
    let target = Target { name: "t".into(), tenant: "shop".into(), kind };
    Rotator::new(&policy, "shop", &[target]).unwrap()
}

fn text(value: &[u8]) -> &str {
    std::str::from_utf8(value).unwrap()
}

/// One server for all parts, because starting it takes seconds.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: PostgreSQL and PgBouncer"]
async fn passwords_of_postgresql_roles_are_rotated() {
    let server = Server::start();
    server.sql("CREATE ROLE a LOGIN; CREATE ROLE b LOGIN; COMMENT ON ROLE a IS 'orders'");
    two_roles_alternate(&server).await;
    one_role_gets_another_password(&server).await;
    Box::pin(problems_are_classified(&server)).await;
    accounts_end_with_their_sessions(&server).await;
    Box::pin(forms::only_user_and_password_change(&server)).await;
    Box::pin(roles::a_role_that_may_be_in_use_is_left_alone(&server)).await;
    Box::pin(switch::a_role_with_less_access_is_refused(&server)).await;
    Box::pin(switch::a_pooler_that_the_value_names_is_tried(&server)).await;
    Box::pin(managed::a_leaked_value_may_name_an_earlier_address(&server)).await;
    Box::pin(managed::ending_connections_needs_a_privilege(&server)).await;
    Box::pin(managed::plain_passwords_meet_the_rules_of_a_server(&server)).await;
    for mode in ["session", "transaction"] {
        passwords_are_rotated_through_a_pooler(&server, mode).await;
    }
    Box::pin(switch::clients_of_a_pooler_must_reconnect_in_the_grace_period(&server)).await;
    Box::pin(managed::certificates_have_settings(&server)).await;
}

async fn passwords_are_rotated_through_a_pooler(server: &Server, mode: &str) {
    let pooler = Pooler::start(server, mode);
    server.sql("ALTER ROLE a PASSWORD NULL; ALTER ROLE b PASSWORD NULL");
    let mut settings = postgresql(server, &["a", "b"]);
    settings.address = format!("127.0.0.1:{}", pooler.port);
    settings.tls = false;
    let target = rotator(Kind::Postgresql(settings.clone()));
    let mut current = None;
    for run in 1_000..1_003 {
        let new = target.prepare(&call(run), current.as_deref().map(Vec::as_slice)).await;
        let new = new.unwrap();
        assert_eq!(new.is_current_valid, current.is_some());
        assert!(!target.test(&call(run), &new.value).await.unwrap());
        target.set(&call(run), &new.value).await.unwrap();
        assert!(target.test(&call(run), &new.value).await.unwrap());
        current = Some(new.value);
    }
    // The next client of the pooler gets a session without our limits.
    let url =
        format!("postgresql://owner:{}@127.0.0.1:{}/postgres", postgres::PASSWORD, pooler.port);
    assert_eq!(server.run(&url, "SHOW statement_timeout"), "0");
    settings.database = "missing".into();
    let failure = rotator(Kind::Postgresql(settings)).prepare(&call(1), None).await;
    assert_eq!(failure.err().unwrap().cause, Cause::NotPermitted);
    server.sql("COMMENT ON ROLE a IS NULL; COMMENT ON ROLE b IS NULL");
}

async fn two_roles_alternate(server: &Server) {
    let target = rotator(Kind::Postgresql(postgresql(server, &["a", "b"])));
    let first = target.prepare(&call(10), None).await.unwrap();
    assert!(!first.is_current_valid && text(&first.value).starts_with("postgresql://a:"));
    assert!(!target.test(&call(10), &first.value).await.unwrap());
    target.set(&call(10), &first.value).await.unwrap();
    assert!(target.test(&call(10), &first.value).await.unwrap());
    assert!(server.accepts(text(&first.value)));

    let second = target.prepare(&call(20), Some(&first.value)).await.unwrap();
    assert!(second.is_current_valid && text(&second.value).starts_with("postgresql://b:"));
    target.set(&call(20), &second.value).await.unwrap();
    assert!(server.accepts(text(&first.value)) && server.accepts(text(&second.value)));
    target.retire(&call(20), &[], &second.value).await.unwrap();
    assert!(!server.accepts(text(&first.value)) && server.accepts(text(&second.value)));

    // A call of a former leader arrives late.
    let late = target.set(&call(10), &first.value).await.unwrap_err();
    assert_eq!(late.cause, Cause::Refused, "{late}");
    assert!(!server.accepts(text(&first.value)));
    let comment = "SELECT shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = 'a'";
    assert_eq!(server.sql(comment), "orders [meridian rotation 20]");
    assert!(
        server
            .sql("SELECT rolpassword FROM pg_authid WHERE rolname = 'b'")
            .starts_with("SCRAM-SHA-256$")
    );
}

async fn one_role_gets_another_password(server: &Server) {
    server.sql("CREATE ROLE \"c\"\"d\" LOGIN PASSWORD 'first'");
    let mut settings = postgresql(server, &["c\"d"]);
    settings.value = ValueFormat::Password;
    let target = rotator(Kind::Postgresql(settings));
    let new = target.prepare(&call(1), Some(b"first")).await.unwrap();
    assert!(new.is_current_valid);
    target.set(&call(1), &new.value).await.unwrap();
    assert!(target.test(&call(1), &new.value).await.unwrap());
    assert!(!target.test(&call(1), b"first").await.unwrap());
    // The same role has no previous credential that could be retired.
    target.retire(&call(1), &[b"first"], &new.value).await.unwrap();
    assert!(target.test(&call(1), &new.value).await.unwrap());
}

async fn accounts_end_with_their_sessions(server: &Server) {
    server
        .sql("CREATE ROLE app LOGIN; GRANT app TO meridian; GRANT CREATE ON SCHEMA public TO app");
    let target = Target {
        name: "t".into(),
        tenant: "shop".into(),
        kind: Kind::Postgresql(postgresql(server, &[])),
    };
    assert!(Accounts::new("t", "other", std::slice::from_ref(&target)).is_err());
    let accounts = Accounts::new("t", "shop", &[target]).unwrap();
    let in_an_hour = SystemTime::now() + Duration::from_hours(1);
    let value = accounts.create("meridian_x", in_an_hour).await.unwrap();
    let url = text(&value).to_owned();
    server.run(&url, "CREATE TABLE kept AS SELECT 7 AS number");
    assert_eq!(server.sql("SET ROLE app; TABLE kept"), "SET\n7");
    server.run(&url, "SET ROLE NONE; CREATE TABLE own ()");
    let until = "SELECT rolvaliduntil > now() FROM pg_roles WHERE rolname = 'meridian_x'";
    assert_eq!(server.sql(until), "t");

    // An account can give the owner a password, so only NOLOGIN keeps that login closed.
    for (closed, is_open) in [("PASSWORD NULL", true), ("NOLOGIN PASSWORD NULL", false)] {
        server.sql(&format!("ALTER ROLE app {closed}"));
        server.run(&url, "ALTER ROLE CURRENT_USER PASSWORD 'kept'");
        assert_eq!(server.accepts(&server.url("app", "kept")), is_open, "{closed}");
    }
    assert!(!server.accepts_statement(&url, "ALTER ROLE CURRENT_USER LOGIN"));

    // A session that is open when the account ends.
    let session = std::thread::scope(|scope| {
        let session = scope.spawn(|| server.accepts_statement(&url, "SELECT pg_sleep(20)"));
        let sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'meridian_x'";
        while server.sql(sessions) != "1" {
            std::thread::sleep(Duration::from_millis(50));
        }
        tokio::task::block_in_place(|| {
            tokio::runtime::Handle::current().block_on(accounts.remove("meridian_x"))
        })
        .unwrap();
        session.join().unwrap()
    });
    assert!(!session && !server.accepts(&url));
    let owner = "SELECT tableowner FROM pg_tables WHERE tablename = 'own'";
    assert_eq!(server.sql(owner), "app");
    accounts.remove("meridian_x").await.unwrap();
}

async fn problems_are_classified(server: &Server) {
    server.sql("CREATE ROLE locked; CREATE ROLE chief SUPERUSER LOGIN");
    server.sql("COMMENT ON ROLE locked IS '[meridian rotation 1]'");
    server.sql("CREATE ROLE expired LOGIN VALID UNTIL '2020-01-01'");
    let usable = postgresql(server, &["a", "b"]);
    let mut wrong_password = usable.clone();
    wrong_password.password_file = server.file("cert.pem");
    let mut unreachable = usable.clone();
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    unreachable.address = closed.local_addr().unwrap().to_string();
    drop(closed);
    let mut untrusted = usable.clone();
    untrusted.ca_file = String::new();
    let cases = [
        (postgresql(server, &["missing"]), Cause::NotPermitted),
        (postgresql(server, &["locked"]), Cause::NotPermitted),
        (postgresql(server, &["chief"]), Cause::NotPermitted),
        (postgresql(server, &["a", "expired"]), Cause::NotPermitted),
        (wrong_password, Cause::NotPermitted),
        (unreachable, Cause::Unreachable),
        (untrusted, Cause::Tls),
    ];
    for (settings, cause) in cases {
        let roles = settings.roles.clone();
        let target = rotator(Kind::Postgresql(settings));
        let failure = target.prepare(&call(1), None).await.err().unwrap();
        assert_eq!(failure.cause, cause, "{roles:?}: {failure}");
        assert!(!failure.detail.contains(postgres::PASSWORD));
    }
    let target = rotator(Kind::Postgresql(usable));
    let foreign = server.url("meridian", "chosen");
    let failure = target.set(&call(99), foreign.as_bytes()).await.unwrap_err();
    assert_eq!(failure.cause, Cause::Unreadable);
}

/// An HTTP service that answers each step with a status, and records the requests.
async fn service(statuses: &'static [(&'static str, u16)]) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/credentials", listener.local_addr().unwrap());
    let requests = Arc::new(Mutex::new(vec![]));
    let recorded = Arc::clone(&requests);
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = String::new();
            while !request.ends_with('}') {
                let mut part = [0; 4096];
                let read = stream.read(&mut part).await.unwrap();
                request += std::str::from_utf8(&part[..read]).unwrap();
            }
            let step =
                statuses.iter().find(|(step, _)| request.contains(&format!("\"step\":\"{step}\"")));
            let status = step.map_or(200, |(_, status)| *status);
            recorded.lock().unwrap().push(request);
            let head =
                format!("HTTP/1.1 {status} X\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n");
            let _ = stream.write_all(head.as_bytes()).await;
        }
    });
    (url, requests)
}

#[tokio::test]
async fn a_webhook_receives_signed_steps_and_follows_no_redirect() {
    use std::os::unix::fs::PermissionsExt as _;

    let dir = tempfile::tempdir().unwrap();
    let secret = dir.path().join("secret");
    std::fs::write(&secret, "key\n").unwrap();
    std::fs::set_permissions(&secret, std::fs::Permissions::from_mode(0o600)).unwrap();
    let hook = |url: String| {
        rotator(Kind::Webhook(Webhook {
            url,
            secret_file: secret.display().to_string(),
            ca_file: String::new(),
        }))
    };
    let (url, requests) = service(&[("test", 409)]).await;
    let target = hook(url);
    let new = target.prepare(&call(7), None).await.unwrap();
    target.set(&call(7), &new.value).await.unwrap();
    assert!(!target.test(&call(7), &new.value).await.unwrap());
    let requests = requests.lock().unwrap().clone();
    let set = requests[1].as_str();
    assert!(
        set.starts_with("POST /credentials HTTP/1.1\r\n") && set.contains("idempotency-key: 7-set")
    );
    assert!(set.contains("meridian-signature: v1=") && set.contains(text(&new.value)));
    assert!(!requests[0].contains("\"value\""));

    for (status, cause) in [
        (307, Cause::Refused),
        (400, Cause::Refused),
        (403, Cause::NotPermitted),
        (503, Cause::Unreachable),
    ] {
        let statuses: &'static [(&str, u16)] = Box::leak(Box::new([("set", status)]));
        let (url, requests) = service(statuses).await;
        let failure = hook(url).set(&call(8), b"\xff").await.unwrap_err();
        assert_eq!(failure.cause, cause);
        let requests = requests.lock().unwrap().clone();
        assert!(requests.len() == 1 && requests[0].contains("\"value_base64\":\"/w==\""));
    }
}
