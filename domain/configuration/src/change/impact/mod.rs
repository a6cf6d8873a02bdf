//! The effect of a write: what each environment gets before and after it. Plans, the guard and the history use this one result.
//!
//! If the change is not limited to environments, the target without an environment is checked, too.
//!
//! | module | content |
//! |---|---|
//! | `affected_documents`, `document_effects` | find the affected documents; compare and validate them |
//! | `flag_excerpt` | the flags that an edit of flags affects, with what they refer to |
//! | `equal_environments`, `kept_effects` | the environments and the requests that share one comparison |
//! | [`affected_environments`], `parent_secrets` | the environments that a change reaches through secrets and settings |
//! | `environment_rows` | the layers, bindings and secrets of one environment |
//! | [`affected_instances`] | the running instances that would receive another value |
//! | `label_effects`, [`labelled_keys`] | what pinned services get when their label moves; the segment keys that labels need |
//! | [`readers`] | who can read more or less afterwards |
//! | [`variables`] | the environment variables that a write breaks |
//! | [`credentials`] | credentials and personal data in the new values |
//! | [`touched`] | the values and secrets that a write or pending work changes |
//! | [`obstacles`] | what keeps a scheduled edit from reaching its readers |

pub(crate) mod affected_documents;
pub mod affected_environments;
pub mod affected_instances;
pub mod credentials;
pub(super) mod document_effects;
pub(super) mod environment_rows;
mod equal_environments;
pub(super) mod flag_excerpt;
mod kept_effects;
mod label_effects;
pub mod labelled_keys;
pub mod obstacles;
pub(super) mod parent_secrets;
pub mod readers;
pub mod touched;
pub mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use self::affected_documents::{AffectedDocuments, Extent, Focus};
use self::affected_environments::{SecretEffect, Sides};
use self::affected_instances::DocumentVariants;
use self::document_effects::DocumentEffects;
use self::readers::Readers;
use self::variables::BrokenVariables;
use crate::change::description::diff::Difference;
use crate::change::description::plan_notes::Notes;
use crate::change::description::sensitive::{self, Sensitive};
use crate::change::guard::{error_budget, protection};
use crate::change::history::past_rows::PastRows;
use crate::change::history::record::changed_rows;
use crate::change::waiting::layer_files::diff_with_order;
use crate::change::waiting::timeline::Overlaps;
use crate::change::waiting::uncovered_values::Uncovering;
use crate::key::{Key, RowKind};
use crate::layer::Target;
use crate::name::{Application, Document, Environment, RevisionLabel};
use crate::reader::{DecodedRow, Draft, Rows};
use crate::rejection::Violation;
use crate::resolve::{Resolver, too_many_values};
use crate::validation::raw_keys;
use crate::value::Value;
use crate::{segment, stop};

/// The maximum number of values in the effective documents that a change affects. If all documents differ, they take about 400 MB.
pub(super) const AFFECTED_VALUES_MAX: usize = 10_000_000;
/// An effect remembers up to this number of differences. More would take memory that nobody has announced.
const DIFFERENCES_KEPT_MAX: usize = 4;
/// The memory for a difference in a response, without its values, in bytes.
const DIFFERENCE_BYTES: usize = 320;

/// An effective document that a change affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    pub application: Application,
    pub document: Document,
    pub target: Target,
    /// The label whose programs get this; `None` for those that follow the present state.
    pub label: Option<RevisionLabel>,
    /// The present value, if there is one. It contains references to secrets as they are written, so that another
    /// reference is another value; or, if another version of a secret applies after the change, masks with the versions.
    pub before: Option<Arc<Value>>,
    /// The value after the change, if there is one.
    pub after: Option<Arc<Value>>,
    differences: KnownDifferences,
}

/// Shared by the effects in environments with the same layers.
#[derive(Clone, Debug, Default, Eq)]
struct KnownDifferences(Arc<OnceLock<Vec<Difference>>>);

/// They follow from the values.
impl PartialEq for KnownDifferences {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Effect {
    pub fn new(
        application: Application,
        document: Document,
        target: Target,
        before: Option<Arc<Value>>,
        after: Option<Arc<Value>>,
    ) -> Self {
        Self {
            application,
            document,
            target,
            label: None,
            before,
            after,
            differences: KnownDifferences::default(),
        }
    }

    /// The same effect for another target.
    pub(super) fn for_target(&self, target: Target) -> Self {
        Self { target, ..self.clone() }
    }

    /// The same effect for the programs that are pinned to a label.
    pub(super) fn on_label(self, name: &RevisionLabel) -> Self {
        Self { label: Some(name.clone()), ..self }
    }

