//! The catalogue, and what people record about controls.

use clap::Args;
use meridian_client::Client;
use meridian_client::compliance::api;
use serde_json::{Value, json};

use super::Place;
use crate::config::time;
use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct Attest {
    #[command(flatten)]
    place: Place,
    /// The item that the result names, such as a change
    #[arg(long, default_value = "", hide_default_value = true)]
    item: String,
    /// The responsible person
    #[arg(long)]
    owner: String,
    /// What is confirmed, and where the evidence is
    #[arg(long)]
    statement: String,
    /// First day on which it does not count any more, such as 2027-06-30; the default is as late as possible
    #[arg(long, value_name = "DATE", default_value = "", hide_default_value = true)]
    expires: String,
}

#[derive(Debug, Args)]
pub(super) struct Except {
    #[command(flatten)]
    place: Place,
    /// The responsible person
    #[arg(long)]
    owner: String,
    /// Why the failure is accepted
    #[arg(long)]
    reason: String,
    /// First day on which the control counts as failed again, such as 2027-03-31
    #[arg(long, value_name = "DATE")]
    expires: String,
}

#[derive(Debug, Args)]
pub(super) struct Withdraw {
    #[command(flatten)]
    place: Place,
    /// The item of the attestation
    #[arg(long, default_value = "", hide_default_value = true)]
    item: String,
    /// Remove the exception, and not the attestation
    #[arg(long, conflicts_with = "item")]
    exception: bool,
}

#[derive(Debug, Args)]
pub(super) struct Scope {
    /// The environment; without it, the tags of the tenant
    #[arg(long = "env", value_name = "ENVIRONMENT", default_value = "", hide_default_value = true)]
    environment: String,
    /// Tag to set; can be repeated
    #[arg(long, value_name = "TAG")]
    add: Vec<String>,
    /// Tag to remove; can be repeated
    #[arg(long, value_name = "TAG")]
    remove: Vec<String>,
}

/// Prints what a command has done.
fn done(out: &mut Out, answer: &Value, text: String) -> Result<(), Failure> {
    out.done(answer, text)
}

pub(super) fn place(control: &str, environment: &str) -> String {
    match environment {
        "" => control.to_owned(),
        environment => format!("{control} in {environment}"),
    }
}

impl Attest {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let Place { control, environment } = &self.place;
        let request = api::AttestControlRequest {
            control: control.clone(),
            environment: environment.clone(),
            item: self.item.clone(),
            owner: self.owner.clone(),
            statement: self.statement.clone(),
            expires: self.expires.clone(),
        };
        let expires = client.compliance_attest(request).await?.expires;
        let text = format!("recorded for {} until {expires}", place(control, environment));
        done(out, &json!({"control": control, "expires": expires}), text)
    }
}

impl Except {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let Place { control, environment } = &self.place;
        let expires = self.expires.clone();
        let request = api::ExceptControlRequest {
            control: control.clone(),
            environment: environment.clone(),
            owner: self.owner.clone(),
            reason: self.reason.clone(),
            expires: expires.clone(),
        };
        client.compliance_except(request).await?;
        let text = format!("{} counts as accepted until {expires}", place(control, environment));
        done(out, &json!({"control": control, "expires": expires}), text)
    }
}

impl Withdraw {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let Place { control, environment } = &self.place;
        let request = api::WithdrawControlRecordRequest {
            control: control.clone(),
            environment: environment.clone(),
            item: self.item.clone(),
            exception: self.exception,
        };
        client.compliance_withdraw(request).await?;
        let what = if self.exception { "exception" } else { "attestation" };
        let text = format!("removed the {what} for {}", place(control, environment));
        done(out, &json!({"control": control}), text)
    }
}

pub(super) async fn protect(
    client: &Client,
    out: &mut Out,
    control: &str,
    off: bool,
) -> Result<(), Failure> {
    let request = api::ProtectControlRequest { control: control.into(), off };
    client.compliance_protect(request).await?;
    let text = if off {
        format!("{control} does not reject changes any more")
    } else {
        format!("changes that would break {control} are rejected from now on")
    };
    done(out, &json!({"control": control, "protected": !off}), text)
}

