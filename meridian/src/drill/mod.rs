//! `meridian drill`: a test of a restore from an archive of backups.
//!
//! ```text
//!   archive --replay--> machine --as `snapshot restore`--> snapshot --as at the start of a member--> machine
//!                          |                                                                           |
//!                          '------ every live key and value of every tenant, by their hashes ----------'
//! ```
//!
//! The copy is isolated: there is no network, no background work and no identity of a member. So no audit records are sent
//! again, no changes are applied and no leases end. Its directory is deleted in every case; if the process is killed, the
//! next drill with the same directory deletes it.
//!
//! Deliberately absent: the start of the process and the election, which take about a second, and everything that the
//! organisation needs to find the keys and a host.

mod content;
mod report;

use std::path::PathBuf;
use std::time::Instant;

use content::TenantContent;
use meridian_cli::drill::Drill;
use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::out::Out;
use meridian_cli::snapshot::spinner;
use meridian_domain::epoch::Epoch;
use meridian_member::directory::Directory;
use meridian_server::backup::secrets::StoredSecrets;
use meridian_storage::disk::OsDisk;
use meridian_storage::fault::Fault;
use meridian_storage::history::{self, History};
use meridian_storage::machine::{self, Machine, Raise};
use meridian_storage::snapshot;
use meridian_storage::store::Store;
use report::{Files, Report, Restored, Secrets};

use crate::archive::{ArchiveOptions, Scratch, Target, replay};
use crate::audit_parts::NewParts;
use crate::new_cluster::{NewCluster, bump, seal};
use crate::partial::remove;

pub(super) fn run(args: &Drill, out: &mut Out) -> Result<(), Failure> {
    let files = Files::new(args)?;
    let scratch = args.scratch.clone().unwrap_or_else(|| {
        let mut path = args.report.as_os_str().to_owned();
        path.push(".scratch");
        PathBuf::from(path)
    });
    let scratch = Scratch::create(&scratch)?;
    let mut report = Report::begin(args);
    let spinner = spinner("restoring");
    let outcome = perform(args, &scratch.directory, &mut report);
    spinner.finish_and_clear();
    let removed = scratch.remove();
    report.finish(outcome.and(removed));
    files.write(&report)?;
    out.done(&report.to_json(), report.to_text())?;
    report.verdict()
}

/// Restores, loads and reads the copy. The report gets everything that is known, also if this fails.
fn perform(args: &Drill, directory: &Directory, report: &mut Report) -> Result<(), Failure> {
    let started = Instant::now();
    let general = |error: &dyn std::fmt::Display| Failure::general(error.to_string());
    let replay_dir = directory.path().join("replay");
    let target = args.at.map_or(Target::Newest, Target::Time);
    let options = ArchiveOptions::read(&args.from, &args.access)?;
    let source = options.open(&target)?;
    report.location = Some(source.location.to_string());
    report.archive = Some(source.archive.lineage().to_string());
    let replayed = replay(&source, &replay_dir, &seal())?;
    let wanted_ms = args.at.unwrap_or(report.started_ms);
    let state = replayed.machine.digest();
    report.restored = Some(Restored {
        full: replayed.full,
        last: replayed.last,
        next: replayed.next,
        hashes: replayed.hashes,
        state_hash: state.hash,
    });
    report.rpo_ms = Some(wanted_ms.saturating_sub(replayed.last.time_ms));
    let fault = |fault: Fault| general(&fault);
    report.tenants = content::read(&replayed.machine.store());
    report.secrets = open_secrets(&replayed.machine.store(), args, options.recovery_file.as_ref())?;
    let before = source.archive.lineage().epoch;
    let epoch = source.highest_epoch().saturating_add(1);
    let new = NewCluster {
        id: 1,
        membership: replayed.machine.membership().unwrap_or_default(),
        epoch: Epoch { number: epoch, begins_muted: true },
        raise: Raise { by: bump(before, epoch), is_compacted: false },
    };
    new.write_machine(&replayed.machine, &replayed.history, directory).map_err(fault)?;
    let parts = NewParts::of(directory)?;
    parts.download(&source)?;
    let damage = replayed.damage.clone();
    drop(replayed);
    remove(&replay_dir)?;
    let after = load(directory).map_err(fault)?;
    report.rto_ms = Some(u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX));
    compare(&report.tenants, &after)?;
    if let Some(problem) = parts.problem() {
        return Err(Failure::general(problem));
    }
    match damage {
        None => Ok(()),
        Some(damage) => Err(Failure::general(format!(
            "{damage}; the state was restored from an older full backup"
        ))),
    }
}

/// Opens the keys of all secrets, if the drill has a key for them. Returns what is known about them; none if there are none.
fn open_secrets(
    store: &Store,
    args: &Drill,
    file: Option<&RecoveryFile>,
) -> Result<Option<Secrets>, Failure> {
    let Some(stored) = StoredSecrets::of(store).filter(|stored| stored.tenants() > 0) else {
        return Ok(None);
    };
    if let Some(path) = &args.encryption_key_file {
        stored.open(path).map_err(|error| {
            let text = format!("{} does not open the secrets: {error}", path.display());
            Failure::general(text).hint(format!("they need {}", stored.needed()))
        })?;
    } else if let Some(RecoveryFile { encryption, .. }) = file {
        stored.open_with_either(&encryption.key, &encryption.passphrase).map_err(|error| {
            let text = format!("the recovery file does not open the secrets: {error}");
            Failure::general(text).hint(format!("they need {}", stored.needed()))
        })?;
    }
    let are_opened = args.encryption_key_file.is_some() || file.is_some();
    Ok(Some(Secrets { tenants: stored.tenants(), needed: stored.needed(), are_opened }))
}

/// Loads the new data directory as a member does at its start, and reads everything.
fn load(directory: &Directory) -> Result<Vec<TenantContent>, Fault> {
    let disk = OsDisk::new();
    let found = snapshot::open_latest(&disk, &directory.snapshots())?;
    let (_, mut rows) = found.ok_or_else(|| Fault::Inconsistent {
        what: "the restored snapshot cannot be read".into(),
    })?;
    let settings = history::Settings::default();
    let (history, _) = History::open(&directory.history(), settings, seal())?;
    history.reset(&mut rows)?;
    let machine = Machine::load(&mut rows, history, machine::Settings::default())?;
    Ok(content::read(&machine.store()))
}

fn compare(before: &[TenantContent], after: &[TenantContent]) -> Result<(), Failure> {
    let is_same = before.len() == after.len()
        && before.iter().zip(after).all(|(before, after)| before.has_content_of(after));
    if is_same {
        Ok(())
    } else {
        Err(Failure::general(
            "the restored data directory has other keys than the archive: do not rely on this version for a restore",
        ))
    }
}
