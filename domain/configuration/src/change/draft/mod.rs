//! Drafting: applying edits to a draft of the rows.
//!
//! Edits are applied in order, each to the result of the previous ones. The base revision of an edit is compared with
//! the stored row, not with the result of an earlier edit of the same change.
//!
//! | module | content |
//! |---|---|
//! | `inherited_lists`, `flat_names` | single values below an inherited list; a value and the names below it in different layers |
//! | `masks`, [`replaced_references`] | masks and revealed secrets that are written back |
//! | [`secret`], `schema_edit` | new versions of secrets and schemas |
//! | `revert`, `rollback`, [`reverted_secrets`] | the rows and secrets that return to an earlier state |
//! | [`restatement`] | a write of the present value, which ends a rollout of that value |
//! | [`swap`], [`restored_rows`] | the swap of two tenants; the rows of a tenant from a backup |
//! | `consistency` | the checks between rows, after all edits |

mod consistency;
mod flat_names;
pub(super) mod inherited_lists;
pub(super) mod masks;
mod new_past_steps;
pub mod replaced_references;
pub mod restatement;
pub mod restored_rows;
pub(super) mod revert;
pub mod reverted_secrets;
pub(super) mod rollback;
mod schema_edit;
pub mod secret;
pub mod swap;

use std::sync::Arc;

use bytes::Bytes;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::{level, limits};

use crate::change::guard::exchange::AGREEMENT_MS;
use crate::change::guard::refusals;
use crate::change::plan::read_waiting;
use crate::change::set::{ChangeSet, Edit};
use crate::change::switches::{self, earlier_switches, kept_variants, kill_switch, renamed_stops};
use crate::change::waiting::reapply::SamePath;
use crate::change::{history, waiting};
use crate::format::Format;
use crate::format::variables::{self, Case};
use crate::key::{self, Key};
use crate::layer::Layer;
use crate::name::{Application, ChangeId, Environment, Profile, RevisionLabel};
use crate::pointer::Pointer;
use crate::ramp_delay;
use crate::reader::{DecodedRow, Draft, RowReader, Rows};
use crate::reference;
use crate::rejection::ConfigRejection;
use crate::row::{
    self, ExchangeState, FreezeState, LabelState, ReferenceState, Row, RowState, WriteStamp,
};
use crate::secret::usage;
use crate::shared::VALUE_BYTES;
use crate::source::{Content, STATE_BYTES_MAX, Source};
use crate::value::Value;

/// What disabling a flag adds to its layer below the level of stops, in bytes.
const SWITCH_BYTES: usize = r#","enabled":false"#.len();

/// The rows as they will be after a waiting change. Fails if the change does not fit the present rows.
pub fn of_waiting<'s, 'v>(
    reader: &'s RowReader<'v>,
    change: &ChangeId,
) -> Result<Draft<'s, 'v>, Rejection> {
    let waiting = read_waiting(reader, change)?;
    let mut draft = Draft::over(reader);
    waiting::apply(&mut draft, &waiting, SamePath::Conflicts, &waiting.stamp())?;
    Ok(draft)
}

/// Applies all edits of a change to a draft, and checks its consistency.
pub fn apply_edits(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    draft.is_revert = revert::is_revert(edits);
    apply_each(draft, edits, now)?;
    complete(draft, edits, now)
}

/// Applies edits without the checks of [`complete`].
pub(super) fn apply_each(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    draft.is_stop = kill_switch::are_switches(edits);
    // Documents can refer to secrets of the same change, so these come first.
    let (secrets, others): (Vec<&Edit>, Vec<&Edit>) =
        edits.iter().partition(|edit| matches!(edit, Edit::SetSecret(_)));
    for edit in secrets.into_iter().chain(others) {
        apply_edit(draft, edit, now)?;
    }
    Ok(())
}

/// Ends a draft: removes what became unnecessary, and checks its consistency.
pub(super) fn complete(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    draft.at_ms = now.at_ms;
    earlier_switches::keep(draft, edits, now)?;
    switches::end_removed_flags(draft, edits)?;
    renamed_stops::follow(draft, edits, now)?;
    kept_variants::keep(draft, edits)?;
    switches::end_exceptions(draft, edits, now)?;
    flat_names::remove_unused_marks(draft, now)?;
    secret::delete_with_environments(draft, edits, now)?;
    consistency::check(draft)
}

