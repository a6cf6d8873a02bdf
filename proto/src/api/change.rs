//! Conversions between `meridian.v1.ChangeService` and the domain: changes of configuration.

use bytes::Bytes;
use meridian_domain::actor;
use meridian_domain::change::description::diff::{self, Difference};
use meridian_domain::change::description::diff_lines::Line;
use meridian_domain::change::description::{Detail, Selection};
use meridian_domain::change::guard::external_review::ExternalReview;
use meridian_domain::change::history::applied_files::AppliedFile;
use meridian_domain::change::history::{ChangedRow, HistoryEntry};
use meridian_domain::change::impact::Effect;
use meridian_domain::change::set::secret::SecretEdit;
use meridian_domain::change::set::{ChangeSet, Edit, Scope};
use meridian_domain::change::waiting::review::{Remark, Verdict};
use meridian_domain::change::waiting::{layer_files, problems};
use meridian_domain::change::{Approval, WaitingChange};
use meridian_domain::config::format::{Format, ParserLimits, conflict_markers, json};
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::name::{
    Application, ChangeId, Document, Environment, FreezeName, Profile, RevisionLabel,
};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::{ChangePreview, Disclosure, When};
use meridian_domain::config::rejection::{
    ConfigRejection, Violation, count_of_approvals as in_words,
};
use meridian_domain::config::row::{
    ApplicationState, EnvironmentState, FreezeState, RetentionState, RowState as _,
};
use meridian_domain::config::source::{Content, Source};
use meridian_domain::config::value::Value;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::VALUE_BYTES_MAX;

use super::{effect, schema, v1};
use crate::timestamp::format_utc;

/// Converts a layer from its message.
pub fn layer(layer: Option<&v1::ConfigLayer>) -> Result<Layer, ConfigRejection> {
    let layer = layer.ok_or(ConfigRejection::Incomplete { what: "a layer" })?;
    Ok(Layer {
        application: optional(&layer.application, Application::new)?,
        document: Document::new(&layer.document)?,
        place: if layer.place.is_empty() { Place::Defaults } else { Place::parse(&layer.place)? },
    })
}

/// Converts a layer to its message.
pub fn write_layer(layer: &Layer) -> v1::ConfigLayer {
    let application = layer.application.as_ref();
    v1::ConfigLayer {
        application: application.map(ToString::to_string).unwrap_or_default(),
        document: layer.document.to_string(),
        place: layer.place.to_string(),
    }
}

/// Parses an optional name; an empty one is `None`.
pub fn optional<T>(
    text: &str,
    parse: impl Fn(&str) -> Result<T, ConfigRejection>,
) -> Result<Option<T>, ConfigRejection> {
    if text.is_empty() { Ok(None) } else { parse(text).map(Some) }
}

/// The format with this name; JSON for an empty name.
pub fn format(name: &str) -> Result<Format, ConfigRejection> {
    if name.is_empty() {
        return Ok(Format::Json);
    }
    Format::named(name).ok_or_else(|| ConfigRejection::NotFound {
        what: "format",
        name: name.chars().take(80).collect(),
    })
}

/// Parses a document in the format `name`.
pub fn document(body: &[u8], name: &str) -> Result<Value, ConfigRejection> {
    let format = format(name)?;
    format.read(body).map_err(|fault| ConfigRejection::Syntax { format: format.name(), fault })
}

pub(super) fn pointer(text: &str) -> Result<Pointer, ConfigRejection> {
    Pointer::parse(text).ok_or_else(|| ConfigRejection::InvalidPath {
        path: text.chars().take(200).collect(),
        why: "is not a JSON pointer of at most 64 steps, such as /a/b",
    })
}

fn profiles(names: &[String]) -> Result<Vec<Profile>, ConfigRejection> {
    names.iter().map(|name| Profile::new(name)).collect()
}

/// Converts an environment from its message.
pub fn environment(
    state: Option<&v1::EnvironmentState>,
) -> Result<EnvironmentState, ConfigRejection> {
    let state = state.ok_or(ConfigRejection::Incomplete { what: "the state of an environment" })?;
    Ok(EnvironmentState {
        parent: optional(&state.parent, Environment::new)?,
        profiles: profiles(&state.profiles)?,
        approvals: state.approvals,
        description: state.description.as_str().into(),
    })
}

