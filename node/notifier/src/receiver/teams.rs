//! Microsoft Teams, by a workflow that receives webhook requests and posts an adaptive card.
//!
//! A `TextBlock` interprets Markdown, and labels may contain a link. Therefore all texts are runs of a `RichTextBlock`.

use meridian_domain::alert::{Attempt, Event};
use serde_json::{Value as Json, json};

use super::text::{about_change, details, headline, shorten};
use super::{Sending, failed, judge};
use crate::Failure;

/// The largest message is 28 KB. JSON needs up to six bytes for a character.
const BYTES_MAX: usize = 24_000;
const TEXT_CHARS_MAX: usize = 1_000;
/// The maximum number of lines about a change.
const LINES_MAX: usize = 40;

fn paragraph(text: &str, is_title: bool) -> Json {
    let text = shorten(text, TEXT_CHARS_MAX);
    let weight = if is_title { "Bolder" } else { "Default" };
    json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text, "weight": weight}]})
}

fn body(sending: &Sending<'_>) -> Json {
    let notification = sending.notification;
    let mut blocks = vec![paragraph(&notification.title(), true)];
    let about = about_change(notification);
    blocks.extend(
        about
            .iter()
            .flat_map(|text| text.lines())
            .take(LINES_MAX)
            .map(|line| paragraph(line, false)),
    );
    let (mut bytes, mut shown) = (0, 0);
    for alert in &notification.alerts {
        let title = paragraph(&headline(alert), notification.event == Event::Firing);
        let text = paragraph(&details(alert).join("\n"), false);
        bytes += title.to_string().len() + text.to_string().len();
        if bytes > BYTES_MAX {
            break;
        }
        shown += 1;
        blocks.extend([title, text]);
    }
    let omitted = notification.alerts.len() - shown + notification.omitted as usize;
    if omitted > 0 {
        blocks.push(paragraph(&format!("and {omitted} more"), false));
    }
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.2",
                "body": blocks,
                "actions": [{
                    "type": "Action.OpenUrl",
                    "title": "Open in Meridian",
                    "url": sending.page,
                }],
            },
        }],
    })
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let response = sending.post(&body(sending)).await?;
    let attempt = judge(&response);
    let text = String::from_utf8_lossy(&response.body).to_lowercase();
    if attempt == Attempt::Accepted && text.contains("delivery failed") {
        // A gateway in front of the channel reports its errors, such as 429, with status 200.
        let problem = format!("status 200, but {}", shorten(&text, super::TEXT_CHARS_MAX));
        return Ok(failed(problem, &response));
    }
    Ok(attempt)
}
