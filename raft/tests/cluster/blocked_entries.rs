//! The heartbeats of a leader arrive, but it cannot connect for entries.

use std::net::SocketAddr;
use std::time::Duration;

use meridian_record::peer::{Hello, Lane};
use prost::Message as _;
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::harness::{Cluster, eventually, soon};

/// Blocks the entries of one member on their way to some addresses.
#[derive(Default)]
struct Rule {
    from: u64,
    to: Vec<SocketAddr>,
    /// Otherwise connections are closed.
    is_silent: bool,
    /// The address to which the other lanes are blocked, too.
    cut_off: Option<SocketAddr>,
}

async fn pass(
    mut near: TcpStream,
    to: SocketAddr,
    mut rules: watch::Receiver<Rule>,
) -> io::Result<()> {
    let length = near.read_u32().await?;
    let mut frame = vec![0; length as usize];
    near.read_exact(&mut frame).await?;
    let hello = Hello::decode(&frame[4..]).unwrap();
    let blocks = |rule: &Rule| {
        let is_lane = hello.lane() == Lane::Entries || rule.cut_off == Some(to);
        is_lane && hello.member_id == rule.from && rule.to.contains(&to)
    };

    let mut far = TcpStream::connect(to).await?;
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let copy = async {
        far.write_u32(length).await?;
        far.write_all(&frame).await?;
        io::copy_bidirectional(&mut near, &mut far).await
    };
    tokio::select! {
        biased;
        _ = rules.wait_for(blocks) => {}
        copied = copy => return copied.map(drop),
    }

    let _ = rules.wait_for(|rule| !rule.is_silent).await;
    Ok(())
}

/// Starts three members, and blocks the entries for so many followers. Also returns the leader.
async fn blocked(followers: usize, is_silent: bool) -> (Cluster, watch::Sender<Rule>, usize) {
    let rule = watch::Sender::new(Rule::default());
    let proxy = async |to| {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, rules) = (listener.local_addr().unwrap(), rule.subscribe());
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(pass(near, to, rules.clone()));
            }
        });
        address
    };
    let mut cluster = Cluster::unstarted_behind(3, proxy).await;
    // A busy host must not replace the leader.
    cluster.tune = Box::new(|settings| settings.election_timeout_ms = 1_500);
    cluster.start_all().await;
    let leader = cluster.leader().await;
    cluster.member(leader).put("a", "1").await.unwrap();

    let to = (1..=followers).map(|next| cluster.homes[(leader + next) % 3].addr).collect();
    rule.send_replace(Rule { from: cluster.homes[leader].id, to, is_silent, cut_off: None });
    (cluster, rule, leader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_entries_reach_nobody_is_replaced() {
    let scenario = async |is_silent, reaches_both: bool| {
        let (cluster, rule, old) = blocked(2, is_silent).await;
        if !reaches_both {
            rule.send_modify(|rule| rule.cut_off = Some(rule.to[0]));
        }
        let leads = |at: &usize| *at != old && cluster.replica(*at).status().is_leader;
        let replaced = eventually("another leader", || (0..3).find(leads));
        // The write shows that a connection is silent. It may be lost with its leader.
        let (_, new) = tokio::join!(cluster.member(old).put("b", "1"), replaced);

        cluster.member(new).put("a", "2").await.unwrap();
        cluster.converge().await;
        assert_eq!(cluster.member(old).get("a").as_deref(), Some("2"));
        cluster.stop().await;
    };
    tokio::join!(scenario(false, true), scenario(true, true), scenario(true, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_refuses_leadership_until_its_entries_reach_a_quorum() {
    let scenario = async |is_one_kept: bool| {
        let (cluster, rule, old) = blocked(2, false).await;
        let leads = |at: &usize| *at != old && cluster.replica(*at).status().is_leader;
        let new = eventually("another leader", || (0..3).find(leads)).await;
        cluster.member(new).put("a", "2").await.unwrap();
        cluster.converge().await;

        let (leader, old_id) = (cluster.replica(new), cluster.homes[old].id);
        leader.transfer_leader(old_id, soon()).await.unwrap_err();
        assert!(leader.status().is_leader);

        // The voter that remains blocked would not learn that its transfer has succeeded.
        let kept = cluster.homes[3 - old - new].addr;
        rule.send_modify(|rule| rule.to.retain(|to| is_one_kept && *to == kept));
        let deadline = soon();
        while leader.transfer_leader(old_id, deadline).await.is_err() {
            assert!(Instant::now() < deadline, "leadership does not return");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        cluster.member(old).put("a", "3").await.unwrap();
        cluster.stop().await;
    };
    // It also has a quorum if one voter remains blocked.
    tokio::join!(scenario(false), scenario(true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_follower_without_entries_has_no_leader_until_they_arrive() {
    let (cluster, rule, leader) = blocked(1, false).await;
    let has_leader = || cluster.replica((leader + 1) % 3).status().leader.is_some();
    eventually("a leader", || has_leader().then_some(())).await;
    eventually("the loss of the leader", || (!has_leader()).then_some(())).await;
    cluster.member(leader).put("a", "2").await.unwrap();

    rule.send_replace(Rule::default());
    cluster.converge().await;
    eventually("the return of the leader", || has_leader().then_some(())).await;
    assert_eq!(cluster.leader().await, leader, "without an election");
    cluster.stop().await;
}
