//! The leader admits members that start with an empty data directory and `--join`.
//!
//! ```text
//!   the peer port has accepted the certificate as that of a member      raft/src/replica/member_hosts.rs
//!   the leader dials the advertised URLs      they reach this process, and its certificate is valid for them
//!   a quorum confirms the leader
//!   the host is not retired; the member inherits region, zone and role from its record
//!   level, region and keys fit the cluster
//!   an entry for these URLs has never started      it is the member's: an operator has added it, or an earlier attempt
//!   otherwise a silent member of this name is removed, and a new entry is added; it gets its vote when it has caught up
//! ```
//!
//! All checks precede the first change, so a member that is refused leaves nothing in the membership. Every step can be repeated.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::service::etcd;
use meridian_keyring::SlotTable;
use meridian_keyring::slot::{Method, Slot};
use meridian_member::host_records::HostRecords;
use meridian_member::keyring::SlotRequest;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_raft::join::{PeerAnswer, retirement_notice};
use meridian_raft::network::dial;
use meridian_raft::{Location, NewMember, Peer, Unavailable, identity};
use meridian_store::access::verb::Verb;
use meridian_store::audit::record::AuditAction;
use meridian_store::command::AdminCommand;
use meridian_store::host::{Host, HostState, Hosts};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::TenantName;
use meridian_store::placement::complete_location;
use meridian_store::view::ClusterView;
use meridian_store_proto::peer::{EmptyMember, JoinReply, JoinRequest};
use prost::Message as _;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::background::encryption::shared_keyring;

/// The maximum number of peer URLs of a new member.
const URLS_MAX: usize = 8;
/// A member at another address is replaced after so many election timeouts of silence, because it may only be restarting.
const SILENT_TIMEOUTS: u32 = 20;
/// A silence ends if nobody has looked at the member for this time.
const OBSERVATION_GAP: Duration = Duration::from_secs(10);

/// Why a member is not admitted, with the next step.
enum Refusal {
    /// The member asks again.
    Later(String),
    /// The member needs other settings.
    Final(String),
}

impl From<RequestError> for Refusal {
    fn from(error: RequestError) -> Self {
        let hint = error.hint().map(|hint| format!(" ({hint})")).unwrap_or_default();
        Self::Later(format!("{error}{hint}"))
    }
}

/// The first and the last time at which each member was found silent.
type Silences = HashMap<u64, (Instant, Instant)>;

/// Answers requests for admission.
pub struct Admissions {
    pipeline: Arc<Pipeline>,
    /// Locked during an admission, so that each one sees the membership that the one before has left.
    silences: Mutex<Silences>,
}

