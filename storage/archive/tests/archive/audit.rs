//! The parts of audit trails are archived once, and kept as long as a full backup uses them.

use std::sync::Arc;

use meridian_archive::encryption::Identity;
use meridian_archive::full::Full;
use meridian_archive::full::audit::{Scope, download, verify};
use meridian_archive::log::LogWriter;
use meridian_archive::retention::{Policy, sweep};
use meridian_archive::{Archive, ArchiveError, Catalog, Keys, Store};
use meridian_core::command::AdminCommand;
use meridian_core::level;
use meridian_storage::audit::{Parts, Reference};
use meridian_storage::disk::FaultyDisk;
use object_store::ObjectStore;
use object_store::memory::InMemory;

use crate::cluster::{Cluster, LINEAGE, archive, keys, writer};
use crate::damage::signing;
use crate::faults::{Fault, FaultyStore};

const FOLDER: &str = "7f3a/0/audit";

async fn audited(archive: &Archive) -> (Cluster, LogWriter) {
    let mut cluster = Cluster::new();
    cluster.administer(AdminCommand::LevelRaise { level: level::AUDIT_PARTS, salt: [7; 32] });
    cluster.administer(AdminCommand::AuditSwitch { on: true });
    (cluster, LogWriter::open(archive, writer(1, 1)).await.unwrap())
}

/// Adds records and archives a full backup.
async fn back_up(
    archive: &Archive,
    (cluster, log): &mut (Cluster, LogWriter),
    records: usize,
) -> (Full, Reference) {
    for _ in 0..records {
        cluster.administer(AdminCommand::AuditSwitch { on: true });
    }
    let reference = cluster.seal();
    cluster.archive_log(log, 1_000).await.unwrap();
    cluster.archive_full(archive, log).await.unwrap();
    (Catalog::load(archive).await.unwrap().fulls.pop().unwrap(), reference)
}

async fn objects(archive: &Archive) -> Vec<String> {
    let items = archive.store().list(FOLDER, None).await.unwrap();
    items.into_iter().map(|item| format!("{FOLDER}/{}", item.name)).collect()
}

/// Downloads the parts of a backup. Returns the number of bodies that they have.
async fn restored_bodies(archive: &Archive, (full, reference): &(Full, Reference)) -> u64 {
    let parts = Parts::open(Arc::new(FaultyDisk::new()), "/restored".into()).unwrap();
    download(archive, full, &parts, std::slice::from_ref(reference)).await.unwrap();
    parts.of(reference).iter().map(|id| id.to - id.first_body).sum()
}

#[tokio::test]
async fn a_part_is_stored_once_and_its_bodies_leave_with_the_last_backup_that_has_them() {
    let stored: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let dated = FaultyStore::new(&stored, Fault::Dated);
    let archive = archive(Arc::clone(&dated) as _);
    let mut member = audited(&archive).await;
    let first = back_up(&archive, &mut member, 300).await;
    let second = back_up(&archive, &mut member, 300).await;
    assert_eq!(objects(&archive).await.len(), 2);

    member.0.administer(AdminCommand::AuditPrune { cluster: false, before: 256 });
    let mut pruned = back_up(&archive, &mut member, 1).await;
    assert_eq!(objects(&archive).await.len(), 3);
    for (backup, bodies) in [(&first, 256), (&second, 512), (&pruned, 256)] {
        assert_eq!(restored_bodies(&archive, backup).await, bodies);
    }

    let policy = Policy { log_days: 1, daily: 2, weekly: 0, monthly: 0, yearly: 0 };
    for _ in 0..8 {
        dated.pass(24 * 60);
        member.0.now_ms += 24 * 3_600_000;
        pruned = back_up(&archive, &mut member, 1).await;
        sweep(&archive, &policy).await.unwrap();
        for full in Catalog::load(&archive).await.unwrap().fulls {
            verify(&archive, &full, Scope::All).await.unwrap();
        }
    }
    assert_eq!(objects(&archive).await.len(), 2);
    assert_eq!(restored_bodies(&archive, &pruned).await, 256);
}

#[tokio::test]
async fn a_missing_or_exchanged_part_is_reported_and_the_next_backup_repairs_it() {
    let archive = archive(Arc::new(InMemory::new()));
    let mut member = audited(&archive).await;
    back_up(&archive, &mut member, 300).await;
    let backup = back_up(&archive, &mut member, 300).await;
    let [older, newer] = objects(&archive).await.try_into().unwrap();

    for is_exchanged in [false, true] {
        archive.store().delete(vec![older.clone()]).await.unwrap();
        if is_exchanged {
            let other = archive.store().read(&newer).await.unwrap().unwrap();
            archive.store().create(&older, other).await.unwrap();
        }
        let error = meridian_archive::verify(&archive, &backup.0).await.unwrap_err();
        assert!(matches!(error, ArchiveError::Damaged { .. }), "{error}");
        assert_eq!(restored_bodies(&archive, &backup).await, 256);

        assert!(verify(&archive, &backup.0, Scope::Daily { now_ms: 0 }).await.is_err());
        back_up(&archive, &mut member, 1).await;
        assert_eq!(restored_bodies(&archive, &backup).await, 512);
    }
}

#[tokio::test]
async fn a_signed_backup_restores_parts_that_were_archived_with_other_keys() {
    let recipients = vec![Identity::generate().unwrap().recipient().clone()];
    for (earlier, is_shared) in
        [(keys(), true), (signing("former"), true), (Keys { recipients, ..keys() }, false)]
    {
        let stored: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let open = |keys| Archive::new(Store::new(Arc::clone(&stored), ""), LINEAGE, keys);
        let earlier = open(earlier);
        let mut member = audited(&earlier).await;
        back_up(&earlier, &mut member, 260).await;

        let present = signing("present");
        let reader = open(Keys { trusted: present.trusted.clone(), ..keys() });
        let backup = back_up(&open(Keys { trusted: vec![], ..present }), &mut member, 260).await;
        verify(&reader, &backup.0, Scope::All).await.unwrap();
        assert_eq!(restored_bodies(&reader, &backup).await, 512);

        // Without the newer part, only a signature proves the older one.
        let mut newer = objects(&reader).await;
        newer.retain(|name| name.contains("-000000000512_"));
        reader.store().delete(newer).await.unwrap();
        assert_eq!(restored_bodies(&reader, &backup).await, if is_shared { 0 } else { 256 });
    }
}

#[tokio::test]
async fn an_unsigned_part_of_another_trail_or_without_its_bodies_is_not_restored() {
    let stored: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let unsigned = archive(Arc::clone(&stored));
    let reader = Archive::new(Store::new(stored, ""), LINEAGE, signing("present"));
    let mut member = audited(&unsigned).await;
    let backup = back_up(&unsigned, &mut member, 260).await;
    assert_eq!(restored_bodies(&reader, &backup).await, 256);

    let mut other = backup.clone();
    other.1.sealed = meridian_audit::tree::Tree::from_parts(256, vec![[1; 32]]).unwrap();
    assert_eq!(restored_bodies(&reader, &other).await, 0);

    unsigned.store().delete(objects(&unsigned).await).await.unwrap();
    member.0.administer(AdminCommand::AuditPrune { cluster: false, before: 256 });
    back_up(&unsigned, &mut member, 1).await;
    let parts = Parts::open(Arc::new(FaultyDisk::new()), "/restored".into()).unwrap();
    download(&reader, &backup.0, &parts, std::slice::from_ref(&backup.1)).await.unwrap();
    assert_eq!(parts.gaps(&backup.1).len(), 1);
}
