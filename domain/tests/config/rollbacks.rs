//! What a rollback restores and refuses, what it says about the rest, and the secrets of earlier states.

use meridian_domain::change::description::HintKind;
use meridian_domain::change::history::{self, Record};
use meridian_domain::config::key::Key;
use meridian_domain::config::row::{ChangedRow, Row, RowState as _, WriteStamp};
use meridian_domain::intent::{Description, LeaderWrite};
use meridian_domain::key::Space;
use meridian_domain::level;
use meridian_domain::secret::write::SecretOperation;
use meridian_domain::txn::Txn;

use super::*;

const DATABASE: &str = r#"{"pw":"${secret:shop/db}"}"#;

impl ConfigFixture {
    /// The tenant has no versions, so it only knows the past from its history.
    pub(crate) fn compact(&mut self) {
        self.tenant.compacted = self.tenant.revision;
    }

    /// The hints of one kind in the plan of an edit.
    fn hints(&mut self, edit: Edit, kind: HintKind) -> Vec<String> {
        self.compact();
        let set = self.set(vec![edit]);
        let hints = self.read(&query::DryRun { set }).unwrap().description.hints;
        hints.into_iter().filter(|hint| hint.kind == kind).map(|hint| hint.text).collect()
    }

    /// The secret and the version that an earlier `shop/database` has in `prod`.
    fn password_at(&mut self, when: When) -> String {
        self.compact();
        let (application, document) =
            (Application::new("shop").unwrap(), Document::new("database").unwrap());
        let target = target("prod", "");
        let query =
            Effective { application, document, target, when, explain: false, flat_names: false };
        match self.read(&query).map(|found| found.secrets.unwrap()) {
            Ok(all) if !all.forgotten.is_empty() => "forgotten".into(),
            Ok(all) => format!("{} {}", all.secrets[0].name, all.secrets[0].version.number),
            Err(why) => why.code().into(),
        }
    }
}

/// `part` is empty, an application, or a document.
fn rollback(revision: i64, part: &str, environment: &str, scope: Scope) -> Edit {
    let (application, document) = part.split_once('/').unwrap_or((part, ""));
    let (to, application) = (When::Revision(revision), Application::new(application).ok());
    match (Document::new(document).ok(), Environment::new(environment).ok()) {
        (None, None) => Edit::Restore { to, application, scope },
        (document, environment) => {
            Edit::RestorePart { to, application, document, environment, scope }
        }
    }
}

fn back(revision: i64, part: &str, environment: &str) -> Edit {
    rollback(revision, part, environment, Scope::Values)
}

#[test]
fn a_rollback_restores_exactly_the_layers_that_it_names() {
    let layers = [
        "*/limits@defaults",
        "*/limits@environment/prod",
        "shop/limits@defaults",
        "shop/limits@region/eu",
        "shop/limits@environment/dev",
        "shop/limits@environment/prod",
        "shop/limits@environment/prod-eu",
        "shop/new@environment/prod",
        "pay/limits@environment/prod",
    ];
    for (part, environment, restored) in [
        ("", "", &[0, 1, 2, 3, 4, 5, 6, 7, 8][..]),
        ("", "prod", &[1, 5, 6, 7, 8]),
        ("", "prod-eu", &[6]),
        ("shop", "prod", &[5, 6, 7]),
        ("shop/limits", "", &[2, 3, 4, 5, 6]),
        ("shop/limits", "dev", &[4]),
        ("*/limits", "", &[0, 1]),
    ] {
        let mut fixture = ConfigFixture::with_sample_data();
        let good = fixture.tenant.revision;
        fixture.commit("bob", layers.map(|at| path(at, "/bad", "1")).into()).unwrap();
        fixture.commit("ann", vec![back(good, part, environment)]).unwrap();

        for (number, at) in layers.into_iter().enumerate() {
            let found = fixture.read(&query::Content { layer: layer(at), when: When::Now });
            let is_bad = found.is_ok_and(|it| json::write(&it.value).contains("bad"));
            assert_eq!(is_bad, !restored.contains(&number), "{part} {environment}: {at}");
        }
    }
}

