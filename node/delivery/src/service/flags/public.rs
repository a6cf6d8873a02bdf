//! OFREP for [public tokens](meridian_domain::access::public), which anybody can have. No other module accepts them.
//!
//! ```text
//!   token valid?  ->  origin in its list?  ->  its application and environment?  ->  within its rate?  ->  results
//!       401                  403                            403                           429
//! ```
//!
//! A result is the value and the name of its variant. Reasons would reveal who is listed in a rule, and metadata is written for
//! colleagues. A flag that is not public has the same answer as one that does not exist.

use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use http::header::{AUTHORIZATION, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, Response, StatusCode};
use meridian_data_plane::service::pages::allow_origin;
use meridian_data_plane::service::plain_http::read_body_up_to;
use meridian_document_http::placement::Placement;
use meridian_domain::access::public::Public;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::flags::protocol::ofrep::{self, Answer};
use meridian_domain::flags::{Context, FlagSet};
use meridian_domain::rejection::Rejection;
use meridian_flagd::public::is_served;
use meridian_flagd::selector::{self, Selector};
use meridian_member::authn::credentials::source;
use meridian_member::authn::token::{PUBLIC_PREFIX, read_public};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::Problem;
use meridian_member::status::{EtcdError, RequestError};
use meridian_runtime::clock::unix_s;
use serde_json::Map;

use super::compiled::SetName;
use super::ofrep::{
    Flags, Names, all_results, consistency_of, failure, one_result, read_context, steps_of_all,
};
use super::{Shared, events};

/// The maximum size of a request. It is less than for programs, because strangers send it.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// The reason of all results.
const REASON: &str = "UNKNOWN";
const FOREIGN_ORIGIN: &str = "ORIGIN_NOT_ALLOWED";

/// The public token in the headers of a request. Not verified.
pub fn token_in(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get("x-api-key").or_else(|| headers.get(AUTHORIZATION))?.to_str().ok()?;
    let token = match value.split_once(' ') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("bearer") => rest.trim(),
        _ => value,
    };
    token.as_bytes().starts_with(PUBLIC_PREFIX).then_some(token)
}

/// Evaluates the flag that `names` has, or all.
pub async fn evaluate(
    flags: &Flags,
    head: &Parts,
    names: Names<'_>,
    token: &str,
    body: Body,
) -> Response<Body> {
    let response = results(flags, head, names, token, body).await;
    for_page(response, head, names.flag)
}

/// Lets the page that has sent a request read the response, unless the token is not for its origin.
pub fn for_page(
    response: Result<Response<Body>, Problem>,
    head: &Parts,
    flag: Option<&str>,
) -> Response<Body> {
    let is_foreign = response.as_ref().is_err_and(|problem| problem.code == FOREIGN_ORIGIN);
    let mut response = response.unwrap_or_else(|problem| failure(&problem, flag));
    if let Some(origin) = head.headers.get(ORIGIN).filter(|_| !is_foreign) {
        allow_origin(origin.clone(), response.headers_mut());
    }
    response
}

async fn results(
    flags: &Flags,
    head: &Parts,
    names: Names<'_>,
    token: &str,
    body: Body,
) -> Result<Response<Body>, Problem> {
    // Also read if the request is rejected, so that its connection stays open.
    let body = read_body_up_to(body, REQUEST_BYTES_MAX).await;
    let (ctx, name) = admit(flags, head, names, token).await?;
    let context = read_context(&body?)?;
    let part = flags_of(&flags.shared, &ctx, &name, consistency_of(head)).await?;
    let set = part.set();

    let Some(flag) = names.flag else {
        let stream = events::with_query(&name, &format!("?token={token}"), &head.headers);
        let evaluate = || {
            let (no_metadata, mut answer) =
                (Map::new(), ofrep::evaluate_all(set, &context, unix_s()));
            let served = answer.flags.into_iter().filter(|result| is_served(set, key_of(result)));
            answer.flags = served.map(|result| bare(result, &no_metadata)).collect();
            answer.event_streams.push(stream);
            answer.to_json()
        };
        let body = flags.run(&ctx, steps_of_all(set, &context), evaluate).await?;
        return Ok(all_results(&head.headers, body));
    };
    let steps = context.steps(set.steps_of(flag).into());
    flags.run(&ctx, steps, || result_of(set, flag, &context)).await
}

fn result_of(set: &FlagSet, flag: &str, context: &Context) -> Response<Body> {
    let (no_flags, no_metadata) = (FlagSet::default(), Map::new());
    let set = if is_served(set, flag) { set } else { &no_flags };
    one_result(&bare(ofrep::evaluate(set, flag, context, unix_s()), &no_metadata))
}

