//! The phase in which faults stay: while a majority is healthy and connected, writes must succeed.
//!
//! Faults that end hide a cluster that merely waits for their end. Here, a majority of the voters
//! keeps working disks and links among itself, and each learner keeps a link to one of them. All
//! other members, disks and links get any mix of faults. Each large write through a member of the
//! majority or a learner, with a linearizable read after it, must succeed in [`BOUND_TIMEOUTS`].

use std::time::Duration;

use bytes::Bytes;
use meridian_domain::intent::Intent;
use meridian_proto::peer::Lane;
use meridian_simulated::network::LinkQuality;
use meridian_simulated::world;
use tokio::time::Instant;

use super::client::put;
use super::convergence::converge;
use super::disk::FlushDuration;
use super::member::ServingMember;
use super::nemesis::Nemesis;
use super::record::{Record, TENANTS};
use super::requests::{self, key};
use crate::invariant::tenants;

/// The election timeouts in which a write must succeed.
const BOUND_TIMEOUTS: u32 = 10;
/// New writes begin for so many election timeouts, so that a faulty member has time to lead again.
const PHASE_TIMEOUTS: u32 = 12;
/// The election timeouts after which a client repeats a write.
const ATTEMPT_TIMEOUTS: u32 = 2;
/// The largest message that passes a link which loses large ones.
const MESSAGE_BYTES_MAX: usize = 1_400;
const VALUE_BYTES: usize = 2_000;

/// A fault of one direction of a link.
#[derive(Clone, Copy, Debug)]
enum LinkFault {
    None,
    Cut,
    LosesLargeMessages,
    /// A new rule of a firewall has ended the connection of this lane, and admits no new ones.
    Firewall(Lane),
}

const LINK_FAULTS: [LinkFault; 8] = [
    LinkFault::None,
    LinkFault::Cut,
    LinkFault::LosesLargeMessages,
    LinkFault::LosesLargeMessages,
    LinkFault::LosesLargeMessages,
    LinkFault::Firewall(Lane::Entries),
    LinkFault::Firewall(Lane::Entries),
    LinkFault::Firewall(Lane::Requests),
];

impl LinkFault {
    fn apply(self, quality: &mut LinkQuality) {
        match self {
            Self::None => {}
            Self::Cut => quality.cut = true,
            Self::LosesLargeMessages => quality.chunk_bytes_max = Some(MESSAGE_BYTES_MAX),
            Self::Firewall(lane) => quality.blocked_purpose = Some(lane.into()),
        }
    }
}

/// The members by their part in this phase, as numbers.
#[derive(Debug)]
struct Roles {
    majority: Vec<usize>,
    /// The other voters.
    faulty: Vec<usize>,
    learners: Vec<usize>,
}

/// Returns an error if a write takes too long, or the cluster does not recover within `timeout`
/// afterwards. Does nothing if too few voters serve.
pub async fn write_through_faults(
    nemesis: &mut Nemesis,
    record: &Record,
    timeout: Duration,
) -> Result<(), String> {
    let Some(roles) = nemesis.draw_roles() else { return Ok(()) };
    let election_timeout = Duration::from_millis(nemesis.plan.election_ms);
    nemesis.trace(|| format!("faults stay: {roles:?}"));
    record.count("phases with lasting faults");
    nemesis.break_links(&roles);
    for number in &roles.faulty {
        nemesis.break_member(*number, election_timeout * (PHASE_TIMEOUTS + 1));
    }

    let is_client = |it: &ServingMember| {
        roles.majority.contains(&it.number) || roles.learners.contains(&it.number)
    };
    let clients: Vec<_> = (record.serving_members().into_iter().filter(is_client))
        .map(|member| member.host.spawn(keep_writing(member.clone(), election_timeout)))
        .collect();
    while !clients.iter().all(tokio::task::JoinHandle::is_finished) {
        nemesis.wait(election_timeout / 5).await;
    }

    nemesis.heal();
    for client in clients {
        // The task of a member that has ended has no result. The nemesis reports such an end.
        client.await.unwrap_or(Ok(()))?;
    }
    converge(nemesis, record, timeout).await
}

impl Nemesis {
    fn draw_roles(&mut self) -> Option<Roles> {
        let serving = self.cluster.record.serving_members();
        let leader = serving.iter().find(|member| member.replica.status().is_leader)?;
        let peers = leader.replica.status().members;
        let numbers = |is_voter: bool| -> Vec<usize> {
            let listed = |id| peers.iter().any(|peer| peer.id == id && peer.voter == is_voter);
            let working = serving.iter().filter(|it| listed(it.id) && !it.replica.is_recovering());
            working.map(|member| member.number).collect()
        };
        let quorum = peers.iter().filter(|peer| peer.voter).count() / 2 + 1;

        // The leader is the last choice for the majority in most runs.
        let mut voters = numbers(true);
        let spares_leader = self.rng.below(4) == 0;
        voters.sort_by_cached_key(|it| (*it == leader.number && !spares_leader, self.rng.any()));
        let (majority, faulty) = voters.split_at_checked(quorum)?;
        Some(Roles { majority: majority.into(), faulty: faulty.into(), learners: numbers(false) })
    }

