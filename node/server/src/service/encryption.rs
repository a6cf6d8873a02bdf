//! The encryption service: the slots of the cluster, and the keys of the member that receives a request.
//!
//! The slots are those of the cluster, so the tenant in the metadata is replaced by the tenant `default`, which has the
//! access rules for the cluster.

mod reset;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_keyring::error::KeyringError;
use meridian_keyring::slot::passphrase::{self, Cost};
use meridian_keyring::slot::{Method, NewSlot, Slot, SlotId, new_passphrase, shares};
use meridian_keyring::{Key, Keyring, SlotTable};
use meridian_member::authn::unix_ms;
use meridian_member::keyring::Locked;
use meridian_member::keyring::open::{KeySources, Secret};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_runtime::task;
use meridian_storage::seal::{Progress, Seal as _};
use meridian_store::backup::BackupState;
use meridian_store::command::MemberRecord;
use meridian_store::encryption::{
    EncryptionRejection, ReadSharedKeyring, ReplaceSlots, RotateStorageKeys, SharedKeyring,
    SlotUser,
};
use meridian_store::intent::Intent;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::rejection::FeatureRejection as _;
use meridian_store::view::ClusterView as _;
use meridian_store_proto::api::v1::encryption_service_server::EncryptionService;
use meridian_store_proto::api::v1::{
    AddKeySlotRequest, AddKeySlotResponse, EncryptedFiles, EncryptionStatusRequest,
    EncryptionStatusResponse, KeySlot, RemoveKeySlotRequest, RemoveKeySlotResponse,
    ResetKeysRequest, ResetKeysResponse, RotateRootKeyRequest, RotateRootKeyResponse,
    RotateStorageKeysRequest, RotateStorageKeysResponse, UnsealRequest, UnsealResponse,
    add_key_slot_request, unseal_request,
};
use tonic::{Request, Response};
use zeroize::Zeroizing;

use crate::background::encryption::{StepError, adopt, own_user, plan_own_slot, shared_keyring};
use crate::background::key_slots;
use crate::hooks::KeyHolder;

pub struct Encryption {
    pipeline: Arc<Pipeline>,
    key_holder: Option<Arc<dyn KeyHolder>>,
}

/// Converts a slot to its message.
pub(super) fn slot_message(slot: &Slot) -> KeySlot {
    let (shares_needed, shares) = match slot.method {
        Method::Shares { needed, made } => (needed.into(), made.into()),
        _ => (0, 0),
    };
    KeySlot {
        id: slot.id.0,
        method: slot.method.name().into(),
        key_id: slot.key.to_string(),
        shares_needed,
        shares,
        members: vec![],
    }
}

/// The slots with the names of the members that use them.
fn used_slots(slots: &[Slot], users: &[SlotUser], members: &[MemberRecord]) -> Vec<KeySlot> {
    // The record of a removed member stays until the next change of the slots.
    let name = |user: &SlotUser| {
        members.iter().find(|member| member.id == user.member).map(|member| member.name.clone())
    };
    let with_users = |slot: &Slot| {
        let users = users.iter().filter(|user| user.key == slot.key.to_bytes());
        let mut members: Vec<String> = users.filter_map(name).collect();
        members.sort();
        KeySlot { members, ..slot_message(slot) }
    };
    slots.iter().map(with_users).collect()
}

/// Reads the secret in a request.
pub(super) fn secret_of(secret: Option<unseal_request::Secret>) -> Result<Secret, RequestError> {
    Ok(match secret {
        Some(unseal_request::Secret::Passphrase(text)) => Secret::Passphrase(Zeroizing::new(text)),
        Some(unseal_request::Secret::Shares(given)) => {
            Secret::Shares(given.shares.into_iter().map(Zeroizing::new).collect())
        }
        Some(unseal_request::Secret::Key(key)) => Secret::Key(key_of(&key)?),
        None => return Err(invalid("a passphrase, shares or a key is needed")),
    })
}

fn key_of(bytes: &[u8]) -> Result<Key, RequestError> {
    Key::from_slice(bytes).ok_or_else(|| invalid("a key has 32 bytes"))
}

#[expect(clippy::needless_pass_by_value, reason = "it converts the errors of results")]
pub(super) fn invalid(what: impl ToString) -> RequestError {
    let what = what.to_string();
    EncryptionRejection::Invalid { what }.into()
}

/// The rejection for a change that the present slots or keys do not allow.
#[expect(clippy::needless_pass_by_value, reason = "it converts the errors of results")]
pub(super) fn precondition(what: impl ToString) -> RequestError {
    let what = what.to_string();
    EncryptionRejection::Precondition { what }.into()
}

fn files(progress: Progress) -> Option<EncryptedFiles> {
    let Progress { encrypted, plain } = progress;
    Some(EncryptedFiles { encrypted, plain })
}

