//! Runs have the present permissions of the person who started them.

use meridian_domain::change::ChangeOperation;
use meridian_domain::change::set::Edit;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::Command;
use meridian_domain::config::format::json;
use meridian_domain::config::key::RowKind;
use meridian_domain::config::layer::{Layer, Place};
use meridian_domain::config::name::{Application, ChangeId, Document, Environment};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::History;
use meridian_domain::incident::Source;
use meridian_domain::incident::run::request::{
    AdvanceRun, ConfirmStep, Confirmation, ReadRun, StartRun, StoredRun,
};
use meridian_domain::incident::run::{Kind, Next, next};
use meridian_domain::level;
use meridian_domain::plan::plan;
use meridian_domain::rejection::Rejection;

use super::standing::{Shop, unassign};
use super::*;

const CHANGE: &str =
    r#"{"id":"a","changes":[{"application":"shop","document":"limits","path":"/max","value":7}]}"#;
const MAY_FAIL: &str = r#"{"id":"b","action":"run-command","command":"c","onFailure":"rollback"}"#;

impl Shop {
    /// Ann starts a runbook with these steps.
    fn running(environment: &str, steps: &[&str]) -> Self {
        let (mut shop, start) = Self::with_runbook(environment, steps);
        assert!(shop.tenant.write("ann", start).unwrap());
        shop
    }

    /// Also returns the request that starts the runbook.
    fn with_runbook(environment: &str, steps: &[&str]) -> (Self, Intent) {
        let mut shop = Self::open();
        shop.tenant.level = level::NEWEST;
        let layer = Layer {
            application: Some(Application::new("shop").unwrap()),
            document: Document::new("recovery").unwrap(),
            place: Place::Defaults,
        };
        let text = format!(r#"[{{"id":"p","steps":[{}]}}]"#, steps.join(","));
        let (pointer, value) =
            (Pointer::parse("/procedures").unwrap(), json::read(text.as_bytes()).unwrap());
        let set = shop.set(vec![Edit::SetPath { layer, pointer, value }], 0);
        let id = set.id.clone();
        shop.by_ann(ChangeOperation::Propose(set));
        shop.approve("bob", &id);
        shop.by_ann(ChangeOperation::Apply { change: id });
        let mut source: Source = "shop/recovery".parse().unwrap();
        source.environment = Some(Environment::new(environment).unwrap());
        let start = StartRun { kind: Kind::Runbook, source, name: "p".into(), incident: None };
        (shop, Intent::feature(start))
    }

    fn by_ann(&mut self, operation: ChangeOperation) {
        self.operation("ann", test_tenant::NOW_MS, operation).unwrap();
    }

    fn read<R: query::Read>(&self, read: &R) -> R::Answer {
        let root = self.tenant.principal("root").unwrap();
        meridian_domain::answer::answer(self.tenant.call(&root), read).unwrap().content
    }

    fn run(&self) -> StoredRun {
        self.read(&ReadRun(1))
    }

    /// Writes the transitions of the leader. Returns the code of the rejection that stops it, if there is one.
    fn lead(&mut self) -> Option<&'static str> {
        loop {
            let stored = self.run();
            let Next::Commit(transition) = next(&stored.run, false, self.tenant.now_ms) else {
                return None;
            };
            let advance = AdvanceRun { run: 1, transition, revision: stored.revision };
            match self.tenant.write("system", Intent::feature(advance)) {
                Ok(written) => assert!(written),
                Err(rejection) => return Some(rejection.code()),
            }
        }
    }

    fn confirm(&mut self, user: &str, confirmation: Confirmation) -> Result<bool, Rejection> {
        let confirm = ConfirmStep { run: 1, step: "b".into(), confirmation, note: "".into() };
        self.tenant.write(user, Intent::feature(confirm))
    }

    /// The changes of the run that were applied, and whether each has bypassed something.
    fn applied(&self) -> Vec<(String, bool)> {
        let all = self.read(&History::default()).into_iter();
        let all = all.map(|entry| (entry.change.to_string(), !entry.record.bypassed.is_empty()));
        let mut all: Vec<_> = all.filter(|(name, _)| name.starts_with("run-")).collect();
        all.sort();
        all
    }

    /// The first step has changed `prod` with an approval, and the second one has failed.
    fn failed_in_prod() -> Self {
        let mut shop = Self::running("prod", &[CHANGE, MAY_FAIL]);
        assert_eq!(shop.lead(), Some("APPROVAL_NEEDED"));
        shop.approve("bob", &ChangeId::new("run-1-1").unwrap());
        assert_eq!(shop.lead(), None);
        shop.confirm("ann", Confirmation::Failed).unwrap();
        shop
    }
}