    fn break_links(&mut self, roles: &Roles) {
        for (at, one) in roles.faulty.iter().enumerate() {
            // One cause often breaks all links of a member in the same way.
            let common = (self.rng.below(3) > 0).then(|| self.draw_link_faults());
            for other in roles.majority.iter().chain(roles.faulty.iter().skip(at + 1)) {
                let faults = common.unwrap_or_else(|| self.draw_link_faults());
                self.break_link(*one, *other, faults);
            }
        }

        for learner in &roles.learners {
            let kept = self.rng.one_of(&roles.majority).copied();
            for voter in roles.majority.iter().chain(&roles.faulty).filter(|it| Some(**it) != kept)
            {
                let faults = self.draw_link_faults();
                self.break_link(*learner, *voter, faults);
            }
        }
    }

    /// The faults of both directions of a link.
    fn draw_link_faults(&mut self) -> [LinkFault; 2] {
        let is_symmetric = self.rng.below(2) == 0;
        let mut draw = || self.rng.one_of(&LINK_FAULTS).copied().unwrap_or(LinkFault::None);
        if is_symmetric { [draw(); 2] } else { [draw(), draw()] }
    }

    fn break_link(&self, one: usize, other: usize, [out, back]: [LinkFault; 2]) {
        self.trace(|| format!("from m{one} to m{other}: {out:?}; back: {back:?}"));
        let (network, one, other) = (&world::current().network, one as u64 + 1, other as u64 + 1);
        network.set_link(one, other, |quality| out.apply(quality));
        network.set_link(other, one, |quality| back.apply(quality));
    }

    /// Half of the members keep running with a working disk, so that their links alone decide.
    fn break_member(&mut self, number: usize, hang_time: Duration) {
        let Some(member) = self.cluster.members.get(number) else { return };
        let (disk, host) = (member.disk.clone(), member.host.clone());
        let flush_in = |time: Duration| {
            let us = time.as_micros() as u64;
            disk.set_flush_duration(FlushDuration { min_us: us, max_us: us });
        };

        let fault = match self.rng.below(10) {
            0 => {
                flush_in(hang_time);
                "has a disk that hangs"
            }
            1 => {
                flush_in(Duration::from_millis(self.plan.election_ms * 3 / 2));
                "has a slow disk"
            }
            2 => {
                self.cluster.add_disk_fault(number);
                self.cluster.persistently_faulty_disks.insert(number);
                disk.inner.fill_up_to(0);
                "has a full disk"
            }
            3 => {
                if let Some(host) = host {
                    host.pause();
                }
                "is paused"
            }
            4 => {
                self.cluster.kill(number, true);
                "has no power"
            }
            _ => return,
        };
        self.trace(|| format!("m{number} {fault}"));
    }
}

/// Writes and reads through a member until the end of the phase.
async fn keep_writing(member: ServingMember, election_timeout: Duration) -> Result<(), String> {
    let end = Instant::now() + election_timeout * PHASE_TIMEOUTS;
    while Instant::now() < end {
        let began = Instant::now();
        let bound = began + election_timeout * BOUND_TIMEOUTS;
        let attempt_end = || bound.min(Instant::now() + election_timeout * ATTEMPT_TIMEOUTS);
        while let Err(error) = write_and_read(&member, attempt_end(), bound).await {
            if Instant::now() >= bound {
                return Err(format!(
                    "m{} commits no write in {BOUND_TIMEOUTS} election timeouts, although a majority is healthy: {error}; {:?}",
                    member.number,
                    member.replica.write_progress()
                ));
            }
            tokio::time::sleep(election_timeout / 10).await;
        }
        world::current().record(32, &[member.number as u64], || {
            let timeouts = began.elapsed().div_duration_f64(election_timeout);
            format!("a write through m{} took {timeouts:.1} election timeouts", member.number)
        });
        tokio::time::sleep(election_timeout * 2).await;
    }
    Ok(())
}

async fn write_and_read(
    member: &ServingMember,
    deadline: Instant,
    read_deadline: Instant,
) -> Result<(), String> {
    // Every value must be unique in the run.
    let value = format!("{}{}-{}", tenants::value_prefix(0), member.number, world::current().now());
    let value = Bytes::from(format!("{value:.<VALUE_BYTES$}"));
    let intent = Intent::Put(put(&key(&format!("fence/{}", member.number)), &value));

    let [tenant, ..] = TENANTS;
    let written = requests::execute(member.request_target(), tenant, intent, None, deadline).await;
    written.map_err(|error| error.to_string())?;
    member.replica.read_barrier(read_deadline).await.map(drop).map_err(|error| error.to_string())
}
