//! Backups, restores and recoveries, with the commands that an operator uses. etcd has no figures here.
//!
//! | row | measured |
//! |---|---|
//! | `backups` | puts while a cluster writes backups, compared with paused backups |
//! | `majority-lost` | from the start of `recover` to the first write; until the lost members have stopped after their return |
//! | `all-lost` | the same from the archive only, and the age of the last restored write when the members were killed |
//! | `point-in-time` | `snapshot restore --at` |
//! | `tenant-swap` | restoring a tenant of 100,000 keys beside the running one, exchanging both, and the puts of others meanwhile |

use std::path::Path;
use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_runtime::clock::unix_ms;
use tonic::metadata::MetadataValue;

use crate::Arguments;
use crate::cluster::{Cluster, Product};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load;
use crate::rows::{configuration, fairness, memory, throughput};

/// A key pair that only this program uses.
const PUBLIC_KEY: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
const PRIVATE_KEY: &str =
    "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";

/// The number of keys in the rows that lose members.
const KEYS: u64 = 200_000;
/// The number of keys of the restored tenant.
const TENANT_KEYS: u64 = 100_000;
/// Longer than the delay with which entries are archived.
const ARCHIVE_DELAY: Duration = Duration::from_secs(3);
/// The time in which the entries of a pause must be archived.
const ARCHIVE_TIMEOUT: Duration = Duration::from_mins(2);

/// The state of backups during a load.
enum BackupState {
    Paused,
    Writing,
    StorageAway,
}

/// An archive in a folder.
struct Archive {
    folder: String,
    identity: String,
}

impl Archive {
    /// Turns backups on and waits for the first verified full backup.
    async fn begin(cluster: &Cluster) -> Result<Self, BenchError> {
        let folder = cluster.dir().join("backups");
        std::fs::create_dir(&folder)?;
        let identity = cluster.dir().join("backup-key.txt");
        std::fs::write(&identity, PRIVATE_KEY)?;
        let archive = Self { folder: text(&folder), identity: text(&identity) };
        let set = ["backup", "set", "--location", &archive.folder];
        let set = [&set[..], &["--recipient", PUBLIC_KEY]].concat();
        cluster.command(0, &set).await?;
        cluster.command(0, &["backup", "verify", "--timeout", "100s"]).await?;
        Ok(archive)
    }

    fn options(&self) -> [&str; 4] {
        ["--from", &self.folder, "--identity", &self.identity]
    }
}

