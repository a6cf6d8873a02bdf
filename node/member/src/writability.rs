//! Whether writes through this member commit, or why not.
//!
//! This is the only place that decides it. Health checks, the metric, the errors of the status,
//! alerts and the verdict on the cluster all show what [`blockers`] returns:
//!
//! ```text
//!   progress of replication --.                  .--> /health, /readyz, gRPC health
//!   alarms, full disks -------+--> blockers() ---+--> meridian_node_writes_blocked --> alert rules
//!   age of the data ----------'                  '--> overview --> meridian status, the console
//! ```
//!
//! It reads local state and sends no message, so it also works without a majority. The texts name
//! members, but no tenants, because probes need no credential. They contain no durations, because
//! an alert is stored again whenever its text changes.
//!
//! A tenant that has [used its share](used_share) blocks no member, because others can write. So it
//! is among the [`faults`], and fails the verdict, but no health check.

use std::time::Duration;

use meridian_raft::{Cause, Obstacle, Stall, Status, Unavailable};
use meridian_store::command::AlarmKind;
use meridian_store::view::ClusterView as _;
use meridian_store_proto::api::v1::WriteProblem;

use crate::pipeline::Pipeline;
use crate::shortage::Limit;

/// While flushes and commits take less, writes are slow, but succeed.
const DELAY_MAX: Duration = Duration::from_secs(3);

const CHECK_LINK: &str =
    "repair the link; if small packets pass and large ones do not, check its MTU";
const CHECK_DISK: &str = "check that disk, and replace the member if it does not recover";
const FREE_DISK: &str = "free space there; no restart is needed";

/// A fault that blocks or endangers writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub kind: Kind,
    /// Names the disk, link or limit at fault.
    pub cause: String,
    pub next_step: String,
}

/// The kinds of problems, the most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The member was removed from its cluster.
    Removed,
    /// Its data directory was deleted, moved or replaced.
    DirectoryLost,
    /// Its state differs from that of the majority.
    Fenced,
    /// A flush of its log does not finish.
    DiskStalled,
    /// Its disk is full, and other members have space.
    DiskFull,
    /// Entries or writes do not pass the link between it and the leader.
    Link,
    NoLeader,
    /// The leader has entries that no majority stores.
    NoCommit,
    /// The alarm `CORRUPT`.
    Corrupt,
    /// The alarm `NOSPACE` of the quota.
    StoreFull,
    /// The disk of the leader, or those of most voters, are full.
    DisksFull,
    /// It has not applied what the cluster has committed.
    Behind,
    AuditJournalFull,
    /// A tenant has used its share of a nearly full store. Never a blocker.
    ShareUsed,
}

impl Kind {
    /// The kinds of blockers.
    pub const ALL: [Self; 13] = [
        Self::Removed,
        Self::DirectoryLost,
        Self::Fenced,
        Self::DiskStalled,
        Self::DiskFull,
        Self::Link,
        Self::NoLeader,
        Self::NoCommit,
        Self::Corrupt,
        Self::StoreFull,
        Self::DisksFull,
        Self::Behind,
        Self::AuditJournalFull,
    ];

    /// The name in the API and in the metric.
    pub fn name(self) -> &'static str {
        match self {
            Self::Removed => "removed",
            Self::DirectoryLost => "directory_lost",
            Self::Fenced => "fenced",
            Self::DiskStalled => "disk_stalled",
            Self::DiskFull => "disk_full",
            Self::Link => "link",
            Self::NoLeader => "no_leader",
            Self::NoCommit => "no_commit",
            Self::Corrupt => "corrupt",
            Self::StoreFull => "store_full",
            Self::DisksFull => "disks_full",
            Self::Behind => "behind",
            Self::AuditJournalFull => "audit_journal_full",
            Self::ShareUsed => "share_used",
        }
    }

    /// Whether it blocks the writes through all members alike.
    pub fn is_of_cluster(self) -> bool {
        matches!(self, Self::NoCommit | Self::Corrupt | Self::StoreFull | Self::DisksFull)
    }

    /// Whether clients should stay with the member. When the whole cluster lacks space, no member
    /// is better, and all of them serve reads and the deletions that end the outage.
    pub fn keeps_clients(self) -> bool {
        matches!(self, Self::StoreFull | Self::DisksFull)
    }
}

impl Problem {
    fn new(kind: Kind, cause: impl Into<String>, next_step: impl Into<String>) -> Self {
        Self { kind, cause: cause.into(), next_step: next_step.into() }
    }

    /// The problem of a link that only small messages pass.
    pub fn no_entries(leader: &str, member: &str) -> Self {
        let cause = format!(
            "the link from the leader {leader} to {member} carries heartbeats, but no entries"
        );
        Self::new(Kind::Link, cause, CHECK_LINK)
    }

