//! Why a request about costs is rejected.

use meridian_core::rejections;

rejections! {
    pub enum CostRejection {
        #[error("meridian: {given:?} is not a month")]
        InvalidMonth { given: String } => Invalid "COST_MONTH_INVALID",
            "write it as 2026-12";
        #[error("meridian: {month} is in the future")]
        FutureMonth { month: String } => Precondition "COST_MONTH_INVALID";
        /// The document cannot be used for the costs of a month.
        #[error("meridian: the price list is not valid: {what}")]
        InvalidPrices { what: String } => Precondition "COST_PRICES_INVALID",
            "change the document `meridian/tenant-cost-allocation` of the tenant `default`";
        #[error("meridian: {what}")]
        InvalidCorrection { what: String } => Invalid "COST_CORRECTION_INVALID";
        #[error("meridian: {month} has {limit} corrections already")]
        TooManyCorrections { month: String, limit: usize } => Precondition "COST_CORRECTION_LIMIT";
        #[error("meridian: {month} has no prices, so nothing can be corrected")]
        NoPrices { month: String } => Precondition "COST_PRICES_NOT_FOUND",
            "`meridian cost report` shows the months with costs";
        #[error("meridian: there is no format {given:?} for costs")]
        InvalidFormat { given: String } => Invalid "COST_FORMAT_INVALID",
            "use focus or csv";
        #[error("meridian: {month} has no prices, and FOCUS describes costs")]
        NoCosts { month: String } => Precondition "COST_PRICES_NOT_FOUND",
            "set prices, or use the format csv for the usage";
        #[error("meridian: the tenant {name:?} has no usage in {month}")]
        TenantNotFound { name: String, month: String } => NotFound "COST_TENANT_NOT_FOUND",
            "`meridian cost report --month {month}` lists the tenants";
        #[error("meridian: several tenants have had the name {name}")]
        AmbiguousTenant { name: String, choices: String } => Invalid "COST_TENANT_AMBIGUOUS",
            "name one of them, here from the oldest to the newest: {choices}";
        /// The month is too long ago.
        #[error("meridian: the costs of {month} are not known: no bill is stored for it, and usage before {day} has expired")]
        Expired { month: String, day: String } => Precondition "COST_MONTH_EXPIRED",
            "use an earlier export; bills are kept for 24 months, and stored since the upgrade to version 0.2.0";
        /// A row was written by a newer version, or is damaged.
        #[error("meridian: this version cannot read the stored usage")]
        Unreadable => Unreadable "COST_UNREADABLE",
            "use the newest version of the members";
    }
}
