//! A stream for several documents with only one, in the form of a stream for one document. Members send secrets and compiled flags only
//! in such streams.

use bytes::Bytes;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status, Streaming};

use crate::config::api;
use crate::config::difference::Differences;

pub(super) struct SingleStream {
    events: Streaming<api::WatchDocumentsResponse>,
    /// The document, or the reason why there is none. It counts when the next revision arrives.
    last: Option<Box<api::WatchConfigResponse>>,
    /// A document that a rollout prepares. It is returned once, after `last`.
    prepared: Option<Box<api::WatchConfigResponse>>,
    /// Whether the revision of `prepared` has arrived.
    is_prepared_due: bool,
}

impl SingleStream {
    pub(super) fn new(events: Streaming<api::WatchDocumentsResponse>) -> Self {
        Self { events, last: None, prepared: None, is_prepared_due: false }
    }

    /// Returns the next state. Cancel-safe.
    pub(super) async fn message(
        &mut self,
        differences: &Differences,
        base: &mut Bytes,
    ) -> Result<Option<api::WatchConfigResponse>, Status> {
        if std::mem::take(&mut self.is_prepared_due) {
            return Ok(self.prepared.take().map(|state| *state));
        }
        while let Some(event) = super::watch::after_heartbeats(&mut self.events).await? {
            if let Some(mut state) = event.state {
                differences.decode(&mut state, base)?;
                if event.denied {
                    return Err(denial(&state.problem, event.message));
                }
                if state.rollout.as_ref().is_some_and(|rollout| rollout.prepare) {
                    self.prepared = Some(Box::new(state));
                } else {
                    (self.last, self.prepared) = (Some(Box::new(state)), None);
                }
            } else if let Some(last) = self.last.as_deref() {
                if let Some(prepared) = &mut self.prepared {
                    (prepared.read_revision, self.is_prepared_due) = (event.read_revision, true);
                }
                let mut state = last.clone();
                state.read_revision = event.read_revision;
                // An agent that reaches no member.
                if state.body.is_some() && !event.message.is_empty() {
                    state.problem = format!("{}: {}", event.id, event.message);
                }
                return Ok(Some(state));
            }
        }
        Ok(None)
    }
}

fn denial(code: &str, message: String) -> Status {
    let mut metadata = MetadataMap::new();
    if let Ok(code) = code.parse() {
        metadata.insert("meridian-code", code);
    }
    Status::with_metadata(Code::PermissionDenied, message, metadata)
}
