//! Prints configuration and its changes.

use meridian_client::config::api;
use serde_json::{Value, json};

use super::description;
use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::terminal::person;
use crate::terminal::time::rfc3339_ms;

/// A time in RFC 3339; empty for 0.
pub(crate) fn time(unix_ms: u64) -> String {
    if unix_ms == 0 {
        return String::new();
    }
    rfc3339_ms(unix_ms)
}

/// The name of a layer for people.
pub(crate) fn layer(layer: Option<&api::ConfigLayer>) -> String {
    match layer {
        None => String::new(),
        Some(layer) if layer.application.is_empty() => {
            format!("{} (all applications)", layer.place)
        }
        Some(layer) => layer.place.clone(),
    }
}

fn layer_json(layer: Option<&api::ConfigLayer>) -> Value {
    layer.map_or(Value::Null, |layer| {
        json!({"application": layer.application, "document": layer.document, "place": layer.place})
    })
}

/// A JSON value for people. The server sends an empty text for values that the caller may not read.
fn readable(text: &str) -> &str {
    if text.is_empty() { "(hidden)" } else { text }
}

/// Parses a JSON value of a response; null if the caller may not read it.
fn parsed(text: &str) -> Value {
    if text.is_empty() {
        return Value::Null;
    }
    serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.into()))
}

fn optional(text: Option<&String>) -> Value {
    text.map_or(Value::Null, |text| parsed(text))
}

/// A leaf of a document with its origin, as JSON.
pub(crate) fn leaf_json(leaf: &api::ConfigLeaf) -> Value {
    let values = leaf.said.iter().map(|values| {
        let stamp = values.stamp.clone().unwrap_or_default();
        json!({
            "layer": layer_json(values.layer.as_ref()),
            "path": values.path,
            "value": parsed(&values.value),
            "hidden": values.value.is_empty(),
            "counts": values.counts,
            "revision": stamp.revision,
            "who": stamp.who,
            "at": time(stamp.unix_ms),
            "change": stamp.change,
        })
    });
    json!({
        "path": leaf.path,
        "value": optional(leaf.value.as_ref()),
        "reference": leaf.reference,
        "said": values.collect::<Vec<_>>(),
    })
}

/// Prints the leaves of a document with their origin: the winning layer, and the values that it hides or that were
/// merged.
pub(crate) fn leaves(out: &mut Out, all: &[api::ConfigLeaf]) -> Result<(), Failure> {
    let is_simple = out.is_simple();
    let mut rows = vec![];
    for leaf in all {
        let value = leaf.value.clone().unwrap_or_else(|| "(removed)".into());
        let value = if leaf.reference.is_empty() {
            value
        } else {
            format!("{value}  <- {}", leaf.reference)
        };
        let winning = leaf.said.last();
        let stamp =
            winning.and_then(|value_in_layer| value_in_layer.stamp.clone()).unwrap_or_default();
        let hidden = leaf.said.iter().rev().skip(1).map(|value_in_layer| {
            let counts = if value_in_layer.counts { "merged with" } else { "hides" };
            let value = readable(&value_in_layer.value);
            format!("{counts} {} {value}", layer(value_in_layer.layer.as_ref()))
        });
        if is_simple {
            let from = layer(winning.and_then(|value_in_layer| value_in_layer.layer.as_ref()));
            let hidden = hidden.fold(String::new(), |text, one| text + ", " + &one);
            let revision = stamp.revision;
            out.line(format!("{} {value} from {from} at revision {revision}{hidden}", leaf.path))?;
            continue;
        }
        rows.push(vec![
            leaf.path.clone(),
            value,
            layer(winning.and_then(|value_in_layer| value_in_layer.layer.as_ref())),
            stamp.revision.to_string(),
            stamp.who,
            time(stamp.unix_ms),
            hidden.collect::<Vec<_>>().join("\n"),
        ]);
    }
    if is_simple {
        return Ok(());
    }
    let header = ["PATH", "VALUE", "LAYER", "REVISION", "AUTHOR", "TIME", "HIDES"];
    Ok(out.table(&header, rows)?)
}

/// The lines of a difference, each with whether it shows something that is removed.
fn difference_lines(difference: &api::ChangeDifference) -> Vec<(String, bool)> {
    let path = &difference.path;
    let (mark, values) = match (&difference.before, &difference.after) {
        (None, Some(after)) => ('+', format!(" {}", readable(after))),
        (Some(before), None) => ('-', format!(" {}", readable(before))),
        (Some(before), Some(after)) => {
            ('~', format!(" {} -> {}", readable(before), readable(after)))
        }
        (None, None) => ('~', String::new()),
    };
    let values = if difference.lines.is_empty() { &values } else { "" };
    let mut lines = vec![(plain(&format!("  {mark} {path}{values}")), mark == '-')];
    let below = difference.lines.iter();
    lines.extend(
        below.map(|line| (plain(&format!("    {} {}", line.mark, line.text)), line.mark == "-")),
    );
    lines
}

