//! Live values of programs that follow several documents, while others fail, and behind an agent that loses its members.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use meridian_client::config::live::{Live, Notice, State};
use meridian_client::{Client, Kind, Options};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::access::configuration::run_all;
use crate::access::{SecuredMember, within_timeout};
use crate::followed_documents::{agent, token};
use crate::rest::send_request;
use crate::rollouts::until;
use crate::test_member::TestMember;

/// Forwards connections to an address that the test can replace. The connections end then.
struct Relay {
    address: String,
    target: watch::Sender<String>,
}

impl Relay {
    async fn start(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (target, current) = watch::channel(target.to_owned());
        tokio::spawn(async move {
            while let Ok((mut program, _)) = listener.accept().await {
                let mut target = current.clone();
                tokio::spawn(async move {
                    let address = target.borrow_and_update().clone();
                    let Ok(mut server) = TcpStream::connect(address).await else {
                        return;
                    };
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut program, &mut server) => {}
                        _ = target.changed() => {}
                    }
                });
            }
        });
        Self { address, target }
    }
}

async fn put(member: &str, document: &str, max: u32) {
    let path = format!("PUT /v1/config/shop/{document}/content?place=defaults");
    let body = json!({"max": max}).to_string();
    let done = send_request(member, &path, &["Content-Type: application/json"], &body).await;
    assert_eq!(done.status, 200, "{}", done.body);
}

async fn member_with_documents() -> TestMember {
    let member = TestMember::start().await;
    let authority = member.authority();
    let headers = ["Content-Type: application/json"];
    let created = send_request(&authority, "PUT /v1/applications/shop", &headers, "{}").await;
    assert_eq!(created.status, 200, "{}", created.body);
    put(&authority, "limits", 1).await;
    put(&authority, "prices", 1).await;
    member
}

/// Opens documents with a new client, and counts the notices that the cluster was restored.
async fn open(address: &str, names: &[&str], restores: &Arc<AtomicU32>) -> Vec<Live<Value>> {
    let client = Client::lazy([address], Options::default()).unwrap();
    let mut opened = vec![];
    for name in names {
        let restores = Arc::clone(restores);
        let live = client.config("shop").document(*name).live::<Value>().on_notice(move |notice| {
            let is_restore = matches!(notice, Notice::Restored { .. });
            restores.fetch_add(u32::from(is_restore), Ordering::Relaxed);
        });
        opened.push(live.await.unwrap());
    }
    opened
}

async fn reach(live: &Live<Value>, max: u32) {
    within_timeout(async { while live.changed().await["max"] != max {} }).await;
}

async fn lose_members(live: &Live<Value>) {
    until("the agent reports that it reaches no member", || async {
        let trouble = live.status().trouble?;
        trouble.message().contains("reaches no member").then_some(())
    })
    .await;
    assert_eq!(live.status().state, State::Stale);
}

