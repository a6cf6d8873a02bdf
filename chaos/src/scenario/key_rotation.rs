//! All keys of a cluster with 1,000 tenants are rotated, again and again, and no request may fail.
//!
//! ```text
//!   clients      read and write secrets of all tenants through all members
//!   operator     slot --> root key --> storage keys --> data keys of some tenants --> slot ..
//! ```
//!
//! There are no other faults, so every failed request is a violation.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use meridian_proto::api::v1::encryption_service_client::EncryptionServiceClient;
use meridian_proto::api::v1::secret_service_client::SecretServiceClient;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::api::v1::{
    AddKeySlotRequest, CreateTenantRequest, EncryptionStatusRequest, GetSecretRequest,
    PutSecretRequest, RemoveKeySlotRequest, RotateRootKeyRequest, RotateSecretKeysRequest,
    RotateStorageKeysRequest, add_key_slot_request,
};
use rand::RngExt as _;
use tokio::task::JoinSet;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;

use super::{Outcome, ScenarioContext};
use crate::cluster::ClusterError;
use crate::cluster::endpoints::Endpoints;

const TENANTS: usize = 1_000;
const CLIENTS: usize = 16;
const SECRET: &str = "chaos/key";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the first secret and the rotation of a key may take. Without other programs on the machine, a rotation takes about 25
/// seconds.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// How many tenants get new data keys after each rotation of the root key.
const ROTATED_TENANTS: usize = 20;
/// The maximum number of failures that are reported.
const FAILURES_MAX: usize = 20;

/// What the clients have seen.
#[derive(Default)]
struct Seen {
    requests: AtomicUsize,
    failures: Mutex<Vec<String>>,
    is_done: AtomicBool,
}

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let endpoints = context.shared.endpoints.clone();
    prepare(&endpoints).await?;
    context.report(format_args!("{TENANTS} tenants have a secret"));
    let seen = Arc::<Seen>::default();
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        clients.spawn(use_secrets(endpoints.clone(), client, Arc::clone(&seen)));
    }
    let (mut slowest_slot, mut slowest) = (Duration::ZERO, Duration::ZERO);
    while outcome.injected == 0 || context.has_time_left() {
        let key: [u8; 32] = context.random.random();
        slowest_slot = slowest_slot.max(replace_slot(&endpoints, key).await?);
        let took = rotate_root(&endpoints).await?;
        context.report(format_args!("new root key after {took:?}"));
        slowest = slowest.max(took);
        let channel = endpoints.connect(0).await?;
        let mut encryption = EncryptionServiceClient::new(channel.clone());
        encryption.rotate(RotateStorageKeysRequest {}).await?;
        for _ in 0..ROTATED_TENANTS {
            let tenant = context.random.random_range(0..TENANTS);
            let mut request = of_tenant(tenant, RotateSecretKeysRequest::default())?;
            request.set_timeout(STEP_TIMEOUT);
            let mut secrets = SecretServiceClient::new(channel.clone());
            secrets.rotate_keys(request).await?;
        }
        outcome.injected += 1;
    }
    seen.is_done.store(true, Ordering::Relaxed);
    while clients.join_next().await.is_some() {}
    let requests = seen.requests.load(Ordering::Relaxed);
    outcome.require(requests > TENANTS, "the clients sent too few requests");
    if let Ok(failures) = seen.failures.lock() {
        outcome.violations.extend(failures.iter().cloned());
        let (rotations, failed) = (outcome.injected, failures.len());
        outcome.figures.push(format!(
            "{rotations} rotations of all keys: a slot in at most {slowest_slot:?}, the root key in {slowest:?}; {requests} \
             requests for secrets, {failed} failures"
        ));
    }
    Ok(outcome)
}

/// A request for a tenant.
fn of_tenant<T>(tenant: usize, message: T) -> Result<Request<T>, ClusterError> {
    let name = name(tenant).parse::<MetadataValue<Ascii>>();
    let name = name.map_err(|_| ClusterError::Request("the name of a tenant is invalid".into()))?;
    let mut request = Request::new(message);
    request.metadata_mut().insert("meridian-tenant", name);
    request.set_timeout(REQUEST_TIMEOUT);
    Ok(request)
}

fn name(tenant: usize) -> String {
    format!("tenant-{tenant}")
}

