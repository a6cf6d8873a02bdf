//! Creates the new member beside the old one, and exchanges them.
//!
//! If the member encrypts its files, the new one gets its keys first, so nothing is written in plain text.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::recover::InPlace;
use meridian_cli::snapshot::spinner;
use meridian_domain::command::{AdminCommand, Command, Guards, Proposal};
use meridian_domain::epoch::Epoch;
use meridian_domain::name::TenantId;
use meridian_domain::stamp::Stamp;
use meridian_member::directory::exchange::{Exchange, note_missing_writes};
use meridian_member::directory::owner::hand_over;
use meridian_member::directory::{Directory, Identity, Ids};
use meridian_member::keyring::key_file::KeyFile;
use meridian_member::keyring::{KeyringHandle, open};
use meridian_member::settings::Settings;
use meridian_member::shared_settings::FormerSettings;
use meridian_private_file as private_file;
use meridian_raft::encoding::initial_membership;
use meridian_raft::{MemberAddress, offline};
use meridian_runtime::clock::unix_ms;
use meridian_server::backup::secrets::StoredSecrets;
use meridian_server::run::{administrator, identity};
use meridian_storage::machine::{Machine, Raise};
use serde_json::Value;

use super::copies::{Comparison, still_writes};
use super::member::Member;
use super::report::{Outcome, is_copy};
use super::{hosts, journals, peers};
use crate::archive::block_on;
use crate::new_cluster::{FIRST_LOG_POSITION, NewCluster, bump};
use crate::partial::{check_stage, remove};
use crate::recover::copy::copy_audit_parts;
use crate::recover::{archived, general};
use crate::snapshot::restore::{begin_log, hold_overdue_work, write_origin};

/// The actor of the recovery in the audit trail.
const ACTOR: &str = "meridian recover";

/// Replaces the member by the first one of a new cluster. Returns the report.
pub(super) fn replace_member(
    args: &InPlace,
    member: &mut Member,
    comparison: Comparison,
    file: Option<&RecoveryFile>,
) -> Result<Value, Failure> {
    let settings = member.settings.clone();
    let before = member.identity.as_ref().and_then(Identity::ids).map(|ids| ids.cluster);
    let directory = member.directory()?;
    check_stage(directory.path())?;
    let encrypts = settings.encrypts_files() || directory.keyring().exists();
    if encrypts {
        provide_key_file(&settings, file)?;
    }
    let copies = comparison.all().into_iter().chain(&comparison.ignored);
    let copies: Vec<&Path> = copies.map(|copy| copy.path.as_path()).collect();
    let named = (&settings, &args.config, &args.recovery_file, &args.identity, copies);
    let exchange = Exchange::plan(directory, &named, &settings.wal_dir);
    let exchange = exchange.map_err(|error| general(&error))?;
    let kept = exchange.kept(directory.path());
    let mut stage = exchange.stage(directory).map_err(|error| general(&error))?;
    // A muted cluster may be a rehearsal, so it must not call those hosts.
    let latest = comparison.others.iter().filter(|_| comparison.is_earlier);
    let former = latest.chain([&comparison.best]).find(|copy| !copy.membership.is_empty());
    let former = former.and_then(|copy| offline::peer_urls(&copy.membership).ok());
    let former = former.filter(|_| !args.muted).unwrap_or_default();
    let (ids, address) =
        identity::recover(&settings, &stage, former).map_err(|error| general(&error))?;
    exchange.place_log(directory, &stage).map_err(|error| general(&error))?;
    let task =
        Task { args, settings: &settings, ids, address, encrypts, before, kept: kept.as_deref() };
    let abandons_own_data = comparison.abandons_own_data;
    let spinner = spinner("recovering");
    let created = task.create(&mut stage, comparison);
    spinner.finish_and_clear();
    match created {
        Ok(report) => {
            exchange.perform(directory, Some(stage)).map_err(|error| general(&error))?;
            if let Some(kept) = kept.as_deref().filter(|_| abandons_own_data) {
                let text = "this member had data that the recovery did not use, which may contain acknowledged writes";
                note_missing_writes(kept, text).map_err(|error| {
                    Failure::io("cannot write to the folder of the old files", &error)
                })?;
            }
            Ok(report)
        }
        Err(failure) => {
            exchange.clear_stage(directory).map_err(|error| general(&error))?;
            Err(failure)
        }
    }
}