/// Converts an environment to its message.
pub fn write_environment(state: &EnvironmentState) -> v1::EnvironmentState {
    let parent = state.parent.as_ref();
    v1::EnvironmentState {
        parent: parent.map(ToString::to_string).unwrap_or_default(),
        profiles: state.profiles.iter().map(ToString::to_string).collect(),
        approvals: state.approvals,
        description: state.description.to_string(),
    }
}

/// Converts an application from its message.
pub fn application(
    state: Option<&v1::ApplicationState>,
) -> Result<ApplicationState, ConfigRejection> {
    let state = state.ok_or(ConfigRejection::Incomplete { what: "the state of an application" })?;
    Ok(ApplicationState {
        profiles: profiles(&state.profiles)?,
        description: state.description.as_str().into(),
    })
}

/// Converts an application to its message.
pub fn write_application(state: &ApplicationState) -> v1::ApplicationState {
    v1::ApplicationState {
        profiles: state.profiles.iter().map(ToString::to_string).collect(),
        description: state.description.to_string(),
    }
}

fn freeze(state: Option<&v1::FreezeState>) -> Result<FreezeState, ConfigRejection> {
    let state =
        state.ok_or(ConfigRejection::Incomplete { what: "the state of a freeze window" })?;
    Ok(FreezeState {
        environment: optional(&state.environment, Environment::new)?,
        from_ms: state.from_unix_ms,
        until_ms: state.until_unix_ms,
        reason: state.reason.as_str().into(),
    })
}

/// Converts a freeze window to its message.
pub fn write_freeze(state: &FreezeState) -> v1::FreezeState {
    let environment = state.environment.as_ref();
    v1::FreezeState {
        environment: environment.map(ToString::to_string).unwrap_or_default(),
        from_unix_ms: state.from_ms,
        until_unix_ms: state.until_ms,
        reason: state.reason.to_string(),
    }
}

/// Converts a change from its message. A change without an ID gets `new_id`.
pub fn read_change_set(
    set: Option<&v1::ChangeSet>,
    new_id: &ChangeId,
) -> Result<ChangeSet, Rejection> {
    let set = set.ok_or(ConfigRejection::Incomplete { what: "a change" })?;
    let id = optional(&set.id, ChangeId::new)?.unwrap_or_else(|| new_id.clone());
    let mut read = ChangeSet {
        reason: set.reason.as_str().into(),
        ticket: set.ticket.as_str().into(),
        not_before_ms: set.not_before_unix_ms,
        break_glass: set.break_glass,
        ..ChangeSet::new(id, vec![])
    };
    for one in &set.edits {
        use v1::config_edit::Edit as Wire;
        match &one.edit {
            Some(Wire::Owner(owner)) => read.owner = owner.as_str().into(),
            Some(Wire::Reviewed(at)) => {
                let review = ExternalReview::new(&at.commit, &at.url)?;
                read.review = Some(match read.review.take() {
                    Some(earlier) => earlier.join(review)?,
                    None => review,
                });
            }
            Some(Wire::AppliedFile(file)) => read.files.push(AppliedFile {
                object: bytes::Bytes::copy_from_slice(&file.object),
                digest: bytes::Bytes::copy_from_slice(&file.digest),
            }),
            _ => read.edits.push(edit(one)?),
        }
    }
    read.files.sort_by(|one, other| one.object.cmp(&other.object));
    Ok(read)
}

