//! The stopped member: its settings, its locked data directory, and its data.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use meridian_archive::Origin;
use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::password::prompt;
use meridian_cli::recover::InPlace;
use meridian_member::directory::exchange::STAGE;
use meridian_member::directory::owner::hand_over;
use meridian_member::directory::{Directory, DirectoryError, Identity, Ids, has_identity};
use meridian_member::keyring::open::{Opened, open};
use meridian_member::keyring::stopped::unlock;
use meridian_member::settings::Settings;
use meridian_raft::offline;
use meridian_server::run;
use zeroize::Zeroizing;

use crate::archive::block_on;
use crate::recover::copy::{self, ClusterCopy};
use crate::recover::{archived, general};
use crate::snapshot::restore::INSTALLED_SETTINGS;

/// Reads the settings of the options and variables. If they name no member, the installed one is meant.
pub(super) fn settings(args: &InPlace) -> Result<Settings, Failure> {
    let given = load(args, args.config.as_deref())?;
    let names_member = args.config.is_some()
        || !args.server_flags.is_empty()
        || !given.data_dir.is_empty()
        || given.name != Settings::default().name
        || given.data_dir().exists();
    let installed = Path::new(INSTALLED_SETTINGS);
    if names_member || !installed.exists() { Ok(given) } else { load(args, Some(installed)) }
}

/// Reads the settings exactly as `meridian server` does.
fn load(args: &InPlace, config: Option<&Path>) -> Result<Settings, Failure> {
    let mut line: Vec<OsString> = vec!["meridian".into(), "server".into()];
    for (flag, path) in [("--config", config), ("--data-dir", args.data_dir.as_deref())] {
        if let Some(path) = path {
            line.extend([OsString::from(flag), OsString::from(path)]);
        }
    }
    line.extend(args.server_flags.iter().map(OsString::from));
    let matches = crate::command().try_get_matches_from(line).map_err(|error| {
        let text = error.to_string();
        let first = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
        Failure::usage(format!("the flags of the member are not valid: {first}"))
    })?;
    let loaded = run::settings(matches.subcommand_matches("server").unwrap_or(&matches));
    Ok(loaded.map_err(|error| Failure::usage(error.to_string()))?.settings)
}

pub(super) struct Member {
    pub settings: Settings,
    /// The data directory.
    pub path: PathBuf,
    /// `None` while it does not exist.
    directory: Option<Directory>,
    /// `None` if it is missing or damaged.
    pub identity: Option<Identity>,
    /// The epoch of data that [`Self::read`] has ignored. Other members of its cluster give way
    /// only to a higher one.
    pub ignored_epoch: Option<u64>,
}

impl Member {
    /// Locks the data directory, if it exists. This finishes an interrupted exchange of its files.
    pub fn open(mut settings: Settings) -> Result<Self, Failure> {
        let path = settings.data_dir();
        if settings.data_dir.is_empty() && !path.is_dir() {
            let text = format!(
                "the settings name no data directory, and {} does not exist",
                path.display()
            );
            return Err(Failure::usage(text)
                .hint("add --data-dir DIR; the systemd unit uses /var/lib/meridian"));
        }
        // The default depends on the name.
        settings.data_dir = path.display().to_string();
        let directory = path.exists().then(|| lock(&path)).transpose()?;
        let identity = directory.as_ref().and_then(|directory| directory.identity().ok().flatten());
        // The member may get these from flags, which the command does not know.
        if let Some(known) = &identity {
            let default = Settings::default();
            if settings.name == default.name {
                settings.name.clone_from(&known.name);
            }
            if settings.cluster.initial_cluster_token == default.cluster.initial_cluster_token {
                settings.cluster.initial_cluster_token.clone_from(&known.token);
            }
        }
        Ok(Self { settings, path, directory, identity, ignored_epoch: None })
    }

    /// The data directory, which is created if necessary.
    pub fn directory(&mut self) -> Result<&Directory, Failure> {
        let directory = match self.directory.take() {
            Some(directory) => directory,
            None if self.path.exists() => {
                let text = format!("another process has created {}", self.path.display());
                return Err(Failure::general(text).hint("stop the member, and repeat the command"));
            }
            None => lock(&self.path)?,
        };
        Ok(self.directory.insert(directory))
    }

    pub fn has_data(&self) -> bool {
        has_identity(&self.path) || self.directory.as_ref().is_some_and(Directory::has_data)
    }

    /// The id of the cluster that an interrupted command has begun to create.
    pub fn unfinished_cluster(&self) -> Option<u64> {
        let stage = Directory::open_stopped(&self.path.join(STAGE)).ok()?;
        Some(stage.identity().ok()??.ids()?.cluster)
    }

