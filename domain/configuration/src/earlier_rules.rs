//! Which alert rules were stored by an earlier release, and therefore keep [its timing](Origin).
//!
//! The content of a layer cannot say so: it must stay equal to the file that its author has. So
//! the first write of a layer after the upgrade lists the rules that the layer had before in
//! [`Row::earlier`](crate::row::Row::earlier), and later writes copy that list. Neither
//! an edit of another rule nor its revert changes when people are called.

use std::collections::BTreeMap;

use meridian_alert_rules::label::Id;
use meridian_alert_rules::origin::{self, Origin, Origins};
use meridian_core::level;
use meridian_core::rejection::Rejection;

use crate::binding::plain_json;
use crate::layer::Layer;
use crate::purpose::Purpose;
use crate::reader::DecodedRow;
use crate::resolve::Effective;
use crate::value::Value;

/// The list for the row that replaces `stored`.
pub(crate) fn after_write(
    level: u32,
    layer: &Layer,
    stored: Option<&DecodedRow>,
) -> Result<Option<Vec<Id>>, Rejection> {
    if level < level::PROMETHEUS_TIMING
        || Purpose::of_name(&layer.document) != Some(Purpose::AlertRules)
    {
        return Ok(None);
    }
    let Some(stored) = stored else { return Ok(Some(vec![])) };
    Ok(Some(match &stored.row.earlier {
        Some(known) => known.clone(),
        None => names(&*stored.content()?),
    }))
}

/// The origins of the rules of a document. The highest layer with a rule decides.
pub fn origins(effective: &Effective) -> Origins {
    let mut found = BTreeMap::new();
    for layer in effective.layers.iter() {
        let earlier = layer.held.row.earlier.as_ref();
        for name in names(&layer.content) {
            let is_earlier = earlier.is_none_or(|names| names.binary_search(&name).is_ok());
            found.insert(name, if is_earlier { Origin::Earlier } else { Origin::Present });
        }
    }
    Origins(found)
}

/// Sorted.
fn names(content: &Value) -> Vec<Id> {
    origin::names(&plain_json::from_value(content).unwrap_or_default()).into_iter().collect()
}
