//! Promoting changes, and copying and renaming documents, flags and secrets.

use crate::access::SecuredMember;
use crate::access::configuration::{run as run_as, run_all};
use crate::access::team::{expect, join};
use crate::command_line::{run, run_with_input};
use crate::test_member::TestMember;

const FURNISH: [&str; 4] =
    ["env create dev", "env create staging", "env create prod", "app create shop"];

async fn start() -> TestMember {
    let member = TestMember::with(&[("encryption", "true")]).await;
    for line in FURNISH {
        run(&member, line).await.ok();
    }
    member
}

/// The output of a command without its white space.
async fn compact(member: &TestMember, line: &str) -> String {
    run(member, line).await.ok().split_whitespace().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_repeats_only_the_edits_and_passes_the_guard() {
    let secured = SecuredMember::start().await;
    run_all(&secured, &FURNISH).await;
    let editor = &*join(&secured, "ed", &["meridian:editor"]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;
    let outsider =
        &*join(&secured, "ou", &["meridian:editor --config --path environment/dev"]).await;
    let staging = "shop/limits@environment/staging";
    let edit = format!("change create raise --set {staging}#/max=5 --unset {staging}#/old");
    let steps = [
        (editor, "config set shop/limits /old 1 --env staging", "ok"),
        (editor, "config set shop/limits /old 2 --env prod", "ok"),
        (editor, "config set shop/limits /host p --env prod", "ok"),
        (editor, &edit, "ok"),
        (editor, "change promote raise", "no has changed nothing yet"),
        (editor, "change apply raise", "ok"),
        (&secured.root, "env change prod --approvals 1", "ok"),
        (outsider, "change promote raise --to dev", "no permission denied"),
        (editor, "change promote raise --to staging", "no was made in staging"),
        (editor, "change promote raise", "no approval"),
        (editor, "change promote raise --propose=next", "ok"),
        (approver, "change plan next -o json", "ok promote raise from staging to prod"),
        (approver, "change approve next", "ok"),
        (editor, "change apply next", "ok"),
        (editor, "config get shop/limits --env prod", "ok host: p\nmax: 5\n"),
        (editor, "change promote raise", "ok nothing changed"),
        (editor, "change promote next", "no known to follow prod"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_document_keeps_its_file_and_the_references_to_it() {
    let member = start().await;
    run_with_input(&member, "config set shop/db --file -", "# primary\nhost: a\n").await.ok();
    for line in
        ["config set shop/db /host b --env prod", "config set shop/web /url //${ref:db#/host}"]
    {
        run(&member, line).await.ok();
    }
    let taken = format!("{:?}", run(&member, "config rename shop/db shop/web").await);
    assert!(taken.contains("exists already") && taken.contains("--replace"), "{taken}");
    run(&member, "config rename shop/db shop/database").await.ok();
    assert!(run(&member, "config layer shop/database").await.ok().contains("# primary"));
    assert_eq!(compact(&member, "config get shop/web /url --env prod").await, "//b");
    assert!(!run(&member, "config list shop").await.ok().contains("db"));
    run(&member, "config copy shop/database --from-env prod --to-env dev").await.ok();
    assert_eq!(compact(&member, "config get shop/web /url --env dev").await, "//b");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn users_of_a_renamed_flag_keep_their_variants() {
    let member = start().await;
    for line in [
        "flag create shop pay",
        "flag create shop later",
        "flag set shop later --require pay=on",
        "flag rollout shop pay 50 --env prod",
    ] {
        run(&member, line).await.ok();
    }
    let variants = async |flag: &str| {
        let mut found = vec![];
        for user in 0..12 {
            let line =
                format!("flag evaluate shop {flag} --env prod --targeting-key u{user} -o json");
            found.push(run(&member, &line).await.json()["value"].to_string());
        }
        found
    };
    let before = variants("pay").await;
    assert!(before.contains(&"true".into()) && before.contains(&"false".into()), "{before:?}");
    run(&member, "flag rename shop pay payment").await.ok();
    assert_eq!(variants("payment").await, before);
    let flags = compact(&member, "config get shop/flags --env prod --format json").await;
    assert!(flags.contains(r#""flag":"payment""#) && !flags.contains(r#""pay":"#), "{flags}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_secret_keeps_its_values_and_can_be_reverted() {
    let member = start().await;
    for (name, value) in [("shop/db", "one"), ("shop/db", "two"), ("shop/db --env prod", "three")] {
        run_with_input(&member, &format!("secret put {name}"), value).await.ok();
    }
    run(&member, "config set shop/web /url ${secret:shop/db|url}").await.ok();
    let plan = run(&member, "secret rename shop/db shop/.pgpass --dry-run").await;
    assert!(plan.ok().contains("shop/.pgpass") && !plan.ok().contains("three"), "{plan:?}");
    run(&member, "secret rename shop/db shop/.pgpass --propose=move").await.ok();
    run(&member, "change apply move").await.ok();
    for (line, expected) in [
        ("secret get shop/.pgpass", "two"),
        ("secret get shop/.pgpass --version 1", "one"),
        ("config get shop/web /url --env prod", "three"),
    ] {
        assert_eq!(compact(&member, line).await, expected, "{line}");
    }
    assert!(!run(&member, "secret list").await.ok().contains("shop/db"));
    run(&member, "change revert move").await.ok();
    assert_eq!(compact(&member, "secret get shop/db --env prod").await, "three");
    assert!(run(&member, "config layer shop/web").await.ok().contains("shop/db|url"));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copying_a_secret_is_no_way_to_read_it() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("value");
    std::fs::write(&file, "canary").unwrap();
    run_all(&secured, &FURNISH).await;
    let put =
        |environment| format!("secret put shop/db --env {environment} --file {}", file.display());
    run_all(&secured, &[&put("staging"), &put("prod"), "env change prod --approvals 1"]).await;
    let (root, write) = (&*secured.root, "meridian:secret-admin");
    let reveal_dev = "meridian:secret-reader --config --path secret/environment/dev";
    let keeper = &*join(&secured, "ke", &[write]).await;
    let developer = &*join(&secured, "de", &[write, reveal_dev]).await;
    let local =
        &*join(&secured, "lo", &["meridian:editor --config --path secret/environment/dev"]).await;
    let (_, token) = run_as(
        &secured,
        root,
        &format!("access token issue user:de --role {write} --ttl 1h -o json"),
    )
    .await;
    let token: serde_json::Value = serde_json::from_str(&token).unwrap();
    let to_dev = "secret copy shop/db --from-env staging --to-env dev";
    let steps = [
        (local, to_dev, "no permission denied"),
        (developer, to_dev, "no you could reveal the copy"),
        (
            developer,
            "secret copy shop/db --from-env staging --to-env defaults",
            "no you could reveal the copy",
        ),
        (token["secret"].as_str().unwrap(), to_dev, "no another credential"),
        (keeper, "secret copy shop/db --from-env prod --to-env dev", "no less protection"),
        (keeper, "secret copy shop/db shop/other --from-env staging --to-env prod", "no approval"),
        (keeper, to_dev, "ok"),
        (keeper, to_dev, "no exists already"),
        (keeper, "secret get shop/db --env dev", "no permission denied"),
        (root, "secret get shop/db --env dev", "ok canary"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}
