//! gRPC for programs with the Rust client: the methods of members that live values, feature flags and secrets need.
//!
//! ```text
//!   documents                             from the feeds, as over HTTP
//!   secrets                               as over HTTP
//!   reads and watches of keys             as over HTTP
//!   reports, events, keys of segments     passed on; the client repeats them if no member answers
//!   status of a member                    only what the client needs to use the cache of the right cluster
//! ```

mod keys;
mod streams;

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use hyper::body::Incoming;
use meridian_client::Error;
use meridian_client::config::group::GroupTarget;
use meridian_http::Body;
use meridian_proto::api::v1::{
    ClusterStatusRequest, ClusterStatusResponse, ConfigTarget, GetConfigRequest, GetConfigResponse,
    GetSecretRequest, GetSecretResponse, ReadSegmentKeysRequest, ReadSegmentKeysResponse,
    ReportFlagUsageRequest, ReportFlagUsageResponse, ReportInstanceRequest, ReportInstanceResponse,
    TrackEventsRequest, TrackEventsResponse,
};
use meridian_proto::etcdserverpb::watch_server::WatchServer;
use meridian_proto::etcdserverpb::{ResponseHeader, StatusRequest, StatusResponse};
use meridian_proto::rpc::server::{Method, Server, Service};
use serde::Deserialize;
use serde_json::json;
use tonic::{Request, Response, Status};
use tower::ServiceExt as _;

use crate::answer::{Problem, status};
use crate::documents;
use crate::keys::read_only;
use crate::query::{self, invalid};
use crate::router::Router;

/// The methods that the agent answers.
struct Methods;

impl Service<Router> for Methods {
    const NAME: &'static str = "meridian.v1";

    fn method(router: Arc<Router>, path: &str) -> Option<Method> {
        Some(match path {
            "/meridian.v1.ConfigService/Watch" => Method::server_streaming(
                move |request| async move { streams::watch(&router, &request) },
            ),
            "/meridian.v1.ConfigService/WatchDocuments" => {
                Method::server_streaming(move |request| async move {
                    streams::watch_documents(&router, &request)
                })
            }
            "/meridian.v1.ConfigService/Get" => {
                Method::unary(move |request| async move { get(&router, request).await })
            }
            "/meridian.v1.SecretService/Get" => {
                Method::unary(move |request| async move { secret(&router, request).await })
            }
            "/meridian.v1.InstanceService/Report" => {
                Method::unary(move |request| async move { report(&router, request).await })
            }
            "/meridian.v1.FlagUsageService/Report" => {
                Method::unary(move |request| async move { flag_usage(&router, request).await })
            }
            "/meridian.v1.SegmentService/Read" => {
                Method::unary(move |request| async move { segment_keys(&router, request).await })
            }
            "/meridian.v1.ExperimentService/Track" => {
                Method::unary(move |request| async move { track(&router, request).await })
            }
            "/etcdserverpb.KV/Range" => {
                Method::unary(move |request| async move { keys::range(&router, request).await })
            }
            // The client recognizes Meridian by this method.
            "/meridian.v1.ClusterService/Status" => {
                Method::unary(|_: Request<ClusterStatusRequest>| async {
                    let text = "the agent does not describe the cluster: ask a member";
                    Err::<Response<ClusterStatusResponse>, _>(Status::permission_denied(text))
                })
            }
            "/etcdserverpb.Maintenance/Status" => {
                Method::unary(move |_: Request<StatusRequest>| async move {
                    let cluster_id = router.client.cluster().map_or(0, |(_, id)| id);
                    let header = ResponseHeader { cluster_id, ..ResponseHeader::default() };
                    Ok(Response::new(StatusResponse { header: Some(header), ..Default::default() }))
                })
            }
            _ => return None,
        })
    }
}

/// Whether a request is one of gRPC.
pub fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with("application/grpc"))
}

/// Answers a request of gRPC.
pub async fn answer(router: Arc<Router>, request: http::Request<Incoming>) -> http::Response<Body> {
    let path = request.uri().path();
    let (is_watch, is_write) = (path == "/etcdserverpb.Watch/Watch", keys::is_write(path));
    let checked = router.access.check(request.headers());
    let response = match checked {
        Err(problem) => status(&problem).into_http::<tonic::body::Body>(),
        Ok(()) if is_write => status(&read_only()).into_http::<tonic::body::Body>(),
        Ok(()) if is_watch => {
            let server = WatchServer::new(keys::Watches(Arc::clone(&router)));
            let answered = server.oneshot(request.map(tonic::body::Body::new)).await;
            answered.unwrap_or_else(|never| match never {})
        }
        Ok(()) => {
            let server = Server::<Methods, Router>::from_arc(Arc::clone(&router));
            let answered = server.oneshot(request.map(tonic::body::Body::new)).await;
            answered.unwrap_or_else(|never| match never {})
        }
    };
    let mut response = response.map(Body::new);
    if router.client.cluster().is_none() {
        // Without this header, the client would take it for the answer of an old cluster.
        let headers = response.headers_mut();
        headers.insert("meridian-epoch", HeaderValue::from_static("unknown"));
    }
    response
}

fn of_members(error: &Error) -> Status {
    status(&Problem::of_members(error))
}

