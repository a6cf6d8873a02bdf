//! The effect of logins on other tenants, and the delay of a revocation. Measured on Meridian only.
//!
//! - `login-storm`: p99 of a quiet tenant's puts with and without [`STORM`] wrong passwords per second on another
//!   tenant. They are for many different users, so that no lockout stops them early.
//! - `revocation`: the time from the response to a change of permissions until open watches have ended on all members.
//!
//! etcd has neither tenants nor watches that end when their permission is revoked, so it has no figures here.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use meridian_proto::api::v1::CreateTenantRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::authpb;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::fairness::paced_p99;
use crate::Arguments;
use crate::access::Channel;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

/// The number of wrong passwords per second.
const STORM: u64 = 5_000;
/// The maximum number of concurrent logins.
const OPEN_MAX: usize = 2_000;
/// How often a permission is granted and revoked.
const ROUNDS: usize = 100;
/// The number of watches on each member, each on its own stream.
const WATCHES: usize = 20;
pub(super) const PASSWORD: &str = "a password of the benches";

pub(super) fn with_tenant<T>(
    tenant: &'static str,
    token: &str,
    message: T,
) -> Result<Request<T>, BenchError> {
    let mut request = Request::new(message);
    let metadata = request.metadata_mut();
    metadata.insert("meridian-tenant", MetadataValue::from_static(tenant));
    if !token.is_empty() {
        let token = token.parse().map_err(|_| BenchError::new("a token"))?;
        metadata.insert("token", token);
    }
    Ok(request)
}

/// Creates the user `root` and enables authentication. Returns a session of `root`.
pub(super) async fn enable_auth(
    auth: &mut AuthClient<Channel>,
    tenant: &'static str,
) -> Result<String, BenchError> {
    let name = || "root".to_owned();
    let user =
        pb::AuthUserAddRequest { name: name(), password: PASSWORD.into(), ..Default::default() };
    auth.user_add(with_tenant(tenant, "", user)?).await?;
    let grant = pb::AuthUserGrantRoleRequest { user: name(), role: name() };
    auth.user_grant_role(with_tenant(tenant, "", grant)?).await?;
    auth.auth_enable(with_tenant(tenant, "", pb::AuthEnableRequest {})?).await?;
    log_in(auth, tenant, "root").await
}

pub(super) async fn log_in(
    auth: &mut AuthClient<Channel>,
    tenant: &'static str,
    name: &str,
) -> Result<String, BenchError> {
    let login = pb::AuthenticateRequest { name: name.into(), password: PASSWORD.into() };
    let answer = auth.authenticate(with_tenant(tenant, "", login)?).await?;
    Ok(answer.into_inner().token)
}

/// A quiet tenant puts a hundred times per second, first alone and then during a storm of logins on another tenant.
pub async fn login_storm(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let leader = cluster.leader().await?;
    let mut tenants = TenantServiceClient::new(cluster.connect_anonymously(leader).await?);
    for name in ["quiet", "storm"] {
        let request = CreateTenantRequest { name: name.into(), ..Default::default() };
        tenants.create(request).await?;
    }
    enable_auth(&mut AuthClient::new(cluster.connect(leader).await?), "storm").await?;
    let kv = KvClient::new(cluster.connect((leader + 1) % 3).await?);
    let quiet = Some(MetadataValue::from_static("quiet"));
    paced_p99(&kv, &quiet, 1).await?;
    let without = paced_p99(&kv, &quiet, arguments.seconds).await?;
    let stop = Arc::new(AtomicBool::new(false));
    let sent = Arc::new(AtomicU64::new(0));
    let channels = cluster.connections(6).await?;
    let storm = tokio::spawn(send_wrong_logins(channels, stop.clone(), sent.clone()));
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (before, begun) = (sent.load(Ordering::Relaxed), Instant::now());
    let with = paced_p99(&kv, &quiet, arguments.seconds).await?;
    let attempts = sent.load(Ordering::Relaxed) - before;
    let rate = attempts as f64 / begun.elapsed().as_secs_f64();
    stop.store(true, Ordering::Relaxed);
    storm.await.map_err(|e| BenchError::new(e.to_string()))??;
    Ok(vec![
        ("p99 with / without", with / without),
        ("p99 ms without", without),
        ("p99 ms with", with),
        ("wrong logins/s", rate),
    ])
}

