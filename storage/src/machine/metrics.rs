//! Counters of applied writes, with etcd's names.

use std::sync::LazyLock;

use meridian_core::changes::Changes;
use prometheus::{IntCounter, register_int_counter};

static PUTS: LazyLock<IntCounter> =
    LazyLock::new(|| counter("etcd_mvcc_put_total", "Total number of puts seen by this member."));

static DELETES: LazyLock<IntCounter> = LazyLock::new(|| {
    counter("etcd_mvcc_delete_total", "Total number of deletes seen by this member.")
});

/// Registers the counters, so that they are exported before the first write.
pub(super) fn begin() {
    LazyLock::force(&PUTS);
    LazyLock::force(&DELETES);
}

/// Counts the keys a transaction changed.
pub(super) fn count(changes: &Changes) {
    let deletes = changes.rows.iter().filter(|row| row.is_delete()).count();
    PUTS.inc_by((changes.rows.len() - deletes) as u64);
    DELETES.inc_by(deletes as u64);
}

#[expect(clippy::expect_used, reason = "names are constants of this file, each used once")]
fn counter(name: &str, help: &str) -> IntCounter {
    register_int_counter!(name, help).expect("the name is valid and unique")
}
