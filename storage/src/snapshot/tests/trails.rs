//! Tests of snapshots with audit trails (format 2).

use meridian_audit::record::Origin;
use meridian_core::command::{AdminCommand, Command, Guards, Proposal};
use meridian_core::kv::Put;
use meridian_core::stamp::Stamp;
use meridian_core::txn::{Op, Txn};
use meridian_record::proposal;

use super::*;
use crate::machine::{Machine, Settings as MachineSettings};

/// A machine whose tenant `default` has a tile, bodies after it, a checkpoint and pruned bodies; and its history.
fn machine() -> (Machine, History) {
    let history = History::in_memory(small_settings()).unwrap();
    let mut machine = Machine::new(history.clone(), MachineSettings::default());
    let put = |value: String| {
        Command::Txn(Txn::single(Op::Put(Put {
            space: Space::RAW,
            key: "k".into(),
            value: Some(value.into()),
            lease: Some(0),
            prev_kv: false,
        })))
    };
    let mut commands = vec![
        Command::Admin(AdminCommand::LevelRaise { level: 1, salt: [7; 32] }),
        Command::Admin(AdminCommand::AuditSwitch { on: true }),
    ];
    commands.extend((0..300).map(|n| put(n.to_string())));
    commands.push(Command::Compact { revision: 300 });
    commands.push(Command::Admin(AdminCommand::AuditPrune { cluster: false, before: 256 }));
    commands.push(Command::Admin(AdminCommand::AuditCheckpoint {
        cluster: false,
        note: "note".into(),
        size: 300,
    }));
    for (index, command) in (1..).zip(commands) {
        let proposal = Proposal {
            tenant: TenantId::DEFAULT,
            request_id: None,
            actor: "user:ann".into(),
            stamp: Stamp { unix_ms: index },
            guards: Guards::default(),
            command,
        };
        let record = proposal::encode_with_origin(&proposal, &Origin::default());
        machine.apply(LogId { term: 1, index }, &record);
    }
    machine.publish();
    (machine, history)
}

fn snapshot_of(machine: &Machine, history: &History) -> (FaultyDisk, SnapshotFile) {
    let disk = FaultyDisk::new();
    let pin = history.pin();
    let file = write(&disk, &dir(), 77, &machine.freeze(), &pin).unwrap();
    (disk, file)
}

fn trail(machine: &Machine) -> crate::audit::Trail {
    let store = machine.store();
    store.tenant(TenantId::DEFAULT).unwrap().audit()
}

#[test]
fn format_two_is_unchanged() {
    let (machine, history) = machine();
    let (disk, file) = snapshot_of(&machine, &history);
    let bytes = disk.content(&file.path).unwrap();
    assert_eq!(bytes[8], 2);
    let frozen = crate::history::tests::frozen::bytes("snapshot-2.bin", &bytes);
    assert!(bytes == frozen, "the bytes of format 2 have changed");
}

#[test]
fn a_member_continues_the_trail_from_a_snapshot() {
    let (machine, history) = machine();
    // Pruned bodies that are not removed yet are not part of the snapshot.
    let (disk, file) = snapshot_of(&machine, &history);
    let mut rows = open(&disk, &file.path).unwrap();
    let other_history = History::in_memory(small_settings()).unwrap();
    other_history.reset(&mut rows).unwrap();
    let loaded =
        Machine::load(&mut rows, other_history.clone(), MachineSettings::default()).unwrap();
    let (before, after) = (trail(&machine), trail(&loaded));
    assert_eq!((after.size(), after.root()), (before.size(), before.root()));
    assert_eq!(after.oldest_body(), 256);
    let all = |trail: &crate::audit::Trail| trail.records(0, 9_999, usize::MAX).unwrap();
    assert_eq!(all(&after), all(&before));
    assert_eq!(after.leaf_hashes(0, 9_999).unwrap(), before.leaf_hashes(0, 9_999).unwrap());
    let (other, twin) = snapshot_of(&loaded, &other_history);
    assert!(other.content(&twin.path) == disk.content(&file.path), "the same bytes");
    let inspection = inspect(&disk, &file.path).unwrap();
    assert_eq!(inspection.tenants.len(), 1, "audit trails are not counted as tenants");
}

#[test]
fn every_flipped_byte_of_a_trail_is_found() {
    let (machine, history) = machine();
    let (disk, file) = snapshot_of(&machine, &history);
    let size = disk.content(&file.path).unwrap().len();
    for byte in (0..size).step_by(61) {
        let bad = disk.fork();
        bad.flip(&file.path, byte, (byte % 8) as u8);
        assert!(open(&bad, &file.path).is_err(), "byte {byte}");
    }
}
