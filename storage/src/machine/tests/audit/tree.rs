//! Tests of the Merkle tree: proofs, pruning, loading, and random programs compared with the definition.

use std::collections::BTreeSet;

use meridian_audit::TILE_HASHES;
use meridian_core::command::AdminCommand;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::machine::tests::model::{Step, step};
use crate::machine::tests::replicas;

#[test]
fn pruning_removes_bodies_and_keeps_hashes_and_proofs() {
    let mut rig = audited();
    for i in 0..700 {
        rig.apply(&record(&proposal_of(put("a", &i.to_string()))));
    }
    rig.machine.publish();
    let mut leaves = trail(&rig).leaf_hashes(0, usize::MAX).unwrap();
    let held = trail(&rig);
    assert_eq!(leaves.len(), 701);
    rig.run(Command::Admin(AdminCommand::AuditPrune { cluster: false, before: 600 }));
    while rig.machine.reclaim(100) {}
    rig.history.flush().unwrap();
    let now = trail(&rig);
    assert_eq!(now.oldest_body(), 2 * TILE_HASHES);
    leaves.push(leaf_hash(&all(&now).last().unwrap().1));
    check_trail(&now, &leaves);
    assert!(
        all(&held).first().unwrap().0 >= 2 * TILE_HASHES,
        "pruned bodies are absent, the others unchanged"
    );
    let places = [(0, 702), (255, 256), (256, 701), (511, 700), (600, 601), (701, 702)];
    check_proofs(&now, &leaves, &places);
    let beyond =
        rig.run(Command::Admin(AdminCommand::AuditPrune { cluster: false, before: 9_999 }));
    assert_eq!(rejection(&beyond).code(), "AUDIT_OUT_OF_RANGE");
}

#[test]
#[ignore = "applies 66,000 entries, which takes a quarter of a minute; .ci/release runs it"]
fn a_tree_of_three_levels_of_tiles_is_proven_and_loaded_again() {
    let mut rig = audited();
    let size = TILE_HASHES * TILE_HASHES + TILE_HASHES * 2 + 3;
    let records: Vec<Bytes> = (0..size - 1)
        .map(|i| record(&proposal_of(Command::LeaseRevoke { id: i as i64 + 1 })))
        .collect();
    for record in &records {
        rig.apply(record);
    }
    rig.machine.publish();
    let now = trail(&rig);
    let leaves: Vec<Hash> = all(&now).iter().map(|(_, body)| leaf_hash(body)).collect();
    assert_eq!(leaves.len() as u64, size);
    assert_eq!(now.root(), naive_root(&leaves));
    let places = [
        (0, size),
        (TILE_HASHES * TILE_HASHES - 1, TILE_HASHES * TILE_HASHES),
        (TILE_HASHES * TILE_HASHES, size),
        (12_345, 60_000),
        (size - 1, size),
    ];
    check_proofs(&now, &leaves, &places);
    let again = Machine::load(&mut rig.rows(), empty_history(), Settings::default()).unwrap();
    assert_eq!(again.store().tenant(TenantId::DEFAULT).unwrap().audit().root(), now.root());
}

#[test]
fn rows_that_do_not_match_the_tree_are_rejected() {
    let mut rig = audited();
    for i in 0..300 {
        rig.apply(&record(&proposal_of(put("a", &i.to_string()))));
    }
    rig.machine.publish();
    let good = rig.rows();
    let load =
        |mut rows: SnapshotRows| Machine::load(&mut rows, empty_history(), Settings::default());
    assert!(load(good.clone()).is_ok());
    let trail_rows: Vec<usize> =
        (0..good.versions.len()).filter(|place| good.versions[*place].0.0 >> 30 != 0).collect();
    assert_eq!(trail_rows.len(), 302, "301 bodies and a tile");
    // A missing row is detected, and so is a changed row that influences the root.
    for gone in trail_rows.iter().step_by(50).chain(trail_rows.last()) {
        let mut rows = good.clone();
        rows.versions.remove(*gone);
        assert!(load(rows).is_err(), "row {gone} is missing");
    }
    for changed in [trail_rows[299], trail_rows[301]] {
        let mut rows = good.clone();
        let row = &mut rows.versions[changed].1;
        let mut bytes = row.key.to_vec();
        bytes[5] ^= 1;
        row.key = bytes.into();
        assert!(load(rows).is_err(), "row {changed} was changed");
    }
}

