//! What must keep working during an overload: `status`, a kill switch, the writes of another tenant, and a lease.

use std::time::Duration;

use meridian_proto::api::v1 as api;
use meridian_proto::api::v1::change_service_client::ChangeServiceClient;
use meridian_proto::api::v1::cluster_service_client::ClusterServiceClient;
use meridian_proto::api::v1::config_edit::Edit;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::cluster::ClusterError;
use crate::cluster::endpoints::Endpoints;

/// The time that each of these requests may take.
const TIME_MAX: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(250);
const LEASE_SECONDS: i64 = 2;
const QUIET: &str = "quiet";
const FLAGS: &str = r#"{"flags": {"basket": {"variants": {"on": true, "off": false}, "default": "on", "off": "off"}}}"#;

/// A request that is repeated during the overload.
#[derive(Clone, Copy, Debug)]
enum Bystander {
    Status,
    /// In the overloaded tenant.
    KillSwitch,
    QuietTenant,
    /// The renewal of a lease of the overloaded tenant.
    Lease,
}

/// The longest time of each bystander, or its violation.
type Results = Vec<Result<String, String>>;

/// All bystanders. They have a thread of their own, so that they do not wait for the tasks of the flood.
pub(super) struct Bystanders {
    running: watch::Sender<()>,
    results: JoinHandle<Result<Results, ClusterError>>,
}

impl Bystanders {
    pub(super) async fn start(endpoints: &Endpoints) -> Result<Self, ClusterError> {
        prepare(&endpoints.connect(0).await?).await?;
        let (endpoints, (running, end)) = (endpoints.clone(), watch::channel(()));
        let repeat_all = async move {
            let mut all = JoinSet::new();
            for (i, bystander) in Bystander::ALL.into_iter().enumerate() {
                let channel = endpoints.connect(i % endpoints.len()).await?;
                all.spawn(bystander.repeat(channel, end.clone()));
            }
            Ok::<_, ClusterError>(all.join_all().await)
        };
        let results = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(|error| ClusterError::Io("runtime", error))?.block_on(repeat_all)
        });
        Ok(Self { running, results })
    }

    pub(super) async fn stop(self) -> Result<Results, ClusterError> {
        drop(self.running);
        self.results.await.map_err(|error| ClusterError::Request(error.to_string()))?
    }
}

/// Creates the other tenant and the flag.
async fn prepare(channel: &Channel) -> Result<(), ClusterError> {
    let tenant = api::CreateTenantRequest { name: QUIET.into(), ..Default::default() };
    TenantServiceClient::new(channel.clone()).create(tenant).await?;
    let application = Edit::SetApplication(api::SetApplication {
        name: "shop".into(),
        state: Some(api::ApplicationState::default()),
        ..Default::default()
    });
    let flags = Edit::SetContent(api::SetContent {
        layer: Some(layer()),
        body: FLAGS.into(),
        format: "json".into(),
        ..Default::default()
    });
    Ok(commit(channel, vec![application, flags]).await?)
}

impl Bystander {
    const ALL: [Self; 4] = [Self::Status, Self::KillSwitch, Self::QuietTenant, Self::Lease];

    /// Repeats the request until the sender of `end` is dropped. Returns its longest time, or the violation.
    async fn repeat(self, channel: Channel, end: watch::Receiver<()>) -> Result<String, String> {
        let (mut longest, mut round, mut lease) = (Duration::ZERO, 0, None);
        while end.has_changed().is_ok() {
            let began = Instant::now();
            let sent = tokio::time::timeout(TIME_MAX, self.send(&channel, round, &mut lease)).await;
            sent.map_err(|_| {
                format!("{self:?} took longer than {TIME_MAX:?} during the overload")
            })?
            .map_err(|status| format!("{self:?} failed during the overload: {status}"))?;
            longest = longest.max(began.elapsed());
            round += 1;
            tokio::time::sleep(INTERVAL).await;
        }
        Ok(format!("{self:?} at most {longest:.0?}"))
    }

    async fn send(
        self,
        channel: &Channel,
        round: u32,
        lease: &mut Option<i64>,
    ) -> Result<(), Status> {
        match self {
            Self::Status => {
                let mut cluster = ClusterServiceClient::new(channel.clone());
                cluster.status(api::ClusterStatusRequest {}).await.map(drop)
            }
            Self::KillSwitch => {
                let switch = api::SetPath {
                    layer: Some(layer()),
                    path: "/flags/basket/killed".into(),
                    value: round.is_multiple_of(2).to_string(),
                };
                commit(channel, vec![Edit::SetPath(switch)]).await
            }
            Self::QuietTenant => {
                let mut put =
                    Request::new(pb::PutRequest { key: "k".into(), ..Default::default() });
                put.metadata_mut().insert("meridian-tenant", MetadataValue::from_static(QUIET));
                KvClient::new(channel.clone()).put(put).await.map(drop)
            }
            Self::Lease => keep_lease(channel, lease).await,
        }
    }
}

/// Grants the lease, or renews it.
async fn keep_lease(channel: &Channel, lease: &mut Option<i64>) -> Result<(), Status> {
    let mut leases = LeaseClient::new(channel.clone());
    let Some(id) = *lease else {
        let grant = pb::LeaseGrantRequest { ttl: LEASE_SECONDS, id: 0 };
        *lease = Some(leases.lease_grant(grant).await?.into_inner().id);
        return Ok(());
    };
    let renewal = tokio_stream::once(pb::LeaseKeepAliveRequest { id });
    match leases.lease_keep_alive(renewal).await?.into_inner().message().await? {
        Some(renewed) if renewed.ttl > 0 => Ok(()),
        _ => Err(Status::not_found("the lease has ended")),
    }
}

fn layer() -> api::ConfigLayer {
    api::ConfigLayer {
        application: "shop".into(),
        document: "flags".into(),
        place: "defaults".into(),
    }
}

async fn commit(channel: &Channel, edits: Vec<Edit>) -> Result<(), Status> {
    let edits = edits.into_iter().map(|edit| api::ConfigEdit { edit: Some(edit) }).collect();
    let change = Some(api::ChangeSet { edits, ..Default::default() });
    let mut changes = ChangeServiceClient::new(channel.clone());
    let mut request = Request::new(api::CommitChangeRequest { change });
    // As the command line sends it.
    request.metadata_mut().insert("meridian-urgent", MetadataValue::from_static("true"));
    changes.commit(request).await.map(drop)
}
