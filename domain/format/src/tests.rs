//! Tests of all formats: written documents are parsed to the same value, and errors have positions.
#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;

use super::*;
use crate::arbitrary::any_value;

fn json(text: &str) -> Value {
    json::read(text.as_bytes()).unwrap()
}

fn place(format: Format, text: &str) -> (usize, usize) {
    let fault = format.read(text.as_bytes()).unwrap_err();
    (fault.line, fault.column)
}

#[test]
fn yaml_follows_the_core_schema() {
    let text = "tel: +491701234567\na: yes\nb: 012\nb2: [0644, 01067, 000415, -07, 00]\nc: 0x1F\nd: 0o17\ne: [1.10, .5, +1, 1., -.25e3]\nf: ~\ng: 'true'\nh: !!str 1\ni: 2024-01-01\nj: |\n  x\n  y\n";
    let wanted = r#"{"tel":"+491701234567","a":"yes","b":"012","b2":["0644","01067","000415","-07","00"],"c":31,"d":15,"e":[1.10,0.5,1,1,-0.25e3],"f":null,"g":"true","h":"1","i":"2024-01-01","j":"x\ny\n"}"#;
    assert_eq!(yaml::read(text.as_bytes()).unwrap(), json(wanted));
    for empty in ["", "\n", "# a: 1\n", "---\n", "---\n# a: 1\n...\n", "\u{feff}# x", "---\n---\n"]
    {
        assert_eq!(yaml::read(empty.as_bytes()), Ok(Value::empty()), "{empty:?}");
    }
    for null in ["null", "~", "--- ~\n", "!!null ''"] {
        assert_eq!(yaml::read(null.as_bytes()), Ok(Value::Null), "{null}");
    }
    assert_eq!(yaml::read(b"a: 1\n---\n# nothing\n").unwrap(), json(r#"{"a":1}"#));
    let big = "n: 123456789012345678901234567890.12345678901234567890";
    assert_eq!(
        json::write(&yaml::read(big.as_bytes()).unwrap()),
        r#"{"n":123456789012345678901234567890.12345678901234567890}"#
    );
}

#[test]
fn all_formats_keep_the_order_of_members() {
    let value = json(r#"{"z":1,"m":{"item2":2,"item10":3},"a":{"b":4}}"#);
    for format in [Format::Json, Format::Yaml, Format::Toml, Format::Properties] {
        let back = format.read(format.write(&value).unwrap().as_bytes()).unwrap();
        assert!(back.is_identical(&value), "{format:?}");
    }
    let naming =
        variables::Naming { separator: "__".parse().unwrap(), ..variables::Naming::default() };
    let env = dotenv::write_unquoted(&value, naming).unwrap();
    assert_eq!(env, "Z=1\nM__ITEM2=2\nM__ITEM10=3\nA__B=4\n");
    let entries = flat::flatten_all(&value);
    let names = entries.iter().map(|entry| entry.name.as_str());
    assert!(flat::in_order_of(&value.sorted(), names).is_identical(&value));
}

#[test]
fn exponents_are_numbers_in_both_versions_of_yaml() {
    let value = json("[1e-08,1.5e3,1.5e+3]");
    let text = yaml::write(&value);
    assert_eq!(text, "- !!float 1e-08\n- !!float 1.5e3\n- 1.5e+3\n");
    assert_eq!(yaml::read(text.as_bytes()), Ok(value));
}

#[test]
fn yaml_numbers_that_no_program_can_read_are_text() {
    let text = "commit: 123e4567\nbig: -1e999\nrate: 1e3\n";
    let wanted = r#"{"commit":"123e4567","big":"-1e999","rate":1e3}"#;
    assert_eq!(yaml::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn frequent_errors_of_yaml_say_what_to_write() {
    for (text, repair) in [
        ("port:8080\nhost:db\n", "a space after each colon"),
        ("port=8080\n", "--format"),
        ("password: p@ss: word\n", "in quotes"),
        ("user: @ann\n", "in quotes"),
        ("ports:\t- 8080\n", "not a tab"),
    ] {
        let fault = Format::Yaml.read(text.as_bytes()).unwrap_err();
        assert!(fault.why.contains(repair), "{text}: {fault}");
    }
    for text in ["shop", "'port:8080'", "!!str a=b"] {
        let value = Format::Yaml.read(text.as_bytes()).unwrap();
        assert!(matches!(value, Value::Text(_)), "{text}");
    }
}

#[test]
fn a_text_that_yaml_would_fold_is_rejected() {
    for text in [
        "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n",
        "first line\n\nsecond line",
    ] {
        let fault = Format::Yaml.read(text.as_bytes()).unwrap_err();
        assert!(fault.why.contains("--format"), "{text}: {fault}");
    }
    let one_line = Format::Yaml.read(b"\nfirst line\n\n");
    assert_eq!(one_line, Ok(Value::text("first line")));
}

#[test]
fn a_block_without_a_line_break_at_its_end_has_none() {
    for (text, wanted) in [
        ("a: |\n  x\n  y", "x\ny"),
        ("a: |+\n  x", "x"),
        ("a: >\n  x\n  y ", "x y "),
        ("a: |\n  x\n", "x\n"),
        ("a: |\n  x\n  ", "x\n"),
        ("a: |\n  x\n# end", "x\n"),
        ("a: |\r\n  x\r\n  y", "x\ny"),
        ("a: |-\n  x", "x"),
    ] {
        let value = yaml::read(text.as_bytes()).unwrap();
        let wanted = Value::text(wanted);
        assert_eq!(value.as_object().unwrap().get("a"), Some(&wanted), "{text:?}");
    }
}

#[test]
fn yaml_tags_with_one_meaning_in_json_are_accepted() {
    let text = "a: ! '%d'\nb: ! [1]\nc: !!timestamp 2026-01-31\nd: !!omap [x: 1, y: 2]\n";
    let wanted = r#"{"a":"%d","b":[1],"c":"2026-01-31","d":[{"x":1},{"y":2}]}"#;
    assert_eq!(yaml::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn yaml_that_would_lose_values_is_rejected() {
    for (text, why) in [
        ("a: {port:8080}\n", "a space after its colon"),
        ("a: {b: 1, port:8080, c: 2}\n", "a space after its colon"),
        ("a: !!set {x, y}\n", "!!map"),
        ("a: !!binary [1]\n", "!!map"),
        ("a: !!binary aGk=\n", "remove !!binary"),
        ("a: ! 12\n", "parsers disagree"),
        ("a: !Join [x, y]\n", "!!map"),
        ("a: \"x\ny: 1\n", "close the quotes"),
    ] {
        let fault = Format::Yaml.read(text.as_bytes()).unwrap_err();
        assert!(fault.why.contains(why), "{text}: {fault}");
    }
    let text = "a: {b, \"c:d\": 1, e:f: null}\n'g:h':\ni: !!map {}\nj: !!seq [1]\n";
    let wanted = r#"{"a":{"b":null,"c:d":1,"e:f":null},"g:h":null,"i":{},"j":[1]}"#;
    assert_eq!(yaml::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn written_yaml_has_no_characters_that_other_parsers_reject_or_fold() {
    let value = Value::text("a\u{85}\u{2028}\u{feff}\u{9f}ä");
    let written = yaml::write(&value);
    assert_eq!(written, "\"a\\u0085\\u2028\\ufeff\\u009fä\"\n");
    assert_eq!(yaml::read(written.as_bytes()), Ok(value));
}

#[test]
fn files_of_spring_have_the_booleans_of_yaml_1_1() {
    let text = b"a: no\nb: [On, 'off', !!str yes, y]\n";
    let wanted = r#"{"a":false,"b":[true,"off","yes","y"]}"#;
    assert_eq!(yaml::read_for_spring(text).unwrap(), json(wanted));
    let wanted = r#"{"a":"no","b":["On","off","yes","y"]}"#;
    assert_eq!(yaml::read(text).unwrap(), json(wanted));
}

#[test]
fn files_of_spring_have_the_numbers_of_yaml_1_1() {
    // The values that Spring Cloud Config's server returns for these texts.
    for (text, wanted) in [
        ("0644", "420"),
        ("-010", "-8"),
        ("1_000", "1000"),
        ("1_000.5", "1000.5"),
        ("0b101", "5"),
        ("0xF_F", "255"),
        ("12:30:45", "45045"),
        ("0o17", r#""0o17""#),
        (".inf", r#""Infinity""#),
        // These have the same meaning in both versions, and keep their notation.
        ("089", r#""089""#),
        ("1.10", "1.10"),
        ("0:30", r#""0:30""#),
        ("12:61", r#""12:61""#),
        ("2024-01-31", r#""2024-01-31""#),
        ("a_1", r#""a_1""#),
        ("_1", r#""_1""#),
        ("'0644'", r#""0644""#),
    ] {
        let value = yaml::read_for_spring(format!("a: {text}\n").as_bytes()).unwrap();
        assert_eq!(value, json(&format!(r#"{{"a":{wanted}}}"#)), "{text}");
    }
}

#[test]
fn anchors_are_copies_and_merge_keys_merge() {
    let text = "base: &b {x: 1, y: 2}\nmore: &m {z: 3}\none: *b\ntwo:\n  <<: [*b, *m]\n  y: 9\n";
    let wanted =
        r#"{"base":{"x":1,"y":2},"more":{"z":3},"one":{"x":1,"y":2},"two":{"x":1,"y":9,"z":3}}"#;
    assert_eq!(yaml::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn the_name_of_a_member_can_have_an_anchor() {
    let text = "&a shop: 1\n&b 8080: 2\nname: *a\nport: *b\nquoted:\n  &c '7': *a\n  last: *c\n";
    let wanted =
        r#"{"shop":1,"8080":2,"name":"shop","port":8080,"quoted":{"7":"shop","last":"7"}}"#;
    assert_eq!(yaml::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn yaml_alias_expansion_is_limited() {
    let mut text = String::from("a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n");
    for level in 1..10 {
        let below = vec![format!("*a{}", level - 1); 10].join(",");
        text += &format!("a{level}: &a{level} [{below}]\n");
    }
    let fault = yaml::read(text.as_bytes()).unwrap_err();
    assert!(fault.why.contains("at most"), "{fault}");
    assert_eq!(fault.line, 5);
    let deep = |levels| "[".repeat(levels) + &"]".repeat(levels);
    let fault = yaml::read(deep(65).as_bytes()).unwrap_err();
    assert!(fault.why.contains("deep"), "{fault}");
    // The parser reaches its own recursion limit first.
    let fault = yaml::read(deep(5_000).as_bytes()).unwrap_err();
    assert!(fault.why.contains("recursion limit"), "{fault}");
}

#[test]
fn errors_of_every_format_have_line_and_column() {
    assert_eq!(place(Format::Yaml, "a: 1\nb: [1,\nc: 2\n").0, 3);
    assert_eq!(place(Format::Yaml, "a: 1\nb: 2\na: 3\n"), (3, 1));
    assert_eq!(place(Format::Yaml, "a:\n  - .nan\n"), (2, 5));
    assert_eq!(place(Format::Yaml, "a: 1\n---\nb: 2\n").0, 2);
    assert_eq!(place(Format::Yaml, "? [a]\n: b\n").0, 1);
    assert_eq!(place(Format::Toml, "a = 1\nb = \n").0, 2);
    assert_eq!(place(Format::Toml, "a = 1\na = 2\n").0, 2);
    assert_eq!(place(Format::Toml, "a = inf\n"), (1, 5));
    assert_eq!(place(Format::Properties, "a=1\n\na[0]=2\n"), (3, 1));
    assert_eq!(place(Format::Properties, "a=\\u12\n"), (1, 3));
    assert_eq!(place(Format::Properties, "a[x=1\n"), (1, 1));
    assert_eq!(place(Format::Properties, "a=1\nb.c[0]=2\nb.c[2]=3\n"), (3, 1));
}

#[test]
fn toml_keeps_literals_and_dates_are_text() {
    let text = "a = 1_000\nb = 0xff\nc = 1.10\nd = 2024-01-02T03:04:05Z\n[t.u]\nx = [1, {y = 2}]\n[[l]]\nz = '1'\n[[l]]\n";
    let wanted = r#"{"a":1000,"b":255,"c":1.10,"d":"2024-01-02T03:04:05Z","t":{"u":{"x":[1,{"y":2}]}},"l":[{"z":"1"},{}]}"#;
    assert_eq!(toml::read(text.as_bytes()).unwrap(), json(wanted));
    assert!(toml::write(&json("[1]")).is_err() && toml::write(&json(r#"{"a":null}"#)).is_err());
}

#[test]
fn properties_nest_and_escape() {
    let text = "# c\n! c\nserver.port = 8080\nserver.hosts[0]=a\nserver.hosts[1]:b c\nname\\ x  long \\\n   value\njoined \\\n  = \\\n  7\nu=\\u00e4\\n\nempty=\na\\.b=1.10\nver=1.2.3\n";
    let wanted = r#"{"server":{"port":8080,"hosts":["a","b c"]},"name x":"long value","joined":7,"u":"ä\n","empty":"","a.b":"1.10","ver":"1.2.3"}"#;
    assert_eq!(properties::read(text.as_bytes()).unwrap(), json(wanted));
    assert!(properties::read(b"a[1]=x\n").unwrap_err().why.contains("before it"));
    assert_eq!(
        properties::flatten(&json(r#"{"a":{"b":[1,{"c":2}]},"d":{},"e":[]}"#)),
        [
            ("a.b[0]".into(), "1".into()),
            ("a.b[1].c".into(), "2".into()),
            ("e".into(), String::new())
        ] as [(String, String); 3]
    );
}

#[test]
fn values_of_properties_are_text_unless_every_program_prints_them_again() {
    let text = "version=1.10\ncommit=1234e56\nbuild=0042\nrate=1e3\ndefault=null\nflag=TRUE\nport=8080\non=true\njson={}\n";
    let wanted = r#"{"version":"1.10","commit":"1234e56","build":"0042","rate":"1e3","default":"null","flag":"TRUE","port":8080,"on":true,"json":"{}"}"#;
    assert_eq!(properties::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn the_last_of_several_equal_properties_wins() {
    let text = "a.b=1\nl[0]=x\na.b.c=2\na.b=3\nl[0]=y\n";
    let wanted = r#"{"a":{"b":{"":3,"c":2}},"l":["y"]}"#;
    assert_eq!(properties::read(text.as_bytes()).unwrap(), json(wanted));
}

#[test]
fn a_name_may_have_a_value_and_names_below_it() {
    let text = "key.converter=J\nkey.converter.schemas.enable=true\nmap.[/static/**]=public\nmap[a\\ b].c=1\nl[0]=x\nl[0].y=2\n";
    let wanted = r#"{"key":{"converter":{"":"J","schemas":{"enable":true}}},"map":{"[/static/**]":"public","[a b]":{"c":1}},"l":[{"":"x","y":2}]}"#;
    let value = properties::read(text.as_bytes()).unwrap();
    assert_eq!(value, json(wanted));
    let written = properties::write(&value).unwrap();
    let lines = "key.converter=J\nkey.converter.schemas.enable=true\nmap[/static/**]=public\nmap[a\\ b].c=1\nl[0]=x\nl[0].y=2\n";
    assert_eq!(written, lines);
    assert_eq!(properties::read(written.as_bytes()).unwrap(), value);
    let clash = properties::read(b"a=1\na.=2\na.b=3\n").unwrap_err();
    assert!(clash.why.contains("dot at its end"), "{clash}");
}

#[test]
fn written_properties_have_the_same_meaning_in_every_encoding() {
    let value = json(r#"{"größe":"5 €","smile":"😀"}"#);
    let written = properties::write(&value).unwrap();
    assert_eq!(written, "gr\\u00f6\\u00dfe=5 \\u20ac\nsmile=\\ud83d\\ude00\n");
    assert_eq!(properties::read(written.as_bytes()).unwrap(), value);
}

#[test]
fn two_values_with_the_same_name_are_not_written_as_properties() {
    let why = properties::write(&json(r#"{"a":{"b":1},"a.b":2}"#)).unwrap_err();
    assert!(why.contains("\"a.b\""), "{why}");
    let written = properties::write(&json(r#"{"a":{"c":1},"a.b":2}"#)).unwrap();
    assert_eq!(written, "a.c=1\na\\.b=2\n");
}

#[test]
fn the_format_is_derived_from_the_file_name() {
    for (name, format) in [
        ("a.yaml", Some(Format::Yaml)),
        ("UPPER.YML", Some(Format::Yaml)),
        ("x.Json", Some(Format::Json)),
        (".env", Some(Format::Env)),
        (".env.production", Some(Format::Env)),
        ("prod.ENV", Some(Format::Env)),
        ("tls.crt", None),
        ("token", None),
    ] {
        assert_eq!(Format::of_file(name), format, "{name}");
    }
}

/// Whether a format can express a value and parse it back: TOML has no null; properties have no types, no empty names
/// and no empty lists or objects.
fn is_expressible(value: &Value, format: Format) -> bool {
    let untyped = format == Format::Properties;
    match value {
        Value::Null => !untyped && format != Format::Toml,
        Value::Text(text) => !untyped || matches!(parse_scalar(text), Value::Text(_)),
        Value::Number(number) => !untyped || number.is_plain(),
        Value::List(list) => {
            (!untyped || !list.is_empty()) && list.iter().all(|one| is_expressible(one, format))
        }
        Value::Object(object) => {
            (!untyped || !object.is_empty())
                && object.iter().all(|(name, value)| {
                    (!untyped || !name.is_empty()) && is_expressible(value, format)
                })
        }
        Value::Bool(_) => true,
    }
}

proptest! {
    #[test]
    fn values_are_unchanged_after_writing_and_parsing(value in any_value()) {
        for format in Format::ALL {
            let top = matches!(value, Value::Object(_));
            let whole = matches!(format, Format::Json | Format::Yaml) || top;
            let is_empty = value == Value::empty();
            let is_flat = matches!(format, Format::Env | Format::Text);
            if !whole || is_flat || !(is_empty || is_expressible(&value, format)) {
                continue;
            }
            let text = format.write(&value).unwrap();
            let back = format.read(text.as_bytes());
            prop_assert_eq!(back.as_ref(), Ok(&value), "{:?}:\n{}", format, text);
        }
    }

    #[test]
    fn invalid_data_is_rejected_without_a_panic(text in "[a-c\\[\\]{}:&*\\-#!|>'\"=.,0-9 \n\t\\\\]{0,40}") {
        for format in Format::ALL {
            let _ = format.read(text.as_bytes());
        }
    }

    #[test]
    fn invalid_bytes_cause_no_panic(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
        for format in Format::ALL {
            let _ = format.read(&bytes);
        }
    }
}
