//! Reads and watches of the keys below the prefixes of `[http] keys`. Nothing can be written.
//!
//! ```text
//!   read     a member answers      its answer
//!            no member answers     from the live map of the prefix
//!   watch    passed on to a member, and ends with the agent's stream there
//! ```
//!
//! Watches are not served from the maps, which have no history. So revisions, compactions and restores have the meaning that they have
//! at a member, and a program resumes behind its last revision as it does there.

pub mod gateway;
mod json;
mod memory;
mod prefixes;
mod watch;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join_all;
use futures::stream::BoxStream;
use http::{HeaderMap, StatusCode};
use meridian_client::{Client, Error, Keys, Kind, LiveKeys};
use meridian_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader, WatchRequest};
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

use self::prefixes::Prefixes;
use self::watch::KeyWatch;
use crate::answer::{Problem, is_unreachable, metadata, status};
use crate::feeds::PATIENCE;
use crate::refusal::{Refusal, is_refusal};

/// How long a read waits for a member although the map has lost its own. The members may be back already.
const MEMBER_WAIT: Duration = Duration::from_millis(200);
/// The pauses before a map is opened again: during an outage, and after other errors.
const PAUSE_IF_AWAY: Duration = Duration::from_secs(1);
const PAUSE_IF_REFUSED: Duration = Duration::from_secs(10);

/// The keys that programs can read.
pub struct ServedKeys {
    client: Client,
    refusal: Arc<Refusal>,
    prefixes: Prefixes,
    /// In the order of the prefixes; empty until a member has answered.
    maps: Vec<OnceLock<LiveKeys>>,
}

/// The answer to a request that would change keys.
pub fn read_only() -> Problem {
    let problem = Problem::new(StatusCode::FORBIDDEN, "READ_ONLY", "keys can only be read here");
    problem.hint("use a member as the endpoint for writes, leases and locks")
}

/// The interval of progress notifications that a program asks for.
pub fn progress_interval_ms(headers: &HeaderMap) -> Option<u64> {
    let names = ["meridian-progress-interval-ms", "grpc-metadata-meridian-progress-interval-ms"];
    names.into_iter().find_map(|name| headers.get(name)?.to_str().ok()?.parse().ok())
}

/// The size at which a client asks to end the page of a range.
fn page_bytes(headers: &HeaderMap) -> Result<Option<usize>, Problem> {
    let names = ["meridian-page-bytes", "grpc-metadata-meridian-page-bytes"];
    let Some(value) = names.into_iter().find_map(|name| headers.get(name)) else {
        return Ok(None);
    };
    let bytes = value.to_str().ok().and_then(|text| text.parse().ok());
    bytes.filter(|bytes| *bytes > 0).map(Some).ok_or_else(|| {
        let text = "meridian-page-bytes must be a number of bytes, at least 1";
        Problem::new(StatusCode::BAD_REQUEST, "INVALID_PAGE_BYTES", text)
    })
}

/// The status for an error of the members. Their rejections stay as they are, because etcd's clients compare the messages.
fn failure(error: &Error) -> Status {
    let is_outage = is_unreachable(error) && *error.kind() != Kind::Busy;
    match error.status() {
        Some(answer) if !is_outage && !is_refusal(error) => {
            let metadata = metadata(error.code().unwrap_or_default(), error.hint());
            Status::with_metadata(answer.code(), answer.message(), metadata)
        }
        _ => status(&Problem::of_members(error)),
    }
}

impl ServedKeys {
    pub fn new(client: Client, refusal: Arc<Refusal>, prefixes: &[String]) -> Self {
        let maps = prefixes.iter().map(|_| OnceLock::new()).collect();
        Self { client, refusal, prefixes: Prefixes(prefixes.into()), maps }
    }

    /// Opens the maps. Runs until the agent ends.
    pub async fn follow(&self) {
        let mut all = vec![];
        for (prefix, map) in std::iter::zip(self.prefixes.0.iter(), &self.maps) {
            all.push(self.open(prefix, map));
        }
        join_all(all).await;
        std::future::pending::<()>().await;
    }

