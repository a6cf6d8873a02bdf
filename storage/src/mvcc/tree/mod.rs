//! A persistent ordered map: a copy-on-write B+tree.
//!
//! ```text
//!                     [ fences  f1 | f2 ]              fence f: all keys to the left are < f,
//!                     /        |        \              all keys to the right are >= f
//!             w=7    /    w=5  |         \   w=6
//!        [e e e e e e e]  [e e e e e]  [e e e e e e]   leaves hold the entries, in order
//! ```
//!
//! - A clone increments one reference count and never changes afterwards: a writer copies the nodes on the path to its
//!   change, unless they are not shared ([`Arc::make_mut`]). So readers hold a root and never wait.
//! - Every child stores the [`Weight`] of its subtree. So the weight of a range takes O(log n), and an iteration with a
//!   filter ([`Filter`]) skips subtrees without matching entries.
//! - Leaves are short ([`LEAF_MAX`]): copying a leaf increments the reference count of each entry, and with a million
//!   keys each of these increments is a cache miss. Copies of inner nodes share their fences.
//!
//! An entry contains its own key. The tree stores no second copy of it, only shortened fences and heads of eight bytes
//! ([`sorted`]), so that a search follows few pointers.

mod edit;
mod iter;
mod replace;
mod sorted;

use std::ops::Bound;
use std::sync::Arc;

use meridian_core::revision::Revision;

pub use iter::{Ascend, Descend, Filter};
pub use sorted::Head;

use sorted::{Keyed, Sorted};

/// The maximum number of entries in a leaf.
const LEAF_MAX: usize = 16;
/// The maximum number of children of an inner node.
const INNER_MAX: usize = 16;
/// A leaf with fewer entries than this after a removal is merged with a neighbour, if both fit in one leaf.
const LEAF_MIN: usize = 5;
/// Like [`LEAF_MIN`], for the children of inner nodes.
const INNER_MIN: usize = 5;

/// What the filters need to know about the entries of a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weight {
    /// Counted entries (for slots: keys that exist).
    pub counted: u32,
    /// Marked entries (for slots: those from which compaction may remove versions).
    pub marked: u32,
    /// No entry has changed after this revision. It is only an upper bound, because removing entries does not lower it.
    pub changed: Revision,
}

impl Weight {
    /// The weight of a counted, unmarked entry.
    pub const ONE: Self = Self { counted: 1, marked: 0, changed: 0 };

    fn plus(self, other: Self) -> Self {
        Self {
            counted: self.counted + other.counted,
            marked: self.marked + other.marked,
            changed: self.changed.max(other.changed),
        }
    }

    /// `other` is part of `self`, so the result cannot be negative.
    fn minus(self, other: Self) -> Self {
        Self {
            counted: self.counted.saturating_sub(other.counted),
            marked: self.marked.saturating_sub(other.marked),
            changed: self.changed,
        }
    }
}

/// An entry of a tree.
pub trait Entry: Clone {
    /// The part of the key that is stored beside the entry: `u64` if the key is a separate allocation, `()` if it is
    /// part of the entry.
    type Head: Head;

    /// The key that determines the order.
    fn key(&self) -> &[u8];

    /// The weight of this entry. It may only change through [`Tree::edit`].
    fn weight(&self) -> Weight;
}

/// An ordered map with cheap clones.
#[derive(Clone)]
pub struct Tree<E: Entry> {
    root: Option<Arc<Node<E>>>,
}

#[derive(Clone)]
enum Node<E: Entry> {
    /// Never empty.
    Leaf(Sorted<LeafEntry<E>>),
    Inner(Inner<E>),
}

/// An entry in a leaf.
#[derive(Clone)]
struct LeafEntry<E: Entry>(E);

impl<E: Entry> Keyed for LeafEntry<E> {
    type Head = E::Head;

    fn key(&self) -> &[u8] {
        self.0.key()
    }
}

#[derive(Clone)]
struct Inner<E: Entry> {
    /// One fewer than children; fence `i` separates the children `i` and `i + 1`.
    fences: Arc<Sorted<Fence>>,
    /// Never empty.
    children: Vec<Child<E>>,
}

/// The shortest key that separates two neighbours: all keys to the left are less than it, all keys to the right are
/// not.
#[derive(Clone, Debug)]
struct Fence(Arc<[u8]>);

impl Fence {
    /// `below` must be less than `at`.
    fn between(below: &[u8], at: &[u8]) -> Self {
        let shared = below.iter().zip(at).take_while(|(b, a)| b == a).count();
        Self(Arc::from(at.get(..=shared).unwrap_or(at)))
    }
}

impl Keyed for Fence {
    type Head = u64;

    fn key(&self) -> &[u8] {
        &self.0
    }
}

#[derive(Clone)]
struct Child<E: Entry> {
    node: Arc<Node<E>>,
    weight: Weight,
}

