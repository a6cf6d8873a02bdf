//! `meridian snapshot restore`: creates the data directory for one member of a new cluster.
//!
//! Every member of the new cluster restores the same file, or the same point of the same archive, with the same flags. All
//! members therefore have the same state at the same position of a new log, and the same cluster id. The id differs from
//! that of the old cluster, whose members are rejected even if they return with the same URLs and token
//! ([`meridian_raft::identity`]).
//!
//! ```text
//! file --verify--> rows --------.
//!                                +-- facts with the new members --> <data-dir>.partial --rename--> <data-dir>
//! archive --replay--> machine --'                                   identity, snapshots/, wal/ with a first vote
//! ```
//!
//! Clients of the lost cluster may have seen later revisions than those of the backup. So the revision of every tenant is raised: no
//! revision is used twice, and watches from before the restore end. Restored versions stay readable, unless `--mark-compacted` is
//! used as in etcdutl. Files in etcd's format keep their revisions by default, because they are usually a migration.
//!
//! The new cluster has a higher epoch than the file, so that clients notice the restore and reject members of the old
//! cluster. With `--muted` it starts without effects outside of it ([`meridian_domain::epoch`]).
//!
//! The file may also have etcd's format, which migrates data from etcd to Meridian.
//!
//! An interrupted restore is never mistaken for a member: see [`crate::partial`].

use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use meridian_archive::{Lineage, Origin};
use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::out::{Out, member_id};
use meridian_cli::snapshot::{Restore, spinner};
use meridian_domain::epoch::Epoch;
use meridian_domain::shell;
use meridian_member::directory::{Directory, Ids};
use meridian_member::settings::{Settings, check};
use meridian_raft::encoding::{initial_membership, initial_vote};
use meridian_raft::offline;
use meridian_server::background::overdue;
use meridian_server::run::{administrator, identity};
use meridian_storage::disk::OsDisk;
use meridian_storage::fault::Fault;
use meridian_storage::import::{self, Checksum};
use meridian_storage::machine::{Raise, epoch_of};
use meridian_storage::row::Rows;
use meridian_storage::snapshot;
use meridian_storage::wal::{self, Wal};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::etcd::{FIRST_LOGIN, LATER_WRITES};
use super::from_archive::{self, RestoredPoint};
use super::status::{quota_note, snapshot_failure};
use crate::archive::{ArchiveOptions, Source, Target};
use crate::audit_parts::{self, NewParts};
use crate::new_cluster::{FIRST_LOG_POSITION, NewCluster, bump};
use crate::partial;
use crate::source_settings::SourceSettings;

/// The size of the first segment of the log, in bytes. It is written before the command ends; the member continues with
/// segments of its own size.
const FIRST_SEGMENT_BYTES: u32 = 8 << 20;

/// Where `install.sh` of `meridian init` puts the settings.
pub(crate) const INSTALLED_SETTINGS: &str = "/etc/meridian/node.toml";

/// The consequences of a return to an earlier state.
pub(crate) const GOING_BACK: &[&str] = &[
    "Access returns to the state of the backup: tokens that were revoked later are valid again, and newer ones are unknown.\n\
     After the start, check `meridian access token list`, revoke those tokens again, and issue new ones for your programs.",
    "People who were disabled or deleted later can log in again, with the passwords and roles of that time.\n\
     Lock them out again with `meridian access user disable NAME`.",
    "Later kill switches of flags and replacements of secrets are lost, so repeat them.",
    overdue::NOTICE,
];

/// What is restored.
enum Input<'a> {
    File(&'a Path, Backup),
    Archive(Box<Source>),
}

/// A verified snapshot file.
struct Backup {
    /// Whether the file has etcd's format.
    etcd: bool,
    /// Whether it has etcd's format and authentication, which its members must enable.
    needs_administrator: bool,
    /// The SHA-256 of the content.
    content: [u8; 32],
    quota_bytes: u64,
}

