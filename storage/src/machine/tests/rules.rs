//! Tests of the rules revision: which changes increase it, and which plans become stale.

use meridian_access::document::{Location, encode};
use meridian_access::policy::AuthState;
use meridian_core::command::AdminCommand;
use meridian_core::kv::Delete;
use meridian_core::level;
use meridian_core::tenant::{Quota, Retention};
use meridian_core::txn::{Compare, Operand, Relation};
use meridian_core::view::ClusterView;

use super::*;
use crate::machine::key_writer::ROWS_MAX;

fn write(space: Space, key: &'static [u8], value: Bytes) -> Command {
    Command::Txn(Txn::single(Op::Put(Put {
        space,
        key: Bytes::from_static(key),
        value: Some(value),
        lease: Some(0),
        prev_kv: false,
    })))
}

fn rules(rig: &Rig) -> u64 {
    rig.tenant().view().rules_revision()
}

#[test]
fn only_a_change_of_rules_moves_the_rules_revision() {
    let mut rig = Rig::new();
    let value = || Bytes::from_static(b"v");
    rig.put("k", "v");
    rig.run(write(Space::CREDENTIALS, b"token/t", value()));
    assert_eq!(rules(&rig), 0);
    rig.run(write(Space::ACCESS, b"role/r", value()));
    assert_eq!(rules(&rig), 1);
    let delete = |key: &'static [u8]| {
        Command::Txn(Txn::single(Op::Delete(Delete {
            space: Space::ACCESS,
            range: KeyRange::single(Bytes::from_static(key)),
            prev_kv: false,
        })))
    };
    rig.run(delete(b"role/none"));
    assert_eq!(rules(&rig), 1);
    rig.run(delete(b"role/r"));
    assert_eq!(rules(&rig), 2);
}

#[test]
fn a_plan_made_under_older_rules_is_stale() {
    let mut rig = Rig::new();
    let guarded = |command, tenant, planned| {
        let mut proposal = proposal_of(command);
        proposal.tenant = tenant;
        proposal.guards.rules_revision = Some(planned);
        record(&proposal)
    };
    let value = || Bytes::from_static(b"v");
    let first = write(Space::ACCESS, b"role/a", value());
    let second = write(Space::ACCESS, b"role/b", value());
    let applied = rig.apply(&guarded(first, TenantId::DEFAULT, 0));
    assert!(matches!(applied.verdict, Verdict::Applied(_)));
    let late = rig.apply(&guarded(second.clone(), TenantId::DEFAULT, 0));
    assert_eq!(late.verdict, Verdict::Stale);
    let late = rig.apply(&guarded(put("k", "v"), TenantId::DEFAULT, 0));
    assert_eq!(late.verdict, Verdict::Stale);
    let again = rig.apply(&guarded(second, TenantId::DEFAULT, 1));
    assert!(matches!(again.verdict, Verdict::Applied(_)));
    rig.machine.publish();
    assert_eq!((rules(&rig), rig.all(0).unwrap().count), (2, 0));

    // The rules on the cluster are those of the tenant `default`.
    let create = || {
        Command::Admin(AdminCommand::TenantCreate {
            name: meridian_core::name::TenantName::new("b").unwrap(),
            quota: Quota::default(),
            retention: Retention::default(),
        })
    };
    let late = rig.apply(&guarded(create(), TenantId::SYSTEM, 1));
    assert_eq!(late.verdict, Verdict::Stale);
    let created = rig.apply(&guarded(create(), TenantId::SYSTEM, 2));
    assert!(matches!(created.verdict, Verdict::Applied(_)));
}

