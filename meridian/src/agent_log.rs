//! The log of the endpoint of `meridian agent`, on standard error.

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Shows the messages about served documents. Those about live values stay hidden, because the agent reports them for each file.
pub(crate) fn start() {
    let shown = Targets::new()
        .with_target("meridian_agent", Level::INFO)
        .with_target("meridian_client::config::group", Level::WARN);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let lines = lines.with_ansi(false).with_target(false).without_time();
    // Fails only if there is a subscriber already.
    let _ = tracing_subscriber::registry().with(lines).with(shown).try_init();
}