/// A created data directory.
pub(super) struct Restored {
    pub ids: Ids,
    /// The restored point of an archive.
    pub point: Option<RestoredPoint>,
    /// What its members need besides the data.
    pub source: SourceSettings,
    /// The epoch with which the same data can be restored again; `None` if it has no effect or was selected.
    pub next_epoch: Option<u64>,
    /// The bytes that count for the space quota.
    pub quota_bytes: u64,
}

pub(super) fn run(args: &Restore, out: &mut Out) -> Result<(), Failure> {
    partial::check_empty(&args.data_dir)?;

    let options = ArchiveOptions::read(&args.from, &args.access)?;
    let voters = options.recovery_file.as_ref().map(RecoveryFile::voters).unwrap_or_default();
    let args = &with_voters(args, &voters)?;
    let settings = settings(args)?;
    let input = match &args.file {
        Some(file) => Input::File(file, verify(file, args.skip_hash_check)?),
        None => Input::Archive(Box::new(options.open(&Target::from(&args.point))?)),
    };

    let spinner = spinner("restoring");
    let restored =
        partial::create(&args.data_dir, |directory| make(args, &settings, directory, &input));
    spinner.finish_and_clear();
    let restored = restored?;

    let is_installed = voters.iter().any(|(_, url)| settings.advertised_peer_urls().contains(url));
    show(args, out, &input, &restored, is_installed)
}

/// Takes the addresses of a named member and its peers from the voters of a recovery file, unless
/// the options have any.
fn with_voters(args: &Restore, voters: &[(String, String)]) -> Result<Restore, Failure> {
    let has_addresses =
        args.initial_cluster.is_some() || args.initial_advertise_peer_urls.is_some();
    let Some(name) = args.name.as_ref().filter(|_| !has_addresses && !voters.is_empty()) else {
        return Ok(args.clone());
    };

    let all: Vec<String> = voters.iter().map(|(name, url)| format!("{name}={url}")).collect();
    let (_, own) = voters.iter().find(|(voter, _)| voter == name).ok_or_else(|| {
        Failure::usage(format!("{name} is none of the voters in the recovery file: {}", all.join(", ")))
            .hint("learners join with an empty data directory; for a copy on other hosts, add --initial-cluster")
    })?;
    Ok(Restore {
        initial_cluster: Some(all.join(",")),
        initial_advertise_peer_urls: Some(own.clone()),
        ..args.clone()
    })
}

/// Reads and verifies the whole file.
fn verify(file: &Path, skip_hash_check: bool) -> Result<Backup, Failure> {
    let Some(etcd) = super::etcd::inspect(file)? else {
        let inspection = super::status::verify(file)?;
        let (content, quota_bytes) = (inspection.hash, inspection.quota_bytes);
        return Ok(Backup { etcd: false, needs_administrator: false, content, quota_bytes });
    };
    super::etcd::check_hash(file, etcd.checksum, skip_hash_check)?;
    super::etcd::warn(file, &etcd);
    let content = match etcd.checksum {
        Checksum::Valid(sum) => sum,
        Checksum::Invalid | Checksum::Missing => {
            hash_of(file).map_err(|error| Failure::io("cannot read the snapshot", &error))?
        }
    };
    Ok(Backup {
        etcd: true,
        needs_administrator: etcd.auth,
        content,
        quota_bytes: etcd.quota_bytes,
    })
}

