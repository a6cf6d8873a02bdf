//! Acquires a lock, writes while holding it, and releases it.
//!
//! Start a member with `meridian dev`, then run `cargo run -p meridian-client --example lock` in two terminals: the
//! second one waits for the first.
//! For another cluster, set `MERIDIAN_ENDPOINTS`, `MERIDIAN_CACERT` and `MERIDIAN_TOKEN_FILE`.

use std::time::Duration;

use meridian_client::{Client, Put, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::from_env()?;

    println!("waiting for the lock");
    let lock = client.lock("example/lock").ttl(Duration::from_secs(5)).acquire().await?;
    println!("acquired the lock; the fencing token is {}", lock.token());

    // The work stops if the lock is lost, and the write is rejected in this case.
    let work = tokio::time::sleep(Duration::from_secs(2));
    tokio::select! {
        () = work => {
            let guarded = Put::new("example/last-holder", lock.token().to_string());
            let result = client.txn().when(lock.held()).then(guarded).await?;
            println!("the lock was still held at the write: {}", result.succeeded);
        }
        error = lock.lost() => println!("lost the lock: {error}"),
    }
    lock.unlock().await
}