fn edit(edit: &v1::ConfigEdit) -> Result<Edit, ConfigRejection> {
    use v1::config_edit::Edit as Wire;
    let edit = edit.edit.as_ref().ok_or(ConfigRejection::Incomplete { what: "an edit" })?;
    Ok(match edit {
        Wire::SetContent(set) => set_content(set, false)?,
        Wire::SetFlatContent(set) => set_content(set, true)?,
        Wire::SetPath(set) => Edit::SetPath {
            layer: layer(set.layer.as_ref())?,
            pointer: pointer(&set.path)?,
            value: document(set.value.as_bytes(), "json")?,
        },
        Wire::UnsetPath(unset) => {
            Edit::UnsetPath { layer: layer(unset.layer.as_ref())?, pointer: pointer(&unset.path)? }
        }
        Wire::RemoveContent(remove) => {
            Edit::RemoveContent { layer: layer(remove.layer.as_ref())?, base: remove.base }
        }
        Wire::SetEnvironment(set) => Edit::SetEnvironment {
            name: Environment::new(&set.name)?,
            state: environment(set.state.as_ref())?,
            base: set.base,
        },
        Wire::RemoveEnvironment(name) => Edit::RemoveEnvironment { name: Environment::new(name)? },
        Wire::SetApplication(set) => Edit::SetApplication {
            name: Application::new(&set.name)?,
            state: application(set.state.as_ref())?,
            base: set.base,
        },
        Wire::RemoveApplication(name) => Edit::RemoveApplication { name: Application::new(name)? },
        Wire::SetFreeze(set) => Edit::SetFreeze {
            name: FreezeName::new(&set.name)?,
            state: freeze(set.state.as_ref())?,
        },
        Wire::RemoveFreeze(name) => Edit::RemoveFreeze { name: FreezeName::new(name)? },
        Wire::KeepHistory(keep) => Edit::KeepHistory {
            state: RetentionState { changes: keep.changes, age_ms: keep.age_ms },
        },
        Wire::SetLabel(set) => {
            Edit::SetLabel { name: RevisionLabel::new(&set.name)?, revision: set.revision.max(0) }
        }
        Wire::RemoveLabel(name) => Edit::RemoveLabel { name: RevisionLabel::new(name)? },
        Wire::Revert(change) => revert(change, Scope::Values)?,
        Wire::RevertWithSettings(change) => revert(change, Scope::Settings)?,
        Wire::Restore(to) => restore(to, Scope::Values)?,
        Wire::RestoreWithSettings(to) => restore(to, Scope::Settings)?,
        Wire::RestorePart(part) => restore_part(part)?,
        Wire::PutSchema(put) => Edit::Schema(schema::put(put)?),
        Wire::RemoveSchema(name) => Edit::Schema(schema::remove(name)?),
        Wire::BindSchema(bind) => Edit::Schema(schema::bind(bind)?),
        Wire::UnbindSchema(layer) => Edit::Schema(schema::unbind(layer)?),
        Wire::BindKeys(bind) => Edit::Schema(schema::bind_keys(bind)?),
        Wire::UnbindKeys(keys) => Edit::Schema(schema::unbind_keys(keys)?),
        Wire::SetSecret(set) => Edit::SetSecret(secret(set)?),
        Wire::RefuseExceptions(refusals) => effect::refusals(refusals)?,
        Wire::AllowExchange(tenant) => {
            let invalid = |_| ConfigRejection::InvalidName {
                what: "tenant",
                name: tenant.chars().take(80).collect(),
            };
            Edit::AllowExchange {
                tenant: TenantName::new(tenant).map_err(invalid)?.as_str().into(),
                effect: None,
            }
        }
        // The member has replaced them.
        Wire::Promote(_) | Wire::Copy(_) | Wire::Rename(_) => {
            return Err(ConfigRejection::Incomplete { what: "an ordinary edit" });
        }
        // These are properties of the change.
        Wire::Owner(_) | Wire::Reviewed(_) | Wire::AppliedFile(_) => {
            return Err(ConfigRejection::Incomplete { what: "an edit" });
        }
    })
}

