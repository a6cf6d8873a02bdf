//! Breaks the claims of controls on real members, through each interface and by indirect routes. The scripts are beside this file.

mod script;

use std::collections::BTreeSet;

use meridian_domain::compliance::control::CATALOGUE;

const SCRIPTS: [&str; 11] = [
    "content",
    "access",
    "persons",
    "cluster",
    "ages",
    "changes",
    "evidence",
    "days",
    "children",
    "attestations",
    "periods",
];

/// Controls that no command breaks. A script shows that they do not pass by themselves. The tests of processes break C41.
const ONLY_STATED: [&str; 11] =
    ["C03", "C22", "C23", "C28", "C41", "C48", "C54", "C55", "C58", "C59", "C63"];

/// Controls that all members of the scripts break, with their key files and plain listeners. Unit tests have the passing states.
const ALWAYS_BROKEN: [&str; 3] = ["C02", "C14", "C37"];

#[tokio::test(flavor = "multi_thread")]
async fn searches_find_values_wherever_they_are_stored() {
    script::run("content").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn controls_about_accounts_use_the_rules_that_are_enforced() {
    script::run("access").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duties_are_separated_between_persons_and_not_between_credentials() {
    script::run("persons").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn controls_see_members_keys_and_personal_data() {
    script::run("cluster").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: libfaketime"]
async fn keys_credentials_and_accounts_get_too_old() {
    script::run("ages").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_judged_by_the_environments_that_they_reach() {
    script::run("changes").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_evidence_is_named_and_never_passes() {
    script::run("evidence").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: libfaketime"]
async fn reviews_and_daily_evaluations_become_overdue() {
    script::run("days").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn children_have_the_scope_tags_of_their_parents() {
    script::run("children").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_vouches_for_themselves() {
    script::run("attestations").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: libfaketime"]
async fn a_closed_period_is_judged_by_the_evaluations_within_it() {
    script::run("periods").await;
}

#[test]
fn each_control_is_broken_by_a_test_or_never_passes_by_itself() {
    let scripts = SCRIPTS.map(script::read);
    let mut seen = BTreeSet::new();
    for (controls, status, _) in
        scripts.iter().flat_map(|text| text.lines()).filter_map(script::expectation)
    {
        seen.extend(controls.into_iter().map(|control| (control, status)));
    }
    let is_tested = |id: &&str| {
        let has = |status| seen.contains(&(*id, status));
        let is_stated = has("needs_attestation") || has("by_design");
        let is_broken = has("fail")
            && (is_stated || has("pass") || has("evidence") || ALWAYS_BROKEN.contains(id));
        // No interface forges a record or omits one, but records can be removed.
        let is_broken = is_broken || ["C35", "C38", "C47"].contains(id) && has("incomplete");
        is_broken || ONLY_STATED.contains(id) && is_stated
    };
    let missing: Vec<_> =
        CATALOGUE.iter().map(|control| control.id).filter(|id| !is_tested(id)).collect();
    assert_eq!(missing, [""; 0]);
}
