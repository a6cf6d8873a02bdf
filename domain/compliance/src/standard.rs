//! Standards, and their requirements that controls give evidence for.
//!
//! The requirements of PCI DSS, the GDPR and SOX are those of each [`Control`]. SOC 2 and ISO 27001 have an index of their own: the same
//! controls, under other numbers.

use std::collections::BTreeSet;

use meridian_core::text::excerpt;

use crate::ComplianceRejection;
use crate::control::Control;
use crate::tag::Tag;

/// A standard with a report of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standard {
    Sox,
    Gdpr,
    PciDss,
    Soc2,
    Iso27001,
}

/// Requirements with the numbers of their controls.
type Index = &'static [(&'static str, &'static [u8])];

const SOC2: Index = &[
    ("CC6.1", &[15, 20, 24, 25, 29, 61, 62, 63]),
    ("CC6.2", &[21, 26, 27]),
    ("CC6.3", &[17, 20, 22, 23, 36]),
    ("CC6.7", &[14]),
    ("CC7.2", &[34, 35, 37, 38, 39, 40, 41]),
    ("CC7.3", &[42, 58]),
    ("CC7.4", &[58]),
    ("CC8.1", &[16, 46, 47]),
];

const ISO27001: Index = &[
    ("A.5.3", &[36]),
    ("A.5.15", &[20, 24]),
    ("A.5.16", &[25, 27]),
    ("A.5.17", &[15, 29]),
    ("A.5.18", &[21, 22, 23, 26]),
    ("A.5.25", &[58]),
    ("A.8.9", &[43, 48]),
    ("A.8.13", &[50]),
    ("A.8.15", &[34, 35, 37, 38, 40]),
    ("A.8.16", &[39, 42]),
    ("A.8.17", &[41]),
    ("A.8.24", &[1, 2, 3, 4, 5, 6, 7, 8, 14, 61, 62, 63]),
    ("A.8.31", &[17]),
    ("A.8.32", &[16, 46, 47]),
];

/// The chapters of a standard: the start of the names of their requirements, the first and last number, and the subject.
type Outline = &'static [(&'static str, u16, u16, &'static str)];

const SOC2_OUTLINE: Outline = &[
    ("CC1.", 1, 5, "control environment"),
    ("CC2.", 1, 3, "communication and information"),
    ("CC3.", 1, 4, "risk assessment"),
    ("CC4.", 1, 2, "monitoring of controls"),
    ("CC5.", 1, 3, "control activities"),
    ("CC6.", 1, 8, "logical and physical access"),
    ("CC7.", 1, 5, "system operations"),
    ("CC8.", 1, 1, "change management"),
    ("CC9.", 1, 2, "risk mitigation"),
    ("A1.", 1, 3, "availability"),
    ("C1.", 1, 2, "confidentiality"),
    ("PI1.", 1, 5, "processing integrity"),
    ("P", 1, 8, "privacy"),
];

const ISO27001_OUTLINE: Outline = &[
    ("Clause ", 4, 10, "the management system"),
    ("A.5.", 1, 37, "organisational controls"),
    ("A.6.", 1, 8, "people"),
    ("A.7.", 1, 14, "physical controls"),
    ("A.8.", 1, 34, "technological controls"),
];

const PCI_OUTLINE: Outline = &[
    ("PCI 1.", 1, 5, "network security"),
    ("PCI 2.", 1, 3, "secure configurations"),
    ("PCI 3.", 1, 7, "stored account data"),
    ("PCI 4.", 1, 2, "transmission"),
    ("PCI 5.", 1, 4, "malicious software"),
    ("PCI 6.", 1, 5, "secure systems and software"),
    ("PCI 7.", 1, 3, "need to know"),
    ("PCI 8.", 1, 6, "identification and authentication"),
    ("PCI 9.", 1, 5, "physical access"),
    ("PCI 10.", 1, 7, "logging and monitoring"),
    ("PCI 11.", 1, 6, "security tests"),
    ("PCI 12.", 1, 10, "policies and programmes"),
    ("PCI A1.", 1, 2, "service providers with several tenants"),
    ("PCI A2.", 1, 1, "terminals with early TLS"),
    ("PCI A3.", 1, 5, "designated entities"),
];

