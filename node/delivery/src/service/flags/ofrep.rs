//! The OpenFeature Remote Evaluation Protocol (OFREP), version 0.3.
//!
//! ```text
//!   POST /flags/{application}/{environment}/ofrep/v1/evaluate/flags           all flags
//!   POST /flags/{application}/{environment}/ofrep/v1/evaluate/flags/{flag}    one flag
//!   GET  /flags/{application}/{environment}/ofrep/v1/events                   see [`super::events`]
//! ```
//!
//! Without `{environment}`, that of the port applies, or the defaults of all environments. Without both, a selector names them.
//!
//! Programs evaluate single flags thousands of times per second, so that the general router would take a good part of the time.
//! The dispatcher passes these requests directly to [`Flags::answer`]; the routes serve all other forms of the path.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{RawPathParams, State};
use axum::routing::{get, post};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, ETAG, IF_NONE_MATCH, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::dispatch::Shortcut;
use meridian_data_plane::service::gzip;
use meridian_data_plane::service::plain_http::read_body_up_to;
use meridian_document_http::placement::Placement;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::flags::protocol::ErrorCode;
use meridian_domain::flags::protocol::ofrep::{self, Answer};
use meridian_domain::flags::{Context, FlagSet};
use meridian_domain::hex::hex;
use meridian_domain::name::TenantId;
use meridian_domain::rejection::Rejection;
use meridian_flagd::selector::Selector;
use meridian_member::admission::bucket::Buckets;
use meridian_member::pipeline::{Consistency, LongWork};
use meridian_member::request::RequestContext;
use meridian_member::shares::Shares;
use meridian_member::status::problem::Problem;
use meridian_runtime::clock::unix_s;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::compiled::SetName;
use super::explain::explain;
use super::secrets::Evaluated;
use super::source::{complete, selected};
use super::trial::test;
use super::{PREFIXES, Shared, events, public};

/// The maximum size of a request. An evaluation context has a few attributes.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Evaluations that can take more steps do not run on a thread that serves connections. So many take a fraction of a millisecond.
const LIGHT_STEPS_MAX: u64 = 20_000;
/// Writing the result of a flag takes as long as so many steps.
const STEPS_PER_RESULT: u64 = 100;
/// A client repeats the query of an event with this parameter, possibly at another member.
const EVENT_PARAMETER: &str = "flagConfigEtag=";

/// The state of the routes. They share it, because each request clones their state several times.
pub struct Flags {
    pub shared: Shared,
    pub callers: HttpCallers,
    /// Limits the open event streams of each tenant.
    pub streams: Shares<TenantId>,
    /// Limits those of each public token, by its hash. Anybody can open them, so they get only half of all places.
    pub public_streams: Shares<u64>,
    /// Limits the requests of each public token, by its id.
    pub public_rates: Buckets<Box<str>>,
}

impl Flags {
    pub fn new(shared: Shared, callers: HttpCallers) -> Self {
        Self {
            shared,
            callers,
            streams: Shares::new(events::STREAMS_MAX),
            public_streams: Shares::new(events::STREAMS_MAX / 2),
            public_rates: Buckets::default(),
        }
    }
}

pub fn router(flags: Arc<Flags>) -> Router {
    let mut router = Router::new();
    for prefix in PREFIXES {
        let all = format!("{prefix}/ofrep/v1/evaluate/flags");
        router = router
            .route(&all, post(evaluate_all))
            .route(&format!("{all}/"), post(evaluate_all))
            .route(&format!("{all}/{{flag}}"), post(evaluate_one))
            .route(&format!("{prefix}/ofrep/v1/events"), get(events::stream));
    }
    for prefix in PREFIXES.iter().filter(|prefix| !prefix.is_empty()) {
        router = router
            .route(&format!("{prefix}/explain/{{flag}}"), post(explain))
            .route(&format!("{prefix}/test/{{flag}}"), post(test));
    }
    router.with_state(flags)
}

