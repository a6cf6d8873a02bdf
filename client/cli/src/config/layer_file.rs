//! The file of a layer: reading it from a member, and the files that are text.

use std::path::Path;

use meridian_client::config::api;
use meridian_client::{Client, Error, Kind};
use meridian_domain::change::description::HintKind;
use meridian_domain::config::source::{Content, Source};
use meridian_domain::config::value::Value;
use meridian_proto::api::config::SOURCE;

use super::commands::parse_document;
use super::{ChangeOptions, description};
use crate::connection::older_members;
use crate::failure::Failure;

/// The extensions of files whose document is their text. Any other could be a misspelt format.
pub(crate) const TEXT_EXTENSIONS: [&str; 36] = [
    "txt", "text", "conf", "cfg", "cnf", "config", "ini", "xml", "html", "css", "js", "md", "csv",
    "sql", "sh", "lua", "hcl", "rego", "vcl", "tpl", "tmpl", "j2", "pem", "crt", "props",
    "targets", "types", "xsd", "xsl", "xslt", "ftl", "vm", "tsv", "proto", "graphql", "service",
];

pub(crate) fn is_text_extension(extension: &str) -> bool {
    TEXT_EXTENSIONS.iter().any(|known| known.eq_ignore_ascii_case(extension))
}

/// The extension of a file if it is one of [`TEXT_EXTENSIONS`].
pub(crate) fn text_extension(file: &Path) -> Option<&str> {
    file.extension()?.to_str().filter(|extension| is_text_extension(extension))
}

/// Requests the file of a layer. Members of earlier versions do not know this format, and return JSON.
pub(crate) async fn request(
    client: &Client,
    layer: &api::ConfigLayer,
) -> Result<api::GetContentResponse, Error> {
    let request = |format: &str| api::GetContentRequest {
        layer: Some(layer.clone()),
        when: None,
        format: format.into(),
    };
    match client.config_content(request(SOURCE)).await {
        Err(error) if error.code() == Some("CONFIG_NOT_FOUND") => {
            client.config_content(request("json")).await
        }
        found => found,
    }
}

/// The values and the file in the response to [`request`].
pub(crate) fn content(found: &api::GetContentResponse) -> Result<Content, Failure> {
    let file = Source::new(&format!(".{}", found.extension), found.body.clone());
    let format = file.as_ref().map_or("json", |file| file.format().name());
    let value = parse_document(&found.body, format)?;
    Ok(Content { value, source: file.filter(|_| found.is_source) })
}

/// Fails if a file that is text only by its extension would replace values: `limits.conf` may well be YAML.
/// Members only give a hint, because other clients choose the format themselves.
pub(crate) async fn reject_text_over_values(
    client: &Client,
    edit: &api::Edit,
) -> Result<(), Failure> {
    let api::Edit::SetContent(set) = edit else { return Ok(()) };
    let extension = set.format.strip_prefix('.').filter(|it| is_text_extension(it));
    let (Some(extension), Some(layer)) = (extension, &set.layer) else { return Ok(()) };

    let set = ChangeOptions::default().change_set_of(vec![edit.clone()]);
    let request = api::PlanChangeRequest { change: Some(api::Planned::Set(set)) };
    let may_have_values = match client.change_plan(request).await {
        Ok(plan) if !older_members::has_made(&plan) => {
            description::has_hint(plan.description.as_ref(), HintKind::TextOverValues)
        }
        Err(error) if *error.kind() != Kind::Denied => return Err(error.into()),
        // A role that may read the layer need not have the permission for plans.
        _ => has_values(client, layer).await?,
    };
    if !may_have_values {
        return Ok(());
    }
    let text =
        format!("a .{extension} file is one text, and would replace the values of the layer");
    Err(Failure::general(text).hint("name its format: --format text, or for example --format yaml"))
}

/// Whether a text in a layer may replace values, if no plan says so.
async fn has_values(client: &Client, layer: &api::ConfigLayer) -> Result<bool, Failure> {
    match request(client, layer).await {
        Ok(found) => Ok(!matches!(content(&found)?.value, Value::Text(_))),
        Err(error) if *error.kind() == Kind::NotFound => {
            // In a new layer, a text would hide all inherited values.
            let defaults = api::ConfigLayer { place: "defaults".into(), ..layer.clone() };
            let inherited =
                request(client, &defaults).await.ok().map(|it| content(&it)).transpose()?;
            Ok(inherited.is_some_and(|it| !matches!(it.value, Value::Text(_))))
        }
        Err(error) if *error.kind() == Kind::Denied => Ok(true),
        Err(error) => Err(error.into()),
    }
}
