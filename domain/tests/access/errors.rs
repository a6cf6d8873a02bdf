//! What the errors of access control point out, and what they keep hidden.

use meridian_access::authorize::{self, authorize};
use meridian_access::request::Required;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Target};
use meridian_core::view::View;
use meridian_domain::access::Caller;
use meridian_domain::access::coverage::check_scope;

use super::*;

/// A request that does not name the key that it needs, like the approval of somebody else's change.
struct Indirect(Space, &'static str);

impl authorize::Request for Indirect {
    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        let target = Target::Keys { space: self.0, range: keys(self.1) };
        let stored = view.range(&range("a/1"))?.kvs;
        Ok(stored.iter().map(|_| Requirement::new(Verb::Read, target.clone())).collect())
    }

    fn is_allowed_for_system(&self) -> bool {
        false
    }
}

#[test]
fn a_denial_names_an_endpoint_but_no_other_hidden_key() {
    let tenant = tenant_with_grants(1, &[]);
    let eve = tenant.principal("eve").unwrap();
    for (space, key, is_named) in [
        (Space::CONFIG, "endpoint/merger", true),
        (Space::CONFIG, "environment/merger", false),
        (Space::RAW, "endpoint/merger", false),
    ] {
        let denial = authorize(&tenant, &eve, &Indirect(space, key));
        let Err(Rejection::Forbidden { needs }) = denial else { panic!("{denial:?}") };
        assert_eq!(needs.target == Target::Keys { space, range: keys(key) }, is_named, "{key}");
    }
}

#[test]
fn a_grant_on_one_key_of_the_configuration_must_name_a_path() {
    let check = |key| check_scope(&Scope::Keys { space: Space::CONFIG, range: keys(key) });
    assert!(check("environment/prod/shop/limits").is_ok());
    for key in ["shop/limits", "environment/prod/shop/limits/pool/size"] {
        assert!(check(key).is_err(), "{key}");
    }
}
