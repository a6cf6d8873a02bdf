//! The channel of the generated clients: that of tonic, which ignores the path of an endpoint, and that path.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::TryFutureExt as _;
use futures::future::{BoxFuture, Either, ErrInto};
use tonic::body::Body;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{Service, StdError};
use tonic::transport;

/// Sends requests to a member, or to a gateway in front of it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Channel {
    transport: transport::Channel,
    prefix: Option<Arc<str>>,
    fallback: Option<Arc<dyn Fallback>>,
}

/// Sends requests if a proxy may not pass HTTP/2 on.
pub trait Fallback: std::fmt::Debug + Send + Sync {
    /// False once HTTP/2 is known to reach the server.
    fn may_be_needed(&self) -> bool;

    /// Sends a request through `http2`, which is ready for it, or in another way.
    fn send(
        self: Arc<Self>,
        http2: transport::Channel,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, StdError>>;
}

impl Channel {
    /// A channel to a gateway that serves the member below a path, such as `/team/meridian`. `/` stands for none.
    pub fn below(transport: transport::Channel, path: &str) -> Self {
        let prefix = Some(path.trim_end_matches('/')).filter(|prefix| !prefix.is_empty());
        Self { transport, prefix: prefix.map(Arc::from), fallback: None }
    }

    #[must_use]
    pub fn with_fallback(self, fallback: Arc<dyn Fallback>) -> Self {
        Self { fallback: Some(fallback), ..self }
    }
}

impl From<transport::Channel> for Channel {
    fn from(transport: transport::Channel) -> Self {
        Self { transport, prefix: None, fallback: None }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Either<
        ErrInto<transport::channel::ResponseFuture, StdError>,
        BoxFuture<'static, Result<Response<Body>, StdError>>,
    >;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.transport.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(prefix) = &self.prefix
            && let Some(path) = request.uri().path_and_query()
            && let Ok(path) = PathAndQuery::try_from(format!("{prefix}{path}"))
        {
            *request.uri_mut() = path.into();
        }

        let Some(fallback) = self.fallback.as_ref().filter(|it| it.may_be_needed()) else {
            return Either::Left(self.transport.call(request).err_into());
        };
        // A clone is not ready, so the fallback gets the original.
        let next = self.transport.clone();
        let ready = std::mem::replace(&mut self.transport, next);
        Either::Right(Arc::clone(fallback).send(ready, request))
    }
}
