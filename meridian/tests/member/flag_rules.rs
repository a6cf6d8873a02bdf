//! Adding, promoting and undoing single rules of flags, checked by evaluating generated users.

use meridian_domain::flags::{Context, Definitions, FlagSet};
use serde_json::{Value, json};

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::rest::send_request;

const NO_US: &str = "flag rule shop/pay no-us --attribute country=US --serve off";
const NO_MINORS: &str = "flag rule shop/pay no-minors --attribute age<=17 --serve off";

async fn start() -> SecuredMember {
    let secured = SecuredMember::start().await;
    let furnish = [
        "env create staging",
        "env create prod",
        "env create prod-eu --parent prod",
        "app create shop",
        "flag create shop/pay",
    ];
    run_all(&secured, &furnish).await;
    secured
}

/// Runs a command that writes, and returns the name of its change.
async fn write(secured: &SecuredMember, line: &str) -> String {
    let (succeeded, output) = run(secured, &secured.root, &format!("{line} -o json")).await;
    assert!(succeeded, "{line}: {output}");
    let answer = serde_json::Deserializer::from_str(&output).into_iter::<Value>().next();
    answer.unwrap().unwrap()["id"].as_str().unwrap().to_owned()
}

async fn definitions(secured: &SecuredMember, environment: &str) -> Definitions {
    let line = format!("config get shop/flags --env {environment} --format json");
    Definitions::parse(&run(secured, &secured.root, &line).await.1).unwrap()
}

async fn rules(secured: &SecuredMember, environment: &str) -> String {
    let flag = &definitions(secured, environment).await.flags["pay"];
    flag.rules.iter().map(|rule| &*rule.name).collect::<Vec<_>>().join(" ")
}

