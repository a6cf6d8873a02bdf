//! The values that forecasts steer, and their suspension by a write that changes nothing.

use meridian_access::request::Call;
use meridian_configuration::layer::Layer;
use meridian_configuration::name::Document;
use meridian_configuration::pointer::Pointer;
use meridian_configuration::reader::RowReader;
use meridian_core::codec::StoredRow as _;
use meridian_core::key::KeyRange;
use meridian_core::rejection::Rejection;
use meridian_core::time::MINUTE_MS;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::decision::{KnownForecast, SUSPENSION_MS, Suspension};
use crate::documents::{ForecastName, read_one};
use crate::request::known;
use crate::state::{GRANTS, Grant, ROWS, state_key};

/// For this long after a write, the same one does not extend the suspension, and so stores nothing.
const REPEATED_MS: u64 = 10 * MINUTE_MS;

/// A value that a forecast may change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Steering {
    pub name: ForecastName,
    pub layer: Layer,
    pub path: Pointer,
    /// Who has granted it.
    pub author: Box<str>,
}

/// The values in the wanted layers. Only the documents of their forecasts are read.
pub fn steered(
    view: &dyn View,
    is_wanted: impl Fn(&Layer) -> bool,
) -> Result<Vec<Steering>, Rejection> {
    let (reader, mut found) = (RowReader::of(view), vec![]);
    for row in ROWS.rows(view, KeyRange::prefix(GRANTS.into()))? {
        let name = std::str::from_utf8(&row.key).ok().and_then(|key| key.strip_prefix(GRANTS));
        let name = name.and_then(|name| name.parse::<ForecastName>().ok());
        let Some((name, grant)) = name.zip(Grant::decode(&row.value)) else { continue };
        let layer = name.layer(&Document::new(&grant.document)?);

        // A grant stays when its forecast is removed.
        if is_wanted(&layer)
            && read_one(&reader, &name)?.is_some_and(|scaling| scaling.scales)
            && let Some(path) = Pointer::parse(&grant.path)
        {
            found.push(Steering { name, layer, path, author: grant.author });
        }
    }
    Ok(found)
}

/// Plans the suspension that an edit of the value would cause. A write of the present value leaves no
/// stamp from which it could follow.
pub fn suspend(call: Call<'_>, name: &ForecastName) -> Result<Txn, Rejection> {
    let reader = RowReader::of(call.view);
    let Some(scaling) = read_one(&reader, name)? else { return Ok(Txn::default()) };
    let (forecast, end_ms) = (known(&reader, &scaling)?, call.now_ms + SUSPENSION_MS);
    let is_repeated = matches!(
        forecast.suspension(call.now_ms),
        Some(Suspension::Edited { until_ms }) if until_ms + REPEATED_MS > end_ms
    );
    let KnownForecast { mut state, revision, present, .. } = forecast;
    let Some(present) = present.filter(|_| !is_repeated) else { return Ok(Txn::default()) };

    (state.seen, state.suspended_until_ms) = (present.value, end_ms);
    let key = state_key(name);
    let unchanged = ROWS.unchanged(key.clone(), revision);
    Ok(Txn::guarded(vec![unchanged], vec![ROWS.put(key, state.encode())]))
}
