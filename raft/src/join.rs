//! The questions of a process that is not a member yet: what is at a peer URL, and whether the leader admits it.
//!
//! A member gets its id from the cluster in one of two ways. The operator adds it (`member add`), and it finds itself in the member
//! list by its peer URLs. Or it asks the leader itself ([`request_admission`]). [`crate::founding`] chooses between them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_core::host::Host;
use meridian_record::peer::{self, HelloRefusal, Lane, RefusalCode, envelope::Body};
use prost::Message as _;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, timeout};

use crate::encoding;
use crate::location::Location;
use crate::network::dial::{self, DialError, Dialled};
use crate::network::frame;
use crate::network::tls::SharedTls;
use crate::roster::Identity;
use crate::settings::MemberAddress;

/// The method of [`peer::JoinRequest`]: the only query to a [`crate::Delegate`] that the join lane allows.
pub const ASK_ADMISSION: u16 = 80;

/// The cluster in the handshake of a process that has none.
const NO_CLUSTER: u64 = 0;
/// The timeout for one request to a member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that the leader has for an admission, which may include the removal of a lost member.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(20);

/// What is at a peer URL.
#[derive(Debug)]
pub enum PeerAnswer {
    /// The member with this id.
    Member { id: u64, cluster: ExistingCluster },
    /// A member that has no member list yet, or does not accept the certificate of this process.
    WithoutList { cluster_id: u64, reason: String },
    /// A process with an empty data directory: see [`crate::waiting`].
    Empty(peer::EmptyMember),
    /// Nothing is known about it.
    Silent(DialError),
}

impl PeerAnswer {
    /// The cluster of a member, or why the answer has none.
    pub(crate) fn cluster(&self) -> Result<&ExistingCluster, String> {
        match self {
            Self::Member { cluster, .. } => Ok(cluster),
            Self::WithoutList { reason, .. } => Err(reason.clone()),
            Self::Empty(_) => Err("its data directory is empty".into()),
            Self::Silent(error) => Err(error.to_string()),
        }
    }
}

/// Why the leader has not decided about an admission.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    #[error("the leader runs a version that does not admit members by itself")]
    NotSupported,
    #[error(transparent)]
    Dial(#[from] DialError),
    /// For example because it does not lead any more.
    #[error("the leader could not decide: {0}")]
    Undecided(String),
}

/// An existing cluster, as one of its members describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingCluster {
    pub cluster_id: u64,
    /// The members, ordered by id. Contains the new member if it was added.
    pub members: Vec<MemberAddress>,
    /// Where each member must run.
    pub locations: BTreeMap<u64, Location>,
    /// The ids of the voters.
    pub voters: BTreeSet<u64>,
    /// The leader, if it has recently had a quorum. In the answer to [`discover`], and from earlier versions, it may be unreachable.
    pub leader: Option<u64>,
}

/// The entry of a new member in the member list of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddedMember {
    pub cluster_id: u64,
    pub id: u64,
    /// Where the member must run.
    pub location: Location,
}

/// Why a cluster cannot be joined.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// No member answered; with the last error.
    #[error(
        "no member of the cluster could be reached for the member list ({0}). Check initial-cluster and that \
         the other members are running"
    )]
    NoAnswer(String),
    /// The cluster does not contain this member.
    #[error(
        "the cluster {cluster_id:x} has no member with the peer URLs {urls}. Add it first: \
         `meridian member add <name> --peer-urls {urls}`"
    )]
    NotAdded {
        /// The cluster.
        cluster_id: u64,
        urls: String,
    },
    /// Members of different clusters answer, and each of them lists this member.
    #[error(
        "the members in initial-cluster belong to different clusters ({0:x} and {1:x}), and both list this member. Remove \
         the members of the other cluster from initial-cluster"
    )]
    Ambiguous(u64, u64),
    /// An initial member has a peer in a cluster that does not list it.
    #[error(
        "{url} belongs to cluster {cluster_id:x}, which does not expect this member, so it would found a second cluster. Nothing was \
         written. To join that cluster, use --join instead of --initial-cluster, or first run `meridian member add {name} --peer-urls \
         {urls}`. For a new cluster, give all members the same --initial-cluster and --initial-cluster-token, and empty data \
         directories"
    )]
    Unexpected { url: String, cluster_id: u64, name: String, urls: String },
}

