//! `meridian certificate`: the certificates of a production setup without an authority of its own.
//!
//! ```text
//!   authority     ca.pem, ca-key.pem            the key is needed only to issue certificates: keep it offline
//!   member HOST   HOST.pem, HOST-key.pem        for the client port and the peer port
//!   client NAME   NAME.pem, NAME-key.pem        a user or a service
//! ```
//!
//! The names are those of cfssl and mkcert. `HOST.key` could be the file with the encryption key of a data directory.
//!
//! A certificate that exists is renewed for the same key, so that its two files always belong together while a member reads them.
//! No certificate is valid for longer than its authority, so its own end is the date to watch.

use std::fs::{DirBuilder, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_private_file::Unfinished;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use time::{Duration, OffsetDateTime};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

use super::failure::Failure;
use super::out::Out;

/// Clocks of other hosts may be behind.
const CLOCK_DIFFERENCE: Duration = Duration::minutes(5);
/// The longest common name that X.509 allows.
const COMMON_NAME_BYTES_MAX: usize = 64;
/// The file name of the authority, without extension.
const AUTHORITY: &str = "ca";
/// The file in which `meridian init` keeps its authority and all other secrets.
pub(crate) const RECOVERY: &str = "recovery.toml";
/// How long an authority is valid by default.
pub(crate) const AUTHORITY_DAYS: u32 = 3_650;
/// How long other certificates are valid by default.
const CERTIFICATE_DAYS: u32 = 365;

#[derive(Debug, Args)]
pub(super) struct Certificate {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a certificate authority (CA) that issues the certificates of members and clients
    ///
    /// Writes ca.pem, which members and clients trust, and ca-key.pem, which only issues certificates: keep it offline.
    Authority {
        /// The name that programs show
        #[arg(long, default_value = "Meridian")]
        name: String,
        /// How long it is valid
        #[arg(long, value_name = "DAYS", default_value_t = AUTHORITY_DAYS, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
        #[command(flatten)]
        directory: Directory,
    },
    /// Issue the certificate of a member, for its client port and its peer port
    ///
    /// Writes HOST.pem and HOST-key.pem for the first host. Members read renewed files without a restart.
    Member {
        /// The host names and IP addresses in the advertised URLs of the member
        #[arg(value_name = "HOST", required = true)]
        hosts: Vec<String>,
        #[command(flatten)]
        validity: Validity,
        #[command(flatten)]
        directory: Directory,
    },
    /// Issue the certificate of a user or a service
    ///
    /// Writes NAME.pem and NAME-key.pem. For spiffe://prod.example/team/api the files are called team-api.
    Client {
        /// A SPIFFE ID, such as spiffe://prod.example/ann, or a common name
        name: String,
        #[command(flatten)]
        validity: Validity,
        #[command(flatten)]
        directory: Directory,
    },
}

#[derive(Debug, Args)]
struct Validity {
    /// How long it is valid; at most as long as the CA
    #[arg(long, value_name = "DAYS", default_value_t = CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
}

#[derive(Debug, Args)]
struct Directory {
    /// The directory with the CA or the recovery.toml of `meridian init`, and for new files
    #[arg(long, value_name = "DIR", default_value = "certificates")]
    directory: PathBuf,
}

impl Certificate {
    pub(super) fn run(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        let files = match &self.verb {
            Verb::Authority { name, days, directory } => {
                create_authority(&directory.directory, name, *days)?
            }
            Verb::Member { hosts, validity, directory } => {
                let request = member_request(hosts)?;
                let name = hosts.first().map(String::as_str).unwrap_or_default();
                issue(&directory.directory, name, name, request, validity.days)?
            }
            Verb::Client { name, validity, directory } => {
                issue_for_client(&directory.directory, name, validity.days)?
            }
        };
        let text = format!("{}\n{}", files.0.display(), files.1.display());
        out.done(&json!({"certificate": files.0, "key": files.1}), text)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// A certificate and its private key, in PEM.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyedCertificate {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl KeyedCertificate {
    /// Creates an authority.
    pub(crate) fn authority(name: &str, days: u32) -> Result<Self, Failure> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        describe(&mut params, name, days)?;
        let key = KeyPair::generate().map_err(|error| failed(&error))?;
        let created = params.self_signed(&key).map_err(|error| failed(&error))?;
        Ok(Self { certificate: created.pem(), key: key.serialize_pem() })
    }

    /// Issues the certificate of a member, for a new key unless one is given.
    pub(crate) fn issue_for_member(
        &self,
        hosts: &[String],
        key: Option<&str>,
    ) -> Result<Self, Failure> {
        let subject = hosts.first().map(String::as_str).unwrap_or_default();
        self.issue(subject, member_request(hosts)?, CERTIFICATE_DAYS, key)
    }

    /// Issues the certificate of a client that needs it only for a moment.
    pub(crate) fn issue_for_a_day(&self, name: &str) -> Result<Self, Failure> {
        self.issue(name, client_request(name)?, 1, None)
    }

    fn issue(
        &self,
        subject: &str,
        mut request: CertificateParams,
        days: u32,
        key: Option<&str>,
    ) -> Result<Self, Failure> {
        let invalid = |what: &str| Failure::general(format!("{what} is not valid PEM"));
        let own_key =
            KeyPair::from_pem(&self.key).map_err(|_| invalid("the key of the authority"))?;
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, own_key).ok();
        let issuer = issuer.zip(end_of(&self.certificate));
        let (issuer, end) = issuer.ok_or_else(|| invalid("the certificate of the authority"))?;
        let key = match key {
            Some(key) => {
                KeyPair::from_pem(key).map_err(|_| invalid(&format!("the key of {subject}")))?
            }
            None => KeyPair::generate().map_err(|error| failed(&error))?,
        };
        request.is_ca = IsCa::ExplicitNoCa;
        request.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        request.use_authority_key_identifier_extension = true;
        describe(&mut request, subject, days)?;
        if end <= OffsetDateTime::now_utc() {
            let text = format!("the authority expired on {}", end.date());
            return Err(Failure::general(text).hint(NEW_AUTHORITY));
        }
        if end < request.not_after {
            request.not_after = end;
            let date = end.date();
            note!(
                "meridian: the authority expires on {date}, and this certificate with it: {NEW_AUTHORITY}"
            );
        }
        let signed = request.signed_by(&key, &issuer).map_err(|error| failed(&error))?;
        Ok(Self { certificate: signed.pem(), key: key.serialize_pem() })
    }
}

