//! The systems around a member: an identity provider, a certificate authority, and a service that receives notifications and requests
//! of runbooks, and answers queries like Prometheus.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, KeyUsagePurpose, SanType,
};
use serde_json::{Value, json};

use crate::session::unix_ms;

/// Signs JWTs for any issuer with one key.
pub struct IdentityProvider(Ed25519KeyPair);

impl IdentityProvider {
    pub fn new() -> Self {
        Self(Ed25519KeyPair::generate().unwrap())
    }

    /// The trust settings for issuers with these names, for that of CI jobs, and for certificates. `$keys` stands for [`Self::keys`].
    pub fn trust(names: &[&str]) -> Value {
        let issuer = |name: &&str| {
            json!({"name": name, "issuer": format!("https://{name}.example"), "keys": "$keys",
                "audiences": ["meridian"], "algorithms": ["EdDSA"], "groups_claim": "groups"})
        };
        let mut jobs = issuer(&"ci");
        jobs["groups_claim"] = "".into();
        jobs["rules"] = json!({"require": [{"claim": "owner", "values": ["acme"]}], "group_rules": [
            {"group": "plan"}, {"group": "apply", "when": [{"claim": "ref", "values": ["main"]}]}]});
        let issuers: Vec<_> = names.iter().map(issuer).chain([jobs]).collect();
        json!({"trust": {"issuers": issuers, "domains": ["people.example"]}})
    }

    /// The JWK set.
    pub fn keys(&self) -> String {
        let x = URL_SAFE_NO_PAD.encode(self.0.public_key());
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "key", "x": x}]}).to_string()
    }

    /// A JWT for a subject such as `idp|kim`, with further claims.
    pub fn sign(&self, subject: &str, mut claims: Value) -> String {
        let (issuer, name) = subject.split_once('|').unwrap();
        let now = unix_ms() / 1000;
        let usual = json!({"iss": format!("https://{issuer}.example"), "aud": "meridian",
            "sub": name, "nbf": now - 1, "exp": now + 12 * 3600});
        claims.as_object_mut().unwrap().extend(usual.as_object().unwrap().clone());
        let parts = [json!({"alg": "EdDSA", "kid": "key"}), claims];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes())))
    }
}

/// Issues the certificates of the member and of its clients.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub fn new() -> Self {
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate and its key, in PEM.
    pub fn issue(&self, name: SanType) -> [String; 2] {
        let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
        params.subject_alt_names = vec![name];
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        [params.signed_by(&key, &self.0).unwrap().pem(), key.serialize_pem()]
    }
}

/// An HTTP server that keeps the text of every request. It refuses only those for a receiver with the name `gone`.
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
                let Some(request) = read_request(&stream) else { continue };
                let body = steady_load(&request).unwrap_or_else(|| json!({})).to_string();
                let status = if request.contains("\"gone\"") { "410 Gone" } else { "200 OK" };
                requests.lock().push(request);
                let head = format!("HTTP/1.1 {status}\r\nconnection: close");
                let answer = format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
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

/// The answer to a query for a range of time: the load is always 4,000.
fn steady_load(request: &str) -> Option<Value> {
    let (_, form) = request.strip_prefix("POST /api/v1/query_range")?.split_once("\r\n\r\n")?;
    let field = |name: &str| {
        let text = form.split('&').find_map(|field| field.strip_prefix(name))?;
        Some(text.parse::<f64>().ok()? as usize)
    };
    let times = (field("start=")?..=field("end=")?).step_by(field("step=")?);
    let values: Vec<Value> = times.map(|at| json!([at, "4000"])).collect();
    let data = json!({"resultType": "matrix", "result": [{"metric": {}, "values": values}]});
    Some(json!({"status": "success", "data": data}))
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
