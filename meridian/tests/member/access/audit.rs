//! Audit records say what happened.

use serde_json::Value;

use super::configuration::{run, run_all};
use super::team::join;
use super::{SecuredMember, within_timeout};

/// Waits for a record that matches, and returns it.
async fn find(secured: &SecuredMember, auditor: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    within_timeout(async {
        loop {
            let (_, output) = run(secured, auditor, "audit search -o json").await;
            let mut records = output.lines().filter_map(|line| serde_json::from_str(line).ok());
            if let Some(found) = records.find(&is_wanted) {
                return found;
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn records_name_the_operation_the_object_and_the_reason() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    run_all(&secured, &["env create prod", "app create shop"]).await;
    let auditor = &*join(&secured, "aud", &["meridian:auditor"]).await;
    let cases = [
        ("halt --tenant default --reason why", "halt the automation of the tenant", "why"),
        ("compliance protect C16", "protect the control C16", ""),
        ("compliance protect C16 --off", "end the protection of the control C16", ""),
        (
            "alert silence shop team=a --for 1h --comment noisy",
            "silence alerts of shop: team=a",
            "noisy",
        ),
        (
            "access bind add alice meridian:editor --config --path environment/prod",
            "assign the role meridian:editor on config:environment/prod/ to user:alice",
            "",
        ),
        (
            "config set shop/limits /customer-7 4711 --propose=more -m growth",
            "propose the change more: edit shop/limits",
            "growth",
        ),
        ("change withdraw more", "withdraw the change more", ""),
        ("secret put shop/pw --env prod", "set the secret shop/pw@prod", ""),
        ("freeze now --env prod --reason outage", "freeze changes now in prod", "outage"),
    ];
    for (line, operation, reason) in cases {
        run_all(&secured, &[line]).await;
        let is_it = |record: &Value| record["object"].as_str().unwrap().starts_with(operation);
        let record = find(&secured, auditor, is_it).await;
        assert_eq!((&record["actor"], &record["reason"]), (&"user:root".into(), &reason.into()));
        assert!(!record["object"].to_string().contains("customer-7"), "{record}");
    }
    assert!(!run(&secured, auditor, "halt --tenant default --reason mine").await.0);
    let denial = find(&secured, auditor, |record| record["reason"] == "mine").await;
    assert_eq!(denial["object"], "apply on config:halt, to halt the automation of the tenant");
    let (_, table) = run(&secured, auditor, "audit tail -n 100 -o simple").await;
    assert!(table.contains("end the protection of the control C16"), "{table}");
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn previous_values_in_the_answer_of_a_write_are_an_audited_read() {
    let secured = SecuredMember::start().await;
    run_all(&secured, &["app create shop", "access policy set --audit-reads full:"]).await;
    let auditor = &*join(&secured, "aud", &["meridian:auditor"]).await;
    for (document, option) in [("done", ""), ("waits", " --propose")] {
        run_all(&secured, &[&format!("config set shop/{document} /max 1{option}")]).await;
        let path = format!("defaults/shop/{document}");
        find(&secured, auditor, |it| it["action"] == "read" && it.to_string().contains(&path))
            .await;
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_token_is_recorded_with_its_id() {
    let secured = SecuredMember::start().await;
    let auditor = &*join(&secured, "aud", &["meridian:auditor"]).await;
    for ttl in ["1h", "1s"] {
        let line = format!("access token issue ci --role meridian:reader --ttl {ttl} -o json");
        let (_, issued) = run(&secured, &secured.root, &line).await;
        let mut documents = serde_json::Deserializer::from_str(&issued).into_iter::<Value>();
        let issued = documents.next().unwrap().unwrap();
        let (id, token) = (issued["id"].as_str().unwrap(), issued["secret"].as_str().unwrap());
        if ttl == "1h" {
            run_all(&secured, &[&format!("access token revoke {id}")]).await;
        }
        while run(&secured, token, "config list").await.0 {}
        let is_it = |record: &Value| {
            record["actor"] == format!("token:{id}") && record["outcome"] == "denied"
        };
        let record = find(&secured, auditor, is_it).await;
        assert_eq!(record["proof"], Value::Null, "{record}");
        assert!(!record.to_string().contains(token));
    }
    secured.member.stop().await;
}
