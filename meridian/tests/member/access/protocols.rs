//! Sends the same request over gRPC, as JSON over HTTP, and as JSON over a WebSocket.

use futures::{SinkExt as _, StreamExt as _};
use meridian_data_plane::service::gateway::{json, route};
use meridian_node::routes;
use meridian_rest::route::Body;
use prost_reflect::MethodDescriptor;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::Message;
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::Channel;

use super::methods::{NO_ACCESS, RawCodec};
use super::within_timeout;

/// A protocol of the client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    Json,
    Socket,
}

pub const PROTOCOLS: [Protocol; 3] = [Protocol::Grpc, Protocol::Json, Protocol::Socket];

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestResult {
    /// The error message, if the request failed.
    pub error: Option<String>,
    /// The response or, for a stream, its first message, as JSON.
    pub text: String,
}

impl RequestResult {
    fn failed(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { error: Some(text.clone()), text }
    }

    /// Whether the request was rejected because of the caller's credentials or permissions.
    pub fn is_denied(&self) -> bool {
        self.error.as_deref().is_some_and(|error| NO_ACCESS.contains(&error))
    }
}

/// The address of a member and a connection to it.
pub struct MemberAddress {
    pub authority: String,
    pub channel: Channel,
}

/// Looks up a method by its name, such as `etcdserverpb.KV/Range`.
pub fn method(name: &str) -> MethodDescriptor {
    let (service, method) = name.split_once('/').unwrap();
    let pool = meridian_proto::descriptors();
    let service = pool.get_service_by_name(service).unwrap();
    let mut methods = service.methods();
    methods.find(|known| known.name() == method).unwrap()
}

/// The HTTP paths of a method that accept its message as JSON.
pub fn paths(name: &str) -> Vec<String> {
    let (service, method) = name.split_once('/').unwrap();
    let all = route::all().filter(|(_, s, m)| (*s, *m) == (service, method));
    let own = routes().filter(|route| {
        let takes_message = (route.verb, route.body) == ("POST", Body::Message(""));
        takes_message && route.parameters.is_empty() && route.call() == name
    });
    let own = own.map(|route| route.path.to_owned());
    all.map(|(path, ..)| path).chain(own).collect()
}

