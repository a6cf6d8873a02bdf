//! `meridian drift`: differences between the declared configuration and running instances, a directory, or another
//! environment.
//!
//! A comparison can be incomplete: instances are silent, or secrets have no values that could be compared. Then it says so.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::text::counted;
use serde_json::{Value, json};

use super::config::{difference_json, differences, effective_document_name, time};
use super::failure::Failure;
use super::files::edits_for_directory;
use super::instances::{InstanceList, split};
use super::out::Out;

/// The maximum number of instances in the output.
const INSTANCES_MAX: usize = 1_000;

#[derive(Debug, Args)]
pub(super) struct Drift {
    /// Compare only this APPLICATION or APPLICATION/DOCUMENT
    #[arg(value_name = "APPLICATION[/DOCUMENT]", conflicts_with = "file")]
    of: Option<String>,
    /// Compare the cluster with this directory, as `meridian plan` reads it
    #[arg(long, short, value_name = "DIR", conflicts_with_all = ["env", "against"])]
    file: Option<PathBuf>,
    /// With --file: the name with which the directory is applied
    #[arg(long, value_name = "NAME", default_value = "files")]
    owner: String,
    /// Compare only instances in this environment, or with --against, the documents of this environment
    #[arg(long, short, value_name = "NAME")]
    env: Option<String>,
    /// Compare the documents of two environments
    #[arg(long, value_name = "NAME", requires = "env")]
    against: Option<String>,
    /// Exit with 2 if there are differences, with 3 if instances are silent and nothing else differs, and with 1 after an error
    #[arg(long)]
    exit_code: bool,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Same,
    Differs,
    /// Nothing differs, but nobody knows what some instances use.
    Unknown,
}

impl Outcome {
    fn exit_code(self) -> u8 {
        match self {
            Self::Same => 0,
            Self::Differs => 2,
            Self::Unknown => 3,
        }
    }
}

impl Drift {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let outcome = self.compare(client, out).await;
        let outcome = outcome.map_err(|failure| {
            // 2 would mean drift.
            if self.exit_code { failure.with_general_code() } else { failure }
        })?;
        Ok(ExitCode::from(if self.exit_code { outcome.exit_code() } else { 0 }))
    }

    /// Prints the differences.
    async fn compare(&self, client: &Client, out: &mut Out) -> Result<Outcome, Failure> {
        let (application, document) = split(self.of.as_deref().unwrap_or_default());
        match (&self.file, &self.against) {
            (Some(directory), _) => self.directory(client, out, directory).await,
            (None, Some(against)) => {
                let secrets = count_secrets(client, &application).await;
                let request = api::CompareEnvironmentsRequest {
                    environment: self.env.clone().unwrap_or_default(),
                    against: against.clone(),
                    application,
                    document,
                };
                let found = client.drift_environments(request).await?;
                print(out, &found.report.unwrap_or_default(), secrets)
            }
            (None, None) => {
                let request = api::ListInstancesRequest {
                    application,
                    document,
                    environment: self.env.clone().unwrap_or_default(),
                    ..api::ListInstancesRequest::default()
                };
                instances(client, out, request).await
            }
        }
    }

    async fn directory(
        &self,
        client: &Client,
        out: &mut Out,
        directory: &Path,
    ) -> Result<Outcome, Failure> {
        let edits = edits_for_directory(client, directory, &self.owner).await?;
        let secrets = count_secrets(client, "").await;
        if edits.is_empty() {
            return print(out, &api::DriftReport::default(), secrets);
        }
        let edits = edits.into_iter();
        let change = api::ChangeSet {
            edits: edits.map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
            ..api::ChangeSet::default()
        };
        let change = Some(change);
        let found = client.drift_edits(api::CompareEditsRequest { change }).await?;
        print(out, &found.report.unwrap_or_default(), secrets)
    }
}

/// The number of secrets that the caller may see. Configuration refers to them and does not contain their values. `None` if the caller
/// may not list them.
async fn count_secrets(client: &Client, application: &str) -> Option<usize> {
    let found = client.secrets(application).await.ok()?;
    let names = found.iter().map(|secret| secret.name.split('@').next().unwrap_or_default());
    Some(names.collect::<BTreeSet<&str>>().len())
}

/// Compares what instances use, and prints those that differ or are silent.
async fn instances(
    client: &Client,
    out: &mut Out,
    request: api::ListInstancesRequest,
) -> Result<Outcome, Failure> {
    let in_state = |state: &str| {
        let request = api::ListInstancesRequest { state: state.into(), ..request.clone() };
        InstanceList::read(client, request, INSTANCES_MAX)
    };
    let (differing, silent) = (in_state("drift").await?, in_state("silent").await?);
    let found = differing.with_silent(silent);
    let outcome = match (found.instances.is_empty(), found.silent.is_empty()) {
        (false, _) => Outcome::Differs,
        (true, false) => Outcome::Unknown,
        (true, true) => Outcome::Same,
    };
    if outcome != Outcome::Same || out.is_json() {
        found.print(out)?;
    } else if found.unheard.is_empty() {
        out.line(NO_DRIFT)?;
        if InstanceList::read(client, request.clone(), 1).await?.instances.is_empty() {
            note!("no instance has reported what it uses within the last 15 minutes");
        }
    }
    if outcome == Outcome::Same && !found.unheard.is_empty() {
        let unheard = found.unheard.join(", ");
        let text = format!("no drift was found, but these members did not answer: {unheard}");
        return Err(Failure::general(text).hint("see `meridian status`"));
    }
    Ok(outcome)
}