fn set_content(set: &v1::SetContent, flat_names: bool) -> Result<Edit, ConfigRejection> {
    let layer = layer(set.layer.as_ref())?;
    let is_file = !Source::is_only_values(&set.format, &set.body);
    let name = if set.format.is_empty() { Format::Json.name() } else { &set.format };
    let source = Source::new(name, set.body.clone()).filter(|_| is_file);
    let name = source.as_ref().map_or(name, |source| source.format().name());
    let format = format(name)?;
    conflict_markers::reject(&set.body)
        .map_err(|fault| ConfigRejection::Syntax { format: format.name(), fault })?;

    let mut content = document(&set.body, name)?;
    if flat_names || format.has_flat_names() {
        content.mark_flat_names();
    }
    // No layer keeps so large a file, so a waiting change need not either.
    let source = source.filter(|_| set.body.len() <= ParserLimits::DOCUMENT.bytes);
    Ok(Edit::SetContent { layer, content, source, base: set.base })
}

/// The edit without its value, which only the member that receives it can seal; see [`secret_values`].
fn secret(set: &v1::SetSecret) -> Result<SecretEdit, ConfigRejection> {
    if set.value.len() > VALUE_BYTES_MAX {
        return Err(ConfigRejection::TooLarge {
            what: "the value of a secret".into(),
            size: set.value.len(),
            unit: "bytes",
            limit: VALUE_BYTES_MAX,
        });
    }
    Ok(SecretEdit { name: set.name.parse()?, expected: set.expected_version, value: None, keys: 0 })
}

/// The values of the secrets in a change, in the order of its edits.
pub fn secret_values(set: Option<&v1::ChangeSet>) -> Vec<Bytes> {
    let edits = set.map(|set| &set.edits).into_iter().flatten();
    let values = edits.filter_map(|edit| match &edit.edit {
        Some(v1::config_edit::Edit::SetSecret(set)) => Some(set.value.clone()),
        _ => None,
    });
    values.collect()
}

fn revert(change: &str, scope: Scope) -> Result<Edit, ConfigRejection> {
    Ok(Edit::Revert { change: ChangeId::new(change)?, scope })
}

fn restore(restore: &v1::Restore, scope: Scope) -> Result<Edit, ConfigRejection> {
    Ok(Edit::Restore {
        to: when(restore)?,
        application: optional(&restore.application, Application::new)?,
        scope,
    })
}

fn restore_part(part: &v1::RestorePart) -> Result<Edit, ConfigRejection> {
    // An empty variable in a script must not restore everything.
    if part.document.is_empty() && part.environment.is_empty() {
        return Err(ConfigRejection::Incomplete {
            what: "a document or an environment to restore",
        });
    }
    let to = part.to.clone().unwrap_or_default();
    Ok(Edit::RestorePart {
        to: when(&to)?,
        application: optional(&to.application, Application::new)?,
        document: optional(&part.document, Document::new)?,
        environment: optional(&part.environment, Environment::new)?,
        scope: if part.with_settings { Scope::Settings } else { Scope::Values },
    })
}

fn when(restore: &v1::Restore) -> Result<When, ConfigRejection> {
    if !restore.label.is_empty() {
        return Ok(When::Label(RevisionLabel::new(&restore.label)?));
    }
    if restore.unix_ms != 0 {
        return Ok(When::Time(restore.unix_ms));
    }
    if restore.revision > 0 {
        return Ok(When::Revision(restore.revision));
    }
    Err(ConfigRejection::Incomplete { what: "a revision, a time or a label to restore" })
}

/// Converts a difference to its message, with as many details as `shown` allows.
pub fn difference(difference: &Difference, shown: Disclosure) -> v1::ChangeDifference {
    let value = |value: &Value| match shown {
        Disclosure::Full => json::write(value),
        Disclosure::PathsOnly | Disclosure::Hidden => String::new(),
    };
    let lines = if shown == Disclosure::Full { difference.lines() } else { vec![] };
    v1::ChangeDifference {
        lines: lines.into_iter().map(line).collect(),
        path: difference.pointer.to_string(),
        before: difference.before.as_ref().map(value),
        after: difference.after.as_ref().map(value),
    }
}

/// Adds lines for people to a difference of times in milliseconds.
fn add_dates(difference: &mut v1::ChangeDifference) {
    for (mark, side) in [("-", &difference.before), ("+", &difference.after)] {
        if let Some(Ok(unix_ms)) = side.as_deref().map(str::parse) {
            let text = format_utc(unix_ms);
            difference.lines.push(v1::DifferenceLine { mark: mark.into(), text });
        }
    }
}

