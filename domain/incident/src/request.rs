//! The requests for incidents.
//!
//! ```text
//!   OpenIncident     a new number and row, the first log entry; with a freeze window if the policy requires it
//!   UpdateIncident   the row, and a log entry for each thing that has changed; the policy applies again to a new severity
//! ```
//!
//! A tenant keeps a limited number of incidents: a new one replaces the oldest resolved one.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{AnsweredWrite, Call, FeatureWrite, Read, Required};
use meridian_configuration::change::plan::author;
use meridian_configuration::name::{ChangeId, Environment};
use meridian_configuration::paths::path;
use meridian_configuration::validation::purpose::Purpose;
use meridian_core::codec::StoredRow as _;
use meridian_core::key::KeyRange;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::document::Source;
use crate::freeze::{EmergencyFreeze, SECONDS_DEFAULT};
use crate::permission::on_call;
use crate::policy::{self, SeverityPolicy};
use crate::rejection::IncidentRejection;
use crate::response::Response;
use crate::rows::{Counter, ROWS, created_at};
use crate::state::{
    Action, EntryKind, Incident, LogEntry, Role, Severity, Status, Targets, counter_key, entries,
    entry_key, incident_key, incidents, number_of,
};

/// The permission path of incidents.
const PATH: &str = "incident";
/// The maximum number of incidents of a tenant.
const INCIDENTS_MAX: usize = 1_000;
/// The maximum number of entries in the log of an incident.
const ENTRIES_MAX: u32 = 2_000;
/// The maximum number of actions of an incident.
const ACTIONS_MAX: usize = 100;
/// The longest title, name, date and the like, in bytes.
const LINE_BYTES_MAX: usize = 253;
/// The longest note, in bytes.
const NOTE_BYTES_MAX: usize = 16 << 10;

/// Opens an incident.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenIncident {
    pub title: Box<str>,
    pub severity: Severity,
    pub environment: Option<Environment>,
    /// When users were first affected; zero: now.
    pub started_ms: u64,
    /// The document with the policy for severities.
    pub policy: Option<Source>,
    /// Whether to freeze the environment, also if the policy does not ask for it.
    pub freezes: bool,
    /// The name of the change that creates a freeze window.
    pub change: ChangeId,
}

/// Changes an incident. Whatever is absent or empty stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncidentChanges {
    pub title: Box<str>,
    pub severity: Option<Severity>,
    /// Another policy than the one that the incident has.
    pub policy: Option<Source>,
    pub status: Option<Status>,
    /// Roles with their new person; an empty name: nobody.
    pub roles: Vec<(Role, Box<str>)>,
    pub note: Box<str>,
    pub new_actions: Vec<Action>,
    /// The positions of finished actions, counted from one.
    pub finished_actions: Vec<u32>,
}

/// See [`IncidentChanges`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateIncident {
    pub number: u32,
    pub changes: IncidentChanges,
}

/// Lists incidents, newest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListIncidents {
    /// Also resolved ones.
    pub all: bool,
}

/// Reads an incident with its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadIncident {
    pub number: u32,
    /// The state at this revision; zero: the present one.
    pub at: Revision,
}

/// An incident with its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredIncident {
    pub number: u32,
    pub incident: Incident,
    /// Oldest first. Empty in lists.
    pub log: Vec<LogEntry>,
    /// The revision of the tenant that was read.
    pub revision: Revision,
}

pub(crate) fn invalid(what: impl Into<String>) -> Rejection {
    IncidentRejection::Invalid { what: what.into() }.into()
}

