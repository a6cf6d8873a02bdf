//! Filter mode: returns the visible part of a range instead of allowing or denying the whole range.
//!
//! ```text
//!   requested  |------------------------------|
//!   allowed       |--whole--|   |- - glob - -|         minus the denied intervals
//!   returned      k k k k k       k     k              as if no other keys existed, also in the count
//! ```
//!
//! The response contains only visible keys and does not reveal how many others exist.

use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Order, Range, RangeReply, Target};
use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::compile::{CompiledRights, IntervalSet, Table};
use crate::scope::Interval;

/// A part of a range in which keys may be visible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisibleRange {
    pub range: KeyRange,
    /// Whether all keys of the part are visible. If not, check each key with [`is_visible`].
    pub complete: bool,
}

/// Returns the parts of a range on which a verb is allowed and not denied: disjoint, ascending.
pub fn filter(
    rights: &CompiledRights,
    verb: Verb,
    space: Space,
    range: &KeyRange,
) -> Vec<VisibleRange> {
    let requested = Interval::of(range);
    let Some(table) = rights.table(verb) else {
        return vec![];
    };
    if requested.is_empty() || table.deny.tenant_grant(space).is_some() {
        return vec![];
    }
    let allowed = if table.allow.tenant_grant(space).is_some() {
        vec![requested.clone()]
    } else {
        let spans = table.allow.spans(space);
        spans.map_or(vec![], |spans| spans.intersection(&requested))
    };
    let glob_only = glob_intervals(table, space, &requested, &allowed);
    let mut parts: Vec<VisibleRange> = [(allowed, true), (glob_only, false)]
        .into_iter()
        .flat_map(|(intervals, whole)| {
            without_denied(table, space, intervals)
                .into_iter()
                .map(move |interval| VisibleRange { range: interval.to_range(), complete: whole })
        })
        .collect();
    parts.sort_by(|a, b| a.range.start.cmp(&b.range.start));
    parts
}

/// Where a verb is allowed in a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowedPart {
    /// On all keys of this part.
    Range(KeyRange),
    /// On the keys that the pattern of the grant with this index matches.
    Pattern(u32),
}

/// Returns a part of a range on which a verb is allowed, if there is one.
pub fn allowed_part(
    rights: &CompiledRights,
    verb: Verb,
    space: Space,
    range: &KeyRange,
) -> Option<AllowedPart> {
    let parts = filter(rights, verb, space, range);
    if let Some(part) = parts.iter().find(|part| part.complete) {
        return Some(AllowedPart::Range(part.range.clone()));
    }
    let parts: Vec<Interval> = parts.iter().map(|part| Interval::of(&part.range)).collect();
    let mut globs = rights.table(verb)?.globs.iter();
    let glob = globs.find(|glob| {
        let mut shared = parts.iter().filter_map(|part| glob.interval.intersect(part));
        glob.space == space && shared.any(|keys| glob.pattern.can_match(&keys))
    })?;
    Some(AllowedPart::Pattern(glob.grant))
}

/// Returns the intervals in which only globs may allow keys.
fn glob_intervals(
    table: &Table,
    space: Space,
    requested: &Interval,
    allowed: &[Interval],
) -> Vec<Interval> {
    let globs = table.globs.iter().filter(|glob| glob.space == space);
    let overlapping =
        globs.filter_map(|glob| Some((glob.interval.intersect(requested)?, glob.grant)));
    let overlapping = IntervalSet::union(overlapping.collect());
    let allowed =
        IntervalSet::union(allowed.iter().map(|interval| (interval.clone(), 0)).collect());
    let remaining = overlapping.intervals().iter();
    remaining.flat_map(|interval| allowed.difference(interval)).collect()
}

fn without_denied(table: &Table, space: Space, intervals: Vec<Interval>) -> Vec<Interval> {
    match table.deny.spans(space) {
        None => intervals,
        Some(denied) => intervals.iter().flat_map(|interval| denied.difference(interval)).collect(),
    }
}

/// Whether one key is visible; for filtering keys that were already read.
pub fn is_visible(rights: &CompiledRights, verb: Verb, space: Space, key: &[u8]) -> bool {
    let Some(table) = rights.table(verb) else {
        return false;
    };
    let on = |index: &crate::compile::RegionIndex| {
        index.tenant_grant(space).is_some()
            || index.spans(space).is_some_and(|spans| spans.grant_at(key).is_some())
    };
    (on(&table.allow) || table.glob_at(space, key).is_some()) && !on(&table.deny)
}

