//! What was read can be written back: it changes nothing, or is refused because of a mask.

use std::process::Stdio;

use tempfile::TempDir;
use tokio::process::Command;

use crate::access::team::join;
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;

const SETTINGS: &str = r#"# Comments, order and digits stay.
rate: 1.50
host: db1
url: "pg://app:${secret:shop/db}@db1/shop"
alias: ${ref:#/url}
api: https://${ref:#/host}/v1
arguments: [--password, "${secret:shop/db}"]
literal: $${ref:none}
"#;

const FLAGS: &str = r#"flags:
  pay:
    variants: {"on": "${secret:shop/db}", "off": none}
    default: "off"
    rules:
      - {name: staff, if: {attribute: team, in: "${ref:teams#/staff}"}, serve: "on"}
      - {name: key, if: {attribute: key, equals: "${secret:shop/db}"}, serve: "on"}
"#;

const IN_PLACE_OF_SECRET: &str = "has the mask ******** in place of a secret";
const IN_PLACE_OF_VALUE: &str = "has the mask ******** in place of a hidden value";
const COPY: &str = "has the mask ******** where another layer has a secret";
const AS_SECRET: &str = "is a mask, and would replace the secret";

/// A member with references and secrets, and a folder for files.
struct Shop {
    secured: SecuredMember,
    /// The session of a user who may write, but lacks `reveal`.
    editor: String,
    folder: TempDir,
}

impl Shop {
    async fn start() -> Self {
        let secured = SecuredMember::with(&[("encryption", "true")]).await;
        let editor = join(&secured, "ed", &["meridian:editor"]).await;
        let shop = Self { secured, editor, folder: tempfile::tempdir().unwrap() };
        std::fs::write(shop.folder.path().join("settings.yaml"), SETTINGS).unwrap();
        std::fs::write(shop.folder.path().join("flags.yaml"), FLAGS).unwrap();
        let setup = r#"m env create prod; m app create shop; m kv put greeting hello
            printf kq8Zr2vL0pXw | m secret put shop/db
            m config set shop/teams /staff '["qa","ops"]'
            m config set shop/limits /max 5; m config set shop/limits /mode fast
            m config set shop/settings -f settings.yaml; m config set shop/flags -f flags.yaml
            echo '{"type": "object"}' | m schema put limits -f -"#;
        shop.succeed(&shop.secured.root, setup).await;
        shop
    }

    /// Runs a script in which `m` is the program. Returns whether it succeeded, and its output.
    async fn run(&self, session: &str, script: &str) -> (bool, String) {
        let command = Command::new("sh")
            .args(["-ec", &format!(r#"m() {{ "$PROGRAM" "$@"; }}; {script}"#)])
            .current_dir(self.folder.path())
            .env("PROGRAM", test_support::program())
            .env("EDITOR", "true")
            .env("MERIDIAN_ENDPOINTS", self.secured.member.authority())
            .env("MERIDIAN_TOKEN", session)
            .env_remove("MERIDIAN_TENANT")
            .env_remove("VISUAL")
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        let output = within_timeout(command).await.unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(text).unwrap())
    }

    async fn succeed(&self, session: &str, script: &str) -> String {
        let (succeeded, output) = self.run(session, script).await;
        assert!(succeeded, "{script}: {output}");
        output
    }

    async fn refuse(&self, session: &str, script: &str, why: &str) {
        let (succeeded, output) = self.run(session, script).await;
        assert!(!succeeded && output.contains(why), "{script}: {output}");
    }

    /// The last change of configuration, and all that has none.
    async fn state(&self) -> String {
        let script = "m config history --limit 1 -o json; m access export; m secret get shop/db; \
                      m kv get greeting";
        self.succeed(&self.secured.root, script).await
    }
}

/// Each writing command, with a script that gives it what was read.
const PAIRS: [(&str, &str); 13] = [
    ("config set", "m config layer shop/settings > f.yaml; m config set shop/settings -f f.yaml"),
    ("config set", "m config layer shop/limits > f.yaml; m config set shop/limits -f f.yaml"),
    ("config set", "m config get shop/limits > f.yaml; m config set shop/limits -f f.yaml"),
    ("config set", "m config set shop/limits /max $(m config get shop/limits /max)"),
    ("config edit", "m config edit shop/settings; m config edit shop/flags --format json"),
    ("flag set", "m flag set shop/pay --variant 'on=${secret:shop/db}' --env prod"),
    ("schema put", "m schema show limits > f.json; m schema put limits -f f.json"),
    ("apply", "rm -rf conf; m export conf; m apply -f conf"),
    ("kv put", r#"m kv put greeting "$(m kv get greeting --print-value-only)""#),
    ("secret put", "m secret get shop/db > f; m secret put shop/db < f"),
    ("access apply", "m access export > f.json; m access apply -f f.json"),
    ("access policy set", "m access policy show -o json > f.json; m access policy set -f f.json"),
    ("access trust set", "m access trust show > f.json; m access trust set -f f.json"),
];

/// The writing commands whose input no command prints. Imports read the files of other systems.
const WITHOUT_READER: [&str; 8] = [
    "access role put",
    "backup set",
    "change apply",
    "freeze set",
    "label set",
    "placement set",
    "recover apply",
    "rotation set",
];

#[test]
fn every_writing_command_of_the_reference_has_its_pair() {
    let reference = include_str!("../../../docs/reference/commands.md");
    let commands = reference.lines().filter_map(|line| line.strip_prefix("## meridian "));
    let writes = |command: &&str| {
        matches!(command.rsplit(' ').next(), Some("set" | "put" | "edit" | "apply"))
    };
    let mut listed: Vec<&str> = commands.filter(writes).collect();
    let mut known: Vec<&str> = PAIRS.iter().map(|(command, _)| *command).collect();
    known.extend(WITHOUT_READER);
    listed.sort_unstable();
    known.sort_unstable();
    known.dedup();
    assert_eq!(listed, known);
}

#[tokio::test(flavor = "multi_thread")]
async fn unchanged_input_changes_nothing_with_and_without_reveal() {
    let shop = Shop::start().await;
    let before = shop.state().await;
    for (command, script) in PAIRS {
        shop.succeed(&shop.secured.root, script).await;
        if command.starts_with("config") || command == "flag set" {
            shop.succeed(&shop.editor, script).await;
        } else {
            let (succeeded, output) = shop.run(&shop.editor, script).await;
            assert!(succeeded || output.contains("permission denied"), "{script}: {output}");
        }
        assert_eq!(shop.state().await, before, "{script}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mask_replaces_no_secret_and_no_hidden_value_on_any_route() {
    let shop = Shop::start().await;
    let (root, before) = (&*shop.secured.root, shop.state().await);
    for script in [
        "m config get shop/settings | grep -v literal >f.yaml; m config set shop/settings -f f.yaml",
        "m config set shop/settings -f f.yaml --env prod --propose",
        "sed s/^url/dsn/ f.yaml | grep dsn | m config set shop/settings -f - --format yaml",
        "m config set shop/settings /url 'pg://app:********@db2/shop' --env prod",
        "m config set shop/settings /alias 'pg://app:******** (version 1)@db2' --region eu",
        r#"m config set shop/settings /arguments '["-v","--password","********"]'"#,
        "m flag set shop/pay --variant 'on=x********' --env prod",
    ] {
        shop.refuse(&shop.editor, script, IN_PLACE_OF_SECRET).await;
    }
    for script in [
        "m config set shop/copy -f f.yaml",
        "m config set shop/copy /db/url 'pg://app:********@db2/shop' --env prod",
    ] {
        shop.refuse(&shop.editor, script, COPY).await;
    }
    for (script, why) in [
        ("m export conf; cp f.yaml $(grep -rl Comments conf); m apply -f conf", IN_PLACE_OF_SECRET),
        (
            "m change create --secret shop/db=flags.yaml --content shop/settings@environment/prod=f.yaml",
            IN_PLACE_OF_SECRET,
        ),
        (
            "m config get shop/limits --masked > f.yaml; m config set shop/limits -f f.yaml",
            IN_PLACE_OF_VALUE,
        ),
        ("echo 'new: 1' >> f.yaml; m config set shop/limits -f f.yaml -e prod", IN_PLACE_OF_VALUE),
        ("m secret get shop/db --masked > f; m secret put shop/db < f", AS_SECRET),
        ("m secret put shop/db --env prod --subject ann < f", AS_SECRET),
        ("echo '********0pXw' | m change create --secret shop/db=-", AS_SECRET),
    ] {
        shop.refuse(root, script, why).await;
    }

    let (bearer, vault) =
        (format!("Authorization: Bearer {root}"), format!("X-Vault-Token: {root}"));
    let layer = r#"{"application":"shop","document":"settings","place":"defaults"}"#;
    let edit = format!(r#"{{"set_path":{{"layer":{layer},"path":"/url","value":"********"}}}}"#);
    let change = format!(r#"{{"edits":[{edit}]}}"#);
    let object = r#"{"data":{"value":"********"}}"#;
    for (request, header, body, why) in [
        ("POST /v1/changes", &*bearer, &*change, IN_PLACE_OF_SECRET),
        ("PUT /vault/v1/secret/data/shop/db", &*vault, object, AS_SECRET),
    ] {
        let headers = [header, "Content-Type: application/json"];
        let answer = send_request(&shop.secured.member.authority(), request, &headers, body).await;
        assert!(answer.status >= 400 && answer.body.contains(why), "{request}: {}", answer.body);
    }
    assert_eq!(shop.state().await, before);

    // Asterisks are a value wherever they replace nothing that is masked.
    let literal = "m config set shop/settings /banner '******** sale ********'
        m config set shop/limits /mode '********'
        m config set shop/copy /url '****************'
        m config layer shop/settings | sed s/db1/db2/ | m config set shop/settings -f - --format yaml
        m config set shop/limits /max '********' --env prod --propose=late";
    shop.succeed(&shop.editor, literal).await;
    let twice = "printf '********' > f; m secret put shop/stars < f; m secret put shop/stars < f";
    shop.succeed(root, twice).await;

    // The secret is newer than the waiting change.
    shop.succeed(root, "m config set shop/limits /max '${secret:shop/db}'").await;
    shop.refuse(root, "m change apply late", IN_PLACE_OF_SECRET).await;

    // This user sees every value as a mask.
    let role = "m access role put blind; m access grant add blind read_masked,write --whole-tenant";
    shop.succeed(root, role).await;
    let blind = join(&shop.secured, "bea", &["blind"]).await;
    shop.refuse(&blind, "m config set shop/settings /host '********'", IN_PLACE_OF_VALUE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_layer_with_null_is_not_printed_in_a_format_without_it() {
    let shop = Shop::start().await;
    shop.succeed(&shop.editor, "m config set shop/limits /max null --env prod").await;
    for format in ["toml", "properties", "env"] {
        let script = format!("m config layer shop/limits --env prod --format {format}");
        shop.refuse(&shop.editor, &script, "cannot express null").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_variables_of_a_layer_do_not_replace_its_values() {
    let shop = Shop::start().await;
    let read = "m config layer shop/limits --format env | sed s/5/6/ > f.env";
    shop.succeed(&shop.editor, read).await;
    shop.refuse(&shop.editor, "m config set shop/limits -f f.env", "MAX would replace").await;
    shop.succeed(&shop.editor, "m config set shop/new -f f.env; m config set shop/new -f f.env")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_apply_keeps_the_way_back_to_the_earlier_secret() {
    let shop = Shop::start().await;
    let (root, apply) = (&*shop.secured.root, "printf new | m apply -f conf --secret shop/db=-");
    let edit = |host| format!(r#"sed -i "s/db[0-9]/{host}/" $(grep -rl Comments conf)"#);
    shop.succeed(root, &format!("m export conf; {}; {apply}", edit("db2"))).await;
    for options in ["", "--propose"] {
        let output = shop.succeed(root, &format!("{apply} {options}")).await;
        assert!(output.contains("no differences"), "{output}");
    }
    shop.succeed(root, &format!("{}; {apply}", edit("db3"))).await;

    // Others must not learn whether they have guessed the value.
    let output = shop.succeed(&shop.editor, &format!("{apply} --dry-run")).await;
    assert!(output.contains("version 3"), "{output}");
    let output =
        shop.succeed(root, "m secret rollback shop/db; m config get shop/settings /url").await;
    assert!(output.contains("pg://app:kq8Zr2vL0pXw@db3"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_keeps_the_secret_that_somebody_has_reverted_or_replaced() {
    let shop = Shop::start().await;
    let root = &*shop.secured.root;
    let apply = |value: &str| format!("printf {value} | m apply -f conf --secret shop/db=-");
    let url = async || shop.succeed(root, "m config get shop/settings /url").await;
    let moved =
        format!("m export conf >&2; sed -i s/db1/db2/ $(grep -rl Comments conf); {}", apply("new"));
    shop.succeed(&shop.editor, &moved).await;
    let last = shop.succeed(root, "m config history --limit 1 -o json").await;
    let last: serde_json::Value = serde_json::from_str(&last).unwrap();
    shop.succeed(root, &format!("m change revert {}", last["changes"][0]["id"])).await;

    let output = shop.succeed(&shop.editor, &apply("new")).await;
    assert!(output.contains("the secret shop/db stays as it is"), "{output}");
    assert_eq!(url().await, "pg://app:kq8Zr2vL0pXw@db1/shop\n");

    // An unrelated merge during an incident.
    shop.succeed(root, "printf backup | m secret put shop/db").await;
    let unrelated = format!("sed -i s/fast/slow/ $(grep -rl fast conf); {}", apply("new"));
    let output = shop.succeed(&shop.editor, &unrelated).await;
    assert!(output.contains("the secret shop/db stays as it is"), "{output}");
    shop.refuse(&shop.editor, &apply("third"), "replace it with --overwrite").await;
    shop.succeed(&shop.editor, &apply("backup")).await;
    assert_eq!(url().await, "pg://app:backup@db1/shop\n");

    shop.succeed(&shop.editor, &format!("{} --overwrite", apply("third"))).await;
    assert_eq!(url().await, "pg://app:third@db2/shop\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: git"]
async fn an_outdated_checkout_does_not_bring_its_secret_back() {
    let shop = Shop::start().await;
    let start = r#"g() { git -c user.name=ann -c user.email=ann@example.com "$@"; }
        job() { printf $1 | m apply -f conf --secret shop/db=-; }"#;
    let merges = "m export conf; g init -b main; g add .
        for key in old new; do g commit --allow-empty -m merge; job $key; done";
    shop.succeed(&shop.editor, &format!("{start}; {merges}")).await;
    let retry = format!("{start}; g checkout HEAD~; job old");
    shop.refuse(&shop.editor, &retry, "lacks the commit").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_export_of_a_team_has_no_conflict_after_a_change_of_others() {
    let shop = Shop::start().await;
    let team = join(&shop.secured, "tia", &["meridian:editor/shop"]).await;
    shop.succeed(&shop.secured.root, "m env create staging").await;
    let edit = "m export conf; sed -i s/fast/slow/ $(grep -rl fast conf); m plan -f conf";
    let output = shop.succeed(&team, edit).await;
    assert!(output.contains("slow"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revealed_secret_does_not_replace_its_reference() {
    let shop = Shop::start().await;
    let (root, before) = (&*shop.secured.root, shop.state().await);
    for script in [
        "m config get shop/settings | grep -v literal >f.yaml; m config set shop/settings -f f.yaml",
        "sed s/db1/db2/ f.yaml | m config set shop/settings -f - --format yaml --env prod --propose",
        r#"m config set shop/settings /arguments "$(m config get shop/settings /arguments --format json)""#,
    ] {
        shop.refuse(root, script, "would get the value of a secret as text").await;
    }
    assert_eq!(shop.state().await, before);

    // A refusal would confirm a guess.
    let guess = "m config set shop/settings /url pg://app:kq8Zr2vL0pXw@db1/shop --env prod";
    shop.succeed(&shop.editor, guess).await;
    shop.succeed(root, "m config set shop/settings /url pg://app:local@db1/shop").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_of_secrets_names_those_that_keep_another_value() {
    let shop = Shop::start().await;
    for (session, value, remark) in [
        (&shop.secured.root, "kq8Zr2vL0pXw", "not changed\n\nnothing"),
        (&shop.secured.root, "other", "db: the secret keeps another value"),
        (&shop.editor, "other", "db: the secret keeps its value"),
    ] {
        let script = format!("echo db={value} | m secret import env - --application shop --apply");
        let output = shop.succeed(session, &script).await;
        assert!(output.contains(remark) && output.contains("nothing to write"), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn references_stay_in_edited_flags_and_fixed_text_gets_a_hint() {
    let shop = Shop::start().await;
    let rules = "m flag rule shop/pay beta --attribute plan=beta --serve on --env prod
        m flag rollout shop/pay 10 --variant on --env prod";
    let output = shop.succeed(&shop.editor, rules).await;
    assert!(!output.contains("fixed text"), "{output}");
    let layer = shop.succeed(&shop.editor, "m config layer shop/flags --env prod").await;
    assert!(
        layer.contains("${ref:teams#/staff}") && layer.contains("${secret:shop/db}"),
        "{layer}"
    );

    for (edit, is_fixed) in [
        ("/api https://db1/v2 --env prod --dry-run", true),
        ("/api 'https://${ref:#/host}/v2' --env prod", false),
        ("/host db2 --env prod", false),
        ("/url pg://db1/shop", true),
    ] {
        let script = format!("m config set shop/settings {edit} -o json");
        let output = shop.succeed(&shop.editor, &script).await;
        assert_eq!(output.contains(r#""kind":"fixed-text""#), is_fixed, "{edit}: {output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mask_replaces_no_secret_that_the_same_file_adds_elsewhere() {
    let shop = Shop::start().await;
    shop.succeed(&shop.editor, "m config set shop/pair /first '${secret:shop/db}'").await;
    let script = r#"echo '{"first": "********", "second": "${secret:shop/db}"}' > pair.json
        m config set shop/pair -f pair.json"#;
    shop.refuse(&shop.editor, script, IN_PLACE_OF_SECRET).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unchanged_file_brings_a_deleted_layer_back_only_with_overwrite() {
    let shop = Shop::start().await;
    let (root, read) = (&*shop.secured.root, "m config get shop/limits /max --env prod");
    let script = "m config set shop/limits /max 7 --env prod; m export conf; m apply -f conf
        m config unset shop/limits --env prod; m apply -f conf";
    let output = shop.succeed(root, script).await;
    assert!(output.contains("stays deleted"), "{output}");
    assert_eq!(shop.succeed(root, read).await, "5\n");

    shop.succeed(root, "m apply -f conf --overwrite").await;
    assert_eq!(shop.succeed(root, read).await, "7\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_of_a_file_does_not_undo_the_rollback_of_its_new_layer() {
    let shop = Shop::start().await;
    let (root, read) = (&*shop.secured.root, "m config get shop/limits /max --env prod");
    let launch = "m export conf; m apply -f conf; m label set dark
        mkdir -p conf/documents/shop/limits/environment";
    shop.succeed(root, launch).await;
    let apply = |values: &str| {
        format!(
            "echo '{values}' > conf/documents/shop/limits/environment/prod.yaml; m apply -f conf"
        )
    };
    let roll_back = "m config rollback --to dark";
    shop.succeed(root, &format!("{}; {roll_back}", apply("{max: 7, min: 1}"))).await;

    // Both sides have changed `min`, and the file can win against the rollback only on request.
    shop.refuse(root, &apply("{max: 7, min: 2}"), "in change c-").await;
    for values in ["{max: 7}", "{max: 7, wait: 3}"] {
        let output = shop.succeed(root, &apply(values)).await;
        assert!(output.contains("stays deleted"), "{values}: {output}");
        assert_eq!(shop.succeed(root, read).await, "5\n", "{values}");
    }
    assert_eq!(shop.succeed(root, &read.replace("max", "wait")).await, "3\n");

    // A file without any of the deleted values is new.
    shop.succeed(root, &format!("m config rollback --to dark; {}", apply("{max: 8}"))).await;
    assert_eq!(shop.succeed(root, read).await, "8\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relaunch_from_files_is_refused_or_complete() {
    let shop = Shop::start().await;
    let root = &*shop.secured.root;
    let write =
        |file: &str, values: &str| format!("echo '{values}' > conf/documents/shop/{file}.yaml");
    let launch = [
        "m config set shop/route /gateway old; m export conf; m apply -f conf; m label set dark"
            .into(),
        "mkdir -p conf/documents/shop/psp/environment conf/documents/shop/limits/environment"
            .into(),
        write("route/defaults", "{gateway: new}"),
        write("psp/defaults", "{url: sandbox, api: v1}"),
        write("psp/environment/prod", "{url: live}"),
        write("limits/environment/prod", "{pay: {retries: 9}}"),
        "m apply -f conf; m config rollback --to dark -o json > rollback.json".into(),
    ];
    shop.succeed(root, &launch.join("\n")).await;
    let apply = |file, values| format!("{}; m apply -f conf", write(file, values));
    let read =
        async |what: &str| shop.run(root, &format!("m config get shop/{what} --env prod")).await;

    // The override of another team is applied alone, but a part of a document is not.
    shop.succeed(root, &apply("limits/environment/prod", "{pay: {retries: 9, wait: 1}}")).await;
    assert_eq!(read("limits /pay").await, (true, "wait: 1\n".into()));
    shop.refuse(root, &apply("psp/environment/prod", "{url: other}"), "(deleted by").await;
    shop.succeed(root, &apply("psp/environment/prod", "{url: live}")).await;
    for values in ["{url: sandbox, api: v1, key: 1}", "{url: sandbox, api: v2}"] {
        shop.refuse(root, &apply("psp/defaults", values), "(deleted by user:root").await;
    }

    let settle = "grep -o 'c-[0-9a-f]\\{12\\}' rollback.json | head -1 > conf/.meridian-overwrite";
    shop.succeed(root, &format!("{settle}; m apply -f conf")).await;
    for (what, value) in [
        ("psp /url", "live"),
        ("psp /api", "v2"),
        ("route /gateway", "new"),
        ("limits /pay/retries", "9"),
    ] {
        assert_eq!(read(what).await, (true, format!("{value}\n")), "{what}");
    }
    assert!(shop.succeed(root, "m apply -f conf").await.contains("no differences"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_export_of_an_owner_has_the_documents_that_belong_to_nobody() {
    let shop = Shop::start().await;
    let script = "m export conf --owner team; cat conf/documents/shop/limits/defaults.*";
    let output = shop.succeed(&shop.secured.root, script).await;
    assert!(output.contains("fast"), "{output}");
}
