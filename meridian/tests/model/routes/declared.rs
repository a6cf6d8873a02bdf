//! The routes without a table: those of Vault's API, the console, flags and alerts.
//!
//! A router cannot list its routes, so a test reads them from the source, and compares them with [`DECLARED`].

use std::collections::BTreeSet;
use std::path::Path;

use self::Use::{At, Exempt};

enum Use {
    /// Requests that begin like each of these must succeed.
    At(&'static [&'static str]),
    Exempt(#[expect(dead_code, reason = "for the reader")] &'static str),
}

const READS: Use = Exempt("it only reads, whatever the verb is");
const HAS_TABLE: Use = Exempt("its routes are in a table");

/// A file with the function that serves a route, or with a part of Vault's paths that its code distinguishes.
const DECLARED: &[(&str, Use)] = &[
    ("alerts/acknowledgements.rs serve", At(&["POST /webhooks/"])),
    ("alerts/alertmanager.rs serve", At(&["POST /api/v2/alerts", "POST /tenants/"])),
    ("console/mod.rs session::sign_in", At(&["POST /ui/session"])),
    ("console/mod.rs session::renew", At(&["POST /ui/session/renew"])),
    ("console/mod.rs session::end", At(&["POST /ui/session/end"])),
    ("console/mod.rs oidc::begin", Exempt("it needs a provider with a login page")),
    ("console/mod.rs command_line::confirm", At(&["POST /ui/session/command-line"])),
    ("console/mod.rs command_line::log_in", At(&["POST /ui/login"])),
    ("console/mod.rs command_line::log_out", At(&["POST /ui/logout"])),
    ("console/mod.rs async", Exempt("it answers with status 404")),
    ("experiment/tracking.rs track", At(&["POST /flags/shop/prod/ofrep/v1/track"])),
    ("flags/connect.rs serve", At(&["POST /flags/shop/prod/flagd.evaluation.v1.Service/"])),
    ("flags/ofrep.rs evaluate_all", At(&["POST /flags/shop/prod/ofrep/v1/evaluate/flags"])),
    ("flags/ofrep.rs evaluate_one", At(&["POST /flags/shop/prod/ofrep/v1/evaluate/flags/"])),
    ("flags/ofrep.rs explain", At(&["POST /flags/shop/prod/explain/"])),
    ("flags/ofrep.rs test", At(&["POST /flags/shop/prod/test/"])),
    ("gateway/mod.rs serve", HAS_TABLE),
    ("lib.rs filter", HAS_TABLE),
    ("http.rs show_version", READS),
    ("http.rs health", READS),
    ("http.rs live", READS),
    ("http.rs live_one", READS),
    ("http.rs ready", READS),
    ("http.rs ready_one", READS),
    ("http.rs show_metrics", READS),
    ("spring/mod.rs serve", READS),
    ("vault/mod.rs serve", At(&["POST /vault/v1/auth/jwt/login"])),
    ("vault/auth.rs lookup-self", READS),
    ("vault/auth.rs create", At(&["POST /vault/v1/auth/token/create"])),
    ("vault/auth.rs renew-self", At(&["POST /vault/v1/auth/token/renew-self"])),
    ("vault/auth.rs revoke-self", At(&["POST /vault/v1/auth/token/revoke-self"])),
    (
        "vault/write.rs data",
        At(&[
            "POST /vault/v1/secret/data/",
            "PUT /vault/v1/secret/data/",
            "PATCH /vault/v1/secret/data/",
            "DELETE /vault/v1/secret/data/",
        ]),
    ),
    (
        "vault/write.rs metadata",
        At(&[
            "POST /vault/v1/secret/metadata/",
            "PUT /vault/v1/secret/metadata/",
            "PATCH /vault/v1/secret/metadata/",
            "DELETE /vault/v1/secret/metadata/",
        ]),
    ),
    ("vault/write.rs delete", Exempt("it is always rejected")),
    ("vault/write.rs undelete", At(&["POST /vault/v1/secret/undelete/"])),
    ("vault/write.rs destroy", Exempt("it is always rejected")),
];

pub fn routes() -> impl Iterator<Item = &'static str> {
    DECLARED.iter().flat_map(|(_, how)| if let At(all) = how { *all } else { &[] }).copied()
}

/// The route of a request such as `POST /ui/login`.
pub fn find(line: &str) -> Option<&'static str> {
    routes().filter(|route| line.starts_with(route)).max_by_key(|route| route.len())
}

/// The functions that a file routes other verbs than `GET` to.
fn served(code: &str) -> Vec<&str> {
    let mut found = vec![];
    for rest in code.split(".route(").skip(1) {
        let mut depth = 1;
        let end = rest.find(|letter: char| {
            depth += i32::from(letter == '(') - i32::from(letter == ')');
            depth == 0
        });
        for verb in ["post(", "put(", "patch(", "delete(", "any(", " on("] {
            let arguments = rest[..end.unwrap()].split(verb).skip(1);
            found.extend(arguments.filter_map(|all| all.split([' ', ',', ')']).next()));
        }
    }
    // A function with its state, such as `post_service(serve.with_state(state))`.
    for verb in ["post", "put", "patch", "delete", "any", " on"] {
        let call = format!("{verb}_service(");
        let arguments = code.split(&call).skip(1);
        found.extend(arguments.filter_map(|all| all.trim_start().split(['.', ',', ')']).next()));
    }
    found
}

/// The texts at the start of arms such as `("data", "DELETE") =>`.
fn matched(code: &str) -> Vec<&str> {
    let arms = code.lines().map(str::trim).filter(|line| line.contains(") =>"));
    let firsts = arms.filter_map(|line| line.strip_prefix("(\"")?.split(',').next());
    firsts.flat_map(|first| first.split('"').step_by(2)).filter(|word| !word.is_empty()).collect()
}

fn collect(folder: &Path, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.to_str().unwrap().rsplit("/src/").next().unwrap();
        let name = name.trim_start_matches("service/");
        if path.is_dir() {
            collect(&path, found);
        } else if path.extension().is_some_and(|it| it == "rs") && !name.ends_with("tests.rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            let mut parts = served(code);
            if ["vault/auth.rs", "vault/write.rs"].contains(&name) {
                parts.extend(matched(code));
            }
            found.extend(parts.iter().map(|part| format!("{name} {part}")));
        }
    }
}

#[test]
fn every_route_in_the_source_is_declared() {
    let mut found = BTreeSet::new();
    for folder in ["", "data-plane", "delivery", "documents", "rest", "server"] {
        collect(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("../node").join(folder).join("src"),
            &mut found,
        );
    }
    let declared = DECLARED.iter().map(|(name, _)| (*name).to_owned()).collect();
    let different: Vec<_> = found.symmetric_difference(&declared).collect();
    assert!(different.is_empty(), "only in the source, or only in DECLARED: {different:?}");
}
