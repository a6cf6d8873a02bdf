//! `meridian slo`: what was promised about services, and whether it still holds.

mod figures;
mod report;
mod show;

use std::time::Duration;

use clap::Subcommand;
use meridian_client::Client;
use meridian_client::service_level::{ServiceLevel, ServiceLevels};
use serde_json::{Value, json};

use super::failure::Failure;
use super::out::Out;
use crate::terminal::time::rfc3339;

#[derive(Debug, clap::Args)]
pub(super) struct Slo {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List objectives with their state and the rest of their error budget
    List {
        /// Only objectives of this application
        application: Option<String>,
    },
    /// Show an objective with its burn rates and its days
    Show {
        /// APPLICATION/OBJECTIVE, for example checkout/availability
        objective: String,
        /// The environment
        #[arg(long, short, value_name = "NAME")]
        env: Option<String>,
    },
    /// Show what was agreed for a month, what was reached, and the resulting credit
    Report(report::Report),
    /// Show key figures with their targets: how often configuration changes and fails, and those of documents `kpi-targets`
    Kpi {
        /// Only those of this application
        application: Option<String>,
    },
}

impl Slo {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match &self.verb {
            Verb::List { application } => {
                let application = application.clone().unwrap_or_default();
                list(out, &client.service_levels(application).await?)
            }
            Verb::Show { objective, env } => {
                let name = match env {
                    Some(env) => format!("{objective}@{env}"),
                    None => objective.clone(),
                };
                show::show(out, &client.service_level(name).await?)
            }
            Verb::Report(report) => report.run(client, out).await,
            Verb::Kpi { application } => {
                let application = application.clone().unwrap_or_default();
                let (found, problems) = client.key_figures(application).await?;
                figures::show(out, &found, &problems)
            }
        }
    }
}

/// A share in percent, with as many digits as five nines need.
fn percent(share: f64) -> String {
    let text = format!("{:.4}", share * 100.0);
    format!("{} %", text.trim_end_matches('0').trim_end_matches('.'))
}

/// The rest of a budget in whole percent.
fn budget(left: f64) -> String {
    format!("{:.0} %", left * 100.0)
}

/// A duration in its largest whole unit.
fn length(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match seconds {
        _ if seconds >= 2 * 86_400 && seconds.is_multiple_of(86_400) => {
            format!("{} d", seconds / 86_400)
        }
        _ if seconds >= 3_600 && seconds.is_multiple_of(3_600) => format!("{} h", seconds / 3_600),
        _ if seconds >= 60 && seconds.is_multiple_of(60) => format!("{} min", seconds / 60),
        _ => format!("{seconds} s"),
    }
}

/// The time that was not measured, in whole minutes: `2 d 5 min`.
fn unmeasured(time: Option<Duration>) -> String {
    let Some(minutes) = time.map(|time| time.as_secs() / 60) else { return "unknown".into() };
    let parts = [(minutes / 1_440, "d"), (minutes / 60 % 24, "h"), (minutes % 60, "min")];
    let parts = parts.into_iter().filter(|(count, _)| *count > 0);
    let parts: Vec<String> = parts.map(|(count, unit)| format!("{count} {unit}")).collect();
    if parts.is_empty() { "0 min".into() } else { parts.join(" ") }
}

fn to_json(level: &ServiceLevel) -> Value {
    let counted = level.counted.map(rfc3339);
    json!({
        "name": level.name,
        "service": level.service,
        "kind": level.kind,
        "target": level.target,
        "agreed": level.agreed,
        "state": level.state,
        "reached": level.reached,
        "budget_left": level.budget_left,
        "period_seconds": level.period.as_secs(),
        "unit": level.unit,
        "good": level.good,
        "bad": level.bad,
        "action": level.action,
        "problem": level.problem,
        "counted": counted,
        "threshold_ms": level.threshold.map(|threshold| threshold.as_millis() as u64),
        "unmeasured_seconds": level.unmeasured.map(|time| time.as_secs()),
    })
}

fn list(out: &mut Out, found: &ServiceLevels) -> Result<(), Failure> {
    let levels: Vec<Value> = found.levels.iter().map(to_json).collect();
    let json = json!({"service_levels": levels, "problems": found.problems});
    let lines = found.levels.iter().map(|level| format!("{}, {}", level.name, level.state));
    out.show_table(&json, lines, |out| {
        let rows = found.levels.iter().map(|level| {
            vec![
                level.name.clone(),
                level.state.clone(),
                percent(level.target),
                level.reached.map(percent).unwrap_or_default(),
                level.budget_left.map(budget).unwrap_or_default(),
                length(level.period),
                unmeasured(level.unmeasured),
            ]
        });
        let header = ["OBJECTIVE", "STATE", "TARGET", "REACHED", "BUDGET LEFT", "PERIOD", "NOT MEASURED"];
        out.table(&header, rows.collect())?;
        if found.levels.iter().any(|level| level.state == "page") {
            note!("meridian: failures can take five minutes to reach the budget");
        }
        if found.levels.is_empty() && found.problems.is_empty() {
            out.line("Objectives are defined in the documents `sla-targets` of applications; see docs/service-levels.md.")?;
        }
        for level in found.levels.iter().filter(|level| !level.problem.is_empty()) {
            out.line(format!("{}: {}", level.name, level.problem))?;
        }
        Ok(())
    })?;
    for problem in &found.problems {
        let problem = out.colour(problem, false);
        out.note(problem)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_have_the_digits_that_matter() {
        assert_eq!(percent(0.999), "99.9 %");
        assert_eq!(percent(0.99999), "99.999 %");
        assert_eq!(percent(1.0), "100 %");
        assert_eq!(budget(-0.389), "-39 %");
    }

    #[test]
    fn lengths_have_a_whole_unit() {
        let length = |seconds| length(Duration::from_secs(seconds));
        assert_eq!([length(300), length(3_600), length(259_200)], ["5 min", "1 h", "3 d"]);
        assert_eq!([length(90), length(86_400)], ["90 s", "24 h"]);
    }
}