/// The sections of PCI DSS of which controls can cover only some requirements.
const PCI_SECTIONS: Outline = &[
    ("PCI 2.2.", 1, 7, "configuration of system components"),
    ("PCI 3.3.", 1, 3, "sensitive authentication data"),
    ("PCI 3.4.", 1, 2, "display and copies of card numbers"),
    ("PCI 3.7.", 1, 9, "life cycle of keys"),
    ("PCI 4.2.", 1, 2, "cryptography in transmission"),
    ("PCI 6.5.", 1, 6, "changes"),
    ("PCI 7.2.", 1, 6, "assignment of access"),
    ("PCI 7.3.", 1, 3, "access control systems"),
    ("PCI 8.2.", 1, 8, "life cycle of accounts"),
    ("PCI 8.3.", 1, 11, "strong authentication"),
    ("PCI 8.4.", 1, 3, "second factors"),
    ("PCI 8.6.", 1, 3, "accounts of programs"),
    ("PCI 10.2.", 1, 2, "audit logs"),
    ("PCI 10.3.", 1, 4, "protection of audit logs"),
    ("PCI 10.4.", 1, 3, "review of audit logs"),
    ("PCI 10.6.", 1, 3, "time"),
    ("PCI 10.7.", 1, 3, "failures of security controls"),
    ("PCI 11.5.", 1, 2, "intrusions and changed files"),
    ("PCI 12.3.", 1, 4, "risk analyses"),
    ("PCI 12.10.", 1, 7, "response to incidents"),
    ("PCI A1.2.", 1, 3, "logs and incidents of tenants"),
    ("PCI A3.3.", 1, 3, "daily business"),
];

const GDPR_OUTLINE: Outline = &[
    ("GDPR ", 5, 11, "principles and lawfulness"),
    ("GDPR ", 12, 23, "rights of data subjects"),
    ("GDPR ", 24, 39, "duties of controllers and processors"),
    ("GDPR ", 44, 49, "transfers to third countries"),
];

/// The act has no technical requirements. Auditors use frameworks such as COBIT for them.
const SOX_OUTLINE: Outline = &[
    ("SOX ", 302, 302, "certification of reports by officers"),
    ("SOX ", 404, 404, "assessment of internal control"),
    ("SOX ", 802, 802, "retention of records"),
    ("SOX ", 906, 906, "criminal liability for reports"),
    ("COBIT BAI03.", 1, 12, "development of solutions"),
    ("COBIT BAI06.", 1, 4, "changes"),
    ("COBIT BAI07.", 1, 8, "tests and acceptance of changes"),
    ("COBIT DSS01.", 1, 5, "operations"),
    ("COBIT DSS02.", 1, 7, "incidents"),
    ("COBIT DSS04.", 1, 8, "continuity"),
    ("COBIT DSS05.", 1, 7, "security services"),
    ("COBIT DSS06.", 1, 6, "controls of business processes"),
];

/// Requirements of one chapter for which a report has no evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uncovered {
    pub subject: &'static str,
    pub requirements: Vec<String>,
}

/// Whether a requirement is another one, or a part of it: `PCI 3.7.4` of `PCI 3.7`, and `GDPR 44-49` of `GDPR 45`.
fn is_within(part: &str, start: &str, number: u16) -> bool {
    let Some(rest) = part.strip_prefix(start) else { return false };
    let leading =
        |text: &str| text.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u16>().ok();
    let range = rest
        .split_once('-')
        .and_then(|(first, last)| Some(first.parse::<u16>().ok()?..=leading(last)?));
    range.map_or_else(|| leading(rest) == Some(number), |range| range.contains(&number))
}

impl Standard {
    pub const ALL: [Self; 5] = [Self::Sox, Self::Gdpr, Self::PciDss, Self::Soc2, Self::Iso27001];