impl ExistingCluster {
    /// The entry of the member with this id.
    pub(crate) fn added(&self, id: u64) -> AddedMember {
        AddedMember {
            cluster_id: self.cluster_id,
            id,
            location: self.locations.get(&id).cloned().unwrap_or_default(),
        }
    }

    /// The entry without a vote that has these peer URLs. That is what `member add` leaves until the new member has caught up.
    pub fn added_with_urls(&self, peer_urls: &[String]) -> Option<AddedMember> {
        let member = self.member_with_urls(peer_urls).ok()?;
        (!self.voters.contains(&member.id)).then(|| self.added(member.id))
    }

    /// Whether this is the cluster `cluster_id`, and has the member `id`.
    pub fn contains(&self, cluster_id: u64, id: u64) -> bool {
        self.cluster_id == cluster_id && self.members.iter().any(|member| member.id == id)
    }

    /// Finds the member with exactly these peer URLs, in any order.
    pub fn member_with_urls(&self, peer_urls: &[String]) -> Result<&MemberAddress, JoinError> {
        let sorted = |urls: &[String]| {
            let mut urls = urls.to_vec();
            urls.sort_unstable();
            urls
        };
        let wanted = sorted(peer_urls);
        self.members.iter().find(|member| sorted(&member.peer_urls) == wanted).ok_or_else(|| {
            JoinError::NotAdded { cluster_id: self.cluster_id, urls: peer_urls.join(",") }
        })
    }
}

/// The refusal for a retired host, with the command that admits it again.
pub fn retirement_notice(host: &Host) -> String {
    let name = if host.name.is_empty() { "NAME" } else { &host.name };
    format!(
        "this host was retired, by `meridian member remove` or by a recovery. Stop it, and delete its keys unless you need its \
         data. Only if it should be a member again, run `meridian member add {name} --peer-urls {}`, with its --region and role",
        host.peer_urls.join(",")
    )
}

/// Asks members, one after the other, for the member list. Returns the first answer from a member of `cluster`.
pub async fn discover(
    cluster: u64,
    peer_urls: &[String],
    tls: Option<&SharedTls>,
) -> Result<ExistingCluster, JoinError> {
    let mut last = "no peer URLs were given".to_owned();
    for url in peer_urls {
        match ask_as(cluster, url, tls).await.cluster() {
            Ok(existing) if existing.cluster_id == cluster => return Ok(existing.clone()),
            Ok(existing) => {
                let other = existing.cluster_id;
                last =
                    format!("{url}: it belongs to cluster {other:x}, this member to {cluster:x}");
            }
            Err(reason) => last = format!("{url}: {reason}"),
        }
    }
    Err(JoinError::NoAnswer(last))
}

/// Asks all members at once whether they reject the new data directory of this member because it published another one before,
/// or because their data may not be stored in its region.
/// Returns the reason of the first one that does. Others may accept it because they lost their data as well, and members that
/// cannot be reached do not matter: they may start later.
pub async fn rejects_new_directory(
    identity: &Identity,
    location: &Location,
    peer_urls: &[String],
    tls: Option<&SharedTls>,
) -> Option<String> {
    let hello = location.greet(dial::hello(identity, 0, Lane::Requests, 0));
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let dials = peer_urls.iter().map(|url| dial::dial(url, tls, &hello, deadline));
    let mut answers: FuturesUnordered<_> = dials.collect();
    while let Some(answer) = answers.next().await {
        if let Err(DialError::Refused { refusal, reason, .. }) = answer
            && matches!(refusal, HelloRefusal::ReusedId | HelloRefusal::Residency)
        {
            return Some(reason);
        }
    }
    None
}

/// Asks what is at a peer URL.
pub async fn ask(url: &str, tls: Option<&SharedTls>) -> PeerAnswer {
    ask_as(NO_CLUSTER, url, tls).await
}

