//! A member on a host: its name, addresses and place, written as
//! `[NAME=]HOST[:PORT][@REGION[/ZONE]]`. In the recovery file, ` learner` can follow.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use meridian_domain::placement::is_name;
use serde::{Deserialize, Serialize};

const CLIENT_PORT: u16 = 2379;
const LEARNER: &str = " learner";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Member {
    /// Also the name of its folder.
    pub(super) name: String,
    /// A DNS name or an IP address, without brackets.
    pub(super) host: String,
    /// The client port. The peer port is the next one.
    pub(super) port: u16,
    /// Empty if not set.
    pub(super) region: String,
    /// Empty if not set.
    pub(super) zone: String,
    pub(super) is_learner: bool,
}

impl Member {
    /// The member with this peer URL, if it can be written as a host.
    pub(super) fn at_peer_url(name: &str, url: &str) -> Option<Self> {
        let (host, port) = host_and_port(url.strip_prefix("https://")?)?;
        let address = address(&host, port.checked_sub(1)?);
        if name.is_empty() {
            address.parse().ok()
        } else {
            format!("{name}={address}").parse().ok()
        }
    }

    /// Whether the operator means this member with `given`; its name alone is enough.
    pub(super) fn is_meant_by(&self, given: &Self) -> bool {
        let is_name = given.host == self.name && given.port == CLIENT_PORT;
        given.name == self.name && (is_name || given.peer_url() == self.peer_url())
    }

    /// Whether it has all that `given` says about place and role.
    pub(super) fn has_settings_of(&self, given: &Self) -> bool {
        let fits = |own: &str, given: &str| given.is_empty() || given == own;
        fits(&self.region, &given.region)
            && fits(&self.zone, &given.zone)
            && (self.is_learner || !given.is_learner)
    }

    /// The command that lets the cluster admit it.
    pub(super) fn add_command(&self) -> String {
        let mut command =
            format!("meridian member add {} --peer-urls {}", self.name, self.peer_url());
        if self.is_learner {
            command.push_str(" --learner");
        }
        for (flag, name) in [(" --region ", &self.region), (" --zone ", &self.zone)] {
            if !name.is_empty() {
                command.extend([flag, name.as_str()]);
            }
        }
        command
    }

    pub(super) fn client_url(&self) -> String {
        url(&self.host, self.port)
    }

    pub(super) fn peer_url(&self) -> String {
        url(&self.host, self.port + 1)
    }

    /// The URLs to listen on, for clients and for peers. Other addresses than local ones may belong to a router.
    pub(super) fn listen_urls(&self) -> [String; 2] {
        let host = match self.host.parse::<IpAddr>() {
            Ok(address) if address.is_loopback() => self.host.as_str(),
            Ok(IpAddr::V6(_)) => "::",
            _ if self.host == "localhost" => "127.0.0.1",
            _ => "0.0.0.0",
        };
        [url(host, self.port), url(host, self.port + 1)]
    }

    /// Whether one of the hosts has its address.
    pub(super) fn is_among(&self, hosts: &[Self]) -> bool {
        hosts.iter().any(|host| host.peer_url() == self.peer_url())
    }

    /// Whether both have the same name, or would use the same port of a host.
    pub(super) fn collides_with(&self, other: &Self) -> bool {
        self.name == other.name || (self.host == other.host && self.port.abs_diff(other.port) < 2)
    }
}

fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn url(host: &str, port: u16) -> String {
    format!("https://{}", address(host, port))
}

/// Whether a text is one part of a DNS name.
pub(super) fn is_label(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let has_ends = !text.starts_with('-') && !text.ends_with('-');
    (1..=63).contains(&text.len()) && has_ends && text.chars().all(is_allowed)
}

/// Checks the name of a region or zone.
pub(super) fn parse_place_name(text: &str) -> Result<String, String> {
    if is_name(text) {
        return Ok(text.to_owned());
    }
    Err(format!("{text:?} is not the name of a region or zone, such as eu-west or a"))
}

