//! The kill switch of a feature flag while the leader dies.

use meridian_client::config::api;
use meridian_client::{Client, Options};
use serde_json::Value;

use crate::cluster::members::{Cluster, TIMEOUT, until};

const FLAGS: &str = r#"{"flags": {"basket": {
    "variants": {"on": true, "off": false}, "default": "on", "off": "off"
}}}"#;

async fn connect(urls: &[String]) -> Client {
    let options = Options { timeout: TIMEOUT, ..Options::default() };
    Client::connect(urls, options).await.unwrap()
}

async fn commit(client: &Client, edits: Vec<api::Edit>) {
    let edits = edits.into_iter();
    let change = Some(api::ChangeSet {
        edits: edits.map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
        ..api::ChangeSet::default()
    });
    let request = api::CommitChangeRequest { change };
    client.change_commit(request).await.unwrap();
}

/// Creates a flag that is on, and returns its kill switch.
async fn create_flag(client: &Client) -> api::Edit {
    let layer = Some(api::ConfigLayer {
        application: "shop".into(),
        document: "flags".into(),
        place: "defaults".into(),
    });
    let application = api::Edit::SetApplication(api::SetApplication {
        name: "shop".into(),
        state: Some(api::ApplicationState::default()),
        base: None,
    });
    let flags = api::Edit::SetContent(api::SetContent {
        layer: layer.clone(),
        body: FLAGS.into(),
        format: "json".into(),
        ..api::SetContent::default()
    });
    commit(client, vec![application, flags]).await;
    api::Edit::SetPath(api::SetPath {
        layer,
        path: "/flags/basket/killed".into(),
        value: "true".into(),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledged_kill_switch_survives_the_death_of_the_leader() {
    let mut cluster = Cluster::start(3, &[]).await;
    let urls = cluster.members.iter();
    let urls = urls.map(|member| member.client.clone());
    let mut urls: Vec<String> = urls.collect();
    let client = connect(&urls).await;
    let switch = create_flag(&client).await;
    let program = client.flags("shop").await.unwrap();
    assert!(program.boolean("basket", false));

    let leader = cluster.leader().await;
    let operator = client.clone();
    let switching = tokio::spawn(async move { commit(&operator, vec![switch]).await });
    cluster.kill(leader);
    // If the leader has not answered, the client repeats the change with the same id.
    let acknowledged = tokio::time::timeout(TIMEOUT, switching).await;
    acknowledged.expect("in time").unwrap();

    let request = api::GetConfigRequest {
        application: "shop".into(),
        document: "flags".into(),
        format: "json".into(),
        ..api::GetConfigRequest::default()
    };
    let found = client.config_get(request).await.unwrap();
    let found: Value = serde_json::from_slice(&found.body).unwrap();
    assert_eq!(found["flags"]["basket"]["killed"], true);
    until("the program has the switch", || async {
        (!program.boolean("basket", true)).then_some(())
    })
    .await;
    urls.remove(leader);
    for url in urls {
        let member = connect(&[url]).await;
        until("a member serves the switch", || async {
            let flags = member.flags("shop").await.ok()?;
            (!flags.boolean("basket", true)).then_some(())
        })
        .await;
    }
}