async fn ask_as(own_cluster: u64, url: &str, tls: Option<&SharedTls>) -> PeerAnswer {
    let request = Body::MemberList(peer::MemberListRequest {});
    match call(own_cluster, url, tls, request, REQUEST_TIMEOUT).await {
        Ok((_, Body::MemberListReply(peer::MemberList { empty: Some(empty), .. }))) => {
            PeerAnswer::Empty(empty)
        }
        Ok((hello, answer)) => match parse_member_list(answer) {
            Ok(cluster) => PeerAnswer::Member { id: hello.member_id, cluster },
            Err(reason) => PeerAnswer::WithoutList { cluster_id: hello.cluster_id, reason },
        },
        Err(error @ DialError::Refused { cluster, .. }) => {
            PeerAnswer::WithoutList { cluster_id: cluster, reason: error.to_string() }
        }
        Err(error) => PeerAnswer::Silent(error),
    }
}

/// Asks all peer URLs at once. Returns each with its answer.
pub async fn ask_all(urls: &[String], tls: Option<&SharedTls>) -> Vec<(String, PeerAnswer)> {
    let answers = join_all(urls.iter().map(|url| ask(url, tls))).await;
    urls.iter().cloned().zip(answers).collect()
}

/// Asks the leader at a peer URL to admit an empty member. It may be repeated: the leader then answers with the same id.
pub async fn request_admission(
    url: &str,
    tls: Option<&SharedTls>,
    request: &peer::JoinRequest,
) -> Result<peer::JoinReply, AdmissionError> {
    let request = Body::Ask(peer::Ask {
        method: ASK_ADMISSION.into(),
        body: request.encode_to_vec().into(),
        timeout_ms: ADMISSION_TIMEOUT.as_millis() as u64,
        leader_only: true,
    });
    let (_, answer) =
        call(NO_CLUSTER, url, tls, request, ADMISSION_TIMEOUT + REQUEST_TIMEOUT).await?;
    match answer {
        Body::AskReply(reply) => peer::JoinReply::decode(reply.body)
            .map_err(|error| AdmissionError::Undecided(error.to_string())),
        Body::Refusal(refusal) if refusal.code() == RefusalCode::UnknownQuestion => {
            Err(AdmissionError::NotSupported)
        }
        Body::Refusal(refusal) => Err(AdmissionError::Undecided(refusal.reason)),
        _ => Err(AdmissionError::Undecided("an unexpected response".into())),
    }
}

/// Sends one request on a connection of its own, and waits up to `time` for the response.
async fn call(
    own_cluster: u64,
    url: &str,
    tls: Option<&SharedTls>,
    request: Body,
    time: Duration,
) -> Result<(peer::HelloReply, Body), DialError> {
    let identity = Identity { cluster_id: own_cluster, member_id: 0, instance: 0 };
    let hello = dial::hello(&identity, 0, Lane::Join, 0);
    let Dialled { mut frames, mut writer, reply, .. } =
        dial::dial(url, tls, &hello, Instant::now() + REQUEST_TIMEOUT).await?;
    let exchange = async {
        writer.write_all(&frame::encode(&peer::Envelope { id: 1, body: Some(request) })?).await?;
        writer.flush().await?;
        let bytes = frames.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
        let envelope = peer::Envelope::decode(bytes).map_err(io::Error::other)?;
        envelope.body.ok_or_else(|| frame::invalid_data("an unknown response"))
    };
    match timeout(time, exchange).await {
        Ok(Ok(answer)) => Ok((reply, answer)),
        Ok(Err(source)) => Err(DialError::Io { operation: "asking", address: url.into(), source }),
        Err(_) => Err(DialError::TimedOut(url.into())),
    }
}

/// Decodes the response to a request for the member list.
pub(crate) fn parse_member_list(answer: Body) -> Result<ExistingCluster, String> {
    let Body::MemberListReply(list) = answer else {
        return Err("an unexpected response".into());
    };
    let membership = list.membership.unwrap_or_default();
    let (_, membership) = encoding::parse_membership(&membership).map_err(|e| e.to_string())?;
    let members: Vec<MemberAddress> = membership
        .nodes()
        .map(|(id, address)| MemberAddress {
            id: *id,
            name: address.names().0.to_owned(),
            peer_urls: address.peer_urls.clone(),
        })
        .collect();
    if members.is_empty() {
        return Err("it has no member list yet".into());
    }
    Ok(ExistingCluster {
        cluster_id: list.cluster_id,
        members,
        locations: membership
            .nodes()
            .map(|(id, address)| (*id, address.location.clone()))
            .collect(),
        voters: membership.voter_ids().collect(),
        leader: Some(list.leader_id).filter(|id| *id != 0),
    })
}