const NEW_AUTHORITY: &str = "see \"Changing the authority\" in docs/authentication.md";

/// The end of the first certificate in a text.
fn end_of(text: &str) -> Option<OffsetDateTime> {
    let (_, pem) = parse_x509_pem(text.as_bytes()).ok()?;
    let end = pem.parse_x509().ok()?.validity().not_after;
    Some(end.to_datetime())
}

fn member_request(hosts: &[String]) -> Result<CertificateParams, Failure> {
    let mut request = CertificateParams::new(hosts.to_vec())
        .map_err(|error| Failure::usage(format!("invalid host: {error}")))?;
    request.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(request)
}

fn client_request(name: &str) -> Result<CertificateParams, Failure> {
    let mut request = CertificateParams::default();
    if name.contains("://") {
        let id = name.try_into();
        let id = id.map_err(|error| Failure::usage(format!("{name}: {error}")))?;
        request.subject_alt_names = vec![SanType::URI(id)];
    }
    request.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    Ok(request)
}

/// The certificate file and the key file.
type Files = (PathBuf, PathBuf);

/// The files for a name. Characters that are not usual in file names become `-`.
fn files(directory: &Path, name: &str) -> Files {
    let is_usual = |character: char| character.is_alphanumeric() || "._-".contains(character);
    let name: String = name.chars().map(|c| if is_usual(c) { c } else { '-' }).collect();
    let name = name.trim_matches(['.', '-']);
    (directory.join(format!("{name}.pem")), directory.join(format!("{name}-key.pem")))
}

fn create_authority(directory: &Path, name: &str, days: u32) -> Result<Files, Failure> {
    let (certificate, key_file) = files(directory, AUTHORITY);
    if certificate.exists() || key_file.exists() {
        let text = format!("{} has an authority already", directory.display());
        let hint =
            "the certificates that it issued would not be valid any more: use another --directory";
        return Err(Failure::usage(text).hint(hint));
    }
    let created = KeyedCertificate::authority(name, days)?;
    let made = DirBuilder::new().recursive(true).mode(0o700).create(directory);
    made.map_err(|error| Failure::io(&format!("cannot create {}", directory.display()), &error))?;
    write(&key_file, &created.key, 0o600)?;
    write(&certificate, &created.certificate, 0o644)?;
    Ok((certificate, key_file))
}

/// Issues the certificate of a client. Its files have the path of a SPIFFE ID as their name.
fn issue_for_client(directory: &Path, name: &str, days: u32) -> Result<Files, Failure> {
    let request = client_request(name)?;
    let short = name.split_once("://").and_then(|(_, id)| id.split_once('/'));
    let short = short.map_or(name, |(_, path)| path);
    issue(directory, short, name, request, days)
}

