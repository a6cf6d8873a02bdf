//! The applications to which the permissions of a caller are limited.
//!
//! They are read from the granted paths ([`meridian_domain::config::paths`]), so the cost does not
//! grow with the tenant. The result is an upper bound, and never decides about access.

use std::collections::BTreeSet;

use meridian_domain::access::compile::CompiledRights;
use meridian_domain::access::filter::filter;
use meridian_domain::access::verb::Verb;
use meridian_domain::config::name::Application;
use meridian_domain::key::{KeyRange, Space};

/// `None` if a permission can apply to any application.
pub(super) fn applications(rights: &CompiledRights) -> Option<BTreeSet<Application>> {
    let mut found = BTreeSet::new();
    for verb in Verb::ALL {
        let Some(table) = rights.table(*verb) else { continue };
        for glob in table.globs.iter().filter(|glob| glob.space == Space::CONFIG) {
            add_path(&mut found, glob.pattern.text())?;
        }

        let parts = filter(rights, *verb, Space::CONFIG, &KeyRange::all());
        for range in parts.into_iter().filter(|part| part.complete).map(|part| part.range) {
            let is_tree =
                range.start.ends_with(b"/") && range == KeyRange::prefix(range.start.clone());
            if !is_tree && !range.is_single() {
                return None;
            }
            add_path(&mut found, &range.start)?;
        }
    }
    Some(found)
}

/// Adds the application of a path or pattern. `None` if it can cover several.
fn add_path(found: &mut BTreeSet<Application>, path: &[u8]) -> Option<()> {
    let mut segments = std::str::from_utf8(path).ok()?.split('/');
    let kind = segments.find(|kind| !matches!(*kind, "secret" | "binding" | "kill-switch"))?;
    let name = match kind {
        "application" | "defaults" | "token" | "alert" => segments.next()?,
        "environment" | "profile" | "region" | "labels" => segments.nth(1)?,
        // Changes of these objects are reported to everybody.
        "schema" | "freeze" | "label" | "incident" | "attestation" => return Some(()),
        _ => return None,
    };
    found.insert(Application::new(name).ok()?);
    Some(())
}
