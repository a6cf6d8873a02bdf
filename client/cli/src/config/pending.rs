//! The work that will change an explained document or flag by itself.

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::pointer::Pointer;
use serde_json::{Value, json};

use super::Target;
use crate::failure::Failure;
use crate::out::{Out, plain};

/// The work on a part of a document. Members of earlier versions name none.
pub(crate) async fn read(
    client: &Client,
    (application, document): (&str, &str),
    target: &Target,
    part: &Pointer,
) -> Result<Vec<api::PendingWork>, Failure> {
    let request = api::ExplainConfigRequest {
        application: application.into(),
        document: document.into(),
        target: Some(target.to_api()?),
        limit: 1,
        ..api::ExplainConfigRequest::default()
    };
    let mut found = match client.config_explain(request).await {
        Err(error) if *error.kind() == meridian_client::Kind::Unsupported => vec![],
        answer => answer?.pending,
    };

    let overlaps = |path: Pointer| path.is_prefix_of(part) || part.is_prefix_of(&path);
    found.retain(|work| {
        let mut paths = work.paths.iter().filter_map(|path| Pointer::parse(path));
        part.steps().is_empty() || paths.any(overlaps)
    });
    Ok(found)
}

pub(crate) fn to_json(all: &[api::PendingWork]) -> Value {
    let each = all.iter().map(|api::PendingWork { kind, name, paths, text, command }| {
        json!({"kind": kind, "name": name, "paths": paths, "text": text, "command": command})
    });
    each.collect()
}

pub(crate) fn print(out: &mut Out, all: &[api::PendingWork]) -> Result<(), Failure> {
    for api::PendingWork { text, command, .. } in all {
        out.aside(plain(&format!("note: {text}; see `{command}`")))?;
    }
    Ok(())
}
