//! Reading one tenant of an archive, for `meridian tenant restore`.

use std::path::PathBuf;

use meridian_cli::failure::Failure;
use meridian_cli::snapshot::spinner;
use meridian_cli::tenant::{ReadTenant, RestoreTenant};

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
    (read.0)(&tenant.view())?;
    Ok(format!(
        "read the archive up to {}. {}",
        describe(&replayed.last),
        next_entry(replayed.next)
    ))
}