/// Issues a certificate for `subject` and writes it to the files of `name`.
fn issue(
    directory: &Path,
    name: &str,
    subject: &str,
    request: CertificateParams,
    days: u32,
) -> Result<Files, Failure> {
    let (certificate, key_file) = files(directory, name);
    let stem = certificate.file_stem().unwrap_or_default().to_string_lossy();
    // It must not replace the authority or the key of another certificate.
    if stem.starts_with('.') || stem == AUTHORITY || stem.ends_with("-key") {
        return Err(Failure::usage(format!("{name:?} cannot be the name of a file")));
    }
    let authority = read_authority(directory)?;
    if certificate.exists() {
        check_holder(&certificate, subject, &request)?;
    }
    let key = key_file.exists().then(|| read(&key_file)).transpose()?;
    let issued = authority.issue(subject, request, days, key.as_deref());
    let issued = issued.map_err(|failure| failure.within(&directory.display().to_string()))?;
    if key.is_none() {
        write(&key_file, &issued.key, 0o600)?;
    }
    write(&certificate, &issued.certificate, 0o644)?;
    Ok((certificate, key_file))
}

/// Fails if a certificate belongs to somebody else. A new one would replace it, and both holders would have the same key.
fn check_holder(path: &Path, subject: &str, request: &CertificateParams) -> Result<(), Failure> {
    let shown = path.display();
    let Some((holder, is_for_member)) = holder_of(&read(path)?) else {
        return Err(Failure::general(format!("{shown} contains no certificate")));
    };
    let is_requested_for_member =
        request.extended_key_usages.contains(&ExtendedKeyUsagePurpose::ServerAuth);
    if holder == subject && is_for_member == is_requested_for_member {
        return Ok(());
    }
    let kind = if is_for_member { "member" } else { "client" };
    let text = format!("{shown} is the certificate of the {kind} {holder}");
    Err(Failure::usage(text).hint("move it and its key to another directory first"))
}

/// The subject of a certificate, and whether it is for a member. Long subjects are only in the alternative names.
fn holder_of(text: &str) -> Option<(String, bool)> {
    let (_, pem) = parse_x509_pem(text.as_bytes()).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let usage = certificate.extended_key_usage().ok()?;
    let is_for_member = usage.is_some_and(|usage| usage.value.server_auth);
    let common_name = certificate.subject().iter_common_name().next();
    if let Some(name) = common_name.and_then(|name| name.as_str().ok()) {
        return Some((name.to_owned(), is_for_member));
    }
    let names = certificate.subject_alternative_name().ok()??;
    let name = names.value.general_names.iter().find_map(|name| match name {
        GeneralName::URI(name) | GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    });
    Some((name?, is_for_member))
}

/// Sets the name and the time in which a certificate is valid.
fn describe(params: &mut CertificateParams, name: &str, days: u32) -> Result<(), Failure> {
    params.distinguished_name = DistinguishedName::new();
    if name.len() <= COMMON_NAME_BYTES_MAX {
        params.distinguished_name.push(DnType::CommonName, name);
    } else if params.subject_alt_names.is_empty() {
        let text = format!("a common name has at most {COMMON_NAME_BYTES_MAX} bytes");
        return Err(Failure::usage(text));
    }
    let now = OffsetDateTime::now_utc();
    params.not_before = now - CLOCK_DIFFERENCE;
    params.not_after = now + Duration::days(days.into());
    Ok(())
}

fn failed(error: &rcgen::Error) -> Failure {
    Failure::general(format!("cannot create the certificate: {error}"))
}

/// The authority in its own files, or otherwise in the recovery file of `meridian init`.
fn read_authority(directory: &Path) -> Result<KeyedCertificate, Failure> {
    #[derive(Deserialize)]
    struct Recovery {
        authority: KeyedCertificate,
    }

    let (certificate, key) = files(directory, AUTHORITY);
    let recovery = directory.join(RECOVERY);
    if key.exists() || !recovery.exists() {
        return Ok(KeyedCertificate { key: read(&key)?, certificate: read(&certificate)? });
    }

    // The error of the parser would quote a line, which can be a secret.
    let invalid = |_| Failure::general(format!("{} has no valid [authority]", recovery.display()));
    Ok(toml::from_str::<Recovery>(&read(&recovery)?).map_err(invalid)?.authority)
}

fn read(path: &Path) -> Result<String, Failure> {
    crate::terminal::input::read_to_string(path).map_err(|error| {
        let failure = Failure::io(&format!("cannot read {}", path.display()), &error);
        match error.kind() {
            io::ErrorKind::NotFound => failure.hint(
                "create an authority first: `meridian certificate authority`; after `meridian \
                 init`, name the directory of recovery.toml with --directory",
            ),
            _ => failure,
        }
    })
}

