//! Disk faults: slow flushes, I/O errors, full disks, corrupted data and lost disks. In each run at most one member
//! loses data that was flushed.

use meridian_domain::view::ClusterView;
use meridian_simulated::random::SeededRng;
use meridian_storage::disk::Disk as _;
use meridian_storage::disk::faulty::{Call, DiskError};

use super::disk::FlushDuration;
use super::nemesis::{Action, Nemesis};

/// The size of a disk sector, in bytes.
const SECTOR: usize = 512;

impl Nemesis {
    pub(super) fn slow_disk_down(&mut self) {
        let Some(number) = self.target() else { return };
        let max_us = *self.rng.one_of(&[50_000, 500_000, 5_000_000, 20_000_000]).unwrap_or(&50_000);
        let flush_duration = FlushDuration { min_us: max_us / 10, max_us };
        let time = self.rng.between(500, 6_000);
        self.trace(|| format!("the disk of m{number} is slow for {time} ms: {flush_duration:?}"));
        if let Some(member) = self.cluster.members.get(number) {
            member.disk.set_flush_duration(flush_duration);
        }
        self.cluster.record.count("slow disks");
        self.schedule(time, Action::RestoreFlushDuration(number));
    }

    pub(super) fn fail_disk_call(&mut self) {
        let Some(number) = self.target() else { return };
        let call = *self
            .rng
            .one_of(&[Call::Read, Call::Write, Call::Sync, Call::Sync, Call::SyncDir, Call::Name])
            .unwrap_or(&Call::Sync);
        let nth = self.rng.between(1, 20);
        self.trace(|| format!("disk call {nth} of the kind {call:?} fails on m{number}"));
        self.cluster.add_disk_fault(number);
        if let Some(member) = self.cluster.members.get(number) {
            member.disk.inner.fail_nth(call, nth, DiskError::Io);
        }
        self.cluster.record.count("disk errors");
    }

    /// Injects one misdirected read: it returns data from another offset in the file.
    pub(super) fn misdirect_read(&mut self) {
        let Some(number) = self.target() else { return };
        if self.voters() < 3 || std::mem::replace(&mut self.has_injected_data_loss, true) {
            return;
        }
        let nth = self.rng.between(1, 10);
        self.trace(|| format!("disk read {nth} on m{number} returns data from another offset"));
        self.cluster.add_disk_fault(number);
        self.cluster.persistently_faulty_disks.insert(number);
        self.cluster.corrupted_disks.insert(number);
        if let Some(member) = self.cluster.members.get(number) {
            member.disk.inner.fail_nth(Call::Read, nth, DiskError::Misdirected);
        }
        self.cluster.record.count("misdirected reads");
    }

    pub(super) fn fill_disk(&mut self) {
        let Some(number) = self.target() else { return };
        let free_bytes = self.rng.below(256 * 1024);
        let time = self.rng.between(1_000, 8_000);
        self.trace(|| {
            format!("the disk of m{number} has only {free_bytes} free bytes for {time} ms")
        });
        self.cluster.add_disk_fault(number);
        self.cluster.persistently_faulty_disks.insert(number);
        if let Some(member) = self.cluster.members.get(number) {
            member.disk.inner.fill_up_to(free_bytes);
        }
        self.cluster.record.count("full disks");
        self.schedule(time, Action::FreeDiskSpace(number));
    }

