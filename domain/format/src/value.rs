//! Values: the internal representation of documents, independent of their file format.
//!
//! ```text
//!   null  bool  number  text  [list]  {object}
//! ```
//!
//! The representation is canonical: members of an object are sorted by the bytes of their names, and names are unique.
//! A number is its literal, so `1.10` and a 30-digit id do not change; two numbers are equal if their literals are
//! equal.
//!
//! An object also knows the order in which its members were written ([`Object::in_order`]), because some programs take the first
//! route that matches. `==`, `Ord` and `Hash` ignore it, as JSON Schema does; [`Value::is_identical`] does not.
//!
//! A *leaf* is a value that merging replaces as a whole: everything except an object with members. A list is one leaf.
//!
//! Copies of a value share its objects until one is edited, and an object remembers its size. So editing, comparing and measuring a
//! document of 10,000 flags only visits the objects on the path of the edit.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use crate::pointer::Pointer;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    /// In a layer, it removes the value of lower layers.
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    Text(Arc<str>),
    List(Vec<Value>),
    Object(Object),
}

/// A number as its JSON literal (RFC 8259, section 6).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Number(Arc<str>);

impl Number {
    /// Parses a JSON literal. None if it is malformed or longer than [`meridian_core::limits::NUMBER_BYTES_MAX`].
    pub fn parse(literal: &str) -> Option<Self> {
        let fits = literal.len() <= meridian_core::limits::NUMBER_BYTES_MAX;
        (fits && is_literal(literal.as_bytes())).then(|| Self(literal.into()))
    }

    pub fn literal(&self) -> &str {
        &self.0
    }

    /// Whether programs that parse and print the number return the same literal.
    ///
    /// This is true for `8080` and `0.25`. It is false for `1.10` (1.1), `1e3` (1000), `-0` and integers of more than
    /// 64 bits: if their exact text matters, they must be text.
    pub fn is_plain(&self) -> bool {
        let literal = self.literal();
        if literal.contains('.') {
            // `to_string` returns the shortest decimal text of the number, without an exponent.
            return literal.parse::<f64>().is_ok_and(|number| number.to_string() == literal);
        }
        let signed = literal.parse::<i64>().map(|number| number.to_string());
        let unsigned = literal.parse::<u64>().map(|number| number.to_string());
        signed.or(unsigned).is_ok_and(|text| text == literal)
    }
}

impl From<i64> for Number {
    fn from(number: i64) -> Self {
        Self(number.to_string().into())
    }
}

impl From<u64> for Number {
    fn from(number: u64) -> Self {
        Self(number.to_string().into())
    }
}

/// Whether bytes are a JSON number: `-? (0 | [1-9][0-9]*) (. [0-9]+)? ([eE] [+-]? [0-9]+)?`.
fn is_literal(bytes: &[u8]) -> bool {
    let digits = |bytes: &[u8]| bytes.iter().take_while(|b| b.is_ascii_digit()).count();
    let rest = bytes.strip_prefix(b"-").unwrap_or(bytes);
    let whole = digits(rest);
    let Some((first, after)) = rest.split_at_checked(whole) else {
        return false;
    };
    if whole == 0 || (whole > 1 && first.first() == Some(&b'0')) {
        return false;
    }
    let mut rest = after;
    if let Some(fraction) = rest.strip_prefix(b".") {
        let length = digits(fraction);
        if length == 0 {
            return false;
        }
        rest = fraction.get(length..).unwrap_or_default();
    }
    if let Some(exponent) = rest.strip_prefix(b"e").or_else(|| rest.strip_prefix(b"E")) {
        let unsigned =
            exponent.strip_prefix(b"+").or_else(|| exponent.strip_prefix(b"-")).unwrap_or(exponent);
        return !unsigned.is_empty() && digits(unsigned) == unsigned.len();
    }
    rest.is_empty()
}

/// The name of the member with the own value of an object. Properties and key-value stores allow `a = x` together with
/// `a.b = 1`, which becomes `{"a": {"": "x", "b": 1}}`.
pub const OWN_VALUE: &str = "";

