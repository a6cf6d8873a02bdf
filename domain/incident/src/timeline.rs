//! The timeline of an incident: everything that happened to the tenant from an hour before its start until its end.
//!
//! ```text
//!   log of the incident     what people wrote
//!   configuration history   changes, with author and reason
//!   halts, runs             what was stopped, and which steps were executed
//!   rollouts                steps, pauses and aborts; passed in, because they belong to another feature
//!   alerts                  their states, notifications and silences; passed in, too
//!   audit trail             everything else, and the numbers of the records that prove it     for callers who may read it
//! ```
//!
//! An incident of one environment leaves out what concerns only environments that are neither its parents nor its children.
//!
//! A timeline belongs to a revision: the same revision gives the same events, whenever it is read. Records of the audit trail
//! count if their log entry is not later than that revision. Denied requests and logins reach the trail with a delay, so they are
//! not part of a timeline.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;
use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, Read, Required};
use meridian_audit::record::{AuditAction, Outcome, Record};
use meridian_configuration::change::description::{Detail, Selection};
use meridian_configuration::change::history;
use meridian_configuration::key::Key;
use meridian_configuration::layer::Place;
use meridian_configuration::name::Environment;
use meridian_configuration::paths::{layer_of_path, row_path, secret_of_path};
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::row::{Row, RowState as _};
use meridian_configuration::visibility::{Disclosure, Visibility};
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::time::HOUR_MS;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::halt::{self, Scope};
use crate::request::{ReadIncident, StoredIncident};
use crate::run::request::all_at;
use crate::run::{Run, Work};

/// How long before the start of the incident the timeline begins: the cause is often a change.
pub const BEFORE_MS: u64 = HOUR_MS;
/// The maximum number of events. Later ones are only counted.
pub const EVENTS_MAX: usize = 5_000;
/// Similar writes of one caller within this time are one event.
const SIMILAR_MS: u64 = 60 * 1_000;
/// The rows that an event names.
const NAMED_MAX: usize = 3;

/// Where an event comes from. Events of the same time are in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventSource {
    Halt,
    Change,
    Rollout,
    Alert,
    Audit,
    Run,
    Incident,
}

impl EventSource {
    pub fn name(self) -> &'static str {
        match self {
            Self::Halt => "halt",
            Self::Change => "change",
            Self::Rollout => "rollout",
            Self::Alert => "alert",
            Self::Audit => "audit",
            Self::Run => "run",
            Self::Incident => "incident",
        }
    }
}

/// An event of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub at_ms: u64,
    /// The revision that the event created; zero if it is unknown or there is none.
    pub revision: Revision,
    pub source: EventSource,
    /// The credential.
    pub actor: Box<str>,
    /// The actor for people to read.
    pub actor_name: Box<str>,
    pub text: Box<str>,
    /// The number of the audit record.
    pub record: Option<u64>,
    /// How many similar events this one represents.
    pub count: u64,
    /// Whether somebody has acknowledged an alert.
    pub is_acknowledgement: bool,
}

/// Reads the timeline of an incident without the audit trail, which is not part of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadTimeline(pub ReadIncident);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    pub incident: StoredIncident,
    /// Ordered by time.
    pub events: Vec<Event>,
    /// The least number of events that are missing because there are too many.
    pub omitted: u64,
    /// Whether records of the audit trail are included.
    pub is_audited: bool,
    pub environments: Environments,
}

/// The environment of an incident with its parents and children; empty if it has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environments(BTreeSet<Environment>);

impl Environments {
    fn of(view: &dyn View, stored: &StoredIncident) -> Result<Self, Rejection> {
        let Some(own) = &stored.incident.environment else { return Ok(Self::default()) };
        let reader = RowReader::at(view, stored.revision);
        let resolver = Resolver::new(&reader);
        let family = resolver.with_descendants(own)?;
        if family.is_empty() {
            // It was deleted, so its parents are not known.
            return Ok(Self::default());
        }
        Ok(Self(family.into_iter().chain(resolver.lineage(Some(own))?).collect()))
    }

    /// Whether something in an environment can matter. `None`: it belongs to no single one.
    pub fn contains(&self, environment: Option<&Environment>) -> bool {
        self.0.is_empty() || environment.is_none_or(|name| self.0.contains(name))
    }

