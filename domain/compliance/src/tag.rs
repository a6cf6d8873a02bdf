//! Scope tags: which controls apply to an environment or a tenant.

use std::fmt;

use meridian_core::encoding;
use meridian_core::text::excerpt;

use crate::ComplianceRejection;

/// What an environment or a tenant is relevant for. Some controls apply without a tag ([`Tag::Base`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Tag {
    /// Always set.
    Base,
    /// It stores, processes or transmits account data, or can affect its security.
    CardholderData,
    /// The test counterpart of an environment with account data.
    NonProduction,
    /// The operator of the cluster is a service provider. The only tag of a tenant.
    ServiceProvider,
    /// It is relevant for the internal control over financial reporting.
    FinancialReporting,
    /// It holds personal data.
    PersonalData,
}

encoding! {
    enum Tag {
        0 => Base,
        1 => CardholderData,
        2 => NonProduction,
        3 => ServiceProvider,
        4 => FinancialReporting,
        5 => PersonalData,
    }
}

impl Tag {
    /// The tags that somebody can set.
    pub const SETTABLE: [Self; 5] = [
        Self::CardholderData,
        Self::NonProduction,
        Self::ServiceProvider,
        Self::FinancialReporting,
        Self::PersonalData,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Base => "base",
            Self::CardholderData => "pci:cde",
            Self::NonProduction => "pci:non-prod",
            Self::ServiceProvider => "pci:sp",
            Self::FinancialReporting => "sox:icfr",
            Self::PersonalData => "gdpr:personal",
        }
    }

    /// Parses the name of a tag that somebody can set.
    pub fn named(name: &str) -> Result<Self, ComplianceRejection> {
        let found = Self::SETTABLE.into_iter().find(|tag| tag.name() == name);
        found.ok_or_else(|| {
            let name = excerpt(name).into();
            ComplianceRejection::NoSuchTag { name }
        })
    }

    /// Whether it describes a tenant and not an environment.
    pub fn is_of_tenant(self) -> bool {
        self == Self::ServiceProvider
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
