//! Validation of raw keys: puts of etcd's clients are checked against bound schemas.
//!
//! A put is validated against the present bindings of raw keys, which are configuration rows. The tenant's rules
//! revision guarantees that they do not change before the put is applied: a change that binds raw keys, or creates a
//! new version of a schema they are bound to, writes [`marker`] into the space `access`. Puts that were planned earlier
//! are then planned again. For a tenant without rules, the overhead is one comparison of integers.

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Put, Range};
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;

use crate::binding::rows::{KeyBindingState, SchemaRef};
use crate::binding::{CompiledSchema, plain_json};
use crate::format::{Format, properties};
use crate::key::{Key, KeySelector, RowKind};
use crate::reader::{Draft, RowReader, Rows};
use crate::rejection::{ChangeLimit, ConfigRejection, Violation};
use crate::resolve::Resolver;
use crate::row::{Row, RowState as _};

/// The key in the space `access` that is written whenever the bindings of raw keys or their schemas change.
pub fn marker() -> Bytes {
    Bytes::from_static(b"schemas")
}

/// Validates all puts in some operations, including both branches of nested transactions.
pub fn check_puts<'o>(
    view: &dyn View,
    ops: impl IntoIterator<Item = &'o Op>,
) -> Result<(), Rejection> {
    if view.rules_revision() == 0 {
        return Ok(());
    }
    let marker_range = Range::of(Space::ACCESS, KeyRange::single(marker()));
    if view.range(&marker_range)?.kvs.is_empty() {
        return Ok(());
    }
    let mut puts = vec![];
    for op in ops {
        collect_puts(op, &mut puts);
    }
    let reader = RowReader::of(view);
    let resolver = Resolver::new(&reader);
    let bound =
        view.range(&Range::of(Space::CONFIG, KeyRange::prefix(RowKind::RawBinding.prefix())))?;
    let mut all = vec![];
    for kv in &bound.kvs {
        let Some(Key::RawBinding(keys)) = Key::decode(&kv.key) else {
            return Err(ConfigRejection::Unreadable { what: "a key" }.into());
        };
        let mut selected = puts.iter().filter(|put| keys.contains(&put.key)).peekable();
        if selected.peek().is_none() {
            continue;
        }
        let state = KeyBindingState::decode(&Row::decode(&kv.value)?.state)?;
        let compiled = resolver.schemas().schema(&state.to)?;
        for put in selected {
            // A put without a value keeps the present value.
            if let Some(value) = &put.value {
                all.extend(violations(&compiled, &state, &put.key, value, true));
            }
        }
    }
    all.truncate(limits::VIOLATIONS_SHOWN_MAX);
    if all.is_empty() {
        return Ok(());
    }
    Err(ConfigRejection::Violations { all }.into())
}

/// As [`check_puts`], for both branches of a transaction.
pub fn check_txn(view: &dyn View, txn: &Txn) -> Result<(), Rejection> {
    check_puts(view, txn.success.iter().chain(&txn.failure))
}

fn collect_puts<'o>(op: &'o Op, puts: &mut Vec<&'o Put>) {
    match op {
        Op::Put(put) if put.space == Space::RAW => puts.push(put),
        Op::Txn(txn) => {
            for op in txn.success.iter().chain(&txn.failure) {
                collect_puts(op, puts);
            }
        }
        Op::Put(_) | Op::Delete(_) | Op::Range(_) => {}
    }
}

