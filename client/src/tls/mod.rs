//! TLS for endpoints with `https://`.

mod authorities;

use std::io;
use std::sync::Arc;

use http::Uri;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::StdError;
use tonic::transport::{self, Certificate, ClientTlsConfig, Endpoint, Identity};

pub(crate) use authorities::trusted;

use crate::options::Tls;

/// Makes tonic add TLS to the connections for HTTP/2.
pub(crate) fn enable(endpoint: Endpoint, tls: &Tls) -> Result<Endpoint, transport::Error> {
    let mut config = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&tls.ca));
    if let Some((cert, key)) = &tls.identity {
        config = config.identity(Identity::from_pem(cert, key));
    }
    if let Some(name) = &tls.server_name {
        config = config.domain_name(name);
    }
    endpoint.tls_config(config)
}

/// Adds TLS to the connections for HTTP/1, with the same certificates.
#[derive(Clone)]
pub(crate) struct Handshake {
    connector: TlsConnector,
    /// The name that the server must have.
    name: ServerName<'static>,
}

impl Handshake {
    pub(crate) fn new(uri: &Uri, tls: &Tls) -> Result<Self, StdError> {
        let certificates = |pem| CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&tls.ca)?);

        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let config = match &tls.identity {
            Some((chain, key)) => config
                .with_client_auth_cert(certificates(chain)?, PrivateKeyDer::from_pem_slice(key)?)?,
            None => config.with_no_client_auth(),
        };

        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = tls.server_name.as_deref().unwrap_or(host).to_owned();
        Ok(Self { connector: Arc::new(config).into(), name: name.try_into()? })
    }

    pub(crate) async fn run<S: AsyncRead + AsyncWrite + Unpin>(
        self,
        socket: S,
    ) -> io::Result<TlsStream<S>> {
        self.connector.connect(self.name, socket).await
    }
}
