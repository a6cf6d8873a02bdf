//! The names of all objects.
//!
//! ```text
//!   CLUSTER/EPOCH/log/FIRST            a file of the log, created once; the next one is named after its last entry
//!                /joined/FIRST-LAST    copies of several files of the log in one
//!                /full/INDEX           the manifest of a full backup, created last
//!                /data/SHA-256         an encrypted part of a full backup
//!                /audit/NAME           a part of an audit trail, for all full backups
//!                /verified/INDEX       the full backup was restored and compared
//!                /removed/INDEX        the manifest of a full backup that is being deleted
//!   probe                              shows that the storage honours conditions
//! ```
//!
//! Clusters are hexadecimal as in all output. Log indexes are decimal with 20 digits, so that names sort like numbers.

use std::fmt;
use std::str::FromStr;

use crate::hash::ObjectHash;

/// The object with which [`crate::store::Store::probe`] tests conditional writes.
pub const PROBE: &str = "probe";

/// The archive of one cluster. A recovered cluster begins a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lineage {
    /// The id of the cluster.
    pub cluster: u64,
    /// Increases with each recovery.
    pub epoch: u64,
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}/{}", self.cluster, self.epoch)
    }
}

impl FromStr for Lineage {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (cluster, epoch) = text.split_once('/').ok_or(())?;
        let lineage = Self {
            cluster: u64::from_str_radix(cluster, 16).map_err(|_| ())?,
            epoch: epoch.parse().map_err(|_| ())?,
        };
        // Rejects other spellings, such as leading zeros.
        if lineage.to_string() == text { Ok(lineage) } else { Err(()) }
    }
}

/// A folder of a lineage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Folder {
    Log,
    Joined,
    Full,
    Data,
    Audit,
    Verified,
    Removed,
}

impl Folder {
    pub const ALL: [Self; 7] = [
        Self::Log,
        Self::Joined,
        Self::Full,
        Self::Data,
        Self::Audit,
        Self::Verified,
        Self::Removed,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Joined => "joined",
            Self::Full => "full",
            Self::Data => "data",
            Self::Audit => "audit",
            Self::Verified => "verified",
            Self::Removed => "removed",
        }
    }

    /// The name of the folder.
    pub fn of(self, lineage: Lineage) -> String {
        format!("{lineage}/{}", self.name())
    }

    /// The object that is named after a log index.
    pub fn at(self, lineage: Lineage, index: u64) -> String {
        format!("{lineage}/{}/{index:020}", self.name())
    }
}

/// The name of the copy of the log files with entries from `first` to `last`.
pub fn joined(lineage: Lineage, first: u64, last: u64) -> String {
    format!("{}/{first:020}-{last:020}", Folder::Joined.of(lineage))
}

/// The name of a part of a full backup.
pub fn data(lineage: Lineage, hash: &ObjectHash) -> String {
    format!("{}/{hash}", Folder::Data.of(lineage))
}

/// Parses the last part of a name that is a log index.
pub fn parse_index(name: &str) -> Option<u64> {
    (name.len() == 20).then(|| name.parse().ok()).flatten()
}

/// Parses the last part of the name of a joined file.
pub fn parse_range(name: &str) -> Option<(u64, u64)> {
    let (first, last) = name.split_once('-')?;
    let (first, last) = (parse_index(first)?, parse_index(last)?);
    (first <= last).then_some((first, last))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const LINEAGE: Lineage = Lineage { cluster: 0x7f3a, epoch: 2 };

    #[test]
    fn names_sort_like_log_indexes_and_can_be_parsed() {
        let name = |index| Folder::Log.at(LINEAGE, index);
        assert_eq!(name(7), "7f3a/2/log/00000000000000000007");
        assert!(name(9) < name(10) && name(10) < name(u64::MAX));
        assert_eq!(parse_index("00000000000000000007"), Some(7));
        assert_eq!(parse_index("18446744073709551615"), Some(u64::MAX));
        for name in ["7", "", "0000000000000000000x", "99999999999999999999"] {
            assert_eq!(parse_index(name), None, "{name}");
        }
        let joined = joined(LINEAGE, 7, 19);
        assert_eq!(parse_range(joined.rsplit('/').next().unwrap()), Some((7, 19)));
        assert_eq!(parse_range("00000000000000000007-00000000000000000006"), None);
    }

    #[test]
    fn a_lineage_has_one_spelling() {
        assert_eq!("7f3a/2".parse(), Ok(LINEAGE));
        for text in ["07f3a/2", "7F3A/2", "7f3a", "7f3a/02", "7f3a/2/log", "/"] {
            assert_eq!(text.parse::<Lineage>(), Err(()), "{text}");
        }
    }
}
