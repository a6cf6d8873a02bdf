//! The list of pending work: what plans, `explain` and alerts read, and the precedence of people.

use meridian_domain::pending::{self, Alert, Kind, Piece, WorkNearWrite, WorkOnDocument};
use meridian_domain::time::HOUR_MS;

use super::*;

const PROD: &str = "shop/limits@environment/prod";

impl ConfigFixture {
    fn with_newest_level() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = meridian_domain::level::NEWEST;
        fixture
    }

    /// Schedules edits for some hours from now.
    pub(super) fn schedule_in(&mut self, hours: u64, id: &str, edits: Vec<Edit>) {
        let not_before_ms = self.tenant.now_ms + hours * HOUR_MS;
        let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(id), edits) };
        self.operation("sam", ChangeOperation::Propose(set)).unwrap();
    }

    /// Applies a change like the leader, an hour later.
    pub(super) fn apply_an_hour_later(&mut self, id: &str) -> &'static str {
        self.tenant.now_ms += HOUR_MS;
        let operation = ChangeOperation::Apply { change: change_id(id) };
        code(self.tenant.write("system", Intent::feature(ConfigIntent { operation })))
    }

    /// The hints about pending work in the plan of a waiting change.
    pub(super) fn work_near(&self, change: &ChangeId) -> Vec<String> {
        let planned = self.plan(change);
        let near = WorkNearWrite {
            change: Some(change.clone()),
            is_scheduled: planned.set.scheduled_ms().is_some(),
            touched: planned.description.touched,
            flags: vec![],
        };
        self.read(&near).unwrap().into_iter().map(|hint| hint.text).collect()
    }

    /// The alerts of a kind, each with the application and the name of its piece.
    pub(super) fn stuck(&self, kind: Kind) -> Vec<(Alert, String)> {
        let call = self.tenant.call(&Principal::System);
        let all = pending::list(call, kind, pending::Scope::Stuck).unwrap().into_iter();
        let each = all.map(|Piece { application, name, trouble, .. }| {
            (trouble.unwrap().alert, format!("{}: {name}", application.unwrap()))
        });
        each.collect()
    }

    /// The names of the work on a document.
    pub(super) fn work_on(&self, document: &str, environment: &str) -> Vec<String> {
        let (application, document) = document.split_once('/').unwrap();
        let (application, document) =
            (Application::new(application).unwrap(), Document::new(document).unwrap());
        let query = Effective::now(&application, &document, &target(environment, ""));
        self.read(&WorkOnDocument(query)).unwrap().into_iter().map(|it| it.piece.name).collect()
    }
}

