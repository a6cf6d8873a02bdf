//! A secret in a stream of documents.
//!
//! ```text
//!   its rows or the access rules changed  -> check the permission -> another version than the client has?
//!                                                                      -> decrypt it, with a record
//! ```
//!
//! A client that connects again with the current version causes no record: no value leaves the member.
//! Like a document, a new version is delivered regardless of the rate limit.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_document_http::event_id::EventId;
use meridian_documents::secrets::Secrets;
use meridian_domain::access::{Action, Principal, authorize};
use meridian_domain::config::key;
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::config::resolve::Resolver;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Class, Label, SecretName, SecretRejection, Selector, VersionId};
use meridian_domain::subject::{Erased, record};
use meridian_domain::view::View as _;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::WatchConfigResponse;
use meridian_storage::store::view::TenantView;
use serde_json::json;
use tokio::time::Instant;

use crate::audience::outcome::sum;
use crate::audience::wakeup::{Listener, Subject};
use crate::service::audience::observation::ObservingCaller;

/// The bit of a checksum that marks personal data. An erasure leaves no trace of a secret, so only the client can tell that it had one.
const PERSONAL: u32 = 1;
/// The checksum of an erased secret. As in documents it is empty, so that programs and their caches forget the value.
const ERASED: u32 = PERSONAL;
/// The number of recent erasures among which a stream looks for that of the tenant.
const ERASURES_CHECKED: usize = 16;

/// Identifies a version. It is not that of the value, which could be guessed with it.
fn checksum(id: VersionId, class: Class) -> u32 {
    (sum(&id.0) & !PERSONAL) | u32::from(class == Class::Personal)
}

/// A secret that a caller follows.
pub struct ObservedSecret {
    /// As the caller wrote it.
    pub name: String,
    read: ReadValue,
    /// The checksum of the version that the client has.
    last: Option<u32>,
    /// The revision at which the client last received a value. It keeps the value after a refusal.
    received: Option<Revision>,
}

impl ObservedSecret {
    pub fn new(name: &str) -> Result<Self, RequestError> {
        let read = ReadValue {
            name: name.parse::<SecretName>()?,
            selector: Selector::Label(Label::Current),
        };
        Ok(Self { name: name.into(), read, last: None, received: None })
    }

    /// What the caller must be allowed to do.
    pub fn action(&self) -> Action<'_> {
        Action::Read(&self.read)
    }

    /// Forgets what the client has, so that it gets the secret again.
    pub fn forget(&mut self) {
        self.last = None;
    }

    /// Wakes the stream when another version may apply than that with the checksum `current`.
    fn subscribe(&self, view: &TenantView, listener: &Listener, current: u32) {
        let (name, reader) = (&self.read.name, RowReader::of(view));
        let is_read = Resolver::new(&reader).lineage(name.environment.as_ref()).is_ok()
            && reader.scan(&key::secrets(&name.application, &name.key)).is_ok();

        // An erasure need not change the rows of the secret.
        if is_read && current & PERSONAL == 0 {
            let reads = Arc::new(reader.read_set());
            listener.subscribe(Subject::Secret(name.clone()), &reads, view.revision());
        } else {
            listener.subscribe_to_all(view.revision());
        }
    }

    /// Whether the value that the client has was erased, with its subject or with the whole tenant.
    fn is_erased(&self, view: &TenantView, rejection: &Rejection) -> bool {
        let is_personal = self.last.is_some_and(|last| last & PERSONAL != 0);
        let is_shredded_after = |received| {
            let erasures = record::newest(view, ERASURES_CHECKED).unwrap_or_default();
            erasures.iter().any(|it| it.erasure.what == Erased::Tenant && it.revision > received)
        };
        is_personal && is_gone(rejection) || self.received.is_some_and(is_shredded_after)
    }

    /// Returns a message if the client does not have the current version. `known`: what it had when it connected.
    pub async fn check_for_change(
        &mut self,
        view: &TenantView,
        principal: &Principal,
        caller: &ObservingCaller,
        known: Option<EventId>,
    ) -> Result<Option<WatchConfigResponse>, RequestError> {
        let permitted = authorize(view, principal, self.action());
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        permitted?;
        let ObservingCaller { delivery, ctx, .. } = caller;
        self.last = self.last.or(known.map(|known| known.sum));
        self.received = self.received.or(known.map(|known| known.revision));

        let stored = match caller.answer(view, principal, &self.read) {
            Ok(stored) => Some(stored),
            Err(RequestError::Rejection(why)) if self.is_erased(view, &why) => None,
            Err(error) => return Err(error),
        };
        let version = stored.as_ref().map(|stored| &stored.secret.version);
        let current = version.map_or(ERASED, |version| checksum(version.id, version.class));
        self.subscribe(view, &caller.listener, current);
        if self.last == Some(current) {
            return Ok(None);
        }

        let content = if let Some(stored) = stored {
            // The deadline of the request was for opening the stream.
            let deadline = Instant::now() + delivery.pipeline.settings.request_timeout();
            let ctx = RequestContext {
                deadline,
                callers_deadline: None,
                allows_stale: true,
                ..ctx.clone()
            };
            let (secret, value) =
                Secrets::new(&delivery.pipeline).reveal_stored(&ctx, stored).await?;
            let (value, version) = (STANDARD.encode(value.expose()), &secret.version);
            let name = secret.name.to_string();
            self.received = Some(view.revision());
            json!({"value": value, "version": version.number, "name": name})
        } else {
            json!({"value": "", "version": 0, "name": self.name})
        };
        self.last = Some(current);
        Ok(Some(WatchConfigResponse {
            body: Some(content.to_string().into()),
            // A rollback returns to an older version, which clients must not take for old data.
            revision: view.revision(),
            read_revision: view.revision(),
            sum: current,
            has_secrets: true,
            ..WatchConfigResponse::default()
        }))
    }
}

/// Whether a secret cannot be restored.
fn is_gone(rejection: &Rejection) -> bool {
    matches!(
        rejection.feature(),
        Some(SecretRejection::Erased { .. } | SecretRejection::NotFound { .. })
    )
}
