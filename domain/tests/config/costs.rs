//! What requests cost: the memory of plans, and the rows that are read with a long history.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use meridian_domain::change::history;
use meridian_domain::config::key::Key;
use meridian_domain::config::value::Value;
use meridian_domain::key::Space;
use meridian_domain::kv::KeyValue;

use super::limits::object;
use super::*;

/// The announced memory and the preview of a change of one value in a document of 2,000 values for 40 applications in 5 environments.
fn shared_plan(value: &str, own: impl Fn(usize) -> Vec<Edit>) -> (usize, ChangePreview) {
    let mut fixture = ConfigFixture::new();
    let mut edits: Vec<Edit> = (0..40).map(|n| application(&format!("a{n}"))).collect();
    edits.extend((0..4).map(|n| environment(&format!("e{n}"), "", 0)));
    edits.push(content("*/shared@defaults", &object(2_000)));
    edits.extend((0..40).flat_map(own));
    fixture.commit("ann", edits).unwrap();
    let set = fixture.set(vec![path("*/shared@defaults", "/k1", value)]);
    fixture.tenant.spent_bytes.store(0, Ordering::Relaxed);
    let preview = fixture.read(&query::DryRun { set }).unwrap();
    (fixture.tenant.spent_bytes.load(Ordering::Relaxed), preview)
}

