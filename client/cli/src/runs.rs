//! `meridian runbook` and `meridian chaos`: prepared steps that the leader executes.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::incident::api;
use meridian_client::{Client, GuardOptions};
use meridian_domain::level;
use serde_json::{Value, json};

use crate::config::time;
use crate::connection::older_members;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::person;

#[derive(Debug, Args)]
pub(super) struct Runbook {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Args)]
pub(super) struct Chaos {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List the procedures or experiments of a document
    List {
        #[command(flatten)]
        source: Source,
    },
    /// Start one
    Start {
        #[command(flatten)]
        source: Source,
        /// The procedure or experiment
        name: String,
        /// The incident to which it belongs
        #[arg(long, value_name = "NUMBER", default_value_t = 0)]
        incident: u32,
        /// Let the changes of a runbook bypass approvals, freezes and error budgets; is recorded
        #[arg(long, requires = "reason")]
        break_glass: bool,
        /// The reason for --break-glass
        #[arg(long, short = 'm', value_name = "TEXT", requires = "break_glass")]
        reason: Option<String>,
    },
    /// List runs
    Runs {
        /// Also those that have ended
        #[arg(long)]
        all: bool,
    },
    /// Show a run with its steps
    Show {
        /// The number of the run
        run: u32,
    },
    /// Approve a step; not possible for the person who started the run
    Approve {
        #[command(flatten)]
        step: StepName,
    },
    /// Say that the active step is done
    Done {
        #[command(flatten)]
        step: StepName,
    },
    /// Say that the active step has failed
    Failed {
        #[command(flatten)]
        step: StepName,
    },
    /// Stop a run: its remaining steps are skipped, and faults are ended
    Stop {
        /// The number of the run
        run: u32,
        /// The reason
        #[arg(long, default_value = "")]
        reason: String,
    },
}

#[derive(Debug, Args)]
struct Source {
    /// The document
    #[arg(value_name = "APPLICATION/DOCUMENT")]
    document: String,
    /// The environment for which the document is read, and in which its changes are made
    #[arg(long, short, value_name = "NAME", default_value = "")]
    env: String,
}

#[derive(Debug, Args)]
struct StepName {
    /// The number of the run
    run: u32,
    /// The name of the step
    step: String,
    /// A note
    #[arg(long, default_value = "")]
    note: String,
}

impl Runbook {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        self.verb.run("runbook", client, out).await
    }
}

impl Chaos {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        self.verb.run("chaos", client, out).await
    }
}

