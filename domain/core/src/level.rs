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

/// Everything that version 0.1.1 writes and earlier versions cannot read. A constant for each format names its reason.
pub const VERSION_0_1_1: u32 = 3;

/// Everything that the preview of version 0.2.0 writes and earlier versions cannot read. A constant for each format names its reason.
pub const VERSION_0_2_0: u32 = 4;

/// Something that the cluster can do from a level on.
#[derive(Clone, Copy, Debug)]
pub struct Feature {
    /// The level that it requires.
    pub level: u32,
    /// What it is, in the words of users.
    pub description: &'static str,
}

/// Defines the constant that code compares with, and its row in [`FEATURES`]. So no feature can wait for an upgrade without
/// appearing in `meridian upgrade status`.
macro_rules! features {
    ($($(#[$reason:meta])* $name:ident = $level:expr, $description:literal;)*) => {
        $($(#[$reason])* pub const $name: u32 = $level;)*

        /// All features that depend on a level, in the order of their levels.
        pub const FEATURES: &[Feature] = &[$(Feature { level: $name, description: $description }),*];
    };
}

features! {
    /// Proposals contain their origin (version 2), and tenants have audit trails.
    AUDIT = 1, "audit trails";

    /// Labels may contain slashes, and waiting changes may revert settings as well as values.
    CONFIGURATION = 2, "alerts, rollouts, experiments, segments with stored keys, labels with slashes, and reverts of settings";

    /// Like in etcd, a change of rules or credentials does not change the revision of the tenant's keyspace.
    RULES_KEEP_REVISION = CONFIGURATION, "changes of access rules that do not take a revision";

    /// The membership contains the region and zone in which a member must run.
    LOCATIONS = CONFIGURATION, "required regions and zones of members";

    /// Documents refer to secrets. Older members would serve the text of the reference.
    SECRETS = CONFIGURATION, "secrets";

    /// Members encrypt their files and share a keyring.
    ENCRYPTION = CONFIGURATION, "encryption of files";

    /// Two tenants can be swapped.
    TENANT_SWAP = CONFIGURATION, "swaps of tenants";

    /// Members get the content of log entries from others in their region (`raft/src/network/relay.rs`).
    CONTENT_FROM_PEERS = CONFIGURATION, "one stream of entries for each region";

    /// Automation can be halted. Older members would continue to plan automatic writes.
    INCIDENTS = CONFIGURATION, "halts, incidents and runbooks";

    /// A full tenant can store access rules and records of configuration changes.
    OPERATOR_RESERVE = CONFIGURATION, "access rules and changes in a full tenant";

    /// References to secrets can have an encoding (`${secret:app/name|url}`). Older members would serve their text.
    ENCODED_REFERENCES = VERSION_0_1_1, "references to secrets with an encoding";

    /// Deleted secrets are kept for some days. Older members cannot read their rows.
    DELETED_SECRETS = VERSION_0_1_1, "restoring deleted secrets";

    /// Matchers of silences can name labels with any characters. Older members could not read the row, and would ignore
    /// the silence.
    ALERT_LABEL_NAMES = VERSION_0_1_1, "silences for labels with any characters";

    /// The order of on-call schedules is stored, so that a change of the team does not replace whoever is on call.
    /// Older leaders would call others.
    ON_CALL_TURNS = VERSION_0_1_1, "on-call turns that survive a change of the team";

    /// Changes name the directory of files that they apply. Earlier versions cannot read such changes and their
    /// history.
    CHANGE_OWNERS = VERSION_0_1_1, "owners of applied directories";

    /// The history of a change has the time for which it was scheduled. Earlier versions cannot read it.
    SCHEDULES_IN_HISTORY = VERSION_0_1_1, "scheduled times in the history of changes";

    /// Instances report a digest that covers the versions of secrets. Older members would count them as outdated.
    SECRET_VERSIONS_IN_REPORTS = VERSION_0_1_1, "versions of secrets in the reports of instances";

    /// Rollouts are suspended if the person behind them loses the permission. Older members cannot read this state.
    SUSPENDED_ROLLOUTS = VERSION_0_1_1, "suspending the rollouts of people who lose their permission";

    /// The membership contains the names for which members were added. Older members would drop them from their state.
    PLANNED_NAMES = VERSION_0_1_1, "names of members that have not started";

    /// Results of compliance controls, service levels, usage and forecasts are stored. Earlier versions cannot read the
    /// answers that depend on them.
    OPERATING_RECORDS = VERSION_0_1_1, "service levels, costs, forecasts and compliance controls";

    /// Waiting changes have comments, and can be declined. Older members cannot read them.
    CHANGE_COMMENTS = VERSION_0_1_1, "comments on waiting changes, and declining them";

    /// Runs have a time for each violated condition. Older members cannot read such a row.
    RUN_VIOLATIONS = VERSION_0_1_1, "separate times for the conditions of runs";

    /// Rotations store when a credential was kept. Older members cannot read such a row.
    KEPT_CREDENTIALS = VERSION_0_1_1, "a new interval after a rotation has kept its credential";

    /// A caller without a tenant gets the one that trusts its credential. Older members would choose another one.
    CALLER_HOMES = VERSION_0_1_1, "finding the tenant of a caller from a JWT or certificate";

    /// Records of the guard: uses of exceptions, refusals, waiting direct writes, and the effect that an approver has
    /// seen.
    GUARD_RECORDS = VERSION_0_2_0, "reviews of exceptions, approvals that are bound to an effect, and waiting changes of secrets, rotations and swaps of tenants";

    /// Proposals contain their operation in words, from which every member derives the same audit record.
    AUDITED_OPERATIONS = VERSION_0_2_0, "descriptions of writes in the audit trail";

    /// Tokens and records name the person behind a credential. Older members cannot read such tokens, and would not
    /// recognise authors.
    PERSONS = VERSION_0_2_0, "the second person for access rules, and the people behind tokens and JWTs: until then, approvals know only their credentials";

    /// Built-in roles for one application and for flags only. Older members would allow their holders nothing.
    TEAM_ROLES = VERSION_0_2_0, "the roles meridian:flag-editor and meridian:ROLE/APPLICATION";

    /// Conditions of flags can test elements of lists, numbers in texts, and times. Older members would reject the
    /// definitions.
    CONVERTING_FLAG_TESTS = VERSION_0_2_0, "conditions of flags on elements of lists, numbers in texts, and times";

    /// Changes can delete secrets. Older members cannot read such a waiting change.
    REMOVED_SECRETS = VERSION_0_2_0, "changes that delete secrets";

    /// Parts of the names of secrets can begin with a dot or an underscore. Older members cannot read the keys of their
    /// rows.
    DOTTED_SECRET_NAMES = VERSION_0_2_0, "names of secrets with a part that begins with a dot or an underscore";

    /// Issuers have rules for their claims. Older members would accept JWTs that the rules exclude.
    ISSUER_RULES = VERSION_0_2_0, "rules for the claims of issuers";

    /// Browsers confirm logins of the command line. Older members would not end them with the sign-in.
    COMMAND_LINE_LOGINS = VERSION_0_2_0, "`meridian login` through a browser";

    /// Objects that clients of Vault write have a record. Older members would answer with other versions and types.
    SECRET_OBJECTS = VERSION_0_2_0, "writes of Vault's clients";

    /// Layers have the order of their members and the file from which they were read. Older members cannot read such
    /// rows, and would compute other digests of documents.
    LAYER_SOURCES = VERSION_0_2_0, "comments and the order of members in documents: until then, only the values are stored";

    /// The bills of months that have ended are stored. Older leaders would add late usage to such a month.
    STORED_BILLS = VERSION_0_2_0, "stored bills of past months";

    /// Objectives and their months have the definition that produced their figures. Older members cannot read such
    /// months.
    MEASURED_DEFINITIONS = VERSION_0_2_0, "the definitions behind the past figures of objectives";

    /// Records of changes name the environments with scope tags that they have reached, and changes of tags are kept.
    /// Older members cannot read either.
    SCOPE_RECORDS = VERSION_0_2_0, "the changes of a period in compliance reports";

    /// The state of the files of an owner is stored. Older members cannot read a change that has it.
    APPLIED_FILES = VERSION_0_2_0, "what `meridian apply` remembers of the files that it has applied";

    /// Notifications can be about changes. Older leaders cannot read them.
    CHANGE_MESSAGES = VERSION_0_2_0, "messages about changes";

    /// In a tenant without configuration, the leader's updates of alerts keep the revision. Older members would create
    /// one.
    ALERTS_KEEP_REVISION = 5, "built-in alerts that do not take a revision from the clients of etcd";

    /// The rules contain the table of people. Older members would accept the credentials of a disabled person, and count two
    /// identities of one person as two approvers.
    PEOPLE = 5, "linked identities, disabling people from identity providers, and grants that cover child environments";

    /// Further built-in roles. Older members would allow their holders nothing.
    NARROW_ROLES = 5, "the roles meridian:flag-stopper and meridian:attester";

    /// The range of a forecast is approved once. Older members cannot read the exception that its changes use.
    APPROVED_FORECASTS = 5, "forecasts that scale a protected environment unattended";

    /// Messages can be about withdrawn changes. Older leaders cannot read them.
    WITHDRAWAL_MESSAGES = 5, "messages about withdrawn changes";

    /// The condition of an analysis can have a delay. Older members cannot read such a rollout.
    DELAYED_ANALYSES = 5, "`initialDelay` in the plans of rollouts";

    /// Rotations, experiments and stored queries have owners. Older members would keep the owner of work that they replace.
    WORK_OWNERS = 5, "owners of rotations, experiments and stored queries";

    /// Audit records have typed facts beside their description. Older members cannot read proposals that have one.
    AUDITED_FACTS = 5, "typed facts in audit records";

    /// Every hash of a waiting change includes its effect. Older members hand out hashes of the edits alone, which must work as long
    /// as such a member can answer.
    EFFECT_HASHES = 5, "one hash for approvals, which always includes the effect";

    /// Waiting changes record which rules of flags they edit. Older members cannot read such changes.
    RULE_INTENTIONS = 5, "waiting changes of different rules of one flag that can both be applied";

    /// The record of an object of secrets has the versions of inherited keys. Older members cannot read such records.
    INHERITED_KEYS = 5, "versions for Vault's clients that also count inherited keys";

    /// The times at which controls began and ceased to fail are stored. Older leaders would not continue them.
    CONTROL_PERIODS = 5, "verdicts of compliance controls for periods that have ended";

    /// The cluster has a record for each host. Older members cannot read it.
    HOST_RECORDS = 6, "records of hosts: until then, a removed host can join again, and a recovery forgets regions and roles";

    /// Records and the table of people have all names of a JWT. Older members cannot read them.
    OTHER_NAMES = 6, "all names and addresses of a JWT: until then, one of them decides who may be the same person";

    /// Tokens can be public. Older members cannot read them.
    PUBLIC_TOKENS = 6, "public tokens for web pages";

    /// Approvals are also bound to who gets another variant of a flag. Older members would not count such approvals.
    FLAG_RESULTS = 6, "approvals that are bound to what the users of flags get";

    /// The history has the differences of large layers. Older members cannot read such records.
    LAYER_DIFFERENCES = 6, "a history that stores only differences, and layers with more than 256 KiB of flags";

    /// Kill switches, revocations and aborts may exceed the quota of their tenant. Older members would reject them in apply.
    STOP_RESERVE = 6, "kill switches in a tenant that has reached its quota";

    /// Layers of alert rules name the rules of earlier releases. Older members cannot read such rows.
    PROMETHEUS_TIMING = 6, "the timing of Prometheus for new alert rules: until then, a rule without `for` waits five minutes";

    /// Patterns of schemas can look ahead and behind. Older members cannot compile such schemas.
    LOOK_AROUND = 6, "look-ahead and look-behind in the patterns of schemas";

    /// A waiting change can have several direct writes. Older members would apply it without the
    /// values of its secrets.
    JOINED_WRITES = 6, "several writes of secrets or rotations in one waiting change";

    /// The record of an object of secrets has an extension. Older members cannot read it.
    OBJECT_EXTENSIONS = 6, "keys with any characters, `undelete` and earlier versions with inherited keys, for Vault's clients";

    /// Backups can go to Google Cloud and Azure. Older members could not write them.
    CLOUD_BUCKETS = 6, "backups at gs:// and az://";

    /// Rotations store the reason of a failure, and a request to end connections. Older members cannot read such rows.
    ROTATION_DETAILS = 6, "`rotation run --end-connections`, and the reasons of failures in `rotation show`";

    /// The changes of a run can be emergency changes. Older members would ignore the option.
    EMERGENCY_RUNS = 6, "`runbook start --break-glass`";

    /// Counting events creates no revision and keeps no old versions. Older members would do both.
    EVENTS_WITHOUT_HISTORY = 6, "events of experiments that do not grow the history";

    /// Rollouts store the instances of a step, with their losses and their earlier work. Older
    /// members could not read the rows.
    ROLLOUT_SEATS = 7, "steps of rollouts that hold a number of living instances: until then, a hash selects them";

    /// Snapshots refer to finished parts of audit trails. Older members cannot read such snapshots.
    AUDIT_PARTS = 7, "compressed audit trails that snapshots and backups do not repeat";

    /// A waiting change can restore one environment or document. Older members cannot read it.
    PARTIAL_ROLLBACKS = 7, "proposing `config rollback` for one environment or document";

    /// A row says when an environment's own value of a secret was removed. Older members would not write it.
    SECRET_REMOVALS = 7, "reads at compacted revisions that notice a secret which was deleted for good";

    /// Rotations store a confirmation, and the beginning of a revocation. Older members cannot read
    /// such rows.
    ROTATION_ROLES = 7, "`rotation set --take-over`";

    /// A swap contains a transaction for each tenant. Older members cannot read such an entry.
    ATOMIC_SWAPS = 7, "swaps of tenants that are recorded in the same step, can be continued, and are approved for one effect";

    /// A tenant is incomplete until its restore ends. Older members would swap it.
    RESTORED_ROWS = 7, "`tenant restore` with the versions of schemas and the bindings of raw keys";

    /// A waiting change can have edits and the rows of an experiment. Older members would apply only
    /// the edits, and would misread the sums of users who joined after a change of the split.
    EXPERIMENT_CHANGES = 7, "`--propose` for experiments, guardrails that need no --break-glass, and guardrails for new users after a change of the split";

    /// Stops of flags are rows of their own. Older members would serve a stopped flag.
    FLAG_STOPS = 7, "stops of flags that hold against rollouts, rollbacks, imports and labels: until then, `flag off` edits a layer";

    /// A waiting change can have the verdict "overruled". Older members cannot read it.
    OVERRULED_CHANGES = 7, "writes that also hold up a scheduled change with --break-glass";

    /// The use of an exception names the protected ancestors. Older members cannot read such rows.
    EXCEPTION_PROTECTORS = 7, "exceptions of a child that its parent's approver can still review after a move";

    /// A waiting change names the scheduled changes that it follows. Older members cannot read it.
    SHARED_SCHEDULES = 7, "scheduled steps of one value that have different authors";

    /// The remnant of a stop has frozen layers. Older members would serve the variant of the present ones.
    KEPT_VARIANTS = 8, "kill switches that keep the value of their flag when a file changes it";

    /// The keys of a tenant name the keyring in which they were created. Older members cannot read them.
    MOVED_KEYS = 8, "secrets of a tenant that moves to another cluster";

    /// The record of a member has its settings. Older members cannot read it.
    MEMBER_SETTINGS = 8, "the comparison of the members' settings: until then, each member applies its own quota";

    /// The approval of a scheduled change covers single elements of lists. Older members would not count it.
    APPROVED_ELEMENTS = 8, "approvals of scheduled changes that outlast an edit of another element of their list";

    /// A scheduled revert of a change that still waits. Older members could neither plan nor apply it.
    PLANNED_REVERTS = 8, "scheduled reverts of changes that are not applied yet";

    /// A log entry with several transactions. Older members cannot read it.
    SEQUENCES = 8, "scheduled changes of a document that reach services together, such as two sales in a row";
}

/// The highest level that this program supports.
pub const NEWEST: u32 = 8;

/// The features that a cluster at `level` lacks.
pub fn waiting_at(level: u32) -> impl Iterator<Item = &'static Feature> {
    FEATURES.iter().filter(move |feature| feature.level > level)
}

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
    fn features_wait_until_their_level() {
        assert!(FEATURES.is_sorted_by_key(|feature| feature.level));
        assert_eq!(waiting_at(FIRST).count(), FEATURES.len());
        assert!(waiting_at(NEWEST - 1).all(|feature| feature.level == NEWEST));
        assert!(waiting_at(NEWEST - 1).count() > 0 && waiting_at(NEWEST).count() == 0);
    }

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
