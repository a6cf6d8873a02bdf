//! The approval of a range, which replaces that of each step.
//!
//! A grant passes the guard like the settings of a rotation, and stores the approvals that environments demanded then. It counts as
//! long as they demand no more. So a range that was granted before an environment became protected is not approved for it.

use meridian_access::reach::Setting;
use meridian_configuration::paths::layer_path;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_core::rejection::Rejection;

use crate::documents::{ForecastName, Scaling};
use crate::state::{Approvals, Grant};

/// The approvals that protect the environments which can get the value of a forecast.
pub(crate) fn demanded(
    reader: &RowReader<'_>,
    name: &ForecastName,
) -> Result<Approvals, Rejection> {
    let resolver = Resolver::new(reader);
    let mut found = resolver.environments()?;
    if let Some(own) = &name.environment {
        let related = [resolver.lineage(Some(own))?, resolver.with_descendants(own)?].concat();
        found.retain(|(name, _)| related.contains(name));
    }
    let each = found.into_iter().map(|(name, state)| (name, state.approvals));
    Ok(each.filter(|(_, approvals)| *approvals > 0).collect())
}

impl Grant {
    /// Whether its steps need no further approval.
    pub(crate) fn is_approved(&self, demanded: &Approvals) -> bool {
        let has = |(name, needed)| self.approvals.get(name) >= Some(needed);
        !self.proposes && demanded.iter().all(has)
    }

    /// What approvers decide about.
    fn range(&self) -> Vec<(&'static str, String)> {
        properties(&self.document, &self.path, self.min, self.max)
    }
}

fn properties(document: &str, path: &str, min: i64, max: i64) -> Vec<(&'static str, String)> {
    vec![("unattended", format!("{document}{path} from {min} to {max}"))]
}

/// A new range for the guard. It reaches the environments that inherit the layer of the value.
pub(crate) fn setting(scaling: &Scaling, approved: Option<&Grant>, min: i64, max: i64) -> Setting {
    let Scaling { name, document, path, .. } = scaling;
    Setting {
        what: format!("range of the forecast {name}"),
        path: layer_path(&name.layer(document)),
        before: approved.map(Grant::range).unwrap_or_default(),
        after: properties(document.as_str(), &path.to_string(), min, max),
    }
}
