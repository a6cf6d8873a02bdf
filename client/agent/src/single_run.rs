//! Fills the cache and ends: `meridian agent --once`, for images and init containers.

use std::sync::Arc;
use std::time::Duration;

use meridian_client::Client;
use meridian_client::config::group::{DocumentGroup, DocumentSource, GroupOptions, GroupTarget};

use crate::applications;
use crate::settings::{Settings, Target};

/// How long to wait for the documents.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Reads all documents of `prefetch` from the members, and writes them to the cache. The error is a message for people.
pub async fn read_once(client: &Client, settings: &Settings, own: Target) -> Result<(), String> {
    if settings.prefetch.is_empty() {
        return Ok(());
    }
    let target = GroupTarget {
        environment: own.environment,
        region: own.region,
        labels: own.labels,
        ..GroupTarget::default()
    };
    let options = || GroupOptions::default().cache(own.cache.clone());

    let (manifests, mut names) = applications::split(&settings.prefetch);
    let group = client.config_group_with(target.clone(), options());
    read(&group, &manifests).await?;
    names.extend(
        manifests.iter().filter_map(|name| applications::documents(&group.state(), name)).flatten(),
    );
    read(&client.config_group_with(target, options().withholding_flags()), &names).await
}

async fn read(group: &DocumentGroup, names: &[Arc<str>]) -> Result<(), String> {
    if names.is_empty() {
        return Ok(());
    }
    group.add(names.iter().cloned()).map_err(|error| error.to_string())?;
    let mut states = group.subscribe();
    let is_complete = states.wait_for(|state| {
        names.iter().all(|name| {
            state.documents.get(name).is_some_and(|found| found.source == DocumentSource::Member)
        })
    });
    let is_complete = tokio::time::timeout(TIMEOUT, is_complete).await.is_ok();
    let state = group.state();
    if !is_complete {
        let reason =
            state.trouble.as_ref().map_or("no member has answered".into(), ToString::to_string);
        return Err(format!("the documents of http.prefetch cannot be read: {reason}"));
    }

    for (name, found) in &state.documents {
        let has_value = found.event.state.as_ref().is_some_and(|state| state.body.is_some());
        if !has_value {
            return Err(format!("{name}: {}", found.event.message));
        }
    }
    group.kept().await;
    match &group.state().cache_trouble {
        Some(reason) => Err(reason.clone()),
        None => Ok(()),
    }
}
