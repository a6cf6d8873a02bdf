//! The verdict on a cluster: whether it takes writes, the most important cause, and the next step.
//!
//! The responding member decides "no writes" from its own [blocker](meridian_member::writability),
//! as its health checks do. The answers of the others only make the cause more precise, and show
//! risks. So a member that is slow to answer is never an outage, and a verdict also exists without
//! a majority. `meridian status` and the console show the result.
//!
//! A tenant that has used its share of the store also has "no writes", whichever member refuses them.

use std::collections::BTreeSet;

use meridian_member::writability::{Kind, Problem};
use meridian_store_proto::api::v1::{
    ClusterHealth, ClusterVerdict, MemberOverview, Role, SpaceWarning, WriteProblem,
};

use super::used_share;

/// A member whose data is older than this does not keep up, in milliseconds. The shipped alert
/// rule has the same limit.
const STALENESS_MAX_MS: u64 = 10_000;
/// Certificates that end within this time are a risk, in milliseconds.
const EXPIRES_SOON_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// The most problems that one verdict describes.
const CAUSES_MAX: usize = 4;

/// What the responding member knows about its cluster.
pub(super) struct Evidence<'a> {
    pub members: &'a [MemberOverview],
    /// The id of the responding member.
    pub responder: &'a str,
    /// Why writes through it fail, if they do.
    pub blocker: Option<Problem>,
    /// The warning about the quota of the store.
    pub shortage: Option<SpaceWarning>,
    /// The tenant with the most data, if the caller may see tenants.
    pub largest_tenant: Option<String>,
    pub now_ms: u64,
}

