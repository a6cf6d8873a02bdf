//! What tenants have used, and what it costs.
//!
//! ```text
//!   members --count--> batches --leader: merge--> packed rows of usage ------.
//!                      numbered   each number once                            +--> bill: lines that add up --> budgets
//!   document `tenant-cost-allocation` --> prices, pinned to their month -----'         ^
//!                                                     corrections ---------------------'
//! ```
//!
//! Members count in memory. The leader collects their batches and adds them to the rows. The rows remember which batches they
//! contain, so that a batch is added once, however often it is sent, also after a change of the leader.
//!
//! What nobody asked for, such as the cluster's own writes, is the usage of tenant 0. Its costs are shared. So the sum of all tenants
//! is the total of the cluster.
//!
//! The bill of a month that has ended is stored ([`closed`]), and then changes only through corrections.
//!
//! Money is exact: amounts are integers ([`money`]), and a bill distributes rounded cents so that its lines add up to its total.
//!
//! Deliberately absent: clocks, and the collection of usage (`node/member/src/metering`).

pub mod money;
pub mod month;

pub use meridian_store::usage::{self, batch};

pub mod prices;

pub mod rejection;

pub mod rows;

pub mod merge;

pub mod bill;
pub mod closed;

pub mod budget;
pub mod request;

pub use batch::{Batch, BatchId};
pub use bill::Bill;
pub use budget::{BudgetState, StoreBudgets};
pub use merge::{MergeUsage, Sample};
pub use month::Month;
pub use prices::Allocation;
pub use rejection::CostRejection;
pub use request::{
    Correct, PinPrices, ReadCountedUntil, Report, ReportCosts, ReportDays, ReportOwnCosts,
};
pub use usage::Usage;