impl Admissions {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, silences: Mutex::default() }
    }

    /// Answers an encoded [`JoinRequest`].
    pub async fn answer(&self, body: Bytes, deadline: Instant) -> Result<Bytes, Unavailable> {
        let request = JoinRequest::decode(body).map_err(|_| Unavailable::NotCapable)?;
        let member = request.member.as_ref().ok_or(Unavailable::NotCapable)?;
        let reply = match Box::pin(self.admit(member, &request, deadline)).await {
            Ok(Host { member, region, zone, is_learner, .. }) => JoinReply {
                member_id: member,
                region,
                zone,
                learner: Some(is_learner),
                ..JoinReply::default()
            },
            Err(Refusal::Later(refusal)) => JoinReply { refusal, ..JoinReply::default() },
            Err(Refusal::Final(refusal)) => {
                tracing::warn!(member = ?member.name, refusal, "refused a member that asked to join");
                JoinReply { refusal, is_final: true, ..JoinReply::default() }
            }
        };
        Ok(reply.encode_to_vec().into())
    }

    /// Returns the id, place and role of the member.
    async fn admit(
        &self,
        member: &EmptyMember,
        request: &JoinRequest,
        deadline: Instant,
    ) -> Result<Host, Refusal> {
        let pipeline = &self.pipeline;
        // A founder first raises the level and creates the administrator.
        if !pipeline.joining.is_complete() {
            return Err(Refusal::Later("the leader is starting".into()));
        }
        self.check_address(member).await?;
        let mut silences = self.silences.lock().await;
        let tenant = TenantName::new(TenantName::DEFAULT).map_err(RequestError::from)?;
        let mut ctx = pipeline.system_context(tenant);
        ctx.deadline = deadline;
        pipeline.barrier(&ctx).await?;

        let hosts = HostRecords::new(pipeline).update().await?;
        let record = find_record(&hosts, member)?;
        let mut host = self.inherit(record, member, request)?;
        // Nothing says that a host at another address is where the earlier one was.
        let is_same_host = record.is_some_and(|record| record.is_at(&member.peer_urls));
        self.check_settings(request, if is_same_host { &host.region } else { &request.region })?;

        let name = etcd::cluster::planned_name(pipeline, &ctx, member.name.clone()).await?;
        let mut earlier = pipeline.replica.status().members;
        earlier.retain(|peer| peer.any_name() == member.name || shares_url(peer, member));
        if let [peer] = earlier.as_slice()
            && is_prepared_for(peer, member)
        {
            check_location(
                &Location { region: peer.region.clone(), zone: peer.zone.clone() },
                &host,
            )?;
            return Ok(Host { member: peer.id, is_learner: peer.learner, ..host });
        }

        for peer in &earlier {
            self.check_lost(peer, member, &mut silences).await?;
        }
        for peer in &earlier {
            self.remove(&ctx, peer, member).await?;
        }

        // The settings of a promoted learner are outdated, and must not cost the cluster a vote.
        // A learner that only votes since a recovery is still a learner in its record.
        let replaces_voter = earlier.iter().any(|peer| peer.started && !peer.learner)
            && !record.is_some_and(|record| record.is_learner);
        host.is_learner &= !replaces_voter;
        let is_bound = record.is_some()
            && !pipeline.settings.cluster.transient_hosts
            && pipeline.store.cluster().level() >= level::HOST_RECORDS;
        let new = NewMember {
            id: host.member,
            name,
            peer_urls: member.peer_urls.clone(),
            learner: host.is_learner,
            location: if is_bound { location_of(&host) } else { Location::default() },
        };
        let (id, urls) = (new.id, member.peer_urls.join(","));
        let what = format!("add {id:x} at {urls}: {} asked to join", member.name);
        let added =
            async { pipeline.replica.admit(new, deadline).await.map_err(RequestError::from) };
        pipeline
            .audited_operation(&ctx, AuditAction::Member, Verb::ClusterMember, what, added)
            .await?;
        tracing::info!(member = member.name, id = format!("{id:x}"), urls, "admitted a new member");
        Ok(host)
    }

    /// The host of a new member: what the member says, completed from the record.
    fn inherit(
        &self,
        record: Option<&Host>,
        member: &EmptyMember,
        request: &JoinRequest,
    ) -> Result<Host, Refusal> {
        let mut host = Host {
            member: identity::random_id(),
            region: request.region.clone(),
            zone: request.zone.clone(),
            is_learner: member.learner || record.is_some_and(|record| record.is_learner),
            ..Host::default()
        };

        // Earlier versions do not read the place in the reply.
        if let Some(record) = record.filter(|_| request.level >= level::HOST_RECORDS) {
            complete_location(&mut host, record);
            if record.is_at(&member.peer_urls) && !self.pipeline.settings.cluster.transient_hosts {
                check_location(&location_of(record), &host)?;
            }
        }
        Ok(host)
    }

    /// Checks that the advertised URLs reach the process that asks. With TLS, that proves a certificate for their hosts.
    async fn check_address(&self, member: &EmptyMember) -> Result<(), Refusal> {
        if member.name.is_empty() || !(1..=URLS_MAX).contains(&member.peer_urls.len()) {
            return Err(Refusal::Final(format!(
                "a member needs a --name and 1 to {URLS_MAX} --initial-advertise-peer-urls"
            )));
        }
        for url in &member.peer_urls {
            let problem = match self.pipeline.replica.ask_peer(url).await {
                PeerAnswer::Empty(found) if found.process == member.process => continue,
                PeerAnswer::Silent(error) => error.to_string(),
                _ => "another process answers there".into(),
            };
            return Err(Refusal::Later(format!(
                "the leader cannot reach this member at {url}: {problem}. --initial-advertise-peer-urls must resolve to this \
                 member, and a --peer-cert-file must be valid for that host"
            )));
        }
        Ok(())
    }

    fn check_settings(&self, request: &JoinRequest, region: &str) -> Result<(), Refusal> {
        let cluster = self.pipeline.store.cluster();
        if request.level < cluster.level() {
            return Err(Refusal::Final(format!(
                "the records of the cluster have level {}, and this version reads up to {}. Start a newer version",
                cluster.level(),
                request.level
            )));
        }
        cluster.check_residency(region).map_err(|rejection| {
            Refusal::Final(format!("{rejection}. Start it with --region in an allowed region"))
        })?;
        let keyring = self.pipeline.keyring();
        if keyring.slot_request() == SlotRequest::Waiting {
            return Err(Refusal::Later("the leader is storing a slot for its key file".into()));
        }
        // The members share no slots until the first one that works offline is added.
        let mut slots = keyring.with_own(|own| own.table().slots().to_vec()).unwrap_or_default();
        let shared = shared_keyring(&self.pipeline)?.slots;
        if let Some(table) = shared.and_then(|shared| SlotTable::decode(&shared).ok()) {
            slots.extend_from_slice(table.slots());
        }
        check_keys(&slots, request).map_err(|problem| Refusal::Final(problem.into()))
    }

    /// Checks that a new member may replace one with its name or URL.
    async fn check_lost(
        &self,
        peer: &Peer,
        member: &EmptyMember,
        silences: &mut Silences,
    ) -> Result<(), Refusal> {
        let (name, urls) = (peer.any_name(), peer.peer_urls.join(","));
        if peer.started && name != member.name {
            return Err(Refusal::Later(format!(
                "the member {name} has the peer URL {urls}. Start this one with that --name or another URL, or remove that one with \
                 `meridian member remove {name}`"
            )));
        }
        if self.is_alive(peer, member).await {
            silences.remove(&peer.id);
            return Err(Refusal::Later(format!(
                "the member {name} is running at {urls}. Give this one another --name, or stop that one to replace it"
            )));
        }
        if peer.peer_urls.iter().all(|url| member.peer_urls.contains(url)) {
            return Ok(());
        }
        let now = Instant::now();
        silences.retain(|_, (_, last)| now.duration_since(*last) < OBSERVATION_GAP);
        let (first, last) = silences.entry(peer.id).or_insert((now, now));
        *last = now;
        let needed = self.pipeline.settings.election_timeout() * SILENT_TIMEOUTS;
        if now.duration_since(*first) < needed {
            return Err(Refusal::Later(format!(
                "this member replaces {name} at {urls} when that one has been silent for {needed:?}"
            )));
        }
        Ok(())
    }

    /// Whether a member answers the leader, or may be the process at one of its URLs: one that loads its data or waits for its keys
    /// listens, but does not answer.
    async fn is_alive(&self, peer: &Peer, member: &EmptyMember) -> bool {
        let replica = &self.pipeline.replica;
        let progress = replica.member_progress();
        if !progress.iter().any(|of| of.id == peer.id && !of.answers) {
            return true;
        }
        for url in &peer.peer_urls {
            if member.peer_urls.contains(url) || !dial::is_listening(url).await {
                continue;
            }
            let is_another = match replica.ask_peer(url).await {
                PeerAnswer::Member { id, .. } => id != peer.id,
                PeerAnswer::Empty(found) => {
                    found.process == member.process || found.name != member.name
                }
                PeerAnswer::WithoutList { .. } | PeerAnswer::Silent(_) => false,
            };
            if !is_another {
                return true;
            }
        }
        false
    }

    async fn remove(
        &self,
        ctx: &RequestContext,
        peer: &Peer,
        member: &EmptyMember,
    ) -> Result<(), RequestError> {
        let (pipeline, id) = (&self.pipeline, peer.id);
        // Without this, the removal would retire the host.
        HostRecords::new(pipeline).set_state(id, HostState::Vacant).await?;

        let what = format!("remove {id:x}: {} returned with an empty data directory", member.name);
        let removed =
            async { pipeline.replica.remove(id, ctx.deadline).await.map_err(RequestError::from) };
        pipeline
            .audited_operation(ctx, AuditAction::Member, Verb::ClusterMember, what, removed)
            .await?;
        tracing::warn!(
            member = member.name,
            id = format!("{id:x}"),
            "removed a silent member, because one of its name has an empty data directory"
        );
        // The record of a removed member is not listed, so it does no harm if it stays.
        if let Err(error) =
            pipeline.write(ctx, Intent::Admin(AdminCommand::MemberForget { id })).await
        {
            tracing::debug!(%error, "could not delete the published record of a removed member");
        }
        Ok(())
    }
}

