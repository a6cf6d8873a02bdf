//! Tests of sealed trails: they answer like a trail without parts, survive crashes, and never serve
//! a damaged part.

use std::path::{Path, PathBuf};

use meridian_core::level;

use super::*;
use crate::audit::{Part, PartId, Parts, Reference, SPAN_RECORDS, parts_dir};
use crate::disk::{Disk, EncryptedDisk, FaultyDisk};
use crate::machine::tests::replicas::restarted;
use crate::row::{RowPosition, Series};
use crate::seal::{Plain, Scrambled};
use crate::snapshot::{self, SnapshotFile};
use crate::stored_state::{self, SnapshotDirectory};

fn snapshots() -> &'static Path {
    Path::new("/member/snapshots")
}

fn path(id: PartId) -> PathBuf {
    parts_dir(snapshots()).join(format!("{id}.part"))
}

/// An audited machine with a directory for parts.
struct Member {
    rig: Rig,
    disk: FaultyDisk,
}

impl Member {
    fn new() -> Self {
        let mut member = Self::of(Rig::new(), FaultyDisk::new());
        member.enable();
        member
    }

    fn of(rig: Rig, disk: FaultyDisk) -> Self {
        let member = Self { rig, disk };
        member.parts().attach(Arc::new(member.disk.clone()), parts_dir(snapshots())).unwrap();
        member.parts().delete_obsolete().unwrap();
        member
    }

    /// Starts a member whose version store is on the disk, too.
    fn start(disk: &FaultyDisk) -> Self {
        let settings = history::Settings { disk: Arc::new(disk.clone()), ..Default::default() };
        let (dir, seal) = (Path::new("/member/history"), Arc::new(Plain));
        let stored = SnapshotDirectory { disk, path: snapshots() };
        let machine = stored_state::load(dir, settings, seal, stored, LogId::default());
        let machine = machine.unwrap().unwrap();
        let (history, index) = (machine.store().history().clone(), machine.applied().index);
        Self::of(Rig { machine, history, at: LogId { term: 1, index } }, disk.clone())
    }

    fn enable(&mut self) {
        let level = level::AUDIT_PARTS;
        self.rig.run(Command::Admin(AdminCommand::LevelRaise { level, salt: [7; 32] }));
        self.rig.run(Command::Admin(AdminCommand::AuditSwitch { on: true }));
    }

    /// A member with parts that end at these sizes, and ten records after them.
    fn with_parts(ends: &[u64]) -> Self {
        let mut member = Self::new();
        for end in ends {
            member.grow_to(end + 10);
            member.seal().unwrap();
        }
        member
    }

    fn parts(&self) -> Parts {
        self.rig.machine.store().audit_parts().clone()
    }

    fn trail(&self) -> Trail {
        trail(&self.rig)
    }

    fn reference(&self) -> Reference {
        self.trail().reference().unwrap()
    }

    fn ids(&self) -> Vec<PartId> {
        self.parts().of(&self.reference())
    }

    /// Appends short records, which is much faster than applying entries.
    fn grow_to(&mut self, size: u64) {
        for number in self.trail().size()..size {
            let body = Bytes::from(format!("record {number}"));
            self.rig.machine.append(self.rig.at, TenantId::DEFAULT, body);
        }
        self.rig.machine.publish();
    }

    fn prune(&mut self, before: u64) {
        reply(&self.rig.run(Command::Admin(AdminCommand::AuditPrune { cluster: false, before })));
    }

    /// Seals and writes a snapshot, as a member does.
    fn seal(&mut self) -> Result<SnapshotFile, Fault> {
        let (pin, mut frozen) = (self.rig.history.pin(), self.rig.machine.freeze());
        frozen.seal(&self.parts(), &pin)?;
        let file = snapshot::write(&self.disk, snapshots(), 1, &frozen, &pin)?;
        drop(pin);
        self.rig.machine.release_sealed(&frozen);
        while self.rig.machine.reclaim_audit_rows(200) {}
        self.rig.history.flush()?;
        Ok(file)
    }