fn apply_edit(draft: &mut Draft<'_, '_>, edit: &Edit, now: &WriteStamp) -> Result<(), Rejection> {
    if switches::apply(draft, edit, now)? {
        return Ok(());
    }
    match edit {
        Edit::SetContent { layer, content, source, base } => {
            check_base(draft, &Key::Content(layer.clone()), *base)?;
            // A directory names its base, and means its files as they are.
            if base.is_none() && source.as_ref().is_some_and(|it| it.format() == Format::Env) {
                check_names_stay(draft, layer, content)?;
            }
            replace_content(draft, layer, content, source.as_ref(), now)
        }
        Edit::SetPath { layer, pointer, value } => set_path(draft, layer, pointer, value, now),
        Edit::UnsetPath { layer, pointer } => unset_path(draft, layer, pointer, now),
        Edit::RemoveContent { layer, base } => {
            check_base(draft, &Key::Content(layer.clone()), *base)?;
            if content(draft, layer)?.is_none() {
                return Err(no_content(layer).into());
            }
            set_content(draft, layer, None, now)
        }
        Edit::SetEnvironment { name, state, base } => {
            let key = Key::Environment(name.clone());
            check_base(draft, &key, *base)?;
            check_profiles(&state.profiles)?;
            check_approvals(state.approvals)?;
            check_description(&state.description)?;
            set(draft, &key, Some(state.encode()), now)
        }
        Edit::RemoveEnvironment { name } => remove_environment(draft, name, now),
        Edit::SetApplication { name, state, base } => {
            let key = Key::Application(name.clone());
            check_base(draft, &key, *base)?;
            check_profiles(&state.profiles)?;
            check_description(&state.description)?;
            set(draft, &key, Some(state.encode()), now)
        }
        Edit::RemoveApplication { name } => remove_application(draft, name, now),
        Edit::SetFreeze { name, state } => {
            if state.until_ms <= state.from_ms {
                let name = name.to_string();
                return Err(ConfigRejection::InvalidFreezeWindow { name }.into());
            }
            check_description(&state.reason)?;
            set(draft, &Key::Freeze(name.clone()), Some(state.encode()), now)
        }
        Edit::RemoveFreeze { name } => {
            remove(draft, &Key::Freeze(name.clone()), "freeze window", name.as_str(), now)
        }
        Edit::KeepHistory { state } => {
            draft.sets_retention = true;
            set(draft, &Key::Retention, Some(state.encode()), now)
        }
        Edit::SetLabel { name, revision } => set_label(draft, name, *revision, now),
        Edit::RemoveLabel { name } => {
            remove(draft, &Key::Label(name.clone()), "label", name.as_str(), now)
        }
        Edit::Revert { change, scope } => revert::revert(draft, change, *scope, now),
        Edit::Restore { .. } | Edit::RestorePart { .. } => rollback::apply(draft, edit, now),
        Edit::Schema(edit) => schema_edit::apply(draft, edit, now),
        Edit::SetSecret(edit) => secret::set(draft, edit, now),
        Edit::RemoveSecret { name, expected } => secret::remove(draft, name, *expected, now),
        Edit::RefuseExceptions { environment, state } => {
            refusals::edit(draft, environment, state, now)
        }
        Edit::AllowExchange { tenant, effect } => {
            let until_ms = now.at_ms.saturating_add(AGREEMENT_MS);
            let state = ExchangeState { tenant: tenant.clone(), until_ms, effect: *effect };
            set(draft, &Key::Exchange, Some(state.encode()), now)
        }
        Edit::Prepared(write) => write.edit(draft, now),
    }
}

/// Rejects the variables of a layer in place of its values. They have other names, so they would no
/// longer override what the layer inherits.
fn check_names_stay(draft: &Draft<'_, '_>, layer: &Layer, new: &Value) -> Result<(), Rejection> {
    let Some(old) = content(draft, layer)? else { return Ok(()) };
    let variables = variables::from_document(&old, None, Case::Upper).unwrap_or_default();
    let is_renamed = |name: &str| new.step(name).is_some() && old.step(name).is_none();
    let Some(name) = variables.keys().find(|name| is_renamed(name)) else {
        return Ok(());
    };
    let why = format!(
        "{name} would replace the value from which this variable comes; edit the layer in its own \
         format with `meridian config edit`, or remove it first"
    );
    Err(ConfigRejection::NotExpressible { format: Format::Env.name(), why: why.into() }.into())
}

