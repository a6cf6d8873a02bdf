//! Maintenance of stored parts: deletion, pruning, verification and encryption.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use meridian_core::name::TenantId;

use super::files::{DAMAGED, PARTIAL, PartFile, parse_name};
use super::{FOREIGN, Parts, Reference};
use crate::audit::PartId;
use crate::disk::encrypted::is_encrypted;
use crate::disk::paced::Pace;
use crate::disk::{Disk, if_present};
use crate::fault::Fault;
use crate::seal::Progress;

impl Parts {
    /// Deletes what a crash has left behind. Must not be called while a part is being written.
    pub fn delete_obsolete(&self) -> Result<(), Fault> {
        let files = self.files()?;
        let names = files.names()?;
        if names.is_empty() {
            return Ok(());
        }
        // A killed process may not have flushed the name of its last part.
        files.disk.sync_dir(&files.dir)?;

        let is_replaced = |id| !self.0.index.lock().contains(id);
        let is_obsolete =
            |name: &&String| name.ends_with(PARTIAL) || parse_name(name).is_some_and(is_replaced);
        files.remove(names.iter().filter(is_obsolete).map(|name| files.dir.join(name)))
    }

    /// The tenants that have parts.
    pub fn tenants(&self) -> BTreeSet<TenantId> {
        let mut tenants: Vec<_> = self.0.index.lock().all().map(|id| id.tenant).collect();
        tenants.dedup();
        tenants.into_iter().collect()
    }

    /// Deletes the parts of a deleted tenant.
    pub(crate) fn delete_tenant(&self, tenant: TenantId) -> Result<(), Fault> {
        let files = self.files()?;
        let parts: Vec<_> = self.0.index.lock().after(tenant, 0).collect();
        for id in &parts {
            self.0.index.lock().remove(*id);
        }
        files.remove(parts.iter().map(|id| files.path(*id))).inspect_err(|_| {
            // So that the deletion is repeated.
            for id in &parts {
                self.0.index.lock().insert(*id);
            }
        })
    }

    /// Whether there are files that were moved aside.
    pub fn has_damaged_files(&self) -> bool {
        self.0.has_damaged_files.load(Ordering::Relaxed)
    }

    /// Deletes the files that were moved aside. Call this when no record is missing any more.
    pub fn delete_damaged_files(&self) -> Result<(), Fault> {
        let files = self.files()?;
        let damaged = files.names()?.into_iter().filter(|name| name.ends_with(DAMAGED));
        files.remove(damaged.map(|name| files.dir.join(name)))?;
        self.0.has_damaged_files.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// The parts that still contain pruned bodies, oldest first.
    pub fn unpruned(&self, reference: &Reference) -> Vec<PartId> {
        let Reference { tenant, oldest_body, .. } = *reference;
        let index = self.0.index.lock();
        let old = index.after(tenant, 0).take_while(|id| id.from < oldest_body);
        old.filter(|id| id.first_body < id.first_body_for(oldest_body)).collect()
    }

    /// Replaces a part with one that has only the hashes of the records before `oldest_body`.
    pub fn prune(&self, id: PartId, oldest_body: u64) -> Result<(), Fault> {
        match self.read(id)? {
            Some(part) => self.write(&part.trimmed(oldest_body, id.to)?),
            None => Ok(()),
        }
    }

    /// Returns [`Fault::DiskFull`] if the free space is close to the `reserve`, at which the member
    /// rejects writes.
    pub fn check_space(&self, reserve: u64) -> Result<(), Fault> {
        let files = self.files()?;
        let reserve = reserve.saturating_add(reserve / 4);
        let available = match if_present(files.disk.available_space(&files.dir))? {
            Some(available) => available,
            None => files.disk.available_space(files.dir.parent().unwrap_or(&files.dir))?,
        };
        if available > reserve {
            return Ok(());
        }
        Err(Fault::DiskFull { path: files.dir.clone(), available, reserve })
    }

    /// Finds the parts whose files were deleted. Reads only the directory.
    pub fn find_deleted(&self) -> Result<(), Fault> {
        let names = self.files()?.names()?;
        let listed: BTreeSet<_> = names.iter().filter_map(|name| parse_name(name)).collect();
        let absent: Vec<_> = self.0.index.lock().all().filter(|id| !listed.contains(id)).collect();
        // They may have been written after the listing.
        absent.into_iter().try_for_each(|id| self.with_file(id, |_| Ok(())).map(drop))
    }

    /// Reads all parts of a reference, and follows their chain from its tree up to the first gap.
    /// A part that fails becomes a gap, and its damage is returned after the others were read.
    pub fn verify(&self, reference: &Reference, pace: &Pace) -> Result<(), Fault> {
        let mut expected = Some(reference.sealed.clone());
        let mut damage = None;
        for id in self.of(reference).into_iter().rev() {
            let next = expected.take().filter(|next| next.size() <= id.to);
            let check = |file: &PartFile| {
                pace(file.size()? as usize)?;
                let header = file.part()?.header;
                match &next {
                    Some(next) if header.tree_at(next.size()).as_ref() != Some(next) => {
                        Err(file.damaged(FOREIGN))
                    }
                    _ => Ok(header.before),
                }
            };
            let note = |fault: &Fault| damage = Some(fault.clone());
            let before = self.with_file(id, |file| check(file).inspect_err(note))?;
            expected = before.filter(|_| next.is_some());
        }
        damage.map_or(Ok(()), Err)
    }

    /// How many parts are encrypted. `stored` has the files as they are stored.
    pub fn encryption(&self, stored: &dyn Disk) -> Result<Progress, Fault> {
        let mut progress = Progress::default();
        for (_, is_encrypted) in self.with_encryption(stored)? {
            progress.count(is_encrypted);
        }
        Ok(progress)
    }

    /// Writes up to `max` parts again that are not encrypted. `stored` is as above.
    pub fn encrypt(&self, stored: &dyn Disk, max: usize) -> Result<(), Fault> {
        let all = self.with_encryption(stored)?.into_iter();
        for (id, _) in all.filter(|(_, is_encrypted)| !is_encrypted).take(max) {
            if let Some(part) = self.read(id)? {
                self.write(&part)?;
            }
        }
        Ok(())
    }

    fn with_encryption(&self, stored: &dyn Disk) -> Result<Vec<(PartId, bool)>, Fault> {
        let parts: Vec<_> = self.0.index.lock().all().collect();
        let mut found = vec![];
        for id in parts {
            let is_encrypted = if_present(is_encrypted(stored, &self.files()?.path(id)))?;
            found.extend(is_encrypted.map(|is_encrypted| (id, is_encrypted)));
        }
        Ok(found)
    }
}
