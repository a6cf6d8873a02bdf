//! Notifications to services with HTTP APIs.

use std::sync::Arc;

use meridian_domain::alert::{Attempt, Event, Notification};
use meridian_notifier::prometheus::{NoAnswer, query};
use meridian_notifier::settings::Kind;
use meridian_notifier::{Client, Failure};

use super::api::{self, Incidents, KEY};
use super::http::{Reply, Request, Server};
use super::{endpoint, notification, send};

/// Every event must be accepted.
async fn accepts(kind: Kind, path: &str, secret: &str, api: fn(&Request) -> Reply) -> Vec<Request> {
    let server = Server::start(api).await;
    let (endpoint, _dir) = endpoint(kind, format!("{}{path}", server.url), secret);
    for event in Event::ALL {
        let attempt = send(&endpoint, &notification(event)).await;
        assert_eq!(attempt, Attempt::Accepted, "{kind:?} {event:?}");
    }
    server.requests()
}

#[tokio::test]
async fn messages_are_valid_for_their_services() {
    accepts(Kind::Teams, "/workflow?sig=x", "", api::teams).await;
    accepts(Kind::Alertmanager, "", "token", api::alertmanager).await;
    accepts(Kind::Slack, "/services/T/B/token", "", api::slack).await;
    let old_and_new = format!("another-key\n{KEY}\n");
    let requests = accepts(Kind::Webhook, "/hook", &old_and_new, api::webhook).await;
    let body = requests[0].json();
    assert_eq!((&body["status"], &body["truncatedAlerts"]), (&"firing".into(), &2.into()));
    assert_eq!(body["commonLabels"]["severity"], "critical");
    // Another attempt would have the same id.
    let id = notification(Event::Firing).id().to_string();
    assert_eq!(requests[0].header("webhook-id"), id);
}

/// An incident is opened, acknowledged and resolved under the same key.
async fn keeps_incidents(kind: Kind, path: &str, api: fn(&Incidents, &Request) -> Reply) {
    let incidents = Arc::<Incidents>::default();
    let known = Arc::clone(&incidents);
    let server = Server::start(move |request| api(&known, request)).await;
    let (endpoint, _dir) = endpoint(kind, format!("{}{path}", server.url), KEY);
    for (event, state) in [
        (Event::Firing, Some("triggered")),
        (Event::Acknowledged, Some("acknowledged")),
        (Event::Resolved, None),
        // A test does not stay open.
        (Event::Test, None),
    ] {
        let attempt = send(&endpoint, &notification(event)).await;
        assert_eq!(attempt, Attempt::Accepted, "{kind:?} {event:?}");
        let open = incidents.lock().unwrap().values().next().copied();
        assert_eq!(open, state, "{kind:?} {event:?}");
    }
    std::fs::write(&endpoint.secret_file, "another key").unwrap();
    let refused = send(&endpoint, &notification(Event::Firing)).await;
    assert!(matches!(refused, Attempt::Refused { .. }), "{refused:?}");
}

#[tokio::test]
async fn the_end_of_an_alert_closes_its_incident() {
    keeps_incidents(Kind::Pagerduty, "/v2/enqueue", api::pagerduty).await;
    keeps_incidents(Kind::JiraServiceManagement, "", api::jira).await;
}

#[tokio::test]
async fn a_worse_alert_raises_the_priority_of_its_incident() {
    let incidents = Incidents::default();
    let server = Server::start(move |request| api::jira(&incidents, request)).await;
    let (endpoint, _dir) = endpoint(Kind::JiraServiceManagement, server.url.clone(), KEY);
    let mut seen = vec![];
    for severity in ["warning", "critical"] {
        let mut notification = notification(Event::Firing);
        notification.alerts[0].labels.insert("severity".into(), severity.into());
        assert_eq!(send(&endpoint, &notification).await, Attempt::Accepted);
        let alerts = api::jira_alerts(&server.requests());
        let alert = alerts.values().next().unwrap();
        assert!(alert["message"].as_str().unwrap().contains(severity));
        seen.push((alerts.len(), alert["priority"].clone()));
    }
    assert_eq!(seen, [(1, "P3".into()), (1, "P1".into())]);
}

#[tokio::test]
async fn an_alertmanager_gets_all_alerts_in_requests_of_the_usual_size() {
    let server = Server::start(api::alertmanager).await;
    let (endpoint, _dir) = endpoint(Kind::Alertmanager, server.url.clone(), "token");
    let mut notification = notification(Event::Firing);
    let alert = notification.alerts[0].clone();
    notification.alerts = (0..600).map(|_| alert.clone()).collect();
    assert_eq!(send(&endpoint, &notification).await, Attempt::Accepted);
    let requests = server.requests();
    let sizes = requests.iter().map(|request| request.json().as_array().unwrap().len());
    assert_eq!(sizes.collect::<Vec<_>>(), [256, 256, 88]);
}