const NO_DRIFT: &str = "no drift";

/// Prints the differences. `secrets` is the number of those that were not compared, if it is known.
fn print(
    out: &mut Out,
    report: &api::DriftReport,
    secrets: Option<usize>,
) -> Result<Outcome, Failure> {
    let has_drift = !report.documents.is_empty() || !report.settings.is_empty();
    let outcome = if has_drift { Outcome::Differs } else { Outcome::Same };
    out.show(&to_json(report, secrets), |out| {
        if !has_drift {
            out.line(NO_DRIFT)?;
        }
        for found in &report.documents {
            let target = [&found.environment, &found.region, &found.labels];
            let name = effective_document_name(&found.application, &found.document, target);
            out.line(name)?;
            differences(out, &found.differences)?;
        }
        for setting in &report.settings {
            out.line(&setting.subject)?;
            differences(out, &setting.differences)?;
        }
        for changed in &report.layers {
            let layer = changed.layer.clone().unwrap_or_default();
            let application = if layer.application.is_empty() { "*" } else { &layer.application };
            out.line(format!(
                "last change of {application}/{} at {}: revision {} by {} at {}, change {}",
                layer.document,
                layer.place,
                changed.revision,
                changed.who,
                time(changed.unix_ms),
                changed.change
            ))?;
        }
        if report.excepted > 0 {
            note!("differences with an exception: {}", report.excepted);
        }
        if report.hidden > 0 {
            note!("documents that you may not read, and that were not compared: {}", report.hidden);
        }
        match secrets {
            Some(0) => {}
            Some(1) => note!("1 secret not compared: {SECRETS}"),
            Some(secrets) => note!("{} not compared: {SECRETS}", counted(secrets, "secret")),
            None => note!("secrets were not compared: {SECRETS}"),
        }
        for problem in &report.problems {
            note!("this exception does not apply: {problem}");
        }
        Ok(())
    })?;
    Ok(outcome)
}

/// What to do about secrets, whose values no comparison shows.
const SECRETS: &str = "`meridian secret list` shows their versions";

fn to_json(report: &api::DriftReport, secrets: Option<usize>) -> Value {
    let leaves =
        |all: &[api::ChangeDifference]| all.iter().map(difference_json).collect::<Vec<_>>();
    let documents = report.documents.iter().map(|found| {
        json!({
            "application": found.application,
            "document": found.document,
            "environment": found.environment,
            "region": found.region,
            "labels": found.labels,
            "differences": leaves(&found.differences),
        })
    });
    let settings = report.settings.iter().map(
        |setting| json!({"subject": setting.subject, "differences": leaves(&setting.differences)}),
    );
    let layers = report.layers.iter().map(|changed| {
        let layer = changed.layer.clone().unwrap_or_default();
        json!({
            "application": layer.application,
            "document": layer.document,
            "place": layer.place,
            "who": changed.who,
            "revision": changed.revision,
            "at": time(changed.unix_ms),
            "change": changed.change,
        })
    });
    json!({
        "documents": documents.collect::<Vec<_>>(),
        "settings": settings.collect::<Vec<_>>(),
        "layers": layers.collect::<Vec<_>>(),
        "excepted": report.excepted,
        "hidden": report.hidden,
        "secrets_not_compared": secrets,
        "problems": report.problems,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn differences_are_printed_with_their_last_change() {
        let difference = |path: &str, before: &str, after: &str| api::ChangeDifference {
            path: path.into(),
            before: Some(before.into()),
            after: Some(after.into()),
            lines: vec![],
        };
        let report = api::DriftReport {
            documents: vec![api::ChangeEffect {
                application: "shop".into(),
                document: "limits".into(),
                environment: "prod".into(),
                differences: vec![difference("/max", "5", "6")],
                ..api::ChangeEffect::default()
            }],
            settings: vec![api::DriftSetting {
                subject: "environment prod".into(),
                differences: vec![difference("/approvals", "2", "1")],
            }],
            layers: vec![api::DriftLayer {
                layer: Some(api::ConfigLayer {
                    application: "shop".into(),
                    document: "limits".into(),
                    place: "environment/prod".into(),
                }),
                who: "user:ann".into(),
                revision: 57,
                unix_ms: 1_700_000_000_000,
                change: "c-1".into(),
            }],
            ..api::DriftReport::default()
        };
        let text = printed(OutputFormat::Simple, |out| print(out, &report, Some(3)).map(drop));
        assert_eq!(
            text,
            "shop/limits environment prod\n  ~ /max 5 -> 6\n\
             environment prod\n  ~ /approvals 2 -> 1\n\
             last change of shop/limits at environment/prod: revision 57 by user:ann at 2023-11-14T22:13:20Z, change c-1\n"
        );
        let json = printed(OutputFormat::Json, |out| print(out, &report, Some(3)).map(drop));
        assert!(json.contains(r#""change":"c-1""#), "{json}");
        assert!(json.contains(r#""secrets_not_compared":3"#), "{json}");
        let nothing = api::DriftReport::default();
        let text = printed(OutputFormat::Simple, |out| {
            assert_eq!(print(out, &nothing, None)?, Outcome::Same);
            Ok(())
        });
        assert_eq!(text, "no drift\n");
    }
}