impl Encryption {
    pub fn new(pipeline: Arc<Pipeline>, key_holder: Option<Arc<dyn KeyHolder>>) -> Self {
        Self { pipeline, key_holder }
    }

    /// Returns the context of a request, with the tenant `default`.
    fn context<T>(&self, request: &Request<T>) -> Result<RequestContext, RequestError> {
        let mut ctx = self.pipeline.context(request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        Ok(ctx)
    }

    /// Checks that the caller may change the slots, and makes sure that this member has the newest ones.
    async fn prepare_change(&self, ctx: &RequestContext) -> Result<SharedKeyring, RequestError> {
        let read = ReadSharedKeyring { for_change: true };
        let read = self.pipeline.read(ctx, &read, Consistency::Linearizable);
        let shared = read.await?.content;
        if let Some(slots) = &shared.slots {
            adopt(&self.pipeline, slots).await.map_err(step_error)?;
        }
        Ok(shared)
    }

    /// Plans a change of the slots and writes it. If the cluster has no slots yet, those of this member become the cluster's.
    async fn change_slots(
        &self,
        ctx: &RequestContext,
        shared: &SharedKeyring,
        plan: impl FnOnce(&Keyring) -> Result<SlotTable, KeyringError>,
    ) -> Result<SlotTable, RequestError> {
        let keyring = self.pipeline.keyring();
        let plan = |keyring: &Keyring| (plan(keyring), keyring.table().version());
        let (table, replaces) = match shared.slots {
            None => (keyring.with_own(plan)?.0, None),
            Some(_) => {
                let (table, version) = keyring.with(plan)?;
                (table, Some(version))
            }
        };
        let table = table.map_err(precondition)?;
        if self.pipeline.settings.is_production() && !table.is_recoverable() {
            return Err(precondition(
                "production mode needs two slots, one of them a passphrase or shares: add such a slot first, with `meridian keys \
                 slot add passphrase` or `meridian keys slot add shamir`",
            ));
        }
        let slots = table.encode().into();
        // The first slots are those of this member.
        let users = own_user(&self.pipeline).filter(|_| replaces.is_none());
        let users = users.into_iter().collect();
        let change = Intent::feature(ReplaceSlots { slots, replaces, users });
        self.pipeline.write(ctx, change).await?;
        self.use_newest().await?;
        Ok(table)
    }

    /// Fails if a member needs a slot for its next start, also one that is stopped now.
    fn check_unused(&self, shared: &SharedKeyring, id: SlotId) -> Result<(), RequestError> {
        let (own, key) = self.pipeline.keyring().with(|keyring| {
            let slot = keyring.table().slots().iter().find(|slot| slot.id == id);
            (keyring.own_slot(), slot.map(|slot| slot.key.to_bytes()))
        })?;

        // Members publish their slot a moment after their start, but this one knows its own.
        let status = self.pipeline.replica.status();
        let users = status.members.iter().filter(|member| {
            if member.id == status.id {
                return own == Some(id);
            }
            shared.users.iter().any(|user| user.member == member.id && Some(user.key) == key)
        });
        let names: Vec<_> = users.map(meridian_raft::Peer::any_name).collect();
        if names.is_empty() {
            return Ok(());
        }
        Err(precondition(format!(
            "slot {id} opens the keyring of {} at its start: first restart each of them with the secret of another slot, for \
             example with another --encryption-key-file. Remove a member that is lost with `meridian member remove`",
            names.join(", ")
        )))
    }

    /// Takes over the slots that this member has applied.
    async fn use_newest(&self) -> Result<(), RequestError> {
        if let Some(slots) = shared_keyring(&self.pipeline)?.slots {
            adopt(&self.pipeline, &slots).await.map_err(step_error)?;
        }
        Ok(())
    }

    /// Creates the slot of a request. Returns it with its shares, if it has any.
    async fn new_slot(
        &self,
        secret: Option<add_key_slot_request::Secret>,
    ) -> Result<(NewSlot, Vec<Zeroizing<String>>), RequestError> {
        let slot = match secret {
            Some(add_key_slot_request::Secret::Passphrase(text)) => {
                let text = Zeroizing::new(text);
                passphrase::check(&text).map_err(invalid)?;
                let keyring = self.pipeline.keyring();
                let slots = keyring.with_own(|keyring| keyring.table().slots().to_vec())?;
                let slot =
                    task::spawn_blocking(move || new_passphrase(&slots, &text, Cost::DEFAULT));
                slot.await?.map_err(precondition)?
            }
            Some(add_key_slot_request::Secret::Shares(numbers)) => {
                let number = |number: u32| u8::try_from(number).unwrap_or(u8::MAX);
                let split = shares::split(number(numbers.needed), number(numbers.total));
                return split.map_err(invalid);
            }
            Some(add_key_slot_request::Secret::Key(key)) => NewSlot::file(key_of(&key)?),
            Some(add_key_slot_request::Secret::Service(_)) => {
                let sources = KeySources::of(&self.pipeline.settings);
                let service = sources.service().ok_or_else(|| {
                    precondition(
                        "this member has no key service: start all members with --encryption-kms-socket",
                    )
                })?;
                service.new_slot().await.map_err(precondition)?
            }
            None => {
                return Err(invalid("a passphrase, shares, a key or a service is needed"));
            }
        };
        Ok((slot, vec![]))
    }
}

fn decode_slots(shared: &SharedKeyring) -> Result<SlotTable, RequestError> {
    let slots = shared.slots.as_ref();
    let slots = slots.ok_or_else(|| precondition("the cluster has no slots yet"))?;
    SlotTable::decode(slots).map_err(precondition)
}

fn step_error(error: StepError) -> RequestError {
    match error {
        StepError::Request(error) => error,
        StepError::Fault(fault) => fault.into(),
        other => precondition(other),
    }
}

/// Why unencrypted files of the log stay, if backups are the reason: members keep the log until it is archived.
fn waiting_for_backups(pipeline: &Pipeline) -> Option<&'static str> {
    let setting = BackupState::of(&pipeline.store.tenant(TenantId::DEFAULT)?.view()).ok()?.setting;
    (!setting.location.is_empty() && setting.is_paused).then_some(
        "unencrypted files of the log are kept until they are archived, and backups are paused: continue them with \
         `meridian backup resume`",
    )
}

