//! Which approvals count for an environment.
//!
//! An approval counts if its approver may approve everything that changes there, and if this is what the approver has seen. The edits
//! of a waiting change are fixed, but its effect is not: another change can remove an override, or alter a document that it refers to.
//! So each approval is stored with a digest of the effect for each environment. Earlier values are not part of the digest: the steps of
//! a scheduled plan replace one another's values. For flags, the digest also covers what their users get (`flag_digest`).

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::principal::Principal;
use meridian_access::request::Call;
use meridian_core::actor;
use meridian_core::codec::{Encoding as _, Writer};
use meridian_core::hex::hex;
use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;
use meridian_core::{encoding, level};
use meridian_secret_value::MASK;
use sha2::{Digest as _, Sha256};

use super::flag_digest::{self, Results};
use super::rights::Scope;
use crate::change::description::diff::{Difference, by_element};
use crate::change::guard::protection::{Restrictions, lineage, restrictions, stored_environments};
use crate::change::impact::{AFFECTED_VALUES_MAX, Effect, Impact, impact_within};
use crate::change::permissions::reauthorization;
use crate::change::set::{ChangeSet, Edit};
use crate::change::waiting::reapply::SamePath;
use crate::change::waiting::{self, planned_revert, scheduled_end, scheduled_file};
use crate::change::{Approval, WaitingChange};
use crate::format::json;
use crate::layer::{Labels, Target};
use crate::name::{Environment, Region};
use crate::order;
use crate::pointer::Pointer;
use crate::reader::{DecodedRow, Draft, RowReader};
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;
use crate::row::WriteStamp;
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// The beginning of a SHA-256 hash of the differences in an environment.
type Digest = [u8; 16];

/// How much of a changed list a digest covers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lists {
    Whole,
    /// Only the changed elements, if the change is scheduled. The end of a sale must outlast the
    /// correction of another price, but not a move of its own element.
    ByElement,
}

/// What a digest leaves out, because an approval covers it whatever happens until the change is due.
#[derive(Clone, Copy)]
struct Covered<'a> {
    /// A scheduled change covers the values that it states.
    set: &'a ChangeSet,
    /// See [`planned_revert::undoing_effects`].
    undoing: &'a [Effect],
}

impl Covered<'_> {
    fn has(self, effect: &Effect, at: &Pointer, after: Option<&Value>) -> bool {
        let is_order = at.steps().last().is_some_and(|step| &**step == order::STEP);

        // The programs of a region or label without a layer of its own had the general values.
        let general =
            Target { environment: effect.target.environment.clone(), ..Target::default() };
        let of = |target: &Target| {
            self.undoing.iter().find(|it| {
                (&it.application, &it.document, &it.target)
                    == (&effect.application, &effect.document, target)
            })
        };
        let is_restored = of(&effect.target).or_else(|| of(&general)).is_some_and(|undoing| {
            is_order || undoing.after.as_deref().and_then(|it| it.at(at)) == after
        });
        is_restored || is_scheduled_value(self.set, effect, at, after)
    }
}

/// What an approver has seen. If that includes results of flags, a second record of the same approver
/// follows, with the values alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenEffect {
    /// As in [`Approval::approver`].
    pub approver: Box<str>,
    /// The environments that existed or were reached. `None`: the approver may not approve there. Only the request had the groups of
    /// a person from an identity provider, so this cannot be decided later.
    environments: BTreeMap<Environment, Option<Digest>>,
}

encoding! {
    struct SeenEffect { approver, environments }
}

