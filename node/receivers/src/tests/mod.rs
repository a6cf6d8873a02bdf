//! Tests with servers on this host that implement the public APIs of the services.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]

mod api;
mod history;
mod http;
mod mail;
mod receivers;

use std::os::unix::fs::PermissionsExt as _;

use meridian_domain::alert::notification::{Delivery, NotifiedAlert};
use meridian_domain::alert::{Attempt, Event, Id, LabelSet, Notification, Scope};
use meridian_notifier::settings::Kind;
use meridian_notifier::{Client, Endpoint};

use crate::receiver::Sending;

fn labels(pairs: &[(&str, &str)]) -> LabelSet {
    let pairs = pairs.iter();
    pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect()
}

fn notification(event: Event) -> Notification {
    let alert = labels(&[
        ("alertname", "Slow"),
        ("severity", "critical"),
        ("host", "<!channel> [x](http://y)"),
    ]);
    let summary = "It is \"slow\"\r\n.\r\nQUIT & <b>über</b>";
    Notification {
        event,
        scope: Scope { application: "shop".into(), environment: "prod".into() },
        group: Id([7; 16]),
        group_labels: labels(&[("alertname", "Slow")]),
        receiver: "team".into(),
        endpoint: "test".into(),
        to: "".into(),
        credential: "".into(),
        alerts: vec![NotifiedAlert {
            id: Id::of_labels("shop", &alert),
            labels: alert,
            annotations: labels(&[("summary", summary)]),
            value: "1.5".into(),
            started_ms: 1_790_000_000_000,
            ended_ms: (event == Event::Resolved).then_some(1_790_000_060_000),
            acknowledged_by: "".into(),
        }],
        omitted: 2,
        created_ms: 1_790_000_000_000,
        change: None,
        delivery: Delivery::default(),
    }
}

/// An endpoint with a secret file, which is removed with the folder.
fn endpoint(kind: Kind, url: String, secret: &str) -> (Endpoint, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("secret");
    std::fs::write(&file, secret).unwrap();
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
    let endpoint = Endpoint {
        name: "test".into(),
        kind,
        url,
        user: String::new(),
        secret_file: file.display().to_string(),
        ca_file: String::new(),
        headers: meridian_notifier::settings::Headers::default(),
        tenants: vec!["default".into()],
        emergency: false,
        events_secret_file: String::new(),
        from: String::new(),
        hello: String::new(),
        to: vec![],
    };
    (endpoint, dir)
}

async fn send(endpoint: &Endpoint, notification: &Notification) -> Attempt {
    let sending = Sending {
        client: &Client::new(std::time::Duration::from_secs(10)),
        endpoint,
        tenant: "shop",
        notification,
        key: None,
        page: "https://meridian.example.com/ui/#/alerts",
        host: "m1.example.com",
        now_ms: 1_790_000_000_000,
    };
    sending.attempt().await
}