#[test]
fn revoking_a_lease_is_stale_after_another_key_was_attached() {
    let mut rig = Rig::new();
    let lease = |id, ttl_seconds| Command::LeaseGrant { id, ttl_seconds };
    let hang = |key: &'static str| {
        Command::Txn(Txn::single(Op::Put(Put {
            space: Space::RAW,
            key: key.into(),
            value: Some(Bytes::from_static(b"v")),
            lease: Some(7),
            prev_kv: false,
        })))
    };
    let end = |expected_order| {
        let mut proposal = proposal_of(Command::LeaseRevoke { id: 7 });
        proposal.guards.lease_keys_revision = Some(expected_order);
        record(&proposal)
    };
    rig.run(lease(7, 60));
    let expected_order = rig.run(hang("own")).revision;
    let later = rig.run(hang("another's")).revision;
    assert_eq!(rig.apply(&end(expected_order)).verdict, Verdict::Stale);
    let ended = rig.apply(&end(later));
    assert!(matches!(ended.verdict, Verdict::Applied(_)));
    rig.machine.publish();
    assert_eq!(rig.all(0).unwrap().count, 0);
}

#[test]
fn the_rules_revision_survives_a_restart() {
    let mut rig = Rig::new();
    rig.run(write(Space::ACCESS, b"role/a", Bytes::from_static(b"v")));
    let mut rows = rig.rows();
    let loaded = Machine::load(&mut rows, rig.history.clone(), Settings::default()).unwrap();
    let tenant = loaded.store().tenant(TenantId::DEFAULT).unwrap();
    assert_eq!(tenant.view().rules_revision(), 1);
}

#[test]
fn cluster_authentication_follows_the_default_tenant() {
    let mut rig = Rig::new();
    let auth_state = |enabled| encode(&AuthState { enabled, revocations: 0 });
    let is_guarded = |rig: &Rig| rig.machine.store().cluster().is_auth_enabled();
    let place = Location::auth_state();
    assert_eq!((place.space, &place.key[..]), (Space::ACCESS, &b"door"[..]));
    assert!(!is_guarded(&rig));
    for (value, guarded) in [
        (auth_state(false), false),
        (auth_state(true), true),
        (Bytes::from_static(b"unreadable"), true),
        (auth_state(false), false),
    ] {
        rig.run(write(Space::ACCESS, b"door", value));
        assert_eq!(is_guarded(&rig), guarded);
    }
}

fn raise(rig: &mut Rig, level: u32) {
    let salt = [7; 32];
    rig.run(Command::Admin(AdminCommand::LevelRaise { level, salt }));
}

#[test]
fn rules_keep_the_revision_from_their_level_on() {
    let mut rig = Rig::new();
    let rule = |key| write(Space::ACCESS, key, Bytes::from_static(b"v"));
    assert_eq!(rig.put("k", "1").revision, 2);
    // Entries from before this level are applied as before.
    assert_eq!(rig.run(rule(b"user/a")).revision, 3);
    raise(&mut rig, level::AUDIT);
    assert_eq!(rig.run(rule(b"user/b")).revision, 4);

    raise(&mut rig, level::RULES_KEEP_REVISION);
    assert_eq!(rig.put("k", "2").revision, 5);
    for key in [&b"user/a"[..], b"user/c", b"user/a"] {
        assert_eq!(rig.run(rule(key)).revision, 5);
    }
    let token = write(Space::CREDENTIALS, b"token/t", Bytes::from_static(b"v"));
    assert_eq!(rig.run(token).revision, 5);
    assert_eq!(rules(&rig), 5, "every change of rules increases the rules revision");
    assert_eq!(rig.put("k", "3").revision, 6);

    // Keys and rules can be read at each revision; for rules, the last version of the revision counts.
    let view = rig.tenant().view();
    let at = |space, revision| {
        let everything = Range { revision, ..Range::of(space, KeyRange::all()) };
        view.range(&everything).unwrap().kvs
    };
    assert_eq!(at(Space::RAW, 5)[0].value, "2");
    let users = at(Space::ACCESS, 5);
    let versions: Vec<_> = users.iter().map(|kv| (kv.mod_revision, kv.version)).collect();
    assert_eq!(versions, [(5, 3), (4, 1), (5, 1)]);
    assert_eq!(at(Space::ACCESS, 4).len(), 2);

    // Watchers read history by revision: the revisions of keys are unaffected.
    let commits = rig.history.commits(TenantId::DEFAULT, 2, 9, 9, 9999, false).unwrap();
    let raw: Vec<_> = commits
        .iter()
        .flat_map(|commit| commit.changes.rows.iter().map(move |row| (commit, row)))
        .filter(|(_, row)| row.space == Space::RAW)
        .map(|(commit, _)| commit.changes.revision)
        .collect();
    assert_eq!(raw, [2, 5, 6]);
}

