//! The comparison before programs switch from one role to the other.

use meridian_domain::rotation::Cause;
use meridian_notifier::targets::{Kind, PostgreSql};
use test_support::postgres::{PASSWORD, Server};

use crate::pooler::Pooler;
use crate::{call, postgresql, rotator, text};

/// A statement, and the difference that remains until it is repeated for the new role.
const DIFFERENCES: &[(&str, &str)] = &[
    (
        "GRANT CONNECT ON DATABASE shop TO WHO; REVOKE CONNECT ON DATABASE shop FROM PUBLIC",
        "CONNECT",
    ),
    ("GRANT USAGE, CREATE ON SCHEMA s TO WHO", "USAGE on schema s"),
    ("GRANT SELECT ON s.t TO WHO", "SELECT on s.t"),
    ("GRANT UPDATE (i) ON s.t TO WHO", "UPDATE on column s.t.i"),
    ("GRANT USAGE ON s.t_i_seq TO WHO", "sequence s.t_i_seq"),
    ("GRANT EXECUTE ON FUNCTION pg_reload_conf TO WHO", "EXECUTE on pg_reload_conf"),
    ("GRANT team TO WHO", "membership in team"),
    ("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO WHO", "future objects"),
    ("CREATE POLICY WHO ON s.t TO WHO USING (i > 0)", "rows of s.t"),
    ("ALTER ROLE WHO BYPASSRLS", "BYPASSRLS"),
    ("ALTER ROLE WHO IN DATABASE shop SET timezone = 'Asia/Tokyo'", "setting TimeZone"),
    ("ALTER ROLE WHO SET search_path = s", "search_path"),
];

pub async fn a_role_with_less_access_is_refused(server: &Server) {
    // The value names another database than the target.
    server.sql("CREATE DATABASE shop");
    let url = |role, password| server.url(role, password).replace("/postgres", "/shop");
    let sql = |statement: &str| server.run(&url("owner", PASSWORD), statement);
    sql("CREATE ROLE blue LOGIN PASSWORD 'first'; CREATE ROLE green LOGIN; CREATE ROLE team");
    sql("CREATE SCHEMA s; CREATE TABLE s.t (i serial); GRANT ALL ON SCHEMA s TO team");
    let target = rotator(Kind::Postgresql(postgresql(server, &["blue", "green"])));
    let old = url("blue", "first");
    let new = target.prepare(&call(1), Some(old.as_bytes())).await.unwrap().value;
    target.set(&call(1), &new).await.unwrap();
    let compare = || target.compare(old.as_bytes(), &new);

    for (statement, difference) in DIFFERENCES {
        sql(&statement.replace("WHO", "blue"));
        let failure = compare().await.err().unwrap_or_else(|| panic!("{statement}"));
        assert!(failure.reason.unwrap().contains(difference), "{statement}: {}", failure.detail);
        sql(&statement.replace("WHO", "green"));
    }
    compare().await.unwrap();

    // All privileges are not enough for the next migration.
    server.run(&old, "CREATE TABLE migrated (); GRANT ALL ON migrated TO green");
    let failure = compare().await.unwrap_err();
    assert_eq!(failure.cause, Cause::LessAccess);
    assert!(failure.detail.contains("ownership of table s.migrated"), "{failure}");
    sql("REASSIGN OWNED BY blue TO team; ALTER ROLE blue SET role = team");
    assert!(compare().await.unwrap_err().detail.contains("role = team"));

    // The options of the value count like the settings of the role.
    let [before, after] = [&old, text(&new)].map(|url| format!("{url}?options=-crole%3Dteam"));
    target.compare(before.as_bytes(), after.as_bytes()).await.unwrap();
    server.run(&after, "ALTER TABLE migrated ADD i int");

    // The server checks this attribute before `SET role`.
    sql("ALTER ROLE blue REPLICATION");
    let failure = target.compare(before.as_bytes(), after.as_bytes()).await.unwrap_err();
    assert!(failure.detail.contains("the attribute REPLICATION"), "{failure}");

    // The new value would undo an edit of the current one.
    assert_eq!(target.compare(before.as_bytes(), &new).await.unwrap_err().cause, Cause::Refused);
}

pub async fn a_pooler_that_the_value_names_is_tried(server: &Server) {
    server.sql("CREATE ROLE east LOGIN PASSWORD 'first'; CREATE ROLE west LOGIN");
    let pooler = Pooler::start(server, "transaction");
    let unlisted = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    unlisted.set_nonblocking(true).unwrap();
    let address = format!("127.0.0.1:{}", pooler.port);
    let old = format!(
        "postgresql://east:first@{},{address}/alias?schema=public",
        unlisted.local_addr().unwrap()
    );
    let target = rotator(Kind::Postgresql(PostgreSql {
        test_addresses: vec![address],
        tls: false,
        ..postgresql(server, &["east", "west"])
    }));

    let new = target.prepare(&call(1), Some(old.as_bytes())).await.unwrap().value;
    target.set(&call(1), &new).await.unwrap();
    target.compare(old.as_bytes(), &new).await.unwrap();
    drop(pooler);
    assert_eq!(target.compare(old.as_bytes(), &new).await.unwrap_err().cause, Cause::Unreachable);
    assert!(unlisted.accept().is_err(), "only the settings decide where members connect");
}

pub async fn clients_of_a_pooler_must_reconnect_in_the_grace_period(server: &Server) {
    server.sql("CREATE ROLE north LOGIN PASSWORD 'first'; CREATE ROLE south LOGIN");
    let pooler = Pooler::start(server, "transaction");
    let address = format!("127.0.0.1:{}", pooler.port);
    let old = format!("postgresql://north:first@{address}/postgres");
    let settings = postgresql(server, &["north", "south"]);
    let target = rotator(Kind::Postgresql(PostgreSql { application_address: address, ..settings }));
    let connect = async |url: &str| {
        let config: tokio_postgres::Config = url.parse().unwrap();
        let stream = tokio::net::TcpStream::connect(("127.0.0.1", pooler.port)).await.unwrap();
        let (client, driver) = config.connect_raw(stream, tokio_postgres::NoTls).await.unwrap();
        tokio::spawn(driver);
        client.batch_execute("SELECT 1").await.unwrap();
        client
    };

    let stayed = connect(&old).await;
    let new = target.prepare(&call(1), Some(old.as_bytes())).await.unwrap().value;
    target.set(&call(1), &new).await.unwrap();
    let reconnected = connect(crate::text(&new)).await;
    target.retire(&call(1), &[old.as_bytes()], &new).await.unwrap();
    stayed.batch_execute("SELECT 1").await.unwrap();

    // The pooler replaces its connections to the server, as it does after `server_lifetime`.
    let end = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename";
    server.sql(&format!("{end} IN ('north', 'south')"));
    assert!(stayed.batch_execute("SELECT 1").await.is_err());
    reconnected.batch_execute("SELECT 1").await.unwrap();
}
