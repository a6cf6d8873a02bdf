//! Tests of the steps together, with a clock that jumps.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::alert::{Acknowledgement, ActiveCondition, Alert, Delays, Source, State};
use crate::documents::{Documents, Problem, Scope, ScopeDocuments, channels, escalation};
use crate::group::Group;
use crate::label::{Id, LabelSet};
use crate::matcher::Matcher;
use crate::notification::{Attempt, Event, Notification};
use crate::silence::Silence;
use crate::table::Tables;

const CHANNELS: &str = r#"{
    "receivers": [
        {"name": "team", "type": "slack", "to": "x"},
        {"name": "ada", "type": "email", "to": "ada@example.com"},
        {"name": "boss", "type": "pagerduty", "credentialRef": "secret://shop/key"},
        {"name": "other", "type": "alertmanager", "to": "x"}
    ],
    "routes": [{"receiver": "other", "matchers": ["host=\"forwarded\""]}],
    "inhibit_rules": [{"source_matchers": ["host=\"datacentre\""], "target_matchers": ["alertname=\"Slow\""]}],
    "route": {"receiver": "team", "group_by": ["alertname"], "group_wait": "5s",
              "group_interval": "5m", "repeat_interval": "4h"}
}"#;
const ESCALATION: &str = r#"{"name": "shop", "num_loops": 0, "escalation_rules": [
    {"escalation_delay_in_minutes": 5, "targets": [{"type": "schedule_reference", "id": "first"}]},
    {"escalation_delay_in_minutes": 10, "targets": [{"type": "user_reference", "id": "boss"}]}
], "schedules": [{"id": "first", "start": "1970-01-01T00:00:00Z", "users": ["ada"]}]}"#;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
/// When the first alert fires.
const START: u64 = 1_000 * MINUTE;
const FIVE_MINUTES: Delays = Delays { for_ms: 5 * MINUTE, keep_firing_ms: 0 };

/// The leader of a tenant, without a cluster.
struct Leader {
    tables: Tables,
    documents: Documents,
    /// When this leader was elected.
    began_ms: u64,
    now_ms: u64,
    rule: Id,
    /// The signals that exist, with that of the rule.
    signals: BTreeSet<Id>,
    /// The receiver that refuses notifications; empty: none.
    refusing: &'static str,
    /// What receivers got: the event, the receiver, and the number of alerts.
    sent: Vec<(Event, String, usize)>,
}

impl Leader {
    fn new() -> Self {
        Self::with(ESCALATION)
    }

    fn with(escalation: &str) -> Self {
        let scope = scope();
        let parsed = |text: &str| serde_json::from_str(text).unwrap();
        let documents = ScopeDocuments {
            subscribers: [].into(),
            receiver_authors: [].into(),
            rules: vec![],
            channels: valid(channels::parse(&parsed(CHANNELS))),
            escalation: valid(escalation::parse(&parsed(escalation))),
        };
        Self {
            tables: Tables::default(),
            documents: Documents { scopes: BTreeMap::from([(scope, documents)]), problems: vec![] },
            began_ms: 0,
            now_ms: START,
            rule: Id([9; 16]),
            signals: BTreeSet::from([Id([9; 16])]),
            refusing: "",
            sent: vec![],
        }
    }

    /// The rule finds these hosts.
    fn observe(&mut self, severity: &str, hosts: &[&str]) {
        let at_once = Delays { for_ms: 0, keep_firing_ms: 0 };
        self.observe_with(at_once, severity, hosts);
    }

    fn observe_with(&mut self, delays: Delays, severity: &str, hosts: &[&str]) {
        let conditions = hosts.iter().map(|host| {
            let labels = [("alertname", "Slow"), ("severity", severity), ("host", host)];
            ActiveCondition::of(scope(), &labels, &[])
        });
        let observation = Observation {
            source: Source::Cluster(self.rule),
            delays,
            conditions: conditions.collect(),
        };
        assert!(observe(&mut self.tables, &observation, self.now_ms));
    }

    /// Makes the steps of the leader until the time has passed: each second for a minute, then twice a minute, because hours of
    /// seconds in which nothing is due would need most of the time of the tests.
    fn wait(&mut self, time_ms: u64) {
        let (began_ms, until_ms) = (self.now_ms, self.now_ms + time_ms);
        while self.now_ms < until_ms {
            let is_start = self.now_ms < began_ms + MINUTE;
            let pause_ms = if is_start { SECOND } else { MINUTE / 2 };
            self.now_ms = until_ms.min(self.now_ms + pause_ms);
            self.step();
        }
    }

