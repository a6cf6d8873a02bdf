//! Tests of the watch service with a real state machine and real sockets. Expected texts are etcd's.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, reason = "tests")]

mod catching_up;
mod creation;
mod ending;
mod events;
mod expiry;
mod progress;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_raft::CurrentAt;
use meridian_storage::history::{self, History};
use meridian_storage::machine::{self, Machine};
use meridian_storage::store::Store;
use meridian_storage::watch;
use meridian_store::command::{Command, Guards, Proposal, Verdict};
use meridian_store::key::{KeyRange, Space};
use meridian_store::kv::{Delete, Put};
use meridian_store::name::{TenantId, TenantName};
use meridian_store::rejection::Rejection;
use meridian_store::revision::LogId;
use meridian_store::stamp::Stamp;
use meridian_store::txn::{Op, Txn};
use meridian_store_proto::etcdserverpb::watch_client::WatchClient;
use meridian_store_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_store_proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Server};
use tonic::{Request, Status, Streaming};

use super::member::TenantKeys;
use super::source::{Admission, Admitted, Member, RulesState, Source};
use super::{Settings, Watches};

/// Timeout of the tests.
const FOREVER: Duration = Duration::from_mins(1);

/// A member: a state machine that applies commands of the test, and the watch service.
struct World {
    machine: Mutex<(Machine, u64)>,
    leader: Arc<AtomicBool>,
    watches: Watches<Standing>,
    channel: Channel,
    address: std::net::SocketAddr,
}

/// The member as the service sees it.
struct Standing {
    store: Store,
    leader: Arc<AtomicBool>,
    wrap_source: WrapSource,
}

impl Member for Standing {
    fn cluster_id(&self) -> u64 {
        7
    }

    fn member_id(&self) -> u64 {
        8
    }

    fn term(&self) -> u64 {
        3
    }

    fn has_leader(&self) -> bool {
        self.leader.load(Ordering::SeqCst)
    }

    fn current_at(&self) -> Option<CurrentAt> {
        self.has_leader().then(CurrentAt::now)
    }

    fn admit(&self, metadata: MetadataMap, _: http::Extensions) -> Admission {
        let (store, wrap_source) = (self.store.clone(), Arc::clone(&self.wrap_source));
        Box::pin(async move {
            let name = metadata.get("meridian-tenant").map_or("default", |v| v.to_str().unwrap());
            let tenant = store
                .tenant_named(name)
                .ok_or_else(|| Rejection::TenantNotFound { name: name.into() })?;
            let guard = None;
            let source = wrap_source(Arc::new(TenantKeys { store, tenant, guard }));
            Ok(Admitted { source })
        })
    }

    fn changed_rules(&self, _: &mut RulesState) -> Vec<Arc<watch::Hub>> {
        vec![]
    }
}

/// Options of a test.
#[derive(Clone)]
struct Given {
    ring_commits_max: usize,
    message_bytes_max: usize,
    /// Replaces the source of every stream.
    wrap_source: WrapSource,
}

type WrapSource = Arc<dyn Fn(Arc<dyn Source>) -> Arc<dyn Source> + Send + Sync>;

impl Default for Given {
    fn default() -> Self {
        Self {
            ring_commits_max: 16_384,
            message_bytes_max: 2 << 20,
            wrap_source: Arc::new(|source| source),
        }
    }
}

impl World {
    async fn new() -> Self {
        Self::given(Given::default()).await
    }

    async fn given(given: Given) -> Self {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let watch = watch::Settings {
            ring_commits_max: given.ring_commits_max,
            ..watch::Settings::default()
        };
        let machine =
            Machine::new(history, machine::Settings { watch, ..machine::Settings::default() });
        let leader = Arc::new(AtomicBool::new(true));
        let leadership = Standing {
            store: machine.store(),
            leader: Arc::clone(&leader),
            wrap_source: given.wrap_source,
        };
        let settings = Settings {
            progress_interval: Duration::from_mins(10),
            election_timeout: Duration::from_millis(20),
            message_bytes_max: given.message_bytes_max,
        };
        let watches = Watches::new(leadership, settings);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let incoming = TcpListenerStream::new(listener).map(|connection| {
            connection.inspect(|connection| connection.set_nodelay(true).unwrap())
        });
        tokio::spawn(Server::builder().add_service(watches.clone()).serve_with_incoming(incoming));
        let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
        let channel = endpoint.connect().await.unwrap();
        Self { machine: Mutex::new((machine, 0)), leader, watches, channel, address }
    }

    /// Applies and publishes a command. Returns the revision of the tenant after it.
    fn apply(&self, tenant: TenantId, command: Command) -> i64 {
        self.apply_all(tenant, vec![command])
    }

