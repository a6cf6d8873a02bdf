//! Data subjects, and the erasure of their values or of a whole tenant. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! client.secret_put_personal("shop/contact/17", "ann@example.com", "customer-17").await?;
//! let certificate = client.subject_erase("customer-17").await?;
//! println!("{}", certificate.note);
//! # Ok(()) }
//! ```

use std::time::{Duration, SystemTime};

use meridian_api::v1 as api;
use meridian_api::v1::subject_methods;
use meridian_audit::note;
use meridian_audit::signed::erasure::{is_about, is_certificate};
use meridian_audit::verifier_key::{VerifierKey, signers_of_text};

use crate::audit::verify::signature_is_valid;
use crate::connect::{Call, Client};
use crate::error::Result;
pub use crate::tenant::Shred;
use crate::tenant::shred;
use crate::time::time;

/// An erasure compacts the history, and the storage of the backups may be slow.
const ERASE_TIMEOUT: Duration = Duration::from_secs(60);

/// The certificate of an erasure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErasureCertificate {
    /// The number, unique in the tenant.
    pub number: u64,
    /// The signed text. [`verify`] checks it without the cluster.
    pub note: String,
    /// Whether the cluster knows no copy any more.
    pub is_complete: bool,
}

/// An erasure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// The number of its certificate.
    pub number: u64,
    /// Whether all data of the tenant was deleted, and not only that of a subject.
    pub is_tenant: bool,
    /// When it was done.
    pub erased: SystemTime,
    /// Who did it.
    pub author: String,
    /// The number of deleted values.
    pub values: u64,
}

/// Why a certificate is not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCertificate {
    /// The text is incomplete, or something else.
    #[error("this is not the certificate of an erasure")]
    Malformed,
    /// The text was changed.
    #[error("the signature is invalid: the certificate was changed")]
    Changed,
    /// None of the given keys has signed it.
    #[error("the certificate is not signed with one of these keys")]
    UnknownSigner,
    /// It is about somebody else.
    #[error("the certificate is about another data subject")]
    OtherSubject,
}

/// Verifies a certificate with the public keys for audit checkpoints, and that it is about a subject if one is given. Returns the
/// signed text.
pub fn verify<'n>(
    certificate: &'n str,
    keys: &[VerifierKey],
    subject: Option<&str>,
) -> std::result::Result<&'n str, InvalidCertificate> {
    let parsed = note::parse(certificate).filter(|(text, _)| is_certificate(text));
    let (text, signatures) = parsed.ok_or(InvalidCertificate::Malformed)?;
    let (valid, is_changed) = signers_of_text(text, &signatures, keys, &signature_is_valid);
    if is_changed {
        return Err(InvalidCertificate::Changed);
    }
    if valid.is_empty() {
        return Err(InvalidCertificate::UnknownSigner);
    }
    if subject.is_some_and(|subject| !is_about(text, subject)) {
        return Err(InvalidCertificate::OtherSubject);
    }
    Ok(text)
}

impl Client {
    /// Returns the names of all data subjects.
    pub async fn subjects(&self) -> Result<Vec<String>> {
        let request = api::ListSubjectsRequest {};
        let answer = self.call(Call::read("subject list"), request, subject_methods::LIST).await?;
        Ok(answer.subjects)
    }

    /// Returns the names of the secrets that belong to a data subject.
    pub async fn subject_secrets(&self, subject: impl Into<String>) -> Result<Vec<String>> {
        let subject = subject.into();
        let request = api::ShowSubjectRequest { subject };
        let answer = self.call(Call::read("subject show"), request, subject_methods::SHOW).await?;
        Ok(answer.secrets)
    }

    /// Deletes all values of a data subject and its key. It can be repeated, and then returns the certificate again.
    pub async fn subject_erase(&self, subject: impl Into<String>) -> Result<ErasureCertificate> {
        let subject = subject.into();
        let request = api::EraseSubjectRequest { subject };
        let call = Call::change("subject erase").within(ERASE_TIMEOUT);
        let answer = self.change(call, request, subject_methods::ERASE).await?;
        Ok(certificate(answer.certificate))
    }

    /// Requests the deletion of all data of the tenant of this client, except its access rules, its audit trail and its
    /// certificates. Another person has to confirm it; after the waiting time, the cluster deletes the data. `tenant` is its
    /// name, as a confirmation. Without `wait`, the waiting time is three days.
    pub async fn tenant_shred(
        &self,
        tenant: impl Into<String>,
        wait: Option<Duration>,
    ) -> Result<Shred> {
        let request = api::ShredTenantRequest {
            tenant: tenant.into(),
            wait_seconds: wait.map(|wait| wait.as_secs()),
        };
        let call = Call::change("tenant shred");
        let answer = self.change(call, request, subject_methods::SHRED_TENANT).await?;
        Ok(shred(answer.shred.unwrap_or_default()))
    }

