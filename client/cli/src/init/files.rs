//! The directory of `meridian init`. Only its owner can read its files, and each is written atomically.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use meridian_private_file as private_file;
use serde::de::DeserializeOwned;

use super::RecoveryFile;
use crate::failure::Failure;
use crate::input;

pub(super) const RECOVERY: &str = "recovery.toml";
/// The certificate of the authority. It also marks the directory as that of one cluster.
pub(super) const AUTHORITY: &str = "ca.pem";
/// The variables for the command line.
pub(super) const ENV: &str = "env";
pub(super) const PASSWORD: &str = "root-password";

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
    add(&directory.join(ENV), &lines.concat())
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
