//! Accepts connections of other members: TCP, TLS, the handshake, and then one task per connection.
//!
//! ```text
//! frame --+--> a request: processed concurrently (limited; at the limit no more frames are read)
//!         +--> a chunk of a snapshot: processed at once, in order
//!         +--> writes forwarded to the leader: passed to openraft at once
//! ```
//!
//! The task reads requests, processes them and writes the responses itself, without locks or queues. A request on a second
//! connection of the same member for the same lane closes the first one: the other member has given it up. Forwarded writes
//! have no response, so those that are still under way on the first connection are appended as well.

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use meridian_record::peer::envelope::Body;
use meridian_record::peer::{self, HelloRefusal, Lane, RefusalCode};
use parking_lot::Mutex;
use prost::Message;
use rustls_pki_types::CertificateDer;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::codec::FramedRead;
use tokio_util::sync::CancellationToken;

use crate::log_limit::LogLimit;
use crate::network::connection::{Reader, Writer};
use crate::network::dial::{self, PROTOCOL};
use crate::network::frame::{self, FrameDecoder};
use crate::network::progress::{self, Arrival, Arrivals};
use crate::network::traffic::Meter;
use crate::network::tunnel;
use crate::replica::Core;
use crate::replica::member_hosts::{HostRefusal, is_for_member};
use crate::replica::serve::{self, ConnectionState};
use crate::runtime::{self, HashMap, TcpListener, TcpStream};

/// The timeout for the handshake.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of connections, including those in the handshake.
const CONNECTIONS_MAX: usize = 1024;
/// The maximum number of concurrent requests per connection.
const REQUESTS_MAX: usize = 512;
/// The maximum number of queued messages about rejected writes. Further ones are dropped, and the callers of their
/// writes get a timeout.
const PUSHED_MAX: usize = 4096;

/// How long writes are accepted on a connection that was replaced.
const LATE_WRITES: Duration = Duration::from_secs(10);

/// The same rejection of the same member is logged at most once in this time.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_mins(5);
/// The maximum number of remembered rejections. Further ones are not logged.
const REJECTIONS_MAX: usize = 256;

/// The open incoming connections, by member and lane.
#[derive(Default)]
pub struct AcceptedConnections(Mutex<HashMap<(u64, i32), CancellationToken>>);

impl AcceptedConnections {
    /// Registers a connection and closes an earlier one of the same member and lane. The token is cancelled when the
    /// new connection is replaced.
    fn replace(&self, member: u64, lane: Lane) -> CancellationToken {
        let token = CancellationToken::new();
        let earlier = self.0.lock().insert((member, lane.into()), token.clone());
        if let Some(earlier) = earlier {
            earlier.cancel();
        }
        token
    }

    /// Whether a member has an open connection on a lane.
    pub fn is_connected(&self, member: u64, lane: Lane) -> bool {
        self.0.lock().get(&(member, lane.into())).is_some_and(|token| !token.is_cancelled())
    }
}

/// When each rejection was last logged. A rejected member dials again and again.
#[derive(Default)]
pub struct Rejections(Mutex<HashMap<(u64, HelloRefusal), Instant>>);

impl Rejections {
    /// Whether to log a rejection now.
    fn is_due(&self, member: u64, refusal: HelloRefusal) -> bool {
        let mut logged = self.0.lock();
        let now = Instant::now();
        logged.retain(|_, at| now.duration_since(*at) < REJECTION_LOG_INTERVAL);
        if logged.len() >= REJECTIONS_MAX || logged.contains_key(&(member, refusal)) {
            return false;
        }
        logged.insert((member, refusal), now);
        true
    }
}

/// Accepts connections on a listener until this member stops.
pub async fn accept(core: Arc<Core>, listener: TcpListener) {
    let free_connections = Arc::new(tokio::sync::Semaphore::new(CONNECTIONS_MAX));
    loop {
        let accepted = tokio::select! {
            biased;
            () = core.stopping.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "could not accept a peer connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let Ok(permit) = free_connections.clone().try_acquire_owned() else {
            tracing::warn!(%from, "too many peer connections");
            continue;
        };
        let core = core.clone();
        runtime::spawn(async move {
            let stopping = core.stopping.clone();
            tokio::select! {
                biased;
                () = stopping.cancelled() => {}
                result = serve_connection(&core, stream, &from) => match result {
                    // This includes wrong certificates: the other member only sees that the connection is closed.
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => log_closed(&from, &error),
                    Err(error) => tracing::debug!(%from, %error, "a peer connection ended"),
                    Ok(()) => {}
                }
            }
            drop(permit);
        });
    }
}

