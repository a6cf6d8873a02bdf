//! Requests as another member sends them, on a real peer connection: what a working leader never sends.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use meridian_raft::network::connection::{Connection, RoundTrip};
use meridian_raft::network::dial::{self, DialError, Dialled};
use meridian_raft::network::frame;
use meridian_raft::{Location, NewMember};
use meridian_record::peer::{self, HelloRefusal, Lane, append_response::Outcome, envelope::Body};
use prost::Message as _;
use tokio::io::AsyncWriteExt as _;

use crate::harness::{Cluster, eventually, put, soon, url};

/// The id of the member that these tests act as.
const STRANGER: u64 = 0xbad;

/// Makes a handshake with a member. A high membership index makes it accept a member that it does not know.
async fn greet(cluster: &Cluster, at: usize, lane: Lane) -> Dialled {
    let hello = peer::Hello {
        cluster_id: cluster.id,
        member_id: STRANGER,
        protocol: dial::PROTOCOL,
        lane: lane.into(),
        membership_index: u64::MAX,
        ..Default::default()
    };
    let url = url(cluster.homes[at].addr);
    dial::dial(&url, None, &hello, soon()).await.unwrap()
}

async fn connect(cluster: &Cluster, at: usize, lane: Lane) -> Arc<Connection> {
    let dialled = greet(cluster, at, lane).await;
    let pushed = Arc::new(|_, _| ());
    Connection::start(STRANGER, RoundTrip::default(), dialled.frames, dialled.writer, pushed)
}

