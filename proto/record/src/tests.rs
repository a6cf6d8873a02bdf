//! Tests of records: round trips, rejection of invalid input, and copied memory.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod any;

use bytes::Bytes;
use meridian_audit::record::Origin;
use meridian_core::command::{Command, Guards, Proposal, Receipt, Verdict};
use meridian_core::key::Space;
use meridian_core::kv::Put;
use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use meridian_core::stamp::{RequestId, Stamp};
use meridian_core::txn::{Op, Txn};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use any::{any_proposal, any_receipt};

proptest! {
    #[test]
    fn a_proposal_is_unchanged_after_encoding_and_decoding(proposal in any_proposal()) {
        let record = proposal::encode(&proposal);
        let first = proposal.command.level() == level::FIRST && proposal.guards.lease_keys_revision.is_none();
        let version = if first { proposal::VERSION } else { proposal::VERSION_WITH_ORIGIN };
        prop_assert_eq!(record[0], version);
        let shared = proposal::decode_shared(&record).map(|(proposal, _)| proposal);
        prop_assert_eq!(shared.as_ref(), Ok(&proposal));
        prop_assert_eq!(proposal::decode(&record), Ok(proposal));
    }

    #[test]
    fn an_answer_is_unchanged_after_encoding_and_decoding(receipt in any_receipt()) {
        let record = answer::encode(&receipt).unwrap();
        prop_assert_eq!(record[0], answer::VERSION);
        prop_assert_eq!(answer::decode(&record), Ok(receipt));
    }

    #[test]
    fn arbitrary_data_never_causes_a_panic(mut rubbish in vec(any::<u8>(), 0..300)) {
        let _ = proposal::decode(&rubbish);
        let _ = answer::decode(&rubbish);
        if let Some(version) = rubbish.first_mut() {
            *version = 1;
        }
        let _ = proposal::decode(&rubbish);
        let _ = answer::decode(&rubbish);
    }

    #[test]
    fn a_damaged_record_causes_no_panic(
        proposal in any_proposal(),
        receipt in any_receipt(),
        at in any::<prop::sample::Index>(),
        bit in 0..8_u8,
    ) {
        for record in [proposal::encode(&proposal), answer::encode(&receipt).unwrap()] {
            let mut flipped = record.to_vec();
            flipped[at.index(record.len())] ^= 1 << bit;
            let _ = proposal::decode(&flipped);
            let _ = answer::decode(&flipped);
            let cut = &record[..at.index(record.len())];
            let _ = proposal::decode(cut);
            let _ = answer::decode(cut);
        }
    }
}

/// A proposal with every kind of byte field.
fn put_proposal() -> Proposal {
    Proposal {
        tenant: TenantId(1),
        request_id: Some(RequestId::new(Bytes::from_static(b"request")).unwrap()),
        actor: "anonymous".into(),
        stamp: Stamp { unix_ms: 1 },
        guards: Guards::default(),
        command: Command::Txn(Txn::single(Op::Put(Put {
            space: Space::RAW,
            key: Bytes::from_static(b"key"),
            value: Some(Bytes::from_static(b"value")),
            lease: Some(0),
            prev_kv: false,
        }))),
    }
}

#[test]
fn decoded_values_share_no_memory_with_the_record() {
    let record = proposal::encode(&put_proposal());
    let decoded = proposal::decode(&record).unwrap();
    // If a part were a slice of the record, the record would not be the only owner of its memory.
    assert!(record.is_unique());
    let inside = record.as_ptr_range();
    let Command::Txn(txn) = &decoded.command else { panic!("not a transaction") };
    let [Op::Put(put)] = txn.success.as_slice() else { panic!("not a put") };
    let value = put.value.as_ref().unwrap();
    for part in [&put.key, value, decoded.request_id.as_ref().unwrap().as_bytes()] {
        assert!(!inside.contains(&part.as_ptr()));
    }
    // The parts do not share memory with each other either.
    assert!(put.key.is_unique() && value.is_unique());
}

#[test]
fn only_transactions_share_the_memory_of_their_record() {
    let note = Bytes::from_static(b"a signed note");
    let checkpoint =
        meridian_core::command::AdminCommand::AuditCheckpoint { cluster: false, note, size: 1 };
    let checkpoint = Proposal { command: Command::Admin(checkpoint), ..put_proposal() };
    for (proposal, is_shared) in [(put_proposal(), true), (checkpoint, false)] {
        let record = proposal::encode(&proposal);
        let (decoded, _) = proposal::decode_shared(&record).unwrap();
        assert_eq!(decoded, proposal);
        assert_eq!(!record.is_unique(), is_shared);
    }
}

