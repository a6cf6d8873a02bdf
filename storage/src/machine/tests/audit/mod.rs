//! Tests of audit trails: every relevant entry gets a record, and the tree matches its definition, regardless of when
//! members publish, prune, restart or install snapshots.

mod commands;
mod parts;
mod tree;

use meridian_audit::proof;
use meridian_audit::record::{AuditAction, JournalPosition, Origin, Outcome, Record};
use meridian_audit::tree::{Hash, Tree, leaf_hash};
use meridian_core::command::{AdminCommand, AlarmKind};
use meridian_core::name::TenantName;
use meridian_core::tenant::{Quota, Retention};
use meridian_core::view::ClusterView;
use meridian_record::audit;

use super::*;
use crate::audit::Trail;

/// A machine whose default tenant is audited.
fn audited() -> Rig {
    let mut rig = Rig::new();
    rig.run(Command::Admin(AdminCommand::LevelRaise { level: 1, salt: [7; 32] }));
    rig.run(Command::Admin(AdminCommand::AuditSwitch { on: true }));
    rig
}

fn trail(rig: &Rig) -> Trail {
    rig.tenant().audit()
}

fn all(trail: &Trail) -> Vec<(u64, Bytes)> {
    trail.records(0, usize::MAX, usize::MAX).unwrap()
}

fn decoded(trail: &Trail) -> Vec<Record> {
    let bodies = all(trail).into_iter();
    bodies.map(|(_, body)| audit::decode(&body).unwrap()).collect()
}

fn actions(trail: &Trail) -> Vec<AuditAction> {
    decoded(trail).iter().map(|record| record.deed).collect()
}

fn naive_root(leaves: &[Hash]) -> Hash {
    let mut tree = Tree::default();
    for leaf in leaves {
        tree.append_leaf(*leaf);
    }
    tree.root()
}

/// Compares all data of a trail with its expected leaves.
fn check_trail(trail: &Trail, leaves: &[Hash]) {
    let size = leaves.len() as u64;
    assert_eq!(trail.size(), size);
    assert_eq!(trail.root(), naive_root(leaves));
    assert_eq!(trail.leaf_hashes(0, usize::MAX).unwrap(), leaves);
    let oldest = trail.oldest_body();
    let bodies = all(trail);
    let numbers: Vec<u64> = bodies.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, (oldest..size).collect::<Vec<_>>());
    for (number, body) in &bodies {
        assert_eq!(leaf_hash(body), leaves[*number as usize]);
    }
}

/// Checks proofs at several sizes with the verifier.
fn check_proofs(trail: &Trail, leaves: &[Hash], places: &[(u64, u64)]) {
    for (number, size) in places {
        let root = naive_root(&leaves[..*size as usize]);
        assert_eq!(trail.root_at(*size).unwrap(), Some(root));
        if *number < *size {
            let path = trail.inclusion(*number, *size).unwrap().unwrap();
            let leaf = leaves[*number as usize];
            let led = proof::root_from_inclusion(leaf, *number, *size, &path);
            assert_eq!(led, Some(root), "{number} in {size}");
        } else {
            assert_eq!(trail.inclusion(*number, *size).unwrap(), None);
        }
        let before = (*number).min(*size);
        if before > 0 {
            let path = trail.consistency(before, *size).unwrap().unwrap();
            let old = naive_root(&leaves[..before as usize]);
            assert!(
                proof::verify_consistency(before, *size, &old, &root, &path),
                "{before} to {size}"
            );
        }
    }
}

fn batch(node: u64, incarnation: u64, first_seq: u64, tenants: &[u32]) -> Proposal {
    let records = tenants.iter().zip(first_seq..).map(|(tenant, number)| {
        audit::encode(&Record {
            tenant: TenantId(*tenant),
            stamp: Stamp { unix_ms: number },
            log_id: None,
            actor: "user:ann".into(),
            origin: Origin { member: node, ..Origin::default() },
            request_id: None,
            deed: AuditAction::Denial,
            verb: None,
            object: "".into(),
            revision: 0,
            rules_revision: None,
            outcome: Outcome::Denied { code: "PERMISSION_DENIED".into() },
            rows: vec![],
            rows_count: 0,
            rows_root: None,
            sequence: Some(JournalPosition { incarnation, number }),
            more: 0,
        })
    });
    let command = Command::Admin(AdminCommand::AuditBatch {
        node,
        incarnation,
        first_seq,
        records: records.collect(),
    });
    Proposal { tenant: TenantId::SYSTEM, ..proposal_of(command) }
}

fn of_system(command: Command) -> Proposal {
    Proposal { tenant: TenantId::SYSTEM, ..proposal_of(command) }
}

#[test]
fn every_entry_that_counts_leaves_a_record_and_a_stale_one_none() {
    let mut rig = audited();
    rig.put("a", "1");
    rig.run(Command::LeaseRevoke { id: 99 });
    let mut stale = proposal_of(put("a", "2"));
    stale.guards.rules_revision = Some(77);
    assert_eq!(rig.apply(&record(&stale)).verdict, Verdict::Stale);
    rig.machine.publish();

    let found = decoded(&trail(&rig));
    assert_eq!(
        found.iter().map(|record| record.deed).collect::<Vec<_>>(),
        [AuditAction::Audit, AuditAction::Txn, AuditAction::LeaseRevoke]
    );
    assert_eq!(found[1].outcome, Outcome::Done);
    assert_eq!((found[1].revision, found[1].rows_count), (2, 1));
    assert_eq!(found[1].log_id.map(|at| at.index), Some(3));
    let code = "LEASE_NOT_FOUND".into();
    assert_eq!(found[2].outcome, Outcome::Refused { code });
}

