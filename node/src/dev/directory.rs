//! The directory of a local cluster: the data and logs of its members, and their key.
//!
//! A snapshot contains its secrets in encrypted form, and a temporary directory is removed with its
//! key. So each new directory gets a copy of one key of the user, which outlives it.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use meridian_keyring::slot::file as key_file;
use meridian_member::directory::has_identity;
use meridian_server::run::{self, Failure};
use zeroize::Zeroizing;

use crate::dev::ports::PlannedMember;

/// A temporary one is removed when this is dropped.
pub struct Directory {
    path: PathBuf,
    is_temporary: bool,
}

impl Directory {
    pub fn open(kept: Option<PathBuf>) -> Result<Self, Failure> {
        let is_temporary = kept.is_none();
        let path = kept.unwrap_or_else(|| {
            let name = format!("meridian-dev-{}-{:08x}", std::process::id(), rand::random::<u32>());
            std::env::temp_dir().join(name)
        });

        // Otherwise an empty cluster would start in folders below it.
        if has_identity(&path) {
            return Err(Failure::Directory(format!(
                "{} is the data directory of one member; start it with `meridian server --data-dir`, \
                 or start from a snapshot with `meridian dev --snapshot FILE`",
                path.display()
            )));
        }
        fs::create_dir_all(&path).map_err(|error| {
            let advice = "name another directory with --data-dir";
            Failure::Directory(format!("cannot create {}: {error}; {advice}", path.display()))
        })?;
        Ok(Self { path, is_temporary })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the key of the members, and lets the voters found a cluster or restores them.
    pub fn prepare(&self, plan: &[PlannedMember], snapshot: Option<&Path>) -> Result<(), Failure> {
        // The members start at the same time, so none of them can create the key that they share.
        if let Some(first) = plan.first().filter(|first| !first.key_file.exists()) {
            self.create_key(&first.key_file)?;
        }

        let mut voters = plan.iter().filter(|member| member.is_voter());
        voters.try_for_each(|voter| match snapshot {
            Some(snapshot) => restore(snapshot, voter, plan),
            None => run::join::permit_founding(&voter.data),
        })
    }

    fn create_key(&self, path: &Path) -> Result<(), Failure> {
        let Err(error) = copy_key_of_user(path) else {
            return Ok(());
        };
        key_file::create(path).map_err(|error| Failure::Directory(error.to_string()))?;
        if self.is_temporary {
            say!(
                "The key of the secrets cannot be kept ({error}). To use a snapshot later, copy {} now.",
                path.display()
            );
        }
        Ok(())
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if self.is_temporary {
            // If this fails, the data remains in the system's directory for temporary files.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

fn copy_key_of_user(to: &Path) -> io::Result<()> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    let folder = state.ok_or_else(|| io::Error::other("HOME is not set"))?.join("meridian");
    DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;

    // Creating fails if an earlier or concurrent `dev` has done it.
    let path = folder.join("dev.key");
    if let Err(error) = key_file::create(&path)
        && !path.exists()
    {
        return Err(io::Error::other(error));
    }
    key_file::read(&path).map_err(io::Error::other)?;
    meridian_private_file::create(to, &Zeroizing::new(fs::read(&path)?))
}

/// Creates the data directory of a voter with `meridian snapshot restore`, as an operator does.
fn restore(snapshot: &Path, voter: &PlannedMember, plan: &[PlannedMember]) -> Result<(), Failure> {
    if voter.data.exists() {
        return Err(Failure::Directory(format!(
            "{} exists already; omit --snapshot to continue with it, or name another --data-dir",
            voter.data.display()
        )));
    }

    let output = std::env::current_exe().and_then(|program| {
        let mut command = Command::new(program);
        command.env_clear().args(["snapshot", "restore"]).args(voter.identity_flags(plan));
        command.arg("--").arg(snapshot).stdin(Stdio::null()).output()
    });
    let reason = match output {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
        Err(error) => error.to_string(),
    };
    let reason = reason.trim_start_matches("Error: ").trim_end();
    Err(Failure::Start(format!("cannot start from the snapshot: {reason}")))
}
