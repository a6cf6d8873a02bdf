//! Handles the requests of a client: create, cancel and progress.

use meridian_member::status::RequestError;
use meridian_storage::watch::{EventOptions, Filters, Watch};
use meridian_store::key::{KeyRange, Space};
use meridian_store::limits::WATCHES_PER_STREAM_MAX;
use meridian_store::rejection::Rejection;
use meridian_store::tenant::QuotaKind;
use meridian_store_proto::etcdserverpb::watch_create_request::FilterType;
use meridian_store_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_store_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};

use super::rights::PendingRejection;
use super::source::Member;
use super::stream::{ALL_WATCHES, FILTERED, FRAGMENT, PROGRESS, Stream, Ticker};

const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";

/// Why a watch was not created.
enum CreateError {
    /// The access rules of this member do not allow it.
    Forbidden(Rejection),
    /// Any other reason.
    Other(String),
}

impl From<String> for CreateError {
    fn from(reason: String) -> Self {
        Self::Other(reason)
    }
}

/// The range of a request. An empty key means the smallest key.
fn range_from_wire(key: bytes::Bytes, range_end: bytes::Bytes) -> KeyRange {
    let key = if key.is_empty() { bytes::Bytes::from_static(&[0]) } else { key };
    KeyRange::from_wire(key, range_end)
}

fn range_of(create: &WatchCreateRequest) -> KeyRange {
    range_from_wire(create.key.clone(), create.range_end.clone())
}

impl<M: Member> Stream<M> {
    /// Handles a request. Unknown requests are ignored.
    pub(super) fn handle_request(&mut self, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create_or_reject(create, false),
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => self.ask_progress(),
            None => {}
        }
    }

    /// Creates or rejects a watch. Before a rejection by access rules the member makes sure that its rules are current.
    pub(super) fn create_or_reject(&mut self, create: WatchCreateRequest, confirmed: bool) {
        match self.create(create.clone()) {
            Ok(()) => {}
            Err(CreateError::Forbidden(rejection)) if !confirmed && rejection.is_about_rights() => {
                let settled = self.source.wait_until_caught_up();
                self.pending_rejection = Some(PendingRejection { create, settled });
            }
            Err(CreateError::Forbidden(rejection)) => {
                self.source.record_denial(&range_of(&create), &rejection);
                self.refuse(grpc_error_text(rejection));
            }
            Err(CreateError::Other(reason)) => self.refuse(reason),
        }
    }

    /// Creates a watch and sends the confirmation. The order of the checks is etcd's.
    fn create(&mut self, create: WatchCreateRequest) -> Result<(), CreateError> {
        let WatchCreateRequest { key, range_end, start_revision, watch_id, .. } = create;
        let compacted = self.source.compacted();
        if start_revision < 0 {
            return Err(Rejection::Compacted { compacted }.to_string().into());
        }
        let range = range_from_wire(key, range_end);
        let filtered_watch = self.options.filtered;
        let allowed = self.source.may_watch(&range, filtered_watch);
        allowed.map_err(CreateError::Forbidden)?;
        self.source.record_watch(&range).map_err(CreateError::Other)?;
        if filtered_watch {
            self.rights.update_filter_caller(&self.source);
        }
        if range.is_empty() {
            return Err(EMPTY_RANGE.to_owned().into());
        }
        let id = self.choose_id(watch_id)?;
        if start_revision > 0 && start_revision < compacted {
            self.say_created(id, self.session.hub().revision());
            self.cancel_compacted(id, compacted);
            return Ok(());
        }
        if self.session.watches() >= WATCHES_PER_STREAM_MAX {
            return Err(format!(
                "etcdserver: too many requests: the maximum is {WATCHES_PER_STREAM_MAX} watches per stream; \
                 open another one"
            )
            .into());
        }
        let mut notes = if filtered_watch { FILTERED } else { 0 };
        if create.fragment {
            notes |= FRAGMENT;
        }
        if create.progress_notify {
            notes |= PROGRESS;
            let interval = self.options.progress_interval;
            self.ticker.get_or_insert_with(|| Ticker::new(interval));
        }
        let filtered = |kind: FilterType| create.filters.contains(&i32::from(kind));
        let watch = Watch {
            id,
            space: Space::RAW,
            range,
            start: start_revision,
            seen: self.source.revision(),
            filters: Filters {
                no_put: filtered(FilterType::Noput),
                no_delete: filtered(FilterType::Nodelete),
            },
            form: EventOptions { prev: create.prev_kv, keys_only: self.options.keys_only },
            notes,
        };
        let limit = self.source.watchers_max();
        let Some(added) = self.session.add(&watch, limit) else {
            let tenant = self.source.tenant();
            let rejection = Rejection::RateExceeded { tenant, kind: QuotaKind::Watchers, limit };
            return Err(format!("{rejection}: {}", rejection.hint().unwrap_or_default()).into());
        };
        self.slots.insert(id, added.slot);
        self.say_created(id, added.revision);
        Ok(())
    }

    /// Returns the requested id if it is free, or the next free one if none was requested. Generated ids are not
    /// reused.
    fn choose_id(&mut self, requested: i64) -> Result<i64, String> {
        if requested != 0 {
            let taken = self.slots.contains_key(&requested);
            return if taken { Err(DUPLICATE_ID.into()) } else { Ok(requested) };
        }
        while self.slots.contains_key(&self.next_id) {
            self.next_id = self.next_id.wrapping_add(1);
        }
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        Ok(id)
    }

    fn say_created(&mut self, id: i64, revision: i64) {
        self.outbox.push(&WatchResponse {
            header: Some(self.header(revision)),
            watch_id: id,
            created: true,
            ..WatchResponse::default()
        });
    }

    fn refuse(&mut self, reason: String) {
        self.outbox.push(&WatchResponse {
            header: Some(self.header(self.session.hub().revision())),
            watch_id: ALL_WATCHES,
            created: true,
            canceled: true,
            cancel_reason: reason,
            ..WatchResponse::default()
        });
    }

    fn cancel(&mut self, id: i64) {
        let Some(slot) = self.slots.remove(&id) else {
            return;
        };
        self.session.remove(slot);
        self.outbox.push(&WatchResponse {
            header: Some(self.header(self.session.hub().revision())),
            watch_id: id,
            canceled: true,
            ..WatchResponse::default()
        });
    }

    /// Schedules a progress notification after the pending events. Ignored if there are no watches or one is catching
    /// up.
    fn ask_progress(&mut self) {
        if self.session.watches() > 0 && self.session.is_synced() {
            self.progress_requested_at = Some(self.session.hub().revision());
        }
    }
}

/// Formats an error like grpc-go.
pub(super) fn grpc_error_text(rejection: Rejection) -> String {
    let refusal = RequestError::from(rejection);
    format!("rpc error: code = {:?} desc = {}", refusal.grpc(), refusal.public_text())
}
