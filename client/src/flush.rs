//! Events, usage and reports that wait to be sent: on request, and when the client is dropped.

use crate::config::live::Reports;
use crate::connect::{Client, Inner};
use crate::error::{Error, Kind, Result};
use crate::experiment::EventQueues;

impl Client {
    /// Sends the events of experiments and the usage of flags now, and waits until members have them.
    /// Fails after [`Options::timeout`](crate::Options::timeout); events keep waiting then.
    pub async fn flush(&self) -> Result<()> {
        let queues = EventQueues::of(self);
        let timeout = self.inner().options.timeout;
        let events = tokio::time::timeout(timeout, queues.flush());
        let (events, usage) = tokio::join!(events, self.send_flag_usage());

        events.map_err(|_| {
            let text = format!("no member has counted the events within {timeout:?}");
            Error::of(Kind::TimedOut, "flush", text)
        })?;
        usage
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // Only the client of `from_env` stands for the program. Tools such as the agent report for
        // other programs, whose failures must stay visible after the tool has ended.
        if self.config_defaults.get().is_none() {
            return;
        }

        let usage = self.take_unsent_usage();
        let reports = self.shared.get(Reports::default);
        let is_reported = reports.end();
        if usage.is_empty() && !is_reported {
            return;
        }

        self.send_last("the last reports", async move |client| {
            let reported = if is_reported { reports.send_now(&client).await } else { Ok(()) };
            for request in usage {
                client.report_flag_usage(request).await?;
            }
            reported
        });
    }
}
