//! `meridian lease`: manages leases, the time to live of attached keys.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_domain::limits::LEASE_TTL_SECONDS_MAX;
use serde_json::{Map, Value, json};

use super::failure::Failure;
use super::out::{Out, lease_id};

#[derive(Debug, Args)]
pub(super) struct Lease {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a lease
    Grant {
        /// Time to live without renewal: seconds, or a duration such as 5m
        #[arg(value_parser = parse_ttl)]
        ttl: u64,
        /// Id of the lease (hexadecimal); default: chosen by the cluster
        #[arg(long, value_parser = parse_id, allow_hyphen_values = true)]
        id: Option<i64>,
    },
    /// Revoke a lease and delete all attached keys
    Revoke {
        /// Id of the lease (hexadecimal)
        #[arg(value_parser = parse_id)]
        id: i64,
    },
    /// Keep a lease alive until interrupted
    #[command(visible_alias = "keepalive")]
    KeepAlive {
        /// Id of the lease (hexadecimal)
        #[arg(value_parser = parse_id)]
        id: i64,
        /// Renew the lease once and exit
        #[arg(long)]
        once: bool,
    },
    /// Show the remaining time of a lease
    Timetolive {
        /// Id of the lease (hexadecimal)
        #[arg(value_parser = parse_id)]
        id: i64,
        /// Show the attached keys
        #[arg(long)]
        keys: bool,
    },
    /// List leases
    List,
}

pub(super) fn parse_ttl(text: &str) -> Result<u64, String> {
    let seconds = crate::terminal::time::parse_seconds(text)?;
    if seconds > LEASE_TTL_SECONDS_MAX as u64 {
        return Err(format!("the maximum is {LEASE_TTL_SECONDS_MAX} seconds"));
    }
    Ok(seconds)
}

/// Parses a lease id: the bits of a signed number, in hexadecimal.
pub(super) fn parse_id(text: &str) -> Result<i64, String> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    u64::from_str_radix(digits, 16)
        .map(u64::cast_signed)
        .map_err(|_| format!("{text:?} is not a lease id; ids are hexadecimal"))
}

impl Lease {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Grant { ttl, id } => {
                let grant = client.grant(Duration::from_secs(*ttl));
                let lease = id.iter().fold(grant, |grant, id| grant.id(*id)).await?;
                let (id, ttl) = (lease_id(lease.id()), lease.ttl().as_secs());
                let text = format!("lease {id} granted with TTL({ttl}s)");
                out.done(&json!({"id": id, "ttl": ttl}), text)?;
            }
            Verb::Revoke { id } => {
                let revision = client.lease(*id).revoke().await?;
                let id = lease_id(*id);
                out.done(&json!({"id": id, "revision": revision}), format!("lease {id} revoked"))?;
            }
            Verb::KeepAlive { id, once } => keep_alive(client, out, *id, *once).await?,
            Verb::Timetolive { id, keys } => time_to_live(client, out, *id, *keys).await?,
            Verb::List => {
                let leases: Vec<_> = client.leases().await?.into_iter().map(lease_id).collect();
                out.show(&json!({"leases": leases}), |out| {
                    if out.is_simple() {
                        out.line(format!("found {} leases", leases.len()))?;
                        leases.iter().try_for_each(|id| out.line(id))?;
                        return Ok(());
                    }
                    let rows = leases.into_iter().map(|id| vec![id]).collect();
                    Ok(out.table(&["LEASE"], rows)?)
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn keep_alive(client: &Client, out: &mut Out, id: i64, once: bool) -> Result<(), Failure> {
    let lease = client.lease(id);
    out.end_with_reader();
    loop {
        let ttl = lease.renew().await.map_err(|error| {
            if *error.kind() == meridian_client::Kind::Lost {
                return Failure::not_found(format!(
                    "lease {} expired or was revoked",
                    lease_id(id)
                ));
            }
            error.into()
        })?;
        let text = format!("lease {} kept alive with TTL({}s)", lease_id(id), ttl.as_secs());
        let json = json!({"id": lease_id(id), "ttl": ttl.as_secs()});
        out.done(&json, text)?;
        if once {
            return Ok(());
        }
        tokio::time::sleep(ttl / 3).await;
    }
}

async fn time_to_live(
    client: &Client,
    out: &mut Out,
    id: i64,
    with_keys: bool,
) -> Result<(), Failure> {
    let status = client.lease(id).status(with_keys).await?;
    let id = lease_id(id);
    let Some(remaining) = status.remaining else {
        return Err(Failure::not_found(format!("lease {id} does not exist"))
            .hint("see `meridian lease list`"));
    };
    let (remaining, granted) = (remaining.as_secs(), status.granted.as_secs());
    let keys = status.keys.iter().map(|key| {
        let mut object = Map::new();
        out.insert_bytes(&mut object, "key", key);
        Value::Object(object)
    });
    let keys: Vec<_> = keys.collect();
    let json = json!({
        "id": id, "remaining_ttl": remaining, "granted_ttl": granted, "keys": keys,
    });
    out.show(&json, |out| {
        let mut text = format!("lease {id} granted with TTL({granted}s), remaining({remaining}s)");
        if with_keys {
            let keys: Vec<_> = status.keys.iter().map(|key| out.cell(key)).collect();
            text.push_str(&format!(", attached keys([{}])", keys.join(" ")));
        }
        Ok(out.line(text)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_ids_are_parsed_as_they_are_printed() {
        for id in [1, 0x7fff_ffff_ffff_ffff, -1, -2] {
            assert_eq!(parse_id(&lease_id(id)), Ok(id));
        }
        assert_eq!(parse_id("0x10"), Ok(16));
        assert!(parse_id("xyz").is_err());
        assert!(parse_id("").is_err());
    }
}