#[meridian_macros::async_service]
impl EncryptionService for Encryption {
    async fn status(
        &self,
        request: Request<EncryptionStatusRequest>,
    ) -> Answer<EncryptionStatusResponse> {
        let ctx = self.context(&request)?;
        let read = ReadSharedKeyring { for_change: false };
        // Also without a leader: then the keys are especially important.
        let read = self.pipeline.read(&ctx, &read, Consistency::Serializable);
        let shared = read.await?.content;
        let keyring = self.pipeline.keyring();
        let mut progress = keyring.progress();
        if progress.problem.is_empty() && progress.log.plain > 0 {
            progress.problem = waiting_for_backups(&self.pipeline).unwrap_or_default().into();
        }
        let problems = [progress.problem, key_slots::problem(&self.pipeline).unwrap_or_default()];
        let problems: Vec<_> = problems.into_iter().filter(|it| !it.is_empty()).collect();
        let mut response = EncryptionStatusResponse {
            encrypted: keyring.seal().is_encrypting(),
            log: files(progress.log),
            snapshots: files(progress.snapshots),
            journal: files(progress.journal),
            history_encrypted: keyring.seal().is_encrypting() && !progress.history_is_plain,
            problem: problems.join("; "),
            member: self.pipeline.settings.name.clone(),
            ..EncryptionStatusResponse::default()
        };
        let locked = keyring.locked();
        if let Some(locked) = &locked {
            response.locked = locked.to_string();
            response.hint = locked.hint().unwrap_or_default();
        }
        // The number of a slot of its own keys means nothing among the slots of the cluster.
        let has_cluster_slot = locked != Some(Locked::NoSlot);
        let own = keyring.with_own(|keyring| {
            if let Some((number, created)) = keyring.storage_keys().last() {
                response.storage_key = number.0;
                response.storage_key_unix_ms = created;
            }
            response.root_key = keyring.table().root().0;
            response.root_key_rotating = keyring.table().is_rotating();
            let own_slot = keyring.own_slot().filter(|_| has_cluster_slot);
            response.own_slot = own_slot.map_or(0, |slot| slot.0);
            keyring.table().clone()
        });
        let table = shared.slots.map(|slots| SlotTable::decode(&slots));
        let table = table.transpose().map_err(precondition)?;
        if let Some(table) = table.or(own.ok()) {
            let members = self.pipeline.store.cluster().members();
            response.slots = used_slots(table.slots(), &shared.users, &members);
            response.recoverable = table.is_recoverable();
        }
        Ok(Response::new(response))
    }