    fn step(&mut self) {
        let (tables, documents, now_ms) = (&mut self.tables, &self.documents, self.now_ms);
        tidy(tables, documents, &self.signals, self.began_ms, now_ms);
        escalate(tables, documents, now_ms);
        notify(tables, documents, now_ms);
        let waiting = tables.notifications.iter();
        let waiting = waiting.filter(|(_, each)| each.delivery.next_ms.is_some());
        let waiting: Vec<(Id, Notification)> =
            waiting.map(|(id, each)| (id, each.clone())).collect();
        for (id, notification) in waiting {
            assert_eq!(notification.id(), id);
            let attempt = if *notification.receiver == *self.refusing {
                let problem = "no".into();
                Attempt::Refused { problem }
            } else {
                let receiver = notification.receiver.to_string();
                let count = notification.alerts.len();
                self.sent.push((notification.event, receiver, count));
                Attempt::Accepted
            };
            tables.notifications.set(id, notification.after(attempt, now_ms));
        }
        self.store();
    }

    /// As after a transaction: what has changed is stored. Returns whether something has changed.
    fn store(&mut self) -> bool {
        let has_changed = !self.tables.changes().is_empty();
        self.tables.forget_changes();
        has_changed
    }

    fn acknowledge(&mut self) {
        let (id, mut alert) = self.first_alert();
        let acknowledgement =
            Acknowledgement { by: "ada".into(), at_ms: self.now_ms, until_ms: None };
        alert.acknowledge(acknowledgement, self.now_ms);
        self.tables.alerts.set(id, Some(alert));
    }

    fn group(&self, receiver: &str) -> &Group {
        let mut groups = self.tables.groups.iter().map(|(_, group)| group);
        groups.find(|group| *group.receiver == *receiver).unwrap()
    }

    fn take_sent(&mut self) -> Vec<(Event, String, usize)> {
        std::mem::take(&mut self.sent)
    }

    fn first_alert(&self) -> (Id, Alert) {
        let (id, alert) = self.tables.alerts.iter().next().unwrap();
        (id, alert.clone())
    }
}

fn scope() -> Scope {
    Scope { application: "shop".into(), environment: "".into() }
}

fn to(receiver: &str, event: Event, alerts: usize) -> (Event, String, usize) {
    (event, receiver.into(), alerts)
}

#[test]
fn a_group_of_alerts_is_one_notification_that_is_repeated_and_ends() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a", "b"]);
    leader.wait(4 * SECOND);
    assert_eq!(leader.take_sent().len(), 0);
    leader.wait(2 * SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 2)]);
    // Further alerts wait for the interval of the group.
    leader.observe("warning", &["a", "b", "c"]);
    leader.wait(4 * MINUTE);
    assert_eq!(leader.take_sent().len(), 0);
    leader.wait(2 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 3)]);
    leader.wait(240 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 3)]);
    leader.observe("warning", &[]);
    leader.wait(6 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Resolved, 3)]);
    assert!(leader.tables.groups.is_empty());
    leader.wait(61 * MINUTE);
    assert!(leader.tables.is_empty());
}

#[test]
fn a_critical_alert_does_not_wait_because_of_a_warning() {
    let mut leader = Leader::new();
    // Without those who are called by the escalation of critical alerts.
    let mut wait = |hosts: (&str, &[&str]), time_ms| {
        leader.observe(hosts.0, hosts.1);
        leader.wait(time_ms);
        let sent = leader.take_sent().into_iter();
        sent.filter(|(_, receiver, _)| receiver == "team").collect::<Vec<_>>()
    };
    assert_eq!(wait(("warning", &["a"]), 6 * SECOND), [to("team", Event::Firing, 1)]);
    assert_eq!(wait(("critical", &["a"]), 4 * SECOND), []);
    // With the warning, which has ended.
    assert_eq!(wait(("critical", &["a"]), 2 * SECOND), [to("team", Event::Firing, 2)]);
    // Further ones wait for the interval of the group.
    assert_eq!(wait(("critical", &["a", "b"]), 4 * MINUTE), []);
    assert_eq!(wait(("critical", &["a", "b"]), 2 * MINUTE), [to("team", Event::Firing, 2)]);
}