/// A name with its value.
pub type Member = (Arc<str>, Value);

/// The members of an object, with unique names.
#[derive(Clone, Default)]
pub struct Object(Arc<Shared>);

#[derive(Clone, Debug, Default)]
struct Shared {
    /// Sorted by the bytes of their names.
    members: Vec<Member>,
    /// `None` if they were written in this order. The box keeps objects small.
    order: Option<Box<Order>>,
    outline: OnceLock<Outline>,
    /// The result of [`Value::sorted`], if that differs.
    sorted: OnceLock<Object>,
}

/// What is known about a value and all values in it.
#[derive(Clone, Copy, Debug)]
struct Outline {
    nodes: u32,
    leaves: u32,
    depth: u16,
    is_sorted: bool,
    has_special_member: bool,
}

impl Outline {
    const SINGLE: Self =
        Self { nodes: 1, leaves: 1, depth: 1, is_sorted: true, has_special_member: false };

    fn around<'v>(values: impl Iterator<Item = &'v Value>) -> Self {
        values.map(Value::outline).fold(Self { leaves: 0, ..Self::SINGLE }, |all, one| Self {
            nodes: all.nodes.saturating_add(one.nodes),
            leaves: all.leaves.saturating_add(one.leaves),
            depth: all.depth.max(one.depth.saturating_add(1)),
            is_sorted: all.is_sorted && one.is_sorted,
            has_special_member: all.has_special_member || one.has_special_member,
        })
    }
}

/// The order in which the members of an object were written.
#[derive(Clone, Debug)]
struct Order {
    /// For each member a number, which is larger for later ones. Removed members leave gaps.
    ranks: Vec<u32>,
    /// Larger than all ranks.
    end: u32,
}

impl Object {
    /// Creates an object from members in their written order. The error is the first duplicate name.
    pub fn from_members(members: Vec<Member>) -> Result<Self, Arc<str>> {
        if members.is_sorted_by(|(a, _), (b, _)| a < b) {
            return Ok(Self::new(members, None));
        }
        let mut ranked: Vec<(Member, u32)> = members.into_iter().zip(0..).collect();
        ranked.sort_by(|((a, _), _), ((b, _), _)| a.cmp(b));
        let (members, ranks): (Vec<Member>, Vec<u32>) = ranked.into_iter().unzip();
        let duplicate = members.windows(2).find_map(|pair| match pair {
            [(a, _), (b, _)] if a == b => Some(Arc::clone(a)),
            _ => None,
        });
        match duplicate {
            Some(name) => Err(name),
            None => Ok(Self::from_ranked(members, ranks)),
        }
    }

    /// Creates an object from members that are sorted and unique.
    pub fn from_sorted(members: Vec<Member>) -> Self {
        Self::new(members, None)
    }

    fn new(members: Vec<Member>, order: Option<Box<Order>>) -> Self {
        debug_assert!(members.is_sorted_by(|(a, _), (b, _)| a < b));
        Self(Arc::new(Shared { members, order, ..Shared::default() }))
    }

    /// The members for an edit. Other copies of the object keep theirs.
    fn edit(&mut self) -> &mut Shared {
        let own = Arc::make_mut(&mut self.0);
        (own.outline, own.sorted) = Default::default();
        own
    }

    fn outline(&self) -> Outline {
        *self.0.outline.get_or_init(|| {
            let mut outline = Outline::around(self.iter().map(|(_, value)| value));
            outline.leaves = outline.leaves.max(1);
            outline.is_sorted &= self.0.order.is_none();
            outline.has_special_member |= self.own_value().is_some()
                || self.iter().any(|(_, value)| matches!(value, Value::Null));
            outline
        })
    }

    /// Whether it has, at any depth, a member with a meaning for merging: a `null` or an [`OWN_VALUE`].
    pub fn has_special_member(&self) -> bool {
        self.outline().has_special_member
    }