#[test]
fn an_unknown_version_is_reported() {
    assert_eq!(proposal::decode(&[]), Err(Unreadable::Empty));
    let mut record = proposal::encode(&put_proposal()).to_vec();
    record[0] = 5;
    assert_eq!(proposal::decode(&record), Err(Unreadable::Version { found: 5, known: 4 }));
    assert_eq!(answer::decode(&[9]), Err(Unreadable::Version { found: 9, known: 1 }));
}

#[test]
fn only_version_2_contains_the_origin_of_a_proposal() {
    let origin = Origin { member: 7, grant: "team#1".into(), ..Origin::default() };
    let record = proposal::encode_with_origin(&put_proposal(), &origin);
    let found = proposal::decode_with_origin(&record);
    assert_eq!(found, Ok((put_proposal(), Some(origin))));
    assert_eq!(proposal::decode(&record), Ok(put_proposal()));
    let plain = proposal::encode(&put_proposal());
    assert_eq!(proposal::decode_with_origin(&plain), Ok((put_proposal(), None)));

    let mut older = record.to_vec();
    older[0] = 1;
    assert_eq!(proposal::decode(&older), Err(Unreadable::Unknown));
    let mut newer = plain.to_vec();
    newer[0] = 2;
    let missing = Unreadable::Missing { what: "origin" };
    assert_eq!(proposal::decode(&newer), Err(missing));
}

#[test]
fn a_command_of_version_2_is_rejected_in_version_1() {
    let message = schema::Proposal {
        tenant: 1,
        command: Some(schema::proposal::Command::AuditSwitch(schema::AuditSwitch { on: true })),
        ..schema::Proposal::default()
    };
    let record = encode_versioned(proposal::VERSION, &message);
    assert_eq!(proposal::decode(&record), Err(Unreadable::Unknown));
}

#[test]
fn an_unknown_field_is_rejected() {
    let mut record = proposal::encode(&put_proposal()).to_vec();
    // Field 100, a varint.
    record.extend([0xa0, 0x06, 0x01]);
    assert_eq!(proposal::decode(&record), Err(Unreadable::Unknown));
}

#[test]
fn an_unknown_command_is_rejected() {
    let message = schema::Proposal { tenant: 1, ..schema::Proposal::default() };
    let record = encode_versioned(proposal::VERSION, &message);
    assert_eq!(proposal::decode(&record), Err(Unreadable::Missing { what: "command" }));
}

#[test]
fn impossible_parts_are_reported() {
    let of = |command| {
        let message = schema::Proposal { command: Some(command), ..schema::Proposal::default() };
        proposal::decode(&encode_versioned(proposal::VERSION, &message))
    };
    let alarm = schema::Alarm { member: 1, kind: 7, raised: true };
    let result = of(schema::proposal::Command::Alarm(alarm));
    assert_eq!(result, Err(Unreadable::Invalid { what: "kind of alarm" }));
    let delete = schema::TenantDelete { name: "NOT A NAME".into() };
    let result = of(schema::proposal::Command::TenantDelete(delete));
    assert_eq!(result, Err(Unreadable::Invalid { what: "tenant name" }));
    let put = schema::Put { space: 256, ..schema::Put::default() };
    let op = schema::Op { op: Some(schema::op::Op::Put(put)) };
    let txn = schema::Txn { success: vec![op], ..schema::Txn::default() };
    let result = of(schema::proposal::Command::Txn(txn));
    assert_eq!(result, Err(Unreadable::Invalid { what: "space" }));
}

#[test]
fn nesting_is_limited_before_the_stack_overflows() {
    let tower = |levels: usize| {
        let mut proposal = put_proposal();
        let Command::Txn(mut txn) = proposal.command else { panic!("not a transaction") };
        for _ in 1..levels {
            txn = Txn::single(Op::Txn(txn));
        }
        proposal.command = Command::Txn(txn);
        proposal
    };
    let deepest = tower(NESTING_MAX);
    assert_eq!(proposal::decode(&proposal::encode(&deepest)), Ok(deepest));
    let record = proposal::encode(&tower(NESTING_MAX + 1));
    assert_eq!(proposal::decode(&record), Err(Unreadable::TooDeep));
    // At a much greater depth, the protobuf decoder itself returns an error.
    let record = proposal::encode(&tower(200));
    assert!(matches!(proposal::decode(&record), Err(Unreadable::Damaged(_))));
}

#[test]
fn unapplied_proposals_have_no_answer() {
    let receipt = Receipt { log_id: LogId::default(), revision: 1, verdict: Verdict::Stale };
    assert_eq!(answer::encode(&receipt), None);
}
