//! Backends: ordered maps from bytes to bytes, which store the history.
//!
//! ```text
//!   history ----> trait Backend ----> RowLog     sled and files, wrapped in Encrypted; the log can rebuild them
//!                              \----> Memory     nothing on disk: tests, experiments
//! ```
//!
//! A backend does not know versions or facts: keys and values are bytes, ordered by key. A batch is atomic: after a
//! crash it is present completely or not at all, and never without the previous batches. It is durable only after
//! [`Backend::flush`].
//!
//! One thread writes; any thread may read at any time.

pub mod encrypted;
pub mod memory;
pub mod row_log;
pub mod sled;

use std::fmt;

use bytes::Bytes;

use crate::fault::Fault;

/// A change of one key: its new value, or `None` to remove it.
pub type Edit = (Bytes, Option<Bytes>);

/// Called with key and value of each row of a scan.
pub type RowVisitor<'a> = &'a mut dyn FnMut(&[u8], Bytes) -> Result<Step, Fault>;

/// Whether a scan continues after a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Continue with the next row.
    Next,
    /// End the scan.
    Stop,
}

/// An ordered map of bytes.
pub trait Backend: Send + Sync + fmt::Debug {
    /// Returns the value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault>;

    /// Passes every row whose key begins with `prefix` and is at least `from` to `each`, in key order. Rows written
    /// during the scan may be included or not.
    fn scan(&self, prefix: &[u8], from: &[u8], each: RowVisitor<'_>) -> Result<(), Fault>;

    /// Applies all edits or none; of several edits of a key, the last one. Readers see them when this returns. Durable
    /// after [`Backend::flush`].
    fn write(&self, edits: Vec<Edit>) -> Result<(), Fault>;

    /// Makes all written batches durable, including the cache of the device.
    fn flush(&self) -> Result<(), Fault>;

    /// Reserves disk space for writes of `bytes` more, so that they cannot fail on a full disk. If there is not enough
    /// space, the backend stays usable and returns an error for which [`Fault::is_full`] is true.
    fn reserve_space(&self, _bytes: u64) -> Result<(), Fault> {
        Ok(())
    }

    /// Releases some of the space that replaced and removed values use. Returns whether another call would release more.
    fn release_space(&self) -> Result<bool, Fault> {
        Ok(false)
    }

    /// The size of all keys and values on disk, in bytes.
    fn size_of_rows(&self) -> u64 {
        0
    }

    /// The size on disk, in bytes.
    fn size_on_disk(&self) -> Result<u64, Fault> {
        Ok(0)
    }

    /// Whether values that are not encrypted were read or written since the backend was opened.
    fn has_plain_values(&self) -> bool {
        false
    }
}

#[cfg(test)]
pub mod tests {
    //! The files and the map in memory behave the same.

    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::sync::Arc;

    use proptest::prelude::*;

    use super::memory::Memory;
    use super::row_log::{Options, RowLog};
    use super::*;
    use crate::disk::OsDisk;

    type Rows = Vec<(Vec<u8>, Option<Vec<u8>>)>;

    fn edits() -> impl Strategy<Value = Vec<Rows>> {
        let key = proptest::collection::vec(0u8..3, 1..4);
        let value = proptest::option::of(proptest::collection::vec(any::<u8>(), 0..40));
        proptest::collection::vec(proptest::collection::vec((key, value), 0..12), 1..6)
    }

    /// The first `limit` rows of a scan.
    pub fn rows(
        backend: &dyn Backend,
        prefix: &[u8],
        from: &[u8],
        limit: usize,
    ) -> Vec<(Bytes, Bytes)> {
        let mut rows = vec![];
        let each = &mut |key: &[u8], value| {
            rows.push((Bytes::copy_from_slice(key), value));
            Ok(if rows.len() == limit { Step::Stop } else { Step::Next })
        };
        backend.scan(prefix, from, each).unwrap();
        rows
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

        #[test]
        fn files_and_memory_agree_on_every_operation(batches in edits()) {
            let dir = tempfile::tempdir().unwrap();
            let options = Options { segment_bytes_min: 300, ..Options::default() };
            let log = RowLog::open(Arc::new(OsDisk::new()), dir.path(), options).unwrap();
            let memory = Memory::new();
            for batch in batches {
                let batch: Vec<Edit> =
                    batch.into_iter().map(|(k, v)| (k.into(), v.map(Into::into))).collect();
                memory.write(batch.clone()).unwrap();
                log.write(batch).unwrap();
                for prefix in [&b""[..], b"\0", b"\x01\x02"] {
                    for limit in [5, usize::MAX] {
                        let scanned = rows(&log, prefix, b"\0\x01", limit);
                        prop_assert_eq!(scanned, rows(&memory, prefix, b"\0\x01", limit));
                    }
                }
                for key in [&b"\x01"[..], b"\x02\x02"] {
                    prop_assert_eq!(log.get(key).unwrap(), memory.get(key).unwrap());
                }
                log.flush().unwrap();
            }
        }
    }
}
