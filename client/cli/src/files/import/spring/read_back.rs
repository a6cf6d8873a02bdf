//! Reads each imported file back as its readers will, and names the differences.
//!
//! A service fetches the file by its path, without a profile and with each one. A person looks for its
//! comments in the stored layers. The checks know nothing about the rules of the conversion.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::config::format::Format;
use meridian_domain::config::source::Source;
use meridian_domain::config::spring_files::{self, PROPERTIES};
use meridian_domain::config::value::Value;

use super::super::{Converted, Remark};
use super::{DEFAULT, place};
use crate::files::tree::LayerKey;

/// A file of the repository, and the layers to which it went.
pub(super) struct Imported {
    pub(super) file: Source,
    pub(super) layers: Vec<LayerKey>,
}

/// The answer of a member to a request for a file.
enum Answer<'c> {
    Text(Cow<'c, str>),
    MergedValues,
    NotFound,
}

/// `files` are keyed by their paths in the repository.
pub(super) fn differences(files: &BTreeMap<String, Imported>, found: &Converted) -> Vec<Remark> {
    let places = found.documents.keys().filter_map(|key| key.2.strip_prefix("environment/"));
    let profiles: BTreeSet<&str> = places.collect();

    let mut remarks = vec![];
    for (path, imported) in files {
        let Some((application, ..)) = imported.layers.first() else { continue };
        let mut each = std::iter::once(DEFAULT).chain(profiles.iter().copied());
        let at_url = each.find_map(|profile| {
            let preferred = spring_files::profile_paths(path, profile);
            let expected = preferred.iter().find_map(|it| files.get(it)).unwrap_or(imported);
            let difference = difference(&fetch(found, application, profile, path), &expected.file)?;
            let with = if profile == DEFAULT {
                String::new()
            } else {
                format!(" with the profile {profile}")
            };
            Some(format!("fetched as a file{with}, {difference}"))
        });

        let reasons = at_url.into_iter().chain(lost_comments(imported, found));
        remarks.extend(reasons.map(|reason| Remark::new(path, reason)));
    }
    remarks
}

/// Follows the order of a member: the documents of the service, and then other layers.
fn fetch<'c>(found: &'c Converted, application: &str, profile: &str, path: &str) -> Answer<'c> {
    let effective = |document: &str| {
        let places = [Some(profile), None].into_iter();
        let mut keys = places.flat_map(|it| {
            [application, ""].map(|owner| (owner.to_owned(), document.to_owned(), place(it)))
        });
        keys.find_map(|key| found.documents.get(&key))
    };
    let text = |value: &'c Value| match value {
        Value::Text(text) => Some(Cow::Borrowed(&**text)),
        _ => None,
    };
    let mut paths = spring_files::profile_paths(path, profile);
    paths.push(path.to_owned());

    if let Some(own) =
        paths.iter().find_map(|it| text(effective(&spring_files::document_name(it))?))
    {
        return Answer::Text(own);
    }
    let (stem, extension) = path.rsplit_once('.').unwrap_or_default();
    if effective(stem).and(Format::named(extension)).is_some() {
        return Answer::MergedValues;
    }

    let mut layers = paths.iter().flat_map(|path| spring_files::layers(path, application));
    let other = layers.find_map(|layer| {
        let owner = layer.application.map(|name| name.to_string()).unwrap_or_default();
        let key = (owner, layer.document.to_string(), layer.place.to_string());
        if key.1 == PROPERTIES {
            found.originals.get(&key).filter(|it| it.extension() == extension).map(Source::text)
        } else {
            text(found.documents.get(&key)?)
        }
    });
    other.map_or(Answer::NotFound, Answer::Text)
}

fn difference(answer: &Answer<'_>, expected: &Source) -> Option<String> {
    Some(match answer {
        Answer::Text(text) if *text.as_bytes() == **expected.bytes() => return None,
        Answer::Text(text) if *text == expected.text() => {
            "it is UTF-8 without a byte-order mark".into()
        }
        Answer::Text(text) => {
            let equal =
                text.lines().zip(expected.text().lines()).take_while(|(a, b)| a == b).count();
            format!("it has the text of its layer, which differs from line {}", equal + 1)
        }
        Answer::MergedValues => "it has the merged values of the service, without comments".into(),
        Answer::NotFound => "it is not found (404)".into(),
    })
}

fn lost_comments(imported: &Imported, found: &Converted) -> Option<String> {
    if imported.layers.iter().any(|key| matches!(found.documents.get(key), Some(Value::Text(_)))) {
        return None;
    }

    let stored = imported.layers.iter().filter_map(|key| found.originals.get(key));
    let kept: BTreeSet<String> = stored.flat_map(Source::comments).map(|(_, text)| text).collect();
    let mut lost = imported.file.comments();
    lost.retain(|(_, text)| !kept.contains(text) && !matches!(text.as_str(), "#---" | "!---"));

    Some(match lost.split_first()? {
        ((line, _), []) => format!("the comment in line {line} is not kept"),
        ((line, _), more) => {
            format!("the comments in line {line} and {} more are not kept", more.len())
        }
    })
}
