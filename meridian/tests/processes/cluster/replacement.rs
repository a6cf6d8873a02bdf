//! The probe for tools that replace one host after the other.

use futures::StreamExt as _;

use crate::cluster::joining::{join, meridian};
use crate::cluster::members::{Cluster, put, until};

const COMPLETE: &str = "/readyz?include=audit_trail";

async fn wait_for_answer(cluster: &Cluster, path: &str, text: &str) {
    until(text, || async { cluster.http(1, path).await.contains(text).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_part_of_the_audit_trail_is_ready_but_not_complete() {
    let mut cluster = Cluster::start_with(3, |cluster, i| join(cluster, i, &[0], &[])).await;
    meridian(&cluster, 0, "access role put any").await.ok();
    let kv = cluster.kv(0).await;
    let puts = futures::stream::iter(0..300).map(|_| {
        let mut kv = kv.clone();
        async move { kv.put(put("k", "v")).await.unwrap() }
    });
    puts.buffer_unordered(32).count().await;
    for i in 0..3 {
        let save = format!("snapshot save {}", cluster.path("saved"));
        meridian(&cluster, i, &save).await.ok();
    }

    // Only a member that is down has the part now. A killed one could still have the records in its
    // last flushed state, and would seal them again.
    for i in 0..3 {
        cluster.signal(i, rustix::process::Signal::TERM);
        cluster.end(i).await;
    }
    for i in [0, 1] {
        for part in std::fs::read_dir(cluster.members[i].data.join("audit-parts")).unwrap() {
            std::fs::remove_file(part.unwrap().path()).unwrap();
        }
        join(&mut cluster, i, &[0], &[]);
    }
    assert!(cluster.ready(1).await);
    wait_for_answer(&cluster, "/readyz?verbose", "non_learner ok\nok\n").await;
    for path in [COMPLETE, "/readyz/audit_trail", "/readyz/serializable_read?include=audit_trail"] {
        wait_for_answer(&cluster, path, "[-]audit_trail failed: 256 audit records").await;
    }
    assert!(cluster.http(1, "/readyz?include=audit").await.contains("unknown check"));

    join(&mut cluster, 2, &[0], &[]);
    wait_for_answer(&cluster, &format!("{COMPLETE}&verbose"), "[+]audit_trail ok\nok\n").await;
    assert_eq!(std::fs::read_dir(cluster.members[1].data.join("audit-parts")).unwrap().count(), 1);
}
