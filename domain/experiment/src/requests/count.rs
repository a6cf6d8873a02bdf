//! Adds the deliveries of a member to the sums of an experiment, with one write.

use std::sync::{Arc, Mutex, PoisonError};

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use super::existing;
use crate::collect::{Delivery, Outcome};
use crate::definition::ExperimentName;
use crate::ledger;
use crate::rejection::ExperimentRejection;

/// Only for the cluster itself. It can be repeated: a delivery that is already part of the sums changes nothing.
#[derive(Clone, Debug)]
pub struct CountEvents {
    pub name: ExperimentName,
    /// Distinguishes the experiment from earlier ones with its name.
    pub started_ms: u64,
    pub deliveries: Arc<[Delivery]>,
    /// Those of the last plan. The state after the write does not show which entries were new.
    outcomes: Arc<Mutex<Vec<Vec<Outcome>>>>,
}

impl CountEvents {
    pub fn new(name: ExperimentName, started_ms: u64, deliveries: Arc<[Delivery]>) -> Self {
        Self { name, started_ms, deliveries, outcomes: Arc::default() }
    }

    /// After the write of this value or a clone: the outcomes of the first deliveries. The others did
    /// not fit, and need another write.
    pub fn take_outcomes(&self) -> Vec<Vec<Outcome>> {
        std::mem::take(&mut self.outcomes.lock().unwrap_or_else(PoisonError::into_inner))
    }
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

        let (txn, outcomes) = ledger::count(call.view, &stored, &self.deliveries)?;
        *self.outcomes.lock().unwrap_or_else(PoisonError::into_inner) = outcomes;
        Ok(txn)
    }
}