    /// Applies commands and publishes them together.
    fn apply_all(&self, tenant: TenantId, commands: Vec<Command>) -> i64 {
        let mut guard = self.machine.lock();
        let (machine, index) = &mut *guard;
        let mut revision = 0;
        for command in commands {
            *index += 1;
            let record = meridian_store_proto::record::proposal::encode(&Proposal {
                tenant,
                request_id: None,
                actor: "test".into(),
                stamp: Stamp::default(),
                guards: Guards::default(),
                command,
            });
            let receipt = machine.apply(LogId { term: 3, index: *index }, &record);
            assert!(matches!(receipt.verdict, Verdict::Applied(_)), "{receipt:?}");
            revision = receipt.revision;
        }
        machine.publish();
        revision
    }

    fn put(&self, key: &str, value: impl Into<Bytes>) -> i64 {
        self.apply(TenantId::DEFAULT, Command::Txn(Txn::single(put(key, value))))
    }

    fn delete(&self, key: &str) -> i64 {
        let range = KeyRange::single(Bytes::copy_from_slice(key.as_bytes()));
        let delete = Delete { space: Space::RAW, range, prev_kv: false };
        self.apply(TenantId::DEFAULT, Command::Txn(Txn::single(Op::Delete(delete))))
    }

    fn txn(&self, ops: Vec<Op>) -> i64 {
        let txn = Txn { compares: vec![], success: ops, failure: vec![] };
        self.apply(TenantId::DEFAULT, Command::Txn(txn))
    }

    fn compact(&self, revision: i64) {
        self.apply(TenantId::DEFAULT, Command::Compact { revision });
        while self.machine.lock().0.reclaim(1000) {}
    }

    async fn stream(&self) -> Client {
        self.stream_with(&[]).await
    }

    async fn stream_with(&self, metadata: &[(&'static str, &'static str)]) -> Client {
        self.try_stream(metadata).await.unwrap()
    }

    async fn try_stream(
        &self,
        metadata: &[(&'static str, &'static str)],
    ) -> Result<Client, Status> {
        let (requests, receiver) = mpsc::channel(1024);
        let mut request = Request::new(ReceiverStream::new(receiver));
        for (key, value) in metadata {
            request.metadata_mut().insert(*key, value.parse().unwrap());
        }
        let mut client = WatchClient::new(self.channel.clone()).max_decoding_message_size(64 << 20);
        let responses = client.watch(request).await?.into_inner();
        Ok(Client { requests: Some(requests), responses })
    }
}

fn put(key: &str, value: impl Into<Bytes>) -> Op {
    Op::Put(Put {
        space: Space::RAW,
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Some(value.into()),
        lease: Some(0),
        prev_kv: false,
    })
}

/// The client side of a stream.
struct Client {
    requests: Option<mpsc::Sender<WatchRequest>>,
    responses: Streaming<WatchResponse>,
}

impl Client {
    async fn send(&self, union: RequestUnion) {
        let request = WatchRequest { request_union: Some(union) };
        self.requests.as_ref().unwrap().send(request).await.unwrap();
    }

    async fn create(&self, create: WatchCreateRequest) {
        self.send(RequestUnion::CreateRequest(create)).await;
    }

    async fn cancel(&self, watch_id: i64) {
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })).await;
    }

    async fn ask_progress(&self) {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {})).await;
    }

    async fn next(&mut self) -> WatchResponse {
        self.try_next().await.unwrap().expect("the stream goes on")
    }

    async fn try_next(&mut self) -> Result<Option<WatchResponse>, Status> {
        tokio::time::timeout(FOREVER, self.responses.message()).await.expect("something comes")
    }

    /// Creates a watch and reads its confirmation.
    async fn created(&mut self, create: WatchCreateRequest) -> WatchResponse {
        self.create(create).await;
        let response = self.next().await;
        assert!(response.created, "{response:?}");
        assert!(response.events.is_empty());
        response
    }

    /// Reads `count` events as (mod revision, key, deleted).
    async fn events(&mut self, count: usize) -> Vec<(i64, String, bool)> {
        let mut events = vec![];
        while events.len() < count {
            let response = self.next().await;
            assert!(!response.canceled && !response.created, "{response:?}");
            for event in &response.events {
                let kv = event.kv.as_ref().unwrap();
                assert!(response.header.as_ref().unwrap().revision >= kv.mod_revision);
                let key = String::from_utf8(kv.key.to_vec()).unwrap();
                events.push((kv.mod_revision, key, event.r#type == 1));
            }
        }
        events
    }

    /// Asserts that no messages are pending: the next one is the response to a new request.
    async fn is_quiet(&mut self) {
        self.created(WatchCreateRequest { watch_id: 987_654, ..on("nobody writes this") }).await;
        self.cancel(987_654).await;
        let response = self.next().await;
        assert!(response.canceled && response.watch_id == 987_654, "{response:?}");
    }
}

/// A watch of one key.
fn on(key: &str) -> WatchCreateRequest {
    WatchCreateRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        ..WatchCreateRequest::default()
    }
}

/// A watch of all keys from `key` on.
fn from(key: &str) -> WatchCreateRequest {
    WatchCreateRequest { range_end: Bytes::from_static(b"\0"), ..on(key) }
}

fn revision(response: &WatchResponse) -> i64 {
    response.header.as_ref().unwrap().revision
}

fn tenant(name: &str) -> TenantName {
    TenantName::new(name).unwrap()
}
