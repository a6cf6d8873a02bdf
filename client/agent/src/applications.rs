//! Applications in `prefetch`: the agent keeps all that `meridian run APPLICATION` needs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_client::config::group::{GroupState, GroupTarget};
use meridian_document_http::sdk::MANIFESTS;
use serde::Deserialize;

use crate::feeds::Feeds;

/// How soon a new document of an application is followed.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct Manifest {
    documents: BTreeMap<String, Vec<String>>,
}

/// The names of the manifests among the entries of `prefetch`, and those of the documents.
pub fn split(prefetch: &[String]) -> (Vec<Arc<str>>, Vec<Arc<str>>) {
    let (documents, applications): (Vec<_>, Vec<_>) =
        prefetch.iter().partition(|it| it.contains('/'));
    let manifests = applications.into_iter().map(|name| format!("{MANIFESTS}/{name}").into());
    (manifests.collect(), documents.into_iter().map(|name| name.as_str().into()).collect())
}

/// The documents that a manifest names. `None` if it has not arrived.
pub fn documents(state: &GroupState, manifest: &str) -> Option<Vec<Arc<str>>> {
    let event = &state.documents.get(manifest)?.event;
    let found: Manifest = serde_json::from_slice(event.state.as_ref()?.body.as_ref()?).ok()?;
    Some(found.documents.keys().map(|name| format!("{}/{name}", event.document).into()).collect())
}

/// The prefetched applications, for the agent's own target.
pub struct Applications {
    pub target: GroupTarget,
    pub manifests: Vec<Arc<str>>,
}

impl Applications {
    /// The names of those that are incomplete.
    pub fn missing(&self, feeds: &Feeds) -> Vec<&str> {
        let missing = self.manifests.iter().filter(|name| !touch(feeds, &self.target, name));
        missing.filter_map(|name| name.rsplit('/').next()).collect()
    }

    /// Follows them until it is cancelled.
    pub async fn keep(&self, feeds: &Feeds) {
        while !self.manifests.is_empty() {
            self.missing(feeds);
            tokio::time::sleep(INTERVAL).await;
        }
        std::future::pending::<()>().await;
    }
}

/// Reads an application as a program does, so that the feeds keep following it. Returns whether the
/// agent has all of it.
fn touch(feeds: &Feeds, target: &GroupTarget, manifest: &Arc<str>) -> bool {
    let read = |names| feeds.follow(target, names).ok().map(|reading| reading.feed.group.state());
    let names = read(vec![Arc::clone(manifest)]).and_then(|state| documents(&state, manifest));
    let Some(names) = names else { return false };
    names.is_empty()
        || read(names.clone()).is_some_and(|state| names.iter().all(|name| has_value(&state, name)))
}

pub fn has_value(state: &GroupState, name: &str) -> bool {
    let document = state.documents.get(name).and_then(|it| it.event.state.as_ref());
    document.is_some_and(|document| document.body.is_some())
}