/// The record of the host at the member's URLs, or else of the host whose member it replaces.
fn find_record<'a>(hosts: &'a Hosts, member: &EmptyMember) -> Result<Option<&'a Host>, Refusal> {
    let at_urls = || hosts.records.iter().filter(|host| host.is_at(&member.peer_urls));

    // Hosts can share a certificate or have none, so the peer port does not keep all retired ones out.
    if let Some(retired) = at_urls().find(|host| host.is_retired()) {
        return Err(Refusal::Later(retirement_notice(retired)));
    }

    let named = hosts.records.iter().find(|host| host.name == member.name && !host.is_retired());
    Ok(at_urls().next().or(named))
}

fn location_of(host: &Host) -> Location {
    Location { region: host.region.clone(), zone: host.zone.clone() }
}

fn shares_url(peer: &Peer, member: &EmptyMember) -> bool {
    peer.peer_urls.iter().any(|url| member.peer_urls.contains(url))
}

/// Whether a member can take the id of an entry. An id that has ever voted must not get another data directory.
fn is_prepared_for(peer: &Peer, member: &EmptyMember) -> bool {
    let has_urls = peer.peer_urls.len() == member.peer_urls.len()
        && peer.peer_urls.iter().all(|url| member.peer_urls.contains(url));
    has_urls && !peer.started && !peer.voter && (peer.learner || !member.learner)
}

