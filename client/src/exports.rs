//! The public names that `meridian-client` and `meridian-client-keys` both have.

pub use meridian_api::v1::{RestoreTenantRequest, SwapStep, TenantRow};
pub use meridian_core::kv::KeyValue;
pub use meridian_core::tenant::{Quota, Retention, Usage};

pub use crate::connect::{Client, GuardOptions};
pub use crate::connection_problem::ConnectionProblem;
pub use crate::election::{Election, Leadership, Observe};
pub use crate::error::{Error, Kind, Result};
pub use crate::keys::Keys;
pub use crate::kv::{
    Compact, Compare, CompareNumber, CompareValue, Delete, DeleteResult, Get, Op, OpAnswer, Order,
    Pages, Put, PutResult, Range, RangeResult, SortBy, Swap, Txn, TxnAnswer, versions,
};
pub use crate::lease::{Grant, KeepAlive, Lease, LeaseStatus};
pub use crate::locality::Locality;
pub use crate::lock::{Lock, LockBuilder};
pub use crate::options::{Login, Options, Prefer, Tls};
pub use crate::registration::{Registration, RegistrationState};
pub use crate::retry::Policy;
pub use crate::tenant::{Shred, SwapProgress, Tenant, TenantPart, TenantSizes};
pub use crate::watch::{
    Changes, Event, KeyBatch, KeyBatches, KeySnapshot, KeysStatus, LiveKeys, LiveKeysBuilder,
    ResetReason, Watch, WatchBuilder,
};
