//! Files that services fetch by URL, such as `logback.xml`. Each becomes a text named after its path.
//!
//! Like Spring's server, a member returns `logback-prod.xml` for `logback.xml` if the profile is `prod`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use meridian_domain::config::source::Source;
use meridian_domain::config::spring_files::document_name;
use meridian_domain::config::value::Value;
use meridian_domain::limits::CONFIG_CONTENT_BYTES_MAX;

use super::super::file_name::{ApplicationProfile, Hints};
use super::{File, check, place};
use crate::files::tree::LayerKey;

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

/// The layer, the content and the original of a file, or why it is not imported.
/// `applications` are those that have properties.
pub(super) fn convert(
    file: &File,
    hints: &Hints,
    applications: &BTreeSet<&str>,
) -> Result<(LayerKey, Value, Source), String> {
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

    // A folder of an application or a profile is one of Spring's `search-paths`, and no part of the URL.
    let (mut rest, mut folder) = (file.folder.as_str(), file.folder.as_str());
    while let Some((name, below)) = rest.split_once('/') {
        rest = below;
        if applications.contains(name) {
            name.clone_into(&mut owner.application);
        } else if hints.profiles.contains(name) && below.is_empty() {
            owner.profile = Some(name.to_owned());
        } else if name != "config" {
            continue;
        }
        folder = below;
    }
    let document = document_name(&format!("{folder}{stem}.{extension}"));
    check(&owner).map_err(|error| error.to_string())?;

    let source = file.read().map_err(|failure| failure.message().to_owned())?;
    if source.bytes().len() > CONFIG_CONTENT_BYTES_MAX {
        return Err(format!("it is larger than {CONFIG_CONTENT_BYTES_MAX} bytes"));
    }
    // UTF-8 keeps its byte-order mark.
    let text = std::str::from_utf8(source.bytes())
        .map(Cow::Borrowed)
        .or_else(|_| source.format().decode(source.bytes()));
    let text = text.ok().filter(|text| !text.contains('\0'));
    let text =
        text.ok_or("it is not text in UTF-8; `meridian secret put --file` stores binary files")?;
    let text = Value::text(&text);
    Ok(((owner.application, document, place(owner.profile.as_deref())), text, source))
}

/// Whether a file of YAML or properties is clearly no configuration of a service: a message bundle,
/// the description of an API, or a list. In doubt it becomes an application, which serves both uses.
pub(super) fn is_resource(file: &File, all: &[File]) -> bool {
    if file.format == "properties" {
        if file.stem == "ValidationMessages" || file.folder.split('/').any(|it| it == "i18n") {
            return true;
        }
        let bundle = bundle_of(&file.stem).unwrap_or(&file.stem);
        return all
            .iter()
            .any(|it| it.folder == file.folder && bundle_of(&it.stem) == Some(bundle));
    }

    match file.read().ok().and_then(|source| source.read().ok()) {
        Some(Value::Object(top)) => {
            let is_version = |name: &&str| {
                top.get(name).is_some_and(|it| matches!(it, Value::Text(_) | Value::Number(_)))
            };
            ["openapi", "swagger", "asyncapi"].iter().any(is_version)
        }
        other => matches!(other, Some(Value::List(_))),
    }
}

/// `messages` for `messages_de`, and `labels` for `labels_pt_BR`. A language alone proves nothing: `orders_db`.
fn bundle_of(stem: &str) -> Option<&str> {
    if let [_, .., b'_', b'a'..=b'z', b'a'..=b'z', b'_', b'A'..=b'Z', b'A'..=b'Z'] = stem.as_bytes()
    {
        return stem.rsplitn(3, '_').last();
    }
    let end = stem.to_ascii_lowercase().find("messages_")? + "messages".len();
    let (bundle, locale) = stem.split_at_checked(end)?;
    (locale.split('_').nth(1)?.len() == 2).then_some(bundle)
}

fn by_hand(why: &str) -> String {
    format!(
        "{why}; `meridian config set APPLICATION/NAME --format text --file FILE` stores it as text"
    )
}
