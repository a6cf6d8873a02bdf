//! The systems around a member: an identity provider, and a service that receives notifications and requests of runbooks.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::session::unix_ms;

/// Signs JWTs for any issuer with one key.
pub struct IdentityProvider(Ed25519KeyPair);

impl IdentityProvider {
    pub fn new() -> Self {
        Self(Ed25519KeyPair::generate().unwrap())
    }

    /// The trust settings for issuers with these names. `$keys` stands for [`Self::keys`].
    pub fn trust(names: &[&str]) -> Value {
        let issuer = |name: &&str| {
            json!({"name": name, "issuer": format!("https://{name}.example"), "keys": "$keys",
                "audiences": ["meridian"], "algorithms": ["EdDSA"], "groups_claim": "groups"})
        };
        json!({"trust": {"issuers": names.iter().map(issuer).collect::<Vec<_>>()}})
    }

    /// The JWK set.
    pub fn keys(&self) -> String {
        let x = URL_SAFE_NO_PAD.encode(self.0.public_key());
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "key", "x": x}]}).to_string()
    }

    /// A JWT for a subject such as `idp|kim`.
    pub fn sign(&self, subject: &str, groups: &[&str]) -> String {
        let (issuer, name) = subject.split_once('|').unwrap();
        let now = unix_ms() / 1000;
        let claims = json!({"iss": format!("https://{issuer}.example"), "aud": "meridian",
            "sub": name, "groups": groups, "nbf": now - 1, "exp": now + 12 * 3600});
        let parts = [json!({"alg": "EdDSA", "kid": "key"}), claims];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes())))
    }
}

/// An HTTP server that accepts every request and keeps its text.
pub struct Receiver {
    pub url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let kept = Arc::downgrade(&requests);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let Some(requests) = kept.upgrade() else { return };
                requests.lock().extend(read_request(&stream));
                let answer =
                    "HTTP/1.1 202 Accepted\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}";
                // The member may have given up.
                let _ = stream.write_all(answer.as_bytes());
            }
        });
        Self { url, requests }
    }

    /// The requests from this position on.
    pub fn requests_from(&self, position: usize) -> Vec<String> {
        self.requests.lock()[position..].to_vec()
    }
}

fn read_request(stream: &TcpStream) -> Option<String> {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        reader.read_line(&mut head).ok().filter(|length| *length > 0)?;
    }
    let length = head.lines().find_map(|line| {
        line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse::<u64>().ok()
    });
    reader.take(length.unwrap_or(0)).read_to_string(&mut head).ok()?;
    Some(head)
}