/// What the new member is made of, besides the copies.
struct Task<'a> {
    args: &'a InPlace,
    settings: &'a Settings,
    ids: Ids,
    address: MemberAddress,
    encrypts: bool,
    /// The cluster of the old member.
    before: Option<u64>,
    /// Where the old files will be.
    kept: Option<&'a Path>,
}

impl Task<'_> {
    /// Writes all files of the new member, and ends the archive. Returns the report.
    fn create(&self, stage: &mut Directory, mut comparison: Comparison) -> Result<Value, Failure> {
        let ids = self.ids;
        if self.encrypts {
            create_keys(self.settings, stage, ids)?;
        }
        let (loss, may_lose) = (comparison.loss(), comparison.may_lose_writes());
        let (epoch, lost_cluster) = (next_epoch(&comparison, ids), comparison.lost_cluster());
        let lost = comparison.all().into_iter().filter(|copy| copy.etcd.is_none());
        let lost: BTreeSet<u64> = lost.map(|copy| copy.cluster).chain(self.before).collect();

        let scratch = stage.path().join("scratch");
        let (mut machine, history) = comparison.best.load(&scratch, &stage.seal())?;
        comparison.best.last = machine.applied();
        peers::check_archived_voters(self.args, self.settings, &comparison.best)?;
        let former = FormerSettings::of(machine.store().cluster().member_records());
        let written = former.write(stage.path());
        written.map_err(|error| Failure::io("cannot write to the data directory", &error))?;
        for command in journals::of_later_members(&comparison, &machine) {
            append(&mut machine, command, "report the audit journal of a later member")?;
        }

        let best = &mut comparison.best;
        // Old members recognise their replacement by a secret, which etcd's format lacks.
        for cluster in lost.into_iter().filter(|_| best.etcd.is_none()) {
            record_replacement(&mut machine, cluster, best.epoch)?;
        }
        if let Some(hosts) = hosts::replace(&machine.store().cluster().hosts(), &self.args.hosts) {
            let command = Command::Admin(AdminCommand::HostsSet(hosts));
            append(&mut machine, command, "retire the hosts of the lost cluster")?;
        }

        let membership =
            initial_membership(FIRST_LOG_POSITION, std::slice::from_ref(&self.address));
        let new = NewCluster {
            id: ids.cluster,
            membership: membership.map_err(|error| general(&error))?,
            epoch: Epoch { number: epoch, begins_muted: self.args.muted },
            raise: Raise { by: bump(best.epoch, epoch), is_compacted: false },
        };
        new.write_machine(&machine, &history, stage).map_err(|fault| general(&fault))?;
        let secrets = self.locked_secrets(&machine);
        let quota_bytes = machine.store().stored_bytes();
        drop((machine, history));
        remove(&scratch)?;

        match &best.etcd {
            Some(etcd) if etcd.auth => administrator::require(stage.path())
                .map_err(|error| Failure::io("cannot write to the data directory", &error))?,
            Some(_) => {}
            None => {
                copy_audit_parts(best, &comparison.others, stage)?;
                if best.member.is_none() {
                    hold_overdue_work(stage)?;
                }
                write_origin(stage, best.origin(is_copy(self.args, best, self.settings)))?;
            }
        }
        begin_log(stage, ids.member).map_err(|fault| general(&fault))?;
        let (args, settings, kept) = (self.args, self.settings, self.kept);
        let outcome = Outcome {
            args,
            settings,
            ids,
            epoch,
            best,
            lost_cluster,
            kept,
            loss,
            may_lose,
            secrets,
            quota_bytes,
            changed_settings: former.describe(settings),
        };
        let report = outcome.write(stage.path())?;
        if !self.args.leave_archive_open {
            end_archive(comparison, ids, epoch)?;
        }
        Ok(report)
    }

    /// The secrets of which one is needed for the secrets of the cluster, unless the member has one.
    fn locked_secrets(&self, machine: &Machine) -> Option<String> {
        let secrets = StoredSecrets::of(&machine.store())?;
        let key_file = key_file(self.settings);
        let opens = key_file.is_none_or(|key_file| secrets.open(&key_file.path).is_ok());
        (!opens).then(|| secrets.needed())
    }
}

