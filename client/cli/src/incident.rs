//! `meridian incident`: opening, updating and reporting incidents.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use meridian_client::Client;
use meridian_client::config::api::ListFreezesRequest;
use meridian_client::incident::api;
use meridian_runtime::clock::unix_time;
use serde_json::{Value, json};

use super::config::time;
use super::failure::Failure;
use super::out::{Out, plain};
use crate::terminal::time;

#[derive(Debug, Args)]
pub(super) struct Incidents {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Open an incident
    Open {
        /// The title
        title: String,
        /// The severity: 1 is the worst, 5 the least
        #[arg(long, short, value_parser = clap::value_parser!(u32).range(1..=5))]
        severity: u32,
        /// The affected environment
        #[arg(long, short, value_name = "NAME", default_value = "")]
        env: String,
        /// When users were first affected, for example 2026-12-21T14:00:00 or "20m ago"; default: now
        #[arg(long, value_name = "TIME", value_parser = time::parse_past)]
        started: Option<u64>,
        /// The document with the targets of the severities, which has the catalogue's schema `incident-response`
        #[arg(long, value_name = "APPLICATION/DOCUMENT", default_value = "")]
        policy: String,
        /// Freeze the configuration for four hours
        #[arg(long)]
        freeze: bool,
    },
    /// List incidents
    List {
        /// Also resolved ones
        #[arg(long)]
        all: bool,
    },
    /// Show an incident with its log
    Show {
        /// The number of the incident
        number: u32,
    },
    /// Add a note to the log
    Note {
        /// The number of the incident
        number: u32,
        /// The note
        text: String,
    },
    /// Change the status, severity, people or actions
    Update(Box<Update>),
    /// Show everything that happened from an hour before the incident until its end
    Timeline {
        /// The number of the incident
        number: u32,
        /// The revision to which the timeline belongs; default: the present one
        #[arg(long, default_value_t = 0)]
        revision: i64,
    },
    /// Write the report
    Report {
        /// The number of the incident
        number: u32,
        /// The format of the report
        #[arg(long, value_enum, default_value_t = Format::Markdown)]
        format: Format,
        /// The revision to which the report belongs; default: the present one
        #[arg(long, default_value_t = 0)]
        revision: i64,
        /// Write to this file instead of standard output
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("changes").required(true).multiple(true)
    .args(["status", "severity", "title", "roles", "actions", "finished"])))]