fn log_closed(from: &dyn Display, error: &io::Error) {
    static LIMIT: LogLimit = LogLimit::new();
    if let Some(left_out) = LIMIT.admit(Instant::now().into_std()) {
        tracing::warn!(%from, %error, left_out, "closed a peer connection");
    }
}

async fn serve_connection(
    core: &Arc<Core>,
    stream: TcpStream,
    from: &(impl Display + Sync),
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let handshake = async {
        let mut certificate = None;
        let (reader, writer): (Reader, Writer) = if let Some(tls) = &core.tls {
            let acceptor = tokio_rustls::TlsAcceptor::from(tls.load().server.clone());
            let stream = acceptor.accept(dial::buffered(stream)).await?;
            certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
            dial::split(stream)
        } else {
            let (reader, writer) = stream.into_split();
            (Box::new(reader), Box::new(writer))
        };
        handshake(core, reader, writer, certificate, from).await
    };
    let hello_result = tokio::time::timeout(HELLO_TIMEOUT, handshake).await;
    let Some((hello, frames, writer)) = hello_result.map_err(|_| io::ErrorKind::TimedOut)?? else {
        return Ok(());
    };
    if hello.relay_to != 0 {
        if !tunnel::is_granted(&core.peers, &hello) {
            return Ok(());
        }
        return Box::pin(tunnel::serve(&core.peers, &hello, (frames.into_inner(), writer))).await;
    }
    core.peers.was_called_by(hello.member_id);
    // Some members only want to know whether they are admitted, and send nothing more. Their other connections must stay open: a
    // forwarded write that is lost with its connection would wait until its deadline.
    // With TLS, the end of such a connection is an error, so that must not count as a message either.
    let mut arrivals = Arrivals::new(frames);
    let (member, lane) = (hello.member_id, hello.lane());
    let Some(first) = first_arrival(&mut arrivals, lane).await? else {
        return Ok(());
    };
    let replaced = if lane == Lane::Join {
        CancellationToken::new()
    } else {
        core.accepted.replace(member, lane)
    };
    let given_up = async {
        replaced.cancelled().await;
        if lane == Lane::Requests {
            tokio::time::sleep(LATE_WRITES).await;
        }
    };
    let result = tokio::select! {
        biased;
        () = given_up => Ok(()),
        result = serve_requests(core, &hello, first, arrivals, writer) => result,
    };
    replaced.cancel();
    if lane == Lane::Heartbeat {
        core.heartbeat_connection_closed(member);
    }
    result
}

/// No later connection replaces one on the join lane, so its request must arrive in time: a probe
/// that is lost would keep it open.
async fn first_arrival(arrivals: &mut Arrivals<Reader>, lane: Lane) -> io::Result<Option<Arrival>> {
    if lane != Lane::Join {
        return arrivals.next().await.transpose();
    }
    let deadline = Instant::now() + HELLO_TIMEOUT;
    loop {
        match tokio::time::timeout_at(deadline, arrivals.next()).await?.transpose()? {
            Some(Arrival::Part) => {}
            complete => return Ok(complete),
        }
    }
}

type Handshake = Option<(peer::Hello, FramedRead<Reader, FrameDecoder>, Writer)>;

