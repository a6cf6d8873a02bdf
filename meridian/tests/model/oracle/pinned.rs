//! A service that is pinned to a label gets the state of that revision, with the kill switches of
//! that time. Only present kill switches are added, and only in their present environments.
//! The read fails only if the document refers to a secret that has no value now.
//!
//! An environment that is newer than the label gets the state of its nearest ancestor that the
//! label has, or an error. That present kill switches do hold is checked with the other
//! [stops](super::stops).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::past::Past;
use super::switches::is_enabled;
use super::verdict::Interval;
use super::view::{self, PRODUCTION};
use super::{Violation, documents};
use crate::api::{Answer, list, text};
use crate::reach::Reached;

const WRONG_VALUES: &str = "a pinned service did not get the values of its label";
const NO_VALUES: &str = "a pinned service got an error";

/// The documents of labelled revisions, by revision, environment and name. They never change.
#[derive(Default)]
pub struct LabelledStates(BTreeMap<(u64, String, &'static str), Option<Value>>);

/// The services of one environment on one label.
struct Service<'a> {
    interval: &'a Interval<'a>,
    label: &'a str,
    environment: &'static str,
}

impl LabelledStates {
    pub fn check(
        &mut self,
        interval: &Interval<'_>,
        past: &Past,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        if interval.records().is_empty() || interval.edits_only_other_documents() {
            return Ok(());
        }

        let after = interval.after;
        for (label, revision) in &after.labels {
            let Some(known) = past.lineages(*revision) else { continue };
            for environment in PRODUCTION {
                if !after.environments.contains_key(environment) {
                    continue;
                }
                let origin =
                    after.lineage(environment).into_iter().find(|it| known.contains_key(it));
                let service = Service { interval, label, environment };
                let verdict = self.check_service(&service, *revision, origin.as_deref(), reached);

                // These reads are later than the view, and the leader can have written meanwhile.
                if verdict.is_err() && view::newest_record(interval.tenant) == after.newest_record()
                {
                    return verdict;
                }
            }
        }
        Ok(())
    }

    /// `origin` is the nearest environment of its lineage that the label has.
    fn check_service(
        &mut self,
        service: &Service<'_>,
        revision: u64,
        origin: Option<&str>,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let Some(origin) = origin else {
            if service.read("flags").is_ok() || service.spring().is_ok() {
                return Err(service.violation(WRONG_VALUES, "the label has no ancestor of it"));
            }
            reached.count("error for an environment that is newer than its label");
            return Ok(());
        };

        let mut labelled = |name: &'static str| {
            let (target, when) = (json!({"environment": origin}), json!({"revision": revision}));
            let read = || documents::get(service.interval.tenant, name, &target, &when);
            self.0.entry((revision, origin.to_owned(), name)).or_insert_with(read).clone()
        };
        let is_in_label = origin == service.environment;
        if let Some(flags) = labelled("flags")
            && let Some(pinned) = service.get("flags", is_in_label)?
        {
            service.check_flags(&flags, &pinned, reached)?;
        }
        if let Some(limits) = labelled("limits") {
            let pinned = service.get("limits", is_in_label)?;
            if !is_in_label {
                let limits = documents::without_secrets("limits", limits);
                service.check_limits(&limits, pinned, reached)?;
            } else if pinned.is_some() {
                service.spring().map_err(|error| service.violation(NO_VALUES, &error))?;
            }
        }
        Ok(())
    }
}

impl Service<'_> {
    fn check_flags(
        &self,
        labelled: &Value,
        pinned: &Value,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        for (flag, definition) in labelled["flags"].as_object().into_iter().flatten() {
            let is_on_now = self.interval.after.is_enabled(self.environment, flag);
            match (is_enabled(labelled, flag), is_enabled(pinned, flag)) {
                (Some(false), Some(true)) => {
                    return Err(self.violation("a flag that was off at a label is on", flag));
                }
                (Some(false), Some(false)) if is_on_now => {
                    reached.count("flag that is off only on a label");
                }
                // A kill switch that holds here disables the flag for unpinned services, too.
                (Some(true), Some(false)) if is_on_now => {
                    let rule = "a kill switch holds outside its environments";
                    return Err(self.violation(rule, flag));
                }
                (None, _) | (_, Some(false)) => {}
                _ if without_switch(definition) != without_switch(&pinned["flags"][flag]) => {
                    let details = format!("{definition} -> {}", pinned["flags"][flag]);
                    return Err(self.violation(WRONG_VALUES, &details));
                }
                _ => reached.count("flag that is on for a pinned service"),
            }
        }
        Ok(())
    }

    fn check_limits(
        &self,
        labelled: &Value,
        pinned: Option<Value>,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        if let Some(pinned) = pinned.map(|it| documents::without_secrets("limits", it)) {
            if pinned != *labelled {
                return Err(self.violation(WRONG_VALUES, &format!("{labelled} -> {pinned}")));
            }
            reached.count("pinned values of an ancestor");
        }

        let Ok(response) = self.spring() else { return Ok(()) };
        let members = labelled.as_object().into_iter().flatten();
        for (name, value) in members.filter(|(_, value)| value.is_number()) {
            // The strongest source is first.
            let found =
                list(&response["propertySources"]).iter().find_map(|it| it["source"].get(name));
            if found != Some(value) {
                let details = format!("{name} for Spring: {value} -> {found:?}");
                return Err(self.violation(WRONG_VALUES, &details));
            }
        }
        reached.count("pinned values of an ancestor for Spring");
        Ok(())
    }

    /// A document that the label has; `None` after a legitimate error.
    fn get(&self, name: &str, is_in_label: bool) -> Result<Option<Value>, Violation> {
        match self.read(name) {
            Ok(response) => Ok(Some(serde_json::from_str(text(&response["body"])).unwrap())),
            Err(error) if !is_in_label || lacks_secret(&error) => Ok(None),
            Err(error) => Err(self.violation(NO_VALUES, &format!("{name}: {error}"))),
        }
    }

    fn read(&self, name: &str) -> Answer {
        let target = json!({"environment": self.environment});
        documents::read(self.interval.tenant, name, &target, &json!({"label": self.label}))
    }

    fn spring(&self) -> Answer {
        let line = format!("GET /spring/shop(_)limits/{}/{}", self.environment, self.label);
        self.interval.tenant.request(&[], line, String::new())
    }

    fn violation(&self, rule: &'static str, details: &str) -> Violation {
        Violation::new(rule, format!("{} at {}: {details}", self.environment, self.label))
    }
}

/// Whether an error is about a secret that was deleted, also for good, or has no value here.
fn lacks_secret(error: &str) -> bool {
    error.contains("refers to a secret that")
        || error.contains("secret \"") && error.contains("does not exist")
}

fn without_switch(definition: &Value) -> Value {
    let mut fields = definition.as_object().cloned().unwrap_or_default();
    fields.retain(|name, _| name != "enabled" && name != "killed");
    fields.into()
}