impl Verb {
    async fn run(&self, kind: &str, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match self {
            Self::List { source } => {
                let request = api::ListProceduresRequest {
                    kind: kind.into(),
                    document: source.document.clone(),
                    environment: source.env.clone(),
                };
                procedures(out, &client.procedures(request).await?)?;
            }
            Self::Start { source, name, incident, break_glass, reason } => {
                if *break_glass {
                    older_members::require::<{ level::EMERGENCY_RUNS }>(client, "--break-glass")
                        .await?;
                }
                let mut guard = GuardOptions::default();
                guard.break_glass = *break_glass;
                guard.reason = reason.clone().unwrap_or_default();

                let request = api::StartRunRequest {
                    kind: kind.into(),
                    document: source.document.clone(),
                    environment: source.env.clone(),
                    name: name.clone(),
                    incident: *incident,
                };
                let started = client.with_guard(guard).run_start(request).await?;
                print_problems(&started.problems);
                show(out, &started.run.unwrap_or_default())?;
            }
            Self::Runs { all } => {
                let (kind, all) = (kind.into(), *all);
                let found = client.run_list(api::ListRunsRequest { kind, all }).await?;
                list(out, &found.runs)?;
            }
            Self::Show { run } => {
                let request = api::GetRunRequest { number: *run };
                let run = client.run_get(request).await?.run.unwrap_or_default();
                show(out, &run)?;
                if run.state == "running"
                    && let Ok(halts) = client.halts(api::GetHaltsRequest {}).await
                    && (halts.cluster.is_some() || halts.tenant.is_some())
                {
                    note!("meridian: automation is halted; steps wait for `meridian resume`");
                }
            }
            Self::Approve { step } => step.confirm("approve", client, out).await?,
            Self::Done { step } => step.confirm("done", client, out).await?,
            Self::Failed { step } => step.confirm("failed", client, out).await?,
            Self::Stop { run, reason } => {
                let request = api::StopRunRequest { number: *run, reason: reason.clone() };
                let revision = client.run_stop(request).await?.revision;
                print_success(out, revision, &format!("run {run} stops"))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl StepName {
    async fn confirm(&self, what: &str, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let request = api::ConfirmStepRequest {
            number: self.run,
            step: self.step.clone(),
            confirmation: what.into(),
            note: self.note.clone(),
        };
        let revision = client.run_confirm(request).await?.revision;
        let text = format!("step {} of run {}: {what}", self.step, self.run);
        print_success(out, revision, &text)
    }
}

fn print_success(out: &mut Out, revision: i64, text: &str) -> Result<(), Failure> {
    out.done(&json!({"revision": revision}), text)
}

fn step_json(step: &api::RunStep) -> Value {
    json!({
        "id": step.id,
        "description": step.description,
        "kind": step.kind,
        "command": step.command,
        "approvals": step.approvals,
        "approved_by": step.approved_by,
        "state": step.state,
        "confirmed_by": step.confirmed_by,
        "note": step.note,
        "change": step.change,
    })
}

/// Prints the problems of a document, such as a field without an effect. Documents of earlier versions can have some.
fn print_problems(problems: &[String]) {
    for problem in problems {
        note!("meridian: problem in {problem}");
    }
}

fn procedures(out: &mut Out, response: &api::ListProceduresResponse) -> Result<(), Failure> {
    let found = &response.procedures;
    let json = {
        let found = found.iter().map(|procedure| {
            let steps: Vec<Value> = procedure.steps.iter().map(step_json).collect();
            json!({"name": procedure.name, "description": procedure.description, "owner": procedure.owner, "steps": steps})
        });
        let found: Vec<Value> = found.collect();
        json!({"procedures": found, "problems": response.problems})
    };
    out.show(&json, |out| {
        print_problems(&response.problems);
        let rows = found.iter().map(|procedure| {
            vec![
                procedure.name.clone(),
                procedure.steps.len().to_string(),
                procedure.owner.clone(),
                out.cell(procedure.description.as_bytes()),
            ]
        });
        let rows = rows.collect();
        Ok(out.table(&["NAME", "STEPS", "OWNER", "DESCRIPTION"], rows)?)
    })
}

fn run_json(run: &api::Run) -> Value {
    json!({
        "number": run.number,
        "kind": run.kind,
        "document": run.document,
        "name": run.name,
        "author": run.author,
        "author_name": run.author_name,
        "incident": (run.incident > 0).then_some(run.incident),
        "state": run.state,
        "stopped": run.stopped,
        "started": time(run.started_unix_ms),
        "ended": (run.ended_unix_ms > 0).then(|| time(run.ended_unix_ms)),
        "steps": run.steps.iter().map(step_json).collect::<Vec<_>>(),
    })
}

fn list(out: &mut Out, runs: &[api::Run]) -> Result<(), Failure> {
    let json = {
        let runs: Vec<Value> = runs.iter().map(run_json).collect();
        json!({"runs": runs})
    };
    out.show(&json, |out| {
        let row = |run: &api::Run| {
            vec![
                run.number.to_string(),
                run.name.clone(),
                run.document.clone(),
                run.state.clone(),
                person::shown(&run.author_name, &run.author),
                time(run.started_unix_ms),
            ]
        };
        let rows = runs.iter().map(row).collect();
        let header = ["RUN", "NAME", "DOCUMENT", "STATE", "AUTHOR", "STARTED"];
        Ok(out.table(&header, rows)?)
    })
}

fn show(out: &mut Out, run: &api::Run) -> Result<(), Failure> {
    out.show(&run_json(run), |out| {
        let stopped = match run.stopped.as_str() {
            "" => String::new(),
            why => format!(" ({})", out.cell(why.as_bytes())),
        };
        out.line(format!("run {}, {} {}: {}{stopped}", run.number, run.kind, run.name, run.state))?;
        let rows = run.steps.iter().map(|step| {
            let missing = step.approvals as usize > step.approved_by.len();
            let next = match step.state.as_str() {
                "waiting" if missing => "needs approval".to_owned(),
                "active" if step.kind == "person" => out.cell(step.command.as_bytes()),
                _ => out.cell(step.note.as_bytes()),
            };
            vec![
                step.id.clone(),
                step.kind.clone(),
                step.state.clone(),
                out.cell(step.description.as_bytes()),
                next,
            ]
        });
        let rows = rows.collect();
        Ok(out.table(&["STEP", "BY", "STATE", "DESCRIPTION", "NOTE"], rows)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn a_run_says_what_a_person_has_to_do() {
        let step = |id: &str, state: &str| api::RunStep {
            id: id.into(),
            kind: "person".into(),
            command: "systemctl restart ledger".into(),
            state: state.into(),
            ..api::RunStep::default()
        };
        let approved = api::RunStep { approvals: 1, ..step("verify", "waiting") };
        let run = api::Run {
            number: 3,
            kind: "runbook".into(),
            name: "restart".into(),
            state: "running".into(),
            steps: vec![step("restart", "active"), approved],
            ..api::Run::default()
        };
        let text = printed(OutputFormat::Table, |out| show(out, &run));
        assert!(text.starts_with("run 3, runbook restart: running\n"), "{text}");
        assert!(text.contains("systemctl restart ledger") && text.contains("needs approval"));
        let json = printed(OutputFormat::Json, |out| show(out, &run));
        assert!(json.contains(r#""incident":null"#), "{json}");
    }
}
