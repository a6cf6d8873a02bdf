//! `meridian defrag`: for scripts that expect etcd's command. Members return unused space to their disks by themselves.

use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use serde_json::json;

use super::failure::Failure;
use super::out::Out;
use super::status::client_for_members;

/// Defragments one endpoint after another.
#[derive(Debug, Args)]
pub(super) struct Defrag {
    /// Send the request to all members of the cluster, not only to the endpoints
    #[arg(long)]
    cluster: bool,
}

impl Defrag {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let client = if self.cluster { client_for_members(client).await? } else { client.clone() };
        for endpoint in client.endpoints() {
            client.defragment(&endpoint).await?;
            let json = json!({"endpoint": endpoint, "defragmented": true});
            out.done(&json, format!("Finished defragmenting {endpoint}"))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
