//! Files that services fetch by URL, such as `logback.xml`. Each becomes a text with the name of the file.
//!
//! Like Spring's server, a member returns `logback-prod.xml` for `logback.xml` if the profile is `prod`.

use std::collections::BTreeSet;

use meridian_domain::config::name;
use meridian_domain::config::value::Value;
use meridian_domain::limits::CONFIG_CONTENT_BYTES_MAX;

use super::super::file_name::{ApplicationProfile, Hints};
use super::{File, check, place};
use crate::files::tree::LayerKey;
use crate::input;

/// Files that belong to a repository, and not to its services, by their names without extension.
const OF_REPOSITORY: [&str; 9] = [
    "readme",
    "license",
    "notice",
    "changelog",
    "contributing",
    "pom",
    "mvnw",
    "gradlew",
    "dockerfile",
];

/// The layer and the content of a file, or why it is not imported. `applications` are those that have properties.
pub(super) fn convert(
    file: &File,
    hints: &Hints,
    applications: &BTreeSet<&str>,
) -> Result<(LayerKey, Value), String> {
    let extension = file.path.extension().and_then(|extension| extension.to_str());
    let is_of_repository = OF_REPOSITORY.contains(&file.stem.to_ascii_lowercase().as_str());
    let Some(extension) = extension.filter(|extension| *extension != "md" && !is_of_repository)
    else {
        return Err(by_hand("it does not look like a file of a service"));
    };
    let (stem, profile) = match hints.known(&file.stem) {
        Some((stem, profile)) => (stem, Some(profile.to_owned())),
        None => (file.stem.as_str(), None),
    };
    let mut owner = ApplicationProfile { application: String::new(), profile };
    match file.folder.trim_end_matches('/').rsplit('/').next().unwrap_or_default() {
        "" | "config" => {}
        folder if applications.contains(folder) => folder.clone_into(&mut owner.application),
        folder if hints.profiles.contains(folder) => owner.profile = Some(folder.to_owned()),
        _ => return Err(by_hand("its URL has a folder, which the name of a document cannot have")),
    }
    let document = format!("{stem}.{extension}");
    name::Document::new(&document)
        .and_then(|_| check(&owner))
        .map_err(|error| error.to_string())?;
    let bytes = input::read(&file.path, CONFIG_CONTENT_BYTES_MAX as u64);
    let bytes = bytes.map_err(|failure| failure.message().to_owned())?;
    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text =
        text.ok_or("it is not text in UTF-8; `meridian secret put --file` stores binary files")?;
    Ok(((owner.application, document, place(owner.profile.as_deref())), Value::text(&text)))
}

fn by_hand(why: &str) -> String {
    format!(
        "{why}; `meridian config set APPLICATION/NAME --format text --file FILE` stores it as text"
    )
}
