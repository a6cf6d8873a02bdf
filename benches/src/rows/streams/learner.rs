//! Learners that serve the streams, beside the three voters of the cluster.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use test_support::launcher::{Member, initial_cluster};

use crate::Arguments;
use crate::cluster::Cluster;
use crate::error::BenchError;
use crate::process;

/// How long a learner may need to get the data of the cluster.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running learner. It is killed on drop.
pub struct Learner {
    member: Member,
}

impl Learner {
    /// Adds learners to a cluster, one after the other, and waits until they answer.
    pub async fn start_all(
        cluster: &Cluster,
        count: usize,
        arguments: &Arguments,
    ) -> Result<Vec<Self>, BenchError> {
        let mut members = cluster.flag(0, "--initial-cluster")?;
        let mut learners = vec![];
        for n in 0..count {
            let program = arguments.meridian.to_string_lossy();
            let program = [&*program, "server", "--log-level", "warn"];
            let mut member = Member::of(&program, cluster.dir(), &format!("l{n}"));
            let add = ["member", "add", &member.name, "--learner", "--peer-urls", &member.peer_url];
            cluster.command(0, &add).await?;

            members = format!("{members},{}", initial_cluster([&member]));
            member.set_flags(&["--initial-cluster", &members, "--initial-cluster-state=existing"]);
            member.launch(|command| command.args(["--initial-cluster-token", "compare"]));
            let learner = Self { member };
            learner.wait_ready().await?;
            learners.push(learner);
        }
        Ok(learners)
    }

    async fn wait_ready(&self) -> Result<(), BenchError> {
        let deadline = Instant::now() + START_TIMEOUT;
        while !self.answers().await {
            if Instant::now() > deadline {
                return Err(BenchError::new("a learner does not answer within a minute"));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    async fn answers(&self) -> bool {
        let Ok(mut kv) = KvClient::connect(self.member.client.clone()).await else {
            return false;
        };
        let read = pb::RangeRequest { key: "x".into(), serializable: true, ..Default::default() };
        kv.range(read).await.is_ok()
    }

    /// The address for clients.
    pub fn address(&self) -> String {
        self.member.endpoint.clone()
    }

    fn id(&self) -> Result<u32, BenchError> {
        self.member.process.id().ok_or_else(|| BenchError::new("a learner does not run"))
    }

    /// Resident memory, in bytes.
    pub fn rss_bytes(&self) -> Result<u64, BenchError> {
        process::rss_bytes(self.id()?)
    }

    /// The processor time used so far, in microseconds.
    pub fn cpu_us(&self) -> Result<u64, BenchError> {
        process::cpu_us(self.id()?)
    }
}
