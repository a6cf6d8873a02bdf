//! The cost of access control and the audit trail: the same load on two tenants of one cluster, alternating.
//!
//! ```text
//!   without  with  with  without  without  with ..      slices of one second, so that other load affects both
//! ```
//!
//! - `guarded`: puts. Without: a tenant without rules, thus without an audit trail. With: authentication is enabled, a
//!   user has a session and a hundred grants, and every put is recorded in the trail.
//! - `audited-reads`: linearizable gets, both sides with authentication. With: the policy records summaries of reads.
//!
//! etcd has neither tenants nor an audit trail, so it has no figures here.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hdrhistogram::Histogram;
use meridian_proto::api::v1;
use meridian_proto::api::v1::access_service_client::AccessServiceClient;
use meridian_proto::api::v1::audit_service_client::AuditServiceClient;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::authpb;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;

use super::identity::{PASSWORD, enable_auth, log_in, with_tenant};
use crate::Arguments;
use crate::access::Channel;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;

const CLIENTS: usize = 64;
const KEYS: u64 = 10_000;
/// The number of grants of the user in addition to the one that the load needs.
const GRANTS: usize = 100;
/// The measured duration of each slice.
const SLICE: Duration = Duration::from_secs(1);
/// The warm-up before each slice, which is not measured. Admission counts the other tenant as writing for more than a second, and gives
/// this one only a small share meanwhile.
const SETTLE: Duration = Duration::from_millis(1_600);

/// One of the two compared tenants.
struct Side {
    tenant: &'static str,
    token: Arc<str>,
    per_second: Vec<f64>,
    operations: u64,
    cpu_us: u64,
    latency_us: Histogram<u64>,
}

impl Side {
    fn new(tenant: &'static str, token: &str) -> Self {
        Self {
            tenant,
            token: token.into(),
            per_second: vec![],
            operations: 0,
            cpu_us: 0,
            latency_us: load::histogram(),
        }
    }

    fn per_second(&self) -> f64 {
        self.per_second.iter().sum::<f64>() / self.per_second.len().max(1) as f64
    }

    fn cpu_us_each(&self) -> f64 {
        self.cpu_us as f64 / self.operations.max(1) as f64
    }

    fn p99_ms(&self) -> f64 {
        self.latency_us.value_at_quantile(0.99) as f64 / 1000.0
    }
}

/// Compares puts with and without rules.
pub async fn puts(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    create_tenant(&cluster, "open").await?;
    let token = create_audited_tenant(&cluster, "closed", None).await?;
    let sides = [Side::new("open", ""), Side::new("closed", &token)];
    compare(&cluster, arguments, sides, true).await
}

/// Compares gets with and without summaries in the audit trail.
pub async fn gets(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let plain = create_audited_tenant(&cluster, "plain", None).await?;
    let summed = create_audited_tenant(&cluster, "summed", Some(v1::ReadAudit::Summary)).await?;
    let sides = [Side::new("plain", &plain), Side::new("summed", &summed)];
    let clients = clients(&cluster).await?;
    for side in &sides {
        let (clients, tenant, token) = (clients.clone(), side.tenant, Arc::clone(&side.token));
        load::fill(CLIENTS, KEYS, move |client, n| {
            put(pick(&clients, client), tenant, Arc::clone(&token), load::key(n))
        })
        .await?;
    }
    compare(&cluster, arguments, sides, false).await
}

async fn create_tenant(cluster: &Cluster, tenant: &'static str) -> Result<(), BenchError> {
    let request = v1::CreateTenantRequest { name: tenant.into(), ..Default::default() };
    let mut tenants = TenantServiceClient::new(cluster.connect_anonymously(0).await?);
    tenants.create(request).await?;
    Ok(())
}

/// Creates a tenant with authentication and an audit trail that has begun. Returns the session of a user that may put
/// and get.
async fn create_audited_tenant(
    cluster: &Cluster,
    tenant: &'static str,
    audited: Option<v1::ReadAudit>,
) -> Result<String, BenchError> {
    create_tenant(cluster, tenant).await?;
    let mut auth = AuthClient::new(cluster.connect(0).await?);
    let root = enable_auth(&mut auth, tenant).await?;
    for (name, role) in [("ann", "writer"), ("eve", "meridian:auditor")] {
        let user = pb::AuthUserAddRequest {
            name: name.into(),
            password: PASSWORD.into(),
            ..Default::default()
        };
        auth.user_add(with_tenant(tenant, &root, user)?).await?;
        if role == "writer" {
            let role = pb::AuthRoleAddRequest { name: role.into() };
            auth.role_add(with_tenant(tenant, &root, role)?).await?;
        }
        let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: role.into() };
        auth.user_grant_role(with_tenant(tenant, &root, grant)?).await?;
    }
    let permission = |key: String, range_end: String| authpb::Permission {
        perm_type: authpb::permission::Type::Readwrite.into(),
        key: key.into(),
        range_end: range_end.into(),
    };
    let others = (0..GRANTS).map(|n| permission(format!("other/{n:03}"), String::new()));
    for perm in others.chain([permission("compare/".into(), "compare0".into())]) {
        let grant = pb::AuthRoleGrantPermissionRequest { name: "writer".into(), perm: Some(perm) };
        auth.role_grant_permission(with_tenant(tenant, &root, grant)?).await?;
    }
    if let Some(detail) = audited {
        let mut access = AccessServiceClient::new(cluster.connect_anonymously(0).await?);
        let policy = access.get_policy(with_tenant(tenant, &root, v1::GetPolicyRequest {})?);
        let mut policy = policy.await?.into_inner().policy.unwrap_or_default();
        let everything = v1::Scope { of: Some(v1::scope::Of::Tenant(true)), ..Default::default() };
        policy.audited_reads =
            vec![v1::AuditedReads { scope: Some(everything), detail: detail.into() }];
        let policy = Some(policy);
        let set = with_tenant(tenant, &root, v1::SetPolicyRequest { policy })?;
        access.set_policy(set).await?;
    }
    until_audited(cluster, &mut auth, tenant).await?;
    log_in(&mut auth, tenant, "ann").await
}

