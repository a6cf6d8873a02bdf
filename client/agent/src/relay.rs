//! Requests that the agent passes on: reports of instances, and counts of flags and events.
//!
//! While no member answers, reports are accepted, and the last one of each process is sent later. Counts are refused: programs keep
//! them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use meridian_client::Client;
use meridian_document_http::sdk::PROCESSES_HEADER;
use meridian_http::Body;
use serde_json::json;

use crate::answer::{Problem, is_unreachable, json_response};

/// Maximum number of reports that wait for a member.
const REPORTS_MAX: usize = 4_096;
/// How often waiting reports are sent.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a program waits until a member has its report. SDKs give up after five seconds.
const MEMBER_WAIT: Duration = Duration::from_secs(3);
/// The same if the members were away. They may be back already.
const MEMBER_WAIT_IF_AWAY: Duration = Duration::from_millis(200);
/// What instances are told while no member answers.
const REPORT_SECONDS: u32 = 60;
const REPORT_SPREAD_MS: u32 = 5_000;

/// The path of a report, and the process that has sent it.
type Sender = (String, u64);

/// The report of a process.
#[derive(Clone, PartialEq, Eq)]
pub struct Report {
    pub body: Bytes,
    /// Whether the process ends with the exit code 0.
    pub has_succeeded: bool,
}

/// Passes requests on.
pub struct Relay {
    client: Client,
    /// The last report of each process, until a member has answered it.
    reports: Mutex<BTreeMap<Sender, Report>>,
    /// Whether the members tell the processes of an instance apart, as far as the agent knows.
    has_processes: AtomicBool,
    pub failed_reports: AtomicU64,
}

impl Relay {
    pub fn new(client: Client) -> Self {
        Self {
            client,
            reports: Mutex::default(),
            has_processes: AtomicBool::new(true),
            failed_reports: AtomicU64::new(0),
        }
    }

    fn reports(&self) -> MutexGuard<'_, BTreeMap<Sender, Report>> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Serves `PUT /v1/applications/APPLICATION/instances/INSTANCE`.
    pub async fn report(
        &self,
        sender: Sender,
        report: Report,
        are_members_away: bool,
    ) -> Result<Response<Body>, Problem> {
        // Before it is sent, because a program that ends does not wait long for the answer.
        self.keep(&sender, &report);
        let wait = if are_members_away { MEMBER_WAIT_IF_AWAY } else { MEMBER_WAIT };
        let mut response = match tokio::time::timeout(wait, self.send(&sender, &report)).await {
            Ok(Some(answered)) => {
                let answered = answered?;
                json_response(answered.status(), answered.into_body())
            }
            Ok(None) | Err(_) => {
                self.failed_reports.fetch_add(1, Ordering::Relaxed);
                let answer =
                    json!({"interval_seconds": REPORT_SECONDS, "spread_ms": REPORT_SPREAD_MS});
                json_response(StatusCode::OK, answer.to_string())
            }
        };
        if self.has_processes.load(Ordering::Relaxed) {
            response.headers_mut().insert(PROCESSES_HEADER, HeaderValue::from_static("true"));
        }
        Ok(response)
    }

    fn keep(&self, sender: &Sender, report: &Report) {
        let mut reports = self.reports();
        if reports.len() < REPORTS_MAX || reports.contains_key(sender) {
            reports.insert(sender.clone(), report.clone());
        }
    }

    /// Sends a report. `None` if no member answers; it keeps waiting then.
    async fn send(
        &self,
        sender: &Sender,
        report: &Report,
    ) -> Option<Result<Response<Bytes>, Problem>> {
        let (path, process) = sender;
        let Report { body, has_succeeded } = report.clone();
        let answered =
            self.client.http_report_with_outcome(*process, has_succeeded, path, body).await;
        match &answered {
            Err(error) if is_unreachable(error) => return None,
            Ok(response) if response.status() == StatusCode::OK => {
                let has_processes = response.headers().contains_key(PROCESSES_HEADER);
                self.has_processes.store(has_processes, Ordering::Relaxed);
            }
            _ => {}
        }
        let mut reports = self.reports();
        // A newer report may have replaced it.
        if reports.get(sender) == Some(report) {
            reports.remove(sender);
        }
        Some(answered.map_err(|error| Problem::of_members(&error)))
    }

    /// Passes on a `POST` with counts.
    pub async fn count(&self, path: &str, body: Bytes) -> Result<Response<Body>, Problem> {
        let answered = self.client.http_post_once(path, body).await;
        let answered = answered.map_err(|error| Problem::of_members(&error))?;
        Ok(json_response(answered.status(), answered.into_body()))
    }

    /// Sends the reports that are waiting. Runs until the agent ends.
    pub async fn send_reports(&self) {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            let senders: Vec<Sender> = self.reports().keys().cloned().collect();
            for sender in senders {
                let report = self.reports().get(&sender).cloned();
                let Some(report) = report else {
                    continue;
                };
                if self.send(&sender, &report).await.is_none() {
                    break;
                }
            }
        }
    }
}