/// The expected number of records of a program: one per entry that is neither stale nor a repetition.
#[derive(Default)]
struct Expected {
    seen: BTreeSet<Vec<u8>>,
    leaves: usize,
}

impl Expected {
    fn take(&mut self, proposal: &Proposal, receipt: &Receipt) {
        let applied = matches!(receipt.verdict, Verdict::Applied(_));
        if let Some(id) = &proposal.request_id {
            let id = id.as_bytes().to_vec();
            if self.seen.contains(&id) {
                return;
            }
            if applied {
                self.seen.insert(id);
            }
        }
        let silent = matches!(
            proposal.command,
            Command::LeaseCheckpoint { .. } | Command::Admin(AdminCommand::AuditCheckpoint { .. })
        );
        self.leaves += usize::from(receipt.verdict != Verdict::Stale && !silent);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 8, ..ProptestConfig::default() })]

    #[test]
    fn the_tree_matches_the_records_regardless_of_restarts(
        steps in vec(step(), 1..80),
        timing in vec(0..8u8, 60),
        repeat in 1usize..8,
    ) {
        let mut steady = audited();
        let mut other = audited();
        let mut expected = Expected { leaves: 1, ..Expected::default() };
        for (i, step) in steps.iter().cycle().take(steps.len() * repeat).enumerate() {
            let command = match step {
                Step::Run(command) => command.clone(),
                Step::CompactBack(by) => Command::Compact { revision: 1 + by + i as i64 / 3 },
                Step::Publish => Command::Admin(AdminCommand::AuditPrune { cluster: false, before: i as u64 / 2 }),
                Step::Reclaim(_) => Command::LeaseCheckpoint { remaining: vec![(1, i as i64)] },
            };
            let mut proposal = proposal_of(command);
            if i % 4 == 0 {
                proposal = with_id(proposal, &format!("request-{}", i / 8));
            }
            if i % 7 == 6 {
                proposal.guards.rules_revision = Some(3);
            }
            let encoded = record(&proposal);
            let receipt = steady.apply(&encoded);
            steady.machine.publish();
            expected.take(&proposal, &receipt);
            prop_assert_eq!(&receipt, &other.apply(&encoded));
            match timing[i % timing.len()] {
                0 => other.machine.publish(),
                1 => { other.machine.reclaim(2); }
                2 => while other.machine.reclaim(100) {},
                3 => {
                    other.machine.publish();
                    other = replicas::restarted(&other);
                }
                4 => {
                    let mut late = Rig::new();
                    late.put("z", "1");
                    late.history.reset(&mut steady.rows()).unwrap();
                    late.machine.install(&mut steady.rows()).unwrap();
                    late.at = steady.at;
                    other = late;
                }
                _ => {}
            }
        }
        other.machine.publish();
        prop_assert_eq!(other.machine.digest(), steady.machine.digest());
        prop_assert_eq!(other.rows(), steady.rows());
        let leaves = trail(&steady).leaf_hashes(0, usize::MAX).unwrap();
        prop_assert_eq!(leaves.len(), expected.leaves);
        check_trail(&trail(&steady), &leaves);
        check_trail(&trail(&other), &leaves);
        let size = leaves.len() as u64;
        check_proofs(&trail(&other), &leaves, &[(0, size), (size / 2, size), (size / 3, size / 2 + 1)]);
    }
}

#[test]
fn pruned_bodies_of_the_cluster_leave_the_version_store() {
    let mut rig = audited();
    rig.apply(&record(&batch(1, 1, 1, &[TenantId::SYSTEM.0; 300])));
    rig.machine.publish();
    // A trail from before the pruning reads whatever is still stored.
    let held = rig.machine.store().audit();
    let prune = AdminCommand::AuditPrune { cluster: true, before: 300 };
    reply(&rig.apply(&record(&of_system(Command::Admin(prune)))));
    while rig.machine.reclaim(100) {}
    rig.history.flush().unwrap();
    assert_eq!(all(&held)[0].0, TILE_HASHES);
}