/// Writes a file completely before it gets its name.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let written = || -> io::Result<()> {
        let unfinished = Unfinished::begin(path)?;
        unfinished.file().write_all(text.as_bytes())?;
        // File systems of removable drives have no modes.
        let _ = unfinished.file().set_permissions(Permissions::from_mode(mode));
        unfinished.replace()
    };
    written().map_err(|error| Failure::io(&format!("cannot write {}", path.display()), &error))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn member(directory: &Path, hosts: &[&str]) -> Result<Files, Failure> {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let name = hosts[0].clone();
        let mut request = CertificateParams::new(hosts).unwrap();
        request.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        issue(directory, &name, &name, request, 1)
    }

    #[test]
    fn nobody_gets_the_certificate_and_the_key_of_another_holder() {
        let dir = tempfile::tempdir().unwrap();
        create_authority(dir.path(), "Meridian", 1).unwrap();
        let ann = "spiffe://prod.example/ann";
        let (certificate, key) = issue_for_client(dir.path(), ann, 1).unwrap();
        let before = [&certificate, &key].map(|path| std::fs::read(path).unwrap());
        for other in ["spiffe://test.example/ann", "ann"] {
            let error = issue_for_client(dir.path(), other, 1).unwrap_err();
            assert!(error.message().ends_with(&format!("of the client {ann}")), "{error:?}");
        }
        assert!(member(dir.path(), &["ann"]).is_err());
        assert_eq!([&certificate, &key].map(|path| std::fs::read(path).unwrap()), before);
        issue_for_client(dir.path(), ann, 1).unwrap();
        // A certificate has no common name of more than 64 bytes.
        let long = |domain: &str| format!("spiffe://{domain}.example/{}", "a".repeat(64));
        issue_for_client(dir.path(), &long("prod"), 1).unwrap();
        issue_for_client(dir.path(), &long("prod"), 1).unwrap();
        assert!(issue_for_client(dir.path(), &long("test"), 1).is_err());
    }

    #[test]
    fn keys_are_private_and_stay_when_a_certificate_is_renewed() {
        let dir = tempfile::tempdir().unwrap();
        let directory = dir.path().join("certificates");
        let missing = member(&directory, &["n0.example"]).unwrap_err().to_text(false);
        assert!(missing.contains("meridian certificate authority"), "{missing}");
        create_authority(&directory, "Meridian", 1).unwrap();
        assert!(create_authority(&directory, "Meridian", 1).is_err(), "it exists");
        let (certificate, key) = member(&directory, &["n0.example", "10.0.0.1"]).unwrap();
        for path in [&key, &directory.join("ca-key.pem")] {
            assert_eq!(std::fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
        }
        let first = [&certificate, &key].map(|path| std::fs::read(path).unwrap());
        member(&directory, &["n0.example", "10.0.0.2"]).unwrap();
        let second = [&certificate, &key].map(|path| std::fs::read(path).unwrap());
        assert!(first[0] != second[0] && first[1] == second[1]);
    }

    #[test]
    fn a_certificate_ends_with_its_authority_at_the_latest() {
        let authority = KeyedCertificate::authority("Meridian", 2).unwrap();
        let end = end_of(&authority.certificate).unwrap();
        let long = authority.issue_for_member(&["n0.example".into()], None).unwrap();
        assert_eq!(end_of(&long.certificate), Some(end));
        let short = authority.issue_for_a_day("ann").unwrap();
        assert!(end_of(&short.certificate).unwrap() < end);
        let expired = KeyedCertificate::authority("Meridian", 0).unwrap();
        let error = expired.issue_for_a_day("ann").err().unwrap();
        assert!(error.message().contains("expired"), "{error:?}");
    }

    #[test]
    fn names_of_files_never_leave_the_directory() {
        let directory = Path::new("c");
        for (name, file) in [
            ("n0.example", "c/n0.example.pem"),
            ("::1", "c/1.pem"),
            ("team/api", "c/team-api.pem"),
            ("../../etc/passwd", "c/etc-passwd.pem"),
            ("*.example", "c/example.pem"),
        ] {
            assert_eq!(files(directory, name).0, Path::new(file), "{name}");
        }
        let dir = tempfile::tempdir().unwrap();
        create_authority(dir.path(), "Meridian", 1).unwrap();
        for reserved in ["ca", "ca-key", "n0-key", "*"] {
            assert!(member(dir.path(), &[reserved]).is_err(), "{reserved}");
        }
    }
}
