//! The services for people, operators and other servers, and the list of all services of the client port.
//!
//! A service ([`tenant`], [`access`], [`cluster`], [`health`], [`http`]) converts messages to intents and reads, and results to
//! messages. [`vault`] converts the requests of Vault clients, [`alertmanager`] those of Prometheus, [`acknowledgements`] those of
//! PagerDuty. [`console`] serves the web console.
//!
//! The way from the socket to a service, and the services that programs use all the time, are in [`meridian_data_plane`].

pub mod access;
mod acknowledgements;
pub mod alert;
mod alertmanager;
pub mod audit;
pub mod backup;
pub mod break_glass;
pub mod change;
pub mod cluster;
mod compliance;
pub mod console;
mod cost;
mod delegate;
mod description;
pub mod drift;
pub mod encryption;
mod experiments;
mod flag;
pub mod flag_usage;
mod forecast;
pub mod health;
mod history_reach;
pub mod http;
pub mod incident;
mod incident_alerts;
mod join;
mod object_pages;
pub mod overview;
pub mod placement;
mod production_metrics;
mod protections;
pub mod rollout;
pub mod rotation;
pub mod run;
pub mod schema;
pub mod scrape;
pub mod sealed;
pub mod secret;
pub mod segment;
mod service_level;
mod shifts;
pub mod starting;
pub mod subject;
mod swap;
pub mod tenant;
pub mod vault;

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_data_plane::leases::Lessor;
use meridian_data_plane::routes::DataPlane;
use meridian_data_plane::service::dispatch::{Grpc, Http};
use meridian_data_plane::service::etcd::lease::Lease;
use meridian_data_plane::{bounded, bounded_routes};
use meridian_domain::limits::CHANGE_MESSAGE_BYTES_MAX;
use meridian_member::pipeline::Pipeline;
use meridian_proto::api::v1::access_service_server::AccessServiceServer;
use meridian_proto::api::v1::alert_service_server::AlertServiceServer;
use meridian_proto::api::v1::audit_service_server::AuditServiceServer;
use meridian_proto::api::v1::backup_service_server::BackupServiceServer;
use meridian_proto::api::v1::break_glass_service_server::BreakGlassServiceServer;
use meridian_proto::api::v1::change_service_server::ChangeServiceServer;
use meridian_proto::api::v1::cluster_service_server::ClusterServiceServer;
use meridian_proto::api::v1::compliance_service_server::ComplianceServiceServer;
use meridian_proto::api::v1::cost_service_server::CostServiceServer;
use meridian_proto::api::v1::drift_service_server::DriftServiceServer;
use meridian_proto::api::v1::encryption_service_server::EncryptionServiceServer;
use meridian_proto::api::v1::experiment_service_server::ExperimentServiceServer;
use meridian_proto::api::v1::flag_service_server::FlagServiceServer;
use meridian_proto::api::v1::flag_usage_service_server::FlagUsageServiceServer;
use meridian_proto::api::v1::forecast_service_server::ForecastServiceServer;
use meridian_proto::api::v1::incident_service_server::IncidentServiceServer;
use meridian_proto::api::v1::placement_service_server::PlacementServiceServer;
use meridian_proto::api::v1::rollout_service_server::RolloutServiceServer;
use meridian_proto::api::v1::rotation_service_server::RotationServiceServer;
use meridian_proto::api::v1::run_service_server::RunServiceServer;
use meridian_proto::api::v1::schema_service_server::SchemaServiceServer;
use meridian_proto::api::v1::secret_service_server::SecretServiceServer;
use meridian_proto::api::v1::segment_service_server::SegmentServiceServer;
use meridian_proto::api::v1::service_level_service_server::ServiceLevelServiceServer;
use meridian_proto::api::v1::subject_service_server::SubjectServiceServer;
use meridian_proto::api::v1::tenant_service_server::TenantServiceServer;
use meridian_proto::health::health_server::HealthServer;
use meridian_tasks::leases::CHECKPOINT_EVERY;
use meridian_tasks::placement::Controller;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use crate::audit::checkpoints::CheckpointStore;
use crate::background;
use crate::backup::Backups;
use crate::cost::Collector;
use crate::service::delegate::MemberDelegate;

