//! Arguments for documents, layers, targets, points in time and changes.

use chrono::Local;
use clap::Args;
use meridian_client::config::api;
use meridian_domain::change::set::ChangeSet;
use meridian_proto::timestamp;

use crate::connection::sdk_variables;
use crate::failure::Failure;
use crate::terminal::time;

/// A document: `APPLICATION/DOCUMENT`. The application `*` stands for content for all applications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DocumentPath {
    pub(crate) application: String,
    pub(crate) document: String,
}

impl std::str::FromStr for DocumentPath {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some((application, document)) if !application.is_empty() && !document.is_empty() => {
                Ok(Self { application: application.into(), document: document.into() })
            }
            _ => {
                Err("a document has the form APPLICATION/DOCUMENT, for example checkout/limits"
                    .into())
            }
        }
    }
}

/// The environment, region and labels for which a document is resolved.
#[derive(Clone, Debug, Args)]
pub(crate) struct Target {
    /// The environment
    #[arg(long, short, value_name = "NAME", default_value = "")]
    pub(crate) env: String,
    /// The region
    #[arg(long, value_name = "NAME", default_value = "")]
    pub(crate) region: String,
    /// A label of the instance; can be repeated
    #[arg(long = "label", value_name = "NAME=VALUE")]
    labels: Vec<String>,
}

impl Target {
    /// A target from values that are not options.
    pub(crate) fn new(
        env: &str,
        region: &str,
        labels: &std::collections::BTreeMap<String, String>,
    ) -> Self {
        let labels = labels.iter().map(|(name, value)| format!("{name}={value}"));
        Self { env: env.into(), region: region.into(), labels: labels.collect() }
    }

    /// The target of a program: the variables of the SDKs apply unless an option is given.
    pub(crate) fn with_variables(&self) -> Self {
        Self {
            env: sdk_variables::choose("--env", &self.env, sdk_variables::ENVIRONMENT),
            region: sdk_variables::choose("--region", &self.region, sdk_variables::REGION),
            labels: self.labels.clone(),
        }
    }

    pub(crate) fn to_api(&self) -> Result<api::ConfigTarget, Failure> {
        let mut target = api::ConfigTarget {
            environment: self.env.clone(),
            region: self.region.clone(),
            ..api::ConfigTarget::default()
        };
        for label in &self.labels {
            let Some((name, value)) = label.split_once('=') else {
                return Err(Failure::usage(format!("{label:?} is not a label")).hint("NAME=VALUE"));
            };
            target.labels.insert(name.into(), value.into());
        }
        Ok(target)
    }
}

/// The layer to use; without any of these options, the defaults.
#[derive(Clone, Debug, Args)]
#[group(id = "place", multiple = false)]
pub(crate) struct LayerOptions {
    /// Use the layer of this environment instead of the defaults
    #[arg(long, short, value_name = "NAME")]
    env: Option<String>,
    /// Use the layer of this profile
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// Use the layer of this region
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// Use the layer of instances with these labels
    #[arg(long, value_name = "NAME=VALUE,..")]
    labels: Option<String>,
}

impl LayerOptions {
    /// The place as in the API, for example `environment/prod`.
    pub(crate) fn place(&self) -> String {
        let all = [
            ("environment", &self.env),
            ("profile", &self.profile),
            ("region", &self.region),
            ("labels", &self.labels),
        ];
        let selected = all.into_iter().find_map(|(kind, name)| {
            let name = name.as_ref()?;
            Some(format!("{kind}/{name}"))
        });
        selected.unwrap_or_else(|| "defaults".into())
    }

    pub(crate) fn wire(&self, path: &DocumentPath) -> api::ConfigLayer {
        wire(path, &self.place())
    }
}

/// A layer of the API. The application `*` becomes an empty name.
pub(crate) fn wire(path: &DocumentPath, place: &str) -> api::ConfigLayer {
    let all = path.application == "*";
    api::ConfigLayer {
        application: if all { String::new() } else { path.application.clone() },
        document: path.document.clone(),
        place: place.into(),
    }
}

/// Parses a point in time: a revision, a time such as 2026-01-31T12:00:00+01:00 or `2h ago`, or a label. Labels have no
/// spaces, and a date is a label.
pub(crate) fn parse_when(text: &str) -> api::When {
    if let Ok(revision) = text.parse::<i64>() {
        return api::When::Revision(revision);
    }
    let unix_ms = if time::is_date(text) {
        None
    } else if text.ends_with(" ago") {
        time::parse_past(text).ok()
    } else {
        time::parse_local(text).ok()
    };
    match unix_ms {
        Some(unix_ms) => api::When::UnixMs(unix_ms),
        None => api::When::Label(text.into()),
    }
}