struct Update {
    /// The number of the incident
    number: u32,
    /// The new status
    #[arg(long, value_enum)]
    status: Option<Status>,
    /// The new severity
    #[arg(long, short, value_parser = clap::value_parser!(u32).range(1..=5))]
    severity: Option<u32>,
    /// Another policy than the one that the incident has
    #[arg(long, value_name = "APPLICATION/DOCUMENT", requires = "severity")]
    policy: Option<String>,
    /// The new title
    #[arg(long)]
    title: Option<String>,
    /// Give a role to a person, for example incident-commander=ann; without a name, to nobody
    #[arg(long = "role", value_name = "ROLE=PERSON")]
    roles: Vec<String>,
    /// Add an action: TEXT, optionally followed by @OWNER
    #[arg(long = "action", value_name = "TEXT@OWNER")]
    actions: Vec<String>,
    /// Mark an action as finished, by its position
    #[arg(long = "finish", value_name = "POSITION")]
    finished: Vec<u32>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Status {
    Open,
    Acknowledged,
    Mitigated,
    Resolved,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    Markdown,
    Html,
    Json,
}

/// The name of a value on the command line, which is that in the API.
fn name(value: &impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

impl Incidents {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Open { title, severity, env, started, policy, freeze } => {
                let request = api::OpenIncidentRequest {
                    title: title.clone(),
                    severity: *severity,
                    environment: env.clone(),
                    started_unix_ms: started.unwrap_or_default(),
                    policy: policy.clone(),
                    freeze: *freeze,
                };
                let opened = client.incident_open(request).await?;
                let incident = opened.incident.unwrap_or_default();
                let text = format!("incident {} opened", incident.number);
                out.done(&incident_json(&incident), text)?;
                if *freeze || !policy.is_empty() {
                    print_consequences(client, incident.number).await;
                }
            }
            Verb::List { all } => {
                let request = api::ListIncidentsRequest { all: *all };
                list(out, &client.incident_list(request).await?.incidents)?;
            }
            Verb::Show { number } => {
                let request = api::GetIncidentRequest { number: *number };
                show(out, &client.incident_get(request).await?)?;
            }
            Verb::Note { number, text } => {
                let request = api::UpdateIncidentRequest {
                    number: *number,
                    note: text.clone(),
                    ..api::UpdateIncidentRequest::default()
                };
                update(client, out, request).await?;
            }
            Verb::Update(changes) => {
                update(client, out, changes.request()?).await?;
                if changes.severity.is_some() || changes.status.is_some() {
                    print_consequences(client, changes.number).await;
                }
            }
            Verb::Timeline { number, revision } => {
                let request = api::IncidentTimelineRequest { number: *number, revision: *revision };
                timeline(out, &client.incident_timeline(request).await?)?;
            }
            Verb::Report { number, format, revision, file } => {
                let is_json = out.is_json();
                let format = if is_json { &Format::Json } else { format };
                let request = api::IncidentReportRequest {
                    number: *number,
                    revision: *revision,
                    format: name(format),
                };
                let report = client.incident_report(request).await?;
                match file {
                    None => out.raw(report.text.as_bytes())?,
                    Some(file) => {
                        let cannot = format!("cannot write {}", file.display());
                        let written = std::fs::write(file, &report.text);
                        written.map_err(|error| Failure::io(&cannot, &error))?;
                    }
                }
                let revision = report.revision;
                note!(
                    "meridian: the report shows revision {revision}; --revision {revision} repeats it"
                );
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Update {
    fn request(&self) -> Result<api::UpdateIncidentRequest, Failure> {
        let roles = self.roles.iter().map(|given| {
            let (role, person) = given.split_once('=').ok_or_else(|| {
                Failure::usage(format!("{given:?} is not of the form ROLE=PERSON"))
            })?;
            Ok(api::IncidentRole { role: role.into(), person: person.into() })
        });
        let actions = self.actions.iter().map(|given| {
            let (text, owner) = text_and_owner(given);
            api::IncidentAction {
                text: text.trim().into(),
                owner: owner.into(),
                ..api::IncidentAction::default()
            }
        });
        Ok(api::UpdateIncidentRequest {
            number: self.number,
            title: self.title.clone().unwrap_or_default(),
            severity: self.severity.unwrap_or_default(),
            policy: self.policy.clone().unwrap_or_default(),
            status: self.status.as_ref().map(name).unwrap_or_default(),
            roles: roles.collect::<Result<_, Failure>>()?,
            note: String::new(),
            new_actions: actions.collect(),
            finished_actions: self.finished.clone(),
        })
    }
}

/// Splits `TEXT @OWNER` or `TEXT@OWNER`. Both parts can contain e-mail addresses.
fn text_and_owner(action: &str) -> (&str, &str) {
    let action = action.trim();
    let is_name = |owner: &str| !owner.contains(char::is_whitespace);
    let attached =
        || action.rsplit_once('@').filter(|(_, owner)| is_name(owner) && !owner.contains('.'));
    action
        .rsplit_once(" @")
        .filter(|(_, owner)| is_name(owner))
        .or_else(attached)
        .unwrap_or((action, ""))
}

/// Prints the effects of the policy in the last write, and the emergency freezes that are open.
/// The write has succeeded, so parts that the caller may not read are left out.
async fn print_consequences(client: &Client, number: u32) {
    let log = client.incident_get(api::GetIncidentRequest { number }).await.unwrap_or_default().log;
    let last =
        log.chunk_by(|one, next| one.unix_ms == next.unix_ms).next_back().unwrap_or_default();
    // The first entry repeats the request.
    for entry in last.iter().filter(|entry| entry.kind == "status").skip(1) {
        note!("meridian: {}", plain(&entry.text));
    }

    let now_ms = unix_time().as_millis() as u64;
    for freeze in client.config_freezes(ListFreezesRequest {}).await.unwrap_or_default().freezes {
        let (name, window) = (freeze.name, freeze.state.unwrap_or_default());
        if name.starts_with("emergency") && now_ms < window.until_unix_ms {
            let place = match &*window.environment {
                "" => "every environment",
                environment => environment,
            };
            let (until, reason) = (time(window.until_unix_ms), plain(&window.reason));
            note!(
                "meridian: {place} is frozen until {until} ({reason}); \
                 `meridian freeze delete {name} --break-glass -m REASON` ends that"
            );
        }
    }
}

async fn update(
    client: &Client,
    out: &mut Out,
    request: api::UpdateIncidentRequest,
) -> Result<(), Failure> {
    let number = request.number;
    let revision = client.incident_update(request).await?.revision;
    out.done(&json!({"revision": revision}), format!("incident {number} updated"))
}

/// A time; none if it is zero.
fn reached(unix_ms: u64) -> Option<String> {
    (unix_ms > 0).then(|| time(unix_ms))
}

fn incident_json(incident: &api::Incident) -> Value {
    let roles = incident.roles.iter();
    let roles = roles.map(|role| json!({"role": role.role, "person": role.person}));
    let actions = incident.actions.iter().map(|action| {
        json!({"text": action.text, "owner": action.owner, "due": action.due, "done": action.done})
    });
    json!({
        "number": incident.number,
        "title": incident.title,
        "severity": incident.severity,
        "status": incident.status,
        "environment": incident.environment,
        "opened_by": incident.opened_by,
        "started": time(incident.started_unix_ms),
        "opened": time(incident.opened_unix_ms),
        "acknowledged": reached(incident.acknowledged_unix_ms),
        "mitigated": reached(incident.mitigated_unix_ms),
        "resolved": reached(incident.resolved_unix_ms),
        "postmortem": incident.postmortem,
        "roles": roles.collect::<Vec<_>>(),
        "actions": actions.collect::<Vec<_>>(),
    })
}

fn list(out: &mut Out, incidents: &[api::Incident]) -> Result<(), Failure> {
    let json = {
        let incidents: Vec<Value> = incidents.iter().map(incident_json).collect();
        json!({"incidents": incidents})
    };
    let lines: Vec<String> = incidents
        .iter()
        .map(|incident| format!("{} {}", incident.number, out.cell(incident.title.as_bytes())))
        .collect();
    let rows = incidents.iter().map(|incident| {
        vec![
            incident.number.to_string(),
            format!("SEV{}", incident.severity),
            incident.status.clone(),
            time(incident.started_unix_ms),
            incident.environment.clone(),
            out.cell(incident.title.as_bytes()),
        ]
    });
    let rows = rows.collect();
    let header = ["INCIDENT", "SEVERITY", "STATUS", "STARTED", "ENVIRONMENT", "TITLE"];
    out.list(&json, lines, &header, rows)
}

fn show(out: &mut Out, found: &api::GetIncidentResponse) -> Result<(), Failure> {
    let incident = found.incident.clone().unwrap_or_default();
    let log = found.log.iter().map(|entry| {
        json!({"at": time(entry.unix_ms), "author": entry.author, "kind": entry.kind, "text": entry.text})
    });
    let log: Value = log.collect();
    let mut value = incident_json(&incident);
    if let Some(value) = value.as_object_mut() {
        value.insert("log".into(), log);
    }
    out.show(&value, |out| {
        let title = out.cell(incident.title.as_bytes());
        let (number, severity, status) = (incident.number, incident.severity, &incident.status);
        out.line(format!("incident {number}, SEV{severity}, {status}: {title}"))?;
        for role in &incident.roles {
            let person = out.cell(role.person.as_bytes());
            out.line(format!("{}: {person}", role.role))?;
        }
        for (at, action) in incident.actions.iter().enumerate() {
            let mark = if action.done { "x" } else { " " };
            let owner = match action.owner.as_str() {
                "" => String::new(),
                owner => format!(", {}", out.cell(owner.as_bytes())),
            };
            let text = out.cell(action.text.as_bytes());
            out.line(format!("[{mark}] {}. {text}{owner}", at + 1))?;
        }
        for entry in &found.log {
            let text = out.cell(entry.text.as_bytes());
            out.line(format!("{} {}: {text}", time(entry.unix_ms), entry.author))?;
        }
        Ok(())
    })
}

fn timeline(out: &mut Out, found: &api::IncidentTimelineResponse) -> Result<(), Failure> {
    let events = found.events.iter().map(|event| {
        json!({"at": time(event.unix_ms), "source": event.source, "actor": event.actor, "text": event.text,
            "revision": event.revision, "record": event.record, "count": event.count})
    });
    let json = json!({
        "events": events.collect::<Vec<_>>(),
        "omitted": found.omitted,
        "audited": found.audited,
        "revision": found.revision,
    });
    out.show(&json, |out| {
        let rows = found.events.iter().map(|event| {
            let text = out.cell(event.text.as_bytes());
            let text = match event.count {
                0 | 1 => text,
                count => format!("{text} ({count} times)"),
            };
            let record = event.record.map(|record| record.to_string());
            vec![time(event.unix_ms), event.actor.clone(), text, record.unwrap_or_default()]
        });
        let rows = rows.collect();
        out.table(&["TIME", "WHO", "WHAT", "RECORD"], rows)?;
        if found.omitted > 0 {
            note!("later events are omitted: at least {}", found.omitted);
        }
        if !found.audited {
            note!("without the audit trail, which needs the permission `audit.read`");
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn an_incident_is_shown_with_people_actions_and_log() {
        let incident = api::Incident {
            number: 17,
            title: "Payments\nfail".into(),
            severity: 1,
            status: "mitigated".into(),
            roles: vec![api::IncidentRole { role: "scribe".into(), person: "bob".into() }],
            actions: vec![api::IncidentAction {
                text: "limit retries".into(),
                owner: "eve".into(),
                ..api::IncidentAction::default()
            }],
            ..api::Incident::default()
        };
        let entry = api::IncidentEntry {
            unix_ms: 1_700_000_000_000,
            author: "user:ann".into(),
            kind: "note".into(),
            text: "retries overload the database".into(),
        };
        let found = api::GetIncidentResponse { incident: Some(incident), log: vec![entry] };
        let text = printed(OutputFormat::Simple, |out| show(out, &found));
        assert_eq!(
            text,
            "incident 17, SEV1, mitigated: Payments\\nfail\nscribe: bob\n[ ] 1. limit retries, eve\n\
             2023-11-14T22:13:20Z user:ann: retries overload the database\n"
        );
        let json = printed(OutputFormat::Json, |out| show(out, &found));
        assert!(json.contains(r#""resolved":null"#), "{json}");
    }
}