impl<E: Entry> Default for Tree<E> {
    fn default() -> Self {
        Self { root: None }
    }
}

impl<E: Entry> std::fmt::Debug for Tree<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tree").field("weight", &self.weight()).finish()
    }
}

impl<E: Entry> Tree<E> {
    /// Creates an empty tree.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether the tree has no entries.
    pub fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// The weight of all entries. O(children of the root).
    pub fn weight(&self) -> Weight {
        self.root.as_ref().map_or(Weight::default(), |root| root.weight())
    }

    /// Returns the entry with this key.
    pub fn get(&self, key: &[u8]) -> Option<&E> {
        let mut node = self.root.as_deref()?;
        loop {
            match node {
                Node::Leaf(entries) => {
                    let found = entries.items().get(entries.find(key)?)?;
                    return Some(&found.value.0);
                }
                Node::Inner(inner) => node = &inner.children.get(inner.child_for(key))?.node,
            }
        }
    }

    /// The weight of all entries between two bounds. O(log n).
    pub fn weight_within(&self, lower: Bound<&[u8]>, upper: Bound<&[u8]>) -> Weight {
        let whole = match upper {
            Bound::Unbounded => self.weight(),
            Bound::Included(key) => self.weight_before(key, true),
            Bound::Excluded(key) => self.weight_before(key, false),
        };
        let before = match lower {
            Bound::Unbounded => Weight::default(),
            Bound::Included(key) => self.weight_before(key, false),
            Bound::Excluded(key) => self.weight_before(key, true),
        };
        whole.minus(before)
    }

    /// The weight of all entries less than `key`, including the entry with this key if `inclusive`.
    fn weight_before(&self, key: &[u8], inclusive: bool) -> Weight {
        let mut sum = Weight::default();
        let mut next = self.root.as_deref();
        while let Some(node) = next {
            next = match node {
                Node::Leaf(entries) => {
                    let before = entries.items().iter().take(entries.rank(key, inclusive));
                    sum = before.fold(sum, |sum, item| sum.plus(item.value.0.weight()));
                    None
                }
                Node::Inner(inner) => {
                    let at = inner.child_for(key);
                    sum = total(sum, inner.children.iter().take(at));
                    inner.children.get(at).map(|child| &*child.node)
                }
            };
        }
        sum
    }

    /// Builds a tree from entries in ascending order without duplicate keys.
    pub fn from_ascending(entries: impl IntoIterator<Item = E>) -> Self {
        /// Nodes are not filled completely, so that the first writes after loading need no split.
        const LEAF_FILL: usize = LEAF_MAX - 2;
        const INNER_FILL: usize = INNER_MAX - 2;

        let mut level: Vec<Child<E>> = vec![];
        let mut fences: Vec<Fence> = vec![];
        let mut entries = entries.into_iter().peekable();
        while entries.peek().is_some() {
            let mut leaf = Sorted::new(entries.by_ref().take(LEAF_FILL).map(LeafEntry));
            leaf.shrink();
            if let (Some(last), Some(next)) = (leaf.last(), entries.peek()) {
                fences.push(Fence::between(last.key(), next.key()));
            }
            level.push(Node::Leaf(leaf).into_child());
        }
        while level.len() > 1 {
            let mut above = Vec::with_capacity(level.len() / INNER_FILL + 1);
            let mut fences_above = vec![];
            let mut nodes = level.into_iter().peekable();
            let mut between = fences.into_iter();
            while nodes.peek().is_some() {
                let children: Vec<Child<E>> = nodes.by_ref().take(INNER_FILL).collect();
                let own = Sorted::new(between.by_ref().take(children.len() - 1));
                fences_above.extend(between.next());
                above.push(Node::Inner(Inner { fences: Arc::new(own), children }).into_child());
            }
            level = above;
            fences = fences_above;
        }
        Self { root: level.pop().map(|child| child.node) }
    }
}

fn total<'a, E: Entry + 'a>(sum: Weight, children: impl Iterator<Item = &'a Child<E>>) -> Weight {
    children.fold(sum, |sum, child| sum.plus(child.weight))
}

impl<E: Entry> Node<E> {
    fn into_child(self) -> Child<E> {
        let weight = self.weight();
        Child { node: Arc::new(self), weight }
    }

    /// The sum of the weights of all entries or children.
    fn weight(&self) -> Weight {
        let zero = Weight::default();
        match self {
            Self::Leaf(entries) => {
                entries.items().iter().fold(zero, |sum, item| sum.plus(item.value.0.weight()))
            }
            Self::Inner(inner) => total(zero, inner.children.iter()),
        }
    }
}

impl<E: Entry> Inner<E> {
    /// The index of the child that `key` belongs to.
    fn child_for(&self, key: &[u8]) -> usize {
        self.fences.rank(key, true)
    }
}

#[cfg(test)]
mod tests;
