//! The permissions that changes of configuration require. Those of reads are beside their answers ([`crate::answer`]).
//!
//! Permissions on configuration are on paths in the space `config` ([`crate::paths`]).
//!
//! ```text
//!   write, delete     apply a change directly            propose    submit a change for approval
//!   approve, apply    on every path of the change        bypass     break glass, in addition to the verb itself
//!   rollback          revert and restore                 read       values; list: names
//! ```
//!
//! A revert or a rollback needs its verb on the rows that it changes ([`rollbacks`]).
//!
//! The permissions for its edits are also enough to apply a waiting change, unless `apply` is denied. The approvals
//! that its environments demand are checked when it is applied ([`crate::change::guard::protection`]).
//!
//! To propose a change with a start time, the caller must be allowed to apply it, because the leader applies it without
//! asking again. To bind raw keys to a schema, the caller must be able to write these keys, because the binding
//! restricts what others may write, and to read them; to bind a layer, the caller must be able to read it. Otherwise
//! the violations of a chosen schema would reveal the values.
//!
//! The author of a change must be able to read everything that the change makes visible: documents it refers to, in
//! every place where the reference is visible; a whole environment from which another one newly inherits; a profile
//! that is newly included. The same applies to those who undo a change or restore a point in the past, if they can read
//! configuration at all. For a change that does not exist, the verb is required on any key of the space, so that callers
//! without it cannot find out which changes exist.
//!
//! Lists require the verb on any key of the space and return what the caller may see ([`crate::visibility`]).
//!
//! | module | content |
//! |---|---|
//! | `approval`, `rollbacks` | the permissions for approvals and for rollbacks |
//! | [`outbound`] | those for documents that lead to requests to outside services |
//! | [`permitted`] | which of them a caller has, for user interfaces |
//! | [`program_tokens`] | the reads of changes that the token of a service is denied |
//! | [`persons`] | authors, and who counts as somebody else |
//! | [`reauthorization`] | whether authors and approvers still have their permissions |
//! | [`ownership`] | who answers for work that continues after its author has left |

pub(crate) mod approval;
pub mod outbound;
pub mod ownership;
pub mod permitted;
pub mod persons;
pub mod program_tokens;
pub mod reauthorization;
pub(super) mod rollbacks;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::slice;

use meridian_access::compile::CompiledRights;
use meridian_access::decide::{Decision, DenialReason, decide, is_allowed};
use meridian_access::principal::{Caller, Principal};
use meridian_access::request::Required;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use self::approval::ApprovalPermissions;
use crate::change::impact::parent_secrets;
use crate::change::plan::read_waiting;
use crate::change::set::schema::SchemaEdit;
use crate::change::set::{ChangeSet, Edit};
use crate::change::switches::kill_switch;
use crate::change::waiting::planned_revert;
use crate::change::{ChangeOperation, draft, history, waiting};
use crate::key::{Key, RowKind};
use crate::layer::{Layer, Place};
use crate::name::{Application, ChangeId, Environment, Profile};
use crate::paths::{
    any_key, below, binding_path, everything, keys_path, layer_path, path, row_path, secret_path,
};
use crate::reader::{Draft, RowReader, Rows as _};
use crate::reference;
use crate::resolve::Resolver;
use crate::row::{ApplicationState, ChangedRow, EnvironmentState, WriteStamp};
use crate::secret::usage::referenced_secrets;
use crate::stop::is_same_stop;
use crate::value::Value;

/// Whether a caller may read any configuration at all.
pub fn can_read_any_configuration(principal: &Principal) -> bool {
    match principal {
        Principal::Anonymous | Principal::System => true,
        Principal::Caller(caller) => is_allowed(&caller.rights, &[any_key(Verb::Read)]),
    }
}

/// For whom the requirements of edits are collected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// The author must also be able to read what the change makes visible. With a verb, it is required for all edits instead of their
    /// own.
    Author(Option<Verb>),
    /// Others need only the verb, or those of the edits. A stored row that this version cannot read must not
    /// keep them from stopping a change.
    Other(Option<Verb>),
}

impl Part {
    fn verb_or(self, own: Verb) -> Verb {
        let (Self::Author(verb) | Self::Other(verb)) = self;
        verb.unwrap_or(own)
    }

