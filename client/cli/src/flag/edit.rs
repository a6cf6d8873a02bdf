//! Changing a flag.
//!
//! A member turns an operation into edits of the layer ([`meridian_domain::flag_edit`]). They are submitted like those of other
//! commands for configuration.

use std::collections::BTreeMap;

use clap::Args;
use meridian_client::config::api;
use meridian_client::{Client, Error};
use meridian_domain::flags::DOCUMENT;
use serde_json::{Value, json};

use super::query::{check_application, find, unknown};
use crate::arguments::flag_name::FlagName;
use crate::config::{ChangeOptions, DocumentPath, LayerOptions, Target, set_content, submit_edits};
use crate::failure::Failure;
use crate::out::{Out, plain};

/// A flag in a layer.
#[derive(Debug, Args)]
pub(super) struct FlagPath {
    #[command(flatten)]
    pub(super) name: FlagName,
    #[command(flatten)]
    pub(super) layer: LayerOptions,
    #[command(flatten)]
    pub(super) options: ChangeOptions,
}

/// The content of a layer as JSON, and its revision.
pub(super) type Content = (Vec<u8>, i64);

impl FlagPath {
    pub fn document(&self) -> DocumentPath {
        DocumentPath { application: self.name.application.clone(), document: DOCUMENT.into() }
    }

    /// Requests the edits of an operation.
    pub async fn edits(
        &self,
        client: &Client,
        operation: api::FlagOperation,
        launch: Option<api::FlagLaunch>,
    ) -> Result<Vec<api::Edit>, Error> {
        let request = api::FlagEditsRequest {
            application: self.name.application.clone(),
            place: self.layer.place(),
            name: self.name.flag.clone(),
            base: None,
            operation: Some(operation),
            launch,
        };
        let prepared = client.flag_edits(request).await?;
        for notice in prepared.notices {
            note!("meridian: {}", plain(&notice));
        }
        Ok(prepared.edits.into_iter().filter_map(|edit| edit.edit).collect())
    }

    /// Creates or changes the flag.
    pub async fn perform(
        &self,
        client: &Client,
        out: &mut Out,
        operation: api::FlagOperation,
    ) -> Result<(), Failure> {
        self.perform_with(client, out, operation, None).await
    }

    /// The same with the first rules of a new flag.
    pub async fn perform_with(
        &self,
        client: &Client,
        out: &mut Out,
        operation: api::FlagOperation,
        launch: Option<api::FlagLaunch>,
    ) -> Result<(), Failure> {
        check_application(&self.name.application)?;
        match self.edits(client, operation, launch).await {
            // The author probably means to undo a step that has not been proposed yet.
            Ok(edits) if self.options.is_scheduled() && edits.is_empty() => {
                Err(Failure::general("nothing was scheduled: the flag has this state now").hint(
                    "schedule the start first. To inherit again, schedule `config unset APPLICATION/flags /flags/FLAG/default`, or the same with `/rules`",
                ))
            }
            Ok(edits) if edits.is_empty() => Ok(out.line("nothing changed")?),
            Ok(edits) => submit_edits(client, out, &self.options, edits).await,
            Err(error) if error.missing() == Some("flag") => Err(self.missing(client).await),
            Err(error) if self.options.is_scheduled() && error.code() == Some("FLAG_RULE_NOT_FOUND") => {
                Err(failure_of(error).hint(
                    "to end a rule that a waiting change will add, schedule the same `flag rule` with --percent 0",
                ))
            }
            Err(error) => Err(failure_of(error)),
        }
    }

    /// Removes the flag from the selected layer, or without one from all layers. Fails if other flags depend on it.
    pub async fn remove(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        self.perform(client, out, api::FlagOperation::Remove(api::FlagRemoval {})).await
    }

    /// The layers that have the flag.
    async fn layers(&self, client: &Client) -> Result<Vec<api::ConfigLayer>, Failure> {
        let path = format!("/flags/{}", escaped(&self.name.flag));
        let request = api::ListDocumentsRequest { application: self.name.application.clone() };
        let mut found = vec![];
        for listed in client.config_documents(request).await?.layers {
            let layer = listed.layer.unwrap_or_default();
            if layer.document != DOCUMENT || layer.application != self.name.application {
                continue;
            }
            let (body, _) = content(client, &layer).await?;
            let content: Value = serde_json::from_slice(&body).unwrap_or_default();
            if content.pointer(&path).is_some() {
                found.push(layer);
            }
        }
        Ok(found)
    }

    /// Whether the definitions for the selected layer can be read, and lack the flag.
    pub async fn is_unknown(&self, client: &Client) -> bool {
        let found = find(client, &self.name.application, &target_of(&self.layer), None).await;
        found.is_ok_and(|all| all.is_none_or(|all| !all.flags.contains_key(&self.name.flag)))
    }