    /// Whether a write has edited only rows of other environments.
    fn are_others(&self, keys: &[Key]) -> bool {
        let mut edited = keys.iter().filter(|key| row_path(key).is_some()).peekable();
        edited.peek().is_some() && edited.all(|key| !self.contains(environment_of(key).as_ref()))
    }
}

/// The only environment that a row reaches, apart from its children.
fn environment_of(key: &Key) -> Option<Environment> {
    let place = match key {
        Key::Content(layer) | Key::Binding(layer) => layer.place.clone(),
        Key::Switch(switch) => switch.layer.place.clone(),
        Key::Environment(name) | Key::Refusals(name) => return Some(name.clone()),
        Key::Secret(name) => return name.environment.clone(),
        Key::Setting { path, .. } => match secret_of_path(path) {
            Some(name) => return name.environment,
            None => layer_of_path(path)?.place,
        },
        _ => return None,
    };
    if let Place::Environment(name) = place { Some(name) } else { None }
}

impl Event {
    pub fn new(source: EventSource, at_ms: u64, actor: &str, text: impl Into<Box<str>>) -> Self {
        Self {
            at_ms,
            revision: 0,
            source,
            actor: meridian_core::actor::credential(actor).into(),
            actor_name: meridian_core::actor::name(actor).into(),
            text: text.into(),
            record: None,
            count: 1,
            is_acknowledgement: false,
        }
    }
}

/// The time of a timeline: its begin, and the first millisecond after it.
pub fn span(stored: &StoredIncident) -> (u64, u64) {
    let incident = &stored.incident;
    let end = incident.resolved_ms.map_or(u64::MAX, |end| end + 1);
    (incident.started_ms.saturating_sub(BEFORE_MS), end)
}

