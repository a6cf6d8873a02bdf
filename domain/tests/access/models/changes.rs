//! The permissions for applying and undoing changes, and the reviews that replace approvals.

use meridian_domain::access::IdentityKind;
use meridian_domain::access::grant::AuthMethod;
use meridian_domain::access::token::Token;
use meridian_domain::change::guard::external_review::ExternalReview;
use meridian_domain::change::permissions::ApplyPermissions;
use meridian_domain::change::permissions::reauthorization::of_applicant;
use meridian_domain::change::set::Scope as Undone;
use meridian_domain::config::format::json;
use meridian_domain::config::layer::{Layer, Place};
use meridian_domain::config::name::{Document, Profile};
use meridian_domain::config::row::{RefusalState, RetentionState};

use super::*;
use crate::identity::{identity, token};

#[test]
fn applying_needs_apply_everywhere_or_the_permissions_for_all_edits() {
    let all = ["apply a", "apply b", "write a", "write b", "-apply b", "bypass a", "bypass b"];
    for granted in subsets(&all) {
        let mut tenant = configured(vec![environment("a", "", 0), environment("b", "", 0)]);
        for (verb, name) in granted.iter().filter_map(|text| text.split_once(' ')) {
            grant(&mut tenant, verb, path(&format!("environment/{name}")));
        }
        let rights = tenant.rights(&Identity::user(tenant.record.id, "eve")).unwrap();
        let has = |verb: &str| granted.iter().filter(|text| text.starts_with(verb)).count() == 2;
        let may_stop = (has("apply") || has("write")) && !granted.contains(&"-apply b");

        for break_glass in [false, true] {
            let set = set(&tenant, vec![content("a", "1"), content("b", "1")]);
            let set = ChangeSet { break_glass, reason: "outage".into(), ..set };
            let change = set.id.clone();
            tenant.write("root", intent(ChangeOperation::Propose(set))).unwrap();

            let may_apply = may_stop && (!break_glass || has("bypass"));
            let stops = ApplyPermissions::to_stop(&tenant, &change).unwrap().is_allowed(&rights);
            let lapse = of_applicant(&tenant, &change, "user:eve", tenant.revision, NOW_MS);
            let continues = lapse.unwrap().is_none();
            let applies = eve_may(&tenant, ChangeOperation::Apply { change });
            assert_eq!(
                (applies, continues, stops),
                (may_apply, may_apply, may_stop),
                "{granted:?}, break-glass: {break_glass}"
            );
        }
    }
}

fn shop_document(name: &str, place: &str) -> Edit {
    let layer = Layer {
        application: Application::new("shop").ok(),
        document: Document::new(name).unwrap(),
        place: Place::parse(place).unwrap(),
    };
    let content = json::read(br#"{"max":1}"#).unwrap();
    Edit::SetContent { layer, content, source: None, base: None }
}

#[test]
fn undoing_needs_the_same_further_permissions_as_writing_the_earlier_state() {
    let shop = |profiles| Edit::SetApplication {
        name: Application::new("shop").unwrap(),
        state: ApplicationState { profiles, ..ApplicationState::default() },
        base: None,
    };
    let dev = |profiles| Edit::SetEnvironment {
        name: Environment::new("dev").unwrap(),
        state: EnvironmentState { profiles, ..EnvironmentState::default() },
        base: None,
    };
    let keep = |changes| Edit::KeepHistory { state: RetentionState { changes, age_ms: 0 } };
    let large = || vec![Profile::new("large").unwrap()];
    let reference = content("dev", r#"{"max":"${ref:shop/source#/max}"}"#);
    let denials = [
        ("-read", "environment/dev/shop/source"),
        ("-read", "environment/child/shop/source"),
        ("-read", "environment/prod"),
        ("-reveal", "secret/environment/prod"),
        ("-read", "profile/large"),
        ("-destroy", "history"),
    ];

    // The earlier state, the later one, and the denials that prevent the return.
    for (earlier, later, preventing) in [
        (content("dev", "1"), content("dev", "2"), 0..0),
        (reference, content("dev", "{}"), 0..2),
        (environment("dev", "prod", 0), environment("dev", "", 0), 2..4),
        (dev(large()), dev(vec![]), 4..5),
        (shop(large()), shop(vec![]), 4..5),
        (shop(vec![]), shop(large()), 0..0),
        (keep(100), keep(200), 5..6),
    ] {
        for (number, (verb, at)) in denials.into_iter().enumerate() {
            let mut tenant = configured(vec![
                environment("prod", "", 0),
                environment("dev", "", 0),
                environment("child", "dev", 0),
                shop_document("source", "defaults"),
                shop_document("pool", "profile/large"),
            ]);
            commit(&mut tenant, vec![earlier.clone()]);
            let change = commit(&mut tenant, vec![later.clone()]);
            grant(&mut tenant, "read reveal write delete destroy propose rollback", Scope::Tenant);
            grant(&mut tenant, verb, path(at));

            for edit in [earlier.clone(), Edit::Revert { change, scope: Undone::Settings }] {
                for operation in [ChangeOperation::Commit, ChangeOperation::Propose] {
                    let may = eve_may(&tenant, operation(set(&tenant, vec![edit.clone()])));
                    assert_eq!(may, !preventing.contains(&number), "{verb} {at}: {edit:?}");
                }
            }
        }
    }
}

#[test]
fn a_review_counts_if_each_protected_environment_of_the_lineage_has_declared_the_program() {
    let lineage = [("a", ""), ("b", "a"), ("c", "b")];
    let names = lineage.map(|(name, _)| name);
    for (protected, other) in subsets(&names).iter().flat_map(|it| [(it, ""), (it, "program:cd")]) {
        for declaring in subsets(&names) {
            let mut edits = vec![];
            for (name, parent) in lineage {
                let program = if declaring.contains(&name) { "program:ci" } else { other };
                edits.push(environment(name, parent, protected.contains(&name).into()));
                edits.push(Edit::RefuseExceptions {
                    environment: Environment::new(name).unwrap(),
                    state: RefusalState { accepted_program: program.into(), ..Default::default() },
                });
            }
            let mut tenant = configured(edits);
            let token = Token { roles: vec![Assignment::of("meridian:editor")], ..token(vec![]) };
            tenant.change("root", AccessChange::TokenIssue(token)).unwrap();
            let ci = tenant.caller(identity(IdentityKind::Token, "t", AuthMethod::Token)).unwrap();

            // Content in each of the environments reaches the last one.
            let counts = protected.iter().all(|name| declaring.contains(name));
            for name in names {
                let review = ExternalReview::new("0a1b2c3", "https://git.example/pull/7").ok();
                let set = ChangeSet { review, ..set(&tenant, vec![content(name, "1")]) };
                let planned = plan(&CHECKS, tenant.call(&ci), intent(ChangeOperation::Commit(set)));
                assert_eq!(
                    planned.err().map(|why| why.code()),
                    (!counts).then_some("APPROVAL_NEEDED"),
                    "in {name}; protected: {protected:?}, declaring: {declaring:?}"
                );
            }
        }
    }
}