    fn is_author(self) -> bool {
        matches!(self, Self::Author(_))
    }
}

/// The requirements of a write by a known caller; see [`write()`].
pub fn write_by(view: &dyn View, operation: &ChangeOperation, caller: Option<&Caller>) -> Required {
    if let ChangeOperation::Apply { change } = operation {
        return Ok(ApplyPermissions::of(view, change)?.required_from(caller));
    }
    if let ChangeOperation::Approve { change, .. } = operation {
        return Ok(ApprovalPermissions::of(view, change)?.required_from(caller));
    }
    if let (ChangeOperation::Commit(set), Some(caller)) = (operation, caller)
        && let Some(required) = kill_switch::required(set, &caller.rights)
    {
        return Ok(required);
    }
    if let Some(lacking) = caller.and_then(|it| rollbacks::lacking(operation, &it.rights)) {
        return Ok(lacking);
    }
    let mut required = write(view, operation)?;
    let Some(Caller { rights, .. }) = caller else {
        return Ok(required);
    };
    // Otherwise the caller is denied anyway, and the history need not be read.
    if !is_allowed(rights, &required) {
        return Ok(rollbacks::concealed(operation, rights, required));
    }
    let reader = RowReader::of(view);
    let set = match operation {
        ChangeOperation::Commit(set) | ChangeOperation::Propose(set) => Cow::Borrowed(set),
        // It is proposed again for the present configuration.
        ChangeOperation::Rebase { change } => match read_waiting(&reader, change) {
            Ok(waiting) => Cow::Owned(waiting::rebased(&reader, &waiting)?),
            Err(_) => return Ok(required),
        },
        _ => return Ok(required),
    };
    if is_allowed(rights, &[any_key(Verb::Read)]) {
        restored(&reader, &set, &mut required)?;
    }
    if is_allowed(rights, &[any_key(Verb::Reveal)]) {
        parent_secrets::require(&reader, rights, &set, &mut required)?;
    }
    // A planned revert has no effect yet. It concerns the same documents as its start.
    let start = planned_revert::waiting_start(&reader, &set);
    outbound::require(&reader, rights, start.as_ref().map_or(&*set, |it| &it.set), &mut required)?;
    Ok(required)
}

/// The two sets of permissions of which one is enough to apply a waiting change, at once or in a rollout.
pub struct ApplyPermissions {
    /// `apply` on everything that the change edits.
    apply: Requirements,
    /// The permissions for its edits. They do not count if `apply` is denied. `None` if there is no such change.
    edits: Option<Requirements>,
}

impl ApplyPermissions {
    /// The permissions for applying a change.
    pub fn of(view: &dyn View, change: &ChangeId) -> Result<Self, Rejection> {
        Self::with_bypass(view, change, true)
    }

    /// The permissions for stopping a rollout of a change: those for applying it, but without `bypass` if it breaks the glass.
    pub fn to_stop(view: &dyn View, change: &ChangeId) -> Result<Self, Rejection> {
        Self::with_bypass(view, change, false)
    }

    fn with_bypass(view: &dyn View, change: &ChangeId, bypass: bool) -> Result<Self, Rejection> {
        let (reader, mut apply) = (RowReader::of(view), Requirements::new());
        let Some(set) = pending_change(&reader, change, Verb::Apply, &mut apply)? else {
            return Ok(Self { apply, edits: None });
        };
        let mut direct = Requirements::new();
        edits(&reader, &set, Part::Other(None), &mut direct)?;
        if bypass {
            break_glass(&reader, &set, &mut apply)?;
            break_glass(&reader, &set, &mut direct)?;
        }
        Ok(Self { apply, edits: Some(direct) })
    }

    /// Whether one of the two sets is complete.
    pub fn is_allowed(&self, rights: &CompiledRights) -> bool {
        is_allowed(rights, &self.apply) || self.edits_are_enough(rights)
    }

    fn edits_are_enough(&self, rights: &CompiledRights) -> bool {
        !has_deny_grant(rights, &self.apply)
            && self.edits.as_ref().is_some_and(|edits| is_allowed(rights, edits))
    }

    /// The set that a caller has, or else the permissions to ask for.
    pub fn required_from(self, caller: Option<&Caller>) -> Requirements {
        let is_editor = caller.is_some_and(|Caller { rights, .. }| {
            !is_allowed(rights, &self.apply) && self.edits_are_enough(rights)
        });
        match self.edits {
            Some(edits) if is_editor => edits,
            _ => self.apply,
        }
    }
}

