//! Tests which commands create records on which trail, and the commands for trails.

use std::collections::HashSet;

use meridian_core::command::{AdminCommand, JournalPosition, MemberRecord};
use meridian_core::kv::Delete;

use super::*;

#[test]
fn every_command_creates_the_expected_audit_records() {
    let name = |name: &str| TenantName::new(name).unwrap();
    let (quota, retention) = (Quota::default(), Retention::default());
    let delete = Delete { space: Space::RAW, range: KeyRange::all(), prev_kv: false };
    // The command, whether it is a command for the cluster, and whether it creates a record.
    let commands = [
        (put("a", "1"), false, true),
        (Command::Sequence(vec![step("a", put_op("a", "2", 0))]), false, true),
        (Command::Txn(Txn::single(Op::Delete(delete))), false, true),
        (Command::LeaseGrant { id: 5, ttl_seconds: 9 }, false, true),
        (Command::LeaseCheckpoint { remaining: vec![(5, 3)] }, false, false),
        (Command::LeaseRevoke { id: 5 }, false, true),
        (Command::Compact { revision: 2 }, false, true),
        (
            Command::Admin(AdminCommand::TenantCreate { name: name("t"), quota, retention }),
            true,
            true,
        ),
        (
            Command::Admin(AdminCommand::TenantChange {
                name: name("t"),
                quota: Some(quota),
                retention: None,
            }),
            true,
            true,
        ),
        // The tenants have the same keys, so nothing is written to their own trails.
        (
            Command::Admin(AdminCommand::TenantSwap {
                first: name("default"),
                second: name("t"),
                ranges: vec![(Space::RAW, KeyRange::all())],
                txns: None,
            }),
            true,
            true,
        ),
        (Command::Admin(AdminCommand::TenantDelete { name: name("t") }), true, true),
        (
            Command::Admin(AdminCommand::Alarm {
                member: 1,
                kind: AlarmKind::NoSpace,
                raised: true,
            }),
            true,
            true,
        ),
        (Command::Admin(AdminCommand::MemberPublish(MemberRecord::default())), true, false),
        (Command::Admin(AdminCommand::MemberForget { id: 1 }), true, true),
        (
            Command::Admin(AdminCommand::HostsSet(meridian_core::host::Hosts::default())),
            true,
            false,
        ),
        (Command::Admin(AdminCommand::LevelRaise { level: 1, salt: [7; 32] }), true, true),
        (Command::Admin(AdminCommand::AuditSwitch { on: true }), false, true),
        (batch(1, 1, 1, &[]).command, true, false),
        (
            Command::Admin(AdminCommand::AuditCheckpoint {
                cluster: false,
                note: Bytes::from_static(b"note"),
                size: 1,
            }),
            false,
            false,
        ),
        (Command::Admin(AdminCommand::AuditPrune { cluster: false, before: 0 }), false, true),
        (
            Command::Admin(AdminCommand::AuditGap {
                node: 1,
                incarnation: 1,
                reason: "burnt".into(),
            }),
            true,
            true,
        ),
        (Command::Admin(AdminCommand::AuditSigner { member: 1, key: [7; 32] }), true, true),
        (
            Command::Admin(AdminCommand::AuditTaken {
                tenant: TenantId::DEFAULT,
                sink: "file".into(),
                before: 1,
            }),
            true,
            false,
        ),
    ];
    let mut rig = audited();
    let mut kinds = HashSet::new();
    for (command, cluster, leaves) in commands {
        kinds.insert(match &command {
            Command::Admin(admin) => (None, Some(std::mem::discriminant(admin))),
            other => (Some(std::mem::discriminant(other)), None),
        });
        let before = (trail(&rig).size(), rig.machine.store().audit().size());
        let tenant = if cluster { TenantId::SYSTEM } else { TenantId::DEFAULT };
        let receipt = rig.apply(&record(&Proposal { tenant, ..proposal_of(command.clone()) }));
        assert!(matches!(receipt.verdict, Verdict::Applied(_)), "{receipt:?}");
        rig.machine.publish();
        let after = (trail(&rig).size(), rig.machine.store().audit().size());
        let more = u64::from(leaves);
        let wanted =
            if cluster { (before.0, before.1 + more) } else { (before.0 + more, before.1) };
        assert_eq!(after, wanted, "{command:?}");
        // This match does not compile if a new command is missing here.
        match command {
            Command::Txn(_)
            | Command::Sequence(_)
            | Command::LeaseGrant { .. }
            | Command::LeaseRevoke { .. }
            | Command::LeaseCheckpoint { .. }
            | Command::Compact { .. }
            | Command::Admin(
                AdminCommand::TenantCreate { .. }
                | AdminCommand::TenantChange { .. }
                | AdminCommand::TenantDelete { .. }
                | AdminCommand::TenantSwap { .. }
                | AdminCommand::Alarm { .. }
                | AdminCommand::MemberPublish(_)
                | AdminCommand::MemberForget { .. }
                | AdminCommand::HostsSet(_)
                | AdminCommand::LevelRaise { .. }
                | AdminCommand::AuditSwitch { .. }
                | AdminCommand::AuditBatch { .. }
                | AdminCommand::AuditCheckpoint { .. }
                | AdminCommand::AuditPrune { .. }
                | AdminCommand::AuditGap { .. }
                | AdminCommand::AuditSigner { .. }
                | AdminCommand::AuditTaken { .. },
            ) => {}
        }
    }
    assert_eq!(kinds.len(), 22, "every command is tested");
}

