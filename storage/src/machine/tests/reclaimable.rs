//! The bytes that a compaction frees, compared with their prediction.

use meridian_core::command::Command;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Delete;
use meridian_core::txn::{Op, Txn};

use super::Rig;
use crate::mvcc::reclaimable::revision_keeping;

fn old_bytes(rig: &Rig) -> u64 {
    let root = rig.tenant().root();
    root.stored_bytes() - root.usage().bytes
}

#[test]
fn a_compaction_frees_what_was_asked_for_and_little_more() {
    const LARGEST: u64 = 20_000;

    // More revisions than buckets, with deletions and a few large values among small ones.
    let mut rig = Rig::new();
    for n in 0..2_500 {
        let size = if n % 401 == 0 { LARGEST as usize - 300 } else { n % 50 };
        let key = format!("k{}", n * n % 17);
        rig.put(&key, &"x".repeat(size));
        if n % 31 == 0 {
            let delete = Delete { space: Space::RAW, range: KeyRange::all(), prev_kv: false };
            rig.run(Command::Txn(Txn::single(Op::Delete(delete))));
        }
    }

    for percent in [99, 90, 50, 97, 10, 0] {
        let before = old_bytes(&rig);
        let kept = before * percent / 100;
        let revision = revision_keeping(&rig.tenant().root(), kept);
        rig.run(Command::Compact { revision });
        let again = revision_keeping(&rig.tenant().root(), kept);
        assert_eq!(again, revision, "versions that await their removal count as freed");

        while rig.machine.reclaim(100) {}
        let after = old_bytes(&rig);
        assert!(after <= kept, "{after} of {before} bytes are left, instead of {kept}");
        assert!(kept - after <= (before - kept) / 16 + 2 * LARGEST, "{after} instead of {kept}");
        assert_eq!(revision_keeping(&rig.tenant().root(), after), revision);
    }
}
