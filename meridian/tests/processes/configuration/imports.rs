//! Imports compare like `apply`: the target gets the source, and live edits stay.

use serde_json::{Value, json};

use super::Member;

fn with_checkout() -> Member {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    member
}

/// A flag of LaunchDarkly that is true for some users.
fn flags(is_on: bool, users: &[&str]) -> String {
    let pay = json!({
        "on": is_on, "variations": [true, false], "offVariation": 1, "fallthrough": {"variation": 1},
        "targets": [{"values": users, "variation": 0}],
    });
    json!({"flags": {"pay": pay}}).to_string()
}

#[test]
fn an_environment_evaluates_like_its_source_and_keeps_live_edits() {
    let member = with_checkout();
    let import = |text: &str, options: &str| {
        format!("flag import checkout {} {options}", member.file("flags.json", text))
    };
    let gets = |user: &str| {
        let line = format!("-o json flag evaluate checkout/pay --env prod --targeting-key {user}");
        serde_json::from_str::<Value>(&member.run_ok("ann", &line)).unwrap()["value"] == true
    };

    member.run_ok("ann", &import(&flags(false, &["tester"]), ""));
    for is_on in [true, false, true] {
        let line = import(&flags(is_on, &["ann"]), "--env prod");
        member.run_ok("ann", &line);
        assert_eq!((gets("ann"), gets("tester")), (is_on, false));
        assert!(member.run_ok("ann", &line).contains("nothing changed"));
    }

    member.run_ok("bob", "config set checkout/flags /flags/pay/users/bob on --env prod");
    let shown = member.run_ok("ann", &import(&flags(true, &["ann"]), "--env prod"));
    assert!(shown.contains("/flags/pay stays as it is") && gets("bob"), "{shown}");
    let changed = import(&flags(true, &["eve"]), "--env prod");
    member.assert_rejected("ann", &changed, "--overwrite");
    member.run_ok("ann", &format!("{changed} --overwrite"));
    assert_eq!(["ann", "bob", "eve", "tester"].map(gets), [false, false, true, false]);

    member.run_ok("bob", "flag create checkout/own");
    let shown =
        member.run_ok("ann", &import(&flags(true, &[]).replace("pay", "ship"), "--env prod"));
    assert!(shown.lines().last().unwrap().contains("left out: /flags/pay;"), "{shown}");
}

#[test]
fn a_kill_switch_turns_off_a_flag_that_was_imported_into_an_environment() {
    let member = with_checkout();
    let flag =
        json!({"state": "ENABLED", "variants": {"on": true, "off": false}, "defaultVariant": "on"});
    let file = member.file("flags.json", &json!({"flags": {"pay": flag}}).to_string());
    let import = format!("flag import checkout {file} --env prod --overwrite");

    member.run_ok("ann", "flag create checkout/pay --default on");
    member.run_ok("ann", &import);
    assert!(member.run_ok("ann", &import).contains("nothing changed"));
    member.run_ok("ann", "flag off checkout/pay --env prod");

    let result = member.run_ok("ann", "-o json flag evaluate checkout/pay --env prod");
    assert_eq!(serde_json::from_str::<Value>(&result).unwrap()["value"], false);
}

#[test]
fn a_flag_is_left_out_with_the_flag_that_it_requires_although_the_target_has_that() {
    let member = with_checkout();
    let import = |strategy: &str, options: &str| {
        let features = json!({"version": 2, "features": [
            {"name": "base", "enabled": true, "strategies": [{"name": strategy}]},
            {"name": "extra", "enabled": true, "dependencies": [{"feature": "base"}]},
            {"name": "other", "enabled": true},
        ]});
        let file = member.file("flags.json", &features.to_string());
        member.run_ok("ann", &format!("flag import checkout {file} {options}"))
    };
    assert!(!import("default", "").contains("left out"));
    let shown = import("custom", "--env prod");
    assert!(shown.contains("left out: flag `extra`"), "{shown}");
    assert!(shown.contains("left out: /flags/base, /flags/extra;"), "{shown}");
}

#[test]
fn a_file_is_merged_with_the_live_edits_of_its_layer() {
    let member = with_checkout();
    let import = |text| format!("import checkout/limits --file {}", member.file("a.yaml", text));
    let shown = || member.shows("prod").split_whitespace().collect::<String>();

    member.run_ok("bob", "config set checkout/limits /max 9");
    member.run_ok("bob", "config set checkout/limits /manual 9");
    member.run_ok("ann", &import("max: 1\nwait: 1\nold: 1\n"));
    assert_eq!(shown(), r#"{"max":1,"wait":1,"old":1}"#, "the first import replaces the layer");

    member.run_ok("bob", "config set checkout/limits /wait 5");
    let line = import("max: 2\nwait: 1\n");
    assert!(member.run_ok("ann", &line).contains("/wait stays as it is (last edited by as:bob"));
    assert!(member.run_ok("ann", &line).contains("nothing changed"));
    member.run_ok("ann", &format!("{line} --dry-run"));
    assert_eq!(shown(), r#"{"max":2,"wait":5}"#);

    let line = import("max: 2\nwait: 7\n");
    member.assert_rejected("ann", &line, "--overwrite");
    member.run_ok("ann", &format!("{line} --overwrite"));
    assert_eq!(shown(), r#"{"max":2,"wait":7}"#);
}

#[test]
fn an_import_ends_with_what_it_could_not_keep() {
    let member = with_checkout();
    for (at, (name, text, note)) in [
        ("database.yml", "size: <%= 2 * 3 %>\n", "--format text"),
        ("appsettings.Production.json", r#"{"WriteTo": [{"Args": {}}]}"#, "/WriteTo"),
        (".env", "HOST=db\nURL=pg://${HOST}/$HOST\n", "line 2: programs get the $NAME in URL"),
    ]
    .into_iter()
    .enumerate()
    {
        let line = format!("import checkout/d{at} --env prod --file {}", member.file(name, text));
        let shown = member.run_ok("ann", &line);
        assert!(shown.lines().last().unwrap().contains(note), "{shown}");
    }
    let flags = flags(true, &[]).replace("[true,false]", r#"[{"a":{"n":null}},{"a":1}]"#);
    let shown =
        member.run_ok("ann", &format!("flag import checkout {}", member.file("f.json", &flags)));
    assert!(shown.lines().last().unwrap().contains("without the members that are null"), "{shown}");
    assert!(member.run_ok("ann", "config get checkout/d2 --env prod").contains("pg://db/$HOST"));
}

#[test]
fn deep_names_and_long_lines_get_a_short_answer() {
    let member = with_checkout();
    let parts = vec!["a"; 100_000];
    let spring = member.file("shop.properties", &format!("{}=1\n", parts.join(".")));
    let keys = json!([{"key": parts.join("/"), "value": "MQ=="}]).to_string();
    let consul = member.file("keys.json", &keys);
    let toml = member.file("agent.toml", &format!("{}\n", parts.join(" ")));
    for (arguments, reason) in [
        (["import", "spring", &*spring], "too many parts"),
        (["import", "consul", &*consul], "too many parts"),
        (["agent", "--config", &*toml], "line 1"),
    ] {
        let (_, shown) = member.run("ann", &arguments);
        assert!(shown.contains(reason) && shown.len() < 5_000, "{arguments:?}: {}", shown.len());
    }
}
