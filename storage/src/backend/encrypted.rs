//! Encrypts the values of another backend. Keys consist of numbers and are not encrypted.
//!
//! ```text
//!   E5 | the value, encrypted for its key
//! ```
//!
//! The version store never writes values that begin with this byte, so others are from before the encryption and are
//! read unchanged. Once the backend has seen one, [`Backend::has_plain_values`] is true; a copy of the store has only
//! encrypted values.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::{Backend, Edit, RowVisitor};
use crate::fault::Fault;
use crate::mutant;
use crate::seal::{EncryptionContext, OVERHEAD_BYTES, Seal, SealError};

const TAG: u8 = 0xE5;

#[derive(Debug)]
pub struct Encrypted {
    inner: Arc<dyn Backend>,
    seal: Arc<dyn Seal>,
    /// The path for errors.
    path: PathBuf,
    has_plain: AtomicBool,
}

fn context(key: &[u8]) -> EncryptionContext<'_> {
    EncryptionContext { kind: "history", position: key }
}

impl Encrypted {
    /// Wraps a backend. `path` is the path for errors.
    pub fn new(inner: Arc<dyn Backend>, seal: Arc<dyn Seal>, path: PathBuf) -> Self {
        Self { inner, seal, path, has_plain: AtomicBool::new(false) }
    }

    fn seal(&self, key: &[u8], value: Bytes) -> Result<Bytes, SealError> {
        let mut is_encrypting = self.seal.is_encrypting();
        if mutant::is_on("versions-plain") {
            is_encrypting = false;
        }
        if !is_encrypting {
            self.has_plain.store(true, Ordering::Relaxed);
            return Ok(value);
        }
        let mut sealed = Vec::with_capacity(1 + value.len() + OVERHEAD_BYTES);
        sealed.push(TAG);
        self.seal.seal(context(key), &value, &mut sealed)?;
        Ok(sealed.into())
    }

    fn open(&self, key: &[u8], value: Bytes) -> Result<Bytes, Fault> {
        let Some(sealed) = value.strip_prefix(&[TAG]) else {
            self.has_plain.store(true, Ordering::Relaxed);
            return Ok(value);
        };
        let opened = self.seal.open(context(key), sealed);
        opened.map_err(|error| error.at(&self.path, 0))
    }
}

impl Backend for Encrypted {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let value = self.inner.get(key)?;
        value.map(|value| self.open(key, value)).transpose()
    }

    fn scan(&self, prefix: &[u8], from: &[u8], each: RowVisitor<'_>) -> Result<(), Fault> {
        self.inner.scan(prefix, from, &mut |key, value| each(key, self.open(key, value)?))
    }

    fn write(&self, edits: Vec<Edit>) -> Result<(), Fault> {
        let seal = |(key, value): Edit| {
            let value = value.map(|value| self.seal(&key, value)).transpose();
            value.map(|value| (key, value))
        };
        let sealed: Result<Vec<Edit>, SealError> = edits.into_iter().map(seal).collect();
        self.inner.write(sealed.map_err(|error| error.at(&self.path, 0))?)
    }

    fn flush(&self) -> Result<(), Fault> {
        self.inner.flush()
    }

    fn reserve_space(&self, bytes: u64) -> Result<(), Fault> {
        self.inner.reserve_space(bytes)
    }

    fn release_space(&self) -> Result<bool, Fault> {
        self.inner.release_space()
    }

    fn size_of_rows(&self) -> u64 {
        self.inner.size_of_rows()
    }

    fn size_on_disk(&self) -> Result<u64, Fault> {
        self.inner.size_on_disk()
    }

    fn has_plain_values(&self) -> bool {
        self.has_plain.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::super::memory::Memory;
    use super::super::tests::rows;
    use super::*;
    use crate::seal::{Plain, Scrambled};

    fn encrypted(inner: &Arc<Memory>, seal: impl Seal + 'static) -> Encrypted {
        Encrypted::new(Arc::clone(inner) as _, Arc::new(seal), "x".into())
    }

    #[test]
    fn values_are_hidden_and_belong_to_their_keys() {
        let inner = Arc::new(Memory::new());
        let backend = encrypted(&inner, Scrambled);
        let value = Bytes::from_static(b"\x01a secret value");
        let edit = |key: &'static str| (Bytes::from(key), Some(value.clone()));
        backend.write(vec![edit("a"), edit("b")]).unwrap();
        assert_eq!(backend.get(b"a").unwrap().unwrap(), value);
        assert_eq!(rows(&backend, b"", b"b", 9), [("b".into(), value.clone())]);
        assert!(!backend.has_plain_values());

        let stored = inner.get(b"a").unwrap().unwrap();
        assert!(!stored.windows(6).any(|part| part == b"secret"));
        inner.write(vec![("b".into(), Some(stored))]).unwrap();
        assert!(matches!(backend.get(b"b"), Err(Fault::Damaged { .. })));
        let keyless = encrypted(&inner, Plain);
        assert!(matches!(keyless.get(b"a"), Err(Fault::Key { .. })));
    }

    #[test]
    fn values_from_before_the_encryption_are_read_and_noticed() {
        let inner = Arc::new(Memory::new());
        let old = Bytes::from_static(b"\x01old");
        inner.write(vec![("a".into(), Some(old.clone()))]).unwrap();
        let backend = encrypted(&inner, Scrambled);
        assert!(!backend.has_plain_values());
        assert_eq!(backend.get(b"a").unwrap().unwrap(), old);
        assert!(backend.has_plain_values());
    }
}
