//! Lets the members of a region share one stream of entries from another region.
//!
//! ```text
//!   leader --entries----------------------> source         one stream between the regions
//!      '-----positions of the entries-----> learner --asks for their content--> source      within the region
//! ```
//!
//! Entries at the same position are equal in all logs, so it does not matter which member sends their content. The leader
//! still knows the progress of every learner. Votes and commits do not depend on this, because voters always get the
//! content from the leader. If the source cannot help, the learner refuses the request, and the leader sends the content
//! itself for [`DIRECT_TIME`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_core::level;
use meridian_core::revision::LogId;
use meridian_record::peer::{self, Lane, envelope::Body};
use meridian_storage::wal;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::encoding;
use crate::log_store::{LogStore, READ_BYTES};
use crate::metrics;
use crate::network::lanes::Peers;
use crate::runtime::HashMap;
use crate::status::Peer;

/// How long the source of a learner stays the same.
const CHOICE_TIME: Duration = Duration::from_secs(1);
/// How long a learner gets the content from the leader after its source has failed.
const DIRECT_TIME: Duration = Duration::from_secs(10);
/// The time in which a learner must get the content of one request from its source. After a cut,
/// the source itself needs about a second for its first entries.
const FETCH_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a request waits for those before it. A source that is further behind is of no use.
const TURN_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval for checking whether the source has the entries itself.
const CHECK_INTERVAL: Duration = Duration::from_millis(1);
/// Requests with less content are sent as they are: their positions need almost as much.
const CONTENT_BYTES_MIN: usize = 64;

/// The sources of the learners, on the leader, and the order of the requests, on a learner.
#[derive(Default)]
pub struct Relays {
    choices: Mutex<HashMap<u64, Choice>>,
    /// Held while content is requested, so that requests reach the log in their order. It has the
    /// time of the last failure.
    turn: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Clone, Copy)]
struct Choice {
    source: Option<u64>,
    until: Instant,
}

impl Relays {
    /// Removes the content of entries for a learner that can get it in its region. Returns whether it did.
    pub fn shorten(&self, peers: &Peers, to: u64, request: &mut peer::AppendEntries) -> bool {
        let content = request.entries.iter().filter(|entry| has_content(entry));
        let bytes: usize = content.map(|entry| entry.payload.len()).sum();
        if bytes < CONTENT_BYTES_MIN {
            return false;
        }
        let Some(source) = self.source(peers, to) else {
            return false;
        };
        for entry in request.entries.iter_mut().filter(|entry| has_content(entry)) {
            entry.payload = Bytes::new();
        }
        request.content_from = source;
        metrics::RELAYED_BYTES.inc_by(bytes as u64);
        true
    }

    /// A learner refused a request without content.
    pub fn failed(&self, to: u64) {
        let choice = Choice { source: None, until: Instant::now() + DIRECT_TIME };
        self.choices.lock().insert(to, choice);
    }

    fn source(&self, peers: &Peers, to: u64) -> Option<u64> {
        let now = Instant::now();
        let mut choices = self.choices.lock();
        if let Some(choice) = choices.get(&to)
            && now < choice.until
        {
            return choice.source;
        }
        let roster = peers.roster();
        let source = if roster.level() >= level::CONTENT_FROM_PEERS {
            let is_connected = |id| peers.is_connected(id);
            choose(&roster.peers(), roster.identity().member_id, to, is_connected)
        } else {
            None
        };
        let until = now + CHOICE_TIME;
        choices.insert(to, Choice { source, until });
        source
    }

    /// Gets the content that the leader left out, if any. The error is the reason why this is not possible.
    pub async fn complete(
        &self,
        peers: &Arc<Peers>,
        request: &mut peer::AppendEntries,
    ) -> Result<(), String> {
        let arrived_at = Instant::now();
        let turn = timeout_at(arrived_at + TURN_TIMEOUT, self.turn.lock()).await;
        let mut failed_at = turn.map_err(|_| "the source is too slow")?;
        if request.content_from == 0 {
            return Ok(());
        }
        // The leader sends everything after a failed request again.
        if *failed_at >= Some(arrived_at) {
            return Err("the source has failed".into());
        }
        Self::fetch(peers, request).await.inspect_err(|_| *failed_at = Some(Instant::now()))
    }