/// Whether a rule denies one of the requirements explicitly, instead of not granting it.
pub(super) fn has_deny_grant(rights: &CompiledRights, required: &[Requirement]) -> bool {
    required.iter().any(|one| {
        let decision = decide(rights, slice::from_ref(one), None);
        matches!(decision, Decision::Denied { why: DenialReason::DenyGrant { .. }, .. })
    })
}

/// The requirements of a write.
pub fn write(view: &dyn View, operation: &ChangeOperation) -> Required {
    let (reader, mut required) = (RowReader::of(view), Requirements::new());
    match operation {
        ChangeOperation::Commit(set) => {
            edits(&reader, set, Part::Author(None), &mut required)?;
            break_glass(&reader, set, &mut required)?;
        }
        ChangeOperation::Propose(set) => {
            edits(&reader, set, Part::Author(Some(Verb::Propose)), &mut required)?;
            if set.not_before_ms != 0 {
                // The leader applies it at that time, so the author must be allowed to apply it.
                edits(&reader, set, Part::Author(None), &mut required)?;
                break_glass(&reader, set, &mut required)?;
            }
        }
        ChangeOperation::Rebase { change } => match read_waiting(&reader, change) {
            Ok(pending) => {
                edits(&reader, &pending.set, Part::Author(Some(Verb::Propose)), &mut required)?;
            }
            Err(_) => required.push(any_key(Verb::Propose)),
        },
        ChangeOperation::Withdraw { change } => {
            pending_change(&reader, change, Verb::Propose, &mut required)?;
        }
        ChangeOperation::Approve { change, .. } => {
            pending_change(&reader, change, Verb::Approve, &mut required)?;
        }
        ChangeOperation::Apply { change } => return Ok(ApplyPermissions::of(view, change)?.apply),
    }
    Ok(required)
}

/// The requirements of a preview. Callers who may apply or propose the change may see its effects, as far as they can read the
/// documents; everybody else must be able to read everything.
pub(crate) fn preview(
    view: &dyn View,
    set: &ChangeSet,
    caller: Option<&Caller>,
) -> Result<Requirements, Rejection> {
    if let Some(required) = caller.and_then(|caller| kill_switch::required(set, &caller.rights)) {
        return Ok(required);
    }
    let reader = RowReader::of(view);
    for verb in [None, Some(Verb::Propose)] {
        let mut required = Requirements::new();
        edits(&reader, set, Part::Author(verb), &mut required)?;
        let Some(Caller { rights, .. }) = caller else { continue };
        if is_allowed(rights, &required) {
            if is_allowed(rights, &[any_key(Verb::Read)]) {
                // Otherwise no values are shown.
                restored(&reader, set, &mut required)?;
            }
            return Ok(required);
        }
    }
    Ok(Requirements::from_iter([everything(Verb::Read)]))
}

/// Adds the requirements of a verb on a pending change. Returns the change if it exists.
pub fn pending_change(
    reader: &RowReader<'_>,
    change: &ChangeId,
    verb: Verb,
    required: &mut Requirements,
) -> Result<Option<ChangeSet>, Rejection> {
    let Ok(pending) = read_waiting(reader, change) else {
        required.push(any_key(verb));
        return Ok(None);
    };
    edits(reader, &pending.set, Part::Other(Some(verb)), required)?;
    Ok(Some(pending.set))
}

/// Adds the requirements of a verb on the rows that an applied change modified.
pub(crate) fn applied_change(
    reader: &RowReader<'_>,
    change: &ChangeId,
    verb: Verb,
    required: &mut Requirements,
) {
    let Ok(applied) = history::find_unloaded(reader, change) else {
        required.push(any_key(verb));
        return;
    };
    // An edit of any layer can change the remnant of a stop, without a permission for its layer.
    let is_remnant =
        |item: &ChangedRow| RowKind::of(&item.key) == Some(RowKind::Switch) && is_same_stop(item);
    let is_only_item = applied.record.items.iter().all(is_remnant);
    let items = applied.record.items.iter().filter(|item| is_only_item || !is_remnant(item));
    let keys = items.filter_map(|item| Key::decode(&item.key));
    required.extend(keys.filter_map(|key| {
        // The record has the versions of a secret, but no values.
        let verb = match (&key, verb) {
            (Key::Secret(_) | Key::Setting { .. }, Verb::Read) => Verb::ReadMeta,
            _ => verb,
        };
        Some(path(verb, row_path(&key)?))
    }));
}