/// A cause and its next step.
type Finding = (String, String);

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> ClusterVerdict {
        let (health, (cause, next_step)) = if let Some(blocker) = &self.blocker {
            (ClusterHealth::NoWrites, self.outage(blocker))
        } else if let Some(share) = used_share(self.members) {
            (ClusterHealth::NoWrites, (share.cause.clone(), share.next_step.clone()))
        } else if let Some(finding) = self.silence().or_else(|| self.other_risk()) {
            (ClusterHealth::AtRisk, finding)
        } else {
            (ClusterHealth::Healthy, (self.summary(), String::new()))
        };
        ClusterVerdict { health: health.into(), cause, next_step }
    }

    /// Explains the blocker of the responding member with what the others know.
    fn outage(&self, blocker: &Problem) -> Finding {
        let Problem { kind, cause, next_step } = blocker.clone();
        let working = self.members.iter().filter(|it| it.id != self.responder && is_working(it));
        let working: Vec<_> = working.collect();

        match kind {
            Kind::StoreFull => self.full_store(cause, next_step),
            // Only the leader knows which members store nothing.
            Kind::NoCommit => match self.leader().and_then(|leader| leader.blocker.clone()) {
                Some(of_leader) => (of_leader.cause, of_leader.next_step),
                None => (cause, next_step),
            },
            Kind::NoLeader if working.is_empty() => self.missing_leader(next_step),
            _ if kind.is_of_cluster() || working.is_empty() => (cause, next_step),
            _ => (format!("{cause}; writes through {} still commit", names(&working)), next_step),
        }
    }

    fn full_store(&self, cause: String, next_step: String) -> Finding {
        let next_step = self.shortage.as_ref().map_or(next_step, |it| it.next_step.clone());
        match &self.largest_tenant {
            Some(tenant) => (
                format!("{cause}; tenant {tenant} has the most data"),
                format!("{next_step}. Commands need `--tenant {tenant}`"),
            ),
            None => (cause, next_step),
        }
    }

    /// Why no member has a leader.
    fn missing_leader(&self, next_step: String) -> Finding {
        let (answering, silent): (Vec<_>, Vec<_>) = self.voters().partition(|it| it.answered);
        if answering.len() < self.majority() {
            let cause = format!(
                "writes need {} of {} voters, but {}",
                self.majority(),
                self.voters().count(),
                do_not_answer(&silent)
            );
            let next_step = "start them again, or repair the network: if they run, this member is \
                             cut off. If other hosts have replaced them, list those in its `join`. \
                             Only if they are lost for good, use `meridian recover`";
            return (cause, next_step.into());
        }

        // A voter can answer and still be unable to vote or to lead, for example with a stalled disk.
        let mut blockers = answering.iter().filter_map(|voter| voter.blocker.as_ref());
        if let Some(other) = blockers.find(|it| it.kind != Kind::NoLeader.name()) {
            return (format!("there is no leader, and {}", other.cause), other.next_step.clone());
        }
        if silent.is_empty() {
            return ("there is no leader".into(), next_step);
        }
        (format!("there is no leader, and {}", do_not_answer(&silent)), next_step)
    }

    /// Members that do not answer, unless the leader knows that all of them run.
    fn silence(&self) -> Option<Finding> {
        let silent: Vec<_> = self.members.iter().filter(|it| !it.answered).collect();
        if silent.iter().all(|member| self.gets_only_heartbeats(member)) {
            return None;
        }

        let (it, log) = if silent.len() == 1 { ("it", "its log") } else { ("them", "their logs") };
        let next_step = format!(
            "start {it} if stopped; otherwise check {log}, the network and the MTU. A member that \
             has lost its data returns with `--join`"
        );

        // Writes commit, so a silent leader or majority is only slow. It needs no restart.
        let voters = self.voters().filter(|it| it.answered).count();
        if voters < self.majority() || self.leader().is_some_and(|leader| !leader.answered) {
            let cause = format!("{} in time, although writes commit", do_not_answer(&silent));
            return Some((
                cause,
                "check the load of these members, and the network to them".into(),
            ));
        }

        let working = self.voters().filter(|it| is_working(it)).count();
        let consequence = if silent.iter().all(|it| is_learner(it)) {
            "writes need no learner, but its programs get no changes".to_owned()
        } else {
            match working.saturating_sub(self.majority()) {
                0 => "the loss of another voter stops all writes".to_owned(),
                spare => format!("writes survive the loss of {}", count(spare, "more voter")),
            }
        };
        let blockers = self.members.iter().filter_map(|member| member.blocker.as_ref());
        let mut parts = vec![do_not_answer(&silent), consequence];
        parts.extend(causes_of(blockers));
        Some((parts.join("; "), next_step))
    }

    /// The status of such a member is too large for its link, like the entries.
    fn gets_only_heartbeats(&self, member: &MemberOverview) -> bool {
        self.leader().is_some_and(|leader| {
            leader.faults.contains(&Problem::no_entries(name(leader), name(member)).into())
        })
    }

    fn other_risk(&self) -> Option<Finding> {
        // A member knows its own disk best. But if it only misses its leader, the other end of the
        // link may know why.
        let blockers = self.members.iter().filter_map(|member| member.blocker.as_ref());
        let (symptoms, causes): (Vec<_>, Vec<_>) = blockers
            .partition(|it| [Kind::NoLeader.name(), Kind::Behind.name()].contains(&&*it.kind));
        let faults = self.members.iter().flat_map(|member| &member.faults);
        let problems: Vec<_> = causes.into_iter().chain(faults).chain(symptoms).collect();
        if let Some(first) = problems.first() {
            let alike = problems.iter().copied().filter(|it| it.kind == first.kind);
            return Some((causes_of(alike).join("; "), first.next_step.clone()));
        }

        let of_member = self.members.iter().find_map(|member| self.risk_of(member));
        of_member.or_else(|| self.shortage.clone().map(|it| (it.problem, it.next_step)))
    }

    fn risk_of(&self, member: &MemberOverview) -> Option<Finding> {
        let name = name(member);
        let finding = |cause: &str, next: &str| Some((format!("{name}: {cause}"), next.into()));

        // The errors end with the failing jobs, which have their own next steps.
        if member.errors.len() > member.failing_jobs.len()
            && let Some(error) = member.errors.first()
        {
            let error = error.trim_start_matches("meridian: ").trim_start_matches("etcdserver: ");
            return finding(error.trim(), next_step_for(member));
        }
        if let Some(job) = member.failing_jobs.first() {
            return finding(&job.problem, &job.next_step);
        }
        if let Some(age_ms) = member.staleness_ms.filter(|age_ms| *age_ms > STALENESS_MAX_MS) {
            let cause = format!("its data may be {} s old", age_ms / 1_000);
            return finding(&cause, "check its network to the leader, and its disk");
        }
        if (1..self.now_ms + EXPIRES_SOON_MS).contains(&member.certificate_expires_unix_ms) {
            return finding(
                "a certificate expires within a week",
                "replace the files; members load them without a restart",
            );
        }
        None
    }

    fn summary(&self) -> String {
        let voters = self.voters().count();
        let learners = self.members.len() - voters;
        let leader = self.leader().map(name).unwrap_or_default();
        match (voters, learners) {
            (1, 0) => format!("{leader}, the only member, accepts writes"),
            (_, 0) => format!("{} answer, and {leader} leads", count(voters, "voter")),
            _ => format!(
                "{} and {} answer, and {leader} leads",
                count(voters, "voter"),
                count(learners, "learner")
            ),
        }
    }

    /// The leader, as far as the responding member knows it.
    fn leader(&self) -> Option<&MemberOverview> {
        self.members.iter().find(|member| member.role() == Role::Leader)
    }

    fn voters(&self) -> impl Iterator<Item = &MemberOverview> {
        self.members.iter().filter(|member| !is_learner(member))
    }

    fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }
}

