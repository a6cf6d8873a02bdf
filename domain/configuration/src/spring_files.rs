//! The layers that can hold a file of a Spring Cloud Config repository.
//!
//! ```text
//!   routes-prod.xml       the text routes-prod.xml, or routes.xml at environment/prod
//!   sql/init.sql          the text sql__init.sql, or init.sql of the application or environment sql
//!   cart-prod.yml         the file of cart-prod/application, or of cart/application at prod
//! ```
//!
//! A name has several readings, of which an import stores one. Members try them in order, and the
//! import does the same to find the files that a service would not get back.

use meridian_core::hex::hex;
use meridian_core::limits::CONFIG_NAME_BYTES_MAX;
use sha2::{Digest as _, Sha256};

use crate::format::Format;
use crate::layer::{Layer, Place};
use crate::name::{Application, Document, Environment};

/// The document with the properties of a service, and the stem of the files for all services.
pub const PROPERTIES: &str = "application";
/// The profile of a service without an active one.
pub const DEFAULT_PROFILE: &str = "default";
/// The maximum number of folders above a file.
pub const DEPTH_MAX: usize = 8;
/// The maximum number of hyphens in a name at which a profile can begin, counted from its end.
const HYPHENS_MAX: usize = 4;
/// The maximum length of a path, in bytes.
const PATH_BYTES_MAX: usize = 1024;

/// The name of the text document for a path. If the path is too long or has other characters than a
/// name, a hash keeps it distinct.
pub fn document_name(path: &str) -> String {
    let name = path.replace('/', "__");
    if Document::new(&name).is_ok() {
        return name;
    }

    let mut hash = hex(Sha256::digest(path));
    hash.truncate(8);
    let surplus = (hash.len() + 1 + name.chars().count()).saturating_sub(CONFIG_NAME_BYTES_MAX);
    let allowed = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    format!("{hash}-{}", name.chars().skip(surplus).map(allowed).collect::<String>())
}

/// The files that Spring's server prefers to a requested one: `logback-prod.xml` to `logback.xml`.
/// `profiles` are separated by commas, and the last one comes first.
pub fn profile_paths(path: &str, profiles: &str) -> Vec<String> {
    let Some((stem, extension)) = path.rsplit_once('.') else { return vec![] };
    let profiles = profiles.rsplit(',').map(str::trim).filter(|name| *name != DEFAULT_PROFILE);
    profiles.map(|profile| format!("{stem}-{profile}.{extension}")).collect()
}

/// The layers that can hold exactly this file for a service, in the order in which they are tried.
/// A layer of [`PROPERTIES`] holds it as its source, and any other as its text.
pub fn layers(path: &str, application: &str) -> Vec<Layer> {
    let Some((stem, extension)) = path.rsplit_once('.') else { return vec![] };
    if path.len() > PATH_BYTES_MAX || path.matches('/').count() > DEPTH_MAX {
        return vec![];
    }
    let has_properties =
        matches!(Format::named(extension), Some(Format::Yaml | Format::Properties));
    let splits = stem.rmatch_indices('-').take(HYPHENS_MAX);
    let splits = splits.filter_map(|(at, _)| Some((stem.get(..at)?, Some(stem.get(at + 1..)?))));

    let mut found = vec![];
    for (stem, profile) in std::iter::once((stem, None)).chain(splits) {
        let mut add =
            |owner, document: &str, profile| found.extend(layer(owner, document, profile));
        let (mut folder, mut rest) = (None, stem);
        let text = document_name(&format!("{stem}.{extension}"));
        add(Some(application), &text, profile);
        add(None, &text, profile);

        // Spring's `search-paths` can contain `{application}` and `{profile}`.
        while let Some((first, below)) = rest.split_once('/') {
            (folder, rest) = (Some(first), below);
            let text = document_name(&format!("{rest}.{extension}"));
            add(folder, &text, profile);
            add(None, &text, if first == "config" { profile } else { folder });
        }

        if has_properties {
            let owner = Some(rest).filter(|name| *name != PROPERTIES);
            let folder = folder.filter(|name| *name != "config");
            if folder.is_some() && profile.is_none() {
                add(owner, PROPERTIES, folder);
            }
            add(owner.or(folder), PROPERTIES, profile);
        }
    }
    found
}

fn layer(application: Option<&str>, document: &str, profile: Option<&str>) -> Option<Layer> {
    let environment = profile.map(Environment::new).transpose().ok()?;
    Some(Layer {
        application: application.map(Application::new).transpose().ok()?,
        document: Document::new(document).ok()?,
        place: environment.map_or(Place::Defaults, Place::Environment),
    })
}
