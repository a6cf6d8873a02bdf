//! Verification of client certificates: certificate chain and revocation.
//!
//! ```text
//!   certificate with a SPIFFE id, and bundles are configured   chain to the bundle of its trust domain only
//!   other certificates                                         chain to the authorities in --trusted-ca-file
//!   always                                                     no certificate of the chain is revoked
//!   on the peer port                                           also valid for a server; the host is checked by `raft`
//!   certificate that is itself in --trusted-ca-file            accepted if valid for clients, unless there are
//!                                                              revocation lists or bundles
//! ```
//!
//! The last case is a self-signed certificate that is its own authority, as created by `openssl req -x509`. etcd
//! accepts it, and this adds no risk: the owner of its key could issue any client certificate. All other CA
//! certificates are rejected, with a message in the log.
//!
//! A directory contains the bundles as files `<trust domain>.pem`, so an authority of one trust domain can never issue
//! a name of another. If revocation lists are configured, each authority of a chain needs one: a certificate with
//! unknown revocation status is rejected, as in nginx and Envoy. The name in the certificate is checked later
//! ([`crate::tls::certificate`]).
//!
//! After the files have changed, the certificates of open connections are verified again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_runtime::clock::unix_time;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use super::{TlsError, authorities};
use crate::tls::certificate::{self, Side};

/// Maximum number of bundles in a directory.
pub const BUNDLES_MAX: usize = 1024;

/// The files for the verification of client certificates.
#[derive(Clone, Debug, Default)]
pub struct Files {
    /// Certificate authorities in PEM format. Empty: none.
    pub authorities: String,
    /// Revocation lists in PEM format, or one in DER format. Empty: none.
    pub revocations: String,
    /// Directory with bundles. Empty: none.
    pub bundles: String,
    /// Whether clients must present a certificate.
    pub is_required: bool,
    /// Whether the clients are members, which use the same certificate as servers.
    pub is_for_members: bool,
}

impl Files {
    /// Returns all files that are read, as far as they exist.
    pub(super) fn all(&self) -> Vec<PathBuf> {
        let single = [&self.authorities, &self.revocations];
        let single = single.into_iter().filter(|path| !path.is_empty());
        let mut all: Vec<PathBuf> = single.map(PathBuf::from).collect();
        if !self.bundles.is_empty() {
            all.push((&self.bundles).into());
            all.extend(bundle_files(&self.bundles).unwrap_or_default());
        }
        all
    }

    /// Creates the verifier. `None` if client certificates are not verified.
    pub(super) fn verifier(&self) -> Result<Option<Arc<ClientVerifier>>, TlsError> {
        if self.authorities.is_empty() && self.bundles.is_empty() {
            return Ok(None);
        }
        let lists = if self.revocations.is_empty() {
            vec![]
        } else {
            revocations(Path::new(&self.revocations))?
        };
        let load = |path: &Path| verifier(path, &lists);
        let (plain, trusted) = if self.authorities.is_empty() {
            (None, vec![])
        } else {
            let path = Path::new(&self.authorities);
            (Some(load(path)?), super::certificates(path)?)
        };
        let mut bundles = BTreeMap::new();
        if !self.bundles.is_empty() {
            for path in bundle_files(&self.bundles)? {
                let domain = path.file_stem().unwrap_or_default().to_string_lossy();
                bundles.insert(domain.into_owned().into_boxed_str(), load(&path)?);
            }
        }
        let all = plain.iter().chain(bundles.values());
        let hints = all.flat_map(|verifier| verifier.root_hint_subjects().to_vec());
        let hints = hints.collect();
        Ok(Some(Arc::new(ClientVerifier {
            uses_bundles: !self.bundles.is_empty(),
            default: plain,
            // With revocation lists or bundles, it is not sufficient that a certificate is in the file.
            trusted: if lists.is_empty() && self.bundles.is_empty() { trusted } else { vec![] },
            bundles,
            hints,
            is_required: self.is_required,
            is_for_members: self.is_for_members,
        })))
    }
}

/// The verifier of client certificates.
#[derive(Debug)]
pub struct ClientVerifier {
    default: Option<Arc<dyn ClientCertVerifier>>,
    /// CA certificates that clients may present themselves.
    trusted: Vec<CertificateDer<'static>>,
    bundles: BTreeMap<Box<str>, Arc<dyn ClientCertVerifier>>,
    /// Whether SPIFFE ids are only verified with the bundle of their trust domain.
    uses_bundles: bool,
    hints: Vec<DistinguishedName>,
    is_required: bool,
    is_for_members: bool,
}

