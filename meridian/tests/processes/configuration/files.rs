//! Directories of configuration, imports, scheduled changes, freeze windows and labels.

use super::Member;
use crate::live::member::wait_until;

impl Member {
    /// Writes a file below the directory `conf`.
    pub(super) fn conf(&self, name: &str, text: &str) {
        let path = self.dir.path().join("conf").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
}

#[test]
fn a_directory_is_applied_and_pruned_without_overwriting_other_changes() {
    let member = Member::start();
    let folder = member.dir.path().join("conf").display().to_string();
    member.conf("environments.yaml", "base: {}\nprod: {parent: base}\n");
    member.conf("applications.yaml", "checkout: {description: pays}\n");
    member.conf("schemas/limits.yaml", "properties:\n  max: {maximum: 100}\n");
    member.conf("bindings.yaml", "- {document: checkout/limits, schema: limits}\n");
    member.conf("documents/checkout/limits/defaults.yaml", "max: 10\nwait: 1.50\n");
    member.conf("documents/checkout/limits/environment/prod.toml", "max = 500\n");
    member.conf("documents/_all/tags/defaults.json", r#"{"team":"core"}"#);

    // The same error is found without a cluster and with one, and nothing is written.
    let offline = format!("--endpoints http://127.0.0.1:1 validate -f {folder}");
    member.assert_rejected("ann", &offline, "environment prod");
    member.assert_rejected("ann", &format!("-o json apply -f {folder}"), "CONFIG_INVALID");
    assert_eq!(member.run_ok("ann", "-o simple env list"), "");
    member.conf("documents/checkout/limits/environment/prod.toml", "max = 50\n");
    assert!(member.run_ok("ann", &offline).contains("documents: valid"));
    let plan = member.run_ok("ann", &format!("plan -f {folder}"));
    assert!(plan.contains("checkout/limits") && plan.contains("/max"), "{plan}");
    assert_eq!(member.run_ok("ann", "-o simple env list"), "");

    let done = member.run_ok("ann", &format!("apply -f {folder} -m first"));
    assert!(done.contains("8 edits"), "{done}");
    assert!(member.shows("prod").contains("50") && member.shows("prod").contains("1.50"));
    assert!(member.run_ok("ann", &format!("apply -f {folder}")).contains("no differences"));

    // One file differs: one edit.
    member.conf("documents/checkout/limits/defaults.yaml", "max: 11\nwait: 1.50\n");
    let done = member.run_ok("ann", &format!("apply -f {folder}"));
    assert!(done.contains("1 edit"), "{done}");

    // A layer that another author changed is only replaced with --overwrite.
    member.run_ok("bob", "config set checkout/limits /max 60 --env prod");
    let kept = member.run_ok("ann", &format!("apply -f {folder}"));
    assert!(kept.contains("as:bob") && member.shows("prod").contains("60"), "{kept}");
    let copy = member.dir.path().join("copy");
    let arguments = format!("export {}", copy.display());
    member.run_ok("ann", &arguments);
    let text =
        std::fs::read_to_string(copy.join("documents/checkout/limits/environment/prod.toml"));
    assert_eq!(text.unwrap(), "max = 60\n");
    let arguments = format!("apply -f {}", copy.display());
    assert!(member.run_ok("ann", &arguments).contains("no differences"));
    member.run_ok("ann", &format!("apply -f {folder} --overwrite"));
    assert!(member.shows("prod").contains("50"));

    // --prune deletes objects that the directory created and no longer contains; those of others stay.
    member.run_ok("bob", "app create theirs");
    member.run_ok("bob", "config set theirs/doc /a 1");
    let conf = member.dir.path().join("conf");
    std::fs::remove_file(conf.join("documents/_all/tags/defaults.json")).unwrap();
    std::fs::remove_file(conf.join("bindings.yaml")).unwrap();
    std::fs::remove_dir_all(conf.join("schemas")).unwrap();
    assert!(member.run_ok("ann", &format!("apply -f {folder}")).contains("no differences"));
    let done = member.run_ok("ann", &format!("apply -f {folder} --prune"));
    assert!(done.contains("3 edits"), "{done}");
    assert_eq!(member.run_ok("ann", "-o simple schema list"), "");
    member.run_ok("ann", "config get theirs/doc");
}

#[test]
fn configuration_of_other_tools_is_imported_to_a_layer() {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    let shown = |member: &Member| -> String { member.shows("prod").split_whitespace().collect() };
    member.run_ok("ann", "kv put old/limits/max 7");
    member.run_ok("ann", "kv put old/name some-text");
    member.run_ok("ann", "import checkout/limits --etcd old/");
    assert_eq!(shown(&member), r#"{"limits":{"max":7},"name":"some-text"}"#);
    let consul =
        r#"[{"key":"a/","flags":0,"value":""},{"key":"a/b","flags":0,"value":"MS41MA=="}]"#;
    let file = member.file("consul.json", consul);
    member.run_ok("ann", &format!("import checkout/limits --consul {file} --env prod"));
    assert!(shown(&member).ends_with(r#""some-text","a":{"b":"1.50"}}"#));
    let file = member.file("app.properties", "a.c=true\n");
    member.run_ok("ann", &format!("import checkout/limits --file {file} --env prod"));
    assert!(shown(&member).ends_with(r#""some-text","a":{"c":true}}"#));
    let file = member.file("app.env", "export X='y z'\nN=1\n");
    member.run_ok("ann", &format!("import checkout/limits --file {file}"));
    assert_eq!(shown(&member), r#"{"X":"yz","N":1,"a":{"c":true}}"#);
    member.assert_rejected("ann", "import checkout/limits --etcd nothing/", "nothing to import");
    // `config layer` shows the content of one layer.
    assert!(member.run_ok("ann", "config layer checkout/limits --env prod").contains("c: true"));
}

#[test]
fn files_keep_their_text_and_errors_name_them() {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    let (good, bad) = (member.file("good.yaml", "a: 1\n"), member.file("bad.yaml", "a: [\n"));
    for arguments in [
        format!("config set checkout/limits --file {bad}"),
        format!("config validate checkout/limits --file {bad}"),
        format!("change create --content checkout/a={good} --content checkout/b={bad}"),
    ] {
        member.assert_rejected("ann", &arguments, "bad.yaml: ");
    }

    // YAML would fold a certificate to one line.
    let certificate = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n";
    let file = member.file("ca", certificate);
    let arguments = format!("import checkout/ca --file {file}");
    member.assert_rejected("ann", &arguments, "--format");
    member.run_ok("ann", &format!("{arguments} --format text"));
    let found = member.run_ok("ann", "config get checkout/ca --format text");
    assert_eq!(found, certificate);

    // Both layers set `server.port`.
    let file = member.file("defaults.yaml", "server.port: 8080\nserver.name: shop\n");
    member.run_ok("ann", &format!("config set checkout/web --file {file}"));
    let file = member.file("prod.yaml", "server: {port: 9090}\n");
    member.run_ok("ann", &format!("config set checkout/web --file {file} --env prod"));
    let get = "config get checkout/web --env prod --format";
    let found = member.run_ok("ann", &format!("{get} properties"));
    assert_eq!(found, "server\\.name=shop\nserver.port=9090\n");
    let found = member.run_ok("ann", &format!("{get} env"));
    assert_eq!(found, "SERVER_NAME=\"shop\"\nSERVER_PORT=\"9090\"\n");
    let found = member.run_ok("ann", "run checkout/web --env prod --pristine -- env");
    let mut variables: Vec<&str> = found.lines().collect();
    variables.sort_unstable();
    assert_eq!(
        variables,
        [
            "SERVER_NAME=shop",
            "SERVER_PORT=9090",
            "meridian: punctuation becomes _ (--exact-names keeps it): /server.name"
        ]
    );
    let to = |name: &str| member.dir.path().join(name);
    let entry = |name| format!("[[file]]\nto = {:?}\ndocument = \"checkout/web\"\n", to(name));
    let files = ["web.properties", "web.json"].map(entry).concat();
    let text = format!(
        "[[file]]\nto = {:?}\ndocument = \"checkout/ca\"\nformat = \"text\"\n",
        to("ca.crt")
    );
    let plan = format!("environment = \"prod\"\n{files}{text}");
    let plan = member.file("agent.toml", &plan);
    member.run_ok("ann", &format!("agent --config {plan} --once"));
    let written = |name| std::fs::read_to_string(to(name)).unwrap();
    assert_eq!(written("web.properties"), "server\\.name=shop\nserver.port=9090\n");
    assert!(written("web.json").contains("8080"));
    assert_eq!(written("ca.crt"), certificate);
}

#[test]
fn repositories_and_trees_are_imported_after_a_plan() {
    let member = Member::start();
    member.conf("application.yml", "log: info\n");
    member.conf("checkout.yml", "max: 1\n---\nspring.config.activate.on-profile: prod\nmax: 2\n");
    member.conf("readme.md", "# not configuration\n");
    let folder = member.dir.path().join("conf").display().to_string();
    let arguments = format!("import spring {folder}");
    let plan = member.run_ok("ann", &arguments);
    for part in [
        "application.yml -> */application at defaults",
        "checkout.yml, document 2 -> checkout/application at environment/prod",
        "+ /max 2",
        "readme.md: it does not look like a file of a service",
        "use --apply",
    ] {
        assert!(plan.contains(part), "{part}: {plan}");
    }
    assert_eq!(member.run_ok("ann", "-o simple env list"), "");
    member.run_ok("ann", &format!("{arguments} --apply -m moved"));
    let shown = |environment: &str| {
        let arguments = format!("config get checkout/application --format json {environment}");
        let output = member.run_ok("ann", &arguments);
        output.split_whitespace().collect::<String>()
    };
    assert_eq!(shown("--env prod"), r#"{"log":"info","max":2}"#);
    assert_eq!(shown(""), r#"{"log":"info","max":1}"#);
    assert!(member.run_ok("ann", &arguments).contains("no differences"));

    // Content that another author changed is not replaced, and a file with profiles cannot be one layer.
    member.run_ok("bob", "config set checkout/application /max 3");
    assert!(member.run_ok("ann", &format!("{arguments} --apply")).contains("/max stays as it is"));
    member.conf("checkout.yml", "max: 4\n---\nspring.config.activate.on-profile: prod\nmax: 2\n");
    member.assert_rejected("ann", &arguments, "--overwrite");
    let file = member.dir.path().join("conf/checkout.yml");
    let arguments = format!("config set checkout/limits --file {}", file.display());
    member.assert_rejected("ann", &arguments, "meridian import spring");

    let consul = concat!(
        r#"[{"key":"config/pay/db","flags":0,"value":"cG9zdGdyZXM="},"#,
        r#"{"key":"config/pay/db/host","flags":0,"value":"ZGIuaW50ZXJuYWw="},"#,
        r#"{"key":"config/alone","flags":0,"value":"MQ=="}]"#,
    );
    let file = member.file("tree.json", consul);
    let output = member.run_ok("ann", &format!("-o json import consul {file}"));
    let output: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(output["not_converted"][0]["from"], "config/alone");
    assert_eq!(output["plan"]["items"][0]["what"], "application pay");
    member.run_ok("ann", &format!("import consul {file} --apply"));
    let output = crate::configuration::http::get(&member, "/spring/pay/default");
    assert!(output.contains(r#"{"db":"postgres","db.host":"db.internal"}"#), "{output}");
    member.conf("application.yml", "db: {host: other}\n");
    let other = format!("import spring {folder}/application.yml --to pay/application");
    member.assert_rejected("ann", &other, "--overwrite");

    member.run_ok("ann", "kv put /old/web/port 80");
    let arguments = "import etcd /old/ --to pay/web --env prod --apply";
    member.run_ok("ann", arguments);
    let output = member.run_ok("ann", "config get pay/web --env prod");
    assert_eq!(output, "web:\n  port: 80\n");
    member.assert_rejected("ann", "import etcd /none/", "no key has the prefix");
}

#[test]
fn rollback_restores_values_and_settings_only_on_request() {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    member.run_ok("ann", "config set checkout/limits /max 1");
    member.run_ok("ann", "label set before");
    member.run_ok("ann", "config set checkout/limits /max 2");
    member.run_ok("ann", "env change prod --approvals 1");
    let approvals = || {
        let output = member.run_ok("ann", "-o json env list");
        let output: serde_json::Value = serde_json::from_str(&output).unwrap();
        output["environments"][0]["approvals"].as_u64().unwrap()
    };
    let glass = "--break-glass -m test";
    member.run_ok("ann", &format!("config rollback --to before {glass}"));
    assert!(member.shows("prod").contains('1'));
    assert_eq!(approvals(), 1);
    let arguments = format!("config rollback --to before --with-settings {glass}");
    member.run_ok("ann", &arguments);
    assert_eq!(approvals(), 0);
}

#[test]
fn common_file_formats_and_values_are_read_correctly() {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    let get = |document: &str| -> String {
        let arguments = format!("config get checkout/{document} --env prod --format json");
        member.run_ok("ann", &arguments).split_whitespace().collect()
    };
    let set = |document: &str, name: &str, text: &str, env: &str| {
        let file = member.file(name, text);
        let arguments = format!("config set checkout/{document} --file {file} {env}");
        member.run_ok("ann", &arguments);
    };

    // An empty layer keeps inherited values.
    member.run_ok("ann", "config set checkout/limits /max -1");
    member.run_ok("ann", "config set checkout/limits /opts -Xmx512m --env prod");
    assert_eq!(get("limits"), r#"{"max":-1,"opts":"-Xmx512m"}"#);
    set("limits", "none.YML", "# max_items: 100\n", "--env prod");
    assert_eq!(get("limits"), r#"{"max":-1}"#);
    let file = member.file("limits.conf", "max: 1\n");
    for command in ["config set", "import"] {
        let arguments = format!("{command} checkout/limits --file {file}");
        member.assert_rejected("ann", &arguments, "--format");
    }

    // Variables are the same for `set`, `import` and `run`.
    let env = "\u{feff}export CORS=[\"https://a.example\"]\nPRICE='5$ # net'\n";
    set("env", ".env", env, "");
    let run = |arguments: &str| {
        member.run_ok("ann", &format!("run checkout/env --pristine -- {arguments}"))
    };
    let variables = run("/usr/bin/env");
    let expected = "CORS=[\"https://a.example\"]\nPRICE=5$ # net\n";
    assert_eq!(variables, expected);
    let file = member.dir.path().join(".env").display().to_string();
    member.run_ok("ann", &format!("import checkout/env --file {file}"));
    assert_eq!(run("/usr/bin/env"), expected);

    // A name with a value and names below it; one layer replaces either.
    let both = "key.converter=Json\nkey.converter.schemas.enable=true\n";
    set("connect", "connect.properties", both, "");
    set("connect", "prod.properties", "key.converter=Avro\n", "--env prod");
    let arguments = "config get checkout/connect --env prod --format properties";
    assert_eq!(
        member.run_ok("ann", arguments),
        "key.converter=Avro\nkey.converter.schemas.enable=true\n"
    );
    let explained = member.run_ok("ann", "config explain checkout/connect --env prod");
    assert!(explained.contains("Avro") && explained.contains("Json"), "{explained}");

    // They can be in different layers, also after an export.
    set("log", "log.properties", "level=INFO\n", "");
    set("log", "log.properties", "level.db=DEBUG\n", "--env prod");
    let arguments = "config get checkout/log --env prod --format properties";
    let levels = member.run_ok("ann", arguments);
    assert_eq!(levels, "level=INFO\nlevel.db=DEBUG\n");
    let directory = member.dir.path().join("exported").display().to_string();
    member.run_ok("ann", &format!("export {directory}"));
    let planned = member.run_ok("ann", &format!("plan -f {directory}"));
    assert!(planned.contains("no differences"), "{planned}");

    // Schemas of older drafts are converted.
    let schema = r##"{"$schema":"http://json-schema.org/draft-07/schema#","definitions":{"a":{"type":"integer"}},
        "properties":{"max":{"$ref":"#/definitions/a"}}}"##;
    let file = member.file("draft7.json", schema);
    member.run_ok("ann", &format!("schema put limits --file {file}"));
    member.run_ok("ann", "schema bind limits checkout/limits");
    member.assert_rejected("ann", "config set checkout/limits /max x", "integer");
    let file = member.file("none.yaml", "# nothing\n");
    member.assert_rejected("ann", &format!("schema put none --file {file}"), "a schema");

    // Times have an offset, or the time zone of the user.
    let freeze = "freeze set later --from 2099-12-24T01:00:00+01:00 --until 2099-12-24T02:00+0100";
    let done = member.run_ok("ann", freeze);
    assert!(done.contains("from 2099-12-24T00:00:00Z until 2099-12-24T01:00:00Z"), "{done}");
    let at = "config get checkout/limits --at 2099-12-24T01:00";
    let local = member
        .command("ann", &at.split(' ').collect::<Vec<_>>())
        .env("TZ", "EST5")
        .output()
        .unwrap();
    let output = String::from_utf8(local.stderr).unwrap();
    assert!(output.contains("(2099-12-24T06:00:00Z)"), "{output}");
}

#[test]
fn a_change_takes_effect_at_its_time_and_not_while_a_freeze_is_open() {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    member.run_ok("ann", "config set checkout/limits /max 1");
    member.run_ok("ann", "label set before");
    let soon = std::time::SystemTime::now() + std::time::Duration::from_secs(2);
    let soon = humantime::format_rfc3339_millis(soon);
    let edit = "--set checkout/limits#/max=2";
    member.run_ok("ann", &format!("change create later {edit} --not-before {soon}"));
    let arguments = "-o json change apply later";
    let (early, output) = member.run("ann", &arguments.split(' ').collect::<Vec<_>>());
    assert!(early || output.contains("CHANGE_NOT_YET"), "{output}");
    wait_until("the scheduled change is applied", || member.shows("prod").contains('2'));
    let history = member.run_ok("ann", "config history checkout/limits");
    assert!(history.contains("later"), "{history}");

    member.run_ok("ann", "freeze set holidays --for 1h -m quiet");
    assert!(member.run_ok("ann", "freeze list").contains("quiet"));
    member.assert_rejected("ann", "-o json config set checkout/limits /max 3", "FROZEN");
    let arguments = "freeze delete holidays";
    member.assert_rejected("ann", &format!("-o json {arguments}"), "FROZEN");
    member.run_ok("ann", &format!("{arguments} --break-glass -m over"));
    assert!(member.run_ok("ann", "label list").contains("before"));
    member.run_ok("ann", "config rollback --to before");
    assert!(member.shows("prod").contains('1'));
    member.run_ok("ann", "label delete before");
}
