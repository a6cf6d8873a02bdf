//! Prints the changes below `example/`, and continues after a restart where it has stopped.
//!
//! Start a member with `meridian dev`, then run `cargo run -p meridian-client --example resumed_watch`.
//! For another cluster, set `MERIDIAN_ENDPOINTS`, `MERIDIAN_CACERT` and `MERIDIAN_TOKEN_FILE`.

use meridian_client::{Client, Keys};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env()?;

    let mut watch = client.watch(Keys::prefix("example/")).prev_kv();
    if let Ok(saved) = std::fs::read_to_string("position") {
        watch = watch.start_revision(saved.parse::<i64>()? + 1);
    }
    let mut watch = watch.await?;
    while let Some(changes) = watch.next().await {
        let changes = changes?;
        for event in &changes.events {
            println!("{}: {:?}", event.revision(), event.key());
        }
        std::fs::write("position.new", changes.revision.to_string())?;
        std::fs::rename("position.new", "position")?;
    }
    Ok(())
}
