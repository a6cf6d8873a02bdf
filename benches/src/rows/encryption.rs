//! The cost of encryption at rest: the same puts on two clusters, one of which encrypts its files, alternating.
//!
//! etcd does not encrypt its files, so it has no figures here.

use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::{Figures, median};
use crate::rows::throughput;

/// How often each cluster is measured in a run.
const ROUNDS: usize = 5;

/// Starts a cluster with encryption. Also returns the directory of its key file, which is deleted when this is dropped.
pub async fn encrypted_cluster(
    product: Product,
    arguments: &Arguments,
) -> Result<(Cluster, tempfile::TempDir), BenchError> {
    // The first member creates the key.
    let key = tempfile::TempDir::new_in(&arguments.dir)?;
    let path = key.path().join("common.key").display().to_string();
    let keys = [("--encryption-key-file", path)];
    let cluster = Cluster::start_with(product, arguments, &keys).await?;
    Ok((cluster, key))
}

/// Puts by 64 clients with and without encryption.
pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let plain = Cluster::start_plain(product, arguments).await?;
    let (encrypted, _key) = encrypted_cluster(product, arguments).await?;
    let mut sides = [(&plain, vec![], vec![]), (&encrypted, vec![], vec![])];
    for round in 0..ROUNDS {
        // The order alternates, so that a trend affects both sides equally.
        let order = if round % 2 == 0 { [0, 1] } else { [1, 0] };
        for side in order {
            let Some((cluster, rates, latencies)) = sides.get_mut(side) else {
                continue;
            };
            let puts = throughput::Load::put(64);
            let figures = throughput::on_cluster(cluster, puts, arguments.seconds()).await?;
            let figure = |wanted: &str| figures.iter().find(|(name, _)| *name == wanted);
            rates.extend(figure("op/s").map(|(_, value)| *value));
            latencies.extend(figure("p99 ms").map(|(_, value)| *value));
        }
    }
    let [without, with] = sides.map(|(_, rates, latencies)| {
        let median = |values: &[f64]| median(values).unwrap_or_default();
        (median(&rates), median(&latencies))
    });
    Ok(vec![
        ("op/s with / without", with.0 / without.0),
        ("op/s without", without.0),
        ("p99 ms more", with.1 - without.1),
    ])
}
