//! A server that takes every call for a put, and answers when two of three logs have flushed it.

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use futures::future::BoxFuture;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use meridian_proto::etcdserverpb as pb;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::server::{Grpc, UnaryService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

use super::log::{self, Record};
use crate::error::BenchError;

const LOGS: usize = 3;
const QUORUM: usize = 2;
/// The flow-control windows of a member.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// Serves until the process is killed.
pub async fn run(address: &str, certificates: &Path, dir: &Path) -> Result<(), BenchError> {
    let logs = (0..LOGS).map(|i| log::start(&dir.join(format!("log-{i}"))));
    let puts = Puts(logs.collect::<io::Result<_>>()?);
    let tls = acceptor(certificates).map_err(|error| BenchError::new(error.to_string()))?;
    let listener = TcpListener::bind(address).await?;
    loop {
        let (socket, _) = listener.accept().await?;
        // The client reports a failed connection.
        tokio::spawn(serve(socket, tls.clone(), puts.clone()));
    }
}

fn acceptor(folder: &Path) -> Result<TlsAcceptor, Box<dyn std::error::Error>> {
    let chain = CertificateDer::pem_file_iter(folder.join("tls.crt"))?.collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_file(folder.join("tls.key"))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec!["h2".into()];
    Ok(Arc::new(config).into())
}

async fn serve(socket: TcpStream, tls: TlsAcceptor, puts: Puts) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let stream = TokioIo::new(tls.accept(socket).await?);
    let service = service_fn(move |request| {
        let puts = puts.clone();
        async move { Ok::<_, Infallible>(Grpc::new(ProstCodec::default()).unary(puts, request).await) }
    });
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    builder.serve_connection(stream, service).await.map_err(io::Error::other)
}

/// The queues of the logs.
#[derive(Clone)]
struct Puts(Arc<[SyncSender<Record>]>);

impl UnaryService<pb::PutRequest> for Puts {
    type Response = pb::PutResponse;
    type Future = BoxFuture<'static, Result<Response<pb::PutResponse>, Status>>;

    fn call(&mut self, request: Request<pb::PutRequest>) -> Self::Future {
        let pb::PutRequest { key, value, .. } = request.into_inner();
        let (flushed, mut flushes) = tokio::sync::mpsc::channel(LOGS);
        for log in self.0.iter() {
            // Without a quorum of logs, the put fails below.
            let _ = log.try_send(Record {
                key: key.clone(),
                value: value.clone(),
                flushed: flushed.clone(),
            });
        }

        Box::pin(async move {
            for _ in 0..QUORUM {
                flushes.recv().await.ok_or_else(|| Status::unavailable("the logs have failed"))?;
            }
            // The load generator accepts any revision that a put can have.
            let header = pb::ResponseHeader { revision: 2, ..Default::default() };
            Ok(Response::new(pb::PutResponse { header: Some(header), ..Default::default() }))
        })
    }
}