/// What a caller approves with a hash from the plan or the list of changes. Empty while earlier versions could not read it.
pub(in crate::change) fn seen_by(
    reader: &RowReader<'_>,
    waiting: &WaitingChange,
    principal: &Principal,
    approver: &str,
    hash: &str,
    now_ms: u64,
) -> Result<Vec<SeenEffect>, Rejection> {
    // The approval records the effect, so it need not depend on the rows from which the effect follows.
    let reader = RowReader::of(reader.view());
    let set = &waiting.set;
    let is_of_edits = hash == set.hash();
    let modified = |found| ConfigRejection::ChangeModified { id: set.id.to_string(), found };
    let seen = if let Ok((draft, impact)) = present_effect(&reader, waiting, now_ms, None) {
        let restrictions = restrictions(&draft, &impact, now_ms)?;
        let present = reader.view().cluster().level();
        let of = |visibility, level| effect_hash(set, &impact, &restrictions, visibility, level);

        // The hash of the author can cover more than the approver sees, and a plan may have been
        // read before the upgrade was finished.
        let own = Visibility::of(principal).in_review();
        let is_of_plan = [own, Visibility::of(&Principal::System)].into_iter().any(|visibility| {
            [present, level::EFFECT_HASHES].into_iter().any(|level| hash == of(visibility, level))
        });
        // The preview of version 0.2.0 used this formula also if no approvals were needed.
        let is_of_preview =
            restrictions.approvals.is_empty() && hash == hex(hash_of_edits(set).finalize());
        if !(is_of_plan || is_of_preview || (is_of_edits && present < level::EFFECT_HASHES)) {
            return Err(modified(of(own, present)).into());
        }

        SeenEffect::of(&draft, &impact, waiting, principal, approver)?
    } else if is_of_edits {
        // The change does not fit the configuration, and has no plan.
        vec![SeenEffect { approver: approver.into(), environments: BTreeMap::new() }]
    } else {
        return Err(modified(set.hash()).into());
    };
    Ok(if reader.view().cluster().level() >= level::GUARD_RECORDS { seen } else { vec![] })
}

/// The rows and the effect of a waiting change as its plan shows them, optionally with a lower limit for the affected values.
pub(in crate::change) fn present_effect<'s, 'v>(
    reader: &'s RowReader<'v>,
    waiting: &WaitingChange,
    now_ms: u64,
    values_max: Option<usize>,
) -> Result<(Draft<'s, 'v>, Impact), Rejection> {
    let mut draft = Draft::over(reader);
    let now = WriteStamp { at_ms: now_ms, ..waiting.stamp() };
    waiting::apply(&mut draft, waiting, SamePath::IsReplaced, &now)?;
    let values_max = values_max.unwrap_or(AFFECTED_VALUES_MAX);
    let mut impact = impact_within(&draft, &|_| false, values_max)?;
    scheduled_end::anticipate(&mut impact, reader, waiting, &now, values_max)?;
    Ok((draft, impact))
}

/// The [`effect_hash`] of a waiting change without its plan. Fails if it affects more than `values_max` values.
pub(crate) fn present_hash(
    call: Call<'_>,
    waiting: &WaitingChange,
    visibility: Visibility<'_>,
    values_max: Option<usize>,
) -> Result<String, Rejection> {
    let reader = RowReader::of(call.view);
    let (draft, impact) = present_effect(&reader, waiting, call.now_ms, values_max)?;
    let restrictions = restrictions(&draft, &impact, call.now_ms)?;
    Ok(effect_hash(&waiting.set, &impact, &restrictions, visibility, call.view.cluster().level()))
}

/// Whether an approval by the caller can count for an environment.
pub(in crate::change) fn may_approve(
    draft: &Draft<'_, '_>,
    impact: &Impact,
    principal: &Principal,
    environment: &Environment,
) -> Result<bool, Rejection> {
    Ok(match principal {
        Principal::Caller(caller) => {
            Scope::of(draft, impact, environment)?.is_allowed(&caller.rights, Verb::Approve)
        }
        Principal::Anonymous | Principal::System => true,
    })
}

impl SeenEffect {
    fn of(
        draft: &Draft<'_, '_>,
        impact: &Impact,
        waiting: &WaitingChange,
        principal: &Principal,
        approver: &str,
    ) -> Result<Vec<Self>, Rejection> {
        // An environment without an entry counts as new, and inherits the approval of its parent.
        // One that exists must not get it by moving below that parent: its programs were not in
        // the plan.
        let mut names = stored_environments(draft)?;
        names.extend(impact.reached.iter().flatten().cloned());

        let after = Resolver::new(draft);
        let has_results = draft.stored().view().cluster().level() >= level::FLAG_RESULTS;
        let has_elements = draft.stored().view().cluster().level() >= level::APPROVED_ELEMENTS;
        let (set, with_paths) = (&waiting.set, scheduled_file::as_paths(draft.stored(), waiting)?);
        let (stated, lists) =
            if has_elements { (&*with_paths, Lists::ByElement) } else { (set, Lists::Whole) };
        let undoing = planned_revert::undoing_effects(draft.stored(), waiting, impact)?;
        let covered = Covered { set: stated, undoing: &undoing };
        let (mut complete, mut values) = (BTreeMap::new(), BTreeMap::new());
        for name in names {
            let is_permitted = may_approve(draft, impact, principal, &name)?;
            let of_values = is_permitted
                .then(|| digest(impact, &impact.anticipated, covered, &name, lists, &|_| true));
            let results =
                (is_permitted && has_results).then(|| approved_results(&after, impact, set, &name));
            complete.insert(name.clone(), of_values.map(|it| with_results(it, results.flatten())));
            values.insert(name, of_values);
        }

        let mut records = vec![complete, values];
        records.dedup();
        Ok(records
            .into_iter()
            .map(|environments| Self { approver: approver.into(), environments })
            .collect())
    }
}

