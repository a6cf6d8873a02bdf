//! Faults of every kind, one after the other. Disk and clock faults affect only Meridian.

use rand::RngExt;

use super::{Outcome, ScenarioContext, pause};
use crate::cluster::ClusterError;
use crate::fault::{clock, disk, network, process};

pub(super) async fn run(context: &mut ScenarioContext<'_>) -> Result<Outcome, ClusterError> {
    let mut outcome = Outcome::default();
    let members = context.cluster.len();
    let kinds = if context.cluster.interposer.is_some() { 10 } else { 7 };
    while context.has_time_left() {
        pause(&mut context.random).await;
        match context.random.random_range(0..kinds) {
            0..=3 => {
                let fault = process::draw(&mut context.random, members);
                context.report(fault);
                process::inject(context.cluster, fault).await?;
            }
            4..=6 => {
                let fault = network::draw(&mut context.random, members);
                context.report(format_args!("{fault:?}"));
                network::inject(context.cluster, fault).await?;
            }
            7..=8 => {
                let fault = disk::draw(&mut context.random, members);
                context.report(format_args!("{fault:?}"));
                disk::inject(context.cluster, fault).await?;
            }
            _ => {
                let jump = clock::draw(&mut context.random, members);
                context.report(format_args!("{jump:?}"));
                clock::inject(context.cluster, jump).await?;
            }
        }
        outcome.injected += 1;
    }
    Ok(outcome)
}
