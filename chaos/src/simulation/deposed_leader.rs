//! Lets a leader that has missed its replacement ask the other members to confirm a read.
//!
//! After a random fault, the new leader almost always reaches the old one first. Here the link
//! between the two stays cut, so only the followers can tell the old leader about its successor.

use std::time::Duration;

use bytes::Bytes;
use meridian_domain::intent::Intent;
use meridian_domain::revision::LogId;
use meridian_simulated::world;
use tokio::time::Instant;

use super::client::put;
use super::convergence::converge;
use super::full_disk::is_dispensable;
use super::nemesis::Nemesis;
use super::record::{Record, TENANTS};
use super::requests::{self, key};
use crate::invariant::tenants;

/// The interval for checking whether another member leads, or the read has ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Returns an error if the read lacks a write of the successor, or the cluster does not recover
/// within `timeout`. Does nothing if the other voters are no majority.
pub async fn read_after_replacement(
    nemesis: &mut Nemesis,
    record: &Record,
    timeout: Duration,
) -> Result<(), String> {
    let serving = record.serving_members();
    let leader = serving.iter().find(|member| member.replica.status().is_leader);
    let Some(old) = leader.filter(|leader| is_dispensable(leader, &serving)).cloned() else {
        return Ok(());
    };
    drop(serving);

    // Its clock stops too, so it does not notice that it has had no quorum.
    let (number, host) = (old.number, old.host.clone());
    nemesis.trace(|| format!("the leader m{number} is suspended and isolated"));
    host.suspend();
    nemesis.cut_links(number, |_| true);
    let (successor, written) = write_through_successor(nemesis, record, number, timeout).await?;

    nemesis.trace(|| format!("m{number} resumes, and reaches all members except m{successor}"));
    nemesis.cut_links(number, |other| other == successor);
    let patience = Duration::from_millis(nemesis.plan.election_ms);
    let read = host.spawn(async move { old.replica.read_barrier(Instant::now() + patience).await });
    host.resume();
    while !read.is_finished() {
        nemesis.wait(CHECK_INTERVAL).await;
    }

    nemesis.heal();
    record.count("reads on a deposed leader");
    match read.await {
        Ok(Ok(applied)) if applied.index < written.index => Err(format!(
            "the deposed leader m{number} confirms a read at entry {}, but m{successor} has acknowledged entry {}",
            applied.index, written.index
        )),
        _ => converge(nemesis, record, timeout).await,
    }
}

impl Nemesis {
    /// Cuts the links between a member and the selected ones, and restores its other links.
    fn cut_links(&self, number: usize, is_selected: impl Fn(usize) -> bool) {
        let network = &world::current().network;
        for other in self.cluster.current_members().into_iter().filter(|it| *it != number) {
            let (is_cut, one, other) = (is_selected(other), number as u64 + 1, other as u64 + 1);
            network.set_link(one, other, |quality| quality.cut = is_cut);
            network.set_link(other, one, |quality| quality.cut = is_cut);
        }
    }
}

/// Returns the number of the new leader, and the position of a write that it has acknowledged.
async fn write_through_successor(
    nemesis: &mut Nemesis,
    record: &Record,
    deposed: usize,
    timeout: Duration,
) -> Result<(usize, LogId), String> {
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        nemesis.wait(CHECK_INTERVAL).await;
        let mut others = record.serving_members().into_iter().filter(|it| it.number != deposed);
        let Some(leader) = others.find(|it| it.replica.status().is_leader) else { continue };
        drop(others);

        let [tenant, ..] = TENANTS;
        let value = format!("{}{}", tenants::value_prefix(0), world::current().now());
        let intent = Intent::Put(put(&key("fence/deposed"), &Bytes::from(value)));
        let write = requests::write(leader.clone(), tenant, intent, None);
        if let Ok(Ok(applied)) = leader.host.spawn(write).await {
            return Ok((leader.number, applied.log_id));
        }
    }
    Err(format!("the leader m{deposed} is isolated, and no other member accepts writes"))
}