/// Checks that a member runs where the cluster expects its host.
fn check_location(required: &Location, host: &Host) -> Result<(), Refusal> {
    required.check(&location_of(host)).map_err(|mismatch| {
        Refusal::Final(format!(
            "it {mismatch}. Start it with this --region and --zone, or move it with `meridian member remove` and `member add`"
        ))
    })
}

/// Checks that a member encrypts its files if the cluster does, and that its key file opens a slot. A member whose settings name no key
/// file has one of its own, and gets the keys for secrets from people.
fn check_keys(slots: &[Slot], request: &JoinRequest) -> Result<(), &'static str> {
    if slots.is_empty() {
        return Ok(());
    }
    if !request.encrypts {
        return Err(
            "the cluster encrypts its data, and this member does not. Start it with the --encryption-key-file or \
             --encryption-kms-socket of the others",
        );
    }
    let Some(key_id) = &request.key_id else {
        return Ok(());
    };
    let opens = |slot: &Slot| match slot.method {
        Method::Service(_) => request.has_key_service,
        _ => slot.key.to_bytes().as_slice() == key_id.as_ref(),
    };
    if slots.iter().any(opens) {
        Ok(())
    } else if key_id.is_empty() {
        Err("its --encryption-key-file does not exist. Copy the key file of another member there")
    } else {
        Err(
            "its --encryption-key-file opens none of the slots of the cluster. Replace it with the key file of another member",
        )
    }
}