    /// The members of two objects side by side, sorted by name.
    pub fn zip<'o>(
        &'o self,
        other: &'o Self,
    ) -> impl Iterator<Item = (&'o Arc<str>, [Option<&'o Value>; 2])> {
        let (mut own, mut others) = (self.iter(), other.iter());
        std::iter::from_fn(move || {
            let order = match (own.as_slice(), others.as_slice()) {
                ([(a, _), ..], [(b, _), ..]) if Arc::ptr_eq(a, b) => Ordering::Equal,
                ([(a, _), ..], [(b, _), ..]) => a.cmp(b),
                ([], _) => Ordering::Greater,
                (_, []) => Ordering::Less,
            };
            let one = if order.is_le() { own.next() } else { None };
            let other = if order.is_ge() { others.next() } else { None };
            Some((&one.or(other)?.0, [one.map(|it| &it.1), other.map(|it| &it.1)]))
        })
    }

    /// As [`Self::from_sorted`], with a number for each member that is larger for those that were written later.
    pub fn from_ranked(members: Vec<Member>, ranks: Vec<u32>) -> Self {
        let end = ranks.iter().max().map_or(0, |last| last.saturating_add(1));
        let order = (!ranks.is_sorted()).then(|| Box::new(Order { ranks, end }));
        Self::new(members, order)
    }

    /// An object with the same order and other values. `members` has the names of [`Self::iter`].
    #[must_use]
    pub fn with_members(&self, members: Vec<Member>) -> Self {
        debug_assert_eq!(members.len(), self.len());
        Self::new(members, self.0.order.clone())
    }

    fn find(&self, name: &str) -> Result<usize, usize> {
        self.0.members.binary_search_by(|(held, _)| (**held).cmp(name))
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.members.get(self.find(name).ok()?).map(|(_, value)| value)
    }

    /// A number below [`Self::ranks_end`] that is larger for members that were written later.
    pub fn rank(&self, name: &str) -> Option<u32> {
        let at = self.find(name).ok()?;
        self.0.order.as_ref().map_or(Some(at as u32), |order| order.ranks.get(at).copied())
    }

    pub fn ranks_end(&self) -> u32 {
        self.0.order.as_ref().map_or(self.len() as u32, |order| order.end)
    }

    /// The value of the member [`OWN_VALUE`].
    pub fn own_value(&self) -> Option<&Value> {
        // The empty name sorts first.
        let (name, value) = self.0.members.first()?;
        (**name == *OWN_VALUE).then_some(value)
    }

    /// Sets a member and returns its previous value. A new member follows the others, but [`OWN_VALUE`] precedes them.
    pub fn set(&mut self, name: &str, value: Value) -> Option<Value> {
        let at = match self.find(name) {
            Ok(at) => {
                return self
                    .edit()
                    .members
                    .get_mut(at)
                    .map(|(_, held)| std::mem::replace(held, value));
            }
            Err(at) => at,
        };
        if self.0.order.is_none() && at < self.len() && name != OWN_VALUE {
            let end = self.ranks_end();
            self.edit().order = Some(Box::new(Order { ranks: (0..end).collect(), end }));
        }
        if let Some(order) = &mut self.edit().order {
            // Equal ranks are in the order of their names.
            order.ranks.insert(at, if name == OWN_VALUE { 0 } else { order.end });
            order.end = order.end.saturating_add(1);
        }
        self.edit().members.insert(at, (name.into(), value));
        None
    }

    /// Removes a member and returns its value.
    pub fn remove(&mut self, name: &str) -> Option<Value> {
        let at = self.find(name).ok()?;
        if let Some(order) = &mut self.edit().order {
            order.ranks.remove(at);
        }
        Some(self.edit().members.remove(at).1)
    }

    fn get_mut(&mut self, name: &str) -> Option<&mut Value> {
        let at = self.find(name).ok()?;
        self.edit().members.get_mut(at).map(|(_, value)| value)
    }

    /// All members, sorted by name.
    pub fn iter(&self) -> std::slice::Iter<'_, Member> {
        self.0.members.iter()
    }

    /// All members in the order in which they were written.
    pub fn in_order(&self) -> impl Iterator<Item = &Member> {
        let places = self.0.order.as_ref().map(|order| {
            let mut places: Vec<usize> = (0..self.len()).collect();
            places.sort_by_key(|at| order.ranks.get(*at));
            places
        });
        (0..self.len()).filter_map(move |index| match &places {
            Some(places) => self.0.members.get(*places.get(index)?),
            None => self.0.members.get(index),
        })
    }

    pub fn len(&self) -> usize {
        self.0.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.members.is_empty()
    }
}

