//! Documents that look like Meridian's own are ordinary, until a schema or a command says otherwise.

use super::SecuredMember;
use super::configuration::run_all;
use super::team::expect;

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_or_a_command_gives_a_document_its_purpose() {
    let secured = SecuredMember::with(&[]).await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(format!("{name}.yaml"));
        std::fs::write(&path, text).unwrap();
        format!("--file {}", path.display())
    };
    let set = |name: &str, text: &str| format!("config set shop/{name} {}", file(name, text));

    let narrower = "$schema: http://json-schema.org/draft-07/schema#\nrequired: [maxSurge]";
    let lines = [
        "env create dev",
        "app create shop",
        "config set shop/limits /max 1",
        &set("ab", "experiments: [{name: a, kind: ab, duration: 7d, variants: [x]}]\nowner:"),
        &set("canary", "steps: [setWeight: 5]\ncanaryService: a\nbake:\nanalysis:\n  metrics:"),
        &set("typo", "steps: [setWeight: 5]\nanalisys: {}"),
        &set("chaos", "experiments: [{name: a, kind: PodChaos, duration: 1m}]\nabortCondition: []"),
        &set("policy", "severities: [{level: SEV1, criteria: a, freezeChange: true}]"),
        &format!("schema put plan --extends catalogue:canary {}", file("schema", narrower)),
        "schema bind plan shop/bound",
        "config set shop/limits /max 2 -e dev --propose=more",
    ];
    run_all(&secured, &lines).await;

    for (line, expected) in [
        ("config get shop/ab", "ok null"),
        (
            &set("bound", "steps: [setWeight: 5]\nbake:\nmaxSurge: 1"),
            "ok Meridian ignores /maxSurge",
        ),
        ("config unset shop/bound /maxSurge", "no is required"),
        ("rollout start more --plan shop/typo", "no analysis"),
        ("rollout start more --plan shop/canary", "ok"),
        ("chaos start shop/chaos a --env dev", "no abortConditions"),
        ("incident open down --severity 1 --policy shop/policy", "ok"),
        ("incident timeline 1", "ok freezeChanges"),
    ] {
        expect(&secured, &[(&secured.root, line, expected)]).await;
    }
}
