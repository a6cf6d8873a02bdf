//! How a newly founded cluster learns that its hosts have an earlier one, and gives way.
//!
//! Members that have lost their disks can found a cluster while all members with data are down
//! ([`crate::founding`]). When those return, two clusters answer behind one list of endpoints. A
//! founder notices that in a handshake with a member whose data directory is older than its own:
//!
//! ```text
//!   that member calls, and knows another data directory at the founder's URL
//!   that member belongs to another cluster, and answers at the URL of an initial member
//! ```
//!
//! The first rule also holds if both clusters have the same id, because they had the same flags.
//! The founder tells the other members of its cluster, and all of them stop and keep their data.
//!
//! A forgotten host must not stop a cluster that is in use. So a founder gives way only for
//! [`NEW_FOR`]. Restored and recovered clusters have no founder, and never give way.

use std::sync::OnceLock;
use std::time::Duration;

use meridian_record::peer::Hello;

use crate::roster::Roster;
use crate::settings::{Provenance, Settings};
use crate::wall_clock::WallClock;

/// How long a cluster counts as newly founded.
const NEW_FOR: Duration = Duration::from_hours(7 * 24);

/// Compares the age of this member with that of members of other clusters.
pub struct Seniority {
    roster: Roster,
    provenance: Provenance,
    clock: WallClock,
    earlier: OnceLock<u64>,
}

impl Seniority {
    pub fn new(roster: Roster, settings: &Settings) -> Self {
        let (provenance, clock) = (settings.provenance.clone(), settings.wall_clock.clone());
        Self { roster, provenance, clock, earlier: OnceLock::new() }
    }

    pub fn provenance(&self) -> &Provenance {
        &self.provenance
    }

    /// The cluster to which that of this member must give way.
    pub fn earlier_cluster(&self) -> Option<u64> {
        self.earlier.get().copied()
    }

    /// Completes the first message to a peer URL.
    pub fn greet(&self, hello: Hello, url: &str) -> Hello {
        let is_listed = self.roster.is_listed_at(hello.to_member_id, url);
        Hello {
            known_instance: if is_listed { self.roster.instance_of(hello.to_member_id) } else { 0 },
            created_unix_ms: self.provenance.created_unix_ms,
            earlier_cluster: self.earlier_cluster().unwrap_or_default(),
            ..hello
        }
    }

    /// Whether a call is meant for a member that had another data directory on this host.
    pub fn is_for_predecessor(&self, hello: &Hello) -> bool {
        let own = self.roster.identity();
        // Within one cluster, members may have exchanged their addresses.
        let has_moved = hello.cluster_id == own.cluster_id && hello.to_member_id != own.member_id;
        !has_moved && ![0, own.instance].contains(&hello.known_instance)
    }

    /// Learns from a call. `is_admitted` is whether the caller may connect as a member.
    pub fn note_call(&self, hello: &Hello, is_admitted: bool) {
        if self.is_for_predecessor(hello) {
            self.compare(hello.cluster_id, hello.created_unix_ms);
        } else if hello.earlier_cluster != 0
            && is_admitted
            && self.roster.instance_of(hello.member_id) == hello.instance
        {
            self.earlier.get_or_init(|| hello.earlier_cluster);
        }
    }

    /// Learns that a member of another cluster answers at a URL instead of `member`.
    pub fn note_stranger(&self, member: u64, url: &str, cluster: u64, created_unix_ms: u64) {
        // Other URLs prove nothing: `member add` may have had a typing error.
        let is_initial = self.provenance.founded_on.iter().any(|initial| initial == url);
        if is_initial && self.roster.is_listed_at(member, url) {
            self.compare(cluster, created_unix_ms);
        }
    }

    fn compare(&self, cluster: u64, created_unix_ms: u64) {
        if gives_way(&self.provenance, created_unix_ms, self.clock.unix_ms()) {
            self.earlier.get_or_init(|| cluster);
        }
    }
}

fn gives_way(own: &Provenance, other_created_ms: u64, now_ms: u64) -> bool {
    let age = Duration::from_millis(now_ms.saturating_sub(own.created_unix_ms));
    !own.founded_on.is_empty() && age < NEW_FOR && other_created_ms < own.created_unix_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_founder_gives_way_and_only_to_an_older_member() {
        let joined = Provenance { created_unix_ms: 1_000, ..Provenance::default() };
        let founder = Provenance { founded_on: vec!["http://a:1".into()], ..joined.clone() };
        assert!(gives_way(&founder, 999, 2_000));
        assert!(gives_way(&founder, 0, 2_000), "a directory of an earlier version");
        assert!(!gives_way(&founder, 1_000, 2_000));
        assert!(!gives_way(&founder, 999, 1_000 + NEW_FOR.as_millis() as u64));
        assert!(!gives_way(&joined, 999, 2_000));
    }
}
