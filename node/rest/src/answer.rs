//! Converts gRPC responses to HTTP responses.

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use meridian_data_plane::service::gateway::json;
use meridian_document_http::events;
use meridian_document_http::response::{self as document_response, Document};
use meridian_domain::config::format::Format;
use meridian_http::with_media_type as response;
use meridian_member::status::problem::Problem;
use meridian_member::threads::at_low_priority;
use meridian_proto::api::v1::config_edit::Edit;
use meridian_proto::api::v1::{self};
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage as _};
use serde_json::{Value, json};

use super::route::Answer;
use super::{file, readable};

/// Larger messages are converted to JSON with [`at_low_priority`], in bytes.
const LIGHT_BYTES_MAX: usize = 256 << 10;

/// The format and the extension of the file of a layer.
const FORMAT: HeaderName = HeaderName::from_static("meridian-format");
const EXTENSION: HeaderName = HeaderName::from_static("meridian-extension");

/// Converts the message of a unary call. `format` is the requested format of its document.
pub fn show(
    answer: Answer,
    message: Bytes,
    descriptor: &MessageDescriptor,
    format: &str,
    headers: &HeaderMap,
) -> Result<Response<Body>, Problem> {
    let is_heavy = message.len() > LIGHT_BYTES_MAX;
    let write = || -> Result<_, Problem> {
        let message = read(descriptor, message)?;
        Ok(match answer {
            Answer::Document | Answer::Content => document(answer, &message, format, headers),
            Answer::Message | Answer::Notifications | Answer::Table => message_response(&message)?,
            Answer::Edits => {
                let text = with_edits(&message)?;
                response(StatusCode::OK, "application/json", Body::from(text))
            }
            Answer::File => file::response(&message),
            Answer::WithDocument | Answer::Events | Answer::DocumentEvents => {
                let text = with_document(message, format)?;
                response(StatusCode::OK, "application/json", Body::from(text))
            }
        })
    };
    if is_heavy { at_low_priority(write) } else { write() }
}

/// Decodes a message of this member's services.
pub fn read(of: &MessageDescriptor, message: Bytes) -> Result<DynamicMessage, Problem> {
    DynamicMessage::decode(of.clone(), message).map_err(|error| unreadable(error.to_string()))
}

fn unreadable(why: String) -> Problem {
    Problem::from(&tonic::Status::internal(why))
}

/// Converts a message to JSON, with the readable fields.
pub fn json_value(message: &DynamicMessage) -> Result<Value, Problem> {
    let mut value = json::whole(message).map_err(unreadable)?;
    readable::add(&mut value, &message.descriptor());
    Ok(value)
}

/// Converts a message to the text of a JSON object.
pub fn json_text(message: &DynamicMessage) -> Result<Vec<u8>, Problem> {
    Ok(json_value(message)?.to_string().into())
}

fn message_response(message: &DynamicMessage) -> Result<Response<Body>, Problem> {
    let text = json_text(message)?;
    Ok(response(StatusCode::OK, "application/json", Body::from(text)))
}

fn bytes(message: &DynamicMessage, field: &str) -> Option<Bytes> {
    let value = message.get_field_by_name(field)?;
    value.as_bytes().cloned()
}

fn number(message: &DynamicMessage, field: &str) -> Option<i64> {
    message.get_field_by_name(field)?.as_i64()
}

fn texts(message: &DynamicMessage, field: &str) -> Vec<String> {
    let value = message.get_field_by_name(field);
    let list = value.as_ref().and_then(|value| value.as_list()).unwrap_or_default();
    list.iter().filter_map(|value| value.as_str().map(str::to_owned)).collect()
}

/// The response with only the document as its body.
fn document(
    answer: Answer,
    message: &DynamicMessage,
    format: &str,
    headers: &HeaderMap,
) -> Response<Body> {
    let body = bytes(message, "body").unwrap_or_default();
    let revision = number(message, "revision");
    let tag = match revision {
        Some(revision) if answer == Answer::Content => format!("\"{revision}\""),
        _ => document_response::tag(&body),
    };
    let sha256 = message.get_field_by_name("sha256");
    let extension = message.get_field_by_name("extension");
    let extension = extension.as_ref().and_then(|it| it.as_str()).filter(|it| !it.is_empty());
    let format = extension.map_or(format, |it| Format::named(it).unwrap_or(Format::Text).name());
    let document = Document {
        body,
        format: format.into(),
        revision,
        read_revision: number(message, "read_revision").unwrap_or_default(),
        sha256: sha256.and_then(|text| text.as_str().map(str::to_owned)).unwrap_or_default(),
        masked: texts(message, "masked").len(),
        binary: texts(message, "binary"),
    };
    let mut response = document_response::response(document, &tag, headers).map(Body::from);
    // Only the file of a layer has an extension.
    if let Some(extension) = extension {
        for (name, text) in [(FORMAT, format), (EXTENSION, extension)] {
            response
                .headers_mut()
                .extend(HeaderValue::from_str(text).ok().map(|text| (name, text)));
        }
    }
    response
}

/// Converts a message to JSON with the document in the field `document`: JSON is embedded, other formats are strings.
fn with_document(mut message: DynamicMessage, format: &str) -> Result<Vec<u8>, Problem> {
    let has_body = message.has_field_by_name("body");
    let body = bytes(&message, "body").unwrap_or_default();
    message.clear_field_by_name("body");
    let mut value = json_value(&message)?;
    if let Some(members) = value.as_object_mut() {
        members.remove("body");
    }
    let text = value.to_string();
    if !has_body {
        return Ok(text.into());
    }
    let text = events::with_document("document", &body, format, &text);
    text.map(String::into_bytes).map_err(|error| unreadable(error.to_string()))
}

/// Converts a message with edits of layers to JSON. Their documents are embedded as text, so that numbers keep their digits.
fn with_edits(message: &DynamicMessage) -> Result<String, Problem> {
    let message = message.transcode_to::<v1::FlagEditsResponse>();
    let message = message.map_err(|error| unreadable(error.to_string()))?;
    let layer = |layer: Option<v1::ConfigLayer>| {
        let v1::ConfigLayer { application, document, place } = layer.unwrap_or_default();
        json!({"application": application, "document": document, "place": place})
    };
    let edits = message.edits.into_iter().map(|edit| match edit.edit {
        Some(Edit::SetContent(v1::SetContent { layer: of, body, base: Some(base), .. })) => {
            let (layer, document) = (layer(of), String::from_utf8_lossy(&body));
            Ok(format!(
                r#"{{"set_content":{{"layer":{layer},"base":{base},"document":{document}}}}}"#
            ))
        }
        Some(Edit::SetPath(v1::SetPath { layer: of, path, value })) => {
            let (layer, path) = (layer(of), json!(path));
            Ok(format!(r#"{{"set_path":{{"layer":{layer},"path":{path},"value":{value}}}}}"#))
        }
        Some(Edit::UnsetPath(unset)) => {
            Ok(json!({"unset_path": {"layer": layer(unset.layer), "path": unset.path}}).to_string())
        }
        _ => Err(unreadable("the answer has an edit of something else than a layer".into())),
    });
    let edits = edits.collect::<Result<Vec<_>, _>>()?.join(",");
    Ok(format!(r#"{{"edits":[{edits}],"notices":{}}}"#, json!(message.notices)))
}
