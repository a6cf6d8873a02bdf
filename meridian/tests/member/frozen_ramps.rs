//! Running programs keep their share of a flag during a freeze.

use std::time::Duration;

use meridian_client::config::Live;
use meridian_client::flags::{Context, FlagSet};
use meridian_client::{Client, Options};
use meridian_domain::time::rfc3339;
use meridian_member::authn::unix_ms;

use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::access::{SecuredMember, within_timeout};

#[tokio::test(flavor = "multi_thread")]
async fn a_running_program_takes_a_step_only_after_the_freeze() {
    let secured = SecuredMember::start().await;
    let furnish = [
        "env create staging",
        "env create prod",
        "app create shop",
        "flag create shop/pay --default off",
    ];
    run_all(&secured, &furnish).await;
    let on_call = join(&secured, "oc", &["meridian:editor", "meridian:on-call"]).await;
    let url = format!("http://{}", secured.member.authority());
    let options = Options { token: Some(secured.root.clone()), ..Options::default() };
    let client = Client::connect([url], options).await.unwrap();
    let staging = client.config("shop").environment("staging").flags().await.unwrap();
    let prod = client.config("shop").environment("prod").flags().await.unwrap();
    let gets_feature = |flags: &Live<FlagSet>| flags.boolean("pay", &Context::new("ann"), false);
    let until_feature = async |flags| {
        within_timeout(async {
            while !gets_feature(flags) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
        .await;
    };

    // The step must be written before its time, or it would not wait.
    run_all(&secured, &["freeze now --env prod --reason outage"]).await;
    let step = rfc3339((unix_ms() / 1_000 + 5) * 1_000);
    let ramp = format!("flag rollout shop/pay --ramp {step}=100 --break-glass -m test");
    let other_rule =
        "flag rule shop/pay staff --attribute team=qa --serve on --env prod --break-glass -m test";
    expect(&secured, &[(&*on_call, &*ramp, "ok"), (&*on_call, other_rule, "ok")]).await;

    until_feature(&staging).await;
    within_timeout(async {
        while !prod.boolean("pay", &Context::new("bob").with("team", "qa"), false) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    assert!(!gets_feature(&prod));
    let (_, evaluated) =
        run(&secured, &secured.root, "flag evaluate shop/pay --env prod --targeting-key ann").await;
    assert!(evaluated.contains("false"), "{evaluated}");

    // The edit of the other rule has copied the ramp to `prod`, with its original time.
    let (is_ok, answer) =
        run(&secured, &on_call, "freeze delete emergency --break-glass -m over").await;
    assert!(is_ok && answer.contains("which no longer wait"), "{answer}");
    until_feature(&prod).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_and_the_move_of_a_label_report_a_past_step_as_taken() {
    let secured = SecuredMember::start().await;
    let furnish = [
        "env create prod",
        "app create shop",
        "flag create shop/pay --default off",
        "label set good",
        "freeze now --env prod --reason outage",
    ];
    run_all(&secured, &furnish).await;
    let on_call = join(&secured, "oc", &["meridian:editor", "meridian:on-call"]).await;

    // The step lies within the window, and is past when it is written.
    let step_ms = (unix_ms() / 1_000 + 2) * 1_000;
    tokio::time::sleep(Duration::from_millis(step_ms.saturating_sub(unix_ms()))).await;
    let step = format!(r#"{{"at":"{}","percent":100}}"#, rfc3339(step_ms));
    let rules = format!(r#"[{{"name":"all","ramp":[{step}],"serve":"on"}}]"#);
    let write = format!("config set shop/flags /flags/pay/rules {rules} --break-glass -m test");

    for command in [&*write, "label set good --break-glass -m test --dry-run"] {
        let (is_ok, answer) = run(&secured, &on_call, command).await;
        assert!(is_ok && answer.contains("which are taken at once"), "{command}: {answer}");
    }
    let (_, evaluated) =
        run(&secured, &secured.root, "flag evaluate shop/pay --env prod --targeting-key ann").await;
    assert!(evaluated.contains("true"), "{evaluated}");
    secured.member.stop().await;
}
