//! What a tenant loses or gets back in a swap, and its statements could hide among many others.
//!
//! A stop survives a swap. A flag that is only disabled in a layer does not. Flags are compared as
//! programs get them, because a switch can be inherited, overridden or behind a reference.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::name::TenantName;
use meridian_core::rejection::Rejection;
use meridian_secret_value::{Label, Selector, Versions};

use super::values::{Sides, below, changed_members};
use super::{Hint, HintKind, Selection, listed, rows};
use crate::change::impact::Effect;
use crate::change::switches;
use crate::key::{Key, RowKind};
use crate::layer::Target;
use crate::name::SecretName;
use crate::reader::{RowReader, Rows as _};
use crate::resolve::Resolver;
use crate::row::{ChangedRow, EnvironmentState};
use crate::stop::{Position, Switch, SwitchRow, SwitchState, is_stop};
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// The maximum number of hints about approvals, schemas and flags.
const LOSSES_MAX: usize = 190;

pub(crate) fn hint(kind: HintKind, text: String) -> Hint {
    Hint { kind, text, command: String::new() }
}

/// The hints about the visible rows and effects of a swap with the tenant `other`. `uncopied` are
/// the secrets that the documents need, and that the swap cannot copy.
pub(crate) fn hints(
    selection: &Selection<'_>,
    other: &TenantName,
    uncopied: &[SecretName],
) -> Vec<Hint> {
    let mut losses = lost_approvals(selection);
    losses.extend(lost_validation(selection));
    losses.extend(lost_switches(selection));
    losses.extend(arriving_stops(selection));
    if losses.len() > LOSSES_MAX {
        let more = losses.split_off(LOSSES_MAX).len();
        losses.push(hint(HintKind::SwitchedOn, format!("the swap has {more} more such effects")));
    }

    let rows = selection.rows.iter().map(|(_, row, _)| *row);
    let (lacking, others): (Vec<_>, Vec<_>) =
        rows.partition(|row| secret_name(row).is_some_and(|name| uncopied.contains(&name)));
    let secrets = [refusal(&lacking, other), returned_secrets(others.into_iter(), other)];
    secrets.into_iter().flatten().chain(losses).collect()
}

fn refusal(lacking: &[&ChangedRow], other: &TenantName) -> Option<Hint> {
    let names: Vec<SecretName> = lacking.iter().copied().filter_map(secret_name).collect();
    let text = format!(
        "the swap will be refused, because the documents of tenant {other} refer to secrets that \
         it cannot copy: {}; first run `meridian secret restore` for a deleted one, or `secret put`",
        listed(&names)
    );
    (!names.is_empty()).then(|| hint(HintKind::SwapRefused, text))
}

fn arriving_stops(selection: &Selection<'_>) -> Vec<Hint> {
    let each = selection.rows.iter().filter_map(|(key, row, detail)| {
        let Key::Switch(switch) = key else { return None };
        let text = format!(
            "the swap adds a stop of flag {} at {}, which also stays after an undo",
            switch.full_name(),
            switch.layer.place
        );
        (is_stop(row.after.as_ref()) && detail.is_complete()).then(|| hint(HintKind::Stopped, text))
    });
    each.collect()
}