/// The ways in which ann stops counting.
const REMOVALS: [fn(&mut Shop); 4] = [
    |shop| shop.delete_user("ann"),
    |shop| {
        shop.delete_user("ann");
        shop.add_user("ann", &["meridian:on-call"]);
    },
    |shop| {
        let disable = AccessChange::UserDisable { name: "ann".into(), disabled: true };
        shop.tenant.change("root", disable).unwrap();
    },
    |shop| assert!(shop.tenant.change("root", unassign("ann", "meridian:editor")).unwrap()),
];

#[test]
fn a_run_does_nothing_for_a_removed_person() {
    for remove in REMOVALS {
        let mut before_proposal = Shop::running("dev", &[CHANGE]);
        let mut before_apply = Shop::running("prod", &[CHANGE]);
        assert_eq!(before_apply.lead(), Some("APPROVAL_NEEDED"));
        before_apply.approve("bob", &ChangeId::new("run-1-1").unwrap());
        let mut before_revert = Shop::failed_in_prod();
        for shop in [&mut before_proposal, &mut before_apply, &mut before_revert] {
            let applied = shop.applied();
            remove(shop);
            assert_eq!(shop.lead(), Some("CHANGE_SUSPENDED"));
            assert_eq!(shop.applied(), applied);
        }

        let mut shop = Shop::running("dev", &[r#"{"id":"a","endpoint":"mesh"}"#]);
        let request = |shop: &Shop| shop.run().check_request(&shop.tenant, 0, shop.tenant.now_ms);
        assert_eq!(request(&shop), Ok(()));
        remove(&mut shop);
        assert_eq!(request(&shop).unwrap_err().code(), "CHANGE_SUSPENDED");
    }
}

#[test]
fn a_rollback_needs_approvals_unless_its_author_may_bypass_them() {
    let change = ("run-1-1".to_owned(), false);
    let mut shop = Shop::failed_in_prod();
    assert_eq!(shop.lead(), Some("APPROVAL_NEEDED"));
    assert_eq!(shop.applied(), std::slice::from_ref(&change));
    shop.approve("bob", &ChangeId::new("run-1-3").unwrap());
    assert_eq!(shop.lead(), None);
    assert_eq!(shop.applied(), [change.clone(), ("run-1-3".to_owned(), false)]);
    assert!(shop.run().run.has_ended());

    let mut shop = Shop::failed_in_prod();
    let (subject, assignment) = (Subject::User("ann".into()), Assignment::of("meridian:on-call"));
    shop.tenant.change("root", AccessChange::Assign { subject, assignment }).unwrap();
    assert_eq!(shop.lead(), None);
    assert_eq!(shop.applied(), [change, ("run-1-3".to_owned(), true)]);
}

#[test]
fn the_rollback_of_an_emergency_change_fails_without_its_record() {
    let repeated = CHANGE.replace(r#""id":"a""#, r#""id":"again""#);
    for has_record in [true, false] {
        let (mut shop, start) = Shop::with_runbook("prod", &[CHANGE, &repeated, MAY_FAIL]);
        let (subject, assignment) =
            (Subject::User("ann".into()), Assignment::of("meridian:on-call"));
        shop.tenant.change("root", AccessChange::Assign { subject, assignment }).unwrap();
        let ann = shop.tenant.principal("ann").unwrap();
        let mut call = shop.tenant.call(&ann);
        (call.guard.break_glass, call.guard.reason) = (true, "outage");
        let Command::Txn(txn) = plan(&CHECKS, call, start).unwrap().command else {
            panic!("a transaction")
        };
        assert!(shop.tenant.apply(&txn));
        assert_eq!(shop.lead(), None);

        if !has_record {
            let history = KeyRange::prefix(RowKind::History.prefix());
            assert!(shop.tenant.apply(&Txn::single(Op::delete(Space::CONFIG, history))));
        }
        shop.confirm("ann", Confirmation::Failed).unwrap();
        assert_eq!(shop.lead().is_none(), has_record);

        // The repeated step has changed nothing, so its rollback needs no record.
        assert_eq!(shop.run().run.current(), (!has_record).then_some(4));
        assert_eq!(shop.applied().contains(&("run-1-5".to_owned(), true)), has_record);
    }
}

#[test]
fn a_step_is_approved_only_with_the_permission_to_approve() {
    let step = r#"{"id":"b","action":"run-command","command":"c","approval":true}"#;
    let mut shop = Shop::running("dev", &[step]);
    shop.add_user("eve", &["meridian:editor"]);
    let refused = shop.confirm("eve", Confirmation::Approve).unwrap_err();
    assert_eq!(refused.code(), "PERMISSION_DENIED");
    for _ in 0..2 {
        shop.confirm("bob", Confirmation::Approve).unwrap();
    }
    assert_eq!(shop.run().run.steps[0].state.approved_by, ["user:bob".into()]);
}
