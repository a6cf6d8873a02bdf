//! The processes of a local cluster, and the faults that its user asks for.

use std::process::ExitStatus;
use std::time::Duration;

use futures::future::{pending, select_all};
use meridian_raft::join::{self, PeerAnswer};
use meridian_server::run::Failure;
use tokio::time::{Instant, sleep, timeout};

use crate::dev::control::{Answer, Request};
use crate::dev::member::Member;
use crate::dev::network::{Network, REGIONS, Region};
use crate::dev::ports::PlannedMember;

/// How long a request waits for an election, or for a member that starts.
const WAIT_MAX: Duration = Duration::from_secs(20);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(50);
const NO_MAJORITY: &str = "no majority of the voters is connected, so nobody can write";

pub struct Cluster<'a> {
    plan: &'a [PlannedMember],
    /// The flags of the user, for all members.
    flags: &'a [String],
    running: Vec<Member>,
    network: Network,
}

impl<'a> Cluster<'a> {
    pub fn new(plan: &'a [PlannedMember], flags: &'a [String]) -> Self {
        Self { plan, flags, running: vec![], network: Network::default() }
    }

    /// Starts all members, and waits until they are ready.
    pub async fn start_all(&mut self) -> Result<(), Failure> {
        // The learner needs a leader that admits it. The first member waits as well, so that it does
        // not lead: the console and the default endpoint then survive the first killed leader.
        let is_late = |(at, member): &(usize, &PlannedMember)| {
            member.region.is_some() && (*at == 0 || !member.is_voter())
        };
        let (late, early): (Vec<_>, Vec<_>) = self.plan.iter().enumerate().partition(is_late);

        for group in [early, late] {
            for (_, member) in group {
                self.spawn(member).await?;
            }
            // The first failure ends the wait, because the others may never have a majority.
            futures::future::try_join_all(self.running.iter_mut().map(Member::ready)).await?;
        }
        Ok(())
    }

    /// The running members with the ids of their processes, in the order of the plan.
    pub fn processes(&self) -> Vec<(&'a PlannedMember, u32)> {
        let process = |member| Some((member, self.running.get(self.position(member)?)?.process()?));
        self.plan.iter().filter_map(process).collect()
    }

    /// Waits for a leader among the connected voters. Returns `None` at once without a majority.
    pub async fn leader(&self) -> Option<&'a PlannedMember> {
        if !self.has_majority() {
            return None;
        }

