//! A running member: starts its parts in order and stops them in reverse.

use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use meridian_data_plane::connection::listen::{self, Encryption, Listener, Socket};
use meridian_data_plane::service::dispatch::Dispatcher;
use meridian_data_plane::service::flags_port::FlagsPort;
use meridian_data_plane::service::gate::Gate;
use meridian_data_plane::service::pages::PageRules;
use meridian_member::authn::issuers::fetch::Fetch;
use meridian_member::directory::{Directory, Ids};
use meridian_member::epoch::EpochHeaders;
use meridian_member::host_records::HostRecords;
use meridian_member::keyring::open::Opened;
use meridian_member::keyring::{self, KeyringHandle};
use meridian_member::pipeline::{Phase, Pipeline, assurance, joining};
use meridian_member::settings::Settings;
use meridian_member::shared_settings::FormerSettings;
use meridian_member::tls::{Certificates, ClientTls};
use meridian_member::{tls, version};
use meridian_raft::network::tls::PeerTls;
use meridian_raft::{Expelled, PeerSockets, Replica};
use meridian_runtime::task;
use meridian_storage::fault::Fault;
use meridian_storage::store::Store;
use meridian_storage::wal::Wal;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::view::ClusterView as _;
use meridian_tasks::level;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::feature::Features;
use crate::run::identity::StartIdentity;
use crate::run::own_files::OwnFiles;
use crate::run::recovery::{OpenedData, RecoveryPeers};
use crate::run::sockets::{ListeningSocket, Sockets, close_connections};
use crate::run::{
    Failure, administrator, identity, join, own_record, recovery, replaced, second_cluster, unused,
};
use crate::service::http::HttpState;
use crate::service::starting::Ports;
use crate::{background, service};

/// Called after a disk error in the log or the version store. The process should end.
pub type OnFault = Arc<dyn Fn(Fault) + Send + Sync>;

/// Maximum open connections on the metrics ports. They have their own limit, so that they answer if the client port is
/// full.
const METRICS_CONNECTIONS: usize = 64;
/// How long open requests may continue after the port was closed.
const DRAIN: Duration = Duration::from_secs(3);
/// The limit for the entries that are kept for members that were cut off is at least this many files of the log, ...
const LOG_FILES_KEPT_MIN: u64 = 4;
/// ... and at most this many, so that small files also save disk space.
const LOG_FILES_KEPT_MAX: u64 = 16;
/// Pause between attempts to publish this member's record to the cluster.
const PUBLISH_PAUSE: Duration = Duration::from_millis(200);
/// The interval for checking whether a new member has its vote.
const VOTE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A running member.
pub struct Member {
    /// Shared by all services.
    pub pipeline: Arc<Pipeline>,
    client_urls: Vec<String>,
    services: service::Services,
    ready: watch::Receiver<bool>,
    reload: watch::Sender<u64>,
    /// Cancelled to stop accepting connections and to stop background tasks.
    stop: CancellationToken,
    /// Cancelled to close open connections.
    end: CancellationToken,
    connections: TaskTracker,
    tasks: TaskTracker,
    wal: Wal,
    directory: Directory,
}

