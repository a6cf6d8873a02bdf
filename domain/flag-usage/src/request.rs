//! The requests about usage, with the permissions that they need.
//!
//! ```text
//!   on the document with the flags   read: report and see the usage   evaluate: report        the cluster itself: merge
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, LeaderWrite, Read, Required};
use meridian_configuration::paths::read_or_evaluate;
use meridian_core::key::Space;
use meridian_core::kv::Put;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;

use crate::batch::{Batch, FlagSetName};
use crate::usage::Usage;

/// Checks the permission to report evaluations: programs that evaluate flags themselves may read or evaluate them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckUsageReport(pub FlagSetName);

impl Read for CheckUsageReport {
    type Answer = ();

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        let required = self.0.permission()?.into_iter();
        Ok(required.map(|read| read_or_evaluate(caller, read)).collect())
    }

    fn answer(&self, _: Call<'_>) -> Result<(), Rejection> {
        Ok(())
    }

    /// The answer reveals nothing.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }

    fn is_light(&self) -> bool {
        true
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

/// Reads the stored usage. Members have more in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadUsage(pub FlagSetName);

impl Read for ReadUsage {
    type Answer = Usage;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        self.0.permission()
    }

    fn answer(&self, call: Call<'_>) -> Result<Usage, Rejection> {
        let (usage, _) = Usage::read(call.view, &self.0)?;
        Ok(usage)
    }

    /// The answer has no values of documents.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

/// The operation that the store rejects if a row has changed. Like all writes of this feature, it is in its own space:
/// transactions with other spaces create a revision of the tenant.
fn conflict() -> Op {
    Op::Put(Put {
        space: Space::FLAG_USAGE,
        key: Bytes::from_static(b"\0"),
        value: None,
        lease: Some(0),
        prev_kv: false,
    })
}

/// Adds batches of members to the stored usage. Batches that were already added change nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeUsage {
    pub batches: Vec<Batch>,
}

impl LeaderWrite for MergeUsage {
    fn describe(&self) -> Description {
        Description::new("store the usage of feature flags")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let mut sets: BTreeMap<&FlagSetName, Vec<&Batch>> = BTreeMap::new();
        for batch in &self.batches {
            sets.entry(&batch.set).or_default().push(batch);
        }
        let (mut guards, mut ops) = (vec![], vec![]);
        for (name, batches) in sets {
            let (mut usage, version) = Usage::read(call.view, name)?;
            let mut is_changed = false;
            for batch in batches {
                is_changed |= usage.merge(batch, call.now_ms);
            }
            if is_changed {
                let (unchanged, put) = usage.write(name, version);
                guards.push(unchanged);
                ops.push(put);
            }
        }
        if ops.is_empty() {
            return Ok(Txn::default());
        }
        Ok(Txn { failure: vec![conflict()], ..Txn::guarded(guards, ops) })
    }
}
