//! What the controls know about a tenant and its cluster: plain data at one revision.
//!
//! A fact that the cluster does not have is `None`, and the control that needs it asks a person. Names, numbers and days are facts; values
//! are not.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::revision::Revision;
use meridian_core::verb::Verbs;

use crate::day::Day;
use crate::record::Records;
use crate::tag::Tag;

/// All facts about a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The day for which ages are calculated.
    pub today: Day,
    pub revision: Revision,
    /// The tags of the tenant.
    pub tags: BTreeSet<Tag>,
    /// The environments, ordered by name.
    pub environments: Vec<Environment>,
    /// What is in layers that are not those of an environment, and in raw keys.
    pub shared: Content,
    pub history: History,
    pub access: Access,
    pub secrets: Vec<Secret>,
    /// The keys of the tenant; none if it has no secrets.
    pub keys: Option<Vec<DataKey>>,
    /// Whether administrators of the cluster cannot delete the tenant.
    pub is_protected: bool,
    pub records: Records,
    /// Facts that the rows of the tenant do not have.
    pub outside: Outside,
}

/// An environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    pub name: Box<str>,
    /// Its tags, with the revision at which they were set.
    pub tags: BTreeMap<Tag, Revision>,
    /// The number of approvals that a change needs, also because of its parents.
    pub approvals: u32,
    /// The environments from which it inherits.
    pub parents: Vec<Box<str>>,
    /// What is in its own layers.
    pub content: Content,
    /// Layers whose last change is not in the history.
    pub unrecorded: Vec<Box<str>>,
    /// Applications with content here.
    pub applications: BTreeSet<Box<str>>,
    /// The applications with a complete record of processing, and what the others lack.
    pub processing: BTreeMap<Box<str>, Vec<Box<str>>>,
}

/// What a scan of layers or keys has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The number of scanned rows.
    pub scanned: u64,
    /// Whether there were more rows than a scan reads.
    pub is_partial: bool,
    pub findings: Vec<Finding>,
}

/// A value that looks like something that must not be there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    pub kind: FindingKind,
    /// The layer and the path, or the revision of a key. Never a value.
    pub place: Box<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    Credential,
    /// The number of a payment card.
    CardNumber,
    /// A card number that payment services publish for tests.
    TestCard,
    /// A card verification code, PIN or magnetic track.
    SensitiveAuthentication,
    Personal,
}

/// The history of configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Oldest first.
    pub changes: Vec<Change>,
    /// How long records are kept; none: for ever.
    pub kept_days: Option<u32>,
    /// Whether records are removed by their number.
    pub is_limited: bool,
    /// What old versions contain that must not be stored.
    pub findings: Vec<Finding>,
}

/// An applied change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    pub id: Box<str>,
    pub revision: Revision,
    pub day: Day,
    pub author: Box<str>,
    /// The people other than the author who have approved it.
    pub approvals: u32,
    pub has_reason: bool,
    /// Whether approvals or freeze windows were bypassed.
    pub is_emergency: bool,
    /// Who has marked its exception as reviewed. The guard accepts only another person.
    pub reviewer: Option<Box<str>>,
    /// The environments whose rows it has changed. Empty: only rows for all environments.
    pub environments: BTreeSet<Box<str>>,
}

/// The access rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether callers must have credentials.
    pub is_enabled: bool,
    pub password_chars_min: u32,
    /// The number of failed logins after which a user is locked; zero: never.
    pub lock_after: u32,
    pub lock_seconds: u64,
    pub principals: Vec<Principal>,
    /// Whether reads are recorded.
    pub records_reads: bool,
    /// The number of trusted identity providers.
    pub issuers: usize,
    /// The allowed regions; empty: all.
    pub regions: Vec<Box<str>>,
    /// The number of permissions that a caller without roles was denied, of those that were tried.
    pub denied: (usize, usize),
    /// Whether a caller of another tenant was denied.
    pub isolates_tenants: bool,
    /// Identifies the present roles, policies and protections.
    pub fingerprint: Box<str>,
}

/// Somebody or something with roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Principal {
    /// With its kind: `user:ann`.
    pub name: Box<str>,
    pub kind: PrincipalKind,
    /// Everything that its roles allow somewhere.
    pub verbs: Verbs,
    /// Whether all of its roles end.
    pub has_end: bool,
    pub is_disabled: bool,
    /// For a token, whom it was issued to.
    pub holder: Box<str>,
    /// For a token, the person who holds it, such as `user:ann`.
    pub person: Option<Box<str>>,
    /// For a token, the people who have seen its secret and have left.
    pub former_issuers: Vec<Box<str>>,
    /// The tagged environments that it may change.
    pub changes: BTreeSet<Box<str>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PrincipalKind {
    #[default]
    User,
    /// A user without a password.
    PasswordlessUser,
    Token,
    Certificate,
    Jwt,
    Group,
}

