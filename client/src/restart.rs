//! Background tasks that start again after a panic.
//!
//! They run code of the program, such as the `Drop` of a value or its subscriber of `tracing`. tokio
//! would end only the task, and leave the program with values that never change again.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt as _;

const PAUSE: Duration = Duration::from_secs(1);

/// Runs a task until it returns.
pub(crate) async fn after_panics<F: Future<Output = ()>>(
    task: &'static str,
    mut start: impl FnMut() -> F,
) {
    while AssertUnwindSafe(start()).catch_unwind().await.is_err() {
        tracing::error!(task, "a background task has panicked, and starts again");
        tokio::time::sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_task_starts_again_until_it_returns() {
        let mut starts = 0;
        let start = || {
            starts += 1;
            async move { assert!(starts > 2) }
        };
        after_panics("test", start).await;
        assert_eq!(starts, 3);
    }
}
