//! Snapshot files in etcd's format, saved by `etcdctl snapshot save` from Meridian or etcd.
//!
//! Such a file becomes the tenant `default`. It ends with its SHA-256, unless it was copied from the data directory of
//! etcd (`member/snap/db`). Without the hash, nobody can tell whether the file is complete, so `snapshot restore`
//! requires `--skip-hash-check`, as etcd does.
//!
//! A file from Meridian contains only what etcd's clients see of one tenant. Whoever restores it as a backup loses the rest, so
//! the origin of the file is recognised.

use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use meridian_cli::failure::Failure;
use meridian_cli::out::{Out, size};
use meridian_cli::snapshot::spinner;
use meridian_domain::hex::hex;
use meridian_storage::disk::OsDisk;
use meridian_storage::import::{self, Checksum, Inspection};
use serde_json::json;

use super::status::snapshot_failure;

/// The largest page of a file in etcd's format, in bytes.
const PAGE_BYTES_MAX: usize = 64 << 10;

/// The risk of a migration that no command can detect.
pub(super) const LATER_WRITES: &str = "\
    The old cluster must have accepted no writes since this snapshot. Later writes are lost, their locks can be\n\
    taken twice, and their revisions are used again, so that watchers miss events. If clients could still reach it,\n\
    disconnect them and save a new snapshot. If it is gone, restore with --bump-revision 1000000000 --mark-compacted.\n\
    Leases run from the first start, or with --muted from `meridian recover activate`.";

/// The next step for a file with authentication.
pub(super) const FIRST_LOGIN: &str = "\
    Authentication stays enabled, without the old users and roles. To create them, log in with the token that\n\
    `meridian auth bootstrap-token --data-dir DIRECTORY` prints on the first leader. With the settings of\n\
    `meridian init`, run `meridian init finish` instead.";

/// Reads a whole file in etcd's format and returns its properties, or none if it has another format. The hash is not
/// checked; see [`check_hash`].
pub(super) fn inspect(path: &Path) -> Result<Option<Inspection>, Failure> {
    let disk = OsDisk::new();
    let fault = |fault| snapshot_failure(path, &fault);
    if !import::is_etcd(&disk, path).map_err(fault)? {
        return Ok(None);
    }
    let spinner = spinner("verifying");
    let rows = import::open(&disk, path);
    spinner.finish_and_clear();
    Ok(Some(rows.map_err(fault)?.inspection().clone()))
}

/// Checks the hash of a file.
pub(super) fn check_hash(path: &Path, sum: Checksum, skip_hash_check: bool) -> Result<(), Failure> {
    let path = path.display();
    match sum {
        _ if skip_hash_check => Ok(()),
        Checksum::Valid(_) => Ok(()),
        Checksum::Invalid => Err(Failure::general(format!(
            "the SHA-256 of {path} does not match the hash in it"
        ))
        .hint(
            "the file was changed or damaged after it was saved: use another copy. If only `etcdutl hashkv` changed it, \
             restore it with --skip-hash-check",
        )),
        Checksum::Missing => Err(
            Failure::general(format!("{path} has no SHA-256 at its end")).hint(
                "a file that was copied from the data directory of a stopped etcd has none: use \
                 --skip-hash-check for it. Any other file is incomplete",
            ),
        ),
    }
}

/// Whether `etcdctl snapshot save` received the file from Meridian. etcd always has a bucket for users, and Meridian never
/// writes one. `None` if the list of buckets cannot be read.
fn is_of_meridian(path: &Path) -> Option<bool> {
    let mut file = fs::File::open(path).ok()?;
    let mut read = |at: u64, length: usize| {
        let mut bytes = vec![0; length];
        file.seek(SeekFrom::Start(at)).and_then(|_| file.read_exact(&mut bytes)).ok()?;
        Some(bytes)
    };
    // The first page: a header of 16 bytes, then magic, version, page size and flags with 4 bytes each, and the root page.
    let meta = read(0, 40)?;
    let page_bytes = u32::from_le_bytes(meta.get(24..28)?.try_into().ok()?) as usize;
    let root = u64::from_le_bytes(meta.get(32..40)?.try_into().ok()?);
    if page_bytes > PAGE_BYTES_MAX {
        return None;
    }
    let page = read(root.checked_mul(page_bytes as u64)?, page_bytes)?;
    let count = u16::from_le_bytes(page.get(10..12)?.try_into().ok()?);
    let has_users = (0..usize::from(count)).any(|element| {
        // Each element has flags, the distance to its key, and the lengths of key and value, with 4 bytes each.
        let at = 16 + element * 16;
        let number = |field: usize| {
            let bytes = page.get(at + field..at + field + 4)?;
            Some(u32::from_le_bytes(bytes.try_into().ok()?) as usize)
        };
        let key = number(4).zip(number(8)).and_then(|(distance, length)| {
            let start = at.checked_add(distance)?;
            page.get(start..start.checked_add(length)?)
        });
        key == Some(b"authUsers")
    });
    Some(!has_users)
}

/// Warns on standard error about what the file does not contain, or is not restored.
pub(super) fn warn(path: &Path, inspection: &Inspection) {
    if is_of_meridian(path) == Some(true) {
        let text = format!(
            "warning: {} was saved from Meridian with `etcdctl snapshot save`, so it has only the keys that clients of etcd see in \
             one tenant. Configuration, flags, secrets, users and other tenants are missing. `meridian snapshot save` saves \
             everything\n",
            path.display()
        );
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
    if inspection.auth {
        let text = format!(
            "warning: {} has authentication enabled, but its users and roles are not restored. The new cluster \
             requires authentication, so create them again before clients use it\n",
            path.display()
        );
        // If standard error is closed, there is no other place for the warning.
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
}

/// Prints the properties of a file.
pub(super) fn show(out: &mut Out, path: &Path, inspection: &Inspection) -> Result<(), Failure> {
    // A file without a hash is shown as well.
    let sum = match inspection.checksum {
        Checksum::Missing => None,
        Checksum::Valid(sum) => Some(hex(sum)),
        Checksum::Invalid => return check_hash(path, inspection.checksum, false),
    };
    let shown = sum.clone().unwrap_or_else(|| "none".into());
    let json = json!({
        "format": "etcd",
        "bytes": inspection.bytes,
        "sha256": sum,
        "revision": inspection.revision,
        "compact_revision": inspection.compacted,
        "keys": inspection.keys,
        "versions": inspection.versions,
        "leases": inspection.leases,
        "auth_enabled": inspection.auth,
        "saved_from_meridian": is_of_meridian(path),
    });
    let lines = [format!(
        "{shown}, {}, {}, {}",
        inspection.revision,
        inspection.keys,
        size(inspection.bytes)
    )];
    let rows = [
        ("format", "etcd (one tenant)".to_owned()),
        ("revision", inspection.revision.to_string()),
        ("compacted", inspection.compacted.to_string()),
        ("keys", inspection.keys.to_string()),
        ("versions", inspection.versions.to_string()),
        ("leases", inspection.leases.to_string()),
        ("size", size(inspection.bytes)),
        ("SHA-256", shown),
    ];
    let rows = rows.map(|(name, value)| vec![name.to_owned(), value]);
    let read = if sum.is_some() { "VERIFIED" } else { "READ" };
    out.list(&json, lines, &["SNAPSHOT", read], rows.to_vec())?;
    warn(path, inspection);
    Ok(())
}
