//! Access control through the public API: bypasses known from other stores, a naive oracle for intervals, and a check
//! of every possible request.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod approvers;
mod browse;
mod bypass;
mod children;
mod configuration;
mod errors;
mod expired_tokens;
mod guard;
mod holders;
mod identity;
mod limits;
mod models;
mod operating;
mod oracle;
mod people;
mod preview;
mod requests;
mod runs;
mod standing;
mod targets;
mod urgency;
mod visibility;

use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::access::change::{AccessChange, GrantSpec};
use meridian_domain::access::grant::{Conditions, Effect};
use meridian_domain::access::principal::Subject;
use meridian_domain::access::role::Assignment;
use meridian_domain::access::scope::Scope;
use meridian_domain::access::verb::{Verb, Verbs};
use meridian_domain::access::{Action, Operation};
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_domain::kv::{Delete, LeaseId, Put, Range};
use meridian_domain::query::{self, ReadRequest};
use meridian_domain::txn::{Compare, Op, Operand, Relation, Txn};
use test_tenant::TestTenant;

/// A request with owned data.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a test has few of them")]
enum Request {
    Write(Intent),
    Read(Arc<dyn ReadRequest>),
    Watch(Space, KeyRange),
    KeepAlive(LeaseId),
    Operate(Operation),
}

impl Request {
    fn read(read: impl ReadRequest + 'static) -> Self {
        Self::Read(Arc::new(read))
    }

    fn action(&self) -> Action<'_> {
        match self {
            Self::Write(intent) => Action::Write(intent),
            Self::Read(read) => Action::Read(&**read),
            Self::Watch(space, range) => Action::Watch { space: *space, range },
            Self::KeepAlive(lease) => Action::KeepAlive(*lease),
            Self::Operate(operation) => Action::Operate(*operation),
        }
    }
}

/// Parses a key range: `a` is one key, `a..c` a range, `a..` has no upper bound.
fn keys(text: &'static str) -> KeyRange {
    match text.split_once("..") {
        None => KeyRange::single(text.into()),
        Some((start, "")) => KeyRange { start: start.into(), end: RangeEnd::Open },
        Some((start, end)) => KeyRange { start: start.into(), end: RangeEnd::Before(end.into()) },
    }
}

fn range(text: &'static str) -> Range {
    Range::of(Space::RAW, keys(text))
}

fn put(key: &'static str) -> Put {
    Put {
        space: Space::RAW,
        key: key.into(),
        value: Some(Bytes::from_static(b"v")),
        lease: Some(0),
        prev_kv: false,
    }
}

fn delete(text: &'static str) -> Delete {
    Delete { space: Space::RAW, range: keys(text), prev_kv: false }
}

fn compare(text: &'static str, operand: Operand) -> Compare {
    Compare { space: Space::RAW, range: keys(text), relation: Relation::Equal, operand }
}

fn nested(op: Op, levels: usize) -> Txn {
    (1..levels).fold(Txn::single(op), |inner, level| {
        let mut outer = Txn::default();
        let branch = if level % 2 == 0 { &mut outer.success } else { &mut outer.failure };
        branch.push(Op::Txn(inner));
        outer
    })
}

/// Parses verbs by name; `read!` and `write!` are etcd's permissions.
fn verbs(text: &str) -> Verbs {
    text.split(' ').fold(Verbs::NONE, |all, name| {
        all.union(match name {
            "read!" => Verbs::ETCD_READ,
            "write!" => Verbs::ETCD_WRITE,
            name => Verbs::of(&[Verb::named(name).unwrap()]),
        })
    })
}

fn scope(text: &'static str) -> Scope {
    let space = Space::RAW;
    match text.split_once(':') {
        None if text == "tenant" => Scope::Tenant,
        None if text == "cluster" => Scope::Cluster,
        None => Scope::raw(keys(text)),
        Some(("prefix", prefix)) => Scope::Prefix { space, prefix: prefix.into() },
        Some((_, path)) => Scope::Path { space, path: path.into() },
    }
}

/// Creates a tenant whose user `eve` has these grants: verbs on a scope; a leading `-` denies.
fn tenant_with_grants(id: u32, grants: &[(&'static str, &'static str)]) -> TestTenant {
    let mut tenant = TestTenant::of(id, if id == 1 { "default" } else { "other" });
    let role = || Box::<str>::from("role");
    let mut change = |change| assert!(tenant.change("anonymous", change).unwrap());
    for name in ["root", "eve"] {
        change(AccessChange::UserAdd { name: name.into(), password: None });
    }
    change(AccessChange::RoleAdd { name: role() });
    for (verb_names, scope_text) in grants {
        let denied = verb_names.strip_prefix('-');
        change(AccessChange::Grant {
            role: role(),
            granted: GrantSpec {
                effect: if denied.is_some() { Effect::Deny } else { Effect::Allow },
                verbs: verbs(denied.unwrap_or(verb_names)),
                scope: scope(scope_text),
                conditions: Conditions::default(),
            },
        });
    }
    for (user, role) in [("root", "root".into()), ("eve", role())] {
        change(AccessChange::Assign {
            subject: Subject::User(user.into()),
            assignment: Assignment { role, ..Assignment::default() },
        });
    }
    change(AccessChange::Enable);
    // Lease 7 has a key of eve, lease 8 one of eve and one of another user, lease 6 one of another user, lease 9 none.
    tenant.put("a/1", "v", 7);
    tenant.put("a/2", "v", 8);
    tenant.put("b/1", "v", 8);
    tenant.put("b/2", "v", 6);
    tenant.leases.push(9);
    tenant
}