    async fn add_slot(&self, request: Request<AddKeySlotRequest>) -> Answer<AddKeySlotResponse> {
        let mut ctx = self.context(&request)?;
        let shared = self.prepare_change(&ctx).await?;
        let (slot, texts) = self.new_slot(request.into_inner().secret).await?;
        ctx.restart(self.pipeline.settings.request_timeout());
        let add = |keyring: &Keyring| keyring.add_slot(&slot);
        let table = match self.change_slots(&ctx, &shared, add).await {
            // The leader of a new cluster has shared its slots meanwhile. The caller could not
            // know any slots, so this is no conflict for them to resolve.
            Err(RequestError::Rejection(rejection))
                if shared.slots.is_none() && rejection == EncryptionRejection::Changed.into() =>
            {
                let shared = self.prepare_change(&ctx).await?;
                self.change_slots(&ctx, &shared, add).await?
            }
            table => table?,
        };
        let added = table.slots().last();
        // A repeated request is applied only once, but has generated other shares, which open nothing.
        let stored = decode_slots(&shared_keyring(&self.pipeline)?)?;
        if !stored.slots().iter().any(|slot| Some(slot.key) == added.map(|added| added.key)) {
            return Err(precondition(
                "an earlier attempt of this request has added the slot, and its answer was lost. Shares cannot be shown again: find \
                 their slot with `meridian keys status`, remove it, and add another one",
            )
            .into());
        }
        Ok(Response::new(AddKeySlotResponse {
            slot: added.map(slot_message),
            shares: texts.iter().map(|text| text.to_string()).collect(),
            revision: self.pipeline.applied_revision(&ctx),
        }))
    }

    async fn remove_slot(
        &self,
        request: Request<RemoveKeySlotRequest>,
    ) -> Answer<RemoveKeySlotResponse> {
        let ctx = self.context(&request)?;
        let shared = self.prepare_change(&ctx).await?;
        let id = SlotId(request.into_inner().id);
        self.check_unused(&shared, id)?;
        self.change_slots(&ctx, &shared, |keyring| keyring.remove_slot(id)).await?;
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(RemoveKeySlotResponse { revision }))
    }

    async fn rotate(
        &self,
        request: Request<RotateStorageKeysRequest>,
    ) -> Answer<RotateStorageKeysResponse> {
        let ctx = self.context(&request)?;
        let change = RotateStorageKeys { unix_ms: unix_ms() };
        let revision = self.pipeline.write(&ctx, Intent::feature(change)).await?.revision;
        Ok(Response::new(RotateStorageKeysResponse { revision }))
    }

    async fn rotate_root(
        &self,
        request: Request<RotateRootKeyRequest>,
    ) -> Answer<RotateRootKeyResponse> {
        let mut ctx = self.context(&request)?;
        let shared = self.prepare_change(&ctx).await?;
        let table = decode_slots(&shared)?;
        let given = request.into_inner().secrets;
        if given.len() > table.slots().len() {
            return Err(invalid("there are more secrets than slots").into());
        }
        let (mut keys, _) = KeySources::of(&self.pipeline.settings).keys(&table).await;
        for secret in given {
            let (secret, table) = (secret_of(secret.secret)?, table.clone());
            let key = task::spawn_blocking(move || secret.slot_key(&table)).await?;
            keys.push(key.map_err(invalid)?);
        }
        ctx.restart(self.pipeline.settings.request_timeout());
        let rotate = |keyring: &Keyring| keyring.rotate_root(&keys);
        self.change_slots(&ctx, &shared, rotate).await?;
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(RotateRootKeyResponse { revision }))
    }

    async fn unseal(&self, request: Request<UnsealRequest>) -> Answer<UnsealResponse> {
        let mut ctx = self.context(&request)?;
        let shared = self.prepare_change(&ctx).await?;
        let keyring = self.pipeline.keyring();
        if keyring.locked().is_none() {
            let revision = self.pipeline.applied_revision(&ctx);
            return Ok(Response::new(UnsealResponse { revision, ..UnsealResponse::default() }));
        }
        let table = decode_slots(&shared)?;
        let secret = secret_of(request.into_inner().secret)?;
        let owner = keyring.owner();
        // This copy of the cluster's keyring is used only to add a slot.
        let opened = task::spawn_blocking(move || {
            let key = secret.slot_key(&table)?;
            Ok(Keyring::join(owner, table, key, unix_ms())?)
        });
        let opened = opened.await?;
        let opened =
            opened.map_err(|error: meridian_member::keyring::open::OpenError| invalid(error))?;
        let slot = KeySources::of(&self.pipeline.settings).new_slot().await;
        ctx.restart(self.pipeline.settings.request_timeout());
        let slot = slot.map_err(precondition)?;
        let planned = plan_own_slot(&self.pipeline, &shared, &opened, &slot);
        let change = planned.map_err(precondition)?;
        let revision = self.pipeline.write(&ctx, Intent::feature(change)).await?.revision;
        self.use_newest().await?;
        Ok(Response::new(UnsealResponse { revision, ..UnsealResponse::default() }))
    }

    async fn reset(&self, request: Request<ResetKeysRequest>) -> Answer<ResetKeysResponse> {
        let ctx = self.context(&request)?;
        let response = self.give_up_slots(ctx, request.into_inner().version).await?;
        Ok(Response::new(response))
    }
}
