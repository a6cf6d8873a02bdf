//! Permissions for configuration, granted with `meridian access grant add ROLE VERBS --config --path PATH`. They have
//! the same effect on the command line, over HTTP and on the Spring endpoints.

use std::process::Stdio;

use tokio::process::Command;

use super::{SecuredMember, within_timeout};
use crate::rest::send_request;

/// Runs a command. Returns whether it succeeded, and its output.
pub async fn run(secured: &SecuredMember, token: &str, line: &str) -> (bool, String) {
    let command = Command::new(test_support::program())
        .args(line.split(' '))
        .env("MERIDIAN_ENDPOINTS", secured.member.authority())
        .env("MERIDIAN_TOKEN", token)
        .env_remove("MERIDIAN_TENANT")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = within_timeout(command).await.unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

pub async fn run_all(secured: &SecuredMember, lines: &[&str]) {
    for line in lines {
        let (succeeded, output) = run(secured, &secured.root, line).await;
        assert!(succeeded, "{line}: {output}");
    }
}

/// Runs commands and HTTP requests with a token. `true` means success, `false` a rejection because of missing
/// permissions.
async fn expect(secured: &SecuredMember, token: &str, cases: &[(&str, bool)]) {
    let bearer = format!("Authorization: Bearer {token}");
    for (what, expected) in cases {
        if what.starts_with('/') {
            let response =
                send_request(&secured.member.authority(), &format!("GET {what}"), &[&bearer], "")
                    .await;
            let status = if *expected { 200 } else { 403 };
            assert_eq!(response.status, status, "{what}: {}", response.body);
        } else {
            let (succeeded, output) = run(secured, token, what).await;
            assert_eq!(succeeded, *expected, "{what}: {output}");
            assert!(succeeded || output.contains("permission denied"), "{what}: {output}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_on_a_configuration_path_covers_only_this_path() {
    let secured = SecuredMember::start().await;
    let furnish = [
        "env create base",
        "env create prod --parent base",
        "env create dev --parent base",
        "app create checkout",
        "app create checkout-eu",
        "config set */limits /max 1",
        "config set checkout/limits /max 9 --env prod",
        "config set checkout/keys /a 1",
        "access grant add r read --config --path environment/prod/checkout",
    ];
    run_all(&secured, &furnish).await;
    let alice = secured.log_in("alice").await;
    let reads = [
        ("config get checkout/limits --env prod", true),
        ("config explain checkout/limits --env prod", true),
        ("config get checkout/limits --env dev", false),
        ("config get checkout/limits", false),
        ("config get checkout-eu/limits --env prod", false),
        ("config layer checkout/limits --env prod", true),
        ("config layer */limits", false),
        ("config set checkout/limits /max 3 --env prod", false),
        ("/v1/config/checkout/limits?environment=prod", true),
        ("/v1/config/checkout/limits?environment=dev", false),
        ("/spring/checkout/prod", true),
        ("/spring/checkout-prod.yml", true),
        ("/spring/checkout/prod/main/limits.yaml", true),
        ("/spring/checkout/dev", false),
        // Spring's clients request this first and fail if it is rejected, so the response is empty instead.
        ("/spring/checkout/default", true),
        ("/spring/checkout-eu/prod", false),
        // The response is complete or rejected, because clients could not detect a partial one.
        ("/spring/checkout/prod,dev", false),
        ("/spring/checkout,checkout-eu/prod", false),
    ];
    expect(&secured, &alice, &reads).await;

    // A denial also applies to requests that would return the denied values indirectly.
    let more = [
        "access grant add r read --config --path environment/prod/checkout/keys --deny",
        "access grant add r read,write --config --path environment/dev/checkout",
    ];
    run_all(&secured, &more).await;
    let partly = [
        ("config get checkout/limits --env prod", true),
        ("config get checkout/keys --env prod", false),
        ("/spring/checkout/prod", false),
        ("/spring/checkout(_)limits/prod", true),
        ("/spring/checkout(_)keys/prod", false),
        ("/spring/checkout/dev", true),
        ("config set checkout/limits /max 3 --env dev", true),
        ("config set checkout/limits /max 3 --env prod", false),
        // Authors of a change may see its plan.
        ("config set checkout/limits /max 4 --env dev --dry-run", true),
        ("config set checkout/limits /max 4 --env prod --dry-run", false),
        ("config set checkout/limits /max 3", false),
        // A reference would show what its writer may not read.
        ("config set checkout/limits /max ${ref:checkout-eu/limits#/max} --env dev", false),
    ];
    expect(&secured, &alice, &partly).await;
    secured.member.stop().await;
}

/// A value that alice may not read in any response.
const SECRET: &str = "canary";

#[tokio::test(flavor = "multi_thread")]
async fn responses_do_not_contain_unreadable_values() {
    let secured = SecuredMember::start().await;
    let furnish = [
        "env create base",
        "env create prod --parent base",
        "app create shop",
        "app create vault",
        "config set */limits /max canary",
        "config set */limits /old canary",
        "config set shop/limits /max 9 --env prod",
        "config set shop/limits /old null --env prod",
        "config set vault/keys /db canary",
        "config set vault/page /max ${ref:shop/limits#/max}",
        "config set vault/page /more canary",
        "config set shop/limits /max 10 --env prod --propose=ours",
        "config set vault/keys /db canary-too --propose=theirs -m canary",
        "access grant add r read,list,watch,read_meta,read_masked --config --path environment/prod/shop",
        "access grant add r write,propose --config --path environment/mine",
        "access grant add r write,propose --config --path defaults/shop",
    ];
    run_all(&secured, &furnish).await;
    let alice = secured.log_in("alice").await;
    // Command or path, whether it succeeds, and a part of the output.
    let cases = [
        (
            "config explain shop/limits --env prod",
            true,
            "hides defaults (all applications) (hidden)",
        ),
        ("config explain shop/limits --env prod -o json", true, "\"hidden\":true"),
        ("/v1/config/shop/limits/explain?environment=prod", true, "/max"),
        ("/spring/shop/prod", true, "limits"),
        ("config list shop", true, "shop/limits"),
        ("config history", true, "shop/limits"),
        ("app list", true, "shop"),
        ("/v1/applications", true, "shop"),
        ("env list", true, "prod"),
        ("change list", true, "ours"),
        ("/v1/waiting", true, "ours"),
        ("change plan ours", true, "and 1 that you may not read"),
        ("/v1/waiting/ours", true, "\"effects_hidden\":"),
        ("config set shop/limits /max 5 --dry-run", true, "that you may not read"),
        ("change plan theirs", false, "permission denied"),
        ("/v1/waiting/theirs", false, ""),
        // The value would break a document that refers to it, and alice may not read that document.
        ("config set shop/limits /max {} --env mine", false, ""),
        ("env create mine --parent prod", false, "permission denied"),
        ("config set shop/a /a ${ref:vault/keys#/db}", false, "permission denied"),
        ("access can --as root read k", false, "permission denied"),
        ("audit tail", false, "meridian:auditor"),
    ];
    let bearer = format!("Authorization: Bearer {alice}");
    for (what, expected, expected_text) in cases {
        let (succeeded, output) = if what.starts_with('/') {
            let authority = secured.member.authority();
            let output = send_request(&authority, &format!("GET {what}"), &[&bearer], "").await;
            (output.status == 200, output.body)
        } else {
            run(&secured, &alice, what).await
        };
        assert_eq!(succeeded, expected, "{what}: {output}");
        assert!(output.contains(expected_text), "{what}: {output}");
        assert!(!output.contains(SECRET), "{what}: {output}");
        assert!(!output.contains("vault/page"), "{what}: {output}");
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_for_a_team_and_for_flags_cover_every_environment_and_nothing_else() {
    let secured = SecuredMember::start().await;
    let furnish = [
        "app create checkout",
        "app create checkout-eu",
        "access bind add alice meridian:editor/checkout",
        "access bind add nobody meridian:flag-editor",
        // The roles also cover environments that are created later.
        "env create prod",
        "config set checkout-eu/limits /max 1",
    ];
    run_all(&secured, &furnish).await;
    let alice = secured.log_in("alice").await;
    let team = [
        ("config set checkout/limits /max 2", true),
        ("config set checkout/limits /max 3 --env prod", true),
        ("/spring/checkout/prod", true),
        ("/spring/checkout-eu/prod", false),
        ("config get checkout-eu/limits --env prod", false),
        ("config set */limits /max 3 --env prod", false),
        ("env create dev", false),
    ];
    expect(&secured, &alice, &team).await;
    let (_, applications) = run(&secured, &alice, "app list").await;
    assert!(applications.contains("checkout") && !applications.contains("-eu"), "{applications}");

    let manager = secured.log_in("nobody").await;
    let flags = [
        ("flag create checkout-eu basket", true),
        ("flag off checkout-eu basket --env prod", true),
        ("config get checkout/limits --env prod", false),
        ("config set checkout/limits /max 4", false),
    ];
    expect(&secured, &manager, &flags).await;
    let bearer = format!("Authorization: Bearer {manager}");
    let headers = [bearer.as_str(), "Content-Type: application/json"];
    // All configuration, and the path `secret`.
    for (scope, is_allowed) in [(r#""prefix":"""#, true), (r#""path":"c2VjcmV0""#, false)] {
        let question =
            format!(r#"{{"verb":"read","somewhere":true,"scope":{{"space":"config",{scope}}}}}"#);
        let authority = secured.member.authority();
        let answer = send_request(&authority, "POST /v1/access/can", &headers, &question).await;
        assert_eq!(answer.json()["allowed"], is_allowed, "{scope}: {}", answer.body);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_files_of_spring_are_served_only_to_readers_of_their_layers() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let folder = tempfile::tempdir().unwrap();
    let files = [
        ("cart-prod.yml", 200),
        ("routes-prod.xml", 200),
        ("messages_de.properties", 200),
        ("cart-dev.yml", 404),
        ("routes-dev.xml", 404),
        ("billing-prod.yml", 404),
    ];
    for (name, _) in files {
        std::fs::write(folder.path().join(name), format!("file: {name}\n")).unwrap();
    }
    let import = format!("import spring {} --apply", folder.path().display());
    run_all(&secured, &[&import, "access grant add r read --config --path environment/prod/cart"])
        .await;

    let bearer = format!("Authorization: Bearer {}", secured.log_in("alice").await);
    for (name, status) in files {
        let request = format!("GET /spring/cart/prod/main/{name}");
        let response = send_request(&secured.member.authority(), &request, &[&bearer], "").await;
        assert_eq!(response.status, status, "{name}: {}", response.body);
        assert_eq!(response.body == format!("file: {name}\n"), status == 200, "{name}");
    }

    let put = format!("secret put cart/key --file {}/cart-dev.yml", folder.path().display());
    let set = "config set cart/application /file ${secret:cart/key} --env prod";
    let grant = "access grant add r reveal --config --path secret/environment/prod/cart";
    for (commands, is_revealed) in [(&[put.as_str(), set][..], false), (&[grant][..], true)] {
        run_all(&secured, commands).await;
        let request = "GET /spring/cart/prod/main/cart-prod.yml";
        let response = send_request(&secured.member.authority(), request, &[&bearer], "").await;
        assert_eq!(response.body.contains("cart-dev.yml"), is_revealed, "{}", response.body);
    }
    secured.member.stop().await;
}
