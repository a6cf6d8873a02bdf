//! Names of applications, environments and other objects of the configuration. A value of these types is always valid.
//!
//! A name has 1 to 63 characters of `a-z A-Z 0-9 - _ .` and begins with a letter or digit, like Kubernetes' labels.
//! It can therefore be used in URLs, file names and keys without escaping. Names are case-sensitive.
//!
//! The parts of a secret's name can also begin with a dot or an underscore, like keys of Kubernetes: `.dockerconfigjson`.
//!
//! A secret belongs to an application, and to all environments or to one:
//!
//! ```text
//!   shop/db/password            the application `shop`; for all environments
//!   shop/db/password@prod       for the environment `prod` and its descendants
//! ```

use std::str::FromStr;
use std::sync::Arc;

use meridian_core::hex::hex;
use meridian_core::name::{is_name, is_part_of_secret};
use meridian_core::text::excerpt;
use meridian_core::{level, limits, text_encoding};
use sha2::{Digest as _, Sha256};

use crate::rejection::ConfigRejection;

/// Declares a name type.
macro_rules! names {
    ($($(#[$doc:meta])* $name:ident $what:literal;)+) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            pub fn new(name: &str) -> Result<Self, ConfigRejection> {
                if is_name(name) {
                    Ok(Self(name.into()))
                } else {
                    Err(ConfigRejection::InvalidName { what: $what, name: excerpt(name).into() })
                }
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }

        text_encoding! { $name: Self::as_str, |text: &str| Self::new(text).ok(); }
    )+};
}

names! {
    /// An application, which has documents.
    Application "application";
    /// A document of one or all applications.
    Document "document";
    /// An environment. Environments form a tree.
    Environment "environment";
    /// A shared layer that applications and environments include.
    Profile "profile";
    /// A region in which instances run.
    Region "region";
    /// The name of an instance's label.
    LabelName "label";
    /// The value of an instance's label.
    LabelValue "label value";
    /// A schema of the tenant.
    SchemaName "schema";
    /// The id of a change.
    ChangeId "name";
    /// The name of a freeze window.
    FreezeName "name";
    /// The name of an author that was not authenticated.
    AuthorName "name";
}

/// A label: the name of a revision. It can have several parts, like the name of a branch: `release/7`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RevisionLabel(Arc<str>);

impl RevisionLabel {
    /// For Spring's clients, these mean the present state unless such a label exists. They use them as names of Git branches.
    pub const PRESENT: [&str; 2] = ["main", "master"];

    pub fn new(name: &str) -> Result<Self, ConfigRejection> {
        if name.len() <= limits::CONFIG_NAME_BYTES_MAX && name.split('/').all(is_name) {
            return Ok(Self(name.into()));
        }
        Err(ConfigRejection::InvalidName { what: "label", name: excerpt(name).into() })
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the label has several parts. Members below [`meridian_core::level::CONFIGURATION`] do not support such labels.
    pub fn has_slash(&self) -> bool {
        self.0.contains('/')
    }
}

text_encoding! {
    RevisionLabel: Self::as_str, |text: &str| Self::new(text).ok();
    SecretKey: Self::as_str, |text: &str| Self::new(text).ok();
}

impl std::fmt::Display for RevisionLabel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// The maximum length of the name of a secret without its application, in bytes.
const SECRET_KEY_BYTES_MAX: usize = 127;

/// The name of a secret within its application. It can have several parts: `db/password`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretKey(Arc<str>);

impl SecretKey {
    pub fn new(name: &str) -> Result<Self, ConfigRejection> {
        if name.len() <= SECRET_KEY_BYTES_MAX && name.split('/').all(is_part_of_secret) {
            return Ok(Self(name.into()));
        }
        Err(invalid_secret(name))
    }

    /// The level from which all members can read rows with this name.
    pub fn level(&self) -> u32 {
        if self.0.split('/').all(is_name) { level::SECRETS } else { level::DOTTED_SECRET_NAMES }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Display for SecretKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// The full name of a secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretName {
    pub application: Application,
    pub key: SecretKey,
    /// The environment, including its descendants. `None`: all environments without a value of their own.
    pub environment: Option<Environment>,
}

impl SecretName {
    /// Parses the name in a reference, which has no environment.
    pub fn parse(text: &str) -> Result<Self, ConfigRejection> {
        let (application, key) = text.split_once('/').ok_or_else(|| invalid_secret(text))?;
        Ok(Self {
            application: Application::new(application)?,
            key: SecretKey::new(key)?,
            environment: None,
        })
    }

