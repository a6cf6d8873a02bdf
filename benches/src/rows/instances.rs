//! The registry of instances: how many reports members take per second, how much memory these need, and how long a list of all
//! instances takes. Measured on Meridian only.
//!
//! Each instance reports to one of three members, like a program.

use std::time::{Duration, Instant};

use meridian_client::Client;
use meridian_client::config::api;

use super::configuration::{client, commit, initial_edits};
use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

/// The number of instances.
const INSTANCES: u64 = 100_000;
/// Before the measurement, this number of instances report several times, so that the members have the memory for requests.
const WARM_INSTANCES: u64 = 1_000;
const WARM_REPORTS: u64 = 20_000;
/// The number of reports on their way, and of connections for them.
const REPORTERS: usize = 64;
const CONNECTIONS: usize = 6;
/// The number of instances on a page of the list.
const PAGE: u32 = 1_000;
const TENANT: &str = "default";

/// The report of an instance with one document.
fn report(number: u64) -> api::ReportInstanceRequest {
    let document = api::ReportedDocument {
        document: "limits".into(),
        target: Some(api::ConfigTarget {
            environment: "env-0".into(),
            ..api::ConfigTarget::default()
        }),
        revision: 42,
        sha256: "44136fa355b3678a1146ad16f7e8649e".into(),
        since_unix_ms: 1_790_000_000_000,
        ..api::ReportedDocument::default()
    };
    api::ReportInstanceRequest {
        application: "app-0".into(),
        instance: format!("web-{number}"),
        documents: vec![document],
        takes_part: true,
        ..api::ReportInstanceRequest::default()
    }
}

/// Sends reports of the first `instances` in turn.
async fn send(clients: &[Client], instances: u64, reports: u64) -> Result<(), BenchError> {
    let clients = clients.to_vec();
    load::fill(REPORTERS, reports, move |_, n| {
        let number = n % instances;
        let client = clients.get(number as usize % clients.len()).cloned();
        async move {
            let client = client.ok_or_else(|| BenchError::new("no connection"))?;
            client.instance_report(report(number)).await?;
            Ok(())
        }
    })
    .await
}

/// The number of instances in the list.
async fn count(client: &Client) -> Result<u64, BenchError> {
    let mut request =
        api::ListInstancesRequest { limit: PAGE, ..api::ListInstancesRequest::default() };
    let mut count = 0;
    loop {
        let page = client.instance_list(request.clone()).await?;
        count += page.instances.len() as u64;
        if page.next.is_empty() {
            return Ok(count);
        }
        request.after = page.next;
    }
}

/// The memory of all members, in bytes, after some time without requests.
async fn memory(cluster: &Cluster) -> Result<u64, BenchError> {
    tokio::time::sleep(Duration::from_secs(3)).await;
    Ok(cluster.rss_bytes()?.iter().sum())
}

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let clients = (0..CONNECTIONS).map(|n| client(cluster.url(n % cluster.size())?, TENANT));
    let clients: Vec<Client> = clients.collect::<Result<_, BenchError>>()?;
    let operator = client(cluster.url(cluster.leader().await?)?, TENANT)?;
    commit(&operator, initial_edits(1, 1)).await?;
    send(&clients, WARM_INSTANCES, WARM_REPORTS).await?;
    let before = memory(&cluster).await?;
    let begun = Instant::now();
    send(&clients, INSTANCES, INSTANCES).await?;
    let per_second = INSTANCES as f64 / begun.elapsed().as_secs_f64();
    let grown = memory(&cluster).await?.saturating_sub(before);
    let begun = Instant::now();
    let listed = count(&operator).await?;
    if listed != INSTANCES {
        let problem = format!("the list has {listed} of {INSTANCES} instances");
        return Err(BenchError::new(problem));
    }
    Ok(vec![
        ("reports/s", per_second),
        ("MB", grown as f64 / 1e6),
        ("list s", begun.elapsed().as_secs_f64()),
    ])
}