    /// Corrupts stored data of a stopped member: a sector or some bits that were flushed earlier. This happens to at
    /// most one member per run.
    pub(super) fn corrupt_data(&mut self) {
        let Some(number) = self.target() else { return };
        if self.voters() < 3 || std::mem::replace(&mut self.has_injected_data_loss, true) {
            return;
        }
        self.cluster.kill(number, false);
        self.cluster.add_disk_fault(number);
        self.cluster.persistently_faulty_disks.insert(number);
        self.cluster.corrupted_disks.insert(number);
        let Some(member) = self.cluster.members.get(number) else {
            return;
        };
        let dir = std::path::PathBuf::from(format!("/m{number}"));
        let mut files = vec![];
        for folder in ["wal", "snapshots", "versions/a", "versions/b"] {
            let dir = dir.join(folder);
            let mut names = member.disk.list(&dir).unwrap_or_default();
            names.retain(|name| {
                ["wal", "snapshot", "manifest", "note", "rows"]
                    .iter()
                    .any(|end| name.ends_with(end))
            });
            if folder == "wal" {
                // Exclude the newest segment: damage at the end of the log cannot be distinguished from a write that a
                // crash interrupted.
                let newest = names.iter().filter(|name| name.ends_with(".wal")).max().cloned();
                names.retain(|name| Some(name) != newest.as_ref());
            }
            files.extend(names.into_iter().map(|name| dir.join(name)));
        }
        let Some(path) = self.rng.one_of(&files).cloned() else {
            return;
        };
        let size = member.disk.inner.content(&path).map_or(0, |bytes| bytes.len()) as u64;
        let name = path.display().to_string();
        let disk = &member.disk.inner;
        let sector = |rng: &mut SeededRng| rng.below(size / SECTOR as u64 + 1) as usize * SECTOR;
        match self.rng.below(3) {
            0 => {
                // A misdirected write: one sector contains the data of another.
                let (from, to) = (sector(&mut self.rng), sector(&mut self.rng));
                let content = disk.content(&path).unwrap_or_default();
                let end = content.len().min(from + SECTOR);
                disk.overwrite(&path, to, content.get(from..end).unwrap_or_default());
                self.trace(|| {
                    format!("the sector of {name} at {to} contains the data of the one at {from}")
                });
            }
            1 => {
                // A lost write: the sector contains zeros.
                let to = sector(&mut self.rng);
                disk.overwrite(&path, to, &[0; SECTOR]);
                self.trace(|| format!("the sector of {name} at {to} contains zeros"));
            }
            _ => {
                let flips = self.rng.between(1, 4);
                for _ in 0..flips {
                    let (byte, bit) = (self.rng.below(size), self.rng.below(8));
                    disk.flip(&path, byte as usize, bit as u8);
                }
                self.trace(|| format!("{flips} bits of {name} are flipped"));
            }
        }
        self.cluster.record.count("corrupted files");
        self.schedule(500, Action::StartMember(number));
        // Without another member, the cluster only continues if this one helps itself.
        if self.rng.below(2) == 0
            && let Some(other) = self.target().filter(|other| *other != number)
        {
            self.cluster.kill(other, false);
            self.cluster.record.count("corrupted files while another member is down");
            let after = self.rng.between(2_000, 8_000);
            self.schedule(after, Action::StartMember(other));
        }
    }

    /// Restarts a member with its old id and an empty disk. This is done only if all members know the instance id of
    /// the old disk, so that they can reject the new one.
    pub(super) fn wipe_disk(&mut self) {
        let Some(number) = self.target() else { return };
        let members = self.cluster.current_members();
        let Some(member) = self.cluster.members.get(number) else {
            return;
        };
        let (id, instance) = (member.id, member.instance);
        let serving = self.cluster.record.serving_members();
        let known = serving.iter().filter(|member| {
            let members = member.store.cluster().members();
            members.iter().any(|m| m.id == id && m.instance == instance)
        });
        if self.has_injected_data_loss || self.voters() < 3 || known.count() < members.len() {
            return;
        }
        self.has_injected_data_loss = true;
        self.trace(|| format!("m{number} restarts with an empty disk"));
        self.cluster.kill(number, true);
        self.cluster.add_disk_fault(number);
        self.cluster.persistently_faulty_disks.insert(number);
        self.cluster.wipe(number);
        self.cluster.record.count("wiped disks");
        self.schedule(300, Action::StartMember(number));
        // A member that only accepts connections is never informed that the others reject it. An operator would notice
        // that it does not serve, and replace it.
        self.schedule(3_000, Action::ReplaceMember(number));
    }

    /// Reports a violation if a member with an empty disk was admitted under its old id. It has lost its votes and log
    /// entries, so the cluster must reject it.
    pub(super) fn check_rejection(&mut self, number: usize) {
        let serving = self.cluster.record.serving_members();
        let is_admitted = serving
            .iter()
            .any(|member| member.number == number && member.replica.status().applied.index > 0);
        if is_admitted {
            let text = format!("m{number} lost its disk and was admitted again under its old id");
            self.cluster.record.violation(text);
        }
    }
}
