//! Members are killed or paused, one or all at once.

use std::time::Duration;

use super::{Outcome, ScenarioContext, pause};
use crate::cluster::ClusterError;
use crate::fault::process::{self, Fault};

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let members = context.cluster.len();
    while context.has_time_left() {
        pause(&mut context.random).await;
        let fault = match outcome.injected {
            // Even a short run must have a change of the leader.
            0 => Fault::Kill { member: None, downtime: Duration::from_secs(2) },
            _ => process::draw(&mut context.random, members),
        };

        // The report lists only faults that happen.
        if fault.needs_leader() && context.cluster.leader().await.is_none() {
            continue;
        }
        context.report(fault);
        process::inject(context.cluster, fault).await?;
        outcome.injected += 1;
    }
    Ok(outcome)
}