    /// The error for a flag that the selected layer does not have. It names other layers that have it.
    pub async fn missing(&self, client: &Client) -> Failure {
        let elsewhere = self.layers(client).await.unwrap_or_default();
        let places: Vec<&str> = elsewhere.iter().map(|layer| &*layer.place).collect();
        let message = format!("there is no flag {:?}", self.name.flag);
        if places.is_empty() {
            let known = find(client, &self.name.application, &target_of(&self.layer), None).await;
            return unknown(message, &self.name, &known.ok().flatten().unwrap_or_default());
        }
        let message = format!("{message} in {}, only in {}", self.layer.place(), places.join(", "));
        Failure::not_found(message).hint("select that layer, for example with --env NAME")
    }
}

/// Mistakes in the arguments of a command have the same form and exit code, whether the command or a member finds them.
fn failure_of(error: Error) -> Failure {
    let message = error.message().trim_start_matches("meridian: ");
    let failure = match error.code() {
        Some("FLAG_INPUT") => Failure::usage(message),
        Some("FLAG_RULE_NOT_FOUND") => Failure::not_found(message),
        Some("FLAG_EXISTS" | "FLAG_REQUIRED") => Failure::general(message),
        // One line for each problem.
        Some("FLAG_INVALID") => {
            Failure::general(message.replacen(": /", ":\n  /", 1).replace("; /", "\n  /"))
        }
        _ => return error.into(),
    };
    match error.hint() {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

/// The target whose effective definitions contain a layer.
pub(super) fn target_of(layer: &LayerOptions) -> Target {
    let place = layer.place();
    let (kind, name) = place.split_once('/').unwrap_or_default();
    let labels = name.split(',').filter_map(|label| label.split_once('='));
    let labels: BTreeMap<String, String> = labels
        .filter(|_| kind == "labels")
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let only = |wanted| if kind == wanted { name } else { "" };
    Target::new(only("environment"), only("region"), &labels)
}

/// The content of a layer as JSON, with its revision; empty if there is none.
pub(super) async fn content(client: &Client, layer: &api::ConfigLayer) -> Result<Content, Failure> {
    let request = api::GetContentRequest {
        layer: Some(layer.clone()),
        format: "json".into(),
        ..api::GetContentRequest::default()
    };
    match client.config_content(request).await {
        Ok(found) => Ok((found.body.to_vec(), found.revision)),
        Err(error) if error.code() == Some("CONFIG_NOT_FOUND") => Ok((b"{}".to_vec(), 0)),
        Err(error) => Err(error.into()),
    }
}

/// A name in a JSON pointer.
pub(super) fn escaped(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

/// Sets a value in the content of a layer.
pub(super) fn apply(content: &mut Value, path: &[String], value: Value) {
    let Some((last, parents)) = path.split_last() else {
        return;
    };
    let mut place = content;
    for name in parents {
        if !place.is_object() {
            *place = json!({});
        }
        place = &mut place[name.as_str()];
    }
    if !place.is_object() {
        *place = json!({});
    }
    place[last.as_str()] = value;
}

/// Edits of values as one edit of their layer, which is rejected if somebody else has changed it since its content was read.
pub(super) fn based_on(
    (body, revision): &Content,
    layer: api::ConfigLayer,
    edits: Vec<api::Edit>,
) -> Vec<api::Edit> {
    let Ok(mut content) = serde_json::from_slice::<Value>(body) else {
        return edits;
    };
    for edit in &edits {
        let api::Edit::SetPath(set) = edit else {
            return edits;
        };
        let Ok(value) = serde_json::from_str(&set.value) else {
            return edits;
        };
        let names = set.path.split('/').skip(1);
        let names: Vec<String> =
            names.map(|name| name.replace("~1", "/").replace("~0", "~")).collect();
        apply(&mut content, &names, value);
    }
    let body = content.to_string().into_bytes();
    vec![set_content(layer, body, "json".into(), Some(*revision))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_of_values_are_based_on_the_content_that_was_read() {
        let layer = api::ConfigLayer::default();
        let edit = api::Edit::SetPath(api::SetPath {
            layer: None,
            path: "/segments/a~1b/keys".into(),
            value: json!("2 keys").to_string(),
        });
        let before = (br#"{"flags": {}}"#.to_vec(), 7);
        let edits = based_on(&before, layer, vec![edit]);
        let [api::Edit::SetContent(set)] = &*edits else {
            panic!("{edits:?}");
        };
        let content: Value = serde_json::from_slice(&set.body).unwrap_or_default();
        let expected = json!({"flags": {}, "segments": {"a/b": {"keys": "2 keys"}}});
        assert_eq!((content, set.base), (expected, Some(7)));
    }
}
