//! Servers with the restrictions of managed databases.

use std::fs;
use std::time::Duration;

use meridian_notifier::targets::{Kind, PostgreSql, SendPassword, SslMode};
use meridian_rotator::Call;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use test_support::postgres::Server;
use tokio::net::TcpStream;
use tokio_postgres::{Config, NoTls};

use crate::{call, postgresql, rotator, text};

pub async fn plain_passwords_meet_the_rules_of_a_server(server: &Server) {
    server.sql("CREATE ROLE plain_a LOGIN PASSWORD 'first'; CREATE ROLE plain_b LOGIN");
    server.sql("ALTER ROLE meridian SET session_preload_libraries = passwordcheck");
    // Only a server that gets the password itself can hash it in its own way.
    server.sql("ALTER ROLE meridian SET password_encryption = md5");
    let target = rotator(Kind::Postgresql(PostgreSql {
        send_password: SendPassword::Plain,
        ..postgresql(server, &["plain_a", "plain_b"])
    }));
    let old = server.url("plain_a", "first");
    let new = target.prepare(&call(1), Some(old.as_bytes())).await.unwrap().value;
    target.set(&call(1), &new).await.unwrap();
    assert!(
        server.sql("SELECT passwd FROM pg_shadow WHERE usename = 'plain_b'").starts_with("md5")
    );

    server.sql("ALTER ROLE meridian RESET password_encryption");
    target.set(&call(1), &new).await.unwrap();
    target.retire(&call(1), &[old.as_bytes()], &new).await.unwrap();
    assert!(server.accepts(text(&new)) && !server.accepts(&old));
    server.sql("ALTER ROLE meridian RESET ALL");
}

pub async fn a_leaked_value_may_name_an_earlier_address(server: &Server) {
    server.sql("CREATE ROLE moved LOGIN PASSWORD 'first'");
    let target = rotator(Kind::Postgresql(postgresql(server, &["moved"])));
    for (password, ends_connections, is_rotated) in
        [("first", false, false), ("first", true, true), ("of-another-server", true, false)]
    {
        let old = format!("postgresql://moved:{password}@earlier.invalid/postgres");
        let call = Call { ends_connections, ..call(1) };
        assert_eq!(target.prepare(&call, Some(old.as_bytes())).await.is_ok(), is_rotated, "{old}");
    }
}

pub async fn ending_connections_needs_a_privilege(server: &Server) {
    server.sql("CREATE ROLE leaked LOGIN PASSWORD 'first'; CREATE ROLE fresh LOGIN");
    let target = rotator(Kind::Postgresql(postgresql(server, &["leaked", "fresh"])));
    let (old, new) = (server.url("leaked", "first"), server.url("fresh", "second"));
    let stream = TcpStream::connect(("localhost", server.port)).await.unwrap();
    let config: Config = old.parse().unwrap();
    let (session, driver) = config.connect_raw(stream, NoTls).await.unwrap();
    tokio::spawn(driver);
    let revoke = async |fence| {
        let call = Call { ends_connections: true, ..call(fence) };
        target.retire(&call, &[old.as_bytes()], new.as_bytes()).await
    };

    assert!(revoke(2).await.unwrap_err().reason.unwrap().contains("pg_signal_backend"));
    assert!(!server.accepts(&old));
    server.sql("GRANT pg_signal_backend TO meridian");

    // The late call of a former leader ends nothing.
    revoke(1).await.unwrap_err();
    session.batch_execute("BEGIN; ALTER ROLE leaked PASSWORD 'first'").await.unwrap();
    revoke(2).await.unwrap();
    assert!(session.batch_execute("COMMIT").await.is_err() && !server.accepts(&old));
}

/// Waits until the server has reloaded its files, and a rotation has this result.
async fn expect(settings: &PostgreSql, expected: &str) {
    let target = rotator(Kind::Postgresql(settings.clone()));
    for attempt in 0.. {
        let failure = target.prepare(&call(1), None).await.err();
        let result = failure.as_ref().map_or(Some("success"), |it| it.reason.as_deref());
        if result.is_some_and(|result| result.contains(expected)) {
            return;
        }
        assert!(attempt < 50, "{expected}: {failure:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// As with Cloud SQL, the server has its own authority, and a certificate without its address.
pub async fn certificates_have_settings(server: &Server) {
    let mut request = CertificateParams::default();
    request.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    request.distinguished_name.push(DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(request, KeyPair::generate().unwrap()).unwrap();
    let [ca_file, cert_file, key_file, other] =
        ["ca.pem", "cert.pem", "key.pem", "other.pem"].map(|name| server.file(name));
    fs::copy(&cert_file, &other).unwrap();
    fs::write(&ca_file, authority.pem()).unwrap();
    let serve = |certificate: String, key: &KeyPair| {
        fs::write(&cert_file, certificate).unwrap();
        fs::write(&key_file, key.serialize_pem()).unwrap();
        server.sql("SELECT pg_reload_conf()");
    };
    let key = KeyPair::generate().unwrap();
    let issue = |last_year| {
        let mut request = CertificateParams::default();
        request.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        request.signed_by(&key, &authority).unwrap().pem()
    };
    server.sql(&format!("ALTER SYSTEM SET ssl_ca_file = '{ca_file}'"));

    let mut settings = PostgreSql { ca_file, ..postgresql(server, &["a", "b"]) };
    serve(issue(3000), &key);
    expect(&settings, "does not name its address").await;
    settings.sslmode = SslMode::VerifyCa;
    expect(&settings, "success").await;
    expect(&PostgreSql { ca_file: other, ..settings.clone() }, "unknown authority").await;
    serve(issue(2020), &key);
    expect(&settings, "expired").await;
    serve(authority.pem(), authority.key());
    expect(&settings, "success").await;

    let rule = "hostssl all all all scram-sha-256 clientcert=verify-ca\n";
    fs::write(server.file("data/pg_hba.conf"), rule).unwrap();
    serve(issue(3000), &key);
    expect(&settings, "client certificate").await;
    expect(&PostgreSql { cert_file, key_file, ..settings }, "success").await;
}
