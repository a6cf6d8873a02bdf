//! Microsoft Teams, by a workflow that receives webhook requests and posts an adaptive card.
//!
//! A `TextBlock` interprets Markdown, and labels may contain a link. Therefore all texts are runs of a `RichTextBlock`.

use meridian_domain::alert::{Attempt, Event};
use meridian_notifier::Failure;
use serde_json::{Value as Json, json};

use super::text::{about_change, details, headline, shorten};
use super::{Sending, failed, judge};

/// The largest message is 28 KB. JSON needs up to six bytes for a character.
const BYTES_MAX: usize = 24_000;
const TEXT_CHARS_MAX: usize = 1_000;
/// The maximum size of the reason of a change, and that of its effect.
const ABOUT_BYTES_MAX: usize = 8_000;

fn paragraph(text: &str, is_title: bool) -> Json {
    let text = shorten(text, TEXT_CHARS_MAX);
    let weight = if is_title { "Bolder" } else { "Default" };
    json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text, "weight": weight}]})
}

/// A paragraph for each line, and the number of the lines that do not fit.
fn paragraphs(text: &str) -> Vec<Json> {
    let mut bytes = 0;
    let all = text.lines().map(|line| paragraph(line, false));
    let mut shown: Vec<Json> = all
        .take_while(|block| {
            bytes += block.to_string().len();
            bytes <= ABOUT_BYTES_MAX
        })
        .collect();
    let omitted = text.lines().count() - shown.len();
    if omitted > 0 {
        shown.push(paragraph(&format!("and {omitted} more lines"), false));
    }
    shown
}

fn body(sending: &Sending<'_>) -> Json {
    let notification = sending.notification;
    let mut blocks = vec![paragraph(&notification.title(), true)];
    // The reason and the effect have a share each, so that neither displaces the other.
    blocks.extend(about_change(notification).iter().flat_map(|text| paragraphs(text)));
    let mut bytes: usize = blocks.iter().map(|block| block.to_string().len()).sum();
    let mut shown = 0;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_do_not_fit_are_counted() {
        assert_eq!(paragraphs(&"a reason\n".repeat(41)).len(), 41);
        let long = paragraphs(&format!("{}\n", "x".repeat(900)).repeat(20));
        assert_eq!(long.last(), Some(&paragraph("and 12 more lines", false)));
    }
}
