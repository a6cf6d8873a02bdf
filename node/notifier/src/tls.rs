//! TLS for outgoing connections.

use std::sync::Arc;

pub use meridian_outbound::tls_settings;
use meridian_outbound::{Outbound, add_authorities};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio_rustls::TlsConnector;

use crate::Failure;

/// TLS that trusts the [`authorities`] for `ca_file`.
pub fn connector(ca_file: &str) -> Result<TlsConnector, Failure> {
    Ok(TlsConnector::from(Arc::new(tls_settings(authorities(ca_file)?))))
}

/// The authorities of a PEM file. If `ca_file` is empty, those of the system and of `--outbound-ca-file`.
pub fn authorities(ca_file: &str) -> Result<RootCertStore, Failure> {
    let mut roots = RootCertStore::empty();
    if ca_file.is_empty() {
        roots = Outbound::current().and_then(Outbound::authorities).map_err(Failure::Setting)?;
    } else {
        add_authorities(&mut roots, ca_file.as_ref()).map_err(Failure::Setting)?;
    }
    if roots.is_empty() {
        let what = "there are no certificate authorities; set `ca-file`";
        return Err(Failure::Setting(what.into()));
    }
    Ok(roots)
}

/// The authorities in a PEM text.
pub(crate) fn authorities_of_text(pem: &str) -> Result<RootCertStore, Failure> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    if roots.is_empty() {
        return Err(Failure::Setting("the certificate authorities are not valid PEM".into()));
    }
    Ok(roots)
}
