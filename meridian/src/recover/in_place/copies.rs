//! Compares the data of the member with the archive of its cluster and with snapshot files.

use std::cmp::Reverse;
use std::path::PathBuf;
use std::time::Duration;

use meridian_archive::encryption::identities;
use meridian_archive::{Lineage, Origin};
use meridian_cli::archive::ArchiveAccess;
use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::out::member_id;
use meridian_cli::recover::{InPlace, time};
use meridian_runtime::clock::unix_ms;

use super::member::{Member, recovered_elsewhere};
use crate::archive::{Source, Target, list};
use crate::recover::backup_rows::{self, BackupRows};
use crate::recover::copy::{self, ClusterCopy};
use crate::recover::{archived, general, plan};

/// An archive with a write of this age, in milliseconds, may belong to a cluster that still works.
const RECENT_MS: u64 = 30_000;
/// A cluster that accepts writes archives them within this time.
const ARCHIVING_TIME: Duration = Duration::from_secs(2);

/// All copies of the lost cluster.
pub(super) struct Comparison {
    /// The one with which the new cluster begins: the most recent one, or the earlier state that
    /// the operator has chosen.
    pub best: ClusterCopy,
    pub others: Vec<ClusterCopy>,
    /// Whether the operator has chosen `best`. The others may then be later, and of other epochs.
    pub is_earlier: bool,
    /// The archive, if it could be read although it is to be ignored.
    pub ignored: Option<ClusterCopy>,
    /// The epoch of the member's data, if it could be read although it is to be ignored.
    pub ignored_epoch: Option<u64>,
    /// Whether the member's data has a history that the new cluster does not continue, such as the
    /// writes to a muted cluster that is given up. Those to a rehearsal do not count.
    pub abandons_own_data: bool,
    /// What the operator should know about copies that are missing.
    pub notes: Vec<String>,
}

impl Comparison {
    /// `own` is the data of the member.
    pub fn make(
        args: &InPlace,
        member: &Member,
        own: Option<ClusterCopy>,
        mut snapshot: Option<ClusterCopy>,
        file: Option<&RecoveryFile>,
    ) -> Result<Self, Failure> {
        let mut copies: Vec<ClusterCopy> = own.into_iter().collect();
        for path in &args.backup {
            copies.push(copy::open_backup(path)?);
        }
        let mut notes = vec![];
        if args.ignore_data_dir && member.has_data() {
            notes.push("The data of this member is ignored. It may have later writes.".to_owned());
        }

        let target = args.at.map(Target::Time).or(args.index.map(Target::Index));
        let archive = open_archive(args, member, &mut copies, snapshot.as_mut(), file, &mut notes);
        let ignored = match archive {
            Ok(archive) if args.ignore_archive => archive,
            Ok(archive) => {
                copies.extend(
                    archive.map(|archive| check_unused(args, member, archive)).transpose()?,
                );
                None
            }
            Err(failure) if args.ignore_archive => {
                notes.push(format!("The archive is ignored: {}.", failure.message()));
                None
            }
            Err(failure) if target.is_some() || copies.is_empty() && snapshot.is_none() => {
                return Err(failure);
            }
            Err(failure) => {
                return Err(failure.with_general_code().within("the archive may have later writes").add_hint(
                    "name another location with --from, or continue without the archive with --ignore-archive",
                ));
            }
        };

        let best = match (snapshot, target) {
            (Some(snapshot), _) => snapshot,
            (None, Some(target)) => earlier_point(&copies, &target)?,
            (None, None) => take_most_recent(&mut copies, member)?,
        };
        let (is_earlier, ignored_epoch) = (args.is_earlier(), member.ignored_epoch);
        let is_rehearsal = Origin::read(&member.path).is_some_and(|origin| origin.is_copy);
        let is_other_history =
            |copy: &ClusterCopy| copy.member.is_some() && copy.epoch > best.epoch;
        let abandons_own_data =
            !is_rehearsal && (ignored_epoch.is_some() || copies.iter().any(is_other_history));
        Ok(Self {
            best,
            others: copies,
            is_earlier,
            ignored,
            ignored_epoch,
            abandons_own_data,
            notes,
        })
    }

    /// The copies that count, the best one first.
    pub fn all(&self) -> Vec<&ClusterCopy> {
        std::iter::once(&self.best).chain(&self.others).collect()
    }

    /// The cluster that the new one replaces, if a copy names one.
    pub fn lost_cluster(&self) -> Option<u64> {
        let named = self.all().into_iter().filter(|copy| copy.etcd.is_none());
        named.max_by_key(|copy| copy.epoch).map(|copy| copy.cluster)
    }

