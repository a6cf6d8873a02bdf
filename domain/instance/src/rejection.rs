//! Why a request about instances or drift is rejected.

use meridian_core::rejections;

rejections! {
    pub enum DriftRejection {
        /// A part of a report or a filter is not valid.
        #[error("meridian: {what}")]
        Invalid { what: String } => Invalid "INSTANCE_INVALID";
        /// The member has no memory left for the reports of more instances. The registry belongs to the member, so a read
        /// barrier would not change the result.
        #[error("meridian: this member keeps the reports of {limit} instances, or 64 MiB of them, and no more")]
        RegistryFull { limit: usize } => LimitReached Request "INSTANCES_FULL",
            "report to another member, or let fewer programs report";
    }
}
