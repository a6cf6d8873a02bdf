//! TLS for outgoing connections.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;

use crate::Failure;

/// TLS that trusts the authorities of a PEM file, or those of the system if `ca_file` is empty.
pub fn connector(ca_file: &str) -> Result<TlsConnector, Failure> {
    Ok(TlsConnector::from(Arc::new(config(ca_file)?)))
}

/// The settings of [`connector`].
pub(crate) fn config(ca_file: &str) -> Result<ClientConfig, Failure> {
    let mut roots = RootCertStore::empty();
    if ca_file.is_empty() {
        // The store of a system may contain certificates that rustls does not support.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    } else {
        let fail = |what: String| Failure::Setting(format!("{ca_file}: {what}"));
        let certificates = CertificateDer::pem_file_iter(ca_file);
        for certificate in certificates.map_err(|error| fail(error.to_string()))? {
            let certificate = certificate.map_err(|error| fail(error.to_string()))?;
            let added = roots.add(certificate);
            added.map_err(|error| fail(error.to_string()))?;
        }
    }
    if roots.is_empty() {
        let what = "there are no certificate authorities; set `ca-file`";
        return Err(Failure::Setting(what.into()));
    }
    Ok(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth())
}

/// TLS that trusts the authorities in a PEM text.
pub(crate) fn config_of_text(pem: &str) -> Result<ClientConfig, Failure> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    if roots.is_empty() {
        return Err(Failure::Setting("the certificate authorities are not valid PEM".into()));
    }
    Ok(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth())
}
