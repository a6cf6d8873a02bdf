//! Requests to the other members during recovery: whether they are available, damaged entries, and their terms.

use std::collections::BTreeSet;
use std::time::Duration;

use meridian_member::directory::{Directory, Ids};
use meridian_raft::network::tls::SharedTls;
use meridian_raft::roster::Identity;
use meridian_raft::{Location, join, recovery};
use meridian_storage::fault::Fault;
use meridian_storage::wal::repair;
use meridian_store::revision::LogId;
use tokio::time::Instant;

use super::blocking;
use crate::run::{Failure, boot};

/// How long this member tries to reach the others before its start fails. The service manager then restarts it.
const TIMEOUT: Duration = Duration::from_mins(1);
/// Pause between attempts.
const PAUSE: Duration = Duration::from_millis(500);
/// Maximum number of damaged entries that are repaired individually.
const REPAIRS_MAX: usize = 256;

/// The identity of this member and how it reaches the others.
pub struct RecoveryPeers<'a> {
    pub ids: Ids,
    pub location: Location,
    /// The last known peer URLs of the members.
    pub peer_urls: BTreeSet<String>,
    /// The peer URLs of this member.
    pub own_urls: &'a [String],
    /// Certificates, if the members use TLS.
    pub tls: Option<&'a SharedTls>,
}

/// The condition that [`RecoveryPeers::wait_for`] waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// Another voter answers.
    OtherVoter,
    /// One of the other voters is the leader.
    OtherLeader,
}

impl RecoveryPeers<'_> {
    fn urls(&self) -> Vec<String> {
        self.peer_urls.iter().cloned().collect()
    }

    /// Waits until the condition holds. The log is not changed before: if the other members are damaged, too, they may
    /// need entries of it.
    pub async fn wait_for(
        &self,
        directory: &Directory,
        damage: &Fault,
        wanted: Condition,
    ) -> Result<(), Failure> {
        let (deadline, mut logged) = (Instant::now() + TIMEOUT, None);
        loop {
            let why = match self.count_other_voters().await {
                Ok((0, _)) => return Err(no_other_voter(directory, damage)),
                Ok((_, leader)) if leader || wanted == Condition::OtherVoter => return Ok(()),
                Ok(_) => "they have no leader".to_owned(),
                Err(_) if self.peer_urls.is_empty() => {
                    return Err(no_other_voter(directory, damage));
                }
                Err(why) => why,
            };
            if Instant::now() >= deadline {
                return Err(Failure::Directory(format!(
                    "{damage}. The other members have the lost data, but cannot provide it: {why}. Nothing was \
                     changed. Start a majority of them, then this one again; if most members are damaged, restore \
                     the cluster (`meridian recover`)"
                )));
            }
            if logged.replace(why.clone()).as_ref() != Some(&why) {
                tracing::warn!(why, "waiting for the other members to recover lost data from them");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The number of other voters, and whether one of them is the leader.
    async fn count_other_voters(&self) -> Result<(usize, bool), String> {
        let existing = join::discover(self.ids.cluster, &self.urls(), self.tls)
            .await
            .map_err(|error| error.to_string())?;
        let other = |id: &u64| *id != self.ids.member;
        let voters = existing.voters.iter().filter(|id| other(id)).count();
        Ok((voters, existing.leader.is_some_and(|id| other(&id))))
    }

    /// Repairs damaged entries from other members, if nothing else is damaged. Returns whether the log is intact now.
    pub async fn repair_entries(&self, directory: &Directory) -> Result<bool, Failure> {
        let (wal, seal) = (directory.wal(), directory.seal());
        let inspect = move || Ok(repair::inspect(&*boot::disk(), &*seal, &wal)?);
        let report = blocking(inspect.clone()).await?;
        let damage = report.damage;
        let named: Vec<LogId> = damage.iter().filter_map(|damage| damage.log_id).collect();
        let is_repairable = named.len() == damage.len() && (1..=REPAIRS_MAX).contains(&named.len());
        if !is_repairable || !report.vote_certain {
            return Ok(false);
        }
        let fetched = recovery::fetch(self.identity(), &self.urls(), &named, self.tls).await;
        let Ok(found) = fetched else {
            return Ok(false);
        };
        if found.len() < named.len() {
            tracing::warn!("no other member still has all damaged entries");
            return Ok(false);
        }
        let (wal, seal) = (directory.wal(), directory.seal());
        let repaired = blocking(move || {
            for damage in &damage {
                let payload = damage.log_id.and_then(|at| found.get(&at)).cloned();
                let payload = payload.unwrap_or_default();
                repair::restore_entry(&*boot::disk(), &*seal, &wal, damage, &payload)?;
            }
            Ok(())
        });
        match repaired.await {
            // The device may be unable to write there, too.
            Err(Failure::Fault(fault @ (Fault::Damaged { .. } | Fault::Io { .. }))) => {
                tracing::warn!(%fault, "could not repair a damaged entry");
                Ok(false)
            }
            Err(failure) => Err(failure),
            Ok(()) => {
                let entries = named.len();
                tracing::warn!(entries, "damaged log entries were repaired from other members");
                Ok(blocking(inspect).await?.damage.is_empty())
            }
        }
    }

    fn identity(&self) -> (Identity, &Location) {
        let Ids { cluster: cluster_id, member: member_id, instance } = self.ids;
        (Identity { cluster_id, member_id, instance }, &self.location)
    }

    /// The highest term of all other voters. Every one of them must answer.
    pub async fn highest_term(&self, directory: &Directory) -> Result<u64, Failure> {
        let (deadline, mut logged) = (Instant::now() + TIMEOUT, None);
        loop {
            let why = match recovery::survey(self.identity(), &self.urls(), self.tls).await {
                Ok(survey) if survey.unreachable.is_empty() => return Ok(survey.term),
                Ok(survey) => {
                    let silent = survey.unreachable.iter();
                    silent
                        .map(|(of, why)| format!("{:x} {} ({why})", of.id, of.peer_urls.join(",")))
                        .collect::<Vec<_>>()
                        .join("; ")
                }
                Err(error) => error.to_string(),
            };
            if Instant::now() >= deadline {
                return Err(Failure::Directory(format!(
                    "the damaged log of {} may have contained a later vote of this member, so every other voter must \
                     report its term before this member can participate again, and some do not answer: {why}. Start \
                     them. If they are lost for good and the others have a leader, remove them (`meridian member remove`). \
                     Without a majority, make a new cluster of what is left: `meridian recover --config FILE`",
                    directory.path().display(),
                )));
            }
            if logged.replace(why.clone()).as_ref() != Some(&why) {
                tracing::warn!(why, "waiting for every other voter to report its term");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// The error if there is no other voter. Then only a backup has the lost data.
fn no_other_voter(directory: &Directory, damage: &Fault) -> Failure {
    let newest = boot::newest_snapshot(directory).map_or_else(
        || "it has no intact snapshot of its own".to_owned(),
        |path| format!("its newest intact snapshot is {}", path.display()),
    );
    Failure::Directory(format!(
        "{damage}. This member is the only voter, so no other member has the lost data. Nothing was changed. \
         Continue with its intact part: `meridian recover apply --data-dir {} --new-data-dir NEW`. Or restore a snapshot \
         into a new directory: `meridian snapshot restore FILE --data-dir NEW`, with the flags of `meridian server` \
         ({newest})",
        directory.path().display()
    ))
}
