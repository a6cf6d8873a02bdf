//! Requests from a `Drop`, which may run because the program ends.
//!
//! The connections of a client end with its runtime. So these requests have a thread, a runtime and
//! connections of their own. The program's runtime waits for the thread when it shuts down.

use std::thread::JoinHandle;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};

use crate::connect::{Client, Inner, probe};
use crate::error::Result;
use crate::options::Options;

/// How long an outage delays the end of a program.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Members confirm events only after they have committed them.
const TIMEOUT: Duration = Duration::from_secs(5);

struct JoinOnDrop(Option<JoinHandle<()>>);

impl Drop for JoinOnDrop {
    fn drop(&mut self) {
        let _ = self.0.take().map(JoinHandle::join);
    }
}

impl Inner {
    /// Runs `send` with a new client, and logs its failure. Blocks only if no runtime is running.
    pub(crate) fn send_last(
        &self,
        subject: &'static str,
        send: impl AsyncFnOnce(Client) -> Result<()> + Send + 'static,
    ) {
        let endpoints: Vec<_> = self.pool.members().iter().map(|m| m.url().to_string()).collect();
        let credentials = self.credentials.get();
        let login = credentials.login.clone();
        let options = Options {
            token: credentials.token.clone(),
            tls: self.pool.tls(),
            ..self.options.clone()
        };

        let run = move || -> std::result::Result<(), Box<dyn std::error::Error>> {
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let sent = runtime.block_on(async {
                let client = Client::create(endpoints, options, login)?;
                probe::first_answer(client.pool(), CONNECT_TIMEOUT).await?;
                Ok(tokio::time::timeout(TIMEOUT, send(client)).await??)
            });
            // The lookup of a name cannot be cancelled.
            runtime.shutdown_background();
            sent
        };
        let warn = move |error: &dyn std::error::Error| {
            tracing::warn!(%error, "{subject} may be lost: no member has confirmed them");
        };
        let thread = std::thread::Builder::new()
            .name("meridian-exit".into())
            .spawn(move || run().unwrap_or_else(|error| warn(&*error)));

        // A runtime that shuts down drops the function instead of calling it, which also waits.
        let thread = JoinOnDrop(thread.inspect_err(|error| warn(error)).ok());
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn_blocking(move || drop(thread));
        }
    }
}