fn key_of<'s>(result: &Answer<'s>) -> &'s str {
    match result {
        Answer::Success(success) => success.key,
        Answer::Failure(failure) => failure.key,
    }
}

/// A result without anything that says how it came about.
fn bare<'s>(mut result: Answer<'s>, no_metadata: &'s Map<String, serde_json::Value>) -> Answer<'s> {
    match &mut result {
        Answer::Success(success) => (success.reason, success.metadata) = (REASON, no_metadata),
        Answer::Failure(failure) => {
            failure.error_details =
                "there is no public flag with this name, or it has no result for this context"
                    .into();
        }
    }
    result
}

/// Verifies a public token, and counts the request towards its rate limit. Returns its caller and its flags.
pub async fn admit(
    flags: &Flags,
    head: &Parts,
    names: Names<'_>,
    token: &str,
) -> Result<(RequestContext, SetName), Problem> {
    let pipeline = &flags.shared.delivery.pipeline;
    let verify = || pipeline.authn.verify_public_token(token.as_bytes(), source(&head.extensions));
    let (caller, public) = match verify() {
        // Another member may have issued it a moment ago. If this one cannot catch up, the token stays unknown.
        Err(_) if read_public(token.as_bytes()).is_some() => {
            let _ = pipeline.catch_up(&events::anonymous_context(&flags.shared)?).await;
            verify()?
        }
        verified => verified?,
    };

    // Programs send no origin, or any that they like. The list only keeps other sites from using up the rate.
    if head.headers.get(ORIGIN).is_some_and(|origin| !public.allows(origin.as_bytes())) {
        return Err(forbidden(FOREIGN_ORIGIN, "this public token is not for pages of this origin"));
    }
    let name = own_flags(&public, head, names)?;
    let rate = public.requests_per_second;
    if !flags.public_rates.take(caller.identity.name.clone(), rate.into(), Instant::now()) {
        let what = format!("this public token is limited to {rate} requests per second");
        return Err(RequestError::from(EtcdError::TooManyRequests { what }).into());
    }
    Ok((events::context_of_caller(&flags.shared, caller)?, name))
}

/// The flags of a token. A request need not name them, and must not name others.
fn own_flags(public: &Public, head: &Parts, names: Names<'_>) -> Result<SetName, Problem> {
    let application = Application::new(&public.application).map_err(Rejection::from)?;
    let environment = Environment::new(&public.environment).map_err(Rejection::from)?;
    let selector = head.headers.get(selector::HEADER).and_then(|value| value.to_str().ok());
    let is_selected = Selector::parse(selector.unwrap_or_default()).is_ok_and(|selected| {
        selected.application.is_none_or(|named| named == application)
            && selected.environment.is_none_or(|named| named == environment)
    });
    if !is_selected
        || names.application.is_some_and(|named| *named != *public.application)
        || names.environment.is_some_and(|named| *named != *public.environment)
    {
        let message =
            format!("this public token is only for the flags of {application} in {environment}");
        return Err(forbidden("PERMISSION_DENIED", &message));
    }

    // Labels select instances, such as canaries, whose values are not meant for visitors.
    let placement = Placement::read(head.uri.query(), &head.headers)?;
    if !placement.labels.is_empty() {
        return Err(forbidden(
            "PERMISSION_DENIED",
            "a public token can name a region, but no labels",
        ));
    }
    Ok(SetName { application, environment: Some(environment), placement })
}

fn forbidden(code: &'static str, message: &str) -> Problem {
    Problem {
        status: StatusCode::FORBIDDEN,
        code: code.into(),
        message: format!("meridian: {message}"),
        missing: None,
        details: Box::default(),
        hint: Some("`meridian access token list` shows what each token is for".into()),
    }
}

/// The flags from which a public token gets its results; none if the application has no flags.
pub async fn flags_of(
    shared: &Shared,
    ctx: &RequestContext,
    name: &SetName,
    consistency: Consistency,
) -> Result<Arc<meridian_flagd::Flags>, Problem> {
    let part = match shared.sets.masked(ctx, name, consistency).await {
        Ok((all, Some(outcome))) => {
            let tenant = shared.delivery.pipeline.known_tenant(ctx)?;
            shared.sets.public_part(&tenant, name, all, &outcome).await
        }
        Ok((_, None)) => Ok(Arc::default()),
        Err(problem) => Err(problem),
    };
    part.or_else(|problem| match problem.status.as_u16() {
        404 => Ok(Arc::default()),
        401 | 403 | 429 | 503 | 504 => Err(problem),
        // The text can name any flag, or a document to which one refers.
        _ => Err(Problem {
            message: "meridian: the flags of this application cannot be evaluated".into(),
            missing: None,
            details: Box::default(),
            hint: Some("see `meridian flag check`".into()),
            ..problem
        }),
    })
}
