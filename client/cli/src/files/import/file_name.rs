//! Determines application and profile from a file name in a Spring repository: `checkout-prod.yml` contains the profile
//! `prod` of `checkout`.
//!
//! File names are ambiguous. Spring only looks up the names that an application requests: `user-service.yml` is read by
//! the application `user-service`, and by `user` with the profile `service`. An import must choose one of them.

use std::collections::BTreeSet;

/// The name of files for all applications.
const ALL: &str = "application";
/// Names that are treated as profiles by default.
const USUAL_PROFILES: [&str; 12] = [
    "default",
    "dev",
    "development",
    "integration",
    "local",
    "prod",
    "production",
    "qa",
    "stage",
    "staging",
    "test",
    "uat",
];

/// Known profiles and applications.
#[derive(Debug, Default)]
pub(super) struct Hints {
    pub(super) profiles: BTreeSet<String>,
    /// Applications that the user named. They have priority over profiles.
    pub(super) applications: BTreeSet<String>,
    /// Applications of files with a known profile.
    pub(super) learned: BTreeSet<String>,
}

/// The application and profile to which a file belongs.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ApplicationProfile {
    /// Empty: all applications.
    pub(super) application: String,
    /// None: all profiles.
    pub(super) profile: Option<String>,
}

impl Hints {
    /// Derives profiles and applications from the names of all files: the text after `application-` is a profile.
    pub(super) fn learn(&mut self, stems: &[String]) {
        let shared = stems.iter().filter_map(|stem| stem.strip_prefix("application-"));
        self.profiles.extend(shared.map(str::to_owned));
        self.profiles.extend(USUAL_PROFILES.map(str::to_owned));
        // If a name with a known profile exists, the part before it is an application, even if it contains hyphens.
        let known = stems.iter().filter_map(|stem| self.known(stem));
        let known: Vec<String> = known.map(|(application, _)| application.to_owned()).collect();
        self.learned.extend(known);
    }

    /// Parses a file name without its extension. `stems` are the names of all files.
    pub(super) fn read(&self, stem: &str, stems: &[String]) -> ApplicationProfile {
        let owner = |application: &str, profile: Option<&str>| ApplicationProfile {
            application: match application {
                ALL => String::new(),
                name => name.to_owned(),
            },
            profile: profile.map(str::to_owned),
        };
        if self.applications.contains(stem) {
            return owner(stem, None);
        }
        if let Some((application, profile)) = self.known(stem) {
            return owner(application, Some(profile));
        }
        if self.learned.contains(stem) {
            return owner(stem, None);
        }
        // `checkout-eu.yml` beside `checkout.yml`.
        let mut splits = splits(stem).filter(|(name, _)| stems.iter().any(|stem| stem == name));
        match splits.next_back() {
            Some((application, profile)) => owner(application, Some(profile)),
            None => owner(stem, None),
        }
    }

    /// Splits a name before a known profile; before the longest if several match.
    pub(super) fn known<'s>(&self, stem: &'s str) -> Option<(&'s str, &'s str)> {
        splits(stem).find(|(_, profile)| self.profiles.contains(*profile))
    }
}

/// All ways to split a name at a hyphen, those with the shortest first part first.
fn splits(stem: &str) -> impl DoubleEndedIterator<Item = (&str, &str)> {
    let hyphens = stem.match_indices('-').map(|(at, _)| at);
    let hyphens: Vec<usize> = hyphens.collect();
    let split = move |at: usize| {
        let (application, profile) = stem.split_at_checked(at)?;
        let profile = profile.strip_prefix('-')?;
        (!application.is_empty() && !profile.is_empty()).then_some((application, profile))
    };
    hyphens.into_iter().filter_map(split)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_applications_and_profiles() {
        let stems = [
            "application",
            "application-eu-west",
            "checkout",
            "checkout-prod",
            "checkout-canary",
            "payment-service",
            "payment-service-eu-west",
            "user",
            "user-service",
            "user-service-prod",
        ];
        let stems = stems.map(str::to_owned);
        let mut hints = Hints::default();
        hints.learn(&stems);
        let read = |stem: &str| {
            let owner = hints.read(stem, &stems);
            format!("{}/{}", owner.application, owner.profile.unwrap_or_default())
        };
        assert_eq!(
            stems.each_ref().map(|stem| read(stem)),
            [
                "/",
                "/eu-west",
                "checkout/",
                "checkout/prod",
                "checkout/canary",
                "payment-service/",
                "payment-service/eu-west",
                "user/",
                "user-service/",
                "user-service/prod",
            ]
        );
        // `canary` may be an environment of the cluster, for example since the first import.
        let hints = Hints {
            profiles: ["canary".to_owned()].into(),
            applications: ["checkout-canary".to_owned()].into(),
            ..Hints::default()
        };
        assert_eq!(hints.read("checkout-canary", &stems).profile, None);
    }
}