#[test]
fn an_alert_that_fires_again_beside_a_silenced_one_is_reported() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a", "b"]);
    leader.wait(6 * SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 2)]);
    silence(&mut leader, "b", 24 * 60);
    leader.wait(2 * MINUTE);
    leader.observe("warning", &["b"]);
    leader.wait(20 * MINUTE);
    assert_eq!(leader.take_sent(), []);
    leader.observe("warning", &["a", "b"]);
    leader.wait(10 * SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 1)]);
    leader.wait(20 * MINUTE);
    assert_eq!(leader.take_sent(), []);
}

#[test]
fn thousands_of_alerts_are_one_notification_per_group() {
    let mut leader = Leader::new();
    let hosts: Vec<String> = (0..400).map(|host| host.to_string()).collect();
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    leader.observe("warning", &hosts);
    leader.wait(8 * SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 20)]);
}

#[test]
fn a_critical_alert_reaches_more_people_until_somebody_acknowledges_it() {
    let mut leader = Leader::new();
    leader.observe("critical", &["a"]);
    leader.wait(SECOND);
    // Who is on call does not wait for the group.
    assert_eq!(leader.take_sent(), [to("ada", Event::Firing, 1)]);
    leader.wait(4 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 1)]);
    leader.wait(MINUTE);
    assert_eq!(leader.take_sent(), [to("boss", Event::Firing, 1)]);

    leader.acknowledge();
    leader.wait(300 * MINUTE);
    let mut sent = leader.take_sent();
    sent.sort_by(|a, b| a.1.cmp(&b.1));
    let acknowledged = ["ada", "boss", "team"].map(|name| to(name, Event::Acknowledged, 1));
    assert_eq!(sent, acknowledged);
    leader.observe("critical", &[]);
    leader.wait(MINUTE);
    assert_eq!(leader.take_sent().len(), 3);
}

#[test]
fn a_silenced_alert_is_no_news_but_its_end_is() {
    let mut leader = Leader::new();
    silence(&mut leader, "a|b", 60);
    leader.observe("critical", &["a"]);
    leader.wait(10 * SECOND);
    assert_eq!(leader.take_sent().len(), 2);
    leader.wait(MINUTE);
    leader.observe("critical", &["a", "b"]);
    leader.wait(20 * MINUTE);
    assert_eq!(leader.take_sent().len(), 0);
    leader.observe("critical", &[]);
    leader.wait(MINUTE);
    let mut sent = leader.take_sent();
    sent.sort_by(|a, b| a.1.cmp(&b.1));
    let ended = ["ada", "team"].map(|name| to(name, Event::Resolved, 1));
    assert_eq!(sent, ended);
}

/// Silences the alerts of some hosts from a minute after the start on.
fn silence(leader: &mut Leader, hosts: &str, minutes: u64) {
    let silence = Silence {
        application: "shop".into(),
        matchers: Matcher::parse(&format!("host=~\"{hosts}\"")).unwrap(),
        starts_ms: START + MINUTE,
        ends_ms: START + minutes * MINUTE,
        by: "ada".into(),
        comment: "works".into(),
    };
    leader.tables.silences.set(Id([1; 16]), Some(silence));
}

#[test]
fn the_end_of_one_alert_does_not_report_others_that_are_silenced() {
    let mut leader = Leader::new();
    silence(&mut leader, "a|b", 60);
    leader.observe("warning", &["a", "b"]);
    leader.wait(2 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 2)]);
    leader.observe("warning", &["b"]);
    leader.wait(20 * MINUTE);
    assert_eq!(leader.take_sent(), []);
    // Somebody takes care of the other one, which stops the escalation of the service.
    let (id, mut alert) = leader
        .tables
        .alerts
        .iter()
        .find(|(_, alert)| alert.is_firing())
        .map(|(id, alert)| (id, alert.clone()))
        .unwrap();
    let acknowledgement = Acknowledgement {
        by: "ada".into(),
        at_ms: leader.now_ms,
        until_ms: Some(leader.now_ms + MINUTE),
    };
    alert.acknowledge(acknowledgement, leader.now_ms);
    leader.tables.alerts.set(id, Some(alert));
    leader.wait(10 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Acknowledged, 2)]);
    // After the silence, it fires again for the receiver.
    leader.wait(30 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 1)]);
    leader.observe("warning", &[]);
    leader.wait(6 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Resolved, 1)]);
}

