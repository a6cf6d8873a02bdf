//! The requests for forecasts, with the permissions that they need.
//!
//! ```text
//!   read on the document `predictive-scaling`        see the forecast
//!   write on the value that follows                  allow the cluster to change it, and end this
//!   the cluster itself, in the name of this user     change the value
//! ```

use std::sync::Arc;

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::{DirectWrite, Reach, Setting};
use meridian_access::request::{Call, FeatureWrite, KeyRanges, LeaderWrite, Read, Required};
use meridian_configuration::change::ChangeOperation;
use meridian_configuration::change::guard::protection::{Approvals, demanded};
use meridian_configuration::change::permissions::reauthorization::Mandate;
use meridian_configuration::change::plan::{
    author, commit_for, propose_for, read_waiting, scale_for,
};
use meridian_configuration::change::set::{ChangeSet, Edit};
use meridian_configuration::layer::Target;
use meridian_configuration::name::{Application, ChangeId};
use meridian_configuration::paths::any_key;
use meridian_configuration::permissions;
use meridian_configuration::reader::RowReader;
use meridian_configuration::rejection::ConfigRejection;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::value::{Number, Value};
use meridian_configuration::visibility::{Disclosure, Visibility};
use meridian_core::codec::StoredRow;
use meridian_core::key::KeyRange;
use meridian_core::level::{APPROVED_FORECASTS, OPERATING_RECORDS};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirements, system_only};
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::approval;
use crate::decision::KnownForecast;
use crate::documents::{ForecastName, KnownForecasts, Scaling};
use crate::present::{Present, change_id};
use crate::rejection::ForecastRejection;
use crate::state::{ForecastState, Grant, ROWS, grant_key, read, state_key};

/// A forecast as a caller sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct ShownForecast {
    pub known: KnownForecast,
    /// The present value; none if there is none, or if the caller may not read it.
    pub present: Option<i64>,
    /// Why the cluster cannot write the value that it wants.
    pub obstacle: Option<String>,
}

/// Lists the forecasts that the caller may see, ordered by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListForecasts(pub Option<Application>);

/// The answer to [`ListForecasts`].
#[derive(Clone, Debug, Default)]
pub struct Forecasts {
    pub forecasts: Vec<ShownForecast>,
    /// For people.
    pub problems: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShowForecast(pub ForecastName);

/// Reads all forecasts. Only for the cluster itself.
#[derive(Clone, Debug, Default)]
pub struct ReadForLeader {
    /// The documents that were read before.
    pub known: Option<Arc<KnownForecasts>>,
}

/// The answer to [`ReadForLeader`].
#[derive(Clone, Debug)]
pub struct LeaderView {
    pub known: Arc<KnownForecasts>,
    pub forecasts: Vec<KnownForecast>,
}

/// Finds the forecasts that people must look at. Only for the cluster itself.
#[derive(Clone, Copy, Debug)]
pub struct FindProblems;

/// The answer to [`FindProblems`].
#[derive(Clone, Debug, Default)]
pub struct Problems {
    /// The forecasts that the value a week earlier has replaced.
    pub disabled: Vec<ForecastName>,
    /// Those that cannot write their value, with the reason.
    pub blocked: Vec<(ForecastName, String)>,
}

/// Allows the cluster to change the value that follows a forecast, or ends this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeGrant {
    pub name: ForecastName,
    /// The bounds, and whether changes wait for a person. `None`: the cluster may not change it any more.
    pub bounds: Option<(i64, i64, bool)>,
}

/// Stores the state of a forecast, unless it has changed since it was read.
#[derive(Clone, Debug, PartialEq)]
pub struct StoreState {
    pub name: ForecastName,
    pub state: ForecastState,
    pub revision: Revision,
}

/// Changes the value that follows a forecast, if it is still [the next one](KnownForecast::next_value).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowForecast {
    pub name: ForecastName,
    pub value: i64,
    pub change: ChangeId,
    pub reason: Box<str>,
}

fn no_keys() -> Result<KeyRanges, Rejection> {
    Ok(vec![])
}

/// The edit that writes a value.
fn edit(scaling: &Scaling, value: i64) -> Edit {
    Edit::SetPath {
        layer: scaling.name.layer(&scaling.document),
        pointer: scaling.path.clone(),
        value: Value::Number(Number::from(value)),
    }
}