impl Read for ReadTimeline {
    type Answer = Timeline;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        Read::required_permissions(&self.0, view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<Timeline, Rejection> {
        let view = call.view;
        let incident = self.0.answer(call)?;
        let (from_ms, until_ms) = span(&incident);
        let environments = Environments::of(view, &incident)?;
        let mut events = changes(call, &incident, &environments)?;
        events.extend(halts(view, incident.revision)?);
        events.extend(runs(view, &incident)?);
        events.retain(|event| (from_ms..until_ms).contains(&event.at_ms));

        // The log has no end: findings and changes of severity often follow the resolution.
        events.extend(incident.log.iter().map(|entry| {
            let text = entry.text.clone();
            Event::new(EventSource::Incident, entry.at_ms, &entry.author, text)
        }));
        let mut timeline =
            Timeline { incident, events, omitted: 0, is_audited: false, environments };
        timeline.sort();
        Ok(timeline)
    }

    /// It reads the history of changes, alerts and incidents.
    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

/// The changes of configuration that the caller may see.
fn changes(
    Call { view, principal, .. }: Call<'_>,
    incident: &StoredIncident,
    environments: &Environments,
) -> Result<Vec<Event>, Rejection> {
    let (from_ms, until_ms) = span(incident);
    let key = |ms: u64| Bytes::from([b"h", &ms.to_be_bytes()[..]].concat());
    let range = KeyRange { start: key(from_ms), end: RangeEnd::Before(key(until_ms)) };
    let range = Range { revision: incident.revision, ..Range::of(Space::CONFIG, range) };
    let visibility = Visibility::of(principal);
    let mut events = vec![];
    for row in view.range(&range)?.kvs {
        let Some(Key::History { at_ms, change }) = Key::decode(&row.key) else {
            continue;
        };
        let record = history::Record::decode(&Row::decode(&row.value)?.state)?;
        let keys = record.items.iter();
        let keys: Vec<Key> = keys.filter_map(|item| Key::decode(&item.key)).collect();
        // A report is passed on, so it has no values of documents.
        let visible = Selection::of_rows(&record.items, |key| {
            let is_readable = visibility.row_disclosure(key) == Disclosure::Full;
            let detail = if is_readable { Detail::of_published_row(key) } else { Detail::Name };
            visibility.allows_row(Verb::ReadMeta, key).then_some(detail)
        });
        if visible.is_empty() && !keys.is_empty() || environments.are_others(&keys) {
            continue;
        }
        let reason = match &*record.reason {
            "" => String::new(),
            reason => format!(" ({reason})"),
        };
        let sentences = visible.describe().sentences(NAMED_MAX);
        let effect =
            if sentences.is_empty() { "nothing changed".into() } else { sentences.join("; ") };
        let bypassed = match record.bypassed.as_slice() {
            [] => String::new(),
            rules => format!("; bypassed {}", rules.join(", ")),
        };
        let text = format!("{change}: {effect}{reason}{bypassed}");
        events.push(Event {
            revision: row.mod_revision,
            ..Event::new(EventSource::Change, at_ms, &record.author, text)
        });
    }
    Ok(events)
}

fn halts(view: &dyn View, at: Revision) -> Result<Vec<Event>, Rejection> {
    let (current, past) = halt::all_at(view, at)?;
    let began = |scope: Scope, halt: &halt::Halt| {
        let text = format!("halted automation of the {}: {}", scope.name(), halt.reason);
        Event::new(EventSource::Halt, halt.since_ms, &halt.author, text)
    };
    let mut events: Vec<Event> = current.iter().map(|(scope, halt)| began(*scope, halt)).collect();
    for past in &past {
        events.push(began(past.scope, &past.halt));
        let scope = past.scope.name();
        let text = format!("resumed automation of the {scope}: {}", past.resume_reason);
        let (at_ms, by) = (past.until_ms, &past.resumed_by);
        events.push(Event::new(EventSource::Halt, at_ms, by, text));
    }
    Ok(events)
}

/// The steps of runs, and who confirmed them.
fn runs(view: &dyn View, incident: &StoredIncident) -> Result<Vec<Event>, Rejection> {
    let mut events = vec![];
    for stored in all_at(view, incident.revision)? {
        let (run, number) = (&stored.run, stored.number);
        let name = format!("{} {}, run {number}", run.kind.name(), run.name);
        // The log of the incident has the start of its own runs.
        if run.incident != Some(incident.number) {
            let text = format!("started {name}");
            events.push(Event::new(EventSource::Run, run.started_ms, &run.author, text));
        }
        events.extend(decisions(run, &name));
        for step in run.steps.iter().filter(|step| step.state.ended_ms > 0) {
            let state = &step.state;
            let text = match &*state.note {
                "" => format!("{name}: {} {}", step.id, state.phase.name()),
                note => format!("{name}: {} {}: {note}", step.id, state.phase.name()),
            };
            let actor = match &*state.confirmed_by {
                "" => Principal::System.name(),
                person => person,
            };
            events.push(Event::new(EventSource::Run, state.ended_ms, actor, text));
        }
    }
    Ok(events)
}

/// The use of break-glass, the approvals and the stop of a run. Rows have no times for the last two,
/// so they get the time at which they took effect.
fn decisions(run: &Run, name: &str) -> Vec<Event> {
    let event = |at_ms, by: &str, text: String| {
        Event::new(EventSource::Run, at_ms, by, format!("{name}: {text}"))
    };
    let emergency = run.steps.iter().find_map(|step| match &step.work {
        Work::Change(set) if set.break_glass => Some(format!("break-glass ({})", set.reason)),
        _ => None,
    });
    let mut events = Vec::from_iter(emergency.map(|text| event(run.started_ms, &run.author, text)));

    let times = run.steps.iter().map(|step| step.state.began_ms.max(step.state.ended_ms));
    let latest_ms = times.fold(run.started_ms.max(run.ended_ms), u64::max);
    for step in &run.steps {
        let at_ms = if step.state.began_ms > 0 { step.state.began_ms } else { latest_ms };
        for approver in &step.state.approved_by {
            events.push(event(at_ms, approver, format!("{} approved", step.id)));
        }
    }

    if !run.stopped.is_empty() {
        let text = format!("stopped ({})", run.stopped.trim_end_matches(": "));
        events.push(event(latest_ms, Principal::System.name(), text));
    }
    events
}

impl Timeline {
    /// Adds the events that are in the time of the incident.
    pub fn add(&mut self, events: impl IntoIterator<Item = Event>) {
        let (from_ms, until_ms) = span(&self.incident);
        let events = events.into_iter();
        self.events.extend(events.filter(|event| (from_ms..until_ms).contains(&event.at_ms)));
        self.sort();
    }

    fn sort(&mut self) {
        // Events of one source and time keep their order.
        self.events.sort_by_key(|event| (event.at_ms, event.source, event.revision));
        let omitted = self.events.len().saturating_sub(EVENTS_MAX);
        self.events.truncate(EVENTS_MAX);
        self.omitted += omitted as u64;
    }

    /// Prepares adding the records of the audit trail.
    pub fn audit(self) -> AuditedTimeline {
        let (from_ms, until_ms) = span(&self.incident);
        let known = self.events.iter().enumerate();
        let known = known.filter(|(_, event)| event.revision > 0);
        AuditedTimeline {
            from_ms,
            until_ms,
            known: known.map(|(at, event)| (event.revision, at)).collect(),
            similar: BTreeMap::new(),
            timeline: self,
            more: vec![],
        }
    }
}

/// Adds audit records to a timeline, in the order of the trail.
#[derive(Debug)]
pub struct AuditedTimeline {
    from_ms: u64,
    until_ms: u64,
    /// The events of the timeline by revision.
    known: BTreeMap<Revision, usize>,
    /// The last event of each caller and text.
    similar: BTreeMap<(Box<str>, Box<str>), usize>,
    timeline: Timeline,
    more: Vec<Event>,
}

impl AuditedTimeline {
    /// The first time of interest, in milliseconds since 1970.
    pub fn start_ms(&self) -> u64 {
        self.from_ms
    }

    /// Adds a record. Breaks if later records cannot belong to the timeline.
    pub fn add(&mut self, number: u64, record: &Record) -> ControlFlow<()> {
        let at = self.timeline.incident.revision;
        if record.sequence.is_some() {
            return ControlFlow::Continue(());
        }
        if record.revision > at {
            return ControlFlow::Break(());
        }
        let at_ms = record.stamp.unix_ms;
        let is_included = record.outcome == Outcome::Done
            && (self.from_ms..self.until_ms).contains(&at_ms)
            && (record.revision < at || creates_revision(record));
        if !is_included {
            return ControlFlow::Continue(());
        }
        if creates_revision(record)
            && let Some(event) = self.known.get(&record.revision)
            && let Some(event) = self.timeline.events.get_mut(*event)
        {
            event.record = Some(number);
            return ControlFlow::Continue(());
        }
        let rows = record.rows.iter().filter(|row| row.space == Space::CONFIG);
        let keys: Vec<Key> = rows.filter_map(|row| Key::decode(&row.key)).collect();
        let Some(text) = describe(record).filter(|_| !self.timeline.environments.are_others(&keys))
        else {
            return ControlFlow::Continue(());
        };
        let similar = (record.actor.clone(), text.clone());
        if let Some(before) = self.similar.get(&similar)
            && let Some(before) = self.more.get_mut(*before)
            && at_ms.saturating_sub(before.at_ms) < SIMILAR_MS
        {
            before.count += 1;
            return ControlFlow::Continue(());
        }
        if self.more.len() >= EVENTS_MAX {
            self.timeline.omitted += 1;
            return ControlFlow::Continue(());
        }
        self.similar.insert(similar, self.more.len());
        self.more.push(Event {
            revision: record.revision,
            record: Some(number),
            ..Event::new(EventSource::Audit, at_ms, &record.actor, text)
        });
        ControlFlow::Continue(())
    }

    /// Says that there are more records than were read.
    pub fn omit_rest(&mut self) {
        self.timeline.omitted += 1;
    }

    pub fn finish(self) -> Timeline {
        let mut timeline = self.timeline;
        timeline.events.extend(self.more);
        timeline.is_audited = true;
        timeline.sort();
        timeline
    }
}

/// Whether the write of a record has a revision of its own. Changes of rules, credentials and settings of the cluster have none.
fn creates_revision(record: &Record) -> bool {
    let is_rule =
        |space: Space| matches!(space, Space::ACCESS | Space::CREDENTIALS | Space::CLUSTER);
    record.deed == AuditAction::Txn && record.rows.iter().any(|row| !is_rule(row.space))
}

/// Describes a record, without the names of keys and values; `None` if it is routine or the timeline has it already.
fn describe(record: &Record) -> Option<Box<str>> {
    let object = &record.object;
    let text = match record.deed {
        AuditAction::Txn => return describe_write(record),
        AuditAction::Access => "changed access rules or credentials".into(),
        AuditAction::TenantCreate
        | AuditAction::TenantChange
        | AuditAction::TenantDelete
        | AuditAction::Alarm
        | AuditAction::Member
        | AuditAction::Audit
        | AuditAction::Level => format!("{} {object}", record.deed.name()),
        AuditAction::LeaseGrant
        | AuditAction::LeaseRevoke
        | AuditAction::Compact
        | AuditAction::Login
        | AuditAction::Read
        | AuditAction::Watch
        | AuditAction::Denial => return None,
    };
    Some(text.into())
}

fn describe_write(record: &Record) -> Option<Box<str>> {
    let first = record.rows.first()?;
    Some(match first.space {
        Space::RAW => "wrote keys".into(),
        Space::CONFIG => match Key::decode(&first.key)? {
            Key::Waiting(change) if first.before.is_none() => format!("proposed {change}").into(),
            Key::Waiting(change) if first.after.is_none() => format!("withdrew {change}").into(),
            Key::Waiting(change) => format!("approved or changed {change}").into(),
            Key::Secret(secret) => format!("changed the secret {secret}").into(),
            // They are read directly. The leader also stores their counts all the time. Applied files have no effect.
            Key::Rollout(_) | Key::EndedRollout { .. } | Key::Applied { .. } => return None,
            _ => "changed the configuration".into(),
        },
        Space::SECRET => "changed secrets or their keys".into(),
        Space::ROTATION => "changed rotations".into(),
        Space::CLUSTER => "changed settings of the cluster".into(),
        Space::ALERT if *record.actor != *Principal::System.name() => match first.key.first() {
            Some(b's') => "created or ended a silence".into(),
            Some(b'n') => "sent a test, or a notification again".into(),
            _ => "acknowledged or sent alerts".into(),
        },
        // The leader writes alerts all the time. The rows of this feature are read directly.
        Space::ALERT | Space::INCIDENT => return None,
        other => format!("changed {other}").into(),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_audit::record::{Origin, Row};
    use meridian_core::name::TenantId;
    use meridian_core::stamp::Stamp;

    use super::*;
    use crate::state::tests::sample;

    const RECORDS: u64 = 100_000;

    /// A write of one of ten programs.
    fn written(number: u64) -> Record {
        let row = Row {
            space: Space::RAW,
            key: Bytes::from(format!("key-{number}")),
            before: None,
            after: Some([1; 32]),
        };
        Record {
            tenant: TenantId::DEFAULT,
            stamp: Stamp { unix_ms: number * 36 },
            log_id: None,
            actor: format!("user:program-{}", number % 10).into(),
            origin: Origin::default(),
            request_id: None,
            deed: AuditAction::Txn,
            verb: None,
            object: "".into(),
            revision: number as Revision,
            rules_revision: None,
            outcome: Outcome::Done,
            rows: vec![row],
            rows_count: 1,
            rows_root: None,
            sequence: None,
            more: 0,
        }
    }

    #[test]
    fn each_record_of_a_busy_hour_is_represented() {
        let mut incident = sample();
        incident.started_ms = BEFORE_MS;
        let timeline = Timeline {
            incident: StoredIncident {
                number: 1,
                incident,
                log: vec![],
                revision: RECORDS as Revision,
            },
            events: vec![],
            omitted: 0,
            is_audited: false,
            environments: Environments::default(),
        };
        let mut timeline = timeline.audit();
        for number in 1..=RECORDS {
            assert_eq!(timeline.add(number, &written(number)), ControlFlow::Continue(()));
        }
        let later = timeline.add(RECORDS + 1, &written(RECORDS + 1));
        assert_eq!(later, ControlFlow::Break(()));
        let timeline = timeline.finish();
        let counted: u64 = timeline.events.iter().map(|event| event.count).sum();
        assert_eq!((counted, timeline.omitted), (RECORDS, 0));
        // One event a minute for each program.
        assert!(timeline.events.len() <= 610, "{}", timeline.events.len());
        assert!(timeline.events.is_sorted_by_key(|event| event.at_ms));
    }
}
