//! The guard checks what a write declares, and the manual lists the exceptions of the code.

mod approvals;
mod direct_writes;
mod exceptions;
mod exchange;
mod flag_results;
mod inherited_sales;
mod labels;
mod models;
mod reach;
mod rollout_starts;
mod stops;

use meridian_domain::access::reach::{Barrier, Exception, Reach};
use meridian_domain::access::required::Requirements;
use meridian_domain::access::{Caller, Principal};
use meridian_domain::change::guard::{exception_uses, scope};
use meridian_domain::change::history::{self, HistoryEntry, Record};
use meridian_domain::checks::CHECKS;
use meridian_domain::config::key::Key;
use meridian_domain::config::name::Environment;
use meridian_domain::intent::{Description, FeatureWrite, Intent};
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_domain::level;
use meridian_domain::plan::plan;
use meridian_domain::query::Call;
use meridian_domain::rejection::Rejection;
use meridian_domain::txn::{Op, Txn};
use meridian_domain::view::View;
use test_tenant::TestTenant;

use crate::{ChangeOperation, ChangeSet, ConfigFixture, Edit, RowReader, change_id};

impl ConfigFixture {
    /// The sample data at the newest level. `prod` needs one approval, and has a tag for compliance reports.
    fn guarded() -> Self {
        let mut fixture = Self::with_keys();
        fixture.tenant.level = level::NEWEST;
        fixture.protect(1);
        let tag = [&[scope::TAGS][..], b"prod"].concat();
        fixture.tenant.apply(&Txn::single(Space::COMPLIANCE.put(tag.into(), "".into())));
        fixture
    }

    fn propose_as_ann(&mut self, name: &str, edits: Vec<Edit>) {
        let set = ChangeSet::new(change_id(name), edits);
        self.operation("ann", ChangeOperation::Propose(set)).unwrap();
    }

    pub(super) fn approve_plan(&mut self, user: &str, name: &str) {
        let change = change_id(name);
        let hash = self.plan(&change).effect_hash.into();
        self.operation(user, ChangeOperation::Approve { change, hash }).unwrap();
    }

    fn apply_as_ann(&mut self, name: &str) -> Result<(), Rejection> {
        self.operation("ann", ChangeOperation::Apply { change: change_id(name) })
    }

    /// The newest entry of the history, with its exception.
    fn last_change(&self) -> HistoryEntry {
        let rows = RowReader::of(&self.tenant);
        let last = history::before(rows.view(), i64::MAX, None).unwrap().next().unwrap().unwrap();
        let exception = exception_uses::find(&rows, &last.change, last.at_ms).unwrap();
        HistoryEntry { exception, ..last }
    }
}

/// The tagged environments that a record names.
fn reached(record: &Record) -> Vec<&str> {
    record.reached.iter().flatten().map(Environment::as_str).collect()
}

/// The write of a future feature.
#[derive(Debug)]
struct Careless(Reach, Op);

impl FeatureWrite for Careless {
    fn describe(&self) -> Description {
        Description::new("write a row")
    }

    fn required_permissions(
        &self,
        _: &dyn View,
        _: Option<&Caller>,
    ) -> Result<Requirements, Rejection> {
        Ok(Requirements::new())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        self.0.clone()
    }

    fn plan(&self, _: Call<'_>) -> Result<Txn, Rejection> {
        Ok(Txn::single(self.1.clone()))
    }
}

#[test]
fn a_write_that_declares_less_than_it_does_is_rejected() {
    let tenant = TestTenant::empty();
    let planned = |reach: &Reach, op: &Op| {
        let write = Intent::feature(Careless(reach.clone(), op.clone()));
        plan(&CHECKS, tenant.call(&Principal::Anonymous), write).map(drop).map_err(|why| why.code())
    };
    let environment =
        Space::CONFIG.delete(Key::Environment(Environment::new("prod").unwrap()).encode());
    let with_effect = [
        environment.clone(),
        Op::delete(Space::CONFIG, KeyRange::prefix("h".into())),
        Op::delete(Space::CONFIG, KeyRange::all()),
        Space::SECRET.put("vshop".into(), "x".into()),
        Space::ROTATION.delete("xshop".into()),
        Space::SECRET.put("jshop/db".into(), "x".into()),
        Space::SECRET.delete("k".into()),
        Space::CONFIG.delete("fholidays".into()),
        // It begins with rows that have no effect.
        Op::delete(Space::CONFIG, KeyRange { start: "p".into(), end: RangeEnd::Open }),
        Op::delete(
            Space::CONFIG,
            KeyRange { start: "p".into(), end: RangeEnd::Before("t".into()) },
        ),
        Op::Txn(Txn { failure: vec![environment.clone()], ..Txn::default() }),
        // Unknown kinds of rows, and an unknown space.
        Space::CONFIG.put("?".into(), "x".into()),
        Space::SECRET.put("?".into(), "x".into()),
        Space::ROTATION.put("?".into(), "x".into()),
        Space(200).put("a".into(), "x".into()),
    ];
    for reach in [Reach::Nothing, Reach::Change] {
        for op in &with_effect {
            assert_eq!(planned(&reach, op), Err("UNDECLARED_EFFECT"), "{reach:?} {op:?}");
        }
        let waiting = Op::delete(Space::CONFIG, KeyRange::prefix("p".into()));
        for op in [Space::ALERT.delete("a".into()), waiting] {
            assert_eq!(planned(&reach, &op), Ok(()), "{reach:?} {op:?}");
        }
    }
    assert_eq!(planned(&Reach::direct("x", None), &environment), Err("UNDECLARED_EFFECT"));
}

#[test]
fn the_manual_has_the_table_of_exceptions() {
    let page = include_str!("../../../../docs/guard.md");
    let (_, section) = page.split_once("## Exceptions").unwrap();
    let rows = section.lines().skip_while(|line| !line.starts_with("| `"));
    let rows: Vec<&str> = rows.take_while(|line| line.starts_with('|')).collect();
    assert_eq!(rows.len(), Exception::ALL.len());
    for (row, exception) in rows.iter().zip(Exception::ALL) {
        let rule = exception.rule();
        assert!(row.starts_with(&format!("| `{}` |", rule.name)), "{row}");
        assert!(row.contains(&format!("| `{}`", rule.permission)), "{row}");
        assert_eq!(row.contains("can refuse"), rule.is_refusable, "{row}");
        let passes = row.rsplit('|').nth(1).unwrap();
        for (barrier, word) in [
            (Barrier::Approvals, "approvals"),
            (Barrier::Freeze, "freezes"),
            (Barrier::Budget, "error budgets"),
            (Barrier::Objection, "objections"),
        ] {
            assert_eq!(passes.contains(word), rule.passes.contains(&barrier), "{row}");
        }
    }
}
