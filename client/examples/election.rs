//! Campaigns in an election and prints the current leader.
//!
//! Start a member with `meridian dev`, then run `cargo run -p meridian-client --example election -- NAME` in several
//! terminals, and stop the leader.
//! For another cluster, set `MERIDIAN_ENDPOINTS`, `MERIDIAN_CACERT` and `MERIDIAN_TOKEN_FILE`.

use std::time::Duration;

use meridian_client::{Client, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let name = std::env::args().nth(1).unwrap_or("anonymous".into());
    let client = Client::from_env()?;
    let election = client.election("example/election").ttl(Duration::from_secs(5));

    let mut observe = election.observe();
    tokio::spawn(async move {
        while let Ok(leader) = observe.next().await {
            println!("{:?} leads since revision {}", leader.value, leader.create_revision);
        }
    });

    let leadership = election.campaign(&name).await?;
    println!("{name} is elected; the fencing token is {}", leadership.token());
    tokio::select! {
        () = tokio::time::sleep(Duration::from_secs(10)) => leadership.resign().await,
        error = leadership.lost() => Err(error),
    }
}
