//! The command `load`: many calls with one client, each in a task.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use meridian_client::{Client, Error};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::flags::Providers;
use crate::values::Values;
use crate::{failure, text};

/// What the tasks of one command share.
struct Load {
    client: Client,
    values: Values,
    providers: tokio::sync::Mutex<Providers>,
    calls: Vec<Value>,
    started: AtomicUsize,
    failed: AtomicUsize,
    first_failure: OnceLock<String>,
    /// Seconds from the planned start of each call until its end.
    delays: Mutex<Vec<f64>>,
}

impl Load {
    async fn call(&self, call: &Value) -> Result<(), String> {
        let (client, key) = (&self.client, text(call, "key"));
        let described = |error: Error| failure(&error).to_string();
        match text(call, "command") {
            "kv_get" => client.get(key).await.map(drop).map_err(described),
            "kv_put" => client.put(key, text(call, "value")).await.map(drop).map_err(described),
            "secret" => client.secret_get(text(call, "name")).await.map(drop).map_err(described),
            "open" => Box::pin(self.values.open(client, call)).await.map(drop).map_err(described),
            "flag" => {
                let answer = Box::pin(self.providers.lock().await.flag(client, call, call)).await;
                answer["error"].as_str().map_or(Ok(()), |error| Err(error.into()))
            }
            other => Err(format!("`load` has no call `{other}`")),
        }
    }

    /// Makes the next call, and counts its result.
    async fn next(&self) {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        if let Err(failure) = self.call(&self.calls[number % self.calls.len()]).await {
            self.failed.fetch_add(1, Ordering::Relaxed);
            self.first_failure.get_or_init(|| failure);
        }
    }
}

/// Answers when all calls have ended.
pub async fn run(
    client: Client,
    values: Values,
    providers: &mut Providers,
    command: &Value,
) -> Value {
    let seconds = command["seconds"].as_f64().unwrap_or_default();
    let rate = command["rate"].as_f64();
    let planned = rate.map_or(0, |rate| (rate * seconds).round() as usize);
    let load = Arc::new(Load {
        client,
        values,
        providers: std::mem::take(providers).into(),
        calls: command["calls"].as_array().cloned().unwrap_or_default(),
        started: AtomicUsize::new(0),
        failed: AtomicUsize::new(0),
        first_failure: OnceLock::new(),
        delays: Mutex::new(vec![0.0; planned]),
    });
    let (mut tasks, began) = (JoinSet::new(), Instant::now());

    for _ in 0..command["total"].as_u64().unwrap_or_default() {
        let load = load.clone();
        tasks.spawn(async move { load.next().await });
    }

    for _ in 0..command["at_once"].as_u64().unwrap_or_default() {
        let load = load.clone();
        tasks.spawn(async move {
            while began.elapsed().as_secs_f64() < seconds {
                load.next().await;
            }
        });
    }

    for number in 0..planned {
        let due = began + Duration::from_secs_f64(seconds * number as f64 / planned as f64);
        tokio::time::sleep_until(due).await;
        let load = load.clone();
        tasks.spawn(async move {
            load.next().await;
            let mut delays = load.delays.lock().unwrap_or_else(PoisonError::into_inner);
            delays[number] = due.elapsed().as_secs_f64();
        });
    }

    tasks.join_all().await;
    *providers = std::mem::take(&mut *load.providers.lock().await);
    let failed = load.failed.load(Ordering::Relaxed);
    json!({
        "succeeded": load.started.load(Ordering::Relaxed) - failed,
        "failed": failed,
        "failure": load.first_failure.get(),
        "seconds": began.elapsed().as_secs_f64(),
        "delays": *load.delays.lock().unwrap_or_else(PoisonError::into_inner),
    })
}