impl Member {
    /// Starts a member. It serves health checks when this returns, and clients when [`Member::ready`] returns.
    ///
    /// The future is boxed. Otherwise every program that awaits it, such as each test binary, would compile it again.
    pub fn start(
        settings: Settings,
        features: Features,
        on_fault: OnFault,
    ) -> BoxFuture<'static, Result<Self, Failure>> {
        Box::pin(Self::start_parts(settings, features, on_fault))
    }

    async fn start_parts(
        mut settings: Settings,
        features: Features,
        on_fault: OnFault,
    ) -> Result<Self, Failure> {
        let directory = create_certificate(&mut settings)?;
        let mut settings = Arc::new(settings);
        let certificates = PortCertificates::load(&settings);
        let certificates = certificates.map_err(|error| settings_error(&error))?;
        let fetch = Fetch::from_settings(&settings);
        let fetch = fetch.map_err(|error| settings_error(&error))?;
        let flags_port = FlagsPort::new(&settings.flags).map_err(Failure::Settings)?;
        let mut directory = match directory {
            Some(directory) => directory,
            None => Directory::open(&settings.data_dir())?,
        };
        replaced::check(&directory, &settings)?;
        second_cluster::check(directory.path())?;
        let mut sockets = Sockets::bind(&settings).await?;
        let peers = PeerSockets {
            listeners: std::mem::take(&mut sockets.peers),
            tls: certificates.peer.as_ref().map(Certificates::current),
        };
        let identity = find_identity(&settings, &directory, &peers, &sockets, &certificates);
        let identity = Box::pin(identity).await?;
        super::inherited::apply(Arc::make_mut(&mut settings))?;
        let ids = identity.ids;
        let keyring = open_keyring(&settings, &directory, ids, &sockets, &certificates).await?;
        directory.use_seal(keyring.seal());
        directory.place_log(&settings.wal_dir)?;
        directory.use_wal_segment_bytes(settings.wal_segment_bytes);
        tracing::info!(
            name = settings.name,
            cluster_id = format!("{:x}", ids.cluster),
            member_id = format!("{:x}", ids.member),
            data_dir = %directory.path().display(),
            version = version::with_commit(),
            "starting"
        );
        if let Some(notice) = version::slow_build_notice() {
            tracing::info!("{notice}");
        }
        let data = start_replica(&settings, directory, identity, peers, on_fault).await?;
        let client_urls = reachable_client_urls(&settings, &sockets.clients);
        let (store, replica) = (data.store, data.replica);
        let mut pipeline =
            Pipeline::new(store, replica, settings, ids, fetch, keyring, features.extensions);
        pipeline.former_settings = FormerSettings::load(&pipeline.settings);
        let pipeline = Arc::new(pipeline);
        let needs_administrator = administrator::is_awaited(&pipeline, data.directory.path());
        pipeline.joining.begin(if needs_administrator { Phase::Joining } else { data.phase });
        background::overdue::begin(&pipeline, data.directory.path());
        open_journal(&pipeline, &data.directory)?;
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let services = service::Services::start(&pipeline, features.install, &stop, &tasks);
        let (published, ready) = watch::channel(false);
        let member = Self {
            pipeline,
            client_urls,
            services,
            ready,
            reload: watch::Sender::new(0),
            stop,
            end: CancellationToken::new(),
            connections: TaskTracker::new(),
            tasks,
            wal: data.wal,
            directory: data.directory,
        };
        member.serve(sockets, flags_port, certificates.client.as_ref());
        member.start_background(certificates, published);
        if !needs_administrator {
            warn_without_authentication(&member.pipeline);
        }
        Ok(member)
    }

    /// Serves the ports for clients, metrics and flags.
    fn serve(
        &self,
        sockets: Sockets,
        flags_port: FlagsPort,
        certificates: Option<&Certificates<ClientTls>>,
    ) {
        let settings = &self.pipeline.settings;
        let state = HttpState { pipeline: Arc::clone(&self.pipeline) };
        let pages = Arc::new(PageRules::new(settings));
        let epoch = EpochHeaders::new(Arc::clone(&self.pipeline));
        let metrics = service::http::router(state);
        let metering = || Arc::clone(&self.pipeline.metering);
        let metrics =
            Dispatcher::http_only(metrics.into(), Arc::clone(&pages), epoch.clone(), metering());
        let (grpc, http) = (self.services.grpc.clone(), self.services.http.clone());
        let gate = Gate::new(Arc::clone(&self.pipeline));
        let clients = Dispatcher::new(grpc, gate, http, pages, epoch, metering());
        let flags = clients.clone().for_flags(Arc::new(flags_port));
        let limit = listen::connection_limit(settings.limits.connections);
        let metrics_limit = Arc::new(Semaphore::new(METRICS_CONNECTIONS));
        let ports = [
            (sockets.clients, &clients, &limit),
            (sockets.http, &clients, &limit),
            (sockets.flags, &flags, &limit),
            (sockets.metrics, &metrics, &metrics_limit),
        ];
        for (sockets, dispatcher, connection_limit) in ports {
            for bound in sockets {
                let tls = certificates.filter(|_| bound.encryption != Encryption::None);
                let listener = Listener {
                    socket: bound.socket,
                    encryption: bound.encryption,
                    tls: tls.map(|certificates| listen::PortCertificates {
                        current: certificates.current(),
                        reloaded: certificates.reloaded(),
                    }),
                    dispatcher: dispatcher.clone(),
                    connection_limit: Arc::clone(connection_limit),
                    streams: settings.streams_per_connection(),
                    naming: settings.certificate_naming(),
                };
                let (stop, end) = (self.stop.clone(), self.end.clone());
                let serving = listener.serve(stop, end, self.connections.clone());
                self.tasks.spawn(serving);
            }
        }
    }

    /// Starts the tasks that run until the member stops. `published` becomes true when the member serves clients.
    fn start_background(&self, certificates: PortCertificates, published: watch::Sender<bool>) {
        let pipeline = || Arc::clone(&self.pipeline);
        let jobs = || Arc::clone(&self.pipeline.jobs);
        let hooks = &self.services.hooks;
        if let Some(certificates) = certificates.client {
            self.spawn(certificates.reload_on_change(self.reload.subscribe(), jobs()));
        }
        if let Some(certificates) = certificates.peer {
            self.spawn(certificates.reload_on_change(self.reload.subscribe(), jobs()));
        }
        let (urls, data_dir) = (self.client_urls.clone(), self.data_dir().to_owned());
        self.spawn(publish(pipeline(), urls, data_dir.clone(), published));
        self.spawn(background::overdue::run(pipeline(), data_dir.clone(), hooks.details));
        self.spawn(background::former_journals::send(pipeline(), data_dir.clone()));
        self.spawn(administrator::run(pipeline(), data_dir));
        self.spawn(assurance::run(pipeline()));
        self.spawn(background::last_contact::run(pipeline(), self.wal.clone()));
        self.spawn(background::encryption::run(
            pipeline(),
            self.wal.clone(),
            hooks.key_holder.clone(),
        ));
        self.spawn(background::key_slots::check_regularly(pipeline(), self.wal.clone()));
        self.spawn(self.own_files().watch_place());
        self.spawn(self.own_files().verify_regularly());
    }

    /// The checks of its files.
    pub fn own_files(&self) -> OwnFiles {
        let (pipeline, data_dir) = (Arc::clone(&self.pipeline), self.data_dir().to_owned());
        OwnFiles { pipeline, wal: self.wal.clone(), data_dir, stop: self.stop.clone() }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        // One type for all tasks, so that tokio's code for tasks is compiled once.
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.tasks.spawn(stop.run_until_cancelled_owned(self.pipeline.jobs.supervised(task)));
    }

    /// The URLs for clients. A port 0 of the settings is replaced by the port that the system chose.
    pub fn client_urls(&self) -> &[String] {
        &self.client_urls
    }

    pub fn data_dir(&self) -> &std::path::Path {
        self.directory.path()
    }

    /// Returns when the member serves clients: the cluster has committed its record, or it is cut
    /// off and serves its last data.
    pub async fn ready(&self) {
        let mut ready = self.ready.clone();
        tokio::select! {
            // Fails if the member was stopped before it became ready.
            Ok(_) = ready.wait_for(|ready| *ready) => {}
            () = self.pipeline.assurance.until(|contact| contact == assurance::Contact::Stale) => {}
        }
    }

    /// Returns when this member cannot continue, with the reason.
    pub async fn wait_for_failure(&self) -> Failure {
        let mut leadership = self.pipeline.replica.watch_state();
        loop {
            let now = leadership.borrow_and_update().clone();
            match now.expelled {
                Some(Expelled::Removed) if self.is_replacement() => {
                    return Failure::Expelled(
                        "a member with these peer URLs was removed from the cluster. Start this one again with --join, or after \
                         `meridian member add`"
                            .into(),
                    );
                }
                Some(Expelled::Removed) => {
                    return Failure::Expelled(
                        "the member has been permanently removed from the cluster; its data directory can be \
                         deleted. With an empty one and --join, it joins again as a new member; \
                         a retired host needs `meridian member add` first"
                            .into(),
                    );
                }
                Some(Expelled::ReusedId) => {
                    return Failure::Expelled(
                        "the cluster knows this member with another data directory, so acknowledged data is lost. Remove it \
                         from the cluster, and add it again with an empty data directory"
                            .into(),
                    );
                }
                Some(Expelled::Copy) => {
                    return Failure::Expelled(format!(
                        "the data directory {} is a copy of that of a member that is running, and two processes with one id can lose \
                         writes. For another member, use an empty directory and `meridian member add`; for a cluster of its own with \
                         this data, `meridian recover apply`",
                        self.data_dir().display()
                    ));
                }
                Some(Expelled::SecondCluster { earlier }) => {
                    return second_cluster::remember(self.data_dir(), earlier);
                }
                Some(Expelled::Replaced { cluster, epoch, last_index }) => {
                    // Nobody misses the writes of a muted cluster that the new one does not continue.
                    if last_index.is_some() || !self.pipeline.store.cluster().is_muted() {
                        // A follower learns only later that a write was acknowledged, so its whole log counts.
                        let logged = self.pipeline.replica.status().last_index;
                        let logged = logged.max(self.pipeline.store.applied().index);
                        replaced::report_missing_writes(self.data_dir(), logged, last_index);
                    }
                    let members = self.pipeline.replica.status().members;
                    let urls: Vec<_> =
                        members.into_iter().flat_map(|peer| peer.peer_urls).collect();
                    replaced::remember_peers(self.data_dir(), &urls);
                    return replaced::remember(
                        self.data_dir(),
                        &self.pipeline.settings,
                        cluster,
                        epoch,
                    );
                }
                None => {}
            }
            if let Some(what) = now.broken {
                return Failure::Start(format!("replication stopped: {what}"));
            }
            if leadership.changed().await.is_err() {
                pending::<()>().await;
            }
        }
    }

    /// Whether this member never got any data, and was told to found a cluster. Then it has the id of the initial member with its peer
    /// URLs, which may have been replaced since.
    fn is_replacement(&self) -> bool {
        let founds = self.pipeline.settings.cluster.initial_cluster_state == "new";
        founds && self.pipeline.replica.status().applied.index == 0
    }

    pub fn reload_certificates(&self) {
        self.reload.send_modify(|times| *times += 1);
    }

    /// Transfers leadership, waits for open requests for a short time, and stops all parts in reverse order.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop_parts())
    }

    async fn stop_parts(self) {
        let timeout = 2 * self.pipeline.settings.election_timeout();
        if let Err(error) = self.pipeline.replica.step_down(Instant::now() + timeout).await {
            tracing::warn!(%error, "could not transfer leadership; the other members will elect a leader");
        }
        self.stop.cancel();
        self.services.stop();
        self.connections.close();
        if tokio::time::timeout(DRAIN, self.connections.wait()).await.is_err() {
            tracing::info!("aborting open requests");
        }
        self.end.cancel();
        self.connections.wait().await;
        self.tasks.close();
        self.tasks.wait().await;
        // Writes events that were only counted to the journal. They are sent after the next start.
        self.pipeline.journal.write_counts(Instant::now(), true);
        self.pipeline.metering.save();
        self.pipeline.replica.shutdown().await;
        let history = self.pipeline.store.history().clone();
        let wal = self.wal;
        let closed = task::spawn_blocking(move || {
            wal.close();
            history.flush()
        });
        match closed.await {
            Ok(Ok(applied)) => tracing::info!(%applied, "stopped"),
            Ok(Err(fault)) => tracing::warn!(%fault, "stopped; the version store will be rebuilt"),
            Err(error) => tracing::warn!(%error, "stopped with an error"),
        }
    }
}

