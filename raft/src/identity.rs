//! Ids of clusters and members.
//!
//! The initial members of a cluster compute its ids from their flags, so they agree without talking to each
//! other. A member that is added later gets a random id. An id is never used again.
//!
//! ```text
//!   member id    hash of the member's peer URLs and the origin
//!   cluster id   hash of the ids of the initial members
//!
//!   origin of a new cluster        the token (--initial-cluster-token)
//!   origin of a restored cluster   the token, the hash of the backup, and by how much revisions were raised
//! ```
//!
//! So a restored cluster never has the ids of the cluster that was backed up, not even with the same flags, and members of
//! the old cluster are rejected by every member of the new one. Members that are restored separately from one file get
//! the same cluster id. Members that are restored from different files do not: their states differ, and they must not
//! replicate to each other. A random cluster id would be simpler, but some member would have to choose it and hand it to
//! the others before they start.
//!
//! A cluster that is recovered after the loss of a majority begins with one member, so its ids are random.
//!
//! Two clusters still share their ids if both are founded with the same flags, or both are restored from the same file
//! with the same flags. Then the instance, a random number in each data directory, keeps their members apart: see
//! [`crate::roster::Roster::admits`] and [`crate::network::lanes::Peers`].

use meridian_core::hex::hex;
use meridian_storage::mutant;
use sha2::{Digest, Sha256};

use crate::runtime;

/// The origin of a cluster that is restored from a backup, in place of its token. `content` is the SHA-256 of the
/// backup, `bump` by how much the restore raises revisions.
pub fn restored_origin(token: &str, content: &[u8; 32], bump: u64) -> String {
    if mutant::is_on("restored-cluster-keeps-ids") {
        return token.to_owned();
    }
    // No token on a command line contains a zero byte.
    format!("{token}\0restored\0{bump}\0{}", hex(content))
}

/// The id of an initial member: a hash of its peer URLs (in any order) and the origin of the cluster.
pub fn initial_member_id(peer_urls: &[String], origin: &str) -> u64 {
    let mut urls: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    urls.sort_unstable();
    let mut hash = Sha256::new();
    for url in urls {
        hash.update(url.as_bytes());
        hash.update([0]);
    }
    hash.update(origin.as_bytes());
    not_zero(&hash.finalize())
}

/// The id of a cluster: a hash of its initial members' ids, in any order.
pub fn cluster_id(member_ids: &[u64]) -> u64 {
    let mut ids = member_ids.to_vec();
    ids.sort_unstable();
    let mut hash = Sha256::new();
    for id in ids {
        hash.update(id.to_be_bytes());
    }
    not_zero(&hash.finalize())
}

/// A new random id for a member that is added, or for a data directory. Never zero.
pub fn random_id() -> u64 {
    runtime::random_range(1..=u64::MAX)
}

/// The first eight bytes of a hash; zero means "nobody" and is avoided.
fn not_zero(hash: &[u8]) -> u64 {
    hash.iter().take(8).fold(0, |id, byte| (id << 8) | u64::from(*byte)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_urls_and_members_does_not_matter() {
        let urls = |list: &[&str]| list.iter().map(ToString::to_string).collect::<Vec<_>>();
        let a = initial_member_id(&urls(&["http://a:1", "http://b:2"]), "token");
        assert_eq!(a, initial_member_id(&urls(&["http://b:2", "http://a:1"]), "token"));
        assert_ne!(a, initial_member_id(&urls(&["http://a:1", "http://b:2"]), "another"));
        assert_ne!(a, initial_member_id(&urls(&["http://a:1http://b:2"]), "token"));
        assert_eq!(cluster_id(&[1, 2, 3]), cluster_id(&[3, 1, 2]));
        assert_ne!(cluster_id(&[1, 2]), cluster_id(&[1, 3]));
    }

    #[test]
    fn a_restored_cluster_has_ids_of_its_own() {
        let urls = ["http://a:1".to_owned()];
        let id = |origin: &str| initial_member_id(&urls, origin);
        let restored = |content, bump| id(&restored_origin("token", &[content; 32], bump));
        assert_eq!(restored(7, 0), restored(7, 0));
        assert_ne!(restored(7, 0), id("token"));
        assert_ne!(restored(7, 0), restored(8, 0));
        assert_ne!(restored(7, 0), restored(7, 1_000));
    }
}
