//! Converts the path, query string, headers and body of an HTTP request to the message of a gRPC call.
//!
//! Only requests that match the OpenAPI document are accepted: names as in the schema, numbers as numbers, no unknown
//! names. Misspelt, repeated and empty parameters are errors, because ignoring them would change the meaning of the
//! request: `?enviroment=prod` would return the document without an environment.

use std::collections::HashSet;

use axum::extract::Query;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Uri, header};
use meridian_data_plane::service::gateway::json as wire;
use meridian_domain::text::excerpt;
use meridian_member::status::problem::HttpError;
use meridian_proto::timestamp;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use super::route::{Body, Route, STALENESS_MAX};
use super::{media, message};

/// Stands for all applications in the place of an application.
pub const ALL: &str = "*";

/// Creates the encoded message of a call.
pub fn bind(
    route: &Route,
    of: &MessageDescriptor,
    path: &[(String, String)],
    query: &[(String, String)],
    headers: &HeaderMap,
    body: &Bytes,
) -> Result<Bytes, HttpError> {
    let mut message = match route.body {
        // The body of a POST may be empty.
        Body::Message("") if !(route.verb == "POST" && body.is_empty()) => {
            object(of, headers, body)?
        }
        _ => Value::Object(Map::new()),
    };
    match route.body {
        Body::None if !body.is_empty() => {
            return Err(malformed("this request must have no body".into()));
        }
        Body::None | Body::Message("") => {}
        Body::Message(field) => {
            let Some(Kind::Message(inner)) = field_at(of, field).map(|field| field.kind()) else {
                return Err(HttpError::NoSuchPath);
            };
            set(&mut message, field, object(&inner, headers, body)?);
        }
        Body::Value(field) => {
            media::json(headers)?;
            let text = String::from_utf8(body.to_vec())
                .map_err(|_| malformed("the body is not valid UTF-8".into()))?;
            set(&mut message, field, text.into());
        }
        Body::Document { body: field, format } => {
            set(&mut message, format, media::format(headers)?.into());
            set(&mut message, field, STANDARD.encode(body).into());
        }
    }
    for (name, steps) in route.parameters {
        let given = path.iter().find(|(given, _)| given == name);
        let text = given.map_or("", |(_, text)| text.as_str());
        if (*name, text) != ("application", ALL) {
            set_parameter(&mut message, of, name, steps, text)?;
        } else if route.verb == "GET" {
            // In a `oneof`, the empty name differs from an absent one.
            set(&mut message, steps, "".into());
        }
    }
    bind_query(route, of, query, &mut message)?;
    // On reads the condition compares with the caller's copy; the response handles it.
    if route.verb != "GET"
        && let Some(base) = expected_revision(headers)?
    {
        if route.base.is_empty() {
            return Err(malformed(
                "this request does not support If-Match and If-None-Match".into(),
            ));
        }
        set(&mut message, route.base, base.into());
    }
    wire::encode(of, message).map_err(malformed)
}

fn malformed(what: String) -> HttpError {
    HttpError::Malformed(what)
}

fn bind_query(
    route: &Route,
    of: &MessageDescriptor,
    query: &[(String, String)],
    message: &mut Value,
) -> Result<(), HttpError> {
    let mut seen = HashSet::new();
    for (name, text) in query {
        let Some(parameter) = route.query_parameters().find(|(known, _)| known == name) else {
            let known = route.query_parameters().map(|(known, _)| known);
            let known = known.chain(route.takes_staleness.then_some(STALENESS_MAX));
            let known: Vec<&str> = known.collect();
            return Err(malformed(format!(
                "unknown parameter {:?}; the parameters are: {}",
                excerpt(name),
                known.join(", ")
            )));
        };
        if text.is_empty() {
            return Err(malformed(format!("the parameter {name} has no value")));
        }
        let (parameter, steps) = parameter;
        if !seen.insert(parameter) {
            return Err(malformed(format!("the parameter {name} is given twice")));
        }
        set_parameter(message, of, parameter, steps, text)?;
    }
    Ok(())
}

/// Parses the query string.
pub fn parameters(uri: &Uri) -> Result<Vec<(String, String)>, HttpError> {
    let read = Query::<Vec<(String, String)>>::try_from_uri(uri);
    let Query(pairs) = read.map_err(|_| malformed("the query string cannot be read".into()))?;
    Ok(pairs)
}

