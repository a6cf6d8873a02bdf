//! Who may use the endpoint: programs with the local token, and never web pages.
//!
//! Browsers reach local ports, also for pages of other sites. The headers that identify them are those of the members' rules
//! (`node/data-plane/src/service/pages`): `Origin`, `Sec-Fetch-Site`, or `Accept-Language` without `Sec-Fetch-Mode`. The agent has no pages, so
//! all of them are rejected unless they send the local token.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use http::{HeaderMap, StatusCode, header};
use sha2::{Digest as _, Sha256};

use crate::answer::Problem;

/// How long a token from the file is used before the file is read again.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// The rules for requests.
#[derive(Debug)]
pub struct Access {
    file: Option<PathBuf>,
    /// The hash of the token, and when it was read.
    token: Mutex<Option<(Option<[u8; 32]>, Instant)>>,
}

fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token.trim().as_bytes()).into()
}

impl Access {
    /// Fails if the file with the token cannot be read.
    pub fn new(file: Option<PathBuf>) -> Result<Self, String> {
        if let Some(file) = &file {
            let named = file.display();
            let token = std::fs::read_to_string(file)
                .map_err(|error| format!("http.token-file: cannot read {named}: {error}"))?;
            if token.trim().is_empty() {
                return Err(format!("http.token-file: {named} is empty"));
            }
        }
        Ok(Self { file, token: Mutex::default() })
    }

    /// The hash of the present token. `None` while the file is missing or empty: then nobody has access.
    fn token(&self) -> Option<[u8; 32]> {
        let file = self.file.as_ref()?;
        let mut token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, at)) = &*token
            && at.elapsed() < READ_INTERVAL
        {
            return *known;
        }
        let text = std::fs::read_to_string(file).ok();
        let found = text.filter(|text| !text.trim().is_empty()).map(|text| hash(&text));
        *token = Some((found, Instant::now()));
        found
    }

    /// Checks a request.
    pub fn check(&self, headers: &HeaderMap) -> Result<(), Problem> {
        if self.file.is_some() {
            // gRPC clients send it as `token`.
            let sent = [header::AUTHORIZATION.as_str(), "x-api-key", "token"].into_iter();
            let sent = sent.filter_map(|name| headers.get(name)?.to_str().ok());
            let mut sent = sent.map(|text| text.strip_prefix("Bearer ").unwrap_or(text));
            // Hashes are compared, so that the time says nothing about the token.
            return match self.token() {
                Some(token) if sent.any(|sent| hash(sent) == token) => Ok(()),
                _ => {
                    let text = "the request needs the token of this agent";
                    let problem = Problem::new(StatusCode::UNAUTHORIZED, "INVALID_TOKEN", text);
                    Err(problem.hint("send `Authorization: Bearer TOKEN` with the content of the agent's http.token-file"))
                }
            };
        }
        let is_browser = headers.contains_key(header::ORIGIN)
            || headers.contains_key("sec-fetch-site")
            || headers.contains_key(header::ACCEPT_LANGUAGE)
                && !headers.contains_key("sec-fetch-mode");
        if is_browser {
            let text = "web pages cannot use the agent";
            let problem = Problem::new(StatusCode::FORBIDDEN, "FOREIGN_PAGE", text);
            return Err(problem.hint("call it from a program, or set http.token-file"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn headers(list: &[(&'static str, &str)]) -> HeaderMap {
        list.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn web_pages_are_rejected_and_programs_are_not() {
        let access = Access::new(None).unwrap();
        let check = |list: &[(&'static str, &str)]| {
            access.check(&headers(list)).map_err(|problem| problem.status)
        };
        assert_eq!(check(&[("user-agent", "curl")]), Ok(()));
        assert_eq!(check(&[("accept-language", "*"), ("sec-fetch-mode", "cors")]), Ok(()));
        for page in
            [("origin", "http://a.example"), ("sec-fetch-site", "none"), ("accept-language", "de")]
        {
            assert_eq!(check(&[page]), Err(StatusCode::FORBIDDEN), "{page:?}");
        }
    }

    #[test]
    fn the_token_of_the_file_is_required() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        assert!(Access::new(Some(file.clone())).is_err());
        std::fs::write(&file, "local-secret\n").unwrap();
        let access = Access::new(Some(file)).unwrap();
        let check = |list: &[(&'static str, &str)]| {
            access.check(&headers(list)).map_err(|problem| problem.status)
        };
        assert_eq!(check(&[("authorization", "Bearer local-secret")]), Ok(()));
        assert_eq!(check(&[("x-api-key", "local-secret")]), Ok(()));
        assert_eq!(check(&[("token", "local-secret")]), Ok(()));
        for wrong in
            [&[][..], &[("authorization", "Bearer other")], &[("authorization", "Bearer ")]]
        {
            assert_eq!(check(wrong), Err(StatusCode::UNAUTHORIZED), "{wrong:?}");
        }
    }
}