/// Answers the handshake. `None` if the other member is rejected.
async fn handshake(
    core: &Core,
    reader: Reader,
    mut writer: Writer,
    certificate: Option<CertificateDer<'static>>,
    from: &(impl Display + Sync),
) -> io::Result<Handshake> {
    let mut frames = dial::hello_frames(reader);
    let bytes = frames.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
    let hello = peer::Hello::decode(bytes).map_err(io::Error::other)?;
    let roster = core.peers.roster();
    let identity = roster.identity();
    let rejection = examine(core, &hello, certificate.as_ref()).await;

    let (recency, provenance) = (core.peers.recency(), core.peers.seniority().provenance());
    let (refusal, reason) = rejection.clone().unwrap_or((HelloRefusal::Unspecified, String::new()));
    let is_stranger = refusal == HelloRefusal::WrongCluster;
    let with_kept = |proof| with_last_index(core, hello.cluster_id, proof);
    let reply = peer::HelloReply {
        ok: rejection.is_none(),
        reason,
        member_id: identity.member_id,
        protocol: PROTOCOL.min(hello.protocol),
        version: dial::version(),
        cluster_id: identity.cluster_id,
        instance: identity.instance,
        refusal: refusal.into(),
        region: roster.location().region.clone(),
        zone: roster.location().zone.clone(),
        replacement: is_stranger
            .then(|| roster.replacement_of(provenance, hello.cluster_id))
            .flatten()
            .map(with_kept),
        same_data: is_stranger.then(|| roster.proof_of_data()).flatten().map(with_kept),
        process: core.peers.process(),
        known_index: recency.index_of(hello.member_id),
        is_rolled_back: recency.is_rolled_back(),
        created_unix_ms: provenance.created_unix_ms,
        is_relaying: rejection.is_none() && tunnel::is_granted(&core.peers, &hello),
    };
    writer.write_all(&frame::encode(&reply)?).await?;
    writer.flush().await?;
    if let Some((refusal, reason)) = rejection {
        // A member that starts for the first time is often a moment ahead of this one. If that lasts, it logs it itself.
        let is_starting = refusal == HelloRefusal::UnknownMember && roster.admits(&hello).is_err();
        if !is_starting && core.rejections.is_due(hello.member_id, refusal) {
            tracing::warn!(
                member = roster.name_of(hello.member_id),
                cluster = format_args!("{:x}", hello.cluster_id),
                %from,
                reason,
                "rejected a connection of another member"
            );
        }
        return Ok(None);
    }
    frames.decoder_mut().set_bytes_max(frame::FRAME_BYTES_MAX);
    Ok(Some((hello, frames, writer)))
}

/// Returns why a caller is rejected, if it is, and notes what it knows about this member.
async fn examine(
    core: &Core,
    hello: &peer::Hello,
    certificate: Option<&CertificateDer<'_>>,
) -> Option<(HelloRefusal, String)> {
    let roster = core.peers.roster();
    let rejection = if hello.protocol == 0 {
        Some((HelloRefusal::Protocol, "the protocol version is missing".to_owned()))
    } else {
        match hello.lane() {
            Lane::Join => None,
            Lane::Unspecified => Some((HelloRefusal::Protocol, "unknown lane".to_owned())),
            _ => roster.admits(hello).err(),
        }
    };
    let rejection = rejection.or_else(|| roster.admits_version(&hello.version).err());
    // This comes last, because a member that was removed or replaced must learn that.
    let rejection = rejection.or_else(|| check_certificate(core, hello, certificate));
    let is_member = hello.lane() != Lane::Join;
    let rejection = match rejection {
        None if is_member && core.peers.is_copy(hello).await => {
            let name = roster.name_of(hello.member_id);
            let text = format!(
                "member {name} is running at its peer URL, and this process has a copy of its data directory"
            );
            Some((HelloRefusal::Copy, text))
        }
        rejection => rejection,
    };

    let seniority = core.peers.seniority();
    let has_own_authority = seniority.provenance().has_own_authority;
    if certificate.is_none_or(|it| core.member_hosts.may_be_earlier_member(it, has_own_authority)) {
        seniority.note_call(hello, is_member && rejection.is_none());
    }

    let is_misdirected = seniority.is_for_predecessor(hello);
    let rejection = match rejection {
        // These would stop a member of an earlier cluster with the same id.
        Some((HelloRefusal::Removed | HelloRefusal::ReusedId, _)) if is_misdirected => Some((
            HelloRefusal::WrongCluster,
            "it belongs to another cluster with the same id".into(),
        )),
        rejection => rejection,
    };

    if is_member && rejection.is_none() && !is_misdirected {
        core.peers.recency().check_own(hello.known_index, hello.member_id);
    }
    rejection
}

/// Rejects a certificate that belongs to no member. There is none if the port does not verify certificates.
fn check_certificate(
    core: &Core,
    hello: &peer::Hello,
    certificate: Option<&CertificateDer<'_>>,
) -> Option<(HelloRefusal, String)> {
    let refusal = core.member_hosts.check(certificate?, hello.lane()).err()?;
    if matches!(refusal, HostRefusal::Unknown) && is_newer_member(core, hello, certificate?) {
        return None;
    }

    // The lists are requested on the join lane, so two members would otherwise keep asking each other.
    if let Some(tls) = core.tls.as_ref().filter(|_| hello.lane() != Lane::Join) {
        core.member_hosts.ask_others(tls);
    }
    Some((HelloRefusal::UnknownMember, refusal.to_string()))
}

