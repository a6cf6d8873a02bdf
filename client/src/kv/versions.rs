//! The versions of keys: history, differences and restores. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::versions::{KeyHistoryRequest, RestoreKeysRequest};
//!
//! let key = || "orders/limit".into();
//! let history = client.key_history(KeyHistoryRequest { key: key(), ..Default::default() }).await?;
//! if let Some(previous) = history.versions.get(1) {
//!     let restore = RestoreKeysRequest {
//!         key: key(),
//!         to_revision: previous.revision,
//!         unchanged_since: history.revision,
//!         ..Default::default()
//!     };
//!     client.restore_keys(restore).await?;
//! }
//! # Ok(()) }
//! ```

use meridian_api::v1::key_methods;
pub use meridian_api::v1::{
    DiffKeysRequest, DiffKeysResponse, KeyDifference, KeyHistoryRequest, KeyHistoryResponse,
    KeyVersion, RestoreKeysRequest, RestoreKeysResponse, SkippedKey,
};

use crate::connect::{Call, Client};
use crate::error::Result;

impl Client {
    /// Returns a page of the versions and deletions of a key, the newest first.
    pub async fn key_history(&self, request: KeyHistoryRequest) -> Result<KeyHistoryResponse> {
        self.call(Call::read("history"), request, key_methods::HISTORY).await
    }

    /// Returns a page of the keys whose values differ between two revisions.
    pub async fn diff_keys(&self, request: DiffKeysRequest) -> Result<DiffKeysResponse> {
        self.call(Call::planned_read("diff"), request, key_methods::DIFF).await
    }

    /// Gives a key or a prefix the values that it had at a revision, in one transaction.
    pub async fn restore_keys(&self, request: RestoreKeysRequest) -> Result<RestoreKeysResponse> {
        let call = if request.dry_run { Call::planned_read } else { Call::planned_write };
        self.call(call("restore"), request, key_methods::RESTORE).await
    }
}