fn break_glass(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    if set.break_glass {
        edits(reader, set, Part::Other(Some(Verb::Bypass)), required)?;
    }
    Ok(())
}

/// Adds the requirements of each edit.
fn edits(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    part: Part,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let verb_or = |own: Verb| part.verb_or(own);
    if set.edits.is_empty() {
        required.push(any_key(verb_or(Verb::Write)));
    }
    let launched = launched(set, part);
    for edit in &set.edits {
        match edit {
            Edit::SetContent { layer, .. } | Edit::SetPath { layer, .. }
                if launched.contains(layer) => {}
            Edit::SetContent { layer, content: value, .. } | Edit::SetPath { layer, value, .. } => {
                required.push(path(verb_or(Verb::Write), layer_path(layer)));
                referenced_documents(reader, layer, value, part, required)?;
            }
            Edit::UnsetPath { layer, .. } => {
                required.push(path(verb_or(Verb::Write), layer_path(layer)));
            }
            Edit::RemoveContent { layer, .. } => {
                required.push(path(verb_or(Verb::Delete), layer_path(layer)));
            }
            Edit::SetEnvironment { name, state, .. } => {
                required.push(path(verb_or(Verb::Write), format!("environment/{name}")));
                if part.is_author() {
                    inheritance(reader, name, state, required)?;
                }
            }
            Edit::RemoveEnvironment { name } => {
                required.push(path(verb_or(Verb::Delete), format!("environment/{name}")));
            }
            Edit::SetApplication { name, state, .. } => {
                required.push(path(verb_or(Verb::Write), format!("application/{name}")));
                if part.is_author() {
                    application_profiles(reader, name, state, required)?;
                }
            }
            // Deletes the application's documents in all places.
            Edit::RemoveApplication { .. } => required.push(everything(verb_or(Verb::Delete))),
            Edit::SetFreeze { name, .. } => {
                required.push(path(verb_or(Verb::Write), format!("freeze/{name}")));
            }
            Edit::RemoveFreeze { name } => {
                required.push(path(verb_or(Verb::Delete), format!("freeze/{name}")));
            }
            Edit::KeepHistory { .. } => {
                required.push(path(verb_or(Verb::Delete), "history".into()));
                required.extend(part.is_author().then(|| path(Verb::Destroy, "history".into())));
            }
            Edit::SetLabel { name, .. } => {
                required.push(path(verb_or(Verb::Write), format!("label/{name}")));
            }
            Edit::RemoveLabel { name } => {
                required.push(path(verb_or(Verb::Delete), format!("label/{name}")));
            }
            Edit::Revert { .. } | Edit::Restore { .. } | Edit::RestorePart { .. } => {
                going_back(reader, set, edit, part, required);
            }
            Edit::Schema(edit) => schema(edit, part, required),
            Edit::SetSecret(edit) => {
                required.push(path(verb_or(Verb::Write), secret_path(&edit.name)));
            }
            Edit::RemoveSecret { name, .. } => {
                required.push(path(verb_or(Verb::Delete), secret_path(name)));
            }
            Edit::RefuseExceptions { environment, .. } => {
                required.push(path(verb_or(Verb::Write), format!("environment/{environment}")));
            }
            Edit::AllowExchange { .. } => required.push(everything(verb_or(Verb::Write))),
            // Its author had the permissions of the direct write.
            Edit::Prepared(write) => {
                let paths = write.keys().filter_map(|key| row_path(&key));
                required.extend(paths.map(|at| path(verb_or(Verb::Write), at)));
            }
        }
    }
    Ok(())
}

