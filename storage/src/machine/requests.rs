//! Applied request ids, so that no request is applied twice.
//!
//! Only applied requests are stored: a rejected request changed nothing, and a stale one is planned again under the
//! same id. The number is limited; the oldest requests are removed first. All of this is replicated state.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::command::Receipt;
use meridian_core::limits::{REQUEST_ANSWER_BYTES_MAX, REQUEST_IDS_PER_TENANT};
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};
use meridian_core::stamp::RequestId;
use meridian_record::answer;

use super::{Machine, facts};
use crate::mutant;
use crate::mvcc::tree::{Entry, Tree, Weight};

/// The request ids of one tenant.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    by_id: Tree<StoredRequest>,
    /// Oldest first.
    order: VecDeque<Arc<[u8]>>,
}

/// An applied request.
#[derive(Clone, Debug)]
pub(super) struct StoredRequest {
    pub(super) id: Arc<[u8]>,
    pub(super) log_id: LogId,
    pub(super) revision: Revision,
    /// The encoded receipt, unless it was too large.
    pub(super) answer: Option<Bytes>,
}

/// The stored result of an applied request.
pub(super) enum StoredResult {
    /// The receipt.
    Answer(Receipt),
    /// Only the position: the receipt was too large to store.
    Applied { log_id: LogId, revision: Revision },
}

impl Entry for StoredRequest {
    type Head = u64;

    fn key(&self) -> &[u8] {
        &self.id
    }

    fn weight(&self) -> Weight {
        Weight::ONE
    }
}

impl Requests {
    /// Creates the list from stored requests in any order.
    pub(super) fn load(mut remembered: Vec<StoredRequest>) -> Self {
        // At most one request is applied per entry, so the log index determines the order.
        remembered.sort_unstable_by_key(|request| request.log_id.index);
        let order = remembered.iter().map(|request| Arc::clone(&request.id)).collect();
        remembered.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        Self { by_id: Tree::from_ascending(remembered), order }
    }

    /// Returns the result of a request if it was already applied.
    pub(super) fn find_result(&self, id: &RequestId) -> Option<StoredResult> {
        if mutant::is_on("forget-requests") {
            return None;
        }
        let StoredRequest { log_id, revision, answer, .. } = self.by_id.get(id.as_bytes())?;
        let stored = answer.as_ref().and_then(|answer| answer::decode(answer).ok());
        Some(match stored {
            Some(receipt) => StoredResult::Answer(receipt),
            None => StoredResult::Applied { log_id: *log_id, revision: *revision },
        })
    }

    /// All ids, in byte order.
    pub(super) fn ids(&self) -> impl Iterator<Item = &[u8]> {
        self.by_id.iter().map(|request| &*request.id)
    }

    /// All requests, ordered by id.
    pub(super) fn iter(&self) -> impl Iterator<Item = &StoredRequest> {
        self.by_id.iter()
    }

    /// Adds a request. Returns the id of the oldest request if it was removed.
    fn remember(&mut self, request: StoredRequest) -> Option<Arc<[u8]>> {
        let id = Arc::clone(&request.id);
        self.by_id.insert(&id, request);
        self.order.push_back(id);
        if self.order.len() <= REQUEST_IDS_PER_TENANT {
            return None;
        }
        let oldest = self.order.pop_front()?;
        self.by_id.remove(&oldest);
        Some(oldest)
    }
}

impl Machine {
    /// Stores the receipt of a request. Does nothing if the tenant was just deleted.
    pub(super) fn remember(&mut self, tenant: TenantId, id: &RequestId, receipt: &Receipt) {
        let Some(requests) = self.requests(tenant) else {
            return;
        };
        let answer =
            answer::encode(receipt).filter(|answer| answer.len() <= REQUEST_ANSWER_BYTES_MAX);
        let request = StoredRequest {
            id: Arc::from(&**id.as_bytes()),
            log_id: receipt.log_id,
            revision: receipt.revision,
            answer,
        };
        let fact = facts::request(&request);
        let forgotten = requests.remember(request);
        let key = facts::request_key(tenant, id.as_bytes());
        self.pending.set_fact(receipt.log_id, key, Some(fact));
        if let Some(oldest) = forgotten {
            self.pending.set_fact(receipt.log_id, facts::request_key(tenant, &oldest), None);
        }
    }
}
