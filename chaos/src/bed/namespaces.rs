//! Creates the network namespaces of regions and hosts with `ip`.
//!
//! The namespace of a region is the router of its hosts, and the place for their clients.

use std::net::Ipv4Addr;
use std::process::Command;

use tappers::{Interface, Tun};

use super::BedError;
use super::layout::{self, ALL_ADDRESSES, OBSERVER, OBSERVER_ADDRESS, Region};

/// Packets that wait in the kernel while the switch has no processor.
const DEVICE_PACKETS_MAX: usize = 10_000;

/// The words before a command that runs on a host or in a region. It keeps its process id.
pub fn command_prefix(place: &str) -> Vec<String> {
    vec!["nsenter".into(), format!("--net=/run/netns/{place}")]
}

/// Returns the device of each region, which has all its packets for other regions.
pub(super) fn create(
    regions: &[Region],
    congestion_control: Option<&str>,
) -> Result<Vec<Tun>, BedError> {
    let open = |number| Tun::new_named(Interface::new(format!("tun{number}"))?);
    let devices: Result<Vec<_>, _> = (0..regions.len()).map(open).collect();
    let devices = devices.map_err(|error| BedError::Io("create a TUN device", error))?;

    let options = congestion_control.map(|name| format!("congctl {name}")).unwrap_or_default();
    let output = Command::new("sh").args(["-ec", &script(regions, &options)]).output();
    let output = output.map_err(|error| BedError::Io("start sh", error))?;
    if !output.status.success() {
        return Err(BedError::Setup(String::from_utf8_lossy(&output.stderr).trim().into()));
    }
    Ok(devices)
}

fn script(regions: &[Region], route_options: &str) -> String {
    let observer = Place { name: OBSERVER, address: OBSERVER_ADDRESS };
    let mut lines = vec![format!("ip netns attach {OBSERVER} $$"), observer.configure(false)];

    for (number, Region { name, hosts }) in regions.iter().enumerate() {
        let router = Place { name, address: layout::region_address(number) };
        let (device, address) = (format!("tun{number}"), router.address);
        lines.extend([
            format!("ip netns add {name}"),
            router.configure(true),
            format!("ip link set {device} netns {name}"),
            router.ip(&[
                format!("link set {device} txqueuelen {DEVICE_PACKETS_MAX} up"),
                format!("route add {ALL_ADDRESSES} dev {device} src {address} {route_options}"),
            ]),
            observer.connect(&router, &format!("region{number}"), &layout::region_range(number)),
        ]);

        for (at, name) in hosts.iter().enumerate() {
            let host = Place { name, address: layout::host_address(number, at) };
            let route = format!("{ALL_ADDRESSES} {route_options}");
            lines.extend([
                format!("ip netns add {name}"),
                host.configure(false),
                host.connect(&router, &format!("host{at}"), &route),
            ]);
        }
    }
    lines.join("\n")
}

/// A namespace. Its methods return commands for a shell.
struct Place<'a> {
    name: &'a str,
    address: Ipv4Addr,
}

impl Place<'_> {
    /// Links change between measurements, so TCP must not remember earlier connections.
    fn configure(&self, is_router: bool) -> String {
        let (enter, forwards) = (command_prefix(self.name).join(" "), u8::from(is_router));
        format!(
            "echo {} {} >> /run/hosts\n\
             {enter} sh -ec 'ip link set lo up; ip address add {0} dev lo\n\
             echo 1 > /proc/sys/net/ipv4/tcp_no_metrics_save\n\
             echo {forwards} > /proc/sys/net/ipv4/ip_forward'",
            self.address,
            layout::domain_name(self.name),
        )
    }

    /// Connects this place to a router, and adds a route through it.
    fn connect(&self, router: &Self, device: &str, route: &str) -> String {
        let (own, other) = (self.address, router.address);
        let near = self.ip(&[
            format!("link add {device} type veth peer name to-{device} netns {}", router.name),
            format!("address add {own} peer {other} dev {device}"),
            format!("link set {device} up"),
            format!("route add {route} via {other}"),
        ]);
        let far = router.ip(&[
            format!("address add {other} peer {own} dev to-{device}"),
            format!("link set to-{device} up"),
        ]);
        format!("{near}\n{far}")
    }

    fn ip(&self, commands: &[String]) -> String {
        let enter = command_prefix(self.name).join(" ");
        format!("{enter} ip -batch - << END\n{}\nEND", commands.join("\n"))
    }
}