/// The layers whose exception from a stop the swap ends, and those that its undo leaves covered.
/// `present` has the rows before or after the swap.
pub(crate) fn ended_exceptions(
    selection: &Selection<'_>,
    present: &RowReader<'_>,
) -> Result<Vec<Hint>, Rejection> {
    let visible = selection.rows.iter().filter(|(.., detail)| detail.is_complete());
    let visible: BTreeMap<_, _> =
        visible.map(|(key, row, _)| (key.encode(), (key, *row))).collect();
    let stopped = |switch: &Switch, text| Hint {
        kind: HintKind::Stopped,
        text: format!("flag {} {text}", switch.full_name()),
        command: switch.lifting_command(),
    };

    let mut found = vec![];
    for (key, row) in visible.values() {
        if let Key::Switch(switch) = key
            && let [_, Some(SwitchState { position: Position::Inherited, .. })] = rows::states(row)
        {
            let place = &switch.layer.place;
            let text = format!(
                "loses its own switch at {place}, so it is stopped there, also after an undo"
            );
            found.push(stopped(switch, text));
        }
    }

    let (resolver, all) = (Resolver::new(present), SwitchRow::all(present, None)?);
    for SwitchRow { switch, .. } in all.iter().filter(|it| it.state.position == Position::Inherited)
    {
        let Some((_, row)) = visible.get(&Key::Content(switch.layer.clone()).encode()) else {
            continue;
        };
        let [was_on, is_on] = rows::states::<Value>(row).map(|side| {
            side.is_some_and(|it| it.at(&switch.pointer()) == Some(&switch.field.value(true)))
        });
        let lower = switches::lower_stops(&resolver, &switch.layer, &all);
        if is_on && !was_on && lower.iter().any(|stop| stop.switch.is_like(switch)) {
            let place = &switch.layer.place;
            found.push(stopped(
                switch,
                format!("stays stopped at {place}, although that layer enables it"),
            ));
        }
    }
    found.truncate(LOSSES_MAX);
    Ok(found)
}

/// The secrets that arrive with their documents. Somebody may have destroyed them after a leak.
pub(crate) fn returned_secrets<'r>(
    rows: impl Iterator<Item = &'r ChangedRow>,
    other: &TenantName,
) -> Option<Hint> {
    let names: Vec<SecretName> = rows.filter_map(secret_name).collect();
    let text = format!(
        "the swap brings back these secrets from tenant {other}, because documents refer to them: \
         {}; replace those that were deleted on purpose",
        listed(&names)
    );
    (!names.is_empty()).then(|| hint(HintKind::SecretReturns, text))
}

fn secret_name(row: &ChangedRow) -> Option<SecretName> {
    match Key::decode(&row.key)? {
        Key::Secret(name) => Some(name),
        _ => None,
    }
}

