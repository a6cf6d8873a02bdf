//! `meridian defrag`: for scripts that expect etcd's command. Members return unused space to their disks by themselves.

use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use serde_json::json;

use crate::cluster::status::client_for_members;
use crate::failure::Failure;
use crate::out::Out;

/// Defragments one endpoint after another.
#[derive(Debug, Args)]
pub(crate) struct Defrag {
    /// Send the request to all members of the cluster, not only to the endpoints
    #[arg(long)]
    cluster: bool,
}

impl Defrag {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let client = if self.cluster { client_for_members(client).await? } else { client.clone() };
        for endpoint in client.endpoints() {
            client.defragment(&endpoint).await?;
            let json = json!({"endpoint": endpoint, "defragmented": true});
            out.done(&json, format!("Finished defragmenting {endpoint}"))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}
