//! The client ports of a member that waits at its start until somebody opens its keyring.
//!
//! ```text
//!   EncryptionService/Unseal     opens the keyring; the secret is the only credential, because access rules are encrypted
//!   anything else                as on every member that waits: see `starting`
//! ```
//!
//! Meanwhile the key file and the key service are tried again regularly.
//!
//! The request that opens the keyring stays open while the member starts, until the slot for its new key file is stored. Only then
//! the next start works without people.

use std::sync::Arc;
use std::time::Duration;

use meridian_data_plane::service::Answer;
use meridian_member::keyring::open::SealedKeyring;
use meridian_member::keyring::{KeyringHandle, SlotRequest};
use meridian_member::status::{EtcdError, Failure};
use meridian_runtime::task;
use meridian_store_proto::api::v1::encryption_service_server::{
    EncryptionService, EncryptionServiceServer,
};
use meridian_store_proto::api::v1::{
    AddKeySlotRequest, AddKeySlotResponse, EncryptionStatusRequest, EncryptionStatusResponse,
    RemoveKeySlotRequest, RemoveKeySlotResponse, ResetKeysRequest, ResetKeysResponse,
    RotateRootKeyRequest, RotateRootKeyResponse, RotateStorageKeysRequest,
    RotateStorageKeysResponse, UnsealRequest, UnsealResponse,
};
use tokio::sync::{Notify, Semaphore};
use tonic::service::Routes;
use tonic::{Request, Response};

use crate::service::encryption::{invalid, precondition, secret_of, slot_message};
use crate::service::starting::{self, Ports};

/// The interval for trying the key file and the key service again.
const RETRY: Duration = Duration::from_secs(10);
/// How long the request that opened the keyring waits for the slot of this member.
const SLOT_TIME: Duration = Duration::from_secs(15);

/// Waits until the keyring is open.
pub async fn wait(sealed: SealedKeyring, ports: Ports<'_>) -> Arc<KeyringHandle> {
    tracing::error!(
        problems = sealed.problems,
        "the data of this member is encrypted, and it has no key: open it with `meridian keys unseal`"
    );
    let waiting = Arc::new(Waiting {
        sealed: Arc::new(sealed),
        opened: Notify::new(),
        attempts: Semaphore::new(1),
    });
    let routes = Routes::new(EncryptionServiceServer::from_arc(Arc::clone(&waiting)));
    let routes = routes.prepare().into_axum_router();
    tokio::select! {
        () = waiting.retry() => {}
        () = waiting.opened.notified() => {}
        never = starting::serve(ports, routes, Arc::new(|_| EtcdError::Sealed)) => match never {},
    }
    tracing::info!("the keyring of this member is open");
    waiting.sealed.handle()
}

struct Waiting {
    sealed: Arc<SealedKeyring>,
    opened: Notify,
    /// Each attempt with a passphrase needs 256 MiB of memory.
    attempts: Semaphore,
}

impl Waiting {
    async fn retry(&self) {
        loop {
            tokio::time::sleep(RETRY).await;
            match self.sealed.retry().await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "the keyring is still sealed"),
            }
        }
    }

    /// The reasons are only in the log, because everybody can send requests.
    fn refusal() -> Failure {
        let what = "the data of this member is encrypted, and it has no key: open it with `meridian keys unseal`";
        precondition(what).into()
    }
}

#[meridian_macros::async_service]
impl EncryptionService for Waiting {
    async fn status(
        &self,
        _: Request<EncryptionStatusRequest>,
    ) -> Answer<EncryptionStatusResponse> {
        let table = self.sealed.table();
        Ok(Response::new(EncryptionStatusResponse {
            slots: table.slots().iter().map(slot_message).collect(),
            recoverable: table.is_recoverable(),
            encrypted: true,
            locked: "this member has no key for its data".into(),
            hint: "open it with `meridian keys unseal`; its log says why no key opens it".into(),
            ..EncryptionStatusResponse::default()
        }))
    }

    async fn unseal(&self, request: Request<UnsealRequest>) -> Answer<UnsealResponse> {
        let secret = secret_of(request.into_inner().secret)?;
        let Ok(_attempt) = self.attempts.try_acquire() else {
            let what = "another attempt to open the keyring is running: try again in a moment";
            return Err(precondition(what).into());
        };
        let handle = self.sealed.handle();
        let sealed = Arc::clone(&self.sealed);
        let opened = task::spawn_blocking(move || sealed.unseal(secret)).await;
        let opened = opened.map_err(precondition)?;
        opened.map_err(|error| {
            tracing::warn!(%error, "an attempt to open the keyring failed");
            invalid(error)
        })?;
        self.opened.notify_one();
        let decided = tokio::time::timeout(SLOT_TIME, handle.until_slot_is_decided()).await;
        Ok(Response::new(match decided {
            Ok(SlotRequest::Done) => UnsealResponse::default(),
            Ok(SlotRequest::Failed(problem)) => {
                UnsealResponse { problem, ..UnsealResponse::default() }
            }
            Ok(SlotRequest::Waiting) | Err(_) => UnsealResponse {
                problem: "the cluster has not stored the slot for the new key file of this member yet, because it has no leader \
                          or the member has not caught up"
                    .into(),
                pending: true,
                ..UnsealResponse::default()
            },
        }))
    }

    async fn reset(&self, _: Request<ResetKeysRequest>) -> Answer<ResetKeysResponse> {
        Err(Self::refusal())
    }

    async fn add_slot(&self, _: Request<AddKeySlotRequest>) -> Answer<AddKeySlotResponse> {
        Err(Self::refusal())
    }

    async fn remove_slot(&self, _: Request<RemoveKeySlotRequest>) -> Answer<RemoveKeySlotResponse> {
        Err(Self::refusal())
    }

    async fn rotate(
        &self,
        _: Request<RotateStorageKeysRequest>,
    ) -> Answer<RotateStorageKeysResponse> {
        Err(Self::refusal())
    }

    async fn rotate_root(&self, _: Request<RotateRootKeyRequest>) -> Answer<RotateRootKeyResponse> {
        Err(Self::refusal())
    }
}
