//! Archives of the data of stopped members: their real log, and full backups at any entry.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_archive::encryption::Identity;
use meridian_archive::full::{Source, upload};
use meridian_archive::log::{CommitTimes, LogWriter, Writer};
use meridian_archive::{Access, Archive, Keys, Lineage, Location};
use meridian_cli::recover::time;
use meridian_domain::revision::LogId;
use meridian_member::directory::Directory;
use meridian_raft::offline;
use meridian_storage::disk::{Disk, OsDisk, ReadOnlyDisk};
use meridian_storage::history::{self, History};
use meridian_storage::machine::outline::Outline;
use meridian_storage::machine::{self, Machine};
use meridian_storage::row::Rows;
use meridian_storage::seal::Plain;
use meridian_storage::snapshot;
use meridian_storage::store::Digest;
use meridian_storage::wal::offline::OfflineLog;

use crate::healing::processes::Processes;

/// When the first entry was committed. Each entry takes a second.
const START_MS: u64 = 1_700_000_000_000;

/// An archive in a folder.
pub struct FolderArchive {
    pub folder: PathBuf,
    /// The file with the private key.
    pub identity: PathBuf,
    pub archive: Archive,
    /// The revision of the tenant `default` after each entry, from entry 1.
    revisions: Vec<i64>,
    /// The state hash after each entry.
    digests: Vec<Digest>,
}

impl FolderArchive {
    /// Archives the log of a stopped member up to the entry `last`, with full backups after the entries `fulls`. The log
    /// must begin with entry 1.
    pub async fn create(cluster: &Processes, at: usize, fulls: &[u64], last: Option<u64>) -> Self {
        let directory = Directory::open_stopped(&cluster.members[at].data).unwrap();
        let ids = directory.identity().unwrap().unwrap().ids().unwrap();
        let log = OfflineLog::open(
            &ReadOnlyDisk::new(),
            Arc::new(Plain),
            &directory.wal(),
            LogId::default(),
        );
        let (log, mut entries) = (log.unwrap().unwrap(), vec![]);
        // A long log is read in several parts.
        while let part @ [_, ..] = &log.entries_after(entries.len() as u64, usize::MAX).unwrap()[..]
        {
            entries.extend_from_slice(part);
        }
        entries.truncate(last.map_or(usize::MAX, |last| last as usize));

        // The same state as that of the member, with all its hashes.
        let disk: Arc<dyn Disk> = Arc::new(OsDisk::new());
        let folder = cluster.dir.path().join("backups");
        std::fs::create_dir_all(&folder).unwrap();
        let history = History::in_memory(history::Settings::default()).unwrap();
        let mut machine = Machine::new(history.clone(), machine::Settings::default());
        let (mut digests, mut revisions, mut snapshots) = (vec![], vec![], vec![]);
        let mut times = CommitTimes::default();
        for entry in &entries {
            offline::apply(entry, &mut machine).unwrap();
            machine.publish();
            digests.push(machine.digest());
            let default = machine.store().tenant_named("default").unwrap();
            revisions.push(default.root().revision());
            let index = entry.log_id.index;
            times.record(index, time_of(index));
            if fulls.contains(&index) {
                let (dir, pin) = (cluster.dir.path().join("snapshots"), history.pin());
                let frozen = machine.freeze();
                let file = snapshot::write(&*disk, &dir, ids.cluster, &frozen, &pin);
                snapshots.push(file.unwrap());
            }
        }

        let private = Identity::generate().unwrap();
        let identity = cluster.dir.path().join("backup-key.txt");
        std::fs::write(&identity, private.to_secret_text().unwrap()).unwrap();
        let keys = Keys {
            recipients: vec![private.recipient().clone()],
            identities: vec![private],
            ..Keys::default()
        };
        let lineage = Lineage { cluster: ids.cluster, epoch: 0 };
        let store = Location::Folder(folder.clone()).open(&Access::default());
        let archive = Archive::new(store.unwrap(), lineage, keys);
        let writer = Writer { member: ids.member, appointment: 1 };
        let mut log = LogWriter::open(&archive, writer).await.unwrap();
        while log.tail().last.index < entries.len() as u64 {
            let rest = entries[log.tail().last.index as usize..].iter().take(7);
            let batches = times.cut(rest.cloned().collect(), &digests);
            log.append(batches).await.unwrap();
        }
        for snapshot in snapshots {
            let source = Source {
                disk: Arc::clone(&disk),
                time_ms: time_of(snapshot.applied.index),
                created_ms: time_of(snapshot.applied.index),
                origin: None,
                snapshot,
                audit_parts: meridian_storage::audit::Parts::default(),
                version: "0.1.0".into(),
                log: log.tail().clone(),
            };
            upload(&archive, source).await.unwrap();
        }
        Self { folder, identity, archive, revisions, digests }
    }

    /// Whether the state hash in a snapshot file of the member is that of the archive.
    pub fn has_state_of(&self, file: &Path) -> bool {
        let mut rows = snapshot::open(&ReadOnlyDisk::new(), file).unwrap();
        let outline = Outline::read(&rows.facts().unwrap()).unwrap();
        let archived = &self.digests[rows.applied().index as usize - 1];
        (archived.applied, archived.hash) == (rows.applied(), outline.hash)
    }

    /// The last entry.
    pub fn last(&self) -> u64 {
        self.revisions.len() as u64
    }

    /// The entry with which the tenant `default` reached a revision.
    pub fn index_of(&self, revision: i64) -> u64 {
        let before = self.revisions.partition_point(|at| *at < revision);
        before as u64 + 1
    }

    /// The options that name the archive.
    pub fn options(&self) -> [String; 4] {
        let text = |path: &Path| path.display().to_string();
        let (folder, identity) = (text(&self.folder), text(&self.identity));
        ["--from".into(), folder, "--identity".into(), identity]
    }
}

/// When an entry was committed.
fn time_of(index: u64) -> u64 {
    START_MS + index * 1_000
}

/// A time between an entry and the next one, as an argument.
pub fn time_after(index: u64) -> String {
    time(time_of(index) + 500)
}