    /// The copies that are known to have writes which the new cluster will lack: the latest one of
    /// each epoch.
    fn dropped(&self) -> Vec<&ClusterCopy> {
        let passed_over = self.others.iter().filter(|_| self.is_earlier).chain(&self.ignored);
        let mut later: Vec<&ClusterCopy> = passed_over
            .filter(|copy| copy.lineage() != self.best.lineage() || self.best.lacks(copy.last))
            .collect();
        later.sort_by_key(|copy| (copy.epoch, Reverse(copy.last)));
        later.dedup_by_key(|copy| copy.lineage());
        later
    }

    /// Whether acknowledged writes can be missing in the best copy.
    pub fn may_lose_writes(&self) -> bool {
        self.abandons_own_data
            || !self.dropped().is_empty()
            || plan::may_lose_writes(&self.all(), &self.best)
    }

    /// Says what is lost.
    pub fn loss(&self) -> String {
        let lost = match &self.best.etcd {
            Some(etcd) => format!(
                "those after revision {}, and everything that etcd's clients do not see",
                etcd.revision
            ),
            None => {
                format!("those after entry {} of {}", self.best.last, time(self.best.last_write_ms))
            }
        };
        let dropped = self.dropped();
        if dropped.is_empty() {
            if self.best.etcd.is_some() {
                return format!("Writes may be lost: {lost}.");
            }
            if self.abandons_own_data {
                return format!(
                    "Writes may be lost: {lost}. The ignored data of this member may have them."
                );
            }
            let all = self.all();
            let has_archive = self.ignored.is_some() || all.iter().any(|copy| copy.is_archive());
            return plan::loss(&self.best, self.may_lose_writes(), has_archive);
        }

        let holders = dropped.iter().map(|copy| {
            let holder = match (copy.is_archive(), self.ignored.is_some()) {
                (true, true) => "The ignored archive",
                (true, false) => "The archive",
                (false, _) => "This member",
            };
            format!("{holder} has them up to entry {} of {}.", copy.last, time(copy.last_write_ms))
        });
        format!("Writes are lost: {lost}. {}", holders.collect::<Vec<_>>().join(" "))
    }
}

const KEY_HINT: &str = "name the private key of the backups with --identity or --recovery-file";

/// Removes the most recent one from the copies.
fn take_most_recent(
    copies: &mut Vec<ClusterCopy>,
    member: &Member,
) -> Result<ClusterCopy, Failure> {
    let Some(best) = plan::most_recent(&copies.iter().collect::<Vec<_>>())? else {
        let text = format!("{} has no data, and no backups are named", member.path.display());
        return Err(Failure::usage(text).hint(
            "if its disk is not mounted, mount it\nif another member still has data, run the command there\notherwise add \
             --recovery-file FILE, or --from LOCATION --identity KEY-FILE",
        ));
    };

    let best = copies.swap_remove(best);
    archived::check_key(&best).map_err(|failure| {
        let failure = failure.within("the archive is the most recent copy").add_hint(KEY_HINT);
        if copies.is_empty() {
            return failure;
        }
        failure.add_hint("to continue without its later writes, add --ignore-archive")
    })?;
    Ok(best)
}

/// Opens a point of the archive among the copies, or of one before it.
fn earlier_point(copies: &[ClusterCopy], target: &Target) -> Result<ClusterCopy, Failure> {
    let Some(archive) = copies.iter().find(|copy| copy.is_archive()) else {
        let failure = Failure::usage("--at and --index need an archive, and none was found");
        return Err(
            failure.hint("add --recovery-file FILE, or --from LOCATION --identity KEY-FILE")
        );
    };
    archived::check_key(archive).map_err(|failure| failure.add_hint(KEY_HINT))?;
    archived::at(archive, target)
}