    /// The problem of a member that knows no leader.
    pub fn no_leader(member: &str) -> Self {
        let next_step = "an election takes a few seconds; if this lasts, check that a majority of \
                         the voters runs, the network to them, and that `join` lists new ones";
        Self::new(Kind::NoLeader, format!("{member} has no contact with a leader"), next_step)
    }
}

impl From<Problem> for WriteProblem {
    fn from(Problem { kind, cause, next_step }: Problem) -> Self {
        Self { kind: kind.name().into(), cause, next_step }
    }
}

/// Why writes through this member fail, the most important reason first. Empty if they commit.
pub fn blockers(pipeline: &Pipeline) -> Vec<Problem> {
    let status = pipeline.replica.status();
    let mut found = of_member(pipeline, &status);
    found.extend(of_replication(pipeline, &status));
    found.extend(of_cluster(pipeline, &status));
    found.sort_by_key(|problem| problem.kind);
    found
}

/// The faulty disks and links of other members, and the tenants without space, as far as this member
/// knows them. Other writes may commit nevertheless.
pub fn faults(pipeline: &Pipeline, sees_tenants: bool) -> Vec<Problem> {
    let (status, progress) = (pipeline.replica.status(), pipeline.replica.write_progress());
    let own = &pipeline.settings.name;

    let obstacles = progress.obstacles.iter().map(|obstacle| of_obstacle(&status, own, obstacle));
    let detours = progress.detours.iter().map(|detour| {
        let (member, via) = (name(&status, detour.member), name(&status, detour.via));
        let cause = format!("the link from {own} to {member} is broken; {via} relays for it");
        Problem::new(Kind::Link, cause, CHECK_LINK)
    });
    obstacles.chain(detours).chain(used_share(pipeline, sees_tenants)).collect()
}

/// The largest tenant whose writes this member refuses, to leave the rest of the store to others.
pub fn used_share(pipeline: &Pipeline, sees_tenants: bool) -> Option<Problem> {
    let shortages = pipeline.growth.shortages.lock();
    let shares = || shortages.iter().filter(|it| it.limit == Limit::Share);
    let share = shares().max_by_key(|it| it.used_percent)?;
    if !sees_tenants {
        let cause =
            "a tenant has used its share of the nearly full store, and its puts are refused";
        let next_step = "free space in that tenant, or raise --quota-backend-bytes. `meridian \
                         status` names it to those who may list tenants";
        return Some(Problem::new(Kind::ShareUsed, cause, next_step));
    }

    let (tenant, bytes) = (&share.tenant, share.quota);
    let others = match shares().count() {
        1 => "other tenants can write".to_owned(),
        count => format!("this applies to {count} tenants"),
    };
    let cause = format!(
        "tenant {tenant} has used its share of the nearly full store ({bytes} bytes), and its \
         puts are refused; {others}"
    );
    let next_step = format!("{}. Commands need `--tenant {tenant}`", share.next_step());
    Some(Problem::new(Kind::ShareUsed, cause, next_step))
}

/// Why a voter would refuse to take over from this leader, and the next step.
pub fn refusal_to_lead(pipeline: &Pipeline, member: u64) -> Option<String> {
    let (status, progress) = (pipeline.replica.status(), pipeline.replica.write_progress());
    (is_voter(&status, member) && progress.on_probation.contains(&member)).then(|| {
        format!(
            "{} gave up leadership because it could not commit, and refuses it until its disk \
             works and large messages reach a majority; `meridian status --cluster` names the \
             disk or link",
            name(&status, member)
        )
    })
}

/// Blockers in the state and the files of this member.
fn of_member(pipeline: &Pipeline, status: &Status) -> Vec<Problem> {
    let own = &pipeline.settings.name;
    let mut found = vec![];
    let mut add = |kind, cause, next_step: &str| found.push(Problem::new(kind, cause, next_step));

    if status.expelled.is_some() {
        add(Kind::Removed, format!("{own} was removed from the cluster"), "use another member");
    }
    if let Some(lost @ Unavailable::DirectoryLost) = pipeline.replica.cut_off() {
        add(Kind::DirectoryLost, format!("the data directory of {own} is gone"), lost.hint());
    }
    if status.has_lost_writes {
        let cause = format!("{own} has writes that the cluster has lost");
        add(Kind::Fenced, cause, Unavailable::LostWrites.hint());
    } else if status.fenced {
        let cause = format!("the state of {own} differs from that of the majority");
        add(Kind::Fenced, cause, "keep its data directory, and replace the member");
    }
    if pipeline.replica.is_short_of_space() {
        add(Kind::DiskFull, format!("the disk of the member {own} is full"), FREE_DISK);
    }

    // A write is answered when this member has applied it, so it would time out.
    let is_late = pipeline.data_age().is_some_and(|age| age > pipeline.settings.request_timeout());
    if is_late || !pipeline.joining.is_complete() {
        let next_step = "if this lasts, check its network to the leader, its disk and its load";
        add(Kind::Behind, format!("{own} has not caught up with the cluster"), next_step);
    }
    if pipeline.journal.is_blocked() {
        let cause = format!("the audit journal of {own} is full, so nobody can log in there");
        add(
            Kind::AuditJournalFull,
            cause,
            "free space on its disk, or raise --audit-journal-bytes",
        );
    }
    found
}

