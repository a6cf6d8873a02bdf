//! Pages of a range that are limited by bytes.

use meridian_client::{Client, Keys, Options};
use meridian_proto::etcdserverpb::RangeRequest;
use meridian_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use tonic::{Code, Request};

use crate::access::configuration::run_all;
use crate::access::{SecuredMember, with};
use crate::requests::{prefix, put};
use crate::rest::send_request;
use crate::test_member::TestMember;

fn paged(bytes: &str, mut request: Request<RangeRequest>) -> Request<RangeRequest> {
    request.metadata_mut().insert("meridian-page-bytes", bytes.parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_ends_with_the_key_that_fills_it() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    // Each key has ten bytes with its value.
    for (key, value) in [("a", "3"), ("b", "1"), ("c", "4"), ("d", "2")] {
        kv.put(put(key, &value.repeat(9))).await.unwrap();
    }
    let revision = kv.put(put("a", "5")).await.unwrap().into_inner().header.unwrap().revision - 1;
    let all = || RangeRequest { revision, ..prefix("a", "z") };
    let by_value = RangeRequest { sort_target: SortTarget::Value.into(), ..all() };

    for (bytes, request, keys, more) in [
        ("1", all(), "a", true),
        ("20", all(), "ab", true),
        ("21", all(), "abc", true),
        ("40", all(), "abcd", false),
        ("31", all(), "abcd", false),
        ("40", RangeRequest { limit: 2, ..all() }, "ab", true),
        ("12", RangeRequest { revision: 0, ..all() }, "ab", true),
        ("3", RangeRequest { keys_only: true, ..all() }, "abc", true),
        ("20", RangeRequest { sort_order: SortOrder::Descend.into(), ..all() }, "dc", true),
        ("20", RangeRequest { sort_order: SortOrder::Ascend.into(), ..by_value }, "bd", true),
        ("20", RangeRequest { max_mod_revision: revision - 2, ..all() }, "ab", false),
        ("1", RangeRequest { count_only: true, ..all() }, "", false),
    ] {
        let page = kv.range(paged(bytes, Request::new(request.clone()))).await.unwrap();
        let page = page.into_inner();
        let found: String = page.kvs.iter().map(|kv| char::from(kv.key[0])).collect();
        assert_eq!((&*found, page.more, page.count), (keys, more, 4), "{bytes} {request:?}");
    }
    for invalid in ["0", "-1", "4MiB", ""] {
        let status = kv.range(paged(invalid, Request::new(all()))).await.unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument, "{invalid}");
    }

    let body = r#"{"key": "YQ==", "range_end": "eg=="}"#;
    for header in ["Meridian-Page-Bytes: 1", "Grpc-Metadata-Meridian-Page-Bytes: 1"] {
        let page = send_request(&member.authority(), "POST /v3/kv/range", &[header], body).await;
        let page = page.json();
        assert_eq!(page["kvs"].as_array().unwrap().len(), 1);
        assert!(page["more"] == true && page["count"] == "4", "{page}");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_keys_do_not_fill_a_page() {
    let secured = SecuredMember::start().await;
    let grants = ["access grant add r read --exact b", "access grant add r read --path c"];
    run_all(&secured, &grants).await;
    run_all(&secured, &["kv put a 123456789", "kv put b 1", "kv put c/1 1", "kv put c/2 1"]).await;

    let mut request = paged("3", with(&secured.log_in("alice").await, prefix("a", "z")));
    request.metadata_mut().insert("meridian-filter", "true".parse().unwrap());
    let page = secured.member.kv().await.range(request).await.unwrap().into_inner();
    let keys: Vec<_> = page.kvs.iter().map(|kv| &kv.key).collect();
    assert_eq!(keys, ["b", "c/1"]);
    assert_eq!((page.more, page.count), (true, 3));
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_reads_large_values_in_several_pages() {
    let member = TestMember::start().await;
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    for number in 0..9 {
        client.put(format!("big/{number}"), vec![0; 1 << 20]).await.unwrap();
    }

    let (mut pages, mut lengths) = (client.pages(Keys::prefix("big/")), vec![]);
    while let Some(page) = pages.next().await.unwrap() {
        lengths.push(page.len());
    }
    assert_eq!(lengths, [4, 4, 1]);
    assert_eq!(client.range(Keys::prefix("big/")).await.unwrap().kvs.len(), 9);
    member.stop().await;
}
