//! Rotation of credentials with a real PostgreSQL server.

use std::time::Duration;

use meridian_client::rotation::{Rotation, RotationPolicy};
use meridian_client::{Client, Options};

use crate::test_member::TestMember;
use test_support::postgres::Server;

/// Waits until a rotation is as expected.
async fn until(client: &Client, secret: &str, expected: impl Fn(&Rotation) -> bool) -> Rotation {
    let wait = async {
        loop {
            let rotation = client.rotation(secret).await.unwrap();
            if expected(&rotation) {
                return rotation;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(60), wait).await;
    waited.expect("the rotation does not continue")
}

async fn value(client: &Client, secret: &str) -> String {
    let value = client.secret_get(secret).await.unwrap();
    String::from_utf8(value.value().to_vec()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: PostgreSQL"]
async fn the_password_of_a_database_is_rotated() {
    let database = Server::start();
    database.sql("CREATE ROLE orders_a; CREATE ROLE orders_b");
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("meridian.toml");
    let (port, password, ca) =
        (database.port, database.file("password"), database.file("cert.pem"));
    let target = format!(
        "[[rotation.targets]]\nname = \"orders\"\npostgresql = {{ address = \"localhost:{port}\", database = \"postgres\", \
         user = \"meridian\", password-file = \"{password}\", ca-file = \"{ca}\", roles = [\"orders_a\", \"orders_b\"] }}\n"
    );
    std::fs::write(&config, target).unwrap();
    let flags = [("config", config.to_str().unwrap()), ("encryption", "true")];
    let member = TestMember::with(&flags).await;
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    let policy = RotationPolicy {
        target: "orders".into(),
        grace: Some(Duration::from_mins(10)),
        ..RotationPolicy::default()
    };

    // The secret does not exist yet, so its first value is created at once.
    client.rotation_set("shop/db", policy.clone()).await.unwrap();
    until(&client, "shop/db", |rotation| rotation.rotations == 1).await;
    let mut previous = value(&client, "shop/db").await;
    assert!(database.accepts(&previous));
    for rotations in 2..4 {
        // The first value has replaced none, so its grace period protects nothing.
        let is_first = rotations == 2;
        if !is_first {
            let running = client.rotation_run("shop/db", false).await.unwrap_err();
            assert_eq!(running.code(), Some("ROTATION_IN_GRACE_PERIOD"));
        }
        client.rotation_run("shop/db", !is_first).await.unwrap();
        until(&client, "shop/db", |rotation| rotation.rotations == rotations).await;
        let current = value(&client, "shop/db").await;
        // Applications that still have the previous value are not locked out.
        assert!(current != previous && database.accepts(&current) && database.accepts(&previous));
        previous = current;
    }

    let taken = client.rotation_set("shop/other", policy.clone()).await;
    assert_eq!(taken.unwrap_err().code(), Some("ROTATION_TARGET_IN_USE"));
    let unknown = RotationPolicy { target: "payments".into(), ..policy };
    let unknown = client.rotation_set("shop/other", unknown).await;
    assert_eq!(unknown.unwrap_err().code(), Some("ROTATION_NO_SUCH_TARGET"));
    let deleted = client.secret_delete("shop/db").await;
    assert_eq!(deleted.unwrap_err().code(), Some("SECRET_ROTATED"));

    drop(database);
    client.rotation_run("shop/db", true).await.unwrap();
    let failed = until(&client, "shop/db", |rotation| rotation.problem.is_some()).await;
    assert_eq!(failed.problem.unwrap().cause, "unreachable");
    assert_eq!(value(&client, "shop/db").await, previous);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_random_value_is_rotated_on_a_schedule_until_it_is_paused() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    let policy = RotationPolicy {
        interval: Some(Duration::from_secs(5)),
        random_length: 64,
        random_alphabet: "hexadecimal".into(),
        ..RotationPolicy::default()
    };
    client.rotation_set("shop/key", policy).await.unwrap();
    until(&client, "shop/key", |rotation| rotation.rotations == 1).await;
    let first = value(&client, "shop/key").await;
    assert_eq!(first.len(), 64);
    until(&client, "shop/key", |rotation| rotation.rotations == 2).await;
    assert_ne!(value(&client, "shop/key").await, first);
    client.rotation_pause("shop/key", true).await.unwrap();
    let paused = client.rotations(false).await.unwrap();
    assert!(paused.len() == 1 && paused[0].is_paused);
    assert!(client.rotations(true).await.unwrap().is_empty());
    client.rotation_remove("shop/key").await.unwrap();
    client.secret_delete("shop/key").await.unwrap();
    member.stop().await;
}
