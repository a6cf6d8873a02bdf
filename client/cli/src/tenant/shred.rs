//! `meridian tenant shred`: one administrator requests the deletion of all data of a tenant, and another one confirms it.

use std::time::Duration;

use clap::Args;
use meridian_client::Client;
use meridian_client::subject::Shred;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::subject::show_certificate;
use crate::terminal::confirmation::confirm;
use crate::terminal::time::{duration, rfc3339};

#[derive(Debug, Args)]
pub(super) struct ShredTenant {
    /// Name of the tenant
    name: String,
    /// Time between the confirmation and the deletion; 72h by default
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME")]
    wait: Option<Duration>,
    /// Delete the data as soon as the request is confirmed
    #[arg(long, conflicts_with = "wait")]
    now: bool,
    /// Confirm the request of another administrator
    #[arg(long, conflicts_with_all = ["wait", "now"])]
    confirm: bool,
    /// Cancel the request, until the deletion begins
    #[arg(long, conflicts_with_all = ["wait", "now", "confirm"])]
    cancel: bool,
    /// Show the request
    #[arg(long, conflicts_with_all = ["wait", "now", "confirm", "cancel"])]
    status: bool,
    /// Confirm without being asked for the name; the data cannot be restored
    #[arg(long)]
    yes: bool,
}

impl ShredTenant {
    pub(super) async fn run(&self, global: &GlobalOptions, out: &mut Out) -> Result<(), Failure> {
        let (client, name) = (global.client_for_tenant(&self.name)?, &self.name);
        if self.confirm {
            return self.confirm_request(&client, out).await;
        }
        if self.cancel {
            client.tenant_shred_cancel().await?;
            let text = format!("the data of the tenant {name} will not be deleted");
            return out.done(&json!({"cancelled": name}), text);
        }
        if self.status {
            let shred = client.tenant_scheduled_shred().await?;
            return self.show(out, shred.as_ref());
        }
        let wait = if self.now { Some(Duration::ZERO) } else { self.wait };
        let shred = client.tenant_shred(name, wait).await?;
        self.show(out, Some(&shred))
    }

    async fn confirm_request(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let name = &self.name;
        let shred = client.tenant_scheduled_shred().await?;
        let shred = shred.ok_or_else(|| Failure::not_found(self.nothing()))?;
        if !self.yes {
            let (author, when) = (&shred.author, after(shred.wait));
            let what = format!("{author} has requested to delete all data of the tenant {when}");
            confirm(&what, name)?;
        }
        match client.tenant_shred_confirm(name, shred.wait).await? {
            (_, Some(certificate)) => show_certificate(out, &certificate),
            (shred, None) => self.show(out, shred.as_ref()),
        }
    }

    fn nothing(&self) -> String {
        let name = &self.name;
        format!("nobody has requested the deletion of the data of the tenant {name}")
    }

    fn show(&self, out: &mut Out, shred: Option<&Shred>) -> Result<(), Failure> {
        let name = &self.name;
        let json = {
            let shred = shred.map(to_json);
            json!({"tenant": name, "shred": shred})
        };
        out.show(&json, |out| {
            let Some(shred) = shred else {
                return Ok(out.line(self.nothing())?);
            };
            out.line(format!("tenant {name}: {}", describe(shred)))?;
            let command = format!("meridian tenant shred {name}");
            if shred.confirmed.is_none() {
                out.line(format!("another administrator confirms it with `{command} --confirm`"))?;
            }
            Ok(out.line(format!("`{command} --cancel` cancels it"))?)
        })
    }
}

fn after(wait: Duration) -> String {
    if wait.is_zero() { "at once".into() } else { format!("after {}", duration(wait)) }
}

/// A requested deletion in one sentence.
pub(super) fn describe(shred: &Shred) -> String {
    let Shred { author, wait, confirmed, .. } = shred;
    match confirmed {
        Some((by, due)) => {
            let due = rfc3339(*due);
            format!("all data will be deleted at {due}, requested by {author}, confirmed by {by}")
        }
        None => {
            let when = after(*wait);
            format!("{author} has requested to delete all data {when}; not confirmed yet")
        }
    }
}

pub(super) fn to_json(shred: &Shred) -> Value {
    let confirmed = shred.confirmed.as_ref();
    json!({
        "author": shred.author,
        "requested": rfc3339(shred.requested),
        "wait_seconds": shred.wait.as_secs(),
        "confirmed_by": confirmed.map(|(by, _)| by),
        "due": confirmed.map(|(_, due)| rfc3339(*due)),
    })
}