#[test]
fn plans_and_explanations_name_only_the_work_on_their_values() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "sale", vec![path(PROD, "/max", "500")]);
    fixture.schedule_in(2, "file", vec![content(PROD, r#"{"max":100,"retry":{"wait":7}}"#)]);
    fixture.schedule_in(1, "dev", vec![path("shop/limits@environment/dev", "/max", "2")]);
    fixture.schedule_in(1, "pay", vec![path("pay/limits@environment/prod", "/max", "2")]);

    for (edit, expected) in [
        (path(PROD, "/max", "200"), "sale is scheduled to change shop/limits /max at"),
        (content(PROD, r#"{"max":100}"#), "file is scheduled to change shop/limits /retry/wait at"),
    ] {
        let set = fixture.set(vec![edit]);
        fixture.operation("ann", ChangeOperation::Propose(set.clone())).unwrap();
        let hints = fixture.work_near(&set.id);
        assert!(hints.len() == 1 && hints[0].contains(expected), "{hints:?}");
    }
    assert_eq!(fixture.work_on("shop/limits", "prod-eu"), ["sale", "file"]);
    assert_eq!(fixture.work_on("shop/limits", "base"), [""; 0]);
}

#[test]
fn a_write_of_the_old_value_overrules_a_scheduled_change_until_it_is_rebased() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "sale", vec![path(PROD, "/max", "500")]);
    fixture.schedule_in(1, "retry", vec![path(PROD, "/retry/wait", "5")]);
    fixture.commit("ann", vec![path(PROD, "/max", "100")]).unwrap();

    assert_eq!(fixture.apply_an_hour_later("sale"), "CHANGE_DECLINED");
    assert_eq!(fixture.apply_an_hour_later("retry"), "accepted");
    fixture.operation("sam", ChangeOperation::Rebase { change: change_id("sale") }).unwrap();
    assert_eq!(fixture.apply_an_hour_later("sale"), "accepted");
}

#[test]
fn a_value_that_a_person_sets_back_still_overrules_a_scheduled_change() {
    let file = content(PROD, r#"{"max":500,"retry":{"wait":7}}"#);
    for edit in [path(PROD, "/max", "500"), file] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.schedule_in(1, "sale", vec![edit]);
        fixture.schedule_in(1, "other", vec![path(PROD, "/other", "5")]);
        for value in ["200", "100"] {
            fixture.commit("ann", vec![path(PROD, "/max", value)]).unwrap();
            assert_eq!(fixture.apply_an_hour_later("sale"), "CONFIG_MOVED", "{value}");
        }

        assert_eq!(fixture.apply_an_hour_later("other"), "accepted");
        fixture.operation("sam", ChangeOperation::Rebase { change: change_id("sale") }).unwrap();
        assert_eq!(fixture.apply_an_hour_later("sale"), "accepted");
    }
}

#[test]
fn repeating_the_start_of_a_sale_does_not_overrule_its_end() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "end", vec![path(PROD, "/max", "100")]);
    for _ in 0..2 {
        fixture.commit("ann", vec![path(PROD, "/max", "500")]).unwrap();
    }
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    assert!(fixture.get("shop/limits", "prod").unwrap().contains(r#""max":100"#));
}

#[test]
fn the_end_of_a_sale_undoes_its_steps_but_no_later_write_of_a_person() {
    for (is_scheduled, later, expected) in [
        (true, None, "accepted"),
        (true, Some("ann"), "CONFIG_MOVED"),
        (true, Some("sam"), "CONFIG_MOVED"),
        (false, Some("ann"), "CONFIG_MOVED"),
    ] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.schedule_in(3, "end", vec![path(PROD, "/max", "100")]);
        if is_scheduled {
            fixture.schedule_in(1, "start", vec![path(PROD, "/max", "300")]);
            fixture.schedule_in(2, "peak", vec![path(PROD, "/max", "500")]);
            for step in ["start", "peak"] {
                assert_eq!(fixture.apply_an_hour_later(step), "accepted");
            }
        } else {
            fixture.commit("ann", vec![path(PROD, "/max", "500")]).unwrap();
            fixture.tenant.now_ms += 2 * HOUR_MS;
        }
        fixture.commit("ann", vec![path(PROD, "/retry/wait", "9")]).unwrap();
        if let Some(person) = later {
            fixture.commit(person, vec![path(PROD, "/max", "360")]).unwrap();
        }
        assert_eq!(fixture.apply_an_hour_later("end"), expected, "{is_scheduled} {later:?}");
    }
}

#[test]
fn each_stuck_schedule_belongs_to_its_application() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.protect(1);
    fixture.schedule_in(1, "one", vec![path(PROD, "/max", "1")]);
    fixture.schedule_in(1, "two", vec![path("pay/limits@environment/prod", "/max", "2")]);
    fixture.schedule_in(9, "later", vec![path(PROD, "/unit", "3")]);
    let edits = vec![path(PROD, "/retry/wait", "4")];
    let set = ChangeSet { not_before_ms: ChangeSet::WHEN_APPROVED, ..fixture.set(edits) };
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    assert_eq!(fixture.stuck(Kind::Schedule), []);

    fixture.tenant.now_ms += HOUR_MS;
    let expected = ["shop: one", "pay: two"].map(|it| (Alert::ScheduledChangeStuck, it.to_owned()));
    assert_eq!(fixture.stuck(Kind::Schedule), expected);
}
