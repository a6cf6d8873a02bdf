//! Every possible request requires a permission, and is denied without any.

use meridian_domain::access::grant::AccessContext;
use meridian_domain::access::key::{self, SecretKey};
use meridian_domain::access::policy::Policy;
use meridian_domain::access::query as rules;
use meridian_domain::access::required::{Target, required_permissions};
use meridian_domain::access::shares::BreakGlassShares;
use meridian_domain::access::sign_in::{ConfirmedLogin, SignInId};
use meridian_domain::access::token::Token;
use meridian_domain::access::trust::{RulesByIssuer, Trust};
use meridian_domain::access::{Identity, builtin};
use meridian_domain::command::{AdminCommand, AlarmKind, MemberRecord};
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::tenant::{Quota, Retention};

use super::*;

/// One of every intent. The match below fails to compile if a variant is missing.
fn intents() -> Vec<Intent> {
    let name = || TenantName::new("x").unwrap();
    let (quota, retention) = (Quota::default(), Retention::default());
    let mut all = vec![
        Intent::Put(put("k")),
        Intent::Delete(delete("k")),
        Intent::Txn(Txn::single(Op::Put(put("k")))),
        Intent::LeaseGrant { id: 1, ttl_seconds: 1, ttl_seconds_min: 1 },
        Intent::LeaseRevoke { id: 1 },
        Intent::LeaseExpire { id: 1, term: 1 },
        Intent::LeaseCheckpoint { remaining: vec![], term: 1 },
        Intent::Sequence(vec![]),
        Intent::Compact { revision: 1 },
        Intent::Admin(AdminCommand::TenantCreate { name: name(), quota, retention }),
        Intent::Admin(AdminCommand::TenantChange { name: name(), quota: None, retention: None }),
        Intent::Admin(AdminCommand::TenantDelete { name: name() }),
        Intent::Admin(AdminCommand::TenantSwap {
            first: name(),
            second: TenantName::new("y").unwrap(),
            ranges: vec![],
            txns: None,
        }),
        Intent::Admin(AdminCommand::Alarm { member: 1, kind: AlarmKind::NoSpace, raised: true }),
        Intent::Admin(AdminCommand::MemberPublish(MemberRecord::default())),
        Intent::Admin(AdminCommand::MemberForget { id: 1 }),
        Intent::Admin(AdminCommand::HostsSet(meridian_domain::host::Hosts::default())),
        Intent::Admin(AdminCommand::LevelRaise { level: 1, salt: [7; 32] }),
        Intent::Activate,
        Intent::Admin(AdminCommand::AuditSwitch { on: false }),
        Intent::Admin(AdminCommand::AuditBatch {
            node: 1,
            incarnation: 1,
            first_seq: 1,
            records: vec![],
        }),
        Intent::Admin(AdminCommand::AuditCheckpoint {
            cluster: false,
            note: Bytes::new(),
            size: 0,
        }),
        Intent::Admin(AdminCommand::AuditPrune { cluster: false, before: 0 }),
        Intent::Admin(AdminCommand::AuditPrune { cluster: true, before: 0 }),
        Intent::Admin(AdminCommand::AuditGap { node: 1, incarnation: 1, reason: "lost".into() }),
        Intent::Admin(AdminCommand::AuditSigner { member: 1, key: [0; 32] }),
        Intent::Admin(AdminCommand::AuditTaken {
            tenant: meridian_domain::name::TenantId::DEFAULT,
            sink: "s".into(),
            before: 0,
        }),
    ];
    for intent in &all {
        match intent {
            Intent::Put(_)
            | Intent::Delete(_)
            | Intent::Txn(_)
            | Intent::LeaseGrant { .. }
            | Intent::LeaseRevoke { .. }
            | Intent::LeaseExpire { .. }
            | Intent::LeaseCheckpoint { .. }
            | Intent::Compact { .. }
            | Intent::Admin(
                AdminCommand::TenantCreate { .. }
                | AdminCommand::TenantChange { .. }
                | AdminCommand::TenantDelete { .. }
                | AdminCommand::TenantSwap { .. }
                | AdminCommand::Alarm { .. }
                | AdminCommand::MemberPublish(_)
                | AdminCommand::MemberForget { .. }
                | AdminCommand::HostsSet(_)
                | AdminCommand::LevelRaise { .. }
                | AdminCommand::AuditSwitch { .. }
                | AdminCommand::AuditBatch { .. }
                | AdminCommand::AuditCheckpoint { .. }
                | AdminCommand::AuditPrune { .. }
                | AdminCommand::AuditGap { .. }
                | AdminCommand::AuditSigner { .. }
                | AdminCommand::AuditTaken { .. },
            )
            | Intent::Activate
            | Intent::Access(_)
            | Intent::Feature(_)
            | Intent::Sequence(_) => {}
        }
    }
    all.extend(changes().into_iter().map(Intent::Access));
    all.extend(configuration::acts().into_iter().map(Intent::feature));
    all
}

