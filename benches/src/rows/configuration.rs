//! The cost of configuration changes and the delay until clients have them. Measured on Meridian only.
//!
//! - `config-plan`: a change that affects [`REACHED`] effective documents, all validated by a schema: the latency of
//!   the change, and the p99 of another tenant's puts while such changes are made one after the other.
//! - `config-live`: the time from the request of a change until the live values of [`PROGRAMS`] clients are updated.
//!   Each client has its own connection; the clients are distributed over the members.
//!
//! etcd has neither documents nor schemas, so it has no figures here.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use meridian_client::config::{Live, api};
use meridian_client::{Client, Error, Options};
use meridian_proto::api::v1::CreateTenantRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use serde::Deserialize;
use tonic::metadata::MetadataValue;

use super::fairness::paced_p99;
use crate::Arguments;
use crate::access::Access;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

/// The number of applications with the document, each with [`ENVIRONMENTS`] environments and without one.
const APPLICATIONS: usize = 100;
const ENVIRONMENTS: usize = 9;
const REACHED: usize = APPLICATIONS * (ENVIRONMENTS + 1);
/// The number of clients with live values.
const PROGRAMS: usize = 1_000;
/// The number of measured changes, after two for warm-up.
const ROUNDS: u32 = 20;

#[derive(Deserialize)]
struct Limits {
    max: u32,
}

impl From<Error> for BenchError {
    fn from(error: Error) -> Self {
        Self::new(error.to_string())
    }
}

pub(super) fn client(url: String, tenant: &str) -> Result<Client, BenchError> {
    client_with(url, tenant, Access::default())
}

pub(super) fn client_with(url: String, tenant: &str, access: Access) -> Result<Client, BenchError> {
    let options = Options {
        tls: access
            .authority
            .map(|ca| meridian_client::Tls { ca: ca.into(), ..Default::default() }),
        token: access.token,
        tenant: Some(tenant.into()),
        connections: 1,
        watch_streams: 1,
        // The probes of a thousand clients would distort the measurement.
        probe_interval: None,
        timeout: Duration::from_secs(60),
        attempt_timeout: Duration::from_secs(60),
        ..Options::default()
    };
    Ok(Client::lazy([url], options)?)
}

pub(super) async fn commit(client: &Client, edits: Vec<api::Edit>) -> Result<i64, BenchError> {
    let edits = edits.into_iter();
    let change = Some(api::ChangeSet {
        edits: edits.map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
        ..api::ChangeSet::default()
    });
    let request = api::CommitChangeRequest { change };
    Ok(client.change_commit(request).await?.revision)
}

/// The layer of the document that all applications share.
fn shared() -> Option<api::ConfigLayer> {
    Some(api::ConfigLayer { document: "limits".into(), ..api::ConfigLayer::default() })
}

pub(super) fn maximum(max: u32) -> api::Edit {
    api::Edit::SetPath(api::SetPath {
        layer: shared(),
        path: "/max".into(),
        value: max.to_string(),
    })
}

