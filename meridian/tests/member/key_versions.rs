//! History, differences and restores of keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use meridian_client::versions::{DiffKeysRequest, KeyHistoryRequest, RestoreKeysRequest};
use meridian_client::{Client, Keys, Options, Put};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use crate::command_line::{run, run_with_input};
use crate::rest::send_request;
use crate::test_member::TestMember;

type State = BTreeMap<Bytes, Bytes>;

async fn connect(member: &TestMember) -> Client {
    Client::connect([member.authority()], Options::default()).await.unwrap()
}

fn restore(prefix: &'static str, to_revision: i64) -> RestoreKeysRequest {
    RestoreKeysRequest { key: prefix.into(), prefix: true, to_revision, ..Default::default() }
}

/// The state of all keys after each revision, and the writes of each key.
#[derive(Default)]
struct Model {
    states: BTreeMap<i64, State>,
    writes: BTreeMap<Bytes, BTreeMap<i64, Option<Bytes>>>,
    compacted: i64,
}

impl Model {
    fn write(&mut self, revision: i64, key: &Bytes, value: Option<Bytes>) {
        let last = self.states.values().next_back().cloned().unwrap_or_default();
        let state = self.states.entry(revision).or_insert(last);
        match &value {
            Some(value) => state.insert(key.clone(), value.clone()),
            None => state.remove(key),
        };
        self.writes.entry(key.clone()).or_default().insert(revision, value);
    }

    /// The keys below `a/` that differ, with both values.
    fn diff(&self, from: i64, to: i64) -> Vec<(Bytes, Option<Bytes>, Option<Bytes>)> {
        let (from, to) = (&self.states[&from], &self.states[&to]);
        let keys: BTreeSet<_> = from.keys().chain(to.keys()).collect();
        let keys = keys.into_iter().filter(|key| key.starts_with(b"a/"));
        let all = keys.map(|key| (key.clone(), from.get(key).cloned(), to.get(key).cloned()));
        all.filter(|(_, before, after)| before != after).collect()
    }

    /// The writes from the compacted revision on, and the version that was visible at it.
    fn history(&self, key: &Bytes) -> Vec<(i64, Option<Bytes>)> {
        let writes = self.writes.get(key).cloned().unwrap_or_default();
        let visible = writes.range(..=self.compacted).next_back();
        let visible = visible.filter(|(_, value)| value.is_some()).map(|(at, _)| *at);
        let first = visible.unwrap_or(self.compacted);
        writes.into_iter().rev().filter(|(at, _)| *at >= first).collect()
    }
}

async fn read_history(client: &Client, key: &Bytes) -> Vec<(i64, Option<Bytes>)> {
    let (mut found, mut before) = (vec![], 0);
    loop {
        let request =
            KeyHistoryRequest { key: key.clone(), before, limit: 3, ..Default::default() };
        let page = client.key_history(request).await.unwrap();
        for version in page.versions {
            assert!(version.written_unix_ms > 0 && version.author == "anonymous", "{version:?}");
            found.push((version.revision, (!version.deleted).then_some(version.value)));
        }
        before = page.next;
        if before == 0 {
            return found;
        }
    }
}

