//! The documents that the agent follows: one feed for each target, and for each program that takes part in rollouts.
//!
//! Feeds do not belong to requests. A document is followed until [`KEPT_UNUSED`] after its last reader; those of `prefetch` always are.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http::StatusCode;
use meridian_client::Client;
use meridian_client::config::group::{DocumentGroup, GroupState, GroupTarget, GroupedDocument};
use meridian_client::config::live::FEEDS_MAX;

use crate::answer::Problem;

/// How long a document without readers is followed.
const KEPT_UNUSED: Duration = Duration::from_mins(10);
/// How often unused documents are looked for.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// How often the connection to the members is checked for the log.
const OUTAGE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a request waits for a document that the agent does not have. After it, the cache was read as well.
pub const PATIENCE: Duration = Duration::from_millis(2_000);

/// All feeds of the agent.
pub struct Feeds {
    client: Client,
    cache: Option<PathBuf>,
    all: Mutex<HashMap<GroupTarget, Arc<Feed>>>,
    /// The documents that are always followed, for the agent's own target.
    prefetched: (GroupTarget, BTreeSet<Arc<str>>),
}

/// The documents of one target.
pub struct Feed {
    pub group: DocumentGroup,
    uses: Mutex<HashMap<Arc<str>, Use>>,
}

struct Use {
    readers: usize,
    last: Instant,
}

/// Documents that a stream reads. They are followed until it is dropped.
pub struct Reading {
    pub feed: Arc<Feed>,
    pub names: Vec<Arc<str>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Feeds {
    pub fn new(
        client: Client,
        cache: Option<PathBuf>,
        own: &GroupTarget,
        prefetch: &[String],
    ) -> Arc<Self> {
        let names: BTreeSet<Arc<str>> = prefetch.iter().map(|name| name.as_str().into()).collect();
        let feeds = Arc::new(Self {
            client,
            cache,
            all: Mutex::default(),
            prefetched: (own.clone(), names.clone()),
        });
        if !names.is_empty() {
            // The settings limit their number.
            let _ = feeds.of(own).group.add(names);
        }
        feeds
    }

    fn of(&self, target: &GroupTarget) -> Arc<Feed> {
        let mut all = locked(&self.all);
        if let Some(feed) = all.get(target) {
            return Arc::clone(feed);
        }
        let group = self.client.config_group(target.clone(), self.cache.clone());
        let feed = Arc::new(Feed { group, uses: Mutex::default() });
        all.insert(target.clone(), Arc::clone(&feed));
        feed
    }

    /// The number of followed documents.
    pub fn len(&self) -> usize {
        locked(&self.all).values().map(|feed| feed.group.len()).sum()
    }

    /// All feeds with their state.
    pub fn states(&self) -> Vec<Arc<GroupState>> {
        locked(&self.all).values().map(|feed| feed.group.state()).collect()
    }

    /// The state of the agent's own target, and the documents that it must have.
    pub fn prefetched(&self) -> (Arc<GroupState>, &BTreeSet<Arc<str>>) {
        let (target, names) = &self.prefetched;
        (self.of(target).group.state(), names)
    }

    /// Follows documents.
    pub fn follow(&self, target: &GroupTarget, names: Vec<Arc<str>>) -> Result<Reading, Problem> {
        let feed = self.of(target);
        {
            let mut uses = locked(&feed.uses);
            for name in &names {
                let last = Instant::now();
                let used = uses.entry(Arc::clone(name)).or_insert(Use { readers: 0, last });
                used.readers += 1;
                used.last = last;
            }
        }
        let reading = Reading { feed, names };
        // An earlier request may have used the name, and found no room for the document.
        if reading.names.iter().any(|name| !reading.feed.group.follows(name)) {
            if self.len() + reading.names.len() > FEEDS_MAX + self.prefetched.1.len() {
                let text = format!("the agent follows {FEEDS_MAX} documents already");
                return Err(Problem::new(
                    StatusCode::TOO_MANY_REQUESTS,
                    "TOO_MANY_DOCUMENTS",
                    text,
                ));
            }
            let added = reading.feed.group.add(reading.names.iter().cloned());
            added.map_err(|error| {
                Problem::new(StatusCode::TOO_MANY_REQUESTS, "TOO_MANY_DOCUMENTS", error.message())
            })?;
        }
        Ok(reading)
    }

    /// Ends feeds that nobody reads. Runs until the agent ends.
    pub async fn sweep(&self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.forget_unused(KEPT_UNUSED);
        }
    }

    /// Logs when documents cannot be followed, and when they can again. Runs until the agent ends.
    pub async fn log_outages(&self) {
        let mut was_troubled = false;
        loop {
            tokio::time::sleep(OUTAGE_INTERVAL).await;
            let trouble = self.states().iter().find_map(|state| state.trouble.clone());
            match &trouble {
                Some(error) if !was_troubled => {
                    tracing::warn!("programs get the last known documents: {error}");
                }
                None if was_troubled => tracing::info!("documents are current again"),
                _ => {}
            }
            was_troubled = trouble.is_some();
        }
    }

    fn forget_unused(&self, kept: Duration) {
        let (own, prefetched) = &self.prefetched;
        let mut all = locked(&self.all);
        all.retain(|target, feed| {
            let mut uses = locked(&feed.uses);
            uses.retain(|_, used| used.readers > 0 || used.last.elapsed() < kept);
            let is_needed =
                |name: &str| uses.contains_key(name) || target == own && prefetched.contains(name);
            feed.group.retain(is_needed);
            // A request may have taken the feed, and adds its documents now.
            !feed.group.is_empty() || Arc::strong_count(feed) > 1
        });
    }
}

impl Reading {
    /// The document, if there is one in memory. Waits for it for [`PATIENCE`].
    pub async fn document(&self, name: &str) -> (Arc<GroupState>, Option<GroupedDocument>) {
        let state = self.feed.group.state();
        if let Some(found) = state.documents.get(name).cloned() {
            return (state, Some(found));
        }
        let mut states = self.feed.group.subscribe();
        let found = states.wait_for(|state| state.documents.contains_key(name));
        // Without a document, the state has the reason.
        let _ = tokio::time::timeout(PATIENCE, found).await;
        let state = self.feed.group.state();
        let found = state.documents.get(name).cloned();
        (state, found)
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        let mut uses = locked(&self.feed.uses);
        for name in &self.names {
            if let Some(used) = uses.get_mut(name) {
                used.readers = used.readers.saturating_sub(1);
                used.last = Instant::now();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_client::Options;

    use super::*;

    #[tokio::test]
    async fn a_document_without_room_is_followed_when_there_is_room() {
        // It never answers.
        let member = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = member.local_addr().unwrap().to_string();
        let client = Client::lazy([address], Options::default()).unwrap();
        let target = GroupTarget::default();
        let feeds = Feeds::new(client, None, &target, &[]);
        let all = (0..FEEDS_MAX).map(|number| format!("shop/{number}").into());
        let others = feeds.follow(&target, all.collect()).unwrap();
        let follow = || feeds.follow(&target, vec!["shop/limits".into()]);
        assert!(follow().is_err() && follow().is_err());
        drop(others);
        feeds.forget_unused(Duration::ZERO);
        assert!(follow().unwrap().feed.group.follows("shop/limits"));
    }
}
