//! What tenants lose in an exchange: flags and rules that are off, and approvals.
//!
//! A stop survives an exchange. A flag that is only disabled in a layer does not, which a list of
//! differing documents does not show. Flags are compared as members serve them, because a switch
//! can be inherited, overridden or behind a reference.

use std::collections::{BTreeMap, BTreeSet};

use meridian_client::Client;
use meridian_domain::flags::{DOCUMENT as FLAGS, Definitions};

use crate::config::Target;
use crate::failure::Failure;
use crate::files::{LayerKey, Tree, effective_approvals};
use crate::flag::read_or_empty;
use crate::out::plain;

/// The maximum number of losses of one kind that are printed for a tenant.
const LOSSES_MAX: usize = 200;

/// The configuration that a tenant has before the exchange.
pub(super) struct Side<'a> {
    pub(super) tenant: &'a str,
    /// Serves this configuration now. After the exchange, it is a client of the other tenant.
    pub(super) client: &'a Client,
    pub(super) tree: &'a Tree,
}

/// Prints the safeguards that each tenant loses. `when` begins each line.
pub(super) async fn warn(when: &str, [first, second]: [Side<'_>; 2]) -> Result<(), Failure> {
    print(when, &first, lost_approvals(first.tree, second.tree));
    print(when, &second, lost_approvals(second.tree, first.tree));

    let switches = lost_switches(&first, &second).await?;
    for (side, losses) in [first, second].iter().zip(switches) {
        let lines =
            losses.iter().map(|(loss, targets)| format!("{loss} in {}", targets.join(", ")));
        print(when, side, lines.collect());
    }
    Ok(())
}

fn print(when: &str, side: &Side<'_>, mut losses: Vec<String>) {
    if losses.len() > LOSSES_MAX {
        let omitted = losses.split_off(LOSSES_MAX).len();
        losses.push(format!("further losses are not shown: {omitted}"));
    }
    for loss in losses {
        eprintln!("meridian: {when}: in tenant {}, {}", side.tenant, plain(&loss));
    }
}

/// Says why there is no comparison, so that nobody takes the lack of warnings for a result.
pub(super) fn warn_unchecked(failure: &Failure) {
    let reason = match failure.error_code() {
        Some("PERMISSION_DENIED") => {
            "a reader of both tenants can run `meridian tenant diff`".into()
        }
        _ => failure.short_message(),
    };
    eprintln!(
        "meridian: an exchange can switch flags on again and lower approvals, which was not checked: {}",
        plain(&reason)
    );
}

fn lost_approvals(own: &Tree, next: &Tree) -> Vec<String> {
    let mut losses = vec![];
    for name in own.environments.keys() {
        let [before, after] = [own, next].map(|tree| effective_approvals(tree, name));
        if before > 0 && !next.environments.contains_key(name) {
            losses.push(format!("the protected environment {name} no longer exists"));
        } else if after < before {
            losses.push(format!("the approvals of {name} fall from {before} to {after}"));
        }
    }
    losses
}

/// For each side, its losses with the targets that they concern.
async fn lost_switches(
    first: &Side<'_>,
    second: &Side<'_>,
) -> Result<[BTreeMap<String, Vec<String>>; 2], Failure> {
    let (one, other) = (first.tree, second.tree);
    let mut found: [BTreeMap<String, Vec<String>>; 2] = Default::default();
    let applications = one.applications.keys().chain(other.applications.keys());
    for application in applications.collect::<BTreeSet<_>>() {
        // Each target costs two requests, and most applications are the same in a backup.
        let [layers, other_layers] = [one, other].map(|tree| flag_sources(tree, application));
        let inherits_alike = one.applications.get(application)
            == other.applications.get(application)
            && one.environments == other.environments;
        if layers == other_layers && (inherits_alike || layers.is_empty()) {
            continue;
        }

        let places = layers.keys().chain(other_layers.keys()).map(|(_, _, place)| place.as_str());
        for (name, target) in targets(one, other, &places.collect()) {
            let flags = read_or_empty(first.client, application, &target).await?;
            let other_flags = read_or_empty(second.client, application, &target).await?;
            let directions = [(one, &flags, &other_flags), (other, &other_flags, &flags)];
            for (losses, (tree, before, after)) in found.iter_mut().zip(directions) {
                let stopped = stopped_flags(tree, application, &target);
                for loss in switched_on(application, before, after, &stopped) {
                    // A whole environment includes its regions and selectors.
                    let names = losses.entry(loss).or_default();
                    if !names.iter().any(|known| known == environment_name(&target.env)) {
                        names.push(name.clone());
                    }
                }
            }
        }
    }
    Ok(found)
}

/// The layers on which the flags of an application can depend. A reference can lead to any layer.
fn flag_sources<'t>(tree: &'t Tree, application: &str) -> BTreeMap<&'t LayerKey, &'t String> {
    let own = tree.documents.iter().filter(|((owner, document, _), _)| {
        document == FLAGS && (owner.is_empty() || owner == application)
    });
    if own.clone().any(|(_, content)| content.contains("${ref:")) {
        return tree.documents.iter().collect();
    }
    own.collect()
}

