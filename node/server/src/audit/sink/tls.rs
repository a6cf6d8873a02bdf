//! Connections to receivers: TCP, optionally with TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use meridian_notifier::address::Address;
use meridian_notifier::tls::connector;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::DeliveryError;

/// Time limit for opening a connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// An open connection.
pub enum Connection {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<TlsStream<TcpStream>>),
}

/// Connects to `host:port`. Uses TLS if `authorities` is set: the path of a CA file, or empty for the authorities of
/// the system.
pub async fn connect(
    host: &str,
    port: u16,
    authorities: Option<&str>,
) -> Result<Connection, DeliveryError> {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    let address = Address { host: bare.to_owned(), port };
    let connecting = async {
        let stream = address.connect().await?;
        let Some(file) = authorities else {
            return Ok(Connection::Plain(stream));
        };
        let name = address.server_name()?;
        // Loaded for each connection, because the file may have changed.
        let stream = connector(file)?
            .connect(name, stream)
            .await
            .map_err(DeliveryError::io(format!("TLS with {address}")))?;
        Ok(Connection::Tls(Box::new(stream)))
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connecting)
        .await
        .map_err(|_| DeliveryError::Timeout { seconds: CONNECT_TIMEOUT.as_secs() })?
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
