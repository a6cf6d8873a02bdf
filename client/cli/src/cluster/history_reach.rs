//! The line of `meridian status` that says how far the history of keys reaches.

use std::io;

use meridian_client::{ClusterStatusResponse, HistoryReach};
use serde_json::{Value, json};

use crate::out::{Out, plain};
use crate::terminal::time::rfc3339_ms;

/// The most recent answer of the members. Those of earlier versions give none.
#[derive(Default)]
pub(crate) struct Reach<'a>(Option<&'a HistoryReach>);

impl<'a> Reach<'a> {
    pub(crate) fn add(&mut self, answer: &'a ClusterStatusResponse) {
        let all = self.0.into_iter().chain(&answer.history);
        self.0 = all.max_by_key(|reach| (reach.oldest_unix_ms, reach.oldest_revision));
    }

    pub(crate) fn to_json(&self) -> Value {
        json!(self.0.map(|reach| json!({
            "tenant": reach.tenant,
            "oldest_revision": reach.oldest_revision,
            "oldest_time": (reach.oldest_unix_ms > 0).then(|| rfc3339_ms(reach.oldest_unix_ms)),
            "bounded_by_space": reach.bounded_by_space,
        })))
    }

    /// A complete history is what users of `meridian dev` expect, so they are not told.
    pub(crate) fn print(&self, out: &mut Out, is_development: bool) -> io::Result<()> {
        let Some(reach) = self.0.filter(|reach| reach.oldest_revision > 0 || !is_development)
        else {
            return Ok(());
        };
        let HistoryReach { tenant, oldest_revision, oldest_unix_ms, bounded_by_space } = reach;

        let mut revision = format!("revision {oldest_revision}");
        if !tenant.is_empty() {
            revision = format!("{revision} of tenant {}", plain(tenant));
        }
        let extent = match (oldest_revision, oldest_unix_ms) {
            (0, _) => "is complete".to_owned(),
            (_, 0) => format!("reaches back to {revision}"),
            (_, unix_ms) => format!("reaches back to {} ({revision})", rfc3339_ms(*unix_ms)),
        };
        let rule = if *bounded_by_space { " It is shortened when space is short." } else { "" };
        out.line("")?;
        out.paragraph(format!("The history of keys {extent}.{rule}"))
    }
}