/// The permissions for changing the value.
fn required_to_change(
    view: &dyn View,
    scaling: &Scaling,
    change: &ChangeId,
) -> Result<Requirements, Rejection> {
    let set = ChangeSet::new(change.clone(), vec![edit(scaling, 0)]);
    permissions::write(view, &ChangeOperation::Commit(set))
}

/// Whether the caller may read the value that follows. It can be in another document than the forecast.
fn may_read_value(visibility: Visibility<'_>, scaling: &Scaling) -> bool {
    let ForecastName { application, environment } = &scaling.name;
    let target = Target { environment: environment.clone(), ..Target::default() };
    visibility.effective(application, &scaling.document, &target) == Disclosure::Full
}

pub(crate) fn known(reader: &RowReader<'_>, scaling: &Scaling) -> Result<KnownForecast, Rejection> {
    let (state, revision) = read(reader.view(), state_key(&scaling.name))?;
    let (grant, _) = read(reader.view(), grant_key(&scaling.name))?;
    Ok(KnownForecast {
        present: Present::read(&Resolver::new(reader), scaling),
        scaling: scaling.clone(),
        state: state.unwrap_or_default(),
        revision,
        grant,
    })
}

fn shown(call: Call<'_>, scaling: &Scaling) -> Result<ShownForecast, Rejection> {
    let reader = RowReader::of(call.view);
    let known = known(&reader, scaling)?;
    let may_read = may_read_value(Visibility::of(call.principal), scaling);
    Ok(ShownForecast {
        present: known.present.filter(|_| may_read).map(|it| it.value),
        obstacle: obstacle(call, &known)?,
        known,
    })
}

/// Why the step that is due would be rejected. The same obstacle has the same text each time, because an alert stores it.
fn obstacle(call: Call<'_>, forecast: &KnownForecast) -> Result<Option<String>, Rejection> {
    let Scaling { name, document, path, scales, .. } = &forecast.scaling;
    let Some(grant) = forecast.grant.as_ref().filter(|_| *scales) else { return Ok(None) };
    if forecast.present.is_none() {
        let application = &name.application;
        return Ok(Some(format!(
            "{application}/{document}{path} is no integer; set a first value"
        )));
    }
    let Some(value) = forecast.next_value(call.now_ms) else { return Ok(None) };
    let change = change_id(call.now_ms)?;
    let step = FollowForecast { name: name.clone(), value, change, reason: "a step".into() };
    let Err(why) = step.plan_for(call.by_system(), &forecast.scaling) else { return Ok(None) };
    if let Some(ForecastRejection::Waiting { .. }) = why.feature() {
        return Ok(None);
    }
    let place = name.environment.as_ref().map(|it| format!(" --env {it}")).unwrap_or_default();
    let Grant { min, max, .. } = grant;
    let command =
        format!("meridian forecast grant {}{place} --min {min} --max {max}", name.application);
    Ok(Some(match why.feature() {
        Some(ConfigRejection::Frozen { window, reason, .. }) => {
            format!("changes are frozen by {window:?}: {reason}")
        }
        Some(ConfigRejection::ApprovalNeeded { environment, .. }) => {
            format!(
                "its range is not approved for {environment}; propose it with `{command} --propose=NAME`"
            )
        }
        Some(ConfigRejection::NoMandate { person, why }) => {
            format!("{person}, who granted it, {why}; take it over with `{command}`")
        }
        _ => why.to_string(),
    }))
}

impl Read for ListForecasts {
    type Answer = Forecasts;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Forecasts, Rejection> {
        let (all, visibility) =
            (KnownForecasts::read_for_people(call.view)?, Visibility::of(call.principal));
        let mut found = Forecasts::default();
        let mut hidden = false;
        for scaling in &all.forecasts {
            let is_wanted = self.0.as_ref().is_none_or(|name| *name == scaling.name.application);
            if is_wanted && scaling.name.is_visible(visibility) {
                found.forecasts.push(shown(call, scaling)?);
            } else {
                hidden = true;
            }
        }
        found.forecasts.sort_by(|a, b| a.known.scaling.name.cmp(&b.known.scaling.name));
        // A problem names its document, which the caller may not see.
        if !hidden {
            found.problems = all.problems;
        }
        Ok(found)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        no_keys()
    }
}

impl Read for ShowForecast {
    type Answer = ShownForecast;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        self.0.permission()
    }

    fn answer(&self, call: Call<'_>) -> Result<ShownForecast, Rejection> {
        shown(call, KnownForecasts::read(call.view)?.find(&self.0)?)
    }

    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        no_keys()
    }
}