    /// Whether an earlier recovery has made this member from an archive, or has ended that archive.
    pub fn was_recovered_from(&self, archive: &ClusterCopy) -> bool {
        let own = self.identity.as_ref().and_then(Identity::ids).map(|ids| ids.cluster);
        archived::successor(archive).is_some_and(|successor| Some(successor.cluster) == own)
            || Origin::read(&self.path).is_some_and(|origin| origin.lineage() == archive.lineage())
    }

    /// The new cluster, if the member has learned that its cluster was recovered on another one.
    pub fn successor(&self) -> Result<Option<String>, Failure> {
        run::replaced::successor(&self.path).map_err(|error| general(&error))
    }

    /// Reads the data. `None` if there is none, or if it is to be ignored.
    pub fn read(
        &mut self,
        args: &InPlace,
        file: Option<&RecoveryFile>,
    ) -> Result<Option<ClusterCopy>, Failure> {
        let has_data = self.has_data();
        let Some(directory) = self.directory.as_mut().filter(|_| has_data) else {
            return Ok(None);
        };
        let copy = read(directory, &self.settings, file, !args.ignore_data_dir);
        if args.ignore_data_dir {
            self.ignored_epoch = copy.ok().map(|copy| copy.epoch);
            return Ok(None);
        }

        let copy = copy.map_err(|failure| {
            failure.add_hint(
                "to continue from the backups alone, add --ignore-data-dir, and --recovery-file or --from with --identity",
            )
        })?;
        let own = self.identity.as_ref().and_then(Identity::ids).map(|ids| ids.member);
        let members = offline::members(&copy.membership).unwrap_or_default();
        if self.settings.advertised_peer_urls() == Settings::default().advertised_peer_urls()
            && let Some(own) = members.into_iter().find(|member| Some(member.id) == own)
        {
            self.settings.peer.advertise_urls = own.peer_urls;
        }
        Ok(Some(copy))
    }
}

/// The error if another recovery has replaced the cluster.
pub(super) fn recovered_elsewhere(successor: &str) -> Failure {
    Failure::general(format!("this cluster was already recovered as {successor}")).hint(
        "start this member with the peer URLs of the new cluster in `join`: it joins by itself\nif the new cluster is lost, too, add \
         --ignore-data-dir, and --recovery-file or --from with --identity",
    )
}

fn lock(path: &Path) -> Result<Directory, Failure> {
    let directory = Directory::open(path).map_err(|error| match error {
        DirectoryError::InUse { .. } => Failure::general(format!(
            "the member of {} is running, or another recovery is",
            path.display()
        ))
        .hint("stop the member first, for example with `systemctl stop meridian`"),
        other => general(&other),
    })?;
    let lock = path.join("LOCK");
    hand_over(path, &lock).map_err(|error| {
        Failure::io(&format!("cannot change the owner of {}", lock.display()), &error)
    })?;
    Ok(directory)
}

fn read(
    directory: &mut Directory,
    settings: &Settings,
    file: Option<&RecoveryFile>,
    may_ask: bool,
) -> Result<ClusterCopy, Failure> {
    let identity = directory.identity().map_err(|error| general(&error))?;
    let Some((ids, identity)) = identity.and_then(|found| Some((found.ids()?, found))) else {
        return Err(Failure::general(format!("{} has no member", directory.path().display())));
    };
    if directory.keyring().exists() {
        open_keys(directory, settings, ids, file, may_ask)?;
    }
    copy::read_unlocked(directory, identity, ids.cluster)
}

/// Tries the key file and the key service as the member does, then the passphrase of the recovery file, and then asks.
fn open_keys(
    directory: &mut Directory,
    settings: &Settings,
    ids: Ids,
    file: Option<&RecoveryFile>,
    may_ask: bool,
) -> Result<(), Failure> {
    let locked = &*directory;
    let seal = block_on(|| async {
        Ok(match open(settings, locked, ids).await {
            Ok(Opened::Ready(handle)) => Some(handle.seal()),
            _ => None,
        })
    })?;
    if let Some(seal) = seal {
        directory.use_seal(seal);
        return Ok(());
    }
    let mut known = file.map(|file| file.encryption.passphrase.clone());
    let mut ask = |problem: &str| {
        let answer = known.take().or_else(|| {
            if !may_ask {
                return None;
            }
            if std::io::stdin().is_terminal() {
                eprintln!("the data of this member is encrypted: {problem}");
            }
            prompt("Passphrase, or a share").ok()
        });
        answer.map(Zeroizing::new)
    };
    unlock(directory, ids, &settings.encryption.key_file, &mut ask).map_err(|error| {
        Failure::general(format!("the data of this member is encrypted: {error}"))
            .hint("restore its key file, or pass a passphrase or shares on standard input")
    })
}
