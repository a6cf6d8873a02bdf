//! Iterators over a tree between two bounds, ascending or descending.
//!
//! An iterator stores the path of inner nodes and a slice of the current leaf. A step allocates nothing; for any tree
//! that fits in memory, the path needs no allocation either.

use std::ops::Bound;

use meridian_core::revision::Revision;
use smallvec::SmallVec;

use super::sorted::{Item, Sorted};
use super::{Child, Entry, Inner, LeafEntry, Node, Tree, Weight};

/// The inner nodes above a leaf. Up to six levels (16^6 leaves) are stored without an allocation.
type Path<'a, E> = SmallVec<std::slice::Iter<'a, Child<E>>, 6>;

/// The entries that an iterator returns. Subtrees without matching entries are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter {
    /// All entries.
    All,
    /// Counted entries, see [`Weight::counted`].
    Counted,
    /// Marked entries, see [`Weight::marked`].
    Marked,
    /// Entries that have changed after a revision, see [`Weight::changed`].
    ChangedAfter(Revision),
}

impl Filter {
    pub(super) fn matches(self, weight: Weight) -> bool {
        match self {
            Self::All => true,
            Self::Counted => weight.counted > 0,
            Self::Marked => weight.marked > 0,
            Self::ChangedAfter(revision) => weight.changed > revision,
        }
    }
}

/// An iterator in ascending order.
pub struct Ascend<'a, E: Entry> {
    path: Path<'a, E>,
    leaf: std::slice::Iter<'a, Item<LeafEntry<E>>>,
    upper: Bound<&'a [u8]>,
    only: Filter,
    /// Whether the current leaf is the last one before the upper bound.
    last: bool,
}

/// An iterator in descending order.
pub struct Descend<'a, E: Entry> {
    path: Path<'a, E>,
    leaf: std::slice::Iter<'a, Item<LeafEntry<E>>>,
    lower: Bound<&'a [u8]>,
    only: Filter,
    /// Whether the current leaf is the last one before the lower bound.
    last: bool,
}

impl<E: Entry> Tree<E> {
    /// Iterates over the entries between two bounds, ascending.
    pub fn ascend<'a>(
        &'a self,
        lower: Bound<&[u8]>,
        upper: Bound<&'a [u8]>,
        only: Filter,
    ) -> Ascend<'a, E> {
        let mut walk =
            Ascend { path: Path::new(), leaf: [].iter(), upper, only, last: self.is_empty() };
        let mut next = self.root.as_deref();
        while let Some(node) = next {
            next = match node {
                Node::Leaf(entries) => {
                    let begin = below(entries, lower);
                    walk.enter(entries, begin);
                    None
                }
                Node::Inner(inner) => {
                    let at = child_at(inner, lower, 0);
                    walk.path.push(inner.children.get(at + 1..).unwrap_or_default().iter());
                    inner.children.get(at).map(|child| &*child.node)
                }
            };
        }
        walk
    }

    /// Iterates over the entries between two bounds, descending.
    pub fn descend<'a>(
        &'a self,
        lower: Bound<&'a [u8]>,
        upper: Bound<&[u8]>,
        only: Filter,
    ) -> Descend<'a, E> {
        let mut walk =
            Descend { path: Path::new(), leaf: [].iter(), lower, only, last: self.is_empty() };
        let mut next = self.root.as_deref();
        while let Some(node) = next {
            next = match node {
                Node::Leaf(entries) => {
                    let end = not_above(entries, upper);
                    walk.enter(entries, end);
                    None
                }
                Node::Inner(inner) => {
                    let at = child_at(inner, upper, inner.children.len().saturating_sub(1));
                    walk.path.push(inner.children.get(..at).unwrap_or_default().iter());
                    inner.children.get(at).map(|child| &*child.node)
                }
            };
        }
        walk
    }

    /// Iterates over all entries, ascending.
    pub fn iter(&self) -> Ascend<'_, E> {
        self.ascend(Bound::Unbounded, Bound::Unbounded, Filter::All)
    }
}