#[test]
fn alerts_that_end_one_by_one_during_a_silence_are_reported_together() {
    let mut leader = Leader::new();
    silence(&mut leader, "a|b", 60);
    for (hosts, sent) in [
        (&["a", "b"][..], &[to("team", Event::Firing, 2)][..]),
        (&["b"], &[]),
        (&[], &[to("team", Event::Resolved, 2)]),
    ] {
        leader.observe("warning", hosts);
        leader.wait(10 * MINUTE);
        assert_eq!(leader.take_sent(), sent);
    }
}

#[test]
fn the_escalation_of_an_inhibited_alert_begins_when_the_inhibition_ends() {
    let mut leader = Leader::new();
    let cause = |leader: &mut Leader, is_firing: bool| {
        let labels = [("alertname", "Down"), ("host", "datacentre")];
        let condition = ActiveCondition::of(scope(), &labels, &[]);
        let observation = Observation {
            source: Source::Cluster(Id([8; 16])),
            delays: Delays { for_ms: 0, keep_firing_ms: 0 },
            conditions: is_firing.then_some(condition).into_iter().collect(),
        };
        assert!(observe(&mut leader.tables, &observation, leader.now_ms));
    };
    leader.signals.insert(Id([8; 16]));
    cause(&mut leader, true);
    leader.observe("critical", &["a"]);
    leader.wait(30 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 1)]);
    cause(&mut leader, false);
    leader.wait(4 * MINUTE);
    // Only the first step of the escalation.
    let sent = leader.take_sent();
    assert!(sent.contains(&to("ada", Event::Firing, 1)), "{sent:?}");
    assert!(!sent.iter().any(|(_, receiver, _)| receiver == "boss"), "{sent:?}");
}

#[test]
fn a_thousand_changes_a_day_cause_no_alert_about_drift() {
    let mut leader = Leader::new();
    // Each change reaches the last instance after a minute, and 26 seconds later the next one begins. Nothing is left of it, so
    // the thousandth is like the first.
    for _ in 0..3 {
        for hosts in [&["a", "b"][..], &[]] {
            leader.observe_with(FIVE_MINUTES, "critical", hosts);
            leader.wait(if hosts.is_empty() { 26 } else { 60 } * SECOND);
        }
        assert_eq!(leader.take_sent().len(), 0);
        assert!(leader.tables.is_empty());
    }
}

#[test]
fn receivers_learn_of_an_end_although_the_alert_was_pending_again() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    leader.wait(10 * SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 1)]);
    leader.observe("warning", &[]);
    for hosts in [&["a"][..], &[]] {
        leader.wait(10 * SECOND);
        leader.observe_with(FIVE_MINUTES, "warning", hosts);
    }
    leader.wait(5 * MINUTE);
    assert_eq!(leader.take_sent(), [to("team", Event::Resolved, 1)]);
}

#[test]
fn who_is_on_call_learns_that_an_alert_fires_again() {
    let mut leader = Leader::new();
    for hosts in [&["a"][..], &[], &["a"]] {
        leader.observe("critical", hosts);
        leader.wait(10 * SECOND);
    }
    assert_eq!(leader.take_sent().len(), 2);
    leader.wait(290 * SECOND);
    // It has fired for five minutes in all, so the second step is due as well.
    assert_eq!(leader.take_sent(), [to("boss", Event::Firing, 1), to("ada", Event::Firing, 1)]);
}

#[test]
fn the_next_person_is_called_early_only_if_the_last_one_cannot_be_reached_now() {
    let mut leader = Leader::new();
    leader.refusing = "ada";
    leader.observe("critical", &["a"]);
    leader.wait(2 * MINUTE);
    let called = [to("team", Event::Firing, 1), to("boss", Event::Firing, 1)];
    assert_eq!(leader.take_sent(), called);
    leader.refusing = "";
    leader.observe("critical", &[]);
    leader.wait(10 * MINUTE);
    leader.take_sent();
    // The refused notification is still there, but belongs to the past.
    leader.observe("critical", &["a"]);
    leader.wait(2 * MINUTE);
    let called = [to("ada", Event::Firing, 1), to("team", Event::Firing, 1)];
    assert_eq!(leader.take_sent(), called);
}

