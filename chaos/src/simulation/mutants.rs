//! Tests the simulator with known bugs (mutants): enables one at a time, and counts the seeds until it is found.

use std::sync::Mutex;

use super::seeds;
use crate::run::Verdict;
use crate::simulate::MutantArguments;

#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    /// The name with which the code enables it.
    pub name: &'static str,
    /// A description, with a reference if the bug is known from another project or a paper.
    pub bug: &'static str,
}

/// All known bugs.
pub const MUTANTS: &[Mutant] = &[
    mutant(
        "leader-with-full-disk-stays",
        "a leader with a full disk rejects writes although other members have space",
    ),
    mutant(
        "leader-with-wrong-clock-stays",
        "a leader continues to lead although its clock differs from those of the majority",
    ),
    mutant(
        "leader-trusts-open-connections",
        "a leader whose links lose large messages continues to lead, because its connections are open",
    ),
    mutant(
        "leader-tests-heartbeat-lane",
        "a leader that can send heartbeats, but cannot connect for entries, continues to lead",
    ),
    mutant(
        "no-detours",
        "a member without a link to the leader is cut off, although it reaches a voter",
    ),
    mutant("acknowledge-before-flush", "the log acknowledges entries before they are flushed"),
    mutant(
        "acknowledge-on-append",
        "an entry counts as durable when it is only in memory, on leader and followers (etcd #14370)",
    ),
    mutant(
        "retry-failed-flush",
        "a failed flush is repeated, and the success of the second one is trusted (ATC'20)",
    ),
    mutant("skip-directory-flush", "the directory entry of a new segment is not flushed (ALICE)"),
    mutant(
        "rolled-back-disk-votes",
        "a member that returns with an older copy of its disk votes at once",
    ),
    mutant(
        "copy-of-member-admitted",
        "a second process with the disk of a running member is admitted",
    ),
    mutant("lose-truncation", "a truncation is not written to the log"),
    mutant("vote-not-flushed", "a vote is sent before it is flushed"),
    mutant("vote-forgotten", "a restarted member has lost its vote"),
    mutant(
        "uncommitted-taken-for-committed",
        "a restarted member applies all entries in its log, including uncommitted ones",
    ),
    mutant(
        "purge-ahead-of-snapshot",
        "the log is purged beyond the last entry that the snapshot contains",
    ),
    mutant(
        "index-ahead-of-data",
        "the applied position is ahead of the data after a restart (etcd #13766)",
    ),
    mutant("index-behind-data", "the applied position is behind the data after a restart"),
    mutant(
        "wiped-disk-admitted",
        "a member that lost its disk is admitted under its old id (openraft FAQ)",
    ),
    mutant("divergent-apply", "half of the members skip an entry now and then"),
    mutant("forget-requests", "repeated request ids are not recognized"),
    mutant(
        "requests-not-loaded",
        "request ids are lost after a restart or the installation of a snapshot",
    ),
    mutant(
        "resend-what-may-have-arrived",
        "a forwarded write is sent again although it may have arrived",
    ),
    mutant(
        "read-without-quorum",
        "a leader answers read barriers without a confirmation by a quorum",
    ),
    mutant("follower-reads-locally", "a read barrier does nothing"),
    mutant("read-one-entry-early", "a read barrier waits for one entry less than required"),
    mutant("late-readers-join", "a read joins a round of the read barrier that began before it"),
    mutant(
        "staleness-from-answer",
        "the age of a member's state is counted from the response of the leader, not from the request",
    ),
    mutant(
        "staleness-stops-with-machine",
        "the age of a member's state does not include the time for which its machine was suspended",
    ),
    mutant("heartbeat-always-agrees", "the heartbeats of a deposed leader are confirmed"),
    mutant(
        "delete-lost-at-compaction",
        "a deletion at exactly the compacted revision is lost (similar to etcd #18089)",
    ),
    mutant(
        "progress-overtakes-events",
        "a progress notification is sent before the events that it covers (similar to etcd #15220)",
    ),
    mutant("watch-resumes-one-late", "a watch resumes one revision too late"),
    mutant(
        "ring-keeps-gap",
        "the ring of recent commits does not detect that an installed snapshot has skipped some",
    ),
    mutant("last-event-waits", "a watcher receives an event only when the next one is written"),
    mutant(
        "membership-not-loaded",
        "a restarted member loses the membership in its snapshot (similar to openraft #511)",
    ),
    mutant(
        "lease-read",
        "a leader concludes from its clock that it is still the leader, despite clock drift and pauses",
    ),
    mutant("leader-needs-no-quorum", "a leader renews leases without a confirmation by a quorum"),
    mutant(
        "deposed-lessor-obeyed",
        "a lease expires although the leader that proposed this was deposed (etcd #15247)",
    ),
    mutant("renewal-not-kept", "a renewal is acknowledged but has no effect"),
    mutant(
        "past-read-one-late",
        "a read at an earlier revision also returns the changes of the next revision",
    ),
    mutant("lease-keys-stay", "a lease expires, but its keys are not deleted"),
    mutant(
        "snapshot-not-shown",
        "after the installation of a snapshot, reads return the earlier state until the next write",
    ),
    mutant("requests-shared-by-tenants", "a request id of one tenant is recognized in another"),
    mutant(
        "deadline-outlives-lease",
        "a lease that is revoked and granted again keeps its first deadline",
    ),
    mutant(
        "moved-key-stays-attached",
        "a key that was moved to another lease is deleted with the first one",
    ),
    mutant(
        "checkpoint-not-cleared",
        "a new leader takes the remaining time of a lease from a checkpoint before its last renewal",
    ),
    mutant(
        "heartbeats-not-awaited",
        "a heartbeat fails if its response takes longer than the heartbeat interval",
    ),
    mutant(
        "former-address-forgotten",
        "a member whose peer URL was changed cannot be reached until it restarts",
    ),
    mutant("joining-member-serves", "a new member answers clients before it has caught up"),
    mutant(
        "restored-cluster-keeps-ids",
        "a cluster that is restored from a backup has the ids of the old one",
    ),
    mutant(
        "lost-voter-not-replaced",
        "the placement controller removes the vote of a lost member without giving it to another one (consul #5922)",
    ),
    mutant(
        "joint-change-stays",
        "a change of the voters whose leader was lost in the middle is never completed",
    ),
    mutant("usage-not-loaded", "a tenant's keys are not counted when its state is loaded"),
    mutant("range-compare-sees-one-key", "a compare of a range checks only its first key"),
    mutant(
        "past-lacks-previous",
        "events that a watch reads from history lack their previous values",
    ),
    mutant("filters-drop-all", "a watch that excludes writes does not receive deletions either"),
    mutant(
        "deleted-tenant-stays",
        "a tenant that was deleted before a snapshot remains on a member that installs the snapshot",
    ),
    mutant("later-segments-plain", "only the first segment of the log is encrypted"),
    mutant("snapshots-plain", "snapshots are not encrypted"),
    mutant("versions-plain", "the values in the version store are not encrypted"),
];

