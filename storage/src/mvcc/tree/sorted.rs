//! A short sorted array of items with keys, which is searched almost without following pointers.
//!
//! ```text
//!   skip = 14                       head: the 8 bytes after the common prefix of all keys
//!   "/registry/pods/ns-007/web-1"   [  "/ns-007/"  ] -> ...
//!   "/registry/pods/ns-009/web-1"   [  "/ns-009/"  ] -> ...
//!                  ^skip
//! ```
//!
//! The keys of a store are scattered in memory, so reading a key costs one or two cache misses; and most keys have a
//! common prefix. Therefore each item stores a *head*, and complete keys are compared only if the heads are equal. A
//! search reads one key for the common prefix and one at the end.

/// An item with a key.
pub(super) trait Keyed: Clone {
    type Head: Head;
    fn key(&self) -> &[u8];
}

/// A part of the key that is stored beside the item. Heads sort like their keys, but different keys may have equal
/// heads.
pub trait Head: Copy + Ord + std::fmt::Debug {
    /// Whether the head contains any bytes of the key.
    const HAS_BYTES: bool;
    /// The head of `key` after its first `skip` bytes.
    fn of(key: &[u8], skip: usize) -> Self;
}

impl Head for u64 {
    const HAS_BYTES: bool = true;

    fn of(key: &[u8], skip: usize) -> Self {
        let rest = key.get(skip..).unwrap_or_default();
        if let Some(head) = rest.first_chunk::<8>() {
            return Self::from_be_bytes(*head);
        }
        let mut padded = [0; 8];
        for (target, byte) in padded.iter_mut().zip(rest) {
            *target = *byte;
        }
        Self::from_be_bytes(padded)
    }
}

/// For keys that are part of the item, which need no separate head.
impl Head for () {
    const HAS_BYTES: bool = false;

    fn of(_: &[u8], _: usize) {}
}

/// Items in ascending order of their keys, without duplicates.
#[derive(Debug)]
pub(super) struct Sorted<T: Keyed> {
    /// The length of the common prefix of all keys, or less.
    skip: u32,
    items: Vec<Item<T>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Item<T: Keyed> {
    head: T::Head,
    pub(super) value: T,
}

impl<T: Keyed> Clone for Sorted<T> {
    fn clone(&self) -> Self {
        // Copying an item increments a reference count beside its key, which waits for the cache miss of each. Reads wait together.
        std::hint::black_box(self.items.iter().map(|item| item.value.key().len()).sum::<usize>());
        // Items that contain their keys are rarely replaced. So a copy usually gets another item, and has room for it.
        let room = usize::from(!T::Head::HAS_BYTES);
        let mut items = Vec::with_capacity(self.items.len() + room);
        items.extend_from_slice(&self.items);
        Self { skip: self.skip, items }
    }
}

impl<T: Keyed> Sorted<T> {
    /// Creates an array from values in ascending order.
    pub(super) fn new(values: impl Iterator<Item = T>) -> Self {
        let items = values.map(|value| Item { head: T::Head::of(&[], 0), value }).collect();
        let mut sorted = Self { skip: u32::MAX, items };
        sorted.update_heads();
        sorted
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn items(&self) -> &[Item<T>] {
        &self.items
    }

    pub(super) fn first(&self) -> Option<&T> {
        self.items.first().map(|item| &item.value)
    }

    pub(super) fn last(&self) -> Option<&T> {
        self.items.last().map(|item| &item.value)
    }

    pub(super) fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        self.items.get_mut(at).map(|item| &mut item.value)
    }

    /// The number of keys less than `key`, or less than or equal to it if `inclusive`.
    pub(super) fn rank(&self, key: &[u8], inclusive: bool) -> usize {
        let skip = self.skip as usize;
        let Some(first) = self.items.first() else {
            return 0;
        };
        let shared = first.value.key().get(..skip).unwrap_or_default();
        match key.get(..skip).unwrap_or(key).cmp(shared) {
            std::cmp::Ordering::Less => return 0,
            std::cmp::Ordering::Greater => return self.items.len(),
            std::cmp::Ordering::Equal => {}
        }
        self.rank_after_prefix(key, inclusive)
    }

    fn rank_after_prefix(&self, key: &[u8], inclusive: bool) -> usize {
        let head = T::Head::of(key, self.skip as usize);
        self.items.partition_point(|item| {
            let order = item.head.cmp(&head).then_with(|| item.value.key().cmp(key));
            if inclusive { order.is_le() } else { order.is_lt() }
        })
    }