#[test]
fn somebody_is_called_as_soon_as_a_gap_in_the_schedule_ends() {
    let mut leader = Leader::with(
        r#"{"name": "shop", "escalation_rules": [
            {"escalation_delay_in_minutes": 30, "targets": [{"type": "schedule_reference", "id": "first"}]}
        ], "schedules": [{"id": "first", "start": "1970-01-01T16:42:00Z", "users": ["ada"]}]}"#,
    );
    leader.observe("critical", &["a"]);
    leader.wait(2 * MINUTE - SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Firing, 1)]);
    leader.wait(SECOND);
    assert_eq!(leader.take_sent(), [to("ada", Event::Firing, 1)]);
}

#[test]
fn an_alertmanager_gets_acknowledged_alerts_every_minute() {
    let mut leader = Leader::new();
    leader.observe("warning", &["forwarded"]);
    leader.wait(2 * SECOND);
    assert_eq!(leader.take_sent(), [to("other", Event::Firing, 1)]);
    leader.acknowledge();
    leader.wait(5 * MINUTE);
    let sent = leader.take_sent();
    assert!(sent.len() >= 4, "{sent:?}");
}

#[test]
fn an_alertmanager_gets_all_alerts_also_if_they_do_not_fit_into_a_row() {
    let mut leader = Leader::new();
    let text = "x".repeat(480);
    let condition = |number: usize| {
        let (host, number) = ("forwarded", number.to_string());
        let labels = [("alertname", "Slow"), ("host", host), ("number", number.as_str())];
        ActiveCondition::of(scope(), &labels, &[("summary", &text)])
    };
    let observe_all = |leader: &mut Leader, count: usize| {
        let observation = Observation {
            source: Source::Cluster(leader.rule),
            delays: Delays { for_ms: 0, keep_firing_ms: 0 },
            conditions: (0..count).map(condition).collect(),
        };
        assert!(observe(&mut leader.tables, &observation, leader.now_ms));
        leader.store();
        leader.now_ms += 2 * SECOND;
        notify(&mut leader.tables, &leader.documents, leader.now_ms);
        let (id, stored) = leader.tables.notifications.iter().last().unwrap();
        let mut sent = stored.clone();
        complete(&mut sent, &leader.tables, &leader.documents, leader.now_ms);
        let ended = sent.alerts.iter().filter(|alert| alert.ended_ms.is_some()).count();
        let ids: BTreeSet<Id> = sent.alerts.iter().map(|alert| alert.id).collect();
        assert_eq!((sent.omitted, ids.len()), (0, sent.alerts.len()));
        assert!(stored.alerts.len() < 300);
        leader.tables.notifications.set(id, None);
        leader.store();
        (sent.alerts.len(), ended)
    };
    assert_eq!(observe_all(&mut leader, 400), (400, 0));
    // Those that have ended are reported first, because this is their last message.
    assert_eq!(observe_all(&mut leader, 390), (400, 10));
    assert_eq!(observe_all(&mut leader, 5), (400, 395));
}

#[test]
fn a_leader_whose_clock_is_behind_keeps_the_order_of_notifications() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    leader.wait(10 * SECOND);
    let notified_ms = leader.group("team").notified_ms;
    leader.now_ms -= MINUTE;
    leader.acknowledge();
    leader.wait(SECOND);
    assert_eq!(leader.take_sent().len(), 2);
    assert!(leader.group("team").notified_ms > notified_ms);
}

#[test]
fn a_document_with_a_mistake_does_not_hide_the_end_of_an_alert() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    leader.wait(10 * SECOND);
    leader.take_sent();
    let invalid = Documents {
        scopes: BTreeMap::from([(scope(), ScopeDocuments::default())]),
        problems: vec![Problem {
            application: "shop".into(),
            text: "missing field `receivers`".into(),
        }],
    };
    let valid = std::mem::replace(&mut leader.documents, invalid);
    leader.observe("warning", &[]);
    leader.wait(90 * MINUTE);
    assert_eq!(leader.take_sent().len(), 0);
    leader.documents = valid;
    leader.wait(SECOND);
    assert_eq!(leader.take_sent(), [to("team", Event::Resolved, 1)]);
}

