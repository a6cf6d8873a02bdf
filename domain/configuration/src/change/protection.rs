//! Protection of environments: approvals and freeze windows.
//!
//! A write has the restrictions of all environments that it [reaches](Blast::reached), wherever the edit was made: a new default that
//! is visible in `prod` is a change of `prod`. An error budget that is used up has the same effect for one application ([`budget`]).
//! The protection before the change applies, including that of all parents before and after it: an environment cannot be less
//! protected than those it inherits from. [`crate::change::guard`] decides with these restrictions.

use std::collections::BTreeSet;

use meridian_core::limits;
use meridian_core::rejection::Rejection;

use crate::change::blast::Blast;
use crate::change::budget::{self, BudgetRestriction, Restriction};
use crate::key::{Key, RowKind};
use crate::name::Environment;
use crate::reader::{Draft, RowReader, Rows, state};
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
    pub window: String,
    /// The affected environment; empty if there is no specific one.
    pub environment: String,
    /// The remaining time, rounded up.
    pub seconds: u64,
    pub reason: Box<str>,
}

/// Finds the required approvals and open freeze windows of a change.
pub fn restrictions(
    draft: &Draft<'_, '_>,
    blast: &Blast,
    now_ms: u64,
) -> Result<Restrictions, Rejection> {
    let mut found = Restrictions::default();
    for environment in blast.reached.iter().flatten().filter(|name| !blast.copies.contains(name)) {
        let needed = required_approvals(draft, environment)?;
        if needed > 0 {
            found.approvals.push((environment.clone(), needed));
        }
    }
    found.freezes = open_freezes(draft, &blast.reached, now_ms)?;
    for (environment, used_up) in budget::of_change(draft, blast)? {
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

/// Whether any environment demands approvals, or any freeze window is open. Most tenants have neither.
pub(super) fn has_restrictions(reader: &RowReader<'_>, now_ms: u64) -> Result<bool, Rejection> {
    for (_, held) in reader.peek(&RowKind::Environment.prefix(), true)? {
        if held.state::<EnvironmentState>()?.approvals > 0 {
            return Ok(true);
        }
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
        let is_edited = draft.changed().any(|(changed, _)| *changed == key.encode());
        let mut frozen_environment = None;
        if is_edited {
            // An open window also applies to changes of the window itself; otherwise anybody could close it first.
            frozen_environment = Some(String::new());
        }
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
                window: name.to_string(),
                environment,
                seconds: (window.until_ms - now_ms).div_ceil(1000),
                reason: window.reason,
            });
        }
    }
    Ok(found)
}

/// The environments of the open freeze windows that a change edits. Whoever ends a window opens them for changes.
pub(super) fn under_edited_freezes(
    draft: &Draft<'_, '_>,
    now_ms: u64,
) -> Result<Vec<Environment>, Rejection> {
    let mut found = vec![];
    for (key, _) in draft.changed() {
        let Some(key @ Key::Freeze(_)) = Key::decode(key) else { continue };
        let window: Option<FreezeState> = draft.stored().state(&key)?;
        let Some(window) = window.filter(|it| (it.from_ms..it.until_ms).contains(&now_ms)) else {
            continue;
        };
        for (key, _) in draft.stored().scan(&RowKind::Environment.prefix())? {
            let Key::Environment(name) = key else { continue };
            let parents = lineage(draft, &name)?;
            let is_below = |frozen: &Environment| parents.iter().any(|(one, _)| one == frozen);
            if window.environment.as_ref().is_none_or(is_below) {
                found.push(name);
            }
        }
    }
    Ok(found)
}

/// An environment and its ancestors before and after the change, nearest first, each with the approvals that it demands before it.
pub(super) fn lineage(
    draft: &Draft<'_, '_>,
    environment: &Environment,
) -> Result<Vec<(Environment, u32)>, Rejection> {
    let mut found: Vec<(Environment, u32)> = vec![];
    for rows in [draft.stored() as &dyn Rows, draft] {
        let mut next = Some(environment.clone());
        // The depth was checked when the environments were written.
        for _ in 0..limits::ENVIRONMENT_DEPTH_MAX {
            let Some(name) = next else { break };
            let key = Key::Environment(name.clone());
            next = state::<EnvironmentState>(rows.get(&key)?.as_ref())?.and_then(|it| it.parent);
            if found.iter().all(|(known, _)| *known != name) {
                let before: Option<EnvironmentState> = draft.stored().state(&key)?;
                found.push((name, before.map_or(0, |state| state.approvals)));
            }
        }
    }
    Ok(found)
}

fn required_approvals(draft: &Draft<'_, '_>, environment: &Environment) -> Result<u32, Rejection> {
    Ok(lineage(draft, environment)?.iter().map(|(_, approvals)| *approvals).max().unwrap_or(0))
}

/// The environments that demand approvals, themselves or by a parent.
pub(super) fn protected_environments(
    draft: &Draft<'_, '_>,
) -> Result<BTreeSet<Environment>, Rejection> {
    let mut found = BTreeSet::new();
    for (key, _) in draft.stored().scan(&RowKind::Environment.prefix())? {
        if let Key::Environment(name) = key
            && required_approvals(draft, &name)? > 0
        {
            found.insert(name);
        }
    }
    Ok(found)
}
