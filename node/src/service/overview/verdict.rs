//! The verdict on a cluster: whether it takes writes, the most important cause, and the next step.
//!
//! This is the only place that judges. `meridian status` and the console show its result. It is
//! the view of one member, from the answers of the others, so it also exists without a majority.

use meridian_domain::command::AlarmKind;
use meridian_proto::api::v1::{ClusterHealth, ClusterVerdict, MemberOverview, Role, SpaceWarning};
use meridian_raft::Unavailable;

/// A member whose data is older than this does not keep up, in milliseconds. The shipped alert
/// rule has the same limit.
const STALENESS_MAX_MS: u64 = 10_000;
/// Certificates that end within this time are a risk, in milliseconds.
const EXPIRES_SOON_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// What the responding member knows about its cluster.
pub(super) struct Evidence<'a> {
    pub members: &'a [MemberOverview],
    /// The id of the responding member.
    pub responder: &'a str,
    /// Why it refuses all writes although the cluster may take them, if it does.
    pub refusal: Option<Unavailable>,
    /// The leader, if it has answered and said that it leads.
    pub leader: Option<&'a MemberOverview>,
    pub alarms: &'a [AlarmKind],
    pub space_warnings: &'a [SpaceWarning],
    pub now_ms: u64,
}

/// A cause and its next step.
type Finding = (String, String);

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> ClusterVerdict {
        let (health, (cause, next_step)) = if let Some(finding) = self.outage() {
            (ClusterHealth::NoWrites, finding)
        } else if let Some(finding) = self.silence().or_else(|| self.other_risk()) {
            (ClusterHealth::AtRisk, finding)
        } else {
            (ClusterHealth::Healthy, (self.summary(), String::new()))
        };
        ClusterVerdict { health: health.into(), cause, next_step }
    }

    /// Why writes through the responding member fail, if they do.
    fn outage(&self) -> Option<Finding> {
        let finding = |cause: &str, next_step: &str| Some((cause.into(), next_step.into()));
        let (answering, silent): (Vec<_>, Vec<_>) = self.voters().partition(|it| it.answered);

        // Another member that leads has a majority, even if this one cannot reach all of it.
        let is_led_by_another = self.leader.is_some_and(|leader| leader.id != self.responder);
        if answering.len() < self.majority() && !is_led_by_another {
            let cause = format!(
                "writes need {} of {} voters, but {}",
                self.majority(),
                self.voters().count(),
                do_not_answer(&silent)
            );
            let next_step = "start them again, or repair the network: if they run, this member is \
                             cut off. Only if they are lost for good, use `meridian recover`";
            return finding(&cause, next_step);
        }
        if self.leader.is_none() {
            let cause = if silent.is_empty() {
                "there is no leader".to_owned()
            } else {
                format!("there is no leader, and {}", do_not_answer(&silent))
            };
            let next_step = "an election takes a few seconds; if this lasts, check the network \
                             between the voters, and their logs";
            return finding(&cause, next_step);
        }

        if let Some(refusal) = self.refusal {
            return finding(refusal.to_string().trim_start_matches("meridian: "), refusal.hint());
        }
        if self.alarms.contains(&AlarmKind::Corrupt) {
            return finding(
                "the alarm CORRUPT is raised",
                "replace the member that `meridian alarm list` names, then run `meridian alarm disarm`",
            );
        }
        if self.alarms.contains(&AlarmKind::NoSpace) {
            return finding(
                "the store is full, and accepts only deletions (alarm NOSPACE)",
                "delete keys or run `meridian kv compact`, then run `meridian alarm disarm`",
            );
        }
        let full: Vec<_> = self.voters().filter(|it| it.disk_full).collect();
        if self.voters().count() - full.len() < self.majority() {
            return finding(&format!("the disk is full on {}", names(&full)), "free space there");
        }
        None
    }

    /// Members that do not answer.
    fn silence(&self) -> Option<Finding> {
        let silent: Vec<_> = self.members.iter().filter(|it| !it.answered).collect();
        if silent.is_empty() {
            return None;
        }

        let voters = self.voters().filter(|it| it.answered).count();
        let consequence = if silent.iter().all(|it| is_learner(it)) {
            "writes need no learner, but its programs get no changes".to_owned()
        } else {
            match voters.saturating_sub(self.majority()) {
                0 => "the loss of another voter stops all writes".to_owned(),
                spare => format!("writes survive the loss of {}", count(spare, "more voter")),
            }
        };
        let it = if silent.len() == 1 { "it" } else { "them" };
        let next_step = format!(
            "start {it} again, or repair the network. A member that has lost its data returns with `--join`"
        );
        Some((format!("{}; {consequence}", do_not_answer(&silent)), next_step))
    }

    fn other_risk(&self) -> Option<Finding> {
        let of_member = self.members.iter().find_map(|member| self.risk_of(member));
        let of_space = self.space_warnings.first();
        of_member.or_else(|| of_space.map(|it| (it.problem.clone(), it.next_step.clone())))
    }

    fn risk_of(&self, member: &MemberOverview) -> Option<Finding> {
        let name = name(member);
        let finding = |cause: &str, next: &str| Some((format!("{name}: {cause}"), next.into()));

        // The errors end with the failing jobs, which have their own next steps.
        if member.errors.len() > member.failing_jobs.len()
            && let Some(error) = member.errors.first()
        {
            let error = error.trim_start_matches("meridian: ").trim_start_matches("etcdserver: ");
            return finding(error.trim(), next_step_for(member, error));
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
        let leader = self.leader.map(name).unwrap_or_default();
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

    fn voters(&self) -> impl Iterator<Item = &MemberOverview> {
        self.members.iter().filter(|member| !is_learner(member))
    }

    fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }
}

