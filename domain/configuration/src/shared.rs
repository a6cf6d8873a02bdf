//! Equal effective documents share their memory.
//!
//! A document for all applications exists for each application, environment, region and set of labels, and most of these targets have
//! the same layers. Their value is merged once. Whatever cannot be shared is announced to the member
//! ([`View::spend`](meridian_core::view::View::spend)), which limits the memory of all computations.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use meridian_core::rejection::Rejection;

use crate::layer::Layer;
use crate::merge::{self, Strategies};
use crate::reader::{DecodedRow, Rows};
use crate::value::Value;

/// The memory of a value in a copy of a document, in bytes. Copies share names, numbers and texts.
pub(crate) const VALUE_BYTES: usize = 48;
/// The memory of a value of a decoded layer, without the bytes of its name and its text.
const DECODED_VALUE_BYTES: usize = 96;

/// A layer with its content.
#[derive(Clone, Debug)]
pub struct FilledLayer {
    pub layer: Layer,
    /// The row of the layer.
    pub held: Arc<DecodedRow>,
    pub content: Arc<Value>,
    /// Whether this is not the content of the layer, but its [stops](crate::stop) that are in force.
    pub has_stops: bool,
}

/// Layers with the result of their merge.
#[derive(Debug)]
pub(crate) struct MergedLayers {
    pub(crate) value: Arc<Value>,
    /// Whether the value can refer to documents or secrets.
    pub(crate) has_placeholder: bool,
    pub(crate) layers: Arc<[FilledLayer]>,
    pub(crate) strategies: Arc<Strategies>,
}

/// The values that one resolver has computed.
pub(crate) struct SharedValues<'r> {
    rows: &'r dyn Rows,
    /// By the addresses of the rows of their layers. The entries keep these rows, so no address is used again.
    merged: RefCell<BTreeMap<Vec<usize>, Vec<Arc<MergedLayers>>>>,
    /// The addresses of the rows whose content is announced.
    decoded: RefCell<BTreeSet<usize>>,
    derived: RefCell<HashSet<Arc<Value>>>,
}

impl<'r> SharedValues<'r> {
    pub(crate) fn new(rows: &'r dyn Rows) -> Self {
        let (merged, decoded, derived) = Default::default();
        Self { rows, merged, decoded, derived }
    }

    /// Merges layers, lowest first. `None` if they have no value.
    pub(crate) fn merge(
        &self,
        layers: Vec<FilledLayer>,
        strategies: Strategies,
    ) -> Result<Option<Arc<MergedLayers>>, Rejection> {
        let address = |filled: &FilledLayer| Arc::as_ptr(&filled.held).addr();
        let mut merged = self.merged.borrow_mut();
        let known = merged.entry(layers.iter().map(address).collect()).or_default();
        if let Some(same) = known.iter().find(|known| *known.strategies == strategies) {
            return Ok(Some(Arc::clone(same)));
        }
        for filled in &layers {
            if self.decoded.borrow_mut().insert(address(filled)) {
                self.rows.spend(
                    filled.content.nodes() * DECODED_VALUE_BYTES + filled.held.row.state.len(),
                )?;
            }
        }
        let contents: Vec<&Value> = layers.iter().map(|filled| &*filled.content).collect();
        let Some((value, copied)) = merge::merged_value(&contents, &strategies) else {
            return Ok(None);
        };

        self.rows.spend(copied * VALUE_BYTES)?;
        let found = Arc::new(MergedLayers {
            value: Arc::new(value),
            has_placeholder: layers.iter().any(|filled| filled.held.has_placeholder()),
            layers: layers.into(),
            strategies: Arc::new(strategies),
        });
        known.push(Arc::clone(&found));
        Ok(Some(found))
    }

    /// Keeps a value that was derived from a merged one, unless an equal one is known. `created_bytes`: the size of its new texts.
    pub(crate) fn keep(&self, value: Value, created_bytes: usize) -> Result<Arc<Value>, Rejection> {
        let mut derived = self.derived.borrow_mut();
        if let Some(same) = derived.get(&value).filter(|same| same.is_identical(&value)) {
            return Ok(Arc::clone(same));
        }
        self.rows.spend(value.nodes() * VALUE_BYTES + created_bytes)?;
        let value = Arc::new(value);
        derived.insert(Arc::clone(&value));
        Ok(value)
    }
}