/// The blocker on the way of an entry to a majority and back.
fn of_replication(pipeline: &Pipeline, status: &Status) -> Option<Problem> {
    let (own, progress) = (&pipeline.settings.name, pipeline.replica.write_progress());
    let link = |cause| Problem::new(Kind::Link, cause, CHECK_LINK);

    Some(match progress.stall? {
        Stall::OwnDisk { time } | Stall::Uncommitted { time, .. }
            if time < DELAY_MAX && status.leader.is_some() =>
        {
            return None;
        }
        Stall::OwnDisk { .. } => stalled_disk(own),
        Stall::NoEntries { leader, .. } => Problem::no_entries(&name(status, leader), own),
        Stall::NoRoute { leader } => {
            let leader = name(status, leader);
            link(format!("the link from {own} to the leader {leader} loses large messages"))
        }
        Stall::NoLeader => Problem::no_leader(own),
        Stall::Uncommitted { leader, .. } => {
            let mut cause = format!("the leader {} commits nothing", name(status, leader));
            let mut next_step = "`meridian status --cluster` names the disk or link".to_owned();

            // Only the leader knows the obstacles, and only those of voters hold a commit back.
            let of_voters = progress.obstacles.iter().filter(|it| is_voter(status, it.member));
            for fault in of_voters.map(|obstacle| of_obstacle(status, own, obstacle)) {
                cause = format!("{cause}; {}", fault.cause);
                next_step = fault.next_step;
            }
            Problem::new(Kind::NoCommit, cause, next_step)
        }
    })
}

/// Alarms and full disks, which all members know.
fn of_cluster(pipeline: &Pipeline, status: &Status) -> Vec<Problem> {
    let alarms = pipeline.store.cluster().alarms().into_iter().map(|(_, kind)| match kind {
        AlarmKind::Corrupt => Problem::new(
            Kind::Corrupt,
            "the alarm CORRUPT is raised",
            "replace the member that `meridian alarm list` names, then run `meridian alarm disarm`",
        ),
        AlarmKind::NoSpace => Problem::new(
            Kind::StoreFull,
            "the store has reached its quota, and accepts only deletions (alarm NOSPACE)",
            "free space in the largest tenant: delete keys, then run `meridian kv compact`; or \
             raise --quota-backend-bytes. An alarm raised by hand needs `meridian alarm disarm`",
        ),
    });
    let mut found: Vec<_> = alarms.collect();

    let full = &status.full_disks;
    let (without_space, with_space): (Vec<_>, Vec<_>) =
        status.members.iter().filter(|it| it.voter).partition(|it| full.contains(&it.id));
    let are_most_full = !without_space.is_empty() && with_space.len() <= without_space.len();
    if are_most_full || full.contains(&status.id) && !pipeline.replica.is_short_of_space() {
        let names: Vec<_> = full.iter().map(|id| name(status, *id)).collect();
        let cause = format!("the disk is full on {}", names.join(", "));
        found.push(Problem::new(Kind::DisksFull, cause, FREE_DISK));
    }
    found
}

/// Why a member stores nothing, as its leader sees it.
fn of_obstacle(status: &Status, leader: &str, obstacle: &Obstacle) -> Problem {
    let member = name(status, obstacle.member);
    match obstacle.cause {
        Cause::Unreachable => Problem::new(
            Kind::Link,
            format!("{member} does not answer the leader {leader}"),
            "check that member, and the link between the two; `meridian member move-leader` avoids \
             a broken link",
        ),
        Cause::NoEntries => Problem::no_entries(leader, &member),
        Cause::DiskStalled => stalled_disk(&member),
        Cause::DiskFull => Problem::new(
            Kind::DiskFull,
            format!("the disk of the member {member} is full"),
            FREE_DISK,
        ),
    }
}

fn stalled_disk(member: &str) -> Problem {
    let cause = format!("the disk of {member} hangs: a flush of its log does not finish");
    Problem::new(Kind::DiskStalled, cause, CHECK_DISK)
}

fn is_voter(status: &Status, id: u64) -> bool {
    status.members.iter().any(|member| member.id == id && member.voter)
}

/// The name of a member, or its id until it has one.
pub fn name(status: &Status, id: u64) -> String {
    let named = status.members.iter().find(|it| it.id == id && !it.any_name().is_empty());
    named.map_or_else(|| format!("{id:x}"), |member| member.any_name().to_owned())
}
