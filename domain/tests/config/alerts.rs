//! Documents of alerts, silences and on-call schedules, as requests see them.

use meridian_domain::alert::request::parse;
use meridian_domain::alert::step::{escalate, keep_turns, notify};
use meridian_domain::alert::{
    AdvanceAlerts, Attempt, CreateSilence, Event, ListAlerts, ListSilences, OnCall, ReadForLeader,
    ReceiveAlerts, ResendNotification, Scope, Tables,
};
use meridian_domain::config::key::Key;
use meridian_domain::key::Space;
use meridian_domain::level;

use super::*;

/// 2026-12-22T12:00:00Z
const TUESDAY_MS: u64 = 1_797_940_800_000;
const CHANNELS: &str = r#"{"receivers": [{"name": "team", "type": "webhook", "endpoint": "hook"}],
    "route": {"receiver": "team"}}"#;

fn scope(application: &str, environment: &str) -> Scope {
    Scope { application: application.into(), environment: environment.into() }
}

impl ConfigFixture {
    fn with_alerts() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = level::NEWEST;
        fixture.tenant.now_ms = TUESDAY_MS;
        fixture
    }

    fn set_document(&mut self, at: &str, text: &str) {
        self.commit("ann", vec![content(at, text)]).unwrap();
    }

    /// Stores a document without the checks of this version: under another name, which is then changed.
    fn store_as_before(&mut self, at: &str, text: &str) {
        let key = |at: &str| (Space::CONFIG, Key::Content(layer(at)).encode());
        let other = "shop/of-a-program@defaults";
        self.set_document(other, text);
        let mut row = self.tenant.keys.remove(&key(other)).unwrap();
        row.key = key(at).1;
        self.tenant.keys.insert(key(at), row);
    }

    /// What the leader does after a change.
    fn lead_alerts(&mut self) {
        let mut read = self.read(&ReadForLeader::default()).unwrap();
        keep_turns(&mut read.tables, &read.documents.documents, self.tenant.now_ms);
        let advance = AdvanceAlerts { changes: read.tables.changes() };
        assert!(self.tenant.write("system", Intent::feature(advance)).unwrap());
    }

    /// Receives an alert of Prometheus with these labels.
    fn receive(&mut self, labels: &str, has_ended: bool) {
        let ends = if has_ended { r#", "endsAt": "2026-01-01T00:00:00Z" "# } else { "" };
        let body = format!(r#"[{{"labels": {{"alertname": "Down", {labels}}}{ends}}}]"#);
        let alerts = parse(body.as_bytes()).unwrap().alerts;
        let receive = ReceiveAlerts { alerts };
        assert!(self.tenant.write("anonymous", Intent::feature(receive)).unwrap());
    }

    /// Creates the notifications that are due after ten minutes. The receiver refuses those with this event.
    fn notify(&mut self, refused: Event) -> Tables {
        self.tenant.now_ms += 600_000;
        let mut read = self.read(&ReadForLeader::default()).unwrap();
        notify(&mut read.tables, &read.documents.documents, self.tenant.now_ms);
        let waiting = read.tables.notifications.iter();
        let waiting = waiting.filter(|(_, each)| each.delivery.next_ms.is_some());
        let attempts = waiting.map(|(id, notification)| {
            let attempt = if notification.event == refused {
                Attempt::Refused { problem: "gone".into() }
            } else {
                Attempt::Accepted
            };
            (id, notification.after(attempt, self.tenant.now_ms))
        });
        for (id, after) in attempts.collect::<Vec<_>>() {
            read.tables.notifications.set(id, after);
        }
        let advance = AdvanceAlerts { changes: read.tables.changes() };
        assert!(self.tenant.write("system", Intent::feature(advance)).unwrap());
        read.tables
    }

    fn resend(&mut self, event: Event) -> Result<bool, Rejection> {
        let tables = self.read(&ReadForLeader::default()).unwrap().tables;
        let mut found = tables.notifications.iter();
        let (id, _) = found.find(|(_, notification)| notification.event == event).unwrap();
        let resend = ResendNotification { id: id.to_string().into() };
        self.tenant.write("anonymous", Intent::feature(resend))
    }

    /// Who is on call in the only schedule, and who is next.
    fn on_call(&self) -> String {
        let found = self.read(&OnCall { application: None }).unwrap();
        let [shift] = found.as_slice() else {
            panic!("{found:?}");
        };
        let [user, next] = [&shift.user, &shift.next].map(|user| user.as_deref().unwrap_or("-"));
        format!("{user}, then {next}")
    }

    fn problems(&self) -> Vec<String> {
        let found = self.read(&ListAlerts::default()).unwrap();
        found.problems.iter().map(ToString::to_string).collect()
    }
}

/// The rules of an application can be in Prometheus, and a full store contains no alert.
#[test]
fn receivers_are_known_without_rules_and_alerts() {
    let mut fixture = ConfigFixture::with_alerts();
    fixture.set_document("shop/notification-channels@defaults", CHANNELS);
    let wrong = CHANNELS.replace(r#""receiver": "team""#, r#""receiver": "strangers""#);
    fixture.store_as_before("pay/notification-channels@environment/prod", &wrong);
    let known = fixture.read(&ReadForLeader::default()).unwrap().documents;
    let documents = &known.documents;
    assert!(documents.channels(&scope("shop", "")).is_some());
    assert!(documents.channels(&scope("pay", "prod")).is_some());
    assert!(documents.channels(&scope("shop", "prod")).is_none());
    let problems = fixture.problems();
    assert!(problems.iter().any(|problem| problem.contains("strangers")), "{problems:?}");
    // An alert about an environment without documents of its own exists only in the memory of the leader.
    let unstored = [scope("shop", "prod")].into();
    let read = ReadForLeader { known: Some(known), unstored };
    let documents = fixture.read(&read).unwrap().documents;
    assert!(documents.documents.channels(&scope("shop", "prod")).is_some());
}

#[test]
fn rules_of_earlier_releases_keep_their_timing_through_edits() {
    let mut fixture = ConfigFixture::with_alerts();
    let mut seconds_after = |level: u32, rules: &[(&str, Option<&str>)]| {
        let rules = rules
            .iter()
            .map(|(name, wait)| serde_json::json!({"alert": name, "expr": "up", "for": wait}));
        let document =
            serde_json::json!({"groups": [{"name": "g", "rules": rules.collect::<Vec<_>>()}]});
        fixture.tenant.level = level;
        fixture.set_document("shop/alert-thresholds@defaults", &document.to_string());
        let known = fixture.read(&ReadForLeader::default()).unwrap().documents;
        let seconds: Vec<u64> = known.documents.rules().map(|rule| rule.for_ms / 1_000).collect();
        (seconds, fixture.problems().iter().filter(|it| it.contains("five minutes")).count())
    };

    let upgraded = level::PROMETHEUS_TIMING;
    let all = [("Old", None), ("OldShort", Some("10s")), ("New", None), ("NewShort", Some("10s"))];
    assert_eq!(seconds_after(upgraded - 1, &all[..2]), (vec![300, 10], 1));
    assert_eq!(seconds_after(upgraded, &all), (vec![300, 10, 0, 60], 1));
    assert_eq!(seconds_after(upgraded, &[("Old", Some("0s"))]), (vec![0], 0));
    assert_eq!(seconds_after(upgraded, &all), (vec![300, 10, 0, 60], 1));

    let known = fixture.read(&ReadForLeader::default()).unwrap().documents;
    let limits: Vec<_> = known.documents.rules().map(|rule| rule.limit).collect();
    assert_eq!(limits, [Some(100), Some(100), None, None]);
    assert_eq!(fixture.problems().iter().filter(|it| it.contains("no `severity`")).count(), 2);
}

/// Earlier versions have accepted every field.
#[test]
fn an_unknown_field_is_a_problem_and_does_not_affect_the_rest() {
    let mut fixture = ConfigFixture::with_alerts();
    let rules = r#"{"groups": [{"name": "g", "rules": [
        {"alert": "A", "expr": "up", "severity": "warning", "four": "2h"}]}]}"#;
    let channels = CHANNELS.replace(r#""type""#, r#""slack_configs": [], "type""#);
    let escalation = r#"{"escalation_rules": [], "schedule": []}"#;
    for (document, text, name) in [
        ("alert-thresholds", rules, "did you mean `for`"),
        ("notification-channels", channels.as_str(), "slack_configs"),
        ("escalation", escalation, "did you mean `schedules`"),
    ] {
        fixture.store_as_before(&format!("shop/{document}@defaults"), text);
        let problems = fixture.problems();
        let is_named = |problem: &String| problem.contains(document) && problem.contains(name);
        assert!(problems.iter().any(is_named), "{name}: {problems:?}");
    }
    // The fourth says that the rule waits five minutes.
    assert_eq!(fixture.problems().len(), 4, "{:?}", fixture.problems());
    let documents = fixture.read(&ReadForLeader::default()).unwrap().documents;
    assert_eq!(documents.documents.rules().count(), 1);
    assert!(documents.documents.channels(&scope("shop", "")).unwrap().receiver("team").is_some());
}

