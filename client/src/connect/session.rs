//! The session of a client that logs in with a user name and a password.
//!
//! ```text
//! first request -> Authenticate -> session, sent with all later requests
//!                       ^                |
//!                       '--- the session is old, or a member rejects it
//! ```
//!
//! All requests that wait for a session share one login. If authentication is disabled, requests are sent without a
//! session, as by etcd's clients.

use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_api::etcdserverpb::{AuthenticateRequest, auth_methods};
use tokio::sync::Mutex;
use tonic::Status;
use tonic::metadata::{Ascii, MetadataValue};

use crate::connect::{Call, Client};
use crate::error::{Error, Result, code_of_message};
use crate::retry::trailer;

/// Sessions are valid for five minutes on Meridian and etcd, and are replaced before. A stream may stay open for longer
/// than its session.
const RENEW_AFTER: Duration = Duration::from_mins(4);

/// The session token of a request. `None` if authentication is disabled.
pub(crate) type Token = Option<MetadataValue<Ascii>>;

/// The current session of a client.
#[derive(Default)]
pub(crate) struct Session {
    current: Mutex<Option<(Token, Instant)>>,
}

impl Session {
    /// Drops the session, so that the next request logs in.
    pub(super) async fn clear(&self) {
        *self.current.lock().await = None;
    }
}

impl std::fmt::Debug for Session {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Session(..)")
    }
}

impl Client {
    /// Returns the session for the next request. Logs in if there is none or it is too old.
    pub(crate) fn session(&self) -> BoxFuture<'_, Result<Token>> {
        async move {
            if self.inner().credentials.get().login.is_none() {
                return Ok(None);
            }
            let mut current = self.inner().session.current.lock().await;
            if let Some((token, since)) = &*current
                && since.elapsed() < RENEW_AFTER
            {
                return Ok(token.clone());
            }
            let token = self.log_in().await?;
            *current = Some((token.clone(), Instant::now()));
            Ok(token)
        }
        .boxed()
    }

    /// Drops a session that a member rejected, so that the next request logs in again. Returns whether the request
    /// should be repeated.
    pub(crate) async fn forget_session(&self, rejected: &Token, status: &Status) -> bool {
        if self.inner().credentials.get().login.is_none() || !is_session_error(status) {
            return false;
        }
        let mut current = self.inner().session.current.lock().await;
        // Another request may have replaced the session in the meantime.
        if current.as_ref().is_some_and(|(token, _)| token == rejected) {
            *current = None;
        }
        true
    }

    async fn log_in(&self) -> Result<Token> {
        const OPERATION: &str = "log in";
        let credentials = self.inner().credentials.get();
        let Some(login) = &credentials.login else {
            return Ok(None);
        };
        let request =
            AuthenticateRequest { name: login.user.clone(), password: login.password.clone() };
        match self.call(Call::log_in(OPERATION), request, auth_methods::AUTHENTICATE).await {
            Ok(answer) => {
                let token: std::result::Result<MetadataValue<Ascii>, _> = answer.token.parse();
                let token = token.map_err(|error| {
                    Error::misuse(OPERATION, "the member sent an invalid session token")
                        .with_source(error)
                })?;
                Ok(Some(token))
            }
            Err(error) if error.code() == Some("AUTH_NOT_ENABLED") => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Whether a member rejected a request because of its session: the session has expired, or authentication was enabled
/// after the request was sent without one.
fn is_session_error(status: &Status) -> bool {
    let code = trailer(status, "meridian-code").or_else(|| code_of_message(status.message()));
    matches!(code.as_deref(), Some("INVALID_TOKEN" | "AUTH_OLD" | "USER_NAME_EMPTY"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_session_errors_cause_a_new_login() {
        for (text, helps) in [
            ("etcdserver: invalid auth token", true),
            ("etcdserver: user name is empty", true),
            ("etcdserver: revision of auth store is old", true),
            ("etcdserver: permission denied", false),
            ("etcdserver: authentication failed, invalid user ID or password", false),
        ] {
            let status = Status::unauthenticated(text);
            assert_eq!(is_session_error(&status), helps, "{text}");
        }
    }
}
