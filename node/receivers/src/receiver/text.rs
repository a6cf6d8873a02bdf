//! Texts for people.

use meridian_domain::alert::notification::NotifiedAlert;
use meridian_domain::alert::{Event, LabelSet, Notification};
use meridian_domain::time::{rfc3339, rfc3339_millis};

/// Shortens a text to the limit of a service, towards which the ellipsis counts.
pub fn shorten(text: &str, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text.to_owned();
    }
    meridian_domain::text::shorten(text, chars_max.saturating_sub(1))
}

/// The text of an alert on one line: its summary, or its labels.
pub fn headline(alert: &NotifiedAlert) -> String {
    let summary = alert.annotations.get("summary");
    summary.map_or_else(|| labels(&alert.labels), ToString::to_string)
}

pub fn labels(labels: &LabelSet) -> String {
    let pairs = labels.iter().map(|(name, value)| format!("{name}={value}"));
    pairs.collect::<Vec<_>>().join(", ")
}

/// The paragraphs about an alert, without its headline.
pub fn details(alert: &NotifiedAlert) -> Vec<String> {
    let mut lines = vec![labels(&alert.labels)];
    if !alert.value.is_empty() {
        lines.push(format!("value: {}", alert.value));
    }
    for (name, text) in &alert.annotations {
        match &**name {
            "summary" => {}
            "description" => lines.push(text.to_string()),
            name => lines.push(format!("{name}: {text}")),
        }
    }
    lines.push(match alert.ended_ms {
        None => format!("since {}", rfc3339_millis(alert.started_ms)),
        Some(ended_ms) => {
            format!("{} to {}", rfc3339_millis(alert.started_ms), rfc3339_millis(ended_ms))
        }
    });
    if !alert.acknowledged_by.is_empty() {
        lines.push(format!("acknowledged by {}", alert.acknowledged_by));
    }
    lines
}

/// The reason, the effect and the time of a change, each as a paragraph. Empty for a notification about alerts.
pub fn about_change(notification: &Notification) -> Vec<String> {
    let paragraphs = notification.change.iter().flat_map(|it| {
        // A message can arrive long after its event.
        let when = format!("at {}, revision {}", rfc3339(notification.created_ms), it.revision);
        [it.why.to_string(), it.lines.join("\n"), when]
    });
    paragraphs.filter(|text| !text.is_empty()).collect()
}

/// Everything about a notification.
pub fn full_text(notification: &Notification, page: &str) -> String {
    let mut text = String::new();
    for paragraph in about_change(notification) {
        text += &format!("{paragraph}\n\n");
    }
    for alert in &notification.alerts {
        text += &format!("{}\n", headline(alert));
        for line in details(alert) {
            text += &format!("    {line}\n");
        }
        if notification.event == Event::Firing && alert.ended_ms.is_none() {
            text += &format!("    meridian alert acknowledge {}\n", alert.id);
        }
        text += "\n";
    }
    if notification.omitted > 0 {
        text += &format!("and {} more\n\n", notification.omitted);
    }
    if notification.event == Event::Firing {
        text += "Acknowledge with the command above, or here:\n";
    }
    text + page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_short_texts() {
        assert_eq!(rfc3339_millis(1_790_000_000_123), "2026-09-21T14:13:20.123Z");
        assert!(rfc3339_millis(u64::MAX).starts_with("9999-12-31"));
        assert_eq!(shorten("äöü", 3), "äöü");
        assert_eq!(shorten("äöüß", 3), "äö…");
    }
}
