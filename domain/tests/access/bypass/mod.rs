//! Ways around access control that existed in other stores, or could have. Each case is denied, and a similar allowed
//! request shows that the denial has the intended reason.

mod cases;
mod cluster;

use meridian_domain::access::Identity;
use meridian_domain::command::AdminCommand;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::rejection::Rejection;

use crate::*;
use cases::{get, if_so, keys_cases, lease_cases, txn, write_cases};
use cluster::{cluster_cases, copy_cases};

#[test]
fn every_bypass_is_denied_and_its_counterpart_is_allowed() {
    let cases =
        [keys_cases(), write_cases(), lease_cases(), copy_cases(), cluster_cases()].concat();
    assert!(cases.len() >= 40, "{}", cases.len());
    for (name, grants, denied_request, allowed) in cases {
        let tenant = tenant_with_grants(1, &grants);
        let denied = tenant.may("eve", denied_request.action());
        assert!(
            matches!(denied, Err(Rejection::Forbidden { .. })),
            "{name}: {denied_request:?} came to {denied:?}"
        );
        let yes = tenant.may("eve", allowed.action());
        assert_eq!(yes, Ok(()), "{name}: {allowed:?}");
        // An anonymous caller may do neither; the tenant's root may do both.
        for ask in [&denied_request, &allowed] {
            let denied = tenant.may("anonymous", ask.action());
            assert_eq!(denied, Err(Rejection::UserNameEmpty), "{name}: {ask:?}");
            assert_eq!(tenant.may("root", ask.action()), Ok(()), "{name}: {ask:?}");
        }
    }
}

#[test]
fn rules_and_tokens_cannot_be_accessed_as_keys_even_by_root() {
    let tenant = tenant_with_grants(1, &[("read! write!", "tenant")]);
    for space in [Space::ACCESS, Space::CREDENTIALS] {
        let mut one = put("door");
        one.space = space;
        let mut some = delete("a..z");
        some.space = space;
        let mut all = range("\0..");
        all.space = space;
        let mut oracle = compare("door", Operand::Value("v".into()));
        oracle.space = space;
        for ask in [
            Request::Write(Intent::Put(one.clone())),
            Request::Write(Intent::Delete(some)),
            Request::read(query::Range(all)),
            txn(nested(Op::Put(one), 2)),
            if_so(oracle),
            Request::Watch(space, keys("a..")),
        ] {
            for user in ["root", "eve"] {
                let denied = tenant.may(user, ask.action());
                assert_eq!(denied, Err(Rejection::PermissionDenied), "{user}: {ask:?}");
            }
        }
    }
}

#[test]
fn operations_of_the_cluster_itself_are_denied_to_root() {
    let tenant = tenant_with_grants(1, &[("read! write!", "tenant")]);
    let intents = [
        Intent::LeaseExpire { id: 7, term: 1 },
        Intent::LeaseCheckpoint { remaining: vec![], term: 1 },
        Intent::Sequence(vec![]),
        Intent::Admin(AdminCommand::MemberPublish(
            meridian_domain::command::MemberRecord::default(),
        )),
        Intent::Admin(AdminCommand::MemberForget { id: 1 }),
        Intent::Admin(AdminCommand::HostsSet(meridian_domain::host::Hosts::default())),
    ];
    for intent in intents {
        let action = Action::Write(&intent);
        assert_eq!(tenant.may("root", action), Err(Rejection::PermissionDenied));
        assert_eq!(tenant.may("system", action), Ok(()));
    }
    // The cluster itself may do nothing else.
    let other = Request::Write(Intent::Put(put("a/1")));
    assert_eq!(tenant.may("system", other.action()), Err(Rejection::PermissionDenied));
    let rules = Request::Write(Intent::Access(AccessChange::Disable));
    assert_eq!(tenant.may("system", rules.action()), Err(Rejection::PermissionDenied));
}

