//! The forms in which people keep a credential. `USER` and `SECRET` mark what may change.

use meridian_domain::rotation::{Alphabet, Cause, Rotator as Policy};
use meridian_notifier::targets::{Kind, PostgreSql, Target};
use meridian_rotator::Rotator;
use test_support::postgres::Server;

use crate::{call, postgresql, rotator, settings, text};

const PASSWORD: &str = r#"p@ s;'"/ä"#;
const IN_URL: &str = "p%40%20s%3b'%22%2F%C3%A4";
const IN_JSON: &str = r#"p@ s;'\"\/\u00e4"#;

/// Each form with its spelling of [`PASSWORD`].
const KEPT: &[(&str, &str)] = &[
    (
        "postgresql://USER:SECRET@db.invalid/postgres?sslmode=verify-full&sslrootcert=/none&options=-csearch_path%3Dshop\n",
        IN_URL,
    ),
    (
        "postgres://USER:SECRET@[::1]:1,DB.invalid:5432/postgres?target_session_attrs=read-write",
        IN_URL,
    ),
    ("postgresql:///postgres?host=/cloudsql/a:b:c&password=SECRET&user=USER", IN_URL),
    (
        "postgresql+psycopg://USER.project:SECRET@db.invalid/postgres?options=-c+lock_timeout%3D5",
        IN_URL,
    ),
    (
        "jdbc:postgresql://db.invalid/postgres?user=USER&password=SECRET&currentSchema=shop",
        "p%40+s%3B'%22/%C3%A4",
    ),
    (
        "host=other.invalid,db.invalid port=1,5432 user = USER  password='SECRET' dbname=postgres sslpassword=x",
        r#"p@ s;\'"/ä"#,
    ),
    ("password=SECRET user='USER' dbname=postgres", r#"p@\ s;\'"/ä"#),
    (
        "Server=db.invalid; Database=postgres;User ID=USER ;Password=\"SECRET\";SSL Mode=VerifyFull;",
        r#"p@ s;'""/ä"#,
    ),
    (
        "Driver={PostgreSQL Unicode};Server=db.invalid;Database=postgres;Uid=USER;Pwd={SECRET}",
        PASSWORD,
    ),
    (
        "{\n \"engine\": \"postgres\", \"password\" : \"SECRET\", \"username\":\"USER\", \"host\":\"db.invalid\", \"port\":5432, \"n\":1.50}",
        IN_JSON,
    ),
    (
        r#"{"url":"jdbc:postgresql://db.invalid/postgres","db_user":"USER","db_password":"SECRET"}"#,
        IN_JSON,
    ),
    (
        r#"{"user":"USER","uri":"postgres:\/\/db.invalid\/postgres?x=\ud83d\ude00\u0026user=USER\u0026password=SECRET","reports":{"user":"r","password":"stays"}}"#,
        IN_URL,
    ),
    (
        r#"{"ConnectionStrings":{"Main":"Host=db.invalid;Username=USER;Password=\"SECRET\""}}"#,
        r#"p@ s;'\"\"/ä"#,
    ),
];

pub async fn only_user_and_password_change(server: &Server) {
    server.sql(&format!("CREATE ROLE one LOGIN PASSWORD $${PASSWORD}$$; CREATE ROLE second LOGIN"));
    let target = rotator(Kind::Postgresql(PostgreSql {
        application_address: "db.invalid:5432".into(),
        user_suffix: ".project".into(),
        ..postgresql(server, &["one", "second"])
    }));
    for (form, password) in KEPT {
        let old = form.replace("USER", "one").replace("SECRET", password);
        let new = target.prepare(&call(1), Some(old.as_bytes())).await;
        let new = new.unwrap_or_else(|failure| panic!("{form}: {failure}"));
        assert!(new.is_current_valid, "{form}");

        let expected = form.replace("USER", "second");
        let password = &text(&new.value)[expected.find("SECRET").unwrap()..][..40];
        assert_eq!(text(&new.value), expected.replace("SECRET", password));
        target.set(&call(1), &new.value).await.unwrap();
        assert!(server.accepts(&server.url("second", password)), "{form}");

        // No part of a value may cause a panic.
        for end in 0..old.len() {
            let _ = target.check(&old.as_bytes()[..end]);
        }
    }

    let single = rotator(Kind::Postgresql(postgresql(server, &["one"])));
    let new = single.prepare(&call(1), Some(format!("{PASSWORD}\n").as_bytes())).await.unwrap();
    assert!(new.is_current_valid && new.value.len() == 41 && new.value.ends_with(b"\n"));
}

#[test]
fn a_value_whose_meaning_would_change_is_refused() {
    let target = rotator(Kind::Postgresql(settings(&["a", "b"])));
    for (value, reason) in [
        ("hunter2", "names no user"),
        (r#"{"password":"hunter2"}"#, "names no user"),
        ("postgresql://a@localhost:1/x", "no password"),
        ("postgresql://a:hunter2/x@localhost:1/x", "percent-encoding"),
        ("mysql://a:hunter2@localhost:1/x", "known form"),
        ("localhost:1:x:a:hunter2", "known form"),
        ("user: a\npassword: hunter2", "known form"),
        ("postgresql://postgres:hunter2@localhost:1/x", "`owner`"),
        ("postgresql://a.project:hunter2@localhost:1/x", "`user-suffix`"),
        ("postgresql://a:hunter2@localhost:2/x", "another host"),
        ("postgresql://a:hunter2@localhost:1", "no database"),
        ("postgresql://a:hunter2@localhost:1/x?user=b", "contradict"),
        (r#"{"user":"a","password":"hunter2","url":"postgres://a:other@/x"}"#, "contradict"),
        (r#"{"user":"a","password":"hunter2","copy":"hunter2"}"#, "repeats"),
        (r#"{"user":"a","password":"hunter2hunter2","line":"*:*:*:a:hunter2hunter2"}"#, "repeats"),
    ] {
        let failure = target.check(value.as_bytes()).expect_err(value);
        assert!(!failure.detail.contains("hunter2"), "{failure}");
        assert!(failure.reason.unwrap().contains(reason), "{value}: {}", failure.detail);
    }
}

#[tokio::test]
async fn other_rotators_replace_no_value_of_another_form() {
    let targets = [
        "name = 'hook'\nwebhook = { url = 'http://localhost:1', secret-file = 's' }",
        "name = 'ca'\ncertificate-authority = { cert-file = 'c', key-file = 'k', names = ['a'] }",
    ];
    let targets: [Target; 2] = targets.map(|text| toml::from_str(text).unwrap());
    let pair = rcgen::generate_simple_self_signed(["a".into()]).unwrap();
    let (certificate, key) = (pair.cert.pem(), pair.signing_key.serialize_pem());
    let authority = Policy::Certificate { target: "ca".into(), names: vec![], valid_days: 1 };

    for (policy, accepted) in [
        (Policy::Random { length: 40, alphabet: Alphabet::default() }, "c2Vj\ncmV0YQ==\n"),
        (Policy::Webhook { target: "hook".into() }, "sk_live:a=b"),
        (authority, &format!("{certificate}{key}")),
    ] {
        let rotator = Rotator::new(&policy, "default", &targets).unwrap();
        rotator.check(accepted.as_bytes()).unwrap();
        for value in
            ["redis://:x@cache/0", r#"{"token":"x"}"#, "Uid=a;Pwd=x", "A=1\nB=2", &certificate]
        {
            let failure = rotator.prepare(&call(1), Some(value.as_bytes())).await.err().unwrap();
            assert_eq!(failure.cause, Cause::Unreadable, "{policy:?}: {value}");
        }
    }
}