    /// The bytes of a snapshot, without sealing.
    fn snapshot(&self) -> Vec<u8> {
        let (disk, pin) = (FaultyDisk::new(), self.rig.history.pin());
        let file = snapshot::write(&disk, snapshots(), 1, &self.rig.machine.freeze(), &pin);
        disk.content(&file.unwrap().path).unwrap()
    }

    fn complete(&mut self) -> Result<Bytes, Fault> {
        let file = self.seal()?;
        snapshot::complete(&self.disk, &file, &self.parts(), 0)?.read(0, usize::MAX)
    }
}

/// Compares all records, and proofs between these places, with those of a trail without parts.
fn check_equal(sealed: &Trail, whole: &Trail, places: &[u64]) {
    assert_eq!(all(sealed), all(whole));
    let leaves = whole.leaf_hashes(0, usize::MAX).unwrap();
    assert_eq!(sealed.leaf_hashes(0, usize::MAX).unwrap(), leaves);
    for number in places {
        assert_eq!(sealed.records(*number, 3, 1).unwrap(), whole.records(*number, 3, 1).unwrap());
        assert_eq!(sealed.root_at(*number).unwrap(), whole.root_at(*number).unwrap());
        for size in [number + 1, whole.size()] {
            let proofs = |trail: &Trail| {
                (trail.inclusion(*number, size).unwrap(), trail.consistency(*number, size).unwrap())
            };
            assert_eq!(proofs(sealed), proofs(whole), "{number} in {size}");
        }
    }
}

fn is_missing<T>(result: &Result<T, Fault>) -> bool {
    matches!(result, Err(Fault::AuditPartMissing { .. }))
}

#[test]
fn a_sealed_trail_answers_like_a_whole_one_after_pruning_and_restarts() {
    let (mut sealed, mut whole) = (Member::new(), Member::new());
    for (size, pruned) in [(300, 0), (1_100, 600), (1_280, 0), (2_400, 1_800)] {
        for member in [&mut sealed, &mut whole] {
            member.grow_to(size);
            member.prune(pruned);
        }
        let places = [0, 1, 255, 256, size / 2, size - 257, size - 1];
        sealed = Member::of(restarted(&sealed.rig), sealed.disk);
        let held = sealed.trail();
        check_equal(&held, &whole.trail(), &places);

        sealed.seal().unwrap();
        for id in sealed.parts().unpruned(&sealed.reference()) {
            sealed.parts().prune(id, sealed.trail().oldest_body()).unwrap();
        }
        check_equal(&sealed.trail(), &whole.trail(), &places);
        check_equal(&held, &whole.trail(), &places);
        assert_eq!(sealed.rig.machine.digest(), whole.rig.machine.digest());
        assert!(sealed.complete().unwrap() == whole.snapshot(), "at {size}");
    }

    let names = sealed.disk.list(&parts_dir(snapshots())).unwrap();
    let bodies = names.iter().map(|name| name.trim_end_matches(".part").parse::<PartId>().unwrap());
    assert_eq!(bodies.map(|id| id.to - id.first_body).sum::<u64>(), 2_304 - 1_792);
    let file = whole.seal().unwrap();
    assert!(whole.disk.content(&file.path).unwrap() == sealed.snapshot(), "cut elsewhere");
}

#[test]
fn a_long_trail_is_migrated_and_leaves_only_its_last_records_in_the_state() {
    let (mut sealed, mut whole) = (Member::new(), Member::new());
    let size = 4 * SPAN_RECORDS + 300;
    whole.grow_to(size);
    sealed.grow_to(size);

    // The member restarts after the first part.
    let (pin, mut frozen) = (sealed.rig.history.pin(), sealed.rig.machine.freeze());
    assert!(frozen.seal_part(TenantId::DEFAULT, &sealed.parts(), &pin).unwrap());
    sealed.rig.machine.release_sealed(&frozen);
    sealed.rig.machine.reclaim_audit_rows(100);
    drop(pin);
    let mut sealed = Member::of(restarted(&sealed.rig), sealed.disk);

    assert!(sealed.complete().unwrap() == whole.snapshot());
    assert_eq!(sealed.ids().len(), 5);
    assert!(sealed.snapshot().len() < 3_000);
    let first_row = |series: Series| {
        let rows = sealed.rig.history.rows(series.of(TenantId::DEFAULT), RowPosition::default(), 1);
        rows.unwrap().first().map(|row| row.at.revision as u64)
    };
    assert_eq!((first_row(Series::Bodies), first_row(Series::Tiles)), (Some(size - 44), None));
    for number in [SPAN_RECORDS - 1, SPAN_RECORDS, 3 * SPAN_RECORDS + 700, size - 1] {
        let path = sealed.trail().inclusion(number, size).unwrap().unwrap();
        let leaf = leaf_hash(&sealed.trail().records(number, 1, 1).unwrap()[0].1);
        let root = proof::root_from_inclusion(leaf, number, size, &path);
        assert_eq!(root, Some(whole.trail().root()));
    }
}

