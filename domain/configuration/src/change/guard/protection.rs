//! Protection of environments: approvals and freeze windows.
//!
//! A write has the restrictions of all environments that it [reaches](Impact::reached), wherever the edit was made: a new default that
//! is visible in `prod` is a change of `prod`. An error budget that is used up has the same effect for one application ([`error_budget`]).
//! The protection before the change applies, including that of all parents before and after it: an environment cannot be less
//! protected than those it inherits from. A change that only adds protection has no restrictions.
//! [`crate::change::guard`] decides with the result.

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::document;
use meridian_access::reach::Barrier;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;

use crate::change::guard::error_budget::{self, BudgetRestriction, Restriction};
use crate::change::guard::only_adds_protection;
use crate::change::history::record;
use crate::change::impact::{Impact, affected_environments};
use crate::key::{Key, RowKind};
use crate::name::Environment;
use crate::ramp_delay::taken_steps;
use crate::reader::{Draft, RowReader, Rows, state};
use crate::resolve::Resolver;
use crate::row::{EnvironmentState, FreezeState};

/// The required approvals and the open freeze windows of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// The affected protected environments with their required number of approvals.
    pub approvals: Vec<(Environment, u32)>,
    /// The open freeze windows of affected environments.
    pub freezes: Vec<Freeze>,
}

/// An open freeze window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Freeze {
    /// Whether it is a window or an error budget.
    pub barrier: Barrier,
    pub window: String,
    /// The affected environment; empty if there is no specific one.
    pub environment: String,
    /// The remaining time, rounded up.
    pub seconds: u64,
    pub reason: Box<str>,
}

/// Environments that demand approvals themselves, with their numbers.
pub type Approvals = BTreeMap<Environment, u32>;

/// The approvals that protect the environments which can get a layer of `environment`, or of the
/// defaults. Automation stores them with its permission, which counts until they are raised.
pub fn demanded(
    reader: &RowReader<'_>,
    environment: Option<&Environment>,
) -> Result<Approvals, Rejection> {
    let resolver = Resolver::new(reader);
    let mut found = resolver.environments()?;
    if let Some(own) = environment {
        let related = [resolver.lineage(Some(own))?, resolver.with_descendants(own)?].concat();
        found.retain(|(name, _)| related.contains(name));
    }
    let each = found.into_iter().map(|(name, state)| (name, state.approvals));
    Ok(each.filter(|(_, approvals)| *approvals > 0).collect())
}

/// Whether no environment demands more approvals than it did.
pub fn covers(earlier: &Approvals, demanded: &Approvals) -> bool {
    demanded.iter().all(|(name, needed)| earlier.get(name) >= Some(needed))
}

/// Finds the required approvals and open freeze windows of a change.
pub fn restrictions(
    draft: &Draft<'_, '_>,
    impact: &Impact,
    now_ms: u64,
) -> Result<Restrictions, Rejection> {
    let mut found = Restrictions::default();
    // Widening a window, or removing an ended one, can release the steps of a ramp.
    let keeps_shares = || {
        impact.effects.iter().all(|effect| {
            taken_steps(effect.before.as_deref(), now_ms)
                == taken_steps(effect.after.as_deref(), now_ms)
        })
    };
    if only_adds_protection(&record::changed_rows(draft)?, now_ms)
        && keeps_shares()
        && !changes_people(draft, impact)?
    {
        return Ok(found);
    }
    for environment in impact.reached.iter().flatten().filter(|name| !impact.copies.contains(name))
    {
        let needed = required_approvals(draft, environment)?;
        if needed > 0 {
            found.approvals.push((environment.clone(), needed));
        }
    }
    found.freezes = open_freezes(draft, &impact.reached, now_ms)?;
    for (environment, used_up) in error_budget::of_change(draft, impact)? {
        match used_up.restriction {
            Restriction::Freeze => {
                found.freezes.push(Freeze::of_budget(environment.as_ref(), &used_up, now_ms));
            }
            Restriction::Approval => {
                let is_protected =
                    |name: &Environment| found.approvals.iter().any(|(held, _)| held == name);
                if let Some(name) = environment.filter(|name| !is_protected(name)) {
                    found.approvals.push((name, 1));
                }
            }
            Restriction::SlowRollouts => {}
        }
    }
    Ok(found)
}

