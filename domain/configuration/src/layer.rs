//! Layers: the places where a document has content, and their precedence.
//!
//! ```text
//!   lowest    1  defaults                         of all applications, then of the application
//!             2  profiles                         those that the application includes, in its order;
//!                                                 then those of the environments, from the root to the leaf
//!             3  environments                     from the root to the leaf: base, prod, prod-eu
//!             4  region
//!   highest   5  labels                           selectors that match the instance: fewer pairs first, then
//!                                                 by names and values
//!
//!   Within each place, content for all applications comes before content for the application; later layers win.
//!   A profile that is included twice has the position of its last inclusion.
//! ```
//!
//! The reason for this order: the more specific a place is, the more its author knew about the running instance. A
//! profile describes a class of applications or environments, so an environment can override it. Labels select a few
//! instances (a canary), so they come last. Content for one application overrides content for all applications at the
//! same place, but never a more specific place. If a region must differ between environments, use an environment for it
//! (`prod-eu` below `prod`).

use std::collections::BTreeMap;

use meridian_core::text::excerpt;
use meridian_core::{limits, text_encoding};

use crate::name::{Application, Document, Environment, LabelName, LabelValue, Profile, Region};
use crate::rejection::ConfigRejection;

/// The labels of an instance, or of a selector.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Labels(BTreeMap<LabelName, LabelValue>);

impl Labels {
    /// Creates labels from pairs. Rejects duplicate names and more than [`limits::LABEL_PAIRS_MAX`] pairs.
    pub fn of(
        pairs: impl IntoIterator<Item = (LabelName, LabelValue)>,
    ) -> Result<Self, ConfigRejection> {
        let mut labels = BTreeMap::new();
        for (name, value) in pairs {
            let text = name.to_string();
            if labels.insert(name, value).is_some() {
                return Err(ConfigRejection::InvalidName {
                    what: "set of labels with distinct names",
                    name: text,
                });
            }
        }
        if labels.len() > limits::LABEL_PAIRS_MAX {
            return Err(ConfigRejection::TooMany {
                what: "labels",
                limit: limits::LABEL_PAIRS_MAX,
            });
        }
        Ok(Self(labels))
    }

    /// Parses `name=value,name=value`. An empty text contains no labels.
    pub fn parse(text: &str) -> Result<Self, ConfigRejection> {
        let pairs = text.split(',').filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((LabelName::new(name)?, LabelValue::new(value)?))
        });
        Self::of(pairs.collect::<Result<Vec<_>, ConfigRejection>>()?)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// All pairs, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = (&LabelName, &LabelValue)> {
        self.0.iter()
    }

    /// Whether this selector matches an instance: `of` must contain all of its labels.
    pub fn matches(&self, of: &Self) -> bool {
        self.iter().all(|(name, value)| of.0.get(name) == Some(value))
    }

    /// The union of both; none if they have different values for one name.
    pub fn join(&self, other: &Self) -> Option<Self> {
        let mut both = self.0.clone();
        for (name, value) in other.iter() {
            let held = both.entry(name.clone()).or_insert_with(|| value.clone());
            if held != value {
                return None;
            }
        }
        Some(Self(both))
    }
}

impl std::fmt::Display for Labels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, (name, value)) in self.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{name}={value}")?;
        }
        Ok(())
    }
}

text_encoding! {
    Labels: Labels::to_string, |text: &str| Labels::parse(text).ok();
}

/// A position for configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// All targets.
    Defaults,
    /// Applications and environments that include the profile.
    Profile(Profile),
    /// An environment and its descendants.
    Environment(Environment),
    Region(Region),
    /// Instances with these labels.
    Labels(Labels),
}

impl Place {
    /// Parses the text that [`Display`](std::fmt::Display) writes: `defaults`, `profile/gold`, `environment/prod`,
    /// `region/eu`, `labels/tier=canary`.
    pub fn parse(text: &str) -> Result<Self, ConfigRejection> {
        let (kind, name) = text.split_once('/').unwrap_or((text, ""));
        Ok(match kind {
            "defaults" if name.is_empty() => Self::Defaults,
            "profile" => Self::Profile(Profile::new(name)?),
            "environment" => Self::Environment(Environment::new(name)?),
            "region" => Self::Region(Region::new(name)?),
            "labels" if !name.is_empty() => Self::Labels(Labels::parse(name)?),
            _ => {
                return Err(ConfigRejection::InvalidName {
                    what: "layer (defaults, profile/NAME, environment/NAME, region/NAME, labels/NAME=VALUE)",
                    name: excerpt(text).into(),
                });
            }
        })
    }
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Defaults => f.write_str("defaults"),
            Self::Profile(name) => write!(f, "profile/{name}"),
            Self::Environment(name) => write!(f, "environment/{name}"),
            Self::Region(name) => write!(f, "region/{name}"),
            Self::Labels(labels) => write!(f, "labels/{labels}"),
        }
    }
}

/// A layer of a document: for one or all applications, at a place.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Layer {
    /// None means all applications.
    pub application: Option<Application>,
    pub document: Document,
    pub place: Place,
}

impl std::fmt::Display for Layer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.application {
            Some(application) => write!(f, "{application}/{} at {}", self.document, self.place),
            None => write!(f, "{} of all applications at {}", self.document, self.place),
        }
    }
}

