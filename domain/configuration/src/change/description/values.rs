//! The facts about a document and its values.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use meridian_core::text::shorten;

use super::{Action, Detail, Fact, STATEMENTS_MAX, Subject, counted, flags};
use crate::change::description::diff::{Difference, diff};
use crate::change::description::sensitive::masked_path;
use crate::name::{Application, Document};
use crate::pointer::Pointer;
use crate::value::{Object, Value};

/// A value before and after a write.
pub(super) type Sides<'v> = [Option<&'v Value>; 2];

/// The maximum number of values that the sentence about a new document lists.
const LISTED_MAX: usize = 3;
/// The maximum length of a path in a sentence, in characters.
pub(super) const PATH_CHARS_MAX: usize = 200;

/// Whether values are what programs get, or only the part that one layer has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Effective,
    Layer,
}

/// At least one fact about a document that has changed.
pub(super) fn of_document(
    application: Option<&Application>,
    document: &Document,
    sides @ [before, after]: Sides<'_>,
    origin: Origin,
    detail: &Detail,
) -> Vec<Fact> {
    let about = Fact::about(Subject::Document, application, document.as_str());
    let whole =
        about.whole(&format!("document {}", about.full_name()), Action::between(before, after));
    let found = match (before, after) {
        _ if document.as_str() == meridian_flags::DOCUMENT => {
            flags::of_document(&about, sides, origin, detail)
        }
        (None, Some(new)) if origin == Origin::Effective => {
            return vec![Fact { tail: content(new, detail), ..whole }];
        }
        (Some(_), None) if origin == Origin::Effective => vec![],
        _ => of_values(&about, &Pointer::root(), sides, detail),
    };
    if !found.is_empty() {
        return found;
    }
    let tail = match before.zip(after).filter(|(before, after)| before == after) {
        Some((before, after)) if before.is_identical(after) => ": only comments or layout",
        Some(_) => ": only the order of its values",
        None => "",
    };
    vec![Fact { tail: tail.into(), ..whole }]
}

/// The values of a new document, or their number.
fn content(document: &Value, detail: &Detail) -> String {
    if document.is_leaf() {
        return String::new();
    }
    let leaves = document.leaves();
    let each = leaves.iter().map(|(at, value)| {
        let shown = detail.show(at, value);
        (leaves.len() <= LISTED_MAX && !shown.is_empty()).then(|| format!("{} = {shown}", path(at)))
    });
    match each.collect::<Option<Vec<_>>>() {
        Some(values) => format!(": {}", values.join(", ")),
        None => format!(": {}", counted(leaves.len(), "value")),
    }
}

/// One fact for each value that differs. `sides` are the values at `at`.
pub(super) fn of_values(
    document: &Fact,
    at: &Pointer,
    sides: Sides<'_>,
    detail: &Detail,
) -> Vec<Fact> {
    let each = differences(at, sides, detail).into_iter().map(|leaf| {
        let path = path(&leaf.pointer);
        let label = format!("{} {path}", document.full_name());
        let about = Fact { subject: Subject::Value, ..document.of_part(&path) };
        let sides = [leaf.before.as_ref(), leaf.after.as_ref()];
        of_value(&about, &format!("{}:", label.trim_end()), &leaf.pointer, sides, detail)
    });
    each.collect()
}

/// The first leaves that differ. For those who may read lists, one edited element stands for its list.
pub(super) fn differences(at: &Pointer, sides: Sides<'_>, detail: &Detail) -> Vec<Difference> {
    let ([before, after], mut found) = (sides, vec![]);
    for leaf in diff(before, after) {
        if found.len() > STATEMENTS_MAX {
            break;
        }
        // An empty object is a leaf, but its first or last member is the news.
        if sides.iter().all(|side| side.and_then(|it| it.at(&leaf.pointer)?.as_object()).is_some())
        {
            continue;
        }
        let pointer = at.join(&leaf.pointer);
        match only_edited_element(&leaf).filter(|_| detail.is_complete()) {
            Some((index, sides)) => {
                found.extend(differences(&pointer.child(&index.to_string()), sides, detail));
            }
            None => found.push(Difference { pointer, ..leaf }),
        }
    }
    found
}

