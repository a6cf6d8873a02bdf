//! The table of people: several identities are one approver, everybody can be disabled, and programs decide nothing.

use meridian_domain::access::change::AccessChange;
use meridian_domain::access::trust::{GroupRule, Issuer, IssuerRules, RulesByIssuer, Trust};
use serde_json::{Value, json};

use super::configuration::{run, run_all};
use super::credentials::change;
use super::jwt::{Authority, trust};
use super::persons::{issue, propose};
use super::team::{expect, join, start};
use super::{SecuredMember, log_in_as};

const OWN: &str = "no their own changes";
const ENDED: &str = "no invalid auth token";
const NO_PERSON: &str = "no only people approve";

/// A tenant in which everybody from the identity provider may edit and approve.
pub(super) async fn with_provider() -> (SecuredMember, Authority) {
    let (secured, authority) = (start().await, Authority::start().await);
    let trusted: AccessChange = trust(vec![authority.issuer()]);
    change(&secured.member, &secured.root, trusted).await;
    for role in ["editor", "approver"] {
        let bind = format!("access bind add group:idp|staff meridian:{role}");
        expect(&secured, &[(&secured.root, &bind, "ok")]).await;
    }
    (secured, authority)
}

pub(super) fn jwt(authority: &Authority, subject: &str, more: &Value) -> String {
    let now = meridian_member::authn::unix_ms() / 1000;
    let mut claims = json!({
        "iss": "https://idp.example", "aud": "meridian", "sub": subject, "groups": ["staff"], "nbf": now - 1, "exp": now + 600,
    });
    claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    authority.sign(&claims)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_and_single_sign_on_are_one_approver() {
    let (secured, authority) = with_provider().await;
    for (user, subject, claims) in [
        ("dan@example.com", "1", json!({"email": "dan@example.com"})),
        ("cora", "2", json!({"email": "Cora@example.com", "email_verified": true})),
        ("eve", "eve", json!({})),
        ("fay", "4", json!({"preferred_username": "fay"})),
        (
            "gil",
            "6",
            json!({"preferred_username": "gil", "name": "Gil Lee", "email": "g.lee@example.com", "email_verified": true}),
        ),
        ("hal", "7", json!({"preferred_username": "hal@example.com", "email": "h.ng@example.com"})),
        ("ida", "8", json!({"upn": "Ida@example.com", "name": "Ida Roe"})),
        ("jo", "9", json!({"unique_name": "jo", "email": "j.doe@example.com"})),
        ("kai", "10", json!({"name": "Kai", "email": "k.ito@example.com"})),
    ] {
        let password = &*join(&secured, user, &["meridian:editor", "meridian:approver"]).await;
        let single = &*jwt(&authority, subject, &claims);
        let (one, other) = (format!("a{subject}"), format!("b{subject}"));
        expect(&secured, &[(password, &propose(&one), "ok"), (single, &propose(&other), "ok")])
            .await;
        for (approver, id) in [(single, one), (password, other)] {
            let (succeeded, output) =
                run(&secured, approver, &format!("change approve {id}")).await;
            let says_why = output.contains("their own") || output.contains("can have used both");
            assert!(!succeeded && says_why, "{user}: {output}");
        }
    }

    // An address that nobody has verified is a reason for doubt, but links nobody.
    let claims = json!({"email": "dan@example.com", "email_verified": false, "name": "dan@example.com", "preferred_username": "x"});
    let stranger = &*jwt(&authority, "5", &claims);
    let root = &*secured.root;
    let steps = [
        (stranger, "change approve a1", "no can have used both"),
        (stranger, "change approve a2", "ok"),
        (root, "access user disable jwt:idp|5", "ok user:dan@example.com may be the same person"),
        (&jwt(&authority, "1", &json!({"email": "dan@example.com"})), "change list", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_probable_identity_is_shown_until_administrators_decide() {
    let (secured, authority) = with_provider().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin"]).await;
    let cora = &*join(&secured, "cora", &["meridian:editor"]).await;
    let claims = json!({"preferred_username": "cora", "name": "Cora Lee", "email": "c.lee@example.com", "email_verified": true});
    let single = jwt(&authority, "1", &claims);
    let session = &*log_in_as(&mut secured.auth().await, "default", "1", &single).await.unwrap();
    let namesake =
        &*jwt(&authority, "2", &json!({"name": "Cora Lee", "email": "lee2@example.com"}));
    let probable = "ok c.lee@example.com (jwt:idp|1) may be the same person, and keeps working";
    let steps = [
        (cora, &*propose("one"), "ok"),
        (session, "change approve one", "no can have used both"),
        (session, &propose("two"), "ok"),
        (namesake, "change approve two", "ok"),
        (adm, "access user list", "ok probably c.lee@example.com (jwt:idp|1), not linked"),
        (adm, "access user list", "ok probably user:cora, not linked"),
        (adm, "access user disable cora --dry-run", probable),
        (adm, "access user disable cora", probable),
        (session, "change list", "ok"),
        (adm, "access user enable cora", "ok"),
        (adm, "access user unlink cora jwt:idp|1", "ok another administrator"),
        (session, "change approve one", "no can have used both"),
        (root, "access user unlink cora jwt:idp|1", "ok is no identity of cora"),
        (session, "change approve one", "ok"),
    ];
    expect(&secured, &steps).await;
    assert!(!run(&secured, adm, "access user list").await.1.contains("probably"));
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn omitted_groups_give_no_role_and_cancel_no_denial() {
    let (secured, authority) = with_provider().await;
    let root = &*secured.root;
    let setup = [
        "access role put no-prod --parent meridian:editor",
        "access grant add no-prod read --config --path environment/prod --deny",
        "access bind add group:idp|contractors no-prod",
        "access bind add jwt:idp|kim meridian:reader",
        "access bind add jwt:idp|kim meridian:policy-admin",
    ];
    run_all(&secured, &setup).await;
    let (prod, dev) = ("config get shop/limits --env prod", "config get shop/limits --env dev");
    let now = meridian_member::authn::unix_ms() / 1000;
    let kim = |claim: &str, value: Value| {
        authority.sign(&json!({"iss": "https://idp.example", "aud": "meridian", "sub": "kim", "nbf": now - 1, "exp": now + 600, claim: value}))
    };
    for complete in [kim("groups", json!([])), kim("hasgroups", json!(false))] {
        expect(&secured, &[(&complete, prod, "ok")]).await;
        assert!(!run(&secured, &complete, "access whoami").await.1.contains("missing"));
    }

    let file = tempfile::NamedTempFile::new().unwrap();
    let explain = format!("access explain-token {}", file.path().display());
    for omitted in [kim("_claim_names", json!({"groups": "src1"})), kim("hasgroups", json!(true))] {
        std::fs::write(&file, &omitted).unwrap();
        let session =
            log_in_as(&mut secured.auth().await, "default", "kim", &omitted).await.unwrap();
        for caller in [&*omitted, &session] {
            let (own, _) = issue(&secured, caller, "jwt:idp|kim", "meridian:reader").await;
            let steps = [
                (caller, prod, "no permission denied"),
                (caller, dev, "ok"),
                (caller, "config set shop/limits /max 2 --env dev", "no permission denied"),
                (caller, "access whoami", "ok groups are missing"),
                (caller, "access whoami -o json", "ok \"groups\":[]"),
                (caller, "access bind remove group:idp|contractors no-prod", "no their own"),
                (caller, "access bind add group:idp|new meridian:editor", "no their own"),
                (&own, prod, "no permission denied"),
                (&own, dev, "ok"),
                (root, &explain, "ok groups are missing"),
            ];
            expect(&secured, &steps).await;
        }
    }

    // Groups can also come from a rule on the omitted claim.
    let issuer = Issuer { groups_claim: "".into(), ..authority.issuer() };
    let trusted = Trust { issuers: vec![issuer], ..Trust::default() };
    let omitted = kim("_claim_names", json!({"groups": "src1"}));
    for (claim, expected) in [("team", "ok"), ("groups", "no permission denied")] {
        let when = [(claim.into(), vec!["ext-*".into()])].into();
        let group_rules = vec![GroupRule { group: "contractors".into(), when }];
        let rules = RulesByIssuer(
            [("idp".into(), IssuerRules { group_rules, ..IssuerRules::default() })].into(),
        );
        change(&secured.member, root, AccessChange::TrustWithRulesSet(trusted.clone(), rules))
            .await;
        expect(&secured, &[(&omitted, prod, expected)]).await;
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_administrator_links_identities_and_two_remove_the_link() {
    let (secured, authority) = with_provider().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin"]).await;
    let ann = &*join(&secured, "ann", &["meridian:editor"]).await;
    let married = &*jwt(&authority, "1", &json!({"email": "a.smith@example.com"}));
    let namesake = &*jwt(&authority, "2", &json!({"email": "ann@example.org"}));
    let (of_adm, _) = issue(&secured, root, "adm", "meridian:tenant-admin").await;
    let unlink = "access user unlink ann jwt:idp|2";
    let steps = [
        (ann, &*propose("one"), "ok"),
        (married, "change approve one", "ok"),
        (ann, "access user link ann jwt:idp|1", "no permission denied"),
        (adm, "access user link ann a.smiht@example.com", "no shows everybody who has acted"),
        (adm, "access user link ann a.smith@example.com", "ok jwt:idp|1"),
        // The approval was given before the link.
        (ann, "change apply one", "no it has 0"),
        (married, "change approve one", OWN),
        (namesake, "change approve one", OWN),
        (adm, "access user list", "ok ann@example.org (jwt:idp|2)"),
        (adm, unlink, "ok another administrator"),
        (adm, unlink, "ok another administrator"),
        (&of_adm, unlink, "ok another administrator"),
        (adm, "access user list", "ok asks to unlink it"),
        (namesake, "change approve one", OWN),
        (adm, unlink, "ok another administrator"),
        (root, unlink, "ok is no identity of ann"),
        (root, unlink, "no is no further identity"),
        (namesake, "change approve one", "ok"),
        (ann, "change apply one", "ok"),
        // Deleting the user removes no link.
        (married, &propose("two"), "ok"),
        (adm, "access user link ann certificate:laptop", "ok"),
        (adm, "access user delete ann", "ok"),
        (adm, "access user disable certificate:laptop", "ok jwt:idp|1"),
        (married, "change list", ENDED),
        (namesake, "change list", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_from_an_identity_provider_can_be_disabled() {
    let (secured, authority) = with_provider().await;
    let root = &*secured.root;
    let otto = &*join(&secured, "otto", &["meridian:editor", "meridian:approver"]).await;
    let kim = &*jwt(&authority, "00u1", &json!({"email": "kim@example.com"}));
    let again = &*jwt(&authority, "00u2", &json!({"email": "kim@example.com"}));
    let (token, _) = issue(&secured, root, "jwt:idp|00u1", "meridian:reader").await;
    let later = "change create later --set shop/limits@environment/prod#/max=7 --not-before 2999-01-01T00:00:00Z";
    let setup =
        [(otto, &*propose("one"), "ok"), (kim, "change approve one", "ok"), (kim, later, "ok")];
    expect(&secured, &setup).await;
    for name in ["jwt:idp|00u1", "kim@example.com", "address:KIM@example.com"] {
        let steps = [
            (root, "access user list", "ok kim@example.com (jwt:idp|00u1)"),
            (root, &*format!("access user disable {name}"), "ok disabled"),
            (kim, "change list", ENDED),
            (again, "change list", ENDED),
            (&token, "config get shop/limits --env prod", ENDED),
            (otto, "change apply one", "no it has 0"),
            (otto, "change plan later", "ok is disabled"),
            (root, "access user list -o json", "ok \"disabled\":true"),
            (root, &format!("access user enable {name}"), "ok enabled"),
            (&token, "config get shop/limits --env prod", "ok"),
        ];
        expect(&secured, &steps).await;
    }
    let new = &*jwt(&authority, "00u3", &json!({"email": "otto@example.com"}));
    let steps = [
        (otto, "change apply one", "ok"),
        (root, "access user disable kim@exmaple.com", "no shows everybody who has acted"),
        (root, "access user disable jwt:ipd|00u1", "no trusted issuer"),
        // An identity that has never acted is found by its address.
        (root, "access user disable otto", "ok"),
        (new, "change list", ENDED),
        (root, "access user disable address:root@example.com", "ok"),
        (root, "access user list", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_and_emergency_tokens_neither_approve_nor_review() {
    let (secured, authority) = with_provider().await;
    let root = &*secured.root;
    let adm = &*join(&secured, "adm", &["meridian:tenant-admin"]).await;
    let ed = &*join(&secured, "ed", &["meridian:on-call"]).await;
    let robot = &*join(&secured, "robot", &["meridian:approver"]).await;
    join(&secured, "otto", &["meridian:approver"]).await;
    let (program, _) = issue(&secured, root, "ci", "meridian:approver").await;
    let job = &*jwt(&authority, "repo:acme/conf", &json!({}));
    let data = &secured.member.server().pipeline.settings.data_dir;
    let open = format!("break-glass open --data-dir {data} --reason test -o json");
    let opened: Value = serde_json::from_str(&run(&secured, root, &open).await.1).unwrap();
    let glass = opened["token"].as_str().unwrap();
    let (through_glass, _) = issue(&secured, glass, "otto", "meridian:approver").await;
    let urgent = "config set shop/limits /max 6 --env prod --break-glass -m now --propose=hot";
    let steps = [
        (root, "access user link robot program:robot", "ok"),
        (ed, &*propose("one"), "ok"),
        (ed, urgent, "ok"),
        (ed, "change apply hot", "ok"),
    ];
    expect(&secured, &steps).await;
    for caller in [&*program, job, robot, glass, &through_glass] {
        let steps =
            [(caller, "change approve one", NO_PERSON), (caller, "change review hot", NO_PERSON)];
        expect(&secured, &steps).await;
    }
    let link = "access user link otto jwt:idp|repo:acme/conf";
    let steps = [
        (glass, "config set shop/limits /max 7 --env prod --break-glass -m now", "ok"),
        (root, "change exceptions", "ok break-glass:"),
        (root, "access policy set --second-person true", "ok"),
        (adm, link, "no needs the role root"),
        (root, link, "ok"),
        (job, "change approve one", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_asks_for_a_second_person_once_there_are_two_administrators() {
    let secured = start().await;
    let root = &*secured.root;
    let is_missing = || {
        let missing = meridian_server::production::missing(&secured.member.server().pipeline);
        missing.iter().any(|it| it.check == "second-person")
    };
    join(&secured, "ann", &["meridian:tenant-admin"]).await;
    join(&secured, "ann@example.com", &["meridian:policy-admin"]).await;
    assert!(!is_missing());
    join(&secured, "bob", &["meridian:policy-admin"]).await;
    assert!(is_missing());
    expect(&secured, &[(root, "access policy set --second-person true", "ok")]).await;
    assert!(!is_missing());
    secured.member.stop().await;
}