#[test]
fn unknown_names_and_future_times_are_refused() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::PARTIAL_ROLLBACKS;
    let good = fixture.tenant.revision;
    let new = vec![environment("next", "", 0), content("shop/new@defaults", "{}")];
    fixture.commit("ann", new).unwrap();

    let to = When::Time(fixture.tenant.now_ms + 60_000);
    for (edit, expected) in [
        (back(good, "shpo", ""), "CONFIG_NOT_FOUND"),
        (back(good, "shop/limist", ""), "CONFIG_NOT_FOUND"),
        (back(good, "*/new", ""), "CONFIG_NOT_FOUND"),
        (back(good, "", "prdo"), "CONFIG_NOT_FOUND"),
        (back(good, "shop/new", ""), "CONFIG_NOT_YET_CREATED"),
        (back(good, "", "next"), "CONFIG_NOT_YET_CREATED"),
        (Edit::Restore { to, application: None, scope: Scope::Values }, "CONFIG_FUTURE_TIME"),
    ] {
        let set = fixture.set(vec![edit]);
        assert_eq!(code(fixture.read(&query::DryRun { set: set.clone() })), expected, "{set:?}");
        for operation in [ChangeOperation::Commit, ChangeOperation::Propose] {
            assert_eq!(code(fixture.operation("ann", operation(set.clone()))), expected, "{set:?}");
        }
    }
}

#[test]
fn a_partial_rollback_only_waits_if_all_members_can_read_it() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::PARTIAL_ROLLBACKS - 1;
    let good = fixture.tenant.revision;
    fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "0")]).unwrap();

    let set = fixture.set(vec![back(good, "", "prod")]);
    let proposal = ChangeOperation::Propose(set.clone());
    assert_eq!(code(fixture.operation("ann", proposal)), "LEVEL_TOO_LOW");
    fixture.operation("ann", ChangeOperation::Commit(set)).unwrap();
    assert!(fixture.get("shop/limits", "prod").unwrap().contains("100"));
}

