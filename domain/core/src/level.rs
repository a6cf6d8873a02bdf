//! Levels: which record formats the cluster may write.
//!
//! ```text
//!   each member publishes   version "0.1.0+level.1"     the highest level it supports
//!   the upgrade ends        every member at 1 or above  -->  LevelRaise { level: 1 }
//!   from this entry on      proposals of level 1 are written and applied
//! ```
//!
//! A member that understands only part of an entry would compute a different state. Therefore new record formats depend
//! on one replicated integer that increases at the same log entry on all members and never decreases. A member
//! publishes the level it supports as build metadata of its version, because older members would not accept a new
//! field.

/// The record formats of the first version.
pub const FIRST: u32 = 0;

/// Proposals contain their origin (version 2), and tenants have audit trails.
pub const AUDIT: u32 = 1;

/// Labels may contain slashes, and waiting changes may revert settings as well as values.
pub const CONFIGURATION: u32 = 2;

/// Like in etcd, a change of rules or credentials does not change the revision of the tenant's keyspace. Introduced in
/// the same release as [`CONFIGURATION`], therefore the same level.
pub const RULES_KEEP_REVISION: u32 = CONFIGURATION;

/// The membership contains the region and zone in which a member must run. Introduced in the same release as [`CONFIGURATION`],
/// therefore the same level.
pub const LOCATIONS: u32 = CONFIGURATION;

/// Documents refer to secrets. Older members would serve the text of the reference. Introduced in the same release as
/// [`CONFIGURATION`], therefore the same level.
pub const SECRETS: u32 = CONFIGURATION;

/// Members encrypt their files and share a keyring. Introduced in the same release as [`CONFIGURATION`], therefore the same
/// level.
pub const ENCRYPTION: u32 = CONFIGURATION;

/// Two tenants can be exchanged. Introduced in the same release as [`CONFIGURATION`], therefore the same level.
pub const TENANT_SWAP: u32 = CONFIGURATION;

/// Members get the content of log entries from others in their region (`raft/src/network/relay.rs`). Introduced in the same
/// release as [`CONFIGURATION`], therefore the same level.
pub const CONTENT_FROM_PEERS: u32 = CONFIGURATION;

/// Automation can be halted. Older members would continue to plan automatic writes. Introduced in the same release as
/// [`CONFIGURATION`], therefore the same level.
pub const INCIDENTS: u32 = CONFIGURATION;

/// A full tenant can store access rules and records of configuration changes. Introduced in the same release as
/// [`CONFIGURATION`], therefore the same level.
pub const OPERATOR_RESERVE: u32 = CONFIGURATION;

/// Everything that version 0.1.1 writes and earlier versions cannot read. A constant for each format names its reason.
pub const VERSION_0_1_1: u32 = 3;

/// References to secrets can have an encoding (`${secret:app/name|url}`). Older members would serve their text.
pub const ENCODED_REFERENCES: u32 = VERSION_0_1_1;

/// Deleted secrets are kept for some days. Older members cannot read their rows.
pub const DELETED_SECRETS: u32 = VERSION_0_1_1;

/// Matchers of silences can name labels with any characters. Older members could not read the row, and would ignore the silence.
pub const ALERT_LABEL_NAMES: u32 = VERSION_0_1_1;

/// The order of on-call schedules is stored, so that a change of the team does not replace whoever is on call. Older leaders would
/// call others.
pub const ON_CALL_TURNS: u32 = VERSION_0_1_1;

/// Changes name the directory of files that they apply. Earlier versions cannot read such changes and their history.
pub const CHANGE_OWNERS: u32 = VERSION_0_1_1;

/// The history of a change has the time for which it was scheduled. Earlier versions cannot read it.
pub const SCHEDULES_IN_HISTORY: u32 = VERSION_0_1_1;

/// Instances report a digest that covers the versions of secrets. Older members would count them as outdated.
pub const SECRET_VERSIONS_IN_REPORTS: u32 = VERSION_0_1_1;

/// Rollouts are suspended if the person behind them loses the permission. Older members cannot read this state.
pub const SUSPENDED_ROLLOUTS: u32 = VERSION_0_1_1;

/// The membership contains the names for which members were added. Older members would drop them from their state.
pub const PLANNED_NAMES: u32 = VERSION_0_1_1;

