//! Limits how many documents a tenant follows through this member, so that its streams cannot use up the memory of the others.
//!
//! A stream follows up to 4,096 documents, so a limit on connections or calls is not enough.

use std::collections::HashMap;
use std::sync::Arc;

use meridian_domain::name::TenantId;
use meridian_member::status::EtcdError;
use parking_lot::Mutex;

/// Maximum number of documents in all streams of a tenant. A document needs about 1 KB.
pub const FOLLOWED_MAX: usize = 1_000_000;

/// The number of followed documents by tenant. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct FollowedDocuments(Arc<Mutex<HashMap<TenantId, usize>>>);

/// The documents of a stream. They stop counting on drop.
#[derive(Debug)]
pub struct FollowedShare {
    all: FollowedDocuments,
    tenant: TenantId,
    count: usize,
}

impl FollowedDocuments {
    /// Counts the documents of a new stream. Fails if the tenant would follow too many.
    pub fn add(&self, tenant: TenantId, count: usize) -> Result<FollowedShare, EtcdError> {
        let mut all = self.0.lock();
        let followed = all.entry(tenant).or_default();
        if followed.saturating_add(count) > FOLLOWED_MAX {
            let what = format!(
                "the tenant follows {followed} of at most {FOLLOWED_MAX} documents through this member; \
                 close streams, or connect to another member"
            );
            return Err(EtcdError::TooManyRequests { what });
        }
        *followed += count;
        Ok(FollowedShare { all: self.clone(), tenant, count })
    }
}

impl Drop for FollowedShare {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        if let Some(followed) = all.get_mut(&self.tenant) {
            *followed -= self.count;
            if *followed == 0 {
                all.remove(&self.tenant);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn each_tenant_has_its_own_limit_and_closed_streams_do_not_count() {
        let followed = FollowedDocuments::default();
        let most = followed.add(TenantId(1), FOLLOWED_MAX - 1).unwrap();
        let last = followed.add(TenantId(1), 1).unwrap();
        let refused = followed.add(TenantId(1), 1);
        assert!(matches!(refused, Err(EtcdError::TooManyRequests { .. })));
        let other = followed.add(TenantId(2), FOLLOWED_MAX).unwrap();
        drop(last);
        drop(followed.add(TenantId(1), 1).unwrap());
        drop((most, other));
        assert!(followed.0.lock().is_empty());
    }

    #[test]
    fn the_streams_of_a_tenant_have_up_to_a_million_documents() {
        let followed = FollowedDocuments::default();
        let streams = [(); 250].map(|()| followed.add(TenantId(1), 4_000).unwrap());
        let refused = followed.add(TenantId(1), 1);
        let limit = "at most 1000000 documents";
        assert!(
            matches!(refused, Err(EtcdError::TooManyRequests { what }) if what.contains(limit))
        );
        drop(streams);
    }
}