#[test]
fn nothing_is_sealed_below_the_level() {
    let mut member = Member::of(audited(), FaultyDisk::new());
    member.grow_to(600);
    let file = member.seal().unwrap();
    assert_eq!(member.trail().sealed(), 0);
    assert!(!snapshot::refers_to_parts(&member.disk, &file.path).unwrap());
}

#[test]
fn no_record_is_lost_by_a_crash_at_any_step_of_sealing_and_pruning() {
    let mut first = Member::start(&FaultyDisk::new());
    first.enable();
    first.grow_to(600);
    first.seal().unwrap();
    first.grow_to(900);
    first.prune(256);
    first.rig.history.flush().unwrap();
    let (records, before) = (all(&first.trail()), first.disk.clone());
    let leaves = first.trail().leaf_hashes(0, usize::MAX).unwrap();
    drop(first);
    before.restart();
    let work = |member: &mut Member| {
        member.seal()?;
        let unpruned = member.parts().unpruned(&member.reference());
        unpruned.into_iter().try_for_each(|id| member.parts().prune(id, 256))
    };

    for step in 0.. {
        let disk = before.fork();
        let mut member = Member::start(&disk);
        disk.power_off_at(disk.changes() + step / 2);
        let is_complete = work(&mut member).is_ok();
        drop(member);
        // A killed process, and a loss of power.
        if step % 2 == 0 {
            disk.restart();
        } else {
            disk.crash(step);
        }

        let mut member = Member::start(&disk);
        assert_eq!(all(&member.trail()), records, "step {step}");
        work(&mut member).unwrap();
        check_trail(&member.trail(), &leaves);
        assert_eq!(disk.list(&parts_dir(snapshots())).unwrap().len(), 2, "step {step}");
        if is_complete {
            assert!(step > 30, "only {step} steps");
            break;
        }
    }
}

#[test]
fn sealing_and_pruning_on_a_full_disk_lose_nothing_and_continue_with_space() {
    let mut member = Member::with_parts(&[512]);
    member.grow_to(900);
    member.prune(256);
    let (records, id) = (all(&member.trail()), member.ids()[0]);

    for left in [0, 100] {
        member.disk.fill_up_to(left);
        assert!(member.seal().is_err() && member.parts().prune(id, 256).is_err());
        assert_eq!(all(&member.trail()), records);
        assert_eq!(member.disk.list(&parts_dir(snapshots())).unwrap(), [format!("{id}.part")]);
    }

    member.disk.set_capacity(None);
    member.seal().unwrap();
    member.parts().prune(id, 256).unwrap();
    assert_eq!((member.trail().sealed(), all(&member.trail())), (768, records));
}

#[test]
fn a_snapshot_has_the_intact_parts_on_both_sides_of_a_damaged_one() {
    // The hashes in the first part need several rows.
    let mut member = Member::with_parts(&[2_048, 2_304, 2_560]);
    member.prune(1_792);
    member.parts().prune(member.ids()[0], 1_792).unwrap();
    let (file, ids) = (member.seal().unwrap(), member.ids());
    member.disk.flip(&path(ids[1]), 50, 1);

    let saved = snapshot::attach_parts(&member.disk, &file, &member.parts(), 0).unwrap();
    let copy = Path::new("/member/copy");
    member.disk.create(copy).unwrap().write_at(&saved.read(0, usize::MAX).unwrap(), 0).unwrap();

    let parts = Parts::open(Arc::new(FaultyDisk::new()), parts_dir(snapshots())).unwrap();
    let mut add = |part| parts.add(&member.reference(), part);
    assert_eq!(snapshot::attached_parts(&member.disk, copy, &mut add).unwrap(), 256);
    assert_eq!(parts.of(&member.reference()), [ids[0], ids[2]]);
}

