//! Members with authentication and encryption that are cut off: their only voter is frozen.

use std::net::TcpListener;

use rustix::process::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::cluster::ctl::{CommandOutput, run};
use crate::cluster::founding::RECIPIENT;
use crate::cluster::members::{Cluster, TIMEOUT, until};

const VOTER: usize = 0;
const LEARNER: usize = 1;
const PASSWORD: &str = "correct horse battery";
const STALE: &str = "meridian-source: memory";
const DOCUMENT: &str = "GET /v1/config/shop/database";
const ALLOW_STALE: &str = "Meridian-Allow-Stale: true\r\n";
const STREAM: &str = "Accept: text/event-stream\r\n";
const LOCAL_HEALTH: [&str; 2] = ["GET /readyz/serializable_read", "GET /health?serializable=true"];

/// What programs read: the request, its body, and a part of the answer.
const READS: [(&str, &str, &str); 7] = [
    (DOCUMENT, "", "s3cret"),
    ("GET /v1/config/shop/database?max_staleness_ms=3600000", "", "s3cret"),
    ("POST /v1/secrets/get", r#"{"name":"shop/db/password"}"#, "czNjcmV0"),
    ("GET /v1/secret/data/shop/db", "", "s3cret"),
    ("GET /spring/shop-default.properties", "", "s3cret"),
    ("POST /flags/shop/ofrep/v1/evaluate/flags/basket", r#"{"context":{}}"#, "variant"),
    ("POST /v3/kv/range", r#"{"key":"aw==","serializable":true}"#, "dg=="),
];

struct Region {
    cluster: Cluster,
    token: String,
}

impl Region {
    /// Starts both members, and writes everything through the learner.
    async fn start(max_rules_age: &str) -> Self {
        let mut cluster = Cluster::start_with(1, |cluster, i| {
            let key = cluster.path("key");
            meridian_private_file::create(key.as_ref(), "5a".repeat(32).as_bytes()).unwrap();
            cluster.set_variables(&[("MERIDIAN_ENCRYPTION_KEY_FILE", key)]);
            cluster.run(i, &["--initial-cluster", &cluster.initial_cluster()]);
        })
        .await;
        cluster.add_member();
        let mut region = Self { cluster, token: String::new() };
        region.restart(max_rules_age).await;
        assert!(region.cluster.ready(LEARNER).await);

        run(region.command("auth enable --password").arg(PASSWORD)).await.ok();
        region.token = region.issue_token("program --role root").await;
        let value = region.cluster.path("value");
        std::fs::write(&value, "s3cret").unwrap();
        let mut put = region.command("secret put shop/db/password");
        put.env("MERIDIAN_TOKEN", &region.token).stdin(std::fs::File::open(value).unwrap());
        run(&mut put).await.ok();
        for line in [
            "app create shop",
            "config set shop/database /password ${secret:shop/db/password}",
            "flag create shop/basket",
            "kv put k v",
        ] {
            region.as_root(line).await.ok();
        }
        region
    }

    /// Kills the learner, and starts it with this setting.
    async fn restart(&mut self, max_rules_age: &str) {
        self.cluster.kill(LEARNER);
        let urls = [VOTER, LEARNER].map(|i| self.cluster.members[i].peer_url.as_str()).join(",");
        let flags =
            format!("--join {urls} --join-as-learner --region us --max-rules-age {max_rules_age}");
        self.cluster.run(LEARNER, &flags.split(' ').collect::<Vec<_>>());
        until("the learner listens", || async { TcpStream::connect(self.endpoint()).await.ok() })
            .await;
    }

    fn endpoint(&self) -> &str {
        &self.cluster.members[LEARNER].endpoint
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(test_support::program());
        command.args(line.split(' ')).env("MERIDIAN_ENDPOINTS", self.endpoint()).kill_on_drop(true);
        command
    }

    async fn as_root(&self, line: &str) -> CommandOutput {
        run(self.command(line).env("MERIDIAN_USER", format!("root:{PASSWORD}"))).await
    }

    async fn issue_token(&self, holder: &str) -> String {
        let issued =
            self.as_root(&format!("access token issue {holder} --ttl 1h -o json")).await.json();
        issued["secret"].as_str().unwrap().to_owned()
    }

    async fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let (token, length) = (&self.token, body.len());
        let text = format!(
            "{request} HTTP/1.1\r\nHost: h\r\nConnection: close\r\nAuthorization: Bearer {token}\r\n\
             Content-Type: application/json\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
        );
        let mut stream = TcpStream::connect(self.endpoint()).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    async fn expect(&self, request: &str, body: &str, parts: &[&str]) {
        // These two are linearizable otherwise.
        let must_ask = matches!(request, DOCUMENT | "POST /v1/secrets/get");
        let headers = if must_ask { ALLOW_STALE } else { "" };
        receive(&mut self.send(request, headers, body).await, parts).await;
    }

    /// Freezes the voter, and waits until the learner has noticed it and has a record.
    async fn cut(&self) {
        let mut stream = self.send(DOCUMENT, STREAM, "").await;
        assert!(!receive(&mut stream, &["s3cret"]).await.contains(STALE));
        let record = || std::fs::read(self.cluster.members[LEARNER].data.join("last-contact")).ok();
        self.cluster.signal(VOTER, Signal::STOP);
        receive(&mut stream, &["event: end"]).await;
        until("the learner has a record", || async { record() }).await;
    }

    async fn expect_stale_answers(&self) {
        for (request, body, part) in READS {
            self.expect(request, body, &["200 OK", STALE, "meridian-staleness-ms", part]).await;
        }
        for request in LOCAL_HEALTH {
            self.expect(request, "", &["200 OK"]).await;
        }
        let started = self.as_root("run shop/database -- printenv PASSWORD").await;
        assert_eq!(started.ok(), "s3cret\n");
        assert!(started.err.contains("may be stale"), "{started:?}");
    }

    async fn expect_refusals(&self) {
        let health = LOCAL_HEALTH.map(|request| (request, "", ""));
        for (request, body, _) in READS.into_iter().chain(health) {
            self.expect(request, body, &["HTTP/1.1 50", "cut off", "--max-rules-age"]).await;
        }
        self.expect("GET /livez", "", &["200 OK"]).await;
    }
}

/// Reads until the text has all parts.
async fn receive(stream: &mut TcpStream, parts: &[&str]) -> String {
    let mut bytes = vec![];
    loop {
        let read = tokio::time::timeout(TIMEOUT, stream.read_buf(&mut bytes)).await;
        let text = String::from_utf8_lossy(&bytes);
        if parts.iter().all(|part| text.contains(part)) {
            return text.into_owned();
        }
        assert!(matches!(read, Ok(Ok(1..))), "expected {parts:?} in {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_serves_programs_until_its_rules_are_too_old() {
    let mut region = Region::start("24h").await;
    assert!(region.as_root("status").await.ok().contains("last access rules for 24h"));
    region.cut().await;
    region.expect_stale_answers().await;

    // Nobody gets older data than they accept.
    for line in ["kv get k", "kv get k --max-staleness 1s", "config get shop/database"] {
        let read = region.as_root(&format!("{line} --timeout 500ms")).await;
        assert!(read.code != 0 && read.out.is_empty(), "{read:?}");
    }
    receive(&mut region.send(DOCUMENT, "Grpc-Timeout: 200m\r\n", "").await, &["HTTP/1.1 50"]).await;
    let ahead = format!("{STREAM}Last-Event-ID: 999-00000001\r\n");
    receive(&mut region.send(DOCUMENT, &ahead, "").await, &["HTTP/1.1 503"]).await;

    // The time counts from the last contact, and not from the start.
    region.restart("4s").await;
    region.expect_refusals().await;
    region.restart("24h").await;
    region.expect_stale_answers().await;

    let reason = format!("{ALLOW_STALE}Meridian-Reason: during the cut\r\n");
    receive(&mut region.send(DOCUMENT, &reason, "").await, &["s3cret"]).await;
    let mut stream = region.send(DOCUMENT, STREAM, "").await;
    receive(&mut stream, &[STALE, "event: source", "s3cret"]).await;
    region.cluster.signal(VOTER, Signal::CONT);
    receive(&mut stream, &["event: end", r#""retry":true"#]).await;
    let auditor = region.issue_token("auditor --role meridian:auditor").await;
    until("the read is on the audit trail", || async {
        let found = run(region.command("audit search -o json --token").arg(&auditor)).await;
        found.out.contains("during the cut").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_strict_learner_names_the_setting_that_makes_it_serve() {
    let mut region = Region::start("0").await;
    assert!(region.as_root("status").await.ok().contains("max-rules-age is 0"));
    let mut watch = region.send("POST /v3/watch", "", r#"{"create_request":{"key":"aw=="}}"#).await;
    receive(&mut watch, &["created"]).await;
    region.cut().await;
    region.expect_refusals().await;
    receive(&mut watch, &["--max-rules-age"]).await;

    region.restart("1h").await;
    region.expect_stale_answers().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_does_not_undo_a_revocation() {
    let mut region = Region::start("24h").await;
    let record = region.cluster.members[LEARNER].data.join("last-contact");
    until("the learner has a record", || async { record.exists().then_some(()) }).await;
    region.expect("POST /v1/auth/token/revoke-self", "", &["HTTP/1.1 204"]).await;
    region.cluster.signal(VOTER, Signal::STOP);
    region.restart("24h").await;

    // The error depends on whether the commit index was flushed.
    let answer = receive(&mut region.send(DOCUMENT, ALLOW_STALE, "").await, &["}"]).await;
    assert!(answer.starts_with("HTTP/1.1 401") || answer.contains("MEMBER_CUT_OFF"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_finds_the_only_endpoint_that_answers() {
    let cluster = Cluster::start(1, &[]).await;

    // These accept connections and never answer, like hosts behind a cut.
    let silent: Vec<_> = (0..12).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    let mut endpoints: Vec<_> =
        silent.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
    endpoints.push(cluster.members[VOTER].endpoint.clone());

    for (line, output) in [("kv put k v", ""), ("kv get k -o simple", "v"), ("app create a", "")] {
        let mut command = Command::new(test_support::program());
        command.args(line.split(' ')).env("MERIDIAN_ENDPOINTS", endpoints.join(","));
        assert!(run(&mut command).await.ok().trim_end().ends_with(output));
    }
}

/// A member waits for a silent bucket for longer than an attempt of an SDK lasts, and then accepts it.
#[tokio::test(flavor = "multi_thread")]
async fn a_command_with_several_endpoints_waits_for_a_slow_write() {
    let cluster = Cluster::start_with(1, |cluster, i| {
        let (file, keys) =
            (cluster.path("keys"), "aws_access_key_id = a\naws_secret_access_key = b");
        meridian_private_file::create(file.as_ref(), format!("[default]\n{keys}\n").as_bytes())
            .unwrap();
        cluster.run(i, &["--backup-credentials-file", &file]);
    })
    .await;
    let bucket = TcpListener::bind("127.0.0.1:0").unwrap();
    let location = format!("s3://backups?endpoint=http://{}", bucket.local_addr().unwrap());

    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoints = format!("{},{}", cluster.endpoints(), silent.local_addr().unwrap());
    let mut command = Command::new(test_support::program());
    command.args(["backup", "set", "--location", &location, "--recipient", RECIPIENT]);
    run(command.args(["--endpoints", &endpoints, "--timeout", "30s"])).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_authentication_does_not_blame_the_age_of_its_rules() {
    let mut cluster = Cluster::start(2, &["--max-rules-age", "0"]).await;
    cluster.kill(1);
    let errors = || async { cluster.status(0).await.map(|status| status.errors.join("; ")) };
    until("the loss of the leader", || async {
        errors().await.filter(|it| it.contains("no leader"))
    })
    .await;

    // It counts as cut off after four election timeouts.
    for _ in 0..30 {
        let errors = errors().await.unwrap();
        assert!(!errors.contains("--max-rules-age"), "{errors}");
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
}