async fn evaluate_all(
    State(flags): State<Arc<Flags>>,
    path: RawPathParams,
    request: Request<Body>,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    if let Some(token) = public::token_in(&head.headers) {
        return public::evaluate(&flags, &head, Names::of(&path), token, body).await;
    }
    let (call, context) = match flags.prepare(&head, Names::of(&path), Evaluated::All, body).await {
        Ok(prepared) => prepared,
        Err(problem) => return failure(&problem, None),
    };
    let stream = events::address(&flags.shared, &call.ctx, &call.name, &head.headers).await;
    let set = call.flags.set();
    let evaluate = || {
        let mut answer = ofrep::evaluate_all(set, &context, unix_s());
        answer.event_streams.extend(stream);
        answer.to_json()
    };
    let steps = steps_of_all(set, &context);
    match flags.run(&call.ctx, steps, evaluate).await {
        Ok(body) => all_results(&head.headers, body),
        Err(problem) => failure(&problem, None),
    }
}

/// The response with the results of all flags, unless the headers of the request show that the client has them.
pub fn all_results(headers: &HeaderMap, body: String) -> Response<Body> {
    // The tag covers the whole answer, so that another context never gets the status 304.
    let tag = format!("\"{}\"", hex(Sha256::digest(&body)));
    if is_known(headers, &tag) {
        return with_tag(answer(StatusCode::NOT_MODIFIED, String::new()), &tag);
    }
    with_tag(answer(StatusCode::OK, body), &tag)
}

/// The response with the result of one flag.
pub fn one_result(result: &Answer<'_>) -> Response<Body> {
    let status = match result {
        Answer::Success(_) => StatusCode::OK,
        Answer::Failure(failure) if failure.error_code == ErrorCode::FlagNotFound => {
            StatusCode::NOT_FOUND
        }
        Answer::Failure(_) => StatusCode::BAD_REQUEST,
    };
    answer(status, result.to_json())
}

/// The maximum number of steps of evaluating all flags and writing their results. The size of results does not depend on the context.
pub fn steps_of_all(set: &FlagSet, context: &Context) -> u64 {
    context.steps(set.steps()).saturating_add(set.len() as u64 * STEPS_PER_RESULT)
}

async fn evaluate_one(
    State(flags): State<Arc<Flags>>,
    path: RawPathParams,
    request: Request<Body>,
) -> Response<Body> {
    let (head, body) = request.into_parts();
    flags.evaluate(&head, Names::of(&path), body).await
}

/// The names in the path of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Names<'p> {
    pub application: Option<&'p str>,
    pub environment: Option<&'p str>,
    pub flag: Option<&'p str>,
}

impl<'p> Names<'p> {
    pub fn of(path: &'p RawPathParams) -> Self {
        Self {
            application: parameter(path, "application"),
            environment: parameter(path, "environment"),
            flag: parameter(path, "flag"),
        }
    }

    /// Reads the usual path for the evaluation of one flag. None for all other paths, and if a name needs decoding.
    fn of_evaluation(path: &'p str) -> Option<Self> {
        let (application, rest) = path.strip_prefix("/flags/")?.split_once('/')?;
        let (environment, rest) = rest.split_once('/')?;
        let flag = rest.strip_prefix("ofrep/v1/evaluate/flags/")?;
        let is_encoded = path.contains('%') || flag.contains('/');
        let has_names = ![application, environment, flag].contains(&"");
        (has_names && !is_encoded).then_some(Self {
            application: Some(application),
            environment: Some(environment),
            flag: Some(flag),
        })
    }
}

/// An authorized request.
pub struct Call {
    pub ctx: RequestContext,
    pub name: SetName,
    pub flags: Arc<meridian_flagd::Flags>,
}