/// Higher than all known epochs, so that clients never go back; after an interruption, the one that the archive names.
fn next_epoch(comparison: &Comparison, ids: Ids) -> u64 {
    let mut epoch = comparison.ignored_epoch.map_or(0, |ignored| ignored.saturating_add(1));
    for copy in comparison.all().into_iter().chain(&comparison.ignored) {
        match archived::successor(copy) {
            Some(successor) if successor.cluster == ids.cluster => return successor.epoch,
            _ => epoch = archived::epoch_after(copy, copy.epoch.saturating_add(1).max(epoch)),
        }
    }
    epoch
}

/// Ends the archive. Fails if it has got entries meanwhile that the new member lacks.
fn end_archive(mut comparison: Comparison, ids: Ids, epoch: u64) -> Result<(), Failure> {
    if comparison.is_earlier {
        // After an earlier attempt with another point, the archive is ended already.
        let mut open = comparison.others.iter_mut().filter(|it| archived::successor(it).is_none());
        return open.try_for_each(|copy| archived::end_archive(copy, ids, epoch).map(drop));
    }

    let restored = comparison.best.last;
    archived::end_archive(&mut comparison.best, ids, epoch)?;
    let mut is_complete = comparison.best.last == restored;
    for copy in comparison.others.iter_mut().filter(|copy| copy.is_archive()) {
        archived::end_archive(copy, ids, epoch)?;
        is_complete &= !comparison.best.lacks(copy.last);
    }
    if is_complete { Ok(()) } else { Err(still_writes()) }
}

/// Writes the row of `meridian recover activate --replaces`. Its activation is that of the lost epoch, so it has no effect on a new
/// cluster that begins muted.
fn record_replacement(machine: &mut Machine, lost: u64, lost_epoch: u64) -> Result<(), Failure> {
    let epoch = Epoch { number: lost_epoch, ..Epoch::default() };
    let operation = format!("replace the lost cluster {lost:x}");
    append(machine, Command::Txn(epoch.replacement(lost)), &operation)
}

fn append(machine: &mut Machine, command: Command, operation: &str) -> Result<(), Failure> {
    let proposal = Proposal {
        tenant: TenantId::DEFAULT,
        request_id: None,
        actor: ACTOR.into(),
        stamp: Stamp { unix_ms: unix_ms() },
        guards: Guards::default(),
        command,
    };
    offline::append(machine, &proposal, operation).map_err(|fault| general(&fault))
}

/// The key file of the member; `None` if it uses only a key service.
fn key_file(settings: &Settings) -> Option<KeyFile> {
    let encryption = &settings.encryption;
    let has_file = encryption.kms_socket.is_empty() || !encryption.key_file.is_empty();
    has_file.then(|| KeyFile::of(&encryption.key_file, &settings.data_dir()))
}

/// Restores a missing key file from the recovery file. None is generated: if the right one were copied over it later, the member
/// could not read its files.
fn provide_key_file(settings: &Settings, file: Option<&RecoveryFile>) -> Result<(), Failure> {
    let Some(path) = key_file(settings).map(|key_file| key_file.path).filter(|path| !path.exists())
    else {
        return Ok(());
    };
    let shown = path.display();
    let Some(file) = file else {
        return Err(Failure::general(format!("the key file {shown} does not exist")).hint(format!(
            "copy it from another member or a safe, or add --recovery-file\nif it is lost, create one with `(umask 077; openssl rand \
             -hex 32 > {shown})` that the member can read, and run `meridian keys unseal` after the start"
        )));
    };
    let write = || {
        private_file::create(&path, format!("{}\n", file.encryption.key).as_bytes())?;
        // The service user reads its settings as a member of the group of their folder.
        let group = fs::metadata(private_file::folder_of(&path))?.gid();
        if rustix::process::geteuid().is_root() && group != 0 {
            chown(&path, None, Some(group))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o640))
        } else {
            hand_over(&settings.data_dir(), &path)
        }
    };
    write().map_err(|error| Failure::io(&format!("cannot write {shown}"), &error))
}

/// Creates the keyring of the new member, as its first start would.
fn create_keys(settings: &Settings, stage: &mut Directory, ids: Ids) -> Result<(), Failure> {
    let handle = KeyringHandle::new(stage, ids);
    let owner = handle.owner();
    let keyring = block_on(|| async {
        open::create(settings, owner).await.map_err(|error| general(&error))
    })?;
    handle.activate(keyring, true).map_err(|error| general(&error))?;
    stage.use_seal(handle.seal());
    Ok(())
}
