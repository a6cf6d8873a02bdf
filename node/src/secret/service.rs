//! The secret service. [`meridian_documents::secrets`] encrypts and decrypts the values.

use std::sync::Arc;

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::keys::stored_tenant_keys;
use meridian_documents::secrets::tokens::{GivenTokens, TokenMode};
use meridian_domain::access::Action;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::secret::destroyed_keys::{DestroyKeys, ReadDestroyedKeys, RestoreKeys};
use meridian_domain::secret::detection::DetectionMode;
use meridian_domain::secret::masks::{MaskedValues, ReadMasks, SetMask};
use meridian_domain::secret::read::{Describe, List, ListDeleted, ReadDetection, ReadValue};
use meridian_domain::secret::restore::{RestoreSecrets, SecretRow};
use meridian_domain::secret::write::{DELETED_MS, SecretOperation, SetDetection};
use meridian_domain::secret::{
    KeyNumber, Label, Mask, SecretName, SecretRejection, Selector, rows,
};
use meridian_domain::text::excerpt;
use meridian_keyring::Key;
use meridian_keyring::tenant::Purpose;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::stale;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::secret_service_server::SecretService;
use meridian_proto::api::v1::{
    CleanHistoryRequest, CleanHistoryResponse, DeleteSecretRequest, DeleteSecretResponse,
    DestroySecretKeysRequest, DestroySecretKeysResponse, DestroySecretRequest,
    DestroySecretResponse, DestroyTokenKeyRequest, DestroyTokenKeyResponse, DetokenizeRequest,
    DetokenizeResponse, GetSecretRequest, GetSecretResponse, ListDeletedSecretsRequest,
    ListDeletedSecretsResponse, ListSecretsRequest, ListSecretsResponse, LockSecretKeysRequest,
    LockSecretKeysResponse, PurgeSecretKeysRequest, PurgeSecretKeysResponse, PutSecretRequest,
    PutSecretResponse, RestoreSecretsRequest, RestoreSecretsResponse, RetokenizeRequest,
    RetokenizeResponse, RollbackSecretRequest, RollbackSecretResponse, RotateSecretKeysRequest,
    RotateSecretKeysResponse, RotateSecretRequest, RotateSecretResponse, SecretDataKey,
    SecretDetectionRequest, SecretDetectionResponse, SecretDetectionSetting, SecretKeysRequest,
    SecretKeysResponse, SecretMask, SecretMasksRequest, SecretMasksResponse,
    SetSecretDetectionRequest, SetSecretDetectionResponse, SetSecretMaskRequest,
    SetSecretMaskResponse, ShowSecretRequest, ShowSecretResponse, TokenizeRequest,
    TokenizeResponse, UndeleteSecretKeysRequest, UndeleteSecretKeysResponse, UndeleteSecretRequest,
    UndeleteSecretResponse, UnlockSecretKeysRequest, UnlockSecretKeysResponse,
};
use rand::RngExt as _;
use tonic::{Request, Response};
use zeroize::Zeroizing;

use super::wire;
use crate::changes::description::describe_secret;
use crate::rotation::replacement;
use crate::subject::origins;

/// The length of a random value if the request contains none.
const LENGTH_DEFAULT: u32 = 32;
/// The characters of random values: those that need no quoting in files, URLs and commands.
const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

pub struct SecretApi {
    pipeline: Arc<Pipeline>,
}

impl SecretApi {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Stores a value as the new CURRENT version.
    async fn store(
        &self,
        ctx: &RequestContext,
        request: &PutSecretRequest,
    ) -> Result<PutSecretResponse, RequestError> {
        let (name, value, subject) = (name(&request.name)?, &request.value, &request.subject);
        let written = Secrets::new(&self.pipeline)
            .write_sealed(ctx, &name, value, subject, |sealed| wire::put(request, sealed))
            .await?;
        let environments = self.served_environments(ctx, &name);
        Ok(PutSecretResponse {
            version: written.content,
            revision: written.revision,
            environments,
            description: describe_secret(&self.pipeline, ctx, &name, written.revision),
        })
    }

