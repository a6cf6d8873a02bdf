//! Verbs: the operations on a resource. Each has a number that never changes, because it is stored.
//!
//! ```text
//!   data     on keys               read, write, delete, watch, ...
//!   flow     of changes            propose, approve, apply, bypass
//!   keys     of the keyring        keys.rotate ...
//!   admin    of a tenant           policy.*, auth.*, tenant.*, audit.*, ...
//!   cluster  of the whole cluster  cluster.*, backup.*
//! ```
//!
//! Roles list every verb explicitly: `write` does not include `read`, and `read` does not reveal sealed values. The one
//! exception is that `read` on raw keys includes `list` on them.

/// Declares the verbs with their stored number and their name.
macro_rules! verbs {
    ($($(#[$doc:meta])* $verb:ident = $number:literal $name:literal;)+) => {
        /// An operation that a grant can allow or deny.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Verb {
            $($(#[$doc])* $verb = $number,)+
        }

        impl Verb {
            /// Every verb, by number.
            pub const ALL: &'static [Self] = &[$(Self::$verb,)+];

            /// The name as it is written in the API and on the command line.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$verb => $name,)+
                }
            }
        }
    };
}

verbs! {
    /// List and count keys.
    List = 0 "list";
    /// Read revisions, leases and labels, but not values.
    ReadMeta = 1 "read_meta";
    /// Read values with sensitive parts masked.
    ReadMasked = 2 "read_masked";
    /// Read values in plain text.
    Read = 3 "read";
    /// Read sealed values in plain text.
    Reveal = 4 "reveal";
    /// Evaluate a feature flag without reading its rules.
    Evaluate = 5 "evaluate";
    /// Write keys; create leases and keep them alive.
    Write = 6 "write";
    /// Delete keys.
    Delete = 7 "delete";
    /// Destroy versions permanently.
    Destroy = 8 "destroy";
    /// Watch for changes.
    Watch = 9 "watch";
    /// Restore an earlier state.
    Rollback = 10 "rollback";
    /// Change the classification of a value.
    Reclassify = 11 "reclassify";
    /// Propose a change for approval.
    Propose = 12 "propose";
    /// Approve a change of another user.
    Approve = 13 "approve";
    /// Apply an approved change.
    Apply = 14 "apply";
    /// Bypass a required approval, with a reason and a later review.
    Bypass = 15 "bypass";
    /// Create a new data key.
    KeysRotate = 16 "keys.rotate";
    /// Wrap keys again.
    KeysRewrap = 17 "keys.rewrap";
    /// Change who can unlock the keyring.
    KeysSlot = 18 "keys.slot";
    /// Destroy keys.
    KeysShred = 19 "keys.shred";
    /// Replace a value with a token.
    Tokenize = 20 "tokenize";
    /// Read the value behind a token.
    Detokenize = 21 "detokenize";
    /// Read roles and grants.
    PolicyRead = 22 "policy.read";
    /// Change roles and grants, limited to the scope on which this verb is granted.
    PolicyWrite = 23 "policy.write";
    /// Read users, tokens and trusted issuers.
    AuthRead = 24 "auth.read";
    /// Change users, tokens and trusted issuers.
    AuthWrite = 25 "auth.write";
    /// Read the tenant's settings and usage.
    TenantRead = 26 "tenant.read";
    /// Compact the tenant's history.
    TenantCompact = 27 "tenant.compact";
    /// Read audit records.
    AuditRead = 28 "audit.read";
    /// Request proofs of the audit trail.
    AuditVerify = 29 "audit.verify";
    /// Read the results of compliance controls.
    ComplianceRead = 30 "compliance.read";
    /// Run, pause and resume rotations.
    RotationRun = 31 "rotation.run";
    /// Read members, health and alarms.
    ClusterRead = 32 "cluster.read";
    /// Add, change and remove members; transfer leadership.
    ClusterMember = 33 "cluster.member";
    /// Raise and clear alarms.
    ClusterAlarm = 34 "cluster.alarm";
    /// Defragment, compare hashes, downgrade.
    ClusterMaintain = 35 "cluster.maintain";
    /// Read the name, quota and usage of every tenant.
    ClusterTenants = 36 "cluster.tenants";
    /// Create a tenant.
    TenantCreate = 37 "tenant.create";
    /// Change a tenant's quota and retention, or delete the tenant.
    TenantChange = 38 "tenant.change";
    /// Create a backup.
    BackupCreate = 39 "backup.create";
    /// Restore a backup.
    BackupRestore = 40 "backup.restore";
    /// Enable, disable and prune the audit trail; account for lost records.
    AuditManage = 41 "audit.manage";
}

impl Verb {
    /// Returns the verb with this name; case-sensitive.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|verb| verb.name() == name)
    }
}

impl std::fmt::Display for Verb {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of verbs.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Verbs(u64);

impl Verbs {
    pub const NONE: Self = Self(0);

    /// The verbs of etcd's permission READ.
    pub const ETCD_READ: Self =
        Self::of(&[Verb::List, Verb::ReadMeta, Verb::ReadMasked, Verb::Read, Verb::Watch]);

    /// The verbs of etcd's permission WRITE.
    pub const ETCD_WRITE: Self = Self::of(&[Verb::Write, Verb::Delete]);

    pub const fn of(verbs: &[Verb]) -> Self {
        let mut set = 0;
        let mut rest = verbs;
        while let [first, others @ ..] = rest {
            set |= 1 << (*first as u64);
            rest = others;
        }
        Self(set)
    }

    /// The union of both sets.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The verbs of this set that are not in `other`.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub const fn has(self, verb: Verb) -> bool {
        self.0 & (1 << (verb as u64)) != 0
    }

    /// Whether the sets have a verb in common.
    pub const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The verbs of the set, by number.
    pub fn iter(self) -> impl Iterator<Item = Verb> {
        Verb::ALL.iter().copied().filter(move |verb| self.has(*verb))
    }

    /// One bit per verb, at the verb's number.
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// Returns `None` if a bit belongs to no verb of this version.
    pub fn from_bits(bits: u64) -> Option<Self> {
        (bits & !Self::of(Verb::ALL).0 == 0).then_some(Self(bits))
    }
}

/// Former names, for programs that use them through the client crate.
impl Verbs {
    #[deprecated(note = "renamed to `union`")]
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        self.union(other)
    }

    #[deprecated(note = "renamed to `intersects`")]
    pub const fn meets(self, other: Self) -> bool {
        self.intersects(other)
    }
}

impl std::fmt::Display for Verbs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (place, verb) in self.iter().enumerate() {
            let comma = if place == 0 { "" } else { "," };
            write!(f, "{comma}{verb}")?;
        }
        Ok(())
    }
}

impl std::fmt::Debug for Verbs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{{{self}}}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_unique() {
        for (place, verb) in Verb::ALL.iter().enumerate() {
            assert_eq!(*verb as usize, place, "{verb}");
            assert_eq!(Verb::named(verb.name()), Some(*verb));
        }
        assert!(Verb::ALL.len() <= 64);
        assert_eq!(Verb::named("READ"), None);
    }

    #[test]
    fn unknown_verbs_of_later_versions_are_rejected() {
        let all = Verbs::of(Verb::ALL);
        assert_eq!(Verbs::from_bits(all.bits()), Some(all));
        assert_eq!(Verbs::from_bits(1 << 63), None);
    }
}