/// What a change has done, for a table cell. Members of earlier versions only name its rows.
fn effect_cell(change: &api::DoneChange, lines_max: usize) -> String {
    let lines = match &change.description {
        Some(described) => description::sentences(Some(described), lines_max),
        None => change.items.iter().take(lines_max).map(|item| plain(&item.what)).collect(),
    };
    lines.join("\n")
}

/// Prints the edits of a change with all their values.
pub(crate) fn items(out: &mut Out, all: &[api::ChangeItem]) -> Result<(), Failure> {
    for item in all {
        out.line(plain(&item.what))?;
        differences(out, &item.differences)?;
    }
    Ok(())
}

pub(crate) fn difference_json(difference: &api::ChangeDifference) -> Value {
    let sides = [&difference.before, &difference.after];
    json!({
        "path": difference.path,
        "before": optional(difference.before.as_ref()),
        "after": optional(difference.after.as_ref()),
        "hidden": sides.into_iter().flatten().any(String::is_empty),
    })
}

/// Prints the changed values completely.
pub(crate) fn differences(out: &mut Out, all: &[api::ChangeDifference]) -> Result<(), Failure> {
    for (line, is_removed) in all.iter().flat_map(difference_lines) {
        out.line(out.colour(&line, !is_removed))?;
    }
    Ok(())
}

pub(super) fn items_json(items: &[api::ChangeItem]) -> Vec<Value> {
    let each = items.iter().map(|item| {
        json!({
            "what": item.what,
            "layer": layer_json(item.layer.as_ref()),
            "differences": item.differences.iter().map(difference_json).collect::<Vec<_>>(),
        })
    });
    each.collect()
}

/// Applied changes as JSON.
pub(crate) fn changes_json(all: &[api::DoneChange]) -> Vec<Value> {
    let each = all.iter().map(|change| {
        json!({
            "id": change.id,
            "revision": change.revision,
            "at": time(change.unix_ms),
            "author": change.author,
            "author_name": change.author_name,
            "applied_by": change.applied_by,
            "applied_by_name": change.applied_by_name,
            "approval_names": change.approvals.iter().map(|approval| &approval.who_name).collect::<Vec<_>>(),
            "reason": change.reason,
            "ticket": change.ticket,
            "approvals": change.approvals.iter().map(|approval| &approval.who).collect::<Vec<_>>(),
            "bypassed": change.bypassed,
            "exception": Some(&change.exception).filter(|name| !name.is_empty()),
            "review": change.review.as_ref().map(|review| json!({"who": review.who, "at": time(review.unix_ms), "text": review.text})),
            "items": items_json(&change.items),
            "description": description::as_json(change.description.as_ref()),
        })
    });
    each.collect()
}

/// The exception that a change has used, and its review.
fn exception(change: &api::DoneChange) -> String {
    if change.bypassed.is_empty() {
        return String::new();
    }
    let name = if change.exception.is_empty() { "break-glass" } else { &change.exception };
    let review = change.review.as_ref().map(|review| format!("; reviewed by {}", review.who_name));
    format!(" [{name}: bypassed {}{}]", change.bypassed.join(", "), review.unwrap_or_default())
}

/// Prints applied changes. In a table with several changes, each has at most `LINES_MAX` lines.
pub(crate) fn show_changes(out: &mut Out, all: &[api::DoneChange]) -> Result<(), Failure> {
    const LINES_MAX: usize = 12;
    let lines_max = if all.len() == 1 { usize::MAX } else { LINES_MAX };
    out.show(&json!({"changes": changes_json(all)}), |out| {
        if out.is_simple() {
            for change in all {
                let (id, author, reason) = (&change.id, &change.author, &change.reason);
                out.line(plain(&format!("{} {id} {author} {reason}", change.revision)))?;
                for item in &change.items {
                    out.line(plain(&format!("  {}", item.what)))?;
                    differences(out, &item.differences)?;
                }
            }
            return Ok(());
        }
        let rows = all.iter().map(|change| {
            let reason = plain(&format!("{}{}", change.reason, exception(change)));
            vec![
                change.revision.to_string(),
                change.id.clone(),
                time(change.unix_ms),
                person::shown(&change.author_name, &change.author),
                effect_cell(change, lines_max),
                reason,
            ]
        });
        let rows = rows.collect();
        Ok(out.table(&["REVISION", "CHANGE", "TIME", "AUTHOR", "EDITS", "REASON"], rows)?)
    })
}