/// Validates the value of a key. Violations contain values only if `show` is set: only for the caller who puts the
/// value.
pub(super) fn violations(
    compiled: &CompiledSchema,
    state: &KeyBindingState,
    key: &[u8],
    value: &[u8],
    show: bool,
) -> Vec<Violation> {
    let violation = |path: String, rule: String, value: String| Violation {
        document: format!("key {}", key.escape_ascii()),
        target: "every environment".to_owned(),
        path,
        layer: String::new(),
        rule,
        value: if show { value } else { String::new() },
    };
    let parsed = match state.format {
        Format::Properties => properties::read_json_values(value),
        // Other programs read these values, and may not accept comments.
        Format::Json => crate::format::json::read(value),
        format => format.read(value),
    };
    let parsed = match parsed {
        Ok(parsed) => parsed,
        Err(fault) => {
            let rule = format!(
                "the value must be {} (schema {}): {fault}",
                state.format.name(),
                compiled.name
            );
            return vec![violation(String::new(), rule, String::new())];
        }
    };
    let json = match plain_json::from_value(&parsed) {
        Ok(json) => json,
        Err(at) => {
            let rule = ConfigRejection::NUMBER_TOO_LARGE.to_owned();
            return vec![violation(at.to_string(), rule, String::new())];
        }
    };
    let each = compiled.schema.check(&json).into_iter();
    each.map(|found| {
        let rule = format!("{} ({} of schema {})", found.message, found.rule, compiled.name);
        violation(found.path.into(), rule, found.value.into())
    })
    .collect()
}

/// Replaces the name of a key that the caller may not see.
const HIDDEN: &str = "a key you may not see";

/// The raw keys that a draft affects: it binds them, or changes their schema.
#[derive(Clone, Debug, Default)]
pub struct AffectedKeys {
    /// The keys with their new bindings.
    pub keys: Vec<(KeySelector, KeyBindingState)>,
    /// Whether a binding or its schema changes, also if a binding is removed.
    pub bindings_changed: bool,
}

/// Finds the raw keys that a draft affects.
pub fn affected_keys(draft: &Draft<'_, '_>) -> Result<AffectedKeys, Rejection> {
    let mut found = AffectedKeys::default();
    let mut schemas = vec![];
    for (bytes, held) in draft.changed() {
        match Key::decode(bytes) {
            Some(Key::RawBinding(keys)) => {
                found.bindings_changed = true;
                if let Some(held) = held {
                    found.keys.push((keys, held.state()?));
                }
            }
            Some(Key::Schema(name)) => schemas.push(name),
            Some(_) => {}
            None => return Err(ConfigRejection::Unreadable { what: "a key" }.into()),
        }
    }
    if schemas.is_empty() {
        return Ok(found);
    }
    for (key, held) in draft.scan(&RowKind::RawBinding.prefix())? {
        let Key::RawBinding(keys) = key else { continue };
        let state: KeyBindingState = held.state()?;
        let follows = matches!(&state.to, SchemaRef::Tenant(name, None) if schemas.contains(name));
        if follows && !found.keys.iter().any(|(held, _)| *held == keys) {
            found.bindings_changed = true;
            found.keys.push((keys, state));
        }
    }
    Ok(found)
}

/// Validates the stored values of affected raw keys against their new schemas. Violations contain no values, because
/// the author of a schema may not be allowed to read them. They contain only the names of keys that `may_see` allows.
pub fn check_stored(
    view: &dyn View,
    after: &Resolver<'_>,
    touched: &AffectedKeys,
    may_see: &dyn Fn(&Bytes) -> bool,
) -> Result<Vec<Violation>, Rejection> {
    let mut all = vec![];
    let mut remaining = limits::KEYS_CHECKED_MAX;
    for (keys, state) in &touched.keys {
        let compiled = after.schemas().schema(&state.to)?;
        let range = Range { limit: remaining as i64 + 1, ..Range::of(Space::RAW, keys.range()) };
        let found = view.range(&range)?.kvs;
        remaining = remaining.checked_sub(found.len()).ok_or(ConfigRejection::ChangeTooLarge {
            what: ChangeLimit::BoundKeys,
            limit: limits::KEYS_CHECKED_MAX,
        })?;
        for kv in found {
            view.spend(0)?;
            let mut found = violations(&compiled, state, &kv.key, &kv.value, false);
            if !found.is_empty() && !may_see(&kv.key) {
                for violation in &mut found {
                    HIDDEN.clone_into(&mut violation.document);
                }
            }
            let room = limits::VIOLATIONS_SHOWN_MAX.saturating_sub(all.len());
            all.extend(found.into_iter().take(room));
        }
    }
    Ok(all)
}