fn step(operation: &str, op: Op) -> meridian_core::command::Step {
    meridian_core::command::Step { txn: Txn::single(op), operation: operation.into() }
}

#[test]
fn each_step_of_a_sequence_has_its_revision_and_record_until_one_is_rejected() {
    let mut rig = audited();
    let (revision, known) = (rig.tenant().view().revision(), decoded(&trail(&rig)).len());
    let steps = vec![
        step("first", put_op("a", "1", 0)),
        step("second", put_op("a", "2", 0)),
        step("without its lease", put_op("b", "3", 77)),
        step("not reached", put_op("c", "4", 0)),
    ];
    let receipt = rig.apply(&record(&proposal_of(Command::Sequence(steps))));
    assert!(matches!(receipt.verdict, Verdict::Applied(_)), "{receipt:?}");
    assert_eq!(receipt.revision, revision + 2);
    rig.machine.publish();

    let values = |at| Vec::from_iter(rig.all(at).unwrap().kvs.into_iter().map(|kv| kv.value));
    assert_eq!([values(revision + 1), values(0)], [["1"], ["2"]]);
    let records = decoded(&trail(&rig));
    let records = records[known..].iter().map(|it| (&*it.object, it.revision, it.rows.len()));
    let expected = [
        ("first", revision + 1, 1),
        ("second", revision + 2, 1),
        ("without its lease", revision + 2, 0),
    ];
    assert_eq!(Vec::from_iter(records), expected);
}

