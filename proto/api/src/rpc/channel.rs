//! The channel of the generated clients: that of tonic, which ignores the path of an endpoint, and that path.

use std::sync::Arc;
use std::task::{Context, Poll};

use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::http::{Request, Response};
use tonic::transport;

/// Sends requests to a member, or to a gateway in front of it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Channel {
    transport: transport::Channel,
    prefix: Option<Arc<str>>,
}

impl Channel {
    /// A channel to a gateway that serves the member below a path, such as `/team/meridian`. `/` stands for none.
    pub fn below(transport: transport::Channel, path: &str) -> Self {
        let prefix = Some(path.trim_end_matches('/')).filter(|prefix| !prefix.is_empty());
        Self { transport, prefix: prefix.map(Arc::from) }
    }
}

impl From<transport::Channel> for Channel {
    fn from(transport: transport::Channel) -> Self {
        Self { transport, prefix: None }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = transport::Error;
    type Future = transport::channel::ResponseFuture;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.transport.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(prefix) = &self.prefix
            && let Some(path) = request.uri().path_and_query()
            && let Ok(path) = PathAndQuery::try_from(format!("{prefix}{path}"))
        {
            *request.uri_mut() = path.into();
        }
        self.transport.call(request)
    }
}
