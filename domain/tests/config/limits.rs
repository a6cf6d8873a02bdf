//! The limits of configuration in `docs/limits.md`: each can be reached, and not exceeded.

use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::Command;
use meridian_domain::config::binding::rows::{KeySelector, SchemaRef};
use meridian_domain::config::format::Format;
use meridian_domain::config::name::Profile;
use meridian_domain::level;
use meridian_domain::limits::REQUEST_BYTES_DEFAULT;
use meridian_domain::rollout::request::StartRollout;
use meridian_domain::rollout::{Audience, Cohort, Gate, Plan, Step};
use meridian_domain::txn::Txn;

use super::schemas::put;
use super::*;

/// An upper bound for the encoding of a comparison or an operation without its keys and value, in bytes.
const ENCODING_BYTES: usize = 24;

/// Checks that `attempt` succeeds with the limit, and that its error names the limit beyond it.
#[track_caller]
pub(super) fn is_exact(limit: usize, attempt: impl Fn(usize) -> Result<(), Rejection>) {
    if let Err(rejection) = attempt(limit) {
        panic!("{limit} cannot be reached: {rejection}");
    }
    is_refused(limit, attempt(limit + 1));
}

#[track_caller]
pub(super) fn is_refused(limit: usize, beyond: Result<impl Sized, Rejection>) {
    let Err(rejection) = beyond else { panic!("{limit} can be exceeded") };
    let text = format!("{rejection} {rejection:?}");
    assert!(text.contains(&limit.to_string()), "{limit} is not the reason: {rejection}");
}

impl ConfigFixture {
    /// Plans a commit, which must fit into a request.
    pub(super) fn planned(&mut self, edits: Vec<Edit>) -> Result<Txn, Rejection> {
        self.tenant.now_ms += 1_000;
        let intent = ConfigIntent { operation: ChangeOperation::Commit(self.set(edits)) };
        let call = self.tenant.call(&Principal::Anonymous);
        let Command::Txn(txn) =
            meridian_domain::plan::plan(&CHECKS, call, Intent::feature(intent))?.command
        else {
            panic!("no transaction");
        };
        let guards = txn.compares.iter().map(|guard| 2 * guard.range.start.len() + ENCODING_BYTES);
        let ops = txn.success.iter().map(|op| match op {
            meridian_domain::txn::Op::Put(put) => put.key.len() + put.value.as_ref().unwrap().len(),
            _ => 256,
        });
        let bytes: usize = guards.chain(ops.map(|bytes| bytes + ENCODING_BYTES)).sum();
        assert!(bytes <= REQUEST_BYTES_DEFAULT, "the request has {bytes} bytes");
        Ok(txn)
    }

    fn commit_at_once(&mut self, edits: Vec<Edit>) -> Result<(), Rejection> {
        let txn = self.planned(edits)?;
        assert!(self.tenant.apply(&txn), "the write was stale");
        Ok(())
    }

    fn commit_in_parts(&mut self, edits: &[Edit]) -> Result<(), Rejection> {
        edits.chunks(2_000).try_for_each(|part| self.commit_at_once(part.to_vec()))
    }
}

/// Commits edits to a tenant with the application `a`.
fn commit(edits: Vec<Edit>) -> Result<(), Rejection> {
    with_application().commit_at_once(edits)
}

fn with_application() -> ConfigFixture {
    let mut fixture = ConfigFixture::new();
    fixture.tenant.level = level::NEWEST;
    fixture.commit("ann", vec![application("a")]).unwrap();
    fixture
}

fn numbered(count: usize, edit: impl Fn(usize) -> Edit) -> Vec<Edit> {
    (0..count).map(edit).collect()
}