/// Checks a point in time: what has a colon or ends with `ago` can only be a time, and not a label.
pub(crate) fn check_when(text: &str) -> Result<String, String> {
    if text.ends_with(" ago") {
        time::parse_past(text)?;
    } else if text.contains(':') {
        timestamp::parse(text, &Local).map_err(|error| error.to_string())?;
    }
    Ok(text.to_owned())
}

/// A point in time of the API; none is the current state.
pub(crate) fn api_when(text: Option<&str>) -> Option<api::ConfigWhen> {
    text.map(|text| api::ConfigWhen { when: Some(parse_when(text)) })
}

/// The options of all commands that change configuration.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ChangeOptions {
    /// Reason for the change; recorded in the history and on the audit trail
    #[arg(long, short = 'm', value_name = "TEXT", default_value = "")]
    reason: String,
    /// Ticket for the change; recorded like the reason
    #[arg(long, value_name = "TEXT", default_value = "")]
    ticket: String,
    /// Bypass approvals and freeze windows; requires --reason and is recorded
    #[arg(long)]
    break_glass: bool,
    /// Create a change that waits for approval instead of applying it; without a name, one is generated
    #[arg(long, value_name = "CHANGE", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "", conflicts_with = "dry_run")]
    propose: Option<String>,
    /// Like --propose, and let the cluster apply the change as soon as it has its approvals
    #[arg(long, conflicts_with_all = ["dry_run", "break_glass"])]
    apply_when_approved: bool,
    /// Like --propose, and let the cluster apply the change at this time, for example 2026-01-31T12:00:00+01:00, or 2h for two hours
    /// from now; without an offset, the time is in your time zone
    #[arg(long, value_name = "TIME", value_parser = time::parse_future)]
    not_before: Option<u64>,
    /// Show the effect without writing anything
    #[arg(long)]
    dry_run: bool,
}

/// What happens with the edits.
pub(crate) enum ChangeMode {
    /// They are applied.
    Commit,
    /// They become a change that waits for approval.
    Propose,
    /// Their effect is shown, and nothing is written.
    DryRun,
}

impl ChangeOptions {
    /// The reason.
    pub(crate) fn reason(&self) -> &str {
        &self.reason
    }

    /// Whether the edits are applied, proposed or only shown.
    pub(crate) fn mode(&self) -> ChangeMode {
        match self.propose {
            Some(_) => ChangeMode::Propose,
            None if self.apply_when_approved => ChangeMode::Propose,
            None if self.dry_run => ChangeMode::DryRun,
            None if self.is_scheduled() => ChangeMode::Propose,
            None => ChangeMode::Commit,
        }
    }

    /// Whether the change waits for a time.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.not_before.is_some()
    }

    /// The time of `--not-before`.
    pub(crate) fn scheduled_ms(&self) -> Option<u64> {
        self.not_before
    }

    /// The name from `--propose=NAME`.
    pub(crate) fn proposal_name(&self) -> Option<&str> {
        self.propose.as_deref().filter(|name| !name.is_empty())
    }

    /// As [`Self::change_set`], with the name from `--propose=NAME`.
    pub(crate) fn change_set_of(&self, edits: Vec<api::Edit>) -> api::ChangeSet {
        self.change_set(self.proposal_name().unwrap_or_default(), edits)
    }

    /// A change with these edits, and the reason, ticket and bypass from the options.
    pub(crate) fn change_set(&self, id: &str, edits: Vec<api::Edit>) -> api::ChangeSet {
        let edits = edits.into_iter();
        let when_approved = self.apply_when_approved.then_some(ChangeSet::WHEN_APPROVED);
        api::ChangeSet {
            id: id.into(),
            edits: edits.map(|edit| api::ConfigEdit { edit: Some(edit) }).collect(),
            reason: self.reason.clone(),
            ticket: self.ticket.clone(),
            not_before_unix_ms: self.not_before.or(when_approved).unwrap_or_default(),
            break_glass: self.break_glass,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn documents_and_points_in_time_are_parsed() {
        let path: DocumentPath = "checkout/limits".parse().unwrap();
        assert_eq!(wire(&path, "defaults").application, "checkout");
        let all: DocumentPath = "*/limits".parse().unwrap();
        assert_eq!(wire(&all, "defaults").application, "");
        for bad in ["", "a", "/a", "a/"] {
            assert!(bad.parse::<DocumentPath>().is_err(), "{bad}");
        }
        assert_eq!(parse_when("17"), api::When::Revision(17));
        assert_eq!(parse_when("1970-01-01T00:00:01Z"), api::When::UnixMs(1000));
        for label in ["before-sale", "2026-01-31"] {
            assert_eq!(parse_when(label), api::When::Label(label.into()));
            assert!(check_when(label).is_ok());
        }
        assert!(check_when("2h ago").is_ok() && check_when("2026-01-31 12:00").is_ok());
        for bad in ["soon ago", "2026-01-31T25:00", "12:00"] {
            assert!(check_when(bad).is_err(), "{bad}");
        }
    }
}
