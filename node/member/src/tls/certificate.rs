//! The name in a verified client certificate.
//!
//! ```text
//!   spiffe   the only URI of the subject alternative names: spiffe://<trust domain>/<path>
//!   dns      the only DNS name of the subject alternative names
//!   cn       the only common name of the subject; as in etcd, it is the name of a user
//! ```
//!
//! A setting of the member selects one of these; the default is `spiffe`. CA certificates and certificates that are not
//! valid for client authentication have no name, except a CA certificate with `cn`, as in etcd. TLS has already
//! verified the certificate chain.

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

use crate::settings::naming::{NameSource, SETUP_ID};

/// A certificate and its name.
#[derive(Clone, Debug)]
pub struct NamedCertificate {
    /// Where the name was searched.
    pub naming: NameSource,
    /// The name, or why there is none.
    name: Result<Box<str>, &'static str>,
    /// Expiry in milliseconds since the Unix epoch.
    pub not_after_ms: u64,
}

impl NamedCertificate {
    /// Reads a certificate.
    pub fn read(der: &[u8], naming: NameSource) -> Self {
        let Ok((_, certificate)) = X509Certificate::from_der(der) else {
            return Self { naming, name: Err("the certificate cannot be parsed"), not_after_ms: 0 };
        };
        let not_after = certificate.validity().not_after.timestamp();
        let is_setup = spiffe(&certificate).is_ok_and(|id| &*id == SETUP_ID);
        let naming = if is_setup { NameSource::Spiffe } else { naming };

        let usage = match naming {
            NameSource::CommonName if is_ca(&certificate) => {
                check_extended_usage(&certificate, Side::Client)
            }
            _ => check_client_usage(&certificate),
        };
        let name = usage.and_then(|()| match naming {
            NameSource::Spiffe => spiffe(&certificate),
            NameSource::Dns => dns(&certificate),
            NameSource::CommonName => common_name(&certificate),
        });
        Self {
            naming,
            name,
            not_after_ms: u64::try_from(not_after).unwrap_or(0).saturating_mul(1000),
        }
    }

    /// The name, if the certificate has a valid one.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref().ok()
    }

    /// Why the certificate has no valid name.
    pub fn problem(&self) -> Option<&'static str> {
        self.name.as_ref().err().copied()
    }
}

/// Returns the trust domain of a SPIFFE id.
pub fn trust_domain(id: &str) -> Option<&str> {
    let rest = id.strip_prefix("spiffe://")?;
    rest.split_once('/').map(|(domain, _)| domain)
}

/// Returns the trust domain in the first SPIFFE id of a certificate. It selects the trust bundle for the verification.
/// A certificate with several ids is verified with the first one, but has no valid name.
pub fn domain_in(der: &[u8]) -> Option<Box<str>> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let names = alternative_names(&certificate).ok()?;
    names.iter().find_map(|name| match name {
        GeneralName::URI(uri) => {
            let rest = uri.strip_prefix("spiffe://")?;
            rest.split('/').next().map(Box::from)
        }
        _ => None,
    })
}

/// Whether this is a CA certificate.
pub fn is_authority(der: &[u8]) -> bool {
    X509Certificate::from_der(der).is_ok_and(|(_, certificate)| is_ca(&certificate))
}

/// Whether a server could use this certificate: it names a host and allows server authentication.
pub fn is_for_server(der: &[u8]) -> bool {
    X509Certificate::from_der(der).is_ok_and(|(_, certificate)| {
        let mut names = alternative_names(&certificate).unwrap_or_default().iter();
        names.any(|name| matches!(name, GeneralName::DNSName(_) | GeneralName::IPAddress(_)))
            && check_extended_usage(&certificate, Side::Server).is_ok()
    })
}

/// Whether this is a certificate of version 1, which has no extensions.
pub fn is_version_1(der: &[u8]) -> bool {
    X509Certificate::from_der(der)
        .is_ok_and(|(_, certificate)| certificate.version() == X509Version::V1)
}

/// The side of a connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The client.
    Client,
    /// The server.
    Server,
}

/// Checks the validity period and the extended key usage of a certificate at a time in seconds since the Unix epoch.
/// Returns the reason if it is not valid.
pub fn check_usage(der: &[u8], side: Side, seconds: u64) -> Result<(), &'static str> {
    let (_, certificate) =
        X509Certificate::from_der(der).map_err(|_| "the certificate cannot be parsed")?;
    period_contains(&certificate, seconds)?;
    check_extended_usage(&certificate, side)
}

