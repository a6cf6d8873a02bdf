//! Reports of an incident whose texts contain markup.

#![allow(clippy::unwrap_used, reason = "tests")]

use meridian_domain::incident::request::StoredIncident;
use meridian_domain::incident::state::{Action, Incident, Role, Severity, Targets};
use meridian_domain::incident::timeline::{Environments, Event, EventSource, Timeline};

use super::*;

/// A text that would be markup in every format.
const TEXT: &str = "<script>alert(1)</script> | [x](javascript:y) `z` *w*\n# h";

fn timeline() -> Timeline {
    let event = |at_ms, source, text: &str, record| Event {
        at_ms,
        revision: 7,
        source,
        actor: "token:1-ab".into(),
        actor_name: "user:ann".into(),
        text: text.into(),
        record,
        count: 1,
        is_acknowledgement: false,
    };
    let incident = Incident {
        title: TEXT.into(),
        severity: Severity::new(1).unwrap(),
        environment: None,
        opened_by: "user:ann".into(),
        started_ms: 1_700_000_000_000,
        opened_ms: 1_700_000_060_000,
        acknowledged_ms: Some(1_700_000_120_000),
        mitigated_ms: Some(1_700_003_600_000),
        resolved_ms: None,
        targets: Targets {
            acknowledge_ms: Some(300_000),
            mitigate_ms: Some(1_800_000),
            postmortem: true,
        },
        roles: vec![(Role::Scribe, TEXT.into())],
        actions: vec![Action {
            text: "limit retries".into(),
            owner: "eve".into(),
            due: "".into(),
            is_done: false,
        }],
        entries: 1,
    };
    Timeline {
        incident: StoredIncident { number: 17, incident, log: vec![], revision: 9 },
        events: vec![
            event(1_699_999_000_000, EventSource::Change, "c-1 changed shop/limits", Some(5)),
            event(1_700_000_060_000, EventSource::Incident, TEXT, None),
        ],
        omitted: 0,
        is_audited: true,
        environments: Environments::default(),
    }
}

#[test]
fn markdown_has_measures_and_the_changes_before() {
    let text = incident(&timeline(), Format::Markdown).unwrap();
    for line in [
        "| acknowledged | 2023-11-14T22:15:20Z | 2m | 5m |",
        "| mitigated | 2023-11-14T23:13:20Z | 1h | 30m (missed) |",
        "| resolved | not yet |  |  |",
        "- 2023-11-14T21:56:40Z user:ann: c-1 changed shop/limits (revision 7)",
        "| 2023-11-14T21:56:40Z | user:ann | c-1 changed shop/limits | 5 |",
        "- limit retries, eve",
        "A postmortem is required.",
        "Revision 9 of the tenant.",
    ] {
        assert!(text.lines().any(|known| known == line), "{line} in\n{text}");
    }
}

#[test]
fn the_acknowledgement_of_an_alert_counts_between_the_start_and_the_opening() {
    for (at_ms, after) in [(1_699_999_990_000, "2m"), (1_700_000_030_000, "30s")] {
        let mut timeline = timeline();
        let event = Event::new(EventSource::Alert, at_ms, "user:ann", String::new());
        timeline.events.insert(1, Event { is_acknowledgement: true, ..event });

        let text = incident(&timeline, Format::Markdown).unwrap();
        let line = text.lines().find(|line| line.starts_with("| acknowledged")).unwrap();
        assert!(line.ends_with(&format!("| {after} | 5m |")), "{line}");
    }
}

#[test]
fn texts_of_users_stay_texts() {
    let markdown = incident(&timeline(), Format::Markdown).unwrap();
    let escaped = r"\<script\>alert(1)\</script\> \| \[x\](javascript:y) \`z\` \*w\* \# h";
    assert_eq!(markdown.matches(escaped).count(), 3, "{markdown}");
    let html = incident(&timeline(), Format::Html).unwrap();
    assert!(!html.contains("<script") && html.contains("&lt;script&gt;"));
    let json = incident(&timeline(), Format::Json).unwrap();
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["title"], TEXT);
    assert_eq!(json["measures"][2]["met"], false);
}
