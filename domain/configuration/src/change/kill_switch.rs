//! The permission to switch flags off, and to do nothing else: that of `meridian:flag-stopper`.
//!
//! It replaces `write` and `bypass` for a change that only has such edits. The guard then accepts the change only as the exception
//! `kill-switch`, so it cannot pass approvals for a document that refers to the flag.

use std::sync::Arc;

use meridian_access::builtin::KILL_SWITCH_PATH;
use meridian_access::compile::CompiledRights;
use meridian_access::decide::is_allowed;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;

use crate::change::set::{ChangeSet, Edit};
use crate::paths::{layer_path, path};
use crate::value::Value;

/// The permissions with which a caller commits a change that they could not commit otherwise; `None` if they have none of this kind, or
/// do not need them.
pub(super) fn required(set: &ChangeSet, rights: &CompiledRights) -> Option<Requirements> {
    if set.edits.is_empty() || !set.owner.is_empty() || !set.files.is_empty() {
        return None;
    }
    let (mut narrow, mut usual) = (Requirements::new(), Requirements::new());
    for edit in &set.edits {
        let Edit::SetPath { layer, pointer, value } = edit else { return None };
        if layer.document.as_str() != meridian_flags::DOCUMENT || !is_off(pointer.steps(), value) {
            return None;
        }
        narrow.push(path(Verb::Bypass, format!("{KILL_SWITCH_PATH}{}", layer_path(layer))));
        usual.push(path(Verb::Write, layer_path(layer)));
        usual.extend(set.break_glass.then(|| path(Verb::Bypass, layer_path(layer))));
    }
    (is_allowed(rights, &narrow) && !is_allowed(rights, &usual)).then_some(narrow)
}

/// Whether a value at a path of the document with the flags switches one off.
pub(super) fn is_off(steps: &[Arc<str>], value: &Value) -> bool {
    let steps: Vec<&str> = steps.iter().map(|step| &**step).collect();
    matches!(
        (steps.as_slice(), value),
        (["flags", _, "enabled"], Value::Bool(false)) | (["flags", _, "killed"], Value::Bool(true))
    )
}
