//! Starts a member in this process, on ports chosen by the operating system.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::Settings;
use meridian_raft::{Delegate, Unavailable};
use meridian_server::feature::Features;
use meridian_server::run::member::Member;
use meridian_server::run::{Failure, on_fault};
use meridian_store_proto::etcdserverpb::kv_client::KvClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};

/// A running member with its own data directory.
pub struct TestMember {
    member: Member,
    dir: tempfile::TempDir,
    flags: Vec<(&'static str, String)>,
    _cleanup: Cleanup,
}

/// Frees a member that its test does not stop. The replica and its delegate refer to each other, so the threads and the memory of
/// all such members would stay until the last test has ended.
struct Cleanup(Weak<Pipeline>);

impl Drop for Cleanup {
    fn drop(&mut self) {
        if let Some(pipeline) = self.0.upgrade() {
            pipeline.replica.set_delegate(NoDelegate);
        }
    }
}

struct NoDelegate;

impl Delegate for NoDelegate {
    fn answer(&self, _: u16, _: Bytes, _: Instant) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async { Err(Unavailable::NotCapable) })
    }
}

impl TestMember {
    /// Starts a ready cluster with one member.
    pub async fn start() -> Self {
        Self::with(&[]).await
    }

    /// Starts a ready cluster with one member and these flags. The flag `config` is a settings file, as on the command
    /// line.
    pub async fn with(flags: &[(&'static str, &str)]) -> Self {
        Self::with_features(crate::features(), flags).await
    }

    pub async fn with_features(features: Features, flags: &[(&'static str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let flags: Vec<_> =
            flags.iter().map(|(flag, value)| (*flag, (*value).to_owned())).collect();
        let member = start(dir.path(), features, &flags).await.unwrap();
        Self { _cleanup: Cleanup(Arc::downgrade(&member.pipeline)), member, dir, flags }
    }

    /// Restarts the member with the same directory. Its ports change.
    pub async fn restart(self) -> Self {
        let Self { member, dir, flags, .. } = self;
        let mut patience = 20;
        member.stop().await;
        // Closed connections release the data directory a moment later.
        let member = loop {
            match start(dir.path(), crate::features(), &flags).await {
                Ok(member) => break member,
                Err(failure) if failure.code() == 3 && patience > 0 => patience -= 1,
                Err(failure) => panic!("{failure}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        Self { _cleanup: Cleanup(Arc::downgrade(&member.pipeline)), member, dir, flags }
    }

    pub async fn stop(self) {
        self.member.stop().await;
    }

    pub fn server(&self) -> &Member {
        &self.member
    }

    /// The client address: `host:port`.
    pub fn authority(&self) -> String {
        let url = self.member.client_urls().first().unwrap();
        url.split_once("://").unwrap().1.to_owned()
    }

    pub async fn channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.authority())).unwrap();
        endpoint.connect().await.unwrap()
    }

    pub async fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel().await).max_encoding_message_size(64 << 20)
    }

    /// Sends an HTTP/1.1 request and returns status and body.
    pub async fn http(&self, method: &str, path: &str) -> (u16, String) {
        self.http_with(method, path, "").await
    }

    /// Like [`Self::http`] with additional headers, each of which ends with `\r\n`.
    pub async fn http_with(&self, method: &str, path: &str, headers: &str) -> (u16, String) {
        let mut stream = tokio::net::TcpStream::connect(self.authority()).await.unwrap();
        let request =
            format!("{method} {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, body.to_owned())
    }
}

async fn start(
    dir: &Path,
    features: Features,
    flags: &[(&'static str, String)],
) -> Result<Member, Failure> {
    let mut settings_given = vec![
        ("data-dir", dir.join("data").display().to_string()),
        ("listen-client-urls", "http://127.0.0.1:0".to_owned()),
        ("listen-peer-urls", "http://127.0.0.1:0".to_owned()),
        // A new member writes the first file of its log before it is ready.
        ("wal-segment-bytes", "4194304".to_owned()),
    ];
    let (files, flags): (Vec<_>, Vec<_>) = flags.iter().cloned().partition(|(f, _)| *f == "config");
    settings_given.extend(flags);
    let file = files.first().map(|(_, path)| Path::new(path));
    let settings = Settings::load(file, &settings_given).unwrap();
    let hook = on_fault(|fault| panic!("the disk of a test failed: {fault}"));
    let member = Member::start(settings, features, hook).await?;
    let ready = tokio::time::timeout(Duration::from_secs(60), member.ready()).await;
    assert!(ready.is_ok(), "the member did not become ready");
    Ok(member)
}
