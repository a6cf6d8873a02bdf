//! A minimal gRPC client for the throughput rows: one HTTP/2 stream per call.
//!
//! ```text
//! HEADERS  path, content type          created once per method
//! DATA     5 bytes of prefix, message
//!                                      <- HEADERS 200, DATA, HEADERS grpc-status 0
//! ```
//!
//! The load generator shares the processors with the servers, so its own cost reduces both throughputs and hides their
//! difference. A full client (load balancing, retries, timers, buffers) uses as much CPU time as the faster server.
//! This client is equally strict: a response counts only if its status is 0 and its message can be decoded.

use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use http::{HeaderValue, Method, Request, StatusCode};
use prost::Message;
use tokio::net::TcpStream;

use crate::access::{self, Access};
use crate::error::BenchError;

/// The size of the compression flag and length before each message.
const PREFIX_BYTES: usize = 5;
/// The flow control window, large enough that the server never waits for it.
const WINDOW_BYTES: u32 = 8 * 1024 * 1024;

/// A connection. Clones share the same connection.
#[derive(Clone)]
pub struct Connection {
    streams: SendRequest<Bytes>,
    origin: String,
    token: Option<String>,
}

/// A prepared method call; the calls differ only in their messages.
#[derive(Clone)]
pub struct PreparedCall {
    streams: SendRequest<Bytes>,
    request: Request<()>,
}

impl Connection {
    /// Connects to the member at a URL like `http://127.0.0.1:2379`.
    pub async fn connect(url: &str, access: &Access) -> Result<Self, BenchError> {
        let socket = TcpStream::connect(access::address(url)).await?;
        let stream = access::transport(socket, access.tls("h2")?).await?;
        let (streams, connection) = h2::client::Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(stream)
            .await?;
        // This task ends with the connection; later calls return an error.
        tokio::spawn(connection);
        Ok(Self { streams, origin: url.to_owned(), token: access.token.clone() })
    }

    /// Prepares calls of a method, given its path: `/etcdserverpb.KV/Put`.
    pub fn calls(&self, method: &str) -> Result<PreparedCall, BenchError> {
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(format!("{}{method}", self.origin))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        Ok(PreparedCall { streams: self.streams.clone(), request: request.body(())? })
    }
}

impl PreparedCall {
    /// Adds a header to all calls.
    pub fn with_header(mut self, name: &'static str, value: &'static str) -> Self {
        self.request.headers_mut().insert(name, HeaderValue::from_static(value));
        self
    }

    /// Sends a message and waits for the response. Fails unless the status is 0.
    pub async fn call<A: Message + Default>(
        &self,
        message: &impl Message,
    ) -> Result<A, BenchError> {
        let length = message.encoded_len();
        let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
        frame.put_u8(0);
        frame.put_u32(length as u32);
        message.encode(&mut frame).map_err(|e| BenchError::new(e.to_string()))?;
        let mut streams = self.streams.clone().ready().await?;
        let (answer, mut sending) = streams.send_request(self.request.clone(), false)?;
        sending.send_data(frame.freeze(), true)?;
        let (head, mut body) = answer.await?.into_parts();
        if head.status != StatusCode::OK {
            return Err(BenchError::new(format!("HTTP status {}", head.status)));
        }
        let mut received = BytesMut::new();
        while let Some(chunk) = body.data().await {
            let chunk = chunk?;
            body.flow_control().release_capacity(chunk.len())?;
            received.extend_from_slice(&chunk);
        }
        // A response without a message has its status in the headers.
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        match trailers.get("grpc-status") {
            Some(status) if status == "0" => {}
            status => {
                let message = trailers.get("grpc-message");
                return Err(BenchError::new(format!("grpc-status {status:?}: {message:?}")));
            }
        }
        let message = received
            .get(PREFIX_BYTES..)
            .ok_or_else(|| BenchError::new("a response without a message"))?;
        A::decode(message).map_err(|e| BenchError::new(e.to_string()))
    }
}

impl From<h2::Error> for BenchError {
    fn from(e: h2::Error) -> Self {
        Self::new(e.to_string())
    }
}

impl From<http::Error> for BenchError {
    fn from(e: http::Error) -> Self {
        Self::new(e.to_string())
    }
}