#[test]
fn every_flipped_byte_of_a_part_is_found() {
    let mut member = Member::with_parts(&[512]);
    member.prune(256);
    member.parts().prune(member.ids()[0], 256).unwrap();
    let id = member.ids()[0];
    let (bytes, intact) = (member.disk.content(&path(id)).unwrap(), member.parts().read(id));
    let tile = member.parts().tile(id.tenant, 256).unwrap();
    assert!(intact.unwrap().is_some());

    for byte in (0..200).chain((200..bytes.len()).step_by(37)) {
        let disk = member.disk.fork();
        disk.flip(&path(id), byte, (byte % 8) as u8);
        let parts = Parts::open(Arc::new(disk), parts_dir(snapshots())).unwrap();
        // A compressed frame has a few bits without a meaning.
        if parts.read(id).unwrap().is_some() {
            assert!(byte > 256 * 32, "byte {byte}");
            assert_eq!(parts.tile(id.tenant, 256).unwrap().bodies, tile.bodies);
        }
    }
    for size in [0, 50, bytes.len() - 1] {
        assert!(Part::verify(id, Bytes::copy_from_slice(&bytes[..size]), "a test").is_err());
    }
}

#[test]
fn a_lost_part_is_an_error_until_it_is_copied_from_a_member_with_other_boundaries() {
    let other = Member::with_parts(&[256, 1_024, 1_536]);
    for is_deleted in [false, true] {
        let mut member = Member::with_parts(&[512, 768, 1_280]);
        let (lost, whole) = (member.ids()[1], member.complete().unwrap());
        if is_deleted {
            member.disk.remove(&path(lost)).unwrap();
        } else {
            member.disk.flip(&path(lost), 150, 1);
        }

        let trail = member.trail();
        assert!(is_missing(&trail.records(500, 100, usize::MAX)));
        assert!(is_missing(&trail.inclusion(600, 1_290)) && is_missing(&member.complete()));
        assert_eq!(member.parts().gaps(&member.reference()), [lost.records()]);
        assert_eq!(member.parts().has_damaged_files(), !is_deleted);
        assert_eq!(trail.records(768, 999, usize::MAX).unwrap().len(), 522);
        assert_eq!(trail.root_at(1_000).unwrap(), other.trail().root_at(1_000).unwrap());

        member.parts().copy_from(&other.parts(), &member.reference()).unwrap();
        assert!(member.complete().unwrap() == whole);
        member.parts().verify(&member.reference(), &(Arc::new(|_| Ok(())) as _)).unwrap();
    }
}

#[test]
fn a_part_of_another_trail_is_rejected() {
    let member = Member::with_parts(&[256, 512]);
    let mut other = Member::new();
    other.rig.put("another", "history");
    other.grow_to(256);
    other.seal().unwrap();
    let id = other.ids()[0];
    let foreign = other.parts().read(id).unwrap().unwrap();

    member.disk.remove(&path(id)).unwrap();
    member.disk.create(&path(id)).unwrap().write_at(foreign.bytes(), 0).unwrap();
    let verified = member.parts().verify(&member.reference(), &(Arc::new(|_| Ok(())) as _));
    assert!(verified.unwrap_err().is_damage());
    assert!(member.parts().add(&member.reference(), foreign).unwrap_err().is_damage());
    assert_eq!(member.parts().gaps(&member.reference()), [id.records()]);
}

#[test]
fn a_restored_state_gets_no_records_from_after_its_end() {
    let (restored, later) = (Member::with_parts(&[512]), Member::with_parts(&[1_024]));
    let parts = Parts::open(Arc::new(FaultyDisk::new()), parts_dir(snapshots())).unwrap();
    parts.copy_from(&later.parts(), &restored.reference()).unwrap();
    assert_eq!(parts.of(&later.reference()), restored.ids());
}