/// Waits until the entries are archived that were written while backups were paused.
async fn until_archived(cluster: &Cluster) -> Result<(), BenchError> {
    let client = configuration::client(cluster.url(0)?, "default")?;
    let deadline = Instant::now() + ARCHIVE_TIMEOUT;
    while client.backup_status().await?.lag >= ARCHIVE_DELAY {
        if Instant::now() >= deadline {
            return Err(BenchError::new("the log was not archived in time"));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Puts by 64 clients with and without backups, and while their storage does not answer.
pub async fn backups(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    use BackupState::{Paused, StorageAway, Writing};
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let archive = Archive::begin(&cluster).await?;
    let away = cluster.dir().join("away");
    let (mut with, mut without, mut alone) = (0.0, 0.0, 0.0);
    // Puts become slower as the history grows. In this order, that affects all states equally.
    for state in [Paused, Writing, StorageAway, StorageAway, Writing, Paused] {
        match state {
            Paused => {
                cluster.command(0, &["backup", "pause"]).await?;
                without += puts_per_second(&cluster, arguments).await?;
                cluster.command(0, &["backup", "resume"]).await?;
            }
            Writing => with += puts_per_second(&cluster, arguments).await?,
            StorageAway => {
                std::fs::rename(&archive.folder, &away)?;
                alone += puts_per_second(&cluster, arguments).await?;
                std::fs::rename(&away, &archive.folder)?;
            }
        }
        until_archived(&cluster).await?;
    }
    Ok(vec![
        ("op/s with / without", with / without),
        ("op/s while the storage is away / without", alone / without),
        ("op/s without", without / 2.0),
    ])
}

async fn puts_per_second(cluster: &Cluster, arguments: &Arguments) -> Result<f64, BenchError> {
    let puts = throughput::Load::put(64);
    let figures = throughput::on_cluster(cluster, puts, arguments.seconds()).await?;
    let per_second = figures.iter().find(|(name, _)| *name == "op/s");
    Ok(per_second.map_or(0.0, |(_, value)| *value))
}

/// Two of three members are lost: recovers from the data directory of the third.
pub async fn majority_lost(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let mut cluster = Cluster::start_plain(product, arguments).await?;
    memory::fill(&cluster, KEYS).await?;
    for member in 0..cluster.size() {
        cluster.kill(member)?;
    }
    let begun = Instant::now();
    let old = text(&cluster.data_dir(0));
    recover(&mut cluster, &["--data-dir", &old]).await?;
    let recovered = begun.elapsed();

    // The others return, and form a majority of the old cluster.
    for member in [1, 2] {
        cluster.spawn(member)?;
    }
    cluster.wait_ready(1).await?;
    let mut maintenance = MaintenanceClient::new(cluster.connect(1).await?);
    let status = maintenance.status(pb::StatusRequest {}).await?;
    let lost = status.into_inner().header.map_or(0, |h| h.cluster_id);
    let lost = format!("{lost:x}");
    let begun = Instant::now();
    let activate = ["recover", "activate", "--replaces", &lost];
    cluster.command(0, &activate).await?;
    for member in [1, 2] {
        cluster.wait_for_end(member).await?;
    }
    Ok(vec![
        ("s", recovered.as_secs_f64()),
        ("s until old members stop", begun.elapsed().as_secs_f64()),
    ])
}

/// All members are lost with their disks, while a client writes: recovers from the archive.
pub async fn all_lost(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let mut cluster = Cluster::start_plain(product, arguments).await?;
    memory::fill(&cluster, KEYS).await?;
    let archive = Archive::begin(&cluster).await?;
    let mut kv = KvClient::new(cluster.connect(0).await?);
    let begun = Instant::now();
    let mut last_ms = 0;
    while begun.elapsed() < arguments.seconds() {
        let now_ms = unix_ms();
        let put = pb::PutRequest {
            key: "written-at".into(),
            value: now_ms.to_string().into(),
            ..Default::default()
        };
        kv.put(put).await?;
        last_ms = now_ms;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    for member in 0..cluster.size() {
        cluster.kill(member)?;
        std::fs::remove_dir_all(cluster.data_dir(member))?;
    }
    let begun = Instant::now();
    let peer_url = cluster.flag(0, "--initial-advertise-peer-urls")?;
    let identity = ["--name", "m0", "--initial-cluster-token", "compare"];
    let url = ["--initial-advertise-peer-urls", &peer_url];
    let options = [&archive.options()[..], &identity, &url].concat();
    recover(&mut cluster, &options).await?;
    let recovered = begun.elapsed();
    let mut kv = KvClient::new(cluster.connect(0).await?);
    let range = pb::RangeRequest { key: "written-at".into(), ..Default::default() };
    let found = kv.range(range).await?.into_inner().kvs.into_iter().next();
    let restored_ms = found.and_then(|kv| std::str::from_utf8(&kv.value).ok()?.parse().ok());
    let restored_ms: u64 = restored_ms.ok_or_else(|| BenchError::new("no write was restored"))?;
    Ok(vec![
        ("RPO s", last_ms.saturating_sub(restored_ms) as f64 / 1000.0),
        ("RTO s", recovered.as_secs_f64()),
    ])
}

/// Creates a new cluster of the member 0 from the copies in `options`, and waits until it accepts a write.
async fn recover(cluster: &mut Cluster, options: &[&str]) -> Result<(), BenchError> {
    let new = text(&cluster.dir().join("recovered"));
    let apply = ["--timeout", "1s", "recover", "apply", "--new-data-dir", &new];
    cluster.command(0, &[&apply[..], options].concat()).await?;
    cluster.set_flag(0, "--data-dir", &new)?;
    cluster.spawn(0)?;
    cluster.wait_ready(0).await?;
    let put = pb::PutRequest { key: "recovered".into(), ..Default::default() };
    KvClient::new(cluster.connect(0).await?).put(put).await?;
    Ok(())
}

/// Restores the state after the last of many writes into a new data directory.
pub async fn point_in_time(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    let archive = Archive::begin(&cluster).await?;
    // The entries are after the full backup, so all of them are applied again.
    memory::fill(&cluster, KEYS).await?;
    tokio::time::sleep(ARCHIVE_DELAY).await;
    let filled = Instant::now();
    tokio::time::sleep(ARCHIVE_DELAY).await;
    let put = pb::PutRequest { key: "later".into(), ..Default::default() };
    KvClient::new(cluster.connect(0).await?).put(put).await?;
    tokio::time::sleep(ARCHIVE_DELAY).await;
    let begun = Instant::now();
    let at = format!("{}ms", filled.elapsed().as_millis());
    let new = text(&cluster.dir().join("restored"));
    let (peer_url, members) =
        (cluster.flag(0, "--initial-advertise-peer-urls")?, cluster.flag(0, "--initial-cluster")?);
    let restore = ["snapshot", "restore", "--at", &at, "--data-dir", &new];
    let identity = ["--name", "m0", "--initial-cluster", &members];
    let url = ["--initial-advertise-peer-urls", &peer_url];
    let words = [&restore[..], &archive.options(), &identity, &url].concat();
    cluster.command(0, &words).await?;
    let seconds = begun.elapsed().as_secs_f64();
    let bytes = KEYS as f64 * (load::KEY_BYTES + load::VALUE_BYTES) as f64;
    Ok(vec![("s", seconds), ("MB/s", bytes / 1e6 / seconds)])
}

/// All keys of a tenant are deleted by mistake. Restores the tenant beside itself and exchanges both, while another tenant
/// puts a hundred times per second.
pub async fn tenant_swap(product: Product, arguments: &Arguments) -> Result<Figures, BenchError> {
    if product == Product::Etcd {
        return Ok(vec![]);
    }
    let cluster = Cluster::start_plain(product, arguments).await?;
    for name in ["quiet", "shop"] {
        cluster.command(0, &["tenant", "create", name]).await?;
    }
    let archive = Archive::begin(&cluster).await?;
    fill_tenant(&cluster).await?;
    tokio::time::sleep(ARCHIVE_DELAY).await;

    let quiet = Some(MetadataValue::from_static("quiet"));
    let kv = KvClient::new(cluster.connect(1).await?);
    let without = fairness::paced_p99(&kv, &quiet, arguments.seconds).await?;
    let scratch = text(&cluster.dir().join("scratch"));
    let restore = ["tenant", "restore", "shop", "copy", "--scratch", &scratch];
    let restore = [&restore[..], &archive.options()].concat();
    let restore = async {
        let begun = Instant::now();
        cluster.command(0, &restore).await?;
        Ok::<_, BenchError>(begun.elapsed())
    };
    let (with, restored) = fairness::p99_during(&kv, &quiet, restore).await?;
    let delete = ["--tenant", "shop", "kv", "delete", "compare/", "--prefix"];
    cluster.command(0, &delete).await?;
    // Other members apply the deletion after the response, which delays writes as well.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let swap = async {
        let begun = Instant::now();
        let swap = ["tenant", "swap", "shop", "copy"];
        cluster.command(0, &swap).await?;
        let swapped = begun.elapsed();
        // The members may still be busy with it.
        tokio::time::sleep(Duration::from_secs(2)).await;
        Ok::<_, BenchError>(swapped)
    };
    let (during, swapped) = fairness::p99_during(&kv, &quiet, swap).await?;
    Ok(vec![
        ("restore s", restored.as_secs_f64()),
        ("others' p99 during the restore / without", with / without),
        ("swap ms", swapped.as_secs_f64() * 1000.0),
        ("others' p99 ms during the swap", during),
        ("others' p99 ms without", without),
    ])
}

async fn fill_tenant(cluster: &Cluster) -> Result<(), BenchError> {
    let channels = cluster.connections(6).await?;
    let clients: Vec<_> = channels.into_iter().map(KvClient::new).collect();
    load::fill(128, TENANT_KEYS, move |client, n| {
        let kv = clients.get(client % clients.len()).cloned();
        async move {
            let mut kv = kv.ok_or_else(|| BenchError::new("no connection"))?;
            let mut request = tonic::Request::new(pb::PutRequest {
                key: load::key(n),
                value: load::value(),
                ..Default::default()
            });
            let tenant = MetadataValue::from_static("shop");
            request.metadata_mut().insert("meridian-tenant", tenant);
            kv.put(request).await?;
            Ok(())
        }
    })
    .await
}