impl Scope {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if self.add.is_empty() && self.remove.is_empty() {
            return show_scopes(client, out, &self.environment).await;
        }
        let request = api::SetScopeTagsRequest {
            environment: self.environment.clone(),
            add: self.add.clone(),
            remove: self.remove.clone(),
        };
        let tags = client.compliance_set_scope(request).await?.tags;
        let what = match self.environment.as_str() {
            "" => "the tenant".to_owned(),
            name => format!("the environment {name}"),
        };
        let shown = if tags.is_empty() { "no scope tags".into() } else { tags.join(", ") };
        done(
            out,
            &json!({"environment": self.environment, "tags": tags}),
            format!("{what} has {shown}"),
        )
    }
}

async fn show_scopes(client: &Client, out: &mut Out, environment: &str) -> Result<(), Failure> {
    let found = client.compliance_scope(api::GetScopeTagsRequest {}).await?.scopes;
    let is_shown =
        |scope: &&api::ScopeTags| environment.is_empty() || scope.environment == environment;
    let found: Vec<&api::ScopeTags> = found.iter().filter(is_shown).collect();
    let each =
        found.iter().map(|scope| json!({"environment": scope.environment, "tags": scope.tags}));
    let json = json!({"scopes": each.collect::<Vec<_>>()});
    out.show(&json, |out| {
        let row = |scope: &&api::ScopeTags| {
            let name = if scope.environment.is_empty() { "(tenant)" } else { &scope.environment };
            vec![name.to_owned(), scope.tags.join(", ")]
        };
        out.table(&["ENVIRONMENT", "SCOPE TAGS"], found.iter().map(row).collect())?;
        if found.is_empty() {
            note!("set them with `meridian compliance scope --env NAME --add TAG`; see `--help` for all tags");
        }
        Ok(())
    })
}

pub(super) fn attestation_json(one: &api::ControlAttestation) -> Value {
    json!({
        "control": one.control,
        "environment": one.environment,
        "item": one.item,
        "owner": one.owner,
        "statement": one.statement,
        "expires": one.expires,
        "author": one.author,
        "author_name": one.author_name,
        "recorded": time(one.recorded_unix_ms),
    })
}

pub(super) fn exception_json(one: &api::ControlException) -> Value {
    json!({
        "control": one.control,
        "environment": one.environment,
        "owner": one.owner,
        "reason": one.reason,
        "expires": one.expires,
        "author": one.author,
        "author_name": one.author_name,
        "recorded": time(one.recorded_unix_ms),
    })
}

pub(super) fn control_json(control: &api::Control) -> Value {
    json!({
        "id": control.id,
        "title": control.title,
        "requirements": control.requirements,
        "tags": control.tags,
        "level": control.level,
        "kind": control.kind,
        "remediation": control.remediation,
        "protectable": control.protectable,
        "protected": control.protected,
    })
}

pub(super) async fn list(client: &Client, out: &mut Out, standard: &str) -> Result<(), Failure> {
    let request = api::ListControlsRequest { standard: standard.into() };
    let found = client.compliance_controls(request).await?;
    let controls: Vec<Value> = found.controls.iter().map(control_json).collect();
    let attestations: Vec<Value> = found.attestations.iter().map(attestation_json).collect();
    let exceptions: Vec<Value> = found.exceptions.iter().map(exception_json).collect();
    let json = json!({
        "controls": controls,
        "attestations": attestations,
        "exceptions": exceptions,
    });
    out.show(&json, |out| {
        let row = |control: &api::Control| {
            let records = found.attestations.iter().filter(|one| one.control == control.id).count();
            let exceptions =
                found.exceptions.iter().filter(|one| one.control == control.id).count();
            let mut notes = vec![];
            notes.extend(control.protected.then(|| "protection".to_owned()));
            notes.extend((records > 0).then(|| format!("{records} confirmed")));
            notes.extend((exceptions > 0).then(|| format!("{exceptions} accepted")));
            vec![
                control.id.clone(),
                control.title.clone(),
                control.tags.join(", "),
                control.requirements.join(", "),
                notes.join(", "),
            ]
        };
        let rows = found.controls.iter().map(row).collect();
        Ok(out.table(&["CONTROL", "CHECKS THAT", "SCOPE TAGS", "REQUIREMENTS", "RECORDS"], rows)?)
    })
}
