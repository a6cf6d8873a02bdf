//! Names of property sources.
//!
//! Spring Boot uses the name of a source to decide whether it belongs to an active profile: the name must contain
//! `-PROFILE` or `,PROFILE` at the end of a word. Such sources override a local `application-PROFILE.yml`, others do
//! not.
//!
//! ```text
//!   meridian:checkout/application-prod          the layer environment/prod
//!   meridian:checkout/application-prod@base     the layer environment/base, from which prod inherits
//!   meridian:*/application-prod                 the layer of the document that all applications share
//!   meridian:checkout/application               the defaults; with @prod if they are returned with prod
//! ```
//!
//! Spring Boot keeps only one source of each name. The first request of a client is for the profile `default`, so
//! sources that are returned with an environment need different names.

use std::fmt::Write as _;

use meridian_domain::config::layer::{Layer, Place};
use meridian_domain::config::name::Environment;

/// Creates the names of the sources in one response.
pub struct NameTree<'n> {
    profiles: &'n [&'n str],
    environments: String,
    label: Option<&'n str>,
}

impl<'n> NameTree<'n> {
    /// `environments` are the profiles that are environments. `label` is only set if the request has several.
    pub fn new(
        profiles: &'n [&'n str],
        environments: &[Environment],
        label: Option<&'n str>,
    ) -> Self {
        let environments: Vec<&str> = environments.iter().map(Environment::as_str).collect();
        Self { profiles, environments: environments.join("+"), label }
    }

    /// The name of the source for a layer. `environment` is the environment to which it belongs.
    pub fn of(&self, layer: &Layer, environment: Option<&Environment>) -> String {
        let application = layer.application.as_ref().map_or("*", |name| name.as_str());
        let mut name = format!("meridian:{application}/{}", layer.document);
        let mut add = |mark: &str, text: &str| {
            if !text.is_empty() {
                // Writing to a string does not fail.
                let _ = write!(name, "{mark}{text}");
            }
        };
        match (environment, &layer.place) {
            (Some(own), Place::Environment(place)) => {
                add("-", own.as_str());
                add("@", if own == place { "" } else { place.as_str() });
            }
            (Some(own), place) => {
                add("-", own.as_str());
                add("@", &place.to_string());
            }
            (None, Place::Defaults) => add("@", &self.environments),
            (None, place) => {
                add("@", &place.to_string());
                add("@", &self.environments);
            }
        }
        add("@", self.label.unwrap_or_default());
        if environment.is_none() && self.profiles.iter().any(|one| belongs_to(&name, one)) {
            // Otherwise the application `shop-eu` would look like the profile `eu` of `shop`.
            name = name.replace('-', "%2D");
        }
        name
    }
}

/// Whether Spring Boot assigns a source with this name to the profile.
fn belongs_to(name: &str, profile: &str) -> bool {
    let mut found = name.match_indices(profile);
    found.any(|(at, _)| {
        let before = name.get(..at).unwrap_or_default();
        let after = name.get(at + profile.len()..).unwrap_or_default();
        let ends = !after.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        before.ends_with(['-', ',']) && ends
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_domain::config::name::{Application, Document};

    use super::*;

    fn name(layer: &str, environment: &str, profiles: &[&str]) -> String {
        let (path, place) = layer.split_once('@').unwrap();
        let (application, document) = path.split_once('/').unwrap();
        let layer = Layer {
            application: Application::new(application).ok(),
            document: Document::new(document).unwrap(),
            place: Place::parse(place).unwrap(),
        };
        let environments = profiles.iter().filter_map(|name| Environment::new(name).ok());
        let environments: Vec<Environment> = environments.collect();
        let environment = Environment::new(environment).ok();
        NameTree::new(profiles, &environments, None).of(&layer, environment.as_ref())
    }

    #[test]
    fn sources_of_a_profile_are_recognised_and_others_are_not() {
        for (layer, environment, expected) in [
            ("shop/web@environment/prod", "prod", "shop/web-prod"),
            ("*/web@environment/base", "prod", "*/web-prod@base"),
            ("shop/web@profile/gold", "prod", "shop/web-prod@profile/gold"),
            ("shop/web@defaults", "", "shop/web@prod+eu"),
            ("shop/web@profile/gold", "", "shop/web@profile/gold@prod+eu"),
            ("shop-eu/web@defaults", "", "shop%2Deu/web@prod+eu"),
            ("shop-europe/web@defaults", "", "shop-europe/web@prod+eu"),
        ] {
            let found = name(layer, environment, &["prod", "eu"]);
            assert_eq!(found, format!("meridian:{expected}"));
            let recognised = ["prod", "eu"].iter().any(|one| belongs_to(&found, one));
            assert_eq!(recognised, !environment.is_empty(), "{found}");
        }
    }
}
