//! Expired tokens are removed, unless something depends on them.

use meridian_domain::access::IdentityKind;
use meridian_domain::access::document::{self, Location};
use meridian_domain::access::expired_tokens::{KEPT_MS, removals};
use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::token::Token;
use meridian_domain::change::set::Edit;
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::checks::CHECKS;
use meridian_domain::command::Command;
use meridian_domain::config::format::json;
use meridian_domain::config::layer::{Layer, Place};
use meridian_domain::config::name::{Application, Document, Environment};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::level;
use meridian_domain::plan::plan;
use test_tenant::NOW_MS;

use super::identity::{identity, token};
use super::standing::Shop;
use super::*;

const END_MS: u64 = NOW_MS + 1_000;

fn issue(id: &str, role: &str, expires_ms: u64) -> Intent {
    let roles = vec![Assignment::of(role)];
    Intent::Access(AccessChange::TokenIssue(Token {
        id: id.into(),
        roles,
        expires_ms,
        ..token(vec![])
    }))
}

fn write_with(shop: &mut Shop, id: &str, intent: Intent) {
    let caller = shop.tenant.caller(identity(IdentityKind::Token, id, AuthMethod::Token)).unwrap();
    let planned = plan(&CHECKS, shop.tenant.call(&caller), intent).unwrap();
    assert!(matches!(&planned.command, Command::Txn(txn) if shop.tenant.apply(txn)));
}

/// Does the work of the leader, and returns the ids of the remaining tokens.
fn remaining_at(shop: &mut Shop, now_ms: u64) -> String {
    shop.tenant.now_ms = now_ms;
    for removal in removals(&shop.tenant, now_ms).unwrap() {
        assert!(shop.tenant.write("system", Intent::feature(removal)).unwrap());
    }
    let tokens = document::list::<Token>(&shop.tenant, &Location::tokens()).unwrap();
    tokens.into_iter().map(|token| token.id).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_token_is_removed_a_month_after_its_end_unless_records_need_it() {
    let mut shop = Shop::open();
    for (level, id) in
        [(level::PERSONS - 1, "early"), (level::NEWEST, "author"), (level::NEWEST, "idle")]
    {
        shop.tenant.level = level;
        shop.tenant.write("root", issue(id, "meridian:editor", END_MS)).unwrap();
    }

    let layer = Layer {
        application: Some(Application::new("shop").unwrap()),
        document: Document::new("limits").unwrap(),
        place: Place::Environment(Environment::new("dev").unwrap()),
    };
    let (pointer, value) = (Pointer::parse("/a").unwrap(), json::read(b"2").unwrap());
    let set = shop.set(vec![Edit::SetPath { layer, pointer, value }], END_MS + KEPT_MS);
    let (change, operation) = (set.id.clone(), ChangeOperation::Propose(set));
    write_with(&mut shop, "author", Intent::feature(ConfigIntent { operation }));

    assert_eq!(remaining_at(&mut shop, END_MS + KEPT_MS - 1), "author early idle");
    assert_eq!(remaining_at(&mut shop, END_MS + KEPT_MS), "author early");
    shop.operation("system", END_MS + KEPT_MS, ChangeOperation::Apply { change }).unwrap();
}

#[test]
fn a_token_keeps_its_permissions_and_a_bounded_chain_of_issuers() {
    const ROLE: &str = "meridian:tenant-admin";
    let mut shop = Shop::open();
    shop.tenant.level = level::NEWEST;
    shop.tenant.write("root", issue("a", ROLE, END_MS)).unwrap();
    for pair in ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"].windows(2) {
        write_with(&mut shop, pair[0], issue(pair[1], ROLE, END_MS));
    }
    write_with(&mut shop, "j", issue("k", ROLE, END_MS + 2 * KEPT_MS));

    let last = identity(IdentityKind::Token, "k", AuthMethod::Token);
    let before = shop.tenant.rights_at(&last, END_MS + KEPT_MS).unwrap();
    assert_eq!(remaining_at(&mut shop, END_MS + KEPT_MS), "c d e f g h i j k");
    assert_eq!(shop.tenant.rights_at(&last, END_MS + KEPT_MS).unwrap(), before);
    assert_eq!(remaining_at(&mut shop, END_MS + 3 * KEPT_MS), "");
}
