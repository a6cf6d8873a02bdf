//! Adds the batches of a member to the sums of an experiment, with one write.

use std::sync::Arc;

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use super::existing;
use crate::collect::Batch;
use crate::definition::ExperimentName;
use crate::rejection::ExperimentRejection;
use crate::rows;

/// Only for the cluster itself. It can be repeated: a batch that is already part of the sums changes nothing.
#[derive(Clone, Debug, PartialEq)]
pub struct CountEvents {
    pub name: ExperimentName,
    /// Distinguishes the experiment from earlier ones with its name.
    pub started_ms: u64,
    pub batches: Arc<[Batch]>,
}

impl LeaderWrite for CountEvents {
    fn describe(&self) -> Description {
        let Self { name, .. } = self;
        Description::new(format!("count events of the experiment {name}"))
    }

    /// It completes the requests of clients, and changes nothing that others use.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let name = &self.name;
        let stored = existing(call.view, name)?;
        if stored.experiment.started_ms != self.started_ms {
            let name = name.to_string();
            return Err(ExperimentRejection::NotFound { name }.into());
        }
        let (mut sums, revision) = rows::read_sums(call.view, name, &stored.experiment)?;
        let mut is_changed = false;
        for batch in self.batches.iter() {
            is_changed |= sums.add(batch);
        }
        if !is_changed {
            return Ok(Txn::default());
        }
        let guards = vec![
            rows::experiment_unchanged(name, stored.revision),
            rows::sums_unchanged(name, revision),
        ];
        Ok(Txn::guarded(guards, vec![rows::put_sums(name, &sums)]))
    }
}