impl ClientVerifier {
    /// Verifies the certificate chain of an open connection again.
    pub fn verify_again(&self, path: &[CertificateDer<'_>]) -> Result<(), Error> {
        let Some((leaf, rest)) = path.split_first() else {
            return Ok(());
        };
        let now = UnixTime::since_unix_epoch(unix_time());
        self.verify_client_cert(leaf, rest, now).map(drop)
    }

    fn verifier_for(&self, leaf: &CertificateDer<'_>) -> Option<&Arc<dyn ClientCertVerifier>> {
        if self.uses_bundles
            && let Some(domain) = certificate::domain_in(leaf)
        {
            return self.bundles.get(&*domain);
        }
        self.default.as_ref()
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let Some(verifier) = self.verifier_for(end_entity) else {
            return Err(Error::InvalidCertificate(CertificateError::UnknownIssuer));
        };
        let verified = verifier.verify_client_cert(end_entity, intermediates, now);
        if verified.is_err() && certificate::is_version_1(end_entity) {
            return Err(invalid_certificate(VERSION_1));
        }
        if self.is_for_members && !certificate::is_for_server(end_entity) {
            return verified.and(Err(invalid_certificate(NOT_A_MEMBER)));
        }
        if verified.is_ok() || !certificate::is_authority(end_entity) {
            return verified;
        }
        if self.trusted.contains(end_entity) {
            return certificate::check_usage(end_entity, Side::Client, now.as_secs())
                .map(|()| ClientCertVerified::assertion())
                .map_err(invalid_certificate);
        }
        Err(invalid_certificate(CA_CERTIFICATE))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, cert, dss, &known)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, cert, dss, &known)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

/// A reason for a rejection for which rustls has no error.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{0}")]
struct RejectedCertificate(&'static str);

const CA_CERTIFICATE: &str = "it is a CA certificate (CA:TRUE); issue a certificate without it for clients, or add this one to \
                         the trusted CA file";

const NOT_A_MEMBER: &str = "it is not the certificate of a member, which has a host name or an IP address and allows \
                            server authentication";

/// Older versions of `openssl x509 -req` issue such certificates by default.
const VERSION_1: &str = "it is a certificate of X.509 version 1, without extensions; issue one of version 3, for example with \
                         `openssl x509 -req -extfile FILE`";

/// Returns the error for a certificate that is trusted but not valid for this purpose.
pub(super) fn invalid_certificate(why: &'static str) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(RejectedCertificate(
        why,
    )))))
}

/// The only crypto provider that is used.
pub(super) fn provider() -> CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}

fn verifier(
    path: &Path,
    lists: &[CertificateRevocationListDer<'static>],
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let roots: RootCertStore = authorities(path)?;
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::new(provider()))
        .with_crls(lists.to_vec())
        .build()
        .map_err(|error| TlsError::File { path: path.into(), what: error.to_string() })
}

fn revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let file_error = |what: String| TlsError::File { path: path.into(), what };
    let bytes = std::fs::read(path).map_err(|error| file_error(error.to_string()))?;
    // A single list in DER format, as written by `openssl ca` and etcd's tools. PEM files never have such a second
    // byte.
    if matches!(bytes.as_slice(), [0x30, 0x80..=0xff, ..]) {
        return Ok(vec![bytes.into()]);
    }
    let lists = CertificateRevocationListDer::pem_slice_iter(&bytes)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| file_error(error.to_string()))?;
    if lists.is_empty() {
        return Err(file_error("the file contains no revocation list".into()));
    }
    Ok(lists)
}

