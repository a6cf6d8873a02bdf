//! The certificate of an erasure: what was deleted, and which copies still exist until when.
//!
//! ```text
//!   meridian/7f3a/erasure                                    the cluster
//!   certificate: 3
//!   tenant: shop
//!   subject: sha256 5e88.. of salt 91ab.. and its name       or: all data of the tenant
//!   erased: 2026-12-21T03:40:00Z by user:ann
//!   deleted: shop/ann/email, 2 values
//!   audit trail: 120 records, root 5f083f0a..                its proofs remain valid
//!   not checked: deleted data that is not overwritten yet, encrypted with the keys of the members; ..
//!   as of: 2026-12-21T03:41:00Z
//!   copy: full backup of 2026-12-20, until 2027-01-20
//! ```
//!
//! Copies of secrets are ciphertext. They can be read by those who also have the copy of the key that is stored with them, and the
//! keys of the cluster. Other data is encrypted only if the members encrypt their files.

use meridian_audit::signed::erasure::subject_line;
use meridian_audit::tree::Hash;
use meridian_core::hex::hex;
use meridian_core::name::TenantName;
use meridian_core::text::counted;
use meridian_core::time::rfc3339;

use crate::record::{Erased, Erasure};

/// Until when a copy exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Until {
    /// In milliseconds since 1970-01-01T00:00:00Z.
    Time(u64),
    /// What must happen first.
    Event(Box<str>),
}

/// A place where ciphertext and its key are still stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemainingCopy {
    pub place: Box<str>,
    pub until: Until,
}

/// A certificate, before it is signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    pub cluster: u64,
    pub tenant: TenantName,
    pub erasure: Erasure,
    /// The audit trail of the tenant; none if it has none.
    pub trail: Option<(u64, Hash)>,
    /// When the copies were looked for, in milliseconds since 1970-01-01T00:00:00Z.
    pub issued_ms: u64,
    pub copies: Vec<RemainingCopy>,
    /// The members whose files are not all encrypted.
    pub plain: Vec<Box<str>>,
    /// The number of existing experiments that started before the erasure. The key of a user need
    /// not be the name of the subject, so they can have entries that an erasure cannot find.
    pub experiments: usize,
}

impl Certificate {
    /// The text that is signed. Its second line distinguishes it from a checkpoint of an audit trail.
    pub fn text(&self) -> String {
        let Erasure { number, what, author, erased_ms, deleted, end } = &self.erasure;
        let mut lines = vec![
            format!("meridian/{:x}/erasure", self.cluster),
            format!("certificate: {number}"),
            format!("tenant: {}", self.tenant),
            match what {
                Erased::Subject { salt, hash } => subject_line(salt, hash),
                Erased::Tenant => "subject: all data of the tenant".into(),
            },
            format!("erased: {} by {}", rfc3339(*erased_ms), line(author)),
        ];
        lines.extend(deleted.iter().map(|deleted| {
            let unit = if deleted.count == 1 { "value" } else { "values" };
            format!("deleted: {}, {} {unit}", line(&deleted.what), deleted.count)
        }));
        if self.experiments > 0 {
            let experiments = counted(self.experiments, "experiment");
            lines.push(format!(
                "not erased: hashed keys of users with their variants and events in {experiments}, \
                 until `meridian experiment remove`"
            ));
        }
        if let Some((size, root)) = &self.trail {
            lines.push(format!("audit trail: {size} records, root {}", hex(root)));
        }
        let protection = if self.plain.is_empty() {
            "encrypted with the keys of the members".into()
        } else {
            let members: Vec<String> = self.plain.iter().map(|name| line(name)).collect();
            format!("not encrypted on {}", members.join(", "))
        };
        lines.push(format!(
            "not checked: deleted data that is not overwritten yet, {protection}; copies outside the \
             cluster; files and backups of other tenants that had a copy"
        ));
        lines.push(format!("as of: {}", rfc3339(self.issued_ms)));
        if end.is_none() {
            lines.push("copy: history of keys, until the deletion is finished".into());
        }
        lines.extend(self.copies.iter().map(|copy| {
            let until = match &copy.until {
                Until::Time(at_ms) => rfc3339(*at_ms),
                Until::Event(event) => line(event),
            };
            format!("copy: {}, until {until}", line(&copy.place))
        }));
        if end.is_some() && self.copies.is_empty() {
            lines.push("copy: none that the cluster knows".into());
        }
        lines.join("\n") + "\n"
    }
}

/// A text as part of a line: names of members and users can contain any character.
fn line(text: &str) -> String {
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    text.chars().map(printable).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_audit::checkpoint::Checkpoint;
    use meridian_audit::signed::erasure::{is_about, is_certificate};

    use super::*;
    use crate::record::{Deleted, ErasureEnd};

    fn certificate() -> Certificate {
        Certificate {
            cluster: 0x7f3a,
            tenant: TenantName::new("shop").unwrap(),
            erasure: Erasure {
                number: 3,
                what: Erased::subject([1; 16], "ann"),
                author: "user:ops\nsubject: forged".into(),
                erased_ms: 1_790_000_000_000,
                deleted: vec![Deleted { what: "shop/ann/email".into(), count: 2 }],
                end: Some(ErasureEnd { index: 9, revision: 8 }),
            },
            trail: Some((5, [0xab; 32])),
            issued_ms: 1_790_000_060_000,
            copies: vec![],
            plain: vec![],
            experiments: 0,
        }
    }

    #[test]
    fn a_certificate_names_everything_and_is_no_checkpoint() {
        let mut certificate = certificate();
        let text = certificate.text();
        assert!(text.contains("\ndeleted: shop/ann/email, 2 values\n"), "{text}");
        assert!(text.contains("\nerased: 2026-09-21T14:13:20Z by user:ops subject: forged\n"));
        assert!(text.ends_with("copy: none that the cluster knows\n"), "{text}");
        assert!(is_certificate(&text) && !text.contains("\n\n"));
        assert!(text.contains("overwritten yet, encrypted with the keys"));
        assert_eq!(Checkpoint::parse(&format!("{text}\n")), None);

        certificate.copies = vec![
            RemainingCopy {
                place: "full backup of 2026-09-20".into(),
                until: Until::Time(1_800_000_000_000),
            },
            RemainingCopy {
                place: "log of member m1".into(),
                until: Until::Event("its next snapshot".into()),
            },
        ];
        certificate.plain = vec!["m1".into(), "m\n2".into()];
        let text = certificate.text();
        assert!(text.contains("overwritten yet, not encrypted on m1, m 2; copies outside"));
        assert!(text.contains("copy: full backup of 2026-09-20, until 2027-01-15T08:00:00Z\n"));
        assert!(text.ends_with("copy: log of member m1, until its next snapshot\n"));
    }

    #[test]
    fn the_users_of_experiments_are_declared_as_not_erased() {
        assert!(!certificate().text().contains("not erased"));
        let text = Certificate { experiments: 1, ..certificate() }.text();
        assert!(text.contains("\nnot erased: hashed keys") && text.contains("in 1 experiment,"));
    }

    #[test]
    fn only_the_name_of_the_subject_fits() {
        let text = certificate().text();
        assert!(is_about(&text, "ann"));
        assert!(!is_about(&text, "Ann") && !is_about(&text, ""));
        assert!(!text.contains("ann\n") && !is_about("", "ann"));
    }
}
