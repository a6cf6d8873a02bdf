//! Documents that `run` and `agent` provide to programs.
//!
//! A document that cannot be followed any more keeps its last values. The reason is printed ([`Problems`]).

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt as _;
use futures::future::{join_all, select_all};
use meridian_client::config::live::{Content, LiveBuilder, Notice, State};
use meridian_client::config::{Configuration, Document, Live};
use meridian_client::{Client, Kind};
use meridian_domain::config::format::{Format, json};
use meridian_domain::config::value::Value;

use super::problems::{Problems, plain};
use super::{DocumentPath, Target};
use crate::config::CLUSTER_RESTORED;
use crate::failure::Failure;

/// The value of a document.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DocumentValue {
    pub(crate) value: Value,
    /// The bytes of the secret, if the whole document is a binary one. The value is their Base64.
    pub(crate) bytes: Option<Vec<u8>>,
    pub(crate) may_have_secrets: bool,
}

impl DocumentValue {
    fn read(content: Content<'_>) -> Result<Self, String> {
        let value = json::read(content.json).map_err(|error| error.to_string())?;
        let is_binary = content.binary.iter().any(String::is_empty);
        let bytes = match &value {
            Value::Text(text) if is_binary => {
                let decoded = STANDARD.decode(text.as_bytes());
                Some(decoded.map_err(|_| "the binary secret is not valid Base64")?)
            }
            _ => None,
        };
        Ok(Self { value, bytes, may_have_secrets: content.may_have_secrets })
    }
}

/// Who follows documents, and how.
pub(crate) struct Follower<'f> {
    pub(crate) client: &'f Client,
    /// The name of the instance in reports; empty: there are none. Without it, the default.
    pub(crate) instance: Option<&'f str>,
    pub(crate) cache: Option<&'f PathBuf>,
    /// Whether values of a rollout are used before they are committed.
    pub(crate) takes_part: bool,
    pub(crate) problems: &'f Arc<Problems>,
}

impl Follower<'_> {
    /// Follows a document, which will be written in `format`. Numbers keep their literal.
    pub(crate) async fn follow(
        &self,
        path: &DocumentPath,
        target: &Target,
        format: Format,
    ) -> Result<Live<DocumentValue>, Failure> {
        let mut configuration = self.configuration(&path.application, target)?;
        if format.has_flat_names() {
            configuration = configuration.flat_names();
        }
        let builder = configuration.document(&path.document).live_from(DocumentValue::read);
        self.open(builder.confirmed(), &format!("{}/{}", path.application, path.document)).await
    }

    /// Follows the secrets of an application, as an object with a text for each.
    pub(crate) async fn follow_secrets(
        &self,
        application: &str,
        target: &Target,
    ) -> Result<Live<DocumentValue>, Failure> {
        let name = application.to_owned();
        let builder = self.manifest(application, target)?.live_from(move |content| {
            for pointer in content.binary {
                let key = pointer.trim_start_matches("/secrets/").replace("~1", "/");
                eprintln!("meridian: binary, and passed as Base64: {name}/{key}");
            }
            let manifest = DocumentValue::read(content)?.value;
            let value = manifest.step("secrets").ok_or("its manifest is damaged")?.clone();
            Ok::<_, String>(DocumentValue { value, bytes: None, may_have_secrets: true })
        });
        self.open(builder.confirmed(), application).await
    }

    pub(super) fn manifest(&self, application: &str, target: &Target) -> Result<Document, Failure> {
        Ok(self.configuration(application, target)?.manifest())
    }

    fn configuration(&self, application: &str, target: &Target) -> Result<Configuration, Failure> {
        let target = target.to_api()?;
        let mut configuration =
            self.client.config(application).environment(target.environment).region(target.region);
        for (name, value) in target.labels {
            configuration = configuration.label(name, value);
        }
        if let Some(name) = self.instance {
            configuration = configuration.instance(name);
        }
        if let Some(folder) = self.cache {
            configuration = configuration.cache(folder);
        }
        if !self.takes_part {
            configuration = configuration.committed_only();
        }
        Ok(configuration)
    }

    /// Opens a live value, whose problems are printed with `name`.
    pub(super) async fn open<T: Send + Sync + 'static>(
        &self,
        builder: LiveBuilder<T>,
        name: &str,
    ) -> Result<Live<T>, Failure> {
        let live = builder
            .on_notice({
                let (name, problems) = (name.to_owned(), Arc::clone(self.problems));
                move |notice| print_notice(&name, notice, &problems)
            })
            .await
            .map_err(|error| Failure::from(error).within(name))?;

        let status = live.status();
        if status.state == State::FromCache {
            let age = status.cached_at.and_then(|at| at.elapsed().ok()).map(|age| {
                let age = humantime::format_duration(Duration::from_secs(age.as_secs()));
                format!(", written {age} ago")
            });
            let age = age.unwrap_or_default();
            eprintln!("meridian: no member is reachable; {name} is from the local cache{age}");
        } else if let Some(reason) = status.trouble {
            eprintln!("meridian: {name} may be stale: {}", plain(reason.message()));
        }
        Ok(live)
    }
}