#[test]
fn a_request_that_comes_twice_leaves_one_record() {
    let mut rig = audited();
    let once = record(&with_id(proposal_of(put("a", "1")), "r"));
    assert_eq!(rig.apply(&once), {
        let again = rig.apply(&once);
        rig.machine.publish();
        again
    });
    assert_eq!(actions(&trail(&rig)), [AuditAction::Audit, AuditAction::Txn]);
}

#[test]
fn a_record_contains_the_origin_of_its_proposal() {
    let mut rig = audited();
    let origin = Origin {
        member: 7,
        reason: "on call".into(),
        ticket: "T-1".into(),
        grant: "team#3".into(),
        ..Origin::default()
    };
    let proposal = proposal_of(put("a", "1"));
    rig.apply(&proposal::encode_with_origin(&proposal, &origin));
    rig.machine.publish();
    assert_eq!(decoded(&trail(&rig))[1].origin, origin);
}

#[test]
fn plans_made_before_the_trail_began_are_stale() {
    let mut rig = audited();
    let early = proposal::encode(&proposal_of(put("a", "1")));
    assert_eq!(rig.apply(&early).verdict, Verdict::Stale);
    rig.machine.publish();
    assert_eq!(actions(&trail(&rig)), [AuditAction::Audit]);
}

#[test]
fn nothing_is_written_before_the_level_and_without_rules() {
    let mut rig = Rig::new();
    rig.put("a", "1");
    for command in [
        Command::Admin(AdminCommand::AuditSwitch { on: true }),
        Command::Admin(AdminCommand::AuditPrune { cluster: false, before: 0 }),
    ] {
        let receipt = rig.run(command);
        assert_eq!(rejection(&receipt).code(), "LEVEL_TOO_LOW");
    }
    rig.run(Command::Admin(AdminCommand::LevelRaise { level: 1, salt: [7; 32] }));
    rig.put("a", "2");
    assert_eq!(trail(&rig).size(), 0);
    assert!(!rig.tenant().is_audited());
    assert_eq!(rig.machine.store().cluster().level(), 1);
}

#[test]
fn the_first_rule_begins_the_trail_and_is_its_first_record() {
    let mut rig = Rig::new();
    rig.run(Command::Admin(AdminCommand::LevelRaise { level: 1, salt: [7; 32] }));
    let Op::Put(mut rule) = put_op("role", "x", 0) else { panic!() };
    rule.space = Space::ACCESS;
    rig.run(Command::Txn(Txn::single(Op::Put(rule))));
    rig.put("a", "1");
    assert_eq!(actions(&trail(&rig)), [AuditAction::Access, AuditAction::Txn]);
    // The cluster is audited too, because its rules are in this tenant.
    rig.apply(&record(&of_system(Command::Admin(AdminCommand::Alarm {
        member: 3,
        kind: AlarmKind::NoSpace,
        raised: true,
    }))));
    rig.machine.publish();
    assert_eq!(actions(&rig.machine.store().audit()), [AuditAction::Alarm]);
}

#[test]
fn disabling_the_trail_is_its_last_record() {
    let mut rig = audited();
    rig.put("a", "1");
    rig.run(Command::Admin(AdminCommand::AuditSwitch { on: false }));
    rig.put("a", "2");
    let found = decoded(&trail(&rig));
    assert_eq!(found.len(), 3);
    assert_eq!((found[2].deed, &*found[2].object), (AuditAction::Audit, "off"));
    rig.run(Command::Admin(AdminCommand::AuditSwitch { on: true }));
    assert_eq!(trail(&rig).size(), 4);
}

#[test]
fn deleting_a_tenant_removes_its_trail_and_is_recorded_for_the_cluster() {
    let mut rig = audited();
    let name = || TenantName::new("t").unwrap();
    let create = of_system(Command::Admin(AdminCommand::TenantCreate {
        name: name(),
        quota: Quota::default(),
        retention: Retention::default(),
    }));
    rig.apply(&record(&create));
    let in_tenant = |command| Proposal { tenant: TenantId(2), ..proposal_of(command) };
    rig.apply(&record(&in_tenant(Command::Admin(AdminCommand::AuditSwitch { on: true }))));
    rig.apply(&record(&in_tenant(put("a", "1"))));
    rig.machine.publish();
    let tenant = rig.machine.store().tenant(TenantId(2)).unwrap();
    assert_eq!(tenant.audit().size(), 2);
    rig.apply(&record(&of_system(Command::Admin(AdminCommand::TenantDelete { name: name() }))));
    rig.machine.publish();
    rig.history.flush().unwrap();
    assert_eq!(
        actions(&rig.machine.store().audit()),
        [AuditAction::TenantCreate, AuditAction::TenantDelete]
    );
    let left = rig.rows();
    assert!(left.versions.iter().all(|(number, _)| number.0 & 0xff != 2));
    assert!(left.facts.iter().all(|(key, _)| key[0] != 0x14 || key[4] != 2));
}

#[test]
fn no_value_reaches_a_record_or_a_tile() {
    let mut rig = audited();
    let canary = "canary-7c1f9a";
    for i in 0..300 {
        rig.apply(&record(&proposal_of(put(&format!("k{i}"), canary))));
    }
    rig.machine.publish();
    for (number, row) in rig.rows().versions {
        if number.0 >> 30 != 0 {
            let found = row.key.windows(canary.len()).any(|w| w == canary.as_bytes());
            assert!(!found);
        }
    }
}
