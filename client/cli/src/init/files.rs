//! The directory of `meridian init`. Only its owner can read its files, and each is written atomically.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use meridian_private_file as private_file;
use meridian_runtime::clock::unix_time;
use serde::de::DeserializeOwned;

use super::RecoveryFile;
use crate::failure::Failure;
use crate::terminal::input;

pub(super) const RECOVERY: &str = crate::certificate::RECOVERY;
/// The certificate of the authority. It also marks the directory as that of one cluster.
pub(super) const AUTHORITY: &str = "ca.pem";
/// The variables for the command line.
pub(super) const ENV: &str = "env";
const ENDPOINTS_LINE: &str = "export MERIDIAN_ENDPOINTS=";
pub(super) const PASSWORD: &str = "root-password";

/// Exists from the first run until the cluster has started. It has the time until which a script may let a member found it.
const FIRST_START: &str = ".first-start";
const FIRST_START_TIME: Duration = Duration::from_hours(7 * 24);
/// Exists once the cluster is set up. From then on, members without data need a recovery.
const SET_UP: &str = ".set-up";

const FILE_BYTES_MAX: u64 = 4 << 20;

pub(super) fn read(path: &Path) -> Result<String, Failure> {
    input::read_text(path, FILE_BYTES_MAX)
}

/// An error names the line, but does not show it: it can have a secret.
pub(super) fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    let text = read(path)?;
    toml::from_str(&text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        Failure::usage(format!("{}, line {line}: {}", path.display(), error.message()))
    })
}

pub(super) fn create_folder(path: &Path) -> Result<(), Failure> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.map_err(|error| Failure::io(&format!("cannot create {}", path.display()), &error))
}

/// Writes a file unless it exists.
pub(super) fn add(path: &Path, text: &str) -> Result<(), Failure> {
    match private_file::create(path, text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            Err(Failure::io(&format!("cannot write {}", path.display()), &error))
        }
        _ => Ok(()),
    }
}

pub(super) fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    private_file::replace(path, text.as_bytes())
        .map_err(|error| Failure::io(&format!("cannot write {}", path.display()), &error))
}

/// Replaces the lines of a file that `is_meant` selects, and keeps all other changes of its owner.
pub(super) fn set_line(path: &Path, is_meant: fn(&str) -> bool, new: &str) -> Result<(), Failure> {
    let text = read(path)?;
    let lines: Vec<&str> =
        text.split('\n').map(|line| if is_meant(line) { new } else { line }).collect();
    let changed = lines.join("\n");
    if changed == text { Ok(()) } else { replace(path, &changed) }
}

/// Allows the scripts of a new directory to found a cluster.
pub(super) fn begin_first_start(directory: &Path) -> Result<(), Failure> {
    let end = unix_time() + FIRST_START_TIME;
    replace(&directory.join(FIRST_START), &end.as_secs().to_string())
}

/// The end of that permission in seconds since 1970; zero if there is none.
pub(super) fn founds_until(directory: &Path) -> u64 {
    let text = fs::read_to_string(directory.join(FIRST_START)).unwrap_or_default();
    text.parse().unwrap_or(0)
}

/// Ends that permission, also in the scripts, if this is the directory of the cluster.
pub(super) fn end_first_start(directory: &Path, file: &RecoveryFile) -> Result<(), Failure> {
    if !is_own(directory, file) {
        return Ok(());
    }
    note_setup(directory, file);
    if founds_until(directory) == 0 {
        return Ok(());
    }

    for member in &file.members {
        let script = directory.join(&member.name).join("install.sh");
        if script.exists() {
            set_line(&script, |line| line.starts_with("founds_until="), "founds_until=0")?;
        }
    }
    let path = directory.join(FIRST_START);
    fs::remove_file(&path)
        .map_err(|error| Failure::io(&format!("cannot remove {}", path.display()), &error))
}

/// Notes that the cluster of this directory has answered its administrator. The note is only a
/// precaution, so a directory that cannot be written is no reason to fail.
pub(super) fn note_setup(directory: &Path, file: &RecoveryFile) {
    if is_own(directory, file)
        && let Err(failure) = add(&directory.join(SET_UP), "")
    {
        eprintln!("warning: {}", failure.message());
    }
}

/// The file which says that the cluster was set up, if this directory has it.
pub(super) fn mark_of_setup(directory: &Path, file: &RecoveryFile) -> Option<PathBuf> {
    Some(directory.join(SET_UP)).filter(|mark| mark.exists() && is_own(directory, file))
}

fn is_own(directory: &Path, file: &RecoveryFile) -> bool {
    read(&directory.join(AUTHORITY)).is_ok_and(|ca| ca == file.authority.certificate)
}

/// Fails if the directory belongs to a cluster whose recovery file was moved away: new keys would not fit its files.
pub(super) fn check_unused(directory: &Path) -> Result<(), Failure> {
    if !directory.join(AUTHORITY).exists() {
        return Ok(());
    }
    let text = format!("{} has the files of a cluster, but no {RECOVERY}", directory.display());
    Err(Failure::usage(text).hint(
        "name its recovery file with --recovery-file, or another --directory for a new cluster",
    ))
}

/// Marks the directory as that of this cluster. Fails if it belongs to another one.
pub(super) fn claim(directory: &Path, file: &RecoveryFile) -> Result<(), Failure> {
    let path = directory.join(AUTHORITY);
    create_folder(directory)?;
    add(&path, &file.authority.certificate)?;
    if read(&path)? == file.authority.certificate {
        // The certificate is public, and its copies keep the mode. The folder may be read-only.
        let _ = fs::set_permissions(&path, fs::Permissions::from_mode(0o644));
        return Ok(());
    }
    let text = format!("{} is not the authority of the recovery file", path.display());
    Err(Failure::usage(text).hint("use another --directory"))
}

/// Writes what the command line needs to log in as the administrator.
pub(super) fn write_login(directory: &Path, file: &RecoveryFile) -> Result<(), Failure> {
    add(&directory.join(PASSWORD), &format!("{}\n", file.administrator.password))?;
    let absolute = fs::canonicalize(directory)
        .map_err(|error| Failure::io(&format!("cannot find {}", directory.display()), &error))?;
    let variables = [
        ("ENDPOINTS", word(file.endpoints().join(","))),
        ("CACERT", word(absolute.join(AUTHORITY))),
        ("USER", word(&file.administrator.user)),
        ("PASSWORD_FILE", word(absolute.join(PASSWORD))),
    ];
    let lines = variables.map(|(name, value)| format!("export MERIDIAN_{name}={value}\n"));
    add(&directory.join(ENV), &lines.concat())?;
    if file.chart.is_some() {
        return Ok(());
    }
    let [endpoints, ..] = &lines;
    set_line(&directory.join(ENV), |line| line.starts_with(ENDPOINTS_LINE), endpoints.trim_end())
}

/// The endpoints that [`write_login`] has written to a directory.
pub(super) fn endpoints(directory: &Path) -> Option<Vec<String>> {
    let text = read(&directory.join(ENV)).ok()?;
    let list = text.lines().find_map(|line| line.strip_prefix(ENDPOINTS_LINE))?;
    Some(list.trim_matches('\'').split(',').map(str::to_owned).collect())
}

/// Whether a character has no special meaning for a shell or for systemd.
pub(super) fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-/".contains(character)
}

/// A text as one word of a shell.
pub(super) fn word(text: impl AsRef<Path>) -> String {
    let text = text.as_ref().display().to_string();
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