/// The approvals of a waiting change for each environment that demands some.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Those that count for at least one environment, or all valid ones if none is needed.
    pub approvals: Vec<Approval>,
    counts: BTreeMap<Environment, u32>,
    /// Why an approval does not count for an environment.
    pub problems: Vec<String>,
}

impl Tally {
    pub fn of(
        draft: &Draft<'_, '_>,
        impact: &Impact,
        restrictions: &Restrictions,
        held: &DecodedRow,
        waiting: &WaitingChange,
        now_ms: u64,
    ) -> Result<Self, Rejection> {
        let view = draft.stored().view();
        let (mut valid, _) = reauthorization::of_approvers(view, held, waiting, now_ms)?;
        let mut known = BTreeSet::from([waiting.author.clone()]);
        valid.retain(|approval| known.insert(approval.approver.clone()));
        if valid.is_empty() || restrictions.approvals.is_empty() {
            return Ok(Self { approvals: valid, ..Self::default() });
        }
        let (mut tally, mut counted) = (Self::default(), BTreeSet::new());
        let after = Resolver::new(draft);

        // Approvers have also seen the end of a sale for the values whose start has not happened.
        let mut ahead = Impact { anticipated: impact.anticipated.clone(), ..Impact::default() };
        if ahead.anticipated.is_empty() {
            let before = WriteStamp { at_ms: 0, ..waiting.stamp() };
            let reader = RowReader::of(view);
            scheduled_end::anticipate(&mut ahead, &reader, waiting, &before, AFFECTED_VALUES_MAX)
                .ok();
        }

        // Approvals from before level 8 have whole lists and files, and those from before level 6 only the values.
        let with_paths = scheduled_file::as_paths(&RowReader::of(view), waiting)?;
        let forms = [(&*with_paths, Lists::ByElement), (&waiting.set, Lists::Whole)];
        let undoing = planned_revert::undoing_effects(&RowReader::of(view), waiting, impact)?;

        for (environment, _) in &restrictions.approvals {
            let scope = Scope::of(draft, impact, environment)?;
            let results = approved_results(&after, impact, &waiting.set, environment);
            let of = |anticipated, (set, lists)| {
                let covered = Covered { set, undoing: &undoing };
                digest(impact, anticipated, covered, environment, lists, &|_| true)
            };
            let of_values = forms.map(|form| of(&impact.anticipated, form));
            let of_sale = forms.map(|form| of(&ahead.anticipated, form));
            let complete = [of_values, of_sale]
                .concat()
                .into_iter()
                .map(|it| with_results(it, results.clone()));
            let accepted: Vec<Digest> = complete.chain(of_values).collect();
            let parents = lineage(draft, environment)?;
            for Approval { approver, .. } in &valid {
                // Approvals of earlier versions have no digest. An environment that was created since then has that of its parent.
                let records = waiting.seen.iter().filter(|seen| seen.approver == *approver);
                let mut digests = records.map(|seen| {
                    parents.iter().find_map(|(name, _)| seen.environments.get(name).copied())
                });
                let seen = digests.next().unwrap_or(Some(accepted.first().copied()));

                // A step of a rollout must not wait behind a kill switch. It would follow as soon as
                // the flag is enabled, although the plan for that has shown the smaller share.
                let is_harmless = matches!(digests.next(), Some(Some(Some(it))) if of_values.contains(&it))
                    && flag_digest::changes_no_result(impact, environment);
                let is_same = accepted.iter().any(|it| seen == Some(Some(*it)));
                let permits = |rights: &_| scope.is_allowed(rights, Verb::Approve);
                let why = if seen == Some(None)
                    || !reauthorization::has_rights(view, held, approver, &permits, now_ms)?
                {
                    "may not approve everything that changes there"
                } else if !is_same && !is_harmless {
                    "has seen another effect there, and has to approve again"
                } else {
                    *tally.counts.entry(environment.clone()).or_default() += 1;
                    counted.insert(approver.clone());
                    continue;
                };
                let approver = actor::name(approver);
                tally.problems.push(format!(
                    "the approval of {approver} does not count for environment {environment}: {approver} {why}"
                ));
            }
        }
        valid.retain(|approval| counted.contains(&approval.approver));
        Ok(Self { approvals: valid, ..tally })
    }

