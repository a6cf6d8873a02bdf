//! Lets the allocator return free memory to the system while the member is idle.
//!
//! mimalloc returns memory a second after it became free, but has no timer: it looks for such memory only when it frees another of its
//! pages. After a load or a compaction, that may not happen for a long time. Its function for this purpose would need `unsafe`.

use std::time::Duration;

use meridian_raft::tick::next_tick;

const INTERVAL: Duration = Duration::from_secs(2);
/// So large that it has a page of its own. It is never written to, so it needs no physical memory.
const BLOCK_BYTES: usize = 8 << 20;

/// Runs until the task is aborted.
pub async fn release() {
    loop {
        next_tick(INTERVAL).await;
        drop(std::hint::black_box(Vec::<u8>::with_capacity(BLOCK_BYTES)));
    }
}
