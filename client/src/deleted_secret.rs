//! Deleted secrets, which can be restored for some days.

use std::time::SystemTime;

use meridian_api::v1 as api;
use meridian_api::v1::secret_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::secret::{SecretWrite, SecretWritten};
use crate::time::time;

/// Deleted versions of a secret, which may have new ones.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeletedSecret {
    /// The name.
    pub name: String,
    /// The numbers of the deleted versions, oldest first.
    pub versions: Vec<u32>,
    /// When it was deleted.
    pub deleted: SystemTime,
    /// Until when it can be restored.
    pub until: SystemTime,
}

impl Client {
    /// Returns the deleted secrets of an application, or all if the name is empty, that can be restored.
    pub async fn secrets_deleted(
        &self,
        application: impl Into<String>,
    ) -> Result<Vec<DeletedSecret>> {
        let application = application.into();
        let request = api::ListDeletedSecretsRequest { application };
        let answer =
            self.call(Call::read("secret list"), request, secret_methods::LIST_DELETED).await?;
        let secrets = answer.secrets.into_iter().map(|secret| DeletedSecret {
            name: secret.name,
            versions: secret.versions.iter().map(|version| version.number).collect(),
            deleted: time(secret.deleted_unix_ms),
            until: time(secret.until_unix_ms),
        });
        Ok(secrets.collect())
    }

    /// Restores the deleted versions of a secret. A version that was stored after the deletion stays CURRENT.
    pub async fn secret_undelete(&self, name: impl Into<String>) -> Result<SecretWritten> {
        let answer = self.secret_write(SecretWrite::Undelete(name.into())).await?;
        Ok(SecretWritten { version: answer.version, revision: answer.revision })
    }

    /// Deletes a secret with all versions for good, also if it was deleted before. Rejected while a document refers to it.
    pub async fn secret_destroy(&self, name: impl Into<String>) -> Result<i64> {
        Ok(self.secret_write(SecretWrite::Destroy(name.into())).await?.revision)
    }

    /// Restores the keys of the tenant that were destroyed last. Fails if it has new keys since then, unless `replace` is set: they are
    /// destroyed instead, and can be restored in the same way.
    pub async fn secret_keys_undelete(&self, replace: bool) -> Result<i64> {
        let request = api::UndeleteSecretKeysRequest { replace };
        let call = Call::change("secret key restore");
        Ok(self.change(call, request, secret_methods::UNDELETE_KEYS).await?.revision)
    }

    /// Destroys the keys of the tenant `tenant` for good, also those that were destroyed before.
    pub async fn secret_keys_purge(&self, tenant: impl Into<String>) -> Result<i64> {
        let request = api::PurgeSecretKeysRequest { tenant: tenant.into() };
        let call = Call::change("secret key destroy");
        Ok(self.change(call, request, secret_methods::PURGE_KEYS).await?.revision)
    }
}