/// Opens values together, and returns the first failure when all have ended: if the credential is
/// rejected, each of them must leave the cache.
pub(crate) async fn open_all<T>(
    all: impl IntoIterator<Item = impl Future<Output = Result<T, Failure>>>,
) -> Result<Vec<T>, Failure> {
    join_all(all).await.into_iter().collect()
}

fn print_notice(document: &str, notice: &Notice, problems: &Arc<Problems>) {
    match notice {
        Notice::Restored { .. } => {
            eprintln!(
                "meridian: {CLUSTER_RESTORED}; {document} now has the content of the new cluster"
            );
        }
        Notice::Rejected(rejected) => {
            let reason = plain(&rejected.why);
            eprintln!("meridian: {document}: {reason}; its last values stay in use");
        }
        Notice::Cache(reason) => {
            eprintln!("meridian: {document} cannot be started from the cache: {reason}");
        }
        Notice::Disconnected(error) => problems.add(document, error),
        Notice::Connected => problems.remove(document),
        _ => {}
    }
}

/// Whether a value has stayed behind while the others go on, because its source was deleted or may
/// not be read any more. Together they would be a state that has never existed.
pub(crate) fn is_left_behind<T: Send + Sync + 'static>(live: &Live<T>) -> bool {
    let status = live.status();
    status.rejected.is_some() || status.trouble.is_some_and(|error| *error.kind() == Kind::Denied)
}

/// Waits until one of the documents changes. Cancel-safe.
pub(crate) async fn any_changed(lives: &[&Live<DocumentValue>]) {
    let each = lives.iter().map(|live| live.changed().map(drop).boxed_local());
    // `select_all` needs at least one future.
    select_all(each.chain([std::future::pending().boxed_local()])).await;

    // The other documents of this change must not wake the caller one by one.
    for live in lives {
        drop(live.changed().now_or_never());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn bytes(json: &str, binary: &[&str]) -> Result<Option<Vec<u8>>, String> {
        let binary: Vec<String> = binary.iter().map(|&path| path.to_owned()).collect();
        DocumentValue::read(Content::new(json.as_bytes(), &binary)).map(|found| found.bytes)
    }

    #[test]
    fn only_a_whole_binary_secret_has_bytes() {
        assert_eq!(bytes(r#""AP8K""#, &[""]), Ok(Some(vec![0, 0xff, b'\n'])));
        // The same text as an ordinary secret.
        assert_eq!(bytes(r#""AP8K""#, &[]), Ok(None));
        assert_eq!(bytes(r#"{"key":"AP8K"}"#, &["/key"]), Ok(None));
        assert!(bytes(r#""A""#, &[""]).is_err());
    }
}
