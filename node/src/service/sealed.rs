//! The client ports of a member that waits at its start until somebody opens its keyring.
//!
//! ```text
//!   EncryptionService/Unseal     opens the keyring; the secret is the only credential, because access rules are encrypted
//!   /livez                       ok: a restart does not help
//!   anything else                not available, also for probes of /readyz
//! ```
//!
//! Meanwhile the key file and the key service are tried again regularly.
//!
//! The request that opens the keyring stays open while the member starts, until the slot for its new key file is stored. Only then
//! the next start works without people.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use meridian_data_plane::connection::listen::{Accepted, Encryption, Socket};
use meridian_data_plane::service::Answer;
use meridian_data_plane::service::dispatch::is_grpc;
use meridian_http::{ByteStream, Respond};
use meridian_proto::api::v1::encryption_service_server::{
    EncryptionService, EncryptionServiceServer,
};
use meridian_proto::api::v1::{
    AddKeySlotRequest, AddKeySlotResponse, EncryptionStatusRequest, EncryptionStatusResponse,
    RemoveKeySlotRequest, RemoveKeySlotResponse, ResetKeysRequest, ResetKeysResponse,
    RotateRootKeyRequest, RotateRootKeyResponse, RotateStorageKeysRequest,
    RotateStorageKeysResponse, UnsealRequest, UnsealResponse,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, Semaphore};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tower::ServiceExt as _;

use crate::keyring::open::SealedKeyring;
use crate::keyring::{KeyringHandle, SlotRequest};
use crate::service::encryption::{invalid, precondition, secret_of, slot_message};
use crate::status::{EtcdError, Failure, RequestError};
use crate::tls::ClientTls;

/// The interval for trying the key file and the key service again.
const RETRY: Duration = Duration::from_secs(10);
/// How long the request that opened the keyring waits for the slot of this member.
const SLOT_TIME: Duration = Duration::from_secs(15);
/// Maximum number of open connections of a port.
const CONNECTIONS_MAX: usize = 64;
/// Maximum number of open requests of a connection.
const STREAMS_MAX: u32 = 16;
/// Maximum duration of a connection. Deriving a key from a passphrase takes about a second.
const CONNECTION_TIME: Duration = Duration::from_secs(30);

/// A client port, and whether its clients use TLS.
pub type Port<'a> = (&'a Socket, Encryption);

/// Waits until the keyring is open.
pub async fn wait(
    sealed: SealedKeyring,
    ports: Vec<Port<'_>>,
    tls: Option<Arc<ClientTls>>,
) -> Arc<KeyringHandle> {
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
    let livez = axum::routing::get(|| async { "ok\n" });
    let routes = routes.prepare().into_axum_router().route("/livez", livez);
    let routes = routes.fallback(reject);
    let tls = tls.map(|tls| TlsAcceptor::from(Arc::clone(&tls.server)));
    let has_ports = !ports.is_empty();
    let stop = CancellationToken::new();
    let serving = ports.into_iter().map(|(socket, encryption)| {
        let connections = Connections { routes: routes.clone(), stop: stop.clone() };
        serve(socket, encryption, tls.clone(), connections)
    });
    tokio::select! {
        () = waiting.retry() => {}
        () = waiting.opened.notified() => {}
        // The ports are served until then.
        _ = futures::future::join_all(serving), if has_ports => {}
    }
    // Clients connect again for their next requests, which the started member serves.
    stop.cancel();
    tracing::info!("the keyring of this member is open");
    waiting.sealed.handle()
}

/// Rejects a request, so that clients and load balancers try another member. Only gRPC has its own status, beside the HTTP
/// status 200.
async fn reject(request: http::Request<Body>) -> http::Response<Body> {
    let sealed = RequestError::from(EtcdError::Sealed);
    if is_grpc(request.headers()) {
        return Status::from(sealed).into_http();
    }
    let text = format!("{sealed}: {}\n", sealed.hint().unwrap_or_default());
    let mut response = http::Response::new(Body::from(text));
    *response.status_mut() = http::StatusCode::SERVICE_UNAVAILABLE;
    response
}

/// What all connections have in common.
#[derive(Clone)]
struct Connections {
    routes: axum::Router,
    /// Cancelled when the keyring is open. Then open requests are finished, and no new ones are accepted.
    stop: CancellationToken,
}

/// Serves one port. Its connections continue after this is dropped, until their requests are finished.
async fn serve(
    socket: &Socket,
    encryption: Encryption,
    tls: Option<TlsAcceptor>,
    connections: Connections,
) {
    let tls = tls.filter(|_| encryption != Encryption::None);
    let free = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok(permit) = Arc::clone(&free).acquire_owned().await else {
            return;
        };
        let (tls, connections) = (tls.clone(), connections.clone());
        let serving = async move |accepted| match accepted {
            Accepted::Network(stream) => {
                if let Ok(uses_tls) = encryption.is_used_by(&stream).await {
                    connection(stream, tls.filter(|_| uses_tls), connections).await;
                }
            }
            Accepted::Unix(stream) => connection(stream, tls, connections).await,
        };
        match socket.accept().await {
            Ok((accepted, _)) => {
                tokio::spawn(async move {
                    let _ = tokio::time::timeout(CONNECTION_TIME, serving(accepted)).await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "could not accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn connection<S>(stream: S, tls: Option<TlsAcceptor>, connections: Connections)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    match tls {
        None => http(ByteStream::new(stream), connections).await,
        Some(tls) => match tls.accept(stream).await {
            Ok(stream) => http(ByteStream::new(stream), connections).await,
            Err(error) => tracing::debug!(%error, "a TLS handshake failed"),
        },
    }
}

async fn http(stream: ByteStream, Connections { routes, stop }: Connections) {
    let respond = Respond::new(move |request| {
        let routes = routes.clone();
        async move {
            let Ok(response) = routes.oneshot(request).await;
            response
        }
    });
    if let Err(error) = meridian_http::serve(stream, STREAMS_MAX, respond, stop).await {
        tracing::debug!(%error, "a client disconnected");
    }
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
            hint: "open it with `meridian keys unseal`; its log says why no key file opens it"
                .into(),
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
        let opened = tokio::task::spawn_blocking(move || sealed.unseal(secret)).await;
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
