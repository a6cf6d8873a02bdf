//! How a learner returns the vote that it got from a recovery.
//!
//! A recovered cluster begins with one voter, even if its host is that of a distant learner. When
//! the former voters are back, this *stand-in* would make every write cross the distance. So it
//! becomes a learner again, unless an operator has chosen other voters meanwhile.

use meridian_core::host::{HostState, Hosts};

use crate::controller::{Decision, Limits, Reason, Step, StepHistory};
use crate::members::Member;

/// Lets a stand-in keep its vote for good if a voter was retired, added or promoted since `before`.
/// Without that vote, the cluster could survive fewer failures than the operator expects.
pub fn keep_vote_if_voters_changed(before: &Hosts, after: &mut Hosts) {
    if let Some(member) = after.stand_in().map(|host| host.member)
        && before.voters().count() != after.voters().count()
    {
        after.set_state(member, HostState::Active);
    }
}

/// The next step by which the stand-in returns its vote. `None` if there is no stand-in, or if a
/// former voter is missing, lags or has not been stable for long enough.
pub fn return_vote(
    hosts: &Hosts,
    members: &[Member],
    leader: u64,
    history: &StepHistory,
    now_ms: u64,
) -> Option<Decision> {
    let (stand_in, limits) = (hosts.stand_in()?.member, Limits::default());
    let is_ready = |member: &&Member| {
        let is_stable = now_ms.saturating_sub(member.since_ms) >= limits.calm_ms;
        member.voter && member.answers && is_stable && member.lag <= limits.lag_max
    };
    let ready = |id: u64| members.iter().find(|member| member.id == id).filter(is_ready);
    let voters: Vec<&Member> =
        hosts.voters().map(|host| ready(host.member)).collect::<Option<_>>()?;

    // After the demotion, the record can be a moment behind the membership.
    members.iter().find(|member| member.id == stand_in && member.voter)?;
    let successor =
        voters.iter().filter(|voter| voter.may_lead).min_by_key(|voter| (voter.lag, voter.id))?;

    let (step, obstacle) = if leader == stand_in {
        (Step::MoveLeadership { to: successor.id }, history.transfer_obstacle(&limits, now_ms))
    } else {
        (Step::Demote { member: stand_in }, history.vote_obstacle(&limits, false, now_ms))
    };
    obstacle.is_none().then_some(Decision { step, reason: Reason::VotersReturned })
}

#[cfg(test)]
mod tests {
    use meridian_core::host::Host;

    use super::*;
    use crate::hosts::{HostKind, follow_members};

    const CALM_MS: u64 = 30_000;
    const STAND_IN: (u64, &str, bool) = (13, "u1", false);
    const RETURNED: [(u64, &str, bool); 3] = [(11, "e1", false), (12, "e2", false), STAND_IN];

    /// The records for these members: their IDs, URLs and whether they are learners.
    fn follow(before: &Hosts, members: &[(u64, &str, bool)]) -> Hosts {
        let host = |&(member, url, is_learner): &(u64, &str, bool)| Host {
            member,
            peer_urls: vec![url.into()],
            is_learner,
            ..Host::default()
        };
        let members: Vec<Host> = members.iter().map(host).collect();
        let records = follow_members(&before.records, &members, HostKind::Lasting);
        let mut after = Hosts { records, ..Hosts::default() };
        keep_vote_if_voters_changed(before, &mut after);
        after
    }

    fn recovered_on(member: (u64, &str, bool)) -> Hosts {
        let lost = [(1, "e1", false), (2, "e2", false), (3, "u1", true), (4, "u2", true)];
        follow(&follow(&Hosts::default(), &lost).for_new_cluster(), &[member])
    }

    fn voter(id: u64) -> Member {
        let (region, zone) = Default::default();
        Member { id, region, zone, voter: true, answers: true, since_ms: 0, lag: 0, may_lead: true }
    }