/// The settings that determine the identity of the member.
fn settings(args: &Restore) -> Result<Settings, Failure> {
    let flags = [
        ("name", args.name.clone()),
        ("initial-cluster", args.initial_cluster.clone()),
        ("initial-cluster-token", args.initial_cluster_token.clone()),
        ("initial-advertise-peer-urls", args.initial_advertise_peer_urls.clone()),
    ];
    let selected: Vec<_> =
        flags.into_iter().filter_map(|(flag, value)| Some((flag, value?))).collect();
    let settings = Settings::load(None, &selected);
    let settings = settings.map_err(|error| Failure::usage(error.to_string()))?;
    let members = check::initial_cluster(&settings);
    let members = members.map_err(|error| Failure::usage(error.to_string()))?;
    if members.contains_key(&settings.name) {
        return Ok(settings);
    }
    let text = format!("--initial-cluster does not contain the member {:?}", settings.name);
    Err(Failure::usage(text).hint("set --name to a name in --initial-cluster"))
}

/// Creates the content of the data directory.
fn make(
    args: &Restore,
    settings: &Settings,
    directory: &Directory,
    input: &Input<'_>,
) -> Result<Restored, Failure> {
    let restored = match input {
        Input::File(file, backup) => from_file(args, settings, directory, file, backup)?,
        Input::Archive(source) => from_archive::restore(args, settings, directory, source)?,
    };
    if !matches!(input, Input::File(_, backup) if backup.etcd) {
        hold_overdue_work(directory)?;
    }
    begin_log(directory, restored.ids.member)
        .map_err(|fault| Failure::general(fault.to_string()))?;
    Ok(restored)
}

/// Writes the identity and the state of a snapshot file.
fn from_file(
    args: &Restore,
    settings: &Settings,
    directory: &Directory,
    file: &Path,
    backup: &Backup,
) -> Result<Restored, Failure> {
    let fault = |fault: Fault| snapshot_failure(file, &fault);
    let disk = OsDisk::new();
    let (mut rows, cluster): (Box<dyn Rows>, _) = if backup.etcd {
        (Box::new(import::open(&disk, file).map_err(fault)?), None)
    } else {
        let rows = snapshot::open(&disk, file).map_err(fault)?;
        let cluster = (rows.cluster(), rows.membership().unwrap_or_default());
        (Box::new(rows), Some(cluster))
    };
    let before = epoch_of(&rows.facts().map_err(fault)?).map_err(fault)?;
    let epoch = epoch(args, before.number, before.number)?;
    let raise = raise(args, if backup.etcd { 0 } else { bump(before.number, epoch.number) });
    let (ids, membership) = create_identity(settings, directory, &backup.content, epoch, raise)?;
    if let Some((cluster, members)) = cluster {
        let (last, is_copy) = (rows.applied(), has_other_hosts(&members, &membership));
        let earlier = Lineage { cluster, epoch: before.number };
        write_origin(directory, Origin::new(earlier, last, is_copy))?;
    }
    let new = NewCluster { id: ids.cluster, membership, epoch, raise };
    let source = new.write_rows(rows.as_mut(), directory).map_err(fault)?;
    if !backup.etcd {
        let parts = NewParts::of(directory)?;
        parts.extract(file)?;
        parts.copy_from(&audit_parts::beside(file).map_err(fault)?)?;
        parts.warn();
    }
    if backup.needs_administrator {
        let required = administrator::require(directory.path());
        required.map_err(|error| Failure::io("cannot write to the data directory", &error))?;
    }
    let next_epoch = next_epoch(args, epoch, raise);
    Ok(Restored { ids, point: None, source, next_epoch, quota_bytes: backup.quota_bytes })
}

/// The epoch for another restore of the same data. Each member that is restored with the epoch of another one belongs to the same
/// cluster.
pub(super) fn next_epoch(args: &Restore, epoch: Epoch, raise: Raise) -> Option<u64> {
    let is_default = args.epoch.is_none() && raise.by > 0;
    is_default.then(|| epoch.number.saturating_add(1))
}

/// By how much revisions are raised: by `default`, unless the command says otherwise.
pub(super) fn raise(args: &Restore, default: u64) -> Raise {
    let by = args.bump_revision.unwrap_or(default);
    Raise { by, is_compacted: args.mark_compacted }
}

