//! The gRPC services and HTTP paths of the data plane, to which the server and its features add their own.

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::problem::HttpError;
use meridian_store_proto::etcdserverpb::auth_server::AuthServer;
use meridian_store_proto::etcdserverpb::cluster_server::ClusterServer;
use meridian_store_proto::etcdserverpb::kv_server::KvServer;
use meridian_store_proto::etcdserverpb::lease_server::LeaseServer;
use meridian_store_proto::etcdserverpb::maintenance_server::MaintenanceServer;
use meridian_store_proto::v3electionpb::election_server::ElectionServer;
use meridian_store_proto::v3lockpb::lock_server::LockServer;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use crate::leases::Lessor;
use crate::service::caller::HttpCallers;
use crate::service::dispatch::{Grpc, Http, Shortcut};
use crate::service::etcd::lock_queue::LockQueue;
use crate::service::etcd::watch::{self, Watches};
use crate::service::leader::Leader;
use crate::service::logins::SessionCache;
use crate::service::{etcd, gateway, gzip, plain_http};

/// Sets the message limits of a generated server. Requests may be compressed; the limit applies to the decompressed size.
#[macro_export]
macro_rules! bounded {
    ($pipeline:expr, $server:expr) => {
        $server
            .accept_compressed(tonic::codec::CompressionEncoding::Gzip)
            .max_decoding_message_size($pipeline.settings.message_bytes())
            .max_encoding_message_size($crate::service::ANSWER_BYTES_MAX)
    };
}

/// Adds generated servers to `$routes`, each [`bounded`].
#[macro_export]
macro_rules! bounded_routes {
    ($pipeline:expr, $routes:expr, $($server:expr,)+) => {
        $routes$(.add_service($crate::bounded!($pipeline, $server)))+
    };
}

/// The HTTP paths that are added to those of the data plane.
#[derive(Default)]
pub struct HttpPaths {
    /// The responses of these paths are compressed.
    pub apis: Router,
    pub others: Router,
    pub shortcut: Option<Arc<dyn Shortcut>>,
    /// These get the finished router, for example to serve paths that no route matches.
    pub wrappers: Vec<Box<dyn FnOnce(Router) -> Router>>,
}

impl HttpPaths {
    /// Adds paths whose responses are compressed.
    pub fn add_api(&mut self, paths: Router) {
        self.apis = std::mem::take(&mut self.apis).merge(paths);
    }
}

/// What the services of the data plane share.
pub struct DataPlane {
    pipeline: Arc<Pipeline>,
    lessor: Arc<Lessor>,
    lock_queue: LockQueue,
    logins: Arc<SessionCache>,
}

impl DataPlane {
    /// Streams end when `stop` is cancelled.
    pub fn new(pipeline: &Arc<Pipeline>, lessor: Arc<Lessor>, stop: &CancellationToken) -> Self {
        let settings = watch::Settings {
            progress_interval: pipeline.settings.watch_progress_interval(),
            election_timeout: pipeline.settings.election_timeout(),
            message_bytes_max: pipeline.settings.message_bytes(),
        };
        let lock_queue = LockQueue {
            pipeline: Arc::clone(pipeline),
            watches: Watches::new(Arc::clone(pipeline), settings),
            stop: stop.clone(),
        };
        Self { pipeline: Arc::clone(pipeline), lessor, lock_queue, logins: Arc::default() }
    }

    /// The gRPC services except `KV`, which [`DataPlane::grpc`] adds.
    pub fn routes(&self) -> Routes {
        let (pipeline, queue) = (|| Arc::clone(&self.pipeline), || self.lock_queue.clone());
        let lease = etcd::lease::Lease::new(pipeline(), Arc::clone(&self.lessor));
        bounded_routes!(
            self.pipeline,
            Routes::new(self.lock_queue.watches.clone()),
            LeaseServer::new(lease),
            ClusterServer::new(etcd::cluster::Cluster::new(pipeline())),
            MaintenanceServer::new(etcd::maintenance::Maintenance::new(pipeline())),
            AuthServer::new(etcd::auth::Auth::new(pipeline())),
            LockServer::new(etcd::lock::Lock::new(queue())),
            ElectionServer::new(etcd::election::Election::new(queue())),
        )
    }

    /// The dispatcher of all gRPC services of the client port: `KV` and `routes`.
    pub fn grpc(&self, routes: Routes) -> Grpc {
        let Pipeline { settings, leadership, .. } = &*self.pipeline;
        let kv =
            bounded!(self.pipeline, KvServer::new(etcd::kv::Kv::new(Arc::clone(&self.pipeline))));
        let leader = Leader::new(leadership.clone(), settings.election_timeout());
        Grpc::new(kv, routes, Arc::clone(&self.pipeline), leader, settings)
    }

    /// Authenticates the callers of HTTP paths.
    pub fn http_callers(&self, grpc: Grpc) -> HttpCallers {
        HttpCallers::new(Arc::clone(&self.pipeline), grpc, Arc::clone(&self.logins))
    }

    /// It has the dispatchers of watches, which the streams of features share.
    pub fn lock_queue(&self) -> &LockQueue {
        &self.lock_queue
    }

    /// All HTTP paths of the client port: the JSON gateway and `added`. `tasks` tracks WebSockets.
    pub fn http(&self, grpc: Grpc, added: HttpPaths, tasks: &TaskTracker) -> Http {
        let (pipeline, stop) = (Arc::clone(&self.pipeline), self.lock_queue.stop.clone());
        let sockets = gateway::socket::Sockets::new(pipeline, stop, tasks.clone());
        let apis = gateway::router(grpc, sockets).merge(added.apis);
        let apis = apis.layer(from_fn(gzip::compress_response));

        let no_such_path = async || plain_http::rejection(HttpError::NoSuchPath);
        let router = added.others.merge(apis).fallback(no_such_path);
        let router = added.wrappers.into_iter().fold(router, |router, wrap| wrap(router));
        Http { router, shortcut: added.shortcut }
    }

    /// Ends the watch streams, which otherwise never end.
    pub fn stop(&self) {
        self.lock_queue.watches.stop();
    }
}