impl PrincipalKind {
    /// Whether programs use it.
    pub fn is_machine(self) -> bool {
        matches!(self, Self::Token | Self::Certificate)
    }
}

/// A secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Secret {
    pub name: Box<str>,
    /// The environment; empty: all.
    pub environment: Box<str>,
    pub class: SecretClass,
    /// The keys with which its versions are encrypted.
    pub keys: BTreeSet<u32>,
    /// Versions without an encrypted value.
    pub unsealed: usize,
    pub changed: Day,
    /// Whether it is rotated, and the problem of its rotation.
    pub rotation: Option<Box<str>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SecretClass {
    #[default]
    Credential,
    CardNumber,
    Personal,
}

/// A data key of the tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataKey {
    pub number: u32,
    pub purpose: &'static str,
    pub state: DataKeyState,
    pub created: Day,
    /// When the state changed.
    pub changed: Day,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataKeyState {
    Pending,
    Active,
    DecryptOnly,
    Retired,
}

/// Facts from the members, and from features with rows of their own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outside {
    pub members: Vec<Member>,
    /// The ways to open the root key of the cluster.
    pub slots: Vec<Slot>,
    /// Who has permissions on the keys of the cluster.
    pub cluster_custodians: BTreeSet<Box<str>>,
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
    /// After how many minutes without use the sign-in of a browser ends; none: there is no console.
    pub idle_minutes: Option<u64>,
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
    /// Whether requests without credentials get the permissions of a user.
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
    /// The region in its location; empty if unknown.
    pub region: Box<str>,
    pub is_paused: bool,
    /// The newest full backup.
    pub full: Option<Day>,
    /// The last time that one was restored and compared.
    pub verified: Option<Day>,
}

/// What the audit trail says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trail {
    pub size: u64,
    /// The number of records that a signed tree head covers.
    pub signed: u64,
    /// Whether the tree contains the records of the last signed tree head.
    pub is_consistent: bool,
    /// The first record that was read, and its day.
    pub first: u64,
    pub since: Day,
    /// Records without a caller, an action or an origin.
    pub incomplete: Vec<u64>,
    /// Records of somebody who has changed their own roles.
    pub own_grants: Vec<u64>,
    /// Who has done something, with the last day and the number of addresses.
    pub activity: BTreeMap<Box<str>, Activity>,
    /// The number of administrative actions by the way in which their callers had signed in.
    pub administration: BTreeMap<&'static str, u64>,
    /// The number of records of each kind.
    pub kinds: BTreeMap<&'static str, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    pub last: Day,
    pub addresses: usize,
}

/// A receiver of audit records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sink {
    pub name: Box<str>,
    /// Whether it is outside the cluster. Files are not.
    pub is_remote: bool,
    /// Whether records have been waiting for more than five minutes.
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

impl Trail {
    /// The records that were read.
    pub fn describe(&self) -> String {
        match self.size {
            0 => "no audit record yet".into(),
            size => format!("audit records {} to {}", self.first, size - 1),
        }
    }
}

impl Facts {
    /// The environments with a tag.
    pub fn tagged(&self, tag: Tag) -> impl Iterator<Item = &Environment> {
        self.environments.iter().filter(move |environment| environment.tags.contains_key(&tag))
    }

    /// Everything that was found in the layers which an environment uses.
    pub fn findings<'f>(
        &'f self,
        environment: &'f Environment,
        kind: FindingKind,
    ) -> impl Iterator<Item = Box<str>> + 'f {
        let is_parent = |other: &&Environment| environment.parents.contains(&other.name);
        let parents = self.environments.iter().filter(is_parent).map(|parent| &parent.content);
        let all = [&environment.content, &self.shared].into_iter().chain(parents);
        let found = all.flat_map(|content| &content.findings);
        found.filter(move |finding| finding.kind == kind).map(|finding| finding.place.clone())
    }

    /// The findings of one kind in the whole tenant, with earlier versions.
    pub fn all_findings(&self, kind: FindingKind) -> impl Iterator<Item = Box<str>> {
        let environments = self.environments.iter().map(|environment| &environment.content);
        let contents = environments.chain([&self.shared]).flat_map(|content| &content.findings);
        let all = contents.chain(&self.history.findings);
        all.filter(move |finding| finding.kind == kind).map(|finding| finding.place.clone())
    }

    /// The secrets that an environment uses.
    pub fn secrets_of<'f>(&'f self, environment: &'f str) -> impl Iterator<Item = &'f Secret> {
        let is_used = move |secret: &&Secret| {
            secret.environment.is_empty() || &*secret.environment == environment
        };
        self.secrets.iter().filter(is_used)
    }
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
