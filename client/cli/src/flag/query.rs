//! Reading definitions, and the context for which a flag is evaluated.

use std::collections::HashMap;

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::flag_edit::typed::{assignment, json_or_text};
use meridian_domain::flags::evaluate::Explanation;
use meridian_domain::flags::{
    Context, DOCUMENT, Definitions, FlagSet, HashedKeys, Problems, StoredKeys,
};
use meridian_runtime::clock::unix_s;
use serde_json::Value;

use crate::arguments::flag_name::FlagName;
use crate::arguments::nearest_name;
use crate::config::{Target, api_when, check_when, failure_at, parse_when, pending};
use crate::failure::Failure;

/// Stands for all applications.
pub(super) const ALL: &str = "*";

/// The user, request or service for which a flag is evaluated.
#[derive(Debug, Args)]
struct ContextOptions {
    /// Identifies the user or service
    #[arg(long, value_name = "TEXT")]
    targeting_key: Option<String>,
    /// An attribute, as JSON or text; can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE")]
    attributes: Vec<String>,
}

#[derive(Debug, Args)]
pub(super) struct FlagQuery {
    #[command(flatten)]
    pub(super) name: FlagName,
    #[command(flatten)]
    context: ContextOptions,
    #[command(flatten)]
    target: Target,
    /// Use an earlier state: a revision, a time such as 2026-01-31T12:00:00+01:00, or a label. Ramps are then those of the
    /// time at which the state was current
    #[arg(long, value_name = "WHEN", value_parser = check_when)]
    at: Option<String>,
}

impl ContextOptions {
    fn context(&self) -> Result<Context, Failure> {
        let mut context = match &self.targeting_key {
            Some(key) => Context::new(key),
            None => Context::default(),
        };
        for attribute in &self.attributes {
            let (name, value) = assignment(attribute, "an attribute").map_err(|_| {
                Failure::usage(format!("{attribute:?} is not an attribute")).hint("NAME=VALUE")
            })?;
            context.set(name, json_or_text(value));
        }
        Ok(context)
    }
}

impl FlagQuery {
    /// The work that will change the flag by itself.
    pub async fn pending(&self, client: &Client) -> Result<Vec<api::PendingWork>, Failure> {
        if self.at.is_some() {
            return Ok(vec![]);
        }
        let flag = Pointer::root().child("flags").child(&self.name.flag);
        pending::read(client, (self.name.application.as_str(), DOCUMENT), &self.target, &flag).await
    }

    pub async fn explain(&self, client: &Client) -> Result<Explanation, Failure> {
        let context = self.context.context()?;
        let at = self.at.as_deref();
        let definitions = read(client, &self.name.application, &self.target, at).await?;
        let set = compile(
            client,
            self.name.application.as_str(),
            &self.target,
            at,
            &definitions,
            &context,
        )
        .await?;
        let time_s = match at.map(parse_when) {
            None => unix_s(),
            Some(api::When::UnixMs(unix_ms)) => unix_ms as i64 / 1_000,
            Some(when) => time_of(client, when).await?,
        };
        let explained = set.explain(&self.name.flag, &context, time_s).map_err(|error| {
            unknown(format!("flag {:?}: {error}", self.name.flag), &self.name, &definitions)
        })?;

        if self.context.targeting_key.is_none() && explained.lacks_targeting_key() {
            note!(
                "meridian: rules with a percentage were skipped, because they need a user: add --targeting-key"
            );
        }
        Ok(explained)
    }
}

/// The error for a flag that the definitions do not have, with the nearest one that they have.
pub(super) fn unknown(message: String, name: &FlagName, definitions: &Definitions) -> Failure {
    let FlagName { application, flag } = name;
    let failure =
        Failure::not_found(message).hint(format!("see `meridian flag list {application}`"));
    let known: Vec<String> =
        definitions.flags.keys().map(|it| format!("{application}/{it}")).collect();
    nearest_name::suggest(failure, &format!("{application}/{flag}"), &known)
}

/// Compiles definitions for one context. Members check which of its attributes are stored keys, so that these need not be loaded.
pub(super) async fn compile(
    client: &Client,
    application: &str,
    target: &Target,
    at: Option<&str>,
    definitions: &Definitions,
    context: &Context,
) -> Result<FlagSet, Failure> {
    let place = match target.env.as_str() {
        "" => "defaults".to_owned(),
        name => format!("environment/{name}"),
    };
    let owner = client.segment_keys(application, place);
    let mut answers: HashMap<StoredKeys, HashedKeys> = HashMap::new();
    for (attribute, keys) in definitions.stored_keys() {
        let Some(Value::String(key)) = context.find(attribute) else {
            continue;
        };
        let when = api_when(at);
        let contained = match owner.contains(keys, vec![key.clone()], when).await {
            Ok(contained) => contained == [true],
            // Flags that use the segment report it.
            Err(error) if error.code() == Some("SEGMENT_KEYS_NOT_FOUND") => continue,
            Err(error) => return Err(error.into()),
        };
        let known = answers.entry(*keys);
        let known = known.or_insert_with(|| HashedKeys::empty([0; 16], 0));
        if contained && let Ok(edited) = known.edit(vec![known.hash(key)], vec![]) {
            *known = edited.keys;
        }
    }
    FlagSet::compile_with(definitions, &|keys| answers.get(keys).cloned())
        .map_err(|problems| invalid(&problems))
}

