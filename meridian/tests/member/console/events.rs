//! The stream of changes reports a write only to the teams that it can concern.

use std::collections::BTreeSet;

use meridian_proto::authpb::permission::Type;

use super::{Events, JSON};
use crate::access::configuration::run_all;
use crate::access::team::join;
use crate::access::{SecuredMember, with};
use crate::requests::put;
use crate::rest::send_request;

const CONFIG: &str = "TOPIC_CONFIG";
const CHANGES: &str = "TOPIC_CHANGES";
const SECRETS: &str = "TOPIC_SECRETS";

struct Console {
    secured: SecuredMember,
    events: Events,
}

impl Console {
    /// `shop` refers to `platform`, which refers to `network`. Nothing refers to `other`.
    async fn open(assignment: &str) -> Self {
        let secured = SecuredMember::with(&[("encryption", "true")]).await;
        let company = [
            "env create dev",
            "app create shop",
            "app create platform",
            "app create network",
            "app create other",
            "config set network/hosts /db one",
            "config set platform/endpoints /db ${ref:network/hosts#/db}",
            "config set shop/limits /db ${ref:platform/endpoints#/db}",
        ];
        run_all(&secured, &company).await;

        secured.permit(Type::Read, "mark", "").await;
        let session = join(&secured, "ed", &[assignment, "r"]).await;
        let header = format!("Authorization: Bearer {session}");
        let mut events = Events::open(&secured.member.authority(), &header).await;
        events.next().await;
        Self { secured, events }
    }

    /// The topics since the last call. The event of a raw key marks their end.
    async fn topics_after(&mut self, lines: &[&str]) -> BTreeSet<String> {
        run_all(&self.secured, lines).await;
        let mark = with(&self.secured.root, put("mark", "1"));
        let written = self.secured.member.kv().await.put(mark).await.unwrap();
        let revision = written.into_inner().header.unwrap().revision;

        let mut found = BTreeSet::new();
        loop {
            let (_, data) = self.events.next().await;
            let topics = data["topics"].as_array().unwrap();
            found.extend(topics.iter().map(|topic| topic.as_str().unwrap().to_owned()));
            if found.remove("TOPIC_KEYS") && data["revision"].as_i64().unwrap() >= revision {
                return found;
            }
        }
    }

    async fn expect(&mut self, line: &str, topic: &str) {
        let topics = self.topics_after(&[line]).await;
        assert!(topics.contains(topic), "{line}: {topics:?}");
    }

    async fn put_secret(&self, name: &str) {
        let root = format!("Authorization: Bearer {}", self.secured.root);
        let body = format!(r#"{{"name":"{name}","value":"eA=="}}"#);
        let authority = self.secured.member.authority();
        let put = send_request(&authority, "POST /v1/secrets/put", &[&root, JSON], &body).await;
        assert_eq!(put.status, 200, "{}", put.body);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_of_other_teams_cause_no_events() {
    let mut console = Console::open("meridian:editor/shop").await;

    // The first secret creates the keys of the tenant, and built-in alerts can change at any time.
    let mut topics = BTreeSet::new();
    for attempt in 0..5 {
        console.put_secret("other/db").await;
        let set = format!("config set other/limits /max {attempt} --env dev");
        let propose = format!("config set other/limits /min {attempt} --propose=c{attempt}");
        let apply = format!("change apply c{attempt}");
        topics = console.topics_after(&[&set, &propose, &apply]).await;
        if topics.is_empty() {
            break;
        }
    }
    assert!(topics.is_empty(), "{topics:?}");
    console.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_gets_events_for_all_that_it_depends_on() {
    let mut console = Console::open("meridian:editor/shop").await;
    for (line, topic) in [
        ("config set shop/limits /max 1 --env dev", CONFIG),
        ("config set network/hosts /db two", CONFIG),
        ("config set */logging /level warn", CONFIG),
        ("env create staging", CONFIG),
        ("config set network/hosts /db three --propose=shared", CHANGES),
        ("change withdraw shared", CHANGES),
    ] {
        console.expect(line, topic).await;
    }

    // A new reference counts as soon as it is proposed.
    console.put_secret("other/db").await;
    for line in ["config set shop/limits /key ${secret:other/db} --propose=own", "change apply own"]
    {
        console.expect(line, CHANGES).await;
        console.put_secret("other/db").await;
        assert!(console.topics_after(&[]).await.contains(SECRETS), "{line}");
    }

    console.topics_after(&["app create new", "access bind add ed meridian:viewer/new"]).await;
    console.expect("config set new/limits /max 1", CONFIG).await;
    console.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_on_an_environment_gets_events_for_all_applications() {
    let mut console = Console::open("meridian:reader --config --path environment/dev").await;
    console.expect("config set other/limits /max 1", CONFIG).await;
    console.secured.member.stop().await;
}
