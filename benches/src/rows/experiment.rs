//! Events of an experiment beside other writes: how many are counted, and the p99 of puts with and without them.
//!
//! [`SENDERS`] programs send numbered batches to all members, [`RATE`] events per second altogether. The events have a value that
//! is summed, so that none of them is a duplicate. An event belongs to the measurement if its batch was sent during it; members
//! commit batches in waves, so that the time of the answer would say less.
//!
//! The puts alone are measured before and after the events, because the speed of a machine changes. The senders give way to the
//! members, as they would run on other machines.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use meridian_client::Client;
use meridian_client::config::api;
use meridian_client::experiment::{
    ExperimentDefinition, ExperimentMetric, TrackEventsRequest, TrackedEvent,
};
use meridian_proto::etcdserverpb::kv_client::KvClient;
use tokio::runtime::Runtime;

use super::configuration::{client, commit};
use super::fairness::paced_p99;
use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;

/// A little more than the target, which the measured rate could not reach otherwise.
const RATE: u64 = 52_000;
const SENDERS: u64 = 200;
const BATCH: u64 = 1_000;
const TENANT: &str = "default";
const FLAGS: &str = r#"{"flags": {"basket": {
    "variants": {"on": true, "off": false}, "default": "off",
    "rules": [{"name": "test", "split": [["off", 50], ["on", 50]]}]
}}}"#;

/// The state that all senders share.
#[derive(Default)]
struct Load {
    is_measured: AtomicBool,
    is_over: AtomicBool,
    counted: AtomicU64,
}

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    let setup = client(cluster.url(leader)?, TENANT)?;
    start_experiment(&setup).await?;
    // Only the events of exposed users count.
    let exposure = TrackedEvent { flag: "basket".into(), ..TrackedEvent::default() };
    for sender in 1..=SENDERS {
        setup.track_events(first_batch(sender, &exposure)).await?;
    }

    let kv = KvClient::new(cluster.connect((leader + 1) % 3).await?);
    paced_p99(&kv, &None, 1).await?;
    let before = paced_p99(&kv, &None, arguments.seconds).await?;

    let load = Arc::new(Load::default());
    let background = background()?;
    let mut senders = tokio::task::JoinSet::new();
    for sender in 1..=SENDERS {
        let url = cluster.url(sender as usize % 3)?;
        let sending = send(url, sender, Arc::clone(&load));
        senders.spawn_on(sending, background.handle());
    }
    // Until every sender has its pace.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let begun = Instant::now();
    load.is_measured.store(true, Ordering::Relaxed);
    let with = paced_p99(&kv, &None, arguments.seconds).await?;
    load.is_measured.store(false, Ordering::Relaxed);
    let seconds = begun.elapsed().as_secs_f64();
    load.is_over.store(true, Ordering::Relaxed);
    while let Some(ended) = senders.join_next().await {
        ended.map_err(|error| BenchError::new(error.to_string()))??;
    }
    background.shutdown_background();
    let per_second = load.counted.load(Ordering::Relaxed) as f64 / seconds;
    let after = paced_p99(&kv, &None, arguments.seconds).await?;
    let without = f64::midpoint(before, after);
    Ok(vec![
        ("events/s", per_second),
        ("p99 with / without", with / without),
        ("p99 ms without", without),
        ("p99 ms with", with),
    ])
}

/// A runtime whose threads have a low priority.
fn background() -> Result<Runtime, BenchError> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(2).enable_all().on_thread_start(|| {
        // Without it, the senders only disturb the measurement.
        let _ = rustix::process::nice(10);
    });
    let runtime = builder.build();
    runtime.map_err(|error| BenchError::new(error.to_string()))
}

async fn start_experiment(client: &Client) -> Result<(), BenchError> {
    let layer = api::ConfigLayer {
        application: "checkout".into(),
        document: "flags".into(),
        ..api::ConfigLayer::default()
    };
    let edits = vec![
        api::Edit::SetEnvironment(api::SetEnvironment {
            name: "prod".into(),
            state: Some(api::EnvironmentState::default()),
            ..api::SetEnvironment::default()
        }),
        api::Edit::SetApplication(api::SetApplication {
            name: "checkout".into(),
            state: Some(api::ApplicationState::default()),
            ..api::SetApplication::default()
        }),
        api::Edit::SetContent(api::SetContent {
            layer: Some(layer),
            body: FLAGS.into(),
            format: "json".into(),
            ..api::SetContent::default()
        }),
    ];
    commit(client, edits).await?;
    let revenue = ExperimentMetric {
        name: "purchase".into(),
        kind: "sum".into(),
        ..ExperimentMetric::default()
    };
    let definition = ExperimentDefinition {
        environment: "prod".into(),
        flag: "basket".into(),
        rule: "test".into(),
        control: "off".into(),
        metrics: vec![revenue],
        ..ExperimentDefinition::default()
    };
    // A new cluster needs a moment to find out that all of its members support experiments.
    let begun = Instant::now();
    loop {
        let created = client.experiment_create("checkout/basket", definition.clone());
        match created.await {
            Ok(()) => break,
            Err(error) if begun.elapsed() > Duration::from_secs(60) => return Err(error.into()),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    client.experiment_start("checkout/basket").await?;
    Ok(())
}

/// A request with this event for each user of a sender.
fn first_batch(sender: u64, event: &TrackedEvent) -> TrackEventsRequest {
    let events = (0..BATCH).map(|user| TrackedEvent {
        targeting_key: format!("user-{sender}-{user}"),
        ..event.clone()
    });
    TrackEventsRequest {
        application: "checkout".into(),
        environment: "prod".into(),
        events: events.collect(),
        sender,
        number: 1,
    }
}

/// Sends batches at the pace of one sender, until the load is over.
async fn send(url: String, sender: u64, load: Arc<Load>) -> Result<(), BenchError> {
    let client = client(url, TENANT)?;
    let purchase =
        TrackedEvent { event: "purchase".into(), value: Some(20.0), ..TrackedEvent::default() };
    let mut request = first_batch(sender, &purchase);
    let pace = Duration::from_secs_f64((SENDERS * BATCH) as f64 / RATE as f64);
    // The senders begin one after the other.
    tokio::time::sleep(pace * sender as u32 / SENDERS as u32).await;
    let mut ticks = tokio::time::interval(pace);
    loop {
        ticks.tick().await;
        if load.is_over.load(Ordering::Relaxed) {
            return Ok(());
        }
        request.number += 1;
        let is_measured = load.is_measured.load(Ordering::Relaxed);
        let answer = loop {
            match client.track_events(request.clone()).await {
                // A batch that is sent again with its number counts once.
                Err(error) if error.is_retryable() && !load.is_over.load(Ordering::Relaxed) => {}
                answer => break answer?,
            }
        };
        if is_measured {
            load.counted.fetch_add(answer.counted, Ordering::Relaxed);
        }
    }
}