/// Checks the validity period of a certificate at a time in seconds since the Unix epoch.
pub fn check_period(der: &[u8], seconds: u64) -> Result<(), &'static str> {
    let (_, certificate) =
        X509Certificate::from_der(der).map_err(|_| "the certificate cannot be parsed")?;
    period_contains(&certificate, seconds)
}

fn period_contains(certificate: &X509Certificate<'_>, seconds: u64) -> Result<(), &'static str> {
    let validity = certificate.validity();
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX);
    if seconds < validity.not_before.timestamp() {
        return Err("the certificate is not valid yet");
    }
    if seconds > validity.not_after.timestamp() {
        return Err("the certificate has expired");
    }
    Ok(())
}

fn is_ca(certificate: &X509Certificate<'_>) -> bool {
    let basic = certificate.basic_constraints().ok().flatten();
    basic.is_some_and(|basic| basic.value.ca)
}

const UNREADABLE: &str = "an extension of the certificate cannot be parsed";

fn check_extended_usage(certificate: &X509Certificate<'_>, side: Side) -> Result<(), &'static str> {
    let extended = certificate.extended_key_usage().map_err(|_| UNREADABLE)?;
    let Some(usage) = extended.map(|extended| extended.value) else {
        return Ok(());
    };
    match side {
        _ if usage.any => Ok(()),
        Side::Client if !usage.client_auth => {
            Err("the extended key usage does not allow client authentication")
        }
        Side::Server if !usage.server_auth => {
            Err("the extended key usage does not allow server authentication")
        }
        Side::Client | Side::Server => Ok(()),
    }
}

fn check_client_usage(certificate: &X509Certificate<'_>) -> Result<(), &'static str> {
    let basic = certificate.basic_constraints().map_err(|_| UNREADABLE)?;
    if basic.is_some_and(|basic| basic.value.ca) {
        return Err("it is a CA certificate");
    }
    if let Some(usage) = certificate.key_usage().map_err(|_| UNREADABLE)? {
        let usage = usage.value;
        if !usage.digital_signature() || usage.key_cert_sign() || usage.crl_sign() {
            return Err("the key usage does not allow client authentication");
        }
    }
    check_extended_usage(certificate, Side::Client)
}

fn spiffe(certificate: &X509Certificate<'_>) -> Result<Box<str>, &'static str> {
    let names = alternative_names(certificate)?;
    let uris = names.iter().filter_map(|name| match name {
        GeneralName::URI(uri) => Some(*uri),
        _ => None,
    });
    let id = only(uris).ok_or("the certificate does not have exactly one URI")?;
    if certificate.key_usage().ok().flatten().is_none() {
        return Err("the certificate has no key usage");
    }
    let (domain, path) = id
        .strip_prefix("spiffe://")
        .and_then(|rest| rest.split_once('/'))
        .ok_or("the URI is not a valid SPIFFE id")?;
    let is_valid = |text: &str, additional: &[u8]| {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        !text.is_empty() && text.bytes().all(|byte| allowed(byte) || additional.contains(&byte))
    };
    let segments = path.split('/');
    let upper = domain.bytes().any(|byte| byte.is_ascii_uppercase());
    if !is_valid(domain, b"") || upper || !is_valid(path, b"/") {
        return Err("the URI is not a valid SPIFFE id");
    }
    for segment in segments {
        if matches!(segment, "" | "." | "..") {
            return Err("the URI is not a valid SPIFFE id");
        }
    }
    Ok(id.into())
}

fn dns(certificate: &X509Certificate<'_>) -> Result<Box<str>, &'static str> {
    let names = alternative_names(certificate)?;
    let names = names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    });
    let name = only(names).ok_or("the certificate does not have exactly one DNS name")?;
    if name.is_empty() || name.contains('*') {
        return Err("the DNS name is empty or a wildcard");
    }
    Ok(name.to_ascii_lowercase().into())
}

fn common_name(certificate: &X509Certificate<'_>) -> Result<Box<str>, &'static str> {
    let names = certificate.subject().iter_common_name();
    let name = only(names).ok_or("the certificate does not have exactly one common name")?;
    let name = name.as_str().map_err(|_| "the common name cannot be decoded")?;
    if name.is_empty() {
        return Err("the common name is empty");
    }
    Ok(name.into())
}

fn alternative_names<'a>(
    certificate: &'a X509Certificate<'_>,
) -> Result<&'a [GeneralName<'a>], &'static str> {
    match certificate.subject_alternative_name() {
        Ok(Some(names)) => Ok(&names.value.general_names),
        Ok(None) => Ok(&[]),
        Err(_) => Err("the subject alternative names cannot be parsed"),
    }
}

