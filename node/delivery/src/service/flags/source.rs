//! The flags of this member for the protocols of flagd.

use std::sync::Arc;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use http::HeaderMap;
use meridian_data_plane::service::flags_port::DEFAULT_FLAGS;
use meridian_document_http::placement::Placement;
use meridian_flagd::selector::{self, Selector};
use meridian_flagd::{FlagStream, Flags, Source};
use meridian_member::authn::credentials::Peer;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::Problem;
use meridian_member::status::{CODE_KEY, HINT_KEY, RequestError};
use meridian_raft::Unavailable;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status};

use super::Shared;
use super::compiled::SetName;
use super::feed::follow;
use super::secrets::Evaluated;
use crate::DeliveryState;

const NOT_SELECTED: &str = "FLAGS_NOT_SELECTED";

/// Determines the flags from the headers of a request, or from `selector` if they have none.
pub fn selected(headers: &HeaderMap, selector: &str) -> Result<SetName, Problem> {
    let requested = match text(headers, selector::HEADER) {
        "" => selector,
        requested => requested,
    };
    complete(parse(requested)?, headers)
}

fn text<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

fn parse(selector: &str) -> Result<Selector, Problem> {
    Selector::parse(selector).map_err(|error| Problem {
        status: http::StatusCode::BAD_REQUEST,
        code: "INVALID_SELECTOR".into(),
        message: error.to_string(),
        missing: None,
        details: Box::default(),
        hint: None,
    })
}

/// Adds the defaults of the port for what a selector leaves open.
pub fn complete(selector: Selector, headers: &HeaderMap) -> Result<SetName, Problem> {
    let Selector { application, environment } = selector.or(parse(text(headers, DEFAULT_FLAGS))?);
    let application = application.ok_or_else(|| Problem {
        status: http::StatusCode::BAD_REQUEST,
        code: NOT_SELECTED.into(),
        message: "meridian: the request selects no flags; set the selector of the client to APPLICATION/ENVIRONMENT"
            .into(),
        missing: None,
        details: Box::default(),
        hint: None,
    })?;
    Ok(SetName { application, environment, placement: Placement::read(None, headers)? })
}

/// The gRPC status of a problem. Unlike those of etcd's API, it distinguishes missing credentials from invalid requests,
/// which clients of flagd report as a wrong type of the flag.
pub fn status(problem: &Problem) -> Status {
    let code = match (&*problem.code, problem.status.as_u16()) {
        ("PARSE_ERROR", _) => Code::DataLoss,
        (NOT_SELECTED, _) | (_, 409) => Code::FailedPrecondition,
        (_, 400) => Code::InvalidArgument,
        (_, 401) => Code::Unauthenticated,
        (_, 403) => Code::PermissionDenied,
        (_, 404) => Code::NotFound,
        (_, 413 | 429) => Code::ResourceExhausted,
        (_, 408 | 504) => Code::DeadlineExceeded,
        (_, 503) => Code::Unavailable,
        _ => Code::Internal,
    };
    let mut status = Status::new(code, problem.message.clone());
    let texts = [(CODE_KEY, Some(&*problem.code)), (HINT_KEY, problem.hint.as_deref())];
    for (key, text) in texts {
        if let Some(Ok(value)) = text.map(MetadataValue::try_from) {
            status.metadata_mut().insert(key, value);
        }
    }
    status
}

impl Shared {
    /// No flags, until the member stops. Fails without valid credentials.
    fn follow_nothing(&self, ctx: &RequestContext) -> Result<FlagStream, RequestError> {
        let DeliveryState { pipeline, stop, .. } = &self.delivery;
        let tenant = pipeline.known_tenant(ctx)?;
        pipeline.authn.principal(&tenant.view(), &ctx.requester)?;
        let stop = stop.clone();
        let end = async move {
            stop.cancelled().await;
            Err(status(&RequestError::from(Unavailable::Stopped).into()))
        };
        let none = futures::stream::iter([Ok(Arc::default())]);
        Ok(none.chain(futures::stream::once(end)).boxed())
    }

    fn flags<'a>(
        &'a self,
        head: &'a Request<()>,
        selector: &'a str,
        flag: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Arc<Flags>, Status>> {
        Box::pin(async move {
            let ctx = self.delivery.pipeline.context(head);
            let ctx = ctx.map_err(|error| status(&error.into()))?;
            let name = selected(head.metadata().as_ref(), selector).map_err(|it| status(&it))?;
            let evaluated = flag.map_or(Evaluated::All, Evaluated::One);
            let flags = self.sets.get(&ctx, &name, evaluated, Consistency::Serializable);
            flags.await.map_err(|problem| status(&problem))
        })
    }

    fn follow<'a>(
        &'a self,
        head: &'a Request<()>,
        selector: Option<&'a str>,
    ) -> BoxFuture<'a, Result<FlagStream, Status>> {
        Box::pin(async move {
            let ctx = self.delivery.pipeline.context(head);
            let ctx = ctx.map_err(|error| status(&error.into()))?;
            let name = match selected(head.metadata().as_ref(), selector.unwrap_or_default()) {
                Ok(name) => name,
                Err(problem) if selector.is_none() && problem.code == NOT_SELECTED => {
                    let stream = self.follow_nothing(&ctx);
                    return stream.map_err(|error| status(&error.into()));
                }
                Err(problem) => return Err(status(&problem)),
            };
            let peer = head.extensions().get::<Arc<Peer>>();
            let address = peer.map(|peer| peer.address);
            // Without a selector, the client gets the names of changed flags, and otherwise their definitions.
            let evaluated = if selector.is_some() { Evaluated::All } else { Evaluated::None };
            let flags = follow(self, ctx, name, address, evaluated);
            flags.await.map_err(|problem| status(&problem))
        })
    }
}

/// The futures are those of functions without bounds, because the compiler examines them again for each set of bounds.
#[tonic::async_trait]
impl Source for Shared {
    async fn flags(
        &self,
        head: &Request<()>,
        selector: &str,
        flag: Option<&str>,
    ) -> Result<Arc<Flags>, Status> {
        Self::flags(self, head, selector, flag).await
    }

    async fn follow(
        &self,
        head: &Request<()>,
        selector: Option<&str>,
    ) -> Result<FlagStream, Status> {
        Self::follow(self, head, selector).await
    }
}
