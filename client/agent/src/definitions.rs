//! The definitions of feature flags, in the form that a program asks for.
//!
//! Feeds have them as for a program that evaluates them: a flag with a secret that the agent may not read is marked as `withheld`, and
//! the other flags stay usable. Other readers get what a member would send them.
//!
//! ```text
//!   Meridian-Flags: flagd        converted to flagd's logic
//!   meridian-masks: flags        unchanged, for the Rust client
//!   neither                      unchanged, or denied if a flag is withheld
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use http::HeaderMap;
use meridian_client::config::api::{WatchConfigResponse, WatchDocumentsResponse};
use meridian_document_http::event_id::EventId;
use meridian_document_http::sdk::wants_definitions;
use meridian_domain::flags::DOCUMENT;
use meridian_domain::flags::flagd::for_sdk;
use serde::Deserialize;
use serde_json::{Map, Value};

/// How many conversions are kept. All programs of an application need the same one at the same time.
const RECENT_MAX: usize = 8;

/// The form in which a program wants definitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlagForm {
    #[default]
    Plain,
    Withheld,
    Flagd,
}

impl FlagForm {
    pub fn requested(headers: &HeaderMap) -> Self {
        if wants_definitions(headers) {
            Self::Flagd
        } else if headers.get("meridian-masks").is_some_and(|masks| masks == "flags") {
            Self::Withheld
        } else {
            Self::Plain
        }
    }
}

/// Converts definitions.
#[derive(Default)]
pub struct Converter {
    /// The definitions, and the result.
    recent: Mutex<VecDeque<(Bytes, Bytes)>>,
}

impl Converter {
    /// The event of a feed as a program gets it.
    pub fn show(
        &self,
        event: &Arc<WatchDocumentsResponse>,
        form: FlagForm,
    ) -> Arc<WatchDocumentsResponse> {
        match form {
            FlagForm::Withheld if event.document == DOCUMENT => Arc::clone(event),
            FlagForm::Flagd if event.document == DOCUMENT => Arc::new(self.for_engine(event)),
            _ => plain(event),
        }
    }

    fn for_engine(&self, event: &WatchDocumentsResponse) -> WatchDocumentsResponse {
        let mut event = event.clone();
        if let Some(state) = &mut event.state
            && let Some(body) = &mut state.body
        {
            *body = self.convert(body);
            state.binary.clear();
            // Documents from the disk have no id. The others need a new one: a program may know the plain document.
            if !event.id.is_empty() {
                state.sum ^= 0x666c_6167;
                event.id = EventId { revision: state.read_revision, sum: state.sum }.to_string();
            }
        }
        event
    }

    fn convert(&self, body: &Bytes) -> Bytes {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let known = recent.iter().find(|(known, _)| known == body);
        if let Some((_, converted)) = known {
            return converted.clone();
        }
        let converted = Bytes::from(for_sdk(&String::from_utf8_lossy(body)));
        recent.truncate(RECENT_MAX - 1);
        recent.push_front((body.clone(), converted.clone()));
        converted
    }
}

/// The event for a program that reads a document. It would take the empty text in place of a withheld secret for its value.
pub fn plain(event: &Arc<WatchDocumentsResponse>) -> Arc<WatchDocumentsResponse> {
    let Some(message) = event.state.as_ref().and_then(why_withheld) else {
        return Arc::clone(event);
    };
    let problem = "PERMISSION_DENIED".into();
    Arc::new(WatchDocumentsResponse {
        application: event.application.clone(),
        document: event.document.clone(),
        state: Some(WatchConfigResponse { problem, ..WatchConfigResponse::default() }),
        message,
        denied: true,
        ..WatchDocumentsResponse::default()
    })
}

/// The parts of a document with withheld flags.
#[derive(Deserialize)]
struct WithheldFlags {
    flags: Map<String, Value>,
    withheld: BTreeMap<String, String>,
}

/// Why a member has withheld a flag of this document, if it has.
fn why_withheld(state: &WatchConfigResponse) -> Option<String> {
    // Documents from the disk have no checksum, and do not say whether they have secrets.
    let body = state.body.as_ref().filter(|_| state.has_secrets || state.sum == 0)?;
    let text = std::str::from_utf8(body).ok().filter(|text| text.contains("\"withheld\""))?;
    let WithheldFlags { flags, withheld } = serde_json::from_str(text).ok()?;
    withheld.into_iter().find(|(flag, _)| flags.contains_key(flag)).map(|(_, reason)| reason)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use serde_json::json;

    use super::*;

    fn event(document: &str, has_secrets: bool) -> Arc<WatchDocumentsResponse> {
        let body = json!({
            "flags": {
                "basket": {"variants": {"on": true}, "default": "on"},
                "key": {"variants": {"on": ""}, "default": "on"},
            },
            "withheld": {"key": "permission denied"},
        });
        let body = Some(body.to_string().into());
        let state = WatchConfigResponse { body, has_secrets, sum: 7, ..Default::default() };
        let (document, id) = (document.into(), "0-00000007".into());
        Arc::new(WatchDocumentsResponse { document, id, state: Some(state), ..Default::default() })
    }

    #[test]
    fn a_withheld_flag_denies_the_document_only_to_programs_that_do_not_evaluate_it() {
        let converter = Converter::default();
        let (flags, engine) = (event("flags", true), FlagForm::Flagd);
        assert!(converter.show(&flags, FlagForm::Plain).denied);
        assert!(converter.show(&event("other", true), engine).denied);
        assert!(!converter.show(&event("other", false), engine).denied, "it has no secrets");
        assert!(!converter.show(&flags, FlagForm::Withheld).denied);
        let shown = converter.show(&flags, engine);
        assert_ne!(shown.id, flags.id);
        let body = shown.state.as_ref().unwrap().body.as_ref().unwrap();
        let content: Value = serde_json::from_slice(body).unwrap();
        assert!(content["flagd"]["flags"]["basket"].is_object(), "{content}");
        assert_eq!(content["remote"], json!(["key"]));
    }
}
