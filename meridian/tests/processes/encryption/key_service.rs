//! A KMS v2 plugin whose keys a test can replace and disable.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::{HeaderMap, Uri};
use http_body_util::{BodyExt as _, Full};
use parking_lot::Mutex;
use prost::Message;

/// The first three fields of every message of the protocol are texts or bytes.
#[derive(Message)]
struct Fields(
    #[prost(bytes = "vec", tag = "1")] Vec<u8>,
    #[prost(string, tag = "2")] String,
    #[prost(string, tag = "3")] String,
);

pub struct KeyService {
    pub socket: String,
    keys: Arc<Mutex<Vec<u8>>>,
    _dir: tempfile::TempDir,
}

impl KeyService {
    /// Serves until the runtime of the test ends.
    pub fn start(key: u8) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("kms").display().to_string();
        let keys = Arc::new(Mutex::new(vec![key]));

        let shared = Arc::clone(&keys);
        let serve = move |uri: Uri, body: Bytes| ready(respond(&shared.lock(), &uri, &body));
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(serve)).into_future());
        Self { socket, keys, _dir: dir }
    }

    /// The last key encrypts. Without a key, all calls fail.
    pub fn enable_only(&self, keys: &[u8]) {
        *self.keys.lock() = keys.to_vec();
    }
}

fn answer(keys: &[u8], method: &str, Fields(text, _, key_id): Fields) -> Option<Fields> {
    let id = |key: u8| format!("key-{key}");
    let apply = |key: u8| text.iter().map(|byte| byte ^ key).collect();
    let newest = *keys.last()?;
    Some(match method {
        "Status" => Fields(b"v2".to_vec(), "ok".into(), id(newest)),
        "Encrypt" => Fields(apply(newest), id(newest), String::new()),
        _ => {
            let key = keys.iter().find(|key| id(**key) == key_id)?;
            Fields(apply(*key), String::new(), String::new())
        }
    })
}

fn respond(keys: &[u8], uri: &Uri, body: &[u8]) -> Response {
    let method = uri.path().rsplit('/').next().unwrap();
    let Some(answer) = answer(keys, method, Fields::decode(&body[5..]).unwrap()) else {
        return tonic::Status::permission_denied("the key is disabled").into_http();
    };

    let message = answer.encode_to_vec();
    let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", 0.into());
    let body =
        Full::new(Bytes::from(frame)).with_trailers(ready(Some(Ok::<_, Infallible>(trailers))));
    ([("content-type", "application/grpc")], Body::new(body)).into_response()
}
