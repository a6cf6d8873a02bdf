//! The gRPC services and HTTP paths of this crate.

use std::sync::Arc;

use axum::Router;
use meridian_data_plane::bounded_routes;
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::dispatch::Shortcut;
use meridian_flagd::evaluation::Evaluation;
use meridian_flagd::sync::FlagSync;
use meridian_proto::api::v1::config_service_server::ConfigServiceServer;
use meridian_proto::api::v1::event_service_server::EventServiceServer;
use meridian_proto::api::v1::instance_service_server::InstanceServiceServer;
use meridian_proto::api::v1::key_service_server::KeyServiceServer;
use meridian_proto::flagd::sync::flag_sync_service_server::FlagSyncServiceServer;
use meridian_proto::flagd::{evaluation_v1, evaluation_v2};
use tonic::service::Routes;

use crate::DeliveryState;
use crate::service::{config, events, flags, instances, keys, spring};

/// The services for programs on one member.
pub struct Services {
    delivery: DeliveryState,
    flags: flags::Shared,
}

impl Services {
    pub fn new(delivery: DeliveryState) -> Self {
        Self { flags: flags::Shared::new(delivery.clone()), delivery }
    }

    pub fn add_grpc(&self, routes: Routes) -> Routes {
        let (pipeline, delivery) = (&self.delivery.pipeline, || self.delivery.clone());
        let evaluation = Evaluation::new(self.flags.source());
        bounded_routes!(
            pipeline,
            routes,
            ConfigServiceServer::new(config::Configuration::new(delivery())),
            EventServiceServer::new(events::Events::new(delivery())),
            InstanceServiceServer::new(instances::Instances::new(delivery())),
            KeyServiceServer::new(keys::Keys::new(Arc::clone(pipeline))),
            evaluation_v1::service_server::ServiceServer::new(evaluation.clone()),
            evaluation_v2::service_server::ServiceServer::new(evaluation),
            FlagSyncServiceServer::new(FlagSync::new(self.flags.source())),
        )
    }

    /// The HTTP paths, and the shortcut for the evaluations of flags.
    pub fn http(&self, callers: &HttpCallers) -> (Router, Arc<dyn Shortcut>) {
        let evaluations = Arc::new(flags::Evaluations::new(self.flags.clone(), callers.clone()));
        let spring = spring::Spring::new(Arc::clone(&self.delivery.pipeline), callers.clone());
        let flags = flags::router(Arc::clone(&evaluations), callers.clone(), callers.grpc.clone());
        (spring::router(spring).merge(flags), evaluations)
    }
}