fn changes() -> Vec<AccessChange> {
    let name = || Box::<str>::from("role");
    let subject = || Subject::User("root".into());
    let token = Token {
        id: "t".into(),
        digest: [0; 32],
        holder: "x".into(),
        roles: vec![],
        issued_ms: 0,
        expires_ms: 1,
        networks: vec![],
        bound_to: None,
        origin: None,
        public: None,
    };
    let all = vec![
        AccessChange::RoleAdd { name: name() },
        AccessChange::RoleDelete { name: name() },
        AccessChange::RoleParents { name: name(), parents: vec![] },
        AccessChange::Grant {
            role: name(),
            granted: GrantSpec {
                effect: Effect::Allow,
                verbs: verbs("read"),
                scope: scope("k"),
                conditions: Conditions::default(),
            },
        },
        AccessChange::Revoke { role: name(), number: 1 },
        AccessChange::PermissionGrant { role: name(), permission: None },
        AccessChange::PermissionRevoke { role: name(), range: keys("k") },
        AccessChange::UserAdd { name: name(), password: None },
        AccessChange::UserDelete { name: name() },
        AccessChange::UserPassword { name: name(), password: None },
        AccessChange::Assign { subject: subject(), assignment: Assignment::of("role") },
        AccessChange::Unassign { subject: subject(), role: name(), scope: None },
        AccessChange::RolePut { name: name(), parents: vec![], grants: vec![] },
        AccessChange::UserDisable { name: name(), disabled: true },
        AccessChange::IdentityLink { person: name(), identity: name() },
        AccessChange::IdentityUnlink { person: name(), identity: name() },
        AccessChange::ChildEnvironmentsSet { are_included: true },
        AccessChange::TokenIssue(token),
        AccessChange::TokenConfirm { id: name() },
        AccessChange::SecondPersonSet { is_required: true },
        AccessChange::TokenRevoke { id: name() },
        AccessChange::SignInEnd {
            id: SignInId { until_ms: u64::MAX, random: 0 },
            holder: name(),
            now_ms: 0,
        },
        AccessChange::Enable,
        AccessChange::Disable,
        AccessChange::PolicySet(Policy::default()),
        AccessChange::TrustSet(Trust::default()),
        AccessChange::TrustWithRulesSet(Trust::default(), RulesByIssuer::default()),
        AccessChange::LoginConfirm {
            code: name(),
            login: ConfirmedLogin {
                id: SignInId { until_ms: u64::MAX, random: 1 },
                confirmed_by: SignInId { until_ms: u64::MAX, random: 0 },
                confirmed_ms: 0,
                holder: name(),
                session_holder: (name(), name()),
                generation: 0,
            },
        },
        AccessChange::KeyCreate { name: key::SESSION, key: SecretKey([0; 32]) },
        AccessChange::Bootstrap { administrator: None, token: None },
        AccessChange::SharesSet(BreakGlassShares {
            threshold: 2,
            total: 3,
            generation: 0,
            secret_hash: [0; 32],
        }),
    ];
    for change in &all {
        match change {
            AccessChange::RoleAdd { .. }
            | AccessChange::RoleDelete { .. }
            | AccessChange::RoleParents { .. }
            | AccessChange::Grant { .. }
            | AccessChange::Revoke { .. }
            | AccessChange::PermissionGrant { .. }
            | AccessChange::PermissionRevoke { .. }
            | AccessChange::UserAdd { .. }
            | AccessChange::UserDelete { .. }
            | AccessChange::UserPassword { .. }
            | AccessChange::Assign { .. }
            | AccessChange::Unassign { .. }
            | AccessChange::RolePut { .. }
            | AccessChange::UserDisable { .. }
            | AccessChange::IdentityLink { .. }
            | AccessChange::IdentityUnlink { .. }
            | AccessChange::ChildEnvironmentsSet { .. }
            | AccessChange::OwnPassword { .. }
            | AccessChange::TokenIssue(_)
            | AccessChange::TokenConfirm { .. }
            | AccessChange::SecondPersonSet { .. }
            | AccessChange::TokenRevoke { .. }
            | AccessChange::SignInEnd { .. }
            | AccessChange::Enable
            | AccessChange::Disable
            | AccessChange::PolicySet(_)
            | AccessChange::TrustSet(_)
            | AccessChange::TrustWithRulesSet(..)
            | AccessChange::LoginConfirm { .. }
            | AccessChange::KeyCreate { .. }
            | AccessChange::Bootstrap { .. }
            | AccessChange::SharesSet(_) => {}
        }
    }
    all
}

