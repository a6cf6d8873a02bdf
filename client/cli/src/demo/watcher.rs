//! The service in the distant region of `meridian dev --global`. It knows only the member there.

use std::io::Write as _;

use meridian_client::{Client, Event, Keys, Options};
use meridian_runtime::task;

use crate::failure::Failure;

/// The tenants of `tenants.txt`.
const TENANTS: [&str; 2] = ["acme", "globex"];
/// Longer keys and values are cut.
const SHOWN_BYTES_MAX: usize = 60;

/// Starts a watch of all keys for each tenant of the demo, and prints the changes in the background.
pub(super) async fn start(region: &'static str, endpoint: &str) -> Result<(), Failure> {
    // A snapshot may have other tenants.
    let existing = Client::lazy([endpoint], Options::default())?.tenants().await?;
    for tenant in TENANTS.into_iter().filter(|name| existing.iter().any(|it| it.name == *name)) {
        let options = Options { tenant: Some(tenant.into()), ..Options::default() };
        let client = Client::lazy([endpoint], options)?;
        let mut watch = client.watch(Keys::all()).await?;

        task::spawn(async move {
            while let Some(event) = watch.next_event().await {
                let text = match event {
                    Ok(event) => format!("{} (revision {})", describe(&event), event.revision()),
                    Err(error) => format!("the watch has failed: {error}"),
                };
                // The cluster continues if nobody reads its output.
                let _ = writeln!(std::io::stdout(), "watcher in {region}: {tenant}: {text}");
            }
        });
    }
    Ok(())
}

fn describe(event: &Event) -> String {
    match event {
        Event::Put { kv, .. } => format!("{} = {}", shorten(&kv.key), shorten(&kv.value)),
        Event::Delete { key, .. } => format!("{} was deleted", shorten(key)),
    }
}

/// One line without control characters.
fn shorten(bytes: &[u8]) -> String {
    let shown = String::from_utf8_lossy(bytes.get(..SHOWN_BYTES_MAX).unwrap_or(bytes));
    let rest = if bytes.len() > SHOWN_BYTES_MAX { "..." } else { "" };
    format!("{}{rest}", shown.replace(char::is_control, " "))
}
