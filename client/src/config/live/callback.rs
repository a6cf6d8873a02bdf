//! The callback of a live value for changes, whose result decides what the instance reports.
//!
//! Each callback has its own task, so a slow one delays neither its value nor other callbacks. Only the latest value waits for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::Guard;
use futures::future::BoxFuture;
use meridian_runtime::task;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::config::live::{Current, LiveGuard, Shared};
use crate::error::{Error, Kind};

/// A callback that runs for longer counts as failed until it returns.
const TIME_MAX: Duration = Duration::from_secs(10);

/// The program's function. Its error is only the name of a type, because the message can contain a value.
pub(super) type CallbackFn<T> =
    Arc<dyn Fn(LiveGuard<T>) -> BoxFuture<'static, Result<(), &'static str>> + Send + Sync>;

/// Dropping it cancels a call that is running.
pub(super) struct Callback<T> {
    next: watch::Sender<Option<Arc<Current<T>>>>,
    _task: AbortOnDropHandle<()>,
}

impl<T: Send + Sync + 'static> Callback<T> {
    pub(super) fn start(function: CallbackFn<T>, shared: Weak<Shared<T>>) -> Self {
        let (next, values) = watch::channel(None);
        Self { next, _task: AbortOnDropHandle::new(task::spawn(run(function, values, shared))) }
    }

    /// Calls the function with this value after the call that is running.
    pub(super) fn call(&self, value: Arc<Current<T>>) {
        self.next.send_replace(Some(value));
    }
}

async fn run<T: Send + Sync + 'static>(
    function: CallbackFn<T>,
    mut values: watch::Receiver<Option<Arc<Current<T>>>>,
    shared: Weak<Shared<T>>,
) {
    while values.changed().await.is_ok() {
        let value = values.borrow_and_update().clone();
        let Some(value) = value else {
            continue;
        };
        let (number, revision) = (value.number, value.revision);
        let note = |failure: Option<String>| {
            if let Some(shared) = shared.upgrade() {
                shared.note_callback(number, revision, failure);
            }
        };
        // In another task, which may panic or block its thread.
        let function = Arc::clone(&function);
        let mut call = AbortOnDropHandle::new(tokio::spawn(async move {
            let called = function(LiveGuard(Guard::from_inner(value)));
            called.await
        }));
        let in_time = tokio::time::timeout(TIME_MAX, &mut call).await;
        let ended = match in_time {
            Ok(ended) => ended,
            Err(_) => {
                note(Some(format!("has not returned within {TIME_MAX:?}")));
                call.await
            }
        };
        note(match ended {
            Ok(Ok(())) => None,
            Ok(Err(kind)) => Some(format!("has failed with an error of the type {kind}")),
            Err(_) => Some("has panicked".into()),
        });
    }
}

impl<T> Shared<T> {
    fn note_callback(&self, number: u64, revision: i64, failure: Option<String>) {
        let failure = failure.map(|failure| {
            tracing::error!(
                document = self.name,
                revision,
                "the callback of a live value {failure}"
            );
            let text = format!("the callback for revision {revision} {failure}");
            Error::of(Kind::NotAccepted, "config live", text)
        });
        if let Some(report) = &self.report {
            report.called(number, failure.is_some().then_some(revision));
        }
        self.status_cell.set_callback_failure(failure);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use futures::FutureExt as _;

    use super::*;
    use crate::config::live::Live;

    #[tokio::test(start_paused = true)]
    async fn a_failed_or_slow_callback_is_trouble_until_one_succeeds() {
        let live = Live::local(0_u64);
        let function: CallbackFn<u64> = Arc::new(|value: LiveGuard<u64>| {
            let seconds = *value;
            async move {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                if seconds == 0 { Err("Refusal") } else { Ok(()) }
            }
            .boxed()
        });
        let callback = Callback::start(function, Arc::downgrade(&live.shared));
        let trouble = || live.status().trouble.map(|error| error.to_string()).unwrap_or_default();
        for (value, seconds, expected) in [(0, 1, "Refusal"), (15, 11, "has not returned")] {
            callback.call(Arc::new(Current { value, revision: 1, number: 1 }));
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            assert!(trouble().contains(expected), "{}", trouble());
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(trouble(), "");
    }
}
