//! Past writes of alerts, notifications and silences as events, for the timelines of incidents.
//!
//! The rows are deleted soon after an alert ends, so the events come from their versions.

use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::paths::any_key;
use meridian_core::changes::Change;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::time::rfc3339;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::sees;
use crate::alert::Alert;
use crate::documents::Scope;
use crate::matcher::Matcher;
use crate::notification::{Event, Notification};
use crate::rows::Stored;
use crate::silence::Silence;

/// Returns the [`AlertHistory`] of the caller.
#[derive(Clone, Copy, Debug)]
pub struct OpenAlertHistory;

/// Describes the past of the alerts that one caller may see.
#[derive(Clone, Debug)]
pub struct AlertHistory {
    reader: Principal,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PastEvent {
    pub scope: Scope,
    pub text: String,
    /// The person, if the row names one. It can differ from the writer, as with PagerDuty.
    pub by: Option<Box<str>>,
    pub is_acknowledgement: bool,
}

impl Read for OpenAlertHistory {
    type Answer = AlertHistory;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::ReadMeta)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<AlertHistory, Rejection> {
        Ok(AlertHistory { reader: call.principal.clone() })
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![])
    }
}

impl AlertHistory {
    /// The event of a change with its previous version; `None` if it is routine or not visible.
    pub fn event(&self, change: &Change) -> Option<PastEvent> {
        let event = match (change.space, *change.key.first()?) {
            (Space::ALERT, Alert::LETTER) => of_alert(versions(change)),
            (Space::ALERT, Notification::LETTER) => of_notification(versions(change)),
            (Space::ALERT, Silence::LETTER) => of_silence(versions(change)),
            _ => None,
        };
        event.filter(|event| sees(&self.reader, &event.scope.application))
    }
}

fn versions<R: Stored>(change: &Change) -> [Option<R>; 2] {
    [&change.before, &change.after].map(|row| R::decode(&row.as_ref()?.value))
}

fn of_alert([before, after]: [Option<Alert>; 2]) -> Option<PastEvent> {
    let after = after?;
    let was_firing = before.as_ref().is_some_and(Alert::is_firing);
    let earlier = before.and_then(|before| before.acknowledgement);
    let (what, by) = match (was_firing, after.is_firing(), &after.acknowledgement) {
        (false, true, _) => ("fired", None),
        (true, false, _) => ("ended", None),
        (_, _, Some(given)) if earlier.as_ref() != Some(given) => {
            ("was acknowledged", Some(given.by.clone()))
        }
        _ => return None,
    };
    let text = format!("alert {} of {} {what}", after.name(), after.scope);
    Some(PastEvent { scope: after.scope, text, is_acknowledgement: by.is_some(), by })
}

fn of_notification(versions: [Option<Notification>; 2]) -> Option<PastEvent> {
    let (what, notification) = match versions {
        // Only its delivery removes a notification that is still tried.
        [Some(before), None] if before.delivery.next_ms.is_some() => ("notified", before),
        [Some(before), Some(after)]
            if before.delivery.attempts == 0 && after.delivery.attempts > 0 =>
        {
            ("could not notify", after)
        }
        _ => return None,
    };
    let text = format!("{what} {}: {}", notification.receiver, notification.title());
    (notification.event == Event::Firing).then_some(PastEvent {
        scope: notification.scope,
        text,
        by: None,
        is_acknowledgement: false,
    })
}

fn of_silence([before, after]: [Option<Silence>; 2]) -> Option<PastEvent> {
    let what = match &after {
        Some(new) => format!(
            "from {} until {} ({})",
            rfc3339(new.starts_ms),
            rfc3339(new.ends_ms),
            new.comment
        ),
        None => "ended".into(),
    };
    let Silence { application, matchers, .. } = after.or(before)?;
    let matchers: Vec<&str> = matchers.iter().map(Matcher::as_str).collect();
    let text = format!("silence of {application} {{{}}} {what}", matchers.join(", "));
    let scope = Scope { application, environment: "".into() };
    Some(PastEvent { scope, text, by: None, is_acknowledgement: false })
}
