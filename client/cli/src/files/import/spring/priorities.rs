//! Arranges the documents of a repository as layers, so that each application has the same values as in Spring.
//!
//! ```text
//!   Spring, lowest priority first               Meridian, lowest priority first
//!   application.yml                             defaults of all applications
//!   checkout.yml                                defaults of checkout
//!   application.yml, on-profile: prod           prod of all applications
//!   checkout.yml, on-profile: prod              prod of checkout
//!   application-prod.yml
//!   checkout-prod.yml
//! ```
//!
//! This is the order of services that use `spring.config.import`. They request the defaults first, and give priority to
//! what the response for their profiles has in addition. In the response itself, all documents of `checkout.yml` are above
//! those of `application.yml`: that is the order for a service without a profile, which requests nothing else.
//!
//! The priorities differ: a value of `application-prod.yml` can win in Spring and lose in Meridian. In this case the value
//! is also written to the layer of the application. That is not possible for several active profiles, where Spring follows the
//! order of the documents in a file, and Meridian that of the profiles; these values are named.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::config::format::flat::{self, Entry, Properties};

use super::super::Remark;
use super::super::file_name::ApplicationProfile;
use super::{DEFAULT, Document};

type Layers = BTreeMap<ApplicationProfile, Properties>;

fn owner(application: &str, profile: Option<&str>) -> ApplicationProfile {
    ApplicationProfile { application: application.to_owned(), profile: profile.map(str::to_owned) }
}

/// The applications, beginning with the empty name for those without files, and the profiles.
fn names(all: &[Document]) -> (BTreeSet<&str>, BTreeSet<&str>) {
    let applications = all.iter().map(|document| document.owner.application.as_str());
    let profiles =
        all.iter().flat_map(|document| document.owner.profile.iter().chain(&document.profiles));
    (applications.chain([""]).collect(), profiles.map(String::as_str).collect())
}

/// The content of each layer.
pub(super) fn layers(all: &[Document]) -> Layers {
    let (applications, profiles) = names(all);
    let mut found = Layers::new();
    for profile in std::iter::once(None).chain(profiles.into_iter().map(Some)) {
        for application in &applications {
            let mut below = vec![owner("", None), owner(application, None), owner("", profile)];
            below.dedup();
            below.retain(|layer| *layer != owner(application, profile));
            let below = below.iter().filter_map(|layer| found.get(layer)).map(entries_of).collect();
            if let Some(layer) = layer(all, application, profile, below) {
                found.insert(owner(application, profile), layer);
            }
        }
    }
    found
}

/// The documents that a service gets from Spring's server, lowest priority first.
fn in_spring<'d>(all: &'d [Document], application: &str, active: &[&str]) -> Vec<&'d Document> {
    let position = |profile: &String| active.iter().position(|name| name == profile);
    let mut found: Vec<&Document> = all.iter().collect();
    found.retain(|document| {
        let ApplicationProfile { application: own, profile } = &document.owner;
        (own.is_empty() || own == application)
            && profile.iter().all(|profile| position(profile).is_some())
            && (document.profiles.is_empty()
                || document.profiles.iter().any(|name| position(name).is_some()))
    });
    found.sort_by_key(|document| {
        let is_added_later = !document.profiles.is_empty() && active != [DEFAULT];
        let file = document.owner.profile.as_ref().and_then(position);
        (file, is_added_later, !document.owner.application.is_empty())
    });
    found
}

/// The content of the layer of an application for a profile; none if the layer is not needed. `layers` are those below it.
fn layer(
    all: &[Document],
    application: &str,
    profile: Option<&str>,
    mut layers: Vec<Vec<Entry>>,
) -> Option<Properties> {
    let order = in_spring(all, application, profile.as_slice());
    let is_own = |document: &&&Document| document.belongs_to(application, profile);
    let mut own = merged(order.iter().filter(is_own).map(|document| document.entries.clone()));
    let has_own = order.iter().any(|document| is_own(&document));
    let expected = merged(order.iter().map(|document| document.entries.clone()));
    layers.push(entries_of(&own));
    let effective = merged(layers.into_iter());
    for (name, value) in &expected {
        if effective.get(name) == Some(value) {
            continue;
        }
        // A list is always replaced completely.
        let is_same_property = |other: &String| property(other) == property(name);
        own.retain(|name, _| !is_same_property(name));
        let properties = expected.iter().filter(|(name, _)| is_same_property(name));
        own.extend(properties.map(|(name, value)| (name.clone(), value.clone())));
    }
    (has_own || !own.is_empty()).then_some(own)
}

/// The values that a service with two active profiles gets from another document than in Spring.
pub(super) fn of_two_profiles(all: &[Document], layers: &Layers) -> Vec<Remark> {
    let (applications, mut profiles) = names(all);
    profiles.remove(DEFAULT);
    let mut found: BTreeMap<(&str, String), BTreeSet<String>> = BTreeMap::new();
    for application in applications {
        let of_profile = |profile: &str| {
            let own = [owner("", Some(profile)), owner(application, Some(profile))];
            merged(own.iter().filter_map(|layer| layers.get(layer)).map(entries_of))
        };
        let contents: Vec<(&str, Properties)> =
            profiles.iter().map(|name| (*name, of_profile(name))).collect();
        for (first, lower) in &contents {
            let overridden: BTreeSet<&str> = lower.keys().map(|name| property(name)).collect();
            for (last, higher) in contents.iter().filter(|(last, _)| last != first) {
                let order = in_spring(all, application, &[*first, *last]);
                for (name, value) in
                    higher.iter().filter(|(name, _)| overridden.contains(property(name)))
                {
                    let sets = |entry: &Entry| property(&entry.name) == property(name);
                    let is_same = |entry: &Entry| entry.name == *name && entry.value == *value;
                    if let Some(winner) =
                        order.iter().rfind(|document| document.entries.iter().any(sets))
                        && !winner.entries.iter().any(is_same)
                    {
                        let key = (winner.name.as_str(), format!("{first},{last}"));
                        found.entry(key).or_default().insert(property(name).to_owned());
                    }
                }
            }
        }
    }
    let each = found.into_iter().map(|((source, active), names)| {
        let properties: Vec<String> = names.into_iter().collect();
        let reason = format!(
            "with the profiles {active} together, Spring takes {} from here, and Meridian from the last profile",
            properties.join(", ")
        );
        Remark { properties, profiles: Some(active), ..Remark::new(source, reason) }
    });
    each.collect()
}

/// The name of a value, or of the list that contains it.
fn property(name: &str) -> &str {
    flat::list_of(name).unwrap_or(name)
}

fn entries_of(content: &Properties) -> Vec<Entry> {
    let each = content.iter().map(|(name, value)| Entry {
        name: name.clone(),
        value: value.clone(),
        revision: 0,
    });
    each.collect()
}

/// Merges sources, lowest priority first.
fn merged(sources: impl Iterator<Item = Vec<Entry>>) -> Properties {
    let mut sources: Vec<Vec<Entry>> = sources.collect();
    sources.reverse();
    flat::remove_overridden(sources.iter_mut());
    flat::merge(sources.iter().map(Vec::as_slice))
}