/// Returns the bundles of a directory, sorted by name.
fn bundle_files(directory: &str) -> Result<Vec<PathBuf>, TlsError> {
    let directory_error = |what: String| TlsError::File { path: directory.into(), what };
    let entries =
        std::fs::read_dir(directory).map_err(|error| directory_error(error.to_string()))?;
    let mut files = vec![];
    for entry in entries {
        let path = entry.map_err(|error| directory_error(error.to_string()))?.path();
        if path.extension().is_some_and(|kind| kind == "pem") {
            files.push(path);
        }
        if files.len() > BUNDLES_MAX {
            return Err(directory_error(format!(
                "the directory contains more than {BUNDLES_MAX} bundles"
            )));
        }
    }
    if files.is_empty() {
        return Err(directory_error("the directory contains no file <trust domain>.pem".into()));
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa,
        KeyPair,
    };

    use super::*;

    type Authority = CertifiedIssuer<'static, KeyPair>;

    fn authority(adjust: impl FnOnce(&mut CertificateParams)) -> Authority {
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        adjust(&mut params);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    fn verify(trusted: &Authority, shown: &CertificateDer<'static>) -> Result<(), String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        std::fs::write(&path, trusted.pem()).unwrap();
        let files = Files { authorities: path.display().to_string(), ..Files::default() };
        let verifier = files.verifier().unwrap().unwrap();
        verifier.verify_again(std::slice::from_ref(shown)).map_err(|error| error.to_string())
    }

    #[test]
    fn the_peer_port_accepts_only_certificates_that_are_valid_for_a_server() {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let root = authority(|_| {});
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, root.pem()).unwrap();
        let authorities = file.path().display().to_string();
        let files = Files { authorities, is_for_members: true, ..Files::default() };
        let verifier = files.verifier().unwrap().unwrap();
        for (host, usages, is_accepted) in [
            (Some("m1.example"), vec![ServerAuth, ClientAuth], true),
            (Some("10.0.0.1"), vec![], true),
            (Some("m1.example"), vec![ClientAuth], false),
            (None, vec![ClientAuth], false),
            (None, vec![ServerAuth, ClientAuth], false),
            (None, vec![], false),
        ] {
            let mut params =
                CertificateParams::new(Vec::from_iter(host.map(String::from))).unwrap();
            let id = "spiffe://prod.example/guest".try_into().unwrap();
            params.subject_alt_names.push(rcgen::SanType::URI(id));
            params.extended_key_usages.clone_from(&usages);
            let shown = params.signed_by(&KeyPair::generate().unwrap(), &root).unwrap();
            let verified = verifier.verify_again(std::slice::from_ref(shown.der()));
            assert_eq!(verified.is_ok(), is_accepted, "{host:?} {usages:?}");
            assert_eq!(verify(&root, shown.der()), Ok(()), "on the client port");
        }
    }

    /// Written by `openssl x509 -req` without extensions.
    const OF_VERSION_1: &str = "-----BEGIN CERTIFICATE-----
MIIBFjCBvQIUDcsftUmbjJoJGaH2vD93aPE3AUQwCgYIKoZIzj0EAwIwDTELMAkG
A1UEAwwCdjEwIBcNMjYxMjIxMjIxODA5WhgPMjEyNjExMjcyMjE4MDlaMA0xCzAJ
BgNVBAMMAnYxMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEaUU+B7P/Z2zz/uiU
FKJ7SC7nvwrgyef8u4ohiA8yJ7ZFTenLXLdVPdMY4YQflkPJ91r8v1K0GdPV0D+d
/CitVjAKBggqhkjOPQQDAgNIADBFAiEAxhEW0maFVbrcZ8St5UrWSkSz2hA2HQLz
iJG2TcVKy1ECIH9C1JSq3ovs3G2v5YZMBOdlxwLCfFKRhz2TN64HAxDp
-----END CERTIFICATE-----";

    #[test]
    fn a_certificate_of_version_1_is_rejected_with_its_reason() {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let old = CertificateDer::from_pem_slice(OF_VERSION_1.as_bytes()).unwrap();
        let why = verify(&authority(|_| {}), &old).unwrap_err();
        assert!(why.contains("X.509 version 1"), "{why}");
    }

    #[test]
    fn a_ca_certificate_is_only_accepted_as_a_client_if_it_is_trusted_itself() {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let root = authority(|_| {});
        assert_eq!(verify(&root, root.der()), Ok(()));

        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let below = params.signed_by(&KeyPair::generate().unwrap(), &root);
        let why = verify(&root, below.unwrap().der()).unwrap_err();
        assert!(why.contains("CA certificate (CA:TRUE)"), "{why}");
        let stranger = verify(&root, authority(|_| {}).der()).unwrap_err();
        assert!(stranger.contains("CA certificate"), "{stranger}");

        let serves = authority(|params| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        });
        let why = verify(&serves, serves.der()).unwrap_err();
        assert!(why.contains("does not allow client authentication"), "{why}");
        let expired = authority(|params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
        let why = verify(&expired, expired.der()).unwrap_err();
        assert!(why.contains("expired"), "{why}");
    }
}
