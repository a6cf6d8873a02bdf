//! Rollouts: instances use a waiting change step by step before it is committed. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::rollout::api::StartRolloutRequest;
//!
//! let request = StartRolloutRequest {
//!     change: "sale".into(),
//!     plan_name: "canary".into(),
//!     ..StartRolloutRequest::default()
//! };
//! client.rollout_start(request).await?;
//! if client.rollout("sale").await?.status == "paused" {
//!     client.rollout_abort("sale").await?;
//! }
//! # Ok(()) }
//! ```
//!
//! [`Live`](crate::config::Live) values take part in rollouts by themselves. Programs can count their requests
//! ([`Client::count_request`]), so that the cluster notices errors.

use meridian_api::v1::rollout_methods;

use self::api::Rollout;
use crate::connect::{Call, Client};
use crate::error::Result;

/// The messages of the API.
pub mod api {
    pub use meridian_api::v1::{
        AbortRolloutRequest, ApproveRolloutRequest, FinishRolloutRequest, ListRolloutsRequest,
        PauseRolloutRequest, ResumeRolloutRequest, Rollout, RolloutAnalysis, RolloutDocument,
        RolloutInstances, RolloutPlan, RolloutStep, RolloutTransition, ShowRolloutRequest,
        StartRolloutRequest,
    };
}

fn last_transition(of: &Rollout) -> u64 {
    of.transitions.last().map_or(0, |last| last.unix_ms)
}

impl Client {
    /// Starts the rollout of a waiting change. It must have all approvals that committing it needs.
    pub async fn rollout_start(&self, request: api::StartRolloutRequest) -> Result<()> {
        self.change(Call::planned_write("rollout start"), request, rollout_methods::START)
            .await
            .map(drop)
    }

    /// Returns the active rollout of a change, or else the last one.
    pub async fn rollout(&self, change: impl Into<String>) -> Result<Rollout> {
        let change = change.into();
        let request = api::ShowRolloutRequest { change };
        let answer = self.call(Call::read("rollout show"), request, rollout_methods::SHOW).await?;
        Ok(answer.rollout.unwrap_or_default())
    }

    /// Returns all visible rollouts that are active or, with `all`, also those that have ended.
    pub async fn rollouts(&self, all: bool) -> Result<Vec<Rollout>> {
        let request = api::ListRolloutsRequest { all };
        let answer = self.call(Call::read("rollout list"), request, rollout_methods::LIST).await?;
        Ok(answer.rollouts)
    }

    /// Pauses a rollout. Its instances keep the new values.
    pub async fn rollout_pause(&self, change: impl Into<String>) -> Result<()> {
        let change = change.into();
        let request = api::PauseRolloutRequest { change };
        self.change(Call::write("rollout pause"), request, rollout_methods::PAUSE).await.map(drop)
    }

    /// Continues a paused rollout.
    pub async fn rollout_resume(&self, change: impl Into<String>) -> Result<()> {
        self.resume_since(change.into(), 0).await
    }

    /// Continues a paused rollout from the state that the caller has seen. If the rollout has changed since then, the request
    /// is rejected, so that it cannot begin a later step.
    pub async fn rollout_resume_from(&self, seen: &Rollout) -> Result<()> {
        let since = last_transition(seen);
        self.resume_since(seen.change.clone(), since).await
    }

    async fn resume_since(&self, change: String, seen_unix_ms: u64) -> Result<()> {
        let request = api::ResumeRolloutRequest { change, seen_unix_ms };
        self.change(Call::planned_write("rollout resume"), request, rollout_methods::RESUME)
            .await
            .map(drop)
    }

    /// Approves the next step, if it needs an approval.
    pub async fn rollout_approve(&self, change: impl Into<String>) -> Result<()> {
        self.approve_since(change.into(), 0).await
    }

    /// Approves the next step after the state that the caller has seen, as [`Client::rollout_resume_from`].
    pub async fn rollout_approve_from(&self, seen: &Rollout) -> Result<()> {
        let since = last_transition(seen);
        self.approve_since(seen.change.clone(), since).await
    }

    async fn approve_since(&self, change: String, seen_unix_ms: u64) -> Result<()> {
        let request = api::ApproveRolloutRequest { change, seen_unix_ms };
        let call = Call::planned_write("rollout approve");
        self.change(call, request, rollout_methods::APPROVE).await.map(drop)
    }

    /// Aborts a rollout: all instances use the committed values again.
    pub async fn rollout_abort(&self, change: impl Into<String>) -> Result<()> {
        let change = change.into();
        let request = api::AbortRolloutRequest { change };
        self.change(Call::write("rollout abort"), request, rollout_methods::ABORT).await.map(drop)
    }

    /// Commits the change now, without the remaining steps.
    pub async fn rollout_finish(&self, change: impl Into<String>) -> Result<()> {
        let change = change.into();
        let request = api::FinishRolloutRequest { change };
        self.change(Call::planned_write("rollout finish"), request, rollout_methods::FINISH)
            .await
            .map(drop)
    }
}
