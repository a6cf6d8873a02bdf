//! Whether a starting program has just waited in vain for a member. It does not wait again for each of its other values.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::connect::Client;
use crate::error::{Error, Kind};

/// How long a starting program waits for a member if it can go on without one.
pub(crate) const START_PATIENCE: Duration = Duration::from_secs(2);
/// How long the members count as unreachable after a program has waited in vain.
const UNREACHABLE_FOR: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Unreachable(Mutex<Option<Instant>>);

impl Unreachable {
    /// The error after waiting in vain. Callers do not wait at all during a known outage.
    pub(crate) fn error(operation: &'static str, waited: Duration) -> Error {
        let text = if waited.is_zero() {
            "no member has answered recently".to_owned()
        } else {
            format!("no member answered within {waited:?}")
        };
        Error::of(Kind::Unavailable, operation, text)
    }

    pub(crate) fn of(client: &Client) -> Arc<Self> {
        client.shared(|_| Self::default())
    }

    pub(crate) fn is_known(&self) -> bool {
        let since = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        since.is_some_and(|since| since.elapsed() < UNREACHABLE_FOR)
    }

    pub(crate) fn set(&self, is_unreachable: bool) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = is_unreachable.then(Instant::now);
    }
}