/// The time of a revision or label: that of the last change of configuration up to it. The present time if the history does
/// not contain one any more, or if the caller may not read it.
async fn time_of(client: &Client, when: api::When) -> Result<i64, Failure> {
    let revision = match when {
        api::When::Revision(revision) => revision,
        api::When::UnixMs(unix_ms) => return Ok(unix_ms as i64 / 1_000),
        api::When::Label(name) => {
            let labels = client.config_labels(api::ListLabelsRequest {}).await?.labels;
            let label = labels.into_iter().find(|label| label.name == name);
            label.map_or(0, |label| label.revision)
        }
    };
    let request = api::ChangeHistoryPageRequest {
        before_revision: revision.saturating_add(1),
        limit: 1,
        ..api::ChangeHistoryPageRequest::default()
    };
    let found = client.change_history_page(request).await;
    let last = found.ok().and_then(|found| found.changes.into_iter().next());
    Ok(last.map_or_else(unix_s, |change| change.unix_ms as i64 / 1_000))
}

/// What all applications share becomes effective in each of them.
pub(super) fn check_application(application: &str) -> Result<(), Failure> {
    if application == ALL {
        let message = "this command needs the name of one application";
        return Err(Failure::usage(message).hint("its flags include those for all applications"));
    }
    Ok(())
}

/// Reads the definitions of an application.
pub(super) async fn read(
    client: &Client,
    application: &str,
    target: &Target,
    at: Option<&str>,
) -> Result<Definitions, Failure> {
    let found = find(client, application, target, at).await?;
    found.ok_or_else(|| {
        let (had, next) = match at {
            Some(_) => ("had no flags at that time", "see `meridian config history`".into()),
            None => ("has no flags", creation(application)),
        };
        Failure::not_found(format!("application {application:?} {had}")).hint(next)
    })
}

/// How to create the first flag.
pub(super) fn creation(application: &str) -> String {
    format!("create one with `meridian flag create {application} NAME`")
}

/// Like [`read`], but returns `None` if the application has no document with flags yet.
pub(super) async fn find(
    client: &Client,
    application: &str,
    target: &Target,
    at: Option<&str>,
) -> Result<Option<Definitions>, Failure> {
    let request = request(application, target, at)?;
    match client.config_get(request).await {
        Ok(found) => parse(&String::from_utf8_lossy(&found.body)).map(Some),
        Err(error) if error.missing() == Some("document") => Ok(None),
        Err(error) => Err(failure_at(at, error)),
    }
}

/// Like [`read`], without definitions if the document, the application or the environment does not exist yet: a proposed
/// change may create all of them.
pub(crate) async fn read_or_empty(
    client: &Client,
    application: &str,
    target: &Target,
) -> Result<Definitions, Failure> {
    let request = request(application, target, None)?;
    match client.config_get(request).await {
        Ok(found) => parse(&String::from_utf8_lossy(&found.body)),
        Err(error) if error.code() == Some("CONFIG_NOT_FOUND") => Ok(Definitions::default()),
        Err(error) => Err(error.into()),
    }
}

fn request(
    application: &str,
    target: &Target,
    at: Option<&str>,
) -> Result<api::GetConfigRequest, Failure> {
    check_application(application)?;
    Ok(api::GetConfigRequest {
        application: application.into(),
        document: DOCUMENT.into(),
        target: Some(target.to_api()?),
        when: api_when(at),
        format: "json".into(),
        ..api::GetConfigRequest::default()
    })
}

fn parse(text: &str) -> Result<Definitions, Failure> {
    Definitions::parse(text).map_err(|problems| invalid(&problems))
}

/// The problems, without positions: they refer to the JSON form of the document.
pub(super) fn invalid(problems: &Problems) -> Failure {
    let mut text = String::from("the definitions are invalid:");
    for problem in problems {
        text += &format!("\n  {}: {}", problem.pointer, problem.message);
    }
    if problems.omitted() > 0 {
        text += &format!("\n  and {} more", problems.omitted());
    }
    Failure::general(text)
}
