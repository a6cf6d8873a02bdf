//! When the certificates of a member stop working: at their own end, or at that of an authority above them.
//!
//! A file of authorities can also have one that was replaced, or hundreds that have nothing to do with the member. So only those count
//! that have signed its certificate, and the last one to end of each file.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::FromDer as _;

use crate::settings::Settings;

/// The longest chain that is followed. Authorities can sign each other.
const CHAIN_MAX: usize = 6;

/// The earliest end for both ports, in milliseconds since the Unix epoch; zero without certificates. Reads the files.
pub fn first_ms(settings: &Settings) -> u64 {
    let ports = [&settings.client.tls, &settings.peer.tls];
    let ends = ports.map(|tls| first_end(&read(&tls.cert_file), &read(&tls.trusted_ca_file)));
    let end = ends.into_iter().flatten().min();
    end.and_then(|end| u64::try_from(end).ok()).unwrap_or(0).saturating_mul(1_000)
}

/// What a certificate says about its place in a chain.
struct Link {
    subject: Vec<u8>,
    issuer: Vec<u8>,
    key_id: Option<Vec<u8>>,
    issuer_key_id: Option<Vec<u8>>,
    /// In seconds since the Unix epoch.
    ends: i64,
}

impl Link {
    fn parse(der: &[u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let mut link = Self {
            subject: certificate.subject().as_raw().to_vec(),
            issuer: certificate.issuer().as_raw().to_vec(),
            key_id: None,
            issuer_key_id: None,
            ends: certificate.validity().not_after.timestamp(),
        };
        for extension in certificate.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => link.key_id = Some(id.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(issuer) => {
                    link.issuer_key_id = issuer.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }
        Some(link)
    }

    /// A new authority often has the name of the one that it replaces, so the keys decide where they are named.
    fn is_signed_by(&self, authority: &Self) -> bool {
        let keys = self.issuer_key_id.as_ref().zip(authority.key_id.as_ref());
        self.issuer == authority.subject && keys.is_none_or(|(named, own)| named == own)
    }
}

fn read(file: &str) -> Vec<Link> {
    let certificates = CertificateDer::pem_file_iter(file).into_iter().flatten();
    certificates.map_while(Result::ok).filter_map(|der| Link::parse(&der)).collect()
}

fn first_end(own: &[Link], authorities: &[Link]) -> Option<i64> {
    let mut ends: Vec<i64> = own.iter().map(|link| link.ends).collect();
    ends.extend(authorities.iter().map(|link| link.ends).max());
    let mut top = own.last();
    for _ in 0..CHAIN_MAX {
        let signers = authorities.iter().filter(|it| top.is_some_and(|top| top.is_signed_by(it)));
        let signer = signers.max_by_key(|signer| signer.ends);
        ends.extend(signer.map(|signer| signer.ends));
        top = signer.filter(|signer| signer.subject != signer.issuer);
    }
    ends.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names and keys are written as `name/key`.
    fn link(subject: &str, issuer: &str, ends: i64) -> Link {
        let name = |text: &str| text.split('/').next().unwrap_or_default().into();
        let key = |text: &str| text.split_once('/').map(|(_, key)| key.into());
        Link {
            subject: name(subject),
            issuer: name(issuer),
            key_id: key(subject),
            issuer_key_id: key(issuer),
            ends,
        }
    }

    #[test]
    fn a_certificate_ends_with_the_first_link_of_its_chain() {
        let own = [link("member", "middle", 30)];
        assert_eq!(first_end(&own, &[]), Some(30));
        let chain = |middle, root| [link("middle", "root", middle), link("root", "root", root)];
        assert_eq!(first_end(&own, &chain(40, 50)), Some(30));
        assert_eq!(first_end(&own, &chain(20, 50)), Some(20));
        assert_eq!(first_end(&own, &chain(40, 10)), Some(10));
        assert_eq!(first_end(&[], &[]), None);
    }

    #[test]
    fn a_replaced_authority_counts_while_it_has_signed_the_certificate() {
        let both = [link("root/old", "root/old", 10), link("root/new", "root/new", 90)];
        assert_eq!(first_end(&[link("member", "root/old", 30)], &both), Some(10));
        assert_eq!(first_end(&[link("member", "root/new", 30)], &both), Some(30));
    }

    #[test]
    fn the_authorities_of_clients_count_when_the_last_one_ends() {
        let clients = [link("a", "a", 5), link("b", "b", 20)];
        assert_eq!(first_end(&[link("member", "public", 30)], &clients), Some(20));
    }
}