/// The shares of 1,000 German adults, German minors and American adults who get the feature, in
/// percent and rounded to tens. Only nobody is 0.
async fn shares(secured: &SecuredMember, environment: &str) -> [usize; 3] {
    let set = FlagSet::compile(&definitions(secured, environment).await).unwrap();
    [("DE", 18), ("DE", 17), ("US", 18)].map(|(country, age)| {
        let is_on = |user: &i32| {
            let mut context = Context::new(&format!("user-{user}"));
            context.set("country", json!(country));
            context.set("age", json!(age));
            set.evaluate("pay", &context, 0).unwrap().value() == Some(&json!(true))
        };
        match (0..1_000).filter(is_on).count() {
            count @ 0..50 => count.min(1),
            count => (count + 50) / 100 * 10,
        }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn disabling_a_flag_that_is_on_by_default_stops_its_feature() {
    let secured = start().await;
    let create = ["flag remove shop/pay", "flag create shop/pay --default on", NO_US];
    run_all(&secured, &create).await;
    assert_eq!(shares(&secured, "prod").await, [100, 100, 0]);
    run_all(&secured, &["flag off shop/pay --env prod"]).await;
    assert_eq!(shares(&secured, "prod").await, [0, 0, 0]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exclusion_precedes_an_inherited_or_waiting_rollout() {
    let secured = start().await;
    let waiting = [
        &format!("{NO_US} --env staging --propose=first"),
        "flag rollout shop/pay 50 --env staging --propose=second",
        &format!("{NO_MINORS} --env staging --propose=third"),
        "change apply second",
        "flag rule shop/pay late --attribute team=qa --serve on --env staging",
        "flag rule shop/pay rollout --before late --env staging",
        "change apply first",
        "change apply third",
    ];
    run_all(&secured, &waiting).await;
    assert_eq!(shares(&secured, "staging").await, [50, 0, 0]);

    run_all(&secured, &["flag rollout shop/pay 50 --env prod", &format!("{NO_US} --env prod-eu")])
        .await;
    assert_eq!(shares(&secured, "prod-eu").await, [50, 50, 0]);
    assert_eq!(shares(&secured, "prod").await, [50, 50, 50]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn comparisons_are_never_a_part_of_a_name() {
    let secured = start().await;
    let root = &*secured.root;
    let steps = [
        (root, "flag rule shop/pay a --attribute age=<17 --serve off", "no compare with <, <="),
        (root, "flag evaluate shop/pay --attribute age>=17", "no is not an attribute"),
        (root, "flag set shop/pay --assign ann!=on", "no is not a user"),
        (root, "change create --set shop/limits#/max+=1", "no does not have the form"),
        (root, "experiment create shop/pay --rule a --control off --metric sum>5", "no use EVENT"),
        (root, "flag evaluate shop/pay --label tier!=gold", "no tier!"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_keeps_the_rules_of_its_target() {
    let secured = start().await;
    let promote = async |line: &str| {
        let change = write(&secured, &format!("{line} --env staging")).await;
        write(&secured, &format!("change promote {change}")).await;
    };
    run_all(&secured, &[&format!("{NO_MINORS} --env prod")]).await;
    promote("flag rollout shop/pay 30").await;
    assert_eq!(shares(&secured, "prod").await, [30, 0, 30]);
    promote(NO_US).await;
    assert_eq!(shares(&secured, "prod").await, [30, 0, 0]);

    // Only what the change did arrives: no other rule of staging, and no other field of the rule.
    let own = [
        "flag rule shop/pay testers --attribute country=DE --serve on --env staging",
        "flag rule shop/pay rollout --attribute country=DE --env prod",
    ];
    run_all(&secured, &own).await;
    promote("flag rollout shop/pay 60").await;
    promote("flag rule shop/pay no-us --remove").await;
    assert_eq!(rules(&secured, "prod").await, "no-minors rollout");
    assert_eq!(shares(&secured, "prod").await, [60, 0, 0]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inherited_rules_are_neither_promoted_nor_lost() {
    let secured = start().await;
    let own =
        [NO_US, "flag rule shop/pay no-us --remove --env prod", &format!("{NO_MINORS} --env prod")];
    run_all(&secured, &own).await;
    let change = write(&secured, "flag rollout shop/pay 30 --env staging").await;

    // The rule that staging has copied from the defaults is no part of the change, whatever happens
    // to it later. The target inherits from its parent.
    run_all(&secured, &["flag rule shop/pay no-us --remove"]).await;
    write(&secured, &format!("change promote {change} --to prod-eu")).await;
    assert_eq!(shares(&secured, "prod-eu").await, [30, 0, 30]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn users_requirements_and_variants_are_promoted_and_undone_one_by_one() {
    let secured = start().await;
    let others = ["flag create shop/a", "flag create shop/b", "flag create shop/c"];
    run_all(&secured, &others).await;
    let set = |name: &str, environment: &str| {
        format!(
            "flag set shop/pay --assign {name}=on --require {name}=on --variant {name}=true --env {environment}"
        )
    };
    let names = async || {
        let flag = &definitions(&secured, "prod").await.flags["pay"];
        let required = flag.requires.iter().flatten().map(|required| &*required.flag);
        let variants = flag.variants.keys().filter(|name| name.len() == 1);
        let (users, variants) = (flag.users.keys().cloned().collect(), variants.cloned().collect());
        [users, required.collect::<String>(), variants]
    };
    write(&secured, &set("a", "prod")).await;
    let change = write(&secured, &set("b", "staging")).await;
    let promoted = write(&secured, &format!("change promote {change}")).await;
    assert_eq!(names().await, ["ab"; 3]);
    write(&secured, &set("c", "prod")).await;
    write(&secured, &format!("change revert {promoted}")).await;
    assert_eq!(names().await, ["ac"; 3]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_offers_single_rules_and_marks_local_values() {
    let secured = start().await;
    let rule = |name, attribute, value| json!({"name": name, "if": {"attribute": attribute, "equals": value}, "serve": "off"});
    let list = json!([rule("no-us", "country", "US"), rule("no-de", "country", "DE"),
        {"name": "rollout", "percent": 30, "serve": "on"}]);
    let create = format!(
        "change create all --set shop/flags@environment/staging#/flags/pay/rules={list} \
         --set shop/db@environment/staging#/host=pg-stg.internal"
    );
    run_all(&secured, &[&create, "change apply all", &format!("{NO_MINORS} --env prod")]).await;

    let key = format!("Authorization: Bearer {}", secured.root);
    let effect = "GET /v1/changes/all/effect";
    let plan = send_request(&secured.member.authority(), effect, &[&key], "").await;
    let plan = plan.json();
    let parts = plan["promotable"].as_array().unwrap().iter();
    let parts: Vec<Value> = parts.map(|it| json!([it["name"], it["names_source"]])).collect();
    let expected = json!([
        ["shop/db /host", true],
        ["flag shop/pay: rule no-de", false],
        ["flag shop/pay: rule no-us", false],
        ["flag shop/pay: rule rollout", false],
    ]);
    assert_eq!(json!(parts), expected);

    let [no_us, rollout] = [2, 3].map(|at| plan["promotable"][at]["path"].as_str().unwrap());
    let root = &*secured.root;
    let steps = [
        (root, "change promote all --dry-run", "ok the value of shop/db/host names staging"),
        (root, "change promote all --dry-run", "ok shop/flags/flags/pay/rules/no-de  if country"),
        (root, "change promote all --only shop/flags/flags/pay/rules/typo", "no has not edited"),
        (root, &format!("change promote all --only {no_us} --only {rollout}"), "ok"),
        (root, "config get shop/db --env prod", "no"),
    ];
    expect(&secured, &steps).await;
    assert_eq!(shares(&secured, "prod").await, [30, 0, 0]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_does_not_show_the_rules_of_its_target() {
    let secured = start().await;
    run_all(&secured, &[&format!("{NO_MINORS} --env prod")]).await;
    let change = write(&secured, "flag rollout shop/pay 30 --env staging").await;
    let role =
        ["access role put blind", "access grant add blind write --config --path environment/prod"];
    run_all(&secured, &role).await;
    let editor =
        &*join(&secured, "ed", &["meridian:editor --config --path environment/staging", "blind"])
            .await;
    let promote = format!("change promote {change}");
    expect(&secured, &[(editor, &promote, "no permission denied")]).await;
    assert_eq!(rules(&secured, "prod").await, "no-minors");
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revert_keeps_later_edits_of_other_rules() {
    let secured = start().await;
    let in_prod = async |line: &str| write(&secured, &format!("{line} --env prod")).await;
    let revert = async |change: &str| write(&secured, &format!("change revert {change}")).await;
    run_all(&secured, &["flag rollout shop/pay 10"]).await;
    let no_us = in_prod(NO_US).await;
    let raised = in_prod("flag rollout shop/pay 50").await;
    let no_minors = in_prod(NO_MINORS).await;
    let undone = revert(&no_us).await;
    assert_eq!(shares(&secured, "prod").await, [50, 0, 50]);

    // Only another edit of the same rule is a conflict, and its advice works.
    let again = in_prod("flag rollout shop/pay 70").await;
    let refused = format!("change revert {raised}");
    expect(&secured, &[(&secured.root, &refused, "no revert the newer change")]).await;
    revert(&again).await;
    revert(&raised).await;
    assert_eq!(shares(&secured, "prod").await, [10, 0, 10]);

    // A restored exclusion precedes the rollout, also if its revert has waited.
    run_all(&secured, &[&format!("change revert {undone} --propose=back")]).await;
    revert(&no_minors).await;
    run_all(&secured, &["change apply back"]).await;
    assert_eq!(shares(&secured, "prod").await, [10, 10, 0]);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_for_flags_can_be_scheduled() {
    let secured = start().await;
    let root = &*secured.root;
    let steps = [
        (root, "flag rollout shop/pay 20 --env prod", "ok"),
        (root, "flag rollout shop/pay 20 --env prod --not-before 1h", "no nothing was scheduled"),
        (root, "flag off shop/pay --env prod --not-before 2h --propose=end", "ok is waiting"),
        (root, "change apply end", "no scheduled for a later time"),
        (root, "flag rollout shop/pay 50 --env prod --not-before 2s", "ok is waiting"),
    ];
    expect(&secured, &steps).await;
    for _ in 0..100 {
        if shares(&secured, "prod").await == [50; 3] {
            return secured.member.stop().await;
        }
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
    panic!("the scheduled share has not taken effect");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_part_of_a_promotion_selects_another_one() {
    let secured = start().await;
    // This leaves an empty layer.
    let set = "config set shop/flags /flags/pay/owner ann --env staging";
    run_all(&secured, &[set, "config unset shop/flags /flags/pay/owner --env staging"]).await;
    let rules = json!([{"name": "a", "percent": 5, "serve": "on"}, {"name": "b", "serve": "on"}]);
    let (members, key) = (r#"{"a":1,"b":2}"#, format!("Authorization: Bearer {}", secured.root));

    for (document, path, value, expected) in [
        ("flags", "/flags/pay/rules", &*rules.to_string(), &["/a", "/b"][..]),
        ("db", "/pool", "{}", &[""]),
        ("db", "/pool", members, &["/a", "/b"]),
        ("db", "/pool", "7", &[""]),
        ("db", "/pool", members, &[""]),
        ("db", "/pool", "{}", &["/a", "/b"]),
    ] {
        let line = format!("config set shop/{document} {path} {value} --env staging");
        let effect = format!("GET /v1/changes/{}/effect", write(&secured, &line).await);
        let plan = send_request(&secured.member.authority(), &effect, &[&key], "").await.json();

        let parts = plan["promotable"].as_array().unwrap().iter();
        let parts: Vec<&str> = parts.map(|part| part["path"].as_str().unwrap()).collect();
        let expected: Vec<_> =
            expected.iter().map(|it| format!("shop/{document}{path}{it}")).collect();
        assert_eq!(parts, expected, "{line}");
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_that_are_promoted_one_by_one_keep_their_order() {
    let secured = start().await;
    let list = ["a", "b", "c"]
        .map(|it| json!({"name": it, "if": {"attribute": it, "equals": 1}, "serve": "on"}));
    let line = format!("config set shop/flags /flags/pay/rules {} --env staging", json!(list));
    let promote = format!("change promote {}", write(&secured, &line).await);

    for order in ["abc", "acb", "bac", "bca", "cab", "cba"] {
        run_all(&secured, &[&format!("env create {order}")]).await;
        for rule in order.chars() {
            let only = format!("{promote} --to {order} --only shop/flags/flags/pay/rules/{rule}");
            run_all(&secured, &[&only]).await;
        }
        assert_eq!(rules(&secured, order).await, "a b c", "{order}");
    }
    secured.member.stop().await;
}