/// The requests that every authenticated caller may send, but no anonymous one.
fn allowed_when_authenticated() -> Vec<Request> {
    vec![
        Request::Operate(Operation::MemberList),
        Request::Operate(Operation::Status),
        Request::read(query::Alarms),
        Request::read(query::Lease { id: 7, keys: false }),
        Request::read(rules::WhoAmI),
        Request::read(rules::Holders {
            revealed_at: vec![],
            verbs: vec![Verb::Write],
            on: Target::Tenant,
            at: AccessContext::default(),
        }),
        Request::Write(Intent::Access(AccessChange::OwnPassword {
            password: "hash".into(),
            generation: 0,
        })),
    ]
}

/// One of every read, except those that every authenticated caller may send.
fn reads() -> Vec<Request> {
    let root = || Box::<str>::from("root");
    let start = rules::PageStart::default;
    let mut all = vec![
        Request::read(query::Range(range("k"))),
        Request::read(query::Filtered(range("k"))),
        Request::read(query::Txn(Txn::single(Op::Range(range("k"))))),
        Request::read(query::Lease { id: 7, keys: true }),
        Request::read(query::Leases),
        Request::read(query::Tenants),
        Request::read(query::Members),
        Request::read(rules::Users),
        Request::read(rules::User(root())),
        Request::read(rules::Roles),
        Request::read(rules::Role(root())),
        Request::read(rules::Binding(Subject::User(root()))),
        Request::read(rules::Tokens),
        Request::read(rules::Policy),
        Request::read(rules::RolePage(start())),
        Request::read(rules::UserPage(start())),
        Request::read(rules::BindingPage(start())),
        Request::read(rules::TokenPage(start())),
        Request::read(rules::Trust),
        Request::read(rules::Explain {
            identity: Identity::user(meridian_domain::name::TenantId::DEFAULT, "root"),
            verb: Verb::Read,
            on: Target::Tenant,
            somewhere: false,
            at: AccessContext::default(),
        }),
    ];
    all.extend(configuration::reads());
    all
}

fn everything() -> Vec<Request> {
    let mut all: Vec<Request> = intents().into_iter().map(Request::Write).collect();
    all.extend(reads());
    let listed =
        |operation: &Operation| !matches!(operation, Operation::MemberList | Operation::Status);
    all.extend(Operation::ALL.into_iter().filter(listed).map(Request::Operate));
    all.push(Request::Watch(Space::RAW, keys("k")));
    all.push(Request::KeepAlive(1));
    all
}

#[test]
fn every_request_requires_a_permission() {
    let tenant = tenant_with_grants(1, &[]);
    for ask in everything() {
        let required = required_permissions(&tenant, None, ask.action()).unwrap();
        assert!(!required.is_empty(), "{ask:?}");
    }
    let status = Action::Read(&rules::Status);
    assert_eq!(tenant.may("anonymous", status), Ok(()));
}

#[test]
fn callers_without_permissions_may_do_nothing() {
    let tenant = tenant_with_grants(1, &[]);
    for ask in everything() {
        let denied = tenant.may("eve", ask.action());
        let denied_request =
            matches!(denied, Err(Rejection::Forbidden { .. } | Rejection::PermissionDenied));
        assert!(denied_request, "{ask:?} came to {denied:?}");
        assert_eq!(tenant.may("anonymous", ask.action()), Err(Rejection::UserNameEmpty));
    }
}