/// Results of compliance controls, service levels, usage and forecasts are stored. Earlier versions cannot read the answers that
/// depend on them.
pub const OPERATING_RECORDS: u32 = VERSION_0_1_1;

/// Everything that version 0.2.0 writes and earlier versions cannot read. A constant for each format names its reason.
pub const VERSION_0_2_0: u32 = 4;

/// Records of the guard: uses of exceptions, refusals, waiting direct writes, and the effect that an approver has seen.
pub const GUARD_RECORDS: u32 = VERSION_0_2_0;

/// Proposals contain their operation in words, from which every member derives the same audit record.
pub const AUDITED_OPERATIONS: u32 = VERSION_0_2_0;

/// Tokens and records name the person behind a credential. Older members cannot read such tokens, and would not recognise authors.
pub const PERSONS: u32 = VERSION_0_2_0;

/// Built-in roles for one application and for flags only. Older members would allow their holders nothing.
pub const TEAM_ROLES: u32 = VERSION_0_2_0;

/// Conditions of flags can test elements of lists, numbers in texts, and times. Older members would reject the definitions.
pub const CONVERTING_FLAG_TESTS: u32 = VERSION_0_2_0;

/// Changes can delete secrets. Older members cannot read such a waiting change.
pub const REMOVED_SECRETS: u32 = VERSION_0_2_0;

/// Parts of the names of secrets can begin with a dot or an underscore. Older members cannot read the keys of their rows.
pub const DOTTED_SECRET_NAMES: u32 = VERSION_0_2_0;

/// Issuers have rules for their claims. Older members would accept JWTs that the rules exclude.
pub const ISSUER_RULES: u32 = VERSION_0_2_0;

/// Browsers confirm logins of the command line. Older members would not end them with the sign-in.
pub const COMMAND_LINE_LOGINS: u32 = VERSION_0_2_0;

/// Objects that clients of Vault write have a record. Older members would answer with other versions and types.
pub const SECRET_OBJECTS: u32 = VERSION_0_2_0;

/// Layers have the order of their members and the file from which they were read. Older members cannot read such rows, and
/// would compute other digests of documents.
pub const LAYER_SOURCES: u32 = VERSION_0_2_0;

/// The bills of months that have ended are stored. Older leaders would add late usage to such a month.
pub const STORED_BILLS: u32 = VERSION_0_2_0;

/// Objectives and their months have the definition that produced their figures. Older members cannot read such months.
pub const MEASURED_DEFINITIONS: u32 = VERSION_0_2_0;

/// Records of changes name the environments with scope tags that they have reached, and changes of tags are kept. Older members cannot
/// read either.
pub const SCOPE_RECORDS: u32 = VERSION_0_2_0;

/// The highest level that this program supports.
pub const NEWEST: u32 = VERSION_0_2_0;

const METADATA: &str = "level.";

/// The version that a member publishes: the program's version with [`NEWEST`] as build metadata (semver 2.0, 10).
pub fn with_level(version: &str) -> String {
    format!("{version}+{METADATA}{NEWEST}")
}

/// The level in a published version; [`FIRST`] if it contains none.
pub fn of(version: &str) -> u32 {
    let Some((_, metadata)) = version.split_once('+') else {
        return FIRST;
    };
    let level = metadata.strip_prefix(METADATA);
    level.and_then(|level| level.parse().ok()).unwrap_or(FIRST)
}

/// The version without the level, for display.
pub fn without_level(version: &str) -> &str {
    match version.split_once('+') {
        Some((bare, metadata)) if metadata.starts_with(METADATA) => bare,
        _ => version,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_without_a_level_has_the_first_one() {
        assert_eq!(of(&with_level("1.2.3")), NEWEST);
        assert_eq!(without_level(&with_level("1.2.3-rc.1")), "1.2.3-rc.1");
        for first in ["1.2.3", "", "1.2.3+build.7", "1.2.3+level.", "1.2.3+level.x"] {
            assert_eq!(of(first), FIRST, "{first}");
        }
        assert_eq!(of("1.0.0+level.12"), 12);
        assert_eq!(without_level("1.0.0+build.7"), "1.0.0+build.7");
    }
}
