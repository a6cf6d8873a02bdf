//! The requests for forecasts, with the permissions that they need.
//!
//! ```text
//!   read on the document `predictive-scaling`        see the forecast
//!   write on the value that follows                  allow the cluster to change it, and end this
//!   the cluster itself, in the name of this user     change the value
//! ```

use std::sync::Arc;

use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, KeyRanges, Read, Required};
use meridian_configuration::change::plan::{author, commit_for, propose_for, read_waiting};
use meridian_configuration::change::set::{ChangeSet, Edit};
use meridian_configuration::change::{ChangeOperation, standing::Mandate};
use meridian_configuration::layer::Target;
use meridian_configuration::name::{Application, ChangeId};
use meridian_configuration::paths::any_key;
use meridian_configuration::permissions;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::value::{Number, Value};
use meridian_configuration::visibility::{Disclosure, Visibility};
use meridian_core::codec::StoredRow;
use meridian_core::level::OPERATING_RECORDS;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirements, system_only};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::documents::{ForecastName, KnownForecasts, Scaling};
use crate::rejection::ForecastRejection;
use crate::state::{ForecastState, Grant, ROWS, grant_key, read, state_key};

/// A forecast with everything that is stored about it.
#[derive(Clone, Debug, PartialEq)]
pub struct KnownForecast {
    pub scaling: Scaling,
    pub state: ForecastState,
    pub grant: Option<Grant>,
    /// The present value; none if there is none, or if it is no number.
    pub present: Option<i64>,
}

/// Lists the forecasts that the caller may see, ordered by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListForecasts(pub Option<Application>);

/// The answer to [`ListForecasts`].
#[derive(Clone, Debug, Default)]
pub struct Forecasts {
    pub forecasts: Vec<KnownForecast>,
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

/// Allows the cluster to change the value that follows a forecast, or ends this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeGrant {
    pub name: ForecastName,
    /// The bounds, and whether changes wait for a person. `None`: the cluster may not change it any more.
    pub bounds: Option<(i64, i64, bool)>,
}

/// Stores the state of a forecast.
#[derive(Clone, Debug, PartialEq)]
pub struct StoreState {
    pub name: ForecastName,
    pub state: ForecastState,
}

/// Changes the value that follows a forecast.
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

fn present(resolver: &Resolver<'_>, scaling: &Scaling) -> Option<i64> {
    let Scaling { name, document, path, .. } = scaling;
    let target = Target { environment: name.environment.clone(), ..Target::default() };
    let found = resolver.effective(&name.application, document, &target).ok()??;
    match found.value.at(path)? {
        Value::Number(number) => number.literal().parse().ok(),
        _ => None,
    }
}

/// Whether the caller may read the value that follows. It can be in another document than the forecast.
fn may_read_value(visibility: Visibility<'_>, scaling: &Scaling) -> bool {
    let ForecastName { application, environment } = &scaling.name;
    let target = Target { environment: environment.clone(), ..Target::default() };
    visibility.effective(application, &scaling.document, &target) == Disclosure::Full
}

fn known(
    view: &dyn View,
    scaling: &Scaling,
    visibility: Visibility<'_>,
) -> Result<KnownForecast, Rejection> {
    let reader = RowReader::of(view);
    let (state, _) = read(view, state_key(&scaling.name))?;
    let (grant, _) = read(view, grant_key(&scaling.name))?;
    Ok(KnownForecast {
        present: present(&Resolver::new(&reader), scaling)
            .filter(|_| may_read_value(visibility, scaling)),
        scaling: scaling.clone(),
        state: state.unwrap_or_default(),
        grant,
    })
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
                found.forecasts.push(known(call.view, scaling, visibility)?);
            } else {
                hidden = true;
            }
        }
        found.forecasts.sort_by(|a, b| a.scaling.name.cmp(&b.scaling.name));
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
    type Answer = KnownForecast;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        self.0.permission()
    }

    fn answer(&self, call: Call<'_>) -> Result<KnownForecast, Rejection> {
        known(
            call.view,
            KnownForecasts::read(call.view)?.find(&self.0)?,
            Visibility::of(call.principal),
        )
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
        let visibility = Visibility::of(call.principal);
        let all = match &self.known {
            Some(all) if all.is_valid_for(view)? => Arc::clone(all),
            _ => Arc::new(KnownForecasts::read(view)?),
        };
        let forecasts = all.forecasts.iter().map(|scaling| known(view, scaling, visibility));
        Ok(LeaderView { forecasts: forecasts.collect::<Result<_, _>>()?, known: all })
    }
}

impl FeatureWrite for ChangeGrant {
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

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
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
        };
        let guards = vec![ROWS.unchanged(key.clone(), revision)];
        Ok(Txn::guarded(guards, vec![ROWS.put(key, grant.encode())]))
    }
}

impl FeatureWrite for StoreState {
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Write))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    /// Forecasts are shown while automation is halted.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(OPERATING_RECORDS)?;
        let key = state_key(&self.name);
        let (before, revision) = read::<ForecastState>(call.view, key.clone())?;
        if before.as_ref() == Some(&self.state) {
            return Ok(Txn::default());
        }
        let guards = vec![ROWS.unchanged(key.clone(), revision)];
        Ok(Txn::guarded(guards, vec![ROWS.put(key, self.state.encode())]))
    }
}

impl FeatureWrite for FollowForecast {
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Write))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let all = KnownForecasts::read(view)?;
        let scaling = all.find(&self.name)?;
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
        let mandate = Mandate { author: &grant.author, since };
        let mut set = ChangeSet::new(self.change.clone(), vec![edit(scaling, self.value)]);
        set.reason = self.reason.clone();
        let (state, _) = read::<ForecastState>(view, state_key(&self.name))?;
        let mut txn = if grant.proposes {
            let last = state.map(|state| state.change).unwrap_or_default();
            if let Ok(last) = ChangeId::new(&last)
                && read_waiting(&RowReader::of(view), &last).is_ok()
            {
                return Err(ForecastRejection::Waiting { change: last.to_string() }.into());
            }
            propose_for(view, mandate, call.now_ms, &set)?
        } else {
            commit_for(view, mandate, call.now_ms, &set)?
        };
        txn.compares.push(ROWS.unchanged(grant_key(&self.name), since));
        Ok(txn)
    }
}
