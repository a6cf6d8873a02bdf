//! `meridian alert`: alerts, acknowledgements, silences, on-call schedules and undelivered notifications.

use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::alert::{
    Alert, AlertDetails, AlertList, NewSilence, OnCallShift, Silence, UndeliveredNotification,
};
use meridian_domain::text::first_chars;
use serde_json::{Value, json};

use super::failure::Failure;
use super::out::{Out, plain};
use crate::terminal::time::rfc3339;

/// Polling interval of `test`.
const WAIT_INTERVAL: Duration = Duration::from_millis(300);
/// The number of characters of an id in tables. Commands accept the beginning of an id.
const SHORT_ID_CHARS: usize = 12;

#[derive(Debug, Args)]
pub(super) struct Alerts {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List alerts, the most urgent first
    List {
        /// Only those of this application
        #[arg(long, short, value_name = "NAME", default_value = "", hide_default_value = true)]
        application: String,
        /// Only those in this state; without it, all that are not resolved
        #[arg(long, value_parser = ["pending", "firing", "acknowledged", "silenced", "resolved"])]
        state: Option<String>,
    },
    /// Show an alert with its notifications
    Show {
        /// The id, or its beginning
        alert: String,
    },
    /// Say that somebody takes care of an alert; ends its escalation
    Acknowledge {
        /// The id, or its beginning
        alert: String,
        /// Continue the escalation after this time if the alert is still firing
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        remind_after: Option<Duration>,
    },
    /// Send no notifications about matching alerts for a while
    Silence(NewSilenceArgs),
    /// End a silence now
    Unsilence {
        /// The id, or its beginning
        silence: String,
    },
    /// List silences
    Silences,
    /// List notifications that were not delivered
    Undelivered,
    /// Send an undelivered notification again
    Resend {
        /// The id, or its beginning
        notification: String,
    },
    /// Send a test notification to a receiver, and wait for the result
    Test {
        /// The application with the document notification-channels
        application: String,
        /// The receiver; without it, that of the default route
        #[arg(default_value = "", hide_default_value = true)]
        receiver: String,
        /// The environment
        #[arg(long, short, value_name = "NAME", default_value = "", hide_default_value = true)]
        env: String,
        /// How long to wait for the result
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "20s")]
        wait: Duration,
    },
    /// Show who is on call
    OnCall {
        /// Only for this application
        #[arg(default_value = "", hide_default_value = true)]
        application: String,
    },
}

#[derive(Debug, Args)]
struct NewSilenceArgs {
    /// The application whose alerts are silenced
    application: String,
    /// Conditions for labels, such as 'instance=~"web-.*"'; without them, all alerts
    #[arg(value_name = "MATCHER")]
    matchers: Vec<String>,
    /// How long the silence lasts
    #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration)]
    duration: Duration,
    /// When it begins, such as 2026-12-24T18:00:00Z; without it, now
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_rfc3339_weak)]
    from: Option<SystemTime>,
    /// The reason
    #[arg(long, value_name = "TEXT")]
    comment: String,
}

