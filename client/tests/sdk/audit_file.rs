//! Export files of the audit trail: an unchanged file is valid, a changed one is not.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use bytes::Bytes;
use meridian_client::audit::verify::{InvalidExport, Trust, Verified, file};
use meridian_client::audit::{Checkpoint, VerifierKey};
use meridian_domain::access::verb::Verb;
use meridian_domain::audit::record::{AuditAction, JournalPosition, Origin, Outcome, Record, Row};
use meridian_domain::audit::tree::{Hash, Tree, leaf_hash};
use meridian_domain::audit::verify::VerificationError;
use meridian_domain::key::Space;
use meridian_domain::name::TenantId;
use meridian_domain::revision::LogId;
use meridian_domain::stamp::Stamp;
use meridian_proto::api::export::{Head, Writer};
use meridian_proto::record::audit::{decode, encode};

const ORIGIN: &str = "meridian/7f3a/tenant/1";

/// A member that signs checkpoints.
struct Signer {
    pair: Ed25519KeyPair,
    key: VerifierKey,
}

impl Signer {
    fn new(seed: u8) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let key = VerifierKey {
            name: format!("meridian/7f3a/{seed:x}"),
            public: pair.public_key().as_ref().try_into().unwrap(),
        };
        Self { pair, key }
    }

    fn note(&self, size: u64, root: Hash) -> String {
        let checkpoint = Checkpoint { origin: ORIGIN.into(), size, root };
        let signature = self.pair.sign(checkpoint.text().as_bytes());
        let line = self.key.line(signature.as_ref().try_into().unwrap());
        checkpoint.note(&[line])
    }
}

fn record(index: u64) -> Bytes {
    encode(&Record {
        tenant: TenantId(1),
        stamp: Stamp { unix_ms: 1_000 + index },
        log_id: Some(LogId { term: 1, index }),
        actor: "user:ann".into(),
        origin: Origin { member: 7, ..Origin::default() },
        request_id: None,
        deed: AuditAction::Txn,
        verb: Some(Verb::Write),
        object: "".into(),
        revision: index as i64 + 2,
        rules_revision: Some(3),
        outcome: Outcome::Done,
        rows: vec![Row {
            space: Space::RAW,
            key: format!("k{index}").into(),
            before: None,
            after: Some([index as u8; 32]),
        }],
        rows_count: 1,
        rows_root: None,
        sequence: (index % 5 == 4).then_some(JournalPosition { incarnation: 9, number: index }),
        more: 0,
    })
}

/// A record that the cluster has written itself.
fn system_record(index: u64, object: &str) -> Bytes {
    let record = decode(&record(index)).unwrap();
    let (actor, object) = ("system".into(), object.into());
    encode(&Record { actor, object, deed: AuditAction::Audit, ..record })
}

/// The records of an export file.
struct Run {
    from: u64,
    to: u64,
    /// The bodies of the records before this one are pruned.
    oldest: u64,
    /// Sizes of the checkpoints.
    signed: Vec<u64>,
}

impl Run {
    fn file(&self, signer: &Signer, record: impl Fn(u64) -> Bytes) -> Vec<u8> {
        let mut tree = Tree::default();
        for index in 0..self.from {
            tree.append(&record(index));
        }
        let subtrees = tree.roots().to_vec();
        let mut roots = vec![(self.from, tree.root())];
        for index in self.from..self.to {
            tree.append(&record(index));
            roots.push((index + 1, tree.root()));
        }
        let mut writer = Writer::begin(&Head {
            cluster: 0x7f3a,
            tenant: TenantId(1),
            name: "default".into(),
            origin: ORIGIN.into(),
            from: self.from,
            to: self.to,
            made_unix_ms: 5,
            root: tree.root(),
            subtrees,
        });
        writer.key(&signer.key.to_string());
        for (size, root) in roots {
            if size > self.from {
                let body = record(size - 1);
                let kept = size > self.oldest;
                writer.record(size - 1, &leaf_hash(&body), kept.then_some(&body[..]));
            }
            if self.signed.contains(&size) {
                writer.checkpoint(&signer.note(size, root));
            }
        }
        writer.end();
        writer.take()
    }
}

fn small() -> Run {
    Run { from: 3, to: 12, oldest: 5, signed: vec![3, 7, 12] }
}

