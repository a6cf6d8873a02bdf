//! Secrets as live values. Members send a secret like a document of the application `$secret`, in streams for several documents.

use std::sync::Once;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use crate::config::document::{Address, Document, Instance};
use crate::config::live::{InvalidDocument, LiveBuilder};
use crate::connect::Client;
use crate::error::Error;
use crate::secret::SecretValue;

/// In place of an application: the name of the document is that of a secret.
pub(super) const SECRETS: &str = "$secret";
/// The same for the manifest of an application, which has all its secrets.
pub(super) const MANIFESTS: &str = "$application";

impl Client {
    /// Prepares a value that follows the CURRENT version of a secret, such as `checkout/db@prod`. It behaves like the
    /// [live value](crate::config::Live) of a document, but is not reported. Needs members and agents of version 0.2.
    ///
    /// ```no_run
    /// # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
    /// let password = client.secret_live("checkout/db@prod").cache("/var/cache/checkout").await?;
    /// let rotated = password.changed().await;
    /// assert!(!rotated.value().is_empty());
    /// # Ok(()) }
    /// ```
    pub fn secret_live(&self, name: impl Into<String>) -> LiveBuilder<SecretValue> {
        let instance = Instance { is_for_secrets: true, ..Instance::default() };
        let name: String = name.into();
        self.warn_of_general_secret(&name);

        let document = Document {
            client: self.clone(),
            address: Address { application: SECRETS.into(), document: name, instance },
            cache: self.inner().config_defaults.get().and_then(|defaults| defaults.cache.clone()),
        };
        LiveBuilder::new(document, read)
    }

    /// Warns once if a program with an environment reads the general value of a secret. Adding the
    /// environment would need another permission, and miss the program's cache.
    pub(crate) fn warn_of_general_secret(&self, name: &str) {
        static WARNING: Once = Once::new();
        let defaults = self.inner().config_defaults.get();
        if let Some(defaults) =
            defaults.filter(|it| !it.environment.is_empty() && !name.contains('@'))
        {
            WARNING.call_once(|| {
                tracing::warn!(
                    "MERIDIAN_ENVIRONMENT does not apply to secrets; for the value of that environment, read {name}@{}",
                    defaults.environment
                );
            });
        }
    }
}

#[derive(Deserialize)]
struct Content {
    value: String,
    version: u32,
    name: String,
}

fn read(json: &[u8]) -> Result<SecretValue, InvalidDocument> {
    // The errors of the parsers can contain the value.
    let damaged = || InvalidDocument::whole("the content is not that of a secret");
    let content: Content = serde_json::from_slice(json).map_err(|_| damaged())?;
    let value = STANDARD.decode(content.value).map_err(|_| damaged())?;
    Ok(SecretValue::new(value.into(), content.version, content.name))
}

/// Explains the error of a member or an agent that takes [`SECRETS`] for the invalid name of an application.
pub(super) fn explain_old_version(error: Error) -> Error {
    if error.message().contains(&format!("{SECRETS:?}")) {
        let text = "following secrets needs members and agents of version 0.2: upgrade them";
        return error.with_message(text);
    }
    if error.message().contains(MANIFESTS) {
        let text = "following a whole application needs newer members and agents: upgrade them, or name documents";
        return error.with_message(text);
    }
    error
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_secret_is_read_and_errors_do_not_contain_it() {
        let secret = read(br#"{"value": "AP8K", "version": 3, "name": "shop/db@prod"}"#).unwrap();
        assert_eq!(secret.value(), b"\x00\xff\n");
        assert_eq!((secret.version(), secret.name()), (3, "shop/db@prod"));
        let invalid = read(br#"{"value": "", "version": "s3cret", "name": ""}"#).unwrap_err();
        assert!(!invalid.reason.contains("s3cret"));
    }

    #[test]
    fn only_the_error_of_an_old_version_asks_for_an_upgrade() {
        let explained = |text: &str| explain_old_version(Error::misuse("watch", text)).to_string();
        assert!(explained(r#"meridian: "$secret" is not an application"#).contains("0.2"));
        assert!(!explained(r#"meridian: "Shop" is not an application"#).contains("0.2"));
    }
}
