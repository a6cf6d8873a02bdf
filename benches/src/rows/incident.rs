//! The report about an incident in a busy hour: [`RECORDS`] writes in the audit trail. Measured on Meridian only.

use std::time::{Duration, Instant};

use meridian_client::Client;
use meridian_client::incident::api;
use meridian_proto::etcdserverpb::AuthRoleAddRequest;
use meridian_proto::etcdserverpb::auth_client::AuthClient;

use super::configuration::client;
use super::memory::fill;
use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;

/// The number of records.
const RECORDS: u64 = 100_000;
/// The number of reports. The slowest one counts.
const REPORTS: usize = 5;
/// How long the members may need until they support incidents.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Opens an incident as soon as all members support them. Returns its number.
async fn open(client: &Client) -> Result<u32, BenchError> {
    let begun = Instant::now();
    loop {
        let request = api::OpenIncidentRequest {
            title: "Payments fail".into(),
            severity: 1,
            ..api::OpenIncidentRequest::default()
        };
        match client.incident_open(request).await {
            Ok(opened) => return Ok(opened.incident.unwrap_or_default().number),
            Err(error) if begun.elapsed() > WAIT_MAX => return Err(error.into()),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// The number of events that the timeline represents.
async fn events(client: &Client, number: u32) -> Result<u64, BenchError> {
    let request =
        api::IncidentTimelineRequest { number, ..api::IncidentTimelineRequest::default() };
    let timeline = client.incident_timeline(request).await?;
    Ok(timeline.events.iter().map(|event| event.count).sum())
}

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    // The audit trail of a tenant begins with its first rule.
    let name = "reader".into();
    AuthClient::new(cluster.connect(leader).await?).role_add(AuthRoleAddRequest { name }).await?;
    let client = client(cluster.url(leader)?, "default")?;
    let number = open(&client).await?;
    fill(&cluster, RECORDS).await?;
    let found = events(&client, number).await?;
    if found < RECORDS {
        let problem = format!("the timeline has {found} of {RECORDS} writes");
        return Err(BenchError::new(problem));
    }
    let mut slowest = Duration::ZERO;
    for _ in 0..REPORTS {
        let request =
            api::IncidentReportRequest { number, ..api::IncidentReportRequest::default() };
        let begun = Instant::now();
        client.incident_report(request).await?;
        slowest = slowest.max(begun.elapsed());
    }
    Ok(vec![("max ms", slowest.as_secs_f64() * 1000.0), ("events", found as f64)])
}
