//! Names, ports, regions and directories of the members of a local cluster.

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use meridian_member::settings::mode::DEV_CLUSTER_TOKEN;
use meridian_server::run::Failure;

use crate::dev::network::{REGIONS, Region};

/// With this client port, the members use the ports of etcd's local example cluster.
pub const DEFAULT_PORT: u16 = 2379;
/// The settings of members in regions. With fewer heartbeats, an unoptimised cluster idles more
/// cheaply. As after `meridian init`, a region that is cut off continues to serve reads.
const REGION_FLAGS: [&str; 3] =
    ["--heartbeat-interval=300", "--election-timeout=1500", "--max-rules-age=24h"];

/// Name, ports and data directory of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMember {
    pub name: String,
    /// The client port; the peer port is the next one.
    pub port: u16,
    /// The data directory.
    pub data: PathBuf,
    /// The key file, which all members share.
    pub key_file: PathBuf,
    /// With a region, a relay has the peer port, and the member listens at the one after it.
    pub region: Option<Region>,
}

/// Plans `nodes` members. If the first port is 2379, the ports are those of etcd's example cluster (2379, 22379, 32379,
/// ...); otherwise they differ by ten.
pub fn plan(nodes: u16, port: u16, directory: &Path) -> Vec<PlannedMember> {
    (1..=nodes)
        .map(|number| {
            let offset = match number {
                1 => 0,
                _ if port == DEFAULT_PORT => number * 10_000,
                _ => (number - 1) * 10,
            };
            let name = format!("m{number}");
            PlannedMember {
                data: directory.join(&name),
                key_file: directory.join("encryption.key"),
                name,
                port: port.saturating_add(offset),
                region: None,
            }
        })
        .collect()
}

/// Plans one member in each region.
pub fn plan_regions(port: u16, directory: &Path) -> Vec<PlannedMember> {
    let members = plan(REGIONS.len() as u16, port, directory).into_iter().zip(REGIONS);
    members.map(|(member, region)| PlannedMember { region: Some(region), ..member }).collect()
}

/// Fails if another program has a port of the plan. No member must call that program as its peer.
pub fn check_free(plan: &[PlannedMember]) -> Result<(), Failure> {
    for port in plan.iter().flat_map(|member| member.port..=member.own_peer_port()) {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| {
            let advice = "stop the program that has it, or choose other ports with --port";
            Failure::Address(format!("cannot listen at port {port}: {error}; {advice}"))
        })?;
    }
    Ok(())
}

impl PlannedMember {
    pub fn is_voter(&self) -> bool {
        self.region.is_none_or(|region| !region.is_distant)
    }

    /// The address for clients, without a scheme.
    pub fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn client_url(&self) -> String {
        url(self.port)
    }

    /// The port that the other members dial.
    pub fn peer_port(&self) -> u16 {
        self.port.saturating_add(1)
    }

    pub fn peer_url(&self) -> String {
        url(self.peer_port())
    }

    /// The peer port of the process itself, which has no delay and is never cut.
    pub fn own_peer_port(&self) -> u16 {
        self.peer_port().saturating_add(self.region.is_some().into())
    }

    pub fn own_peer_url(&self) -> String {
        url(self.own_peer_port())
    }

    /// The flags that identify it as a member of the cluster `all`. For a voter, `meridian snapshot
    /// restore` has the same ones.
    pub fn identity_flags(&self, all: &[Self]) -> Vec<String> {
        let mut flags = vec![
            format!("--name={}", self.name),
            format!("--data-dir={}", self.data.display()),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
            format!("--initial-cluster-token={DEV_CLUSTER_TOKEN}"),
        ];
        if self.is_voter() {
            let voters = all.iter().filter(|member| member.is_voter());
            let voters: Vec<_> =
                voters.map(|it| format!("{}={}", it.name, it.peer_url())).collect();
            flags.push(format!("--initial-cluster={}", voters.join(",")));
        } else {
            let urls: Vec<_> = all.iter().map(Self::peer_url).collect();
            flags.extend([format!("--join={}", urls.join(",")), "--join-as-learner".into()]);
        }
        flags
    }

    /// The flags for `meridian server`, as a member of the cluster `all`.
    pub fn flags(&self, all: &[Self]) -> Vec<String> {
        let mut flags = self.identity_flags(all);
        flags.extend([
            format!("--listen-client-urls={}", self.client_url()),
            format!("--advertise-client-urls={}", self.client_url()),
            format!("--listen-peer-urls={}", self.own_peer_url()),
            format!("--encryption-key-file={}", self.key_file.display()),
        ]);
        if let Some(region) = self.region {
            flags.push(format!("--region={}", region.name));
            flags.extend(REGION_FLAGS.map(String::from));
        }
        flags
    }
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_ports_are_those_of_etcds_example_cluster() {
        let ports = |port| -> Vec<u16> {
            plan(3, port, Path::new("/d")).iter().map(|member| member.port).collect()
        };
        assert_eq!(ports(2379), [2379, 22379, 32379]);
        assert_eq!(ports(7000), [7000, 7010, 7020]);
    }
}