#[test]
fn parts_are_deleted_with_their_tenant() {
    let mut member = Member::with_parts(&[256]);
    let (name, tenant) = (TenantName::new("shop").unwrap(), TenantId(2));
    let before_creation = member.rig.machine.freeze();
    let (quota, retention) = (Quota::default(), Retention::default());
    let create = AdminCommand::TenantCreate { name: name.clone(), quota, retention };
    reply(&member.rig.apply(&record(&of_system(Command::Admin(create)))));
    for _ in 0..256 {
        member.rig.machine.append(member.rig.at, tenant, "record".into());
    }
    member.rig.machine.publish();
    member.seal().unwrap();

    // A member that replays its log has parts of tenants that it does not know yet.
    before_creation.delete_orphaned(&member.parts()).unwrap();
    assert!(member.parts().tenants().contains(&tenant));

    let delete = AdminCommand::TenantDelete { name };
    reply(&member.rig.apply(&record(&of_system(Command::Admin(delete)))));
    member.rig.machine.publish();
    member.rig.machine.freeze().delete_orphaned(&member.parts()).unwrap();
    let names = member.disk.list(&parts_dir(snapshots())).unwrap();
    assert_eq!(names, [format!("{}.part", member.ids()[0])]);
}

#[test]
fn existing_parts_are_encrypted() {
    let member = Member::with_parts(&[256, 512]);
    let disk = EncryptedDisk::new(Arc::new(member.disk.clone()), Arc::new(Scrambled));
    let parts = Parts::open(Arc::new(disk), parts_dir(snapshots())).unwrap();
    let plain = member.disk.content(&path(member.ids()[0])).unwrap();
    for remaining in [1, 0] {
        parts.encrypt(&member.disk, 1).unwrap();
        assert_eq!(parts.encryption(&member.disk).unwrap().plain, remaining);
    }
    assert_eq!(parts.read(member.ids()[0]).unwrap().unwrap().bytes(), &plain);
}

#[test]
fn the_formats_are_unchanged() {
    let frozen = crate::history::tests::frozen::bytes;
    let mut member = Member::with_parts(&[256, 768]);
    member.prune(512);
    member.parts().prune(member.ids()[1], 512).unwrap();
    let written = member.snapshot();
    assert!(frozen("snapshot-4.bin", &written) == written);

    // Format 3 has the same rows, with prefixes and with whole keys.
    let rows = |bytes: &[u8]| {
        let (disk, path, mut rows) = (FaultyDisk::new(), Path::new("/copy/file"), vec![]);
        disk.create_dir_all(Path::new("/copy")).unwrap();
        disk.create(path).unwrap().write_at(bytes, 0).unwrap();
        let mut file = snapshot::open(&disk, path).unwrap();
        let mut collect = |series, row| {
            rows.push((series, row));
            Ok(())
        };
        file.versions(&mut collect).unwrap();
        (file.facts().unwrap(), rows)
    };
    for name in ["snapshot-3-prefixes.bin", "snapshot-3.bin"] {
        assert_eq!(rows(&frozen(name, &written)), rows(&written), "{name}");
    }

    // Another version of zstd may compress differently, so the part is only read.
    let id = member.ids()[1];
    assert_eq!(id.to_string(), "1-000000000256-000000000512-000000000768");
    let bytes = frozen("audit-part-1.bin", &member.disk.content(&path(id)).unwrap());
    let parts = Parts::open(Arc::new(FaultyDisk::new()), parts_dir(snapshots())).unwrap();
    parts.add(&member.reference(), Part::verify(id, bytes.into(), "frozen").unwrap()).unwrap();
    assert_eq!(parts.tile(id.tenant, 512).unwrap().bodies[1], "record 513");
}

#[test]
fn parts_are_only_fetched_while_a_quarter_more_than_the_reserve_is_free() {
    let disk = FaultyDisk::new();
    let parts = Parts::open(Arc::new(disk.clone()), parts_dir(snapshots())).unwrap();
    for (free_bytes, has_space) in [(5_001, true), (5_000, false), (0, false)] {
        disk.fill_up_to(free_bytes);
        assert_eq!(parts.check_space(4_000).is_ok(), has_space, "{free_bytes}");
    }
}
