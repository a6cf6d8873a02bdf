//! Secrets in documents: which of them a caller may see, and documents with their values.
//!
//! The domain resolves documents with masked secrets. Everything that serves documents to applications calls
//! [`Secrets::reveal_document`]; everything else shows the masks. A program never receives a mask as a value: without the
//! permission to read a secret it gets an error ([`Recipient`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_domain::access::{Action, Principal, authorize};
use meridian_domain::config::name::Environment;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::ResolvedDocument;
use meridian_domain::config::value::Value;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::read::ReadValue;
use meridian_domain::secret::resolve::{AppliedSecret, DocumentSecrets, check_revealed_bytes};
use meridian_domain::secret::{
    Class, Label, SecretName, SecretRejection, Selector, VersionId, rows,
};
use meridian_domain::view::View;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

use super::recipient::Recipient;
use super::{Secrets, flags, open, unreadable};

/// What an observer may see of the secrets of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VisibleSecrets {
    /// For each secret, its version if the observer may see it.
    pub versions: Vec<Option<VersionId>>,
    /// Feature flags that contain another secret, with the reason for the observer.
    pub withheld: BTreeMap<Box<str>, String>,
}

/// A secret that a program needs and may not read.
pub struct DeniedSecret {
    read: ReadValue,
    rejection: Rejection,
}

/// Decides which secrets of a document a caller may see. `None` if the document stays masked.
pub fn visible_secrets(
    view: &dyn View,
    principal: &Principal,
    environment: Option<&Environment>,
    secrets: &DocumentSecrets,
    recipient: Recipient,
) -> Result<Option<Arc<VisibleSecrets>>, DeniedSecret> {
    let mut visible = VisibleSecrets::default();
    for (index, secret) in secrets.secrets.iter().enumerate() {
        let mut read = ReadValue {
            name: secret.name.at(environment.cloned()),
            selector: Selector::Label(Label::Current),
        };
        let mut decision = authorize(view, principal, Action::Read(&read));
        if decision.is_ok() && secrets.no_longer_inherited.contains(&secret.name) {
            read.name = secret.name.clone();
            decision = authorize(view, principal, Action::Read(&read));
        }

        let version = match decision {
            Ok(_) => (!is_erased(view, secret)).then_some(secret.version.id),
            Err(_) if recipient == Recipient::Person => None,
            Err(rejection) => {
                let is_in_flags = recipient == Recipient::FlagEvaluation
                    && flags::withhold(secrets, index, &rejection, &mut visible.withheld);
                if !is_in_flags {
                    return Err(DeniedSecret { read, rejection });
                }
                None
            }
        };
        visible.versions.push(version);
    }
    // A program gets a document without masks, also if all values were erased.
    let is_revealed =
        recipient != Recipient::Person || visible.versions.iter().any(Option::is_some);
    Ok(is_revealed.then(|| Arc::new(visible)))
}

/// The visible secrets at some places of a document.
pub fn revealed_names(
    secrets: &DocumentSecrets,
    visible: &VisibleSecrets,
    is_selected: impl Fn(&Pointer) -> bool,
) -> Vec<SecretName> {
    let places = secrets.places().filter(|(pointer, _)| is_selected(pointer));
    let indexes: BTreeSet<usize> = places.flat_map(|(_, indexes)| indexes).collect();
    let each = secrets.secrets.iter().zip(&visible.versions).enumerate();
    let each = each.filter(|(index, (_, version))| version.is_some() && indexes.contains(index));
    each.map(|(_, (secret, _))| secret.name.clone()).collect()
}

/// Whether a personal value was erased, or lost with the keys of the tenant. Its version stays while documents refer to it.
fn is_erased(view: &dyn View, secret: &AppliedSecret) -> bool {
    let subject = || match rows::sealed_value(view, &secret.name, secret.version.number)? {
        Some(sealed) => rows::subject_of_value(view, &sealed),
        None => Ok(None),
    };
    secret.version.class == Class::Personal && matches!(subject(), Ok(None))
}