fn verify(file_bytes: &[u8], trust: &Trust) -> Result<Verified, InvalidExport> {
    file(file_bytes, trust, &mut |_, _| ())
}

#[test]
fn an_unchanged_file_is_verified() {
    let signer = Signer::new(1);
    let bytes = small().file(&signer, record);
    let verified = verify(&bytes, &Trust::default()).unwrap();
    assert_eq!((verified.records, verified.pruned), (7, 2));
    assert_eq!((verified.checkpoints, verified.signed), (3, Some(12)));
    assert_eq!(verified.signers, std::slice::from_ref(&signer.key.name));
    assert!(verified.keys_of_its_own);
    let trust = Trust { keys: vec![signer.key], checkpoints: vec![] };
    assert!(!verify(&bytes, &trust).unwrap().keys_of_its_own);
}

#[test]
fn every_byte_flipped_in_turn_is_found() {
    let bytes = small().file(&Signer::new(1), record);
    for at in 0..bytes.len() {
        let flip = [0x01, 0x80, 0xff][at % 3];
        let mut changed = bytes.clone();
        changed[at] ^= flip;
        let outcome = verify(&changed, &Trust::default());
        assert!(outcome.is_err(), "byte {at} ^ {flip:#x} was not found");
    }
}

#[test]
fn a_changed_record_is_named() {
    let bytes = small().file(&Signer::new(1), record);
    for index in 5..12 {
        let body = record(index);
        let at = bytes.windows(body.len()).position(|window| window == &body[..]).unwrap();
        let mut changed = bytes.clone();
        changed[at + body.len() / 2] ^= 1;
        match verify(&changed, &Trust::default()) {
            Err(InvalidExport::Misfit(VerificationError::Record { index: found })) => {
                assert_eq!(found, index);
            }
            other => panic!("record {index}: {other:?}"),
        }
    }
}

/// SplitMix64, for the same mutations in each run.
struct Chance(u64);

impl Chance {
    fn next(&mut self, below: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % below as u64) as usize
    }
}

/// Returns the position of each frame.
fn frames(bytes: &[u8]) -> Vec<std::ops::Range<usize>> {
    let mut found = vec![];
    let mut at = 16;
    while at < bytes.len() {
        let length = u32::from_le_bytes(bytes[at + 1..at + 5].try_into().unwrap());
        let end = at + 5 + length as usize;
        found.push(at..end);
        at = end;
    }
    found
}

/// Applies a random change: flips a bit; inserts or removes bytes; swaps, removes, duplicates or moves frames;
/// truncates the file.
fn mutate(bytes: &[u8], frames: &[std::ops::Range<usize>], chance: &mut Chance) -> Vec<u8> {
    let mut parts: Vec<Vec<u8>> = frames.iter().map(|f| bytes[f.clone()].to_vec()).collect();
    let (one, other) = (chance.next(parts.len()), chance.next(parts.len()));
    match chance.next(8) {
        0 => parts.swap(one, other),
        1 => drop(parts.remove(one)),
        2 => parts.insert(other, parts[one].clone()),
        3 => {
            let moved = parts.remove(one);
            parts.insert(other.min(parts.len()), moved);
        }
        4 => parts.truncate(one),
        5 => {
            let at = chance.next(parts[one].len());
            parts[one][at] ^= 1 << chance.next(8);
        }
        6 => {
            let length = 1 + chance.next(40);
            let at = chance.next(parts[one].len());
            parts[one]
                .splice(at..at, (0..length).map(|_| chance.next(256) as u8).collect::<Vec<_>>());
        }
        _ => {
            let at = chance.next(parts[one].len());
            let end = (at + 1 + chance.next(40)).min(parts[one].len());
            parts[one].drain(at..end);
        }
    }
    let mut changed = bytes[..16].to_vec();
    changed.extend(parts.concat());
    if chance.next(20) == 0 {
        changed.truncate(chance.next(changed.len()));
    }
    changed
}

#[test]
fn random_mutations_are_found() {
    mutations_are_found(1_000);
}

#[test]
#[ignore = "needs half a minute; .ci/release runs it"]
fn ten_thousand_random_mutations_are_found() {
    mutations_are_found(10_000);
}