/// The certificates of the client port and the peer port. `None` if a port does not use TLS.
struct PortCertificates {
    client: Option<Certificates<ClientTls>>,
    peer: Option<Certificates<PeerTls>>,
}

impl PortCertificates {
    fn load(settings: &Settings) -> Result<Self, tls::TlsError> {
        let options = tls::HandshakeOptions::of(&settings.tls)?;
        Ok(Self {
            client: tls::client_port(&settings.client, &options)?,
            peer: tls::peer_port(&settings.peer.tls, &options)?,
        })
    }
}

/// Creates the self-signed certificate of `--auto-tls` if it is used. Returns the data directory, which contains it.
fn create_certificate(settings: &mut Settings) -> Result<Option<Directory>, Failure> {
    if !settings.client.uses_auto_tls() {
        return Ok(None);
    }
    let directory = Directory::open(&settings.data_dir())?;
    let created = tls::self_signed::certificate(settings, &directory.path().join("auto-tls"));
    settings.client.tls = created.map_err(|error| settings_error(&error))?;
    Ok(Some(directory))
}

/// Reads the identity of this member, or gets one for an empty data directory.
async fn find_identity(
    settings: &Settings,
    directory: &Directory,
    peers: &PeerSockets,
    sockets: &Sockets,
    certificates: &PortCertificates,
) -> Result<StartIdentity, Failure> {
    let tls = peers.tls.as_ref();
    // Biased: no connection is closed if the identity is known without a question to the others.
    tokio::select! {
        biased;
        checked = unused::set_aside(settings, directory, tls) => checked?,
        never = close_connections(&peers.listeners) => match never {},
    }
    if directory.identity()?.is_none() {
        let ports = client_ports(sockets, certificates);
        join::enter(settings, directory, &peers.listeners, certificates.peer.as_ref(), ports)
            .await?;
    }
    join::end_permission(directory.path())?;
    identity::read(settings, directory)
}

