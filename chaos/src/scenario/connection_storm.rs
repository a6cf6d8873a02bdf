//! Thousands of connections at once: silent ones, ones with invalid data, and ones that stop in the middle of the
//! HTTP/2 preface.

use std::time::Duration;

use rand::RngExt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::{Outcome, ScenarioContext};
use crate::cluster::ClusterError;

/// The number of simultaneous connections to all members together. Both ends need file descriptors on this machine.
const CONNECTIONS: usize = 3_000;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The connection preface of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let before = context.answered();
    let mut connected = 0;
    while context.has_time_left() {
        let mut attempts = JoinSet::new();
        for i in 0..CONNECTIONS {
            let url = context.shared.endpoints.url(i % context.cluster.len());
            let address = url.rsplit('/').next().unwrap_or_default().to_owned();
            let mut invalid_data = vec![0; 512];
            context.random.fill(&mut invalid_data[..]);
            attempts.spawn(connect(address, i, invalid_data));
        }
        let mut open = vec![];
        while let Some(stream) = attempts.join_next().await {
            open.extend(stream.ok().flatten());
        }
        connected += open.len();
        context.report(format_args!("{} connections at once", open.len()));
        tokio::time::sleep(Duration::from_millis(500)).await;
        outcome.injected += 1;
    }
    outcome.figures.push(format!("{connected} connections"));
    outcome.require(connected >= CONNECTIONS / 2, "too few connections were established");
    if context.answered() == before {
        outcome.violations.push("no ordinary client was served in the meantime".into());
    }
    Ok(outcome)
}

/// Connects, sends nothing or some data, and keeps the connection open.
async fn connect(address: String, i: usize, invalid_data: Vec<u8>) -> Option<TcpStream> {
    let connection = TcpStream::connect(address);
    let mut stream = tokio::time::timeout(CONNECT_TIMEOUT, connection).await.ok()?.ok()?;
    let (preface, _) = PREFACE.split_at(i % PREFACE.len());
    // The member may already have closed the connection, which is allowed.
    let _ = match i % 4 {
        0 => Ok(()),
        1 => stream.write_all(&invalid_data).await,
        2 => stream.write_all(preface).await,
        _ => stream.write_all(&[PREFACE, &invalid_data].concat()).await,
    };
    Some(stream)
}