fn check_format(format: &str) -> Result<(), Problem> {
    match format {
        "" | "json" => Ok(()),
        _ => Err(invalid("the agent sends only JSON to this client")),
    }
}

fn target(router: &Router, target: Option<&ConfigTarget>) -> Result<GroupTarget, Problem> {
    let ConfigTarget { environment, region, labels } = target.cloned().unwrap_or_default();
    let set = |text: String| Some(text).filter(|text| !text.is_empty());
    let labels: BTreeMap<String, String> = labels.into_iter().collect();
    let labels = Some(labels).filter(|labels| !labels.is_empty());
    query::target(set(environment), set(region), labels, &router.own)
}

async fn get(
    router: &Router,
    request: Request<GetConfigRequest>,
) -> Result<Response<GetConfigResponse>, Status> {
    let asked = request.into_inner();
    let find = async {
        let name = router.served(&asked.application, &asked.document)?;
        check_format(&asked.format)?;
        if asked.when.is_some_and(|when| when.when.is_some()) || asked.explain {
            let problem = invalid("the agent has only the current documents, without origins");
            return Err(problem.hint("ask a member"));
        }
        let target = target(router, asked.target.as_ref())?;
        documents::find(&router.feeds, &name, &target).await
    };
    let found = find.await.map_err(|problem| status(&problem))?;
    Ok(Response::new(GetConfigResponse {
        body: found.body,
        revision: found.document.revision,
        read_revision: found.document.read_revision,
        binary: found.document.binary,
        masked: found.document.masked,
        sha256: found.document.sha256,
        ..GetConfigResponse::default()
    }))
}

/// The JSON of a secret.
#[derive(Deserialize)]
struct SecretValue {
    value: String,
    #[serde(default)]
    version: u32,
    #[serde(default)]
    name: String,
}

async fn secret(
    router: &Router,
    request: Request<GetSecretRequest>,
) -> Result<Response<GetSecretResponse>, Status> {
    let GetSecretRequest { name, version, label, masked } = request.into_inner();
    let mut body = json!({"name": name});
    if let Some(body) = body.as_object_mut() {
        // The agent keeps the answers to requests that only have a name.
        let fields = [
            ("version", json!(version), version > 0),
            ("label", json!(label), !label.is_empty()),
            ("masked", json!(masked), masked),
        ];
        let given = fields.into_iter().filter(|(.., is_given)| *is_given);
        body.extend(given.map(|(name, value, _)| (name.to_owned(), value)));
    }
    let answered = router.read_secret(body.to_string().into()).await;
    let (code, body, _) = answered.map_err(|problem| status(&problem))?;
    if code != StatusCode::OK {
        return Err(status(&Problem::read(code, &body)));
    }
    let damaged = || Status::unavailable("meridian agent: the answer of the member is damaged");
    let found: SecretValue = serde_json::from_slice(&body).map_err(|_| damaged())?;
    let value = STANDARD.decode(found.value).map_err(|_| damaged())?;
    let (version, name) = (found.version, found.name);
    Ok(Response::new(GetSecretResponse { value: value.into(), version, name }))
}

async fn report(
    router: &Router,
    request: Request<ReportInstanceRequest>,
) -> Result<Response<ReportInstanceResponse>, Status> {
    let process = query::process(request.metadata().as_ref());
    let mut request = request.into_inner();
    router.served_application(&request.application).map_err(|problem| status(&problem))?;
    for document in &mut request.documents {
        let served = target(router, document.target.as_ref());
        let GroupTarget { environment, region, labels, .. } =
            served.map_err(|problem| status(&problem))?;
        let labels = labels.into_iter().collect();
        document.target = Some(ConfigTarget { environment, region, labels });
    }
    let answered = router.client.instance_report_of(process, request).await;
    answered.map(Response::new).map_err(|error| of_members(&error))
}

async fn flag_usage(
    router: &Router,
    request: Request<ReportFlagUsageRequest>,
) -> Result<Response<ReportFlagUsageResponse>, Status> {
    let mut request = request.into_inner();
    router.served_application(&request.application).map_err(|problem| status(&problem))?;
    if request.environment.is_empty() {
        request.environment.clone_from(&router.own.environment);
    }
    let answered = router.client.report_flag_usage(request).await;
    answered.map(Response::new).map_err(|error| of_members(&error))
}

async fn track(
    router: &Router,
    request: Request<TrackEventsRequest>,
) -> Result<Response<TrackEventsResponse>, Status> {
    let mut request = request.into_inner();
    router.served_application(&request.application).map_err(|problem| status(&problem))?;
    if request.environment.is_empty() {
        request.environment.clone_from(&router.own.environment);
    }
    let answered = router.client.track_events(request).await;
    answered.map(Response::new).map_err(|error| of_members(&error))
}

async fn segment_keys(
    router: &Router,
    request: Request<ReadSegmentKeysRequest>,
) -> Result<Response<ReadSegmentKeysResponse>, Status> {
    let request = request.into_inner();
    let application = request.layer.as_ref().map_or("", |layer| &*layer.application);
    router.served_application(application).map_err(|problem| status(&problem))?;
    let answered = router.client.read_segment_keys(request).await;
    answered.map(Response::new).map_err(|error| of_members(&error))
}