#[test]
fn identities_of_other_tenants_have_no_permissions() {
    let (mine, other) =
        (tenant_with_grants(2, &[("read!", "a")]), tenant_with_grants(3, &[("read!", "a")]));
    let ask = get("a");
    assert_eq!(mine.may("eve", ask.action()), Ok(()));
    let foreign = Identity::user(TenantId(2), "eve");
    assert_eq!(other.rights(&foreign), Err(Rejection::PermissionDenied));
    // Permissions that were compiled for the other tenant are not valid here either.
    let principal = mine.caller(foreign).unwrap();
    let denied_request = meridian_domain::access::authorize(&other, &principal, ask.action());
    assert_eq!(denied_request.map(drop), Err(Rejection::PermissionDenied));
}

#[test]
fn root_of_a_tenant_may_not_operate_the_cluster() {
    let home = tenant_with_grants(1, &[]);
    let mut tenant = tenant_with_grants(2, &[]);
    let create = Request::Operate(Operation::MemberChange);
    assert_eq!(home.may("root", create.action()), Ok(()));
    assert!(matches!(tenant.may("root", create.action()), Err(Rejection::Forbidden { .. })));
    let grant = AccessChange::Grant {
        role: "role".into(),
        granted: GrantSpec {
            effect: Effect::Allow,
            verbs: verbs("cluster.member"),
            scope: Scope::Cluster,
            conditions: Conditions::default(),
        },
    };
    assert_eq!(tenant.change("root", grant), Err(Rejection::ClusterScope));
    let shipped = AccessChange::Assign {
        subject: Subject::User("eve".into()),
        assignment: Assignment::of("meridian:cluster-admin"),
    };
    assert_eq!(tenant.change("root", shipped), Ok(true));
    assert!(tenant.may("eve", create.action()).is_err());
}

#[test]
fn a_tenant_without_authentication_gives_no_access_to_a_secured_cluster() {
    let mut open = TestTenant::of(2, "other");
    let ask = Request::Write(Intent::Admin(AdminCommand::TenantDelete {
        name: TenantName::new("x").unwrap(),
    }));
    assert_eq!(open.may("anonymous", ask.action()), Ok(()));
    open.guarded = true;
    assert_eq!(open.may("anonymous", ask.action()), Err(Rejection::UserNameEmpty));
    assert_eq!(open.may("anonymous", get("a").action()), Ok(()));
}

#[test]
fn permissions_compiled_from_older_rules_are_rejected() {
    let mut tenant = tenant_with_grants(1, &[("read!", "a")]);
    let before = tenant.principal("eve").unwrap();
    let ask = get("a");
    let may = |tenant: &TestTenant, user| {
        meridian_domain::access::authorize(tenant, user, ask.action()).map(drop)
    };
    assert_eq!(may(&tenant, &before), Ok(()));
    let revoke = AccessChange::Revoke { role: "role".into(), number: 1 };
    assert_eq!(tenant.change("root", revoke), Ok(true));
    assert_eq!(may(&tenant, &before), Err(Rejection::AuthOld));
    let now = tenant.principal("eve").unwrap();
    assert!(matches!(may(&tenant, &now), Err(Rejection::Forbidden { .. })));
}

#[test]
fn the_keys_of_a_lease_are_only_shown_if_all_are_readable() {
    use meridian_domain::answer::answer;
    let tenant = tenant_with_grants(1, &[("read!", "path:a")]);
    let shown = |user, id, keys| {
        let principal = tenant.principal(user).unwrap();
        let lease = answer(tenant.call(&principal), &query::Lease { id, keys })?.content;
        Ok(lease.map_or(vec![], |(_, keys)| keys))
    };
    // Lease 8 has `a/2` and `b/1`. As in etcd, one unreadable key is enough to deny the request.
    let denied_request = shown("eve", 8, true);
    assert!(matches!(denied_request, Err(Rejection::Forbidden { .. })));
    assert_eq!(shown("root", 8, true).unwrap(), ["a/2", "b/1"]);
    assert_eq!(shown("eve", 7, true).unwrap().len(), 1);
    assert_eq!(shown("eve", 8, false).unwrap().len(), 0);
}
