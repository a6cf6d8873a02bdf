//! `meridian forecast`: forecasts of load, and the parameters that follow them.

mod chart;

use clap::Subcommand;
use meridian_client::Client;
use meridian_client::forecast::{Forecast, ForecastDetails, ForecastPoint, Forecasts};
use serde_json::{Value, json};

use super::failure::Failure;
use super::guard::DirectOptions;
use super::out::Out;
use crate::terminal::time::rfc3339;

#[derive(Debug, clap::Args)]
pub(super) struct ForecastCommand {
    #[command(subcommand)]
    verb: Verb,
}

/// The name of a forecast.
#[derive(Debug, clap::Args)]
struct Name {
    /// The application
    application: String,
    /// The environment
    #[arg(long, short, value_name = "NAME")]
    env: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List forecasts with their accuracy and the values that follow
    List {
        /// Only forecasts of this application
        application: Option<String>,
    },
    /// Plot the history, the forecast and its accuracy
    Show {
        #[command(flatten)]
        name: Name,
        /// How many days of history to show, up to 28
        #[arg(long, default_value_t = 7)]
        days: u32,
    },
    /// Allow the cluster to change the value that follows a forecast, or end a suspension
    ///
    /// With --propose=NAME, the range waits for approvals once. With --propose alone, each step waits for a person.
    Grant(Grant),
    /// End this permission; the value stays as it is
    Revoke {
        #[command(flatten)]
        name: Name,
    },
}

#[derive(Debug, clap::Args)]
struct Grant {
    #[command(flatten)]
    name: Name,
    /// The smallest value that it may write
    #[arg(long)]
    min: i64,
    /// The largest value that it may write
    #[arg(long)]
    max: i64,
    #[command(flatten)]
    guard: DirectOptions,
}

impl Grant {
    async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let Self { name, min, max, .. } = self;
        let proposes = self.guard.proposes_unnamed();
        let guard = if proposes { &self.guard.without_proposal() } else { &self.guard };
        guard.client(client).await?.forecast_grant(name.full(), *min, *max, proposes).await?;
        if guard.show_proposal(client, out).await? {
            return Ok(());
        }
        let bounds = format!("changes between {min} and {max} for {}", name.full());
        let text = if proposes {
            format!(
                "the cluster proposes {bounds}; each waits for a person. To have the range approved once, use --propose=NAME"
            )
        } else {
            format!("the cluster makes {bounds}")
        };
        out.done(&json!({"ok": true}), text)
    }
}

impl Name {
    fn full(&self) -> String {
        match &self.env {
            Some(env) => format!("{}@{env}", self.application),
            None => self.application.clone(),
        }
    }
}

impl ForecastCommand {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let text = match &self.verb {
            Verb::List { application } => {
                let application = application.clone().unwrap_or_default();
                return list(out, &client.forecasts(application).await?);
            }
            Verb::Show { name, days } => {
                return show(out, &client.forecast(name.full(), *days).await?);
            }
            Verb::Grant(grant) => return grant.run(client, out).await,
            Verb::Revoke { name } => {
                client.forecast_revoke(name.full()).await?;
                format!("the cluster changes nothing for {} any more", name.full())
            }
        };
        out.done(&json!({"ok": true}), text)
    }
}

fn to_json(forecast: &Forecast) -> Value {
    let accuracy = forecast.accuracy.map(|accuracy| {
        json!({
            "relative_error": accuracy.relative_error,
            "exceeded": accuracy.exceeded,
            "slack": accuracy.slack,
        })
    });
    let grant = forecast.grant.as_ref().map(|grant| {
        json!({
            "document": grant.document,
            "path": grant.path,
            "min": grant.min,
            "max": grant.max,
            "propose": grant.proposes,
            "author": grant.author,
        })
    });
    json!({
        "name": forecast.name,
        "state": forecast.state,
        "problem": forecast.problem,
        "method": forecast.method,
        "accuracy": accuracy,
        "value": forecast.value,
        "present": forecast.present,
        "grant": grant,
        "change": forecast.change,
    })
}

fn list(out: &mut Out, found: &Forecasts) -> Result<(), Failure> {
    let forecasts: Vec<Value> = found.forecasts.iter().map(to_json).collect();
    let json = json!({"forecasts": forecasts, "problems": found.problems});
    let lines =
        found.forecasts.iter().map(|forecast| format!("{}, {}", forecast.name, forecast.state));
    out.show_table(&json, lines, |out| {
        let rows = found.forecasts.iter().map(|forecast| {
            let error = forecast.accuracy.map(|accuracy| format!("{:.2}", accuracy.relative_error));
            let grant = forecast.grant.as_ref().map(|grant| {
                let verb = if grant.proposes { "propose" } else { "write" };
                format!("{verb} {} to {}", grant.min, grant.max)
            });
            vec![
                forecast.name.clone(),
                forecast.state.clone(),
                error.unwrap_or_default(),
                wanted(forecast),
                forecast.present.map(|value| value.to_string()).unwrap_or_default(),
                grant.unwrap_or_else(|| "nothing".into()),
            ]
        });
        let header = ["FORECAST", "STATE", "ERROR / LAST WEEK", "WANTED", "PRESENT", "CLUSTER MAY"];
        out.table(&header, rows.collect())?;
        for forecast in found.forecasts.iter().filter(|it| !it.problem.is_empty()) {
            out.line(format!("{}: {}", forecast.name, forecast.problem))?;
        }
        Ok(())
    })?;
    for problem in &found.problems {
        let problem = out.colour(problem, false);
        out.note(problem)?;
    }
    Ok(())
}

/// The wanted value; nothing before the metric was read for the first time.
fn wanted(forecast: &Forecast) -> String {
    let is_known = !forecast.method.is_empty() || forecast.value > 0;
    if is_known { forecast.value.to_string() } else { String::new() }
}

fn show(out: &mut Out, found: &ForecastDetails) -> Result<(), Failure> {
    let forecast = &found.forecast;
    let mut object = to_json(forecast);
    if let Value::Object(object) = &mut object {
        object.insert("points".into(), found.points.iter().map(point_json).collect());
    }
    out.show(&object, |out| {
        for line in chart::lines(&found.points) {
            out.line(line)?;
        }
        let mut rows = vec![("state", forecast.state.clone())];
        if !forecast.problem.is_empty() {
            rows.push(("problem", forecast.problem.clone()));
        }
        if let Some(accuracy) = forecast.accuracy {
            let percent = |share: f64| format!("{:.1} %", share * 100.0);
            rows.push((
                "error / that of last week's value",
                format!("{:.2}", accuracy.relative_error),
            ));
            rows.push(("values above the upper forecast", percent(accuracy.exceeded)));
            rows.push(("upper forecast above the values", percent(accuracy.slack)));
        }
        rows.push(("wanted value", wanted(forecast)));
        rows.extend(forecast.present.map(|value| ("present value", value.to_string())));
        if let Some(grant) = &forecast.grant {
            let verb = if grant.proposes { "propose" } else { "write" };
            let text = format!(
                "{verb} {} to {} at {}{}",
                grant.min, grant.max, grant.document, grant.path
            );
            rows.push(("the cluster may", text));
        }
        Ok(out.properties(["FORECAST", &forecast.name], rows)?)
    })
}

fn point_json(point: &ForecastPoint) -> Value {
    json!({
        "start": rfc3339(point.start),
        "measured": point.measured,
        "expected": point.expected,
        "upper": point.upper,
    })
}