    fn role(hosts: &Hosts) -> Option<(bool, HostState)> {
        hosts.of_member(STAND_IN.0).map(|host| (host.is_learner, host.state))
    }

    #[test]
    fn a_stand_in_returns_leadership_and_vote_when_all_voters_are_back() {
        let step = |hosts: &Hosts, members: &[Member], leader: u64| {
            return_vote(hosts, members, leader, &StepHistory::default(), CALM_MS).map(|it| it.step)
        };
        assert_eq!(recovered_on((11, "e1", false)).stand_in(), None);

        let hosts = follow(&recovered_on(STAND_IN), &RETURNED[1..]);
        assert_eq!(role(&hosts), Some((true, HostState::StandIn)));
        assert_eq!(Hosts::decode(&hosts.encode()).as_ref(), Some(&hosts));
        assert_eq!(step(&hosts, &[voter(12), voter(13)], 13), None);

        let (hosts, all) = (follow(&hosts, &RETURNED), [11, 12, 13].map(voter));
        assert_eq!(step(&hosts, &all, 13), Some(Step::MoveLeadership { to: 11 }));
        assert_eq!(step(&hosts, &all, 11), Some(Step::Demote { member: 13 }));
        for unready in [
            Member { answers: false, ..voter(12) },
            Member { since_ms: 1, ..voter(12) },
            Member { lag: 1_001, ..voter(12) },
            Member { voter: false, ..voter(12) },
        ] {
            assert_eq!(step(&hosts, &[voter(11), unready, voter(13)], 11), None);
        }

        let hosts = follow(&hosts, &[RETURNED[0], RETURNED[1], (13, "u1", true)]);
        assert_eq!(role(&hosts), Some((true, HostState::Active)));
    }

    #[test]
    fn a_stand_in_keeps_its_vote_if_an_operator_chooses_other_voters() {
        let (before, kept) = (recovered_on(STAND_IN), Some((false, HostState::Active)));
        for promoted_or_new in ["u2", "u3"] {
            let after = follow(&before, &[STAND_IN, (14, promoted_or_new, false)]);
            assert_eq!(role(&after), kept);
        }

        let mut after = before.clone();
        after.set_state(1, HostState::Retired);
        keep_vote_if_voters_changed(&before, &mut after);
        assert_eq!(role(&after), kept);

        let with_learner = follow(&before, &[STAND_IN, (14, "u2", true)]);
        assert_eq!(role(&with_learner), Some((true, HostState::StandIn)));
    }

    #[test]
    fn a_stand_in_keeps_its_role_at_another_address_and_while_it_is_replaced() {
        let named = |member, url: &str, is_learner, state| Host {
            member,
            name: "u1".into(),
            peer_urls: vec![url.into()],
            is_learner,
            state,
            ..Host::default()
        };
        let moved = [named(13, "new", false, HostState::Active)];
        let records = [named(3, "old", true, HostState::Vacant)];
        let records = follow_members(&records, &moved, HostKind::Lasting);
        assert_eq!(records, [named(13, "new", true, HostState::StandIn)]);

        let mut hosts = follow(&recovered_on(STAND_IN), &RETURNED);
        hosts.set_state(STAND_IN.0, HostState::Vacant);
        assert_eq!(role(&follow(&hosts, &RETURNED)), Some((true, HostState::Vacant)));
    }

    #[test]
    fn a_failed_transfer_is_not_repeated_at_once() {
        let hosts = follow(&recovered_on(STAND_IN), &RETURNED);
        let mut history = StepHistory::default();
        history.record(&Step::MoveLeadership { to: 11 }, false, CALM_MS);
        let is_due = |now_ms| return_vote(&hosts, &[11, 12, 13].map(voter), 13, &history, now_ms);
        assert_eq!([CALM_MS + 1, 2 * CALM_MS].map(|at| is_due(at).is_some()), [false, true]);
    }
}
