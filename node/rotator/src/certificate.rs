//! Certificates of an authority of the operator.
//!
//! The value is a PEM file with the certificate, the other certificates that clients need, and the key. Servers such as
//! nginx, HAProxy and Meridian read all parts from one file. The old certificate stays valid until it expires.

use meridian_domain::rotation::Cause;
use meridian_notifier::secret_file;
use meridian_notifier::targets::CertificateAuthority;
use meridian_runtime::clock::unix_s;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData as _,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer as _;
use zeroize::Zeroizing;

use crate::{Failure, Prepared};

/// Clocks of clients may be behind by this many seconds.
const CLOCK_SECONDS: i64 = 300;
const DAY_SECONDS: i64 = 24 * 60 * 60;
/// The longest common name that X.509 allows.
const COMMON_NAME_BYTES_MAX: usize = 64;

pub struct Certificate {
    authority: CertificateAuthority,
    names: Vec<String>,
    valid_days: u32,
}

fn unusable(what: impl Into<String>) -> Failure {
    Failure::new(Cause::NoTarget, what).because(
        "the certificate or key of the authority cannot be used; the log of the leader says why",
    )
}

/// Checks that a value has the parts of a new one, and no others.
pub fn check_form(value: &[u8]) -> Result<(), Failure> {
    let lines = std::str::from_utf8(value).unwrap_or_default().lines();
    let labels =
        lines.filter_map(|line| line.trim_end().strip_prefix("-----BEGIN ")?.strip_suffix("-----"));
    let labels = labels.filter(|label| *label != "EC PARAMETERS");
    let (certificates, others): (Vec<_>, Vec<_>) = labels.partition(|it| *it == "CERTIFICATE");
    let has_only_key = matches!(others[..], ["PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY"]);
    if has_only_key && !certificates.is_empty() {
        return Ok(());
    }

    let reason = "the value of the secret is not a PEM file of certificates and one unencrypted key, which this rotation would write; rotate a new secret instead";
    Err(Failure::explained(Cause::Unreadable, reason))
}

impl Certificate {
    pub fn new(authority: CertificateAuthority, names: &[Box<str>], valid_days: u32) -> Self {
        Self { authority, names: names.iter().map(ToString::to_string).collect(), valid_days }
    }

    /// See [`crate::Rotator::prepare`].
    pub fn prepare(&self, current: Option<&[u8]>) -> Result<Prepared, Failure> {
        for name in &self.names {
            if !self.authority.names.iter().any(|allowed| covers(allowed, name)) {
                let what = format!("the authority may not issue certificates for {name}");
                return Err(Failure::explained(Cause::NotPermitted, what));
            }
        }
        let key_file = secret_file::read(&self.authority.key_file)?;
        let authority_file = &self.authority.cert_file;
        let chain = std::fs::read_to_string(authority_file)
            .map_err(|error| unusable(format!("{authority_file}: {error}")))?;
        let key = std::str::from_utf8(&key_file).ok();
        let key = key.and_then(|key| KeyPair::from_pem(key).ok());
        let key = key.ok_or_else(|| unusable("the key file of the authority contains no key"))?;
        let invalid = |error: rcgen::Error| unusable(format!("{authority_file}: {error}"));
        let issuer = Issuer::from_ca_cert_pem(&chain, key).map_err(invalid)?;

        let new_key = KeyPair::generate().map_err(invalid)?;
        let issued = self.request()?.signed_by(&new_key, &issuer).map_err(invalid)?;
        check_issuer(issued.der(), &chain)?;
        let new_key = Zeroizing::new(new_key.serialize_pem());
        let value = [&issued.pem(), &intermediates(&chain), new_key.as_str()].concat();
        Ok(Prepared {
            value: Zeroizing::new(value.into_bytes()),
            is_current_valid: current.is_some_and(|value| self.test(value)),
        })
    }

    fn request(&self) -> Result<CertificateParams, Failure> {
        let invalid = |what: &dyn std::fmt::Display| unusable(format!("the certificate: {what}"));
        let mut request =
            CertificateParams::new(self.names.clone()).map_err(|error| invalid(&error))?;
        let time =
            |seconds| OffsetDateTime::from_unix_timestamp(seconds).map_err(|error| invalid(&error));
        let now = unix_s();
        request.not_before = time(now - CLOCK_SECONDS)?;
        request.not_after = time(now + i64::from(self.valid_days) * DAY_SECONDS)?;
        request.distinguished_name = DistinguishedName::new();
        let first = self.names.iter().find(|name| name.len() <= COMMON_NAME_BYTES_MAX);
        if let Some(name) = first {
            request.distinguished_name.push(DnType::CommonName, name);
        }
        request.is_ca = IsCa::ExplicitNoCa;
        request.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        request.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        request.use_authority_key_identifier_extension = true;
        Ok(request)
    }

    /// Whether a value contains a certificate that has not expired, for all names, with its key.
    pub fn test(&self, value: &[u8]) -> bool {
        let Ok(der) = CertificateDer::from_pem_slice(value) else {
            return false;
        };
        let Ok((_, certificate)) = X509Certificate::from_der(&der) else {
            return false;
        };
        let text = std::str::from_utf8(value).unwrap_or_default();
        let key = text.find("-----BEGIN PRIVATE KEY").and_then(|at| text.get(at..));
        let key = key.and_then(|key| KeyPair::from_pem(key).ok());
        let has_key =
            key.is_some_and(|key| key.subject_public_key_info() == certificate.public_key().raw);
        let names = certificate.subject_alternative_name().ok().flatten();
        let has_name = |wanted: &String| {
            names.as_ref().is_some_and(|names| {
                let mut names = names.value.general_names.iter();
                names.any(|name| {
                    matches!(name, x509_parser::extensions::GeneralName::DNSName(name) if name == wanted)
                })
            })
        };
        let validity = certificate.validity();
        let now = unix_s();
        let is_valid =
            (validity.not_before.timestamp()..validity.not_after.timestamp()).contains(&now);
        has_key && is_valid && self.names.iter().all(has_name)
    }
}

