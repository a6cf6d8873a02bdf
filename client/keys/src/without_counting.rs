//! This client does not count its requests for service levels. Members count those that they answer.

#![expect(clippy::unused_self, reason = "the signatures are those of meridian-client")]

use std::time::Duration;

use crate::connect::Client;
use crate::error::Error;
use crate::retry::Effect;

#[derive(Debug, Default)]
pub(crate) struct Counting {}

impl Counting {
    pub(super) fn is_reporting(&self) -> bool {
        false
    }

    pub(super) fn record(&self, _: &Client, _: Effect, _: Duration, _: Option<&Error>) {}
}