const fn mutant(name: &'static str, bug: &'static str) -> Mutant {
    Mutant { name, bug }
}

/// Runs seeds with each known bug until one fails, and prints a table. Returns whether at least 95% of the bugs were
/// found.
pub fn test_mutants(arguments: &MutantArguments, print: impl Fn(String) + Send + Sync) -> bool {
    let seeds_max = arguments.seeds;
    let threads = arguments
        .threads
        .unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let is_selected = |mutant: &&Mutant| {
        arguments.mutant.is_empty() || arguments.mutant.iter().any(|name| name == mutant.name)
    };
    let mutants: Vec<&Mutant> = MUTANTS.iter().filter(is_selected).collect();
    print("| mutant | bug | seeds until found | first violation |".into());
    print("|---|---|---|---|".into());
    let seeds: Vec<u64> = (1..=seeds_max).collect();
    let mut found_count = 0;
    for mutant in &mutants {
        let found = Mutex::new(None);
        seeds::run_all(&seeds, Some(mutant.name), threads, |report| {
            if report.verdict != Verdict::Failed {
                return true;
            }
            let violation = report
                .violations
                .iter()
                .find_map(|(name, violations)| Some((*name, violations.first()?.clone())));
            let mut found = found.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            if found.is_none() {
                *found = violation.map(|violation| (report.seed, violation));
            }
            false
        });
        let found = found.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
        let Mutant { name, bug } = mutant;
        print(match found {
            Some((seed, (invariant, violation))) => {
                found_count += 1;
                let violation = violation.replace(['|', '\n'], " ");
                let violation: String = violation.chars().take(90).collect();
                format!("| {name} | {bug} | {seed} | {invariant}: {violation} |")
            }
            None => format!("| {name} | {bug} | **not in {seeds_max}** | |"),
        });
    }
    let all = mutants.len();
    print(format!("\n{found_count} of {all} found within {seeds_max} seeds."));
    found_count * 100 >= all * 95
}
