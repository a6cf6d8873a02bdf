//! The credentials of a client. They can be replaced while it is in use, for programs that run longer than a token, a password
//! or a certificate is valid.
//!
//! A token in a file is read again every ten seconds, and at once when a member rejects it. It is used when the file has changed, so
//! that a token which the program has set meanwhile stays until then.
//!
//! Requests in flight keep the old ones. A watch or live value gets the new ones when a member ends its stream.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use meridian_runtime::task;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use crate::connect::{Client, WeakClient};
use crate::error::{Error, Result};
use crate::options::{Login, Tls};

/// How often the file with the token is read. Kubernetes replaces tokens minutes before they expire.
const FILE_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum size of that file, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 10;

/// Why a member can reject a token that has worked.
const REJECTION_CAUSES: &str = "it may have expired or be revoked, or a restore of the cluster went back to before it was issued";

/// What a client sends to prove who it is. A login takes precedence over a token.
#[derive(Default)]
pub(crate) struct Credentials {
    pub(crate) token: Option<String>,
    pub(crate) login: Option<Login>,
}

/// The current credentials.
pub(crate) struct CurrentCredentials(ArcSwap<Credentials>);

impl std::fmt::Debug for CurrentCredentials {
    /// Omits the values.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CurrentCredentials(..)")
    }
}

impl CurrentCredentials {
    pub(super) fn new(credentials: Credentials) -> Self {
        Self(ArcSwap::from_pointee(credentials))
    }

    pub(crate) fn get(&self) -> Arc<Credentials> {
        self.0.load_full()
    }
}

/// A file with a token, which a client follows.
pub(super) struct TokenFile {
    path: PathBuf,
    /// The token of the file that the client has used last.
    known: Mutex<String>,
}

impl std::fmt::Debug for TokenFile {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("TokenFile").field(&self.path).finish()
    }
}

impl TokenFile {
    /// The file for another client, which uses its token from the next change on.
    pub(super) fn for_other_client(&self) -> Self {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Self { path: self.path.clone(), known: Mutex::new(known) }
    }

    /// Notes that a token is used from now on. Returns false if it was already.
    fn note_use(&self, token: &str) -> bool {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = *known != token;
        if is_new {
            token.clone_into(&mut known);
        }
        is_new
    }
}

/// Reads the token in a file, without the line feed at its end. Blocks.
fn read_token(file: &Path) -> Result<String> {
    use std::io::Read as _;
    let named = file.display();
    let mut text = String::new();
    std::fs::File::open(file)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_string(&mut text))
        .map_err(|error| {
            let text = format!("cannot read the token file {named}: {error}");
            Error::misuse("connect", text).with_source(error)
        })?;
    match text.trim() {
        "" => Err(Error::misuse("connect", format!("the token file {named} is empty"))),
        token => Ok(token.to_owned()),
    }
}

/// Uses a new token soon after it is in the file.
async fn follow_token_file(client: WeakClient, stop: CancellationToken) {
    let mut problem = None;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(FILE_INTERVAL) => {}
        }
        let Some(client) = client.upgrade() else {
            return;
        };
        let error = client.read_token_again().await.err().map(|error| error.to_string());
        if let Some(error) = error.as_ref().filter(|error| problem.as_ref() != Some(*error)) {
            tracing::warn!(%error, "the old token stays in use");
        }
        problem = error;
    }
}

impl Client {
    /// Sends the token in a file, instead of [`Options::token`](crate::Options::token). The file is read again when it changes, and
    /// when a member rejects the token: for tokens that expire, such as those of Kubernetes. Also applies to all clones; only the
    /// first call has an effect. Must be called within a tokio runtime.
    pub fn with_token_file(self, file: impl Into<PathBuf>) -> Result<Self> {
        let path = file.into();
        let token = read_token(&path)?;
        if self.inner().token_file.get().is_none() {
            let credentials = Credentials { token: Some(token.clone()), login: None };
            self.inner().credentials.0.store(Arc::new(credentials));
        }
        Ok(self.follow_token_file(TokenFile { path, known: Mutex::new(token) }))
    }

    /// Uses the token in a file from its next change on.
    pub(super) fn follow_token_file(self, file: TokenFile) -> Self {
        if self.inner().token_file.set(Arc::new(file)).is_ok() {
            task::spawn(follow_token_file(self.downgrade(), self.inner().stop.clone()));
        }
        self
    }

    /// Reads the token in the file again, and uses it if it has changed. Returns whether it has.
    async fn read_token_again(&self) -> Result<bool> {
        let Some(file) = self.inner().token_file.get().cloned() else {
            return Ok(false);
        };
        // A login was set later.
        if self.inner().credentials.get().login.is_some() {
            return Ok(false);
        }
        let reader = Arc::clone(&file);
        let read = task::spawn_blocking(move || read_token(&reader.path)).await;
        let token = read.map_err(|_| Error::lost("connect", "the client was closed"))??;
        // The request can be cancelled while the file is read. Only what is used at once counts as known.
        if !file.note_use(&token) {
            return Ok(false);
        }
        self.replace_token(token).await;
        Ok(true)
    }