#[test]
fn some_requests_only_need_authentication() {
    let tenant = tenant_with_grants(1, &[]);
    for ask in allowed_when_authenticated() {
        assert_eq!(tenant.may("eve", ask.action()), Ok(()), "{ask:?}");
        let nobody = tenant.may("anonymous", ask.action());
        assert_eq!(nobody, Err(Rejection::UserNameEmpty), "{ask:?}");
    }
}

#[test]
fn everything_is_allowed_while_authentication_is_off() {
    let untouched = TestTenant::empty();
    let mut off = tenant_with_grants(1, &[]);
    off.change("root", AccessChange::Disable).unwrap();
    for ask in everything() {
        assert_eq!(untouched.may("anonymous", ask.action()), Ok(()), "{ask:?}");
        assert_eq!(off.may("anonymous", ask.action()), Ok(()), "{ask:?}");
    }
}

/// The columns: list, read, write, watch, delete; users, policy, compaction; members, alarms, tenants, snapshots, and
/// copies of the whole tenant. A dot means denied.
const TABLE: &str = "
    viewer          l............
    reader          lr.w.........
    secret-reader   .............
    flag-client     .............
    flag-editor     .............
    flag-stopper    .............
    editor          lrWwD........
    operator        l............
    on-call         lrWwD........
    approver        l............
    secret-admin    l.W.D........
    policy-admin    .....UP......
    auditor         .............
    attester        .............
    key-custodian   .............
    tenant-admin    .....UPC.....
    cluster-admin   ........MAT..
    cluster-auditor .............
    cluster-key-custodian .............
    backup-operator ...........S.
    root            lrWwDUPCMATSE
";

#[test]
fn built_in_roles_have_the_documented_permissions() {
    let mut names = range("k");
    names.keys_only = true;
    let user = AccessChange::UserAdd { name: "new".into(), password: None };
    let role = AccessChange::RoleAdd { name: "new".into() };
    let alarm =
        Intent::Admin(AdminCommand::Alarm { member: 1, kind: AlarmKind::NoSpace, raised: false });
    let tenant = Intent::Admin(AdminCommand::TenantDelete { name: TenantName::new("x").unwrap() });
    let columns = [
        ('l', Request::read(query::Range(names))),
        ('r', Request::read(query::Range(range("k")))),
        ('W', Request::Write(Intent::Put(put("k")))),
        ('w', Request::Watch(Space::RAW, keys("k"))),
        ('D', Request::Write(Intent::Delete(delete("k")))),
        ('U', Request::Write(Intent::Access(user))),
        ('P', Request::Write(Intent::Access(role))),
        ('C', Request::Write(Intent::Compact { revision: 1 })),
        ('M', Request::Operate(Operation::MemberChange)),
        ('A', Request::Write(alarm)),
        ('T', Request::Write(tenant)),
        ('S', Request::Operate(Operation::Snapshot)),
        ('E', Request::Operate(Operation::Copy)),
    ];
    let rows: Vec<(&str, &str)> = TABLE
        .lines()
        .filter_map(|line| line.trim().split_once(' '))
        .map(|(role, marks)| (role, marks.trim()))
        .collect();
    assert_eq!(rows.len(), builtin::ROLES.len() + 1, "every shipped role, and root");
    for (role, marks) in rows {
        let mut tenant = tenant_with_grants(1, &[]);
        let role: Box<str> = match role {
            "root" => "root".into(),
            shipped => format!("meridian:{shipped}").into(),
        };
        let assign = AccessChange::Assign {
            subject: Subject::User("eve".into()),
            assignment: Assignment::of(&role),
        };
        // Older members would allow nothing for a role that they do not know.
        let needed = builtin::level_of(&role);
        if tenant.level < needed {
            let too_low = Rejection::LevelTooLow { level: tenant.level, needed };
            assert_eq!(tenant.change("root", assign.clone()), Err(too_low), "{role}");
            tenant.level = needed;
        }
        assert_eq!(tenant.change("root", assign), Ok(true), "{role}");
        let found: String = columns
            .iter()
            .map(|(mark, ask)| if tenant.may("eve", ask.action()).is_ok() { *mark } else { '.' })
            .collect();
        assert_eq!(found, marks, "{role}");
    }
}