    /// The last part of the name of the secret that stores a key of another system below `path`.
    /// It is the key itself if that is valid, and otherwise a similar text with a hash of the key.
    /// Stored secrets depend on this result, so it must never change.
    pub fn part_for_key(path: &str, key: &str) -> Box<str> {
        let used = path.split_once('/').map_or(0, |(_, rest)| rest.len() + 1);
        let room = SECRET_KEY_BYTES_MAX.saturating_sub(used).min(limits::CONFIG_NAME_BYTES_MAX);
        if is_part_of_secret(key) && key.len() <= room {
            return key.into();
        }

        let hash = format!("_{:.8}", hex(Sha256::digest(key)));
        let similar = key.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' });
        similar.take(room.saturating_sub(hash.len())).chain(hash.chars()).collect()
    }

    /// The same secret for another environment.
    #[must_use]
    pub fn at(&self, environment: Option<Environment>) -> Self {
        Self { environment, ..self.clone() }
    }
}

impl FromStr for SecretName {
    type Err = ConfigRejection;

    fn from_str(text: &str) -> Result<Self, ConfigRejection> {
        let Some((name, environment)) = text.split_once('@') else {
            return Self::parse(text);
        };
        let environment = Environment::new(environment)?;
        Ok(Self::parse(name)?.at(Some(environment)))
    }
}

impl std::fmt::Display for SecretName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.application, self.key)?;
        match &self.environment {
            Some(environment) => write!(f, "@{environment}"),
            None => Ok(()),
        }
    }
}

fn invalid_secret(name: &str) -> ConfigRejection {
    ConfigRejection::InvalidName {
        what: "name of a secret like app/name",
        name: excerpt(name).into(),
    }
}

/// How the ids of the changes of forecasts begin. Their author says nothing: it is the person who has
/// allowed them.
const FORECAST_PREFIX: &str = "forecast-";

impl ChangeId {
    /// The id of a change that a forecast makes at a time.
    pub fn of_forecast(now_ms: u64) -> Result<Self, ConfigRejection> {
        Self::new(&format!("{FORECAST_PREFIX}{now_ms:011x}"))
    }

    pub fn is_of_forecast(&self) -> bool {
        let time = self.as_str().strip_prefix(FORECAST_PREFIX);
        time.is_some_and(|time| time.len() >= 11 && u64::from_str_radix(time, 16).is_ok())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn labels_have_slashes_between_names() {
        for good in ["before-sale", "release/7", "feature/a/b"] {
            assert_eq!(RevisionLabel::new(good).unwrap().as_str(), good);
        }
        let long = format!("a/{}", "x".repeat(62));
        for bad in ["", "/", "/a", "a/", "a//b", "a/../b", "a,b", long.as_str()] {
            assert!(RevisionLabel::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn names_need_no_escaping_in_urls_and_keys() {
        for good in ["a", "Checkout", "payments-eu", "v1.2_x", "0"] {
            assert!(Application::new(good).is_ok(), "{good}");
        }
        let long = "x".repeat(64);
        for bad in ["", "-a", ".", "..", "a b", "a/b", "ä", "a\0", "a,b", long.as_str()] {
            assert!(Environment::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn names_of_secrets_are_parsed_as_they_are_written() {
        for text in ["shop/db", "shop/db/password@prod", "a/b@c", "a/.htpasswd", "a/b/_c"] {
            assert_eq!(text.parse::<SecretName>().unwrap().to_string(), text);
        }
        let long = format!("shop/{}", "x/".repeat(64));
        for text in [
            "",
            "db",
            "/db",
            "shop/",
            "shop//db",
            "shop/../x",
            "shop/.",
            ".a/b",
            "shop/db@",
            "shop/a b",
            &long,
        ] {
            assert!(text.parse::<SecretName>().is_err(), "{text}");
        }
        assert!(SecretName::parse("shop/db@prod").is_err());
    }
}