    /// The environments that get a secret that was just written. The write has succeeded, so nothing here may fail it.
    fn served_environments(&self, ctx: &RequestContext, name: &SecretName) -> Vec<String> {
        let found = self.pipeline.store.tenant_named(ctx.tenant.as_str()).and_then(|tenant| {
            let view = tenant.view();
            let principal = self.pipeline.authn.principal(&view, &ctx.requester).ok()?;
            meridian_domain::secret::write::served_environments(ctx.call(&view, &principal), name)
                .ok()
        });
        found.iter().flatten().map(ToString::to_string).collect()
    }

    async fn write(
        &self,
        ctx: &RequestContext,
        name: &SecretName,
        operation: SecretOperation,
    ) -> Result<i64, RequestError> {
        let written = Secrets::new(&self.pipeline).write_secret(ctx, name, operation);
        Ok(written.await?.revision)
    }

    /// Destroys the keys of the tenant. The caller confirms it with the name of the tenant.
    async fn destroy_keys_of(
        &self,
        ctx: &RequestContext,
        tenant: &str,
        permanently: bool,
    ) -> Result<i64, RequestError> {
        let destroy = Intent::feature(DestroyKeys { permanently });
        // Checked first: others get the same answer, whatever they send.
        let own = self.pipeline.tenant(ctx).await?;
        self.pipeline.permit(ctx, &own, Action::Write(&destroy)).await?;
        if tenant != ctx.tenant.as_str() {
            return Err(rejected(SecretRejection::NotConfirmed));
        }
        let written = self.pipeline.write(ctx, destroy).await?;
        Secrets::new(&self.pipeline).forget_destroyed_keys();
        Ok(written.revision)
    }
}

fn name(text: &str) -> Result<SecretName, RequestError> {
    let name: Result<SecretName, ConfigRejection> = text.parse();
    Ok(name?)
}

/// The application of a list; `None` for all.
fn application(name: &str) -> Result<Option<Application>, RequestError> {
    let given = (!name.is_empty()).then(|| Application::new(name));
    Ok(given.transpose()?)
}

/// The name of a kind of values, which has no environment.
fn kind(text: &str) -> Result<SecretName, RequestError> {
    Ok(SecretName::parse(text)?)
}

fn token_mode(name: &str) -> Result<TokenMode, RequestError> {
    match name {
        "" | "random" => Ok(TokenMode::Random),
        "deterministic" => Ok(TokenMode::Deterministic),
        "encrypted" => Ok(TokenMode::Encrypted),
        "format" => Ok(TokenMode::Format),
        _ => Err(rejected(SecretRejection::UnknownTokenMode)),
    }
}

fn given_tokens(
    name: &str,
    mode: &str,
    tokens: Vec<String>,
    key: u32,
) -> Result<GivenTokens, RequestError> {
    Ok(GivenTokens {
        name: kind(name)?,
        mode: token_mode(mode)?,
        key: (key != 0).then_some(KeyNumber(key)),
        tokens,
    })
}

fn rejected(rejection: SecretRejection) -> RequestError {
    rejection.into()
}

fn random_text(length: u32) -> Result<Zeroizing<String>, RequestError> {
    let length = if length == 0 { LENGTH_DEFAULT } else { length };
    if !(16..=1024).contains(&length) {
        return Err(rejected(SecretRejection::InvalidLength));
    }
    let mut random = rand::rng();
    let characters = (0..length).map(|_| {
        let index = random.random_range(0..ALPHABET.len());
        ALPHABET.get(index).map_or('0', |byte| char::from(*byte))
    });
    Ok(Zeroizing::new(characters.collect()))
}

fn tenant_key(bytes: &Bytes) -> Result<Key, RequestError> {
    Key::from_slice(bytes).ok_or_else(|| rejected(SecretRejection::InvalidKey))
}

fn purpose(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Fingerprint => "fingerprint",
        Purpose::Secret => "secret",
        Purpose::Pan => "pan",
        Purpose::Personal => "personal",
    }
}

#[meridian_macros::async_service]
impl SecretService for SecretApi {
    async fn put(&self, request: Request<PutSecretRequest>) -> Answer<PutSecretResponse> {
        let ctx = self.pipeline.context(&request)?;
        Ok(Response::new(self.store(&ctx, request.get_ref()).await?))
    }

