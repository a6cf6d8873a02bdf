//! The table of contents: the applied position of the store, and a checksum over all its values.
//!
//! It is written in the same batch as the data it describes. It contains the number of values and the sum of their hashes: a
//! wrong, missing or obsolete value changes them.
//!
//! ```text
//!  0  applied term (8)   8 applied index (8)
//! 16  number of the next run (8)
//! 24  blocks (8)        32 rows in them (8)
//! 40  chunks of runs (8)
//! 48  wrapping sum of the hashes of all blocks and chunks (8)        all little-endian
//! ```

use std::path::Path;

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::envelope::{self, CONTENTS};
use super::index::Totals;
use super::run::{self, Run};
use crate::fault::Fault;

/// The decoded table of contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The applied position.
    pub applied: LogId,
    /// The number of the next run.
    pub next_run: u64,
    /// The number of blocks.
    pub blocks: u64,
    /// The number of rows in them, including dead ones.
    pub rows: u64,
    /// The number of chunks of runs.
    pub chunks: u64,
    /// The wrapping sum of the hashes of all blocks and chunks.
    pub hash: u64,
}

impl Contents {
    /// Describes a store with these blocks and runs, oldest run first.
    pub fn of(applied: LogId, blocks: Totals, runs: &[Run]) -> Self {
        let chunks = || runs.iter().flat_map(|run| &run.chunks);
        Self {
            applied,
            next_run: run::next_id(runs),
            blocks: blocks.blocks,
            rows: blocks.rows,
            chunks: chunks().count() as u64,
            hash: chunks().fold(blocks.hash, |sum, hash| sum.wrapping_add(*hash)),
        }
    }

    /// Encodes the value for the backend.
    pub fn wrap(&self) -> Bytes {
        let mut content = Vec::with_capacity(56);
        for number in [
            self.applied.term,
            self.applied.index,
            self.next_run,
            self.blocks,
            self.rows,
            self.chunks,
            self.hash,
        ] {
            content.extend_from_slice(&number.to_le_bytes());
        }
        envelope::wrap(CONTENTS, &content)
    }

    /// Verifies and decodes the value.
    pub fn unwrap(dir: &Path, value: &Bytes) -> Result<Self, Fault> {
        let content = envelope::unwrap(dir, CONTENTS, value)?;
        let (numbers, rest) = content.as_chunks::<8>();
        let ([term, index, next_run, blocks, rows, chunks, hash], []) = (numbers, rest) else {
            let what = "the table of contents has a wrong size";
            return Err(Fault::damaged(dir, what));
        };
        let number = |bytes: &[u8; 8]| u64::from_le_bytes(*bytes);
        Ok(Self {
            applied: LogId { term: number(term), index: number(index) },
            next_run: number(next_run),
            blocks: number(blocks),
            rows: number(rows),
            chunks: number(chunks),
            hash: number(hash),
        })
    }
}