/// Replaces a setting of the cluster that was read with this version.
fn change_setting(version: i64) -> Command {
    let key = Bytes::from_static(b"backup");
    let unchanged = Compare {
        space: Space::CLUSTER,
        range: KeyRange::single(key.clone()),
        relation: Relation::Equal,
        operand: Operand::Version(version),
    };
    let put = Op::Put(Put {
        space: Space::CLUSTER,
        key,
        value: Some(Bytes::from_static(b"v")),
        lease: Some(0),
        prev_kv: false,
    });
    Command::Txn(Txn::guarded(vec![unchanged], vec![put]))
}

#[test]
fn settings_of_the_cluster_keep_the_revision_and_reject_conflicts() {
    let mut rig = Rig::new();
    // A cluster with members of 0.1.0 has this level: every change creates a revision.
    raise(&mut rig, level::AUDIT);
    assert_eq!(rig.run(change_setting(0)).revision, 2);

    raise(&mut rig, level::RULES_KEEP_REVISION);
    assert_eq!(rig.put("k", "1").revision, 3);
    assert_eq!(rig.run(change_setting(1)).revision, 3);
    // Another change has replaced the row, although the revision is the same.
    let late = rig.apply(&record(&proposal_of(change_setting(1))));
    assert_eq!(late.verdict, Verdict::Rejected(Rejection::KeyNotFound));
    assert_eq!(rig.run(change_setting(2)).revision, 3);
    assert_eq!(rig.put("k", "2").revision, 4);
}

#[test]
fn a_loaded_member_continues_with_the_same_state() {
    let mut rig = Rig::new();
    raise(&mut rig, level::RULES_KEEP_REVISION);
    let rule = |key| write(Space::ACCESS, key, Bytes::from_static(b"v"));
    rig.put("k", "1");
    rig.run(rule(b"user/a"));
    rig.run(rule(b"user/a"));
    rig.run(Command::Compact { revision: 2 });
    while rig.machine.reclaim(100) {}

    let mut rows = rig.rows();
    let history = empty_history();
    history.reset(&mut rows).unwrap();
    let machine = Machine::load(&mut rows, history.clone(), Settings::default()).unwrap();
    let mut loaded = Rig { machine, history, at: rig.at };
    for command in [rule(b"user/b"), rule(b"user/a"), put("k", "2"), rule(b"user/a")] {
        assert_eq!(rig.run(command.clone()), loaded.run(command));
    }
    assert_eq!(rig.machine.digest(), loaded.machine.digest());
    assert_eq!(rig.rows(), loaded.rows());
    let hash = |rig: &Rig| rig.tenant().hash_kv(0).unwrap();
    assert_eq!(hash(&rig), hash(&loaded));
}

#[test]
fn counted_events_keep_no_history_from_their_level_on() {
    let mut rig = Rig::new();
    let count = || write(Space::EXPERIMENT, b"sums", Bytes::from_static(b"v"));
    raise(&mut rig, level::EVENTS_WITHOUT_HISTORY - 1);
    assert_eq!(rig.run(count()).revision, 2);
    raise(&mut rig, level::EVENTS_WITHOUT_HISTORY);
    assert_eq!(rig.run(count()).revision, 2);
    rig.put("k", "1");

    let state = |rig: &Rig| (rig.tenant().root().stored_bytes(), rig.tenant().hash_kv(3));
    let before = state(&rig);
    for _ in 1..ROWS_MAX {
        assert_eq!(rig.apply(&record(&proposal_of(count()))).revision, 3);
    }
    rig.machine.publish();
    assert_eq!(state(&rig), before);

    // A snapshot in progress keeps its versions.
    let (frozen, pin, expected) = (rig.machine.freeze(), rig.history.pin(), rig.rows());
    for _ in 0..3 {
        assert_eq!(rig.run(count()).revision, 4);
    }
    rig.history.flush().unwrap();
    assert_eq!(SnapshotRows::of(&frozen, &rig.history), expected);
    drop(pin);

    let mut rows = rig.rows();
    let history = empty_history();
    history.reset(&mut rows).unwrap();
    let machine = Machine::load(&mut rows, history.clone(), Settings::default()).unwrap();
    let mut loaded = Rig { machine, history, at: rig.at };
    for command in [count(), put("k", "2"), count()] {
        assert_eq!(rig.run(command.clone()), loaded.run(command));
    }
    assert_eq!(rig.machine.digest(), loaded.machine.digest());
    assert_eq!((rig.rows(), state(&rig)), (loaded.rows(), state(&loaded)));

    // Watchers find every revision.
    rig.history.flush().unwrap();
    let commits = rig.history.commits(TenantId::DEFAULT, 2, 9, 9, 9999, true).unwrap();
    let kept: Vec<_> =
        commits.iter().map(|it| (it.changes.revision, it.changes.rows.len())).collect();
    assert_eq!(kept, [(2, 1), (3, 1), (4, 1), (5, 2)]);
}