fn only_edited_element(leaf: &Difference) -> Option<(usize, Sides<'_>)> {
    let (Some(Value::List(old)), Some(Value::List(new))) = (&leaf.before, &leaf.after) else {
        return None;
    };
    let mut edited = old.iter().zip(new.iter()).enumerate().filter(|(_, (old, new))| old != new);
    let (index, (before, after)) = edited.next()?;
    (old.len() == new.len() && edited.next().is_none())
        .then_some((index, [Some(before), Some(after)]))
}

/// The fact about one value. Of lists that are not shown, it counts the elements.
pub(super) fn of_value(
    about: &Fact,
    label: &str,
    at: &Pointer,
    sides: Sides<'_>,
    detail: &Detail,
) -> Fact {
    let mut fact = about.transition(label, sides.map(|side| Some(detail.show(at, side?))));
    if let [Some(Value::List(old)), Some(Value::List(new))] = sides
        && (fact.before.is_empty() || fact.after.is_empty())
        && detail.allows(at, "")
    {
        let [old, new] = [old, new].map(|list| list.iter().collect::<BTreeSet<_>>());
        let (added, removed) = (new.difference(&old).count(), old.difference(&new).count());
        if added + removed > 0 {
            fact.tail = format!(" ({} added, {removed} removed)", counted(added, "element"));
        }
    }
    fact
}

/// The members in which two objects differ.
pub(super) fn changed_members(sides: Sides<'_>) -> impl Iterator<Item = (&str, Sides<'_>)> {
    static NONE: LazyLock<Object> = LazyLock::new(Object::default);
    let [old, new] = sides.map(|side| side.and_then(Value::as_object).unwrap_or(&NONE));
    let each = old.zip(new).map(|(name, sides)| (&**name, sides));
    each.filter(|(_, [before, after])| before != after).take(STATEMENTS_MAX + 1)
}

pub(super) fn member_names(value: Option<&Value>) -> Vec<&str> {
    value.and_then(Value::as_object).into_iter().flatten().map(|(name, _)| &**name).collect()
}

pub(super) fn below<'v>(sides: Sides<'v>, name: &str) -> Sides<'v> {
    sides.map(|side| side?.step(name))
}

pub(super) fn path(at: &Pointer) -> String {
    shorten(&masked_path(at).to_string(), PATH_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::format::json;

    #[test]
    fn a_message_has_only_short_and_harmless_values() {
        let long = format!("\"{}\"", "x".repeat(200));
        for (path, before, after, expected) in [
            ("/max", "5", "7", "5 → 7"),
            ("/mode", "", r#""fast""#, r#""fast" (new)"#),
            ("/mode", "true", "", "removed (was true)"),
            ("/hosts", "[1]", "[2]", "changed (1 element added, 1 removed)"),
            ("/text", "1", &long, "changed"),
            ("/db/password", r#""""#, r#""kq8Zr2vL0pXw""#, "changed"),
            ("/db/password", r#""kq8Zr2vL0pXw""#, "", "removed"),
            ("/url", "", r#""postgres://shop:kq8Zr2vL@db/shop""#, "added"),
        ] {
            let [before, after] = [before, after].map(|text| json::read(text.as_bytes()).ok());
            let (about, at) =
                (Fact::about(Subject::Value, None, ""), Pointer::parse(path).unwrap());
            let sentence = |detail| {
                let fact = of_value(&about, "", &at, [before.as_ref(), after.as_ref()], &detail);
                format!("{}{}", fact.head.trim_start(), fact.tail)
            };
            assert_eq!(sentence(Detail::Harmless(std::sync::Arc::default())), expected);
            assert!(["added", "changed", "removed"].contains(&&*sentence(Detail::Paths)), "{path}");
        }
    }
}
