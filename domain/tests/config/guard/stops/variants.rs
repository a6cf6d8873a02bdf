//! A stopped flag keeps the variant that its readers get, unless a request names that variant.

use super::*;

const OFF: &str = "/flags/pay/off";

/// The defaults with these variants of the flag. The first one is served while it is off.
fn engine(variants: &[(&str, &str)]) -> Edit {
    let each: Vec<_> =
        variants.iter().map(|(name, value)| format!(r#""{name}":"{value}""#)).collect();
    let (off, variants) = (variants[0].0, each.join(","));
    let flag = format!(r#"{{"variants":{{{variants}}},"default":"new","off":"{off}"}}"#);
    content(DEFAULTS, &format!(r#"{{"flags":{{"pay":{flag},"other":{FLAG}}}}}"#))
}

impl ConfigFixture {
    fn with_stopped_engine(value: &str) -> (Self, ChangeId) {
        let mut fixture = Self::with_enabled_flags();
        fixture.edit(vec![engine(&[("old", value), ("new", "v2")])]);
        let stop = fixture.edit(vec![off(PROD)]);
        (fixture, stop)
    }

    fn off_text(&self, environment: &str) -> String {
        self.off_value(environment).unwrap_or_default().trim_matches('"').into()
    }
}

#[test]
fn no_file_changes_or_hides_the_variant() {
    let writes = [
        engine(&[("new", "v2")]),
        engine(&[("new", "v2"), ("old", "v1")]),
        engine(&[("old", "v3"), ("new", "v2")]),
        content(
            DEFAULTS,
            r#"{"flags":{"pay":{"variants":{"a":1,"b":2},"default":"b","off":"a"}}}"#,
        ),
        content(CHILD, r#"{"flags":{"pay":{"off":"new"}}}"#),
        content(PROD, r#"{"flags":{"pay":null}}"#),
        content(CHILD, r#"{"flags":{"pay":null}}"#),
        Edit::RemoveContent { layer: layer(DEFAULTS), base: None },
    ];
    for (write, value) in writes.iter().flat_map(|it| [(it, "v1".into()), (it, "x".repeat(2_000))])
    {
        let (mut fixture, _) = ConfigFixture::with_stopped_engine(&value);
        fixture.edit(vec![write.clone()]);
        assert_eq!(fixture.off_text("prod-eu"), value, "{write:?}");

        // Neither do further stops, when the first one is lifted.
        for edit in [off(PROD), off(CHILD), unset(PROD, SWITCH)] {
            fixture.edit(vec![edit]);
            assert_eq!(fixture.off_text("prod-eu"), value, "{write:?}");
        }
    }
}

#[test]
fn each_environment_keeps_its_own_variant_also_in_an_export() {
    for defaults in [DEFAULTS, "*/flags@defaults"] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        let definition =
            |flag: &str| content(defaults, &format!(r#"{{"flags":{{"pay":{flag}}}}}"#));
        fixture.edit(vec![
            content(DEFAULTS, "{}"),
            definition(
                r#"{"variants":{"old":{"max":1},"new":{"max":2}},"default":"new","off":"old"}"#,
            ),
            content(PROD, r#"{"flags":{"pay":{"variants":{"old":{"max":3}}}}}"#),
            content(CHILD, r#"{"flags":{"pay":{"off":"new"}}}"#),
        ]);
        fixture.edit(vec![path(defaults, "/flags/pay/killed", "true")]);
        let values = |it: &ConfigFixture| ["dev", "prod", "prod-eu"].map(|name| it.off_text(name));
        assert_eq!(values(&fixture), [1, 3, 2].map(|max| format!(r#"{{"max":{max}}}"#)));

        let earlier = values(&fixture);
        let file = vec![
            definition(
                r#"{"variants":{"old":{"max":8,"min":1},"new":{"max":9}},"default":"new","off":"old"}"#,
            ),
            content(PROD, "{}"),
            content(CHILD, "{}"),
        ];
        fixture.edit(file.clone());
        assert_eq!(values(&fixture), earlier, "{defaults}");

        let application = layer(defaults).application;
        let each = fixture.read(&query::Stops { application }).unwrap().into_iter();
        let each = each.flat_map(|stop| stop.values.unwrap());
        let added = each.map(|(layer, pointer, value)| Edit::SetPath { layer, pointer, value });
        let mut copy = ConfigFixture::with_enabled_flags();
        copy.edit([content(DEFAULTS, "{}")].into_iter().chain(file).chain(added).collect());
        assert_eq!(values(&copy), earlier, "{defaults}");

        // A request for one environment leaves the others alone.
        fixture.edit(vec![path(CHILD, OFF, r#""old""#)]);
        assert_eq!(values(&fixture), [&earlier[0], &earlier[1], &earlier[1]].map(String::clone));
    }
}

#[test]
fn before_the_upgrade_is_finished_a_stop_has_only_its_fallback() {
    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    fixture.tenant.level = level::KEPT_VARIANTS - 1;
    fixture.edit(vec![engine(&[("new", "v2")])]);
    assert_eq!(fixture.off_text("prod"), "v2");

    // The upgrade changes no value, and the stop then keeps the one that readers get.
    fixture.tenant.level = level::KEPT_VARIANTS;
    assert_eq!(fixture.off_text("prod"), "v2");
    fixture.edit(vec![engine(&[("new", "v3")])]);
    assert_eq!(fixture.off_text("prod"), "v2");
}

#[test]
fn a_second_stop_changes_no_variant() {
    for [first, second] in [[REGION, PROD], [PROD, DEFAULTS], [CHILD, REGION]] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        let old = engine(&[("old", "v1"), ("new", "v2")]);
        for edit in
            [old.clone(), off(first), engine(&[("new", "v2")]), off(second), old, off(first)]
        {
            fixture.edit(vec![edit]);
        }
        let flags = fixture.get_at("shop/flags", &target("prod-eu", "eu"), When::Now).unwrap();
        assert!(flags.contains(r#""off":"old""#), "{first}: {flags}");
    }
}

#[test]
fn a_flag_without_a_variant_for_off_gets_one_only_by_a_request() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    let to = When::Revision(fixture.tenant.revision);
    fixture.edit(vec![path(
        DEFAULTS,
        "/flags/pay",
        r#"{"variants":{"old":"v1","new":"v2"},"default":"new"}"#,
    )]);
    fixture.edit(vec![off(PROD)]);

    for write in
        [engine(&[("new", "v2")]), Edit::Restore { to, application: None, scope: Scope::Values }]
    {
        fixture.edit(vec![write]);
        assert_eq!((fixture.off_value("prod"), fixture.readers()), (None, "dev".into()));
    }
    fixture.edit(vec![path(PROD, OFF, r#""off""#)]);
    assert_eq!(fixture.off_text("prod"), "false");
}

#[test]
fn pinned_readers_get_the_variant_of_a_later_stop_if_their_label_has_it() {
    for (later, expected) in [("old", "old"), ("newest", "new")] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![engine(&[("new", "v2"), ("old", "v1")])]);
        fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
        fixture.edit(vec![engine(&[(later, "v0"), ("new", "v2")])]);

        for edit in [off(PROD), engine(&[("new", "v2")])] {
            fixture.edit(vec![edit]);
            fixture.compact();
            let flags = fixture
                .get_at("shop/flags", &target("prod", ""), When::Label(label("v1")))
                .unwrap();
            let end = format!(r#""off":"{expected}","variants":{{"new":"v2","old":"v1"}}"#);
            assert!(flags.contains(&end), "{flags}");
        }
    }
}

#[test]
fn a_limited_rollback_repeats_a_stop_with_its_earlier_variant() {
    let (mut fixture, stop) = ConfigFixture::with_stopped_engine("v1");
    let to = When::Revision(fixture.tenant.revision);
    fixture.edit(vec![revert(stop)]);
    fixture.edit(vec![path(DEFAULTS, OFF, r#""new""#)]);

    let environment = Environment::new("prod").ok();
    fixture.edit(vec![Edit::RestorePart {
        to,
        application: None,
        document: None,
        environment,
        scope: Scope::Values,
    }]);
    assert_eq!([fixture.off_text("prod"), fixture.off_text("dev")], ["v1", "v2"]);
}

#[test]
fn the_kill_switch_of_an_exempt_child_keeps_the_variant_that_the_child_has() {
    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    fixture.edit(vec![on(CHILD)]);
    fixture.edit(vec![engine(&[("old", "v3"), ("new", "v2")])]);
    fixture.protect(1);

    fixture.break_glass("st", vec![off(CHILD)]).unwrap();
    assert_eq!(fixture.last_change().exception.unwrap().exception, Exception::KillSwitch);
    assert_eq!([fixture.off_text("prod"), fixture.off_text("prod-eu")], ["v1", "v3"]);
}

#[test]
fn the_revert_of_one_file_does_not_release_the_variant_of_another() {
    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    let first = fixture.edit(vec![engine(&[("old", "v3"), ("new", "v2")])]);
    fixture.edit(vec![content(PROD, r#"{"flags":{"pay":{"off":"new"}}}"#)]);
    fixture.edit(vec![revert(first)]);
    assert_eq!(fixture.off_text("prod"), "v1");

    // The revert of a request for the variant does change it.
    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    let corrected = fixture.edit(vec![path(DEFAULTS, OFF, r#""new""#)]);
    fixture.edit(vec![revert(corrected)]);
    assert_eq!(fixture.off_text("prod"), "v1");
}

#[test]
fn an_export_has_values_for_a_stop_of_all_applications_and_none_that_would_be_invalid() {
    let values = |fixture: &ConfigFixture, application: &str| {
        let stops = query::Stops { application: Application::new(application).ok() };
        let values = fixture.read(&stops).unwrap().remove(0).values?;
        Some(values.iter().map(|(layer, ..)| layer.clone()).collect::<Vec<_>>())
    };
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off("*/flags@environment/prod")]);
    assert_eq!(values(&fixture, ""), Some(vec![layer(PROD)]));

    fixture.edit(vec![path(PROD, "/flags/own", FLAG)]);
    fixture.edit(vec![path(REGION, "/flags/own/enabled", "false")]);
    assert_eq!(values(&fixture, "shop"), None);
}

#[test]
fn a_further_stop_keeps_the_variant_of_a_lower_one() {
    let (old, new) = (engine(&[("old", "v1"), ("new", "v2")]), engine(&[("new", "v2")]));
    let killed = |at| path(at, "/flags/pay/killed", "true");
    let good = When::Label(label("good"));
    let sequences = [
        // A rollback repeats a stop that had another variant.
        vec![
            new.clone(),
            off(PROD),
            Edit::SetLabel { name: label("good"), revision: 0 },
            unset(PROD, SWITCH),
            old.clone(),
            killed(DEFAULTS),
            Edit::Restore { to: good, application: None, scope: Scope::Values },
            engine(&[("new", "v3")]),
        ],
        vec![old.clone(), off(PROD), on(CHILD), new.clone(), off(REGION)],
        vec![old, killed("*/flags@defaults"), new, off(PROD), engine(&[("new", "v3")])],
    ];
    for (number, sequence) in sequences.into_iter().enumerate() {
        let mut fixture = ConfigFixture::with_enabled_flags();
        for edit in sequence {
            fixture.edit(vec![edit]);
        }
        let flags = fixture.get_at("shop/flags", &target("prod", "eu"), When::Now).unwrap();
        assert!(
            flags.contains(r#""off":"old""#) && flags.contains(r#""old":"v1""#),
            "{number}: {flags}"
        );
    }
}

#[test]
fn a_further_stop_gives_no_reader_the_variant_of_other_readers() {
    let off_name = |fixture: &ConfigFixture, environment, region| {
        let flags = fixture.get_at("shop/flags", &target(environment, region), When::Now).unwrap();
        if flags.contains(r#""off":"old""#) { "old" } else { "new" }
    };
    let readers = [("prod", ""), ("prod", "eu"), ("prod-eu", "eu"), ("dev", ""), ("dev", "eu")];

    let killed = |at| path(at, "/flags/pay/killed", "true");
    for (first, second) in [
        (vec![off(PROD)], off(REGION)),
        (vec![off(PROD)], killed("*/flags@defaults")),
        (vec![off(REGION)], off(PROD)),
        (vec![off(DEFAULTS), on(PROD)], off(REGION)),
        (vec![off(PROD), on(CHILD)], killed(PROD)),
        (vec![off(PROD), on(REGION)], off(REGION)),
    ] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        let case = format!("{first:?} {second:?}");
        let files = [engine(&[("old", "v1"), ("new", "v2")]), engine(&[("new", "v2")])];
        for edit in [&files[..1], &first, &files[1..]].concat() {
            fixture.edit(vec![edit]);
        }

        let variants =
            |it: &ConfigFixture| readers.map(|(name, region)| off_name(it, name, region));
        let expected = variants(&fixture);
        assert!(expected.contains(&"old") && expected.contains(&"new"), "{case}");
        for edit in [second, engine(&[("new", "v3")])].into_iter().chain(first.first().cloned()) {
            fixture.edit(vec![edit]);
            assert_eq!(variants(&fixture), expected, "{case}");
        }
    }
}

#[test]
fn a_rollback_keeps_the_variant() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![engine(&[("old", "1000"), ("new", "v2")])]);
    let to = When::Revision(fixture.tenant.revision);
    fixture.edit(vec![engine(&[("old", "10"), ("new", "v2")])]);
    fixture.edit(vec![off(PROD)]);

    fixture.edit(vec![Edit::Restore { to, application: None, scope: Scope::Values }]);
    assert_eq!([fixture.off_text("prod"), fixture.off_text("dev")], ["10", "1000"]);
}

#[test]
fn a_request_for_the_variant_changes_it_and_the_next_file_keeps_that() {
    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    fixture.edit(vec![engine(&[("new", "v2"), ("old", "v1")])]);
    let corrected = fixture.edit(vec![path(DEFAULTS, OFF, r#""new""#)]);
    assert_eq!(fixture.off_text("prod"), "v2");
    fixture.edit(vec![revert(corrected)]);
    assert_eq!(fixture.off_text("prod"), "v1");

    fixture.edit(vec![path(DEFAULTS, OFF, r#""new""#)]);
    fixture.edit(vec![path(DEFAULTS, "/flags/pay/variants/new", r#""v3""#)]);
    fixture.edit(vec![engine(&[("old", "v1"), ("new", "v2")])]);
    assert_eq!(fixture.off_text("prod"), "v3");

    fixture.edit(vec![path(PROD, "/flags/pay", "null")]);
    assert_eq!(fixture.off_text("prod"), "", "it is removed by name");
}

#[test]
fn keeping_the_variant_gives_neither_reverts_nor_a_pending_launch_a_conflict() {
    let (mut fixture, stop) = ConfigFixture::with_stopped_engine("v1");
    let file = fixture.edit(vec![engine(&[("new", "v2")])]);
    fixture.edit(vec![revert(stop)]);
    assert_eq!(fixture.readers(), EVERYBODY);
    fixture.edit(vec![revert(file)]);
    assert_eq!((fixture.readers(), fixture.off_text("prod")), (EVERYBODY.into(), "v1".into()));

    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    fixture.propose_as_ann("launch", vec![on(PROD)]);
    fixture.edit(vec![engine(&[("new", "v2")])]);
    fixture.apply_as_ann("launch").unwrap();
    assert_eq!(fixture.readers(), EVERYBODY);
}

#[test]
fn keeping_the_variant_needs_no_approvals_of_environments_that_notice_nothing() {
    let (mut fixture, _) = ConfigFixture::with_stopped_engine("v1");
    fixture.edit(vec![off(DEFAULTS), Edit::SetLabel { name: label("v1"), revision: 0 }]);
    fixture.protect(1);
    fixture.edit(vec![content("shop/flags@environment/dev", r#"{"flags":{"pay":{"off":"new"}}}"#)]);
    assert_eq!(fixture.off_text("dev"), "v1");
}
