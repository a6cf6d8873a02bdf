//! The client ports of a member that waits at its start: for its cluster, or for its keys.
//!
//! ```text
//!   /livez, /healthz     ok: a restart does not help
//!   anything else        not available, also for probes of /readyz
//! ```

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use meridian_data_plane::connection::listen::{Accepted, Encryption, Socket};
use meridian_data_plane::service::dispatch::is_grpc;
use meridian_http::{ByteStream, Respond};
use meridian_member::settings::naming::NameSource;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::tls::ClientTls;
use meridian_member::tls::certificate::NamedCertificate;
use meridian_runtime::task;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tower::ServiceExt as _;

/// Maximum number of open connections of a port.
const CONNECTIONS_MAX: usize = 64;
/// Maximum number of open requests of a connection.
const STREAMS_MAX: u32 = 16;
/// Maximum duration of a connection. Deriving a key from a passphrase takes about a second.
const CONNECTION_TIME: Duration = Duration::from_secs(30);

/// The client ports.
pub struct Ports<'a> {
    /// Each socket, and whether its clients use TLS.
    pub sockets: Vec<(&'a Socket, Encryption)>,
    pub tls: Option<Arc<ClientTls>>,
}

/// Returns the error for a request. It gets the SPIFFE id in the client's verified certificate.
pub type Refusal = Arc<dyn Fn(Option<&str>) -> EtcdError + Send + Sync>;

/// Serves `routes` and the checks of liveness until the future is dropped. All other requests get `refusal`.
pub async fn serve(ports: Ports<'_>, routes: Router, refusal: Refusal) -> Infallible {
    let live = || axum::routing::get(|| async { "ok\n" });
    let routes = routes.route("/livez", live()).route("/healthz", live());
    let routes = routes.fallback(move |request: http::Request<Body>| async move {
        let name = request.extensions().get().and_then(NamedCertificate::name);
        reject(request.headers(), refusal(name))
    });
    let tls = ports.tls.map(|tls| TlsAcceptor::from(Arc::clone(&tls.server)));
    let stop = CancellationToken::new();
    // Clients connect again for their next requests, which the started member serves.
    let _closing = stop.clone().drop_guard();
    let mut serving = vec![];
    for (socket, encryption) in ports.sockets {
        let connections = Connections { routes: routes.clone(), stop: stop.clone() };
        serving.push(serve_port(socket, encryption, tls.clone(), connections));
    }
    futures::future::join_all(serving).await;
    pending().await
}

/// Rejects a request, so that clients and load balancers try another member. Only gRPC has its own status, beside the HTTP
/// status 200.
fn reject(headers: &http::HeaderMap, refusal: EtcdError) -> http::Response<Body> {
    let is_joining = matches!(refusal, EtcdError::NotAdmitted { .. });
    let refusal = RequestError::from(refusal);
    if is_grpc(headers) {
        return Status::from(refusal).into_http();
    }
    // The message of a joining member is the one that etcd's clients know. It is about learners, and would mislead people.
    let text = match refusal.hint() {
        Some(hint) if is_joining => format!("{hint}\n"),
        Some(hint) => format!("{refusal}: {hint}\n"),
        None => format!("{refusal}\n"),
    };
    let mut response = http::Response::new(Body::from(text));
    *response.status_mut() = http::StatusCode::SERVICE_UNAVAILABLE;
    response
}

/// What all connections have in common.
#[derive(Clone)]
struct Connections {
    routes: Router,
    /// Cancelled when the member continues its start. Then open requests are finished, and no new ones are accepted.
    stop: CancellationToken,
}

/// Serves one port. Its connections continue after this is dropped, until their requests are finished.
async fn serve_port(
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
                task::spawn(async move {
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
        None => http(ByteStream::new(stream), None, connections).await,
        Some(tls) => match tls.accept(stream).await {
            Ok(stream) => {
                let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                let named = shown.map(|der| NamedCertificate::read(der, NameSource::Spiffe));
                http(ByteStream::new(stream), named, connections).await;
            }
            Err(error) => tracing::debug!(%error, "a TLS handshake failed"),
        },
    }
}

async fn http(
    stream: ByteStream,
    certificate: Option<NamedCertificate>,
    Connections { routes, stop }: Connections,
) {
    let respond = Respond::new(move |mut request| {
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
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
