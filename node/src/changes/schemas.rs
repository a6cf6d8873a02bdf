//! The schema service: lists schemas and bindings, returns schemas, and validates documents.
//!
//! Schemas are changed with [`crate::changes::service`], like all configuration.

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_domain::config::query;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::schema::catalogue;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::schema_service_server::SchemaService;
use meridian_proto::api::v1::{
    CheckSchemaRequest, CheckSchemaResponse, GetSchemaRequest, GetSchemaResponse, ListBoundRequest,
    ListBoundResponse, ListSchemasRequest, ListSchemasResponse,
};
use meridian_proto::api::{change, schema as wire};
use tonic::{Request, Response};

pub struct Schemas {
    pipeline: Arc<Pipeline>,
}

impl Schemas {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }
}

fn config_result<T>(read: Result<T, ConfigRejection>) -> Result<T, RequestError> {
    Ok(read?)
}

#[meridian_macros::async_service]
impl SchemaService for Schemas {
    async fn list(&self, request: Request<ListSchemasRequest>) -> Answer<ListSchemasResponse> {
        let all = self.pipeline.read_for(&request, query::Schemas).await?;
        Ok(Response::new(ListSchemasResponse {
            schemas: all.iter().map(wire::listed).collect(),
            catalogue: if request.get_ref().catalogue {
                catalogue::ENTRIES.iter().map(wire::entry).collect()
            } else {
                vec![]
            },
        }))
    }

    async fn get(&self, request: Request<GetSchemaRequest>) -> Answer<GetSchemaResponse> {
        let query = config_result(wire::get(request.get_ref()))?;
        let found = self.pipeline.read_for(&request, query).await?;
        Ok(Response::new(GetSchemaResponse {
            schema: found.name.into(),
            body: String::from(found.source).into(),
        }))
    }

    async fn bindings(&self, request: Request<ListBoundRequest>) -> Answer<ListBoundResponse> {
        let all = self.pipeline.read_for(&request, query::Bindings).await?;
        let bindings = all.iter().map(wire::binding).collect();
        Ok(Response::new(ListBoundResponse { bindings }))
    }

    async fn check(&self, request: Request<CheckSchemaRequest>) -> Answer<CheckSchemaResponse> {
        let query = config_result(wire::check(request.get_ref()))?;
        let all = self.pipeline.read_for(&request, query).await?;
        let violations = all.iter().map(change::violation).collect();
        Ok(Response::new(CheckSchemaResponse { violations }))
    }
}
