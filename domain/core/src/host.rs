//! One record for each host of the cluster.
//!
//! A member ends with its data directory, and the membership with a recovery. The record of a host
//! outlives both, so a replacement can inherit from it, and a retired host stays out. A host is
//! identified by its peer URLs.
//!
//! ```text
//!   Active  --replacement begins, or recovery-->  Vacant   --a member joins-->  Active
//!   Vacant  --recovery on a learner------------>  StandIn  --the voters return-->  Active
//!   Active or Vacant  --member remove---------->  Retired  --member add------>  Active
//! ```

use bytes::Bytes;

use crate::codec::{Reader, Writer};

/// The maximum number of records. Beyond it, the oldest ones without a member are forgotten.
pub const HOSTS_MAX: usize = 1_024;

/// The common name of the certificate authority that `meridian init` creates for the hosts.
pub const AUTHORITY_NAME: &str = "Meridian";

const FORMAT: u8 = 1;

/// The records of all hosts. They are replaced as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hosts {
    /// Counts the changes; zero if the cluster has no records yet.
    pub version: u64,
    /// The log index of the membership at the last change. An older membership must not undo it.
    pub membership_index: u64,
    /// The oldest first.
    pub records: Vec<Host>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Host {
    /// The id of its present or last member.
    pub member: u64,
    /// Empty if its member was added without a name, and has not started.
    pub name: String,
    pub peer_urls: Vec<String>,
    /// Empty if not set.
    pub region: String,
    /// Empty if not set.
    pub zone: String,
    pub is_learner: bool,
    pub state: HostState,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HostState {
    /// Its member is in the membership.
    #[default]
    Active,
    /// A new member is expected on it.
    Vacant,
    /// An operator has removed its member.
    Retired,
    /// It is a learner's host, whose member votes because the cluster was recovered on it.
    StandIn,
}

impl Host {
    /// Whether it has one of these peer URLs.
    pub fn is_at(&self, peer_urls: &[String]) -> bool {
        self.peer_urls.iter().any(|own| peer_urls.iter().any(|url| url.eq_ignore_ascii_case(own)))
    }

    pub fn is_retired(&self) -> bool {
        self.state == HostState::Retired
    }
}

impl Hosts {
    /// The host whose present or last member has this id.
    pub fn of_member(&self, id: u64) -> Option<&Host> {
        self.records.iter().find(|host| host.member == id)
    }

    /// The host whose member votes only because the cluster was recovered on it.
    pub fn stand_in(&self) -> Option<&Host> {
        self.records.iter().find(|host| host.state == HostState::StandIn)
    }

    /// The hosts that should have a voter, also those without a member.
    pub fn voters(&self) -> impl Iterator<Item = &Host> {
        self.records.iter().filter(|host| !host.is_learner && !host.is_retired())
    }

    /// Changes the state of the host of a member, if there is one.
    pub fn set_state(&mut self, member: u64, state: HostState) {
        for host in self.records.iter_mut().filter(|host| host.member == member) {
            // A stand-in that becomes an ordinary member keeps its vote.
            host.is_learner &= (host.state, state) != (HostState::StandIn, HostState::Active);
            host.state = state;
        }
    }

    /// The records for a restored or recovered cluster, which has other members and another log.
    #[must_use]
    pub fn for_new_cluster(mut self) -> Self {
        for host in self.records.iter_mut().filter(|host| !host.is_retired()) {
            host.state = HostState::Vacant;
        }
        Self { membership_index: 0, ..self }
    }

    pub fn encode(&self) -> Bytes {
        let mut row = Writer::of(FORMAT);
        row.number(self.version);
        row.number(self.membership_index);
        row.list(&self.records, |row, host| {
            row.number(host.member);
            row.text(&host.name);
            row.list(&host.peer_urls, |row, url| row.text(url));
            row.text(&host.region);
            row.text(&host.zone);
            row.flag(host.is_learner);
            row.byte(match host.state {
                HostState::Active => 0,
                HostState::Vacant => 1,
                HostState::Retired => 2,
                HostState::StandIn => 3,
            });
        });
        row.finish()
    }

    /// `None` if the bytes are damaged, or have a newer format.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut row = Reader::of(bytes).filter(|row| row.version() == FORMAT)?;
        let (version, membership_index) = (row.number()?, row.number()?);
        let records = row.list(|row| {
            Some(Host {
                member: row.number()?,
                name: row.text()?.into(),
                peer_urls: row.list(|row| row.text().map(String::from))?,
                region: row.text()?.into(),
                zone: row.text()?.into(),
                is_learner: row.flag()?,
                state: match row.byte()? {
                    0 => HostState::Active,
                    1 => HostState::Vacant,
                    2 => HostState::Retired,
                    3 => HostState::StandIn,
                    _ => return None,
                },
            })
        })?;
        row.is_at_end().then_some(Self { version, membership_index, records })
    }
}