    async fn fetch(peers: &Arc<Peers>, request: &mut peer::AppendEntries) -> Result<(), String> {
        let deadline = Instant::now() + FETCH_TIMEOUT;
        let link = peers.link_of(request.content_from);
        let link = link.ok_or("the source of the content is not a member")?;
        let position = |entry: &peer::LogEntry| encoding::parse_log_id(entry.log_id.as_ref());
        let last = request.entries.last().map(position).unwrap_or_default();
        while let Some(missing) = request.entries.iter().position(lacks_content) {
            let first = request.entries.get(missing).map(position);
            let question = Body::Entry(peer::EntryRequest {
                log_id: first.map(encoding::domain_log_id),
                last: Some(encoding::domain_log_id(last)),
                timeout_ms: FETCH_TIMEOUT.as_millis() as u64,
            });
            let answer = peers.call(&link, Lane::Requests, question, deadline).await;
            let Body::EntryReply(reply) = answer.map_err(|error| error.to_string())? else {
                return Err("the source sent another response".into());
            };
            let found = reply.entry.into_iter().chain(reply.following);
            for (entry, found) in request.entries.iter_mut().skip(missing).zip(found) {
                if (&entry.log_id, entry.kind) != (&found.log_id, found.kind) {
                    break;
                }
                entry.payload = found.payload;
            }
            if request.entries.get(missing).is_none_or(lacks_content) {
                return Err("the source does not have the entries".into());
            }
        }
        Ok(())
    }
}

/// The member from which a learner gets the content: a voter in its region, or the first learner there, which gets it from
/// the leader.
fn choose(peers: &[Peer], leader: u64, to: u64, is_connected: impl Fn(u64) -> bool) -> Option<u64> {
    let member = |id| peers.iter().find(|peer| peer.id == id);
    let target = member(to).filter(|peer| peer.learner && !peer.region.is_empty())?;
    let leader = member(leader).filter(|peer| !peer.region.is_empty())?;
    if leader.region == target.region {
        return None;
    }
    let others = peers.iter().filter(|peer| {
        peer.region == target.region && peer.started && (peer.id == to || is_connected(peer.id))
    });
    let source = others.min_by_key(|peer| (!peer.voter, peer.id))?;
    (source.id != to).then_some(source.id)
}

fn has_content(entry: &peer::LogEntry) -> bool {
    entry.kind == u32::from(wal::Kind::Normal as u8)
}

/// Whether the leader left out the content. A proposal is never empty.
fn lacks_content(entry: &peer::LogEntry) -> bool {
    has_content(entry) && entry.payload.is_empty()
}

/// The entries from `first` to `last` in this member's log, as many as fit into a response. Waits until the log contains the
/// last one. Empty if the log does not have them at the deadline.
pub async fn entries(
    log: &LogStore,
    first: LogId,
    last: LogId,
    deadline: Instant,
) -> Result<peer::EntryReply, String> {
    while !log.contains(last) {
        if Instant::now() >= deadline {
            return Ok(peer::EntryReply::default());
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let read = log.archive_entries(first.index, last.index, READ_BYTES);
    let found = read.await.map_err(|fault| fault.to_string())?;
    let mut entries = found.into_iter().map(|entry| peer::LogEntry {
        log_id: Some(encoding::domain_log_id(entry.log_id)),
        kind: u32::from(entry.kind as u8),
        payload: entry.payload,
    });
    Ok(peer::EntryReply { entry: entries.next(), following: entries.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_without_the_leader_gets_one_stream() {
        let peer = |id, region: &str, voter| Peer {
            id,
            region: region.into(),
            voter,
            learner: !voter,
            started: true,
            ..Peer::default()
        };
        let peers = [
            peer(1, "eu", true),
            peer(2, "eu", false),
            peer(3, "us", true),
            peer(4, "us", false),
            peer(5, "asia", false),
            peer(6, "asia", false),
            peer(7, "", false),
        ];
        let all = |_| true;
        assert_eq!(choose(&peers, 1, 2, all), None, "the region of the leader");
        assert_eq!(choose(&peers, 1, 3, all), None, "a voter");
        assert_eq!(choose(&peers, 1, 4, all), Some(3));
        assert_eq!(choose(&peers, 1, 4, |id| id != 3), None);
        assert_eq!(choose(&peers, 1, 5, all), None, "the first learner");
        assert_eq!(choose(&peers, 1, 6, all), Some(5));
        assert_eq!(choose(&peers, 1, 7, all), None, "no region");
        assert_eq!(choose(&peers, 3, 2, all), Some(1));
    }
}
