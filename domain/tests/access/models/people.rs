//! The person behind a name, for all short histories and all numbers of identities.

use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::people::Person;
use meridian_domain::access::{IdentityKind, person};
use meridian_domain::limits::IDENTITIES_PER_PERSON_MAX;

use super::*;
use crate::identity::{identity, token};

fn add_user(name: &str) -> AccessChange {
    AccessChange::UserAdd { name: name.into(), password: None }
}

/// Tokens of earlier versions have only a name, which may be that of a program.
#[test]
fn a_token_without_an_origin_belongs_to_a_user_only_if_the_user_is_older() {
    const STEPS: [usize; 5] = [0, 1, 2, 3, 4];
    for toggles in subsets(&STEPS) {
        for issued in STEPS.into_iter().filter(|step| !toggles.contains(step)) {
            let (mut tenant, mut exists) = (tenant_with_grants(1, &[]), false);
            for step in STEPS {
                let change = if step == issued {
                    AccessChange::TokenIssue(token(vec![]))
                } else if !toggles.contains(&step) {
                    add_user(&format!("other{step}"))
                } else if exists {
                    exists = false;
                    AccessChange::UserDelete { name: "ci".into() }
                } else {
                    exists = true;
                    add_user("ci")
                };
                tenant.change("root", change).unwrap();
            }

            let case = format!("issued at {issued}, user added or deleted at {toggles:?}");
            let had_user = toggles.iter().filter(|step| **step < issued).count() % 2 == 1;
            let has_lost_user = had_user && toggles.iter().any(|step| *step > issued);
            let caller = identity(IdentityKind::Token, "t", AuthMethod::Token);
            assert_eq!(tenant.rights(&caller).is_err(), has_lost_user, "{case}");
            if !has_lost_user {
                let holder = person::holder(&tenant, &token(vec![])).unwrap();
                assert_eq!(&*holder, if had_user { "user:ci" } else { "program:ci" }, "{case}");
            }
        }
    }
}

#[test]
fn a_person_has_all_namesakes_up_to_the_limit_from_either_end() {
    let mut tenant = TestTenant::empty();
    for name in ["ann", "anna", "anna@2.example"] {
        tenant.change("anonymous", add_user(name)).unwrap();
    }
    for count in 2..IDENTITIES_PER_PERSON_MAX + 3 {
        let newest = format!("ann@{count}.example");
        tenant.change("anonymous", add_user(&newest)).unwrap();
        for first in ["user:ann", &format!("user:{newest}")] {
            let person = Person::of(&tenant, first).unwrap();
            assert_eq!(person.identities.len(), count.min(IDENTITIES_PER_PERSON_MAX), "{first}");
            assert_eq!(person.first(), first);
            assert!(person.has("user:ann") && !person.has("user:anna"));
        }
    }
}