/// Replaces the values of a layer, and its file if there is a new one.
fn replace_content(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    values: &Value,
    source: Option<&Source>,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let (held, old) = (held_source(draft, layer)?, content(draft, layer)?);

    // A layer without a file is read as one. Writing that back is no change.
    let is_read_back = |source: &Source| {
        held.is_none()
            && old.as_ref().is_some_and(|old| {
                old.is_identical(values) && *source == Source::of_value(old).replacing(None)
            })
    };
    let source = source.map(|source| source.clone().replacing(held.as_ref()));
    let source = source.filter(|source| !is_read_back(source)).or(held);

    let value = old.map_or_else(|| values.clone(), |old| values.sharing(&old));
    set_layer(draft, layer, Some(Content { value, source }), now)
}

pub(super) fn set_path(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    pointer: &Pointer,
    value: &Value,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let mut content = content(draft, layer)?.unwrap_or_else(Value::empty);
    if !content.set_at(pointer, value.clone()) {
        return Err(ConfigRejection::PathNotFound {
            path: pointer.to_string(),
            why: "a parent of it is neither an object nor a list with that element",
        }
        .into());
    }
    set_content(draft, layer, Some(content), now)
}

/// Removes a value from the content of a layer. An empty pointer removes the whole content.
fn unset_path(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    pointer: &Pointer,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let held = content(draft, layer)?;
    // The end of a sale, before its start has set the value.
    let is_scheduled = draft.not_before_ms > ChangeSet::WHEN_APPROVED;
    if is_scheduled && held.as_ref().is_none_or(|content| content.at(pointer).is_none()) {
        return Ok(());
    }

    let mut content = held.ok_or_else(|| no_content(layer))?;
    if pointer.steps().is_empty() {
        return set_content(draft, layer, None, now);
    }
    let parent = pointer.first_steps(pointer.steps().len() - 1);
    let mut ancestors =
        (0..parent.steps().len()).map(|depth| content.at(&parent.first_steps(depth)));
    let is_in_list = ancestors.any(|value| matches!(value, Some(Value::List(_))));
    let is_last = content.at(&parent).and_then(Value::as_object).is_some_and(|it| it.len() == 1);
    if is_last
        && content.at(pointer).is_some()
        && content.flat_names().is_none()
        && keeps_empty(draft, layer, &parent, is_in_list)?
    {
        content.set_at(&parent, Value::empty());
    } else if !content.remove_at(pointer) {
        return Err(ConfigRejection::PathNotFound {
            path: pointer.to_string(),
            why: "this layer has no value there",
        }
        .into());
    }
    set_content(draft, layer, Some(content), now)
}

/// Whether an object stays without its last member. It can have a meaning, such as `emptyDir: {}`, unless it only held an override.
fn keeps_empty(
    draft: &Draft<'_, '_>,
    layer: &Layer,
    object: &Pointer,
    is_in_list: bool,
) -> Result<bool, Rejection> {
    // A flag without fields would be an invalid definition.
    if object.steps().is_empty() || layer.document.as_str() == meridian_flags::DOCUMENT {
        return Ok(false);
    }
    let lower = inherited_lists::lower_layers(draft, layer)?;
    Ok(lower
        .iter()
        .all(|(_, it)| it.flat_names().is_none() && (is_in_list || it.at(object).is_none())))
}

/// Labels a revision; 0 is the present one.
fn set_label(
    draft: &mut Draft<'_, '_>,
    name: &RevisionLabel,
    revision: Revision,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let current = draft.stored().view().revision();
    if revision > current {
        return Err(Rejection::FutureRevision { current });
    }
    if revision != 0 {
        history::check_retained(draft, revision)?;
    }
    let revision = if revision == 0 { current } else { revision };
    let state = LabelState { revision };
    set(draft, &Key::Label(name.clone()), Some(state.encode()), now)
}

fn no_content(layer: &Layer) -> ConfigRejection {
    ConfigRejection::NotFound { what: "content of", name: layer.to_string() }
}

fn check_description(text: &str) -> Result<(), ConfigRejection> {
    if text.len() <= limits::REASON_BYTES_MAX {
        return Ok(());
    }
    Err(ConfigRejection::TooLarge {
        what: "a description".into(),
        size: text.len(),
        unit: "bytes",
        limit: limits::REASON_BYTES_MAX,
    })
}

fn check_approvals(approvals: u32) -> Result<(), ConfigRejection> {
    if approvals <= limits::APPROVALS_MAX {
        return Ok(());
    }
    Err(ConfigRejection::TooMany {
        what: "approvals required by one environment",
        limit: limits::APPROVALS_MAX as usize,
    })
}