/// The ports on which a member answers while it waits at its start.
fn client_ports<'a>(sockets: &'a Sockets, certificates: &PortCertificates) -> Ports<'a> {
    let all = sockets.clients.iter().chain(&sockets.http);
    let all = all.chain(&sockets.flags).chain(&sockets.metrics);
    Ports {
        sockets: all.map(|bound| (&bound.socket, bound.encryption)).collect(),
        tls: certificates.client.as_ref().map(|client| client.current().load_full()),
    }
}

/// The data of a member that takes part in replication.
struct ReplicatedData {
    directory: Directory,
    store: Store,
    wal: Wal,
    replica: Replica,
    phase: Phase,
}

/// Opens the data directory, recovers damaged data from the other members, and starts replication.
async fn start_replica(
    settings: &Settings,
    directory: Directory,
    identity: StartIdentity,
    sockets: PeerSockets,
    on_fault: OnFault,
) -> Result<ReplicatedData, Failure> {
    let StartIdentity { ids, start, provenance, other_peer_urls, remembered_urls } = identity;
    let known_urls = other_peer_urls.iter().cloned().collect();
    let peers = RecoveryPeers {
        ids,
        location: settings.location(),
        peer_urls: other_peer_urls,
        own_urls: settings.advertised_peer_urls(),
        tls: sockets.tls.as_ref(),
    };
    let (directory, data) = recovery::open(directory, peers, on_fault).await?;
    let OpenedData { engine, recovering } = data;
    let (wal, store) = (engine.wal.clone(), engine.machine.store());
    let phase = joining::phase_of(directory.path(), &start, recovering);
    let mut raft = meridian_raft::Settings::new(ids.cluster, ids.member, ids.instance, start);
    raft.name.clone_from(&settings.name);
    raft.location = settings.location();
    raft.known_urls = known_urls;
    raft.remembered_urls = remembered_urls;
    raft.provenance = provenance;
    raft.recovering = recovering;
    raft.heartbeat_interval_ms = settings.raft.heartbeat_interval;
    raft.election_timeout_ms = settings.raft.election_timeout;
    let files = |count| count * u64::from(settings.wal_segment_bytes);
    raft.log_bytes_kept =
        raft.log_bytes_kept.clamp(files(LOG_FILES_KEPT_MIN), files(LOG_FILES_KEPT_MAX));
    raft.may_have_archive = true;
    raft.learners_max = settings.cluster.max_learners;
    raft.strict_reconfiguration = settings.cluster.strict_reconfig_check;
    let replica = Replica::start(raft, engine, sockets).await;
    let replica = replica.map_err(|error| match error {
        meridian_raft::StartError::Fault(fault) => Failure::Fault(fault),
        other => Failure::Start(other.to_string()),
    })?;
    Ok(ReplicatedData { directory, store, wal, replica, phase })
}