/// The environments of either tenant, each alone and with every region or selector among `places`.
fn targets(one: &Tree, other: &Tree, places: &BTreeSet<&str>) -> Vec<(String, Target)> {
    let all: BTreeSet<_> = one.environments.keys().chain(other.environments.keys()).collect();
    let mut found = vec![];
    for environment in all.into_iter().map(String::as_str).chain([""]) {
        let name = environment_name(environment);
        found.push((name.to_owned(), Target::new(environment, "", &BTreeMap::new())));

        for place in places {
            let target = match place.split_once('/') {
                Some(("region", region)) => Target::new(environment, region, &BTreeMap::new()),
                Some(("labels", selector)) => {
                    let pairs = selector.split(',').filter_map(|pair| pair.split_once('='));
                    let labels = pairs.map(|(label, value)| (label.into(), value.into())).collect();
                    Target::new(environment, "", &labels)
                }
                _ => continue,
            };
            found.push((format!("{name} ({place})"), target));
        }
    }
    found
}

fn environment_name(environment: &str) -> &str {
    if environment.is_empty() { "the defaults" } else { environment }
}

/// The flags with a stop in the defaults or in the lineage of the environment of a target.
fn stopped_flags<'t>(tree: &'t Tree, application: &str, target: &Target) -> BTreeSet<&'t str> {
    let all = &tree.environments;
    let lineage = std::iter::successors(all.get_key_value(&target.env), |(_, it)| {
        all.get_key_value(&it.parent)
    });
    let places = lineage.take(all.len()).map(|(name, _)| format!("environment/{name}"));
    let places: Vec<String> =
        places.chain(["defaults".into(), format!("region/{}", target.region)]).collect();

    let stops = tree.stops.iter().filter(|stop| {
        stop.layer.as_ref().is_some_and(|layer| {
            [application, ""].contains(&layer.application.as_str()) && places.contains(&layer.place)
        })
    });
    stops.map(|stop| stop.flag.as_str()).collect()
}

/// The flags and rules that are off before, and can reach users afterwards.
fn switched_on(
    application: &str,
    before: &Definitions,
    after: &Definitions,
    stopped: &BTreeSet<&str>,
) -> Vec<String> {
    let mut found = vec![];
    for (name, flag) in &before.flags {
        let subject = format!("the flag {application}/{name}");
        let Some(next) = after.flags.get(name) else {
            if !flag.is_on() {
                found.push(format!("{subject} was off, and programs use their own default for it"));
            }
            continue;
        };
        if !next.is_on() || !flag.is_on() && stopped.contains(name.as_str()) {
            continue;
        }

        if !flag.is_on() {
            found.push(format!("{subject} is no longer off"));
        }
        for rule in flag.rules.iter().filter(|rule| rule.enabled == Some(false)) {
            if next.rules.iter().any(|it| it.name == rule.name && it.enabled != Some(false)) {
                found.push(format!("the rule {:?} of {subject} is no longer disabled", rule.name));
            }
        }
    }
    found
}
