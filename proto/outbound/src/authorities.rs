//! Files with certificate authorities.

use std::fmt::Display;
use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

/// Adds the authorities of a PEM file, which must have at least one. The error names the file.
pub fn add_authorities(roots: &mut RootCertStore, file: &Path) -> Result<(), String> {
    let fail = |what: &dyn Display| format!("{}: {what}", file.display());
    let before = roots.len();
    for certificate in CertificateDer::pem_file_iter(file).map_err(|error| fail(&error))? {
        let certificate = certificate.map_err(|error| fail(&error))?;
        roots.add(certificate).map_err(|error| fail(&error))?;
    }
    if roots.len() == before {
        return Err(fail(&"there are no certificate authorities in PEM format"));
    }
    Ok(())
}
