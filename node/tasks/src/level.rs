//! Raises the level of the record formats.
//!
//! A new cluster has the first level, and gets the highest one that all its members support as soon as they have started. Every later
//! rise ends an upgrade: see `node/server/src/background/upgrade.rs`.

use std::sync::Arc;
use std::time::Duration;

use meridian_raft::status::Peer;
use meridian_storage::random;
use meridian_storage::store::new_secret;
use meridian_store::command::{AdminCommand, MemberRecord};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::view::ClusterView;

use crate::jobs::Job;
use crate::member::{Context, LocalMember};

const JOB: Job = Job::new(
    "first-level",
    "the new cluster cannot enable its features",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.forgotten_after(Duration::from_mins(1));

/// Interval of the checks whether the level can be raised.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Runs until a new cluster has its level.
pub async fn raise<M: LocalMember>(member: Arc<M>) {
    while member.store().cluster().level() == level::FIRST {
        tokio::time::sleep(CHECK_INTERVAL).await;
        raise_once(&*member).await;
    }
}

/// Raises the level of a new cluster if this member is the leader and every member has started.
pub async fn raise_once(member: &impl LocalMember) {
    let (is_leader, _) = member.leadership();
    if !is_leader || member.store().cluster().level() != level::FIRST {
        return;
    }
    let reached = supported(member);
    if reached > level::FIRST {
        member.record_request(&JOB, &raise_to(member, reached).await);
    }
}

/// The highest level that all members support.
pub fn supported(member: &impl LocalMember) -> u32 {
    let members = member.replica().status().members;
    common_level(&members, &member.store().cluster().members()).min(level::NEWEST)
}

/// Raises the level. It never decreases.
pub async fn raise_to<M: LocalMember>(member: &M, level: u32) -> Result<(), M::Error> {
    let ctx = Context::of_cluster(member)?;
    let salt = new_secret(random_bytes(), member.store().cluster().epoch().number);
    member.write(&ctx, Intent::Admin(AdminCommand::LevelRaise { level, salt })).await?;
    tracing::info!(level, "raised the level of the record formats");
    Ok(())
}

/// Random bytes. In the simulator they come from the seed, so that a run can be repeated.
fn random_bytes() -> [u8; 32] {
    let mut bytes = [0; 32];
    for part in bytes.as_chunks_mut::<8>().0 {
        part.copy_from_slice(&random::number().to_be_bytes());
    }
    bytes
}

/// The highest level that every voter and learner supports; the first level while a member has not published its
/// version.
fn common_level(members: &[Peer], published: &[MemberRecord]) -> u32 {
    let levels = members.iter().map(|peer| {
        let record = published.iter().find(|record| record.id == peer.id);
        record.map_or(level::FIRST, |record| level::of(&record.version))
    });
    levels.min().unwrap_or(level::FIRST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_level_is_that_of_the_oldest_member() {
        let peer = |id| Peer { id, ..Peer::default() };
        let record = |id, version: &str| MemberRecord {
            id,
            version: version.into(),
            ..MemberRecord::default()
        };
        let new = level::with_level("0.2.0");
        let members = [peer(1), peer(2)];
        let all = |records: &[MemberRecord]| common_level(&members, records);
        assert_eq!(all(&[record(1, &new), record(2, &new)]), level::NEWEST);
        assert_eq!(all(&[record(1, &new), record(2, "0.1.0")]), level::FIRST);
        assert_eq!(all(&[record(1, &new)]), level::FIRST, "it may be an old one");
        assert_eq!(
            all(&[record(1, &new), record(2, &new), record(3, "0.1.0")]),
            level::NEWEST,
            "one that left does not count"
        );
        assert_eq!(common_level(&[], &[]), level::FIRST);
    }
}
