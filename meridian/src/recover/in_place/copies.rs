//! Compares the data of the member with the archive of its cluster and with snapshot files.

use std::path::PathBuf;
use std::time::Duration;

use meridian_archive::encryption::identities;
use meridian_cli::archive::ArchiveAccess;
use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::recover::{InPlace, time};
use meridian_runtime::clock::unix_ms;

use super::member::{Member, recovered_elsewhere};
use crate::archive::{Source, Target};
use crate::recover::backup_rows::{self, BackupRows};
use crate::recover::copy::{self, ClusterCopy};
use crate::recover::{archived, general, plan};

/// An archive with a write of this age, in milliseconds, may belong to a cluster that still works.
const RECENT_MS: u64 = 30_000;
/// A cluster that accepts writes archives them within this time.
const ARCHIVING_TIME: Duration = Duration::from_secs(2);

/// All copies of the lost cluster.
pub(super) struct Comparison {
    /// The most recent one.
    pub best: ClusterCopy,
    pub others: Vec<ClusterCopy>,
    /// The archive, if it could be read although it is to be ignored.
    pub ignored: Option<ClusterCopy>,
    /// What the operator should know about copies that are missing.
    pub notes: Vec<String>,
}

impl Comparison {
    /// `own` is the data of the member.
    pub fn make(
        args: &InPlace,
        member: &Member,
        own: Option<ClusterCopy>,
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
        let archive = open_archive(args, member, &mut copies, file, &mut notes);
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
            Err(failure) if copies.is_empty() => return Err(failure),
            Err(failure) => {
                return Err(failure.with_general_code().within("the archive may have later writes").add_hint(
                    "name another location with --from, or continue without the archive with --ignore-archive",
                ));
            }
        };
        let Some(best) = plan::most_recent(&copies.iter().collect::<Vec<_>>())? else {
            let text = format!("{} has no data, and no backups are named", member.path.display());
            return Err(Failure::usage(text).hint(
                "if its disk is not mounted, mount it\nif another member still has data, run the command there\notherwise add \
                 --recovery-file FILE, or --from LOCATION --identity KEY-FILE",
            ));
        };
        let best = copies.swap_remove(best);
        archived::check_key(&best).map_err(|failure| {
            let hint = "name the private key of the backups with --identity or --recovery-file";
            let failure = failure.within("the archive is the most recent copy").add_hint(hint);
            if copies.is_empty() {
                return failure;
            }
            failure.add_hint("to continue without its later writes, add --ignore-archive")
        })?;
        Ok(Self { best, others: copies, ignored, notes })
    }

    /// The copies that count, the most recent one first.
    pub fn all(&self) -> Vec<&ClusterCopy> {
        std::iter::once(&self.best).chain(&self.others).collect()
    }

    /// The ignored archive, if it has entries that the new cluster will lack.
    fn dropped(&self) -> Option<&ClusterCopy> {
        self.ignored.as_ref().filter(|archive| self.best.lacks(archive.last))
    }

    /// Whether acknowledged writes can be missing in the most recent copy.
    pub fn may_lose_writes(&self) -> bool {
        self.dropped().is_some() || plan::may_lose_writes(&self.all(), &self.best)
    }

    /// Says what is lost.
    pub fn loss(&self) -> String {
        if let Some(archive) = self.dropped() {
            return format!(
                "Writes are lost: those after entry {} of {}. The ignored archive has them up to entry {} of {}.",
                self.best.last,
                time(self.best.last_write_ms),
                archive.last,
                time(archive.last_write_ms)
            );
        }
        let has_archive = self.ignored.is_some() || self.all().iter().any(|copy| copy.is_archive());
        plan::loss(&self.best, self.may_lose_writes(), has_archive)
    }
}

/// Opens the archive of the cluster of the copies; without copies, the only one that can be meant.
fn open_archive(
    args: &InPlace,
    member: &Member,
    copies: &mut [ClusterCopy],
    file: Option<&RecoveryFile>,
    notes: &mut Vec<String>,
) -> Result<Option<ClusterCopy>, Failure> {
    let mut newest = copies.iter_mut().max_by_key(|copy| copy.last);
    let rows = newest.as_deref_mut().map(backup_rows::read).transpose()?;
    let BackupRows { location, identities: mut keys } = rows.unwrap_or_default();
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
    let access = ArchiveAccess {
        identity: args.identity.clone(),
        credentials: path(&member.settings.backup.credentials_file),
        storage_ca: path(&member.settings.backup.ca_file),
        archive: args.archive.clone(),
        signed_by: args.signed_by.clone(),
    };
    if let (Some(copy), None) = (newest, &args.archive) {
        let archive = archived::open_for(copy, &location, &access, keys)?;
        if archive.is_none() {
            notes.push(format!("{location} has no full backup of this cluster."));
        }
        return Ok(archive);
    }
    // An archive that is not ended can be chosen as by `snapshot restore`.
    let target = args.leave_archive_open.then_some(&Target::Newest);
    archived::copy_of(Source::open_with(&location, &access, target, keys)?).map(Some)
}

/// Fails if the cluster of an archive still writes to it, or was recovered by another command.
fn check_unused(
    args: &InPlace,
    member: &Member,
    mut archive: ClusterCopy,
) -> Result<ClusterCopy, Failure> {
    if args.leave_archive_open {
        return Ok(archive);
    }
    match archived::successor(&archive) {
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
