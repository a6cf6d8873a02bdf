//! The heartbeats of a leader arrive, but its entries do not.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_raft::{Cause, Stall};
use meridian_record::peer::{Hello, Lane};
use prost::Message as _;
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::harness::{Cluster, eventually, soon};

/// Blocks the entries of one member on their way to some addresses.
#[derive(Default)]
struct Rule {
    /// Zero means all members.
    from: u64,
    to: Vec<SocketAddr>,
    /// Otherwise connections are closed.
    is_silent: bool,
    /// The addresses to which the other lanes are blocked, too.
    cut_off: Vec<SocketAddr>,
    /// The members whose large frames are lost, on all lanes.
    small_only: Vec<u64>,
    /// The member to which another one has last asked for a detour.
    detour_to: AtomicU64,
}

/// Copies frames until one is lost. As in TCP, nothing follows that one.
async fn copy_frames(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    loses_large: impl Fn() -> bool,
) -> io::Result<()> {
    loop {
        let length = from.read_u32().await?;
        if length > 1_400 && loses_large() {
            return io::copy(&mut from, &mut io::sink()).await.map(drop);
        }
        let mut frame = length.to_be_bytes().to_vec();
        (&mut from).take(length.into()).read_to_end(&mut frame).await?;
        to.write_all(&frame).await?;
    }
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
    if hello.relay_to != 0 {
        rules.borrow().detour_to.store(hello.relay_to, Ordering::Relaxed);
    }
    let blocks = |rule: &Rule| {
        let is_lane = hello.lane() == Lane::Entries || rule.cut_off.contains(&to);
        is_lane && [0, hello.member_id].contains(&rule.from) && rule.to.contains(&to)
    };

    let mut far = TcpStream::connect(to).await?;
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let current = rules.clone();
    let loses_large = || current.borrow().small_only.contains(&hello.member_id);
    let copy = async {
        far.write_u32(length).await?;
        far.write_all(&frame).await?;
        let ((near_in, mut near_out), (mut far_in, far_out)) = (near.split(), far.split());
        tokio::select! {
            copied = copy_frames(near_in, far_out, loses_large) => copied,
            copied = io::copy(&mut far_in, &mut near_out) => copied.map(drop),
        }
    };
    tokio::select! {
        biased;
        _ = rules.wait_for(blocks) => {}
        copied = copy => return copied,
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
    rule.send_replace(Rule { from: cluster.homes[leader].id, to, is_silent, ..Rule::default() });
    (cluster, rule, leader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_entries_reach_nobody_is_replaced() {
    let scenario = async |is_silent, reaches_both: bool| {
        let (cluster, rule, old) = blocked(2, is_silent).await;
        if !reaches_both {
            rule.send_modify(|rule| rule.cut_off = vec![rule.to[0]]);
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
async fn a_leader_that_loses_large_messages_gives_way_only_if_others_do_better() {
    let (cluster, rule, old) = blocked(0, false).await;
    let ids: Vec<u64> = cluster.homes.iter().map(|home| home.id).collect();
    let (leader, follower) = (cluster.replica(old), cluster.replica((old + 1) % 3));
    let term = leader.status().term;
    rule.send_modify(|rule| rule.small_only.clone_from(&ids));

    let observe = async {
        // By then, the leader has tested itself and the others.
        let is_long = |time: Duration| time > Duration::from_secs(7);
        let stalled = || match leader.write_progress().stall {
            Some(Stall::Uncommitted { time, .. }) => is_long(time).then_some(()),
            _ => None,
        };
        eventually("a stall", stalled).await;
        let causes: Vec<_> = leader.write_progress().obstacles.iter().map(|it| it.cause).collect();
        assert_eq!(causes, [Cause::NoEntries; 2]);
        assert!(matches!(follower.write_progress().stall, Some(Stall::NoEntries { .. })));
        assert_eq!(follower.status().term, term, "there was an election");

        rule.send_modify(|rule| rule.small_only = vec![ids[old]]);
        let leads = |at: &usize| *at != old && cluster.replica(*at).status().is_leader;
        let new = eventually("another leader", || (0..3).find(leads)).await;
        cluster.member(new).put("b", &"2".repeat(4_000)).await.unwrap();

        // The placement policy takes this from the leader.
        let is_avoided = || {
            let members = cluster.replica(new).member_progress();
            members.iter().any(|it| it.id == ids[old] && !it.is_suitable).then_some(())
        };
        eventually("the probation of the former leader", is_avoided).await;
        assert_eq!(cluster.replica(new).write_progress().on_probation, [ids[old]]);
        rule.send_replace(Rule::default());
    };
    let large = "1".repeat(4_000);
    tokio::select! {
        () = observe => {}
        () = async {
            // It may be lost with its connection to the next leader.
            let _ = cluster.member(old).put("a", &large).await;
            std::future::pending::<()>().await;
        } => {}
    }

    cluster.converge().await;
    let is_clear = |at| cluster.replica(at).write_progress().stall.is_none();
    eventually("the end of all stalls", || (0..3).all(is_clear).then_some(())).await;
    cluster.stop().await;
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_cannot_dial_a_follower_asks_the_other_one_for_a_detour() {
    let (cluster, rule, leader) = blocked(1, false).await;
    rule.send_modify(|rule| rule.cut_off = rule.to.clone());
    let follower = cluster.homes[(leader + 1) % 3].id;
    let has_asked = || rule.borrow().detour_to.load(Ordering::Relaxed) == follower;
    eventually("a request for a detour", || has_asked().then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_an_older_disk_abstains_until_its_entries_arrive() {
    let (mut cluster, rule, leader) = blocked(0, false).await;
    let at = (leader + 1) % 3;
    let (dir, older) =
        (cluster.homes[at].dir.clone(), cluster.homes[at].dir.with_extension("older"));
    cluster.kill(at).await;
    assert!(Command::new("cp").arg("-R").args([&dir, &older]).status().unwrap().success());

    // The answers to the next heartbeats report the entries that the copy lacks.
    cluster.start_member(at).await;
    cluster.member(at).put("a", "2").await.unwrap();
    cluster.member(at).put("a", "3").await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.kill(at).await;
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&older, &dir).unwrap();

    rule.send_replace(Rule { to: vec![cluster.homes[at].addr], ..Rule::default() });
    cluster.start_member(at).await;
    let is_recovering = || cluster.replica(at).status().recovering;
    eventually("it notices the loss", || is_recovering().then_some(())).await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(is_recovering(), "a leader alone has ended its abstention");

    rule.send_replace(Rule::default());
    eventually("it votes again", || (!is_recovering()).then_some(())).await;
    assert_eq!(cluster.member(at).get("a").as_deref(), Some("3"));
    cluster.stop().await;
}

/// With one worker, a task that blocks it makes all members overloaded.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn overloaded_followers_wait_longer_for_a_silent_leader() {
    let (cluster, rule, old) = blocked(0, true).await;
    let overload = tokio::spawn(async {
        loop {
            std::thread::sleep(Duration::from_millis(400));
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    });
    tokio::time::sleep(Duration::from_millis(1_500)).await;

    let began = Instant::now();
    let followers = Vec::from_iter([1, 2].map(|next| cluster.homes[(old + next) % 3].addr));
    rule.send_modify(|rule| (rule.to, rule.cut_off) = (followers.clone(), followers));
    let leads = |at: &usize| *at != old && cluster.replica(*at).status().is_leader;
    eventually("another leader", || (0..3).find(leads)).await;
    assert!(began.elapsed() > Duration::from_millis(4 * 1_500), "{:?}", began.elapsed());

    overload.abort();
    rule.send_replace(Rule::default());
    cluster.stop().await;
}