/// Splits `REGION[/ZONE]`. A cluster within one region may have only zones.
fn region_and_zone(text: &str) -> Result<(String, String), String> {
    Ok(match text.split_once('/') {
        Some(("", zone)) => (String::new(), parse_place_name(zone)?),
        Some((region, zone)) => (parse_place_name(region)?, parse_place_name(zone)?),
        None => (parse_place_name(text)?, String::new()),
    })
}

/// Splits `HOST[:PORT]`.
fn host_and_port(text: &str) -> Option<(String, u16)> {
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some((address.ip().to_string(), address.port()));
    }
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Some((address.to_string(), CLIENT_PORT));
    }
    let (host, port) = match text.split_once(':') {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (text, CLIENT_PORT),
    };
    let host = host.to_ascii_lowercase();
    // Digits alone are a mistyped IP address.
    let is_name = host.split('.').all(is_label) && host.chars().any(|c| c.is_ascii_lowercase());
    is_name.then_some((host, port))
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (text, is_learner) =
            text.strip_suffix(LEARNER).map_or((text, false), |rest| (rest, true));
        let (text, (region, zone)) = match text.split_once('@') {
            Some((rest, place)) => (rest, region_and_zone(place)?),
            None => (text, Default::default()),
        };

        let (name, rest) = text.split_once('=').map_or((None, text), |(a, b)| (Some(a), b));
        let parts = host_and_port(rest).filter(|(_, port)| (1..u16::MAX).contains(port));
        let Some((host, port)) = parts else {
            return Err(format!(
                "{text:?} is not a host such as m1.example, 10.0.0.1, m1=m1.example:2379 or m1.example@eu-west/a"
            ));
        };
        let name = match name {
            Some(name) => name.to_owned(),
            None if host.parse::<IpAddr>().is_ok() => {
                host.replace(['.', ':'], "-").trim_matches('-').to_owned()
            }
            None => host.split('.').next().unwrap_or_default().to_owned(),
        };
        if !is_label(&name) || [super::files::ENV, super::files::PASSWORD].contains(&&*name) {
            return Err(format!(
                "{name:?} cannot be the name of a member: write NAME=HOST, with lower-case letters, digits and -"
            ));
        }
        Ok(Self { name, host, port, region, zone, is_learner })
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, address(&self.host, self.port))?;
        match (self.region.as_str(), self.zone.as_str()) {
            ("", "") => {}
            (region, "") => write!(f, "@{region}")?,
            (region, zone) => write!(f, "@{region}/{zone}")?,
        }
        f.write_str(if self.is_learner { LEARNER } else { "" })
    }
}

impl TryFrom<String> for Member {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Member> for String {
    fn from(member: Member) -> Self {
        member.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_port_have_defaults() {
        for (text, whole, listens) in [
            ("M1.example", "m1=m1.example:2379", "https://0.0.0.0:2380"),
            ("10.0.0.1", "10-0-0-1=10.0.0.1:2379", "https://0.0.0.0:2380"),
            ("a=127.0.0.2:100", "a=127.0.0.2:100", "https://127.0.0.2:101"),
            ("b=fd00::1", "b=[fd00::1]:2379", "https://[::]:2380"),
        ] {
            let member: Member = text.parse().unwrap();
            assert_eq!(member.to_string(), whole);
            assert_eq!(member.listen_urls()[1], listens);
            assert_eq!(
                Member::at_peer_url(&member.name, &member.peer_url()).as_ref(),
                Some(&member)
            );
            assert_eq!(whole.parse::<Member>(), Ok(member));
        }
    }

    #[test]
    fn place_and_role_are_written_as_they_are_read() {
        for end in ["@eu", "@eu/a", "@/a", " learner", "@us-east/b learner"] {
            let text = format!("a=[fd00::1]:100{end}");
            assert_eq!(text.parse::<Member>().unwrap().to_string(), text);
        }
        for text in ["a@", "a@eu/", "a@eu/a/b", "a@e\"u", "@eu"] {
            assert!(text.parse::<Member>().is_err(), "{text}");
        }
    }

    #[test]
    fn other_texts_are_rejected() {
        for text in ["", "https://a", "a b", "a:0", "a:65535", "10.0.0.256", "../a=b", "=a", "env"]
        {
            assert!(text.parse::<Member>().is_err(), "{text}");
        }
    }
}
