//! Tests of files that are edited in place, and of their stored form.
#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;

use super::*;
use crate::oracle::any_value;
use crate::pointer::Pointer;

fn file(name: &str, text: &str) -> Source {
    Source::new(name, text.to_owned()).unwrap()
}

/// The content after edits such as `/a=1`, and `/a` for a removal.
fn edited(source: &Source, edits: &[&str]) -> Content {
    let mut value = source.read().unwrap();
    for edit in edits {
        let is_done = match edit.split_once('=') {
            Some((path, new)) => {
                value.set_at(&Pointer::parse(path).unwrap(), json::read(new.as_bytes()).unwrap())
            }
            None => value.remove_at(&Pointer::parse(edit).unwrap()),
        };
        assert!(is_done, "{edit}");
    }
    Content { value, source: Some(source.clone()) }.fitted()
}

/// Each case has edits, and a part of the text before and after them.
fn check(name: &str, text: &str, cases: &[(&[&str], &str, &str)]) {
    let mut wrong = vec![];
    for (edits, old, new) in cases {
        assert!(text.contains(old), "{old}");
        let found = edited(&file(name, text), edits).source.map(|it| it.text().into_owned());
        if found != Some(text.replacen(old, new, 1)) {
            wrong.push(format!("{edits:?}:\n{}", found.unwrap_or_default()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_edit_of_yaml_keeps_the_rest() {
    let text = "# Größe\n---\ndebug: no  # loud\nname: 'it''s' # é\nroutes:\n    users: {path: /u, port: 1} # first\n    \
        rest:\n      - a # one\n      - b: 1\n        c: 2\nempty: # none\nhosts:\n- x\nscript: |\n  run\n\n# end\n";
    check(
        "yaml",
        text,
        &[
            (&["/debug=true"], "no  #", "true  #"),
            (&["/name=5"], "'it''s'", "5"),
            (&["/routes/users/port=2"], "port: 1", "port: 2"),
            (&["/routes/users/x=[1]"], "port: 1}", "port: 1, x: [1]}"),
            (&["/routes/new/a=1"], "c: 2\n", "c: 2\n    new:\n      a: 1\n"),
            (&["/routes/rest/1/d=3"], "c: 2\n", "c: 2\n        d: 3\n"),
            (&["/routes/rest/1/b"], "b: 1\n        c: 2", "c: 2"),
            (&["/routes/rest/0"], "      - a # one\n", ""),
            (&["/routes/users"], "    users: {path: /u, port: 1} # first\n", ""),
            (&["/empty=1e-08"], "empty:", "empty: !!float 1e-08"),
            (&[r#"/hosts=["w","x"]"#], "- x\n", "- w\n- x\n"),
            (&["/hosts=[]"], "\n- x", " []"),
            (&[r#"/script="go""#], "|\n  run", "go"),
            (&["/z=null"], "  run\n", "  run\nz: null\n"),
        ],
    );
    check("yaml", "# only this", &[(&["/a=1"], "this", "this\na: 1\n")]);
    let windows = edited(&file("yaml", "\u{feff}a: 1 # b\r\n"), &["/c=2"]).source.unwrap();
    assert_eq!(*windows.bytes(), "\u{feff}a: 1 # b\r\nc: 2\r\n".as_bytes());
}

#[test]
fn an_edit_of_an_anchor_does_not_reach_its_aliases() {
    let text = "# shared\nsize: &s 1\nsame: *s\nbase: &b\n  x: 1\n  y: 2\nother:\n  <<: *b\n";
    check(
        "yaml",
        text,
        &[
            (&["/size=2"], "&s 1\nsame: *s", "&s 2\nsame: 1"),
            (&["/other/x=3"], "*b\n", "*b\n  x: 3\n"),
        ],
    );
}

#[test]
fn an_edit_of_toml_keeps_the_rest() {
    let text = "# top\nz = 1_000 # many\n\n[db] # main\nhost = 'a'\nports = [ 1, 2 ]\n\n[[job]]\nname = 'x'\n";
    check(
        "toml",
        text,
        &[
            (&["/z=1.10"], "1_000", "1.10"),
            (&["/a=true"], "many\n", "many\na = true\n"),
            (&["/db/ports/1=3"], "1, 2", "1, 3"),
            (&["/db/host"], "host = 'a'\n", ""),
            (&[r#"/job/0/name="y""#], "'x'", "\"y\""),
            (&["/log/level=1"], "'x'\n", "'x'\n\n[log]\nlevel = 1\n"),
        ],
    );
    assert!(edited(&file("toml", text), &["/z=null"]).source.is_none());
}

#[test]
fn an_edit_of_json_keeps_the_rest() {
    let text = "{\n  // the port\n  \"Port\": 80, /* http */\n  \"Hosts\": [\"a\", \"b\"],\n  \"A\": 1,\n}\n";
    check(
        "json",
        text,
        &[
            (&["/Port=8.0"], "80", "8.0"),
            (&["/Hosts/1=null"], "\"b\"", "null"),
            (&["/B=2"], "1,\n", "1,\n  \"B\": 2,\n"),
            (&["/Hosts"], "  \"Hosts\": [\"a\", \"b\"],\n", ""),
        ],
    );
    let comments = [(2, "// the port".to_owned()), (3, "/* http */".to_owned())];
    assert_eq!(file("json", text).comments(), comments);
    assert!(json::read(text.as_bytes()).is_err());
}

#[test]
fn an_edit_of_flat_names_keeps_the_rest() {
    check(
        "properties",
        "! old\nz.b : 1\nm = a\\\n  b\n# end\n",
        &[
            (&["/z/b=2"], ": 1", ": 2"),
            (&["/z/a=3"], ": 1\n", ": 1\nz.a=3\n"),
            (&["/m"], "m = a\\\n  b\n", ""),
        ],
    );
    check(
        "env",
        "# db\nexport Z='a b' # why\nE= # unset\n",
        &[
            (&[r#"/Z="c""#], "'a b'", "c"),
            (&["/E=1"], "E=", "E=1"),
            (&[r#"/low="80""#], "unset\n", "unset\nlow=\"80\"\n"),
        ],
    );
}

#[test]
fn frozen_bytes_of_layers() {
    for (name, text, state) in [
        (".yml", "b: 1 # c\na: 2\n", "{\"b\":1,\"a\":2}\0yml\0b: 1 # c\na: 2\n"),
        (".conf", "deny all;\n", "\"deny all;\\n\"\0conf\0"),
    ] {
        assert_eq!(edited(&file(name, text), &[]).encode(), state.as_bytes());
        assert_eq!(Content::decode(state.as_bytes()).unwrap().source, Some(file(name, text)));
    }
    assert!(Content::decode(br#"{"a":1}"#).unwrap().source.is_none());
    assert!(Content::decode(b"{}\0yaml").is_err() && Source::new("./x", "").is_none());
}

proptest! {
    #[test]
    fn a_source_has_exactly_the_values(old in any_value(), new in any_value()) {
        for format in Format::ALL {
            let Some(source) = file(format.name(), "").rendered(&old) else { continue };
            let content = Content { value: new.clone(), source: Some(source) }.fitted();
            prop_assert_eq!(&content.value, &new);
            if let Some(source) = &content.source {
                prop_assert!(source.read().unwrap().is_identical(&source.in_file(&content.value)));
            }
        }
    }

    #[test]
    fn yaml_and_json_are_always_edited_in_place(old in any_value(), new in any_value()) {
        for (name, comment) in [("yaml", "# kept\n"), ("json", "// kept\n")] {
            let text = Format::named(name).unwrap().write(&old).unwrap();
            let source = file(name, &format!("{comment}{text}"));
            let Some(wanted) = source.rendered(&new) else { continue };
            let patched = source.patched(&new).map(|it| it.text().starts_with(comment));
            prop_assert_eq!(patched, Some(true), "{}to\n{}", text, wanted.text());
        }
    }

    #[test]
    fn edits_of_odd_yaml_cause_no_panic(text in "[ab\\[\\]{}:&*\\-#!|>?'\",é \n]{0,30}", new in any_value()) {
        let _ = file("yaml", &text).patched(&new);
    }
}
