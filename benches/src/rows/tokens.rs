//! `tokens`: values are replaced by tokens and read again, in batches through one member.
//!
//! etcd has no tokens, so it has no figures here.

use std::time::{Duration, Instant};

use meridian_proto::api::v1;

use crate::Arguments;
use crate::access::Access;
use crate::cluster::Product;
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;
use crate::rows::encryption::encrypted_cluster;
use crate::wire::{Connection, PreparedCall};

const CLIENTS: usize = 16;
/// The maximum number of values of a request.
const BATCH: usize = 256;
const WARMUP: Duration = Duration::from_secs(2);
/// How long the first request waits for the keys of a new cluster.
const KEYS_TIMEOUT: Duration = Duration::from_secs(60);
/// The kind of the values.
const KIND: &str = "shop/card";

pub async fn run(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let (cluster, _key) = encrypted_cluster(product, arguments).await?;
    let leader = cluster.url(cluster.leader().await?)?;
    let wire = Connection::connect(&leader, &Access::default()).await?;
    let write = wire.calls("/meridian.v1.SecretService/Tokenize")?;
    let read = wire.calls("/meridian.v1.SecretService/Detokenize")?;
    let began = Instant::now();
    let tokens = loop {
        match tokenize(&write).await {
            Err(_) if began.elapsed() < KEYS_TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            tokens => break tokens?,
        }
    };
    let seconds = arguments.seconds();
    let operation = move |_: usize, _: u64| {
        let call = write.clone();
        async move { tokenize(&call).await.map(drop) }
    };
    let written = load::run(CLIENTS, WARMUP, seconds, || (), operation).await?;
    let operation = move |_: usize, _: u64| {
        let (call, tokens) = (read.clone(), tokens.clone());
        async move { detokenize(&call, tokens).await }
    };
    let resolved = load::run(CLIENTS, WARMUP, seconds, || (), operation).await?;
    Ok(vec![
        ("tokenized/s", written.per_second * BATCH as f64),
        ("detokenized/s", resolved.per_second * BATCH as f64),
    ])
}

async fn tokenize(call: &PreparedCall) -> Result<Vec<String>, BenchError> {
    let value = || format!("{:016}", rand::random::<u64>() % 10_000_000_000_000_000);
    let request = v1::TokenizeRequest {
        name: KIND.into(),
        values: (0..BATCH).map(|_| value()).collect(),
        ..v1::TokenizeRequest::default()
    };
    let answer: v1::TokenizeResponse = call.call(&request).await?;
    Ok(answer.tokens)
}

async fn detokenize(call: &PreparedCall, tokens: Vec<String>) -> Result<(), BenchError> {
    let request =
        v1::DetokenizeRequest { name: KIND.into(), tokens, ..v1::DetokenizeRequest::default() };
    let answer: v1::DetokenizeResponse = call.call(&request).await?;
    if answer.values.len() != BATCH {
        return Err(BenchError::new("a token has no value"));
    }
    Ok(())
}
