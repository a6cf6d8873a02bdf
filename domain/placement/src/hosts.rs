//! How the records of the hosts follow the membership.
//!
//! Retirement is derived here and is no step of `member remove`, so a crash cannot skip it.

use meridian_core::host::{HOSTS_MAX, Host, HostState};

/// What a peer URL stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostKind {
    /// A machine, which stays in its place and keeps its keys after its member is removed.
    Lasting,
    /// For example a pod: the next one at the same URL is new, and may run elsewhere.
    Transient,
}

/// The records after a change of the membership. `members` describes the host of each member.
pub fn follow_members(records: &[Host], members: &[Host], kind: HostKind) -> Vec<Host> {
    let is_recorded = |member: &&Host| records.iter().any(|host| host.member == member.member);
    let mut new: Vec<Host> = members.iter().filter(|it| !is_recorded(it)).cloned().collect();

    // Only a recovery or a restore leaves a single member, and gives it a vote whatever its role.
    let is_recovered = matches!(members, [only] if !only.is_learner);
    let keep_role = |heir: &mut Host, host: &Host| {
        if is_recovered && host.is_learner {
            (heir.is_learner, heir.state) = (true, HostState::StandIn);
        }
    };

    let mut after = vec![];
    for host in records {
        let is_vacant = host.state == HostState::Vacant;
        let has_its_name = |member: &Host| !host.name.is_empty() && member.name == host.name;
        if let Some(member) = members.iter().find(|member| member.member == host.member) {
            after.push(updated(host, member, kind));
        } else if members.iter().any(|member| host.is_at(&member.peer_urls)) {
            let heir = new.iter_mut().find(|member| is_vacant && host.is_at(&member.peer_urls));
            if let Some(heir) = heir {
                complete_location(heir, host);
                keep_role(heir, host);
            }
        } else if is_vacant {
            // A member of its name has replaced it at another address.
            if !members.iter().any(has_its_name) {
                after.push(host.clone());
            } else if let Some(heir) = new.iter_mut().find(|member| has_its_name(member)) {
                keep_role(heir, host);
            }
        } else if kind == HostKind::Lasting {
            after.push(Host { state: HostState::Retired, ..host.clone() });
        }
    }
    after.append(&mut new);

    let mut surplus = after.len().saturating_sub(HOSTS_MAX);
    after.retain(|host| {
        let is_forgotten = surplus > 0 && host.state != HostState::Active;
        surplus -= usize::from(is_forgotten);
        !is_forgotten
    });
    after
}

/// The record of a host whose member is still there. A setting cannot move a lasting host.
fn updated(host: &Host, member: &Host, kind: HostKind) -> Host {
    let (first, second) = match kind {
        HostKind::Lasting => (host, member),
        HostKind::Transient => (member, host),
    };
    let state = match host.state {
        HostState::Retired => HostState::Active,
        HostState::StandIn if member.is_learner => HostState::Active,
        state => state,
    };

    let mut updated =
        Host { region: first.region.clone(), zone: first.zone.clone(), state, ..member.clone() };
    // A stand-in keeps its role although it votes, also while it is being replaced.
    updated.is_learner |= host.is_learner && state != HostState::Active;
    complete_location(&mut updated, second);
    updated
}

/// Gives a host the region and zone of another record, as far as it has none.
pub fn complete_location(host: &mut Host, other: &Host) {
    if host.region.is_empty() {
        host.region.clone_from(&other.region);
    }
    if host.zone.is_empty() && host.region == other.region {
        host.zone.clone_from(&other.zone);
    }
}

#[cfg(test)]
mod tests {
    use super::HostKind::{Lasting, Transient};
    use super::HostState::{Active, Retired, Vacant};
    use super::*;

    fn host(member: u64, url: &str, region: &str, state: HostState) -> Host {
        let (name, peer_urls, region) = ("m".into(), vec![url.into()], region.into());
        Host { member, name, peer_urls, region, state, ..Host::default() }
    }

    #[test]
    fn a_record_follows_the_members_on_its_host() {
        for (state, kind, member, expected) in [
            (Active, Lasting, None, vec![(1, "a", "eu", Retired)]),
            (Active, Transient, None, vec![]),
            (Vacant, Lasting, None, vec![(1, "a", "eu", Vacant)]),
            (Active, Lasting, Some((1, "b", "us")), vec![(1, "b", "eu", Active)]),
            (Active, Transient, Some((1, "a", "us")), vec![(1, "a", "us", Active)]),
            (Vacant, Lasting, Some((2, "a", "")), vec![(2, "a", "eu", Active)]),
            (Vacant, Lasting, Some((2, "b", "us")), vec![(2, "b", "us", Active)]),
            (Retired, Lasting, Some((2, "a", "")), vec![(2, "a", "", Active)]),
            (
                Retired,
                Lasting,
                Some((2, "b", "")),
                vec![(1, "a", "eu", Retired), (2, "b", "", Active)],
            ),
        ] {
            let member = member.map(|(id, url, region)| host(id, url, region, Active));
            let expected: Vec<Host> = expected
                .into_iter()
                .map(|(id, url, region, state)| host(id, url, region, state))
                .collect();

            let after = follow_members(&[host(1, "a", "eu", state)], member.as_slice(), kind);
            assert_eq!(after, expected, "{state:?}, {kind:?}, {member:?}");
            assert_eq!(follow_members(&after, member.as_slice(), kind), after);
        }
    }

    #[test]
    fn members_that_exchange_their_addresses_keep_their_records() {
        let mut records = vec![host(1, "a", "eu", Active), host(2, "b", "us", Active)];
        for second in ["b", "a"] {
            let members = [host(1, "b", "eu", Active), host(2, second, "us", Active)];
            records = follow_members(&records, &members, Lasting);
            assert_eq!(records, members);
        }
    }

    #[test]
    fn the_oldest_retired_host_makes_room() {
        let numbered = |id: u64| host(id, &id.to_string(), "", Active);
        let records: Vec<Host> = (1..=HOSTS_MAX as u64).map(numbered).collect();
        let after = follow_members(&records, &[numbered(1), numbered(9_999)], Lasting);
        let oldest: Vec<u64> = after.iter().take(2).map(|host| host.member).collect();
        assert_eq!((after.len(), oldest), (HOSTS_MAX, vec![1, 3]));
    }
}