    /// Reads the token again after a member has rejected it. Returns whether the request should be repeated with another one.
    pub(crate) async fn renew_token(&self, sent: Option<&str>, status: &Status) -> bool {
        let is_rejected = status.code() == Code::Unauthenticated
            || status.message().contains("invalid auth token");
        if !is_rejected {
            return false;
        }
        let has_file = self.inner().token_file.get().is_some();
        let is_new = has_file && self.read_token_again().await.unwrap_or(false);
        // Another request may have read it meanwhile.
        is_new || self.inner().credentials.get().token.as_deref() != sent
    }

    /// Names the file of a token that a member has rejected, and the possible causes.
    pub(crate) fn explain_rejected_token(&self, error: Error) -> Error {
        let is_rejected = error.code() == Some("INVALID_TOKEN");
        match self.inner().token_file.get() {
            Some(file) if is_rejected && self.inner().credentials.get().login.is_none() => {
                let file = file.path.display();
                error.with_message(format!("the token in {file} was rejected; {REJECTION_CAUSES}"))
            }
            None if is_rejected && self.inner().credentials.get().login.is_none() => {
                let text = format!("{}; {REJECTION_CAUSES}", error.message());
                error.with_message(text)
            }
            _ => error,
        }
    }

    /// Sends this token with all later requests, instead of [`Options::token`](crate::Options::token) or a login. For tokens that
    /// expire, such as those in a file that is replaced from time to time. With [`Client::with_token_file`], this token is used until
    /// the file changes.
    pub async fn replace_token(&self, token: impl Into<String>) {
        let token = Some(token.into());
        self.replace_credentials(Credentials { token, login: None }).await;
    }

    /// Logs in as this user before the next request, for example after the password was changed.
    pub async fn replace_login(&self, login: Login) {
        self.replace_credentials(Credentials { token: None, login: Some(login) }).await;
    }

    async fn replace_credentials(&self, credentials: Credentials) {
        self.inner().credentials.0.store(Arc::new(credentials));
        // The session belongs to the old login.
        self.inner().session.clear().await;
    }

    /// Uses these certificates for all new connections. Later requests open new connections; streams stay on the old ones.
    pub fn replace_tls(&self, tls: &Tls) -> Result<()> {
        self.pool().replace_tls(&self.inner().options, tls)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::Options;

    /// A client that sends nothing.
    fn client(file: &Path) -> Client {
        let options = Options { probe_interval: None, ..Options::default() };
        Client::lazy(["127.0.0.1:1"], options).unwrap().with_token_file(file).unwrap()
    }

    fn token(client: &Client) -> String {
        client.inner().credentials.get().token.clone().unwrap()
    }

    #[tokio::test]
    async fn a_cancelled_request_does_not_lose_a_new_token() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        std::fs::write(&file, "first").unwrap();
        let client = client(&file);
        // Reading it waits for its writer.
        std::fs::remove_file(&file).unwrap();
        assert!(std::process::Command::new("mkfifo").arg(&file).status().unwrap().success());
        {
            let mut reading = std::pin::pin!(client.read_token_again());
            assert!(futures::poll!(reading.as_mut()).is_pending());
        }
        // The file is read in the background, although the request is cancelled.
        std::fs::write(&file, "second").unwrap();
        assert_eq!(token(&client), "first");
        std::fs::remove_file(&file).unwrap();
        std::fs::write(&file, "second").unwrap();
        assert!(client.read_token_again().await.unwrap());
        assert_eq!(token(&client), "second");
    }

    #[tokio::test]
    async fn the_error_of_a_rejected_token_names_its_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        std::fs::write(&file, "first").unwrap();
        let client = client(&file);
        let explained = |code: &str| {
            let error = Error::misuse("get", "why").with_code(Some(code.into()));
            client.explain_rejected_token(error).message().to_owned()
        };
        assert!(explained("INVALID_TOKEN").contains(file.to_str().unwrap()));
        assert!(explained("INVALID_TOKEN").contains("restore"));
        assert_eq!(explained("PERMISSION_DENIED"), "why");
    }

    #[tokio::test]
    async fn the_later_token_of_the_file_and_the_program_is_used() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        std::fs::write(&file, "first\n").unwrap();
        let client = client(&file);
        assert_eq!(token(&client), "first");
        client.replace_token("own").await;
        assert!(!client.read_token_again().await.unwrap());
        assert_eq!(token(&client), "own");
        let other = client.with_endpoints(["127.0.0.1:2"]).unwrap();
        assert_eq!(token(&other), "own");
        std::fs::write(&file, "second").unwrap();
        assert!(client.read_token_again().await.unwrap());
        assert_eq!(token(&client), "second");
        assert!(!format!("{client:?}").contains("second"));
    }
}
