//! Longer commands of `meridian config`: files, editor, watch, lists and differences.

use std::process::Command;

use meridian_client::config::{api, missing_document};
use meridian_client::{Client, Error};
use meridian_domain::config::format::Format;
use meridian_domain::config::format::json::write_in_order;
use meridian_domain::config::source::{Content, Source};
use meridian_domain::config::value::Value;
use meridian_domain::limits::FLAG_LAYER_BYTES_MAX;
use meridian_domain::rejection::FeatureRejection as _;
use meridian_private_file as private_file;
use serde_json::json;

use super::arguments::{ChangeOptions, DocumentPath, Target};
use super::profiles::reject_profiles;
use super::show::{self, time};
use super::submit::submit_edits;
use super::{CLUSTER_RESTORED, layer_file, masks, notes, pending};
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::input;

/// The edit that replaces the content of a layer.
pub(crate) fn set_content(
    layer: api::ConfigLayer,
    body: Vec<u8>,
    format: String,
    base: Option<i64>,
) -> api::Edit {
    // With its blanks, a file of many flags would not fit into a request. The cluster keeps only its values anyway.
    let is_large = body.len() > FLAG_LAYER_BYTES_MAX;
    let values =
        is_large.then(|| Format::named(format.trim_start_matches('.'))?.read(&body).ok()).flatten();
    let (body, format) = values.map_or((body, format), |values| {
        (write_in_order(&values).into_bytes(), Format::Json.name().into())
    });
    api::Edit::SetContent(api::SetContent { layer: Some(layer), body: body.into(), format, base })
}

/// Like [`set_content`], with JSON. If names are flat, a value and the names below it do not replace each other if they are
/// in different layers.
pub(crate) fn set_json_content(
    layer: api::ConfigLayer,
    body: String,
    flat_names: bool,
    base: Option<i64>,
) -> api::Edit {
    let content =
        api::SetContent { layer: Some(layer), body: body.into(), format: "json".into(), base };
    if flat_names { api::Edit::SetFlatContent(content) } else { api::Edit::SetContent(content) }
}

/// Whether a format is that of files whose document is their text, such as certificates and `nginx.conf`. With this
/// format, members receive and return JSON, which all versions know.
pub(crate) fn is_text(format: &str) -> bool {
    format.eq_ignore_ascii_case("text")
}

/// Reads a file and determines its format: `format`, or else from the file name, or else YAML.
pub(crate) fn read_content(
    file: &std::path::Path,
    format: Option<&str>,
) -> Result<(Vec<u8>, String), Failure> {
    if format.is_some_and(is_text) {
        let body = input::read_document(file)?;
        let text = json!(input::decode(file, &body)?);
        return Ok((text.to_string().into_bytes(), Format::Json.name().into()));
    }
    let extension = file.extension().and_then(|end| end.to_str());
    let named = file.file_name().and_then(|name| name.to_str());
    let known = named.and_then(Format::of_file).map(Format::name);
    let text = layer_file::text_extension(file).map(|extension| format!(".{extension}"));
    let format = format.or(known).or(text.as_deref()).or(extension).unwrap_or("yaml").to_owned();
    let body = input::read_document(file)?;
    reject_profiles(file, &body, &format)?;
    Ok((body, format))
}

/// Adds the name of the file to an error of a member about the syntax of a document. Of several files, it is the first
/// with invalid syntax.
pub(crate) fn name_invalid_file<'f>(
    failure: Failure,
    files: impl IntoIterator<Item = &'f std::path::Path>,
    format: Option<&str>,
) -> Failure {
    if failure.error_code() != Some("CONFIG_SYNTAX") {
        return failure;
    }
    let is_invalid = |file: &&std::path::Path| {
        // Standard input cannot be read again.
        let content = (file.as_os_str() != "-").then(|| read_content(file, format));
        matches!(content, Some(Ok((body, format))) if parse_document(&body, &format).is_err())
    };
    match files.into_iter().find(is_invalid) {
        Some(file) => failure.within(&file.display().to_string()),
        None => failure,
    }
}

/// Parses a document. The format can be an extension with its dot.
pub(crate) fn parse_document(body: &[u8], format: &str) -> Result<Value, Failure> {
    let format = Source::new(format, "").map_or(format, |file| file.format().name());
    meridian_proto::api::change::document(body, format).map_err(|rejection| {
        let failure = Failure::general(rejection.to_string());
        match rejection.hint() {
            Some(hint) => failure.hint(hint),
            None => failure,
        }
    })
}

