//! The records and settings behind a result, so that people can look them up.
//!
//! | kind | name | number |
//! |---|---|---|
//! | `audit_record` | | its number |
//! | `audit_trail` | | the number of its records |
//! | `change` | its ID | its revision |
//! | `attestation`, `exception` | the control | when it was recorded, in milliseconds since 1970 |
//! | `revision` | | the revision of the tenant at which everything else was read |
//! | others | the object | for those that have one |

use std::fmt;

use meridian_secret_value::reference::Encoding;

use crate::day::Period;
use crate::facts::{Change, Facts};

/// The name of all applications in addresses of the console.
const ALL_APPLICATIONS: &str = "*";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReferenceKind {
    Change,
    AuditRecord,
    Attestation,
    Exception,
    Alert,
    Incident,
    Erasure,
    Document,
    Secret,
    Principal,
    DataKey,
    KeySlot,
    Environment,
    Member,
    AuditSink,
    Backups,
    /// A setting of the members or of the tenant.
    Setting,
    AccessRules,
    AuditTrail,
    Revision,
}

/// Something that people can look up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    pub kind: ReferenceKind,
    /// Empty for what has only a number.
    pub name: Box<str>,
    /// Zero for what has only a name.
    pub number: u64,
}

impl ReferenceKind {
    /// A name that does not change.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Change => "change",
            Self::AuditRecord => "audit_record",
            Self::Attestation => "attestation",
            Self::Exception => "exception",
            Self::Alert => "alert",
            Self::Incident => "incident",
            Self::Erasure => "erasure",
            Self::Document => "document",
            Self::Secret => "secret",
            Self::Principal => "principal",
            Self::DataKey => "data_key",
            Self::KeySlot => "key_slot",
            Self::Environment => "environment",
            Self::Member => "member",
            Self::AuditSink => "audit_sink",
            Self::Backups => "backups",
            Self::Setting => "setting",
            Self::AccessRules => "access_rules",
            Self::AuditTrail => "audit_trail",
            Self::Revision => "revision",
        }
    }
}

impl Reference {
    pub fn named(kind: ReferenceKind, name: &str) -> Self {
        Self { kind, name: name.into(), number: 0 }
    }

    pub fn numbered(kind: ReferenceKind, number: u64) -> Self {
        Self { kind, name: "".into(), number }
    }

    pub fn change(change: &Change) -> Self {
        let number = u64::try_from(change.revision).unwrap_or_default();
        Self { number, ..Self::named(ReferenceKind::Change, &change.id) }
    }

    pub fn principal(name: &str) -> Self {
        Self::named(ReferenceKind::Principal, name)
    }

    pub fn setting(name: &str) -> Self {
        Self::named(ReferenceKind::Setting, name)
    }

    /// The present roles, policies and protections.
    pub fn access_rules(facts: &Facts) -> Self {
        Self::named(ReferenceKind::AccessRules, &facts.access.fingerprint)
    }

