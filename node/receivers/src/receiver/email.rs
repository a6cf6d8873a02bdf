//! E-mail.
//!
//! All messages about a group refer to the same parent, so mail programs show them as a conversation. The recipients must be
//! allowed by the settings: otherwise a tenant could send mail to anybody in the name of the operator.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use meridian_domain::alert::Attempt;
use meridian_notifier::{Failure, secret_file};

use super::Sending;
use super::text::{full_text, shorten};
use crate::smtp::{Envelope, Login, Refusal, deliver};

const SUBJECT_CHARS_MAX: usize = 200;
/// The length of a line of base64, in characters.
const LINE_CHARS: usize = 76;

/// Encodes text for a header (RFC 2047). An encoded word has at most 75 characters, so there is one for a few characters.
fn encoded_words(text: &str) -> String {
    let characters: Vec<char> = text.chars().filter(|c| !c.is_control()).collect();
    let words = characters.chunks(10).map(|part| {
        let part: String = part.iter().collect();
        format!("=?utf-8?B?{}?=", STANDARD.encode(part))
    });
    words.collect::<Vec<_>>().join("\r\n ")
}

/// The message. Its text is encoded, so no line can be mistaken for a command.
fn message(sending: &Sending<'_>, recipients: &[String]) -> String {
    let notification = sending.notification;
    let from = &sending.endpoint.from;
    let host = from.split_once('@').map_or("meridian", |(_, host)| host);
    let now_ms = i64::try_from(sending.now_ms).unwrap_or(0);
    let date = DateTime::<Utc>::from_timestamp_millis(now_ms).unwrap_or_default();
    let subject = shorten(&notification.title(), SUBJECT_CHARS_MAX);
    let (id, group) = (notification.id(), sending.incident_key());
    let mut text = String::new();
    text += &format!("From: Meridian <{from}>\r\n");
    text += &format!("To: {}\r\n", recipients.join(",\r\n "));
    text += &format!("Subject: {}\r\n", encoded_words(&subject));
    text += &format!("Date: {}\r\n", date.to_rfc2822());
    text += &format!("Message-ID: <{id}@{host}>\r\n");
    text += &format!("References: <{group}@{host}>\r\n");
    text += "Auto-Submitted: auto-generated\r\n";
    text += "MIME-Version: 1.0\r\n";
    text += "Content-Type: text/plain; charset=utf-8\r\n";
    text += "Content-Transfer-Encoding: base64\r\n\r\n";
    let body = STANDARD.encode(full_text(notification, sending.page));
    for line in body.as_bytes().chunks(LINE_CHARS) {
        text += &String::from_utf8_lossy(line);
        text += "\r\n";
    }
    text
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let (endpoint, to) = (sending.endpoint, &sending.notification.to);
    let recipients = endpoint.recipients(to);
    if recipients.is_empty() {
        let to = if to.is_empty() { "nobody" } else { to };
        let problem = format!("the settings of the members do not allow e-mail to {to}");
        return Ok(Attempt::Refused { problem });
    }
    let login = if endpoint.user.is_empty() {
        None
    } else {
        Some(Login {
            user: &endpoint.user,
            password: secret_file::read_text(&endpoint.secret_file)?,
        })
    };
    let message = message(sending, &recipients);
    let envelope = Envelope { from: &endpoint.from, to: &recipients, message: &message };
    let connect_limit = sending.client.time_limit();
    let sent = deliver(endpoint, sending.host, login.as_ref(), &envelope, connect_limit);
    Ok(match sent.await? {
        Ok(()) => Attempt::Accepted,
        Err(Refusal { text, is_temporary }) if is_temporary => {
            Attempt::Failed { problem: text, pause_ms: None }
        }
        Err(Refusal { text, .. }) => Attempt::Refused { problem: text },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_always_ascii_and_has_short_lines() {
        let encoded = encoded_words(
            "Zahlungen überfällig\r\nBcc: everybody@example.com 🚨🚨🚨🚨🚨🚨🚨🚨🚨🚨",
        );
        assert!(encoded.is_ascii() && !encoded.contains("Bcc"));
        assert!(encoded.split("\r\n ").all(|word| word.len() <= 75));
    }
}
