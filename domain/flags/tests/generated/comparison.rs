//! Comparisons and summaries agree with evaluations: "nothing changes" is never false, and each
//! sentence is true for the users that it names.

use std::collections::BTreeMap;

use meridian_flags::comparison::{Case, Comparison, Effort, Verdict, compare};
use meridian_flags::summary::{Conditions, IdleRule, PROGRAM_DEFAULT, Summary};
use meridian_flags::{Context, Definitions, FlagSet, Hashing};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

use crate::definitions::{context, definitions};

/// Before, between and after the times in generated definitions.
const TIMES: [i64; 4] = [0, 1_000_000_000, 1_800_000_000, 4_000_000_000];
const FLAGS: [&str; 3] = ["first", "second", "third"];

fn variant(set: &FlagSet, flag: &str, context: &Context, at_s: i64) -> String {
    let found = set.evaluate(flag, context, at_s).ok().and_then(|found| found.variant);
    found.map_or(PROGRAM_DEFAULT.into(), |variant| variant.name.to_string())
}

/// The shares of a case by the names of the variants before and after.
fn shares(case: &Case) -> BTreeMap<[String; 2], f64> {
    let each = case.moves.iter().map(|it| {
        let names = [&it.before, &it.after]
            .map(|side| side.as_ref().map_or(PROGRAM_DEFAULT, |it| &it.name).to_owned());
        (names, it.share)
    });
    each.collect()
}

/// Reads a condition of a sentence as a person would, and returns the fields of a rule for these users.
fn rule_for(words: &str) -> Value {
    if let Some(by) = words.strip_prefix("identified by ") {
        return json!({"by": by, "split": [["yes", 1], ["yes", 1]]});
    }
    let scalar = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    let (name, rest) = words.split_at(words.find([' ', '=', '<', '>']).unwrap());
    let text = |start: &str| rest.strip_prefix(start).map(scalar);

    let condition = match name {
        "from" => json!({"after": rest.trim()}),
        "before" => json!({"before": rest.trim()}),
        "with" | "without" => json!({"attribute": rest.trim(), "exists": name == "with"}),
        _ if rest.starts_with('=') => {
            let each = rest[1..].split(',').map(|value| match scalar(value) {
                Value::Null => json!({"attribute": name, "exists": false}),
                value => json!({"attribute": name, "equals": value}),
            });
            json!({"any": each.collect::<Vec<_>>()})
        }
        _ if rest.starts_with(" is a version ") => {
            json!({"attribute": name, "version": rest[14..]})
        }
        _ => {
            let tests = [
                (" contains ", "contains"),
                (" starts with ", "startsWith"),
                (" ends with ", "endsWith"),
            ];
            let mut tests = tests.into_iter().chain(["<=", ">=", "<", ">"].map(|it| (it, it)));
            let (test, value) = tests.find_map(|(start, test)| Some((test, text(start)?))).unwrap();
            json!({"attribute": name, test: value})
        }
    };
    json!({"if": condition, "serve": "yes"})
}

/// Whether a context meets the conditions of a sentence. `None` if the sentence shortens a list.
fn reader_of(case: &Case) -> Option<impl Fn(&Context, i64) -> bool + use<>> {
    if case.who.iter().any(|words| words.contains(" (+")) {
        return None;
    }
    let each = case.who.iter().map(|words| {
        let positive = words.strip_prefix("not ").unwrap_or(words).replace("!=", "=");
        let mut rule = rule_for(&positive);
        rule["name"] = json!("rule");
        let flag = json!({"flags": {"f": {"variants": {"yes": true}, "rules": [rule]}}});
        (
            FlagSet::compile(&Definitions::parse(&flag.to_string()).unwrap()).unwrap(),
            positive == *words,
        )
    });
    let conditions: Vec<_> = each.collect();

    Some(move |context: &Context, at_s| {
        conditions
            .iter()
            .all(|(set, expected)| (variant(set, "f", context, at_s) == "yes") == *expected)
    })
}

