//! `meridian hashkv`: compares the keys of members by a hash.

use std::process::ExitCode;

use clap::Args;
use meridian_client::{Client, HashKv as Hash, Keys};
use serde_json::json;

use crate::cluster::status::client_for_members;
use crate::failure::Failure;
use crate::out::Out;

/// Hashes the keys of each endpoint at one revision. Fails if the hashes differ.
#[derive(Debug, Args)]
pub(crate) struct HashKv {
    /// The revision to hash; 0 is the current one
    #[arg(long, default_value_t = 0, value_name = "REVISION")]
    rev: i64,
    /// Compare all members of the cluster, not only the endpoints
    #[arg(long)]
    cluster: bool,
}

impl HashKv {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let client = if self.cluster { client_for_members(client).await? } else { client.clone() };
        let endpoints = client.endpoints();
        // Hashes are only comparable at the same revision.
        let revision = match self.rev {
            0 if endpoints.len() > 1 => client.range(Keys::one("\0")).await?.revision,
            selected => selected,
        };
        let mut hashes: Vec<(String, Hash)> = vec![];
        for endpoint in endpoints {
            // A linearizable read makes a member that lags catch up first.
            let member_client = client.with_endpoints([&endpoint])?;
            member_client.range(Keys::one("\0")).await?;
            let hash = client.hash_kv(&endpoint, revision).await?;
            hashes.push((endpoint, hash));
        }
        show(out, revision, &hashes)?;
        let first = hashes.first().map(|(_, hash)| (hash.hash, hash.compact_revision));
        let same = |hash: &Hash| Some((hash.hash, hash.compact_revision)) == first;
        if hashes.iter().all(|(_, hash)| same(hash)) {
            return Ok(ExitCode::SUCCESS);
        }
        Err(Failure::general("the hashes differ").hint(
            "repeat the command, because a compaction or a change of access rules during the comparison also \
             changes the hash; if the hashes keep differing, a member is damaged: see `meridian status --cluster`",
        ))
    }
}

fn show(out: &mut Out, revision: i64, hashes: &[(String, Hash)]) -> Result<(), Failure> {
    let endpoints: Vec<_> = hashes
        .iter()
        .map(|(endpoint, hash)| {
            json!({
                "endpoint": endpoint,
                "hash": hash.hash,
                "hash_revision": hash.hash_revision,
                "compact_revision": hash.compact_revision,
            })
        })
        .collect();
    let json = json!({"revision": revision, "endpoints": endpoints});
    let lines = hashes.iter().map(|(endpoint, hash)| format!("{endpoint}, {}", hash.hash));
    let rows = hashes
        .iter()
        .map(|(endpoint, hash)| {
            let numbers = [hash.hash.to_string(), hash.hash_revision.to_string()];
            let compacted = hash.compact_revision.to_string();
            [vec![endpoint.clone()], numbers.to_vec(), vec![compacted]].concat()
        })
        .collect();
    out.list(&json, lines, &["ENDPOINT", "HASH", "REVISION", "COMPACTED"], rows)
}