#[test]
fn a_plan_names_what_still_differs_for_the_readers_of_the_rollback() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edits = vec![
        content("pay/bank@defaults", r#"{"host":"a","other":1}"#),
        content("shop/link@defaults", r#"{"host":"${ref:pay/bank#/host}"}"#),
    ];
    fixture.commit("ann", edits).unwrap();
    let good = fixture.tenant.revision;
    let differs = |fixture: &mut ConfigFixture, part, environment| {
        fixture.hints(back(good, part, environment), HintKind::StillDiffers)
    };

    // Production overrides the first value, and nobody refers to the second one.
    let edits =
        vec![path("*/limits@defaults", "/max", "2"), path("pay/bank@defaults", "/other", "2")];
    fixture.commit("bob", edits).unwrap();
    assert_eq!(differs(&mut fixture, "shop", "prod"), [""; 0]);
    let shared = format!(
        "shop/limits /max still differs from revision {good} in base, dev, because this leaves limits of all applications at defaults"
    );
    assert_eq!(differs(&mut fixture, "shop", ""), [shared]);

    fixture.commit("bob", vec![path("pay/bank@defaults", "/host", r#""b""#)]).unwrap();
    let referred = format!(
        "shop/link /host still differs from revision {good} in prod, prod-eu, because this leaves pay/bank at defaults (referred to)"
    );
    assert_eq!(differs(&mut fixture, "shop", "prod"), [referred]);
    assert_eq!(differs(&mut fixture, "", ""), [""; 0]);

    fixture.commit("bob", vec![environment("prod-eu", "dev", 0)]).unwrap();
    let moved = differs(&mut fixture, "", "");
    assert!(moved.len() == 1 && moved[0].ends_with("leaves the parent of prod-eu"), "{moved:?}");
    fixture.commit("ann", vec![rollback(good, "", "prod-eu", Scope::Settings)]).unwrap();
    assert_eq!(differs(&mut fixture, "", ""), [""; 0]);
}

#[test]
fn a_plan_names_the_newer_secrets_of_its_readers() {
    let mut fixture = ConfigFixture::with_keys();
    fixture.put_secret("shop/db", 1).unwrap();
    fixture.commit("ann", vec![content("shop/database@defaults", DATABASE)]).unwrap();
    let good = fixture.tenant.revision;
    for name in ["shop/db@dev", "shop/key", "pay/key"] {
        fixture.put_secret(name, 2).unwrap();
    }

    for (part, environment, expected) in [
        ("", "", ": pay/key, shop/db@dev, shop/key;"),
        ("shop", "prod", ": shop/key;"),
        ("shop/database", "", ": shop/db@dev;"),
    ] {
        let hints = fixture.hints(back(good, part, environment), HintKind::SecretsStay);
        assert!(hints.len() == 1 && hints[0].contains(expected), "{part}: {hints:?}");
    }
    assert_eq!(fixture.hints(back(good, "shop/limits", ""), HintKind::SecretsStay), [""; 0]);
}

/// The record of a swap as releases wrote it: its reason, and the properties of its only item.
#[derive(Debug)]
struct LateRecord(&'static str, &'static str);

impl LeaderWrite for LateRecord {
    fn describe(&self) -> Description {
        Description::new("record a swap")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let Self(reason, properties) = *self;
        let key = "zenvironment\0exchange with tenant copy".into();
        let items = vec![ChangedRow { key, before: None, after: Some(properties.into()) }];
        let last = history::before(call.view, i64::MAX, None)?.next().unwrap()?;
        let record = Record { items, reason: reason.into(), ..last.record };

        let (at_ms, change) = (last.at_ms + 1, change_id("swap"));
        let key = Key::History { at_ms, change: change.clone() }.encode();
        let stamp = WriteStamp { revision: 0, author: "user:root".into(), at_ms, change };
        Ok(Txn::single(Space::CONFIG.put(key, Row::new(record.encode(), vec![stamp]).encode())))
    }
}

#[test]
fn no_state_is_rebuilt_across_a_swap_with_missing_records() {
    for record in [
        LateRecord("its content could not be recorded, so only `tenant swap` undoes it", "{}"),
        LateRecord("", r#"{"record":"1 of 2"}"#),
    ] {
        let mut fixture = ConfigFixture::with_sample_data();
        fixture.tenant.level = level::NEWEST;
        let before = fixture.tenant.revision;
        assert!(fixture.tenant.write("system", Intent::feature(record)).unwrap());
        let after = fixture.tenant.revision;
        fixture.commit("ann", vec![path("shop/limits@defaults", "/more", "1")]).unwrap();
        fixture.compact();

        for (revision, expected) in [(before, "HISTORY_INCOMPLETE"), (after, "accepted")] {
            let read = fixture.get_at("shop/limits", &target("", ""), When::Revision(revision));
            assert_eq!(code(read), expected);
            assert_eq!(code(fixture.commit("ann", vec![back(revision, "", "")])), expected);
        }
    }
}

#[test]
fn history_that_a_reverted_limit_has_removed_is_not_read() {
    let mut fixture = ConfigFixture::with_sample_data();
    let early = fixture.tenant.revision;
    for max in ["1", "2", "3"] {
        fixture.commit("ann", vec![path("shop/limits@defaults", "/max", max)]).unwrap();
    }
    let state = RetentionState { changes: 2, age_ms: 0 };
    let change = fixture.commit("ann", vec![Edit::KeepHistory { state }]).unwrap();
    fixture.commit("ann", vec![Edit::Revert { change, scope: Scope::Settings }]).unwrap();
    fixture.compact();
    let read = fixture.get_at("shop/limits", &target("", ""), When::Revision(early));
    assert_eq!(code(read), "HISTORY_FORGOTTEN");
}

/// `shop/database` uses `shop/db`, which `prod` can override. The label `v1` names this revision.
fn pinned(is_overridden: bool) -> (ConfigFixture, When, When) {
    let mut fixture = ConfigFixture::with_keys();
    fixture.tenant.level = level::NEWEST;
    fixture.put_secret("shop/db", 1).unwrap();
    if is_overridden {
        fixture.put_secret("shop/db@prod", 2).unwrap();
    }
    fixture.commit("ann", vec![content("shop/database@defaults", DATABASE)]).unwrap();
    let revision = fixture.tenant.revision;
    fixture.commit("ann", vec![Edit::SetLabel { name: label("v1"), revision }]).unwrap();
    (fixture, When::Label(label("v1")), When::Revision(revision))
}

#[test]
fn a_label_has_the_present_secrets_and_a_revision_its_own_or_none() {
    for name in ["shop/db", "shop/db@prod"] {
        let (mut fixture, at_label, at_revision) = pinned(false);
        fixture.put_secret("shop/db@dev", 3).unwrap();
        assert_eq!(fixture.password_at(at_revision.clone()), "shop/db 1");

        fixture.put_secret(name, 4).unwrap();
        let version = if name == "shop/db" { 2 } else { 1 };
        assert_eq!(fixture.password_at(at_label), format!("{name} {version}"));
        assert_eq!(fixture.password_at(at_revision), "forgotten");
    }
}

#[test]
fn an_override_that_was_removed_for_good_does_not_uncover_another_value_in_the_past() {
    let (mut fixture, at_label, at_revision) = pinned(true);
    assert_eq!(fixture.password_at(at_revision.clone()), "shop/db@prod 1");
    fixture.secret("shop/db@prod", SecretOperation::Destroy).unwrap();
    assert_eq!(fixture.password_at(at_label), "shop/db 1");
    assert_eq!(fixture.password_at(at_revision), "forgotten");

    // The note of the removal ends with the secret, so that only the keys of the tenant are left.
    let removal = Edit::RemoveContent { layer: layer("shop/database@defaults"), base: None };
    fixture.commit("ann", vec![removal]).unwrap();
    fixture.secret("shop/db", SecretOperation::Destroy).unwrap();
    let space = meridian_domain::key::Space::SECRET;
    assert_eq!(fixture.tenant.keys.keys().filter(|(found, _)| *found == space).count(), 1);
}

#[test]
fn a_deleted_secret_is_an_error_in_earlier_states_and_its_deletion_names_their_labels() {
    for (operation, remedy) in
        [(SecretOperation::Delete, "secret restore"), (SecretOperation::Destroy, "secret put")]
    {
        let (mut fixture, at_label, at_revision) = pinned(false);
        fixture.commit("ann", vec![content("shop/database@defaults", "{}")]).unwrap();
        fixture.commit("ann", vec![Edit::SetLabel { name: label("v2"), revision: 0 }]).unwrap();
        let deletion = Edit::RemoveSecret { name: "shop/db".parse().unwrap(), expected: None };
        let hints = fixture.hints(deletion, HintKind::PinnedPrograms);
        assert!(hints[0].starts_with("programs on label v1 need the secret shop/db"), "{hints:?}");

        fixture.secret("shop/db", operation).unwrap();
        assert_eq!(fixture.password_at(at_label.clone()), "CONFIG_REFERENCE");
        assert_eq!(fixture.password_at(at_revision), "CONFIG_REFERENCE");

        let edit = Edit::Restore { to: at_label, application: None, scope: Scope::Values };
        let refused = fixture.commit("ann", vec![edit]).unwrap_err();
        let Some(ConfigRejection::EarlierSecretMissing { remedy: found, .. }) = refused.feature()
        else {
            panic!("{refused}");
        };
        assert!(found.contains(remedy) && found.contains("secret copy"), "{found}");
    }
}
