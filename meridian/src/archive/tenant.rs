//! Reading one tenant of an archive, for `meridian tenant restore`.

use std::path::PathBuf;

use meridian_cli::failure::Failure;
use meridian_cli::init::RecoveryFile;
use meridian_cli::snapshot::spinner;
use meridian_cli::tenant::{ReadTenant, RestoreTenant};
use meridian_domain::secret::rows::tenant_keys;
use meridian_domain::view::View;
use meridian_server::backup::secrets::StoredSecrets;
use meridian_storage::store::Store;
use zeroize::Zeroizing;

use super::{ArchiveOptions, Scratch, Target, describe, next_entry, replay};

/// Restores the whole state into a temporary directory, and passes on the tenant.
pub(crate) fn read_tenant(args: &RestoreTenant, read: ReadTenant<'_>) -> Result<(), Failure> {
    let scratch = args.scratch.clone();
    let scratch = scratch.unwrap_or_else(|| PathBuf::from(format!("{}.scratch", args.new_name)));
    let scratch = Scratch::create(&scratch)?;
    let spinner = spinner("reading the archive");
    let found = find(args, &scratch, read);
    spinner.finish_and_clear();
    scratch.remove()?;
    meridian_cli::note!("meridian: {}", found?);
    Ok(())
}

/// Returns where the archive was read to. Its times can be later than those of the writes, so
/// people must learn if an entry is just beyond their point.
fn find(args: &RestoreTenant, scratch: &Scratch, read: ReadTenant<'_>) -> Result<String, Failure> {
    let options = ArchiveOptions::read(&args.from, &args.access)?;
    let source = options.open(&Target::from(&args.point))?;
    let dir = scratch.directory.path().join("replay");
    let replayed = replay(&source, &dir, &scratch.directory.seal())?;
    let Some(tenant) = replayed.machine.store().tenant_named(&args.name) else {
        let text = format!("there was no tenant {} at this point", args.name);
        return Err(Failure::not_found(text).hint("select another point with --at"));
    };
    let (store, view) = (replayed.machine.store(), tenant.view());
    let key = options.recovery_file.as_ref().and_then(|file| transfer_key(file, &store, &view));
    (read.0)(&view, &key.unwrap_or_default())?;
    Ok(format!(
        "read the archive up to {}. {}",
        describe(&replayed.last),
        next_entry(replayed.next)
    ))
}

/// The key that lets another cluster open the secrets of a tenant. `None` if it has no secrets, or
/// if the file does not open them: the cluster of the archive can still do that by itself.
fn transfer_key(
    file: &RecoveryFile,
    store: &Store,
    tenant: &dyn View,
) -> Option<Zeroizing<Vec<u8>>> {
    let (keys, _) = tenant_keys(tenant).ok()??;
    let (key, passphrase) = (&file.encryption.key, &file.encryption.passphrase);
    let opened = StoredSecrets::of(store)?.transfer_key(&keys, key, passphrase);
    opened
        .inspect_err(|error| {
            meridian_cli::note!("meridian: the recovery file does not open the secrets: {error}");
        })
        .ok()
}