fn check_profiles(profiles: &[Profile]) -> Result<(), ConfigRejection> {
    if profiles.len() <= limits::PROFILES_INCLUDED_MAX {
        return Ok(());
    }
    Err(ConfigRejection::TooMany {
        what: "included profiles",
        limit: limits::PROFILES_INCLUDED_MAX,
    })
}

/// Checks that a stored row still has the revision `base`, if there is one.
pub fn check_base(
    draft: &Draft<'_, '_>,
    key: &Key,
    base: Option<Revision>,
) -> Result<(), Rejection> {
    let Some(base) = base else {
        return Ok(());
    };
    let held = draft.stored().get(key)?;
    if held.as_ref().map_or(0, |held| held.revision) == base {
        return Ok(());
    }
    Err(conflict(key.to_string(), base, held.as_ref()).into())
}

pub(super) fn conflict(
    what: String,
    expected: Revision,
    held: Option<&Arc<DecodedRow>>,
) -> ConfigRejection {
    let stamp = held.and_then(|held| held.row.stamps.first());
    ConfigRejection::Conflict {
        what,
        expected,
        found: held.map_or(0, |held| held.revision),
        who: stamp
            .map_or_else(|| "somebody".into(), |stamp| meridian_core::actor::name(&stamp.author)),
    }
}

fn content(draft: &Draft<'_, '_>, layer: &Layer) -> Result<Option<Value>, Rejection> {
    let held = draft.get(&Key::Content(layer.clone()))?;
    Ok(held.map(|held| held.content()).transpose()?.map(|content| (*content).clone()))
}

/// Sets the state of a row, or removes it. A row with the same state does not change.
pub(super) fn set(
    draft: &mut Draft<'_, '_>,
    key: &Key,
    state: Option<Bytes>,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let held = draft.get(key)?;
    if held.as_ref().map(|held| &held.row.state) == state.as_ref() {
        return Ok(());
    }
    let stamps = match (key, &state) {
        (Key::Freeze(_), Some(state)) => {
            ramp_delay::stamps(held.as_deref(), &FreezeState::decode(state)?, now)?
        }
        _ => vec![now.clone()],
    };
    draft.set(key, state.map(|state| Row::new(state, stamps)));
    Ok(())
}

pub(super) fn remove(
    draft: &mut Draft<'_, '_>,
    key: &Key,
    what: &'static str,
    name: &str,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    if draft.get(key)?.is_none() {
        let name = name.to_owned();
        return Err(ConfigRejection::NotFound { what, name }.into());
    }
    set(draft, key, None, now)
}

fn held_source(draft: &Draft<'_, '_>, layer: &Layer) -> Result<Option<Source>, Rejection> {
    let held = draft.get(&Key::Content(layer.clone()))?;
    Ok(held.map(|held| held.source()).transpose()?.flatten())
}

/// Sets the values of a layer, and edits its file so that it has them.
pub(super) fn set_content(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    content: Option<Value>,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let source = held_source(draft, layer)?;
    set_layer(draft, layer, content.map(|value| Content { value, source }), now)
}

/// The values and the state that are stored for a content.
fn stored_form(level: u32, content: Content) -> (Value, Bytes) {
    let mut content = if level < level::LAYER_SOURCES {
        Content { value: content.value.sorted(), source: None }
    } else {
        content.fitted()
    };
    let mut state = content.encode();
    if state.len() > STATE_BYTES_MAX && content.source.is_some() {
        content.source = None;
        state = content.encode();
    }
    (content.value, state)
}