    /// The address of the record in the console, such as `#/audit?before=5`. The settings of members have none.
    pub fn address(&self, tenant: &str, period: Period) -> Option<String> {
        let (from, until) = (period.from.to_string(), period.until.to_string());
        let (name, number) = (&*self.name, self.number.to_string());
        let (screen, parameters): (&str, Vec<(&str, &str)>) = match self.kind {
            // Auditors may not read the change itself.
            ReferenceKind::Change => (
                "compliance",
                vec![("view", "changes"), ("from", &from), ("until", &until), ("filter", name)],
            ),
            ReferenceKind::AuditRecord => {
                let after = (self.number + 1).to_string();
                return Some(address("audit", tenant, &[("before", &after)]));
            }
            ReferenceKind::AuditTrail | ReferenceKind::AuditSink => ("audit", vec![]),
            ReferenceKind::Attestation | ReferenceKind::Exception => {
                ("compliance", vec![("filter", name)])
            }
            ReferenceKind::Alert => ("alerts", vec![("alert", name)]),
            ReferenceKind::Incident => ("incidents", vec![("number", &number)]),
            ReferenceKind::Document => {
                // Places of values begin with their layer, or are about raw keys.
                let document = name.split([' ', '#']).next().unwrap_or_default();
                match document.split_once('/') {
                    Some((application, document)) => {
                        ("documents", vec![("app", application), ("doc", document)])
                    }
                    None if name.starts_with(&format!("{document} of all applications at ")) => {
                        ("documents", vec![("app", ALL_APPLICATIONS), ("doc", document)])
                    }
                    None => ("keys", vec![]),
                }
            }
            ReferenceKind::Secret => ("secrets", vec![("name", name)]),
            ReferenceKind::DataKey | ReferenceKind::Erasure => ("secrets", vec![]),
            ReferenceKind::Principal => ("access", vec![("who", name)]),
            ReferenceKind::AccessRules => ("access", vec![("view", "roles")]),
            ReferenceKind::Environment => ("environments", vec![]),
            ReferenceKind::Member => ("cluster", vec![]),
            ReferenceKind::Backups => ("backups", vec![]),
            ReferenceKind::Revision | ReferenceKind::KeySlot | ReferenceKind::Setting => {
                return None;
            }
        };
        Some(address(screen, tenant, &parameters))
    }
}

fn address(screen: &str, tenant: &str, parameters: &[(&str, &str)]) -> String {
    let tenant = [("tenant", tenant)].into_iter().filter(|(_, name)| *name != "default");
    let all = tenant.chain(parameters.iter().copied());
    let query: Vec<String> =
        all.map(|(name, value)| format!("{name}={}", Encoding::Url.apply(value))).collect();
    let mark = if query.is_empty() { "" } else { "?" };
    format!("#/{screen}{mark}{}", query.join("&"))
}

/// For people: `change c-12 (revision 7)`, `audit record 5`.
impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, number) = (&self.name, self.number);
        match self.kind {
            ReferenceKind::Change => write!(f, "change {name} (revision {number})"),
            ReferenceKind::AuditTrail => write!(f, "audit trail with {number} records"),
            ReferenceKind::Attestation | ReferenceKind::Exception => {
                write!(f, "{} for {name}", self.kind.name())
            }
            kind => {
                f.write_str(&kind.name().replace('_', " "))?;
                if !name.is_empty() {
                    write!(f, " {name}")?;
                }
                if number > 0 || kind == ReferenceKind::AuditRecord {
                    write!(f, " {number}")?;
                }
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_lead_to_the_console() {
        let of = |kind, name: &str, number| Reference { kind, name: name.into(), number };
        for (reference, text, expected) in [
            (
                of(ReferenceKind::Change, "c-1", 7),
                "change c-1 (revision 7)",
                "#/compliance?tenant=shop&view=changes&from=1970-01-01&until=1970-01-01&filter=c-1",
            ),
            (
                of(ReferenceKind::AuditRecord, "", 0),
                "audit record 0",
                "#/audit?tenant=shop&before=1",
            ),
            (
                of(ReferenceKind::Document, "shop/x at prod#/a", 0),
                "document shop/x at prod#/a",
                "#/documents?tenant=shop&app=shop&doc=x",
            ),
            (
                of(ReferenceKind::Document, "limits of all applications at environment/prod#/a", 0),
                "document limits of all applications at environment/prod#/a",
                "#/documents?tenant=shop&app=%2A&doc=limits",
            ),
            (
                of(ReferenceKind::Document, "a raw key of revision 7", 0),
                "document a raw key of revision 7",
                "#/keys?tenant=shop",
            ),
            (
                of(ReferenceKind::Principal, "user:<a&b>", 0),
                "principal user:<a&b>",
                "#/access?tenant=shop&who=user%3A%3Ca%26b%3E",
            ),
        ] {
            assert_eq!(
                (reference.to_string(), reference.address("shop", Period::default())),
                (text.into(), Some(expected.into()))
            );
        }
        let member = of(ReferenceKind::Member, "m1", 0);
        assert_eq!(member.address("default", Period::default()).as_deref(), Some("#/cluster"));
        assert_eq!(Reference::setting("console.enabled").address("shop", Period::default()), None);
    }
}
