//! Programs that follow documents over HTTP: from a member, and from an agent while the member is away.

use std::path::Path;

use meridian_agent::{Endpoint, Settings, Target};
use meridian_client::rollout::api::StartRolloutRequest;
use meridian_client::{Client, Options};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::access::configuration::{run, run_all};
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;
use crate::rollouts::{client_of, propose, until};
use crate::test_member::TestMember;

/// An open stream of events, and the text that was received.
pub struct Events {
    stream: TcpStream,
    text: String,
}

impl Events {
    /// Headers end with a line break.
    pub async fn open(authority: &str, headers: &str, body: &Value) -> Self {
        let mut stream = TcpStream::connect(authority).await.unwrap();
        let body = body.to_string();
        let head = format!(
            "POST /v1/config/watch HTTP/1.1\r\nHost: test\r\n{headers}\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        Self { stream, text: String::new() }
    }

    /// Returns the events up to the next `revision`, each as its name and data.
    pub async fn round(&mut self) -> Vec<(String, Value)> {
        let end = "\"read_revision\":";
        let is_complete = |text: &str| {
            let revision = text.find("event: revision\ndata: ");
            revision.is_some_and(|at| text[at..].contains(end) && text[at..].contains("\n\n"))
        };
        within_timeout(async {
            while !is_complete(&self.text) {
                let mut part = [0; 4096];
                let length = self.stream.read(&mut part).await.unwrap();
                assert_ne!(length, 0, "the stream ended: {}", self.text);
                self.text.push_str(std::str::from_utf8(&part[..length]).unwrap());
            }
        })
        .await;
        let text = std::mem::take(&mut self.text);
        let events = text.split("event: ").skip(1).map(|event| {
            let (name, rest) = event.split_once("\ndata: ").unwrap();
            let data = rest.lines().next().unwrap();
            (name.to_owned(), serde_json::from_str(data).unwrap())
        });
        events.collect()
    }
}

pub async fn token(secured: &SecuredMember, role: &str) -> String {
    let issue = format!("access token issue {role}-1 --role {role} --ttl 1d -o json");
    let (succeeded, output) = run(secured, &secured.root, &issue).await;
    assert!(succeeded, "{output}");
    let issued: Value = serde_json::from_str(&output).unwrap();
    issued["secret"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_stream_has_all_documents_that_a_program_may_read() {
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
        ],
    )
    .await;
    let (token, authority) = (token(&secured, "program").await, secured.member.authority());
    let followed = |known: &str| {
        json!({"target": {"environment": "prod"}, "documents": [
            {"application": "shop", "document": "limits", "known": known},
            {"application": "shop", "document": "none"},
            {"application": "pay", "document": "limits"},
        ]})
    };
    let bearer = format!("Authorization: Bearer {token}");
    let login = format!("{bearer}\r\n");
    let mut events = Events::open(&authority, &login, &followed("")).await;
    let first = events.round().await;
    let names: Vec<&str> = first.iter().map(|(name, _)| &**name).collect();
    assert_eq!(names, ["document", "missing", "missing", "revision"], "{first:?}");
    assert_eq!(first[0].1["content"], json!({"max": 1}));
    assert_eq!(first[0].1["masked"], json!([]));
    assert_eq!((&first[1].1["status"], &first[2].1["status"]), (&json!(404), &json!(403)));

    run_all(&secured, &["config set shop/limits /max 2"]).await;
    let second = events.round().await;
    let id = second[0].1["id"].as_str().unwrap();
    assert_eq!((second.len(), &second[0].1["content"]), (2, &json!({"max": 2})), "{second:?}");
    assert_eq!(second[1].1["read_revision"], second[0].1["read_revision"]);

    let resumed = Events::open(&authority, &login, &followed(id)).await.round().await;
    assert!(resumed.iter().all(|(name, _)| name != "document"), "{resumed:?}");

    let other = json!({"documents": [{"application": "pay", "document": "limits"}]}).to_string();
    let headers = [&*bearer, "Content-Type: application/json"];
    let refused = send_request(&authority, "POST /v1/config/watch", &headers, &other).await;
    assert_eq!(refused.status, 403, "{}", refused.body);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_stream_has_what_a_rollout_prepares() {
    let member = TestMember::start().await;
    let (client, authority) = (client_of(&member).await, member.authority());
    let read = send_request(&authority, "GET /v1/config/shop/limits", &[], "").await;
    let used = json!({
        "document": "limits", "target": {}, "status": "applied",
        "revision": read.headers["meridian-revision"].parse::<i64>().unwrap(),
        "sha256": read.headers["meridian-sha256"],
    });
    let report = json!({"documents": [used], "number": 1, "takes_part": true}).to_string();
    let path = "PUT /v1/applications/shop/instances/web-1";
    let reported = send_request(&authority, path, &["Content-Type: application/json"], &report);
    let reported = reported.await;
    assert_eq!(reported.status, 200, "{}", reported.body);
    propose(&authority, "all", 10).await;
    let request = StartRolloutRequest {
        change: "all".into(),
        plan_name: "switch".into(),
        ..StartRolloutRequest::default()
    };
    client.rollout_start(request).await.unwrap();

    let document = json!({"application": "shop", "document": "limits"});
    let instance = "Meridian-Instance: web-1\r\nMeridian-Process: 1\r\n";
    let contents = async |known: &str| {
        let mut document = document.clone();
        document["known"] = known.into();
        let mut events =
            Events::open(&authority, instance, &json!({"documents": [document]})).await;
        let documents = events.round().await.into_iter().filter(|(name, _)| name == "document");
        documents.map(|(_, data)| data).collect::<Vec<_>>()
    };
    let both = until("the new values are prepared", || async {
        Some(contents("").await).filter(|found| found.len() == 2)
    });
    let both = both.await;
    assert_eq!((&both[0]["content"], &both[0]["rollout"]), (&json!({"max": 5}), &Value::Null));
    assert_eq!(both[1]["content"], json!({"max": 10}));
    assert_eq!(both[1]["rollout"]["prepare"], json!(true));
    let new = contents(both[0]["id"].as_str().unwrap()).await;
    assert_eq!((new.len(), &new[0]["content"]), (1, &json!({"max": 10})), "{new:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_keeps_its_document_if_a_rollout_prepares_a_secret_that_it_may_not_read() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let folder = tempfile::tempdir().unwrap();
    let password = folder.path().join("password");
    std::fs::write(&password, "canary").unwrap();
    let put = format!("secret put shop/pw --file {}", password.display());
    // The keys of the cluster are available a moment after its start.
    until("the secret is stored", || async {
        run(&secured, &secured.root, &put).await.0.then_some(())
    })
    .await;
    run_all(
        &secured,
        &[
            "env create prod",
            "app create shop",
            "config set shop/limits /max 1",
            "config set shop/other /x 1",
            "access role put program",
            "access grant add program read,watch --config --path environment/prod/shop",
            "config set shop/limits /pw ${secret:shop/pw} --propose=pw",
        ],
    )
    .await;
    let (token, authority) = (token(&secured, "program").await, secured.member.authority());
    let bearer = format!("Authorization: Bearer {token}");
    let path = "GET /v1/config/shop/limits?environment=prod";
    let read = send_request(&authority, path, &[&bearer], "").await;
    let used = json!({
        "document": "limits", "target": {"environment": "prod"}, "status": "applied",
        "revision": read.headers["meridian-revision"].parse::<i64>().unwrap(),
        "sha256": read.headers["meridian-sha256"],
    });
    let report = json!({"documents": [used], "number": 1, "takes_part": true}).to_string();
    let path = "PUT /v1/applications/shop/instances/web-1";
    let headers = [&*bearer, "Content-Type: application/json"];
    let reported = send_request(&authority, path, &headers, &report).await;
    assert_eq!(reported.status, 200, "{}", reported.body);

    let login = format!("{bearer}\r\nMeridian-Instance: web-1\r\nMeridian-Process: 1\r\n");
    let document = |name: &str| json!({"application": "shop", "document": name});
    let followed = json!({
        "target": {"environment": "prod"}, "documents": [document("limits"), document("other")],
    });
    let mut events = Events::open(&authority, &login, &followed).await;
    assert_eq!(events.round().await.len(), 3, "both documents and the revision");
    run_all(&secured, &["rollout start pw --plan switch"]).await;
    for x in 2..4 {
        run_all(&secured, &[&format!("config set shop/other /x {x}")]).await;
        let round = events.round().await;
        let names: Vec<&str> = round.iter().map(|(name, _)| &**name).collect();
        assert_eq!(names, ["document", "revision"], "{round:?}");
        assert_eq!(round[0].1["content"], json!({"x": x}));
    }
    // Nobody switches without its confirmation.
    let (_, shown) = run(&secured, &secured.root, "rollout show pw -o json").await;
    assert!(shown.contains(r#""status":"running""#), "{shown}");
    secured.member.stop().await;
}

pub async fn agent(member: &str, cache: &Path) -> Endpoint {
    let settings: Settings = serde_json::from_value(json!({
        "listen": ["127.0.0.1:0"], "serve": ["shop/*"], "prefetch": ["shop/limits"],
    }))
    .unwrap();
    let target = Target { cache: Some(cache.to_owned()), ..Target::default() };
    let client = Client::lazy([member], Options::default()).unwrap();
    Endpoint::start(&client, settings, target).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_answers_like_a_member_and_also_while_it_is_away() {
    let member = TestMember::start().await;
    let authority = member.authority();
    for (path, body) in [
        ("PUT /v1/applications/shop", "{}"),
        ("PUT /v1/config/shop/limits/content?place=defaults", "{\"max\":1}"),
    ] {
        let done = send_request(&authority, path, &["Content-Type: application/json"], body).await;
        assert_eq!(done.status, 200, "{}", done.body);
    }
    let folder = tempfile::tempdir().unwrap();
    let cache = folder.path().join("cache");
    let first = agent(&authority, &cache).await;
    let path = "GET /v1/config/shop/limits";
    let from_member = send_request(&authority, path, &[], "").await;
    let read = async |agent: &Endpoint| send_request(&agent.addresses()[0], path, &[], "").await;
    let found = read(&first).await;
    assert_eq!((found.status, &found.body), (200, &from_member.body));
    for header in ["etag", "content-type", "meridian-revision", "meridian-sha256"] {
        assert_eq!(found.headers[header], from_member.headers[header], "{header}");
    }
    assert_eq!(found.headers["meridian-source"], "member");
    let others = send_request(&first.addresses()[0], "GET /v1/config/pay/limits", &[], "").await;
    assert_eq!((others.status, &others.json()["code"]), (404, &json!("NOT_SERVED")));
    within_timeout(async {
        let is_written = |file: std::fs::DirEntry| file.path().extension() == Some("last".as_ref());
        while !std::fs::read_dir(&cache).is_ok_and(|files| files.flatten().any(is_written)) {
            tokio::task::yield_now().await;
        }
    })
    .await;

    member.stop().await;
    assert_eq!(read(&first).await.body, from_member.body);
    drop(first);
    let second = agent(&authority, &cache).await;
    let found = read(&second).await;
    assert_eq!((found.status, &found.body), (200, &from_member.body));
    assert_eq!(found.headers["meridian-source"], "disk");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_without_members_opens_cached_flags_for_programs_that_give_up_early() {
    let member = TestMember::start().await;
    for command in ["app create shop", "env create prod", "flag create shop basket"] {
        crate::command_line::run(&member, command).await.ok();
    }
    let (authority, folder) = (member.authority(), tempfile::tempdir().unwrap());
    let cache = folder.path().join("cache");
    let evaluate = async |agent: &Endpoint| {
        let path = "POST /flags/shop/prod/ofrep/v1/evaluate/flags/basket";
        let headers = ["Content-Type: application/json"];
        send_request(&agent.addresses()[0], path, &headers, r#"{"context": {}}"#).await
    };
    let first = agent(&authority, &cache).await;
    let expected = evaluate(&first).await;
    assert_eq!(expected.status, 200, "{}", expected.body);
    let client = Client::lazy([&authority], Options::default()).unwrap();
    client.config("shop").environment("prod").cache(&cache).flags().await.unwrap().kept().await;
    drop(first);
    member.stop().await;

    let second = agent(&authority, &cache).await;
    let found = within_timeout(async {
        loop {
            // Less than the agent waits for a member.
            let patience = std::time::Duration::from_millis(300);
            if let Ok(found) = tokio::time::timeout(patience, evaluate(&second)).await {
                break found;
            }
        }
    });
    assert_eq!(found.await.body, expected.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_follows_flags_with_evaluate_and_a_secret_with_reveal() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let folder = tempfile::tempdir().unwrap();
    let put = async |name: &str, value: &str| {
        let file = folder.path().join("value");
        std::fs::write(&file, value).unwrap();
        let put = format!("secret put {name} --file {}", file.display());
        // The keys of the cluster are available a moment after its start.
        let is_stored = || async { run(&secured, &secured.root, &put).await.0.then_some(()) };
        until("the secret is stored", is_stored).await;
    };
    run_all(
        &secured,
        &[
            "env create prod",
            "app create shop",
            "flag create shop basket",
            "access role put program",
            "access grant add program evaluate --config --path environment/prod/shop",
            "access grant add program reveal --config --path secret/environment/prod/shop/pw",
        ],
    )
    .await;
    put("shop/pw", "one").await;
    put("shop/other", "canary").await;
    let (token, authority) = (token(&secured, "program").await, secured.member.authority());
    let bearer = format!("Authorization: Bearer {token}");
    let headers = format!("{bearer}\r\nMeridian-Flags: flagd\r\n");
    let followed = |known: &Value| {
        json!({"target": {"environment": "prod"}, "documents": [
            {"application": "shop", "document": "flags"},
            {"application": "$secret", "document": "shop/pw@prod", "known": known},
            {"application": "$secret", "document": "shop/other@prod"},
        ]})
    };
    let mut events = Events::open(&authority, &headers, &followed(&json!(""))).await;
    let first = events.round().await;
    assert!(first[0].1["content"]["flagd"]["flags"]["basket"].is_object(), "{first:?}");
    assert_eq!(first[1].1["content"]["value"], "b25l");
    assert_eq!((&*first[2].0, &first[2].1["status"]), ("missing", &json!(403)));

    put("shop/pw", "two").await;
    let second = events.round().await;
    assert_eq!((second.len(), &second[0].1["content"]["value"]), (2, &json!("dHdv")), "{second:?}");
    let resumed =
        Events::open(&authority, &headers, &followed(&second[0].1["id"])).await.round().await;
    assert!(resumed.iter().all(|(_, data)| data["document"] != "shop/pw@prod"), "{resumed:?}");

    // It reports on its flags, and on nothing else.
    for (document, status) in [("flags", 200), ("limits", 403)] {
        let used =
            json!({"documents": [{"document": document, "target": {"environment": "prod"}}]});
        let (path, headers) = (
            "PUT /v1/applications/shop/instances/web",
            [&*bearer, "Content-Type: application/json"],
        );
        assert_eq!(
            send_request(&authority, path, &headers, &used.to_string()).await.status,
            status
        );
    }
    let flags = json!({"target": {"environment": "prod"}, "documents": [{"application": "shop", "document": "flags"}]});
    let headers = [&*bearer, "Content-Type: application/json"];
    let plain =
        send_request(&authority, "POST /v1/config/watch", &headers, &flags.to_string()).await;
    assert_eq!(plain.status, 403, "{}", plain.body);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_secret_becomes_empty_also_for_a_program_that_was_away() {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("value");
    std::fs::write(&file, "ann").unwrap();
    run_all(&secured, &["app create shop"]).await;
    let put = format!("secret put shop/contact --subject customer-17 --file {}", file.display());
    let is_stored = || async { run(&secured, &secured.root, &put).await.0.then_some(()) };
    until("the secret is stored", is_stored).await;
    run_all(
        &secured,
        &["access role put program", "access grant add program reveal --config --path secret"],
    )
    .await;
    let (token, authority) = (token(&secured, "program").await, secured.member.authority());
    let headers = format!("Authorization: Bearer {token}\r\n");
    let open = async |known: &Value| {
        let secret = json!({"application": "$secret", "document": "shop/contact", "known": known});
        Events::open(&authority, &headers, &json!({"documents": [secret]})).await
    };
    let mut events = open(&json!("")).await;
    let (_, first) = events.round().await.remove(0);
    assert_eq!(first["content"]["value"], "YW5u");
    run_all(&secured, &["access bind add alice meridian:key-custodian"]).await;
    let alice = secured.log_in("alice").await;
    let (is_erased, output) = run(&secured, &alice, "subject erase customer-17 --yes").await;
    assert!(is_erased, "{output}");
    assert_eq!(events.round().await[0].1["content"]["value"], "");
    assert_eq!(open(&first["id"]).await.round().await[0].1["content"]["value"], "");
    assert_eq!(open(&json!("")).await.round().await[0].0, "missing");
    secured.member.stop().await;
}
