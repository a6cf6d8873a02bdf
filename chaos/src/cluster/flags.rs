//! The command line flags of a member: the same for both products except the flags for logging.

use std::path::Path;

use super::Product;

/// The parameters of a member.
pub struct MemberFlags<'a> {
    pub name: &'a str,
    /// The data directory.
    pub data: &'a Path,
    /// The URL for clients.
    pub client: &'a str,
    /// The URL on which it listens for other members.
    pub peer: &'a str,
    /// The URL at which other members reach it: that of a proxy, or `peer`.
    pub advertised: &'a str,
    /// `name=url` of all members.
    pub initial: &'a str,
    /// A directory with `ca.pem`, `cert.pem` and `key.pem`.
    pub identity: Option<&'a Path>,
}

/// Returns the arguments of a member.
pub fn flags(product: Product, member: &MemberFlags<'_>) -> Vec<String> {
    let first: &[&str] = match product {
        Product::Meridian => &["server", "--log-level", "info"],
        Product::Etcd => &["--logger", "zap", "--log-level", "warn"],
    };
    let mut flags: Vec<String> = first.iter().map(|&flag| flag.into()).collect();
    let data = member.data.display().to_string();
    for (flag, value) in [
        ("--name", member.name),
        ("--data-dir", &data),
        ("--listen-client-urls", member.client),
        ("--advertise-client-urls", member.client),
        ("--listen-peer-urls", member.peer),
        ("--initial-advertise-peer-urls", member.advertised),
        ("--initial-cluster", member.initial),
        ("--initial-cluster-state", "new"),
        ("--initial-cluster-token", "chaos"),
    ] {
        flags.push(flag.into());
        flags.push(value.into());
    }
    if let Some(folder) = member.identity {
        for port in ["", "peer-"] {
            for (flag, file) in
                [("cert-file", "cert.pem"), ("key-file", "key.pem"), ("trusted-ca-file", "ca.pem")]
            {
                flags.push(format!("--{port}{flag}"));
                flags.push(folder.join(file).display().to_string());
            }
            flags.push(format!("--{port}client-cert-auth=true"));
        }
    }
    flags
}
