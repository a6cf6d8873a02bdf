//! The texts of the last events with documents.
//!
//! All streams of a document get the same message after a change. Converting it to JSON takes longer than sending it, so the first stream
//! keeps the text for the others:
//!
//! ```text
//!   message of a stream --same form and bytes as a recent one--> its text
//!                       --otherwise--> converted, and kept unless it contains secrets
//! ```
//!
//! The text depends on nothing but the message, which was created for the permissions of its receiver. So it does not matter who
//! received it first.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::RwLock;

use super::events::Form;

/// Maximum number of texts.
const EVENTS_MAX: usize = 32;
/// Larger messages are converted for each stream, in bytes.
const MESSAGE_BYTES_MAX: usize = 256 << 10;

/// The last events, the oldest first.
pub struct SharedEvents(RwLock<VecDeque<SharedEvent>>);

struct SharedEvent {
    form: Form,
    message: Bytes,
    text: Bytes,
}

impl SharedEvents {
    pub const fn new() -> Self {
        Self(RwLock::new(VecDeque::new()))
    }

    /// The text of a message, if it is known.
    pub fn find(&self, form: &Form, message: &Bytes) -> Option<Bytes> {
        let events = self.0.read();
        let found = events.iter().rfind(|known| known.message == *message && known.form == *form);
        found.map(|known| known.text.clone())
    }

    /// Keeps the text of a message instead of the oldest one.
    pub fn add(&self, form: &Form, message: &[u8], text: Bytes) {
        if message.len() > MESSAGE_BYTES_MAX {
            return;
        }
        // The message shares its buffer with others of its stream, which can contain secrets.
        let message = Bytes::copy_from_slice(message);
        let event = SharedEvent { form: form.clone(), message, text };
        let mut events = self.0.write();
        let oldest = if events.len() < EVENTS_MAX { None } else { events.pop_front() };
        events.push_back(event);
        drop(events);
        drop(oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_shared_by_equal_messages_of_the_same_form() {
        let shared = SharedEvents::new();
        let message = |text: &'static str| Bytes::from_static(text.as_bytes());
        let yaml = Form::Document { format: "yaml".into() };
        shared.add(&Form::Documents, b"one", message("1"));
        shared.add(&Form::Documents, b"two", message("2"));
        assert_eq!(shared.find(&Form::Documents, &message("one")), Some(message("1")));
        assert_eq!(shared.find(&Form::Documents, &message("two")), Some(message("2")));
        assert_eq!(shared.find(&Form::Documents, &message("six")), None);
        assert_eq!(shared.find(&yaml, &message("one")), None);
    }

    #[test]
    fn old_and_large_messages_are_not_kept() {
        let shared = SharedEvents::new();
        let large = Bytes::from(vec![0; MESSAGE_BYTES_MAX + 1]);
        shared.add(&Form::Documents, &large, Bytes::new());
        assert_eq!(shared.find(&Form::Documents, &large), None);
        for n in 0..=EVENTS_MAX {
            let message = Bytes::from(n.to_string());
            shared.add(&Form::Documents, &message.clone(), message);
        }
        assert_eq!(shared.find(&Form::Documents, &Bytes::from_static(b"0")), None);
        assert!(shared.find(&Form::Documents, &Bytes::from(EVENTS_MAX.to_string())).is_some());
    }
}