impl<'a, E: Entry> IntoIterator for &'a Tree<E> {
    type Item = &'a E;
    type IntoIter = Ascend<'a, E>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// The index of the child that contains a bound; `open` if there is no bound.
pub(super) fn child_at<E: Entry>(inner: &Inner<E>, bound: Bound<&[u8]>, open: usize) -> usize {
    match bound {
        Bound::Unbounded => open,
        Bound::Included(key) | Bound::Excluded(key) => inner.child_for(key),
    }
}

/// The number of entries before a lower bound.
pub(super) fn below<E: Entry>(entries: &Sorted<LeafEntry<E>>, lower: Bound<&[u8]>) -> usize {
    match lower {
        Bound::Unbounded => 0,
        Bound::Included(key) => entries.rank(key, false),
        Bound::Excluded(key) => entries.rank(key, true),
    }
}

/// The number of entries up to an upper bound.
pub(super) fn not_above<E: Entry>(entries: &Sorted<LeafEntry<E>>, upper: Bound<&[u8]>) -> usize {
    match upper {
        Bound::Unbounded => entries.len(),
        Bound::Included(key) => entries.rank(key, true),
        Bound::Excluded(key) => entries.rank(key, false),
    }
}

impl<'a, E: Entry> Ascend<'a, E> {
    /// Continues with `entries[begin..]`, up to the upper bound.
    fn enter(&mut self, entries: &'a Sorted<LeafEntry<E>>, begin: usize) {
        let end = not_above(entries, self.upper);
        self.last = end < entries.len();
        self.leaf = entries.items().get(begin..end).unwrap_or_default().iter();
    }

    /// Moves to the next leaf with matching entries. Returns whether there is one.
    fn next_leaf(&mut self) -> bool {
        while let Some(level) = self.path.last_mut() {
            let only = self.only;
            let Some(child) = level.find(|child| only.matches(child.weight)) else {
                self.path.pop();
                continue;
            };
            match &*child.node {
                Node::Inner(inner) => self.path.push(inner.children.iter()),
                Node::Leaf(entries) => {
                    self.enter(entries, 0);
                    return true;
                }
            }
        }
        false
    }
}

impl<'a, E: Entry> Iterator for Ascend<'a, E> {
    type Item = &'a E;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            for Item { value: LeafEntry(entry), .. } in self.leaf.by_ref() {
                if self.only == Filter::All || self.only.matches(entry.weight()) {
                    return Some(entry);
                }
            }
            if self.last || !self.next_leaf() {
                self.last = true;
                return None;
            }
        }
    }
}

impl<'a, E: Entry> Descend<'a, E> {
    /// Continues backwards with `entries[..end]`, down to the lower bound.
    fn enter(&mut self, entries: &'a Sorted<LeafEntry<E>>, end: usize) {
        let begin = below(entries, self.lower);
        self.last = begin > 0;
        self.leaf = entries.items().get(begin..end).unwrap_or_default().iter();
    }

    /// Moves to the previous leaf with matching entries. Returns whether there is one.
    fn next_leaf(&mut self) -> bool {
        while let Some(level) = self.path.last_mut() {
            let only = self.only;
            let Some(child) = level.rfind(|child| only.matches(child.weight)) else {
                self.path.pop();
                continue;
            };
            match &*child.node {
                Node::Inner(inner) => self.path.push(inner.children.iter()),
                Node::Leaf(entries) => {
                    self.enter(entries, entries.len());
                    return true;
                }
            }
        }
        false
    }
}

impl<'a, E: Entry> Iterator for Descend<'a, E> {
    type Item = &'a E;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            while let Some(Item { value: LeafEntry(entry), .. }) = self.leaf.next_back() {
                if self.only == Filter::All || self.only.matches(entry.weight()) {
                    return Some(entry);
                }
            }
            if self.last || !self.next_leaf() {
                self.last = true;
                return None;
            }
        }
    }
}
