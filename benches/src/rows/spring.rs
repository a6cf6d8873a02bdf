//! `config-spring`: the request that a Spring Boot service sends at its start and when it polls.

use bytes::Bytes;

use super::configuration::{client, commit, create_tenants, initial_edits};
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::{Arguments, http_load};

/// The number of clients.
const CLIENTS: usize = 64;
const REQUEST: &[u8] =
    b"GET /spring/app-0/env-0 HTTP/1.1\r\nHost: meridian\r\nMeridian-Tenant: shop\r\nAccept: application/json\r\n\r\n";

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    create_tenants(cluster.connect_anonymously(leader).await?).await?;
    commit(&client(cluster.url(leader)?, "shop")?, initial_edits(1, 1)).await?;
    let measured =
        http_load::run(&cluster, Bytes::from_static(REQUEST), CLIENTS, arguments).await?;
    let latency = |quantile| measured.latency_us.value_at_quantile(quantile) as f64 / 1000.0;
    Ok(vec![("reads/s", measured.per_second), ("p50 ms", latency(0.5)), ("p99 ms", latency(0.99))])
}
