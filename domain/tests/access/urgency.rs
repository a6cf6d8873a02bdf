//! Which reads must not run on the threads that serve connections, and which writes a full store accepts.

use meridian_domain::access::Principal;
use meridian_domain::checks::CHECKS;
use meridian_domain::level;
use meridian_domain::overdue::HoldOverdue;
use meridian_domain::plan::plan;
use meridian_domain::query::Read as _;
use meridian_domain::reserve::REVOCATION_BYTES;
use test_tenant::TestTenant;

use super::*;

#[test]
fn reads_of_old_versions_and_of_the_keys_of_a_lease_are_heavy() {
    let mut tenant = TestTenant::empty();
    tenant.put("a", "1", 0);
    tenant.put("a", "2", 0);

    // This tenant has no old versions in memory.
    let (present, old) = (tenant.revision, tenant.revision - 1);
    for range in ["a", "a..c"] {
        for (revision, is_heavy) in [(0, false), (present, false), (old, true)] {
            let read = query::Range(Range { revision, ..Range::of(Space::RAW, keys(range)) });
            assert_eq!(read.is_heavy(&tenant), is_heavy, "{range} at {revision}");
        }
    }
    for keys in [false, true] {
        assert_eq!(query::Lease { id: 1, keys }.is_heavy(&tenant), keys);
    }
}

/// Older members cannot read a proposal with a reserve.
#[test]
fn the_halt_after_a_restore_needs_no_space_and_has_a_reserve_only_above_a_quota() {
    for (quota_bytes, level, reserve) in [
        (1, level::STOP_RESERVE, Some(REVOCATION_BYTES)),
        (1, level::STOP_RESERVE - 1, None),
        (0, level::STOP_RESERVE, None),
    ] {
        let mut tenant = TestTenant::empty();
        (tenant.record.quota.bytes, tenant.level) = (quota_bytes, level);
        let halt = Intent::feature(HoldOverdue { kinds: vec!["rollouts"] });
        let planned = plan(&CHECKS, tenant.call(&Principal::System), halt).unwrap();
        assert!(planned.needs_no_space);
        assert_eq!(planned.guards.reserve_bytes, reserve, "{quota_bytes} at level {level}");
    }
}