fn documents(count: usize) -> Vec<Edit> {
    numbered(count, |n| content(&format!("a/d{n}@defaults"), r#"{"x":1}"#))
}

/// An object with this many members.
pub(super) fn object(members: usize) -> String {
    let members: Vec<String> = (0..members).map(|n| format!(r#""k{n}":{n}"#)).collect();
    format!("{{{}}}", members.join(","))
}

/// A document with this many values, itself and its list included.
fn values(count: usize) -> String {
    format!(r#"{{"l":[{}]}}"#, vec!["0"; count - 2].join(","))
}

fn text(bytes: usize) -> String {
    format!(r#""{}""#, "x ".repeat(bytes).split_at(bytes).0)
}

#[test]
fn sizes_of_documents() {
    is_exact(256 << 10, |bytes| {
        let mut fixture = with_application();
        // Replacing it writes the most.
        fixture.commit_at_once(vec![path("a/d@defaults", "/a", &text(bytes - 8))])?;
        let other = format!(r#"{{"b":{}}}"#, text(bytes - 8));
        fixture.commit_at_once(vec![content("a/d@defaults", &other)])
    });
    is_exact(100_000, |count| {
        let mut fixture = with_application();
        fixture.commit_at_once(vec![content("a/d@defaults", &values(99_999))])?;
        let more = (99_999..count).map(|n| path("a/d@defaults", &format!("/k{n}"), "0"));
        fixture.commit_at_once(more.collect())
    });
    is_exact(100_000, |count| {
        let mut fixture = with_application();
        // The reference counts, too.
        let own = values(count - 50_000).replace('}', r#","m":"${ref:other#/l}"}"#);
        fixture.commit_at_once(vec![content("a/other@defaults", &values(50_000))])?;
        fixture.commit_at_once(vec![content("a/d@defaults", &own)])
    });
    is_exact(64, |depth| commit(vec![path("a/d@defaults", &"/x".repeat(depth - 1), "1")]));
}

#[test]
fn references() {
    is_exact(16, |length| {
        let mut edits = vec![content("a/d0@defaults", r#"{"x":1}"#)];
        edits.extend(numbered(length, |n| {
            path(&format!("a/d{}@defaults", n + 1), "/x", &format!(r#""${{ref:d{n}#/x}}""#))
        }));
        commit(edits)
    });
    is_exact(4 << 20, |bytes| {
        let parts = format!(r#"{{"big":{},"one":"x"}}"#, text(1 << 17));
        let mut all = vec![r#""${ref:parts#/big}""#; bytes >> 17];
        all.extend(vec![r#""${ref:parts#/one}""#; bytes % 2]);
        let all = path("a/d@defaults", "/x", &format!("[{}]", all.join(",")));
        commit(vec![content("a/parts@defaults", &parts), all])
    });
}

#[test]
fn environments_profiles_and_labels() {
    is_exact(256, |count| commit(numbered(count, |n| environment(&format!("e{n}"), "", 0))));
    is_exact(16, |depth| {
        let parent = |n: usize| n.checked_sub(1).map_or(String::new(), |n| format!("e{n}"));
        commit(numbered(depth, |n| environment(&format!("e{n}"), &parent(n), 0)))
    });
    is_exact(16, |approvals| commit(vec![environment("e", "", approvals as u32)]));
    let profiles = |count| (0..count).map(|n| Profile::new(&format!("p{n}")).unwrap()).collect();
    is_exact(16, |count| {
        let state = ApplicationState { profiles: profiles(count), ..ApplicationState::default() };
        commit(vec![Edit::SetApplication { name: Application::new("a")?, state, base: None }])
    });
    is_exact(16, |count| {
        let state = EnvironmentState { profiles: profiles(count), ..EnvironmentState::default() };
        commit(vec![Edit::SetEnvironment { name: Environment::new("e")?, state, base: None }])
    });
    // The empty set is one of them.
    is_exact(256, |sets| {
        commit(numbered(sets - 1, |n| content(&format!("a/d@labels/host=h{n}"), r#"{"x":1}"#)))
    });
}

#[test]
fn edits_of_a_change() {
    is_exact(4_096, |count| commit(documents(count)));
}

#[test]
fn schemas_and_bindings() {
    is_exact(1_000, |count| commit(numbered(count, |n| put(&format!("s{n}"), "{}"))));
    is_exact(1_000, |count| {
        commit(numbered(count, |n| put("s", &format!(r#"{{"maximum":{n}}}"#))))
    });
    is_exact(256 << 10, |bytes| {
        commit(vec![put("s", &format!(r#"{{"title":{}}}"#, text(bytes - 12)))])
    });
    is_exact(256 << 10, |bytes| {
        let numbers = vec!["1"; 100_000].join(",");
        commit(vec![put(
            "s",
            &format!(r#"{{"examples":[{numbers}],"title":{}}}"#, text(bytes - 200_025)),
        )])
    });
    is_exact(512, |count| {
        let rules: Vec<_> =
            (0..count).map(|n| format!(r#"{{"rule":"self.x != {n}","message":"m"}}"#)).collect();
        commit(vec![put("s", &format!(r#"{{"x-meridian-rules":[{}]}}"#, rules.join(",")))])
    });
    is_exact(256, |count| {
        let mut edits = vec![put("s", "{}")];
        edits.extend(numbered(count, |n| {
            let keys = KeySelector { key: format!("k{n}/").into(), prefix: true };
            let to = SchemaRef::parse("s").unwrap();
            Edit::Schema(SchemaEdit::BindKeys { keys, to, format: Format::Json })
        }));
        commit(edits)
    });
}

fn roll_out(fixture: &mut ConfigFixture, edits: Vec<Edit>) -> Result<(), Rejection> {
    let set = fixture.set(edits);
    let step = |audience| Step { audience, hold_ms: 0, gate: Gate::Resume };
    let first = Audience { instances: ["web-1".into()].into(), ..Audience::default() };
    let plan = Plan::new(vec![step(first), step(Audience::everyone())]);
    let start = StartRollout { change: set.id.clone(), plan, usual: Cohort::default() };
    fixture.operation("ann", ChangeOperation::Propose(set))?;
    assert!(fixture.tenant.write("as:ann", Intent::feature(start))?);
    Ok(())
}

#[test]
fn rollouts() {
    is_exact(1_000, |count| roll_out(&mut with_application(), documents(count)));
    let mut fixture = with_application();
    let mut each = documents(101).into_iter().map(|edit| roll_out(&mut fixture, vec![edit]));
    each.by_ref().take(100).for_each(Result::unwrap);
    is_refused(100, each.next().unwrap());
}

#[test]
fn a_change_that_depends_on_thousands_of_documents_notices_every_other_change() {
    let mut fixture = with_application();
    // With long names, fewer are enough.
    let long = numbered(1_200, |n| content(&format!("a/{n:d>63}@defaults"), "{}"));
    fixture.commit_in_parts(&[documents(9), long].concat()).unwrap();
    let others = [
        path("a/d7@defaults", "/x", "2"),
        content("a/new@defaults", "{}"),
        Edit::RemoveContent { layer: layer("a/d8@defaults"), base: None },
    ];
    for other in others {
        // With a layer, because an empty environment depends on no document.
        let large = fixture
            .planned(vec![environment("prod", "", 0), path("a/d1@environment/prod", "/x", "5")])
            .unwrap();
        assert!(large.compares.len() < 100, "{}", large.compares.len());
        fixture.commit_at_once(vec![other]).unwrap();
        let ops = Txn { failure: vec![], ..large };
        assert!(!fixture.tenant.apply(&ops), "the plan is outdated");
    }
    fixture.commit_at_once(vec![environment("prod", "", 0)]).unwrap();
    // Its protection changes no document, so it does not conflict with them.
    let protection = fixture.planned(vec![environment("prod", "", 1)]).unwrap();
    fixture.commit_at_once(vec![path("a/d7@defaults", "/x", "3")]).unwrap();
    assert!(fixture.tenant.apply(&protection));
}

#[test]
#[ignore = "slow; .ci/release runs it"]
fn applications_and_affected_documents() {
    let mut fixture = ConfigFixture::new();
    // Long names, because guards contain them.
    let name = |n| format!("{n:a>63}");
    fixture.commit_in_parts(&numbered(10_000, |n| application(&name(n)))).unwrap();
    is_refused(10_000, fixture.planned(vec![application("more")]));
    fixture.commit_at_once(vec![environment("prod", "", 0)]).unwrap();
    // Each has one document in `prod`, and another one without an environment.
    fixture.commit_at_once(vec![content("*/shared@environment/prod", "{}")]).unwrap();
    let shared = || content("*/shared@defaults", r#"{"x":1}"#);
    let more = content(&format!("{}/own@environment/prod", name(0)), "{}");
    is_refused(20_000, fixture.planned(vec![shared(), more]));
    fixture.commit_at_once(vec![shared()]).unwrap();
    let own = numbered(10_000, |n| content(&format!("{}/own@defaults", name(n)), "{}"));
    fixture.commit_in_parts(&own).unwrap();
    fixture.commit_at_once(vec![environment("dev", "", 0)]).unwrap();
    fixture.commit_at_once(vec![environment("prod", "", 2)]).unwrap();
}

#[test]
#[ignore = "slow; .ci/release runs it"]
fn values_of_many_documents() {
    is_exact(2_000_000, |count| {
        let mut fixture = with_application();
        for n in 0..40 {
            let own = values(if n == 0 { count - 39 * 50_000 } else { 50_000 });
            fixture.commit_at_once(vec![content(&format!("a/d{n}@defaults"), &own)])?;
        }
        let (application, target) = (Application::new("a")?, Target::default());
        let all = query::AllEffective { application, document: None, target, when: When::Now };
        fixture.read(&all).map(drop)
    });
    let mut fixture = ConfigFixture::new();
    let applications = |range: std::ops::Range<usize>| range.map(|n| application(&format!("a{n}")));
    fixture.commit_at_once(applications(0..200).collect()).unwrap();
    let shared = || content("*/d@defaults", &values(50_000));
    is_refused(10_000_000, fixture.planned(vec![shared(), path("a0/d@defaults", "/x", "1")]));
    fixture.commit_at_once(vec![shared()]).unwrap();
    fixture.commit_at_once(applications(200..400).collect()).unwrap();
    fixture.commit_at_once(vec![path("*/d@defaults", "/l/0", "1")]).unwrap();
    fixture.commit_at_once(vec![path("a0/d@defaults", "/x", "1")]).unwrap();
    is_refused(20_000_000, fixture.planned(vec![path("*/d@defaults", "/l/0", "2")]));
}