impl Read for ReadForLeader {
    type Answer = LeaderView;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<LeaderView, Rejection> {
        let view = call.view;
        let all = match &self.known {
            Some(all) if all.is_valid_for(view)? => Arc::clone(all),
            _ => Arc::new(KnownForecasts::read(view)?),
        };
        let forecasts = all.forecasts.iter().map(|scaling| known(&RowReader::of(view), scaling));
        Ok(LeaderView { forecasts: forecasts.collect::<Result<_, _>>()?, known: all })
    }
}

impl Read for FindProblems {
    type Answer = Problems;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Problems, Rejection> {
        let mut found = Problems::default();
        if ROWS.count(call.view, KeyRange::all())? == 0 {
            return Ok(found);
        }
        for scaling in KnownForecasts::read(call.view)?.forecasts {
            let forecast = known(&RowReader::of(call.view), &scaling)?;
            if forecast.state.accuracy.is_worse_than_last_week() {
                found.disabled.push(scaling.name.clone());
            }
            found.blocked.extend(obstacle(call, &forecast)?.map(|why| (scaling.name, why)));
        }
        Ok(found)
    }
}

impl ChangeGrant {
    /// The range for the guard, and the approvals that the grant has after it. An approved range can be granted again without the
    /// guard, which ends a suspension or gives it another author.
    fn approval(&self, view: &dyn View) -> Result<(Option<Setting>, Approvals), Rejection> {
        let is_possible = view.cluster().level() >= APPROVED_FORECASTS;
        let Some((min, max, false)) = self.bounds.filter(|_| is_possible) else {
            return Ok((None, Approvals::new()));
        };
        let all = KnownForecasts::read(view)?;
        let demanded = demanded(&RowReader::of(view), self.name.environment.as_ref())?;
        let (before, _) = read::<Grant>(view, grant_key(&self.name))?;
        let before = before.filter(|grant| grant.is_approved(&demanded));
        let setting = approval::setting(all.find(&self.name)?, before.as_ref(), min, max);
        Ok((Some(setting).filter(|it| it.before != it.after), demanded))
    }
}

impl FeatureWrite for ChangeGrant {
    fn describe(&self) -> Description {
        let name = &self.name;
        Description::new(match self.bounds {
            Some((min, max, false)) => {
                format!("let the forecast {name} set values from {min} to {max}")
            }
            Some((min, max, true)) => {
                format!("let the forecast {name} propose values from {min} to {max}")
            }
            None => format!("end the changes by the forecast {name}"),
        })
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        let all = KnownForecasts::read(view)?;
        // Others must not learn which forecasts exist.
        let Ok(scaling) = all.find(&self.name) else {
            // A grant stays when its forecast is removed. Ending it is a write.
            return match self.bounds {
                Some(_) => self.name.permission(),
                None => self.name.permission_to_end(),
            };
        };
        required_to_change(view, scaling, &ChangeId::new("forecast")?)
    }

    fn reach(&self, view: &dyn View) -> Reach {
        let verb = if self.bounds.is_some() { "grant" } else { "revoke" };
        let summary = format!("{verb} the range of the forecast {}", self.name);
        // If this fails, so does the plan.
        let setting = self.approval(view).ok().and_then(|(setting, _)| setting);
        Reach::Direct(DirectWrite { summary, exception: None, setting })
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(OPERATING_RECORDS)?;
        let key = grant_key(&self.name);
        let (_, revision) = read::<Grant>(view, key.clone())?;
        let Some((min, max, proposes)) = self.bounds else {
            let name = self.name.to_string();
            if revision == 0 {
                let why = "it was not allowed to".into();
                return Err(ForecastRejection::NotGranted { name, why }.into());
            }
            let guards = vec![ROWS.unchanged(key.clone(), revision)];
            return Ok(Txn::guarded(guards, vec![ROWS.delete(key)]));
        };
        let all = KnownForecasts::read(view)?;
        let scaling = all.find(&self.name)?;
        if min < 0 || min > max {
            let what = "the smallest value must be at most the largest, and not negative".into();
            return Err(ForecastRejection::Invalid { what }.into());
        }
        let grant = Grant {
            document: scaling.document.as_str().into(),
            path: scaling.path.to_string().into(),
            min,
            max,
            proposes,
            author: author(call)?,
            granted_ms: call.now_ms,
            approvals: self.approval(view)?.1,
        };
        let guards = vec![ROWS.unchanged(key.clone(), revision)];
        let mut txn = Txn::guarded(guards, vec![ROWS.put(key, grant.encode())]);
        if call.guard.propose.is_some() {
            // The leader writes the state every half-hour, which would be a conflict for the waiting change.
            return Ok(txn);
        }
        // A grant accepts the present value, and so ends a suspension.
        let KnownForecast { mut state, revision: stored, present, .. } =
            known(&RowReader::of(view), scaling)?;
        (state.seen, state.suspended_until_ms) = present.map_or((0, 0), |it| (it.value, 1));
        let row = state_key(&self.name);
        txn.compares.push(ROWS.unchanged(row.clone(), stored));
        txn.success.push(ROWS.put(row, state.encode()));
        Ok(txn)
    }
}

