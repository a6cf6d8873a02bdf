//! Which stored keys the present configuration refers to.

use std::collections::HashSet;

use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_core::rejection::Rejection;
use meridian_core::view::View;
use meridian_flags::DOCUMENT;
use meridian_flags::hashed_keys::{Sum, references};

/// The sums in all layers with definitions.
pub(crate) fn in_layers(view: &dyn View) -> Result<HashSet<Sum>, Rejection> {
    let mut used = HashSet::new();
    for (key, held) in RowReader::of(view).peek(&RowKind::Content.prefix(), false)? {
        if matches!(key, Key::Content(layer) if layer.document.as_str() == DOCUMENT) {
            used.extend(references(&held.row.state));
        }
    }
    Ok(used)
}

/// The sums in pending changes.
pub(crate) fn in_pending_changes(view: &dyn View) -> Result<HashSet<Sum>, Rejection> {
    let mut used = HashSet::new();
    for (_, held) in RowReader::of(view).peek(&RowKind::Waiting.prefix(), false)? {
        used.extend(references(&held.row.state));
    }
    Ok(used)
}