/// Parses a document and converts it to JSON on one line, in the order of the file.
pub(crate) fn document_json(body: &[u8], format: &str) -> Result<String, Failure> {
    let value = parse_document(body, format)?;
    Ok(meridian_domain::config::format::json::write_in_order(&value))
}

/// A document for programs: `document` in the requested format, which is text unless that is JSON, and always `value`.
fn body_json(body: &[u8], format: &str, revision: i64) -> serde_json::Value {
    let value = document_json(body, format).ok();
    let value: serde_json::Value =
        value.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
    let document =
        if format == "json" { value.clone() } else { json!(String::from_utf8_lossy(body)) };
    json!({"revision": revision, "document": document, "value": value})
}

/// The format in which a member returns a document.
pub(super) fn format_of_member(format: &str) -> &str {
    if is_text(format) { "json" } else { format }
}

pub(super) fn show_document(
    out: &mut Out,
    found: &api::GetConfigResponse,
    format: &str,
) -> Result<(), Failure> {
    if !out.is_json() {
        if !is_text(format) {
            return Ok(out.raw(&found.body)?);
        }
        let value = parse_document(&found.body, "json")?;
        let Value::Text(text) = &value else {
            let text = format!("the document is {}, not text", value.kind());
            return Err(Failure::general(text).hint("select another --format, such as yaml"));
        };
        return Ok(out.raw(text.as_bytes())?);
    }
    // Written as text, because `serde_json` sorts members.
    let format = format_of_member(format);
    let value = document_json(&found.body, format).unwrap_or_else(|_| "null".into());
    let text = json!(String::from_utf8_lossy(&found.body)).to_string();
    let document = if format == "json" { &value } else { &text };
    let (read, revision) = (found.read_revision, found.revision);
    Ok(out.line(format!(
        r#"{{"document":{document},"read_revision":{read},"revision":{revision},"value":{value}}}"#
    ))?)
}

/// Prints the content of a layer.
pub(super) fn show_content(
    out: &mut Out,
    found: &api::GetContentResponse,
    format: &str,
) -> Result<(), Failure> {
    let of_file = format!(".{}", found.extension);
    let format = if found.extension.is_empty() { format } else { &of_file };
    out.show_large(
        |_| body_json(&found.body, format, found.revision),
        |out| Ok(out.raw(&found.body)?),
    )
}

pub(super) async fn watch(
    client: &Client,
    out: &mut Out,
    path: &DocumentPath,
    target: &Target,
    format: &str,
) -> Result<(), Failure> {
    let mut watch = client.config_watch(api::WatchConfigRequest {
        application: path.application.clone(),
        document: path.document.clone(),
        target: Some(target.to_api()?),
        format: format.into(),
        ..api::WatchConfigRequest::default()
    });
    out.end_with_reader();
    let mut restores = 0;
    loop {
        let found = watch.next().await?;
        if std::mem::replace(&mut restores, watch.restores()) != watch.restores() {
            eprintln!("meridian: {CLUSTER_RESTORED}; revisions continue from its new state");
        }
        masks::check(out, &found.masked, None, format)?;
        let body = found.body.as_deref();
        if out.is_json() {
            let changed: Vec<_> = found.changed.iter().map(show::leaf_json).collect();
            out.json(&json!({
                "revision": found.revision,
                "document": body.map(|body| String::from_utf8_lossy(body).into_owned()),
                "changed": changed,
                "problem": found.problem,
            }))?;
            continue;
        }
        match body {
            None => out.line(format!("# {}", missing_document(&found.problem)))?,
            Some(body) => {
                out.line(format!("# revision {}", found.revision))?;
                for leaf in &found.changed {
                    let source = leaf.said.last();
                    let layer = show::layer(source.and_then(|source| source.layer.as_ref()));
                    let value = leaf.value.as_deref().unwrap_or("(removed)");
                    out.line(format!("# {} is {value} {layer}", leaf.path))?;
                }
                out.raw(body)?;
            }
        }
    }
}

/// The file for the editor: the one that was written, unless another format is requested.
fn file_to_edit(held: Option<&Content>, format: Option<&str>) -> Result<Source, Failure> {
    let empty = Source::new(format.unwrap_or("yaml"), "").ok_or_else(|| {
        Failure::usage(format!("{:?} is not a format", format.unwrap_or_default()))
            .hint("select json, yaml, toml, properties, env or text")
    })?;
    let Some(held) = held else {
        return Ok(empty);
    };
    let written = held.source.clone().unwrap_or_else(|| Source::of_value(&held.value));
    if format.is_none() || written.format() == empty.format() {
        return Ok(written);
    }
    // Formats without types would convert null, empty lists and some numbers to text.
    empty.rendered(&held.value).ok_or_else(|| {
        let format = empty.format().name();
        Failure::general(format!(
            "{format} cannot express all values of this layer; edit it as yaml"
        ))
    })
}

