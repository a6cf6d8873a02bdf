//! The password of `root` in the form that etcd verifies, for snapshots in etcd's format.
//!
//! Such a file keeps authentication enabled, and etcd cannot verify Argon2id. So a member also
//! computes a bcrypt hash when `root` first logs in with a password, as `etcdctl snapshot save` does
//! on the member that it saves from. That hash is weaker, so it stays in memory.

use std::collections::HashMap;

use meridian_store::access::user::{ROOT, User};
use meridian_store::limits::TENANTS_MAX;
use meridian_store::name::TenantId;
use parking_lot::Mutex;

use super::password::{Owner, PasswordError, Passwords};

/// The default of etcd's `--bcrypt-cost`.
const COST: u32 = 10;

/// The hashes of each tenant's `root`.
#[derive(Default)]
pub struct EtcdRoots {
    known: Mutex<HashMap<TenantId, Hashes>>,
    /// Held while a hash is computed, so that a burst of logins computes one.
    turn: tokio::sync::Mutex<()>,
}

/// Two hashes of one password.
struct Hashes {
    stored: Box<str>,
    bcrypt: String,
}

impl EtcdRoots {
    /// The bcrypt hash of the present password of `root`, if this member has seen that password.
    pub fn hash(&self, tenant: TenantId, root: &User) -> Option<String> {
        let known = self.known.lock();
        let hashes = known.get(&tenant).filter(|it| Some(&it.stored) == root.password.as_ref());
        Some(hashes.filter(|_| !root.disabled)?.bcrypt.clone())
    }

    /// Hashes the verified password of a login, if it is that of `root` and has no hash yet.
    pub async fn learn(
        &self,
        passwords: &Passwords,
        tenant: TenantId,
        user: &User,
        password: String,
    ) {
        let Some(stored) = user.password.clone().filter(|_| &*user.name == ROOT) else { return };
        if self.hash(tenant, user).is_some() {
            return;
        }
        let _turn = self.turn.lock().await;
        if self.hash(tenant, user).is_some() {
            return;
        }

        let work = move || {
            let parts = bcrypt::hash_with_salt(password, COST, rand::random());
            Ok(parts.map_err(|_| PasswordError::Broken)?.format_for_version(bcrypt::Version::TwoA))
        };
        // If the queue is full, the login succeeds without the hash.
        let Ok(bcrypt) = passwords.run(Owner { tenant, user: None }, work).await else {
            return;
        };

        let mut known = self.known.lock();
        if known.len() > TENANTS_MAX {
            // Many of them were deleted.
            known.clear();
        }
        known.insert(tenant, Hashes { stored, bcrypt });
    }
}
