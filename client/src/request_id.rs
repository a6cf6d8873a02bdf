//! Request ids identify writes, so that a repeated write is applied at most once.
//!
//! ```text
//! 8f14e45fceea167a5a36dedd4bea2543-1b
//! '------------------------------' ''
//!   128 random bits per client       counter per call, hexadecimal
//! ```
//!
//! All attempts of a call carry the same id in the metadata `meridian-request-id`. etcd ignores it.

use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) const METADATA: &str = "meridian-request-id";

/// Generates request ids.
#[derive(Debug)]
pub(crate) struct RequestIds {
    client: String,
    next: AtomicU64,
}

impl RequestIds {
    /// Creates a generator with a random prefix, so that its ids are unique.
    pub(crate) fn new() -> Self {
        Self { client: format!("{:032x}", rand::random::<u128>()), next: AtomicU64::new(1) }
    }

    /// Returns the next id: at most 49 printable characters.
    pub(crate) fn next(&self) -> String {
        format!("{}-{:x}", self.client, self.next.fetch_add(1, Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_within_and_between_clients_and_fit_the_limit() {
        let (a, b) = (RequestIds::new(), RequestIds::new());
        let all = [a.next(), a.next(), b.next(), b.next()];
        let unique: std::collections::HashSet<_> = all.iter().collect();
        assert_eq!(unique.len(), 4);
        assert!(all.iter().all(|id| id.len() <= meridian_core::limits::REQUEST_ID_BYTES_MAX));
    }
}