fn mutations_are_found(count: usize) {
    let run = Run { from: 0, to: 100, oldest: 20, signed: vec![32, 50, 51, 100] };
    let bytes = run.file(&Signer::new(1), record);
    let frames = frames(&bytes);
    let mut chance = Chance(42);
    let mut tried = 0;
    while tried < count {
        let changed = mutate(&bytes, &frames, &mut chance);
        if changed == bytes {
            continue;
        }
        tried += 1;
        let outcome = verify(&changed, &Trust::default());
        assert!(outcome.is_err(), "mutation {tried} was not found");
    }
}

/// An attacker with the signing keys can create a valid file, but cannot change checkpoints outside of the cluster.
#[test]
fn a_trail_rewritten_with_the_clusters_own_keys_is_detected_by_an_external_checkpoint() {
    let signer = Signer::new(1);
    let held = |size: u64| {
        let mut tree = Tree::default();
        for index in 0..size {
            tree.append(&record(index));
        }
        Checkpoint { origin: ORIGIN.into(), size, root: tree.root() }
    };
    let forged = |index: u64| {
        if index == 6 { record(600) } else { record(index) }
    };
    let forged = small().file(&signer, forged);
    let without_checkpoints = verify(&forged, &Trust::default());
    assert!(without_checkpoints.is_ok(), "{without_checkpoints:?}: the file is valid on its own");
    let with = |size: u64| Trust { keys: vec![], checkpoints: vec![held(size)] };
    let found = verify(&forged, &with(9));
    assert!(matches!(found, Err(InvalidExport::Outside { size: 9 })), "{found:?}");
    // An older checkpoint is not affected by the change, and one after the end of the file cannot be compared.
    assert_eq!(verify(&forged, &with(5)).unwrap().outside, [5]);
    assert_eq!(verify(&forged, &with(13)).unwrap().unreached, [13]);
    let valid = small().file(&signer, record);
    assert_eq!(verify(&valid, &with(9)).unwrap().outside, [9]);
}

/// A restored cluster has another id, and so do its trees. Their records continue.
#[test]
fn a_checkpoint_of_the_cluster_before_a_restore_proves_the_trail() {
    let signer = Signer::new(1);
    let earlier = |size: u64, changed: bool| {
        let mut tree = Tree::default();
        for index in 0..size {
            tree.append(&record(if changed { index + 100 } else { index }));
        }
        let origin = "meridian/beef/tenant/1".into();
        Trust { keys: vec![], checkpoints: vec![Checkpoint { origin, size, root: tree.root() }] }
    };
    let continues = |origin: &'static str| {
        move |index: u64| {
            let text = format!("continues {origin} at size 6");
            if index == 7 { system_record(index, &text) } else { record(index) }
        }
    };
    let restored = small().file(&signer, continues("meridian/beef/tenant/1"));
    let verified = verify(&restored, &earlier(5, false)).unwrap();
    assert_eq!(
        (verified.outside, verified.continues),
        (vec![5], vec!["meridian/beef/tenant/1".into()])
    );
    let rewritten = verify(&restored, &earlier(5, true));
    assert!(matches!(rewritten, Err(InvalidExport::Outside { size: 5 })), "{rewritten:?}");

    let other = small().file(&signer, continues("meridian/cafe/tenant/1"));
    for unrelated in [earlier(5, true), earlier(13, false)] {
        let error = verify(&other, &unrelated);
        assert!(matches!(error, Err(InvalidExport::Elsewhere { .. })), "{error:?}");
    }
}

#[test]
fn a_file_without_a_trusted_signature_is_rejected() {
    let bytes = small().file(&Signer::new(2), record);
    let trust = Trust { keys: vec![Signer::new(1).key], checkpoints: vec![] };
    let error = verify(&bytes, &trust);
    assert!(matches!(error, Err(InvalidExport::Stranger { .. })), "{error:?}");
}

#[test]
fn reordered_records_of_a_member_are_reported() {
    // The hashes are valid, but the journal numbers show the original order.
    let turned = |index: u64| match index {
        4 => record(9),
        9 => record(4),
        _ => record(index),
    };
    let run = Run { from: 0, to: 12, oldest: 0, signed: vec![12] };
    let bytes = run.file(&Signer::new(1), turned);
    let error = verify(&bytes, &Trust::default());
    let expected =
        VerificationError::Sequence { index: 9, member: 7, incarnation: 9, last: 9, found: 4 };
    match error {
        Err(InvalidExport::Misfit(found)) => assert_eq!(found, expected),
        other => panic!("{other:?}"),
    }
}