#[test]
fn the_hash_of_a_revision_does_not_change_with_its_compaction() {
    let delete = |key: &'static str| {
        Command::Txn(Txn::single(Op::Delete(Delete {
            space: Space::RAW,
            range: KeyRange::single(Bytes::from_static(key.as_bytes())),
            prev_kv: false,
        })))
    };
    let mut rig = Rig::new();
    for i in 0..4 {
        rig.put("a", &i.to_string());
        rig.put("b", &i.to_string());
        rig.run(delete("b"));
        rig.put("c", &i.to_string());
    }
    let last = rig.run(delete("c")).revision;
    let hashes = |rig: &Rig, from| {
        let hash = |revision| rig.tenant().hash_kv(revision).unwrap().0;
        (from..=last).map(hash).collect::<Vec<u32>>()
    };
    let before = hashes(&rig, 2);
    assert!(before.windows(2).all(|pair| pair[0] != pair[1]), "each revision has another content");
    for revision in 2..=last {
        rig.run(Command::Compact { revision });
        let expected = &before[revision as usize - 2..];
        assert_eq!(hashes(&rig, revision), expected, "compacted at {revision}");
        while rig.machine.reclaim(100) {}
        assert_eq!(hashes(&rig, revision), expected, "reclaimed at {revision}");
    }
}

#[test]
fn a_revision_has_a_maximum_number_of_rules() {
    let mut rig = Rig::new();
    raise(&mut rig, level::RULES_KEEP_REVISION);
    let rule = || write(Space::CREDENTIALS, b"token/t", Bytes::from_static(b"v"));
    for _ in 0..ROWS_MAX {
        assert_eq!(rig.apply(&record(&proposal_of(rule()))).revision, 1);
    }
    assert_eq!(rig.run(rule()).revision, 2);
    assert_eq!(rig.run(rule()).revision, 2);
}

#[test]
fn only_builtin_alerts_of_a_tenant_without_configuration_keep_the_revision() {
    let keeps_revision = |rig: &mut Rig, actor: &str, space| {
        let before = rig.machine.revision(TenantId::DEFAULT);
        let command = write(space, b"row", Bytes::from_static(b"v"));
        let receipt = rig.apply(&record(&Proposal { actor: actor.into(), ..proposal_of(command) }));
        assert!(matches!(reply(&receipt), Reply::Txn(_)));
        Some(receipt.revision) == before
    };
    let system = meridian_access::Principal::System.name();
    let mut rig = Rig::new();
    rig.put("k", "1");
    assert!(!keeps_revision(&mut rig, system, Space::ALERT), "before their level");
    raise(&mut rig, level::ALERTS_KEEP_REVISION);
    assert!(keeps_revision(&mut rig, system, Space::ALERT));
    assert!(!keeps_revision(&mut rig, "user:ann", Space::ALERT));
    assert!(!keeps_revision(&mut rig, system, Space::CONFIG));
    assert!(!keeps_revision(&mut rig, system, Space::ALERT), "with configuration");
}
