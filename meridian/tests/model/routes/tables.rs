//! Converts a gRPC call to a request of the REST API or of etcd's gateway, with the product's tables of routes.

use meridian_data_plane::service::gateway::route as gateway;
use meridian_node::routes;
use meridian_rest::route::{Body, Route};
use serde_json::Value;

use crate::api::{METHODS, short_name, text, with_bytes_as_base64};
use crate::http::Request;

/// A step with this instead of a path takes the most specific route that can carry its request.
pub const ANY: &str = "http";

fn rest() -> impl Iterator<Item = &'static Route> {
    routes().filter(|route| route.verb != "GET")
}

fn name(route: &Route) -> String {
    format!("{} {}", route.verb, route.path)
}

/// All routes that can write, each as verb and path.
pub fn all() -> Vec<String> {
    rest().map(name).chain(gateway::all().map(|(path, ..)| format!("POST {path}"))).collect()
}

/// The route for a call, and its request. `via` is a path or [`ANY`].
pub fn convert(via: &str, method: &str, request: &Value) -> Option<(String, Request)> {
    if via.is_empty() {
        return None;
    }
    let mut routes: Vec<_> = rest().filter(|route| short_name(&route.call()) == method).collect();
    routes.sort_by_key(|route| std::cmp::Reverse(route.parameters.len()));
    let of_rest =
        routes.into_iter().filter_map(|route| Some((name(route), bind(route, method, request)?)));
    let of_gateway = gateway::all()
        .filter(|(_, service, name)| short_name(&format!("{service}/{name}")) == method)
        .map(|(path, ..)| {
            let body = with_bytes_as_base64(&METHODS[method].input(), request.clone()).to_string();
            (format!("POST {path}"), Request { line: format!("POST {path}"), body })
        });
    let is_wanted = |route: &str| via == ANY || route.split(' ').nth(1) == Some(via);
    of_rest.chain(of_gateway).find(|(route, _)| is_wanted(route) && !super::is_exempt(route))
}

/// Distributes the fields of a request over path, query and body. `None` if one has no place.
fn bind(route: &Route, method: &str, request: &Value) -> Option<Request> {
    let (mut fields, mut path) = (request.clone(), route.path.to_owned());
    for (name, field) in route.parameters {
        let value = match parameter(&take(&mut fields, field)?) {
            all if all.is_empty() && *name == "application" => "*".to_owned(),
            value => value,
        };
        path = path.replace(&format!("{{{name}}}"), &value);
    }
    let query = route.query_parameters().filter_map(|(name, field)| {
        let value = parameter(&take(&mut fields, field)?);
        (!value.is_empty()).then(|| format!("{name}={value}"))
    });
    let query = query.collect::<Vec<_>>().join("&");
    let body = match route.body {
        Body::None => String::new(),
        Body::Value(field) | Body::Document { body: field, .. } => {
            text(&take(&mut fields, field)?).to_owned()
        }
        Body::Message(field) => {
            embed_documents(&mut fields);
            fields = with_bytes_as_base64(&METHODS[method].input(), fields);
            take(&mut fields, field)?.to_string()
        }
    };
    let line = format!("{} {path}?{query}", route.verb).trim_end_matches('?').to_owned();
    is_empty(&fields).then_some(Request { line, body })
}

/// Removes a field such as `change.edits.0.revert`; an empty name stands for the whole message.
fn take(message: &mut Value, field: &str) -> Option<Value> {
    let pointer = format!("/{}", field.replace('.', "/"));
    let (parent, name) = pointer.rsplit_once('/')?;
    if name.is_empty() {
        return Some(message.take());
    }
    message.pointer_mut(parent)?.as_object_mut()?.remove(name)
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Object(all) => all.values().all(is_empty),
        Value::Array(all) => all.iter().all(is_empty),
        other => other.is_null(),
    }
}

fn parameter(value: &Value) -> String {
    let plain = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let escape = |byte: u8| match byte {
        b'0'..=b'9' | b'a'..=b'z' | b'-' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    plain.bytes().map(escape).collect()
}

/// The REST API takes documents as JSON, where gRPC has their text.
fn embed_documents(value: &mut Value) {
    for element in value.as_array_mut().into_iter().flatten() {
        embed_documents(element);
    }
    for (kind, edit) in value.as_object_mut().into_iter().flatten() {
        let (field, embedded) = match kind.as_str() {
            "set_content" | "set_flat_content" | "put_schema" => ("body", "document"),
            "set_path" => ("value", "value"),
            _ => {
                embed_documents(edit);
                continue;
            }
        };
        if let Some(document) = take(edit, field) {
            edit[embedded] = serde_json::from_str(text(&document)).unwrap();
            take(edit, "format");
        }
    }
}