impl LeaderWrite for StoreState {
    fn describe(&self) -> Description {
        let Self { name, .. } = self;
        Description::new(format!("store the state of the forecast {name}"))
    }

    /// Forecasts are shown while automation is halted.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(OPERATING_RECORDS)?;
        let key = state_key(&self.name);
        let (before, revision) = read::<ForecastState>(call.view, key.clone())?;
        if revision != self.revision {
            return Err(ForecastRejection::Outdated.into());
        }
        if before.as_ref() == Some(&self.state) {
            return Ok(Txn::default());
        }
        let guards = vec![ROWS.unchanged(key.clone(), revision)];
        Ok(Txn::guarded(guards, vec![ROWS.put(key, self.state.encode())]))
    }
}

impl LeaderWrite for FollowForecast {
    fn describe(&self) -> Description {
        let Self { name, change, .. } = self;
        Description::new(format!("follow the forecast {name} with the change {change}"))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        self.plan_for(call, KnownForecasts::read(call.view)?.find(&self.name)?)
    }
}

impl FollowForecast {
    fn plan_for(&self, call: Call<'_>, scaling: &Scaling) -> Result<Txn, Rejection> {
        let view = call.view;
        let refuse = |why: String| {
            let name = self.name.to_string();
            Rejection::from(ForecastRejection::NotGranted { name, why })
        };
        let (grant, since) = read::<Grant>(view, grant_key(&self.name))?;
        let grant = grant.ok_or_else(|| refuse("nobody has allowed it".into()))?;
        let path = (scaling.document.as_str(), scaling.path.to_string());
        if (&*grant.document, &*grant.path) != (path.0, path.1.as_str()) {
            return Err(refuse(format!("it was allowed for {}{}", grant.document, grant.path)));
        }
        if !scaling.scales || !(scaling.min..=scaling.max).contains(&self.value) {
            return Err(refuse("the document does not allow it".into()));
        }
        if !(grant.min..=grant.max).contains(&self.value) {
            return Err(refuse(format!("{} is outside of its bounds", self.value)));
        }
        // A person can have changed the value since the leader decided, and still can until the transaction is applied.
        let reader = RowReader::of(view);
        let forecast = known(&reader, scaling)?;
        if forecast.next_value(call.now_ms) != Some(self.value) {
            return Err(ForecastRejection::Outdated.into());
        }
        let KnownForecast { mut state, revision, .. } = forecast;
        let mandate = Mandate { author: &grant.author, since };
        let mut set = ChangeSet::new(self.change.clone(), vec![edit(scaling, self.value)]);
        set.reason = self.reason.clone();
        let mut txn = if grant.proposes {
            if let Ok(last) = ChangeId::new(&state.change)
                && read_waiting(&RowReader::of(view), &last).is_ok()
            {
                return Err(ForecastRejection::Waiting { change: last.to_string() }.into());
            }
            propose_for(view, mandate, call.now_ms, &set)?
        } else {
            state.seen = self.value;
            let demanded = demanded(&reader, self.name.environment.as_ref())?;
            let is_approved = !demanded.is_empty() && grant.is_approved(&demanded);
            let commit = if is_approved { scale_for } else { commit_for };
            commit(view, mandate, call.now_ms, &set)?
        };
        state.change = self.change.as_str().into();
        txn.success.push(ROWS.put(state_key(&self.name), state.encode()));
        txn.compares.extend(reader.preconditions()?);
        txn.compares.push(ROWS.unchanged(state_key(&self.name), revision));
        txn.compares.push(ROWS.unchanged(grant_key(&self.name), since));
        Ok(txn)
    }
}
