//! The commands that inspect and maintain a cluster.

pub(crate) mod alarm;
pub(crate) mod defrag;
pub(crate) mod hashkv;
pub(crate) mod history_reach;
pub(crate) mod member;
pub(crate) mod overview;
pub(crate) mod placement;
pub(crate) mod quorum;
pub(crate) mod readiness;
pub(crate) mod rules_age;
pub(crate) mod status;
pub(crate) mod upgrade;
