//! Slack, by an incoming webhook.

use meridian_domain::alert::Attempt;
use meridian_notifier::Failure;
use serde_json::{Value as Json, json};

use super::text::{about_change, details, headline, shorten};
use super::{Sending, failed, judge};

/// The longest text of a section, in characters.
const SECTION_CHARS_MAX: usize = 2_900;
/// The maximum number of alerts that are shown. A message can have 50 blocks.
const ALERTS_MAX: usize = 40;
/// The maximum size of the blocks of a message, in bytes. Slack refuses some messages from about 13,000 on, and a refusal is final.
const BYTES_MAX: usize = 12_000;

/// Text is markup in Slack: these three characters are its beginning.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// A block whose text is shown as it is.
fn section(text: &str) -> Json {
    let text = shorten(text, SECTION_CHARS_MAX);
    json!({"type": "section", "text": {"type": "plain_text", "text": text, "emoji": false}})
}

fn body(sending: &Sending<'_>) -> Json {
    let notification = sending.notification;
    let title = notification.title();
    let mut blocks = vec![section(&title)];
    blocks.extend(about_change(notification).iter().map(|text| section(text)));
    let mut bytes: usize = blocks.iter().map(|block| block.to_string().len()).sum();
    let mut shown = 0;
    for alert in notification.alerts.iter().take(ALERTS_MAX) {
        let text = format!("{}\n{}", headline(alert), details(alert).join("\n"));
        let block = section(&text);
        bytes += block.to_string().len();
        if bytes > BYTES_MAX && shown > 0 {
            break;
        }
        shown += 1;
        blocks.push(block);
    }
    let omitted = notification.alerts.len() - shown + notification.omitted as usize;
    if omitted > 0 {
        blocks.push(section(&format!("and {omitted} more")));
    }
    let link = format!("<{}|Open in Meridian>", escape(sending.page));
    blocks.push(json!({"type": "context", "elements": [{"type": "mrkdwn", "text": link}]}));
    json!({"text": escape(&title), "blocks": blocks})
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let response = sending.post(&body(sending)).await?;
    let attempt = judge(&response);
    if attempt == Attempt::Accepted && response.body.trim_ascii() != b"ok" {
        let problem = "status 200, but the response is not `ok`";
        return Ok(failed(problem.into(), &response));
    }
    Ok(attempt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_of_labels_is_text() {
        assert_eq!(
            escape("<!channel> & <http://x|y>"),
            "&lt;!channel&gt; &amp; &lt;http://x|y&gt;"
        );
    }
}
