//! A file reaches its reader as it was written, or the command refuses it or names the difference.

use super::Member;
use super::http::{get, send_request};

const UNCHANGED: [(&str, &str); 16] = [
    ("cart.yml", "# agreed with the DBA\npool: 5\ndb.host: a # primary\nnone: []\n"),
    ("cart-prod.yml", "---\n# live\ndb.host: b\n"),
    ("mail.properties", "! old\r\nsmtp.port : 25\r\n"),
    ("application-eu.yml", "zone: eu # all\n"),
    ("billing/application.yml", "# ours\ncurrency: EUR\n"),
    ("billing/sql/init.sql", "select 1;\n"),
    ("config/search.yaml", "depth: 3\n"),
    ("prod/limits.json", "{ }"),
    ("routes-prod.xml", "<routes/>\n"),
    ("routes-default.xml", "<default/>\n"),
    ("labels_pt_BR.properties", "ok=Sim\n"),
    ("messages_de.properties", "hi=Grüße\n"),
    ("i18n/messages_pt_BR.properties", "hi=Olá\n"),
    ("openapi.yaml", "openapi: 3.0.0\npaths: {/v1.0: {example: null}}\n"),
    ("templates/welcome mail.html", "<p>\n"),
    ("registration-processor-camel-routes-for-a-biometric-correction-of-residents.xml", "<long/>"),
];

fn import(member: &Member, files: &[(&str, &str)]) -> String {
    for (name, text) in files {
        member.conf(name, text);
    }
    let folder = member.dir.path().join("conf");
    member.run_ok("ann", &format!("import spring {} --apply", folder.display()))
}

fn with_shop() -> Member {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create shop");
    member
}

#[test]
fn files_of_spring_keep_their_addresses_and_comments() {
    let member = Member::start();
    let plan = import(&member, &UNCHANGED);
    assert!(!plan.contains("different") && !plan.contains("not converted"), "{plan}");
    assert_eq!(member.run_ok("ann", "-o simple app list"), "billing\ncart\nmail\nsearch\n");
    assert!(import(&member, &[]).contains("no differences"));

    for service in ["cart/default", "unknown/eu"] {
        for (name, text) in UNCHANGED {
            let path = format!("/spring/{service}/main/{}", name.replace(' ', "%20"));
            assert_eq!(get(&member, &path), text, "{path}");
        }
    }
    for name in ["routes-eu.xml", "cart.properties", "cart-eu.yml"] {
        let request = format!("GET /spring/cart/prod/main/{name}");
        assert_eq!(send_request(&member, &request, &[], "").status, 404, "{name}");
    }
    assert_eq!(
        member.run_ok("ann", "config layer cart/application --format source"),
        UNCHANGED[0].1
    );

    // The file is the layer, so it follows edits.
    member.run_ok("ann", "label set before");
    member.run_ok("ann", "config set cart/hosts /main hidden");
    member.run_ok("ann", "config set cart/application /db.host ${ref:hosts#/main} --env prod");
    let edited = get(&member, "/spring/cart/prod/main/cart.yml");
    assert_eq!(edited.replace('"', ""), "---\n# live\ndb.host: hidden\n");
    assert_eq!(get(&member, "/spring/cart/prod/before/cart.yml"), UNCHANGED[1].1);
}

#[test]
fn the_plan_names_each_file_that_changes() {
    let member = Member::start();
    let files = [
        ("application.yml", "log: info\n"),
        ("a.yml", "# why\nenabled: yes\nempty:\n"),
        ("b.yml", "# all\nx: 1\n---\n# live\nspring.profiles: prod\nx: 2\n"),
        ("c.yml", "# lost\nx: 1\n"),
        ("c.properties", "y=1\nz=1\n"),
        ("d.yml", "server.port: 1\nlevel: a\n"),
        ("d-prod.yml", "server: {port: 2}\nlevel: {db: b}\n"),
    ];
    let plan = import(&member, &files);
    for (name, text) in files {
        let served = send_request(&member, &format!("GET /spring/a/default/main/{name}"), &[], "");
        assert_eq!(
            served.body != text,
            plan.contains(&format!("  {name}: fetched")),
            "{name}: {plan}"
        );
    }

    assert!(plan.contains("c.yml: the comment in line 1 is not kept"), "{plan}");
    assert_eq!(get(&member, "/spring/a/prod/main/a.yml"), "# why\nenabled: true\nempty: \"\"\n");
    assert_eq!(
        get(&member, "/spring/d-prod.properties"),
        "level: a\nlevel.db: b\nlog: info\nserver.port: 2"
    );
    assert!(import(&member, &[]).contains("no differences"));
}