/// Two states that differ in one part, as after an edit.
fn states() -> impl Strategy<Value = (Definitions, Definitions)> {
    let hashing = select(vec![
        Hashing::FractionalV3,
        Hashing::FractionalV1,
        Hashing::Unleash,
        Hashing::LaunchDarkly,
        Hashing::GrowthBookV1,
    ]);
    let both = hashing.prop_flat_map(|hashing| (definitions(hashing), definitions(hashing)));
    (both, select(&FLAGS[..]), 0..10_u8, 0..5_usize).prop_map(
        |((before, other), name, edit, at)| {
            let mut after = before.clone();
            let (flag, source) = (after.flags.get_mut(name).unwrap(), &other.flags[name]);
            let (count, new) = (flag.rules.len(), source.rules.first().cloned());
            match (edit, new) {
                (0, _) => flag.enabled = Some(!flag.is_on()),
                (1, _) => (flag.default, flag.off) = (source.default.clone(), source.off.clone()),
                (2, _) => {
                    (flag.users, flag.requires) = (source.users.clone(), source.requires.clone());
                }
                (3, _) if count > 0 => drop(flag.rules.remove(at % count)),
                (4, _) if count > 0 => flag.rules.swap(0, at % count),
                (5, Some(new)) if count > 0 => {
                    let rule = &mut flag.rules[at % count];
                    (rule.percent, rule.ramp, rule.seed) = (new.percent, new.ramp, new.seed);
                }
                (6, _) => after.groups = other.groups.clone(),
                (7 | 8, Some(mut new)) => {
                    new.name = "new".into();
                    flag.rules.insert(at.min(count), new);
                }
                _ => after.segments = other.segments.clone(),
            }
            (before, after)
        },
    )
}

fn check_users(found: &Comparison, pair: &dyn Fn(&Context, i64) -> [String; 2], users: &[Context]) {
    let readers: Option<Vec<_>> = found.cases.iter().map(reader_of).collect();
    for (user, at_s) in users.iter().zip(TIMES.into_iter().cycle()) {
        let results = pair(user, at_s);
        let is_same = results[0] == results[1];
        assert!(is_same || found.verdict() != Verdict::Same, "{user:?}");

        // Sentences are about users with a targeting key, unless they say otherwise.
        let Some(readers) = readers.as_ref().filter(|_| user.targeting_key().is_some()) else {
            continue;
        };
        let named = found.cases.iter().zip(readers).filter(|(_, reads)| reads(user, at_s));
        let named: Vec<_> = named.map(|(case, _)| case).collect();
        assert!(named.len() <= 1, "{user:?} is in {named:#?}");
        match named.first() {
            Some(case) => {
                assert!(shares(case).contains_key(&results), "{user:?} {results:?}: {case}");
            }
            None => assert!(is_same || !found.is_complete, "{user:?} is in no case: {found:#?}"),
        }
    }
}

/// Users like the example get the variants of its case, in about these shares.
fn check_example(case: &Case, pair: &dyn Fn(&Context, i64) -> [String; 2]) {
    const COUNT: u32 = 300;
    let Some(example) = &case.example else { return };
    let reads = reader_of(case);
    assert!(reads.as_ref().is_none_or(|reads| reads(&example.context, example.at_s)), "{case:?}");
    assert!(shares(case).contains_key(&pair(&example.context, example.at_s)), "{case:?}");

    let (Some(reads), mut counts) = (reads, BTreeMap::new()) else { return };
    for number in 0..COUNT {
        let mut user = example.context.clone();
        for unit in ["targetingKey", "company"] {
            let Some(Value::String(key)) = user.get(unit).cloned() else { continue };
            user.set(unit, key.replace("someone", &format!("x{unit}-{number}x")).into());
        }
        if user == example.context || !reads(&user, example.at_s) {
            return;
        }
        *counts.entry(pair(&user, example.at_s)).or_insert(0) += 1;
    }

    // A unit that the sentence fixes stays the same, so only its other shares would be measured.
    let is_free = example.context.targeting_key().is_some_and(|key| key.contains("someone"));
    for (names, share) in shares(case).into_iter().filter(|_| is_free) {
        let measured = f64::from(counts.get(&names).copied().unwrap_or(0)) / f64::from(COUNT);
        assert!(
            (measured - share).abs() < 0.15,
            "{names:?}: {measured} instead of {share}: {case}"
        );
    }
}