    async fn open(&self, prefix: &str, map: &OnceLock<LiveKeys>) {
        let mut is_logged = false;
        loop {
            let error = match self.client.live_keys(Keys::prefix(prefix)).await {
                Ok(opened) => {
                    let _ = map.set(opened);
                    return;
                }
                Err(error) => error,
            };
            let is_away = is_unreachable(&error);
            if !is_away && !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(prefix, %error, "these keys will not be available during an outage");
            }
            tokio::time::sleep(if is_away { PAUSE_IF_AWAY } else { PAUSE_IF_REFUSED }).await;
        }
    }

    /// Whether some keys are not followed because the credential was rejected.
    pub fn is_refused(&self) -> bool {
        let maps = self.maps.iter().filter_map(OnceLock::get);
        maps.filter_map(|map| map.status().trouble).any(|error| is_refusal(&error))
    }

    /// Reads keys. Also returns the source of the answer.
    pub async fn range(
        &self,
        headers: &HeaderMap,
        request: RangeRequest,
    ) -> Result<(RangeResponse, &'static str), Status> {
        let page_bytes = page_bytes(headers).map_err(|problem| status(&problem))?;
        let prefix = self.prefixes.find(&request.key, &request.range_end);
        let prefix = prefix.map_err(|problem| status(&problem))?;
        let recalled = async {
            loop {
                tokio::time::sleep(MEMBER_WAIT).await;
                if let Some(found) = self.recall(prefix, &request, page_bytes) {
                    return found;
                }
            }
        };
        let answered = tokio::select! {
            biased;
            answered = self.client.relay_page(request.clone(), page_bytes) => answered,
            found = recalled => return Ok((found, "memory")),
        };
        self.refusal.note(answered.as_ref().map(drop));
        match answered {
            // A member that is cut off still answers these.
            Ok(found) if request.serializable && self.is_stale(prefix) => Ok((found, "memory")),
            Ok(found) => Ok((found, "member")),
            Err(error) if is_unreachable(&error) => {
                let found =
                    self.recall(prefix, &request, page_bytes).ok_or_else(|| failure(&error))?;
                Ok((found, "memory"))
            }
            Err(error) => Err(failure(&error)),
        }
    }

    /// Whether no member has current keys for the map of a prefix.
    fn is_stale(&self, prefix: usize) -> bool {
        let map = self.maps.get(prefix).and_then(OnceLock::get);
        map.and_then(|map| map.status().trouble).is_some_and(|error| is_unreachable(&error))
    }

    /// Answers a read from the map of a prefix, if that is stale only because no member answers.
    fn recall(
        &self,
        prefix: usize,
        request: &RangeRequest,
        page_bytes: Option<usize>,
    ) -> Option<RangeResponse> {
        let map = self.maps.get(prefix)?.get()?;
        if !self.is_stale(prefix) || self.refusal.current().is_some() {
            return None;
        }
        // The response names the client's epoch.
        let keys = Some(map.snapshot()).filter(|keys| keys.epoch() == self.client.epoch())?;
        let cluster_id = self.client.cluster().map_or(0, |(_, id)| id);
        let header =
            ResponseHeader { cluster_id, revision: keys.revision(), ..ResponseHeader::default() };
        memory::answer(request, page_bytes, header, keys.entries_from(&request.key))
    }

    /// Opens a stream of watches at a member.
    pub async fn watch(
        &self,
        requests: BoxStream<'static, WatchRequest>,
        progress_interval_ms: Option<u64>,
        permit: OwnedSemaphorePermit,
    ) -> Result<KeyWatch, Status> {
        let opening = self.client.relay_watch(progress_interval_ms);
        // If one of the members is frozen, the client tries the next one within this time.
        let patience = if self.client.endpoints().len() > 1 { 2 * PATIENCE } else { PATIENCE };
        let Ok(opened) = tokio::time::timeout(patience, opening).await else {
            let text = format!("no member has answered within {patience:?}");
            return Err(status(&Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "UNAVAILABLE",
                text,
            )));
        };
        self.refusal.note(opened.as_ref().map(drop));
        let upstream = opened.map_err(|error| failure(&error))?;
        Ok(KeyWatch::new(upstream, requests, self.prefixes.clone(), permit))
    }
}
