//! A client for key services: plugins that speak Kubernetes' protocol KMS v2 on a Unix socket.
//!
//! Cloud providers, hardware modules and Vault have such plugins, so this program needs no library for each of them. The
//! messages follow the public definition of the protocol (`v2.KeyManagementService`).

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use meridian_keyring::error::KeyringError;
use meridian_keyring::slot::NewSlot;
use meridian_keyring::slot::service::ServiceKey;
use meridian_keyring::{Key, KeyId};
use prost::Message;
use tokio::net::UnixStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Status};
use zeroize::Zeroizing;

/// How long a call may take.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How often a call is attempted.
const ATTEMPTS: u32 = 3;
/// The pause between attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// Why a key service could not be used.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// It does not answer, or returns an error.
    #[error("the key service at {path} failed: {what}", path = path.display())]
    Failed { path: PathBuf, what: String },
    /// It says that it is not healthy.
    #[error("the key service at {path} is not healthy: {what}", path = path.display())]
    Unhealthy { path: PathBuf, what: String },
    /// It decrypted something else than what it encrypted.
    #[error("the key service at {path} returned data that is not the key of the slot: check that it uses the same key as before", path = path.display())]
    NoKey { path: PathBuf },
    /// Its answer violates the protocol.
    #[error(transparent)]
    Invalid(#[from] KeyringError),
}

#[derive(Clone, PartialEq, Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(string, tag = "1")]
    version: String,
    #[prost(string, tag = "2")]
    healthz: String,
    #[prost(string, tag = "3")]
    key_id: String,
}

/// Contains a key, so `Debug` is not implemented.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
struct EncryptRequest {
    #[prost(bytes = "vec", tag = "1")]
    plaintext: Vec<u8>,
    #[prost(string, tag = "2")]
    uid: String,
}

#[derive(Clone, PartialEq, Message)]
struct EncryptResponse {
    #[prost(bytes = "vec", tag = "1")]
    ciphertext: Vec<u8>,
    #[prost(string, tag = "2")]
    key_id: String,
    #[prost(map = "string, bytes", tag = "3")]
    annotations: HashMap<String, Bytes>,
}

#[derive(Clone, PartialEq, Message)]
struct DecryptRequest {
    #[prost(bytes = "vec", tag = "1")]
    ciphertext: Vec<u8>,
    #[prost(string, tag = "2")]
    uid: String,
    #[prost(string, tag = "3")]
    key_id: String,
    #[prost(map = "string, bytes", tag = "4")]
    annotations: HashMap<String, Bytes>,
}

/// Contains a key, so `Debug` is not implemented.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
struct DecryptResponse {
    #[prost(bytes = "vec", tag = "1")]
    plaintext: Vec<u8>,
}

/// A key service.
#[derive(Clone, Debug)]
pub struct KeyService {
    path: PathBuf,
}

impl KeyService {
    /// The service at a Unix socket.
    pub fn new(path: PathBuf) -> Self {
        Self { path }
    }

    /// Creates a slot: a random key that the service encrypts.
    pub async fn new_slot(&self) -> Result<NewSlot, ServiceError> {
        self.key_id().await?;
        let key = Key::random().map_err(KeyringError::from)?;
        let encrypted = self.encrypt(&key).await?;
        Ok(NewSlot::service(key, encrypted)?)
    }

    /// Lets the service encrypt the key of a slot with the key that it uses now.
    pub async fn encrypt(&self, key: &Key) -> Result<ServiceKey, ServiceError> {
        let request = EncryptRequest { plaintext: key.expose().to_vec(), uid: uid() };
        let response: EncryptResponse = self.call("Encrypt", request).await?;
        let annotations = response.annotations.into_iter();
        let encrypted = ServiceKey {
            ciphertext: response.ciphertext,
            key_id: response.key_id,
            annotations: annotations.map(|(name, value)| (name, value.into())).collect(),
        };
        // A service that cannot decrypt what it encrypted would lose the slot.
        let expected = key.id().map_err(KeyringError::from)?;
        self.decrypt(&encrypted, expected).await?;
        Ok(encrypted)
    }

    /// Decrypts the key of a slot, which has the id `expected`.
    pub async fn decrypt(
        &self,
        encrypted: &ServiceKey,
        expected: KeyId,
    ) -> Result<Key, ServiceError> {
        let annotations = encrypted.annotations.clone().into_iter();
        let request = DecryptRequest {
            ciphertext: encrypted.ciphertext.clone(),
            uid: uid(),
            key_id: encrypted.key_id.clone(),
            annotations: annotations.map(|(name, value)| (name, value.into())).collect(),
        };
        let response: DecryptResponse = self.call("Decrypt", request).await?;
        let plaintext = Zeroizing::new(response.plaintext);
        let key = Key::from_slice(&plaintext);
        let key = key.filter(|key| key.id().is_ok_and(|id| id == expected));
        key.ok_or_else(|| ServiceError::NoKey { path: self.path.clone() })
    }

    /// The id of the key that the service uses now. Fails if the service is not healthy.
    pub async fn key_id(&self) -> Result<String, ServiceError> {
        let status: StatusResponse = self.call("Status", StatusRequest {}).await?;
        let path = self.path.clone();
        if !status.version.starts_with("v2") {
            let what = format!("it speaks version {:?} of the protocol, not v2", status.version);
            return Err(ServiceError::Unhealthy { path, what });
        }
        if status.healthz != "ok" {
            let what = status.healthz;
            return Err(ServiceError::Unhealthy { path, what });
        }
        Ok(status.key_id)
    }

    async fn call<Q, R>(&self, method: &'static str, request: Q) -> Result<R, ServiceError>
    where
        Q: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        let mut attempt = 1;
        loop {
            let tried = tokio::time::timeout(TIMEOUT, self.try_call(method, request.clone()));
            let what = match tried.await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(status)) => status.message().to_owned(),
                Err(_) => format!("{method} took longer than {} seconds", TIMEOUT.as_secs()),
            };
            if attempt == ATTEMPTS {
                let path = self.path.clone();
                return Err(ServiceError::Failed { path, what });
            }
            attempt += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn try_call<Q, R>(&self, method: &str, request: Q) -> Result<R, Status>
    where
        Q: Message + 'static,
        R: Message + Default + 'static,
    {
        let unavailable = |error: &dyn std::error::Error| {
            let cause = error.source().map(ToString::to_string);
            Status::unavailable(cause.unwrap_or_else(|| error.to_string()))
        };
        let mut client =
            tonic::client::Grpc::new(self.connect().await.map_err(|e| unavailable(&e))?);
        client.ready().await.map_err(|e| unavailable(&e))?;
        let path = format!("/v2.KeyManagementService/{method}");
        let path = PathAndQuery::try_from(path)
            .map_err(|error| Status::new(Code::Internal, error.to_string()))?;
        let codec = tonic_prost::ProstCodec::default();
        let response = client.unary(tonic::Request::new(request), path, codec);
        Ok(response.await?.into_inner())
    }

    async fn connect(&self) -> Result<Channel, tonic::transport::Error> {
        let path = self.path.clone();
        let connect = tower::service_fn(move |_: Uri| {
            let path = path.clone();
            async move { Ok::<_, io::Error>(TokioIo::new(UnixStream::connect(path).await?)) }
        });
        // The name of the host has no meaning for a Unix socket.
        Endpoint::from_static("http://localhost").connect_with_connector(connect).await
    }
}

/// An id for the logs of the service.
fn uid() -> String {
    format!("{:016x}", rand::random::<u64>())
}

#[cfg(test)]
mod tests;