#[tokio::test]
async fn errors_and_rate_limits_are_recognised() {
    async fn attempt(kind: Kind, reply: (u16, &'static str, &'static str)) -> Attempt {
        let (status, headers, body) = reply;
        let server = Server::start(move |_| (status, headers, body.into())).await;
        let (endpoint, _dir) = endpoint(kind, server.url.clone(), KEY);
        let attempt = send(&endpoint, &notification(Event::Firing)).await;
        // A redirect is not followed, and nothing is sent twice.
        assert_eq!(server.requests().len(), 1);
        attempt
    }
    let limited = attempt(Kind::Slack, (429, "retry-after: 30\r\n", "rate_limited")).await;
    assert!(matches!(limited, Attempt::Failed { pause_ms: Some(30_000), .. }));
    for (kind, reply) in [
        (Kind::Slack, (200, "", "<html>Sign in</html>")),
        (Kind::Webhook, (200, "", r#"{"error": "database is locked"}"#)),
        (Kind::Teams, (200, "", "Webhook message delivery failed with error: 429")),
        (Kind::Pagerduty, (503, "", "")),
    ] {
        let attempt = attempt(kind, reply).await;
        assert!(matches!(attempt, Attempt::Failed { .. }), "{kind:?}: {attempt:?}");
    }
    let moved = "location: /elsewhere\r\n";
    for (kind, reply, is_final) in [
        (Kind::Slack, (404, "", "no_team"), true),
        (Kind::Teams, (307, moved, ""), true),
        // A service that is replaced can answer anything for a while.
        (Kind::Webhook, (404, "", ""), false),
        (Kind::Webhook, (400, "", ""), false),
        (Kind::Webhook, (401, "", ""), false),
        (Kind::Webhook, (302, moved, ""), false),
        (Kind::Webhook, (410, "", ""), true),
    ] {
        let attempt = attempt(kind, reply).await;
        let is_refused = matches!(attempt, Attempt::Refused { .. });
        assert_eq!(is_refused, is_final, "{kind:?} {reply:?}: {attempt:?}");
    }
}

#[tokio::test]
async fn a_service_that_is_away_or_slow_is_tried_again() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook?token=hidden", silent.local_addr().unwrap());
    let (slow, _dir) = endpoint(Kind::Webhook, url, KEY);
    let client = Client::new(std::time::Duration::from_millis(100));
    let sent = meridian_notifier::webhook::send(&client, &slow, "1", "{}").await;
    assert!(matches!(sent, Err(Failure::Timeout(_))));
    drop(silent);
    // Tenants learn nothing about the network and the files of the operator.
    let mut unreadable = slow.clone();
    unreadable.secret_file += ".missing";
    for (endpoint, reason) in [(&slow, "cannot be reached"), (&unreadable, "cannot read their key")]
    {
        let attempt = send(endpoint, &notification(Event::Firing)).await;
        let Attempt::Failed { problem, .. } = attempt else {
            panic!("{attempt:?}");
        };
        assert!(problem.contains(reason), "{problem}");
        for private in ["127.0.0.1", "hidden", "/"] {
            assert!(!problem.contains(private), "{problem}");
        }
    }
}

#[tokio::test]
async fn queries_have_samples_or_no_answer() {
    let server = Server::start(api::prometheus).await;
    let (mut endpoint, _dir) = endpoint(Kind::Prometheus, format!("{}/prefix/", server.url), KEY);
    let client = Client::new(std::time::Duration::from_secs(10));
    let time_ms = 1_790_000_000_250;
    let samples = query(&client, &endpoint, "up == 0", time_ms).await.unwrap();
    assert_eq!(samples[0].labels["job"], "api");
    let refused = query(&client, &endpoint, "up ==", time_ms).await;
    let expected = NoAnswer::Refused { status: 400, text: "parse error".into() };
    assert_eq!(refused, Err(expected));
    endpoint.secret_file = String::new();
    let refused = query(&client, &endpoint, "up == 0", time_ms).await;
    assert!(matches!(refused, Err(NoAnswer::Refused { status: 401, .. })));
}

#[tokio::test]
async fn the_reason_of_a_change_stays_text_and_opens_no_incident() {
    use meridian_domain::alert::message::{ChangeEvent, ChangeMessage};
    let message = ChangeMessage {
        event: ChangeEvent::Proposed,
        revision: 7,
        change: "sale".into(),
        who: "<!here>".into(),
        why: "<!channel> [x](http://y)".into(),
        environments: vec!["prod".into()],
        lines: vec!["shop/limits /max: 1 -> 2 in prod".into()],
        link: "changes?waiting=sale".into(),
    };
    let notification = Notification {
        alerts: vec![],
        omitted: 0,
        change: Some(message),
        ..notification(Event::Change)
    };
    let server = Server::start(api::slack).await;
    assert_eq!(
        send(
            &endpoint(Kind::Slack, format!("{}/services/T/B/token", server.url), "").0,
            &notification
        )
        .await,
        Attempt::Accepted
    );
    let body = server.requests()[0].json();
    assert_eq!(body["text"], "[PROPOSED] sale by &lt;!here&gt; (prod)");
    assert!(body.to_string().contains("Z, revision 7"), "{body}");
    let reason = &body["blocks"][1]["text"];
    assert_eq!(
        (&reason["type"], &reason["text"]),
        (&"plain_text".into(), &"<!channel> [x](http://y)".into())
    );
    let server = Server::start(api::teams).await;
    assert_eq!(
        send(&endpoint(Kind::Teams, format!("{}/workflow?sig=x", server.url), "").0, &notification)
            .await,
        Attempt::Accepted
    );
    assert!(server.requests()[0].json().to_string().contains("/max: 1 -> 2"));
    for kind in [Kind::Pagerduty, Kind::JiraServiceManagement, Kind::Alertmanager] {
        let attempt = send(&endpoint(kind, server.url.clone(), KEY).0, &notification).await;
        assert!(matches!(attempt, Attempt::Refused { .. }), "{kind:?}");
    }
    assert_eq!(server.requests().len(), 1);
}
