//! Members fetch the parts of audit trails that they lack.

use bytes::Bytes;
use futures::future::try_join_all;
use meridian_audit::record::Origin;
use meridian_core::command::{AdminCommand, Command};
use meridian_core::level;
use meridian_core::name::TenantId;
use meridian_record::proposal;
use meridian_storage::audit::Trail;
use meridian_storage::disk::{Disk, OsDisk};
use meridian_storage::fault::Fault;

use crate::harness::{Cluster, eventually, put, soon, url};

fn trail(cluster: &Cluster, at: usize) -> Trail {
    cluster.member(at).store.tenant(TenantId::DEFAULT).unwrap().audit()
}

fn records(cluster: &Cluster, at: usize) -> Result<Vec<(u64, Bytes)>, Fault> {
    trail(cluster, at).records(0, usize::MAX, usize::MAX)
}

/// Proposes a put, or another command in its place, with the origin that an audited tenant needs.
async fn propose(cluster: &Cluster, command: Option<AdminCommand>, count: usize) {
    let (mut proposal, _) = proposal::decode_shared(&put("k", "v")).unwrap();
    proposal.command = command.map_or(proposal.command, Command::Admin);
    let record = proposal::encode_with_origin(&proposal, &Origin::default());
    let replica = cluster.replica(cluster.leader().await);
    try_join_all((0..count).map(|_| replica.propose(record.clone(), soon()))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_serves_without_parts_and_gets_them_from_members_that_had_not_sealed() {
    let mut cluster = Cluster::unstarted(3).await;
    cluster.tune = Box::new(|settings| settings.entries_kept = 10);
    cluster.start_all().await;
    let raise = AdminCommand::LevelRaise { level: level::AUDIT_PARTS, salt: [7; 32] };
    propose(&cluster, Some(raise), 1).await;
    propose(&cluster, Some(AdminCommand::AuditSwitch { on: true }), 1).await;
    propose(&cluster, None, 600).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let expected = records(&cluster, leader).unwrap();

    // Only the leader seals, and then loses its part.
    let sealed = cluster.replica(leader).snapshot().await.unwrap();
    let is_purged = || cluster.replica(leader).status().purged.index + 10 >= sealed.index;
    eventually("the log to be purged", || is_purged().then_some(())).await;
    let (disk, dir) = (OsDisk::new(), cluster.homes[leader].dir.join("audit-parts"));
    disk.remove(&dir.join(&disk.list(&dir).unwrap()[0])).unwrap();

    let new = cluster.add_home().await;
    let (id, peer_url) = (cluster.homes[new].id, url(cluster.homes[new].addr));
    cluster.replica(leader).add_learner(id, vec![peer_url], soon()).await.unwrap();
    cluster.start_member(new).await;
    cluster.converge().await;
    assert_eq!(cluster.member(new).read("k").await.unwrap().as_deref(), Some("v"));
    assert_eq!(trail(&cluster, new).sealed(), 512);

    for at in [new, leader] {
        let fetched = eventually("the parts", || match records(&cluster, at) {
            Err(Fault::AuditPartMissing { .. }) => None,
            found => Some(found.unwrap()),
        });
        assert_eq!(fetched.await, expected);
    }
    cluster.stop().await;
}
