//! The task of a live map: reads the keys, applies their changes, and reads them again when changes are missing.
//!
//! The watch resumes by itself after failures of members. Only the errors that end it arrive here.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use meridian_api::etcdserverpb as wire;

use crate::connect::{Client, Unreachable};
use crate::error::{Error, Kind, Result};
use crate::keys::Keys;
use crate::retry::{EndedStreams, requested_pause};
use crate::watch::Changes;
use crate::watch::live::snapshot::{Entries, History, KeySnapshot, apply};
use crate::watch::live::{OPERATION, ResetReason, Shared, is_refusal};
use crate::watch::rollback::check_rollback;

/// The keys of a map, and the client that reads them.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) client: Client,
    pub(super) keys: Keys,
    pub(super) keys_max: usize,
}

fn restored() -> Error {
    Error::of(Kind::FutureRevision, OPERATION, "the cluster was restored or recovered")
}

impl Source {
    /// Reads all keys at one revision. `patience` limits the wait for the first page.
    pub(super) async fn list(&self, patience: Duration, is_first: bool) -> Result<KeySnapshot> {
        // A member that is cut off may have older keys than the map.
        let client = if is_first { self.client.allowing_stale() } else { self.client.clone() };
        let mut pages = client.pages(self.keys.clone());
        let mut page = tokio::time::timeout(patience, pages.next())
            .await
            .map_err(|_| Unreachable::error(OPERATION, patience))??;
        Unreachable::of(&self.client).set(false);
        // The first page determines the revision, and so the history.
        let history = self.history();
        let mut entries = Entries::new();
        while let Some(found) = page {
            entries.extend(found.into_iter().map(|kv| (kv.key.clone(), kv)));
            self.check_size(entries.len())?;
            page = pages.next().await?;
        }
        Ok(KeySnapshot { entries: Arc::new(entries), revision: pages.at(), history })
    }

    fn check_size(&self, keys: usize) -> Result<()> {
        let max = self.keys_max;
        if keys <= max {
            return Ok(());
        }
        let text = format!("there are more than {max} keys: follow fewer, or raise `keys_max`");
        Err(Error::of(Kind::QuotaExceeded, OPERATION, text))
    }

    fn history(&self) -> History {
        let generation = self.client.pool().epoch.generation();
        History { generation, cluster: self.client.cluster() }
    }

    /// Whether the client uses another cluster than the one from which the map was read.
    fn has_other_history(&self, shared: &Shared) -> bool {
        let (before, now) = (shared.state().snapshot.history, self.history());
        let clusters = before.cluster.zip(now.cluster);
        before.generation != now.generation || clusters.is_some_and(|(before, now)| before != now)
    }

    /// Keeps the map current. `reset`: why the keys have to be read first. Never returns.
    pub(super) async fn follow(&self, shared: &Shared, mut reset: Option<ResetReason>) {
        let mut ended = EndedStreams::default();
        loop {
            let Err(error) = self.attempt(shared, &mut reset, &mut ended).await;
            let is_gap = matches!(error.kind(), Kind::Compacted { .. } | Kind::FutureRevision);
            reset = match error.kind() {
                _ if reset == Some(ResetReason::Cached) => reset,
                _ if self.has_other_history(shared) => Some(ResetReason::Restored),
                Kind::FutureRevision => Some(ResetReason::Restored),
                Kind::Compacted { .. } => reset.or(Some(ResetReason::Compacted)),
                Kind::QuotaExceeded => reset.or(Some(ResetReason::Overflow)),
                _ => reset,
            };
            if shared.lose(&error) && !is_gap {
                tracing::warn!(%error, "live keys are stale: their changes cannot be followed");
            }
            ended.note_end();
            let is_permanent = !is_gap && !error.is_retryable();
            let pause = ended.pause(&self.client.inner().options.retry, is_permanent);
            tokio::time::sleep(pause + requested_pause(error.status())).await;
        }
    }

    /// Reads the keys again if there is a reason, and applies changes until the watch ends.
    async fn attempt(
        &self,
        shared: &Shared,
        reset: &mut Option<ResetReason>,
        ended: &mut EndedStreams,
    ) -> Result<Infallible> {
        if let Some(reason) = *reset {
            let is_first = shared.state().snapshot.revision == 0;
            shared.replace(self.list(Duration::MAX, is_first).await?, reason);
            *reset = None;
            let why = match reason {
                ResetReason::Cached => None,
                ResetReason::Restored => Some("the cluster was restored from a backup"),
                ResetReason::Compacted => Some("their changes were compacted"),
                ResetReason::Start | ResetReason::Overflow => Some("there were too many"),
            };
            if let Some(why) = why {
                tracing::warn!("live keys were read again: {why}");
            }
        }
        let (revision, generation) = {
            let state = shared.state();
            (state.snapshot.revision, state.snapshot.history.generation)
        };
        // The stream notices a silent member sooner if it is known to be Meridian.
        self.client.detect_server_kind().await;
        let watch = self.client.watch(self.keys.clone()).start_revision(revision + 1);
        let mut watch = watch.progress().await?;
        // A new watch does not know which revisions the map has seen.
        let (key, range_end) = self.keys.to_wire();
        let watched = wire::WatchCreateRequest { key, range_end, ..Default::default() };
        if let Some(error) = check_rollback(self.client.clone(), watched, revision, false).await {
            return Err(error);
        }
        ended.note_answer();
        shared.change(|state| {
            (state.trouble, state.stream, state.has_tried) = (None, Some(watch.mailbox()), true);
        });
        loop {
            let next = tokio::select! {
                next = watch.next() => next,
                () = self.client.pool().epoch.changed_since(generation) => return Err(restored()),
            };
            let changes = next.unwrap_or_else(|| Err(watch.reason()))?;
            // The watch finds this out later, and delivers the changes of the other cluster meanwhile.
            if self.has_other_history(shared) {
                return Err(restored());
            }
            self.check_size(shared.apply(&changes))?;
        }
    }
}

impl Shared {
    /// Applies changes, and returns the number of keys.
    pub(super) fn apply(&self, changes: &Changes) -> usize {
        self.change(|state| {
            state.snapshot.revision = state.snapshot.revision.max(changes.revision);
            if !changes.events.is_empty() {
                self.unsaved.notify_one();
                apply(Arc::make_mut(&mut state.snapshot.entries), &changes.events);
                for queue in state.queues.values_mut() {
                    queue.push(changes);
                }
            }
            state.snapshot.len()
        })
    }

    /// Replaces the content after the keys were read again.
    pub(super) fn replace(&self, snapshot: KeySnapshot, reason: ResetReason) {
        self.change(|state| {
            state.snapshot = snapshot;
            self.unsaved.notify_one();
            for queue in state.queues.values_mut() {
                queue.interrupt(reason);
            }
        });
    }

    /// Notes why there is no watch. Returns whether this is news. An outage does not hide an earlier refusal.
    fn lose(&self, error: &Error) -> bool {
        self.change(|state| {
            let is_first = !std::mem::replace(&mut state.has_tried, true);
            state.stream = None;
            if error.is_retryable() && state.trouble.as_ref().is_some_and(is_refusal) {
                return false;
            }
            let before = state.trouble.replace(error.clone());
            is_first || before.is_none_or(|before| is_refusal(&before) != is_refusal(error))
        })
    }
}