impl Alerts {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        // The id of what was created.
        let mut created = None;
        let text = match &self.verb {
            Verb::List { application, state } => {
                let state = state.as_deref().unwrap_or_default();
                show_alerts(out, &client.alerts(application, state).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Show { alert } => {
                show_alert(out, &client.alert(alert).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Silences => {
                show_silences(out, &client.silences().await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Undelivered => {
                show_undelivered(out, &client.notifications_undelivered().await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::OnCall { application } => {
                show_shifts(out, &client.on_call(application).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Acknowledge { alert, remind_after } => {
                client.alert_acknowledge(alert, *remind_after).await?;
                format!("the alert {alert} is acknowledged")
            }
            Verb::Silence(silence) => {
                let id = client.silence_create(silence.into()).await?;
                // The silence exists, even if the caller may not list it.
                let all = client.silences().await.unwrap_or_default();
                if silence.from.is_none() && all.iter().any(|it| it.id == id && it.alerts == 0) {
                    note!("meridian: the silence matches no alert that fires now");
                }
                format!("created the silence {}", created.insert(id))
            }
            Verb::Unsilence { silence } => {
                client.silence_end(silence).await?;
                format!("the silence {silence} has ended")
            }
            Verb::Resend { notification } => {
                client.notification_resend(notification).await?;
                format!("the notification {notification} is sent again")
            }
            Verb::Test { application, receiver, env, wait } => {
                let id = client.notification_test(application, env, receiver).await?;
                until_delivered(client, &id, *wait).await?;
                created = Some(id);
                "the receiver has accepted the test".to_owned()
            }
        };
        let json = match created {
            Some(id) => json!({"ok": true, "id": id}),
            None => json!({"ok": true}),
        };
        out.done(&json, text)?;
        Ok(ExitCode::SUCCESS)
    }
}

impl From<&NewSilenceArgs> for NewSilence {
    fn from(given: &NewSilenceArgs) -> Self {
        Self {
            application: given.application.clone(),
            matchers: given.matchers.clone(),
            starts: given.from,
            duration: given.duration,
            comment: given.comment.clone(),
        }
    }
}

/// Waits until a notification is delivered or an attempt has failed.
async fn until_delivered(client: &Client, id: &str, wait: Duration) -> Result<(), Failure> {
    let began = Instant::now();
    loop {
        let waiting = client.notifications_undelivered().await?;
        let Some(found) = waiting.into_iter().find(|waiting| waiting.id == id) else {
            return Ok(());
        };
        if !found.problem.is_empty() {
            let what = format!("the receiver {} was not reached", found.receiver);
            return Err(Failure::usage(what).hint(found.problem));
        }
        if began.elapsed() >= wait {
            let what = format!("the receiver {} has not answered yet", found.receiver);
            let hint = "`meridian alert undelivered` shows the result";
            return Err(Failure::usage(what).hint(hint));
        }
        tokio::time::sleep(WAIT_INTERVAL).await;
    }
}

fn line(out: &mut Out, text: &str) -> std::io::Result<()> {
    out.line(plain(text))
}

fn plain_rows(rows: impl Iterator<Item = Vec<String>>) -> Vec<Vec<String>> {
    rows.map(|row| row.iter().map(|cell| plain(cell)).collect()).collect()
}

fn short(id: &str) -> String {
    first_chars(id, SHORT_ID_CHARS).into()
}

/// The application with the environment, if there is one.
fn place(application: &str, environment: &str) -> String {
    match environment {
        "" => application.to_owned(),
        environment => format!("{application}@{environment}"),
    }
}

fn alert_json(alert: &Alert) -> Value {
    json!({
        "id": alert.id,
        "name": alert.name,
        "application": alert.application,
        "environment": alert.environment,
        "state": alert.state,
        "severity": alert.severity,
        "labels": alert.labels,
        "annotations": alert.annotations,
        "value": alert.value,
        "active": rfc3339(alert.active),
        "fired": alert.fired.map(rfc3339),
        "resolved": alert.resolved.map(rfc3339),
        "acknowledged_by": alert.acknowledged_by,
        "remind": alert.remind.map(rfc3339),
        "silence": alert.silence,
        "escalated_to": alert.escalated_to,
        "next_step": alert.next_step.map(rfc3339),
        "source": alert.source,
    })
}

fn state(alert: &Alert) -> String {
    match alert.annotations.get("inhibited_by") {
        Some(cause) => format!("{} (inhibited by {cause})", alert.state),
        None => alert.state.clone(),
    }
}

fn summary(alert: &Alert) -> &str {
    alert.annotations.get("summary").map_or("", String::as_str)
}

fn show_alerts(out: &mut Out, found: &AlertList) -> Result<(), Failure> {
    let alerts: Vec<Value> = found.alerts.iter().map(alert_json).collect();
    let json = json!({"alerts": alerts, "problems": found.problems});
    let lines = found
        .alerts
        .iter()
        .map(|alert| plain(&format!("{}, {}, {}", alert.id, alert.name, state(alert))));
    let rows = found.alerts.iter().map(|alert| {
        vec![
            short(&alert.id),
            state(alert),
            alert.severity.clone(),
            alert.name.clone(),
            place(&alert.application, &alert.environment),
            rfc3339(alert.active),
            summary(alert).to_owned(),
        ]
    });
    let names = ["ALERT", "STATE", "SEVERITY", "NAME", "APPLICATION", "SINCE", "SUMMARY"];
    out.list(&json, lines, &names, plain_rows(rows))?;
    for problem in &found.problems {
        out.note(plain(&format!("problem: {problem}")))?;
    }
    Ok(())
}

fn show_alert(out: &mut Out, found: &AlertDetails) -> Result<(), Failure> {
    let alert = &found.alert;
    let undelivered: Vec<Value> = found.undelivered.iter().map(notification_json).collect();
    let json = json!({
        "alert": alert_json(alert),
        "receivers": found.receivers,
        "undelivered": undelivered,
    });
    out.show(&json, |out| {
        let pairs = |pairs: &std::collections::BTreeMap<String, String>| {
            let pairs = pairs.iter().map(|(name, value)| format!("{name}={value}"));
            pairs.collect::<Vec<_>>().join(", ")
        };
        let or_none = |time_: Option<SystemTime>| time_.map(rfc3339).unwrap_or_default();
        let receivers = match &found.receivers[..] {
            [] => "nobody".into(),
            names => names.join(", "),
        };
        let lines = [
            ("id", alert.id.clone()),
            ("name", alert.name.clone()),
            ("state", state(alert)),
            ("application", place(&alert.application, &alert.environment)),
            ("labels", pairs(&alert.labels)),
            ("value", alert.value.clone()),
            ("active since", rfc3339(alert.active)),
            ("fired", or_none(alert.fired)),
            ("resolved", or_none(alert.resolved)),
            ("acknowledged by", alert.acknowledged_by.clone()),
            ("reminder", or_none(alert.remind)),
            ("silence", alert.silence.clone()),
            ("receivers", receivers),
            ("next step", or_none(alert.next_step)),
        ];
        let texts = alert.annotations.iter();
        let texts = texts.map(|(name, text)| (name.as_str(), text.clone()));
        for (name, text) in lines.into_iter().chain(texts) {
            if !text.is_empty() {
                line(out, &format!("{name}: {text}"))?;
            }
        }
        for notification in &found.undelivered {
            let UndeliveredNotification { receiver, problem, .. } = notification;
            line(out, &format!("not delivered to {receiver}: {problem}"))?;
        }
        Ok(())
    })
}

fn show_silences(out: &mut Out, silences: &[Silence]) -> Result<(), Failure> {
    let all = silences.iter().map(|silence| {
        json!({
            "id": silence.id,
            "application": silence.application,
            "matchers": silence.matchers,
            "starts": rfc3339(silence.starts),
            "ends": rfc3339(silence.ends),
            "created_by": silence.created_by,
            "comment": silence.comment,
            "alerts": silence.alerts,
        })
    });
    let json = json!({"silences": all.collect::<Vec<_>>()});
    let lines =
        silences.iter().map(|silence| plain(&format!("{}, {}", silence.id, silence.comment)));
    let rows = silences.iter().map(|silence| {
        vec![
            short(&silence.id),
            silence.application.clone(),
            silence.matchers.join(" "),
            rfc3339(silence.starts),
            rfc3339(silence.ends),
            silence.alerts.to_string(),
            silence.created_by.clone(),
            silence.comment.clone(),
        ]
    });
    let names = ["SILENCE", "APPLICATION", "MATCHERS", "FROM", "TO", "ALERTS", "BY", "COMMENT"];
    out.list(&json, lines, &names, plain_rows(rows))
}

fn notification_json(notification: &UndeliveredNotification) -> Value {
    json!({
        "id": notification.id,
        "application": notification.application,
        "receiver": notification.receiver,
        "title": notification.title,
        "created": rfc3339(notification.created),
        "attempts": notification.attempts,
        "problem": notification.problem,
        "next": notification.next.map(rfc3339),
    })
}

fn show_undelivered(
    out: &mut Out,
    notifications: &[UndeliveredNotification],
) -> Result<(), Failure> {
    let all: Vec<Value> = notifications.iter().map(notification_json).collect();
    let json = json!({"notifications": all});
    let lines = notifications.iter().map(|notification| {
        plain(&format!("{}, {}, {}", notification.id, notification.receiver, notification.problem))
    });
    let rows = notifications.iter().map(|notification| {
        let next = notification.next.map(rfc3339);
        vec![
            short(&notification.id),
            notification.receiver.clone(),
            notification.title.clone(),
            rfc3339(notification.created),
            notification.attempts.to_string(),
            next.unwrap_or_else(|| "on request".into()),
            notification.problem.clone(),
        ]
    });
    let names = ["NOTIFICATION", "RECEIVER", "TITLE", "CREATED", "ATTEMPTS", "NEXT", "PROBLEM"];
    out.list(&json, lines, &names, plain_rows(rows))
}

fn show_shifts(out: &mut Out, shifts: &[OnCallShift]) -> Result<(), Failure> {
    let user = |shift: &OnCallShift| match shift.user.as_str() {
        "" => "nobody".to_owned(),
        user => user.to_owned(),
    };
    let all = shifts.iter().map(|shift| {
        json!({
            "application": shift.application,
            "environment": shift.environment,
            "schedule": shift.schedule,
            "user": shift.user,
            "until": rfc3339(shift.until),
            "next_user": shift.next_user,
        })
    });
    let json = json!({"shifts": all.collect::<Vec<_>>()});
    let lines = shifts.iter().map(|shift| plain(&format!("{}, {}", shift.schedule, user(shift))));
    let rows = shifts.iter().map(|shift| {
        vec![
            place(&shift.application, &shift.environment),
            shift.schedule.clone(),
            user(shift),
            rfc3339(shift.until),
            shift.next_user.clone(),
        ]
    });
    let names = ["APPLICATION", "SCHEDULE", "ON CALL", "UNTIL", "THEN"];
    out.list(&json, lines, &names, plain_rows(rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_alerts_cannot_control_the_terminal() {
        assert_eq!(plain("\x1b[2Jüber\r\nall is well"), " [2Jüber  all is well");
    }
}
