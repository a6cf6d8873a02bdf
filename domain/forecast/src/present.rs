//! The value that follows a forecast, as programs get it, and who wrote it.

use meridian_configuration::explain::{LayerValue, explain_selected};
use meridian_configuration::layer::Target;
use meridian_configuration::name::ChangeId;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::value::Value;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use crate::documents::Scaling;

/// The id of a change that a forecast makes at a time.
pub fn change_id(now_ms: u64) -> Result<ChangeId, Rejection> {
    Ok(ChangeId::of_forecast(now_ms)?)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    pub value: i64,
    pub writer: Writer,
    /// When the value was written, in milliseconds since 1970.
    pub written_ms: u64,
    /// When a person last wrote a layer below the forecast's own value; zero if never. Such an edit has no effect, which its author may
    /// not know.
    pub overridden_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Also a schedule, a rollout or a runbook, which work for a person.
    Person,
    Forecast,
    /// The forecast of a parent environment, at this revision.
    Parent(Revision),
}

impl Present {
    /// None if there is no value, or if it is no integer.
    pub(crate) fn read(resolver: &Resolver<'_>, scaling: &Scaling) -> Option<Self> {
        let Scaling { name, document, path, .. } = scaling;
        let target = Target { environment: name.environment.clone(), ..Target::default() };
        let found = resolver.effective(&name.application, document, &target).ok()??;
        let Value::Number(number) = found.value.at(path)? else {
            return None;
        };
        // The leaf is above the path if it is a list, or refers to an object.
        let leaves = explain_selected(&found, &|leaf| leaf.is_prefix_of(path));
        let (top, below) = leaves.first()?.values.split_last()?;
        let is_edit = |value: &LayerValue| !value.stamp.change.is_of_forecast();
        let writer = match (is_edit(top), top.layer == name.layer(document)) {
            (true, _) => Writer::Person,
            (false, true) => Writer::Forecast,
            (false, false) => Writer::Parent(top.stamp.revision),
        };
        let overridden = below.iter().filter(|value| writer == Writer::Forecast && is_edit(value));
        Some(Self {
            value: number.literal().parse().ok()?,
            writer,
            written_ms: top.stamp.at_ms,
            overridden_ms: overridden.map(|value| value.stamp.at_ms).max().unwrap_or_default(),
        })
    }
}