fn line(line: Line) -> v1::DifferenceLine {
    v1::DifferenceLine { mark: line.mark.sign().into(), text: line.text }
}

/// The difference of the files of a layer, if its values do not explain it. Comments are shown to those who may see the values.
fn file_difference(
    item: &ChangedRow,
    shown: Disclosure,
) -> Result<Option<v1::ChangeDifference>, ConfigRejection> {
    let content = |state: &Option<Bytes>| state.as_deref().map(Content::decode).transpose();
    let (before, after) = (content(&item.before)?, content(&item.after)?);
    Ok(layer_files::file_lines(before.as_ref(), after.as_ref()).map(|lines| v1::ChangeDifference {
        path: layer_files::FILE_PATH.into(),
        lines: lines.into_iter().filter(|_| shown == Disclosure::Full).map(line).collect(),
        before: None,
        after: None,
    }))
}

/// Converts a changed row to its message, with as many details as `values` allows.
fn item(item: &ChangedRow, values: Disclosure) -> Result<v1::ChangeItem, ConfigRejection> {
    let key = Key::decode(&item.key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
    let shown = |state: &Option<Bytes>| match state {
        Some(state) => diff::state_as_value(&key, state),
        None => Ok(None),
    };
    let differences = if values == Disclosure::Hidden {
        vec![]
    } else {
        let (before, after) = (shown(&item.before)?, shown(&item.after)?);
        let (all, file) = match key {
            Key::Content(_) => (
                layer_files::diff_with_order(before.as_ref(), after.as_ref()),
                file_difference(item, values)?,
            ),
            _ => (diff::diff(before.as_ref(), after.as_ref()), None),
        };
        let mut all: Vec<_> = all.iter().map(|leaf| difference(leaf, values)).chain(file).collect();
        if matches!(key, Key::Freeze(_) | Key::Exchange) {
            all.iter_mut().filter(|it| it.path.ends_with("_unix_ms")).for_each(add_dates);
        }
        all
    };
    Ok(v1::ChangeItem {
        what: key.to_string(),
        layer: key.value_layer().map(write_layer),
        differences,
    })
}

fn effect(effect: &Effect, values: Disclosure) -> v1::ChangeEffect {
    let differences = effect.differences();
    let differences = differences.iter().map(|leaf| difference(leaf, values));
    v1::ChangeEffect {
        differences: differences.collect(),
        revision_label: effect.label.as_ref().map(ToString::to_string).unwrap_or_default(),
        ..effective_document(&effect.application, &effect.document, &effect.target)
    }
}

/// An effective document without differences.
pub fn effective_document(
    application: &Application,
    document: &Document,
    target: &Target,
) -> v1::ChangeEffect {
    let text = |name: Option<String>| name.unwrap_or_default();
    v1::ChangeEffect {
        application: application.to_string(),
        document: document.to_string(),
        environment: text(target.environment.as_ref().map(ToString::to_string)),
        region: text(target.region.as_ref().map(ToString::to_string)),
        labels: target.labels.to_string(),
        differences: vec![],
        revision_label: String::new(),
    }
}

/// Converts a violation to its message.
pub fn violation(violation: &Violation) -> v1::ChangeViolation {
    v1::ChangeViolation {
        document: violation.document.clone(),
        target: violation.target.clone(),
        path: violation.path.clone(),
        layer: violation.layer.clone(),
        rule: violation.rule.clone(),
        value: violation.value.clone(),
    }
}

fn approval(approval: &Approval) -> v1::ChangeApproval {
    v1::ChangeApproval {
        who: actor::credential(&approval.approver),
        who_name: actor::name(&approval.approver),
        unix_ms: approval.at_ms,
    }
}

fn remark(remark: &Remark) -> v1::ChangeRemark {
    v1::ChangeRemark {
        who: actor::credential(&remark.author),
        who_name: actor::name(&remark.author),
        unix_ms: remark.at_ms,
        text: remark.text.to_string(),
        declined: remark.verdict != Verdict::Comment,
        settled: remark.verdict == Verdict::Settled,
    }
}

fn conditions(planned: &ChangePreview) -> v1::ChangeConditions {
    let approvals = planned.restrictions.approvals.iter().map(|(environment, needed)| {
        let reached = planned.environments.iter().find(|reached| reached.name == *environment);
        let given = reached.map_or(0, |reached| reached.given);
        v1::NeededApprovals { environment: environment.to_string(), needed: *needed, given }
    });
    let freezes = planned.restrictions.freezes.iter().map(|freeze| v1::OpenFreeze {
        window: freeze.window.clone(),
        remaining_seconds: freeze.seconds,
    });
    v1::ChangeConditions {
        approvals: approvals.collect(),
        freezes: freezes.collect(),
        not_before_unix_ms: planned.set.scheduled_ms().unwrap_or(0),
        objections: planned.waiting.iter().flat_map(problems::of_objections).collect(),
    }
}

/// The conditions of a change as text. Released clients parse these words, so they must not change.
pub fn needs(conditions: &v1::ChangeConditions) -> Vec<String> {
    let approvals =
        conditions.approvals.iter().map(|v1::NeededApprovals { environment, needed, given }| {
            format!("{} by others for environment {environment}, has {given}", in_words(*needed))
        });
    let freezes = conditions.freezes.iter().map(|v1::OpenFreeze { window, remaining_seconds }| {
        format!("the end of freeze window {window}, in {remaining_seconds} s")
    });
    let at_ms = conditions.not_before_unix_ms;
    let time = (at_ms > 0).then(|| format!("a time not before {}", format_utc(at_ms)));
    approvals.chain(freezes).chain(time).collect()
}

/// Converts the plan of a change to its message.
pub fn write_plan(planned: &ChangePreview) -> Result<v1::PlanChangeResponse, ConfigRejection> {
    let waiting = planned.waiting.as_ref();
    let approvals = waiting.map_or(&[][..], |waiting| &waiting.approvals);
    let conditions = conditions(planned);
    let items = planned.items.iter().zip(&planned.items_shown);
    let items = items.filter(|(_, shown)| **shown != Disclosure::Hidden);
    let items: Result<Vec<_>, ConfigRejection> =
        items.map(|(row, shown)| item(row, *shown)).collect();
    let effects = planned.effects.iter().zip(&planned.effects_shown);
    let effects = effects.filter(|(_, shown)| **shown != Disclosure::Hidden);
    let effects: Vec<_> = effects.map(|(document, shown)| effect(document, *shown)).collect();
    let mut plan = v1::PlanChangeResponse {
        id: planned.set.id.to_string(),
        hash: planned.hash.clone(),
        items: items?,
        effects_hidden: (planned.effects.len() - effects.len()) as u64,
        effects,
        sensitive_paths: planned.sensitive_paths.clone(),
        checked: planned.checked as u64,
        violations: planned.violations.iter().map(violation).collect(),
        needs: needs(&conditions),
        conditions: Some(conditions),
        moved: planned.conflicts.clone(),
        problems: planned.problems.clone(),
        author: actor::credential(waiting.map_or("", |waiting| &waiting.author)),
        author_name: actor::name(waiting.map_or("", |waiting| &waiting.author)),
        approvals: approvals.iter().map(approval).collect(),
        remarks: waiting.into_iter().flat_map(|waiting| &waiting.remarks).map(remark).collect(),
        reason: planned.set.reason.to_string(),
        ticket: planned.set.ticket.to_string(),
        // The member adds the instances: only members know their followers.
        ..v1::PlanChangeResponse::default()
    };
    effect::add_to_plan(planned, &mut plan);
    Ok(plan)
}

/// Converts a waiting change to its message.
pub fn write_waiting_change(waiting: &WaitingChange) -> v1::WaitingChange {
    v1::WaitingChange {
        id: waiting.set.id.to_string(),
        author: actor::credential(&waiting.author),
        author_name: actor::name(&waiting.author),
        unix_ms: waiting.at_ms,
        reason: waiting.set.reason.to_string(),
        ticket: waiting.set.ticket.to_string(),
        approvals: waiting.approvals.iter().map(approval).collect(),
        hash: waiting.set.hash(),
        not_before_unix_ms: waiting.set.not_before_ms,
        // The member adds them: they depend on the time.
        problems: vec![],
        plan: None,
        remarks: waiting.remarks.iter().map(remark).collect(),
    }
}

/// Converts an applied change to its message; with the changed values only if `values` is set. Its description only names the rows.
pub fn write_done_change(
    past: &HistoryEntry,
    values: bool,
) -> Result<v1::DoneChange, ConfigRejection> {
    let record = &past.record;
    let values = if values { Disclosure::Full } else { Disclosure::Hidden };
    let items: Result<Vec<_>, ConfigRejection> =
        record.items.iter().map(|row| item(row, values)).collect();
    let named = Selection::of_rows(&record.items, |_| Some(Detail::Name));
    let mut done = v1::DoneChange {
        description: (!named.is_empty()).then(|| super::description::write(named.describe())),
        id: past.change.to_string(),
        author: actor::credential(&record.author),
        author_name: actor::name(&record.author),
        applied_by: actor::credential(&record.applied_by),
        applied_by_name: actor::name(&record.applied_by),
        unix_ms: past.at_ms,
        revision: past.revision,
        reason: record.reason.to_string(),
        ticket: record.ticket.to_string(),
        approvals: record.approvals.iter().map(approval).collect(),
        bypassed: record.bypassed.iter().map(ToString::to_string).collect(),
        items: items?,
        owner: record.owner.to_string(),
        ..v1::DoneChange::default()
    };
    if let Some(used) = &past.exception {
        effect::add_to_record(used, &mut done);
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn wire(edit: v1::config_edit::Edit) -> Option<v1::ChangeSet> {
        Some(v1::ChangeSet {
            edits: vec![v1::ConfigEdit { edit: Some(edit) }],
            ..v1::ChangeSet::default()
        })
    }

    #[test]
    fn a_change_without_a_name_gets_the_generated_one() {
        let new_id = ChangeId::new("c-1").unwrap();
        let request = wire(v1::config_edit::Edit::RemoveApplication("app".into()));
        assert_eq!(read_change_set(request.as_ref(), &new_id).unwrap().id, new_id);
        assert!(read_change_set(None, &new_id).is_err());
    }

    #[test]
    fn syntax_errors_contain_the_position() {
        let new_id = ChangeId::new("c-1").unwrap();
        let layer = || {
            Some(v1::ConfigLayer {
                application: "app".into(),
                document: "doc".into(),
                place: String::new(),
            })
        };
        let request = wire(v1::config_edit::Edit::SetContent(v1::SetContent {
            layer: layer(),
            body: "a: 1\na: 2\n".into(),
            format: "yaml".into(),
            ..v1::SetContent::default()
        }));
        let Err(Rejection::Feature(rejection)) = read_change_set(request.as_ref(), &new_id) else {
            panic!("an invalid change was accepted");
        };
        assert_eq!(rejection.code(), "CONFIG_SYNTAX");
        assert!(rejection.to_string().contains("line 2, column 1"), "{rejection}");
        let request = wire(v1::config_edit::Edit::SetPath(v1::SetPath {
            layer: layer(),
            path: "a/b".into(),
            value: "1".into(),
        }));
        let Err(Rejection::Feature(rejection)) = read_change_set(request.as_ref(), &new_id) else {
            panic!("an invalid change was accepted");
        };
        assert_eq!(rejection.code(), "CONFIG_PATH");
        let request = wire(v1::config_edit::Edit::Restore(v1::Restore::default()));
        assert!(read_change_set(request.as_ref(), &new_id).is_err());
    }

    #[test]
    fn an_environment_is_unchanged_after_conversion() {
        let state = EnvironmentState {
            parent: Some(Environment::new("base").unwrap()),
            profiles: vec![Profile::new("gold").unwrap()],
            approvals: 2,
            description: "x".into(),
        };
        let converted = environment(Some(&write_environment(&state))).unwrap();
        assert_eq!(converted, state);
    }
}