/// Removes the maximum staleness from the parameters, and returns it as metadata of the call.
pub fn take_staleness(
    route: &Route,
    query: &mut Vec<(String, String)>,
) -> Result<Option<HeaderValue>, HttpError> {
    if !route.takes_staleness {
        return Ok(None);
    }
    let mut given = query.extract_if(.., |(name, _)| name == STALENESS_MAX);
    let (first, second) = (given.next(), given.next());
    let Some((name, text)) = first else {
        return Ok(None);
    };
    if second.is_some() {
        return Err(malformed(format!("the parameter {name} is given twice")));
    }
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let value = HeaderValue::try_from(text).ok().filter(|_| is_number);
    let wrong = || malformed(format!("the parameter {name} must be a whole number"));
    value.map(Some).ok_or_else(wrong)
}

/// Sets a field to the value of a parameter.
fn set_parameter(
    message: &mut Value,
    of: &MessageDescriptor,
    name: &str,
    steps: &str,
    text: &str,
) -> Result<(), HttpError> {
    let wrong = |wanted: &str| malformed(format!("the parameter {name} must be {wanted}"));
    let field = field_at(of, steps).ok_or(HttpError::NoSuchPath)?;
    let value = match field.kind() {
        Kind::Bool => match text {
            "true" => true.into(),
            "false" => false.into(),
            _ => return Err(wrong("true or false")),
        },
        Kind::String => text.into(),
        Kind::Message(_) if field.is_map() => {
            let mut labels = Map::new();
            for pair in text.split(',') {
                let (label, value) =
                    pair.split_once('=').ok_or_else(|| wrong("NAME=VALUE,NAME=VALUE"))?;
                if labels.insert(label.to_owned(), value.into()).is_some() {
                    return Err(wrong("a list without repeated names"));
                }
            }
            labels.into()
        }
        Kind::Message(_) => parse_moment(text),
        _ => {
            let digits = text.bytes().all(|byte| byte.is_ascii_digit());
            let number = text.parse::<i64>().ok().filter(|_| digits);
            number.ok_or_else(|| wrong("a whole number"))?.into()
        }
    };
    set(message, steps, value);
    Ok(())
}

/// Parses a point in the past like the command line: a revision, an RFC 3339 time, or a label.
fn parse_moment(text: &str) -> Value {
    if let Ok(revision) = text.parse::<i64>() {
        return json!({"revision": revision});
    }
    // In a query string an unescaped `+` is a space.
    let plus = text.rsplit_once(' ').map(|(time, zone)| format!("{time}+{zone}"));
    let time = timestamp::parse_utc(text);
    match time.or_else(|error| plus.map_or(Err(error), |text| timestamp::parse_utc(&text))) {
        Ok(unix_ms) => json!({"unix_ms": unix_ms}),
        Err(_) => json!({"label": text}),
    }
}

/// Finds a field by its path.
pub fn field_at(of: &MessageDescriptor, steps: &str) -> Option<FieldDescriptor> {
    let mut steps = steps.split('.').filter(|step| step.parse::<u8>().is_err());
    let mut field = of.get_field_by_name(steps.next()?)?;
    for step in steps {
        let Kind::Message(inner) = field.kind() else {
            return None;
        };
        field = inner.get_field_by_name(step)?;
    }
    Some(field)
}

/// Sets the value at a path and creates missing parents. Text is appended to existing text, separated by `/`.
fn set(message: &mut Value, steps: &str, value: Value) {
    let mut at = message;
    for step in steps.split('.') {
        at = if step.parse::<u8>().is_ok() {
            if !at.is_array() {
                *at = Value::Array(vec![Value::Null]);
            }
            let Some(first) = at.get_mut(0) else { return };
            first
        } else {
            if !at.is_object() {
                *at = Value::Object(Map::new());
            }
            let Some(members) = at.as_object_mut() else {
                return;
            };
            members.entry(step).or_insert(Value::Null)
        };
    }
    match (&mut *at, value) {
        (Value::String(existing), Value::String(more)) => {
            existing.push('/');
            existing.push_str(&more);
        }
        (at, value) => *at = value,
    }
}

/// The expected revision of `If-Match` or `If-None-Match: *`; zero means that the object must not exist.
fn expected_revision(headers: &HeaderMap) -> Result<Option<i64>, HttpError> {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or(""));
    match (text(header::IF_MATCH), text(header::IF_NONE_MATCH)) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(0)),
        (Some(tag), None) => {
            let number = tag.trim().trim_matches('"').parse::<i64>().ok();
            let number = number.filter(|revision| *revision > 0);
            let wrong = || malformed("If-Match must be one revision in the form of an ETag".into());
            number.map(Some).ok_or_else(wrong)
        }
        _ => Err(malformed(
            "a condition must be If-Match with a revision, or If-None-Match: *".into(),
        )),
    }
}

/// Parses a body as a message.
fn object(of: &MessageDescriptor, headers: &HeaderMap, body: &Bytes) -> Result<Value, HttpError> {
    media::json(headers)?;
    message::read(of, body).map_err(malformed)
}
