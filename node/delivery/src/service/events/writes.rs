//! The writes of configuration and secrets that concern the caller of a stream, as topics.
//!
//! A user interface reloads its pages after each event. Without this filter, the cost of a write
//! would grow with the number of open consoles.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use meridian_domain::access::Principal;
use meridian_domain::access::compile::CompiledRights;
use meridian_domain::config::key::{Key, RowKind, SecretRowKind};
use meridian_domain::config::name::Application;
use meridian_domain::config::reader::RowReader;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::revision::Revision;
use meridian_member::authn::Requester;
use meridian_member::threads::block_in_place;
use meridian_proto::api::v1::Topic;
use meridian_storage::store::Tenant;
use meridian_storage::watch::{EventOptions, Filters, Session, Step, Watch};

use super::granted;
use super::interest::Interest;
use crate::DeliveryState;

const CONFIG_WATCH: i64 = 0;
const SECRET_WATCH: i64 = 1;
const BATCH_BYTES: usize = 64 << 10;
/// More changed rows than these are not examined, and concern everybody.
const ROWS_MAX: usize = 4096;

/// The topic of a row of the configuration. Other rows change together with one of these.
fn topic_of(key: &[u8]) -> Option<Topic> {
    match RowKind::of(key)? {
        RowKind::Application
        | RowKind::Binding
        | RowKind::Content
        | RowKind::Environment
        | RowKind::Freeze
        | RowKind::Label
        | RowKind::Refusals
        | RowKind::Switch
        | RowKind::Schema => Some(Topic::Config),
        RowKind::History | RowKind::Rollout | RowKind::Waiting | RowKind::OpenException => {
            Some(Topic::Changes)
        }
        RowKind::Secret => Some(Topic::Secrets),
        _ => None,
    }
}

/// The application of a row in the space `secret`; `None` for all rows but sealed values.
fn owner_of_sealed(key: &[u8]) -> Option<Application> {
    let rest = key.strip_prefix(&*SecretRowKind::Value.prefix())?;
    let name = rest.split(|byte| *byte == 0).next()?;
    Application::new(std::str::from_utf8(name).ok()?).ok()
}

/// The rows that changed since the last look.
#[derive(Default)]
struct ChangedRows {
    config: BTreeMap<Revision, (BTreeSet<Topic>, Vec<Key>)>,
    sealed_owners: BTreeSet<Option<Application>>,
}

pub(super) struct Writes {
    delivery: DeliveryState,
    tenant: Arc<Tenant>,
    session: Session,
    /// The permissions from which `granted` was read.
    rights: Option<Arc<CompiledRights>>,
    /// `None`: all writes concern the caller.
    granted: Option<BTreeSet<Application>>,
    /// Read when it is needed, and dropped when it may be outdated.
    interest: Option<Interest>,
}

impl Writes {
    /// No write after this returns is missed.
    pub(super) fn open(delivery: &DeliveryState, tenant: &Arc<Tenant>) -> Self {
        delivery.lock_queue.watches.ensure_dispatcher(tenant.hub());
        let mut session = Session::open(Arc::clone(tenant.hub()));
        for (id, space) in [(CONFIG_WATCH, Space::CONFIG), (SECRET_WATCH, Space::SECRET)] {
            let watch = Watch {
                id,
                space,
                range: KeyRange::all(),
                start: 0,
                seen: 0,
                filters: Filters::default(),
                form: EventOptions { prev: false, keys_only: true },
                notes: 0,
            };
            // Always succeeds without a limit.
            let _added = session.add(&watch, 0);
        }

        let (delivery, tenant) = (delivery.clone(), Arc::clone(tenant));
        Self { delivery, tenant, session, rights: None, granted: None, interest: None }
    }

    /// Waits for writes that concern the caller. Cancelling it loses none.
    pub(super) async fn next(&mut self, requester: &Requester) -> BTreeSet<Topic> {
        poll_fn(|cx| {
            let Some(changed) = self.take_rows(cx.waker()) else {
                *self = Self::open(&self.delivery, &self.tenant);
                return Poll::Ready([Topic::Config, Topic::Changes, Topic::Secrets].into());
            };
            let topics = self.topics(changed, requester);
            if topics.is_empty() {
                return Poll::Pending;
            }
            self.interest = None;
            Poll::Ready(topics)
        })
        .await
    }

    /// `None` if the rows are unknown, or too many.
    fn take_rows(&mut self, waker: &Waker) -> Option<ChangedRows> {
        self.session.collect(waker, 0);
        let (mut changed, mut count) = (ChangedRows::default(), 0);
        loop {
            let batch = match self.session.next(BATCH_BYTES) {
                Step::Idle => return Some(changed),
                Step::Batch(batch) if count + batch.events <= ROWS_MAX => batch,
                Step::Batch(_) | Step::Yield | Step::ReadHistory { .. } => return None,
            };
            count += batch.events;

            for event in batch.events() {
                if batch.id == SECRET_WATCH {
                    changed.sealed_owners.insert(owner_of_sealed(event.key()));
                } else if let Some(topic) = topic_of(event.key()) {
                    let (topics, keys) = changed.config.entry(event.revision()).or_default();
                    topics.insert(topic);
                    keys.push(Key::decode(event.key())?);
                }
            }
        }
    }

    fn topics(&mut self, changed: ChangedRows, requester: &Requester) -> BTreeSet<Topic> {
        let mut found = BTreeSet::new();
        if changed.config.is_empty() && changed.sealed_owners.is_empty() {
            return found;
        }

        let view = self.tenant.view();
        let rows = RowReader::of(&view);
        let rights = match self.delivery.pipeline.authn.principal(&view, requester) {
            Ok(Principal::Caller(caller)) => Some(Arc::clone(&caller.rights)),
            _ => None,
        };
        if self.rights != rights {
            self.granted = rights.as_deref().and_then(granted::applications);
            (self.rights, self.interest) = (rights, None);
        }
        if self.interest.is_none() {
            // This searches layers, which can have megabytes.
            self.interest = self
                .granted
                .as_ref()
                .and_then(|own| block_in_place(|| Interest::read(&rows, own).ok()));
        }

        for (topics, keys) in changed.config.into_values() {
            if self.interest.as_mut().is_none_or(|interest| interest.has_write(&rows, &keys)) {
                found.extend(topics);
            }
        }
        for owner in changed.sealed_owners {
            if self.interest.as_ref().is_none_or(|interest| interest.has(owner.as_ref())) {
                found.insert(Topic::Secrets);
            }
        }
        found
    }
}