    /// The effect that undoes this one.
    pub(super) fn reversed(self) -> Self {
        let differences = KnownDifferences::default();
        Self { before: self.after, after: self.before, differences, ..self }
    }

    /// Whether the value, or the order of its members, would change.
    pub fn is_changed(&self) -> bool {
        match (&self.before, &self.after) {
            (Some(before), Some(after)) => !before.is_identical(after),
            (before, after) => before != after,
        }
    }

    /// The leaves that would change.
    pub fn differences(&self) -> Vec<Difference> {
        let KnownDifferences(known) = &self.differences;
        known.get().cloned().unwrap_or_else(|| {
            let found = diff_with_order(self.before.as_deref(), self.after.as_deref());
            if found.len() <= DIFFERENCES_KEPT_MAX {
                known.get_or_init(|| found.clone());
            }
            found
        })
    }
}

/// The effects of a change, and the violations that it would cause.
#[derive(Clone, Debug, Default)]
pub struct Impact {
    /// The effective documents whose value would change.
    pub effects: Vec<Effect>,
    /// What the end of a sale will do once the sale has begun. Approvals cover it, but nobody is
    /// shown it, because the earlier values are invented.
    pub anticipated: Vec<Effect>,
    /// Where a scheduled change meets the values of other ones. Only plans have them.
    pub overlaps: Overlaps,
    /// The sales whose end will uncover its edits. Only plans have them.
    pub uncovering: Vec<Uncovering>,
    /// The number of effective documents that were checked.
    pub checked: usize,
    /// The number of those that were resolved. The others have the same layers as one of these.
    pub resolved: usize,
    /// Whether the write only stops flags. It has no effects if they were off already.
    pub only_stops: bool,
    /// Whether affected documents were left out, because the reader has not asked for them.
    pub is_partial: bool,
    pub violations: Vec<Violation>,
    /// The affected documents with their variants.
    pub documents: DocumentVariants,
    /// The secrets of which environments would get another version.
    pub secrets: Vec<SecretEffect>,
    /// The environments in which something changes: a document, a secret, a schema, a setting, or the readers of protected secrets.
    /// `None`: readers without an environment.
    pub reached: BTreeSet<Option<Environment>>,
    /// The new environments among them that get nothing but what their parent gets.
    pub copies: BTreeSet<Environment>,
    /// Who can read more or less. Those of single documents only together with the notes.
    pub readers: Readers,
    /// Only from [`impact_with_notes`].
    pub notes: Notes,
    /// Only for the plan of a change, and for the answer to its author.
    pub variables: BrokenVariables,
    /// What descriptions leave out. Only together with the notes.
    pub sensitive: Arc<Sensitive>,
    /// The number of environments after the change. Only together with the notes.
    pub environments: usize,
    /// The environments that need fewer approvals below another parent, with both numbers. Only together with the notes.
    pub weakened: BTreeMap<Environment, [u32; 2]>,
    /// The moved or deleted labels whose effects could not be computed.
    pub unlisted_labels: Vec<RevisionLabel>,
    /// The affected raw keys.
    pub raw: raw_keys::AffectedKeys,
}

/// The subject of a violation, for the check whether the caller may see it.
#[derive(Clone, Copy, Debug)]
pub enum ViolationSource<'s> {
    /// An effective document.
    Document(&'s Application, &'s Document, &'s Target),
    /// A raw key.
    Key(&'s Bytes),
}

/// Whether the caller may see the subject of a violation.
pub type MaySee<'m> = &'m dyn Fn(ViolationSource<'_>) -> bool;

/// Computes the effects of a draft and validates the affected documents.
pub fn impact(draft: &Draft<'_, '_>, may_see: MaySee<'_>) -> Result<Impact, Rejection> {
    impact_within(draft, may_see, AFFECTED_VALUES_MAX)
}

/// As [`impact`], for a plan that people read.
pub fn impact_with_notes(draft: &Draft<'_, '_>, may_see: MaySee<'_>) -> Result<Impact, Rejection> {
    let found = compare(
        draft,
        &Request { has_notes: true, lists_effects: true, ..Request::of(draft, may_see) },
    )?;
    found.with_sensitive(draft, &[draft.stored(), draft])
}

/// As [`impact_with_notes`], without validation: the change was valid when it took effect. What the `present` rows mark as sensitive
/// is so for earlier values, too; `None` if they are those of the draft.
pub(super) fn of_applied(
    draft: &Draft<'_, '_>,
    request: &Request<'_>,
    present: Option<&dyn Rows>,
) -> Result<Impact, Rejection> {
    let states: Vec<&dyn Rows> =
        [draft.stored() as &dyn Rows, draft].into_iter().chain(present).collect();
    let mut found = Impact { violations: vec![], ..compare(draft, request)? };
    if request.has_variables {
        found.variables = variables::broken(draft, &found, None);
    }
    found.with_sensitive(draft, &states)
}

/// As [`impact`], with another limit for the values in the affected documents. If the change adds none, they may have twice as many:
/// a document for all applications reaches the limit with each new application, and must remain editable.
pub fn impact_within(
    draft: &Draft<'_, '_>,
    may_see: MaySee<'_>,
    values_max: usize,
) -> Result<Impact, Rejection> {
    compare(draft, &Request { values_max, ..Request::of(draft, may_see) })
}

/// What is wanted of a comparison.
#[derive(Clone, Copy, Default)]
pub(super) struct Request<'a> {
    /// Without it, nothing is validated.
    pub may_see: Option<MaySee<'a>>,
    pub values_max: usize,
    pub has_notes: bool,
    pub has_variables: bool,
    /// Whether the answer has every effect with its differences, also the documents that only appear or disappear with their environment.
    pub lists_effects: bool,
    /// The access rules of the time of the change. Without them, readers are not compared.
    pub rules: Option<&'a dyn View>,
    /// The rows before an applied change.
    pub past: Option<&'a PastRows<'a>>,
    pub focus: Option<Focus<'a>>,
}

impl<'a> Request<'a> {
    fn of(draft: &Draft<'_, 'a>, may_see: MaySee<'a>) -> Self {
        Self {
            may_see: Some(may_see),
            values_max: AFFECTED_VALUES_MAX,
            rules: Some(draft.stored().view()),
            ..Self::default()
        }
    }
}

fn compare(draft: &Draft<'_, '_>, request: &Request<'_>) -> Result<Impact, Rejection> {
    let is_unlimited = draft.is_stop && request.values_max == AFFECTED_VALUES_MAX;
    let values_max = if is_unlimited { usize::MAX / 4 } else { request.values_max };
    let before = Resolver::new(draft.stored()).with_values_max(2 * values_max);
    let after = Resolver::new(draft).with_values_max(2 * values_max);
    let sides = Sides { before: &before, after: &after };
    let mut found = Impact::of_rows(draft, sides)?;

    found.raw = raw_keys::affected_keys(draft)?;
    if let Some(may_see) = request.may_see {
        let may_see = |key: &Bytes| may_see(ViolationSource::Key(key));
        found.violations =
            raw_keys::check_stored(draft.stored().view(), &after, &found.raw, &may_see)?;
        found.violations.extend(segment::violations(draft)?);
    }

    let mut compared = compare_documents(draft, sides, &found, request)?;
    let [old_values, new_values] = compared.values;
    if new_values > values_max.max(old_values) || old_values > 2 * values_max {
        return Err(too_many_values(values_max));
    }
    found.reached.append(&mut compared.reached);
    found.violations.append(&mut compared.violations);
    found.violations.truncate(limits::VIOLATIONS_SHOWN_MAX);

    if request.has_notes {
        if request.lists_effects {
            draft.spend(bytes_for_showing(&compared.effects))?;
        }
        found.notes = compared.notes;
        found.environments = after.environment_tree()?.len();
        found.weakened = protection::weakened_by_moves(draft)?;
    } else {
        compared.other_secrets.clear();
    }
    if let Some(rules) = request.rules {
        found.readers = Readers::of(draft, sides, rules, &compared.other_secrets)?;
        found.add_exposed(draft, sides, rules)?;
    }
    let DocumentEffects { effects, checked, resolved, documents, is_partial, .. } = compared;
    let mut found = Impact { effects, checked, resolved, is_partial, documents, ..found };
    label_effects::add(&mut found, draft, sides, request)?;
    Ok(found)
}

/// `of_rows` is the effect without documents.
fn compare_documents(
    draft: &Draft<'_, '_>,
    sides: Sides<'_, '_>,
    of_rows: &Impact,
    request: &Request<'_>,
) -> Result<DocumentEffects, Rejection> {
    if !request.lists_effects && has_only_implied_effects(draft, of_rows, request.past.is_some())? {
        return Ok(DocumentEffects::default());
    }
    let has_stored_rows =
        request.past.is_none_or(|past| !past.is_compacted() && past.replaced.is_empty());
    if has_stored_rows
        && request.focus.is_none()
        && let Some(kept) = kept_effects::find(draft)?
    {
        return Ok(kept);
    }

    let extent = Extent {
        history: request.past.map(|past| &past.history),
        focus: request.focus,
        counts_authors: false,
    };
    let affected = AffectedDocuments::find(draft, sides, &of_rows.secrets, extent)?;
    let is_kept = request.past.is_none() && affected.targets.len() >= kept_effects::DOCUMENTS_MIN;
    let found = DocumentEffects::of(
        draft,
        sides,
        &affected,
        request.may_see,
        request.has_notes || is_kept,
    )?;
    if is_kept && found.violations.is_empty() {
        kept_effects::keep(draft, &found)?;
    }
    Ok(found)
}

/// Whether a draft only creates environments that equal their parents, or deletes some, and the guard needs none of their documents.
fn has_only_implied_effects(
    draft: &Draft<'_, '_>,
    of_rows: &Impact,
    is_applied: bool,
) -> Result<bool, Rejection> {
    for (key, held) in draft.changed() {
        let is_implied = match (Key::decode(key), held) {
            (Some(Key::Environment(name)), Some(_)) => of_rows.copies.contains(&name),
            (Some(Key::Environment(name)), None) => {
                is_applied || protection::approvals_in(draft.stored(), &name)? == 0
            }
            (key, _) => matches!(key, Some(Key::Refusals(_))),
        };
        if !is_implied {
            return Ok(false);
        }
    }
    // Exceptions to freezes, and error budgets, are decided by document.
    let has_budgets = Space::SERVICE_LEVEL.count(draft.stored().view(), error_budget::range())? > 0;
    Ok(is_applied
        || !has_budgets
            && protection::open_freezes(draft, &of_rows.reached, draft.at_ms)?.is_empty())
}

/// The memory for the differences of effects: a response repeats them for each target.
pub(super) fn bytes_for_showing(effects: &[Effect]) -> usize {
    let mut known = BTreeMap::new();
    let each = effects.iter().map(|effect| {
        let addresses = [&effect.before, &effect.after].map(|side| side.as_ref().map(Arc::as_ptr));
        *known.entry(addresses).or_insert_with(|| {
            let each = effect.differences().into_iter().map(|leaf| {
                // As a value, as lines, and both in the encoded response.
                let values = [leaf.before, leaf.after].into_iter().flatten();
                DIFFERENCE_BYTES + values.map(|value| 4 * value.bytes()).sum::<usize>()
            });
            each.sum::<usize>()
        })
    });
    each.sum()
}

impl Impact {
    /// The effect of a draft that only changes secrets and settings, without the documents that refer to the secrets. These reach no
    /// further environments, and the replacement of a leaked secret must not depend on their number.
    pub fn without_documents(draft: &Draft<'_, '_>) -> Result<Self, Rejection> {
        let (before, after) = (Resolver::new(draft.stored()), Resolver::new(draft));
        let sides = Sides { before: &before, after: &after };
        let mut found = Self::of_rows(draft, sides)?;
        found.add_exposed(draft, sides, draft.stored().view())?;
        Ok(found)
    }

    /// A write also reaches the protected environments whose secrets get further readers.
    fn add_exposed(
        &mut self,
        draft: &Draft<'_, '_>,
        sides: Sides<'_, '_>,
        rules: &dyn View,
    ) -> Result<(), Rejection> {
        self.readers.add_uncovered(draft, sides, rules, &self.secrets)?;
        self.reached.extend(self.readers.exposed().cloned().map(Some));
        Ok(())
    }

    fn of_rows(draft: &Draft<'_, '_>, sides: Sides<'_, '_>) -> Result<Self, Rejection> {
        let secrets = affected_environments::secret_effects(draft, sides)?;
        let mut reached = affected_environments::by_rows(draft, sides)?;
        reached.extend(secrets.iter().map(|secret| secret.environment.clone()));
        let copies = affected_environments::without_own_rows(draft, &secrets)?;
        let is_stop = |(key, held): (&Bytes, Option<&Arc<DecodedRow>>)| {
            RowKind::of(key) == Some(RowKind::Switch) && stop::is_stop(held.map(|it| &it.row.state))
        };
        let only_stops = draft.changed().next().is_some() && draft.changed().all(is_stop);
        Ok(Self { only_stops, secrets, reached, copies, ..Self::default() })
    }

    fn with_sensitive(
        mut self,
        draft: &Draft<'_, '_>,
        states: &[&dyn Rows],
    ) -> Result<Self, Rejection> {
        let edited = changed_rows(draft)?;
        let others = if self.is_partial {
            sensitive::bound_heirs(draft.untracked(), &edited)?
        } else {
            vec![]
        };
        self.sensitive =
            Arc::new(Sensitive::of(states, &edited, self.documents.keys().chain(&others)));
        self.notes.hide(&self.sensitive);
        Ok(self)
    }
}