    /// The number of approvals that count for an environment.
    pub fn count(&self, environment: &Environment) -> u32 {
        self.counts.get(environment).copied().unwrap_or_default()
    }
}

/// A hash of the edits of a change and of its effect on the environments that demand approvals. An approval with it fails if either
/// has changed since the approver read the plan. It omits the values that the caller may not see, which could be guessed from it.
pub fn effect_hash(
    set: &ChangeSet,
    impact: &Impact,
    restrictions: &Restrictions,
    visibility: Visibility<'_>,
    level: u32,
) -> String {
    if restrictions.approvals.is_empty() {
        return set.hash();
    }
    let is_shown = |effect: &Effect| {
        visibility.effective(&effect.application, &effect.document, &effect.target)
            == Disclosure::Full
    };

    let (mut hash, covered) = (hash_of_edits(set), Covered { set, undoing: &[] });
    for (environment, _) in &restrictions.approvals {
        let results = (level >= level::FLAG_RESULTS)
            .then(|| flag_digest::of_effects(impact, environment, &is_shown));
        hash.update([environment.as_str().as_bytes(), b"\0"].concat());
        let of_values =
            digest(impact, &impact.anticipated, covered, environment, Lists::Whole, &is_shown);
        hash.update(with_results(of_values, results.flatten()));
    }
    hex(hash.finalize())
}

fn hash_of_edits(set: &ChangeSet) -> Sha256 {
    Sha256::new().chain_update(b"meridian effect 1\0").chain_update(set.hash())
}

/// The results of flags that must stay the same until a change is applied.
fn approved_results(
    after: &Resolver<'_>,
    impact: &Impact,
    set: &ChangeSet,
    environment: &Environment,
) -> Results {
    match set.scheduled_ms() {
        Some(_) => flag_digest::after_schedule(after, impact, set, environment),
        None => flag_digest::of_effects(impact, environment, &|_| true),
    }
}

/// With any results, this differs from the digest of the values alone. So a new approval of flags
/// never passes as one from before level 6.
fn with_results(of_values: Digest, results: Results) -> Digest {
    let Some(results) = results else { return of_values };
    let hash = Sha256::new().chain_update(of_values).chain_update(results.join("\n")).finalize();
    hash.first_chunk().copied().unwrap_or_default()
}

/// `anticipated` are the effects that the change will also have at its time.
fn digest(
    impact: &Impact,
    anticipated: &[Effect],
    covered: Covered<'_>,
    environment: &Environment,
    lists: Lists,
    is_shown: &dyn Fn(&Effect) -> bool,
) -> Digest {
    let is_here = |place: &Option<Environment>| place.as_ref() == Some(environment);
    let mut found: BTreeMap<_, Vec<&Target>> = BTreeMap::new();
    let effects = impact.effects.iter().chain(anticipated);
    for effect in effects.filter(|it| is_here(&it.target.environment) && is_shown(it)) {
        // The rules of a flag depend on one another.
        let has_elements = lists == Lists::ByElement
            && covered.set.scheduled_ms().is_some()
            && effect.document.as_str() != meridian_flags::DOCUMENT;
        let split = |whole| if has_elements { by_element(whole) } else { vec![whole] };
        for Difference { pointer, after, .. } in effect.differences().into_iter().flat_map(split) {
            if effect.label.is_some() || !covered.has(effect, &pointer, after.as_ref()) {
                // The number of a new version of a secret is only final when it is stored.
                let after = after.map(|after| without_versions(&json::write(&after)));
                let name = (effect.application.clone(), effect.document.clone());
                found
                    .entry((name, &effect.label, pointer, after))
                    .or_default()
                    .push(&effect.target);
            }
        }
    }
    let mut differences: BTreeSet<(String, Option<String>)> = BTreeSet::new();
    for ((name, label, pointer, after), targets) in found {
        let variants = impact.documents.get(&name).map_or(&[][..], |all| all.as_slice());
        let (application, document) = name;
        let label = label.as_ref().map(|name| format!("label:{name}\0")).unwrap_or_default();
        let at =
            format!("{label}{application}/{document}{pointer}\0{}", extent(variants, &targets));
        differences.insert((at, after));
    }
    for secret in impact.secrets.iter().filter(|secret| is_here(&secret.environment)) {
        let after = secret.after.as_ref().map(|applied| applied.name.to_string());
        differences.insert((format!("secret:{}", secret.name), after));
    }
    let readers = impact.readers.gaining(environment);
    differences.extend(readers.map(|reader| (format!("reader:{reader}"), None)));
    let mut encoded = Writer::unversioned();
    differences.write(&mut encoded);
    let hash = Sha256::digest(encoded.finish());
    hash.first_chunk().copied().unwrap_or_default()
}