/// Sends [`STORM`] wrong passwords per second, each for another user, until `stop` is set.
async fn send_wrong_logins(
    channels: Vec<Channel>,
    stop: Arc<AtomicBool>,
    sent: Arc<AtomicU64>,
) -> Result<(), BenchError> {
    // One millisecond per tick spreads the logins evenly, so that they do not coincide with the measured puts.
    let mut ticks = tokio::time::interval(Duration::from_millis(1));
    let open = Arc::new(tokio::sync::Semaphore::new(OPEN_MAX));
    let mut n = 0_usize;
    while !stop.load(Ordering::Relaxed) {
        ticks.tick().await;
        for _ in 0..STORM / 1_000 {
            let Ok(permit) = Arc::clone(&open).try_acquire_owned() else {
                break;
            };
            n += 1;
            let channel = channels.get(n % channels.len().max(1)).cloned();
            let mut auth =
                AuthClient::new(channel.ok_or_else(|| BenchError::new("no connection"))?);
            let login =
                pb::AuthenticateRequest { name: format!("user-{n}"), password: "wrong".into() };
            let request = with_tenant("storm", "", login)?;
            let sent = sent.clone();
            tokio::spawn(async move {
                // All logins fail; the error does not matter.
                let _ = auth.authenticate(request).await;
                sent.fetch_add(1, Ordering::Relaxed);
                drop(permit);
            });
        }
    }
    Ok(())
}

/// Grants and revokes a permission repeatedly, and measures the time until the watches on all members have ended.
pub async fn revocation(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let mut auth = AuthClient::new(cluster.connect(cluster.leader().await?).await?);
    let tenant = "default";
    let root = enable_auth(&mut auth, tenant).await?;
    let user = pb::AuthUserAddRequest {
        name: "ann".into(),
        password: PASSWORD.into(),
        ..Default::default()
    };
    auth.user_add(with_tenant(tenant, &root, user)?).await?;
    let role = pb::AuthRoleAddRequest { name: "r".into() };
    auth.role_add(with_tenant(tenant, &root, role)?).await?;
    let grant = pb::AuthUserGrantRoleRequest { user: "ann".into(), role: "r".into() };
    auth.user_grant_role(with_tenant(tenant, &root, grant)?).await?;
    let ann = log_in(&mut auth, tenant, "ann").await?;
    let mut latency_us = load::histogram();
    for _ in 0..ROUNDS.min(10 * usize::try_from(arguments.seconds).unwrap_or(8)) {
        let permission = authpb::Permission {
            perm_type: authpb::permission::Type::Read.into(),
            key: "k".into(),
            range_end: bytes::Bytes::new(),
        };
        let grant = pb::AuthRoleGrantPermissionRequest { name: "r".into(), perm: Some(permission) };
        auth.role_grant_permission(with_tenant(tenant, &root, grant)?).await?;
        let mut watches = vec![];
        for member in 0..3 {
            let channel = cluster.connect(member).await?;
            for _ in 0..WATCHES {
                watches.push(open(channel.clone(), &ann).await?);
            }
        }
        let revoke = pb::AuthRoleRevokePermissionRequest {
            role: "r".into(),
            key: "k".into(),
            range_end: bytes::Bytes::new(),
        };
        auth.role_revoke_permission(with_tenant(tenant, &root, revoke)?).await?;
        let begun = Instant::now();
        let mut ends = tokio::task::JoinSet::new();
        for (requests, mut stream) in watches {
            ends.spawn(async move {
                let answer = stream.message().await?;
                drop(requests);
                let ended = answer.is_some_and(|answer| answer.canceled);
                Ok::<_, BenchError>((ended, begun.elapsed()))
            });
        }
        while let Some(end) = ends.join_next().await {
            let (ended, elapsed) = end.map_err(|e| BenchError::new(e.to_string()))??;
            if !ended {
                return Err(BenchError::new("a watch sent an unexpected message"));
            }
            latency_us.saturating_record(elapsed.as_micros() as u64);
        }
    }
    let ms = |quantile| latency_us.value_at_quantile(quantile) as f64 / 1000.0;
    Ok(vec![
        ("p50 ms", ms(0.5)),
        ("p99 ms", ms(0.99)),
        ("max ms", latency_us.max() as f64 / 1000.0),
        ("watches ended", latency_us.len() as f64),
    ])
}

type Watch = (mpsc::Sender<pb::WatchRequest>, tonic::Streaming<pb::WatchResponse>);

async fn open(channel: Channel, token: &str) -> Result<Watch, BenchError> {
    let (requests, receiver) = mpsc::channel(2);
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    requests.send(request).await.map_err(|_| BenchError::new("a stream ended"))?;
    let request = with_tenant("default", token, ReceiverStream::new(receiver))?;
    let mut stream = WatchClient::new(channel).watch(request).await?.into_inner();
    match stream.message().await? {
        Some(answer) if answer.created && !answer.canceled => Ok((requests, stream)),
        other => Err(BenchError::new(format!("a watch was not created: {other:?}"))),
    }
}
