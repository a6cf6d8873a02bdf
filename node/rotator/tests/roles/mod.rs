//! Which roles a rotation may change, and which values it would lock out.

use meridian_domain::rotation::Cause;
use meridian_notifier::targets::{Kind, PostgreSql};
use meridian_rotator::{Call, Change, OtherValue};
use test_support::postgres::Server;

use crate::{call, postgresql, rotator, settings, text};

pub async fn a_role_that_may_be_in_use_is_left_alone(server: &Server) {
    server.sql("CREATE ROLE store LOGIN PASSWORD 'first'; CREATE ROLE left_role IN ROLE store");
    server.sql("CREATE ROLE right_role LOGIN PASSWORD 'elsewhere' IN ROLE store");
    let target = rotator(Kind::Postgresql(PostgreSql {
        owner: "store".into(),
        ..postgresql(server, &["left_role", "right_role"])
    }));
    let (old, elsewhere) = (server.url("store", "first"), server.url("right_role", "elsewhere"));
    let unconfirmed = Call { takes_over: false, ..call(1) };

    // Only its working password in the secret replaces the confirmation.
    for current in [&old, &server.url("right_role", "wrong")] {
        let failure = target.prepare(&unconfirmed, Some(current.as_bytes())).await.err().unwrap();
        assert_eq!(failure.cause, Cause::Unconfirmed, "{failure}");
    }
    target.prepare(&unconfirmed, Some(elsewhere.as_bytes())).await.unwrap();

    // A run of an earlier version has no confirmation, and finishes without that role.
    let new = target.prepare(&call(1), Some(old.as_bytes())).await.unwrap().value;
    target.set(&unconfirmed, &new).await.unwrap();
    target.retire(&unconfirmed, &[old.as_bytes()], &new).await.unwrap();
    assert!(server.accepts(text(&new)) && server.accepts(&elsewhere));
    target.retire(&call(1), &[old.as_bytes()], &new).await.unwrap();
    assert!(!server.accepts(&elsewhere));

    // The password of the owner stays, so the response to its leak is not finished.
    target.set(&call(2), server.url("store", "other").as_bytes()).await.unwrap();
    let leak = Call { ends_connections: true, ..call(2) };
    let failure = target.retire(&leak, &[old.as_bytes()], &new).await.unwrap_err();
    assert!(failure.detail.contains("ALTER ROLE store") && server.accepts(&old), "{failure}");
}

#[test]
fn a_revocation_concerns_the_values_with_its_role_and_the_copies_of_its_password() {
    let target =
        rotator(Kind::Postgresql(PostgreSql { owner: "app".into(), ..settings(&["a", "b"]) }));
    let former = "postgresql://a:the-former-password@localhost:1/x";
    let change = Change::Retire { current: b"postgresql://b:new@localhost:1/x" };
    let unknown = "host=localhost port=1 dbname=y user=a password=unknown";
    for (value, expected) in [
        (former, Some(former)),
        (unknown, Some(unknown)),
        ("postgresql://a:the-former-password@alias/x", Some(former)),
        ("DB_USER: a\nDB_PASSWORD: the-former-password", Some(former)),
        ("postgresql://a:of-another-server@staging/x", None),
        ("postgresql://b:new@localhost:1/x", None),
        ("postgresql://app:first@localhost:1/x", None),
        ("a-token", None),
    ] {
        let other = OtherValue { value: value.as_bytes(), has_same_name: false };
        let login = target.ended_login(change, &[former.as_bytes()], other);
        assert_eq!(login.as_ref().map(|login| text(login)), expected, "{value}");
    }
}
