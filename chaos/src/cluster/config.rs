//! The configuration of a cluster, and the preparation of everything that its members need.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use test_support::launcher::Process;

use super::certificate::CertificateAuthority;
use super::endpoints::Endpoints;
use super::flags::{self, MemberFlags};
use super::interposer::Interposer;
use super::links::Links;
use super::volume::Volume;
use super::{Cluster, ClusterError, Member, Product};

/// The regions of the members, if there are several. The first one is preferred for the leader.
pub const REGIONS: [&str; 3] = ["eu-west", "eu-central", "eu-north"];
/// The name of the target whose credentials are rotated.
pub const ROTATION_TARGET: &str = "chaos";
/// Runs are short, and a log that often continues in a new file is tested more thoroughly.
const SEGMENT_BYTES: u32 = 4 << 20;

/// The region of a member: of five members, two are in the first region, two in the second and one in the third.
pub fn region(member: usize, members: usize) -> &'static str {
    let at = member * REGIONS.len() / members.max(1);
    REGIONS.get(at).copied().unwrap_or_default()
}

/// The parameters of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The product under test.
    pub product: Product,
    pub program: PathBuf,
    /// The number of members.
    pub members: usize,
    /// The directory in which to keep data directories and logs.
    pub keep: Option<PathBuf>,
    /// Whether members are connected through links that can be cut.
    pub links: bool,
    /// Whether the members come from `meridian init`, and run in the regions of the test bed.
    pub regions: bool,
    /// Whether the members' disks and clocks can have faults.
    pub interposer: bool,
    /// Whether these disks report flushes that they did not do.
    pub lying_disks: bool,
    /// Whether all ports use TLS.
    pub encrypted: bool,
    /// Whether the members have keys for secrets, and a target for rotations.
    pub has_secrets: bool,
    /// Whether the last member has neither, and does not encrypt its files.
    pub last_has_no_keys: bool,
    /// The size of a separate file system for each member, in bytes.
    pub volume_bytes: Option<u64>,
}

impl Cluster {
    /// Prepares everything except the processes of the members.
    pub async fn prepare(config: &ClusterConfig) -> Result<Self, ClusterError> {
        let count = config.members;
        let (root, dir) = root(config.keep.as_deref())?;
        let authority = config
            .encrypted
            .then(|| CertificateAuthority::create(&root.join("tls"), count))
            .transpose()?;
        let scheme = if authority.is_some() { "https" } else { "http" };
        let url = |port: &u16| format!("{scheme}://127.0.0.1:{port}");
        let ports = (0..count * 2).map(|_| test_support::ports::free()).collect::<Vec<_>>();
        let (client_ports, peer_ports) = ports.split_at(count);
        let links = if config.links { Some(Links::start(peer_ports).await?) } else { None };
        let advertised: Vec<String> = match &links {
            Some(links) => links.ports().iter().map(url).collect(),
            None => peer_ports.iter().map(url).collect(),
        };
        let peers = advertised.iter().enumerate();
        let initial: Vec<String> = peers.map(|(i, peer)| format!("m{i}={peer}")).collect();
        let initial = initial.join(",");
        let interposer = config
            .interposer
            .then(|| Interposer::build(&root, count, config.lying_disks))
            .transpose()?;
        let target = config.has_secrets.then(|| RotationFiles::write(&root));
        let target = target.transpose()?;
        let mut members = vec![];
        for (i, (client, peer)) in client_ports.iter().zip(peer_ports).enumerate() {
            let folder = root.join(format!("m{i}"));
            std::fs::create_dir_all(&folder).map_err(|e| ClusterError::Io("directory", e))?;
            let volume = config.volume_bytes;
            let volume = volume.map(|bytes| Volume::mount(&folder, bytes));
            let data = folder.join("data");
            let identity = authority.as_ref().map(|a| a.folder(i));
            let member_flags = MemberFlags {
                name: &format!("m{i}"),
                data: &data,
                client: &url(client),
                peer: &url(peer),
                advertised: advertised.get(i).map_or("", String::as_str),
                initial: &initial,
                identity: identity.as_deref(),
            };
            let has_keys = !config.last_has_no_keys || i + 1 < count;
            let secret_flags = target.iter().filter(|_| has_keys);
            let secret_flags = secret_flags.flat_map(|target| &target.flags);
            members.push(Member {
                process: Process::new(root.join(format!("m{i}.log"))),
                paused: false,
                program: config.program.clone(),
                arguments: flags::flags(config.product, &member_flags)
                    .into_iter()
                    .chain(secret_flags.cloned())
                    .collect(),
                data,
                segment_bytes: SEGMENT_BYTES,
                volume: volume.transpose()?,
                host: None,
            });
        }
        let clients = client_ports.iter().map(url).collect();
        Ok(Self {
            members,
            endpoints: Endpoints::new(
                clients,
                authority.as_ref().map(CertificateAuthority::client),
            ),
            links,
            network: None,
            interposer,
            authority,
            target_port: target.map(|target| target.port),
            unexpected_stops: vec![],
            _dir: dir,
        })
    }
}

/// The settings of members that rotate credentials.
struct RotationFiles {
    /// The port of the target.
    port: u16,
    flags: Vec<String>,
}

impl RotationFiles {
    fn write(root: &Path) -> Result<Self, ClusterError> {
        let port = test_support::ports::free();
        let [secret, key, settings] =
            ["target-secret", "cluster.key", "meridian.toml"].map(|name| root.join(name));
        let target = format!(
            "[[rotation.targets]]\nname = \"{ROTATION_TARGET}\"\nwebhook = {{ url = \"http://127.0.0.1:{port}/\", secret-file = \"{}\" }}\n",
            secret.display()
        );
        // 32 bytes for each of them.
        let random = || format!("{:064x}", rand::random::<u128>());
        for (path, content) in [(&secret, random()), (&key, random()), (&settings, target)] {
            let written = std::fs::write(path, content)
                .and_then(|()| std::fs::set_permissions(path, Permissions::from_mode(0o600)));
            written.map_err(|e| ClusterError::Io("settings", e))?;
        }
        let flags = [("--config", &settings), ("--encryption-key-file", &key)];
        let flags = flags.map(|(flag, path)| [flag.to_owned(), path.display().to_string()]);
        Ok(Self { port, flags: flags.concat() })
    }
}

/// The root directory of a run, with all symbolic links resolved, and the guard that removes it.
pub(super) fn root(
    keep: Option<&Path>,
) -> Result<(PathBuf, Option<tempfile::TempDir>), ClusterError> {
    let failed = |e| ClusterError::Io("directory", e);
    let (root, dir) = match keep {
        Some(keep) => (keep.to_path_buf(), None),
        None => {
            let dir = tempfile::tempdir().map_err(failed)?;
            (dir.path().to_path_buf(), Some(dir))
        }
    };
    std::fs::create_dir_all(&root).map_err(failed)?;
    Ok((root.canonicalize().map_err(failed)?, dir))
}