impl std::fmt::Debug for Object {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.in_order().map(|(name, value)| (name, value))).finish()
    }
}

impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.members == other.0.members
    }
}

impl Eq for Object {}

impl PartialOrd for Object {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Object {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.members.cmp(&other.0.members)
    }
}

impl Hash for Object {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.members.hash(state);
    }
}

impl<'a> IntoIterator for &'a Object {
    type Item = &'a (Arc<str>, Value);
    type IntoIter = std::slice::Iter<'a, (Arc<str>, Value)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl Value {
    pub fn text(text: &str) -> Self {
        Self::Text(text.into())
    }

    /// Creates an object without members.
    pub fn empty() -> Self {
        Self::Object(Object::default())
    }

    pub fn as_object(&self) -> Option<&Object> {
        match self {
            Self::Object(object) => Some(object),
            _ => None,
        }
    }

    /// Whether two values are equal, and have their members in the same order.
    pub fn is_identical(&self, other: &Self) -> bool {
        match (self, other) {
            _ if std::ptr::eq(self, other) => true,
            (Self::Object(one), Self::Object(other)) if Arc::ptr_eq(&one.0, &other.0) => true,
            (Self::List(one), Self::List(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(a, b)| a.is_identical(b))
            }
            (Self::Object(one), Self::Object(other)) => {
                let mut pairs = one.in_order().zip(other.in_order());
                one.len() == other.len() && pairs.all(|(a, b)| a.0 == b.0 && a.1.is_identical(&b.1))
            }
            _ => self == other,
        }
    }

    /// The same value with the objects of an earlier version wherever they are identical.
    #[must_use]
    pub fn sharing(&self, earlier: &Self) -> Self {
        match (self, earlier) {
            _ if self.is_identical(earlier) => earlier.clone(),
            (Self::Object(new), Self::Object(old)) => {
                let members = new.zip(old).filter_map(|(name, [new, old])| {
                    let new = new?;
                    Some((
                        Arc::clone(name),
                        old.map_or_else(|| new.clone(), |old| new.sharing(old)),
                    ))
                });
                Self::Object(new.with_members(members.collect()))
            }
            _ => self.clone(),
        }
    }

    /// The same value with all members in the order of their names.
    #[must_use]
    pub fn sorted(&self) -> Self {
        match self {
            Self::List(list) => Self::List(list.iter().map(Self::sorted).collect()),
            Self::Object(object) if !object.outline().is_sorted => {
                let members = object.iter().map(|(name, value)| (Arc::clone(name), value.sorted()));
                Self::Object(
                    object.0.sorted.get_or_init(|| Object::from_sorted(members.collect())).clone(),
                )
            }
            other => other.clone(),
        }
    }

    /// Marks the content of a layer as flat names, as in properties: a value and the names below it do not replace each
    /// other if they are in different layers. The mark is an empty object without a name; merging omits it.
    pub fn mark_flat_names(&mut self) {
        if let Self::Object(object) = self
            && object.own_value().is_none()
        {
            object.set(OWN_VALUE, Self::empty());
        }
    }

    /// Removes the mark of [`Self::mark_flat_names`].
    pub fn unmark_flat_names(&mut self) {
        if let Self::Object(object) = self
            && object.own_value() == Some(&Self::empty())
        {
            object.remove(OWN_VALUE);
        }
    }