/// The verbs that a read requires on every key it returns.
pub fn required_verbs(range: &Range) -> &'static [Verb] {
    if !range.count_only && !range.keys_only {
        return &[Verb::Read];
    }
    // An order by value reveals something about the values.
    if range.target == Target::Value { &[Verb::List, Verb::Read] } else { &[Verb::List] }
}

/// Reads a range as if the keys that the caller may not see did not exist. Count, order and limit are those of a store
/// without them.
pub fn read(
    view: &dyn View,
    rights: &CompiledRights,
    range: &Range,
) -> Result<RangeReply, Rejection> {
    let verbs = required_verbs(range);
    let [first, others @ ..] = verbs else {
        return view.range(range);
    };
    let parts = filter(rights, *first, range.space, &range.range);
    let whole = |part: &VisibleRange| part.complete && others.is_empty();
    if parts.is_empty() {
        // An invalid revision is reported even if no key is visible.
        let nothing = KeyRange::single(range.range.start.clone());
        view.range(&Range { range: nothing, count_only: true, ..range.clone() })?;
        return Ok(RangeReply::default());
    }
    if let [only] = parts.as_slice()
        && whole(only)
    {
        return view.range(&Range { range: only.range.clone(), ..range.clone() });
    }
    let mut kvs = vec![];
    let mut count = 0;
    for part in &parts {
        let (found, counted) = read_part(view, rights, range, part, whole(part))?;
        count += counted;
        kvs.extend(found);
    }
    if range.count_only {
        kvs.clear();
    }
    let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0);
    // As in etcd: without an order, the limit is applied before the sort.
    let cut_first = range.order == Order::Unordered && range.bounds.is_off();
    let mut more = false;
    let mut cut = |kvs: &mut Vec<_>| {
        more |= limit.is_some_and(|limit| kvs.len() > limit);
        kvs.truncate(limit.unwrap_or(usize::MAX));
    };
    if cut_first {
        cut(&mut kvs);
    }
    sort(&mut kvs, range);
    cut(&mut kvs);
    if range.keys_only {
        for kv in &mut kvs {
            kv.value = bytes::Bytes::new();
        }
    }
    Ok(RangeReply { kvs, more, count }.into_page(range))
}

/// Returns the visible keys of a part in key order, with their values if the sort needs them, and the number of visible
/// keys regardless of the revision bounds.
fn read_part(
    view: &dyn View,
    rights: &CompiledRights,
    range: &Range,
    part: &VisibleRange,
    whole: bool,
) -> Result<(Vec<meridian_core::kv::KeyValue>, i64), Rejection> {
    let plain = Range {
        range: part.range.clone(),
        limit: 0,
        page_bytes: 0,
        order: Order::Unordered,
        target: Target::Key,
        keys_only: range.keys_only && range.target != Target::Value,
        ..range.clone()
    };
    if whole {
        let reply = view.range(&plain)?;
        return Ok((reply.kvs, reply.count));
    }
    let unbounded = Range {
        count_only: false,
        keys_only: plain.keys_only || plain.count_only,
        bounds: meridian_core::kv::RevisionBounds::default(),
        ..plain
    };
    let mut kvs = view.range(&unbounded)?.kvs;
    kvs.retain(|kv| {
        let mut verbs = required_verbs(range).iter();
        verbs.all(|verb| is_visible(rights, *verb, range.space, &kv.key))
    });
    let count = i64::try_from(kvs.len()).unwrap_or(i64::MAX);
    kvs.retain(|kv| range.bounds.is_off() || range.bounds.admit(kv));
    Ok((kvs, count))
}

/// Sorts like the store: stable over key order.
fn sort(kvs: &mut [meridian_core::kv::KeyValue], range: &Range) {
    let number = |kv: &meridian_core::kv::KeyValue| match range.target {
        Target::Version => kv.version,
        Target::Create => kv.create_revision,
        Target::Mod => kv.mod_revision,
        Target::Key | Target::Value => 0,
    };
    kvs.sort_by(|a, b| {
        let ordering = match range.target {
            Target::Key => a.key.cmp(&b.key),
            Target::Value => a.value.cmp(&b.value),
            Target::Version | Target::Create | Target::Mod => number(a).cmp(&number(b)),
        };
        if range.order == Order::Descend { ordering.reverse() } else { ordering }
    });
}
