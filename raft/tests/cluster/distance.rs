//! Distant members: all data between them is delayed.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::harness::{Cluster, eventually, soon, url};

/// Starts a proxy to an address that delays each direction. Returns the address of the proxy.
pub async fn delayed(to: SocketAddr, delay: Duration) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(async move {
                let Ok(far) = TcpStream::connect(to).await else {
                    return;
                };
                let _ = (near.set_nodelay(true), far.set_nodelay(true));
                let (near_reads, near_writes) = near.into_split();
                let (far_reads, far_writes) = far.into_split();
                tokio::select! {
                    () = forward(near_reads, far_writes, delay) => {}
                    () = forward(far_reads, near_writes, delay) => {}
                }
            });
        }
    });
    address
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    delay: Duration,
) {
    let (sent, mut under_way) = mpsc::channel(1024);
    let reading = async move {
        loop {
            let mut bytes = vec![0; 64 * 1024];
            match from.read(&mut bytes).await {
                Ok(read) if read > 0 => bytes.truncate(read),
                _ => return,
            }
            if sent.send((Instant::now() + delay, bytes)).await.is_err() {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((at, bytes)) = under_way.recv().await {
            tokio::time::sleep_until(at).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}

/// Writes until a number of consecutive writes have succeeded in one term. If the leader is replaced every few seconds,
/// this never happens; on a busy machine it may take a second attempt.
async fn writes_without_an_election(cluster: &Cluster, writes: usize) {
    let deadline = Instant::now() + Duration::from_secs(60);
    let (mut term, mut in_a_row) = (0, 0);
    while in_a_row < writes {
        assert!(Instant::now() < deadline, "the leader changes again and again");
        let leader = cluster.leader().await;
        let written = cluster.member(leader).put("k", "v").await.is_ok();
        let now = cluster.replica(leader).status().term;
        in_a_row = if written && now == term { in_a_row + 1 } else { 0 };
        term = now;
    }
}

/// A leader that loses its quorum stops accepting writes after one election timeout. So the consecutive writes must
/// take longer than that: their number is the number of round trips in two election timeouts.
async fn keeps_its_leader(round_trip_ms: u64, heartbeat_ms: u64, election_ms: u64) {
    let delay = Duration::from_millis(round_trip_ms) / 2;
    let mut cluster = Cluster::unstarted_distant(3, delay).await;
    cluster.tune = Box::new(move |settings| {
        settings.heartbeat_interval_ms = heartbeat_ms;
        settings.election_timeout_ms = election_ms;
    });
    cluster.start_all().await;
    let writes = (2 * election_ms).div_ceil(round_trip_ms) as usize;
    writes_without_an_election(&cluster, writes).await;
    // Reads on a follower take two round trips, one to the leader and one for its quorum.
    let follower = cluster.follower().await;
    let read = cluster.member(follower).read("k").await;
    assert_eq!(read.unwrap().as_deref(), Some("v"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_up_to_100_ms_apart_keep_their_leader_with_default_settings() {
    tokio::join!(
        keeps_its_leader(5, 50, 500),
        keeps_its_leader(60, 50, 500),
        keeps_its_leader(100, 50, 500),
    );
}

/// etcd's advice: the round trip as heartbeat interval, and ten times that as election timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_heartbeat_interval_of_one_round_trip_keeps_the_leader() {
    tokio::join!(keeps_its_leader(100, 100, 1_000), keeps_its_leader(200, 200, 2_000),);
}

/// A placement policy moves no vote while members seem to fail and return.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_answers_steadily_although_a_round_trip_exceeds_the_election_timeout() {
    let mut cluster = Cluster::start(1).await;
    let at = cluster.add_home().await;
    let id = cluster.homes[at].id;
    let address = delayed(cluster.homes[at].addr, Duration::from_millis(300)).await;
    cluster.replica(0).add_learner(id, vec![url(address)], soon()).await.unwrap();
    cluster.start_member(at).await;

    let mut since = Instant::now();
    eventually("the learner to answer for three round trips", || {
        let progress = cluster.replica(0).member_progress();
        if !progress.iter().any(|member| member.id == id && member.answers) {
            since = Instant::now();
        }
        (since.elapsed() > Duration::from_millis(1_800)).then_some(())
    })
    .await;
    cluster.stop().await;
}