async fn put(channel: &Channel, tenant: usize, value: &str) -> Result<(), ClusterError> {
    let message = PutSecretRequest {
        name: SECRET.into(),
        value: value.to_owned().into(),
        ..PutSecretRequest::default()
    };
    let mut secrets = SecretServiceClient::new(channel.clone());
    secrets.put(of_tenant(tenant, message)?).await?;
    Ok(())
}

/// Creates all tenants, each with a secret.
async fn prepare(endpoints: &Endpoints) -> Result<(), ClusterError> {
    let mut tasks = JoinSet::new();
    for client in 0..CLIENTS {
        let channel = endpoints.connect(client % endpoints.len()).await?;
        tasks.spawn(async move {
            for tenant in (client..TENANTS).step_by(CLIENTS) {
                let create =
                    CreateTenantRequest { name: name(tenant), ..CreateTenantRequest::default() };
                let mut tenants = TenantServiceClient::new(channel.clone());
                let began = Instant::now();
                loop {
                    // Fails if an earlier request was applied but not answered. Other errors show in the next request.
                    let _ = tenants.create(create.clone()).await;
                    // At first, the cluster may still raise its level or open its keys.
                    let Err(error) = put(&channel, tenant, "0").await else {
                        break;
                    };
                    if began.elapsed() > STEP_TIMEOUT {
                        return Err(error);
                    }
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
            Ok::<_, ClusterError>(())
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.map_err(|error| ClusterError::Request(error.to_string()))??;
    }
    Ok(())
}

/// Writes and reads the secrets of some tenants through all members.
async fn use_secrets(endpoints: Endpoints, client: usize, seen: Arc<Seen>) {
    let mut channels = vec![];
    for member in 0..endpoints.len() {
        channels.extend(endpoints.connect(member).await);
    }
    let tenants = (client..TENANTS).step_by(CLIENTS).cycle();
    let used = tenants.zip(channels.iter().cycle()).enumerate();
    for (number, (tenant, channel)) in used {
        if seen.is_done.load(Ordering::Relaxed) {
            return;
        }
        let value = number.to_string();
        let outcome = match put(channel, tenant, &value).await {
            Ok(()) => check(channel, tenant, &value).await,
            Err(error) => Err(error),
        };
        seen.requests.fetch_add(2, Ordering::Relaxed);
        if let (Err(error), Ok(mut failures)) = (outcome, seen.failures.lock())
            && failures.len() < FAILURES_MAX
        {
            failures.push(format!("{}: {error}", name(tenant)));
        }
    }
}

async fn check(channel: &Channel, tenant: usize, expected: &str) -> Result<(), ClusterError> {
    let message = GetSecretRequest { name: SECRET.into(), ..GetSecretRequest::default() };
    let mut secrets = SecretServiceClient::new(channel.clone());
    let answer = secrets.get(of_tenant(tenant, message)?).await?;
    if answer.into_inner().value == expected {
        return Ok(());
    }
    let what = "the secret has another value than was written";
    Err(ClusterError::Request(what.into()))
}

/// Adds a slot and removes it again, as an operator does who replaces a key file or a passphrase.
async fn replace_slot(endpoints: &Endpoints, key: [u8; 32]) -> Result<Duration, ClusterError> {
    let began = Instant::now();
    let mut encryption = EncryptionServiceClient::new(endpoints.connect(0).await?);
    let key = add_key_slot_request::Secret::Key(key.to_vec().into());
    let added = encryption.add_slot(AddKeySlotRequest { secret: Some(key) }).await?;
    let id = added.into_inner().slot.unwrap_or_default().id;
    encryption.remove_slot(RemoveKeySlotRequest { id }).await?;
    Ok(began.elapsed())
}

/// Replaces the root key, and waits until the old one is not needed any more.
async fn rotate_root(endpoints: &Endpoints) -> Result<Duration, ClusterError> {
    let began = Instant::now();
    let mut encryption = EncryptionServiceClient::new(endpoints.connect(0).await?);
    encryption.rotate_root(RotateRootKeyRequest::default()).await?;
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let status = encryption.status(EncryptionStatusRequest {}).await?;
        if !status.into_inner().root_key_rotating {
            return Ok(began.elapsed());
        }
        if began.elapsed() > STEP_TIMEOUT {
            let what = "the rotation of the root key does not end";
            return Err(ClusterError::Request(what.into()));
        }
    }
}
