//! Members from `meridian init` on the hosts of the test bed: with TLS, authentication, encryption
//! and backups.
//!
//! Each member runs in its folder of `meridian-setup`. Clients log in with a certificate, and run
//! at the observer, so that each is beside the member that it uses.

use std::path::Path;
use std::{fs, io};

use test_support::launcher::Process;
use tokio::process::Command;

use super::config::root;
use super::endpoints::Endpoints;
use super::{Cluster, ClusterConfig, ClusterError, Member, REGIONS, region};
use crate::bed::{self, Network, Quality, Region};

const CLIENT_PORT: u16 = 21379;
/// Members keep only a few files of the log for others that were cut off.
const SEGMENT_BYTES: u32 = 32 << 20;
/// Gives the clients a certificate with all permissions.
const ADMIT_CLIENTS: &str = r#"
. meridian-setup/env
"$0" certificate client spiffe://chaos.test/client --directory identity
mv identity/client.pem identity/cert.pem
mv identity/client-key.pem identity/key.pem
"$0" access bind add spiffe://chaos.test/client root
"#;

impl Cluster {
    /// Creates the regions, and installs and starts the members.
    pub(super) async fn install(config: &ClusterConfig) -> Result<Self, ClusterError> {
        let (root, dir) = root(config.keep.as_deref())?;
        let count = config.members;
        let regions = REGIONS.map(|name| Region {
            name: name.into(),
            hosts: (0..count).filter(|i| region(*i, count) == name).map(host).collect(),
        });
        let network = Network::create(&regions, Quality::default(), None)?;

        let failed = |error| ClusterError::Io("files of `meridian init`", error);
        let address = |i| format!("{}:{CLIENT_PORT}", bed::domain_name(&host(i)));
        let list = (0..count).map(address).collect::<Vec<_>>().join(",");
        let init = format!(r#"mkdir backups; "$0" init --member {list} --backups "$PWD/backups""#);
        shell(config, &root, &init).await?;
        copy_authority(&root).map_err(failed)?;

        let members: io::Result<_> = (0..count).map(|i| member(config, &root, i)).collect();
        let urls = (0..count).map(|i| format!("https://{}", address(i))).collect();
        let mut cluster = Self {
            members: members.map_err(failed)?,
            endpoints: Endpoints::new(urls, Some(root.join("identity"))),
            links: None,
            network: Some(network),
            interposer: None,
            authority: None,
            target_port: None,
            unexpected_stops: vec![],
            _dir: dir,
        };
        for i in 0..count {
            cluster.start_member(i)?;
        }

        shell(config, &root, r#""$0" init finish"#).await?;
        shell(config, &root, ADMIT_CLIENTS).await?;
        Ok(cluster)
    }
}

fn host(member: usize) -> String {
    format!("m{member}")
}

fn member(config: &ClusterConfig, root: &Path, i: usize) -> io::Result<Member> {
    let name = host(i);
    let (folder, data) = (root.join("meridian-setup").join(&name), root.join(&name).join("data"));
    fs::create_dir_all(&data)?;
    if i == 0 {
        fs::write(data.join("found-cluster"), "")?;
    }

    let settings = folder.join("installed.toml");
    let text = fs::read_to_string(folder.join("node.toml"))?
        .replace("/etc/meridian", &folder.to_string_lossy())
        .replace("/var/lib/meridian", &data.to_string_lossy());
    fs::write(&settings, text)?;

    let settings = settings.to_string_lossy();
    let arguments = ["server", "--config", &settings, "--region", region(i, config.members)];
    Ok(Member {
        process: Process::new(root.join(format!("{name}.log"))),
        paused: false,
        program: config.program.clone(),
        arguments: arguments.map(String::from).into(),
        data,
        segment_bytes: SEGMENT_BYTES,
        volume: None,
        host: Some(name),
    })
}

/// Copies the authority from the recovery file to the files that `meridian certificate` reads.
fn copy_authority(root: &Path) -> io::Result<()> {
    let recovery = fs::read_to_string(root.join("meridian-setup/recovery.toml"))?;
    let recovery: toml::Table = recovery.parse().map_err(io::Error::other)?;

    fs::create_dir(root.join("identity"))?;
    for (field, file) in [("certificate", "ca.pem"), ("key", "ca-key.pem")] {
        let text = recovery.get("authority").and_then(|authority| authority.get(field)?.as_str());
        let text = text.ok_or_else(|| io::Error::other(format!("the authority has no {field}")))?;
        fs::write(root.join("identity").join(file), text)?;
    }
    Ok(())
}

/// Runs commands of the operator, in which `$0` is the program.
async fn shell(config: &ClusterConfig, root: &Path, script: &str) -> Result<(), ClusterError> {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).arg(&config.program).current_dir(root);
    let output = command.output().await.map_err(|error| ClusterError::Io("start of sh", error))?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(ClusterError::Request(format!("`{}` failed: {errors}", script.trim())))
}