/// The environment, region and labels for which a document is resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    /// Without an environment, no environment layers apply.
    pub environment: Option<Environment>,
    pub region: Option<Region>,
    /// The labels of the instance.
    pub labels: Labels,
}

impl Target {
    /// The most general target to which a place applies. Profiles depend on the application.
    pub(crate) fn of(place: &Place) -> Self {
        let mut target = Self::default();
        match place {
            Place::Environment(name) => target.environment = Some(name.clone()),
            Place::Region(name) => target.region = Some(name.clone()),
            Place::Labels(labels) => target.labels = labels.clone(),
            Place::Defaults | Place::Profile(_) => {}
        }
        target
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.environment {
            Some(name) => write!(f, "environment {name}")?,
            None => f.write_str("no environment")?,
        }
        if let Some(region) = &self.region {
            write!(f, ", region {region}")?;
        }
        if !self.labels.is_empty() {
            write!(f, ", labels {}", self.labels)?;
        }
        Ok(())
    }
}

/// The places that apply to a target, lowest precedence first. `profiles` are those of the application, `chain`
/// contains the target's environments from the root to the leaf with their profiles, `selectors` are those of the
/// document.
pub fn applicable_places(
    profiles: &[Profile],
    chain: &[(Environment, Vec<Profile>)],
    target: &Target,
    selectors: &[Labels],
) -> Vec<Place> {
    let mut found = vec![Place::Defaults];
    let included: Vec<&Profile> =
        profiles.iter().chain(chain.iter().flat_map(|(_, profiles)| profiles)).collect();
    for (index, profile) in included.iter().enumerate() {
        let later = included.iter().skip(index + 1).any(|other| other == profile);
        if !later {
            found.push(Place::Profile((*profile).clone()));
        }
    }
    found.extend(chain.iter().map(|(name, _)| Place::Environment(name.clone())));
    found.extend(target.region.iter().cloned().map(Place::Region));
    let mut matching: Vec<&Labels> =
        selectors.iter().filter(|selector| selector.matches(&target.labels)).collect();
    matching.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
    matching.dedup();
    found.extend(matching.into_iter().cloned().map(Place::Labels));
    found
}

/// All label combinations for which a document with these selectors can differ: the empty one, and every union of
/// selectors without contradictions. Returns an error above [`limits::LABEL_SETS_MAX`].
pub fn label_combinations(selectors: &[Labels]) -> Result<Vec<Labels>, ConfigRejection> {
    let mut sets = vec![Labels::default()];
    for selector in selectors {
        let joined: Vec<Labels> = sets.iter().filter_map(|set| set.join(selector)).collect();
        for set in joined {
            if !sets.contains(&set) {
                sets.push(set);
            }
        }
        if sets.len() > limits::LABEL_SETS_MAX {
            return Err(ConfigRejection::TooMany {
                what: "label combinations of one document",
                limit: limits::LABEL_SETS_MAX,
            });
        }
    }
    Ok(sets)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn labels(text: &str) -> Labels {
        Labels::parse(text).unwrap()
    }

    #[test]
    fn the_order_is_as_documented() {
        let profile = |name| Profile::new(name).unwrap();
        let environment = |name| Environment::new(name).unwrap();
        let chain = [
            (environment("base"), vec![profile("common")]),
            (environment("prod"), vec![profile("gold"), profile("pci")]),
        ];
        let target = Target {
            environment: Some(environment("prod")),
            region: Some(Region::new("eu").unwrap()),
            labels: labels("tier=canary,zone=a"),
        };
        let selectors = [
            labels("tier=canary,zone=a"),
            labels("zone=a"),
            labels("tier=canary"),
            labels("zone=b"),
        ];
        // The application includes `gold` first; the environment includes it again later.
        let found =
            applicable_places(&[profile("gold"), profile("app")], &chain, &target, &selectors);
        let found: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            found,
            [
                "defaults",
                "profile/app",
                "profile/common",
                "profile/gold",
                "profile/pci",
                "environment/base",
                "environment/prod",
                "region/eu",
                "labels/tier=canary",
                "labels/zone=a",
                "labels/tier=canary,zone=a",
            ]
        );
        for text in &found {
            assert_eq!(Place::parse(text).unwrap().to_string(), *text);
        }
    }

    #[test]
    fn label_sets_are_all_consistent_unions() {
        let sets = label_combinations(&[labels("a=1"), labels("b=1"), labels("a=2")]).unwrap();
        let mut sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
        sets.sort();
        assert_eq!(sets, ["", "a=1", "a=1,b=1", "a=2", "a=2,b=1", "b=1"]);
        let many: Vec<Labels> = (0..9).map(|n| labels(&format!("l{n}=1"))).collect();
        assert!(label_combinations(&many).is_err());
    }

    #[test]
    fn invalid_labels_and_places_are_rejected() {
        for bad in ["a", "a=1,a=2", "=1", "a=b=c", "a b=1"] {
            assert!(Labels::parse(bad).is_err(), "{bad}");
        }
        for bad in
            ["", "default", "defaults/x", "labels/", "environment/", "environment/a/b", "x/y"]
        {
            assert!(Place::parse(bad).is_err(), "{bad}");
        }
    }
}
