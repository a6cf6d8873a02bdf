//! A swap of tenants keeps stops, and names the other switches and the approvals that it removes.

use std::process::Command;

use crate::healing::processes::Processes;

/// Runs a command, and returns its warnings.
fn warnings(cluster: &Processes, line: &str) -> String {
    let mut command = Command::new(test_support::program());
    command.args(line.split(' ')).env("MERIDIAN_ENDPOINTS", &cluster.members[0].endpoint);
    let done = command.output().unwrap();
    assert!(done.status.success(), "{line}: {done:?}");
    String::from_utf8(done.stderr).unwrap()
}

#[test]
fn a_comparison_and_a_swap_name_what_is_no_longer_off_or_protected() {
    let cluster = Processes::start(1);
    let run = |line: &str| warnings(&cluster, line);
    let on = r#""variants":{"on":true,"off":false},"default":"on","off":"off""#;
    let flags = |rules: &str| {
        let file = cluster.dir.path().join("flags.json");
        let all = format!(r#""pay":{{{on}}},"ads":{{{on}}},"basket":{{{on},"rules":[{rules}]}}"#);
        std::fs::write(&file, format!(r#"{{"flags":{{{all}}}}}"#)).unwrap();
        format!("config set shop/flags --file {}", file.display())
    };
    let rule = |name: &str, enabled: bool| {
        format!(r#"{{"name":"{name}","enabled":{enabled},"percent":10,"serve":"off"}}"#)
    };

    // Both have `ads` off and the rule `kept` disabled. The backup lacks the rule `later`.
    let present = [rule("test", false), rule("kept", false), rule("later", false)].join(",");
    let backup = [rule("test", true), rule("kept", false)].join(",");
    for (tenant, rules) in [("live", present), ("backup", backup)] {
        run(&format!("tenant create {tenant}"));
        for line in ["env create prod", "app create shop", &flags(&rules), "flag off shop/ads"] {
            run(&format!("--tenant {tenant} {line}"));
        }
    }
    run(&format!(r#"--tenant live config set shop/flags /flags/pay {{{on},"enabled":false}}"#));

    for line in ["tenant diff live backup", "tenant diff backup live", "tenant swap live backup"] {
        let found = run(line);
        assert_eq!(found.matches("in tenant live, ").count(), 2, "{line}: {found}");
        assert!(found.contains("the swap switches flag shop/pay on"), "{line}: {found}");
        assert!(found.contains("enables rule test of flag shop/basket"), "{line}: {found}");
        assert!(!found.contains("in tenant backup, "), "{line}: {found}");
    }

    let schema = cluster.dir.path().join("job.json");
    std::fs::write(&schema, r#"{"type":"object"}"#).unwrap();
    run(&format!("--tenant live schema put job -f {}", schema.display()));
    run("--tenant live schema bind job --raw-prefix jobs/");
    run("--tenant live env change prod --approvals 1");
    let found = run("tenant diff live backup");
    assert!(found.contains("live, the swap removes the schema of keys jobs/*"), "{found}");
    assert!(found.contains("live, the swap lowers the approvals of prod from 1 to 0"), "{found}");
    assert!(found.contains("in tenant backup, the swap switches flag shop/pay"), "{found}");
}

#[test]
fn the_stops_of_both_tenants_hold_after_a_swap() {
    let cluster = Processes::start(1);
    let run = |line: &str| warnings(&cluster, line);
    for tenant in ["live", "next"] {
        run(&format!("tenant create {tenant}"));
        for line in ["env create prod", "app create shop", "flag create shop/pay --default on"] {
            run(&format!("--tenant {tenant} {line}"));
        }
    }
    run("--tenant live flag off shop/pay --env prod");
    run("--tenant next flag create shop/dark --default on");
    run("--tenant next flag off shop/dark");

    for line in ["tenant diff live next", "tenant swap live next"] {
        let found = run(line);
        assert!(!found.contains("switches flag"), "{line}: {found}");
    }
    let is_on = |flag: &str| {
        let line = format!("--tenant live flag evaluate shop/{flag} --env prod");
        let mut command = Command::new(test_support::program());
        command.args(line.split(' ')).env("MERIDIAN_ENDPOINTS", &cluster.members[0].endpoint);
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    };
    assert_eq!(["pay", "dark"].map(is_on), ["false\n"; 2]);
    run("--tenant live flag on shop/dark");
    assert_eq!(["pay", "dark"].map(is_on), ["false\n", "true\n"]);
}

#[test]
fn switches_are_compared_as_programs_get_them() {
    let cluster = Processes::start(1);
    let run = |line: &str| warnings(&cluster, line);
    for tenant in ["live", "backup"] {
        run(&format!("tenant create {tenant}"));
        let inside = |line: &str| run(&format!("--tenant {tenant} {line}"));
        for line in ["env create prod", "app create shop", "config set shop/switches /on false"] {
            inside(line);
        }
        for flag in ["overridden", "regional", "moved", "referring"] {
            let off = if flag == "referring" { r#""${ref:switches#/on}""# } else { "false" };
            let definition = format!(r#"{{"variants":{{"on":true}},"enabled":{off}}}"#);
            inside(&format!("config set shop/flags /flags/{flag} {definition}"));
        }
    }
    for line in [
        "backup config set shop/flags /flags/overridden/enabled true --env prod",
        "backup config set shop/flags /flags/regional/enabled true --region eu",
        "backup config set shop/switches /on true",
        // The defaults keep this flag off without the layer.
        r#"live config set shop/flags /flags/moved {"killed":true} --env prod"#,
    ] {
        run(&format!("--tenant {line}"));
    }

    let found = run("tenant diff live backup");
    let prefix = "meridian: in tenant live, the swap switches ";
    let losses: Vec<&str> = found.lines().map(|line| line.trim_start_matches(prefix)).collect();
    let expected = [
        "flag shop/overridden on in prod",
        "flag shop/referring on in the defaults, prod",
        "flag shop/regional on in the defaults (region eu), prod (region eu)",
    ];
    assert_eq!(losses, expected);

    run("--tenant live env create bank --approvals 1");
    let found = run("tenant diff live backup");
    assert!(found.contains("the swap removes the protected environment bank"), "{found}");
    assert!(found.contains("moved, which is off, to the defaults of programs in bank"));
}