impl Flags {
    async fn evaluate(&self, head: &Parts, names: Names<'_>, body: Body) -> Response<Body> {
        if let Some(token) = public::token_in(&head.headers) {
            // Boxed, because the future of every evaluation would be larger otherwise.
            return Box::pin(public::evaluate(self, head, names, token, body)).await;
        }
        let flag = names.flag.unwrap_or_default();
        let (call, context) = match self.prepare(head, names, Evaluated::One(flag), body).await {
            Ok(prepared) => prepared,
            Err(problem) => return failure(&problem, Some(flag)),
        };
        let set = call.flags.set();
        let steps = context.steps(set.steps_of(flag).into());
        let evaluate = || ofrep::evaluate(set, flag, &context, unix_s());
        match self.run(&call.ctx, steps, evaluate).await {
            Ok(result) => one_result(&result),
            Err(problem) => failure(&problem, Some(flag)),
        }
    }

    /// Runs an evaluation that can take this number of steps.
    pub async fn run<T: Send>(
        &self,
        ctx: &RequestContext,
        steps: u64,
        evaluate: impl FnOnce() -> T + Send,
    ) -> Result<T, Problem> {
        if steps <= LIGHT_STEPS_MAX {
            return Ok(evaluate());
        }
        let pipeline = &self.shared.delivery.pipeline;
        pipeline.at_low_priority(ctx, LongWork::Flags, evaluate).await.map_err(Problem::from)
    }

    /// Authenticates a request, and reads its evaluation context.
    pub async fn prepare(
        &self,
        head: &Parts,
        names: Names<'_>,
        evaluated: Evaluated<'_>,
        body: Body,
    ) -> Result<(Call, Context), Problem> {
        let (call, body) = self.authorize(head, names, evaluated, body).await?;
        let context = read_context(&body)?;
        Ok((call, context))
    }

    /// Authenticates a request, and reads its body.
    pub async fn authorize(
        &self,
        head: &Parts,
        names: Names<'_>,
        evaluated: Evaluated<'_>,
        body: Body,
    ) -> Result<(Call, Bytes), Problem> {
        // Also read if the request is rejected: otherwise, its connection would be closed, and the next request would fail.
        let body = read_body_up_to(body, REQUEST_BYTES_MAX).await;
        let (ctx, login) = self.callers.context(head, "x-api-key").await?;
        let name = set_name(head, names)?;
        let flags = self.shared.sets.get(&ctx, &name, evaluated, consistency_of(head)).await;
        self.callers.forget_rejected(&login, &flags);
        Ok((Call { ctx, name, flags: flags? }, body?))
    }
}

/// How fresh the definitions for a request must be.
pub fn consistency_of(head: &Parts) -> Consistency {
    let mut parameters = head.uri.query().unwrap_or_default().split('&');
    if parameters.any(|parameter| parameter.starts_with(EVENT_PARAMETER)) {
        // This member may not have applied the change that another one has reported.
        Consistency::Available
    } else {
        Consistency::Serializable
    }
}

pub fn parameter<'p>(path: &'p RawPathParams, name: &str) -> Option<&'p str> {
    let found = path.iter().find(|(known, _)| *known == name);
    found.map(|(_, value)| value)
}

/// The flags that the path of a request names, or its headers.
pub fn set_name(head: &Parts, names: Names<'_>) -> Result<SetName, Problem> {
    let placement = Placement::read(head.uri.query(), &head.headers)?;
    let Some(application) = names.application else {
        return Ok(SetName { placement, ..selected(&head.headers, "")? });
    };
    let application = Application::new(application).map_err(rejected)?;
    if let Some(environment) = names.environment {
        return Ok(SetName {
            application,
            environment: Some(Environment::new(environment).map_err(rejected)?),
            placement,
        });
    }
    let selector = Selector { application: Some(application), environment: None };
    Ok(SetName { placement, ..complete(selector, &head.headers)? })
}

fn rejected(rejection: impl Into<Rejection>) -> Problem {
    rejection.into().into()
}

/// Reads the evaluation context of a request.
pub fn read_context(body: &[u8]) -> Result<Context, Problem> {
    ofrep::read_context(body).map_err(|error| Problem {
        status: StatusCode::BAD_REQUEST,
        code: "INVALID_CONTEXT".into(),
        message: format!("the evaluation context is invalid: {error}"),
        missing: None,
        details: Box::default(),
        hint: None,
    })
}

