//! The lists of environments, applications, freeze windows and labels.
//!
//! Everybody with access to configuration may see the freeze windows of all environments they see.

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{latest_write, only};
use crate::key::{Key, RowKind};
use crate::name::{Application, Environment, FreezeName, RevisionLabel};
use crate::paths::any_key;
use crate::query;
use crate::reader::{RowReader, Rows as _};
use crate::resolve::Resolver;
use crate::row::{ApplicationState, EnvironmentState, FreezeState, LabelState, WriteStamp};
use crate::visibility::Visibility;

impl Read for query::Environments {
    type Answer = Vec<(Environment, EnvironmentState, WriteStamp)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(any_key(Verb::List)))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let visibility = Visibility::of(call.principal);
        let mut found = vec![];
        for (key, held) in RowReader::of(call.view).scan(&RowKind::Environment.prefix())? {
            if let Key::Environment(name) = key
                && visibility.environment(&name)
            {
                found.push((name, held.state()?, latest_write(&held)?));
            }
        }
        Ok(found)
    }
}

impl Read for query::Applications {
    type Answer = Vec<(Application, ApplicationState, WriteStamp)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(any_key(Verb::List)))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let reader = RowReader::of(call.view);
        let visibility = Visibility::of(call.principal);
        let environments = environments(&reader)?;
        let mut found = vec![];
        for (key, held) in reader.scan(&RowKind::Application.prefix())? {
            if let Key::Application(name) = key
                && visibility.application(&name, &environments)
            {
                found.push((name, held.state()?, latest_write(&held)?));
            }
        }
        Ok(found)
    }
}

impl Read for query::Freezes {
    type Answer = Vec<(FreezeName, FreezeState)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(any_key(Verb::List)))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let visibility = Visibility::of(call.principal);
        let mut found = vec![];
        for (key, held) in RowReader::of(call.view).scan(&RowKind::Freeze.prefix())? {
            if let Key::Freeze(name) = key {
                let state: FreezeState = held.state()?;
                let mut environments = state.environment.iter();
                if environments.all(|name| visibility.environment(name)) {
                    found.push((name, state));
                }
            }
        }
        Ok(found)
    }
}

impl Read for query::Labels {
    type Answer = Vec<(RevisionLabel, Revision)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(any_key(Verb::List)))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let visibility = Visibility::of(call.principal);
        let mut found = vec![];
        for (key, held) in RowReader::of(call.view).scan(&RowKind::Label.prefix())? {
            if visibility.allows_row(Verb::List, &key)
                && let Key::Label(name) = key
            {
                let state: LabelState = held.state()?;
                found.push((name, state.revision));
            }
        }
        Ok(found)
    }
}

/// The names of all environments.
pub(super) fn environments(reader: &RowReader<'_>) -> Result<Vec<Environment>, Rejection> {
    let all = Resolver::new(reader).environments()?.into_iter();
    Ok(all.map(|(name, _)| name).collect())
}
