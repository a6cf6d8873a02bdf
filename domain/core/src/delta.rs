//! The difference between two versions of some bytes, as the pieces from which the later one is put together.
//!
//! ```text
//!   {"a":10,"b":2}  -->  {"a":25,"b":2}       copy 5 bytes from 0, "25", copy 7 bytes from 7
//! ```
//!
//! Unlike the patches of compressors, successive deltas can be joined without the bytes that they describe. So the last of a thousand
//! versions costs one copy of its bytes, and not a thousand.

use std::collections::HashMap;

use bytes::Bytes;

use crate::encoding;

/// The length of the blocks by which unchanged parts are recognised, in bytes.
const BLOCK_BYTES: usize = 32;

/// A part of the later version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// Bytes of the earlier version.
    Copy {
        from: u64,
        length: u64,
    },
    New(Bytes),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delta {
    pub pieces: Vec<Piece>,
}

encoding! {
    enum Piece { 0 => Copy { from, length }, 1 => New(bytes) }
    struct Delta { pieces }
}

impl Piece {
    fn length(&self) -> u64 {
        match self {
            Self::Copy { length, .. } => *length,
            Self::New(bytes) => bytes.len() as u64,
        }
    }

    /// `skipped + length` is within the piece.
    fn part(&self, skipped: u64, length: u64) -> Option<Self> {
        Some(match self {
            Self::Copy { from, .. } => Self::Copy { from: from.checked_add(skipped)?, length },
            Self::New(bytes) => {
                Self::New(bytes.slice(skipped as usize..(skipped + length) as usize))
            }
        })
    }
}

impl Delta {
    /// Takes linear time. The result is small for edits and moves, but not always the smallest.
    pub fn between(old: &[u8], new: &[u8]) -> Self {
        let start = common_start(old, new);
        let (old_rest, new_rest) = (old.split_at(start).1, new.split_at(start).1);
        let end = common_end(old_rest, new_rest);
        let [old_middle, new_middle] = [old_rest, new_rest].map(|it| it.split_at(it.len() - end).0);

        let mut delta = Self::default();
        delta.push_copy(0, start);
        delta.push_matches(start, old_middle, new_middle);
        delta.push_copy(old.len() - end, end);
        delta
    }

    /// Describes `new` by the parts of `old`, which begins at `offset` of the earlier version.
    fn push_matches(&mut self, offset: usize, old: &[u8], mut new: &[u8]) {
        // Configuration repeats itself, so only a block that occurs once says where a part comes from.
        let mut places: HashMap<&[u8], Option<usize>> = HashMap::new();
        for (number, block) in old.as_chunks::<BLOCK_BYTES>().0.iter().enumerate() {
            places.entry(block).and_modify(|at| *at = None).or_insert(Some(number * BLOCK_BYTES));
        }

        let known = |(at, block): (usize, &[u8])| Some((at, (*places.get(block)?)?));
        while let Some((in_new, in_old)) = new.windows(BLOCK_BYTES).enumerate().find_map(known) {
            let ((new_head, new_tail), (old_head, old_tail)) =
                (new.split_at(in_new), old.split_at(in_old));
            let (before, after) =
                (common_end(old_head, new_head), common_start(old_tail, new_tail));
            self.push_new(new_head.split_at(in_new - before).0);
            self.push_copy(offset + in_old - before, before + after);
            new = new_tail.split_at(after).1;
        }
        self.push_new(new);
    }

    fn push_copy(&mut self, from: usize, length: usize) {
        if length > 0 {
            self.pieces.push(Piece::Copy { from: from as u64, length: length as u64 });
        }
    }