#[test]
fn a_plan_keeps_equal_documents_once() {
    let own = |n| vec![content(&format!("a{n}/shared@environment/e0"), &format!(r#"{{"n":{n}}}"#))];
    let plans = [
        (shared_plan("7", |_| vec![]), 1),
        (shared_plan(r#""${ref:#/k2}""#, |_| vec![]), 1),
        (shared_plan("7", own), 41),
    ];
    for ((bytes, preview), different) in plans {
        assert_eq!(preview.effects.len(), 200);
        assert!(preview.effects.iter().all(|effect| effect.differences().len() == 1));
        let values = preview.effects.iter().map(|effect| effect.after.as_ref().unwrap());
        let addresses: std::collections::BTreeSet<_> = values.map(Arc::as_ptr).collect();
        assert_eq!(addresses.len(), different);
        let copies = 2 * different * 2_000 * size_of::<(Arc<str>, Value)>();
        assert!((copies..copies * 5 / 4 + (2 << 20)).contains(&bytes), "{bytes} for {copies}");
    }
}

/// A tenant with this many earlier changes.
fn with_history(changes: i64) -> ConfigFixture {
    let mut fixture = ConfigFixture::with_sample_data();
    let id = fixture.commit("ann", vec![path("shop/limits@defaults", "/n", "0")]).unwrap();
    let tenant = &mut fixture.tenant;
    let key = Key::History { at_ms: tenant.now_ms, change: id }.encode();
    let sample = tenant.keys[&(Space::CONFIG, key)].clone();
    for n in 0..changes {
        (tenant.revision, tenant.now_ms) = (tenant.revision + 1, tenant.now_ms + 3);
        let change = change_id(&format!("old-{n}"));
        let key = Key::History { at_ms: tenant.now_ms, change }.encode();
        let (create_revision, mod_revision) = (tenant.revision, tenant.revision);
        let row = KeyValue { key: key.clone(), create_revision, mod_revision, ..sample.clone() };
        tenant.keys.insert((Space::CONFIG, key), row);
    }
    fixture
}

/// The rows that each kind of request reads.
fn rows_read(changes: i64, is_limited: bool) -> Vec<usize> {
    let mut fixture = with_history(changes);
    if is_limited {
        let state = RetentionState { changes: changes as u64, age_ms: 0 };
        fixture.commit("ann", vec![Edit::KeepHistory { state }]).unwrap();
    }
    let page = |fixture: &mut ConfigFixture, before| {
        let page = query::History { before, limit: 20, ..query::History::default() };
        assert_eq!(fixture.read(&page).unwrap().len(), 20);
    };
    // The first use reads all keys.
    page(&mut fixture, 0);
    let edits = |value| vec![path("shop/limits@defaults", "/n", value)];
    let requests: [&dyn Fn(&mut ConfigFixture); 7] = [
        &|fixture| drop(fixture.commit("ann", edits("1")).unwrap()),
        &|fixture| {
            let set = ChangeSet::new(change_id("waits"), edits("2"));
            fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        },
        &|fixture| {
            fixture.commit("bob", vec![path("shop/limits@defaults", "/other", "1")]).unwrap();
            let apply = ChangeOperation::Apply { change: change_id("waits") };
            fixture.operation("ann", apply).unwrap();
        },
        &|fixture| {
            let set = ChangeSet::new(change_id("old-500"), edits("3"));
            let taken = fixture.operation("ann", ChangeOperation::Propose(set));
            assert!(taken.unwrap_err().to_string().contains("already exists"));
        },
        &|fixture| page(fixture, 0),
        &|fixture| page(fixture, 500),
        &|fixture| {
            let applied = query::AppliedChange { change: change_id("old-700") };
            assert_eq!(fixture.read(&applied).unwrap().change, applied.change);
        },
    ];
    let counts = requests.map(|request| {
        fixture.tenant.rows_read.store(0, Ordering::Relaxed);
        request(&mut fixture);
        fixture.tenant.rows_read.load(Ordering::Relaxed)
    });
    counts.to_vec()
}

#[test]
fn requests_read_as_many_rows_with_a_long_history_as_with_a_short_one() {
    for is_limited in [false, true] {
        let short = rows_read(1_000, is_limited);
        assert!(short.iter().all(|rows| *rows < 500), "{short:?}");
        assert_eq!(rows_read(100_000, is_limited), short);
    }
}

#[test]
fn setting_the_retention_removes_the_older_records_and_can_be_repeated() {
    let mut fixture = with_history(10_200);
    let state = RetentionState { changes: 10, age_ms: 0 };
    let first = fixture.tenant.revision;
    for left in [203, 10, 10] {
        fixture.commit("ann", vec![Edit::KeepHistory { state }]).unwrap();
        assert_eq!(fixture.read(&query::History::default()).unwrap().len(), left);
    }
    assert_eq!(fixture.tenant.revision, first + 2);
}

#[test]
fn the_history_is_ordered_by_revision_whatever_the_clocks_of_members_say() {
    for (kept, read_every) in [(0, 1), (7, 1), (7, 5), (7, 20), (1, 3)] {
        let mut fixture = ConfigFixture::with_sample_data();
        let state = RetentionState { changes: kept, age_ms: 0 };
        fixture.commit("ann", vec![Edit::KeepHistory { state }]).unwrap();
        let mut ids = vec![change_id("c1"), change_id("c2")];
        for n in 0..60_u64 {
            // Some in the same millisecond, and some far in the past or the future.
            fixture.tenant.now_ms = NOW_MS + [n / 2, n / 2, 9_000_000 - n, 5_000][n as usize % 4];
            // Planned by another member.
            let own = std::mem::take(&mut fixture.tenant.derived);
            let edit = path("shop/limits@defaults", "/n", &n.to_string());
            ids.push(fixture.commit("ann", vec![edit]).unwrap());
            fixture.tenant.derived = own;
            if n % read_every != 0 {
                continue;
            }
            let expired = if kept == 0 { 0 } else { ids.len().saturating_sub(kept as usize) };
            let (mut found, mut before) = (vec![], 0);
            loop {
                let page = query::History { before, limit: 3, ..query::History::default() };
                let page = fixture.read(&page).unwrap();
                let Some(last) = page.last() else { break };
                before = last.revision;
                found.extend(page.into_iter().map(|past| past.change));
            }
            found.reverse();
            assert_eq!(found, ids[expired..], "{kept} {read_every} {n}");
            for (at, id) in ids.iter().enumerate() {
                let record = history::find(&RowReader::of(&fixture.tenant), id);
                assert_eq!(record.is_ok(), at >= expired, "{id}");
            }
        }
    }
}
