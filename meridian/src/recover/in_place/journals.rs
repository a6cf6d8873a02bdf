//! Reports the audit journals of members that joined after the restored state.
//!
//! That state has no position for them, so `meridian audit gaps` would not miss their records.

use std::collections::BTreeSet;

use meridian_domain::command::{AdminCommand, Command};
use meridian_domain::level;
use meridian_domain::view::ClusterView as _;
use meridian_raft::offline;
use meridian_server::background::former_journals::UNKNOWN_INCARNATION;
use meridian_storage::machine::Machine;

use super::copies::Comparison;

/// The commands that register an empty journal for each member that only later copies know.
pub(super) fn of_later_members(comparison: &Comparison, restored: &Machine) -> Vec<Command> {
    let (best, cluster) = (&comparison.best, restored.store().cluster());
    if cluster.level() < level::AUDIT {
        return vec![];
    }

    // A member of an older copy may have closed its journal, which must not be sent again.
    let later = comparison.others.iter().filter(|copy| {
        copy.epoch > best.epoch || copy.lineage() == best.lineage() && best.lacks(copy.last)
    });
    let members = later.flat_map(|copy| offline::members(&copy.membership).unwrap_or_default());
    let mut ids: BTreeSet<u64> = members.map(|member| member.id).collect();
    for journal in cluster.journals() {
        ids.remove(&journal.node);
    }

    let register = |node| AdminCommand::AuditBatch {
        node,
        incarnation: UNKNOWN_INCARNATION,
        first_seq: 1,
        records: vec![],
    };
    ids.into_iter().map(register).map(Command::Admin).collect()
}