/// Opens the archive of the cluster of the copies; without copies, the only one that can be meant.
fn open_archive(
    args: &InPlace,
    member: &Member,
    copies: &mut [ClusterCopy],
    snapshot: Option<&mut ClusterCopy>,
    file: Option<&RecoveryFile>,
    notes: &mut Vec<String>,
) -> Result<Option<ClusterCopy>, Failure> {
    let mut newest = copies.iter_mut().max_by_key(|copy| copy.last);
    let rows = match newest.as_deref_mut() {
        Some(copy) => Some(backup_rows::read(copy)?),
        None => snapshot.map(backup_rows::read).transpose()?,
    };
    let BackupRows { location, identities: mut keys, activated } = rows.unwrap_or_default();
    // The location may have changed since the recovery file was written.
    let first = file.map(|file| file.backups.location.clone()).filter(|first| !first.is_empty());
    let Some(location) = args.from.clone().or(location).or(first) else {
        notes.push("The data names no backups. If there are some, add --from LOCATION.".to_owned());
        return Ok(None);
    };
    if let Some(file) = file {
        keys.extend(identities(&file.backups.identity).map_err(|error| general(&error))?);
    }

    member.settings.outbound.install().map_err(Failure::usage)?;
    let path = |text: &String| (!text.is_empty()).then(|| PathBuf::from(text));
    let mut access = ArchiveAccess {
        identity: args.identity.clone(),
        credentials: path(&member.settings.backup.credentials_file),
        storage_ca: path(&member.settings.backup.ca_file),
        archive: args.archive.clone(),
        signed_by: args.signed_by.clone(),
    };

    match newest.filter(|_| args.archive.is_none()) {
        // A recovered member that has written no backups yet can go back to another point.
        Some(copy) if args.is_earlier() => {
            let found = list(&location, &access)?;
            let origin = Origin::read(&member.path);
            let has = |lineage: &Lineage| found.contains(lineage);
            let own = Some(copy.lineage()).filter(has);
            access.archive = own.map(|lineage| lineage.to_string());
            if own.is_none() && !origin.is_some_and(|origin| has(&origin.lineage())) {
                notes.push(format!("{location} has no full backup of this cluster."));
                return Ok(None);
            }

            // The original of a copy may be running, and this member does not know its hosts.
            let would_end = own.is_none() && !args.leave_archive_open && !args.ignore_archive;
            if would_end && origin.is_some_and(|origin| origin.is_copy) {
                let text = "this member is a copy, and would end the archive of its original";
                return Err(Failure::usage(text).hint(
                    "for a rehearsal, add --muted --leave-archive-open\nif the original is lost, name its archive with --archive",
                ));
            }
        }
        Some(copy) => {
            let archive = archived::open_for(copy, &location, &access, keys)?;
            if archive.is_none() {
                if copy.is_muted(activated.as_deref()).map_err(|fault| general(&fault))? {
                    check_no_copy(member, copy, &location, &access)?;
                }
                notes.push(format!("{location} has no full backup of this cluster."));
            }
            return Ok(archive);
        }
        None => {}
    }
    archived::copy_of(Source::open_lost(&location, &access, keys)?).map(Some)
}

/// Fails if the data of a muted cluster is a copy of a cluster that has an archive. Spare
/// hosts keep the data of a rehearsal, which must not take the place of its original.
fn check_no_copy(
    member: &Member,
    data: &ClusterCopy,
    location: &str,
    access: &ArchiveAccess,
) -> Result<(), Failure> {
    // Only the first member of a restored cluster knows its origin.
    let may_be_copy = Origin::read(&member.path).is_none_or(|origin| origin.is_copy);
    if !may_be_copy || list(location, access)?.is_empty() {
        return Ok(());
    }

    let archive = archived::copy_of(Source::open_lost(location, access, vec![])?)?;
    if archived::successor(&archive).is_some() {
        return Ok(());
    }
    let text = format!(
        "{} has only a copy, as from a rehearsal, and {location} has cluster {} until {}",
        data.path.display(),
        member_id(archive.cluster),
        time(archive.last_write_ms)
    );
    Err(Failure::general(text).hint(
        "to recover that cluster, add --ignore-data-dir; outside of recover.sh, also --recovery-file FILE",
    ))
}

/// Fails if the cluster of an archive still writes to it, or was recovered on another member.
fn check_unused(
    args: &InPlace,
    member: &Member,
    mut archive: ClusterCopy,
) -> Result<ClusterCopy, Failure> {
    if args.leave_archive_open {
        return Ok(archive);
    }
    match archived::successor(&archive) {
        Some(_) if args.is_earlier() && member.was_recovered_from(&archive) => Ok(archive),
        Some(successor) if Some(successor.cluster) != member.unfinished_cluster() => {
            let failure = recovered_elsewhere(&successor.to_string());
            Err(failure.add_hint(
                "if the new cluster has no backups and is not in use, add --leave-archive-open",
            ))
        }
        None if unix_ms().saturating_sub(archive.last_write_ms) < RECENT_MS => {
            let before = archive.last;
            std::thread::sleep(ARCHIVING_TIME);
            archived::reload(&mut archive)?;
            if archive.last == before { Ok(archive) } else { Err(still_writes()) }
        }
        _ => Ok(archive),
    }
}

/// The error if the archive has grown during the command.
pub(super) fn still_writes() -> Failure {
    Failure::general("the archive grows, so members of the cluster still work").hint(
        "if they have a majority, nothing is lost: repair the connection to them\notherwise stop them, and repeat the command",
    )
}
