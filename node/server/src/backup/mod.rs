//! Automatic backups: one member archives the log and creates full backups.
//!
//! ```text
//!   every member   --report, each second--> leader      answer: the leader's time, and how far the archive is
//!                    |
//!                    +-- records when entries were committed, and keeps them in its log until they are archived
//!
//!   leader         appoints a writer, by a row in the settings of the cluster               [`appointment`]
//!
//!   the writer     checks that the archive belongs to this cluster                          [`owner`]
//!                  log entries --> segments of the archive, about every second              [`writer`]
//!                  snapshots --> full backups; retention                                    [`full`]
//!                  restores full backups into a copy and compares the state hashes          [`verification`]
//!
//!   operators      request a full backup or a verification                                  [`request`]
//! ```
//!
//! Objects of an archive are created and never replaced, so two writers at the same time do no harm. The writer has no
//! state of its own: whatever it did last, the next one continues from the archive. Because all members know the times
//! of commits, no time is lost if the storage is away and the writer changes meanwhile.
//!
//! Writes of clients never wait for the storage. Members keep entries that are not archived up to a limit
//! (`raft/src/log_hold.rs`). Beyond it, the archive gets a gap, and a new full backup begins.
//!
//! A muted cluster ([`meridian_store::epoch`]) writes no backups.

pub mod appointment;
pub mod report;
pub mod secrets;

mod access;
mod base;
mod error;
mod full;
mod key_periods;
mod metrics;
mod owner;
mod request;
mod storage_check;
mod verification;
mod writer;

use std::sync::Arc;

use meridian_archive::Origin;
use meridian_archive::log::CommitTimes;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_store::backup::{BackupState, Setting};
use meridian_store::intent::Intent;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::view::ClusterView;
use meridian_store_proto::peer::BackupProgress;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

pub use self::access::{check_setting, open_archive};
pub use self::full::policy;
pub use self::report::ReportedState;
pub use self::storage_check::check_location;

/// What a member knows about the backups of its cluster.
pub struct Backups {
    pipeline: Arc<Pipeline>,
    /// Whether a restore has created this member. Those that have joined it do not know its [`Origin`].
    has_origin: bool,
    /// When entries were committed that are not archived yet.
    times: Mutex<CommitTimes>,
    /// Wakes the writer when there may be entries to archive.
    recorded: Notify,
    /// The progress of this member, while it is the writer.
    own: Mutex<Option<BackupProgress>>,
    /// The last answer of the leader.
    reported_state: Mutex<ReportedState>,
    /// What the members have reported to this one while it leads.
    reports: Mutex<report::Reports>,
    /// Whether this member can use the location, with the setting and the time of the check.
    usable: Mutex<Option<(Setting, Instant, String)>>,
}

impl Backups {
    pub fn new(pipeline: Arc<Pipeline>) -> Arc<Self> {
        Arc::new(Self {
            has_origin: Origin::read(&pipeline.settings.data_dir()).is_some(),
            pipeline,
            times: Mutex::default(),
            recorded: Notify::new(),
            own: Mutex::default(),
            reported_state: Mutex::default(),
            reports: Mutex::default(),
            usable: Mutex::default(),
        })
    }

    /// Runs all parts until the task is aborted.
    pub async fn run(self: Arc<Self>) {
        verification::delete_remains(&self.scratch());
        tokio::join!(
            access::watch(&self),
            storage_check::run(&self),
            report::run(&self),
            appointment::run(&self),
            writer::run(&self)
        );
    }

    /// The rows of the cluster. A row that this version cannot read counts as absent: then nothing is written.
    pub fn state(&self) -> BackupState {
        let Some(tenant) = self.pipeline.store.tenant(TenantId::DEFAULT) else {
            return BackupState::default();
        };
        BackupState::of(&tenant.view()).unwrap_or_default()
    }

    /// The last answer of the leader.
    pub fn reported_state(&self) -> ReportedState {
        self.reported_state.lock().clone()
    }

    /// Whether a restored cluster waits for its activation.
    fn is_muted(&self) -> bool {
        self.pipeline.store.cluster().is_muted()
    }

    /// Writes a row of the cluster, or a public key.
    async fn propose(&self, intent: Intent) -> Result<(), RequestError> {
        let tenant = TenantName::new(TenantName::DEFAULT)?;
        let ctx = self.pipeline.system_context(tenant);
        self.pipeline.write(&ctx, intent).await.map(drop)
    }

    /// Changes the progress of this member.
    fn update(&self, change: impl FnOnce(&mut BackupProgress)) {
        change(self.own.lock().get_or_insert_default());
    }
}