fn leader_of(term: u64) -> Option<peer::Vote> {
    Some(peer::Vote { term, node: Some(STRANGER), committed: true })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_relays_connections_only_to_the_peer_urls_of_others() {
    let cluster = Cluster::start(2).await;
    let ([voter, other], elsewhere) =
        ([0, 1].map(|at| &cluster.homes[at]), Cluster::start(1).await);
    let hello = peer::Hello {
        cluster_id: cluster.id,
        member_id: STRANGER,
        protocol: dial::PROTOCOL,
        lane: Lane::Requests.into(),
        membership_index: u64::MAX,
        ..Default::default()
    };
    let ask = async |relay_to, address, lane: Lane| {
        let request =
            peer::Hello { relay_to, relay_url: url(address), lane: lane.into(), ..hello.clone() };
        dial::dial(&url(voter.addr), None, &request, soon()).await.unwrap()
    };
    for at in 0..2 {
        cluster.member(at).put("a", "1").await.unwrap();
    }

    let mut relayed = ask(other.id, other.addr, Lane::Requests).await;
    assert!(relayed.reply.is_relaying);
    relayed.writer.write_all(&frame::encode(&hello).unwrap()).await.unwrap();
    let reply = peer::HelloReply::decode(relayed.frames.next().await.unwrap().unwrap()).unwrap();
    assert_eq!((reply.ok, reply.member_id), (true, other.id));

    // The join lane is open to processes that are no members.
    for (to, address, lane) in [
        (other.id, elsewhere.homes[0].addr, Lane::Requests),
        (voter.id, voter.addr, Lane::Requests),
        (other.id, other.addr, Lane::Join),
    ] {
        let mut refused = ask(to, address, lane).await;
        assert!(!refused.reply.is_relaying && refused.frames.next().await.is_none());
    }
    elsewhere.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_chunk_that_cannot_be_stored_ends_a_snapshot_with_its_error() {
    let cluster = Cluster::start(1).await;
    let connection = connect(&cluster, 0, Lane::Snapshot).await;
    let (transfer, bytes) = (7, 10);
    let header =
        peer::SnapshotHeader { vote: leader_of(1_000), bytes, transfer, ..Default::default() };
    let reply = connection.call(Body::SnapshotHeader(header), soon()).await;
    let Ok(Body::SnapshotReply(reply)) = reply else { panic!("{reply:?}") };
    assert_eq!((reply.error.as_str(), reply.vote), ("", None));

    let chunk = |offset, data: &'static str, last| {
        Body::SnapshotChunk(peer::SnapshotChunk {
            transfer,
            offset,
            data: Bytes::from_static(data.as_bytes()),
            last,
        })
    };
    let mut request = connection.open_request().unwrap();
    request.send(chunk(0, "12345", false), soon()).await.unwrap();
    assert!(request.early_response().unwrap().is_none());
    let too_long = chunk(5, "678901", false);
    request.send(too_long, soon()).await.unwrap();
    let reply = request.response(soon()).await;
    // An older leader sends the rest nevertheless, and only the last chunk is a request.
    let next = chunk(11, "2", false);
    connection.send(next, soon()).await.unwrap();
    let last = connection.call(chunk(12, "3", true), soon()).await;
    for reply in [reply, last] {
        let Ok(Body::SnapshotReply(reply)) = reply else { panic!("{reply:?}") };
        assert!(reply.error.contains("larger than announced"), "{reply:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_full_disk_still_informs_a_former_leader_of_the_new_term() {
    let cluster = Cluster::start(3).await;
    let full = cluster.follower().await;
    cluster.member(full).put("a", "1").await.unwrap();
    cluster.homes[full].disk.fill(true);
    let is_noticed = || cluster.replica(full).status().full_disks.contains(&cluster.homes[full].id);
    eventually("the full disk to be noticed", || is_noticed().then_some(())).await;
    let term = cluster.replica(full).status().term;
    let connection = connect(&cluster, full, Lane::Entries).await;
    let entries_of = |term| {
        let entry = peer::LogEntry {
            log_id: Some(peer::LogId { term, index: 1 }),
            kind: 1,
            payload: put("b", "1"),
        };
        Body::Append(peer::AppendEntries {
            vote: leader_of(term),
            entries: vec![entry],
            ..Default::default()
        })
    };
    let reply = connection.call(entries_of(term - 1), soon()).await;
    let Ok(Body::AppendResponse(reply)) = reply else { panic!("{reply:?}") };
    assert!(reply.full);
    let Some(Outcome::HigherVote(vote)) = reply.outcome else { panic!("{reply:?}") };
    assert_eq!(vote.term, term);
    cluster.homes[full].disk.fill(false);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_runs_in_another_region_is_rejected() {
    let cluster = Cluster::start(1).await;
    let location = Location { region: "eu".into(), zone: String::new() };
    let urls = vec!["http://127.0.0.1:1".to_owned()];
    let new = NewMember {
        id: STRANGER,
        peer_urls: urls,
        learner: true,
        location,
        ..NewMember::default()
    };
    let added = cluster.replica(0).add(new, soon());
    added.await.unwrap();
    let url = url(cluster.homes[0].addr);
    let connect = async |region: &str| {
        let hello = peer::Hello {
            cluster_id: cluster.id,
            member_id: STRANGER,
            protocol: dial::PROTOCOL,
            lane: Lane::Heartbeat.into(),
            region: region.into(),
            ..Default::default()
        };
        dial::dial(&url, None, &hello, soon()).await.map(drop)
    };
    assert!(connect("eu").await.is_ok());
    for region in ["us", ""] {
        let rejected = connect(region).await;
        assert!(
            matches!(
                rejected,
                Err(DialError::Refused { refusal: HelloRefusal::WrongLocation, .. })
            ),
            "{region:?}: {rejected:?}"
        );
    }
}

/// With TLS, every connection that only checks its admission ends with an error.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_that_fails_before_its_first_message_replaces_no_other() {
    let cluster = Cluster::start(1).await;
    let working = connect(&cluster, 0, Lane::Entries).await;
    let question = || Body::Digest(peer::Digest { from_index: u64::MAX });
    working.call(question(), soon()).await.unwrap();

    let mut failing = greet(&cluster, 0, Lane::Entries).await;
    failing.writer.write_all(&[0xff; 16]).await.unwrap();
    assert!(!matches!(failing.frames.next().await, Some(Ok(_))));

    for _ in 0..10 {
        working.call(question(), soon()).await.unwrap();
    }
    cluster.stop().await;
}