fn only<T>(mut all: impl Iterator<Item = T>) -> Option<T> {
    let first = all.next()?;
    all.next().is_none().then_some(first)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
        KeyUsagePurpose, SanType,
    };

    use super::*;

    fn uri(text: &str) -> SanType {
        SanType::URI(text.try_into().unwrap())
    }

    fn params(names: Vec<SanType>) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.subject_alt_names = names;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.distinguished_name.push(DnType::CommonName, "alice");
        params
    }

    fn read(params: &CertificateParams, naming: NameSource) -> Result<String, &'static str> {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let key = KeyPair::generate().unwrap();
        let named = NamedCertificate::read(params.self_signed(&key).unwrap().der(), naming);
        named.name.map(String::from)
    }

    #[test]
    fn a_certificate_is_valid_during_its_period() {
        let mut params = params(vec![]);
        params.not_before = rcgen::date_time_ymd(2001, 9, 9);
        params.not_after = rcgen::date_time_ymd(2001, 9, 10);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let check = |seconds| check_period(certificate.der(), seconds);
        assert_eq!(check(999_993_600), Ok(()));
        assert_eq!(check(999_993_599), Err("the certificate is not valid yet"));
        assert_eq!(check(1_000_080_001), Err("the certificate has expired"));
    }

    #[test]
    fn a_spiffe_id_is_the_one_uri() {
        let id = "spiffe://prod.example/payments/api";
        let found = read(&params(vec![uri(id)]), NameSource::Spiffe);
        assert_eq!(found, Ok(id.into()));
        let two = params(vec![uri(id), uri("spiffe://prod.example/other")]);
        assert!(read(&two, NameSource::Spiffe).is_err());
        assert!(read(&params(vec![]), NameSource::Spiffe).is_err());
        for bad in [
            "https://prod.example/x",
            "spiffe://prod.example",
            "spiffe://prod.example/",
            "spiffe:///x",
            "spiffe://prod.example/a/../b",
            "spiffe://prod.example//b",
            "spiffe://PROD.example/b",
            "spiffe://prod.example/a%2fb",
            "spiffe://prod.example/a?b",
        ] {
            assert!(read(&params(vec![uri(bad)]), NameSource::Spiffe).is_err(), "{bad}");
        }
    }

    #[test]
    fn ca_and_server_certificates_have_no_name() {
        let names = || vec![uri("spiffe://prod.example/x")];
        let mut authority = params(names());
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        assert!(read(&authority, NameSource::Spiffe).is_err());
        // As in etcd. TLS accepts a CA certificate from a client only if it is itself trusted.
        assert_eq!(read(&authority, NameSource::CommonName), Ok("alice".into()));
        let mut signs = params(names());
        signs.key_usages.push(KeyUsagePurpose::KeyCertSign);
        assert!(read(&signs, NameSource::Spiffe).is_err());
        let mut serves = params(names());
        serves.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        assert!(read(&serves, NameSource::Spiffe).is_err());
        let mut client = params(names());
        client.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        assert!(read(&client, NameSource::Spiffe).is_ok());
    }

    #[test]
    fn the_configured_source_selects_the_name_of_a_certificate() {
        let host = SanType::DnsName("API.prod.example".try_into().unwrap());
        let with = || params(vec![host.clone()]);
        assert_eq!(read(&with(), NameSource::Dns), Ok("api.prod.example".into()));
        assert_eq!(read(&with(), NameSource::CommonName), Ok("alice".into()));
        assert!(read(&with(), NameSource::Spiffe).is_err());
    }

    #[test]
    fn invalid_certificates_have_no_name() {
        assert!(NamedCertificate::read(b"rubbish", NameSource::Spiffe).name().is_none());
        assert_eq!(trust_domain("spiffe://a.b/c"), Some("a.b"));
        assert_eq!(trust_domain("a.b/c"), None);
    }
}
