//! How members of a lost cluster learn that another one has replaced it.
//!
//! A majority that was only cut off elects a leader when it returns, and accepts writes that the new cluster never gets. Its members
//! dial all peer URLs that they know, and a member of the new cluster usually has one of them:
//!
//! ```text
//!   member of the old cluster --Hello { cluster }------------------> member of the new one
//!                             <--rejection { Replacement }--------- if an operator has named the old cluster as lost
//!   valid, and of a higher epoch: stops for good
//! ```
//!
//! A healthy cluster must not stop because of another one that is in its way:
//! - Members of the new cluster never dial those of the old one. So a copy for tests on other hosts does not reach them.
//! - The proof needs a secret from the data of the old cluster ([`ClusterFacts::replacement_proof`]).
//! - The epoch is higher, so an earlier state of the same data proves nothing.
//! - Restoring or recovering data is not sufficient: an operator must name the cluster that was lost.
//!
//! A recovery replaces its source even while it is muted, unless it is a rehearsal on other hosts. Otherwise, clients
//! would write to two clusters behind the same endpoints.
//!
//! A muted cluster needs no such protection, and the next recovery on its hosts may not know it, as after a forgotten
//! rehearsal. So it also stops when a cluster with the same data answers in the place of one of its own members
//! ([`gives_way`]).
//!
//! [`ClusterFacts::replacement_proof`]: meridian_storage::store::ClusterFacts::replacement_proof

use meridian_core::view::ClusterView;
use meridian_record::peer::Replacement;
use meridian_storage::store::Store;

use crate::settings::Provenance;

/// In a proof, stands for the id of the old cluster. No cluster has it.
const ANY_CLUSTER: u64 = 0;

/// The message of a member of the cluster `own` to a member of the cluster `old`; `None` if it does not replace that one.
pub fn announce(store: &Store, provenance: &Provenance, own: u64, old: u64) -> Option<Replacement> {
    let cluster = store.cluster();
    // Only the member that was recovered knows that its muted cluster is no rehearsal. Its data can
    // be older than the cluster `old`, if that was recovered, too.
    let is_successor = provenance.restored_from.is_some() && !provenance.is_copy;
    if !(cluster.replaces(old) || is_successor && cluster.has_recorded_loss(old)) {
        return None;
    }
    let epoch = cluster.epoch().number;
    let proof = cluster.replacement_proof(old, own, epoch)?;
    Some(Replacement { epoch, proof: proof.to_vec().into(), last_index: 0 })
}

/// Whether the cluster `new` has replaced the cluster `own` of this member.
pub fn is_valid(store: &Store, own: u64, new: u64, replacement: &Replacement) -> bool {
    let cluster = store.cluster();
    let epoch = replacement.epoch;
    let expected = cluster.replacement_proof(own, new, epoch);
    epoch > cluster.epoch().number
        && expected.is_some_and(|expected| replacement.proof[..] == expected[..])
}

/// The message of a member of the cluster `own` to those of any other one.
pub fn prove_data(store: &Store, own: u64) -> Option<Replacement> {
    let cluster = store.cluster();
    let epoch = cluster.epoch().number;
    let proof = cluster.replacement_proof(ANY_CLUSTER, own, epoch)?;
    Some(Replacement { epoch, proof: proof.to_vec().into(), last_index: 0 })
}

/// Whether this cluster stops because the cluster `new` answers at the peer URL of its `member`.
pub fn gives_way(store: &Store, member: u64, new: u64, same_data: &Replacement) -> bool {
    let cluster = store.cluster();
    // `snapshot restore` lists members whose hosts may still run the original.
    let has_run = cluster.member_records().iter().any(|record| record.id == member);
    let expected = cluster.replacement_proof(ANY_CLUSTER, new, same_data.epoch);
    cluster.is_muted()
        && has_run
        && !cluster.has_recorded_loss(new)
        && expected.is_some_and(|expected| same_data.proof[..] == expected[..])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use bytes::Bytes;
    use meridian_core::command::{AdminCommand, Command, Guards, Proposal};
    use meridian_core::epoch::{Epoch, replaced_key};
    use meridian_core::key::Space;
    use meridian_core::level;
    use meridian_core::name::TenantId;
    use meridian_core::revision::LogId;
    use meridian_core::stamp::Stamp;
    use meridian_core::txn::{Op, Txn};
    use meridian_record::proposal;
    use meridian_storage::fault::Fault;
    use meridian_storage::history::{self, History};
    use meridian_storage::machine::{self, Machine, with_epoch};
    use meridian_storage::row::{Rows, Version};
    use meridian_storage::snapshot::SnapshotState as _;

    use super::*;

    const LOST: u64 = 7;

    /// A state without keys.
    struct Facts(Vec<(Bytes, Bytes)>);

    impl Rows for Facts {
        fn applied(&self) -> LogId {
            LogId::default()
        }

        fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
            Ok(self.0.clone())
        }

        fn versions(
            &mut self,
            _: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
        ) -> Result<(), Fault> {
            Ok(())
        }
    }

    /// A restored cluster that will replace [`LOST`] after its activation.
    fn muted_replacement() -> Store {
        let history = || History::in_memory(history::Settings::default()).unwrap();
        let empty = Machine::new(history(), machine::Settings::default()).freeze();
        let mut rows =
            Facts(with_epoch(empty.facts().to_vec(), Epoch { number: 1, begins_muted: true }));
        let mut machine =
            Machine::load(&mut rows, history(), machine::Settings::default()).unwrap();

        let secret =
            Command::Admin(AdminCommand::LevelRaise { level: level::NEWEST, salt: [1; 32] });
        let loss =
            Command::Txn(Txn::single(Op::put(Space::CLUSTER, replaced_key(LOST), "1".into())));
        for (index, (tenant, command)) in
            (1..).zip([(TenantId::SYSTEM, secret), (TenantId::DEFAULT, loss)])
        {
            let (actor, stamp, guards) = ("test".into(), Stamp::default(), Guards::default());
            let proposal = Proposal { tenant, request_id: None, actor, stamp, guards, command };
            machine.apply(LogId { term: 1, index }, &proposal::encode(&proposal));
        }
        machine.publish();
        machine.store()
    }

    #[test]
    fn only_the_recovered_member_announces_a_muted_cluster_and_only_to_the_lost_one() {
        let store = muted_replacement();
        for (restored_from, is_copy, is_announced) in
            [(Some((LOST, 1)), false, true), (Some((LOST, 1)), true, false), (None, false, false)]
        {
            let provenance = Provenance { restored_from, is_copy, ..Provenance::default() };
            assert_eq!(
                announce(&store, &provenance, 1, LOST).is_some(),
                is_announced,
                "{provenance:?}"
            );
            assert!(announce(&store, &provenance, 1, LOST + 1).is_none());
        }
    }
}
