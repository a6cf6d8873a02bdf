//! The instances that a step of a plan describes.
//!
//! Names, regions and labels select instances by themselves. For a share of them, the leader
//! chooses the [`crate::seats`].

use std::collections::BTreeSet;

use meridian_configuration::layer::{Labels, Target};
use meridian_configuration::name::Region;
use sha2::{Digest as _, Sha256};

/// The weight of all instances. The unit is a hundredth of a percent.
pub const WEIGHT_MAX: u16 = 10_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audience {
    /// The share of the instances with these regions and labels, up to [`WEIGHT_MAX`].
    pub weight: u16,
    /// Only instances in these regions; empty means all.
    pub regions: BTreeSet<Region>,
    /// Only instances with all of these labels.
    pub labels: Labels,
    /// Instances that are in the audience in any case.
    pub instances: BTreeSet<Box<str>>,
}

impl Audience {
    /// All instances.
    pub fn everyone() -> Self {
        Self { weight: WEIGHT_MAX, ..Self::default() }
    }

    fn is_everyone(&self) -> bool {
        self.weight == WEIGHT_MAX && self.regions.is_empty() && self.labels.is_empty()
    }

    /// Whether an instance is in the audience, whichever instances the leader chooses.
    pub fn contains(&self, instance: &str, target: &Target) -> bool {
        self.instances.contains(instance) || self.weight == WEIGHT_MAX && self.can_contain(target)
    }

    /// Whether the regions and labels select an instance if the weight is large enough.
    pub fn can_contain(&self, target: &Target) -> bool {
        let region = target.region.as_ref();
        let has_region = || region.is_some_and(|region| self.regions.contains(region));
        self.weight > 0
            && (self.regions.is_empty() || has_region())
            && self.labels.matches(&target.labels)
    }

    /// Whether every instance of another audience is in this one.
    pub fn includes(&self, other: &Self) -> bool {
        let has_regions = self.regions.is_empty()
            || !other.regions.is_empty() && other.regions.is_subset(&self.regions);
        let has_share = other.weight == 0
            || self.weight >= other.weight && has_regions && self.labels.matches(&other.labels);
        has_share && (self.is_everyone() || other.instances.is_subset(&self.instances))
    }
}

/// The place of an instance, from 0 to 9,999, in a rollout that began below the level of seats.
/// Such a rollout selects the places below its weight.
pub(crate) fn place(rollout: &str, instance: &str) -> u16 {
    let hash =
        Sha256::new().chain_update(rollout).chain_update("/").chain_update(instance).finalize();
    let first = hash.first_chunk().copied().unwrap_or_default();
    (u64::from_be_bytes(first) % u64::from(WEIGHT_MAX)) as u16
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    fn target(region: &str, colour: &str) -> Target {
        Target {
            environment: None,
            region: Some(Region::new(region).unwrap()),
            labels: Labels::parse(&format!("colour={colour},zone=a")).unwrap(),
        }
    }

    /// Changing these places would move instances between cohorts during an upgrade.
    #[test]
    fn places_never_change() {
        let places = ["web-1", "web-2", "web-3"].map(|name| place("sale", name));
        assert_eq!(places, [651, 6_893, 8_568]);
    }

    #[test]
    fn regions_labels_and_names_select_instances() {
        let green = Audience {
            regions: [Region::new("eu").unwrap()].into(),
            labels: Labels::parse("colour=green").unwrap(),
            instances: ["us-1".into()].into(),
            ..Audience::everyone()
        };
        let contains = |name, region, colour| green.contains(name, &target(region, colour));
        assert!(contains("eu-1", "eu", "green"));
        assert!(!contains("eu-1", "eu", "blue"));
        assert!(!contains("eu-1", "us", "green"));
        assert!(contains("us-1", "us", "blue"));
        assert!(!green.contains("eu-1", &Target::default()));
    }

    fn audience() -> impl Strategy<Value = Audience> {
        let regions = proptest::sample::subsequence(vec!["eu", "us"], 0..=2);
        let instances = proptest::sample::subsequence(vec!["a", "b"], 0..=2);
        let labels = proptest::sample::select(vec!["", "colour=green", "colour=blue"]);
        (0..=WEIGHT_MAX, regions, labels, instances).prop_map(
            |(weight, regions, labels, instances)| Audience {
                weight,
                regions: regions.into_iter().map(|name| Region::new(name).unwrap()).collect(),
                labels: Labels::parse(labels).unwrap(),
                instances: instances.into_iter().map(Box::from).collect(),
            },
        )
    }

    proptest! {
        #[test]
        fn an_audience_that_includes_another_loses_no_instance(
            larger in audience(),
            smaller in audience(),
            name in "[a-d]",
            region in "eu|us",
            colour in "green|blue",
        ) {
            let target = target(&region, &colour);
            if larger.includes(&smaller) {
                prop_assert!(larger.contains(&name, &target) || !smaller.contains(&name, &target));
                prop_assert!(larger.can_contain(&target) || !smaller.can_contain(&target));
            }
            prop_assert!(Audience::everyone().includes(&larger));
        }
    }
}
