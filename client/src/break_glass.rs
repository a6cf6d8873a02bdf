//! Break-glass access: several people hold shares of a secret, and enough shares together give all permissions for one
//! hour.

use std::time::SystemTime;

use meridian_api::v1 as api;
use meridian_api::v1::break_glass_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::time::time;

/// The current set of break-glass shares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SharesStatus {
    /// Number of shares that are required. Zero if no shares exist.
    pub needed: u32,
    /// Number of shares that were created.
    pub made: u32,
    /// Number of the set, counted from 1.
    pub generation: u64,
}

/// Break-glass access with all permissions.
#[derive(Clone, PartialEq, Eq)]
pub struct BreakGlassSession {
    /// The token. Use it as [`Options::token`](crate::Options::token).
    pub token: String,
    /// When the token expires.
    pub expires: SystemTime,
}

impl std::fmt::Debug for BreakGlassSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omits the token.
        f.debug_struct("BreakGlassSession").field("expires", &self.expires).finish_non_exhaustive()
    }
}

impl Client {
    /// Creates `made` shares, of which `needed` are required for access. The server does not store the shares; earlier
    /// shares become invalid.
    pub async fn break_glass_make(&self, needed: u32, made: u32) -> Result<Vec<String>> {
        let request = api::MakeSharesRequest { needed, made };
        let call = Call::change("break-glass make");
        Ok(self.change(call, request, break_glass_methods::MAKE_SHARES).await?.shares)
    }

    /// Returns the status of the current shares.
    pub async fn break_glass_status(&self) -> Result<SharesStatus> {
        let call = Call::read("break-glass status");
        let answer =
            self.call(call, api::ShowSharesRequest {}, break_glass_methods::SHOW_SHARES).await?;
        Ok(SharesStatus { needed: answer.needed, made: answer.made, generation: answer.generation })
    }

    /// Exchanges shares for a token with all permissions that is valid for one hour. The reason is recorded in the
    /// audit trail.
    pub async fn break_glass_open(
        &self,
        shares: Vec<String>,
        reason: &str,
    ) -> Result<BreakGlassSession> {
        let request = api::OpenRequest { shares, reason: reason.to_owned() };
        let call = Call::change("break-glass open");
        let answer = self.call(call, request, break_glass_methods::OPEN).await?;
        Ok(BreakGlassSession { token: answer.token, expires: time(answer.expires_unix_ms) })
    }
}