#[test]
fn alerts_of_other_programs_survive_an_outage_of_the_cluster() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    let (id, mut alert) = leader.first_alert();
    let expires_ms = START + 5 * MINUTE;
    alert.source = Source::Received { expires_ms };
    leader.tables.alerts.set(id, Some(alert));
    // Nobody could repeat the alert for an hour.
    leader.now_ms += 60 * MINUTE;
    leader.began_ms = leader.now_ms;
    leader.wait(4 * MINUTE);
    assert!(leader.first_alert().1.is_firing());
    leader.wait(MINUTE);
    assert!(!leader.first_alert().1.is_firing());
}

#[test]
fn resolved_alerts_make_room_for_new_ones() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    let (_, mut alert) = leader.first_alert();
    alert.labels.clear();
    for number in 0..ALERTS_MAX as u64 {
        let at_ms = leader.now_ms + number;
        alert.state = State::Resolved { fired_ms: 0, at_ms };
        let id = Id((u128::from(number) + 1).to_be_bytes());
        leader.tables.alerts.set(id, Some(alert.clone()));
    }
    leader.tables.forget_changes();
    let signals = BTreeSet::from([leader.rule]);
    let now_ms = leader.now_ms;
    tidy(&mut leader.tables, &leader.documents, &signals, 0, now_ms);
    assert!(leader.tables.alerts.len() < ALERTS_MAX);
    // The newest ones are still shown.
    let newest = Id((ALERTS_MAX as u128).to_be_bytes());
    assert!(leader.tables.alerts.get(newest).is_some());
}

#[test]
fn an_acknowledgement_at_a_service_has_an_effect_once() {
    fn follow(leader: &mut Leader, event: &IncidentEvent) -> bool {
        let (tables, documents) = (&mut leader.tables, &leader.documents);
        follow_incident(tables, documents, event, leader.now_ms);
        leader.store()
    }
    let mut leader = Leader::new();
    leader.observe("critical", &["a"]);
    leader.wait(6 * MINUTE);
    let event = |leader: &Leader, is_acknowledged| IncidentEvent {
        endpoint: "boss".into(),
        group: leader.group("boss").id(),
        is_acknowledged,
        by: "Grace\n".into(),
        at_ms: leader.now_ms,
    };
    let acknowledged = event(&leader, true);
    for other in [
        IncidentEvent { endpoint: "team".into(), ..acknowledged.clone() },
        // About an earlier incident of the same group.
        IncidentEvent { at_ms: START - 1, ..acknowledged.clone() },
    ] {
        assert!(!follow(&mut leader, &other), "{other:?}");
    }
    assert!(follow(&mut leader, &acknowledged));
    let given = leader.first_alert().1.acknowledgement.unwrap();
    assert_eq!(&*given.by, "Grace (boss)");
    leader.wait(SECOND);
    let taken_back = event(&leader, false);
    assert!(follow(&mut leader, &taken_back));
    assert!(!leader.first_alert().1.is_acknowledged(leader.now_ms));
    // Somebody sends the same requests again.
    for repeated in [&acknowledged, &taken_back] {
        assert!(!follow(&mut leader, repeated), "{repeated:?}");
    }
    // Who has acknowledged the alert here takes care of it, whatever happens there.
    leader.acknowledge();
    leader.store();
    leader.wait(SECOND);
    let taken_back = event(&leader, false);
    assert!(!follow(&mut leader, &taken_back));
}

#[test]
fn alerts_of_removed_rules_end() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    let (id, mut alert) = leader.first_alert();
    alert.source = Source::Rule(Id([3; 16]));
    leader.tables.alerts.set(id, Some(alert));
    leader.wait(SECOND);
    assert!(leader.first_alert().1.resolved_ms().is_some());
}

#[test]
fn labels_of_an_alert_do_not_change_with_its_state() {
    let mut leader = Leader::new();
    leader.observe("warning", &["a"]);
    let (id, alert) = leader.first_alert();
    let labels: &LabelSet = &alert.labels;
    assert_eq!(id, Id::of_labels("shop", labels));
}

fn valid<T>(parsed: meridian_alert_rules::Parsed<T>) -> T {
    assert_eq!(parsed.problems, Vec::<String>::new());
    parsed.content
}
