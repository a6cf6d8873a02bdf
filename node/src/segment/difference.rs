//! Adds to the plan of a change how many stored keys of segments are new, and how many would no longer be used.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_domain::change::history::ChangedRow;
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::Layer;
use meridian_domain::config::query::{ChangePreview, Disclosure};
use meridian_domain::config::row::RowState as _;
use meridian_domain::config::segment::stored_keys;
use meridian_domain::config::value::Value;
use meridian_domain::flags::{DOCUMENT, HashedKeys, KeySource, StoredKeys};
use meridian_domain::segment::source;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_proto::api::change::write_layer;
use meridian_proto::api::v1::{PlanChangeResponse, ReplacedKeys};

/// The maximum number of segments whose keys are compared.
const SEGMENTS_MAX: usize = 64;

/// A segment in a layer, with its stored keys before and after a change.
struct Replaced {
    layer: Layer,
    segment: String,
    before: Option<StoredKeys>,
    after: Option<StoredKeys>,
}

/// Adds the segments with other stored keys.
pub async fn add_replaced_keys(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
    answer: &mut PlanChangeResponse,
) -> Result<(), RequestError> {
    let rows = planned.items.iter().zip(&planned.items_shown);
    let rows = rows.filter(|(_, shown)| **shown == Disclosure::Full);
    let replaced: Vec<Replaced> = rows.flat_map(|(row, _)| replaced(row)).collect();
    if replaced.is_empty() {
        return Ok(());
    }
    let tenant = pipeline.known_tenant(ctx)?;
    let keys = source(tenant.view());
    let compared = at_low_priority(|| {
        let replaced = replaced.iter().take(SEGMENTS_MAX);
        let compared = replaced.map(|replaced| compare(replaced, &keys));
        compared.collect::<Vec<_>>()
    });
    answer.replaced_keys = compared;
    Ok(())
}

/// The segments of a layer whose reference changes.
fn replaced(row: &ChangedRow) -> Vec<Replaced> {
    let layer = match Key::decode(&row.key) {
        Some(Key::Content(layer)) if layer.document.as_str() == DOCUMENT => layer,
        _ => return vec![],
    };
    let read = |state: Option<&Bytes>| {
        let content = state.and_then(|state| Value::decode(state).ok());
        content.map_or_else(Vec::new, |content| stored_keys(&content))
    };
    let mut segments: BTreeMap<_, [Option<StoredKeys>; 2]> = BTreeMap::new();
    for (at, keys) in read(row.before.as_ref()) {
        let [before, _] = segments.entry(at).or_default();
        *before = Some(keys);
    }
    for (at, keys) in read(row.after.as_ref()) {
        let [_, after] = segments.entry(at).or_default();
        *after = Some(keys);
    }
    let changed = segments.into_iter();
    let changed = changed.filter(|(_, [before, after])| before != after);
    let changed = changed.map(|(at, [before, after])| Replaced {
        layer: layer.clone(),
        segment: at.steps().get(1).map(ToString::to_string).unwrap_or_default(),
        before,
        after,
    });
    changed.collect()
}

fn compare(replaced: &Replaced, keys: KeySource<'_>) -> ReplacedKeys {
    let count = |keys: Option<StoredKeys>| keys.map_or(0, |keys| keys.count);
    let find = |stored: Option<StoredKeys>| keys(&stored?);
    let (added, removed) = match (find(replaced.before), find(replaced.after)) {
        (Some(before), Some(after)) if before.salt() == after.salt() => {
            let new = |of: &HashedKeys, than: &HashedKeys| of.hashes_without(than).count() as u64;
            (new(&after, &before), new(&before, &after))
        }
        // Keys with different salts cannot be compared.
        _ => (count(replaced.after), count(replaced.before)),
    };
    ReplacedKeys {
        layer: Some(write_layer(&replaced.layer)),
        segment: replaced.segment.clone(),
        count: count(replaced.after),
        added,
        removed,
    }
}