async fn read_diff(
    client: &Client,
    from: i64,
    to: i64,
) -> Vec<(Bytes, Option<Bytes>, Option<Bytes>)> {
    let mut request = DiffKeysRequest {
        key: "a/".into(),
        prefix: true,
        from_revision: from,
        to_revision: to,
        limit: 2,
        // A cursor cannot lead to keys before the prefix.
        cursor: "a".into(),
    };
    let mut found = vec![];
    while !request.cursor.is_empty() {
        let page = client.diff_keys(request.clone()).await.unwrap();
        let differences = page.differences.into_iter();
        found.extend(
            differences.map(|it| {
                (it.key, it.before.map(|side| side.value), it.after.map(|side| side.value))
            }),
        );
        request.cursor = page.next;
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_differences_and_restores_agree_with_a_model() {
    let keys = [&b"a"[..], b"a/1", b"a/2", b"a/\xff", b"a/x/1", b"a0"].map(Bytes::from_static);
    let values = [&b""[..], b"one", b"one\n", b"\0\xff"].map(Bytes::from_static);
    let mut member = TestMember::start().await;
    let mut client = connect(&member).await;
    let mut random = StdRng::seed_from_u64(1);
    let mut model = Model { states: [(1, State::new())].into(), ..Model::default() };

    for step in 0..120 {
        let now = *model.states.keys().next_back().unwrap();
        let mut revision = || random.random_range(model.compacted.max(1)..=now);
        let (earlier, other) = (revision(), revision());
        let key = &keys[random.random_range(0..keys.len())];
        assert_eq!(read_history(&client, key).await, model.history(key), "{step}");
        assert_eq!(read_diff(&client, earlier, other).await, model.diff(earlier, other), "{step}");

        match random.random_range(0..12) {
            0 if earlier > model.compacted => {
                client.compact(earlier).await.unwrap();
                model.compacted = earlier;
            }
            1 | 2 => {
                let restored = client.restore_keys(restore("a/", earlier)).await.unwrap();
                let expected = model.diff(now, earlier);
                assert_eq!(restored.changes.len(), expected.len());
                assert_eq!(restored.revision, if expected.is_empty() { 0 } else { now + 1 });
                for (key, _, value) in expected {
                    model.write(restored.revision, &key, value);
                }
            }
            3..=5 => {
                let deleted = client.delete(Keys::one(key.to_vec())).await.unwrap();
                if deleted.count > 0 {
                    model.write(deleted.revision, key, None);
                }
            }
            _ => {
                let value = &values[random.random_range(0..values.len())];
                let written = client.put(key.to_vec(), value.to_vec()).await.unwrap();
                model.write(written.revision, key, Some(value.clone()));
            }
        }

        // From here on, the older versions come from the disk.
        if step == 80 {
            member = member.restart().await;
            client = connect(&member).await;
        }
    }

    let gone = client.restore_keys(restore("none/", model.compacted - 1)).await.unwrap_err();
    assert_eq!(gone.code(), Some("COMPACTED"), "{gone}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_overwrites_no_write_after_its_preview() {
    let member = TestMember::start().await;
    let client = connect(&member).await;
    for (number, write) in ["kv put a/1 other", "kv del a/2", "kv put a/3 new"].iter().enumerate() {
        client.delete(Keys::prefix("a/")).await.unwrap();
        client.put("a/1", "good").await.unwrap();
        let good = client.put("a/2", "good").await.unwrap().revision;
        client.put("a/1", "bad").await.unwrap();
        let preview = RestoreKeysRequest { dry_run: true, ..restore("a/", good) };
        let preview = client.restore_keys(preview).await.unwrap();
        assert_eq!((preview.changes.len(), preview.revision), (1, 0));

        // Only writes to the restored keys are conflicts.
        client.put("b", number.to_string()).await.unwrap();
        let seen =
            RestoreKeysRequest { unchanged_since: preview.read_revision, ..restore("a/", good) };
        client.restore_keys(RestoreKeysRequest { dry_run: true, ..seen.clone() }).await.unwrap();
        run(&member, write).await.ok();
        let before = client.range(Keys::prefix("a/")).await.unwrap().kvs;
        assert_eq!(client.restore_keys(seen).await.unwrap_err().code(), Some("RESTORE_CONFLICT"));
        assert_eq!(client.range(Keys::prefix("a/")).await.unwrap().kvs, before, "{write}");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_and_its_dry_run_agree_about_the_quota() {
    let member = TestMember::start().await;
    run(&member, "tenant create t --keys 2").await.ok();
    for write in ["put a/1 x", "put a/2 x", "del a/ --prefix", "put a/8 x", "put b x"] {
        run(&member, &format!("--tenant t kv {write}")).await.ok();
    }

    // Revision 2 has one key, which fits only after the deletion of a later one. Revision 3 has two.
    for option in ["--dry-run", "--yes"] {
        let line = |to| format!("--tenant t kv restore a/ --prefix --to {to} {option} -o json");
        let refused = run(&member, &line(3)).await;
        assert!(refused.err.contains("QUOTA_EXCEEDED"), "{refused:?}");
        run(&member, &line(2)).await.ok();
    }
    run(&member, "--tenant t kv get a/1").await.ok();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_leaves_the_keys_of_programs_to_their_leases() {
    let member = TestMember::start().await;
    let client = connect(&member).await;
    let ended = client.grant(Duration::from_secs(600)).await.unwrap();
    let running = client.grant(Duration::from_secs(600)).await.unwrap();
    client.put("a/taken", "plain").await.unwrap();
    let lock = client.lock("a/job").lease(running.clone()).acquire().await.unwrap();
    let released = lock.key().clone();
    client.put("a/ended", "x").lease(ended.id()).await.unwrap();
    let good = client.put("a/running", "x").lease(running.id()).await.unwrap().revision;
    ended.revoke().await.unwrap();
    lock.unlock().await.unwrap();
    client.delete(Keys::one("a/running")).await.unwrap();
    for key in ["a/new", "a/taken"] {
        client.put(key, "x").lease(running.id()).await.unwrap();
    }

    let restored = client.restore_keys(restore("a/", good)).await.unwrap();
    let skipped: Vec<_> = restored.skipped.iter().map(|it| &it.key[..]).collect();
    assert_eq!(skipped, [&b"a/ended"[..], &released, b"a/new", b"a/taken"]);
    let kvs = client.range(Keys::prefix("a/")).await.unwrap().kvs;
    let kvs: Vec<_> = kvs.iter().map(|kv| (&kv.key[..], kv.lease)).collect();
    assert_eq!(kvs, [&b"a/new"[..], b"a/running", b"a/taken"].map(|key| (key, running.id())));

    let refused = run(&member, &format!("kv restore a/ended --to {good}")).await;
    assert!(refused.err.contains("a lease that has ended"), "{refused:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_is_one_transaction_that_obeys_schemas_and_the_size_of_a_request() {
    let member = TestMember::with(&[("max-request-bytes", "20000")]).await;
    let client = connect(&member).await;
    let invalid = client.put("json/a", "no JSON").await.unwrap().revision;
    client.put("json/a", "{}").await.unwrap();
    run_with_input(&member, "schema put any --file -", r#"{"type":"object"}"#).await.ok();
    run(&member, "schema bind any --raw-prefix json/").await.ok();
    for dry_run in [true, false] {
        let request = RestoreKeysRequest { dry_run, ..restore("json/", invalid) };
        let error = client.restore_keys(request).await.unwrap_err();
        assert!(error.message().contains("json/a"), "{error}");
    }

    // More operations than a client's transaction may have, and a value at the limit of a request.
    for part in 0..3 {
        let puts = (0..100).map(|number| Put::new(format!("many/{part}/{number}"), "x"));
        puts.fold(client.txn(), meridian_client::Txn::then).await.unwrap();
    }
    client.put("large/1", vec![1; 19_900]).await.unwrap();
    let full = client.put("large/2", vec![2; 19_900]).await.unwrap().revision;
    client.delete(Keys::from_key("l")).await.unwrap();
    assert_eq!(client.restore_keys(restore("many/", full)).await.unwrap().changes.len(), 300);
    let error = client.restore_keys(restore("large/", full)).await.unwrap_err();
    assert_eq!(error.code(), Some("RESTORE_TOO_LARGE"));
    assert_eq!(client.range(Keys::prefix("large/")).await.unwrap().count, 0);
    client.restore_keys(restore("large/2", full)).await.unwrap();
    assert_eq!(client.get("large/2").await.unwrap().unwrap().value, vec![2; 19_900]);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_restore_has_the_answer_of_the_first_and_no_second_effect() {
    let member = TestMember::start().await;
    let client = connect(&member).await;
    let good = client.put("k", "good").await.unwrap().revision;
    client.put("k", "bad").await.unwrap();
    let body = json!({"key": "aw==", "to_revision": good, "unchanged_since": good + 1}).to_string();
    let headers = ["Meridian-Request-Id: once", "Content-Type: application/json"];
    let authority = member.authority();
    let send = || send_request(&authority, "POST /v1/keys/restore", &headers, &body);

    let first = send().await.json();
    assert_eq!(first["changes"][0]["after"]["value"], "Z29vZA==", "{first}");
    assert_eq!(send().await.json(), first);
    client.put("k", "newer").await.unwrap();
    assert_eq!(send().await.json(), first);
    assert_eq!(client.get("k").await.unwrap().unwrap().value, "newer");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn holders_notice_that_their_keys_are_deleted() {
    let member = TestMember::start().await;
    let client = connect(&member).await;
    let ttl = Duration::from_secs(600);
    let waited = client.lock("a/1").ttl(ttl).acquire().await.unwrap();
    let tried = client.lock("a/2").ttl(ttl).try_acquire().await.unwrap().unwrap();
    let leader = client.election("a/3").ttl(ttl).campaign("me").await.unwrap();
    let other = client.lock("b").ttl(ttl).acquire().await.unwrap();
    leader.proclaim("still me").await.unwrap();
    assert!(waited.is_lost().is_none() && leader.is_lost().is_none());

    client.delete(Keys::prefix("a/")).await.unwrap();
    let losses = futures::future::join3(waited.lost(), tried.lost(), leader.lost());
    let (lost, ..) = crate::access::within_timeout(losses).await;
    assert_eq!(lost.kind(), &meridian_client::Kind::Lost);
    assert!(tried.is_lost().is_some() && other.is_lost().is_none());
    member.stop().await;
}
