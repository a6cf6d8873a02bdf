//! Reasoning about the conditions of grants agrees with their evaluation for single requests.

use meridian_domain::access::IdentityKind;
use meridian_domain::access::compile::{compile_assuming, compile_possible};
use meridian_domain::access::grant::{AuthMethod, AuthMethods, Window};

use super::*;
use crate::identity::identity;

const METHODS: [AuthMethod; 3] = [AuthMethod::Password, AuthMethod::Token, AuthMethod::Jwt];

/// A time before, between and after the bounds of all windows.
const TIMES: [u64; 3] = [NOW_MS + 99, NOW_MS + 100, NOW_MS + 200];

fn all_conditions() -> Vec<Conditions> {
    let [_, early, late] = TIMES;
    let windows = [(0, 0), (0, early), (0, late), (early, late), (early, 0), (late, 0)];
    let each = subsets(&METHODS[..2]).into_iter().flat_map(|methods| {
        windows.map(|(not_before_ms, not_after_ms)| Conditions {
            window: Window { not_before_ms, not_after_ms },
            proofs: AuthMethods::of(&methods),
            networks: vec![],
        })
    });
    each.collect()
}

/// The requests that fulfil conditions.
fn requests(conditions: &Conditions) -> Vec<(AuthMethod, u64)> {
    let all = METHODS.into_iter().flat_map(|method| TIMES.map(|time| (method, time)));
    all.filter(|(method, time)| {
        conditions.proofs.accepts(*method) && conditions.window.contains(Some(*time)).unwrap()
    })
    .collect()
}

#[test]
fn under_an_assumption_a_grant_applies_if_it_applies_to_all_such_requests() {
    let roles = [Assignment::of("role")];
    let eve = |method| identity(IdentityKind::User, "eve", method);
    for conditions in all_conditions() {
        for effect in [Effect::Allow, Effect::Deny] {
            let mut tenant = configured(vec![]);
            if effect == Effect::Deny {
                grant(&mut tenant, "read", Scope::Tenant);
            }
            let (verbs, scope) = (verbs("read"), path("defaults"));
            let granted = GrantSpec { effect, verbs, scope, conditions: conditions.clone() };
            tenant.change("root", AccessChange::Grant { role: "role".into(), granted }).unwrap();
            let reads = |rights| may_read(&rights, "defaults/shop/limits");
            let applies = |rights| reads(rights) == (effect == Effect::Allow);
            let actual = |(method, time)| tenant.rights_at(&eve(method), time).unwrap();
            let anybody = eve(AuthMethod::Password);

            for assumed in all_conditions() {
                let found = compile_assuming(&tenant, &anybody, &roles, NOW_MS, Some(&assumed));
                let expected = requests(&assumed).into_iter().map(actual).all(applies);
                assert_eq!(
                    applies(found.unwrap()),
                    expected,
                    "{effect:?} {conditions:?} {assumed:?}"
                );
            }

            // Without an assumption, one allowed request is enough.
            let possible = compile_possible(&tenant, &anybody, &roles, NOW_MS).unwrap();
            let expected = requests(&Conditions::default()).into_iter().map(actual).any(reads);
            assert_eq!(reads(possible), expected, "{effect:?} {conditions:?}");
        }
    }
}