/// Whether the first approvals of an environment also change who has access. If it is the parent of a protected environment, its
/// approvers then approve for that child. If it is a child, the roles of its parents no longer cover it, and programs can lose access.
fn changes_people(draft: &Draft<'_, '_>, impact: &Impact) -> Result<bool, Rejection> {
    let roles_cover_children = document::includes_child_environments(draft.stored().view())?;
    let is_edited = |name: &Environment| {
        let key = Key::Environment(name.clone()).encode();
        draft.changed().any(|(changed, _)| *changed == key)
    };
    for environment in impact.reached.iter().flatten() {
        let lineage = lineage(draft, environment)?;
        for (name, own) in lineage.iter().filter(|(name, _)| is_edited(name)) {
            let leaves_parents =
                roles_cover_children && *own == 0 && name == environment && lineage.len() > 1;
            let protects_child = required_approvals(draft, name)? == 0
                && required_approvals(draft, environment)? > 0;
            if leaves_parents || protects_child {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Restrictions {
    /// Those that apply to one of the reached environments.
    pub fn of(
        &self,
        draft: &Draft<'_, '_>,
        environment: &Environment,
        now_ms: u64,
    ) -> Result<Self, Rejection> {
        let approvals = self.approvals.iter().filter(|(name, _)| name == environment);
        // A window names only one of its environments; an error budget is no window.
        let named = self.freezes.iter().filter(|freeze| freeze.environment == environment.as_str());
        let mut freezes: Vec<Freeze> = named.cloned().collect();
        if freezes.is_empty() && !self.freezes.is_empty() {
            freezes = open_freezes(draft, &BTreeSet::from([Some(environment.clone())]), now_ms)?;
        }
        Ok(Self { approvals: approvals.cloned().collect(), freezes })
    }
}

fn has_protected_environment(reader: &RowReader<'_>) -> Result<bool, Rejection> {
    for (_, held) in reader.peek(&RowKind::Environment.prefix(), true)? {
        if held.state::<EnvironmentState>()?.approvals > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether any change can need approvals, because of an environment or an error budget.
pub(crate) fn can_demand_approvals(reader: &RowReader<'_>) -> Result<bool, Rejection> {
    Ok(has_protected_environment(reader)?
        || Space::SERVICE_LEVEL.count(reader.view(), error_budget::range())? > 0)
}

/// Whether any environment demands approvals, or any freeze window is open. Most tenants have neither.
pub(crate) fn has_restrictions(reader: &RowReader<'_>, now_ms: u64) -> Result<bool, Rejection> {
    if has_protected_environment(reader)? {
        return Ok(true);
    }
    for (_, held) in reader.peek(&RowKind::Freeze.prefix(), true)? {
        let window: FreezeState = held.state()?;
        if (window.from_ms..window.until_ms).contains(&now_ms) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Freeze {
    /// The freeze of an application whose error budget is used up.
    fn of_budget(
        environment: Option<&Environment>,
        used_up: &BudgetRestriction,
        now_ms: u64,
    ) -> Self {
        Self {
            barrier: Barrier::Budget,
            window: format!("error budget of {}", used_up.objective),
            environment: environment.map(ToString::to_string).unwrap_or_default(),
            seconds: used_up.until_ms.saturating_sub(now_ms).div_ceil(1000),
            reason: used_up.reason.clone(),
        }
    }
}

/// The open freeze windows for a change that affects these environments. `None`: documents without an environment.
pub fn open_freezes(
    draft: &Draft<'_, '_>,
    affected: &BTreeSet<Option<Environment>>,
    now_ms: u64,
) -> Result<Vec<Freeze>, Rejection> {
    let mut found = vec![];
    let reader = draft.stored();
    for (key, held) in reader.scan(&RowKind::Freeze.prefix())? {
        let Key::Freeze(name) = &key else {
            continue;
        };
        let window: FreezeState = held.state()?;
        if !(window.from_ms..window.until_ms).contains(&now_ms) {
            continue;
        }
        // An open window also applies to its own end; otherwise anybody could close it first.
        let mut frozen_environment =
            affected_environments::weakened_freeze(draft, &key)?.map(|_| String::new());
        for environment in affected {
            let is_inside = match (&window.environment, environment) {
                (None, _) => true,
                (Some(frozen), Some(environment)) => {
                    lineage(draft, environment)?.iter().any(|(name, _)| name == frozen)
                }
                (Some(_), None) => false,
            };
            if is_inside {
                let name = environment.as_ref().map(ToString::to_string);
                frozen_environment = Some(name.unwrap_or_default());
                if environment.is_some() {
                    break;
                }
            }
        }
        if let Some(environment) = frozen_environment {
            found.push(Freeze {
                barrier: Barrier::Freeze,
                window: name.to_string(),
                environment,
                seconds: (window.until_ms - now_ms).div_ceil(1000),
                reason: window.reason,
            });
        }
    }
    Ok(found)
}

/// An environment and its ancestors before and after the change, nearest first, each with the approvals that it demands before it.
pub(crate) fn lineage(
    draft: &Draft<'_, '_>,
    environment: &Environment,
) -> Result<Vec<(Environment, u32)>, Rejection> {
    let mut names = vec![environment.clone()];
    for resolver in [Resolver::new(draft.stored()), Resolver::new(draft)] {
        names.extend(resolver.lineage_if_exists(Some(environment))?.unwrap_or_default());
    }
    let mut found: Vec<(Environment, u32)> = vec![];
    for name in names {
        if found.iter().all(|(known, _)| *known != name) {
            let key = Key::Environment(name.clone());
            let before: Option<EnvironmentState> = draft.stored().state(&key)?;
            found.push((name, before.map_or(0, |state| state.approvals)));
        }
    }
    Ok(found)
}

/// The nearest protected ancestor of each of these environments that demands no approvals itself.
/// Empty if roles do not cover children.
pub(crate) fn protectors(
    draft: &Draft<'_, '_>,
    environments: &BTreeSet<Environment>,
) -> Result<BTreeMap<Environment, Environment>, Rejection> {
    let mut found = BTreeMap::new();
    if document::includes_child_environments(draft.stored().view())? {
        for name in environments {
            let nearest = lineage(draft, name)?.into_iter().find(|(_, approvals)| *approvals > 0);
            let ancestor = nearest.map(|(it, _)| it).filter(|it| it != name);
            found.extend(ancestor.map(|it| (name.clone(), it)));
        }
    }
    Ok(found)
}

fn required_approvals(draft: &Draft<'_, '_>, environment: &Environment) -> Result<u32, Rejection> {
    Ok(lineage(draft, environment)?.iter().map(|(_, approvals)| *approvals).max().unwrap_or(0))
}

/// The environments that exist before a change.
pub(crate) fn stored_environments(
    draft: &Draft<'_, '_>,
) -> Result<BTreeSet<Environment>, Rejection> {
    let mut found = BTreeSet::new();
    for (key, _) in draft.stored().scan(&RowKind::Environment.prefix())? {
        if let Key::Environment(name) = key {
            found.insert(name);
        }
    }
    Ok(found)
}

/// The approvals that an environment or one of its ancestors demands in one state of the rows.
pub(crate) fn approvals_in(rows: &dyn Rows, environment: &Environment) -> Result<u32, Rejection> {
    let mut most = 0;
    for name in Resolver::new(rows).lineage_if_exists(Some(environment))?.unwrap_or_default() {
        let own: Option<EnvironmentState> = state(rows.get(&Key::Environment(name))?.as_ref())?;
        most = most.max(own.map_or(0, |state| state.approvals));
    }
    Ok(most)
}

/// The environments that need fewer approvals below their new parent, with the numbers before and after.
pub(crate) fn weakened_by_moves(
    draft: &Draft<'_, '_>,
) -> Result<BTreeMap<Environment, [u32; 2]>, Rejection> {
    let mut found = BTreeMap::new();
    for (key, after) in draft.changed() {
        let Some(Key::Environment(name)) = Key::decode(key) else { continue };
        let before = draft.stored().state::<EnvironmentState>(&Key::Environment(name.clone()))?;
        if before
            .zip(state::<EnvironmentState>(after)?)
            .is_some_and(|(old, new)| old.parent != new.parent && old.approvals <= new.approvals)
        {
            let [old, new] = [approvals_in(draft.stored(), &name)?, approvals_in(draft, &name)?];
            found.extend((new < old).then_some((name, [old, new])));
        }
    }
    Ok(found)
}