/// Waits until the audit trail begins: all members must first publish that they support it.
async fn until_audited(
    cluster: &Cluster,
    auth: &mut AuthClient<Channel>,
    tenant: &'static str,
) -> Result<(), BenchError> {
    let mut audit = AuditServiceClient::new(cluster.connect_anonymously(0).await?);
    for _ in 0..600 {
        // Logins are recorded as soon as the trail exists.
        let eve = log_in(auth, tenant, "eve").await?;
        let search = with_tenant(tenant, &eve, v1::AuditSearchRequest::default())?;
        if audit.search(search).await?.into_inner().size > 0 {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Err(BenchError::new("the audit trail did not begin within a minute"))
}

async fn clients(cluster: &Cluster) -> Result<Vec<KvClient<Channel>>, BenchError> {
    let channels = cluster.connections(6).await?;
    Ok(channels.into_iter().map(KvClient::new).collect())
}

/// Measures both sides in turn and reverses the order after each round.
async fn compare(
    cluster: &Cluster,
    arguments: &Arguments,
    mut sides: [Side; 2],
    puts: bool,
) -> Result<Figures, BenchError> {
    let clients = clients(cluster).await?;
    for round in 0..=arguments.seconds.max(1) {
        let order = if round % 2 == 0 { [0, 1] } else { [1, 0] };
        for place in order {
            let Some(side) = sides.get_mut(place) else {
                continue;
            };
            measure_slice(cluster, &clients, side, puts, round > 0).await?;
        }
    }
    let [without, with] = sides;
    Ok(vec![
        ("op/s with / without", with.per_second() / without.per_second()),
        ("p99 with / without", with.p99_ms() / without.p99_ms()),
        ("server CPU with / without", with.cpu_us_each() / without.cpu_us_each()),
        ("op/s without", without.per_second()),
        ("server CPU us/op without", without.cpu_us_each()),
    ])
}

async fn measure_slice(
    cluster: &Cluster,
    clients: &[KvClient<Channel>],
    side: &mut Side,
    puts: bool,
    counts: bool,
) -> Result<(), BenchError> {
    let (clients, tenant, token) = (clients.to_vec(), side.tenant, Arc::clone(&side.token));
    let cpu_us = cluster.cpu_clock();
    let before = AtomicU64::new(0);
    let measured = load::run(
        CLIENTS,
        SETTLE,
        SLICE,
        || before.store(cpu_us().unwrap_or(0), Ordering::Relaxed),
        move |client, _| {
            let kv = pick(&clients, client);
            let (key, token) = (load::random_key(KEYS), Arc::clone(&token));
            async move {
                if puts {
                    put(kv, tenant, token, key).await
                } else {
                    get(kv, tenant, token, key).await
                }
            }
        },
    )
    .await?;
    if counts {
        side.cpu_us += cpu_us()?.saturating_sub(before.load(Ordering::Relaxed));
        side.operations += measured.operations;
        side.per_second.push(measured.per_second);
        let added = side.latency_us.add(measured.latency_us);
        added.map_err(|error| BenchError::new(error.to_string()))?;
    }
    Ok(())
}

fn pick(clients: &[KvClient<Channel>], client: usize) -> Option<KvClient<Channel>> {
    clients.get(client % clients.len().max(1)).cloned()
}

fn connected(kv: Option<KvClient<Channel>>) -> Result<KvClient<Channel>, BenchError> {
    kv.ok_or_else(|| BenchError::new("no connection"))
}

async fn put(
    kv: Option<KvClient<Channel>>,
    tenant: &'static str,
    token: Arc<str>,
    key: Bytes,
) -> Result<(), BenchError> {
    let put = pb::PutRequest { key, value: load::value(), ..Default::default() };
    connected(kv)?.put(with_tenant(tenant, &token, put)?).await?;
    Ok(())
}

async fn get(
    kv: Option<KvClient<Channel>>,
    tenant: &'static str,
    token: Arc<str>,
    key: Bytes,
) -> Result<(), BenchError> {
    let range = pb::RangeRequest { key, ..Default::default() };
    let reply = connected(kv)?.range(with_tenant(tenant, &token, range)?).await?;
    if reply.get_ref().count != 1 {
        return Err(BenchError::new("an existing key was not found"));
    }
    Ok(())
}