#[test]
fn other_importers_name_lost_comments_and_empty_values() {
    let member = with_shop();
    let text = "# why\na: []\n";
    assert!(member.run("ann", &["kv", "put", "old/shop/data", text]).0);
    let plan = member.run_ok("ann", "import etcd old/");
    assert!(plan.contains("without its comments") && plan.contains("empty strings"), "{plan}");

    member.conf("a.yaml", text);
    let import = format!("import shop/a --file {}", member.dir.path().join("conf").display());
    assert!(member.run_ok("ann", &import).contains("comments are not kept"));
}

#[test]
fn conflict_markers_are_refused_in_every_format() {
    let member = with_shop();
    let text = "\r\n<<<<<<< HEAD\r\na=1\r\n=======\r\na=2\r\n>>>>>>> topic\r\n";
    let (folder, reason) =
        (member.dir.path().join("conf"), "line 2, column 1: this is a conflict marker");
    for format in meridian_domain::config::format::Format::ALL {
        let name = format!("documents/shop/a/defaults.{}", format.name());
        member.conf(&name, text);
        let file = folder.join(name);
        member.assert_rejected("ann", &format!("validate -f {}", folder.display()), reason);
        member.assert_rejected("ann", &format!("config set shop/a -f {}", file.display()), reason);
        std::fs::remove_file(file).unwrap();
    }

    let answer =
        send_request(&member, "PUT /v1/config/shop/a/content", &["Content-Type: text/plain"], text);
    assert!(answer.body.contains(reason), "{}", answer.body);
}

#[test]
fn texts_and_nulls_reach_their_readers() {
    let member = with_shop();
    for name in ["A.INI", "Build.props", "mime.types"] {
        member.run_ok("ann", &format!("config set shop/{name} -f {}", member.file(name, "[db]\n")));
        for path in ["/port", "/db/port"] {
            member.assert_rejected(
                "ann",
                &format!("config set shop/{name} {path} 2 --env prod"),
                "inherited",
            );
        }
        assert_eq!(
            member.run_ok("ann", &format!("config get shop/{name} --env prod --format text")),
            "[db]\n"
        );
    }

    let (xml, file) = ("<?xml version='1.0' encoding='utf-16'?><ä/>", member.file("a.xml", ""));
    std::fs::write(&file, xml.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    member.run_ok("ann", &format!("config set shop/a.xml -f {file}"));
    assert_eq!(
        member.run_ok("ann", "config get shop/a.xml --format text"),
        xml.replace("utf-16", "UTF-8")
    );

    member.run_ok("ann", "config set shop/helm /a 1");
    member.assert_rejected(
        "ann",
        &format!("config set shop/helm -f {file} --env prod"),
        "is one text",
    );
    let note = member.run_ok("ann", "config set shop/helm /user null --env prod --dry-run");
    assert!(note.contains("${ref:constants#/none}"), "{note}");
    member.run_ok(
        "ann",
        &format!("config set shop/constants -f {}", member.file("c", "none: null\n")),
    );
    member.run_ok("ann", "config set shop/helm /user ${ref:constants#/none} --env prod");
    assert_eq!(member.run_ok("ann", "config get shop/helm --env prod"), "a: 1\nuser: null\n");
}

#[test]
fn headers_totals_and_huge_files_are_refused() {
    let member = with_shop();
    let import = "flag segment import shop/vips --file";
    for (text, options, reason) in [
        ("userId\nann\n", "", "--column \"userId\""),
        ("Kundennummer\n17\n18\n", "", "name of a column"),
        ("id;orders\nann;1\nTotal:;1\n;\n", "--column id", "line 3 looks like a row of totals"),
    ] {
        member.assert_rejected(
            "ann",
            &format!("{import} {} {options}", member.file("a.csv", text)),
            reason,
        );
    }

    member.conf("documents/shop/a/defaults.yaml", "");
    let folder = member.dir.path().join("conf").display().to_string();
    let sparse = format!("{folder}/documents/shop/a/defaults.yaml");
    std::fs::File::create(&sparse).unwrap().set_len(3 << 30).unwrap();
    for command in [import, "secret import kubernetes", "secret import env --application shop"] {
        member.assert_rejected("ann", &format!("{command} {sparse}"), "is larger than");
    }
    member.assert_rejected("ann", &format!("plan -f {folder}"), "is larger than");
}