    fn push_new(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.pieces.push(Piece::New(Bytes::copy_from_slice(bytes)));
        }
    }

    /// The length of the later version, in bytes.
    pub fn result_length(&self) -> u64 {
        self.pieces.iter().map(Piece::length).fold(0, u64::saturating_add)
    }

    /// The later version. `None` if the delta does not fit `old`, or if the result would be longer than `bytes_max`.
    pub fn apply(&self, old: &[u8], bytes_max: usize) -> Option<Bytes> {
        let total = usize::try_from(self.result_length()).ok().filter(|it| *it <= bytes_max)?;
        let mut new = Vec::with_capacity(total);
        for piece in &self.pieces {
            new.extend_from_slice(match piece {
                Piece::Copy { from, length } => {
                    old.get(usize::try_from(*from).ok()?..)?.get(..*length as usize)?
                }
                Piece::New(bytes) => bytes,
            });
        }
        Some(new.into())
    }

    /// One delta for successive ones. `None` if there are none, or if one does not fit its predecessor.
    pub fn join(successive: &[Self]) -> Option<Self> {
        // In halves, because adding one after the other would copy the growing result each time.
        match successive.split_at(successive.len() / 2) {
            ([], rest) => rest.first().cloned(),
            (earlier, later) => Self::join(earlier)?.then(&Self::join(later)?),
        }
    }

    fn then(&self, next: &Self) -> Option<Self> {
        let mut starts = vec![0_u64];
        for piece in &self.pieces {
            starts.push(starts.last()?.checked_add(piece.length())?);
        }

        let mut pieces = vec![];
        for piece in &next.pieces {
            let Piece::Copy { mut from, mut length } = *piece else {
                pieces.push(piece.clone());
                continue;
            };
            while length > 0 {
                let number = starts.partition_point(|start| *start <= from) - 1;
                let (source, skipped) = (self.pieces.get(number)?, from - starts.get(number)?);
                let taken = length.min(source.length() - skipped);
                pieces.push(source.part(skipped, taken)?);
                (from, length) = (from + taken, length - taken);
            }
        }
        Some(Self { pieces })
    }
}

/// Slices of this length are compared at once, which is many times faster than their single bytes.
const STRIDE_BYTES: usize = 256;

fn common_start(one: &[u8], other: &[u8]) -> usize {
    let strides = one.as_chunks::<STRIDE_BYTES>().0.iter().zip(other.as_chunks::<STRIDE_BYTES>().0);
    let known = strides.take_while(|(a, b)| a == b).count() * STRIDE_BYTES;
    let [one, other] = [one, other].map(|it| it.split_at(known).1.iter());
    known + one.zip(other).take_while(|(a, b)| a == b).count()
}

fn common_end(one: &[u8], other: &[u8]) -> usize {
    let strides = one.rchunks_exact(STRIDE_BYTES).zip(other.rchunks_exact(STRIDE_BYTES));
    let known = strides.take_while(|(a, b)| a == b).count() * STRIDE_BYTES;
    let [one, other] = [one, other].map(|it| it.split_at(it.len() - known).0.iter().rev());
    known + one.zip(other).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn flags(share: impl Fn(usize) -> usize) -> Vec<u8> {
        let flag = |n| {
            format!(
                r#""f{n}":{{"description":"Shows a feature","owner":"team","split":{}}}"#,
                share(n)
            )
        };
        (0..500).map(flag).collect::<Vec<_>>().join(",").into_bytes()
    }

    #[test]
    fn distant_edits_of_repetitive_text_need_few_pieces() {
        let (old, new) = (flags(|_| 10), flags(|n| if n % 200 == 7 { 100 } else { 10 }));
        let delta = Delta::between(&old, &new);
        let added = delta.pieces.iter().filter(|it| matches!(it, Piece::New(_))).map(Piece::length);
        assert!(delta.pieces.len() < 20 && added.sum::<u64>() < 100, "{delta:?}");
        assert_eq!(delta.apply(&old, new.len()).unwrap(), new);
    }

    #[test]
    fn a_delta_of_other_bytes_is_refused() {
        let copy = |from, length| Delta { pieces: vec![Piece::Copy { from, length }] };
        for wrong in [copy(2, 2), copy(u64::MAX, 1), copy(1, u64::MAX)] {
            assert_eq!(wrong.apply(b"abc", 100), None);
            assert_eq!(Delta::join(&[copy(0, 3), wrong]), None);
        }
        assert_eq!(copy(0, 3).apply(b"abc", 2), None);
    }

    proptest! {
        #[test]
        fn joined_deltas_give_the_last_version(
            first in prop::collection::vec(0..4_u8, 0..900),
            edits in prop::collection::vec((0..900_usize, 0..60_usize, prop::collection::vec(0..4_u8, 0..40), any::<bool>()), 1..9),
        ) {
            let (mut last, mut deltas) = (first.clone(), vec![]);
            for (at, removed, added, is_moved) in edits {
                let (mut next, at) = (last.clone(), at.min(last.len()));
                next.splice(at..last.len().min(at + removed), added);
                next.rotate_left(if is_moved { at / 2 } else { 0 });
                deltas.push(Delta::between(&last, &next));
                last = next;
            }
            prop_assert_eq!(Delta::join(&deltas).unwrap().apply(&first, last.len()).unwrap(), last);
        }
    }
}
