//! The services of the store for people, operators and other members.
//!
//! A service ([`tenant`], [`access`], [`cluster`], [`health`], [`http`]) converts messages to intents and reads, and results to
//! messages. The way from the socket to a service, and the services of etcd's API, are in [`meridian_data_plane`].

pub mod access;
pub mod audit;
pub mod backup;
pub mod break_glass;
pub mod cluster;
mod delegate;
pub mod encryption;
pub mod health;
mod history_reach;
pub mod http;
mod join;
pub mod overview;
pub mod placement;
mod production_metrics;
pub mod scrape;
pub mod sealed;
pub mod starting;
pub mod tenant;

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_data_plane::leases::Lessor;
use meridian_data_plane::routes::{DataPlane, HttpPaths};
use meridian_data_plane::service::dispatch::{Grpc, Http};
use meridian_data_plane::service::etcd::lease::Lease;
use meridian_data_plane::{bounded, bounded_routes};
use meridian_member::pipeline::Pipeline;
use meridian_store::limits::CHANGE_MESSAGE_BYTES_MAX;
use meridian_store_proto::api::v1::access_service_server::AccessServiceServer;
use meridian_store_proto::api::v1::audit_service_server::AuditServiceServer;
use meridian_store_proto::api::v1::backup_service_server::BackupServiceServer;
use meridian_store_proto::api::v1::break_glass_service_server::BreakGlassServiceServer;
use meridian_store_proto::api::v1::cluster_service_server::ClusterServiceServer;
use meridian_store_proto::api::v1::encryption_service_server::EncryptionServiceServer;
use meridian_store_proto::api::v1::placement_service_server::PlacementServiceServer;
use meridian_store_proto::api::v1::tenant_service_server::TenantServiceServer;
use meridian_store_proto::health::health_server::HealthServer;
use meridian_tasks::leases::CHECKPOINT_EVERY;
use meridian_tasks::placement::Controller;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use crate::audit::checkpoints::CheckpointStore;
use crate::background;
use crate::backup::Backups;
use crate::feature::Setup;
use crate::hooks::Hooks;
use crate::service::delegate::MemberDelegate;

/// The services of a running member, with those of its features.
pub struct Services {
    pub grpc: Grpc,
    pub http: Http,
    pub hooks: Arc<Hooks>,
    data_plane: DataPlane,
}

impl Services {
    /// Starts the background tasks and shared state of the services. Tasks end when `stop` is cancelled.
    pub fn start(
        pipeline: &Arc<Pipeline>,
        install_features: impl FnOnce(&mut Setup),
        stop: &CancellationToken,
        tasks: &TaskTracker,
    ) -> Self {
        let lessor = Lessor::new(Arc::clone(pipeline), CHECKPOINT_EVERY);
        let heads = Arc::new(CheckpointStore::open(&pipeline.settings.data_dir()));
        let controller = Controller::new(Arc::clone(pipeline));
        let data_plane = DataPlane::new(pipeline, Arc::clone(&lessor), stop);

        let mut setup = Setup {
            pipeline: Arc::clone(pipeline),
            routes: data_plane.routes(),
            data_plane,
            backups: Backups::new(Arc::clone(pipeline)),
            started: std::time::Instant::now(),
            stop: stop.clone(),
            hooks: Hooks::default(),
            tasks: tasks.clone(),
            paths: vec![],
            member_methods: BTreeMap::new(),
        };
        install_features(&mut setup);
        let hooks = Arc::new(std::mem::take(&mut setup.hooks));

        let lease = Lease::new(Arc::clone(pipeline), Arc::clone(&lessor));
        pipeline.replica.set_delegate(MemberDelegate::new(
            &mut setup,
            lease,
            Arc::clone(&controller),
        ));
        background::start(&setup, lessor, &heads, controller);

        let routes = add_store_services(&mut setup, heads, &hooks);
        let Setup { data_plane, paths: added_paths, .. } = setup;
        let grpc = data_plane.grpc(routes);

        let state = http::HttpState { pipeline: Arc::clone(pipeline) };
        let mut paths = HttpPaths { others: http::router(state), ..HttpPaths::default() };
        let callers = data_plane.http_callers(grpc.clone());
        for add in added_paths {
            add(&callers, &mut paths);
        }
        Self { http: data_plane.http(grpc.clone(), paths, tasks), grpc, hooks, data_plane }
    }

    /// Ends the watch streams, which otherwise never end.
    pub fn stop(&self) {
        self.data_plane.stop();
    }
}

/// Returns all routes of a member, with the services for the cluster, its tenants and their access rules.
fn add_store_services(
    setup: &mut Setup,
    heads: Arc<CheckpointStore>,
    hooks: &Arc<Hooks>,
) -> Routes {
    let routes = std::mem::take(&mut setup.routes);
    let pipeline = || setup.pipeline();

    // The rows of a restore can be as large as the layers of a change.
    let tenants = tenant::Tenants::new(pipeline(), Arc::clone(hooks));
    let tenants = bounded!(setup.pipeline, TenantServiceServer::new(tenants));
    bounded_routes!(
        setup.pipeline,
        routes.add_service(tenants.max_decoding_message_size(CHANGE_MESSAGE_BYTES_MAX)),
        HealthServer::new(health::Health::new(pipeline())),
        AuditServiceServer::new(audit::Trails::new(pipeline(), heads, hooks.details)),
        ClusterServiceServer::new(cluster::Cluster::new(
            pipeline(),
            cluster::LocalStatus::of(setup)
        )),
        BackupServiceServer::new(backup::Backup::new(pipeline(), Arc::clone(&setup.backups))),
        EncryptionServiceServer::new(encryption::Encryption::new(
            pipeline(),
            hooks.key_holder.clone()
        )),
        PlacementServiceServer::new(placement::Placements::new(pipeline())),
        BreakGlassServiceServer::new(break_glass::BreakGlass::new(pipeline())),
        AccessServiceServer::new(access::Access::new(pipeline(), hooks.details)),
    )
}
