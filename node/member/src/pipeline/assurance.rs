//! Maximum age of the rules that a member uses.
//!
//! ```text
//!   t0 --read barrier--> everything acknowledged before t0 is applied here: the rules are current as of t0
//!   request at t: t - t0 <= maximum age?   yes: use the local rules      no: in doubt, a read barrier is needed first
//! ```
//!
//! A member that is disconnected, was suspended or lags behind does not know about revoked permissions. A heartbeat
//! would not show this, but a read barrier does. So each member executes a read barrier several times per second, as
//! long as there are rules. If the last one is too old, local reads execute a read barrier first, watches do not
//! deliver events, and streams end if this lasts.
//!
//! The clock includes the time during which the machine was suspended, so a resumed machine notices it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_domain::name::TenantName;

use crate::pipeline::Pipeline;

/// The last time at which a member was known to have applied everything that was acknowledged.
#[derive(Debug, Default)]
pub struct Assurance {
    /// Milliseconds of [`now_ms`]. Zero if there was none yet.
    confirmed_at_ms: AtomicU64,
    /// How often the rules were too old and became current again.
    doubts: AtomicU64,
}

impl Assurance {
    /// Whether the last confirmation is older than `age`.
    pub fn is_older_than(&self, age: Duration) -> bool {
        let at = self.confirmed_at_ms.load(Ordering::Acquire);
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        at == 0 || now_ms().saturating_sub(at) > age_ms
    }

    /// Increases whenever the rules were too old and became current again, even if nobody checked in between. Watches
    /// that held events back then check again.
    pub fn doubts(&self) -> u64 {
        self.doubts.load(Ordering::Acquire)
    }

    fn renew(&self, at_ms: u64, age_max: Duration) {
        let was_in_doubt = self.is_older_than(age_max);
        self.confirmed_at_ms.fetch_max(at_ms.max(1), Ordering::AcqRel);
        if was_in_doubt {
            self.doubts.fetch_add(1, Ordering::AcqRel);
        }
    }
}

/// Milliseconds since the start of the machine, including the time during which it was suspended.
fn now_ms() -> u64 {
    meridian_raft::runtime::uptime().as_millis() as u64
}

impl Pipeline {
    /// Maximum age of the rules that this member uses: two election timeouts, by default one second.
    fn rules_age_max(&self) -> Duration {
        2 * self.settings.election_timeout()
    }

    /// Whether the rules of this member may be outdated.
    pub fn is_in_doubt(&self) -> bool {
        self.assurance.is_older_than(self.rules_age_max())
    }
}

/// Executes read barriers periodically while there are rules. Runs until the task is dropped.
pub async fn run(pipeline: Arc<Pipeline>) {
    let pause = pipeline.settings.election_timeout() / 4;
    loop {
        tokio::time::sleep(pause).await;
        let rules = pipeline.settings.is_production()
            || pipeline.store.tenants().iter().any(|tenant| tenant.root().rules_revision() != 0);
        let Ok(name) = TenantName::new(TenantName::DEFAULT) else {
            return;
        };
        if !rules {
            continue;
        }
        let started = now_ms();
        let mut ctx = pipeline.system_context(name);
        ctx.deadline = tokio::time::Instant::now() + pipeline.rules_age_max();
        if pipeline.barrier(&ctx).await.is_ok() {
            pipeline.assurance.renew(started, pipeline.rules_age_max());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_in_doubt_without_a_recent_confirmation() {
        let assurance = Assurance::default();
        assert!(assurance.is_older_than(Duration::from_hours(1)));
        let (now, minute) = (now_ms(), Duration::from_mins(1));
        assurance.renew(now.saturating_sub(500), minute);
        assert!(assurance.is_older_than(Duration::from_millis(400)));
        assert!(!assurance.is_older_than(Duration::from_mins(1)));
        // A round that started earlier does not replace a later one.
        assurance.renew(now.saturating_sub(100_000), minute);
        assert!(!assurance.is_older_than(minute));
        // Each renewal after a period of doubt is counted, even if nobody checked during this period.
        assert_eq!(assurance.doubts(), 1);
        assurance.renew(now, Duration::ZERO);
        assert_eq!(assurance.doubts(), 2);
    }
}
