//! The client crate with Meridian: features that etcd does not have, and those that work with both.

use std::time::Duration;

use crate::test_member::TestMember;
use meridian_client::access::{AccessChange, Assignment, Subject};
use meridian_client::{
    Client, Compare, Event, Keys, Kind, Login, Options, Put, Quota, Retention, TenantPart,
};

async fn client(member: &TestMember, options: Options) -> Client {
    Client::connect([member.authority()], options).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn tenants_do_not_see_each_other_and_keep_to_their_quotas() {
    let member = TestMember::start().await;
    let default = client(&member, Options::default()).await;
    let quota = Quota { keys: 1, ..Quota::default() };
    let tenant = default.tenant_create("a", quota, Retention::default()).await.unwrap();
    assert_eq!((tenant.name.as_str(), tenant.quota.keys, tenant.revision), ("a", 1, 1));
    let taken = default.tenant_create("a", quota, Retention::default()).await.unwrap_err();
    assert_eq!(taken.kind(), &Kind::AlreadyExists);

    let of_a = Options { tenant: Some("a".into()), ..Options::default() };
    let a = client(&member, of_a).await;
    assert_eq!(a.put("k", "mine").await.unwrap().revision, 2);
    assert_eq!(default.get("k").await.unwrap(), None);
    let over = a.put("l", "x").await.unwrap_err();
    assert_eq!((over.kind(), over.code()), (&Kind::QuotaExceeded, Some("QUOTA_EXCEEDED")));
    assert!(over.hint().unwrap().contains("tenant a"));
    assert!(!over.outcome_unknown());
    a.delete("k").await.unwrap();
    a.put("l", "x").await.unwrap();

    let nobody = Options { tenant: Some("nobody".into()), ..Options::default() };
    let error = client(&member, nobody).await.get("k").await.unwrap_err();
    assert_eq!((error.kind(), error.code()), (&Kind::NotFound, Some("TENANT_NOT_FOUND")));
    default.tenant_delete("a").await.unwrap();
    assert_eq!(default.tenants().await.unwrap().len(), 1);
    member.stop().await;
}

/// A client of `default` watches and reads while another tenant's content takes the place of its own.
#[tokio::test(flavor = "multi_thread")]
async fn clients_of_exchanged_tenants_continue_without_a_gap() {
    let member = TestMember::start().await;
    let default = client(&member, Options::default()).await;
    let (quota, retention) = (Quota::default(), Retention::default());
    default.tenant_create("copy", quota, retention).await.unwrap();
    let of_copy = Options { tenant: Some("copy".into()), ..Options::default() };
    let copy = client(&member, of_copy).await;
    default.put("gone", "1").await.unwrap();
    default.put("same", "1").await.unwrap();
    let read = default.put("k", "now").await.unwrap().revision;
    copy.put("same", "1").await.unwrap();
    copy.put("filler", "1").await.unwrap();
    let restored = copy.put("k", "restored").await.unwrap().revision;
    assert_eq!(restored, read, "both tenants have a key at this revision");
    copy.delete("filler").await.unwrap();

    let mut watch = default.watch(Keys::all()).await.unwrap();
    let swapped = default.tenant_swap("default", "copy").await.unwrap();
    let revision = read + 1;
    assert_eq!(default.tenant_show("default").await.unwrap().revision, revision);
    assert_eq!((swapped.0.revision, swapped.1.name.as_str()), (revision, "copy"));
    let events = watch.next().await.unwrap().unwrap().events;
    let seen = events.iter().map(|event| match event {
        Event::Put { kv, .. } => (kv.key.to_vec(), Some(kv.value.to_vec()), kv.mod_revision),
        Event::Delete { key, mod_revision, .. } => (key.to_vec(), None, *mod_revision),
    });
    let expected =
        [(b"gone".to_vec(), None, revision), (b"k".to_vec(), Some(b"restored".to_vec()), revision)];
    assert_eq!(seen.collect::<Vec<_>>(), expected);

    // What a client has read before is not taken for the new content.
    let outdated = Compare::mod_revision("k").equals(read);
    let txn = default.txn().when(outdated).then(Put::new("k", "lost"));
    assert!(!txn.await.unwrap().succeeded);
    assert_eq!(copy.get("k").await.unwrap().unwrap().value, "now");
    let same = default.tenant_swap("copy", "copy").await.unwrap_err();
    assert_eq!(same.code(), Some("TENANT_SWAP_SAME"));

    // Other tenants would have to wait for so much, so it is exchanged in parts.
    let value = vec![7_u8; 1 << 20];
    for n in 10..27 {
        let put = copy.put(format!("large/{n}"), value.clone());
        put.await.unwrap();
    }
    let too_large = default.tenant_swap("default", "copy").await.unwrap_err();
    assert_eq!(too_large.code(), Some("TENANT_SWAP_TOO_LARGE"));
    let mut part = TenantPart { key_prefix: Some("large/".into()), ..TenantPart::default() };
    let division = default.tenant_swap_division("default", "copy", part.clone());
    let next_key = division.await.unwrap();
    assert_eq!(next_key.as_deref(), Some(&b"large/11"[..]));
    part.key_end = next_key.unwrap_or_default();
    let before = default.tenant_show("copy").await.unwrap().usage.keys;
    let exchanged = default.tenant_swap_part("default", "copy", part).await;
    assert_eq!(exchanged.unwrap().1.usage.keys, before - 1);
    assert_eq!(default.get("large/10").await.unwrap().unwrap().value, value);
    assert!(copy.get("large/11").await.unwrap().is_some());
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_with_a_password_logs_in_when_a_member_asks_for_it() {
    let member = TestMember::start().await;
    let open = client(&member, Options::default()).await;
    open.access_user_create("root", Some("s3cret")).await.unwrap();
    let root = Subject::User("root".into());
    let assign = AccessChange::Assign { subject: root.clone(), assignment: Assignment::of("root") };
    let preview = open.access_preview(&assign).await.unwrap();
    let [change] = &preview.subjects[..] else {
        panic!("{preview:?}");
    };
    assert_eq!((&change.subject, change.lost_count), (&root, 0));
    assert!(change.gained_count > 0, "{preview:?}");
    assert_eq!(open.access_users().await.unwrap()[0].roles, []);
    open.access_bind(&root, &Assignment::of("root")).await.unwrap();
    let with = |password: &str| Login { user: "root".into(), password: password.into() };
    assert!(!format!("{:?}", with("s3cret")).contains("s3cret"));
    let known = open.with_login(with("s3cret")).unwrap();
    // While authentication is disabled, no session is needed.
    known.put("k", "1").await.unwrap();
    open.auth_enable().await.unwrap();
    assert_eq!(open.get("k").await.unwrap_err().code(), Some("USER_NAME_EMPTY"));
    known.put("k", "2").await.unwrap();
    let mut watch = known.watch("k").start_revision(1).await.unwrap();
    assert!(watch.next_event().await.unwrap().is_ok());
    let wrong = open.with_login(with("wr0ng")).unwrap();
    let error = wrong.put("k", "3").await.unwrap_err();
    assert_eq!(error.code(), Some("AUTH_FAILED"));
    assert!(!error.outcome_unknown());

    // Probes have no credentials, and still find the leader.
    assert!(client(&member, Options::default()).await.leader_endpoint().is_some());
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_reader_of_a_watch_gets_everything() {
    let member = TestMember::start().await;
    let options = Options { watch_streams: 1, watch_buffer: 2, ..Options::default() };
    let client = client(&member, options).await;
    let mut slow = client.watch(Keys::prefix("s/")).await.unwrap();
    let first = slow.start_revision();
    for i in 0..200 {
        client.put(format!("s/{i}"), "x").await.unwrap();
    }
    for expected in first..first + 200 {
        let next = tokio::time::timeout(Duration::from_mins(1), slow.next_event());
        let event: Event = next.await.expect("in time").unwrap().unwrap();
        assert_eq!(event.revision(), expected);
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_and_elections_fence_and_leases_are_kept() {
    let member = TestMember::start().await;
    let client = client(&member, Options::default()).await;
    let first = client.lock("m").acquire().await.unwrap();
    assert!(client.lock("m").try_acquire().await.unwrap().is_none());
    let guarded = client.txn().when(first.held()).then(Put::new("g", "1"));
    assert!(guarded.clone().await.unwrap().succeeded);
    let token = first.token();
    first.unlock().await.unwrap();
    assert!(!guarded.await.unwrap().succeeded);
    assert!(client.lock("m").acquire().await.unwrap().token() > token);

    let election = client.election("e");
    let mut observe = election.observe();
    let ann = election.campaign("ann").await.unwrap();
    assert_eq!(observe.next().await.unwrap().value, "ann");
    ann.proclaim("ann!").await.unwrap();
    assert_eq!(observe.next().await.unwrap().value, "ann!");
    ann.resign().await.unwrap();
    assert_eq!(election.leader().await.unwrap(), None);

    let lease = client.grant(Duration::from_secs(2)).await.unwrap();
    let keep_alive = lease.keep_alive();
    client.put("l", "v").lease(lease.id()).await.unwrap();
    tokio::time::sleep(lease.ttl() + Duration::from_secs(2)).await;
    assert!(client.get("l").await.unwrap().is_some());
    // The lease is older than its time to live now.
    client.lock("older").lease(lease.clone()).acquire().await.unwrap().unlock().await.unwrap();
    lease.revoke().await.unwrap();
    assert_eq!(keep_alive.lost().await.kind(), &Kind::Lost);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_reads_meridians_status_and_snapshots() {
    let member = TestMember::start().await;
    let client = client(&member, Options::default()).await;
    client.put("k", "v").await.unwrap();
    let endpoint = client.endpoints().remove(0);
    let status = client.status(&endpoint).await.unwrap();
    assert!(status.is_leader());
    let own = client.meridian_status(&endpoint).await.unwrap().expect("the endpoint runs Meridian");
    assert_eq!(own.version, env!("CARGO_PKG_VERSION"));
    let mut snapshot = client.snapshot(&endpoint).await.unwrap();
    let mut bytes = 0;
    while let Some(chunk) = snapshot.next().await.unwrap() {
        bytes += chunk.bytes.len();
    }
    assert!(bytes > 0);
    member.stop().await;
}