/// A backup may have scheduled work that was withdrawn later, so it must not run by itself.
pub(crate) fn hold_overdue_work(directory: &Directory) -> Result<(), Failure> {
    overdue::hold(directory.path())
        .map_err(|error| Failure::io("cannot write to the data directory", &error))
}

/// Whether two memberships have no peer URL in common, so that both clusters can run.
pub(crate) fn has_other_hosts(before: &Bytes, after: &Bytes) -> bool {
    let [before, after] = [before, after].map(|it| offline::peer_urls(it).unwrap_or_default());
    !before.iter().any(|url| after.contains(url))
}

/// Records where the data comes from, for the archive of the new cluster.
pub(crate) fn write_origin(directory: &Directory, origin: Origin) -> Result<(), Failure> {
    let written = origin.write(directory.path());
    written.map_err(|error| Failure::io("cannot write the origin of the data", &error))
}

/// Writes the identity of the member. Returns it with the first membership of the cluster. `content` is the hash of the
/// restored data.
pub(super) fn create_identity(
    settings: &Settings,
    directory: &Directory,
    content: &[u8; 32],
    epoch: Epoch,
    raise: Raise,
) -> Result<(Ids, Bytes), Failure> {
    let content = common_content(content, epoch, raise);
    let (ids, initial_members) = identity::restore(settings, directory, &content, raise.by)
        .map_err(|error| Failure::general(error.to_string()))?;
    let membership = initial_membership(FIRST_LOG_POSITION, &initial_members)
        .map_err(|error| Failure::general(error.to_string()))?;
    Ok((ids, membership))
}

/// The epoch of the new cluster: higher than that of the data, so that clients do not use members of the old cluster, and by
/// default also than `known`, the highest epoch of all clusters with this data.
pub(super) fn epoch(args: &Restore, before: u64, known: u64) -> Result<Epoch, Failure> {
    let number = args.epoch.unwrap_or(before.max(known).saturating_add(1));
    if number <= before {
        let text = format!("--epoch {number} must be higher than the epoch of the data, {before}");
        return Err(Failure::usage(text));
    }
    Ok(Epoch { number, begins_muted: args.muted })
}

/// A hash of everything besides the flags of [`identity::restore`] that must be equal for all members: members that are
/// restored with another state get another cluster id.
fn common_content(content: &[u8; 32], epoch: Epoch, raise: Raise) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(content);
    hash.update(epoch.number.to_be_bytes());
    hash.update([u8::from(epoch.begins_muted), u8::from(raise.is_compacted)]);
    hash.finalize().into()
}

/// `is_installed`: the member has the settings and keys of `meridian init`.
fn show(
    args: &Restore,
    out: &mut Out,
    input: &Input<'_>,
    restored: &Restored,
    is_installed: bool,
) -> Result<(), Failure> {
    let Restored { ids, point, source, next_epoch, quota_bytes } = restored;
    let (member, cluster) = (member_id(ids.member), member_id(ids.cluster));
    let dir = args.data_dir.display();
    let next_step = source.next_step(&args.data_dir).filter(|_| !is_installed);
    let flags =
        if is_installed { vec![format!("--config {INSTALLED_SETTINGS}")] } else { source.flags() };
    let json = {
        let dir = dir.to_string();
        let mut object = json!({
            "data_dir": dir,
            "member_id": member,
            "cluster_id": cluster,
            "server_flags": flags,
            "secrets": next_step,
            "quota_used_bytes": quota_bytes,
        });
        if let (Some(point), Value::Object(object)) = (point, &mut object) {
            object.insert("restored".into(), point.to_json());
        }
        object
    };
    out.show(&json, |out| {
        if let Some(point) = point {
            out.line(point.to_text())?;
        }
        out.line(format!("Restored member {member} of the new cluster {cluster} to {dir}"))?;
        let other = "\nRestore the other members, if any,";
        out.line(match point {
            None => format!("{other} from the same file with the same flags:"),
            Some(point) => format!(
                "{other} from the same archive with the same flags, but select the point with {}:",
                point.flags_for_other_members()
            ),
        })?;
        out.line("members with a different cluster id reject each other.")?;
        out.line(format!("\n{}", quota_note(*quota_bytes, None)))?;
        if let Some(epoch) = next_epoch {
            out.line(format!(
                "\nIf clients have already used another cluster that was restored from this {}, restore it with --epoch {epoch} or \
                 higher:\notherwise they get the same revisions and tokens of locks again.",
                if point.is_some() { "archive" } else { "file" }
            ))?;
        }
        if let Some(next_step) = &next_step {
            out.line(format!("\n{next_step}."))?;
        }
        for note in notes(input) { out.line(format!("\n{note}"))?; }
        if is_installed {
            out.line("\nRestore only voters, each with its own --name. Learners join with an empty data directory.")?;
            out.line("Then run `systemctl start meridian`, or for another data directory than that of the settings:\n")?;
            let command = format!("meridian server --config {INSTALLED_SETTINGS} --data-dir");
            return Ok(out.line(format!("{command} {}", shell::quote(&dir.to_string())))?);
        }
        out.line("\nThen start with these flags, and the others that the member had:\n")?;
        Ok(out.line(start_command(args, source))?)
    })
}

