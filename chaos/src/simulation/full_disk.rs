//! Fills the disk of the leader. Another member must lead, and writes must succeed while the disk is full.

use std::time::Duration;

use bytes::Bytes;
use meridian_domain::intent::Intent;
use meridian_simulated::world;
use tokio::time::Instant;

use super::client::put;
use super::convergence::converge;
use super::member::ServingMember;
use super::nemesis::Nemesis;
use super::record::{Record, TENANTS};
use super::requests::{self, key};
use crate::invariant::tenants;

/// The interval for checking whether another member leads.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Returns an error if the cluster does not accept writes within `timeout`. Does nothing if the other voters are no majority.
pub async fn fill_leader(
    nemesis: &mut Nemesis,
    record: &Record,
    timeout: Duration,
) -> Result<(), String> {
    let serving = record.serving_members();
    let leader = serving.iter().find(|member| member.replica.status().is_leader);
    let Some(number) = leader.filter(|leader| is_dispensable(leader, &serving)).map(|it| it.number)
    else {
        return Ok(());
    };
    drop(serving);
    nemesis.trace(|| format!("the disk of the leader m{number} is full"));
    nemesis.cluster.add_disk_fault(number);
    nemesis.cluster.persistently_faulty_disks.insert(number);
    let written = write_elsewhere(nemesis, record, number, timeout).await;
    if let Some(member) = nemesis.cluster.members.get(number) {
        member.disk.inner.set_capacity(None);
    }
    written?;
    record.count("leaders with a full disk replaced");
    converge(nemesis, record, timeout).await
}

/// Whether the other voters that serve are a majority. A member that lost its disk can still be a voter, because its removal failed.
pub(super) fn is_dispensable(leader: &ServingMember, serving: &[ServingMember]) -> bool {
    let status = leader.replica.status();
    let voters: Vec<u64> = status.members.iter().filter(|it| it.voter).map(|it| it.id).collect();
    let others = serving.iter().map(|member| member.replica.status());
    let others =
        others.filter(|it| it.id != status.id && !it.recovering && voters.contains(&it.id));
    others.count() > voters.len() / 2
}

/// Waits until another member leads, and writes through it.
async fn write_elsewhere(
    nemesis: &mut Nemesis,
    record: &Record,
    full: usize,
    timeout: Duration,
) -> Result<(), String> {
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        // Each time, because a member that deletes old files has space again, and rightly stays the leader.
        if let Some(member) = nemesis.cluster.members.get(full) {
            member.disk.inner.fill_up_to(0);
        }
        nemesis.wait(CHECK_INTERVAL).await;
        let serving = record.serving_members();
        let leader = serving.iter().find(|member| member.replica.status().is_leader);
        let Some(leader) = leader.filter(|leader| leader.number != full).cloned() else {
            continue;
        };
        drop(serving);
        let [tenant, ..] = TENANTS;
        let value = format!("{}{}", tenants::value_prefix(0), world::current().now());
        let put = put(&key("fence/full"), &Bytes::from(value));
        let write = requests::write(leader.clone(), tenant, Intent::Put(put), None);
        if let Ok(Ok(_)) = leader.host.spawn(write).await {
            return Ok(());
        }
    }
    Err(format!("the disk of m{full}, which led, is full, and no other member accepts writes"))
}