/// Adds the requirements of a revert or a rollback in a change.
fn going_back(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    edit: &Edit,
    part: Part,
    required: &mut Requirements,
) {
    let verb = part.verb_or(Verb::Rollback);
    if let Some(start) = planned_revert::waiting_start(reader, set) {
        let paths = start.bases.iter().filter_map(|(key, _)| row_path(&Key::decode(key)?));
        required.extend(paths.map(|at| path(verb, at)).chain([any_key(verb)]));
        return;
    }
    match (edit, part) {
        (Edit::Revert { change, .. }, _) => applied_change(reader, change, verb, required),
        (_, Part::Other(Some(Verb::Propose | Verb::ReadMasked))) => {
            required.extend(rollbacks::on_proposed_rows(reader, &set.id, verb));
        }
        _ => required.extend(rollbacks::on_present_rows(reader, edit, verb)),
    }
}

/// The defaults of the flags that a change also edits for an environment, as when it creates a flag
/// and rolls it out there. The approvers of that environment need no permission on them: the guard
/// counts an approval only for environments in which its approver may approve the whole effect.
fn launched(set: &ChangeSet, part: Part) -> BTreeSet<Layer> {
    if part != Part::Other(Some(Verb::Approve)) {
        return BTreeSet::new();
    }
    let layers = set.edits.iter().filter_map(|edit| match edit {
        Edit::SetContent { layer, .. } | Edit::SetPath { layer, .. } => Some(layer),
        _ => None,
    });
    let layers = layers.filter(|layer| {
        layer.document.as_str() == meridian_flags::DOCUMENT
            && matches!(layer.place, Place::Environment(_))
    });
    layers.map(|layer| Layer { place: Place::Defaults, ..layer.clone() }).collect()
}

/// Adds the requirements of an edit of schemas or bindings.
fn schema(edit: &SchemaEdit, part: Part, required: &mut Requirements) {
    let verb_or = |own: Verb| part.verb_or(own);
    match edit {
        SchemaEdit::Put { name, .. } => {
            required.push(path(verb_or(Verb::Write), format!("schema/{name}")));
        }
        SchemaEdit::Remove { name } => {
            required.push(path(verb_or(Verb::Delete), format!("schema/{name}")));
        }
        SchemaEdit::Bind { layer, .. } => {
            required.push(path(verb_or(Verb::Write), binding_path(layer)));
            if part.is_author() {
                required.push(path(Verb::Read, layer_path(layer)));
            }
        }
        SchemaEdit::Unbind { layer } => {
            required.push(path(verb_or(Verb::Delete), binding_path(layer)));
        }
        SchemaEdit::BindKeys { keys, .. } | SchemaEdit::UnbindKeys { keys } => {
            let raw = |verb| Requirement {
                verb,
                target: Target::Keys { space: Space::RAW, range: keys.range() },
            };
            required.push(path(verb_or(Verb::Write), keys_path(keys)));
            required.push(raw(verb_or(Verb::Write)));
            if part.is_author() && matches!(edit, SchemaEdit::BindKeys { .. }) {
                required.push(raw(Verb::Read));
            }
        }
    }
}

/// The author of a reference must be able to read its target in every environment in which the reference is visible.
fn referenced_documents(
    reader: &RowReader<'_>,
    layer: &Layer,
    content: &Value,
    part: Part,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    if !part.is_author() {
        return Ok(());
    }
    let environment = match &layer.place {
        Place::Environment(name) => Some(name.clone()),
        _ => None,
    };
    // A reference to a secret reveals whether it exists, but not its value.
    for name in referenced_secrets(content) {
        let name = name.at(environment.clone());
        required.push(path(Verb::ReadMeta, secret_path(&name)));
    }
    let mut places = vec![];
    for (application, document) in reference::referenced_documents(content, &layer.document) {
        let target = Layer {
            application: application.or_else(|| layer.application.clone()),
            document,
            place: layer.place.clone(),
        };
        required.push(path(Verb::Read, layer_path(&target)));
        // Reading the document itself is already required.
        if target == *layer {
            continue;
        }
        if places.is_empty() {
            places = visible_in(reader, &layer.place)?;
        }
        required.extend(places.iter().map(|place| match &target.application {
            Some(application) => {
                let document = &target.document;
                path(Verb::Read, format!("{place}/{application}/{document}"))
            }
            // The target is the document of each application.
            None => below(Verb::Read, format!("{place}/")),
        }));
    }
    Ok(())
}