/// Whether the client already has the answer with this tag.
fn is_known(headers: &HeaderMap, tag: &str) -> bool {
    let lists = headers.get_all(IF_NONE_MATCH).iter();
    let mut tags = lists.filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(','));
    tags.any(|known| {
        let known = known.trim();
        known == "*" || known.strip_prefix("W/").unwrap_or(known) == tag
    })
}

fn answer(status: StatusCode, body: String) -> Response<Body> {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}

fn with_tag(mut response: Response<Body>, tag: &str) -> Response<Body> {
    if let Ok(tag) = HeaderValue::from_str(tag) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

/// An error in the format of the protocol. `flag` is the requested flag, if there is only one.
pub fn failure(problem: &Problem, flag: Option<&str>) -> Response<Body> {
    let error = match &*problem.code {
        code @ ("INVALID_CONTEXT" | "PARSE_ERROR") => code,
        "CONFIG_NOT_FOUND" if flag.is_some() => "FLAG_NOT_FOUND",
        _ => "GENERAL",
    };
    let details = match &problem.hint {
        Some(hint) => format!("{}; {hint}", problem.message),
        None => problem.message.clone(),
    };
    let mut body = json!({"errorCode": error, "errorDetails": details});
    if let (Some(flag), Some(members)) = (flag, body.as_object_mut()) {
        members.insert("key".into(), flag.into());
    }
    let mut response = answer(problem.status, body.to_string());
    if problem.status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

impl Shortcut for Flags {
    fn serves(&self, request: &Request<Body>) -> bool {
        request.method() == Method::POST && Names::of_evaluation(request.uri().path()).is_some()
    }

    fn answer(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let names = Names::of_evaluation(head.uri.path()).unwrap_or_default();
            let response = self.evaluate(&head, names, body).await;
            gzip::compressed(response, gzip::is_accepted(&head.headers)).await
        })
    }

    fn refusal(&self, path: &str, problem: &Problem) -> Option<Response<Body>> {
        path.contains("/ofrep/v1/").then(|| failure(problem, None))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Context, LIGHT_STEPS_MAX, Names, steps_of_all};

    #[test]
    fn usual_requests_for_all_flags_are_evaluated_at_once() {
        let flag = json!({"variants": {"on": true, "off": false}, "default": "off"});
        let flags: serde_json::Map<_, _> =
            (0..150).map(|number| (format!("flag-{number}"), flag.clone())).collect();
        let flags = meridian_flagd::Flags::parse(&json!({ "flags": flags }).to_string()).unwrap();
        let attributes = json!({"targetingKey": "ann", "email": "x".repeat(500)});
        let context = Context::from_json(attributes.as_object().unwrap().clone()).unwrap();
        let steps = steps_of_all(flags.set(), &context);
        assert!(steps <= LIGHT_STEPS_MAX, "{steps}");
    }

    #[test]
    fn only_the_usual_path_of_an_evaluation_avoids_the_router() {
        let usual = "/flags/checkout/prod/ofrep/v1/evaluate/flags/new-basket";
        let names = Names {
            application: Some("checkout"),
            environment: Some("prod"),
            flag: Some("new-basket"),
        };
        assert_eq!(Names::of_evaluation(usual), Some(names));
        for other in [
            "/ofrep/v1/evaluate/flags/new-basket",
            "/flags/checkout/ofrep/v1/evaluate/flags/new-basket",
            "/flags/checkout/prod/ofrep/v1/evaluate/flags",
            "/flags/checkout/prod/ofrep/v1/evaluate/flags/",
            "/flags/checkout/prod/ofrep/v1/evaluate/flags/a/b",
            "/flags/checkout/prod/ofrep/v1/evaluate/flags/a%2Fb",
            "/flags/check%6Fut/prod/ofrep/v1/evaluate/flags/new-basket",
            "/flags//prod/ofrep/v1/evaluate/flags/new-basket",
            "/flags/checkout//ofrep/v1/evaluate/flags/new-basket",
            "/flags/checkout/prod/ofrep/v1/events",
        ] {
            assert_eq!(Names::of_evaluation(other), None, "{other}");
        }
    }
}
