//! A rollout continues and can be aborted after its leader has died.

use meridian_client::config::{Live, api};
use meridian_client::rollout::api::{RolloutPlan, RolloutStep, StartRolloutRequest};
use meridian_client::{Client, Options};
use serde_json::Value;

use crate::cluster::members::{Cluster, until};

fn edits(max: u32) -> api::ChangeSet {
    let layer = api::ConfigLayer {
        application: "shop".into(),
        document: "limits".into(),
        place: "defaults".into(),
    };
    let edit = api::Edit::SetPath(api::SetPath {
        layer: Some(layer),
        path: "/max".into(),
        value: max.to_string(),
    });
    api::ChangeSet {
        edits: vec![api::ConfigEdit { edit: Some(edit) }],
        ..api::ChangeSet::default()
    }
}

/// Creates the application with a first value.
async fn create_document(client: &Client) {
    let application = api::Edit::SetApplication(api::SetApplication {
        name: "shop".into(),
        state: Some(api::ApplicationState::default()),
        base: None,
    });
    let mut change = edits(5);
    let edit = Some(application);
    change.edits.insert(0, api::ConfigEdit { edit });
    let change = Some(change);
    let request = api::CommitChangeRequest { change };
    client.change_commit(request).await.unwrap();
}

async fn uses(live: &Live<Value>, max: u64) {
    until("an instance has its value", || async { (live.get()["max"] == max).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_survives_the_death_of_its_leader() {
    let mut cluster = Cluster::start(3, &[]).await;
    let urls = cluster.members.iter();
    let urls: Vec<String> = urls.map(|member| member.client.clone()).collect();
    let client = Client::connect(&urls, Options::default()).await.unwrap();
    create_document(&client).await;
    let follow = |name: &str| {
        let shop = client.config("shop").instance(name);
        shop.document("limits").live::<Value>()
    };
    let (first, second) = (follow("web-1").await.unwrap(), follow("web-2").await.unwrap());
    let change = Some(api::ChangeSet { id: "sale".into(), ..edits(6) });
    let request = api::ProposeChangeRequest { change };
    client.change_propose(request).await.unwrap();
    let step = |name: &str, gate: &str| RolloutStep {
        instances: vec!["web-1".into(), name.into()],
        gate: gate.into(),
        ..RolloutStep::default()
    };
    let request = StartRolloutRequest {
        change: "sale".into(),
        plan: Some(RolloutPlan {
            steps: vec![step("web-1", "resume"), step("web-2", "resume")],
            ..RolloutPlan::default()
        }),
        ..StartRolloutRequest::default()
    };
    client.rollout_start(request).await.unwrap();
    uses(&first, 6).await;

    cluster.kill(cluster.leader().await);
    // The next leader knows the step. A person continues with the next one, which no leader repeats or skips.
    until("the first step is proven", || async {
        let rollout = client.rollout("sale").await.ok()?;
        assert_eq!(rollout.step, 1);
        (rollout.status == "paused").then_some(())
    })
    .await;
    assert_eq!((&first.get()["max"], &second.get()["max"]), (&6.into(), &5.into()));
    client.rollout_resume("sale").await.unwrap();
    uses(&second, 6).await;
    client.rollout_abort("sale").await.unwrap();
    uses(&first, 5).await;
    uses(&second, 5).await;
    let rollout = client.rollout("sale").await.unwrap();
    let steps: Vec<u32> = rollout.transitions.iter().map(|event| event.step).collect();
    assert!(steps.is_sorted() && rollout.status == "aborted", "{rollout:?}");
}