/// Checks a text that is shown on one line.
pub(crate) fn check_line(what: &str, text: &str) -> Result<(), Rejection> {
    if text.len() > LINE_BYTES_MAX || text.chars().any(char::is_control) {
        return Err(invalid(format!(
            "{what} must be one line with at most {LINE_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Reads an incident without its log, and the revision of its row.
fn existing(view: &dyn View, number: u32, at: Revision) -> Result<(Incident, Revision), Rejection> {
    let range = KeyRange::single(incident_key(number));
    let Some(row) = ROWS.rows_at(view, range, at)?.into_iter().next() else {
        return Err(IncidentRejection::NoSuchIncident { number }.into());
    };
    let unreadable = || IncidentRejection::Unreadable { what: "the incident" };
    let incident = Incident::decode(&row.value).ok_or_else(unreadable)?;
    Ok((incident, row.mod_revision))
}

/// The log of an incident as it grows in a transaction.
struct Log<'a> {
    number: u32,
    incident: &'a mut Incident,
    author: Box<str>,
    now_ms: u64,
    ops: Vec<Op>,
}

impl Log<'_> {
    /// Notes the first unknown field of a policy. It must not prevent the work on an incident.
    fn check_policy(&mut self, view: &dyn View, policy: &Source) -> Result<(), Rejection> {
        match Purpose::IncidentPolicy.unknown_fields(&policy.value(view)?)?.first() {
            Some(field) => self.add(EntryKind::Status, format!("problem in {policy}{field}")),
            None => Ok(()),
        }
    }

    /// Freezes the environment of the incident.
    fn freeze(
        &mut self,
        call: Call<'_>,
        change: ChangeId,
        response: &mut Response,
    ) -> Result<Txn, Rejection> {
        self.add(EntryKind::Status, "froze the configuration")?;
        response.frozen_ms = Some(call.now_ms);
        let freeze = EmergencyFreeze {
            change,
            environment: self.incident.environment.clone(),
            seconds: SECONDS_DEFAULT,
            reason: format!("incident: {}", self.incident.title).into(),
        };
        freeze.plan(call)
    }

    fn add(&mut self, kind: EntryKind, text: impl Into<Box<str>>) -> Result<(), Rejection> {
        if self.incident.entries >= ENTRIES_MAX {
            let (what, limit) = ("entries in the log of an incident", ENTRIES_MAX as usize);
            return Err(IncidentRejection::TooMany { what, limit }.into());
        }
        let entry =
            LogEntry { at_ms: self.now_ms, author: self.author.clone(), kind, text: text.into() };
        let key = entry_key(self.number, self.incident.entries);
        self.ops.push(ROWS.put(key, entry.encode()));
        self.incident.entries += 1;
        Ok(())
    }
}

impl OpenIncident {
    fn policy(&self, view: &dyn View) -> Result<SeverityPolicy, Rejection> {
        let source = self.policy.as_ref();
        let found = source.map(|source| policy::read(view, source, self.severity));
        Ok(found.transpose()?.unwrap_or_default())
    }

    /// Deletes the oldest resolved incident if there are too many.
    fn make_room(view: &dyn View) -> Result<Vec<Op>, Rejection> {
        let known = ROWS.rows(view, incidents())?;
        if known.len() < INCIDENTS_MAX {
            return Ok(vec![]);
        }
        let is_resolved = |value: &[u8]| {
            let incident = Incident::decode(value);
            incident.is_some_and(|incident| incident.status() == Status::Resolved)
        };
        let mut resolved = known.into_iter().filter(|row| is_resolved(&row.value));
        let Some((row, number)) = resolved.find_map(|row| {
            let number = number_of(&row.key)?;
            Some((row, number))
        }) else {
            let (what, limit) = ("incidents that are not resolved", INCIDENTS_MAX);
            return Err(IncidentRejection::TooMany { what, limit }.into());
        };
        Ok(vec![
            ROWS.delete(row.key),
            ROWS.delete(Response::key(number)),
            Op::delete(ROWS, entries(number)),
        ])
    }
}

impl FeatureWrite for OpenIncident {
    fn describe(&self) -> Description {
        Description::new(format!("open an incident of severity {}", self.severity))
            .within(self.environment.as_ref())
            .because(&self.title)
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let mut required = on_call(caller, PATH);
        if let Some(policy) = &self.policy {
            required.extend(policy.required_permissions(view)?);
        }
        // Otherwise, a document that the caller has written would stop the changes of everybody.
        if self.freezes || self.policy(view).is_ok_and(|policy| policy.freezes) {
            required.extend(on_call(caller, "freeze/emergency"));
        }
        Ok(required)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::INCIDENTS)?;
        check_line("the title", &self.title)?;
        if self.title.trim().is_empty() {
            return Err(invalid("an incident needs a title"));
        }
        let counter = Counter::read(view, counter_key())?;
        let number = counter.next();
        let policy = self.policy(view)?;
        let author = author(call)?;
        let started_ms = match self.started_ms {
            0 => call.now_ms,
            at_ms if at_ms > call.now_ms => {
                return Err(invalid("an incident cannot start in the future"));
            }
            at_ms => at_ms,
        };
        let mut incident = Incident {
            title: self.title.clone(),
            severity: self.severity,
            environment: self.environment.clone(),
            opened_by: author.clone(),
            started_ms,
            opened_ms: call.now_ms,
            acknowledged_ms: None,
            mitigated_ms: None,
            resolved_ms: None,
            targets: policy.targets,
            roles: vec![],
            actions: vec![],
            entries: 0,
        };
        let mut log =
            Log { number, incident: &mut incident, author, now_ms: call.now_ms, ops: vec![] };
        let opened = format!("opened as {}: {}", self.severity, self.title);
        log.add(EntryKind::Status, opened)?;
        if let Some(source) = &self.policy {
            log.check_policy(view, source)?;
        }

        let mut response = Response::default().with_policy(self.policy.as_ref());
        let mut txn = if self.freezes || policy.freezes {
            log.freeze(call, self.change.clone(), &mut response)?
        } else {
            Txn::guarded(vec![], vec![])
        };
        let ops = log.ops;
        counter.take(number, &mut txn);
        txn.success.extend(Self::make_room(view)?);
        txn.success.push(ROWS.put(incident_key(number), incident.encode()));
        txn.success.extend(ops);
        txn.success.extend(response.put(number));
        Ok(txn)
    }
}

impl UpdateIncident {
    /// The response to an incident if its policy applies again: to a new severity, as a new policy,
    /// or because the incident is opened again.
    fn new_response(
        &self,
        view: &dyn View,
        before: &Incident,
    ) -> Result<Option<Response>, Rejection> {
        let IncidentChanges { severity, policy, .. } = &self.changes;
        let is_reopened = before.status() == Status::Resolved && !self.leaves_resolved(before);
        let response = Response::read(view, self.number)?.with_policy(policy.as_ref());
        let applies = severity.is_some()
            || policy.is_some()
            || is_reopened && response.policy(before).is_some();
        Ok(applies.then_some(response))
    }

    fn leaves_resolved(&self, incident: &Incident) -> bool {
        self.changes.status.unwrap_or(incident.status()) == Status::Resolved
    }

    /// The policy that this update applies, and whether it demands a freeze.
    fn applied_policy(&self, view: &dyn View) -> Option<(Source, bool)> {
        let (before, _) = existing(view, self.number, 0).ok()?;
        let source = self.new_response(view, &before).ok()??.policy(&before)?;
        let found = policy::read(view, &source, self.changes.severity.unwrap_or(before.severity));
        Some((source, found.is_ok_and(|it| it.freezes) && !self.leaves_resolved(&before)))
    }

    /// Gives the updated incident the targets of its severity, and the freeze that it demands.
    fn follow_policy(
        &self,
        call: Call<'_>,
        log: &mut Log<'_>,
        mut response: Response,
    ) -> Result<Txn, Rejection> {
        let (view, severity) = (call.view, log.incident.severity);
        let source = response.policy(log.incident);
        let found = match &source {
            Some(source) if self.changes.policy.is_some() => {
                log.check_policy(view, source)?;
                Some(policy::read(view, source, severity)?)
            }
            Some(source) => match policy::read(view, source, severity) {
                // An edit of the document must not prevent the work on an incident.
                Err(Rejection::Feature(_)) => None,
                found => Some(found?),
            },
            None => None,
        };

        // An incident of an earlier version has targets, but not the name of its policy.
        if found.is_none() && (source.is_some() || log.incident.targets != Targets::default()) {
            let why = source.map_or_else(
                || "the policy is not known".into(),
                |source| format!("{source} has no valid entry for it"),
            );
            log.add(
                EntryKind::Status,
                format!("{severity} has no targets and starts no freeze: {why}"),
            )?;
        }
        let SeverityPolicy { targets, freezes } = found.unwrap_or_default();
        log.incident.targets = targets;

        let mut txn = Txn::guarded(vec![], vec![]);
        if freezes && !self.leaves_resolved(log.incident) && !response.is_frozen(call)? {
            let change = ChangeId::new(&format!("freeze-{}-{:x}", self.number, call.now_ms))?;
            txn = log.freeze(call, change, &mut response)?;
        }
        log.ops.extend(response.put(self.number));
        Ok(txn)
    }

    fn apply(&self, call: Call<'_>, log: &mut Log<'_>) -> Result<(), Rejection> {
        let changes = &self.changes;
        if !changes.title.is_empty() {
            check_line("the title", &changes.title)?;
            log.incident.title = changes.title.clone();
            log.add(EntryKind::Status, format!("renamed: {}", changes.title))?;
        }
        if let Some(severity) = changes.severity {
            let before = log.incident.severity;
            log.incident.severity = severity;

            log.add(EntryKind::Status, format!("{before} became {severity}"))?;
        }
        if let Some(status) = changes.status {
            log.incident.set_status(status, call.now_ms);
            let text = match status {
                Status::Open => "opened again",
                other => other.name(),
            };
            log.add(EntryKind::Status, text)?;
        }
        for (role, person) in &changes.roles {
            check_line("a name", person)?;
            log.incident.assign(*role, person);
            let person = if person.is_empty() { "nobody" } else { &**person };
            log.add(EntryKind::Role, format!("{}: {person}", role.name()))?;
        }
        for action in &changes.new_actions {
            for text in [&action.text, &action.owner, &action.due] {
                check_line("each part of an action", text)?;
            }
            if action.text.is_empty() {
                return Err(invalid("an action needs a text"));
            }
            if log.incident.actions.len() >= ACTIONS_MAX {
                let (what, limit) = ("actions of an incident", ACTIONS_MAX);
                return Err(IncidentRejection::TooMany { what, limit }.into());
            }
            log.incident.actions.push(action.clone());
            log.add(EntryKind::Action, format!("new action: {}", action.text))?;
        }
        for position in &changes.finished_actions {
            let index = (*position as usize).checked_sub(1);
            let actions = &mut log.incident.actions;
            let Some(action) = index.and_then(|index| actions.get_mut(index)) else {
                return Err(invalid(format!("there is no action {position}")));
            };
            action.is_done = true;
            let text = format!("finished action: {}", action.text);
            log.add(EntryKind::Action, text)?;
        }
        if !changes.note.is_empty() {
            if changes.note.len() > NOTE_BYTES_MAX {
                return Err(invalid(format!("a note has at most {NOTE_BYTES_MAX} bytes")));
            }
            log.add(EntryKind::Note, changes.note.clone())?;
        }
        Ok(())
    }
}

impl FeatureWrite for UpdateIncident {
    fn describe(&self) -> Description {
        let changes = &self.changes;
        let part = |is_changed: bool, name: &str| is_changed.then(|| name.to_owned());
        Description::listing(
            &format!("update the incident {}", self.number),
            [
                part(!changes.title.is_empty(), "title"),
                changes.severity.map(|severity| format!("severity {severity}")),
                changes.status.map(|status| format!("status {}", status.name())),
                part(!changes.roles.is_empty(), "roles"),
                part(!changes.note.is_empty(), "note"),
                part(!changes.new_actions.is_empty(), "new actions"),
                part(!changes.finished_actions.is_empty(), "finished actions"),
            ],
        )
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let mut required = on_call(caller, PATH);
        if let Some((source, freezes)) = self.applied_policy(view) {
            if self.changes.policy.is_some() {
                required.extend(source.required_permissions(view)?);
            }
            if freezes {
                required.extend(on_call(caller, "freeze/emergency"));
            }
        }
        Ok(required)
    }

    fn reach(&self, view: &dyn View) -> Reach {
        match self.applied_policy(view) {
            Some((_, true)) => Reach::Change,
            _ => Reach::Nothing,
        }
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (mut incident, revision) = existing(call.view, self.number, 0)?;
        let response = self.new_response(call.view, &incident)?;
        let mut log = Log {
            number: self.number,
            incident: &mut incident,
            author: author(call)?,
            now_ms: call.now_ms,
            ops: vec![],
        };
        self.apply(call, &mut log)?;
        let mut txn = match response {
            Some(response) => self.follow_policy(call, &mut log, response)?,
            None => Txn::guarded(vec![], vec![]),
        };

        let mut ops = log.ops;
        if ops.is_empty() {
            return Ok(Txn::default());
        }
        let key = incident_key(self.number);
        txn.compares.push(ROWS.unchanged(key.clone(), revision));
        ops.push(ROWS.put(key, incident.encode()));
        txn.success.extend(ops);
        Ok(txn)
    }

    fn is_heavy(&self) -> bool {
        let IncidentChanges { severity, policy, status, .. } = &self.changes;
        severity.is_some() || policy.is_some() || status.is_some()
    }
}

/// The permission for reading incidents.
fn readable() -> Requirements {
    Requirements::from_iter([path(Verb::ReadMeta, PATH.into())])
}

impl Read for ListIncidents {
    type Answer = Vec<StoredIncident>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(readable())
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredIncident>, Rejection> {
        let found = ROWS.rows(call.view, incidents())?.into_iter().rev();
        // Rows of newer versions are omitted, so that they do not hide the others.
        let found = found.filter_map(|row| {
            Some(StoredIncident {
                number: number_of(&row.key)?,
                incident: Incident::decode(&row.value)?,
                log: vec![],
                revision: call.view.revision(),
            })
        });
        let is_wanted =
            |found: &StoredIncident| self.all || found.incident.status() != Status::Resolved;
        Ok(found.filter(is_wanted).collect())
    }
}

impl AnsweredWrite for OpenIncident {
    type Answer = StoredIncident;

    fn answer_at(&self, view: &dyn View, revision: Revision) -> Result<StoredIncident, Rejection> {
        let row = created_at(view, incidents(), revision)?;
        let number = row.and_then(|row| number_of(&row.key)).unwrap_or(0);
        ReadIncident { number, at: 0 }.stored(view)
    }
}

impl Read for ReadIncident {
    type Answer = StoredIncident;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(readable())
    }

    fn answer(&self, call: Call<'_>) -> Result<StoredIncident, Rejection> {
        self.stored(call.view)
    }
}

impl ReadIncident {
    fn stored(&self, view: &dyn View) -> Result<StoredIncident, Rejection> {
        let (incident, _) = existing(view, self.number, self.at)?;
        let log = ROWS.rows_at(view, entries(self.number), self.at)?;
        let log = log.iter().filter_map(|row| LogEntry::decode(&row.value));
        Ok(StoredIncident {
            number: self.number,
            incident,
            log: log.collect(),
            revision: match self.at {
                0 => view.revision(),
                at => at,
            },
        })
    }
}