/// The services of a running member.
pub struct Services {
    pipeline: Arc<Pipeline>,
    data_plane: DataPlane,
    heads: Arc<CheckpointStore>,
    backups: Arc<Backups>,
    status: Arc<cluster::LocalStatus>,
    events: Arc<experiments::Collection>,
    tasks: TaskTracker,
}

impl Services {
    /// Starts the background tasks and shared state of the services. Tasks end when `stop` is cancelled.
    pub fn start(pipeline: &Arc<Pipeline>, stop: &CancellationToken, tasks: &TaskTracker) -> Self {
        let lessor = Lessor::new(Arc::clone(pipeline), CHECKPOINT_EVERY);
        let heads = Arc::new(CheckpointStore::open(&pipeline.settings.data_dir()));
        let lease = Lease::new(Arc::clone(pipeline), Arc::clone(&lessor));
        let backups = Backups::new(Arc::clone(pipeline));
        let controller = Controller::new(Arc::clone(pipeline));
        let status = Arc::new(cluster::LocalStatus::new(Arc::clone(pipeline)));
        let costs = Arc::new(Collector::new(Arc::clone(pipeline)));
        let purge = subject::purge::Purge::new(Arc::clone(pipeline));
        let answers = MemberDelegate::new(
            pipeline,
            lease,
            Arc::clone(&backups),
            Arc::clone(&controller),
            Arc::clone(&status),
            Arc::clone(&costs),
            Arc::clone(&purge),
        );
        pipeline.replica.set_delegate(answers);
        background::start(pipeline, &lessor, &heads, &controller, stop, tasks);
        let spawn = |task: BoxFuture<'static, ()>| {
            tasks.spawn(stop.clone().run_until_cancelled_owned(pipeline.jobs.supervised(task)));
        };
        spawn(Box::pin(Arc::clone(&backups).run()));
        spawn(Box::pin(crate::compliance::evaluation::run(crate::compliance::Collector {
            pipeline: Arc::clone(pipeline),
            backups: Arc::clone(&backups),
        })));
        spawn(Box::pin(flag_usage::merge::store(Arc::clone(pipeline))));
        spawn(Box::pin(segment::clean::run(Arc::clone(pipeline))));
        spawn(Box::pin(crate::service_level::run(Arc::clone(pipeline))));
        spawn(Box::pin(crate::forecast::run(Arc::clone(pipeline))));
        spawn(Box::pin(costs.run()));
        pipeline.metering.open(&pipeline.settings.data_dir());
        spawn(Box::pin(crate::cost::keep(Arc::clone(pipeline))));
        spawn(Box::pin(subject::leader::run(Arc::clone(pipeline))));
        spawn(Box::pin(purge.run()));
        let events = experiments::start(pipeline, stop, tasks);
        Self {
            data_plane: DataPlane::new(pipeline, lessor, stop),
            pipeline: Arc::clone(pipeline),
            heads,
            backups,
            status,
            events,
            tasks: tasks.clone(),
        }
    }

    /// All gRPC services of the client port.
    pub fn grpc(&self) -> Grpc {
        let routes = self.add_cluster_services(self.data_plane.routes());
        self.data_plane.grpc(self.add_feature_services(routes))
    }

    /// Adds the services for the cluster, its tenants and their access rules.
    fn add_cluster_services(&self, routes: Routes) -> Routes {
        let pipeline = || Arc::clone(&self.pipeline);
        // The rows of a restore can be as large as the layers of a change.
        let tenants =
            bounded!(self.pipeline, TenantServiceServer::new(tenant::Tenants::new(pipeline())));
        bounded_routes!(
            self.pipeline,
            routes.add_service(tenants.max_decoding_message_size(CHANGE_MESSAGE_BYTES_MAX)),
            HealthServer::new(health::Health::new(pipeline())),
            AuditServiceServer::new(audit::Trails::new(pipeline(), Arc::clone(&self.heads))),
            ClusterServiceServer::new(cluster::Cluster::new(pipeline(), self.status())),
            BackupServiceServer::new(backup::Backup::new(pipeline(), Arc::clone(&self.backups))),
            EncryptionServiceServer::new(encryption::Encryption::new(pipeline())),
            CostServiceServer::new(cost::Costs::new(pipeline())),
            PlacementServiceServer::new(placement::Placements::new(pipeline())),
            BreakGlassServiceServer::new(break_glass::BreakGlass::new(pipeline())),
            AccessServiceServer::new(access::Access::new(pipeline())),
        )
    }

    /// Adds the services for the data of tenants.
    fn add_feature_services(&self, routes: Routes) -> Routes {
        let (pipeline, backups) = (|| Arc::clone(&self.pipeline), || Arc::clone(&self.backups));
        let collector = crate::compliance::Collector { pipeline: pipeline(), backups: backups() };
        let events = Arc::clone(&self.events);
        let changes =
            bounded!(self.pipeline, ChangeServiceServer::new(change::ChangeApi::new(pipeline())));
        bounded_routes!(
            self.pipeline,
            routes.add_service(changes.max_decoding_message_size(CHANGE_MESSAGE_BYTES_MAX)),
            SchemaServiceServer::new(schema::Schemas::new(pipeline())),
            RolloutServiceServer::new(rollout::Rollouts::new(pipeline())),
            RotationServiceServer::new(rotation::Rotations::new(pipeline())),
            SecretServiceServer::new(secret::SecretApi::new(pipeline())),
            AlertServiceServer::new(alert::Alerts::new(pipeline())),
            SubjectServiceServer::new(subject::Subjects::new(pipeline(), backups())),
            DriftServiceServer::new(drift::Drift::new(pipeline())),
            ForecastServiceServer::new(forecast::Forecasts::new(pipeline())),
            ServiceLevelServiceServer::new(service_level::ServiceLevels::new(pipeline())),
            FlagServiceServer::new(flag::Flags::new(pipeline())),
            FlagUsageServiceServer::new(flag_usage::FlagUsages::new(pipeline())),
            IncidentServiceServer::new(incident::Incidents::new(pipeline())),
            RunServiceServer::new(run::Runs::new(pipeline())),
            ComplianceServiceServer::new(compliance::Compliance::new(collector)),
            ExperimentServiceServer::new(experiments::Experiments::new(pipeline(), events)),
            SegmentServiceServer::new(segment::Segments::new(pipeline())),
        )
    }

    /// The HTTP endpoints of the client port, including the gateways to `grpc`.
    pub fn http(&self, state: http::HttpState, grpc: Grpc) -> Http {
        let pipeline = || Arc::clone(&self.pipeline);
        let callers = self.data_plane.http_callers(grpc.clone());
        let vault = vault::Vault::new(pipeline(), callers.clone());
        let apis = vault::router(vault.clone())
            .merge(experiments::tracking::router(&self.events, &callers))
            .merge(alertmanager::router(alertmanager::Receiver::new(pipeline(), callers)))
            .merge(acknowledgements::router(pipeline()));
        let mut others = http::router(state);
        if self.pipeline.settings.console.enabled {
            others = others.merge(console::router(console::Console::new(pipeline())));
        }
        let http = self.data_plane.http(grpc, apis, others, &self.tasks);
        Http { router: vault::with_short_paths(http.router, vault), ..http }
    }

    /// The status of this member.
    pub fn status(&self) -> Arc<cluster::LocalStatus> {
        Arc::clone(&self.status)
    }

    /// Ends the watch streams, which otherwise never end.
    pub fn stop(&self) {
        self.data_plane.stop();
    }
}
