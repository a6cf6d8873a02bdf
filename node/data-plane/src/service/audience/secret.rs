//! A secret in a stream of documents.
//!
//! ```text
//!   configuration or access rules changed -> check the permission -> another version than the client has?
//!                                                                      -> read it as `SecretService.Get` does, with a record
//! ```
//!
//! A client that connects again with the current version causes no record: no value leaves the member.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_document_http::event_id::EventId;
use meridian_domain::access::{Action, Principal, authorize};
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::{Label, SecretName, SecretRejection, Selector, VersionId};
use meridian_domain::view::View as _;
use meridian_proto::api::v1::WatchConfigResponse;
use meridian_storage::store::view::TenantView;
use serde_json::json;

use crate::audience::outcome::sum;
use crate::service::audience::observation::ObservingCaller;
use crate::status::RequestError;

/// Stands for the version of an erased secret. As in documents, it is empty, so that programs and their caches forget the value.
const ERASED: VersionId = VersionId([0; 16]);

/// A secret that a caller follows.
pub struct ObservedSecret {
    /// As the caller wrote it.
    pub name: String,
    read: ReadValue,
    /// The version that the client has.
    last: Option<VersionId>,
}

impl ObservedSecret {
    pub fn new(name: &str) -> Result<Self, RequestError> {
        let read = ReadValue {
            name: name.parse::<SecretName>()?,
            selector: Selector::Label(Label::Current),
        };
        Ok(Self { name: name.into(), read, last: None })
    }

    /// What the caller must be allowed to do.
    pub fn action(&self) -> Action<'_> {
        Action::Read(&self.read)
    }

    /// Forgets what the client has, so that it gets the secret again.
    pub fn forget(&mut self) {
        self.last = None;
    }

    /// Returns a message if the client does not have the current version. `known`: what it had when it connected.
    pub async fn check_for_change(
        &mut self,
        (view, principal): (&TenantView, &Principal),
        caller: &ObservingCaller,
        known: Option<EventId>,
    ) -> Result<Option<WatchConfigResponse>, RequestError> {
        let permitted = authorize(view, principal, self.action());
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        permitted?;
        let ObservingCaller { lock_queue, ctx, tenant, .. } = caller;
        let current = match lock_queue.pipeline.answer_from_view(tenant, ctx, &self.read) {
            Ok(stored) => stored.content.secret.version.id,
            Err(RequestError::Rejection(rejection))
                if matches!(rejection.feature(), Some(SecretRejection::Erased { .. })) =>
            {
                ERASED
            }
            Err(error) => return Err(error),
        };
        if self.last == Some(current) || known.is_some_and(|known| known.sum == sum(&current.0)) {
            self.last = Some(current);
            return Ok(None);
        }
        let (id, content) = if current == ERASED {
            (ERASED, json!({"value": "", "version": 0, "name": self.name}))
        } else {
            let (secret, value) = lock_queue.pipeline.read_secret(ctx, &self.read).await?;
            let (value, name) = (STANDARD.encode(value.expose()), secret.name.to_string());
            (
                secret.version.id,
                json!({"value": value, "version": secret.version.number, "name": name}),
            )
        };
        self.last = Some(id);
        Ok(Some(WatchConfigResponse {
            body: Some(content.to_string().into()),
            // A rollback returns to an older version, which clients must not take for old data.
            revision: view.revision(),
            read_revision: view.revision(),
            // Not of the value, which could be guessed with it.
            sum: sum(&id.0),
            has_secrets: true,
            ..WatchConfigResponse::default()
        }))
    }
}