    /// Confirms the deletion that another person has requested. `tenant` is the name of the tenant, and `wait` the waiting time
    /// of the request. Without a waiting time, the data is deleted at once, and the certificate is returned.
    pub async fn tenant_shred_confirm(
        &self,
        tenant: impl Into<String>,
        wait: Duration,
    ) -> Result<(Option<Shred>, Option<ErasureCertificate>)> {
        let request =
            api::ConfirmShredRequest { tenant: tenant.into(), wait_seconds: wait.as_secs() };
        let call = Call::change("tenant shred").within(ERASE_TIMEOUT);
        let answer = self.change(call, request, subject_methods::CONFIRM_SHRED).await?;
        let issued = answer.certificate.map(|issued| certificate(Some(issued)));
        Ok((answer.shred.map(shred), issued))
    }

    /// Cancels the deletion of the tenant's data, as long as it has not begun.
    pub async fn tenant_shred_cancel(&self) -> Result<()> {
        let call = Call::change("tenant shred");
        self.change(call, api::CancelShredRequest {}, subject_methods::CANCEL_SHRED).await.map(drop)
    }

    /// Returns the requested deletion of the tenant's data.
    pub async fn tenant_scheduled_shred(&self) -> Result<Option<Shred>> {
        let call = Call::read("tenant shred");
        let request = api::ScheduledShredRequest {};
        let answer = self.call(call, request, subject_methods::SCHEDULED_SHRED).await?;
        Ok(answer.shred.map(shred))
    }

    /// Protects the tenant of this client against its deletion, or removes the protection.
    pub async fn tenant_protect(&self, is_protected: bool) -> Result<()> {
        let request = api::ProtectTenantRequest { protected: is_protected };
        let call = Call::change("tenant protect");
        self.change(call, request, subject_methods::PROTECT_TENANT).await.map(drop)
    }

    /// Returns the newest erasures, newest first.
    pub async fn erasures(&self) -> Result<Vec<Erasure>> {
        let call = Call::read("subject certificates");
        let answer =
            self.call(call, api::ListErasuresRequest {}, subject_methods::ERASURES).await?;
        let erasure = |erasure: api::Erasure| Erasure {
            number: erasure.number,
            is_tenant: erasure.tenant,
            erased: time(erasure.erased_unix_ms),
            author: erasure.author,
            values: erasure.values,
        };
        Ok(answer.erasures.into_iter().map(erasure).collect())
    }

    /// Returns the certificate of an erasure, with the copies that exist now. With `purge`, the members replace their logs and
    /// snapshots from before the erasure in the background.
    pub async fn erasure_certificate(
        &self,
        number: u64,
        purge: bool,
    ) -> Result<ErasureCertificate> {
        let request = api::ErasureCertificateRequest { number, purge };
        let call = Call::change("subject certificate").within(ERASE_TIMEOUT);
        let answer = self.call(call, request, subject_methods::CERTIFICATE).await?;
        Ok(certificate(answer.certificate))
    }
}

fn certificate(certificate: Option<api::ErasureCertificate>) -> ErasureCertificate {
    let certificate = certificate.unwrap_or_default();
    ErasureCertificate {
        number: certificate.number,
        note: certificate.note,
        is_complete: certificate.complete,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
    use meridian_core::hex::hex;
    use meridian_domain::subject::Erased;

    use super::*;

    #[test]
    fn a_changed_or_foreign_certificate_is_not_valid() {
        let pair = Ed25519KeyPair::generate().unwrap();
        let key = VerifierKey {
            name: "meridian/1/1".into(),
            public: pair.public_key().as_ref().try_into().unwrap(),
        };
        let other = VerifierKey { public: [7; 32], ..key.clone() };
        let Erased::Subject { salt, hash } = Erased::subject([1; 16], "ann") else {
            panic!("no subject");
        };
        let text = format!(
            "meridian/1/erasure\ncertificate: 1\nsubject: sha256 {} of salt {} and its name\n",
            hex(hash),
            hex(salt)
        );
        let signature: [u8; 64] = pair.sign(text.as_bytes()).as_ref().try_into().unwrap();
        let signed = note::write(&text, &[key.line(&signature)]);
        let keys = [key];
        assert_eq!(verify(&signed, &keys, Some("ann")), Ok(text.as_str()));
        assert_eq!(verify(&signed, &keys, None), Ok(text.as_str()));
        let wrong = [
            (signed.clone(), &keys, Some("ben"), InvalidCertificate::OtherSubject),
            (signed.clone(), &[other], None, InvalidCertificate::UnknownSigner),
            (
                signed.replace("certificate: 1", "certificate: 2"),
                &keys,
                None,
                InvalidCertificate::Changed,
            ),
            (text.clone(), &keys, None, InvalidCertificate::Malformed),
            (signed.replace("/erasure", "/tenant/1"), &keys, None, InvalidCertificate::Malformed),
        ];
        for (note, keys, subject, error) in wrong {
            assert_eq!(verify(&note, keys, subject), Err(error));
        }
    }
}
