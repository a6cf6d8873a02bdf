//! The certificate authorities that a client trusts: those of the options, otherwise those of the system.
//!
//! The system's are read from the usual places, or from `SSL_CERT_FILE` and `SSL_CERT_DIR`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::error::{Error, Result};
use crate::options::Tls;

/// The authorities for the certificates of members, in PEM.
pub(crate) fn trusted(tls: Option<&Tls>) -> Result<Vec<u8>> {
    if let Some(tls) = tls.filter(|tls| !tls.ca.is_empty()) {
        return Ok(tls.ca.clone());
    }
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::debug!(%error, "cannot read certificate authorities of the system");
    }
    in_pem(found.certs.iter().map(AsRef::as_ref))
}

fn in_pem<'c>(certificates: impl Iterator<Item = &'c [u8]>) -> Result<Vec<u8>> {
    let mut text = String::new();
    for certificate in certificates {
        text += "-----BEGIN CERTIFICATE-----\n";
        text += &STANDARD.encode(certificate);
        text += "\n-----END CERTIFICATE-----\n";
    }
    if text.is_empty() {
        let reason = "no CA certificate is set, and this system has no certificate authorities";
        let error = Error::misuse("connect", reason);
        return Err(error.with_connection_problem(crate::ConnectionProblem::NoAuthority));
    }
    Ok(text.into_bytes())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn authorities_of_the_options_replace_those_of_the_system() {
        let own = Tls { ca: b"own".to_vec(), ..Tls::default() };
        assert_eq!(trusted(Some(&own)).unwrap(), b"own");
        let text = in_pem([&b"one"[..], b"two"].into_iter()).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert_eq!(text.matches("BEGIN CERTIFICATE").count(), 2);
        assert!(text.contains("\nb25l\n") && text.contains("\ndHdv\n"), "{text}");
        let missing = in_pem(std::iter::empty()).unwrap_err();
        assert!(missing.to_string().contains("this system has no certificate authorities"));
    }
}
