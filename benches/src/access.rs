//! How the load generator reaches a member: with or without TLS, and with or without a token.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{self, Certificate, ClientTlsConfig, Endpoint};
use tonic::{Request, Status};

use crate::error::BenchError;

/// The variables that pass an [`Access`] to another process.
const AUTHORITY_VARIABLE: &str = "COMPARE_AUTHORITY";
const TOKEN_VARIABLE: &str = "COMPARE_TOKEN";

/// A connection of tonic whose calls have the token.
pub type Channel = InterceptedService<transport::Channel, AddToken>;

/// What a client needs beside the URL of a member. The default is for a cluster without protection.
#[derive(Clone, Default)]
pub struct Access {
    /// The certificate authority of the members, in PEM.
    pub authority: Option<String>,
    pub token: Option<String>,
}

impl Access {
    pub fn from_variables() -> Self {
        let read = |name| std::env::var(name).ok();
        Self { authority: read(AUTHORITY_VARIABLE), token: read(TOKEN_VARIABLE) }
    }

    pub fn variables(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let all = [(AUTHORITY_VARIABLE, &self.authority), (TOKEN_VARIABLE, &self.token)];
        all.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)))
    }

    /// The settings of TLS for an application protocol: `h2` or `http/1.1`.
    pub fn tls(&self, protocol: &str) -> Result<Option<Arc<ClientConfig>>, BenchError> {
        let Some(authority) = &self.authority else {
            return Ok(None);
        };
        let authority = CertificateDer::from_pem_slice(authority.as_bytes());
        let mut roots = RootCertStore::empty();
        roots.add(authority.map_err(io::Error::other)?).map_err(io::Error::other)?;

        let mut config = ClientConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        )
        .with_safe_default_protocol_versions()
        .map_err(|error| BenchError::new(error.to_string()))?
        .with_root_certificates(roots)
        .with_no_client_auth();
        config.alpn_protocols = vec![protocol.into()];
        // Each connection stands for another program, which has no earlier session.
        config.resumption = rustls::client::Resumption::disabled();
        Ok(Some(Arc::new(config)))
    }

    pub async fn channel(&self, url: &str) -> Result<Channel, BenchError> {
        let token = self.token.as_deref().map(str::parse).transpose().map_err(io::Error::other)?;
        Ok(InterceptedService::new(self.anonymous_channel(url).await?, AddToken(token)))
    }

    pub async fn anonymous_channel(&self, url: &str) -> Result<transport::Channel, BenchError> {
        let mut endpoint = Endpoint::from_shared(url.to_owned())?
            .tcp_nodelay(true)
            .connect_timeout(Duration::from_secs(10));
        if let Some(authority) = &self.authority {
            let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(authority));
            endpoint = endpoint.tls_config(tls)?;
        }
        Ok(endpoint.connect().await?)
    }
}

#[derive(Clone)]
pub struct AddToken(Option<AsciiMetadataValue>);

impl Interceptor for AddToken {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

/// A connection with or without TLS.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Makes the handshake of TLS, if there are settings for it.
pub async fn transport(
    socket: TcpStream,
    tls: Option<Arc<ClientConfig>>,
) -> io::Result<Box<dyn Transport>> {
    socket.set_nodelay(true)?;
    Ok(match tls {
        Some(tls) => Box::new(TlsConnector::from(tls).connect(member_name(), socket).await?),
        None => Box::new(socket),
    })
}

/// The name in the certificates of all members.
pub fn member_name() -> ServerName<'static> {
    Ipv4Addr::LOCALHOST.into()
}

/// The host and port of a URL.
pub fn address(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, address)| address)
}
