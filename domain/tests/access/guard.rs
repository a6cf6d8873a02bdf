//! The decisions of the guard that depend on who the caller is.

use meridian_domain::access::IdentityKind;
use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::token::Token;
use meridian_domain::answer::answer;
use meridian_domain::change::guard::external_review::ExternalReview;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::checks::CHECKS;
use meridian_domain::config::name::Environment;
use meridian_domain::config::query::Waiting;
use meridian_domain::config::row::{EnvironmentState, RefusalState};
use meridian_domain::level;
use meridian_domain::plan::plan;
use test_tenant::NOW_MS;

use super::approvers::content;
use super::identity::{identity, token};
use super::standing::Shop;
use super::*;

#[test]
fn a_plan_says_whether_the_caller_may_approve() {
    let mut shop = Shop::open();
    let set = shop.set(vec![content("prod", "1")], 0);
    let waiting = Waiting { change: set.id.clone() };
    shop.operation("root", NOW_MS, ChangeOperation::Propose(set)).unwrap();
    for (user, is_denied) in [("ann", true), ("bob", false)] {
        let principal = shop.tenant.principal(user).unwrap();
        let plan = answer(shop.tenant.call(&principal), &waiting).unwrap().content;
        assert_eq!(plan.environments[0].is_approval_denied, is_denied, "{user}");
    }
}

#[test]
fn only_the_environment_that_demands_approvals_can_accept_the_reviews_of_a_program() {
    let name = |name| Environment::new(name).unwrap();
    for (accepting, expected) in [("prod", Ok(())), ("prod-eu", Err("APPROVAL_NEEDED"))] {
        let mut shop = Shop::open();
        shop.tenant.level = level::NEWEST;
        let child = EnvironmentState { parent: Some(name("prod")), ..EnvironmentState::default() };
        let state = RefusalState { accepted_program: "program:ci".into(), ..Default::default() };
        let edits = vec![
            Edit::SetEnvironment { name: name("prod-eu"), state: child, base: None },
            Edit::RefuseExceptions { environment: name(accepting), state },
        ];
        let set = shop.set(edits, 0);
        let change = set.id.clone();
        shop.operation("root", NOW_MS, ChangeOperation::Propose(set)).unwrap();
        shop.approve("bob", &change);
        shop.operation("root", NOW_MS, ChangeOperation::Apply { change }).unwrap();
        let token = Token { roles: vec![Assignment::of("meridian:editor")], ..token(vec![]) };
        shop.tenant.change("root", AccessChange::TokenIssue(token)).unwrap();

        let program = identity(IdentityKind::Token, "t", AuthMethod::Token);
        let program = shop.tenant.caller(program).unwrap();
        let review = ExternalReview::new("0a1b2c3", "https://git.example/pull/7").ok();
        let set = ChangeSet { review, ..shop.set(vec![content("prod-eu", "1")], 0) };
        let commit = Intent::feature(ConfigIntent { operation: ChangeOperation::Commit(set) });
        let planned = plan(&CHECKS, shop.tenant.call(&program), commit);
        assert_eq!(planned.map(drop).map_err(|why| why.code()), expected, "{accepting}");
    }
}
