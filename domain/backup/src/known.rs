//! The archive that a cluster has begun.
//!
//! After a restart of all members, nobody remembers how far the archive was. If the file system of the backups is not mounted, its
//! mount point is an empty folder, in which a new archive would begin. With this row, members notice that theirs is missing.

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::level::OPERATING_RECORDS;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::rows::{self, ARCHIVE_KEY, SETTING_KEY};
use crate::setting::Setting;

/// An archive that exists. Without a location, none is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownArchive {
    /// The location in the setting.
    pub location: Box<str>,
    /// The cluster and its epoch. A restored cluster begins an archive of its own.
    pub cluster: u64,
    pub epoch: u64,
    /// An entry that was archived.
    pub index: u64,
}

encoding! {
    struct KnownArchive { location, cluster, epoch, index }
}

impl StoredRow for KnownArchive {}

impl KnownArchive {
    /// An entry that must be in the archive of a cluster at a location; zero if it may be empty.
    pub fn archived(&self, location: &str, cluster: u64, epoch: u64) -> u64 {
        let is_same = (&*self.location, self.cluster, self.epoch) == (location, cluster, epoch);
        if is_same { self.index } else { 0 }
    }
}

/// Remembers an archive. Only the member that writes it does this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remember(pub KnownArchive);

impl LeaderWrite for Remember {
    fn describe(&self) -> Description {
        Description::new("record the position of the archive of backups")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(OPERATING_RECORDS)?;
        let (setting, _) = rows::read(view, SETTING_KEY, Setting::decode)?;
        if setting.location != self.0.location {
            return Ok(Txn::default());
        }
        let (_, version) = rows::read(view, ARCHIVE_KEY, KnownArchive::decode)?;
        Ok(rows::write(ARCHIVE_KEY, version, self.0.encode()))
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn the_row_has_the_format_of_version_1() {
        let known = KnownArchive { location: "/b".into(), cluster: 0x7f, epoch: 2, index: 300 };
        let sample = b"\x01\x02/b\x7f\x02\xac\x02";
        assert_eq!(known.encode(), &sample[..]);
        assert_eq!(KnownArchive::decode(sample).unwrap(), known);
        assert_eq!(KnownArchive::decode(&sample[..5]), None);
    }

    #[test]
    fn only_the_archive_of_the_same_cluster_at_the_same_location_is_expected() {
        let known = KnownArchive { location: "/b".into(), cluster: 7, epoch: 2, index: 300 };
        assert_eq!(known.archived("/b", 7, 2), 300);
        for (location, cluster, epoch) in [("/c", 7, 2), ("/b", 8, 2), ("/b", 7, 3)] {
            assert_eq!(known.archived(location, cluster, epoch), 0);
        }
        assert_eq!(KnownArchive::default().archived("/b", 7, 2), 0);
    }
}