/// The document that a reader receives.
pub struct RevealedDocument {
    pub value: Value,
    /// The places whose whole text is the Base64 of a binary secret.
    pub binary: Vec<Pointer>,
    /// The places with a mask.
    pub masked: Vec<Pointer>,
}

/// Places in a document with secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretPlaces {
    /// Those whose whole text is the Base64 of a binary secret.
    pub binary: Vec<Pointer>,
    /// Those with a mask.
    pub masked: Vec<Pointer>,
}

/// All places with secrets.
pub fn all_places(secrets: &DocumentSecrets) -> Vec<Pointer> {
    secrets.places().map(|(pointer, _)| pointer.clone()).collect()
}

impl DeniedSecret {
    /// The reason, for a denial that is recorded already.
    pub fn into_rejection(self) -> Rejection {
        self.rejection
    }
}

impl Secrets<'_> {
    /// The error for a program that may not read a secret. The denial is recorded before this returns.
    pub async fn deny_secret(
        self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        denied: DeniedSecret,
    ) -> RequestError {
        let DeniedSecret { read, rejection } = denied;
        self.pipeline.denied(tenant, ctx, Action::Read(&read), rejection).await
    }

    /// The document with the values of the visible secrets. They are recorded before this returns.
    pub async fn reveal_secrets(
        self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        masked: &Value,
        secrets: &DocumentSecrets,
        visible: &VisibleSecrets,
        recipient: Recipient,
    ) -> Result<RevealedDocument, RequestError> {
        let revealed = self.reveal_unrecorded(tenant, masked, secrets, visible, recipient).await?;
        let names = revealed_names(secrets, visible, |_| true);
        self.pipeline.audit_revealed_secrets(tenant, ctx, &names).await?;
        Ok(revealed)
    }

    /// As [`Self::reveal_secrets`], for callers that record later which values leave this member.
    pub async fn reveal_unrecorded(
        self,
        tenant: &Arc<Tenant>,
        masked: &Value,
        secrets: &DocumentSecrets,
        visible: &VisibleSecrets,
        recipient: Recipient,
    ) -> Result<RevealedDocument, RequestError> {
        self.until_keys_are_ready().await;
        let (values, binary) = self.open_secrets(tenant, secrets, &visible.versions, recipient)?;
        let mut value = secrets.reveal(masked, &values)?;
        flags::add_withheld(&mut value, &visible.withheld);
        let is_binary = |(pointer, mut indexes): (&Pointer, _)| {
            let index = Iterator::next(&mut indexes).filter(|index| binary.contains(index))?;
            let encoded = values.get(index)?.as_deref()?;
            // Otherwise the secret is only a part of the text.
            let is_whole =
                matches!(value.at(pointer), Some(Value::Text(text)) if **text == *encoded);
            is_whole.then(|| pointer.clone())
        };
        let binary = secrets.places().filter_map(is_binary).collect();
        let is_masked = |index: usize| values.get(index).is_none_or(Option::is_none);
        let masked = secrets
            .places()
            .filter_map(|(pointer, mut indexes)| indexes.any(is_masked).then(|| pointer.clone()));
        let masked = masked.collect();
        Ok(RevealedDocument { value, binary, masked })
    }

    /// Decrypts the visible secrets of a document. Also returns the indexes of the binary ones.
    ///
    /// Values that nobody can read any more are masked for people. A program gets an empty text for an erased one, so that it
    /// forgets the value and still receives the rest of the document. The values of withheld flags are empty, too.
    fn open_secrets(
        self,
        tenant: &Arc<Tenant>,
        secrets: &DocumentSecrets,
        visible: &[Option<VersionId>],
        recipient: Recipient,
    ) -> Result<(Vec<Option<Box<str>>>, Vec<usize>), RequestError> {
        let view = tenant.view();
        let cipher = self.tenant_cipher(tenant, &view)?;
        let (mut values, mut binary, mut bytes) = (vec![], vec![], 0);
        for (index, (secret, visible)) in secrets.secrets.iter().zip(visible).enumerate() {
            if visible.is_none() {
                values.push((recipient != Recipient::Person).then(|| "".into()));
                continue;
            }
            if secrets.forgotten.contains(&secret.name) {
                if recipient != Recipient::Person {
                    return Err(SecretRejection::Forgotten { name: secret.name.to_string() }.into());
                }
                values.push(None);
                continue;
            }
            let Some(sealed) = rows::sealed_value(&view, &secret.name, secret.version.number)?
            else {
                // Possible if the document is an old one.
                if recipient != Recipient::Person {
                    let why = format!("version {} was deleted", secret.version.number);
                    return Err(unreadable(&secret.name, why));
                }
                values.push(None);
                continue;
            };
            let Some(cipher) = &cipher else {
                return Err(unreadable(&secret.name, "the keys of the tenant were destroyed"));
            };
            let subject = rows::subject_of_value(&view, &sealed)?;
            let value = open(cipher, secret, &sealed, subject.as_deref())?;
            bytes += value.expose().len();
            check_revealed_bytes(bytes)?;
            // Documents are text, so binary values are encoded.
            values.push(Some(match std::str::from_utf8(value.expose()) {
                Ok(text) => text.into(),
                Err(_) => {
                    binary.push(index);
                    STANDARD.encode(value.expose()).into()
                }
            }));
        }
        Ok((values, binary))
    }

    /// Decides which secrets of a document the caller may see now. `None` if the document stays as it is.
    pub async fn visible_secrets(
        self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        secrets: &DocumentSecrets,
        recipient: Recipient,
    ) -> Result<Option<Arc<VisibleSecrets>>, RequestError> {
        let tenant = self.pipeline.known_tenant(ctx)?;
        let visible = {
            let view = tenant.view();
            let principal = self.pipeline.authn.principal(&view, &ctx.requester)?;
            visible_secrets(&view, &principal, environment, secrets, recipient)
        };
        match visible {
            Ok(visible) => Ok(visible),
            Err(denied) => Err(self.deny_secret(&tenant, ctx, denied).await),
        }
    }

    /// Puts the values that the caller may see into a document. Returns the places of binary and masked values.
    pub async fn reveal_document(
        self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        document: &mut Arc<Value>,
        secrets: Option<&Arc<DocumentSecrets>>,
        recipient: Recipient,
    ) -> Result<SecretPlaces, RequestError> {
        let Some(secrets) = secrets else {
            return Ok(SecretPlaces::default());
        };
        let visible = self.visible_secrets(ctx, environment, secrets, recipient).await?;
        let Some(visible) = visible else {
            return Ok(SecretPlaces { binary: vec![], masked: all_places(secrets) });
        };
        let tenant = self.pipeline.known_tenant(ctx)?;
        let revealed =
            self.reveal_secrets(&tenant, ctx, document, secrets, &visible, recipient).await?;
        *document = Arc::new(revealed.value);
        Ok(SecretPlaces { binary: revealed.binary, masked: revealed.masked })
    }

    /// Puts the values of secrets into documents for a program, and into their parts.
    pub async fn reveal_documents(
        self,
        ctx: &RequestContext,
        environment: Option<&Environment>,
        documents: &mut [ResolvedDocument],
    ) -> Result<(), RequestError> {
        for resolved in documents {
            let Some(secrets) = resolved.secrets.clone() else {
                continue;
            };
            let (value, program) = (&mut resolved.value, Recipient::Program);
            // A program gets all values or an error.
            self.reveal_document(ctx, environment, value, Some(&secrets), program).await?;
            let leaves = resolved.parts.iter_mut().flat_map(|part| &mut part.leaves);
            // A null removes the value of a lower layer.
            for leaf in leaves.filter(|leaf| leaf.value != Value::Null) {
                if let Some(value) = resolved.value.at(&leaf.pointer) {
                    leaf.value = value.clone();
                }
            }
        }
        Ok(())
    }
}