/// Whether an allowed name covers another. `*.a` covers all names below `a`.
fn covers(allowed: &str, name: &str) -> bool {
    match allowed.strip_prefix('*') {
        Some(suffix) => name.len() > suffix.len() && name.ends_with(suffix),
        None => allowed == name,
    }
}

/// Checks that the key belongs to the certificate of the authority, and that clients will accept the signature.
fn check_issuer(issued: &CertificateDer<'_>, chain: &str) -> Result<(), Failure> {
    let authority = CertificateDer::from_pem_slice(chain.as_bytes());
    let authority = authority.map_err(|error| unusable(error.to_string()))?;
    let parsed = (X509Certificate::from_der(&authority), X509Certificate::from_der(issued));
    let (Ok((_, authority)), Ok((_, issued))) = parsed else {
        return Err(unusable("the certificate of the authority is not valid"));
    };
    if !authority.is_ca() {
        return Err(unusable("the certificate of the authority may not issue others"));
    }
    if issued.validity().not_after.timestamp() > authority.validity().not_after.timestamp() {
        return Err(Failure::explained(
            Cause::NoTarget,
            "the authority expires before the new certificate would; renew it, or use fewer `--days`",
        ));
    }
    issued
        .verify_signature(Some(authority.public_key()))
        .map_err(|_| unusable("the key file does not belong to the certificate of the authority"))
}

/// The certificates of a chain without self-signed ones, which clients must know already.
fn intermediates(chain: &str) -> String {
    let end = "-----END CERTIFICATE-----";
    let parts = chain.split_inclusive(end).filter(|part| {
        let der = CertificateDer::from_pem_slice(part.as_bytes());
        der.is_ok_and(|der| {
            X509Certificate::from_der(&der)
                .is_ok_and(|(_, certificate)| certificate.subject() != certificate.issuer())
        })
    });
    parts.flat_map(|part| [part.trim(), "\n"]).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::PermissionsExt as _;

    use rcgen::BasicConstraints;

    use super::*;

    struct Files {
        dir: tempfile::TempDir,
    }

    impl Files {
        fn write(&self, name: &str, text: &str) -> String {
            let path = self.dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
            path.display().to_string()
        }
    }

    fn authority_params() -> CertificateParams {
        let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params
    }

    fn authority(files: &Files) -> CertificateAuthority {
        let key = KeyPair::generate().unwrap();
        let certificate = authority_params().self_signed(&key).unwrap();
        CertificateAuthority {
            cert_file: files.write("ca.pem", &certificate.pem()),
            key_file: files.write("ca.key", &key.serialize_pem()),
            names: vec!["*.shop.internal".into()],
        }
    }

    #[test]
    fn a_certificate_is_issued_for_allowed_names() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files { dir };
        let settings = authority(&files);
        let names: [Box<str>; 2] = ["api.shop.internal".into(), "*.eu.shop.internal".into()];
        let rotator = Certificate::new(settings.clone(), &names, 30);
        let first = rotator.prepare(None).unwrap();
        assert!(rotator.test(&first.value) && !first.is_current_valid);
        let second = rotator.prepare(Some(&first.value)).unwrap();
        assert!(second.is_current_valid && second.value != first.value);

        let other = Certificate::new(settings.clone(), &["api.example.com".into()], 30);
        assert!(!other.test(&first.value));
        let refused = other.prepare(None).err().unwrap();
        assert_eq!(refused.cause, Cause::NotPermitted);

        // The key of another authority.
        let key = KeyPair::generate().unwrap().serialize_pem();
        let key_file = files.write("other.key", &key);
        let mixed = CertificateAuthority { key_file, ..settings };
        let refused = Certificate::new(mixed, &names, 30).prepare(None).err();
        assert!(refused.unwrap().detail.contains("does not belong"));
    }

    #[test]
    fn damaged_values_are_not_valid() {
        let dir = tempfile::tempdir().unwrap();
        let files = Files { dir };
        let settings = authority(&files);
        let rotator = Certificate::new(settings, &["a.shop.internal".into()], 1);
        let value = rotator.prepare(None).unwrap().value;
        let text = std::str::from_utf8(&value).unwrap();
        let key_at = text.find("-----BEGIN PRIVATE KEY").unwrap();
        let other = rotator.prepare(None).unwrap().value;
        let other = std::str::from_utf8(&other).unwrap();
        let other_key = other.get(other.find("-----BEGIN PRIVATE KEY").unwrap()..);
        let swapped = [text.get(..key_at).unwrap(), other_key.unwrap()].concat();
        for damaged in ["", "x", text.get(..key_at).unwrap(), &swapped] {
            assert!(!rotator.test(damaged.as_bytes()));
        }
    }

    #[test]
    fn a_wildcard_covers_names_below_it_only() {
        assert!(covers("*.a.b", "x.a.b") && covers("*.a.b", "*.y.a.b") && covers("a.b", "a.b"));
        assert!(!covers("*.a.b", "a.b") && !covers("*.a.b", "xa.b") && !covers("a.b", "x.a.b"));
    }
}
