//! Reports the secrets of a command that is never restarted, so that rotations wait for it.
//!
//! ```text
//!   meridian run --starts--> a process that ends at once --starts--> the reporter
//!        '--exec--> the command <--------------looks whether it lives------'
//! ```
//!
//! The command replaces `meridian`, and must not find a child that it has not started. Hence the
//! process in between. The reporter has the options of `run`, with which it connects. Each command
//! is an instance of its own, because the commands of a host have different values, and their ends
//! must not be taken for those of other programs.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::drift::report::{DOCUMENTS_MAX, InstanceName, SECRETS_DOCUMENT};
use meridian_domain::drift::state::REPORT_INTERVAL_MS;
use serde::{Deserialize, Serialize};

use crate::child::{is_alive, own_program};
use crate::lock::interrupted;

/// The names of the process in between, and of the reporter.
const STARTER: &str = "secret-reporter-start";
const REPORTER: &str = "secret-reporter";
/// The variable with the [`Holder`] of a reporter.
const VARIABLE: &str = "SECRET_REPORTER_OF";

/// Most commands are short, and need no report.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the reporter looks whether the command lives.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Leaves room for the id of the process in the name of an instance.
const HOST_CHARACTERS_MAX: usize = 240;

/// For each application, the revisions from which a command has secrets: by the document that
/// refers to them, or without one for the application's own.
pub(super) type HeldSecrets = BTreeMap<String, Vec<(Option<String>, i64)>>;

/// A command with secrets. It contains none of their values.
#[derive(Deserialize, Serialize)]
#[allow(clippy::unsafe_derive_deserialize, reason = "only in the expansion of `select!`")]
pub(super) struct Holder {
    process: u32,
    instance: String,
    secrets: HeldSecrets,
}

impl Holder {
    /// The command of this process. `None` if it has no secrets, or the name is empty.
    pub(super) fn new(name: Option<&str>, secrets: &HeldSecrets) -> Option<Self> {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let name: String = name.unwrap_or(&host).chars().take(HOST_CHARACTERS_MAX).collect();
        let name = InstanceName::of_host(&name).filter(|_| !secrets.is_empty())?;

        let process = std::process::id();
        Some(Self { process, instance: format!("{name}.{process}"), secrets: secrets.clone() })
    }

    /// The command for which this process is the reporter, if it is one.
    pub(super) fn of_reporter() -> Option<Self> {
        std::env::args_os().next().filter(|name| name == REPORTER)?;
        serde_json::from_str(&std::env::var(VARIABLE).ok()?).ok()
    }

    pub(super) fn start_reporter(&self) -> io::Result<()> {
        // Searches for the command, as with `pgrep -f`, must not find the reporter.
        let options = std::env::args_os().skip(1).take_while(|word| word != "--");
        let mut starter = own_program(STARTER)?;
        starter.args(options).args(["--", "-"]);
        starter.env(VARIABLE, serde_json::to_string(self)?);
        starter.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

        let status = starter.status()?;
        if status.success() { Ok(()) } else { Err(io::Error::other(status.to_string())) }
    }

    /// The work of the reporter.
    pub(super) async fn report_while_alive(&self, client: &Client, target: &api::ConfigTarget) {
        let ended = async {
            while is_alive(self.process) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        // A service manager stops all processes of a service at once.
        let ended = async {
            tokio::select! {
                () = ended => {}
                () = interrupted() => {}
            }
        };
        self.report_until(client, target, ended).await;
    }

    /// Reports the secrets until a future is ready, and then their end.
    pub(super) async fn report_until<T>(
        &self,
        client: &Client,
        target: &api::ConfigTarget,
        ended: impl Future<Output = T>,
    ) -> T {
        let mut ended = Box::pin(ended);
        if let Ok(result) = tokio::time::timeout(FIRST_PAUSE, &mut ended).await {
            return result;
        }

        let result = loop {
            let round = async {
                self.send(client, target, DOCUMENTS_MAX).await;
                tokio::time::sleep(Duration::from_millis(REPORT_INTERVAL_MS)).await;
            };
            tokio::select! {
                result = &mut ended => break result,
                () = round => {}
            }
        };
        let _ = tokio::time::timeout(LAST_REPORT_TIMEOUT, self.send(client, target, 0)).await;
        result
    }

    /// Sends a report for each application. Errors are ignored, because the next one follows.
    async fn send(&self, client: &Client, target: &api::ConfigTarget, entries_max: usize) {
        let entry = |(document, revision): &(Option<String>, i64)| api::ReportedDocument {
            document: SECRETS_DOCUMENT.into(),
            target: Some(target.clone()),
            place: document.as_ref().map(|name| format!("/{name}")).unwrap_or_default(),
            prepared_revision: *revision,
            ..api::ReportedDocument::default()
        };
        let reports = self.secrets.iter().map(|(application, held)| {
            let report = api::ReportInstanceRequest {
                application: application.clone(),
                instance: self.instance.clone(),
                documents: held.iter().take(entries_max).map(entry).collect(),
                ..api::ReportInstanceRequest::default()
            };
            client.instance_report_of(0, report)
        });
        join_all(reports).await;
    }
}

/// If this is the process in between, starts the reporter and exits.
pub fn start_if_reporter() {
    let mut words = std::env::args_os();
    if words.next().is_none_or(|name| name != STARTER) {
        return;
    }
    // The reporter must neither get the signals of the terminal nor ask it for a password.
    let _ = rustix::process::setsid();
    close_inherited_files();
    let started = own_program(REPORTER).and_then(|mut reporter| reporter.args(words).spawn());
    std::process::exit(i32::from(started.is_err()));
}

/// Locks, pipes and sockets of the command must end with it. This process has no files of its own yet.
fn close_inherited_files() {
    let entries = std::fs::read_dir("/dev/fd").into_iter().flatten().flatten();
    let open: Vec<RawFd> = entries.filter_map(|it| it.file_name().to_str()?.parse().ok()).collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > 2) {
        // That of the listing is closed already.
        let _ = nix::unistd::close(descriptor);
    }
}