/// Whether a caller on an unknown host has joined the cluster while this member was away. No other
/// member may be left to confirm that, so an authority that serves only this cluster has to.
fn is_newer_member(core: &Core, hello: &peer::Hello, certificate: &CertificateDer<'_>) -> bool {
    let leader = core.member_state.borrow().leader;
    hello.lane() != Lane::Join
        && hello.to_member_id == core.id()
        && hello.membership_index > core.peers.roster().membership_index()
        && leader.is_none_or(|leader| leader == hello.member_id)
        && core.peers.seniority().provenance().has_own_authority
        && is_for_member(certificate)
}

/// Tells a member of the cluster `old` how much of its log this one has kept.
fn with_last_index(core: &Core, old: u64, proof: peer::Replacement) -> peer::Replacement {
    let restored = core.peers.seniority().provenance().restored_from;
    let last_index = restored.filter(|(cluster, _)| *cluster == old).map_or(0, |(_, last)| last);
    peer::Replacement { last_index, ..proof }
}

/// Processes requests until the connection ends.
async fn serve_requests(
    core: &Arc<Core>,
    hello: &peer::Hello,
    first: Arrival,
    mut arrivals: Arrivals<Reader>,
    mut writer: Writer,
) -> io::Result<()> {
    let meter = Meter::of(hello.member_id);
    let mut connection = ConnectionState::new(hello.member_id, hello.lane());
    let mut working = FuturesUnordered::new();
    let (push, mut pushed) = mpsc::channel::<Body>(PUSHED_MAX);
    let mut first = Some(first);
    loop {
        let next = async {
            match first.take() {
                Some(first) => Some(Ok(first)),
                None => arrivals.next().await,
            }
        };
        tokio::select! {
            // Responses first. Their number is limited by the requests that were read, so new requests do not starve.
            biased;
            Some((id, body)) = working.next() => {
                answer(&mut writer, &meter, id, body).await?;
            }
            Some(body) = pushed.recv() => {
                answer(&mut writer, &meter, 0, body).await?;
            }
            next = next, if working.len() < REQUESTS_MAX => {
                let Some(arrival) = next else { return Ok(()) };
                let Arrival::Frame(bytes) = arrival? else {
                    // The sender must not take a slow connection for a dead one. The join lane has
                    // short requests, and its callers expect exactly one frame.
                    if hello.lane() != Lane::Join {
                        send(&mut writer, &meter, &peer::Envelope::default()).await?;
                    }
                    continue;
                };
                meter.received(bytes.len());
                let envelope = peer::Envelope::decode(bytes).map_err(io::Error::other)?;
                let is_removed = hello.lane() == Lane::Requests && core.has_removed(hello.member_id);
                match envelope.body {
                    Some(Body::Propose(propose)) if is_removed => {
                        serve::refuse_writes(&propose, &push);
                    }
                    Some(_) if is_removed => {
                        let body = refusal(RefusalCode::Removed, "the member was removed from the cluster");
                        answer(&mut writer, &meter, envelope.id, body).await?;
                    }
                    Some(Body::Propose(propose)) => {
                        serve::append_writes(core, hello.member_id, propose, &push).await;
                    }
                    Some(Body::SnapshotHeader(header)) => {
                        let body = connection.begin_snapshot(core, header).await;
                        answer(&mut writer, &meter, envelope.id, body).await?;
                    }
                    Some(Body::SnapshotChunk(chunk)) => {
                        if let Some(body) = connection.receive_chunk(core, chunk).await {
                            answer(&mut writer, &meter, envelope.id, body).await?;
                        }
                    }
                    Some(body) => {
                        let (core, lane, id) = (core.clone(), hello.lane(), envelope.id);
                        let cluster = hello.cluster_id;
                        working.push(async move { (id, serve::answer(&core, lane, cluster, body).await) });
                    }
                    None => {
                        let body = refusal(RefusalCode::UnknownQuestion, "unknown request");
                        answer(&mut writer, &meter, envelope.id, body).await?;
                    }
                }
            }
        }
    }
}

async fn answer(writer: &mut Writer, meter: &Meter, id: u64, body: Body) -> io::Result<()> {
    send(writer, meter, &peer::Envelope { id, body: Some(body) }).await
}

async fn send(writer: &mut Writer, meter: &Meter, envelope: &peer::Envelope) -> io::Result<()> {
    let mut bytes = frame::encode(envelope)?;
    meter.sent(bytes.len());
    progress::write(writer, &mut bytes).await
}

/// Creates a response that rejects a request.
pub fn refusal(code: RefusalCode, reason: &str) -> Body {
    Body::Refusal(peer::Refusal { code: code.into(), reason: reason.into(), leader_id: 0 })
}
