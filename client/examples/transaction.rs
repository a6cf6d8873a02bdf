//! Increments a counter with a transaction, so that concurrent increments are not lost.
//!
//! Start a member with `meridian dev`, then run `cargo run -p meridian-client --example transaction`.
//! For another cluster, set `MERIDIAN_ENDPOINTS`, `MERIDIAN_CACERT` and `MERIDIAN_TOKEN_FILE`.

use meridian_client::{Client, Compare, Put};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env()?;

    for _ in 0..100 {
        let (count, revision) = match client.get("example/count").await? {
            Some(kv) => (std::str::from_utf8(&kv.value)?.parse::<u64>()?, kv.mod_revision),
            None => (0, 0),
        };
        let unchanged = Compare::mod_revision("example/count").equals(revision);
        let increment = Put::new("example/count", (count + 1).to_string());
        if client.txn().when(unchanged).then(increment).await?.succeeded {
            println!("counted {}", count + 1);
            return Ok(());
        }
    }
    Err("other clients keep changing the counter".into())
}
