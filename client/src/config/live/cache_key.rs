//! Encryption of cache files.
//!
//! ```text
//!   nonce 12 | AES-256-GCM( content ) | tag 16
//! ```
//!
//! Each cache folder has a random key, which all programs that use the folder share. It is beside the folder
//! (`/var/cache/checkout` and `/var/cache/checkout.key`), so that a copy of the folder does not contain it. If the folder is a
//! volume of its own, or the directory above cannot be written, the key is in the folder: a program that starts again must
//! find it. So it is if others can write to the directory above (`cache_folder.rs`).

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use meridian_private_file as private_file;

use crate::config::live::cache_folder::is_subfolder;

const KEY_BYTES: usize = 32;
const INSIDE: &str = "cache.key";

/// The key of a cache folder.
pub(super) struct CacheKey(LessSafeKey);

impl CacheKey {
    /// Reads the key of a folder. `None` if it has none. Blocks.
    pub(super) fn read(folder: &Path) -> io::Result<Option<Self>> {
        for path in places(folder) {
            match fs::read(&path) {
                Ok(bytes) => return Self::new(&bytes).map(Some),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Reads the key of a folder, or creates it. Blocks.
    pub(super) fn read_or_create(folder: &Path) -> io::Result<Self> {
        if let Some(key) = Self::read(folder)? {
            return Ok(key);
        }
        let mut last = Err(io::ErrorKind::NotFound.into());
        for path in places(folder) {
            last = create(&path);
            if last.is_ok() {
                break;
            }
        }
        last?;
        // Another program may have created it at the same time.
        Self::read(folder)?.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn new(bytes: &[u8]) -> io::Result<Self> {
        let key = UnboundKey::new(&AES_256_GCM, bytes);
        let invalid =
            |_| io::Error::new(io::ErrorKind::InvalidData, "the key of the cache is damaged");
        Ok(Self(LessSafeKey::new(key.map_err(invalid)?)))
    }

    /// Encrypts content. `name` is that of its file: under another name it cannot be decrypted.
    pub(super) fn encrypt(&self, name: &[u8], content: &[u8]) -> Vec<u8> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        let mut sealed = content.to_vec();
        let tag = self.0.seal_in_place_separate_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(name),
            &mut sealed,
        );
        // This fails only for content that is much larger than a cache file can be. It is then rejected when it is read.
        let tag = tag.map(|tag| tag.as_ref().to_vec()).unwrap_or_default();
        [&nonce[..], &sealed, &tag].concat()
    }

    /// Decrypts content. `None` if it was changed or encrypted with another key.
    pub(super) fn decrypt(&self, name: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let mut sealed = sealed.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let opened = self.0.open_in_place(nonce, Aad::from(name), &mut sealed);
        opened.ok().map(|content| content.to_vec())
    }
}

/// Where the key can be, the preferred place first.
fn places(folder: &Path) -> Vec<PathBuf> {
    let sibling = sibling_path(folder).filter(|_| !is_subfolder(folder)).into_iter();
    sibling.chain([folder.join(INSIDE)]).collect()
}

/// The path beside the folder; none if that is another file system.
fn sibling_path(folder: &Path) -> Option<PathBuf> {
    let folder = fs::canonicalize(folder).ok()?;
    let above = folder.parent()?;
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
    if device(above)? != device(&folder)? {
        return None;
    }
    let mut name = folder.file_name()?.to_owned();
    name.push(".key");
    Some(above.join(name))
}

/// Creates a key that only its owner can read. Succeeds if another program has created it.
fn create(path: &Path) -> io::Result<()> {
    let key: [u8; KEY_BYTES] = rand::random();
    match private_file::create(path, &key) {
        // The other program may not have flushed the folder yet.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            private_file::flush_folder_of(path)
        }
        created => created,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn a_folder_has_one_key_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("cache");
        fs::create_dir(&folder).unwrap();
        assert!(CacheKey::read(&folder).unwrap().is_none());
        let sealed = CacheKey::read_or_create(&folder).unwrap().encrypt(b"a", b"content");
        assert!(dir.path().join("cache.key").exists());
        let key = CacheKey::read_or_create(&folder).unwrap();
        assert_eq!(key.decrypt(b"a", &sealed).unwrap(), b"content");
        assert_eq!(key.decrypt(b"b", &sealed), None);
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(key.decrypt(b"a", &changed), None);
            assert_eq!(key.decrypt(b"a", &sealed[..at]), None);
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