/// The secrets that the swap with these rows leaves alone, although the tenants differ in them.
pub(crate) fn differing_secrets(
    [own, other]: [&RowReader<'_>; 2],
    rows: &[ChangedRow],
    visibility: Visibility<'_>,
) -> Result<Option<Hint>, Rejection> {
    let mut current: BTreeMap<SecretName, [Option<(u32, u64)>; 2]> = BTreeMap::new();
    for (reader, is_own) in [(own, true), (other, false)] {
        for (key, held) in reader.peek(&RowKind::Secret.prefix(), false)? {
            if visibility.row_disclosure(&key) != Disclosure::Hidden
                && let Key::Secret(name) = key
                && let Ok(version) = held.state::<Versions>()?.find(Selector::Label(Label::Current))
            {
                let [first, second] = current.entry(name).or_default();
                *(if is_own { first } else { second }) =
                    Some((version.number, version.created_unix_ms));
            }
        }
    }

    let returned: BTreeSet<SecretName> = rows.iter().filter_map(secret_name).collect();
    current.retain(|name, [own, other]| own != other && !returned.contains(name));
    let names: Vec<&SecretName> = current.keys().collect();
    let text = format!(
        "the swap leaves these secrets alone, although they differ in tenant {}: {}; \
         `meridian secret rollback` or `secret put` changes a value",
        other.view().tenant().name,
        listed(&names)
    );
    Ok((!names.is_empty()).then(|| hint(HintKind::SecretsStay, text)))
}

fn lost_approvals(selection: &Selection<'_>) -> Vec<Hint> {
    let each = selection.rows.iter().filter_map(|(key, row, detail)| {
        let Key::Environment(name) = key else { return None };
        let [before, after] = rows::states::<EnvironmentState>(row).map(|it| Some(it?.approvals));
        let moved = selection.impact.and_then(|impact| impact.weakened.get(name));
        let text = match moved.map_or((before?, after), |[old, new]| (*old, Some(*new))) {
            (1.., None) => format!("the swap removes the protected environment {name}"),
            (old, Some(new)) if new < old => {
                format!("the swap lowers the approvals of {name} from {old} to {new}")
            }
            _ => return None,
        };
        detail.is_complete().then(|| hint(HintKind::FewerApprovals, text))
    });
    each.collect()
}

/// No effective document shows that raw keys lose their schema.
fn lost_validation(selection: &Selection<'_>) -> Vec<Hint> {
    let bound = selection.rows.iter().filter(|(key, ..)| matches!(key, Key::RawBinding(_)));
    let each = bound.filter(|(_, row, _)| row.before.is_some()).map(|(key, row, _)| {
        let verb = if row.after.is_some() { "replaces" } else { "removes" };
        hint(HintKind::OtherValidation, format!("the swap {verb} the {key}"))
    });
    each.collect()
}

fn lost_switches(selection: &Selection<'_>) -> Vec<Hint> {
    let mut found: BTreeMap<String, BTreeSet<&Target>> = BTreeMap::new();
    for (Effect { application, document, target, before, after, .. }, detail) in
        &selection.documents
    {
        if document.as_str() == meridian_flags::DOCUMENT && detail.is_complete() {
            let flags = below([before.as_deref(), after.as_deref()], "flags");
            for (name, sides) in changed_members(flags) {
                for loss in switched_on(&format!("flag {application}/{name}"), sides) {
                    found.entry(loss).or_default().insert(target);
                }
            }
        }
    }

    let each = found.iter().map(|(loss, targets)| {
        // A whole environment includes its regions and selectors.
        let is_named = |target: &&&Target| {
            let whole = Target { environment: target.environment.clone(), ..Target::default() };
            ***target == whole || !targets.contains(&whole)
        };
        let names: Vec<String> = targets.iter().filter(is_named).map(|it| place(it)).collect();
        hint(HintKind::SwitchedOn, format!("the swap {loss} in {}", listed(&names)))
    });
    each.collect()
}

fn place(Target { environment, region, labels }: &Target) -> String {
    let name = environment.as_ref().map_or_else(|| "the defaults".into(), ToString::to_string);
    let region = region.iter().map(|region| format!(" (region {region})"));
    let labels = (!labels.is_empty()).then(|| format!(" (labels {labels})"));
    std::iter::once(name).chain(region).chain(labels).collect()
}

/// What of a flag is off before, and can reach users afterwards.
fn switched_on(flag: &str, sides: Sides<'_>) -> Vec<String> {
    match sides {
        [Some(before), None] if is_off(before) => {
            vec![format!("leaves {flag}, which is off, to the defaults of programs")]
        }
        [Some(before), Some(after)] if !is_off(after) => {
            let (old, new) = (rules(before, true), rules(after, false));
            let rules = old.intersection(&new).map(|rule| format!("enables rule {rule} of {flag}"));
            is_off(before).then(|| format!("switches {flag} on")).into_iter().chain(rules).collect()
        }
        _ => vec![],
    }
}

fn is_off(flag_or_rule: &Value) -> bool {
    flag_or_rule.step("enabled") == Some(&Value::Bool(false))
        || flag_or_rule.step("killed") == Some(&Value::Bool(true))
}

/// The names of the rules of a flag that are off, or of the others.
fn rules(flag: &Value, are_off: bool) -> BTreeSet<&str> {
    let Some(Value::List(all)) = flag.step("rules") else { return BTreeSet::new() };
    let names = all.iter().filter(|rule| is_off(rule) == are_off).map(|rule| rule.step("name"));
    let each = names.filter_map(|name| match name {
        Some(Value::Text(name)) => Some(&**name),
        _ => None,
    });
    each.collect()
}