    /// The name of the mark if there is one ([`Self::mark_flat_names`]).
    pub fn flat_names(&self) -> Option<&Arc<str>> {
        let (name, value) = self.as_object()?.iter().next()?;
        (**name == *OWN_VALUE && *value == Self::empty()).then_some(name)
    }

    /// Whether merging replaces the value as a whole.
    pub fn is_leaf(&self) -> bool {
        !matches!(self, Self::Object(object) if !object.is_empty())
    }

    /// The type of the value with its article, for messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::Text(_) => "text",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
        }
    }

    /// The value at a pointer.
    pub fn at(&self, pointer: &Pointer) -> Option<&Self> {
        let mut found = self;
        for step in pointer.steps() {
            found = found.step(step)?;
        }
        Some(found)
    }

    /// The value after one step of a pointer.
    pub fn step(&self, step: &str) -> Option<&Self> {
        match self {
            Self::Object(object) => object.get(step),
            Self::List(list) => list.get(index(step)?),
            _ => None,
        }
    }

    /// Sets the value at a pointer and creates missing objects on the way. Returns false if a parent is neither an
    /// object nor a list with that index.
    pub fn set_at(&mut self, pointer: &Pointer, value: Self) -> bool {
        let mut at = self;
        for step in pointer.steps() {
            if matches!(at, Self::Null) {
                *at = Self::empty();
            }
            at = match at {
                Self::Object(object) => {
                    if object.get(step).is_none() {
                        object.set(step, Self::Null);
                    }
                    match object.get_mut(step) {
                        Some(member) => member,
                        None => return false,
                    }
                }
                Self::List(list) => match index(step).and_then(|index| list.get_mut(index)) {
                    Some(element) => element,
                    None => return false,
                },
                _ => return false,
            };
        }
        *at = value;
        true
    }

    /// Removes the value at a pointer, and objects that become empty. Returns whether there was a value.
    pub fn remove_at(&mut self, pointer: &Pointer) -> bool {
        fn remove(at: &mut Value, steps: &[Arc<str>]) -> bool {
            let Some((first, rest)) = steps.split_first() else {
                return false;
            };
            match at {
                Value::Object(object) if rest.is_empty() => object.remove(first).is_some(),
                Value::Object(object) => {
                    let Some(member) = object.get_mut(first) else {
                        return false;
                    };
                    let removed = remove(member, rest);
                    if removed && *member == Value::empty() {
                        object.remove(first);
                    }
                    removed
                }
                Value::List(list) => match index(first).filter(|index| *index < list.len()) {
                    Some(index) if rest.is_empty() => {
                        list.remove(index);
                        true
                    }
                    Some(index) => list.get_mut(index).is_some_and(|element| remove(element, rest)),
                    None => false,
                },
                _ => false,
            }
        }
        remove(self, pointer.steps())
    }

    /// All leaves with their pointers, in canonical order.
    pub fn leaves(&self) -> Vec<(Pointer, &Self)> {
        fn walk<'a>(value: &'a Value, at: &Pointer, found: &mut Vec<(Pointer, &'a Value)>) {
            match value {
                Value::Object(object) if !object.is_empty() => {
                    for (name, member) in object.iter() {
                        walk(member, &at.child(name), found);
                    }
                }
                leaf => found.push((at.clone(), leaf)),
            }
        }
        let mut found = vec![];
        walk(self, &Pointer::root(), &mut found);
        found
    }

    /// The number of values, including this one.
    pub fn nodes(&self) -> usize {
        self.outline().nodes as usize
    }

    /// The number of [`Self::leaves`].
    pub fn leaf_count(&self) -> usize {
        self.outline().leaves as usize
    }

    /// Whether it is known that [`Self::sorted`] changes nothing.
    pub fn is_sorted(&self) -> bool {
        self.outline().is_sorted
    }

    fn outline(&self) -> Outline {
        match self {
            Self::List(list) => Outline { leaves: 1, ..Outline::around(list.iter()) },
            Self::Object(object) => object.outline(),
            _ => Outline::SINGLE,
        }
    }

    /// The size of all texts, numbers and names, in bytes.
    pub fn bytes(&self) -> usize {
        let mut open = vec![self];
        let mut bytes = 0;
        while let Some(value) = open.pop() {
            bytes += value.own_bytes();
            match value {
                Self::List(list) => open.extend(list),
                Self::Object(object) => open.extend(object.iter().map(|(_, value)| value)),
                _ => {}
            }
        }
        bytes
    }

    /// The same without the values in a list or an object.
    pub fn own_bytes(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) | Self::List(_) => 0,
            Self::Number(number) => number.literal().len(),
            Self::Text(text) => text.len(),
            Self::Object(object) => object.iter().map(|(name, _)| name.len()).sum(),
        }
    }

    /// The nesting depth; one for a value without members or elements.
    pub fn depth(&self) -> usize {
        self.outline().depth.into()
    }
}

