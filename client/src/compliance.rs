//! Controls of compliance standards: results, signed reports, attestations and exceptions. Meridian only.
//!
//! ```no_run
//! # use meridian_client::compliance::{api, verify};
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! let request = api::RunControlsRequest {
//!     standard: "sox".into(),
//!     format: "html".into(),
//!     ..Default::default()
//! };
//! let report = client.compliance_run(request).await?;
//! let verified = verify(report.report.as_bytes(), &report.signature, &[]);
//! assert!(verified.is_ok());
//! # Ok(()) }
//! ```

use meridian_api::v1::compliance_methods;
use meridian_audit::note;
use meridian_audit::signed::report::{is_about, is_about_report, key};
use meridian_audit::verifier_key::{VerifierKey, signers_of_text};

use crate::audit::verify::signature_is_valid;
use crate::connect::{Call, Client, calls};
use crate::error::Result;

/// Request and response messages.
pub mod api {
    pub use meridian_api::v1::{
        AttestControlRequest, AttestControlResponse, Control, ControlAttestation, ControlException,
        ControlReference, ControlResult, ExceptControlRequest, ExceptControlResponse,
        GdprReportRequest, GdprReportResponse, GetScopeTagsRequest, GetScopeTagsResponse,
        ListControlsRequest, ListControlsResponse, ProtectControlRequest, ProtectControlResponse,
        RunControlsRequest, RunControlsResponse, ScopeTags, ScopedChange, SetScopeTagsRequest,
        SetScopeTagsResponse, UncoveredRequirements, WithdrawControlRecordRequest,
        WithdrawControlRecordResponse,
    };
}

/// Why a report is not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidReport {
    /// The text is not the signature of a report.
    #[error("the signature is not one of a compliance report")]
    Malformed,
    /// The text of the signature was changed.
    #[error("the signature was changed")]
    Changed,
    /// No trusted key signed it.
    #[error("the signature is not from one of the trusted keys")]
    UnknownSigner,
    /// The report was changed, or the signature belongs to another one.
    #[error("the report is not the one that was signed")]
    OtherReport,
}

/// Verifies a report with its signature and the public keys for audit checkpoints, without the
/// cluster. Returns the signed text. Without keys, that in the signature is used, which only proves
/// that the report is not damaged.
pub fn verify<'n>(
    report: &[u8],
    signature: &'n str,
    keys: &[VerifierKey],
) -> std::result::Result<&'n str, InvalidReport> {
    let parsed = note::parse(signature).filter(|(text, _)| is_about_report(text));
    let (text, signatures) = parsed.ok_or(InvalidReport::Malformed)?;
    let own: Vec<VerifierKey> = key(text).and_then(VerifierKey::parse).into_iter().collect();
    let keys = if keys.is_empty() { &own } else { keys };
    let (valid, is_changed) = signers_of_text(text, &signatures, keys, &signature_is_valid);
    if is_changed {
        return Err(InvalidReport::Changed);
    }
    if valid.is_empty() {
        return Err(InvalidReport::UnknownSigner);
    }
    if is_about(text, report) { Ok(text) } else { Err(InvalidReport::OtherReport) }
}

calls! {
    /// Lists the changes of a period, and evaluates controls for it.
    compliance_run(RunControlsRequest) -> RunControlsResponse = compliance_methods::RUN planned_read "compliance run";
    /// Lists the controls with their attestations, exceptions and protections.
    compliance_controls(ListControlsRequest) -> ListControlsResponse = compliance_methods::LIST read "compliance list";
    /// Records that a person confirms what the cluster cannot decide.
    compliance_attest(AttestControlRequest) -> AttestControlResponse = compliance_methods::ATTEST write "compliance attest";
    /// Accepts that a control fails, until a date.
    compliance_except(ExceptControlRequest) -> ExceptControlResponse = compliance_methods::EXCEPT write "compliance except";
    /// Removes an attestation or an exception.
    compliance_withdraw(WithdrawControlRecordRequest) -> WithdrawControlRecordResponse = compliance_methods::WITHDRAW write "compliance withdraw";
    /// Makes a control a protection, or ends that.
    compliance_protect(ProtectControlRequest) -> ProtectControlResponse = compliance_methods::PROTECT write "compliance protect";
    /// Returns the scope tags of the tenant and its environments.
    compliance_scope(GetScopeTagsRequest) -> GetScopeTagsResponse = compliance_methods::GET_SCOPE read "compliance scope";
    /// Sets the scope tags of the tenant or an environment.
    compliance_set_scope(SetScopeTagsRequest) -> SetScopeTagsResponse = compliance_methods::SET_SCOPE write "compliance scope";
    /// Returns the report about personal data.
    compliance_gdpr(GdprReportRequest) -> GdprReportResponse = compliance_methods::GDPR planned_read "compliance gdpr";
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
    use meridian_core::name::TenantName;
    use meridian_domain::compliance::Day;
    use meridian_domain::compliance::signature::SignedReport;

    use super::*;

    #[test]
    fn a_changed_report_or_signature_is_not_valid() {
        let pair = Ed25519KeyPair::generate().unwrap();
        let public = pair.public_key().as_ref().try_into().unwrap();
        let key = VerifierKey { name: "meridian/1/1".into(), public };
        let other = VerifierKey { public: [7; 32], ..key.clone() };
        let tenant = TenantName::new("shop").unwrap();
        let (revision, date, trail) = (5, Day(20_000), None);
        let key_text = key.to_string();
        let text =
            SignedReport { cluster: 1, tenant: &tenant, revision, date, trail, key: key_text };
        let text = text.text(b"report");
        let line: [u8; 64] = pair.sign(text.as_bytes()).as_ref().try_into().unwrap();
        let note = note::write(&text, &[key.line(&line)]);
        assert_eq!(verify(b"report", &note, &[]), Ok(text.as_str()));
        assert_eq!(verify(b"report", &note, &[key]), Ok(text.as_str()));
        assert_eq!(verify(b"report ", &note, &[]), Err(InvalidReport::OtherReport));
        assert_eq!(verify(b"report", &note, &[other]), Err(InvalidReport::UnknownSigner));
        let changed = note.replace("tenant: shop", "tenant: shoe");
        assert_eq!(verify(b"report", &changed, &[]), Err(InvalidReport::Changed));
        assert_eq!(verify(b"report", "report", &[]), Err(InvalidReport::Malformed));
    }
}
