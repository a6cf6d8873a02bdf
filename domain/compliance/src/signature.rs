//! The signed text about a report: what was evaluated, and the SHA-256 of the file.
//!
//! ```text
//!   meridian/7f3a/compliance
//!   report: sha256 5f083f0a..
//!   tenant: shop
//!   revision: 120
//!   date: 2026-12-22
//!   audit trail: 80 records, root 1a33..            absent if there is none
//!   key: meridian/7f3a/9c01+5e1f0a2b+AWp3..         of the member that signs it
//! ```
//!
//! The first line distinguishes it from checkpoints and certificates, which the same key signs.

use meridian_audit::signed::report::sum_line;
use meridian_core::hex::hex;
use meridian_core::name::TenantName;
use meridian_core::revision::Revision;

use crate::day::Day;

/// What a signature is about.
#[derive(Clone, Debug)]
pub struct SignedReport<'r> {
    pub cluster: u64,
    pub tenant: &'r TenantName,
    pub revision: Revision,
    pub date: Day,
    /// The number of audit records, and the root of their tree.
    pub trail: Option<(u64, [u8; 32])>,
    /// The public key as text.
    pub key: String,
}

impl SignedReport<'_> {
    /// The text that is signed.
    pub fn text(&self, report: &[u8]) -> String {
        let mut text = format!(
            "meridian/{:x}/compliance\n{}\ntenant: {}\nrevision: {}\ndate: {}\n",
            self.cluster,
            sum_line(report),
            self.tenant,
            self.revision,
            self.date
        );
        if let Some((size, root)) = &self.trail {
            text.push_str(&format!("audit trail: {size} records, root {}\n", hex(root)));
        }
        text + &format!("key: {}\n", self.key)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_audit::signed::report::{is_about, is_about_report, key};

    use super::*;

    #[test]
    fn a_signature_is_about_one_report() {
        let tenant = TenantName::new("shop").unwrap();
        let signed = SignedReport {
            cluster: 0x7f3a,
            tenant: &tenant,
            revision: 12,
            date: Day(20_000),
            trail: Some((3, [1; 32])),
            key: "name+id+key".into(),
        };
        let text = signed.text(b"report");
        assert!(
            text.contains("\ntenant: shop\nrevision: 12\ndate: 2024-10-04\naudit trail: 3 records")
        );
        assert!(is_about(&text, b"report") && !is_about(&text, b"Report"));
        assert_eq!(key(&text), Some("name+id+key"));
        assert!(!is_about_report("meridian/7f3a/erasure\ncertificate: 1\n"));
    }
}
