//! Parts of requests: names in paths, the target in the query string and in reports, and the process.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, StatusCode, Uri};
use meridian_client::config::group::GroupTarget;
use meridian_document_http::placement::Placement;
use meridian_domain::config::layer::Labels;
use meridian_domain::config::name::{Application, Document, Environment, Region};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::answer::Problem;
use crate::settings::Target;

/// The query string of a request for a document.
#[derive(Debug, Default)]
pub struct DocumentQuery {
    pub target: GroupTarget,
    /// The name of the format; empty for JSON.
    pub format: String,
    /// The maximum age of the document.
    pub staleness_max: Option<Duration>,
}

pub fn invalid(message: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "MALFORMED_REQUEST", message.to_string())
}

pub fn decode(text: &str) -> Result<String, Problem> {
    let text = percent_decode_str(text).decode_utf8();
    text.map(std::borrow::Cow::into_owned).map_err(|_| invalid("the path is not UTF-8"))
}

/// The name of a document as `APPLICATION/DOCUMENT`.
pub fn document_name(application: &str, document: &str) -> Result<String, Problem> {
    Application::new(application).map_err(invalid)?;
    Document::new(document).map_err(invalid)?;
    Ok(format!("{application}/{document}"))
}

/// Checks a target. Parts that a request does not name are those of the agent.
pub fn target(
    environment: Option<String>,
    region: Option<String>,
    labels: Option<BTreeMap<String, String>>,
    own: &Target,
) -> Result<GroupTarget, Problem> {
    if let Some(name) = &environment {
        Environment::new(name).map_err(invalid)?;
    }
    if let Some(name) = &region {
        Region::new(name).map_err(invalid)?;
    }
    Ok(GroupTarget {
        environment: environment.unwrap_or_else(|| own.environment.clone()),
        region: region.unwrap_or_else(|| own.region.clone()),
        labels: labels.unwrap_or_else(|| own.labels.clone()),
        ..GroupTarget::default()
    })
}

/// The region and labels of a request for flags. Parts that it does not name are those of the agent.
pub fn placement(head: &Parts, own: &Target) -> Result<Placement, Problem> {
    let named = Placement::read(head.uri.query(), &head.headers).map_err(invalid)?;
    completed_placement(named, own)
}

pub fn completed_placement(mut named: Placement, own: &Target) -> Result<Placement, Problem> {
    if named.region.is_none() && !own.region.is_empty() {
        named.region = Some(Region::new(&own.region).map_err(invalid)?);
    }
    if named.labels.is_empty() {
        let pairs: Vec<_> =
            own.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        named.labels = Labels::parse(&pairs.join(",")).map_err(invalid)?;
    }
    Ok(named)
}

/// The random number of the process that sends a request; zero if it has none.
pub fn process(headers: &HeaderMap) -> u64 {
    let number =
        headers.get("meridian-process").and_then(|value| value.to_str().ok()?.parse().ok());
    number.unwrap_or(0)
}

/// Completes the targets in the report of an instance as for reads, so that members compare it with the documents that were served.
pub fn completed_report(body: Bytes, own: &Target) -> Bytes {
    edited(body, |report| {
        let documents = report.get_mut("documents").and_then(Value::as_array_mut);
        for document in documents.into_iter().flatten() {
            complete(document, "target", json!({}));
            if let Some(target) = document.get_mut("target") {
                complete(target, "environment", json!(own.environment));
                complete(target, "region", json!(own.region));
                complete(target, "labels", json!(own.labels));
            }
        }
    })
}

/// The same for the environment in a report of the usage of flags.
pub fn completed_usage(body: Bytes, own: &Target) -> Bytes {
    edited(body, |usage| complete(usage, "environment", json!(own.environment)))
}

/// Invalid JSON stays as it is: a member explains the problem.
fn edited(body: Bytes, edit: impl FnOnce(&mut Value)) -> Bytes {
    let Ok(mut value) = serde_json::from_slice::<Value>(&body) else {
        return body;
    };
    edit(&mut value);
    value.to_string().into()
}

/// Sets a field of an object if it is absent or empty.
fn complete(object: &mut Value, name: &str, default: Value) {
    let is_empty = match object.get(name) {
        None | Some(Value::Null) => true,
        Some(Value::String(text)) => text.is_empty(),
        Some(Value::Object(fields)) => fields.is_empty(),
        Some(_) => false,
    };
    if let (true, Some(fields)) = (is_empty, object.as_object_mut()) {
        fields.insert(name.to_owned(), default);
    }
}

fn labels(text: &str) -> Result<BTreeMap<String, String>, Problem> {
    Labels::parse(text).map_err(invalid)?;
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    Ok(pairs.map(|(name, value)| (name.trim().into(), value.trim().into())).collect())
}

impl DocumentQuery {
    pub fn read(uri: &Uri, own: &Target) -> Result<Self, Problem> {
        let (mut environment, mut region, mut found_labels) = (None, None, None);
        let mut query = Self::default();
        let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
        for pair in pairs {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = decode(&value.replace('+', " "))?;
            if value.is_empty() {
                return Err(invalid(format!("the parameter {name} is empty")));
            }
            match name {
                "environment" => environment = Some(value),
                "region" => region = Some(value),
                "labels" => found_labels = Some(labels(&value)?),
                "format" => query.format = value,
                // The agent has no other state than its own.
                "serializable" => {}
                "max_staleness_ms" => {
                    let ms =
                        value.parse().map_err(|_| invalid("max_staleness_ms must be a number"))?;
                    query.staleness_max = Some(Duration::from_millis(ms));
                }
                "at" => {
                    let problem = invalid("the agent has only the current documents");
                    return Err(problem.hint("ask a member for earlier ones"));
                }
                _ => {
                    let known = "environment, region, labels, format and max_staleness_ms";
                    return Err(invalid(format!(
                        "there is no parameter {name:?}; possible are {known}"
                    )));
                }
            }
        }
        query.target = target(environment, region, found_labels, own)?;
        Ok(query)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_report_names_the_target_that_was_served() {
        let own = Target { environment: "prod".into(), region: "eu".into(), ..Target::default() };
        let report = json!({"documents": [{}, {"target": {"environment": "dev", "region": ""}}]});
        let completed = completed_report(report.to_string().into(), &own);
        let document =
            |name: &str| json!({"target": {"environment": name, "region": "eu", "labels": {}}});
        let expected = json!({"documents": [document("prod"), document("dev")]});
        assert_eq!(serde_json::from_slice::<Value>(&completed).unwrap(), expected);
        assert_eq!(completed_report(Bytes::from_static(b"{"), &own), "{");
    }

    #[test]
    fn a_request_without_a_target_is_for_that_of_the_agent() {
        let own = Target { environment: "prod".into(), ..Target::default() };
        let read = |text: &str| DocumentQuery::read(&text.parse().unwrap(), &own);
        assert_eq!(read("/v1/config/a/b").unwrap().target.environment, "prod");
        let other = read("/v1/config/a/b?environment=dev&labels=zone%3Da,tier%3Db").unwrap();
        assert_eq!(other.target.environment, "dev");
        assert_eq!(other.target.labels.get("tier").unwrap(), "b");
        for wrong in
            ["environment=", "enviroment=prod", "at=7", "environment=a%2Fb", "max_staleness_ms=x"]
        {
            let refused = read(&format!("/v1/config/a/b?{wrong}")).unwrap_err();
            assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{wrong}");
        }
    }
}