        let deadline = Instant::now() + WAIT_MAX;
        while Instant::now() < deadline {
            // Unlike the client port, the peer port also answers after authentication was enabled.
            let voters: Vec<_> = self.connected_voters().collect();
            let urls: Vec<_> = voters.iter().map(|voter| voter.own_peer_url()).collect();
            for (voter, (_, answer)) in voters.into_iter().zip(join::ask_all(&urls, None).await) {
                if matches!(answer, PeerAnswer::Member { id, cluster } if cluster.leader == Some(id))
                {
                    return Some(voter);
                }
            }
            sleep(LEADER_POLL_INTERVAL).await;
        }
        None
    }

    /// Waits until a member exits by itself, and returns its name.
    pub async fn next_exit(&mut self) -> (String, ExitStatus) {
        if self.running.is_empty() {
            return pending().await;
        }
        let exits = self.running.iter_mut().map(|member| Box::pin(member.exit()));
        let (status, at, others) = select_all(exits).await;
        drop(others);
        (self.running.remove(at).plan.name, status)
    }

    /// Carries out a request, and waits until the cluster has reacted to it.
    pub async fn serve(&mut self, request: Request) -> Answer {
        let done = match request {
            Request::Kill(name) => self.kill(&name).await?,
            Request::Start(name) => self.restart(name.as_deref()).await?,
            Request::Cut(name) => self.cut(&name)?,
            Request::Heal(name) => self.heal(name.as_deref())?,
        };

        // The first member has the default endpoint, and the console that the banner names.
        let is_first_down = self.plan.first().is_some_and(|first| self.position(first).is_none());
        Ok(match self.leader().await {
            Some(leader) if is_first_down => {
                format!("{done}; the leader is {}, at {}", describe(leader), leader.client_url())
            }
            Some(leader) => format!("{done}; the leader is {}", describe(leader)),
            None if self.has_majority() => format!("{done}; there is no leader yet"),
            None => format!("{done}; {NO_MAJORITY}"),
        })
    }

    pub async fn stop(self) {
        self.running.iter().for_each(Member::terminate);
        for member in self.running {
            member.wait().await;
        }
    }

    async fn kill(&mut self, name: &str) -> Answer {
        let member = match name {
            "leader" => self.leader().await.ok_or(
                "there is no leader; `meridian dev start` and `meridian dev heal` bring a majority back",
            )?,
            name => self.member(name)?,
        };
        let at = self
            .position(member)
            .ok_or_else(|| format!("{name} does not run; `meridian dev start {name}` starts it"))?;
        self.running.remove(at).kill().await;
        Ok(format!("killed {}", describe(member)))
    }

    async fn restart(&mut self, name: Option<&str>) -> Answer {
        let mut members = match name {
            Some(name) => vec![self.member(name)?],
            None => self.plan.iter().collect(),
        };
        members.retain(|member| self.position(member).is_none());
        if members.is_empty() {
            return Err(format!("{} runs already", name.unwrap_or("every member")));
        }

        let first_new = self.running.len();
        for member in &members {
            self.spawn(member).await.map_err(|failure| failure.to_string())?;
        }

        // A member becomes ready only when it reaches a majority.
        let has_majority = self.has_majority();
        for member in self.running.iter_mut().skip(first_new) {
            if has_majority && !is_cut(&self.network, &member.plan) {
                let ready = timeout(WAIT_MAX, member.ready()).await;
                let ready = ready
                    .map_err(|_| format!("{} runs, but is not ready yet", member.plan.name))?;
                ready.map_err(|failure| failure.to_string())?;
            }
        }
        Ok(format!("started {}", members.into_iter().map(describe).collect::<Vec<_>>().join(", ")))
    }

    fn cut(&self, name: &str) -> Answer {
        self.check_regions()?;
        if !self.network.cut(region(name)?) {
            return Err(format!(
                "{name} is cut off already; `meridian dev heal {name}` connects it"
            ));
        }
        Ok(format!("cut {name} off"))
    }

    fn heal(&self, name: Option<&str>) -> Answer {
        self.check_regions()?;
        let regions = match name {
            Some(name) => vec![region(name)?],
            None => REGIONS.to_vec(),
        };
        let healed = regions.into_iter().filter(|region| self.network.heal(*region));
        let healed: Vec<_> = healed.map(|region| region.name).collect();
        match (healed.is_empty(), name) {
            (true, Some(name)) => Err(format!("{name} is not cut off")),
            (true, None) => Err("no region is cut off".into()),
            (false, _) => Ok(format!("connected {} again", healed.join(", "))),
        }
    }

    async fn spawn(&mut self, member: &PlannedMember) -> Result<(), Failure> {
        let flags = [member.flags(self.plan), self.flags.to_vec()].concat();
        let member = Member::start(member, &flags, &self.network).await?;
        self.running.push(member);
        Ok(())
    }

    fn member(&self, name: &str) -> Result<&'a PlannedMember, String> {
        self.plan.iter().find(|member| member.name == name).ok_or_else(|| {
            let names: Vec<_> = self.plan.iter().map(|member| member.name.as_str()).collect();
            format!("there is no member {name:?}; the members are {}", names.join(", "))
        })
    }

    fn position(&self, member: &PlannedMember) -> Option<usize> {
        self.running.iter().position(|running| running.plan.name == member.name)
    }

    fn check_regions(&self) -> Result<(), &'static str> {
        let has_regions = self.plan.iter().any(|member| member.region.is_some());
        has_regions.then_some(()).ok_or("only a cluster of `meridian dev --global` has regions")
    }

    fn connected_voters(&self) -> impl Iterator<Item = &'a PlannedMember> {
        self.plan.iter().filter(|member| {
            member.is_voter() && self.position(member).is_some() && !is_cut(&self.network, member)
        })
    }

    fn has_majority(&self) -> bool {
        let voters = self.plan.iter().filter(|member| member.is_voter()).count();
        self.connected_voters().count() > voters / 2
    }
}

fn is_cut(network: &Network, member: &PlannedMember) -> bool {
    member.region.is_some_and(|region| network.is_cut(region))
}

fn region(name: &str) -> Result<Region, String> {
    Region::named(name).ok_or_else(|| {
        let names = REGIONS.map(|region| region.name).join(", ");
        format!("there is no region {name:?}; the regions are {names}")
    })
}

fn describe(member: &PlannedMember) -> String {
    match member.region {
        Some(region) => format!("{} in {}", member.name, region.name),
        None => member.name.clone(),
    }
}