#[test]
fn batches_of_members_are_taken_in_order_and_once() {
    let mut rig = audited();
    let expected = |receipt: &Receipt| match rejection(receipt) {
        Rejection::AuditOutOfOrder { expected } => *expected,
        other => panic!("{other}"),
    };
    assert_eq!(expected(&rig.apply(&record(&batch(3, 9, 2, &[1])))), 1);
    reply(&rig.apply(&record(&batch(3, 9, 1, &[1, 0, 1]))));
    // A repeated batch is not applied again.
    assert_eq!(expected(&rig.apply(&record(&batch(3, 9, 1, &[1, 0, 1])))), 4);
    reply(&rig.apply(&record(&batch(3, 9, 4, &[1]))));
    // A record of a removed tenant goes to the trail of the cluster.
    reply(&rig.apply(&record(&batch(3, 9, 5, &[42]))));
    // A new incarnation begins with number 1; the previous one is a gap until the gap is closed.
    reply(&rig.apply(&record(&batch(3, 10, 1, &[]))));
    rig.machine.publish();
    let cluster = rig.machine.store().cluster();
    let journal = |incarnation, last_seq| JournalPosition { node: 3, incarnation, last_seq };
    assert_eq!(cluster.journals(), [journal(9, 5), journal(10, 0)]);
    let denials =
        |trail: &Trail| actions(trail).iter().filter(|d| **d == AuditAction::Denial).count();
    assert_eq!(denials(&trail(&rig)), 3);
    assert_eq!(denials(&rig.machine.store().audit()), 2);

    let gap = of_system(Command::Admin(AdminCommand::AuditGap {
        node: 3,
        incarnation: 9,
        reason: "the disk burnt".into(),
    }));
    reply(&rig.apply(&record(&gap)));
    let again = rig.apply(&record(&gap));
    assert_eq!(rejection(&again).code(), "AUDIT_JOURNAL_NOT_FOUND");
    rig.machine.publish();
    assert_eq!(rig.machine.store().cluster().journals(), [journal(10, 0)]);
}

#[test]
fn a_batch_of_another_journal_is_rejected() {
    let mut rig = audited();
    let good = batch(3, 9, 1, &[1, 1]);
    let Command::Admin(AdminCommand::AuditBatch { records, .. }) = &good.command else { panic!() };
    let as_of = |node, incarnation, records: Vec<Bytes>| {
        of_system(Command::Admin(AdminCommand::AuditBatch {
            node,
            incarnation,
            first_seq: 1,
            records,
        }))
    };
    let mut swapped = records.clone();
    swapped.swap(0, 1);
    let mut invalid = records.clone();
    invalid[1] = Bytes::from_static(b"\x01rubbish");
    for bad in [
        as_of(4, 9, records.clone()),
        as_of(3, 8, records.clone()),
        as_of(3, 9, swapped),
        as_of(3, 9, invalid),
    ] {
        let receipt = rig.apply(&record(&bad));
        assert_eq!(rejection(&receipt), &Rejection::UnknownProposal);
    }
    rig.machine.publish();
    assert_eq!(actions(&trail(&rig)), [AuditAction::Audit]);
    reply(&rig.apply(&record(&good)));
}

#[test]
fn checkpoints_move_forward_within_the_tree() {
    let mut rig = audited();
    for i in 0..5 {
        rig.put("a", &i.to_string());
    }
    let mut keep = |size| {
        rig.run(Command::Admin(AdminCommand::AuditCheckpoint {
            cluster: false,
            note: Bytes::from_static(b"no note"),
            size,
        }))
    };
    assert_eq!(rejection(&keep(7)).code(), "AUDIT_OUT_OF_RANGE");
    reply(&keep(4));
    assert_eq!(rejection(&keep(3)).code(), "AUDIT_OUT_OF_RANGE");
    reply(&keep(6));
    assert_eq!(trail(&rig).checkpoint(), None, "an invalid checkpoint is not returned");
    let root = trail(&rig).root();
    let note = meridian_audit::checkpoint::Checkpoint { origin: "test".into(), size: 6, root };
    let note = Bytes::from(note.note(&[]));
    rig.run(Command::Admin(AdminCommand::AuditCheckpoint {
        cluster: false,
        note: note.clone(),
        size: 6,
    }));
    let kept = trail(&rig).checkpoint().unwrap();
    assert_eq!((kept.size, kept.root, kept.note), (6, root, note));
}

#[test]
fn waiting_readers_of_a_trail_are_woken_when_it_grows() {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    let mut rig = audited();
    let before = trail(&rig);
    let mut changed = pin!(before.changed());
    let mut cx = Context::from_waker(Waker::noop());
    assert_eq!(changed.as_mut().poll(&mut cx), Poll::Pending);
    rig.put("a", "1");
    assert_eq!(changed.as_mut().poll(&mut cx), Poll::Ready(()));
    assert_eq!((before.size(), trail(&rig).size()), (1, 2));
}