impl MemberAddress {
    /// Sends a request with these headers. Returns none if the method is not available over this protocol.
    pub async fn send_request(
        &self,
        protocol: Protocol,
        name: &str,
        text: &str,
        headers: &[(&'static str, &str)],
    ) -> Option<RequestResult> {
        let path = paths(name).into_iter().next();
        // Only the paths of etcd's gateway support WebSockets.
        let streams = path.clone().filter(|path| path.starts_with("/v3"));
        Some(match protocol {
            Protocol::Grpc => within_timeout(self.grpc(name, text, headers)).await,
            Protocol::Json => within_timeout(self.json(&path?, text, headers)).await,
            Protocol::Socket => within_timeout(self.socket(&streams?, text, headers)).await,
        })
    }

    async fn grpc(
        &self,
        name: &str,
        text: &str,
        headers: &[(&'static str, &str)],
    ) -> RequestResult {
        let descriptor = method(name);
        let message = json::read(&descriptor.input(), text.as_bytes()).unwrap();
        let mut request = Request::new(tokio_stream::iter([message]));
        for (key, value) in headers {
            request.metadata_mut().insert(*key, value.parse().unwrap());
        }
        let mut grpc = Grpc::new(self.channel.clone());
        grpc.ready().await.unwrap();
        let path = format!("/{name}").parse().unwrap();
        let mut answers = match grpc.streaming(request, path, RawCodec).await {
            Ok(answers) => answers.into_inner(),
            Err(status) => return RequestResult::failed(status.message()),
        };
        match answers.message().await {
            Err(status) => RequestResult::failed(status.message()),
            Ok(None) => RequestResult { error: None, text: String::new() },
            Ok(Some(answer)) => {
                let text = json::write(&descriptor.output(), answer).unwrap();
                error_message(String::from_utf8(text).unwrap())
            }
        }
    }

    async fn json(
        &self,
        path: &str,
        text: &str,
        headers: &[(&'static str, &str)],
    ) -> RequestResult {
        let (status, body) = self.http("POST", path, text, headers).await;
        if status == 200 || body.starts_with('{') {
            error_message(body)
        } else {
            RequestResult::failed(body)
        }
    }

    /// Sends an HTTP/1.1 request and returns the status and the first line of the body.
    pub async fn http(
        &self,
        verb: &str,
        path: &str,
        text: &str,
        headers: &[(&'static str, &str)],
    ) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.authority).await.unwrap();
        let mut request = format!(
            "{verb} {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n",
            text.len()
        );
        for (name, value) in as_http(headers) {
            request.push_str(&format!("{name}: {value}\r\n"));
        }
        request.push_str("\r\n");
        request.push_str(text);
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = vec![];
        loop {
            let read = stream.read_buf(&mut answer).await.unwrap_or(0);
            let text = String::from_utf8_lossy(&answer);
            let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
            // A stream does not end, so only its first line is read.
            let line = body.find('{').and_then(|from| {
                let line = &body[from..];
                Some(&line[..line.find('\n')?])
            });
            if read == 0 || line.is_some() {
                let status = head.split(' ').nth(1).map_or(0, |code| code.parse().unwrap_or(0));
                let body = body.find('{').map_or(body, |from| &body[from..]);
                let body = body.trim_end_matches(['\r', '\n', '0']);
                return (status, line.unwrap_or(body).trim().to_owned());
            }
        }
    }

    async fn socket(
        &self,
        path: &str,
        text: &str,
        headers: &[(&'static str, &str)],
    ) -> RequestResult {
        let request = format!("ws://{}{path}", self.authority);
        let mut request = request.into_client_request().unwrap();
        for (name, value) in as_http(headers) {
            let name = http::HeaderName::try_from(name).unwrap();
            request.headers_mut().insert(name, value.parse().unwrap());
        }
        let stream = TcpStream::connect(&self.authority).await.unwrap();
        let (mut socket, _) = match client_async(request, stream).await {
            Ok(open) => open,
            Err(error) => return RequestResult::failed(error.to_string()),
        };
        socket.send(Message::text(text)).await.unwrap();
        loop {
            match socket.next().await {
                Some(Ok(Message::Text(text))) => return error_message(text.as_str().to_owned()),
                Some(Ok(Message::Close(_)) | Err(_)) | None => {
                    return RequestResult { error: None, text: String::new() };
                }
                Some(Ok(_)) => {}
            }
        }
    }
}

/// Converts gRPC metadata to HTTP headers of the gateway: names other than the usual headers for tokens and those of
/// Meridian and gRPC get the prefix `grpc-metadata-`.
fn as_http<'a>(headers: &'a [(&'static str, &str)]) -> Vec<(String, &'a str)> {
    let header_name = |name: &str| match name {
        "authorization" | "cookie" | "x-token" => name.to_owned(),
        known if known.starts_with("meridian-") || known.starts_with("grpc-") => known.to_owned(),
        other => format!("grpc-metadata-{other}"),
    };
    headers.iter().map(|(name, value)| (header_name(name), *value)).collect()
}

/// Extracts the error message from a response, or the reason from a canceled watch.
fn error_message(text: String) -> RequestResult {
    let value: Value = serde_json::from_str(&text).unwrap_or(Value::Null);
    let result = value.get("result").unwrap_or(&value);
    let message = value.get("message").or_else(|| value["error"].get("message"));
    let error = message.and_then(Value::as_str).filter(|_| value["code"] != 0);
    let canceled = result.get("cancel_reason").and_then(Value::as_str);
    let canceled = canceled.map(|reason| reason.split("desc = ").last().unwrap_or(reason));
    let error = error.or(canceled.filter(|reason| !reason.is_empty()));
    RequestResult { error: error.map(str::to_owned), text }
}