proptest! {
    #![proptest_config(Config { cases: 200, rng_seed: RngSeed::Fixed(1), max_shrink_iters: 200, ..Config::default() })]

    #[test]
    fn comparisons_agree_with_evaluations((before, after) in states(), users in prop::collection::vec(context(), 120)) {
        let sets = [&before, &after].map(|state| FlagSet::compile(state).unwrap());
        for flag in FLAGS {
            let found = compare(flag, &before, &after, &Effort::new(20_000));
            let pair = |user: &Context, at_s| sets.each_ref().map(|set| variant(set, flag, user, at_s));
            check_users(&found, &pair, &users);

            // Unleash derives all splits from one hash, so those with other weights are not independent.
            if before.flags[flag].hashing != Some(Hashing::Unleash) {
                found.cases.iter().take(3).for_each(|case| check_example(case, &pair));
            }
        }
    }

    #[test]
    fn idle_rules_and_uniform_flags_agree_with_evaluations((state, _) in states(), users in prop::collection::vec(context(), 120)) {
        for flag in FLAGS {
            let summary = Summary::of(flag, &state, &Effort::new(20_000));
            let without = |idle: &[IdleRule]| {
                let mut reduced = state.clone();
                let rules = &mut reduced.flags.get_mut(flag).unwrap().rules;
                rules.retain(|rule| idle.iter().all(|idle| idle.name != rule.name));
                FlagSet::compile(&reduced).unwrap()
            };

            // All rules, none of the idle ones, and all but each of them.
            let mut sets = vec![without(&[]), without(&summary.idle_rules)];
            sets.extend(summary.idle_rules.chunks(1).map(without));
            for (user, at_s) in users.iter().zip(TIMES.into_iter().cycle()) {
                let served = variant(&sets[0], flag, user, at_s);
                prop_assert!(sets.iter().all(|set| variant(set, flag, user, at_s) == served));
                prop_assert!(!summary.is_uniform || served == summary.words);

                let rule = sets[0].evaluate(flag, user, at_s).unwrap().rule;
                prop_assert!(summary.idle_rules.iter().all(|idle| !idle.is_unreachable || Some(&*idle.name) != rule));
            }
        }
    }
}

/// The boolean flag `f` with these fields. Rules are written as `NAME:FIELDS`, separated by `;`.
fn flag(rules: &str, fields: &str) -> Definitions {
    let rules = rules.split(';').filter(|rule| !rule.is_empty()).map(|rule| match rule {
        "staff" => r#"{"name":"staff","if":{"segment":"staff"},"serve":"on"}"#.to_owned(),
        "no-us" => r#"{"name":"no-us","if":{"attribute":"country","equals":"US"},"serve":"off"}"#
            .to_owned(),
        "minors" => {
            r#"{"name":"minors","if":{"attribute":"age","<=":17},"serve":"off"}"#.to_owned()
        }
        share if share.parse::<f64>().is_ok() => {
            format!(r#"{{"name":"r{share}","percent":{share},"serve":"on"}}"#)
        }
        other => format!(r#"{{"name":"own",{other}}}"#),
    });
    let rules = rules.collect::<Vec<_>>().join(",");
    let text = format!(
        r#"{{"flags":{{"f":{{"variants":{{"on":true,"off":false}},"default":"off","off":"off","rules":[{rules}]{fields}}}}},
            "segments":{{"staff":{{"if":{{"attribute":"email","endsWith":"@example.com"}}}}}}}}"#
    );
    Definitions::parse(&text).unwrap()
}