    async fn get(&self, request: Request<GetSecretRequest>) -> Answer<GetSecretResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        ctx.allows_stale = stale::is_allowed(request.metadata().as_ref());
        let request = request.get_ref();
        let selector = wire::selector(request.version, &request.label).map_err(rejected)?;
        let read = ReadValue { name: name(&request.name)?, selector };
        if request.masked {
            let (secret, shown) =
                Secrets::new(&self.pipeline).read_masked_secret(&ctx, read).await?;
            return Ok(Response::new(GetSecretResponse {
                value: shown.into(),
                version: secret.version.number,
                name: secret.name.to_string(),
            }));
        }
        let (secret, value) = Secrets::new(&self.pipeline).read_secret(&ctx, &read).await?;
        meridian_member::named_tenant::set(&ctx.tenant);
        Ok(Response::new(GetSecretResponse {
            value: Bytes::copy_from_slice(value.expose()),
            version: secret.version.number,
            name: secret.name.to_string(),
        }))
    }

    async fn show(&self, request: Request<ShowSecretRequest>) -> Answer<ShowSecretResponse> {
        let name = name(&request.get_ref().name)?;
        let found = self.pipeline.read_for(&request, Describe { name }).await?;
        Ok(Response::new(ShowSecretResponse {
            secret: Some(wire::secret(&found.secret)),
            used_by: found.used_by.iter().map(ToString::to_string).collect(),
        }))
    }

    async fn list(&self, request: Request<ListSecretsRequest>) -> Answer<ListSecretsResponse> {
        let application = application(&request.get_ref().application)?;
        let found = self.pipeline.read_for(&request, List { application }).await?;
        Ok(Response::new(ListSecretsResponse { secrets: found.iter().map(wire::secret).collect() }))
    }

    async fn rotate(&self, request: Request<RotateSecretRequest>) -> Answer<RotateSecretResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.get_ref();
        let (name, value) = (name(&request.name)?, random_text(request.length)?);
        let rotated = replacement::rotate(&self.pipeline, &ctx, &name, request.length).await?;
        if let Some(rotated) = rotated {
            return Ok(Response::new(RotateSecretResponse {
                version: rotated.content,
                revision: rotated.revision,
                environments: self.served_environments(&ctx, &name),
                description: describe_secret(&self.pipeline, &ctx, &name, rotated.revision),
            }));
        }

        // Only an existing secret is rotated, so that a misspelt name does not create one.
        let tenant = self.pipeline.tenant(&ctx).await?;
        let versions = rows::versions(&tenant.view(), &name)?.0;
        let current = versions.labelled(Label::Current);
        // A missing secret has no current version; then the write reports what is wrong, with the caller's permissions.
        let put = PutSecretRequest {
            name: request.name.clone(),
            value: Bytes::from_owner(Zeroizing::new(value.as_bytes().to_vec())),
            expected_version: Some(current.unwrap_or(u32::MAX)),
            ..PutSecretRequest::default()
        };
        let written = self.store(&ctx, &put).await;
        let PutSecretResponse { version, revision, environments, description } =
            written.map_err(|error| match error {
                RequestError::Rejection(rejection)
                    if current.is_none()
                        && matches!(
                            rejection.feature(),
                            Some(SecretRejection::Conflict { .. })
                        ) =>
                {
                    let name = name.to_string();
                    rejected(SecretRejection::NotFound { name })
                }
                other => other,
            })?;
        Ok(Response::new(RotateSecretResponse { version, revision, environments, description }))
    }

    async fn rollback(
        &self,
        request: Request<RollbackSecretRequest>,
    ) -> Answer<RollbackSecretResponse> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.get_ref();
        let name = name(&request.name)?;
        let version = match request.version {
            0 => {
                let describe = Describe { name: name.clone() };
                let read = self.pipeline.read(&ctx, &describe, Consistency::Linearizable);
                let found = read.await?.content.secret.versions;
                let previous = found.find(Selector::Label(Label::Previous));
                let previous = previous.map_err(|why| rows::rejected(&name, why));
                previous?.number
            }
            number => number,
        };
        let written = replacement::roll_back(&self.pipeline, &ctx, &name, version).await?;
        let (version, revision) = (written.content, written.revision);
        Ok(Response::new(RollbackSecretResponse {
            version,
            revision,
            environments: self.served_environments(&ctx, &name),
            description: describe_secret(&self.pipeline, &ctx, &name, revision),
        }))
    }

    async fn delete(&self, request: Request<DeleteSecretRequest>) -> Answer<DeleteSecretResponse> {
        let ctx = self.pipeline.context(&request)?;
        let name = name(&request.get_ref().name)?;
        let revision = self.write(&ctx, &name, SecretOperation::Delete).await?;
        Ok(Response::new(DeleteSecretResponse {
            revision,
            description: describe_secret(&self.pipeline, &ctx, &name, revision),
        }))
    }

    async fn list_deleted(
        &self,
        request: Request<ListDeletedSecretsRequest>,
    ) -> Answer<ListDeletedSecretsResponse> {
        let application = application(&request.get_ref().application)?;
        let found = self.pipeline.read_for(&request, ListDeleted { application }).await?;
        let secrets = found.iter().map(wire::deleted).collect();
        Ok(Response::new(ListDeletedSecretsResponse { secrets }))
    }

    async fn undelete(
        &self,
        request: Request<UndeleteSecretRequest>,
    ) -> Answer<UndeleteSecretResponse> {
        let ctx = self.pipeline.context(&request)?;
        let name = name(&request.get_ref().name)?;
        let written = Secrets::new(&self.pipeline)
            .write_secret(&ctx, &name, SecretOperation::Restore)
            .await?;
        let (version, revision) = (written.content, written.revision);
        Ok(Response::new(UndeleteSecretResponse {
            version,
            revision,
            description: describe_secret(&self.pipeline, &ctx, &name, revision),
        }))
    }

    async fn destroy(
        &self,
        request: Request<DestroySecretRequest>,
    ) -> Answer<DestroySecretResponse> {
        let ctx = self.pipeline.context(&request)?;
        let name = name(&request.get_ref().name)?;
        let revision = self.write(&ctx, &name, SecretOperation::Destroy).await?;
        Ok(Response::new(DestroySecretResponse {
            revision,
            description: describe_secret(&self.pipeline, &ctx, &name, revision),
        }))
    }

    async fn tokenize(&self, request: Request<TokenizeRequest>) -> Answer<TokenizeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let TokenizeRequest { name: of, mode, values } = request.into_inner();
        let (name, mode) = (kind(&of)?, token_mode(&mode)?);
        let (tokens, key) =
            Secrets::new(&self.pipeline).tokenize(&ctx, &name, mode, &values).await?;
        let key = key.0;
        Ok(Response::new(TokenizeResponse { tokens, key }))
    }

    async fn detokenize(&self, request: Request<DetokenizeRequest>) -> Answer<DetokenizeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let DetokenizeRequest { name, mode, tokens, key, masked } = request.into_inner();
        let given = given_tokens(&name, &mode, tokens, key)?;
        let values = if masked {
            Secrets::new(&self.pipeline).detokenize_masked(&ctx, &given).await?
        } else {
            Secrets::new(&self.pipeline).detokenize(&ctx, &given).await?
        };
        Ok(Response::new(DetokenizeResponse { values }))
    }

    async fn retokenize(&self, request: Request<RetokenizeRequest>) -> Answer<RetokenizeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let RetokenizeRequest { name, mode, tokens, key } = request.into_inner();
        let given = given_tokens(&name, &mode, tokens, key)?;
        let (tokens, key) = Secrets::new(&self.pipeline).retokenize(&ctx, &given).await?;
        let key = key.0;
        Ok(Response::new(RetokenizeResponse { tokens, key }))
    }

    async fn masks(&self, request: Request<SecretMasksRequest>) -> Answer<SecretMasksResponse> {
        let found = self.pipeline.read_for(&request, ReadMasks).await?;
        let masks = found.iter().map(|(of, name, mask)| SecretMask {
            name: name.to_string(),
            tokens: *of == MaskedValues::Tokens,
            mask: mask.name().into(),
        });
        Ok(Response::new(SecretMasksResponse { masks: masks.collect() }))
    }

    async fn set_mask(
        &self,
        request: Request<SetSecretMaskRequest>,
    ) -> Answer<SetSecretMaskResponse> {
        let given = request.get_ref().mask.clone().unwrap_or_default();
        let unknown =
            || rejected(SecretRejection::UnknownMask { mask: excerpt(&given.mask).into() });
        let set = SetMask {
            of: if given.tokens { MaskedValues::Tokens } else { MaskedValues::Secret },
            name: kind(&given.name)?,
            mask: Mask::named(&given.mask).ok_or_else(unknown)?,
        };
        let revision = self.pipeline.write_for(&request, set).await?;
        Ok(Response::new(SetSecretMaskResponse { revision }))
    }

    async fn clean_history(
        &self,
        request: Request<CleanHistoryRequest>,
    ) -> Answer<CleanHistoryResponse> {
        let ctx = self.pipeline.context(&request)?;
        let name = name(&request.get_ref().name)?;
        let cleaned = Secrets::new(&self.pipeline).clean_history(&ctx, &name).await?;
        Ok(Response::new(CleanHistoryResponse {
            changes: cleaned.changes,
            documents: cleaned.documents,
            revision: self.pipeline.applied_revision(&ctx),
        }))
    }

    async fn destroy_token_key(
        &self,
        request: Request<DestroyTokenKeyRequest>,
    ) -> Answer<DestroyTokenKeyResponse> {
        let ctx = self.pipeline.context(&request)?;
        let key = KeyNumber(request.get_ref().key);
        Secrets::new(&self.pipeline).destroy_token_key(&ctx, key).await?;
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(DestroyTokenKeyResponse { revision }))
    }

    async fn detection(
        &self,
        request: Request<SecretDetectionRequest>,
    ) -> Answer<SecretDetectionResponse> {
        let found = self.pipeline.read_for(&request, ReadDetection).await?;
        let settings = found.iter().map(|(environment, mode)| SecretDetectionSetting {
            environment: environment.as_ref().map(ToString::to_string).unwrap_or_default(),
            mode: mode.name().into(),
        });
        Ok(Response::new(SecretDetectionResponse { settings: settings.collect() }))
    }

    async fn set_detection(
        &self,
        request: Request<SetSecretDetectionRequest>,
    ) -> Answer<SetSecretDetectionResponse> {
        let message = request.get_ref();
        let environment = match message.environment.as_str() {
            "" => None,
            name => {
                let name = Environment::new(name);
                Some(name?)
            }
        };
        let mode = match message.mode.as_str() {
            "" => None,
            name => Some(DetectionMode::named(name).map_err(rejected)?),
        };
        let set = SetDetection { environment, mode };
        let revision = self.pipeline.write_for(&request, set).await?;
        Ok(Response::new(SetSecretDetectionResponse { revision }))
    }

    async fn keys(&self, request: Request<SecretKeysRequest>) -> Answer<SecretKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        // This read checks the permission.
        self.pipeline.read_for(&request, List::default()).await?;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let Some((keys, _)) = stored_tenant_keys(&tenant)? else {
            return Ok(Response::new(SecretKeysResponse::default()));
        };
        let each = keys.data_keys().iter().map(|key| SecretDataKey {
            number: key.number.0,
            purpose: purpose(key.purpose).into(),
            state: key.state.to_string(),
            created_unix_ms: key.created_unix_ms,
        });
        Ok(Response::new(SecretKeysResponse {
            keys: each.collect(),
            locks: keys.slots().len() as u32,
            open: Secrets::new(&self.pipeline).can_open_secrets(&tenant),
        }))
    }

    async fn rotate_keys(
        &self,
        request: Request<RotateSecretKeysRequest>,
    ) -> Answer<RotateSecretKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        if request.get_ref().tokens {
            let key = Secrets::new(&self.pipeline).rotate_token_key(&ctx).await?;
            return Ok(Response::new(RotateSecretKeysResponse {
                key: key.0,
                revision: self.pipeline.applied_revision(&ctx),
                ..RotateSecretKeysResponse::default()
            }));
        }
        let rotated = Secrets::new(&self.pipeline).rotate_tenant_keys(&ctx).await?;
        Ok(Response::new(RotateSecretKeysResponse {
            key: rotated.key.0,
            resealed: rotated.resealed,
            destroyed: rotated.destroyed,
            revision: self.pipeline.applied_revision(&ctx),
        }))
    }

    async fn lock_keys(
        &self,
        request: Request<LockSecretKeysRequest>,
    ) -> Answer<LockSecretKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        let keys: Result<Vec<Key>, _> = request.get_ref().keys.iter().map(tenant_key).collect();
        Secrets::new(&self.pipeline).lock_tenant_keys(&ctx, keys?).await?;
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(LockSecretKeysResponse { revision }))
    }

    async fn unlock_keys(
        &self,
        request: Request<UnlockSecretKeysRequest>,
    ) -> Answer<UnlockSecretKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        let key = tenant_key(&request.get_ref().key)?;
        Secrets::new(&self.pipeline).unlock_tenant_keys(&ctx, key).await?;
        Ok(Response::new(UnlockSecretKeysResponse {}))
    }

    async fn restore(
        &self,
        request: Request<RestoreSecretsRequest>,
    ) -> Answer<RestoreSecretsResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        let RestoreSecretsRequest { tenant, rows, origins, last_erasure_unix_ms, transfer_key } =
            request.into_inner();
        let is_check = rows.is_empty() && origins.is_empty();
        let rows = rows.into_iter().map(|row| SecretRow {
            key: row.key,
            value: row.value,
            is_sealed: row.sealed,
        });
        let mut rows: Vec<SecretRow> = rows.collect();
        let intent = Intent::feature(RestoreSecrets { rows: vec![] });
        let cluster = self.pipeline.tenant(&ctx).await?;
        let permitted = self.pipeline.permit(&ctx, &cluster, Action::Write(&intent));
        permitted.await?;
        let name = TenantName::new(&tenant)?;
        let ctx = self.pipeline.system_context(name);

        // Rows with foreign keys are accepted, because documents refer to them and a tenant must be
        // able to move. The caller may have no role in the tenant, so it asks with an empty request.
        if is_check {
            Secrets::new(&self.pipeline).check_tenant_keys(&ctx).await?;
        }

        let keys = rows.iter_mut().find(|row| row.is_sealed && row.key == rows::KEYS);
        if let Some(keys) = keys.filter(|_| !transfer_key.is_empty()) {
            let secrets = Secrets::new(&self.pipeline);
            if let Some(adopted) = secrets.adopt_keys(&ctx, &keys.value, &transfer_key).await? {
                keys.value = adopted;
            }
        }

        // Origins come first, so that certificates also list an incomplete copy.
        let (origins_recorded, mut later_erasures) = (!origins.is_empty(), vec![]);
        if origins_recorded {
            self.pipeline.barrier(&ctx).await?;
            let tenant = self.pipeline.known_tenant(&ctx)?;
            origins::add(&self.pipeline, &tenant, origins.into_iter().map(Into::into).collect())
                .await?;
            later_erasures =
                origins::later_erasures(&self.pipeline, &tenant, last_erasure_unix_ms)?;
        }

        let intent = Intent::feature(RestoreSecrets { rows });
        let revision = self.pipeline.write(&ctx, intent).await?.revision;
        Ok(Response::new(RestoreSecretsResponse { revision, origins_recorded, later_erasures }))
    }

    async fn destroy_keys(
        &self,
        request: Request<DestroySecretKeysRequest>,
    ) -> Answer<DestroySecretKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        let revision = self.destroy_keys_of(&ctx, &request.get_ref().tenant, false).await?;
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let list = List::default();
        let secrets = self.pipeline.read(&system, &list, Consistency::Linearizable);
        let secrets = secrets.await?.content.len() as u64;
        let destroyed = self.pipeline.read(&ctx, &ReadDestroyedKeys, Consistency::Linearizable);
        let destroyed_ms = destroyed.await?.content;
        let restorable_until_unix_ms = destroyed_ms.map_or(0, |at_ms| at_ms + DELETED_MS);
        Ok(Response::new(DestroySecretKeysResponse { secrets, restorable_until_unix_ms, revision }))
    }

    async fn undelete_keys(
        &self,
        request: Request<UndeleteSecretKeysRequest>,
    ) -> Answer<UndeleteSecretKeysResponse> {
        let restore = RestoreKeys { replaces: request.get_ref().replace };
        let revision = self.pipeline.write_for(&request, restore).await?;
        Ok(Response::new(UndeleteSecretKeysResponse { revision }))
    }

    async fn purge_keys(
        &self,
        request: Request<PurgeSecretKeysRequest>,
    ) -> Answer<PurgeSecretKeysResponse> {
        let ctx = self.pipeline.context(&request)?;
        let revision = self.destroy_keys_of(&ctx, &request.get_ref().tenant, true).await?;
        Ok(Response::new(PurgeSecretKeysResponse { revision }))
    }
}
