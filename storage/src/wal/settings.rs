//! Settings of the log on one member.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::fault::Fault;

/// Called once, with the fault that stops the log, on the thread that detected it.
pub type OnFault = Arc<dyn Fn(Fault) + Send + Sync>;

#[derive(Clone)]
pub struct Settings {
    /// The size of a new segment in bytes; clamped to 16 KiB..=1 GiB.
    pub segment_bytes: u32,
    /// The approximate maximum size of one write, in bytes.
    pub batch_bytes: usize,
    /// The capacity of the queue in bytes. Callers block while the queue is full.
    pub queue_bytes: usize,
    /// The size of the cache of the newest entries, in bytes.
    pub tail_bytes: usize,
    /// The free disk space in bytes below which writes are rejected because the disk is full.
    pub reserve_bytes: u64,
    /// How long the log must be idle before lazy records are written.
    pub idle_flush_after: Duration,
    /// Called with the fault that stops the log. The process should exit.
    pub on_fault: OnFault,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            segment_bytes: 16 * 1024 * 1024,
            batch_bytes: 1024 * 1024,
            queue_bytes: 64 * 1024 * 1024,
            tail_bytes: 4 * 1024 * 1024,
            reserve_bytes: 64 * 1024 * 1024,
            idle_flush_after: Duration::from_millis(100),
            on_fault: Arc::new(|_| {}),
        }
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("segment_bytes", &self.segment_bytes)
            .field("batch_bytes", &self.batch_bytes)
            .field("queue_bytes", &self.queue_bytes)
            .field("tail_bytes", &self.tail_bytes)
            .field("reserve_bytes", &self.reserve_bytes)
            .field("idle_flush_after", &self.idle_flush_after)
            .finish_non_exhaustive()
    }
}
