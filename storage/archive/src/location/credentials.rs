//! The file with the credentials for a bucket, which is read again when it changes. Each cloud has its own format.
//!
//! Deliberately absent: a search for other credentials. A member must not get access to a bucket
//! because of the machine on which it happens to run, or its variables, unless the file says so.
//! Only the operator of a host can write that file; no request or setting of the cluster can.

use std::fmt;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use object_store::CredentialProvider;
use parking_lot::Mutex;

use crate::error::UnreadableCredentials;

/// The maximum size of the file, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// Parts of the names of the secrets in all formats, in lower case.
const SECRET_NAMES: [&str; 7] = [
    "aws_secret_access_key",
    "private_key",
    "accountkey",
    "storage_key",
    "account_key",
    "client_secret",
    "sig=",
];

pub(super) type Provider<C> = Arc<dyn CredentialProvider<Credential = C>>;

/// Turns the text of the file into credentials. The error must not repeat the text.
type Parser<C> = dyn Fn(&str) -> Result<Provider<C>, String> + Send + Sync;

/// Reads credentials from a file.
pub(super) struct FileCredentials<C> {
    path: PathBuf,
    parse: Box<Parser<C>>,
    /// The last text and its provider, which keeps temporary tokens until they expire.
    current: Mutex<Option<(String, Provider<C>)>>,
}

impl<C> FileCredentials<C> {
    pub fn new(
        path: &Path,
        parse: impl Fn(&str) -> Result<Provider<C>, String> + Send + Sync + 'static,
    ) -> Self {
        Self { path: path.to_owned(), parse: Box::new(parse), current: Mutex::default() }
    }

    pub fn load(&self) -> Result<Provider<C>, UnreadableCredentials> {
        read(&self.path, |text| {
            let mut current = self.current.lock();
            if let Some((known, provider)) = &*current
                && known == text
            {
                return Ok(Arc::clone(provider));
            }
            let provider = (self.parse)(text)?;
            *current = Some((text.to_owned(), Arc::clone(&provider)));
            Ok(provider)
        })
    }
}

impl<C> fmt::Debug for FileCredentials<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileCredentials({})", self.path.display())
    }
}

#[async_trait]
impl<C> CredentialProvider for FileCredentials<C> {
    type Credential = C;

    async fn get_credential(&self) -> object_store::Result<Arc<C>> {
        // A small local file: reading it takes microseconds.
        let provider = self.load().map_err(|source| object_store::Error::Generic {
            store: "bucket",
            source: Box::new(source),
        })?;
        provider.get_credential().await
    }
}

/// A variable of this process, for a file that refers to them.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Reads and parses the file once.
pub(super) fn read<T>(
    path: &Path,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<T, UnreadableCredentials> {
    let parsed = private_text(path).and_then(|text| parse(text.trim_start_matches('\u{feff}')));
    parsed.map_err(|reason| UnreadableCredentials { path: path.to_owned(), reason })
}

fn private_text(path: &Path) -> Result<String, String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if metadata.len() > FILE_BYTES_MAX {
        return Err("the file is too large".into());
    }
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;

    // A role is no secret, but a user who can change the file decides who gets the token.
    let lower = text.to_ascii_lowercase();
    let forbidden =
        if SECRET_NAMES.iter().any(|name| lower.contains(name)) { 0o007 } else { 0o002 };
    if metadata.permissions().mode() & forbidden != 0 {
        return Err("other users can access the file: run `chmod o=` on it".into());
    }
    Ok(text)
}
