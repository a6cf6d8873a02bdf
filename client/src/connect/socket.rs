//! Opens the sockets of a channel, and notes when they receive data.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use futures::future::{BoxFuture, poll_fn};
use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tonic::codegen::{Service, StdError};

use crate::connect::heartbeat::Traffic;
use crate::connect::proxy::{self, ProxyConnector};
use crate::options::Options;
use crate::tls::Handshake;

/// The way to an endpoint.
#[derive(Clone)]
pub(super) enum Route {
    Direct(HttpConnector),
    Proxy(Box<ProxyConnector>),
    Unix(PathBuf),
}

impl Route {
    pub(super) fn to(url: &str, uri: &Uri, options: &Options) -> Self {
        if let Some(path) = url.strip_prefix("unix://").or_else(|| url.strip_prefix("unix:")) {
            return Self::Unix(path.into());
        }
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        // Without this option a call takes 88 ms on loopback: Nagle's algorithm waits for a delayed acknowledgement.
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(options.keepalive_interval * 5));
        tcp.set_connect_timeout(Some(options.connect_timeout));
        match proxy::connector(uri, tcp.clone()) {
            Some(proxy) => Self::Proxy(Box::new(proxy)),
            None => Self::Direct(tcp),
        }
    }

    async fn open(self, uri: Uri) -> Result<Box<dyn Io>, StdError> {
        Ok(match self {
            Self::Direct(mut tcp) => {
                poll_fn(|cx| tcp.poll_ready(cx)).await?;
                Box::new(tcp.call(uri).await?.into_inner())
            }
            Self::Proxy(mut proxy) => {
                poll_fn(|cx| proxy.poll_ready(cx)).await?;
                Box::new(proxy.call(uri).await?.into_inner())
            }
            Self::Unix(path) => Box::new(UnixStream::connect(path).await?),
        })
    }
}

/// Opens the connections of one channel.
#[derive(Clone)]
pub(super) struct Connector {
    pub(super) route: Route,
    pub(super) traffic: Arc<Traffic>,
    /// Set when the endpoint has shown that it only speaks HTTP/1.
    pub(super) is_http1: Arc<AtomicBool>,
    /// Only for HTTP/1. For HTTP/2, tonic adds TLS.
    pub(super) tls: Option<Handshake>,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Socket>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Self::Response, StdError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { route, traffic, is_http1, tls } = self.clone();
        Box::pin(async move {
            let mut io = route.open(uri).await?;
            if let Some(handshake) = tls {
                io = Box::new(Box::pin(handshake.run(io)).await?);
            }
            Ok(TokioIo::new(Socket { io, traffic, is_http1: Some(is_http1) }))
        })
    }
}

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

pub(super) struct Socket {
    io: Box<dyn Io>,
    traffic: Arc<Traffic>,
    /// `None` after the first bytes.
    is_http1: Option<Arc<AtomicBool>>,
}

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buffer))?;
        if buffer.filled().len() > before {
            self.traffic.note_data();
            if let Some(is_http1) = self.is_http1.take()
                && buffer.filled().starts_with(b"HTTP/1.")
            {
                is_http1.store(true, Ordering::Relaxed);
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