/// Which regions and labels get a difference, as those that differ from programs without any. So a new layer for other values does not
/// cancel approvals.
fn extent(variants: &[(Option<Region>, Labels)], targets: &[&Target]) -> String {
    let reached: BTreeSet<_> = targets.iter().map(|it| (&it.region, &it.labels)).collect();
    let is_general = reached.iter().any(|(region, labels)| region.is_none() && labels.is_empty());
    let special = variants
        .iter()
        .filter(|(region, labels)| reached.contains(&(region, labels)) != is_general);
    let special = special
        .map(|(region, labels)| format!("{}/{labels}", region.as_ref().map_or("", Region::as_str)));
    let special: Vec<String> = special.collect::<BTreeSet<_>>().into_iter().collect();
    format!("{} {}", if is_general { "except" } else { "only" }, special.join(" "))
}

/// Whether a scheduled change states this value itself. It can restore a value that an earlier step will replace, so that its plan shows
/// no difference yet. What it only uncovers, refers to or merges can be changed by others after the approval.
fn is_scheduled_value(
    set: &ChangeSet,
    effect: &Effect,
    at: &Pointer,
    after: Option<&Value>,
) -> bool {
    let states_it = |edit: &Edit| {
        let (layer, pointer, value) = match edit {
            Edit::SetPath { layer, pointer, value } => (layer, pointer, Some(value)),
            Edit::UnsetPath { layer, pointer } => (layer, pointer, None),
            _ => return false,
        };
        let mut below = at.steps().iter().skip(pointer.steps().len());
        let stated = value.and_then(|value| below.try_fold(value, |it, step| it.step(step)));
        layer.document == effect.document
            && layer.application.as_ref().is_none_or(|name| *name == effect.application)
            && pointer.is_prefix_of(at)
            && stated.filter(|it| !matches!(it, Value::Null)) == after
    };
    set.scheduled_ms().is_some() && set.edits.iter().any(states_it)
}

/// Removes the numbers from `******** (version 3)`.
pub(super) fn without_versions(text: &str) -> String {
    let mark = format!("{MASK} (version ");
    let mut parts = text.split(&mark);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + &mark + part.trim_start_matches(|letter: char| letter.is_ascii_digit())
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::name::ChangeId;
    use crate::row::RowState as _;

    /// Never change these bytes: approved changes could no longer be read.
    #[test]
    fn frozen_bytes_of_what_an_approver_has_seen() {
        let name = |name| Environment::new(name).unwrap();
        let environments = [(name("dev"), None), (name("prod"), Some(*b"0123456789abcdef"))].into();
        let waiting = WaitingChange {
            author: "a".into(),
            at_ms: 1,
            set: ChangeSet::new(ChangeId::new("c").unwrap(), vec![]),
            bases: vec![],
            approvals: vec![],
            remarks: vec![],
            seen: vec![SeenEffect { approver: "b".into(), environments }],
            intentions: vec![],
            follows: vec![],
        };
        let frozen =
            b"\x01a\x01\x07\x01c\0\0\0\0\0\0\0\0\x01\x01b\x02\x03dev\0\x04prod\x010123456789abcdef";
        assert_eq!(waiting.encode(), &frozen[..]);
        assert_eq!(WaitingChange::decode(frozen), Ok(waiting));
    }
}
