//! Facts that the rows of a tenant do not have.

use std::collections::BTreeSet;

use meridian_core::codec::StoredRow;
use meridian_core::encoding;

use super::trail::Trail;
use crate::day::Day;

/// Facts from the members, and from features with rows of their own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outside {
    pub members: Vec<Member>,
    /// The ways to open the root key of the cluster.
    pub slots: Vec<Slot>,
    /// Who has permissions on the keys of the cluster, if this is not the tenant `default`.
    pub cluster_custodians: BTreeSet<Box<str>>,
    /// Whether the token of the cluster's first administrator is still valid.
    pub has_first_token: bool,
    pub backup: Option<Backup>,
    /// The audit trail of the tenant; none if it has none.
    pub trail: Option<Trail>,
    pub sinks: Vec<Sink>,
    /// How long records keep their bodies; none: for ever.
    pub audit_kept_days: Option<u32>,
    /// Lost journals of members.
    pub lost_journals: usize,
    pub alerts: Vec<FiringAlert>,
    /// Whether somebody is notified about alerts.
    pub has_receivers: bool,
    /// The numbers of incidents that began in the last year.
    pub incidents: Vec<u32>,
    pub erasures: Vec<Erasure>,
    /// The number of data subjects; none if their names cannot be decrypted.
    pub subjects: Option<usize>,
    /// The services to which members send data of the tenant without TLS.
    pub plain_connections: Vec<Box<str>>,
}

/// A member. It answered the question about its state unless [`Member::state`] is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    pub name: Box<str>,
    pub region: Box<str>,
    pub state: Option<MemberState>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberState {
    /// Whether all of its files are encrypted.
    pub is_encrypted: bool,
    /// When the key for its new files was created.
    pub storage_key: Day,
    /// Why it cannot open the keys of the cluster; empty if it can.
    pub locked: Box<str>,
    /// Listeners without TLS.
    pub plain_listeners: Vec<Box<str>>,
    pub tls_min: Box<str>,
    /// Whether other members need a certificate.
    pub checks_members: bool,
    /// The first day on which one of its certificates is no longer valid.
    pub certificate_ends: Option<Day>,
    pub clock_differs: bool,
    /// Whether requests without credentials get the permissions of a user or a token.
    pub acts_as_user: bool,
    pub is_production: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    pub number: u32,
    /// file, passphrase, shamir or k8s-kms-v2.
    pub method: Box<str>,
    /// How many shares are needed.
    pub needed: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    /// The region in its location; empty if unknown, or if the location names a server of its own.
    pub region: Box<str>,
    pub is_paused: bool,
    /// The newest full backup.
    pub full: Option<Day>,
    /// The last time that one was restored and compared.
    pub verified: Option<Day>,
}

/// A receiver of audit records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sink {
    pub name: Box<str>,
    /// Whether it is outside the cluster. Files and the hosts of members are not.
    pub is_remote: bool,
    /// Whether it confirms what it receives. UDP does not.
    pub is_confirmed: bool,
    /// Whether records have been waiting for more than five minutes, or it has never accepted one.
    pub is_late: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FiringAlert {
    pub id: Box<str>,
    pub name: Box<str>,
    /// Empty: none.
    pub environment: Box<str>,
    pub since: Day,
    pub is_acknowledged: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erasure {
    pub number: u64,
    pub begun: Day,
    pub is_finished: bool,
}

encoding! {
    struct MemberState {
        is_encrypted,
        storage_key,
        locked,
        plain_listeners,
        tls_min,
        checks_members,
        certificate_ends,
        clock_differs,
        acts_as_user,
        is_production,
    }
}

/// Members send it to each other.
impl StoredRow for MemberState {}
