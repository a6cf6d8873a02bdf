//! Selectors: which flags a client of flagd uses.
//!
//! ```text
//!   checkout/prod                the application `checkout` in the environment `prod`
//!   checkout                     in the environment of the port, or else the defaults of all environments
//!   flagSetId=checkout/prod      the same, in the forms that flagd's clients use
//!   source=checkout/prod
//! ```

use meridian_domain::config::name::{Application, Environment};
use meridian_domain::rejection::Rejection;
use meridian_domain::text::excerpt;

/// The header and the gRPC metadata with the selector.
pub const HEADER: &str = "flagd-selector";

/// An application and an environment, as far as they are known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    pub application: Option<Application>,
    pub environment: Option<Environment>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    #[error("meridian: invalid selector {0:?}; use APPLICATION/ENVIRONMENT")]
    Form(String),
    #[error(transparent)]
    Name(Rejection),
}

impl Selector {
    /// Parses a selector. An empty text selects nothing.
    pub fn parse(text: &str) -> Result<Self, SelectorError> {
        let invalid = || SelectorError::Form(excerpt(text).into());
        let set = match text.split_once('=') {
            Some(("flagSetId" | "source", set)) => set,
            Some(_) => return Err(invalid()),
            None => text,
        };
        let (application, environment) = set.split_once('/').unwrap_or((set, ""));
        if environment.contains('/') {
            return Err(invalid());
        }
        let name = |error| SelectorError::Name(Rejection::from(error));
        Ok(Self {
            application: match application {
                "" => None,
                text => Some(Application::new(text).map_err(name)?),
            },
            environment: match environment {
                "" => None,
                text => Some(Environment::new(text).map_err(name)?),
            },
        })
    }

    /// Adds what this selector leaves open.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            application: self.application.or(other.application),
            environment: self.environment.or(other.environment),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn names(selector: &Selector) -> (Option<&str>, Option<&str>) {
        let application = selector.application.as_ref().map(Application::as_str);
        (application, selector.environment.as_ref().map(Environment::as_str))
    }

    #[test]
    fn a_selector_names_an_application_and_optionally_an_environment() {
        for (text, expected) in [
            ("checkout/prod", (Some("checkout"), Some("prod"))),
            ("flagSetId=checkout/prod", (Some("checkout"), Some("prod"))),
            ("source=checkout", (Some("checkout"), None)),
            ("/prod", (None, Some("prod"))),
            ("flagSetId=", (None, None)),
            ("", (None, None)),
        ] {
            assert_eq!(names(&Selector::parse(text).unwrap()), expected, "{text}");
        }
        for bad in ["tier=gold", "a/b/c", "a b", "checkout/-", "flagSetId=a=b"] {
            assert!(Selector::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_defaults_of_a_port_complete_a_selector() {
        let port = Selector::parse("checkout/prod").unwrap();
        let other = Selector::parse("payment").unwrap().or(port.clone());
        assert_eq!(names(&other), (Some("payment"), Some("prod")));
        assert_eq!(Selector::default().or(port.clone()), port);
    }
}
