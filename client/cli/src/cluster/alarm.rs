//! `meridian alarm`: alarms that members have raised.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::{Alarm as ActiveAlarm, Client};
use serde_json::json;

use crate::failure::Failure;
use crate::out::{Out, member_id};

#[derive(Debug, Args)]
pub(crate) struct Alarm {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List alarms
    List,
    /// Disarm all alarms
    Disarm,
}

impl Alarm {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let alarms = client.alarms().await?;
        match self.verb {
            Verb::List => show(out, &alarms)?,
            Verb::Disarm => {
                let mut disarmed = vec![];
                for alarm in alarms {
                    disarmed.extend(client.disarm(alarm).await?);
                }
                show(out, &disarmed)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn show(out: &mut Out, alarms: &[ActiveAlarm]) -> Result<(), Failure> {
    let each = alarms.iter().map(
        |alarm| json!({"member_id": member_id(alarm.member_id), "alarm": alarm.kind.to_string()}),
    );
    out.show(&json!({"alarms": each.collect::<Vec<_>>()}), |out| {
        if out.is_table() {
            let rows =
                alarms.iter().map(|alarm| vec![member_id(alarm.member_id), alarm.kind.to_string()]);
            return Ok(out.table(&["MEMBER", "ALARM"], rows.collect())?);
        }
        for alarm in alarms {
            out.line(format!("memberID:{} alarm:{}", alarm.member_id, alarm.kind))?;
        }
        Ok(())
    })
}
