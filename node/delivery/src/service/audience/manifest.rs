//! The [manifest](meridian_domain::config::manifest) of an application in a stream of documents.
//!
//! Its secrets are checked, revealed and recorded like those of a document.

use meridian_document_http::event_id::EventId;
use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::document::{DeniedSecret, RevealedDocument, visible_secrets};
use meridian_documents::secrets::recipient::Recipient;
use meridian_domain::access::{Action, Principal, authorize};
use meridian_domain::config::format::json;
use meridian_domain::config::layer::Target;
use meridian_domain::config::manifest::{Manifest, ReadManifest};
use meridian_domain::config::name::Application;
use meridian_domain::view::View as _;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::WatchConfigResponse;
use meridian_storage::store::view::TenantView;

use crate::audience::outcome::sum;
use crate::audience::wakeup::Subject;
use crate::service::audience::observation::ObservingCaller;

/// A manifest that a caller follows.
pub struct ObservedManifest {
    read: ReadManifest,
    /// The checksum of the state that the client has.
    last: Option<u32>,
}

impl ObservedManifest {
    pub fn new(application: Application, target: Target) -> Self {
        Self { read: ReadManifest { application, target, needs_reveal: false }, last: None }
    }

    pub fn application(&self) -> &Application {
        &self.read.application
    }

    /// The action that was last checked.
    pub fn action(&self) -> Action<'_> {
        Action::Read(&self.read)
    }

    /// Forgets the state of the client, so that it gets the manifest again.
    pub fn forget(&mut self) {
        self.last = None;
    }

    /// Returns a message if the client has another state. `known` is its state when it connected.
    pub async fn check_for_change(
        &mut self,
        view: &TenantView,
        principal: &Principal,
        caller: &ObservingCaller,
        known: Option<EventId>,
    ) -> Result<Option<WatchConfigResponse>, RequestError> {
        let ObservingCaller { delivery, ctx, tenant, listener, .. } = caller;
        self.read.needs_reveal = false;
        let manifest = caller.answer(view, principal, &self.read)?;
        let subject = Subject::Manifest(self.read.application.clone(), self.read.target.clone());
        listener.subscribe(subject, &manifest.reads, view.revision());

        // The permission on all secrets comes first, because the denial of a single one names it.
        let has_secrets = !manifest.secrets.secrets.is_empty();
        self.read.needs_reveal = has_secrets;
        let environment = self.read.target.environment.as_ref();
        let visible = authorize(view, principal, self.action()).and_then(|_| {
            visible_secrets(view, principal, environment, &manifest.secrets, Recipient::Program)
                .map_err(DeniedSecret::into_rejection)
        });
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        let visible = visible?;

        let sum = checksum(&manifest);
        self.last = self.last.or(known.map(|known| known.sum));
        if self.last == Some(sum) {
            return Ok(None);
        }

        let Manifest { value, secrets, .. } = &manifest;
        let revealed = match visible.filter(|_| has_secrets) {
            Some(visible) => {
                Secrets::new(&delivery.pipeline)
                    .reveal_secrets(tenant, ctx, value, secrets, &visible, Recipient::Program)
                    .await?
            }
            None => RevealedDocument { value: (**value).clone(), binary: vec![], masked: vec![] },
        };
        self.last = Some(sum);
        Ok(Some(WatchConfigResponse {
            body: Some(json::write(&revealed.value).into()),
            binary: revealed.binary.iter().map(ToString::to_string).collect(),
            // A deletion leaves no row with a revision.
            revision: view.revision(),
            read_revision: view.revision(),
            sum,
            has_secrets,
            ..WatchConfigResponse::default()
        }))
    }
}

/// It covers the versions of secrets instead of their values, which could be guessed with it.
fn checksum(manifest: &Manifest) -> u32 {
    let mut bytes = json::write(&manifest.value).into_bytes();
    bytes.extend(manifest.secrets.secrets.iter().flat_map(|secret| secret.version.id.0));
    sum(&bytes)
}