async fn reconnect(live: &Live<Value>) {
    until("the value is connected", || async {
        (live.status().state == State::Connected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_value_gets_heartbeats_and_does_not_take_them_for_changes() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let member = member_with_documents().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, authority) = (listener.local_addr().unwrap().to_string(), member.authority());
    let (count, mut heartbeats) = watch::channel(0);
    let forward = move |mut program: TcpStream, mut server: TcpStream| {
        let count = count.clone();
        async move {
            let ((mut requests, mut to_program), (mut responses, mut to_server)) =
                (program.split(), server.split());
            let counting = async {
                let mut bytes = vec![];
                while responses.read_buf(&mut bytes).await? > 0 {
                    // A frame of data with an empty message.
                    let is_heartbeat =
                        |frame: &&[u8]| matches!(frame, [0, 0, 5, 0, 0, 0, 0, 0, _, 0, 0, 0, 0, 0]);
                    count.send_modify(|n| *n += bytes.windows(14).filter(is_heartbeat).count());
                    to_program.write_all(&std::mem::take(&mut bytes)).await?;
                }
                Ok(())
            };
            tokio::try_join!(tokio::io::copy(&mut requests, &mut to_server), counting).map(drop)
        }
    };
    tokio::spawn(async move {
        while let Ok((program, _)) = listener.accept().await {
            tokio::spawn(forward(program, TcpStream::connect(&authority).await.unwrap()));
        }
    });

    // One document has a stream of its own, and several share one.
    for (names, max) in [(&["limits"][..], 2), (&["limits", "prices"], 3)] {
        let values = open(&address, names, &Arc::default()).await;
        let (live, before) = (&values[0], *heartbeats.borrow());
        let revision = live.status().revision;
        within_timeout(heartbeats.wait_for(|count| *count >= before + 2)).await.unwrap();
        assert_eq!((live.status().state, live.status().revision), (State::Connected, revision));

        put(&member.authority(), "limits", max).await;
        assert_eq!(within_timeout(live.changed()).await["max"], max);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_that_members_reject_does_not_stop_others() {
    let member = member_with_documents().await;
    let authority = member.authority();
    let relay = Relay::start(&authority).await;
    let client = Client::lazy([&*relay.address], Options::default()).unwrap();
    let shop = client.config("shop");
    let first = shop.document("limits").live::<Value>().await.unwrap();
    let second = shop.document("prices").live::<Value>().await.unwrap();
    // While a member answers, the program would get an error.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    relay.target.send_replace(silent.local_addr().unwrap().to_string());
    let rejected = shop.document("Not a name").live::<Value>().patience(Duration::ZERO);
    let rejected = rejected.or_default().await.unwrap();
    relay.target.send_replace(authority.clone());
    until("the member rejects the name", || async {
        let trouble = rejected.status().trouble?;
        (trouble.code() == Some("CONFIG_NAME")).then_some(())
    })
    .await;
    for max in 2..22 {
        put(&authority, "limits", max).await;
        put(&authority, "prices", max).await;
        for live in [&first, &second] {
            reach(live, max).await;
        }
    }
    assert_eq!(rejected.status().state, State::FromDefault);
    assert_eq!(first.status().state, State::Connected);
    assert!(shop.document("limits").live::<Value>().await.is_ok());
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_permission_concerns_only_its_document() {
    let secured = SecuredMember::start().await;
    run_all(
        &secured,
        &[
            "env create prod",
            "app create shop",
            "app create pay",
            "config set shop/limits /max 1",
            "config set pay/limits /max 1",
            "access role put program",
            "access grant add program read,watch --config --path environment/prod/shop",
            "access grant add program read,watch --config --path environment/prod/pay",
        ],
    )
    .await;
    let token = Some(token(&secured, "program").await);
    let options = Options { token, ..Options::default() };
    let client = Client::lazy([secured.member.authority()], options).unwrap();
    let open = async |application: &str| {
        let documents = client.config(application).environment("prod");
        documents.document("limits").live::<Value>().await.unwrap()
    };
    let (shop, pay) = (open("shop").await, open("pay").await);
    run_all(&secured, &["config set shop/limits /max 2", "config set pay/limits /max 2"]).await;
    reach(&shop, 2).await;
    reach(&pay, 2).await;
    run_all(&secured, &["access grant remove program 2"]).await;
    within_timeout(pay.state_other_than(State::Connected)).await;
    run_all(&secured, &["config set shop/limits /max 3", "config set pay/limits /max 3"]).await;
    reach(&shop, 3).await;
    assert_eq!((shop.status().state, &pay.get()["max"]), (State::Connected, &json!(2)));
    let trouble = pay.status().trouble;
    assert_eq!(trouble.map(|error| error.kind().clone()), Some(Kind::Denied));
    let grant = "access grant add program read,watch --config --path environment/prod/pay";
    run_all(&secured, &[grant]).await;
    reach(&pay, 3).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn values_behind_an_agent_are_connected_again_without_a_change() {
    let member = member_with_documents().await;
    let authority = member.authority();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = Relay::start(&authority).await;
    let folder = tempfile::tempdir().unwrap();
    let agent = agent(&relay.address, &folder.path().join("cache")).await;
    let restores = Arc::default();
    let lives = open(&agent.addresses()[0], &["limits", "prices"], &restores).await;
    put(&authority, "limits", 2).await;
    reach(&lives[0], 2).await;
    relay.target.send_replace(silent.local_addr().unwrap().to_string());
    for live in &lives {
        lose_members(live).await;
    }
    relay.target.send_replace(authority);
    for live in &lives {
        reconnect(live).await;
    }
    assert_eq!(restores.load(Ordering::Relaxed), 0);
    drop(agent);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_cache_of_an_agent_is_no_restored_cluster() {
    let member = member_with_documents().await;
    let authority = member.authority();
    let folder = tempfile::tempdir().unwrap();
    let cache = folder.path().join("cache");
    let first = agent(&authority, &cache).await;
    for name in ["limits", "prices"] {
        let path = format!("GET /v1/config/shop/{name}");
        let read = send_request(&first.addresses()[0], &path, &[], "").await;
        assert_eq!(read.status, 200, "{}", read.body);
    }
    until("both documents are in the cache", || async {
        let files = std::fs::read_dir(&cache).ok()?.flatten().map(|file| file.path());
        let written = files.filter(|path| path.extension().is_some_and(|ending| ending == "last"));
        (written.count() == 2).then_some(())
    })
    .await;
    drop(first);

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let away = agent(&silent.local_addr().unwrap().to_string(), &cache).await;
    let relay = Relay::start(&authority).await;
    let restores = Arc::default();
    let mut lives = open(&relay.address, &["limits", "prices"], &restores).await;
    // One document alone has its own stream.
    lives.extend(open(&relay.address, &["limits"], &restores).await);
    put(&authority, "limits", 2).await;
    reach(&lives[0], 2).await;
    reach(&lives[2], 2).await;
    relay.target.send_replace(away.addresses()[0].clone());
    for live in &lives {
        lose_members(live).await;
    }
    assert_eq!([&lives[0], &lives[2]].map(|live| live.get()["max"].clone()), [2, 2]);
    relay.target.send_replace(authority.clone());
    for live in &lives {
        reconnect(live).await;
    }
    put(&authority, "limits", 3).await;
    reach(&lives[0], 3).await;
    reach(&lives[2], 3).await;
    assert_eq!(restores.load(Ordering::Relaxed), 0);
    drop(away);
    member.stop().await;
}