/// The first causes, and the number of the others. Both ends of a link can report the same one.
fn causes_of<'a>(problems: impl Iterator<Item = &'a WriteProblem>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut distinct = problems.map(|it| &it.cause).filter(|cause| seen.insert(*cause));
    let mut causes: Vec<String> = distinct.by_ref().take(CAUSES_MAX).cloned().collect();
    let more = distinct.count();
    causes.extend((more > 0).then(|| format!("and {more} more")));
    causes
}

/// The next step for the first error of a member. Some errors already say what to do.
fn next_step_for(member: &MemberOverview) -> &'static str {
    if member.disk_full {
        "free space on its disk"
    } else if member.clock_differs {
        "synchronise its clock"
    } else {
        "`meridian status --cluster` has the errors of all members, and their logs have the details"
    }
}

/// Whether writes through a member are known to commit.
fn is_working(member: &MemberOverview) -> bool {
    member.answered && member.blocker.is_none()
}

fn is_learner(member: &MemberOverview) -> bool {
    member.role == i32::from(Role::Learner)
}

fn name(member: &MemberOverview) -> &str {
    if member.name.is_empty() { &member.id } else { &member.name }
}

/// Such as "m1, m2 and m3".
fn names(members: &[&MemberOverview]) -> String {
    let names: Vec<&str> = members.iter().copied().map(name).collect();
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// Such as "m2 and m3 in eu do not answer". The region is named if all are in the same one.
fn do_not_answer(members: &[&MemberOverview]) -> String {
    let region = members.first().map(|member| &member.region);
    let region = region.filter(|it| !it.is_empty() && members.iter().all(|of| of.region == **it));
    let place = region.map(|region| format!(" in {region}")).unwrap_or_default();
    let verb = if members.len() == 1 { "does" } else { "do" };
    format!("{}{place} {verb} not answer", names(members))
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three voters in eu and a learner in us. m1 leads. `facts` are separated by spaces: `silent=m1`,
    /// `KIND=m1` for a blocker, `fault=m1` for one that m1 reports, and so on.
    fn judged(responder: &str, facts: &str) -> String {
        let has = |fact: &str, name: &str| {
            let mut facts = facts.split(' ').filter_map(|it| it.split_once('='));
            facts.any(|(known, names)| known == fact && (names == "all" || names.contains(name)))
        };
        let problem = |kind: Kind, name: &str| {
            let cause = format!("{} of {name}", kind.name());
            Problem { kind, next_step: format!("repair {cause}"), cause }
        };
        let blocker = |name: &str| {
            let kind = Kind::ALL.into_iter().find(|kind| has(kind.name(), name))?;
            Some(problem(kind, name))
        };

        let faults = |name: &str| {
            let narrow = ["m3", "m4"].into_iter().filter(|to| name == "m1" && has("mtu", to));
            let mut faults: Vec<_> = narrow.map(|to| Problem::no_entries(name, to)).collect();
            faults.extend(has("fault", name).then(|| problem(Kind::Link, name)));
            faults.extend(has("share", name).then(|| problem(Kind::ShareUsed, name)));
            faults.into_iter().map(Into::into).collect()
        };

        let members = [
            ("m1", Role::Leader, "eu"),
            ("m2", Role::Follower, "eu"),
            ("m3", Role::Follower, "eu"),
            ("m4", Role::Learner, "us"),
        ];
        let members = members.map(|(name, role, region)| MemberOverview {
            id: name.into(),
            name: name.into(),
            role: role.into(),
            region: region.into(),
            answered: !has("silent", name),
            blocker: blocker(name).map(Into::into),
            faults: faults(name),
            errors: Vec::from_iter(has("clock", name).then(|| "meridian: wrong time".to_owned())),
            clock_differs: has("clock", name),
            staleness_ms: has("stale", name).then_some(60_000),
            certificate_expires_unix_ms: if has("expiring", name) { 5_000 } else { 0 },
            ..MemberOverview::default()
        });
        let shortage = SpaceWarning {
            problem: "little space".into(),
            next_step: "compact".into(),
            ..SpaceWarning::default()
        };
        let evidence = Evidence {
            members: &members,
            responder,
            blocker: blocker(responder),
            shortage: has("shortage", responder).then_some(shortage),
            largest_tenant: has("tenants", responder).then(|| "shop".into()),
            now_ms: 1_000,
        };

        let verdict = evidence.verdict();
        assert_eq!(verdict.next_step.is_empty(), verdict.health() == ClusterHealth::Healthy);
        format!("{:?}: {} -> {}", verdict.health(), verdict.cause, verdict.next_step)
    }

    /// The responder, the facts, and the beginning of the verdict.
    const CASES: &str = "\
        m1 | | Healthy: 3 voters and 1 learner answer, and m1 leads
        m1 | silent=m4 | AtRisk: m4 in us does not answer; writes need no learner
        m1 | silent=m2 | AtRisk: m2 in eu does not answer; the loss of another voter stops
        m1 | silent=m2,m4 | AtRisk: m2 and m4 do not answer; the loss of another voter stops
        m2 | silent=m1 | AtRisk: m1 in eu does not answer in time, although writes commit
        m4 | silent=m2,m3 | AtRisk: m2 and m3 in eu do not answer in time
        m1 | disk_stalled=m2 fault=m1 | AtRisk: disk_stalled of m2 -> repair disk_stalled of m2
        m2 | fault=m1 no_leader=m4 | AtRisk: link of m1 -> repair link of m1
        m1 | no_leader=m3,m4 | AtRisk: no_leader of m3; no_leader of m4 -> repair
        m1 | link=m3 fault=m3,m4 | AtRisk: link of m3; link of m4 -> repair
        m1 | silent=m4 link=m3 | AtRisk: m4 in us does not answer; writes need no learner, but its \
            programs get no changes; link of m3 -> start it if stopped
        m2 | silent=m4 mtu=m4 | AtRisk: the link from the leader m1 to m4 carries heartbeats, but \
            no entries -> repair the link
        m1 | share=m2 silent=m4 shortage=all | NoWrites: share_used of m2 -> repair
        m1 | clock=m3 | AtRisk: m3: wrong time -> synchronise its clock
        m1 | stale=m4 | AtRisk: m4: its data may be 60 s old
        m1 | expiring=m2 | AtRisk: m2: a certificate expires within a week
        m1 | shortage=all | AtRisk: little space -> compact
        m2 | no_leader=all | NoWrites: there is no leader -> repair no_leader of m2
        m2 | no_leader=all silent=m1 | NoWrites: there is no leader, and m1 in eu does not answer
        m1 | no_leader=all silent=m2,m3 | NoWrites: writes need 2 of 3 voters, but m2 and m3 in eu
        m3 | no_leader=all disk_stalled=m1,m2 | NoWrites: there is no leader, and disk_stalled of m1
        m4 | no_leader=m4 | NoWrites: no_leader of m4; writes through m1, m2 and m3 still commit
        m2 | disk_stalled=m2 silent=m4 | NoWrites: disk_stalled of m2; writes through m1 and m3
        m2 | no_commit=all | NoWrites: no_commit of m1 -> repair no_commit of m1
        m2 | corrupt=m2 | NoWrites: corrupt of m2 -> repair
        m1 | store_full=all | NoWrites: store_full of m1 -> repair
        m1 | store_full=all shortage=all tenants=all | NoWrites: store_full of m1; tenant shop has \
            the most data -> compact. Commands need `--tenant shop`";

    #[test]
    fn the_responder_decides_about_writes_and_the_others_explain() {
        for case in CASES.lines() {
            let columns: Vec<_> = case.split('|').map(str::trim).collect();
            let [responder, facts, expected] = columns.as_slice() else { unreachable!("{case}") };
            let found = judged(responder, facts);
            assert!(found.starts_with(expected), "{case}\n{found}");
        }
    }
}