/// Sets the values and the file of a layer, with the blame of its leaves and the rows that follow from it.
pub(super) fn set_layer(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    content: Option<Content>,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let (content, state) = content.map(|content| stored_form(draft.level(), content)).unzip();
    let key = Key::Content(layer.clone());
    // Blame is computed from the stored row and not from the result of an earlier edit, because its stamps have
    // revisions.
    let stored = draft.stored().get(&key)?;
    let before = draft.get(&key)?;
    let old = match &before {
        Some(held) => Some(held.content()?),
        None => None,
    };
    if before.as_ref().map(|held| &held.row.state) == state.as_ref() {
        return Ok(());
    }
    // Even those that stay are written anew: a concurrent change of a referenced document notices further paths by them.
    let referred = before.as_ref().is_some_and(|held| held.has_placeholder());
    for key in reference_keys(layer, old.as_deref().filter(|_| referred)) {
        set(draft, &key, None, now)?;
    }
    let refers = state.as_deref().is_some_and(row::has_placeholder);
    for key in reference_keys(layer, content.as_ref().filter(|_| refers)) {
        set(draft, &key, Some(ReferenceState.encode()), now)?;
    }
    let Some((content, state)) = content.zip(state) else {
        draft.set(&key, None);
        return Ok(());
    };
    check_size(draft, layer, &content, row::split_content(&state).0.len())?;
    draft.spend(state.len() + content.nodes() * VALUE_BYTES)?;
    usage::check_references(&*draft, old.as_deref(), &content)?;
    let stored_content = match &stored {
        Some(held) => Some(held.content()?),
        None => None,
    };
    if stored.as_ref().is_some_and(|held| held.row.state == state) {
        // The content is the stored one again: there is nothing to write.
        draft.set(&key, stored.map(|held| held.row.clone()));
        return Ok(());
    }
    let previous = stored.as_ref().zip(stored_content.as_deref());
    // Readers first see the values of a planned revision with this write, so their stamps get its revision.
    let view = draft.stored().view();
    let known = |revision| if view.is_planned(revision) { 0 } else { revision };
    let previous = previous.map(|(held, content)| (&held.row, content, known(held.revision)));
    let (stamps, blame) = row::blame(now.clone(), &content, previous);
    let earlier = if layer.document.as_str() == meridian_flags::DOCUMENT {
        earlier_switches::after_write(draft.level(), layer, stored.as_deref(), &content)?
    } else {
        crate::earlier_rules::after_write(draft.level(), layer, stored.as_deref())?
    };
    new_past_steps::record(draft, layer, &content, now)?;
    let row = Row { state, stamps, blame, earlier };
    draft.set_content(&key, row, content);
    Ok(())
}

/// The keys of the reference rows of a content.
pub(super) fn reference_keys(layer: &Layer, content: Option<&Value>) -> Vec<Key> {
    let Some(content) = content else {
        return vec![];
    };
    let each = reference::referenced_documents(content, &layer.document).into_iter();
    each.map(|(application, document)| Key::Reference {
        // A reference without an application means that of the layer. For a layer of all applications, it stays open.
        application: application.or_else(|| layer.application.clone()),
        document,
        from: layer.clone(),
    })
    .collect()
}

/// `bytes` is the size of the encoded content.
fn check_size(
    draft: &Draft<'_, '_>,
    layer: &Layer,
    content: &Value,
    bytes: usize,
) -> Result<(), ConfigRejection> {
    let measure = |size, unit, limit| {
        if size <= limit {
            return Ok(());
        }
        let what = layer.to_string();
        Err(ConfigRejection::TooLarge { what, size, unit, limit })
    };
    let has_flags = layer.document.as_str() == meridian_flags::DOCUMENT;
    let (bytes_max, nodes_max) = if has_flags && draft.level() >= level::LAYER_DIFFERENCES {
        // A full layer has room for the switches of its flags. No state may exceed what its parser accepts.
        let spare = if draft.is_stop { 0 } else { meridian_flags::limits::FLAGS_MAX };
        let extra =
            if draft.is_stop { meridian_flags::limits::FLAGS_MAX * SWITCH_BYTES } else { 0 };
        (limits::FLAG_LAYER_BYTES_MAX + extra, limits::FLAG_NODES_MAX - spare)
    } else {
        (limits::CONFIG_CONTENT_BYTES_MAX, limits::CONFIG_NODES_MAX)
    };
    measure(bytes, "bytes", bytes_max)?;
    measure(content.nodes(), "values", nodes_max)?;
    measure(content.depth(), "levels", limits::CONFIG_DEPTH_MAX)
}

fn remove_environment(
    draft: &mut Draft<'_, '_>,
    name: &Environment,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let key = Key::Environment(name.clone());
    remove(draft, &key, "environment", name.as_str(), now)?;
    set(draft, &Key::Refusals(name.clone()), None, now)
}

fn remove_application(
    draft: &mut Draft<'_, '_>,
    name: &Application,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let key = Key::Application(name.clone());
    remove(draft, &key, "application", name.as_str(), now)?;
    for (key, _) in draft.scan(&key::documents(Some(name)))? {
        if let Key::Content(layer) = key {
            set_content(draft, &layer, None, now)?;
        }
    }
    for (key, _) in draft.scan(&key::bindings_of(name))? {
        set(draft, &key, None, now)?;
    }
    Ok(())
}