pub(super) async fn edit(
    client: &Client,
    out: &mut Out,
    layer: &api::ConfigLayer,
    format: Option<&str>,
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let (held, base) = match layer_file::request(client, layer).await {
        Ok(found) => (Some(layer_file::content(&found)?), found.revision),
        Err(error) if error.code() == Some("CONFIG_NOT_FOUND") => (None, 0),
        Err(error) => return Err(error.into()),
    };
    let before = file_to_edit(held.as_ref(), format)?;
    let (format, extension) = (before.format().name(), before.extension());
    let names = ["VISUAL", "EDITOR"].into_iter();
    let mut editors = names.filter_map(|name| std::env::var(name).ok());
    let editor = editors.find(|editor| !editor.trim().is_empty());
    let editor = editor.unwrap_or_else(|| "vi".into());
    // A random name; the file must not exist yet and is readable by its owner only.
    let name = format!("meridian-{}-{:08x}.{extension}", std::process::id(), rand::random::<u32>());
    let file = std::env::temp_dir().join(name);
    let io = |error| Failure::io(&format!("cannot write {}", file.display()), &error);
    private_file::create(&file, before.bytes()).map_err(io)?;
    let status = Command::new("sh").args(["-c", &format!("{editor} \"$0\"")]).arg(&file).status();
    let kept = EditorFile(Some(file));
    match status {
        Ok(status) if status.success() => {}
        _ => {
            return Err(Failure::general(format!("{editor} failed; nothing was written"))
                .hint("set EDITOR to another program, or use `meridian config set`"));
        }
    }
    let after = kept.read()?;
    if *after == **before.bytes() {
        out.line("nothing changed")?;
        pending::report(client, |item| {
            pending::is_of_document(item, &layer.application, &layer.document)
        })
        .await;
        return Ok(());
    }
    notes::report("your text", &after, format);
    let written = held.and_then(|held| held.source);
    let edit = match set_content(layer.clone(), after, format.into(), Some(base)) {
        // The names of properties stay flat in another format.
        api::Edit::SetContent(set) if written.is_some_and(|it| it.format().has_flat_names()) => {
            api::Edit::SetFlatContent(set)
        }
        edit => edit,
    };
    submit_edits(client, out, options, vec![edit])
        .await
        .map_err(|failure| kept.keep_after_failure(failure))
}

/// The temporary file for the editor. It is removed when this is dropped.
struct EditorFile(Option<std::path::PathBuf>);

impl Drop for EditorFile {
    fn drop(&mut self) {
        if let Some(file) = &self.0 {
            let _ = std::fs::remove_file(file);
        }
    }
}

impl EditorFile {
    fn read(&self) -> Result<Vec<u8>, Failure> {
        let file = self.0.as_deref().unwrap_or(std::path::Path::new(""));
        std::fs::read(file)
            .map_err(|error| Failure::io(&format!("cannot read {}", file.display()), &error))
    }

    /// Keeps the file after a rejection, so that the edits are not lost, and names it in the error.
    fn keep_after_failure(mut self, failure: Failure) -> Failure {
        let Some(file) = self.0.take() else {
            return failure;
        };
        failure.add_hint(format!(
            "your version is kept in {}: correct it and use `meridian config set --file`",
            file.display()
        ))
    }
}

/// Lists the layers with content of an application. If `application` is empty, lists those of each application and
/// those for all applications.
pub(super) async fn list(client: &Client, out: &mut Out, application: &str) -> Result<(), Failure> {
    let mut applications = vec![application.to_owned()];
    if application.is_empty() {
        let all = api::ListApplicationsRequest {};
        let all = client.config_applications(all).await?.applications;
        applications.extend(all.into_iter().map(|listed| listed.name));
    }
    let mut found = vec![];
    for application in applications {
        let request = api::ListDocumentsRequest { application };
        found.extend(client.config_documents(request).await?.layers);
    }
    let mut seen = std::collections::BTreeSet::new();
    found.retain(|listed| {
        let layer = listed.layer.clone().unwrap_or_default();
        seen.insert((layer.application, layer.document, layer.place))
    });
    let rows = found.iter().map(|listed| {
        let layer = listed.layer.clone().unwrap_or_default();
        let stamp = listed.stamp.clone().unwrap_or_default();
        let application = match layer.application.as_str() {
            "" => "*",
            name => name,
        };
        vec![
            format!("{application}/{}", layer.document),
            layer.place,
            stamp.revision.to_string(),
            stamp.who,
            time(stamp.unix_ms),
        ]
    });
    let rows: Vec<Vec<String>> = rows.collect();
    let layers = found.iter().map(|listed| {
        let layer = listed.layer.clone().unwrap_or_default();
        let stamp = listed.stamp.clone().unwrap_or_default();
        json!({"application": layer.application, "document": layer.document,
            "place": layer.place, "revision": stamp.revision, "who": stamp.who})
    });
    let json = json!({"layers": layers.collect::<Vec<_>>()});
    let lines: Vec<String> = rows.iter().map(|row| row.join(" ")).collect();
    out.list(&json, lines, &["DOCUMENT", "LAYER", "REVISION", "AUTHOR", "TIME"], rows)
}