/// The consequences of the restore for clients.
fn notes(input: &Input<'_>) -> &'static [&'static str] {
    match input {
        Input::File(_, backup) if backup.needs_administrator => &[LATER_WRITES, FIRST_LOGIN],
        Input::File(_, backup) if backup.etcd => &[LATER_WRITES],
        Input::File(..) | Input::Archive(_) => GOING_BACK,
    }
}

/// The command that starts the restored member. Its peers are in the data directory, and
/// `--initial-cluster` would conflict with a `join` in its settings.
fn start_command(args: &Restore, source: &SourceSettings) -> String {
    let flags = [
        ("name", &args.name),
        ("initial-cluster-token", &args.initial_cluster_token),
        ("initial-advertise-peer-urls", &args.initial_advertise_peer_urls),
    ];
    let mut line = format!(
        "meridian server --data-dir {}",
        shell::quote(&args.data_dir.display().to_string())
    );
    for (flag, value) in flags {
        if let Some(value) = value {
            line.push_str(&format!(" \\\n  --{flag} {value}"));
        }
    }
    for flag in source.flags() {
        line.push_str(&format!(" \\\n  {flag}"));
    }
    line
}

/// Creates the log with a vote. A member with state but without a log would be treated as one that has lost its log.
pub(crate) fn begin_log(directory: &Directory, member: u64) -> Result<(), Fault> {
    let (disk, settings) = (
        Arc::new(OsDisk::new()),
        wal::Settings { segment_bytes: FIRST_SEGMENT_BYTES, ..wal::Settings::default() },
    );
    let (log, _) = Wal::open(disk, directory.seal(), &directory.wal(), settings)?;
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let vote = initial_vote(member, FIRST_LOG_POSITION);
    log.save_vote(
        vote,
        Box::new(move |outcome| {
            // The receiver is only gone if this function has returned.
            let _ = sender.send(outcome);
        }),
    );
    let stopped = || Fault::Poisoned { part: "log", cause: "the writer ended".into() };
    let outcome = receiver.recv().unwrap_or_else(|_| Err(stopped()));
    log.close();
    outcome
}

/// The SHA-256 of a file.
fn hash_of(path: &Path) -> io::Result<[u8; 32]> {
    let (mut file, mut hash) = (fs::File::open(path)?, Sha256::new());
    let mut buffer = Vec::new();
    while file.by_ref().take(1 << 20).read_to_end(&mut buffer)? > 0 {
        hash.update(&buffer);
        buffer.clear();
    }
    Ok(hash.finalize().into())
}
