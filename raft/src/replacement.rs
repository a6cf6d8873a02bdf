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
//! [`ClusterFacts::replacement_proof`]: meridian_storage::store::ClusterFacts::replacement_proof

use meridian_core::view::ClusterView;
use meridian_record::peer::Replacement;
use meridian_storage::store::Store;

/// The message of a member of the cluster `own` to a member of the cluster `old`; `None` if it does not replace that one.
pub fn announce(store: &Store, own: u64, old: u64) -> Option<Replacement> {
    let cluster = store.cluster();
    if !cluster.replaces(old) {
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