/// Parses the index of a list element: digits without leading zeros.
fn index(step: &str) -> Option<usize> {
    let plain = step == "0" || !step.starts_with('0');
    let digits = plain && step.bytes().all(|b| b.is_ascii_digit());
    digits.then(|| step.parse().ok()).flatten()
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Self::Number(value.into())
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Self {
        Self::text(value)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::json::read;

    fn at(pointer: &str) -> Pointer {
        Pointer::parse(pointer).unwrap()
    }

    #[test]
    fn numbers_are_those_of_json_and_keep_their_literal() {
        for good in ["0", "-0", "10", "1.10", "1e400", "-1.5E+3", "123456789012345678901234567890"]
        {
            assert_eq!(Number::parse(good).unwrap().literal(), good);
        }
        for bad in ["", "-", "01", "1.", ".5", "1e", "1e+", "+1", "0x10", "NaN", "1 ", "1a", "--1"]
        {
            assert!(Number::parse(bad).is_none(), "{bad}");
        }
        assert!(Number::parse(&"1".repeat(meridian_core::limits::NUMBER_BYTES_MAX + 1)).is_none());
    }

    #[test]
    fn numbers_keep_their_notation() {
        let is_plain = |text: &str| Number::parse(text).unwrap().is_plain();
        for plain in ["0", "-7", "8080", "0.25", "-1.5", "18446744073709551615"] {
            assert!(is_plain(plain), "{plain}");
        }
        for other in [
            "1.10",
            "1.0",
            "1e3",
            "1234e56",
            "-0",
            "1E400",
            "1.5e3",
            "18446744073709551616",
            "0.1234567890123456789",
        ] {
            assert!(!is_plain(other), "{other}");
        }
    }

    #[test]
    fn lists_and_empty_objects_are_leaves() {
        let value = read(br#"{"b":{"x":1,"y":[1,{"z":2}]},"a":{},"c":null}"#).unwrap();
        let leaves: Vec<String> = value.leaves().iter().map(|(p, _)| p.to_string()).collect();
        assert_eq!(leaves, ["/a", "/b/x", "/b/y", "/c"]);
        assert_eq!((value.nodes(), value.depth()), (9, 5));
    }

    #[test]
    fn removing_a_value_also_removes_empty_parents() {
        let mut value = Value::empty();
        assert!(value.set_at(&at("/a/b/c"), Value::from(1)));
        assert_eq!(value.at(&at("/a/b/c")), Some(&Value::from(1)));
        assert!(!value.set_at(&at("/a/b/c/d"), Value::from(2)));
        assert!(value.remove_at(&at("/a/b/c")));
        assert_eq!(value, Value::empty());
        assert!(!value.remove_at(&at("/a")));
        let mut list = read(br#"{"l":[1,2,{"x":3}]}"#).unwrap();
        assert!(list.set_at(&at("/l/0"), Value::from(9)) && list.remove_at(&at("/l/2/x")));
        assert!(!list.set_at(&at("/l/3"), Value::Null) && !list.set_at(&at("/l/00"), Value::Null));
        assert_eq!(list, read(br#"{"l":[9,2,{}]}"#).unwrap());
    }
}
