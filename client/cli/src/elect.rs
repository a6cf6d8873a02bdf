//! `meridian elect`: leader election.

use std::ffi::{OsStr, OsString};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use meridian_client::{Client, Election, KeyValue};
use serde_json::json;

use super::failure::Failure;
use super::lock::{interrupted, leave_queue};
use super::out::Out;

/// Campaigns and leads until interrupted, or observes the leader.
#[derive(Debug, Args)]
pub(super) struct Elect {
    /// Name of the election
    name: OsString,
    /// The value to publish as leader
    #[arg(required_unless_present = "listen", allow_hyphen_values = true)]
    value: Option<OsString>,
    /// Show the leader and every change of leadership, without being a candidate
    #[arg(long, conflicts_with = "value")]
    listen: bool,
    /// Seconds until a leader that does not respond loses its leadership
    #[arg(long, default_value_t = 60, value_parser = crate::terminal::time::parse_seconds)]
    ttl: u64,
}

impl Elect {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        out.end_with_reader();
        let election = client.election(self.name.as_encoded_bytes());
        let Some(value) = &self.value else {
            let mut observe = election.observe();
            loop {
                show(out, &observe.next().await?)?;
            }
        };

        let lease = client.grant(Duration::from_secs(self.ttl)).await?;
        let outcome = Self::lead(&election.lease(lease.clone()), value, out).await;
        leave_queue(&lease).await;
        outcome
    }

    async fn lead(election: &Election, value: &OsStr, out: &mut Out) -> Result<ExitCode, Failure> {
        let leadership = tokio::select! {
            elected = election.campaign(value.as_encoded_bytes()) => elected?,
            () = interrupted() => return Ok(ExitCode::from(130)),
        };
        let leader = KeyValue {
            key: leadership.key().clone(),
            create_revision: leadership.token(),
            mod_revision: leadership.token(),
            version: 1,
            value: value.as_encoded_bytes().to_vec().into(),
            lease: 0,
        };
        show(out, &leader)?;
        tokio::select! {
            lost = leadership.lost() => return Err(lost.into()),
            () = interrupted() => {}
        }
        leadership.resign().await?;
        Ok(ExitCode::SUCCESS)
    }
}

fn show(out: &mut Out, leader: &KeyValue) -> Result<(), Failure> {
    let mut object = serde_json::Map::new();
    out.insert_bytes(&mut object, "key", &leader.key);
    out.insert_bytes(&mut object, "value", &leader.value);
    object.insert("token".into(), json!(leader.create_revision));
    let json = object.into();
    out.show(&json, |out| {
        out.bytes(&leader.key)?;
        Ok(out.bytes(&leader.value)?)
    })
}