fn sentences(before: &Definitions, after: &Definitions) -> (Verdict, String) {
    let found = compare("f", before, after, &Effort::default());
    let usual = found.cases.iter().filter(|case| !case.is_anonymous);
    (found.verdict(), usual.map(ToString::to_string).collect::<Vec<_>>().join("; "))
}

#[test]
fn a_change_names_who_gets_another_variant() {
    let ages = |test: &str| format!(r#""if":{{"attribute":"age",{test}}},"serve":"on""#);
    let groups =
        |list: &str| format!(r#""if":{{"attribute":"g","some":{{"in":[{list}]}}}},"serve":"on""#);
    for (before, after, expected) in [
        ("50", "no-us;50", "country=US: on for 50 % → off"),
        ("50", "50;no-us", ""),
        ("10", "25", "on for 10 % → on for 25 %"),
        ("25", "10;25", ""),
        ("", "minors;100", "not age<=17: off → on"),
        (
            "staff;10",
            "staff;no-us;10",
            r#"country=US, not email ends with "@example.com": on for 10 % → off"#,
        ),
        (
            "50",
            r#""percent":50,"seed":"x","serve":"on""#,
            "on for 50 % → on for 50 %, and 50 % get another variant",
        ),
        ("100", r#""split":[["on",1],["off",0]]"#, ""),
        (&ages(r#"">=":18"#), &ages(r#"">=":21"#), "age>=18, not age>=21: on → off"),
        (&ages(r#"">=":18"#), &ages(r#"">=":18,">":10"#), ""),
        (&groups(r#""a","b""#), &groups(r#""b","a""#), ""),
    ] {
        let verdict = if expected.is_empty() { Verdict::Same } else { Verdict::Changes };
        assert_eq!(
            sentences(&flag(before, ""), &flag(after, "")),
            (verdict, expected.into()),
            "{after}"
        );
    }
}

#[test]
fn a_named_user_has_one_variant_and_no_share() {
    let (before, set) = (flag("50", ""), FlagSet::compile(&flag("50", "")).unwrap());
    for key in ["ann", "bob", "cora", "dan", "eve", "fay"] {
        let after = flag("50", &format!(r#","users":{{"{key}":"on"}}"#));
        let expected = match &*variant(&set, "f", &Context::new(key), 0) {
            "on" => (Verdict::Same, String::new()),
            _ => (Verdict::Changes, format!("targetingKey={key}: off → on")),
        };
        assert_eq!(sentences(&before, &after), expected);
    }
}

#[test]
fn what_cannot_be_decided_may_change() {
    let logic =
        |bound: u8| format!(r#""if":{{"logic":{{">":[{{"var":"n"}},{bound}]}}}},"serve":"on""#);
    let (before, after) = (flag(&logic(1), ""), flag(&logic(2), ""));
    assert_eq!(sentences(&before, &after).0, Verdict::MayChange);
    assert_eq!(sentences(&before, &before).0, Verdict::Same);

    let beyond = compare("f", &flag("staff;10", ""), &flag("staff;10", ""), &Effort::new(3));
    assert_eq!((beyond.verdict(), beyond.fingerprint()), (Verdict::MayChange, None));

    let cycle = flag("", r#","requires":[{"flag":"f","variants":["on"]}]"#);
    assert_eq!(sentences(&before, &cycle).0, Verdict::MayChange);
}

#[test]
fn the_longest_path_fits_the_stack_and_longer_ones_are_undecided() {
    let with = |count: usize, default: &str| {
        let rule = |number| json!({"name": format!("r{number}"), "if": {"attribute": format!("a{number}"), "equals": 1}, "serve": "on"});
        let rules: Vec<_> = (0..count).map(rule).collect();
        let flag =
            json!({"variants": {"on": true, "off": false}, "default": default, "rules": rules});
        Definitions::parse(&json!({"flags": {"f": flag}}).to_string()).unwrap()
    };
    assert_eq!(sentences(&with(400, "off"), &with(400, "on")).0, Verdict::Changes);
    assert_eq!(sentences(&with(401, "off"), &with(401, "on")).0, Verdict::MayChange);
}

/// Never change this text: approvals store a hash of it.
#[test]
fn frozen_fingerprint() {
    let found = compare("f", &flag("50", ""), &flag("no-us;50", ""), &Effort::default());
    let lines = [
        r#"[["country=US","identified by targetingKey"],"off",["off",false],"0.500000000"]"#,
        r#"[["country=US","identified by targetingKey"],"on",["off",false],"0.500000000"]"#,
    ];
    assert_eq!(found.fingerprint(), Some(lines.join("\n")));
}

#[test]
fn a_summary_names_the_rules_that_decide() {
    for (rules, fields, expected, idle) in [
        ("", "", "off", ""),
        ("staff;25", "", "on for staff and 25 %", ""),
        ("minors;100", "", "on, except for minors", ""),
        ("no-us;2.5", "", "on for 2.5 %, except for no-us", ""),
        ("50;no-us", "", "on for 50 %", "no-us"),
        ("100;staff", "", "on", "staff!"),
        ("staff;100", "", "on", "staff"),
        (r#""serve":"off";staff"#, "", "off", "staff!"),
        ("staff;no-us;25", "", "on for staff, off for no-us, on for 25 %, else off", ""),
        (r#""split":[["on",3],["off",1]],"by":"company""#, "", "on for 75 % by company", ""),
        ("0", r#","users":{"ann":"on"}"#, "on for 1 user", ""),
        ("staff", r#","killed":true"#, "off", ""),
    ] {
        let found = Summary::of("f", &flag(rules, fields), &Effort::default());
        let names = found
            .idle_rules
            .iter()
            .map(|it| format!("{}{}", it.name, if it.is_unreachable { "!" } else { "" }));
        assert_eq!((&*found.words, &*names.collect::<String>()), (expected, idle), "{rules}");
    }
}

#[test]
fn a_summary_describes_a_rule_without_a_name_by_its_condition() {
    let summary = |name: &str, fields: &str, conditions| {
        let mut definitions = flag(&format!(r#""serve":"on",{fields}"#), "");
        definitions.flags.get_mut("f").unwrap().rules[0].name = name.into();
        Summary::with_conditions("f", &definitions, &Effort::default(), conditions).words
    };
    let long = format!(r#"{{"attribute":"id","equals":"{}"}}"#, "é".repeat(200));

    for (condition, expected) in [
        (r#"{"attribute":"country","equals":"US"}"#, "country=US"),
        (r#"{"attribute":"v","in":["2.10","b"]}"#, r#"v="2.10",b"#),
        (r#"{"attribute":"age",">=":18,"<":65}"#, "(age>=18 and age<65)"),
        (r#"{"attribute":"groups","some":{"in":["qa"]}}"#, "groups=qa"),
        (r#"{"attribute":"email","exists":false}"#, "users without email"),
        (
            r#"{"any":[{"segment":"staff"},{"not":{"attribute":"plan","equals":"free"}}]}"#,
            "(segment staff or (not plan=free))",
        ),
        (&long, &format!("id={}…", "é".repeat(77))),
    ] {
        let rule = format!(r#""if":{condition}"#);
        assert_eq!(summary("rule-8035", &rule, Conditions::Shown), format!("on for {expected}"));
        assert_eq!(summary("rule-1", &rule, Conditions::Hidden), "on for some users");
        for name in ["beta", "rule-", "rule-of-three", "rule-1a"] {
            assert_eq!(summary(name, &rule, Conditions::Shown), format!("on for {name}"));
        }
    }

    let share = r#""if":{"segment":"staff"},"percent":10"#;
    assert_eq!(summary("rule-2", share, Conditions::Shown), "on for 10 % of segment staff");
}