/// The places in which content of `place` is visible.
fn visible_in(reader: &RowReader<'_>, place: &Place) -> Result<Vec<Place>, Rejection> {
    let resolver = Resolver::new(reader);
    if let Place::Environment(name) = place {
        let below = resolver.with_descendants(name)?.into_iter();
        return Ok(below.map(Place::Environment).collect());
    }
    let all = resolver.environments()?.into_iter();
    let all = all.map(|(name, _)| Place::Environment(name));
    Ok(std::iter::once(Place::Defaults).chain(all).collect())
}

/// Who undoes a change, or restores a point in the past, must be able to read what becomes visible again, as if they wrote it.
fn restored(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    if !set.edits.iter().any(Edit::goes_back) {
        return Ok(());
    }
    let by = WriteStamp { revision: 0, author: "".into(), at_ms: 0, change: set.id.clone() };
    let mut draft = Draft::over(reader);
    if let Some(start) = planned_revert::waiting_start(reader, set) {
        draft::apply_each(&mut draft, &start.set.edits, &by).ok();
        return replaced_references(&draft, required);
    }

    // If the edits are impossible, so is the change: its plan gives the reason.
    if planned_revert::apply_for_permissions(&mut draft, set, &by).is_err() {
        return Ok(());
    }
    for (key, after) in draft.changed() {
        let (Some(key), Some(after)) = (Key::decode(key), after) else {
            continue;
        };
        match &key {
            Key::Content(layer) => {
                let before = reader.get(&key)?.map(|held| held.content()).transpose()?;
                let content = after.content()?;
                if has_new_references(layer, before.as_deref(), &content) {
                    referenced_documents(reader, layer, &content, Part::Author(None), required)?;
                }
            }
            Key::Environment(name) => {
                inheritance(reader, name, &after.state::<EnvironmentState>()?, required)?;
            }
            Key::Application(_) => {
                let before = reader.state::<ApplicationState>(&key)?.unwrap_or_default();
                let after = after.state::<ApplicationState>()?;
                included_profiles(&before.profiles, &after.profiles, required);
            }
            Key::Retention => required.push(path(Verb::Destroy, "history".into())),
            _ => {}
        }
    }
    Ok(())
}

/// Adds the requirements for the references that a draft removes, and that its revert will restore.
fn replaced_references(
    draft: &Draft<'_, '_>,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let reader = draft.stored();
    for (key, after) in draft.changed() {
        let Some(ref key @ Key::Content(ref layer)) = Key::decode(key) else { continue };
        let Some(before) = reader.get(key)? else { continue };
        let (before, after) = (before.content()?, after.map(|held| held.content()).transpose()?);
        if has_new_references(layer, after.as_deref(), &before) {
            referenced_documents(reader, layer, &before, Part::Author(None), required)?;
        }
    }
    Ok(())
}

/// Whether `after` refers to a document or secret to which `before` does not refer.
fn has_new_references(layer: &Layer, before: Option<&Value>, after: &Value) -> bool {
    let documents = |content: &Value| reference::referenced_documents(content, &layer.document);
    let known = before.map(|content| (documents(content), referenced_secrets(content)));
    let (known, known_secrets) = known.unwrap_or_default();
    documents(after).iter().any(|one| !known.contains(one))
        || referenced_secrets(after).iter().any(|one| !known_secrets.contains(one))
}

/// The author of a new inheritance must be able to read everything that is inherited.
fn inheritance(
    reader: &RowReader<'_>,
    name: &Environment,
    state: &EnvironmentState,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let before = reader.state::<EnvironmentState>(&Key::Environment(name.clone()))?;
    let before = before.unwrap_or_default();
    if let Some(parent) = &state.parent
        && state.parent != before.parent
    {
        required.push(below(Verb::Read, format!("environment/{parent}/")));
    }
    included_profiles(&before.profiles, &state.profiles, required);
    Ok(())
}

fn application_profiles(
    reader: &RowReader<'_>,
    name: &Application,
    state: &ApplicationState,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let before = reader.state::<ApplicationState>(&Key::Application(name.clone()))?;
    included_profiles(&before.unwrap_or_default().profiles, &state.profiles, required);
    Ok(())
}

/// The author of a change that includes a profile must be able to read the profile.
fn included_profiles(before: &[Profile], after: &[Profile], required: &mut Requirements) {
    let new = after.iter().filter(|profile| !before.contains(profile));
    required.extend(new.map(|profile| below(Verb::Read, format!("profile/{profile}/"))));
}
