//! The driver of the crate etcd-client; `drivers.py` describes its commands.

use std::env;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use etcd_client::{
    Certificate, Client, Compare, CompareOp, ConnectOptions, KvClient, PutOptions, TlsOptions, Txn,
    TxnOp, WatchOptions,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

async fn tour(client: &mut Client, key: &str) -> Result<Value> {
    let revision = client.put(key, "1", None).await?.header().ok_or("no header")?.revision();
    let found = client.get(key, None).await?;
    let read = found.kvs().first().ok_or("no key")?.value_str()?;

    let after_put = WatchOptions::new().with_start_revision(revision + 1);
    let mut events = client.watch(key, Some(after_put)).await?;
    let is_first = Compare::value(key, CompareOp::Equal, "1");
    let swap = Txn::new().when([is_first]).and_then([TxnOp::put(key, "2", None)]);
    let swapped =
        [client.txn(swap.clone()).await?.succeeded(), client.txn(swap).await?.succeeded()];
    let watched = loop {
        let response = events.message().await?.ok_or("the watch has ended")?;
        if let Some(kv) = response.events().first().and_then(|event| event.kv()) {
            break kv.value_str()?.to_owned();
        }
    };

    let (lease, leased_key) = (client.lease_grant(60, None).await?.id(), format!("{key}/leased"));
    client.put(&*leased_key, "1", Some(PutOptions::new().with_lease(lease))).await?;
    let (mut keeper, mut renewals) = client.lease_keep_alive(lease).await?;
    keeper.keep_alive().await?;
    let renewed = renewals.message().await?.ok_or("no renewal")?.ttl();
    let before = client.get(&*leased_key, None).await?.count() == 1;
    client.lease_revoke(lease).await?;
    let leased = [before, client.get(&*leased_key, None).await?.count() == 1];

    Ok(json!({
        "read": read,
        "swapped": swapped,
        "watched": watched,
        "renewed": renewed,
        "leased": leased,
    }))
}

/// What the tasks of one command `load` share.
#[derive(Default)]
struct Load {
    key: String,
    /// None for a get.
    value: Option<String>,
    succeeded: AtomicU64,
    failed: AtomicU64,
    failure: OnceLock<String>,
}

impl Load {
    async fn once(&self, kv: &mut KvClient) {
        let result = match &self.value {
            Some(value) => kv.put(&*self.key, &**value, None).await.map(drop),
            None => kv.get(&*self.key, None).await.map(drop),
        };
        let counter = if result.is_ok() { &self.succeeded } else { &self.failed };
        counter.fetch_add(1, Ordering::Relaxed);
        if let Err(error) = result {
            self.failure.get_or_init(|| error.to_string());
        }
    }
}

async fn load(client: &Client, command: &Value) -> Result<Value> {
    let field = |name: &str| command["calls"][0][name].as_str().map(String::from);
    let key = field("key").ok_or("no key")?;
    let load = Arc::new(Load { key, value: field("value"), ..Load::default() });
    let number = |name: &str| command[name].as_f64().unwrap_or_default();
    let (seconds, rate) = (number("seconds"), number("rate"));
    let (mut tasks, began) = (JoinSet::new(), Instant::now());

    // A burst has no time, so each of its loops makes one call.
    for _ in 0..(number("total") + number("at_once")) as u64 {
        let (load, mut kv) = (load.clone(), client.kv_client());
        tasks.spawn(async move {
            load.once(&mut kv).await;
            while began.elapsed().as_secs_f64() < seconds {
                load.once(&mut kv).await;
            }
        });
    }

    let mut planned = vec![];
    for place in 0..(rate * seconds).round() as u32 {
        let due = began + Duration::from_secs_f64(f64::from(place) / rate);
        tokio::time::sleep_until(due).await;
        let (load, mut kv) = (load.clone(), client.kv_client());
        planned.push(tokio::spawn(async move {
            load.once(&mut kv).await;
            due.elapsed().as_secs_f64()
        }));
    }

    let mut delays = vec![];
    for task in planned {
        delays.push(task.await?);
    }
    tasks.join_all().await;
    Ok(json!({
        "succeeded": load.succeeded.load(Ordering::Relaxed),
        "failed": load.failed.load(Ordering::Relaxed),
        "failure": load.failure.get(),
        "seconds": began.elapsed().as_secs_f64(),
        "delays": delays,
    }))
}

#[tokio::main]
async fn main() -> Result<()> {
    let ca = Certificate::from_pem(std::fs::read(env::var("DRIVER_CA")?)?);
    let options = ConnectOptions::new()
        .with_tls(TlsOptions::new().ca_certificate(ca))
        .with_user(env::var("DRIVER_USER")?, env::var("DRIVER_PASSWORD")?)
        .with_timeout(Duration::from_secs(10));
    let endpoints = env::var("DRIVER_ENDPOINTS")?;
    let mut client =
        Client::connect(endpoints.split(',').collect::<Vec<_>>(), Some(options)).await?;

    // This thread runs no other task, so it may block.
    for line in std::io::stdin().lines() {
        let command: Value = serde_json::from_str(&line?)?;
        let mut answer = match command["key"].as_str() {
            Some(key) => tour(&mut client, key).await?,
            None => load(&client, &command).await?,
        };
        answer["n"] = command["n"].clone();
        println!("{answer}");
    }
    Ok(())
}