    /// The index of `key`, if it exists.
    pub(super) fn find(&self, key: &[u8]) -> Option<usize> {
        // For a key without the common prefix this returns an arbitrary index, and the comparison below fails.
        let at = self.rank_after_prefix(key, false);
        let item = self.items.get(at)?;
        (item.value.key() == key).then_some(at)
    }

    /// Inserts a value at the index `at`, which must be its position in the order.
    pub(super) fn insert(&mut self, at: usize, value: T) {
        if self.items.len() == self.items.capacity() {
            // Grow by little: most arrays are copied with their exact length before they grow again.
            self.items.reserve_exact(2);
        }
        let skip = self.skip as usize;
        let fits = self.items.first().is_some_and(|first| {
            let shared = first.value.key().get(..skip);
            shared.is_some() && shared == value.key().get(..skip)
        });
        let head = T::Head::of(value.key(), skip);
        self.items.insert(at, Item { head, value });
        if !fits {
            self.update_heads();
        }
    }

    pub(super) fn remove(&mut self, at: usize) -> T {
        self.items.remove(at).value
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        self.items.pop().map(|item| item.value)
    }

    /// Removes and returns the items from index `at`.
    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let mut items = Vec::with_capacity(self.items.len() - at + 1);
        items.extend(self.items.drain(at..));
        let mut right = Self { skip: self.skip, items };
        // Often no more keys follow on the left. `shrink_to_fit` would let the allocator keep a block of up to twice the size.
        let mut left = Vec::with_capacity(at);
        left.append(&mut self.items);
        self.items = left;
        right.update_heads();
        self.update_heads();
        right
    }

    /// Appends items that are greater than all others.
    pub(super) fn append(&mut self, right: &Self) {
        self.items.extend_from_slice(&right.items);
        // The heads of the two arrays may skip different prefixes.
        self.skip = u32::MAX;
        self.update_heads();
    }

    /// Appends a value that is greater than all others.
    pub(super) fn push(&mut self, value: T) {
        self.insert(self.items.len(), value);
    }

    /// Releases unused capacity.
    pub(super) fn shrink(&mut self) {
        self.items.shrink_to_fit();
    }

    /// Sets `skip` to the length of the common prefix and updates the heads.
    fn update_heads(&mut self) {
        let skip = match (self.items.first(), self.items.last()) {
            (Some(first), Some(last)) if T::Head::HAS_BYTES => {
                let pairs = first.value.key().iter().zip(last.value.key());
                pairs.take_while(|(a, b)| a == b).count() as u32
            }
            _ => 0,
        };
        if skip != self.skip {
            self.skip = skip;
            for item in &mut self.items {
                item.head = T::Head::of(item.value.key(), skip as usize);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    struct Word(Vec<u8>);

    impl Keyed for Word {
        type Head = u64;

        fn key(&self) -> &[u8] {
            &self.0
        }
    }

    fn word() -> impl Strategy<Value = Vec<u8>> {
        let tail =
            proptest::collection::vec(prop_oneof![Just(0u8), Just(b'a'), Just(255u8)], 0..12);
        (prop_oneof![Just(""), Just("aa"), Just("aaaaaaaaaa")], tail)
            .prop_map(|(begin, tail)| [begin.as_bytes(), &tail].concat())
    }

    proptest! {
        #[test]
        fn a_search_by_heads_finds_what_a_search_by_keys_finds(
            words in proptest::collection::btree_set(word(), 0..40),
            inserted in proptest::collection::vec(word(), 0..10),
            queries in proptest::collection::vec(word(), 20),
            cut in any::<prop::sample::Index>(),
        ) {
            let mut sorted = Sorted::new(words.iter().map(|w| Word(w.clone())));
            let mut plain: Vec<Vec<u8>> = words.into_iter().collect();
            for word in inserted {
                if let Err(at) = plain.binary_search(&word) {
                    plain.insert(at, word.clone());
                    prop_assert_eq!(sorted.rank(&word, false), at);
                    sorted.insert(at, Word(word));
                }
            }
            if !plain.is_empty() {
                let at = cut.index(plain.len());
                let mut right = sorted.split_off(at);
                if at % 2 == 0 {
                    right.remove(0);
                    plain.remove(at);
                }
                sorted.append(&right);
            }
            for key in queries.iter().chain(&plain) {
                prop_assert_eq!(sorted.find(key), plain.binary_search(key).ok());
                prop_assert_eq!(sorted.rank(key, false), plain.partition_point(|p| p < key));
                prop_assert_eq!(sorted.rank(key, true), plain.partition_point(|p| p <= key));
            }
        }
    }
}