    /// The name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sox => "sox",
            Self::Gdpr => "gdpr",
            Self::PciDss => "pci-dss",
            Self::Soc2 => "soc2",
            Self::Iso27001 => "iso27001",
        }
    }

    /// The name for people.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Sox => "SOX",
            Self::Gdpr => "GDPR",
            Self::PciDss => "PCI DSS 4.0.1",
            Self::Soc2 => "SOC 2",
            Self::Iso27001 => "ISO/IEC 27001:2022",
        }
    }

    /// Parses a name; empty: no standard.
    pub fn named(name: &str) -> Result<Option<Self>, ComplianceRejection> {
        if name.is_empty() {
            return Ok(None);
        }
        let found = Self::ALL.into_iter().find(|standard| standard.name() == name);
        found.map(Some).ok_or_else(|| {
            let name = excerpt(name).into();
            ComplianceRejection::NoSuchStandard { name }
        })
    }

    /// The requirements for which a control gives evidence.
    pub fn requirements(self, control: &Control) -> Vec<&'static str> {
        let by_number = |index: Index| -> Vec<&'static str> {
            let found = index.iter().filter(|(_, controls)| controls.contains(&control.number));
            found.map(|(requirement, _)| *requirement).collect()
        };
        let starting = |prefixes: &[&str]| -> Vec<&'static str> {
            let is_own = |name: &&str| prefixes.iter().any(|prefix| name.starts_with(prefix));
            control.requirements.iter().copied().filter(|name| is_own(name)).collect()
        };
        match self {
            Self::Sox => starting(&["SOX", "PCAOB", "COBIT", "17 CFR", "18 USC"]),
            Self::Gdpr => starting(&["GDPR"]),
            Self::PciDss => starting(&["PCI"]),
            Self::Soc2 => by_number(SOC2),
            Self::Iso27001 => by_number(ISO27001),
        }
    }

    /// The requirements for which none of some controls gives evidence.
    pub fn uncovered<'c>(self, controls: impl Iterator<Item = &'c Control>) -> Vec<Uncovered> {
        let covered: BTreeSet<&str> =
            controls.flat_map(|control| self.requirements(control)).collect();
        let outline = match self {
            Self::Sox => SOX_OUTLINE,
            Self::Gdpr => GDPR_OUTLINE,
            Self::PciDss => PCI_OUTLINE,
            Self::Soc2 => SOC2_OUTLINE,
            Self::Iso27001 => ISO27001_OUTLINE,
        };
        // Without any evidence, a section is listed as a whole.
        let parts = PCI_SECTIONS
            .iter()
            .filter(|(start, ..)| covered.iter().any(|part| part.starts_with(start)));
        let chapters = outline.iter().chain(parts).map(|(start, first, last, subject)| {
            let open = (*first..=*last)
                .filter(|number| !covered.iter().any(|part| is_within(part, start, *number)));
            let digits = if start.starts_with("COBIT") { 2 } else { 1 };
            Uncovered {
                subject,
                requirements: open.map(|number| format!("{start}{number:0digits$}")).collect(),
            }
        });
        chapters.filter(|chapter| !chapter.requirements.is_empty()).collect()
    }

    /// Whether a report about the standard contains a control. It has a requirement for each of them.
    pub fn contains(self, control: &Control) -> bool {
        match self {
            Self::Soc2 | Self::Iso27001 => !self.requirements(control).is_empty(),
            _ => control.tags.iter().any(|tag| self.is_about(*tag)),
        }
    }

    /// Whether the standard is about environments with a tag. SOC 2 and ISO 27001 have no tags of their own: they are about all
    /// tagged environments.
    pub fn is_about(self, tag: Tag) -> bool {
        match self {
            _ if tag == Tag::Base => true,
            Self::Sox => tag == Tag::FinancialReporting,
            Self::Gdpr => tag == Tag::PersonalData,
            Self::PciDss => {
                matches!(tag, Tag::CardholderData | Tag::NonProduction | Tag::ServiceProvider)
            }
            Self::Soc2 | Self::Iso27001 => true,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::control::CATALOGUE;

    #[test]
    fn each_control_of_a_report_has_a_requirement_and_the_others_are_listed() {
        for standard in Standard::ALL {
            for control in CATALOGUE.iter().filter(|control| standard.contains(control)) {
                assert!(
                    !standard.requirements(control).is_empty(),
                    "{} in {standard:?}",
                    control.id
                );
            }
        }
        for (standard, open, covered) in [
            (Standard::Soc2, ["CC1.1", "CC6.4"], ["CC6.1", "CC8.1"]),
            (Standard::Iso27001, ["A.5.1", "A.8.1"], ["A.5.15", "A.8.15"]),
            (Standard::PciDss, ["PCI 1.1", "PCI 12.1"], ["PCI 12.10", "PCI A1.1"]),
            (Standard::PciDss, ["PCI 8.3.7", "PCI 6.5.2"], ["PCI 8.3.6", "PCI 10.2.1"]),
            (Standard::Gdpr, ["GDPR 6", "GDPR 35"], ["GDPR 5", "GDPR 46"]),
            (Standard::Sox, ["SOX 302", "COBIT BAI06.04"], ["SOX 404", "COBIT BAI06.01"]),
        ] {
            let chapters =
                standard.uncovered(CATALOGUE.iter().filter(|control| standard.contains(control)));
            let is_listed = |name: &str| {
                chapters.iter().flat_map(|one| &one.requirements).any(|one| one == name)
            };
            assert_eq!(
                (open.map(is_listed), covered.map(is_listed)),
                ([true; 2], [false; 2]),
                "{standard:?}"
            );
        }
    }

    #[test]
    fn every_standard_has_controls_and_its_own_numbers() {
        let count = |standard: Standard| {
            let own = CATALOGUE.iter().filter(|control| standard.contains(control));
            own.filter(|control| !control.tags.contains(&Tag::Base)).count()
        };
        // Beside the seven that apply without a tag.
        assert_eq!(Standard::ALL.map(count), [12, 12, 41, 21, 32]);
        let control = CATALOGUE.iter().find(|control| control.number == 16).unwrap();
        assert_eq!(Standard::Soc2.requirements(control), ["CC8.1"]);
        assert_eq!(Standard::PciDss.requirements(control), ["PCI 6.5.1"]);
        assert!(Standard::named("sarbanes").is_err() && Standard::named("").unwrap().is_none());
    }
}