/// The next step for the first error of a member. Some errors already say what to do.
fn next_step_for(member: &MemberOverview, error: &str) -> &'static str {
    if member.disk_full {
        "free space on its disk"
    } else if member.clock_differs {
        "synchronise its clock"
    } else if error.starts_with("no leader") {
        "check its network to the voters"
    } else {
        "`meridian status --cluster` has the errors of all members, and their logs have the details"
    }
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

    /// Three voters in eu and a learner in us, as `responder` sees them. m1 leads if it answers.
    fn judged(
        responder: &str,
        alarms: &[AlarmKind],
        change: impl Fn(&mut MemberOverview),
    ) -> (ClusterHealth, String) {
        let members = ["m1", "m2", "m3", "m4"].map(|name| {
            let (role, region) =
                if name == "m4" { (Role::Learner, "us") } else { (Role::Follower, "eu") };
            let mut member = MemberOverview {
                id: name.into(),
                name: name.into(),
                role: role.into(),
                region: region.into(),
                answered: true,
                ..MemberOverview::default()
            };
            change(&mut member);
            member
        });
        let evidence = Evidence {
            members: &members,
            responder,
            refusal: None,
            leader: members.first().filter(|leader| leader.answered),
            alarms,
            space_warnings: &[],
            now_ms: 1_000,
        };
        let verdict = evidence.verdict();
        assert_eq!(verdict.next_step.is_empty(), verdict.health() == ClusterHealth::Healthy);
        (verdict.health(), verdict.cause)
    }

    #[test]
    fn silent_members_are_judged_by_the_majority() {
        use ClusterHealth::{AtRisk, Healthy, NoWrites};

        for (responder, silent, health, cause) in [
            ("m1", "", Healthy, "3 voters and 1 learner answer, and m1 leads"),
            ("m1", "m4", AtRisk, "m4 in us does not answer; writes need no learner"),
            ("m1", "m2", AtRisk, "m2 in eu does not answer; the loss of another voter stops"),
            ("m1", "m2 m4", AtRisk, "m2 and m4 do not answer; the loss of another voter"),
            ("m2", "m1", NoWrites, "there is no leader, and m1 in eu does not answer"),
            ("m1", "m2 m3", NoWrites, "writes need 2 of 3 voters, but m2 and m3 in eu do not"),
            ("m4", "m1 m2 m3", NoWrites, "writes need 2 of 3 voters, but m1, m2 and m3 in eu"),
            ("m4", "m2 m3", AtRisk, "m2 and m3 in eu do not answer"),
        ] {
            let found = judged(responder, &[], |it| it.answered = !silent.contains(&it.name));
            assert!(found.0 == health && found.1.starts_with(cause), "{silent}: {found:?}");
        }
    }

    #[test]
    fn members_that_answer_can_still_stop_or_endanger_writes() {
        let full = |names: &str| {
            judged("m1", &[], |it| {
                it.disk_full = names.contains(&it.name);
                it.errors.extend(it.disk_full.then(|| "meridian: its disk is full".to_owned()));
            })
        };
        assert_eq!(full("m2"), (ClusterHealth::AtRisk, "m2: its disk is full".into()));
        assert_eq!(full("m1 m3").0, ClusterHealth::NoWrites);

        for alarm in [AlarmKind::NoSpace, AlarmKind::Corrupt] {
            assert_eq!(judged("m2", &[alarm], |_| {}).0, ClusterHealth::NoWrites);
        }
        assert_eq!(judged("m1", &[], |it| it.staleness_ms = Some(60_000)).0, ClusterHealth::AtRisk);
        let expiring = judged("m1", &[], |it| it.certificate_expires_unix_ms = 5_000);
        assert_eq!(expiring.0, ClusterHealth::AtRisk);
    }
}