/// Creates applications, environments, and one document for all of them, with twenty fields and a schema.
pub(super) fn initial_edits(applications: usize, environments: usize) -> Vec<api::Edit> {
    let fields: Vec<String> = (0..20).map(|n| format!(r#""field-{n}":{n}"#)).collect();
    let body = format!(r#"{{"max":1,{}}}"#, fields.join(","));
    let schema = r#"{"required":["max"],"additionalProperties":{"type":"integer","minimum":0},
        "x-meridian-rules":[{"rule":"self.max >= 0","message":"max must not be negative"}]}"#;
    let mut edits = vec![
        api::Edit::PutSchema(api::PutSchema {
            name: "limits".into(),
            body: schema.into(),
            ..api::PutSchema::default()
        }),
        api::Edit::BindSchema(api::BindSchema {
            layer: shared(),
            schema: "limits".into(),
            base: None,
        }),
    ];
    for n in 0..applications {
        edits.push(api::Edit::SetApplication(api::SetApplication {
            name: format!("app-{n}"),
            state: Some(api::ApplicationState::default()),
            base: None,
        }));
    }
    for n in 0..environments {
        let parent = if n == 0 { "" } else { "env-0" };
        edits.push(api::Edit::SetEnvironment(api::SetEnvironment {
            name: format!("env-{n}"),
            state: Some(api::EnvironmentState {
                parent: parent.into(),
                ..api::EnvironmentState::default()
            }),
            base: None,
        }));
    }
    edits.push(api::Edit::SetContent(api::SetContent {
        layer: shared(),
        body: body.into(),
        format: "json".into(),
        ..api::SetContent::default()
    }));
    edits
}

pub(super) async fn create_tenants(channel: tonic::transport::Channel) -> Result<(), BenchError> {
    let mut tenants = TenantServiceClient::new(channel);
    for name in ["quiet", "shop"] {
        let request = CreateTenantRequest { name: name.into(), ..Default::default() };
        tenants.create(request).await?;
    }
    Ok(())
}

/// Changes that affect a thousand documents, while another tenant puts a hundred times per second.
pub async fn plan(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    create_tenants(cluster.connect_anonymously(leader).await?).await?;
    let shop = client(cluster.url(leader)?, "shop")?;
    commit(&shop, initial_edits(APPLICATIONS, ENVIRONMENTS)).await?;
    let kv = KvClient::new(cluster.connect((leader + 1) % 3).await?);
    let quiet = Some(MetadataValue::from_static("quiet"));
    paced_p99(&kv, &quiet, 1).await?;
    let without = paced_p99(&kv, &quiet, arguments.seconds).await?;
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = Arc::clone(&stop);
    let writer = tokio::spawn(async move {
        let mut latency_us = load::histogram();
        for max in 2.. {
            if stopped.load(Ordering::Relaxed) {
                break;
            }
            let begun = Instant::now();
            commit(&shop, vec![maximum(max)]).await?;
            latency_us.saturating_record(begun.elapsed().as_micros() as u64);
            // More than one such change per second would be unrealistic.
            tokio::time::sleep(Duration::from_secs(1).saturating_sub(begun.elapsed())).await;
        }
        Ok::<_, BenchError>(latency_us)
    });
    let with = paced_p99(&kv, &quiet, arguments.seconds).await?;
    stop.store(true, Ordering::Relaxed);
    let latency_us = writer.await.map_err(|e| BenchError::new(e.to_string()))??;
    Ok(vec![
        ("ms", latency_us.value_at_quantile(0.5) as f64 / 1000.0),
        ("others' p99 with / without", with / without),
        ("others' p99 ms without", without),
        ("others' p99 ms with", with),
        ("documents", REACHED as f64),
    ])
}

/// A thousand clients with a live value of one document.
pub async fn live(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    create_tenants(cluster.connect_anonymously(leader).await?).await?;
    let shop = client(cluster.url(leader)?, "shop")?;
    commit(&shop, initial_edits(1, 1)).await?;
    let mut programs: Vec<Live<Limits>> = vec![];
    for n in 0..PROGRAMS {
        let program = client(cluster.url(n % 3)?, "shop")?;
        let document = program.config("app-0").environment("env-0");
        programs.push(document.document("limits").live().await?);
    }
    let mut latency_us = load::histogram();
    for round in 0..ROUNDS + 2 {
        let max = round + 2;
        let mut waiting = tokio::task::JoinSet::new();
        for program in &programs {
            let program = program.clone();
            waiting.spawn(async move {
                while program.get().max != max {
                    program.changed().await;
                }
                Instant::now()
            });
        }
        let requested = Instant::now();
        commit(&shop, vec![maximum(max)]).await?;
        let all = tokio::time::timeout(Duration::from_secs(60), waiting.join_all()).await;
        let all =
            all.map_err(|_| BenchError::new("a live value was not updated within a minute"))?;
        if round >= 2
            && let Some(last) = all.into_iter().max()
        {
            latency_us.saturating_record((last - requested).as_micros() as u64);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(vec![
        ("p50 ms", latency_us.value_at_quantile(0.5) as f64 / 1000.0),
        ("max ms", latency_us.max() as f64 / 1000.0),
    ])
}
