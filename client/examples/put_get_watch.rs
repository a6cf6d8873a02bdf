//! Writes a key while watching it, then reads an old version.
//!
//! Start a member with `meridian dev`, then run `cargo run -p meridian-client --example put_get_watch`.
//! For another cluster, set `MERIDIAN_ENDPOINTS`, `MERIDIAN_CACERT` and `MERIDIAN_TOKEN_FILE`.

use meridian_client::{Client, Event, Keys, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let client = Client::from_env()?;

    let mut watch = client.watch(Keys::prefix("example/")).prev_kv().await?;
    println!("watching example/ from revision {}", watch.start_revision());

    client.put("example/colour", "red").await?;
    client.put("example/colour", "blue").await?;
    client.delete("example/colour").await?;

    for _ in 0..3 {
        let Some(event) = watch.next_event().await else {
            break;
        };
        match event? {
            Event::Put { kv, prev_kv } => {
                println!("{}: {:?} -> {:?}", kv.mod_revision, prev_kv.map(|kv| kv.value), kv.value);
            }
            Event::Delete { key, mod_revision, .. } => {
                println!("{mod_revision}: {key:?} was deleted");
            }
        }
    }

    let start = watch.start_revision();
    // Old versions are available until they are compacted.
    if let Some(first) = client.get("example/colour").revision(start).await? {
        println!("at revision {start} the colour was {:?}", first.value);
    }
    Ok(())
}