#[test]
fn a_change_of_the_team_does_not_replace_who_is_on_call() {
    let mut fixture = ConfigFixture::with_alerts();
    let mut team = |users: &str| {
        let users: Vec<&str> = users.split(' ').collect();
        let document = serde_json::json!({
            "escalation_rules": [{"targets": [{"type": "schedule_reference", "id": "p"}]}],
            "schedules": [{"id": "p", "start": "2026-01-05T09:00:00Z", "users": users}],
        });
        fixture.set_document("shop/escalation@defaults", &document.to_string());
        // Others may look before the leader does.
        let before = fixture.on_call();
        fixture.lead_alerts();
        assert_eq!(fixture.on_call(), before);
        before
    };
    assert_eq!(team("ada grace edsger"), "edsger, then ada");
    assert_eq!(team("grace edsger"), "edsger, then grace");
    assert_eq!(team("ada edsger"), "edsger, then ada");
    assert_eq!(team("ada grace"), "ada, then grace");
    // The state disappears together with the schedule.
    fixture.set_document("shop/escalation@defaults", r#"{"escalation_rules": []}"#);
    fixture.lead_alerts();
    assert!(fixture.read(&ReadForLeader::default()).unwrap().tables.turns.is_empty());
}

#[test]
fn a_silence_has_the_matchers_of_alertmanager() {
    let mut fixture = ConfigFixture::with_alerts();
    let alerts = r#"[{"labels": {"alertname": "A", "application": "shop", "instance": "web.example.com"}},
        {"labels": {"alertname": "A", "application": "shop", "instance": "db.example.com"}}]"#;
    let receive = ReceiveAlerts { alerts: parse(alerts.as_bytes()).unwrap().alerts };
    fixture.tenant.write("anonymous", Intent::feature(receive)).unwrap();
    let mut silence = |matchers: &[&str], level: u32| {
        fixture.tenant.level = level;
        fixture.tenant.now_ms += 1_000;
        let silence = CreateSilence {
            application: "shop".into(),
            matchers: matchers.iter().map(|matcher| (*matcher).into()).collect(),
            starts_ms: fixture.tenant.now_ms,
            ends_ms: fixture.tenant.now_ms + 1_000,
            comment: "works".into(),
        };
        fixture.tenant.write("as:ann", Intent::feature(silence))?;
        let found = fixture.read(&ListSilences).unwrap();
        let shown = found[0].silence.matchers.iter().map(|matcher| matcher.as_str().to_owned());
        Ok::<_, Rejection>((found[0].alerts, shown.collect::<Vec<_>>().join(" ")))
    };
    let newest = level::NEWEST;
    for (matchers, alerts, shown) in [
        (&[r#"instance=~"web\\.example\\.com""#][..], 1, r#"instance=~"web\\.example\\.com""#),
        (&[r#"instance!~"db\\..*""#], 1, r#"instance!~"db\\..*""#),
        (
            &["alertname=A, instance != web.example.com"],
            1,
            r#"alertname="A" instance!="web.example.com""#,
        ),
        (&[], 2, ""),
    ] {
        assert_eq!(silence(matchers, newest).unwrap(), (alerts, shown.to_owned()));
    }
    for matchers in [&["instance"][..], &["{}"], &[""]] {
        assert_eq!(code(silence(matchers, newest)), "ALERT_INVALID", "{matchers:?}");
    }
    // Members of the first release cannot read such a name.
    let quoted = [r#""host name"="a""#];
    assert_eq!(code(silence(&quoted, level::CONFIGURATION)), "LEVEL_TOO_LOW");
    assert_eq!(silence(&quoted, newest).unwrap().0, 0);
}

#[test]
fn alerts_of_prometheus_reach_the_receivers_of_their_environment() {
    let mut fixture = ConfigFixture::with_alerts();
    fixture.set_document("shop/notification-channels@environment/prod", CHANNELS);
    fixture.receive(r#""application": "shop", "environment": "prod""#, false);
    assert_eq!(fixture.problems(), [""; 0]);
    let read = fixture.read(&ReadForLeader::default()).unwrap();
    let (_, alert) = read.tables.alerts.iter().next().unwrap();
    assert_eq!(alert.scope, scope("shop", "prod"));
    assert_eq!(fixture.notify(Event::Test).groups.len(), 1);

    // Nobody can be notified of these, which is a problem of the document.
    for labels in ["", r#", "environment": "atlantis""#, r#", "environment": "!""#] {
        fixture.receive(&format!(r#""application": "shop"{labels}"#), false);
        let problems = fixture.problems();
        assert_eq!(problems.len(), 1);
        assert!(problems[0].contains("without the label `environment`"), "{problems:?}");
    }
    assert_eq!(fixture.notify(Event::Test).groups.len(), 1);
}

#[test]
fn a_notification_that_is_out_of_date_is_not_sent_again() {
    let mut fixture = ConfigFixture::with_alerts();
    fixture.set_document("shop/notification-channels@defaults", CHANNELS);
    let labels = r#""application": "shop""#;
    fixture.receive(labels, false);
    fixture.notify(Event::Firing);
    assert!(fixture.resend(Event::Firing).unwrap());
    fixture.notify(Event::Firing);
    fixture.receive(labels, true);
    fixture.notify(Event::Resolved);
    // Nobody would close the incident that it opens.
    assert_eq!(code(fixture.resend(Event::Firing)), "ALERT_NOTIFICATION_OUTDATED");
    assert!(fixture.resend(Event::Resolved).unwrap());
    fixture.notify(Event::Resolved);
    fixture.receive(labels, false);
    fixture.notify(Event::Test);
    // It would close the incident of an alert that fires.
    assert_eq!(code(fixture.resend(Event::Resolved)), "ALERT_NOTIFICATION_OUTDATED");
}

#[test]
fn a_flapping_alert_continues_its_escalation() {
    let step = r#"{"escalation_delay_in_minutes": 5, "targets": [{"type": "user_reference", "id": "team"}]}"#;
    let escalation = format!(r#"{{"name": "shop", "escalation_rules": [{step}, {step}]}}"#);
    let labels = r#""application": "shop", "severity": "critical""#;
    for (pause_ms, expected) in [(10_000, [1, 1, 1, 2]), (240_000, [1, 1, 1, 2]), (300_000, [1; 4])]
    {
        let mut fixture = ConfigFixture::with_alerts();
        fixture.set_document("shop/notification-channels@defaults", CHANNELS);
        fixture.set_document("shop/escalation@defaults", &escalation);

        for steps in expected {
            fixture.receive(labels, false);
            let mut read = fixture.read(&ReadForLeader::default()).unwrap();
            escalate(&mut read.tables, &read.documents.documents, fixture.tenant.now_ms);
            let (id, alert) = read.tables.alerts.iter().next().unwrap();
            assert_eq!(alert.escalation.steps, steps, "with pauses of {pause_ms} ms");

            fixture.tenant.now_ms += 120_000;
            let ended = alert.resolved(fixture.tenant.now_ms);
            read.tables.alerts.set(id, Some(ended));
            let advance = AdvanceAlerts { changes: read.tables.changes() };
            assert!(fixture.tenant.write("system", Intent::feature(advance)).unwrap());
            fixture.tenant.now_ms += pause_ms;
        }
    }
}