/// Opens the keyring of this member, or waits on its client ports until somebody does.
async fn open_keyring(
    settings: &Settings,
    directory: &Directory,
    ids: Ids,
    sockets: &Sockets,
    certificates: &PortCertificates,
) -> Result<Arc<KeyringHandle>, Failure> {
    match keyring::open::open(settings, directory, ids).await {
        Ok(Opened::Ready(handle)) => Ok(handle),
        Ok(Opened::Sealed(sealed)) => {
            Ok(service::sealed::wait(*sealed, client_ports(sockets, certificates)).await)
        }
        Err(error) => Err(Failure::Directory(error.to_string())),
    }
}

/// Opens the audit journal of this member.
fn open_journal(pipeline: &Pipeline, directory: &Directory) -> Result<(), Failure> {
    let bytes_max = pipeline.settings.audit.journal_bytes;
    let (disk, seal) = (super::boot::disk(), directory.seal());
    let dir = directory.audit_journal();
    let opened = pipeline.journal.open(disk, seal, &dir, bytes_max);
    opened.map_err(Failure::Fault)
}

/// Logs a warning if unauthenticated clients on other hosts have all permissions.
fn warn_without_authentication(pipeline: &Pipeline) {
    let settings = &pipeline.settings;
    let default = pipeline.store.tenant(TenantId::DEFAULT);
    let closed = default.is_some_and(|tenant| {
        let closed = pipeline.authn.is_enabled(&tenant.view());
        closed.unwrap_or(true)
    });
    if settings.is_reached_from_outside() && !settings.client.tls.client_cert_auth && !closed {
        tracing::warn!(
            "AUTHENTICATION IS DISABLED: everyone who can reach the client port has all permissions. Start with --mode production, or \
             enable it with `meridian auth enable`"
        );
    }
}

