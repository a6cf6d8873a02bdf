//! Closed-loop load: each client waits for its response before it sends the next request.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use rand::Rng;

use crate::error::BenchError;
use crate::process;

/// The length of keys, in bytes.
pub const KEY_BYTES: usize = 64;
/// The length of values, in bytes.
pub const VALUE_BYTES: usize = 256;

/// The number of operations of all loads of this process.
static OPERATIONS: AtomicU64 = AtomicU64::new(0);

/// Counts an operation for the columns of [`crate::cluster::usage`]. The loops of this module do so themselves.
pub fn count() {
    OPERATIONS.fetch_add(1, Ordering::Relaxed);
}

/// The number of operations that were counted.
pub fn operations() -> u64 {
    OPERATIONS.load(Ordering::Relaxed)
}

/// The results of a load.
pub struct Measurement {
    /// Operations per second.
    pub per_second: f64,
    /// The total number of operations.
    pub operations: u64,
    /// The latencies, in microseconds.
    pub latency_us: Histogram<u64>,
    /// CPU time of this process, in microseconds.
    pub cpu_us: u64,
}

/// Creates a histogram for microseconds up to one minute, with three significant digits.
pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_max(60_000_000, 3).unwrap_or_else(|_| {
        Histogram::new(3).unwrap_or_else(|_| unreachable!("three digits are always allowed"))
    })
}

/// Runs `clients` loops of `operation(client, n)` for `warmup` and then for `seconds`, and measures only the second
/// part. Calls `at_start` when the measurement begins.
pub async fn run<F, Fut>(
    clients: usize,
    warmup: Duration,
    seconds: Duration,
    at_start: impl FnOnce(),
    operation: F,
) -> Result<Measurement, BenchError>
where
    F: Fn(usize, u64) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<(), BenchError>> + Send,
{
    let operation = Arc::new(operation);
    let measuring = Arc::new(AtomicBool::new(false));
    let stop = Arc::new(AtomicBool::new(false));
    let mut tasks = tokio::task::JoinSet::new();
    for client in 0..clients {
        let (operation, measuring, stop) = (operation.clone(), measuring.clone(), stop.clone());
        tasks.spawn(async move {
            let mut latencies = histogram();
            let mut n = 0;
            while !stop.load(Ordering::Relaxed) {
                let counted = measuring.load(Ordering::Relaxed);
                let begun = Instant::now();
                operation(client, n).await?;
                count();
                if counted {
                    latencies.saturating_record(begun.elapsed().as_micros() as u64);
                }
                n += 1;
            }
            Ok::<_, BenchError>(latencies)
        });
    }
    tokio::time::sleep(warmup).await;
    at_start();
    let cpu_before = process::cpu_us(std::process::id())?;
    measuring.store(true, Ordering::Relaxed);
    let begun = Instant::now();
    tokio::time::sleep(seconds).await;
    stop.store(true, Ordering::Relaxed);
    let elapsed = begun.elapsed();
    let cpu_us = process::cpu_us(std::process::id())?.saturating_sub(cpu_before);
    let mut latency_us = histogram();
    while let Some(done) = tasks.join_next().await {
        let latencies = done.map_err(|e| BenchError::new(e.to_string()))??;
        latency_us.add(latencies).map_err(|e| BenchError::new(e.to_string()))?;
    }
    let operations = latency_us.len();
    Ok(Measurement {
        per_second: operations as f64 / elapsed.as_secs_f64(),
        operations,
        latency_us,
        cpu_us,
    })
}

/// Runs a load in a separate single-threaded runtime: its clients can then wake each other without waking threads,
/// which would cost more than the work itself.
pub async fn on_one_thread<F, T>(load: impl FnOnce() -> F + Send + 'static) -> Result<T, BenchError>
where
    F: Future<Output = Result<T, BenchError>>,
    T: Send + 'static,
{
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(load())
    };
    let result = tokio::task::spawn_blocking(run).await;
    result.map_err(|e| BenchError::new(e.to_string()))?
}

/// Runs `total` operations in `clients` loops as fast as possible, to fill a store.
pub async fn fill<F, Fut>(clients: usize, total: u64, operation: F) -> Result<(), BenchError>
where
    F: Fn(usize, u64) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<(), BenchError>> + Send,
{
    let operation = Arc::new(operation);
    let next = Arc::new(AtomicU64::new(0));
    let mut tasks = tokio::task::JoinSet::new();
    for client in 0..clients {
        let (operation, next) = (operation.clone(), next.clone());
        tasks.spawn(async move {
            loop {
                let n = next.fetch_add(1, Ordering::Relaxed);
                if n >= total {
                    return Ok::<_, BenchError>(());
                }
                operation(client, n).await?;
                count();
            }
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.map_err(|e| BenchError::new(e.to_string()))??;
    }
    Ok(())
}

/// The n-th key, with a length of [`KEY_BYTES`].
pub fn key(n: u64) -> Bytes {
    Bytes::from(format!("compare/{n:0width$}", width = KEY_BYTES - 8))
}

/// A random one of the first `count` keys.
pub fn random_key(count: u64) -> Bytes {
    key(rand::rng().next_u64() % count.max(1))
}

/// A value of [`VALUE_BYTES`] random bytes, which cannot be compressed.
pub fn value() -> Bytes {
    value_of(VALUE_BYTES)
}

/// The same with another length.
pub fn value_of(length: usize) -> Bytes {
    let mut bytes = vec![0; length];
    rand::rng().fill_bytes(&mut bytes);
    Bytes::from(bytes)
}
