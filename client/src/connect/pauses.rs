//! The pauses that a member has asked for. They apply to all calls of the client, and not only to the refused one: otherwise a program
//! with many tasks would keep the member overloaded.
//!
//! ```text
//!   overload                    calls of the same operation wait; a member refuses by method
//!   rate limit of the tenant    all calls wait
//! ```

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tonic::{Code, Status};

use crate::connect::{Call, Client, Member};
use crate::retry::{named_pause, trailer, with_jitter};

/// The pause after the rate limit was exceeded. Members name it only in HTTP.
const RATE_PAUSE: Duration = Duration::from_secs(1);

/// The end of each pause and its refusal, by operation. `None` stands for all operations.
type ByOperation = HashMap<Option<&'static str>, (Instant, Status)>;

/// The pauses of one member.
#[derive(Debug, Default)]
pub(super) struct Pauses(Mutex<ByOperation>);

impl Pauses {
    fn locked(&self) -> MutexGuard<'_, ByOperation> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a pause if the error of a request asks for one.
    pub(super) fn note(&self, operation: &'static str, status: &Status) {
        if status.code() != Code::ResourceExhausted {
            return;
        }
        let (paused, pause) = match trailer(status, "meridian-code").as_deref() {
            Some("RATE_EXCEEDED" | "COST_BUDGET_USED") => {
                (None, named_pause(status).max(RATE_PAUSE))
            }
            _ => (Some(operation), named_pause(status)),
        };
        if !pause.is_zero() {
            self.locked().insert(paused, (Instant::now() + pause, status.clone()));
        }
    }

    /// The end of the pause of an operation, and its refusal. `None` if it may be sent.
    fn of(&self, operation: &'static str) -> Option<(Instant, Status)> {
        let mut all = self.locked();
        if all.is_empty() {
            return None;
        }
        let now = Instant::now();
        all.retain(|_, (end, _)| *end > now);
        let pauses = [None, Some(operation)].into_iter().filter_map(|paused| all.get(&paused));
        pauses.max_by_key(|(end, _)| *end).cloned()
    }
}

impl Client {
    /// Returns `member`, or another one if it has asked for a pause. If all have, waits for it; if the deadline is nearer, fails at once
    /// with its refusal.
    pub(super) async fn member_without_pause(
        &self,
        call: &Call,
        member: &Arc<Member>,
        deadline: Instant,
    ) -> Result<Arc<Member>, Status> {
        while let Some((end, refusal)) = member.pauses.of(call.operation) {
            if self.is_urgent || call.is_urgent {
                break;
            }
            let is_paused = |member: &Member| member.pauses.of(call.operation).is_some();
            let paused = self.pool().members().iter().filter(|member| is_paused(member));
            let paused: Vec<_> = paused.map(|member| Arc::clone(member.url())).collect();
            let other = self.choose_member(&call.to, &paused);
            if !is_paused(&other) && other.avoided_for().is_zero() {
                return Ok(other);
            }
            let pause = with_jitter(end.saturating_duration_since(Instant::now()));
            if Instant::now() + pause >= deadline {
                return Err(refusal);
            }
            tokio::time::sleep(pause).await;
        }
        Ok(Arc::clone(member))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;
    use crate::Options;

    fn refusal(code: &str, ms: Option<u64>) -> Status {
        let mut status = Status::resource_exhausted("busy");
        status.metadata_mut().insert("meridian-code", code.parse().unwrap());
        if let Some(ms) = ms {
            status.metadata_mut().insert("grpc-retry-pushback-ms", ms.into());
        }
        status
    }

    #[test]
    fn an_overload_pauses_its_operation_and_a_rate_limit_all() {
        let pauses = Pauses::default();
        let paused = || ["put", "get"].map(|operation| pauses.of(operation).is_some());
        pauses.note("put", &refusal("QUOTA_EXCEEDED", None));
        assert_eq!(paused(), [false, false]);
        pauses.note("put", &refusal("TOO_MANY_REQUESTS", Some(30_000)));
        assert_eq!(paused(), [true, false]);
        pauses.note("put", &refusal("RATE_EXCEEDED", Some(30_000)));
        assert_eq!(paused(), [true, true]);
    }

    #[tokio::test]
    async fn a_call_goes_to_another_member_or_fails_unless_it_is_urgent() {
        let options = Options { probe_interval: None, ..Options::default() };
        // The client sends nothing.
        let client = Client::lazy(["127.0.0.1:1", "127.0.0.1:2"], options).unwrap();
        let (members, call) = (client.pool().members(), Call::write("put"));
        let chosen = async |client: &Client| {
            let deadline = Instant::now() + Duration::from_secs(1);
            let member = client.member_without_pause(&call, &members[0], deadline).await;
            member.map(|member| Arc::clone(member.url())).map_err(|status| status.code())
        };
        let overload = refusal("TOO_MANY_REQUESTS", Some(30_000));
        members[0].pauses.note("put", &overload);
        assert_eq!(chosen(&client).await.as_ref(), Ok(members[1].url()));
        members[1].pauses.note("put", &overload);
        assert_eq!(chosen(&client).await, Err(Code::ResourceExhausted));
        assert_eq!(chosen(&client.urgent()).await.as_ref(), Ok(members[0].url()));
    }
}