fn settings_error(error: &tls::TlsError) -> Failure {
    Failure::Settings(error.to_string())
}

/// The URLs for clients: the advertised URLs, or the listen URLs with their real ports.
fn reachable_client_urls(settings: &Settings, sockets: &[ListeningSocket<Socket>]) -> Vec<String> {
    if !settings.client.advertise_urls.is_empty() {
        return settings.client.advertise_urls.clone();
    }
    let port_of = |number: usize| {
        let bound = sockets.iter().find(|bound| bound.url == number)?;
        bound.socket.address().map(|at| at.port())
    };
    let urls = settings.client.listen_urls.iter().enumerate();
    urls.map(|(number, url)| match (url.strip_suffix(":0"), port_of(number)) {
        (Some(host), Some(port)) => format!("{host}:{port}"),
        _ => url.clone(),
    })
    .collect()
}

/// Publishes this member's record to the cluster. When the record is applied here, the member has caught up and serves
/// clients. For a recovering member this write also proves that it has received all lost data.
async fn publish(
    pipeline: Arc<Pipeline>,
    client_urls: Vec<String>,
    data_dir: PathBuf,
    done: watch::Sender<bool>,
) {
    let Ok(tenant) = TenantName::new(TenantName::DEFAULT) else {
        return;
    };
    let (mut logged, mut is_unchanged) = (false, false);
    loop {
        let ctx = pipeline.system_context(tenant.clone());
        // The record may be in an old local state, so a read barrier comes first.
        let recovering = pipeline.replica.is_recovering();
        let is_current = pipeline.barrier(&ctx).await.is_ok();
        let record = own_record::of(&pipeline, &client_urls);
        if is_current && own_record::is_published(&pipeline, &record) && !recovering {
            is_unchanged = true;
            break;
        }
        match pipeline.write(&ctx, Intent::Admin(AdminCommand::MemberPublish(record))).await {
            Ok(_) if !recovering => break,
            Ok(_) => match finish_recovery(&pipeline.replica, &data_dir, ctx.deadline).await {
                Ok(()) => break,
                Err(error) => tracing::warn!(error, "recovery has not finished yet"),
            },
            // Data residency does not allow this member yet. It retries until an operator changes the rule.
            Err(refusal) if refusal.code() == "RESIDENCY_TENANT" && !logged => {
                tracing::error!(%refusal, "data residency does not allow this member; waiting for a change of the rule");
                logged = true;
            }
            Err(refusal) => tracing::debug!(%refusal, "could not publish this member yet"),
        }
        tokio::time::sleep(PUBLISH_PAUSE).await;
    }
    wait_for_vote(&pipeline).await;
    // In a new cluster this raises the level before the first client request.
    level::raise_once(&*pipeline).await;
    // A restore reports only registered journals as lost, so this one does not wait for its interval.
    pipeline.journal.batch_full.notify_one();
    administrator::wait_until_created(&pipeline, &data_dir).await;
    background::overdue::wait_until_checked(&pipeline).await;
    HostRecords::new(&pipeline).try_update().await;
    let has_settings = own_record::add_settings(&pipeline, &client_urls).await;
    pipeline.joining.complete();
    let unmarked = task::spawn_blocking(move || joining::unmark(&data_dir)).await;
    if let Ok(Err(error)) = unmarked {
        // Harmless: the next start waits again until the member has caught up.
        tracing::warn!(%error, "could not remove the mark that this member is joining from the data directory");
    }
    done.send_replace(true);
    if is_unchanged && pipeline.replica.status().members.len() > 1 {
        // An entry after each start lets the others detect an older copy of this disk: see `meridian_raft::recency`.
        let record = own_record::of(&pipeline, &client_urls);
        let publish = Intent::Admin(AdminCommand::MemberPublish(record));
        if let Err(refusal) = pipeline.write(&pipeline.system_context(tenant), publish).await {
            tracing::debug!(%refusal, "could not record the start of this member");
        }
    }
    if !has_settings {
        own_record::add_settings_later(&pipeline, &client_urls).await;
    }
}

/// Waits until a member that has joined as a voter has its vote. After its readiness, a script may stop another member next, so
/// the change must be complete: until then, the voters from before it need a majority of their own.
async fn wait_for_vote(pipeline: &Pipeline) {
    let awaits_vote = || {
        let members = pipeline.replica.status().members;
        members.iter().any(|peer| peer.id == pipeline.ids.member && !peer.voter && !peer.learner)
            || pipeline.replica.is_changing_votes()
    };
    while pipeline.joining.phase() == Phase::Joining && awaits_vote() {
        tokio::time::sleep(VOTE_CHECK_INTERVAL).await;
    }
}

/// Ends the recovery. The caller has applied a write of its own since the start, so the member has again everything
/// that it ever acknowledged.
async fn finish_recovery(
    replica: &Replica,
    data_dir: &Path,
    deadline: Instant,
) -> Result<(), String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let at = replica.wait_until_durable(deadline).await.map_err(|e| text(&e))?;
    let data_dir = data_dir.to_owned();
    task::spawn_blocking(move || recovery::finish(&data_dir))
        .await
        .map_err(|e| text(&e))?
        .map_err(|e| text(&e))?;
    replica.finish_recovery();
    tracing::info!(%at, "recovery finished; this member votes again");
    Ok(())
}