/// Shows the differences between two effective documents. One of them may be missing, for example before the first change.
pub(super) async fn compare(
    client: &Client,
    out: &mut Out,
    [before, after]: [api::GetConfigRequest; 2],
) -> Result<(), Failure> {
    let before = get_state(client, before).await;
    let after = get_state(client, after).await;
    match (before, after) {
        (Ok(before), Ok(after)) => show_differences(out, Some(&before.body), Some(&after.body)),
        (Ok(before), Err(error)) if is_document_missing(&error) => {
            show_differences(out, Some(&before.body), None)
        }
        (Err(error), Ok(after)) if is_document_missing(&error) => {
            show_differences(out, None, Some(&after.body))
        }
        (Err(error), _) | (_, Err(error)) => Err(error.into()),
    }
}

/// Whether only the document or its application is missing, and not the environment or the label of the request.
pub(super) fn is_document_missing(error: &Error) -> bool {
    matches!(error.missing(), Some("document" | "application"))
}

fn show_differences(
    out: &mut Out,
    before: Option<&[u8]>,
    after: Option<&[u8]>,
) -> Result<(), Failure> {
    use meridian_domain::change::waiting::layer_files::diff_with_order;
    use meridian_domain::config::format::json;
    use meridian_domain::config::query::Disclosure;
    let read = |body: Option<&[u8]>| {
        let value = body.map(json::read).transpose();
        value.map_err(|fault| Failure::general(format!("the response is invalid: {fault}")))
    };
    let (before, after) = (read(before)?, read(after)?);
    let all: Vec<api::ChangeDifference> = diff_with_order(before.as_ref(), after.as_ref())
        .iter()
        .map(|found| meridian_proto::api::change::difference(found, Disclosure::Full))
        .collect();
    let json = {
        let all: Vec<_> = all.iter().map(show::difference_json).collect();
        json!({"differences": all})
    };
    out.show(&json, |out| show::differences(out, &all))
}

/// Reads a document for a diff. Readers of a label also get later kill switches, which the diff must
/// show, so flags are read at the labelled revision if the caller may list it.
async fn get_state(
    client: &Client,
    request: api::GetConfigRequest,
) -> Result<api::GetConfigResponse, meridian_client::Error> {
    if let Some(api::When::Label(name)) = request.when.as_ref().and_then(|it| it.when.as_ref())
        && request.document == meridian_domain::flags::DOCUMENT
        && let Ok(listed) = client.config_labels(api::ListLabelsRequest {}).await
        && let Some(label) = listed.labels.iter().find(|label| label.name == *name)
    {
        let when = Some(api::ConfigWhen { when: Some(api::When::Revision(label.revision)) });
        match client.config_get(api::GetConfigRequest { when, ..request.clone() }).await {
            // Only the label has values for a newer environment.
            Err(error) if error.missing() == Some("environment") => {}
            answer => return answer,
        }
    }
    client.config_get(request).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn programs_get_the_document_as_text_and_as_a_value() {
        let found = api::GetContentResponse {
            body: "a: 1\n".into(),
            revision: 7,
            ..api::GetContentResponse::default()
        };
        let json = |found: &api::GetContentResponse, format| {
            printed(OutputFormat::Json, |out| show_content(out, found, format))
        };
        assert_eq!(
            json(&found, "yaml"),
            "{\"document\":\"a: 1\\n\",\"revision\":7,\"value\":{\"a\":1}}\n"
        );
        let found = api::GetContentResponse { body: "{\"a\": 1}".into(), ..found };
        assert_eq!(
            json(&found, "json"),
            "{\"document\":{\"a\":1},\"revision\":7,\"value\":{\"a\":1}}\n"
        );
    }
}
